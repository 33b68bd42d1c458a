//! The events of a run, without what depends on the speed of the machine.

use serde_json::Value;

use super::outline::inline;

/// Besides progress, these come or not as the timing has it.
const TIMED_KINDS: [&str; 4] = ["waiting", "retry", "comparing_rows", "checking_indexes"];

/// One line for each event. Other lines stay as they are.
pub fn listed(output: &str) -> String {
    let mut text = String::new();
    for line in output.lines() {
        let event: Value = serde_json::from_str(line).unwrap_or_default();
        match event["kind"].as_str() {
            Some(kind) if kind.ends_with("_progress") || TIMED_KINDS.contains(&kind) => {}
            Some("check") if event["ok"] == true => {}
            Some("run_finished") => {
                text += &format!("run_finished: {}\n", inline(&event, "v ts run at kind seconds aborted stall_overrun"))
            }
            Some(kind) => text += &format!("{kind}: {}\n", inline(&event["text"], "")),
            None => text += &format!("{line}\n"),
        }
    }
    text
}
