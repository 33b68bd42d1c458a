//! What a person has to accept before a statement of a tool may run. An answer names its statement, and holds for no other.

use serde::{Deserialize, Serialize};

use super::sources::Care;
use crate::config::Settings;
use crate::endpoint::{Seen, digest};
use crate::ordering::CLUSTER_HANG;
use crate::plan::{
    COPIED_MEANWHILE, DATA_LOSS, FOREIGN_KEY_GAP, KEEP_CLIENT_VALUES, LOCK_RELEASED, NO_BALANCER, NO_ROLLBACK,
    Override, PURGE_STOPS, Plan, ROLL_UNSAFE, Strategy, TRIGGER_FAILS, UNIQUE_KEY_GAP, WRITE_STALL,
};
use crate::reason_code::ReasonCode;
use crate::report::run::one_line;
use crate::sql::{Dialect, without_secrets};

/// The consents and the method that the user has given for the tool's statements.
#[derive(Clone, Debug)]
pub struct Terms {
    /// The conditions that the user has accepted with `--accept`: `CODE` holds for every statement, `CODE@ID` for one.
    pub accepted: Vec<String>,
    pub wanted: Override,
    /// `--forget`: nothing that earlier attempts have completed is skipped, in the databases that the tool uses.
    pub forgets: bool,
    /// Returns our command line without passwords, split before `--`, so that a suggested retry can insert `--accept` there.
    pub command_line: fn(&Seen) -> (String, String),
}

impl Terms {
    /// The codes that hold for every statement.
    pub(super) fn for_all(&self) -> impl Iterator<Item = &str> {
        self.accepted.iter().map(String::as_str).filter(|answer| !answer.contains('@'))
    }

    /// The codes that were given for this statement alone.
    pub(super) fn for_one<'a>(&'a self, id: &'a str) -> impl Iterator<Item = &'a str> {
        self.accepted.iter().filter_map(move |answer| answer.strip_suffix(id)?.strip_suffix('@'))
    }

    /// Whether the code holds for the statement with this id.
    pub(super) fn accepts(&self, code: &str, id: &str) -> bool {
        self.for_all().chain(self.for_one(id)).any(|accepted| accepted == code)
    }

    /// The question that the care for a statement raises by itself.
    pub(super) fn question_on(&self, id: &str, sql: &str, care: &Care) -> Question {
        let mut question = Question::about(id, sql);
        self.add_conditions(&mut question, care);
        question
    }

    /// Adds to a question those conditions of its statement's care that are not accepted.
    pub(super) fn add_conditions(&self, question: &mut Question, care: &Care) {
        for (code, text) in &care.conditions {
            if !self.accepts(code, &question.id) {
                question.add(code, text.clone());
            }
        }
    }

    /// Whether each condition of a question was accepted for its statement.
    pub(super) fn accepts_all(&self, question: &Question) -> bool {
        question.answers().all(|answer| self.accepted.contains(&answer))
    }

    /// The command that starts the tool again, with these questions answered.
    pub fn next<'a>(&self, questions: impl IntoIterator<Item = &'a Question>, seen: &Seen) -> String {
        let mut answers: Vec<String> = Vec::new();
        for answer in questions.into_iter().flat_map(Question::answers) {
            if !answers.contains(&answer) {
                answers.push(answer);
            }
        }
        self.command_line_accepting(&answers, seen)
    }

    /// The command that starts the tool again, with `options` added. `None` for a service, which starts no tool.
    pub(super) fn again(&self, seen: &Seen, options: &str) -> Option<String> {
        let (head, tail) = (self.command_line)(seen);
        (!tail.is_empty()).then(|| format!("{head}{options}{tail}"))
    }

    pub(super) fn command_line_accepting(&self, answers: &[String], seen: &Seen) -> String {
        let (head, tail) = (self.command_line)(seen);
        let accept = if answers.is_empty() { String::new() } else { format!(" --accept {}", answers.join(",")) };
        format!("{head}{accept}{tail}")
    }
}

/// The statement's id for `--accept CODE@ID`: a hash of its text and database, so it is the same at every start.
pub(super) fn statement_id(database: &str, sql: &str, dialect: Dialect) -> String {
    digest(sql, dialect, database.as_bytes())[..8].to_owned()
}

/// A statement that runs once its conditions are accepted.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Question {
    pub id: String,
    /// The beginning of the statement.
    pub statement: String,
    /// Each code, and what accepting it means.
    pub conditions: Vec<(String, String)>,
}

impl Question {
    /// A question without conditions yet.
    pub(super) fn about(id: &str, sql: &str) -> Self {
        Self { id: id.to_owned(), statement: one_line(&without_secrets(sql)), conditions: Vec::new() }
    }

    /// Builds the question for the plan of `sql`. It has no conditions if no consent is needed. `None` if the plan is refused
    /// whatever is accepted. `unfenced` is why other writers cannot be kept out of the tables that the session has locked.
    pub(super) fn of(id: &str, sql: &str, plan: &Plan, settings: &Settings, unfenced: Option<&str>) -> Option<Self> {
        let mut question = Self::about(id, sql);
        for statement in &plan.statements {
            for loss in statement.destroys.iter().filter(|_| !plan.accepts(DATA_LOSS)) {
                question.add(DATA_LOSS, loss.to_string());
            }
            if statement.method() != crate::plan::Method::Refuse {
                continue;
            }
            for code in &statement.open {
                let mut conditions = statement.conditions.iter().chain(&statement.rsu.conditions);
                let condition = conditions.find(|condition| condition.code == *code);
                question.add(code, condition.map_or_else(|| statement.why(), |condition| condition.text.clone()));
            }
            if statement.open.is_empty() {
                let stalls = statement.alternatives.iter().any(|other| other.is(ReasonCode::ToiInAWindow));
                if !stalls || !plan.policy.allows(Strategy::Toi) {
                    return None;
                }
                let stall = statement.reasons.iter().find(|reason| reason.code.starts_with("stall-"));
                let stall = stall.map_or_else(|| statement.why(), |reason| reason.text.clone());
                question.add(WRITE_STALL, format!("{stall} No other method can run it."));
            }
        }
        if let Some(why) = unfenced.filter(|_| !plan.accepts(LOCK_RELEASED)) {
            let text = "The session has locked tables, and other writers cannot be kept out during this change.";
            question.add(LOCK_RELEASED, format!("{text} {why}"));
        }
        if plan.rolls() && settings.balancers.is_empty() && !plan.accepts(NO_BALANCER) {
            let text = "It rolls, and no load balancer is configured. You take each node out of rotation yourself.";
            question.add(NO_BALANCER, text.to_owned());
        }
        Some(question)
    }

    /// Adds a condition. Several texts of one code become one.
    pub(super) fn add(&mut self, code: &str, text: String) {
        match self.conditions.iter_mut().find(|(known, _)| known == code) {
            Some((_, known)) if known.contains(&text) => {}
            Some((_, known)) => *known = format!("{known} {text}"),
            None => self.conditions.push((code.to_owned(), text)),
        }
    }

    /// Whether a yes can cause an outage, or lose what clients have written. No next command gives such an answer.
    pub(crate) fn risks_outage(&self) -> bool {
        const OF_OUTAGES: [&str; 5] = [TRIGGER_FAILS, CLUSTER_HANG, PURGE_STOPS, ROLL_UNSAFE, WRITE_STALL];
        const OF_WRITES: [&str; 5] =
            [COPIED_MEANWHILE, FOREIGN_KEY_GAP, KEEP_CLIENT_VALUES, NO_ROLLBACK, UNIQUE_KEY_GAP];
        self.conditions
            .iter()
            .any(|(code, _)| OF_OUTAGES.contains(&code.as_str()) || OF_WRITES.contains(&code.as_str()))
    }

    /// The next command while the question waits.
    pub(crate) fn answer_command(&self) -> String {
        format!("schema answer {} {}", self.id, if self.risks_outage() { "--no" } else { "--yes" })
    }

    /// The `CODE@ID` values of `--accept` that answer this question.
    pub(super) fn answers(&self) -> impl Iterator<Item = String> {
        self.conditions.iter().map(|(code, _)| format!("{code}@{}", self.id))
    }
}

impl std::fmt::Display for Question {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{}", self.statement)?;
        self.conditions.iter().try_for_each(|(code, text)| write!(f, "\n  {text} [{code}@{}]", self.id))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::ServerVersion;

    #[test]
    fn an_answer_holds_for_its_statement_only() {
        let accepted = ["a", "b@1234", "c@91234"].map(String::from).to_vec();
        let terms = Terms { accepted, wanted: Override::Auto, forgets: false, command_line: |_| Default::default() };
        assert_eq!(terms.for_all().collect::<Vec<_>>(), ["a"]);
        assert_eq!(terms.for_one("1234").collect::<Vec<_>>(), ["b"]);
    }

    #[test]
    fn a_statement_has_one_name_whatever_its_comments_and_another_in_each_database() {
        let id = |database, sql| statement_id(database, sql, Dialect::new(ServerVersion::new(10, 11, 19)));
        assert_eq!(id("a", "DROP TABLE t"), id("a", "DROP /* at 12:00 on web1 */\n TABLE t"));
        assert_ne!(id("a", "DROP TABLE t"), id("b", "DROP TABLE t"));
        assert_ne!(id("a", "DROP TABLE t"), id("a", "DROP TABLE u"));
    }

    #[test]
    fn no_next_command_agrees_to_an_outage() {
        let mut question = Question { id: "1234".into(), statement: String::new(), conditions: Vec::new() };
        question.add(DATA_LOSS, String::new());
        assert_eq!(question.answer_command(), "schema answer 1234 --yes");
        question.add(TRIGGER_FAILS, String::new());
        assert_eq!(question.answer_command(), "schema answer 1234 --no");
    }
}
