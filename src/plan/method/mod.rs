//! The choice between TOI, RSU, a shadow column, a shadow table and pt-osc, what each of them needs, and the passes.

pub(crate) mod advice;
pub(crate) mod alternatives;
pub(crate) mod connections;
pub(crate) mod copy;
pub(crate) mod decide;
pub(crate) mod guard_triggers;
pub(super) mod index_roll;
pub(crate) mod passes;
pub(crate) mod pt_osc;
pub(super) mod rather_copy;
pub(crate) mod rejected_writes;
pub(crate) mod shadow_column;
pub(crate) mod shadow_table;
pub(crate) mod swaps;
pub(crate) mod temporary_names;
#[cfg(test)]
mod tests;
