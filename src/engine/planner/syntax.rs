//! The server's own parser reads every statement before any of them runs: PREPARE reads and does not execute.

use std::collections::BTreeMap;

use crate::cluster::{ClusterError, Connector, Rows, ignore_server_error, quote_name};
use crate::config::Node;
use crate::ddl::Reason;
use crate::ddl::ast::Kind;
use crate::engine::scratch::session::{apply_set, has_same_dialect};
use crate::plan::{Analysis, StatementRole};
use crate::reason_code::ReasonCode;
use crate::sql::hex_text;

/// Errors that depend on the SQL text alone: a syntax error, an unknown data type, character set or collation, or a collation of
/// another character set.
const SQL_TEXT_ERROR_CODES: [u16; 5] = [1064, 4161, 1115, 1273, 1253];

/// A longer statement is a dump's INSERT and is not checked: its PREPARE would not fit into a packet.
const MAX_CHECKED_SQL_BYTES: usize = 4_000_000;

/// Has a node PREPARE every statement, and returns the syntax errors by statement number. A statement that PREPARE does not
/// support (error 1295) was parsed all the same. Other errors concern tables and privileges, which other checks cover.
pub(super) async fn check(
    connector: &Connector,
    node: &Node,
    analyses: &[Analysis],
) -> Result<BTreeMap<usize, Reason>, ClusterError> {
    let mut session = connector.session(node).await?;
    let mut unreadable = BTreeMap::new();
    let mut database = None;
    let mut read_as = None;
    for (at, analysis) in analyses.iter().enumerate() {
        if analysis.source.database != database {
            database.clone_from(&analysis.source.database);
            // Select the database, or the parser stops at the first unqualified name. If this plan has yet to create it, the
            // parser stops there all the same, with an error that is no syntax error.
            if let Some(name) = &database {
                ignore_server_error(session.query(&format!("USE {}", quote_name(name))).await)?;
            }
        }
        // sql_mode and character sets decide how the statements after them are read.
        if analysis.role == StatementRole::Session && analysis.problems.is_empty() {
            read_as = None;
            let reason = match apply_set(&mut session, analysis.trial_sql(), analysis.dialect, database.as_deref())
                .await
            {
                Ok(done) => done.err().map(|does| {
                    let text =
                        format!("It {does}, so the plan cannot try it. Do it in an INSERT, an UPDATE or a procedure.");
                    Reason::new(ReasonCode::QueryRefused, text)
                }),
                Err(error) => refusal_if_syntax_error(analysis, Err(error))?,
            };
            unreadable.extend(reason.map(|reason| (analysis.index, reason)));
        }
        let Some(sql) = prepare_sql(analysis) else { continue };
        if read_as != Some(analysis.dialect) && !has_same_dialect(&mut session, analysis.dialect).await? {
            unreadable.insert(analysis.index, unknown_sql_mode_refusal());
            // The following statements would be misread too.
            break;
        }
        read_as = Some(analysis.dialect);
        let alike = analyses[at..].iter().take_while(|it| it.is_read_like(analysis));
        session.send_groups_ahead(alike.map_while(|it| Some(vec![prepare_sql(it)?]))).await?;
        if let Some(reason) = refusal_if_syntax_error(analysis, session.query(&sql).await)? {
            unreadable.insert(analysis.index, reason);
        }
    }
    session.close().await;
    Ok(unreadable)
}

/// Turns the result of a PREPARE into a refusal if it is a syntax error. Other server errors are ignored.
fn refusal_if_syntax_error(
    analysis: &Analysis,
    answer: Result<Rows, ClusterError>,
) -> Result<Option<Reason>, ClusterError> {
    match answer {
        Err(ClusterError::Server { code, message, .. }) if SQL_TEXT_ERROR_CODES.contains(&code) => {
            Ok(Some(syntax_error(analysis, &message)))
        }
        answer => ignore_server_error(answer).map(|_| None),
    }
}

/// The refusal for a file whose `sql_mode` only the server can evaluate, and which changes how quotes are parsed.
fn unknown_sql_mode_refusal() -> Reason {
    let text = "The server would read its quotes differently from what the file implies. Write the settings out: SET sql_mode = \
                'MODE,MODE', and SET NAMES utf8mb4.";
    Reason::new(ReasonCode::SettingRefused, text)
}

/// The PREPARE of a statement, if the server is to read it.
fn prepare_sql(analysis: &Analysis) -> Option<String> {
    let is_read = match analysis.role {
        StatementRole::Change => true,
        // The server prepares no EXECUTE.
        StatementRole::Rows => {
            analysis.effect.kind != Kind::Execute && analysis.source.sql.len() < MAX_CHECKED_SQL_BYTES
        }
        // An unknown statement is most likely a typing error, and the server's message says where it is.
        StatementRole::Unsupported(_) => analysis.effect.kind == Kind::Unknown,
        StatementRole::Session | StatementRole::LeftOut(_) => false,
    };
    // The offline rules explain a problem better. A hex literal needs no escaping, so it arrives unchanged in any `sql_mode`.
    (is_read && analysis.problems.is_empty())
        .then(|| format!("PREPARE galera_schema_reads FROM {}", hex_text(&analysis.source.sql)))
}

fn syntax_error(analysis: &Analysis, message: &str) -> Reason {
    let (line, column) = error_line_and_column(analysis, message);
    let near =
        near(message).map_or_else(String::new, |near| format!(" near `{}`", near.lines().next().unwrap_or(near)));
    // The first sentence says what is wrong; what follows it repeats the text.
    let says = message.split("; check the manual").next().unwrap_or(message).trim_end_matches('.');
    let text = format!("The server cannot parse it{near} ({}:{line}:{column}). It says: {says}.", analysis.source.file);
    Reason::new(ReasonCode::RefusedByServer, text)
}

/// The 1-based line and column in the file for the server's `.. near 'TEXT' at line N`. N counts from the statement's first line;
/// TEXT starts at the error and is cut after 80 characters.
fn error_line_and_column(analysis: &Analysis, message: &str) -> (usize, usize) {
    let Some(near) = near(message) else { return (analysis.source.line, analysis.column) };
    let number = message.rsplit(" at line ").next().and_then(|tail| tail.trim().parse::<usize>().ok()).unwrap_or(1);
    let line = analysis.source.sql.lines().nth(number - number.min(1)).unwrap_or_default();
    let first = near.lines().next().unwrap_or_default();
    // If TEXT occurs several times in the line, guess the last: the server gives no column.
    let column = match line.rfind(first) {
        Some(at) if !first.is_empty() => line[..at].chars().count(),
        // An empty text stands for the end of the statement.
        _ => line.chars().count(),
    };
    let before = if number <= 1 { analysis.column } else { 1 };
    (analysis.source.line + number.max(1) - 1, before + column)
}

fn near(message: &str) -> Option<&str> {
    let (_, tail) = message.split_once(" near '")?;
    tail.rsplit_once("' at line").map(|(near, _)| near)
}
