//! Keeps DDL in TOI from aborting a transaction with streaming replication, which can hang the cluster.
//!
//! Such a transaction holds its tables on every node, and the DDL waits for its rollback. That first deletes its fragments
//! from `mysql.wsrep_streaming_log` (`wsrep_thd.cc`). A fragment for another table can be applied beside the DDL, and commits
//! after it. The rollback then waits for that row, and the row for the DDL (seen on 10.11.19).

use std::time::Duration;

use tokio::time::Instant;

use super::Sender;
use crate::cluster::ClusterError;
use crate::cluster::facts::streaming::{RECENT_STREAMING_WINDOW, Sign, read_log, sign_of_streaming};
use crate::consent::{Question, Risk, Subject};
use crate::engine::apply::nodes::Nodes;
use crate::engine::apply::safeguard::send_error::SendError;
use crate::engine::runtime::signals::Stop;
use crate::engine::runtime::wait::{GaveUp, Wait};
use crate::event::Event;

/// For how long the log is watched while a barrier hides who has written it.
const LOG_WATCH_TIME: Duration = Duration::from_millis(50);
/// The pause between two looks at the log, for a caller that has nothing else to do.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

impl Nodes {
    /// Whether a statement that aborts clients now might abort a streaming one, and the user has not accepted that.
    pub(super) async fn must_spare_clients(&mut self) -> Result<bool, ClusterError> {
        // The look before the last statement still holds, and another would let transactions gather again.
        if self.mode.waived.contains(&Risk::ClusterHang) || self.sender.is_back_to_back() {
            return Ok(false);
        }
        let mut watch = Wait::new("the streaming log to show a change", LOG_WATCH_TIME, Stop::NEVER);
        loop {
            let since_barrier = self.sender.streaming.last_barrier.elapsed();
            let answers = self.on_all(async |_, observer| read_log(observer).await).await;
            // One node that answers is enough, because each has all fragments.
            let logs = Vec::from_iter(answers.iter().flatten().copied());
            if logs.is_empty() {
                answers.into_iter().collect::<Result<Vec<_>, _>>()?;
            }
            let streaming = &mut self.sender.streaming;
            match sign_of_streaming(&logs, since_barrier) {
                Sign::Streamed(ago) => streaming.last_seen = streaming.last_seen.max(Instant::now().checked_sub(ago)),
                Sign::Unclear(_) if !streaming.is_recent() && watch.pause(LOG_WATCH_TIME / 20).await.is_ok() => {
                    continue;
                }
                Sign::Unclear(_) | Sign::None => {}
            }
            return Ok(streaming.is_recent());
        }
    }
}

impl Sender<'_, '_> {
    /// Waits for about as long as it takes to see that streaming has ended. False if it has not.
    pub(super) async fn outwait_streaming(&mut self) -> Result<bool, SendError> {
        let mut wait = self.nodes().wait_for("clients to stop streaming", 2 * RECENT_STREAMING_WINDOW);
        while self.nodes().must_spare_clients().await? {
            if wait.pause(POLL_INTERVAL).await.is_err() {
                return self.nodes().mode.check_stop().map(|()| false);
            }
        }
        Ok(true)
    }

    /// After a search for a quiet moment that has failed beside streaming clients. The first such failure begins `wait`.
    pub(super) async fn await_next_search(&mut self, wait: &mut Option<Wait>) -> Result<(), SendError> {
        let patience = self.nodes().patience;
        let Some(wait) = wait else {
            *wait = Some(self.nodes().wait_for("a quiet moment", patience).announced());
            let text = "Clients use streaming replication, so the statement waits for a quiet moment.".to_owned();
            self.report(Event::Waiting { text });
            return Ok(());
        };
        if let Err(GaveUp::TimedOut { .. }) = wait.pause(POLL_INTERVAL).await {
            let text = format!("The statement was not sent: no quiet moment came in {} s.", patience.as_secs());
            return Err(question(&text).into());
        }
        self.nodes().mode.check_stop()
    }
}

/// Why no client is aborted. `what` is a sentence on what has come of that.
pub(super) fn question(what: &str) -> Question {
    let cause = format!(
        "{what} Clients use streaming replication (`wsrep_trx_fragment_size`). By a server bug, DDL that aborts one of them can \
         hang the whole cluster."
    );
    Question::new(Risk::ClusterHang, &Subject::CLUSTER, cause.trim_start()).safer("Pause these clients.")
}
