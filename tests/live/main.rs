//! Live tests: everything here runs against real servers, started by the project itself.
//!
//! Each area has a module with `pub fn tests() -> Vec<Trial>`; add yours to [`areas`]. Most tests take a cluster that
//! others have used before them ([`support::shared`]); one that needs another kind brings up its own.
//!
//! With a filter, such as `cargo test --test live -- resume::`, every test that matches runs. Without one, the tests of one
//! tier do ([`support::tiers`]): that of `SCHEMA_TEST_TIER`, or the quick one.

// A test says what it expects by panicking; and a test program has no outside to hide from.
#![allow(unreachable_pub, clippy::unwrap_used, clippy::expect_used, clippy::print_stderr)]

mod alike;
mod apply;
mod arbitrator;
mod as_written;
mod balancer;
mod batches;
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
#[path = "../deadline.rs"]
mod deadline;
mod demo;
mod doors;
mod facts;
mod faults;
mod folders;
mod guards;
mod guide;
mod hangs;
mod hardened;
mod harness;
mod hosts;
mod init;
mod kept;
mod lease;
mod lock_account;
mod long_runs;
mod loss;
mod lossless;
mod mcp;
mod members;
mod migrate;
mod new_column;
mod oracle;
mod pinned;
mod plan;
mod privileges;
#[path = "../real_proxysql.rs"]
mod real_proxysql;
mod reasons;
mod recipes;
mod recovery;
mod referee;
#[path = "../refusal_fixtures.rs"]
mod refusal_fixtures;
mod releases;
mod report;
mod resume;
mod row_locks;
mod rows;
mod running;
mod sandbox;
mod screens;
mod script;
#[path = "../servers.rs"]
mod servers;
mod shadow_table;
mod sites;
mod size_limits;
mod soak;
mod support;
#[path = "../terminal.rs"]
mod terminal;
mod transcripts;
mod trigger_cache;
mod triggers;
mod twin;
mod upgrade;
mod uses;
mod verify;
mod verify_rows;
mod versions;
mod wanted;
mod ways_back;
mod workload;
mod wsrep_status;

use libtest_mimic::{Arguments, Trial};

use self::support::tiers::{self, Tier};

#[rustfmt::skip]
fn areas() -> Vec<Trial> {
    // One a line: areas are added side by side. Those with long tests come first, so that nobody waits for them at the end.
    let areas = [
        upgrade::tests(),
        transcripts::tests(),
        trigger_cache::tests(),
        oracle::tests(),
        uses::tests(),
        compat::tests(),
        sites::tests(),
        members::tests(),
        soak::tests(),
        releases::tests(),
        shadow_table::tests(),
        referee::tests(),
        faults::tests(),
        conversion::tests(),
        size_limits::tests(),
        copy::tests(),
        demo::tests(),
        doors::tests(),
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
        hangs::tests(),
        hardened::tests(),
        harness::tests(),
        hosts::tests(),
        init::tests(),
        kept::tests(),
        lease::tests(),
        lock_account::tests(),
        chaos::tests(),
        long_runs::tests(),
        loss::tests(),
        lossless::tests(),
        mcp::tests(),
        migrate::tests(),
        new_column::tests(),
        plan::tests(),
        reasons::tests(),
        recipes::tests(),
        screens::tests(),
        recovery::tests(),
        row_locks::tests(), rows::tests(),
        sandbox::tests(),
        triggers::tests(),
        twin::tests(),
        verify::tests(),
        verify_rows::tests(),
        versions::tests(),
        wanted::tests(),
        wsrep_status::tests(),
        ways_back::tests(),
        batches::tests(),
        script::tests(),
        workload::tests(),
    ];
    areas.into_iter().flatten().collect()
}

/// How many tests run side by side. Each has three servers or more, and waits for them much of the time.
const SIDE_BY_SIDE: usize = 4;

fn main() {
    let mut arguments = Arguments::from_args();
    arguments.test_threads.get_or_insert(SIDE_BY_SIDE);
    let mut tests = areas();
    tiers::assert_lists_are_current(&tests);
    let tier = Tier::chosen().or(arguments.filter.is_none().then_some(Tier::Quick));
    tests.retain(|test| tier.is_none_or(|tier| Tier::of(test.name()) == tier));
    // Real applications and real hosts are installed by processes that take long.
    let is_short = matches!(tier, Some(Tier::Quick | Tier::Full | Tier::Long));
    deadline::watch_children(if is_short { deadline::USUAL } else { 6 * deadline::USUAL });
    galera_schema::sandbox::down_all_on_signal().unwrap();
    galera_schema::sandbox::before_each_down(support::incidents::collect);
    std::fs::write(support::times_file(), "").unwrap();
    let conclusion = libtest_mimic::run(&arguments, tests);
    galera_schema::sandbox::down_all_scoped();
    conclusion.exit();
}
