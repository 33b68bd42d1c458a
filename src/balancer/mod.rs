//! The load balancers in front of the cluster: what they say of a node, how it is drained, and how it comes back.
//!
//! [`Fleet`] is the entry point: all balancers of the configuration together. There is one file or folder for each
//! kind, behind the trait [`Balancer`], and `contract.rs` has the rules that hold for all. What was found is remembered *before* anything is
//! changed ([`Balancer::remember`]), in a form that goes into the journal, so that another process can put it back.
//! Every call is set, read back and compared.
//!
//! A drain is `check`, `remember`, `drain`, `watch` until the node is empty three times in a row, `shut`, one more look, the
//! work, and `admit`. Before each statement in RSU the balancers are asked again. A new session means that the drain does not
//! hold, and nothing is sent. After the turn of the only writer, the standby that took its clients is drained once more
//! (`Action::HandBack`), so that they return.
//!
//! A command to a balancer is never abandoned before its outcome is known: Ctrl-C ends only the waiting for sessions to leave. A
//! node's recorded state is always restored, even if the balancer shows it in service: an interrupted drain may have been sent
//! but not be visible yet.
//!
//! `close-idle` checks and closes a connection in one compound statement, which leaves a gap of some tens of microseconds. With
//! it and `close-all`, HAProxy may still count sessions when the process list shows no client: a pool notices a closed connection
//! only at its next use, and HAProxy keeps the client's half until then. So the run ends those sessions in HAProxy
//! (`shutdown sessions server`).
//!
//! MaxScale applies a change at its monitor's next tick, and the last request wins. So `clear` is always sent on return. An empty
//! server goes into maintenance, because galeramon could make a drained one the master.
//!
//! A session counts as pinned if ProxySQL's process list shows it on the node at every look.

mod command;
mod contract;
mod discover;
mod empty_node;
mod error;
mod fleet;
mod haproxy;
mod https;
mod idle;
mod kubernetes;
mod maxscale;
mod open;
mod password;
mod proxysql;
mod view;

use std::collections::BTreeMap;
use std::future::Future;
use std::net::IpAddr;
use std::pin::Pin;

use serde::{Deserialize, Serialize};

use crate::usage::Seen;

pub use discover::find;
pub use empty_node::{Clients, Emptied, Progress};
pub use error::{Error, Trouble};
pub(crate) use fleet::Role;
pub use fleet::{Fleet, FleetSaved, Permit};
pub(crate) use idle::by_user_and_host;
pub use idle::{Client, Next, Proof, Rules};
pub use kubernetes::{context_of, nodes_of};
pub use view::{BalancerEntry, Donors, DownServer, NodeView, Route, Service, Standing, Traffic, View};

/// Every address of every node, `IP:PORT`.
type Addresses = BTreeMap<String, Vec<String>>;

/// A load balancer that was recognised, in the words of the configuration.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Recognised {
    /// `haproxy`, `proxysql`, `maxscale`, `kubernetes`.
    pub kind: &'static str,
    /// The address at which the balancer takes commands.
    pub address: String,
    /// The backends in which the nodes stand.
    pub backends: Vec<String>,
    /// The balancer's names for the nodes.
    pub servers: BTreeMap<String, String>,
    /// The balancer shows nothing about the nodes without a login.
    pub needs_login: bool,
    /// Servers listed beside the nodes that are not nodes: `backend/server (address)`.
    pub strangers: Vec<String>,
    /// The context of the kubeconfig.
    pub context: Option<String>,
}

/// What a balancer's method returns: work that ends with `T` or with an [`Error`].
pub type Pending<'a, T> = Pin<Box<dyn Future<Output = Result<T, Error>> + Send + 'a>>;

/// One load balancer.
///
/// The order of calls for one node is `check`, `remember`, (journal), `drain`, `watch` again and again, `shut`, `watch`,
/// `admit`.
/// `drain` and `admit` may be repeated at any time with the same [`SavedState`]: they end in the same state.
pub trait Balancer: Send + Sync {
    /// What messages call the balancer: `haproxy unix:/run/haproxy/admin.sock`, or its name in the configuration.
    fn label(&self) -> &str;

    /// Whether the balancer can be used: it answers, it lets us change things, and it knows every name of the configuration.
    /// Changes nothing.
    fn check(&self) -> Pending<'_, View>;

    /// The balancer's current state. Changes nothing.
    fn observe(&self) -> Pending<'_, View>;

    /// Like [`Balancer::observe`], but waits some seconds for a healthy node that a monitor has taken offline for a moment. This
    /// is the view by which a run decides whether to stop.
    fn observe_settled(&self) -> Pending<'_, View> {
        self.observe()
    }

    /// The setting that keeps its layout off the list of those on which a real one has passed the tests. Changes nothing.
    fn unknown_layout(&self) -> Pending<'_, Option<UnknownLayout>> {
        Box::pin(async { Ok(None) })
    }

    /// Where the balancer's clients are; `None` when it cannot tell. Changes nothing.
    fn traffic(&self) -> Pending<'_, Option<Traffic>> {
        Box::pin(async { Ok(None) })
    }

    /// The sessions that hold a connection to `node` now, where the balancer shares its connections among them.
    fn attached<'a>(&'a self, _node: &'a str) -> Pending<'a, Vec<Client>> {
        Box::pin(async { Ok(Vec::new()) })
    }

    /// The other nodes that are known to get a share of the writes which go to `node`, whatever their `read_only`.
    fn co_writers<'a>(&'a self, _node: &'a str) -> Pending<'a, Vec<String>> {
        Box::pin(async { Ok(Vec::new()) })
    }

    /// Where each backend sends new sessions with `node` in rotation, and without it. Empty if the balancer goes by `read_only`,
    /// or cannot tell.
    fn routes<'a>(&'a self, _node: &'a str) -> Pending<'a, Vec<Route>> {
        Box::pin(async { Ok(Vec::new()) })
    }

    /// Whether a drain of `node` would send sessions to the [`Route::spare`] nodes of `backend`. The node may be out for an instant
    /// to find that out, so this is only for a drain that is about to begin.
    fn uses_spares<'a>(&'a self, _node: &'a str, _backend: &'a str) -> Pending<'a, bool> {
        Box::pin(async { Ok(false) })
    }

    /// Sends new sessions to `to` where the balancer has chosen `from` for all of them by chance, and would choose by chance again.
    fn hand_over<'a>(&'a self, _from: &'a str, _to: &'a str) -> Pending<'a, ()> {
        Box::pin(async { Ok(()) })
    }

    /// Why the turn of `node` would move open sessions to another node without their state, in sentences. Changes nothing.
    fn moves_open_sessions<'a>(&'a self, _node: &'a str, _absence: Absence) -> Pending<'a, Option<String>> {
        Box::pin(async { Ok(None) })
    }

    /// The queries that it has seen and that hold one of these names, in lower case; `None` when it keeps none.
    fn queries<'a>(&'a self, _names: &'a [String]) -> Pending<'a, Option<Kept>> {
        Box::pin(async { Ok(None) })
    }

    /// What its platform would do to a roll. Changes nothing.
    fn hazards(&self) -> Pending<'_, Hazards> {
        Box::pin(async { Ok(Hazards::default()) })
    }

    /// Whether it is certain to keep `node` from clients by itself while Galera does not call the node ready.
    fn follows_galera<'a>(&'a self, _node: &'a str) -> Pending<'a, bool> {
        Box::pin(async { Ok(false) })
    }

    /// What is there now and has to be put back later. Changes nothing, and refuses where a drain must not begin.
    fn remember<'a>(&'a self, node: &'a str) -> Pending<'a, SavedState>;

    /// Like [`Balancer::remember`], where `standby` is going to give up its `read_only` before the drain.
    fn remember_with_standby<'a>(&'a self, node: &'a str, _standby: Option<&'a str>) -> Pending<'a, SavedState> {
        self.remember(node)
    }

    /// `saved`, with what is found now in places that it does not hold yet, such as a backend that the configuration
    /// has got since. Changes nothing.
    fn extend<'a>(&'a self, _node: &'a str, saved: &'a SavedState) -> Pending<'a, SavedState> {
        Box::pin(async move { Ok(saved.clone()) })
    }

    /// Keeps new sessions away from the places that another node must give up when it takes the role of the node in `saved`. Returns
    /// the sessions that are left there. What it changes ends by itself.
    fn release_heir<'a>(&'a self, _saved: &'a SavedState) -> Pending<'a, u64> {
        Box::pin(async { Ok(0) })
    }

    /// Keeps new sessions away from `node`, reads that back, and keeps away whatever would undo it.
    fn drain<'a>(&'a self, node: &'a str, saved: &'a SavedState) -> Pending<'a, ()>;

    /// Waits until its health check has taken a desynced node out, where that is the drain ([`FleetSaved::drains_by_desync`]).
    fn wait_until_unready<'a>(&'a self, _node: &'a str) -> Pending<'a, ()> {
        Box::pin(async { Ok(()) })
    }

    /// Whether the drain still holds, and the sessions that are left.
    fn watch<'a>(&'a self, node: &'a str, saved: &'a SavedState) -> Pending<'a, Watch>;

    /// Ends the sessions that it counts on `node`, where it may hold some whose connection to the node is gone already. Only for
    /// a node whose process list shows no client.
    fn end_sessions<'a>(&'a self, _node: &'a str) -> Pending<'a, ()> {
        Box::pin(async { Ok(()) })
    }

    /// Closes an empty node also to sessions that a drain lets through, where the balancer knows such. Returns what has to be put back
    /// from then on, where anything was changed. May cut sessions, so it is only for a node on which none is left;
    /// [`Balancer::admit`] ends it with the drain.
    fn shut<'a>(&'a self, _node: &'a str, _saved: &'a SavedState) -> Pending<'a, Option<SavedState>> {
        Box::pin(async { Ok(None) })
    }

    /// Whether a restart has closed a returned node again as the run had, and not somebody else.
    fn is_shut<'a>(&'a self, _node: &'a str, _saved: &'a SavedState) -> Pending<'a, bool> {
        Box::pin(async { Ok(false) })
    }

    /// Puts back exactly what `saved` holds and reads it back. Does not wait for health checks.
    fn admit<'a>(&'a self, node: &'a str, saved: &'a SavedState) -> Pending<'a, ()>;

    /// Like [`Balancer::admit`] for a node that has `read_only`. A balancer that goes by that sends it no writes.
    fn admit_read_only<'a>(&'a self, node: &'a str, saved: &'a SavedState) -> Pending<'a, ()> {
        self.admit(node, saved)
    }

    /// Whether the node is back where it was found as far as sessions go: `None` when it is, else what is missing,
    /// which may come with the next health check.
    fn missing<'a>(&'a self, node: &'a str, saved: &'a SavedState) -> Pending<'a, Option<String>>;

    /// Compares the balancer with what was saved before a run's `first` drain, once every node is back. Takes out what others have
    /// stored of the run's drains. Returns a sentence on each difference that stays.
    fn compare<'a>(&'a self, _first: &'a SavedState) -> Pending<'a, Vec<String>> {
        Box::pin(async { Ok(Vec::new()) })
    }
}

/// What was found in one balancer before a drain, for the journal.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub enum SavedState {
    /// The servers of a HAProxy.
    Haproxy(haproxy::BeforeDrain),
    /// The tables of a ProxySQL.
    Proxysql(proxysql::BeforeDrain),
    /// A server of a MaxScale.
    Maxscale(maxscale::BeforeDrain),
    /// The Services and pods of a StatefulSet.
    Kubernetes(kubernetes::BeforeDrain),
    /// What a script said.
    Command(command::BeforeDrain),
}

/// A setting with which no drain is known to be safe.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnknownLayout {
    /// The setting and its harm, in sentences.
    pub setting: String,
    pub remedy: String,
}

impl UnknownLayout {
    fn new(setting: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self { setting: setting.into(), remedy: remedy.into() }
    }
}

/// What happens to a node in its turn.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Absence {
    Drain,
    /// It is drained, and joins the cluster anew.
    Restart,
}

/// What a platform would do to a roll.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Hazards {
    /// Each is a reason not to begin.
    pub found: Vec<Hazard>,
    /// The bits of `wsrep_sync_wait` with which its liveness probe hangs on a node in RSU.
    pub sync_wait: u64,
    /// The addresses of the pod that the platform takes for each node.
    pub pod_addresses: BTreeMap<String, Vec<IpAddr>>,
    /// Only a balancer of kind `maxscale` can move the primary.
    pub needs_maxscale: bool,
}

/// Something that would end a node in mid-DDL, or fight its drain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Hazard {
    /// What was observed.
    pub saw: String,
    pub advice: &'static str,
}

/// Queries that a balancer has seen.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Kept {
    /// The queries that were asked for.
    pub seen: Vec<Seen>,
    /// How many queries the balancer keeps in all.
    pub queries: u64,
    /// How far back the kept queries reach, in seconds since 1970.
    pub since: Option<i64>,
}

/// What is seen of a drained node in one look.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Watch {
    /// Whether the balancer still keeps new sessions away, as far as its settings say.
    pub holds: bool,
    /// Sessions that are left, in all of the balancer's processes that can be asked; `None` when it cannot count.
    pub sessions: Option<u64>,
    /// Sessions that have ever come to the node; a count that rises proves that one came and went between two
    /// looks. It restarts when the balancer does. `None` when it does not count them.
    pub begun: Option<u64>,
    /// A session that is busy on another node still holds a connection to this one. It looks unused, and closing it would end
    /// that session.
    pub keeps_idle_connections: bool,
    /// What a person should know of this moment, one sentence each.
    pub notes: Vec<String>,
    /// Drains that were lost and set again in this look ([`Fleet::watch`]).
    pub repaired: Vec<String>,
}

fn kind_mismatch_error(label: &str) -> Error {
    Error::new(
        Trouble::Settings,
        label,
        "The journal has another kind of balancer under this name. Was the configuration changed during the run?",
    )
}
