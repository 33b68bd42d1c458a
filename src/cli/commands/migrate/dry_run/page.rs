//! A forecast for a person. It ends with what belongs on a ticket.

use crate::consent::advice;
use crate::engine::migrate::{Commits, Forecast, Inquiry, NO_ROLLBACK, RowForecast, Size, Step};
use crate::plan::Method;
use crate::report::plan::{Detail, MOST_ROWS, QUICK_SECONDS};
use crate::text::{seconds, thousands};

/// How far the lines under a statement are indented.
const NOTE_INDENT: &str = "       ";

/// `next` is the command for the real run, unless that cannot succeed.
pub(super) fn page(forecast: &Forecast, next: Option<&str>, detail: Detail) -> String {
    let mut page = String::new();
    let mut section = |head: &str, items: Vec<String>| {
        if !items.is_empty() {
            page.push_str(&format!("{head}\n  {}\n\n", items.join("\n").replace('\n', "\n  ")));
        }
    };
    let folds = detail == Detail::Brief && forecast.steps.len() > MOST_ROWS;
    let listed = forecast.numbered().filter(|(_, step)| !(folds && is_routine(step)));
    let mut changes = Vec::from_iter(listed.map(|(number, step)| lines(number, step)));
    if let quick @ 1.. = forecast.steps.len() - changes.len() {
        changes.push(format!("Not listed: {} quick schema change(s). `-v` lists all.", thousands(quick as u64)));
    }
    if forecast.small_row_changes > 0 {
        changes
            .push(format!("Not listed: {} statement(s) that change few rows.", thousands(forecast.small_row_changes)));
    }
    section("The tool would send these changes:", changes);
    section("These need your answer:", forecast.inquiries().map(ToString::to_string).collect());
    let doubt = |inquiry: &Inquiry| format!("{inquiry}\n  {}", advice::sentences(&inquiry.questions).join(" "));
    section("These have run before, or would change rows twice:", forecast.doubts.iter().map(doubt).collect());
    let refusals = forecast.steps.iter().filter_map(|it| Some(format!("{}\n  {}", it.statement, it.refusal.as_ref()?)));
    section("These are refused, whatever you accept:", refusals.collect());
    section("What this dry run could not see:", forecast.limits.clone());
    if forecast.steps.is_empty() {
        page.push_str("The tool has sent no schema change.\n");
    } else {
        section("For the ticket:", summary(forecast));
    }
    page.push_str("This was a dry run: nothing was changed.\n");
    if let Some(next) = next {
        let label = if forecast.questions().iter().any(|question| !question.is_offered()) {
            "To take these risks"
        } else {
            "Next"
        };
        page.push_str(&format!("{label}: {next}\n"));
    }
    page
}

/// Whether there is nothing to say of a statement but that it runs at once.
fn is_routine(step: &Step) -> bool {
    step.methods.iter().all(|method| *method == Method::Toi)
        && step.seconds.is_some_and(|seconds| seconds < QUICK_SECONDS)
        && !step.breaks_application
        && (step.notes.is_empty() && step.warnings.is_empty())
        && (step.rows.is_none() && step.question.is_none() && step.refusal.is_none())
}

fn lines(number: usize, step: &Step) -> String {
    let method = Vec::from_iter(step.methods.iter().map(|method| method.name())).join("+");
    let time = step.seconds.map_or_else(|| "unknown".to_owned(), seconds);
    let stall = step.stall_seconds.filter(|stall| *stall >= 0.1);
    let first = match step.rows {
        Some(rows) => Some(describe_rows(rows, stall)),
        None => stall.map(|stall| format!("Writes wait about {}.", seconds(stall))),
    };
    let warnings = step.warnings.iter().map(|warning| format!("{} [{}]", warning.text, warning.code));
    let notes = first.into_iter().chain(step.notes.iter().cloned()).chain(warnings);
    let notes = String::from_iter(notes.map(|note| format!("\n{NOTE_INDENT}{note}")));
    format!("{number:>3}  {method:<12} {time:>7}  {}{notes}", step.statement)
}

fn describe_rows(RowForecast { size, statements, commits }: RowForecast, stall: Option<f64>) -> String {
    let (subject, rounds) = match statements {
        1 => ("It", String::new()),
        _ => ("This loop", format!(" in about {} statements", thousands(statements))),
    };
    let size = match size {
        Size::Counted(1) => format!("{subject} changes one row{rounds}."),
        Size::Counted(rows) => format!("{subject} changes {} rows{rounds}.", thousands(rows)),
        Size::Scaled(rows) => {
            format!("{subject} changes about {} rows{rounds}, scaled from a sample.", thousands(rows))
        }
        Size::Unknown => "It is unknown how many rows it changes.".to_owned(),
    };
    let wait = stall.map_or_else(String::new, |stall| format!(": writes wait about {}", seconds(stall)));
    let how = match commits {
        Commits::InChunks => "It runs in chunks.".to_owned(),
        Commits::InChunksWithoutRollback => format!("It runs in chunks. {NO_ROLLBACK}"),
        Commits::Whole if statements > 1 => format!("Each runs whole{wait}."),
        Commits::Whole => format!("It runs whole{wait}."),
        Commits::WithTransaction => format!("It runs whole, in the tool's transaction{wait}."),
        Commits::Never => "It runs whole, and the tool does not commit it.".to_owned(),
    };
    format!("{size} {how}")
}

fn summary(forecast: &Forecast) -> Vec<String> {
    let stall = forecast.longest_stall().map_or_else(
        || "Longest stall: none.".to_owned(),
        |(number, stall)| format!("Longest stall: about {}, at statement {number}.", seconds(stall)),
    );
    let application = forecast.application_unfit().map_or_else(
        || "Running application: nothing is renamed or dropped under it.".to_owned(),
        |(number, time)| {
            format!(
                "Running application: its queries may fail from statement {number} on, until the new release runs. The deploy ends \
                 about {} after that statement.",
                seconds(time)
            )
        },
    );
    let mut lines = vec![stall, format!("Whole time: about {}.", seconds(forecast.seconds)), application];
    let unknown = Vec::from_iter(forecast.unknown().iter().map(ToString::to_string));
    if !unknown.is_empty() {
        lines.push(format!("These figures leave out what is of unknown size: statement(s) {}.", unknown.join(", ")));
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_dry_run_lists_only_what_matters() {
        let step = |n: usize| Step {
            statement: format!("ALTER TABLE t{n}"),
            methods: vec![if n == 7 { Method::Rsu } else { Method::Toi }],
            seconds: Some(0.1),
            ..Step::default()
        };
        let forecast = Forecast { steps: (1..=100).map(step).collect(), ..Forecast::default() };
        let brief = page(&forecast, None, Detail::Brief);
        assert!(brief.contains("ALTER TABLE t7\n") && brief.contains("Not listed: 99 quick"), "{brief}");
        assert_eq!(page(&forecast, None, Detail::Full).matches("ALTER TABLE").count(), 100);
    }
}
