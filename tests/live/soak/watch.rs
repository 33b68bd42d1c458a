//! Notices that a cluster under load hangs or has lost a node, and collects what explains it.

use std::time::{Duration, Instant};

use galera_schema::sandbox::{Node, Sandbox};
use mysql_async::prelude::Queryable;
use tokio::time::{sleep, timeout};

use crate::support::error_logs::ErrorLogs;

/// A node hangs when it has committed nothing for so long, although clients write.
const HANG: Duration = Duration::from_secs(30);
/// A node that hangs may not answer at all.
const ANSWER: Duration = Duration::from_secs(5);
const LOG_LINES: usize = 25;

/// Runs `work` until it ends or the cluster comes to harm. An error ends with the nodes' process lists and logs.
pub async fn watched<T>(sandbox: &Sandbox, work: impl Future<Output = Result<T, String>>) -> Result<T, String> {
    // It lives until the process lists are read: they should show the program's sessions.
    let mut work = std::pin::pin!(work);
    let ended = tokio::select! {
        ended = &mut work => ended,
        harm = harm(sandbox) => Err(harm),
    };
    // An incident explains whatever else went wrong.
    let mut why = match (ErrorLogs::of(sandbox).new_incidents().first(), ended) {
        (Some(incident), _) => incident.to_string(),
        (None, Err(why)) => why,
        (None, Ok(done)) => return Ok(done),
    };
    for node in sandbox.nodes() {
        let threads = timeout(ANSWER, process_list(node)).await.ok().flatten().unwrap_or("no answer".into());
        why += &format!("\n--- {0}: process list\n{threads}\n--- {0}: error log\n{1}", node.name(), log_lines(node));
    }
    Err(why)
}

/// Ends only when something is wrong, and says what.
async fn harm(sandbox: &Sandbox) -> String {
    let mut logs = ErrorLogs::of(sandbox);
    let mut last_commits = vec![(String::new(), Instant::now()); sandbox.nodes().len()];
    loop {
        sleep(Duration::from_secs(1)).await;
        if let Some(incident) = logs.new_incidents().first() {
            return incident.to_string();
        }
        for (node, (position, since)) in sandbox.nodes().iter().zip(&mut last_commits) {
            if !node.is_running() {
                return format!("{} is lost: its server has ended.", node.name());
            }
            if let Ok(Ok(Some(now))) = timeout(ANSWER, node.status("wsrep_last_committed")).await
                && now != *position
            {
                (*position, *since) = (now, Instant::now());
            } else if has_its_turn(node).await {
                *since = Instant::now();
            } else if since.elapsed() > HANG {
                return format!("The cluster hangs: {} has committed nothing for {} s.", node.name(), HANG.as_secs());
            }
        }
    }
}

/// A node in a roll commits nothing while it builds an index, which takes minutes on a large table.
async fn has_its_turn(node: &Node) -> bool {
    let state = timeout(ANSWER, node.status("wsrep_local_state_comment")).await;
    matches!(state, Ok(Ok(Some(state))) if state == "Donor/Desynced")
}

async fn process_list(node: &Node) -> Option<String> {
    // No state shows a wait for a row lock, and its holder may be idle.
    let sql = "SELECT CONCAT_WS(' | ', id, user, time, state, LEFT(info, 400), CONCAT('trx ', trx_id, ' ', trx_state), \
               CONCAT('blocked by trx ', blocking_trx_id)) FROM information_schema.processlist \
               LEFT JOIN information_schema.innodb_trx ON trx_mysql_thread_id = id \
               LEFT JOIN information_schema.innodb_lock_waits ON requesting_trx_id = trx_id \
               WHERE id <> CONNECTION_ID() AND (command <> 'Sleep' OR user = 'system user' OR trx_id > 0) ORDER BY id";
    let threads: Vec<String> = node.connect().await.ok()?.query(sql).await.ok()?;
    Some(threads.join("\n"))
}

/// The lines around the first sign of trouble, or else the last ones. A node that leaves writes hundreds more.
fn log_lines(node: &Node) -> String {
    let log = std::fs::read(node.error_log()).unwrap();
    let log = String::from_utf8_lossy(&log);
    let since_start = log.split_once("Synchronized with group").map_or(&*log, |(_, rest)| rest);
    let lines: Vec<&str> = since_start.lines().filter(|line| !line.contains("Aborted connection")).collect();
    let signs = ["BF-BF", "BF applier", "[ERROR] Slave SQL", "got signal"];
    let from = match lines.iter().position(|line| signs.iter().any(|sign| line.contains(sign))) {
        Some(first) => first.saturating_sub(3),
        None => lines.len().saturating_sub(LOG_LINES),
    };
    lines[from..lines.len().min(from + LOG_LINES)].join("\n")
}
