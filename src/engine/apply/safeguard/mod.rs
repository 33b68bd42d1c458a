//! What the safeguards of DDL know and do without a run. The sender puts them in order.

pub(crate) mod barrier;
pub(crate) mod clients;
pub(crate) mod gtid;
pub(crate) mod mode;
pub(crate) mod purge_pause;
pub(crate) mod reloads;
pub(crate) mod send_error;
pub(crate) mod sender_state;
pub(crate) mod speller;
pub(crate) mod upkeep;
pub(crate) mod write_hold;
