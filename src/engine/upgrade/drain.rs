//! The steps that take a node out of the load balancers and put it back, and what the journal keeps for that.

use std::time::{Duration, Instant};

use serde_json::{Value, json};

use super::runner::{AT_START_NOTE_KEY, Runner};
use super::steps::StepNote;
use crate::balancer::{Absence, FleetSaved, Trouble};
use crate::consent::advice;
use crate::engine::runtime::drain;
use crate::engine::runtime::signals::Stop;
use crate::engine::runtime::wait::Wait;
use crate::event::UpgradeEvent;
use crate::failure::sentence;
use crate::plan::AfterDrainTimeout;
use crate::upgrade::{BALANCERS_NOTE_KEY, StepResult};

/// How long a balancer may be unreachable, as during a reload or restart.
const BALANCER_OUTAGE_TIMEOUT: Duration = Duration::from_secs(10);
/// The retry interval for an unreachable balancer.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The key of the journal note with the balancer state that a node was given back.
const ADMITTED_NOTE_KEY: &str = "admitted";

impl Runner<'_> {
    /// Drains the node in all balancers, and waits for its sessions to end.
    pub(super) async fn drain(&mut self, name: &str) -> StepNote {
        if self.run.fleet.labels().next().is_none() {
            self.hint(name, "There is no load balancer; its clients will see the server stop.");
            return Ok(String::new());
        }
        let begun = Instant::now();
        let consent = self.plan.accepted.clone().and_site(&self.settings.policy.accept);
        let asked = drain::question_on_sessions(&self.run.fleet, &consent, name, Absence::Restart).await;
        if let Some(question) = asked.map_err(|error| error.to_string())? {
            return Err(format!("{} {}", question.cause, advice::ways_on(&question)));
        }
        let mut saved = match self.snapshot(name).await? {
            Some(saved) => {
                // An earlier attempt has drained the node. Check again that the other nodes can do without it.
                self.run.fleet.check_enough_serve_without(name).await.map_err(|error| error.to_string())?;
                saved
            }
            None => {
                let saved = drain::remember(&mut self.run, name, None).await.map_err(|error| error.with_hints())?;
                if self.run.balancers_at_start.is_some() && self.read_note::<Value>("", AT_START_NOTE_KEY).is_none() {
                    self.write_note("", AT_START_NOTE_KEY, json!(self.run.balancers_at_start)).await?;
                }
                self.write_note(name, BALANCERS_NOTE_KEY, json!(saved)).await?;
                saved
            }
        };
        self.touched = true;
        drain::drain(&self.run, &saved, &self.settings.policy, self.first_signal.clone())
            .await
            .map_err(|error| error.with_hints())?;
        self.held = Some(name.to_owned());
        let policy = &self.settings.policy;
        // If some clients bypass the balancers, the process list cannot tell them apart, so only the balancers' counts are used.
        let unlisted = self.run.fleet.why_consent_is_needed().is_some();
        let mut session = if unlisted {
            self.hint(name, "Clients that do not come through a load balancer will see the server stop.");
            None
        } else {
            Some(self.connector.observer(self.node(name)?).await.map_err(|error| error.to_string())?)
        };
        let emptied = drain::wait_until_empty(&self.run, &mut saved, session.as_mut(), Vec::new(), policy).await;
        if let Some(session) = session {
            session.close().await;
        }
        self.keep_snapshot(name, &saved).await?;
        match emptied {
            Ok(emptied) => {
                drain::report_drained(&self.run, name, begun, &emptied);
            }
            Err(error)
                if unlisted
                    && error.trouble == Trouble::Stayed
                    && policy.after_drain_timeout == AfterDrainTimeout::CloseAll =>
            {
                self.hint(name, format!("{error} They will see the server stop: after_drain_timeout is close-all."));
            }
            Err(error) => return Err(error.with_hints()),
        }
        Ok(String::new())
    }

    /// Drains a node that must get no more clients, without waiting for those that it has.
    pub(super) async fn drain_at_once(&mut self, name: &str) -> Result<(), String> {
        if self.run.fleet.labels().next().is_none() {
            return Ok(());
        }
        let saved = match self.saved_balancer_state(name).or_else(|| self.read_note(name, ADMITTED_NOTE_KEY)) {
            Some(saved) => saved,
            None => self.run.fleet.remember(name).await.map_err(|error| error.to_string())?,
        };
        self.keep_snapshot(name, &saved).await?;
        drain::drain_regardless(&self.run, &saved).await.map_err(|error| error.to_string())
    }

    /// A node that has crashed after its return would get clients as soon as it starts, whether or not it has joined.
    pub(super) async fn drain_again(&mut self, name: &str) {
        if self.saved_balancer_state(name).is_none()
            && self.read_note::<Value>(name, ADMITTED_NOTE_KEY).is_some()
            && let Err(why) = self.drain_at_once(name).await
        {
            self.hint(name, format!("It could not be drained again: {why}"));
        }
    }

    /// Checks the drain, and sets it again if a balancer's reload or restart has lost it: clients would reach an unverified
    /// server. `answers` says whether the node's server is up.
    pub(super) async fn hold_drain(&mut self, name: &str, answers: bool) -> Result<(), String> {
        let mut wait = Wait::new("a load balancer to answer", BALANCER_OUTAGE_TIMEOUT, Stop::BY_DROP);
        while let Some(saved) = self.saved_balancer_state(name) {
            let watch = match self.run.fleet.extend(&saved).await {
                Ok(mut saved) => {
                    self.keep_snapshot(name, &saved).await?;
                    let mut watch = drain::keep_drained(&mut self.run, &mut saved).await;
                    // A node that never became empty is only drained. Its stop ends its sessions anyway.
                    if !answers && watch.is_ok() {
                        watch = self.run.fleet.shut(&mut saved).await.and(watch);
                    }
                    self.keep_snapshot(name, &saved).await?;
                    watch
                }
                Err(error) => Err(error),
            };
            match watch {
                Ok(watch) => {
                    if let Some(came @ 1..) = watch.sessions {
                        self.hint(name, format!("{came} session(s) connected although it was drained."));
                    }
                    break;
                }
                Err(error) if error.trouble == Trouble::Unreachable && wait.pause(POLL_INTERVAL).await.is_ok() => {}
                // Some balancers report a stopped server only as down, not as drained. Check again once it is back.
                Err(error) if error.trouble == Trouble::NotObeyed && !answers => {
                    self.hint(name, format!("It is unknown whether it is still drained while it is down: {error}"));
                    break;
                }
                Err(error) => {
                    return Err(format!(
                        "{name} must get no clients now, but the drain could not be confirmed: {error}"
                    ));
                }
            }
        }
        self.held = Some(name.to_owned());
        Ok(())
    }

    /// Puts the upgraded node back in rotation.
    pub(super) async fn admit(&mut self, name: &str) -> StepNote {
        let begun = Instant::now();
        match self.snapshot(name).await? {
            Some(saved) => {
                drain::admit_when_ready(&mut self.run, &saved).await.map_err(|error| error.to_string())?;
                self.write_note(name, ADMITTED_NOTE_KEY, json!(saved)).await?;
                self.clear_saved_state(name).await;
            }
            None => {
                let out = self.balancers_missing_node(name).await?;
                if !out.is_empty() {
                    return Err(format!(
                        "{name} gets no sessions from {}, and the journal does not hold what was there before. Put it back by hand, then resume.",
                        out.join(" and ")
                    ));
                }
            }
        }
        drain::report_admitted(&self.run, name, begun);
        Ok(String::new())
    }

    /// Puts back the finished nodes that a balancer has closed again at its restart. The checks of the next step report a failure.
    pub(super) async fn admit_returned_again(&self) {
        let returned = self.plan.nodes.iter().filter(|node| self.saved_balancer_state(&node.name).is_none());
        for saved in returned.filter_map(|node| self.read_note(&node.name, ADMITTED_NOTE_KEY)) {
            if self.run.fleet.is_shut_again(&saved).await.unwrap_or(false)
                && let Ok(ready) = drain::resync_and_wait_ready(self.connector, &saved).await
            {
                drain::admit_again(&self.run, &saved, ready).await;
            }
        }
    }

    /// Puts a node back in rotation whose turn was abandoned before its server stopped.
    pub(super) async fn put_back(&mut self, node: &str) -> StepResult {
        if let Err(reason) = self.restore_own_state(node).await {
            return StepResult::Failed { reason, serving: false };
        }
        // If a balancer is unreachable, use the saved state, so that the others are still restored.
        let saved = self.snapshot(node).await.unwrap_or_else(|_| self.saved_balancer_state(node));
        if let Some(saved) = saved {
            self.touched = true;
            if let Err(error) = drain::admit_when_ready(&mut self.run, &saved).await {
                let left = error.left.iter().map(|left| format!(" {}", sentence(left))).collect::<String>();
                let reason = sentence(format!("{node} could not be put back: {error}")) + &left;
                return StepResult::Failed { reason, serving: false };
            }
            self.clear_saved_state(node).await;
        }
        self.report(UpgradeEvent::PutBack, node, format!("{node} is back in service, as it was."));
        StepResult::Done { note: String::new(), seconds_milli: 0 }
    }

    /// Once every node is back: a sentence on each thing in which a balancer is not as the run found it.
    pub(super) async fn compare_balancers(&self) -> Vec<String> {
        if self.plan.nodes.iter().any(|node| self.saved_balancer_state(&node.name).is_some()) {
            return Vec::new();
        }
        drain::compare_balancers(&self.run).await
    }

    /// Clears the node's saved balancer state from the journal, so that a later drain does not mistake it for its own.
    async fn clear_saved_state(&mut self, node: &str) {
        if let Err(why) = self.write_note(node, BALANCERS_NOTE_KEY, Value::Null).await {
            self.hint(node, format!("Its return could not be written to the journal: {why}"));
        }
    }

    /// The node's balancer state from before its drain, extended by balancers that were configured since.
    async fn snapshot(&mut self, name: &str) -> Result<Option<FleetSaved>, String> {
        let Some(saved) = self.saved_balancer_state(name) else { return Ok(None) };
        let extended = self.run.fleet.extend(&saved).await.map_err(|error| error.to_string())?;
        self.keep_snapshot(name, &extended).await?;
        Ok(Some(extended))
    }

    async fn keep_snapshot(&mut self, name: &str, now: &FleetSaved) -> Result<(), String> {
        if self.saved_balancer_state(name).as_ref() == Some(now) {
            Ok(())
        } else {
            self.write_note(name, BALANCERS_NOTE_KEY, json!(now)).await
        }
    }

    fn saved_balancer_state(&self, node: &str) -> Option<FleetSaved> {
        self.read_note(node, BALANCERS_NOTE_KEY)
    }
}
