//! For how long a plan rejects the writes of clients, and the questions that it raises only on a table which they do write.

use std::collections::{BTreeMap, BTreeSet};

use crate::consent::{Question, Risk, Subject};
use crate::plan::facts::TableName;
use crate::plan::{IfWritten, Plan, Watch};
use crate::text::seconds;

/// What it takes to create one trigger on one node, with the checks around it (measured on 10.11.19, on loopback).
const TRIGGER_SECONDS: f64 = 0.01;

impl Watch {
    /// What a question names at which its run has stopped.
    pub(crate) fn subject(&self) -> Subject<'static> {
        Subject::named(&[&self.name, &self.table.to_string()])
    }
    /// Whether the watch rejects what an application commonly sends, and not only for a moment.
    pub(crate) fn rejects_ordinary_writes(&self) -> bool {
        self.fences_throughout() && !self.narrow
    }
}

impl Plan {
    /// For each fenced table: the seconds in which its writes are rejected, if they are known.
    pub(crate) fn fenced_seconds(&self) -> BTreeMap<&TableName, Option<f64>> {
        let mut spans = BTreeMap::<&TableName, (BTreeSet<usize>, usize)>::new();
        for statement in &self.statements {
            for watch in statement.watches.iter().filter(|watch| watch.rejects_ordinary_writes()) {
                let (statements, triggers) = spans.entry(&watch.table).or_default();
                statements.extend(watch.from..=statement.index);
                *triggers += watch.triggers.len() * self.nodes.len();
            }
        }
        let total = |(statements, triggers): (BTreeSet<usize>, usize)| {
            let each = statements.into_iter().map(|index| self.statement(index)?.estimate.total_seconds);
            Some(each.sum::<Option<f64>>()? + triggers as f64 * TRIGGER_SECONDS)
        };
        spans.into_iter().map(|(table, span)| (table, total(span))).collect()
    }

    /// The questions that depend on the clients: each with the place of its statement, its table, and the seconds that are at stake.
    fn open_if_written(&self) -> Vec<(usize, TableName, f64, Question)> {
        let (fenced, limit) = (self.fenced_seconds(), self.policy.max_stall.as_secs_f64());
        let question = |at: usize, question: &IfWritten| match question {
            IfWritten::Harm { table, question } => Some((at, table.clone(), 0.0, question.clone())),

            IfWritten::LongFence { table, advice, or_row_by_row } => {
                let time = fenced.get(table)?.unwrap_or(f64::INFINITY);
                let how_long = match time.is_finite() {
                    true => format!("about {}", seconds(time)),
                    false => "an unknown time".to_owned(),
                };
                let text = format!(
                    "Clients write to {table}, and a fence would reject their writes with error 1205 for {how_long}; max_stall is \
                     {}.",
                    seconds(limit)
                );
                let subject = self.statements[at].source.subject().on(table);
                let mut question = Question::new(Risk::WritesRejected, &subject, text);
                if !advice.is_empty() {
                    question = question.safer(format!("To stay online: {advice}"));
                }
                question.opposite = or_row_by_row.then_some(Risk::RowByRow);
                (time > limit && !self.accepted.answers(&question)).then(|| (at, table.clone(), time, question))
            }
        };
        let all =
            self.statements.iter().enumerate().flat_map(|(at, it)| it.if_written.iter().map(move |one| (at, one)));
        all.filter_map(|(at, one)| question(at, one)).collect()
    }

    /// Asks those questions whose tables clients write to. `written` finds these among some tables, each with the seconds at stake.
    pub(crate) async fn ask_where_written(
        &mut self,
        written: impl AsyncFnOnce(BTreeMap<TableName, f64>) -> BTreeSet<TableName>,
    ) {
        let open = self.open_if_written();
        if open.is_empty() {
            return;
        }
        let written = written(open.iter().map(|(_, table, time, _)| (table.clone(), *time)).collect()).await;
        for (at, .., question) in open.into_iter().filter(|(_, table, ..)| written.contains(table)) {
            self.statements[at].ask(question);
            self.passes.clear();
        }
    }
}
