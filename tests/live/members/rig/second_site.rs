//! A second cluster, which follows the first by asynchronous replication and can take the clients over.

use std::sync::atomic::{AtomicU32, Ordering};

use super::Site;
use crate::sites::backup::{assert_replicates, change_master, end_of_log};
use crate::support::until;

impl Site {
    /// A cluster that follows this one from now on. It gets its tables when this one [loads](Site::load) them.
    pub async fn second_site(&self, nodes: u8) -> Self {
        // The logs of this cluster keep the GTIDs of its earlier second sites.
        static NEXT_ID: AtomicU32 = AtomicU32::new(1000);
        let id = NEXT_ID.fetch_add(2, Ordering::Relaxed);
        let ids = format!("server_id = {id}\nwsrep_gtid_domain_id = {id}\ngtid_domain_id = {}\n", id + 1);
        let second = Self::empty(nodes, &ids).await;
        second.follow(self).await;
        second
    }

    /// Moves the clients to the site that follows this one, and turns the replication round.
    pub async fn switch_over(&mut self, to: &mut Self) {
        self.stop_clients().await;
        to.promote(self).await;
        self.follow(to).await;
        to.start_clients().await;
        to.all_serve().await;
    }

    /// Applies all that the source has logged, and stops following it.
    pub async fn promote(&self, source: &Self) {
        let (node, (file, offset)) = (self.node(0), end_of_log(&source.node(0)).await);
        let has_arrived = format!("SELECT 1 FROM DUAL WHERE MASTER_POS_WAIT('{file}', {offset}, 1) >= 0");
        until("the second site has caught up", async || {
            assert_replicates(&node).await;
            node.value(&has_arrived).await.unwrap().is_some()
        })
        .await;
        node.execute("STOP SLAVE; RESET SLAVE ALL").await.unwrap();
    }

    async fn follow(&self, source: &Self) {
        let (file, offset) = end_of_log(&source.node(0)).await;
        let position = format!("MASTER_LOG_FILE = '{file}', MASTER_LOG_POS = {offset}");
        self.node(0).execute(&change_master(&source.sandbox, &source.node(0), &position)).await.unwrap();
    }
}
