//! What each method does on the nodes, one file each. `run/method` has the files that decide on the order.

pub(super) mod copy;
mod rows;
mod rsu;
mod toi;
