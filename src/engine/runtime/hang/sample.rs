//! Reads from one node what the judgement of a hang rests on.

use crate::cluster::{ClusterError, Session};
use crate::engine::runtime::node_state::ddl_condition_or;
use crate::quirk::Quirk;
use crate::report::run::one_line;
use crate::run::hang::{Ddl, NodeSample, Thread};
use crate::sql::{Dialect, without_secrets};
use crate::wsrep_status::WsrepStatus;

const STUCK_TRANSACTIONS_QUERY: &str = "SELECT own.trx_mysql_thread_id, own.trx_state = 'ROLLING BACK', holder.trx_mysql_thread_id \
    FROM information_schema.INNODB_TRX own \
    LEFT JOIN information_schema.INNODB_LOCK_WAITS waits ON waits.requesting_trx_id = own.trx_id \
    LEFT JOIN information_schema.INNODB_TRX holder ON holder.trx_id = waits.blocking_trx_id \
    WHERE own.trx_state IN ('LOCK WAIT', 'ROLLING BACK')";

const HAS_FRAGMENTS: &str = "SELECT 1 FROM mysql.wsrep_streaming_log LIMIT 1";
const LARGE_TRANSACTION: &str = "SELECT 1 FROM information_schema.INNODB_TRX WHERE trx_rows_modified > 10000 LIMIT 1";

/// `last_committed` is that of the node's last sample.
pub(super) async fn take(session: &mut Session, last_committed: Option<u64>) -> Result<NodeSample, ClusterError> {
    let status = session.wsrep_status().await?;
    let mut sample = of_status(session.node(), &status);
    // The process list of a busy server is long, and a node that commits is not stuck.
    if last_committed == Some(sample.last_committed) && sample.is_synced() {
        sample.threads = threads(session).await?;
        if status.number("wsrep_local_recv_queue") > 0 || sample.threads.iter().any(Thread::awaits_commit) {
            sample.waits_beside_streaming = has_only_small_streams(session).await?;
        }
    }
    Ok(sample)
}

async fn has_only_small_streams(session: &mut Session) -> Result<bool, ClusterError> {
    match session.query(HAS_FRAGMENTS).await {
        Ok(fragments) => Ok(!fragments.is_empty() && session.query(LARGE_TRANSACTION).await?.is_empty()),
        // The account may not read the table, or the server is too old to have it.
        Err(ClusterError::Server { .. }) => Ok(false),
        Err(error) => Err(error),
    }
}

pub(super) fn of_status(node: &str, status: &WsrepStatus) -> NodeSample {
    let state = match status.text("wsrep_cluster_status") {
        "Primary" => status.text("wsrep_local_state_comment"),
        other => other,
    };
    NodeSample {
        node: node.to_owned(),
        state: state.to_owned(),
        members: status.text("wsrep_cluster_size").parse().unwrap_or_default(),
        last_committed: status.number("wsrep_last_committed"),
        ..NodeSample::default()
    }
}

/// The threads that are not idle. An applier has the command `Sleep` also while it works.
async fn threads(session: &mut Session) -> Result<Vec<Thread>, ClusterError> {
    let query = format!(
        "SELECT ID, USER = 'system user' AND COMMAND NOT LIKE 'Slave%' AND IFNULL(STATE, '') NOT LIKE '%aborter%', \
         IFNULL(STATE, ''), IF({}, INFO, NULL) \
         FROM information_schema.PROCESSLIST WHERE COMMAND <> 'Sleep' OR USER = 'system user' ORDER BY TIME_MS DESC",
        ddl_condition_or(&["analyze"])
    );
    let dialect = Dialect::new(session.version()?);
    let mut threads = Vec::new();
    for row in session.query(&query).await?.iter() {
        let ddl = row.get::<Option<String>>(3)?.map(|sql| ddl(&sql, dialect));
        threads.push(Thread { id: row.get(0)?, is_applier: row.get(1)?, state: row.get(2)?, ddl, ..Thread::default() });
    }
    if Quirk::LacksWaitStates.is_in(dialect.version) {
        threads.iter_mut().for_each(Thread::translate_old_state);
    }
    // Each reading keeps the server from renewing its list of transactions for a moment, and drains need that list.
    if threads.iter().any(|thread| thread.ddl.is_some() || thread.applies_rows()) {
        add_transactions(session, &mut threads).await?;
    }
    Ok(threads)
}

fn ddl(sql: &str, dialect: Dialect) -> Ddl {
    Ddl { kind: crate::ddl::parse(sql, dialect).kind, text: one_line(&without_secrets(sql)) }
}

async fn add_transactions(session: &mut Session, threads: &mut Vec<Thread>) -> Result<(), ClusterError> {
    for row in session.query(STUCK_TRANSACTIONS_QUERY).await?.iter() {
        let (id, rolls_back) = (row.get(0)?, row.get(1)?);
        match threads.iter_mut().find(|thread| thread.id == id) {
            Some(thread) => {
                thread.rolls_back |= rolls_back;
                thread.blocked_by.extend(row.get::<Option<u64>>(2)?);
            }
            // TOI also aborts the transactions of idle clients.
            None => threads.push(Thread { id, rolls_back, ..Thread::default() }),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::ServerVersion;

    #[test]
    fn a_password_is_hidden_before_the_statement_is_cut() {
        let sql = format!("CREATE USER app\n IDENTIFIED BY '{}'", "sesame".repeat(30));
        let shown = ddl(&sql, Dialect::new(ServerVersion::new(10, 11, 19))).text;
        assert_eq!(shown, "CREATE USER app IDENTIFIED BY '***'");
    }
}
