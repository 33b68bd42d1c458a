//! Runs a rolling upgrade: carries out the steps of the state machine in `crate::upgrade` on the nodes and their hosts.
//!
//! The drain of a node that is out is looked at again before `start`, before `upgrade_tables` and whenever a run goes on. That
//! includes balancers and backends that were added to the configuration meanwhile. Each step after `join` first asks whether the
//! other nodes count the node (`membership.rs`).
//!
//! After `stop` the process must be gone. If the error log has the lines of this shutdown, they must include `Shutdown complete`.
//! The screen gets the last 20 lines of a command that fails, and everything with `-v`. A resumed run reboots no host twice.
//!
//! # Option files
//!
//! `inspect.sh` runs a server's own command line with `--help --verbose`, as the server's user. `upgrade/settings/next_start.rs`
//! compares that with the running values. The plan, the look before each drain, and the timers at the end all come from that one
//! reading. A node is not started, and its host not rebooted, if its files have lost `wsrep_on`, `wsrep_provider` or
//! `wsrep_cluster_address` since the stop.
//!
//! # Packages
//!
//! A package with the series in its name, such as `mariadb-server-10.6`, gives way to its successor; no other one is removed.
//! `--provider` installs the newest release which every host is offered. With apt the old packages are kept until the next
//! upgrade.
//!
//! MariaDB's server RPM refuses to replace one of another series or vendor. So the run removes `MariaDB-server` alone, and
//! installs the new one. Data, edited option files and drop-ins stay, and the unit stays enabled or disabled. If that is
//! interrupted, `resume` finishes it.
//!
//! The plan fetches the package lists; with apt, into a temporary copy. If that fails, it does not say "nothing to do", but exits
//! with 4.
//!
//! Before the first node stops, each host is tried: the package manager's lock and simulation, the disk, the download, and root's
//! login. The new server also reads the configuration, from unpacked packages, and must still find Galera's settings. If an
//! unpacked RPM does not run on the host, the run says so, and the configuration is read only after the stop.
//!
//! The packages' lists of files must prove that the host will hold:
//!
//! | what | otherwise |
//! |---|---|
//! | a server of that version, the provider, and the script of `wsrep_sst_method` | refused |
//! | each loaded plugin, and each compression library that a table or `innodb_compression_algorithm` needs | refused |
//! | each command that the replaced packages have today | the question `lost-commands` |
//!
//! If another package of that version holds what is missing, it is installed too: `mariadb-client-compat` for `mysqldump`, say,
//! or `mariadb-server-galera` for the scripts.
//!
//! # Timers and reboots
//!
//! With `quick_timers` the run sets `evs.join_retrans_period` and `evs.keepalive_period` to 0.1 s, and `{join_options}` does so
//! for the joiner. At the end a restarted node gets the timers of its option files, and any other node those that it had. A short
//! stall remains. Timers stay untouched where `evs.auto_evict` is set.
//!
//! An enabled unit starts with its host. A systemd drop-in gives that one start the run's shorter Galera timers, and removes
//! itself.

mod bundle;
mod drain;
mod final_watch;
mod forget;
mod hosts;
mod membership;
mod observe;
mod own_state;
mod prepare;
mod reboot;
mod restart;
mod runner;
mod schema_fingerprint;
mod shutdown;
mod site_commands;
mod spare;
mod status;
mod steps;
mod summary;
mod survey;
mod timers;

use std::pin::Pin;
use std::time::Duration;

use serde::Deserialize;
use serde_json::{Map, Value, json};

pub use forget::forget;
pub(crate) use status::{UpgradeStatus, status};

use super::runtime::active_run::ActiveRun;
use super::runtime::journal_writer::JournalWriter;
use super::runtime::open_run::{open_run, refuse_open};
use super::runtime::pacer::{self, Pacer};
use super::runtime::reporter::{Listener, report_without_run};
use super::runtime::upgrade_record::UpgradeRecord;
use crate::balancer::{Error, Fleet, FleetSaved};
use crate::cluster::facts::glance_all;
use crate::cluster::journal::{NewRun, RunRow};
use crate::cluster::{ClusterError, Connector};
use crate::config::{BalancerKind, Settings};
use crate::consent::{Consent, Risk, advice};
use crate::event::{Event, EventSink, UpgradeEvent};
use crate::failure::{ExitCode, Failure};
use crate::plan::check::{Finding, Verdict, faults, sentences};
use crate::plan::facts::seen_nodes;
use crate::run::pacing::{self, Pacing};
use crate::run::{Direction, OpenRun, Outcome, RunKind, RunState};
use crate::upgrade::{
    BALANCERS_NOTE_KEY, Entry, Machine, ProviderVersion, Step, Target, UpgradePlan, has_auto_evict, last_note,
    newest_provider, nodes_maybe_out_of_service, provider_to_restore,
};
use hosts::Hosts;
use runner::Runner;
use survey::Survey;

/// The options of the command line.
#[derive(Clone, Debug, Default)]
pub struct Options {
    pub to: Option<String>,
    pub rollback: bool,
    pub restart: bool,
    pub provider: bool,
    pub reboot: bool,
    pub only: Option<String>,
    pub order: Vec<String>,
    pub canary: Option<String>,
    pub accept: Consent,
    /// `--confirm-each`: how the operator is asked.
    pub confirm: Option<Confirm>,
    /// `--watch`. If a resumed run omits it, the original duration applies.
    pub watch: Option<Duration>,
    pub gone: Vec<String>,
    /// `--window`, `--hold-before` and `--max-replica-lag`, for a new run.
    pub pacing: Pacing,
    /// `--ignore-window`, for a resumed run.
    pub ignore_window: bool,
}

/// Asks the operator a question; `true` means yes. Must not block: the run holds its lease meanwhile.
pub type Confirm = fn(&str) -> Pin<Box<dyn Future<Output = bool>>>;

/// What every command of `schema upgrade` works with.
pub struct Upgrader<'a> {
    settings: &'a Settings,
    connector: Connector,
    fleet: Fleet,
    hosts: Hosts,
}

impl<'a> Upgrader<'a> {
    /// Parses the configured host commands and opens the balancers. Changes nothing.
    ///
    /// # Errors
    /// When the configuration cannot be used (exit 2), or the nodes are pods (exit 3).
    pub fn new(settings: &'a Settings, connector: Connector) -> Result<Self, Failure> {
        if settings.balancers.iter().any(|one| matches!(one.kind, BalancerKind::Kubernetes(_))) {
            return Err(Failure::refused(
                "On Kubernetes the operator or the chart owns the version. Nothing was changed.",
            )
            .hint("Change the image there. When all pods run it, compare the nodes.")
            .next("schema verify"));
        }
        let hosts = Hosts::new(settings, connector.nodes())?;
        let fleet = Fleet::open(&settings.balancers, connector.nodes(), settings.policy.min_serving)?;
        Ok(Self { settings, connector, fleet, hosts })
    }

    /// Makes the plan. Reads only.
    ///
    /// # Errors
    /// When the target is not known (exit 2), or nobody can be asked (exit 4).
    pub async fn plan(&mut self, options: &Options) -> Result<UpgradePlan, Failure> {
        let survey = self.survey(options).await?;
        self.plan_from(&survey, options).await
    }

    /// Findings on `--window` and `--max-replica-lag`: which maintenance window each node gets, and whether the replicas answer.
    ///
    /// # Errors
    /// When the window's time zone is unknown (exit 2).
    pub(crate) async fn pacing_findings(&self, plan: &UpgradePlan, pacing: &Pacing) -> Result<Vec<Finding>, Failure> {
        let away = self.settings.upgrade.expected_away.as_secs_f64();
        let steps: Vec<_> = plan.turns().iter().map(|turn| pacing::PacedStep::upgrade_of(&turn.node, away)).collect();
        pacer::findings(pacing, &steps, &self.connector).await
    }

    /// The run that is open, of whatever kind.
    pub(crate) async fn open_run(&self) -> Result<Option<OpenRun>, ClusterError> {
        open_run(&self.connector, self.settings).await
    }

    async fn survey(&mut self, options: &Options) -> Result<Survey, Failure> {
        if options.only.is_some() && !options.restart {
            return Err(Failure::usage(
                "`--only` needs `--restart` or `--reboot`: an upgrade takes every node. Use `--canary`.",
            ));
        }
        let names = Vec::from_iter(self.connector.nodes().iter().map(|node| node.name.as_str()));
        for (option, given) in
            [("only", options.only.as_slice()), ("canary", options.canary.as_slice()), ("order", &options.order)]
        {
            if let Some(unknown) = given.iter().find(|name| !names.contains(&name.as_str())) {
                return Err(Failure::usage(format!(
                    "--{option}: there is no node `{unknown}` among {}.",
                    names.join(", ")
                )));
            }
        }
        Ok(Box::pin(survey::gather(self.settings, &self.connector, &self.fleet, &self.hosts, options)).await)
    }

    async fn plan_from(&mut self, survey: &Survey, options: &Options) -> Result<UpgradePlan, Failure> {
        if seen_nodes(&survey.nodes).next().is_none() {
            let why = sentences(&faults(&survey.nodes, None));
            return Err(Failure::unobservable(format!("No node of the cluster answers. {why}")));
        }
        let brought = survey.last_upgrade.as_ref().and_then(|run| run.plan["target"]["provider"].as_str());
        let provider = if options.provider {
            newest_provider(&survey.nodes, &survey.around)
        } else if options.rollback
            && let Some(brought) = brought
        {
            // Where the old provider cannot come back, a node that was left half-way needs the new one to join.
            provider_to_restore(&survey.nodes, &survey.around).or(ProviderVersion::read(brought))
        } else {
            None
        };
        let provider = provider.map(|version| version.to_string());
        let target =
            Target { provider, reboot: options.reboot, only: options.only.clone(), ..target(survey, options)? };
        let direction = if options.rollback { Direction::Back } else { Direction::Forward };
        let mut around = survey.around.clone();
        let of_another_series =
            seen_nodes(&survey.nodes).find(|(_, facts)| facts.version.series() != target.version.series());
        if let Some((name, _)) = of_another_series {
            let read = observe::inventory(&self.connector, self.connector.node(name)?).await;
            around.inventory = read.map_err(|error| error.to_string());
            around.lost_commands = survey::lost_commands(&self.hosts, &survey.nodes, &target).await;
        }
        if let Some(run) = survey.last_upgrade.as_ref().filter(|run| run.is_open()) {
            around.half_done = nodes_maybe_out_of_service(&survey.record, &run.node_names());
            if retargets_open_upgrade(survey, options) {
                around.open_run = Ok(None);
            }
        }
        let mut plan = crate::upgrade::make(&survey.nodes, &around, &target, direction, &options.accept);
        // A node that was left half-way no longer has its old values. The open run's plan has shown their changes.
        for node in plan.nodes.iter_mut().filter(|node| node.half_done && node.begin != Some(Step::Check)) {
            let shown = survey.last_plan.as_ref().and_then(|last| last.node(&node.name));
            node.changes = shown.map(|shown| shown.changes.clone()).unwrap_or_default();
        }
        Ok(plan)
    }

    /// Runs the upgrade or its rollback, and returns the report. `agree` gets the plan and the cluster's name before any change.
    ///
    /// # Errors
    /// A refusal (exit 3 or 4), or how the run stopped (5, 6 or 7).
    pub async fn run(
        mut self,
        options: &Options,
        sink: &mut dyn Listener,
        agree: impl FnOnce(&UpgradePlan, &[Finding], &str) -> Result<(), Failure>,
    ) -> Result<String, Failure> {
        let may_take_over =
            |open: &OpenRun| (options.rollback || options.to.is_some()) && open.kind == RunKind::Upgrade;
        refuse_open(&self.connector, self.settings, may_take_over).await?;
        let survey = self.survey(options).await?;
        let open = survey.last_upgrade.as_ref().is_some_and(RunRow::is_open);
        if open && !retargets_open_upgrade(&survey, options) {
            refuse_open(&self.connector, self.settings, |_| false).await?;
        }
        let mut plan = self.plan_from(&survey, options).await?;
        plan.watch_seconds = options.watch.map_or(0, |watch| watch.as_secs());
        plan.settle_seconds = self.settings.upgrade.settle.as_secs_f64();
        refuse(&plan)?;
        if plan.is_done() && !open {
            let provider = plan.target.provider.as_ref().map_or(String::new(), |it| format!(" with provider {it}"));
            let is_unchecked = survey.around.wants_newest && self.hosts.is_configured(hosts::Command::Offered);
            let lists =
                if is_unchecked { " Your `offered` command names it: are its package lists fresh?" } else { "" };
            return Ok(format!("Every node already runs {}{provider}. Nothing was done.{lists}\n", plan.target));
        }
        let findings = self.pacing_findings(&plan, &options.pacing).await?;
        if let Some(failure) = super::planner::failure(&findings) {
            return Err(failure);
        }
        let pacer = Pacer::new(options.pacing.clone())?;
        agree(&plan, &findings, &self.connector.cluster_name().await)?;
        let (writer, record) = if open {
            let taken = JournalWriter::take_over(&self.connector, self.settings, RunKind::Upgrade).await?;
            let (writer, found) = taken.ok_or_else(|| {
                Failure::refused("The open upgrade was finished by somebody else meanwhile. Nothing was changed.")
                    .next("schema upgrade status")
            })?;
            // Keep only the notes, such as the saved balancer state. The new plan already says where each node stands.
            let record = UpgradeRecord::read(&found.run, found.last.as_ref()).entries;
            if let Err(error) = self.require_drained_balancers(&record, &options.gone) {
                return Err(writer.leave_open(&found.run, error).await);
            }
            (
                writer,
                record
                    .into_iter()
                    .filter(|entry| matches!(entry, Entry::Note { key, .. } if !runner::NOTES_OF_ONE_PLAN.contains(&key.as_str())))
                    .collect(),
            )
        } else {
            self.require_drained_balancers(&[], &options.gone)?;
            let mut new = NewRun { kind: RunKind::Upgrade, title: plan.title(), plan: json!(plan) };
            options.pacing.store(&mut new.plan);
            (JournalWriter::begin(&self.connector, self.settings, new).await?, Vec::new())
        };
        let machine = Machine::new(plan.turns(), true);
        self.drive(writer, plan, record, (machine, pacer), options, sink).await
    }

    /// Resumes the stopped upgrade. `agree` gets its description and the cluster's name before any change.
    ///
    /// # Errors
    /// As [`Upgrader::run`]; also when there is none (exit 3).
    pub async fn resume(
        mut self,
        options: &Options,
        sink: &mut dyn Listener,
        agree: impl FnOnce(&str, &str) -> Result<(), Failure>,
    ) -> Result<String, Failure> {
        if let Some(found) = JournalWriter::find_run(&self.connector, self.settings, RunKind::Upgrade).await? {
            agree(&format!("Run {}: {}.", found.run.id, found.run.title), &self.connector.cluster_name().await)?;
        }
        let taken = JournalWriter::take_over(&self.connector, self.settings, RunKind::Upgrade).await?;
        let Some((writer, found)) = taken else {
            refuse_open(&self.connector, self.settings, |_| false).await?;
            return Err(
                Failure::refused("There is no upgrade to go on with. Nothing was changed.").next("schema upgrade plan")
            );
        };
        let UpgradeRecord { plan, entries: record } = UpgradeRecord::read(&found.run, found.last.as_ref());
        if let Err(error) = self.require_drained_balancers(&record, &options.gone) {
            return Err(writer.leave_open(&found.run, error).await);
        }
        let pacer = match Pacer::for_resumed_run(&found.run.plan, options.ignore_window) {
            Ok(pacer) => pacer,
            Err(failure) => return Err(writer.leave_open(&found.run, failure).await),
        };
        let Some(mut plan) = plan else {
            return Err(Failure::new(
                ExitCode::Unknown,
                format!(
                    "The journal's entry of run {} cannot be read; it may come from another version of this program.",
                    found.run.id
                ),
            ));
        };
        plan.accepted = plan.accepted.and(&options.accept);
        let order =
            Vec::from_iter(plan.nodes.iter().map(|node| node.name.clone()).filter(|it| plan.target.includes(it)));
        let seen = runner::observe_node_progress(&self.connector, &self.hosts, &plan.target, &record).await;
        let machine = Machine::resume(plan.turns(), &order, &record, &seen, true);
        self.drive(writer, plan, record, (machine, pacer), options, sink).await
    }

    /// Checks that every balancer in which the run has drained a node is still configured, or declared `gone`. Balancers added
    /// since need no check: they are drained too.
    fn require_drained_balancers(&mut self, record: &[Entry], gone: &[String]) -> Result<(), Error> {
        let nodes = self.connector.nodes().iter();
        let saved: Vec<FleetSaved> =
            nodes.filter_map(|node| last_note(record, &node.name, BALANCERS_NOTE_KEY)).collect();
        self.fleet.give_up(gone, &saved.iter().collect::<Vec<_>>())?;
        saved.iter().try_for_each(|saved| self.fleet.check_saved_are_configured(saved))
    }

    async fn drive(
        mut self,
        writer: JournalWriter,
        plan: UpgradePlan,
        record: Vec<Entry>,
        (machine, pacer): (Machine, Pacer),
        options: &Options,
        sink: &mut dyn Listener,
    ) -> Result<String, Failure> {
        self.hosts.set_version(&plan.target.text);
        let nodes = glance_all(&self.connector).await;
        if seen_nodes(&nodes).any(|(_, facts)| has_auto_evict(&facts.provider_options)) {
            self.hosts.clear_join_options();
        }
        let run = ActiveRun::new(&self.connector, self.fleet, writer, sink);
        let runner = Runner::new(self.settings, &self.connector, &self.hosts, run, plan, record, pacer)?;
        let watch = options.watch.unwrap_or(Duration::from_secs(runner.plan.watch_seconds));
        runner.drive(machine, watch, options.confirm).await
    }
}

/// Whether the command gives an open upgrade another target. That is also the way out of a rollback that cannot end.
fn retargets_open_upgrade(survey: &Survey, options: &Options) -> bool {
    let asked = options.to.as_deref().and_then(|to| Target::parse(to).ok());
    options.rollback || asked.zip(survey.last_plan.as_ref()).is_some_and(|(to, plan)| to.version != plan.target.version)
}

fn target(survey: &Survey, options: &Options) -> Result<Target, Failure> {
    if options.restart {
        let mut versions = seen_nodes(&survey.nodes).map(|(_, facts)| facts.version);
        let first = versions.next().filter(|first| versions.all(|version| version == *first));
        let mixed = || Failure::refused("The nodes run different versions. Finish that upgrade before a restart.");
        return first.map(|version| Target { restart: true, ..Target::numbers(version) }).ok_or_else(mixed);
    }
    if let Some(text) = &options.to {
        if let Some(newest) = Target::of_series(text, &survey.around.available) {
            return Ok(newest);
        }
        let asked = Target::parse(text).map_err(|why| Failure::usage(format!("--to: {why}.")))?;
        // Prefer the offered package's spelling of the version, which the package manager expects.
        let offered = survey.around.offered.values().filter_map(|text| Target::parse(text).ok());
        let same = offered
            .into_iter()
            .find(|offered| offered.version == asked.version && asked.text == asked.version.to_string());
        // A three-part version matches any package revision.
        return Ok(same.map_or(asked, |offered| Target { revision: None, ..offered }));
    }
    if options.rollback {
        let plan: Option<UpgradePlan> =
            survey.last_upgrade.as_ref().and_then(|run| UpgradePlan::deserialize(&run.plan).ok());
        let before = plan.filter(|plan| plan.direction == Direction::Forward).and_then(|plan| {
            let versions = plan.nodes.iter().filter_map(|node| node.version.as_deref()?.parse().ok());
            let older = versions.filter(|version: &crate::sql::ServerVersion| *version != plan.target.version).min();
            older.or(plan.target.provider.is_some().then_some(plan.target.version))
        });
        let Some(before) = before else {
            return Err(Failure::usage("The journal does not say which version there was before. Name it with --to."));
        };
        return Ok(Target::numbers(before));
    }
    // A host may have the next series in its sources for other reasons: only `--to` leaves the present one.
    let present = seen_nodes(&survey.nodes).map(|(_, facts)| facts.version.series()).max();
    let newest =
        present.and_then(|(major, minor)| Target::of_series(&format!("{major}.{minor}"), &survey.around.available));
    if let Some(newest) = newest.filter(|newest| !newest.is_series()) {
        return Ok(newest);
    }
    if let Some((node, trouble)) = survey.around.host_trouble.first_key_value() {
        return Err(Failure::unobservable(format!(
            "It is unknown which version the packages offer. {node}: {trouble}"
        )));
    }
    let mut offered: Vec<&String> = survey.around.offered.values().collect();
    offered.sort_unstable();
    offered.dedup();
    match offered[..] {
        [one] => Target::parse(one).map_err(|why| Failure::usage(format!("The `offered` command: {why}."))),
        [] => Err(Failure::usage("Which version? Name it with --to, or give [upgrade] an `offered` command.")),
        _ => Err(Failure::usage("The nodes' packages offer different versions. Name one with --to.")),
    }
}

/// Fails if the upgrade plan has obstacles, listing each of them.
pub fn refuse(plan: &UpgradePlan) -> Result<(), Failure> {
    let code = match plan.verdict() {
        Verdict::Passed | Verdict::Limited | Verdict::Warned => return Ok(()),
        Verdict::Failed => ExitCode::Refused,
        Verdict::Unseen => ExitCode::Unobservable,
    };
    let mut failure = Failure::new(code, format!("The {} was not begun, and nothing was changed:", plan.noun()));
    for check in plan.obstacles() {
        failure = failure.hint(format!("{}: {}", check.code, check.text));
    }
    if plan.obstacles().any(|check| check.code == Risk::ReadOnlyChanges.code()) {
        let all = plan.checks.iter().filter(|check| check.code == Risk::SettingsChange.code());
        failure = all.map(|check| check.text.clone()).fold(failure, Failure::hint);
    }
    let questions = plan.questions();
    if questions.len() == plan.obstacles().count() {
        return Err(failure.asking(questions));
    }
    failure.hints.extend(advice::sentences(&questions));
    Err(failure.next("schema upgrade plan"))
}

/// The last event of a run. `times` says where the time went.
fn finished(outcome: RunState, code: ExitCode, text: &str, times: Map<String, Value>) -> Event {
    let event = UpgradeEvent::RunFinished { outcome, exit_code: code.number(), times };
    Event::Upgrade { event, node: None, text: text.to_owned() }
}

/// Emits the final event for a command that ended before a run began, so that consumers of the event stream see its outcome.
pub(crate) fn report_end(code: ExitCode, text: &str, sink: &mut dyn EventSink) {
    report_without_run(finished(Outcome::without_run(code).into(), code, text, Map::new()), sink);
}

/// Whether the node is out of service during this step.
fn is_out_of_service_during(step: Step) -> bool {
    (Step::Drain..=Step::CatchUp).contains(&step)
}
