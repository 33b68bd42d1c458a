//! Checks that all nodes run the same server, provider and protocol. A mixed cluster is in the middle of an upgrade.
//! Also warns where DDL in TOI can stop the purge of this version.

use super::{ALWAYS, Check, CheckInput, Inspect, Notes, Stage, Verdict, may};
use crate::plan::Level;

pub(super) const CHECK: Check = Check {
    name: "versions",
    holds: "All nodes run the same versions.",
    stages: ALWAYS,
    inspect: Inspect::Plan(inspect),
};

fn inspect(input: &CheckInput<'_>, notes: &mut Notes<'_>) {
    let Some((first, reference)) = input.seen().next() else { return };
    for (name, facts) in input.seen() {
        let pairs = [
            ("server", facts.version_text.clone(), reference.version_text.clone()),
            ("provider", facts.provider_version.clone(), reference.provider_version.clone()),
            ("wsrep protocol", facts.protocol_version.to_string(), reference.protocol_version.to_string()),
        ];
        for (what, here, there) in pairs {
            if here != there {
                notes.fail(
                    name,
                    format!("The {what} of node {name} is {here}, and that of node {first} is {there}."),
                    "Finish the upgrade first (`schema upgrade status`). Schemas are not changed while versions are \
                     mixed.",
                );
            }
        }
    }
    if input.plan.pauses_purge && input.isolates() && notes.stage != Stage::BeforeNode {
        let saw = format!(
            "MariaDB {} has MDEV-41450, and a table has an indexed virtual column. So DDL in TOI can stop a node's \
             purge, and fill its memory.",
            reference.version
        );
        let advice = if ["RELOAD", "LOCK TABLES"].iter().all(|it| may(reference, it, &Level::Everything)) {
            "The run prevents that by pausing purge during its statements."
        } else {
            "The run can prevent that only with RELOAD, and LOCK TABLES on the journal's database."
        };
        notes.add(Verdict::Warned, None, saw, advice);
    }
}
