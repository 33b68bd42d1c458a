//! How a run ended, for people and for the exit code.

use serde::{Deserialize, Serialize};

use super::{FaultKind, Goal, Rotation, RunPlan, Standing, State, StatementResult, StatementState, WayOn};
use crate::consent::Question;
use crate::failure::ExitCode;
use crate::plan::Method;

/// How a run ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Outcome {
    /// Every node holds every statement.
    Done,
    /// Every node is as it was before the pass, because the user asked for it. The passes before it stay.
    RolledBack,
    /// A precondition did not hold, and nothing was touched.
    Refused,
    /// Something could not be seen, and nothing was touched.
    Unobservable,
    /// The run failed, and everything is as before.
    Undone,
    /// The run stopped half-way in a safe state, and can be resumed.
    Resumable,
    /// A schema or the outcome of a step is not understood, so a person must look.
    Unknown,
}

impl Outcome {
    pub fn code(self) -> ExitCode {
        match self {
            Self::Done | Self::RolledBack => ExitCode::Done,
            Self::Refused => ExitCode::Refused,
            Self::Unobservable => ExitCode::Unobservable,
            Self::Undone => ExitCode::Undone,
            Self::Resumable => ExitCode::Resumable,
            Self::Unknown => ExitCode::Unknown,
        }
    }

    /// The outcome of a command that ended before there was a run.
    pub(crate) fn without_run(code: ExitCode) -> Self {
        match code {
            ExitCode::Done => Self::Done,
            ExitCode::Unobservable => Self::Unobservable,
            ExitCode::Undone => Self::Undone,
            ExitCode::Resumable => Self::Resumable,
            ExitCode::Unknown => Self::Unknown,
            _ => Self::Refused,
        }
    }

    /// Whether the run is closed, with nothing left to resume or decide.
    pub(crate) fn is_final(self) -> bool {
        !matches!(self, Self::Resumable | Self::Unknown)
    }

    /// The word in events and in the journal.
    pub fn word(self) -> &'static str {
        match self {
            Self::Done => "done",
            Self::RolledBack => "rolled_back",
            Self::Refused => "refused",
            Self::Unobservable => "unobservable",
            Self::Undone => "undone",
            Self::Resumable => "resumable",
            Self::Unknown => "unknown",
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ending {
    pub outcome: Outcome,
    /// What went wrong; empty when nothing did.
    pub text: String,
    /// The number and the SQL state of the server's error, where one is the cause.
    #[serde(skip)]
    pub error: Option<(u16, String)>,
    /// What the run has left changed on the cluster, one sentence each.
    pub left: Vec<String>,
    /// Nothing was changed, because a table has outgrown the planned method. A new plan may run.
    #[serde(skip)]
    pub outgrown: bool,
    /// The last look has found a node out of service, which `text` names.
    #[serde(skip)]
    pub lacks_node: bool,
    /// The run has stopped before a swap, and its shadow tables stay.
    #[serde(skip)]
    pub keeps_copy: bool,
    #[serde(skip)]
    pub way_on: WayOn,
    /// The question at which the run has stopped.
    #[serde(skip)]
    pub question: Option<Box<Question>>,
    /// What has become of each statement.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub statements: Vec<StatementResult>,
}

/// Derives the outcome and the closing message from the final state.
pub(super) fn ending(plan: &RunPlan, state: &State) -> Ending {
    let left = left_behind(plan, state);
    let (text, error) = state.fault.clone().map(|fault| (fault.text, fault.error)).unwrap_or_default();
    let ending = Ending {
        outcome: outcome(plan, state),
        text,
        error,
        left,
        outgrown: false,
        lacks_node: false,
        keeps_copy: keeps_copy(plan, state),
        way_on: state.fault.as_ref().map(|fault| fault.way_on).unwrap_or_default(),
        question: state.fault.as_ref().and_then(|fault| fault.question.clone()),
        statements: state.results(plan),
    };
    if ending.outcome != Outcome::Resumable || state.fault.as_ref().is_none_or(|it| it.kind != FaultKind::LeaseLost) {
        return ending;
    }
    let left = vec!["This process cannot know what is left, because another may have gone on with the run.".to_owned()];
    Ending { left, keeps_copy: false, way_on: WayOn::Look, statements: Vec::new(), ..ending }
}

fn keeps_copy(plan: &RunPlan, state: &State) -> bool {
    let is_spoiled = state.goal == Goal::Back || state.fault.as_ref().is_some_and(|fault| fault.spoils_copy);
    plan.method(state.pass) == Some(Method::ShadowTable)
        && state.method.copy().is_there()
        && !state.method.sent()
        && !is_spoiled
}

fn outcome(plan: &RunPlan, state: &State) -> Outcome {
    let home = state.nodes.iter().all(|node| node.in_service() && !node.stands_in)
        && !state.method.window().is_there()
        && !state.method.guards().is_there()
        && !state.method.copy().is_there()
        && state.in_flight.is_none()
        && state.batch.is_none();
    let complete = match plan.passes.get(state.pass) {
        None => true,
        // The last survey must have covered every node, and found no reason to stop.
        Some(pass) => {
            state.now.sound
                && state.pass + 1 == plan.passes.len()
                && state.nodes.iter().all(|node| node.done == pass.statements.len())
        }
    };
    // An interrupt after all work was done still counts as success. A rollback that failed does not.
    let undisturbed = state.fault.as_ref().is_none_or(|fault| fault.kind == FaultKind::Interrupted);
    if home && complete && undisturbed {
        return Outcome::Done;
    }
    let Some(fault) = &state.fault else {
        return if home && state.goal == Goal::Back { Outcome::RolledBack } else { Outcome::Resumable };
    };
    if fault.kind == FaultKind::Unknown {
        return Outcome::Unknown;
    }
    if !home || state.progress() {
        return Outcome::Resumable;
    }
    if state.now.without_record && !state.touched && fault.way_on == WayOn::Resume {
        // With no step in the journal, the fault may be something that the earlier process left behind. A fault with a way on of
        // its own has a known cause.
        return Outcome::Unknown;
    }
    match fault.kind.exit_code_if_untouched() {
        _ if state.touched => Outcome::Undone,
        ExitCode::Refused => Outcome::Refused,
        ExitCode::Unobservable => Outcome::Unobservable,
        ExitCode::Unknown => Outcome::Unknown,
        _ => Outcome::Undone,
    }
}

/// One sentence for each thing that this run has changed and not put right.
fn left_behind(plan: &RunPlan, state: &State) -> Vec<String> {
    let mut left = Vec::new();
    for (node, name) in state.nodes.iter().zip(&plan.nodes) {
        if node.place != Rotation::Serving {
            left.push(format!("Node {name} is out of rotation."));
        }
        if node.desynced {
            left.push(format!("Node {name} has wsrep_desync=ON."));
        }
    }
    if state.nodes.iter().any(|node| node.stands_in) {
        left.push(
            "A standby may still have clients of the writer, and read_only switched off if it had that. `schema resume` moves \
             them back."
                .to_owned(),
        );
    }
    let pass = plan.passes.get(state.pass).filter(|pass| pass.method == Method::Rows && state.method.sent());
    if let Some(statement) = pass.and_then(|pass| pass.statements.first()) {
        let rest = match state.goal {
            Goal::Back => ", and these changes stay.",
            _ => "; `schema resume` changes the others.",
        };
        left.push(format!("Statement {} may have changed a part of its rows{rest}", statement.index));
    }
    if let Some(sent) = &state.in_flight {
        left.push(format!("A statement may still be running on node {}.", plan.nodes[sent.node]));
    }
    if state.method.window().is_there() {
        left.push(
            "slave_type_conversions is set on every node, and must stay so until all hold the same schema.".to_owned(),
        );
    }
    if state.method.guards().is_there() {
        left.push(
            "Triggers named `galera_schema_guard_...` refuse values that fit only one of the two schemas. They must \
             stay until all nodes have the same schema. `schema resume` and `schema abort` remove them."
                .to_owned(),
        );
    }
    if keeps_copy(plan, state) {
        left.push(
            "The shadow table is kept, and its mirror is still on: each write to the table costs a second one. `schema \
             resume` goes on from here, and `schema abort` drops the copy."
                .to_owned(),
        );
    } else if state.method.copy().is_there() {
        left.push(
            "A copy was begun: its triggers, and its table or hidden column, may still be there. `schema resume` and `schema abort` \
             remove them."
                .to_owned(),
        );
    }
    if state.pass >= plan.passes.len() {
        return left;
    }
    if state.pass > 0 && state.goal == Goal::Back && state.fault.is_none() {
        let applied = state.results(plan).into_iter().filter(|result| result.state == StatementState::Applied);
        let stay: Vec<String> = applied.map(|result| result.index.to_string()).collect();
        left.push(format!(
            "Statement(s) {} of the plan were complete on every node and stay. Only the unfinished change was undone.",
            stay.join(", ")
        ));
    }
    if state.has_mixed_schemas() {
        left.push(Standing::of(plan, state).words());
    }
    left
}
