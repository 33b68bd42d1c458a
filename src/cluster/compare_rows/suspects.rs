//! Finds the rows that look different, watches them until that is decided, and records those that are.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::{Scan, describe};
use crate::cluster::{ClusterError, FromValue, Rows};
use crate::verify::Repair;
use crate::verify::rows::{Judgement, Key, Mismatch, RowDifference, Selection, Suspect, delete_and_insert, repair};

/// A list is cut off at so many rows.
const LONGEST_LIST: usize = 5_000;
/// The checksums of one node that are watched together.
const CHECKSUMS_PER_BATCH: usize = 8_000;
/// The rows whose values are fetched together.
const ROWS_PER_FETCH: usize = 25;
/// The pause between two looks at rows that stand still.
const PAUSE: Duration = Duration::from_millis(5);

/// Each node's rows by their keys.
fn by_key<T: FromValue>(answers: &[Rows], width: usize) -> Result<Vec<BTreeMap<Key, Vec<T>>>, ClusterError> {
    let of_node = |rows: &Rows| {
        let each = rows.iter().map(|row| {
            let key = (0..width).map(|column| row.get(column)).collect::<Result<_, _>>()?;
            Ok((key, (width..row.width()).map(|column| row.get(column)).collect::<Result<_, ClusterError>>()?))
        });
        each.collect()
    };
    answers.iter().map(of_node).collect()
}

/// Lists some rows on all nodes, and makes suspects of those that are not alike. `false` when they have become too many.
pub(super) async fn list(scan: &mut Scan<'_>, selection: Selection<'_>) -> Result<bool, ClusterError> {
    scan.readers.rest().await;
    let answers = scan.readers.read(&scan.shape.row_checksums_query(selection, LONGEST_LIST)).await?;
    if answers.iter().any(|rows| rows.iter().count() >= LONGEST_LIST) {
        return Ok(false);
    }
    let nodes = by_key::<String>(&answers, scan.shape.key_width())?;
    if nodes.iter().zip(&answers).any(|(keys, rows)| keys.len() != rows.iter().count()) {
        scan.table().note_not_compared("A unique key does not tell two rows apart.");
    }
    let differs = |key: &&Key| nodes.iter().any(|rows| rows.get(*key) != nodes[0].get(*key));
    let keys: BTreeSet<&Key> = nodes.iter().flat_map(BTreeMap::keys).filter(differs).collect();
    let mut keys: Vec<Key> = keys.into_iter().cloned().collect();
    // Numbers are read best in their own order.
    keys.sort_by_key(|key| key[0].len());
    if scan.shape.has_key() && !can_be_found(scan, selection, keys.clone()).await? {
        scan.table().note_not_compared("A row looks different, and cannot be found again by its key.");
    }
    scan.suspects.extend(keys);
    if scan.suspects.len() >= suspects_per_batch(scan) {
        decide_suspects(scan).await?;
    }
    Ok(true)
}

/// A row that its key does not find would pass for deleted: the key may be too long to be fetched. It was deleted only if the
/// list no longer has it either.
async fn can_be_found(scan: &mut Scan<'_>, list: Selection<'_>, mut lost: Vec<Key>) -> Result<bool, ClusterError> {
    /// A row may be inserted and deleted again and again.
    const TRIES: usize = 40;
    for _ in 0..TRIES {
        if !lost.is_empty() {
            let found = keys_of(scan, Selection::Keys(&lost)).await?;
            lost.retain(|key| !found.contains(key));
        }
        if lost.is_empty() {
            return Ok(true);
        }
        let listed = keys_of(scan, list).await?;
        lost.retain(|key| listed.contains(key));
    }
    Ok(lost.is_empty())
}

/// The keys that any node has there.
async fn keys_of(scan: &mut Scan<'_>, selection: Selection<'_>) -> Result<BTreeSet<Key>, ClusterError> {
    scan.readers.rest().await;
    let answers = scan.readers.read(&scan.shape.row_checksums_query(selection, LONGEST_LIST)).await?;
    Ok(by_key::<String>(&answers, scan.shape.key_width())?.into_iter().flat_map(BTreeMap::into_keys).collect())
}

fn suspects_per_batch(scan: &Scan<'_>) -> usize {
    if scan.shape.has_key() { (CHECKSUMS_PER_BATCH / scan.shape.columns.len()).clamp(1, 200) } else { 1_000 }
}

/// Decides on every suspect.
pub(super) async fn decide_suspects(scan: &mut Scan<'_>) -> Result<(), ClusterError> {
    for keys in std::mem::take(&mut scan.suspects).chunks(suspects_per_batch(scan)) {
        if !scan.table().more {
            let different = confirmed_differences(scan, keys).await?;
            for some in different.chunks(ROWS_PER_FETCH) {
                record(scan, some).await?;
            }
        }
    }
    Ok(())
}

async fn confirmed_differences(scan: &mut Scan<'_>, keys: &[Key]) -> Result<Vec<(Key, Mismatch)>, ClusterError> {
    let mut open: Vec<(Key, Suspect)> = keys.iter().map(|key| (key.clone(), Suspect::default())).collect();
    let mut different = Vec::new();
    while !open.is_empty() {
        if !scan.shape.supports_range_scan() {
            scan.readers.rest().await;
        }
        let keys: Vec<Key> = open.iter().map(|(key, _)| key.clone()).collect();
        let answers = scan.readers.read(&scan.shape.column_checksums_query(&keys)).await?;
        let nodes = by_key::<String>(&answers, scan.shape.key_width())?;
        let mut are_written = false;
        for (key, mut suspect) in std::mem::take(&mut open) {
            match suspect.observe_round(&nodes.iter().map(|rows| rows.get(&key)).collect::<Vec<_>>()) {
                Judgement::Equal => {}
                Judgement::Different(mismatch) => different.push((key, mismatch)),
                Judgement::Unknown => scan.table().note_not_compared("A row was written too often to be compared."),
                undecided => {
                    are_written |= undecided == Judgement::Changing;
                    open.push((key, suspect));
                }
            }
        }
        // The more often a hot row is read, the sooner two nodes show the same value.
        if !are_written && !open.is_empty() {
            tokio::time::sleep(PAUSE).await;
        }
    }
    Ok(different)
}

async fn record(scan: &mut Scan<'_>, different: &[(Key, Mismatch)]) -> Result<(), ClusterError> {
    if scan.table().differences.is_empty() {
        let name = scan.table().table.clone();
        if describe::has_triggers(scan.readers, &name).await? {
            scan.table().no_statements = Some("a statement would fire its triggers".to_owned());
        }
    }
    let mut nodes = Vec::new();
    if scan.comparison.with_values && !scan.table().more {
        let keys: Vec<Key> = different.iter().map(|(key, _)| key.clone()).collect();
        let answers = scan.readers.read(&scan.shape.column_values_query(&keys)).await?;
        nodes = by_key::<Option<String>>(&answers, scan.shape.key_width())?;
    }
    for (key, mismatch) in different {
        let values: Vec<_> = nodes.iter().map(|rows| rows.get(key)).collect();
        let names = &scan.comparison.nodes;
        let mut difference = RowDifference::of(&scan.shape, key, mismatch, names, &values);
        match repair(&scan.shape, key, mismatch, &values) {
            Ok(all) => {
                let named = |(node, sql): (usize, String)| Repair { node: names[node].clone(), sql };
                difference.repair.extend(all.into_iter().map(named));
                difference
                    .replacement
                    .extend(delete_and_insert(&scan.shape, key, mismatch, &values).into_iter().map(named));
            }
            Err(why) => drop(scan.table().no_statements.get_or_insert_with(|| why.to_owned())),
        }
        scan.comparison.add(scan.number, difference);
    }
    Ok(())
}
