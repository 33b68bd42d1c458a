//! Runs a plan's watches: their triggers, and the order of the replay and the checks before a source goes.

pub(crate) mod fenced_source;
pub(crate) mod write_watch;
