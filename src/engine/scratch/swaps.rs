//! Rehearses a plan's shadow tables on empty copies: mirror, moves of keys, stand-in triggers, swap and clean-up. What the
//! server refuses here would otherwise fail after hours of copying, or after the swap.

use std::collections::BTreeMap;

use super::rehearsal::{NODE_ERRORS, Rehearsal};
use super::session::{TRIAL_STATEMENT_TIMEOUT, open_trial_session};
use crate::cluster::{ClusterError, Connector, Node, Session};
use crate::ddl::model::Settings;
use crate::engine::shadow_table::own_triggers::table_with_later_triggers;
use crate::engine::shadow_table::sequence::{Halt, Sequence, Site, session_setup_for};
use crate::failure::sentence;
use crate::ordering::NodeDdl;
use crate::plan::facts::{TableFacts, TableName};
use crate::plan::script::line::{CHUNK_BOUNDS_NOTE, Route, ScriptLine, placeholder_bound};
use crate::plan::script::passes::{desync, empty_trigger_statement};
use crate::plan::{Analysis, CopyStage, CopyStep, Method, Plan, ShadowTable};
use crate::run::Answer;
use crate::server_error;
use crate::sql::{Dialect, SessionSetup, hex_text, tokens};
use crate::verify::indexes::PAUSE_APPLIERS_SQL;

/// Finds the first swap that fails. Returns the place of its first statement in `analyses`, and a sentence on why.
/// The swaps before it get their scripts.
///
/// # Errors
/// When the account may not rehearse, or the node does not answer.
pub(crate) async fn first_failure(
    connector: &Connector,
    node: &Node,
    plan: &mut Plan,
    analyses: &[Analysis],
    tables: &BTreeMap<TableName, TableFacts>,
    settings: &Settings,
) -> Result<Option<(usize, String)>, ClusterError> {
    let is_copy = |at: &usize| plan.statements[*at].shadow_tables().iter().any(|table| !table.is_swap_back());
    let firsts: Vec<usize> = (0..plan.statements.len()).filter(is_copy).collect();
    let Some(last) = firsts.last() else { return Ok(None) };
    let mut site = Copies {
        sender: open_trial_session(connector, node).await?,
        observer: connector.observer(node).await?,
        script: Vec::new(),
        why: "",
    };
    let mut session = open_trial_session(connector, node).await?;
    let mut rehearsal = Rehearsal::new(&mut session, settings).await?;
    let found = async {
        rehearsal.copy(&mut session, &analyses[..end_of_swap(plan, *last)], tables, |_| true).await?;
        let mut next = 0;
        for &first in &firsts {
            rehearsal.play(&mut session, &analyses[next..first]).await?;
            next = first;
            if let Some(trigger) = broken_trigger(&rehearsal, plan, first) {
                return Ok(Some((
                    first,
                    format!("The trigger `{trigger}` names a column that is gone. Fix it first."),
                )));
            }
            let Some(tables) =
                shadow_tables_for_copies(&rehearsal, plan.statements[first].shadow_tables(), analyses[first].dialect)
            else {
                continue;
            };
            let sequence =
                Sequence { tables: &tables, migration_setup: settings_of(&mut session).await?, definer: None };
            if let Some(why) = Box::pin(play(&sequence, &mut site)).await.or_else(objection)? {
                return Ok(Some((first, rehearsal.scratch.with_real_names(&why))));
            }
            let real = |line: ScriptLine| ScriptLine {
                setup: line
                    .setup
                    .without(&sequence.migration_setup)
                    .renamed(|text| rehearsal.scratch.with_real_names(text)),
                sql: rehearsal.scratch.with_real_names(&line.sql),
                ..line
            };
            plan.statements[first].rehearsal.swap = site.script.drain(..).map(real).collect();
            next = end_of_swap(plan, first);
        }
        Ok(None)
    };
    let found = Box::pin(found).await;
    site.sender.close().await;
    site.observer.close().await;
    rehearsal.scratch.end(session).await?;
    found
}

/// The place after the last statement that shares the swap of the one at `first`.
fn end_of_swap(plan: &Plan, first: usize) -> usize {
    let later = plan.statements[first + 1..].iter();
    first + 1 + later.take_while(|it| it.method() == Method::ShadowTable && it.shadow_tables().is_empty()).count()
}

/// A broken trigger on a table of the swap at `first`, unless an earlier statement drops or replaces it.
fn broken_trigger<'r>(rehearsal: &'r Rehearsal, plan: &Plan, first: usize) -> Option<&'r str> {
    for (table, trigger) in &rehearsal.broken_triggers {
        let name = TableName::new(&table.database, trigger);
        let is_replaced = plan.statements[..first].iter().any(|earlier| earlier.effect.names.contains(&name));
        if !is_replaced && plan.statements[first].shadow_tables().iter().any(|it| it.table == *table) {
            return Some(trigger);
        }
    }
    None
}

/// The same shadow tables for the empty copies. `None` if one of their tables has no true copy.
fn shadow_tables_for_copies(
    rehearsal: &Rehearsal,
    tables: &[ShadowTable],
    dialect: Dialect,
) -> Option<Vec<ShadowTable>> {
    let mut tables = tables.to_vec();
    for table in &mut tables {
        // A rehearsal must not write files into the folders of real tables.
        if table.alters.iter().any(|alter| tokens(alter, dialect).iter().any(|word| word.is_word(alter, "DIRECTORY"))) {
            return None;
        }
        for name in table.table_names() {
            if !rehearsal.is_sure_of(name) {
                return None;
            }
            name.database = rehearsal.scratch.scratch_name_of(&name.database)?.clone();
        }
        for alter in &mut table.alters {
            *alter = rehearsal.scratch.with_scratch_names(alter, dialect);
        }
    }
    Some(tables)
}

/// The setup that gives another session those settings of this one which a shadow table lets a migration change.
async fn settings_of(session: &mut Session) -> Result<SessionSetup, ClusterError> {
    let mut setup = SessionSetup::default();
    for name in ["sql_mode", "time_zone", "collation_connection"] {
        let value: String = session.query(&format!("SELECT @@{name}")).await?.scalar()?.unwrap_or_default();
        setup = setup.set(&format!("{name} = {}", hex_text(&value)));
    }
    Ok(setup)
}

/// Runs the steps in the order of a run. Returns what they have changed besides the plan.
async fn play(sequence: &Sequence<'_>, site: &mut Copies) -> Result<Option<String>, Halt> {
    let copied = sequence.record_tables(site).await?;
    for steps in CopyStep::all(sequence.tables).chunk_by(|one, next| one.stage() == next.stage()) {
        let rolls = steps[0].stage() == CopyStage::Roll;
        site.script.extend(rolls.then(|| desync(true)));
        for step in steps {
            site.rehearse(sequence, *step).await?;
        }
        site.script.extend(rolls.then(|| desync(false)));
    }
    let handover = sequence.begin_handover(site, copied).await?;
    site.why = "Moves triggers and foreign keys to the shadow table.";
    sequence.move_triggers(site, &handover).await?;
    sequence.move_keys(site, &handover).await?;
    sequence.prove_prepared(site, &handover).await?;
    site.why = "The swap.";
    site.everywhere(&session_setup_for(&sequence.tables[0].table), &sequence.swap_rename_sql()).await?;
    site.why = "Restores the names of triggers and foreign keys, and cleans up.";
    sequence.finish(site, &handover).await?;
    Ok(sequence.difference(site, &handover).await?)
}

/// What a failed step says against the shadow table. An error of the node or of the account says nothing.
fn objection(halt: Halt) -> Result<Option<String>, ClusterError> {
    match halt {
        Halt::Error(ClusterError::Server { code, message, .. }) if !NODE_ERRORS.contains(&code) => {
            let cause = match code {
                server_error::ALTER_OPERATION_NOT_SUPPORTED_REASON => {
                    "A foreign key cannot be moved without copying its table, as beside a UNIQUE key USING HASH."
                }
                server_error::BAD_FIELD_ERROR => {
                    "A trigger names a column that the new table lacks. Rename columns in a migration of their own."
                }
                _ => "A step fails.",
            };
            Ok(Some(sentence(format!("{cause} The server answers {code}: {message}"))))
        }
        Halt::Error(error) => Err(error),
        Halt::Answer(Answer::Failed(fault)) => Ok(Some(fault.text)),
        Halt::Answer(_) => Ok(None),
    }
}

/// Scratch databases on one node, as the site of a sequence.
struct Copies {
    sender: Session,
    observer: Session,
    /// What was sent, and what a run sends besides.
    script: Vec<ScriptLine>,
    /// What the present step is for.
    why: &'static str,
}

impl Copies {
    async fn send(&mut self, route: Route, setup: &SessionSetup, sql: &str) -> Result<(), Halt> {
        // A run takes a new session for each statement.
        self.sender.query("SET NAMES utf8mb4, sql_mode = DEFAULT, time_zone = DEFAULT, foreign_key_checks = 1").await?;
        self.sender.query_all(&format!("DO 0{setup}")).await?;
        self.sender.execute(sql, Some(TRIAL_STATEMENT_TIMEOUT)).await?;
        self.script.push(ScriptLine::new(route, self.why, sql).with_setup(setup));
        Ok(())
    }

    fn note_backfill(&mut self, setup: &SessionSetup, table: &ShadowTable) {
        let (rows, bound) = (&table.rows, placeholder_bound(&table.rows.chunks));
        let range = rows.rows_to_copy(Some(&bound), &bound, &[]);
        let chunk = if rows.keyless.is_some() { rows.insert_missing(&range) } else { vec![rows.insert_all(&range)] };
        let why = "Copies the rows. Then checksums prove that both tables are equal.";
        self.script.extend(
            chunk.iter().map(|sql| {
                ScriptLine::new(Route::Rows, why, sql).with_setup(setup).with_run_time_note(CHUNK_BOUNDS_NOTE)
            }),
        );
    }

    /// Runs the DDL of a step, and notes what a run sends besides.
    async fn rehearse(&mut self, sequence: &Sequence<'_>, step: CopyStep<'_>) -> Result<(), Halt> {
        match step {
            CopyStep::Begin => {
                self.why = "Gives the table its new cascades first.";
                sequence.add_cascades_to_originals(self).await?;
            }
            CopyStep::Mirror(table) => {
                self.why = "Makes the empty shadow table.";
                sequence.make_draft(self, table).await?;
                self.why = "Mirrors the writes of clients into it.";
                sequence.start_mirror(self, table).await?;
            }
            CopyStep::Backfill(table) => self.note_backfill(&sequence.row_setup(table), table),
            CopyStep::LinkToItself(table, link) => {
                self.why = "Adds a foreign key to the table itself.";
                sequence.link_to_itself(self, table, link).await?;
                let missed = link.missed_cascades_repair(&table.shadow());
                self.script.extend(missed.map(|sql| ScriptLine::new(Route::Rows, self.why, &sql)));
            }
            CopyStep::BuildIndexes(table, late) => {
                self.why = "Builds the indexes of the shadow table.";
                self.send(Route::Rsu, &sequence.migration_setup, &late.build_statement(&table.shadow())).await?;
                let line =
                    ScriptLine::new(Route::Local, "Pauses the drained node while they are read.", PAUSE_APPLIERS_SQL);
                self.script.push(line.with_run_time_note("It is left out with `verify_rows = \"never\"`."));
            }
            CopyStep::CarryCounter(table) => {
                // The counter of an empty copy says nothing about that of the run.
                let known = self.script.len();
                sequence.raise_counter(self, table).await?;
                self.script.truncate(known);
                let sql = format!("ALTER TABLE {} AUTO_INCREMENT = ?", table.shadow().quoted());
                let line = ScriptLine::new(Route::Local, "Carries the counter over.", &sql);
                self.script.extend(
                    table.keeps_counter.then(|| line.with_run_time_note("The table's counter, if it is ahead.")),
                );
            }
            CopyStep::CarryStatistics(table) => {
                let why = "Gives the shadow table statistics. Those in `mysql`.`*_stats` are copied too.";
                self.script.push(ScriptLine::new(Route::Local, why, &table.analyze()));
            }
            // A proof only reads, and a swap back is not rehearsed.
            CopyStep::Prove(_) | CopyStep::LinkKept | CopyStep::ProveKept => {}
        }
        Ok(())
    }
}

impl Site for Copies {
    fn node_count(&self) -> usize {
        1
    }

    async fn node(&mut self, _: usize) -> Result<&mut Session, ClusterError> {
        Ok(&mut self.observer)
    }

    async fn writer(&mut self) -> Result<&mut Session, ClusterError> {
        Ok(&mut self.observer)
    }

    async fn everywhere(&mut self, setup: &SessionSetup, sql: &str) -> Result<(), Halt> {
        self.send(Route::Toi, setup, sql).await
    }

    async fn on_each_node(&mut self, list: &[NodeDdl]) -> Result<(), Halt> {
        for ddl in list {
            if let Some(trigger) = &ddl.drops
                && let Some(table) =
                    table_with_later_triggers(&mut self.observer, &trigger.database, &trigger.table).await?
            {
                self.script.push(ScriptLine::new(
                    Route::Local,
                    self.why,
                    &empty_trigger_statement(&trigger.quoted(), &table.quoted()),
                ));
            }
            self.send(Route::Local, &ddl.setup, &ddl.sql).await?;
        }
        Ok(())
    }
}
