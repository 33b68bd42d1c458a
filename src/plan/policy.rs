//! What the site allows: `[policy]` of `schema.toml`.

use std::time::Duration;

use serde::{Deserialize, Serialize};

/// How many rows one transaction may change, about: the other nodes apply it as one piece, and clients wait for that.
pub(crate) const ONE_TRANSACTION: u64 = 50_000;

/// What to do with sessions that are still on a node when the drain's time is over.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum AfterDrainTimeout {
    /// Put the node back and stop.
    #[default]
    Stop,
    /// Close the sessions that idle outside a transaction.
    CloseIdle,
    /// Close them all.
    CloseAll,
}

/// When a run compares the rows of its tables on all nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum VerifyRows {
    /// Where its statements could have left them different.
    #[default]
    Auto,
    /// After every change of a table or its rows.
    Always,
    /// In no run.
    Never,
}

impl VerifyRows {
    fn is_auto(&self) -> bool {
        *self == Self::Auto
    }
}

/// A way in which a statement can reach the nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Strategy {
    /// Everywhere at once.
    Toi,
    /// As several statements that are cheaper.
    Split,
    /// Node by node.
    Rsu,
    /// Node by node, while triggers keep the conditions.
    Guards,
    /// By columns that are filled beside the old ones.
    #[serde(rename = "new-column")]
    ShadowColumn,
    /// By a copying tool.
    PtOsc,
}

impl Strategy {
    /// The words for the ways.
    pub const NAMES: [(&'static str, Self); 6] = [
        ("toi", Self::Toi),
        ("split", Self::Split),
        ("rsu", Self::Rsu),
        ("guards", Self::Guards),
        ("new-column", Self::ShadowColumn),
        ("pt-osc", Self::PtOsc),
    ];

    /// As the configuration has it.
    pub fn name(self) -> &'static str {
        Self::NAMES.iter().find(|(_, way)| *way == self).map_or("", |(name, _)| name)
    }
}

/// The limits that a plan keeps to.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Policy {
    /// The longest cluster-wide write stall that TOI may cost.
    pub max_stall: Duration,
    /// How long a node's sessions may take to leave.
    pub drain_timeout: Duration,
    /// A connection that has been idle for so long is closed while its node is drained; `None`: none is before `drain_timeout`.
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
    /// The ways that no statement may take by itself.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub forbid: Vec<Strategy>,
    /// How long dropped columns and tables are kept, so that the drop can be taken back; `None` where they are not. A plan
    /// holds the statements that keep them, and so does not rest on it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keep_dropped: Option<Duration>,
    /// When a run compares rows.
    #[serde(default, skip_serializing_if = "VerifyRows::is_auto")]
    pub verify_rows: VerifyRows,
}

impl Policy {
    /// Whether a plan may choose this way.
    pub fn allows(&self, way: Strategy) -> bool {
        !self.forbid.contains(&way)
    }

    /// Its limits by name, in words that change when they do.
    pub(crate) fn in_words(&self) -> impl Iterator<Item = (&'static str, String)> + use<> {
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
            // Plans that were saved before there was such a key stay fresh.
            VerifyRows::Auto => None,
            VerifyRows::Always => Some(("verify_rows", "always".to_owned())),
            VerifyRows::Never => Some(("verify_rows", "never".to_owned())),
        })
    }

    /// Takes over how nodes are drained. A run that stopped at a drain goes on with the settings that its message advised.
    pub(crate) fn drain_as(&mut self, now: &Self) {
        *self = Self {
            max_stall: self.max_stall,
            min_serving: self.min_serving.min(now.min_serving),
            forbid: std::mem::take(&mut self.forbid),
            keep_dropped: self.keep_dropped,
            ..now.clone()
        };
    }
}

impl Default for Policy {
    fn default() -> Self {
        Self {
            max_stall: Duration::from_secs(1),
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
            verify_rows: VerifyRows::Auto,
        }
    }
}
