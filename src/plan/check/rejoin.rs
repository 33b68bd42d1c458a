//! A node that restarts during a conversion window has lost `slave_type_conversions`. It applies what it has missed before anybody
//! can set it again, fails with error 1677, and is voted out (measured on 10.11.19). Only its option file prevents that.

use super::{Check, CheckInput, Inspect, Notes, STAGES_BEFORE_RUN};
use crate::consent::Risk;

pub(super) const CHECK: Check = Check {
    name: "rejoin",
    holds: "A node that restarts during the run can join again.",
    stages: STAGES_BEFORE_RUN,
    inspect: Inspect::Plan(inspect),
};

fn inspect(input: &CheckInput<'_>, notes: &mut Notes<'_>) {
    let is_set = |setting: &str| {
        let has = |there: &str| setting.split(',').all(|word| there.split(',').any(|one| one == word));
        input.seen().all(|(_, facts)| facts.global("slave_type_conversions").is_some_and(has))
    };
    let mut windows =
        input.plan.needs().filter_map(|needs| needs.window).map(|(index, window)| (index, &window.setting));
    if let Some((index, setting)) = windows.find(|(_, setting)| !is_set(setting)) {
        let saw = format!(
            "A node that restarts while statement {index} rolls is voted out: it lacks slave_type_conversions."
        );
        let advice = format!(
            "To prevent that, put slave_type_conversions={setting} into each node's option file until the run ends, and SET GLOBAL it."
        );
        notes.harm(input.plan, Risk::ConversionWindow, saw, &advice);
    }
}
