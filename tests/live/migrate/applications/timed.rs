//! What `migrate` costs on a real history: Optuna upgrades from 2.6 on the cluster, first directly and then through `migrate`,
//! beside clients that write to another database. `tests/bench/applications optuna` runs it.

use std::process::Command;
use std::time::{Duration, Instant};

use galera_schema::sandbox::Sandbox;
use galera_schema::sandbox::workload::{self, Profile, Window, Workload};

use super::{BY_ITS_SCRIPT, url};
use crate::migrate::{config, ran, through};
use crate::pinned::{OPTUNA, python};
use crate::referee::servers::{DATABASE, Trouble, load};
use crate::referee::snapshot::Snapshot;
use crate::support::{Test, Tier, all_caught_up, rows_or, shared};

/// The default policy's.
const MAX_STALL: Duration = Duration::from_secs(1);
const ROWS_OF_A_TRIAL: u64 = 16;

pub fn tests() -> Vec<Test> {
    vec![Test::new(Tier::Script, "migrate::applications::large::optuna", optuna).needs(BY_ITS_SCRIPT)]
}

/// One upgrade of freshly loaded tables.
struct Upgrade {
    time: Duration,
    /// The longest wait of a client's write.
    stall: Duration,
    log: String,
    tables: Snapshot,
}

async fn upgrade(cluster: &Sandbox, rows: u64, mut command: Command) -> Result<Upgrade, Trouble> {
    let first = &cluster.nodes()[0];
    load(first, &format!("SET @trials = {};\n{}", rows / ROWS_OF_A_TRIAL, include_str!("optuna.sql"))).await?;
    let profile = Profile { database: "clients".to_owned(), clients: 2, ..Profile::default() };
    workload::prepare(cluster, &profile.database, profile.clients).await?;
    all_caught_up(cluster).await;
    let clients = Workload::start(cluster.app_opts()?, profile)?;
    command.env("DATABASE_URL", url(&first.opts()?));
    let began = Instant::now();
    let said = ran(command);
    let time = began.elapsed();
    // The other nodes may still be applying the last statement, and writes wait for that too.
    all_caught_up(cluster).await;
    let figures = clients.figures(Window { to: clients.now(), ..Window::default() });
    clients.stop();
    let (log, tables) = (said.expect_code(0).stderr, Snapshot::take(first, DATABASE, &[]).await?);
    for node in &cluster.nodes()[1..] {
        let differences = Snapshot::take(node, DATABASE, &[]).await?.unlike(&tables);
        assert!(differences.is_empty(), "{} differs from the first node: {differences:#?}", node.name());
    }
    Ok(Upgrade { time, stall: figures.slowest.max(figures.longest_write_gap), log, tables })
}

async fn optuna() -> Result<(), Trouble> {
    const UPGRADE: &str = "import os, optuna; \
        optuna.storages.RDBStorage(os.environ['DATABASE_URL'], skip_compatibility_check=True, skip_table_creation=True).upgrade()";
    let (cluster, rows) = (shared().await, rows_or(160_000));
    let mut tool = python(&OPTUNA);
    tool.env_remove("PYTHONDONTWRITEBYTECODE").args(["-c", UPGRADE]);
    // Python compiles the packages once, before any clock runs.
    let mut warm_up = python(&OPTUNA);
    warm_up.env_remove("PYTHONDONTWRITEBYTECODE").args(["-c", "import optuna.storages._rdb.models, alembic.command"]);
    ran(warm_up).expect_code(0);

    let migrate = through(&config(&cluster, &format!("{}s", MAX_STALL.as_secs())), &["--yes"], &tool);
    let direct = upgrade(&cluster, rows, tool).await?;
    let ours = upgrade(&cluster, rows, migrate).await?;
    let is_announced = ["longer than max_stall", "as one write set"].iter().any(|words| ours.log.contains(words));
    let over_the_limit = match (ours.stall > MAX_STALL, is_announced) {
        (false, _) => "none",
        (true, true) => "announced",
        (true, false) => "NOT ANNOUNCED",
    };
    eprintln!("\n{}\nOptuna 2.6 to 5.1, {rows} rows", ours.log);
    for (way, Upgrade { time, stall, .. }) in [("directly", &direct), ("migrate", &ours)] {
        eprintln!("  {way:<8} {:7.1} s, longest stall {:.2} s", time.as_secs_f64(), stall.as_secs_f64());
    }
    eprintln!("  ratio    {:7.2}\n  stall over max_stall: {over_the_limit}", ours.time.div_duration_f64(direct.time));
    let differences = ours.tables.unexplained(&[&direct.tables]);
    assert!(differences.is_empty(), "`migrate` has left other tables than the direct run: {differences:#?}");
    Ok(())
}
