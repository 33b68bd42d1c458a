//! The conversion window: `slave_type_conversions` on all nodes while their schemas differ.

use crate::cluster::{ClusterError, Session, quote_text};
use crate::engine::apply::context::current_pass::CurrentPass;
use crate::engine::apply::context::failed;
use crate::engine::apply::nodes::Nodes;
use crate::engine::runtime::reporter::Reporter;
use crate::event::Event;
use crate::join::join_all;
use crate::run::{Answer, State};

/// Whether two values of `slave_type_conversions` list the same options. The server may reorder them.
pub(crate) fn same_conversions(one: &str, other: &str) -> bool {
    let parts = |text: &str| {
        let mut parts: Vec<String> = text.split(',').map(|part| part.trim().to_uppercase()).collect();
        parts.sort();
        parts
    };
    parts(one) == parts(other)
}

/// A node's `slave_type_conversions`.
pub(crate) async fn read_conversions(session: &mut Session) -> Result<Option<String>, ClusterError> {
    session.query("SELECT @@GLOBAL.slave_type_conversions").await?.scalar()
}

/// Sets `slave_type_conversions` on each node to its entry of `values`. Returns the errors of nodes skipped as unreachable.
async fn set_conversions(nodes: &mut Nodes, values: Vec<String>) -> Result<Vec<String>, ClusterError> {
    let mut left_out = Vec::new();
    for node in 0..nodes.len() {
        if let Err(error) = nodes.observer(node).await {
            left_out.push(error.to_string());
        }
    }
    let observers = nodes.observers.iter_mut().zip(&values);
    let work = observers.filter_map(|(observer, value)| Some((observer.as_mut()?, value))).map(
        |(observer, value)| async move {
            observer.query_all(&format!("SET GLOBAL slave_type_conversions = {}", quote_text(value))).await?;
            let now = read_conversions(observer).await?;
            if same_conversions(&now.unwrap_or_default(), value) {
                Ok(())
            } else {
                Err(ClusterError::Unsupported(format!(
                    "Node {} accepted slave_type_conversions={value}, but shows another value.",
                    observer.node()
                )))
            }
        },
    );
    join_all(work).await.into_iter().collect::<Result<(), _>>()?;
    Ok(left_out)
}

/// The `slave_type_conversions` value that the current pass needs, if any.
pub(crate) fn needed_conversions(pass: CurrentPass<'_>) -> Option<String> {
    let statements = pass.statements();
    statements.iter().find_map(|one| one.conversion_window()).map(|window| window.setting.clone())
}

/// Advice on how to restart a node that is down while the conversion window is open.
pub(crate) fn restart_advice(node: &str, setting: &str) -> String {
    format!(
        " Start {node} with slave_type_conversions={setting} in its option file. Without it, it fails on rows of the other \
         schema (error 1677) and is voted out. If that has happened, stop it and delete its grastate.dat and ddl_recovery.log first."
    )
}

/// Sets the pass's `slave_type_conversions` on every node, and reads it back.
pub(crate) async fn open(nodes: &mut Nodes, pass: CurrentPass<'_>, reporter: &Reporter<'_>, state: &State) -> Answer {
    let Some(setting) = needed_conversions(pass) else {
        return Answer::Failed(failed("The plan names no conversion window."));
    };
    let values = vec![setting.clone(); nodes.len()];
    match set_conversions(nodes, values).await {
        Ok(left_out) if left_out.is_empty() || state.window_may_skip_nodes() => {
            reporter.report(Event::WindowOpened { setting });
            Answer::Done
        }
        // The next survey waits for the unreachable node.
        Ok(left_out) => Answer::Unsure(left_out.join("; ")),
        Err(error) => Answer::Failed(error.into()),
    }
}

/// Restores each node's original `slave_type_conversions`, and reads it back.
pub(crate) async fn close(nodes: &mut Nodes, reporter: &Reporter<'_>, state: &State) -> Answer {
    let values: Vec<String> = state.nodes.iter().map(|node| node.conversions.clone().unwrap_or_default()).collect();
    for node in 0..nodes.len() {
        if let Err(error) = nodes.observer(node).await {
            return Answer::Failed(error.into());
        }
    }
    match set_conversions(nodes, values).await {
        Ok(left_out) if left_out.is_empty() => {
            reporter.report(Event::WindowClosed {});
            Answer::Done
        }
        Ok(left_out) => Answer::Failed(failed(left_out.join("; "))),
        Err(error) => Answer::Failed(error.into()),
    }
}
