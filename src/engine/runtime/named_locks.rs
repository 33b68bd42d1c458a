//! Finds the clients that hold a lock by GET_LOCK. Such a lock ends with its connection, and counts only on its node. So a drain would
//! let a second job take it while the first still works.

use crate::cluster::{ClusterError, Rows, Session};
use crate::server_error;

const BY_PLUGIN: &str = "SELECT thread_id FROM information_schema.metadata_lock_info \
                         WHERE lock_type = 'User lock' AND table_schema NOT LIKE 'galera_schema%'";
/// The row with 0 shows that the instrument is on.
const BY_INSTRUMENT: &str = "SELECT 0 FROM performance_schema.setup_instruments \
                             WHERE name = 'wait/lock/metadata/sql/mdl' AND enabled = 'YES' UNION ALL \
                             SELECT processlist_id FROM performance_schema.metadata_locks JOIN performance_schema.threads \
                             ON thread_id = owner_thread_id WHERE object_type = 'USER LEVEL LOCK' \
                             AND CONCAT_WS('', object_schema, object_name) NOT LIKE 'galera_schema%'";

/// The threads of a node that hold a named lock of an application; `None` if the server does not show that.
pub(crate) async fn holders(session: &mut Session) -> Result<Option<Vec<u64>>, ClusterError> {
    if let Some(rows) = if_shown(session.query(BY_PLUGIN).await)? {
        return rows.column().map(Some);
    }
    let Some(rows) = if_shown(session.query(BY_INSTRUMENT).await)? else { return Ok(None) };
    let mut threads: Vec<u64> = rows.column()?;
    let is_shown = threads.contains(&0);
    threads.retain(|thread| *thread != 0);
    Ok(is_shown.then_some(threads))
}

/// `None` if the server lacks the table, or hides it from this account. After any other error a holder may be there.
fn if_shown(answer: Result<Rows, ClusterError>) -> Result<Option<Rows>, ClusterError> {
    match answer {
        Err(error) if error.is_denied() || error.is_missing_table() => Ok(None),
        Err(error) if error.code() == Some(server_error::UNKNOWN_TABLE) => Ok(None),
        answer => answer.map(Some),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_query_that_fails_does_not_mean_that_locks_are_hidden() {
        for (code, is_hidden) in [(1109, true), (1146, true), (1142, true), (1317, false), (1047, false)] {
            let (node, sqlstate, message) = Default::default();
            let answer = if_shown(Err(ClusterError::Server { node, code, sqlstate, message, grant: None }));
            assert_eq!(matches!(answer, Ok(None)), is_hidden, "{code}");
        }
    }
}
