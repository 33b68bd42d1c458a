//! What an upgrade's plan knows besides the nodes' own words.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::{NextStart, ProviderVersion, Target};

/// Why a node's drain would be refused today.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Undrainable {
    pub(crate) why: String,
    /// The nodes that would get its sessions.
    pub(crate) heirs: Vec<String>,
}

/// What is known besides the nodes' own words.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Surroundings {
    /// How long ago the last backup was made, in seconds: not configured, not readable, or known.
    pub backup_age: Option<Result<u64, String>>,
    /// The maximum age of the last backup, in seconds.
    pub backup_max_age: u64,
    /// Whether `[upgrade]` has a `take_backup` command.
    pub takes_backup: bool,
    /// The nodes that the operator wants first, in that order.
    pub order: Vec<String>,
    /// The node that goes first, and after which the run stops.
    pub canary: Option<String>,
    /// By node that answers: what it has for itself, or why that is unknown.
    pub roles: BTreeMap<String, Result<NodeRoles, String>>,
    /// By node: a sentence on the commands that its host would lose with the packages of another series.
    pub lost_commands: BTreeMap<String, String>,
    /// A run that is open, in a few words; an upgrade that this one goes on with does not count.
    pub open_run: Result<Option<String>, String>,
    /// Whether any load balancer is configured.
    pub has_balancer: bool,
    /// What is wrong with the balancers or with a node's place in them, if anything.
    pub balancer_trouble: Vec<String>,
    /// By node: the load balancers that send it no sessions.
    pub out_of_service: BTreeMap<String, Vec<String>>,
    /// Nodes that a balancer cannot let go of now, and whose turn comes last.
    pub last: Vec<String>,
    /// By node: why its drain would be refused.
    pub undrainable: BTreeMap<String, Undrainable>,
    /// By node: why its turn would move open sessions to another node. Empty if the site has answered that question.
    pub moves_sessions: BTreeMap<String, String>,
    /// A balancer that closes the sessions on a donor.
    pub drops_donors: Option<String>,
    /// By node: the variables that a file or the command line sets, in lower case. A node is missing where that could not be
    /// read.
    pub configured: BTreeMap<String, BTreeSet<String>>,
    /// By node: what is wrong with the way to its host, if anything.
    pub host_trouble: BTreeMap<String, String>,
    /// By node: the name of the host that commands for it run on.
    pub host_names: BTreeMap<String, String>,
    /// By node: what its packages offer.
    pub offered: BTreeMap<String, String>,
    /// By node: every version that its package manager has, where that installs.
    pub available: BTreeMap<String, Vec<Target>>,
    /// What the cluster holds that another series treats in another way, or why that is unknown.
    pub inventory: Result<Inventory, String>,
    /// By node: free space where the server keeps its data, in bytes.
    pub free_bytes: BTreeMap<String, u64>,
    /// By node: the provider that it ran before the last upgrade, when the journal knows.
    pub earlier_provider: BTreeMap<String, ProviderVersion>,
    /// The nodes that an open upgrade has taken out, in their order.
    pub half_done: Vec<String>,
    /// How long a node is expected to be away, in seconds.
    pub away_seconds: f64,
    /// Nodes that must stay in service.
    pub min_serving: usize,
    /// Whether the run shortens the group communication's timers.
    pub quick_timers: bool,
    /// Whether the start command hands the returning node its options.
    pub start_takes_join_options: bool,
    /// Whether `[upgrade]` has a `configure` command.
    pub configures: bool,
    /// Whether `[upgrade]` has an `install` command.
    pub has_own_install: bool,
    /// By node that answers: what its next start will do.
    pub next_starts: BTreeMap<String, NextStart>,
    /// By node, where the package manager was asked.
    pub packages: BTreeMap<String, Packages>,
    /// Whether the target is whatever the package lists have as the newest release.
    pub wants_newest: bool,
    /// By node, for `--reboot`: its host, or why that is unknown.
    pub boots: BTreeMap<String, Result<Boot, String>>,
    pub protocols: Protocols,
    /// The protocols before the last upgrade, when the journal knows.
    pub earlier_protocols: Protocols,
    /// The names of the arbitrators, where they can be read.
    pub arbitrators: Vec<String>,
}

/// What a node does or holds that no other node does.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct NodeRoles {
    /// Its connections to sources outside the cluster, as a sentence names them.
    pub running: Vec<String>,
    /// Those of which a thread stands still.
    pub stopped: Vec<String>,
    /// How many events it runs.
    pub events: usize,
    /// What an SST would discard, as a sentence names it.
    pub sst_losses: Vec<String>,
}

/// A host as it runs now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Boot {
    /// The kernel's `boot_id`, which is new after each boot.
    pub id: String,
    /// Whether this program runs there.
    pub is_ours: bool,
    /// The programs of load balancers that run there.
    pub balancers: Vec<String>,
}

impl Boot {
    pub(crate) fn refuse_own_host(&self, node: &str) -> Result<(), String> {
        match self.is_ours {
            true => Err(format!("`schema` runs on the host of {node}, and cannot reboot it. Run it on another host.")),
            false => Ok(()),
        }
    }
}

/// What the group speaks. Providers up to 26.4.18 show neither.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Protocols {
    /// `wsrep_protocol_application`, which the servers set.
    pub application: Option<u16>,
    /// `wsrep_protocol_gcs`, which the providers set.
    pub group: Option<u16>,
}

/// What a host's package manager says besides the server's versions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Packages {
    pub providers: Vec<ProviderVersion>,
    /// Whether some package list could not be fetched.
    pub has_old_lists: bool,
    /// Whether the run keeps the old packages on the host.
    pub are_kept: bool,
}

/// What the cluster holds that another series treats in another way.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Inventory {
    pub versioned_tables: Vec<String>,
    /// Tables and columns whose names some version reserves: the whole name, and the word.
    pub names: Vec<(String, String)>,
    /// The libraries of the cluster's plugins.
    pub plugins: Vec<String>,
    /// The global variables of a node that is still to be upgraded.
    pub variables: BTreeMap<String, String>,
}

impl Default for Surroundings {
    /// Nothing is known yet.
    fn default() -> Self {
        Self {
            backup_age: None,
            backup_max_age: 0,
            takes_backup: false,
            order: Vec::new(),
            canary: None,
            roles: BTreeMap::new(),
            lost_commands: BTreeMap::new(),
            open_run: Err("not checked".to_owned()),
            has_balancer: false,
            balancer_trouble: Vec::new(),
            undrainable: BTreeMap::new(),
            moves_sessions: BTreeMap::new(),
            drops_donors: None,
            out_of_service: BTreeMap::new(),
            last: Vec::new(),
            configured: BTreeMap::new(),
            host_trouble: BTreeMap::new(),
            host_names: BTreeMap::new(),
            offered: BTreeMap::new(),
            available: BTreeMap::new(),
            inventory: Err("not checked".to_owned()),
            free_bytes: BTreeMap::new(),
            earlier_provider: BTreeMap::new(),
            half_done: Vec::new(),
            away_seconds: 0.0,
            min_serving: 0,
            quick_timers: false,
            start_takes_join_options: false,
            configures: false,
            has_own_install: false,
            next_starts: BTreeMap::new(),
            packages: BTreeMap::new(),
            wants_newest: false,
            boots: BTreeMap::new(),
            protocols: Protocols::default(),
            earlier_protocols: Protocols::default(),
            arbitrators: Vec::new(),
        }
    }
}
