//! The session of a migration: one connection with the first node, from the first statement to the last.
//!
//! It runs the SETs and queries of the migration in their places, its row changes, and its statements in TOI. What they leave in
//! it is saved beside the journal, in the transaction that commits them. So after a kill, a lost connection or a deadlock, a new
//! session goes on with the same settings and variables.

use std::time::Duration;

use super::context::current_pass::CurrentPass;
use super::context::migration_session::{ALLOWS_BULK_INSERT, MigrationSession, text_not_journaled_error};
use super::context::tool_request::ToolRequest;
use super::context::{Context, failed_by};
use super::nodes::Nodes;
use crate::cluster::{ClusterError, Session, quote_name};
use crate::engine::runtime::active_run::ActiveRun;
use crate::plan::{OWN_SESSION_VARIABLE, Plan, PlannedStatement, SessionStep};
use crate::run::{Answer, Fault, FaultKind};
use crate::server_error;
use crate::sql::hex_text;

/// Marks a saved script that leaves its secret variables to the migration's own SETs, which `resume` reads from the file.
const WITHOUT_SECRETS: &str = "/* without secrets */ ";

/// The journal table that saves session variables for a resume. A run's row is deleted when the run ends.
const SAVED: &str = crate::cluster::journal::SAVED_SESSION_TABLE;
const SAVED_COLUMNS: &str =
    "run varchar(40) NOT NULL PRIMARY KEY, done int unsigned NOT NULL, row_count bigint NOT NULL, script longblob";

fn steps_up_to(plan: &Plan, statement: usize) -> impl Iterator<Item = &SessionStep> {
    plan.statements.iter().filter(move |it| it.index <= statement).flat_map(|it| &it.source.steps)
}

/// Whether a new session gets a user variable back by running the constant SETs up to statement `done` again. `name` is in lower case.
fn is_set_by_constants(plan: &Plan, done: usize, name: &str) -> bool {
    let names_it = |sql: &str| sql.contains('@') && sql.to_lowercase().contains(name);
    let may_assign = |it: &PlannedStatement| {
        it.rows().is_some_and(|rows| rows.routine.is_some() || it.execute.contains(":=") && names_it(&it.execute))
    };
    let steps = Vec::from_iter(steps_up_to(plan, done).filter(|step| names_it(&step.sql)));
    !steps.is_empty() && steps.iter().all(|step| step.constant) && !plan.statements.iter().any(may_assign)
}

impl MigrationSession {
    /// The queries `then` are sent ahead.
    async fn new(plan: &Plan, mut session: Session, then: &[&str]) -> Result<Self, ClusterError> {
        let own = format!("SET {OWN_SESSION_VARIABLE} = 1; SELECT {ALLOWS_BULK_INSERT}");
        session.send_ahead(&[&[own.as_str()][..], then].concat()).await?;
        let allows_bulk_insert = session.query(&own).await?.scalar()? == Some(true);
        let mut new = Self {
            session,
            dialect: plan.dialect(),
            database: None,
            done: 0,
            row_count: 0,
            charset: None,
            owes: None,
            forces_unique_checks: false,
            shares_clock: false,
            is_successor: false,
            results: Vec::new(),
        };
        if allows_bulk_insert {
            new.prevent_bulk_insert().await?;
        }
        Ok(new)
    }

    /// Opens a separate session with the default database and the settings of a statement.
    pub(crate) async fn open_separate(
        nodes: &Nodes,
        plan: &Plan,
        statement: &PlannedStatement,
    ) -> Result<Self, ClusterError> {
        Self::open_with(nodes, plan, statement.source.database.as_ref(), &statement.source.session).await
    }

    /// Opens a separate session with this default database, and runs these SETs in it.
    pub(crate) async fn open_with(
        nodes: &Nodes,
        plan: &Plan,
        database: Option<&String>,
        settings: &[String],
    ) -> Result<Self, ClusterError> {
        let mut new = Self::new(plan, nodes.writer_session().await?, &[]).await?;
        new.use_database(database).await?;
        for sql in settings {
            new.set(sql).await?;
        }
        new.done = usize::MAX;
        Ok(new)
    }

    /// Takes the migration's session out of the context. A caller that fails drops it; the next one restores the saved state.
    pub(crate) async fn take(cx: &mut Context<'_>) -> Result<Self, ClusterError> {
        Self::take_for(cx, None, &[]).await
    }

    /// Like [`Self::take`], but pipelines the USE for `statement` and the queries `then`, unless migration SETs or queries precede.
    pub(crate) async fn take_for(
        cx: &mut Context<'_>,
        statement: Option<&PlannedStatement>,
        then: &[&str],
    ) -> Result<Self, ClusterError> {
        if let Some(mut open) = cx.session.open.take() {
            // This query also checks that the connection is alive.
            let first = open.owes.take().unwrap_or("DO 0");
            let has_steps = |up_to: usize| {
                let ahead = &cx.plan.statements[cx.plan.statements.partition_point(|one| one.index <= open.done)..];
                ahead.iter().take_while(|one| one.index <= up_to).any(|one| !one.source.steps.is_empty())
            };
            let statement = statement.filter(|statement| !has_steps(statement.index));
            let database = statement
                .and_then(|statement| statement.source.database.as_ref())
                .filter(|name| open.database.as_ref() != Some(name));
            let enter = database.map(|name| format!("USE {}", quote_name(name)));
            let rest = enter.as_deref().into_iter().chain(then.iter().copied().filter(|_| statement.is_some()));
            if open.session.send_ahead(&[first].into_iter().chain(rest).collect::<Vec<_>>()).await.is_ok()
                && open.session.query(first).await.is_ok()
            {
                return Ok(open);
            }
        }
        let mut earlier = cx.plan.statements.iter().take_while(|one| one.index < cx.pass.first_index());
        let is_successor =
            earlier.any(|one| one.rows().is_some() || one.source.steps.iter().any(|step| !step.constant));
        let open = Self { is_successor, ..Self::restore(cx).await? };
        cx.watcher.fence.clock.follow_session(open.session.node(), open.session.thread_id());
        // A drain must not wait for the migration's own session.
        cx.request.aside.push((cx.nodes.name(cx.nodes.writer), u64::from(open.session.thread_id())));
        Ok(open)
    }

    pub(crate) fn put_back(mut self, cx: &mut Context<'_>) {
        self.show_results(&cx.run.reporter);
        cx.session.open = Some(self);
    }

    /// Closes the session after a failure. What its queries have returned may explain that.
    pub(crate) async fn end(mut self, cx: &mut Context<'_>) {
        cx.note_working(None);
        self.show_results(&cx.run.reporter);
        self.session.close().await;
    }

    async fn restore(cx: &mut Context<'_>) -> Result<Self, ClusterError> {
        let plan = cx.plan;
        if must_save_variables(cx.plan, &cx.request) {
            cx.ensure_helper_table(SAVED, SAVED_COLUMNS).await?;
        }
        let (table, run) = (table(&cx.run), hex_text(cx.run.id()));
        let saved = format!(
            "SET STATEMENT wsrep_sync_wait = 1 FOR SELECT done, row_count, script FROM {table} WHERE run = {run}"
        );
        // The spare session may have been lost while the run waited.
        let mut new = if let Some(spare) = cx.session.spare.take()
            && spare.node() == cx.nodes.name(cx.nodes.writer)
            && let Ok(new) = Self::new(cx.plan, spare, &[&saved]).await
        {
            new
        } else {
            Self::new(cx.plan, cx.nodes.writer_session().await?, &[&saved]).await?
        };
        let Some((done, row_count, script)) = new.read_saved_state(&saved).await? else {
            if let Some(script) = &cx.request.values {
                new.session.query(script).await?;
            }
            return Ok(new);
        };
        new.advance(plan, done, done).await?;
        let has_all_steps = steps_up_to(plan, done).all(|step| !step.sql.is_empty());
        let script = script.filter(|script| has_all_steps || !script.starts_with(WITHOUT_SECRETS));
        let script = script.or_else(|| cx.session.secret.get(&done).cloned());
        new.session.query(&script.ok_or_else(text_not_journaled_error)?).await?;
        Ok(Self { row_count, ..new })
    }

    async fn read_saved_state(&mut self, sql: &str) -> Result<Option<(usize, i64, Option<String>)>, ClusterError> {
        match self.session.query(sql).await {
            Err(error) if error.code() == Some(server_error::NO_SUCH_TABLE) => Ok(None),
            rows => rows?.first().map(|row| Ok((row.get(0)?, row.get(1)?, row.get(2)?))).transpose(),
        }
    }

    /// Saves the session's variables if a later statement may need them. This joins the open transaction, if there is one.
    pub(crate) async fn save(&mut self, cx: &mut Context<'_>) -> Result<(), ClusterError> {
        if !must_save_variables(cx.plan, &cx.request) || self.done == usize::MAX {
            return Ok(());
        }
        let values = self.values().await?;
        let is_withheld = values.secret_names.iter().any(|name| !is_set_by_constants(cx.plan, self.done, name));
        let script = match values.secret_names.is_empty() {
            true => hex_text(&values.script),
            false if is_withheld => "NULL".to_owned(),
            false => hex_text(&format!("{WITHOUT_SECRETS}{}", values.public_script)),
        };
        let (table, run, Self { done, row_count, .. }) = (table(&cx.run), hex_text(cx.run.id()), &self);
        self.session.query(&format!("REPLACE INTO {table} VALUES ({run}, {done}, {row_count}, {script})")).await?;
        if is_withheld {
            cx.session.secret.insert(self.done, values.script);
        }
        Ok(())
    }

    /// Runs the session steps (SETs and queries) that precede a statement, and selects its database.
    pub(crate) async fn run_steps_before(
        &mut self,
        pass: CurrentPass<'_>,
        statement: &PlannedStatement,
    ) -> Result<(), ClusterError> {
        self.run_steps_to(pass, statement.index).await?;
        self.use_database(statement.source.database.as_ref()).await
    }

    /// Runs the session steps up to those of the statement with this number.
    pub(crate) async fn run_steps_to(&mut self, pass: CurrentPass<'_>, index: usize) -> Result<(), ClusterError> {
        let before = pass.number.checked_sub(1).and_then(|number| pass.plan.passes.get(number));
        let passed = before.and_then(|before| before.statements.last()).copied().unwrap_or(0);
        self.advance(pass.plan, index, passed).await
    }
}

/// Runs the migration's SETs and queries that precede a DDL statement now, because they may read the old schema.
pub(crate) async fn run_steps_before_ddl(cx: &mut Context<'_>) -> Result<(), Answer> {
    let Some(&last) = cx.pass.statements().last() else { return Ok(()) };
    let is_pending = |one: &PlannedStatement| one.source.steps.iter().any(|step| !step.constant);
    let done = cx.session.open.as_ref().map_or(0, |open| open.done);
    if !cx.plan.statements.iter().any(|one| one.index > done && one.index <= last.index && is_pending(one)) {
        return Ok(());
    }
    let reached = async {
        let mut open = MigrationSession::take(cx).await?;
        open.run_steps_before(cx.pass, last).await.inspect_err(|_| open.show_results(&cx.run.reporter))?;
        open.save(cx).await?;
        open.put_back(cx);
        Ok::<_, ClusterError>(())
    };
    reached
        .await
        .map_err(|error| Answer::Failed(Fault { kind: FaultKind::Refused, ..failed_by(&error, error.to_string()) }))
}

/// Runs the migration's SETs and queries after its last statement. One may check a condition that calls for more statements.
pub(crate) async fn run_trailing_steps(cx: &mut Context<'_>) -> Result<(), ClusterError> {
    let plan = cx.plan;
    let passed = plan.passes.last().and_then(|pass| pass.statements.last()).copied().unwrap_or(0);
    if plan.statements.iter().any(|one| one.index > passed && one.source.steps.iter().any(|step| !step.constant)) {
        let mut open = MigrationSession::take(cx).await?;
        open.advance(plan, usize::MAX, passed).await.inspect_err(|_| open.show_results(&cx.run.reporter))?;
        open.put_back(cx);
    }
    Ok(())
}

/// Closes the migration's session. With `for_good` the run is over, and the saved variables are deleted too.
pub(crate) async fn close(cx: &mut Context<'_>, for_good: bool) {
    for session in cx.session.open.take().map(|open| open.session).into_iter().chain(cx.session.spare.take()) {
        session.close().await;
    }
    if for_good
        && must_save_variables(cx.plan, &cx.request)
        && let Ok(mut session) = cx.nodes.writer_session().await
    {
        // A failure is ignored: a leftover row does no harm.
        let sql = format!("DELETE FROM {} WHERE run = {}", table(&cx.run), hex_text(cx.run.id()));
        let _ = session.execute(&sql, Some(Duration::from_secs(10))).await;
        session.close().await;
    }
}

/// Whether session variables must be saved, because a statement may need a value that an earlier one computed.
pub(crate) fn must_save_variables(plan: &Plan, request: &ToolRequest) -> bool {
    let carries = |one: &PlannedStatement| {
        one.source.steps.iter().any(|step| !step.constant && step.sql.contains('@'))
            || one.rows().is_some_and(|rows| rows.needs_session)
    };
    request.values.is_some() || plan.statements.iter().any(carries)
}

fn table(run: &ActiveRun<'_>) -> String {
    format!("{}.{SAVED}", run.writer.database())
}
