//! What of a table can be compared: the columns that all nodes have alike, and the key by which a row is found.

use super::Column;
use crate::sql::TableName;

/// One column of a unique index.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct KeyPart {
    pub(crate) index: String,
    pub(crate) column: String,
    pub(crate) descending: bool,
    /// The index holds whole values, in order: it has neither a prefix nor a hash of them.
    pub(crate) sorted: bool,
}

/// A table as one node has it.
#[derive(Clone, Debug, Default)]
pub(crate) struct NodeTable {
    pub(crate) engine: String,
    pub(crate) versioned: bool,
    /// The table names its ROW START and ROW END itself.
    pub(crate) declares_period: bool,
    pub(crate) columns: Vec<Column>,
    /// The unique indexes in the server's order, which has the primary key first.
    pub(crate) unique: Vec<KeyPart>,
}

/// What of a table is compared.
#[derive(Clone, Debug)]
pub(crate) struct Shape {
    pub(super) table: TableName,
    pub(super) versioned: bool,
    pub(crate) columns: Vec<Column>,
    /// Empty where there is none. A row is then known by the checksum of all its columns.
    pub(super) key: Vec<(Column, KeyPart)>,
    /// Columns that a node lacks, or defines in another way.
    pub(crate) left_out: Vec<String>,
    /// The columns of all unique keys.
    pub(super) unique: Vec<String>,
}

impl NodeTable {
    /// With the columns that `information_schema` hides.
    fn with_hidden_columns(&self) -> Self {
        let mut table = self.clone();
        if self.versioned && !self.declares_period {
            table.columns.extend(["row_start", "row_end"].map(Column::of_period));
            let indexes = self.unique.chunk_by(|one, other| one.index == other.index);
            let ended = |parts: &[KeyPart]| {
                let end = KeyPart { column: "row_end".to_owned(), descending: false, ..parts[0].clone() };
                [parts, &[end]].concat()
            };
            table.unique = indexes.flat_map(ended).collect();
        }
        table
    }

    fn indexes(&self) -> impl Iterator<Item = &[KeyPart]> {
        self.unique.chunk_by(|one, other| one.index == other.index)
    }
}

impl Shape {
    /// `None` when the nodes have no column in common.
    pub(crate) fn of(table: &TableName, nodes: &[NodeTable]) -> Option<Self> {
        let nodes: Vec<NodeTable> = nodes.iter().map(NodeTable::with_hidden_columns).collect();
        let first = nodes.first()?;
        let common = |column: &Column| {
            let each = nodes.iter().map(|node| node.columns.iter().find(|other| other.is_like(column)));
            let nullable = each.collect::<Option<Vec<_>>>()?.iter().any(|other| other.nullable);
            let mut column = column.clone();
            column.nullable = nullable;
            Some(column)
        };
        let columns: Vec<Column> = first.columns.iter().filter_map(common).collect();
        let named = |name: &str| columns.iter().find(|column| column.name == name);
        let all = nodes.iter().flat_map(|node| &node.columns);
        let mut left_out: Vec<String> = all.map(|one| one.name.clone()).filter(|name| named(name).is_none()).collect();
        left_out.sort_unstable();
        left_out.dedup();
        let as_key = |parts: &[KeyPart]| -> Option<Vec<(Column, KeyPart)>> {
            let column = |part: &KeyPart| named(&part.column).filter(|column| column.can_identify_row()).cloned();
            parts.iter().map(|part| Some((column(part)?, part.clone()))).collect()
        };
        let everywhere = |parts: &&[KeyPart]| nodes.iter().all(|node| node.indexes().any(|other| other == *parts));
        let key = first.indexes().filter(everywhere).find_map(as_key).unwrap_or_default();
        let versioned = nodes.iter().all(|node| node.versioned);
        let unique = first.unique.iter().map(|part| part.column.clone()).collect();
        (!columns.is_empty()).then(|| Self { table: table.clone(), versioned, columns, key, left_out, unique })
    }

    pub(crate) fn has_key(&self) -> bool {
        !self.key.is_empty()
    }

    /// Whether the table can be read in ranges of its key.
    pub(crate) fn supports_range_scan(&self) -> bool {
        self.has_key() && self.key.iter().all(|(column, part)| part.sorted && column.supports_range_scan())
    }

    /// A text that changes when a position in the table comes to mean something else.
    pub(crate) fn order_fingerprint(&self) -> String {
        format!("{:?} {:?}", self.key, self.columns.iter().map(|column| &column.name).collect::<Vec<_>>())
    }
}

#[cfg(test)]
impl Shape {
    /// `d.t (id int primary key, name varchar)`, or the same without a key.
    pub(super) fn example(keyed: bool) -> Self {
        let id = KeyPart { index: "PRIMARY".into(), column: "id".into(), descending: false, sorted: true };
        let columns = vec![Column::plain("id", "int"), Column::plain("name", "varchar")];
        let table = NodeTable { columns, unique: keyed.then_some(id).into_iter().collect(), ..NodeTable::default() };
        Self::of(&TableName::new("d", "t"), &[table]).unwrap()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(columns: &[(&str, &str)], key: &str) -> NodeTable {
        let part = KeyPart { index: "PRIMARY".into(), column: key.into(), descending: false, sorted: true };
        let columns = columns.iter().map(|(name, data_type)| Column::plain(name, data_type)).collect();
        NodeTable { columns, unique: vec![part], ..NodeTable::default() }
    }

    #[test]
    fn columns_that_differ_are_left_out_and_named() {
        let old = table(&[("id", "int"), ("a", "float"), ("gone", "int")], "id");
        let new = table(&[("id", "bigint"), ("a", "double"), ("new", "int")], "id");
        let shape = Shape::of(&TableName::new("d", "t"), &[old, new]).unwrap();
        assert_eq!(shape.left_out, ["a", "gone", "new"]);
        assert!(shape.supports_range_scan() && shape.columns.len() == 1);
    }

    #[test]
    fn a_key_counts_only_where_all_nodes_have_it() {
        let columns = [("a", "int"), ("b", "int")];
        let shape = Shape::of(&TableName::new("d", "t"), &[table(&columns, "a"), table(&columns, "b")]).unwrap();
        assert!(!shape.has_key());
    }
}
