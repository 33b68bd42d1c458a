//! What a person sees and answers.

pub(crate) mod consent;
pub(crate) mod detach;
mod hang_view;
pub(crate) mod live_view;
pub(crate) mod next_step;
pub(crate) mod output;
pub(crate) mod questions;
pub(crate) mod run_view;
pub(crate) mod screen;
