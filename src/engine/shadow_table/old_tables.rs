//! Reads which old tables are kept after their swap, and whether they can still be swapped back.

use serde::Deserialize;

use super::definers::{self, Unfit};
use super::own_triggers::{has_mirrors, list_triggers};
use crate::cluster::facts::{inflow, table_ids};
use crate::cluster::{ClusterError, Connector, Session, quote_name, snapshot};
use crate::config::Settings;
use crate::plan::facts::TableName;
use crate::plan::{OldTable, RevertibleSwap};
use crate::text::thousands;
use crate::verify::Scope;

pub(crate) const UNMIRRORED_ROWS_WARNING: &str =
    "Rows may have come by replication or from a binary log since, and those fire no trigger.";

/// The swaps that keep their old tables, oldest first. `journal` is the quoted name of the journal's database.
pub(crate) async fn read(session: &mut Session, journal: &str) -> Result<Vec<RevertibleSwap>, ClusterError> {
    let sql = format!(
        "SET STATEMENT wsrep_sync_wait = 1 FOR SELECT body, CAST(until AS CHAR), until <= UTC_TIMESTAMP() FROM \
         {journal}.kept_swap ORDER BY until"
    );
    let rows = match session.query(&sql).await {
        // No run of this version has used the journal yet, or the account may only plan.
        Err(error) if error.is_missing_table() || error.is_denied() => return Ok(Vec::new()),
        rows => rows?,
    };
    let mut swaps = Vec::new();
    for row in rows.iter() {
        let damaged = |error| ClusterError::Unsupported(format!("A row in {journal}.kept_swap is damaged: {error}"));
        let stored = serde_json::from_str::<serde_json::Value>(&row.get::<String>(0)?);
        let swap = stored.and_then(|stored| RevertibleSwap::deserialize(&stored)).map_err(damaged)?;
        let (mut is_gone, mut is_swapped_back) = (false, false);
        for old in &swap.tables {
            is_gone |= !exists(session, &old.back.shadow()).await?;
            is_swapped_back |= is_gone && exists(session, &old.back.awaiting_purge()).await?;
        }
        let has_expired = is_gone || row.get(2)?;
        swaps.push(RevertibleSwap { until: row.get(1)?, has_expired, is_gone, is_swapped_back, ..swap });
    }
    Ok(swaps)
}

/// Whether [`read`] would find any.
pub(crate) async fn are_any_kept(session: &mut Session, journal: &str) -> Result<bool, ClusterError> {
    match session.query(&format!("SELECT 1 FROM {journal}.kept_swap LIMIT 1")).await {
        Err(error) if error.is_missing_table() => Ok(false),
        rows => Ok(!rows?.is_empty()),
    }
}

/// Like [`read`], on the first node that answers.
pub(crate) async fn revertible_swaps(
    connector: &Connector,
    settings: &Settings,
) -> Result<Vec<RevertibleSwap>, ClusterError> {
    let (journal, mut found) = (quote_name(&settings.journal.database), Ok(Vec::new()));
    for node in connector.nodes() {
        found = connector.observe(node, async |session| read(session, &journal).await).await;
        if found.is_ok() {
            break;
        }
    }
    found
}

/// A sentence on why the old tables cannot be swapped back; `None` if they can.
///
/// # Errors
/// A node cannot be read. That is no reason to give an old table up.
pub(crate) async fn why_not_revertible(
    connector: &Connector,
    swap: &RevertibleSwap,
) -> Result<Option<String>, ClusterError> {
    let found = connector.observe_all(async |session| why_not_revertible_on(session, swap).await).await;
    if let Some(why) = found.into_iter().find_map(Result::transpose) {
        return why.map(Some);
    }
    for OldTable { back, ids, .. } in &swap.tables {
        let now = connector.observe_all(async |session| table_ids(session, &back.table).await).await;
        let now: Vec<Vec<u64>> = now.into_iter().collect::<Result<_, _>>()?;
        // TRUNCATE gives new ids to every node. An SST gives one node those of its donor.
        let has_its_own = connector.nodes().iter().zip(&now).any(|(node, now)| ids.get(&node.name) == Some(now));
        if !has_its_own || !now.iter().all(|now| ids.values().any(|then| then == now)) {
            return Ok(Some(format!("{} was truncated or rebuilt since, or restored.", back.table)));
        }
    }
    Ok(None)
}

async fn why_not_revertible_on(session: &mut Session, swap: &RevertibleSwap) -> Result<Option<String>, ClusterError> {
    session.query("SET STATEMENT wsrep_sync_wait = 1 FOR SELECT 1").await?;
    for OldTable { back, definition, inflow: at_swap, .. } in &swap.tables {
        let (table, node) = (&back.table, session.node().to_owned());
        let is_mirrored = has_mirrors(session, back).await?;
        let unfit = if exists(session, &back.unfit_log()).await? { back.unfit_log() } else { back.closed_unfit_log() };
        if !(is_mirrored && exists(session, &back.shadow()).await? && exists(session, &unfit).await?) {
            return Ok(Some(format!("Node {node} lacks the old table of {table}, or its triggers.")));
        }
        if fingerprint(session, table).await? != *definition {
            return Ok(Some(format!("Somebody has altered {table} since.")));
        }
        if inflow(session).await?.has_moved_since(at_swap) {
            return Ok(Some(UNMIRRORED_ROWS_WARNING.to_owned()));
        }
        let count = session.query(&format!("SELECT COUNT(*) FROM {}", unfit.quoted())).await?.scalar::<u64>()?;
        if let Some(count @ 1..) = count {
            return Ok(Some(format!(
                "Only the new definition of {table} can hold {} write(s) since.",
                thousands(count)
            )));
        }
    }
    Ok(None)
}

/// A sentence on why the triggers that keep the old tables current make every write fail; `None` if that is not seen.
pub(crate) async fn failing_writes(connector: &Connector, swap: &RevertibleSwap) -> Option<String> {
    let look = async |session: &mut Session| {
        for OldTable { back, .. } in &swap.tables {
            let triggers = list_triggers(session, &back.table).await?;
            let Some((_, definer)) = triggers.iter().find(|(it, _)| it.name.contains(&back.tag)) else { continue };
            match definers::why_definer_unfit(session, definer, &back.table.database, definers::MIRROR_PRIVILEGES)
                .await?
            {
                None | Some(Unfit::Unseen) => {}
                Some(why) => return Ok(Some(format!("The definer of the mirror triggers, {definer}, {why}."))),
            }
        }
        Ok(None)
    };
    connector.observe_all(look).await.into_iter().flatten().flatten().next()
}

/// The fingerprint of a table's definition, as `verify` compares it.
pub(crate) async fn fingerprint(session: &mut Session, table: &TableName) -> Result<Option<String>, ClusterError> {
    let seen = snapshot(session, &Scope::of_tables(vec![table.clone()])).await?;
    Ok(seen.fingerprint_of(table))
}

pub(crate) async fn exists(session: &mut Session, table: &TableName) -> Result<bool, ClusterError> {
    const TABLE: &str = "SELECT 1 FROM information_schema.tables WHERE table_schema = ? AND table_name = ?";
    Ok(!session.query_with(TABLE, (&table.database, &table.table)).await?.is_empty())
}
