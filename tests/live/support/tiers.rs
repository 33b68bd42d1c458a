//! Which command runs which live test. A test that no list names is in `tests/run full`.

use libtest_mimic::Trial;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Tier {
    /// `tests/run`: needs only MariaDB, Galera, rsync and HAProxy, and downloads nothing.
    Quick,
    /// `tests/run full`: deterministic, with pinned packages.
    Full,
    /// `tests/run search`: random, or with real applications.
    Search,
    /// Started by a script of its own, which sets what it needs.
    Script,
}

/// In these lists a name that ends in `*` stands for all that begin so.
const QUICK: &[&str] = &["harness::*", "oracle::recorded::*"];

const SEARCH: &[&str] = &[
    "balancer::maxscale_*",
    "balancer::proxysql_*",
    "migrate::applications::*",
    "migrate::frameworks::*",
    "oracle::newest_servers::*",
    "oracle::next_series::*",
    "referee::first_seeds_*",
];

const SCRIPT: &[&str] = &[
    "chaos::random_*",
    "hosts::*",
    "long_runs::catch_up::*",
    "migrate::applications::large::*",
    "oracle::record",
    "oracle::suites_are_predicted",
    "referee::script::*",
    "releases::record",
];

fn matches(pattern: &str, name: &str) -> bool {
    pattern.strip_suffix('*').map_or(name == pattern, |start| name.starts_with(start))
}

impl Tier {
    pub fn of(name: &str) -> Self {
        let lists = [(Self::Script, SCRIPT), (Self::Search, SEARCH), (Self::Quick, QUICK)];
        let found = lists.into_iter().find(|(_, list)| list.iter().any(|pattern| matches(pattern, name)));
        found.map_or(Self::Full, |(tier, _)| tier)
    }

    /// The tier that `SCHEMA_TEST_TIER` names.
    pub fn chosen() -> Option<Self> {
        std::env::var("SCHEMA_TEST_TIER").ok().map(|name| match name.as_str() {
            "quick" => Self::Quick,
            "full" => Self::Full,
            "search" => Self::Search,
            other => panic!("SCHEMA_TEST_TIER is quick, full or search, not `{other}`"),
        })
    }
}

/// Fails on an entry that names no test: a renamed test would change its tier unnoticed.
pub fn assert_lists_are_current(tests: &[Trial]) {
    let is_stale = |pattern: &&&str| !tests.iter().any(|test| matches(pattern, test.name()));
    let stale: Vec<_> = [QUICK, SEARCH, SCRIPT].into_iter().flatten().filter(is_stale).collect();
    assert!(stale.is_empty(), "tests/live/support/tiers.rs names no test with {stale:?}");
}
