//! Where a run stands: which node holds which statement, and what stays in force while it waits.

use serde::{Deserialize, Serialize};

use super::method_state::{Extent, MethodState};
use super::plan::RunPlan;
use super::state::State;

/// Whether a node holds a statement.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Holds {
    Yes,
    No,
    /// The statement was sent, and may have changed the node or a part of its rows.
    Begun,
}

/// Which nodes hold one statement of the run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StatementStanding {
    pub index: usize,
    /// The statement's operation and object, for messages.
    pub name: String,
    /// Whether each node holds the statement, in the order of [`Standing::nodes`].
    pub on: Vec<Holds>,
}

/// Which node holds which statement of a run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Standing {
    pub nodes: Vec<String>,
    /// Every statement that the run sends.
    pub statements: Vec<StatementStanding>,
    /// The copy that the run has begun, and not yet swapped in.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub copy: Option<CopyStanding>,
}

/// How far a copy has come.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopyStanding {
    /// The numbers of the statements that it serves.
    pub statements: Vec<usize>,
    /// The share of the rows that it has. `None` if the process has ended without saying so.
    pub percent: Option<u64>,
}

impl CopyStanding {
    pub(crate) fn words(&self) -> String {
        self.percent.map_or_else(|| "partly copied".to_owned(), |percent| format!("{percent} % copied"))
    }
}

impl Standing {
    pub(crate) fn of(plan: &RunPlan, state: &State) -> Self {
        let is_on_its_way = match state.method {
            MethodState::Toi(toi) => toi.reply.is_some() || toi.sent.is_some() && state.chain.get(1) == Some(&None),
            method => method.sent() && state.all_hold(0),
        };
        let holds = |pass: usize, place: usize, node: usize| {
            let is_running = state.in_flight.as_ref().is_some_and(|sent| (sent.node, sent.statement) == (node, place));
            let index = plan.passes[pass].statements[place].index;
            let is_committed = matches!(state.method, MethodState::Rows(rows) if Some(index) < rows.next);
            match pass.cmp(&state.pass) {
                std::cmp::Ordering::Less => Holds::Yes,
                _ if pass < state.pass + state.batch.unwrap_or(0) => Holds::Begun,
                std::cmp::Ordering::Equal if is_committed => Holds::Yes,
                std::cmp::Ordering::Equal if is_running || is_on_its_way => Holds::Begun,
                std::cmp::Ordering::Equal if state.nodes.get(node).is_some_and(|it| it.done > place) => Holds::Yes,
                _ => Holds::No,
            }
        };
        let mut statements = Vec::new();
        for (number, pass) in plan.passes.iter().enumerate() {
            statements.extend(pass.statements.iter().enumerate().map(|(place, statement)| StatementStanding {
                index: statement.index,
                name: statement.name.clone(),
                on: (0..plan.nodes.len()).map(|node| holds(number, place, node)).collect(),
            }));
        }
        let copied = plan.passes.get(state.pass).filter(|_| state.method.copy().is_there() && state.all_hold(0));
        let copy = copied.map(|pass| CopyStanding {
            statements: pass.statements.iter().map(|statement| statement.index).collect(),
            percent: (state.method.copy() == Extent::Whole).then_some(100),
        });
        Self { nodes: plan.nodes.clone(), statements, copy }
    }

    /// Adds how far this process has seen an incomplete copy come.
    pub(crate) fn with_copied(mut self, percent: Option<u64>) -> Self {
        if let Some(copy) = &mut self.copy {
            copy.percent = copy.percent.or(percent);
        }
        self
    }

    /// Groups adjacent statements that are on the same nodes.
    pub(crate) fn groups(&self) -> impl Iterator<Item = &[StatementStanding]> {
        self.statements.chunk_by(|one, next| one.on == next.on)
    }

    /// Describes in sentences which node holds which statement.
    pub(crate) fn words(&self) -> String {
        let sentence = |group: &[StatementStanding]| {
            let subject = match group {
                [first, .., last] => format!("Statements {} to {} are", first.index, last.index),
                _ => format!("Statement {} is", group[0].index),
            };
            let with = |wanted: Holds| {
                let nodes = self.nodes.iter().zip(&group[0].on).filter(|(_, holds)| **holds == wanted);
                nodes.map(|(name, _)| name.as_str()).collect::<Vec<_>>()
            };
            let parts = [("on", Holds::Yes), ("begun on", Holds::Begun), ("not on", Holds::No)];
            let parts =
                parts.into_iter().map(|(word, holds)| (word, with(holds))).filter(|(_, nodes)| !nodes.is_empty());
            let parts: Vec<String> = parts
                .map(|(word, nodes)| match (word, nodes.len() == self.nodes.len()) {
                    ("not on", true) => "on no node".to_owned(),
                    (_, true) => format!("{word} all nodes"),
                    _ => format!("{word} {}", nodes.join(", ")),
                })
                .collect();
            format!("{subject} {}.", parts.join("; "))
        };
        self.groups().map(sentence).collect::<Vec<_>>().join(" ")
    }
}

impl State {
    /// What stays in force while the run waits at its next checkpoint, a sentence each.
    pub(crate) fn in_force_while_waiting(&self) -> Vec<&'static str> {
        let differ = self.has_mixed_schemas() || self.node_out_of_service().is_some();
        [
            (differ, "Nodes hold different schemas, so accepted conditions must keep holding."),
            (self.method.guards().is_there(), "Guards reject values that fit only one of the two schemas."),
            (self.method.window().is_there(), "slave_type_conversions stays set: do not restart a node."),
            (self.method.copy().is_there(), "The copy and its triggers stay."),
            (matches!(self.method, MethodState::Rows(rows) if rows.begun), "A part of the rows may have changed."),
        ]
        .into_iter()
        .filter_map(|(holds, text)| holds.then_some(text))
        .collect()
    }
}
