//! How fast rows are compared: at full speed on an idle cluster, in short queries with long rests on a busy one.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::cluster::{ClusterError, Rows, Session};
use crate::join::join_all;
use crate::wsrep_status;

/// How often the nodes are looked at.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// With more statements a second of other sessions the cluster is busy. Health checks and monitoring stay below.
const BUSY_STATEMENTS_PER_SECOND: f64 = 100.0;
/// With more write sets in a node's apply queue the comparison waits, for [`LONGEST_REST`] at a time.
const MAX_APPLY_QUEUE: u64 = 20;
/// On a busy cluster a rest is so many times as long as the work before it.
const REST_TO_WORK_RATIO: u32 = 4;
const LONGEST_REST: Duration = Duration::from_secs(5);

const COUNTERS: &str = "SHOW GLOBAL STATUS LIKE 'Questions'; SHOW SESSION STATUS LIKE 'Questions'";

/// Whether a comparison gives way to the application.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Speed {
    Throttled,
    Full,
}

pub(super) struct Pace {
    pub(super) speed: Speed,
    busy: bool,
    /// When the nodes were looked at, and how many statements other sessions had sent by then.
    looked: Option<(Instant, u64)>,
    /// The work since the last rest.
    worked: Duration,
}

impl Pace {
    pub(super) fn new(speed: Speed) -> Self {
        Self { speed, busy: speed == Speed::Throttled, looked: None, worked: Duration::ZERO }
    }

    /// How long one query should work. A client that needs the same processor waits for so long.
    pub(super) fn query_time(&self) -> Duration {
        Duration::from_millis(if self.busy { 1 } else { 100 })
    }

    pub(super) fn record_work(&mut self, time: Duration) {
        self.worked += time;
    }

    pub(super) async fn rest(&mut self, sessions: &mut [Session]) {
        let worked = std::mem::take(&mut self.worked);
        if self.speed == Speed::Full {
            return;
        }
        if self.busy {
            sleep((worked * REST_TO_WORK_RATIO).min(LONGEST_REST)).await;
        }
        if self.looked.is_none_or(|(at, _)| at.elapsed() >= POLL_INTERVAL) {
            let began = Instant::now();
            while self.measure_load(sessions).await > MAX_APPLY_QUEUE && began.elapsed() < LONGEST_REST {
                self.busy = true;
                sleep(POLL_INTERVAL).await;
            }
        }
    }

    /// Finds out whether the cluster is busy, and gives the longest apply queue. A node that does not say counts as busy.
    async fn measure_load(&mut self, sessions: &mut [Session]) -> u64 {
        let all: Result<Vec<(u64, u64)>, _> = join_all(sessions.iter_mut().map(counters)).await.into_iter().collect();
        let Ok(all) = all else {
            self.busy = true;
            return 0;
        };
        let statements: u64 = all.iter().map(|(statements, _)| statements).sum();
        if let Some((at, before)) = self.looked.replace((Instant::now(), statements)) {
            self.busy =
                statements.saturating_sub(before) as f64 > BUSY_STATEMENTS_PER_SECOND * at.elapsed().as_secs_f64();
        }
        all.iter().map(|(_, queue)| *queue).max().unwrap_or(0)
    }
}

/// The statements of other sessions so far, and the length of the apply queue.
async fn counters(session: &mut Session) -> Result<(u64, u64), ClusterError> {
    let value = |rows: Rows| rows.first().and_then(|row| row.get::<u64>(1).ok()).unwrap_or(0);
    session.send_ahead(&[COUNTERS, wsrep_status::QUERY]).await?;
    let [all, own] = session.query_sets(COUNTERS).await?.map(value);
    Ok((all.saturating_sub(own), session.wsrep_status().await?.number("wsrep_local_recv_queue")))
}
