//! One driver for each method: what it does on the nodes. `run/method` has the files that decide on the order.

pub(super) mod backfill;
pub(super) mod copy;
pub(super) mod pt_osc;
pub(super) mod rsu;
mod shadow_column;
pub(super) mod toi;
pub(super) mod value_proof;
pub(super) mod without_default;
