//! The size of a table whose COMPRESSED columns a statement unpacks. The statistics have only what they take on disk.

use std::collections::BTreeMap;

use crate::cluster::{Connector, Node, quote_name};
use crate::ddl::model::{Column, Table};
use crate::plan::Analysis;
use crate::plan::facts::{TableFacts, TableName};

/// How many rows are read for the average length of a value.
const SAMPLE_ROWS: u32 = 200;

/// Raises the sizes of such tables to what a sample of their values suggests.
pub(in crate::engine::planner) async fn weigh_unpacked_values(
    connector: &Connector,
    node: &Node,
    analyses: &[Analysis],
    sizes: &mut BTreeMap<TableName, TableFacts>,
) {
    for (before, after) in analyses.iter().filter_map(|it| it.before.as_deref().zip(it.after.as_deref())) {
        let table = TableName::new(before.database.as_deref().unwrap_or_default(), &before.name);
        let unpacked = before.columns.iter().filter(|old| is_unpacked(old, before, after));
        let lengths = Vec::from_iter(unpacked.map(|column| format!("IFNULL(LENGTH({}), 0)", quote_name(&column.name))));
        let Some(facts) = sizes.get_mut(&table).filter(|_| !lengths.is_empty()) else { continue };
        let sql = format!(
            "SET STATEMENT max_statement_time = 5 FOR SELECT IFNULL(CEIL(AVG(bytes)), 0) FROM (SELECT {} bytes FROM {} LIMIT \
             {SAMPLE_ROWS}) sample",
            lengths.join(" + "),
            table.quoted()
        );
        match connector.observe(node, async |session| session.query(&sql).await?.scalar::<u64>()).await {
            Ok(bytes) => {
                facts.data_bytes =
                    facts.data_bytes.max(bytes.zip(facts.rows).map(|(each, rows)| each.saturating_mul(rows)))
            }
            Err(error) => tracing::info!("The compressed values of {table} could not be measured. {error}"),
        }
    }
}

/// Whether the values are stored in another form afterwards, or a new stored column is computed from them.
fn is_unpacked(old: &Column, before: &Table, after: &Table) -> bool {
    let differs = |new: &Column| new.compressed.is_none() || new.data_type.charset != old.data_type.charset;
    let is_computed_from_it = |new: &Column| {
        before.column_by_id(new.id).is_none()
            && !new.is_virtual()
            && after.inputs_of(new).iter().any(|it| it.id == old.id)
    };
    old.compressed.is_some()
        && (after.column_by_id(old.id).is_some_and(differs) || after.columns.iter().any(is_computed_from_it))
}
