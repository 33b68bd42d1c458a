//! Checks for full row images. The rules for replicating between the old and the new schema hold only for whole rows.

use super::{ALL_STAGES, Check, CheckInput, Inspect, Notes};

pub(super) const CHECK: Check = Check {
    name: "row-image",
    holds: "Write sets carry whole rows.",
    stages: ALL_STAGES,
    inspect: Inspect::Plan(inspect),
};

fn inspect(input: &CheckInput<'_>, notes: &mut Notes<'_>) {
    if !input.uses_rsu() {
        return;
    }
    for (name, facts) in input.seen() {
        for (global, wanted) in [("binlog_row_image", "FULL"), ("binlog_format", "ROW")] {
            match facts.global(global) {
                Some(value) if value.eq_ignore_ascii_case(wanted) => {}
                Some(value) => notes.fail(
                    name,
                    format!("{global} is {value} on node {name}; a roll was tested only with {wanted}."),
                    format!("SET GLOBAL {global}='{wanted}' on every node, and let the application reconnect."),
                ),
                None => notes.unseen(name, format!("{global} could not be read on node {name}."), ""),
            }
        }
    }
}
