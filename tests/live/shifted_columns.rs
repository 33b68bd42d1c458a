//! A column that somebody else adds must not shift the values of rows.

use galera_schema::sandbox::Error;

use crate::resume::Running;
use crate::support::statistics::claim_size;
use crate::support::{Test, all_caught_up, database, schema, shared};

pub fn tests() -> Vec<Test> {
    vec![test!(Full, a_new_column_takes_a_copy_and_a_roll_stops_at_a_foreign_one)]
}

async fn a_new_column_takes_a_copy_and_a_roll_stops_at_a_foreign_one() -> Result<(), Error> {
    const ADD_TAX: &str = "ALTER TABLE shop.sale ADD tax INT";
    let sandbox = shared().await;
    database(&sandbox, "shop").await;
    let node = &sandbox.nodes()[0];
    node.execute_in("shop", "CREATE TABLE sale (id INT PRIMARY KEY) ROW_FORMAT=COMPRESSED SELECT 1 AS id").await?;
    claim_size(&sandbox, "shop", "sale", 20_000_000, 100_000).await?;
    let plan = schema(&sandbox, &["plan", "-e", ADD_TAX]).expect_code(0).stdout;
    assert!(plan.contains("SHADOW-TABLE"), "{plan}");

    let roll = ["apply", "--yes", "--method", "rsu", "--hold-before", "node", "-e", ADD_TAX];
    let mut run = Running::start(&sandbox.schema_toml(), &roll);
    assert!(run.until("paused", 1));
    schema(&sandbox, &["resume", "--yes"]).expect_code(0);
    assert!(run.until("paused", 1));
    node.execute("ALTER TABLE shop.sale ADD discount INT").await?;
    let (code, reason) = run.end_with_reason();
    assert!(code == 6 && reason.contains("may be wrong"), "{code}: {reason}");

    node.execute("ALTER TABLE shop.sale DROP discount").await?;
    all_caught_up(&sandbox).await;
    let mut run = Running::start(&sandbox.schema_toml(), &["resume", "--yes"]);
    while run.until("paused", 1) {
        schema(&sandbox, &["resume", "--yes"]).expect_code(0);
    }
    assert_eq!(run.end(), 0);
    Ok(())
}
