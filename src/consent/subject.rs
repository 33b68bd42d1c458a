//! What a question is about. Its id is the same at every start, so that an answer can be given to the next command.

use std::borrow::Cow;

use sha2::{Digest, Sha256};

use super::{Risk, WrittenAnswer};
use crate::sql::{Dialect, ServerVersion, digest};

/// How many hexadecimal digits an id has.
const ID_LENGTH: usize = 8;

/// The id of the questions that `[policy] accept` can answer.
pub(super) const SITE_ID: &str = "site";

/// The object of a harm.
#[derive(Clone, Debug)]
pub struct Subject<'a> {
    id: Id<'a>,
    /// The answers that stand before the statement in its migration.
    written: &'a [WrittenAnswer],
}

#[derive(Clone, Debug)]
enum Id<'a> {
    Known(Cow<'a, str>),
    /// A plan may have 100,000 statements, so one is hashed only if it is asked about.
    OfStatement {
        database: &'a str,
        sql: &'a str,
    },
}

impl<'a> Subject<'a> {
    /// For a harm that a run does as a whole.
    pub const CLUSTER: Self = Self::with_id("cluster");

    /// For a harm that only the people of a site can rule out.
    pub const SITE: Self = Self::with_id(SITE_ID);

    pub const fn with_id(id: &'a str) -> Self {
        Self { id: Id::Known(Cow::Borrowed(id)), written: &[] }
    }

    pub const fn statement(database: &'a str, sql: &'a str) -> Self {
        Self { id: Id::OfStatement { database, sql }, written: &[] }
    }

    /// Anything else, by the names that tell it from others of its kind: a file and its checksum, a node, a run.
    pub fn named(names: &[&str]) -> Self {
        let id = hex::encode(&Sha256::digest(names.join("\0"))[..ID_LENGTH / 2]);
        Self { id: Id::Known(Cow::Owned(id)), written: &[] }
    }

    /// The same statement, with the answers that stand before it.
    #[must_use]
    pub fn answered_by(self, written: &'a [WrittenAnswer]) -> Self {
        Self { written, ..self }
    }

    /// One of several objects that it can harm: a table of a statement, or a node of an upgrade.
    #[must_use]
    pub fn on(&self, object: &impl ToString) -> Self {
        Self::named(&[&self.id(), &object.to_string()]).answered_by(self.written)
    }

    pub fn id(&self) -> Cow<'_, str> {
        match &self.id {
            Id::Known(id) => Cow::Borrowed(id),
            // Under the highest version, each executable comment counts.
            Id::OfStatement { database, sql } => {
                Cow::Owned(statement_id(database, sql, Dialect::new(ServerVersion::new(99, 99, 99))))
            }
        }
    }

    /// The comments that name a risk, also those that do not count as an answer.
    pub(super) fn comments_on(&self, risk: Risk) -> impl Iterator<Item = &WrittenAnswer> {
        self.written.iter().filter(move |answer| answer.risk == risk)
    }

    pub(super) fn is_answered_in_migration(&self, risk: Risk) -> bool {
        self.comments_on(risk).any(|answer| answer.flaw().is_none())
    }
}

/// A hash of a statement's tokens and its default database.
pub(crate) fn statement_id(database: &str, sql: &str, dialect: Dialect) -> String {
    digest(sql, dialect, database.as_bytes())[..ID_LENGTH].to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_statement_has_one_id_whatever_its_comments_and_another_in_each_database() {
        let id = |database, sql| Subject::statement(database, sql).id().into_owned();
        assert_eq!(id("a", "DROP TABLE t"), id("a", "DROP /* at 12:00 on web1 */\n TABLE t"));
        assert_ne!(id("a", "DROP TABLE t"), id("b", "DROP TABLE t"));
        assert_ne!(id("a", "DROP TABLE t"), id("a", "DROP TABLE u"));
        assert_ne!(id("a", "DROP TABLE t"), id("a", "DROP TABLE t /*M!110800 , u */"));
    }
}
