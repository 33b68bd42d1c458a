//! Runs a plan's watches: their triggers and fences, and the replay and the check before a source goes.

pub(crate) mod catch_up;
pub(crate) mod checksums;
mod fenced_source;
pub(crate) mod signs;
mod span;
pub(super) mod stops;
mod withdrawal;
pub(crate) mod write_watch;
