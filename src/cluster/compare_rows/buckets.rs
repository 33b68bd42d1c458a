//! Reads a table that has no ranges. The checksum of a row's key puts it in a bucket, and each query reads the whole table.

use std::collections::BTreeMap;
use std::time::Duration;

use super::{Scan, suspects};
use crate::cluster::ClusterError;
use crate::verify::rows::Selection;

/// Buckets with so many rows together are listed.
const MAX_ROWS_TO_LIST: u64 = 4_000;
/// How many buckets one query divides, each into 256.
const BUCKETS_PER_QUERY: usize = 16;
/// A bucket with a name of this length holds copies of one row, however many they are.
const LONGEST_NAME: usize = 13;
/// Bytes a second that a node reads at the least.
const MIN_READ_BYTES_PER_SECOND: u64 = 2 << 20;

/// `bytes` is the size of the table by the statistics.
pub(super) async fn compare(scan: &mut Scan<'_>, bytes: u64) -> Result<(), ClusterError> {
    scan.readers.extra_time = Duration::from_secs(bytes / MIN_READ_BYTES_PER_SECOND);
    let mut open = vec![vec![String::new()]];
    while let Some(within) = open.pop().filter(|_| !scan.table().more) {
        let length = if within[0].is_empty() { 3 } else { within[0].len() + 2 };
        let (rows, differing) = divide(scan, &within, length).await?;
        if within[0].is_empty() {
            scan.table().rows = rows;
        }
        let are_few = |buckets: &[(String, u64)]| buckets.iter().map(|(_, rows)| rows).sum::<u64>() <= MAX_ROWS_TO_LIST;
        let mut rest = &differing[..];
        while !rest.is_empty() && !scan.table().more {
            let few = (1..=rest.len()).take_while(|count| are_few(&rest[..*count])).last().unwrap_or(0);
            let (taken, others) = rest.split_at(few.max(BUCKETS_PER_QUERY).min(rest.len()));
            let names: Vec<String> = taken.iter().map(|(name, _)| name.clone()).collect();
            let is_last = length >= LONGEST_NAME;
            if (are_few(taken) || is_last) && suspects::list(scan, Selection::Buckets(&names)).await? {
            } else if is_last {
                scan.table().note_not_compared("Too many rows have nearly the same checksum.");
            } else {
                open.extend(names.chunks(BUCKETS_PER_QUERY).map(<[String]>::to_vec));
            }
            rest = others;
        }
        (scan.progress)(scan.comparison);
    }
    suspects::decide_suspects(scan).await
}

/// The number of rows in these buckets; and the smaller buckets that differ, each with the most rows that a node has in it.
async fn divide(
    scan: &mut Scan<'_>,
    within: &[String],
    length: usize,
) -> Result<(u64, Vec<(String, u64)>), ClusterError> {
    scan.readers.rest().await;
    let answers = scan.readers.read(&scan.shape.bucket_checksums_query(within, length)).await?;
    let mut buckets: BTreeMap<String, Vec<(u64, String)>> = BTreeMap::new();
    for row in answers.iter().flat_map(|rows| rows.iter()) {
        buckets.entry(row.get(0)?).or_default().push((row.get(1)?, row.get(2)?));
    }
    let most = |sums: &[(u64, String)]| sums.iter().map(|(rows, _)| *rows).max().unwrap_or(0);
    let rows = buckets.values().map(|sums| most(sums)).sum();
    buckets.retain(|_, sums| sums.len() < answers.len() || sums.iter().any(|sum| *sum != sums[0]));
    Ok((rows, buckets.into_iter().map(|(name, sums)| (name, most(&sums))).collect()))
}
