//! Scratch databases on one node, outside replication, and what is tried in them.

pub(crate) mod database;
pub(crate) mod expand_calls;
pub(crate) mod implicit_keys;
mod lock_free;
pub(crate) mod rehearsal;
pub(crate) mod session;
pub(crate) mod swaps;
pub(crate) mod throwaway;
