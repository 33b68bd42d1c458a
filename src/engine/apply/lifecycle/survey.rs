//! A survey reads the state and schema of every node and, for a roll, of every balancer.

use std::collections::BTreeSet;

use futures_util::future::LocalBoxFuture;
use tokio::time::Instant;

use crate::cluster::ClusterError;
use crate::engine::apply::context::current_pass::CurrentPass;
use crate::engine::apply::context::{Context, POLL};
use crate::engine::apply::method::copy;
use crate::engine::apply::nodes::Nodes;
use crate::engine::apply::step::conversion_window::{self, same_conversions};
use crate::engine::apply::step::drift::check_definitions;
use crate::engine::apply::step::guards;
use crate::engine::apply::step::incompatible_rows::RowChecks;
use crate::engine::apply::step::look::{CATCH_UP_TIMEOUT, look_at_nodes, wait_for_appliers};
use crate::engine::apply::step::shifted_columns::ColumnWatch;
use crate::engine::apply::step::turn::Turns;
use crate::engine::apply::watch::catch_up::catch_up;
use crate::engine::runtime::fingerprint::{affected_objects, fingerprint};
use crate::engine::runtime::node_state::Look;
use crate::plan::Method;
use crate::plan::facts::TableName;
use crate::run::{Answer, Extent, Goal, Rotation, Seen, State};

#[derive(Default)]
pub(crate) struct Surveyor {
    pub(crate) rows: RowChecks,
    /// The tables for which a change by somebody else was already reported.
    changed: BTreeSet<TableName>,
}

impl Surveyor {
    /// Reads the state and schema of every node and, for a roll, of every balancer.
    pub(crate) fn survey<'a>(
        &'a mut self,
        cx: &'a mut Context<'_>,
        turns: &'a mut Turns,
        state: &'a State,
    ) -> LocalBoxFuture<'a, Answer> {
        Box::pin(async move {
            let started = Instant::now();
            // A run that was resumed may find its statement still running.
            if let Some(sent) = &state.in_flight {
                turns.keep_drained(&cx.nodes, &mut cx.run, sent.node).await;
            }
            let statements = cx.pass.statements();
            let mut objects = affected_objects(&statements);
            // An index build that a killed run has left makes its node busy.
            let index_builds = cx.plan.index_builds(state.pass);
            objects.tables.extend(index_builds.iter().map(|(table, _)| table.shadow()));
            let mut looks = look_at_nodes(cx, &objects).await;
            if let Some(away) = state.nodes.iter().position(|node| !node.in_service()) {
                match &looks[away] {
                    Err(_) => turns.rejoin.watch_node(&mut cx.nodes, &cx.run.reporter, away).await,
                    Ok(look) if look.is_stuck_desynced() && state.nodes[away].desynced => {
                        turns.catch_up(&mut cx.nodes, &mut cx.run, &mut cx.timings, away).await;
                        looks = look_at_nodes(cx, &objects).await;
                    }
                    Ok(_) => {}
                }
            }
            let mut lagging = vec![None; looks.len()];
            let differ = |looks: &[Result<Look, ClusterError>]| {
                let mut schemas = looks.iter().flatten().map(|look| &look.schema);
                schemas.next().is_some_and(|first| schemas.any(|other| other != first))
            };
            // Wait briefly for replicated DDL, such as on the journal's tables: it was quick on one node, so it is on the others.
            let mut wait = cx.nodes.wait_for("the nodes to apply DDL", CATCH_UP_TIMEOUT);
            let is_toi = cx.plan.passes.get(state.pass).is_some_and(|pass| pass.method == Method::Toi);
            // Also, a statement stays in the process list for a moment after it was answered.
            let applying =
                |look: &Look| look.busy.as_ref().is_some_and(|busy| busy.applied || is_toi && state.method.sent());
            while looks.iter().flatten().any(applying) && wait.pause(POLL).await.is_ok() {
                looks = look_at_nodes(cx, &objects).await;
            }
            let untouched = state.all_hold(0);
            if (state.method.sent() || untouched) && differ(&looks) {
                // Wait for the appliers, so that a slow node is not mistaken for one that ignored the statement or differs.
                lagging = wait_for_appliers(&mut cx.nodes).await;
                looks = look_at_nodes(cx, &objects).await;
            }
            // The plan checked the rows for the first pass; later passes meet rows that were not checked.
            let under_way = state.method.sent() || state.in_flight.is_some();
            let begins = state.pass > 0 && state.goal == Goal::Forward && untouched && !under_way;
            // Skip the slow row checks while a drained node waits: they ran before its drain.
            let emptied = state.nodes.iter().any(|node| node.place == Rotation::Out && !node.desynced);
            if state.method.window().is_there() && !emptied || begins {
                if begins && cx.pass.statements().iter().any(|one| one.conversion_window().is_some()) {
                    // A row that is yet to be replayed may not fit the new type. The pass replays again, and reports a stop.
                    let _ = Box::pin(catch_up(cx, false)).await;
                }
                self.rows.collect(cx, state, &mut looks).await;
            }
            // Skip the drift check once a copy has begun, because the copy has a watch of its own on the table.
            if begins && !state.method.copy().is_there() {
                check_definitions(&mut cx.nodes, cx.pass, &cx.run.reporter, &mut self.changed, &mut looks).await;
            }
            if state.goal == Goal::Forward
                && !untouched
                && let Some(fault) = ColumnWatch::of(cx, state.in_flight.as_ref().map(|sent| sent.node)).look().await
            {
                looks.iter_mut().flatten().for_each(|look| look.obstacle = Some(fault.text.clone()));
            }
            let setting = conversion_window::needed_conversions(cx.pass);
            let mut seen: Vec<Seen> =
                looks.iter().map(|look| seen_of(&cx.nodes, look, &looks, setting.as_deref())).collect();
            if let Some(setting) = setting.filter(|_| state.method.window().is_there()) {
                for (node, it) in cx.nodes.all.iter().zip(&mut seen) {
                    it.unreachable
                        .iter_mut()
                        .for_each(|why| why.push_str(&conversion_window::restart_advice(&node.name, &setting)));
                }
            }
            for (it, why) in seen.iter_mut().zip(lagging) {
                it.busy = it.busy.take().or(why);
            }
            for (node, it) in cx.nodes.all.iter().zip(&mut seen) {
                it.remembered = turns.out.contains_key(&node.name);
            }
            if state.method.copy().is_there() {
                for (node, it) in seen.iter_mut().enumerate().filter(|(_, it)| it.unreachable.is_none()) {
                    if let Err(error) = look_at_copy(cx, state, node, it).await {
                        it.unreachable = Some(error.to_string());
                    }
                }
            }
            if state.method.guards().is_there() {
                for (node, it) in seen.iter_mut().enumerate().filter(|(_, it)| it.unreachable.is_none()) {
                    match guards::has_shared_and_local_guards(&mut cx.nodes, cx.pass, node).await {
                        Ok((guarded, has_local_guards)) => {
                            (it.guarded, it.has_local_guards) = (guarded, has_local_guards)
                        }
                        Err(error) => it.unreachable = Some(error.to_string()),
                    }
                }
            }
            let rolls = cx.plan.passes.get(state.pass).is_some_and(|pass| pass.method == Method::Rsu);
            let differ = seen.windows(2).any(|pair| pair[0].schema != pair[1].schema);
            let builds = state.method.copy() == Extent::Whole && seen.iter().any(|it| it.indexed < index_builds.len());
            if rolls || builds || differ || state.nodes.iter().any(|node| !node.in_service()) {
                look_at_balancers(cx, turns, &mut seen).await;
            }
            let took = started.elapsed();
            cx.timings.seconds.survey += took.as_secs_f64();
            Answer::Survey { seen, millis: u64::try_from(took.as_millis()).unwrap_or(u64::MAX) }
        })
    }
}

/// Finds out how far the copy of the pass has come on a node.
async fn look_at_copy(cx: &mut Context<'_>, state: &State, node: usize, seen: &mut Seen) -> Result<(), ClusterError> {
    // No swap happens during a node's turn, and the journal may not be readable there.
    if state.nodes.iter().all(|node| node.in_service()) {
        seen.swapped = copy::is_swapped(cx, node).await?;
    }
    if seen.busy.is_some() {
        return Ok(());
    }
    for (table, late) in cx.plan.index_builds(state.pass) {
        const INDEX_EXISTS_QUERY: &str =
            "SELECT 1 FROM information_schema.statistics WHERE table_schema = ? AND table_name = ? AND index_name = ?";
        let shadow = table.shadow();
        // One statement builds all of them.
        if cx
            .nodes
            .observer(node)
            .await?
            .query_with(INDEX_EXISTS_QUERY, (&shadow.database, &shadow.table, &late.names[0]))
            .await?
            .is_empty()
        {
            break;
        }
        seen.indexed += 1;
    }
    Ok(())
}

fn seen_of(
    nodes: &Nodes,
    look: &Result<Look, ClusterError>,
    all: &[Result<Look, ClusterError>],
    setting: Option<&str>,
) -> Seen {
    let look = match look {
        Ok(look) => look,
        Err(error) => {
            let hint = error.hint().map_or(String::new(), |hint| format!(" {hint}"));
            return Seen { unreachable: Some(format!("{error}{hint}")), ..Seen::default() };
        }
    };
    let it = &look.provider;
    let together = all.iter().flatten().all(|other| other.provider.cluster_uuid == it.cluster_uuid);
    let size = u64::try_from(nodes.len()).unwrap_or(u64::MAX);
    Seen {
        unreachable: None,
        primary: it.primary && it.ready,
        complete: together && it.cluster_size >= size,
        unsettled: None,
        synced: it.state == 4,
        desync: it.desync,
        has_read_only: it.has_read_only,
        serving: true,
        remembered: false,
        busy: look.busy.as_ref().map(|busy| busy.text.clone()).or_else(|| {
            (it.osu_method != "TOI").then(|| {
                format!("the global wsrep_OSU_method is {}: every DDL there would stay on that node.", it.osu_method)
            })
        }),
        schema: Some(look.schema.clone()),
        conversions: Some(it.conversions.clone()),
        windowed: setting.is_some_and(|setting| same_conversions(setting, &it.conversions)),
        guarded: false,
        has_local_guards: false,
        obstacle: look.obstacle.clone(),
        swapped: false,
        indexed: 0,
    }
}

async fn look_at_balancers(cx: &mut Context<'_>, turns: &mut Turns, seen: &mut [Seen]) {
    if cx.run.fleet.labels().next().is_none() {
        // Without a balancer, a node counts as out of rotation from its drain until it is admitted.
        return seen.iter_mut().for_each(|it| it.serving = !it.remembered);
    }
    for (label, view) in cx.run.fleet.observe_with_retries().await {
        match view {
            Ok(view) => {
                for (node, it) in cx.nodes.all.iter().zip(seen.iter_mut()) {
                    it.serving &= view.node(&node.name).is_some_and(|node| node.standing.is_usable());
                }
            }
            Err(error) => {
                for it in seen.iter_mut() {
                    it.unreachable.get_or_insert(format!(
                        "the balancer {label} does not say where the nodes are: {}",
                        error.message
                    ));
                }
            }
        }
    }
    for (node, it) in seen.iter_mut().enumerate().filter(|(_, it)| !it.serving) {
        it.serving = turns.admit_again(&mut cx.nodes, cx.plan, &mut cx.run, node).await;
    }
}

/// Reads the fingerprint of the pass's objects on one node.
pub(crate) async fn read_fingerprint(nodes: &mut Nodes, pass: CurrentPass<'_>, node: usize) -> Answer {
    let objects = affected_objects(&pass.statements());
    let read = match nodes.observer(node).await {
        Ok(observer) => fingerprint(observer, &objects).await,
        Err(error) => Err(error),
    };
    match read {
        Ok(schema) => Answer::Fingerprint(schema),
        Err(error) => Answer::Unsure(error.to_string()),
    }
}
