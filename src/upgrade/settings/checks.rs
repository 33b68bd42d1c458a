//! The plan's checks of what a restart will do to each node.

use std::collections::BTreeMap;

use crate::consent::Risk;
use crate::plan::facts::NodeFacts;
use crate::upgrade::check_names::{Check, Subject};

pub(in crate::upgrade) fn all(subject: &Subject) -> Vec<Check> {
    let (mut obstacles, mut changes, mut unknown) = (Vec::new(), Vec::new(), Vec::new());
    for (node, _) in subject.pending() {
        let Some(next) = subject.around.next_starts.get(node) else { continue };
        obstacles.extend(next.obstacles.iter().map(|text| (node, text.clone())));
        if subject.target.restart && !subject.around.configures {
            obstacles.extend(next.rejected.iter().map(|text| (node, text.clone())));
        }
        changes.extend(next.changes.iter().map(|change| (node, change.to_string())));
        unknown.extend(next.unknown.iter().map(|why| (node, why.clone())));
    }
    let can_start = if !obstacles.is_empty() {
        Check::fail(
            Risk::CanStart.code(),
            format!("A node would not come back. {}", texts_with_their_nodes(&obstacles)),
        )
        .acceptable()
    } else if !unknown.is_empty() {
        Check::warn(
            Risk::CanStart.code(),
            format!("The option files could not be read. {}", texts_with_their_nodes(&unknown)),
        )
    } else {
        Check::pass(Risk::CanStart.code(), "Each server can read its files, and will seek the other nodes.")
    };
    let mut sentences = Vec::new();
    if !changes.is_empty() {
        sentences.push(format!("The option files replace these running values. {}", texts_with_their_nodes(&changes)));
    }
    if !unknown.is_empty() {
        sentences.push("What the unread option files change is unknown.".to_owned());
    }
    if subject.around.configures {
        sentences.push("What `configure` changes is seen only after the start.".to_owned());
    }
    let settings = match sentences.is_empty() {
        true => Check::pass(Risk::SettingsChange.code(), "The option files give the values that the nodes run."),
        false => Check::warn(Risk::SettingsChange.code(), sentences.join(" ")),
    };
    [can_start, settings].into_iter().chain(read_only(subject)).chain(host_setup(subject)).collect()
}

/// Warns of what on a host can get in the run's way.
fn host_setup(subject: &Subject) -> Option<Check> {
    let of_node = |(node, _): (&'_ str, _)| subject.around.next_starts.get_key_value(node);
    let warnings = subject.pending().filter_map(of_node);
    let warnings = warnings.flat_map(|(node, next)| next.warnings.iter().map(|text| (node.as_str(), text.clone())));
    let warnings = Vec::from_iter(warnings);
    (!warnings.is_empty()).then(|| Check::warn("host-setup", texts_with_their_nodes(&warnings)))
}

/// Refuses if a standby would take writes, or if no node would.
fn read_only(subject: &Subject) -> Option<Check> {
    let flips = |node: &str| {
        let next = subject.around.next_starts.get(node);
        subject.pending.iter().any(|pending| pending == node)
            && next.is_some_and(|next| next.changes.iter().any(|change| change.name == "read_only"))
    };
    let is_standby = |facts: &NodeFacts| facts.global("read_only").is_some_and(|value| value != "OFF");
    let flipping = |standby: bool| {
        let nodes = subject.answering_nodes().filter(|(node, facts)| flips(node) && is_standby(facts) == standby);
        Vec::from_iter(nodes.map(|(node, _)| node)).join(", ")
    };
    let (standbys, writers) = (flipping(true), flipping(false));
    let text = if !standbys.is_empty() {
        format!("{standbys} would lose `read_only` and take writes. Put `read_only = ON` into the option files there.")
    } else if !writers.is_empty() && subject.answering_nodes().all(|(node, facts)| is_standby(facts) || flips(node)) {
        format!("No node would take writes: the option files of {writers} say `read_only`. Take it out there.")
    } else {
        return None;
    };
    Some(Check::fail(Risk::ReadOnlyChanges.code(), text).acceptable())
}

/// Says each text once, after the nodes of which it holds.
fn texts_with_their_nodes(found: &[(&str, String)]) -> String {
    let mut nodes: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (node, text) in found {
        nodes.entry(text).or_default().push(node);
    }
    let mut texts: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for (text, mut nodes) in nodes {
        nodes.sort_unstable();
        texts.entry(nodes.join(", ")).or_default().push(text);
    }
    Vec::from_iter(texts.iter().map(|(nodes, texts)| format!("{nodes}: {}.", texts.join("; ")))).join(" ")
}
