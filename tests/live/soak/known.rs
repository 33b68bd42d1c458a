//! Changes that hang a cluster or cost it a node when they are sent as written, each with the write that does it.

use std::sync::Arc;
use std::time::Duration;

use galera_schema::sandbox::workload::{Application, Cycle, Ledger, Profile, Request, Window, Workload};

use super::change::{Change, Outcome};
use super::graph::DATABASE;
use super::watch::watched;
use crate::support::{Test, Tier, all_caught_up, database, shared, until};

const TABLES: &str = "
    CREATE TABLE author (id INT AUTO_INCREMENT PRIMARY KEY, n INT);
    CREATE TABLE book (id INT AUTO_INCREMENT PRIMARY KEY, n INT, author INT,
        CONSTRAINT written_by FOREIGN KEY (author) REFERENCES author (id) ON DELETE CASCADE);
    CREATE TABLE price LIKE author;
    CREATE TABLE price_log LIKE author;
    CREATE TABLE shelf LIKE author;
    CREATE TABLE reorder LIKE author;
    CREATE TABLE press LIKE author;
    CREATE TABLE edition (id INT PRIMARY KEY, press INT, FOREIGN KEY (press) REFERENCES press (id) ON UPDATE CASCADE);
    CREATE TABLE genre LIKE author;
    CREATE FUNCTION genres() RETURNS INT DETERMINISTIC RETURN (SELECT COUNT(*) FROM genre);
    INSERT INTO press SELECT seq, 0 FROM seq_1_to_200;
    INSERT INTO author SELECT seq, 0 FROM seq_1_to_200;
    INSERT INTO book SELECT id, 0, id FROM author;
    INSERT INTO price SELECT * FROM author;
    INSERT INTO shelf SELECT * FROM author;
    CREATE TRIGGER checked AFTER UPDATE ON edition FOR EACH ROW SET @n = genres();
    CREATE TRIGGER logged AFTER UPDATE ON price FOR EACH ROW INSERT INTO price_log (n) VALUES (NEW.n);
    CREATE TRIGGER emptied AFTER UPDATE ON shelf FOR EACH ROW
        IF NEW.n < 0 THEN INSERT INTO reorder (n) VALUES (NEW.id); END IF";

const ROWS_OF_A_CLIENT: u64 = 33;
const UPDATE_CHILD: &[&str] = &["UPDATE book SET n = n + 1 WHERE id = ?"];
const INSERT_PARENT: &[&str] = &["INSERT INTO author (n) VALUES (?)"];
const CHANGE_NOTHING: &[&str] = &["UPDATE price SET n = n WHERE id = ?"];
const UPDATE_CASCADING_PARENT: &[&str] = &["UPDATE press SET n = n + 1 WHERE id = ?"];
const TRIGGER_ON_CHILD: &[&str] =
    &["CREATE TRIGGER counted BEFORE INSERT ON book FOR EACH ROW SET NEW.n = 0", "DROP TRIGGER counted"];

#[derive(Clone, Copy)]
struct Case {
    name: &'static str,
    /// One transaction. `?` stands for an id.
    client: &'static [&'static str],
    changes: &'static [&'static str],
    method: &'static str,
    rounds: usize,
    /// No safe form is known, so the run must ask.
    asks: bool,
}

const fn case(name: &'static str, client: &'static [&'static str], changes: &'static [&'static str]) -> Case {
    Case { name, client, changes, method: "auto", rounds: 6, asks: false }
}

const CASES: [Case; 11] = [
    case("index_on_a_parent", UPDATE_CHILD, &["CREATE INDEX n ON author (n)", "DROP INDEX n ON author"]),
    case("index_on_a_child", INSERT_PARENT, &["CREATE INDEX n ON book (n)", "DROP INDEX n ON book"]),
    case("rename_of_a_parent", UPDATE_CHILD, &["RENAME TABLE author TO writer", "RENAME TABLE writer TO author"]),
    case(
        "column_on_the_target_of_a_trigger",
        &["UPDATE shelf SET n = n + 1 WHERE id = ?"],
        &["ALTER TABLE reorder ADD due DATE", "ALTER TABLE reorder DROP due"],
    ),
    case(
        "column_on_an_audited_table",
        CHANGE_NOTHING,
        &["ALTER TABLE price ADD tax INT", "ALTER TABLE price DROP tax"],
    ),
    Case {
        method: "shadow-table",
        rounds: 2,
        ..case("copy_of_an_audited_table", CHANGE_NOTHING, &["ALTER TABLE price FORCE"])
    },
    case("trigger_on_a_child", INSERT_PARENT, TRIGGER_ON_CHILD),
    case(
        "trigger_on_a_child_that_is_written_after_its_parent",
        &["UPDATE author SET n = n + 1 WHERE id BETWEEN ? AND ? + 10", "INSERT INTO book (author) VALUES (?)"],
        TRIGGER_ON_CHILD,
    ),
    case(
        "column_on_a_table_that_a_child_reads",
        UPDATE_CASCADING_PARENT,
        &["ALTER TABLE genre ADD note INT", "ALTER TABLE genre DROP note"],
    ),
    Case {
        rounds: 1,
        asks: true,
        ..case(
            "function_that_a_child_calls",
            UPDATE_CASCADING_PARENT,
            &["CREATE OR REPLACE FUNCTION genres() RETURNS INT DETERMINISTIC RETURN 0"],
        )
    },
    Case {
        method: "shadow-table",
        rounds: 2,
        ..case("copy_of_a_child_with_a_trigger", UPDATE_CASCADING_PARENT, &["ALTER TABLE edition FORCE"])
    },
];

pub fn tests() -> Vec<Test> {
    CASES.map(|case| Test::new(Tier::Long, &format!("soak::known::{}", case.name), move || does_no_harm(case))).into()
}

impl Application for Case {
    fn requests(&self, cycle: Cycle<'_>) -> Vec<Request> {
        // Each client has rows of its own. Conflicts over rows can stall a cluster for 50 s without any DDL ("An applier waits for a
        // row" in docs/troubleshooting/hangs.md), and these hangs come from locks on tables.
        let id = (u64::from(cycle.client) * ROWS_OF_A_CLIENT + cycle.dice.up_to(20)).to_string();
        vec![match self.client {
            [only] => Request::Write(only.replace('?', &id)),
            several => Request::Transaction(several.iter().map(|sql| sql.replace('?', &id)).collect()),
        }]
    }
}

async fn does_no_harm(case: Case) -> Result<(), galera_schema::sandbox::Error> {
    let sandbox = shared().await;
    database(&sandbox, DATABASE).await;
    sandbox.nodes()[0].execute_in(DATABASE, &format!("{}; {TABLES}", Ledger::definition(DATABASE))).await?;
    // The triggers were made by a plain client, so no write set may follow them at once.
    all_caught_up(&sandbox).await;
    let login = mysql_async::OptsBuilder::from_opts(sandbox.app_opts()?).db_name(Some(DATABASE));
    let pace = Duration::from_millis(10);
    let profile = Profile { database: DATABASE.into(), clients: 6, pace, ..Profile::default() };
    let workload = Workload::start_with(login.into(), profile, Arc::new(case)).unwrap();
    let output = tempfile::NamedTempFile::new().unwrap();
    let clients_write = async || {
        let from = workload.now();
        until("the clients write", async || workload.figures(Window { from, to: workload.now() }).writes > 50).await;
    };
    let ended = watched(&sandbox, async {
        clients_write().await;
        for sql in case.changes.repeat(case.rounds) {
            let change = Change::apply(sql).with(&["--method", case.method]);
            match (change.run(&sandbox, output.path()).await, case.asks) {
                (Outcome::Done, false) => {}
                (Outcome::Question(answer), true) if answer.starts_with("cluster-hang@") => {}
                _ => return Err(format!("`{sql}` has not ended as it should.")),
            }
        }
        clients_write().await;
        all_caught_up(&sandbox).await;
        Ok(())
    });
    if let Err(why) = ended.await {
        panic!("{why}\n--- the last run\n{}", std::fs::read_to_string(&output).unwrap());
    }
    workload.stop();
    Ok(())
}
