//! The state as the journal holds it. Its form stays, so that one version can resume the run of another.

use serde::{Deserialize, Serialize};

use super::method_state::{Copying, Extent, MethodState, Reply, Rows, Rsu, Toi};
use super::{Direction, RunPlan, State};

/// A state in the journal. The plan says which method its fields belong to.
pub type Record = State<Fields>;

/// The fields of all methods.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Fields {
    sent: bool,
    #[serde(default)]
    undoing: bool,
    #[serde(default, rename = "dear")]
    expensive: bool,
    toi_error: Option<String>,
    #[serde(default)]
    toi_unsure: bool,
    window: Extent,
    #[serde(default)]
    guards: Extent,
    #[serde(default)]
    copy: Extent,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    next_statement: Option<usize>,
}

impl<M> State<M> {
    fn with_method<N>(self, method: N) -> State<N> {
        let Self { pass, goal, nodes, chain, in_flight, batch, touched, fault, now, .. } = self;
        State { pass, goal, nodes, chain, in_flight, batch, method, touched, fault, now }
    }
}

impl State {
    /// The state in the form that the journal stores.
    pub fn record(&self) -> Record {
        let mut fields = Fields { sent: self.method.sent(), ..Fields::default() };
        match self.method {
            MethodState::Toi(Toi { sent, reply, expensive }) => {
                let error = || self.fault.as_ref().map(|fault| fault.text.clone()).unwrap_or_default();
                fields.toi_error = (reply == Some(Reply::Failed)).then(error);
                fields.toi_unsure = reply == Some(Reply::Unheard);
                (fields.undoing, fields.expensive) = (sent == Some(Direction::Back), expensive);
            }
            MethodState::Rsu(Rsu { window, guards, .. }) => (fields.window, fields.guards) = (window, guards),
            MethodState::Copy(Copying { copy, swap }) => {
                (fields.copy, fields.toi_unsure) = (copy, swap == Some(Reply::Unheard))
            }
            MethodState::Rows(rows) => fields.next_statement = rows.next,
        }
        self.clone().with_method(fields)
    }
}

impl Record {
    /// Reads the record from the body of a schema change's journal entry.
    pub(crate) fn in_entry(body: &serde_json::Value) -> serde_json::Result<Self> {
        Self::deserialize(&body["state"])
    }

    /// Restores the state from this record. `plan` says which method the pass has.
    pub fn state(self, plan: &RunPlan) -> State {
        let Fields { sent, undoing, expensive, ref toi_error, toi_unsure, window, guards, copy, next_statement } =
            self.method;
        let reply = toi_error.as_ref().map(|_| Reply::Failed).or(toi_unsure.then_some(Reply::Unheard));
        let direction = if undoing { Direction::Back } else { Direction::Forward };
        let method = match MethodState::new(plan.method(self.pass)) {
            MethodState::Toi(_) => MethodState::Toi(Toi { sent: sent.then_some(direction), reply, expensive }),
            MethodState::Rsu(_) => MethodState::Rsu(Rsu { window, guards, window_failed: false }),
            MethodState::Copy(_) => {
                MethodState::Copy(Copying { copy, swap: sent.then(|| reply.unwrap_or(Reply::Done)) })
            }
            MethodState::Rows(_) => MethodState::Rows(Rows { begun: sent, next: next_statement }),
        };
        let mut state = self.with_method(method);
        // A new member is in the plan before it is in a record.
        while state.nodes.len() < plan.nodes.len() {
            state.join(None);
        }
        state
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::plan::Method;
    use crate::run::plan::RunPass;

    #[test]
    fn what_an_earlier_version_wrote_is_read_and_written_as_it_was() {
        let record = json!({
            "pass": 1,
            "goal": "forward",
            "nodes": [
                { "place": "serving", "desynced": false, "done": 2, "compared": true, "conversions": "" },
                { "place": "out", "desynced": true, "done": 1, "compared": true, "conversions": "ALL_LOSSY" },
            ],
            "chain": ["a", "b", null],
            "flight": { "node": 1, "statement": 1, "direction": "forward" },
            "sent": false, "undoing": false, "dear": false, "toi_error": null, "toi_unsure": false,
            "window": false, "guards": false, "copy": false,
            "touched": true,
            "fault": { "kind": "interrupted", "text": "Stopped at your request." },
        });
        let unheard = Some(Reply::Unheard);
        for (method, set, expected) in [
            (
                Method::Toi,
                "sent undoing dear toi_unsure",
                MethodState::Toi(Toi { sent: Some(Direction::Back), reply: unheard, expensive: true }),
            ),
            (Method::Rsu, "window", MethodState::Rsu(Rsu { window: Extent::Part, ..Rsu::default() })),
            (Method::Rsu, "guards", MethodState::Rsu(Rsu { guards: Extent::Part, ..Rsu::default() })),
            (
                Method::ShadowTable,
                "copy sent toi_unsure",
                MethodState::Copy(Copying { copy: Extent::Part, swap: unheard }),
            ),
            (Method::Rows, "sent", MethodState::Rows(Rows { begun: true, next: None })),
        ] {
            let pass = RunPass {
                in_service: false,
                method,
                statements: Vec::new(),
                window: false,
                guards: false,
                needs_local_guards: false,
                batch: 0,
                index_builds: 0,
            };
            let plan = RunPlan {
                passes: vec![pass; 2],
                nodes: Vec::new(),
                writer: None,
                min_serving: 0,
                patience: Default::default(),
            };
            let mut record = record.clone();
            set.split(' ').for_each(|field| record[field] = json!(true));
            let state = serde_json::from_value::<Record>(record.clone()).unwrap().state(&plan);
            assert_eq!(state.method, expected);
            assert_eq!(serde_json::to_value(state.record()).unwrap(), record);
        }
    }
}
