//! Plans one statement of a tool, alone, and says what the plan warns of. The real run and the dry run both do it here.

use std::time::Duration;

use super::question::Terms;
use super::tool_session::ToolSession;
use crate::cluster::Connector;
use crate::config::Settings;
use crate::ddl::Reason;
use crate::engine::planner::{self, Carried, Planned, Request};
use crate::engine::runtime::replicas::findings::on_readers;
use crate::failure::Failure;
use crate::migration::Text;
use crate::plan::check::Finding;
use crate::plan::{Method, Override, Plan, ROWS_UNCHECKED, WRITE_STALL};
use crate::report::warnings;

/// The timeout for row checks in the first, quick plan of a statement.
const QUICK_ROW_CHECK_TIMEOUT: Duration = Duration::from_secs(1);

/// The request for a statement in the tool's session.
pub(super) fn request_for(session: &ToolSession, sql: &str) -> Request {
    Request::new(vec![Text::new(Text::OF_A_TOOL, session.script(sql))], session.database.clone())
}

/// Plans the statement `id` with the consents given for it. With facts `carried` over from the statement before, it tries a quick
/// plan first, which suffices if the method is TOI.
pub(super) async fn plan_alone(
    connector: &Connector,
    settings: &Settings,
    terms: &Terms,
    carried: &mut Option<Carried>,
    id: &str,
    request: Request,
) -> Result<Planned, Failure> {
    let accepted = terms.for_all().chain(terms.for_one(id)).map(ToOwned::to_owned).collect();
    let request = Request { accepted, wanted: terms.wanted, ..request };
    connector.keep_sessions();
    if let Some(facts) = carried.take() {
        // Do not accept unchecked rows in the quick plan: slow row checks are left to the full plan.
        let accepted = request.accepted.iter().filter(|code| *code != ROWS_UNCHECKED).cloned().collect();
        let quick =
            Request { carried: Some(facts), accepted, check_timeout: QUICK_ROW_CHECK_TIMEOUT, ..request.clone() };
        let mut planned = planner::plan(connector, settings, &quick).await?;
        (planned.plan.accepted, planned.plan.check_timeout) = (request.accepted.clone(), Some(request.check_timeout));
        // Methods other than TOI depend on the clients' write load, which only the full plan measures.
        if runs_wholly_in_toi(&planned.plan) {
            *carried = Some(facts);
            return Ok(planned);
        }
    }
    let mut planned = planner::plan(connector, settings, &request).await?;
    planned.findings.extend(on_readers(&planned.plan, &[], connector).await);
    *carried = planned.plan.rates.filter(|_| runs_wholly_in_toi(&planned.plan)).map(|rates| Carried { rates });
    // Force TOI only as the last resort: a roll may have become possible since the stall was accepted.
    let may_stall = request.wanted == Override::Auto && terms.for_one(id).any(|code| code == WRITE_STALL);
    if may_stall && planned.plan.refused().next().is_some() {
        return planner::plan(connector, settings, &Request { wanted: Override::Toi, ..request }).await;
    }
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
