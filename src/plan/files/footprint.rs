//! Whether a database still has what a run did to it. The journal outlives a restore of that database from a dump.
//!
//! A run of files notes *marks* of its tables before and after it: a short digest of each column and index, and of the values
//! in the first rows. A table with the same InnoDB id is the one that the run left. Any other was rebuilt, emptied or restored, and
//! `restore.rs` reads from the marks which.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::Value;
use sha2::{Digest, Sha256};

use crate::plan::Plan;
use crate::sql::TableName;
use crate::verify::Object;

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

impl TableMarks {
    pub(crate) fn exists(&self) -> bool {
        !self.definition.is_empty()
    }

    /// Whether the table is known to have no rows: each sum of its values is 0.
    pub(crate) fn is_empty(&self) -> bool {
        self.rows.as_ref().is_some_and(|rows| !rows.is_empty() && rows.values().all(|mark| *mark == hash_mark("0")))
    }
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
    /// Views, triggers, routines and events. Each is noted like a table without an id, whose name says its kind.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) programs: Vec<(Object, TableFootprint)>,
}

impl RunFootprint {
    /// The field of a run's stored plan that has the marks before it, and of its summary that has those after it too.
    pub(crate) const FIELD: &str = "footprint";

    /// The tables that a plan's files change, still without marks. The row changes with the numbers in `idle` have changed no row.
    pub(crate) fn of(plan: &Plan, idle: &BTreeSet<usize>) -> Self {
        let mut tables: BTreeMap<(&TableName, &Option<String>), bool> = BTreeMap::new();
        let mut programs = BTreeSet::new();
        for statement in plan.statements.iter().filter(|it| it.touches_cluster() && !plan.files.all.is_empty()) {
            programs.extend(statement.old_texts.iter().flatten().map(|text| (&text.object, &statement.source.tenant)));
            let changes_rows = statement.rows().is_some();
            let (named, all) = (&statement.effect.names, &statement.effect.tables);
            let changed = if changes_rows && !named.is_empty() { named } else { all };
            for table in changed.iter().filter(|table| !table.is_helper()) {
                *tables.entry((table, &statement.source.tenant)).or_default() |=
                    changes_rows && !idle.contains(&statement.index);
            }
        }
        let entry = |((table, tenant), changes_rows): ((&TableName, &Option<String>), bool)| {
            let (before, after) = Default::default();
            TableFootprint { table: table.clone(), tenant: tenant.clone(), changes_rows, before, after }
        };
        let program = |(object, tenant): (&Object, &Option<String>)| {
            let name = TableName::new(&object.database, format!("{} ({})", object.name, object.kind.word()));
            (object.clone(), entry(((&name, tenant), false)))
        };
        let programs = programs.into_iter().map(program).collect();
        Self { tables: tables.into_iter().map(entry).collect(), programs, ..Self::default() }
    }

    /// The part of a run for several databases that concerns this one.
    pub(crate) fn of_tenant(&self, database: &str) -> Self {
        let is_own = |it: &TableFootprint| it.tenant.as_deref().is_none_or(|name| name == database);
        Self {
            node: self.node.clone(),
            highest_id: self.highest_id,
            tables: self.tables.iter().filter(|it| is_own(it)).cloned().collect(),
            programs: self.programs.iter().filter(|(_, it)| is_own(it)).cloned().collect(),
        }
    }

    pub(crate) fn tables_and_programs(&self) -> impl Iterator<Item = &TableFootprint> {
        self.tables.iter().chain(self.programs.iter().map(|(_, it)| it))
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

    /// Whether the table was replaced, and has the rows from before the run again.
    pub(crate) fn has_earlier_rows(&self, now: &TableMarks) -> bool {
        let by_definition = after_minus_before(&self.before.definition, &self.after.definition, &now.definition);
        !self.is_same_table_as_after(now.id) && self.before.exists() && self.row_balance(now) < 0.min(-by_definition)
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
