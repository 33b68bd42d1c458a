//! What planning and sampling cost the clients of a cluster: stretches with them beside idle ones, in turn.

use std::fmt;
use std::process::{Command, Stdio};
use std::time::Duration;

use galera_schema::sandbox::Sandbox;
use galera_schema::sandbox::workload::{Figures, Window};
use galera_schema::wsrep_status;
use mysql_async::prelude::Queryable;

use crate::load::Loaded;
use crate::tool;

/// The table that is planned for has so many megabytes.
const MEGABYTES: u64 = 40;
/// How long each stretch is.
const STRETCH: Duration = Duration::from_secs(15);
/// Stretches of each kind, in turn.
const ROUNDS: usize = 5;

/// What happens in a stretch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Nothing,
    /// One plan after the other, with these options.
    Plans(&'static [&'static str]),
    /// What a run asks and writes to show how the cluster does.
    Sampling,
}

impl Kind {
    fn name(self) -> &'static str {
        match self {
            Self::Nothing => "nothing",
            Self::Plans([]) => "plans with empty copies",
            Self::Plans(_) => "plans that only read",
            Self::Sampling => "sampling",
        }
    }
}

const PLANS: &[Kind] = &[Kind::Nothing, Kind::Plans(&["--read-only"]), Kind::Plans(&[])];
const SAMPLING: &[Kind] = &[Kind::Nothing, Kind::Sampling];

/// Medians over the stretches, by kind.
pub struct Beside {
    kinds: &'static [Kind],
    gap_ms: Vec<f64>,
    p99_ms: Vec<f64>,
    statements: Vec<f64>,
    failed: usize,
    rounds: usize,
}

impl fmt::Display for Beside {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { kinds, gap_ms, p99_ms, statements, failed, rounds } = self;
        writeln!(f, "{failed} client statements failed. Medians over {rounds} stretches:")?;
        for (kind, name) in kinds.iter().map(|kind| kind.name()).enumerate() {
            writeln!(
                f,
                "{name:<24} longest write gap {:5.1} ms, p99 {:5.2} ms, {:5.0} statements a second",
                gap_ms[kind], p99_ms[kind], statements[kind]
            )?;
        }
        Ok(())
    }
}

/// Plans two statements again and again while clients work, each time played on empty copies first.
pub async fn plans(nodes: u8, clients: u32) -> Beside {
    run(nodes, clients, PLANS, ROUNDS).await
}

/// Samples the cluster as a run does, while clients work.
pub async fn sampling(nodes: u8, clients: u32) -> Beside {
    run(nodes, clients, SAMPLING, 2 * ROUNDS).await
}

async fn run(nodes: u8, clients: u32, kinds: &'static [Kind], rounds: usize) -> Beside {
    let Loaded { sandbox, workload } = Loaded::start(nodes, MEGABYTES, clients).await;
    let mut seen: Vec<Vec<Figures>> = vec![Vec::new(); kinds.len()];
    for round in 0..rounds {
        // Each kind comes first as often as last.
        for at in 0..kinds.len() {
            let at = if round % 2 == 0 { at } else { kinds.len() - 1 - at };
            let from = workload.now();
            match kinds[at] {
                Kind::Nothing => tokio::time::sleep(STRETCH).await,
                Kind::Sampling => sample(&sandbox).await,
                Kind::Plans(options) => {
                    while workload.now() - from < STRETCH {
                        plan(&sandbox, options).await;
                    }
                }
            }
            seen[at].push(workload.figures(Window { from, to: workload.now() }));
        }
    }
    let median = |of: &dyn Fn(&Figures) -> f64| {
        let of_kind = |figures: &Vec<Figures>| {
            let mut all: Vec<f64> = figures.iter().map(of).collect();
            all.sort_by(f64::total_cmp);
            all[all.len() / 2]
        };
        seen.iter().map(of_kind).collect()
    };
    Beside {
        kinds,
        gap_ms: median(&|figures| figures.longest_write_gap.as_secs_f64() * 1e3),
        p99_ms: median(&|figures| figures.p99.as_secs_f64() * 1e3),
        statements: median(&|figures| figures.statements as f64 / STRETCH.as_secs_f64()),
        failed: seen.iter().flatten().map(Figures::failures).sum(),
        rounds,
    }
}

async fn plan(sandbox: &Sandbox, options: &[&str]) {
    // The tool often has a machine of its own. Here its work must not take the processors from the servers.
    let mut command = Command::new("nice");
    command.args(["-n", "19"]).arg(tool::schema());
    command.arg("--config").arg(sandbox.schema_toml()).args(["plan", "--database", "app"]).args(options);
    command.args(["-e", "ALTER TABLE orders ADD COLUMN x INT; ALTER TABLE orders ADD KEY state (state)"]);
    let mut plan = command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("the program starts");
    let code = tokio::task::spawn_blocking(move || plan.wait().unwrap()).await.unwrap();
    assert!(code.success(), "{code}");
}

/// Each node is asked once a second, and the record is written every other second.
async fn sample(sandbox: &Sandbox) {
    /// Five minutes, second by second.
    const RECORD: usize = 12_000;
    let asks = sandbox.nodes().iter().enumerate().map(async |(number, node)| {
        let mut conn = node.connect().await.unwrap();
        if number == 0 {
            conn.query_drop("CREATE TABLE IF NOT EXISTS app.track (id INT PRIMARY KEY, body MEDIUMTEXT)")
                .await
                .unwrap();
        }
        let started = tokio::time::Instant::now();
        for second in 1..=STRETCH.as_secs() {
            conn.query_drop(wsrep_status::QUERY).await.unwrap();
            if number == 0 && second % 2 == 0 {
                let write = format!("REPLACE INTO app.track VALUES (1, REPEAT('{}', {RECORD}))", second % 10);
                conn.query_drop(write).await.unwrap();
            }
            tokio::time::sleep_until(started + Duration::from_secs(second)).await;
        }
    });
    futures_util::future::join_all(asks).await;
}
