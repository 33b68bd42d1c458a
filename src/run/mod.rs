//! The order in which dangerous things happen, as a machine without I/O: (state, input) to (state, effects).
//!
//! The state says what is known of each node: whether it is in rotation, whether it is desynced, how many statements
//! of the pass its schema holds. [`decide`](decide::next) looks at nothing but the state and names the one next
//! action. There is no list of steps and no cursor in it, and therefore a run that is resumed after a crash is the
//! same thing as a run that was never interrupted: it observes, and does what is missing.
//!
//! The journal holds the state as it stands before each action that changes something, so the journal's last row is
//! all that another process needs.
//!
//! The state also has the goal (`forward`, `back`, `stop`), and the fingerprints after 0, 1, 2... statements (the *chain*).
//! Before an action changes anything, the journal records the *worst* state that it can leave. An answer `unsure` leads to a
//! survey. A run is *done* when the last survey asked every node and found each in full service with every statement. Otherwise
//! it ends with exit 6, or 7 where a schema is not understood.
//!
//! If a table has outgrown its plan and nothing has changed yet, the run ends as refused, and `apply` starts a second one with a
//! new plan. A run that is half-way, was resumed, or follows a saved plan just stops.

mod action;
mod decide;
mod direction;
mod ending;
pub mod hang;
mod life_cycle;
mod machine;
mod method;
mod method_state;
mod open_run;
pub mod pacing;
mod plan;
mod record;
mod rollback;
mod rules;
#[cfg(test)]
mod simulation;
mod standing;
mod state;
mod statement_state;
mod summary;
mod survey;
mod survey_verdict;
mod tally;

pub use action::{Action, Answer, Before, Begun, Command, Effect, Input, Seen};
pub use direction::Direction;
pub use ending::{Ending, Outcome};
pub use life_cycle::{RunKind, RunState};
pub use machine::Machine;
pub use method_state::Extent;
pub(crate) use open_run::describe_watched;
pub use open_run::{Fenced, Life, OpenRun};
pub use plan::RunPlan;
pub use record::Record;
pub(crate) use rules::{FollowUp, Intent, OnSignal, Preparation, Repeats, Rules};
pub use standing::{CopyStanding, Holds, Standing, StatementStanding};
pub use state::{Fault, FaultKind, Goal, Node, Rotation, State, WayOn};
pub(crate) use statement_state::in_words;
pub use statement_state::{StatementResult, StatementState};
pub use summary::Measured;
pub use tally::Tally;

pub(crate) use summary::RunSummary;
