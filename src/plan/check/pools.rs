//! Warns of pool connections that a drain would close, or would wait for in vain.

use std::collections::BTreeMap;

use super::{Check, CheckInput, Inspect, Notes, STAGES_BEFORE_RUN};
use crate::plan::AfterDrainTimeout;
use crate::reason_code::ReasonCode;

pub(super) const CHECK: Check = Check {
    name: "pools",
    holds: "No idle connection is seen that a drain would close, or wait for in vain.",
    stages: STAGES_BEFORE_RUN,
    inspect: Inspect::Plan(inspect),
};

fn inspect(input: &CheckInput<'_>, notes: &mut Notes<'_>) {
    let policy = &input.plan.policy;
    if !input.uses_rsu() {
        return;
    }
    if policy.move_pools {
        let saw = "Each drain closes connections that are in use, between two of their transactions (move_pools).";
        let advice = "The next request on each fails, unless the pool tests before every use (docs/deploy/connections.md). \
                      `--method shadow-table` closes none.";
        notes.note(ReasonCode::PoolConnections, None, saw, advice);
        return;
    }
    let stays = match (policy.close_unused, policy.after_drain_timeout) {
        (Some(unused), _) => unused,
        (None, AfterDrainTimeout::Stop) => policy.drain_timeout,
        (None, _) => return,
    };
    let seconds = stays.as_secs().max(1);
    let mut pools: BTreeMap<String, usize> = BTreeMap::new();
    for (_, facts) in input.seen() {
        for one in facts.idle.iter().filter(|one| one.seconds >= seconds && !policy.ignore_users.contains(&one.user)) {
            *pools.entry(format!("{}@{}", one.user, one.host)).or_default() += 1;
        }
    }
    if pools.is_empty() {
        return;
    }
    let count: usize = pools.values().sum();
    let who: Vec<String> = pools.iter().map(|(who, count)| format!("{who} ({count})")).collect();
    let seen = format!("{count} connection(s) have been idle for {seconds} s or longer: {}.", who.join(", "));
    let (means, advice) = if policy.close_unused.is_some() {
        (
            "Such a connection is closed when its node is drained (close_unused), if this account may close it.",
            "A pool that tests it before its next use notices nothing. Without a test the next statement on it fails.",
        )
    } else {
        (
            "A drain waits no longer than that (drain_timeout). If they stay, the run stops at the first node that has one.",
            "Let the pool renew its connections more often than that, or take close_unused = \"never\" out of [policy].",
        )
    };
    notes.note(ReasonCode::PoolConnections, None, format!("{seen} {means}"), advice);
}
