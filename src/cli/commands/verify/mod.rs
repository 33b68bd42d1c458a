//! `schema verify`.

mod rows;

use std::collections::BTreeSet;
use std::path::PathBuf;

use crate::cli::metrics::check_name;
use crate::cli::terminal::output::Format;
use crate::cli::terminal::{output, screen};
use crate::cli::{Global, block_on};
use crate::cluster::facts::glance_all;
use crate::cluster::{Agreement, Connector, agreement};
use crate::config::ConnectionArgs;
use crate::engine::scratch::database::drop_orphaned_databases;
use crate::engine::{leftovers, now, open_run};
use crate::failure::{ExitCode, Failure};
use crate::plan::facts::{NodeObservation, TableName, seen_nodes};
use crate::report;
use crate::run::{Life, OpenRun};
use crate::sql::leading_name;
use crate::verify::indexes::IndexCheck;
use crate::verify::rows::{RowComparison, RowVerdict};
use crate::verify::{Comparison, ObjectKind, SchemaSnapshot, Scope, compare};
use rows::RowArgs;

/// Compares the nodes, and shows each difference with the SQL that repairs it.
///
/// With --rows it compares the rows as well.
///
/// Ends with 0 when everything is the same on all nodes, with 1 when something differs, and with 4 when no difference was
/// found but something could not be read. With --quiet and nothing wrong it prints nothing, as cron likes it.
#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:
  schema verify
  schema verify --database app --exclude 'app.tmp_*'
  schema verify --table app.orders --format json
  schema verify --users --system --quiet
  schema verify --rows app shop.orders")]
pub(crate) struct Args {
    /// Only these databases and tables.
    #[arg(value_name = "DATABASE[.TABLE]")]
    names: Vec<String>,
    /// Only this database; may be repeated.
    #[arg(long, short = 'D', value_name = "DB")]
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
    /// Write the result to this file for Prometheus (node_exporter's textfile collector); its name ends in .prom.
    #[arg(long, value_name = "FILE")]
    metrics: Option<PathBuf>,
    #[command(flatten)]
    rows: RowArgs,
    #[command(flatten)]
    connection: ConnectionArgs,
}

pub(crate) fn run(args: Args, global: &Global) -> Result<ExitCode, Failure> {
    let scopes = scopes(&args)?;
    if let Some(file) = &args.metrics {
        check_name(file)?;
        output::check_writable(file)?;
    }
    let began = now();
    let ended = block_on(verify(&args, &scopes, global));
    if let Some(file) = &args.metrics {
        let (code, rows) =
            ended.as_ref().map_or_else(|failure| (failure.code, None), |(code, rows)| (*code, rows.as_ref()));
        let text = report::metrics::of_verify(rows, code.number(), began, now());
        output::save(file, text.as_bytes(), output::Readers::All)?;
    }
    ended.map(|(code, _)| code)
}

async fn verify(args: &Args, scopes: &[Scope], global: &Global) -> Result<(ExitCode, Option<RowComparison>), Failure> {
    let earlier = args.rows.read_checkpoint()?;
    let settings = global.settings(&args.connection)?;
    let connector = Connector::open(&settings).await?;
    let (definitions, run, nodes, leftovers, ()) = tokio::join!(
        definitions(&connector, scopes),
        open_run(&connector, &settings),
        glance_all(&connector),
        leftovers(&connector, &settings),
        drop_orphaned_databases(&connector)
    );
    let Definitions { mut comparison, mut missing, tables } = definitions?;
    missing.extend(unconfigured_members(&nodes));
    let rows = match args.rows.rows {
        true => Some(args.rows.compare(&connector, tables, earlier, global).await?),
        false => None,
    };
    let indexes = match &rows {
        Some(rows) => args.rows.check_indexes(&connector, rows).await?,
        None => None,
    };
    let of_rows = rows.iter().map(RowComparison::verdict).chain(indexes.iter().map(IndexCheck::verdict));
    let of_rows = of_rows.max().unwrap_or(RowVerdict::Equal);
    let code = if !comparison.differences.is_empty() || of_rows == RowVerdict::Different {
        ExitCode::No
    } else if missing.is_empty() && comparison.is_converged() && of_rows == RowVerdict::Equal {
        ExitCode::Done
    } else {
        ExitCode::Unobservable
    };
    let run = run.map_err(|error| error.to_string());
    if matches!(&run, Ok(Some(run)) if run.lets_nodes_differ()) {
        // It would take back what the run has done so far.
        comparison.differences.iter_mut().for_each(|difference| difference.repair.clear());
    }
    let style = screen::of_stdout();
    match args.format {
        Format::Json => {
            let mut answer = report::verify::json(&comparison, &missing, &run, &leftovers);
            rows.iter().for_each(|rows| report::verify_rows::add_to_json(&mut answer, rows));
            indexes.iter().for_each(|check| report::verify_indexes::add_to_json(&mut answer, check));
            output::print_json(&answer)?;
        }
        Format::Human if global.quiet && code == ExitCode::Done && !is_run_abandoned(&run) && leftovers.is_empty() => {}
        Format::Human => {
            let mut page = report::verify::human(&comparison, &missing, &run, &leftovers, style);
            page.extend(rows.iter().map(|rows| report::verify_rows::human(rows, global.verbose > 0, style)));
            page.extend(indexes.iter().map(|check| report::verify_indexes::human(check, style)));
            output::print(&page)?;
        }
    }
    Ok((code, rows))
}

/// What the definitions of all scopes come to.
struct Definitions {
    comparison: Comparison,
    /// The nodes that could not be read, and why.
    missing: Vec<(String, String)>,
    /// The tables whose rows are to be the same.
    tables: Vec<TableName>,
}

async fn definitions(connector: &Connector, scopes: &[Scope]) -> Result<Definitions, Failure> {
    let (mut all, mut unread, mut tables) = (compare(&[]), Vec::new(), BTreeSet::new());
    for scope in scopes {
        let Agreement { snapshots, mut missing, comparison } = agreement(connector, scope).await;
        if missing.is_empty() {
            check_scope_exists(scope, &snapshots)?;
        } else if snapshots.is_empty() && missing.iter().all(|(_, error)| error.is_denied()) {
            // The same login is refused everywhere: once is enough.
            return Err(missing.swap_remove(0).1.into());
        }
        unread.extend(missing.into_iter().map(|(node, error)| (node, error.to_string())));
        // Each node has its own statistics and positions in `mysql`, so --system does not add their rows.
        let named = Scope { system: false, ..scope.clone() };
        let objects = snapshots.iter().flat_map(|(_, snapshot)| snapshot.objects.keys());
        let objects = objects.filter(|one| one.kind == ObjectKind::Table);
        let objects = objects.filter(|one| !scope.tables.is_empty() || named.has_database(&one.database));
        tables.extend(objects.map(|one| TableName::new(&one.database, &one.name)));
        all.nodes = comparison.nodes;
        all.objects += comparison.objects;
        all.differences.extend(comparison.differences);
        all.unreadable.extend(comparison.unreadable);
    }
    let mut said = BTreeSet::new();
    unread.retain(|(node, _)| said.insert(node.clone()));
    Ok(Definitions { comparison: all, missing: unread, tables: tables.into_iter().collect() })
}

/// Members of the cluster that the configuration does not name: they were not compared.
fn unconfigured_members(nodes: &[NodeObservation]) -> Option<(String, String)> {
    let members = seen_nodes(nodes).map(|(_, facts)| facts.data_nodes()).max()?;
    let more = members.checked_sub(nodes.len() as u64).filter(|more| *more > 0)?;
    let why = format!("The cluster has {members} nodes, and the configuration names {}. Name every node.", nodes.len());
    Some((format!("that is not configured ({more})"), why))
}

/// Whether a run is open with no process working on it. This is reported even in quiet mode.
fn is_run_abandoned(run: &Result<Option<OpenRun>, String>) -> bool {
    matches!(run, Ok(Some(run)) if run.life != Life::Alive)
}

/// One scope, or two where both databases and tables are named: a scope has only one of these.
fn scopes(args: &Args) -> Result<Vec<Scope>, Failure> {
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
    let mut databases = if tables.is_empty() { args.database.clone() } else { Vec::new() };
    for name in &args.names {
        match database_and_table(name) {
            Some((database, Some(table))) => tables.push(TableName::new(database, table)),
            Some((database, None)) => databases.push(database),
            None => return Err(Failure::usage(format!("`{name}` is neither DATABASE nor DATABASE.TABLE."))),
        }
    }
    tables.retain(|table| !databases.contains(&table.database));
    let every = Scope { exclude: args.exclude.clone(), users: args.users, system: args.system, ..Scope::default() };
    Ok(match (databases.is_empty(), tables.is_empty()) {
        (false, false) => vec![Scope { databases, ..every.clone() }, Scope { tables, ..every }],
        _ => vec![Scope { databases, tables, ..every }],
    })
}

/// A database with a dot in its name stands in backquotes.
fn database_and_table(name: &str) -> Option<(String, Option<String>)> {
    let plain = || name.split_at(name.find('.').unwrap_or(name.len()));
    let (database, rest) = leading_name(name).unwrap_or_else(|| (plain().0.to_owned(), plain().1));
    let table = match rest {
        "" => None,
        _ => Some(rest.strip_prefix('.').filter(|table| !table.is_empty())?),
    };
    let unquoted = |table: &str| match leading_name(table) {
        Some((name, "")) => name,
        _ => table.to_owned(),
    };
    (!database.is_empty()).then(|| (database, table.map(unquoted)))
}

/// A name that no node knows is a slip of the pen, and "no difference" would be the wrong answer to it.
fn check_scope_exists(scope: &Scope, snapshots: &[(String, SchemaSnapshot)]) -> Result<(), Failure> {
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
