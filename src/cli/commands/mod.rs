//! One file or folder for each command. Each has an `Args` and a `run`.

pub(crate) mod abort;
pub(crate) mod answer;
pub(crate) mod apply;
pub(crate) mod balancer;
pub(crate) mod completions_and_man;
pub(crate) mod demo;
pub(crate) mod history;
pub(crate) mod init;
pub(crate) mod lint;
pub(crate) mod lock;
pub(crate) mod mcp;
pub(crate) mod migrate;
pub(crate) mod pause;
pub(crate) mod plan;
pub(crate) mod purge;
pub(crate) mod report;
pub(crate) mod restore;
pub(crate) mod resume;
pub(crate) mod rules;
pub(crate) mod sandbox;
pub(crate) mod status;
pub(crate) mod status_follow;
pub(crate) mod throttle;
pub(crate) mod upgrade;
pub(crate) mod uses;
pub(crate) mod verify;
