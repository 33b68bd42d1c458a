//! The values of a table copy: which columns are copied, in which chunks, and the proof that they are what ALTER TABLE stores.

use crate::ddl::is_computed_in_zone;
use crate::ddl::model::{BaseType, Column, ColumnDefault, ColumnId, KeyPart, Table};
use crate::ddl::rewrite::safe_conversions::{conversion, depends_on_zone, is_text, may_be_misprinted, stored};
use crate::plan::LateCheck;
use crate::plan::row_checks::rows_with;
use crate::sql::quote_name as quote;

/// A table's definitions before and after ALTER TABLE, from which follows how a copy must convert its rows.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Values<'t> {
    pub(crate) before: &'t Table,
    pub(crate) after: &'t Table,
}

/// The description of a row check for values that a copy might convert differently from ALTER TABLE.
pub(crate) fn irregular_values(column: &str) -> String {
    format!("values of `{column}` that only ALTER TABLE itself is known to convert or refuse")
}

impl<'t> Values<'t> {
    /// The columns that stay, as they are before and after.
    pub(crate) fn pairs(self) -> impl Iterator<Item = (&'t Column, &'t Column)> {
        self.before.columns.iter().filter_map(move |old| Some((old, self.after.column_by_id(old.id)?)))
    }

    /// Like [`Self::pairs`], but skips most of the unchanged columns.
    fn changed(self) -> impl Iterator<Item = (&'t Column, &'t Column)> {
        self.before
            .columns
            .apart_from(&self.after.columns)
            .filter_map(move |old| Some((old, self.after.column_by_id(old.id)?)))
    }

    /// The columns that are new, or change type, expression, default or nullability. Two statements that share one cannot share a
    /// copy: after `ADD c INT DEFAULT 1` and `ALTER c SET DEFAULT 2`, existing rows must hold 1, but a single copy would store 2.
    pub(crate) fn changed_values(self) -> impl Iterator<Item = ColumnId> {
        let is_changed = move |new: &&Column| {
            self.before.column_by_id(new.id).is_none_or(|old| {
                (&old.data_type, &old.generated, &old.default, old.nullable)
                    != (&new.data_type, &new.generated, &new.default, new.nullable)
            })
        };
        self.after.columns.iter().filter(is_changed).map(|column| column.id)
    }

    /// The column pairs whose values are copied. The server computes the generated ones.
    fn copied(self) -> impl Iterator<Item = (&'t Column, &'t Column)> {
        self.pairs().filter(|(_, new)| new.generated.is_none())
    }

    /// The positions of the copied columns in the table, from 0.
    pub(crate) fn places(self) -> Vec<usize> {
        self.copied().filter_map(|(old, _)| self.before.column_index(old.id)).collect()
    }

    /// The positions of the clustered key's and the ON UPDATE columns; empty without the latter. pt-osc's trigger compares them with
    /// the stored row, because after an UPDATE that changes nothing, NEW has a timestamp that was never stored.
    pub(crate) fn stamped_key(self) -> Vec<usize> {
        let stamped = || self.before.columns.iter().filter(|column| column.on_update_now);
        let key = self.key().map(|(_, column)| column).filter(|_| stamped().next().is_some());
        key.chain(stamped()).filter_map(|column| self.before.column_index(column.id)).collect()
    }

    /// The columns of the clustered key, by which pt-osc divides the table into chunks.
    fn key(self) -> impl Iterator<Item = (&'t KeyPart, &'t Column)> {
        let parts = self.before.clustered_key().into_iter().flat_map(|key| &key.parts);
        parts.filter_map(move |part| Some((part, self.before.column_by_id(part.column)?)))
    }

    /// How many leading key columns bound the chunks; `None` if all do. Trailing ENUMs are left out: the server does no range
    /// scan on an ENUM, and they add few rows to a chunk.
    pub(crate) fn chunk_columns(self) -> Option<usize> {
        let key: Vec<_> = self.key().collect();
        let leading = key.iter().rposition(|(_, column)| column.data_type.base != BaseType::Enum)? + 1;
        (leading < key.len()).then_some(leading)
    }

    /// Whether the tool must work in UTC: when clocks are put back, two TIMESTAMPs of the key have the same text.
    pub(crate) fn needs_utc(self) -> bool {
        self.key().any(|(_, column)| column.data_type.base == BaseType::Timestamp)
    }

    /// Whether the time zone of the tool's session decides on a value of the copy, or on its definition.
    pub(crate) fn depend_on_zone(self) -> bool {
        let is_timestamp = |column: &Column| column.data_type.base == BaseType::Timestamp;
        let computed = |new: &Column| {
            let old = || self.before.column_by_id(new.id);
            let clock = matches!(new.default, ColumnDefault::Now) && !is_timestamp(new);
            let default = (clock || matches!(new.default, ColumnDefault::Expression { .. })) && old().is_none();
            let reads = new.generated.iter().flat_map(|generated| &generated.columns);
            let moment =
                is_timestamp(new) && is_moment(&new.default) && old().is_none_or(|old| old.default != new.default);
            default || moment || reads.filter_map(|id| self.after.column_by_id(*id)).any(is_timestamp)
        };
        self.changed().any(|(old, new)| depends_on_zone(&old.data_type, &new.data_type))
            || self.after.columns.iter().any(computed)
    }

    /// Why the copy might not hold what ALTER TABLE stores.
    pub(super) fn objections(self) -> Vec<String> {
        let mut found = Vec::new();
        for (old, new) in self.changed().filter(|(_, new)| new.generated.is_none()) {
            let (name, from, to) = (&old.name, &old.data_type, &new.data_type);
            if !conversion(from, to, "c").is_some_and(|conversion| conversion.assignable) {
                found.push(format!("Only ALTER TABLE itself is known to convert `{name}` from {from} to {to}."));
            }
        }
        let is_stored = |column: &&Column| column.generated.is_some() && !column.is_virtual();
        for new in self.after.columns.iter().filter(is_stored) {
            if is_computed_in_zone(self.after, new) && !self.is_computed_as_before(new) {
                found.push(format!(
                    "`{}` depends on the time zone, so the nodes would store different values for a client that has its own.",
                    new.name
                ));
            }
        }
        for old in self.before.columns.iter() {
            let name = &old.name;
            if name.contains(['`', '\n']) {
                found.push(format!("The tool cannot read the name of column {}.", quote(name)));
            }
            if may_be_misprinted(old) && self.after.column_by_id(old.id).is_some_and(may_be_misprinted) {
                found.push(format!(
                    "The tool creates the copy from SHOW CREATE TABLE, which may not print the members or the default of `{name}` \
                     as they are: `?` stands for any character of four bytes there."
                ));
            }
        }
        for (part, old) in self.key().take(self.chunk_columns().unwrap_or(usize::MAX)) {
            if !bounds_chunks(part, old) {
                found.push(format!(
                    "The tool cannot divide the table along `{}` ({}) of its key.",
                    old.name, old.data_type
                ));
            }
        }
        for (_, old) in self.key() {
            if self.after.column_by_id(old.id).is_some_and(|new| !compares_alike(old, new)) {
                found.push(format!(
                    "The triggers find rows by `{}`, whose old and new values do not compare alike.",
                    old.name
                ));
            }
        }
        // The tool would print a TIMESTAMP default in UTC, and the other nodes would read it in their own zone.
        let has_moment = |column: &Column| column.data_type.base == BaseType::Timestamp && is_moment(&column.default);
        if self.needs_utc() && (self.depend_on_zone() || self.before.columns.iter().any(has_moment)) {
            found.push(
                "A key with a TIMESTAMP is only divided in UTC, and a value or a default of the table depends on the time zone."
                    .to_owned(),
            );
        }
        found
    }

    /// Row checks for values that the copy might store differently from ALTER TABLE.
    pub(crate) fn irregular(self) -> Vec<LateCheck> {
        let mut checks = Vec::new();
        for (old, new) in self.copied() {
            let (name, quoted) = (&old.name, quote(&old.name));
            let mut ask = |what: String, condition: &str| checks.push(rows_with(self.before, name, what, condition));
            if let Some(condition) = conversion(&old.data_type, &new.data_type, &quoted).and_then(|it| it.irregular) {
                ask(irregular_values(name), &condition);
            }
            if new.auto_increment && !old.auto_increment {
                let what = format!("rows with 0 or NULL in `{name}`, to which ALTER TABLE gives another number");
                ask(what, &format!("IFNULL({quoted}, 0) = 0"));
            } else if old.nullable && !new.nullable {
                ask(format!("rows in which `{name}` is NULL"), &format!("{quoted} IS NULL"));
            }
        }
        checks
    }

    /// Row checks for generated strings that were truncated in the table `copy`. ALTER TABLE fails on them, but the tool goes on.
    pub(crate) fn cut(self, copy: &str) -> Vec<LateCheck> {
        let mut table = self.after.clone();
        copy.clone_into(&mut table.name);
        let cut = |column: &Column| {
            let (name, base, computed) =
                (quote(&column.name), &column.data_type.base, &column.generated.as_ref()?.text);
            let condition = format!("CHAR_LENGTH(RTRIM({computed})) > CHAR_LENGTH({name})");
            let what = format!("rows whose computed value does not fit `{}`", column.name);
            let is_string = is_text(base) || matches!(base, BaseType::Enum | BaseType::Set);
            (is_string && !self.is_computed_as_before(column))
                .then(|| rows_with(&table, &column.name, what, &condition))
        };
        self.after.columns.iter().filter_map(cut).collect()
    }

    /// Whether a generated column has the expression and the type that it had, and so have the columns that it reads.
    pub(crate) fn is_computed_as_before(self, column: &Column) -> bool {
        let unchanged = |id: &_| {
            let types = self.before.column_by_id(*id).zip(self.after.column_by_id(*id));
            types.is_some_and(|(old, new)| old.data_type == new.data_type && old.generated == new.generated)
        };
        // What another generated column holds may have changed with the columns that this one reads.
        let reads = |id: &_| {
            let generated =
                self.after.column_by_id(*id).filter(|other| other.generated.is_some() && other.id != column.id);
            unchanged(id) && generated.is_none_or(|other| self.is_computed_as_before(other))
        };
        unchanged(&column.id) && column.generated.iter().flat_map(|generated| &generated.columns).all(reads)
    }

    /// The query that verifies a copy, and the columns that it compares. It returns a row count and a checksum for each column,
    /// twice: for what ALTER TABLE would make of `table`, and for `copy`. The two rows must be equal after their first value.
    /// Each value is hashed together with its row's key.
    pub(crate) fn checksums(self, table: &str, copy: &str) -> (String, Vec<&'t str>) {
        // Skip generated columns whose expression or inputs change: the old table has no value to compare them with.
        let compared = self
            .pairs()
            .filter(|(_, new)| new.generated.is_none() || !new.is_virtual() && self.is_computed_as_before(new));
        let (mut names, mut key, mut values) = (Vec::new(), [vec![], vec![]], [vec![], vec![]]);
        for (old, new) in compared {
            let quoted = quote(&old.name);
            let expected = conversion(&old.data_type, &new.data_type, &quoted).map_or(quoted.clone(), |it| it.value);
            for (side, value) in [expected, stored(&new.data_type, &quote(&new.name))].into_iter().enumerate() {
                let sum = format!("CRC32({value})");
                if self.key().any(|(part, _)| part.column == old.id) {
                    key[side].push(sum.clone());
                }
                values[side].push(sum);
            }
            names.push(old.name.as_str());
        }
        let select = |side: usize, from: &str| {
            let key = key[side].iter().map(|part| format!("{part}, ")).collect::<String>();
            let sums = values[side].iter().map(|value| format!(", SUM(CRC32(CONCAT_WS(',', {key}{value})))"));
            format!("SELECT {side}, COUNT(*){} FROM {from}", sums.collect::<String>())
        };
        (format!("{} UNION ALL {} ORDER BY 1", select(0, table), select(1, copy)), names)
    }
}

/// Whether a default is a time other than zero.
fn is_moment(default: &ColumnDefault) -> bool {
    matches!(default, ColumnDefault::Literal(text) if text.contains(|char| matches!(char, '1'..='9')))
}

/// Whether a key column can bound the tool's chunks: its values survive the round trip through the tool, and the server finds
/// them in the index (3.2.1 on 10.11.19; `tests/live/copy.rs`). A FLOAT loses digits on the way.
fn bounds_chunks(part: &KeyPart, column: &Column) -> bool {
    use BaseType as T;
    let base = &column.data_type.base;
    let listed = base.is_integer()
        || base.is_sized_string()
        || matches!(
            base,
            T::Decimal | T::Year | T::Date | T::DateTime | T::Timestamp | T::Time | T::Uuid | T::Inet4 | T::Inet6
        );
    listed && part.prefix.is_none() && !part.descending
}

/// Whether the server can compare a column of the copy with the old one, and finds the same row by it.
fn compares_alike(old: &Column, new: &Column) -> bool {
    let (old, new) = (&old.data_type, &new.data_type);
    let exact = |base: &BaseType| base.is_integer() || *base == BaseType::Decimal;
    if is_text(&old.base) && is_text(&new.base) {
        // Two collations of one character set do not mix.
        let unicode = old.charset != new.charset && new.charset.as_deref() == Some("utf8mb4");
        return old.collation == new.collation || unicode;
    }
    let same_kind = exact(&old.base) && exact(&new.base)
        || old.base == new.base && old.base != BaseType::Binary && old.collation == new.collation
        || (&old.base, &new.base) == (&BaseType::Date, &BaseType::DateTime);
    old == new || same_kind && new.decimals.unwrap_or(0) >= old.decimals.unwrap_or(0)
}
