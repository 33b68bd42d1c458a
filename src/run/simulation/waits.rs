//! Runs that are paused, held and kept to a window, while they are killed, aborted, and the clock jumps.

use std::collections::VecDeque;

use jiff::{SignedDuration, Timestamp};

use super::*;
use crate::run::pacing::{Calendar, Gate, Hold, PacedStep, Reason, Requests};

/// Seconds of a step that cannot wait.
const STEP_SECONDS: f64 = 5_400.0;

/// What happens at a checkpoint.
#[derive(Clone, Copy, Debug)]
enum Happening {
    Nothing,
    Pause,
    Resume,
    Abort,
    Kill,
    /// The clock moves by so many minutes, either way.
    Jump(i64),
}

fn happening() -> impl Strategy<Value = Happening> {
    prop_oneof![
        6 => Just(Happening::Nothing),
        4 => Just(Happening::Pause),
        4 => Just(Happening::Resume),
        1 => Just(Happening::Abort),
        1 => Just(Happening::Kill),
        4 => (-3_000_i64..3_000).prop_map(Happening::Jump),
    ]
}

/// The simulated operator and clock.
#[derive(Clone, Debug)]
pub(super) struct Desk {
    /// What happens at the coming checkpoints. When it runs out, the operator resumes and time passes.
    script: VecDeque<Happening>,
    holds: Vec<Hold>,
    gate: Gate,
    requests: Requests,
    now: Timestamp,
    /// The steps before which this process has held.
    held: Vec<String>,
    /// The step that a checkpoint has just let pass.
    passed: Option<PacedStep>,
    /// The run has waited, and has not looked at the nodes since.
    stale: bool,
    aborted: bool,
}

impl Desk {
    fn new(script: Vec<Happening>, holds: Vec<Hold>) -> Self {
        let (gate, requests, held, passed, stale, aborted) = Default::default();
        // The clocks go forward in the night after this day.
        let now = "2027-03-27T12:00Z".parse().unwrap();
        Self { script: script.into(), holds, gate, requests, now, held, passed, stale, aborted }
    }

    /// Starts a new process. The requests and released holds of the previous one are gone.
    fn new_process(&mut self) {
        self.gate = Gate::new(self.holds.clone(), Some(Calendar::in_berlin("daily 23:00-04:00")));
        (self.requests, self.held, self.passed, self.stale) = Default::default();
    }

    /// Asserts that no step begins without passing its checkpoint, or on observations from before a wait.
    pub(super) fn assert_checkpoint_passed(&mut self, action: &Action, state: &State) {
        self.stale &= *action != Action::Survey;
        assert!(!self.stale, "{action:?} rests on what was seen before a wait");
        let passed = self.passed.take();
        let begins = matches!(
            action,
            Action::Drain { .. } | Action::Toi { .. } | Action::Copy | Action::Swap | Action::ChangeRows
        );
        if !begins || state.goal != Goal::Forward {
            return;
        }
        let step = passed.unwrap_or_else(|| panic!("{action:?} has no checkpoint"));
        assert!(!self.requests.pause, "{action:?} begins while the run is paused");
        assert!(self.held.contains(&step.name) || !step.holds.iter().any(|hold| self.holds.contains(hold)), "{step:?}");
        let zone = Calendar::in_berlin("daily 23:00-04:00").zone;
        for time in [self.now, self.now + SignedDuration::from_secs_f64((step.window_seconds_needed() - 1.0).max(0.0))]
        {
            assert!(!(4..23).contains(&zone.to_datetime(time).hour()), "{action:?} works at {time}");
        }
        self.now += SignedDuration::from_secs_f64(step.seconds);
    }
}

/// A checkpoint as the engine carries it out. `None` when the process is killed there.
pub(super) fn checkpoint(
    machine: &mut Machine,
    cluster: &mut Cluster,
    before: Before,
    journal: &mut State,
) -> Option<Answer> {
    let state = machine.state().clone();
    assert!(state.node_out_of_service().is_none() && state.in_flight.is_none(), "a checkpoint while a node is away");
    let all_serve =
        cluster.pool == WRITER && cluster.nodes.iter().all(|it| it.serving && !it.desync && it.running.is_none());
    let Some(desk) = &mut cluster.desk else { return Some(Answer::Done) };
    let holds = match before {
        Before::Node(_) => vec![Hold::Node],
        Before::Swap => vec![Hold::Swap],
        Before::Statement => vec![Hold::DataLoss],
    };
    let in_chunks = before == Before::Statement && machine.plan().passes[state.pass].method != Method::Toi;
    let step = PacedStep { name: format!("{} {before:?}", state.pass), holds, seconds: STEP_SECONDS, in_chunks };
    let (mut waited, mut announced) = (false, false);
    loop {
        let happening = desk.script.pop_front();
        match happening {
            Some(Happening::Pause) => desk.requests.pause = true,
            Some(Happening::Resume) | None => desk.requests.pause = false,
            Some(Happening::Abort) if waited => desk.requests.stop = Some("anna".to_owned()),
            Some(Happening::Kill) if waited => return None,
            Some(Happening::Jump(minutes)) => desk.now += SignedDuration::from_mins(minutes),
            _ => {}
        }
        match desk.gate.reason_to_wait(&step, &desk.requests, desk.now) {
            None => break,
            Some(Reason::Stop(cause)) => {
                desk.aborted = true;
                assert_eq!(machine.step(Input::Interrupt(cause)).len(), 1, "a wait is cancelled");
                return Some(Answer::Cancelled);
            }
            Some(Reason::Hold(_)) if !std::mem::replace(&mut announced, true) => {
                desk.requests.pause = true;
                desk.gate.record_hold_before(&step);
                desk.held.push(step.name.clone());
            }
            Some(Reason::Window(opens)) if happening.is_none() => desk.now = opens,
            Some(_) => {}
        }
        assert!(all_serve, "a run waits while a node does not serve");
        *journal = state_via_journal(machine);
        waited = true;
    }
    (desk.stale, desk.passed) = (waited, (!waited).then_some(step));
    Some(if waited { Answer::Waited } else { Answer::Done })
}

/// Starts processes until one ends the run. Also says whether somebody aborted it.
fn to_the_end(plan: &RunPlan, cluster: &mut Cluster) -> (Ending, bool) {
    let mut journal = State::fresh(plan);
    let mut state = journal.clone();
    loop {
        cluster.desk.as_mut().unwrap().new_process();
        let exit = process(&mut Machine::new(plan.clone(), state), cluster, &mut std::iter::empty(), &mut journal);
        let aborted = cluster.desk.as_ref().unwrap().aborted;
        match exit {
            Exit::Ended(ending) if !ending.text.contains("`schema abort` of anna") || ending.outcome.is_final() => {
                return (ending, aborted);
            }
            _ => state = journal.clone().taken_over(if aborted { Goal::Back } else { Goal::Forward }),
        }
    }
}

proptest! {
    #![proptest_config(proptest_cases(400))]

    #[test]
    fn a_run_that_waits_ends_safe(
        shape in shapes(),
        script in proptest::collection::vec(happening(), 0..50),
        holds in proptest::sample::subsequence(vec![Hold::Swap, Hold::DataLoss, Hold::Node], 0..=3),
    ) {
        let plan = plan(&shape, true);
        let mut cluster = Cluster { desk: Some(Desk::new(script, holds)), ..cluster_of(&shape) };
        cluster.window_needed = shape.iter().any(|(_, _, window)| *window) && shape.len() == 1;
        cluster.guards_needed = cluster.window_needed;
        let (ending, aborted) = to_the_end(&plan, &mut cluster);
        if aborted {
            prop_assert!(matches!(ending.outcome, Outcome::RolledBack | Outcome::Undone), "{:?}", ending);
            prop_assert!(cluster.common_schema().is_some_and(|held| held < total(&plan)), "{:?}", cluster);
        } else {
            prop_assert_eq!((ending.outcome, cluster.common_schema()), (Outcome::Done, Some(total(&plan))));
        }
        prop_assert!(cluster.is_back_to_normal() && !cluster.lost_rows && !cluster.overdrained, "{:?}", cluster);
        prop_assert!(cluster.nodes.iter().all(|node| node.conversions.is_empty() && !node.guarded));
    }
}

#[test]
fn pauses_are_no_steps_that_go_round() {
    use Happening::{Nothing, Pause, Resume};
    let shape = [(Method::Rsu, 1, false)];
    // Each pause comes after the checks of the node, which are then made again.
    let script = [&[Happening::Jump(11 * 60)][..], &[Pause, Pause, Resume, Nothing].repeat(40)].concat();
    let mut cluster = Cluster { desk: Some(Desk::new(script, Vec::new())), ..cluster_of(&shape) };
    assert_eq!(to_the_end(&plan(&shape, true), &mut cluster).0.outcome, Outcome::Done);
}

#[test]
fn a_stop_says_which_node_holds_which_statement() {
    let plan = plan(&[(Method::Toi, 1, false), (Method::Rsu, 1, false), (Method::Rsu, 2, false)], true);
    let mut state = State { pass: 1, ..State::fresh(&plan) };
    state.enter(&plan);
    (state.nodes[0].done, state.nodes[1].done) = (1, 1);
    assert_eq!(
        Standing::of(&plan, &state).words(),
        "Statement 1 is on all nodes. Statement 2 is on n1, n2; not on n3. Statements 3 to 4 are on no node."
    );
}
