//! Lists the statements that a plan will send, pass by pass.

use std::borrow::Cow;

use super::line::{CHUNK_BOUNDS_NOTE, Route, ScriptLine, placeholder_bound};
use super::spellings::with_connected_tables;
use crate::ddl::ast::Kind;
use crate::ddl::parse;
use crate::dml::Chunks;
use crate::ordering::{AWAITING_DROP_PREFIX, Ddl, SMALL_FILE_BYTES, TableGraph, can_hang};
use crate::plan::{
    GUARD_PREFIX, GuardObject, PassStep, Plan, PlannedStatement, SWAP_BACK_TABLE_PREFIX, WRITTEN_KEYS_TABLE,
    may_insert_rows,
};
use crate::sql::{Dialect, SessionSetup, TableName, dialect_after, quote_account, quote_name, quote_text, tokens};

/// The script of a plan that still has its secrets. Without a `graph`, no statement names its connected tables.
pub(crate) fn script(plan: &Plan, graph: Option<TableGraph>) -> Vec<ScriptLine> {
    let mut script = Script { plan, graph, dialect: plan.dialect(), lines: Vec::new(), reached: 0 };
    for pass in 0..plan.passes.len() {
        script.pass(pass);
    }
    script.add_session_lines_up_to(usize::MAX);
    if script.lines.iter().any(|line| line.route == Route::Local && line.sql.contains(GUARD_PREFIX)) {
        let why = "Removes the temporary triggers from a backup that is restored later.";
        let line = ScriptLine::new(Route::Local, why, &format!("DROP TRIGGER IF EXISTS ?.`{GUARD_PREFIX}?`"));
        script.lines.push(line.with_run_time_note("Once for each, where a node has a binary log."));
    }
    script.lines
}

/// The statements around a node's turn in a roll.
pub(crate) fn desync(is_on: bool) -> ScriptLine {
    let (why, word) = match is_on {
        true => ("A node's turn begins: it is drained.", "ON"),
        false => ("The node has caught up, and goes back into rotation. Then the next one has its turn.", "OFF"),
    };
    ScriptLine::new(Route::Local, why, &format!("SET GLOBAL wsrep_desync = {word}"))
}

/// The statement that makes a trigger an empty one, and the last of its table. Both names are quoted.
pub(crate) fn empty_trigger_statement(trigger: &str, table: &str) -> String {
    format!("CREATE OR REPLACE TRIGGER {trigger} AFTER DELETE ON {table} FOR EACH ROW {EMPTY_TRIGGER_BODY}")
}

/// The body that a trigger may get just before it is dropped. After a kill, such a trigger counts as gone.
pub(crate) const EMPTY_TRIGGER_BODY: &str = "BEGIN END";

const AFTER_EVENTS: [&str; 3] = ["AFTER INSERT ON", "AFTER UPDATE ON", "AFTER DELETE ON"];

struct Script<'a> {
    plan: &'a Plan,
    /// As the lines so far leave it.
    graph: Option<TableGraph>,
    dialect: Dialect,
    lines: Vec<ScriptLine>,
    /// For how many of the plan's statements the steps of the session are listed.
    reached: usize,
}

impl Script<'_> {
    fn pass(&mut self, pass: usize) {
        let (statements, mut steps) = (self.plan.statements_of(pass), self.plan.steps_of(pass).into_iter().peekable());
        let Some(last) = statements.last() else { return };
        if let Some(step) = steps.next_if(|step| matches!(step, PassStep::DropKept)) {
            self.step(step, &statements);
        }
        let plan = self.plan;
        let passed = plan.statements[..self.reached].last().map_or(0, |it| it.index);
        for watch in plan.statements[self.reached..].iter().flat_map(|it| &it.watches) {
            if watch.from > passed && watch.from <= last.index {
                self.create(
                    Route::Local,
                    "Records or rejects the writes of clients meanwhile.",
                    SessionSetup::NONE,
                    &watch.triggers,
                );
                if let Some(graph) = &mut self.graph {
                    graph.assume_trigger_target(WRITTEN_KEYS_TABLE);
                }
            }
        }
        let ending = || statements.iter().flat_map(|it| &it.watches);
        for update in ending().filter_map(|watch| watch.replay.as_ref()).flat_map(|replay| &replay.updates) {
            let sql = update.chunks.statement_on(&update.sql, &[placeholder_bound(&update.chunks)]);
            let line = ScriptLine::new(Route::Rows, "Repeats a backfill on the rows that clients have written.", &sql);
            self.lines.push(line.with_run_time_note("Their keys, if there are any."));
        }
        steps.for_each(|step| self.step(step, &statements));
        // An old table takes its triggers along when it is dropped.
        let is_gone = |table: &TableName| {
            statements.iter().flat_map(|it| it.shadow_tables()).any(|it| it.table == *table && it.back.is_none())
        };
        let left = ending().filter(|watch| !is_gone(&watch.table)).flat_map(|watch| &watch.triggers);
        self.drop_triggers("Ends the watch on the writes of clients.", left);
    }

    /// Lists what the migration's session runs up to the statement of this number.
    fn add_session_lines_up_to(&mut self, index: usize) {
        while let Some(statement) = self.plan.statements.get(self.reached).filter(|it| it.index <= index) {
            for step in &statement.source.steps {
                let setup = SessionSetup::in_database(step.database.as_deref());
                self.lines.push(ScriptLine::new(Route::Session, &origin(statement), &step.sql).with_setup(&setup));
            }
            self.reached += 1;
        }
    }

    /// The line for a statement of the migration, after those of its session.
    fn begin_statement(&mut self, statement: &PlannedStatement, route: Route) -> ScriptLine {
        self.add_session_lines_up_to(statement.index);
        self.dialect = dialect_after(&statement.source.session, self.plan.dialect());
        ScriptLine::new(route, &origin(statement), &statement.execute).with_setup(&setup(statement))
    }

    fn step(&mut self, step: PassStep<'_>, pass: &[&PlannedStatement]) {
        const GUARD_COMMENT: &str = "Rejects the writes that only one of the two schemas can hold.";
        const ROW_CHUNKS_NOTE: &str =
            "The bounds of each chunk. One chunk is shown. Few rows are changed at once, without bounds.";
        match step {
            PassStep::DropKept => {
                self.add_placeholder(
                    pass[0],
                    "The drop of an old table that an earlier run keeps, and of its triggers.",
                );
                if let Some(graph) = &mut self.graph {
                    graph.remove_tables(|table| table.table.starts_with(SWAP_BACK_TABLE_PREFIX));
                }
            }
            PassStep::Toi(statement) => self.add_for_all_nodes(statement),
            PassStep::OpenWindow(window) => {
                self.lines
                    .push(type_conversions_line("Lets rows cross between the schemas.", &quote_text(&window.setting)));
            }
            PassStep::Guard(statement, guards) => {
                self.create(Route::Toi, "A table for the guards.", &setup(statement), &guards.tables);
                self.create(Route::Local, GUARD_COMMENT, &setup(statement), &guards.triggers);
            }
            PassStep::Drain => self.drain(),
            PassStep::Roll(statement) => {
                let line = self
                    .begin_statement(statement, if statement.rolls_in_service() { Route::Local } else { Route::Rsu });
                self.add(line);
            }
            PassStep::GuardLocally(statement, guards) => {
                for trigger in &guards.local {
                    let (setup, sql) = trigger.as_sent(&setup(statement));
                    let line = ScriptLine::new(Route::Local, GUARD_COMMENT, &sql).with_setup(&setup);
                    self.add(line.with_run_time_note("Which node is the last. That one needs none."));
                }
            }
            PassStep::Readmit => self.lines.push(desync(false)),
            PassStep::CloseWindow => {
                self.lines.push(
                    type_conversions_line("Restores the setting.", "?")
                        .with_run_time_note("The value that the node had."),
                );
            }
            PassStep::Unguard => self.unguard(pass),
            PassStep::ChangeRows(statement) => {
                let line = self.begin_statement(statement, Route::Rows);
                self.lines.push(match statement.rows().and_then(|rows| rows.chunks.as_ref()) {
                    Some(chunks) => chunk(line, chunks).with_run_time_note(ROW_CHUNKS_NOTE),
                    None => line,
                });
            }
            PassStep::Fill => pass.iter().for_each(|statement| self.copy(statement)),
            // The rehearsal has followed the steps of a shadow table, and `copy` has listed what it sent.
            PassStep::Copy(_) | PassStep::Swap | PassStep::CleanUp | PassStep::Refused(_) => {}
        }
    }

    fn copy(&mut self, statement: &PlannedStatement) {
        self.begin_statement(statement, Route::Toi);
        if !statement.shadow_tables().is_empty() {
            self.shadow_table(statement);
        }
    }

    fn add_for_all_nodes(&mut self, statement: &PlannedStatement) {
        let line = self.begin_statement(statement, Route::Toi);
        match (statement.effect.kind, statement.effect.names.first()) {
            (Kind::DropTrigger, Some(trigger)) => self.drop_trigger(&line.why, trigger, "?"),
            (Kind::CreateTrigger, _) => {
                let line = ScriptLine { route: Route::Local, ..line };
                self.add(line.with_run_time_note("Unless it names a DEFINER, the run adds its own account."));
            }
            _ if statement.drops_node_by_node() => {
                self.rename_away(line, Some(statement));
                self.drop_renamed();
            }
            (Kind::CreateTable, _) if may_insert_rows(&statement.source.sql, self.dialect).is_some() => {
                let line = line.with_run_time_note(
                    "Whether more statements must give its columns the same defaults on all nodes.",
                );
                self.add_spelled(line, Some(statement), false);
            }
            _ => self.add_spelled(line, Some(statement), false),
        }
    }

    /// Lists the DROP of a large table as the RENAME that stands for it in TOI. [`Self::drop_renamed`] must follow.
    fn rename_away(&mut self, drop: ScriptLine, of: Option<&PlannedStatement>) {
        let later = "The number in the table's new name. With under 16 MB by then, it may be dropped at once.";
        self.add_spelled(drop.with_run_time_note(later), of, true);
    }

    fn drop_renamed(&mut self) {
        let sql = format!("DROP TABLE IF EXISTS ?.`{AWAITING_DROP_PREFIX}?`");
        let drop = ScriptLine::new(Route::Local, "Deletes the files without a stall.", &sql);
        self.lines.push(drop.with_run_time_note("That name."));
    }

    fn drain(&mut self) {
        if self.plan.writer.as_ref().is_some_and(|writer| writer.read_only_standby.is_some()) {
            let line = ScriptLine::new(Route::Local, "Lets the standby take the writes.", "SET GLOBAL read_only = ?");
            self.lines.push(line.with_run_time_note("Only before and after the writer's turn."));
        }
        self.lines.push(desync(true));
    }

    fn unguard(&mut self, pass: &[&PlannedStatement]) {
        const UNGUARD_COMMENT: &str = "Removes the guards.";
        let guards = || pass.iter().filter_map(|it| it.guards());
        self.drop_triggers(UNGUARD_COMMENT, guards().flat_map(|it| it.triggers.iter().chain(&it.local)).rev());
        for table in guards().flat_map(|it| &it.tables) {
            let sql = format!("DROP TABLE IF EXISTS {}", TableName::new(&table.database, &table.name).quoted());
            let line = ScriptLine::new(Route::Toi, UNGUARD_COMMENT, &sql);
            self.add(
                line.with_run_time_note("How it names the guarded table, whose cached statements may still use it."),
            );
        }
    }

    fn shadow_table(&mut self, statement: &PlannedStatement) {
        if statement.rehearsal.swap.is_empty() {
            let what = "All statements of its shadow table. They come from a rehearsal on empty copies, and this plan \
                        has had none. `schema apply --dry-run --format sql` rehearses with the account for changes.";
            self.add_placeholder(statement, what);
        }
        let mirror = format!("CREATE OR REPLACE TRIGGER `{GUARD_PREFIX}");
        let large = self.plan.statements.iter().filter(|it| it.estimate.bytes > Some(SMALL_FILE_BYTES));
        let large = Vec::from_iter(large.filter_map(PlannedStatement::table));
        let copied = statement.shadow_tables().iter().filter(|it| large.contains(&it.table));
        let large_drops =
            Vec::from_iter(copied.map(|it| format!("DROP TABLE IF EXISTS {}", it.swap_evidence_table().quoted())));
        let mut has_renamed_away = false;
        for mut line in statement.rehearsal.swap.iter().cloned() {
            if line.sql.starts_with(&mirror) {
                line.sql = self.mirror_as_in_run(line.sql, statement.index);
            }
            line.why = format!("Statement {}. {}", statement.index, line.why);
            if large_drops.contains(&line.sql) {
                self.rename_away(line, None);
                has_renamed_away = true;
            } else if has_renamed_away && line.sql.starts_with("DROP TABLE") {
                self.add(
                    line.with_run_time_note("Whether it must name the old table, whose triggers may still use it."),
                );
            } else {
                self.add(line);
            }
        }
        // Deleting files takes long, so the run does it after the rest of the clean-up.
        if has_renamed_away {
            self.drop_renamed();
        }
    }

    /// A rehearsal makes a `mirror` trigger with its own account, and on a table that has no watch to precede.
    fn mirror_as_in_run(&self, mut mirror: String, index: usize) -> String {
        let ending_later = self.plan.statements.iter().filter(|it| it.index >= index).flat_map(|it| &it.watches);
        let watches = ending_later.filter(|it| it.from <= index);
        let first = watches.flat_map(|watch| AFTER_EVENTS.map(|event| (watch, event))).find_map(|(watch, event)| {
            let trigger = watch.triggers.iter().find(|it| it.create.contains(event))?;
            let head = format!("{event} {} FOR EACH ROW", quote_name(&watch.table.table));
            Some((&trigger.name, mirror.find(&head)? + head.len()))
        });
        let body = tokens(&mirror, self.dialect).into_iter().find(|token| token.is_word(&mirror, "BEGIN"));
        // The watch precedes the application's triggers, so it replaces the one that the rehearsal may have named.
        if let (Some((name, head_end)), Some(body)) = (first, body) {
            mirror.replace_range(head_end..body.span.start as usize, &format!("/**/PRECEDES {} ", quote_name(name)));
        }
        match &self.plan.policy.definer {
            Some(definer) => mirror.replacen("TRIGGER", &format!("DEFINER = {} TRIGGER", quote_account(definer)), 1),
            None => mirror,
        }
    }

    fn create(&mut self, route: Route, why: &str, setup: &SessionSetup, objects: &[GuardObject]) {
        const ORDER_NOTE: &str = "A PRECEDES clause, if the table has an AFTER trigger of its own for this event.";
        // All lines are made first, because the graph follows each line that is added.
        let lines = Vec::from_iter(objects.iter().map(|object| {
            let (setup, sql) = object.as_sent(setup);
            let line = ScriptLine::new(route, why, &sql).with_setup(&setup);
            if self.may_precede_another(object) { line.with_run_time_note(ORDER_NOTE) } else { line }
        }));
        lines.into_iter().for_each(|line| self.add(line));
    }

    /// Whether this is an AFTER trigger on a table that has triggers already. The run puts it before the application's.
    fn may_precede_another(&self, object: &GuardObject) -> bool {
        let has_triggers = |table| self.graph.as_ref().is_some_and(|it| it.has_triggers(&it.server.fold(table)));
        AFTER_EVENTS.iter().any(|event| object.create.contains(event))
            && self.table_of(object).is_some_and(has_triggers)
    }

    fn table_of(&self, trigger: &GuardObject) -> Option<TableName> {
        let tree = parse(&trigger.create, self.dialect);
        tree.objects.get(1).map(|table| TableName::new(&trigger.database, &table.name.value))
    }

    fn drop_triggers<'t>(&mut self, why: &str, triggers: impl Iterator<Item = &'t GuardObject>) {
        for trigger in triggers {
            let table = self.table_of(trigger).map(|table| table.quoted());
            self.drop_trigger(why, &TableName::new(&trigger.database, &trigger.name), table.as_deref().unwrap_or("?"));
        }
    }

    fn drop_trigger(&mut self, why: &str, trigger: &TableName, table: &str) {
        let line = |sql: &str| ScriptLine::new(Route::Local, why, sql);
        let name = trigger.quoted();
        self.lines.push(
            line(&empty_trigger_statement(&name, table))
                .with_run_time_note("It is skipped if this is the last trigger of its table."),
        );
        self.add(line(&format!("DROP TRIGGER IF EXISTS {name}")));
    }

    fn add_placeholder(&mut self, statement: &PlannedStatement, what: &'static str) {
        self.lines.push(ScriptLine::new(Route::Toi, &origin(statement), "").with_run_time_note(what));
    }

    /// Adds a statement that this program has written, or one that does not run in TOI.
    fn add(&mut self, line: ScriptLine) {
        self.add_spelled(line, None, false);
    }

    /// `of` is the migration's statement that the line holds, or `None` if this program has written the line.
    fn add_spelled(&mut self, mut line: ScriptLine, of: Option<&PlannedStatement>, renames_away: bool) {
        if let Some(graph) = &mut self.graph {
            let ddl = Ddl::new(&line.sql, self.dialect, line.setup.database(), graph.server);
            let kind = parse(&line.sql, self.dialect).kind;
            if line.route == Route::Toi && can_hang(kind) {
                let mut as_cached = Cow::Borrowed(&*graph);
                if let Some(writers) = of.map(|it| &it.rehearsal.former_writers).filter(|writers| !writers.is_empty()) {
                    as_cached.to_mut().assume_writers(writers, &ddl);
                }
                line.sql = with_connected_tables(&as_cached, &ddl, of.is_none(), renames_away).unwrap_or(line.sql);
                if matches!(kind, Kind::DropTable | Kind::TruncateTable) {
                    line.later.get_or_insert("A table of over 16 MB may be renamed away, and dropped on each node.");
                } else if ddl.locked_copy().is_some() {
                    line.later.get_or_insert("A partitioned table gets a LOCK clause.");
                }
            }
            graph.follow(&ddl);
        }
        self.lines.push(line);
    }
}

fn type_conversions_line(why: &str, value: &str) -> ScriptLine {
    ScriptLine::new(Route::Local, why, &format!("SET GLOBAL slave_type_conversions = {value}"))
}

fn chunk(line: ScriptLine, chunks: &Chunks) -> ScriptLine {
    let bound = placeholder_bound(chunks);
    ScriptLine { sql: chunks.statement(&line.sql, Some(&bound), &bound), ..line }.with_run_time_note(CHUNK_BOUNDS_NOTE)
}

fn origin(statement: &PlannedStatement) -> String {
    format!("Statement {}, {}:{}.", statement.index, statement.source.file, statement.source.line)
}

fn setup(statement: &PlannedStatement) -> SessionSetup {
    SessionSetup::in_database(statement.source.database.as_deref())
}
