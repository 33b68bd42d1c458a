//! The steps that look at a node, take it out of service and bring it back. Those in between are in `restart`.

use std::time::{Duration, Instant};

use serde_json::json;

use super::runner::{OLD_SETTINGS_NOTE_KEY, Runner, SCHEMA_DIFF_NOTE_KEY};
use super::{observe, schema_fingerprint};
use crate::cluster::Session;
use crate::cluster::facts::glance_all;
use crate::consent::{Risk, advice};
use crate::engine::runtime::signals::Stop;
use crate::engine::runtime::wait::Wait;
use crate::event::{Event, UpgradeEvent};
use crate::failure::sentence;
use crate::plan::check::{faults, faults_of, sentences};
use crate::plan::facts::{NodeFacts, NodeObservation, seen_node, seen_nodes};
use crate::run::Direction;
use crate::upgrade::{
    OwnSettings, Process, ProviderVersion, Runs, SettingChange, Severity, TransferForecast, changed_variables,
    forecast, may_need_sst_across_series, quorum_without, read_log,
};

/// How long to wait for a transient state to end, such as a donor or a node that catches up.
pub(super) const TRANSIENT_STATE_TIMEOUT: Duration = Duration::from_secs(30);
/// How long to wait for an unreachable node. It is short: a network hiccup passes quickly, and a dead server not at all.
pub(super) const UNREACHABLE_NODE_TIMEOUT: Duration = Duration::from_secs(10);
/// The interval for polling a node's state.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// A node's downtime is estimated as the previous node's times this factor.
const DOWNTIME_ESTIMATE_FACTOR: f64 = 1.5;

/// Settings whose defaults differ between series.
const SERIES_DEPENDENT_SETTINGS: [&str; 2] = ["character_set_server", "collation_server"];

/// What a step notes in the journal, or why it failed.
pub(super) type StepNote = Result<String, String>;

impl Runner<'_> {
    /// Checks that the cluster is healthy and can do without the node, and forecasts the node's state transfer.
    pub(super) async fn check(&mut self, node: &str) -> StepNote {
        self.take_backup_if_due(node).await?;
        let mut nodes = self.wait_healthy().await?;
        if let Some((when, earlier)) = self.last_look.take() {
            observe::compute_rates(&mut nodes, &earlier, when.elapsed());
        }
        let away = self.away.map_or(self.settings.upgrade.expected_away.as_secs_f64(), |away| {
            away.as_secs_f64() * DOWNTIME_ESTIMATE_FACTOR
        });
        let planned = self.plan.nodes.iter().find(|planned| planned.name == node);
        let (expected, window) = match forecast(&nodes, node, away) {
            (TransferForecast::Unknown, _) => {
                planned.map_or((TransferForecast::Unknown, None), |planned| (planned.transfer, planned.window_seconds))
            }
            known => known,
        };
        let text = match expected {
            TransferForecast::Incremental => "It should come back by IST.".to_owned(),
            TransferForecast::Full => format!(
                "SST (a full transfer) expected: the others keep about {:.0} s of writes, the node may be away for {away:.0} s.",
                window.unwrap_or_default()
            ),
            TransferForecast::Unknown => "It is unknown how it will come back. Expect an SST.".to_owned(),
        };
        let kind = UpgradeEvent::TransferForecast { forecast: expected, window_seconds: window, away_seconds: away };
        self.report(kind, node, text);
        let from = seen_node(&nodes, node).map(|facts| facts.version);
        let refused = quorum_without(&nodes, node);
        self.last_look = Some((Instant::now(), nodes));
        refused?;
        let target = self.plan.target.version;
        if may_need_sst_across_series(expected, from, target) {
            return Err(format!(
                "{node} may need an SST to come back, and an SST between its version and {target} \
                 does not work. Raise gcache.size on the other nodes, or continue when there are fewer writes."
            ));
        }
        Ok(String::new())
    }

    /// Saves the node's state before its upgrade: in the support bundle, and in the journal as far as a resume needs it.
    pub(super) async fn capture(&mut self, name: &str) -> StepNote {
        let node = self.look_at(name).await;
        let Ok(facts) = &node.facts else { return Err(sentences(&faults_of(&node))) };
        let all = schema_fingerprint::read(self.connector, self.plan.changes_series(), &[]).await?;
        let differed = schema_fingerprint::differing(&all);
        let mine = schema_fingerprint::fingerprints_of_node(all, name);
        if !differed.is_empty() {
            self.hint(name, format!("The nodes differ already before this node's turn, in {}.", list(&differed)));
        }
        self.write_note(name, OLD_SETTINGS_NOTE_KEY, json!(OwnSettings::of(facts))).await?;
        self.variables =
            observe::variables_and_status(self.connector, self.node(name)?).await.ok().map(|said| said.variables);
        self.write_note(name, SCHEMA_DIFF_NOTE_KEY, json!(differed)).await?;
        let log = self.read_error_log(name).await;
        if let Err(why) = &log {
            let process = self.process_id(name, &node).await;
            if self.process(name, process).await != Process::Lives {
                return Err(format!(
                    "The error log of {name} cannot be read ({why}), and its process cannot be seen on its host: \
                     nothing would show that its server has stopped before its files are replaced. Set `log` in \
                     [upgrade]."
                ));
            }
            self.hint(name, format!("Its error log cannot be read ({why}), so it will be unknown how it comes back."));
        }
        let file = self.save_state_to_bundle(name, "before", Some(&mine), &log).await?;
        self.report(UpgradeEvent::StateCaptured, name, format!("Its state is in {}.", file.display()));
        Ok(String::new())
    }

    /// Checks that the node's error log has no fatal lines since its start.
    pub(super) async fn check_error_log(&mut self, name: &str) -> StepNote {
        let log = match self.read_error_log(name).await {
            Ok(log) => log,
            Err(why) => {
                self.hint(name, sentence(format!("Its error log could not be read: {why}")));
                return Ok(String::new());
            }
        };
        let reading = read_log(&log);
        for bad in &reading.bad {
            let text = format!("{}: {} [{}]", bad.name, bad.meaning, bad.line);
            self.report(UpgradeEvent::BadLine { severity: bad.severity }, name, text);
        }
        let worst: Vec<String> = reading
            .bad
            .iter()
            .filter(|bad| bad.severity == Severity::Stop)
            .map(|bad| format!("{} ({})", bad.meaning, bad.line))
            .collect();
        if !worst.is_empty() {
            let worst = worst.join("; ");
            self.require(
                Risk::ErrorLog,
                name,
                format!("The error log of {name} says: {worst}. Resume only if that is settled."),
            )?;
        }
        let other = if reading.bad.is_empty() { "" } else { "other " };
        self.report(UpgradeEvent::LogRead, name, format!("Its error log has no {other}errors since the start."));
        Ok(String::new())
    }

    /// Verifies the restarted node's version, protocols, settings and schema.
    pub(super) async fn verify(&mut self, name: &str) -> StepNote {
        let node = self.look_at(name).await;
        let Ok(facts) = &node.facts else { return Err(sentences(&faults_of(&node))) };
        let target = &self.plan.target;
        if target.compare_with_running(&facts.version_text) == Runs::No {
            let runs = &facts.version_text;
            return Err(format!(
                "{name} runs {runs}, not {target}. Fix the commands of [upgrade], or take all nodes there with \
                 `schema upgrade run --to {}`.",
                facts.version
            ));
        }
        if target.replaces_provider(&facts.provider_version) {
            let runs = &facts.provider_version;
            return Err(format!("{name} still runs provider {runs}. Let `wsrep_provider` name the package's library."));
        }
        let target = target.to_string();
        self.verify_provider(name, facts).await?;
        self.show_variables(name).await;
        self.verify_settings(name, facts)?;
        let mine = self.verify_schema(name).await?;
        let log = self.read_error_log(name).await;
        // The node is healthy, so a failure to write the bundle must not keep it out of service.
        if let Err(why) = self.save_state_to_bundle(name, "after", Some(&mine), &log).await {
            self.hint(name, why);
        }
        let provider = facts.provider_version.as_str();
        let schema =
            if self.plan.require(Risk::SchemaDiffers, name, "").is_ok() { "" } else { "; its schema is as before" };
        let text = format!("It runs {target} with provider {provider}{schema}.");
        let kind = UpgradeEvent::Verified { version: facts.version_text.clone(), provider: provider.to_owned() };
        self.report(kind, name, text);
        Ok(String::new())
    }

    async fn verify_provider(&self, name: &str, facts: &NodeFacts) -> Result<(), String> {
        let planned = self.plan.nodes.iter().find(|node| node.name == name).and_then(|node| node.provider.as_deref());
        let before = planned.and_then(ProviderVersion::read);
        let Some(now) = ProviderVersion::read(&facts.provider_version) else {
            return Err(format!("{name} has no Galera provider loaded."));
        };
        if self.plan.direction == Direction::Forward && before.is_some_and(|before| now < before) {
            return Err(format!(
                "{name} now has provider {now}, older than the {} that it had.",
                before.map_or(String::new(), |v| v.to_string())
            ));
        }
        // Compare only the wsrep and group protocol versions: the other protocols follow from them.
        let nodes = glance_all(self.connector).await;
        // An older provider does not show the group's protocol.
        let shown = seen_nodes(&nodes).find_map(|(_, facts)| facts.group_protocol);
        let mut spoken: Vec<_> =
            seen_nodes(&nodes).map(|(_, facts)| (facts.protocol_version, facts.group_protocol.or(shown))).collect();
        spoken.sort_unstable();
        spoken.dedup();
        if spoken.len() > 1 {
            let spoken: Vec<String> = spoken
                .iter()
                .map(|(version, group)| {
                    format!("{version} (group {})", group.map_or("-".to_owned(), |it| it.to_string()))
                })
                .collect();
            return Err(format!(
                "The nodes do not speak the same protocol: wsrep_protocol_version is {}.",
                spoken.join(" and ")
            ));
        }
        Ok(())
    }

    /// Reports which variables changed across the restart. They may hold secrets, so the old values are not in the journal.
    async fn show_variables(&mut self, name: &str) {
        let Ok(node) = self.node(name) else { return };
        let text = match (self.variables.take(), observe::variables_and_status(self.connector, node).await) {
            (Some(before), Ok(after)) => match changed_variables(&before, &after.variables).as_slice() {
                [] => "No variable has changed.".to_owned(),
                changed => format!("Changed: {}.", changed.join("; ")),
            },
            _ => "It is unknown which variables have changed.".to_owned(),
        };
        self.hint(name, text);
    }

    fn verify_settings(&self, name: &str, facts: &NodeFacts) -> Result<(), String> {
        let Some(before) = self.settings_before_stop(name) else {
            self.hint(name, "Its settings before the upgrade are not known, so they were not compared.");
            return Ok(());
        };
        let mut changed = Vec::new();
        for found in before.changes(&OwnSettings::of(facts)) {
            match (&found.before, &found.after) {
                // These defaults differ between series, and the plan has announced that.
                (Some(_), Some(_))
                    if self.plan.changes_series() && SERIES_DEPENDENT_SETTINGS.contains(&found.name.as_str()) => {}
                (Some(_), Some(_)) => changed.push(found),
                (Some(a), None) => {
                    self.hint(name, format!("{} (it was `{a}`) does not exist in this version.", found.name))
                }
                _ => {}
            }
        }
        self.require_changes(name, &changed, |changes| {
            format!(
                "Settings of {name} have changed, which the plan has not shown: {changes}. Fix its option files, stop its server, and \
                 resume. Or resume, and keep them."
            )
        })
    }

    /// Asks about what a step has found on a node. The error is that step's last words.
    pub(super) fn require(&self, risk: Risk, name: &str, cause: String) -> Result<(), String> {
        self.plan
            .require(risk, name, cause)
            .map_err(|question| format!("{} {}", question.cause, advice::ways_on(&question)))
    }

    /// Asks about those changes of settings that need consent. `cause` words the question for them.
    pub(super) fn require_changes(
        &self,
        name: &str,
        changes: &[SettingChange],
        cause: impl Fn(String) -> String,
    ) -> Result<(), String> {
        let shown = self.plan.node(name).map_or(&[][..], |node| &node.changes);
        let (mut words, mut questions) = (Vec::new(), Vec::new());
        for change in changes {
            // New settings are what a restart is for.
            let is_agreed = self.plan.target.restart || shown.iter().any(|shown| shown.name == change.name);
            let risk = if change.loses_read_only() {
                Risk::ReadOnlyChanges
            } else if change.matters_to_cluster() && !is_agreed {
                Risk::SettingsChange
            } else {
                continue;
            };
            if let Err(question) = self.plan.require(risk, name, "") {
                words.push(change.to_string());
                question.add_to(&mut questions);
            }
        }
        if words.is_empty() {
            return Ok(());
        }
        Err(format!("{} {}", cause(words.join("; ")), advice::sentences(&questions).join(" ")))
    }

    /// Checks that the schemas of all nodes differ no more than before. Retries briefly, in case DDL is still replicating.
    async fn verify_schema(&self, name: &str) -> Result<schema_fingerprint::Fingerprints, String> {
        let differed: Vec<String> = self.read_note(name, SCHEMA_DIFF_NOTE_KEY).unwrap_or_default();
        // The loss of another node must not keep this one out of service. That it has a peer is proven before each step.
        let nodes = glance_all(self.connector).await;
        let lost = nodes.iter().filter(|other| other.node != name && other.facts.is_err());
        let lost = Vec::from_iter(lost.map(|other| other.node.as_str()));
        let mut looks = 10;
        loop {
            let all = schema_fingerprint::read(self.connector, self.plan.changes_series(), &lost).await?;
            let mut differing = schema_fingerprint::differing(&all);
            differing.retain(|object| !differed.contains(object));
            let cause = format!(
                "The nodes no longer have the same schema since the restart of {name}: {}. `schema verify --users` shows how. Fix \
                 that, and resume.",
                list(&differing)
            );
            looks -= 1;
            match self.require(Risk::SchemaDiffers, name, cause) {
                Err(why) if !differing.is_empty() && looks == 0 => return Err(why),
                Err(_) if !differing.is_empty() => {}
                _ => return Ok(schema_fingerprint::fingerprints_of_node(all, name)),
            }
            Wait::new("DDL to reach all nodes", 3 * POLL_INTERVAL, Stop::BY_DROP).sit_out().await;
        }
    }

    /// Waits until the node is Synced with an empty apply queue, in three samples in a row.
    pub(super) async fn catch_up(&mut self, name: &str) -> StepNote {
        let mut wait =
            Wait::new(format!("{name} to catch up"), self.settings.upgrade.join_timeout, Stop::BY_DROP).announced();
        let (mut good, mut longest) = (0, 0);
        let mut reported = Instant::now();
        while good < 3 {
            let node = self.look_at(name).await;
            let queue = node.facts.as_ref().ok().map(|facts| facts.recv_queue);
            longest = longest.max(queue.unwrap_or_default());
            let faults = faults_of(&node);
            let there = faults.is_empty() && queue == Some(0);
            good = if there { good + 1 } else { 0 };
            if good < 3 && wait.pause(POLL_INTERVAL / 2).await.is_err() {
                let queue = queue.map_or("unknown".to_owned(), |queue| queue.to_string());
                return Err(format!("{name} did not catch up in time: its queue is {queue}. {}", sentences(&faults)));
            }
            if let Some(queue) = queue.filter(|_| good == 0 && reported.elapsed() > Duration::from_secs(2)) {
                reported = Instant::now();
                self.run.reporter.report(Event::CatchUpProgress { node: name.to_owned(), queue });
            }
        }
        let seconds = wait.elapsed().as_secs_f64();
        self.run.reporter.report(Event::CaughtUp { node: name.to_owned(), seconds, queue: longest });
        self.wait_until_warm(name).await?;
        self.restore_own_state(name).await?;
        Ok(String::new())
    }

    /// Waits while the node loads its buffer pool. Its first clients would otherwise read each page from the disk.
    async fn wait_until_warm(&self, name: &str) -> Result<(), String> {
        const SQL: &str = "SELECT variable_value FROM information_schema.global_status \
            WHERE variable_name = 'INNODB_BUFFER_POOL_LOAD_STATUS' AND variable_value LIKE 'Load%'";
        let (node, limit) = (self.node(name)?, self.settings.upgrade.warm_timeout);
        let mut wait = Wait::new(format!("{name} to load its buffer pool"), limit, self.first_signal.clone());
        let loading = async |session: &mut Session| session.query(SQL).await?.scalar::<String>();
        while let Ok(Some(status)) = self.connector.observe(node, loading).await {
            if wait.pause(5 * POLL_INTERVAL).await.is_err() {
                self.hint(
                    name,
                    format!("It gets clients before its buffer pool is loaded (`warm_timeout`): {status}."),
                );
                break;
            }
        }
        Ok(())
    }

    /// The balancers that send the node no sessions although they did when the plan was made.
    pub(super) async fn balancers_missing_node(&self, name: &str) -> Result<Vec<String>, String> {
        let mut out = self.run.fleet.balancers_not_routing_to(name).await.map_err(|error| error.to_string())?;
        out.retain(|balancer| !self.plan.was_out_of_rotation(balancer, name));
        Ok(out)
    }

    /// Lets the node serve for the settle time, and checks that it stays healthy.
    pub(super) async fn settle(&mut self, name: &str) -> StepNote {
        self.withdraw_notice(name, false).await?;
        let mut wait =
            Wait::new(format!("{name} to settle"), self.settings.upgrade.settle, self.first_signal.clone()).announced();
        let mut looked = Instant::now();
        while wait.pause(POLL_INTERVAL).await.is_ok() {
            if looked.elapsed() > Duration::from_secs(2) {
                looked = Instant::now();
                let faults = faults_of(&self.look_at(name).await);
                if !faults.is_empty() {
                    return Err(format!("{name} did not stay healthy once it served. {}", sentences(&faults)));
                }
                self.require_membership(name).await?;
            }
        }
        self.report(UpgradeEvent::Settled, name, "It served without trouble.");
        Ok(String::new())
    }

    /// Checks after a node's turn that the cluster is healthy and the node is in rotation.
    pub(super) async fn check_health_after_turn(&mut self, name: &str) -> StepNote {
        if let Some(why) = self.reboot_withheld.take() {
            return Err(why);
        }
        let nodes = self.wait_healthy().await?;
        let out = self.balancers_missing_node(name).await?;
        if !out.is_empty() {
            return Err(format!("{} sends no sessions to {name}.", out.join(" and ")));
        }
        self.last_look = Some((Instant::now(), nodes));
        // What was found on a restarted node is accepted only for its turn.
        self.plan.accepted = self.plan.accepted.clone().without(Risk::ErrorLog).without(Risk::SchemaDiffers);
        self.note_finished_turn(name).await?;
        self.report(UpgradeEvent::Healthy, name, "The whole cluster is healthy.");
        Ok(String::new())
    }

    /// Waits briefly for all nodes to be healthy, and returns their observations.
    pub(super) async fn wait_healthy(&self) -> Result<Vec<NodeObservation>, String> {
        let mut wait = Wait::new("all nodes to be healthy", TRANSIENT_STATE_TIMEOUT, self.first_signal.clone());
        loop {
            let nodes = glance_all(self.connector).await;
            let faults = faults(&nodes, None);
            if faults.is_empty() {
                return Ok(nodes);
            }
            let has_lost_node = seen_nodes(&nodes).count() < nodes.len() && wait.elapsed() > UNREACHABLE_NODE_TIMEOUT;
            if has_lost_node || wait.pause(POLL_INTERVAL).await.is_err() {
                return Err(format!("The cluster is not healthy. {}", sentences(&faults)));
            }
        }
    }
}

/// Joins the first few names, and counts the rest.
pub(super) fn list(names: &[String]) -> String {
    const SHOWN: usize = 8;
    let shown = names.iter().take(SHOWN).cloned().collect::<Vec<_>>().join(", ");
    if names.len() > SHOWN { format!("{shown} and {} more", names.len() - SHOWN) } else { shown }
}
