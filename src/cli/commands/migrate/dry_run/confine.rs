//! Keeps the tool of a dry run away from the cluster, in case it takes its address from its own settings.
//!
//! Linux's Landlock lets the tool connect only to listed TCP ports. Balancers can listen anywhere, so the list names what is allowed.

use std::path::Path;

use landlock::{
    AccessFs, AccessNet, CompatLevel, Compatible, NetPort, PathBeneath, PathFd, Ruleset, RulesetAttr, RulesetCreated,
    RulesetCreatedAttr,
};
use tokio::process::Child;

use crate::cli::terminal::consent::Terminal;
use crate::cluster::{Connector, Session};
use crate::config::Address;
use crate::failure::Failure;

/// DNS, and the web, from which build tools fetch their packages.
const OPEN_PORTS: [u16; 3] = [53, 80, 443];

/// The rules under which a tool is started. Without any, it runs as it would by itself.
pub(super) struct Confinement(Option<RulesetCreated>);

impl Confinement {
    pub(super) const NONE: Self = Self(None);

    /// Allows these ports, and [`OPEN_PORTS`]. Asks if the kernel cannot close all ways to the nodes.
    pub(super) async fn to_ports(ports: Vec<u16>, connector: &Connector) -> Result<Self, Failure> {
        let is_of_node = |wanted: &u16| {
            connector.nodes().iter().any(|node| matches!(node.address, Address::Tcp { port, .. } if port == *wanted))
        };
        let ports = ports.into_iter().chain(OPEN_PORTS.into_iter().filter(|port| !is_of_node(port)));
        let needs_sockets = has_socket_here(connector).await;
        if let Ok(rules) = rules(ports, needs_sockets) {
            return Ok(Self(Some(rules)));
        }
        let way = if needs_sockets { "a node's socket on this host" } else { "the nodes" };
        let risk = format!(
            "This kernel cannot keep the command away from {way}. If it takes its address from its own settings, it changes the \
             real cluster."
        );
        if Terminal::open().is_some_and(|mut terminal| terminal.ask_yes_no(&format!("{risk} Start it?"))) {
            return Ok(Self::NONE);
        }
        Err(Failure::refused(format!("{risk} Nothing was changed."))
            .hint("If it takes its address from MYSQL_HOST, DATABASE_URL or {host}, add `--unconfined`."))
    }

    /// Landlock binds a thread and what that starts, so the tool gets a thread of its own.
    pub(super) fn start(
        self,
        start: impl FnOnce() -> Result<Option<Child>, Failure> + Send,
    ) -> Result<Option<Child>, Failure> {
        let Some(rules) = self.0 else { return start() };
        let runtime = tokio::runtime::Handle::current();
        let confined = move || {
            let _entered = runtime.enter();
            let failure = |error| Failure::refused(format!("The command could not be confined: {error}."));
            rules.restrict_self().map_err(failure)?;
            start()
        };
        std::thread::scope(|scope| {
            scope.spawn(confined).join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })
    }
}

/// A node that does not answer may be on this host.
async fn has_socket_here(connector: &Connector) -> bool {
    let read = async |session: &mut Session| session.query("SELECT @@socket").await?.scalar::<String>();
    let sockets = connector.observe_all(read).await;
    sockets.into_iter().any(|socket| socket.ok().flatten().is_none_or(|path| Path::new(&path).exists()))
}

fn rules(ports: impl Iterator<Item = u16>, needs_sockets: bool) -> Result<RulesetCreated, Box<dyn std::error::Error>> {
    let for_sockets = if needs_sockets { CompatLevel::HardRequirement } else { CompatLevel::BestEffort };
    let mut rules = Ruleset::default()
        .set_compatibility(CompatLevel::HardRequirement)
        .handle_access(AccessNet::ConnectTcp)?
        .handle_access(AccessFs::Refer)?
        .set_compatibility(for_sockets)
        .handle_access(AccessFs::ResolveUnix)?
        .create()?
        // Any rule on paths would otherwise forbid moving a file into another folder.
        .add_rule(PathBeneath::new(PathFd::new("/")?, AccessFs::Refer))?;
    for port in ports {
        rules = rules.add_rule(NetPort::new(port, AccessNet::ConnectTcp))?;
    }
    Ok(rules)
}
