//! Runs a plan, from its beginning to its end.

use serde_json::{Value, json};

use super::executor::Executor;
use super::journal_writer::JournalWriter;
use super::migrate::ToolRequest;
use super::open::refuse_open;
use super::tape::{Recorded, Tape};
use super::{Signals, drive};
use crate::balancer::Fleet;
use crate::cluster::Connector;
use crate::cluster::journal::{NewRun, WITHIN};
use crate::config::Settings;
use crate::failure::Failure;
use crate::plan::{Method, Plan};
use crate::report::track::legs;
use crate::run::{Ending, Event, EventSink, FaultKind, Machine, Outcome, RunKind, RunPlan, State};

/// Opens the balancers, and sees that they can be used where the plan takes nodes out of rotation. The plan's order of
/// nodes becomes the one in which they are best drained. Changes nothing.
///
/// # Errors
/// The balancer that cannot be used, or a consent that is missing.
pub async fn balancers(plan: &mut Plan, connector: &Connector, settings: &Settings) -> Result<Fleet, Failure> {
    let fleet = Fleet::open(&settings.balancers, connector.nodes(), plan.policy.min_serving)?;
    if usable(plan, &fleet, "`--accept no-balancer` confirms that you do this yourself.").await? {
        plan.nodes = fleet.order(&plan.nodes).await?;
    }
    Ok(fleet)
}

/// Sees that the balancers can be used where the plan takes nodes out of rotation. Whether it does. `way_out` is called where
/// a consent is missing.
pub(super) async fn usable(plan: &Plan, fleet: &Fleet, way_out: &str) -> Result<bool, Failure> {
    let rolls = plan.passes.iter().any(|pass| pass.method == Method::Rsu);
    if rolls {
        if let Some(text) = fleet.consent()
            && !plan.accepted.iter().any(|code| code == NO_BALANCER)
        {
            return Err(Failure::refused(format!("{text} Nothing was changed.")).hint(way_out));
        }
        fleet.check().await?;
    }
    Ok(rolls)
}

/// The code by which a user accepts that no balancer can drain.
const NO_BALANCER: &str = "no-balancer";

/// Sees that no other run is open, before anything else is looked at.
///
/// # Errors
/// The run that is open, what became of it, and the command that ends it (exit 3).
pub(crate) async fn may_begin(connector: &Connector, settings: &Settings) -> Result<(), Failure> {
    refuse_open(connector, settings, |_| false).await
}

/// Runs a plan from its beginning to its end.
///
/// # Errors
/// When it cannot begin; nothing was changed then. How a run that began has ended is in the [`Ending`].
pub async fn apply(
    plan: Plan,
    connector: &Connector,
    settings: &Settings,
    sink: &mut dyn EventSink,
    signals: &mut Signals,
) -> Result<Ending, Failure> {
    apply_for(plan, connector, settings, ToolRequest::default(), None, sink, signals).await
}

/// The same for a client. `around` is the run of the migration tool, which holds the lease.
pub(super) async fn apply_for(
    mut plan: Plan,
    connector: &Connector,
    settings: &Settings,
    request: ToolRequest,
    around: Option<&mut JournalWriter>,
    sink: &mut dyn EventSink,
    signals: &mut Signals,
) -> Result<Ending, Failure> {
    let fleet = balancers(&mut plan, connector, settings).await?;
    if let Some(client) = &request.client {
        // What is sent to all nodes goes to the first one, and that is the client's.
        plan.nodes.sort_by_key(|node| node != client.node());
    }
    let run_plan = RunPlan::of(&plan);
    let title = plan.title();
    let mut new = NewRun {
        kind: RunKind::Apply,
        title: title.clone(),
        plan: serde_json::to_value(plan.kept()).unwrap_or(Value::Null),
    };
    let tape = Tape::for_run();
    tape.begin(plan.nodes.clone(), legs(&plan), &settings.notify);
    if around.is_some() {
        tape.is_part();
    }
    let mut sink = Recorded { tape: tape.clone(), sink };
    let mut executor = Executor::new(connector.clone(), fleet, plan, &mut sink)?;
    executor.request = request;
    executor.adopt(match around {
        Some(around) => {
            new.plan[WITHIN] = around.run().into();
            around.begin_inner(new).await.map_err(|error| Failure::refused(format!("{error} Nothing was changed.")))?
        }
        None => JournalWriter::begin(connector, settings, new).await?,
    });
    executor.watch(tape).await;
    let machine = Machine::new(run_plan.clone(), State::fresh(&run_plan));
    Ok(go(executor, machine, "apply", title, Vec::new(), signals).await)
}

/// Drives a run to its end, and writes down how it ended. `left` is what was left to do of one that was taken over.
pub(super) async fn go(
    mut executor: Executor<'_>,
    mut machine: Machine,
    command: &'static str,
    title: String,
    left: Vec<String>,
    signals: &mut Signals,
) -> Ending {
    let started = Event::RunStarted {
        command,
        title,
        statements: executor.plan.statements.len(),
        passes: executor.plan.passes.len(),
        nodes: executor.plan.nodes.clone(),
    };
    executor.tell(started);
    // A user who was not prompted has not seen what is left to do.
    for statement in left {
        executor.hint(format!("left to do: {statement}"));
    }
    let (mut ending, stopped_at) = drive::drive(&mut executor, &mut machine, signals).await;
    executor.seconds.total = executor.reporter.elapsed();
    let refused = machine.state().fault.as_ref().is_some_and(|fault| fault.kind == FaultKind::Failed);
    let ToolRequest { takes_errors, is_half_way, .. } = executor.request;
    if takes_errors && refused && !is_half_way && ending.outcome == Outcome::Resumable {
        ending.outcome = Outcome::Undone;
        ending.left = vec!["A part of its rows may have changed.".to_owned()];
    }
    let summary = json!({
        "command": command,
        "outcome": ending.outcome,
        "text": ending.text,
        "node": stopped_at,
        "left": ending.left,
        "seconds": executor.seconds,
        "measured": executor.reporter.measured,
    });
    let body = drive::body(machine.state(), &executor.roll.rotation);
    if let Some(mut writer) = executor.writer.take() {
        let written = match writer.write("end", &body).await {
            Ok(()) => writer.finish(ending.outcome.into(), &summary).await,
            Err(error) => Err(error),
        };
        if let Err(error) = written {
            // The lease times out by itself; the run stays open, and `resume` finds that nothing is left to do.
            ending.left.push(format!("The end of the run is not in the journal. {error}"));
        }
    }
    let finished = Event::RunFinished {
        outcome: ending.outcome,
        exit_code: ending.outcome.code().number(),
        text: ending.text.clone(),
        left: ending.left.clone(),
        seconds: executor.seconds.clone(),
    };
    executor.tell(finished);
    executor.close_sessions().await;
    ending
}
