//! `schema` changes the schema of a MariaDB Galera cluster without stopping it.
//!
//! This page is the map of the house. Data flows one way:
//!
//! ```text
//! SQL text -> statements -> classified operations -> plan -> run -> verification -> report
//! ```
//!
//! The *core* modules hold plain data and functions. They know no network, no files, no clock, no environment
//! and they print nothing: observations and time come in as values. `tests/architecture.rs` reads their imports
//! and fails on a wrong arrow.
//!
//! The *edges* are small and asynchronous, and each is ignorant of the others. Only [`engine`] and [`cli`] bring
//! edges together. `docs/dev/architecture.md` describes the whole.

#![cfg_attr(test, allow(clippy::unwrap_used, clippy::expect_used))]

// Core.
pub mod consent;
pub mod ddl;
pub mod dml;
pub mod event;
pub mod failure;
mod groups;
pub mod lint;
pub mod migration;
mod ordering;
pub mod plan;
pub mod quirk;
pub mod reason_code;
mod repetition;
pub mod report;
pub mod run;
mod server_error;
pub mod sql;
mod stored;
mod text;
mod upgrade;
pub mod usage;
pub mod verify;
mod wanted;
pub mod wsrep_status;

// Edges.
pub mod balancer;
mod ciphers;
pub mod cli;
pub mod cluster;
pub mod config;
mod endpoint;
pub mod engine;
mod host;
mod join;
mod retry;
pub mod sandbox;
mod wire;
