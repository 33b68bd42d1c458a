//! Partitions: names, and the values by which rows find them.

mod bounds;

use std::collections::HashSet;

use super::{Scene, names};
use crate::ddl::Refusal;
use crate::ddl::ast::{
    BaseType, Body, Expr, Ident, Operation, PartitionBy, PartitionDef, PartitionMethod, PartitionNames, PartitionOp,
    PartitionValues,
};
use crate::ddl::model::{Lookup, Partitioning, Table, same_name};
use bounds::{Bound, below, bounds};

/// PARTITION BY of ALTER TABLE.
pub(super) fn of_alter(scene: &Scene<'_>, operations: &[&Operation], after: &Table, found: &mut Vec<Refusal>) {
    for operation in operations {
        if let Operation::PartitionBy(by) = operation {
            check_partition_by(scene, by, after, found);
        }
    }
}

/// What partitions have against work on them. `scene` is before it.
pub(super) fn check_maintenance(scene: &Scene<'_>, found: &mut Vec<Refusal>) {
    let Body::AlterTable(alter) = &scene.statement.body else { return };
    let Some(table) = scene.table(&alter.table).table().filter(|table| table.is_fully_known()) else { return };
    for operation in alter.operations() {
        if !table.is_innodb() && is_of_tablespace(operation) {
            let engine = &table.options.engine;
            found.push(Refusal::does_not_fit(
                None,
                format!("{} is a table of {engine}, and only InnoDB has tablespaces.", table.name),
            ));
            continue;
        }
        match (operation, &table.partitioning) {
            (Operation::Partition(op), Some(by)) => {
                MaintenanceCheck { scene, by, table, found: &mut *found }.operation(op)
            }
            (Operation::Partition(op), None) if matches!(**op, PartitionOp::Discard(_) | PartitionOp::Import(_)) => {}
            (Operation::Partition(_) | Operation::RemovePartitioning, None) => {
                found.push(Refusal::does_not_fit(None, format!("{} has no partitions.", table.name)));
            }
            _ => {}
        }
    }
}

fn is_of_tablespace(operation: &Operation) -> bool {
    match operation {
        Operation::DiscardTablespace | Operation::ImportTablespace => true,
        Operation::Partition(op) => matches!(**op, PartitionOp::Discard(_) | PartitionOp::Import(_)),
        _ => false,
    }
}

/// How rows find their partition.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Scheme {
    Range,
    List,
    Hash,
    Time,
}

fn scheme(method: &PartitionMethod) -> Scheme {
    match method {
        PartitionMethod::Range(_) | PartitionMethod::RangeColumns(_) => Scheme::Range,
        PartitionMethod::List(_) | PartitionMethod::ListColumns(_) => Scheme::List,
        PartitionMethod::Hash { .. } | PartitionMethod::Key { .. } => Scheme::Hash,
        PartitionMethod::SystemTime(_) => Scheme::Time,
    }
}

/// A partition as it is or is to be: name, values, and where it is written.
struct Part<'a> {
    name: &'a str,
    bounds: Option<Vec<Bound>>,
    written: Option<&'a Ident>,
}

impl<'a> Part<'a> {
    fn new(def: &'a PartitionDef, scene: &Scene<'_>) -> Self {
        let bounds = match &def.values {
            Some(PartitionValues::LessThan(span) | PartitionValues::In(span)) => {
                bounds(span.of(scene.text), scene.profile.settings.dialect)
            }
            Some(PartitionValues::MaxValue) => Some(vec![Bound::Max]),
            Some(PartitionValues::Default) => Some(vec![Bound::Rest]),
            _ => None,
        };
        Self { name: &def.name.value, bounds, written: Some(&def.name) }
    }
}

fn parts_of<'a>(by: &'a Partitioning, scene: &Scene<'_>) -> Vec<Part<'a>> {
    let read = |values: &str| bounds(values, scene.profile.settings.dialect);
    by.partitions
        .iter()
        .map(|one| Part { name: &one.name, bounds: one.values.as_deref().and_then(read), written: None })
        .collect()
}

/// PARTITION BY, on the table as the statement leaves it.
pub(super) fn check_partition_by(scene: &Scene<'_>, by: &PartitionBy, table: &Table, found: &mut Vec<Refusal>) {
    let scheme = scheme(&by.method);
    let mut refuse = |text: String| found.push(Refusal::does_not_fit(by.span, text));
    match &by.method {
        PartitionMethod::Hash { expr, .. } | PartitionMethod::Range(expr) | PartitionMethod::List(expr) => {
            check_expression(expr, table, &mut refuse);
        }
        PartitionMethod::Key { columns, .. }
        | PartitionMethod::RangeColumns(columns)
        | PartitionMethod::ListColumns(columns) => {
            for name in columns {
                match table.column(&name.value) {
                    None => refuse(format!(
                        "The table is partitioned by `{}`, which is not one of its columns.",
                        name.value
                    )),
                    Some(column) if column.data_type.base.is_text_or_blob() => {
                        refuse(format!("A table cannot be partitioned by TEXT or BLOB, and `{}` is one.", name.value));
                    }
                    Some(column)
                        if !matches!(by.method, PartitionMethod::Key { .. })
                            && is_unfit_for_columns_method(&column.data_type.base) =>
                    {
                        let base = column.data_type.base.name();
                        refuse(format!("RANGE COLUMNS and LIST COLUMNS take no {base}, and `{}` is one.", name.value));
                    }
                    Some(_) => {}
                }
            }
            if by.method.is_by_primary_key() && table.clustered_key().is_none() {
                refuse("KEY () stands for the primary key, and the table has none. Name the columns.".to_owned());
            }
        }
        PartitionMethod::SystemTime(_) => {}
    }
    if matches!(scheme, Scheme::Range | Scheme::List) && by.partitions.is_empty() {
        refuse("Each partition by RANGE or LIST has to be written, with its values.".to_owned());
    }
    match by.count {
        Some(0) => refuse("A table has at least one partition.".to_owned()),
        Some(count) if count > 8192 => refuse(format!("{count} partitions are too many; 8192 are allowed.")),
        Some(count) if !by.partitions.is_empty() && by.partitions.len() != count as usize => {
            refuse(format!("PARTITIONS {count}, and {} are written.", by.partitions.len()));
        }
        _ => {}
    }
    check_values_form(&by.partitions, scheme, found);
    check_values(scene, &by.method, table, &by.partitions, found);
    let parts: Vec<Part<'_>> = by.partitions.iter().map(|def| Part::new(def, scene)).collect();
    check_unique_names(&parts, found);
    check_bound_order(&parts, scheme, found);
}

/// Whether RANGE COLUMNS and LIST COLUMNS do not take the type (measured).
const fn is_unfit_for_columns_method(base: &BaseType) -> bool {
    use BaseType as B;
    matches!(base, B::Timestamp | B::Float | B::Double | B::Decimal | B::Year | B::Bit | B::Enum | B::Set)
}

/// Functions by which partitions may go. Measured on 10.11.19 and 11.8. Sorted.
const FUNCTIONS: &[&str] = &[
    "abs",
    "ceil",
    "ceiling",
    "datediff",
    "day",
    "dayofmonth",
    "dayofweek",
    "dayofyear",
    "extract",
    "floor",
    "hour",
    "microsecond",
    "minute",
    "mod",
    "month",
    "quarter",
    "second",
    "time_to_sec",
    "to_days",
    "to_seconds",
    "unix_timestamp",
    "weekday",
    "year",
    "yearweek",
];

/// Those of them that take days only. Sorted.
const DATE_ONLY_FUNCTIONS: &[&str] = &[
    "day",
    "dayofmonth",
    "dayofweek",
    "dayofyear",
    "month",
    "quarter",
    "to_days",
    "to_seconds",
    "weekday",
    "year",
    "yearweek",
];

/// Partitions by an expression go by whole numbers, which every session computes alike.
fn check_expression(expr: &Expr, table: &Table, refuse: &mut impl FnMut(String)) {
    let facts = &expr.facts;
    let other = facts.functions.iter().find(|function| FUNCTIONS.binary_search(&function.as_str()).is_err());
    let clock =
        |name: &Ident| table.column(&name.value).is_some_and(|column| column.data_type.base == BaseType::Timestamp);
    if let Some(missing) = facts.columns.iter().find(|name| table.column(&name.value).is_none()) {
        refuse(format!("The table is partitioned by `{}`, which is not one of its columns.", missing.value));
    } else if facts.columns.is_empty() {
        refuse("A table is partitioned by a column, and the expression names none.".to_owned());
    } else if let Some(other) = other {
        refuse(format!("A table cannot be partitioned by {}().", other.to_uppercase()));
    } else if let Some(name) = facts.columns.iter().find(|name| clock(name))
        && facts.functions.iter().any(|function| function != "unix_timestamp")
    {
        refuse(format!(
            "`{}` is a TIMESTAMP, whose day depends on the time zone. Partition by UNIX_TIMESTAMP(`{}`).",
            name.value, name.value
        ));
    } else if let [function] = &*facts.functions
        && DATE_ONLY_FUNCTIONS.binary_search(&function.as_str()).is_ok()
        && let [name] = &*facts.columns
        && let Some(column) = table.column(&name.value)
    {
        let base = &column.data_type.base;
        if base.has_charset() || base.is_integer() || *base == BaseType::Time {
            refuse(format!("{}() takes a DATE or DATETIME, and `{}` is none.", function.to_uppercase(), name.value));
        }
    }
}

/// Why partitions cannot go by a column of this type alone.
pub(super) fn why_column_type_unfit(by: &Partitioning, table: &Table) -> Option<String> {
    let expr = by.method.expression()?;
    let bare = expr.facts.functions.is_empty() && by.columns.len() == 1 && expr.span.end - expr.span.start < 70;
    let column = by.columns.first().and_then(|id| table.column_by_id(*id)).filter(|_| bare)?;
    let base = &column.data_type.base;
    let hashed = matches!(by.method, PartitionMethod::Hash { .. });
    let fits = base.is_integer()
        || matches!(base, BaseType::Year | BaseType::Bit | BaseType::Other(_))
        || *base == BaseType::Decimal && !hashed;
    (!fits).then(|| {
        format!(
            "`{}` is {}, and HASH, RANGE and LIST go by whole numbers. KEY and RANGE COLUMNS take other types, and so does a \
             function such as TO_DAYS.",
            column.name,
            base.name()
        )
    })
}

/// Each partition says its values in the way of its table.
fn check_values_form(partitions: &[PartitionDef], scheme: Scheme, found: &mut Vec<Refusal>) {
    for def in partitions {
        let wanted = match (scheme, &def.values) {
            (Scheme::Time, _)
            | (Scheme::Range, Some(PartitionValues::LessThan(_) | PartitionValues::MaxValue))
            | (Scheme::List, Some(PartitionValues::In(_) | PartitionValues::Default))
            | (Scheme::Hash, None) => continue,
            (Scheme::Range, _) => "VALUES LESS THAN (..)",
            (Scheme::List, _) => "VALUES IN (..)",
            (Scheme::Hash, _) => "no values",
        };
        found.push(Refusal::does_not_fit(
            def.span,
            format!("`{}` is a partition with {wanted}, as the table has them.", def.name.value),
        ));
    }
}

/// Values are as many as there are columns, and of their types.
fn check_values(
    scene: &Scene<'_>,
    method: &PartitionMethod,
    table: &Table,
    partitions: &[PartitionDef],
    found: &mut Vec<Refusal>,
) {
    let columns: Option<Vec<&Ident>> = match method {
        PartitionMethod::Range(_) | PartitionMethod::List(_) => None,
        PartitionMethod::RangeColumns(columns) => Some(columns.iter().collect()),
        _ => return,
    };
    for def in partitions {
        let Some(bounds) = Part::new(def, scene).bounds else { continue };
        let wrong = match &columns {
            // After IN there may be many, and one after LESS THAN.
            None if bounds.iter().any(|bound| matches!(bound, Bound::Text(_))) => Some("whole numbers, not texts"),
            None if bounds.len() > 1 && matches!(method, PartitionMethod::Range(_)) => Some("one value"),
            Some(columns) if bounds.len() != columns.len() && bounds != [Bound::Max] => Some("a value for each column"),
            Some(columns) => columns.iter().zip(&bounds).find_map(|(name, bound)| {
                let base = &table.column(&name.value)?.data_type.base;
                match bound {
                    Bound::Text(_) if base.is_integer() => Some("whole numbers, not texts"),
                    Bound::Number(_) if !base.is_integer() && *base != BaseType::Decimal => Some("values in quotes"),
                    _ => None,
                }
            }),
            None => None,
        };
        if let Some(wrong) = wrong {
            found.push(Refusal::does_not_fit(def.span, format!("The partition `{}` needs {wrong}.", def.name.value)));
        }
    }
}

fn check_unique_names(parts: &[Part<'_>], found: &mut Vec<Refusal>) {
    let mut seen = HashSet::new();
    for part in parts {
        part.written.iter().for_each(|written| names::check_name(written, "partition", found));
        if !seen.insert(part.name.to_lowercase()) {
            let text = format!("There is a partition `{}` already.", part.name);
            found.push(Refusal::does_not_fit(part.written.map(|name| name.span), text));
        }
    }
}

/// Ranges grow, and lists share nothing.
fn check_bound_order(parts: &[Part<'_>], scheme: Scheme, found: &mut Vec<Refusal>) {
    match scheme {
        Scheme::Range => {
            for pair in parts.windows(2) {
                let [one, next] = pair else { continue };
                let (Some(low), Some(high)) = (&one.bounds, &next.bounds) else { continue };
                let span = next.written.map(|name| name.span);
                if matches!(low.as_slice(), [Bound::Max]) {
                    let text = format!(
                        "`{}` takes all up to MAXVALUE, so no partition can follow it. Split it: ALTER TABLE .. \
                         REORGANIZE PARTITION `{}` INTO (PARTITION `{}` VALUES LESS THAN (..), PARTITION `{}` VALUES \
                         LESS THAN MAXVALUE)",
                        one.name, one.name, next.name, one.name
                    );
                    found.push(Refusal::does_not_fit(span, text));
                } else if below(low, high) == Some(false) {
                    let text = format!(
                        "The values of `{}` are not above those of `{}` before it, and partitions by RANGE grow.",
                        next.name, one.name
                    );
                    found.push(Refusal::does_not_fit(span, text));
                }
            }
        }
        Scheme::List => {
            let mut seen: HashSet<&Bound> = HashSet::new();
            for part in parts {
                for bound in part.bounds.iter().flatten() {
                    if !seen.insert(bound) && *bound != Bound::Unknown {
                        let text = format!("A value of `{}` belongs to a partition already.", part.name);
                        found.push(Refusal::does_not_fit(part.written.map(|name| name.span), text));
                        break;
                    }
                }
            }
        }
        Scheme::Hash | Scheme::Time => {}
    }
}

/// A maintenance clause on a table with partitions.
struct MaintenanceCheck<'a, 'f> {
    scene: &'a Scene<'a>,
    by: &'a Partitioning,
    table: &'a Table,
    found: &'f mut Vec<Refusal>,
}

impl MaintenanceCheck<'_, '_> {
    fn refuse(&mut self, name: Option<&Ident>, text: impl Into<String>) {
        self.found.push(Refusal::does_not_fit(name.map(|name| name.span), text));
    }

    fn place(&self, name: &Ident) -> Option<usize> {
        self.by.partitions.iter().position(|one| same_name(&one.name, &name.value))
    }

    /// Whether the partition is there. Those by time come by themselves.
    fn exists(&mut self, name: &Ident, advice: &str) -> bool {
        let there = self.place(name).is_some() || scheme(&self.by.method) == Scheme::Time;
        if !there {
            let text = format!("There is no partition `{}` in {}. {advice}", name.value, self.table.name);
            self.refuse(Some(name), text.trim_end());
        }
        there
    }

    fn operation(&mut self, op: &PartitionOp) {
        let scheme = scheme(&self.by.method);
        let count = self.by.partitions.len();
        match op {
            PartitionOp::Add { if_not_exists, partitions, count: more } => {
                if *if_not_exists && partitions.iter().any(|def| self.place(&def.name).is_some()) {
                    return;
                }
                if more.is_some() && matches!(scheme, Scheme::Range | Scheme::List) {
                    self.refuse(None, "Each partition by RANGE or LIST has to be written, with its values.");
                }
                check_values_form(partitions, scheme, self.found);
                check_values(self.scene, &self.by.method, self.table, partitions, self.found);
                self.check_with_existing(partitions);
            }
            PartitionOp::Drop { if_exists, names } => {
                if scheme == Scheme::Hash {
                    let text =
                        "Partitions by HASH or KEY are not dropped by name. COALESCE PARTITION 1 makes them one fewer.";
                    return self.refuse(None, text);
                }
                let advice = "DROP PARTITION IF EXISTS skips what does not exist.";
                if !if_exists && !names.iter().all(|name| self.exists(name, advice)) {
                    return;
                }
                let places: HashSet<_> = names.iter().filter_map(|name| self.place(name)).collect();
                if places.len() == count && scheme != Scheme::Time {
                    self.refuse(None, "No partition would be left. Use DROP TABLE or TRUNCATE TABLE.");
                }
            }
            PartitionOp::Coalesce(fewer) => {
                if scheme != Scheme::Hash {
                    self.refuse(
                        None,
                        "COALESCE PARTITION is for partitions by HASH or KEY; the others are dropped by name.",
                    );
                } else if *fewer == 0 || *fewer as usize >= count {
                    self.refuse(
                        None,
                        format!("Cannot remove {fewer} of {count} partitions: remove at least one, and keep one."),
                    );
                }
            }
            PartitionOp::Truncate(PartitionNames::Names(names))
            | PartitionOp::Rebuild(PartitionNames::Names(names)) => {
                names.iter().for_each(|name| {
                    self.exists(name, "");
                });
            }
            PartitionOp::Exchange { partition, table, .. } => {
                let is_there = self.exists(partition, "");
                if is_there {
                    self.check_exchange_table(table);
                }
            }
            PartitionOp::ConvertToTable { partition, table } => {
                self.exists(partition, "");
                if !matches!(self.scene.table(table), Lookup::Absent | Lookup::Unknown) {
                    let text = format!("There is a {} already.", table.qualified(self.scene.database));
                    self.refuse(Some(&table.name), text);
                }
            }
            PartitionOp::ConvertFromTable { table, partition, .. } => {
                self.check_exchange_table(table);
                check_values_form(std::slice::from_ref(partition), scheme, self.found);
                self.check_with_existing(std::slice::from_ref(partition));
            }
            PartitionOp::Reorganize { names, partitions } if !names.is_empty() => self.reorganize(names, partitions),
            _ => {}
        }
    }

    /// New partitions after the old ones.
    fn check_with_existing(&mut self, new: &[PartitionDef]) {
        let scheme = scheme(&self.by.method);
        let mut parts = parts_of(self.by, self.scene);
        parts.extend(new.iter().map(|def| Part::new(def, self.scene)));
        check_unique_names(&parts, self.found);
        check_bound_order(&parts, scheme, self.found);
    }

    fn reorganize(&mut self, names: &[Ident], new: &[PartitionDef]) {
        let scheme = scheme(&self.by.method);
        if scheme == Scheme::Time || !names.iter().all(|name| self.exists(name, "")) {
            return;
        }
        let mut places: Vec<usize> = names.iter().filter_map(|name| self.place(name)).collect();
        places.sort_unstable();
        places.dedup();
        let (Some(first), Some(last)) = (places.first().copied(), places.last().copied()) else { return };
        if scheme == Scheme::Range && last - first + 1 != places.len() {
            return self
                .refuse(names.first(), "Partitions by RANGE are reorganized together only where they are neighbours.");
        }
        check_values_form(new, scheme, self.found);
        let old = parts_of(self.by, self.scene);
        let ended = old[last].bounds.clone();
        let is_last = last + 1 == old.len();
        let kept = old.into_iter().enumerate().filter(|(index, _)| !places.contains(index));
        let mut parts: Vec<Part<'_>> = kept.map(|(_, part)| part).collect();
        parts.splice(first..first, new.iter().map(|def| Part::new(def, self.scene)));
        check_unique_names(&parts, self.found);
        if !self.found.is_empty() {
            return;
        }
        let end = new.last().and_then(|def| Part::new(def, self.scene).bounds);
        if scheme == Scheme::Range
            && let (Some(old), Some(new)) = (ended, end)
        {
            let shorter = below(&new, &old) == Some(true);
            let longer = below(&old, &new) == Some(true) && !is_last;
            if shorter || longer {
                let what = if is_last { "at least as far as" } else { "exactly as far as" };
                return self
                    .refuse(None, format!("The new partitions must reach {what} the old ones, and they do not."));
            }
        }
        check_bound_order(&parts, scheme, self.found);
    }

    /// A table that changes places with a partition.
    fn check_exchange_table(&mut self, name: &crate::ddl::ast::ObjectName) {
        let shown = name.qualified(self.scene.database);
        let other = match self.scene.table(name) {
            Lookup::Known(other) => other,
            Lookup::Absent => return self.refuse(Some(&name.name), format!("The table {shown} does not exist.")),
            Lookup::View | Lookup::Sequence => return self.refuse(Some(&name.name), format!("{shown} is no table.")),
            Lookup::Unknown => return,
        };
        if !other.is_fully_known() {
            return;
        }
        if other.partitioning.is_some() {
            return self.refuse(Some(&name.name), format!("{shown} has partitions itself."));
        }
        let mut differs = (self.table.columns.len() != other.columns.len()).then(|| "the number of columns".to_owned());
        for (one, two) in self.table.columns.iter().zip(&other.columns) {
            let alike = one.name.eq_ignore_ascii_case(&two.name)
                && one.data_type.base == two.data_type.base
                && one.data_type.unsigned == two.data_type.unsigned
                && one.nullable == two.nullable;
            differs = differs.or_else(|| (!alike).then(|| format!("the column `{}`", one.name)));
        }
        let format = |table: &Table| table.row_format(&self.scene.profile.settings).to_owned();
        let (ours, theirs) = (format(self.table), format(other));
        if self.table.is_innodb() && other.is_innodb() && ours != theirs {
            differs = differs.or_else(|| Some(format!("the row format ({ours}, {theirs})")));
        }
        let keys = |table: &Table| table.keys.len();
        differs = differs.or_else(|| (keys(self.table) != keys(other)).then(|| "the number of keys".to_owned()));
        if let Some(differs) = differs {
            self.refuse(
                Some(&name.name),
                format!("{shown} has another definition than {}: {differs} differs.", self.table.name),
            );
        }
    }
}
