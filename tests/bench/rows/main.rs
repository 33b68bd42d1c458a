//! `schema verify --rows`: whether it is right under writes, and what it costs beside other ways to compare rows.
//!
//! `cargo bench --bench rows -- --help`. `SCHEMA_TEST_BINARY=FILE` measures another build.

// A benchmark says what is wrong by panicking; and it has no outside to hide from.
#![allow(
    unreachable_pub,
    missing_docs,
    clippy::unwrap_used,
    clippy::expect_used,
    clippy::print_stdout,
    clippy::print_stderr
)]

mod cost;
mod hot;
mod planted;
mod trial;

use std::process::Command;

use clap::{Parser, Subcommand};
use galera_schema::sandbox::{Sandbox, down_all_on_signal};

/// Measures `schema verify --rows`.
#[derive(Debug, Parser)]
struct Args {
    #[command(subcommand)]
    what: Option<What>,
    /// cargo bench says so.
    #[arg(long, hide = true, global = true)]
    bench: bool,
}

#[derive(Debug, Subcommand)]
enum What {
    /// Planted differences, and runs on equal nodes, under writes with hot rows. This is the default.
    Trial {
        /// How many of each.
        #[arg(long, default_value_t = TRIES, value_parser = clap::value_parser!(u16).range(1..=290))]
        count: u16,
    },
    /// Time beside CHECKSUM TABLE and pt-table-checksum, memory, and what clients notice.
    Cost {
        /// Sizes of the table in MB, rising.
        #[arg(long, value_delimiter = ',', default_values_t = [100, 1_000])]
        sizes: Vec<u64>,
    },
}

const TRIES: u16 = 200;

fn main() {
    let what = Args::parse().what.unwrap_or(What::Trial { count: TRIES });
    down_all_on_signal().unwrap();
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build().unwrap();
    match what {
        What::Trial { count } => runtime.block_on(trial::run(count.into())),
        What::Cost { sizes } => runtime.block_on(cost::run(&sizes)),
    }
}

/// `schema verify` on a sandbox.
fn verify(sandbox: &Sandbox) -> Command {
    let binary = std::env::var_os("SCHEMA_TEST_BINARY").unwrap_or_else(|| env!("CARGO_BIN_EXE_schema").into());
    let mut command = Command::new(binary);
    command.arg("--config").arg(sandbox.schema_toml()).args(["--quiet", "verify"]);
    command
}
