//! How long the cluster's writes wait for a statement, and how bad that is.

use std::fmt;

use super::findings::finding::Severity;
use super::stats::TableSize;
use crate::plan::{Amount, Job, Policy, Rates};
use crate::text::thousands;

/// Bytes of a row with its part of the indexes, where nothing is known of a table.
const USUAL_ROW: f64 = 180.0;

/// A wait that is longer than the usual policy allows, or may be.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Wait {
    /// Sure to hurt where the table is known to be large; likely to where its size is not known.
    pub severity: Severity,
    length: Length,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Length {
    /// At worst so many seconds.
    Seconds(f64),
    /// Longer than the policy allows from so many rows on.
    FromRows(f64),
}

impl Wait {
    /// `None` where the policy allows the wait.
    pub(super) fn of(job: &Job, size: Option<TableSize>) -> Option<Self> {
        let rates = Rates::default();
        let most = Policy::default().max_stall.as_secs_f64();
        let seconds = |amount| Some(job.seconds(Some(amount), None, &rates)? * rates.source.uncertainty());
        // What even an empty table costs is no reason to warn of a small one.
        let always = seconds(Amount::default())?;
        if let Some(size) = size {
            let seconds = seconds(Amount::new(size.rows, size.bytes))?;
            let long = seconds - always > most;
            return long.then_some(Self { severity: Severity::Error, length: Length::Seconds(seconds) });
        }
        // What a job costs grows with the rows, by the same for each.
        let million = Amount { rows: 1e6, data: 1e6 * USUAL_ROW, bytes: 1e6 * USUAL_ROW };
        let row = (seconds(million)? - always) / 1e6;
        (row > 0.0).then(|| Self { severity: Severity::Warning, length: Length::FromRows(most / row) })
    }

    /// A higher number for a longer wait on the same table.
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "only compared")]
    pub(super) fn rank(self) -> u64 {
        match self.length {
            Length::Seconds(seconds) => (seconds * 1e3) as u64,
            Length::FromRows(rows) => (1e12 / rows) as u64,
        }
    }
}

/// As a sentence that follows on what the writes wait for.
impl fmt::Display for Wait {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.length {
            Length::Seconds(seconds) => write!(f, "That can take up to {:.0} s.", seconds.ceil()),
            Length::FromRows(rows) => {
                write!(f, "From about {} rows on that can take more than a second.", thousands(rounded(rows)))
            }
        }
    }
}

/// To one digit that is not zero: the number is a guess.
fn rounded(number: f64) -> u64 {
    let digit = 10_f64.powf(number.max(1.0).log10().floor());
    ((number / digit).round().max(1.0) * digit).round() as u64
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ddl::Algorithm;

    #[test]
    fn what_a_known_size_allows_is_said_of_an_unknown_one() {
        for algorithm in [Algorithm::Nocopy, Algorithm::Inplace, Algorithm::Copy] {
            let job = Job::usual(algorithm);
            let Some(Wait { severity: Severity::Warning, length: Length::FromRows(rows) }) = Wait::of(&job, None)
            else {
                panic!("{algorithm:?}");
            };
            #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "a small positive number")]
            let size = |rows: f64| Some(TableSize { rows: rows as u64, bytes: (rows * USUAL_ROW) as u64 });
            assert_eq!(Wait::of(&job, size(rows * 0.98)), None);
            assert_eq!(Wait::of(&job, size(rows * 1.02)).unwrap().severity, Severity::Error);
        }
        assert_eq!(Wait::of(&Job::usual(Algorithm::Instant), None), None);
    }

    #[test]
    fn numbers_are_rounded_and_readable() {
        for (number, text) in [(23_456.0, "20,000"), (1_950_000.0, "2,000,000"), (7.0, "7"), (0.0, "1")] {
            assert_eq!(thousands(rounded(number)), text);
        }
    }
}
