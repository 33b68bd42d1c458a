//! Reports how far a walk has come that changes no row.

use tokio::time::Instant;

use super::PROGRESS_INTERVAL;
use crate::engine::runtime::reporter::Reporter;
use crate::event::{CopyPace, Event, ScanKind};

pub(crate) struct ScanProgress {
    statement: usize,
    kind: ScanKind,
    expected: u64,
    /// The rows of earlier attempts.
    before: u64,
    started: Instant,
    reported: Instant,
}

impl ScanProgress {
    pub(crate) fn new(statement: usize, kind: ScanKind, expected: u64, before: u64) -> Self {
        Self { statement, kind, expected, before, started: Instant::now(), reported: Instant::now() }
    }

    /// Reports the `rows` so far, if that is due.
    pub(crate) fn report(&mut self, reporter: &Reporter<'_>, rows: u64) {
        if self.reported.elapsed() > PROGRESS_INTERVAL {
            self.reported = Instant::now();
            let pace = CopyPace::of(self.expected, self.before, rows, self.started.elapsed().as_secs_f64());
            reporter.report(Event::ScanProgress { statement: self.statement, scan: self.kind, rows, pace });
        }
    }
}
