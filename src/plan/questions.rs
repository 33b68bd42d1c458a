//! The questions of a plan.

use super::{Execution, Plan, PlannedStatement};
use crate::consent::{Question, Risk};
use crate::ddl::Reason;
use crate::reason_code::ReasonCode;

impl PlannedStatement {
    /// Refuses the statement until the question has its answer.
    pub(super) fn ask(&mut self, question: Question) {
        if self.questions.is_empty() {
            self.decided_by.clear();
        }
        let reason = Reason::of_harm(question.risk, question.to_string());
        if !self.decided_by.contains(&reason.code) {
            self.decided_by.push(reason.code.clone());
        }
        // Several watches on one table raise one question.
        if !self.questions.iter().any(|known| known.is_same(&question)) {
            self.reasons.insert(0, reason);
            self.questions.push(question);
        }
        self.execution = Execution::Refuse;
    }

    /// Whether its reasons say what the question would.
    pub(crate) fn explains(&self, question: &Question) -> bool {
        self.reasons.iter().any(|reason| reason.harm() == Some(question.risk))
    }

    /// Its alternatives, but for one that only repeats its question.
    pub(crate) fn other_ways(&self) -> impl Iterator<Item = &Reason> {
        let asks_for_stall = self.questions.iter().any(|question| question.risk == Risk::WriteStall);
        self.alternatives.iter().filter(move |way| !(asks_for_stall && way.is(ReasonCode::ToiInAWindow)))
    }

    /// The question on the data that it destroys. That refuses no plan, because it is asked with the confirmation.
    pub(crate) fn question_on_loss(&self) -> Option<Question> {
        let losses = Vec::from_iter(self.destroys.iter().map(ToString::to_string));
        (!losses.is_empty()).then(|| Question::new(Risk::DataLoss, &self.source.subject(), losses.join(" ")))
    }

    #[cfg(test)]
    pub(crate) fn asked_codes(&self) -> Vec<&str> {
        self.questions.iter().map(|question| question.risk.code()).collect()
    }
}

impl Plan {
    pub(crate) fn ask_late_questions(&mut self) {
        for statement in &mut self.statements {
            if let Some(question) = statement.late_question.take() {
                statement.ask(question);
                self.passes.clear();
            }
        }
    }

    /// The questions of the refused statements. Empty unless their answers would let all of them run.
    pub(crate) fn questions(&self) -> Vec<Question> {
        if self.refused().any(|statement| statement.questions.is_empty()) {
            return Vec::new();
        }
        self.refused().flat_map(|statement| statement.questions.clone()).collect()
    }

    /// The questions on data loss that have no answer.
    pub(crate) fn open_losses(&self) -> Vec<Question> {
        let all = self.statements.iter().filter_map(PlannedStatement::question_on_loss);
        all.filter(|question| !self.accepted.answers(question)).collect()
    }
}
