//! A roll needs a load balancer to drain: clients that stay on a node in RSU hang in COMMIT for the whole DDL
//! (measured on 10.11.19).

use super::{Check, CheckInput, Inspect, Notes, STAGES_BEFORE_RUN, Verdict};

pub(super) const CHECK: Check = Check {
    name: "balancer",
    holds: "A load balancer is configured, or none is needed.",
    stages: STAGES_BEFORE_RUN,
    inspect: Inspect::Plan(inspect),
};

/// Accepting this code allows a roll without any load balancer.
pub(crate) const NO_BALANCER: &str = "no-balancer";

fn inspect(input: &CheckInput<'_>, notes: &mut Notes<'_>) {
    if input.uses_rsu() && input.balancers == 0 && !input.plan.accepts(NO_BALANCER) {
        notes.add(
            Verdict::Failed,
            None,
            "The plan rolls, and no load balancer is configured: clients would stay on a node while it changes.",
            format!(
                "Add a [[balancer]] to schema.toml. If you move clients away by other means, add --accept \
                 {NO_BALANCER}. The run then waits until the node has no clients."
            ),
        );
    }
}
