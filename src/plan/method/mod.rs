//! The choice between TOI, RSU and a shadow table, what each of them needs, and the passes.
//!
//! With `-v`, the plan first says why other methods do not fit. Its last reason is the one for the choice: `toi-brief`,
//! `stall-within-policy`, `taken-apart`, `roll-safe`, `roll-guarded`, `roll-conditions-accepted` or
//! `copied-beside`. If ENUM or SET members go between old ones, the plan offers a statement that
//! appends them instead (`append-members`).
//!
//! Neighbouring RSU statements share one roll if they concern different tables or are safe for any rows. One that needs a
//! conversion window rolls alone.
//!
//! # Time zones
//!
//! TOI does not carry a session's time zone to the other nodes. `SET STATEMENT time_zone` does, but the zone then stays in an
//! applier thread and spoils later statements. So `schema` never sends a zone in TOI.
//!
//! A statement depends on the zone if it converts to or from TIMESTAMP, gives a TIMESTAMP a literal default, fills rows with the
//! local time, computes a stored column or check from a TIMESTAMP, bounds partitions by time, or defines an event. Other
//! statements run as usual, and so do all if the zone is the servers' own.
//!
//! | under another zone | what runs |
//! |---|---|
//! | a literal default of a TIMESTAMP | RSU; a new table is created first, and its default rolls |
//! | a new DATETIME with `DEFAULT NOW()` | TOI, with the zone written into the value |
//! | DATETIME to TIMESTAMP and back, events, new tables with such partitions | refused (`own-time-zone`), unless a copy can do it |

pub(crate) mod advice;
pub(crate) mod alternatives;
pub(crate) mod connections;
pub(crate) mod decide;
pub(crate) mod guard_triggers;
pub(crate) mod passes;
pub(crate) mod rejected_writes;
pub(crate) mod temporary_names;
#[cfg(test)]
mod tests;
