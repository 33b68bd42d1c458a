//! What a server will really do with a statement: algorithm, lock, what it moves, and the text to send.

mod algorithm_clause;
mod data_movement;
mod decide;
mod gather;
mod judge;
mod no_effect;
mod partition;
mod system_time;
#[cfg(test)]
mod tests;
pub(crate) mod type_change;

pub(crate) use algorithm_clause::{in_this_way, with_lock};
pub use data_movement::Moves;
pub(crate) use gather::plain_text;
pub(crate) use judge::is_of_an_unknown_table;
pub use judge::{Judgement, judge};
pub(crate) use no_effect::without_effect;
pub(crate) use type_change::{TypeChange, compare};
