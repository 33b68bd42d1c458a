//! What a spelling consists of.

use super::comments::comment_for_all_servers;
use crate::ordering::graph::Tables;
use crate::ordering::statement::Ddl;
use crate::sql::{TableName, hex_text, quote_text, spliced};

/// A name that no table and no column has.
pub(super) const ABSENT_NAME: &str = "galera_schema_absent";

/// SQL that can stand in for a statement, and cannot hang the cluster.
#[derive(Clone, Debug)]
pub(crate) struct Spelling {
    pub(crate) form: Form,
    /// The connected tables that the SQL names.
    pub(crate) named: Tables,
    /// What the server must confirm first. An added clause that failed would do so on one node only.
    pub(crate) trials: Vec<Trial>,
    /// The server checks the sender's privileges on `named` only after it has replicated the statement.
    pub(crate) is_checked_late: bool,
}

#[derive(Clone, Debug)]
pub(crate) enum Form {
    /// One statement, for the session of the written one.
    Statement(String),
    /// Several statements with qualified names, for any session. `result` is a query for the rows that the written
    /// statement returns.
    Steps { steps: Vec<String>, result: Option<String> },
}

#[derive(Clone, Debug)]
pub(crate) enum Trial {
    /// An SQL condition that must be true.
    Condition(String),
    /// The server must accept the first clause of ALTER TABLE. It must miss the table that the second one names, which
    /// proves that such names reach the statement's list of tables.
    Clause { accepted: String, misses_table: String },
}

impl Spelling {
    pub(super) fn statement(sql: String, named: Tables) -> Self {
        Self { form: Form::Statement(sql), named, trials: Vec::new(), is_checked_late: false }
    }

    /// A statement that names no connected table.
    pub(super) fn plain(sql: String) -> Self {
        Self::statement(sql, Tables::new())
    }

    pub(super) fn steps(parts: Vec<Self>, result: Option<String>) -> Self {
        let (mut steps, mut named, mut trials) = (Vec::new(), Tables::new(), Vec::new());
        for part in parts {
            steps.push(part.as_step());
            named.extend(part.named);
            trials.extend(part.trials);
        }
        Self { form: Form::Steps { steps, result }, named, trials, is_checked_late: false }
    }

    /// The SQL inside a compound statement.
    pub(super) fn as_step(&self) -> String {
        match &self.form {
            Form::Steps { steps, .. } => format!("BEGIN {}; END", steps.join("; ")),
            // The server replicates a step from its first word on, which would cut a leading comment in two.
            Form::Statement(sql) if sql.starts_with("/*") => {
                format!("EXECUTE IMMEDIATE {}", if sql.contains('\\') { hex_text(sql) } else { quote_text(sql) })
            }
            Form::Statement(sql) => sql.clone(),
        }
    }

    pub(super) fn with_precondition(mut self, condition: String) -> Self {
        self.trials.push(Trial::Condition(condition));
        self
    }

    /// Gives a single statement these settings on every server. It must begin as `written` does.
    pub(super) fn with_settings(mut self, written: &Ddl, settings: &str) -> Self {
        if let Form::Statement(sql) = &mut self.form {
            *sql = match written.tree.set_statement.last() {
                // Of two SET STATEMENT, only the second counts.
                Some(last) => insert_at_offsets(
                    sql,
                    [(last.value.end, format!(" {} ", comment_for_all_servers(&format!(", {settings}"))))],
                ),
                // From capitals, Debezium cuts out all up to the last FOR, which may be that of FOREIGN.
                None => format!("{} {sql}", comment_for_all_servers(&format!("set statement {settings} for"))),
            };
        }
        self
    }

    pub(crate) fn sql(&self) -> String {
        match &self.form {
            Form::Statement(sql) => sql.clone(),
            // The server finishes a compound statement even if this process dies.
            Form::Steps { steps, .. } => format!("BEGIN NOT ATOMIC {}; END", steps.join("; ")),
        }
    }
}

/// A default that names the tables. It is invalid, but a second DEFAULT replaces it before the server checks it.
pub(super) fn replaced_default(tables: &Tables) -> String {
    // A join would take no more than 61 tables.
    format!("DEFAULT ({})", join_per_table(tables, |table| format!("SELECT 1 FROM {table}"), " UNION "))
}

/// One piece of SQL for each table, made from its quoted name.
pub(super) fn join_per_table(tables: &Tables, piece: impl Fn(String) -> String, between: &str) -> String {
    tables.iter().map(TableName::quoted).map(piece).collect::<Vec<_>>().join(between)
}

pub(super) fn insert_at_offsets<const N: usize>(sql: &str, texts: [(u32, String); N]) -> String {
    spliced(sql, texts.map(|(at, text)| (at as usize..at as usize, text))).trim_end().to_owned()
}
