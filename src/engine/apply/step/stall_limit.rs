//! Keeps a statement out of TOI if its table has grown so much since the plan was made that it would break `max_stall`,
//! and says where a run has broken it all the same.

use std::time::Duration;

use crate::cluster::facts::{Tables, tables};
use crate::consent::{Risk, Subject};
use crate::engine::apply::context::{Context, answer_for_error};
use crate::engine::apply::nodes::Nodes;
use crate::plan::{Method, Plan};
use crate::run::{Answer, Fault, FaultKind};
use crate::text::seconds;

/// Estimates the TOI stall again from the current table sizes, and refuses the statement if growth has put it over `max_stall`.
pub(crate) async fn check(cx: &mut Context<'_>) -> Result<(), Answer> {
    let Some(statement) = cx.pass.statement(0).filter(|one| one.method() == Method::Toi) else { return Ok(()) };
    let (Some(model), Some(planned), Some(rates)) =
        (statement.stall_model(), statement.estimate.stall_seconds, cx.plan.rates)
    else {
        return Ok(());
    };
    let seen = async { tables(cx.nodes.writer_observer().await?, Tables::Named(&statement.effect.names)).await };
    let seen = seen.await.map_err(answer_for_error)?;
    let sizes =
        seen.tables.into_values().map(|facts| facts.of_partitions(&statement.effect.partitions).unwrap_or(facts));
    let Some(stall) =
        model.excessive_stall_seconds(Vec::from_iter(sizes).iter(), planned, &rates, cx.plan.policy.max_stall)
    else {
        return Ok(());
    };
    cx.outgrown = true;
    let text = format!(
        "Statement {} was not sent. Its table has grown since the plan was made, so it would stop all writes for about {}; \
         max_stall is {}. A new plan chooses another method: end this run with `schema abort` if it is still open, and apply \
         the statements that are left.",
        statement.index,
        seconds(stall),
        seconds(cx.plan.policy.max_stall.as_secs_f64())
    );
    Err(Answer::Failed(Fault::new(FaultKind::Refused, text)))
}

/// The sentences for a run whose longest statement in TOI has exceeded `max_stall`, without the user's consent.
pub(crate) fn overrun(nodes: &Nodes, plan: &Plan) -> Option<String> {
    /// An instant statement can take so long, and no other method would help.
    const UNAVOIDABLE: Duration = Duration::from_millis(100);
    let ((stall, number), limit) = (nodes.sender.longest_stall, plan.policy.max_stall);
    let statement = plan.statement(number);
    let subject = statement.map_or(Subject::CLUSTER, |statement| statement.source.subject());
    if stall <= limit.max(UNAVOIDABLE) || plan.accepted.allows(Risk::WriteStall, &subject) {
        return None;
    }
    let remedy = match statement.and_then(|it| it.stall_model()) {
        Some(_) => "`schema plan --calibrate` corrects later estimates, and `--method shadow-table` avoids the stall.",
        None => "That step moves no rows, so look for an overloaded node or a slow disk.",
    };
    Some(format!(
        "Writes waited {} for {} in TOI, longer than max_stall ({}). {remedy}",
        seconds(stall.as_secs_f64()),
        statement.map_or_else(|| "a step of the run".to_owned(), |it| format!("statement {}", it.index)),
        seconds(limit.as_secs_f64())
    ))
}
