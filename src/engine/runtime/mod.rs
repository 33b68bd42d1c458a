//! What every kind of run stands on: lease and journal, events and notifications, signals, drains, and the state of nodes.

pub(crate) mod active_run;
pub(crate) mod away;
pub(crate) mod control;
pub(crate) mod drain;
pub(crate) mod fingerprint;
pub(crate) mod finished_run;
pub(crate) mod hang;
pub mod journal_writer;
pub(crate) mod named_locks;
pub(crate) mod node_state;
pub(crate) mod notify;
pub(crate) mod open_run;
pub(crate) mod overtaking;
pub(crate) mod pacer;
pub(crate) mod past_runs;
pub(crate) mod pools;
pub(crate) mod process_list;
pub(crate) mod read_only;
pub(crate) mod recorder;
pub(crate) mod replicas;
pub(crate) mod reporter;
pub(crate) mod sampler;
pub(crate) mod signals;
pub(crate) mod unsafe_triggers;
pub(super) mod upgrade_record;
pub(crate) mod wait;
