//! Findings, plans, events and verdicts become bytes. Nothing here prints; the command line does.

pub(crate) mod by_hand;
pub(crate) mod files;
mod fold;
mod grid;
pub mod keep_dropped;
pub mod lint;
pub mod live;
pub mod metrics;
pub mod page;
pub mod plan;
mod plan_markdown;
mod printable;
pub mod run;
pub(crate) mod script;
pub mod status;
mod style;
#[cfg(test)]
mod tests;
pub mod track;
pub mod uses;
pub mod verify;
pub mod verify_indexes;
pub mod verify_rows;
pub(crate) mod warnings;

pub use fold::fold;
pub(crate) use grid::Grid;
pub(crate) use plan_markdown::markdown;
pub use printable::{json, page};
pub(crate) use printable::{one_line, printable};
pub use style::Style;
pub(crate) use style::count;
