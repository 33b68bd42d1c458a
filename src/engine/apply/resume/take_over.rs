//! Ends a run that another process left: resumes it, undoes it, or closes it.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::lost_members::{self, LostMembers, Present};
use super::stored_run::StoredRun;
use super::{remaining, replan, withheld};
use crate::balancer::{Fleet, FleetSaved, Role};
use crate::cluster::Connector;
use crate::cluster::journal::{Journal, RunRow};
use crate::config::Settings;
use crate::consent::{Consent, Risk, Subject};
use crate::engine::apply::context::{Context, failed};
use crate::engine::apply::lifecycle::balancers::check_if_draining;
use crate::engine::apply::lifecycle::executor::Executor;
use crate::engine::apply::lifecycle::survey::Surveyor;
use crate::engine::apply::lifecycle::{applied_files, drive, run_and_verify};
use crate::engine::apply::method::copy;
use crate::engine::apply::nodes::Nodes;
use crate::engine::apply::safeguard::barrier::LocalChanges;
use crate::engine::apply::safeguard::mode::Mode;
use crate::engine::apply::step::turn::Turns;
use crate::engine::apply::step::{guards, members};
use crate::engine::apply::watch::write_watch;
use crate::engine::apply::{earlier, session};
use crate::engine::planner::platform::find_mismatched_pods;
use crate::engine::runtime::active_run::ActiveRun;
use crate::engine::runtime::away;
use crate::engine::runtime::journal_writer::{FoundRun, JournalWriter};
use crate::engine::runtime::open_run::refuse_open;
use crate::engine::runtime::pacer::Pacer;
use crate::engine::runtime::reporter::NoSink;
use crate::engine::{Listener, Signals, Way};
use crate::failure::{ExitCode, Failure, sentence};
use crate::plan::check::Finding;
use crate::plan::files::planned::PlannedFiles;
use crate::plan::files::progress::{Reached, records};
use crate::plan::{FORMAT, Method, Plan};
use crate::report::track::{RunProgress, Segment, segments};
use crate::run::{Answer, Ending, Fault, Goal, Outcome, RunKind, RunPlan, RunSummary, Seen, State};
use crate::stored;

/// How a stopped run is to end.
#[derive(Clone, Debug, Default)]
pub(crate) struct Takeover<'a> {
    pub(crate) gone: Option<&'a LostMembers>,
    /// The id of the run that the user confirmed, if they were asked.
    pub(crate) agreed: Option<&'a str>,
    /// Ignore the run's maintenance window. Its `--hold-before` stops still apply.
    pub(crate) ignore_window: bool,
    /// The answers to the question at which the run has stopped.
    pub(crate) answers: Consent,
}

impl<'a> Takeover<'a> {
    pub(crate) fn of(run: &'a str) -> Self {
        Self { agreed: Some(run), ..Self::default() }
    }
}

/// Resumes or aborts the run that stopped half-way; `None` if there is none. `Err` means that it has not gone on.
pub(crate) async fn take_over(
    way: Way,
    Takeover { gone, agreed, ignore_window, answers }: Takeover<'_>,
    connector: &Connector,
    settings: &Settings,
    sink: &mut dyn Listener,
    signals: &mut Signals,
) -> Result<Option<Ending>, Failure> {
    let gone = &gone.cloned().unwrap_or_default();
    let Some((mut writer, found)) = JournalWriter::take_over(connector, settings, RunKind::Apply).await? else {
        // An open run of another kind is refused, because it has its own resume command.
        refuse_open(connector, settings, |_| false).await?;
        return Ok(None);
    };
    if agreed.is_some_and(|run| run != found.run.id) {
        let other = Failure::refused("The open run is no longer the one that you confirmed. Nothing was changed.");
        return Err(writer.leave_open(&found.run, other.next("schema status")).await);
    }
    let picked_up = match found.lost_steps_failure() {
        Some(failure) => Err(failure),
        None => pick_up(&found, gone, connector, settings, true).await,
    };
    let PickedUp { left, fleet, lost, ref connector } = match picked_up {
        Ok(picked_up) => picked_up,
        Err(failure) => return Err(writer.leave_open(&found.run, failure).await),
    };
    if let Some(Finding { saw, advice, .. }) = find_mismatched_pods(connector, &fleet).await.into_iter().next() {
        let failure = Failure::refused(format!("{saw} Nothing was changed.")).hint(advice);
        return Err(writer.leave_open(&found.run, failure).await);
    }
    if way == Way::Forward
        && let Some(failure) =
            Box::pin(applied_files::refusal_to_resume(&found.run, &answers, connector, settings)).await
    {
        return Err(writer.leave_open(&found.run, failure).await);
    }
    if way == Way::Back && !answers.allows(Risk::PassOver, &Subject::named(&[&found.run.id])) {
        Box::pin(applied_files::spare_restored_databases(&mut writer, &found.run, connector, settings)).await;
    }
    let pacer = match Pacer::for_resumed_run(&found.run.plan, ignore_window || way == Way::Back) {
        Ok(pacer) => pacer,
        Err(failure) => return Err(writer.leave_open(&found.run, failure).await),
    };
    if found.run.plan["nodes"] != json!(left.plan.nodes)
        && let Err(failure) = journal_nodes(&mut writer, &found.run, &left, &fleet, &lost).await
    {
        return Err(writer.leave_open(&found.run, failure).await);
    }
    let StoredRun { mut plan, state, rotation, gtids } = left;
    let lost_files = if way == Way::Forward { withheld::restore(&mut plan, &found.run.plan) } else { Vec::new() };
    plan.collect_secrets();
    let goal = match way {
        Way::Forward => Goal::Forward,
        Way::Back => Goal::Back,
    };
    let has_record = state.is_some();
    let mut state = state.unwrap_or_else(|| State::without_record(&RunPlan::of(&plan))).taken_over(goal);
    let mut nodes = nodes_of(&plan, connector, settings)?;
    found.last.iter().for_each(|entry| nodes.load_watches(&entry.body));
    let mut cx = Context { gtids, ..Context::new(ActiveRun::new(connector, fleet, writer, sink), &plan, nodes) };
    let at_start = found.last.as_ref().map(|entry| &entry.body[drive::BALANCERS_AT_START_KEY]);
    cx.run.balancers_at_start = at_start.and_then(|saved| serde_json::from_value(saved.clone()).ok());
    let replanned = match Box::pin(bring_up_to_date(&mut cx, &found, &mut state, &rotation, settings)).await {
        Ok(replanned) => replanned,
        Err(fault) => {
            cx.close_sessions().await;
            let failure = Failure::new(ExitCode::Resumable, fault.text).next("schema status");
            return Err(cx.run.writer.leave_open(&found.run, failure).await);
        }
    };
    let (Context { mut run, nodes, .. }, plan) = (cx, replanned.as_ref().unwrap_or(&plan));
    let mut parts = segments(plan);
    let before = last_saved_progress(connector, settings, &found.run.id).await;
    if has_record {
        let whole = plan.passes.get(state.pass).map_or(0, |pass| pass.statements.len());
        let done = |node: &String| {
            let node = plan.nodes.iter().position(|known| known == node).and_then(|place| state.nodes.get(place));
            node.is_some_and(|node| node.done >= whole && node.in_service())
        };
        let open = |segment: &Segment| {
            segment.pass > state.pass || segment.pass == state.pass && !segment.node.as_ref().is_some_and(done)
        };
        // Keep the finished segments too: their measured times improve the estimate for the remaining nodes.
        parts.retain_mut(|segment| {
            open(segment) || before.as_ref().is_some_and(|before| before.copy_times_if_ended(segment))
        });
    }
    run.record(plan.nodes.clone(), parts, &settings.notify).await;
    run.reporter.recorder.restore_durations(before.map(|before| before.took).unwrap_or_default());
    let mut executor = Executor::new(Context { gtids, pacer, ..Context::new(run, plan, nodes) });
    executor.cx.timings.measured = RunSummary::read(&found.run.summary).measured;
    executor.cx.answers_to_stop = answers;
    executor.turns.out = rotation;
    earlier::notes(&found, plan.rolls()).into_iter().for_each(|note| executor.cx.hint(note));
    for path in lost_files {
        executor.cx.hint(format!(
            "`{}` is missing or has changed. Only that file has the statements that may hold a secret.",
            path.display()
        ));
    }
    for name in &gone.nodes {
        executor.cx.hint(format!(
            "{name} has no part in this run any more. Before you start it, delete grastate.dat and ddl_recovery.log in its \
             data folder: it then gets all data from another node (SST)."
        ));
    }
    let earlier_nodes = found.run.node_names();
    for name in plan.nodes.iter().filter(|name| !earlier_nodes.contains(name)) {
        members::admit_joined(&executor.cx.nodes, &executor.cx.run.reporter, name).await;
    }
    let left = if state.goal == goal { remaining::of(way, plan, &state).statements } else { Vec::new() };
    let command = if way == Way::Forward { "resume" } else { "abort" };
    Ok(Some(run_and_verify(executor, state, command, left, signals).await))
}

/// Makes a run of an earlier release one of this release, in the cluster and in the journal. Returns its plan if that has changed.
///
/// After an error the run cannot go on at all. Where it can still put its nodes back, `state` gets the fault instead.
async fn bring_up_to_date(
    cx: &mut Context<'_>,
    found: &FoundRun,
    state: &mut State,
    rotation: &BTreeMap<String, FleetSaved>,
    settings: &Settings,
) -> Result<Option<Plan>, Fault> {
    cx.pass.number = state.pass;
    if stored::format_of(&found.run.plan) == u64::from(FORMAT) && cx.pass.retired_statement().is_none() {
        return Ok(None);
    }
    cx.set_mode(Mode::before_first_action(state));
    replan::end_copy(cx, state).await?;
    let (mut kept, mut replanned) = (found.run.plan.clone(), None);
    if state.goal == Goal::Forward {
        let repaired = async {
            earlier::repair(cx, found, state).await?;
            kept = stored::stamped(&kept);
            if let Some(statement) = cx.pass.retired_statement() {
                replanned = Some(replan::replan(cx, statement, (state, &mut kept), settings).await?);
            }
            Ok(())
        };
        if let Err(fault) = repaired.await {
            state.stop_for(fault);
        }
    }
    if let Some(plan) = &replanned {
        state.enter(&RunPlan::of(plan));
    }
    put_members(&mut kept, cx.plan);
    let entry = found.last.as_ref().map(|_| drive::journal_entry(state, rotation, cx));
    cx.run.writer.change_plan(kept, entry).await.map_err(|error| failed(error.to_string()))?;
    Ok(replanned)
}

/// Writes into a stored plan the nodes with which the run goes on.
fn put_members(stored: &mut Value, plan: &Plan) {
    stored["nodes"] = json!(plan.nodes);
    stored["writer"] = json!(plan.writer);
    stored["without"] = json!(plan.without);
    stored["policy"]["min_serving"] = json!(plan.policy.min_serving);
}

/// The nodes of a run whose process may have ended in the middle of a step on each of them.
fn nodes_of(plan: &Plan, connector: &Connector, settings: &Settings) -> Result<Nodes, Failure> {
    let mut nodes = Nodes::new(connector.clone(), settings, &plan.nodes, plan.target_node())?;
    nodes.may_await_drop = true;
    if plan.runs_node_by_node() {
        nodes.changes = LocalChanges::Earlier;
        // Only these methods refuse an account that may not run DDL on each node.
        nodes.falls_back_to_toi =
            !plan.passes.iter().any(|pass| matches!(pass.method, Method::Rsu | Method::ShadowTable));
    }
    Ok(nodes)
}

/// Closes the open run that failed in a migration file, if any, so that the corrected file can run. Nothing needs undoing.
pub(crate) async fn close_corrected(
    files: &PlannedFiles,
    connector: &Connector,
    settings: &Settings,
) -> Result<(), Failure> {
    let Some(run) = files.mends.as_deref() else { return Ok(()) };
    connector.close_kept_sessions().await;
    // The plan of the corrected file has seen to it that nothing was restored, or has asked.
    let mut terms = Takeover::of(run);
    terms.answers.add_for_all(Risk::PassOver);
    match take_over(Way::Back, terms, connector, settings, &mut NoSink, &mut Signals::listen()?).await? {
        Some(Ending { outcome: Outcome::RolledBack, .. }) => Ok(()),
        ending => {
            let why = ending.map_or_else(|| "Somebody else has ended it.".to_owned(), |ending| ending.text);
            let text = format!("Run {run} could not be closed, so the corrected file was not begun. {why}");
            Err(Failure::refused(text).next("schema status"))
        }
    }
}

/// The progress that the run last saved in the journal.
async fn last_saved_progress(connector: &Connector, settings: &Settings, run: &str) -> Option<RunProgress> {
    let mut journal = Journal::new(connector.clone(), &settings.journal.database);
    let standing = journal.standing(run).await;
    journal.close().await;
    serde_json::from_value(standing.ok()?.1?).ok()
}

/// A stopped run that was read and checked, with its balancers.
struct PickedUp {
    left: StoredRun,
    /// It has just the nodes of the run.
    connector: Connector,
    fleet: Fleet,
    /// The saved balancer state of drained nodes that are lost for good.
    lost: Vec<FleetSaved>,
}

/// Reads a stopped run, and checks that this configuration can put its nodes back in rotation. With `goes_on`, also checks that
/// it can drain more of them. Changes no user schema.
async fn pick_up(
    found: &FoundRun,
    gone: &LostMembers,
    connector: &Connector,
    settings: &Settings,
    goes_on: bool,
) -> Result<PickedUp, Failure> {
    let mut left = StoredRun::read(found)?;
    left.plan.policy.adopt_drain_settings(&settings.policy);
    let Present { connector, mut lost, is_other_cluster } =
        Box::pin(lost_members::update(&mut left, &gone.nodes, connector)).await?;
    if !left.plan.files.all.is_empty() {
        // Without the table of applied files, the run could never be closed.
        let mut journal = Journal::new(connector.clone(), &settings.journal.database);
        journal.create_applied_files().await?;
        journal.close().await;
    }
    let mut fleet = away::fleet(&settings.balancers, &connector, left.plan.policy.min_serving)?;
    fleet.give_up(&gone.balancers, &left.rotation.values().chain(&lost).collect::<Vec<_>>())?;
    if is_other_cluster {
        // The nodes that were drained stand behind the balancers of another site.
        left.rotation.retain(|_, saved| fleet.is_that_of(saved).is_ok());
        lost.retain(|saved| fleet.is_that_of(saved).is_ok());
    }
    for saved in left.rotation.values().chain(&lost) {
        fleet.is_that_of(saved)?;
    }
    if goes_on {
        check_if_draining(
            &left.plan,
            &fleet,
            Some("The run began with balancers: use the configuration of the host on which it did (--config)."),
        )
        .await?;
    }
    Ok(PickedUp { left, connector, fleet, lost })
}

/// Journals that the run goes on with other nodes. A lost node that was drained is put back in the balancers, so that
/// `KeptOut` finds and saves its own state there. It must not take the writes from its heir meanwhile.
async fn journal_nodes(
    writer: &mut JournalWriter,
    run: &RunRow,
    StoredRun { plan, state, rotation, gtids }: &StoredRun,
    fleet: &Fleet,
    lost: &[FleetSaved],
) -> Result<(), Failure> {
    for saved in lost {
        fleet.admit_as(saved, Role::Reader).await?;
    }
    let mut kept = run.plan.clone();
    put_members(&mut kept, plan);
    let body = state.as_ref().map(|state| drive::journal_entry_body(state, rotation, *gtids));
    writer.change_plan(kept, body).await.map_err(|error| {
        Failure::new(ExitCode::Resumable, format!("{error} Nothing was changed.")).next("schema resume")
    })
}

/// Closes a schema change that was ended by hand: every node must be in rotation and Synced, and hold the same schema.
/// Changes nothing but the journal and the run's own watches. `None` when none is open.
///
/// # Errors
/// When a node is not what it should be (exit 3), or cannot be seen (exit 4).
pub async fn forget(gone: &LostMembers, connector: &Connector, settings: &Settings) -> Result<Option<String>, Failure> {
    let Some((writer, found)) = JournalWriter::take_over(connector, settings, RunKind::Apply).await? else {
        return Ok(None);
    };
    let PickedUp { left, fleet, ref connector, .. } = match pick_up(&found, gone, connector, settings, false).await {
        Ok(picked_up) => picked_up,
        Err(failure) => return Err(writer.leave_open(&found.run, failure).await),
    };
    let plan = left.plan;
    let state = left.state.unwrap_or_else(|| State::fresh(&RunPlan::of(&plan)));
    let (names, mut sink) = (&plan.nodes, NoSink);
    let run = ActiveRun::new(connector, fleet, writer, &mut sink);
    let mut cx = Context::new(run, &plan, nodes_of(&plan, connector, settings)?);
    cx.pass.number = state.pass;
    let copy = if state.method.copy().is_there() {
        copy::describe_leftovers(&mut cx).await.unwrap_or_else(|error| Some(error.to_string()))
    } else {
        None
    };
    let guards = guards::guards_left(&mut cx.nodes, cx.pass).await;
    let state = State { method: state.method.unguarded(), ..state };
    let seen = match Surveyor::default().survey(&mut cx, &mut Turns::default(), &state).await {
        Answer::Survey { seen, .. } => seen,
        _ => Vec::new(),
    };
    let wrong = names.iter().zip(&seen).find_map(|(name, it)| match it {
        Seen { unreachable: Some(why), .. } => Some(why.clone()),
        Seen { busy: Some(what), .. } => Some(format!("on node {name}, {what}")),
        it if it.desync || !it.synced || !it.primary || !it.complete => Some(format!("node {name} is not Synced")),
        it if !it.serving => Some(format!("node {name} is out of rotation")),
        it if it.schema != seen[0].schema => Some(format!("node {name} holds another schema than node {}", names[0])),
        _ => None,
    });
    let mut wrong = copy.or(guards).or(wrong);
    if wrong.is_none() {
        members::keep_gone_out(&mut cx).await;
        // Remove the watch triggers: nobody would read the keys that they record.
        let ended = write_watch::end(&mut cx, true).await;
        wrong = ended.and(cx.nodes.end_step().await).err().map(|error| error.to_string());
        session::close(&mut cx, wrong.is_none()).await;
    }
    cx.close_sessions().await;
    let mut writer = cx.run.writer;
    if let Some(wrong) = wrong {
        let wrong = Failure::refused(sentence(format!("The run cannot be closed: {wrong}")));
        return Err(writer.leave_open(&found.run, wrong.next("schema resume")).await);
    }
    // It is unknown what was done by hand in the last pass, so it counts as partly applied.
    let reached = if state.batch.is_some() { state.reached() } else { Reached::Within(state.pass) };
    applied_files::spare_restored_databases(&mut writer, &found.run, connector, settings).await;
    writer.record_at_the_end(records(&plan, reached));
    writer.forget().await?;
    Ok(Some(found.run.id))
}
