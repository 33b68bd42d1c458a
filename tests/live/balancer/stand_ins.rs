//! Whole runs on real nodes, behind the stand-ins for the balancers that no package carries.

use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

use galera_schema::sandbox::{Error, Sandbox};

use super::maxscale_server::StandIn;
use super::proxysql_server::{Group, Server, State, rows};
use crate::folders::assert_says;
use crate::resume::Running;
use crate::servers::free_port;
use crate::support::{POLICY, Test, schema_with, until};
use crate::upgrade::Site;

pub fn tests() -> Vec<Test> {
    vec![
        test!(Full, a_run_leaves_proxysql_as_it_found_it),
        test!(Full, maxscales_master_moves_only_with_an_answer),
        test!(Full, a_run_ends_the_maintenance_that_a_crash_brings_back),
        test!(Full, an_untrusted_certificate_gets_its_cause_and_a_remedy),
    ]
}

const RESTART: [&str; 6] = ["upgrade", "run", "--yes", "--restart", "--only", "n1"];

/// A cluster that can be restarted, with a table to change.
async fn site(name: &str) -> Result<Site, Error> {
    let site = Site::of_server(name, None, "").await;
    site.configure("sh -c", Duration::from_millis(100));
    let table = "CREATE DATABASE d; CREATE TABLE d.t (id INT PRIMARY KEY, n INT)";
    site.sandbox.nodes()[0].execute(&format!("{table}; INSERT d.t SELECT seq, seq FROM d.seq_1_to_20000")).await?;
    Ok(site)
}

/// The sandbox's configuration with another balancer and policy.
pub fn behind(sandbox: &Sandbox, balancer: &str, policy: &str) -> PathBuf {
    let own = std::fs::read_to_string(sandbox.schema_toml()).unwrap();
    let (head, upgrade) = (own.split("[[balancer]]").next().unwrap(), own.split_once("\n[upgrade]").unwrap().1);
    let config = sandbox.dir().join("stand-in.toml");
    std::fs::write(&config, format!("{head}[[balancer]]\n{balancer}\n{policy}\nsettle = '0s'\n[upgrade]{upgrade}"))
        .unwrap();
    config
}

async fn a_run_leaves_proxysql_as_it_found_it() -> Result<(), Error> {
    const LISTED: &str = "10,1,ONLINE,100,200 10,2,ONLINE,200,200 10,3,ONLINE,300,200";
    let site = site("proxysql-saved").await?;
    let group = Group { active: true, max_writers: 1, readers: 2, comment: String::new() };
    let proxy = Server::start(LISTED, Some(group));
    let balancer = format!(
        "kind = 'proxysql'\naddress = '127.0.0.1:{}'\nuser = 'radmin'\npassword_command = 'echo radmin'\n\
         servers = {{ n1 = '127.0.0.1:46061', n2 = '127.0.0.1:46062', n3 = '127.0.0.1:46063' }}",
        proxy.port
    );
    let config = behind(&site.sandbox, &balancer, POLICY);
    // A peer's fetch while the drained node is offline, and a new server of an administrator.
    let meanwhile = || {
        let mut state = proxy.state();
        let drained = state.runtime.iter().find(|row| row[5] == "0").unwrap()[2].parse().unwrap();
        state.ill = vec![drained];
        state.check();
        let runtime = state.runtime.clone();
        state.fetch(runtime);
        assert!(state.memory.iter().any(|row| row[0] == "9999"));
        state.memory.extend(rows("77,4,ONLINE,1,1"));
        state.ill.clear();
    };
    let roll = ["apply", "--yes", "--method=rsu", "-e", "ALTER TABLE d.t FORCE"];
    for (command, way_on) in [(&roll[..], &["resume", "--yes"][..]), (&RESTART, &["upgrade", "resume", "--yes"])] {
        let mut run = Running::in_step(&config, command);
        assert!(run.until("drained", 1));
        run.child.kill().unwrap();
        run.end();
        meanwhile();
        let ended = schema_with(&config, way_on).expect_code(0);
        assert_says(&ended, &["is not as the run found it. In mysql_servers, 127.0.0.1:46064 had no row"]);
        let mut state = proxy.state();
        state.memory.sort();
        state.disk.sort();
        assert_eq!(State::show(&state.memory), format!("{LISTED} 77,4,ONLINE,1,1"));
        assert_eq!(State::show(&state.disk), LISTED);
        state.memory.pop();
        state.publish();
    }
    Ok(())
}

async fn maxscales_master_moves_only_with_an_answer() -> Result<(), Error> {
    const ANSWER: &str = "--accept=session-state-lost@site";
    let (site, maxscale) = (site("maxscale-asks").await?, StandIn::start());
    maxscale.state().servers.iter_mut().for_each(|server| server.connections = 0);
    let balancer =
        format!("kind = 'maxscale'\naddress = 'http://127.0.0.1:{}'\npassword_command = 'echo mariadb'", maxscale.port);
    let policy = format!("{POLICY}max_stall = '1ms'");
    let config = behind(&site.sandbox, &balancer, &policy);
    let has_moved = || std::mem::take(&mut maxscale.state().log).iter().any(|line| line.contains("\"priority\":-1"));
    let roll = ["apply", "--yes", "--method=rsu", "-e", "ALTER TABLE d.t FORCE"];

    for command in [&roll[..], &RESTART] {
        assert_says(&schema_with(&config, command).expect_code(3), &["LAST_INSERT_ID()", "session-state-lost@site"]);
    }
    let index = ["--yes", "-e", "CREATE INDEX by_n ON d.t (n)"];
    assert_says(&schema_with(&config, &[&["apply"], &index[..]].concat()).expect_code(0), &["so the table is copied"]);
    assert_eq!(maxscale.state().log, [""; 0], "the copy has drained a node");

    // A layout that moves no session asks nothing, until somebody changes it in the middle of the roll.
    maxscale.state().routes_connections = true;
    let mut run = Running::in_step(&config, &roll);
    assert!(run.until("drained", 1));
    maxscale.state().routes_connections = false;
    run.let_go();
    let (code, reason) = run.end_with_reason();
    assert!(code == 6 && reason.contains("session-state-lost") && !has_moved(), "{reason}");
    let mut run = Running::in_step(&config, &["resume", ANSWER]);
    assert!(run.until("drained", 1));
    run.child.kill().unwrap();
    run.end();
    assert_says(&schema_with(&config, &["status"]), &["use_priority=false", "priority=0"]);
    schema_with(&config, &["resume", ANSWER]).expect_code(0);
    assert!(has_moved());

    assert_says(&schema_with(&config, &[&RESTART[..], &[ANSWER]].concat()).expect_code(3), &["donor-dropped"]);
    schema_with(&config, &[&RESTART[..], &[ANSWER, "--accept=donor-dropped"]].concat()).expect_code(0);
    assert!(has_moved());
    let config = behind(&site.sandbox, &balancer, &policy.replace("accept = [", "accept = ['session-state-lost', "));
    let plan = schema_with(&config, &["plan", "--format=json", "-e", "ALTER TABLE d.t FORCE"]).expect_code(0);
    assert!(plan.stdout.contains("\"RSU\"") && !plan.stdout.contains("SHADOW-TABLE"), "{}", plan.stdout);
    schema_with(&config, &["upgrade", "plan", "--restart", "--accept=donor-dropped"]).expect_code(0);
    Ok(())
}

async fn a_run_ends_the_maintenance_that_a_crash_brings_back() -> Result<(), Error> {
    let (site, maxscale) = (site("maxscale-crash").await?, StandIn::start());
    maxscale.state().servers.iter_mut().for_each(|server| server.connections = 0);
    maxscale.state().routes_connections = true;
    let balancer =
        format!("kind = 'maxscale'\naddress = 'http://127.0.0.1:{}'\npassword_command = 'echo mariadb'", maxscale.port);
    let config = behind(&site.sandbox, &balancer, POLICY);
    let roll = ["apply", "--yes", "--method=rsu", "-e", "ALTER TABLE d.t FORCE"];
    for command in [&roll[..], &["upgrade", "run", "--yes", "--restart", "--accept=donor-dropped"]] {
        let mut run = Running::in_step(&config, command);
        assert!(run.until("drained", 1));
        maxscale.state().write_journal();
        assert!(run.until("drain_started", 1));
        maxscale.state().crash();
        assert!(maxscale.state().servers[1].maintenance, "the crash has brought nothing back");
        run.let_go();
        assert_eq!(run.end_with_reason().0, 0);
        assert!(!maxscale.state().servers.iter().any(|it| it.maintenance || it.draining));
    }
    Ok(())
}

/// `openssl s_server` stands in for the REST API. It answers each request with a page that is no JSON.
async fn an_untrusted_certificate_gets_its_cause_and_a_remedy() -> Result<(), Error> {
    const REMEDY: &str = "-addext basicConstraints=critical,CA:FALSE";
    let folder = tempfile::tempdir().unwrap();
    let openssl = |words: String| {
        let mut command = Command::new("openssl");
        command.args(words.split_whitespace()).current_dir(&folder).stdout(Stdio::null()).stderr(Stdio::null());
        command.spawn().unwrap()
    };
    for (address, options, ca, cause) in [
        ("127.0.0.1", "-addext basicConstraints=critical,CA:TRUE", "ca = 'pem'", Some(REMEDY)),
        ("127.0.0.1", REMEDY, "", Some("signed by an authority that is not configured")),
        ("127.0.0.9", REMEDY, "ca = 'pem'", Some("not valid for name")),
        ("127.0.0.1", REMEDY, "ca = 'pem'", None),
    ] {
        let request =
            "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes -keyout key -out pem -subj /CN=maxscale";
        assert!(openssl(format!("{request} -addext subjectAltName=IP:{address} {options}")).wait().unwrap().success());
        let port = free_port();
        let mut server = openssl(format!("s_server -www -accept 127.0.0.1:{port} -key key -cert pem"));
        until("the server listens", async || std::net::TcpStream::connect(("127.0.0.1", port)).is_ok()).await;
        let config = folder.path().join("schema.toml");
        let text = format!(
            "[cluster]\nnodes = [{{ name = 'n1', address = 'unix:{}/none' }}]\n\
             [[balancer]]\nkind = 'maxscale'\naddress = 'https://127.0.0.1:{port}'\npassword_command = 'echo mariadb'\n{ca}",
            folder.path().display()
        );
        std::fs::write(&config, text).unwrap();
        let status = schema_with(&config, &["status", "--format=json"]);
        server.kill().unwrap();
        server.wait().unwrap();
        assert_says(&status, &[cause.unwrap_or("unexpected format")]);
        assert_eq!(status.stdout.contains("is not trusted"), cause.is_some(), "{}", status.stdout);
    }
    Ok(())
}
