//! A stopped run as the journal holds it.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;

use crate::balancer::FleetSaved;
use crate::engine::apply::safeguard::gtid::Reserved;
use crate::engine::runtime::journal_writer::FoundRun;
use crate::failure::{ExitCode, Failure};
use crate::plan::Plan;
use crate::run::{Record, RunPlan, State};

/// The plan and state that an earlier process left in the journal.
pub(crate) struct StoredRun {
    pub(crate) plan: Plan,
    pub(crate) state: Option<State>,
    /// The balancer state of each drained node from before its drain.
    pub(crate) rotation: BTreeMap<String, FleetSaved>,
    /// The GTIDs that the run reserved last.
    pub(crate) gtids: Option<Reserved>,
}

impl StoredRun {
    /// Reads a stopped run from its journal rows. Fails (exit 3 or 7) if an incompatible version of the program wrote them.
    pub(crate) fn read(found: &FoundRun) -> Result<Self, Failure> {
        const OTHER_VERSION: &str =
            "Was it written by another version of this program? Use that version to end the run.";
        let broken = |what: &str, error: serde_json::Error| {
            let text = format!("The {what} of run {} in the journal cannot be read: {error}.", found.run.id);
            Failure::new(ExitCode::Unknown, text).hint(OTHER_VERSION)
        };
        let plan = Plan::deserialize(&found.run.plan).map_err(|error| broken("plan", error))?;
        let Some(body) = found.last.as_ref().map(|entry| &entry.body) else {
            return Ok(Self { plan, state: None, rotation: BTreeMap::new(), gtids: None });
        };
        let record = Record::in_entry(body).map_err(|error| broken("state", error))?;
        let state = record.state(&RunPlan::of(&plan));
        let mut rotation = BTreeMap::new();
        for (node, saved) in body.get("rotation").and_then(Value::as_object).into_iter().flatten() {
            let saved = serde_json::from_value(saved.clone()).map_err(|error| {
                let text = format!(
                    "The journal's record of the balancer state of node {node} before run {} drained it cannot be \
                     read: {error}. Nothing was changed, and the node may be out of rotation.",
                    found.run.id
                );
                Failure::refused(text).hint(OTHER_VERSION)
            })?;
            rotation.insert(node.clone(), saved);
        }
        let gtids = serde_json::from_value(body["gtids"].clone()).map_err(|error| broken("state", error))?;
        Ok(Self { plan, state: Some(state), rotation, gtids })
    }

    /// Adds a new member, which has this `slave_type_conversions`.
    pub(crate) fn add_member(&mut self, name: &str, conversions: Option<String>) {
        self.plan.nodes.push(name.to_owned());
        self.plan.without.retain(|gone| gone != name);
        if let Some(state) = &mut self.state {
            state.join(conversions);
        }
    }

    /// Removes lost nodes from the run. Returns the saved balancer state of those that the run had drained.
    ///
    /// # Errors
    /// A name that is not in the run, or no node that stays (exit 3).
    pub(crate) fn remove_lost_nodes(&mut self, nodes: &[String]) -> Result<Vec<FleetSaved>, Failure> {
        let mut saved = Vec::new();
        for name in nodes {
            // An earlier command has already removed this node.
            if self.plan.without.contains(name) {
                continue;
            }
            let Some(place) = self.plan.nodes.iter().position(|node| node == name) else {
                return Err(Failure::refused(format!(
                    "`--gone-node` names {name}, and the run has the nodes {}. Nothing was changed.",
                    self.plan.nodes.join(", ")
                )));
            };
            if self.plan.nodes.len() == 1 {
                return Err(Failure::refused("`--gone-node` names every node of the run. Nothing was changed."));
            }
            let name = self.plan.nodes.remove(place);
            if let Some(state) = &mut self.state {
                state.lose(place);
            }
            // If the writer is lost, its clients stay on the standby.
            if let Some(writer) = self.plan.writer.take_if(|writer| writer.node == name) {
                let has_moved = self.state.iter().flat_map(|state| &state.nodes).any(|node| node.stands_in);
                if let Some(standby) = writer.read_only_standby.filter(|_| has_moved) {
                    tracing::warn!(
                        "Node {standby} has taken the writes of {name}, and does not get its read_only back. Before {name} \
                         returns, run SET GLOBAL read_only = ON on the one that is not to be the writer."
                    );
                }
                self.state.iter_mut().flat_map(|state| &mut state.nodes).for_each(|node| node.stands_in = false);
            }
            // No other node's `read_only` is lifted in the place of a lost standby's. The writer's drain says what it needs.
            if let Some(writer) = &mut self.plan.writer {
                writer.read_only_standby.take_if(|standby| *standby == name);
            }
            saved.extend(self.rotation.remove(&name));
            self.plan.without.push(name);
        }
        // With two nodes left, one of them serves alone while the other one changes.
        let most = (self.plan.nodes.len() - 1).max(1);
        if !nodes.is_empty() {
            self.plan.policy.min_serving = self.plan.policy.min_serving.min(most);
        }
        Ok(saved)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::run::RunPlan;

    fn left() -> StoredRun {
        let plan = json!({ "v": 1, "server_version": "", "statements": [], "nodes": ["n1", "n2", "n3"] });
        let plan: crate::plan::Plan = serde_json::from_value(plan).unwrap();
        let mut state = State::fresh(&RunPlan::of(&plan));
        state.nodes[2].done = 1;
        StoredRun { plan, state: Some(state), rotation: BTreeMap::new(), gtids: None }
    }

    #[test]
    fn a_run_goes_on_with_the_nodes_that_are_there() {
        let mut left = left();
        for _ in 0..2 {
            left.remove_lost_nodes(&["n1".to_owned()]).unwrap();
        }
        let done: Vec<usize> = left.state.unwrap().nodes.iter().map(|node| node.done).collect();
        assert_eq!((left.plan.nodes, done), (vec!["n2".to_owned(), "n3".to_owned()], vec![0, 1]));
        assert_eq!((left.plan.without, left.plan.policy.min_serving), (vec!["n1".to_owned()], 1));
    }

    #[test]
    fn a_node_that_is_not_in_the_run_and_the_last_one_are_refused() {
        for names in [&["n4"][..], &["n1", "n2", "n3"]] {
            let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
            assert!(left().remove_lost_nodes(&names).is_err(), "{names:?}");
        }
    }
}
