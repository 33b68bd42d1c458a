//! `schema status` for people and for programs, and what in it does not fit together.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use jiff::Timestamp;
use serde::Serialize;
use serde_json::{Value, json};

use super::Style;
use super::grid::Grid;
use super::printable;
use super::style::count;
use crate::ddl::Kept;
use crate::plan::RevertibleSwap;
use crate::plan::check::{Finding, Verdict};
use crate::plan::facts::{
    Blocker, NodeFacts, NodeObservation, NodeState, Seen, format_node_groups, nodes_by, seen_nodes, unseen_nodes,
};
use crate::plan::facts::{Definer, ScarceIds};
use crate::plan::known_problems::KnownProblem;
use crate::plan::setup_notes::admit_command;
use crate::quirk::Quirk;
use crate::run::OpenRun;
use crate::run::hang::{Hang, stopped_purge};
use crate::sql::TableName;
use crate::text::{first_few, shell_word, thousands};
use crate::verify::Leftover;

/// Everything that was seen at one moment.
#[derive(Clone, Debug)]
pub struct Status {
    /// DDL that is stuck. The tables are not looked at then.
    pub hang: Option<Hang>,
    /// Every configured node.
    pub nodes: Vec<NodeObservation>,
    /// Every configured balancer, in order.
    pub balancers: Vec<BalancerStatus>,
    /// The run that is open, as the journal has it; the reason when the journal could not be read.
    pub run: Seen<Option<OpenRun>>,
    /// What was dropped and is kept; the reason where no node answered.
    pub kept: Seen<Vec<Kept>>,
    /// The swaps whose old tables are kept, each with a sentence on why it cannot be swapped back, if so.
    pub revertible_swaps: Vec<(RevertibleSwap, Option<String>)>,
    /// The tables with triggers of an earlier release, past which a cached statement can write.
    pub unsafe_triggers: Vec<TableName>,
    /// What runs have left, and no open run needs.
    pub leftovers: Vec<Leftover>,
    pub scarce_ids: Vec<ScarceIds>,
    pub definers: Vec<Definer>,
    /// What every plan on this cluster would warn of.
    pub setup_notes: Vec<String>,
    pub known_problems: Vec<KnownProblem>,
    /// The nodes whose purge has stopped.
    pub stopped_purge: Vec<String>,
    /// The nodes that `--gone-node` has taken out of the balancers.
    pub kept_out: Vec<String>,
    /// What a run has switched off on the servers, and not on again.
    pub left_off: Vec<String>,
    /// When all that was seen.
    pub at: Timestamp,
}

#[derive(Clone, Debug, Serialize)]
pub struct BalancerStatus {
    pub name: String,
    /// Why the balancer could not be asked.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
    /// What the balancer says about each node behind it.
    pub nodes: BTreeMap<String, NodeInBalancer>,
    /// What a person should know about the balancer.
    pub notes: Vec<String>,
}

/// What a balancer says about a node.
#[derive(Clone, Debug, Serialize)]
pub struct NodeInBalancer {
    /// `serving`, `backup`, `draining`, `maintenance`, `down`, `unknown`.
    pub standing: String,
    /// Whether new sessions go there.
    pub usable: bool,
    /// Sessions now, where the balancer counts them.
    pub sessions: Option<u64>,
    /// The balancer's own words for the node's state, place by place.
    pub places: Vec<String>,
}

impl Status {
    /// Whether everything configured was seen, and no node is stuck or refuses statements.
    pub(crate) fn is_complete(&self) -> bool {
        self.nodes.iter().all(|node| node.facts.as_ref().is_ok_and(|facts| facts.ready))
            && self.balancers.iter().all(|balancer| balancer.error.is_none())
            && self.run.is_ok()
            && self.hang.is_none()
            && self.stopped_purge.is_empty()
    }

    fn is_stuck(&self, node: &str) -> bool {
        self.hang.as_ref().is_some_and(|hang| hang.stuck_node(node).is_some())
    }

    fn seen(&self) -> impl Iterator<Item = (&str, &NodeFacts)> {
        seen_nodes(&self.nodes)
    }

    /// What does not fit together, one sentence each, worst first.
    pub fn contradictions(&self) -> Vec<String> {
        let mut found = Vec::from_iter(self.stopped_purge.iter().map(|node| stopped_purge(node)));
        for (name, _) in self.seen().filter(|(_, facts)| facts.state_comment.starts_with("Inconsistent")) {
            found.push(format!(
                "Node {name} is Inconsistent: it takes logins, and fails each statement. It may not end at SIGTERM, so \
                 kill and restart it there: `systemctl kill --signal=KILL mariadb; systemctl restart mariadb`. It then \
                 takes a full state transfer (SST)."
            ));
        }
        for name in &self.kept_out {
            found.push(format!(
                "`--gone-node` has taken {name} out of the load balancers. Once it is Synced, `{}` puts it back.",
                admit_command(name)
            ));
        }
        found.extend_from_slice(&self.left_off);
        self.add_node_differences(&mut found);
        for balancer in &self.balancers {
            self.add_balancer_mismatches(balancer, &mut found);
        }
        found.extend(Leftover::sentence(&self.leftovers));
        if matches!(self.run, Ok(None)) {
            for (name, facts) in self.seen() {
                if facts.desync_count > 0 {
                    found.push(format!(
                        "Node {name} is desynced ({} hold it so) and no run is open: a backup, an SST or IST, or a leftover.",
                        facts.desync_count
                    ));
                }
            }
        }
        found
    }

    /// What stands in the way of a schema change besides the checks of the nodes: an open run, and the balancers.
    pub(crate) fn obstacles(&self) -> Vec<Finding> {
        let finding = |check, saw: String, advice: &str| Finding::new(check, Verdict::Failed, saw, advice);
        let mut found = Vec::new();
        found.extend(self.hang.iter().map(|hang| finding("hang", hang.text(), "")));
        match &self.run {
            Ok(Some(run)) => found.push(finding("run", run.what(), run.resume_advice())),
            Ok(None) => {}
            Err(why) => found.push(finding("run", format!("Whether a run is open could not be seen: {why}."), "")),
        }
        for balancer in &self.balancers {
            let mut beside = Vec::new();
            self.add_balancer_mismatches(balancer, &mut beside);
            beside.extend(balancer.error.clone());
            found.extend(beside.into_iter().map(|saw| finding("balancer", saw, "")));
        }
        found
    }

    fn add_node_differences(&self, found: &mut Vec<String>) {
        let mut differ = |what: &str, value: &dyn Fn(&NodeFacts) -> String, advice: &str| {
            let values = nodes_by(&self.nodes, value);
            if values.len() > 1 {
                found.push(format!("{what} differs: {}. {advice}", format_node_groups(&values)));
            }
        };
        differ(
            "The cluster",
            &|facts| facts.cluster_uuid.clone(),
            "The nodes are not of one cluster, or one is out of it.",
        );
        differ(
            "The membership",
            &|facts| format!("{} members", facts.cluster_size),
            "The cluster is split or re-forming.",
        );
        differ("The server's version", &|facts| facts.version_text.clone(), "A rolling upgrade is under way.");
        differ("The provider's version", &|facts| facts.provider_version.clone(), "A rolling upgrade is under way.");
        for name in ["wsrep_osu_method", "slave_type_conversions", "sql_mode", "innodb_instant_alter_column_allowed"] {
            differ(
                name,
                &|facts| facts.global(name).unwrap_or("not there").to_owned(),
                "Set it to the same value on all nodes.",
            );
        }
        let mut members: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for (name, facts) in self.seen() {
            if !facts.member_uuid.is_empty() {
                members.entry(&facts.member_uuid).or_default().push(name);
            }
            if facts.cluster_status != "Primary" {
                found.push(format!("Node {name} is not in the primary component ({}).", facts.cluster_status));
            }
            if facts.global("wsrep_osu_method").is_some_and(|method| !method.eq_ignore_ascii_case("TOI")) {
                found.push(format!("GLOBAL wsrep_OSU_method is not TOI on node {name}: DDL stays on that node alone."));
            }
        }
        for names in members.values().filter(|names| names.len() > 1) {
            found.push(format!("{} are one and the same node.", names.join(" and ")));
        }
        for (name, facts) in self.seen() {
            let nameless = |blocker: &&Blocker| blocker.thread_id.is_none() && blocker.table.is_none();
            if self.hang.is_none()
                && let Some(stuck) = facts.blockers.iter().flatten().find(nameless)
            {
                found.push(format!(
                    "On node {name} {} holds {}. Commits on it hang, and soon those of the whole cluster, although it \
                     reports {}. Find the session on that node (LOCK TABLES, most likely), and \
                     end it.",
                    stuck.who, stuck.what, facts.state_comment
                ));
            }
        }
        let configured = self.nodes.len() as u64;
        if let Some((name, facts)) = self.seen().find(|(_, facts)| facts.cluster_size > configured) {
            found.push(format!(
                "The cluster has {} members (node {name} says), and the configuration names {configured} nodes: {}.",
                facts.cluster_size,
                facts.members.join(", ")
            ));
        }
    }

    fn add_balancer_mismatches(&self, balancer: &BalancerStatus, found: &mut Vec<String>) {
        if balancer.error.is_some() {
            return;
        }
        for node in &self.nodes {
            let Some(standing) = balancer.nodes.get(&node.node) else {
                found.push(format!("Node {} is not in balancer {}.", node.node, balancer.name));
                continue;
            };
            let healthy = node.facts.as_ref().is_ok_and(|facts| facts.ready && facts.state == NodeState::Synced);
            let state = node.facts.as_ref().map_or("unreachable from here", |facts| facts.state_comment.as_str());
            if standing.usable && !healthy {
                found.push(format!(
                    "Balancer {} sends sessions to node {}, which is {state}.",
                    balancer.name, node.node
                ));
            }
            // What a run has taken out is reported with the run.
            let taken = matches!(&self.run, Ok(Some(run)) if run.out_of_service.contains(&node.node));
            if !standing.usable && healthy && !taken {
                found.push(format!(
                    "Node {} is {state}, and balancer {} does not send it sessions ({}).",
                    node.node, balancer.name, standing.standing
                ));
            }
        }
    }
}

pub fn human(status: &Status, style: Style) -> String {
    let mut out = String::new();
    if let Some(hang) = &status.hang {
        let _ = writeln!(out, "{}\n", super::run::hang(hang, style));
    }
    match &status.run {
        // The usual advice, to wait or to resume, does not hold in a hang.
        Ok(Some(run)) if status.hang.is_some() => {
            let _ = writeln!(out, "{}\n", style.warn(&run.what()));
        }
        Ok(Some(run)) => out.push_str(&super::run::open(run, style)),
        _ => {}
    }
    if let Some((_, facts)) = status.seen().next() {
        let seen = status.seen().count();
        let _ = writeln!(
            out,
            "Cluster {}: {}, {} members, {seen} of {} nodes seen. MariaDB {}, Galera {}.",
            facts.cluster_uuid,
            facts.cluster_status,
            facts.cluster_size,
            status.nodes.len(),
            facts.version,
            facts.provider_version
        );
    } else {
        let _ = writeln!(out, "{}", style.bad("No node could be seen."));
    }
    let fixed = ["node", "address", "state", "writes/s", "queue", "paused", "clients"];
    let mut page =
        Grid::new(fixed.into_iter().chain(status.balancers.iter().map(|one| heading(one, status)))).with_prose(1);
    for node in &status.nodes {
        let mut row = vec![node.node.clone(), node.address.clone()];
        match &node.facts {
            Ok(facts) => row.extend([
                if status.is_stuck(&node.node) { style.bad("stuck") } else { state(facts, style) },
                format!("{:.0}", facts.rates.replicated),
                facts.recv_queue.to_string(),
                format!("{:.0} %", facts.rates.flow_control_paused * 100.0),
                facts.client_sessions.as_ref().map_or_else(|_| "?".to_owned(), u64::to_string),
            ]),
            Err(_) => row.extend([style.bad("not seen"), "?".into(), "?".into(), "?".into(), "?".into()]),
        }
        for balancer in &status.balancers {
            row.push(match (&balancer.error, balancer.nodes.get(&node.node)) {
                (Some(_), _) => "?".to_owned(),
                (None, None) => "not there".to_owned(),
                (None, Some(standing)) => match standing.sessions {
                    Some(sessions) => format!("{}, {}", standing.standing, count(sessions, "session")),
                    None => standing.standing.clone(),
                },
            });
        }
        page.add_row(row);
    }
    out.push_str(&page.render(style));
    for (names, why) in unseen_nodes(&status.nodes) {
        let _ = writeln!(out, "{} {names}: {why}", style.bad("not seen:"));
    }
    for balancer in &status.balancers {
        if let Some(error) = &balancer.error {
            let _ = writeln!(out, "{} balancer {}: {error}", style.bad("not seen:"), balancer.name);
        }
        for note in &balancer.notes {
            let _ = writeln!(out, "{} {note}", style.dim("note:"));
        }
    }
    match &status.run {
        Ok(None) => {
            let _ = writeln!(out, "No run is open.");
        }
        Ok(Some(run)) => {
            let step = run.last_step.as_ref().filter(|step| *step != "end");
            let step = step.map_or_else(String::new, |step| format!("; last step: {step}"));
            let started = run.started.split('.').next().unwrap_or_default();
            let _ = writeln!(out, "Run {} has begun at {started} UTC{step}.", run.run);
            out.extend(run.standing.iter().map(|standing| super::run::standing(standing, style)));
        }
        // Where no node answers, the journal cannot be read either.
        Err(_) if status.seen().next().is_none() => {}
        Err(why) => {
            let _ = writeln!(out, "{} the journal: {why}", style.bad("not seen:"));
        }
    }
    match &status.kept {
        Ok(kept) if kept.is_empty() => {}
        Ok(kept) => out.push_str(&super::keep_dropped::human(kept, status.at, style)),
        Err(_) if status.seen().next().is_none() => {}
        Err(why) => {
            let _ = writeln!(out, "{} what was dropped and is kept: {why}", style.bad("not seen:"));
        }
    }
    for table in &status.unsafe_triggers {
        let text = format!(
            "{table} has triggers of an earlier release, which can miss the writes of prepared statements. The next \
             `schema resume`, `apply` or `revert` replaces them, and compares the rows before a swap or a drop."
        );
        let _ = writeln!(out, "{} {}", style.warn("!"), printable(&text));
    }
    for (swap, obstacle) in &status.revertible_swaps {
        let _ = writeln!(out, "{}", revertible_swap(swap, obstacle.as_deref(), style));
    }
    for contradiction in status.contradictions() {
        let _ = writeln!(out, "{} {contradiction}", style.warn("!"));
    }
    for ScarceIds { table, column, next, largest, rows_left, migration } in &status.scarce_ids {
        let (percent, rows) = (next.min(largest) * 100 / largest, thousands(rows_left));
        let text = format!(
            "{table}.{column} has used {percent} % of its values. About {rows} more rows fit, because the nodes take turns with \
             the numbers. Widen it with this migration: {migration}"
        );
        let _ = writeln!(out, "{} {}", style.warn("!"), printable(&text));
    }
    for definer in &status.definers {
        let _ = writeln!(out, "{}", definer_note(definer, style));
    }
    out
}

/// What is the same at every look: the servers' known bugs, and what plans cannot see. Unless the `whole` is wanted, these
/// are only counted, except a bug that is known to affect this cluster.
pub(crate) fn permanent_notes(status: &Status, whole: bool, style: Style) -> String {
    let (mut notes, mut others) = (Vec::new(), Vec::new());
    for problem in &status.known_problems {
        let bug = format!("Server bug {}, on {}: {}", problem.name(), problem.nodes.join(", "), problem.text);
        if problem.id != Quirk::ToiKillsPurge.id() {
            others.push(bug);
        } else if status.seen().any(|(_, facts)| facts.purge_can_stop) {
            notes.push(format!("{bug} This cluster has such a table. `schema apply` pauses purge for its own DDL."));
        } else {
            others.push(format!("{bug} No such table was seen in this cluster."));
        }
    }
    others.extend(status.setup_notes.iter().cloned());
    if whole {
        notes.append(&mut others);
    } else if !others.is_empty() {
        notes.push(format!("`schema status -v` has {} on server bugs and the setup.", count(others.len(), "note")));
    }
    String::from_iter(notes.iter().map(|note| format!("{} {note}\n", style.dim("note:"))))
}

fn definer_note(Definer { account, missing, objects }: &Definer, style: Style) -> String {
    let (mark, effect) = if *missing {
        (
            style.warn("!"),
            "That account does not exist, so statements that use them fail with error 1449. Create it again.",
        )
    } else {
        (style.dim("note:"), "Give them another definer before you drop that account.")
    };
    format!("{mark} {}", printable(&format!("These have the definer {account}: {}. {effect}", first_few(objects))))
}

/// A line on the old tables of a swap. Each write costs a second one until they are dropped, so useless ones are a warning.
fn revertible_swap(swap: &RevertibleSwap, obstacle: Option<&str>, style: Style) -> String {
    let (run, names, until) = (&swap.id.run, swap.names(), &swap.until);
    let purge = swap.tables.first().map(|old| shell_word(&old.back.table.to_string())).unwrap_or_default();
    if let Some(why) = &swap.fault {
        let text = format!("Writes to {names} fail. {why} `schema purge {purge}` drops the old table, and ends that.");
        return format!("{} {}", style.warn("!"), printable(&text));
    }
    let text = match obstacle {
        _ if swap.is_swapped_back => {
            let text =
                format!("A revert has replaced {names}. The replaced table waits for `schema purge`, or the next run.");
            return printable(&text).into_owned();
        }
        _ if swap.is_gone => format!(
            "The old table of {names} is gone, as after a restore. `schema purge` or the next run removes what is left of it."
        ),
        _ if swap.has_expired => format!(
            "The old table of {names} has expired, and is still there. `schema purge` or the next run drops it."
        ),
        Some(why) => {
            format!("The old table of {names} can no longer be swapped back. {why} `schema purge {purge}` drops it.")
        }
        None => {
            let way_back = match &swap.unseen {
                Some(why) => format!("Whether it can be swapped back is unknown now. {why}"),
                None => format!("`schema revert {run}` swaps it back."),
            };
            let text = format!("The old table of {names} is kept until {until} UTC. {way_back}");
            return printable(&text).into_owned();
        }
    };
    format!("{} {}", style.warn("!"), printable(&text))
}

/// A balancer's kind, which is the first word of its name; the whole name where there are several of that kind.
fn heading<'a>(balancer: &'a BalancerStatus, status: &'a Status) -> &'a str {
    let kind = |one: &'a BalancerStatus| one.name.split(' ').next().unwrap_or_default();
    let alike = status.balancers.iter().filter(|other| kind(other) == kind(balancer)).count();
    if alike > 1 { &balancer.name } else { kind(balancer) }
}

fn state(facts: &NodeFacts, style: Style) -> String {
    let mut text = facts.state_comment.clone();
    if facts.cluster_status != "Primary" {
        text = format!("{} ({text})", facts.cluster_status);
    } else if facts.desync_count > 0 && facts.state == NodeState::Synced {
        text.push_str(", desync");
    }
    if facts.is_on("read_only") {
        text.push_str(", read_only");
    }
    if facts.ready && facts.state == NodeState::Synced { style.good(&text) } else { style.warn(&text) }
}

pub fn json(status: &Status) -> Value {
    let cluster = status.seen().next().map(|(_, facts)| {
        json!({
            "uuid": facts.cluster_uuid,
            "status": facts.cluster_status,
            "size": facts.cluster_size,
            "weight": facts.cluster_weight,
            "server_version": facts.version_text,
            "provider_version": facts.provider_version,
        })
    });
    let nodes: Vec<Value> = status
        .nodes
        .iter()
        .map(|node| match &node.facts {
            Ok(facts) => json!({"node": node.node, "address": node.address, "seen": true, "facts": facts}),
            Err(why) => json!({"node": node.node, "address": node.address, "seen": false, "why": why.why}),
        })
        .collect();
    let old_tables = status.revertible_swaps.iter().map(|(swap, obstacle)| {
        let tables: Vec<String> = swap.tables.iter().map(|old| old.back.table.to_string()).collect();
        json!({
            "run": swap.id.run, "tables": tables, "until": swap.until, "expired": swap.has_expired,
            "obstacle": obstacle, "fault": swap.fault, "unseen": swap.unseen,
        })
    });
    json!({
        "v": 1,
        "complete": status.is_complete(),
        "hang": status.hang,
        "cluster": cluster,
        "nodes": nodes,
        "balancers": status.balancers,
        "run": status.run.as_ref().ok().and_then(Option::as_ref).map(OpenRun::json),
        "journal_error": status.run.as_ref().err().map(|why| &why.why),
        "kept": status.kept.as_ref().ok().map(|kept| super::keep_dropped::json(kept)),
        "old_tables": old_tables.collect::<Vec<_>>(),
        "unsafe_triggers": Vec::from_iter(status.unsafe_triggers.iter().map(ToString::to_string)),
        "leftovers": status.leftovers,
        "scarce_ids": status.scarce_ids,
        "definers": status.definers,
        "known_problems": status.known_problems,
        "stopped_purge": status.stopped_purge,
        "kept_out": status.kept_out,
        "contradictions": status.contradictions(),
    })
}
