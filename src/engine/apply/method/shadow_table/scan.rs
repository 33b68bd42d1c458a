//! Reads a whole table one key range at a time. Each range has a short snapshot of its own, so the scan holds back no
//! purge, and can be throttled and paused like a backfill.

use std::time::Duration;

use tokio::time::Instant;

use crate::cluster::{ClusterError, Rows, Session};
use crate::dml::Chunks;
use crate::engine::apply::context::Context;
use crate::engine::apply::method::backfill::PROGRESS;
use crate::engine::apply::method::backfill::ranges::{Key, Ranges, estimated_rows};
use crate::engine::apply::method::backfill::throttle::Throttle;
use crate::engine::apply::method::value_proof::{PROVE_WITHIN, found, reader};
use crate::event::{CopyPace, Event, ScanKind};
use crate::plan::{LateCheck, ShadowTable};
use crate::sql::Dialect;

/// How long the queries of one range should take.
const RANGE_TIME: Duration = Duration::from_millis(200);
const FIRST_ROWS: u64 = 2_000;
const ROWS: (u64, u64) = (1_000, 200_000);

pub(super) struct Scan<'a> {
    /// The present range has the keys after this one.
    pub(super) after: Option<Key>,
    /// Its last key. The last range has none, so that no row lies beyond it.
    pub(super) end: Option<Key>,
    /// The rows before the present range.
    pub(super) rows: u64,
    parts: &'a Chunks,
    dialect: Dialect,
    session: Session,
    ranges: Ranges<'a>,
    throttle: Throttle,
    size: u64,
    range_began: Instant,
    progress: Progress,
}

struct Progress {
    statement: usize,
    kind: ScanKind,
    expected: u64,
    /// The rows of earlier attempts.
    before: u64,
    started: Instant,
    reported: Instant,
}

impl<'a> Scan<'a> {
    /// Stands at the first range after a key, before which lie so many rows. `setup` prepares the session.
    pub(super) async fn open(
        cx: &mut Context<'_>,
        table: &'a ShadowTable,
        setup: &str,
        kind: ScanKind,
        (after, rows): (Option<Key>, u64),
    ) -> Result<Self, ClusterError> {
        let (parts, now) = (&table.rows.parts, Instant::now());
        let mut session = reader(cx, setup).await?;
        let ranges = Ranges::of(&mut session, parts).await?;
        let expected = estimated_rows(&mut session, parts).await?;
        Ok(Self {
            end: ranges.end(&mut session, after.as_deref(), None, FIRST_ROWS).await?,
            after,
            rows,
            parts,
            dialect: cx.plan.dialect(),
            session,
            ranges,
            throttle: Throttle::new(&mut cx.nodes).await?,
            size: FIRST_ROWS,
            range_began: now,
            progress: Progress {
                statement: table.statement,
                kind,
                expected,
                before: rows,
                started: now,
                reported: now,
            },
        })
    }

    pub(super) async fn ask(&mut self, sql: &str) -> Result<Rows, ClusterError> {
        self.session.ask(sql, PROVE_WITHIN).await
    }

    /// The rows of the present range.
    pub(super) async fn count(&mut self) -> Result<u64, ClusterError> {
        let sql = format!("SELECT COUNT(*) FROM {} WHERE {}", self.parts.table.quoted(), self.range());
        Ok(self.ask(&sql).await?.scalar()?.unwrap_or(0))
    }

    /// Describes the rows of the present range that the first of these checks finds.
    pub(super) async fn find(&mut self, checks: &[LateCheck]) -> Result<Option<String>, ClusterError> {
        for check in checks {
            let rows = self.ask(&check.within(&self.range(), self.dialect)).await?;
            if !rows.is_empty() {
                return Ok(Some(found(check, &rows)));
            }
        }
        Ok(None)
    }

    pub(super) fn range(&self) -> String {
        self.parts.open_range(None, self.after.as_deref(), self.end.as_deref())
    }

    /// Goes on to the next range, after one of so many `rows`. There must be one.
    pub(super) async fn advance(&mut self, cx: &mut Context<'_>, rows: u64) -> Result<(), ClusterError> {
        let growth = RANGE_TIME.div_duration_f64(self.range_began.elapsed()).clamp(0.5, 2.0);
        self.size = ((self.size as f64 * growth) as u64).clamp(ROWS.0, ROWS.1);
        (self.after, self.rows) = (self.end.take(), self.rows + rows);
        let Progress { statement, kind, expected, before, started, reported } = self.progress;
        if reported.elapsed() > PROGRESS {
            self.progress.reported = Instant::now();
            let pace = CopyPace::of(expected, before, self.rows, started.elapsed().as_secs_f64());
            cx.report(Event::ScanProgress { statement, scan: kind, rows: self.rows, pace });
        }
        self.throttle.wait(cx, &mut self.session).await;
        self.end = self.ranges.end(&mut self.session, self.after.as_deref(), None, self.size).await?;
        // Round trips take as long for a small range as for a large one.
        self.range_began = Instant::now() + 2 * self.session.round_trip();
        Ok(())
    }

    pub(super) async fn close(self) {
        self.session.close().await;
    }
}
