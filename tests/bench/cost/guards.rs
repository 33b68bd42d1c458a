//! What the triggers of a roll cost each write: one client writes to a table with them and to one without, in turn.

use std::process::Command;
use std::time::{Duration, Instant};

use mysql_async::prelude::Queryable;
use serde_json::Value;

use crate::load::filled;
use crate::tool;

/// A condition, and a change that has it.
const CHANGES: [(&str, &str); 4] = [
    ("values-fit-old-type", "MODIFY a BIGINT"),
    ("no-nulls", "MODIFY a INT NOT NULL"),
    ("no-duplicates", "ADD UNIQUE (a)"),
    ("no-orphans", "ADD FOREIGN KEY (a) REFERENCES small (id)"),
];
/// Rows that each table gets.
const WRITES: usize = 1500;

/// Prints the median time of an INSERT for each condition, as a table in Markdown.
pub async fn run(nodes: u8) {
    let sandbox = filled("guards", nodes, 1, 1).await;
    let mut conn = sandbox.nodes()[0].connect().await.unwrap();
    let parents =
        format!("USE app; CREATE DATABASE galera_schema; INSERT INTO small SELECT seq, 0 FROM seq_0_to_{WRITES}");
    conn.query_drop(parents).await.unwrap();
    println!("| condition | without guards, ms | with guards, ms | ratio |\n|---|---|---|---|");
    for (condition, change) in CHANGES {
        let tables = "CREATE OR REPLACE TABLE plain (id INT PRIMARY KEY, a INT, KEY (a)); CREATE OR REPLACE TABLE guarded LIKE plain";
        conn.query_drop(tables).await.unwrap();
        let mut plan = Command::new(tool::schema());
        plan.arg("--config").arg(sandbox.schema_toml()).args(["plan", "--method", "rsu", "--format", "json", "-e"]);
        plan.arg(format!("ALTER TABLE app.guarded {change}")).args(["--accept", "conversion-window"]);
        let plan = tool::run(&mut plan);
        let json: Value = serde_json::from_str(&plan.stdout).expect(&plan.stderr);
        let guards = &json["statements"][0]["guards"];
        assert!(guards.is_object(), "{}", plan.stdout);
        for object in ["tables", "triggers"].iter().filter_map(|kind| guards[kind].as_array()).flatten() {
            conn.query_drop(object["create"].as_str().unwrap()).await.unwrap();
        }
        let mut times: [Vec<Duration>; 2] = Default::default();
        for row in 0..WRITES {
            for (table, times) in ["plain", "guarded"].iter().zip(&mut times) {
                let began = Instant::now();
                conn.query_drop(format!("INSERT INTO {table} VALUES ({row}, {row})")).await.unwrap();
                times.push(began.elapsed());
                // The other nodes apply it before the next one is timed.
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        }
        let [plain, guarded] = times.map(|mut times| times.select_nth_unstable(WRITES / 2).1.as_secs_f64() * 1e3);
        println!("| `{condition}` | {plain:.2} | {guarded:.2} | {:.2} |", guarded / plain);
    }
}
