//! The SQL that brings a table's rows into its shadow table: the mirror triggers, the backfill, and the proof that both are equal.

use serde::{Deserialize, Serialize};

use super::{UNFIT, shadow_name};
use crate::ddl::ast::KeyType;
use crate::ddl::is_computed_in_zone;
use crate::ddl::model::{BaseType, Column, ColumnDefault, ColumnId, ColumnType, Key, Table};
use crate::ddl::rewrite::safe_conversions::{conversion, is_bytes, is_name, is_text, stored};
use crate::dml::{Chunks, KeyColumn, KeyKind, key_kind};
use crate::plan::facts::TableName;
use crate::plan::method::temporary_names::SWAP_BACK_TAG;
use crate::plan::{GUARD_PREFIX, LateCheck, OWN_SESSION, Values};
use crate::sql::quote_name;

/// The alias of the original table in the backfill.
const SOURCE: &str = "t";
/// The variable in which a trigger notes that the shadow table holds a row exactly.
pub(super) const FITS: &str = "galera_schema_fits";

/// How the rows of a table reach its shadow table.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RowCopy {
    /// The SET under which all SQL here runs. Its strict mode makes a value that does not fit an error, for any client.
    pub settings: String,
    pub mirrors: Vec<Mirror>,
    /// The INSERT .. SELECT of the rows that the shadow table lacks.
    pub backfill: String,
    pub parts: Chunks,
    /// The SELECT that locks a chunk's source rows before they are copied, as the SQL before and after the key range.
    pub lock: (String, String),
    /// Row checks for values that only ALTER TABLE is known to convert. They run before the backfill, and before the swap.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub irregular: Vec<LateCheck>,
    /// The query for the row counts and checksums of both tables.
    pub checksums: String,
    /// The columns of `checksums`, in its order.
    pub compared: Vec<String>,
}

/// An AFTER trigger that repeats a client's write in the shadow table.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Mirror {
    pub trigger: String,
    /// INSERT, UPDATE or DELETE.
    pub event: String,
    pub body: String,
}

impl Mirror {
    fn of(tag: &str, (event, body): (&str, String)) -> Self {
        Self {
            trigger: format!("{GUARD_PREFIX}m{tag}_{}", event.to_ascii_lowercase()),
            event: event.to_owned(),
            // Without its shadow table (error 1146) a trigger does nothing, so one statement starts or ends all mirrors at once.
            body: format!("BEGIN DECLARE EXIT HANDLER FOR 1146 BEGIN END; {body} END"),
        }
    }
}

impl RowCopy {
    /// `zone` is the migration's time zone. The error is a sentence on why the rows cannot be copied.
    pub(super) fn of(table: &TableName, tag: &str, values: Values<'_>, zone: &str) -> Result<Self, String> {
        let shadow = shadow_name(table, tag, "");
        let sql = RowSql { shadow: quote_name(&shadow.table), targets: targets(values)?, key: RowKey::of(values)? };
        let from = format!("{} AS {SOURCE} FORCE INDEX ({})", table.quoted(), quote_name(&sql.key.index.name));
        let head = format!("{} SELECT {} FROM {from} WHERE ", sql.insert("INSERT"), sql.values(SOURCE).join(", "));
        let backfill = format!("{head}NOT EXISTS (SELECT 1 FROM {} WHERE {})", sql.shadow, sql.same_row(SOURCE));
        // A shared lock through a secondary index would leave the rows themselves unlocked.
        let mode = if values.before.is_clustered_by(sql.key.index) { "LOCK IN SHARE MODE" } else { "FOR UPDATE" };
        let has_timestamp = sql.key.columns.iter().any(|(old, _)| old.data_type.base == BaseType::Timestamp);
        let zone = if has_timestamp { "'+00:00'" } else { zone };
        let (checksums, compared) = values.checksums(&table.quoted(), &shadow.quoted());
        let is_untouched = sql.is_untouched(table, values.before);
        let in_zone =
            if values.depend_on_zone() { format!("SET STATEMENT time_zone = {zone} FOR ") } else { String::new() };
        let mirrors = match tag.starts_with(SWAP_BACK_TAG) {
            true => sql.mirrors_back(values, &is_untouched, &in_zone, &shadow_name(table, tag, UNFIT)),
            false => sql.mirrors(values, &is_untouched, &in_zone),
        };
        Ok(Self {
            // `exists_to_in` would read the whole shadow table for each chunk. Foreign key checks put the parents' keys into the
            // write set, so that certification sees a delete of a parent on another node.
            settings: format!(
                "SET NAMES utf8mb4, SESSION sql_mode = CONCAT_WS(',', NULLIF(@@sql_mode, ''), \
                 'STRICT_ALL_TABLES,NO_AUTO_VALUE_ON_ZERO'), \
                 time_zone = {zone}, foreign_key_checks = 1, unique_checks = 1, innodb_lock_wait_timeout = 1, \
                 optimizer_switch = 'exists_to_in=off'"
            ),
            mirrors: ["INSERT", "UPDATE", "DELETE"].into_iter().zip(mirrors).map(|it| Mirror::of(tag, it)).collect(),
            parts: Chunks {
                table: table.clone(),
                shown: Some(SOURCE.to_owned()),
                key: sql.key.chunks_by.clone(),
                condition: (head.len(), backfill.len()),
                stamps: false,
                in_order: false,
                only_where: None,
                reads_itself: false,
            },
            backfill,
            lock: (format!("SELECT COUNT(*) FROM {from} WHERE"), mode.to_owned()),
            irregular: values.irregular(),
            checksums,
            compared: compared.into_iter().map(str::to_owned).collect(),
        })
    }
}

/// A shadow table's column that the backfill and the triggers list in their INSERTs. The server fills all others.
enum Target<'t> {
    Copied {
        old: &'t Column,
        new: &'t Column,
    },
    /// A new column that is NOT NULL and has no default, with the value that ALTER TABLE gives it.
    Zero {
        new: &'t Column,
        value: &'static str,
    },
}

fn targets(Values { before, after }: Values<'_>) -> Result<Vec<Target<'_>>, String> {
    let mut targets = Vec::new();
    for new in after.columns.iter() {
        let name = &new.name;
        match before.column_by_id(new.id) {
            _ if new.generated.is_some() => {
                if !new.is_virtual() && is_computed_in_zone(after, new) {
                    return Err(format!("`{name}` would be computed in the time zone of each client."));
                }
            }
            Some(old) if conversion(&old.data_type, &new.data_type, "c").is_none() => {
                let (from, to) = (&old.data_type, &new.data_type);
                return Err(format!("Only ALTER TABLE itself is known to convert `{name}` from {from} to {to}."));
            }
            Some(old) => targets.push(Target::Copied { old, new }),
            None if new.default != ColumnDefault::None || new.nullable || new.auto_increment => {}
            None => {
                let value =
                    zero(&new.data_type.base).ok_or_else(|| format!("Give the new column `{name}` a DEFAULT."))?;
                targets.push(Target::Zero { new, value });
            }
        }
    }
    Ok(targets)
}

fn zero(base: &BaseType) -> Option<&'static str> {
    use BaseType as T;
    match base {
        T::Enum => Some("1"),
        T::Set | T::Bit | T::Year | T::Date | T::DateTime | T::Time => Some("0"),
        base if base.is_numeric() => Some("0"),
        base => (is_text(base) || is_bytes(base)).then_some("''"),
    }
}

/// The columns that identify a row in both tables.
struct RowKey<'t> {
    /// The original table's index that begins with these columns.
    index: &'t Key,
    columns: Vec<(&'t Column, &'t Column)>,
    chunks_by: Vec<KeyColumn>,
}

impl<'t> RowKey<'t> {
    fn of(values: Values<'t>) -> Result<Self, String> {
        let Values { before, after } = values;
        let is_kept = |id: &ColumnId| {
            let both = [before, after].map(|table| table.column_by_id(*id));
            both.iter().all(|column| column.is_some_and(|it| !it.nullable && it.generated.is_none()))
        };
        let unique_in = |table: &'t Table| {
            let unique = table.keys.iter().filter(|key| key.kind.is_unique() && !key.long_hash);
            unique
                .map(|key| key.parts.iter().map(|part| part.column).collect::<Vec<_>>())
                .filter(|ids| ids.iter().all(is_kept))
        };
        // Certification compares unique keys, so the shadow table needs one that a client's write and a chunk fill alike.
        let is_certified = unique_in(after).next().is_some();
        let found = unique_in(before).chain(unique_in(after)).find_map(|ids| Self::by(&ids, values));
        found.filter(|_| is_certified).ok_or_else(|| {
            "No unique key of NOT NULL columns finds a row in both the old and the new table.".to_owned()
        })
    }

    /// The key of these columns, if both tables have an index on them, and chunks can follow it.
    fn by(ids: &[ColumnId], values: Values<'t>) -> Option<Self> {
        let Values { before, after } = values;
        let leading = |key: &Key| {
            let is_usable = matches!(key.kind, KeyType::Primary | KeyType::Unique | KeyType::Index);
            let parts = key.parts.get(..ids.len()).filter(|_| is_usable && !key.long_hash && !key.ignored)?;
            parts.iter().map(|part| part.prefix.is_none().then_some(part.column)).collect::<Option<Vec<_>>>()
        };
        let has_them = |key: &&Key| leading(key).is_some_and(|leading| ids.iter().all(|id| leading.contains(id)));
        after.keys.iter().find(has_them)?;
        let index = before.keys.iter().find(has_them)?;
        let (mut columns, mut chunks_by) = (Vec::new(), Vec::new());
        for id in leading(index)? {
            let (old, new) = before.column_by_id(id).zip(after.column_by_id(id))?;
            comparable(&old.data_type, &new.data_type, "c")?;
            // The backfill prints a TIMESTAMP in UTC, which has no hour that comes twice.
            let in_utc = old.data_type.base == BaseType::Timestamp && !values.depend_on_zone();
            let kind = if in_utc { KeyKind::Quoted } else { key_kind(&old.data_type)? };
            chunks_by.push(KeyColumn { name: old.name.clone(), kind });
            columns.push((old, new));
        }
        Some(Self { index, columns, chunks_by })
    }
}

/// An old key value in a form that finds its row through the index of the new column; `None` where no such form is known.
fn comparable(old: &ColumnType, new: &ColumnType, value: &str) -> Option<String> {
    use BaseType as T;
    let is_exact = |base: &T| base.is_integer() || *base == T::Decimal;
    let is_words = |base: &T| is_text(base) || *base == T::Enum;
    let keeps_digits = new.decimals.unwrap_or(0) >= old.decimals.unwrap_or(0);
    match (&old.base, &new.base) {
        _ if old == new => Some(value.to_owned()),
        (from, to) if is_exact(from) && is_exact(to) && keeps_digits => Some(value.to_owned()),
        (T::Date | T::DateTime, T::DateTime) | (T::VarBinary, T::VarBinary) if keeps_digits => Some(value.to_owned()),
        (from, to) if is_words(from) && is_words(to) => {
            let [charset, collation] =
                [&new.charset, &new.collation].map(|name| name.as_deref().filter(|it| is_name(it)));
            Some(format!("CONVERT({value} USING {}) COLLATE {}", charset?, collation?))
        }
        (from, T::Uuid | T::Inet4 | T::Inet6) if is_text(from) || *from == T::Binary => {
            Some(format!("CAST({value} AS {})", new.base.name()))
        }
        _ => None,
    }
}

/// Writes the pieces of SQL that triggers and backfill share. `row` is NEW, OLD, or the alias of the original table.
pub(super) struct RowSql<'t> {
    /// Quoted, and without its database: a dump may restore the triggers under another one.
    pub(super) shadow: String,
    targets: Vec<Target<'t>>,
    key: RowKey<'t>,
}

impl RowSql<'_> {
    fn insert(&self, verb: &str) -> String {
        let name = |(Target::Copied { new, .. } | Target::Zero { new, .. }): &Target<'_>| quote_name(&new.name);
        format!("{verb} INTO {} ({})", self.shadow, self.targets.iter().map(name).collect::<Vec<_>>().join(", "))
    }

    fn values(&self, row: &str) -> Vec<String> {
        let value = |target: &Target<'_>| match target {
            Target::Zero { value, .. } => (*value).to_owned(),
            Target::Copied { old, new } => converted(old, new, row),
        };
        self.targets.iter().map(value).collect()
    }

    pub(super) fn same_row(&self, row: &str) -> String {
        let equal = self.key.columns.iter().filter_map(|(old, new)| {
            let value = comparable(&old.data_type, &new.data_type, &format!("{row}.{}", quote_name(&old.name)))?;
            Some(format!("{}.{} = {value}", self.shadow, quote_name(&new.name)))
        });
        equal.collect::<Vec<_>>().join(" AND ")
    }

    /// The condition that an UPDATE has left the row as it was. The server fires the trigger also then, with values in NEW that it
    /// has not stored: those that UPDATE IGNORE has skipped, and the ON UPDATE time of a row in which nothing else changes.
    fn is_untouched(&self, name: &TableName, table: &Table) -> String {
        let by_key = self.key.columns.iter().map(|(old, _)| format!("{SOURCE}.{0} = OLD.{0}", quote_name(&old.name)));
        let unchanged = table.columns.iter().filter(|column| column.generated.is_none()).map(|column| {
            let name = quote_name(&column.name);
            // Compare bytes: a collation may treat different strings as equal.
            match is_text(&column.data_type.base) || matches!(column.data_type.base, BaseType::Enum | BaseType::Set) {
                true => format!("CAST({SOURCE}.{name} AS BINARY) <=> CAST(OLD.{name} AS BINARY)"),
                // `<=>` can drop the fraction of a TIMESTAMP in OLD (10.11.19).
                false => {
                    format!("IFNULL({SOURCE}.{name} = OLD.{name}, {SOURCE}.{name} IS NULL AND OLD.{name} IS NULL)")
                }
            }
        });
        let (table, index) = (quote_name(&name.table), quote_name(&self.key.index.name));
        let all = by_key.chain(unchanged).collect::<Vec<_>>().join(" AND ");
        format!("EXISTS (SELECT 1 FROM {table} AS {SOURCE} USE INDEX ({index}) WHERE {all} LOCK IN SHARE MODE)")
    }

    pub(super) fn insert_row(&self, verb: &str, row: &str) -> String {
        format!("{} VALUES ({})", self.insert(verb), self.values(row).join(", "))
    }

    /// An UPDATE, and not DELETE and INSERT, which would cascade to the children.
    pub(super) fn update_row(&self) -> String {
        let assignments = self.targets.iter().filter_map(|target| match target {
            Target::Copied { old, new } => Some(format!("{} = {}", quote_name(&new.name), converted(old, new, "NEW"))),
            Target::Zero { .. } => None,
        });
        let assignments = assignments.collect::<Vec<_>>().join(", ");
        format!("UPDATE {} SET {assignments} WHERE {}", self.shadow, self.same_row("OLD"))
    }

    pub(super) fn delete_row(&self) -> String {
        format!("DELETE FROM {} WHERE {}", self.shadow, self.same_row("OLD"))
    }

    /// The statement that fails with error 1146, and so ends the trigger, while the shadow table is missing.
    pub(super) fn probe(&self) -> String {
        format!("DO (SELECT 1 FROM {} LIMIT 0)", self.shadow)
    }

    /// The FROM clause that finds NEW in the shadow table only if its changed columns were stored exactly; `None` if no
    /// column changes. The server alters some values without an error, such as a third decimal, or `'007'` in a number.
    pub(super) fn exact_row(&self, values: Values<'_>) -> Option<String> {
        let storage = |it: &Column| (it.data_type.clone(), it.nullable, it.auto_increment, it.generated.is_some());
        let mut conditions = String::new();
        for (live, mirrored) in values.pairs() {
            if live.generated.is_none() && storage(live) != storage(mirrored) {
                let column = format!("{}.{}", self.shadow, quote_name(&mirrored.name));
                let back = conversion(&mirrored.data_type, &live.data_type, &column).map_or(column, |it| it.value);
                let written = stored(&live.data_type, &format!("NEW.{}", quote_name(&live.name)));
                conditions += &format!(" AND CAST({back} AS BINARY) <=> CAST({written} AS BINARY)");
            }
        }
        let row = format!("FROM {} WHERE {}{conditions} LOCK IN SHARE MODE", self.shadow, self.same_row("NEW"));
        (!conditions.is_empty()).then_some(row)
    }

    /// A write that is strict about the columns that change, and about no others. If a value fails it, it is repeated
    /// without strict mode, and the error stands only if a changed column has not stored its value exactly.
    pub(super) fn strictly(&self, values: Values<'_>, in_zone: &str, write: &str) -> String {
        if !needs_lenient_retry(values) {
            return format!("{in_zone}{write};");
        }
        let zone = in_zone.strip_prefix("SET STATEMENT").map_or_else(|| " FOR ".to_owned(), |zone| format!(",{zone}"));
        let check = self.exact_row(values).map_or_else(String::new, |row| {
            format!("{in_zone}SELECT COUNT(*) INTO {FITS} {row}; IF NOT {FITS} THEN RESIGNAL; END IF; ")
        });
        format!(
            "BEGIN DECLARE {FITS} BOOL; DECLARE EXIT HANDLER FOR SQLSTATE '23000', 1146, 1205 RESIGNAL; \
             DECLARE EXIT HANDLER FOR SQLEXCEPTION BEGIN SET STATEMENT sql_mode = \
             'NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES'{zone}{write}; {check}END; {in_zone}{write}; END;"
        )
    }

    /// The statements of the triggers after INSERT, UPDATE and DELETE. `in_zone` makes one convert in the migration's time zone.
    fn mirrors(&self, values: Values<'_>, is_untouched: &str, in_zone: &str) -> [String; 3] {
        // Writing the old row first puts its key into the client's write set, so that a chunk on another node loses against it.
        // What IGNORE lets pass here is overwritten or deleted by the next statement, which is strict.
        let old_row = self.insert_row("INSERT IGNORE", "OLD");
        // The replay of a backfill sets its columns to NULL (error 1048), and fills them again in the same transaction. The
        // handler stands around the UPDATE alone, because it would also catch the warning 1048 of INSERT IGNORE.
        let update = format!(
            "BEGIN DECLARE EXIT HANDLER FOR 1048 IF {OWN_SESSION} IS NULL THEN RESIGNAL; END IF; {} END",
            self.strictly(values, in_zone, &self.update_row())
        );
        [
            self.strictly(values, in_zone, &self.insert_row("INSERT", "NEW")),
            // The probe comes first: on a kept table this trigger still fires after the swap, when the table has other columns.
            format!("{}; IF NOT {is_untouched} THEN {in_zone}{old_row}; {update}; END IF;", self.probe()),
            format!("{in_zone}{old_row}; {in_zone}{};", self.delete_row()),
        ]
    }
}

/// Whether strict mode can reject a row because of something that does not change: a zero date, or an expression that
/// divides by zero. Not if the change computes values of its own, because nothing would show that those were cut.
fn needs_lenient_retry(values: Values<'_>) -> bool {
    let Values { before, after } = values;
    let mut depends_on_mode = !after.checks.is_empty();
    for new in after.columns.iter() {
        let computes = match before.column_by_id(new.id) {
            Some(old) => (old.generated.is_some() || new.generated.is_some()) && !values.is_computed_as_before(new),
            None => new.generated.is_some() || matches!(new.default, ColumnDefault::Expression { .. }),
        };
        if computes {
            return false;
        }
        let is_date = matches!(new.data_type.base, BaseType::Date | BaseType::DateTime | BaseType::Timestamp);
        depends_on_mode |= is_date || new.generated.is_some();
    }
    depends_on_mode
}

/// The expression whose assignment stores in `new` what ALTER TABLE would make of `old`.
fn converted(old: &Column, new: &Column, row: &str) -> String {
    let column = format!("{row}.{}", quote_name(&old.name));
    conversion(&old.data_type, &new.data_type, &column).filter(|it| !it.assignable).map_or(column, |it| it.value)
}
