//! The session variables that a migration may set: which DDL reads each, how it reaches every node, and what a copy does with it.
//!
//! `apply` refuses a SET of any other variable. `migrate` passes these on from the tool's session. Those that the model of tables
//! needs are read by `ServerProfile::set`.
//!
//! The list follows the server's source: the query event in `log_event.h`, `mysql_alter_table` and `mysql_prepare_create_table` in
//! `sql_table.cc`, the `MYSQL_THDVAR`s of `ha_innodb.cc`, and the functions that a default or a generated column may call.

use crate::ddl::ast::{Body, CreateSource, Kind, Statement};

/// One row of the table.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SessionVariable {
    pub(crate) name: &'static str,
    read_by: ReadBy,
    pub(crate) reach: Reach,
    pub(crate) in_copy: InCopy,
}

/// The schema changes whose result a variable can decide.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ReadBy {
    NoDdl,
    AnyDdl,
    Alter,
    /// An ALTER that names no ALGORITHM.
    AlterByDefault,
    /// A statement that may create a table's files.
    TableFiles,
    /// A CREATE that names no ENGINE.
    CreateByDefault,
    /// A CREATE DATABASE that names no character set or collation.
    DatabaseByDefault,
    /// A statement that computes defaults, stored columns or a query for existing rows.
    Expressions,
    Analyze,
    Accounts,
}

/// How a value gets from the node that receives a statement in TOI to the others. In a roll, each node's session repeats the SET.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Reach {
    /// The statement's event carries it, or the other nodes do not need it.
    Event,
    /// The statement is sent with `SET STATEMENT .. FOR`.
    Prefix,
    /// `time_zone.rs` decides.
    Zone,
    /// Nothing carries it. A statement that reads it is refused, with this way to the same result.
    OneNode(&'static str),
}

/// What becomes of a value if a copy of the table takes the place of the ALTER that reads it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum InCopy {
    /// It decides nothing about the definition or the rows, or the SQL of the copy names it itself.
    Needless,
    /// The run gives it to the copy's session.
    Session,
    /// It decides only the definition, so the empty shadow table is altered under it.
    Draft,
    /// It says how the statement's text is read. A copy sends that in utf8mb4.
    Charset,
    /// The copy is refused.
    Lost,
}

const fn row(name: &'static str, read_by: ReadBy, reach: Reach, in_copy: InCopy) -> SessionVariable {
    SessionVariable { name, read_by, reach, in_copy }
}

/// A variable that concerns only queries, row changes or the session itself.
const fn no_ddl(name: &'static str) -> SessionVariable {
    row(name, ReadBy::NoDdl, Reach::Event, InCopy::Needless)
}

const WRITE_ALGORITHM: Reach = Reach::OneNode("Write ALGORITHM= into the statement instead.");
const WRITE_ENGINE: Reach = Reach::OneNode("Write ENGINE= into the statement instead.");
const WRITE_COLLATION: Reach = Reach::OneNode("Write CHARACTER SET and COLLATE into the statement instead.");
/// `SET STATEMENT` sets `old_mode` too late for the names of character sets (seen on 10.11.19).
const WRITE_OUT: Reach = Reach::OneNode("Write out what it stands for instead, such as CHARACTER SET utf8mb3.");
const WRITE_HASH: Reach = Reach::OneNode("Write IDENTIFIED BY PASSWORD with the hash from OLD_PASSWORD() instead.");
const WRITE_IF_EXISTS: Reach = Reach::OneNode("Write IF EXISTS into the statement instead.");

/// Sorted by name.
#[rustfmt::skip]
pub(crate) const SESSION_VARIABLES: &[SessionVariable] = {
    use {InCopy as C, Reach::{Event, Prefix}, ReadBy as R};
    &[
        row("alter_algorithm",                  R::AlterByDefault,    WRITE_ALGORITHM, C::Lost),
        row("analyze_max_length",               R::Analyze,           Prefix,          C::Needless),
        row("analyze_sample_percentage",        R::Analyze,           Prefix,          C::Needless),
        row("block_encryption_mode",            R::Expressions,       Prefix,          C::Lost),
        no_ddl("bulk_insert_buffer_size"),
        row("character_set_client",             R::AnyDdl,            Event,           C::Charset),
        row("character_set_collations",         R::AnyDdl,            WRITE_COLLATION, C::Lost),
        row("character_set_connection",         R::AnyDdl,            Event,           C::Charset),
        no_ddl("character_set_results"),
        row("character_set_server",             R::DatabaseByDefault, WRITE_COLLATION, C::Needless),
        row("check_constraint_checks",          R::AnyDdl,            Event,           C::Lost),
        row("collation_connection",             R::AnyDdl,            Event,           C::Charset),
        row("collation_server",                 R::DatabaseByDefault, WRITE_COLLATION, C::Needless),
        row("default_regex_flags",              R::Expressions,       Prefix,          C::Lost),
        row("default_storage_engine",           R::CreateByDefault,   WRITE_ENGINE,    C::Needless),
        row("default_week_format",              R::Expressions,       Prefix,          C::Lost),
        row("div_precision_increment",          R::Expressions,       Prefix,          C::Lost),
        row("enforce_storage_engine",           R::TableFiles,        WRITE_ENGINE,    C::Lost),
        row("explicit_defaults_for_timestamp",  R::AnyDdl,            Event,           C::Lost),
        row("foreign_key_checks",               R::AnyDdl,            Event,           C::Session),
        row("group_concat_max_len",             R::Expressions,       Prefix,          C::Needless),
        row("histogram_size",                   R::Analyze,           Prefix,          C::Needless),
        row("histogram_type",                   R::Analyze,           Prefix,          C::Needless),
        row("innodb_compression_default",       R::TableFiles,        Prefix,          C::Lost),
        row("innodb_default_encryption_key_id", R::TableFiles,        Prefix,          C::Lost),
        row("innodb_ft_enable_stopword",        R::TableFiles,        Prefix,          C::Draft),
        row("innodb_ft_user_stopword_table",    R::TableFiles,        Prefix,          C::Draft),
        no_ddl("innodb_lock_wait_timeout"),
        row("innodb_strict_mode",               R::TableFiles,        Prefix,          C::Lost),
        no_ddl("interactive_timeout"),
        no_ddl("join_buffer_size"),
        no_ddl("join_buffer_space_limit"),
        no_ddl("join_cache_level"),
        row("lc_time_names",                    R::Expressions,       Event,           C::Lost),
        no_ddl("lock_wait_timeout"),
        no_ddl("log_slow_verbosity"),
        no_ddl("long_query_time"),
        no_ddl("max_error_count"),
        no_ddl("max_heap_table_size"),
        no_ddl("max_recursive_iterations"),
        no_ddl("max_statement_time"),
        no_ddl("myisam_sort_buffer_size"),
        row("names",                            R::AnyDdl,            Event,           C::Charset),
        no_ddl("net_read_timeout"),
        no_ddl("net_write_timeout"),
        no_ddl("note_verbosity"),
        row("old_alter_table",                  R::AlterByDefault,    WRITE_ALGORITHM, C::Lost),
        row("old_mode",                         R::AnyDdl,            WRITE_OUT,       C::Lost),
        row("old_passwords",                    R::Accounts,          WRITE_HASH,      C::Needless),
        no_ddl("optimizer_prune_level"),
        no_ddl("optimizer_search_depth"),
        no_ddl("optimizer_switch"),
        no_ddl("optimizer_trace"),
        no_ddl("optimizer_use_condition_selectivity"),
        no_ddl("profiling"),
        no_ddl("profiling_history_size"),
        no_ddl("read_buffer_size"),
        no_ddl("read_rnd_buffer_size"),
        no_ddl("sort_buffer_size"),
        no_ddl("sql_big_selects"),
        row("sql_if_exists",                    R::AnyDdl,            WRITE_IF_EXISTS, C::Needless),
        row("sql_mode",                         R::AnyDdl,            Event,           C::Session),
        no_ddl("sql_notes"),
        no_ddl("sql_quote_show_create"),
        no_ddl("sql_safe_updates"),
        no_ddl("sql_warnings"),
        row("storage_engine",                   R::CreateByDefault,   WRITE_ENGINE,    C::Needless),
        row("system_versioning_alter_history",  R::Alter,             Prefix,          C::Lost),
        row("time_zone",                        R::AnyDdl,            Reach::Zone,     C::Needless),
        no_ddl("tmp_memory_table_size"),
        no_ddl("tmp_table_size"),
        no_ddl("transaction_isolation"),
        no_ddl("tx_isolation"),
        // InnoDB checks unique keys in ALTER TABLE all the same.
        row("unique_checks",                    R::AnyDdl,            Event,           C::Needless),
        row("use_stat_tables",                  R::Analyze,           Prefix,          C::Needless),
        no_ddl("wait_timeout"),
    ]
};

impl SessionVariable {
    /// `name` is in lower case.
    pub(crate) fn named(name: &str) -> Option<&'static Self> {
        SESSION_VARIABLES.binary_search_by_key(&name, |it| it.name).ok().map(|at| &SESSION_VARIABLES[at])
    }

    /// Whether `migrate` repeats the value of a tool's session. The endpoint has converted the text, so its character sets are left out.
    pub(crate) fn is_taken_from_a_tool(&self) -> bool {
        self.read_by != ReadBy::NoDdl && self.in_copy != InCopy::Charset
    }

    /// Whether the nodes get different definitions if the statement is sent as written, as a stored program sends it.
    pub(crate) fn splits_nodes_in(&self, statement: &Statement) -> bool {
        matches!(self.reach, Reach::Prefix | Reach::OneNode(_))
            && self.read_by != ReadBy::Expressions
            && self.is_read_by(statement)
    }

    /// Whether the variable can affect the result of a schema change.
    pub(crate) fn is_read_by(&self, statement: &Statement) -> bool {
        use Kind as K;
        let alters = matches!(statement.kind, K::AlterTable | K::CreateIndex | K::DropIndex);
        let may_rebuild = alters || statement.kind == K::OptimizeTable;
        match (self.read_by, &statement.body) {
            (ReadBy::NoDdl, _) => false,
            (ReadBy::AnyDdl, _) => true,
            (ReadBy::Alter, _) => alters,
            (ReadBy::AlterByDefault, body) => {
                let written = match body {
                    Body::AlterTable(alter) => alter.algorithm.as_deref(),
                    Body::CreateIndex(index) => index.algorithm.as_deref(),
                    _ => None,
                };
                may_rebuild && written.is_none_or(|algorithm| algorithm == "DEFAULT")
            }
            (ReadBy::TableFiles, _) => may_rebuild || matches!(statement.kind, K::CreateTable | K::TruncateTable),
            (ReadBy::CreateByDefault, Body::CreateTable(create)) => {
                !matches!(create.source, Some(CreateSource::Like(_)))
                    && !create.options.iter().any(|option| option.name == "engine")
            }
            (ReadBy::CreateByDefault, _) => matches!(statement.kind, K::CreateTable | K::CreateSequence),
            (ReadBy::DatabaseByDefault, Body::Database(database)) => {
                statement.kind == K::CreateDatabase
                    && !database.options.iter().any(|option| matches!(option.name.as_str(), "charset" | "collate"))
            }
            (ReadBy::DatabaseByDefault, _) => false,
            (ReadBy::Expressions, Body::CreateTable(create)) => matches!(create.source, Some(CreateSource::Query(_))),
            // Also the defaults and stored columns that the statement does not name are computed.
            (ReadBy::Expressions, _) => may_rebuild,
            (ReadBy::Analyze, _) => statement.kind == K::AnalyzeTable,
            (ReadBy::Accounts, _) => matches!(statement.kind, K::CreateUser | K::AlterUser | K::Grant | K::SetPassword),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_table_can_be_searched() {
        assert!(SESSION_VARIABLES.is_sorted_by_key(|it| it.name));
    }
}
