//! `status -v`: the statements that end a stopped run, as steps for the plain client.

use std::fmt::Write;

use super::printable::page;
use super::script::comment;
use crate::groups::grouped;
use crate::plan::{Route, ScriptLine};
use crate::run::Direction;

/// One way to end the pass in which a run has stopped.
#[derive(Debug)]
pub(crate) struct Repair {
    pub(crate) direction: Direction,
    /// Each statement with the node to which it is sent.
    pub(crate) lines: Vec<(String, RepairLine)>,
}

#[derive(Debug, PartialEq)]
pub(crate) struct RepairLine {
    pub(crate) statement: ScriptLine,
    /// A query that opens the table before each attempt, so that no applier ends the parsing of its triggers half-way.
    pub(crate) opening: Option<String>,
}

/// DDL on one node must never wait for a lock: an applier behind it can lose a deadlock, and with it its node.
/// An attempt that gets error 1064 from half-parsed triggers has removed them from the table cache.
const WHEN_FREE: &str = "\
SET @when_free = 'BEGIN NOT ATOMIC tries: BEGIN FOR i IN 1..60000 DO
  BEGIN DECLARE EXIT HANDLER FOR 1205, 1064 DO SLEEP(0.001);
  EXECUTE IMMEDIATE @open; EXECUTE IMMEDIATE @sql; LEAVE tries; END;
END FOR; EXECUTE IMMEDIATE @sql; END; END';
";

pub(crate) fn human(repair: &Repair) -> String {
    let (verb, schema, command) = match repair.direction {
        Direction::Forward => ("finish", "new", "resume"),
        Direction::Back => ("undo", "old", "abort"),
    };
    let mut text = format!(
        "\n-- To {verb} it by hand, which leaves the {schema} schema:\n\
         -- Save each step in a file, and send it with `mariadb < FILE`, in this order.\n\
         -- After an error, stop. `schema status -v` then lists what is left.\n"
    );
    let is_replicated = |line: &RepairLine| matches!(line.statement.route, Route::Toi | Route::Rows);
    let runs = repair
        .lines
        .chunk_by(|(_, a), (_, b)| (is_replicated(a), &a.statement.why) == (is_replicated(b), &b.statement.why));
    let mut number = 0;
    for lines in runs {
        let by_node = grouped(lines.iter().map(|(node, line)| (node.as_str(), line)));
        for (statements, nodes) in grouped(by_node.into_iter().map(|(node, lines)| (lines, node))) {
            number += 1;
            let reach = if is_replicated(statements[0]) { "Galera replicates it" } else { "It is not replicated" };
            text.push('\n');
            comment(&mut text, &format!("Step {number}, on {}. {reach}.", nodes.join(", ")));
            comment(&mut text, &statements[0].statement.why);
            text += &step(&statements);
        }
    }
    let _ = writeln!(text, "\n-- The run stays open until `schema {command}`.");
    text
}

fn step(lines: &[&RepairLine]) -> String {
    let mut text = "SET STATEMENT wsrep_sync_wait = 1 FOR SELECT 1 INTO @caught_up;\n".to_owned();
    if lines.iter().any(|line| line.statement.route == Route::Local) {
        text += WHEN_FREE;
    }
    let mut opened = None;
    for RepairLine { statement: line, opening } in lines {
        if line.route == Route::Local && opened.replace(opening) != Some(opening) {
            let query = opening.as_deref().unwrap_or("0");
            let _ = writeln!(text, "SET @open = {};", literal(&format!("DO ({query})")));
        }
        let (route, run) = match line.route {
            Route::Session | Route::Rows => {
                let _ = writeln!(text, "{};", line.sql);
                continue;
            }
            Route::Toi => ("wsrep_OSU_method = 'TOI'", "@sql"),
            Route::Rsu => ("wsrep_on = 1, wsrep_OSU_method = 'RSU', lock_wait_timeout = 60", "@sql"),
            Route::Local => ("wsrep_on = 0, lock_wait_timeout = 0, innodb_lock_wait_timeout = 0", "@when_free"),
        };
        let _ = writeln!(text, "SET @sql = {};", literal(&line.sql));
        let _ = writeln!(text, "  SET NAMES utf8mb4, max_statement_time = 0, {route}{};", line.setup);
        let _ = writeln!(text, "  EXECUTE IMMEDIATE {run};");
    }
    text
}

/// A string that reaches the server byte for byte. From a bare statement, the client would strip comments and each CR.
fn literal(sql: &str) -> String {
    if sql.contains(['\\', '\u{1b}']) || page(sql) != sql || sql.contains("\n-- Step ") {
        format!("x'{}'", hex::encode(sql))
    } else {
        format!("_binary'{}'", sql.replace('\'', "''"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_terminal_or_a_mode_would_change_is_in_hexadecimal() {
        assert_eq!(["'é' -- a\n", "a\r\n", "\\"].map(literal), ["_binary'''é'' -- a\n'", "x'610d0a'", "x'5c'"]);
    }
}
