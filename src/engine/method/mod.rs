//! One driver for each method: what it does on the nodes. `run/method` has the files that decide on the order.

pub(super) mod copy;
mod new_column;
pub(super) mod proof;
pub(super) mod pt_osc;
pub(super) mod rows;
pub(super) mod rsu;
pub(super) mod toi;
pub(super) mod without_default;
