//! The switches of the planted faults. `plant.py` adds this module to its copy of the crate.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::io::Write;
use std::sync::LazyLock;
use std::{env, fs, thread};

static ACTIVE: LazyLock<Option<usize>> = LazyLock::new(|| env::var("SCHEMA_MUTANT").ok()?.parse().ok());
/// The file that gets a line for each fault and each test that reaches it.
static REACH_LOG: LazyLock<Option<String>> = LazyLock::new(|| env::var("SCHEMA_MUTANT_REACH").ok());

thread_local! {
    static REACHED: RefCell<BTreeSet<usize>> = const { RefCell::new(BTreeSet::new()) };
}

pub(crate) fn is_on(fault: usize) -> bool {
    *ACTIVE == Some(fault)
}

/// Negates the value while the fault is switched on.
pub(crate) fn flip(fault: usize, value: bool) -> bool {
    if let Some(path) = &*REACH_LOG
        && REACHED.with_borrow_mut(|reached| reached.insert(fault))
        && let Ok(mut log) = fs::File::options().append(true).open(path)
    {
        let test = env::var("SCHEMA_TEST_NAME").unwrap_or_else(|_| thread::current().name().unwrap_or("").into());
        // One write, because many processes append.
        let _ = log.write_all(format!("{fault}\t{test}\n").as_bytes());
    }
    value != is_on(fault)
}
