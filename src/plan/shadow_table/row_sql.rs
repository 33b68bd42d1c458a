//! The statements that write one row of a table into its shadow table, and the mirror triggers that are made of them.

use super::range_proof::RangeProof;
use super::row_key::{RowKey, Ties, index_lookup_value};
use crate::ddl::handler::{Handler, NO_BULK_INSERT};
use crate::ddl::is_computed_in_zone;
use crate::ddl::model::{BaseType, Column, ColumnDefault, Table};
use crate::ddl::rewrite::safe_conversions::{conversion, is_bytes, is_text, stored};
use crate::plan::facts::TableName;
use crate::plan::{OWN_SESSION_VARIABLE, Values};
use crate::sql::quote_name;

/// The alias of the original table in the backfill.
pub(super) const SOURCE_ALIAS: &str = "t";
/// The variable in which a trigger notes that the shadow table holds a row exactly.
pub(crate) const FITS_VARIABLE: &str = "galera_schema_fits";
/// Without strict mode, for a write that has failed under it.
const NON_STRICT_PREFIX: &str = "SET STATEMENT sql_mode = 'NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES'";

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

/// Writes the pieces of SQL that triggers and backfill share. `row` is NEW, OLD, or the alias of the original table.
pub(super) struct RowSql<'t> {
    /// Quoted, and without its database: a dump may restore the triggers under another one.
    pub(super) shadow: String,
    targets: Vec<Target<'t>>,
    pub(super) key: RowKey<'t>,
}

impl<'t> RowSql<'t> {
    /// `in_utc`: the rows may be converted in UTC. The error is a sentence on why they cannot be copied.
    pub(super) fn of(shadow: &TableName, values: Values<'t>, in_utc: bool, ties: &Ties) -> Result<Self, String> {
        Ok(Self {
            shadow: quote_name(&shadow.table),
            targets: targets(values)?,
            key: RowKey::of(values, in_utc, ties)?,
        })
    }

    fn insert(&self, verb: &str) -> String {
        let name = |(Target::Copied { new, .. } | Target::Zero { new, .. }): &Target<'_>| quote_name(&new.name);
        format!("{verb} INTO {} ({})", self.shadow, self.targets.iter().map(name).collect::<Vec<_>>().join(", "))
    }

    /// The backfill up to its FROM.
    pub(super) fn insert_selected(&self) -> String {
        format!("{} SELECT {}", self.insert("INSERT"), self.values(SOURCE_ALIAS).join(", "))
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
            let value =
                index_lookup_value(&old.data_type, &new.data_type, &format!("{row}.{}", quote_name(&old.name)))?;
            Some(format!("{}.{} = {value}", self.shadow, quote_name(&new.name)))
        });
        equal.collect::<Vec<_>>().join(" AND ")
    }

    /// `from` is the original table with its alias.
    pub(super) fn range_proof(&self, values: Values<'_>, from: &str) -> RangeProof {
        let in_shadow = |column: &Column| format!("{}.{}", self.shadow, quote_name(&column.name));
        let mut sums = format!("COUNT(*), COUNT({})", in_shadow(self.key.columns[0].1));
        for (old, new) in values.compared() {
            let column = format!("{SOURCE_ALIAS}.{}", quote_name(&old.name));
            let expected = conversion(&old.data_type, &new.data_type, &column).map_or(column, |it| it.value);
            sums += &format!(", BIT_AND(CRC32({expected}) <=> CRC32({}))", stored(&new.data_type, &in_shadow(new)));
        }
        // The statistics of a new shadow table are those of an empty one, which the server would rather scan.
        let index = quote_name(&self.key.new_index.name);
        RangeProof {
            sums,
            from: format!("{from} LEFT JOIN {} FORCE INDEX ({index}) ON {}", self.shadow, self.same_row(SOURCE_ALIAS)),
            shadow_key: self.key.in_shadow(),
            keys_cascade: self.key.is_moved_by_cascades(values.before) || self.key.is_moved_by_cascades(values.after),
        }
    }

    /// The condition that an UPDATE has left the row as it was. The server fires the trigger also then, with values in NEW that it
    /// has not stored: those that UPDATE IGNORE has skipped, and the ON UPDATE time of a row in which nothing else changes.
    pub(super) fn untouched_condition(&self, name: &TableName, table: &Table) -> String {
        let by_key =
            self.key.columns.iter().map(|(old, _)| format!("{SOURCE_ALIAS}.{0} = OLD.{0}", quote_name(&old.name)));
        let unchanged = table.columns.iter().filter(|column| column.generated.is_none()).map(|column| {
            let name = quote_name(&column.name);
            // Compare bytes: a collation may treat different strings as equal.
            match is_text(&column.data_type.base) || matches!(column.data_type.base, BaseType::Enum | BaseType::Set) {
                true => format!("CAST({SOURCE_ALIAS}.{name} AS BINARY) <=> CAST(OLD.{name} AS BINARY)"),
                // `<=>` can drop the fraction of a TIMESTAMP in OLD (10.11.19).
                false => {
                    format!("IFNULL({SOURCE_ALIAS}.{name} = OLD.{name}, {SOURCE_ALIAS}.{name} IS NULL AND OLD.{name} IS NULL)")
                }
            }
        });
        let (table, index) = (quote_name(&name.table), quote_name(&self.key.index.name));
        let all = by_key.chain(unchanged).collect::<Vec<_>>().join(" AND ");
        format!("EXISTS (SELECT 1 FROM {table} AS {SOURCE_ALIAS} USE INDEX ({index}) WHERE {all} LOCK IN SHARE MODE)")
    }

    pub(super) fn insert_row(&self, verb: &str, row: &str) -> String {
        format!("{} VALUES ({})", self.insert(verb), self.values(row).join(", "))
    }

    /// An UPDATE, and not DELETE and INSERT, which would cascade to the children.
    pub(super) fn update_row(&self, is_assigned: impl Fn(&Column) -> bool) -> String {
        self.update_where(is_assigned, &self.same_row("OLD"))
    }

    pub(super) fn update_where(&self, is_assigned: impl Fn(&Column) -> bool, condition: &str) -> String {
        let assignments = self.targets.iter().filter_map(|target| match target {
            Target::Copied { old, new } if is_assigned(old) => {
                Some(format!("{} = {}", quote_name(&new.name), converted(old, new, "NEW")))
            }
            _ => None,
        });
        let assignments = assignments.collect::<Vec<_>>().join(", ");
        format!("UPDATE {} SET {assignments} WHERE {condition}", self.shadow)
    }

    pub(super) fn delete_row(&self) -> String {
        format!("DELETE FROM {} WHERE {}", self.shadow, self.same_row("OLD"))
    }

    /// The statement that fails with error 1146, and so ends the trigger, while the shadow table is missing.
    pub(super) fn shadow_exists_probe(&self) -> String {
        format!("DO (SELECT 1 FROM {} LIMIT 0)", self.shadow)
    }

    /// The FROM clause that finds NEW in the shadow table only if its changed columns were stored exactly; `None` if no
    /// column changes. The server alters some values without an error, such as a third decimal, or `'007'` in a number.
    pub(super) fn exact_row_from_clause(&self, values: Values<'_>) -> Option<String> {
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
    pub(super) fn write_with_lenient_retry(&self, values: Values<'_>, in_zone: &str, write: &str) -> String {
        if !needs_lenient_retry(values) {
            return format!("{in_zone}{write};");
        }

        let check = self.exact_row_from_clause(values).map_or_else(String::new, |row| {
            format!(
                "{in_zone}SELECT COUNT(*) INTO {FITS_VARIABLE} {row}; IF NOT {FITS_VARIABLE} THEN RESIGNAL; END IF; "
            )
        });
        let pass_on = Handler::PassOn { conditions: "SQLSTATE '23000', 1146, 1205" };
        let (assignment, then) = (
            &format!("{FITS_VARIABLE} = FALSE"),
            format!("{}{write}; {check}", with_settings(NON_STRICT_PREFIX, in_zone)),
        );
        let retry = Handler::AnyError { assignment, then: then.trim_end() };
        format!("BEGIN DECLARE {FITS_VARIABLE} BOOL; {pass_on} {retry} {in_zone}{write}; END;")
    }

    /// Mirrors an INSERT. The shadow table may be empty.
    pub(super) fn insert_new_row(&self, values: Values<'_>, in_zone: &str) -> String {
        self.write_with_lenient_retry(
            values,
            &with_settings(NO_BULK_INSERT, in_zone),
            &self.insert_row("INSERT", "NEW"),
        )
    }

    /// The statements of the triggers after INSERT, UPDATE and DELETE. `in_zone` makes one convert in the migration's time zone.
    pub(super) fn mirror_bodies(&self, values: Values<'_>, is_untouched: &str, in_zone: &str) -> [String; 3] {
        // Writing the old row first puts its key into the client's write set, so that a chunk on another node loses against it.
        // What IGNORE lets pass here is overwritten or deleted by the next statement, which is strict.
        let old_row = self.insert_row("INSERT IGNORE", "OLD");
        let before_update = match values.after.checks != values.before.checks {
            true => {
                format!("BEGIN {} {in_zone}{old_row}; END", Handler::RepairedByReplay { session: OWN_SESSION_VARIABLE })
            }
            false => format!("{in_zone}{old_row}"),
        };
        // The handler stands around the UPDATE alone, because it would also catch the warning 1048 of INSERT IGNORE.
        let update = format!(
            "BEGIN {} {} END",
            Handler::EmptiedByReplay { session: OWN_SESSION_VARIABLE },
            self.write_with_lenient_retry(values, in_zone, &self.update_row(|_| true))
        );
        [
            self.insert_new_row(values, in_zone),
            // The probe comes first: on a kept table this trigger still fires after the swap, when the table has other columns.
            format!("{}; IF NOT {is_untouched} THEN {before_update}; {update}; END IF;", self.shadow_exists_probe()),
            format!("{in_zone}{old_row}; {in_zone}{};", self.delete_row()),
        ]
    }
}

/// One `SET STATEMENT .. FOR ` with the settings of `first` and of `second`, which may be empty.
fn with_settings(first: &str, second: &str) -> String {
    second.strip_prefix("SET STATEMENT").map_or_else(|| format!("{first} FOR "), |more| format!("{first},{more}"))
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
