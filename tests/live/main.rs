//! Live tests: everything here runs against real servers, started by the project itself.
//!
//! Each area has a module with `pub fn tests() -> Vec<Trial>`; add yours to [`areas`]. Most tests take a cluster that
//! others have used before them ([`support::shared`]); one that needs another kind brings up its own. Because they mostly
//! wait, they run side by side (`--test-threads`), each with a cluster to itself; those that measure how long an
//! application waits ([`support::alone`]) run at the end, one after the other. A test that cannot run fails.

// A test says what it expects by panicking; and a test program has no outside to hide from.
#![allow(unreachable_pub, clippy::unwrap_used, clippy::expect_used, clippy::print_stderr)]

mod alike;
mod apply;
mod arbitrator;
mod as_written;
mod balancer;
mod calibrate;
mod chaos;
mod checks;
#[allow(dead_code, reason = "the benchmark uses the rest")]
#[path = "../bench/cost/class.rs"]
mod class;
mod compat;
mod connections;
mod conversion;
mod copy;
mod demo;
mod facts;
mod faults;
mod folders;
mod guards;
mod guide;
mod hardened;
mod hosts;
mod init;
mod kept;
mod lease;
mod lock_account;
mod long_runs;
mod loss;
mod mcp;
mod migrate;
mod new_column;
mod plan;
mod privileges;
#[path = "../real_proxysql.rs"]
mod real_proxysql;
mod referee;
mod releases;
mod report;
mod resume;
mod rows;
mod running;
mod sandbox;
#[path = "../servers.rs"]
mod servers;
mod sites;
mod support;
mod triggers;
mod twin;
mod upgrade;
mod uses;
mod verify;
mod verify_rows;
mod ways_back;
mod workload;

use libtest_mimic::{Arguments, Trial};

#[rustfmt::skip]
fn areas() -> Vec<Trial> {
    // One a line: areas are added side by side. Those with long tests come first, so that nobody waits for them at the end.
    let areas = [
        upgrade::tests(),
        uses::tests(),
        compat::tests(),
        sites::tests(),
        releases::tests(),
        referee::tests(),
        faults::tests(),
        conversion::tests(),
        copy::tests(),
        demo::tests(),
        report::tests(),
        resume::tests(),
        privileges::tests(),
        balancer::tests(),
        alike::tests(),
        apply::tests(),
        arbitrator::tests(),
        as_written::tests(),
        calibrate::tests(),
        checks::tests(),
        connections::tests(),
        facts::tests(),
        folders::tests(),
        guide::tests(),
        guards::tests(),
        hardened::tests(),
        hosts::tests(),
        init::tests(),
        kept::tests(),
        lease::tests(),
        lock_account::tests(),
        chaos::tests(),
        long_runs::tests(),
        loss::tests(),
        mcp::tests(),
        migrate::tests(),
        new_column::tests(),
        plan::tests(),
        rows::tests(),
        sandbox::tests(),
        triggers::tests(),
        twin::tests(),
        verify::tests(),
        verify_rows::tests(),
        ways_back::tests(),
        workload::tests(),
    ];
    let mut all: Vec<Trial> = areas.into_iter().flatten().collect();
    all.sort_by_key(|test| test.kind() == support::ALONE);
    all
}

/// Each has three servers or more, that work little.
const SIDE_BY_SIDE: usize = 4;

fn main() {
    let mut arguments = Arguments::from_args();
    arguments.test_threads.get_or_insert(SIDE_BY_SIDE);
    galera_schema::sandbox::down_all_on_signal().unwrap();
    let conclusion = libtest_mimic::run(&arguments, areas());
    eprint!("the slowest tests:\n{}", support::slowest(10));
    galera_schema::sandbox::down_all_scoped();
    conclusion.exit();
}
