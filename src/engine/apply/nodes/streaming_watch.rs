//! Notices whether a client has used streaming replication while the run had triggers.
//!
//! On a table with any trigger, a streaming transaction survives a failed statement, and the other nodes keep the rows of that
//! statement (seen on 10.11.19). The gate prevents that, but not while no process has the run, or under `cluster-hang`. So the
//! run also compares the nodes' rows at its end. It goes by the counters of the table that holds the fragments, and reads them around
//! each IST barrier, which is streamed too.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Nodes;
use super::streaming_gate::StreamingGate;
use crate::cluster::facts::streaming::{is_default, log_mark};
use crate::consent::{Question, Risk, Subject, advice};

#[derive(Default, Serialize, Deserialize)]
pub(super) struct StreamingWatch {
    /// By node, after the last barrier.
    marks: BTreeMap<String, String>,
    has_streamed: bool,
}

impl Nodes {
    /// A resumed run goes on with the watch of its last journal entry. Without one, anything may have happened.
    pub(crate) async fn begin_streaming_watch(&mut self, is_resumed: bool) {
        if self.streaming_watch.is_none() {
            self.streaming_watch = Some(StreamingWatch { has_streamed: is_resumed, ..StreamingWatch::default() });
            self.disregard_own_streaming().await;
        }
        // Where all clients stream, a new run has asked. One that is taken over must not close them all.
        if !self.mode.waived.contains(&Risk::ClusterHang) && !is_default(&self.connector).await {
            self.streaming_gate = Some(StreamingGate::shut(&self.connector, &self.all).await);
        }
    }

    /// Lets streaming clients pass again. Returns a sentence for the run's last lines, if it has closed any.
    pub(crate) async fn open_streaming_gate(&mut self) -> Option<String> {
        let closed = self.streaming_gate.take()?.open().await;
        (closed > 0).then(|| {
            format!(
                "{closed} connection(s) with streaming replication (`wsrep_trx_fragment_size`) wrote under the run's triggers, \
                 and were closed to keep the nodes equal. Their open transactions were rolled back. To let such clients \
                 write during a run, add `{}`.",
                advice::option([&Question::new(Risk::ClusterHang, &Subject::CLUSTER, "")])
            )
        })
    }

    /// Whether a client may have streamed since the run began.
    pub(crate) async fn note_streaming(&mut self) -> bool {
        if let Some(now) = self.streaming_marks().await
            && let Some(watch) = &mut self.streaming_watch
        {
            watch.has_streamed =
                now.iter().any(|(node, mark)| watch.marks.get(node).is_some_and(|before| before != mark));
        }
        self.streaming_watch.as_ref().is_some_and(|watch| watch.has_streamed)
    }

    pub(super) async fn disregard_own_streaming(&mut self) {
        if let Some(now) = self.streaming_marks().await
            && let Some(watch) = &mut self.streaming_watch
        {
            watch.marks = now;
        }
    }

    /// `None` if there is nothing to find out. A node that does not answer is left out, because each has all fragments.
    async fn streaming_marks(&mut self) -> Option<BTreeMap<String, String>> {
        self.streaming_watch.as_ref().filter(|watch| !watch.has_streamed)?;
        let marks = self.on_all(async |_, observer| Ok((observer.node().to_owned(), log_mark(observer).await?))).await;
        Some(marks.into_iter().flatten().collect())
    }
}
