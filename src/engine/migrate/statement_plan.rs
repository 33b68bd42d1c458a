//! Plans one statement of a tool, alone, and says what the plan warns of. The real run and the dry run both do it here.

use std::time::Duration;

use super::question::{StatementName, Terms};
use super::tool_session::ToolSession;
use crate::cluster::Connector;
use crate::config::Settings;
use crate::consent::{Risk, WrittenAnswer};
use crate::ddl::Reason;
use crate::engine::planner::{self, Carried, Planned, Request};
use crate::engine::runtime::replicas::findings::on_readers;
use crate::failure::Failure;
use crate::migration::Text;
use crate::plan::check::Finding;
use crate::plan::{Method, Plan};
use crate::report::warnings;

/// The timeout for row checks in the first, quick plan of a statement.
const QUICK_ROW_CHECK_TIMEOUT: Duration = Duration::from_secs(1);

/// The request for a statement in the tool's session. The planner reads its `answers` as it does in a file.
pub(super) fn request_for(session: &ToolSession, sql: &str, answers: &[WrittenAnswer]) -> Request {
    let comments = String::from_iter(answers.iter().map(|answer| format!("\n{answer}\n")));
    Request::new(vec![Text::new(Text::OF_A_TOOL, session.script(&(comments + sql)))], session.database.clone())
}

/// Plans a statement with the answers given for it. With facts `carried` over from the statement before, it tries a quick
/// plan first, which suffices if the method is TOI.
pub(super) async fn plan_alone(
    connector: &Connector,
    settings: &Settings,
    terms: &Terms,
    carried: &mut Option<Carried>,
    name: &StatementName<'_>,
    request: Request,
) -> Result<Planned, Failure> {
    let consent = terms.consent.for_run_of(&name.id, name.repeats.as_deref());
    let request = Request { consent, wanted: terms.wanted, ..request };
    connector.keep_sessions();
    if let Some(facts) = carried.take() {
        // Do not accept unchecked rows in the quick plan: slow row checks are left to the full plan.
        let consent = request.consent.clone().without(Risk::RowsUnchecked);
        let quick =
            Request { carried: Some(facts), consent, check_timeout: QUICK_ROW_CHECK_TIMEOUT, ..request.clone() };
        let mut planned = planner::plan(connector, settings, &quick).await?;
        (planned.plan.accepted, planned.plan.check_timeout) = (request.consent.clone(), Some(request.check_timeout));
        // Methods other than TOI depend on the clients' write load, which only the full plan measures.
        if runs_wholly_in_toi(&planned.plan) {
            *carried = Some(facts);
            return Ok(planned);
        }
    }
    let mut planned = planner::plan(connector, settings, &request).await?;
    planned.findings.extend(on_readers(&planned.plan, &[], connector).await);
    *carried = planned.plan.rates.filter(|_| runs_wholly_in_toi(&planned.plan)).map(|rates| Carried { rates });

    Ok(planned)
}

fn runs_wholly_in_toi(plan: &Plan) -> bool {
    plan.statements.iter().all(|statement| statement.idle || statement.method() == Method::Toi)
}

/// The warnings of a plan. Nobody sees the plan itself.
pub(super) fn warnings_of(plan: &Plan, findings: &[Finding]) -> Vec<Reason> {
    let all = warnings::check_warnings(findings).into_iter().chain(warnings::statement_warnings(plan));
    let reason =
        |it: Finding| Reason { code: it.check, text: format!("{} {}", it.saw, it.advice).trim_end().to_owned() };
    all.map(reason).collect()
}
