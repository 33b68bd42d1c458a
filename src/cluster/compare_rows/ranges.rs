//! Reads a table along its key. A range whose checksums differ is halved until its rows can be listed.

use std::time::Duration;

use super::readers::longest;
use super::{Scan, suspects};
use crate::cluster::ClusterError;
use crate::verify::rows::{Key, Position, Range, Selection};

/// A range of so many rows is listed.
const MAX_ROWS_TO_LIST: u64 = 500;
const MOST_ROWS: u64 = 50_000;
/// What the first range should hold at most.
const FIRST_RANGE_BYTES: u64 = 256 << 10;

/// How many rows the next range gets.
struct Size {
    rows: u64,
    /// A node that is short of processor time is slow with any number.
    least: u64,
    most: u64,
}

impl Size {
    fn adapt_to_duration(&mut self, took: Duration, wanted: Duration) {
        let factor = (wanted.as_secs_f64() / took.as_secs_f64().max(1e-6)).clamp(0.25, 2.0);
        self.rows = ((self.rows as f64 * factor).ceil() as u64).max(self.least).min(self.most);
    }
}

/// What the first look at a range found.
#[derive(Clone, Copy)]
struct Look {
    equal: bool,
    /// The rows of the range are together too long for one checksum.
    overflows: bool,
    /// The node that has the most rows in the range, and how many.
    fullest: (usize, u64),
    took: Duration,
}

/// `row_bytes` is the length of a row by the statistics.
pub(super) async fn compare(scan: &mut Scan<'_>, row_bytes: u64) -> Result<(), ClusterError> {
    let first = (FIRST_RANGE_BYTES / row_bytes.max(1)).clamp(1, 1_000);
    let mut size = Size { rows: first, least: first.div_ceil(4), most: MOST_ROWS };
    let mut after = match &scan.table().position {
        Position::After { key, .. } => Some(key.clone()),
        _ => None,
    };
    // The node whose rows are counted off for the next range.
    let mut guide = 0;
    scan.readers.extra_time = Duration::ZERO;
    loop {
        scan.readers.rest().await;
        let rest = Range { after, last: None };
        let range = Range { last: end_of_next(scan, &rest, size.rows, &mut guide).await?, ..rest };
        let first_look = match checksum_range(scan, &range).await {
            Err(error) if error.is_statement_timeout() && size.rows > 1 => {
                // Rows got longer, or that node has many which the guide lacks.
                let ClusterError::Server { node, .. } = &error else { return Err(error) };
                guide = scan.comparison.nodes.iter().position(|name| name == node).unwrap_or(guide);
                (size.rows, size.least, after) = (1, 1, range.after);
                continue;
            }
            other => other?,
        };
        if first_look.overflows {
            size.most = (first_look.fullest.1 / 2).clamp(1, size.most);
        }
        // Far from the nodes, a shorter query would only add round trips.
        size.adapt_to_duration(first_look.took, scan.readers.pace.query_time().max(scan.readers.round_trip));
        narrow(scan, range.clone(), first_look).await?;
        suspects::decide_suspects(scan).await?;
        scan.table().rows += first_look.fullest.1;
        let Some(key) = range.last.filter(|_| !scan.table().more) else { return Ok(()) };
        scan.table().position = Position::After { key: key.clone(), order: scan.shape.order_fingerprint() };
        (scan.progress)(scan.comparison);
        after = Some(key);
    }
}

/// The last key of the next range; `None` when no node has so many rows left.
async fn end_of_next(
    scan: &mut Scan<'_>,
    rest: &Range,
    rows: u64,
    guide: &mut usize,
) -> Result<Option<Key>, ClusterError> {
    for _ in 0..scan.readers.len() {
        if let Some(key) = key_at(scan, *guide, rest, rows).await? {
            return Ok(Some(key));
        }
        *guide = (*guide + 1) % scan.readers.len();
    }
    Ok(None)
}

async fn key_at(scan: &mut Scan<'_>, node: usize, range: &Range, rows: u64) -> Result<Option<Key>, ClusterError> {
    let answer = scan.readers.read_one(node, &scan.shape.key_at_offset_query(range, rows)).await?;
    let Some(row) = answer.first() else { return Ok(None) };
    let key: Key = (0..row.width()).map(|column| row.get(column)).collect::<Result<_, _>>()?;
    if range.after.as_ref() == Some(&key) {
        let what = "a key is not equal to itself".to_owned();
        return Err(ClusterError::Shape { node: scan.comparison.nodes[node].clone(), what });
    }
    Ok(Some(key))
}

async fn checksum_range(scan: &mut Scan<'_>, range: &Range) -> Result<Look, ClusterError> {
    let answers = scan.readers.ask(&scan.shape.range_checksum_query(range)).await?;
    let mut sums: Vec<(u64, Option<String>)> = Vec::new();
    for row in answers.iter().filter_map(|answer| answer.rows.first()) {
        sums.push((row.get(0)?, row.get(1)?));
    }
    let overflows = answers.iter().any(|answer| answer.warned);
    let equal = !overflows && sums.len() == answers.len() && sums.iter().all(|sum| *sum == sums[0]);
    let fullest = sums.iter().map(|(rows, _)| *rows).enumerate().max_by_key(|(_, rows)| *rows).unwrap_or_default();
    Ok(Look { equal, overflows, fullest, took: longest(&answers) })
}

/// Makes suspects of the rows that keep a range from being equal.
async fn narrow(scan: &mut Scan<'_>, range: Range, first_look: Look) -> Result<(), ClusterError> {
    let mut open = vec![(range, Some(first_look))];
    while let Some((range, known)) = open.pop().filter(|_| !scan.table().more) {
        let Look { equal, fullest: (node, rows), .. } = match known {
            Some(look) => look,
            None => {
                scan.readers.rest().await;
                checksum_range(scan, &range).await?
            }
        };
        if equal || rows <= MAX_ROWS_TO_LIST && suspects::list(scan, Selection::Range(&range)).await? {
            continue;
        }
        match key_at(scan, node, &range, (rows / 2).clamp(1, MOST_ROWS)).await? {
            Some(middle) => {
                open.push((Range { after: Some(middle.clone()), last: range.last }, None));
                open.push((Range { after: range.after, last: Some(middle) }, None));
            }
            // Rows were deleted since they were counted.
            None => open.push((range, None)),
        }
    }
    Ok(())
}
