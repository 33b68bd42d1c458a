//! `schema verify`.

use crate::cli::terminal::output::Format;
use crate::cli::terminal::{output, screen};
use crate::cli::{Global, block_on};
use crate::cluster::facts::glance_all;
use crate::cluster::{Agreement, Connector, agreement};
use crate::config::ConnectionArgs;
use crate::engine::scratch::database::clean;
use crate::engine::{leftovers, open_run};
use crate::failure::{ExitCode, Failure};
use crate::plan::facts::{NodeObservation, TableName, seen_nodes};
use crate::report;
use crate::run::{Life, OpenRun};
use crate::verify::{ObjectKind, SchemaSnapshot, Scope};

/// Do all nodes hold the same schema? Shows each difference and the DDL that repairs it.
///
/// Ends with 0 when every object is the same on all nodes, with 1 when one differs, and with 4 when no difference was
/// found but something could not be read. With --quiet and nothing wrong it prints nothing, as cron likes it.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  schema verify
  schema verify --database app --exclude 'app.tmp_*'
  schema verify --table app.orders --format json
  schema verify --users --system --quiet")]
pub(crate) struct Args {
    /// Only this database; may be repeated.
    #[arg(long, value_name = "DB")]
    database: Vec<String>,
    /// Only this table, view or sequence, and the triggers on it; may be repeated. With one --database, it may be
    /// left out of the name.
    #[arg(long, value_name = "DB.NAME")]
    table: Vec<String>,
    /// Not these: a database, or DB.NAME, with * and ?; may be repeated.
    #[arg(long, value_name = "PATTERN")]
    exclude: Vec<String>,
    /// Users, roles and their grants too.
    #[arg(long)]
    users: bool,
    /// The databases mysql and sys too, as after an upgrade.
    #[arg(long)]
    system: bool,
    /// How to print the answer.
    #[arg(long, value_enum, default_value_t)]
    format: Format,
    #[command(flatten)]
    connection: ConnectionArgs,
}

pub(crate) fn run(args: Args, global: &Global) -> Result<ExitCode, Failure> {
    let scope = scope(&args)?;
    let settings = global.settings(&args.connection)?;
    block_on(async {
        let connector = Connector::open(&settings).await?;
        let (agreement, run, nodes, leftovers, ()) = tokio::join!(
            agreement(&connector, &scope),
            open_run(&connector, &settings),
            glance_all(&connector),
            leftovers(&connector, &settings),
            clean(&connector)
        );
        let Agreement { snapshots, mut missing, mut comparison } = agreement;
        if missing.is_empty() {
            exists(&scope, &snapshots)?;
        } else if snapshots.is_empty() && missing.iter().all(|(_, error)| error.is_denied()) {
            // The same login is refused everywhere: once is enough.
            return Err(missing.swap_remove(0).1.into());
        }
        let mut missing: Vec<(String, String)> =
            missing.into_iter().map(|(node, error)| (node, error.to_string())).collect();
        missing.extend(unnamed(&nodes));
        let code = if !comparison.differences.is_empty() {
            ExitCode::No
        } else if missing.is_empty() && comparison.is_converged() {
            ExitCode::Done
        } else {
            ExitCode::Unobservable
        };
        let run = run.map_err(|error| error.to_string());
        if matches!(&run, Ok(Some(run)) if run.parts_nodes()) {
            // It would take back what the run has done so far.
            comparison.differences.iter_mut().for_each(|difference| difference.repair.clear());
        }
        let style = screen::of_stdout();
        match args.format {
            Format::Json => output::print_json(&report::verify::json(&comparison, &missing, &run, &leftovers))?,
            Format::Human if global.quiet && code == ExitCode::Done && !is_left(&run) && leftovers.is_empty() => {}
            Format::Human => output::print(&report::verify::human(&comparison, &missing, &run, &leftovers, style))?,
        }
        Ok(code)
    })
}

/// Members of the cluster that the configuration does not name: they were not compared.
fn unnamed(nodes: &[NodeObservation]) -> Option<(String, String)> {
    let members = seen_nodes(nodes).map(|(_, facts)| facts.data_nodes()).max()?;
    let more = members.checked_sub(nodes.len() as u64).filter(|more| *more > 0)?;
    let why = format!("The cluster has {members} nodes, and the configuration names {}. Name every node.", nodes.len());
    Some((format!("that is not configured ({more})"), why))
}

/// Whether a run is open with no process working on it. This is reported even in quiet mode.
fn is_left(run: &Result<Option<OpenRun>, String>) -> bool {
    matches!(run, Ok(Some(run)) if run.life != Life::Alive)
}

fn scope(args: &Args) -> Result<Scope, Failure> {
    let mut tables = Vec::new();
    for name in &args.table {
        tables.push(match (name.split_once('.'), &args.database[..]) {
            (Some((database, table)), _) => TableName::new(database, table),
            (None, [database]) => TableName::new(database.clone(), name.clone()),
            (None, _) => {
                return Err(Failure::usage(format!("--table {name}: of which database? Write --table DB.{name}.")));
            }
        });
    }
    Ok(Scope {
        databases: if tables.is_empty() { args.database.clone() } else { Vec::new() },
        tables,
        exclude: args.exclude.clone(),
        users: args.users,
        system: args.system,
    })
}

/// A name that no node knows is a slip of the pen, and "no difference" would be the wrong answer to it.
fn exists(scope: &Scope, snapshots: &[(String, SchemaSnapshot)]) -> Result<(), Failure> {
    let objects = || snapshots.iter().flat_map(|(_, snapshot)| snapshot.objects.keys());
    let relation = |kind| matches!(kind, ObjectKind::Table | ObjectKind::View | ObjectKind::Sequence);
    for table in &scope.tables {
        if !objects().any(|one| relation(one.kind) && one.database == table.database && one.name == table.table) {
            return Err(Failure::usage(format!("No node has a table, view or sequence {table}.")));
        }
    }
    for database in &scope.databases {
        if !objects().any(|one| one.kind == ObjectKind::Database && one.database == *database) {
            return Err(Failure::usage(format!("No node has a database {database}, or this user may not see it.")));
        }
    }
    Ok(())
}
