//! A run's events for people and for programs.

mod human;
mod lines;
mod open;
mod past;
mod remaining;

pub use human::{Line, answer, show, words};
pub(crate) use human::{headline, matters, next_step};
pub use lines::ndjson;
pub use open::open;
pub use past::history;
pub(crate) use remaining::remaining;
