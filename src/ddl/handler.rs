//! Every condition handler that stands in a trigger of this program.
//!
//! A trigger does its work, or fails the client's write. So a handler that lets a write pass says here why its error
//! can mean nothing else.
//!
//! An applier's abort can reach a handler for SQLEXCEPTION as error 1213, before the server has rolled anything back. An
//! empty handler passes the abort on, and so does an assignment. A write or RESIGNAL would revive the transaction without
//! its certification keys, and it could commit on one node alone (seen on 10.5.23, 10.11.19 and 11.8.10).

use std::fmt;

use crate::server_error::{
    BAD_FIELD_ERROR, BAD_NULL_ERROR, CONSTRAINT_FAILED, I_S_SKIPPED_TABLE, LOCK_WAIT_TIMEOUT, NO_SUCH_TABLE,
};
use crate::sql::quote_text;

/// The named lock that a client takes when its cached statement is stale. A run then has the node's procedures loaded anew.
pub(crate) const STALE_CLIENT_LOCK: &str = "galera_schema_stale";

/// Stands before a trigger's INSERT into a table that may be empty. Under a dump's header, InnoDB would begin a bulk insert there. A later
/// duplicate key, also an ignored one, then rolls the client's transaction back on its own node alone (seen on 10.11.19). An UPDATE or
/// DELETE of that table right after the INSERT prevents that too.
pub(crate) const NO_BULK_INSERT: &str = "SET STATEMENT unique_checks = 1";

/// A handler's declaration, as SQL. Where a field holds statements, each ends in a semicolon.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Handler<'a> {
    /// Runs `then` and leaves its block if this table does not exist. `database` is `None` for the trigger's own.
    ///
    /// Error 1146 does not show that by itself. A prepared statement or a procedure keeps the list of the tables that its
    /// triggers use, and gets the same error for a table that exists but is not on that list (`open_table` in
    /// sql_base.cc). So the handler looks the table up, and fails the write if it is there or cannot be looked up.
    TableAbsent { database: Option<&'a str>, table: &'a str, then: &'a str },
    /// Runs `record` in the place of a watch whose column is gone (error 1054).
    ///
    /// The server binds NEW and OLD when it opens the table, so no cache causes that error. It is harmless after the
    /// statement that the watch was for. Before it, the record stops the run.
    ColumnGone { record: &'a str },
    /// Skips the mirror's UPDATE where `session` is set and a value is NULL (error 1048). Only a replay sets that
    /// variable. It empties its columns and fills them again in one transaction, and the second write is mirrored.
    EmptiedByReplay { session: &'a str },
    /// Skips the mirror's copy of an old row that breaks a new CHECK (error 4025), where `session` is set. In a trigger, IGNORE
    /// does not cover that error. The replay that repairs the row comes before the chunks, and changes no key.
    RepairedByReplay { session: &'a str },
    /// Keeps these conditions from a handler for any error in the same block.
    PassOn { conditions: &'a str },
    /// After any error: runs the `assignment`, which passes an abort on, and `then`. Those must do the work or RESIGNAL.
    AnyError { assignment: &'a str, then: &'a str },
    /// Leaves its block after any error. The statement after the block must find out that the work was not done.
    LeaveUndone,
    /// As [`Self::LeaveUndone`] for one error, whose number goes into a variable.
    NoteError { code: u16, variable: &'a str },
    /// Fails the write by `signal`, in the place of this error.
    FailInstead { code: u16, signal: &'a str },
    /// Skips a guard's look at the parent that a row is leaving (error 1452). The look only orders the appliers, and a
    /// row that had no parent needs no order.
    HadNoParent,
    /// Goes on after a SELECT .. INTO that finds no row. Its variable then says so.
    NoRow,
}

impl fmt::Display for Handler<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let exit = "DECLARE EXIT HANDLER FOR";
        match *self {
            Self::TableAbsent { database, table, then } => {
                let (database, table) =
                    (database.map_or_else(|| "DATABASE()".to_owned(), quote_text), quote_text(table));
                let fail = format!(
                    "SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = {LOCK_WAIT_TIMEOUT}, MESSAGE_TEXT = 'This cached statement is \
                     older than a schema migration; reconnect and try again';"
                );
                write!(
                    f,
                    "{exit} {NO_SUCH_TABLE} BEGIN {exit} {I_S_SKIPPED_TABLE} {fail} IF EXISTS (SELECT 1 FROM \
                     information_schema.TABLES WHERE TABLE_SCHEMA = {database} AND TABLE_NAME = {table}) THEN \
                     DO GET_LOCK('{STALE_CLIENT_LOCK}', 0); {fail} END IF; {}END;",
                    spaced(then)
                )
            }
            Self::ColumnGone { record } => write!(f, "{exit} {BAD_FIELD_ERROR} BEGIN {}END;", spaced(record)),
            Self::EmptiedByReplay { session } => {
                write!(f, "{exit} {BAD_NULL_ERROR} IF {session} IS NULL THEN RESIGNAL; END IF;")
            }
            Self::RepairedByReplay { session } => {
                write!(f, "{exit} {CONSTRAINT_FAILED} IF {session} IS NULL THEN RESIGNAL; END IF;")
            }
            Self::PassOn { conditions } => write!(f, "{exit} {conditions} RESIGNAL;"),
            Self::AnyError { assignment, then } => write!(f, "{exit} SQLEXCEPTION BEGIN SET {assignment}; {then} END;"),
            Self::LeaveUndone => write!(f, "{exit} SQLEXCEPTION BEGIN END;"),
            Self::NoteError { code, variable } => write!(f, "{exit} {code} SET {variable} = {code};"),
            Self::FailInstead { code, signal } => write!(f, "{exit} {code} {signal}"),
            Self::HadNoParent => write!(f, "{exit} 1452 BEGIN END;"),
            Self::NoRow => f.write_str("DECLARE CONTINUE HANDLER FOR NOT FOUND BEGIN END;"),
        }
    }
}

fn spaced(statements: &str) -> String {
    if statements.is_empty() { String::new() } else { format!("{statements} ") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_handler_skips_a_write_for_error_1146_alone_or_loses_an_abort() {
        for handler in [
            Handler::TableAbsent { database: None, table: "t", then: "" },
            Handler::TableAbsent { database: Some("it's"), table: "t", then: "SET a = 1;" },
            Handler::ColumnGone { record: "" },
            Handler::EmptiedByReplay { session: "@a" },
            Handler::RepairedByReplay { session: "@a" },
            Handler::PassOn { conditions: "1146" },
            Handler::AnyError { assignment: "a = 1", then: "RESIGNAL;" },
            Handler::LeaveUndone,
            Handler::NoteError { code: 1452, variable: "a" },
            Handler::FailInstead { code: 1146, signal: "SIGNAL SQLSTATE '45000';" },
            Handler::HadNoParent,
            Handler::NoRow,
        ] {
            let sql = handler.to_string();
            if let Some((_, body)) = sql.split_once("FOR 1146 ") {
                let looks_up = body.contains("information_schema.TABLES") && body.contains("FOR 1684 SIGNAL");
                assert!(looks_up || body.starts_with("RESIGNAL") || body.starts_with("SIGNAL"), "{sql}");
            }
            if let Some((_, body)) = sql.split_once("FOR SQLEXCEPTION BEGIN ") {
                assert!(body.starts_with("END") || body.starts_with("SET a"), "{sql}");
            }
        }
    }
}
