//! Taking over a run that stopped: `resume` and `abort`.

pub(crate) mod by_hand;
pub(crate) mod lost_members;
pub(crate) mod remaining;
mod replan;
pub(crate) mod stored_run;
pub(crate) mod take_over;
pub(super) mod withheld;
