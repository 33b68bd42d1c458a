//! A rolling upgrade, thought through without touching anything: what is known about versions, what
//! must hold before a node is taken, what a node's error log says, and the order in which the steps happen.
//!
//! `docs/upgrade.md` is the page to this room. The engine carries the steps out.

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
mod series;
mod settings;
mod shutdown;
mod surroundings;
mod target;
mod timers;
mod way_back;

pub(crate) use check_names::VerdictWord;
pub(crate) use checks::forecast;
pub(crate) use error_log::{BadLine, Join, LogReading, Severity, read as read_log, was_shut_down};
pub(crate) use gcache::TransferForecast;
pub(crate) use machine::{
    BALANCERS, Effect, Ending, Entry, Event, Machine, Observed, Step, StepResult, Turn, compact, left_open, note,
    taken_out,
};
pub(crate) use packages::newest_provider;
pub(crate) use plan::{UpgradePlan, make};
pub(crate) use provider::ProviderVersion;
pub(crate) use quorum::quorum_without;
pub(crate) use render::human;
pub(crate) use series::needs_what_fails;
pub(crate) use settings::{
    CAN_START, NextStart, OwnSettings, READ_ONLY_CHANGES, SETTINGS_CHANGE, SettingChange, Variable, changed_variables,
};
pub(crate) use shutdown::{End, Process, end};
pub(crate) use surroundings::{Boot, Inventory, Packages, Protocols, Surroundings};
pub(crate) use target::{Runs, Target};
pub(crate) use timers::{
    JOIN_OPTIONS, evicts, is_shortened, shortened, slow_timers, timers_as_option, timers_as_variables, timers_of_files,
};
pub(crate) use way_back::provider_to_restore;
