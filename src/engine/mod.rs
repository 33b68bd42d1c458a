//! Brings the edges together: carries out what the run machine asks for, and owns time-outs and signals.
//!
//! [`apply`] runs a plan, [`take_over`] one that stopped half-way. Both interpret the effects of one
//! [`Machine`](crate::run::Machine) and emit [`Event`](crate::event::Event)s. [`journal_writer::JournalWriter`] is the lease and the journal
//! for whoever changes the cluster in another way.

mod active_run;
mod apply;
mod binlog;
mod blockers;
pub mod calibrate;
pub(crate) mod clients;
mod context;
mod drive;
mod executor;
mod fence;
mod fingerprint;
mod follow;
mod foreseen;
mod gone;
mod gtid;
mod guards;
mod implicit_keys;
mod in_use;
pub mod journal_writer;
pub mod kept;
mod left;
mod leftovers;
mod look;
mod method;
pub mod migrate;
mod migration_session;
mod misfits;
mod nodes;
mod notify;
mod open;
mod pace;
pub mod planner;
mod play;
pub(crate) mod pools;
mod recorder;
pub(crate) mod rehearsal;
mod rejoin;
mod remaining;
mod reporter;
mod rotation;
mod sampler;
mod saved_values;
mod session;
mod signals;
mod survey;
mod take_over;
mod trial;
mod triggers;
mod turn;
pub(crate) mod twin;
pub mod upgrade;
pub mod uses;
mod vet;
mod watch;
mod window;

pub(crate) use apply::may_begin;
pub use apply::{apply, balancers};
pub use gone::Gone;
pub(crate) use leftovers::leftovers;
pub use open::cut_off;
pub(crate) use open::{open_run, title_of};
pub use recorder::{Recorder, now};
pub(crate) use remaining::remaining;
pub use remaining::{Remaining, Way};
pub use reporter::Listener;
pub(crate) use reporter::{report_checks, report_end, report_refusal};
pub use sampler::COUNTERS;
pub use signals::Signals;
pub use take_over::{forget, take_over};
