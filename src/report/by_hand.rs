//! `status -v`: the statements that end a stopped run, as steps for the plain client.

use std::collections::BTreeSet;
use std::fmt::Write;

use super::printable::page;
use super::script::comment;
use crate::ddl::ast::{Body, Scope};
use crate::ddl::parse;
use crate::groups::grouped;
use crate::plan::files::tenants::login_value_assignment;
use crate::plan::{Route, ScriptLine};
use crate::run::Direction;
use crate::sql::{Dialect, ServerVersion, tokens};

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

/// Begins each step. The client may have been used for anything before, such as half of another step. A session keeps
/// the collation of its default database until it leaves it, and would give that to a trigger.
const RESET_SESSION_SQL: &str = "\
USE information_schema;
SET autocommit = 1; SET NAMES utf8mb4, wsrep_on = 1, wsrep_OSU_method = 'TOI', sql_log_bin = 1, sql_mode = DEFAULT,
  time_zone = DEFAULT, foreign_key_checks = DEFAULT, lock_wait_timeout = DEFAULT, innodb_lock_wait_timeout = DEFAULT";

/// DDL on one node must never wait for a lock: an applier behind it can lose a deadlock, and with it its node.
/// An attempt that gets error 1064 from half-parsed triggers has removed them from the table cache.
const RETRY_UNTIL_UNLOCKED_SQL: &str = "\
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
         -- Send the steps in this order: paste each into the client, or use `mariadb < FILE`.\n\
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
    let mut text = format!("{RESET_SESSION_SQL};\nSET STATEMENT wsrep_sync_wait = 1 FOR SELECT 1 INTO @caught_up;\n");
    if lines.iter().any(|line| line.statement.route == Route::Local) {
        text += RETRY_UNTIL_UNLOCKED_SQL;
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
            Route::Rsu => ("wsrep_OSU_method = 'RSU', lock_wait_timeout = 60", "@sql"),
            Route::Local => ("wsrep_on = 0, lock_wait_timeout = 0, innodb_lock_wait_timeout = 0", "@when_free"),
        };
        let _ = writeln!(text, "SET @sql = {};", literal(&line.sql));
        let _ = writeln!(text, "  SET NAMES utf8mb4, max_statement_time = 0, {route}{};", line.setup);
        let _ = writeln!(text, "  EXECUTE IMMEDIATE {run};");
        let _ = writeln!(text, "  {};", reset(&format!("SET {route}{}", line.setup)));
    }
    text
}

/// The statement that takes back what these have set, so that nothing of it reaches the client's next statement.
fn reset(statements: &str) -> String {
    let dialect = Dialect::new(ServerVersion::new(99, 99, 99));
    let ends = tokens(statements, dialect).into_iter().filter(|it| it.is_punct(b';')).map(|it| it.span.range().start);
    let (mut names, mut start) = (BTreeSet::new(), 0);
    for end in ends.chain([statements.len()]) {
        if let Body::Set(assignments) = parse(&statements[start..end], dialect).body {
            names.extend(assignments.into_iter().filter(|it| it.scope == Scope::Session).map(|it| it.name));
        }
        start = end + 1;
    }
    // A GTID's number has no default. The statement uses it up, and the next logged one sets its own.
    names.remove("gtid_seq_no");
    let assignments = BTreeSet::from_iter(names.iter().map(|name| login_value_assignment(name)));
    format!("SET {}", Vec::from_iter(assignments).join(", "))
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
    fn each_setting_is_taken_back() {
        let set = "SET wsrep_on = 0; USE `a;b`; SET NAMES latin1, @v = ';' -- c\n; SET SESSION gtid_seq_no = 7, sql_mode = ''";
        assert_eq!(reset(set), "SET NAMES utf8mb4, sql_mode = DEFAULT, wsrep_on = DEFAULT");
    }

    #[test]
    fn what_a_terminal_or_a_mode_would_change_is_in_hexadecimal() {
        assert_eq!(["'é' -- a\n", "a\r\n", "\\"].map(literal), ["_binary'''é'' -- a\n'", "x'610d0a'", "x'5c'"]);
    }
}
