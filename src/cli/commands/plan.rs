//! `schema plan`.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use clap::ValueEnum;

use crate::cli::gone_nodes::GoneNodes;
use crate::cli::pacing::PacingArgs;
use crate::cli::planning::RequestArgs;
use crate::cli::refusal::refusal_below_plan;
use crate::cli::terminal::{output, screen};
use crate::cli::{Global, beside};
use crate::cluster::Connector;
use crate::cluster::facts::table_graph;
use crate::config::{ConnectionArgs, Journal, Offline};
use crate::consent::{Question, Risk};
use crate::ddl::model::Catalog;
use crate::ddl::{Reason, ServerProfile, Term, parse};
use crate::engine::commands::calibrate::calibrate;
use crate::engine::planner::{self, Planned, unreadable};
use crate::engine::runtime::pacer;
use crate::failure::{ExitCode, Failure};
use crate::lint::in_plan::warn_in;
use crate::ordering::{OfflineGraph, TableGraph};
use crate::plan::check::{Finding, Verdict};
use crate::plan::facts::{TableFacts, TableName};
use crate::plan::script::passes::script;
use crate::plan::{Analyses, Analyzer, Keeping, Plan, Replacements, Situation, build, keep, note_implicit_definer};
use crate::run::OpenRun;
use crate::sql::ServerVersion;
use crate::{engine, report};

/// Says what the server will do, by which method, what it will cost and why.
///
/// Reads from the cluster and changes nothing. With --server-version it needs no cluster.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  schema plan migration.sql
  schema plan -e 'ALTER TABLE app.t ADD COLUMN n INT'
  schema plan --server-version 10.11 --schema dump.sql migration.sql
  schema plan --out plan.json migration.sql && schema apply --plan plan.json")]
pub(crate) struct Args {
    #[command(flatten)]
    request: RequestArgs,
    /// Plan for a server of this version, without any cluster: 11.8, 10.11.19, or what SELECT VERSION() prints.
    #[arg(long, value_name = "V", conflicts_with_all = ["databases", "once", "baseline", "take_over", "to", "to_utf8mb4"])]
    server_version: Option<ServerVersion>,
    /// CREATE TABLE statements of the tables concerned, as `mariadb-dump --no-data` prints them.
    #[arg(long, value_name = "DUMP", requires = "server_version")]
    schema: Option<PathBuf>,
    /// The sizes of those tables, from `schema status --export-stats FILE`. Without it, each counts as large.
    #[arg(long, value_name = "FILE", requires = "schema")]
    stats: Option<PathBuf>,
    /// Save the plan for `schema apply --plan`.
    #[arg(long, value_name = "FILE", conflicts_with = "server_version")]
    out: Option<PathBuf>,
    /// Measure first how fast the nodes work, on scratch tables that are not replicated: 5 to 30 s.
    #[arg(long, conflicts_with = "server_version")]
    calibrate: bool,
    #[command(flatten)]
    pacing: PacingArgs,
    /// How to print it.
    #[arg(long, value_enum, default_value_t)]
    format: Format,
    #[command(flatten)]
    gone: GoneNodes,
    #[command(flatten)]
    connection: ConnectionArgs,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
enum Format {
    /// For a person.
    #[default]
    Human,
    /// For a program.
    Json,
    /// A comment for a pull request.
    Markdown,
    /// The statements that a run will send, in order.
    Sql,
}

pub(crate) fn run(args: Args, global: &Global) -> Result<ExitCode, Failure> {
    if args.calibrate && args.request.names_nothing() {
        return crate::cli::block_on(only_calibrate(&args, global));
    }
    let (plan, findings, run, graph) = match args.server_version {
        Some(version) => (plan_offline(&args, version, global)?, Vec::new(), None, None),
        None => {
            let (planned, run, graph) = crate::cli::block_on(plan_on_cluster(&args, global))?;
            (planned.plan, planned.findings, run, graph)
        }
    };
    args.request.write_script_if_wanted(&plan)?;
    let to_save = args.out.as_ref().map(|path| (plan.clone(), path));
    let lines = if args.format == Format::Sql { script(&plan, graph) } else { Vec::new() };
    let shown = plan.into_shown();
    match args.format {
        Format::Human => {
            let style = screen::of_stdout();
            let first = run.as_ref().map_or_else(String::new, |run| report::run::open(run, style));
            output::print_folded(&format!(
                "{first}{}",
                report::plan::human(&shown, &findings, global.detail(), style)
            ))?;
        }
        Format::Markdown => {
            if let Some(run) = &run {
                output::note(report::run::open(run, screen::of_stderr()).trim_end());
            }
            output::print(&report::markdown(&shown, &findings, global.detail()))?;
        }
        Format::Sql => output::print(&report::script::planned_script(&shown, &lines))?,
        Format::Json => {
            let of_checks =
                findings.iter().filter(|finding| finding.is_question).filter_map(|finding| finding.question.clone());
            let of_statements = shown.refused().flat_map(|statement| statement.questions.clone());
            let questions = of_statements.chain(shown.open_losses()).chain(of_checks).collect();
            output::print_json(&PlanJson {
                plan: &shown,
                questions,
                checks: &findings,
                run: run.as_ref().map(OpenRun::json),
            })?;
        }
    }
    let refused = shown.refused().next().is_some();
    if let Some(refusal) = refusal_below_plan(&shown).filter(|_| args.format == Format::Human) {
        refusal
            .hints
            .iter()
            .chain(&refusal.next.map(|next| format!("Next: {next}")))
            .for_each(|line| output::note(line));
    }
    match planner::failure(&findings) {
        // What the plan says is the answer; that the cluster is not ready for it either is printed with it.
        Some(failure) if !refused || failure.code == ExitCode::Unobservable => {
            // The run is why, most likely, and was reported already.
            let why = |run: OpenRun| {
                let text = format!("The cluster is not ready for a schema change while run {} is open.", run.run);
                Failure::new(failure.code, text).next(run.next())
            };
            let shown =
                if args.format == Format::Human { failure.clone().below_its_questions() } else { failure.clone() };
            return Err(run.filter(|_| failure.questions.is_empty()).map_or(shown, why));
        }
        _ => {}
    }
    if let Some((plan, path)) = &to_save {
        save(plan, path)?;
    }
    Ok(if refused { ExitCode::No } else { ExitCode::Done })
}

/// What `--format json` prints.
#[derive(serde::Serialize)]
struct PlanJson<'a> {
    #[serde(flatten)]
    plan: &'a Plan,
    /// What `apply` would ask.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    questions: Vec<Question>,
    #[serde(skip_serializing_if = "<[_]>::is_empty")]
    checks: &'a [Finding],
    /// The run that is open.
    #[serde(skip_serializing_if = "Option::is_none")]
    run: Option<serde_json::Value>,
}

fn save(plan: &Plan, path: &Path) -> Result<(), Failure> {
    let text = serde_json::to_vec_pretty(plan)
        .map_err(|error| Failure::usage(format!("The plan could not be put into JSON: {error}.")))?;
    // It holds the statements as they were written, passwords of accounts included.
    output::save(path, &text, output::Readers::Owner)
}

/// `--calibrate` without a statement to plan.
async fn only_calibrate(args: &Args, global: &Global) -> Result<ExitCode, Failure> {
    let settings = global.settings_to_change("schema plan --calibrate", "schema plan", &args.connection)?;
    let connector = args.gone.connector_for_members(Connector::open(&settings).await?, &settings).await?;
    output::note(&report::plan::calibration(&calibrate(&connector, &settings).await?));
    Ok(ExitCode::Done)
}

/// The plan, the run that is open, and for a script the connections between tables.
async fn plan_on_cluster(
    args: &Args,
    global: &Global,
) -> Result<(Planned, Option<OpenRun>, Option<TableGraph>), Failure> {
    let mut settings = match args.calibrate {
        true => global.settings_to_change("schema plan --calibrate", "schema plan", &args.connection)?,
        false => global.settings(&args.connection)?,
    };
    args.request.adjust(&mut settings.policy);
    let (mut request, wanted_schema) = (args.request.request(false)?, args.request.wanted_schema()?);
    let connector = args.gone.connector_for_members(Connector::open(&settings).await?, &settings).await?;
    if let Some(folder) = &wanted_schema {
        args.request.add_migrations_to_wanted(folder, &mut request, &connector, &settings).await?;
    }
    if args.calibrate {
        let costs = calibrate(&connector, &settings).await?;
        output::note(&report::plan::calibration(&costs));
    }
    let (planned, run) =
        tokio::join!(planner::plan(&connector, &settings, &request), engine::open_run(&connector, &settings));
    let mut planned = planned.inspect_err(|_| output::note_open_run(&run))?;
    let pacing = args.pacing.applied_over(settings.pacing.clone());
    planned.findings.extend(pacer::findings_of(&planned.plan, &pacing, &connector).await?);
    // A journal that cannot be read is reported by whoever wants to write to it.
    let run = run.ok().flatten();
    if let Some(run) = &run {
        // What the run has done to the nodes must not be put right one by one.
        for finding in planned
            .findings
            .iter_mut()
            .filter(|finding| finding.verdict >= Verdict::Failed && finding.question.is_none())
        {
            finding.advice = run.end_first_advice();
        }
    }
    let graph = if args.format == Format::Sql { connected_tables(&planned.plan, &connector).await? } else { None };
    Ok((planned, run, graph))
}

/// What a script needs to spell its DDL as the run will.
pub(super) async fn connected_tables(plan: &Plan, connector: &Connector) -> Result<Option<TableGraph>, Failure> {
    let Some(node) = plan.target_node() else { return Ok(None) };
    Ok(Some(connector.observe(connector.node(node)?, table_graph).await?))
}

/// Without a cluster: what the version, the dump and the text show.
fn plan_offline(args: &Args, version: ServerVersion, global: &Global) -> Result<Plan, Failure> {
    let Offline { mut policy, lint, .. } = Offline::load(global.config.as_deref())?;
    args.request.adjust(&mut policy);
    let texts = args.request.texts()?;
    let profile = ServerProfile::of(version);
    let dump = args.schema.as_ref().map(|path| beside::read_schema_dump(path, profile.settings.dialect)).transpose()?;
    let dump = dump.unwrap_or_default();
    let mut catalog = Catalog::from_dump(&dump, profile.settings.clone());
    catalog.read_whole();
    let mut graph = OfflineGraph::of_dump(&dump, profile.settings.dialect);
    let sizes = args.stats.as_deref().map(|path| sizes(path, &graph)).transpose()?.unwrap_or_default();
    let database = args.request.databases.database.as_deref().or_else(|| only_database(&sizes));
    catalog.default_database = database.map(ToOwned::to_owned);
    let way = args.request.direction();
    texts.iter().for_each(|text| text.collect_secrets(way, profile.settings.dialect));
    let before = catalog.clone();
    let analyzer = Analyzer { texts: &texts, way, database, profile: &profile, programs: &[], made: None };
    analyzer.check_size().map_err(unreadable)?;
    let mut kept = Keeping::default();
    if let Some(time) = policy.keep_dropped {
        let written = analyzer.analyze(&mut catalog, &Replacements::new()).map_err(unreadable)?;
        kept = keep(&written.statements, &before, &BTreeMap::new(), Term::new(jiff::Timestamp::now(), time));
        catalog = before.clone();
    }
    let (version, home) = (format!("{version}-MariaDB"), Journal::default().database);
    let consent = args.request.accept.consent();
    let situation = Situation {
        wanted: args.request.method.into(),
        consent: Some(&consent),
        sizes: &sizes,
        ..Situation::new(&version, &policy, &home)
    };
    let Analyses { statements: mut analyses, files } =
        analyzer.analyze_offline(&mut catalog, &situation, kept).map_err(unreadable)?;
    if analyses.is_empty() {
        planner::check_empty_plan_allowed(&texts, way, &files)?;
    }
    for analysis in analyses.iter_mut().filter(|it| it.is_valid_change()) {
        let (sql, dialect) = (&analysis.source.sql, analysis.dialect);
        if let Some(hazard) = graph.follow(&parse(sql, dialect), sql, dialect)
            && !analysis.data.fresh
        {
            analysis.notes.push(Reason::of_harm(Risk::ClusterHang, format!("{} {}", hazard.danger(), hazard.remedy())));
        }
    }
    let mut plan = build(analyses, &situation);
    plan.ask_late_questions();
    warn_in(&mut plan, &before, &lint);
    note_implicit_definer(&mut plan, None);
    plan.store_summaries(files);
    Ok(plan)
}

/// The database that all sizes are of. Without one, no size would be found for a table that is named without its database.
fn only_database(sizes: &BTreeMap<TableName, TableFacts>) -> Option<&str> {
    let first = &sizes.keys().next()?.database;
    sizes.keys().all(|table| table.database == *first).then_some(first)
}

fn sizes(stats: &Path, graph: &OfflineGraph) -> Result<BTreeMap<TableName, TableFacts>, Failure> {
    let mut sizes = BTreeMap::new();
    for (name, size) in beside::stats(stats)?.tables {
        let (database, table) = name.split_once('.').unwrap_or(("", &name));
        let (rows, data_bytes, triggers) = (Some(size.rows), Some(size.bytes), graph.triggers_of(table));
        sizes.insert(
            TableName::new(database, table),
            TableFacts { rows, data_bytes, triggers, ..TableFacts::default() },
        );
    }
    Ok(sizes)
}
