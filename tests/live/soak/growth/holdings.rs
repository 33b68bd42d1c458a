//! What the program holds on the nodes and in its own process, and whether that has grown.

use std::collections::BTreeMap;
use std::fmt::Write;
use std::time::Duration;

use galera_schema::sandbox::Sandbox;
use mysql_async::prelude::Queryable;

/// A count goes up and down while a query runs or a client logs in, so each is read several times. The samples outlast the
/// second for which the hang watch keeps its sessions after a run.
const SAMPLES: usize = 10;
const SAMPLE_INTERVAL: Duration = Duration::from_millis(150);
/// Allocators keep some of what was freed. No other count may grow at all.
const SESSION_MEMORY_SLACK_KB: u64 = 512;
const PROCESS_MEMORY_SLACK_KB: u64 = 6 * 1024;

/// The tests log in with the program's account, and the clients with another. No view lists the temporary tables of other sessions,
/// but each has at least one index page in InnoDB's temporary tablespace until it is dropped.
const SERVER_COUNTS: &str = "SELECT \
    (SELECT variable_value FROM information_schema.global_status WHERE variable_name = 'Prepared_stmt_count'), \
    (SELECT COUNT(*) FROM information_schema.innodb_buffer_page_lru WHERE space = 4294967294 AND page_type = 'INDEX'), \
    COUNT(*), IFNULL(SUM(memory_used), 0) DIV 1024 FROM information_schema.processlist \
    WHERE user = SUBSTRING_INDEX(USER(), '@', 1) AND id <> CONNECTION_ID()";

/// The least and the greatest sample of a count.
struct Range {
    least: u64,
    most: u64,
    slack: u64,
}

/// Counts by name, such as `n1 connections`. Connections and their memory are those of the program's account.
#[derive(Default)]
pub struct Holdings(BTreeMap<String, Range>);

impl Holdings {
    /// `processes` are names and process ids.
    pub async fn take(sandbox: &Sandbox, processes: &[(&str, u32)]) -> Self {
        let mut holdings = Self::default();
        for _ in 0..SAMPLES {
            for node in sandbox.nodes() {
                let mut conn = node.connect().await.unwrap();
                let (prepared, temporary, connections, memory): (u64, u64, u64, u64) =
                    conn.query_first(SERVER_COUNTS).await.unwrap().unwrap();
                conn.disconnect().await.unwrap();
                holdings.add(node.name(), "prepared statements", prepared, 0);
                holdings.add(node.name(), "connections", connections, 0);
                holdings.add(node.name(), "session memory, kB", memory, SESSION_MEMORY_SLACK_KB);
                holdings.add(node.name(), "temporary tables, pages", temporary, 0);
            }
            for (name, pid) in processes {
                let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap();
                let field = |field: &str| {
                    let line = status.lines().find_map(|line| line.strip_prefix(field));
                    line.unwrap_or_else(|| panic!("`{name}` has ended")).trim_end_matches("kB").trim().parse().unwrap()
                };
                holdings.add(name, "memory, kB", field("RssAnon:"), PROCESS_MEMORY_SLACK_KB);
                holdings.add(
                    name,
                    "open files",
                    std::fs::read_dir(format!("/proc/{pid}/fd")).unwrap().count() as u64,
                    0,
                );
            }
            tokio::time::sleep(SAMPLE_INTERVAL).await;
        }
        holdings
    }

    fn add(&mut self, owner: &str, what: &str, value: u64, slack: u64) {
        let range = self.0.entry(format!("{owner} {what}")).or_insert(Range { least: value, most: value, slack });
        (range.least, range.most) = (range.least.min(value), range.most.max(value));
    }

    /// The counts whose least sample is above the greatest `early` one.
    pub fn grown_since(&self, early: &Self) -> Vec<&str> {
        let grown = self.0.iter().filter(|(name, late)| late.least > early.0[*name].most + late.slack);
        grown.map(|(name, _)| name.as_str()).collect()
    }

    /// Prints both, and fails if a count has grown.
    #[track_caller]
    pub fn assert_level_with(&self, early: &Self) {
        let mut table = format!("{:32}{:>20}{:>20}", "", "early", "late");
        for (name, late) in &self.0 {
            let [early, late] = [&early.0[name], late].map(|range| format!("{} to {}", range.least, range.most));
            write!(table, "\n{name:32}{early:>20}{late:>20}").unwrap();
        }
        eprintln!("{table}");
        assert_eq!(self.grown_since(early), [""; 0], "these have grown");
    }
}
