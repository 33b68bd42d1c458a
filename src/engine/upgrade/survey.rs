//! Everything that an upgrade's plan looks at, gathered from the nodes, their hosts, the balancers and the journal.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::{Duration, SystemTime};

use serde::Deserialize;

use super::hosts::{Command, Hosts, LOSES_COMMANDS};
use super::{Options, observe, own_state};
use crate::balancer::{Absence, Fleet, Trouble};
use crate::cluster::facts::glance_all;
use crate::cluster::journal::{Journal, RunRow};
use crate::cluster::{ClusterError, Connector};
use crate::config::Settings;
use crate::consent::Consent;
use crate::engine::open_run;
use crate::engine::runtime::drain;
use crate::engine::runtime::signals::Stop;
use crate::engine::runtime::upgrade_record::UpgradeRecord;
use crate::engine::runtime::wait::Wait;
use crate::host::{Finished, Outcome, Shell, Template, Values, quote};
use crate::join::join_all;
use crate::plan::facts::{NodeObservation, seen_node, seen_nodes};
use crate::run::RunKind;
use crate::upgrade::{Entry, Packages, ProviderVersion, Surroundings, Target, Undrainable, UpgradePlan};

/// The time between the two observations from which rates are computed.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(2);

/// Marks the host name in a command's output, to which a login shell may add text of its own.
const HOST_NAME_MARKER: &str = "schema-host=";

pub(super) struct Survey {
    pub(super) nodes: Vec<NodeObservation>,
    pub(super) around: Surroundings,
    /// The newest upgrade that the journal knows, open or not.
    pub(super) last_upgrade: Option<RunRow>,
    /// The journal record of the newest upgrade.
    pub(super) record: Vec<Entry>,
    /// The plan that the newest upgrade followed last.
    pub(super) last_plan: Option<UpgradePlan>,
}

/// Gathers the facts for an upgrade plan from nodes, hosts, balancers and the journal. Reads only.
pub(super) async fn gather(
    settings: &Settings,
    connector: &Connector,
    fleet: &Fleet,
    hosts: &Hosts,
    options: &Options,
) -> Survey {
    let installs = !options.restart || options.provider;
    connector.report_wait("looking at the nodes, their hosts and the load balancers");
    let (nodes, configured, runs, open_run) = tokio::join!(
        observe_with_rates(connector),
        observe::configured_variables(connector),
        runs(settings, connector),
        open_run(connector, settings),
    );
    let (host, (balancers, backup_age)) = tokio::join!(look_at_hosts(hosts, &nodes, installs), async {
        (balancers(connector, settings, fleet, &nodes).await, backup_age(settings).await)
    });
    let answering = connector.nodes().iter().filter(|node| seen_node(&nodes, &node.name).is_some());
    let looks = answering.map(|node| async { (node.name.clone(), observe::next_start(connector, hosts, node).await) });
    let next_starts = BTreeMap::from_iter(join_all(looks).await);
    let roles = connector.nodes().iter().zip(connector.observe_all(own_state::roles).await);
    let roles = roles.map(|(node, roles)| (node.name.clone(), roles.map_err(|error| error.to_string()))).collect();
    let unit_drops_options =
        !hosts.is_configured(Command::Start) && next_starts.values().any(|it| it.ignores_join_options);
    let mut boots = BTreeMap::new();
    if options.reboot {
        for node in &nodes {
            boots.insert(node.node.clone(), hosts.read_boot(&node.node).await);
        }
    }
    let Runs { runs, record, last_plan } = runs;
    // A rollback refers to the last upgrade that installed something, so skip finished restarts.
    let counts = |run: &RunRow| {
        run.is_open() || run.plan["target"]["restart"] != true || run.plan["target"]["provider"].is_string()
    };
    let last_upgrade = runs.into_iter().find(|run| run.kind == RunKind::Upgrade && counts(run));
    let plan: Option<UpgradePlan> = last_upgrade.as_ref().and_then(|run| UpgradePlan::deserialize(&run.plan).ok());
    let earlier_provider = plan
        .iter()
        .flat_map(|plan| &plan.nodes)
        .filter_map(|node| Some((node.name.clone(), ProviderVersion::read(node.provider.as_deref()?)?)))
        .collect();
    let open_run = open_run
        .map(|open| open.map(|open| format!("{} {}", open.what(), open.resume_advice())))
        .map_err(|error| error.to_string());
    let around = Surroundings {
        backup_age,
        backup_max_age: settings.upgrade.backup_max_age.as_secs(),
        takes_backup: hosts.has(Command::TakeBackup),
        order: options.order.clone(),
        canary: options.canary.clone(),
        roles,
        lost_commands: BTreeMap::new(),
        open_run,
        has_balancer: fleet.why_consent_is_needed().is_none(),
        balancer_trouble: balancers.trouble,
        out_of_service: balancers.out_of_service,
        last: balancers.last,
        undrainable: balancers.undrainable,
        moves_sessions: balancers.moves_sessions,
        drops_donors: balancers.drops_donors,
        configured,
        host_trouble: host.trouble,
        host_names: host.names,
        offered: host.offered,
        available: host.available,
        inventory: Err("not checked".to_owned()),
        free_bytes: host.free_bytes,
        earlier_provider,
        half_done: Vec::new(),
        away_seconds: settings.upgrade.expected_away.as_secs_f64(),
        min_serving: settings.policy.min_serving,
        quick_timers: settings.upgrade.quick_timers,
        start_takes_join_options: hosts.start_takes_join_options() && !unit_drops_options,
        configures: hosts.is_configured(Command::Configure),
        has_own_install: !hosts.uses_packages(),
        next_starts,
        packages: host.packages,
        wants_newest: installs
            && !options.rollback
            && options.to.as_deref().is_none_or(|to| Target::parse(to).is_err()),
        boots,
        protocols: observe::protocols(connector).await,
        earlier_protocols: plan.map(|plan| plan.protocols).unwrap_or_default(),
        arbitrators: observe::arbitrators(connector).await,
    };
    Survey { nodes, around, last_upgrade, record, last_plan }
}

/// By node: the commands that no package of the target's series holds. Each host reads the packages in a temporary folder.
pub(super) async fn lost_commands(
    hosts: &Hosts,
    nodes: &[NodeObservation],
    target: &Target,
) -> BTreeMap<String, String> {
    let pending = seen_nodes(nodes)
        .filter(|(_, facts)| hosts.uses_packages() && facts.version.series() != target.version.series());
    let looks = pending.map(|(node, _)| async move {
        let proof = hosts.run_script_action(node, &["foresee", &target.text]).await;
        let said = proof.output.last().filter(|_| proof.outcome == LOSES_COMMANDS)?;
        Some((node.to_owned(), said.line.clone()))
    });
    join_all(looks).await.into_iter().flatten().collect()
}

/// Observes all nodes twice, to compute their rates.
async fn observe_with_rates(connector: &Connector) -> Vec<NodeObservation> {
    let earlier = glance_all(connector).await;
    let begun = tokio::time::Instant::now();
    Wait::new("a second reading", SAMPLE_INTERVAL, Stop::BY_DROP).sit_out().await;
    let mut now = glance_all(connector).await;
    observe::compute_rates(&mut now, &earlier, begun.elapsed());
    now
}

#[derive(Default)]
struct Runs {
    /// Newest first.
    runs: Vec<RunRow>,
    /// The journal record of the newest upgrade.
    record: Vec<Entry>,
    last_plan: Option<UpgradePlan>,
}

/// Reads the recent runs. Errors are ignored here, because the search for an open run reports them.
async fn runs(settings: &Settings, connector: &Connector) -> Runs {
    let mut journal = Journal::new(connector.clone(), &settings.journal.database);
    let read = read_runs(&mut journal).await;
    journal.close().await;
    read.unwrap_or_default()
}

async fn read_runs(journal: &mut Journal) -> Result<Runs, ClusterError> {
    let runs = journal.history(50).await?;
    let Some(run) = runs.iter().find(|run| run.kind == RunKind::Upgrade) else { return Ok(Runs::default()) };
    let UpgradeRecord { plan, entries } = UpgradeRecord::read(run, journal.last_entry(&run.id).await?.as_ref());
    Ok(Runs { runs, record: entries, last_plan: plan })
}

#[derive(Default)]
struct BalancerFacts {
    trouble: Vec<String>,
    out_of_service: BTreeMap<String, Vec<String>>,
    last: Vec<String>,
    undrainable: BTreeMap<String, Undrainable>,
    moves_sessions: BTreeMap<String, String>,
    drops_donors: Option<String>,
}

async fn balancers(
    connector: &Connector,
    settings: &Settings,
    fleet: &Fleet,
    nodes: &[NodeObservation],
) -> BalancerFacts {
    let mut facts = BalancerFacts::default();
    match fleet.check().await {
        Ok(views) => {
            for view in views {
                for node in nodes.iter().filter(|node| !view.serves(&node.node)) {
                    facts.out_of_service.entry(node.node.clone()).or_default().push(view.balancer.clone());
                }
                let mut methods = nodes.iter().filter_map(|node| node.facts.as_ref().ok()?.global("wsrep_sst_method"));
                if methods.any(|method| view.donors.are_dropped_with(method)) {
                    facts.drops_donors = Some(view.balancer);
                }
                facts.last.extend(view.last);
            }
        }
        Err(error) => facts.trouble.push(error.to_string()),
    }
    if facts.trouble.is_empty() {
        let lasting = Consent::NONE.and_site(&settings.policy.accept);
        for node in nodes.iter().map(|it| &it.node) {
            match drain::question_on_sessions(fleet, &lasting, node, Absence::Restart).await {
                Ok(question) => facts.moves_sessions.extend(question.map(|question| (node.clone(), question.cause))),
                Err(error) => facts.trouble.push(error.to_string()),
            }
        }
    }
    // A node that is out, as in a run that is resumed, would make the others' drains look impossible.
    if facts.trouble.is_empty() && facts.out_of_service.is_empty() {
        if let Err(error) = fleet.check_layouts().await {
            facts.trouble.push(error.with_hints());
            return facts;
        }
        for node in nodes.iter().map(|it| &it.node).filter(|node| !facts.last.contains(node)) {
            let trial = Box::pin(drain::trial(connector, settings, node, None)).await;
            if let Some(error) = trial.err().filter(|error| error.trouble == Trouble::Refused) {
                let moved = fleet.routes(node).await.into_iter().flatten().filter(|route| route.rests_on(node));
                let heirs = moved.flat_map(|route| route.without).collect();
                facts.undrainable.insert(node.clone(), Undrainable { why: error.with_hints(), heirs });
            }
        }
    }
    facts
}

#[derive(Default)]
struct HostFacts {
    trouble: BTreeMap<String, String>,
    names: BTreeMap<String, String>,
    offered: BTreeMap<String, String>,
    available: BTreeMap<String, Vec<Target>>,
    packages: BTreeMap<String, Packages>,
    free_bytes: BTreeMap<String, u64>,
}

async fn look_at_hosts(hosts: &Hosts, nodes: &[NodeObservation], installs: bool) -> HostFacts {
    let looks = nodes.iter().map(|node| async {
        let data = node.facts.as_ref().ok().and_then(|facts| facts.global("datadir")).unwrap_or("/var/lib/mysql");
        let disk = hosts
            .query_host(&node.node, format!("echo {HOST_NAME_MARKER}$(uname -n); df -Pk -- {}", quote(data)))
            .await;
        let (mut offered, mut listed) = (None, None);
        let is_reached = !matches!(disk.outcome, Outcome::NotReached(_));
        if is_reached && hosts.is_configured(Command::Offered) {
            offered = Some(hosts.run(&node.node, Command::Offered, |_| {}).await);
        }
        if is_reached && hosts.uses_packages() {
            listed = Some(hosts.versions(&node.node, installs).await);
        }
        (node.node.clone(), disk, offered, listed)
    });
    let mut facts = HostFacts::default();
    for (name, disk, offered, listed) in join_all(looks).await {
        if let Outcome::NotReached(_) | Outcome::TimedOut(_) = disk.outcome {
            facts.trouble.insert(name.clone(), format!("{}.", disk.why()));
        } else {
            let host = disk.stdout().lines().find_map(|line| line.strip_prefix(HOST_NAME_MARKER).map(str::to_owned));
            facts.names.extend(host.map(|host| (name.clone(), host)));
            facts.free_bytes.extend(free_bytes(&disk).map(|free| (name.clone(), free)));
        }
        match listed {
            Some(listed) if listed.succeeded() => {
                let text = listed.stdout();
                if offered.is_none() {
                    facts.available.insert(name.clone(), text.lines().flat_map(Target::parse).collect());
                }
                facts.packages.insert(name.clone(), packages(&text));
            }
            Some(listed) => {
                facts
                    .trouble
                    .insert(name.clone(), format!("its package manager could not be asked: {}.", listed.why()));
            }
            None => {}
        }
        match offered {
            Some(offered) if offered.succeeded() => {
                let text = offered.stdout();
                facts.offered.insert(name, text.trim().to_owned());
            }
            Some(offered) => {
                facts.trouble.insert(name, format!("the `offered` command failed: {}.", offered.why()));
            }
            None => {}
        }
    }
    facts
}

/// Reads what `host.sh versions` prints.
fn packages(text: &str) -> Packages {
    Packages {
        providers: text.lines().filter_map(|line| ProviderVersion::read(line.strip_prefix("provider=")?)).collect(),
        has_old_lists: text.lines().any(|line| line == "lists=old"),
        are_kept: text.lines().any(|line| line == "keeps=yes"),
    }
}

/// The fourth column of what `df -Pk` prints, in bytes.
fn free_bytes(df: &Finished) -> Option<u64> {
    let stdout = df.stdout();
    let kib: u64 = stdout.lines().last()?.split_whitespace().nth(3)?.parse().ok()?;
    kib.checked_mul(1024)
}

pub(super) async fn backup_age(settings: &Settings) -> Option<Result<u64, String>> {
    let upgrade = &settings.upgrade;
    if let Some(file) = &upgrade.backup_file {
        return Some(file_age(file));
    }
    if upgrade.backup.trim().is_empty() {
        return None;
    }
    let shell = Shell::parse("sh -c").ok()?;
    let command = Template::literal(upgrade.backup.clone());
    let here = Values { node: "", host: "localhost", version: "", join_options: "" };
    let finished = shell.run(&command, here, Duration::from_secs(60), |_| {}).await;
    if !finished.succeeded() {
        return Some(Err(format!("the `backup` command failed: {}.", finished.why())));
    }
    let text = finished.stdout();
    let made = parse_unix_time(text.trim()).ok_or_else(|| {
        format!(
            "`{}` is not a time. The `backup` command must print seconds since 1970, or 2026-01-31T02:00:00Z.",
            text.trim()
        )
    });
    Some(made.and_then(|made| age(jiff::Timestamp::now().as_second() - made)))
}

/// How many seconds a backup's time may lie in the future, because the backup host's clock may differ from ours.
const MAX_CLOCK_SKEW: i64 = 300;

/// An age in seconds. A moment that lies in the future is no proof of a backup.
fn age(seconds: i64) -> Result<u64, String> {
    if seconds < -MAX_CLOCK_SKEW {
        return Err(format!("its time is {} s in the future. Is a clock or a time zone wrong?", -seconds));
    }
    Ok(u64::try_from(seconds).unwrap_or(0))
}

fn file_age(file: &Path) -> Result<u64, String> {
    let read = std::fs::metadata(file).and_then(|meta| meta.modified());
    let modified = read.map_err(|error| format!("{}: {error}.", file.display()))?;
    let seconds = |time: Duration| i64::try_from(time.as_secs()).unwrap_or(i64::MAX);
    age(SystemTime::now().duration_since(modified).map_or_else(|future| -seconds(future.duration()), seconds))
}

/// Seconds since 1970 for a number, a time stamp with its zone, or a local date and time.
fn parse_unix_time(text: &str) -> Option<i64> {
    if let Ok(seconds) = text.parse::<i64>() {
        return Some(seconds);
    }
    if let Ok(stamp) = text.parse::<jiff::Timestamp>() {
        return Some(stamp.as_second());
    }
    let local: jiff::civil::DateTime = text.parse().ok()?;
    local.to_zoned_datetime(jiff::tz::TimeZone::system()).ok().map(|zoned| zoned.timestamp().as_second())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_the_times_that_backup_tools_write() {
        assert_eq!(parse_unix_time("1767225600"), Some(1_767_225_600));
        assert_eq!(parse_unix_time("2026-01-01T00:00:00Z"), Some(1_767_225_600));
        assert_eq!(parse_unix_time("2026-01-01 00:00:00+00:00"), Some(1_767_225_600));
        assert!(parse_unix_time("2026-01-01 00:00:00").is_some());
        assert_eq!(parse_unix_time("yesterday"), None);
    }

    #[test]
    fn a_backup_from_the_future_is_none() {
        assert_eq!((age(3600), age(0), age(-MAX_CLOCK_SKEW)), (Ok(3600), Ok(0), Ok(0)));
        assert!(age(-MAX_CLOCK_SKEW - 1).unwrap_err().contains("clock"));
        let file = tempfile::NamedTempFile::new().unwrap();
        assert!(file_age(file.path()).is_ok());
        file.as_file().set_modified(SystemTime::now() + Duration::from_secs(7200)).unwrap();
        assert!(file_age(file.path()).is_err());
    }
}
