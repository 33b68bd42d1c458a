//! A table is copied by Percona Toolkit, which must be on the machine that this program runs on.

use super::{Check, CheckInput, Inspect, Notes, STAGES_BEFORE_RUN, Verdict};
use crate::plan::COPY_TOOL;

pub(super) const CHECK: Check = Check {
    name: "copy-tool",
    holds: "Percona Toolkit is here, or no table is copied.",
    stages: STAGES_BEFORE_RUN,
    inspect: Inspect::Plan(inspect),
};

/// The release of pt-online-schema-change whose behaviour is known: its order of work, and what it leaves behind.
const KNOWN_PT_OSC_VERSION: &str = "3.2.1";

fn inspect(input: &CheckInput<'_>, notes: &mut Notes<'_>) {
    if input.copies().next().is_none() {
        return;
    }
    let tool = input.copying.map(|facts| &facts.tool);
    let install = format!("Install the package percona-toolkit on this machine; {COPY_TOOL} must be in PATH.");
    match tool {
        Some(Ok(version)) if version == KNOWN_PT_OSC_VERSION => {}
        Some(Ok(version)) => notes.add(
            Verdict::Warned,
            None,
            format!("{COPY_TOOL} {version} is here; this program was tried with {KNOWN_PT_OSC_VERSION}."),
            "The copy is checked before the tables are swapped.",
        ),
        Some(Err(unseen)) => {
            notes.add(Verdict::Failed, None, format!("{COPY_TOOL} cannot be run here: {unseen}."), install);
        }
        None => notes.add(Verdict::Unseen, None, format!("This machine was not searched for {COPY_TOOL}."), install),
    }
}
