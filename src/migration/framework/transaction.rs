//! The transaction that a framework gives to the statements of a file.

use super::marks::{self, Mark};
use super::{Framework, flyway, lines};
use crate::migration::{Direction, Text};
use crate::sql::{Dialect, Source};

/// Which row changes of a file commit together, if no schema change stands between them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SharedTransaction {
    None,
    /// The framework sends BEGIN, so autocommit returns with the first schema change.
    UpToFirstChange,
    /// The framework switches autocommit off.
    Throughout,
}

impl Text {
    pub(crate) fn shared_transaction(&self, way: Direction, dialect: Dialect) -> SharedTransaction {
        use Framework as F;
        let source = Source::new(&self.bytes);
        let comments = lines::scan(source.text(), dialect);
        let (framework, _) = super::decide(&self.name, source.text(), &comments, &self.reading);
        let is_marked_off = || {
            comments.iter().any(|line| match marks::read(line) {
                Some((_, Mark::NoTransaction)) => true,
                Some((_, Mark::Turn(own))) if own == way => {
                    ["notransaction", "transaction:false"].iter().any(|word| line.words().ends_with(word))
                }
                _ => false,
            })
        };
        match framework {
            F::Liquibase if self.changeset.as_ref().is_none_or(|it| !it.commits_each) => SharedTransaction::Throughout,
            F::Flyway if flyway::script_config(&self.name, "", &self.reading).has_transaction => {
                SharedTransaction::Throughout
            }
            F::MyBatis => SharedTransaction::Throughout,
            F::Dbmate | F::Goose | F::SqlMigrate | F::Micrate | F::Diesel if !is_marked_off() => {
                SharedTransaction::UpToFirstChange
            }
            _ => SharedTransaction::None,
        }
    }
}
