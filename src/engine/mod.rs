//! Does the I/O for the state machines: carries out their effects on nodes, balancers and the journal, and owns timeouts and signals.
//!
//! Its folders are layers, and each uses only those before it: `runtime`, `shadow_table`, `scratch`, `usage`,
//! `planner`, `apply`, then `migrate`, `upgrade` and `commands`.
//!
//! [`apply()`] runs a plan, [`take_over`] one that stopped half-way. Both interpret the
//! effects of one [`Machine`](crate::run::Machine) and emit [`Event`](crate::event::Event)s.

// No bare sleeps: see `runtime/wait.rs`.
#![warn(clippy::disallowed_methods)]

mod apply;
pub mod commands;
pub mod migrate;
pub mod planner;
pub mod runtime;
pub(crate) mod scratch;
pub(crate) mod shadow_table;
pub mod upgrade;
pub mod usage;

pub(crate) use apply::lifecycle::applied_files::{earlier_attempt, record_files};
pub(crate) use apply::may_begin;
pub(crate) use apply::resume::by_hand::by_hand;
pub use apply::resume::lost_members::LostMembers;
pub(crate) use apply::resume::remaining::remaining;
pub use apply::resume::remaining::{Remaining, Way};
pub use apply::resume::take_over::forget;
pub(crate) use apply::resume::take_over::{Takeover, close_corrected, take_over};
pub use apply::{apply, apply_paced, balancers};
pub(crate) use commands::leftovers::leftovers;
pub(crate) use commands::scarce_ids::scarce_ids;
pub use runtime::open_run::cut_off;
pub(crate) use runtime::open_run::{open_run, title_of};
pub(crate) use runtime::overtaking::{may_begin_or_overtake, refuse_early};
pub use runtime::recorder::{Recorder, now};
pub use runtime::reporter::Listener;
pub(crate) use runtime::reporter::{report_checks, report_end, report_refusal};
pub use runtime::signals::Signals;
