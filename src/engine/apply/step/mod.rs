//! What the methods share: preflight, the turn of a node, checkpoints, guards and members.

pub(crate) mod checkpoint;
pub(crate) mod conversion_window;
pub(crate) mod drift;
pub(crate) mod guards;
pub(crate) mod incompatible_rows;
pub(crate) mod look;
pub(crate) mod members;
pub(crate) mod new_objects;
pub(crate) mod old_snapshots;
pub(crate) mod orphans;
pub(crate) mod preflight;
pub(crate) mod rejoin;
pub(crate) mod row_digest;
pub(crate) mod shifted_columns;
pub(crate) mod stall_limit;
pub(crate) mod standby_fence;
pub(crate) mod temporary_triggers;
pub(crate) mod triggers;
pub(crate) mod turn;
pub(crate) mod value_proof;
