//! A change of every row of a large table while clients work on it: how long they wait, and whether each row changes once
//! when the tool is killed on the way.

use std::fmt;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use galera_schema::sandbox::Sandbox;
use galera_schema::sandbox::workload::{Window, Workload};
use serde::{Deserialize, Serialize};

use crate::load::{Loaded, ROW_BYTES, filled};
use crate::tool;

/// What came of it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Changed {
    pub rows: u64,
    /// How often the tool was killed, and the run taken up again by `schema resume`.
    pub killed: usize,
    /// Seconds from the first start to the last end.
    pub wall: f64,
    /// Milliseconds. The longest gap of ten minutes is longer than that of ten seconds, whatever happens in them.
    pub longest_gap_ms: f64,
    /// The median of the longest gaps of each [`STRETCH`] of the change.
    pub gap_ms: f64,
    /// The same of idle stretches right after it.
    pub idle_gap_ms: f64,
    /// The same of the idle cluster, while rows of another cluster on the same machine change in the same way.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub neighbour_gap_ms: Option<f64>,
    pub statements: usize,
    /// What clients were answered, with how often.
    pub failed: Vec<(String, usize)>,
    /// The least and the most often that a row has changed.
    pub times: String,
}

impl fmt::Display for Changed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{} rows in {:.0} s, killed {} times; each changed (least, most): {}; longest write gap of {} s: {:.1} ms, idle {:.1} ms{} \
             (medians), of the whole time {:.1} ms; of {} client statements failed: {:?}",
            self.rows,
            self.wall,
            self.killed,
            self.times,
            STRETCH.as_secs(),
            self.gap_ms,
            self.idle_gap_ms,
            self.neighbour_gap_ms.map_or_else(String::new, |gap| format!(", beside a busy cluster {gap:.1} ms")),
            self.longest_gap_ms,
            self.statements,
            self.failed
        )
    }
}

/// Gaps are looked for in stretches of this length.
const STRETCH: Duration = Duration::from_secs(10);
/// So many stretches of an idle cluster are watched.
const IDLE: u32 = 6;

/// The median of the longest gaps of a window's stretches, in milliseconds.
fn typical_gap(workload: &Workload, window: Window) -> f64 {
    let starts = (0..).map(|number| window.from + STRETCH * number).take_while(|from| *from + STRETCH <= window.to);
    let gap = |from| workload.figures(Window { from, to: from + STRETCH }).longest_write_gap;
    let mut gaps: Vec<Duration> = starts.map(gap).collect();
    gaps.sort_unstable();
    gaps.get(gaps.len() / 2).map_or(0.0, |gap| gap.as_secs_f64() * 1e3)
}

/// So many rows of the other cluster change: enough for a minute.
const NEIGHBOURS: u64 = 800_000;

fn start(sandbox: &Sandbox, arguments: &[&str]) -> Child {
    let mut command = Command::new(tool::schema());
    command.arg("--config").arg(sandbox.schema_toml()).args(arguments).stdin(Stdio::null()).stdout(Stdio::null());
    command.spawn().expect("the program starts")
}

/// Changes every row, and kills the tool `kills` times, each time at another moment.
pub async fn run(nodes: u8, rows: u64, clients: u32, kills: usize, neighbour: bool) -> Changed {
    let neighbour = match neighbour {
        true => Some(filled("neighbour", nodes, rows.min(NEIGHBOURS), clients).await),
        false => None,
    };
    let Loaded { sandbox, workload } = Loaded::start(nodes, rows * ROW_BYTES / 1_000_000, clients).await;
    let first = &sandbox.nodes()[0];
    first.execute_in("app", "ALTER TABLE orders ADD COLUMN times INT NOT NULL DEFAULT 0").await.unwrap();
    let last = first.value("SELECT MAX(id) FROM app.orders").await.unwrap().unwrap();
    tokio::time::sleep(Duration::from_secs(2)).await;
    let start = |arguments: &[&str]| start(&sandbox, arguments);
    let (from, began) = (workload.now(), Instant::now());
    let mut tool = start(&["apply", "--yes", "--database", "app", "-e", "UPDATE orders SET times = times + 1"]);
    let mut killed = 0;
    for number in 0..kills {
        // Neither the same moment of a part each time, nor another one in the next run.
        tokio::time::sleep(Duration::from_millis(3000 + 1713 * number as u64)).await;
        if tool.try_wait().unwrap().is_some() {
            break;
        }
        tool.kill().unwrap();
        tool.wait().unwrap();
        killed += 1;
        tool = start(&["resume", "--yes"]);
    }
    let code = tokio::task::spawn_blocking(move || tool.wait().unwrap()).await.unwrap();
    assert!(code.success(), "the last command ended with {code}");
    let wall = began.elapsed().as_secs_f64();
    let window = Window { from, to: workload.now() };
    tokio::time::sleep(Duration::from_secs(1)).await;
    let idle = workload.now();
    tokio::time::sleep(STRETCH * IDLE).await;
    let idle = Window { from: idle, to: workload.now() };
    let neighbour_gap_ms = match &neighbour {
        Some(neighbour) => {
            let from = workload.now();
            let sql = "UPDATE orders SET total = total + 1";
            let mut tool = self::start(neighbour, &["apply", "--yes", "--database", "app", "-e", sql]);
            let code = tokio::task::spawn_blocking(move || tool.wait().unwrap()).await.unwrap();
            assert!(code.success(), "{code}");
            Some(typical_gap(&workload, Window { from, to: workload.now() }))
        }
        None => None,
    };
    let figures = workload.figures(window);
    let mut times = Vec::new();
    for node in sandbox.nodes() {
        let sql = format!(
            "SET STATEMENT wsrep_sync_wait = 1 FOR SELECT CONCAT(MIN(times), ' ', MAX(times)) FROM app.orders WHERE id <= {last}"
        );
        times.push(node.value(&sql).await.unwrap().unwrap_or_default());
    }
    times.dedup();
    Changed {
        rows,
        killed,
        wall,
        longest_gap_ms: figures.longest_write_gap.as_secs_f64() * 1e3,
        gap_ms: typical_gap(&workload, window),
        idle_gap_ms: typical_gap(&workload, idle),
        neighbour_gap_ms,
        statements: figures.statements,
        failed: figures.failed.iter().map(|(error, times)| (error.clone(), *times)).collect(),
        times: times.join("; "),
    }
}
