//! The preflight before each node: can the cluster do without it now? A roll may take hours, so the plan's checks may be stale.

use std::time::Duration;

use tokio::time::Instant;

use crate::cluster::ClusterError;
use crate::cluster::facts::signs_of_locks;
use crate::engine::apply::context::current_pass::CurrentPass;
use crate::engine::apply::context::{Context, failed, failed_by};
use crate::engine::apply::nodes::Nodes;
use crate::engine::apply::sender::in_use::{IN_USE_SAMPLE_TIME, InUse, is_same_table};
use crate::engine::planner::{CHECK_TIMEOUT, observe};
use crate::engine::runtime::signals::Stop;
use crate::engine::runtime::wait::Wait;
use crate::event::Event;
use crate::plan::check::{self, CheckInput, Finding, Stage, Verdict};
use crate::plan::facts::{TableName, seen_nodes};
use crate::run::{Answer, Direction, Fault, FaultKind};

/// The pause before a failed preflight is repeated.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// Runs the row checks that planning deferred because earlier statements change the rows.
pub(crate) async fn late_checks(nodes: &Nodes, pass: CurrentPass<'_>) -> Result<(), Answer> {
    let limit = pass.plan.check_timeout.unwrap_or(CHECK_TIMEOUT);
    for statement in pass.statements().into_iter().filter(|statement| !statement.late_checks.is_empty()) {
        let Some((_, _, before)) = pass.sql_to_send(0, Direction::Forward) else { break };
        let found = async {
            let mut session = nodes.writer_session().await?;
            session.query_all(&format!("SET SESSION wsrep_sync_wait = 1{before}")).await?;
            for check in &statement.late_checks {
                let rows = match session.ask(&check.sql, limit).await {
                    // The column does not exist yet: another statement of the pass adds it.
                    Err(error) if error.is_unknown_column_or_table() => continue,
                    rows => rows?,
                };
                if !rows.is_empty() {
                    return Ok(Some((check.clone(), crate::engine::planner::samples(&rows, check.key_columns))));
                }
            }
            session.close().await;
            Ok::<_, ClusterError>(None)
        };
        let fault = match found.await {
            Ok(None) => continue,
            Ok(Some((check, sample))) => failed(format!(
                "Statement {} was not sent. There are {}{sample}. Fix them, then run `schema resume`. This query lists them: {}",
                statement.index, check.what, check.sql
            )),
            Err(error) => {
                let index = statement.index;
                let text = format!("Statement {index} was not sent, because the rows could not be checked: {error}");
                failed_by(&error, text)
            }
        };
        return Err(Answer::Failed(Fault { kind: FaultKind::Refused, ..fault }));
    }
    Ok(())
}

/// Checks that the node can leave the rotation. Transient obstacles are waited out for up to `drain_timeout`.
pub(crate) async fn preflight(cx: &mut Context<'_>, node: usize) -> Answer {
    let started = Instant::now();
    let answer = wait_until_node_may_leave(cx, node).await;
    cx.timings.seconds.survey += started.elapsed().as_secs_f64();
    answer
}

async fn wait_until_node_may_leave(cx: &mut Context<'_>, node: usize) -> Answer {
    let name = cx.nodes.name(node);
    let mut wait = cx.nodes.wait_for("the checks before a drain", cx.plan.policy.drain_timeout).announced();
    let tables: Vec<TableName> =
        cx.plan.statements.iter().flat_map(|statement| statement.effect.tables.iter().cloned()).collect();
    let mut reported = String::new();
    loop {
        // No extra sampling time: the queries take long enough to reveal flow control, and a longer sample follows if they do.
        let nodes = observe(&cx.nodes.connector, Duration::ZERO, Duration::ZERO).await;
        let scene = CheckInput {
            nodes: &nodes,
            plan: cx.plan,
            balancers: cx.run.fleet.labels().count(),
            tables: &tables,
            leaving: Some(&name),
        };
        let mut bad = check::run(Stage::BeforeNode, &scene);
        bad.retain(|finding| finding.verdict >= Verdict::Failed);
        let mut in_doubt = seen_nodes(&nodes).filter(|(node, facts)| *node == name && !facts.in_use.is_empty());
        if bad.is_empty() && in_doubt.next().is_some() {
            match find_hidden_table_lock(&mut cx.nodes, node, &tables).await {
                Ok(found) => bad.extend(found),
                Err(error) => return Answer::Failed(Fault { kind: FaultKind::Unobservable, ..error.into() }),
            }
        }
        let Some(worst) = bad.iter().map(|finding| finding.verdict).max() else { return Answer::Done };
        // Only a survey takes a new member into the run.
        if cx.view.is_some() && cx.view != cx.nodes.members().await.view {
            return Answer::Unsure("A node has left or joined.".to_owned());
        }
        let text = bad.iter().map(|finding| finding.saw.as_str()).collect::<Vec<_>>().join(" ");
        let lasting = bad.iter().any(|finding| !check::may_be_transient(finding));
        if lasting || wait.is_overdue() {
            let kind = if worst == Verdict::Unseen { FaultKind::Unobservable } else { FaultKind::Refused };
            let advice = bad.iter().map(|finding| finding.advice.as_str()).find(|advice| !advice.is_empty());
            let text = format!("Node {name} was not taken out of service: {text} {}", advice.unwrap_or_default());
            return Answer::Failed(Fault::new(kind, text.trim_end()));
        }
        if reported != text {
            cx.report(Event::Waiting { text: format!("Before node {name} is taken out of service: {text}") });
            reported = text;
        }
        let _ = wait.pause(RETRY_PAUSE).await;
    }
}

/// Looks for LOCK TABLES that running statements hide from the other checks. A drain would kill that session, which may be a dump
/// between two statements.
async fn find_hidden_table_lock(
    nodes: &mut Nodes,
    node: usize,
    tables: &[TableName],
) -> Result<Option<Finding>, ClusterError> {
    let mut sample = Wait::new("a table to be seen free", IN_USE_SAMPLE_TIME, Stop::BY_DROP);
    let mut watched = InUse::default();
    loop {
        let mut signs = signs_of_locks(nodes.observer(node).await?).await?;
        signs.in_use.retain(|one| tables.iter().any(|table| is_same_table(table, one)));
        watched.note_use(&signs.in_use, &signs.at_work);
        let Some(((database, table), named)) = watched.tables().min_by_key(|(_, named)| *named) else {
            return Ok(None);
        };
        if sample.pause(IN_USE_SAMPLE_TIME / 50).await.is_ok() {
            continue;
        }
        let name = nodes.name(node);
        let saw = format!(
            "{database}.{table} is in use all the time on node {name}, and no running statement names it. The \
                 likely cause is LOCK TABLES."
        );
        let advice = "Wait until it is over, or find the session: INSTALL SONAME 'metadata_lock_info' shows it.";
        let finding = Finding { node: Some(name), ..Finding::new("blockers", Verdict::Failed, saw, advice) };
        return Ok((!named).then_some(finding));
    }
}
