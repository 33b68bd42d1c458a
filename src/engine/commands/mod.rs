//! The work of the smaller commands on a cluster.

pub(crate) mod balancer_check;
pub mod calibrate;
pub(crate) mod definers;
pub mod keep_dropped;
pub(crate) mod keep_old;
pub(crate) mod left_off;
pub(crate) mod leftovers;
pub(crate) mod revert;
pub(crate) mod run_objects;
pub(crate) mod scarce_ids;
pub(crate) mod wanted;
