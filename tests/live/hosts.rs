//! Upgrades on real hosts, without any command in `[upgrade]`. `tests/bench/hosts` runs them.

mod own_state;
mod patch_day;

use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::time::Duration;

use galera_schema::sandbox::workload::{Profile, Window, Workload, definitions};
use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Error, Opts, OptsBuilder};
use serde_json::Value;

use crate::support::{Need, Ran, Test, program, schema_with};

const HOSTS: Need = Need {
    what: "tests/bench/hosts",
    is_met: || std::env::var("SCHEMA_TEST_HOSTS").is_ok_and(|series| series != "10.5"),
};
const OLD_HOSTS: Need = Need {
    what: "tests/bench/hosts with MariaDB 10.5",
    is_met: || std::env::var("SCHEMA_TEST_HOSTS").is_ok_and(|series| series == "10.5"),
};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Script, patch_day::in_one_command).needs(HOSTS),
        test!(Script, patch_day::killed_during_each_reboot).needs(HOSTS),
        test!(Script, patch_day::back_from_kept_packages).needs(HOSTS),
        test!(Script, own_state::with_a_backup_a_canary_and_an_sst).needs(HOSTS),
        test!(Script, own_state::killed_at_each_step_of_its_canary).needs(HOSTS),
        test!(Script, own_state::a_server_that_systemd_gives_up_ends_the_wait).needs(HOSTS),
        test!(Script, own_state::the_plan_knows_the_hosts).needs(HOSTS),
        test!(Script, up_and_back).needs(HOSTS),
        test!(Script, faults_stop_it_while_all_serve).needs(HOSTS),
        test!(Script, from_numbered_packages).needs(OLD_HOSTS),
        test!(Script, the_next_series_killed_at_each_step).needs(HOSTS),
    ]
}

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/tools/hosts");
const ALL: [u8; 3] = [1, 2, 3];
const SITE: &str = "/etc/mysql/mariadb.conf.d/70-site.cnf";
const PACKAGES: &str = "dpkg-query -Wf '${Package} ${db:Status-Abbrev}\\n'; apt-mark showauto";

/// When the last node with an older provider leaves, the others switch to a newer protocol. Galera then logs this for each
/// write set on its way, but does not resend it, and its commit fails with error 1180 (`gcs_core.cpp`).
const OLD_PROTOCOL: &str = "Resend message because of not commonly supported version";

struct Hosts(PathBuf);

impl Drop for Hosts {
    fn drop(&mut self) {
        assert!(Command::new(SCRIPT).arg("down").arg(&self.0).status().unwrap().success() || std::thread::panicking());
    }
}

impl Hosts {
    /// The hosts, with an application that writes through the load balancer.
    async fn up() -> Result<(Self, Workload), Error> {
        let profile = Profile { clients: 6, ..Profile::default() };
        let hosts = Self::idle(&profile).await?;
        let clients = Workload::start(hosts.login("127.0.0.1"), profile).unwrap();
        Ok((hosts, clients))
    }

    async fn idle(profile: &Profile) -> Result<Self, Error> {
        let hosts = Self(PathBuf::from(env!("CARGO_TARGET_TMPDIR")).join("hosts"));
        // A trial that was killed has left its folder behind.
        let _ = std::fs::remove_dir_all(&hosts.0);
        assert!(Command::new(SCRIPT).arg("up").arg(&hosts.0).status().unwrap().success());
        let mut first = Conn::new(hosts.login("10.49.0.11")).await?;
        first.query_drop(definitions(&profile.database, profile.clients).join("; ")).await?;
        first.disconnect().await?;
        hosts.schema(&["verify"]).expect_code(0);
        Ok(hosts)
    }

    fn login(&self, host: &str) -> Opts {
        let password = std::fs::read_to_string(self.0.join("password")).unwrap();
        OptsBuilder::default()
            .ip_or_hostname(host)
            .prefer_socket(false)
            .user(Some("dba"))
            .pass(Some(password.trim()))
            .into()
    }

    /// Runs a script as root there, and gives what it prints.
    fn on(&self, host: u8, script: &str) -> String {
        let command = format!("sudo sh -ec '{}'", script.replace('\'', r"'\''"));
        let ran = Command::new(self.0.join("ssh")).arg(format!("10.49.0.1{host}")).arg(command).output().unwrap();
        Ran::from(ran).expect_code(0).stdout.trim().to_owned()
    }

    fn value(&self, host: u8, query: &str) -> String {
        self.on(host, &format!("mariadb -Ne \"{query}\""))
    }

    fn schema(&self, arguments: &[&str]) -> Ran {
        schema_with(&self.0.join("schema.toml"), arguments)
    }

    fn upgrade(&self, options: &[&str]) -> Ran {
        self.schema(&[&["upgrade", "run", "--format", "ndjson"], options].concat())
    }

    /// The two releases of 10.11, the older one first.
    fn releases(&self) -> [String; 2] {
        let listed = self.on(1, r"apt-cache madison mariadb-server | grep -o '10\.11\.[0-9]*' | sort -uV");
        listed.lines().map(ToOwned::to_owned).collect::<Vec<_>>().try_into().unwrap()
    }

    fn assert_version(&self, version: &str) {
        for host in ALL {
            let runs = self.value(host, "select version()");
            assert!(runs.starts_with(version), "db{host} runs {runs}");
        }
    }

    /// The lines of all servers' logs that match a regular expression.
    fn log_lines(&self, pattern: &str) -> Vec<String> {
        let logs = ALL.map(|host| self.on(host, &format!("journalctl -qu mariadb | sed -nE '/{pattern}/p'")));
        logs.iter().flat_map(|log| log.lines()).map(ToOwned::to_owned).collect()
    }

    /// Sees that no statement has failed but by [`OLD_PROTOCOL`], that no write is lost, and that the rows are equal.
    async fn assert_unnoticed(&self, what: &str, clients: Workload) -> Result<(), Error> {
        let figures = clients.figures(Window { to: clients.now(), ..Window::default() });
        let (_, ledger) = clients.stop();
        eprintln!(
            "{what}: {} statements, failed: {:?}, longest write gap {:.0?}",
            figures.statements, figures.failed, figures.longest_write_gap
        );
        let failed_commits =
            figures.failed.iter().filter(|(error, _)| error.starts_with("1180:")).map(|(_, n)| n).sum();
        let rejected = self.log_lines(OLD_PROTOCOL).len();
        eprintln!("{what}: {rejected} message(s) rejected when the group's protocol rose");
        // The servers' logs end with the hosts.
        let views = || self.log_lines("COMPONENT|Shifting|suspect|shutdown|commonly").join("\n");
        assert_eq!(figures.failures(), rejected.min(failed_commits), "{}", views());
        self.schema(&["verify", "--rows", "app"]).expect_code(0);
        let mut node = Conn::new(self.login("10.49.0.11")).await?;
        assert!(
            ledger.acknowledged() > 0
                && ledger.compare(node.query("select client, number from app.ledger").await?).is_none()
        );
        node.disconnect().await
    }
}

/// How the nodes came back.
fn transfers(events: &str) -> Vec<String> {
    let events = events.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
    events.filter_map(|event| Some(event["transfer"].as_str()?.to_owned())).collect()
}

async fn up_and_back() -> Result<(), Error> {
    let (hosts, clients) = Hosts::up().await?;
    let [old, new] = hosts.releases();
    hosts.on(2, "apt-mark hold mariadb-server");
    let packages = ALL.map(|host| hosts.on(host, PACKAGES));
    assert!(
        hosts.schema(&["upgrade", "plan", "--to", &new]).expect_code(0).stdout.contains("ok       packages-offer-it")
    );
    for (options, version) in [(&["--to", &new][..], &new), (&["--rollback"], &old)] {
        assert_eq!(transfers(&hosts.upgrade(options).expect_code(0).stdout), ["incremental"; 3]);
        hosts.assert_version(version);
        assert_eq!(ALL.map(|host| hosts.on(host, PACKAGES)), packages);
    }
    hosts.assert_unnoticed(&format!("{old} to {new} and back"), clients).await
}

/// Debian 11's 10.5 has `mariadb-server-10.5`, and its compression libraries built in.
async fn from_numbered_packages() -> Result<(), Error> {
    let (hosts, clients) = Hosts::up().await?;
    hosts.assert_version("10.5.");
    let [_, new] = hosts.releases();
    let run = ["--to", &new, "--accept", "unsupported-step", "--accept=backup"];
    hosts.value(3, "set global innodb_compression_algorithm = lz4");
    assert!(hosts.upgrade(&run).expect_code(3).stderr.contains("provider_lz4.so"));
    hosts.value(3, "set global innodb_compression_algorithm = zlib");
    hosts.assert_version("10.5.");
    let events = hosts.upgrade(&run).expect_code(0).stdout;
    assert_eq!(transfers(&events), ["incremental"; 3]);
    hosts.assert_version(&new);
    hosts.assert_unnoticed(&format!("10.5 to {new}"), clients).await
}

async fn faults_stop_it_while_all_serve() -> Result<(), Error> {
    let (hosts, clients) = Hosts::up().await?;
    let [_, new] = hosts.releases();
    hosts.value(1, "install soname 'metadata_lock_info'");
    let servers = || ALL.map(|host| hosts.on(host, "systemctl show -P MainPID mariadb"));
    let before = servers();
    let refused = |options: &[&str], words: &str| {
        let said = hosts.upgrade(options).expect_code(3).stderr;
        assert!(said.contains(words), "{words} in {said}");
        assert_eq!(servers(), before);
    };
    refused(&["--to", "10.11.99"], "do not have 10.11.99");
    refused(&["--to", "10.11.99", "--accept", "packages-offer-it"], "do not offer 10.11.99");
    let (append, take_back) = (|line: &str| format!("echo '{line}' >> {SITE}"), format!("sed -i '$d' {SITE}"));
    let lock = "systemd-run -q -u locked perl -MFcntl -e 'open F, q(>/var/lib/dpkg/lock-frontend); $l = pack q(ssx28), F_WRLCK, 0; \
                fcntl F, F_SETLK, $l; sleep'; until grep -q \" $(systemctl show -P MainPID locked) \" /proc/locks; do sleep 0.1; done";
    for (fault, words, repair) in [
        ("mount -t tmpfs -o size=1m tmpfs /var/cache/apt/archives", "MB free", "umount /var/cache/apt/archives"),
        (lock, "is locked", "systemctl stop locked"),
        (&append("no_such_option = 1"), "no_such_option", &take_back),
        (&append("innodb_flush_method = nonsense"), "nonsense", &take_back),
        (&append("wsrep_provider_options = gcache.sise=1G"), "gcache.sise", &take_back),
    ] {
        hosts.on(2, fault);
        refused(&["--to", &new], words);
        hosts.on(2, repair);
    }
    hosts.on(3, &append("max_connections = lots"));
    refused(&["--restart"], "max_connections");
    hosts.on(3, &take_back);

    ALL.iter().for_each(|host| drop(hosts.on(*host, &append("wsrep_slave_threads = 4"))));
    let said = hosts.upgrade(&["--restart"]).expect_code(0).stdout;
    assert_eq!(
        said.lines().filter(|line| line.contains("Changed: wsrep_slave_threads from `1` to `4`.")).count(),
        3,
        "{said}"
    );
    assert_eq!(transfers(&said), ["incremental"; 3]);
    hosts.assert_unnoticed("refusals and a restart", clients).await
}

/// Runs a command of `upgrade`, and kills it at the first step at which none was killed yet. Gives its events, and its exit code
/// where it has ended by itself.
fn killed_at_a_new_step(hosts: &Hosts, arguments: &[&str], killed: &mut Vec<String>) -> (String, Option<i32>) {
    let mut command = program();
    command
        .arg("--config")
        .arg(hosts.0.join("schema.toml"))
        .arg("upgrade")
        .args(arguments)
        .args(["--format", "ndjson"]);
    let mut child = command.stdout(Stdio::piped()).spawn().unwrap();
    let mut events = String::new();
    for line in BufReader::new(child.stdout.take().unwrap()).lines().map(Result::unwrap) {
        let event: Value = serde_json::from_str(&line).unwrap();
        events += &format!("{line}\n");
        let step = event["step"]
            .as_str()
            .filter(|step| event["kind"] == "step_started" && !killed.iter().any(|one| one == step));
        if let Some(step) = step {
            // The commands that take long have begun by then, and go on without it.
            if matches!(step, "stop" | "install" | "start") {
                std::thread::sleep(Duration::from_secs(2));
            }
            killed.push(step.to_owned());
            child.kill().unwrap();
            break;
        }
    }
    (events, child.wait().unwrap().code())
}

async fn the_next_series_killed_at_each_step() -> Result<(), Error> {
    let (hosts, clients) = Hosts::up().await?;
    hosts.value(1, "create table app.prices (id int primary key, vector int) with system versioning; create view app.v as select 1 a");
    let plan = hosts.schema(&["upgrade", "plan", "--to", "11.8"]).expect_code(1).stdout;
    for words in [
        "No release of 11.8",
        "10.11, 11.4, 11.8",
        "app.prices.vector",
        "voted out",
        "error 1020",
        "point of no return",
    ] {
        assert!(plan.contains(words), "{words} in {plan}");
    }
    hosts.value(1, "alter table app.prices drop system versioning");
    ALL.iter().for_each(|host| {
        drop(hosts.on(*host, "cd /etc/apt/sources.list.d; mv next.list.off next.list; apt-get -qq update"))
    });
    let run = ["run", "--to", "11.8", "--accept=backup", "--accept", "unsupported-step", "--accept", "lost-commands"];
    let refusal = hosts.upgrade(&run[1..6]).expect_code(3).stderr;
    eprintln!("{refusal}");
    assert!(refusal.contains("--accept lost-commands"));
    hosts.on(3, &format!("echo 'max_tmp_tables = 1' >> {SITE}"));
    let refusal = hosts.upgrade(&run[1..]).expect_code(3).stderr;
    assert!(refusal.contains("max_tmp_tables"), "{refusal}");
    hosts.on(3, &format!("sed -i '$d' {SITE}"));

    let mut killed = Vec::new();
    let (mut events, mut code) = killed_at_a_new_step(&hosts, &run, &mut killed);
    while code.is_none() {
        let (more, ended) = killed_at_a_new_step(&hosts, &["resume"], &mut killed);
        (events, code) = (events + &more, ended);
    }
    assert_eq!((code, killed.len()), (Some(0), 16), "{killed:?}\n{events}");
    assert!(transfers(&events).iter().all(|how| how == "incremental"), "{events}");
    hosts.assert_version("11.8.");
    for host in ALL {
        assert!(hosts.on(host, "cat /var/lib/mysql/mariadb_upgrade_info").starts_with("11.8."));
        // The column is new in 11.7.
        hosts.value(host, "select Options from mysql.servers");
        assert_eq!(hosts.value(host, "select @@wsrep_provider_evs_keepalive_period = 1"), "1");
    }
    hosts.assert_unnoticed("10.11 to 11.8, killed at each step", clients).await
}
