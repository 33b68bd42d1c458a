//! What a statement will cost, in seconds: its job, the table's size, and rates, nothing else.
//!
//! The stall of a TOI statement is the time of the slowest node, because a node holds its commit monitor for the
//! whole statement (measured on 10.11.19). A roll stalls no client; its price is time.
//!
//! Each constant says how it was measured. Those for tables beyond the buffer pool are not calibrated. FULLTEXT keys and keys on
//! ordered values are overestimated. `IMPORT TABLESPACE` counts as metadata only, and so does `ANALYZE TABLE` without
//! `PERSISTENT`, whatever `use_stat_tables` says.
//!
//! The stall of a shadow table is the sum of its statements in TOI. The time of chunks counts the trial, `--throttle`, and what
//! the plan measures: a commit's wait for the other nodes, and how busy the processors are. Between distant nodes, a copy
//! also counts Galera's send window.
//!
//! Any run can make later estimates longer. Only a statement whose estimate rested on no guess (`"typical": true`) can make them
//! shorter, to a tenth at most. These are guesses: FULLTEXT keys, tables that memory does not hold, rows over 2,000 bytes,
//! partitions and old statistics.
//!
//! The server works on a chunk for a third of a measured commit, or for one round trip to the node if that is longer
//! (`chunk_time.rs`). That time lies between a sixtieth and a tenth of `max_stall`; for a copy, between a twentieth and a tenth.
//! For this, `max_stall` counts as at least 0.3 s and at most 1 s.

pub(crate) mod busy;
pub(crate) mod catch_up;
pub(crate) mod chunk_time;
pub(crate) mod rates;
pub(crate) mod round_trips;
pub(crate) mod send_window;
pub(crate) mod stall_model;
pub(crate) mod work;
pub(crate) mod write_set;

use super::Policy;
use super::facts::TableFacts;
use rates::{Costs, Rates, as_f64};
use work::{Job, WorkKind};

/// Seconds that a statement costs beside its work on one node: a round of group communication, and the slowest of several
/// nodes. Three idle servers on one machine took 5 to 10 ms for what one does in 3; under load it was 20 to 30 ms
/// (measured on 10.11.19).
const CLUSTER_OVERHEAD_SECONDS: f64 = 0.006;

/// The cost of one more tablespace file, as a fraction of the fixed cost, for: metadata only, index build, rebuild, copy.
/// Measured on tables of 100 and 400 partitions: 0.1 to 0.5, 0.8, 2.8 and 3.2 ms, where a statement on a table of one file took 4
/// ms for its definition and 7 ms for its work.
const EXTRA_FILE_COST_FRACTIONS: [f64; 4] = [0.1, 0.12, 0.4, 0.45];

/// The cost of dropping one more table, as a fraction of the fixed cost. DROP DATABASE with 300 small tables took 2.4 s,
/// three servers on one busy machine.
const EXTRA_TABLE_COST_FRACTION: f64 = 0.6;

/// The extra cost of rows outside the buffer pool, as a multiple of the normal cost, for: index build, rebuild, copy. Measured on
/// tables of two and eight times the buffer pool, three servers on one disk. Keys are read once and sorted
/// in files.
const UNCACHED_COST_FACTORS: [f64; 3] = [2.4, 1.8, 1.8];

/// Seconds for a copy's insert into an index page outside the buffer pool, which is read and soon written back. On a table of
/// 2 GB with one key of 250 MB and 256 MB of buffer pool that was nearly all of the time.
const PAGE_MISS_SECONDS: f64 = 25e-6;

/// The fraction of the buffer pool that holds index pages while a copy streams rows through it.
const INDEX_SHARE_OF_BUFFER_POOL: f64 = 0.5;

/// The overhead of an index entry in bytes, and the fill factor of a page that gets random inserts.
const INDEX_ENTRY_OVERHEAD_AND_FILL: (f64, f64) = (15.0, 0.75);

/// Seconds for a byte of a file that is removed: the file system gives its blocks back, and InnoDB its pages. Measured on
/// tables of 0.5 and 2 GB, three servers on one disk with ext4.
const REMOVAL_SECONDS_PER_BYTE: f64 = 0.5e-9;

/// Bytes of a tablespace file that may hold nothing yet: InnoDB makes room in steps of some MB.
const PREALLOCATED_BYTES: u64 = 8_000_000;

/// Statistics count as stale when the file is this many times larger than they say. Some excess is normal: a dropped index or an
/// interrupted change leaves free space, and InnoDB recounts only when a tenth of the rows have changed.
const STALE_STATISTICS_FACTOR: f64 = 2.5;

/// The assumed bytes of a row, keys included, where stale statistics count hardly any rows.
const ASSUMED_ROW_BYTES: f64 = 400.0;

/// Bytes of a row above which much of it may be stored off its page, where building a key does not read it.
const LONGEST_USUAL_ROW: f64 = 2000.0;

/// The bytes of InnoDB's shortest row: a header of 5, the transaction id, the roll pointer, and a key of one byte. InnoDB keeps
/// the row count current (`stat_n_rows`), but recounts pages at most every ten seconds. So where rows seem shorter than this
/// after a load, the row count is right and the byte count is stale.
const SHORTEST_ROW: f64 = 19.0;

/// The size of a table, on the node where it is largest.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Amount {
    pub rows: f64,
    /// Bytes of the rows, without secondary keys.
    pub data: f64,
    /// Bytes of rows and all keys.
    pub bytes: f64,
}

impl Amount {
    /// A table's size from its statistics, or from its file where they are stale; `None` without statistics.
    pub fn of(facts: &TableFacts) -> Option<Self> {
        let data = as_f64(facts.data_bytes?);
        let all = data + as_f64(facts.index_bytes.unwrap_or(0));
        let rows = as_f64(facts.rows?);
        if !Self::statistics_are_old(facts) {
            return Some(Self { rows, data, bytes: all });
        }
        let file = used_file_bytes(facts);
        let factor = if all > 0.0 { file / all } else { 0.0 };
        let compressed = facts.row_format.as_deref() == Some("Compressed");
        let rows_of_today = data < rows * SHORTEST_ROW && !compressed;
        let counted = if rows_of_today { rows } else { rows * factor };
        Some(Self { rows: counted.max(file / ASSUMED_ROW_BYTES), data: (data * factor).max(file / 2.0), bytes: file })
    }

    /// Whether the files of a table are much larger than its statistics say.
    pub(crate) fn statistics_are_old(facts: &TableFacts) -> bool {
        used_file_bytes(facts)
            > STALE_STATISTICS_FACTOR * as_f64(facts.data_bytes.unwrap_or(0) + facts.index_bytes.unwrap_or(0))
    }

    /// A size from rows and total bytes, where the share of the keys is unknown.
    pub fn new(rows: u64, bytes: u64) -> Self {
        Self { rows: as_f64(rows), data: as_f64(bytes), bytes: as_f64(bytes) }
    }

    #[must_use]
    pub fn and(self, other: Self) -> Self {
        Self { rows: self.rows + other.rows, data: self.data + other.data, bytes: self.bytes + other.bytes }
    }
}

/// The bytes of a table's files, less the space that InnoDB allocates ahead.
fn used_file_bytes(facts: &TableFacts) -> f64 {
    as_f64(facts.file_bytes.unwrap_or(0).saturating_sub(PREALLOCATED_BYTES * facts.partitions.max(1)))
}

impl Job {
    /// Seconds on one node whose InnoDB has `memory` bytes of buffer pool; `None` when the amount is not known.
    pub fn seconds(&self, amount: Option<Amount>, memory: Option<f64>, rates: &Rates) -> Option<f64> {
        let always = self.overhead(&rates.costs);
        if self.work == WorkKind::Nothing {
            return Some(always + self.gone * REMOVAL_SECONDS_PER_BYTE * amount.unwrap_or_default().bytes);
        }
        Some(always + self.uncorrected_seconds(amount?, memory, rates) * rates.factor(self.work))
    }

    /// Whether the estimate is mostly for ordinary rows in memory. The costs of FULLTEXT keys, disk reads and long values are
    /// only upper bounds: a FULLTEXT key on repeated words took a thirtieth of its estimate (10.11.19).
    pub(super) fn is_typical(&self, amount: Amount, memory: Option<f64>, rates: &Rates) -> bool {
        let plain = Self { text_share: 0.0, ..*self }.in_memory_seconds(amount, rates);
        self.uncorrected_seconds(amount, memory, rates) <= 1.5 * plain && amount.data <= amount.rows * LONGEST_USUAL_ROW
    }

    /// The seconds for the work on rows, before the correction from past runs.
    fn uncorrected_seconds(&self, amount: Amount, memory: Option<f64>, rates: &Rates) -> f64 {
        self.in_memory_seconds(amount, rates) * self.uncached_slowdown(amount, memory)
            + self.page_miss_seconds(amount, memory)
    }

    /// The job's fixed cost in seconds, whatever the number of rows.
    pub(crate) fn overhead(&self, costs: &Costs) -> f64 {
        let (once, more) = match self.work {
            WorkKind::Nothing => (costs.brief, EXTRA_FILE_COST_FRACTIONS[0]),
            WorkKind::Keys => (costs.fixed, EXTRA_FILE_COST_FRACTIONS[1]),
            WorkKind::Rebuild => (costs.fixed, EXTRA_FILE_COST_FRACTIONS[2]),
            WorkKind::Copy => (costs.fixed, EXTRA_FILE_COST_FRACTIONS[3]),
        };
        let more = more * f64::from(self.files.saturating_sub(1))
            + EXTRA_TABLE_COST_FRACTION * f64::from(self.tables.saturating_sub(1));
        CLUSTER_OVERHEAD_SECONDS + once * (1.0 + more)
    }

    /// The seconds for the work on rows if the whole table is in the buffer pool.
    pub(super) fn in_memory_seconds(&self, amount: Amount, rates: &Rates) -> f64 {
        let Amount { rows, data, .. } = amount;
        let costs = rates.costs;
        let sorted = costs.key.of(rows * f64::from(self.keys), rows * as_f64(self.key_bytes));
        let text = (data - rows * as_f64(self.not_text)).max(0.0) * self.text_share * costs.fulltext;
        text + match self.work {
            WorkKind::Nothing => 0.0,
            WorkKind::Keys => costs.scan * data + sorted,
            WorkKind::Rebuild => costs.rebuild.of(rows, data) + sorted,
            WorkKind::Copy => costs.copy.of(rows, data) + costs.copy_key * rows * f64::from(self.keys),
        }
    }

    /// The seconds that a copy loses on random inserts into index pages outside the buffer pool.
    pub(super) fn page_miss_seconds(&self, amount: Amount, memory: Option<f64>) -> f64 {
        let (WorkKind::Copy, Some(memory)) = (self.work, memory) else { return 0.0 };
        let entries = amount.rows * f64::from(self.keys);
        let bytes = (amount.rows * as_f64(self.key_bytes) + entries * INDEX_ENTRY_OVERHEAD_AND_FILL.0)
            / INDEX_ENTRY_OVERHEAD_AND_FILL.1;
        let outside = if bytes > 0.0 { (1.0 - INDEX_SHARE_OF_BUFFER_POOL * memory / bytes).max(0.0) } else { 0.0 };
        entries * outside * PAGE_MISS_SECONDS
    }

    /// The factor by which the job slows down because the table does not fit the buffer pool.
    fn uncached_slowdown(&self, amount: Amount, memory: Option<f64>) -> f64 {
        let Some(memory) = memory else { return 1.0 };
        let outside = if amount.bytes > 0.0 { (1.0 - memory / amount.bytes).clamp(0.0, 1.0) } else { 0.0 };
        let factor = match self.work {
            WorkKind::Nothing => return 1.0,
            WorkKind::Keys => UNCACHED_COST_FACTORS[0],
            WorkKind::Rebuild => UNCACHED_COST_FACTORS[1],
            WorkKind::Copy => UNCACHED_COST_FACTORS[2],
        };
        1.0 + outside * factor
    }
}

/// Seconds of a roll: for every node the DDL, the catch-up after it, and the settling before the next node.
pub(crate) fn roll_seconds(ddl_seconds: f64, nodes: usize, rates: &Rates, policy: &Policy) -> f64 {
    // A drain ends when the application's pools renew, which only an earlier roll shows. A second is what ProxySQL and HAProxy need
    // without any client.
    let drain = rates.drain.unwrap_or(0.0).max(1.0).min(policy.drain_timeout.as_secs_f64());
    let catch_up = ddl_seconds / (rates.catch_up - 1.0).max(0.1);
    let nodes = nodes.max(1) as f64;
    // The run does not wait for the last node to settle.
    nodes * (drain + ddl_seconds + catch_up) + (nodes - 1.0) * policy.settle.as_secs_f64()
}

/// How much longer chunks take than the server's own copy in memory: each is also certified and applied. A page that is
/// read from disk costs both the same.
pub(super) const REPLICATED_CHUNK_SLOWDOWN: f64 = 2.5;

/// Seconds of work to change every row of a table, with nearby nodes (`tests/bench/backfill`).
pub(crate) fn backfill_seconds(amount: Amount, rates: &Rates) -> f64 {
    REPLICATED_CHUNK_SLOWDOWN * rates.costs.copy.of(amount.rows, amount.data)
}

/// How long writes wait at most, in seconds, during a copy: the longest gap was 0.12 s under load
/// (measured on 10.11.19), for the triggers' and the swap's definitions, which are TOI.
pub(crate) const COPY_STALL_SECONDS: f64 = 0.1;

#[cfg(test)]
mod tests {
    use super::*;

    const LABOURS: [WorkKind; 4] = [WorkKind::Nothing, WorkKind::Keys, WorkKind::Rebuild, WorkKind::Copy];

    fn seconds(work: WorkKind, amount: Option<Amount>, memory: Option<f64>) -> Option<f64> {
        Job { work, keys: 1, key_bytes: 4, ..Job::default() }.seconds(amount, memory, &Rates::default())
    }

    fn rows(rows: f64) -> Option<Amount> {
        Some(Amount { rows, data: rows * 100.0, bytes: rows * 130.0 })
    }

    #[test]
    fn a_more_expensive_algorithm_never_costs_less() {
        for amount in [0.0, 10.0, 10_000_000.0] {
            let costs = LABOURS.map(|work| seconds(work, rows(amount), Some(256e6)).unwrap());
            assert!(costs.is_sorted(), "{amount} rows: {costs:?}");
        }
    }

    #[test]
    fn a_table_that_memory_does_not_hold_costs_more_without_a_jump() {
        for work in &LABOURS[1..] {
            let at = |count: f64| seconds(*work, rows(count), Some(130e6)).unwrap() / count;
            assert!((at(1_001_000.0) / at(1_000_000.0) - 1.0).abs() < 0.01, "{work:?}");
            assert!(at(10_000_000.0) > 2.0 * at(1_000_000.0), "{work:?}");
        }
    }

    #[test]
    fn work_that_is_guessed_is_not_typical() {
        let rebuild = Job::usual(crate::ddl::Algorithm::Inplace);
        let typical = |job: Job, amount: Amount| job.is_typical(amount, Some(256e6), &Rates::default());
        let million = rows(1e6).unwrap();
        assert!(typical(rebuild, million));
        assert!(!typical(Job { text_share: 1.0, ..rebuild }, million), "a FULLTEXT key");
        assert!(!typical(rebuild, rows(1e7).unwrap()), "on disk");
        assert!(!typical(rebuild, Amount { rows: 1e4, ..million }), "long values");
    }

    #[test]
    fn an_unknown_size_has_no_price_unless_no_row_is_touched() {
        assert_eq!(seconds(WorkKind::Rebuild, None, None), None);
        assert_eq!(seconds(WorkKind::Nothing, None, None), Some(0.02));
    }

    #[test]
    fn many_files_cost_time_although_they_hold_nothing() {
        for work in LABOURS {
            let of = |files| Job { work, files, ..Job::default() };
            let seconds = |files| of(files).seconds(Some(Amount::default()), None, &Rates::default()).unwrap();
            assert!(seconds(400) > 5.0 * seconds(1), "{work:?}");
            assert!((seconds(0) - seconds(1)).abs() < 1e-9, "{work:?}");
        }
    }

    #[test]
    fn a_file_of_new_extents_is_no_table_and_old_statistics_are_not_believed() {
        let facts = |rows, data, file| TableFacts {
            rows: Some(rows),
            data_bytes: Some(data),
            index_bytes: Some(0),
            file_bytes: Some(file),
            ..TableFacts::default()
        };
        let small = Amount::of(&facts(5_000, 1_600_000, 9_400_000)).unwrap();
        assert!((small.rows - 5_000.0).abs() < 1e-9 && (small.data - 1.6e6).abs() < 1e-9, "{small:?}");
        for stale in [facts(0, 16_384, 508_000_000), facts(10, 0, 508_000_000)] {
            let stale = Amount::of(&stale).unwrap();
            assert!(stale.rows >= 1e6 && stale.data >= 250e6, "{stale:?}");
        }
        // After a load the rows are counted already, and the pages are not.
        let loaded = Amount::of(&facts(400_000, 16_384, 63_000_000)).unwrap();
        assert!((loaded.rows - 400_000.0).abs() < 1e-9 && loaded.data >= 27e6, "{loaded:?}");
        // Rows of a hundred bytes, and five times as many of them as when they were counted.
        let grown = Amount::of(&facts(1_000_000, 100_000_000, 508_000_000)).unwrap();
        assert!((grown.rows - 5e6).abs() < 1.0 && (grown.bytes - 5e8).abs() < 1.0, "{grown:?}");
    }

    #[test]
    fn a_roll_settles_between_nodes_and_not_after_the_last() {
        use std::time::Duration;
        let policy = Policy { settle: Duration::from_secs(10), drain_timeout: Duration::ZERO, ..Policy::default() };
        let rates = Rates { catch_up: f64::INFINITY, ..Rates::default() };
        assert!((roll_seconds(1.0, 3, &rates, &policy) - 23.0).abs() < 1e-9);
        let policy = Policy { drain_timeout: Duration::from_secs(60), ..policy };
        assert!((roll_seconds(1.0, 3, &Rates { drain: Some(18.0), ..rates }, &policy) - 77.0).abs() < 1e-9);
    }
}
