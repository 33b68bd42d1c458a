//! Takes the values of SETs and row changes out of a run that has finished. Until then, `resume` needs them.

use serde::Deserialize;
use serde_json::Value;

use crate::cluster::ClusterError;
use crate::cluster::journal::{Journal, RunRow};
use crate::endpoint::digest;
use crate::plan::Plan;
use crate::plan::files::corrected::digest_of;
use crate::run::{RunKind, RunState};
use crate::sql::Values;

/// The member of an entry of `migrate` that has the texts of its fills.
const FILLS_MEMBER: &str = "sources";

/// What becomes of the fills in the entries of `migrate`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fills {
    /// They stay if the command has not finished, because its second start replays them.
    KeepForSecondStart,
    Remove,
}

/// Identifies the statement that a migration tool has sent for this plan.
pub(crate) fn sent_digest(plan: &Plan) -> Option<String> {
    let sql = plan.sent.as_ref().or(plan.statements.last().map(|last| &last.source.sql))?;
    Some(plan.sent_digest.clone().unwrap_or_else(|| digest(sql, plan.dialect(), &[])))
}

/// Rewrites all that the journal has of a finished run. The run has ended all the same if that fails.
pub(crate) async fn remove_values(journal: &mut Journal, id: &str, fills: Fills) {
    if let Err(error) = try_remove_values(journal, id, fills).await {
        tracing::warn!("The journal still has the values of the statements of run {id}: {error}");
    }
}

/// Whether a second start of `migrate` may go on with this run.
pub(crate) fn keeps_fills(run: &RunRow) -> bool {
    run.kind == RunKind::Migrate && (run.state != RunState::Done || run.summary["goes_on"] == true)
}

async fn try_remove_values(journal: &mut Journal, id: &str, fills: Fills) -> Result<(), ClusterError> {
    let Some(run) = journal.run(id).await? else { return Ok(()) };
    let (mut masked, values) = without_values(run.clone());
    let keeps_fills = fills == Fills::KeepForSecondStart && keeps_fills(&run);
    let mask = |body: &mut Value| {
        if keeps_fills && body.get(FILLS_MEMBER).is_some() {
            return;
        }
        values.mask(body);
        // A fill without its values must never run again.
        let steps = body.get_mut(FILLS_MEMBER).and_then(|it| it.get_mut("steps")?.as_array_mut());
        steps.into_iter().flatten().for_each(|step| step["may_replay"] = false.into());
    };
    journal.rewrite_entries(id, mask).await?;
    if run.state == RunState::Forgotten {
        journal.delete_saved_session(id).await?;
    }
    // The plan goes last. As long as it has the values, they can be masked in whatever is shown of the run.
    add_digests(&run.plan, &mut masked.plan);
    journal.rewrite_run(&run, &masked).await
}

/// A run as it may be shown, also one that is open or that an earlier release has stored. Its values serve for its other records.
pub(crate) fn without_values(mut run: RunRow) -> (RunRow, Values) {
    let values = Values::of(&run.plan);
    values.mask(&mut run.plan);
    values.mask(&mut run.summary);
    (run, values)
}

/// A corrected file and a tool's second start recognise a statement by the digest of its `whole` text.
fn add_digests(whole: &Value, masked: &mut Value) {
    let Ok(plan) = Plan::deserialize(whole) else { return };
    if masked["sent"] != whole["sent"] {
        masked["sent_digest"] = sent_digest(&plan).into();
    }
    for (at, statement) in plan.statements.iter().enumerate() {
        let (before, after) = (&whole["statements"][at], &mut masked["statements"][at]);
        if ["sql", "written"].iter().any(|member| before.get(member) != after.get(member)) {
            after["digest"] = digest_of(statement).into();
        }
    }
}
