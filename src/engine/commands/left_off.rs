//! What a run has switched off on the servers for the time of its DDL, and has not switched on again.

use crate::cluster::journal::Journal;
use crate::cluster::replication_links::{Link, links};
use crate::cluster::sql_threads::SqlThread;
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
        let (is_off, restore) = (procedure_cache::is_left_off(session, home).await, procedure_cache::restore_sql(home));
        let node = session.node();
        Ok(is_off
            .then(|| format!("A run has left stored_program_cache at 0 on {node}. `{restore}` there restores it.")))
    };
    let mut found = describe_stopped(connector, &threads).await;
    found.extend(connector.observe_all(look).await.into_iter().flatten().flatten());
    found
}

async fn describe_stopped(connector: &Connector, threads: &[SqlThread]) -> Vec<String> {
    if threads.is_empty() {
        return Vec::new();
    }
    let seen = connector.observe_all(async |session| Ok((session.node().to_owned(), links(session).await?))).await;
    let now: Vec<Link> = seen.iter().flatten().flat_map(|(_, links)| links.clone()).collect();
    let describe = |thread: &SqlThread| {
        let is_seen = seen.iter().flatten().any(|(node, _)| *node == thread.node);
        match thread.why_left_alone(&now) {
            Some(why) if is_seen => thread.describe_left_alone(&why),
            _ => format!(
                "A run has left replication into {} stopped. `schema resume` and the next run start it again, unless \
                 somebody changes replication first. {}",
                thread.node,
                thread.start_advice()
            ),
        }
    };
    threads.iter().filter(|thread| !thread.runs(&now)).map(describe).collect()
}
