//! TOI: a statement for all nodes at once.
//!
//! A node that ignored the statement differs from one that is only slower: the slower one has the statement in its process list
//! (an applier, with the command `Sleep`), or its `wsrep_last_committed` is behind. The server's answer is final, even if a node
//! is unreachable afterwards.
//!
//! The cost of an inverse is not estimated. So a rollback in TOI is sent with `ALGORITHM=NOCOPY`, or `INSTANT` where it adds an
//! index or constraint, and the server refuses what costs more. An inverse that copies partitions is not sent.

use crate::engine::apply::context::migration_session::TEXT_NOT_JOURNALED;
use crate::engine::apply::context::{Context, failed};
use crate::engine::apply::safeguard::speller::Request;
use crate::engine::apply::sender::toi_session::Via;
use crate::engine::apply::sender::toi_statement::ToiStatement;
use crate::engine::apply::step::triggers;
use crate::plan::PlannedStatement;
use crate::run::{Answer, Direction, Fault, FaultKind};
use crate::server_error;

/// ER_ALTER_OPERATION_NOT_SUPPORTED and the same with a reason: the server would need a more expensive ALGORITHM than the one
/// that was asked for.
const TOO_EXPENSIVE: [u16; 2] =
    [server_error::ALTER_OPERATION_NOT_SUPPORTED, server_error::ALTER_OPERATION_NOT_SUPPORTED_REASON];

/// The fault for a rollback that would rewrite rows. It is not sent in TOI, where it would stall all writes.
fn too_expensive(statement: usize, sql: &str, why: &str) -> Fault {
    Fault::new(
        FaultKind::Refused,
        format!(
            "Statement {statement} was not undone: its inverse changes the rows of the table, all writes of the \
             cluster would wait meanwhile, and it cannot be stopped. The inverse is: {sql} ({why})"
        ),
    )
}

/// Sends the statement, or its inverse, from the writer.
pub(crate) async fn run(cx: &mut Context<'_>, direction: Direction) -> Answer {
    let Some((planned, (statement, sql, before))) = cx.pass.statement(0).zip(cx.pass.sql_to_send(0, direction)) else {
        return Answer::Failed(failed(TEXT_NOT_JOURNALED));
    };
    if planned.effect.kind.is_of_trigger()
        && let Some(answer) = triggers::on_each_node(cx, statement, &sql, &before).await
    {
        return answer;
    }
    if direction == Direction::Forward {
        let via = cx.request.client.clone().map_or(Via::Migration, Via::Client);
        let change = of_migration(planned, via);
        return change.answer(cx.sender().in_toi(&change).await);
    }
    let back = planned.rollback.as_ref();
    let Some(cheap) = back.and_then(|way| way.cheap(cx.plan.dialect())) else {
        return Answer::Failed(too_expensive(statement, &sql, "it copies rows"));
    };
    cx.hint(format!("Undoing statement {statement} on all nodes at once."));
    let inverse = ToiStatement::of_pass(cx.pass, &before, &cheap).decisive();
    match inverse.answer(cx.sender().in_toi(&inverse).await) {
        Answer::Failed(fault) if fault.error.as_ref().is_some_and(|(code, _)| TOO_EXPENSIVE.contains(code)) => {
            Answer::Failed(too_expensive(statement, &sql, &fault.text))
        }
        answer => answer,
    }
}

/// Sends a statement of a batch, and does not wait for the other nodes.
pub(super) async fn send_in_batch(cx: &mut Context<'_>, statement: &PlannedStatement) -> Answer {
    let change = of_migration(statement, Via::Batch(statement));
    let answer = change.answer(cx.sender().in_toi(&change).await);
    if let (Some(open), Answer::Done) = (&mut cx.session.open, &answer) {
        // No statement of a batch drops the default database.
        open.database.clone_from(&statement.source.database);
    }
    answer
}

fn of_migration<'s>(planned: &'s PlannedStatement, via: Via<'s>) -> ToiStatement<'s> {
    ToiStatement {
        request: Request {
            former_writers: &planned.rehearsal.former_writers,
            ..Request::of_migration(&planned.execute, &planned.source)
        },
        via,
        number: planned.index,
        is_decisive: true,
        must_rename: planned.drops_node_by_node(),
        last_check: None,
    }
}
