//! What differs between releases of MariaDB. Code asks [`Quirk`], and compares no version itself.
//!
//! `docs/troubleshooting/server-bugs.md` and `docs/reference/server-differences.md` are generated from this table,
//! and from the bugs and rules of `ddl::knowledge`.

mod entry;
mod table;

pub use entry::{Entry, Evidence, Releases};
pub use table::Quirk;

use crate::sql::ServerVersion;

impl Quirk {
    pub fn is_in(self, version: ServerVersion) -> bool {
        self.entry().releases.contain(version)
    }

    /// The oldest release that has it.
    pub(crate) const fn since(self) -> ServerVersion {
        match self.entry().releases {
            Releases::Since(first) | Releases::Only(first) | Releases::Between(first, _) => first[0],
            Releases::Before(_) => ServerVersion::new(10, 0, 0),
        }
    }

    /// Whether an upgrade brings it.
    pub(crate) fn comes_between(self, from: ServerVersion, to: ServerVersion) -> bool {
        !self.is_in(from) && self.is_in(to)
    }

    /// The name in the manual and in JSON, such as `toi-kills-purge`.
    pub fn id(self) -> String {
        let mut id = String::new();
        for letter in format!("{self:?}").chars() {
            if letter.is_ascii_uppercase() && !id.is_empty() {
                id.push('-');
            }
            id.push(letter.to_ascii_lowercase());
        }
        id
    }
}
