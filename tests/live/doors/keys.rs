//! Counts the certification keys of each spelling, on each server that Debian has. An idle node does that without a race.

use galera_schema::sandbox::{Error, Node, Options, Scoped, Shape};
use libtest_mimic::Completion;
use serde_json::Value;

use super::apply;
use crate::servers;
use crate::support::{Test, Tier, database};

/// It stands for the releases whose ALTER TABLE forgets the tables of a subquery.
const OLDEST: &str = "10.5.23";

const TABLES: &str = "CREATE TABLE top (id INT PRIMARY KEY);
    CREATE TABLE mid (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES top (id) ON DELETE CASCADE);
    CREATE TABLE leaf (id INT PRIMARY KEY, n INT, FOREIGN KEY (id) REFERENCES mid (id));
    CREATE TABLE sibling (id INT PRIMARY KEY, FOREIGN KEY (id) REFERENCES top (id));
    CREATE TABLE account (id INT PRIMARY KEY);
    CREATE TABLE audit (id INT PRIMARY KEY);
    CREATE TRIGGER audited AFTER UPDATE ON account FOR EACH ROW INSERT INTO audit VALUES (1)";

/// A statement, whether [`OLDEST`] has a spelling for it, and the tables that each step of that must have keys for.
const FORMS: &[(&str, bool, &[&str])] = &[
    ("ALTER TABLE leaf ADD x INT", true, &["leaf mid top"]),
    ("ALTER TABLE mid ADD x INT", true, &["mid leaf top"]),
    ("ALTER TABLE top ADD x INT", false, &["top mid sibling"]),
    ("ALTER TABLE account ADD x INT", false, &["account audit"]),
    ("CREATE INDEX by_n ON leaf (n)", false, &["leaf mid top"]),
    ("RENAME TABLE leaf TO twig", true, &["leaf twig absent mid top"]),
    ("CREATE OR REPLACE TABLE audit (id INT PRIMARY KEY DEFAULT 1)", true, &["audit account"]),
    ("OPTIMIZE TABLE leaf", true, &["leaf mid top", "leaf"]),
    ("TRUNCATE audit", true, &["empty audit", "audit full empty absent account", "full"]),
    ("DROP TABLE leaf", true, &["leaf spare absent mid top", "spare mid top", "spare leaf", "leaf"]),
];

pub fn tests() -> Vec<Test> {
    let test = |tier, release: &'static str| {
        Test::new(tier, &format!("doors::keys::{}", release.replace('.', "_")), move || count(release))
    };
    vec![
        test(Tier::Long, OLDEST),
        test(Tier::Long, "10.5.29"),
        test(Tier::Long, servers::OLDER),
        test(Tier::Long, servers::NEWER),
        test(Tier::Long, servers::NEXT_SERIES),
        test(Tier::Long, "11.8.10"),
    ]
}

async fn keys_so_far(node: &Node) -> usize {
    node.status("wsrep_repl_keys").await.unwrap().unwrap().parse().unwrap()
}

async fn count(release: &str) -> Result<Completion, Error> {
    let Some(server) = servers::fetched(release) else {
        return Ok(Completion::ignored_with("Debian's archive lacks the release"));
    };
    let options = Options { nodes: 1, shapes: vec![Shape::NoBalancer], server_dir: Some(server), ..Options::default() };
    let sandbox = Scoped::up("keys", &options).await?;
    let node = &sandbox.nodes()[0];
    let load = async || {
        database(&sandbox, "app").await;
        node.execute_in("app", TABLES).await
    };
    let mut wrong = Vec::new();
    for (sql, is_on_oldest, steps) in FORMS {
        load().await?;
        let ran = apply(&sandbox, "app", sql, &[]).expect_code(0);
        let mut events = ran.stdout.lines().map(|line| serde_json::from_str::<Value>(line).unwrap());
        let sent = events.find(|event| event["kind"] == "toi_sent").unwrap()["sql"].as_str().unwrap().to_owned();
        if release == OLDEST && !is_on_oldest {
            assert!(!sent.contains("99997"), "the run relies on a clause that gives no key: {sent}");
            continue;
        }
        load().await?;
        let before = keys_so_far(node).await;
        node.execute_in("app", &sent).await?;
        // Each write set also has a key for the server, and one for the database.
        let expected: usize = steps.iter().map(|tables| 2 + tables.split(' ').count()).sum();
        let keys = keys_so_far(node).await - before;
        if keys != expected {
            wrong.push(format!("{keys} keys in the place of {expected}: {sent}"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    Ok(Completion::Completed)
}
