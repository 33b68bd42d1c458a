//! Keeps the tool of a dry run away from the cluster, in case it takes its address from its own settings.
//!
//! Linux's Landlock lets the tool connect only to listed TCP ports. Balancers can listen anywhere, so the list names what is allowed.
//! A proxy on this host can lead to the nodes wherever they are, so the unix sockets of all other programs are closed too.

use std::error::Error;

use landlock::{
    AccessFs, AccessNet, CompatLevel, Compatible, NetPort, PathBeneath, PathFd, Ruleset, RulesetAttr, RulesetCreated,
    RulesetCreatedAttr, Scope,
};
use tokio::process::Child;

use super::socket_filter::SocketFilter;
use crate::cli::terminal::consent::Terminal;
use crate::cluster::Connector;
use crate::config::Address;
use crate::failure::Failure;

/// DNS, and the web, from which build tools fetch their packages.
const OPEN_PORTS: [u16; 3] = [53, 80, 443];

/// The rules under which a tool is started. Without any, it runs as it would by itself.
pub(super) struct Confinement(Option<Rules>);

struct Rules {
    landlock: RulesetCreated,
    /// For a kernel whose Landlock does not cover unix sockets. Landlock is preferred, because it leaves a tool its own sockets.
    sockets: Option<SocketFilter>,
}

impl Confinement {
    pub(super) const NONE: Self = Self(None);

    /// Allows these ports, and [`OPEN_PORTS`]. Asks if the kernel cannot close all ways to the nodes.
    pub(super) fn to_ports(ports: Vec<u16>, connector: &Connector) -> Result<Self, Failure> {
        let is_of_node = |wanted: &u16| {
            connector.nodes().iter().any(|node| matches!(node.address, Address::Tcp { port, .. } if port == *wanted))
        };
        let ports = Vec::from_iter(ports.into_iter().chain(OPEN_PORTS.into_iter().filter(|port| !is_of_node(port))));
        if let Ok(rules) = rules(&ports) {
            return Ok(Self(Some(rules)));
        }
        let risk = "This kernel cannot keep the command away from the nodes. If it takes its address from its own settings, it \
                    changes the real cluster.";
        if Terminal::open().is_some_and(|mut terminal| terminal.ask_yes_no(&format!("{risk} Start it?"))) {
            return Ok(Self::NONE);
        }
        Err(Failure::refused(format!("{risk} Nothing was changed."))
            .hint("If it takes its address from MYSQL_HOST, DATABASE_URL or {host}, add `--unconfined`."))
    }

    /// The rules bind a thread and what that starts, so the tool gets a thread of its own.
    pub(super) fn start(
        self,
        start: impl FnOnce() -> Result<Option<Child>, Failure> + Send,
    ) -> Result<Option<Child>, Failure> {
        let Some(rules) = self.0 else { return start() };
        let runtime = tokio::runtime::Handle::current();
        let confined = move || {
            let _entered = runtime.enter();
            rules
                .restrict_this_thread()
                .map_err(|error| Failure::refused(format!("The command could not be confined: {error}.")))?;
            start()
        };
        std::thread::scope(|scope| {
            scope.spawn(confined).join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))
        })
    }
}

impl Rules {
    fn restrict_this_thread(self) -> Result<(), Box<dyn Error>> {
        self.landlock.restrict_self()?;
        if let Some(sockets) = self.sockets {
            sockets.restrict_this_thread()?;
        }
        Ok(())
    }
}

fn rules(ports: &[u16]) -> Result<Rules, Box<dyn Error>> {
    let without_sockets = || {
        let required = Ruleset::default().set_compatibility(CompatLevel::HardRequirement);
        required.handle_access(AccessNet::ConnectTcp)?.handle_access(AccessFs::Refer)
    };
    let with_sockets = || without_sockets()?.handle_access(AccessFs::ResolveUnix)?.scope(Scope::AbstractUnixSocket);
    let (handled, sockets) = match with_sockets() {
        Ok(handled) => (handled, None),
        Err(_) => (without_sockets()?, Some(SocketFilter::new()?)),
    };
    // Any rule on paths would otherwise forbid moving a file into another folder.
    let mut landlock = handled.create()?.add_rule(PathBeneath::new(PathFd::new("/")?, AccessFs::Refer))?;
    for port in ports {
        landlock = landlock.add_rule(NetPort::new(*port, AccessNet::ConnectTcp))?;
    }
    Ok(Rules { landlock, sockets })
}
