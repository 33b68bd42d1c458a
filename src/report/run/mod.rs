//! A run's events for people and for programs.

mod brief;
mod deploy;
mod history;
mod human;
mod ndjson;
mod open;
mod remaining;
mod standing;

pub(crate) use brief::Brief;
pub use deploy::Deploy;
pub(crate) use deploy::{statement_line, summary as deploy_summary};
pub use history::{NodeSeconds, PastRun, PastStatement, history};
pub(crate) use history::{ToolStatement, tool_statements};
pub(crate) use human::{
    COPY_PROVEN, comparison_summary, hang, headline, matters_after_run, next_step, one_line, query_result, rows_so_far,
};
pub use human::{Line, answer, show, words};
pub use ndjson::ndjson;
pub use open::open;
pub(crate) use remaining::remaining;
pub(crate) use standing::standing;
