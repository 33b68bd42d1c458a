//! Checks a fence without its triggers: compares the source of a backfill with what it held when the fence went up.

use std::collections::BTreeMap;

use crate::cluster::ClusterError;
use crate::ddl::model::{Column, Table, same_name};
use crate::engine::apply::nodes::Nodes;
use crate::engine::apply::replay::records::Records;
use crate::engine::apply::step::row_digest::{row_digest, row_text};
use crate::engine::apply::step::value_proof::PROVE_WITHIN;
use crate::engine::runtime::active_run::ActiveRun;
use crate::engine::shadow_table::surroundings::definition;
use crate::plan::{FencedSource, Watch, WatchRecord};

/// The most digests of rows in one write set.
const MAX_ROWS_PER_WRITE_SET: usize = 20_000;

/// Digests of a row's key, and of its fenced columns.
type Row = (u64, u32);

/// Records the source's rows, once the fence is up on all nodes.
pub(crate) async fn record(
    nodes: &mut Nodes,
    run: &ActiveRun<'_>,
    watch: &Watch,
    source: &FencedSource,
) -> Result<(), ClusterError> {
    let (rows, records) = (read(nodes, watch, source).await?.rows, Records::of(run, watch));
    let mut session = nodes.writer_session().await?;
    // An empty part ends the record.
    for part in rows.chunks(MAX_ROWS_PER_WRITE_SET).chain([&[][..]]) {
        let bytes = Vec::from_iter(part.iter().flat_map(|(row, _)| encoded(*row)));
        records.store(&mut session, WatchRecord::Digests, &bytes).await?;
    }
    session.close().await;
    Ok(())
}

/// How many rows have been written in a way that the fence should have rejected.
pub(crate) async fn count_writes_past_fence(
    nodes: &mut Nodes,
    run: &ActiveRun<'_>,
    watch: &Watch,
    source: &FencedSource,
) -> Result<u64, ClusterError> {
    let Some(then) = read_recorded_rows(nodes, run, watch).await? else {
        return Err(ClusterError::Unsupported(format!(
            "The journal has lost its record of the rows of {}, so they cannot be checked. End the run with `schema abort`, \
             and compare them with what the backfill has made of them.",
            watch.table
        )));
    };
    Ok(read(nodes, watch, source).await?.differences(&then))
}

fn encoded((key, value): Row) -> impl Iterator<Item = u8> {
    key.to_be_bytes().into_iter().chain(value.to_be_bytes())
}

fn decoded(bytes: &[u8]) -> Option<Row> {
    let (key, value) = bytes.split_first_chunk()?;
    Some((u64::from_be_bytes(*key), u32::from_be_bytes(value.try_into().ok()?)))
}

async fn read_recorded_rows(
    nodes: &mut Nodes,
    run: &ActiveRun<'_>,
    watch: &Watch,
) -> Result<Option<Vec<Row>>, ClusterError> {
    let parts = Records::of(run, watch).stored(nodes.writer_observer().await?, WatchRecord::Digests).await?;
    Ok(parts.iter().any(Vec::is_empty).then(|| parts.concat().chunks(12).filter_map(decoded).collect()))
}

/// The source as it is now.
struct Source {
    /// Each with whether the fence would reject its INSERT.
    rows: Vec<(Row, bool)>,
    /// The fence is on one column, and lets DELETEs pass.
    may_lose_rows: bool,
    /// The fence is not total, and lets changes of the key pass too.
    may_change_keys: bool,
}

async fn read(nodes: &mut Nodes, watch: &Watch, source: &FencedSource) -> Result<Source, ClusterError> {
    let table = definition(nodes.writer_observer().await?, &watch.table).await?;
    let is_fenced = |column: &&Column| source.column.as_ref().is_none_or(|name| same_name(name, &column.name));
    let is_steady = |column: &&Column| match source.is_total {
        true => !column.is_virtual(),
        false => !passes_partial_fence(&table, column, source.column.is_some()),
    };
    let columns = Vec::from_iter(table.columns.iter().filter(is_fenced).filter(is_steady));
    let key = match table.clustered_key() {
        Some(key) => key.parts.iter().filter_map(|part| table.column_by_id(part.column)).collect(),
        None => columns.clone(),
    };
    // The fence's condition has literals as SHOW CREATE TABLE prints them.
    let sql = format!(
        "SELECT CAST(CONV(LEFT(MD5({}), 16), 16, 10) AS UNSIGNED), {}, IFNULL({}, FALSE) FROM {} AS NEW",
        row_text(key.into_iter()),
        row_digest(columns.into_iter()),
        source.rejects_insert,
        watch.table.quoted()
    );
    let mut session = nodes.writer_session().await?;
    session.query("SET SESSION wsrep_sync_wait = 1, sql_mode = ''").await?;
    let found = session.ask(&sql, PROVE_WITHIN).await?;
    session.close().await;
    let rows = found.iter().map(|row| Ok(((row.get(0)?, row.get(1)?), row.get(2)?)));
    let may_lose_rows =
        source.column.is_some() || !source.is_total && table.foreign_keys.iter().any(|key| key.cascades());
    let may_change_keys = may_lose_rows && !source.is_total;
    Ok(Source { rows: rows.collect::<Result<_, ClusterError>>()?, may_lose_rows, may_change_keys })
}

/// Whether the digests behind a fence that is not total lack a column, because it can change by a cascade, by its expression, or when the
/// migration updates `other_columns` of its row.
fn passes_partial_fence(table: &Table, column: &Column, other_columns: bool) -> bool {
    let is_cascaded = table.foreign_keys.iter().any(|key| key.cascades() && key.columns.contains(&column.id));
    is_cascaded || column.generated.is_some() || column.on_update_now && other_columns
}

impl Source {
    fn differences(&self, then: &[Row]) -> u64 {
        let mut unmatched: BTreeMap<u64, Vec<u32>> = BTreeMap::new();
        for (key, value) in then {
            unmatched.entry(*key).or_default().push(*value);
        }
        let (mut changed, mut new) = (0, Vec::new());
        for ((key, value), is_rejected) in &self.rows {
            match unmatched.get_mut(key).and_then(Vec::pop) {
                Some(before) => changed += u64::from(before != *value),
                None => new.extend(is_rejected.then_some(*value)),
            }
        }
        let mut gone: BTreeMap<u32, u64> = BTreeMap::new();
        for value in unmatched.into_values().flatten() {
            *gone.entry(value).or_default() += 1;
        }
        for value in new {
            match gone.get_mut(&value) {
                // The row has only got another key.
                Some(count @ 1..) if self.may_change_keys => *count -= 1,
                _ => changed += 1,
            }
        }
        changed + if self.may_lose_rows { 0 } else { gone.into_values().sum() }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_the_fence_rejects_is_a_difference() {
        let then = [(1, 10), (2, 20)];
        for (now, of_column, of_table) in [
            (&[((1, 10), true), ((2, 20), true)][..], 0, 0),
            (&[((1, 11), true), ((2, 20), true)], 1, 1),
            // The value has become the default.
            (&[((1, 0), false), ((2, 20), true)], 1, 1),
            (&[((1, 10), true)], 0, 1),
            (&[((1, 10), true), ((3, 20), true)], 1, 2),
            (&[((1, 10), true), ((2, 20), true), ((3, 0), false)], 0, 0),
            (&[((1, 10), true), ((2, 20), true), ((3, 20), true)], 1, 1),
        ] {
            let differences =
                |may_lose_rows| Source { rows: now.to_vec(), may_lose_rows, may_change_keys: false }.differences(&then);
            assert_eq!((differences(true), differences(false)), (of_column, of_table), "{now:?}");
        }
    }
}
