//! The shadow table method (`SHADOW-TABLE`): a second table gets the new definition, triggers mirror each write into it, chunks
//! backfill it, and one RENAME swaps it in. The table's triggers and foreign keys stay in force throughout
//! (docs/concepts/shadow-table.md).
//!
//! `step` reads one ALTER TABLE, `foreign_keys` plans its keys, and `rows` writes the SQL that moves the rows. `keep_old`
//! decides whether the old table is kept for a swap back, and `mirror_back` writes the triggers that keep it current.

pub(super) mod estimate;
mod foreign_keys;
pub(super) mod index_roll;
pub(in crate::plan) mod inflow;
pub(in crate::plan) mod keep_old;
mod keyless;
mod late_indexes;
mod mirror_back;
pub(super) mod preparation;
mod range_proof;
pub(super) mod rather_copy;
pub(in crate::plan) mod revertible_swap;
mod row_key;
mod row_sql;
mod row_variables;
mod rows;
mod session;
mod step;
pub(super) mod steps;
pub(super) mod swaps;
pub(in crate::plan) mod values;

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

pub(crate) use foreign_keys::parent_of;
pub use foreign_keys::{KeyNames, KeyStage, Link, ShadowLink};
pub(in crate::plan) use foreign_keys::{joins_alike, newly_cascading_parents};
pub use keyless::Keyless;
pub use late_indexes::LateIndexes;
pub use range_proof::RangeProof;
pub(in crate::plan) use row_key::cardinality_rank;
pub(crate) use row_sql::FITS_VARIABLE;
pub use row_variables::with_row_variables;
pub(crate) use rows::idle_without_shadow;
pub use rows::{Mirror, RowCopy};
pub use step::AlterStep;

use values::{Values, shape};

use super::method::temporary_names::{OLD_TABLE_PREFIX, SHADOW_TABLE_PREFIX, SWAP_BACK_TAG};
use crate::ddl::model::{ColumnDefault, same_name};
use crate::dml::Chunks;
use crate::ordering::TableGraph;
use crate::plan::LateCheck;
use crate::plan::facts::TableName;

/// How one table is changed through a shadow table. Tables that are swapped together stand in a list, parents first.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShadowTable {
    pub table: TableName,
    /// The number of the last statement that alters the table. The backfill's progress is kept under it.
    pub statement: usize,
    /// The part that the names of all temporary objects of this table share.
    pub tag: String,
    /// The ALTER TABLE statements that give an empty copy of the table its new definition, without foreign keys.
    pub alters: Vec<String>,
    /// The columns and keys expected after `alters`. The run fails if the server has created others.
    pub shape: Vec<String>,
    /// The foreign keys that the table has in the end.
    pub foreign_keys: Vec<ShadowLink>,
    #[serde(default)]
    pub key_names: KeyNames,
    /// The foreign keys that forbid deleting a parent, or changing its key, in both tables. The original loses them just before the
    /// swap: its stale rows would block such writes afterwards.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub restricting: Vec<Link>,
    /// The new cascading foreign keys, under temporary names. The run adds them to the original table too before the backfill, or a
    /// cascade would change only the shadow table.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub early: Vec<Link>,
    /// The new foreign keys with an implicit index, in index order. They get no temporary name: a rename makes the index explicit.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub with_implicit_index: Vec<String>,
    /// The old and the new name of each renamed column.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub renamed: Vec<(String, String)>,
    /// The tables that refer to this one today. Sessions that lock them would block the swap.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub children: Vec<TableName>,
    /// The shadow table takes over the table's AUTO_INCREMENT counter.
    pub keeps_counter: bool,
    pub rows: RowCopy,
    /// Row checks for rows without a parent, by the foreign keys that the shadow table gets only for the swap.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub orphans: Vec<LateCheck>,
    /// The indexes that a roll builds after the backfill.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub late_indexes: Option<LateIndexes>,
    /// With `keep_old`: the plan for swapping the original table back in. From the swap on, triggers keep that table current.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub back: Option<Box<Self>>,
}

impl ShadowTable {
    /// The shadow tables for neighbouring statements, each given with its number. The error is a sentence on why there are none.
    pub(crate) fn of(steps: &[(usize, &AlterStep)]) -> Result<Vec<Self>, String> {
        Self::for_each_table(steps, TableChange::shadow_table)
    }

    /// For each table of [`Self::of`], the shadow table that would swap it back. The error is a sentence on why there is none.
    pub(crate) fn for_swap_back(steps: &[(usize, &AlterStep)]) -> Result<Vec<Self>, String> {
        Self::for_each_table(steps, TableChange::swap_back_table)
    }

    fn for_each_table<'s>(
        steps: &[(usize, &'s AlterStep)],
        describe: fn(&TableChange<'s>, usize, &[&TableName]) -> Result<Self, String>,
    ) -> Result<Vec<Self>, String> {
        let mut changes: Vec<TableChange<'s>> = Vec::new();
        for &(statement, step) in steps {
            match changes.iter_mut().find(|change| *change.table == step.table) {
                Some(change) => change.follow(statement, step)?,
                None => changes.push(TableChange::of(statement, step)),
            }
        }
        let changes = foreign_keys::parents_first(changes)?;
        let tables: Vec<&TableName> = changes.iter().map(|change| change.table).collect();
        // Children get the lower numbers, so that dropping the tables in the order of their names works.
        changes.iter().enumerate().map(|(at, change)| describe(change, tables.len() - at, &tables)).collect()
    }

    /// The other tables that a swap of `tables` locks or names. It also alters their children.
    pub(crate) fn connected(tables: &[Self], graph: &TableGraph) -> BTreeSet<TableName> {
        let children: BTreeSet<TableName> = tables.iter().flat_map(|table| table.children.clone()).collect();
        let changed = tables.iter().map(|table| table.table.clone()).chain(children.clone()).collect();
        &graph.tables_rename_must_name(&changed) | &children
    }

    /// Whether the shadow table is the old table of an earlier swap, and so needs no backfill.
    pub(crate) fn is_swap_back(&self) -> bool {
        self.tag.starts_with(SWAP_BACK_TAG)
    }

    /// The number under which the journal keeps the table's proof. The tables of a swap back share their statement, so
    /// the number in the tag tells them apart.
    pub(crate) fn journal_unit(&self) -> usize {
        let number =
            self.tag.strip_prefix(SWAP_BACK_TAG).and_then(|rest| rest.split('_').next()?.parse::<usize>().ok());
        self.statement + (number.unwrap_or(0) << 20)
    }

    /// The table that is filled, and that the mirror triggers write to.
    pub(crate) fn shadow(&self) -> TableName {
        shadow_name(&self.table, &self.tag, "")
    }

    /// The shadow table's key, if its ranges hold the same rows as those of the table.
    pub(crate) fn shadow_key(&self) -> Option<Chunks> {
        let key = self.rows.proof.as_ref()?.shadow_key.clone()?;
        Some(Chunks { table: self.shadow(), key, ..self.rows.chunks.clone() })
    }

    /// The foreign keys of the table to itself that the shadow table gets when it is full.
    pub(crate) fn late_links_to_itself(&self) -> impl Iterator<Item = &Link> {
        self.foreign_keys.iter().filter(|key| key.after_backfill && key.link.parent == self.table).map(|key| &key.link)
    }

    /// The shadow table's name while it is prepared. The mirror triggers do not see it yet.
    pub(crate) fn draft(&self) -> TableName {
        shadow_name(&self.table, &self.tag, "_draft")
    }

    /// Where the original is kept: an empty table that the swap renames to [`Self::swap_evidence_table`]. The draft's name is free by then.
    pub(crate) fn swap_marker(&self) -> TableName {
        self.draft()
    }

    /// For a kept table, which has no draft: the name of [`Self::unfit_log`] once a swap back has begun.
    pub(crate) fn closed_unfit_log(&self) -> TableName {
        self.draft()
    }

    /// After a swap back, when [`Self::closed_unfit_log`] is gone: a large replaced table that waits for `schema purge`.
    pub(crate) fn awaiting_purge(&self) -> TableName {
        self.closed_unfit_log()
    }

    /// Where the original table stays if somebody has changed it in the moment of the swap. No run drops it.
    pub(crate) fn rescue_table(&self) -> TableName {
        TableName::new(&self.table.database, format!("galera_schema_rescued_{}", self.tag))
    }

    /// Every name of a table in this description, so that a rehearsal can point it at empty copies.
    pub(crate) fn table_names(&mut self) -> Vec<&mut TableName> {
        let mut names = vec![&mut self.table];
        names.extend(&mut self.children);
        let own = self.foreign_keys.iter_mut().map(|key| &mut key.link);
        for link in own.chain(&mut self.restricting).chain(&mut self.early) {
            names.extend([&mut link.child, &mut link.parent]);
        }
        names.extend(self.back.iter_mut().flat_map(|back| back.table_names()));
        names
    }

    /// The helper table of a [`Keyless`] copy.
    pub(crate) fn claims(&self) -> Option<TableName> {
        self.rows.keyless.is_some().then(|| shadow_name(&self.table, &self.tag, CLAIMS_SUFFIX))
    }

    /// The statement that has InnoDB sample the shadow table. With another `use_stat_tables` it may read every row.
    pub(crate) fn analyze(&self) -> String {
        format!("SET STATEMENT use_stat_tables = NEVER FOR ANALYZE TABLE {}", self.shadow().quoted())
    }

    /// A name that no table has.
    pub(crate) fn nonexistent_table(&self) -> TableName {
        shadow_name(&self.table, &self.tag, "_absent")
    }

    /// For a kept table: the table that gets a row for each write that the kept one cannot hold.
    pub(crate) fn unfit_log(&self) -> TableName {
        shadow_name(&self.table, &self.tag, UNFIT_SUFFIX)
    }

    /// The table whose existence shows that the swap has happened: the renamed original, or an empty marker if the original is kept.
    pub(crate) fn swap_evidence_table(&self) -> TableName {
        TableName::new(&self.table.database, format!("{OLD_TABLE_PREFIX}{}", self.tag))
    }

    /// The original table's name after the swap.
    pub(crate) fn original_after_swap(&self) -> TableName {
        self.back.as_ref().map_or_else(|| self.swap_evidence_table(), |back| back.shadow())
    }

    /// The name that a column of the original table has in the shadow table.
    pub(crate) fn new_column_name<'n>(&'n self, column: &'n str) -> &'n str {
        self.renamed.iter().find(|(old, _)| same_name(old, column)).map_or(column, |(_, new)| new)
    }
}

const UNFIT_SUFFIX: &str = "_unfit";
const CLAIMS_SUFFIX: &str = "_claims";

fn shadow_name(table: &TableName, tag: &str, ending: &str) -> TableName {
    TableName::new(&table.database, format!("{SHADOW_TABLE_PREFIX}{tag}{ending}"))
}

/// Eight hexadecimal digits that stand for a text in the name of a temporary object.
fn short_digest(text: &str) -> String {
    hex::encode(&Sha256::digest(text)[..4])
}

/// The combined effect of consecutive ALTERs on one table, which share one copy.
struct TableChange<'s> {
    table: &'s TableName,
    statement: usize,
    values: Values<'s>,
    steps: Vec<&'s AlterStep>,
}

impl<'s> TableChange<'s> {
    fn of(statement: usize, step: &'s AlterStep) -> Self {
        Self { table: &step.table, statement, values: step.values(), steps: vec![step] }
    }

    fn follow(&mut self, statement: usize, step: &'s AlterStep) -> Result<(), String> {
        let (so_far, next) = (self.values, step.values());
        // Two conversions in a row, such as to INT and back to DECIMAL, store other values than one from the first to the last type.
        let converts_twice = so_far.changed_values().any(|one| next.changed_values().any(|other| one == other));
        // The default of a new column may read another column, which must be as it was then.
        let computes = so_far.after.columns.iter().any(|column| {
            let reads = matches!(&column.default, ColumnDefault::Expression { columns, .. } if !columns.is_empty());
            reads && so_far.before.column_by_id(column.id).is_none()
        });
        // A generated column that becomes a plain one keeps what it was computed from at that time.
        let freezes = next.pairs().any(|(old, new)| old.generated.is_some() && new.generated.is_none());
        if converts_twice || computes || freezes || !so_far.after.columns.iter().eq(next.before.columns.iter()) {
            return Err(format!("Statement {statement} converts values that an earlier statement has converted."));
        }
        if step.zone != self.steps[0].zone {
            return Err(format!("Statement {statement} runs in another time zone."));
        }
        (self.statement, self.values.after) = (statement, next.after);
        self.steps.push(step);
        Ok(())
    }

    /// `together` are all tables of the swap.
    fn shadow_table(&self, number: usize, together: &[&TableName]) -> Result<ShadowTable, String> {
        let tag = self.tag(number);
        let draft = shadow_name(self.table, &tag, "_draft");
        let alters = self.steps.iter().filter_map(|step| step.statement_on(&draft)).collect();
        Ok(ShadowTable { alters, ..self.build_shadow_table(tag, self.values, together)? })
    }

    /// The change in the other direction, whose shadow table is the original table.
    fn swap_back_table(&self, number: usize, together: &[&TableName]) -> Result<ShadowTable, String> {
        foreign_keys::check_cascades_alike(self.table, self.values, together)?;
        let Values { before, after } = self.values;
        // Objects are found by the tag in their names, so this one must not contain the tag of the change itself.
        let tag = format!("{SWAP_BACK_TAG}{number}_{}", short_digest(&self.tag(number)));
        self.build_shadow_table(tag, Values { before: after, after: before }, together)
    }

    fn tag(&self, number: usize) -> String {
        format!("{number}_{}", short_digest(&format!("{} {}", self.table, self.statement)))
    }

    fn build_shadow_table(
        &self,
        tag: String,
        values: Values<'_>,
        together: &[&TableName],
    ) -> Result<ShadowTable, String> {
        let Values { before, after } = values;
        let renamed = values.pairs().filter(|(old, new)| old.name != new.name);
        Ok(ShadowTable {
            table: self.table.clone(),
            statement: self.statement,
            alters: Vec::new(),
            shape: shape(after),
            foreign_keys: foreign_keys::shadow_links(self.table, values, together)?,
            key_names: KeyNames::InOrder,
            restricting: foreign_keys::restricting_links(self.table, values),
            early: foreign_keys::new_cascading_links(self.table, values)?,
            with_implicit_index: foreign_keys::with_implicit_index(self.table, values),
            renamed: renamed.map(|(old, new)| (old.name.clone(), new.name.clone())).collect(),
            children: Vec::new(),
            keeps_counter: [before, after].iter().all(|table| table.columns.iter().any(|it| it.auto_increment))
                && !self.steps.iter().any(|step| step.sets_counter),
            rows: RowCopy::of(self.table, &tag, values, self.steps[0], AlterStep::need_checks(&self.steps))?,
            orphans: foreign_keys::orphan_checks(self.table, values, self.steps[0].checks_foreign_keys),
            late_indexes: None,
            tag,
            back: None,
        })
    }
}
