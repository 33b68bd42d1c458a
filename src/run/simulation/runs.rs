//! Runs that are killed at every step, with every sort of answer, and taken over.

use super::*;

proptest! {
    #![proptest_config(proptest_cases(2000))]

    /// Killed any number of times, at any step: one `resume` without further mishap completes the run.
    #[test]
    fn resume_completes(shape in shapes(), mishaps in proptest::collection::vec(proptest::collection::vec(luck(), 0..60), 1..4)) {
        let plan = plan(&shape, true);
        let mut cluster = cluster_of(&shape);
        cluster.window_needed = shape.iter().any(|(_, _, window)| *window) && shape.len() == 1;
        cluster.guards_needed = cluster.window_needed;
        let mut journal = State::fresh(&plan);
        let mut ending = None;
        for (number, mishaps) in mishaps.into_iter().enumerate() {
            let state = if number == 0 { journal.clone() } else { journal.clone().taken_over(Goal::Forward) };
            let mut machine = Machine::new(plan.clone(), state);
            let exit = process(&mut machine, &mut cluster, &mut mishaps.into_iter(), &mut journal);
            if let Exit::Ended(end) = exit
                && (end.outcome.is_final() || end.outcome == Outcome::Unknown)
            {
                ending = Some(end);
                break;
            }
        }
        let ending = ending.unwrap_or_else(|| {
            let mut machine = Machine::new(plan.clone(), journal.clone().taken_over(Goal::Forward));
            end_of(process(&mut machine, &mut cluster, &mut std::iter::empty(), &mut journal))
        });
        match ending.outcome {
            Outcome::Done => prop_assert_eq!(cluster.common_schema(), Some(total(&plan))),
            Outcome::Undone | Outcome::Refused => prop_assert_eq!(cluster.common_schema(), Some(0)),
            other => prop_assert!(false, "{:?}: {:?} {:?}", other, ending, cluster),
        }
        prop_assert!(cluster.is_back_to_normal(), "{:?} {:?}", ending, cluster);
        prop_assert!(ending.left.is_empty());
        prop_assert!(!cluster.lost_rows && !cluster.overdrained);
        prop_assert!(cluster.nodes.iter().all(|node| node.conversions.is_empty() && !node.guarded && !node.has_local_guards));
    }

    /// A batch that is killed, stopped or cut short anywhere: the journal never claims more or less than has run, and `resume` ends it.
    #[test]
    fn a_batch_is_counted_and_completed(length in 2usize..6, mishaps in proptest::collection::vec(luck(), 0..12)) {
        let shape = vec![(Method::Toi, 1, false); length + 1];
        let (mut plan, mut cluster) = (plan(&shape, true), cluster_of(&shape));
        plan.passes[0].batch = length;
        let mut journal = State::fresh(&plan);
        let mut machine = Machine::new(plan.clone(), journal.clone());
        let exit = process(&mut machine, &mut cluster, &mut mishaps.into_iter(), &mut journal);
        for result in journal.results(&plan) {
            let has_run = result.index <= cluster.nodes[0].schema;
            prop_assert_ne!(result.state, if has_run { StatementState::NotRun } else { StatementState::Applied });
        }
        if !matches!(exit, Exit::Ended(end) if end.outcome == Outcome::Done) {
            let mut machine = Machine::new(plan.clone(), journal.clone().taken_over(Goal::Forward));
            let ending = end_of(process(&mut machine, &mut cluster, &mut std::iter::empty(), &mut journal));
            prop_assert_eq!(ending.outcome, Outcome::Done, "{:?}", ending);
        }
        prop_assert_eq!(cluster.common_schema(), Some(length + 1));
    }

    /// Somebody else changes the table on all nodes in the middle of a roll: it goes on, or is resumed.
    #[test]
    fn strangers_are_survived(statements in 1usize..4, mishaps in proptest::collection::vec(luck_with_strangers(), 0..60)) {
        let plan = plan(&[(Method::Rsu, statements, false)], true);
        let mut cluster = Cluster::new(3);
        let mut journal = State::fresh(&plan);
        let mut machine = Machine::new(plan.clone(), journal.clone());
        let done = match process(&mut machine, &mut cluster, &mut mishaps.into_iter(), &mut journal) {
            Exit::Ended(ending) => ending.outcome == Outcome::Done,
            Exit::Died => false,
        };
        if !done {
            let mut machine = Machine::new(plan.clone(), journal.clone().taken_over(Goal::Forward));
            let ending = end_of(process(&mut machine, &mut cluster, &mut std::iter::empty(), &mut journal));
            prop_assert_eq!(ending.outcome, Outcome::Done, "{:?} {:?}", ending, cluster);
        }
        prop_assert!(cluster.is_back_to_normal());
        prop_assert_eq!(cluster.common_schema(), Some(statements));
    }

    /// Killed anywhere: one `abort` ends the pass as it was before.
    #[test]
    fn abort_ends_safely(shape in shapes(), mishaps in proptest::collection::vec(luck(), 0..60)) {
        let plan = plan(&shape, true);
        let mut cluster = cluster_of(&shape);
        let mut journal = State::fresh(&plan);
        let mut machine = Machine::new(plan.clone(), journal.clone());
        let exit = process(&mut machine, &mut cluster, &mut mishaps.into_iter(), &mut journal);
        if let Exit::Ended(end) = exit
            && end.outcome != Outcome::Resumable
        {
            prop_assert!(end.outcome.is_final() && cluster.is_back_to_normal() && cluster.common_schema().is_some());
            return Ok(());
        }
        let mut machine = Machine::new(plan.clone(), journal.clone().taken_over(Goal::Back));
        let ending = end_of(process(&mut machine, &mut cluster, &mut std::iter::empty(), &mut journal));
        // What was written since a swap is not in the old table, so a swap is not undone.
        let swapped = shape.iter().any(|(method, ..)| method.swaps()) && cluster.common_schema() > Some(0);
        let ended = matches!(ending.outcome, Outcome::RolledBack | Outcome::Done);
        prop_assert!(ended || (swapped && ending.outcome == Outcome::Resumable), "{:?} {:?}", ending, cluster);
        prop_assert!(cluster.is_back_to_normal() && !cluster.lost_rows, "{:?}", cluster);
        prop_assert!(cluster.common_schema().is_some(), "{:?}", cluster);
    }

    /// A statement that fails on some node because of its data: undone where it can be, safe everywhere.
    #[test]
    fn failing_ddl(statements in 1usize..4, bad_node in 0usize..3, bad in 0usize..3, invertible in any::<bool>(), mishaps in proptest::collection::vec(luck(), 0..40)) {
        let bad = bad % statements;
        let plan = plan(&[(Method::Rsu, statements, false)], invertible);
        let mut cluster = Cluster::new(3);
        cluster.bad = Some((bad_node, bad));
        let mut journal = State::fresh(&plan);
        let mut machine = Machine::new(plan.clone(), journal.clone());
        let died = match process(&mut machine, &mut cluster, &mut mishaps.into_iter(), &mut journal) {
            Exit::Ended(ending) => !ending.outcome.is_final(),
            Exit::Died => true,
        };
        if died {
            let mut machine = Machine::new(plan.clone(), journal.clone().taken_over(Goal::Forward));
            let ending = end_of(process(&mut machine, &mut cluster, &mut std::iter::empty(), &mut journal));
            let expected = if invertible || cluster.common_schema() == Some(0) { Outcome::Undone } else { Outcome::Resumable };
            prop_assert_eq!(ending.outcome, expected, "{:?}", cluster);
        }
        prop_assert!(cluster.is_back_to_normal(), "{:?}", cluster);
        if invertible {
            prop_assert_eq!(cluster.common_schema(), Some(0));
        }
    }
}

#[test]
fn a_node_that_ignored_a_toi_statement_is_repaired_by_rsu() {
    let plan = plan(&[(Method::Toi, 1, false)], true);
    let mut cluster = Cluster::new(3);
    cluster.deaf = Some(1);
    let (ending, _) = run(&plan, &mut cluster);
    assert_eq!((ending.outcome, cluster.common_schema()), (Outcome::Done, Some(1)));
}

#[test]
fn a_toi_statement_that_fails_everywhere_leaves_nothing() {
    let plan = plan(&[(Method::Toi, 1, false)], false);
    let mut cluster = Cluster::new(3);
    cluster.bad = Some((0, 0));
    let (ending, _) = run(&plan, &mut cluster);
    assert_eq!((ending.outcome, cluster.common_schema()), (Outcome::Undone, Some(0)));
}

#[test]
fn the_last_serving_nodes_are_never_drained() {
    let mut plan = plan(&[(Method::Rsu, 1, false)], true);
    plan.min_serving = 3;
    let (ending, state) = run(&plan, &mut Cluster::new(3));
    assert_eq!(ending.outcome, Outcome::Refused);
    assert!(!state.touched);
}

/// Runs a roll whose preflight number `at`, counted from 0, refuses to take the node out.
fn refused_before_node(at: usize, window: bool) -> (Ending, Cluster) {
    let plan = plan(&[(Method::Rsu, 2, window)], true);
    let mut cluster = Cluster::new(3);
    let mut machine = Machine::new(plan.clone(), State::fresh(&plan));
    let mut effects = machine.step(Input::Start);
    let mut seen = 0;
    loop {
        match effects.pop() {
            Some(Effect::Do(command)) => {
                let is_look = matches!(command.action, Action::Preflight { .. });
                let answer = cluster.act(&command.action, 0, false, is_look && seen == at, false);
                seen += usize::from(is_look);
                effects = machine.step(Input::Answer(command.id, answer));
            }
            Some(Effect::End(ending)) => return (ending, cluster),
            other => panic!("{other:?}"),
        }
    }
}

#[test]
fn a_node_that_cannot_be_spared_stays() {
    for (at, window, outcome, done) in [
        (0, false, Outcome::Refused, [0, 0, 0]),
        // The window was opened, and is closed again.
        (0, true, Outcome::Undone, [0, 0, 0]),
        (1, false, Outcome::Resumable, [2, 0, 0]),
        (2, true, Outcome::Resumable, [2, 2, 0]),
    ] {
        let (ending, cluster) = refused_before_node(at, window);
        assert_eq!(ending.outcome, outcome, "{ending:?}");
        assert!(ending.text.contains("no majority") && cluster.is_back_to_normal(), "{ending:?}");
        let schemas: Vec<usize> = cluster.nodes.iter().map(|node| node.schema).collect();
        assert_eq!(schemas, done);
        // While schemas are mixed rows must be able to cross.
        assert_eq!(cluster.nodes[0].conversions.is_empty(), !window || at == 0);
    }
}

#[test]
fn a_node_away_by_someone_else_is_a_refusal() {
    let plan = plan(&[(Method::Rsu, 1, false)], true);
    for spoil in [|node: &mut SimNode| node.serving = false, |node: &mut SimNode| node.desync = true] {
        let mut cluster = Cluster::new(3);
        spoil(&mut cluster.nodes[2]);
        assert_eq!(run(&plan, &mut cluster).0.outcome, Outcome::Refused);
    }
}

#[test]
fn a_process_that_has_lost_the_lease_does_not_say_what_is_left() {
    let plan = plan(&[(Method::Rsu, 1, false)], true);
    let mut state = State::fresh(&plan);
    (state.touched, state.nodes[0].done) = (true, 1);
    let mut machine = Machine::new(plan, state);
    machine.step(Input::Start);
    let effects = machine.step(Input::LeaseLost("taken".into()));
    let [Effect::End(ending)] = &effects[..] else { panic!("{effects:?}") };
    assert_eq!((ending.outcome, ending.way_on), (Outcome::Resumable, crate::run::WayOn::Look));
    assert!(ending.statements.is_empty() && ending.left.concat().contains("cannot know"), "{ending:?}");
}

#[test]
fn a_lost_lease_stops_everything_at_once() {
    let plan = plan(&[(Method::Rsu, 1, false)], true);
    let mut machine = Machine::new(plan.clone(), State::fresh(&plan));
    let effects = machine.step(Input::Start);
    assert!(matches!(effects[..], [Effect::Do(_)]));
    assert!(matches!(machine.step(Input::LeaseLost("taken".into()))[..], [Effect::End(_)]));
    assert!(machine.step(Input::Answer(1, Answer::Done)).is_empty());
}

#[test]
fn no_step_repeats_without_a_limit() {
    let shape = [(Method::Rsu, 1, true)];
    let mut cluster = Cluster { forgetful: true, ..cluster_of(&shape) };
    let (ending, _) = run(&plan(&shape, true), &mut cluster);
    assert_eq!(ending.outcome, Outcome::Undone, "{ending:?}");
    assert!(ending.text.contains("`drain` for node n1 was taken 25 times"), "{ending:?}");
    assert!(cluster.is_back_to_normal() && cluster.drains == 25, "{cluster:?}");
}
