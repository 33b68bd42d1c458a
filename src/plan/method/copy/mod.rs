//! What a copy must keep of a table: its shape, its values, and the settings of its migration.

pub(in crate::plan) mod session;
pub(in crate::plan) mod values;

use crate::ddl::model::Table;

/// A table's columns and keys as comparable lines: only what matters to rows, and nothing that depends on how it was written.
pub(crate) fn shape(table: &Table) -> Vec<String> {
    // SHOW CREATE TABLE prints a member's characters of four bytes as `?`.
    let columns = table.columns.iter().enumerate().map(|(at, column)| {
        format!("column {} `{}` {}", at + 1, column.name.to_lowercase(), column.data_type)
            .replace(|char: char| char.len_utf8() == 4, "?")
            + if column.nullable { "" } else { " NOT NULL" }
            + if column.generated.is_some() { " generated" } else { "" }
    });
    let keys = table.keys.iter().map(|key| {
        let columns: Vec<String> = key
            .parts
            .iter()
            .map(|part| table.column_by_id(part.column).map_or_else(String::new, |column| column.name.to_lowercase()))
            .collect();
        format!("key {:?} `{}` ({})", key.kind, key.name.to_lowercase(), columns.join(", "))
    });
    columns.chain(keys).collect()
}

/// Why no copy with triggers can fill a table that has a FULLTEXT index and a column FTS_DOC_ID.
pub(crate) const OWN_DOCUMENT_IDS: &str =
    "InnoDB takes the values of FTS_DOC_ID only in rising order, and a copy writes old rows after clients' new ones.";
