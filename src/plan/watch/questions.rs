//! For how long a plan rejects the writes of clients, and the questions that it raises only on a table which they do write.

use std::collections::{BTreeMap, BTreeSet};

use crate::ddl::{Condition, Reason};
use crate::plan::facts::TableName;
use crate::plan::{Execution, IfWritten, Plan, PlannedStatement, WRITES_REJECTED, Watch};
use crate::reason_code::{Consequence, ReasonCode};
use crate::text::seconds;

/// What it takes to create one trigger on one node, with the checks around it (measured on 10.11.19, on loopback).
const TRIGGER_SECONDS: f64 = 0.01;

impl Watch {
    /// Whether the watch rejects what an application commonly sends, and not only for a moment.
    pub(crate) fn rejects_ordinary_writes(&self) -> bool {
        self.fences_throughout() && !self.narrow
    }
}

impl PlannedStatement {
    /// Refuses the statement until the code of the question is accepted.
    pub(super) fn ask(&mut self, question: Reason) {
        let code = ReasonCode::parse(&question.code).map_or(question.code.clone(), |it| it.accept_code().to_owned());
        if !self.open.contains(&code) {
            self.open.push(code.clone());
            self.conditions.push(Condition { code, text: question.text.clone() });
            self.decided_by.push(question.code.clone());
            self.reasons.insert(0, question);
        }
        let is_open = |code: &str| self.open.iter().any(|it| it == code);
        let respelled = self
            .decided_by
            .iter()
            .filter(|code| !is_open(code) && ReasonCode::parse(code).is_some_and(|it| is_open(it.accept_code())));
        self.decided_by = self.open.iter().chain(respelled).cloned().collect();
        self.execution = Execution::Refuse;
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
    fn open_if_written(&self) -> Vec<(usize, TableName, f64, Reason)> {
        let (fenced, limit) = (self.fenced_seconds(), self.policy.max_stall.as_secs_f64());
        let question = |at: usize, question: &IfWritten| match question {
            IfWritten::Harm { table, question } => Some((at, table.clone(), 0.0, question.clone())),
            IfWritten::LongFence { .. } if self.accepts(WRITES_REJECTED) => None,
            IfWritten::LongFence { table, advice } => {
                let time = fenced.get(table)?.unwrap_or(f64::INFINITY);
                let how_long = match time.is_finite() {
                    true => format!("about {}", seconds(time)),
                    false => "an unknown time".to_owned(),
                };
                let text = format!(
                    "Clients write to {table}, and a fence would reject their writes with error 1205 for {how_long}; max_stall is \
                     {}. To stay online: {advice} Or accept the errors: --accept {WRITES_REJECTED}.",
                    seconds(limit)
                );
                (time > limit).then(|| (at, table.clone(), time, Reason::new(ReasonCode::WritesRejected, text)))
            }
        };
        let all =
            self.statements.iter().enumerate().flat_map(|(at, it)| it.if_written.iter().map(move |one| (at, one)));
        all.filter_map(|(at, one)| question(at, one)).collect()
    }

    /// Turns each note that names a harm into a question, unless it says why another method was taken.
    pub(crate) fn ask_about_harms(&mut self) {
        for statement in &mut self.statements {
            let is_open = |reason: &mut Reason| {
                reason.consequence() == Consequence::Harm
                    && !statement.decided_by.contains(&reason.code)
                    && !self.accepted.contains(&reason.code)
            };
            for question in Vec::from_iter(statement.reasons.extract_if(.., is_open)) {
                statement.ask(question);
                self.passes.clear();
            }
        }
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::tests::planned;
    use crate::plan::{Policy, Rolling};

    #[test]
    fn a_harm_cannot_be_a_mere_note() {
        for (code, accepted, is_asked) in [
            (ReasonCode::ClusterHang, "", true),
            (ReasonCode::ClusterHang, "cluster-hang", false),
            (ReasonCode::BusyTable, "", false),
        ] {
            let sql = "CREATE TABLE t (id INT PRIMARY KEY)";
            let mut plan = planned("10.11.19", "", sql, &Policy::default(), Rolling::Nodes(3));
            plan.accepted.push(accepted.to_owned());
            plan.statements[0].reasons.push(Reason::new(code, "Something happens."));
            plan.ask_about_harms();
            assert_eq!(plan.refused().any(|it| it.open == [code.as_str()]), is_asked, "{code:?} {accepted}");
        }
    }
}
