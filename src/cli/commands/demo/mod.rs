//! `schema demo`.

mod packages;
mod picture;
mod summary;
mod track;

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use super::report::story;
use super::sandbox::describe;
use crate::cli::Global;
use crate::cli::terminal::run_view::{RunFormat, RunView};
use crate::cli::terminal::{output, screen};
use crate::cluster::Connector;
use crate::config::{ConnectionArgs, Settings};
use crate::engine;
use crate::engine::planner::{self, Request};
use crate::failure::{ExitCode, Failure};
use crate::migration::Text;
use crate::plan::{Method, Plan};
use crate::report::{self, Style};
use crate::sandbox::workload::{Figures, Habit, Profile, Recording, Shop, Window, Workload, broken_invariants};
use crate::sandbox::{Error, Options, Sandbox, SandboxFolder, Scoped, UpEvent};
use picture::{Chart, Pen, Phase, PhaseSpan};
use summary::{How, Summary, SummaryRow};
use track::{Lap, Track};

/// What is applied. Its first statement is the rebuild that is run once more in plain TOI.
const DEMO_SQL: &str = include_str!("../../../../fixtures/demo.sql");
/// That rebuild, the plain way.
const REBUILD: &str = "ALTER TABLE orders FORCE";
const DATABASE: &str = "app";
/// Twelve clients at this pace begin 150 transactions a second.
const TRANSACTION_INTERVAL: Duration = Duration::from_millis(80);
/// Every application on Galera must retry after a conflict.
const RETRIES: u32 = 20;
/// How long the idle cluster is measured: about as long as a roll, for a longest gap grows with the time.
const IDLE_MEASURE_TIME: Duration = Duration::from_secs(10);
/// What a picture shows before and after.
const CHART_TIME_MARGIN: Duration = Duration::from_millis(1_500);

/// The main job end to end on a sandbox under live load.
///
/// Starts three MariaDB nodes and HAProxy on this machine, fills a table, lets clients work on it, applies
/// `fixtures/demo.sql` as `schema apply` does, runs the same rebuild once more in plain TOI, and shows what each did
/// to the clients. Takes everything down at the end, and on Ctrl-C.
#[derive(Debug, clap::Args)]
#[command(arg = crate::cli::terminal::output::human_only_format_arg())]
#[command(after_help = "Examples:
  schema demo --install-packages
  schema demo --rows 4000000 --keep
  schema demo --report demo.html")]
pub(crate) struct Args {
    /// Install the Debian packages that are missing (as root or with sudo); no service is left running or enabled.
    #[arg(long)]
    install_packages: bool,
    /// Rows of the table. Below some hundred thousand, a rebuild is too short to be worth a roll.
    #[arg(long, value_name = "N", default_value_t = 400_000, value_parser = clap::value_parser!(u64).range(1_000..))]
    rows: u64,
    /// Write the page of the run to this file, as `schema report --out` does.
    #[arg(long, value_name = "FILE")]
    report: Option<PathBuf>,
    /// Leave the sandbox up, and say how to reach it.
    #[arg(long)]
    keep: bool,
}

pub(crate) fn run(args: Args, global: &Global) -> Result<ExitCode, Failure> {
    if global.read_only {
        return Err(crate::cli::settings::read_only_refusal(
            "schema demo",
            "schema plan",
            super::sandbox::LOCAL_ACCESS_NEEDED,
        ));
    }
    if let Some(file) = &args.report {
        output::check_writable(file)?;
    }
    packages::ensure_installed(args.install_packages)?;
    crate::cli::block_on(async {
        let mut signals = engine::Signals::listen()?;
        // Whatever the demo is at: dropping it ends the clients and takes the sandbox down.
        tokio::select! {
            done = demo(&args, global) => done,
            () = signals.next() => Err(Failure::new(ExitCode::Undone, "Interrupted. The sandbox was taken down.")),
        }
    })
}

/// Shows on stderr how far the demo is.
struct Progress {
    started: Instant,
    global: Global,
}

impl Progress {
    fn note(&self, text: &str) {
        if !self.global.quiet {
            crate::cli::terminal::output::note(&format!("{:6.1} s  {text}", self.started.elapsed().as_secs_f64()));
        }
    }
}

async fn demo(args: &Args, global: &Global) -> Result<ExitCode, Failure> {
    let progress = Progress { started: Instant::now(), global: global.clone() };
    let options = Options { buffer_pool_mb: 256, ..Options::default() };
    // A name of its own, so that several demos can run at once.
    let name = format!("demo-{}", std::process::id());
    let place = SandboxFolder::choose(Some(&name), None)?;
    progress.note("starting three MariaDB nodes and HAProxy on this machine");
    let sandbox = Scoped::up_at(&place, &options, |event| {
        if matches!(event, UpEvent::Joining) {
            progress.note("the first node is up, the others join");
        }
    })
    .await?;
    let measured = measure(&sandbox, args.rows, &progress).await?;
    let html = if args.report.is_some() { Some(page_of_run(&sandbox).await) } else { None };
    let mut page = measured.page(screen::of_stdout());
    if args.keep {
        page += &format!("\n{}Take it down: schema sandbox down --name {name}\n", describe(&sandbox.keep()).await);
    } else {
        drop(sandbox);
        progress.note("the sandbox is down and removed");
    }
    output::print_folded(&page)?;
    if let (Some(file), Some(html)) = (&args.report, html) {
        output::save(file, html?.as_bytes(), output::Readers::All)?;
        progress.note(&format!("the page of the run is in {}", file.display()));
    }
    Ok(ExitCode::Done)
}

async fn page_of_run(sandbox: &Sandbox) -> Result<String, Failure> {
    let settings = Settings::load(Some(&sandbox.schema_toml()), &ConnectionArgs::default())?;
    let story = story(&Connector::open(&settings).await?, &settings, None).await?;
    Ok(report::page::page(&story))
}

/// Everything that was seen.
struct Measured {
    clients: u32,
    recording: Recording,
    nodes: Vec<String>,
    idle: Window,
    plan: Plan,
    laps: Vec<Lap>,
    plain: Window,
    acknowledged: usize,
    lost: usize,
    broken: Vec<String>,
    left: Vec<String>,
}

/// Lets the clients work, and changes the schema under them in both ways.
async fn measure(sandbox: &Sandbox, rows: u64, progress: &Progress) -> Result<Measured, Failure> {
    let profile = Profile {
        database: DATABASE.into(),
        rows,
        renew: CONNECTION_LIFETIME,
        pace: TRANSACTION_INTERVAL,
        retries: RETRIES,
        ..Profile::default()
    };
    let clients = profile.clients;
    progress.note(&format!("filling {DATABASE}.orders with {rows} rows"));
    let first = &sandbox.nodes()[0];
    let shop = Arc::new(Shop::create(sandbox, &profile).await?);
    let profile = profile.with_habits(Habit::ALL.into(), sandbox, &*shop).await?;
    for node in sandbox.nodes() {
        // Statistics decide what the plan expects a rebuild to cost; they are each node's own.
        node.execute(&format!("analyze local table `{DATABASE}`.orders")).await?;
    }

    progress.note(&format!("{clients} clients work through HAProxy; no schema change for some seconds"));
    let workload = Workload::start_with(sandbox.app_opts()?, profile, shop.clone())
        .map_err(|error| Failure::unobservable(format!("The clients cannot be started: {error}.")))?;
    // The first second is the pool's filling up.
    tokio::time::sleep(Duration::from_secs(1)).await;
    let ((), idle) = run_timed(&workload, tokio::time::sleep(IDLE_MEASURE_TIME)).await;
    progress.note("applying fixtures/demo.sql");
    let (plan, laps, complaint) = apply(sandbox, &workload, &progress.global).await?;
    tokio::time::sleep(CHART_TIME_MARGIN).await;
    progress.note(&format!("the same rebuild in plain TOI: {REBUILD}"));
    let (outcome, plain) = run_timed(&workload, first.execute_in(DATABASE, REBUILD)).await;
    outcome?;
    tokio::time::sleep(CHART_TIME_MARGIN).await;

    progress.note("the clients stop; every node is checked for their rows");
    let (recording, ledger) = workload.stop();
    let mut lost = 0;
    for node in sandbox.nodes() {
        let losses = ledger.check(node, DATABASE).await?;
        lost += losses.lost.len() + losses.ghosts.len();
    }
    let nodes = sandbox.nodes().iter().map(|node| node.name().into()).collect();
    let (acknowledged, mut left) = (ledger.acknowledged(), problems_after_run(sandbox).await?);
    left.extend(Some(complaint).filter(|text| !text.is_empty()));
    let broken = broken_invariants(sandbox.nodes(), &shop.invariants()).await?;
    Ok(Measured { clients, recording, nodes, idle, plan, laps, plain, acknowledged, lost, broken, left })
}

impl Measured {
    /// The picture, the table and what they say.
    fn page(&self, style: Style) -> String {
        let pen = Pen { style, unicode: screen::shows_unicode() };
        format!("{}\n{}", picture::draw(&self.charts(), pen), summary::print(&self.summary(), style))
    }

    /// The first roll, and the same statement in plain TOI.
    fn charts(&self) -> Vec<Chart> {
        let roll = self.laps.iter().find(|lap| lap.method == Method::Rsu);
        let everywhere = [PhaseSpan { phase: Phase::Ddl, from: self.plain.from, to: self.plain.to }];
        let plain: Vec<_> = self.nodes.iter().map(|node| (node.clone(), everywhere.to_vec())).collect();
        roll.map(|lap| self.chart("node by node (RSU)", lap.window, &lap.nodes))
            .into_iter()
            .chain([self.chart("plain TOI", self.plain, &plain)])
            .collect()
    }

    fn chart(&self, how: &str, window: Window, nodes: &[(String, Vec<PhaseSpan>)]) -> Chart {
        let padded = Window { from: window.from.saturating_sub(CHART_TIME_MARGIN), to: window.to + CHART_TIME_MARGIN };
        let since = |span: &PhaseSpan| PhaseSpan {
            from: span.from.saturating_sub(padded.from),
            to: span.to.saturating_sub(padded.from),
            ..*span
        };
        Chart {
            title: format!("{REBUILD}: {how}"),
            nodes: nodes.iter().map(|(name, spans)| (name.clone(), spans.iter().map(since).collect())).collect(),
            writes_per_100ms: Figures::of(&self.recording, padded).writes_per_100ms,
        }
    }

    fn summary(&self) -> Summary {
        let idle = format!("{} clients through HAProxy, no schema change", self.clients);
        Summary {
            idle: self.line("Idle cluster", How::Idle, &idle, self.idle),
            applied: self.laps.iter().map(|lap| self.line_of(lap)).collect(),
            plain: self.line(&format!("{REBUILD} once more"), How::Plain, "What a bare ALTER TABLE does.", self.plain),
            acknowledged: self.acknowledged,
            lost: self.lost,
            broken: self.broken.clone(),
            left: self.left.clone(),
        }
    }

    fn line(&self, what: &str, how: How, why: &str, window: Window) -> SummaryRow {
        let figures = Figures::of(&self.recording, window);
        SummaryRow { what: what.into(), how, why: why.into(), wall: window.length(), figures, during: String::new() }
    }

    fn line_of(&self, lap: &Lap) -> SummaryRow {
        let statements = self.plan.statements.iter().filter(|statement| lap.statements.contains(&statement.index));
        let (texts, mut reasons): (Vec<String>, Vec<String>) = statements
            .map(|statement| {
                let text = statement.source.sql.split_whitespace().collect::<Vec<_>>().join(" ");
                (text, statement.reasons.first().map(|reason| reason.text.clone()).unwrap_or_default())
            })
            .unzip();
        reasons.dedup();
        let why = match lap.method {
            Method::ShadowTable => "Copies are filled while clients write, and then swapped in.".to_owned(),
            _ => reasons.join(" "),
        };
        let line = self.line(&texts.join("; "), How::Applied(lap.method), &why, lap.window);
        SummaryRow { during: lap.describe_activity_in(line.figures.gap), ..line }
    }
}

/// Connections are renewed every one to two seconds, so a drain takes about two.
const CONNECTION_LIFETIME: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(2));

/// Does something, and says when by the workload's clock.
async fn run_timed<T>(workload: &Workload, work: impl Future<Output = T>) -> (T, Window) {
    let from = workload.now();
    let done = work.await;
    (done, Window { from, to: workload.now() })
}

/// Plans and applies the file with the same code as `schema apply`. The text is what the run had to complain of.
async fn apply(sandbox: &Sandbox, workload: &Workload, global: &Global) -> Result<(Plan, Vec<Lap>, String), Failure> {
    let settings = Settings::load(Some(&sandbox.schema_toml()), &ConnectionArgs::default())?;
    let connector = global.connect(&settings).await?;
    let request = Request::new(vec![Text::new("fixtures/demo.sql", DEMO_SQL)], Some(DATABASE.into()));
    let planned = planner::plan(&connector, &settings, &request).await?;
    if let Some(failure) = planner::failure(&planned.findings) {
        return Err(failure);
    }
    let plan = planned.plan;
    crate::cli::refusal::refuse_what_is_refused(&plan)?;
    let mut signals = engine::Signals::listen()?;
    let view = RunView::new(RunFormat::Human, global);
    let watch = view.hang_watch(&connector);
    let mut track = Track::new(|| workload.now(), view);
    let ending = watch.during(engine::apply(plan.clone(), &connector, &settings, &mut track, &mut signals)).await?;
    let laps = track.laps(&plan);
    track.into_view().clear();
    if ending.outcome.code() != ExitCode::Done {
        return Err(Failure::new(
            ending.outcome.code(),
            format!("The file was not applied to its end. {}", ending.text),
        ));
    }
    Ok((plan, laps, ending.text))
}

/// What is not as it should be after the run.
async fn problems_after_run(sandbox: &Sandbox) -> Result<Vec<String>, Error> {
    let mut left = Vec::new();
    let mut schemas = Vec::new();
    for node in sandbox.nodes() {
        let state = node.status("wsrep_local_state_comment").await?.unwrap_or_default();
        if state != "Synced" {
            left.push(format!("{} is {state}, not Synced.", node.name()));
        }
        if node.value("select @@global.wsrep_desync").await?.as_deref() != Some("0") {
            left.push(format!("{} is desynced.", node.name()));
        }
        schemas.push(node.value(SCHEMA_CHECKSUM_QUERY).await?);
    }
    if schemas.windows(2).any(|pair| pair[0] != pair[1]) {
        left.push("The nodes' columns and indexes differ.".into());
    }
    for haproxy in sandbox.haproxies() {
        if haproxy.wait_up(sandbox.nodes(), Duration::from_secs(5)).await.is_err() {
            left.push(format!("{} does not have all nodes in rotation.", haproxy.name()));
        }
    }
    Ok(left)
}

/// All columns and indexes of the application's tables in one value.
const SCHEMA_CHECKSUM_QUERY: &str = "select sha2(group_concat(line order by line separator '\\n'), 256) from (
    select concat_ws(' ', table_name, column_name, ordinal_position, column_type, column_default, is_nullable) as line
    from information_schema.columns where table_schema = 'app'
    union all
    select concat_ws(' ', table_name, index_name, seq_in_index, column_name, non_unique)
    from information_schema.statistics where table_schema = 'app') as parts";
