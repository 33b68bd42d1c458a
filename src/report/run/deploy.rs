//! One `schema migrate` as a person reads it: a line for each statement of the tool, and a summary.

use super::human::{clock, one_line};
use crate::plan::Plan;
use crate::report::style::count;
use crate::report::{Style, page};
use crate::run::Tally;
use crate::text::seconds;

/// What one `schema migrate` has done.
#[derive(Clone, Debug, PartialEq)]
pub struct Deploy {
    /// The id under which `schema history` has it.
    pub run: String,
    pub seconds: f64,
    pub tally: Tally,
    /// A statement has stopped half-way, and its run is still open.
    pub is_half_way: bool,
}

/// The line that announces a statement of the tool, `at` seconds after the start.
pub(crate) fn statement_line(plan: &Plan, at: f64, style: Style) -> String {
    let sql = page(&one_line(plan.sent.as_deref().unwrap_or_default()));
    let back = if plan.rolls_back { "undoing " } else { "" };
    format!("{}  {}  {back}{sql}", clock(at, style), style.bold(plan.main_method().name()))
}

/// The summary of a deploy that ends with `exit_code`.
pub(crate) fn summary(deploy: &Deploy, exit_code: i32, style: Style) -> String {
    let time = seconds(deploy.seconds);
    let headline = match exit_code {
        _ if deploy.is_half_way => style.warn(&format!("Stopped after {time}, with a statement half-way.")),
        0 => style.good(&format!("Done in {time}.")),
        code => style.bad(&format!("Failed after {time}, with exit code {code}.")),
    };
    let mut text = format!("{headline} {}", tally_in_words(&deploy.tally));
    if deploy.tally.statements() > 0 || deploy.is_half_way {
        text.push_str(&format!("\n  `schema history {}` lists the statements.", deploy.run));
    }
    text
}

/// The statements by method, the most frequent first, and the longest stall.
pub(super) fn tally_in_words(tally: &Tally) -> String {
    let mut methods = Vec::from_iter(&tally.methods);
    methods.sort_by_key(|(_, statements)| std::cmp::Reverse(**statements));
    let methods = Vec::from_iter(methods.iter().map(|(method, statements)| format!("{statements} {method}")));
    let mut ran = match tally.statements() {
        0 => "No schema change was completed.".to_owned(),
        all => format!("Completed {}: {}.", count(all, "statement"), methods.join(", ")),
    };
    if tally.fenced_seconds > 0.0 {
        ran.push_str(&format!(" Fences rejected writes for {} in all.", seconds(tally.fenced_seconds)));
    }
    let stall = seconds(tally.longest_stall_seconds);
    match tally.large_commits {
        0 if tally.longest_stall_seconds <= 0.0 => ran,
        0 => format!("{ran} The longest stall of writes was {stall}."),
        commits => {
            format!("{ran} With {}, the longest stall of writes was about {stall}.", count(commits, "large commit"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_summary_says_how_it_ended_and_what_has_run() {
        let mut deploy = Deploy { run: "r1".into(), seconds: 31.0, tally: Tally::default(), is_half_way: false };
        let said = |deploy: &Deploy, code| summary(deploy, code, Style::plain(80));
        assert_eq!(said(&deploy, 1), "Failed after 31 s, with exit code 1. No schema change was completed.");

        ["TOI", "RSU", "TOI"].into_iter().for_each(|method| deploy.tally.count(method));
        [0.4, 0.1].into_iter().for_each(|stall| deploy.tally.note_stall(stall));
        assert_eq!(
            said(&deploy, 0),
            "Done in 31 s. Completed 3 statements: 2 TOI, 1 RSU. The longest stall of writes was 0.4 s.\n  \
             `schema history r1` lists the statements."
        );

        deploy.tally.note_large_commit(3.0);
        assert!(said(&deploy, 0).contains("With 1 large commit, the longest stall of writes was about 3.0 s."));

        deploy.is_half_way = true;
        assert!(said(&deploy, 0).starts_with("Stopped after 31 s, with a statement half-way."));
    }
}
