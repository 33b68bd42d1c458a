//! A plan on a page that a person can decide on.

use std::fmt::Write;

use super::gcache::TransferForecast;
use super::plan::{NodePlan, UpgradePlan};
use super::{Runs, Step};
use crate::consent::advice;
use crate::plan::check::Verdict;
use crate::run::Direction;

pub(crate) fn human(plan: &UpgradePlan) -> String {
    let mut text = String::new();
    let verb = if plan.direction == Direction::Back { "Rollback" } else { "Upgrade" };
    let head = if plan.target.restart { "Restart".to_owned() } else { format!("{verb} to {}", plan.target.text) };
    let provider = plan.target.provider.as_ref().map_or(String::new(), |it| format!(", with provider {it}"));
    let _ = writeln!(text, "{head}{provider}{}", if plan.target.reboot { ", through a reboot" } else { "" });
    let width = plan.nodes.iter().map(|node| node.name.len()).max().unwrap_or(0);
    for (index, node) in plan.nodes.iter().filter(|node| plan.target.includes(&node.name)).enumerate() {
        let _ = writeln!(text, "  {}. {:width$}  {}", index + 1, node.name, line(plan, node));
    }
    if let Some(order) = plan.order() {
        let _ = writeln!(text, "`--order {order}` keeps this order, whichever node takes the writes then.");
    }
    let _ = writeln!(text, "\nChecks");
    for check in &plan.checks {
        let mark = match check.verdict {
            Verdict::Passed | Verdict::Limited => "ok      ",
            Verdict::Warned => "warning ",
            Verdict::Failed | Verdict::Unseen if plan.overrules(check) => "accepted",
            Verdict::Failed => "REFUSED ",
            Verdict::Unseen => "UNKNOWN ",
        };
        let _ = writeln!(text, "  {mark} {}: {}", check.code, check.text);
    }
    let _ = writeln!(text, "\nRollback: {}", plan.way_back);
    let questions = plan.questions();
    if !questions.is_empty() {
        let _ = writeln!(text, "Can be overruled: {}", advice::option(&questions));
    }
    let verdict = match plan.verdict() {
        Verdict::Passed | Verdict::Limited | Verdict::Warned if plan.is_done() => {
            "Nothing to do: every node runs the target."
        }
        Verdict::Passed | Verdict::Limited | Verdict::Warned => "This can be run.",
        Verdict::Failed => "Refused.",
        Verdict::Unseen => "Not enough is known to decide.",
    };
    let _ = writeln!(text, "{verdict}");
    text
}

fn line(plan: &UpgradePlan, node: &NodePlan) -> String {
    let version = node.version.as_deref().unwrap_or("does not answer");
    let action = match node.begin {
        None if plan.target.compare_with_running(version) == Runs::Unknown => {
            "has the target's numbers; its package revision is unknown"
        }
        None => "runs the target already",
        Some(Step::Join) => "runs the target; tables and settings are verified",
        Some(Step::Check) => match node.transfer {
            TransferForecast::Incremental => "expected back by IST",
            TransferForecast::Full => "expected back by SST (a full transfer)",
            TransferForecast::Unknown => "how it will come back is not known",
        },
        Some(_) => "was left half-way; installed again",
    };
    let verb = match node.begin {
        Some(Step::Check) if !plan.installs_server(&node.name) => "restart; ",
        Some(Step::Check) => "upgrade; ",
        _ => "",
    };
    let role = match Some(node.name.as_str()) {
        name if name == plan.canary.as_deref() => " (the canary: the run stops after it)",
        name if name == plan.last_as_writer() => " (current writer, so it comes last)",
        _ => "",
    };
    format!("{version}: {verb}{action}{role}")
}
