//! What the plan says of a watch: which writes it rejects, how to do without it, and what is lost where it is not possible.

use super::wanted::{Purpose, WantedWatch, Writes};
use super::write_watch::is_stretched;
use crate::consent::{Question, Risk};
use crate::ddl::Reason;
use crate::plan::{IfWritten, PlannedStatement, Situation, Watch};
use crate::reason_code::ReasonCode;

impl WantedWatch {
    /// Says what a client's write suffers without the triggers, and has the last statement ask. `why` rules the triggers out.
    pub(super) fn without_triggers(&self, why: &str, within: &mut [PlannedStatement], situation: &Situation<'_>) {
        let Self { table, from, .. } = self;
        let (risk, harm) = match &self.purpose {
            // The rows are checked before NOT NULL is sent.
            Purpose::NotNull { .. } => return,
            Purpose::Lock => {
                (Risk::LockReleased, format!("The migration locks {table}, and the run cannot keep writers out of it."))
            }
            Purpose::KeyGap { key, is_foreign: true } => (
                Risk::ForeignKeyGap,
                format!(
                    "The foreign key `{key}` would be off from statement {from} on. Clients could write orphans meanwhile, and \
                     deletes would not cascade."
                ),
            ),
            Purpose::KeyGap { key, .. } => (
                Risk::UniqueKeyGap,
                format!(
                    "The unique index `{key}` would be off from statement {from} on. Clients could write duplicates."
                ),
            ),
            _ => {
                let (writes, harm) = self.rejected_writes();
                (Risk::CopiedMeanwhile, format!("From statement {from} on, nothing keeps out {writes}. {harm}"))
            }
        };
        // A quiet table may not stay so while a source is lost for good, a known name is unfilled, or a promise of the migration's own
        // is broken.
        let is_long = within.iter().any(is_stretched)
            && matches!(self.purpose, Purpose::Source { for_good: true, .. } | Purpose::Target { .. });
        let always = is_long || matches!(risk, Risk::LockReleased | Risk::ForeignKeyGap);
        let Some(statement) = within.last_mut() else { return };
        let question = Question::new(risk, &statement.source.subject().on(table), format!("{harm} {why}"));
        let question = if self.may_run_row_by_row(statement) { question.or(Risk::RowByRow) } else { question };
        let Some(question) = situation.open(question.safer("Stop the writers first.")) else { return };
        match always {
            true => statement.ask(question),
            false => statement.if_written.push(IfWritten::Harm { table: table.clone(), question }),
        }
    }

    /// The questions that the triggers of `watch` raise for its last statement, if clients write to its table.
    pub(super) fn questions_on(
        &self,
        watch: &Watch,
        last: &PlannedStatement,
        situation: &Situation<'_>,
    ) -> Vec<IfWritten> {
        let Self { table, from, .. } = self;
        let mut questions = Vec::new();
        if let Purpose::Target { is_table: true, .. } = self.purpose {
            let text = format!(
                "Clients see {table} before it is filled, and an UPDATE of a row that is not there yet changes nothing."
            );
            let question = Question::new(Risk::CopiedMeanwhile, &last.source.subject().on(table), text)
                .safer("Fill it under a new name, and rename it afterwards.");
            questions
                .extend(situation.open(question).map(|question| IfWritten::Harm { table: table.clone(), question }));
        }
        let advice = match &self.purpose {
            // The migration has asked for that itself.
            Purpose::Lock => return Vec::new(),

            Purpose::Target { .. } => "Fill it under a new name, and swap the names in one later statement.".to_owned(),
            Purpose::Chunks => String::new(),
            Purpose::Reliance => format!("Do the work of statement {from} and of this one in one statement."),
            Purpose::NewValues => "Add the column with the default NULL, and fill it in one UPDATE.".to_owned(),
            Purpose::TriggerGap => "Keep the trigger until CREATE OR REPLACE TRIGGER replaces it.".to_owned(),
            Purpose::KeyGap { .. } => "Drop and add the key in one statement.".to_owned(),
            Purpose::Cascade { into } => format!(
                "Only the writes that could cascade into {into} are rejected, such as a DELETE. If the application sends none, \
                 accepting the errors costs nothing."
            ),
            _ => "Let the application stop using the source first, and remove that in a later migration.".to_owned(),
        };
        let long_fence =
            IfWritten::LongFence { table: table.clone(), advice, or_row_by_row: self.may_run_row_by_row(last) };
        questions.extend(watch.rejects_ordinary_writes().then_some(long_fence));
        questions
    }

    /// Whether the answer `row-by-row` would take this fence away from its `last` statement.
    fn may_run_row_by_row(&self, last: &PlannedStatement) -> bool {
        self.is_for_chunks() && last.rows().is_some_and(|rows| rows.needs_fence)
    }

    pub(super) fn replay_reason(&self) -> Reason {
        let Self { table, from, .. } = self;
        let text = format!(
            "Triggers record which rows of {table} clients write from statement {from} on. The backfill is replayed on \
             these rows, and on no other. In the last moment such writes fail with error 1205 and must be retried."
        );
        Reason::new(ReasonCode::BackfillReplayed, text)
    }

    /// The writes that the fence rejects, and a sentence on what would happen to them otherwise.
    fn rejected_writes(&self) -> (String, String) {
        let table = &self.table;
        let all = format!("writes to {table}");
        let (writes, harm) = match &self.purpose {
            Purpose::Source { what, .. } => {
                let rows = if self.fenced.delete.is_some() { "inserts and deletes of rows" } else { "inserts" };
                let columns = match self.replay {
                    Some(_) => format!("the columns of {table} that the backfill uses"),
                    None => "that table's primary key".to_owned(),
                };
                (
                    format!("writes to {what}, {rows}, and changes of {columns},"),
                    format!("Otherwise they would reach only {what}, which the migration then removes."),
                )
            }
            Purpose::Target { what, .. } => (all.clone(), format!("{what} is not filled yet.")),
            Purpose::Chunks => (all.clone(), "They would find some rows done, and others not.".to_owned()),
            Purpose::Reliance => (all.clone(), "They would get only the later of the two changes.".to_owned()),
            Purpose::NewValues => (
                format!("writes that store a value in the new columns of {table}"),
                "The fill would overwrite it.".to_owned(),
            ),
            Purpose::NotNull { column } => (
                format!("writes that leave `{column}` of {table} NULL"),
                "The backfill cannot be replayed on them.".to_owned(),
            ),
            Purpose::Key { .. } => {
                (format!("changes of the primary key of {table}"), "The chunks would miss these rows.".to_owned())
            }
            Purpose::KeyGap { key, .. } => {
                (format!("{all} that could break `{key}`"), "That key is off meanwhile.".to_owned())
            }
            Purpose::Cascade { into } => {
                (format!("{all} that could cascade into {into}"), "They would pass its triggers.".to_owned())
            }
            Purpose::TriggerGap => (all.clone(), "They would miss a trigger.".to_owned()),
            Purpose::Lock => (all.clone(), "The migration has locked the table.".to_owned()),
        };
        (if self.fenced == Writes::all() { all } else { writes }, harm)
    }

    pub(super) fn fence_reason(&self) -> Reason {
        let (Self { from, until, .. }, (writes, why)) = (self, self.rejected_writes());
        let span = if from == until {
            format!("During statement {from}")
        } else {
            format!("From statement {from} to statement {until}")
        };
        Reason::new(ReasonCode::WritesFenced, format!("{span}, {writes} fail with error 1205 on every node. {why}"))
    }
}
