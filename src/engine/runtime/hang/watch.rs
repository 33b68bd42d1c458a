//! Watches for a hang beside a command. The command cannot do that itself: any of its steps may be what waits.

use std::pin::pin;
use std::time::Duration;

use tokio::time::{Instant, timeout};

use super::probe::Probe;
use crate::cluster::Connector;
use crate::engine::runtime::recorder::Recorder;
use crate::event::EventSink;
use crate::run::hang::Judgement;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How often a run looks for DDL that it can free. Writes wait for up to twice as long. A command that ends sooner pays
/// nothing for the watch.
const UNBLOCK_DDL_INTERVAL: Duration = Duration::from_millis(200);
/// How long the nodes are watched before a run has begun. That finds a hang which is there already. A command that
/// waits for the lease, or for a client, leaves the nodes alone afterwards.
const WATCH_TIME_BEFORE_RUN: Duration = Duration::from_secs(15);
/// How long a command that is done waits for the watch's last answers. A session that is dropped before its answer
/// leaves "Aborted connection" in the node's error log.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

pub(crate) struct HangWatch<'a> {
    probe: Probe<'a>,
    recorder: Recorder,
    sink: Box<dyn EventSink>,
    began: Instant,
    last_look: Instant,
}

impl<'a> HangWatch<'a> {
    pub(crate) fn new(connector: &'a Connector, recorder: Recorder, sink: Box<dyn EventSink>) -> Self {
        let began = Instant::now();
        Self { probe: Probe::new(connector), recorder, sink, began, last_look: began }
    }

    /// Does the work, and meanwhile reports when a hang begins, changes and ends.
    pub(crate) fn during<T>(mut self, work: impl Future<Output = T>) -> impl Future<Output = T> {
        // The future of a whole command is too large to be copied about on the stack.
        let mut work = Box::pin(work);
        async move {
            let done = loop {
                if let Ok(done) = timeout(UNBLOCK_DDL_INTERVAL, &mut work).await {
                    break done;
                }
                let judgement = {
                    let mut check = pin!(self.check_nodes());
                    tokio::select! {
                        biased;
                        done = &mut work => {
                            let _ = timeout(CLOSE_TIMEOUT, check).await;
                            break done;
                        }
                        judgement = &mut check => judgement,
                    }
                };
                self.report(judgement);
            };
            self.probe.close_sessions().await;
            done
        }
    }

    async fn check_nodes(&mut self) -> Judgement {
        if self.recorder.is_running() {
            let progress = self.recorder.progress();
            self.probe.unblock_ddl(|node| progress.serves(node)).await;
        }
        let mut judgement = Judgement::Undecided;
        if self.last_look.elapsed() < POLL_INTERVAL {
            return judgement;
        }
        if self.recorder.is_running() || self.recorder.hang().is_some() || self.began.elapsed() < WATCH_TIME_BEFORE_RUN
        {
            let progress = self.recorder.progress();
            // On a drained node, a login looks like a client that has come back.
            judgement = self.probe.sample_and_judge(|node| progress.serves(node)).await;
        }
        // Without the lease, somebody else's drain may be waiting for these sessions to leave.
        if !self.recorder.is_running() {
            self.probe.close_sessions().await;
        }
        self.last_look = Instant::now();
        judgement
    }

    fn report(&mut self, judgement: Judgement) {
        let hang = match judgement {
            Judgement::Undecided => return,
            Judgement::Clear => None,
            Judgement::Hangs(hang) => Some(hang),
        };
        if let Some(event) = self.recorder.set_hang(hang) {
            self.sink.event(&event);
        }
    }
}
