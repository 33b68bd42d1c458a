//! Files that run once: which are pending in which database, how tenants share a run, and what a run has applied.

pub(crate) mod ledger;
pub(crate) mod pending;
pub mod planned;
pub(crate) mod progress;
pub(crate) mod tenants;

/// The checks whose findings are about the files and the tenants. They are said before a run, also where nobody is asked.
pub(crate) const CHECKS: [&str; 2] = [pending::APPLIED_BEFORE, tenants::TENANTS_DIFFER];
