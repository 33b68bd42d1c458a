//! Reads a whole table one key range at a time. Each range has a short snapshot of its own, so the scan holds back no
//! purge, and can be throttled and paused like a backfill.

use std::time::Duration;

use tokio::time::Instant;

use crate::cluster::{ClusterError, Rows, Session};
use crate::dml::Chunks;
use crate::engine::apply::backfill::chunk_size::ChunkSize;
use crate::engine::apply::backfill::progress::ScanProgress;
use crate::engine::apply::backfill::ranges::{Key, Ranges, estimated_rows};
use crate::engine::apply::backfill::throttle::Throttle;
use crate::engine::apply::backfill::walk::{KeyWalk, bound};
use crate::engine::apply::context::Context;
use crate::engine::apply::nodes::Nodes;
use crate::engine::apply::step::value_proof::{PROVE_WITHIN, describe_found_rows, open_snapshot_session};
use crate::event::ScanKind;
use crate::plan::{LateCheck, Plan, ShadowTable};
use crate::sql::{Dialect, SessionSetup};

pub(super) struct Scan<'a> {
    walk: KeyWalk<'a>,
    end: Key,
    /// The rows before the present range.
    pub(super) rows: u64,
    chunks: &'a Chunks,
    dialect: Dialect,
    session: Session,
    throttle: Throttle,
    /// The server's time for the queries of the present range.
    worked: Duration,
    progress: ScanProgress,
}

impl<'a> Scan<'a> {
    /// Stands at the first range after a key, before which lie so many rows. `setup` prepares the session.
    pub(super) async fn open(
        nodes: &Nodes,
        plan: &Plan,
        table: &'a ShadowTable,
        setup: &SessionSetup,
        kind: ScanKind,
        (after, rows): (Option<Key>, u64),
    ) -> Result<Self, ClusterError> {
        let chunks = &table.rows.chunks;
        let mut session = open_snapshot_session(nodes, setup).await?;
        let ranges = Ranges::of(&mut session, chunks).await?.for_reading();
        let expected = estimated_rows(&mut session, chunks).await?;
        let mut walk = KeyWalk::new(ranges, ChunkSize::for_scan(session.round_trip()), after, Key::new());
        Ok(Self {
            end: walk.next_end(&mut session).await?,
            walk,
            rows,
            chunks,
            dialect: plan.dialect(),
            session,
            throttle: Throttle::new(),
            worked: Duration::ZERO,
            progress: ScanProgress::new(table.statement, kind, expected, rows),
        })
    }

    /// The present range has the keys after this one.
    pub(super) fn after(&self) -> Option<&[String]> {
        self.walk.last_done_key()
    }

    /// Its last key. The last range has none, so that no row lies beyond it.
    pub(super) fn end(&self) -> Option<&[String]> {
        bound(&self.end)
    }

    pub(super) async fn ask(&mut self, sql: &str) -> Result<Rows, ClusterError> {
        let began = Instant::now();
        let rows = self.session.ask(sql, PROVE_WITHIN).await;
        self.worked += began.elapsed().saturating_sub(self.round_trip());
        rows
    }

    pub(super) fn round_trip(&self) -> Duration {
        self.session.round_trip()
    }

    /// The rows of the present range.
    pub(super) async fn count(&mut self) -> Result<u64, ClusterError> {
        let sql = format!("SELECT COUNT(*) FROM {} WHERE {}", self.chunks.table.quoted(), self.range());
        Ok(self.ask(&sql).await?.scalar()?.unwrap_or(0))
    }

    /// Describes the rows of the present range that the first of these checks finds.
    pub(super) async fn describe_failing_rows(&mut self, checks: &[LateCheck]) -> Result<Option<String>, ClusterError> {
        for check in checks {
            let rows = self.ask(&check.query_restricted_to(&self.range(), self.dialect)).await?;
            if !rows.is_empty() {
                return Ok(Some(describe_found_rows(check, &rows)));
            }
        }
        Ok(None)
    }

    pub(super) fn range(&self) -> String {
        self.chunks.open_range(None, self.after(), self.end())
    }

    /// Goes on to the next range, after one of so many `rows`. There must be one.
    pub(super) async fn advance(&mut self, cx: &mut Context<'_>, rows: u64) -> Result<(), ClusterError> {
        self.walk.adapt_to_work(std::mem::take(&mut self.worked));
        self.walk.advance_to(self.end.clone());
        self.rows += rows;
        self.progress.report(&cx.run.reporter, self.rows);
        self.throttle.wait(cx, &mut self.session).await;
        self.end = self.walk.next_end(&mut self.session).await?;
        Ok(())
    }

    pub(super) async fn close(self) {
        self.session.close().await;
    }
}
