//! The cluster, its clients, and the commands that a test runs on it.

use std::cell::RefCell;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use galera_schema::sandbox::workload::{Ledger, Profile, Workload};
use galera_schema::sandbox::{HaproxyOptions, Node, Options, Scoped};

use super::application::{self, Orders};
use super::changes::{Change, TOI};
use super::gate::{Gate, Held};
use super::{Process, nodes};
use crate::support::{PATIENCE, all_caught_up, caught_up, database, other_server, until};
use crate::support::{POLICY, statistics::claim_size};

/// Short, so that a node is soon away for longer.
pub const DRAIN_TIMEOUT: Duration = Duration::from_secs(5);

/// Small files make a state transfer cheap. docs/concepts/fallbacks.md asks for the conversions where nodes restart while a type
/// rolls. With the plugin `wsrep-provider`, 11.8 refuses to set `wsrep_provider_options`, by which a test cuts a node off.
const MY_CNF: &str = "innodb_log_file_size = 8M\naria_pagecache_buffer_size = 4M\nkey_buffer_size = 1M\n\
                      slave_type_conversions = ALL_NON_LOSSY,ALL_LOSSY\nloose_plugin_wsrep_provider = OFF\n";
const PROVIDER_OPTIONS: [&str; 4] =
    ["gcache.size=32M", "evs.suspect_timeout=PT3S", "pc.announce_timeout=PT1S", "gmcast.time_wait=PT1S"];

/// Which nodes the configuration names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Listed {
    All,
    Running,
    /// Only the first, as `node`. The program finds the others, and passes the gate by on its way to them.
    First,
}

pub struct Site {
    pub sandbox: Scoped,
    pub gate: Gate,
    pub listed: Listed,
    pub change: Change,
    clients: Option<Workload>,
    /// What each command since [`Self::load`] has printed.
    outputs: RefCell<Vec<PathBuf>>,
}

impl Drop for Site {
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("{}", self.transcript());
        }
    }
}

impl Site {
    /// A cluster that is ready for the change, with its clients at work.
    pub async fn up(nodes: u8, change: Change) -> Self {
        let mut site = Self::empty(nodes, "").await;
        site.load(change).await;
        site
    }

    pub async fn empty(nodes: u8, my_cnf: &str) -> Self {
        // On a busy machine a login takes longer than the time between two checks.
        let haproxy = HaproxyOptions { extra_backend: "timeout check 3s".into(), ..HaproxyOptions::default() };
        let options = Options {
            nodes,
            server_dir: other_server(),
            buffer_pool_mb: 32,
            extra_my_cnf: format!("{MY_CNF}{my_cnf}"),
            provider_options: PROVIDER_OPTIONS.map(Into::into).into(),
            haproxies: vec![haproxy],
            ..Options::default()
        };
        let sandbox = Scoped::up("members", &options).await.unwrap();
        Self {
            sandbox,
            gate: Gate::default(),
            listed: Listed::All,
            change: TOI,
            clients: None,
            outputs: RefCell::default(),
        }
    }

    /// Makes the tables anew, forgets all runs, and starts the clients.
    pub async fn load(&mut self, change: Change) {
        (self.change, self.listed, self.clients) = (change, Listed::All, None);
        self.outputs.take();
        self.gate.take_steps();
        self.node(0).execute("DROP DATABASE IF EXISTS galera_schema").await.unwrap();
        database(&self.sandbox, "app").await;
        self.node(0).execute_in("app", &application::tables()).await.unwrap();
        if let Some(sql) = change.more_rows {
            self.node(0).execute_in("app", sql).await.unwrap();
        }
        all_caught_up(&self.sandbox).await;
        if let Some((table, pages)) = change.large {
            claim_size(&self.sandbox, "app", table, 4_000_000, pages).await.unwrap();
        }
        self.start_clients().await;
    }

    /// The node at this place, from 0.
    pub fn node(&self, at: usize) -> Node {
        self.sandbox.nodes()[at].clone()
    }

    /// A new node joins, and gets clients. A command that runs already does not have it in its configuration.
    pub async fn add_node(&mut self, donor: Option<&str>) -> Node {
        let node = self.sandbox.prepare_node().unwrap();
        if let Some(donor) = donor {
            nodes::configure(&node, &format!("wsrep_sst_donor = {donor},"));
        }
        nodes::start(&node).await;
        self.sandbox.announce(&node).await.unwrap();
        node
    }

    /// They renew their connections so often that a node has clients as soon as it serves, and is drained at once.
    pub async fn start_clients(&mut self) {
        self.sandbox.haproxy().unwrap().wait_up(self.sandbox.nodes(), PATIENCE).await.unwrap();
        // They number their writes from 1 again.
        self.node(0).execute("DELETE FROM app.ledger").await.unwrap();
        let orders = Orders { seed: last_entry(&self.node(0)).await };
        let profile = Profile {
            clients: 4,
            pace: Duration::from_millis(200),
            renew: (Duration::from_millis(300), Duration::from_millis(700)),
            patience: Duration::from_secs(10),
            ..Profile::default()
        };
        self.clients = Some(Workload::start_with(self.sandbox.app_opts().unwrap(), profile, Arc::new(orders)).unwrap());
    }

    /// Stops the clients. Every node must have each transaction that was acknowledged to them.
    pub async fn stop_clients(&mut self) {
        let ledger = self.clients.take().map_or_else(Ledger::default, |clients| clients.stop().1);
        for node in self.sandbox.nodes() {
            assert_eq!(ledger.check(node, "app").await.unwrap().lost, [], "transactions that {} lacks", node.name());
        }
    }

    /// Waits until clients have inserted and updated an order on each node that runs.
    pub async fn all_serve(&self) {
        let running: Vec<&Node> = self.sandbox.nodes().iter().filter(|node| node.is_running()).collect();
        let last = last_entry(running[0]).await;
        let query = format!(
            "SELECT COUNT(DISTINCT node, what) + SLEEP(0.2) FROM app.history WHERE id > {last} AND what IN ('insert', 'update')"
        );
        let all = Some((2 * running.len()).to_string());
        until("clients write on every node", async || running[0].value(&query).await.unwrap() == all).await;
    }

    pub async fn start(&self, arguments: &[&str]) -> Process {
        let output = self.sandbox.dir().join(format!("command-{}.txt", self.outputs.borrow().len()));
        self.outputs.borrow_mut().push(output.clone());
        let config = output.with_extension("toml");
        std::fs::write(&config, self.config().await).unwrap();
        Process::start(&config, arguments, output)
    }

    /// Runs a command, which must end with 0.
    pub async fn run(&self, arguments: &[&str]) -> Process {
        let mut process = self.start(arguments).await;
        assert_eq!(process.end().await, 0, "the exit code of `{}`", arguments[0]);
        process
    }

    /// Puts a node back into the balancer, if `--gone-node` has taken it out.
    pub async fn admit(&self, node: &Node) -> Process {
        node.wait_synced(PATIENCE).await.unwrap();
        self.run(&["balancer", "check", "--yes", "--admit", node.name()]).await
    }

    /// Runs the change up to a step, which its node does not get yet.
    pub async fn apply_until(&self, choice: impl FnMut(&str) -> bool + Send + 'static) -> (Process, Held) {
        let mut step = self.gate.hold(choice);
        let mut run = self.start(&self.change.apply(&[])).await;
        let held = run.reaches(&mut step).await.expect("the run has ended before the step");
        run.pass_output();
        (run, held)
    }

    /// Runs the change until its copy is proven, and waits for the swap.
    pub async fn apply_until_held(&self, options: &[&str]) -> Process {
        let mut run = self.start(&self.change.apply(&[&["--hold-before", "swap"], options].concat())).await;
        assert!(run.holds().await, "the run has ended before its swap");
        run
    }

    /// Lets a run go on that is held now, and at each later hold. Gives its exit code.
    pub async fn release(&self, mut run: Process) -> i32 {
        loop {
            self.run(&["resume", "--yes"]).await;
            if !run.holds().await {
                return run.end().await;
            }
        }
    }

    /// Finishes a run that has stopped.
    pub async fn resume(&self, options: &[&str]) {
        let mut run = self.start(&[&["resume", "--yes"], options].concat()).await;
        let code = if run.holds().await { self.release(run).await } else { run.end().await };
        assert_eq!(code, 0, "the exit code of `resume`");
    }

    async fn config(&self) -> String {
        let mut config: toml::Table = std::fs::read_to_string(self.sandbox.schema_toml()).unwrap().parse().unwrap();
        let mut nodes = Vec::new();
        for node in self.sandbox.nodes().iter().filter(|node| self.listed == Listed::All || node.is_running()) {
            let (name, address) = (node.name(), self.gate.address(node).await.to_string());
            nodes.push(toml::toml! { name = name address = address });
        }
        let cluster = config["cluster"].as_table_mut().unwrap();
        cluster.remove("nodes");
        match self.listed {
            Listed::First => cluster.insert("node".into(), nodes[0]["address"].clone()),
            Listed::All | Listed::Running => cluster.insert("nodes".into(), nodes.into()),
        };
        config.remove("policy");
        format!(
            "{config}\n{POLICY}max_stall = '5s'\nsettle = '0s'\nmin_serving = 1\ndrain_timeout = '{}s'\n{}\n",
            DRAIN_TIMEOUT.as_secs(),
            self.change.policy
        )
    }

    /// What the commands have printed, and the last errors of the nodes.
    pub fn transcript(&self) -> String {
        let mut text: String = self.outputs.borrow().iter().flat_map(std::fs::read_to_string).collect();
        for node in self.sandbox.nodes() {
            let log = nodes::log(node);
            let errors: Vec<&str> = log.lines().filter(|line| line.contains("[ERROR]")).collect();
            for line in &errors[errors.len().saturating_sub(5)..] {
                text += &format!("{}: {line}\n", node.name());
            }
        }
        text
    }
}

async fn last_entry(node: &Node) -> u64 {
    caught_up(node).await;
    node.value("SELECT MAX(id) FROM app.history").await.unwrap().map_or(0, |id| id.parse().unwrap())
}
