//! One driver for each method: the work that it does on the nodes. The order of the steps is decided in `run/method`.

pub(super) mod backfill;
pub(super) mod batch;
pub(super) mod copy;
mod old_snapshots;
pub(super) mod pt_osc;
pub(super) mod rsu;
pub(super) mod shadow_column;
pub(in crate::engine) mod shadow_table;
pub(super) mod toi;
pub(super) mod value_proof;
pub(super) mod without_default;
