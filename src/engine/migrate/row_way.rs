//! Decides what becomes of a row change that the endpoint has handed over, in the real run and in the dry run.

use super::question::{Inquiry, StatementName, Terms};
use super::stall::subject_of_commit;
use crate::consent::{Question, Risk, advice};
use crate::endpoint::Occasion;
use crate::engine::planner::{self, Planned};
use crate::plan::{MAX_ROWS_PER_TRANSACTION, Method, Plan, PlannedStatement, RowWork};
use crate::reason_code::ReasonCode;
use crate::sql::is_withheld;

pub(super) enum RowWay {
    /// Its plan runs it: in chunks, or behind a fence.
    ByPlan,
    /// These questions come first.
    Asks(Inquiry),
    /// It runs in the tool's own session, for this reason.
    AsWritten(String),
    /// The tool gets the error of its lost conflict. This is what the user can do about it.
    Lost(String),
}

#[derive(Clone, Copy)]
pub(super) struct HandedOver<'a> {
    pub(super) name: &'a StatementName<'a>,
    pub(super) occasion: Occasion,
    /// It is the first statement of a transaction of the tool's.
    pub(super) expects_rollback: bool,
}

pub(super) fn no_chunks(why: &str) -> String {
    format!("It cannot run in chunks: {why}.")
}

impl HandedOver<'_> {
    pub(super) fn way(self, Planned { plan, findings, .. }: &Planned, terms: &Terms) -> RowWay {
        let plan = &plan.shown();
        let questions = plan.questions();
        // `None` while the plan has questions.
        let rows = plan.statements.last().and_then(PlannedStatement::rows);
        if let Some(why) = why_it_has_no_chunks(plan, &questions, rows) {
            return RowWay::AsWritten(why);
        }
        let is_planned =
            !questions.is_empty() || plan.statements.iter().any(|it| it.is_decided_by(ReasonCode::InChunks));
        if self.occasion == Occasion::MayBeLarge && !is_planned {
            return RowWay::AsWritten("It changes few rows.".to_owned());
        }
        let mut inquiry = self.name.inquiry();
        match self.question_on_rollback(plan, rows, terms) {
            Ok(question) => question.into_iter().chain(questions).for_each(|question| inquiry.add(question)),
            Err(way) => return way,
        }
        if !inquiry.questions.is_empty() {
            return RowWay::Asks(inquiry);
        }
        planner::failure(findings).map_or(RowWay::ByPlan, |failure| {
            let advice = String::from_iter(advice::sentences(&failure.questions).iter().map(|line| format!(" {line}")));
            RowWay::AsWritten(format!("It cannot run in chunks now. {}{advice}", failure.message))
        })
    }

    /// The open question whether the chunks may stay. It is asked only where the whole statement would need an answer too; the error
    /// is the way of any other.
    fn question_on_rollback(
        self,
        plan: &Plan,
        rows: Option<&RowWork>,
        terms: &Terms,
    ) -> Result<Option<Question>, RowWay> {
        let open =
            |cause: &str| plan.consent().require(Question::new(Risk::NoRollback, &self.name.subject(), cause)).err();
        let whole = |question: &Question| format!("{} {}", question.cause, advice::ways_on(question));
        // If its chunks stopped half-way, no second start could finish them.
        if is_withheld(self.name.sql)
            && let Some(question) =
                open("It runs whole, because it may hold a secret, so the journal cannot keep it for a second start.")
        {
            return Err(RowWay::AsWritten(whole(&question)));
        }
        let statement = plan.statements.last();
        let table = statement.and_then(PlannedStatement::table).map(|it| it.to_string()).unwrap_or_default();
        let has_many_rows = statement.and_then(|it| it.estimate.rows) > Some(MAX_ROWS_PER_TRANSACTION);
        let on_commit = Question::new(Risk::LargeWriteSet, &subject_of_commit(&table), "");
        if !self.expects_rollback {
            return Ok(None);
        }
        if self.occasion == Occasion::KeepsLosing {
            let cause =
                "A row change has lost against clients in the tool's own transaction, so the tool gets error 1213.";
            return open(cause).map_or(Ok(None), |question| Err(RowWay::Lost(whole(&question))));
        }
        if !rows.map_or(has_many_rows, |rows| rows.large) || terms.consent.answers(&on_commit) {
            let cause = "It runs whole, so that the tool can roll it back.";
            return open(cause).map_or(Ok(None), |question| Err(RowWay::AsWritten(whole(&question))));
        }
        let cause = format!(
            "As one transaction it would hold the whole cluster up. In chunks, the rows of {table} stay changed if the tool \
             rolls back."
        );
        let safer = format!(
            "To keep the rollback, and let all writes wait for its commit, add `{}`.",
            advice::option([&on_commit])
        );
        let is_mild = rows.is_some_and(|rows| rows.fills_new_columns);
        Ok(open(&cause).map(|question| if is_mild { question.safer(safer).mild() } else { question.safer(safer) }))
    }
}

/// Why no answer lets the plan of a row change run it in chunks, as sentences.
fn why_it_has_no_chunks(plan: &Plan, questions: &[Question], rows: Option<&RowWork>) -> Option<String> {
    if let Some(question) = questions.iter().find(|question| question.risk == Risk::LargeWriteSet) {
        return Some(question.safer.clone());
    }
    if let Some(refused) = plan.refused().next() {
        return questions.is_empty().then(|| refused.why());
    }
    if plan.passes.is_empty() || plan.passes.iter().any(|pass| pass.method != Method::Rows) {
        return Some(no_chunks("its plan is not a plain change of rows"));
    }
    match rows {
        Some(RowWork { whole: Some(why), .. }) => Some(no_chunks(why)),
        Some(RowWork { chunks: Some(_), .. }) => None,
        _ => Some(no_chunks("no key divides its rows")),
    }
}
