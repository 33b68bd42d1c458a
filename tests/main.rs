//! Every test that needs no cluster, in one program: linking each file by itself would cost more than running them.
//!
//! One area: `cargo test --test tests lint::`. What needs a cluster is in `tests/live`.

// A test says what it expects by panicking; and a test program has no outside to hide from.
#![allow(
    unreachable_pub,
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::print_stderr,
    clippy::field_reassign_with_default
)]

mod accepted;
mod architecture;
mod balancer;
#[allow(dead_code, reason = "the live tests use the rest")]
mod deadline;
mod files;
mod frameworks;
mod grammar;
mod host_script;
mod hostile;
mod lint;
mod messages;
mod offline;
mod page;
mod properties;
#[allow(dead_code, reason = "the live tests use the rest")]
mod real_proxysql;
mod refusal_fixtures;
mod refusals;
mod rogue;
mod screens;
#[allow(dead_code, reason = "the live tests use the rest")]
mod servers;
mod terminal;
