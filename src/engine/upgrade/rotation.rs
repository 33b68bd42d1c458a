//! A node leaves the load balancers, stays out of them for as long as it must, and comes back.

use std::time::{Duration, Instant};

use serde_json::{Value, json};
use tokio::time::sleep;

use super::event::{EventKind, UpgradeEvent};
use super::perform::Said;
use super::runner::{BALANCERS, Runner};
use crate::balancer::{Error, FleetSaved, Rules, Trouble, Watch};
use crate::engine::clients::{ProcessList, Unlisted};
use crate::engine::in_service::give_back;
use crate::failure::sentence;
use crate::plan::AfterDrainTimeout;
use crate::upgrade::StepResult;

/// How long a balancer that is being reloaded or restarted may be out of sight.
const UNSEEN: Duration = Duration::from_secs(10);
/// How often it is asked meanwhile.
const EVERY: Duration = Duration::from_millis(250);

impl Runner<'_> {
    /// The node leaves the load balancers, and its sessions with it.
    pub(super) async fn drain(&mut self, name: &str) -> Said {
        if self.fleet.labels().next().is_none() {
            self.hint(name, "There is no load balancer; its clients will see the server stop.");
            return Ok(String::new());
        }
        let begun = Instant::now();
        let mut saved = match self.snapshot(name).await? {
            Some(saved) => {
                // It was drained by an earlier attempt. What was true of the others then need not be true now.
                self.fleet.spare(name).await.map_err(|error| error.to_string())?;
                saved
            }
            None => {
                let saved = self.fleet.remember(name).await.map_err(|error| error.to_string())?;
                self.remember(name, BALANCERS, json!(saved)).await?;
                saved
            }
        };
        self.tell(UpgradeEvent::node(EventKind::DrainStarted, name, "It gets no new sessions."));
        self.touched = true;
        self.fleet.drain(&saved).await.map_err(|error| error.to_string())?;
        self.held = Some(name.to_owned());
        let policy = &self.settings.policy;
        let rules = Rules::from(policy);
        let unlisted = self.fleet.consent().is_some();
        let emptied = if unlisted {
            self.hint(name, "Clients that do not come through a load balancer will see the server stop.");
            // Which of the node's clients came through a balancer its process list does not show; the balancers count theirs.
            self.fleet.wait_until_empty(&mut saved, &mut Unlisted, rules, |_| {}).await
        } else {
            let monitors = self.fleet.monitors().await.map_err(|error| error.to_string())?;
            let session = self.connector.observer(self.node(name)?).await;
            let mut session = session.map_err(|error| error.to_string())?;
            let ours = self.sampler.as_ref().and_then(|sampler| sampler.keep_out(name));
            let mut clients = ProcessList::new(&mut session, ours.into_iter().collect(), monitors);
            let emptied = self.fleet.wait_until_empty(&mut saved, &mut clients, rules, |_| {}).await;
            session.close().await;
            emptied
        };
        self.keep_snapshot(name, &saved).await?;
        let emptied = match emptied {
            Err(error) if unlisted && error.trouble == Trouble::Stayed && rules.then == AfterDrainTimeout::CloseAll => {
                self.hint(name, format!("{error} They will see the server stop: after_drain_timeout is close-all."));
                return Ok(String::new());
            }
            emptied => emptied,
        };
        let emptied = emptied.map_err(|error| {
            let hints: String = error.hints.iter().map(|hint| format!(" {hint}")).collect();
            format!("{error}{hints}")
        })?;
        let closed = emptied.closed_idle + emptied.closed_busy;
        let seconds = begun.elapsed().as_secs_f64();
        let text = format!("No session is left on it after {seconds:.1} s.");
        self.tell(UpgradeEvent::node(EventKind::Drained { seconds, closed }, name, text));
        Ok(String::new())
    }

    /// Sees that the drain still holds, and sets it again where a balancer has lost it: a reload or a restart forgets
    /// it, and clients would meet an unverified server. `answers` says whether the node's server does.
    pub(super) async fn hold_drain(&mut self, name: &str, answers: bool) -> Result<(), String> {
        let begun = Instant::now();
        while let Some(saved) = self.saved(name) {
            let watch = match self.fleet.extend(&saved).await {
                Ok(mut saved) => {
                    self.keep_snapshot(name, &saved).await?;
                    let watch = self.look_again(&mut saved).await;
                    self.keep_snapshot(name, &saved).await?;
                    watch
                }
                Err(error) => Err(error),
            };
            match watch {
                Ok(watch) => {
                    self.tell_repaired(name, watch);
                    break;
                }
                Err(error) if error.trouble == Trouble::Unreachable && begun.elapsed() < UNSEEN => sleep(EVERY).await,
                // To some a server that does not answer is down, and down is all that they say of it. It is looked at
                // again as soon as it is back.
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

    /// A drain lets persistent sessions through, so a node whose drain was set again is also shut.
    async fn look_again(&self, saved: &mut FleetSaved) -> Result<Watch, Error> {
        let watch = self.fleet.watch(saved).await?;
        if !watch.repaired.is_empty() && watch.sessions == Some(0) {
            self.fleet.shut(saved).await?;
        }
        Ok(watch)
    }

    fn tell_repaired(&self, name: &str, watch: Watch) {
        let came = watch.sessions.filter(|sessions| *sessions > 0);
        for text in &watch.repaired {
            self.hint(name, text.clone());
        }
        if let Some(came) = came {
            self.hint(name, format!("{came} session(s) connected although it was drained."));
        }
    }

    /// The node is back in the load balancers.
    pub(super) async fn admit(&mut self, name: &str) -> Said {
        match self.snapshot(name).await? {
            Some(saved) => {
                give_back(self.connector, self.fleet, &saved).await.map_err(|error| error.to_string())?;
                self.forget(name).await;
            }
            None => {
                let out = self.missing_in(name).await?;
                if !out.is_empty() {
                    return Err(format!(
                        "{name} gets no sessions from {}, and the journal does not hold what was there before. Put it back by hand, then resume.",
                        out.join(" and ")
                    ));
                }
            }
        }
        if let Some(sampler) = &self.sampler {
            sampler.let_in(name);
        }
        self.tell(UpgradeEvent::node(EventKind::Admitted, name, "It is back in service."));
        Ok(String::new())
    }

    /// A node whose server runs as before goes back into service.
    pub(super) async fn put_back(&mut self, node: &str) -> StepResult {
        // What can be put back is put back, even where one of the balancers is out of sight.
        let saved = self.snapshot(node).await.unwrap_or_else(|_| self.saved(node));
        let done = match &saved {
            Some(saved) => {
                self.touched = true;
                give_back(self.connector, self.fleet, saved).await
            }
            None => Ok(()),
        };
        if let Err(error) = done {
            let left = error.left.iter().map(|left| format!(" {}", sentence(left))).collect::<String>();
            let reason = sentence(format!("{node} could not be put back: {error}")) + &left;
            return StepResult::Failed { reason, serving: false };
        }
        if saved.is_some() {
            self.forget(node).await;
        }
        if let Some(sampler) = &self.sampler {
            sampler.let_in(node);
        }
        self.tell(UpgradeEvent::node(EventKind::PutBack, node, format!("{node} is back in service, as it was.")));
        StepResult::Done { note: String::new(), seconds_milli: 0 }
    }

    /// Otherwise a later attempt would take what was before this drain for what was before its own.
    async fn forget(&mut self, node: &str) {
        if let Err(why) = self.remember(node, BALANCERS, Value::Null).await {
            self.hint(node, format!("Its return could not be written to the journal: {why}"));
        }
    }

    /// What the balancers said of the node before it was drained, with what has come into the configuration since.
    async fn snapshot(&mut self, name: &str) -> Result<Option<FleetSaved>, String> {
        let Some(saved) = self.saved(name) else { return Ok(None) };
        let extended = self.fleet.extend(&saved).await.map_err(|error| error.to_string())?;
        self.keep_snapshot(name, &extended).await?;
        Ok(Some(extended))
    }

    async fn keep_snapshot(&mut self, name: &str, now: &FleetSaved) -> Result<(), String> {
        if self.saved(name).as_ref() == Some(now) { Ok(()) } else { self.remember(name, BALANCERS, json!(now)).await }
    }

    fn saved(&self, node: &str) -> Option<FleetSaved> {
        serde_json::from_value(self.noted(node, BALANCERS)?.clone()).ok()
    }
}
