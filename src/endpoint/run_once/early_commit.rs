//! Rows that were committed in chunks although the tool had a transaction open: an *early commit*.
//!
//! It is *settled* when the tool commits too. After a rollback or a disconnect its rows are
//! *stranded*: the tool believes that they are unchanged, so a corrected migration would change them twice.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::dml::{self, Change, Verb};
use crate::sql::{Dialect, TableName, quote_name, tokens};

/// A statement whose chunks have committed before the tool's transaction.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct EarlyCommit {
    /// Names it in the journal, and in `--accept CODE@ID`.
    pub id: String,
    /// Identifies the statement's text.
    pub digest: String,
    pub target: Target,
    /// How many rows it has changed. `None` unless it is known to have finished.
    pub rows: Option<u64>,
    /// An earlier start has run it, so the rows may have been restored or repaired since.
    #[serde(skip)]
    pub is_inherited: bool,
}

impl EarlyCommit {
    /// Whether a statement of this digest is the tool's second attempt, whose work is done already.
    pub(crate) fn is_retried_by(&self, digest: &str) -> bool {
        self.digest == digest && self.rows.is_some() && !self.is_inherited
    }
}

/// What a row change writes. Names are in lower case.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Target {
    /// The session's default database, as it is spelled; empty without one.
    pub database: String,
    /// Empty where they are unknown, as for a CALL.
    tables: Vec<TableName>,
    /// Empty for whole rows.
    columns: Vec<String>,
    /// The other words of an UPDATE. The columns from which it computes its values are among them.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    mentions: BTreeSet<String>,
}

impl Target {
    /// `None` for a statement that only adds the rows that it lists.
    pub(crate) fn of(sql: &str, dialect: Dialect, database: &str) -> Option<Self> {
        let Some(change) = dml::change(sql, dialect) else { return Some(Self::whole_rows(database, [])) };
        let columns = dml::updated_columns(change.verb, sql, dialect);
        if change.lists && change.verb != Verb::Replace && columns.is_none() {
            return None;
        }
        let mut target = Self::of_change(sql, Some(&change), dialect, database);
        if change.lists {
            target.columns = columns.unwrap_or_default();
        }
        Some(target)
    }

    /// All that a statement writes, with the rows that it adds. `change` is the parsed `sql`, unless that is a CALL or the like.
    pub(crate) fn of_change(sql: &str, change: Option<&Change>, dialect: Dialect, database: &str) -> Self {
        let names = change.iter().flat_map(|change| &change.changed);
        let tables = names.map(|(home, table)| TableName::new(home.as_deref().unwrap_or(database), table));
        let mut target = Self::whole_rows(database, tables);
        if change.is_some_and(|change| change.verb == Verb::Update) {
            target.columns = dml::updated_columns(Verb::Update, sql, dialect).unwrap_or_default();
            let names = tokens(sql, dialect).into_iter().filter(|token| token.is_name());
            let names = names.map(|token| token.unquoted(sql, dialect).to_lowercase());
            target.mentions = names.filter(|name| !target.columns.contains(name)).collect();
        }
        target
    }

    pub(crate) fn whole_rows(database: &str, tables: impl IntoIterator<Item = TableName>) -> Self {
        let lower = |name: TableName| TableName::new(name.database.to_lowercase(), name.table.to_lowercase());
        Self { database: database.to_owned(), tables: tables.into_iter().map(lower).collect(), ..Self::default() }
    }

    /// The names that the statement is known to have.
    pub(crate) fn names(&self) -> impl Iterator<Item = String> {
        self.tables.iter().map(|name| &name.table).chain(&self.columns).chain(&self.mentions).cloned()
    }

    /// Whether both may write the same column.
    pub(crate) fn overlaps(&self, other: &Self) -> bool {
        if self.tables.is_empty() || other.tables.is_empty() {
            return self.database == other.database;
        }
        let has_whole_rows = self.columns.is_empty() || other.columns.is_empty();
        self.tables.iter().any(|table| other.tables.contains(table))
            && (has_whole_rows || self.columns.iter().any(|column| other.columns.contains(column)))
    }
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&Vec::from_iter(self.tables.iter().map(ToString::to_string)).join(", "))?;
        if !self.columns.is_empty() {
            write!(f, " ({})", Vec::from_iter(self.columns.iter().map(|name| quote_name(name))).join(", "))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::ServerVersion;

    #[test]
    fn a_later_statement_overlaps_if_it_may_write_the_same_column() {
        let target = |sql| Target::of(sql, Dialect::new(ServerVersion::new(10, 11, 19)), "app");
        let stranded = target("UPDATE `T` SET `T`.`V` = v * 100").unwrap();
        assert_eq!(stranded.to_string(), "app.t (`v`)");
        for (sql, overlaps) in [
            ("UPDATE app.t SET w = 1, v = ? WHERE id = ?", true),
            ("UPDATE u JOIN t AS a USING (id) SET a.v = 1", true),
            ("INSERT INTO t VALUES (1, 1) ON DUPLICATE KEY UPDATE v = v + 1", true),
            ("REPLACE INTO t VALUES (1, 1)", true),
            ("INSERT INTO t SELECT * FROM u", true),
            ("DELETE FROM t WHERE v > 1", true),
            ("CALL fix()", true),
            ("UPDATE t SET w = v", false),
            ("UPDATE other.t SET v = 1", false),
            ("UPDATE u SET v = 1", false),
            ("INSERT INTO t VALUES (1, 1)", false),
        ] {
            assert_eq!(target(sql).is_some_and(|later| stranded.overlaps(&later)), overlaps, "{sql}");
        }
    }
}
