//! The two doors through which DDL reaches a node that applies write sets: `toi` for all nodes at once, and `local`
//! for one node. The other sessions of a run refuse DDL.
//!
//! A roll needs neither, because RSU pauses the node's appliers. What a roll or `local` has sent is followed by a
//! `barrier`, which keeps out the nodes that have missed it.

pub(crate) mod barrier;
pub(crate) mod blockers;
pub(crate) mod busy_table;
pub(crate) mod discard;
pub(crate) mod in_use;
pub(crate) mod no_wait;
pub(crate) mod purge_pause;
pub(crate) mod quiet;
pub(crate) mod speller;
