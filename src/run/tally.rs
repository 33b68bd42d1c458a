//! What the statements of one `schema migrate` come to. The journal keeps it in the command's summary.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Tally {
    /// How many of the tool's statements have run, by the name of their method. Those that pass unchanged are not counted.
    pub methods: BTreeMap<String, usize>,
    /// The longest time for which the writes of the cluster have waited.
    pub longest_stall_seconds: f64,
    /// For how long fences have rejected writes.
    pub fenced_seconds: f64,
    /// The commits that were announced because they hold up those writes. Their stalls are estimated, not measured.
    pub large_commits: usize,
}

impl Tally {
    pub fn statements(&self) -> usize {
        self.methods.values().sum()
    }

    pub(crate) fn count(&mut self, method: &str) {
        *self.methods.entry(method.to_owned()).or_default() += 1;
    }

    pub(crate) fn note_large_commit(&mut self, estimated_seconds: f64) {
        self.large_commits += 1;
        self.note_stall(estimated_seconds);
    }

    pub(crate) fn note_stall(&mut self, seconds: f64) {
        self.longest_stall_seconds = self.longest_stall_seconds.max(seconds);
    }
}
