//! Sends DDL that gets no run, in its safe spelling: that of the fast path, one that fails or changes nothing, and
//! that of a procedure.

use std::collections::BTreeSet;

use super::tool_session::broken_session_failure;
use crate::cluster::{ClusterError, Connector, Session};
use crate::config::Settings;
use crate::consent::Question;
use crate::endpoint::{Change, Endpoint, Reply};
use crate::engine::apply::context::tool_request::ClientSession;
use crate::engine::apply::safeguard::speller::{NotDone, Request, Speller};
use crate::engine::apply::safeguard::write_hold::{Exposed, WriteHold};
use crate::failure::Failure;
use crate::ordering::{Form, can_hang, long_hang_warning};
use crate::plan::{NewTables, Plan};
use crate::sql::TableName;

/// Asks whether a statement may be sent although the writes to its connected tables cannot be held, for this cause.
pub(super) type MayHang<'a> = &'a dyn Fn(String) -> Result<(), Question>;

/// Sends brief DDL in the client's session. The inner error says why it was not sent.
pub(super) async fn send(
    speller: &mut Speller,
    connector: &Connector,
    endpoint: &Endpoint,
    change: &Change,
    request: Request<'_>,
    may_hang: MayHang<'_>,
) -> Result<Result<Reply, Failure>, Failure> {
    let node = endpoint.node();
    let client = ClientSession::new(&node.name, change.backend.clone());
    let mut ordered =
        match connector.observe(node, async |observer| speller.spell_safely(observer, request).await).await {
            Ok(ordered) => ordered,
            Err(error) => return Ok(Err(error.into())),
        };
    loop {
        let reply = match ordered.form() {
            None => {
                let hold = match hold_writes(connector, ordered.exposed.clone(), may_hang).await {
                    Ok(hold) => hold,
                    Err(error) => return Ok(Err(error.into())),
                };
                let sent = async { change.backend.lock().await.ask(&ordered.sql()).await };
                Some(Box::pin(hold.during(sent)).await.map_err(broken_session_failure)?)
            }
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
        ordered = speller.fall_back_to_written(ordered, "");
    }
}

pub(super) async fn hold_writes(
    connector: &Connector,
    exposed: Exposed,
    may_hang: MayHang<'_>,
) -> Result<WriteHold, ClusterError> {
    match lock(connector, exposed).await {
        Err(ClusterError::WouldHang(cause)) => {
            may_hang(cause)?;
            lock(connector, Exposed::default()).await
        }
        held => held,
    }
}

async fn lock(connector: &Connector, exposed: Exposed) -> Result<WriteHold, ClusterError> {
    let mut hold = Box::pin(WriteHold::open(connector, connector.nodes(), exposed)).await?;
    if let Err(error) = Box::pin(hold.lock()).await {
        hold.close().await;
        return Err(error);
    }
    Ok(hold)
}

/// What keeps the DDL of a CALL or a block from hanging the cluster. The server runs that DDL as it is written.
pub(super) enum CallProtection {
    Hold(Exposed),
    /// Nothing does, for this reason.
    None(String),
}

/// `can_hold`: the caller sends the CALL itself. Nobody writes yet to the tables that the migration has made (`new`).
pub(super) async fn protection_of_call(
    connector: &Connector,
    settings: &Settings,
    endpoint: &Endpoint,
    (plan, new): (&Plan, Option<&NewTables>),
    can_hold: bool,
) -> Result<CallProtection, Failure> {
    const IN_PROCEDURE_REASON: &str = "It stands in a procedure or a block, which `schema apply` can run safely.";
    let mut speller = Speller::new(&settings.journal.database);
    let check = async |observer: &mut Session| {
        let (mut exposed, mut written, mut before) = (BTreeSet::new(), BTreeSet::new(), None);
        for statement in &plan.statements {
            let request = Request::of_migration(&statement.source.sql, &statement.source);
            let ordered = speller.spell_safely(observer, request).await?;
            if let Some(table) = ordered.unordered().first().filter(|_| statement.outlasts_quiet_time()) {
                return Ok(CallProtection::None(long_hang_warning(table)));
            }
            exposed.extend(ordered.unordered().iter().cloned());
            if can_hang(statement.effect.kind) {
                let graph = speller.graph(observer).await?;
                before.get_or_insert_with(|| graph.table_names().clone());
            }
            written.extend(speller.update_graph(request, true));
        }
        let Some(before) = before else { return Ok(CallProtection::Hold(Exposed::default())) };
        exposed.retain(|table| before.contains(table) && !new.is_some_and(|new| new.contains(table)));
        let graph = speller.graph(observer).await?;
        let row_changes = plan.statements.iter().filter(|it| it.rows().is_some());
        let targets = row_changes
            .flat_map(|it| it.effect.names.iter().chain(&it.effect.tables))
            .map(|table| graph.server.fold(table.clone()));
        written.extend(graph.written_with(targets.collect()));
        // The procedure itself would wait for a hold on a table that it changes.
        if let Some(table) = exposed.iter().find(|table| !can_hold || written.contains(*table)) {
            return Ok(CallProtection::None(long_hang_warning(table)));
        }
        let tables: Vec<TableName> = exposed.into_iter().collect();
        Ok(CallProtection::Hold(Exposed { tables, why: IN_PROCEDURE_REASON.to_owned() }))
    };
    Ok(connector.observe(endpoint.node(), check).await?)
}
