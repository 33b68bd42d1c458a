//! Watches a statement in TOI until all nodes have applied it.

use std::time::Duration;

use tokio::time::{Instant, timeout};

use super::Sender;
use super::toi_session::ToiSession;
use crate::cluster::ClusterError;
use crate::engine::apply::safeguard::speller::{NotDone, Ordered};
use crate::engine::runtime::node_state::{ddl_condition_or, provider};
use crate::engine::runtime::signals::Stop;
use crate::engine::runtime::wait::Wait;
use crate::event::Event;
use crate::plan::Route;

const PROGRESS_INTERVAL: Duration = Duration::from_millis(500);
/// The longest interval for polling whether a node has finished the statement. The first polls come sooner.
const MAX_COMMIT_POLL_INTERVAL: Duration = Duration::from_millis(10);
/// How long the node that has the statement may be out of service before its answer is no longer waited for. A node
/// that was voted out can hold its clients' statements for ever (seen on 10.11.19: "Waiting for certification").
const OUT_OF_SERVICE_TIMEOUT: Duration = Duration::from_secs(30);

impl Sender<'_, '_> {
    /// Executes a statement, and reports its progress until its own node answers.
    pub(super) async fn execute(
        &mut self,
        statement: usize,
        mut session: ToiSession,
        ordered: &Ordered,
    ) -> Result<(), NotDone> {
        let (node, log) = (session.node().to_owned(), self.nodes().connector.sql_log.clone());
        let unanswered = |why: String| ClusterError::Interrupted { node: node.clone(), why };
        // A tool's session does not write to the log by itself.
        let begun = matches!(session, ToiSession::Client(_)).then(|| {
            let database = self.run_context().and_then(|cx| cx.pass.statement(0)?.source.database.clone());
            log.begin(&node, Route::Toi, database, &ordered.sql())
        });
        let ordered = ordered.clone();
        let mut work = tokio::spawn(async move { (session.execute(&ordered).await, session) });
        let mut in_service = Instant::now();
        let (outcome, session) = loop {
            if let Ok(ended) = timeout(PROGRESS_INTERVAL, &mut work).await {
                break ended.map_err(|error| unanswered(error.to_string()))?;
            }
            self.report_progress(statement).await;
            let nodes = self.nodes();
            if nodes.provider(nodes.writer).await.is_ok_and(|now| now.ready && now.primary) {
                in_service = Instant::now();
            } else if in_service.elapsed() > OUT_OF_SERVICE_TIMEOUT {
                work.abort();
                return Err(NotDone::Failed(unanswered(format!(
                    "it has been out of the cluster's primary component for {} s, and does not answer. Bring it back, \
                     then run `schema resume`.",
                    OUT_OF_SERVICE_TIMEOUT.as_secs(),
                ))));
            }
        };
        if let Some(begun) = begun {
            log.end(begun, outcome.clone().err().map(ClusterError::from).as_ref());
        }
        match outcome {
            Err(NotDone::Failed(_)) => session.close().await,
            _ => self.put_back(session).await,
        }
        outcome
    }

    /// Waits until all nodes have applied what was sent. If that fails, the statement's own result still counts.
    pub(crate) async fn wait_until_applied(&mut self) {
        if let Some((statement, needed)) = self.nodes().sender.unsettled.take()
            && let Err(why) = Box::pin(self.wait_for_all_nodes(statement, needed)).await
        {
            self.hint(format!("It is unknown whether every node has finished statement {statement}: {why}"));
        }
    }

    /// Waits until every node has committed all that the writer has. The limit is ten times the writer's time plus a minute, because
    /// a slower disk is no failure.
    async fn wait_for_all_nodes(&mut self, statement: usize, needed: Duration) -> Result<(), ClusterError> {
        let limit = needed * 10 + Duration::from_secs(60);
        let mut wait = Wait::new("the other nodes to finish the statement", limit, Stop::NEVER).announced();
        let mut reached = self.nodes().all_last_committed().await;
        let target = reached[self.nodes().writer].clone()?;
        let mut next = Instant::now() + PROGRESS_INTERVAL;
        for node in self.nodes().non_writers() {
            let mut pause = MAX_COMMIT_POLL_INTERVAL / 8;
            while reached[node].clone()? < target {
                if wait.pause(pause).await.is_err() {
                    let text =
                        format!("{} has not finished the statement that the others have.", self.nodes().name(node));
                    return Err(ClusterError::Unsupported(text));
                }
                if Instant::now() > next {
                    next = Instant::now() + PROGRESS_INTERVAL;
                    self.report_progress(statement).await;
                }
                pause = MAX_COMMIT_POLL_INTERVAL.min(pause * 2);
                reached[node] = self.nodes().last_committed(node).await;
            }
        }
        Ok(())
    }

    /// Reports each node's process state and apply queue while the TOI statement runs.
    async fn report_progress(&mut self, statement: usize) {
        for node in 0..self.nodes().len() {
            let Ok(observer) = self.nodes().observer(node).await else { continue };
            let Ok(now) = provider(observer).await else { continue };
            let state = observer
                .query(&format!(
                    "SELECT STATE FROM information_schema.PROCESSLIST WHERE {} AND ID <> CONNECTION_ID() LIMIT 1",
                    ddl_condition_or(&[])
                ))
                .await
                .and_then(|rows| rows.scalar::<Option<String>>());
            let state = state.ok().flatten().flatten().unwrap_or_default();
            let node = self.nodes().name(node);
            self.report(Event::ToiProgress { node, statement, state, queue: now.recv_queue });
        }
    }
}
