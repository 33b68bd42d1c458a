//! Finds out whether a finished run may be taken back, and by which statements.

use std::collections::BTreeSet;

use crate::cluster::journal::{ENCLOSING_RUN_FIELD, Journal, RunRow};
use crate::cluster::{Connector, snapshot};
use crate::ddl::Lost;
use crate::ddl::model::same_name;
use crate::dml::{Verb, change};
use crate::engine::migrate::choose_node;
use crate::engine::runtime::open_run::plan_of;
use crate::engine::runtime::past_runs::{PROGRAM_DIGESTS_KEY, program_digests, program_name, results};
use crate::failure::Failure;
use crate::plan::facts::TableName;
use crate::plan::files::planned::PlannedFile;
use crate::plan::{Plan, PlannedStatement, Revert, RevertibleSwap, SwapBack, definitions_left_by};
use crate::run::{RunKind, RunState, StatementState};
use crate::sql::{Dialect, TokenKind, dialect_after, tokens};
use crate::verify::Scope;

/// The statements and file records that revert a run.
pub(crate) struct Reverting {
    pub(crate) revert: Revert,
    /// The journal records that mark the run's migration files as pending again, or as partly applied.
    pub(crate) records: Vec<PlannedFile>,
    pub(crate) swaps_back: Vec<SwapBack>,
}

/// An ended run of which at least one statement is still applied, so that there is something to revert.
pub(crate) struct Past {
    pub(crate) row: RunRow,
    plan: Plan,
    /// The numbers of the statements that are still applied, each with whether it is applied in full.
    stays: Vec<(usize, bool)>,
    /// The tenants that are not to be reverted, or have been.
    spared: BTreeSet<String>,
}

impl Past {
    async fn of(journal: &mut Journal, row: RunRow) -> Result<Option<Self>, Failure> {
        if row.kind != RunKind::Apply {
            return Ok(None);
        }
        let Some(plan) = plan_of(&row) else {
            return Err(Failure::refused(format!("The plan of run {} cannot be read. Nothing was changed.", row.id)));
        };
        let results = results(journal, &row).await?.into_iter().filter(|result| result.state.has_left_change());
        let stays: Vec<_> = results.map(|result| (result.index, result.state == StatementState::Applied)).collect();
        Ok((!stays.is_empty()).then_some(Self { row, plan, stays, spared: BTreeSet::new() }))
    }

    fn statements(&self) -> Vec<&PlannedStatement> {
        self.stays.iter().filter_map(|(index, _)| self.plan.statement(*index)).collect()
    }

    fn objects(&self) -> BTreeSet<&TableName> {
        objects_of(self.statements())
    }

    fn tenants(&self) -> BTreeSet<String> {
        self.statements().into_iter().filter_map(|it| it.source.tenant.clone()).collect()
    }

    fn databases(&self) -> BTreeSet<String> {
        self.objects().into_iter().map(|it| it.database.clone()).chain(self.tenants()).collect()
    }

    /// Leaves the statements of these tenants out.
    fn spare(&mut self, tenants: BTreeSet<String>) {
        let tenant_of = |index: usize| self.plan.statement(index)?.source.tenant.as_ref();
        self.stays.retain(|(index, _)| tenant_of(*index).is_none_or(|it| !tenants.contains(it)));
        self.spared.extend(tenants);
    }

    /// Leaves out what a finished `revert` of this run has taken back: some of its tenants, or else all of it.
    fn subtract(&mut self, revert: &Past) {
        if self.tenants().is_empty() { self.stays.clear() } else { self.spare(revert.databases()) }
    }

    /// Keeps only the statements of one tenant.
    fn narrow_to(&mut self, database: &str) -> Result<(), Failure> {
        let mut others = self.tenants();
        if !others.remove(database) && self.databases() != BTreeSet::from([database.to_owned()]) {
            let text = format!("`{database}` is no tenant of run {}. Nothing was changed.", self.row.id);
            return Err(Failure::usage(text).next(format!("schema history {}", self.row.id)));
        }
        self.spare(others);
        Ok(())
    }

    /// The objects that the run may have redefined. Changed rows hinder a revert only if [`Self::fills_what_reverting_drops`].
    fn redefined(&self) -> BTreeSet<&TableName> {
        objects_of(self.statements().into_iter().filter(|statement| !statement.effect.kind.keeps_definitions()))
    }

    /// A table in which this run has written what a revert of the `earlier` one drops, if this run's files would still count as
    /// applied afterwards. They would then not run again with the earlier file.
    fn fills_what_reverting_drops(&self, earlier: &Past) -> Option<TableName> {
        let inverses = earlier.statements().into_iter().filter_map(|statement| statement.rollback.as_ref());
        let row_changes =
            self.statements().into_iter().filter(|it| it.rows().is_some() && !self.plan.files.all.is_empty());
        let row_changes = Vec::from_iter(row_changes);
        inverses.flat_map(|inverse| &inverse.destroys).find_map(|loss| {
            let table = TableName::new(loss.database.as_deref()?, loss.table.as_deref()?);
            let column = if let Lost::Column { column, .. } = &loss.lost { Some(column.as_str()) } else { None };
            row_changes.iter().any(|it| may_write(it, self.plan.dialect(), &table, column)).then_some(table)
        })
    }
}

/// Whether a row change may write this column of a table, or for `None` any of its rows.
fn may_write(statement: &PlannedStatement, dialect: Dialect, table: &TableName, column: Option<&str>) -> bool {
    let sql = &statement.source.sql;
    // Under ANSI_QUOTES the journal has masked a quoted name as it does a string.
    let may_mask_names = dialect_after(&statement.source.session, dialect).ansi_quotes;
    let names = |column: &str| {
        tokens(sql, dialect).iter().any(|token| match token.kind {
            TokenKind::String => may_mask_names,
            _ => token.is_name() && same_name(&token.unquoted(sql, dialect), column),
        })
    };
    let writes = |column: &str| match change(sql, dialect) {
        Some(change) if change.verb == Verb::Delete => false,
        Some(change) => names(column) || change.verb.inserts() && change.fills.is_empty(),
        None => true,
    };
    statement.effect.names.contains(table) && column.is_none_or(writes)
}

fn objects_of<'p>(statements: impl IntoIterator<Item = &'p PlannedStatement>) -> BTreeSet<&'p TableName> {
    statements.into_iter().flat_map(|it| it.effect.names.iter().chain(&it.effect.tables)).collect()
}

/// The run `wanted`, or else the last one that has changed something. With a `database`, only that tenant counts. No run that has ended before it is read.
///
/// # Errors
/// There is no such run (exit 2), or it must not be reverted (exit 3).
pub(crate) async fn revertible(
    journal: &mut Journal,
    wanted: Option<&str>,
    database: Option<&str>,
) -> Result<Past, Failure> {
    const IDS_AT_ONCE: usize = 1000;
    let mut later: Vec<Past> = Vec::new();
    'search: for first in (0..).step_by(IDS_AT_ONCE) {
        let ids = journal.ended_ids(first..first + IDS_AT_ONCE).await?;
        for id in &ids {
            let Some(row) = journal.run(id).await? else { continue };
            match Past::of(journal, row).await? {
                Some(mut past)
                    if wanted
                        .map_or_else(|| database.is_none_or(|it| past.databases().contains(it)), |it| it == id) =>
                {
                    database.map_or(Ok(()), |database| past.narrow_to(database))?;
                    cancel_reverts(&mut past, &mut later)?;
                    refuse(&past, &later, wanted.is_some())?;
                    return Ok(past);
                }
                None if wanted == Some(id) => break 'search,
                past => later.extend(past),
            }
        }
        if ids.len() < IDS_AT_ONCE {
            break;
        }
    }
    let which = wanted.map_or_else(|| "No run has".to_owned(), |id| format!("Run {id} has not"));
    Err(Failure::usage(format!("{which} applied a statement. Nothing was changed.")).next("schema history"))
}

impl Past {
    /// A sentence for each table and stored program that is no longer as the run has left it.
    pub(crate) async fn changed_since(&self, connector: &Connector) -> Result<Vec<String>, Failure> {
        Ok([self.changed_tables(connector).await?, self.changed_programs(connector).await?].concat())
    }

    async fn changed_programs(&self, connector: &Connector) -> Result<Vec<String>, Failure> {
        let Some(left) = self.row.summary.get(PROGRAM_DIGESTS_KEY) else { return Ok(Vec::new()) };
        let node = choose_node(connector, None).await?;
        let mut now = connector.observe(&node, async |session| program_digests(session, &self.plan).await).await?;
        let mut changed = Vec::new();
        for statement in self.statements() {
            for text in statement.old_texts.iter().flatten() {
                let (index, name) = (statement.index, program_name(&text.object));
                // Nothing is lost of one that is gone.
                if now.remove(&name).flatten().is_some_and(|digest| left[&name] != digest) {
                    changed.push(format!("Statement {index}: {name} was altered since. A revert overwrites that."));
                }
            }
        }
        Ok(changed)
    }

    async fn changed_tables(&self, connector: &Connector) -> Result<Vec<String>, Failure> {
        let left = definitions_left_by(&self.statements());
        if left.is_empty() {
            return Ok(Vec::new());
        }
        let scope = Scope::of_tables(left.iter().map(|(_, left)| left.table.clone()).collect());
        let node = choose_node(connector, None).await?;
        let now = connector.observe(&node, async |session| snapshot(session, &scope).await).await?;
        let mut changed = Vec::new();
        for (index, left) in left {
            if now.fingerprint_of(&left.table).as_ref() != Some(&left.definition) {
                changed.push(format!(
                    "Statement {index}: {} was altered since. The inverse may overwrite that.",
                    left.table
                ));
            }
        }
        Ok(changed)
    }

    /// Builds the revert of this run. For the swaps in `kept`, the original table is swapped back instead of running an inverse.
    pub(crate) fn build_revert(&self, kept: &[RevertibleSwap]) -> Reverting {
        let swapped_back: Vec<usize> = kept.iter().flat_map(|swap| swap.statements.clone()).collect();
        let revert = Revert::of(&self.plan, &self.statements(), &swapped_back);
        let back =
            |swap: &RevertibleSwap| Some(SwapBack { lines: revert.lines_of(&swap.statements)?, swap: swap.clone() });
        Reverting { records: self.records(&revert), swaps_back: kept.iter().filter_map(back).collect(), revert }
    }

    /// The revert's journal records for the migration files that the run has begun. Files that it never reached are still pending.
    fn records(&self, revert: &Revert) -> Vec<PlannedFile> {
        let begun: BTreeSet<&String> = self.statements().into_iter().map(|statement| &statement.source.file).collect();
        let has_run = |path: &String| self.row.state == RunState::Done || begun.contains(path);
        let files = self.plan.files.all.iter().filter(|file| !self.spared.contains(&file.database));
        revert.records(files.filter(|file| file.file.as_ref().is_some_and(has_run)))
    }
}

/// Refuses a run that cannot be reverted safely. `later` are the runs since, newest first; `is_named`, that the user gave its id.
fn refuse(past: &Past, later: &[Past], is_named: bool) -> Result<(), Failure> {
    let id = &past.row.id;
    let refused = |text: String| Failure::refused(format!("{text} Nothing was changed."));
    if let Some(first) = past.plan.reverts.as_ref().filter(|_| !is_named) {
        let hint = format!("To revert the revert, name it: `schema revert {id}`.");
        return Err(refused(format!("The last run is the revert of run {first}.")).hint(hint).next("schema history"));
    }
    if past.row.plan.get(ENCLOSING_RUN_FIELD).is_some() {
        let text = format!("Run {id} is a step of a migration tool, whose version table would still list it.");
        return Err(refused(text).hint("Run the tool's own down migration through `schema migrate`."));
    }
    if let Some((index, _)) = past.stays.iter().find(|(_, is_complete)| !is_complete) {
        return Err(refused(format!("Statement {index} of run {id} is only partly applied."))
            .next(format!("schema history {id}")));
    }
    let objects = past.objects();
    for other in later {
        if let Some(table) = other.fills_what_reverting_drops(past) {
            let text = format!(
                "Run {} has written values to {table} that this revert would drop, and its files would still count as applied.",
                other.row.id
            );
            return Err(refused(text).hint("Take both back with a new migration, or with their down migrations."));
        }
        if let Some(shared) = other.redefined().intersection(&objects).next() {
            let text = format!("Run {} has changed {shared} since run {id}. Revert that one first.", other.row.id);
            return Err(refused(text).next(format!("schema revert {}", other.row.id)));
        }
    }
    Ok(())
}

/// A run and its finished revert cancel out. `later` are the runs since `past`, newest first.
fn cancel_reverts(past: &mut Past, mut later: &mut [Past]) -> Result<(), Failure> {
    while let Some((revert, earlier)) = later.split_first_mut() {
        let is_in_force = revert.row.state == RunState::Done && !revert.stays.is_empty();
        let is_reverted = |it: &&mut Past| is_in_force && revert.plan.reverts.as_ref() == Some(&it.row.id);
        if let Some(reverted) = earlier.iter_mut().chain([&mut *past]).find(is_reverted) {
            reverted.subtract(revert);
            revert.stays.clear();
        }
        if past.stays.is_empty() {
            let text = format!("Run {} has reverted run {} already. Nothing was changed.", revert.row.id, past.row.id);
            return Err(Failure::refused(text));
        }
        later = earlier;
    }
    Ok(())
}
