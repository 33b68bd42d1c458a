//! The statements that a killed run, or an action that was dropped, has left running on the nodes.

use std::time::Duration;

use crate::cluster::{ClusterError, quote_text};
use crate::engine::apply::nodes::Nodes;
use crate::engine::apply::safeguard::send_error::SendError;
use crate::engine::runtime::node_state::ddl_condition_or;
use crate::engine::runtime::process_list::RunningStatement;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Waits until no node runs a statement of this program that contains `name`.
///
/// A client's statement can contain any text. So only DDL counts, and what the run's own account writes or locks.
pub(crate) async fn wait_for_statements_naming(nodes: &mut Nodes, name: &str) -> Result<(), SendError> {
    let writes = ddl_condition_or(&["insert", "replace", "update", "delete", "lock", "flush", "analyze"]);
    let query = RunningStatement::query(&format!(
        "LOCATE({}, INFO) > 0 AND ({} OR USER = SUBSTRING_INDEX(USER(), '@', 1) AND {writes})",
        quote_text(name),
        ddl_condition_or(&[])
    ));
    for node in 0..nodes.len() {
        let mut wait = None;
        while let Some(running) = RunningStatement::read(nodes.observer(node).await?, &query).await?.pop() {
            let what = || format!("{} to end on node {}", running.describe(), nodes.name(node));
            let wait = wait.get_or_insert_with(|| nodes.wait_for(what(), nodes.patience));
            if let Err(why) = wait.pause(POLL_INTERVAL).await {
                nodes.mode.check_stop()?;
                let text = format!(
                    "{why} It may belong to this run. Let it end, or kill it, before you resume or abort the run."
                );
                return Err(ClusterError::Unsupported(text).into());
            }
        }
    }
    Ok(())
}
