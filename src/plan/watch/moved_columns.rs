//! The INSERT .. SELECT statements that move columns into a new table, and can be replayed.
//!
//! Each new row comes from one row of the source, and holds its primary key. So the copies of a row that a client has
//! written can be deleted and made again. The application does not know the new table yet.

use crate::ddl::ast::ReferentialAction;
use crate::ddl::model::{Catalog, ColumnId, Key, Table};
use crate::dml::{Change, Chunks, KeyColumn, copy_of};
use crate::plan::facts::TableName;
use crate::plan::{Analysis, ReplayedUpdate};

/// An INSERT .. SELECT whose rows can be found again by the key of their source.
#[derive(Clone, Debug)]
pub(in crate::plan) struct ColumnMove {
    pub(in crate::plan) insert: ReplayedUpdate,
    /// The target, with the columns that hold the source's key.
    pub(in crate::plan) copies: Chunks,
    /// The target is a table of the migration's own, and was empty until now.
    pub(in crate::plan) is_first: bool,
    /// A unique key allows a row only one copy.
    pub(in crate::plan) has_one_copy: bool,
    /// A foreign key changes the copies when a client changes a key.
    pub(in crate::plan) follows_key: bool,
    /// The SET statements in force, and the default database.
    pub(in crate::plan) session: (Vec<String>, Option<String>),
    /// In lower case.
    pub(in crate::plan) source_columns: Vec<String>,
}

impl ColumnMove {
    pub(in crate::plan) fn of(
        analysis: &Analysis,
        change: &Change,
        into: &TableName,
        catalog: &Catalog,
    ) -> Option<Self> {
        let chunks = analysis.backfill.rows.as_ref().filter(|rows| !rows.needs_session)?.chunks.as_ref()?;
        if !change.verb.inserts() || change.named.len() != 2 || chunks.in_order || chunks.reads_itself {
            return None;
        }
        let known = |name: &TableName| catalog.table(Some(&name.database), &name.table).table();
        let (source, target, sql) = (known(&chunks.table)?, known(into)?, &analysis.source.sql);
        let (mut key, mut ids) = (Vec::new(), Vec::new());
        for column in &chunks.key {
            let copy = copy_of(&column.name, (sql, analysis.dialect), source, target)?;
            key.push(KeyColumn { name: copy.name.clone(), ..column.clone() });
            ids.push(copy.id);
        }
        (!source.incomplete && can_replace_rows(target, &ids)).then(|| Self {
            insert: ReplayedUpdate { sql: sql.clone(), chunks: chunks.clone() },
            copies: Chunks { table: into.clone(), key, shown: None, condition: (0, 0), ..chunks.clone() },
            is_first: false,
            has_one_copy: target
                .keys
                .iter()
                .any(|key| key.kind.is_unique() && key.parts.iter().all(|part| ids.contains(&part.column))),
            follows_key: target.foreign_keys.iter().any(|key| {
                key.on_update == ReferentialAction::Cascade && key.columns.iter().any(|column| ids.contains(column))
            }),
            session: (analysis.source.session.clone(), analysis.source.database.clone()),
            source_columns: source.columns.iter().map(|column| column.name.to_lowercase()).collect(),
        })
    }
}

/// Whether an index finds the copies of a row by `link`, and an outdated copy collides with that of no other row.
fn can_replace_rows(target: &Table, link: &[ColumnId]) -> bool {
    let has = |key: &Key, column: ColumnId| key.parts.iter().any(|part| part.column == column);
    let finds = |key: &Key| key.is_ordered() && key.parts.first().is_some_and(|part| link.contains(&part.column));
    let keeps_apart = |key: &Key| {
        link.iter().all(|id| has(key, *id)) || target.columns.iter().any(|it| it.auto_increment && has(key, it.id))
    };
    target.versioning.is_none()
        && target.keys.iter().any(finds)
        && target.keys.iter().filter(|key| key.kind.is_unique()).all(keeps_apart)
}
