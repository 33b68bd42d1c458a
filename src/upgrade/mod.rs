//! A rolling upgrade, thought through without touching anything: what is known about versions, what
//! must hold before a node is taken, what a node's error log says, and the order in which the steps happen.
//!
//! `docs/guides/upgrade-mariadb.md` is the page to this room. The engine carries the steps out.
//!
//! The plan checks health, members, versions, packages, protocols, known bugs, removed options, `innodb_fast_shutdown`, quorum by
//! weight, balancers, hosts, disk and backup. It refuses with `can-start` if:
//!
//! - the option files have `gcomm://` without another node, `wsrep_new_cluster`, another `wsrep_cluster_name`, or `wsrep_on` off;
//! - the server cannot use an option file, key, certificate or folder;
//! - the installed provider rejects a value in `wsrep_provider_options`. To find that out, an empty server is started on the
//!   host's loopback for a moment. Addresses and `pc.wait_prim*` are not tried;
//! - the server does not run in the unit `mariadb`, and the user has given no `stop` and `start`.
//!
//! Between 10.11.18 and 11.8.9, `wsrep_causal_reads`, `date_format` and `innodb_defragment` only cause a warning at the start.
//! Debian's packages move the data folder aside when they go back a series. While series are mixed, nodes are compared by their
//! tables, programs, accounts and passwords, not by the other system tables. `mariadb-upgrade` is not replicated, so the run does
//! it on each drained node; Debian's unit also runs it at each start.

mod check_names;
mod checks;
mod error_log;
mod gcache;
mod known_bugs;
mod machine;
mod next_series;
mod packages;
mod plan;
mod provider;
mod quorum;
mod reboot;
mod removed_options;
mod render;
mod roles;
mod series;
mod settings;
mod shutdown;
mod spare;
mod surroundings;
mod target;
mod timers;
mod way_back;

pub(crate) use check_names::VerdictWord;
pub(crate) use error_log::{BadLine, Join, LogReading, Severity, read as read_log, was_shut_down};
pub(crate) use gcache::{TransferForecast, WriteSetCache, forecast, needs_sst};
pub(crate) use machine::{
    BALANCERS_NOTE_KEY, Effect, Ending, Entry, Event, Machine, Observed, Step, StepResult, Turn, compact, last_note,
    nodes_maybe_out_of_service, taken_out,
};
pub(crate) use packages::newest_provider;
pub(crate) use plan::{UpgradePlan, make};
pub(crate) use provider::ProviderVersion;
pub(crate) use quorum::quorum_without;
pub(crate) use render::human;
pub(crate) use series::may_need_sst_across_series;
pub(crate) use settings::{NextStart, OwnSettings, SettingChange, Variable, changed_variables};
pub(crate) use shutdown::{End, Process, shutdown_outcome};
pub(crate) use spare::{has_left, may_reboot, may_stop};
pub(crate) use surroundings::{Boot, Inventory, NodeRoles, Packages, Protocols, Surroundings, Undrainable};
pub(crate) use target::{Runs, Target};
pub(crate) use timers::{
    JOIN_OPTIONS, has_auto_evict, is_shortened, shortest_timers_option, slow_timers, timers_as_option,
    timers_as_variables, timers_of_files,
};
pub(crate) use way_back::provider_to_restore;
