//! A roll needs a load balancer to drain: clients that stay on a node in RSU hang in COMMIT for the whole DDL
//! (measured on 10.11.19).

use super::{Check, CheckInput, Finding, Inspect, Notes, STAGES_BEFORE_RUN};
use crate::consent::{Question, Risk, Subject};

pub(super) const CHECK: Check = Check {
    name: "balancer",
    holds: "A load balancer is configured, or none is needed.",
    stages: STAGES_BEFORE_RUN,
    inspect: Inspect::Plan(inspect),
};

fn inspect(input: &CheckInput<'_>, notes: &mut Notes<'_>) {
    if input.uses_rsu() && input.balancers == 0 {
        let saw = "The plan rolls, and no load balancer is configured: clients would stay on a node while it changes.";
        let safer = "Add a [[balancer]] to schema.toml. Without one, the run waits until each node has no clients.";
        let question = Question::new(Risk::NoBalancer, &Subject::CLUSTER, saw).safer(safer);
        notes.findings.extend(Finding::unless_answered(CHECK.name, input.plan, question));
    }
}
