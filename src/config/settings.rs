//! What is meant, once files, environment and command line have been read.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use super::{Address, BalancerSettings, Login};
use crate::lint::LintConfig;
use crate::plan::Policy;
use crate::run::pacing::Pacing;

/// Everything that a command may need to know about its surroundings.
#[derive(Clone, Debug, Default)]
pub struct Settings {
    /// The `schema.toml` that was read.
    pub file: Option<PathBuf>,
    /// The nodes of the cluster by configuration; empty when they are to be discovered.
    pub nodes: Vec<Node>,
    /// The node that is asked for the others, when `nodes` is empty.
    pub discover_from: Option<Address>,
    pub login: Login,
    /// Another account makes the changes (`change_defaults_file`), and this one only looks.
    pub changed_by_another: bool,
    pub tls: Tls,
    pub timeouts: Timeouts,
    pub policy: Policy,
    /// `window` and `max_replica_lag` of `[policy]`. A plan does not rest on them.
    pub pacing: Pacing,
    /// Every `[[balancer]]`, in order.
    pub balancers: Vec<BalancerSettings>,
    pub upgrade: Upgrade,
    pub journal: Journal,
    pub lint: LintConfig,
    /// `--read-only`: nothing is written anywhere, and the servers see to it.
    pub read_only: bool,
    /// `[notify] command`: a command for `sh -c` that gets the state of a run; empty where there is none.
    pub notify: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Node {
    /// The name that the site uses for it.
    pub name: String,
    pub address: Address,
}

/// Whether and how connections are encrypted.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Tls {
    pub mode: TlsMode,
    /// The certificate authority (PEM); without it the public ones that the program brings.
    pub ca: Option<PathBuf>,
    /// The client's certificate and its key (PEM).
    pub identity: Option<(PathBuf, PathBuf)>,
}

/// How strict to be about encryption, in the words of MariaDB's and MySQL's clients.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TlsMode {
    Disabled,
    /// Where the server offers it. Nothing is verified.
    #[default]
    Preferred,
    /// Always. Nothing is verified.
    Required,
    /// Always, and the certificate authority vouches for the server's certificate.
    VerifyCa,
    /// As `VerifyCa`, and the certificate is for the host that was connected to.
    VerifyIdentity,
}

impl TlsMode {
    /// The words for the modes, weakest first.
    pub const NAMES: [(&'static str, Self); 5] = [
        ("disabled", Self::Disabled),
        ("preferred", Self::Preferred),
        ("required", Self::Required),
        ("verify-ca", Self::VerifyCa),
        ("verify-identity", Self::VerifyIdentity),
    ];
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timeouts {
    /// From the first packet to a logged-in session.
    pub connect: Duration,
    /// For a query that only looks at something.
    pub query: Duration,
}

impl Default for Timeouts {
    fn default() -> Self {
        Self { connect: Duration::from_secs(10), query: Duration::from_secs(60) }
    }
}

/// `[upgrade]`: how a node's server binaries are replaced.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Upgrade {
    /// How a command reaches a node; `{host}` stands for its host.
    pub shell: String,
    /// Node name to host, where they differ from the node's address.
    pub hosts: BTreeMap<String, String>,
    /// What can be done while the node still serves, such as fetching the packages; may be empty.
    pub prepare: String,
    /// Stops the server; `None` for the host's service manager.
    pub stop: Option<String>,
    /// Installs `{version}`; `None` for the host's package manager.
    pub install: Option<String>,
    /// Runs after the installation; may be empty.
    pub configure: String,
    /// Fails when the new binaries would not accept the configuration; may be empty.
    pub check_config: String,
    /// Reboots the host, with `--reboot`; `None` for the host's service manager.
    pub reboot: Option<String>,
    /// Prints the version that the packages offer; may be empty.
    pub offered: String,
    /// Prints the end of the server's error log; when empty, the server's own `log_error` or the journal is read.
    pub log: String,
    /// Run on this machine: prints when the last backup was made (seconds since 1970, or a date and time); may be empty.
    pub backup: String,
    /// Run on this machine: takes a backup when the last one is too old; may be empty.
    pub take_backup: String,
    /// Run on this machine before a node's drain; may be empty.
    pub before_drain: String,
    /// Run on this machine once a node is back in rotation, or the run has stopped; may be empty.
    pub after_return: String,
    /// How long a node may load its buffer pool before it gets clients anyway.
    pub warm_timeout: Duration,
    /// A file of this machine that is written with each backup.
    pub backup_file: Option<PathBuf>,
    /// The oldest that the last backup may be.
    pub backup_max_age: Duration,
    /// How long a node is expected to be away, until the first one has shown it.
    pub expected_away: Duration,
    /// How long a node may take to come back, a full state transfer included.
    pub join_timeout: Duration,
    /// The folder in which the nodes' states are kept.
    pub bundles: PathBuf,
    /// Starts the server. `{join_options}` are the provider options with which it comes back quickly.
    pub start: Option<String>,
    /// Whether a run shortens the group communication's timers until it ends.
    pub quick_timers: bool,
    /// Runs once the server is up.
    pub upgrade_tables: Option<String>,
    /// How long a node stays back in service before the next one.
    pub settle: Duration,
    pub command_timeout: Duration,
}

impl Default for Upgrade {
    fn default() -> Self {
        Self {
            shell: "ssh {host}".into(),
            hosts: BTreeMap::new(),
            prepare: String::new(),
            stop: None,
            install: None,
            configure: String::new(),
            check_config: String::new(),
            reboot: None,
            offered: String::new(),
            log: String::new(),
            backup: String::new(),
            take_backup: String::new(),
            before_drain: String::new(),
            after_return: String::new(),
            warm_timeout: Duration::from_secs(300),
            backup_file: None,
            backup_max_age: Duration::from_secs(24 * 3600),
            expected_away: Duration::from_secs(120),
            join_timeout: Duration::from_secs(3600),
            bundles: PathBuf::from("."),
            start: None,
            quick_timers: true,
            upgrade_tables: None,
            settle: Duration::from_secs(60),
            command_timeout: Duration::from_secs(1800),
        }
    }
}

/// `[journal]`: where runs are recorded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Journal {
    /// The database in the cluster.
    pub database: String,
}

impl Default for Journal {
    fn default() -> Self {
        Self { database: "galera_schema".into() }
    }
}
