//! What a dry run has found: a step for each statement that matters, and the figures that follow from the steps.

use std::time::{Duration, Instant};

use serde::Serialize;

use crate::consent::Question;
use crate::ddl::Reason;
use crate::engine::migrate::question::Inquiry;
use crate::failure::Failure;
use crate::plan::Method;
use crate::report::run::one_line;
use crate::sql::without_secrets;

/// What the real run would do.
#[derive(Debug, Default)]
pub struct Forecast {
    /// The schema changes, and the row changes that are not known to be small, in their order.
    pub steps: Vec<Step>,
    /// How many further statements are known to change few rows.
    pub small_row_changes: usize,
    /// The estimated time of the whole command, the tool's own work included.
    pub seconds: f64,
    /// The skip-or-rerun questions that the real run would ask about statements of earlier attempts. The dry run has skipped these.
    pub doubts: Vec<Inquiry>,
    /// Why the cluster is not ready.
    pub not_ready: Option<Failure>,
    /// What this dry run could not see, a sentence each.
    pub limits: Vec<String>,
}

/// A statement of the tool, or a loop of like statements.
#[derive(Debug, Default)]
pub struct Step {
    /// The beginning of the statement.
    pub statement: String,
    /// How it runs once its question is answered. The plan may take a statement apart, and give each part another method.
    pub methods: Vec<Method>,
    /// When it begins, in seconds from the start of the command.
    pub starts_at: f64,
    /// `None` where the size is unknown.
    pub seconds: Option<f64>,
    /// How long no write of the cluster finishes. `None` where the size is unknown.
    pub stall_seconds: Option<f64>,
    /// Its transaction is so large that the real run announces the commit. The stall is that of the whole transaction.
    pub is_large_write_set: bool,
    /// For a row change: how much it changes, and how.
    pub rows: Option<RowForecast>,
    /// What else there is to know, a sentence each.
    pub notes: Vec<String>,
    /// What the real run warns of.
    pub warnings: Vec<Reason>,
    /// What the real run asks. It has at least one question.
    pub question: Option<Inquiry>,
    /// Why it is refused whatever is accepted.
    pub refusal: Option<String>,
    /// It takes away what the running application may use, or demands what that does not give.
    pub breaks_application: bool,
}

/// The size of a row change on the real tables, and how it commits.
#[derive(Clone, Copy, Debug, Serialize)]
pub struct RowForecast {
    #[serde(flatten)]
    pub size: Size,
    /// How many statements the tool sends. More than one are a loop.
    pub statements: u64,
    pub commits: Commits,
}

/// A number of rows, and where it comes from.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(tag = "basis", content = "count", rename_all = "snake_case")]
pub enum Size {
    /// On the cluster, or on a complete copy.
    Counted(u64),
    /// From a sample to the size of its table.
    Scaled(u64),
    Unknown,
}

/// How the rows of a statement reach the other nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Commits {
    InChunks,
    /// In chunks, although the tool expects that it can roll them back.
    InChunksWithoutRollback,
    /// As a transaction of its own.
    Whole,
    /// With the rest of the tool's transaction.
    WithTransaction,
    /// The tool rolls it back.
    Never,
}

impl Size {
    pub(super) fn rows(self) -> Option<u64> {
        match self {
            Self::Counted(rows) | Self::Scaled(rows) => Some(rows),
            Self::Unknown => None,
        }
    }
}

impl Step {
    pub(super) fn of(sql: &str) -> Self {
        Self { statement: one_line(&without_secrets(sql)), ..Self::default() }
    }

    /// Notes the error that the statement got on the samples, before it ran there without that check.
    pub(super) fn note_error_on_sample(&mut self, error: &str) {
        self.notes.push(format!(
            "Checked in the real run: it fails on the copied rows, perhaps only because others are missing. {error}"
        ));
    }

    /// Adds questions to those that the step has.
    pub(super) fn ask(&mut self, mut inquiry: Inquiry) {
        for question in std::mem::take(&mut inquiry.questions) {
            question.add_to(&mut self.question.get_or_insert_with(|| inquiry.clone()).questions);
        }
    }
}

impl Forecast {
    /// What the real run asks, but for its `doubts`.
    pub fn questions(&self) -> Vec<Question> {
        self.inquiries().flat_map(|inquiry| inquiry.questions.clone()).collect()
    }

    /// The statements that need consent, with their questions.
    pub fn inquiries(&self) -> impl Iterator<Item = &Inquiry> {
        self.steps.iter().filter_map(|step| step.question.as_ref())
    }

    /// Whether a statement is refused whatever is accepted.
    pub fn has_refusal(&self) -> bool {
        self.steps.iter().any(|step| step.refusal.is_some())
    }

    /// The steps with their numbers, from 1.
    pub fn numbered(&self) -> impl Iterator<Item = (usize, &Step)> {
        (1..).zip(&self.steps)
    }

    /// The number of the step with the longest known stall, and its seconds.
    pub fn longest_stall(&self) -> Option<(usize, f64)> {
        let stalls = self.numbered().filter_map(|(number, step)| Some((number, step.stall_seconds?)));
        stalls.filter(|(_, seconds)| *seconds > 0.0).max_by(|one, other| one.1.total_cmp(&other.1))
    }

    /// The number of the first step that breaks the running application, and the seconds from there to the end.
    pub fn application_unfit(&self) -> Option<(usize, f64)> {
        let (number, step) = self.numbered().find(|(_, step)| step.breaks_application)?;
        Some((number, self.seconds - step.starts_at))
    }

    /// The numbers of the steps whose time is unknown, and so missing from all figures.
    pub fn unknown(&self) -> Vec<usize> {
        self.numbered().filter(|(_, step)| step.seconds.is_none()).map(|(number, _)| number).collect()
    }
}

/// Collects the steps, and gives each its place in the time of the real run.
///
/// The tool's own work and the planning take as long there as here. Only the statements take longer.
pub(super) struct Timeline {
    pub(super) forecast: Forecast,
    started: Instant,
    /// How much longer the steps so far take on the real tables.
    added: f64,
}

impl Timeline {
    pub(super) fn new() -> Self {
        Self { forecast: Forecast::default(), started: Instant::now(), added: 0.0 }
    }

    /// Leaves out the time for something that the real run does not do.
    pub(super) fn skip(&mut self, time: Duration) {
        self.started += time;
    }

    /// Adds a step that `began` on the samples, and `took` so long there. As in the real run, a warning comes only once.
    pub(super) fn push(&mut self, mut step: Step, began: Instant, took: Duration) -> usize {
        let steps = &mut self.forecast.steps;
        step.warnings.retain(|warning| steps.iter().all(|earlier| !earlier.warnings.contains(warning)));
        step.starts_at = self.seconds_until(began);
        self.added += (step.seconds.unwrap_or(0.0) - took.as_secs_f64()).max(0.0);
        self.forecast.steps.push(step);
        self.forecast.steps.len() - 1
    }

    pub(super) fn end(self, ended: Instant) -> Forecast {
        Forecast { seconds: self.seconds_until(ended), ..self.forecast }
    }

    fn seconds_until(&self, moment: Instant) -> f64 {
        moment.saturating_duration_since(self.started).as_secs_f64() + self.added
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_figures_take_the_real_times_in_the_place_of_the_samples() {
        let mut timeline = Timeline::new();
        let started = timeline.started;
        let at = |seconds| started + Duration::from_secs(seconds);
        for (began, seconds, stall, breaks) in
            [(1, Some(11.0), 0.5, false), (2, Some(21.0), 2.0, true), (3, None, 0.0, true)]
        {
            let step = Step { seconds, stall_seconds: Some(stall), breaks_application: breaks, ..Step::default() };
            timeline.push(step, at(began), Duration::from_secs(1));
        }
        let forecast = timeline.end(at(5));
        assert_eq!(forecast.seconds, 35.0);
        assert_eq!((forecast.longest_stall(), forecast.application_unfit()), (Some((2, 2.0)), Some((2, 23.0))));
        assert_eq!(forecast.unknown(), [3]);
    }
}
