//! The work between two checkpoints: what it is, how long it may take, and which holds stand before it.

use super::Hold;
use crate::migration::Text;
use crate::plan::{Method, PassStep, Plan, PlannedStatement};
use crate::run::action::Before;

/// Work that cannot wait once it has begun.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct PacedStep {
    /// The step's name in messages, unique within a run: `statement 2 on n1`.
    pub(crate) name: String,
    /// The holds that would stop a run before it.
    pub(crate) holds: Vec<Hold>,
    /// The step's worst-case duration.
    pub(crate) seconds: f64,
    /// The step runs in chunks, with a checkpoint after each.
    pub(crate) in_chunks: bool,
}

impl PacedStep {
    /// The seconds of uninterrupted maintenance window that the step needs; 0 if it runs in chunks.
    pub(crate) fn window_seconds_needed(&self) -> f64 {
        if self.in_chunks { 0.0 } else { self.seconds }
    }

    pub(crate) fn upgrade_of(node: &str, seconds: f64) -> Self {
        Self { name: format!("the upgrade of {node}"), holds: vec![Hold::Node], seconds, in_chunks: false }
    }

    /// The step for the next chunk of a backfill or copy.
    pub(crate) fn next_chunk(plan: &Plan, pass: usize) -> Self {
        let name = format!("the next chunk of {}", statement_range_label(&plan.statements_of(pass)));
        Self { name, holds: Vec::new(), seconds: 0.0, in_chunks: true }
    }

    /// The step after a checkpoint. `nodes` are those of the run now. `is_first`: no node holds anything of the pass.
    pub(crate) fn of(plan: &Plan, nodes: &[String], pass: usize, before: Before, is_first: bool) -> Self {
        if let Some(last) = last_fenced_pass(plan, pass) {
            return Self::of_fenced_passes(plan, pass, last);
        }
        let statements = plan.statements_of(pass);
        let method = statements.first().map_or(Method::Toi, |first| first.method());
        let (what, all) = (statement_range_label(&statements), worst_case_seconds(plan, &statements));
        let destroys = statements.iter().any(|one| takes_data_away(one));
        let holds = |own: Option<Hold>, loses: bool| own.into_iter().chain(loses.then_some(Hold::DataLoss)).collect();
        match before {
            Before::Node(node) if method.swaps() => Self {
                name: format!("the indexes of {what} on {}", nodes[node]),
                holds: vec![Hold::Node],
                seconds: plan.node_turn_seconds(pass) * uncertainty(plan),
                in_chunks: false,
            },
            Before::Node(node) => Self {
                name: format!("{what} on {}", nodes[node]),
                holds: holds(Some(Hold::Node), destroys && is_first),
                seconds: all / plan.nodes.len() as f64,
                in_chunks: false,
            },
            Before::Swap => Self {
                name: format!("the swap of {what}"),
                holds: holds(Some(Hold::Swap), destroys),
                seconds: statements.iter().filter_map(|one| one.estimate.stall_seconds).sum::<f64>()
                    * uncertainty(plan),
                in_chunks: false,
            },
            Before::Statement => {
                let divisible = matches!(statements[..], [one] if one.rows().is_some_and(|it| it.chunks.is_some()));
                let holds = holds(None, destroys && !method.swaps());
                Self { name: what, holds, seconds: all, in_chunks: method.swaps() || divisible }
            }
        }
    }

    /// All steps of a plan, in order.
    pub(crate) fn all(plan: &Plan) -> Vec<Self> {
        let (mut steps, mut number) = (Vec::new(), 0);
        while number < plan.passes.len() {
            let fenced = last_fenced_pass(plan, number);
            let places = if fenced.is_some() { vec![Before::Statement] } else { checkpoints(plan, number) };
            steps.extend(
                places.into_iter().enumerate().map(|(at, before)| Self::of(plan, &plan.nodes, number, before, at == 0)),
            );
            number = fenced.unwrap_or(number) + 1;
        }
        steps
    }

    /// One step for the passes `first..=last`, during which a fence rejects client writes. The run must not wait there, so all
    /// their holds come before the step.
    fn of_fenced_passes(plan: &Plan, first: usize, last: usize) -> Self {
        let statements: Vec<_> = (first..=last).flat_map(|pass| plan.statements_of(pass)).collect();
        let mut holds = Vec::new();
        let swaps = (first..=last).flat_map(|pass| plan.steps_of(pass)).any(|step| matches!(step, PassStep::Swap));
        holds.extend(swaps.then_some(Hold::Swap));
        holds.extend(statements.iter().any(|one| takes_data_away(one)).then_some(Hold::DataLoss));
        holds.extend((first..=last).flat_map(|pass| plan.needs_of(pass)).any(|it| it.drains).then_some(Hold::Node));
        // A fence that rejects only some writes leaves the later checkpoints in force. The run was held before the first.
        if first.checked_sub(1).is_some_and(|earlier| last_fenced_pass(plan, earlier) >= Some(first)) {
            holds.clear();
        }
        Self {
            name: statement_range_label(&statements),
            holds,
            seconds: worst_case_seconds(plan, &statements),
            in_chunks: false,
        }
    }
}

/// Where a run can wait in a pass. Steps that roll share one turn of each node.
fn checkpoints(plan: &Plan, pass: usize) -> Vec<Before> {
    let mut of_steps: Vec<Vec<Before>> = Vec::new();
    for (step, needs) in plan.steps_of(pass).into_iter().zip(plan.needs_of(pass)) {
        of_steps.push(match step {
            _ if needs.drains => (0..plan.nodes.len()).map(Before::Node).collect(),
            PassStep::Roll(it) if it.rolls_in_service() => (0..plan.nodes.len()).map(Before::Node).collect(),
            PassStep::Toi(_) | PassStep::ChangeRows(_) | PassStep::Fill => vec![Before::Statement],
            PassStep::Swap => vec![Before::Swap],
            _ => continue,
        });
    }
    of_steps.dedup();
    of_steps.concat()
}

/// The last pass for which writes are fenced without a break from this pass on. `None` where this pass has no such fence.
fn last_fenced_pass(plan: &Plan, pass: usize) -> Option<usize> {
    let end = |pass: usize| plan.passes.get(pass).and_then(|pass| pass.statements.last().copied());
    let passed = pass.checked_sub(1).and_then(end).unwrap_or(0);
    let mut last = None;
    loop {
        let reached = end(last.unwrap_or(pass))?;
        let lifts = |one: &&PlannedStatement| one.watches.iter().any(|it| it.fences_throughout() && it.from <= reached);
        let until = plan.statements.iter().filter(|one| one.index > passed).rfind(lifts)?.index;
        let now =
            (pass..plan.passes.len()).find(|later| end(*later) >= Some(until)).or(plan.passes.len().checked_sub(1));
        if now == last {
            return last;
        }
        last = now;
    }
}

/// A drop that is kept loses nothing, but the running release misses its column or table all the same.
fn takes_data_away(statement: &PlannedStatement) -> bool {
    !statement.destroys.is_empty() || !statement.keeps.is_empty()
}

fn uncertainty(plan: &Plan) -> f64 {
    plan.rates.unwrap_or_default().uncertainty()
}

/// Seconds for the statements on all nodes. Settling and the comparison of rows do not count: all nodes serve meanwhile.
fn worst_case_seconds(plan: &Plan, statements: &[&PlannedStatement]) -> f64 {
    let settling = plan.nodes.len().saturating_sub(1) as f64 * plan.policy.settle.as_secs_f64();
    let work = |one: &&PlannedStatement| {
        let aside =
            one.estimate.verify_seconds.unwrap_or(0.0) + if one.method() == Method::Rsu { settling } else { 0.0 };
        (one.estimate.total_seconds.unwrap_or(0.0) - aside).max(0.0)
    };
    statements.iter().map(work).sum::<f64>() * uncertainty(plan)
}

fn statement_range_label(statements: &[&PlannedStatement]) -> String {
    match statements {
        // Each statement of a migration tool is the first of its plan.
        [only] if only.source.file == Text::OF_A_TOOL => {
            only.table().map_or_else(|| "the tool's statement".to_owned(), |it| format!("the tool's change of {it}"))
        }
        [first, .., last] => format!("statements {} to {}", first.index, last.index),
        _ => format!("statement {}", statements.first().map_or(0, |one| one.index)),
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// Each statement is a pass, and is expected to take 40 s.
    fn steps(statements: &[(&str, Value)]) -> Vec<(String, Vec<Hold>, f64)> {
        let statement = |(at, (method, more)): (usize, &(&str, Value))| {
            let mut one = json!({
                "index": at + 1, "file": "-e", "line": 1, "sql": "", "kind": "alter_table", "object": null, "operations": [],
                "algorithm": null, "lock": null, "method": method, "reasons": [], "execute": "",
                "rsu": { "verdict": "safe", "old_to_new": "ok", "new_to_old": "ok", "conditions": [] },
                "estimate": { "total_seconds": 40.0, "stall_seconds": 1.0 },
            });
            one.as_object_mut().unwrap().extend(more.as_object().cloned().unwrap_or_default());
            one
        };
        let pass = |(at, (method, _)): (usize, &(&str, Value))| json!({ "method": method, "statements": [at + 1] });
        let plan = json!({
            "v": 1, "server_version": "", "nodes": ["n1", "n2", "n3"],
            "statements": statements.iter().enumerate().map(statement).collect::<Vec<_>>(),
            "passes": statements.iter().enumerate().map(pass).collect::<Vec<_>>(),
        });
        let all = PacedStep::all(&serde_json::from_value(plan).unwrap());
        all.into_iter().map(|step| (step.name.clone(), step.holds.clone(), step.window_seconds_needed())).collect()
    }

    #[test]
    fn a_roll_has_a_step_for_each_node_and_a_copy_needs_no_room() {
        let node = |name: &str| (format!("statement 1 on {name}"), vec![Hold::Node], 30.0);
        let copy = ("statement 2".to_owned(), Vec::new(), 0.0);
        let swap = ("the swap of statement 2".to_owned(), vec![Hold::Swap], 3.0);
        assert_eq!(
            steps(&[("RSU", Value::Null), ("SHADOW-TABLE", Value::Null)]),
            [node("n1"), node("n2"), node("n3"), copy, swap]
        );
    }

    #[test]
    fn a_drop_that_is_kept_has_the_hold_of_any_drop() {
        let kept = json!({ "keeps": [{ "name": "d.t.c", "kept_as": "k", "until": "" }] });
        assert_eq!(steps(&[("TOI", kept)])[0].1, [Hold::DataLoss]);
    }

    #[test]
    fn no_checkpoint_lies_behind_a_fence() {
        let table = crate::plan::facts::TableName::new("d", "t");
        let fence = json!({ "watches": [{ "name": "w", "table": table, "from": 2, "triggers": [], "records": true }] });
        let found = steps(&[("TOI", Value::Null), ("ROWS", Value::Null), ("RSU", fence), ("TOI", Value::Null)]);
        let alone = |name: &str| (name.to_owned(), Vec::new(), 120.0);
        let fenced = ("statements 2 to 3".to_owned(), vec![Hold::Node], 210.0);
        assert_eq!(found, [alone("statement 1"), fenced, alone("statement 4")]);
    }
}
