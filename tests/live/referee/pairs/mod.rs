//! Faults lie in pairs: a migration and a trait of its table, or a trait and a client. So these cases cross them.
//!
//! Each axis is a table of data, in `migrations`, `traits`, `clients` and `settings`; the cause of a new fault gets a row there.
//! `draw` picks the values of a seed, and `combination` makes their case. `operator` runs it and follows each `Next:`, in a
//! fifth of the cases after a `fault`. `verdict` compares the end with the plain server. `ending` judges each stop, and
//! `excuses` each difference in rows: both need a named leniency for what they let pass.

mod clients;
mod combination;
mod draw;
mod ending;
mod excuses;
mod fault;
mod migrations;
mod operator;
pub mod planted;
mod settings;
mod traits;
mod verdict;

pub use self::draw::a_block_has_every_pair;
pub use self::verdict::play;
use super::case::Case;

pub fn case(seed: u64) -> Case {
    let drawn = draw::combination(seed);
    let door = drawn.door;
    drawn.through(door).case(seed)
}

pub fn case_through_apply(seed: u64) -> Case {
    draw::combination(seed).through("apply").case(seed)
}

pub fn case_through_migrate(seed: u64) -> Case {
    draw::combination(seed).through("migrate").case(seed)
}
