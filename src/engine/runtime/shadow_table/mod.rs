//! What both the plan and the run read about a table that is changed through a shadow table.

pub(crate) mod family;
pub(crate) mod kept;
pub(crate) mod own_triggers;
pub(crate) mod preflight;
pub(crate) mod surroundings;
