//! Notices whether a client has used streaming replication while the run had triggers.
//!
//! On a table with any trigger, a streaming transaction survives a failed statement, and the other nodes keep the rows of that
//! statement (seen on 10.11.19). The run then compares the nodes' rows at its end. It goes by the counters of the table that holds
//! the fragments, and reads them around each IST barrier, which is streamed too.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::Nodes;
use crate::cluster::facts::streaming::log_mark;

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
