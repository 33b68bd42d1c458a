//! A simulated cluster, on which runs are killed at every step, get every kind of answer, and are resumed.

use std::time::Duration;

use proptest::prelude::*;
use proptest::test_runner::FileFailurePersistence;

use super::plan::{RunPass, RunStatement};
use super::*;
use crate::plan::Method;

mod outages;
mod runs;
mod waits;

/// The node that takes the clients' writes.
const WRITER: usize = 2;

#[derive(Clone, Debug)]
struct SimNode {
    serving: bool,
    /// The node's balancer settings from before a drain are in the journal.
    remembered: bool,
    /// A drain was ordered, and the balancer will follow at the next tick.
    late: bool,
    desync: bool,
    /// How many statements of all passes the node holds.
    schema: usize,
    /// A statement that runs on the server whether or not anybody listens.
    running: Option<usize>,
    conversions: &'static str,
    /// The triggers of the pass are there.
    guarded: bool,
    /// The local guard triggers, which only a changed node can have, are there.
    has_local_guards: bool,
    /// The shadow tables that have their late indexes.
    indexed: usize,
    /// The number of surveys for which the node stays unreachable.
    away: usize,
    /// The node is unreachable because its server is down.
    down: bool,
    /// The number of surveys after its return for which the node is not Synced.
    joining: usize,
    /// The node has restarted, and so lost the conversion window.
    restarted: bool,
    /// The node's schema matches no fingerprint that the run knows.
    odd: bool,
    /// The node was down, or somebody else has interfered with it.
    hit: bool,
}

#[derive(Clone, Debug)]
struct Cluster {
    nodes: Vec<SimNode>,
    /// This statement (counted over all passes) fails on this node, always.
    bad: Option<(usize, usize)>,
    /// This node ignores TOI statements.
    deaf: Option<usize>,
    /// Rows were written while the nodes held different schemas and no window was open although one is needed.
    lost_rows: bool,
    /// More than one node was out of rotation at a time.
    overdrained: bool,
    window_needed: bool,
    /// Rows diverge if schemas differ while a node serves without guard triggers.
    guards_needed: bool,
    /// A second table and triggers that fill it are there.
    copying: bool,
    /// How many statements the swap of the present pass brings.
    swapped_together: usize,
    /// How many index builds each node owes before that swap.
    index_builds: usize,
    /// The table that was swapped out is still there.
    old: bool,
    /// How often a stranger has changed the table everywhere.
    strange: usize,
    /// Rows are lost while some nodes hold these statements and others do not.
    incompatible: Vec<usize>,
    /// These statements leave no trace in the schema.
    silent: Vec<usize>,
    /// The server refuses to undo a statement in TOI.
    expensive: bool,
    /// No kill ends a statement.
    stubborn: bool,
    /// A survey has seen a node without the conversion window while it was needed.
    noticed: bool,
    /// The transactions that change rows: the number of the first statement, how many they are, and how often they ran.
    units: Vec<(usize, usize, usize)>,
    /// How often a statement was sent to all nodes.
    sent: usize,
    /// How often a node was taken out.
    drains: usize,
    /// The node that the checks before each node were last passed for.
    passed_preflight: Option<usize>,
    /// The node that holds the writer's client connections.
    pool: usize,
    /// No balancer shows a drain.
    forgetful: bool,
    /// The simulated operator and clock, in tests where a run may have to wait.
    desk: Option<waits::Desk>,
}

/// What goes wrong with one action.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Luck {
    Good,
    /// The tool dies before the action.
    DeadBefore,
    /// The tool dies after it.
    DeadAfter,
    /// The action takes effect and its answer is lost.
    Unsure,
    /// The answer comes twice, and an old one once more.
    Twice,
    /// The user presses Ctrl-C while it runs.
    Interrupt,
    /// RSU does not begin, a drain does not come to its end, or the cluster cannot spare a node.
    Refuses,
    /// Somebody changes the same table everywhere, with a plain ALTER.
    Stranger,
    /// The tool cannot reach the node for so many surveys.
    Cut(usize, usize),
    /// The node's server dies, and comes back after so many surveys.
    Crash(usize, usize),
    /// Somebody takes the node out of rotation.
    Outside(usize),
    /// Somebody changes the schema of that node alone.
    Odd(usize),
}

fn luck() -> impl Strategy<Value = Luck> {
    prop_oneof![
        12 => Just(Luck::Good),
        2 => Just(Luck::DeadBefore),
        2 => Just(Luck::DeadAfter),
        2 => Just(Luck::Unsure),
        1 => Just(Luck::Twice),
        1 => Just(Luck::Interrupt),
        1 => Just(Luck::Refuses),
    ]
}

fn luck_with_outages() -> impl Strategy<Value = Luck> {
    prop_oneof![
        24 => Just(Luck::Good),
        2 => Just(Luck::DeadAfter),
        1 => Just(Luck::Unsure),
        2 => Just(Luck::Interrupt),
        2 => (0usize..3, 1usize..16).prop_map(|(node, time)| Luck::Cut(node, time)),
        2 => (0usize..3, 1usize..16).prop_map(|(node, time)| Luck::Crash(node, time)),
    ]
}

fn luck_with_strangers() -> impl Strategy<Value = Luck> {
    prop_oneof![8 => Just(Luck::Good), 1 => Just(Luck::Stranger), 1 => Just(Luck::DeadAfter)]
}

impl Cluster {
    fn new(nodes: usize) -> Self {
        let node = SimNode {
            serving: true,
            remembered: false,
            late: false,
            desync: false,
            schema: 0,
            running: None,
            conversions: "",
            guarded: false,
            has_local_guards: false,
            indexed: 0,
            away: 0,
            down: false,
            joining: 0,
            restarted: false,
            odd: false,
            hit: false,
        };
        Self {
            nodes: vec![node; nodes],
            bad: None,
            deaf: None,
            lost_rows: false,
            overdrained: false,
            window_needed: false,
            guards_needed: false,
            copying: false,
            swapped_together: 1,
            index_builds: 0,
            old: false,
            strange: 0,
            incompatible: Vec::new(),
            silent: Vec::new(),
            expensive: false,
            stubborn: false,
            noticed: false,
            units: Vec::new(),
            sent: 0,
            drains: 0,
            passed_preflight: None,
            pool: WRITER,
            forgetful: false,
            desk: None,
        }
    }

    /// The node's schema fingerprint.
    fn schema_fingerprint(&self, node: &SimNode) -> String {
        let shown = (0..node.schema).filter(|statement| !self.silent.contains(statement)).count();
        format!("f{shown}s{}{}", self.strange, if node.odd { " odd" } else { "" })
    }

    fn has_mixed_schemas(&self) -> bool {
        self.nodes.windows(2).any(|pair| pair[0].schema != pair[1].schema)
    }

    /// Whether a reachable node lacks the conversion window while replication needs it.
    fn lacks_conversion_window(&self) -> bool {
        self.window_needed
            && self.has_mixed_schemas()
            && self.nodes.iter().any(|node| node.away == 0 && node.conversions.is_empty())
    }

    /// Time passes: what runs on a server comes to its end, and clients write.
    fn tick(&mut self) {
        for node in &mut self.nodes {
            node.serving &= !std::mem::take(&mut node.late);
        }
        let never_had = |node: &SimNode| node.conversions.is_empty() && !node.restarted;
        if self.has_mixed_schemas() && self.window_needed && self.nodes.iter().any(never_had) {
            self.lost_rows = true;
        }
        if self.has_mixed_schemas() && self.guards_needed && self.nodes.iter().any(|node| node.serving && !node.guarded)
        {
            self.lost_rows = true;
        }
        let most = self.nodes.iter().map(|node| node.schema).max().unwrap_or(0);
        let least = self.nodes.iter().map(|node| node.schema).min().unwrap_or(0);
        if self.guards_needed
            && self.nodes.iter().any(|node| node.serving && node.schema > least && !node.has_local_guards)
        {
            self.lost_rows = true;
        }
        if self.deaf.is_none() && self.incompatible.iter().any(|statement| (least..most).contains(statement)) {
            self.lost_rows = true;
        }
        if self.nodes.iter().filter(|node| !node.serving).count() > 1 {
            self.overdrained = true;
        }
    }

    fn finish_statements(&mut self) {
        for node in &mut self.nodes {
            if let Some(schema) = node.running.take() {
                node.schema = schema;
                node.indexed += usize::from(self.copying);
            }
        }
    }

    fn survey(&self) -> Answer {
        let complete = self.nodes.iter().all(|node| !node.down);
        let seen = |node: &SimNode| Seen {
            has_read_only: false,
            unsettled: None,
            unreachable: None,
            primary: true,
            complete,
            synced: !node.desync && node.joining == 0,
            desync: node.desync,
            serving: node.serving || self.forgetful,
            remembered: node.remembered,
            busy: node.running.map(|_| "a statement runs.".to_owned()),
            schema: Some(self.schema_fingerprint(node)),
            conversions: Some(node.conversions.to_owned()),
            windowed: !node.conversions.is_empty(),
            guarded: node.guarded,
            has_local_guards: node.has_local_guards,
            obstacle: None,
            swapped: self.old,
            indexed: node.indexed,
        };
        let look = |node: &SimNode| match node.away {
            0 => seen(node),
            _ => Seen { unreachable: Some("A node does not answer.".to_owned()), ..Seen::default() },
        };
        Answer::Survey { seen: self.nodes.iter().map(look).collect(), millis: 0 }
    }

    /// After a survey time has passed.
    fn advance_after_survey(&mut self) {
        self.noticed = self.lacks_conversion_window();
        if !self.stubborn {
            self.finish_statements();
        }
        for node in &mut self.nodes {
            if node.away > 0 {
                node.away -= 1;
                node.down &= node.away > 0;
            } else {
                node.joining = node.joining.saturating_sub(1);
            }
        }
    }

    /// Applies an outside mishap to the cluster after an action.
    fn apply_mishap(&mut self, luck: Luck) {
        match luck {
            Luck::Cut(node, time) => self.nodes[node].away = self.nodes[node].away.max(time),
            Luck::Crash(node, time) => {
                let it = &mut self.nodes[node];
                it.away = it.away.max(time);
                (it.down, it.restarted, it.hit) = (true, true, true);
                (it.running, it.desync, it.conversions, it.joining) = (None, false, "", 1);
            }
            Luck::Outside(node) => {
                self.nodes[node].serving = false;
                self.nodes[node].hit = true;
            }
            Luck::Odd(node) => {
                self.nodes[node].odd = true;
                self.nodes[node].hit = true;
            }
            _ => {}
        }
    }

    /// Everything that was away is back, and nobody meddles any more.
    fn end_mishaps(&mut self) {
        for node in &mut self.nodes {
            (node.away, node.down, node.joining, node.odd) = (0, false, 0, false);
        }
        self.stubborn = false;
        self.finish_statements();
    }

    /// Carries an action out. `base` is the number of statements in the passes before this one.
    fn act(&mut self, action: &Action, base: usize, cancelled: bool, refuses: bool, may_skip: bool) -> Answer {
        let fault = |text: &str| Answer::Failed(Fault::new(FaultKind::Failed, text));
        if let Action::Copy = action {
            assert!(!self.old, "nothing of another copy is left");
            self.copying = true;
        }
        if cancelled && action.can_be_cancelled() && !matches!(action, Action::Release { .. }) {
            return Answer::Cancelled;
        }
        if self.noticed && self.lacks_conversion_window() && action.changes() && !matches!(action, Action::OpenWindow) {
            self.lost_rows = true;
        }
        match action {
            Action::Desync { node }
            | Action::GuardLocally { node }
            | Action::Begin { node, .. }
            | Action::Release { node, .. }
            | Action::Kill { node }
            | Action::Compare { node }
            | Action::CatchUp { node }
                if self.nodes[*node].away > 0 =>
            {
                return Answer::Unsure("the connection is lost".into());
            }
            Action::Drain { node } if self.nodes[*node].away > 0 => return fault("no answer"),
            Action::Admit { node } if self.nodes[*node].down => return fault("it does not serve"),
            Action::Guard if self.nodes[0].away > 0 => return fault("no answer"),
            Action::Toi { .. } | Action::Swap if self.nodes[0].away > 0 => return fault("no answer"),
            Action::ChangeRows if self.nodes[0].away > 0 => return Answer::Unsure("the connection is lost".into()),
            Action::CloseWindow | Action::Unguard | Action::Clear | Action::Copy | Action::Tidy
                if self.nodes.iter().any(|node| node.away > 0) =>
            {
                return fault("no answer");
            }
            _ => {}
        }
        match action {
            Action::Survey => {
                let answer = self.survey();
                self.advance_after_survey();
                answer
            }
            Action::Pause { .. } | Action::Checkpoint(_) | Action::Settle { .. } | Action::Clear => Answer::Done,
            Action::OpenWindow => {
                for node in self.nodes.iter_mut().filter(|node| node.away == 0) {
                    (node.conversions, node.restarted) = ("ALL_LOSSY", false);
                }
                let all = may_skip || self.nodes.iter().all(|node| node.away == 0);
                if all { Answer::Done } else { Answer::Unsure("a node was left out".into()) }
            }
            Action::Guard if refuses => {
                // The guards were created on the first node before the failure.
                self.nodes[0].guarded = true;
                fault("the account may not make it")
            }
            Action::Guard => {
                self.nodes.iter_mut().for_each(|node| node.guarded = true);
                Answer::Done
            }
            Action::Unguard => {
                assert!(!self.guards_needed || !self.has_mixed_schemas(), "clients write what only some nodes hold");
                self.nodes.iter_mut().for_each(|node| (node.guarded, node.has_local_guards) = (false, false));
                Answer::Done
            }
            Action::GuardLocally { node } => {
                self.nodes[*node].has_local_guards = true;
                Answer::Done
            }
            Action::CloseWindow => {
                self.nodes.iter_mut().for_each(|node| node.conversions = "");
                Answer::Done
            }
            Action::Preflight { .. } if refuses => {
                Answer::Failed(Fault::new(FaultKind::Refused, "without it the others are no majority"))
            }
            Action::Preflight { node } => {
                self.passed_preflight = Some(*node);
                Answer::Done
            }
            Action::Drain { node } => {
                self.drains += 1;
                let again = !self.nodes[*node].serving;
                assert!(
                    again || self.passed_preflight.take() == Some(*node),
                    "a node leaves that nobody has looked at"
                );
                self.nodes[*node].serving = false;
                self.nodes[*node].late = false;
                if self.pool == *node && !refuses {
                    self.pool = if *node == WRITER { 0 } else { WRITER };
                }
                if refuses { fault("sessions stay") } else { Answer::Done }
            }
            Action::HandBack { node } if self.pool == *node && refuses => {
                (self.nodes[*node].serving, self.nodes[*node].remembered) = (false, true);
                fault("sessions stay")
            }
            Action::HandBack { node } => {
                if self.pool == *node {
                    self.pool = WRITER;
                }
                Answer::Done
            }
            Action::Desync { node } => {
                assert!(!self.nodes[*node].serving, "desync only out of rotation");
                self.nodes[*node].desync = true;
                if refuses { fault("it shows another value") } else { Answer::Done }
            }
            Action::Begin { node, statement, direction } => {
                let it = &mut self.nodes[*node];
                assert!(
                    !it.serving && it.desync && it.running.is_none() && it.joining == 0,
                    "RSU only on a node that is out and desynced"
                );
                // An inverse first drops the local guards, which name the new column.
                it.has_local_guards &= *direction == Direction::Forward;
                if refuses {
                    return Answer::Begun(Begun::Stopped(Fault::new(FaultKind::Failed, "pending transactions")));
                }
                if self.copying {
                    assert_eq!(it.indexed, *statement, "each index is built once");
                    it.running = Some(it.schema);
                    return Answer::Begun(Begun::Proven);
                }
                let wanted = base + statement + usize::from(*direction == Direction::Forward);
                assert_eq!(it.schema.abs_diff(wanted), 1, "statements in order");
                if self.bad == Some((*node, base + statement)) && *direction == Direction::Forward {
                    return fault("duplicate key");
                }
                it.running = Some(wanted);
                Answer::Begun(Begun::Proven)
            }
            Action::Release { node, .. } => {
                if cancelled && !self.stubborn {
                    self.nodes[*node].running = None;
                    return Answer::Cancelled;
                }
                self.finish_statements();
                Answer::Done
            }
            Action::Kill { node } => {
                if !self.stubborn {
                    self.nodes[*node].running = None;
                }
                Answer::Done
            }
            Action::Compare { node } => Answer::Fingerprint(self.schema_fingerprint(&self.nodes[*node])),
            Action::CatchUp { node } => {
                assert!(self.nodes[*node].running.is_none());
                (self.nodes[*node].desync, self.nodes[*node].joining) = (false, 0);
                Answer::Done
            }
            Action::Admit { node } => {
                let it = &mut self.nodes[*node];
                assert!(!it.desync && it.running.is_none() && it.joining == 0, "only a whole node serves");
                (it.serving, it.remembered, it.late) = (true, false, false);
                Answer::Done
            }
            Action::ChangeRows => {
                let unit = self.units.iter_mut().find(|(first, ..)| *first == base).expect("a pass that changes rows");
                // The transaction records that it has run, so it runs only once.
                if unit.2 == 0 {
                    if refuses {
                        return fault("duplicate key");
                    }
                    unit.2 += 1;
                    assert!(self.nodes.iter().all(|node| node.schema == base), "in its place");
                    self.nodes.iter_mut().for_each(|node| node.schema += unit.1);
                }
                Answer::Done
            }
            Action::Copy if refuses => Answer::Failed(Fault::of_copy("a row could not be copied")),
            Action::Copy => Answer::Done,
            Action::Swap if refuses => fault("the table is locked"),
            Action::Swap => {
                assert!(self.copying, "only a copy is swapped in");
                assert!(self.nodes.iter().all(|node| node.indexed == self.index_builds), "with all its indexes");
                (self.copying, self.old) = (false, true);
                self.nodes.iter_mut().for_each(|node| node.schema += self.swapped_together);
                Answer::Done
            }
            Action::Tidy => {
                (self.copying, self.old) = (false, false);
                self.nodes.iter_mut().for_each(|node| node.indexed = 0);
                Answer::Done
            }
            Action::SendBatch { .. } | Action::CountBatch { .. } if self.nodes.iter().any(|node| node.away > 0) => {
                self.advance_after_survey();
                Answer::Unsure("a node does not answer".into())
            }
            Action::SendBatch { passes } => {
                assert_eq!(self.common_schema(), Some(base), "no statement is sent twice");
                let fits = (base..base + passes).take_while(|number| self.bad.is_none_or(|(_, bad)| bad != *number));
                let sent = fits.count() / if refuses || cancelled { 2 } else { 1 };
                self.nodes.iter_mut().for_each(|node| node.schema += sent);
                Answer::PassesDone(sent)
            }
            Action::CountBatch { .. } => Answer::PassesDone(self.nodes[0].schema - base),
            Action::Toi { direction: Direction::Back } if self.expensive => {
                Answer::Failed(Fault::new(FaultKind::Refused, "it would copy the table"))
            }
            Action::Toi { direction } => {
                self.sent += 1;
                let (from, to) = match direction {
                    Direction::Forward => (base, base + 1),
                    Direction::Back => (base + 1, base),
                };
                let failed = self.bad.is_some_and(|(_, bad)| bad == base);
                for (number, node) in self.nodes.iter_mut().enumerate() {
                    if !failed && self.deaf != Some(number) && node.schema == from {
                        node.schema = to;
                    }
                }
                if failed { fault("no such column") } else { Answer::Done }
            }
        }
    }

    fn is_back_to_normal(&self) -> bool {
        !self.copying
            && self.pool == WRITER
            && !self.old
            && self.nodes.iter().all(|node| node.serving && !node.late && !node.desync && node.running.is_none())
    }

    fn common_schema(&self) -> Option<usize> {
        (!self.has_mixed_schemas()).then(|| self.nodes[0].schema)
    }
}

/// How a simulated process ended.
enum Exit {
    Ended(Ending),
    Died,
}

fn state_via_journal(machine: &Machine) -> State {
    let written = serde_json::to_string(&machine.state().record()).unwrap();
    serde_json::from_str::<super::Record>(&written).unwrap().state(machine.plan())
}

/// One process: until the run ends or the process dies.
fn process(
    machine: &mut Machine,
    cluster: &mut Cluster,
    luck: &mut dyn Iterator<Item = Luck>,
    journal: &mut State,
) -> Exit {
    let plan = machine.plan().clone();
    let mut effects = machine.step(Input::Start);
    let mut killed = false;
    for _ in 0..10_000 {
        let Some(Effect::Do(command)) = effects.first().cloned() else {
            *journal = state_via_journal(machine);
            let Some(Effect::End(ending)) = effects.pop() else { panic!("neither an action nor an end: {effects:?}") };
            return Exit::Ended(ending);
        };
        if let Action::Checkpoint(before) = command.action {
            let Some(answer) = waits::checkpoint(machine, cluster, before, journal) else { return Exit::Died };
            effects = machine.step(Input::Answer(command.id, answer));
            continue;
        }
        if let Some(desk) = &mut cluster.desk {
            desk.assert_checkpoint_passed(&command.action, machine.state());
        }
        if command.action.changes() {
            *journal = state_via_journal(machine);
        }
        assert!(!(killed && command.action == Action::Survey), "a kill is given time");
        killed = matches!(command.action, Action::Kill { .. });
        let base = plan.passes[..machine.state().pass].iter().map(|pass| pass.statements.len()).sum();
        let luck = luck.next().unwrap_or(Luck::Good);
        if let Action::Drain { node } = &command.action {
            cluster.nodes[*node].remembered = true;
            // The balancer has taken the order, and does not show it yet.
            cluster.nodes[*node].late = matches!(luck, Luck::DeadBefore | Luck::Interrupt);
        }
        if luck == Luck::DeadBefore {
            return Exit::Died;
        }
        let mut cancelled = false;
        if luck == Luck::Interrupt {
            let asked = machine.step(Input::Interrupt("Stopped.".into()));
            assert!(asked.iter().all(|effect| matches!(effect, Effect::Cancel(id) if *id == command.id)));
            cancelled = !asked.is_empty();
        }
        let may_skip = machine.state().window_may_skip_nodes();
        cluster.index_builds = plan.passes[machine.state().pass].index_builds;
        cluster.swapped_together = plan.passes[machine.state().pass].statements.len();
        let answer = cluster.act(&command.action, base, cancelled, luck == Luck::Refuses, may_skip);
        cluster.apply_mishap(luck);
        cluster.tick();
        // TOI does not run on a node whose provider is paused: the stranger's statement comes between two steps.
        if luck == Luck::Stranger && matches!(command.action, Action::Admit { .. } | Action::Release { node: 1.., .. })
        {
            cluster.strange += 1;
        }
        if luck == Luck::DeadAfter {
            if let Action::CatchUp { node } = command.action {
                // The node was told to resync, and is not Synced yet.
                cluster.nodes[node].joining = 2;
            }
            return Exit::Died;
        }
        let loses = command.action.changes() || matches!(command.action, Action::Compare { .. });
        let answer = if luck == Luck::Unsure && loses { Answer::Unsure("lost".into()) } else { answer };
        if luck == Luck::Twice {
            assert!(machine.step(Input::Answer(command.id + 7, Answer::Done)).is_empty());
        }
        effects = machine.step(Input::Answer(command.id, answer.clone()));
        if luck == Luck::Twice {
            assert!(machine.step(Input::Answer(command.id, answer)).is_empty());
        }
    }
    panic!("the run does not come to an end");
}

fn plan(shape: &[(Method, usize, bool)], invertible: bool) -> RunPlan {
    let mut index = 0;
    let passes = shape
        .iter()
        .map(|(method, statements, window)| RunPass {
            in_service: false,
            batch: 0,
            index_builds: if *method == Method::ShadowTable { statements - 1 } else { 0 },
            method: *method,
            statements: (0..*statements)
                .map(|_| {
                    index += 1;
                    let invertible = invertible && !method.swaps() && *method != Method::Rows;
                    let name = "add column on d.t".to_owned();
                    let rollable = *method == Method::Rsu;
                    let divided = *method == Method::Rows && index % 2 == 0;
                    RunStatement { index, invertible, must_show: true, repeatable: true, rollable, divided, name }
                })
                .collect(),
            window: *window,
            // In this simulation, a pass with a conversion window also has guards.
            guards: *window,
            needs_local_guards: *window,
        })
        .collect();
    RunPlan {
        passes,
        nodes: ["n1", "n2", "n3"].map(str::to_owned).to_vec(),
        writer: Some(WRITER),
        min_serving: 2,
        patience: Duration::from_secs(5),
    }
}

/// The settings of a property test. Seeds that have failed are kept in `fixtures`, and are tried first.
fn proptest_cases(cases: u32) -> ProptestConfig {
    let seeds = FileFailurePersistence::SourceParallel("fixtures/proptest-regressions");
    // The same cases each time, unless `PROPTEST_RNG_SEED` names others.
    let rng_seed = proptest::test_runner::RngSeed::Fixed(1);
    ProptestConfig { cases, rng_seed, failure_persistence: Some(Box::new(seeds)), ..ProptestConfig::default() }
}

fn shapes() -> impl Strategy<Value = Vec<(Method, usize, bool)>> {
    let pass = prop_oneof![
        Just((Method::Toi, 1, false)),
        (1usize..4).prop_map(|statements| (Method::ShadowTable, statements, false)),
        (1usize..3).prop_map(|statements| (Method::Rows, statements, false)),
        (1usize..4, any::<bool>()).prop_map(|(statements, window)| (Method::Rsu, statements, window)),
    ];
    proptest::collection::vec(pass, 1..3)
}

/// Rows do not survive it when some nodes hold a TOI statement and others do not.
fn cluster_of(shape: &[(Method, usize, bool)]) -> Cluster {
    let mut cluster = Cluster::new(3);
    let mut number = 0;
    for (method, statements, _) in shape {
        if *method == Method::Toi {
            cluster.incompatible.push(number);
        }
        if *method == Method::Rows {
            cluster.units.push((number, *statements, 0));
            cluster.silent.extend(number..number + statements);
        }
        number += statements;
    }
    cluster
}

fn total(plan: &RunPlan) -> usize {
    plan.passes.iter().map(|pass| pass.statements.len()).sum()
}

fn end_of(exit: Exit) -> Ending {
    match exit {
        Exit::Ended(ending) => ending,
        Exit::Died => panic!("died"),
    }
}

fn run(plan: &RunPlan, cluster: &mut Cluster) -> (Ending, State) {
    let mut journal = State::fresh(plan);
    let mut machine = Machine::new(plan.clone(), journal.clone());
    let ending = end_of(process(&mut machine, cluster, &mut std::iter::empty(), &mut journal));
    (ending, journal)
}
