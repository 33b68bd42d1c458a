//! The plan's checks of what each node has for itself.

use super::check_names::{Check, Subject};
use super::gcache::{TransferForecast, forecast};
use crate::consent::Risk;

pub(super) fn checks(subject: &Subject) -> Vec<Check> {
    let (mut kept, mut unread, mut starting) = (Vec::new(), Vec::new(), Vec::new());
    let (mut at_risk, mut expects_sst) = (Vec::new(), false);
    for (node, _) in subject.pending() {
        let roles = match subject.around.roles.get(node) {
            Some(Ok(roles)) => roles,
            Some(Err(why)) => {
                unread.push(format!("The replication and the events of {node} cannot be read. {why}"));
                continue;
            }
            None => continue,
        };
        let stopped = Vec::from_iter(roles.stopped.iter().map(|label| format!("stopped {label}")));
        let events = (roles.events > 0).then(|| format!("{} running event(s)", roles.events));
        let all = Vec::from_iter(roles.running.iter().chain(&stopped).cloned().chain(events));
        kept.extend((!all.is_empty()).then(|| format!("{node}: {}.", all.join(", "))));
        let next = subject.around.next_starts.get(node);
        if !stopped.is_empty() && !next.is_some_and(|next| next.skips_replication || next.option_folder.is_some()) {
            starting.push(format!("The start of {node} would run its {}.", stopped.join(" and its ")));
        }
        if !roles.sst_losses.is_empty() {
            at_risk.push(format!("An SST of {node} discards {}.", roles.sst_losses.join(", ")));
            expects_sst |=
                forecast(subject.nodes, node, subject.around.away_seconds).0 != TransferForecast::Incremental;
        }
    }
    let said = |sentences: Vec<String>| Some(sentences.join(" ")).filter(|text| !text.is_empty());
    let state = match said(unread) {
        Some(text) => Some(Check::unseen(Risk::NodeState.code(), text).acceptable()),
        None => said(kept).map(|text| {
            Check::pass(
                Risk::NodeState.code(),
                format!("These pause while their node is away, and return as they are. {text}"),
            )
        }),
    };
    let starts = said(starting).map(|text| {
        Check::fail(Risk::ReplicationStarts.code(), format!("{text} Put `skip_slave_start` into the option files."))
            .acceptable()
    });
    let losses = said(at_risk).map(|text| match expects_sst {
        true => {
            Check::fail(Risk::SstDiscards.code(), format!("{text} One is expected, so dump that first.")).acceptable()
        }
        false => Check::warn(
            Risk::SstDiscards.code(),
            format!("{text} None is expected; the run asks before a start that needs one."),
        ),
    });
    [state, starts, losses].into_iter().flatten().collect()
}
