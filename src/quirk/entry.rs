//! What the table says of one quirk.

use std::fmt;

use crate::sql::ServerVersion;

#[derive(Debug)]
pub struct Entry {
    pub releases: Releases,
    /// An issue of MariaDB, its `manual`, or an `experiment`.
    pub source: &'static str,
    pub evidence: Evidence,
    pub text: &'static str,
}

#[derive(Clone, Copy, Debug)]
pub enum Evidence {
    /// On these real servers. The borders between them are read or assumed.
    Seen(&'static str),
    Read,
}

/// The releases that have a quirk. Each list has at most one release of a series, oldest first.
#[derive(Clone, Copy, Debug)]
pub enum Releases {
    /// From these on, and in all later series.
    Since(&'static [ServerVersion]),
    /// All that `Since` would leave out.
    Before(&'static [ServerVersion]),
    /// From these on, in their own series only.
    Only(&'static [ServerVersion]),
    /// Since the first list, except where the second has a fix for the series. A fix is never assumed.
    Between(&'static [ServerVersion], &'static [ServerVersion]),
}

impl Releases {
    pub(super) fn contain(self, version: ServerVersion) -> bool {
        let has_reached =
            |list: &[ServerVersion]| list.iter().any(|it| it.series() == version.series() && version >= *it);
        match self {
            Self::Since(first) => version.has_fix(first),
            Self::Before(first) => !version.has_fix(first),
            Self::Only(first) => has_reached(first),
            Self::Between(first, fixed) => version.has_fix(first) && !has_reached(fixed),
        }
    }
}

impl fmt::Display for Releases {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let list = |list: &[ServerVersion]| list.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
        match *self {
            Self::Since(first) => write!(f, "from {}", list(first)),
            Self::Before(first) => write!(f, "before {}", list(first)),
            Self::Only(first) => write!(f, "from {}, in no other series", list(first)),
            Self::Between(first, fixed) => write!(f, "from {}; fixed in {}", list(first), list(fixed)),
        }
    }
}

impl fmt::Display for Evidence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Seen(servers) => write!(f, "seen on {servers}"),
            Self::Read => f.write_str("read"),
        }
    }
}
