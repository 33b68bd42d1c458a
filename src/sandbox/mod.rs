//! A throwaway Galera cluster behind HAProxy on this machine: real servers, real state transfer, real health checks.
//!
//! `schema sandbox`, `schema demo` and the live tests use this one room. `docs/reference/sandbox.md` describes how a sandbox is
//! laid out on disk, and what its servers leave out that a production server must not.
//!
//! A [`Sandbox`] is a folder. Everything about it is written there, so that any process can open it again
//! ([`Sandbox::open`]); nothing depends on the process that started it. A [`Scoped`] sandbox goes down with its
//! value, and [`down_all_scoped`] takes all of them down when a signal ends the process.
//!
//! A node that is added gets the next number, and joins by a full state transfer. Adding and removing one update `schema.toml`
//! and HAProxy. From HAProxy 2.6 on, a drained node stays drained meanwhile.

mod clustercheck;
mod error;
mod files;
mod first_data;
mod haproxy;
mod node;
mod place;
mod ports;
mod process;
mod resize;
mod scoped;
mod server;
mod shape;
mod up;
pub mod workload;

pub use clustercheck::ClusterCheck;
pub use error::Error;
pub use haproxy::{Check, Haproxy, HaproxyOptions};
pub use node::Node;
pub(crate) use place::default_base;
pub use place::{SandboxFolder, running};
pub use scoped::{Scoped, before_each_down, down_all_on_signal, down_all_scoped};
pub(crate) use server::{DEBIAN_PACKAGES, missing_packages};
pub use shape::Shape;
pub use up::{Options, Sandbox, UpEvent};
