//! The time and memory of a comparison beside other ways to compare rows, and the latency of clients meanwhile.

use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use galera_schema::sandbox::workload::{self, Profile, Window, Workload};
use galera_schema::sandbox::{Options, Sandbox, Scoped};
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use crate::planted::on_one_node;
use crate::verify;

/// Rows of the table in one MB of InnoDB's pages.
const ROWS_A_MB: u64 = 4_300;
const ROUNDS: usize = 3;
/// For so long clients are measured, with and without a comparison.
const WATCHED: Duration = Duration::from_secs(8);

pub async fn run(sizes: &[u64]) {
    let sandbox = Scoped::up("rows", &Options { buffer_pool_mb: 256, ..Options::default() }).await.unwrap();
    let first = &sandbox.nodes()[0];
    first.execute("create database big").await.unwrap();
    let columns = "id bigint primary key, k int not null, amount decimal(10,2), at datetime not null, c char(120) not null, \
                   pad varchar(60)";
    first.execute(&format!("create table big.t ({columns})")).await.unwrap();
    let mut rows = 0;
    for size in sizes {
        let fill = format!(
            "insert into t select seq, seq * 7 % 100000, seq / 100, '2024-01-01' + interval seq second, repeat(left(sha1(seq), 30), 4), \
             repeat(left(sha1(-seq), 30), 2) from seq_{}_to_{}; analyze local table t",
            rows + 1,
            size * ROWS_A_MB
        );
        rows = size * ROWS_A_MB;
        join_all(sandbox.nodes().iter().map(|node| on_one_node(node, "big", &fill))).await;
        let bytes = "select data_length div 1000000 from information_schema.tables where table_schema = 'big'";
        println!("{rows} rows, {} MB", first.value(bytes).await.unwrap().unwrap());
        times(&sandbox).await;
    }
    clients(&sandbox).await;
}

/// The ways take turns, so that all meet the same machine.
async fn times(sandbox: &Sandbox) {
    let (mut seconds, mut memory) = ([const { Vec::new() }; 3], 0);
    for _ in 0..ROUNDS {
        let began = Instant::now();
        memory = memory.max(peak_memory(verify(sandbox).args(["--rows", "big"])));
        seconds[0].push(began.elapsed().as_secs_f64());
        let began = Instant::now();
        join_all(sandbox.nodes().iter().map(async |node| node.execute("checksum table big.t").await.unwrap())).await;
        seconds[1].push(began.elapsed().as_secs_f64());
        let began = Instant::now();
        pt_table_checksum(sandbox).await;
        seconds[2].push(began.elapsed().as_secs_f64());
    }
    for (name, mut all) in ["schema verify --rows", "CHECKSUM TABLE", "pt-table-checksum"].into_iter().zip(seconds) {
        all.sort_by(f64::total_cmp);
        println!("  {name:22} {:6.2} s ({:.2} to {:.2})", all[ROUNDS / 2], all[0], all[ROUNDS - 1]);
    }
    let without = peak_memory(verify(sandbox).arg("big"));
    println!("  memory of schema       {:6.1} MB; without --rows {:.1} MB", memory as f64 / 1e3, without as f64 / 1e3);
}

/// Runs a command that must succeed, and gives its largest resident size in kB.
fn peak_memory(command: &mut Command) -> u64 {
    let (mut child, mut peak) = (command.spawn().unwrap(), 0);
    loop {
        let status = std::fs::read_to_string(format!("/proc/{}/status", child.id())).unwrap_or_default();
        let now = status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.split_whitespace().next()?.parse().ok());
        peak = now.unwrap_or(peak);
        if let Some(ended) = child.try_wait().unwrap() {
            assert!(ended.success(), "{ended}");
            return peak;
        }
        std::thread::sleep(Duration::from_millis(2));
    }
}

/// Until every node has its own checksums: they replicate as statements.
async fn pt_table_checksum(sandbox: &Sandbox) {
    let (first, options) = (&sandbox.nodes()[0], sandbox.dir().join("pt.cnf"));
    let login = first.opts().unwrap();
    let (user, password, port) = (login.user().unwrap(), login.pass().unwrap(), first.port());
    std::fs::write(&options, format!("[client]\nuser={user}\npassword={password}\n")).unwrap();
    let output = Command::new("pt-table-checksum")
        .arg(format!("F={},h=127.0.0.1,P={port}", options.display()))
        .args(["--databases=big", "--recursion-method=none", "--no-check-binlog-format", "--no-version-check"])
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    let counted = "set statement wsrep_sync_wait = 1 for select sum(this_cnt) > 0 from percona.checksums";
    for node in sandbox.nodes() {
        assert_eq!(node.value(counted).await.unwrap().as_deref(), Some("1"));
    }
}

async fn clients(sandbox: &Sandbox) {
    let profile = Profile { rows: 20_000, ..Profile::default() };
    workload::prepare(sandbox, &profile.database, profile.clients).await.unwrap();
    workload::fill(sandbox, &profile.database, profile.rows, |_| {}).await.unwrap();
    let load = Workload::start(sandbox.app_opts().unwrap(), profile).unwrap();
    let watch = async || {
        let from = load.now();
        tokio::time::sleep(WATCHED).await;
        load.figures(Window { from, to: load.now() })
    };
    tokio::time::sleep(Duration::from_secs(2)).await;
    for _ in 0..ROUNDS {
        let idle = watch().await;
        let mut child =
            verify(sandbox).args(["--rows", "big", "--format", "json"]).stdout(Stdio::piped()).spawn().unwrap();
        let busy = watch().await;
        assert!(child.try_wait().unwrap().is_none(), "the table is too small to measure clients");
        kill(Pid::from_raw(child.id().try_into().unwrap()), Signal::SIGTERM).unwrap();
        let answer: serde_json::Value = serde_json::from_slice(&child.wait_with_output().unwrap().stdout).unwrap();
        println!(
            "clients' p99: {:.1?} alone, {:.1?} beside a comparison of {:.0} MB/s; {} writes a second",
            idle.p99,
            busy.p99,
            answer["rows"]["compared"].as_f64().unwrap() / ROWS_A_MB as f64 / WATCHED.as_secs_f64(),
            busy.writes as u64 / WATCHED.as_secs()
        );
    }
    load.stop();
}
