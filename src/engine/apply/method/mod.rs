//! One driver for each method: the work that it does on the nodes. The order of the steps is decided in `run/method`.

pub(super) mod batch;
pub(super) mod copy;
pub(super) mod rows;
pub(super) mod rsu;
pub(super) mod toi;
pub(super) mod without_default;
