//! A node returns as it left, and the operator's commands, order and canary hold.

use galera_schema::sandbox::{Error, Node};

use super::Site;
use super::one_node::{RESTART, configure, says};

/// Nothing listens at these sources, so their I/O threads keep trying to connect.
const CONNECTIONS: &str = "CHANGE MASTER 'feed' TO MASTER_HOST = '127.0.0.1', MASTER_PORT = 1, MASTER_USER = 'a';
    CHANGE MASTER 'retired' TO MASTER_HOST = '127.0.0.1', MASTER_PORT = 2, MASTER_USER = 'a'; START SLAVE 'feed'";
const STATE: &str = "SELECT CONCAT_WS(' ', @@event_scheduler, (SELECT CONCAT_WS(' ', status, definer, collation_connection) FROM mysql.event), \
    @@retired.replicate_ignore_db, @@gtid_strict_mode, @@gtid_slave_pos, \
    (SELECT variable_value FROM information_schema.global_status WHERE variable_name = 'SLAVES_RUNNING'))";

/// Lets the node read option files from a folder, as the distributions' packages do.
fn include_folder(node: &Node) -> std::path::PathBuf {
    let folder = node.my_cnf().with_file_name("conf.d");
    std::fs::create_dir(&folder).unwrap();
    let options = std::fs::read_to_string(node.my_cnf()).unwrap();
    std::fs::write(node.my_cnf(), format!("{options}\n!includedir {}\n", folder.display())).unwrap();
    folder
}

pub async fn a_node_keeps_its_connections_and_events_through_an_sst() -> Result<(), Error> {
    let site = Site::of_server("own-state", None, "").await;
    let [n1, n2, _] = site.sandbox.nodes() else { panic!("three nodes") };
    n1.execute(&format!(
        "CREATE DATABASE d; CREATE TABLE d.audit (id INT PRIMARY KEY) ENGINE = MyISAM; INSERT d.audit VALUES (1);
         SET NAMES latin1 COLLATE latin1_bin;
         CREATE DEFINER = 'billing'@'%' EVENT d.e ON SCHEDULE EVERY 1 DAY STARTS '2037-01-01' DO DO 1;
         SET wsrep_on = OFF; SET GLOBAL gtid_strict_mode = OFF; SET GLOBAL gtid_slave_pos = '71-1-9'; SET GLOBAL gtid_strict_mode = ON;
         SET GLOBAL event_scheduler = ON; {CONNECTIONS}; SET GLOBAL retired.replicate_ignore_db = 'x'"
    ))
    .await?;
    let before = n1.value(STATE).await?;
    assert_eq!(before.as_deref(), Some("ON ENABLED billing@% latin1_bin x ON 71-1-9 1"));
    configure(&site, &format!("configure = 'rm -f {}/grastate.dat'", n1.data_dir().display()));
    says(&site.schema(&RESTART).expect_code(3), &["stopped replication `retired`", "--accept replication-starts"]);

    let folder = include_folder(n1);
    says(&site.schema(&RESTART).expect_code(6), &["n1 was not started", "d.audit (MyISAM)", "--accept sst-discards"]);
    assert!(!n1.is_running());
    let ran = site.schema(&["upgrade", "resume", "--accept", "sst-discards"]).expect_code(0);
    says(&ran, &["n1: The SST has discarded the rows of d.audit", "`retired` from 127.0.0.1:2 is stopped, as before"]);
    assert_eq!(n1.value(STATE).await?, before);
    assert_eq!(n2.value("SELECT status FROM mysql.event").await?.as_deref(), Some("SLAVESIDE_DISABLED"));
    assert!(!std::fs::read_to_string(n1.error_log()).unwrap().contains("Master 'retired': Slave I/O thread"));
    assert_eq!(std::fs::read_dir(folder).unwrap().count(), 0);

    // While n1 is away, n2 takes its source over.
    let take_over = site.file("take-over.sql");
    std::fs::write(&take_over, CONNECTIONS).unwrap();
    let client = format!("mariadb --defaults-file={}/my.cnf", n2.client_home().display());
    configure(&site, &format!("configure = '{client} < {}'", take_over.display()));
    says(&site.schema(&RESTART).expect_code(0), &["was not started again: n2 has been set to replicate"]);
    assert_eq!(n1.value(STATE).await?.as_deref(), Some("ON ENABLED billing@% latin1_bin x ON 71-1-9 0"));
    Ok(())
}

pub async fn the_operator_chooses_the_order_and_is_told_of_each_turn() -> Result<(), Error> {
    let site = Site::of_server("operator", None, "").await;
    let [log, backup, busy] = ["told", "backup", "busy"].map(|name| site.file(name).display().to_string());
    configure(
        &site,
        &format!(
            "backup_file = '{backup}'\ntake_backup = 'touch {backup}; echo backup >> {log}'\n\
             before_drain = 'echo -{{node}} >> {log}; test ! -e {busy}'\nafter_return = 'echo +{{node}} >> {log}'"
        ),
    );
    let told = || std::fs::read_to_string(&log).unwrap().replace('\n', " ");
    let pids = || Vec::from_iter(site.sandbox.nodes().iter().map(Node::pid));
    let (run, before) = (["upgrade", "run", "--restart", "--canary", "n2", "--order", "n2,n3,n1"], pids());
    site.schema(&["upgrade", "plan", "--restart", "--order", "n4"]).expect_code(2);

    std::fs::write(&busy, "").unwrap();
    says(&site.schema(&run).expect_code(3), &["The before_drain command failed for n2"]);
    assert_eq!((told(), pids()), ("backup -n2 +n2 ".to_owned(), before.clone()));
    std::fs::remove_file(&busy).unwrap();
    says(&site.schema(&run).expect_code(0), &["The canary n2 serves"]);
    assert_eq!(Vec::from_iter(pids().iter().zip(&before).map(|(now, then)| now == then)), [true, false, true]);

    std::fs::write(site.file("broken_binary"), "").unwrap();
    site.schema(&["upgrade", "resume"]).expect_code(6);
    std::fs::remove_file(site.file("broken_binary")).unwrap();
    says(&site.schema(&["upgrade", "resume"]).expect_code(0), &["\n  n2 ", "\n  n3 ", "\n  n1 "]);
    assert_eq!(told(), "backup -n2 +n2 -n2 +n2 -n3 +n3 -n3 +n3 -n1 +n1 ");
    Ok(())
}
