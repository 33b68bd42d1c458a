//! What the packages offer, and which of them a node already has.

use super::check_names::{Check, Subject};
use super::target::Runs;
use super::{ProviderVersion, Surroundings, Target};
use crate::consent::Risk;
use crate::plan::check::Verdict;
use crate::plan::facts::{NodeFacts, NodeObservation, seen_nodes};

/// Checks whether the nodes show which of them run the target's release and package revision.
pub(super) fn revision_is_visible(subject: &Subject) -> Check {
    let target = subject.target;
    let runs = |node: &NodeFacts| target.compare_with_running(&node.version_text);
    let unknown: Vec<&str> =
        subject.answering_nodes().filter(|(_, node)| runs(node) == Runs::Unknown).map(|(name, _)| name).collect();
    if unknown.is_empty() || target.restart {
        return Check::pass(Risk::PackageRevision.code(), "The version of a node shows whether it runs the target.");
    }
    let numbers = target.version;
    let text = format!(
        "{} report {numbers}, and not which package of it: it is unknown whether that is {}. If you accept that, \
         it is installed there in any case; with --to {numbers} the three numbers are enough.",
        unknown.join(", "),
        target.text
    );
    // Beside nodes that are still to be upgraded it is most likely the work of an earlier run.
    let rest = subject.answering_nodes().any(|(_, node)| runs(node) == Runs::No);
    Check::new(Risk::PackageRevision.code(), if rest { Verdict::Warned } else { Verdict::Unseen }, text).acceptable()
}

/// Whether the packages, left to themselves, would bring the target.
pub(super) fn target_is_default_candidate(subject: &Subject) -> Check {
    let code = "packages-offer-it";
    let target = subject.target;
    let is_there = subject.pending().filter(|(_, node)| target.compare_with_running(&node.version_text) == Runs::Yes);
    if is_there.count() == subject.pending.len() || target.restart {
        return Check::pass(code, "No server is to be installed.");
    }
    if !subject.around.host_trouble.is_empty() {
        return Check::unseen(code, "Not checked: commands do not reach every host.");
    }
    if target.is_series() {
        let text = format!(
            "No release of {target} is known to be offered on every host. Add its packages to their sources, or name one."
        );
        return Check::fail(code, text);
    }
    if !subject.around.available.is_empty() {
        return target_is_available(code, subject);
    }
    let offers: Vec<(&String, &String)> =
        subject.pending.iter().filter_map(|node| Some((node, subject.around.offered.get(node)?))).collect();
    if offers.is_empty() {
        return Check::warn(code, "Not checked: [upgrade] has an `install` command, and no `offered` command.");
    }
    let describe = |found: Vec<&(&String, &String)>, verb: &str| -> Vec<String> {
        found.into_iter().map(|(node, text)| format!("{node} {verb} `{text}`")).collect()
    };
    let unread = describe(offers.iter().filter(|(_, text)| Target::parse(text).is_err()).collect(), "says");
    if !unread.is_empty() {
        return Check::unseen(
            code,
            format!(
                "What the packages offer could not be read: {}. That is not a version. Is the repository configured, \
                 and does [upgrade] `offered` print a version and nothing else?",
                unread.join(", ")
            ),
        )
        .acceptable();
    }
    let agrees = |text: &str| {
        Target::parse(text).is_ok_and(|offered| {
            let revision =
                target.revision.is_none() || offered.revision.is_none() || offered.revision == target.revision;
            offered.version == target.version && revision
        })
    };
    let other = describe(offers.iter().filter(|(_, text)| !agrees(text)).collect(), "would get");
    if !other.is_empty() {
        return Check::warn(
            code,
            format!(
                "By default the packages install another version ({}); the install command must name {target}.",
                other.join(", ")
            ),
        );
    }
    Check::pass(code, format!("The packages offer {target}."))
}

/// Whether each host's package manager knows the target.
fn target_is_available(code: &str, subject: &Subject) -> Check {
    let target = subject.target;
    let is_it = |offer: &Target| {
        offer.version == target.version && (target.revision.is_none() || offer.revision == target.revision)
    };
    let lacks = |node: &&String| !subject.around.available.get(*node).is_some_and(|offers| offers.iter().any(is_it));
    let lacking: Vec<&str> = subject.pending.iter().filter(lacks).map(String::as_str).collect();
    if lacking.is_empty() {
        return Check::pass(code, format!("The packages offer {target}."));
    }
    let text =
        format!("The package lists of {} do not have {target}. Add a source that offers it.", lacking.join(", "));
    Check::fail(code, text).acceptable()
}

/// "The newest release" means nothing where the lists are old, or differ between the hosts.
pub(super) fn package_lists_are_current(subject: &Subject) -> Option<Check> {
    let (around, to) = (subject.around, subject.target.version);
    if !around.wants_newest {
        return None;
    }
    let old = Vec::from_iter(around.packages.iter().filter(|(_, it)| it.has_old_lists).map(|(node, _)| node.as_str()));
    let offers = around.available.values().flatten().map(|offer| offer.version);
    let newer = offers.filter(|offer| !subject.target.restart && offer.series() == to.series() && *offer > to).max();
    let text = match newer {
        _ if !old.is_empty() => {
            format!("The package lists of {} could not be fetched, so a newer release may exist.", old.join(", "))
        }
        Some(newer) => format!("The package lists of only some hosts have {newer}."),
        None => return None,
    };
    let is_idle = !subject.target.restart && subject.answering_nodes().all(|(_, node)| node.version == to);
    let verdict = if is_idle { Verdict::Unseen } else { Verdict::Warned };
    Some(Check::new("package-lists", verdict, format!("{text} Fix the sources, or name the version with `--to`.")))
}

/// The newest provider that every host is offered, or that a node runs already.
pub(crate) fn newest_provider(nodes: &[NodeObservation], around: &Surroundings) -> Option<ProviderVersion> {
    let offered = around.packages.values().flat_map(|packages| &packages.providers);
    let everywhere = offered.filter(|one| around.packages.values().all(|packages| packages.providers.contains(one)));
    let running = seen_nodes(nodes).filter_map(|(_, node)| ProviderVersion::read(&node.provider_version));
    everywhere.copied().chain(running).max()
}

/// Whether each host can get the target's provider.
pub(super) fn provider_is_available(subject: &Subject) -> Option<Check> {
    let (code, wanted) = ("provider-package", ProviderVersion::read(subject.target.provider.as_deref()?)?);
    if subject.around.has_own_install {
        let text = "`--provider` uses the package manager, but [upgrade] has an `install` command. Install the provider there.";
        return Some(Check::fail(code, text));
    }
    let lacking = subject.answering_nodes().filter(|(name, node)| {
        let offers = subject.around.packages.get(*name).map_or(&[][..], |packages| &packages.providers);
        offers.is_empty() || subject.target.replaces_provider(&node.provider_version) && !offers.contains(&wanted)
    });
    Some(match Vec::from_iter(lacking.map(|(name, _)| name)).join(", ").as_str() {
        "" => Check::pass(code, format!("Every node will run provider {wanted}.")),
        nodes => Check::fail(code, format!("The package manager of {nodes} does not offer provider {wanted}.")),
    })
}
