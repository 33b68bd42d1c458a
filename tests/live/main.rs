//! Live tests: everything here runs against real servers, started by the project itself.
//!
//! Each area has a module with `pub fn tests() -> Vec<Test>`, which lists its tests with [`test!`]; add yours to [`areas`].
//! Most tests take a cluster that others have used before them ([`support::shared`]); one that needs another kind brings up
//! its own.
//!
//! With a filter, such as `cargo test --test live -- resume::`, every test that matches runs. Without one, the tests of one
//! [`Tier`] do: that of `SCHEMA_TEST_TIER`, or those that need no server.

// A test says what it expects by panicking; and a test program has no outside to hide from.
#![allow(unreachable_pub, clippy::unwrap_used, clippy::expect_used, clippy::print_stderr)]

/// Replaces the standard macro in all tests, because libtest-mimic captures no output.
macro_rules! eprintln {
    ($($text:tt)*) => { crate::support::capture::print(&format!($($text)*)) };
}

/// `test!(Quick, function)`: a test of that [`Tier`]. Its name is the path of its function.
macro_rules! test {
    ($tier:ident, $($function:ident)::+) => {{
        let path = concat!(module_path!(), $("::", stringify!($function)),+);
        crate::support::Test::new(crate::support::Tier::$tier, path.trim_start_matches("live::"), $($function)::+)
    }};
}

mod alike;
mod apply;
mod arbitrator;
mod as_shipped;
mod as_written;
mod balancer;
mod batches;
mod beside;
mod busy;
mod cached_statements;
mod calibrate;
mod chaos;
mod checks;
mod chunks;
#[allow(dead_code, reason = "the benchmark uses the rest")]
#[path = "../bench/cost/class.rs"]
mod class;
mod compat;
mod connections;
mod conversion;
#[path = "../deadline.rs"]
mod deadline;
mod demo;
mod doors;
mod drivers;
mod exact_rows;
mod facts;
mod faults;
mod folders;
mod growth;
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
mod next_steps;
mod odd_tables;
mod oracle;
mod pinned;
mod plan;
mod privacy;
mod privileges;
mod procedure_cache;
#[path = "../real_proxysql.rs"]
mod real_proxysql;
mod reasons;
mod recipes;
mod recovery;
mod referee;
mod refusal_codes;
#[path = "../refusal_fixtures.rs"]
mod refusal_fixtures;
mod releases;
mod repetitions;
mod report;
mod restores;
mod resume;
mod row_changes;
mod row_locks;
mod row_ways;
mod rows;
mod running;
mod sandbox;
mod screens;
mod script;
mod second_week;
mod secrets;
#[path = "../servers.rs"]
mod servers;
mod shadow_table;
mod shifted_columns;
mod shipped_scripts;
mod sites;
mod size_limits;
mod soak;
mod source_checks;
mod support;
#[path = "../terminal.rs"]
mod terminal;
mod to_innodb;
mod transactions;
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

use libtest_mimic::Arguments;

use self::support::{Test, Tier};

fn areas() -> Vec<Test> {
    let areas = [
        alike::tests(),
        apply::tests(),
        arbitrator::tests(),
        as_shipped::tests(),
        as_written::tests(),
        balancer::tests(),
        batches::tests(),
        busy::tests(),
        calibrate::tests(),
        chaos::tests(),
        checks::tests(),
        compat::tests(),
        connections::tests(),
        conversion::tests(),
        demo::tests(),
        doors::tests(),
        drivers::tests(),
        facts::tests(),
        faults::tests(),
        folders::tests(),
        guards::tests(),
        guide::tests(),
        hangs::tests(),
        hardened::tests(),
        harness::tests(),
        hosts::tests(),
        init::tests(),
        kept::tests(),
        lease::tests(),
        lock_account::tests(),
        long_runs::tests(),
        loss::tests(),
        lossless::tests(),
        mcp::tests(),
        members::tests(),
        migrate::tests(),
        next_steps::tests(),
        oracle::tests(),
        plan::tests(),
        privacy::tests(),
        privileges::tests(),
        procedure_cache::tests(),
        reasons::tests(),
        recipes::tests(),
        recovery::tests(),
        referee::tests(),
        refusal_codes::tests(),
        releases::tests(),
        report::tests(),
        growth::tests(),
        repetitions::tests(),
        shifted_columns::tests(),
        restores::tests(),
        second_week::tests(),
        shipped_scripts::tests(),
        beside::tests(),
        odd_tables::tests(),
        resume::tests(),
        row_locks::tests(),
        row_ways::tests(),
        chunks::tests(),
        rows::tests(),
        row_changes::tests(),
        exact_rows::tests(),
        sandbox::tests(),
        screens::tests(),
        script::tests(),
        secrets::tests(),
        shadow_table::tests(),
        sites::tests(),
        size_limits::tests(),
        soak::tests(),
        to_innodb::tests(),
        transactions::tests(),
        transcripts::tests(),
        trigger_cache::tests(),
        cached_statements::tests(),
        source_checks::tests(),
        triggers::tests(),
        twin::tests(),
        upgrade::tests(),
        uses::tests(),
        verify::tests(),
        verify_rows::tests(),
        versions::tests(),
        wanted::tests(),
        ways_back::tests(),
        workload::tests(),
        wsrep_status::tests(),
    ];
    areas.into_iter().flatten().collect()
}

/// How many tests run side by side. Each has three servers or more, and waits for them much of the time.
const SIDE_BY_SIDE: usize = 4;

fn main() {
    let mut arguments = Arguments::from_args();
    arguments.test_threads.get_or_insert(SIDE_BY_SIDE);
    if !arguments.nocapture {
        support::capture::enable();
    }
    let mut tests = areas();
    let is_plain_cargo_test = Tier::chosen().is_none() && arguments.filter.is_none();
    let tier = if is_plain_cargo_test { Some(Tier::Offline) } else { Tier::chosen() };
    let all = tests.len();
    tests.retain(|test| tier.is_none_or(|tier| tier.includes(test.tier)));
    let left_out = all - tests.len();
    // Real applications and real hosts are installed by processes that take long.
    let is_short = matches!(tier, Some(Tier::Offline | Tier::Quick | Tier::Full | Tier::Long));
    let limit = if is_short { deadline::USUAL } else { 6 * deadline::USUAL };
    deadline::watch_children(limit + soak::growth::hold_time());
    galera_schema::sandbox::down_all_on_signal().unwrap();
    galera_schema::sandbox::before_each_down(support::incidents::collect);
    std::fs::write(support::times_file(), "").unwrap();
    let trials = support::order::interleaved(tests).into_iter().map(Test::into_trial).collect();
    let conclusion = libtest_mimic::run(&arguments, trials);
    galera_schema::sandbox::down_all_scoped();
    if is_plain_cargo_test && !arguments.list {
        eprintln!(
            "{left_out} tests on real MariaDB servers did not run: `tests/run` installs what they need, and runs the quick ones."
        );
    }
    conclusion.exit();
}
