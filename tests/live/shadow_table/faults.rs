//! Kills, server errors and other people's changes at each step of a shadow table.

use galera_schema::sandbox::{Error, Sandbox};

use super::tripwire::{End, NewSteps, Step, Tripwire};
use super::{apply, is_analyze, is_chunk, is_swap, loaded};
use crate::folders::{assert_says, value};
use crate::referee::snapshot::Snapshot;
use crate::running::assert_equal;
use crate::support::{Test, schema, shared};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Full, a_kill_at_every_step_is_resumed),
        test!(Search, an_error_at_every_step_has_a_way_out),
        test!(Full, a_damaged_shadow_table_is_not_swapped_in),
        test!(Long, what_somebody_adds_meanwhile_is_not_lost),
        test!(Full, a_leftover_is_not_adopted),
    ]
}

/// A table with a parent, a child, and a trigger from before the database got its collation.
const FAMILY: &str = "ALTER DATABASE COLLATE utf8mb4_bin; CREATE TABLE p (id INT PRIMARY KEY); INSERT INTO p VALUES (1);
    CREATE TABLE t (id INT AUTO_INCREMENT PRIMARY KEY, p INT, n INT, FOREIGN KEY (p) REFERENCES p (id)) AUTO_INCREMENT = 90;
    CREATE TABLE c (t INT PRIMARY KEY, FOREIGN KEY (t) REFERENCES t (id) ON DELETE CASCADE);
    INSERT INTO t SELECT seq, 1, seq FROM seq_1_to_9; INSERT INTO c VALUES (1);
    CREATE TRIGGER counts BEFORE UPDATE ON t FOR EACH ROW SET NEW.n = OLD.n + 1; ALTER DATABASE COLLATE utf8mb4_general_ci";
const ALONE: &str = "CREATE TABLE t (id INT PRIMARY KEY, n INT); INSERT INTO t SELECT seq, seq FROM seq_1_to_9";
const WIDEN: &str = "ALTER TABLE t MODIFY n BIGINT";

/// Loads the family, and returns it as it is, and as the plain statement leaves it.
async fn family(sandbox: &Sandbox, name: &str) -> [Snapshot; 2] {
    loaded(sandbox, name, &format!("{FAMILY}; {WIDEN}")).await;
    let after = Snapshot::with_surroundings(&sandbox.nodes()[0], name, &[]).await.unwrap();
    loaded(sandbox, name, FAMILY).await;
    [Snapshot::with_surroundings(&sandbox.nodes()[0], name, &[]).await.unwrap(), after]
}

async fn assert_is(sandbox: &Sandbox, name: &str, expected: &Snapshot) {
    for node in sandbox.nodes() {
        assert_eq!(Snapshot::with_surroundings(node, name, &[]).await.unwrap().unlike(expected), [""; 0]);
    }
}

/// Takes each step once. One that runs node by node is taken on the second node, where it leaves the nodes different.
fn each_step(steps: &NewSteps) -> impl FnMut(&Step) -> bool + Send + 'static {
    let mut is_new = steps.choice();
    move |step| {
        let is_local = ["TRIGGER", "ANALYZE", " AUTO_INCREMENT = "].iter().any(|word| step.sql.contains(word));
        (!is_local || step.node == 1) && is_new(step)
    }
}

async fn a_kill_at_every_step_is_resumed() -> Result<(), Error> {
    let sandbox = shared().await;
    let [_, after] = family(&sandbox, "st_kills").await;
    let (wire, steps) = (Tripwire::before(&sandbox).await, NewSteps::default());
    let mut end = wire.run(&apply("st_kills", WIDEN), each_step(&steps)).await;
    while let End::Killed(_) = end {
        // A table's time of creation has whole seconds. A late ALTER makes it later than the run's last entry, as a restore does.
        let mut is_due = each_step(&steps);
        let late = move |step: &Step| {
            let kills = is_due(step);
            if kills && step.sql.contains("ALTER TABLE") {
                std::thread::sleep(std::time::Duration::from_millis(1_100));
            }
            kills
        };
        end = wire.run(&["resume"], late).await;
    }
    assert!(matches!(end, End::Exit(0)) && steps.count() > 25, "{end:?} after {} kills", steps.count());
    assert_is(&sandbox, "st_kills", &after).await;
    Ok(())
}

async fn an_error_at_every_step_has_a_way_out() -> Result<(), Error> {
    const ERROR_OF_THE_ENGINE: u16 = 1030;
    let sandbox = shared().await;
    let [before, after] = family(&sandbox, "st_errors").await;
    let (wire, steps) = (Tripwire::before(&sandbox).await, NewSteps::default());
    let change = apply("st_errors", WIDEN);
    let mut command = &change[..];
    loop {
        command = match wire.fail(command, ERROR_OF_THE_ENGINE, each_step(&steps)).await {
            (0, _) => break,
            (5, Some(_)) => {
                assert_is(&sandbox, "st_errors", &before).await;
                &change
            }
            (6, Some(_)) => &["resume"],
            other => panic!("{other:?}"),
        };
    }
    assert!(steps.count() > 15, "{} errors", steps.count());
    assert_is(&sandbox, "st_errors", &after).await;
    Ok(())
}

async fn shadow_of(sandbox: &Sandbox, database: &str) -> Result<String, Error> {
    Ok(format!("{database}.{}", value(sandbox, &format!("SHOW TABLES FROM {database} LIKE 'galera%'")).await?))
}

async fn a_damaged_shadow_table_is_not_swapped_in() -> Result<(), Error> {
    let sandbox = shared().await;
    loaded(&sandbox, "st_damage", ALONE).await;
    let wire = Tripwire::before(&sandbox).await;
    let before = Snapshot::with_surroundings(&sandbox.nodes()[0], "st_damage", &[]).await.unwrap();
    for damage in ["UPDATE {} SET n = 3 - n WHERE id < 3", "INSERT INTO {} VALUES (99, 0)", "ALTER TABLE {} ADD x INT"]
    {
        assert!(matches!(wire.run(&apply("st_damage", WIDEN), is_chunk).await, End::Killed(_)));
        let shadow = shadow_of(&sandbox, "st_damage").await?;
        let fill = format!("INSERT IGNORE INTO {shadow} SELECT * FROM st_damage.t");
        sandbox.nodes()[0].execute(&format!("{fill}; {}", damage.replace("{}", &shadow))).await?;
        schema(&sandbox, &["resume", "--yes"]).expect_code(5);
        assert_is(&sandbox, "st_damage", &before).await;
    }
    Ok(())
}

async fn what_somebody_adds_meanwhile_is_not_lost() -> Result<(), Error> {
    let sandbox = shared().await;
    let (wire, node) = (Tripwire::before(&sandbox).await, &sandbox.nodes()[0]);
    let change = apply("st_adds", WIDEN);
    let column = (node, "ALTER TABLE st_adds.t ADD theirs INT DEFAULT 7");
    let is_recorded: fn(&Step) -> bool = |step| step.sql.contains(".handover VALUES");
    for moment in [is_analyze, is_recorded] {
        loaded(&sandbox, "st_adds", ALONE).await;
        assert_eq!(wire.intrude(&change, column, moment).await, 5);
        assert!(assert_equal(&sandbox, "st_adds.t").await.contains("theirs"));
    }

    loaded(&sandbox, "st_adds", ALONE).await;
    let child = (node, "CREATE TABLE st_adds.c (t INT PRIMARY KEY, FOREIGN KEY (t) REFERENCES t (id))");
    assert_eq!(wire.intrude(&change, child, is_recorded).await, 6);
    wire.finish(&["resume"]).await;
    assert!(assert_equal(&sandbox, "st_adds.c").await.contains("REFERENCES `t`"));

    loaded(&sandbox, "st_adds", ALONE).await;
    assert_eq!(wire.intrude(&change, column, |step| is_swap(&step.sql)).await, 7);
    wire.finish(&["resume"]).await;
    let rescued = shadow_of(&sandbox, "st_adds").await?;
    assert_eq!(value(&sandbox, &format!("SELECT SUM(theirs) FROM {rescued}")).await?, "63");
    Ok(())
}

/// A dump from the middle of a copy brings the shadow table back, and not the journal.
async fn a_leftover_is_not_adopted() -> Result<(), Error> {
    let sandbox = shared().await;
    loaded(&sandbox, "st_left", ALONE).await;
    let wire = Tripwire::before(&sandbox).await;
    assert!(matches!(wire.run(&apply("st_left", WIDEN), is_analyze).await, End::Killed(_)));
    sandbox.nodes()[0].execute("DROP DATABASE galera_schema").await?;
    let other = apply("st_left", "ALTER TABLE t MODIFY n DECIMAL(20)");
    assert_says(&schema(&sandbox, &other).expect_code(3), &["schema purge --leftovers"]);
    schema(&sandbox, &["purge", "--leftovers", "--yes"]).expect_code(0);
    schema(&sandbox, &other).expect_code(0);
    assert!(assert_equal(&sandbox, "st_left.t").await.contains("decimal"));
    Ok(())
}
