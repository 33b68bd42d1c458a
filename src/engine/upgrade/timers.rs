//! Shortens Galera's group communication timers during an upgrade, so that writes stall less when a node rejoins.
//!
//! Rejoining stalls writes because none is ordered between the joiner's first message and the new primary view. Under load that
//! takes one to three rounds of a retransmission timer, which the provider does not let go below 0.1 s.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::observe;
use super::runner::Runner;
use crate::cluster::{ClusterError, quote_text};
use crate::event::UpgradeEvent;
use crate::server_error;
use crate::upgrade::{
    has_auto_evict, shortest_timers_option, slow_timers, timers_as_option, timers_as_variables, timers_of_files,
};

/// The key of the journal note that holds a node's original timers.
pub(super) const TIMERS_NOTE_KEY: &str = "timers";

impl Runner<'_> {
    /// Shortens the timers of all running nodes before one leaves or rejoins. The original values are journalled first. An
    /// unreachable node keeps its own, which only costs time.
    pub(super) async fn shorten_timers(&mut self) -> Result<(), String> {
        if !self.settings.upgrade.quick_timers {
            return Ok(());
        }
        let mut changed = Vec::new();
        for node in self.connector.nodes() {
            let name = node.name.as_str();
            let now = self.look_at(name).await.facts.ok().map(|facts| facts.provider_options);
            // For the node that is down, use the journal: it may be started with options that are not its own.
            let before = || self.settings_before_stop(name).map(|own| own.provider_options);
            let Some(own) = now.clone().or_else(before) else { continue };
            if has_auto_evict(&own) {
                return Ok(());
            }
            if self.read_note::<Value>(name, TIMERS_NOTE_KEY).is_none() {
                let slow = slow_timers(&own);
                if slow.is_empty() {
                    continue;
                }
                self.write_note(name, TIMERS_NOTE_KEY, json!(slow)).await?;
            }
            let slow = now.as_ref().map(slow_timers).unwrap_or_default();
            if slow.is_empty() {
                continue;
            }
            match self.set_provider_options(name, &shortest_timers_option(slow.keys())).await {
                Ok(()) => changed.push(name.to_owned()),
                Err(error) => self.hint(name, format!("Its timers could not be shortened: {error}")),
            }
        }
        if !changed.is_empty() {
            let text = format!("{}: group communication timers are shorter until the run ends.", changed.join(", "));
            self.report_all(UpgradeEvent::TimersShortened { nodes: changed }, text);
        }
        Ok(())
    }

    /// After its restart a node's own timers are those of its option files, whatever it ran before.
    pub(super) async fn adopt_timers(&mut self, name: &str) -> Result<(), String> {
        let (Some(before), Ok(now)) = (self.settings_before_stop(name), self.look_at(name).await.facts) else {
            return Ok(());
        };
        if !self.settings.upgrade.quick_timers || has_auto_evict(&before.provider_options) {
            return Ok(());
        }
        let next = observe::next_start(self.connector, self.hosts, self.node(name)?).await;
        let mut files = next.provider_options;
        if next.unknown.is_some() {
            // The old values stand in for those that the run's own hide.
            files = before.provider_options;
            files.extend(self.read_note::<BTreeMap<String, String>>(name, TIMERS_NOTE_KEY).unwrap_or_default());
        }
        files.extend(slow_timers(&now.provider_options));
        let own = timers_of_files(&files);
        self.write_note(name, TIMERS_NOTE_KEY, if own.is_empty() { Value::Null } else { json!(own) }).await
    }

    /// Restores every node's original timers. An unreachable node keeps its journal note, so that a later `resume` tries again.
    pub(super) async fn restore_timers(&mut self) {
        let mut changed = Vec::new();
        for node in self.connector.nodes() {
            let name = node.name.as_str();
            let Some(own) = self.read_note(name, TIMERS_NOTE_KEY) else { continue };
            let option = timers_as_option(&own);
            if self.look_at(name).await.facts.is_err() {
                continue;
            }
            match self.set_provider_options(name, &option).await {
                Ok(()) => {
                    changed.push(name.to_owned());
                    if let Err(error) = self.write_note(name, TIMERS_NOTE_KEY, Value::Null).await {
                        self.hint(
                            name,
                            format!("The reset of its timers could not be written to the journal: {error}"),
                        );
                    }
                }
                Err(error) => self.hint(
                    name,
                    format!(
                        "Its timers could not be put back ({error}): SET GLOBAL wsrep_provider_options='{option}'."
                    ),
                ),
            }
        }
        if !changed.is_empty() {
            let text = format!("{}: group communication timers are back at the nodes' own values.", changed.join(", "));
            self.report_all(UpgradeEvent::TimersRestored { nodes: changed }, text);
        }
    }

    async fn set_provider_options(&self, name: &str, value: &str) -> Result<(), String> {
        let node = self.node(name)?;
        let set = async {
            let mut session = self.connector.observer(node).await?;
            let sql = format!("SET GLOBAL wsrep_provider_options = {}", quote_text(value));
            let done = match session.query_all(&sql).await {
                // With the `wsrep_provider` plugin (as in Debian's 11.8), each option must be set as a variable of its own.
                Err(error) if error.code() == Some(server_error::WRONG_ARGUMENTS) => {
                    session.query_all(&timers_as_variables(value)).await
                }
                done => done,
            };
            session.close().await;
            done.map(drop)
        };
        set.await.map_err(|error: ClusterError| error.to_string())
    }
}
