//! The indexes that a shadow table gets only after its backfill. Each node then builds them by sorting, in its turn of a
//! roll. That is about half the work of keeping them up to date row by row.

use serde::{Deserialize, Serialize};

use super::ShadowTable;
use super::row_key::RowKey;
use crate::ddl::ast::KeyType;
use crate::ddl::key_definition;
use crate::ddl::model::{BaseType, Column, ColumnDefault, Key, same_name};
use crate::plan::Values;
use crate::plan::facts::TableName;
use crate::sql::quote_name;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LateIndexes {
    pub names: Vec<String>,
    /// The clauses of ALTER TABLE that build them.
    pub clauses: String,
}

impl LateIndexes {
    /// The plain indexes of `table` that nothing needs during the backfill. `together` are all tables of its swap.
    pub(in crate::plan) fn of(table: &ShadowTable, values: Values<'_>, together: &[ShadowTable]) -> Option<Self> {
        let after = values.after;
        // Beside a long unique key each ALTER copies the table, and it rounds the default of a FLOAT to six digits. An
        // implicit index must stay the last one.
        let may_round = |it: &Column| {
            it.data_type.base == BaseType::Float && matches!(&it.default, ColumnDefault::Literal(text) if text != "0")
        };
        if after.keys.iter().any(|key| key.long_hash)
            || after.columns.iter().any(may_round)
            || !table.with_implicit_index.is_empty()
        {
            return None;
        }
        let mut needed = Vec::from_iter(after.columns.iter().filter(|it| it.auto_increment).map(|it| &it.name));
        for key in together.iter().flat_map(|other| &other.foreign_keys) {
            if key.link.parent == table.table {
                needed.extend(key.link.parent_columns.first());
            }
            if key.link.child == table.table && (!key.after_backfill || key.link.parent == table.table) {
                needed.extend(key.link.columns.first());
            }
        }
        let key_columns = table.rows.chunks.key.iter().filter_map(|it| values.before.column(&it.name));
        let row_key = RowKey::of_columns(&Vec::from_iter(key_columns.map(|column| column.id)), values, true)?.new_index;
        let can_wait = |key: &Key| {
            let columns = Vec::from_iter(key.parts.iter().filter_map(|part| after.column_by_id(part.column)));
            let is_needed = columns.first().is_none_or(|first| needed.iter().any(|it| same_name(it, &first.name)));
            // Computing a virtual column can fail, and must do so in the backfill.
            key.id != row_key.id && !is_needed && !columns.iter().any(|column| column.is_virtual())
        };
        let (mut names, mut clauses) = (Vec::new(), Vec::new());
        for key in after.keys.iter().filter(|key| key.kind == KeyType::Index) {
            if !key.comment.is_empty() || key.key_block_size.is_some() || !key.options.is_empty() {
                // An index with options is not written again, so those before it stay too.
                (names, clauses) = (Vec::new(), Vec::new());
            } else if can_wait(key) {
                names.push(key.name.clone());
                clauses.push(format!("ADD {}", key_definition(after, key)));
            } else if !names.is_empty() {
                // The server only moves such an index to the end, which keeps the order of the definition.
                clauses.push(format!("DROP KEY {}, ADD {}", quote_name(&key.name), key_definition(after, key)));
            }
        }
        (!names.is_empty()).then(|| Self { names, clauses: clauses.join(", ") })
    }

    /// The clauses that take them off the empty draft.
    pub(crate) fn drop_clauses(&self) -> String {
        Vec::from_iter(self.names.iter().map(|name| format!("DROP KEY {}", quote_name(name)))).join(", ")
    }

    pub(crate) fn build_statement(&self, shadow: &TableName) -> String {
        format!("ALTER TABLE {} {}, ALGORITHM = NOCOPY", shadow.quoted(), self.clauses)
    }
}
