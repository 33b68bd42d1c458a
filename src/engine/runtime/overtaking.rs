//! Decides whether a schema change may overtake ("pass") a paused run. `cluster/journal/overtaking.rs` lends it the lease.

use serde::Deserialize;
use serde_json::Value;

use super::open_run::{lease_held_refusal, open_run, plan_of, recorded_state, refuse_open};
use crate::cluster::Connector;
use crate::cluster::journal::{ENCLOSING_RUN_FIELD, Journal};
use crate::cluster::lease::LeaseRow;
use crate::config::Settings;
use crate::failure::Failure;
use crate::plan::{Plan, obstacle_to_overtaking};
use crate::run::RunKind;

/// Refuses (exit 3) while another run is open, unless that run waits at a checkpoint. Returns whether one waits.
///
/// A waiting run keeps its connections to the nodes. They are no clients, so `settings` then tell drains to ignore this account.
pub(crate) async fn may_begin_or_overtake(connector: &Connector, settings: &mut Settings) -> Result<bool, Failure> {
    let Err(refusal) = refuse_open(connector, settings, |_| false).await else { return Ok(false) };
    match open_run(connector, settings).await {
        Ok(Some(open)) if open.kind == RunKind::Apply && open.waits.is_some() => {
            settings.policy.ignore_users.push(connector.user().to_owned());
            Ok(true)
        }
        _ => Err(refusal),
    }
}

/// Refuses a plan that conflicts with the paused run, before the user is asked to confirm. Taking the lease checks again.
pub(crate) async fn refuse_early(plan: &Plan, connector: &Connector, settings: &Settings) -> Result<(), Failure> {
    let mut journal = Journal::new(connector.clone(), &settings.journal.database);
    let lease = journal.lease().await?;
    let checked =
        if lease.can_be_overtaken() { require_may_overtake(&mut journal, &lease, Some(plan)).await } else { Ok(()) };
    journal.close().await;
    checked
}

/// Refuses (exit 3) unless `plan`, in the journal's JSON form, may run while the holder of `lease` is paused.
pub(super) async fn refuse_conflict(journal: &mut Journal, lease: &LeaseRow, plan: &Value) -> Result<(), Failure> {
    require_may_overtake(journal, lease, Plan::deserialize(plan).ok().as_ref()).await
}

async fn require_may_overtake(journal: &mut Journal, lease: &LeaseRow, plan: Option<&Plan>) -> Result<(), Failure> {
    // Never overtake a run under `schema migrate`: its migration tool expects the schema to stay as it has read it.
    let run = journal
        .run(lease.run.as_deref().unwrap_or_default())
        .await?
        .filter(|run| run.plan.get(ENCLOSING_RUN_FIELD).is_none());
    let Some((plan, (waiting, run))) = plan.zip(run.and_then(|run| Some((plan_of(&run)?, run)))) else {
        return Err(lease_held_refusal(journal, lease).await);
    };
    let last = journal.last_entry(&run.id).await?;
    let is_mid_roll = recorded_state(&waiting, last.as_ref()).is_some_and(|(_, state)| state.has_mixed_schemas());
    match obstacle_to_overtaking(plan, &waiting, is_mid_roll) {
        Some(why) => {
            Err(lease_held_refusal(journal, lease).await.hint(format!("This migration cannot pass it: {why}")))
        }
        None => Ok(()),
    }
}
