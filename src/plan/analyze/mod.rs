//! Analysis: each statement is parsed, and judged on the schema and the session that the earlier ones leave.

pub(crate) mod analysis;
pub(crate) mod analyzer;
pub(crate) mod autocommit;
pub(crate) mod data_loss;
pub(crate) mod dependents;
pub(in crate::plan) mod framework_transaction;
pub(crate) mod idempotence;
pub(crate) mod input;
pub(crate) mod name_gaps;
pub(crate) mod named_objects;
pub(crate) mod new_triggers;
pub(crate) mod rehearsal;
pub(crate) mod role;
pub(crate) mod row_origin;
pub(crate) mod session_state;
pub(crate) mod session_variables;
pub(crate) mod temporary_tables;
pub(crate) mod texts;
pub(crate) mod time_zone;
pub(crate) mod unreplicated_settings;
pub(crate) mod unreplicated_tables;
pub(crate) mod wsrep_mode;
