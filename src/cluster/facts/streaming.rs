//! Whether clients use streaming replication (`wsrep_trx_fragment_size`).
//!
//! No session can read another's settings, but each node keeps the fragments of open transactions in a table. The IST
//! barrier is streamed too, and must not count.

use std::sync::PoisonError;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::cluster::{ClusterError, Connector, Session};
use crate::server_error;

/// For how long after its last fragment a client is expected to stream again.
pub(crate) const RECENT_STREAMING_WINDOW: Duration = Duration::from_secs(5);
/// A log that was written so shortly before a plan is watched for another write.
const FRESH_WRITE_WINDOW: Duration = Duration::from_secs(2);

const STREAMING_LOG_QUERY: &str = "SELECT EXISTS (SELECT 1 FROM mysql.wsrep_streaming_log), \
    (SELECT GREATEST(0, TIMESTAMPDIFF(SECOND, update_time, NOW())) FROM information_schema.tables \
    WHERE table_schema = 'mysql' AND table_name = 'wsrep_streaming_log')";

/// The streaming log of one node.
#[derive(Clone, Copy, Default)]
pub(crate) struct Log {
    has_fragments: bool,
    /// The time since its last write. The server rounds both moments down to a second.
    age: Option<Duration>,
}

#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Sign {
    None,
    /// The log was written so long ago, perhaps by a barrier.
    Unclear(Duration),
    /// A client has streamed so long ago.
    Streamed(Duration),
}

/// What the logs of the nodes say, if no IST barrier has been written for `since_barrier`.
pub(crate) fn sign_of_streaming(logs: &[Log], since_barrier: Duration) -> Sign {
    let age = logs.iter().filter_map(|log| log.age).min().filter(|age| *age < RECENT_STREAMING_WINDOW);
    let with_fragments = logs.iter().filter(|log| log.has_fragments).count();
    // An open transaction has fragments on all nodes. Old ones on some nodes are what a server bug has left behind.
    if with_fragments > 0 && (with_fragments == logs.len() || age.is_some()) {
        return Sign::Streamed(Duration::ZERO);
    }
    match age {
        Some(age) if age + Duration::from_secs(1) <= since_barrier => Sign::Streamed(age),
        Some(age) => Sign::Unclear(age),
        None => Sign::None,
    }
}

/// For an account that may not read the log, streaming as the server's default stands for an open transaction.
pub(crate) async fn read_log(observer: &mut Session) -> Result<Log, ClusterError> {
    match observer.query(STREAMING_LOG_QUERY).await {
        Ok(rows) => {
            let Some(row) = rows.first() else { return Ok(Log::default()) };
            Ok(Log { has_fragments: row.get(0)?, age: row.get::<Option<u64>>(1)?.map(Duration::from_secs) })
        }
        Err(error) if error.is_denied() => Ok(Log { has_fragments: is_default_on(observer).await?, age: None }),
        Err(error) if error.code() == Some(server_error::NO_SUCH_TABLE) => Ok(Log::default()),
        Err(error) => Err(error),
    }
}

async fn is_default_on(observer: &mut Session) -> Result<bool, ClusterError> {
    Ok(observer.query("SELECT 0 /*M!100402 OR @@GLOBAL.wsrep_trx_fragment_size */").await?.scalar()? == Some(true))
}

/// Whether each client of some node streams as soon as its transaction is large enough.
pub(crate) async fn is_default(connector: &Connector) -> bool {
    connector.observe_all(async |session| is_default_on(session).await).await.contains(&Ok(true))
}

/// A text that changes when the log is written. The time has only whole seconds, and InnoDB resets the counter now and then, so
/// neither would do alone.
pub(crate) async fn log_mark(observer: &mut Session) -> Result<String, ClusterError> {
    const SQL: &str = "SELECT CONCAT_WS(' ', (SELECT UNIX_TIMESTAMP(update_time) FROM information_schema.tables \
        WHERE table_schema = 'mysql' AND table_name = 'wsrep_streaming_log'), (SELECT CONCAT(modified_counter, ' ', num_rows) \
        FROM information_schema.innodb_sys_tablestats WHERE name = 'mysql/wsrep_streaming_log'))";
    Ok(observer.query(SQL).await?.scalar()?.unwrap_or_default())
}

/// Whether clients are streaming now, or by default. It takes up to [`FRESH_WRITE_WINDOW`] where the log has just been written.
///
/// Under `migrate`, the barrier of one statement hides the log from the plan of the next. A recent look then still holds, as it
/// does for the later statements of one run.
pub(crate) async fn is_in_use(connector: &Connector) -> bool {
    if is_default(connector).await {
        return true;
    }
    let last_look = || connector.no_streaming_at.lock().unwrap_or_else(PoisonError::into_inner);
    let (began, has_recent_look) =
        (Instant::now(), last_look().is_some_and(|at| at.elapsed() < RECENT_STREAMING_WINDOW));
    loop {
        let watched = began.elapsed();
        // The preflight reports a node that does not answer.
        let logs =
            Vec::from_iter(connector.observe_all(async |session| read_log(session).await).await.into_iter().flatten());
        match sign_of_streaming(&logs, watched) {
            Sign::Streamed(_) => return true,
            Sign::Unclear(_) if has_recent_look => return false,
            Sign::Unclear(age) if age < FRESH_WRITE_WINDOW => sleep(Duration::from_millis(100)).await,
            Sign::Unclear(_) | Sign::None => {
                *last_look() = Some(Instant::now());
                return false;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_is_told_from_a_barrier_and_from_leftovers() {
        let seconds = Duration::from_secs;
        let log = |has_fragments, age: Option<u64>| Log { has_fragments, age: age.map(seconds) };
        for (logs, since_barrier, expected) in [
            ([log(false, None), log(false, None)], 60, Sign::None),
            ([log(false, Some(5)), log(false, Some(6))], 60, Sign::None),
            ([log(true, Some(900)), log(true, Some(900))], 0, Sign::Streamed(seconds(0))),
            ([log(true, Some(0)), log(false, Some(0))], 0, Sign::Streamed(seconds(0))),
            ([log(true, Some(900)), log(false, Some(900))], 60, Sign::None),
            ([log(false, Some(3)), log(false, Some(2))], 3, Sign::Streamed(seconds(2))),
            ([log(false, Some(3)), log(false, Some(2))], 2, Sign::Unclear(seconds(2))),
        ] {
            assert_eq!(sign_of_streaming(&logs, seconds(since_barrier)), expected);
        }
    }
}
