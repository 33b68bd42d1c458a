//! Files that run once: which are pending in which database, how tenants share a run, and what a run has applied.

pub(crate) mod corrected;
pub(crate) mod ledger;
pub(crate) mod own_tables;
pub(crate) mod pending;
pub mod planned;
pub(crate) mod progress;
pub(crate) mod tenants;

/// The table in which a database has its record of applied files.
pub(crate) const HISTORY_TABLE: &str = "galera_schema_history";

/// The checks on files and tenants. Their findings are printed before a run even when no confirmation is asked for.
pub(crate) const CHECKS: [&str; 2] = [pending::APPLIED_BEFORE, tenants::TENANTS_DIFFER];
pub(crate) mod version_table;
