//! What a server will really do with a statement: algorithm, lock, what it moves, and the text to send.

mod decide;
mod execute;
mod gather;
mod history;
mod idle;
mod judge;
mod moves;
mod partition;
#[cfg(test)]
mod tests;
pub(crate) mod types;

pub(crate) use execute::in_this_way;
pub(crate) use gather::plain_text;
pub(crate) use idle::{FORMAT_AS_BEFORE, without_effect};
pub use judge::{Judgement, judge};
pub use moves::Moves;
pub(crate) use types::{TypeChange, compare};
