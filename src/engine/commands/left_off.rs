//! What a run has switched off on the servers for the time of its DDL, and has not switched on again.

use crate::cluster::journal::Journal;
use crate::cluster::{Connector, Session};
use crate::config::Settings;
use crate::engine::apply::nodes::procedure_cache;

/// One sentence for each thing, with the statement that mends it.
pub(crate) async fn left_off(connector: &Connector, settings: &Settings) -> Vec<String> {
    let home = &settings.journal.database;
    let mut journal = Journal::new(connector.clone(), home);
    let threads = journal.stopped_sql_threads().await.unwrap_or_default();
    journal.close().await;
    let look = async |session: &mut Session| {
        let (node, mut found) = (session.node().to_owned(), Vec::new());
        for thread in threads.iter().filter(|thread| thread.node == node) {
            if thread.is_untouched(session).await.unwrap_or(true) && thread.stands(session).await.unwrap_or(true) {
                found.push(format!(
                    "A run has left replication into {node} stopped. `schema resume` and the next run start it again, if that \
                     loses nothing. {}",
                    thread.start_advice()
                ));
            }
        }
        if procedure_cache::is_left_off(session, home).await {
            let restore = procedure_cache::restore_sql(home);
            found.push(format!("A run has left stored_program_cache at 0 on {node}. `{restore}` there restores it."));
        }
        Ok(found)
    };
    connector.observe_all(look).await.into_iter().flatten().flatten().collect()
}
