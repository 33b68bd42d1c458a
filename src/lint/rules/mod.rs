//! The rules, one file each. To add one: a file here with a `RULE`, its line in [`RULES`], and its page in `docs/rules`.

mod add_column_with_index;
mod answer_without_effect;
pub(super) mod changed_history;
mod charset_conversion;
mod check_on_existing_data;
mod cluster_stall;
mod column_order;
mod column_position;
mod convert_to_innodb;
mod create_table_select;
mod destructive_statement;
mod drop_column;
mod drop_constraint;
mod enum_reorder;
mod executable_comment;
mod explicit_algorithm;
mod foreign_key_on_existing_data;
mod foreign_key_parent;
mod ignore_without_reason;
mod insert_without_columns;
mod instant_blocked;
mod join_alters;
mod known_server_bug;
mod lock_tables;
mod lost_attribute;
mod missing_primary_key;
mod mixed_dml_ddl;
mod named_lock;
mod needs_answer;
mod non_innodb_engine;
mod not_idempotent;
mod not_null_without_default;
mod not_read;
mod not_understood;
mod null_to_not_null;
mod read_lock;
pub(crate) mod redundant_index;
mod rename_column;
mod rename_table;
mod replication_switch;
mod reserved_word;
mod row_format_mentioned;
mod sequence_cache;
mod server_refuses;
mod silent_copy;
mod split_alter;
mod still_used;
mod trigger_or_event;
mod type_narrowing;
mod unbatched_dml;
mod unfinished_statement;
mod unique_on_existing_data;
mod unreadable;
mod unused_ignore;
mod version_gated_feature;
mod volatile_default;

use super::rule::Rule;

pub(super) use add_column_with_index::RULE as ADD_COLUMN_WITH_INDEX;
pub(super) use answer_without_effect::RULE as ANSWER_WITHOUT_EFFECT;
pub(super) use cluster_stall::RULE as CLUSTER_STALL;
pub(super) use explicit_algorithm::RULE as EXPLICIT_ALGORITHM;
pub(super) use foreign_key_parent::RULE as FOREIGN_KEY_PARENT;
pub(super) use ignore_without_reason::RULE as IGNORE_WITHOUT_REASON;
pub(super) use mixed_dml_ddl::RULE as MIXED_DML_DDL;
pub(super) use needs_answer::RULE as NEEDS_ANSWER;
pub(super) use not_read::RULE as NOT_READ;
pub(super) use server_refuses::RULE as SERVER_REFUSES;
pub(super) use split_alter::RULE as SPLIT_ALTER;
pub(super) use unused_ignore::RULE as UNUSED_IGNORE;

/// All rules, by group. Within a group those come first that know more about the same problem: of two that know as much else,
/// the first one speaks.
pub static RULES: &[&Rule] = &[
    &add_column_with_index::RULE,
    &split_alter::RULE,
    &join_alters::RULE,
    &row_format_mentioned::RULE,
    &silent_copy::RULE,
    &instant_blocked::RULE,
    &cluster_stall::RULE,
    &explicit_algorithm::RULE,
    &charset_conversion::RULE,
    &column_order::RULE,
    &column_position::RULE,
    &drop_column::RULE,
    &not_null_without_default::RULE,
    &null_to_not_null::RULE,
    &rename_column::RULE,
    &rename_table::RULE,
    &still_used::RULE,
    &check_on_existing_data::RULE,
    &destructive_statement::RULE,
    &enum_reorder::RULE,
    &foreign_key_on_existing_data::RULE,
    &lost_attribute::RULE,
    &type_narrowing::RULE,
    &unbatched_dml::RULE,
    &unique_on_existing_data::RULE,
    &volatile_default::RULE,
    &convert_to_innodb::RULE,
    &create_table_select::RULE,
    &foreign_key_parent::RULE,
    &lock_tables::RULE,
    &missing_primary_key::RULE,
    &named_lock::RULE,
    &non_innodb_engine::RULE,
    &read_lock::RULE,
    &replication_switch::RULE,
    &sequence_cache::RULE,
    &trigger_or_event::RULE,
    &changed_history::RULE,
    &drop_constraint::RULE,
    &executable_comment::RULE,
    &insert_without_columns::RULE,
    &known_server_bug::RULE,
    &mixed_dml_ddl::RULE,
    &needs_answer::RULE,
    &not_idempotent::RULE,
    &redundant_index::RULE,
    &not_understood::RULE,
    &reserved_word::RULE,
    &server_refuses::RULE,
    &unfinished_statement::RULE,
    &unreadable::RULE,
    &version_gated_feature::RULE,
    &not_read::RULE,
    &answer_without_effect::RULE,
    &ignore_without_reason::RULE,
    &unused_ignore::RULE,
];

pub fn find(id: &str) -> Option<&'static Rule> {
    RULES.iter().copied().find(|rule| rule.id == id)
}
