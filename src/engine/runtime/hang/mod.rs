//! Looks for nodes that hang or have left the cluster. It writes no row, and waits for no commit.

mod last_look;
mod probe;
mod sample;
mod table_cache;
mod watch;

pub(crate) use last_look::{NodeCounters, last_look};
pub(crate) use probe::find_hang;
pub(crate) use watch::HangWatch;
