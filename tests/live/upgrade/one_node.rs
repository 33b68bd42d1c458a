//! What a restart does to one node: known beforehand, and proven before the node gets clients.

use std::process::Command;
use std::time::Duration;

use galera_schema::sandbox::Error;

use super::Site;
use crate::support::{PATIENCE, Ran};

pub const RESTART: [&str; 6] = ["upgrade", "run", "--yes", "--restart", "--only", "n1"];

#[track_caller]
pub fn says(ran: &Ran, all: &[&str]) {
    let said = format!("{}{}", ran.stdout, ran.stderr);
    for words in all {
        assert!(said.contains(words), "{words} in {said}");
    }
}

/// Gives `[upgrade]` one more key.
pub fn configure(site: &Site, line: &str) {
    site.configure("sh -c", Duration::from_millis(100));
    let toml = site.sandbox.schema_toml();
    std::fs::write(&toml, format!("{}{line}\n", std::fs::read_to_string(&toml).unwrap())).unwrap();
}

pub async fn its_restart_is_foreseen() -> Result<(), Error> {
    let site = Site::of_server("foreseen", None, "").await;
    let [n1, n2, n3] = site.sandbox.nodes() else { panic!("three nodes") };
    let (options, pids) = (std::fs::read_to_string(n1.my_cnf()).unwrap(), [n2.pid(), n3.pid()]);

    configure(&site, "reboot = 'true'");
    let bad = "wsrep_cluster_address = gcomm://\nssl_key = no.key\nno_such_option = 1\n";
    std::fs::write(n1.my_cnf(), format!("{options}{bad}").replace("gcache.size=128M", "gcache.size=2GB")).unwrap();
    n1.execute("set global read_only = 1, global max_connections = 77").await?;
    let refused = site.schema(&[&RESTART[..], &["--reboot"]].concat()).expect_code(3);
    says(
        &refused,
        &["= gcomm://`", "no.key (ssl_key)", "no_such_option", "provider rejects", "runs on the host of n1"],
    );
    says(&refused, &["--accept can-start@", ",read-only-changes@", "max_connections from `77` to `300`"]);

    let wanted = options.replace("evs.keepalive_period=PT0.1S", "evs.keepalive_period=PT0.5S");
    std::fs::write(n1.my_cnf(), format!("{wanted}default_time_zone = +02:00\n")).unwrap();
    n2.execute(
        "create database d; create table d.t (id int primary key, at timestamp default '2020-01-01', key k (at))",
    )
    .await?;
    // While n1 is away, a statement fails on all nodes alike.
    let client = format!("mariadb --defaults-file={}/my.cnf", n2.client_home().display());
    configure(&site, &format!("configure = \"echo chatter; ! {client} -e 'create index k on d.t (at)'\""));
    let ran = site.schema(&[&RESTART[..], &["--accept", "read-only-changes"]].concat()).expect_code(0);
    let changes = "n1: evs.keepalive_period from `PT0.1S` to `PT0.5S`; max_connections from `77` to `300`; \
                   read_only from `ON` to `OFF`; time_zone from `SYSTEM` to `+02:00`.";
    says(&ran, &[changes, "ddl-ignored", "Node n1 was restarted"]);
    assert!(!ran.stderr.contains("chatter"), "{}", ran.stderr);
    let provider = n1.value("select @@wsrep_provider_options").await?.unwrap();
    assert_eq!(provider.matches("keepalive_period = PT0.5S").count(), 2, "{provider}");
    assert_eq!([n2.pid(), n3.pid()], pids);
    Ok(())
}

pub async fn a_cluster_of_its_own_gets_no_clients() -> Result<(), Error> {
    let site = Site::of_server("apart", None, "").await;
    let [n1, n2, _] = site.sandbox.nodes() else { panic!("three nodes") };
    let (options, version) = (std::fs::read_to_string(n1.my_cnf()).unwrap(), site.versions().await.remove(0));
    n2.execute("create database d; create table d.t (id int primary key)").await?;
    let (cnf, state) = (n1.my_cnf().display().to_string(), n1.data_dir().join("grastate.dat").display().to_string());
    let bootstrap = format!("echo wsrep_cluster_address=gcomm:// >> {cnf}; sed -i /^safe_to/s/0/1/ {state}");
    configure(&site, &format!("configure = '{bootstrap}'"));
    let stopped = site.schema(&RESTART).expect_code(6);
    says(&stopped, &["The restart stopped", "n1 has become a cluster of its own. Its server was stopped."]);
    assert!(!stopped.stderr.contains("--rollback"), "{}", stopped.stderr);
    site.assert_serves_without("n1").await;

    // Somebody starts it again as it is, and both sides take a write. It has an old copy of the journal.
    configure(&site, "");
    assert!(Command::new("sh").arg(site.script()).args(["start", "n1", ""]).status().unwrap().success());
    let is_synced = async || n1.status("wsrep_ready").await.is_ok_and(|ready| ready.as_deref() == Some("ON"));
    crate::support::until("n1 runs alone", is_synced).await;
    n1.execute("insert d.t values (1)").await?;
    n2.execute("insert d.t values (2)").await?;
    says(&site.schema(&["upgrade", "resume"]).expect_code(6), &["of its own. Its server was stopped."]);
    site.assert_serves_without("n1").await;

    std::fs::write(n1.my_cnf(), options).unwrap();
    says(&site.schema(&["upgrade", "resume"]).expect_code(0), &["came back by SST"]);
    n2.wait_synced(PATIENCE).await?;
    site.assert_all_on(&version).await;
    assert_eq!(n1.value("select group_concat(id) from d.t").await?.as_deref(), Some("2"));
    Ok(())
}

pub async fn each_stop_has_a_way_on() -> Result<(), Error> {
    let site = Site::of_server("ways-on", None, "").await;
    let [n1, n2, _] = site.sandbox.nodes() else { panic!("three nodes") };
    let (options, version) = (std::fs::read_to_string(n1.my_cnf()).unwrap(), site.versions().await.remove(0));
    configure(&site, &format!("configure = 'sed -i /^wsrep_on/d {}'", n1.my_cnf().display()));
    for (bad, named) in [("gcache.size=2GB", "2GB"), ("gcache.size=128M;gmcast.segment=300", "gmcast.segment")] {
        std::fs::write(n1.my_cnf(), options.replace("gcache.size=128M", bad)).unwrap();
        says(&site.schema(&RESTART).expect_code(3), &["the provider rejects", named]);
    }
    std::fs::write(n1.my_cnf(), &options).unwrap();
    says(&site.schema(&RESTART).expect_code(6), &["n1 was not started", "do not set wsrep_on"]);
    assert!(!n1.is_running());

    std::fs::write(n1.my_cnf(), &options).unwrap();
    n2.execute("set wsrep_on = off; create database only_here; create table only_here.t (id int primary key)").await?;
    let line = "2026-01-01 0:00:00 0 [ERROR] WSREP: Inconsistency detected";
    configure(&site, &format!("log = 'cat {}; echo \"{line}\"'", n1.error_log().display()));
    assert!(Command::new("sh").arg(site.script()).args(["start", "n1", ""]).status().unwrap().success());
    let is_ready = async || n1.status("wsrep_ready").await.is_ok_and(|ready| ready.as_deref() == Some("ON"));
    crate::support::until("n1 is back", is_ready).await;
    says(&site.schema(&["upgrade", "resume"]).expect_code(6), &["--accept error-log"]);
    let stopped = site.schema(&["upgrade", "resume", "--accept", "error-log"]).expect_code(6);
    says(&stopped, &["only_here", "--accept schema-differs"]);
    configure(&site, "");
    site.schema(&["upgrade", "resume", "--accept", "schema-differs"]).expect_code(0);
    n2.execute("set wsrep_on = off; drop database only_here").await?;
    site.assert_all_on(&version).await;
    Ok(())
}

/// Each host's boot id is a file, which the shell puts in the place of the kernel's.
pub fn configure_reboots(site: &Site, more: &str) {
    let dir = site.sandbox.dir().display();
    for node in site.sandbox.nodes() {
        std::fs::write(site.file(&format!("boot-{}", node.name())), format!("{}\n", node.name())).unwrap();
    }
    let shell = format!(r#"exec sh -c "$(printf %s "$2" | sed "s,/proc/sys/kernel/random/boot_id,{dir}/boot-$1,")""#);
    std::fs::write(site.file("shell"), shell).unwrap();
    site.configure(&format!("sh {dir}/shell {{node}}"), Duration::from_millis(100));
    let toml = std::fs::read_to_string(site.sandbox.schema_toml()).unwrap();
    let reboot = format!("reboot = 'sed -i s/^/next-/ {dir}/boot-{{node}}; exit 255'");
    std::fs::write(site.sandbox.schema_toml(), format!("{toml}{reboot}\n{more}\n")).unwrap();
}

pub async fn the_sites_command_reboots_its_host() -> Result<(), Error> {
    let site = Site::of_server("reboot", None, "").await;
    let version = site.versions().await.remove(0);
    configure_reboots(&site, "");
    let ran = site.schema(&[&RESTART[..], &["--reboot", "--accept", "balancer-on-host"]].concat()).expect_code(0);
    says(&ran, &["has rebooted"]);
    assert_eq!(std::fs::read_to_string(site.file("boot-n1")).unwrap(), "next-n1\n");
    site.assert_all_on(&version).await;
    Ok(())
}

pub async fn a_stopped_run_takes_another_target() -> Result<(), Error> {
    let site = Site::up("retarget", "").await;
    configure(&site, "");
    let toml = std::fs::read_to_string(site.sandbox.schema_toml()).unwrap();
    // The site's commands install the newest release, whichever is asked for.
    std::fs::write(site.sandbox.schema_toml(), toml.replace("{version}", super::new())).unwrap();
    let stopped = site.schema(&["upgrade", "run", "--to", "10.11.99"]).expect_code(6);
    says(&stopped, &[&format!("run --to {}", super::new())]);
    site.schema(&["upgrade", "run", "--to", super::new()]).expect_code(0);
    site.assert_all_on(super::new()).await;
    Ok(())
}

pub async fn only_a_change_that_was_not_shown_stops_it() -> Result<(), Error> {
    let site = Site::up("upgrade-options", "").await;
    for node in site.sandbox.nodes() {
        let options = std::fs::read_to_string(node.my_cnf()).unwrap();
        std::fs::write(node.my_cnf(), options.replace("gcache.size=128M", "gcache.size=130M")).unwrap();
    }
    let dir = site.sandbox.dir().display();
    configure(&site, &format!("configure = 'echo wsrep_retry_autocommit=3 >> {dir}/{{node}}/my.cnf'"));
    let stopped = site.schema(&["upgrade", "run", "--to", super::new()]).expect_code(6);
    says(
        &stopped,
        &["n1, n2, n3: gcache.size from `128M` to `130M`.", "shown: wsrep_retry_autocommit from `1` to `3`."],
    );
    site.schema(&["upgrade", "resume", "--accept", "settings-change"]).expect_code(0);
    site.assert_all_on(super::new()).await;
    Ok(())
}
