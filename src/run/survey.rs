//! Updates the state from a survey. What is observed overrides what the journal remembers.

use super::rollback::check_rollback;
use super::state::{Problem, SentStatement};
use super::survey_verdict::{can_return, check_enough_stay_serving, check_node_health};
use super::{Direction, Fault, FaultKind, Goal, Rotation, RunPlan, Seen, State};
use crate::text::shell_word;

/// Applies a survey to the state. Afterwards the run goes on, surveys again after a pause, or has a fault and a new goal.
pub(super) fn apply_survey(plan: &RunPlan, state: &mut State, seen: &[Seen]) {
    state.now.sound = false;
    if seen.len() != state.nodes.len() {
        state.record_fault(Fault::new(FaultKind::Unobservable, "The survey does not cover every node of the plan."));
        state.now.stuck = true;
        return;
    }
    update_rotation_and_desync(state, seen);
    state.update(|method, state| method.observe(state, seen));
    let patience = u64::try_from(plan.patience.as_millis()).unwrap_or(u64::MAX);
    if let Some(sent) = &state.in_flight
        && let Some(what) = &seen[sent.node].busy
    {
        let text = format!("On node {}, {what}", plan.nodes[sent.node]);
        await_or_kill_orphan(state, text, patience);
        return;
    }
    let problem = check_node_health(plan, state, state.goal, seen)
        .and_then(|()| infer_applied_statements(plan, state, seen))
        .and_then(|()| check_enough_stay_serving(plan, state, seen));
    let Err(mut problem) = problem else {
        state.now.surveyed = true;
        state.now.waited = 0;
        state.now.sound = check_node_health(plan, state, Goal::Forward, seen).is_ok();
        return;
    };
    if problem.transient && returns_first(plan, state, seen) {
        state.now.surveyed = true;
        return;
    }
    if is_writer_needed(state, seen) {
        problem.fault.text += " No other node takes writes, so they were rejected until the drained node was back.";
        return give_up(plan, state, seen, problem);
    }
    // A node that this run has out of rotation is waited for even when the run is to stop: it alone can be put back into service.
    let worth = state.goal != Goal::Stop || state.node_out_of_service().is_some();
    // Until something has changed, a missing node refuses the run at once. A node that is only busy with a statement is waited
    // for.
    let begun = state.touched || seen.iter().any(|it| it.busy.is_some());
    if problem.transient && begun && state.now.waited < patience && worth {
        state.now.pause = Some(problem.fault.text);
        return;
    }
    give_up(plan, state, seen, problem);
}

/// Whether the drained node is the only one that could take writes, and is free to return. The run must not wait then.
fn is_writer_needed(state: &State, seen: &[Seen]) -> bool {
    let Some(away) = state.node_out_of_service() else { return false };
    let takes_writes = |(node, it): (usize, &Seen)| node != away && it.unreachable.is_none() && !it.has_read_only;
    state.goal != Goal::Stop
        && state.in_flight.is_none()
        && can_return(&seen[away])
        && !seen[away].has_read_only
        && seen.iter().any(|it| it.has_read_only)
        && !seen.iter().enumerate().any(takes_writes)
}

/// Whether the drained node has reached the goal and is healthy. It then returns to service before the run waits for other nodes.
fn returns_first(plan: &RunPlan, state: &mut State, seen: &[Seen]) -> bool {
    let (Some(node), Some(pass)) = (state.node_out_of_service(), plan.passes.get(state.pass)) else { return false };
    state.goal != Goal::Stop
        && state.in_flight.is_none()
        && check_node_health(plan, state, Goal::Stop, seen).is_ok()
        && infer_applied_on_drained_node(plan, state, seen, None).is_ok()
        && state.due_on(pass, node).is_none()
}

/// Handles an RSU statement that still runs after its session was lost. The run waits for it without limit, as for any other. A
/// run that is stopping kills it instead, and waits only for `patience`.
fn await_or_kill_orphan(state: &mut State, text: String, patience: u64) {
    if state.goal != Goal::Stop {
        state.now.waited = 0;
        state.now.pause = Some(format!("{text} This run sent it and waits for it."));
    } else if state.now.waited < patience {
        state.now.surveyed = true;
    } else {
        state.record_fault(Fault::new(FaultKind::Failed, format!("{text} It was killed but still runs.")));
        state.now.stuck = true;
    }
}

/// Stops the run for a problem that waiting has not solved.
fn give_up(plan: &RunPlan, state: &mut State, seen: &[Seen], mut problem: Problem) {
    let mut missing = seen.iter().zip(&plan.nodes).filter(|(it, _)| it.unreachable.is_some() || !it.primary);
    if let (Some((_, name)), None, true) = (missing.next(), missing.next(), state.touched && seen.len() > 1) {
        problem.fault.text += &format!(
            " If {name} does not come back, `schema resume --gone-node {}` ends the run without it.",
            shell_word(name)
        );
    }
    let away = state.node_out_of_service();
    if let Some(node) = away {
        if problem.fault.kind == FaultKind::Unknown {
            // The unknown schema may be another node's. The drained node returns to service if, and only if, its own schema is
            // verified.
            state.nodes[node].compared = false;
        }
        state.now.stuck = !can_return(&seen[node]);
    }
    state.stop_for(problem.fault);
    state.now.surveyed = true;
}

/// Corrects each node's rotation and desync state from the survey.
fn update_rotation_and_desync(state: &mut State, seen: &[Seen]) {
    for (node, it) in state.nodes.iter_mut().zip(seen) {
        if it.unreachable.is_some() {
            continue;
        }
        if node.desynced && !it.desync {
            node.desynced = false;
        }
        if node.place != Rotation::Serving && it.serving {
            // The node never left, or somebody put it back; it is drained again if need be. Its saved balancer settings are
            // restored anyway.
            node.place = if it.remembered { Rotation::Leaving } else { Rotation::Serving };
        }
    }
}

/// Works out from the fingerprints how many statements each node holds.
fn infer_applied_statements(plan: &RunPlan, state: &mut State, seen: &[Seen]) -> Result<(), Problem> {
    let Some(pass) = plan.passes.get(state.pass) else { return Ok(()) };
    // No statement runs any more (a node that is busy does not get here), and the schemas tell the rest.
    let was_in_flight = state.in_flight.take_if(|sent| seen[sent.node].unreachable.is_none());
    if let Some(sent) = &was_in_flight {
        state.nodes[sent.node].compared = false;
    }
    let mut read = Vec::new();
    for (number, it) in seen.iter().enumerate() {
        match &it.schema {
            Some(schema) => read.push(schema.clone()),
            None if state.goal == Goal::Stop && it.unreachable.is_some() => {
                return infer_applied_on_drained_node(plan, state, seen, was_in_flight.as_ref());
            }
            None => {
                return Err(Problem {
                    fault: Fault::new(
                        FaultKind::Unobservable,
                        format!("The schema of node {} could not be read.", plan.nodes[number]),
                    ),
                    transient: true,
                });
            }
        }
    }
    if state.chain[0].is_none() && state.all_hold(0) {
        if let Some(other) = read.iter().position(|schema| *schema != read[0]) {
            return Err(Problem {
                fault: Fault::new(
                    FaultKind::Refused,
                    format!(
                        "Nodes {} and {} differ before the change: `schema verify` shows where, and the DDL that \
                         repairs it.",
                        plan.nodes[0], plan.nodes[other]
                    ),
                ),
                transient: false,
            });
        }
        state.chain[0] = Some(read[0].clone());
    }
    state.update(|method, state| method.read(state, pass, seen, &read))?;
    rebase_chain_on_foreign_ddl(state, &read, was_in_flight.as_ref().map(|sent| sent.node));
    // Take first the node whose statement has just ended: its fingerprint may add a new entry to the chain.
    let first = was_in_flight.as_ref().map(|sent| sent.node);
    for number in first.into_iter().chain((0..read.len()).filter(|number| Some(*number) != first)) {
        place_in_chain(plan, state, number, &read[number], was_in_flight.as_ref())?;
    }
    state.update(|method, state| method.counted(state, pass))?;
    check_rollback(plan, state)
}

/// Works out the statements of the drained node alone, for when it must return although not every node can be checked.
fn infer_applied_on_drained_node(
    plan: &RunPlan,
    state: &mut State,
    seen: &[Seen],
    was_in_flight: Option<&SentStatement>,
) -> Result<(), Problem> {
    let Some(node) = state.node_out_of_service() else { return Ok(()) };
    match &seen[node].schema {
        Some(schema) => place_in_chain(plan, state, node, schema, was_in_flight),
        None => Ok(()),
    }
}

/// Updates the chain of fingerprints after somebody else's DDL has reached every node in the middle of this pass. The sign is
/// that nodes with equally many statements still agree, and that several of them, or all, have an unknown fingerprint. One
/// changed node is not enough. `was_in_flight`, the node whose statement has just ended, is ignored: what it holds is not known yet.
fn rebase_chain_on_foreign_ddl(state: &mut State, read: &[String], was_in_flight: Option<usize>) {
    let mut chain = state.chain.clone();
    let mut changed = vec![0; chain.len()];
    let mut seen: Vec<Option<&String>> = vec![None; chain.len()];
    for (_, (node, schema)) in
        state.nodes.iter().zip(read).enumerate().filter(|(number, _)| Some(*number) != was_in_flight)
    {
        if seen[node.done].is_some_and(|other| other != schema) {
            return;
        }
        seen[node.done] = Some(schema);
        if state.chain[node.done].as_ref() != Some(schema) {
            if state.chain.iter().flatten().any(|known| known == schema) {
                // A known fingerprint is no outside change: it comes from a state transfer, or from a statement whose answer was
                // lost.
                return;
            }
            changed[node.done] += 1;
            chain[node.done] = Some(schema.clone());
        }
    }
    let others = state.nodes.len() - usize::from(was_in_flight.is_some());
    let all = changed.iter().sum::<usize>() == others && others > 1;
    if all || changed.iter().any(|count| *count > 1) {
        // Forget the fingerprints that no node has now, because they predate the outside change.
        for (known, seen) in chain.iter_mut().zip(&seen) {
            if seen.is_none() {
                *known = None;
            }
        }
        state.chain = chain;
    }
}

/// Finds the number of statements that a node's schema holds. `was_in_flight` is the statement that has just come to its end.
fn place_in_chain(
    plan: &RunPlan,
    state: &mut State,
    number: usize,
    schema: &str,
    was_in_flight: Option<&SentStatement>,
) -> Result<(), Problem> {
    let done = state.nodes[number].done;
    let fits = |count: &usize| state.chain[*count].as_deref() == Some(schema);
    if fits(&done) {
        return Ok(());
    }
    if let Some(found) = (0..state.chain.len()).find(fits) {
        // A state transfer has changed the node, or the statement's answer was lost.
        state.nodes[number].done = found;
        return Ok(());
    }
    let was_sent = was_in_flight
        .is_some_and(|sent| sent.node == number && sent.direction == Direction::Forward && sent.statement == done);
    // An index build changes only the shadow table, which has no part in the fingerprint.
    if was_sent && !state.method.copy().is_there() && state.chain.get(done + 1).is_some_and(Option::is_none) {
        // The first node's statement finished unobserved, so its fingerprint becomes the expected one.
        state.chain[done + 1] = Some(schema.to_owned());
        state.nodes[number].done = done + 1;
        return Ok(());
    }
    if state.chain[done].is_none() && !state.nodes[number].compared {
        // The statement finished but its result was never read, so this fingerprint becomes the expected one.
        state.chain[done] = Some(schema.to_owned());
        return Ok(());
    }
    Err(Problem::unknown(format!("The schema on node {} is neither the old nor the new one.", plan.nodes[number])))
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::plan::Method;
    use crate::run::plan::{RunPass, RunStatement};
    use crate::run::rollback::{count_traceless_as_undone, roll_back_or_stop};

    /// One statement on one node.
    fn plan(repeatable: bool, patience: Duration) -> RunPlan {
        let statement = RunStatement {
            index: 1,
            invertible: false,
            must_show: false,
            repeatable,
            rollable: true,
            divided: false,
            name: String::new(),
        };
        let pass = RunPass {
            in_service: false,
            batch: 0,
            index_builds: 0,
            method: Method::Toi,
            statements: vec![statement],
            window: false,
            guards: false,
            needs_local_guards: false,
        };
        RunPlan { passes: vec![pass], nodes: vec!["n1".to_owned()], writer: None, min_serving: 0, patience }
    }

    #[test]
    fn rows_that_went_are_not_back_because_no_definition_shows_them() {
        // OPTIMIZE, and TRUNCATE.
        for (repeatable, done, goal) in [(true, 0, Goal::Back), (false, 1, Goal::Stop)] {
            let plan = plan(repeatable, Duration::ZERO);
            let mut state = State::fresh(&plan);
            state.chain = vec![Some("same".to_owned()); 2];
            state.nodes[0].done = 1;
            count_traceless_as_undone(&plan, &mut state);
            assert_eq!((state.nodes[0].done, roll_back_or_stop(&plan, &state)), (done, goal));
        }
    }

    #[test]
    fn somebody_elses_column_is_known_on_a_node_whose_statement_ended_unseen() {
        let of = |schema: &str| Seen { schema: Some(schema.to_owned()), ..Seen::default() };
        let mut plan = plan(true, Duration::ZERO);
        plan.passes[0].method = Method::Rsu;
        plan.nodes = vec!["n1".to_owned(), "n2".to_owned(), "n3".to_owned()];
        // The first node has it or not; the second one's statement has ended, or was lost.
        for (first, second) in [(0, "old+x"), (0, "new+x"), (1, "old+x"), (1, "new+x")] {
            let mut state = State::fresh(&plan);
            state.chain = vec![Some("old".to_owned()), (first == 1).then(|| "new".to_owned())];
            state.nodes[0].done = first;
            state.in_flight = Some(SentStatement { node: 1, statement: 0, direction: Direction::Forward });
            let seen = [of(if first == 1 { "new+x" } else { "old+x" }), of(second), of("old+x")];
            infer_applied_statements(&plan, &mut state, &seen).unwrap();
            assert_eq!(state.nodes[1].done, usize::from(second == "new+x"), "{first} {second}");
        }
    }

    #[test]
    fn a_node_that_has_its_statement_comes_home_before_the_others_are_waited_for() {
        let mut plan = plan(true, Duration::from_secs(60));
        plan.passes[0].method = Method::Rsu;
        plan.nodes = vec!["n1".to_owned(), "n2".to_owned()];
        let gone = Seen { unreachable: Some("It does not answer.".to_owned()), ..Seen::default() };
        for (done, schema) in [(0, "old"), (1, "new")] {
            let ours = Seen { primary: true, desync: true, schema: Some(schema.to_owned()), ..Seen::default() };
            let mut state = State::fresh(&plan);
            state.touched = true;
            state.chain = vec![Some("old".to_owned()), Some("new".to_owned())];
            let here = &mut state.nodes[0];
            (here.place, here.desynced, here.done, here.compared) = (Rotation::Out, true, done, true);
            apply_survey(&plan, &mut state, &[ours, gone.clone()]);
            assert_eq!((state.now.surveyed, state.now.pause.is_some()), (done == 1, done == 0));
        }
    }

    #[test]
    fn a_run_that_begins_waits_for_a_node_that_catches_up_and_not_for_one_that_is_gone() {
        let plan = plan(true, Duration::from_secs(60));
        let seen = Seen { primary: true, complete: true, synced: true, serving: true, ..Seen::default() };
        let busy = Seen { busy: Some("write sets are to be applied.".to_owned()), ..seen.clone() };
        let gone = Seen { unreachable: Some("It does not answer.".to_owned()), ..Seen::default() };
        for (seen, waits) in [(busy, true), (gone, false)] {
            let mut state = State::fresh(&plan);
            apply_survey(&plan, &mut state, &[seen]);
            assert_eq!((state.now.pause.is_some(), state.fault.is_some()), (waits, !waits));
        }
    }

    #[test]
    fn a_drained_writer_waits_for_no_node_if_nobody_takes_its_writes() {
        let plan =
            RunPlan { nodes: ["n1", "n2", "n3"].map(str::to_owned).into(), ..plan(true, Duration::from_secs(60)) };
        let healthy = Seen { primary: true, synced: true, ..Seen::default() };
        let gone = Seen { unreachable: Some("It does not answer.".to_owned()), ..Seen::default() };
        for has_read_only in [false, true] {
            let mut state = State::fresh(&plan);
            (state.touched, state.nodes[0].place) = (true, Rotation::Leaving);
            apply_survey(
                &plan,
                &mut state,
                &[healthy.clone(), gone.clone(), Seen { has_read_only, ..healthy.clone() }],
            );
            assert_eq!((state.goal == Goal::Stop, state.now.pause.is_none()), (has_read_only, has_read_only));
        }
    }
}
