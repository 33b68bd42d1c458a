//! Knowledge of servers, as data: which facts make a statement expensive, which locks it asks for, and which releases have
//! known faults. Nothing here decides; `classify` and `compat` look things up.

mod bugs;
mod facts;
mod features;
mod reserved_words;
mod rules;

pub use bugs::{BUGS, Bug, FoundIn};
pub(crate) use bugs::{bug_of, known_bugs};
pub use facts::{Fact, FactSet, Known};
pub use features::Feature;
pub(crate) use features::features;
pub(crate) use reserved_words::{is_reserved_in, newly_reserved, reserved_since};
pub use rules::{Asks, RULES, Rule, Versions};
pub(crate) use rules::{INSTANT_BLOCKERS, LOCKS};
