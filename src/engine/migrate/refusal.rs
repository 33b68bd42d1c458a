//! Why a client's statement is not run, in the form that a client understands: an error with a number that a server could
//! have given, and a text whose end says what to do.

use super::question::Inquiry;
use crate::consent::{Risk, advice};
use crate::ddl::ast::{Body, Kind, Operation};
use crate::endpoint::Reply;
use crate::failure::{ExitCode, Failure};
use crate::plan::{Plan, PlannedStatement};
use crate::reason_code::ReasonCode;
use crate::run::{Ending, WayOn};
use crate::server_error;
use crate::sql::{Dialect, without_comments, without_secrets};
use crate::text::shell_word;

/// The longest error text that is sent, safely below the length at which clients truncate it.
const MAX_ERROR_LENGTH: usize = 500;

/// A MySQL error number and its SQLSTATE.
type Number = (u16, &'static str);

/// ER_ALTER_OPERATION_NOT_SUPPORTED: the statement is refused as written.
const ER_REFUSED_AS_WRITTEN: Number = (1845, "0A000");
/// ER_LOCK_WAIT_TIMEOUT: the statement is refused for now.
const ER_REFUSED_FOR_NOW: Number = (1205, "HY000");
/// ER_TABLEACCESS_DENIED_ERROR.
pub(super) const ER_TABLE_ACCESS_DENIED: Number = (1142, "42000");
pub(super) const ER_ROUTINE_NEEDS_SUPER: Number = (server_error::BINLOG_CREATE_ROUTINE_NEED_SUPER, "HY000");
const ER_DUP_ENTRY: Number = (1062, "23000");
const ER_NO_REFERENCED_ROW: Number = (1452, "23000");
const ER_UNKNOWN_ERROR: Number = (1105, "HY000");

/// A refusal with the error number and SQLSTATE that the client gets.
#[derive(Debug)]
pub(super) struct ClientError {
    pub(super) code: u16,
    state: Box<str>,
    pub(super) failure: Box<Failure>,
    /// Decides how the refusal is journalled for the tool's next attempt.
    pub(super) kind: RefusalKind,
    /// The server would have rejected the statement too, so a tool may be right to go on.
    is_servers: bool,
    /// The command that runs the statement without the tool.
    pub(super) apply_command: Option<Box<str>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum RefusalKind {
    /// The same statement runs once its conditions are accepted.
    NeedsConsent,
    /// An earlier attempt may have run the statement, and nobody has said whether to skip or rerun it.
    InDoubt,
    /// The run has changed nothing, because clients have stored other values than a fill computes.
    ValuesDiffer,
    Other,
}

impl From<Failure> for ClientError {
    fn from(failure: Failure) -> Self {
        let number = if failure.code == ExitCode::Refused { ER_REFUSED_FOR_NOW } else { ER_UNKNOWN_ERROR };
        Self::new(number, failure)
    }
}

impl ClientError {
    pub(super) fn new((code, state): Number, failure: Failure) -> Self {
        Self {
            code,
            state: state.into(),
            failure: Box::new(failure),
            kind: RefusalKind::Other,
            is_servers: false,
            apply_command: None,
        }
    }

    /// An error that the plain client would have got too.
    pub(super) fn of_server(number: Number, failure: Failure) -> Self {
        Self { is_servers: true, ..Self::new(number, failure) }
    }

    /// The error reply for the client. A long text is truncated so that the next command, or how to answer, still fits at its end.
    pub(super) fn reply(&self) -> Reply {
        let said =
            if self.failure.next.is_none() { self.failure.clone().without_advice().0 } else { *self.failure.clone() };
        let next = match &self.failure.next {
            // A truncated command is worse than none.
            Some(next) if next.len() > MAX_ERROR_LENGTH * 3 / 4 => {
                " The last line of `schema migrate` has the next command.".to_owned()
            }
            Some(next) => format!(" Next: {next}"),
            None => String::from_iter(advice::sentences(&self.failure.questions).iter().map(|line| format!(" {line}"))),
        };
        let hints = said.hints.iter().map(|hint| format!(" {hint}"));
        let text: String = std::iter::once(self.failure.message.clone()).chain(hints).collect();
        let room = MAX_ERROR_LENGTH.saturating_sub(next.len());
        let text = if text.len() > room {
            let end = crate::text::char_boundary(&text, room);
            format!("{}...", text[..end].trim_end())
        } else {
            text
        };
        let reply = Reply::refusal(self.code, &self.state, &format!("{text}{next}"));
        if self.is_servers {
            reply
        } else {
            reply.marked_own(*self.failure.clone(), self.apply_command.as_deref().map(String::from))
        }
    }
}

/// The first statement that the plan predicts the server itself would reject, if any.
pub(super) fn rejected_by_server(plan: &Plan) -> Option<&PlannedStatement> {
    const BY_THE_SERVER: &[ReasonCode] = &[ReasonCode::DoesNotFit, ReasonCode::Syntax, ReasonCode::RefusedByServer];
    plan.refused().find(|statement| statement.reasons.iter().any(|reason| reason.is_any(BY_THE_SERVER)))
}

/// Who produces the client's error for a statement that is sure to fail.
pub(super) enum ErrorSource {
    /// This SQL is sent to the server, and the client gets the server's own error.
    Server(String),
    /// The statement is not sent, because it could do harm if accepted. The client gets the number that the server would give.
    Nobody(Number),
}

/// Chooses how to give the client the server's usual error for a statement that is sure to fail. `None` if there is no safe way.
pub(super) fn server_error_source(sql: &str, dialect: Dialect, statement: &PlannedStatement) -> Option<ErrorSource> {
    use Kind as K;
    let tree = crate::ddl::parse(sql, dialect);
    let with_algorithm = |append: crate::ddl::ast::Append| {
        let (head, tail) = sql.split_at_checked(append.at as usize)?;
        let comma = if append.comma { "," } else { "" };
        Some(ErrorSource::Server(format!("{head}{comma} ALGORITHM=INSTANT{tail}")))
    };
    let refers = tree.operations().iter().any(|operation| matches!(operation, Operation::AddForeignKey(_)));
    let as_it_is = || Some(ErrorSource::Server(sql.to_owned()));
    match &tree.body {
        // The table exists, so the DROP fails because foreign keys refer to it.
        Body::Drop(_) if tree.kind == K::DropTable && !statement.destroys.is_empty() => {
            Some(ErrorSource::Nobody((server_error::ROW_IS_REFERENCED_2, "23000")))
        }
        _ if tree.kind == K::DropDatabase => Some(ErrorSource::Nobody((server_error::DB_DROP_EXISTS, "HY000"))),
        _ if !statement.destroys.is_empty() => None,
        // With ALGORITHM=INSTANT added, the server would complain about the algorithm instead of the foreign key.
        Body::AlterTable(_) if refers => Some(ErrorSource::Nobody((server_error::CANT_CREATE_TABLE, "HY000"))),
        Body::AlterTable(alter) if alter.algorithm.is_none() => with_algorithm(alter.append?),
        Body::CreateIndex(index) if index.algorithm.is_none() && !index.or_replace => with_algorithm(index.append),
        Body::CreateTable(create) if !create.or_replace && create.source.is_none() => as_it_is(),
        // The one object does not exist, so sending the DROP can lose nothing.
        Body::Drop(drop) if drop.names.len() == 1 => as_it_is(),
        Body::DropIndex(_) => as_it_is(),
        Body::RenameTable { renames, .. } if renames.len() == 1 => as_it_is(),
        _ => {
            let words = sql.to_ascii_uppercase();
            let makes = matches!(
                tree.kind,
                K::CreateDatabase
                    | K::CreateView
                    | K::CreateProcedure
                    | K::CreateFunction
                    | K::CreateTrigger
                    | K::CreateEvent
                    | K::CreateSequence
                    | K::CreateUser
                    | K::CreateRole
            );
            let drops = matches!(
                tree.kind,
                K::DropView
                    | K::DropProcedure
                    | K::DropFunction
                    | K::DropTrigger
                    | K::DropEvent
                    | K::DropUser
                    | K::DropRole
            );
            if drops || makes && !words.contains("OR REPLACE") { as_it_is() } else { None }
        }
    }
}

/// An error with the plan's reason as its text, and the number that the server would have given.
pub(super) fn server_style_error(statement: &PlannedStatement, number: Number) -> ClientError {
    ClientError::of_server(number, Failure::refused(statement.why()))
}

/// The error for a statement that the plan refuses whatever is accepted.
pub(super) fn refused_plan_error(shown: &Plan, sql: &str, is_strict: bool) -> ClientError {
    const ROWS_THE_SERVER_REJECTS: &[&str] = &[
        "rows-duplicates",
        "rows-invalid-characters",
        "rows-invalid-values",
        "rows-members-in-use",
        "rows-orphans",
        "rows-out-of-range",
        "rows-too-long",
        "rows-violations",
    ];
    let has = |code: &str| shown.refused().flat_map(|refused| &refused.reasons).any(|reason| reason.code == code);
    let number = match () {
        () if has("rows-duplicates") => ER_DUP_ENTRY,
        () if has("rows-orphans") => ER_NO_REFERENCED_ROW,
        () => ER_REFUSED_AS_WRITTEN,
    };
    let why = shown.refused().next().map(PlannedStatement::why).unwrap_or_default();
    let mut failure = Failure::refused(format!("This schema change is refused, and nothing was changed. {why}"));
    let alternatives = shown.refused().take(1).flat_map(|statement| &statement.alternatives);
    failure.hints.extend(alternatives.flat_map(|way| way.text.lines()).map(str::to_owned));
    // The plan refuses NULLs in any mode, but a lenient server replaces them.
    let rejects_nulls = is_strict && !sql.to_ascii_uppercase().contains("IGNORE");
    let is_servers = rejected_by_server(shown).is_some()
        || rejects_nulls && has("rows-nulls")
        || ROWS_THE_SERVER_REJECTS.iter().any(|code| has(code));
    ClientError { is_servers, ..ClientError::new(number, failure) }
}

/// The error for a statement that would do something else in the session of a rehearsal or a run.
pub(super) fn session_dependent_error(why: &str) -> ClientError {
    let text = format!("Another session cannot try or run this schema change. Nothing was changed. {why}");
    ClientError::new(ER_REFUSED_AS_WRITTEN, Failure::refused(text))
}

fn statement_options(sql: &str, database: Option<&str>) -> String {
    let database = database.map_or_else(String::new, |name| format!(" --database {}", shell_word(name)));
    format!("{database} -e {}", shell_word(&without_comments(&without_secrets(sql))))
}

/// The command that runs `script` with the question answered. `None` if that answer is a risk, or if a secret would be masked.
pub(super) fn apply_command(inquiry: &Inquiry, script: &str, database: Option<&str>) -> Option<Box<str>> {
    let option = advice::offered_option(&inquiry.questions).filter(|_| without_secrets(script) == script)?;
    Some(format!("schema apply {option}{}", statement_options(script, database)).into())
}

/// The server's answer to a statement that a run has sent in the client's session. The run adds ALGORITHM and LOCK, limits the
/// wait for locks and may kill the statement, so the errors that come of that are its own.
pub(super) fn answer_of_run(answer: Reply, ending: Ending, of_rows: bool) -> Reply {
    use server_error::*;
    const OF_THE_RUN: [u16; 6] = [
        ALTER_OPERATION_NOT_SUPPORTED,
        ALTER_OPERATION_NOT_SUPPORTED_REASON,
        LOCK_DEADLOCK,
        LOCK_WAIT_TIMEOUT,
        QUERY_INTERRUPTED,
        STATEMENT_TIMEOUT,
    ];
    match &answer.error {
        Some(error) if OF_THE_RUN.contains(&error.code) => {
            answer.marked_own(*incomplete_run_error(ending, of_rows).failure, None)
        }
        _ => answer,
    }
}

/// The error for a statement whose questions have no answer. `retry` starts the tool again with a yes to each.
pub(super) fn unanswered_error(message: String, inquiry: &Inquiry, retry: String) -> ClientError {
    let causes = inquiry.questions.iter().map(|question| format!("{question} [{}]", question.risk));
    let mut failure = causes.fold(Failure::refused(message), Failure::hint).asking(inquiry.questions.clone());
    failure.next = failure.next.and(Some(retry));
    ClientError { kind: RefusalKind::NeedsConsent, ..ClientError::new(ER_REFUSED_AS_WRITTEN, failure) }
}

/// The error for a statement that may have run already. `next` retries with the likelier answer, if there is one.
pub(super) fn in_doubt_error(why: &str, inquiry: &Inquiry, next: Option<String>) -> ClientError {
    let mut error =
        unanswered_error(format!("{why}, and was not run: `{}`.", inquiry.statement), inquiry, String::new());
    (error.kind, error.failure.next) = (RefusalKind::InDoubt, next);
    error
}

/// The error for a run that did not complete. It keeps the server's error number, if there was one.
pub(super) fn incomplete_run_error(ending: Ending, of_rows: bool) -> ClientError {
    let left = ending.left.first().map_or("Nothing was changed.", String::as_str);
    let text =
        if of_rows && ending.outcome.is_final() { format!("{} {left}", ending.text) } else { ending.text.clone() };
    let left = ending.left.iter().filter(|_| of_rows && !ending.outcome.is_final());
    let failure = left.cloned().fold(Failure::new(ending.outcome.code(), text), Failure::hint);
    let question = ending.question.filter(|_| ending.outcome.is_final());
    let values_differ = question.as_ref().is_some_and(|question| question.risk == Risk::KeepClientValues);
    let mut error = ClientError::from(match (ending.outcome.is_final(), of_rows) {
        _ if let Some(question) = question => failure.asking(vec![*question]),
        // The text has the answers.
        (false, _) if ending.way_on == WayOn::Choose => failure,
        (false, _) => failure.next("schema resume"),
        (true, false) => failure.next("schema status"),
        (true, true) => failure,
    });
    if let Some((code, state)) = ending.error {
        // These classes are about the rows: truncation, a wrong value, a constraint, and a trigger's SIGNAL. Any other error may
        // come of the run's account, or of its method.
        error.is_servers = ending.outcome.is_final() && ["01", "22", "23", "45"].iter().any(|it| state.starts_with(it));
        (error.code, error.state) = (code, state.into());
    }
    if values_differ {
        error.kind = RefusalKind::ValuesDiffer;
    }
    error
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::Outcome;

    fn ending(outcome: Outcome, code: u16, state: &str) -> Ending {
        Ending {
            keeps_copy: false,
            way_on: Default::default(),
            question: None,
            outcome,
            text: "It has failed.".to_owned(),
            error: Some((code, state.to_owned())),
            left: Vec::new(),
            outgrown: false,
            lacks_node: false,
            statements: Vec::new(),
        }
    }

    #[test]
    fn a_server_s_error_keeps_its_number() {
        let error = incomplete_run_error(ending(Outcome::Undone, 1062, "23000"), true).reply().error.unwrap();
        assert_eq!((error.code, error.state.as_str()), (1062, "23000"));
    }

    #[test]
    fn an_error_of_a_run_is_its_own_unless_the_plain_client_would_get_it() {
        for (outcome, code, state, is_own) in [
            (Outcome::Undone, 1062, "23000", false),
            (Outcome::Resumable, 1062, "23000", true),
            (Outcome::Undone, 1227, "42000", true),
        ] {
            let reply = incomplete_run_error(ending(outcome, code, state), false).reply();
            assert_eq!(reply.refusal.is_some(), is_own, "{outcome:?} {code}");
        }
        for (code, is_own) in [(1205, true), (1118, false)] {
            let reply = answer_of_run(Reply::refusal(code, "HY000", ""), ending(Outcome::Undone, code, "HY000"), false);
            assert_eq!(reply.refusal.is_some(), is_own, "{code}");
        }
    }

    #[test]
    fn what_to_do_next_stands_at_the_end_however_long_the_rest_is() {
        for length in [10, 1000] {
            let failure = Failure::refused("ä".repeat(length)).next("schema resume");
            let error = ClientError::from(failure).reply().error.unwrap();
            assert!(error.message.ends_with(" Next: schema resume"), "{}", error.message);
            assert!(error.message.len() <= MAX_ERROR_LENGTH + 3, "{}", error.message.len());
            assert_eq!((error.code, error.state.as_str()), (1205, "HY000"));
        }
    }
}
