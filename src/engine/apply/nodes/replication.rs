//! Stops replication into the cluster around DDL in TOI and around the turn of the replicating node, and starts it again.
//!
//! TOI aborts an SQL thread that holds its table. The thread then ends without an error, and may skip a transaction at its
//! next start (seen on 10.11.19). In a turn, the thread waits in its commit with the table open, so that the DDL never gets
//! it. The I/O thread is left running.
//!
//! A thread is in the journal before it is stopped, so that the next run starts it if this process dies. No run starts it
//! once somebody else has changed replication: see [`SqlThread::why_left_alone`].

use std::collections::BTreeMap;
use std::pin::pin;
use std::time::Duration;

use super::Nodes;
use crate::cluster::replication_links::{Link, links};
use crate::cluster::sql_threads::{self, SqlThread};
use crate::cluster::{ClusterError, Session};
use crate::consent::{Question, Risk, Subject};
use crate::engine::runtime::signals::Stop;
use crate::engine::runtime::wait::Wait;
use crate::plan::check::STOP_THREADS_YOURSELF;

/// The time that a thread gets to fail on the first rows that meet the new schema.
const TRIAL_TIME: Duration = Duration::from_millis(300);

/// STOP SLAVE waits for the transaction that the thread is applying.
const STOP_LIMIT: Duration = Duration::from_secs(600);
const POLL: Duration = Duration::from_millis(100);

/// How many SQL threads ran on each node when the run began. A node without any is left out.
pub(crate) type ThreadCounts = BTreeMap<String, u64>;

impl Nodes {
    /// Notes the threads that must run at the end, and takes over those that a killed process has left stopped.
    pub(crate) async fn begin_replication_watch(&mut self) {
        if let Err(error) = self.adopt_stopped_threads().await {
            tracing::warn!("It is unknown whether an earlier run has left replication stopped. {error}");
        }
        if self.threads_at_start.is_none() {
            let counts = self.on_all(async |_, observer| sql_threads::count(observer).await).await;
            let mut running = ThreadCounts::new();
            for (name, count) in self.names().into_iter().zip(counts) {
                match count {
                    Ok(0) => {}
                    Ok(count) => drop(running.insert(name, count)),
                    Err(_) => drop(self.uncounted.insert(name)),
                }
            }
            self.threads_at_start = Some(running);
        }
    }

    async fn adopt_stopped_threads(&mut self) -> Result<(), ClusterError> {
        let listed = self.in_journal(async |journal| journal.stopped_sql_threads().await).await?;
        self.stopped_threads = listed.iter().filter(|thread| self.number_of(thread).is_some()).cloned().collect();
        if self.stopped_threads == listed { Ok(()) } else { self.journal_stopped_threads().await }
    }

    /// Stops the SQL threads of one node, or of all.
    ///
    /// # Errors
    /// If one may still run, and the user has to be asked.
    pub(crate) async fn stop_replication(&mut self, only: Option<usize>) -> Result<(), ClusterError> {
        let look = async |node, observer: &mut Session| match only.is_none_or(|only| only == node) {
            true => sql_threads::running(observer).await,
            false => Ok(Vec::new()),
        };
        for (node, threads) in self.on_all(look).await.into_iter().enumerate() {
            // No DDL has reached a thread before this look, so it can stand in for a count that has failed at the start.
            if let (name, Ok(found @ [_, ..])) = (self.name(node), threads.as_deref())
                && let Some(counts) = &mut self.threads_at_start
                && (self.uncounted.remove(&name) || counts.is_empty())
            {
                counts.insert(name, found.len() as u64);
            }
            let Err(error) = async { self.stop_threads(node, threads?).await }.await else { continue };
            let is_lasting = error.is_denied() || matches!(error, ClusterError::Unsupported(_));
            let name = self.name(node);
            if !self.mode.must_ask(Risk::ReplicationStops) || self.mode.must_go_on && !is_lasting {
                tracing::info!("Replication into {name} may go on during this DDL. {error}");
            } else if is_lasting {
                let advice = if error.is_denied() { STOP_THREADS_YOURSELF } else { "" };
                let cause = format!(
                    "Node {name} replicates from another server, and DDL can make it lose a transaction. Its SQL thread \
                     could not be stopped. {error}"
                );
                return Err(Question::new(Risk::ReplicationStops, &Subject::CLUSTER, cause).safer(advice).into());
            } else {
                return Err(error);
            }
        }
        Ok(())
    }

    async fn stop_threads(&mut self, node: usize, threads: Vec<SqlThread>) -> Result<(), ClusterError> {
        for mut thread in threads {
            let links: Vec<Link> = self.links_of_all().await.into_iter().flatten().flatten().collect();
            thread.note_links(&links, &self.stopped_threads);
            self.stopped_threads.retain(|it| !it.is_same(&thread));
            self.stopped_threads.push(thread.clone());
            let stopped = async {
                self.journal_stopped_threads().await?;
                let what = format!("the SQL thread of {} to finish its transaction", thread.node);
                let (mut wait, sql) = (self.wait_for(what, STOP_LIMIT), thread.stop_sql());
                let mut stop = pin!(self.observer(node).await?.execute(&sql, None));
                loop {
                    tokio::select! {
                        stopped = &mut stop => break stopped,
                        paused = wait.pause(POLL) => {
                            paused.map_err(|why| ClusterError::Interrupted { node: thread.node.clone(), why: why.to_string() })?;
                        }
                    }
                }
            };
            if let Err(error) = stopped.await {
                // An account that may not stop the thread could not start it either.
                self.stopped_threads.retain(|it| *it != thread || !error.is_denied());
                return Err(error);
            }
        }
        Ok(())
    }

    /// Starts the threads again that were stopped on the nodes for which `is_due` holds, or gives them up for good. Returns a
    /// sentence on each that could not be started. It is tried again at the next call.
    pub(crate) async fn restart_replication(&mut self, is_due: impl Fn(usize) -> bool) -> Vec<String> {
        let (before, mut problems) = (self.stopped_threads.clone(), Vec::new());
        let due = before.iter().filter_map(|thread| Some((self.number_of(thread).filter(|it| is_due(*it))?, thread)));
        let due = Vec::from_iter(due);
        if due.is_empty() {
            return problems;
        }
        // All threads are judged by one look, because the run's own starts would count as somebody else's.
        let seen = self.links_of_all().await;
        let now: Vec<Link> = seen.iter().flatten().flatten().cloned().collect();
        // A node that is up and cannot be read may have taken over.
        let unread = seen.iter().find_map(|links| links.as_ref().err().filter(|error| !error.is_connect_failure()));
        for (node, thread) in due {
            let settled = match (&seen[node], thread.why_left_alone(&now)) {
                (Err(error), _) => Err(error.to_string()),
                (_, None) if let Some(error) = unread => Err(error.to_string()),
                (_, Some(_)) if thread.runs(&now) => Ok(()),
                (_, Some(why)) => {
                    self.threads_left_alone.push(thread.describe_left_alone(&why));
                    Ok(())
                }
                // Also a thread that runs is started: the STOP of a killed process may still be waiting for it.
                (_, None) => self.start_thread(node, thread).await.map_err(|error| error.to_string()),
            };
            match settled {
                Ok(()) => self.stopped_threads.retain(|it| !it.is_same(thread)),
                Err(error) => problems.push(format!(
                    "Replication into {} is still stopped. {error} {}",
                    thread.node,
                    thread.start_advice()
                )),
            }
        }
        if self.stopped_threads != before
            && let Err(error) = self.journal_stopped_threads().await
        {
            // An entry that stays is ignored, because its node has counted the start.
            tracing::info!("The journal still lists an SQL thread as stopped. {error}");
        }
        problems
    }

    async fn start_thread(&mut self, node: usize, thread: &SqlThread) -> Result<(), ClusterError> {
        thread.start(self.observer(node).await?).await?;
        // The node counts this start for its other threads too.
        self.stopped_threads.iter_mut().filter(|it| it.node == thread.node).for_each(|it| it.starts += 1);
        Ok(())
    }

    /// Whether other nodes have taken over: the cluster runs as many SQL threads as at the start.
    pub(crate) async fn has_replication_moved(&mut self) -> bool {
        let counts = self.on_all(async |_, observer| sql_threads::count(observer).await).await;
        counts.into_iter().flatten().sum::<u64>() >= self.threads_at_start.iter().flat_map(BTreeMap::values).sum()
    }

    /// A sentence on each node that runs fewer SQL threads than at the start.
    pub(crate) async fn describe_dead_replication(&mut self) -> Vec<String> {
        let (expected, mut dead) = (self.threads_at_start.clone().unwrap_or_default(), Vec::new());
        if !expected.is_empty() {
            Wait::new("replication to go on", TRIAL_TIME, Stop::NEVER).sit_out().await;
        }
        for node in 0..self.len() {
            let name = self.name(node);
            let Some(threads) = expected.get(&name) else { continue };
            let look = async {
                let observer = self.observer(node).await?;
                Ok::<_, ClusterError>((sql_threads::count(observer).await?, sql_threads::last_error(observer).await))
            };
            match look.await {
                Ok((running, _)) if running >= *threads => {}
                Ok((_, error)) => dead.push(format!(
                    "Node {name} replicated from another server when the run began, and its SQL thread has stopped{}. \
                     SHOW ALL SLAVES STATUS there says where.",
                    error.map_or_else(String::new, |number| format!(" with error {number}"))
                )),
                Err(error) => dead.push(format!("It is unknown whether {name} still replicates. {error}")),
            }
        }
        dead
    }

    async fn links_of_all(&mut self) -> Vec<Result<Vec<Link>, ClusterError>> {
        self.on_all(async |_, observer| links(observer).await).await
    }

    fn number_of(&self, thread: &SqlThread) -> Option<usize> {
        self.all.iter().position(|node| node.name == thread.node)
    }

    async fn journal_stopped_threads(&self) -> Result<(), ClusterError> {
        self.in_journal(async |journal| journal.set_stopped_sql_threads(&self.stopped_threads).await).await
    }
}
