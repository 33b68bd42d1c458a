//! A node goes out of rotation, and comes back.

use crate::balancer::{Error, FleetSaved, Progress, Rules, Trouble};
use crate::run::{Answer, Event, Fault, FaultKind};

use super::clients::ProcessList;
use super::executor::{Executor, failed};
use super::signals::Stop;

impl Executor<'_> {
    /// Remembers what is in the balancers for a node, so that it is in the journal before it is changed.
    pub(super) async fn remember(&mut self, node: usize) -> Result<(), Fault> {
        let name = self.name(node);
        if self.roll.rotation.contains_key(&name) {
            return Ok(());
        }
        match self.fleet.remember(&name).await {
            Ok(saved) => {
                self.roll.rotation.insert(name, saved);
                Ok(())
            }
            Err(error) => {
                let kind = match error.trouble {
                    Trouble::Unreachable | Trouble::Forbidden => FaultKind::Unobservable,
                    _ => FaultKind::Refused,
                };
                Err(Fault { kind, ..self.balancer_fault(error) })
            }
        }
    }

    /// A balancer's error as the run shows it: what is left behind and what helps come as hints.
    pub(super) fn balancer_fault(&mut self, error: Error) -> Fault {
        let fault = failed(error.to_string());
        for hint in advice(error) {
            self.hint(hint);
        }
        fault
    }

    /// Takes a node out of every balancer and proves that no client is left on it. Asked to stop, it ends between the two:
    /// an order to a balancer is never dropped before its outcome is known.
    pub(super) async fn drain(&mut self, node: usize, stop: &Stop) -> Answer {
        let started = tokio::time::Instant::now();
        let name = self.name(node);
        let Some(saved) = self.roll.rotation.get(&name).cloned() else {
            return Answer::Failed(failed("The balancer state of the node was not recorded."));
        };
        // From now on the journal goes through nodes that stay.
        if let Some(writer) = &mut self.writer {
            writer.avoid(Some(&name)).await;
        }
        let ours = self.own_sessions(&name).await;
        let monitors = match self.fleet.monitors().await {
            Ok(monitors) => monitors,
            Err(error) => return Answer::Failed(self.balancer_fault(error)),
        };
        self.tell(Event::DrainStarted { node: name.clone() });
        if stop.is_asked.get() {
            return Answer::Cancelled;
        }
        if let Err(error) = self.fleet.drain(&saved).await {
            return Answer::Failed(self.balancer_fault(error));
        }
        match self.until_empty(node, saved, ours, monitors, stop).await {
            Ok(None) => Answer::Cancelled,
            Ok(Some(closed)) => {
                let seconds = started.elapsed().as_secs_f64();
                self.seconds.drain += seconds;
                self.tell(Event::Drained { node: name, seconds, closed });
                Answer::Done
            }
            Err(fault) => Answer::Failed(fault),
        }
    }

    /// The threads on a node that are no clients: the run's own, and those of a tool that waits for it.
    async fn own_sessions(&mut self, name: &str) -> Vec<u64> {
        let mut ours: Vec<u64> =
            self.request.aside.iter().filter(|(at, _)| at == name).map(|(_, thread)| *thread).collect();
        if let Some(writer) = &mut self.writer {
            ours.extend(writer.thread().await.filter(|(at, _)| at == name).map(|(_, thread)| thread));
        }
        ours.extend(self.sampler.as_ref().and_then(|sampler| sampler.keep_out(name)));
        ours
    }

    /// Waits until no client is left on a drained node. Returns how many connections were closed; `None` where the run was asked to
    /// stop.
    async fn until_empty(
        &mut self,
        node: usize,
        mut saved: FleetSaved,
        ours: Vec<u64>,
        monitors: Vec<String>,
        stop: &Stop,
    ) -> Result<Option<usize>, Fault> {
        let name = self.name(node);
        let rules = Rules::from(&self.plan.policy);
        self.observer(node).await?;
        let Some(mut session) = self.nodes.observers[node].take() else {
            return Err(failed("There is no session with the node."));
        };
        let mut list = ProcessList::new(&mut session, ours, monitors);
        let report = |Progress { sessions, clients, .. }| {
            if clients > 0 {
                self.reporter.tell(Event::DrainProgress { node: name.clone(), sessions, clients });
            }
        };
        let outcome = tokio::select! {
            biased;
            () = stop.asked() => None,
            outcome = self.fleet.wait_until_empty(&mut saved, &mut list, rules, report) => Some(outcome),
        };
        self.nodes.observers[node] = Some(session);
        self.roll.rotation.insert(name, saved);
        match outcome {
            None => Ok(None),
            Some(Ok(emptied)) => {
                emptied.repaired.into_iter().for_each(|text| self.hint(text));
                Ok(Some(emptied.closed_idle + emptied.closed_busy))
            }
            Some(Err(error)) => Err(self.balancer_fault(error)),
        }
    }

    /// A balancer that was reloaded has forgotten the drain, and sends clients to a node that answers no COMMIT. It is set again.
    pub(super) async fn keep_drained(&mut self, node: usize) {
        let name = self.name(node);
        let Some(saved) = self.roll.rotation.get_mut(&name) else { return };
        let watch = match self.fleet.watch(saved).await {
            Ok(watch) => watch,
            Err(error) if error.trouble == Trouble::Settings => {
                self.roll.drain_was_lost = true;
                if !std::mem::replace(&mut self.roll.settings_reported, true) {
                    self.hint(format!("The configuration of a load balancer was changed: {error}"));
                }
                return;
            }
            // One that cannot be seen for a moment is asked again soon.
            Err(_) => return,
        };
        if watch.repaired.is_empty() {
            return;
        }
        self.roll.drain_was_lost = true;
        // From here on, block even the sessions that a drain lets through.
        if watch.sessions == Some(0)
            && let Err(error) = self.fleet.shut(saved).await
        {
            tracing::info!("{name} is drained again, and not closed: {error}");
        }
        watch.repaired.into_iter().for_each(|text| self.hint(text));
    }

    /// Waits again for an empty node, after a balancer had lost the drain. Says why it did not go on waiting, where it was asked to stop.
    pub(super) async fn empty_again(&mut self, node: usize, stop: &Stop) -> Result<Option<String>, Fault> {
        let name = self.name(node);
        let Some(saved) = self.roll.rotation.get(&name).cloned() else { return Ok(None) };
        let ours = self.own_sessions(&name).await;
        let monitors = self.fleet.monitors().await.unwrap_or_default();
        let emptied = self.until_empty(node, saved, ours, monitors, stop).await?;
        Ok(emptied.is_none().then(|| "It was asked to stop.".to_owned()))
    }

    /// A balancer that was reloaded may have taken the state of its servers from an old file, in which a node is out that was given
    /// back since.
    pub(super) async fn give_back_again(&mut self, node: usize) -> bool {
        let name = self.name(node);
        let Some(saved) = self.roll.returned.get(&name).filter(|_| !self.roll.rotation.contains_key(&name)).cloned()
        else {
            return false;
        };
        if !self.fleet.is_shut_again(&saved).await.unwrap_or(false)
            || self.ready_for_clients(node).await.is_err()
            || self.fleet.admit(&saved).await.is_err()
        {
            return false;
        }
        self.hint(format!("A load balancer had taken {name} out again, as it was during its turn. It was put back."));
        self.fleet.wait_until_served(&saved).await.is_ok()
    }

    /// Gives a node back to every balancer and waits until it serves.
    pub(super) async fn admit(&mut self, node: usize) -> Answer {
        let started = tokio::time::Instant::now();
        let name = self.name(node);
        let Some(saved) = self.roll.rotation.get(&name).cloned() else {
            // Nothing was changed, or the state to restore is unknown.
            return match self.fleet.serves(&name).await {
                Ok(true) => Answer::Done,
                Ok(false) => Answer::Failed(failed(format!(
                    "Node {name} is out of rotation, and the journal does not hold what was there before."
                ))),
                Err(error) => Answer::Failed(self.balancer_fault(error)),
            };
        };
        if let Err(why) = self.ready_for_clients(node).await {
            return Answer::Failed(failed(why));
        }
        if let Err(error) = self.fleet.admit(&saved).await {
            return Answer::Failed(self.balancer_fault(error));
        }
        if let Err(error) = self.fleet.wait_until_served(&saved).await {
            return Answer::Failed(self.balancer_fault(error));
        }
        self.roll.drain_was_lost = false;
        if let Some(saved) = self.roll.rotation.remove(&name) {
            self.roll.returned.insert(name.clone(), saved);
        }
        if let Some(writer) = &mut self.writer {
            writer.avoid(None).await;
        }
        if let Some(sampler) = &self.sampler {
            sampler.let_in(&name);
        }
        let seconds = started.elapsed().as_secs_f64();
        self.seconds.admit += seconds;
        self.tell(Event::Admitted { node: name, seconds });
        Answer::Done
    }
}

/// What a balancer's error has left behind, and what helps.
fn advice(error: Error) -> Vec<String> {
    error.left.into_iter().map(|left| format!("Left behind: {left}")).chain(error.hints).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_a_balancer_advises_is_reported() {
        let error = Error::new(Trouble::Refused, "proxy", "No.").hint("Wait.").left("n1 may be drained in proxy");
        assert_eq!(advice(error), ["Left behind: n1 may be drained in proxy", "Wait."]);
    }
}
