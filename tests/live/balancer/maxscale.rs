//! A roll behind a real MaxScale: the one that `SCHEMA_TEST_MAXSCALE` names, or that is in PATH. Without one the test is
//! ignored; `tests/balancer/maxscale.rs` has a stand-in for every machine.

use std::io::{Read, Write};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use galera_schema::sandbox::workload::{Profile, Workload, fill, prepare};
use galera_schema::sandbox::{Options, Scoped};
use mysql_async::OptsBuilder;
use serde_json::Value;

use super::proxysql::failed;
use crate::servers::{balancer, free_port};
use crate::support::{Need, POLICY, Test, schema_with, until};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Search, maxscale_lets_every_node_go)
            .needs(Need { what: "MaxScale", is_met: || balancer("MaxScale").is_some() }),
    ]
}

const DATABASE: &str = "behind_maxscale";

/// A MaxScale with `galeramon`. It ends with its test.
struct MaxScale {
    command: Command,
    admin: u16,
    port: u16,
    child: Option<Child>,
}

impl Drop for MaxScale {
    fn drop(&mut self) {
        self.stop();
    }
}

impl MaxScale {
    fn new(program: &Path, sandbox: &Scoped, router: &str) -> Self {
        let (admin, port) = (free_port(), free_port());
        let mut text = format!(
            "[maxscale]\nthreads=2\nadmin_host=127.0.0.1\nadmin_port={admin}\nadmin_secure_gui=false\n\
             [monitor]\ntype=monitor\nmodule=galeramon\nservers=n1,n2,n3\nuser=maxscale\npassword=maxscale\n\
             monitor_interval=500ms\n\
             [service]\ntype=service\n{router}\nservers=n1,n2,n3\nuser=maxscale\n\
             password=maxscale\n[listener]\ntype=listener\nservice=service\naddress=127.0.0.1\nport={port}\n"
        );
        for node in sandbox.nodes() {
            let (name, port) = (node.name(), node.port());
            text += &format!("[{name}]\ntype=server\naddress=127.0.0.1\nport={port}\n");
        }
        let dir = sandbox.dir().join(format!("maxscale-{port}"));
        let mut command = Command::new(program);
        for folder in ["log", "data", "cache", "pid", "persist"] {
            std::fs::create_dir_all(dir.join(folder)).unwrap();
            command.arg(format!("--{folder}dir={}", dir.join(folder).display()));
        }
        std::fs::write(dir.join("maxscale.cnf"), text).unwrap();
        command.arg("-d").arg(format!("--config={}", dir.join("maxscale.cnf").display()));
        // One that was not installed by a package has its own folders beside it.
        let prefix = program.parent().and_then(Path::parent).unwrap();
        if prefix.join("lib/maxscale").is_dir() {
            command.arg(format!("--libdir={}", prefix.join("lib/maxscale").display()));
            command.arg(format!("--sharedir={}", prefix.join("share/maxscale").display()));
        }
        // It does not run as root.
        if nix::unistd::geteuid().is_root() {
            assert!(Command::new("chown").args(["-R", "mysql"]).arg(&dir).status().unwrap().success());
            command.args(["-U", "mysql"]);
        }
        command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        Self { command, admin, port, child: None }
    }

    async fn start(&mut self) {
        self.child = Some(self.command.spawn().unwrap());
        until("MaxScale has a master", async || self.master().is_some()).await;
    }

    fn stop(&mut self) {
        if let Some(mut child) = self.child.take() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }

    /// What the REST API answers.
    fn ask(&self, path: &str) -> std::io::Result<Value> {
        let mut stream = std::net::TcpStream::connect(("127.0.0.1", self.admin))?;
        // admin:mariadb, as it is after the installation.
        write!(stream, "GET {path} HTTP/1.0\r\nAuthorization: Basic YWRtaW46bWFyaWFkYg==\r\n\r\n")?;
        let mut answer = String::new();
        stream.read_to_string(&mut answer)?;
        Ok(serde_json::from_str(answer.split_once("\r\n\r\n").map_or("", |(_, body)| body)).unwrap_or_default())
    }

    fn master(&self) -> Option<String> {
        let servers = self.ask("/v1/servers").ok()?;
        let is_master =
            |server: &&Value| server["attributes"]["state"].as_str().is_some_and(|it| it.contains("Master"));
        Some(servers["data"].as_array()?.iter().find(is_master)?["id"].as_str()?.to_owned())
    }
}

const ROUTERS: [&str; 2] =
    ["router=readconnroute\nrouter_options=synced", "router=readwritesplit\ntransaction_replay=true"];

/// The master comes last, and goes once another server has become it. No client notices anything.
async fn maxscale_lets_every_node_go() -> Result<(), galera_schema::sandbox::Error> {
    let program = balancer("MaxScale").unwrap();
    let sandbox = Scoped::up("maxscale-live", &Options::default()).await?;
    let first = &sandbox.nodes()[0];
    first.execute("create user maxscale@'%' identified by 'maxscale'; grant all on *.* to maxscale@'%'").await?;
    let clients = 8;
    for router in ROUTERS {
        // Anew for each workload: its clients begin with the same numbers.
        prepare(&sandbox, DATABASE, clients).await?;
        fill(&sandbox, DATABASE, 5_000, |_| ()).await?;
        let mut proxy = MaxScale::new(&program, &sandbox, router);
        proxy.start().await;
        let own = std::fs::read_to_string(sandbox.schema_toml()).unwrap();
        let (secret, config) = (sandbox.dir().join("maxscale-password"), sandbox.dir().join("maxscale.toml"));
        std::fs::write(&secret, "mariadb\n").unwrap();
        let text = format!(
            "{}[[balancer]]\nkind = \"maxscale\"\naddress = \"http://127.0.0.1:{}\"\nuser = \"admin\"\npassword_file = \"{}\"\n{POLICY}",
            own.split("[[balancer]]").next().unwrap(),
            proxy.admin,
            secret.display()
        );
        std::fs::write(&config, text).unwrap();
        let profile = Profile { clients, database: DATABASE.into(), rows: 5_000, ..Profile::default() };
        let opts = OptsBuilder::from_opts(sandbox.app_opts()?).tcp_port(proxy.port).prefer_socket(Some(false));
        let workload = Workload::start(opts.into(), profile).unwrap();
        // It is started again while a node is out.
        for restarts in [false, true] {
            let master = proxy.master();
            let config = config.clone();
            let run = tokio::task::spawn_blocking(move || {
                let roll = format!("alter table {DATABASE}.orders force");
                schema_with(&config, &["apply", "--yes", "--method", "rsu", "--accept=session-state-lost", "-e", &roll])
            });
            if restarts {
                tokio::time::sleep(Duration::from_millis(1500)).await;
                proxy.stop();
                proxy.start().await;
            }
            run.await.unwrap().expect_code(0);
            until("the master is where it was", async || proxy.master() == master).await;
            if !restarts {
                assert_eq!(failed(&workload, Duration::ZERO), [], "{router}");
            }
        }
        workload.stop();
    }
    Ok(())
}
