//! Saves a shadow table whose table has got rows by replication, past the mirror.
//!
//! Without its stale rows it is what it was during the backfill: a part of the table, which the mirror keeps current. The
//! proof then copies what is missing. All stale rows go first, because they may hold the unique values of others.

use std::collections::BTreeSet;

use super::ShadowTableDriver;
use super::journal::HANDOVER;
use super::scan::Scan;
use crate::cluster::ClusterError;
use crate::dml::Chunks;
use crate::engine::apply::backfill::ranges::{Key, keys_in, select_keys};
use crate::engine::apply::backfill::run_with_retries;
use crate::engine::apply::context::Context;
use crate::engine::apply::step::value_proof::open_snapshot_session;
use crate::event::ScanKind;
use crate::plan::{RangeProof, ShadowTable};

/// The rows of one DELETE. Clients that change one of them meanwhile conflict with it.
const BATCH: usize = 100;

impl ShadowTableDriver<'_> {
    /// Deletes the rows in which the shadow table differs from its table. False if they cannot be told apart by a key,
    /// or if a foreign key may refer to them.
    pub(super) async fn delete_stale_rows(
        &self,
        cx: &mut Context<'_>,
        table: &ShadowTable,
    ) -> Result<bool, ClusterError> {
        let (Some(proof), Some(key), None) = (&table.rows.proof, table.shadow_key(), &table.rows.keyless) else {
            return Ok(false);
        };
        let is_parent = self.tables.iter().flat_map(|it| &it.foreign_keys).any(|key| key.link.parent == table.table);
        if is_parent || HANDOVER.read(cx).await?.is_some() {
            return Ok(false);
        }
        let setup = self.sequence.row_setup(table);
        let mut writer = open_snapshot_session(&cx.nodes, &setup).await?;
        let mut scan = Scan::open(&cx.nodes, cx.plan, table, &setup, ScanKind::Proof, (None, 0)).await?;
        loop {
            for batch in stale_keys(&mut scan, table, proof, &key).await?.chunks(BATCH) {
                run_with_retries(
                    &mut writer,
                    &format!("DELETE FROM {} WHERE {}", key.table.quoted(), key.one_of(None, batch)),
                )
                .await?;
            }
            if scan.end().is_none() {
                break;
            }
            let rows = scan.count().await?;
            scan.advance(cx, rows).await?;
        }
        scan.close().await;
        writer.close().await;
        Ok(true)
    }
}

/// The shadow table's keys in the scan's range, but for those of rows that are equal in both tables.
async fn stale_keys(
    scan: &mut Scan<'_>,
    table: &ShadowTable,
    proof: &RangeProof,
    key: &Chunks,
) -> Result<Vec<Key>, ClusterError> {
    let (after, end) = (scan.after(), scan.end());
    let all = format!("{} WHERE {}", select_keys(key), key.open_range(None, after, end));
    let equal = proof.equal_keys(table, key, after, end);
    let mut keys = keys_in(&scan.ask(&all).await?)?;
    let equal = BTreeSet::from_iter(keys_in(&scan.ask(&equal).await?)?);
    keys.retain(|key| !equal.contains(key));
    Ok(keys)
}
