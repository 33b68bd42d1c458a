//! Watches for a hang beside a command. The command cannot do that itself: any of its steps may be what waits.

use std::convert::Infallible;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::probe::Probe;
use crate::cluster::Connector;
use crate::engine::runtime::recorder::Recorder;
use crate::event::EventSink;
use crate::run::hang::Judgement;

const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How often a run looks for DDL that it can free. Writes wait for up to twice as long. A command that ends sooner pays
/// nothing for the watch.
const FREE_INTERVAL: Duration = Duration::from_millis(200);
/// How long the nodes are watched before a run has begun. That finds a hang which is there already. A command that
/// waits for the lease, or for a client, leaves the nodes alone afterwards.
const WITHOUT_RUN: Duration = Duration::from_secs(15);

pub(crate) struct HangWatch<'a> {
    connector: &'a Connector,
    recorder: Recorder,
    sink: Box<dyn EventSink>,
}

impl<'a> HangWatch<'a> {
    pub(crate) fn new(connector: &'a Connector, recorder: Recorder, sink: Box<dyn EventSink>) -> Self {
        Self { connector, recorder, sink }
    }

    /// Does the work, and meanwhile reports when a hang begins, changes and ends.
    pub(crate) fn during<T>(mut self, work: impl Future<Output = T>) -> impl Future<Output = T> {
        // The future of a whole command is too large to be copied about on the stack.
        let work = Box::pin(work);
        async move {
            let mut probe = Probe::new(self.connector);
            let done = tokio::select! {
                biased;
                done = work => done,
                never = self.watch(&mut probe) => match never {},
            };
            probe.close_sessions().await;
            done
        }
    }

    async fn watch(&mut self, probe: &mut Probe<'_>) -> Infallible {
        let began = Instant::now();
        loop {
            let next_look = Instant::now() + POLL_INTERVAL;
            while Instant::now() < next_look {
                sleep(FREE_INTERVAL).await;
                if self.recorder.is_running() {
                    let progress = self.recorder.progress();
                    probe.free_ddl(|node| progress.serves(node)).await;
                }
            }
            if self.recorder.is_running() || self.recorder.hang().is_some() || began.elapsed() < WITHOUT_RUN {
                self.look(probe).await;
            }
            // Without the lease, somebody else's drain may be waiting for these sessions to leave.
            if !self.recorder.is_running() {
                probe.close_sessions().await;
            }
        }
    }

    async fn look(&mut self, probe: &mut Probe<'_>) {
        let progress = self.recorder.progress();
        // On a drained node, a login looks like a client that has come back.
        let hang = match probe.look(|node| progress.serves(node)).await {
            Judgement::Undecided => return,
            Judgement::Clear => None,
            Judgement::Hangs(hang) => Some(hang),
        };
        if let Some(event) = self.recorder.set_hang(hang) {
            self.sink.event(&event);
        }
    }
}
