//! The schema changes that fill a column from others, as an UPDATE would. From then on the column no longer follows them.

use super::footprint::RowFootprint;
use crate::ddl::model::{Applied, Catalog, Column, ColumnDefault, Table};
use crate::dml::Verb;
use crate::plan::facts::TableName;
use crate::plan::watch::replay::RowChange;
use crate::sql::{Dialect, quote_name};
use crate::usage::{Reading, lower, uses};

/// The fill that statement `index` makes, as a row change that cannot be replayed. `catalog` is the schema that it leaves.
pub(super) fn fill_by_definition(
    index: usize,
    applied: &Applied,
    (home, dialect): (Option<&str>, Dialect),
    catalog: &Catalog,
) -> Option<RowChange> {
    let (before, after) = applied.before.as_ref().zip(applied.after.as_ref())?;
    let fills = after.columns.apart_from(&before.columns).map(|column| (column, sources_of(column, before, after)));
    let (filled, sources): (Vec<&Column>, Vec<_>) = fills.filter(|(_, sources)| !sources.is_empty()).unzip();
    if filled.is_empty() {
        return None;
    }
    let table = TableName::new(after.database.as_deref().or(home)?, &after.name);
    let names = Vec::from_iter(sources.concat().iter().map(|name| quote_name(name)));
    let mut directly = uses(
        &format!("SELECT {} FROM {}", names.join(", "), table.quoted()),
        &Reading { dialect, database: home, known: catalog },
    );
    directly.written.insert((lower(&table), Verb::Update));
    Some(RowChange {
        statement: index,
        verb: Some(Verb::Update),
        tables: vec![lower(&table)],
        sets: filled.iter().map(|column| column.name.to_lowercase()).collect(),
        is_row_local: true,
        // A schema change fires no trigger and no cascade.
        footprint: RowFootprint { uses: directly, ..RowFootprint::default() },
        ..RowChange::default()
    })
}

/// The columns from which `column` has got its values: by the default with which it is added, or as the generated column that it was.
fn sources_of(column: &Column, before: &Table, after: &Table) -> Vec<String> {
    let mut sources = match (before.column_by_id(column.id), &column.default) {
        (None, ColumnDefault::Expression { columns, .. }) => {
            Vec::from_iter(columns.iter().filter_map(|name| after.column(name)))
        }
        (Some(Column { generated: Some(was), .. }), _) if column.generated.is_none() => {
            was.columns.iter().filter_map(|id| after.column_by_id(*id)).collect()
        }
        _ => Vec::new(),
    };
    let mut at = 0;
    while let Some(source) = sources.get(at) {
        let inputs = source.generated.iter().flat_map(|it| &it.columns).filter_map(|id| after.column_by_id(*id));
        let more = Vec::from_iter(inputs.filter(|input| !sources.contains(input)));
        sources.extend(more);
        at += 1;
    }
    sources.into_iter().map(|source| source.name.clone()).collect()
}
