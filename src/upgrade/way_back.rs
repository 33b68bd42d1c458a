//! Whether a rollback is possible: the old packages must exist, and the old server and provider must be able to join.
//!
//! The group speaks the highest protocols that all its members know, and never goes back to lower ones. So they rise
//! when the last old node stops.

use super::check_names::{Check, Subject};
use super::provider::{WayBack, way_back};
use super::{ProviderVersion, Surroundings};
use crate::plan::facts::{NodeObservation, seen_nodes};
use crate::run::Direction;
use crate::sql::ServerVersion;

/// The highest application protocol of a server: `wsrep_max_protocol_version` in `sql/wsrep_mysqld.cc`. For other
/// releases only the journal can say what the group spoke with them.
fn application_protocol(version: ServerVersion) -> Option<u16> {
    let is_up_to = |major, minor, last| version <= ServerVersion::new(major, minor, last);
    match version.series() {
        (10, 5) => Some(4),
        (10, 11) if is_up_to(10, 11, 19) => Some(4),
        (11, 8) if is_up_to(11, 8, 9) => Some(4),
        (11, 8) if is_up_to(11, 8, 10) => Some(5),
        _ => None,
    }
}

/// Refuses a target that could not join the running group.
pub(super) fn target_can_join_group(subject: &Subject) -> Option<Check> {
    let (code, to) = ("protocol", subject.target.version);
    if subject.answering_nodes().any(|(_, node)| node.version == to) {
        return None;
    }
    let is_back = subject.direction == Direction::Back;
    let of_versions = || subject.answering_nodes().map(|(_, node)| application_protocol(node.version)).min().flatten();
    let recorded = if is_back { subject.around.earlier_protocols.application } else { None };
    match (subject.around.protocols.application.or_else(of_versions), application_protocol(to).or(recorded)) {
        (Some(spoken), Some(known)) if spoken > known => Some(Check::fail(
            code,
            format!(
                "A node on {to} could not join: the group speaks application protocol {spoken}, and {to} only {known}. \
                 Galera lowers it only when the whole cluster is stopped and bootstrapped again."
            ),
        )),
        // Every server with Galera 4 knows protocol 4.
        (Some(spoken @ 5..), None) if is_back => {
            let text = format!("It is unknown whether {to} knows the group's application protocol {spoken}.");
            Some(Check::unseen(code, text).acceptable())
        }
        _ => None,
    }
}

/// The provider from before the last upgrade, if every host can get it and it can still join.
pub(crate) fn provider_to_restore(nodes: &[NodeObservation], around: &Surroundings) -> Option<ProviderVersion> {
    let earlier = *around.earlier_provider.values().max()?;
    let oldest = seen_nodes(nodes).filter_map(|(_, node)| ProviderVersion::read(&node.provider_version)).min()?;
    let is_same_protocol = match (around.earlier_protocols.group, around.protocols.group) {
        (Some(before), Some(now)) => now <= before,
        _ => way_back(Some(earlier), Some(oldest)) == WayBack::Open,
    };
    let is_offered = !around.packages.is_empty() && around.packages.values().all(|it| it.providers.contains(&earlier));
    (is_offered && (oldest <= earlier || is_same_protocol)).then_some(earlier)
}

/// Warns where the plan cannot promise a rollback.
pub(super) fn warning(subject: &Subject) -> Option<Check> {
    if subject.direction == Direction::Back || subject.target.restart || changes_series(subject) {
        return None;
    }
    Some(Check::warn("way-back", why_old_version_is_gone(subject).or_else(|| why_way_back_closes(subject))?))
}

fn changes_series(subject: &Subject) -> bool {
    subject.answering_nodes().any(|(_, node)| node.version.series() != subject.target.version.series())
}

fn why_old_version_is_gone(subject: &Subject) -> Option<String> {
    let lacking = Vec::from_iter(subject.pending().filter(|(name, node)| {
        let offers = subject.around.available.get(*name);
        node.version != subject.target.version
            && offers.is_some_and(|all| all.iter().all(|it| it.version != node.version))
    }));
    let (version, nodes) = (lacking.first()?.1.version, Vec::from_iter(lacking.iter().map(|(name, _)| *name)));
    Some(format!("No rollback is possible: no archive of {} offers {version} any more.", nodes.join(", ")))
}

fn why_way_back_closes(subject: &Subject) -> Option<String> {
    let (from, to) = (*subject.pending_versions().first()?, subject.target.version);
    let (old, new) = (application_protocol(from)?, application_protocol(to)?);
    (new > old).then(|| {
        format!("The way back closes when the last node stops: {to} raises the application protocol, and {from} cannot join then.")
    })
}

/// The plan's sentences on the way back.
pub(super) fn describe_way_back(subject: &Subject) -> String {
    let (target, around) = (subject.target, subject.around);
    if subject.direction == Direction::Back {
        return "This is the rollback. The upgrade can be repeated afterwards.".to_owned();
    }
    if changes_series(subject) {
        return "The point of no return is the installation on the first node. After it, that node goes back only by a full \
                transfer into an empty data folder, by hand. Once the last node is installed, only a backup goes back."
            .to_owned();
    }
    if target.restart && target.provider.is_none() {
        return "Put the configuration back, and restart again.".to_owned();
    }
    if let Some(text) = why_old_version_is_gone(subject) {
        return text;
    }
    let mut text = "`schema upgrade run --rollback`".to_owned();
    text += if around.packages.is_empty() {
        ", if your commands can install the old version. A newer provider may close the way back when the last node stops."
    } else if around.packages.values().all(|packages| packages.are_kept) {
        ". The old packages are kept on the hosts."
    } else {
        ", as long as the archive offers the old packages."
    };
    if let Some(closing) = why_way_back_closes(subject) {
        text += &format!(" {closing}");
    } else if !target.restart && application_protocol(target.version).is_none() {
        text += &format!(" If {target} raises the application protocol, the way back closes when the last node stops.");
    }
    if target.provider.is_some() {
        let is_offered = subject.pending().all(|(name, node)| {
            let old = ProviderVersion::read(&node.provider_version);
            around.packages.get(name).zip(old).is_some_and(|(packages, old)| packages.providers.contains(&old))
        });
        text += match is_offered {
            true => " Once the last node stops, the new provider may have to stay.",
            false => " The new provider stays: no archive offers the old one.",
        };
    }
    text
}
