//! A node applies no write sets while it runs a statement in RSU. Checks that it has the disk to queue them, and can catch up.

use super::{Check, CheckInput, Finding, Inspect, Notes, STAGES_BEFORE_RUN};
use crate::consent::Risk;
use crate::plan::Plan;
use crate::plan::estimate::catch_up::WriteLoad;
use crate::plan::estimate::rates::as_f64;
use crate::reason_code::ReasonCode;
use crate::text::{seconds, size};

pub(super) const CHECK: Check = Check {
    name: "catch-up",
    holds: "A node catches up soon after its turn.",
    stages: STAGES_BEFORE_RUN,
    inspect: Inspect::Plan(inspect),
};

/// A node's time in RSU, in seconds, below which this check is skipped: the sampled load may just be a burst.
const LONG_RSU_SECONDS: f64 = 30.0;
/// The catch-up time, in seconds, from which a warning is given.
const CATCH_UP_WARNING_SECONDS: f64 = 5.0;

/// The longest time in seconds for which one RSU pass keeps a node from applying write sets; `None` below [`LONG_RSU_SECONDS`].
pub(crate) fn long_turn(plan: &Plan) -> Option<f64> {
    (0..plan.passes.len())
        .map(|pass| plan.node_turn_seconds(pass))
        .reduce(f64::max)
        .filter(|turn| *turn >= LONG_RSU_SECONDS)
}

pub(crate) fn would_never_catch_up(finding: &Finding) -> bool {
    finding.check == CHECK.name && finding.is_obstacle()
}

fn inspect(input: &CheckInput<'_>, notes: &mut Notes<'_>) {
    let Some(away) = long_turn(input.plan) else { return };
    let load = WriteLoad::of(input.nodes);
    let writes = format!("{:.0} write sets ({}) a second", load.write_sets, size(load.bytes as u64));
    let queue = load.bytes * away * input.plan.rates.unwrap_or_default().uncertainty();
    // The queue stays in the write-set cache. What exceeds the ring file goes into page files (gcache.page.*) until it is applied.
    let spills = |gcache: Option<u64>| (queue - as_f64(gcache.unwrap_or(0))).max(0.0) as u64;
    let most = input.seen().map(|(_, facts)| spills(facts.gcache_bytes)).max().unwrap_or(0);
    match load.catch_up_seconds(away) {
        None => notes.harm(
            input.plan,
            Risk::SlowCatchUp,
            format!("At {writes}, a node that is out for {} may never catch up.", seconds(away)),
            "Run it when less is written, unless your nodes apply much faster than that.",
        ),
        Some(time) if time >= CATCH_UP_WARNING_SECONDS || most > 0 => {
            let room =
                if most > 0 { format!(", and up to {} of disk beyond gcache.size", size(most)) } else { String::new() };
            let saw = format!(
                "At {writes}, a node that is out for {} needs about {} to catch up{room}.",
                seconds(away),
                seconds(time)
            );
            notes.note(ReasonCode::CatchUpTime, None, saw, "");
        }
        Some(_) => {}
    }
    let table = super::disk::needed(input.plan);
    for (name, facts) in input.seen() {
        let pages = spills(facts.gcache_bytes);
        if let Some(free) =
            facts.disk_free.as_ref().ok().filter(|free| pages > 0 && **free < table.saturating_add(pages))
        {
            let saw = format!(
                "Node {name} has {} free. The table may need {}, and the write sets that wait {}.",
                size(*free),
                size(table),
                size(pages)
            );
            notes.fail(name, saw, "Make room, or run it when less is written.");
        }
    }
}
