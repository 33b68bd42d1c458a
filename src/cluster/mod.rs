//! Sessions with the nodes: what they are asked, what they say, and what happens to a session that was interrupted.
//!
//! [`Connector`] knows the nodes and how to log in. A [`Session`] is one connection to one node; everything on it has
//! a time limit, and a session whose statement was interrupted refuses every further one.

mod accounts;
mod agreement;
mod check_indexes;
mod compare_rows;
mod connect;
mod discover;
mod error;
mod events;
mod exact;
pub mod facts;
pub mod journal;
pub mod lease;
mod login;
mod members;
mod missing_grant;
pub(crate) mod own_state;
mod programs;
pub(crate) mod replication_links;
mod rows;
mod session;
mod snapshot;
mod sql_log;
pub(crate) mod sql_threads;
mod track;
mod writers;

pub(crate) use agreement::agreement;
pub use agreement::{Agreement, catch_up};
pub(crate) use check_indexes::{check_indexes, check_indexes_paused};
pub(crate) use compare_rows::{Speed, compare_rows};
pub use connect::Connector;
pub(crate) use connect::OWN_DATABASE;
pub(crate) use connect::Progress;
pub(crate) use discover::with_own_names;
pub(crate) use error::ignore_server_error;
pub use error::{ClusterError, ConnectReason};
pub(crate) use events::disabled_events;
pub(crate) use exact::{add_definition_to_truncate, exact_snapshot, exact_table, may_be_inexact};
pub(crate) use members::{Members, Presence, Seat, View};
pub use programs::{Programs, programs};
pub use rows::{Column, FromValue, Row, Rows};
pub(crate) use session::locking::{LockingSession, RenewedLocks};
pub(crate) use session::transaction;
pub use session::{Outcome, Session};
pub(crate) use snapshot::without_missing_tables;
pub use snapshot::{snapshot, snapshot_all};
pub(crate) use snapshot::{snapshot_of, snapshot_queries};
pub(crate) use sql_log::SqlLog;
pub(crate) use writers::only_reads;

pub use crate::config::Node;
pub use crate::sql::{quote_name, quote_text};
