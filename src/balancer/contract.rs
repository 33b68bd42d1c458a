//! The rules that hold behind every kind of balancer. A kind only reports facts, and `tests/live/balancer/contract/` plays the rules
//! against each.
//!
//! | rule | the kind reports | it is kept by |
//! |---|---|---|
//! | A node is drained only on a layout that is known. | [`Balancer::unknown_layout`] | [`Fleet::check_layouts`] |
//! | No service loses its last server. | [`View::services`] | [`View::check_services_can_spare`] |
//! | No service loses its server or its writer during a drain. | the same | [`Fleet::check_services_go_on`] |
//! | A node that changes its role loses no session. | [`Balancer::release_heir`] | [`Fleet::release_heirs`] |
//! | Nor does the donor of a restart, unless the user agrees. | [`View::donors`] | `upgrade/checks.rs` |
//! | A plan sees a node that is out of rotation. | [`View::nodes`] | [`Fleet::check_all_serve`] |
//! | All changes are recorded first, and restored item by item. | [`Balancer::remember`] | [`Fleet::admit`] |
//! | A state of the run's that a crash brings back is taken back. | [`Balancer::is_shut`] | [`Fleet::is_shut_again`] |
//! | Open sessions stay where they are. | [`super::Traffic::shares_connections`] | `engine/planner/writer.rs` |

use std::sync::PoisonError;

#[cfg(doc)]
use super::Balancer;
use super::fleet::retry_while_unreachable;
use super::{Error, Fleet, FleetSaved, Service, Trouble, View};
use crate::retry::{Backoff, retry};

/// A service may be without its writer until its monitor's next look. MaxScale's come every 2 s.
const LOOKS_AT_A_LOSS: u32 = 7;
const LOOK_INTERVAL: Backoff = Backoff::Steady(500);

impl View {
    /// Refuses the drain of a service's last server. `has_standby`: a node gives up its `read_only` before that drain.
    pub(super) fn check_services_can_spare(&self, node: &str, has_standby: bool) -> Result<(), Error> {
        let rests_on_node =
            |service: &&Service| service.serving == [node] && !(has_standby && service.follows_read_only);
        let Some(service) = self.services.iter().find(rests_on_node) else { return Ok(()) };
        let text = format!("{node} is the last server of {} that takes sessions; it is not drained.", service.name);
        Err(Error::new(Trouble::Refused, &self.balancer, text).hint(format!("Give {} another server.", service.name)))
    }
}

impl Fleet {
    /// # Errors
    /// The first balancer on whose layout no drain is known to be safe, or that cannot be seen.
    pub async fn check_layouts(&self) -> Result<(), Error> {
        for balancer in &self.balancers {
            if let Some(layout) = retry_while_unreachable(|| balancer.unknown_layout()).await? {
                return Err(Error::new(Trouble::Refused, balancer.label(), layout.setting).hint(layout.remedy));
            }
        }
        Ok(())
    }

    /// # Errors
    /// The first node that a balancer sends no sessions to. A run drains no node while another one is out.
    pub(crate) async fn check_all_serve(&self) -> Result<(), Error> {
        for (label, view) in self.observe_with_retries().await {
            if let Some(out) = view?.nodes.iter().find(|node| !node.standing.is_usable()) {
                let text = format!("Node {} is out of rotation ({}).", out.node, out.standing.word());
                return Err(Error::new(Trouble::Refused, label, text).hint("Put that node back first."));
            }
        }
        Ok(())
    }

    /// The last look before a drain. It notes the services of `node` that work, for [`Fleet::check_services_go_on`].
    ///
    /// # Errors
    /// When the node has become a service's last server since its state was recorded.
    pub async fn prepare_drain(&self, node: &str) -> Result<(), Error> {
        let mut working = Vec::new();
        for (label, view) in self.observe_with_retries().await {
            let view = view?;
            view.check_services_can_spare(node, false)?;
            let of_node = view.services.into_iter().filter(|it| it.serving.iter().any(|name| name == node));
            working.extend(of_node.filter(|it| it.lack().is_none()).map(|it| (label.clone(), it.name)));
        }
        *self.services_of_drained_node.lock().unwrap_or_else(PoisonError::into_inner) = working;
        Ok(())
    }

    /// # Errors
    /// When a service that worked with the drained node has no server or no writer now. The node is needed there.
    pub async fn check_services_go_on(&self) -> Result<(), Error> {
        retry!(LOOKS_AT_A_LOSS, LOOK_INTERVAL, self.look_at_services().await, Err(Error { .. }))
    }

    async fn look_at_services(&self) -> Result<(), Error> {
        let watched = self.services_of_drained_node.lock().unwrap_or_else(PoisonError::into_inner).clone();
        for balancer in self.balancers.iter().filter(|it| watched.iter().any(|(label, _)| label == it.label())) {
            // The watch of the drain reports a balancer that cannot be seen.
            let Ok(view) = balancer.observe_settled().await else { continue };
            for service in view.services.iter().filter(|it| watched.contains(&(view.balancer.clone(), it.name.clone())))
            {
                if let Some(lack) = service.lack() {
                    let text = format!("During the drain, {} has lost {lack}.", service.name);
                    return Err(Error::new(Trouble::Refused, &view.balancer, text));
                }
            }
        }
        Ok(())
    }

    /// [`Balancer::release_heir`] in all balancers. Repeat it until no session is left, and drain then.
    ///
    /// # Errors
    /// The balancer that failed.
    pub async fn release_heirs(&self, saved: &FleetSaved) -> Result<u64, Error> {
        let mut sessions = 0;
        for balancer in &self.balancers {
            let state = self.state(balancer.as_ref(), saved)?;
            sessions += retry_while_unreachable(|| balancer.release_heir(state)).await?;
        }
        Ok(sessions)
    }
}
