//! Runs a plan, from its beginning to its end.

pub(in crate::engine) mod backfill;
pub(crate) mod context;
mod earlier;
pub(crate) mod lifecycle;
pub(crate) mod method;
pub(crate) mod nodes;
pub(crate) mod replay;
pub(crate) mod resume;
pub(crate) mod safeguard;
pub(crate) mod sender;
pub(crate) mod session;
pub(crate) mod shadow_table;
pub(crate) mod step;
mod trigger_cache;
mod verify;
pub(crate) mod watch;

use super::runtime::active_run::ActiveRun;
use super::runtime::journal_writer::JournalWriter;
use super::runtime::open_run::refuse_open;
use super::runtime::pacer::Pacer;
use super::{Listener, Signals};
use crate::cluster::Connector;
use crate::cluster::journal::{ENCLOSING_RUN_FIELD, Journal, NewRun};
use crate::config::Settings;
use crate::engine::runtime::away::kept_out::KeptOut;
use crate::failure::Failure;
use crate::plan::{Method, Plan};
use crate::report::track::segments;
use crate::run::pacing::Pacing;
use crate::run::{Ending, RunKind, RunPlan, State};
use context::Context;
use context::tool_request::ToolRequest;
pub use lifecycle::balancers::balancers;
use lifecycle::executor::Executor;
use lifecycle::{applied_files, run_and_verify};
use nodes::Nodes;

/// Refuses to start (exit 3) while another run is open. The refusal names that run and the command that ends it.
pub(crate) async fn may_begin(connector: &Connector, settings: &Settings) -> Result<(), Failure> {
    refuse_open(connector, settings, |_| false).await
}

/// Runs a plan. `Err` means that it could not start and nothing was changed; otherwise the [`Ending`] has the outcome.
pub async fn apply(
    plan: Plan,
    connector: &Connector,
    settings: &Settings,
    sink: &mut dyn Listener,
    signals: &mut Signals,
) -> Result<Ending, Failure> {
    apply_paced(plan, settings.pacing.clone(), connector, settings, sink, signals).await
}

/// Like [`apply`], with a maintenance window, `--hold-before` stops or a throttle.
pub async fn apply_paced(
    plan: Plan,
    pacing: Pacing,
    connector: &Connector,
    settings: &Settings,
    sink: &mut dyn Listener,
    signals: &mut Signals,
) -> Result<Ending, Failure> {
    start((plan, pacing), connector, settings, ToolRequest::default(), None, sink, signals).await
}

/// Takes the lease, journals the plan, and runs it. Under `schema migrate`, `around` is the enclosing run, which holds the lease.
pub(super) async fn start(
    (mut plan, pacing): (Plan, Pacing),
    connector: &Connector,
    settings: &Settings,
    request: ToolRequest,
    around: Option<&mut JournalWriter>,
    sink: &mut dyn Listener,
    signals: &mut Signals,
) -> Result<Ending, Failure> {
    if plan.passes.iter().any(|pass| !matches!(pass.method, Method::Toi | Method::Rows)) {
        // A drain counts the connections to a node, so close our own pooled sessions.
        connector.close_kept_sessions().await;
    }
    let fleet = balancers(&mut plan, connector, settings).await?;
    let run_plan = RunPlan::of(&plan);
    let mut new = NewRun { kind: RunKind::Apply, title: plan.title(), plan: resume::withheld::stored(&plan) };
    pacing.store(&mut new.plan);
    let pacer = Pacer::new(pacing)?;
    let sender = request.client.as_ref().map(|client| client.node()).or(plan.target_node());
    let (nodes, is_part) = (Nodes::new(connector.clone(), settings, &plan.nodes, sender)?, around.is_some());
    request.aside.iter().for_each(|(node, thread)| nodes.clients.disregard(node, *thread));
    let (mut spare, mut kept_out) = (None, Vec::new());
    let writer = match around {
        Some(around) => {
            new.plan[ENCLOSING_RUN_FIELD] = around.run().into();
            around.begin_inner(new).await.map_err(|error| Failure::refused(format!("{error} Nothing was changed.")))?
        }
        None => {
            let may_begin = async |journal: &mut Journal| applied_files::may_begin(journal, &plan.files).await;
            let log_in = async {
                if plan.passes.first().is_some_and(|pass| pass.method == Method::Rows) && !plan.rolls() {
                    spare = nodes.writer_session().await.ok();
                }
            };
            let take_lease = async {
                // One after the other, so that both use one connection: an account may have few.
                if !settings.balancers.is_empty() {
                    kept_out = Box::pin(KeptOut::new(connector, settings).names()).await.unwrap_or_default();
                }
                JournalWriter::begin_if(connector, settings, (new, &plan.files), may_begin).await
            };
            tokio::join!(take_lease, log_in).0?
        }
    };
    let mut run = ActiveRun::new(connector, fleet, writer, sink);
    run.record(plan.nodes.clone(), segments(&plan), &settings.notify).await;
    if is_part {
        run.reporter.recorder.mark_as_nested();
    }
    let mut executor = Executor::new(Context { request, pacer, ..Context::new(run, &plan, nodes) });
    executor.cx.session.spare = spare;
    executor.returned_nodes = kept_out;
    Ok(run_and_verify(executor, State::fresh(&run_plan), "apply", Vec::new(), signals).await)
}
