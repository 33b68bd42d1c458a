//! Whole runs on real nodes, behind the stand-ins for the balancers that no package carries.

use std::path::PathBuf;
use std::time::Duration;

use galera_schema::sandbox::{Error, Sandbox};

use super::proxysql_server::{Group, Server, State, rows};
use crate::folders::assert_says;
use crate::resume::Running;
use crate::support::{POLICY, Test, schema_with};
use crate::upgrade::Site;

pub fn tests() -> Vec<Test> {
    vec![test!(Full, a_run_leaves_proxysql_as_it_found_it)]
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
fn behind(sandbox: &Sandbox, balancer: &str, policy: &str) -> PathBuf {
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
