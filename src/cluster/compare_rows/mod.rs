//! Compares the rows of all nodes while the application writes. It only reads, and holds no transaction open.
//!
//! A table is read in [`ranges`] of its key, or else in [`buckets`]. Rows that look different there become [`suspects`].

mod buckets;
mod describe;
mod pace;
mod ranges;
mod readers;
mod suspects;

use super::{ClusterError, Connector, Node};
use crate::plan::is_unreplicated;
use crate::retry::{Backoff, retry};
use crate::verify::rows::{Key, Position, RowComparison, Shape, TableRows};
pub(crate) use pace::Speed;
use readers::Readers;

/// How often a table is begun again because its definition changed meanwhile.
const ATTEMPTS: u32 = 3;

/// The comparison of one table.
struct Scan<'a> {
    readers: &'a mut Readers,
    shape: Shape,
    comparison: &'a mut RowComparison,
    /// The table's place in the comparison.
    number: usize,
    /// Rows that looked different, and were not watched yet.
    suspects: Vec<Key>,
    progress: &'a mut dyn FnMut(&RowComparison),
}

impl Scan<'_> {
    fn table(&mut self) -> &mut TableRows {
        &mut self.comparison.tables[self.number]
    }
}

/// Reads what is left of a comparison, on these nodes. `progress` is called whenever a part is done. The future may be dropped
/// at any time: `comparison` then says what is left.
pub(crate) async fn compare_rows(
    connector: &Connector,
    nodes: &[Node],
    speed: Speed,
    comparison: &mut RowComparison,
    progress: &mut dyn FnMut(&RowComparison),
) {
    let (mut readers, missing) = Readers::open(connector, nodes, speed).await;
    // What was found with a node that is away now is kept for its return.
    let is_needed = missing.iter().any(|(node, _)| comparison.nodes.contains(node));
    comparison.missing = missing;
    if comparison.missing.is_empty() || readers.len() > 1 && !is_needed {
        comparison.set_cluster_and_nodes(readers.cluster.clone(), readers.names());
        let mut number = 0;
        while number < comparison.tables.len() && readers.len() == comparison.nodes.len() {
            if comparison.tables[number].position == Position::End {
                number += 1;
                continue;
            }
            match compare_table_with_retries(&mut readers, comparison, number, progress).await {
                Ok(true) => comparison.tables[number].position = Position::End,
                Ok(false) => drop(comparison.tables.remove(number)),
                Err(error) => match readers.reopen(connector).await {
                    // The nodes answer, so it is this table.
                    missing if missing.is_empty() => {
                        comparison.tables[number].note_not_compared(error.to_string());
                        comparison.tables[number].position = Position::End;
                    }
                    missing => comparison.missing.extend(missing),
                },
            }
            progress(comparison);
        }
    }
    readers.close().await;
}

/// Whether the table has rows of its own on any node.
async fn compare_table_with_retries(
    readers: &mut Readers,
    comparison: &mut RowComparison,
    number: usize,
    progress: &mut dyn FnMut(&RowComparison),
) -> Result<bool, ClusterError> {
    /// ER_TABLE_DEF_CHANGED: the table was rebuilt after the query's snapshot.
    const TABLE_REBUILT_CODE: u16 = 1412;
    // DDL may be on its way to a node.
    let is_changing = |it: &ClusterError| {
        it.is_unknown_column_or_table()
            || it.code() == Some(TABLE_REBUILT_CODE)
            || matches!(it, ClusterError::Unsupported(_))
    };
    retry!(ATTEMPTS, Backoff::Steady(0), compare_table(readers, comparison, number, progress).await, Err(it) if is_changing(it))
}

async fn compare_table(
    readers: &mut Readers,
    comparison: &mut RowComparison,
    number: usize,
    progress: &mut dyn FnMut(&RowComparison),
) -> Result<bool, ClusterError> {
    let name = comparison.tables[number].table.clone();
    let Some(found) = describe::table(readers, &name).await? else { return Ok(false) };
    let engines = || found.nodes.iter().map(|node| node.engine.as_str());
    let not_replicated = engines().find(|engine| is_unreplicated(engine)).map(str::to_owned);
    if not_replicated.is_none() && !engines().any(|engine| engine.eq_ignore_ascii_case("InnoDB")) {
        // BLACKHOLE, or the rows of another server.
        return Ok(false);
    }
    let shape = Shape::of(&name, &found.nodes)
        .ok_or_else(|| ClusterError::Unsupported("No column has the same definition on all nodes.".to_owned()))?;
    let table = &mut comparison.tables[number];
    if !matches!(&table.position, Position::After { key, order } if *order == shape.order_fingerprint() && key.len() == shape.key_width())
    {
        *table = TableRows::new(name);
    }
    (table.not_replicated, table.expected) = (not_replicated, found.rows);
    if !shape.left_out.is_empty() {
        table.note_not_compared(format!(
            "These columns are not defined alike on all nodes: {}.",
            shape.left_out.join(", ")
        ));
    }
    let mut scan = Scan { readers, shape, comparison, number, suspects: Vec::new(), progress };
    if scan.shape.supports_range_scan() {
        ranges::compare(&mut scan, found.bytes / found.rows.max(1)).await?;
    } else {
        buckets::compare(&mut scan, found.bytes).await?;
    }
    Ok(true)
}
