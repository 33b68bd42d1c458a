//! Whether a database still has what a run did to it. The journal outlives a restore of that database from a dump.
//!
//! A run of files notes *marks* of its tables before and after it: a short digest of each column and index, and of the values
//! in the first rows. A table with the same InnoDB id is the one that the run left. Any other was rebuilt or restored, and
//! the marks that the run has changed show which: OPTIMIZE, an SST and a DBA's ALTER keep them, and a restore brings back the
//! earlier ones.

use std::cmp::Ordering;
use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::Value;
use sha2::{Digest, Sha256};

use crate::plan::Plan;
use crate::sql::TableName;

/// Accepting this code sets the record back to before the runs that a restore has undone.
pub(crate) const RESTORED: &str = "restored";
/// Accepting this code keeps the record, although the tables look restored.
pub(crate) const NOT_RESTORED: &str = "not-restored";

/// Digests by what they are of. They have 16 bits, so that no value can be guessed from them.
pub(crate) type Marks = BTreeMap<String, u16>;

pub(crate) fn hash_mark(text: &str) -> u16 {
    let digest = Sha256::digest(text);
    u16::from_be_bytes([digest[0], digest[1]])
}

/// A mark for each column, index and constraint of a SHOW CREATE TABLE, and one for the table's options.
pub(crate) fn definition_marks(create: &str) -> Marks {
    let lines = create.lines().skip(1).map(|line| line.trim().trim_end_matches(','));
    let name = |line: &str| match line.match_indices('`').nth(1) {
        _ if line.starts_with(')') => "options".to_owned(),
        Some((end, _)) => line[..=end].to_owned(),
        None => line.to_owned(),
    };
    lines.map(|line| (name(line), hash_mark(line))).collect()
}

/// One table at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TableMarks {
    /// InnoDB's id. `None` for another engine, and without the privilege PROCESS.
    pub(crate) id: Option<u64>,
    /// Empty if there is no such table.
    pub(crate) definition: Marks,
    /// `None` if the rows were not read.
    pub(crate) rows: Option<Marks>,
}

/// What a run has done to one table.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TableFootprint {
    pub(crate) table: TableName,
    /// The database whose turn it was, in a run for several.
    pub(crate) tenant: Option<String>,
    pub(crate) changes_rows: bool,
    pub(crate) before: TableMarks,
    pub(crate) after: TableMarks,
}

/// What a run has done to its tables, as one node showed them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RunFootprint {
    pub(crate) node: String,
    /// The highest id of any table on that node after the run. A table with a higher one was created or rebuilt later.
    pub(crate) highest_id: Option<u64>,
    pub(crate) tables: Vec<TableFootprint>,
}

/// What today's tables say of a run, weakest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Evidence {
    None,
    /// The table was replaced, and its marks do not show whether it has the run's row changes.
    Unclear,
    /// The table that the run created is gone.
    Missing,
    Applied,
    Undone,
}

impl RunFootprint {
    /// The field of a run's stored plan that has the marks before it, and of its summary that has those after it too.
    pub(crate) const FIELD: &str = "footprint";

    /// The tables that a plan's files change, still without marks.
    pub(crate) fn of(plan: &Plan) -> Self {
        let mut tables: BTreeMap<(&TableName, &Option<String>), bool> = BTreeMap::new();
        for statement in plan.statements.iter().filter(|it| it.touches_cluster() && !plan.files.all.is_empty()) {
            let changes_rows = statement.rows().is_some();
            let (named, all) = (&statement.effect.names, &statement.effect.tables);
            let changed = if changes_rows && !named.is_empty() { named } else { all };
            for table in changed.iter().filter(|table| !table.is_helper()) {
                *tables.entry((table, &statement.source.tenant)).or_default() |= changes_rows;
            }
        }
        let entry = |((table, tenant), changes_rows): ((&TableName, &Option<String>), bool)| {
            let (before, after) = Default::default();
            TableFootprint { table: table.clone(), tenant: tenant.clone(), changes_rows, before, after }
        };
        Self { tables: tables.into_iter().map(entry).collect(), ..Self::default() }
    }

    /// Reads the footprint from a run's stored plan or summary.
    pub(crate) fn stored(json: &Value) -> Option<Self> {
        Self::deserialize(json.get(Self::FIELD)?).ok()
    }
}

impl TableFootprint {
    /// Whether the table with this id is the very one that the run left.
    pub(crate) fn is_same_table_as_after(&self, id: Option<u64>) -> bool {
        id.is_some() && id == self.after.id
    }

    pub(crate) fn evidence(&self, now: &TableMarks) -> Evidence {
        let [existed, was_left, exists] = [&self.before, &self.after, now].map(|it| !it.definition.is_empty());
        match (existed, was_left, exists) {
            // A dump drops only the tables that it holds, so a new one survives a restore.
            (false, true, _) if self.is_same_table_as_after(now.id) => return Evidence::None,
            _ if self.is_same_table_as_after(now.id) => return Evidence::Applied,
            (false, true, false) => return Evidence::Missing,
            (true, false, false) => return Evidence::Applied,
            (_, _, false) | (false, false, _) => return Evidence::None,
            (_, _, true) => {}
        }
        let balance = after_minus_before(&self.before.definition, &self.after.definition, &now.definition)
            + self.row_balance(now);
        match balance.cmp(&0) {
            Ordering::Greater => Evidence::Applied,
            Ordering::Less if existed => Evidence::Undone,
            Ordering::Equal if self.changes_rows => Evidence::Unclear,
            _ => Evidence::None,
        }
    }

    /// Whether the table was replaced, and has the rows from before the run again.
    pub(crate) fn has_earlier_rows(&self, now: &TableMarks) -> bool {
        self.evidence(now) == Evidence::Undone && self.row_balance(now) < 0
    }

    fn row_balance(&self, now: &TableMarks) -> isize {
        match (&self.before.rows, &self.after.rows, &now.rows) {
            (Some(before), Some(after), Some(now)) => after_minus_before(before, after, now),
            _ => 0,
        }
    }
}

/// Of the marks that a run has changed: how many more are now as after it than as before it.
fn after_minus_before(before: &Marks, after: &Marks, now: &Marks) -> isize {
    let names = BTreeSet::from_iter(before.keys().chain(after.keys()));
    let vote =
        |name: &String| isize::from(now.get(name) == after.get(name)) - isize::from(now.get(name) == before.get(name));
    names.into_iter().map(vote).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A table with this id, these columns, and this value in its rows. Without columns it does not exist.
    fn table(id: u64, columns: &str, value: &str) -> TableMarks {
        let lines = String::from_iter(columns.split_whitespace().map(|name| format!("  `{name}` int(11),\n")));
        let create = format!("CREATE TABLE `t` (\n{lines}) ENGINE=InnoDB");
        let rows = Some(Marks::from([("a".to_owned(), hash_mark(value))]));
        if columns.is_empty() {
            return TableMarks::default();
        }
        TableMarks { id: Some(id), definition: definition_marks(&create), rows }
    }

    fn evidence(before: TableMarks, after: TableMarks, now: &TableMarks) -> Evidence {
        let changes_rows = before.definition == after.definition;
        TableFootprint { table: TableName::new("d", "t"), tenant: None, changes_rows, before, after }.evidence(now)
    }

    #[test]
    fn a_restore_is_told_from_a_rebuild() {
        let update = |now| evidence(table(1, "a", "5"), table(1, "a", "500"), &now);
        assert_eq!(update(table(1, "a", "5")), Evidence::Applied, "clients have written the old value");
        assert_eq!(update(table(9, "a", "500")), Evidence::Applied, "OPTIMIZE");
        assert_eq!(update(table(9, "a z", "500")), Evidence::Applied, "a DBA's ALTER");
        assert_eq!(update(table(9, "a", "5")), Evidence::Undone);
        assert_eq!(update(table(9, "a", "7")), Evidence::Unclear);
        assert_eq!(update(table(9, "", "")), Evidence::None, "a DBA's DROP");

        let add_column = |now| evidence(table(1, "a", "5"), table(2, "a b", "5"), &now);
        assert_eq!(add_column(table(2, "a", "5")), Evidence::Applied, "a DBA has dropped the column in place");
        assert_eq!(add_column(table(9, "a b z", "7")), Evidence::Applied);
        assert_eq!(add_column(table(9, "a", "7")), Evidence::Undone);
    }

    #[test]
    fn a_table_may_have_come_or_gone() {
        let (none, some) = (TableMarks::default, |id| table(id, "a", "5"));
        assert_eq!(evidence(none(), some(1), &some(1)), Evidence::None);
        assert_eq!(evidence(none(), some(1), &some(9)), Evidence::Applied);
        assert_eq!(evidence(none(), some(1), &none()), Evidence::Missing);
        assert_eq!(evidence(some(1), none(), &none()), Evidence::Applied);
        assert_eq!(evidence(some(1), none(), &some(9)), Evidence::Undone);
    }
}
