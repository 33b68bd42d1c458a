//! A command costs what it changes. The nodes count its statements, which a busy machine does not change.

use galera_schema::sandbox::{Error, Sandbox};

use crate::folders::{Folder, in_shop, value};
use crate::support::{Test, all_caught_up, database, shared};

pub fn tests() -> Vec<Test> {
    vec![test!(Full, other_tables_cost_nothing), test!(Full, small_statements_share_their_checks)]
}

/// What the nodes have counted of each kind of statement while the command ran.
async fn counted<const N: usize>(sandbox: &Sandbox, counters: [&str; N], command: &[&str]) -> Result<[u64; N], Error> {
    let read = async || {
        all_caught_up(sandbox).await;
        let mut sums = [0; N];
        for (sum, counter) in sums.iter_mut().zip(counters) {
            let query = format!(
                "SELECT variable_value FROM information_schema.global_status WHERE variable_name = '{counter}'"
            );
            for node in sandbox.nodes() {
                *sum += node.value(&query).await?.unwrap().parse::<u64>().unwrap();
            }
        }
        Ok::<_, Error>(sums)
    };
    let before = read().await?;
    in_shop(sandbox, command).expect_code(0);
    let after = read().await?;
    Ok(std::array::from_fn(|at| after[at] - before[at]))
}

async fn other_tables_cost_nothing() -> Result<(), Error> {
    const CHILDREN: u64 = 40;
    let sandbox = shared().await;
    database(&sandbox, "shop").await;
    let child = |number| format!("CREATE TABLE c{number} (id INT PRIMARY KEY, p INT REFERENCES parent (id));");
    let children = String::from_iter((0..CHILDREN).map(child));
    sandbox.nodes()[0]
        .execute_in("shop", &format!("CREATE TABLE parent (id INT PRIMARY KEY, n INT); {children}"))
        .await?;
    for (command, sql) in [
        ("apply", "INSERT INTO parent VALUES (1, 0)"),
        ("apply", "UPDATE parent SET n = 1 WHERE id = 1"),
        ("plan", "ALTER TABLE parent ADD m INT"),
    ] {
        let counts = counted(&sandbox, ["Com_show_create_table", "Com_create_table"], &[command, "-e", sql]).await?;
        assert!(counts.iter().all(|count| *count < CHILDREN), "{sql}: {counts:?}");
    }
    Ok(())
}

async fn small_statements_share_their_checks() -> Result<(), Error> {
    const FILES: u64 = 40;
    let sandbox = shared().await;
    database(&sandbox, "shop").await;
    let folder = Folder::of(&[]);
    for n in 1..=FILES {
        let text = format!("CREATE TABLE t{n} (id INT PRIMARY KEY, n INT); INSERT INTO t{n} VALUES (1, 0);");
        folder.write((&format!("V{n}__t.sql"), &text));
    }
    let [shown] = counted(&sandbox, ["Com_show_create_table"], &["apply", "--yes", folder.path()]).await?;
    assert!(shown < 20 * FILES, "a fresh install has read {shown} definitions");

    let updates = "UPDATE t1 SET n = n + 1 WHERE id = 1;".repeat(FILES as usize);
    let [shown] = counted(&sandbox, ["Com_show_create_table"], &["apply", "--yes", "-e", &updates]).await?;
    assert!(shown < FILES, "the UPDATEs have read {shown} definitions");
    assert_eq!(value(&sandbox, "SELECT n FROM shop.t1").await?, FILES.to_string());
    let entries = "SELECT COUNT(*) FROM galera_schema.journal WHERE run = (SELECT id FROM galera_schema.run ORDER BY token DESC LIMIT 1)";
    assert!(value(&sandbox, entries).await?.parse::<u64>().unwrap() < FILES / 4);
    Ok(())
}
