//! Outages: nodes that go away, TOI statements that are undone, fail or lose their answer, and surveys with unexpected results.

use super::*;

/// Longer than any run that comes to an end.
const FOR_EVER: usize = 1_000_000;

const TOI: (Method, usize, bool) = (Method::Toi, 1, false);

/// The number of actions in a run without mishaps.
fn count_actions(plan: &RunPlan, mut cluster: Cluster) -> usize {
    let mut count = 0;
    let mut lucks = std::iter::from_fn(|| {
        count += 1;
        Some(Luck::Good)
    });
    let mut journal = State::fresh(plan);
    process(&mut Machine::new(plan.clone(), journal.clone()), &mut cluster, &mut lucks, &mut journal);
    count
}

/// Runs a process from the journal, with the mishap `luck` at its action number `at`.
fn run_with_mishap(plan: &RunPlan, cluster: &mut Cluster, journal: &mut State, at: usize, luck: Luck) -> Exit {
    let mut lucks = std::iter::repeat_n(Luck::Good, at).chain([luck]);
    process(&mut Machine::new(plan.clone(), journal.clone()), cluster, &mut lucks, journal)
}

/// `resume` or `abort`, without mishap.
fn resume_or_abort(plan: &RunPlan, cluster: &mut Cluster, journal: &mut State, goal: Goal) -> Ending {
    *journal = journal.clone().taken_over(goal);
    end_of(run_with_mishap(plan, cluster, journal, 0, Luck::Good))
}

#[test]
fn what_all_nodes_hold_by_toi_is_undone_by_toi() {
    let plan = plan(&[TOI, TOI], true);
    for first in 0..2 {
        let mut cluster = cluster_of(&[TOI, TOI]);
        let mut journal = State::fresh(&plan);
        // Survey, clear, TOI for each.
        assert!(matches!(
            run_with_mishap(&plan, &mut cluster, &mut journal, 4 * first + 2, Luck::DeadAfter),
            Exit::Died
        ));
        assert_eq!(cluster.common_schema(), Some(first + 1));
        let ending = resume_or_abort(&plan, &mut cluster, &mut journal, Goal::Back);
        assert_eq!((ending.outcome, cluster.common_schema()), (Outcome::RolledBack, Some(first)), "{ending:?}");
        assert_eq!((cluster.drains, cluster.lost_rows), (0, false));
        // What earlier passes have done is said to stay.
        assert_eq!(ending.left.len(), first, "{ending:?}");
    }
}

#[test]
fn an_inverse_that_is_too_expensive_for_toi_goes_node_by_node_or_not_at_all() {
    for rollable in [true, false] {
        let mut plan = plan(&[TOI], true);
        plan.passes[0].statements[0].rollable = rollable;
        let mut cluster = Cluster::new(3);
        cluster.expensive = true;
        let mut journal = State::fresh(&plan);
        run_with_mishap(&plan, &mut cluster, &mut journal, 2, Luck::DeadAfter);
        let ending = resume_or_abort(&plan, &mut cluster, &mut journal, Goal::Back);
        let expected = if rollable { (Outcome::RolledBack, Some(0), 3) } else { (Outcome::Resumable, Some(1), 0) };
        assert_eq!((ending.outcome, cluster.common_schema(), cluster.drains), expected, "{ending:?}");
        assert!(cluster.is_back_to_normal());
        if !rollable {
            assert!(ending.text.contains("copy the table"), "{ending:?}");
            assert_eq!(resume_or_abort(&plan, &mut cluster, &mut journal, Goal::Forward).outcome, Outcome::Done);
        }
    }
}

#[test]
fn nodes_that_differ_are_not_taken_back_one_by_one_where_rows_would_be_lost() {
    let plan = plan(&[TOI], true);
    let mut cluster = Cluster::new(3);
    cluster.deaf = Some(1);
    let mut journal = State::fresh(&plan);
    run_with_mishap(&plan, &mut cluster, &mut journal, 2, Luck::DeadAfter);
    let ending = resume_or_abort(&plan, &mut cluster, &mut journal, Goal::Back);
    assert_eq!((ending.outcome, cluster.drains), (Outcome::Resumable, 0), "{ending:?}");
    assert!(ending.text.contains("resume") && cluster.is_back_to_normal(), "{ending:?}");
    let ending = resume_or_abort(&plan, &mut cluster, &mut journal, Goal::Forward);
    assert_eq!((ending.outcome, cluster.common_schema()), (Outcome::Done, Some(1)), "{ending:?}");
}

#[test]
fn a_node_that_ignored_the_inverse_is_repaired() {
    let plan = plan(&[TOI], true);
    let mut cluster = Cluster::new(3);
    let mut journal = State::fresh(&plan);
    run_with_mishap(&plan, &mut cluster, &mut journal, 2, Luck::DeadAfter);
    cluster.deaf = Some(2);
    let ending = resume_or_abort(&plan, &mut cluster, &mut journal, Goal::Back);
    assert_eq!(
        (ending.outcome, cluster.common_schema(), cluster.drains),
        (Outcome::RolledBack, Some(0), 1),
        "{ending:?}"
    );
}

#[test]
fn a_toi_statement_that_failed_is_sent_again_by_resume() {
    let shape = [TOI, TOI, TOI];
    let plan = plan(&shape, true);
    let mut cluster = cluster_of(&shape);
    cluster.bad = Some((0, 1));
    let (ending, mut journal) = run(&plan, &mut cluster);
    assert_eq!((ending.outcome, cluster.common_schema()), (Outcome::Resumable, Some(1)), "{ending:?}");
    // The statement fails again, and the run stays resumable.
    let ending = resume_or_abort(&plan, &mut cluster, &mut journal, Goal::Forward);
    assert_eq!((ending.outcome, cluster.common_schema(), cluster.sent), (Outcome::Resumable, Some(1), 3), "{ending:?}");
    cluster.bad = None;
    let ending = resume_or_abort(&plan, &mut cluster, &mut journal, Goal::Forward);
    assert_eq!((ending.outcome, cluster.common_schema(), cluster.sent), (Outcome::Done, Some(3), 5), "{ending:?}");
}

#[test]
fn a_run_is_done_only_when_the_last_look_says_so() {
    for shape in [[(Method::Rsu, 1, false)], [TOI]] {
        let plan = plan(&shape, true);
        let last = count_actions(&plan, Cluster::new(3)) - 1;
        for node in 0..3 {
            for (luck, expected) in [
                (Luck::Outside(node), Outcome::Resumable),
                (Luck::Cut(node, 100), Outcome::Resumable),
                (Luck::Crash(node, 100), Outcome::Resumable),
                (Luck::Odd(node), Outcome::Unknown),
            ] {
                if luck == Luck::Outside(node) && shape[0] == TOI {
                    continue;
                }
                let mut cluster = Cluster::new(3);
                let mut journal = State::fresh(&plan);
                // The action before the last one, which is the survey.
                let ending = end_of(run_with_mishap(&plan, &mut cluster, &mut journal, last - 1, luck));
                assert_eq!(ending.outcome, expected, "{luck:?} {ending:?}");
                cluster.end_mishaps();
                cluster.nodes[node].serving = true;
                let ending = resume_or_abort(&plan, &mut cluster, &mut journal, Goal::Forward);
                assert_eq!((ending.outcome, cluster.common_schema()), (Outcome::Done, Some(1)), "{luck:?} {ending:?}");
            }
        }
    }
}

/// A run that is asked to stop when everything is done reports success only if its last survey confirms it.
#[test]
fn a_stop_at_the_very_end_is_no_excuse_for_not_looking() {
    let plan = plan(&[(Method::Rsu, 1, false)], true);
    let last = count_actions(&plan, Cluster::new(3)) - 1;
    for (luck, expected) in [(Luck::Good, Outcome::Done), (Luck::Outside(2), Outcome::Resumable)] {
        let mut cluster = Cluster::new(3);
        let mut journal = State::fresh(&plan);
        let mut lucks = std::iter::repeat_n(Luck::Good, last - 1).chain([luck, Luck::Interrupt]);
        let mut machine = Machine::new(plan.clone(), journal.clone());
        let ending = end_of(process(&mut machine, &mut cluster, &mut lucks, &mut journal));
        assert_eq!(ending.outcome, expected, "{luck:?} {ending:?}");
    }
}

#[test]
fn what_leaves_no_trace_is_not_sent_twice() {
    for repeatable in [true, false] {
        let mut plan = plan(&[TOI], false);
        let statement = &mut plan.passes[0].statements[0];
        (statement.must_show, statement.repeatable) = (false, repeatable);
        for luck in [Luck::Good, Luck::Unsure, Luck::DeadBefore, Luck::DeadAfter] {
            let mut cluster = Cluster::new(3);
            cluster.silent = vec![0];
            let mut journal = State::fresh(&plan);
            let ending = match run_with_mishap(&plan, &mut cluster, &mut journal, 2, luck) {
                Exit::Ended(ending) => ending,
                Exit::Died => resume_or_abort(&plan, &mut cluster, &mut journal, Goal::Forward),
            };
            if repeatable || luck == Luck::Good {
                assert_eq!((ending.outcome, cluster.common_schema()), (Outcome::Done, Some(1)), "{luck:?} {ending:?}");
            } else {
                assert_eq!(ending.outcome, Outcome::Unknown, "{luck:?} {ending:?}");
                assert!(ending.text.contains("d.t") && ending.text.contains("--forget"), "{ending:?}");
                assert!(cluster.sent <= 1, "{luck:?}");
            }
        }
    }
}

#[test]
fn an_answer_that_no_node_shows_is_for_a_person() {
    let plan = plan(&[TOI], true);
    let mut cluster = Cluster::new(3);
    let mut journal = State::fresh(&plan);
    run_with_mishap(&plan, &mut cluster, &mut journal, 2, Luck::DeadAfter);
    // Nobody carries the inverse out, and the server says that it did.
    cluster.nodes.iter_mut().for_each(|node| node.schema = 1);
    let mut machine = Machine::new(plan.clone(), journal.taken_over(Goal::Back));
    let mut effects = machine.step(Input::Start);
    let ending = loop {
        match effects.pop() {
            Some(Effect::Do(Command { id, action })) => {
                let answer = match action {
                    Action::Toi { .. } => Answer::Done,
                    other => cluster.act(&other, 0, false, false, false),
                };
                effects = machine.step(Input::Answer(id, answer));
            }
            Some(Effect::End(ending)) => break ending,
            other => panic!("{other:?}"),
        }
    };
    assert_eq!(ending.outcome, Outcome::Unknown, "{ending:?}");
}

/// At every step of a roll another node goes away, and at the next one the user asks to stop.
#[test]
fn a_run_that_stops_brings_its_node_home_whatever_becomes_of_the_others() {
    let plan = plan(&[(Method::Rsu, 2, false)], true);
    let steps = count_actions(&plan, Cluster::new(3));
    for at in 0..steps {
        for node in 0..3 {
            for luck in [Luck::Cut(node, FOR_EVER), Luck::Crash(node, FOR_EVER)] {
                for later in [0, 1, 2] {
                    let mut cluster = Cluster::new(3);
                    let mut journal = State::fresh(&plan);
                    let mut lucks = std::iter::repeat_n(Luck::Good, at)
                        .chain([luck])
                        .chain(std::iter::repeat_n(Luck::Good, later))
                        .chain([Luck::Interrupt]);
                    let mut machine = Machine::new(plan.clone(), journal.clone());
                    let ending = end_of(process(&mut machine, &mut cluster, &mut lucks, &mut journal));
                    for (number, it) in cluster.nodes.iter().enumerate().filter(|(number, _)| *number != node) {
                        let home = it.serving && !it.desync && it.running.is_none();
                        assert!(home, "{luck:?} at {at}, stopped {later} later: {number} {it:?} {ending:?}");
                    }
                    cluster.end_mishaps();
                    if !ending.outcome.is_final() {
                        let ending = resume_or_abort(&plan, &mut cluster, &mut journal, Goal::Forward);
                        assert_eq!(ending.outcome, Outcome::Done, "{luck:?} at {at}: {ending:?} {cluster:?}");
                        assert!(cluster.is_back_to_normal() && cluster.common_schema() == Some(2));
                    }
                }
            }
        }
    }
}

/// A node that comes back soon is waited for, also by a run that stops.
#[test]
fn a_run_that_stops_waits_for_its_own_node() {
    let plan = plan(&[(Method::Rsu, 1, false)], true);
    let steps = count_actions(&plan, Cluster::new(3));
    for at in 0..steps {
        let mut cluster = Cluster::new(3);
        let mut journal = State::fresh(&plan);
        let mut lucks = std::iter::repeat_n(Luck::Good, at).chain([Luck::Crash(0, 4), Luck::Interrupt]);
        let mut machine = Machine::new(plan.clone(), journal.clone());
        let ending = end_of(process(&mut machine, &mut cluster, &mut lucks, &mut journal));
        let it = &cluster.nodes[0];
        // If the crash hits a step that cannot be retried, the run may end before the node is back.
        let gone = ending.left.iter().any(|left| left.contains("n1"));
        assert!(it.serving && !it.desync && it.running.is_none() || gone && it.down, "{at} {ending:?} {cluster:?}");
    }
}

#[test]
fn a_statement_that_no_kill_ends_is_named_and_left() {
    let plan = plan(&[(Method::Rsu, 1, false)], true);
    let mut cluster = Cluster::new(3);
    cluster.stubborn = true;
    let mut journal = State::fresh(&plan);
    // Survey, preflight, drain, survey, desync, begin.
    run_with_mishap(&plan, &mut cluster, &mut journal, 5, Luck::DeadAfter);
    // The next process waits for the statement, and is asked to stop meanwhile.
    journal = journal.taken_over(Goal::Forward);
    let mut lucks = std::iter::repeat_n(Luck::Good, 40).chain([Luck::Interrupt]);
    let mut machine = Machine::new(plan.clone(), journal.clone());
    let ending = end_of(process(&mut machine, &mut cluster, &mut lucks, &mut journal));
    assert_eq!(ending.outcome, Outcome::Resumable, "{ending:?}");
    assert!(ending.left.iter().any(|left| left.contains("may still be running on node n1")), "{ending:?}");
    cluster.end_mishaps();
    let ending = resume_or_abort(&plan, &mut cluster, &mut journal, Goal::Forward);
    assert_eq!((ending.outcome, cluster.common_schema()), (Outcome::Done, Some(1)), "{ending:?}");
}

#[test]
fn a_strange_schema_on_another_node_does_not_keep_ours_away() {
    let plan = plan(&[(Method::Rsu, 1, false)], true);
    let steps = count_actions(&plan, Cluster::new(3));
    for at in 0..steps - 1 {
        let mut cluster = Cluster::new(3);
        let mut journal = State::fresh(&plan);
        let mut lucks = std::iter::repeat_n(Luck::Good, at).chain([Luck::Odd(2), Luck::DeadAfter]);
        let mut machine = Machine::new(plan.clone(), journal.clone());
        let ending = match process(&mut machine, &mut cluster, &mut lucks, &mut journal) {
            Exit::Ended(ending) => ending,
            Exit::Died => resume_or_abort(&plan, &mut cluster, &mut journal, Goal::Forward),
        };
        // A change before the first survey counts as part of the initial schema.
        if !(ending.outcome == Outcome::Refused && at == 0) {
            assert_eq!(ending.outcome, Outcome::Unknown, "{at} {ending:?}");
        }
        for it in &cluster.nodes[..2] {
            assert!(it.serving && !it.desync && it.running.is_none(), "{at} {ending:?} {cluster:?}");
        }
    }
}

#[test]
fn a_node_that_restarts_gets_the_conversion_window_back_before_anything_else() {
    let plan = plan(&[(Method::Rsu, 1, true)], true);
    let mut cluster = Cluster::new(3);
    cluster.window_needed = true;
    let steps = count_actions(&plan, cluster.clone());
    for at in 0..steps {
        for node in 0..3 {
            for stop in [Luck::Good, Luck::Interrupt, Luck::DeadAfter] {
                let mut cluster = cluster.clone();
                let mut journal = State::fresh(&plan);
                let mut lucks = std::iter::repeat_n(Luck::Good, at).chain([Luck::Crash(node, 1), stop]);
                let mut machine = Machine::new(plan.clone(), journal.clone());
                let exit = process(&mut machine, &mut cluster, &mut lucks, &mut journal);
                if !matches!(&exit, Exit::Ended(ending) if ending.outcome.is_final()) {
                    cluster.end_mishaps();
                    let ending = resume_or_abort(&plan, &mut cluster, &mut journal, Goal::Forward);
                    assert_eq!(ending.outcome, Outcome::Done, "{at} {node} {stop:?} {ending:?} {cluster:?}");
                }
                assert!(!cluster.lost_rows, "{at} {node} {stop:?} {cluster:?}");
                assert!(
                    cluster.is_back_to_normal() && cluster.common_schema().is_some(),
                    "{at} {node} {stop:?} {cluster:?}"
                );
                assert!(cluster.nodes.iter().all(|node| node.conversions.is_empty()), "{at} {node} {cluster:?}");
            }
        }
    }
}

#[test]
fn no_node_changes_before_every_node_has_the_conversion_window() {
    let plan = plan(&[(Method::Rsu, 1, true)], true);
    let mut cluster = Cluster::new(3);
    cluster.window_needed = true;
    assert!(!State::fresh(&plan).window_may_skip_nodes());
    for at in 0..count_actions(&plan, cluster.clone()) {
        let mut cluster = cluster.clone();
        run_with_mishap(&plan, &mut cluster, &mut State::fresh(&plan), at, Luck::Cut(2, FOR_EVER));
        let has_window = cluster.nodes.iter().all(|node| !node.conversions.is_empty());
        assert!(has_window || !cluster.has_mixed_schemas(), "{at} {cluster:?}");
    }
}

proptest! {
    #![proptest_config(proptest_cases(3000))]

    /// Nodes come and go, the tool dies and is asked to stop: no run takes a node out that it does not bring home unless
    /// that very node was hit, and one `resume` in quiet times completes it.
    #[test]
    fn outages_are_survived(
        shape in proptest::collection::vec(prop_oneof![
            Just(TOI), (1usize..3, any::<bool>()).prop_map(|(statements, window)| (Method::Rsu, statements, window))
        ], 1..3),
        mishaps in proptest::collection::vec(proptest::collection::vec(luck_with_outages(), 0..50), 1..4),
    ) {
        let plan = plan(&shape, true);
        let mut cluster = cluster_of(&shape);
        cluster.window_needed = shape.iter().any(|(_, _, window)| *window) && shape.len() == 1;
        let mut journal = State::fresh(&plan);
        let mut over = false;
        for (number, mishaps) in mishaps.into_iter().enumerate() {
            let state = if number == 0 { journal.clone() } else { journal.clone().taken_over(Goal::Forward) };
            let mut machine = Machine::new(plan.clone(), state);
            let mut cut = false;
            let mut lucks = mishaps.into_iter().inspect(|luck| cut |= matches!(luck, Luck::Cut(..) | Luck::Unsure));
            let exit = process(&mut machine, &mut cluster, &mut lucks, &mut journal);
            if let Exit::Ended(ending) = exit {
                let left = cluster.nodes.iter().any(|it| !it.hit && (!it.serving || it.desync || it.running.is_some()));
                prop_assert!(cut || number > 0 || !left, "{:?} {:?}", ending, cluster);
                if ending.outcome.is_final() {
                    over = true;
                    break;
                }
            }
        }
        cluster.end_mishaps();
        if !over {
            let ending = resume_or_abort(&plan, &mut cluster, &mut journal, Goal::Forward);
            prop_assert_eq!(ending.outcome, Outcome::Done, "{:?} {:?}", ending, cluster);
            prop_assert_eq!(cluster.common_schema(), Some(total(&plan)));
        }
        prop_assert!(cluster.is_back_to_normal(), "{:?}", cluster);
        prop_assert!(cluster.common_schema().is_some() && !cluster.lost_rows && !cluster.overdrained, "{:?}", cluster);
        prop_assert!(cluster.nodes.iter().all(|node| node.conversions.is_empty()));
    }
}
