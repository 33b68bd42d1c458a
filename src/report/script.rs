//! `--format sql`: the statements that a plan will send, and those that a run has sent.

use std::fmt::Write;

use super::printable::{one_line, page, printable};
use super::track::Chunk;
use crate::plan::script::sent::redacted;
use crate::plan::{Plan, Route, ScriptLine, SentSql};
use crate::sql::{SessionSetup, quote_name};

/// A client that ran the script of a copy would swap an empty table in, and one with masked or escaped text would store that.
/// `quit` is for one that ignores errors.
const DO_NOT_RUN_HEADER: &str =
    "SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = 'This script is for reading. Use schema apply.';\nquit\n";

pub(crate) fn planned_script(plan: &Plan, lines: &[ScriptLine]) -> String {
    let mut page = String::new();
    for statement in plan.refused() {
        comment(
            &mut page,
            &format!("Statement {} is refused, so nothing will run. {}", statement.index, statement.why()),
        );
    }
    if !page.is_empty() {
        return page;
    }
    comment(
        &mut page,
        "What `schema apply` will send, in order. Not shown: queries, brief table locks, and the journal.",
    );
    if plan.nodes.is_empty() {
        comment(&mut page, "Made without a cluster. The run may add clauses that name connected tables.");
    } else {
        comment(&mut page, &format!("Nodes, in the order of a roll: {}.", plan.nodes.join(", ")));
        comment(&mut page, "If DDL waits for a node's table cache: SET GLOBAL table_open_cache, to the same value.");
    }
    let texts = || lines.iter().flat_map(|line| line.setup.statements().iter().chain([&line.sql]));
    let is_plain = |line: &ScriptLine| matches!(line.route, Route::Toi | Route::Session);
    if !lines.iter().all(is_plain) || !texts().all(|sql| is_printed_exactly(sql)) {
        page.push_str(DO_NOT_RUN_HEADER);
    } else if !texts().all(|sql| sql.is_ascii()) {
        // The client takes its character set from the locale.
        page.push_str("SET NAMES utf8mb4;\n");
    }
    let writer = plan.target_node().unwrap_or("one node");
    let mut setup = SessionSetup::NONE;
    for line in lines {
        let place = match line.route {
            Route::Toi => format!("All nodes at once (TOI), from {writer}"),
            Route::Rsu => "Each node in its turn (RSU)".to_owned(),
            Route::Local => "Each node, not replicated".to_owned(),
            Route::Rows => format!("Rows, from {writer}"),
            Route::Session => "The migration's session".to_owned(),
        };
        page.push('\n');
        comment(&mut page, &format!("{place}. {}", line.why));
        if let Some(what) = line.later {
            comment(&mut page, &format!("Known later: {what}"));
        }
        if ![SessionSetup::NONE, setup].contains(&&line.setup) {
            setup = &line.setup;
            let statements = Vec::from_iter(setup.statements().iter().map(|sql| redacted(sql)));
            let _ = writeln!(page, "{};", printable(&statements.join("; ")));
        }
        statement(&mut page, &redacted(&line.sql));
    }
    page
}

/// Whether nothing of a statement is missing, masked, or escaped for a terminal or a CI log.
fn is_printed_exactly(sql: &str) -> bool {
    !sql.is_empty() && redacted(sql) == sql && printable(sql) == sql && page(sql) == sql
}

/// The statements in a run's record.
pub(crate) fn recorded_statements(chunks: &[Chunk]) -> Vec<&SentSql> {
    SentSql::merged(chunks.iter().flat_map(|chunk| &chunk.sent))
}

pub(crate) fn sent_script(run: &str, chunks: &[Chunk]) -> String {
    let (mut page, all) = (String::new(), recorded_statements(chunks));
    if all.is_empty() {
        comment(&mut page, &format!("Run {run} has recorded no statement."));
        return page;
    }
    comment(&mut page, &format!("What run {run} has sent. A process that is killed loses its last second."));
    page.push_str(DO_NOT_RUN_HEADER);
    let mut database = None;
    for sent in all {
        page.push('\n');
        comment(&mut page, &circumstances(sent));
        if let Some(name) = &sent.database
            && database.replace(name) != Some(name)
        {
            statement(&mut page, &format!("USE {}", quote_name(name)));
        }
        statement(&mut page, &sent.sql);
    }
    page
}

/// Where and when a statement was sent, how long it took, and its result.
pub(crate) fn circumstances(sent: &SentSql) -> String {
    let route = match sent.route {
        Route::Toi => "all nodes at once (TOI)",
        Route::Rsu => "RSU",
        Route::Local | Route::Session => "not replicated",
        Route::Rows => "rows, chunks are not listed",
    };
    let at = jiff::Timestamp::from_microsecond(sent.at).unwrap_or_default();
    let result = match sent.seconds {
        Some(seconds) => format!("{seconds:.3} s, {}", sent.error.as_deref().unwrap_or("ok")),
        None if sent.route == Route::Rows => "begun".to_owned(),
        None => "no answer recorded".to_owned(),
    };
    let attempts = if sent.attempts > 1 { format!(" at attempt {}", sent.attempts) } else { String::new() };
    format!("{}, {route}, {at:.3}, {result}{attempts}", sent.node)
}

pub(super) fn comment(page: &mut String, text: &str) {
    let _ = writeln!(page, "-- {}", one_line(text));
}

/// Writes a statement so that the client would find its end.
fn statement(page: &mut String, sql: &str) {
    let sql = printable(sql.trim_ascii());
    let Some(last) = sql.lines().last() else { return };
    if sql.contains(';') {
        let mut end = "$$".to_owned();
        while sql.contains(&end) {
            end.push('$');
        }
        let _ = writeln!(page, "DELIMITER {end}\n{sql}\n{end}\nDELIMITER ;");
    } else {
        let after_comment = if last.contains("--") || last.contains('#') { "\n" } else { "" };
        let _ = writeln!(page, "{sql}{after_comment};");
    }
}
