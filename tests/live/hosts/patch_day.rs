//! A new server, a new provider and a changed option in one run, through a reboot of each host.

use std::io::{BufRead, BufReader};
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use galera_schema::sandbox::workload::{Application, Cycle, Profile, Request, Window, Workload};
use mysql_async::Error;

use super::{ALL, Hosts, SITE};
use crate::support::program;

const JOB: [&str; 2] = ["--provider", "--reboot"];
const ACCOUNTS: u64 = 100;

/// Moves money between accounts, whose sum stays 0.
struct Transfers;

impl Application for Transfers {
    fn requests(&self, cycle: Cycle<'_>) -> Vec<Request> {
        let book = |(amount, step): (i8, u64)| {
            let id = (cycle.number * step + u64::from(cycle.client) * 17) % ACCOUNTS + 1;
            format!("update app.balances set balance = balance + {amount} where id = {id}")
        };
        vec![Request::Transaction([(-1, 3), (1, 7)].map(book).into())]
    }
}

async fn up() -> Result<(Hosts, Workload), Error> {
    let profile = Profile { clients: 6, pace: Duration::from_millis(100), retries: 20, ..Profile::default() };
    let hosts = Hosts::idle(&profile).await?;
    hosts.value(1, "create table app.balances (id int primary key, balance int not null)");
    hosts.value(1, &format!("insert app.balances select seq, 0 from app.seq_1_to_{ACCOUNTS}"));
    let counter = r"[Service]\nExecStart=/bin/mktemp -p /var/boots\n[Install]\nWantedBy=multi-user.target\n";
    for host in ALL {
        hosts.on(host, &format!("sed -i s/gcache.size=256M/gcache.size=300M/ {SITE}"));
        hosts.on(host, &format!("mkdir /var/boots; printf '{counter}' > /etc/systemd/system/boots.service"));
        // Two servers start with their hosts, and one is left to the run.
        hosts.on(host, if host == 2 { "systemctl -q enable boots" } else { "systemctl -q enable boots mariadb" });
    }
    let clients = Workload::start_with(hosts.login("127.0.0.1"), profile, Arc::new(Transfers)).unwrap();
    Ok((hosts, clients))
}

fn provider(hosts: &Hosts, host: u8) -> String {
    hosts.value(host, "show status like 'wsrep_provider_version'")
}

async fn assert_patched(hosts: &Hosts, clients: Workload, old_provider: &str, what: &str) -> Result<(), Error> {
    let figures = clients.figures(Window { to: clients.now(), ..Window::default() });
    eprintln!("{what}: {} transactions, {} repeated after error 1213", figures.writes, figures.retried);
    hosts.assert_unnoticed(what, clients).await?;
    hosts.assert_version(&hosts.releases()[1]);
    for host in ALL {
        assert_ne!(provider(hosts, host), old_provider);
        let options = hosts.value(host, "select @@wsrep_provider_options");
        assert!(options.contains("gcache.size = 300M") && !options.contains("PT0.1S"), "{options}");
        assert_eq!(hosts.on(host, "ls /var/boots | wc -l"), "1");
        assert_eq!(hosts.on(host, "find /etc/systemd -name '*galera-schema*'"), "");
        assert_eq!(hosts.value(host, "select sum(balance) from app.balances"), "0");
    }
    assert!(figures.longest_write_gap < Duration::from_secs(1), "{:?}", figures.gap);
    Ok(())
}

pub async fn in_one_command() -> Result<(), Error> {
    let (hosts, clients) = up().await?;
    let old = provider(&hosts, 1);
    for command in ["plan", "run"] {
        let ran = hosts.schema(&[&["upgrade", command][..], &JOB].concat()).expect_code(0);
        let said = ran.stderr + &ran.stdout;
        eprintln!("{said}");
        assert!(said.contains("db1, db2, db3: gcache.size from `256M` to `300M`.") && !said.contains("Unpacking"));
    }
    assert_patched(&hosts, clients, &old, "patch day").await
}

/// The first resume finds the host down, the second finds it up, and the third finds its server running.
pub async fn killed_during_each_reboot() -> Result<(), Error> {
    let (hosts, clients) = up().await?;
    let old = provider(&hosts, 1);
    let mut killed = Vec::new();
    for (arguments, pause) in [(&["run", JOB[0], JOB[1]][..], 0), (&["resume"], 8), (&["resume"], 25)] {
        let mut command = program();
        command.arg("--config").arg(hosts.0.join("schema.toml")).arg("upgrade").args(arguments);
        let mut child = command.args(["--format", "ndjson"]).stdout(Stdio::piped()).spawn().unwrap();
        let mut lines = BufReader::new(child.stdout.take().unwrap()).lines().map(Result::unwrap);
        let is_new = |line: &str, host: &u8| !killed.contains(host) && line.contains(&format!("db{host} reboots"));
        let host = lines.find_map(|line| ALL.into_iter().find(|host| is_new(&line, host)));
        child.kill().unwrap();
        child.wait().unwrap();
        killed.push(host.expect("the run has ended before a reboot"));
        tokio::time::sleep(Duration::from_secs(pause)).await;
    }
    hosts.schema(&["upgrade", "resume"]).expect_code(0);
    assert_patched(&hosts, clients, &old, "patch day, killed during each reboot").await
}

/// The lists are older than the new release, and the archive drops the old one while the first node is half-way.
pub async fn back_from_kept_packages() -> Result<(), Error> {
    let hosts = Hosts::idle(&Profile::default()).await?;
    let ([old, new], old_provider) = (hosts.releases(), provider(&hosts, 1));
    let without = |version: &str| {
        format!(r"awk -v RS= -v ORS='\n\n' '!/\nVersion: ({version})/' /srv/archive/now/Packages > /srv/own/Packages")
    };
    for host in ALL {
        hosts.on(host, &format!("sed -i s/gcache.size=256M/gcache.size=300M/ {SITE}"));
        hosts.on(host, "mkdir /srv/own; ln -s /srv/archive/now/*.deb /srv/own");
        hosts.on(host, "echo 'deb [trusted=yes] copy:/srv/own ./' > /etc/apt/sources.list");
        hosts.on(host, &format!("{}; apt-get -qq update; sleep 1; {}", without(&format!("1:{new}")), without("none")));
    }
    let toml = hosts.0.join("schema.toml");
    let plain = std::fs::read_to_string(&toml).unwrap();
    std::fs::write(&toml, format!("{plain}configure = 'false'\n")).unwrap();
    assert!(hosts.upgrade(&["--provider"]).expect_code(6).stdout.contains(&format!("{new} with provider")));
    std::fs::write(&toml, plain).unwrap();
    for host in ALL {
        hosts.on(host, &format!("{}; apt-get -qq update; apt-get clean", without(&format!("1:{old}|[^ ]*deb11"))));
    }
    hosts.upgrade(&["--rollback"]).expect_code(0);
    hosts.assert_version(&old);
    assert!(ALL.into_iter().all(|host| provider(&hosts, host) == old_provider));

    hosts.on(1, "cp /lib/systemd/system/mariadb.service /etc/systemd/system/site-db.service; systemctl daemon-reload");
    hosts.on(1, "systemctl stop mariadb; systemctl start site-db");
    hosts.on(2, &format!("chmod 600 {SITE}"));
    hosts.on(3, "cp /bin/sleep /srv/haproxy; systemd-run -q /srv/haproxy 600");
    let said = hosts.upgrade(&["--restart", "--reboot"]).expect_code(3).stderr;
    for words in ["runs in site-db.service", &format!("cannot read {SITE}"), "haproxy on the host of db3"] {
        assert!(said.contains(words), "{words} in {said}");
    }
    Ok(())
}
