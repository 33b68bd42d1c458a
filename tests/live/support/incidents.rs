//! A test fails when a node of its clusters was voted out or had a BF-BF conflict, unless it has planned that.
//!
//! The logs are read when a cluster goes down, on the thread that drops it. A shared one goes down if it has any.

use std::cell::RefCell;

use galera_schema::sandbox::{Node, Sandbox};

use super::error_logs::{ErrorLogs, Harm, Incident};

thread_local! {
    static PLANNED: RefCell<Vec<Harm>> = const { RefCell::new(Vec::new()) };
    static FOUND: RefCell<Vec<Incident>> = const { RefCell::new(Vec::new()) };
}

/// Says that the test on this thread causes such harm on purpose.
pub fn plan(harm: Harm) {
    PLANNED.with_borrow_mut(|planned| planned.push(harm));
}

/// Notes the incidents of a cluster that is about to go down.
pub fn collect(sandbox: &Sandbox) {
    FOUND.with_borrow_mut(|found| found.extend(ErrorLogs::of(sandbox).new_incidents()));
    sandbox.nodes().iter().for_each(show_crash);
}

/// The log goes with its cluster, and a test that has lost a node needs the stack.
fn show_crash(node: &Node) {
    let log = std::fs::read(node.error_log()).unwrap_or_default();
    for line in String::from_utf8_lossy(&log).lines().skip_while(|line| !line.contains("got signal")).take(80) {
        eprintln!("{}: {line}", node.name());
    }
}

/// Fails on what was collected and not planned.
pub fn judge() -> Result<(), String> {
    let planned = PLANNED.take();
    let mut unplanned = String::new();
    for incident in FOUND.take() {
        if !planned.contains(&incident.harm) {
            unplanned += &incident.to_string();
        }
    }
    if unplanned.is_empty() {
        return Ok(());
    }
    Err(format!("{unplanned}A test that causes this on purpose says so with `incidents::plan`."))
}
