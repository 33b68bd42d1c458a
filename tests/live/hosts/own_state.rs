//! A patch day on which db1 has something to lose: an event, a running and a stopped connection, and an SST.

use std::io::{BufRead, BufReader};
use std::process::Stdio;

use galera_schema::sandbox::workload::Workload;
use mysql_async::Error;
use serde_json::Value;

use super::{ALL, Hosts, SITE};
use crate::support::{program, until};

const CANARY: [&str; 4] = ["--canary", "db1", "--order", "db1,db3,db2"];
/// One line for each connection and event.
const OWN_STATE: &str =
    "mariadb -e 'SHOW ALL SLAVES STATUS\\G' | grep -E '(Connection_name|_Running|_User|Using_Gtid):' | sort
    mariadb -Ne 'SELECT name, definer, status = \"ENABLED\", @@event_scheduler FROM mysql.event'
    ls /etc/mysql/*.d; ls -d /var/lib/mysql*";

/// Runs SQL on a server outside the cluster, which runs on the host of db3.
fn at_source(hosts: &Hosts, number: u8, sql: &str) -> String {
    hosts.on(3, &format!("mariadb --no-defaults -S /srv/source{number}/socket -Ne \"{sql}\""))
}

fn add_source(hosts: &Hosts, number: u8, name: &str, gtid: &str) {
    let (dir, small) = (format!("/srv/source{number}"), "--innodb-log-file-size=8M --innodb-buffer-pool-size=16M");
    hosts.on(
        3,
        &format!(
            "mariadb-install-db --no-defaults --user=mysql --datadir={dir} --skip-test-db {small} > /dev/null
             systemd-run -q mariadbd --no-defaults --user=mysql --datadir={dir} --socket={dir}/socket --port=331{number} {small} \
               --server-id=9{number} --gtid-domain-id=9{number} --log-bin --binlog-format=ROW --skip-name-resolve
             until mariadb --no-defaults -S {dir}/socket -e 'DO 0' 2> /dev/null; do sleep 0.2; done"
        ),
    );
    at_source(
        hosts,
        number,
        &format!(
            "SET sql_log_bin = 0; CREATE USER feed IDENTIFIED BY 'opens-it'; GRANT REPLICATION SLAVE ON *.* TO feed; SET sql_log_bin = 1;
             CREATE DATABASE {name}; CREATE TABLE {name}.t (id INT AUTO_INCREMENT PRIMARY KEY); INSERT {name}.t VALUES (NULL)"
        ),
    );
    hosts.value(
        1,
        &format!(
            "CHANGE MASTER '{name}' TO MASTER_HOST = '10.49.0.13', MASTER_PORT = 331{number}, MASTER_USER = 'feed', \
             MASTER_PASSWORD = 'opens-it', MASTER_USE_GTID = {gtid}; START SLAVE '{name}'; DO SLEEP(2)"
        ),
    );
}

async fn up() -> Result<(Hosts, Workload), Error> {
    let (hosts, clients) = Hosts::up().await?;
    for host in ALL {
        hosts.on(host, &format!("printf 'event_scheduler = ON\\nserver_id = 1\\n' >> {SITE}"));
        hosts.value(host, "SET GLOBAL event_scheduler = ON, GLOBAL server_id = 1");
    }
    hosts.value(
        1,
        "CREATE DATABASE jobs; CREATE TABLE jobs.tick (id UUID PRIMARY KEY, host CHAR(9), at DATETIME(3));
         CREATE DEFINER = dba EVENT jobs.billing ON SCHEDULE EVERY 1 SECOND DO INSERT jobs.tick VALUES (UUID(), @@hostname, NOW(3))",
    );
    add_source(&hosts, 1, "feed", "slave_pos");
    add_source(&hosts, 2, "retired", "no");
    hosts.value(1, "STOP SLAVE 'retired'");
    at_source(&hosts, 2, "DELETE FROM retired.t");
    at_source(
        &hosts,
        1,
        "SET GLOBAL event_scheduler = ON; CREATE EVENT feed.e ON SCHEDULE EVERY 1 SECOND DO INSERT feed.t VALUES (NULL)",
    );

    let (dir, toml) = (hosts.0.display(), hosts.0.join("schema.toml"));
    let commands = format!(
        "configure = '[ {{node}} != db1 ] || sudo rm -f /var/lib/mysql/grastate.dat'
         backup_file = '{dir}/backup.mbs'
         take_backup = '{dir}/ssh 10.49.0.13 sudo mariadb-backup --backup --galera-info --stream=mbstream > {dir}/backup.part && mv {dir}/backup.part {dir}/backup.mbs'
         before_drain = 'echo -{{node}} >> {dir}/told'
         after_return = 'echo +{{node}} >> {dir}/told'\n"
    );
    std::fs::write(&toml, std::fs::read_to_string(&toml).unwrap() + &commands).unwrap();
    Ok((hosts, clients))
}

async fn assert_as_before(hosts: &Hosts, clients: Workload, before: [String; 3], what: &str) -> Result<(), Error> {
    hosts.assert_version(&hosts.releases()[1]);
    assert_eq!(ALL.map(|host| hosts.on(host, OWN_STATE)), before);
    let ticks = "SELECT GROUP_CONCAT(DISTINCT host), MAX(at) > NOW() - INTERVAL 3 SECOND FROM jobs.tick";
    assert_eq!(hosts.value(2, ticks), "db1\t1");
    hosts.value(1, "SET GLOBAL event_scheduler = OFF");
    at_source(hosts, 1, "SET GLOBAL event_scheduler = OFF; DO SLEEP(1)");
    let fed = "SELECT COUNT(*), SUM(id) FROM feed.t";
    until("the feed has arrived", async || hosts.value(2, fed) == at_source(hosts, 1, fed)).await;
    assert_eq!(hosts.value(2, "SELECT COUNT(*) FROM retired.t"), "1");
    // The stopped connection has kept its login and its position.
    hosts.value(1, "START SLAVE 'retired'");
    until("the DELETE has arrived", async || hosts.value(2, "SELECT COUNT(*) FROM retired.t") == "0").await;
    assert_eq!(hosts.value(1, "SELECT COUNT(*) FROM galera_schema.journal WHERE body LIKE '%opens-it%'"), "0");
    hosts.assert_unnoticed(what, clients).await
}

pub async fn with_a_backup_a_canary_and_an_sst() -> Result<(), Error> {
    let (hosts, clients) = up().await?;
    let ([old, new], before) = (hosts.releases(), ALL.map(|host| hosts.on(host, OWN_STATE)));
    for (arguments, versions) in [
        ([&["run"][..], &CANARY].concat(), [&new, &old, &old]),
        (vec!["run", "--rollback"], [&old; 3]),
        ([&["run"][..], &CANARY].concat(), [&new, &old, &old]),
        (vec!["resume"], [&new; 3]),
    ] {
        let ran = hosts.schema(&[&["upgrade"][..], &arguments].concat()).expect_code(0);
        eprintln!("{}{}", ran.stderr, ran.stdout);
        assert!(ran.stdout.lines().any(|line| line.starts_with("  db1 ") && line.ends_with("full")));
        assert_eq!(ALL.map(|host| hosts.value(host, "SELECT SUBSTRING_INDEX(VERSION(), '-', 1)")).each_ref(), versions);
    }
    let told = std::fs::read_to_string(hosts.0.join("told")).unwrap().replace('\n', " ");
    assert_eq!(told, "-db1 +db1 -db1 +db1 -db1 +db1 -db3 +db3 -db2 +db2 ");
    assert_as_before(&hosts, clients, before, "patch day with a canary").await?;

    std::fs::copy(hosts.0.join("backup.mbs"), hosts.0.join("db2/srv/backup.mbs")).unwrap();
    let restore = "mkdir /srv/restored; cd /srv/restored; mbstream -x < ../backup.mbs; mariadb-backup --prepare --target-dir=. 2> /dev/null
        chown -R mysql .; systemd-run -q mariadbd --no-defaults --user=mysql --datadir=$PWD --socket=$PWD/socket --skip-networking
        timeout 60 sh -c 'until mariadb --no-defaults -S socket -Ne \"SELECT COUNT(*) > 0 FROM app.ledger\" 2> /dev/null; do sleep 0.2; done'";
    assert_eq!(hosts.on(2, restore), "1");
    Ok(())
}

pub async fn killed_at_each_step_of_its_canary() -> Result<(), Error> {
    let (hosts, clients) = up().await?;
    let (before, mut killed) = (ALL.map(|host| hosts.on(host, OWN_STATE)), Vec::<Value>::new());
    let mut arguments = [&["run"][..], &CANARY].concat();
    loop {
        let mut command = program();
        command.arg("--config").arg(hosts.0.join("schema.toml")).arg("upgrade").args(&arguments);
        let mut child = command.args(["--format", "ndjson"]).stdout(Stdio::piped()).spawn().unwrap();
        let lines = BufReader::new(child.stdout.take().unwrap()).lines();
        let mut events = lines.map(|line| serde_json::from_str::<Value>(&line.unwrap()).unwrap());
        let Some(event) = events.find(|it| it["kind"] == "step_started" && !killed.contains(&it["step"])) else {
            assert!(child.wait().unwrap().success(), "after {killed:?}");
            break;
        };
        assert_eq!(event["node"], "db1");
        child.kill().unwrap();
        child.wait().unwrap();
        killed.push(event["step"].clone());
        arguments = vec!["resume"];
    }
    eprintln!("killed at {}", Value::from(killed.clone()));
    assert!(killed.len() >= 15, "{killed:?}");
    hosts.schema(&["upgrade", "resume"]).expect_code(0);
    assert_as_before(&hosts, clients, before, "patch day, killed at each step").await
}

pub async fn a_server_that_systemd_gives_up_ends_the_wait() -> Result<(), Error> {
    let (hosts, clients) = Hosts::up().await?;
    // The start times out, and the unit then hangs in its stop.
    let hanging = "[Service]\\nTimeoutStartSec=8\\nExecStartPost=/bin/sleep 60\\nExecStopPost=/bin/sleep 25\\n";
    let drop_in = "/run/systemd/system/mariadb.service.d";
    let toml = hosts.0.join("schema.toml");
    let configure = format!(
        "configure = '''sudo sh -c \"mkdir -p {drop_in}; printf '{hanging}' > {drop_in}/hang.conf; systemctl daemon-reload\"'''\n"
    );
    let plain = std::fs::read_to_string(&toml).unwrap();
    std::fs::write(&toml, format!("{plain}{configure}")).unwrap();
    let said = hosts.schema(&["upgrade", "run", "--restart", "--only", "db1"]).expect_code(6).stderr;
    assert!(said.contains("The unit of db1 is deactivating"), "{said}");
    std::fs::write(&toml, plain).unwrap();
    hosts.on(1, &format!("systemctl stop mariadb || true; rm -r {drop_in}; systemctl daemon-reload"));
    hosts.schema(&["upgrade", "resume"]).expect_code(0);
    hosts.assert_unnoticed("a start that hangs", clients).await
}

pub async fn the_plan_knows_the_hosts() -> Result<(), Error> {
    let (hosts, clients) = Hosts::up().await?;
    hosts.on(1, &format!("sed -i /^bind-address/d {SITE}"));
    hosts.on(
        2,
        "mkdir -p /etc/systemd/system/mariadb.service.d; cd /etc/systemd/system/mariadb.service.d
        printf '[Service]\\nTimeoutStartSec=20\\n' > short.conf; systemctl daemon-reload",
    );
    hosts.on(3, "echo 'APT::Periodic::Unattended-Upgrade \"1\";' > /etc/apt/apt.conf.d/20auto; ln -s /bin/true /usr/bin/unattended-upgrade");
    hosts.on(3, &format!("echo 'innodb_change_buffer_max_size = 9\nloose-max-tmp-tables = 9' >> {SITE}"));
    for host in ALL {
        hosts.on(host, "cd /etc/apt/sources.list.d; mv next.list.off next.list");
    }
    let plan = hosts.schema(&["upgrade", "plan", "--to", "11.8"]).expect_code(1).stdout;
    eprintln!("{plan}");
    for words in [
        "db1: no client would reach it after a change of bind_address",
        "db2: systemd ends a start after 20 s",
        "db3: unattended upgrades",
        "db3: innodb_change_buffer_max_size (gone",
        "REFUSED  lost-commands",
    ] {
        assert!(plan.contains(words), "{words}");
    }
    assert!(!plan.contains("max_tmp_tables (gone"));
    assert_eq!(hosts.on(1, "find /var/lib /var/tmp -maxdepth 1 -name galera-schema -o -name 'tmp.*'"), "");
    hosts.assert_unnoticed("a plan", clients).await
}
