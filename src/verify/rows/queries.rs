//! The queries that compare a table, from a checksum of many rows down to one of each column.

use super::{Column, Shape};
use crate::sql::{quote_name, quote_text};

/// What a row is known by: the values of its key, or, without a key, its checksum.
pub(crate) type Key = Vec<String>;

/// The rows after one key, up to and with another. `None` is the edge of the table.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Range {
    pub(crate) after: Option<Key>,
    pub(crate) last: Option<Key>,
}

/// Which rows a query reads.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Selection<'a> {
    Range(&'a Range),
    /// The rows whose key has a checksum that begins with one of these texts, which all have the same length.
    Buckets(&'a [String]),
    Keys(&'a [Key]),
}

fn list(items: impl IntoIterator<Item = String>) -> String {
    items.into_iter().collect::<Vec<_>>().join(", ")
}

/// The values of some columns as one text, from which each could be read back.
fn concat_columns_sql<'c>(columns: impl IntoIterator<Item = &'c Column>) -> String {
    // GROUP_CONCAT silently cuts a row at the length that it expects, and a DOUBLE can be longer (10.11.19; the live test
    // `verify_rows::every_type_and_key`). The NULL adds nothing but room.
    format!(
        "CONCAT_WS(_binary ',', CAST(NULL AS BINARY(70000)), {})",
        list(columns.into_iter().map(Column::concat_ws_arguments))
    )
}

impl Shape {
    /// How many columns of an answer are the [`Key`]. They come first.
    pub(crate) fn key_width(&self) -> usize {
        self.key.len().max(1)
    }

    /// The key of the row that is so many rows into a range; no row where the range has fewer.
    pub(crate) fn key_at_offset_query(&self, range: &Range, rows: u64) -> String {
        let order = self.key.iter().map(|(column, part)| column.quoted() + if part.descending { " DESC" } else { "" });
        let (key, from) = (self.key_values(), self.table_and_where_sql(Selection::Range(range)));
        format!("SELECT SQL_NO_CACHE {key} {from} ORDER BY {} LIMIT 1 OFFSET {}", list(order), rows.saturating_sub(1))
    }

    /// The number of rows, and one SHA-1 over all of them, in which nothing can cancel out. It leaves a warning where they
    /// exceed `group_concat_max_len`, and then proves nothing.
    pub(crate) fn range_checksum_query(&self, range: &Range) -> String {
        let (row, from) = (concat_columns_sql(&self.columns), self.table_and_where_sql(Selection::Range(range)));
        format!("SELECT SQL_NO_CACHE COUNT(*), SHA1(GROUP_CONCAT({row})) {from}")
    }

    /// For each smaller bucket within these: its name of `length` characters, the number of rows, and their checksum.
    pub(crate) fn bucket_checksums_query(&self, within: &[String], length: usize) -> String {
        // A sum, because two equal rows would cancel out in XOR.
        let sum = format!("SUM(CAST(CONV(RIGHT({}, 15), 16, 10) AS UNSIGNED))", self.row_digest());
        let (key, from) = (self.key_digest(), self.table_and_where_sql(Selection::Buckets(within)));
        format!("SELECT SQL_NO_CACHE LEFT({key}, {length}), COUNT(*), {sum} {from} GROUP BY 1 ORDER BY NULL")
    }

    /// For each row its key and a checksum. Without a key, the number of its copies stands for that.
    pub(crate) fn row_checksums_query(&self, selection: Selection<'_>, limit: usize) -> String {
        let state = if self.has_key() { self.row_digest() } else { "COUNT(*)".to_owned() };
        format!("{} LIMIT {limit}", self.select_with_key(&state, selection))
    }

    /// For each row its key and a checksum of each column. Without a key, the number of its copies stands for these.
    pub(crate) fn column_checksums_query(&self, keys: &[Key]) -> String {
        let state =
            if self.has_key() { list(self.columns.iter().map(Column::digest_sql)) } else { "COUNT(*)".to_owned() };
        self.select_with_key(&state, Selection::Keys(keys))
    }

    /// For each row its key and the value of each column.
    pub(crate) fn column_values_query(&self, keys: &[Key]) -> String {
        self.select_with_key(&list(self.columns.iter().map(Column::ascii_value_sql)), Selection::Keys(keys))
    }

    /// The condition for this row and no other.
    pub(super) fn exact_row_condition(&self, key: &Key) -> String {
        if !self.has_key() {
            return self.condition(Selection::Keys(std::slice::from_ref(key)));
        }
        let each = self.key.iter().zip(key).map(|((column, _), value)| column.equals_exactly(value));
        each.collect::<Vec<_>>().join(" AND ")
    }

    fn select_with_key(&self, what: &str, selection: Selection<'_>) -> String {
        let group = if self.has_key() { "" } else { " GROUP BY 1" };
        format!("SELECT SQL_NO_CACHE {}, {what} {}{group}", self.key_values(), self.table_and_where_sql(selection))
    }

    fn row_digest(&self) -> String {
        format!("SHA1({})", concat_columns_sql(&self.columns))
    }

    fn key_digest(&self) -> String {
        match self.has_key() {
            true => format!("SHA1({})", concat_columns_sql(self.key.iter().map(|(column, _)| column))),
            false => self.row_digest(),
        }
    }

    fn key_values(&self) -> String {
        if self.has_key() {
            list(self.key.iter().map(|(column, _)| column.ascii_value_sql()))
        } else {
            self.row_digest()
        }
    }

    fn table_and_where_sql(&self, selection: Selection<'_>) -> String {
        let history = if self.versioned { " FOR SYSTEM_TIME ALL" } else { "" };
        // Another index that holds all columns would give the rows in another order.
        let index = self.key.first().filter(|_| self.supports_range_scan());
        let index = index.map(|(_, part)| format!(" FORCE INDEX ({})", quote_name(&part.index))).unwrap_or_default();
        format!("FROM {}{history}{index} WHERE {}", self.table.quoted(), self.condition(selection))
    }

    fn condition(&self, selection: Selection<'_>) -> String {
        match selection {
            Selection::Range(Range { after, last }) => {
                let after = after.as_ref().map_or_else(|| "TRUE".to_owned(), |key| self.key_bound_condition(key, true));
                let last = last.as_ref().map_or_else(|| "TRUE".to_owned(), |key| self.key_bound_condition(key, false));
                format!("({after}) AND ({last})")
            }
            Selection::Buckets(names) => match names.first().map_or(0, String::len) {
                0 => "TRUE".to_owned(),
                length => {
                    let names = list(names.iter().map(|name| quote_text(name)));
                    format!("LEFT({}, {length}) IN ({names})", self.key_digest())
                }
            },
            Selection::Keys(keys) if !self.has_key() => {
                format!("{} IN ({})", self.row_digest(), list(keys.iter().flatten().map(|sum| quote_text(sum))))
            }
            Selection::Keys(keys) => {
                let one = |key: &Key| {
                    let each = self.key.iter().zip(key).map(|((column, _), value)| column.equals(value));
                    each.collect::<Vec<_>>().join(" AND ")
                };
                keys.iter().map(one).collect::<Vec<_>>().join(" OR ")
            }
        }
    }

    /// The rows after a key in the order of the index, or else all the others. The server would not read `(a, b) > (1, 2)`
    /// from the index.
    fn key_bound_condition(&self, key: &Key, after: bool) -> String {
        let parts = self.key.iter().zip(key).rev();
        parts.fold(String::new(), |rest, ((column, part), value)| {
            let (name, literal) = (column.quoted(), column.literal(value));
            let sign = if after == part.descending { '<' } else { '>' };
            match (rest.is_empty(), after) {
                (true, true) => format!("{name} {sign} {literal}"),
                (true, false) => format!("{name} {sign}= {literal}"),
                (false, _) => format!("{name} {sign} {literal} OR {name} = {literal} AND ({rest})"),
            }
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::verify::rows::KeyPart;

    #[test]
    fn the_two_sides_of_a_key_leave_no_row_out() {
        let mut shape = Shape::example(true);
        let part = KeyPart { column: "name".into(), descending: true, ..shape.key[0].1.clone() };
        shape.key.push((shape.columns[1].clone(), part));
        let key = vec!["7".to_owned(), "61".to_owned()];
        assert_eq!(shape.key_bound_condition(&key, true), "`id` > 7 OR `id` = 7 AND (`name` < _utf8mb4 x'61')");
        assert_eq!(shape.key_bound_condition(&key, false), "`id` < 7 OR `id` = 7 AND (`name` >= _utf8mb4 x'61')");
    }
}
