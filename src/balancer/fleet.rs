//! All balancers of the configuration together.

use std::collections::{BTreeMap, BTreeSet};
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{
    Absence, Balancer, Client, Error, Hazards, Kept, Pending, Route, SavedState, Traffic, Trouble, View, Watch,
};

/// How long a balancer that was asked to take a node back may need to see that it is healthy: a few health checks.
const ADMIT_TIMEOUT: Duration = Duration::from_secs(60);
/// The interval at which a balancer is polled while it takes a node back or is out of reach.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

/// How long a balancer that is being reloaded or restarted may be out of reach: at the beginning of a run and in its middle.
pub(super) const UNREACHABLE_GRACE: Duration = Duration::from_secs(10);

/// Asks again while the balancer is out of reach, for [`UNREACHABLE_GRACE`] at most. Only for what may be repeated.
pub(super) async fn retry_while_unreachable<'a, T>(mut ask: impl FnMut() -> Pending<'a, T>) -> Result<T, Error> {
    let started = tokio::time::Instant::now();
    loop {
        match ask().await {
            Err(error) if error.trouble == Trouble::Unreachable && started.elapsed() < UNREACHABLE_GRACE => {
                tokio::time::sleep(POLL_INTERVAL).await;
            }
            other => return other,
        }
    }
}

/// Possible reasons why sessions still reach a drained node.
pub(super) const DRAIN_BYPASS_HINT: &str = "Something in a balancer's configuration sends sessions past a drain: in HAProxy a \
    `use-server` rule, a stick table, a cookie, `force-persist` or `option persist`. docs/deploy/load-balancers.md says what can be done.";

/// Says whether its run may still change anything. Another process takes a run over whose own was frozen for a while; once that
/// one wakes up, it must not drain a node that was given back since.
pub type Permit = Arc<dyn Fn() -> Pin<Box<dyn Future<Output = bool> + Send>> + Send + Sync>;

/// Every balancer in front of the cluster. A drain is a drain in all of them.
///
/// A method that asks the balancers fails if one of them cannot be seen, unless it returns a result for each.
pub struct Fleet {
    pub(super) balancers: Vec<Box<dyn Balancer>>,
    /// Some clients bypass every balancer that this tool can control.
    unguarded: bool,
    min_serving: usize,
    /// Labels of balancers that a person says exist no more: nothing can be put back there.
    gone: Vec<String>,
    /// Drains that were set again while another balancer could not be seen.
    unreported: Mutex<Vec<String>>,
    permit: Option<Permit>,
    /// The services that worked with the node before its drain, each with the label of its balancer.
    pub(super) services_of_drained_node: Mutex<Vec<(String, String)>>,
}

/// What was found in all balancers before one node was drained. It goes into the journal before the drain begins.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FleetSaved {
    pub node: String,
    /// By the label of the balancer.
    pub balancers: BTreeMap<String, SavedState>,
    /// The node is known to have had `read_only`, so it may return with it. Formats up to 8 do not say.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub had_read_only: bool,
}

/// What a node does once it is back in a balancer that tells writers from readers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    AsFound,
    /// It gets no writes until the balancer's monitor finds it writable.
    Reader,
}

impl FleetSaved {
    /// The part that shows whole balancers, and not one node's place in them, for [`Fleet::compare`]. `None` if there is none.
    pub fn of_whole_balancers(&self) -> Option<Self> {
        let mut whole = self.clone();
        whole.balancers.retain(|_, state| matches!(state, SavedState::Proxysql(_)));
        (!whole.balancers.is_empty()).then_some(whole)
    }

    /// A sentence on each thing that the drain changes besides the node's own state.
    pub(crate) fn describe_other_changes(&self) -> impl Iterator<Item = String> {
        self.balancers.iter().filter_map(|(label, state)| match state {
            SavedState::Maxscale(found) => found.describe_move(label),
            _ => None,
        })
    }

    /// Whether a balancer only lets go of the node when it is desynced. Its drain then includes `wsrep_desync=ON`.
    pub fn drains_by_desync(&self) -> bool {
        self.balancers.values().any(|state| matches!(state, SavedState::Kubernetes(found) if found.by_desync))
    }
}

impl Fleet {
    pub(super) fn new(balancers: Vec<Box<dyn Balancer>>, unguarded: bool, min_serving: usize) -> Self {
        Self {
            balancers,
            unguarded,
            min_serving,
            gone: Vec::new(),
            unreported: Mutex::default(),
            permit: None,
            services_of_drained_node: Mutex::default(),
        }
    }

    /// What somebody has to consent to (`no-balancer`) when no balancer, or not every one, can be told to
    /// drain; `None` when all can.
    pub(crate) fn why_consent_is_needed(&self) -> Option<&'static str> {
        self.unguarded.then_some(
            "No load balancer is configured (kind none, or no [[balancer]] at all), so clients cannot be moved away \
             from a node. Clients that connect directly stay: remove the node from their configuration before its \
             turn. Otherwise the run waits until `drain_timeout`, and clients that stay hang in COMMIT while the DDL \
             runs.",
        )
    }

    /// Before a drain is set again that was lost, this is asked.
    pub fn ask_before_repairs(&mut self, permit: Permit) {
        self.permit = Some(permit);
    }

    /// Takes over the balancers of the same configuration, opened for other nodes.
    pub(crate) fn replace_balancers(&mut self, reopened: Self) {
        self.balancers = reopened.balancers;
    }

    /// A fleet for each balancer, so that one which fails does not undo the others.
    pub(crate) fn split_per_balancer(self) -> Vec<Self> {
        self.balancers.into_iter().map(|one| Self::new(vec![one], self.unguarded, self.min_serving)).collect()
    }

    /// Leaves out the balancers of which nothing was saved.
    pub(crate) fn retain_saved_balancers(&mut self, saved: &FleetSaved) {
        self.balancers.retain(|balancer| saved.balancers.contains_key(balancer.label()));
    }

    pub fn labels(&self) -> impl Iterator<Item = &str> {
        self.balancers.iter().map(|balancer| balancer.label())
    }

    /// Takes a person's word (`--gone-balancer`) that these balancers exist no more: what was remembered of them is not
    /// missed. `remembered` is all saved state; it may be empty if that is not known yet.
    ///
    /// # Errors
    /// When this configuration still has one of them, or nothing was remembered of it in any of `remembered`.
    pub fn give_up(&mut self, gone: &[String], remembered: &[&FleetSaved]) -> Result<(), Error> {
        for label in gone {
            if self.labels().any(|one| one == label) {
                return Err(Error::new(
                    Trouble::Refused,
                    label,
                    "`--gone-balancer` names it, and this configuration has it. Nothing was changed.",
                )
                .hint(
                    "Remove its [[balancer]] from the configuration if it no longer exists. Otherwise leave the \
                       option out.",
                ));
            }
            if !remembered.iter().any(|saved| saved.balancers.contains_key(label)) {
                let known: BTreeSet<&str> =
                    remembered.iter().flat_map(|saved| saved.balancers.keys()).map(String::as_str).collect();
                let known = if known.is_empty() {
                    "No node is out of rotation in any balancer.".to_owned()
                } else {
                    format!("Nodes are out of rotation in: {}.", known.into_iter().collect::<Vec<_>>().join(", "))
                };
                return Err(Error::new(
                    Trouble::Refused,
                    label,
                    format!(
                        "`--gone-balancer` names it, and no node was taken out of rotation there. {known} Nothing was changed."
                    ),
                ));
            }
        }
        self.gone = gone.to_vec();
        Ok(())
    }

    /// Whether every balancer that a node was taken out of is in this configuration: only then can it be given back.
    ///
    /// # Errors
    /// The balancer that is missing here.
    pub(crate) fn check_saved_are_configured(&self, saved: &FleetSaved) -> Result<(), Error> {
        let Some(label) = self.unconfigured_balancer(saved) else { return Ok(()) };
        Err(Error::new(
            Trouble::Refused,
            label,
            format!(
                "Node {} was taken out of rotation in this balancer, and this configuration does not have it. Nothing was \
                 changed; the node may still be out.",
                saved.node
            ),
        )
        .hint(
            "Use the configuration of the host on which the run began (--config), or add its [[balancer]] to this one: `name` \
             decides what it is called where it is reached in another way.",
        )
        .hint(format!("If the balancer no longer exists, add --gone-balancer '{label}'.")))
    }

    /// Whether these are the balancers that a node was taken out of, and no others.
    ///
    /// # Errors
    /// The balancer that is missing here, or that was not there then.
    pub fn is_that_of(&self, saved: &FleetSaved) -> Result<(), Error> {
        self.check_saved_are_configured(saved)?;
        let node = &saved.node;
        if let Some(label) = self.labels().find(|label| !saved.balancers.contains_key(*label)) {
            return Err(Error::new(
                Trouble::Refused,
                label,
                format!(
                    "This balancer was not in the configuration when node {node} was taken out of rotation in all others. Nothing \
                     was changed; the node may still be out."
                ),
            )
            .hint("Use the configuration of the host on which the run began (--config)."));
        }
        Ok(())
    }

    /// A balancer that something was remembered of, that this configuration does not have, and that is not given up.
    fn unconfigured_balancer<'a>(&self, saved: &'a FleetSaved) -> Option<&'a str> {
        let here = |label: &str| self.labels().any(|one| one == label) || self.gone.iter().any(|gone| gone == label);
        saved.balancers.keys().map(String::as_str).find(|label| !here(label))
    }

    /// The nodes in the order in which they are best drained: those that a balancer cannot let go of now come last.
    pub async fn order(&self, nodes: &[String]) -> Result<Vec<String>, Error> {
        let mut last = Vec::new();
        for balancer in &self.balancers {
            last.extend(retry_while_unreachable(|| balancer.observe()).await?.last);
        }
        let (late, mut order): (Vec<String>, Vec<String>) = nodes.iter().cloned().partition(|node| last.contains(node));
        order.extend(late);
        Ok(order)
    }

    /// Users of the balancers' own health checks: their connections to a node are not clients.
    pub async fn monitors(&self) -> Result<Vec<String>, Error> {
        let mut users = Vec::new();
        for balancer in &self.balancers {
            users.extend(retry_while_unreachable(|| balancer.observe()).await?.monitors);
        }
        Ok(users)
    }

    /// The [`Balancer::co_writers`] of all balancers.
    pub(crate) async fn co_writers(&self, node: &str) -> Result<Vec<String>, Error> {
        let mut nodes = Vec::new();
        for balancer in &self.balancers {
            nodes.extend(retry_while_unreachable(|| balancer.co_writers(node)).await?);
        }
        Ok(nodes)
    }

    /// The first [`Balancer::moves_open_sessions`] of any balancer.
    pub async fn moves_open_sessions(&self, node: &str, absence: Absence) -> Result<Option<String>, Error> {
        for balancer in &self.balancers {
            if let Some(cause) = retry_while_unreachable(|| balancer.moves_open_sessions(node, absence)).await? {
                return Ok(Some(cause));
            }
        }
        Ok(None)
    }

    /// The [`Balancer::routes`] of all balancers.
    pub(crate) async fn routes(&self, node: &str) -> Result<Vec<Route>, Error> {
        let mut routes = Vec::new();
        for balancer in &self.balancers {
            routes.extend(retry_while_unreachable(|| balancer.routes(node)).await?);
        }
        Ok(routes)
    }

    /// [`Balancer::uses_spares`] for a route of `node`.
    pub(crate) async fn uses_spares(&self, node: &str, route: &Route) -> Result<bool, Error> {
        match self.balancers.iter().find(|balancer| balancer.label() == route.balancer) {
            Some(balancer) => retry_while_unreachable(|| balancer.uses_spares(node, &route.backend)).await,
            None => Ok(false),
        }
    }

    /// [`Balancer::hand_over`] in all balancers.
    pub(crate) async fn hand_over(&self, from: &str, to: &str) -> Result<(), Error> {
        for balancer in &self.balancers {
            retry_while_unreachable(|| balancer.hand_over(from, to)).await?;
        }
        Ok(())
    }

    /// Whether every balancer can be used: reachable, willing, and with all names known. Changes nothing.
    ///
    /// # Errors
    /// The first balancer that cannot be used.
    pub async fn check(&self) -> Result<Vec<View>, Error> {
        let mut views = Vec::new();
        for balancer in &self.balancers {
            views.push(retry_while_unreachable(|| balancer.check()).await?);
        }
        Ok(views)
    }

    /// What each balancer says now, with its label. One that cannot be seen does not hide the others.
    pub async fn observe(&self) -> Vec<(String, Result<View, Error>)> {
        let mut views = Vec::new();
        for balancer in &self.balancers {
            views.push((balancer.label().to_owned(), balancer.observe().await));
        }
        views
    }

    /// As [`Fleet::observe`], in the middle of a run: one that is being restarted is asked again for a while.
    pub(crate) async fn observe_with_retries(&self) -> Vec<(String, Result<View, Error>)> {
        let mut views = Vec::new();
        for balancer in &self.balancers {
            views.push((balancer.label().to_owned(), retry_while_unreachable(|| balancer.observe_settled()).await));
        }
        views
    }

    /// Where the clients of all balancers are. Nothing is known where there is no balancer.
    pub async fn traffic(&self) -> Result<Traffic, Error> {
        let mut each = Vec::new();
        for balancer in &self.balancers {
            each.push(balancer.traffic().await?.unwrap_or_default());
        }
        Ok(each.into_iter().reduce(Traffic::and).unwrap_or_default())
    }

    /// [`Balancer::attached`] of all balancers.
    pub async fn attached(&self, node: &str) -> Result<Vec<Client>, Error> {
        let mut all = Vec::new();
        for balancer in &self.balancers {
            all.extend(balancer.attached(node).await?);
        }
        Ok(all)
    }

    /// As [`Fleet::traffic`], in the middle of a run: a balancer that is being restarted is asked again for a while.
    pub(crate) async fn traffic_with_retries(&self) -> Result<Traffic, Error> {
        retry_while_unreachable(|| Box::pin(self.traffic())).await
    }

    /// What the balancers' platforms would do to a roll.
    pub(crate) async fn hazards(&self) -> Result<Hazards, Error> {
        let mut all = Hazards::default();
        for balancer in &self.balancers {
            let Hazards { found, sync_wait, pod_addresses, needs_maxscale } =
                retry_while_unreachable(|| balancer.hazards()).await?;
            all.pod_addresses.extend(pod_addresses);
            all.needs_maxscale |= needs_maxscale;
            all.found.extend(found);
            all.sync_wait |= sync_wait;
        }
        Ok(all)
    }

    /// The queries that each balancer has seen and that hold one of these names, with its label.
    pub async fn queries(&self, names: &[String]) -> Vec<(String, Result<Option<Kept>, Error>)> {
        let mut all = Vec::new();
        for balancer in &self.balancers {
            all.push((balancer.label().to_owned(), balancer.queries(names).await));
        }
        all
    }

    /// Whether every balancer sends new sessions to `node`, or would as soon as its better places are gone. True where
    /// there is no balancer.
    pub async fn serves(&self, node: &str) -> Result<bool, Error> {
        Ok(self.balancers_not_routing_to(node).await?.is_empty())
    }

    /// The labels of the balancers that send no sessions to `node`, not even when its better places are gone.
    pub(crate) async fn balancers_not_routing_to(&self, node: &str) -> Result<Vec<String>, Error> {
        let mut out = Vec::new();
        for balancer in &self.balancers {
            if !retry_while_unreachable(|| balancer.observe_settled()).await?.serves(node) {
                out.push(balancer.label().to_owned());
            }
        }
        Ok(out)
    }

    /// What has to be put back after `node` was drained. Changes nothing; journal it before [`Fleet::drain`].
    ///
    /// # Errors
    /// When a balancer cannot be read, when too few nodes would go on serving, or when it must not be drained now.
    pub async fn remember(&self, node: &str) -> Result<FleetSaved, Error> {
        self.remember_with_standby(node, None).await
    }

    /// Like [`Fleet::remember`], where `standby` gives up its `read_only` before the drain.
    pub(crate) async fn remember_with_standby(&self, node: &str, standby: Option<&str>) -> Result<FleetSaved, Error> {
        self.check_enough_serve_without(node).await?;
        self.capture(node, standby).await
    }

    /// Like [`Fleet::remember_with_standby`], without counting the nodes that go on serving.
    pub(crate) async fn capture(&self, node: &str, standby: Option<&str>) -> Result<FleetSaved, Error> {
        self.check_layouts().await?;
        let mut balancers = BTreeMap::new();
        for balancer in &self.balancers {
            let state = retry_while_unreachable(|| balancer.remember_with_standby(node, standby)).await?;
            let view = retry_while_unreachable(|| balancer.observe_settled()).await?;
            view.check_services_can_spare(node, standby.is_some())?;
            balancers.insert(balancer.label().to_owned(), state);
        }
        Ok(FleetSaved { node: node.to_owned(), balancers, had_read_only: false })
    }

    /// Like [`Fleet::remember`], for a node that has left the cluster. Where it is still out, what was saved `earlier` stays.
    /// `None` if no balancer has to be told.
    pub(crate) async fn remember_gone(
        &self,
        node: &str,
        earlier: Option<&FleetSaved>,
    ) -> Result<Option<FleetSaved>, Error> {
        let (mut balancers, mut is_needed) = (earlier.map(|it| it.balancers.clone()).unwrap_or_default(), false);
        for balancer in &self.balancers {
            if retry_while_unreachable(|| balancer.follows_galera(node)).await? {
                continue;
            }
            let state = match balancers.get(balancer.label()) {
                Some(state) if retry_while_unreachable(|| balancer.watch(node, state)).await?.holds => state.clone(),
                _ => retry_while_unreachable(|| balancer.remember(node)).await?,
            };
            balancers.insert(balancer.label().to_owned(), state);
            is_needed = true;
        }
        let had_read_only = earlier.is_some_and(|it| it.had_read_only);
        Ok(is_needed.then(|| FleetSaved { node: node.to_owned(), balancers, had_read_only }))
    }

    /// What is remembered of the node, with the balancers and places that have come into the configuration since: they
    /// will be drained as well, and have to be put back. Changes nothing.
    ///
    /// # Errors
    /// When a balancer cannot be read.
    pub async fn extend(&self, saved: &FleetSaved) -> Result<FleetSaved, Error> {
        let mut extended = saved.clone();
        for balancer in &self.balancers {
            let state = match saved.balancers.get(balancer.label()) {
                Some(state) => retry_while_unreachable(|| balancer.extend(&saved.node, state)).await?,
                None => retry_while_unreachable(|| balancer.remember(&saved.node)).await?,
            };
            extended.balancers.insert(balancer.label().to_owned(), state);
        }
        Ok(extended)
    }

    /// Whether enough other nodes would go on serving without `node`. Changes nothing.
    ///
    /// # Errors
    /// When too few would, or when a balancer cannot be seen.
    pub(crate) async fn check_enough_serve_without(&self, node: &str) -> Result<(), Error> {
        for balancer in &self.balancers {
            self.require_min_serving(&retry_while_unreachable(|| balancer.check()).await?, node)?;
        }
        Ok(())
    }

    /// Like [`Fleet::check_enough_serve_without`], for a node that is drained already.
    pub(crate) async fn check_others_still_serve(&self, node: &str) -> Result<(), Error> {
        for balancer in &self.balancers {
            self.require_min_serving(&retry_while_unreachable(|| balancer.observe_settled()).await?, node)?;
        }
        self.check_services_go_on().await
    }

    fn require_min_serving(&self, view: &View, node: &str) -> Result<(), Error> {
        let others: Vec<&str> = view.others_usable(node).collect();
        if others.len() >= self.min_serving {
            return Ok(());
        }
        let serving = if others.is_empty() { "no other node".to_owned() } else { others.join(", ") };
        Err(Error::new(
            Trouble::Refused,
            &view.balancer,
            format!(
                "Without {node} only {} node(s) would take sessions ({serving}), and the policy wants {}.",
                others.len(),
                self.min_serving
            ),
        )
        .hint("Bring the other nodes back into service, or lower [policy] min_serving."))
    }

    /// Keeps new sessions away from the node in every balancer. When one balancer fails, the others are put back.
    /// May be repeated.
    ///
    /// # Errors
    /// The balancer that failed; [`Error::left`] says what could not be put back.
    pub async fn drain(&self, saved: &FleetSaved) -> Result<(), Error> {
        self.drain_as(saved, async { Role::AsFound }).await
    }

    /// Like [`Fleet::drain`]. Only if that fails, `role` is awaited, and the node is put back in it.
    pub(crate) async fn drain_as(&self, saved: &FleetSaved, role: impl Future<Output = Role>) -> Result<(), Error> {
        for (at, balancer) in self.balancers.iter().enumerate() {
            let outcome = match self.state(balancer.as_ref(), saved) {
                Ok(state) => retry_while_unreachable(|| balancer.drain(&saved.node, state)).await,
                Err(error) => Err(error),
            };
            let Err(mut error) = outcome else { continue };
            let role = role.await;
            // The one that failed is put back as well: it may have been changed in part.
            for balancer in self.balancers[..=at].iter().rev() {
                if let Err(left) = self.put_back(balancer.as_ref(), saved, role).await {
                    error.left.push(failed_admit_note(saved, &left, &error.message));
                }
            }
            return Err(error);
        }
        Ok(())
    }

    /// Waits until the health checks have taken a desynced node out ([`FleetSaved::drains_by_desync`]).
    ///
    /// # Errors
    /// The balancer that goes on sending sessions, or cannot be seen.
    pub(crate) async fn wait_until_unready(&self, node: &str) -> Result<(), Error> {
        for balancer in &self.balancers {
            retry_while_unreachable(|| balancer.wait_until_unready(node)).await?;
        }
        Ok(())
    }

    /// Whether the node is still drained everywhere, and the sessions that are left. A balancer that has lost the
    /// drain (a reload, a restart, a monitor) is set again.
    ///
    /// # Errors
    /// When a balancer cannot be seen: the node is then not proven to be empty.
    pub async fn watch(&self, saved: &FleetSaved) -> Result<Watch, Error> {
        let mut all = Watch { holds: true, sessions: Some(0), begun: Some(0), ..Watch::default() };
        let mut unseen = None;
        for balancer in &self.balancers {
            let state = self.state(balancer.as_ref(), saved)?;
            let seen = match self.watch_one(balancer.as_ref(), &saved.node, state, &mut all.repaired).await {
                Ok(seen) => seen,
                // The others may have lost the drain meanwhile.
                Err(error) => {
                    unseen.get_or_insert(error);
                    continue;
                }
            };
            all.holds &= seen.holds;
            all.keeps_idle_connections |= seen.keeps_idle_connections;
            all.sessions = all.sessions.zip(seen.sessions).map(|(sum, n)| sum + n);
            // One that does not count must not hide what the others have seen.
            all.begun = all.begun.map(|sum| sum + seen.begun.unwrap_or(0));
            all.notes.extend(seen.notes.into_iter().map(|note| format!("{}: {note}", balancer.label())));
        }
        let mut unreported = self.unreported.lock().unwrap_or_else(PoisonError::into_inner);
        unreported.append(&mut all.repaired);
        if let Some(error) = unseen {
            return Err(error);
        }
        all.repaired.append(&mut unreported);
        Ok(all)
    }

    /// What one balancer shows of a drained node. A drain that it has lost is set again, and reported in `repaired`.
    async fn watch_one(
        &self,
        balancer: &dyn Balancer,
        node: &str,
        state: &SavedState,
        repaired: &mut Vec<String>,
    ) -> Result<Watch, Error> {
        let seen = balancer.watch(node, state).await?;
        if seen.holds {
            return Ok(seen);
        }
        if let Some(permit) = &self.permit
            && !permit().await
        {
            let text = format!("{node} is no longer drained, and another process has taken the run over.");
            return Err(Error::new(Trouble::Refused, balancer.label(), text));
        }
        balancer.drain(node, state).await?;
        repaired.push(format!("{} had lost the drain of {node}; it was set again.", balancer.label()));
        // Some may have come until then.
        Ok(Watch { holds: false, ..balancer.watch(node, state).await? })
    }

    /// Looks again at a node that was proven to be empty. Where a balancer had lost the drain there may be sessions again; they are
    /// counted, and [`Fleet::wait_until_empty`] waits for them.
    ///
    /// # Errors
    /// As [`Fleet::check_services_go_on`], [`Fleet::watch`] and [`Fleet::shut`], and [`Trouble::NotObeyed`] when a session is there
    /// although every drain held.
    pub async fn still_empty(&self, saved: &mut FleetSaved) -> Result<Watch, Error> {
        self.check_services_go_on().await?;
        let watch = retry_while_unreachable(|| Box::pin(self.watch(saved))).await?;
        match watch.sessions {
            None | Some(0) => {
                // A drain that was set again is one that lets some through again.
                if !watch.repaired.is_empty() {
                    self.shut(saved).await?;
                }
                Ok(watch)
            }
            Some(_) if !watch.repaired.is_empty() => Ok(watch),
            Some(came) => {
                let mut error = Error::new(
                    Trouble::NotObeyed,
                    format!("node {}", saved.node),
                    format!(
                        "{came} session(s) have come to {} through the load balancers after it was drained and proven to be empty.",
                        saved.node
                    ),
                )
                .hint(DRAIN_BYPASS_HINT);
                error.hints.extend(watch.notes.into_iter().chain(watch.repaired));
                Err(error)
            }
        }
    }

    /// Closes an empty node to sessions that a drain lets through, in the balancers that know such. `saved` is what has to be put
    /// back from then on: somebody may have changed a weight since the drain. Returns whether anything was changed.
    ///
    /// # Errors
    /// The balancer that failed.
    pub async fn shut(&self, saved: &mut FleetSaved) -> Result<bool, Error> {
        let mut changed = false;
        for balancer in &self.balancers {
            let state = self.state(balancer.as_ref(), saved)?;
            if let Some(now) = retry_while_unreachable(|| balancer.shut(&saved.node, state)).await? {
                saved.balancers.insert(balancer.label().to_owned(), now);
                changed = true;
            }
        }
        Ok(changed)
    }

    /// Whether a node that was given back is closed again by what [`Fleet::shut`] had set: a balancer that is reloaded may take
    /// the state of its servers from a file that was written meanwhile.
    ///
    /// # Errors
    /// When a balancer cannot be seen.
    pub async fn is_shut_again(&self, saved: &FleetSaved) -> Result<bool, Error> {
        for balancer in &self.balancers {
            if balancer.is_shut(&saved.node, self.state(balancer.as_ref(), saved)?).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Ends the sessions that the balancers count on a drained node ([`super::Balancer::end_sessions`]).
    ///
    /// # Errors
    /// The balancer that failed.
    pub(crate) async fn end_sessions(&self, saved: &FleetSaved) -> Result<(), Error> {
        for balancer in &self.balancers {
            retry_while_unreachable(|| balancer.end_sessions(&saved.node)).await?;
        }
        Ok(())
    }

    /// Puts every balancer back to what was found. All are tried, whatever happens to one of them. May be repeated.
    ///
    /// # Errors
    /// The first failure, with everything that is left in [`Error::left`].
    pub async fn admit(&self, saved: &FleetSaved) -> Result<(), Error> {
        self.admit_as(saved, Role::AsFound).await
    }

    /// Like [`Fleet::admit`], in this `role`.
    pub(crate) async fn admit_as(&self, saved: &FleetSaved, role: Role) -> Result<(), Error> {
        let mut first: Option<Error> = self.unconfigured_balancer(saved).map(|label| {
            let message =
                format!("Node {} was drained there, and this configuration does not have the balancer.", saved.node);
            Error::new(Trouble::Settings, label, message).left(format!("{} may be drained in {label}", saved.node))
        });
        for balancer in &self.balancers {
            if let Err(error) = self.put_back(balancer.as_ref(), saved, role).await {
                match &mut first {
                    None if error.left.is_empty() => {
                        let left = failed_admit_note(saved, &error, &error.message);
                        first = Some(error.left(left));
                    }
                    None => first = Some(error),
                    Some(first) => {
                        first.left.push(failed_admit_note(saved, &error, &first.message));
                        first.left.extend(error.left);
                    }
                }
            }
        }
        first.map_or(Ok(()), Err)
    }

    /// Waits until every balancer that sent sessions to the node would do so again (its health checks may take a
    /// while).
    ///
    /// # Errors
    /// When one still does not after a minute.
    pub async fn wait_until_served(&self, saved: &FleetSaved) -> Result<(), Error> {
        let started = tokio::time::Instant::now();
        for balancer in &self.balancers {
            let state = self.state(balancer.as_ref(), saved)?;
            while let Some(missing) = retry_while_unreachable(|| balancer.missing(&saved.node, state)).await? {
                if started.elapsed() > ADMIT_TIMEOUT {
                    return Err(Error::new(
                        Trouble::NotObeyed,
                        balancer.label(),
                        format!(
                            "Node {} was put back, but after {} s it still gets no sessions: {missing}.",
                            saved.node,
                            ADMIT_TIMEOUT.as_secs()
                        ),
                    )
                    .hint("Look at the balancer's health check of the node."));
                }
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
        Ok(())
    }

    /// [`Balancer::compare`] for each balancer that `first` has. One that cannot be compared gets a sentence too.
    pub async fn compare(&self, first: &FleetSaved) -> Vec<String> {
        if let Some(permit) = &self.permit
            && !permit().await
        {
            return Vec::new();
        }
        let mut differences = Vec::new();
        for balancer in &self.balancers {
            let Some(state) = first.balancers.get(balancer.label()) else { continue };
            match retry_while_unreachable(|| balancer.compare(state)).await {
                Ok(found) => differences.extend(found),
                Err(error) => {
                    differences.push(format!("It is unknown whether a balancer is as the run found it. {error}"))
                }
            }
        }
        differences
    }

    async fn put_back(&self, balancer: &dyn Balancer, saved: &FleetSaved, role: Role) -> Result<(), Error> {
        let state = self.state(balancer, saved)?;
        let admit = match role {
            Role::AsFound => Balancer::admit,
            Role::Reader => Balancer::admit_read_only,
        };
        retry_while_unreachable(|| admit(balancer, &saved.node, state)).await
    }

    pub(super) fn state<'a>(&self, balancer: &dyn Balancer, saved: &'a FleetSaved) -> Result<&'a SavedState, Error> {
        saved.balancers.get(balancer.label()).ok_or_else(|| {
            Error::new(
                Trouble::Settings,
                balancer.label(),
                format!(
                    "The journal has no state of this balancer for {}. Was it added to the configuration during the \
                     run?",
                    saved.node
                ),
            )
        })
    }
}

/// What a failed return to rotation left behind. Omits what was already reported.
fn failed_admit_note(saved: &FleetSaved, error: &Error, reported: &str) -> String {
    if error.message == reported {
        format!("{} may be drained in {}", saved.node, error.balancer)
    } else {
        format!("{} in {error}", saved.node)
    }
}
