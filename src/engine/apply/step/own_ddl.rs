//! The DDL that this program writes for a pass, in TOI, with its outcome as the answer of an action.

use std::time::Duration;

use tokio::time::sleep;

use crate::cluster::ClusterError;
use crate::engine::apply::context::Context;
use crate::engine::apply::context::current_pass::CurrentPass;
use crate::engine::apply::nodes::Nodes;
use crate::engine::apply::safeguard::speller::Request;
use crate::engine::apply::sender::toi::{LastCheck, ToiStatement};
use crate::run::{Answer, Fault, FaultKind};
use crate::sql::SessionSetup;

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Sends the statement of this program's own that makes or undoes the pass's change.
pub(crate) async fn send(
    cx: &mut Context<'_>,
    setup: &SessionSetup,
    sql: &str,
    last_check: Option<&dyn LastCheck>,
) -> Answer {
    deliver(cx, ToiStatement { is_decisive: true, last_check, ..own(cx.pass, setup, sql) }).await
}

/// Like [`send`] but without events, for a statement that only prepares or cleans up.
pub(crate) async fn send_quietly(cx: &mut Context<'_>, setup: &SessionSetup, sql: &str) -> Answer {
    deliver(cx, own(cx.pass, setup, sql)).await
}

/// This program's own SQL, which may quote the statement of the pass.
fn own<'s, 'p: 's>(pass: CurrentPass<'p>, setup: &'s SessionSetup, sql: &'s str) -> ToiStatement<'s> {
    let request = Request { source: pass.statement(0).map(|statement| &statement.source), ..Request::own(sql) };
    ToiStatement { request, number: pass.first_index(), ..ToiStatement::own(setup, sql) }
}

pub(crate) async fn deliver(cx: &mut Context<'_>, statement: ToiStatement<'_>) -> Answer {
    let (number, is_helper) = (statement.number, statement.request.is_own && statement.last_check.is_none());
    let sent = cx.sender().in_toi(statement).await;
    // The end of the run repeats this, and reports an error.
    let _ = cx.sender().drop_discarded().await;
    match sent.map_err(|error| error.answer(number)) {
        Ok(()) => Answer::Done,
        // Before a statement of its own, the run may have made something that it must remove.
        Err(Answer::Failed(fault)) if is_helper => Answer::Failed(Fault { kind: FaultKind::Failed, ..fault }),
        Err(answer) => answer,
    }
}

/// Waits until no node runs a statement whose text contains `name`, such as DDL that a killed run left running.
pub(crate) async fn wait_for_statements_naming(nodes: &mut Nodes, name: &str) -> Result<(), ClusterError> {
    const RUNNING: &str =
        "SELECT 1 FROM information_schema.processlist WHERE LOCATE(?, info) > 0 AND id <> CONNECTION_ID() LIMIT 1";
    for node in 0..nodes.len() {
        while !nodes.observer(node).await?.query_with(RUNNING, (name,)).await?.is_empty() {
            sleep(POLL_INTERVAL).await;
        }
    }
    Ok(())
}
