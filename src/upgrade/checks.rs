//! What must hold before a node may be taken: one function for each check, each with a name to accept it by.

use std::collections::{BTreeMap, BTreeSet};

use super::check_names::{Check, Subject};
use super::gcache::{TransferForecast, forecast};
use super::provider::{WayBack, way_back};
use super::series::{Jump, jump};
use super::surroundings::Undrainable;
use super::timers::{
    JOIN_OPTIONS, MIN_JOIN_STALL_SECONDS, QUICK_JOIN_STALL, has_auto_evict, is_off, max_join_stall_seconds,
};
use super::{ProviderVersion, known_bugs, next_series, packages, quorum as votes, removed_options};
use crate::consent::Risk;
use crate::plan::check::{Verdict, faults, osu_method_findings, sentences};
use crate::plan::facts::{NodeFacts, NodeObservation, format_node_groups, nodes_by, seen_node};
use crate::run::Direction;

/// All checks, in the order in which a person reads them.
pub(super) fn all(subject: &Subject) -> Vec<Check> {
    let mut checks = vec![
        nodes_healthy(subject),
        members(subject),
        versions(subject),
        target(subject),
        packages::revision_is_visible(subject),
        packages::target_is_default_candidate(subject),
        provider(subject),
        known_bad(subject),
        removed_options(subject),
        clean_shutdown(subject),
        incremental_transfer(subject),
        join_stall(subject),
        quorum(subject),
        balancer(subject),
        in_service(subject),
        osu_method(subject),
        no_open_run(subject),
        hosts_reachable(subject),
        hosts_match_nodes(subject),
        disk(subject),
        backup(subject),
    ];
    checks.extend(moved_sessions(subject));
    checks.extend(dropped_donors(subject));
    checks.extend(order(subject));
    checks.extend(lost_commands(subject));
    checks.extend(super::roles::checks(subject));
    checks.extend(super::settings::checks::all(subject));
    checks.extend(packages::package_lists_are_current(subject));
    checks.extend(packages::provider_is_available(subject));
    checks.extend(super::way_back::target_can_join_group(subject));
    checks.extend(super::way_back::warning(subject));
    checks.extend(super::reboot::checks(subject));
    checks.extend(next_series::checks(subject));
    checks
}

/// The check that counts the members: it has a line of its own.
const MEMBERSHIP_CHECK: &str = "membership";

fn nodes_healthy(subject: &Subject) -> Check {
    let code = "nodes-healthy";
    let except = subject.around.half_done.first().map(String::as_str);
    let mut faults = faults(subject.nodes, except);
    faults.retain(|fault| fault.check != MEMBERSHIP_CHECK);
    if !faults.is_empty() {
        // A node that cannot be asked may be healthy; its state is unknown.
        let unseen = faults.iter().any(|fault| fault.verdict == Verdict::Unseen);
        let verdict = if unseen { Verdict::Unseen } else { Verdict::Failed };
        return Check::new(code, verdict, format!("{} Every node must be a healthy member first.", sentences(&faults)));
    }
    match except {
        Some(node) => Check::warn(
            code,
            format!("{node} was left half-way by an earlier upgrade and comes first. All others are Synced and ready."),
        ),
        None => Check::pass(code, format!("All {} nodes are Synced and ready, in one cluster.", subject.nodes.len())),
    }
}

fn members(subject: &Subject) -> Check {
    let code = "members";
    let mut faults = faults(subject.nodes, subject.around.half_done.first().map(String::as_str));
    faults.retain(|fault| fault.check == MEMBERSHIP_CHECK);
    if !faults.is_empty() {
        return Check::fail(code, sentences(&faults));
    }
    let Some((_, node)) = subject.answering_nodes().next() else {
        return Check::unseen(code, "The size of the cluster could not be read from any node.");
    };
    let arbitrators = node.arbitrators();
    if arbitrators > 0 {
        let names = String::from_iter(subject.around.arbitrators.iter().map(|name| format!(" `{name}`")));
        let rest = match &subject.target.provider {
            Some(provider) => format!("is left behind. Bring its package to {provider} and restart it, after this run"),
            None => "is a member. Its provider counts for the group protocol: upgrade it with the nodes".to_owned(),
        };
        return Check::warn(code, format!("{arbitrators} arbitrator (garbd{names}) {rest}."));
    }
    Check::pass(code, format!("The cluster has {} members, all of them configured.", node.cluster_size))
}

fn versions(subject: &Subject) -> Check {
    let code = "one-version";
    let by_version = nodes_by(subject.nodes, |node| node.version.to_string());
    let listed = format_node_groups(&by_version);
    let to_go = by_version.keys().filter(|version| **version != subject.target.version.to_string()).count();
    match (by_version.len(), to_go) {
        (0 | 1, _) => Check::pass(code, format!("{listed}.")),
        (_, 1) => Check::warn(
            code,
            format!("A half-done upgrade is continued: {listed}. Schema changes are refused until it is finished."),
        ),
        _ => Check::fail(code, format!("The nodes run more than one version besides the target: {listed}.")),
    }
}

fn target(subject: &Subject) -> Check {
    let code = "target";
    let to = subject.target.version;
    for from in subject.pending_versions() {
        let refused = match (jump(from, to), subject.direction) {
            (Jump::None | Jump::Minor, Direction::Forward) | (Jump::None | Jump::Back, Direction::Back) => continue,
            (Jump::Series | Jump::TooFar, Direction::Forward) => continue,
            (Jump::Back | Jump::BackOverSeries, Direction::Forward) => {
                format!("{to} is older than {from}. Use --rollback if that is meant.")
            }
            (Jump::BackOverSeries, Direction::Back) => {
                format!("A server of {to} cannot read the files of {from}: there is no rollback to an earlier series.")
            }
            (_, Direction::Back) => format!("{to} is not older than {from}: that is no rollback."),
        };
        return Check::fail(code, refused);
    }
    let from: Vec<String> = subject.pending_versions().iter().map(ToString::to_string).collect();
    let from = if from.is_empty() { "the installed version".to_owned() } else { from.join(", ") };
    let within = if subject.pending_versions().iter().all(|from| from.series() == to.series()) {
        "within one"
    } else {
        "another"
    };
    Check::pass(
        code,
        format!(
            "From {from} to {}, {within} series.",
            if subject.target.is_series() { subject.target.text.clone() } else { to.to_string() }
        ),
    )
}

fn provider(subject: &Subject) -> Check {
    let code = "provider";
    let by_version = nodes_by(subject.nodes, |node| node.provider_version.clone());
    let listed = format_node_groups(&by_version);
    let protocol = subject.answering_nodes().filter_map(|(_, node)| node.group_protocol).min();
    let says = protocol.map_or(String::new(), |protocol| format!(" The group speaks protocol {protocol}."));
    if subject.direction == Direction::Back {
        return provider_after_rollback(subject, protocol, &listed);
    }
    if by_version.len() > 1 {
        return Check::warn(
            code,
            format!(
                "The nodes run different providers: {listed}.{says} Once every node runs the later one the group may move to a protocol that the earlier one cannot speak."
            ),
        );
    }
    Check::pass(code, format!("Provider {listed}.{says}"))
}

/// Whether the provider that a rollback brings back could still join.
fn provider_after_rollback(subject: &Subject, protocol: Option<u16>, listed: &str) -> Check {
    let code = "provider";
    if !subject.around.has_own_install {
        let wanted = subject.target.provider.as_deref().and_then(ProviderVersion::read);
        return match wanted.zip(subject.around.earlier_provider.values().max()) {
            None => Check::pass(code, format!("Provider {listed}. It stays.")),
            Some((wanted, old)) if wanted <= *old => {
                Check::pass(code, format!("Provider {listed}. It goes back to {wanted}."))
            }
            Some((wanted, old)) => {
                let verdict = if subject.pending.is_empty() { Verdict::Failed } else { Verdict::Warned };
                let why = "the group's protocol has risen, or a host cannot get its package";
                Check::new(code, verdict, format!("Provider {wanted} stays. {old} cannot come back: {why}."))
            }
        };
    }
    for (name, node) in subject.pending() {
        let earlier = subject.around.earlier_provider.get(name).copied();
        // The old provider knows at least the protocol that the group spoke with it.
        let known =
            earlier.and_then(ProviderVersion::highest_group_protocol).max(subject.around.earlier_protocols.group);
        let way = match (way_back(earlier, ProviderVersion::read(&node.provider_version)), known.zip(protocol)) {
            (WayBack::Open, _) => WayBack::Open,
            (_, Some((earlier, later))) => WayBack::ClosesWithTheLastNode { earlier, later },
            (by_versions, None) => by_versions,
        };
        match way {
            WayBack::Open => {}
            WayBack::ClosesWithTheLastNode { earlier, .. } if protocol.is_some_and(|protocol| protocol <= earlier) => {}
            WayBack::ClosesWithTheLastNode { earlier, later } => {
                return Check::fail(
                    code,
                    format!(
                        "No rollback for {name}: the group speaks protocol {}, and the provider that it had is known to speak only up to {earlier}. Accept this if your `install` leaves the provider as it is.",
                        protocol.unwrap_or(later)
                    ),
                ).acceptable();
            }
            WayBack::Unknown => {
                return Check::warn(
                    code,
                    format!(
                        "Provider {listed}. Nothing says which protocols the earlier provider of {name} knows: keep the provider's package at its present version, an older one may not be able to join."
                    ),
                );
            }
        }
    }
    Check::pass(code, format!("Provider {listed}: the one that comes back can still join."))
}

fn known_bad(subject: &Subject) -> Check {
    let code = "known-bad-versions";
    let mut found = Vec::new();
    for (_, node) in subject.pending() {
        let method = node.global("wsrep_sst_method").unwrap_or_default();
        let provider = ProviderVersion::read(subject.target.provider.as_ref().unwrap_or(&node.provider_version));
        for hazard in known_bugs::hazards(node.version, subject.target.version, provider, method) {
            if !found.contains(&hazard) {
                found.push(hazard);
            }
        }
    }
    if found.is_empty() {
        return Check::pass(code, "No known fault concerns these versions.");
    }
    let text: Vec<String> = found.iter().map(|hazard| format!("{}: {}", hazard.id, hazard.text)).collect();
    let verdict = if found.iter().any(|hazard| hazard.refuse) { Verdict::Failed } else { Verdict::Warned };
    let is_of_provider = found.iter().any(|hazard| hazard.text.contains("fixed in provider"));
    let remedy = match subject.target.provider {
        _ if !is_of_provider || subject.direction == Direction::Back => "",
        Some(_) => " The hosts are offered no newer provider.",
        None => " `--provider` upgrades the provider too.",
    };
    Check::new(code, verdict, format!("{}.{remedy}", text.join("; "))).acceptable()
}

fn removed_options(subject: &Subject) -> Check {
    let code = "removed-options";
    let mut gone = Vec::new();
    let mut unseen = Vec::new();
    for (name, node) in subject.pending() {
        // The next start reads the files, whatever the server runs with today.
        let in_files = subject.around.next_starts.get(name).filter(|next| next.unknown.is_none());
        let Some(configured) = in_files.map(|next| &next.strict_options).or(subject.around.configured.get(name)) else {
            unseen.push(name);
            continue;
        };
        let configured = configured.iter().map(String::as_str);
        for option in removed_options::removed_options(node.version, subject.target.version, configured) {
            gone.push(format!(
                "{name}: {} (gone from {} on, as far as is known; {})",
                option.name, option.removed_in, option.advice
            ));
        }
    }
    if !gone.is_empty() {
        return Check::fail(
            code,
            format!("The configuration holds options that keep {} from starting: {}.", subject.target, gone.join("; ")),
        )
        .acceptable();
    }
    if !unseen.is_empty() {
        return Check::warn(code, format!("Which options are configured could not be read on {}.", unseen.join(", ")));
    }
    Check::pass(code, "No configured option is known to be removed by the target.")
}

fn clean_shutdown(subject: &Subject) -> Check {
    let code = "clean-shutdown";
    let bad: Vec<&str> = subject
        .pending()
        .filter(|(_, node)| !matches!(node.global("innodb_fast_shutdown"), Some("0" | "1")))
        .map(|(name, _)| name)
        .collect();
    if bad.is_empty() {
        Check::pass(code, "innodb_fast_shutdown is 0 or 1 on every node.")
    } else {
        Check::fail(
            code,
            format!(
                "innodb_fast_shutdown is not 0 or 1 on {}: a new server may refuse files that were not closed cleanly. SET GLOBAL innodb_fast_shutdown=1 there.",
                bad.join(", ")
            ),
        )
    }
}

fn incremental_transfer(subject: &Subject) -> Check {
    let code = "incremental-transfer";
    let away = subject.around.away_seconds;
    let mut full = Vec::new();
    let mut unknown = Vec::new();
    let mut shortest: Option<f64> = None;
    for name in subject.pending {
        let (forecast, seconds) = forecast(subject.nodes, name, away);
        shortest = shortest.into_iter().chain(seconds).reduce(f64::min);
        match forecast {
            TransferForecast::Incremental => {}
            TransferForecast::Full => full.push(name.as_str()),
            TransferForecast::Unknown => unknown.push(name.as_str()),
        }
    }
    let crosses = subject.pending_versions().iter().any(|from| from.series() != subject.target.version.series());
    if !full.is_empty() {
        let window = shortest.map_or(String::new(), |seconds| format!("about {seconds:.0} s of writes"));
        let text = format!(
            "SST (a full transfer) expected for {}: the others keep {window} (gcache.size), the node is expected to be away for {away:.0} s. Raise gcache.size, or upgrade when less is written.",
            full.join(", ")
        );
        return if crosses {
            Check::fail(code, format!("{text} An SST between these versions does not work."))
        } else {
            Check::warn(code, text)
        };
    }
    if !unknown.is_empty() {
        let verdict = if crosses { Verdict::Unseen } else { Verdict::Warned };
        return Check::new(
            code,
            verdict,
            format!(
                "It is unknown whether {} will come back by IST: gcache.size or the write rate could not be \
                 read. Expect an SST.",
                unknown.join(", ")
            ),
        );
    }
    let window = shortest.map_or("all write sets while nothing is written".to_owned(), |seconds| {
        format!("about {seconds:.0} s of writes")
    });
    Check::pass(
        code,
        format!(
            "Every node should come back by IST: the others keep {window}, a node is expected to be away for {away:.0} s."
        ),
    )
}

/// How long all writes stall when a node comes back; see `timers` for the reasons.
fn join_stall(subject: &Subject) -> Check {
    let code = "join-stall";
    let known: Option<Vec<f64>> =
        subject.answering_nodes().map(|(_, node)| max_join_stall_seconds(&node.provider_options)).collect();
    let Some(own) = known.and_then(|stalls| stalls.into_iter().reduce(f64::max)) else {
        return Check::warn(
            code,
            "The group communication's timers could not be read; expect writes to stall for up to 3.5 s when a node comes back.",
        );
    };
    if own <= MIN_JOIN_STALL_SECONDS {
        return Check::pass(
            code,
            format!(
                "Writes stall for {QUICK_JOIN_STALL} each time that a node comes back, the least that the provider allows."
            ),
        );
    }
    let evicts = subject.answering_nodes().any(|(_, node)| has_auto_evict(&node.provider_options));
    let around = subject.around;
    if around.quick_timers && around.start_takes_join_options && !evicts {
        return Check::pass(
            code,
            format!(
                "Writes stall for {QUICK_JOIN_STALL} each time that a node comes back: until the run ends every node has shorter group communication timers ([upgrade] quick_timers); with its own it would be {own:.1} s."
            ),
        );
    }
    let advice = if evicts {
        "evs.auto_evict is set, so the run leaves the timers alone".to_owned()
    } else if around.quick_timers {
        format!(
            "The run shortens the timers of the running nodes; for the returning one give [upgrade] start its {{join_options}}, or put {JOIN_OPTIONS} into wsrep_provider_options of every node: then it is {QUICK_JOIN_STALL}"
        )
    } else {
        format!(
            "With [upgrade] quick_timers and {{join_options}} in start, or with {JOIN_OPTIONS} in wsrep_provider_options of every node, it is {QUICK_JOIN_STALL}"
        )
    };
    Check::warn(
        code,
        format!("All writes stall for up to about {own:.1} s each time that a node comes back. {advice}."),
    )
}

fn quorum(subject: &Subject) -> Check {
    let code = "quorum";
    let serving = subject.nodes.len().saturating_sub(1);
    if serving < subject.around.min_serving {
        return Check::fail(
            code,
            format!(
                "With one node away {serving} would serve, and the policy wants {} ([policy] min_serving).",
                subject.around.min_serving
            ),
        );
    }
    let is_on = |node: &NodeFacts, name: &str| node.provider_options.get(name).is_some_and(|value| !is_off(value));
    let risky =
        subject.answering_nodes().any(|(_, node)| is_on(node, "pc.ignore_sb") || is_on(node, "pc.ignore_quorum"));
    if risky {
        return Check::fail(
            code,
            "pc.ignore_sb or pc.ignore_quorum is set: a lost link would split the cluster in two.",
        )
        .acceptable();
    }
    let half_done = &subject.around.half_done;
    let away = half_done.iter().filter(|name| seen_node(subject.nodes, name).is_none());
    votes::check(subject.nodes, subject.pending, &away.cloned().collect::<Vec<_>>())
}

fn balancer(subject: &Subject) -> Check {
    let code = "no-balancer";
    if !subject.around.balancer_trouble.is_empty() {
        return Check::fail("load-balancer", subject.around.balancer_trouble.join(" "));
    }
    // An heir that loses `read_only` in an earlier turn can take the writes, although today's trial of the drain has failed.
    let is_refused = |(turn, node): (usize, &String)| {
        let Undrainable { why, heirs } = subject.around.undrainable.get(node)?;
        let will_be_writable = |heir: &String| {
            let changes = subject.around.next_starts.get(heir).into_iter().flat_map(|next| &next.changes);
            subject.pending[..turn].contains(heir) && changes.into_iter().any(|change| change.loses_read_only())
        };
        (heirs.is_empty() || !heirs.iter().all(will_be_writable)).then(|| (node.clone(), why))
    };
    if let Some((node, why)) = subject.pending.iter().enumerate().find_map(is_refused) {
        let text = format!(
            "The run would stop at {node}. {why} Take the other nodes first, with `--only`: a restart undoes SET GLOBAL."
        );
        return Check::fail("load-balancer", text);
    }
    if !subject.around.has_balancer {
        return Check::fail(
            code,
            "No load balancer is configured, so clients of a node that stops will see errors. Configure [[balancer]], \
             or accept that.",
        )
        .acceptable();
    }
    Check::pass("load-balancer", "Every load balancer answers and knows every node.")
}

/// The master comes last, and its move is the certain one.
fn moved_sessions(subject: &Subject) -> Option<Check> {
    let cause = subject.pending.iter().rev().find_map(|node| subject.around.moves_sessions.get(node))?;
    Some(Check::fail(Risk::SessionStateLost.code(), cause).acceptable())
}

fn dropped_donors(subject: &Subject) -> Option<Check> {
    let balancer = subject.around.drops_donors.as_ref().filter(|_| !subject.pending.is_empty())?;
    let text = format!(
        "While a node joins again, another one is its donor, and {balancer} closes the sessions there. It keeps them if the nodes have \
         wsrep_sst_method=mariabackup, and its monitor has available_when_donor=true."
    );
    Some(Check::fail(Risk::DonorDropped.code(), text).acceptable())
}

/// Says why the nodes do not go in the order that the operator has given.
fn order(subject: &Subject) -> Option<Check> {
    let (wanted, pending) = (&subject.around.order, subject.pending);
    let is_kept = wanted.iter().filter(|node| pending.contains(node)).zip(pending).all(|(wanted, next)| wanted == next);
    let why = "A node that was left half-way comes first, then the canary. One that a load balancer cannot let go of comes last.";
    (!is_kept).then(|| Check::warn("order", format!("The order is {}. {why}", pending.join(", "))))
}

fn lost_commands(subject: &Subject) -> Option<Check> {
    let of_node = |node: &String| Some(format!("{node}: {}.", subject.around.lost_commands.get(node)?));
    let lost = Vec::from_iter(subject.pending.iter().filter_map(of_node));
    let text = format!("{} That is safe if nothing calls them.", lost.join(" "));
    (!lost.is_empty()).then(|| Check::fail(Risk::LostCommands.code(), text).acceptable())
}

/// A node that a balancer sends nothing to is left like that, and does not serve after its turn either. It may be one
/// of those that have to serve while another is away; the run would find that in the middle.
fn in_service(subject: &Subject) -> Check {
    let code = "in-service";
    let around = subject.around;
    if !around.balancer_trouble.is_empty() {
        return Check::unseen(code, "It is unknown to which nodes the load balancers send sessions.");
    }
    // By balancer, without those that an earlier run has taken out and that come back first.
    let mut out: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    for (node, balancers) in around.out_of_service.iter().filter(|(node, _)| !around.half_done.contains(node)) {
        for balancer in balancers {
            out.entry(balancer).or_default().insert(node);
        }
    }
    if out.is_empty() {
        return Check::pass(code, "No load balancer keeps sessions from a node.");
    }
    let unserved: Vec<String> = out
        .iter()
        .map(|(balancer, nodes)| format!("{balancer} to {}", nodes.iter().copied().collect::<Vec<_>>().join(", ")))
        .collect();
    let unserved = format!("No sessions are sent by {}.", unserved.join(", nor by "));
    for (balancer, nodes) in &out {
        for away in subject.pending {
            let serves = |node: &&NodeObservation| node.node != *away && !nodes.contains(node.node.as_str());
            let serving = subject.nodes.iter().filter(serves).count();
            if serving < around.min_serving {
                return Check::fail(
                    code,
                    format!(
                        "{unserved} While {away} is drained, {balancer} would have {serving} left, and the policy wants {} ([policy] min_serving).",
                        around.min_serving
                    ),
                );
            }
        }
    }
    Check::warn(code, format!("{unserved} The run restores the state that it finds, so this stays so."))
}

fn osu_method(subject: &Subject) -> Check {
    let code = "osu-method";
    let lost = osu_method_findings(subject.nodes);
    if lost.is_empty() {
        return Check::pass(code, "The global wsrep_OSU_method is TOI on every node.");
    }
    Check::fail(code, sentences(&lost)).acceptable()
}

fn no_open_run(subject: &Subject) -> Check {
    let code = "no-open-run";
    match &subject.around.open_run {
        Ok(None) => Check::pass(code, "No schema change and no other upgrade is in progress."),
        Ok(Some(run)) => Check::fail(code, run.clone()),
        Err(why) => Check::unseen(code, format!("It is unknown whether a run is in progress: {why}")),
    }
}

fn hosts_reachable(subject: &Subject) -> Check {
    let code = "hosts";
    let trouble: Vec<String> =
        subject.around.host_trouble.iter().map(|(node, what)| format!("{node}: {what}")).collect();
    if trouble.is_empty() {
        Check::pass(code, "Commands reach every node's host.")
    } else {
        Check::unseen(code, format!("Commands do not reach every host. {}", trouble.join(" ")))
    }
}

/// Whether commands for a node reach the host that its server runs on: with the hosts mixed up one node would be
/// drained and another one's server stopped.
fn hosts_match_nodes(subject: &Subject) -> Check {
    let code = "host-is-the-nodes";
    let same = |a: &str, b: &str| {
        let short = |name: &str| name.split('.').next().unwrap_or_default().to_ascii_lowercase();
        short(a) == short(b)
    };
    let mut other = Vec::new();
    let mut unseen = Vec::new();
    for (name, node) in subject.answering_nodes() {
        match (node.global("hostname"), subject.around.host_names.get(name)) {
            (Some(server), Some(host)) if same(server, host) => {}
            (Some(server), Some(host)) => {
                other.push(format!("the server of {name} runs on {server}, and commands for it run on {host}"));
            }
            _ => unseen.push(name),
        }
    }
    if !other.is_empty() {
        return Check::fail(
            code,
            format!("Commands reach the wrong host: {}. Look at [upgrade] hosts.", other.join("; ")),
        )
        .acceptable();
    }
    if !unseen.is_empty() {
        return Check::warn(
            code,
            format!("It is unknown whether commands reach the node's own host for {}.", unseen.join(", ")),
        );
    }
    Check::pass(code, "By their names, commands reach the hosts that the servers run on.")
}

fn disk(subject: &Subject) -> Check {
    const WARN_BELOW_FREE_BYTES: u64 = 1 << 30;
    const FAIL_BELOW_FREE_BYTES: u64 = 100 << 20;
    let code = "disk-space";
    let free = &subject.around.free_bytes;
    let mib = |bytes: u64| bytes >> 20;
    let tight: Vec<String> = free
        .iter()
        .filter(|(_, bytes)| **bytes < WARN_BELOW_FREE_BYTES)
        .map(|(node, bytes)| format!("{node} has {} MiB left for its data", mib(*bytes)))
        .collect();
    if free.values().any(|bytes| *bytes < FAIL_BELOW_FREE_BYTES) {
        return Check::fail(code, format!("{}. A new server may not start there.", tight.join("; "))).acceptable();
    }
    if !tight.is_empty() {
        return Check::warn(code, format!("{}.", tight.join("; ")));
    }
    if free.len() < subject.nodes.len() {
        return Check::warn(code, "Free disk space could not be read on every host.");
    }
    Check::pass(code, "Every node has room for its data.")
}

fn backup(subject: &Subject) -> Check {
    let code = "backup";
    let around = subject.around;
    let hours = |seconds: u64| format!("{:.1} hours", seconds as f64 / 3600.0);
    // Once the first node is in the next series, only a backup leads back.
    let leaves_series = |(_, node): (&str, &NodeFacts)| {
        matches!(jump(node.version, subject.target.version), Jump::Series | Jump::TooFar)
    };
    match &around.backup_age {
        Some(Ok(age)) if *age <= around.backup_max_age => {
            Check::pass(code, format!("The last backup is {} old.", hours(*age)))
        }
        _ if around.takes_backup => Check::pass(code, "No recent backup is known, so `take_backup` runs first."),
        None if subject.pending().count() == subject.nodes.len() && subject.pending().any(leaves_series) => {
            let text =
                "An upgrade to another series has no rollback, and no backup is known: `[upgrade] backup` is not set.";
            Check::fail(code, text).acceptable()
        }
        None => Check::warn(code, "Backup age unknown: `[upgrade] backup` is not set."),
        Some(Err(why)) => {
            Check::unseen(code, format!("The age of the last backup could not be read: {why}")).acceptable()
        }
        Some(Ok(age)) => Check::fail(
            code,
            format!(
                "The last backup is {} old, and may be {} at most ([upgrade] backup_max_age).",
                hours(*age),
                hours(around.backup_max_age)
            ),
        )
        .acceptable(),
    }
}
