//! What the machine needs to know of a plan.

use std::time::Duration;

use crate::consent::Consent;
use crate::ddl::Verdict;
use crate::ddl::ast::Kind;
use crate::plan::{Method, PassStep, Plan, PlannedStatement, batch_lengths};

/// A statement as the machine sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RunStatement {
    /// The statement's index in the plan, 1-based.
    pub index: usize,
    /// The statement has an inverse that can be run.
    pub invertible: bool,
    /// A successful statement must change its object's definition.
    pub must_show: bool,
    /// Running the statement twice is harmless: at worst the server says that it is done already.
    pub repeatable: bool,
    /// The statement can be applied or undone node by node without a conversion window: replication between the two schemas is
    /// safe, always or under conditions that the user has accepted.
    pub rollable: bool,
    /// The statement commits in chunks, so some of its rows may have changed when it stops.
    pub divided: bool,
    /// The statement's operation and object, without its text. For messages only.
    pub name: String,
}

/// One pass as the machine sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RunPass {
    /// The method of all its statements; never `Refuse`.
    pub method: Method,
    pub statements: Vec<RunStatement>,
    /// A conversion window must be open while the nodes differ.
    pub window: bool,
    /// Triggers must refuse, while the nodes differ, what only one of the schemas can hold.
    pub guards: bool,
    /// Some guard triggers are local: they can be created only on a node that has already changed.
    pub needs_local_guards: bool,
    /// The nodes change one after the other without a drain.
    pub in_service: bool,
    /// The number of passes in the batch that begins with this one, or 0.
    pub batch: usize,
    /// The number of shadow tables whose indexes each node builds before the swap.
    pub index_builds: usize,
}

/// The machine's view of a plan: no text of statements, no names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RunPlan {
    pub passes: Vec<RunPass>,
    /// The names of the nodes, in the order of the plan. For messages only.
    pub nodes: Vec<String>,
    /// The one node that takes the clients' writes.
    pub writer: Option<usize>,
    /// The number of nodes that must stay in service.
    pub min_serving: usize,
    /// How long a node that is away may take to come back before the run stops.
    pub patience: Duration,
}

impl RunPlan {
    /// The method of a pass; `None` after the last one.
    pub(super) fn method(&self, pass: usize) -> Option<Method> {
        self.passes.get(pass).map(|pass| pass.method)
    }

    pub fn of(plan: &Plan) -> Self {
        let passes = plan
            .passes
            .iter()
            .zip(batch_lengths(plan))
            .enumerate()
            .map(|(number, (pass, batch))| {
                let (statements, steps) = (plan.statements_of(number), plan.steps_of(number));
                RunPass {
                    method: pass.method,
                    batch,
                    in_service: statements.iter().any(|statement| statement.rolls_in_service()),
                    index_builds: plan.index_builds(number).len(),
                    statements: statements
                        .iter()
                        .map(|statement| RunStatement::of(statement, &plan.accepted))
                        .collect(),
                    window: steps.iter().any(|step| matches!(step, PassStep::OpenWindow(_))),
                    guards: steps.iter().any(|step| matches!(step, PassStep::Guard(..))),
                    needs_local_guards: steps.iter().any(|step| matches!(step, PassStep::GuardLocally(..))),
                }
            })
            .collect();
        Self {
            passes,
            nodes: plan.nodes.clone(),
            writer: plan.writer.as_ref().and_then(|writer| plan.nodes.iter().position(|node| *node == writer.node)),
            min_serving: plan.policy.min_serving,
            patience: plan.policy.drain_timeout,
        }
    }
}

impl RunStatement {
    fn of(statement: &PlannedStatement, accepted: &Consent) -> Self {
        Self {
            index: statement.index,
            // A swap cannot be undone: what was written since is not in the old table or column.
            invertible: !(statement.method().swaps() || statement.method() == Method::Rows)
                && statement.rollback.as_ref().is_some_and(|way| way.sql.is_some()),
            must_show: statement.idempotence.must_show,
            repeatable: statement.idempotence.repeatable,
            // Trigger DDL is always safe node by node: a trigger fires on the client's node, not where its rows are applied.
            rollable: statement.effect.kind.is_of_trigger() || can_run_by_rsu(statement, accepted),
            divided: statement.rows().is_some_and(|rows| rows.chunks.is_some() || rows.commits_itself()),
            name: name(statement),
        }
    }
}

fn can_run_by_rsu(statement: &PlannedStatement, accepted: &Consent) -> bool {
    let holds =
        match statement.rsu.verdict {
            Verdict::Safe => true,
            Verdict::Conditional => statement.rsu.conditions.iter().all(|condition| {
                condition.risk().is_some_and(|risk| accepted.allows(risk, &statement.source.subject()))
            }),
            Verdict::Unsafe => false,
        };
    holds && statement.conversion_window().is_none()
}

fn name(statement: &PlannedStatement) -> String {
    let clauses: Vec<&str> = statement.clauses().collect();
    let what = if clauses.is_empty() { statement.effect.kind.to_string() } else { clauses.join(", ") };
    let what = if statement.effect.kind == Kind::Dml { "row change".to_owned() } else { what.replace('_', " ") };
    match &statement.effect.object {
        Some(object) => format!("{what} on {object}"),
        None => what,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn statement(verdict: &str, accepted: &[String]) -> RunStatement {
        let sql = "alter table t add a int";
        let statement: PlannedStatement = serde_json::from_value(json!({
            "index": 1, "file": "-e", "line": 1, "sql": sql, "kind": "alter_table", "object": "d.t",
            "operations": [{ "op": "add_column" }], "algorithm": null, "lock": null, "method": "TOI", "reasons": [],
            "execute": sql, "estimate": {},
            "rsu": { "verdict": verdict, "old_to_new": "ok", "new_to_old": "ok",
                     "conditions": [{ "code": "no-nulls", "text": "" }] },
        }))
        .unwrap();
        RunStatement::of(&statement, &Consent::from(accepted.to_vec()))
    }

    #[test]
    fn only_what_is_safe_or_accepted_may_stand_on_some_nodes_only() {
        let rollable = |verdict, accepted: &[&str]| {
            let accepted: Vec<String> = accepted.iter().map(|code| (*code).to_owned()).collect();
            statement(verdict, &accepted).rollable
        };
        assert!(rollable("safe", &[]) && rollable("conditional", &["no-nulls"]));
        assert!(!rollable("conditional", &[]) && !rollable("conditional", &["no-orphans"]));
        assert!(!rollable("unsafe", &["no-nulls"]));
    }
}
