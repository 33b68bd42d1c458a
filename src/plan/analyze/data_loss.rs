//! Which existing data a statement destroys, and how much.

use std::fmt;

use super::row_origin::Origins;
use crate::ddl::ast::{Operation, Statement};
use crate::ddl::model::{Applied, Catalog, Table};
use crate::ddl::{Loss, Lost, Reason};
use crate::plan::{Analysis, Destroyed, Rolling, Rows, Situation, Values};
use crate::reason_code::ReasonCode;
use crate::sql::TableName;
use crate::text::{size, thousands};

impl fmt::Display for Destroyed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.what())?;
        self.instead().map_or(Ok(()), |instead| write!(f, " {instead}"))
    }
}

impl Destroyed {
    /// What is lost, and how much.
    pub fn what(&self) -> String {
        let bytes = self.bytes.map(|bytes| format!(" ({})", size(bytes))).unwrap_or_default();
        let rows = self.rows.map(|rows| match rows {
            1 => format!(" That is one row{bytes}."),
            _ => format!(" That is about {} rows{bytes}.", thousands(rows)),
        });
        let not_kept = self.not_kept.as_ref().map(|why| format!(" It is not kept: {why}"));
        format!("{}{}{}", self.loss, rows.unwrap_or_default(), not_kept.unwrap_or_default())
    }

    /// Advice that names a MODIFY which would keep the values, if there is one.
    pub fn instead(&self) -> Option<String> {
        self.loss.keep.as_ref().map(|keep| format!("MODIFY keeps the values: {keep}"))
    }

    /// The table whose rows hold all that is lost. `None` if an empty table would lose something too, or if it is unknown.
    pub(crate) fn table_with_the_rows(&self) -> Option<TableName> {
        match self.loss.lost {
            Lost::Database | Lost::Sequence { .. } | Lost::OldTable { .. } | Lost::Unknown => None,
            Lost::Table { .. }
            | Lost::Rows
            | Lost::Partitions { .. }
            | Lost::History
            | Lost::Column { .. }
            | Lost::Values { .. }
            | Lost::Misfits => Some(TableName::new(self.loss.database.as_ref()?, self.loss.table.as_ref()?)),
        }
    }

    pub(crate) fn reason(&self) -> Reason {
        Reason::new(ReasonCode::DataLoss, self.to_string())
    }
}

/// Keeps the losses that concern existing data, each with the location of its rows: tables and columns that the plan itself
/// creates hold nothing to lose. `origins` is the state before the statement.
pub(crate) fn losses_of_existing_data(
    losses: &[Loss],
    applied: &Applied,
    origins: &Origins,
    database: Option<&str>,
    catalog: &Catalog,
) -> Vec<(Loss, Rows)> {
    let mut found = Vec::new();
    for loss in losses {
        let mut loss = loss.clone();
        let Some(table) = loss.table.clone() else {
            found.push((loss, Rows::Unknown));
            continue;
        };
        loss.database = loss.database.or_else(|| database.map(ToOwned::to_owned));
        let rows = origins.at(loss.database.as_deref(), &table, catalog);
        let column = match &loss.lost {
            Lost::Column { column, .. } | Lost::Values { column, .. } => Some(column),
            _ => None,
        };
        let made_by_the_plan = match (&rows, column) {
            (Rows::Nowhere | Rows::Copied(_), _) => true,
            (Rows::In(_, Some(today)), Some(column)) => is_new(column, applied.before.as_deref(), today),
            _ => false,
        };
        if !made_by_the_plan {
            found.push((loss, rows));
        }
    }
    found
}

/// Whether `column` of the table `now` was added by the plan, so that `today` does not have it.
fn is_new(column: &str, now: Option<&Table>, today: &Table) -> bool {
    now.and_then(|table| table.column(column)).is_some_and(|column| today.column_by_id(column.id).is_none())
}

/// Names the columns whose own collation CONVERT TO replaces. A token that was compared exactly may then ignore case.
pub(crate) fn lost_collations(tree: &Statement, analysis: &Analysis) -> Option<Reason> {
    let (before, after) = analysis.before.as_deref().zip(analysis.after.as_deref())?;
    tree.operations().iter().find(|it| matches!(it, Operation::ConvertCharset { .. }))?;
    let mut lost = Vec::new();
    for (old, new) in (Values { before, after }).pairs() {
        let (from, to) = (&old.data_type.collation, &new.data_type.collation);
        if from != to && *from != before.options.collation && *to == after.options.collation {
            lost.extend(from.as_ref().map(|own| format!("`{}` ({own})", old.name)));
        }
    }
    let text = format!("Columns of `{}` lose their own collation: {}.", before.name, lost.join(", "));
    (!lost.is_empty()).then(|| Reason::new(ReasonCode::CollationLost, text))
}

/// Adds the present row counts and sizes to a statement's losses.
pub(crate) fn with_sizes(losses: Vec<(Loss, Rows)>, situation: &Situation<'_>) -> Vec<Destroyed> {
    let sizes = situation.sizes;
    let mut found = Vec::new();
    for (loss, rows) in losses {
        let facts: Option<Vec<_>> = match (&loss.lost, &loss.database) {
            (Lost::Database, Some(database)) if situation.rolling != Rolling::Offline => {
                let there = sizes.iter().filter(|(table, _)| table.database == *database);
                let there: Vec<_> = there.map(|(_, facts)| facts).collect();
                if there.is_empty() {
                    continue;
                }
                Some(there)
            }
            _ => rows.tables().and_then(|tables| tables.iter().map(|table| sizes.get(table)).collect()),
        };
        let sum = |part: fn(&crate::plan::facts::TableFacts) -> Option<u64>| -> Option<u64> {
            facts.as_ref()?.iter().map(|facts| part(facts)).sum()
        };
        let (rows, bytes) = match &loss.lost {
            Lost::Database | Lost::Table { .. } | Lost::Rows => (sum(|facts| facts.rows), sum(|facts| facts.bytes())),
            Lost::Column { .. } => (sum(|facts| facts.rows), None),
            Lost::Partitions { partitions, .. } => match facts.as_deref() {
                Some([facts]) if partitions.is_empty() => (facts.rows, facts.bytes()),
                Some([facts]) => {
                    let parts: Option<Vec<_>> =
                        partitions.iter().map(|name| facts.by_partition.get(&name.to_lowercase())).collect();
                    let parts = parts.unwrap_or_default();
                    let sum = |part: fn(&(u64, u64)) -> u64| {
                        (!parts.is_empty()).then(|| parts.iter().map(|facts| part(facts)).sum())
                    };
                    (sum(|(rows, _)| *rows), sum(|(_, bytes)| *bytes))
                }
                _ => (None, None),
            },
            Lost::Sequence { .. }
            | Lost::History
            | Lost::Values { .. }
            | Lost::Misfits
            | Lost::OldTable { .. }
            | Lost::Unknown => (None, None),
        };
        found.push(Destroyed { loss, rows, bytes, not_kept: None });
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ddl::ServerProfile;
    use crate::plan::analyze::texts::analyzed;

    /// What each statement destroys of today's data.
    fn lost(text: &str) -> Vec<Vec<String>> {
        let profile = ServerProfile::of("10.11.19".parse().unwrap());
        let dump = "CREATE TABLE app.t (id INT PRIMARY KEY, title VARCHAR(128), n INT);";
        let mut catalog = Catalog::from_dump(dump, profile.settings.clone());
        let analyses = analyzed(text, "app", &mut catalog, &profile);
        let words = |destroyed: (Loss, Rows)| {
            Destroyed { loss: destroyed.0, rows: None, bytes: None, not_kept: None }.to_string()
        };
        analyses.into_iter().map(|analysis| analysis.data.destroys.into_iter().map(words).collect()).collect()
    }

    #[test]
    fn what_the_plan_itself_has_made_is_no_loss() {
        for (text, lost_by) in [
            ("CREATE TABLE n (id INT); DROP TABLE n", &[0, 0][..]),
            ("DROP TABLE t; CREATE TABLE t (id INT); DROP TABLE t", &[1, 0, 0]),
            ("RENAME TABLE t TO old; CREATE TABLE t (id INT); TRUNCATE t; DROP TABLE old", &[0, 0, 0, 1]),
            ("ALTER TABLE t ADD c INT; ALTER TABLE t DROP c, DROP n", &[0, 1]),
            ("DROP TABLE IF EXISTS other.t, t", &[2]),
        ] {
            assert_eq!(lost(text).iter().map(Vec::len).collect::<Vec<_>>(), lost_by, "{text}");
        }
    }

    #[test]
    fn a_column_that_a_later_statement_adds_again_could_be_modified() {
        let found = lost("ALTER TABLE `t` DROP COLUMN `title`; ALTER TABLE `t` ADD `title` VARCHAR(129) NOT NULL;");
        assert_eq!(
            found[0],
            [
                "All values of column `title` of `app.t` are lost: the column is dropped, and a new, empty one is added. MODIFY \
                 keeps the values: ALTER TABLE `t` MODIFY COLUMN `title` VARCHAR(129) NOT NULL"
            ]
        );
        assert!(found[1].is_empty());
    }

    #[test]
    fn ignore_may_only_delete_the_same_rows_everywhere() {
        let profile = ServerProfile::of("10.11.19".parse().unwrap());
        for (table, asked) in [("(id INT PRIMARY KEY, a INT)", 0), ("(id INT, a INT)", 1)] {
            let mut catalog = Catalog::from_dump(&format!("CREATE TABLE app.t {table};"), profile.settings.clone());
            let analyses = analyzed("ALTER IGNORE TABLE t ADD UNIQUE (a)", "app", &mut catalog, &profile);
            assert_eq!((analyses[0].data.data_checks.len(), analyses[0].data.destroys.len()), (asked, 1), "{table}");
        }
    }

    #[test]
    fn numbers_read_easily() {
        for (number, text) in
            [(0, "0"), (999, "999"), (1000, "1,000"), (200_000, "200,000"), (12_345_678, "12,345,678")]
        {
            assert_eq!(thousands(number), text);
        }
    }
}
