//! The command of each `Next:` line is pasted as it is printed. It must get further, and destroy nothing.
//! `refusal_codes.rs` does that for the refusals of a plan.

use galera_schema::sandbox::{Error, Sandbox};

use crate::folders::{Folder, assert_says, in_shop, value};
use crate::support::{Test, database, schema, shared};

pub fn tests() -> Vec<Test> {
    vec![test!(Full, a_stop_and_a_wrong_command_lead_on)]
}

const TABLES: &str = "CREATE TABLE t (id INT PRIMARY KEY, a INT, b TEXT); INSERT INTO t VALUES (1, 7, 'x'), (2, 7, NULL); \
    CREATE TABLE log (a INT); \
    CREATE TRIGGER logs AFTER UPDATE ON t FOR EACH ROW INSERT INTO log VALUES (NEW.a)";

async fn contents(sandbox: &Sandbox) -> Result<String, Error> {
    let columns = "select count(*) from information_schema.columns where table_schema = 'shop'";
    value(sandbox, &format!("select concat(({columns}), ': ', group_concat(id, a, ifnull(b, '-'))) from shop.t")).await
}

async fn a_stop_and_a_wrong_command_lead_on() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "shop").await;
    let node = &sandbox.nodes()[0];
    node.execute_in("shop", TABLES).await?;
    let folder = Folder::of(&[]);
    let file = folder.write(("m.sql", "ALTER TABLE t ADD c INT; INSERT INTO t (id, a) VALUES (2, 8)"));
    let stopped = in_shop(&sandbox, &["apply", &file]).expect_code(6);
    let blocked = in_shop(&sandbox, &["apply", "-e", "ALTER TABLE t ADD d INT"]).expect_code(3);
    assert_eq!(blocked.next_command(), stopped.next_command());
    node.execute("UPDATE shop.t SET id = 3 WHERE id = 2").await?;
    stopped.follow_next().expect_code(0);
    let before = contents(&sandbox).await?;
    assert_eq!(before, "5: 17x,28-,37-");
    for (wrong, shows) in [
        (&["history", "no-such-run"][..], "ALTER TABLE shop.t"),
        (&["revert", "no-such-run"], "ALTER TABLE shop.t"),
        (&["rules", "no-such-rule"], "cluster-stall"),
    ] {
        assert_says(&schema(&sandbox, wrong).expect_code(2).follow_next().expect_code(0), &[shows]);
    }
    assert_eq!(contents(&sandbox).await?, before);
    Ok(())
}
