//! Writes down the statements that end the pass of a stopped run by hand. It only reads from the nodes.
//!
//! They are made for the state of this moment, so after an error a new list has just what is left.
//!
//! No swap is printed, because only `resume` can prove that a copy has all rows. A roll whose nodes agree only needs its guards
//! and settings removed. Meanwhile each of the user's triggers fires once for a write, and each foreign key stays in force. The
//! steps look as they do for these reasons:
//!
//! - Each sets up its own session, so one client on each node can take them all.
//! - Each statement stands in a variable, because the client would strip the comments and carriage returns of a trigger.
//! - `@when_free` tries a statement again and again without waiting for a lock, because a wait can cost the node.
//! - DDL on each node gets the GTID that the run would give it, so replicas can follow any node.
//! - An UPDATE of the journal tells `resume` what has been done.

mod copy;
mod repair_script;
mod roll;

use self::repair_script::RepairScript;
use super::stored_run::StoredRun;
use crate::cluster::journal::Journal;
use crate::cluster::{ClusterError, Connector};
use crate::config::Settings;
use crate::engine::apply::nodes::Nodes;
use crate::engine::runtime::journal_writer::FoundRun;
use crate::engine::shadow_table::sequence::Halt;
use crate::failure::Failure;
use crate::plan::{Method, Plan};
use crate::report::by_hand::Repair;
use crate::run::{Answer, Direction, RunKind, State};
use crate::sql::quote_text;

/// The ways to end the open schema change. A roll has two. A copy has one: back before its swap, and forward after it.
///
/// # Errors
/// When a node cannot be seen, or is not in a state that the run has left.
pub(crate) async fn by_hand(connector: &Connector, settings: &Settings) -> Result<Vec<Repair>, Failure> {
    let mut journal = Journal::new(connector.clone(), &settings.journal.database);
    let Some(run) = journal.open_run(Some(RunKind::Apply)).await? else { return Ok(Vec::new()) };
    let found = FoundRun { last: journal.last_entry(&run.id).await?, run };
    journal.close().await;
    let StoredRun { plan, state: Some(state), gtids, .. } = StoredRun::read(&found)? else { return Ok(Vec::new()) };
    let mut nodes = Nodes::new(connector.clone(), settings, &plan.nodes, plan.target_node())?;
    let listed = async { repairs(RepairScript::new(&mut nodes, gtids).await?, &found.run.id, &plan, &state).await };
    let listed = Box::pin(listed).await;
    nodes.close_observers().await;
    listed.map_err(|halt| match halt {
        Halt::Error(error) => error.into(),
        Halt::Answer(Answer::Failed(fault)) => Failure::refused(fault.text),
        Halt::Answer(_) => Failure::refused("The state of the run is unknown."),
    })
}

async fn repairs(mut script: RepairScript<'_>, run: &str, plan: &Plan, state: &State) -> Result<Vec<Repair>, Halt> {
    let statements = plan.statements_of(state.pass);
    let Some(first) = statements.first() else { return Ok(Vec::new()) };
    let mut repairs = Vec::new();
    if first.method() == Method::Rsu {
        let roll = roll::Stopped::read(&mut script, run, &statements, state).await?;
        for direction in roll.possible_directions() {
            roll.write_repair(&mut script, direction).await?;
            repairs.push(finish_repair(&mut script, plan, state, direction).await?);
        }
    } else if first.retired_copy().is_some() {
        return Err(unsupported_halt(format!("Statement {} has a method of an earlier release.", first.index)));
    } else if first.method().swaps() {
        let direction = copy::write_repair(&mut script, run, &statements, state).await?;
        repairs.push(finish_repair(&mut script, plan, state, direction).await?);
    } else {
        let what = if first.rows().is_some() { "changes rows" } else { "runs on all nodes at once" };
        return Err(unsupported_halt(format!(
            "Statement {} {what}, and only the run can tell how far it has come.",
            first.index
        )));
    }
    Ok(repairs)
}

/// Removes what any pass may have set up around its statements.
async fn finish_repair(
    script: &mut RepairScript<'_>,
    plan: &Plan,
    state: &State,
    direction: Direction,
) -> Result<Repair, Halt> {
    let nodes = || state.nodes.iter().enumerate();
    script.why = "End the desync. Put the node back into rotation once its apply queue is empty.";
    for (node, _) in nodes().filter(|(_, it)| !it.in_service()) {
        script.write_non_ddl(node, "SET GLOBAL wsrep_desync = OFF");
    }
    script.why = "Once its clients are back on the writer, make the standby read-only again.";
    let standby = plan.writer.as_ref().and_then(|writer| writer.read_only_standby.as_ref());
    for (node, _) in nodes().filter(|(node, it)| it.stands_in && standby == Some(&plan.nodes[*node])) {
        let value = plan.writer.as_ref().map_or("ON", crate::plan::Writer::standby_read_only);
        script.write_non_ddl(node, &format!("SET GLOBAL read_only = {value}"));
    }
    script.why = "Close the conversion window.";
    if state.method.window().is_there() {
        for (node, value) in nodes().filter_map(|(node, it)| Some((node, it.conversions.as_ref()?))) {
            script.write_non_ddl(node, &format!("SET GLOBAL slave_type_conversions = {}", quote_text(value)));
        }
    }
    script.why = "Remove the guards.";
    let statements = plan.statements_of(state.pass);
    let guards = || statements.iter().filter_map(|it| it.guards());
    script.drop_triggers(guards().flat_map(|it| it.triggers.iter().chain(&it.local)).rev()).await?;
    for table in guards().flat_map(|it| &it.tables) {
        script.drop_table(&table.database, &table.name).await?;
    }
    // The statements that `resume` has yet to run need their watches.
    if direction == Direction::Back {
        script.drop_triggers(plan.statements.iter().flat_map(|it| &it.watches).flat_map(|it| &it.triggers)).await?;
    }
    Ok(script.take_repair(direction))
}

fn unsupported_halt(why: String) -> Halt {
    ClusterError::Unsupported(why).into()
}
