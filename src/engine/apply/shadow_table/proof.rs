//! Proves that a shadow table holds the rows of its table, one key range at a time.
//!
//! The mirror commits with each write, so a range that was equal once stays equal. TRUNCATE and partition
//! maintenance pass it by, and give a table new ids. So do rows from another server, which leave an `Inflow`.

use std::collections::BTreeSet;

use tokio::time::Instant;

use super::ShadowTableDriver;
use super::journal::{PROVEN, Proven};
use super::scan::Scan;
use crate::cluster::facts::table_ids;
use crate::cluster::{ClusterError, Rows};
use crate::engine::apply::backfill::PROGRESS_INTERVAL;
use crate::engine::apply::backfill::table_copy::Copier;
use crate::engine::apply::context::Context;
use crate::engine::apply::nodes::Nodes;
use crate::engine::apply::step::old_snapshots;
use crate::engine::apply::step::value_proof::{
    Mismatch, ask_all_rows, compare_copy, describe_found_rows, refuse_follower,
};
use crate::engine::runtime::reporter::Reporter;
use crate::engine::shadow_table::sequence::Halt;
use crate::event::ScanKind;
use crate::plan::{RangeProof, ShadowTable};
use crate::run::{Answer, Fault, FaultKind};

/// How often rows that a copy lacks are copied again. A cascade fires no trigger, and can move a row into a range that
/// is copied already.
const REPAIR_ATTEMPTS: usize = 2;

/// The round trips between two saves of a proof. A save takes about ten.
const SAVE_TRIPS: u32 = 100;

impl ShadowTableDriver<'_> {
    /// Goes on with the proof of a table, or begins it again if a write may have passed the mirror by.
    pub(super) async fn prove(&self, cx: &mut Context<'_>, table: &ShadowTable) -> Result<(), Halt> {
        let fresh = new_proof(&mut cx.nodes, table).await?;
        let known = PROVEN.for_table(table).read(cx).await?;
        let before = known.as_ref().and_then(|known| known.inflow.clone()).unwrap_or_else(|| cx.copy.inflow.clone());
        let proven = known.filter(|known| known.still_holds(&fresh)).unwrap_or_else(|| fresh.clone());
        let outcome = self.prove_from(cx, table, proven, fresh).await;
        if !spoils_copy(&outcome) {
            return outcome;
        }
        let now = cx.nodes.trigger_bypass_signs().await?;
        if !now.has_moved_since(&before) {
            return outcome;
        }
        refuse_follower(&now)?;
        cx.hint(format!("Rows of {} have come by replication, past the mirror. They are copied again.", table.table));
        // Deleting rows ends a proof, also if this process dies meanwhile. The old signs tell the next one why rows differ.
        let fresh = new_proof(&mut cx.nodes, table).await?;
        PROVEN.for_table(table).save(cx, &Proven { inflow: Some(before), ..fresh.clone() }).await?;
        if Box::pin(self.delete_stale_rows(cx, table)).await? {
            let outcome = self.prove_from(cx, table, fresh.clone(), fresh).await;
            if !spoils_copy(&outcome) {
                return outcome;
            }
        }
        cx.hint("They cannot be replaced one by one, so the copy begins again.");
        Box::pin(self.undo(cx)).await?;
        cx.gtids = None;
        Err(Halt::Answer(Answer::CopyStale))
    }

    async fn prove_from(
        &self,
        cx: &mut Context<'_>,
        table: &ShadowTable,
        mut proven: Proven,
        fresh: Proven,
    ) -> Result<(), Halt> {
        let mut repairs = 0;
        while !proven.is_complete {
            if let Some(proof) = &table.rows.proof {
                self.prove_ranges(cx, table, proof, &mut proven).await?;
            }
            match self.compare_whole(&cx.nodes, &cx.run.reporter, table).await? {
                None => proven.is_complete = true,
                Some(mismatch) if mismatch.lacks_rows() && repairs < REPAIR_ATTEMPTS => {
                    self.repair(cx, table, None).await?;
                    (proven, repairs) = (fresh.clone(), repairs + 1);
                }
                Some(mismatch) => return Err(mismatch.fault().into()),
            }
            PROVEN.for_table(table).save(cx, &proven).await?;
        }
        Ok(())
    }

    /// Just before the RENAME: refuses a table whose proof has lapsed.
    pub(super) async fn check_proofs(&self, cx: &mut Context<'_>) -> Result<(), Halt> {
        for table in self.tables {
            let now = new_proof(&mut cx.nodes, table).await?;
            if !PROVEN
                .for_table(table)
                .read(cx)
                .await?
                .is_some_and(|proven| proven.is_complete && proven.still_holds(&now))
            {
                let text = format!(
                    "The tables were not swapped. {} was truncated or rebuilt just now, or has got rows by replication.",
                    table.table
                );
                return Err(Fault::new(FaultKind::Refused, text).into());
            }
        }
        Ok(())
    }

    async fn prove_ranges(
        &self,
        cx: &mut Context<'_>,
        table: &ShadowTable,
        proof: &RangeProof,
        proven: &mut Proven,
    ) -> Result<(), Halt> {
        let setup = self.sequence.row_setup(table);
        let mut scan =
            Scan::open(&cx.nodes, cx.plan, table, &setup, ScanKind::Proof, (proven.upto.clone(), proven.rows)).await?;
        let (mut repairs, mut save_at) = (0, Instant::now());
        loop {
            if let Some(found) = scan.describe_failing_rows(&table.rows.irregular).await? {
                return Err(halt_for_row_fix(&found));
            }
            let sql = proof.query(table, scan.after(), scan.end());
            match parse_range_comparison(&scan.ask(&sql).await?, &table.rows.compared)? {
                Ok(_) if scan.end().is_none() => break,
                Ok(rows) => {
                    (proven.upto, proven.rows, repairs) = (scan.end().map(Vec::from), scan.rows + rows, 0);
                    if Instant::now() >= save_at {
                        PROVEN.for_table(table).save(cx, proven).await?;
                        save_at = Instant::now() + PROGRESS_INTERVAL.max(SAVE_TRIPS * scan.round_trip());
                    }
                    scan.advance(cx, rows).await?;
                }
                Err(mismatch) if mismatch.lacks_rows() && repairs < REPAIR_ATTEMPTS => {
                    self.repair(cx, table, Some(&scan)).await?;
                    repairs += 1;
                }
                Err(mismatch) => {
                    // A client may have written such a value since the check above.
                    return Err(match scan.describe_failing_rows(&table.rows.irregular).await? {
                        Some(found) => halt_for_row_fix(&found),
                        None => mismatch.with_equal_rows_before(scan.rows).fault().into(),
                    });
                }
            }
        }
        scan.close().await;
        Ok(())
    }

    /// Compares in one snapshot what ranges cannot show.
    async fn compare_whole(
        &self,
        nodes: &Nodes,
        reporter: &Reporter<'_>,
        table: &ShadowTable,
    ) -> Result<Option<Mismatch>, Halt> {
        let (setup, rows) = (self.sequence.row_setup(table), &table.rows);
        match &rows.proof {
            Some(proof) if !proof.needs_count() => Ok(None),
            Some(_) => {
                let [table, shadow] = [table.table.quoted(), table.shadow().quoted()];
                let sql =
                    format!("SELECT 0, COUNT(*) FROM {table} UNION ALL SELECT 1, COUNT(*) FROM {shadow} ORDER BY 1");
                reporter.hint("Counting the rows of both tables.");
                Ok(compare_copy(nodes, &setup, &sql, &[""; 0]).await?)
            }
            None => {
                for check in &rows.irregular {
                    let found = ask_all_rows(nodes, &setup, &check.sql).await?;
                    if !found.is_empty() {
                        return Err(halt_for_row_fix(&describe_found_rows(check, &found)));
                    }
                }
                Ok(compare_copy(nodes, &setup, &rows.checksums, &rows.compared).await?)
            }
        }
    }

    /// Copies the rows that the shadow table lacks in the present range of a scan, or anywhere.
    async fn repair(&self, cx: &mut Context<'_>, table: &ShadowTable, scan: Option<&Scan<'_>>) -> Result<(), Halt> {
        let (after, end) = scan.map_or((None, None), |scan| (scan.after().map(Vec::from), scan.end().map(Vec::from)));
        let copied =
            Copier::open(&mut cx.nodes, cx.plan, self.statement, table).await?.copy_range(cx, after, end).await;
        copied.map_err(|error| super::halt_for_chunk_error(table, error))?;
        Ok(old_snapshots::note(&cx.nodes, cx.pass, &mut cx.copy).await?)
    }
}

/// Stops for rows that clients have written during the copy. The copy stays, because the mirror repeats their repair.
fn halt_for_row_fix(found: &str) -> Halt {
    Fault::new(FaultKind::Failed, format!("The copy was not swapped in. Fix these rows first. {found}")).into()
}

fn spoils_copy(outcome: &Result<(), Halt>) -> bool {
    matches!(outcome, Err(Halt::Answer(Answer::Failed(fault))) if fault.spoils_copy)
}

/// A proof that has not begun, for both tables as they are now.
async fn new_proof(nodes: &mut Nodes, table: &ShadowTable) -> Result<Proven, ClusterError> {
    let inflow = Some(nodes.trigger_bypass_signs().await?);
    let observer = nodes.writer_observer().await?;
    observer.query("SET STATEMENT wsrep_sync_wait = 1 FOR SELECT 1").await?;
    let ids = [table_ids(observer, &table.table).await?, table_ids(observer, &table.shadow()).await?].concat();
    Ok(Proven {
        ids: (observer.node().to_owned(), ids),
        inflow,
        upto: None,
        rows: 0,
        is_complete: false,
        sound_indexes: BTreeSet::new(),
    })
}

/// Reads the answer to [`RangeProof::query`]: the rows of an equal range, or how it differs.
fn parse_range_comparison(answer: &Rows, columns: &[String]) -> Result<Result<u64, Mismatch>, ClusterError> {
    let Some(row) = answer.first() else {
        return Err(ClusterError::Unsupported("The rows of the copy could not be counted.".to_owned()));
    };
    let (in_shadow, table, matched): (Option<u64>, u64, u64) = (row.get(0)?, row.get(1)?, row.get(2)?);
    if let Some(copy) = [matched].into_iter().chain(in_shadow).find(|count| *count != table) {
        return Ok(Err(Mismatch::Count { table, copy }));
    }
    let mut differing = Vec::new();
    for (at, column) in columns.iter().enumerate() {
        if row.get::<u64>(at + 3)? == 0 {
            differing.push(format!("`{column}`"));
        }
    }
    Ok(if differing.is_empty() { Ok(table) } else { Err(Mismatch::Values(differing)) })
}
