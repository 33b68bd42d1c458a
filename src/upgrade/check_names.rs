//! What each check says, and what it looks at.

use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

use super::{Surroundings, Target};
use crate::plan::check::Verdict;
use crate::plan::facts::{NodeFacts, NodeObservation, seen_node, seen_nodes};
use crate::run::Direction;
use crate::sql::ServerVersion;

/// The words that the JSON of an upgrade has for a [`Verdict`].
#[derive(Serialize, Deserialize)]
#[serde(remote = "Verdict")]
pub(crate) enum VerdictWord {
    #[serde(rename = "pass")]
    Passed,
    #[serde(rename = "pass", skip_deserializing)]
    Limited,
    #[serde(rename = "warning")]
    Warned,
    #[serde(rename = "refuse")]
    Failed,
    #[serde(rename = "unknown")]
    Unseen,
}

/// One check and what it found.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Check {
    /// Its name, which is the code of a risk if it is `acceptable`.
    pub code: String,
    #[serde(rename = "finding", with = "VerdictWord")]
    pub verdict: Verdict,
    /// Whether an answer may overrule the check.
    pub acceptable: bool,
    /// What was seen, and what to do about it.
    pub text: String,
}

impl Check {
    pub(super) fn new(code: &str, verdict: Verdict, text: impl Into<String>) -> Self {
        Self { code: code.to_owned(), verdict, acceptable: false, text: text.into() }
    }

    pub(super) fn pass(code: &str, text: impl Into<String>) -> Self {
        Self::new(code, Verdict::Passed, text)
    }

    pub(super) fn warn(code: &str, text: impl Into<String>) -> Self {
        Self::new(code, Verdict::Warned, text)
    }

    pub(super) fn fail(code: &str, text: impl Into<String>) -> Self {
        Self::new(code, Verdict::Failed, text)
    }

    pub(super) fn unseen(code: &str, text: impl Into<String>) -> Self {
        Self::new(code, Verdict::Unseen, text)
    }

    pub(super) fn acceptable(mut self) -> Self {
        self.acceptable = true;
        self
    }
}

/// Everything that the checks look at.
pub(super) struct Subject<'a> {
    pub(super) nodes: &'a [NodeObservation],
    pub(super) around: &'a Surroundings,
    pub(super) target: &'a Target,
    pub(super) direction: Direction,
    /// The nodes that are still to be installed, in order.
    pub(super) pending: &'a [String],
}

impl<'a> Subject<'a> {
    /// The nodes that answered, by name.
    pub(super) fn answering_nodes(&self) -> impl Iterator<Item = (&'a str, &'a NodeFacts)> {
        seen_nodes(self.nodes)
    }

    /// The nodes that answered and are still to be installed, in order.
    pub(super) fn pending(&self) -> impl Iterator<Item = (&'a str, &'a NodeFacts)> {
        let nodes = self.nodes;
        self.pending.iter().filter_map(move |name| Some((name.as_str(), seen_node(nodes, name)?)))
    }

    /// The versions that the nodes still to be installed run now.
    pub(super) fn pending_versions(&self) -> BTreeSet<ServerVersion> {
        self.pending().map(|(_, node)| node.version).collect()
    }
}
