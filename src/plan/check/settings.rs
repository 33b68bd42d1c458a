//! Globals that change an algorithm or a result are equal on all nodes. One that differs makes the same statement do
//! different things: `innodb_instant_alter_column_allowed=never` on one node was enough to lose a column there while
//! the client was sent OK (measured on 10.11.19).

use super::{ALL_STAGES, Check, CheckInput, Inspect, Notes, Verdict};
use crate::plan::facts::{format_node_groups, nodes_by};

pub(super) const CHECK: Check = Check {
    name: "settings",
    holds: "Settings that change what DDL does are equal on all nodes.",
    stages: ALL_STAGES,
    inspect: Inspect::Plan(inspect),
};

/// The globals that must be equal on all nodes, because they change a statement's algorithm or result.
const GLOBALS_THAT_MUST_MATCH: &[&str] = &[
    "alter_algorithm",
    "binlog_format",
    "binlog_row_image",
    "binlog_row_metadata",
    "character_set_collations",
    "character_set_server",
    "collation_server",
    "default_storage_engine",
    "default_week_format",
    "div_precision_increment",
    "explicit_defaults_for_timestamp",
    "foreign_key_checks",
    "innodb_default_row_format",
    "innodb_file_per_table",
    "innodb_instant_alter_column_allowed",
    "innodb_page_size",
    "innodb_strict_mode",
    "lower_case_table_names",
    "old_mode",
    "slave_type_conversions",
    "sql_mode",
    "system_versioning_alter_history",
    "wsrep_ignore_apply_errors",
    "wsrep_mode",
];

fn inspect(input: &CheckInput<'_>, notes: &mut Notes<'_>) {
    for global in GLOBALS_THAT_MUST_MATCH {
        // A variable that no node has is no difference; one that only some have is one.
        let values = nodes_by(input.nodes, |facts| facts.global(global).unwrap_or("not there").to_owned());
        if values.len() > 1 {
            let groups = values.iter().map(|(value, nodes)| (if value.is_empty() { "empty" } else { value }, nodes));
            notes.add(
                Verdict::Failed,
                None,
                format!("{global} differs: {}.", format_node_groups(groups)),
                "Set it to the same value on all nodes: the same statement could do different things on them.",
            );
        }
    }
}
