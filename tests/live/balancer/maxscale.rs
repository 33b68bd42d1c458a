//! A real MaxScale: the one that `SCHEMA_TEST_MAXSCALE` names, or that is in PATH. Here are the layouts that are refused, with the
//! advice for each; `contract/` has the known ones. Without a MaxScale these tests are ignored.

use std::path::Path;
use std::process::{Child, Command, Stdio};

use galera_schema::sandbox::{Error, Options, Sandbox, Scoped};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use serde_json::{Value, json};

use crate::folders::assert_says;
use crate::servers::{balancer, free_port};
use crate::support::{Need, POLICY, Test, schema_with, until};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Search, the_advice_for_an_unknown_layout_lets_the_roll_run)
            .needs(Need { what: "MaxScale", is_met: || balancer("MaxScale").is_some() }),
    ]
}

/// A MaxScale with `galeramon`, the service `shop` at `port`, and the service `reports` with n1 and n2. It ends with its test.
pub struct MaxScale {
    command: Command,
    pub admin: u16,
    pub port: u16,
    child: Option<Child>,
}

impl Drop for MaxScale {
    fn drop(&mut self) {
        self.kill();
    }
}

impl MaxScale {
    /// The texts are further lines for `[maxscale]`, the monitor and `shop`. The servers have the priorities 10, 20 and 30.
    pub fn new(sandbox: &Sandbox, core: &str, monitor: &str, service: &str) -> Self {
        const LOGIN: &str = "user=maxscale\npassword=maxscale";
        let (admin, port) = (free_port(), free_port());
        let servers = if service.contains("servers=") { "" } else { "servers=n1,n2,n3" };
        let mut text = format!(
            "[maxscale]\nthreads=1\nadmin_host=127.0.0.1\nadmin_port={admin}\nadmin_gui=false\nadmin_secure_gui=false\n{core}\n\
             [galera]\ntype=monitor\nmodule=galeramon\nservers=n1,n2,n3\n{LOGIN}\nmonitor_interval=500ms\n{monitor}\n\
             [shop]\ntype=service\n{service}\n{servers}\n{LOGIN}\n\
             [reports]\ntype=service\nrouter=readconnroute\nrouter_options=synced\nservers=n1,n2\n{LOGIN}\n\
             [door]\ntype=listener\nservice=shop\naddress=127.0.0.1\nport={port}\n"
        );
        for (node, priority) in sandbox.nodes().iter().zip([10, 20, 30]) {
            let (name, port) = (node.name(), node.port());
            text += &format!("[{name}]\ntype=server\naddress=127.0.0.1\nport={port}\npriority={priority}\n");
        }
        let (dir, program) = (sandbox.dir().join(format!("maxscale-{port}")), balancer("MaxScale").unwrap());
        let mut command = Command::new(&program);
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

    pub async fn start(&mut self) {
        self.child = Some(self.command.spawn().unwrap());
        let has_looked = |servers: Value| servers.to_string().contains("Synced");
        until("MaxScale has seen the nodes", async || rest(self.admin, "GET", "servers", None).is_ok_and(has_looked))
            .await;
    }

    /// As its service manager ends it.
    pub fn stop(&mut self) {
        if let Some(mut child) = self.child.take() {
            kill(Pid::from_raw(child.id().cast_signed()), Signal::SIGTERM).unwrap();
            child.wait().unwrap();
        }
    }

    /// As a crash ends it.
    pub fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

/// A request to the REST API of a real MaxScale or of the stand-in, with the login that it has after the installation.
pub fn rest(admin: u16, verb: &str, path: &str, parameters: Option<Value>) -> Result<Value, ureq::Error> {
    let request = ureq::http::Request::builder().method(verb).uri(format!("http://127.0.0.1:{admin}/v1/{path}"));
    let body = parameters.map(|it| json!({ "data": { "attributes": { "parameters": it } } }).to_string());
    let request = request.header("Authorization", "Basic YWRtaW46bWFyaWFkYg==").body(body.unwrap_or_default())?;
    let agent: ureq::Agent = ureq::Agent::config_builder().proxy(None).build().into();
    Ok(serde_json::from_str(&agent.run(request)?.body_mut().read_to_string()?).unwrap_or_default())
}

/// The parameters of its servers and monitors, and which servers are closed.
pub fn configuration(admin: u16) -> Vec<String> {
    let mut lines = Vec::new();
    for kind in ["servers", "monitors"] {
        for resource in rest(admin, "GET", kind, None).unwrap()["data"].as_array().unwrap() {
            let state = resource["attributes"]["state"].to_string();
            let is_closed = state.contains("Maintenance") || state.contains("Drain");
            lines.push(format!("{} closed={is_closed} {}", resource["id"], resource["attributes"]["parameters"]));
        }
    }
    lines.sort();
    lines
}

/// Sends each `maxctrl alter` of an advice as that program would.
fn follow(advice: &str, admin: u16) {
    for command in advice.split("maxctrl ").skip(1) {
        let mut words = command.split_whitespace().map(|word| word.trim_end_matches([';', '.'])).peekable();
        let query = words.next_if_eq(&"--skip-sync").map_or("", |_| "?sync=false");
        assert_eq!(words.next(), Some("alter"));
        let path = match words.next().unwrap() {
            "maxscale" => format!("maxscale{query}"),
            kind => format!("{kind}s/{}{query}", words.next().unwrap()),
        };
        let (name, value) = words.next().unwrap().split_once('=').unwrap();
        rest(
            admin,
            "PATCH",
            &path,
            Some(json!({ name: serde_json::from_str(value).unwrap_or_else(|_| json!(value)) })),
        )
        .unwrap();
    }
}

async fn the_advice_for_an_unknown_layout_lets_the_roll_run() -> Result<(), Error> {
    const SPLIT: &str = "router=readwritesplit\ntransaction_replay=true";
    const SHARED: &str = "config_sync_cluster=galera\nconfig_sync_user=maxscale\nconfig_sync_password=maxscale";
    let sandbox = Scoped::up("maxscale-advice", &Options::default()).await?;
    let account = "CREATE USER maxscale IDENTIFIED BY 'maxscale'; GRANT ALL ON *.* TO maxscale";
    sandbox.nodes()[0].execute(&format!("{account}; CREATE DATABASE d; CREATE TABLE d.t (id INT PRIMARY KEY)")).await?;
    let mut first_two = Vec::new();
    for node in sandbox.nodes() {
        let index =
            "SELECT variable_value FROM information_schema.global_status WHERE variable_name = 'wsrep_local_index'";
        first_two.extend((node.value(index).await?.as_deref() != Some("1")).then(|| node.name()));
    }
    let narrow = format!("{SPLIT}\nservers={}", first_two.join(","));
    for (core, monitor, service, setting) in [
        (SHARED, "", SPLIT, "config_sync_cluster=galera"),
        ("", "root_node_as_master=true", SPLIT, "root_node_as_master=true"),
        ("", "", "router=readwritesplit", "transaction_replay=false"),
        (
            "",
            "",
            &format!("{SPLIT}\ntransaction_replay_checksum=result_only"),
            "transaction_replay_checksum=result_only",
        ),
        ("", "", &format!("{SPLIT}\ndisable_sescmd_history=true"), "disable_sescmd_history=true"),
        ("", "", &format!("{SPLIT}\ntransaction_replay_max_size=10"), "transaction_replay_max_size=10,"),
        ("", "", &narrow, "could become the master"),
    ] {
        let mut both = [(); 2].map(|()| MaxScale::new(&sandbox, core, monitor, service));
        for maxscale in &mut both {
            maxscale.start().await;
        }
        let own = std::fs::read_to_string(sandbox.schema_toml()).unwrap();
        let addresses = both.each_ref().map(|it| format!("http://127.0.0.1:{}", it.admin));
        let (head, config) = (own.split("[[balancer]]").next().unwrap(), sandbox.dir().join("maxscale.toml"));
        let section =
            format!("[[balancer]]\nkind = 'maxscale'\naddress = {addresses:?}\npassword_command = 'echo mariadb'");
        std::fs::write(&config, format!("{head}{section}\n{POLICY}settle = '0s'")).unwrap();
        let roll = ["--method=rsu", "--accept=session-state-lost", "-e", "ALTER TABLE d.t FORCE"];
        let refused = schema_with(&config, &[&["plan", "--format=json"], &roll[..]].concat()).expect_code(3);
        assert_says(&refused, &[setting]);
        let advice = refused.stdout.lines().find(|line| line.contains("maxctrl")).unwrap();
        let advice = advice.trim_end_matches(',').strip_suffix('"').unwrap().replace("\\\"", "\"");
        both.iter().for_each(|maxscale| follow(&advice, maxscale.admin));
        let before = both.each_ref().map(|it| configuration(it.admin));
        schema_with(&config, &[&["apply", "--yes"], &roll[..]].concat()).expect_code(0);
        assert_eq!(both.each_ref().map(|it| configuration(it.admin)), before, "{setting}");
        if core == SHARED {
            both.iter()
                .for_each(|it| follow("maxctrl --skip-sync alter maxscale config_sync_cluster=\"galera\"", it.admin));
            rest(both[0].admin, "PATCH", "servers/n3", Some(json!({ "priority": 33 }))).unwrap();
            until("they share again", async || configuration(both[1].admin).concat().contains("\"priority\":33")).await;
        }
    }
    Ok(())
}
