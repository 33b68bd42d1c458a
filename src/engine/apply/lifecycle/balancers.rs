//! Opens and checks the load balancers before a run that drains nodes.

use crate::balancer::Fleet;
use crate::cluster::Connector;
use crate::config::Settings;
use crate::consent::{Question, Risk, Subject};
use crate::engine::runtime::away;
use crate::failure::Failure;
use crate::plan::Plan;

/// Opens the balancers and, if the plan drains nodes, checks them and sorts the plan's nodes into the best drain order. Changes
/// nothing in the cluster. Fails if a balancer is unusable or a consent is missing.
pub async fn balancers(plan: &mut Plan, connector: &Connector, settings: &Settings) -> Result<Fleet, Failure> {
    let fleet = away::fleet(&settings.balancers, connector, plan.policy.min_serving)?;
    if check_if_draining(plan, &fleet, None).await? {
        plan.nodes = fleet.order(&plan.nodes).await?;
    }
    Ok(fleet)
}

/// Checks the balancers if the plan drains nodes, and returns whether it does. `way_out` takes the place of a question.
pub(crate) async fn check_if_draining(plan: &Plan, fleet: &Fleet, way_out: Option<&str>) -> Result<bool, Failure> {
    let rolls = plan.rolls();
    if rolls {
        if let Some(text) = fleet.why_consent_is_needed()
            && let Err(question) = plan.accepted.require(Question::new(Risk::NoBalancer, &Subject::CLUSTER, text))
        {
            return Err(match way_out {
                Some(way_out) => Failure::unanswered(question).without_advice().0.hint(way_out),
                None => Failure::unanswered(question),
            });
        }
        fleet.check().await?;
    }
    Ok(rolls)
}
