//! A plan that `plan --out` has saved, and how the plan of today differs from it.

use serde::Deserialize;
use serde_json::Value;

use super::{Unreadable, plan};
use crate::plan::{Basis, FORMAT, Plan, PlannedStatement, seal_of};
use crate::sql::without_secrets;

/// A saved plan whose hash has been verified.
#[derive(Clone, Debug)]
pub(crate) struct SavedPlan {
    pub(crate) plan: Plan,
    basis: Basis,
}

/// How today's plan differs from the saved one, in one sentence for each difference.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Difference {
    /// The cluster, the tables or the policy have changed.
    Stale(Vec<String>),
    /// Cluster, tables and policy are unchanged, but an earlier release made the plan and this one would run it differently.
    Replanned(Vec<String>),
}

impl SavedPlan {
    /// Parses a saved plan. `None` where its hash is missing or wrong; an error where the file is no plan.
    pub(crate) fn read(file: &[u8]) -> Result<Option<Self>, Unreadable> {
        // From a `Value`, as the journal's plans are: each further source compiles the readers of all of a plan's types again.
        let written: Value = serde_json::from_slice(file)?;
        let mut current = written.clone();
        plan::migrate(&mut current)?;
        let plan = Plan::deserialize(&current)?;
        // Accept either hash: another release has other fields, and a tool may have reordered the keys of this release's file.
        let seals = [written, serde_json::to_value(&plan)?].map(seal_of);
        let basis = plan.basis.clone().filter(|basis| seals.contains(&basis.hash));
        Ok(basis.map(|basis| Self { plan, basis }))
    }

    /// How today's plan for the same statements differs from this saved one; `None` if both do the same.
    pub(crate) fn difference(&self, today: &Plan) -> Option<Difference> {
        let mut now = today.basis.clone().unwrap_or_else(|| self.basis.clone());
        let mut then = self.basis.clone();
        let is_earlier = then.format < FORMAT;
        if is_earlier {
            // Compare only the facts that the earlier release recorded. Its decisions are compared below.
            then.parts.retain(|name, _| !name.starts_with("statement ") && !name.starts_with("method of statement "));
            now.parts.retain(|name, _| then.parts.contains_key(name));
        }
        let mut changes = then.changes(&now);
        if is_earlier && changes.is_empty() {
            let steps = self.other_steps(today);
            return (!steps.is_empty()).then_some(Difference::Replanned(steps));
        }
        if changes.is_empty() && !today.does_the_same(&self.plan) {
            // The method and the text of each statement are parts of the basis; what is left is how they run.
            changes.push(OTHER_PASSES.to_owned());
        }
        let has_other_method =
            |now: &&PlannedStatement| self.plan.statement(now.index).is_some_and(|then| then.method() != now.method());
        let today = today.shown();
        let changed = today.statements.iter().filter(has_other_method);
        changes.extend(changed.map(|statement| format!("Statement {} today: {}", statement.index, statement.why())));
        (!changes.is_empty()).then_some(Difference::Stale(changes))
    }

    /// Where today's plan would send something else to the cluster.
    fn other_steps(&self, today: &Plan) -> Vec<String> {
        let mut found = Vec::new();
        for (then, now) in self.plan.statements.iter().zip(&today.statements).filter(|(_, now)| !now.idle) {
            for ((what, before), (_, after)) in steps(then).into_iter().zip(steps(now)).filter(|(a, b)| a != b) {
                // A later release knows more inverses.
                if (what, before.as_str()) == ("rollback", "none") {
                    continue;
                }
                let [before, after] = [&before, &after].map(|text| without_secrets(text));
                found.push(format!("Statement {}, {what}. Saved: {before}. Today: {after}.", now.index));
            }
        }
        if found.is_empty() && self.plan.passes != today.passes {
            found.push(OTHER_PASSES.to_owned());
        }
        found
    }
}

const OTHER_PASSES: &str = "The statements would now be grouped or run in another way.";

/// What a run does for a statement, as named texts for comparison. Explanations are left out, because each release has its own.
fn steps(statement: &PlannedStatement) -> [(&'static str, String); 6] {
    let or_none = |text: Option<String>| text.filter(|text| !text.is_empty()).unwrap_or_else(|| "none".to_owned());
    let guards = statement.guards().into_iter().flat_map(|guards| guards.triggers.iter().chain(&guards.local));
    // Each release writes a watch's triggers in its own way, and holds keys where it needs to.
    let watches =
        statement.watches.iter().filter(|watch| !watch.narrow).map(|watch| format!("a watch on {}", watch.table));
    let triggers: Vec<String> = guards.map(|trigger| trigger.create.clone()).chain(watches).collect();
    [
        ("method", statement.method().name().to_owned()),
        ("text", statement.execute.clone()),
        ("database", or_none(statement.source.database.clone())),
        ("triggers", or_none(Some(triggers.join("; ")))),
        ("conversion window", or_none(statement.conversion_window().map(|window| window.setting.clone()))),
        ("rollback", or_none(statement.rollback.as_ref().and_then(|rollback| rollback.sql.clone()))),
    ]
}
