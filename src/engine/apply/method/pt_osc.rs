//! PT-OSC: pt-online-schema-change fills a second table. This program verifies the copy, swaps it in by TOI, and cleans up.
//!
//! The tool never renames the original table, so it does no harm if this process dies: it leaves only a second table and
//! triggers, which `tidy` removes. It also leaves them when it is interrupted (its source: "Not dropping triggers because the
//! tool was interrupted").

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, interval_at};

use crate::cluster::{ClusterError, Session};
use crate::ddl::handler::{Handler, unsafe_handler};
use crate::ddl::model::{Settings, Table};
use crate::engine::apply::context::current_pass::CurrentPass;
use crate::engine::apply::context::migration_session::TEXT_NOT_JOURNALED;
use crate::engine::apply::context::{Context, failed, failed_by};
use crate::engine::apply::nodes::Nodes;
use crate::engine::apply::sender::binlog;
use crate::engine::apply::sender::no_wait::table_of;
use crate::engine::apply::sender::toi_statement::ToiStatement;
use crate::engine::apply::step::value_proof::{ask_all_rows, compare_copy, copy_refusal, rows_in_the_way};
use crate::engine::apply::step::{checkpoint, temporary_triggers};
use crate::engine::pt_osc::leftovers::{Names, Traces, traces};
use crate::engine::pt_osc::process::{Output, Tool};
use crate::engine::pt_osc::tool_version;
use crate::engine::runtime::active_run::ActiveRun;
use crate::engine::runtime::signals::Stop;
use crate::engine::runtime::wait::Wait;
use crate::event::Event;
use crate::groups::grouped;
use crate::ordering::NodeDdl;
use crate::plan::{COPY_TOOL, TableCopy, Values, sql_mode_objection};
use crate::run::{Answer, Direction, Fault, FaultKind};
use crate::server_error;
use crate::sql::{SessionSetup, TableName, without_secrets};
use crate::text::shell_word;

/// The interval for polling the sessions and leftovers of pt-osc.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// pt-osc pauses when `Threads_running` exceeds this, or twice its value at the start if that is more.
const BUSY_THREADS: u64 = 25;
/// The cap on `--chunk-size` when `wsrep_max_ws_rows` is set. It equals pt-osc's default.
const LIMITED_CHUNK: u64 = 1_000;
/// Under load, CREATE TRIGGER can falsely report this syntax error for the trigger created just before (seen on 10.11.19).
const TRIGGER_MISREAD: &str = "has an error in its body";
const TRIGGER_MISSING: &str = "has not made all triggers";
/// The most times pt-osc is launched when creating its triggers fails. A retry is cheap: no row is copied by then.
const LAUNCH_ATTEMPTS: usize = 5;
/// How long killed pt-osc sessions may take to end. A running chunk is rolled back first.
const SESSIONS_END_WITHIN: Duration = Duration::from_secs(60);

pub(crate) struct PtOsc<'a> {
    /// The statement's index in the plan.
    statement: usize,
    copy: &'a TableCopy,
    names: Names,
}

impl<'a> PtOsc<'a> {
    /// The driver for the current pass; `None` if the pass does not use pt-osc.
    pub(super) fn of(pass: CurrentPass<'a>, run: &ActiveRun<'_>) -> Option<Self> {
        let statement = pass.statement(0)?;
        let copy = statement.copy()?;
        Some(Self { statement: statement.index, copy, names: Names::of(run.id(), copy) })
    }

    /// Runs pt-osc to fill the second table, then verifies that the copy is complete.
    pub(super) async fn fill(&self, cx: &mut Context<'_>) -> Answer {
        let &Self { statement, copy, ref names } = self;
        if copy.alter.is_empty() {
            return Answer::Failed(failed(TEXT_NOT_JOURNALED));
        }
        if let Err(why) = tool_version().await {
            return Answer::Failed(Fault::new(FaultKind::Refused, format!("{COPY_TOOL} cannot be run here: {why}.")));
        }
        let source = match Source::read_table(&mut cx.nodes, cx.pass, copy, names).await {
            Ok(source) => source,
            Err(fault) => return Answer::Failed(fault),
        };
        // Run the tool on the last node, the writer. There a row conflict with the application is a lock wait; on any other node
        // the later transaction would fail certification.
        let node = cx.nodes.len() - 1;
        let started = Instant::now();
        let mut copied = run_tool(cx, node, statement, copy, names, &source).await;
        let is_about_triggers =
            |fault: &Fault| [TRIGGER_MISREAD, TRIGGER_MISSING].iter().any(|words| fault.text.contains(words));
        for _ in 1..LAUNCH_ATTEMPTS {
            if !(copied.as_ref().is_err_and(is_about_triggers) && matches!(self.tidy(cx).await, Answer::Done)) {
                break;
            }
            cx.hint(format!("A node could not make a trigger of {COPY_TOOL}. The copy begins once more."));
            copied = run_tool(cx, node, statement, copy, names, &source).await;
        }
        let seconds = started.elapsed().as_secs_f64();
        cx.timings.seconds.ddl += seconds;
        let error = copied.as_ref().err().map(|fault| fault.text.clone());
        let name = cx.nodes.name(node);
        cx.report(Event::DdlFinished { node: name, statement, seconds, error, affected_rows: 0, copy: true });
        if let Err(fault) = copied {
            return Answer::Failed(fault);
        }
        verify_copy(cx, node, copy, names, &source).await.map_or_else(Answer::Failed, |()| Answer::Done)
    }

    /// Swaps the table and its copy on all nodes. Succeeds if the swap has already happened.
    pub(super) async fn swap(&self, cx: &mut Context<'_>) -> Answer {
        let names = &self.names;
        let there = async {
            let observer = cx.nodes.writer_observer().await?;
            // The copy was made through another node, so wait until this one has applied it.
            observer.query("SET STATEMENT wsrep_sync_wait = 1 FOR SELECT 1").await?;
            traces(observer, names).await
        };
        match there.await {
            Err(error) => return Answer::Failed(error.into()),
            Ok(there) if there.swapped() => return Answer::Done,
            Ok(there) if !there.new || there.old || there.triggers.len() != 3 => {
                return Answer::Failed(failed(format!("{} has changed since it was checked.", names.new)));
            }
            Ok(_) => {}
        }
        // ANALYZE first: without statistics, the server would choose wrong indexes for the new table.
        let setup = SessionSetup::in_database(&*names.database)
            .with_statement(format!("ANALYZE TABLE {}", names.qualified_name(&names.new)));
        let rename = names.swap();
        let swap = ToiStatement::of_pass(cx.pass, &setup, &rename).decisive();
        swap.answer(cx.sender().in_toi(&swap).await)
    }

    /// Whether the table was swapped on a node, for a survey.
    pub(super) async fn is_swapped(&self, nodes: &mut Nodes, node: usize) -> Result<bool, ClusterError> {
        let names = &self.names;
        Ok(traces(nodes.observer(node).await?, names).await?.swapped())
    }

    /// Names a node that still has sessions, triggers or tables of the copy; `None` if no node has.
    pub(super) async fn describe_leftovers(&self, nodes: &mut Nodes) -> Result<Option<String>, ClusterError> {
        let names = &self.names;
        let left = all_traces(nodes, names).await?;
        let node = left.iter().position(|it| !it.is_empty());
        Ok(node.map(|node| format!("node {} still has sessions, triggers or tables of the copy", nodes.name(node))))
    }

    /// Ends the sessions of pt-osc, drops its triggers and tables, and verifies that they are gone.
    pub(super) async fn tidy(&self, cx: &mut Context<'_>) -> Answer {
        let names = &self.names;
        match try_tidy(cx, names).await {
            Ok(Ok(())) => Answer::Done,
            Ok(Err(fault)) => Answer::Failed(fault),
            Err(error) => Answer::Failed(failed_by(
                &error,
                format!(
                    "The triggers and tables of the copy could not be removed: {error} By hand, once no session of \
                     {COPY_TOOL} is there: drop the triggers on {} that write to {new}, then DROP TABLE IF EXISTS \
                     {new}, {old}.",
                    names.qualified_name(&names.table),
                    new = names.qualified_name(&names.new),
                    old = names.qualified_name(&names.old)
                ),
            )),
        }
    }
}

/// The table's definition before and after the change, and the migration's session settings that apply to the copy.
struct Source {
    before: Arc<Table>,
    after: Arc<Table>,
    settings: Settings,
    sql_mode: String,
    foreign_key_checks: u16,
}

impl Source {
    /// Reads the table's definition and the session settings. Fails if the `sql_mode` or existing rows rule out a copy.
    async fn read_table(
        nodes: &mut Nodes,
        pass: CurrentPass<'_>,
        copy: &TableCopy,
        names: &Names,
    ) -> Result<Self, Fault> {
        let (_, _, before) = pass.sql_to_send(0, Direction::Forward).ok_or_else(|| failed(TEXT_NOT_JOURNALED))?;
        let set = ask_all_rows(nodes, &before, "SELECT @@SESSION.sql_mode, @@SESSION.foreign_key_checks + 0").await?;
        let row = set.first().ok_or_else(|| failed("The settings of the migration's session could not be read."))?;
        let (sql_mode, foreign_key_checks): (String, u16) = (row.get(0)?, row.get(1)?);
        if let Some(why) = sql_mode_objection(&sql_mode) {
            return Err(Fault::new(FaultKind::Refused, why));
        }
        let observer = nodes.writer_observer().await?;
        let mut settings = Settings::of(observer.version()?);
        settings.dialect = settings.dialect.with_sql_mode(&sql_mode);
        let tables =
            copy.tables_before_and_after(&definition(observer, &names.qualified_name(&names.table)).await?, &settings);
        let (before, after) =
            tables.ok_or_else(|| failed(format!("The definition of {} could not be read.", names.table)))?;
        let source = Self { before, after, settings, sql_mode, foreign_key_checks };
        let found = rows_in_the_way(nodes, &source.session(), &source.values().irregular_value_checks()).await?;
        found.map_or(Ok(source), |text| Err(copy_refusal(&text)))
    }

    fn values(&self) -> Values<'_> {
        Values { before: &self.before, after: &self.after }
    }

    /// The session setup for row checks: the migration's `sql_mode`.
    fn session(&self) -> SessionSetup {
        SessionSetup::NONE.set(&format!("sql_mode = '{}'", self.sql_mode))
    }

    /// The session variables under which pt-osc copies rows, so that it stores what the migration's ALTER TABLE would.
    fn variables(&self) -> Vec<String> {
        // A 0 in a column with AUTO_INCREMENT stays 0.
        let mode = format!("NO_AUTO_VALUE_ON_ZERO,{}", self.sql_mode);
        let mut variables = vec![
            format!("sql_mode='{}'", mode.trim_end_matches(',')),
            format!("foreign_key_checks={}", self.foreign_key_checks),
        ];
        variables.extend(self.values().needs_utc().then(|| "time_zone='+00:00'".to_owned()));
        variables
    }
}

async fn run_tool(
    cx: &mut Context<'_>,
    node: usize,
    statement: usize,
    copy: &TableCopy,
    names: &Names,
    source: &Source,
) -> Result<(), Fault> {
    let (load, encrypted) = thread_limit_and_tls(&mut cx.nodes, node).await?;
    let login = cx.nodes.connector.client_file(&cx.nodes.all[node], encrypted, &names.register())?;
    let mut arguments = copy.arguments(&names.new, load, &source.variables());
    arguments.extend(source.values().chunk_columns().map(|count| format!("--chunk-index-columns={count}")));
    let most = cx.nodes.observer(node).await?.query("SELECT @@GLOBAL.wsrep_max_ws_rows").await?.scalar::<u64>()?;
    if let Some(most) = most.filter(|most| *most > 0) {
        // A fixed size turns off the tool's auto-sizing. Use half the limit: a chunk may have twice its estimated rows.
        arguments.push(format!("--chunk-size={}", (most / 2).clamp(1, LIMITED_CHUNK)));
    }
    let dsn = format!("D={},t={}", copy.database, copy.table);
    let mut tool = Tool::start(&arguments, &dsn, &login, source.values())
        .map_err(|error| failed(format!("{COPY_TOOL} did not start: {error}")))?;
    drop(login);
    let name = cx.nodes.name(node);
    let words: Vec<String> = arguments.iter().map(|word| shell_word(word)).collect();
    let sql = without_secrets(&format!("{COPY_TOOL} {} {dsn}", words.join(" "))).into_owned();
    cx.report(Event::DdlStarted { node: name.clone(), statement, direction: Direction::Forward, sql, copy: true });
    let started = Instant::now();
    let mut registered = false;
    let mut look = interval_at(started + POLL_INTERVAL, POLL_INTERVAL);
    loop {
        tokio::select! {
            biased;
            said = tool.next() => match said {
                None => break,
                Some(Output::Copied(percent)) => {
                    let (state, seconds) = ("copying rows".to_owned(), started.elapsed().as_secs_f64());
                    cx.report(Event::DdlProgress { node: name.clone(), statement, state, stage: [1, 1], percent, seconds });
                }
                Some(Output::Pauses(text)) => cx.run.reporter.report_waiting(&text),
                Some(Output::BeforeRows(process)) => {
                    check_triggers_on_all_nodes(&mut cx.nodes, names).await?;
                    tool.go_on(process);
                }
                Some(Output::Checkpoint(process)) => {
                    checkpoint::between_chunks(cx, None).await;
                    tool.go_on(process);
                }
                Some(Output::Line(_)) => {}
            },
            _ = look.tick(), if !registered => {
                look.reset();
                let observer = cx.nodes.observer(node).await?;
                // Both sessions of the tool are open, so its credentials can be erased.
                if traces(observer, names).await?.sessions.len() >= 2 {
                    registered = true;
                    tool.forget_login().map_err(|error| failed(error.to_string()))?;
                }
            }
        }
    }
    tool.end().await.map_err(|error| failed(error.to_string()))
}

/// Checks that every node has the three triggers of pt-osc. A node whose applier misreads one logs the error and goes on without
/// it (seen on 10.11.19): writes on that node would never reach the copy.
async fn check_triggers_on_all_nodes(nodes: &mut Nodes, names: &Names) -> Result<(), Fault> {
    for node in 0..nodes.len() {
        let observer = nodes.observer(node).await?;
        observer.query("SET STATEMENT wsrep_sync_wait = 1 FOR SELECT 1").await?;
        if traces(observer, names).await?.triggers.len() != 3 {
            let name = nodes.name(node);
            return Err(failed(format!("Node {name} {TRIGGER_MISSING} of {COPY_TOOL}. Its error log says why.")));
        }
    }
    Ok(())
}

/// The `Threads_running` limit at which pt-osc pauses on this node, and whether our session with the node uses TLS.
async fn thread_limit_and_tls(nodes: &mut Nodes, node: usize) -> Result<(u64, bool), ClusterError> {
    let observer = nodes.observer(node).await?;
    let sets = observer
        .query_all(
            "SELECT CAST(VARIABLE_VALUE AS UNSIGNED) FROM information_schema.GLOBAL_STATUS WHERE VARIABLE_NAME = 'THREADS_RUNNING'; \
             SELECT VARIABLE_VALUE FROM information_schema.SESSION_STATUS WHERE VARIABLE_NAME = 'SSL_CIPHER'",
        )
        .await?;
    let running = sets.first().map(|rows| rows.scalar::<u64>()).transpose()?.flatten().unwrap_or(0);
    let cipher = sets.get(1).map(|rows| rows.scalar::<String>()).transpose()?.flatten().unwrap_or_default();
    Ok((BUSY_THREADS.max(running * 2), !cipher.is_empty()))
}

/// The triggers of later releases of pt-osc skip a write after any error 1146. The checksums show what they have missed so
/// far, and from here on they miss nothing.
async fn make_triggers_safe(cx: &mut Context<'_>, names: &Names, triggers: &[String]) -> Result<(), ClusterError> {
    let safe = Handler::TableAbsent { database: None, table: &names.new, then: "" }.to_string();
    let count = cx.nodes.len();
    let on_nodes = Vec::from_iter(triggers.iter().flat_map(|name| (0..count).map(move |node| (name.as_str(), node))));
    let table = TableName::new(&names.database, &names.table);
    temporary_triggers::rewrite(cx, &table, &on_nodes, |_, body| body.replace(unsafe_handler::PT_OSC_HANDLER, &safe))
        .await
}

/// Verifies the copy before the swap: its triggers exist, its definition is the planned one, no row was skipped or truncated, and
/// in one snapshot each column holds what ALTER TABLE would store.
async fn verify_copy(
    cx: &mut Context<'_>,
    node: usize,
    copy: &TableCopy,
    names: &Names,
    source: &Source,
) -> Result<(), Fault> {
    let observer = cx.nodes.observer(node).await?;
    let there = traces(observer, names).await?;
    if !there.new || there.triggers.len() != 3 {
        return Err(failed(format!(
            "{COPY_TOOL} reported success, but {} or one of its three triggers is missing.",
            names.new
        )));
    }
    make_triggers_safe(cx, names, &there.triggers).await?;
    let table = definition(cx.nodes.observer(node).await?, &names.qualified_name(&names.table)).await?;
    let made = definition(cx.nodes.observer(node).await?, &names.qualified_name(&names.new)).await?;
    if let Some(why) = copy.mismatch(&table, &made, &source.settings) {
        return Err(failed(format!("The copy differs from the plan: {why}.")));
    }
    let session = source.session();
    for guard in &copy.guards {
        if !ask_all_rows(&cx.nodes, &session, guard).await?.is_empty() {
            return Err(failed(format!(
                "A row was written that does not fit the copy. The query that found it: {guard}"
            )));
        }
    }
    let checks = [source.values().irregular_value_checks(), source.values().truncation_checks(&names.new)].concat();
    if let Some(text) = rows_in_the_way(&cx.nodes, &session, &checks).await? {
        return Err(failed(text));
    }
    let (checksums, columns) =
        source.values().checksum_query(&names.qualified_name(&names.table), &names.qualified_name(&names.new));
    compare_copy(&cx.nodes, &session, &checksums, &columns).await?.map_or(Ok(()), |mismatch| Err(mismatch.fault()))
}

async fn try_tidy(cx: &mut Context<'_>, names: &Names) -> Result<Result<(), Fault>, ClusterError> {
    let left = end_sessions(&mut cx.nodes, names).await?;
    if left.iter().any(|it| it.old) && left.iter().any(|it| it.new) {
        // Drop neither table while it is uncertain which of them holds the live data.
        return Ok(Err(Fault::new(
            FaultKind::Unknown,
            format!("Both {} and {} exist. Check on every node which of them is the table.", names.new, names.old),
        )));
    }
    // Drop the triggers first: without the table that they write to, every write of the application would fail.
    let mut dropped = drop_triggers(cx, names, &left).await?;
    if left.iter().any(|it| it.new) {
        log_dropped_triggers(cx, names).await?;
    }
    let mut drops: Vec<String> = Vec::new();
    if left.iter().any(|it| it.new) {
        drops.push(format!("DROP TABLE IF EXISTS {}", names.qualified_name(&names.new)));
    }
    if left.iter().any(|it| it.old) {
        drops.push(format!("DROP TABLE IF EXISTS {}", names.qualified_name(&names.old)));
    }
    let (setup, live) = (SessionSetup::in_database(&*names.database), [TableName::new(&names.database, &names.table)]);
    // After a swap the table has another definition, so the server prepares each statement on it anew.
    let writers = if left.iter().any(|it| it.new) { &live[..] } else { &[] };
    for drop in &drops {
        cx.sender().in_toi(&ToiStatement::own(&setup, drop).after_triggers_on(writers)).await?;
    }
    dropped.append(&mut drops);
    if !dropped.is_empty() {
        cx.hint(format!("Cleared away: {}.", dropped.join("; ")));
    }
    let mut wait = cx.nodes.wait_for(format!("all nodes to drop what {COPY_TOOL} has left"), SESSIONS_END_WITHIN);
    while all_traces(&mut cx.nodes, names).await?.iter().any(|it| !it.is_empty()) {
        wait.pause(POLL_INTERVAL)
            .await
            .map_err(|_| ClusterError::Unsupported("it is still there on some node.".to_owned()))?;
    }
    Ok(Ok(()))
}

/// Logs DROP TRIGGER for replicas, which got the tool's triggers through TOI. After a swap they go with the old table instead.
async fn log_dropped_triggers(cx: &mut Context<'_>, names: &Names) -> Result<(), ClusterError> {
    let all = cx.pass.statement(0).and_then(|statement| statement.copy()).map(TableCopy::triggers);
    let (mut gone, writer) = (Vec::new(), cx.nodes.writer);
    for trigger in all.iter().flatten() {
        // A trigger of that name that still exists belongs to somebody else.
        if table_of(&mut cx.nodes, writer, &names.database, trigger).await?.is_none() {
            gone.push((names.database.as_str(), trigger.as_str()));
        }
    }
    binlog::log_dropped(&mut cx.nodes, cx.gtids, &gone).await
}

/// Drops the copy's triggers on each node that has them. From a node that lacks one, because its disk was full, say, DROP TRIGGER
/// IF EXISTS reaches no other node (seen on 10.11.19).
async fn drop_triggers(cx: &mut Context<'_>, names: &Names, left: &[Traces]) -> Result<Vec<String>, ClusterError> {
    let mut list = Vec::new();
    for (node, it) in left.iter().enumerate() {
        list.extend(it.triggers.iter().map(|trigger| NodeDdl::drop_trigger(node, &names.database, trigger)));
    }
    cx.sender().on_each_node(&list).await?;
    Ok(grouped(list.into_iter().map(|ddl| (ddl.sql, ()))).into_iter().map(|(sql, _)| sql).collect())
}

/// Kills the sessions of pt-osc on every node, and waits until they are gone. A dead tool may still have a chunk running, and a
/// tool on another host exits when its sessions end.
async fn end_sessions(nodes: &mut Nodes, names: &Names) -> Result<Vec<Traces>, ClusterError> {
    let mut wait = Wait::new(format!("the sessions of {COPY_TOOL} to end"), SESSIONS_END_WITHIN, Stop::NEVER);
    let mut denied = None;
    loop {
        let left = all_traces(nodes, names).await?;
        if left.iter().all(|it| it.sessions.is_empty()) {
            return Ok(left);
        }
        for (node, it) in left.iter().enumerate() {
            for thread in &it.sessions {
                match nodes.connector.kill_connection(&nodes.all[node], *thread).await {
                    // KILL is also denied for a session in the middle of a TOI statement, so keep trying.
                    Err(error) if error.code() == Some(server_error::KILL_DENIED_ERROR) => denied = Some(error),
                    other => other?,
                }
            }
        }
        if wait.pause(POLL_INTERVAL).await.is_err() {
            let text = format!("A session of {COPY_TOOL} does not end.");
            return Err(denied.unwrap_or(ClusterError::Unsupported(text)));
        }
    }
}

async fn all_traces(nodes: &mut Nodes, names: &Names) -> Result<Vec<Traces>, ClusterError> {
    let mut all = Vec::new();
    for node in 0..nodes.len() {
        all.push(traces(nodes.observer(node).await?, names).await?);
    }
    Ok(all)
}

async fn definition(session: &mut Session, table: &str) -> Result<String, ClusterError> {
    let rows = session.query(&format!("SHOW CREATE TABLE {table}")).await?;
    let shape = || ClusterError::Shape { node: session.node().to_owned(), what: "no definition".to_owned() };
    rows.first().ok_or_else(shape)?.get(1)
}
