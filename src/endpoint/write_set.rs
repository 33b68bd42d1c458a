//! The rows that a transaction has changed, and for how long their commit holds up the writes of the cluster.
//!
//! Nothing here asks a server, so a real run and a dry run get the same estimate and the same words from [`WriteSet::stall`].

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::plan::{RowBytes, max_unchunked_rows};
use crate::sql::TableName;
use crate::text::{first_few, seconds, thousands};

/// What a commit costs for each row, byte and statement. They are fitted to the longest wait of a write on another node, so they
/// cover sending and certifying, and the old image of an updated row (10.11.19, three nodes on two busy cores).
const ROWS_A_SECOND: f64 = 100e3;
const BYTES_A_SECOND: f64 = 20e6;
const STATEMENTS_A_SECOND: f64 = 40e3;
/// A chunk can hold writes up for as long, so a shorter stall is no news.
const SHORTEST_STALL: Duration = Duration::from_millis(100);

/// Changed rows: those of a statement, or of several.
#[derive(Clone, Copy, Debug, Default)]
struct Changed {
    rows: u64,
    bytes: u64,
    statements: u64,
}

/// What a transaction has changed so far.
#[derive(Clone, Debug, Default)]
pub(crate) struct WriteSet {
    /// `None` has the rows of unknown tables: those that triggers, foreign keys and procedures have changed.
    by_table: BTreeMap<Option<TableName>, Changed>,
    /// Why a large statement among them has not run in chunks, as sentences.
    pub(crate) why_whole: Option<String>,
}

impl WriteSet {
    /// The write set of one statement.
    pub(crate) fn of(table: Option<TableName>, rows: u64, bytes: u64) -> Self {
        let mut write_set = Self::default();
        write_set.add(table, rows, bytes);
        write_set
    }

    /// Adds a statement that has changed so many rows of a table, with so many bytes in all.
    pub(crate) fn add(&mut self, table: Option<TableName>, rows: u64, bytes: u64) {
        self.add_statements(table, rows, bytes, 1);
    }

    /// Like [`Self::add`], for so many `statements` together.
    pub(crate) fn add_statements(&mut self, table: Option<TableName>, rows: u64, bytes: u64, statements: u64) {
        if rows > 0 {
            let sum = self.by_table.entry(table).or_default();
            *sum = Changed { rows: sum.rows + rows, bytes: sum.bytes + bytes, statements: sum.statements + statements };
        }
    }

    pub(crate) fn rows(&self) -> u64 {
        self.by_table.values().map(|changed| changed.rows).sum()
    }

    /// For how long its commit holds up the writes of the cluster.
    pub(crate) fn seconds(&self) -> f64 {
        self.by_table.values().map(Changed::seconds).sum()
    }

    /// Whether `apply` would not send so much as one transaction. Each table uses up a share of the limit for its rows.
    pub(crate) fn is_over_limit(&self, max_stall: Duration) -> bool {
        let share = |changed: &Changed| {
            let row = RowBytes::default().at_least(changed.bytes / changed.rows);
            changed.rows as f64 / row.max_unchunked_rows(max_unchunked_rows(max_stall)) as f64
        };
        self.by_table.values().map(share).sum::<f64>() > 1.0
    }

    /// The stall that must be announced before this commits; `None` if it is within the policy.
    pub(crate) fn stall(&self, max_stall: Duration) -> Option<Stall> {
        let seconds = self.seconds();
        if !self.is_over_limit(max_stall) && seconds <= max_stall.max(SHORTEST_STALL).as_secs_f64() {
            return None;
        }
        let mut tables = Vec::from_iter(self.by_table.iter().filter_map(|(table, it)| Some((table.as_ref()?, it))));
        tables.sort_by(|(_, one), (_, other)| other.seconds().total_cmp(&one.seconds()));
        Some(Stall {
            rows: self.rows(),
            tables: tables.into_iter().map(|(table, _)| table.to_string()).collect(),
            indirect_rows: self.by_table.get(&None).map_or(0, |changed| changed.rows),
            seconds,
            why_whole: self.why_whole.clone(),
            is_past: false,
            needs_consent: seconds > max_stall.max(SHORTEST_STALL).as_secs_f64(),
        })
    }
}

impl Changed {
    fn seconds(&self) -> f64 {
        self.rows as f64 / ROWS_A_SECOND
            + self.bytes as f64 / BYTES_A_SECOND
            + self.statements as f64 / STATEMENTS_A_SECOND
    }
}

/// A commit for which the writes of the whole cluster wait. It is shown as the line that announces it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct Stall {
    pub rows: u64,
    /// The tables that its statements name, the one that costs most first.
    pub tables: Vec<String>,
    /// How many of the rows are not known to be of those tables.
    pub indirect_rows: u64,
    /// The estimated wait.
    pub seconds: f64,
    pub why_whole: Option<String>,
    /// Its size was known only after the commit.
    pub is_past: bool,
    /// It is the commit of a transaction of the tool's, and holds writes up for longer than `max_stall`.
    #[serde(skip)]
    pub needs_consent: bool,
}

impl fmt::Display for Stall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", thousands(self.rows), if self.rows == 1 { "row" } else { "rows" })?;
        if !self.tables.is_empty() {
            write!(f, " of {}", first_few(&self.tables))?;
            if self.indirect_rows > 0 {
                write!(f, " and of what triggers, foreign keys or procedures change")?;
            }
        }
        let (commit, wait) = match (self.is_past, self.rows) {
            (true, _) => ("committed", "waited"),
            (false, 1) => ("commits", "wait"),
            (false, _) => ("commit", "wait"),
        };
        write!(f, " {commit} as one write set: writes of the whole cluster {wait} about {}.", seconds(self.seconds))?;
        self.why_whole.iter().try_for_each(|why| write!(f, " {why}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// So many statements on a table, each on so many rows of this length.
    fn with(mut write_set: WriteSet, table: &str, [statements, rows, length]: [u64; 3]) -> WriteSet {
        (0..statements).for_each(|_| write_set.add(Some(TableName::new("shop", table)), rows, rows * length));
        write_set
    }

    #[test]
    fn the_estimate_is_close_to_what_was_measured() {
        for (sent, measured) in [([1, 98_000, 150], 1.7), ([1, 30_000, 3_000], 5.0), ([90_000, 1, 150], 3.6)] {
            let estimate = with(WriteSet::default(), "t", sent).stall(SECOND).unwrap().seconds;
            assert!((0.9..1.2).contains(&(estimate / measured)), "{sent:?}: {estimate}");
        }
    }

    #[test]
    fn rows_bytes_and_statements_count_against_max_stall() {
        for (sent, max_stall, stalls) in [
            ([1, 50_000, 0], SECOND, false),
            ([1, 50_001, 0], SECOND, true),
            ([1, 5_001, 0], SECOND / 10, true),
            ([1, 4_000, 3_000], SECOND, true),
            ([40_000, 1, 0], SECOND, true),
            ([1, 1, 500_000], SECOND / 1000, false),
            ([60_000, 0, 0], SECOND, false),
        ] {
            assert_eq!(with(WriteSet::default(), "t", sent).stall(max_stall).is_some(), stalls, "{sent:?}");
        }
    }

    #[test]
    fn tables_add_up() {
        let both = with(with(WriteSet::default(), "a", [1, 20_000, 0]), "b", [1, 40_000, 0]);
        assert_eq!(
            both.stall(SECOND).unwrap().to_string(),
            "60,000 rows of shop.b, shop.a commit as one write set: writes of the whole cluster wait about 0.6 s."
        );
    }
}
