//! A copy under a foreign key whose parent the server names wrongly in a write set.

use galera_schema::sandbox::Error;

use crate::folders::{assert_says, in_shop};
use crate::support::{Test, database, shared};

pub fn tests() -> Vec<Test> {
    vec![test!(Full, only_a_key_that_can_hang_an_applier_is_a_question)]
}

async fn only_a_key_that_can_hang_an_applier_is_a_question() -> Result<(), Error> {
    let sandbox = shared().await;
    for (key, value, action, asks) in [
        ("UUID", "UUID()", "CASCADE", true),
        ("UUID", "UUID()", "RESTRICT", false),
        ("CHAR(9) CHARSET utf8mb4", "X'C3A9'", "CASCADE", true),
        ("CHAR(9) CHARSET utf8mb4", "'e'", "CASCADE", false),
    ] {
        database(&sandbox, "shop").await;
        let tables = format!(
            "CREATE TABLE p (id {key} PRIMARY KEY); INSERT p VALUES ({value});
             CREATE TABLE c (id INT PRIMARY KEY, f {key}, FOREIGN KEY (f) REFERENCES p (id) ON DELETE {action})"
        );
        sandbox.nodes()[0].execute_in("shop", &tables).await?;
        let copy = ["apply", "--dry-run", "--method", "shadow-table", "-e", "ALTER TABLE c ADD n INT"];
        let planned = in_shop(&sandbox, &copy).expect_code(if asks { 3 } else { 0 });
        assert_says(&planned, if asks { &["wsrep_slave_threads", "cluster-hang"] } else { &[] });
    }
    Ok(())
}
