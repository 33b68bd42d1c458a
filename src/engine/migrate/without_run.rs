//! Sends DDL that gets no run, in its safe spelling: that of the fast path, one that fails or changes nothing, and
//! that of a procedure.

use super::tool_session::broken_session_failure;
use crate::cluster::{Connector, Session};
use crate::config::Settings;
use crate::endpoint::{Change, Endpoint, Reply};
use crate::engine::apply::context::tool_request::ClientSession;
use crate::engine::apply::safeguard::speller::{NotDone, Request, Speller};
use crate::failure::Failure;
use crate::ordering::{CLUSTER_HANG, Form, long_hang_warning};
use crate::plan::Plan;

/// A speller for the statements of this plan.
pub(super) fn speller(settings: &Settings, plan: &Plan) -> Speller {
    let mut speller = Speller::new(&settings.journal.database);
    speller.accepts_hang = plan.accepts(CLUSTER_HANG);
    speller
}

/// Sends brief DDL in the client's session. The inner error says why it was not sent.
pub(super) async fn send(
    speller: &mut Speller,
    connector: &Connector,
    endpoint: &Endpoint,
    change: &Change,
    request: Request<'_>,
) -> Result<Result<Reply, Failure>, Failure> {
    let node = endpoint.node();
    let client = ClientSession::new(&node.name, change.backend.clone());
    let mut next = connector.observe(node, async |observer| speller.spell_safely(observer, request).await).await;
    loop {
        let ordered = match next {
            Ok(ordered) => ordered,
            Err(error) => return Ok(Err(error.into())),
        };
        let reply = match ordered.form() {
            None => Some(change.backend.lock().await.ask(&ordered.sql()).await.map_err(broken_session_failure)?),
            Some(Form::Steps { .. }) => None,
            Some(Form::Statement(_)) => match client.execute(&ordered).await {
                Err(NotDone::Failed(error)) if error.code().is_none() => return Err(error.into()),
                _ => client.answer(),
            },
        };
        if let Some(reply) = reply {
            speller.update_graph(request, reply.error.is_none());
            return Ok(Ok(reply));
        }
        next =
            connector.observe(node, async |observer| speller.fall_back_to_written(observer, ordered, "").await).await;
    }
}

/// Refuses the plan of a CALL or a block if its DDL could hang the cluster. The server runs that as it is written.
/// DDL that lasts is a question even beside quiet tables: returns its warning.
pub(super) async fn refuse_hanging_ddl(
    connector: &Connector,
    settings: &Settings,
    endpoint: &Endpoint,
    plan: &Plan,
) -> Result<Option<String>, Failure> {
    const IN_PROCEDURE_REASON: &str = "It stands in a procedure or a block, which `schema apply` can run safely.";
    let mut speller = speller(settings, plan);
    let check = async |observer: &mut Session| {
        let mut warning = None;
        for statement in &plan.statements {
            let request = Request::of_migration(&statement.source.sql, &statement.source);
            let ordered = speller.spell_safely(observer, request).await?;
            if let Some(table) = ordered.exposed_table().filter(|_| statement.outlasts_quiet_time()) {
                warning.get_or_insert_with(|| long_hang_warning(table));
            } else {
                speller.fall_back_to_written(observer, ordered, IN_PROCEDURE_REASON).await?;
            }
            speller.update_graph(request, true);
        }
        Ok(warning)
    };
    Ok(connector.observe(endpoint.node(), check).await?)
}
