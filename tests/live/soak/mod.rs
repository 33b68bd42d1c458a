//! No schema change hangs the cluster or costs it a node, whatever connects its table with those that clients write.
//!
//! A seed draws the tables ([`graph`]), the writes ([`clients`]) and the changes ([`kinds`]). It does not fix how they
//! meet in time, so a failure may take several starts to come again. `tests/tools/soak` runs as many changes as wanted.

mod change;
mod clients;
mod graph;
pub mod growth;
mod kinds;
mod known;
mod partitioned;
mod round;
pub mod shop;
mod totals;
pub mod watch;

use std::time::Duration;

use libtest_mimic::Completion;

use self::round::Round;
use self::totals::Totals;
use crate::servers;
use crate::support::{Test, other_server};

const CHANGES_OF_A_SEED: u64 = 100;
const PERCENT_WITHOUT_QUESTION: f64 = 95.0;

pub fn tests() -> Vec<Test> {
    let mut tests = known::tests();
    tests.extend(growth::tests());
    tests.push(test!(Search, clients_alone_do_no_harm));
    tests.push(test!(Search, shop::the_key_of_orders_goes_to_bigint_and_back));
    tests.push(test!(Long, partitioned::an_online_copy_keeps_no_aborted_write));
    tests.push(test!(Script, script).within(Duration::MAX));
    tests
}

/// Otherwise a failure of the soak would say nothing about the program.
async fn clients_alone_do_no_harm() -> Result<(), String> {
    let mut totals = Totals::default();
    for seed in 1..=3 {
        if let Err(why) = Round::start(seed, other_server()).await.run(&[], 0, 4_000, &mut totals).await {
            panic!("seed {seed}: {why}");
        }
    }
    eprintln!("{totals}");
    Ok(())
}

async fn script() -> Result<Completion, String> {
    let Some(wanted) = number("SCHEMA_SOAK_CHANGES") else {
        return Ok(Completion::ignored_with("see tests/tools/soak"));
    };
    let server = match pinned_release().map(servers::fetched) {
        Some(None) => return Ok(Completion::ignored_with("Debian's archive lacks the release")),
        Some(fetched) => fetched,
        None => other_server(),
    };
    let kinds = kinds::weighted(std::env::var("SCHEMA_SOAK_KINDS").ok().as_deref());
    let most_failures = number("SCHEMA_SOAK_FAILURES").unwrap_or(3).max(1) as usize;
    let mut seed = number("SCHEMA_SOAK_SEED").unwrap_or(1);
    let (mut totals, mut failures) = (Totals::default(), Vec::new());
    while totals.changes < wanted && failures.len() < most_failures {
        let changes = CHANGES_OF_A_SEED.min(wanted - totals.changes);
        if let Err(why) = Round::start(seed, server.clone()).await.run(&kinds, changes, 100, &mut totals).await {
            eprintln!("soak: seed {seed} FAILED: {why}");
            failures.push(format!("tests/tools/soak {changes} {seed}    # {}", why.lines().next().unwrap()));
        }
        seed += 1;
    }
    eprintln!("{totals}");
    assert!(failures.is_empty(), "These seeds have failed:\n{}", failures.join("\n"));
    let unasked = totals.percent_without_question();
    assert!(
        unasked >= PERCENT_WITHOUT_QUESTION,
        "{unasked:.1} % ran without a question, and {PERCENT_WITHOUT_QUESTION} % must."
    );
    Ok(Completion::Completed)
}

fn number(variable: &str) -> Option<u64> {
    let value = std::env::var(variable).ok()?;
    Some(value.parse().unwrap_or_else(|_| panic!("{variable} is a number, not `{value}`")))
}

fn pinned_release() -> Option<&'static str> {
    match std::env::var("SCHEMA_SOAK_RELEASE").ok()?.as_str() {
        "older" => Some(servers::OLDER),
        "newer" => Some(servers::NEWER),
        "next-series" => Some(servers::NEXT_SERIES),
        other => panic!("SCHEMA_SOAK_RELEASE is older, newer or next-series, not `{other}`"),
    }
}
