//! The names of a run's temporary triggers, tables and variables.

/// The name prefix of the run's own triggers, which do not count as part of the user's schema.
pub(crate) const GUARD_PREFIX: &str = "galera_schema_guard_";
/// What the name of a shadow table begins with, before the swap.
pub(crate) const SHADOW_TABLE_PREFIX: &str = "galera_schema_shadow_";
/// What the name of the original table begins with, from the swap until it is dropped.
pub(crate) const OLD_TABLE_PREFIX: &str = "galera_schema_old_";
/// What the name of a trigger begins with that does the work of one of the application's during a swap.
pub(crate) const STAND_IN_PREFIX: &str = "galera_schema_trigger_";
/// A user variable that marks the migration's own sessions, so that the run's triggers can tell their writes from those of clients.
pub(crate) const OWN_SESSION_VARIABLE: &str = "@galera_schema_run";
/// Marks the names of an old table that `keep_old` keeps, and of the triggers that keep it current.
pub(crate) const SWAP_BACK_TAG: &str = "k";
pub(crate) const SWAP_BACK_TABLE_PREFIX: &str = "galera_schema_shadow_k";
pub(crate) const SWAP_BACK_MIRROR_PREFIX: &str = "galera_schema_guard_mk";
