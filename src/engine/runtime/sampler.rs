//! Samples each node's write rate, apply queue and flow control once a second, over one session that lasts for the run.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio::time::{Instant, MissedTickBehavior, interval, timeout};

use super::recorder::Recorder;
use crate::cluster::{ClusterError, Connector, Node, Session};
use crate::report::track::Reading;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The pause before reconnecting to a node that did not answer.
const RECONNECT_PAUSE: Duration = Duration::from_secs(5);
/// How long the end of a run waits for the sessions to be closed politely.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(500);

/// The thread ids of the sampling sessions, so that a drain does not count them as clients.
#[derive(Debug, Default)]
struct Sessions {
    threads: BTreeMap<String, u64>,
    /// The drained nodes, to which no new sampling session may be opened.
    closed: BTreeSet<String>,
}

/// The background tasks that sample the nodes' health.
#[derive(Debug)]
pub(crate) struct Sampler {
    sessions: Arc<Mutex<Sessions>>,
    stop: watch::Sender<bool>,
    tasks: Vec<JoinHandle<()>>,
}

impl Sampler {
    pub(crate) fn start(connector: &Connector, recorder: &Recorder) -> Self {
        let (stop, stopped) = watch::channel(false);
        let sessions = Arc::default();
        let mut tasks: Vec<JoinHandle<()>> = connector
            .nodes()
            .iter()
            .map(|node| {
                let (connector, node, recorder) = (connector.clone(), node.clone(), recorder.clone());
                tokio::spawn(keep_sampling_node(connector, node, recorder, Arc::clone(&sessions), stopped.clone()))
            })
            .collect();
        tasks.push(tokio::spawn(tick_recorder(recorder.clone(), stopped)));
        Self { sessions, stop, tasks }
    }

    /// Stops new sampling sessions to a node that is being drained, until `let_in`. Returns the current session's thread id.
    pub(crate) fn keep_out(&self, node: &str) -> Option<u64> {
        let mut sessions = lock(&self.sessions);
        sessions.closed.insert(node.to_owned());
        sessions.threads.get(node).copied()
    }

    /// Allows new sampling sessions to a node that is back in rotation.
    pub(crate) fn let_in(&self, node: &str) {
        lock(&self.sessions).closed.remove(node);
    }

    pub(crate) async fn stop(mut self) {
        let _ = self.stop.send(true);
        let deadline = Instant::now() + CLOSE_TIMEOUT;
        for task in &mut self.tasks {
            let _ = tokio::time::timeout_at(deadline, task).await;
        }
    }
}

impl Drop for Sampler {
    fn drop(&mut self) {
        self.tasks.iter().for_each(JoinHandle::abort);
    }
}

fn lock(sessions: &Mutex<Sessions>) -> MutexGuard<'_, Sessions> {
    sessions.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Ticks the recorder once a second until stopped.
async fn tick_recorder(recorder: Recorder, mut stopped: watch::Receiver<bool>) {
    let mut seconds = interval(POLL_INTERVAL);
    seconds.set_missed_tick_behavior(MissedTickBehavior::Skip);
    loop {
        tokio::select! {
            _ = stopped.changed() => return,
            _ = seconds.tick() => recorder.tick_second(),
        }
    }
}

/// Samples one node until stopped, reconnecting after errors.
async fn keep_sampling_node(
    connector: Connector,
    node: Node,
    recorder: Recorder,
    sessions: Arc<Mutex<Sessions>>,
    mut stopped: watch::Receiver<bool>,
) {
    loop {
        let may = !lock(&sessions).closed.contains(&node.name);
        let session = if may { connector.observer(&node).await.ok() } else { None };
        if let Some(mut session) = session {
            // Check again after connecting: a drain may have begun meanwhile, and would take this session for a client.
            let known = {
                let mut sessions = lock(&sessions);
                let may = !sessions.closed.contains(&node.name);
                if may {
                    sessions.threads.insert(node.name.clone(), u64::from(session.thread_id()));
                }
                may
            };
            if known {
                let _ = watch_node(&mut session, &node.name, &recorder, &mut stopped).await;
            }
            if session.is_usable() {
                session.close().await;
            }
            lock(&sessions).threads.remove(&node.name);
        }
        if *stopped.borrow() || timeout(RECONNECT_PAUSE, stopped.wait_for(|stop| *stop)).await.is_ok() {
            return;
        }
    }
}

struct Counters {
    at: Instant,
    writes: u64,
    queue: u64,
    paused: u64,
}

async fn watch_node(
    session: &mut Session,
    node: &str,
    recorder: &Recorder,
    stopped: &mut watch::Receiver<bool>,
) -> Result<(), ClusterError> {
    let mut last = counters(session).await?;
    while !*stopped.borrow() {
        if timeout(POLL_INTERVAL.saturating_sub(last.at.elapsed()), stopped.changed()).await.is_ok() {
            return Ok(());
        }
        let next = counters(session).await?;
        let seconds = (next.at - last.at).as_secs_f64().max(0.001);
        // The subtraction saturates, because the server's counters may have been reset between two samples.
        let paused = next.paused.saturating_sub(last.paused) as f64 / 1e9;
        recorder.store_reading(
            node,
            Reading {
                writes: next.writes.saturating_sub(last.writes) as f64 / seconds,
                queue: next.queue,
                paused: (paused / seconds * 1e3).round().min(1e3) as u64,
            },
        );
        last = next;
    }
    Ok(())
}

async fn counters(session: &mut Session) -> Result<Counters, ClusterError> {
    let status = session.wsrep_status().await?;
    Ok(Counters {
        at: Instant::now(),
        writes: status.number("wsrep_replicated"),
        queue: status.number("wsrep_local_recv_queue"),
        paused: status.number("wsrep_flow_control_paused_ns"),
    })
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;

    /// Stopping the sampler must not wait for its next tick, or each run would take up to a second longer.
    #[tokio::test]
    async fn the_end_waits_for_no_full_second() {
        let (stop, stopped) = watch::channel(false);
        stop.send(true).unwrap();
        assert!(tick_recorder(Recorder::default(), stopped).now_or_never().is_some());
    }
}
