//! What the site allows: `[policy]` of `schema.toml`.

use crate::consent::Risk;
use std::time::Duration;

use serde::{Deserialize, Serialize};

/// Roughly the most rows that one transaction may change. The other nodes apply it as one write set, while clients wait.
pub(crate) const MAX_ROWS_PER_TRANSACTION: u64 = 50_000;

/// What to do with sessions that are still on a node when the drain's time is over.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum AfterDrainTimeout {
    /// Put the node back and stop.
    #[default]
    Stop,
    /// Close the sessions that idle outside a transaction.
    CloseIdle,
    /// Close all remaining sessions.
    CloseAll,
}

/// When a run compares the rows of its tables on all nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum VerifyRows {
    /// Only where the statements could have left the nodes with different rows.
    #[default]
    Auto,
    /// After every change of a table or its rows.
    Always,
    Never,
}

impl VerifyRows {
    fn is_auto(&self) -> bool {
        *self == Self::Auto
    }
}

/// A technique for running a statement, which the policy can forbid.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Strategy {
    /// TOI: on all nodes at once.
    Toi,
    /// Split the ALTER into several cheaper statements.
    Split,
    /// RSU: node by node.
    Rsu,
    /// RSU, with guard triggers that enforce its conditions.
    Guards,
    /// Through a shadow table, which is backfilled beside the old one.
    ShadowTable,
}

impl Strategy {
    /// The names of the strategies in the configuration.
    pub const NAMES: [(&'static str, Self); 5] = [
        ("toi", Self::Toi),
        ("split", Self::Split),
        ("rsu", Self::Rsu),
        ("guards", Self::Guards),
        ("shadow-table", Self::ShadowTable),
    ];

    pub fn name(self) -> &'static str {
        Self::NAMES.iter().find(|(_, way)| *way == self).map_or("", |(name, _)| name)
    }
}

/// The site's `[policy]`: limits such as the longest write stall, which decide the method of each statement.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Policy {
    /// The longest cluster-wide write stall that TOI may cost.
    pub max_stall: Duration,
    /// How long a statement in TOI waits for a moment in which no transaction has its tables open. It decides no method, so
    /// plans do not store it.
    #[serde(skip, default = "default_quiet_wait")]
    pub quiet_wait: Duration,
    /// How long a node's sessions may take to leave.
    pub drain_timeout: Duration,
    /// A drain closes connections that have been idle for this long. `None`: it closes none before `drain_timeout`.
    #[serde(default)]
    pub close_unused: Option<Duration>,
    /// A drain closes every connection between two transactions at once, also those that are in use.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub move_pools: bool,
    /// Users whose direct connections hold up no drain, such as that of a monitoring agent.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ignore_users: Vec<String>,
    /// What happens with sessions that did not leave.
    pub after_drain_timeout: AfterDrainTimeout,
    /// How long a node stays back in service before the next one is taken out.
    pub settle: Duration,
    /// Nodes that must stay in service at any time.
    pub min_serving: usize,
    /// The strategies that the plan may not choose automatically.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub forbid: Vec<Strategy>,
    /// How long dropped columns and tables are kept for `restore`; `None` drops them at once. Changing it does not make a saved plan
    /// stale, because the plan already holds the rewritten statements.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keep_dropped: Option<Duration>,
    /// How long the old table of a shadow table stays mirrored, so that `revert` can swap it back; `None` where it is dropped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keep_old: Option<Duration>,
    /// The lasting account, as `user@host` or a role, that defines mirror triggers. `None`: that of the run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub definer: Option<String>,
    #[serde(default, skip_serializing_if = "VerifyRows::is_auto")]
    pub verify_rows: VerifyRows,
    /// A DELETE without a condition needs consent, as TRUNCATE does.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub confirm_delete_all: bool,
    /// Under `migrate`, a commit that stalls the cluster needs consent. It decides no method, so plans do not store it.
    #[serde(skip)]
    pub confirm_large_write_set: bool,
    /// The [questions about the site](crate::consent::SiteQuestion) that are answered for all runs, and the
    /// [risks to data](Risk::LASTING) that all statements may take.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub accept: Vec<Risk>,
}

impl Policy {
    pub fn allows(&self, way: Strategy) -> bool {
        !self.forbid.contains(&way)
    }

    /// Whether a drain may close a client's connection.
    pub(crate) fn closes_connections(&self) -> bool {
        self.close_unused.is_some() || self.move_pools || self.after_drain_timeout != AfterDrainTimeout::Stop
    }

    /// The policy's settings as name and text, so that a change to them can be detected.
    pub(crate) fn settings_as_text(&self) -> impl Iterator<Item = (&'static str, String)> + use<> {
        let after = match self.after_drain_timeout {
            AfterDrainTimeout::Stop => "stop",
            AfterDrainTimeout::CloseIdle => "close-idle",
            AfterDrainTimeout::CloseAll => "close-all",
        };
        [
            ("max_stall", format!("{:?}", self.max_stall)),
            ("drain_timeout", format!("{:?}", self.drain_timeout)),
            ("close_unused", self.close_unused.map_or_else(|| "never".to_owned(), |idle| format!("{idle:?}"))),
            ("after_drain_timeout", after.to_owned()),
            ("settle", format!("{:?}", self.settle)),
            ("min_serving", self.min_serving.to_string()),
            ("forbid", self.forbid.iter().map(|way| way.name()).collect::<Vec<_>>().join(", ")),
        ]
        .into_iter()
        .chain(self.move_pools.then(|| ("move_pools", "true".to_owned())))
        .chain(match self.verify_rows {
            // The default is left out, so that saved plans without this key do not become stale.
            VerifyRows::Auto => None,
            VerifyRows::Always => Some(("verify_rows", "always".to_owned())),
            VerifyRows::Never => Some(("verify_rows", "never".to_owned())),
        })
    }

    /// Adopts the drain settings of the current policy `now`. A run that stopped at a drain can then resume with the settings
    /// that its message advised.
    pub(crate) fn adopt_drain_settings(&mut self, now: &Self) {
        *self = Self {
            max_stall: self.max_stall,
            min_serving: self.min_serving.min(now.min_serving),
            forbid: std::mem::take(&mut self.forbid),
            keep_dropped: self.keep_dropped,
            keep_old: self.keep_old,
            definer: self.definer.take(),
            ..now.clone()
        };
    }
}

const fn default_quiet_wait() -> Duration {
    Duration::from_secs(5)
}

impl Default for Policy {
    fn default() -> Self {
        Self {
            max_stall: Duration::from_secs(1),
            quiet_wait: default_quiet_wait(),
            drain_timeout: Duration::from_secs(60),
            // Pools test a connection before its next use only when it was idle for some time: HikariCP after 0.5 s, Rails
            // after 2 s.
            close_unused: Some(Duration::from_secs(3)),
            move_pools: false,
            ignore_users: Vec::new(),
            after_drain_timeout: AfterDrainTimeout::Stop,
            settle: Duration::from_secs(5),
            min_serving: 2,
            forbid: Vec::new(),
            keep_dropped: None,
            keep_old: None,
            definer: None,
            verify_rows: VerifyRows::Auto,
            confirm_delete_all: true,
            confirm_large_write_set: false,
            accept: Vec::new(),
        }
    }
}
