//! The SQL threads by which a node replicates from a server outside the cluster, and the journal's list of those that a
//! command has stopped.

use serde::{Deserialize, Serialize};
use serde_json::json;

use super::journal::Journal;
use super::replication_links::{Link, STATUS, has_backlog, starts};
use super::{ClusterError, Row, Session, quote_text};

/// The name of the list in the journal.
const STOPPED_LIST: &str = "stopped-sql-threads";

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SqlThread {
    pub(crate) node: String,
    /// The name of its source, which is empty unless the node has several.
    connection: String,
    /// How often replication had been started on the node when this thread was seen running.
    pub(crate) starts: u64,
    /// The links of all nodes just before the thread was stopped. Earlier releases did not store them.
    #[serde(default)]
    links: Option<Vec<Link>>,
}

impl SqlThread {
    pub(crate) fn stop_sql(&self) -> String {
        format!("STOP SLAVE {}SQL_THREAD", self.name())
    }

    fn start_sql(&self) -> String {
        format!("START SLAVE {}SQL_THREAD", self.name())
    }

    fn name(&self) -> String {
        if self.connection.is_empty() { String::new() } else { format!("{} ", quote_text(&self.connection)) }
    }

    pub(crate) fn is_same(&self, other: &Self) -> bool {
        self.node == other.node && self.connection == other.connection
    }

    fn is_of(&self, link: &Link) -> bool {
        self.node == link.node && self.connection == link.connection
    }

    /// Notes the `links` of all nodes before the stop. The threads in `stopped` count as running, because the run starts them.
    pub(crate) fn note_links(&mut self, links: &[Link], stopped: &[Self]) {
        let as_found = |link: &Link| Link {
            applies: link.applies || stopped.iter().any(|thread| thread.is_of(link)),
            ..link.clone()
        };
        self.links = Some(links.iter().map(as_found).collect());
    }

    pub(crate) fn runs(&self, now: &[Link]) -> bool {
        now.iter().any(|link| self.is_of(link) && link.applies)
    }

    /// Why no run may start the thread, given the links that the nodes have `now`. Somebody has changed replication since the
    /// stop, perhaps for a failover, and the relay log could then overwrite newer rows.
    pub(crate) fn why_left_alone(&self, now: &[Link]) -> Option<String> {
        let Some(own) = now.iter().find(|link| self.is_of(link)) else {
            return Some("its source has been removed".to_owned());
        };
        let has_begun = |link: &&Link| self.links.as_ref().map_or(link.applies, |then| link.has_begun_since(then));
        let then = self.links.iter().flatten().find(|link| self.is_of(link));
        // The server counts the starts of all its connections together.
        let others_running = now.iter().filter(|link| link.node == self.node && !self.is_of(link) && link.applies);
        let explained_starts = self.starts..=self.starts + others_running.count() as u64;
        Some(if let Some(other) = now.iter().filter(|link| !self.is_of(link)).find(has_begun) {
            format!("{} has been set to replicate from {}", other.node, other.source)
        } else if then.is_some_and(|then| then.source != own.source) {
            format!("its source has been changed to {}", own.source)
        } else if !own.reads && then.is_none_or(|then| then.reads) {
            "its I/O thread has been stopped".to_owned()
        } else if own.applies && own.starts != self.starts || !explained_starts.contains(&own.starts) {
            "somebody else has started replication there, or the node has restarted".to_owned()
        } else {
            return None;
        })
    }

    /// The sentences on a thread that is left alone for the reason `why`.
    pub(crate) fn describe_left_alone(&self, why: &str) -> String {
        format!(
            "A run has stopped the SQL thread of {node}, and no run starts it again: since then, {why}. After a failover, a \
             start would write old rows over new ones. Only if {node} is still to replicate, run `{}` there. With GTIDs, a \
             start can drop the relay log: save that first, unless the source still has its transactions.",
            format!("START SLAVE {}", self.name()).trim_end(),
            node = self.node,
        )
    }

    /// A sentence on how to start the thread by hand without losing or repeating a transaction.
    pub(crate) fn start_advice(&self) -> String {
        format!("If its I/O thread runs, and no other node has taken over, `{}` there starts it.", self.start_sql())
    }

    pub(crate) async fn start(&self, session: &mut Session) -> Result<(), ClusterError> {
        // The node may not have applied the DDL yet.
        session
            .query_all(&format!("SET STATEMENT wsrep_sync_wait = 1 FOR SELECT 1; {}", self.start_sql()))
            .await
            .map(drop)
    }
}

const DROPS_RELAY_LOG: &str = "Its I/O thread stands, and with GTIDs a new start drops what the relay log still holds. Those \
                               transactions then come only from the source.";

fn would_drop_relay_log(status: &Row<'_>) -> Result<bool, ClusterError> {
    let text = |column: &str| status.get::<String>(column);
    Ok(text("Using_Gtid")? != "No" && text("Slave_IO_Running")? == "No" && has_backlog(status)?)
}

/// How many SQL threads run on a node. This needs no privilege. The process list would miss one that it shows as "Busy".
pub(crate) async fn count(session: &mut Session) -> Result<u64, ClusterError> {
    const SQL: &str = "SELECT CAST(variable_value AS UNSIGNED) FROM information_schema.global_status WHERE variable_name = 'SLAVES_RUNNING'";
    Ok(session.query(SQL).await?.scalar()?.unwrap_or(0))
}

/// The SQL threads that run on a node.
///
/// # Errors
/// Also if one could not be started again as it is: it would forget an UNTIL, or drop its relay log.
pub(crate) async fn running(session: &mut Session) -> Result<Vec<SqlThread>, ClusterError> {
    if count(session).await? == 0 {
        return Ok(Vec::new());
    }
    let (node, starts, mut threads) = (session.node().to_owned(), starts(session).await?, Vec::new());
    for row in session.query(STATUS).await?.iter() {
        if row.get::<String>("Slave_SQL_Running")? != "Yes" {
            continue;
        }
        if would_drop_relay_log(&row)? {
            return Err(ClusterError::Unsupported(format!("{DROPS_RELAY_LOG} Wait until it has applied them.")));
        }
        let thread = SqlThread { node: node.clone(), connection: row.get("Connection_name")?, starts, links: None };
        if row.get::<String>("Until_Condition")? != "None" {
            return Err(ClusterError::Unsupported(format!(
                "It was started with UNTIL, which a new start would lose. Run `{}` there for the time of the change.",
                thread.stop_sql()
            )));
        }
        threads.push(thread);
    }
    Ok(threads)
}

/// The number of the error at which an SQL thread of the node has stopped. Its text is left out, because it quotes rows.
pub(crate) async fn last_error(session: &mut Session) -> Option<u16> {
    let rows = session.query(STATUS).await.ok()?;
    rows.iter().filter_map(|row| row.get("Last_SQL_Errno").ok()).find(|number| *number != 0)
}

impl Journal {
    pub(crate) async fn stopped_sql_threads(&mut self) -> Result<Vec<SqlThread>, ClusterError> {
        let last = self.last_entry(STOPPED_LIST).await?;
        Ok(last.and_then(|entry| serde_json::from_value(entry.body).ok()).unwrap_or_default())
    }

    pub(crate) async fn set_stopped_sql_threads(&mut self, threads: &[SqlThread]) -> Result<(), ClusterError> {
        if threads.is_empty() {
            return self.delete_list(STOPPED_LIST).await;
        }
        let seq = self.last_entry(STOPPED_LIST).await?.map_or(0, |entry| entry.seq + 1);
        self.append(STOPPED_LIST, seq, &json!(threads)).await
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn link(node: &str, runs: bool) -> Link {
        let (node, source, applied) = (node.to_owned(), "a:1".to_owned(), "b.1:4".to_owned());
        Link { node, connection: String::new(), source, reads: runs, applies: runs, applied, starts: 1 }
    }

    #[test]
    fn a_thread_is_left_alone_once_somebody_has_changed_replication() {
        let earlier: SqlThread =
            serde_json::from_value(json!({ "node": "n2", "connection": "", "starts": 1 })).unwrap();
        let (own, standby, mut thread) =
            (Link { applies: false, ..link("n2", true) }, link("n3", false), earlier.clone());
        thread.note_links(&[link("n2", true), standby.clone()], &[]);
        let second = Link { connection: "second".into(), ..link("n2", true) };
        // The last column says whether the record of an earlier release shows it too.
        for (now, why, is_seen_earlier) in [
            (vec![own.clone(), standby.clone()], "", false),
            (vec![link("n2", true)], "", false),
            (vec![], "has been removed", true),
            (vec![link("n2", false)], "I/O thread", true),
            (vec![Link { starts: 2, ..own.clone() }], "somebody else", true),
            (vec![Link { source: "b:1".into(), ..own.clone() }], "changed to b:1", false),
            (vec![own.clone(), link("n3", true)], "n3 has been set", true),
            (vec![own.clone(), Link { applied: "b.1:9".into(), ..standby }], "n3 has been set", false),
            (vec![own.clone(), link("n1", false)], "n1 has been set", false),
            (vec![own.clone(), second], "n2 has been set", true),
        ] {
            let found = thread.why_left_alone(&now).unwrap_or_default();
            assert!(found.contains(why) && found.is_empty() == why.is_empty(), "{why}: {found}");
            assert_eq!(earlier.why_left_alone(&now).is_some(), is_seen_earlier, "{why}");
        }
        // The run has stopped two connections of n2, and somebody starts the second as `status` advises.
        let mut first = earlier.clone();
        let second = Link { connection: "second".into(), ..link("n2", true) };
        first.note_links(&[link("n2", true), second.clone()], &[]);
        assert_eq!(first.why_left_alone(&[Link { starts: 2, ..own.clone() }, Link { starts: 2, ..second }]), None);
        // The run itself has stopped the thread of n3 first, and has started it again.
        let other = SqlThread { node: "n3".into(), ..earlier };
        thread.note_links(&[link("n2", true), Link { applies: false, ..link("n3", true) }], &[other]);
        assert_eq!(thread.why_left_alone(&[own, link("n3", true)]), None);
    }
}
