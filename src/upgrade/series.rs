//! Which series may stand side by side in one cluster while it is upgraded.

use super::gcache::TransferForecast;
use crate::sql::ServerVersion;

/// 10 and 11 for 10.11.
type Series = (u16, u16);

/// The series in the order of their release. Galera promises mixed versions only between neighbours
/// (MariaDB documentation, "Upgrading between major versions with Galera Cluster").
#[rustfmt::skip]
const SERIES: &[Series] = &[
    (10, 3), (10, 4), (10, 5), (10, 6), (10, 7), (10, 8), (10, 9), (10, 10), (10, 11),
    (11, 0), (11, 1), (11, 2), (11, 3), (11, 4), (11, 5), (11, 6), (11, 7), (11, 8),
    (12, 0), (12, 1), (12, 2), (12, 3),
];

/// Jumps over short-lived series that the vendor documents as rolling upgrades: between long-term releases.
const DOCUMENTED: &[(Series, Series)] =
    &[((10, 6), (10, 11)), ((10, 11), (11, 4)), ((11, 4), (11, 8)), ((11, 8), (12, 3))];

/// How far an upgrade goes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Jump {
    /// The same version.
    None,
    /// A later release of the same series.
    Minor,
    /// To the next series, or over a documented distance.
    Series,
    /// Further than mixed versions are promised to work.
    TooFar,
    /// To an earlier release of the same series.
    Back,
    /// To an earlier series: its servers cannot read the files of the later one.
    BackOverSeries,
}

/// What going `from` one version `to` another is.
pub(super) fn jump(from: ServerVersion, to: ServerVersion) -> Jump {
    if from == to {
        return Jump::None;
    }
    if from.series() == to.series() {
        return if to > from { Jump::Minor } else { Jump::Back };
    }
    if to < from {
        return Jump::BackOverSeries;
    }
    let place = |version: ServerVersion| SERIES.iter().position(|series| *series == version.series());
    let neighbours = matches!((place(from), place(to)), (Some(a), Some(b)) if b == a + 1);
    if neighbours || DOCUMENTED.contains(&(from.series(), to.series())) { Jump::Series } else { Jump::TooFar }
}

/// The series from one version to another by steps that are documented: `10.11, 11.4, 11.8`. `None` where there is no such path.
pub(super) fn path(from: ServerVersion, to: ServerVersion) -> Option<String> {
    let mut all = vec![from.series()];
    while let Some(at) = all.last().copied().filter(|at| *at != to.series()) {
        let neighbour = SERIES.iter().skip_while(|series| **series != at).nth(1);
        let documented = DOCUMENTED.iter().filter(|(begin, _)| *begin == at).map(|(_, end)| end);
        all.push(*documented.chain(neighbour).filter(|next| **next <= to.series()).max()?);
    }
    Some(all.iter().map(|(major, minor)| format!("{major}.{minor}")).collect::<Vec<_>>().join(", "))
}

/// Whether a node must not be begun because it may need a full transfer, and MariaDB supports none between series:
/// the joiner gets files that were not closed cleanly, and 10.8 has changed their redo log.
/// `from` is what it runs; what is not known is taken as the worst.
pub(crate) fn may_need_sst_across_series(
    expected: TransferForecast,
    from: Option<ServerVersion>,
    to: ServerVersion,
) -> bool {
    expected != TransferForecast::Incremental && from.is_none_or(|from| from.series() != to.series())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_full_transfer_between_series_is_not_begun() {
        use TransferForecast::{Full, Incremental, Unknown};
        let (old, new) = (ServerVersion::new(10, 6, 20), ServerVersion::new(10, 11, 19));
        for (expected, from, fails) in [
            (Full, Some(old), true),
            (Unknown, Some(old), true),
            (Incremental, Some(old), false),
            (Full, Some(ServerVersion::new(10, 11, 18)), false),
            (Full, None, true),
        ] {
            assert_eq!(may_need_sst_across_series(expected, from, new), fails, "{expected:?} {from:?}");
        }
    }

    #[test]
    fn a_path_takes_the_longest_documented_steps() {
        let path = |from: &str, to: &str| path(from.parse().unwrap(), to.parse().unwrap());
        assert_eq!(path("10.11.19", "11.8.9").unwrap(), "10.11, 11.4, 11.8");
        assert_eq!(path("10.5.29", "10.11.19").unwrap(), "10.5, 10.6, 10.11");
        assert_eq!(path("11.8.9", "14.2.1"), None);
    }

    #[test]
    fn only_promised_jumps_roll() {
        for (from, to, expected) in [
            ("10.11.18", "10.11.19", Jump::Minor),
            ("10.11.19", "10.11.18", Jump::Back),
            ("10.11.19", "10.11.19", Jump::None),
            ("10.6.20", "10.11.19", Jump::Series),
            ("10.11.19", "11.4.9", Jump::Series),
            ("10.6.20", "11.4.9", Jump::TooFar),
            ("10.5.29", "10.11.19", Jump::TooFar),
            ("11.4.2", "10.11.19", Jump::BackOverSeries),
            ("12.3.1", "13.0.1", Jump::TooFar),
        ] {
            assert_eq!(jump(from.parse().unwrap(), to.parse().unwrap()), expected, "{from} to {to}");
        }
    }
}
