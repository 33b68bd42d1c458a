//! Holds back what a test prints, and shows it if the test fails. A test's threads have its name.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader};
use std::process::ChildStderr;
use std::sync::Mutex;

use super::lock;

/// The output of each running test. `None` with `--nocapture`.
static OUTPUT: Mutex<Option<BTreeMap<String, String>>> = Mutex::new(None);

pub fn enable() {
    *lock(&OUTPUT) = Some(BTreeMap::new());
}

pub fn print(line: &str) {
    match lock(&OUTPUT).as_mut().and_then(|tests| tests.get_mut(std::thread::current().name()?)) {
        Some(output) => output.extend([line, "\n"]),
        None => std::eprintln!("{line}"),
    }
}

/// Counts what a child process says as output of the present test.
pub fn follow(stderr: ChildStderr) {
    let reader = std::thread::Builder::new().name(std::thread::current().name().unwrap_or_default().to_owned());
    reader.spawn(|| BufReader::new(stderr).lines().map_while(Result::ok).for_each(|line| print(&line))).unwrap();
}

pub(super) fn begin(test: &str) {
    if let Some(tests) = lock(&OUTPUT).as_mut() {
        tests.insert(test.to_owned(), String::new());
    }
}

pub(super) fn end(test: &str, has_passed: bool) {
    let output = lock(&OUTPUT).as_mut().and_then(|tests| tests.remove(test)).unwrap_or_default();
    if !has_passed && !output.is_empty() {
        std::eprintln!("---- output of {test} ----\n{output}");
    }
}
