//! `schema status`.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use super::status_follow::{exit_code, follow};
use crate::balancer::Fleet;
use crate::cli::terminal::output::Format;
use crate::cli::terminal::{output, screen};
use crate::cli::{Global, block_on};
use crate::cluster::Connector;
use crate::cluster::facts::{Tables, observe_all, observe_all_within, purge, tables};
use crate::config::{ConnectionArgs, Settings};
use crate::engine::commands::definers::definers;
use crate::engine::commands::keep_dropped::kept;
use crate::engine::commands::left_off::left_off;
use crate::engine::commands::{keep_old, run_objects};
use crate::engine::runtime::away::kept_out::KeptOut;
use crate::engine::runtime::hang::find_hang;
use crate::engine::runtime::open_run::open_run_in_hang;
use crate::engine::runtime::unsafe_triggers;
use crate::engine::scratch::database::drop_orphaned_databases;
use crate::engine::{by_hand, leftovers, open_run, scarce_ids};
use crate::failure::{ExitCode, Failure};
use crate::lint::{TableSize, TableStats};
use crate::plan::facts::{NodeObservation, Unseen, seen_node, seen_nodes};
use crate::plan::known_problems::known_problems;
use crate::plan::setup_notes::setup_notes;
use crate::report;
use crate::report::status::{BalancerStatus, NodeInBalancer, Status};
use crate::text::shell_word;
use crate::verify::SCRATCH_PREFIX;

/// Over which time rates are taken.
const RATE_SAMPLE_TIME: Duration = Duration::from_millis(500);
/// How long the whole status may take before a node is suspected of holding it up. A hang is found sooner.
const SUSPECT_NODE_AFTER: Duration = Duration::from_secs(5);

/// Cluster, nodes, balancers, and the run in progress.
///
/// Shows what each balancer says beside what the cluster says, and names what does not fit together. Ends with 4 when
/// a node, a balancer or the journal could not be seen, and when a node is stuck, takes no statements, or its purge has stopped.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  schema status
  schema status --node 10.0.0.1 --user schema_look --ask-pass
  schema status --export-stats sizes.json && schema lint --stats sizes.json db/migrations")]
pub(crate) struct Args {
    /// Write the rows and bytes of every table to this file, for `schema lint --stats`.
    #[arg(long, value_name = "FILE")]
    export_stats: Option<PathBuf>,
    /// Show the run in progress live, as the terminal that started it does, until it ends.
    #[arg(long, conflicts_with_all = ["export_stats", "format"])]
    follow: bool,
    /// With --follow: end with the run's exit code. If no run is open, with that of the last one.
    #[arg(long, requires = "follow")]
    exit_code: bool,
    /// How to print the answer.
    #[arg(long, value_enum, default_value_t)]
    format: Format,
    #[command(flatten)]
    connection: ConnectionArgs,
}

pub(crate) fn run(args: Args, global: &Global) -> Result<ExitCode, Failure> {
    let settings = global.settings(&args.connection)?;
    block_on(async {
        let connector = Connector::open(&settings).await?;
        if args.follow {
            let run = follow(&connector, &settings, global.quiet).await?;
            return if args.exit_code { exit_code(&connector, &settings, run).await } else { Ok(ExitCode::Done) };
        }
        let status = observe_status(&connector, &settings).await?;
        match args.format {
            Format::Json => output::print_json(&report::status::json(&status))?,
            Format::Human => {
                let style = screen::of_stdout();
                let notes = report::status::permanent_notes(&status, global.verbose > 0, style);
                output::print_folded(&(report::status::human(&status, style) + &notes))?;
            }
        }
        let has_stopped = matches!(&status.run, Ok(Some(run)) if !run.lease_held);
        // Tables are not read while a node is stuck.
        if args.format == Format::Human && global.verbose > 0 && has_stopped && status.kept.is_ok() {
            output::print_folded(&Box::pin(run_objects::describe_open_run_objects(&connector, &settings)).await?)?;
            match Box::pin(by_hand(&connector, &settings)).await {
                Ok(repairs) => repairs.iter().try_for_each(|it| output::print(&report::by_hand::human(it)))?,
                Err(why) => output::print_folded(&format!("\nIt cannot be ended by hand now. {}", why.message))?,
            }
        }
        if let Some(file) = &args.export_stats {
            let stats = stats(&connector).await?;
            let text = serde_json::to_string_pretty(&stats)
                .map_err(|error| Failure::usage(format!("{} cannot be written: {error}.", file.display())))?;
            output::save(file, format!("{text}\n").as_bytes(), output::Readers::All)?;
            if !global.quiet {
                output::note(&format!(
                    "The sizes of {} tables are in {}; `schema lint --stats {}` reads them.",
                    stats.tables.len(),
                    file.display(),
                    shell_word(&file.to_string_lossy())
                ));
            }
        }
        Ok(if status.is_complete() { ExitCode::Done } else { ExitCode::Unobservable })
    })
}

/// Looks at everything that is configured.
pub(crate) async fn observe_status(connector: &Connector, settings: &Settings) -> Result<Status, Failure> {
    let fleet = Fleet::open(&settings.balancers, connector.nodes(), settings.policy.min_serving)?;
    let limit = settings.timeouts.connect + RATE_SAMPLE_TIME;
    let no_hang = async { find_hang(connector).await.map_or(Ok(()), Err) };
    let status = async {
        tokio::select! {
            status = Box::pin(full_status(connector, settings, &fleet)) => Ok(status),
            nodes = Box::pin(wait_for_stuck_node(connector, limit)) => Ok(status_without_tables(nodes, connector, settings, &fleet).await),
        }
    };
    match tokio::try_join!(no_hang, status) {
        Ok(((), status)) => Ok(status),
        Err(hang) => {
            let (nodes, _) = observe_all_within(connector, RATE_SAMPLE_TIME, limit).await;
            Ok(Status { hang: Some(hang), ..status_without_tables(nodes, connector, settings, &fleet).await })
        }
    }
}

/// Returns only if a node is silent or has left the cluster. One that is stuck in its abort still takes logins, and
/// then lets each query run into its timeout.
async fn wait_for_stuck_node(connector: &Connector, limit: Duration) -> Vec<NodeObservation> {
    tokio::time::sleep(SUSPECT_NODE_AFTER).await;
    let (nodes, silent) = observe_all_within(connector, RATE_SAMPLE_TIME, limit).await;
    if silent.is_empty() && seen_nodes(&nodes).all(|(_, facts)| facts.cluster_status == "Primary") {
        std::future::pending::<()>().await;
    }
    nodes
}

/// Leaves out the application's tables, because reading them would wait for the stuck node.
async fn status_without_tables(
    nodes: Vec<NodeObservation>,
    connector: &Connector,
    settings: &Settings,
    fleet: &Fleet,
) -> Status {
    let mut answering = connector.clone();
    for node in nodes.iter().filter(|it| !it.facts.as_ref().is_ok_and(|facts| facts.cluster_status == "Primary")) {
        answering.leave_out(&node.node, false);
    }
    let run = async {
        if answering.nodes().is_empty() {
            return Err(Unseen { why: "no node of the primary component answers".to_owned(), grant: None });
        }
        Box::pin(open_run_in_hang(&answering, settings)).await.map_err(Unseen::from)
    };
    let (balancers, run) = tokio::join!(balancers(fleet), run);
    Status {
        hang: None,
        known_problems: known_problems(&nodes),
        stopped_purge: Vec::new(),
        kept_out: Vec::new(),
        left_off: Vec::new(),
        nodes,
        balancers,
        run,
        kept: Err(Unseen { why: "tables are not read while a node is stuck".to_owned(), grant: None }),
        revertible_swaps: Vec::new(),
        unsafe_triggers: Vec::new(),
        leftovers: Vec::new(),
        scarce_ids: Vec::new(),
        definers: Vec::new(),
        setup_notes: Vec::new(),
        at: jiff::Timestamp::now(),
    }
}

async fn full_status(connector: &Connector, settings: &Settings, fleet: &Fleet) -> Status {
    let (nodes, balancers, run, kept, revertible_swaps, leftovers, scarce_ids, definers, ()) = tokio::join!(
        observe_all(connector, RATE_SAMPLE_TIME),
        balancers(fleet),
        open_run(connector, settings),
        kept(connector),
        keep_old::kept_swaps_with_obstacles(connector, settings, |_| true),
        leftovers(connector, settings),
        scarce_ids(connector),
        definers(connector),
        drop_orphaned_databases(connector)
    );
    let (run, kept) = (run.map_err(Unseen::from), kept.map_err(Unseen::from));
    let setup_notes = setup_notes(&nodes, settings.changed_by_another, format!("{SCRATCH_PREFIX}0_0"));
    let at = jiff::Timestamp::now();
    let is_any_out = balancers.iter().flat_map(|balancer| balancer.nodes.values()).any(|node| !node.usable);
    let kept_out = match is_any_out && run.is_ok() {
        true => Box::pin(KeptOut::new(connector, settings).names()).await.unwrap_or_default(),
        false => Vec::new(),
    };
    let is_running = matches!(&run, Ok(Some(run)) if run.lease_held);
    let may_have_triggers = !revertible_swaps.is_empty() || matches!(run, Ok(Some(_)));
    Status {
        hang: None,
        unsafe_triggers: if may_have_triggers { unsafe_triggers::tables(connector).await } else { Vec::new() },
        known_problems: known_problems(&nodes),
        stopped_purge: nodes_with_stopped_purge(connector, &nodes).await,
        kept_out,
        left_off: if is_running { Vec::new() } else { Box::pin(left_off(connector, settings)).await },
        nodes,
        balancers,
        run,
        kept,
        revertible_swaps,
        leftovers,
        scarce_ids,
        definers,
        setup_notes,
        at,
    }
}

/// The names of the nodes whose purge has stopped.
async fn nodes_with_stopped_purge(connector: &Connector, nodes: &[NodeObservation]) -> Vec<String> {
    let stopped = connector.on_every_node(async |node| {
        let can_stop = seen_node(nodes, &node.name)?.purge_can_stop;
        (can_stop && connector.observe(node, purge::has_stopped).await.ok()?).then(|| node.name.clone())
    });
    stopped.await.into_iter().flatten().collect()
}

async fn balancers(fleet: &Fleet) -> Vec<BalancerStatus> {
    let answers = fleet.observe().await;
    answers
        .into_iter()
        .map(|(name, view)| match view {
            Err(error) => {
                BalancerStatus { name, error: Some(error.message), nodes: BTreeMap::new(), notes: Vec::new() }
            }
            Ok(view) => BalancerStatus {
                name,
                error: None,
                nodes: view
                    .nodes
                    .into_iter()
                    .map(|node| {
                        let standing = NodeInBalancer {
                            standing: node.standing.word().to_owned(),
                            usable: node.standing.is_usable(),
                            sessions: node.sessions,
                            places: node
                                .places
                                .iter()
                                .map(|place| format!("{}: {}", place.name, place.status))
                                .collect(),
                        };
                        (node.node, standing)
                    })
                    .collect(),
                notes: view.notes,
            },
        })
        .collect()
}

/// Every table's size on the node where it is largest.
async fn stats(connector: &Connector) -> Result<TableStats, Failure> {
    let seen = connector
        .observe_all(async |session| {
            let version = session.version_text().to_owned();
            Ok((version, tables(session, Tables::All).await?))
        })
        .await;
    let mut stats = TableStats { v: 1, server_version: None, tables: BTreeMap::new() };
    for node in seen {
        let (version, seen) = node?;
        stats.server_version.get_or_insert(version);
        for (name, facts) in seen.tables {
            // Both are there for every table that can be opened; one that cannot has no size to report.
            let (Some(rows), Some(bytes)) = (facts.rows, facts.bytes()) else { continue };
            let largest = stats.tables.entry(name.to_string()).or_insert(TableSize { rows, bytes });
            largest.rows = largest.rows.max(rows);
            largest.bytes = largest.bytes.max(bytes);
        }
    }
    Ok(stats)
}
