//! ALTER TABLE on a table.
//!
//! The server takes all clauses as one set: what is dropped or changed goes by the names before the statement, what
//! is added and put AFTER something goes by the names after it. So this works in phases, not clause by clause.

use std::collections::HashSet;

use super::build::{PendingKey, json_check, numbered_partitions, partition, pending_foreign_key};
use super::column::same_name;
use super::{Column, ColumnDefault, ColumnId, HiddenDocId, Partition, Settings, Table, Visibility, charset, resolve};
use crate::ddl::Refusal;
use crate::ddl::ast::{
    AlterTable, ColumnDef, ColumnKey, ColumnPosition, Ident, KeyType, Operation, PartitionOp, TableOption,
};

/// What lets a clause pass where there is nothing to do.
pub(crate) const IF_EXISTS_HINT: &str = "IF EXISTS skips what does not exist.";
/// The same for a clause that makes something.
pub(super) const IF_NOT_EXISTS_HINT: &str = "IF NOT EXISTS keeps what is there.";

/// What a table becomes.
pub(super) struct Altered {
    pub(super) table: Table,
    pub(super) problems: Vec<Refusal>,
}

/// One change of a column that an earlier phase of the work found.
struct Placed<'a> {
    column: Column,
    position: Option<&'a ColumnPosition>,
}

struct Alteration<'a> {
    before: &'a Table,
    table: Table,
    settings: &'a Settings,
    text: &'a str,
    /// The database's character set and collation.
    inherited: (Option<&'a str>, Option<&'a str>),
    /// What CONVERT TO names: columns that the statement defines get it too, whatever they say themselves (measured).
    converted: Option<(Option<String>, Option<String>)>,
    problems: Vec<Refusal>,
}

/// Applies ALTER TABLE. A RENAME of the table is left to the catalog.
pub(super) fn alter(
    before: &Table,
    alter: &AlterTable,
    text: &str,
    inherited: (Option<&str>, Option<&str>),
    settings: &Settings,
) -> Altered {
    let table = before.clone();
    let mut work = Alteration { before, table, settings, text, inherited, converted: None, problems: Vec::new() };
    let operations: Vec<&Operation> = alter.operations().collect();
    work.apply_options(&operations);
    work.apply_drops(&operations);
    let defs = work.apply_columns(&operations);
    work.rebind_keys_to_readded();
    work.apply_keys(&operations, &defs);
    work.add_checks_and_periods(&operations);
    work.table.settle(defs.iter().copied());
    work.table.imply_timestamp_defaults(defs.iter().copied(), settings);
    work.apply_partitions(&operations);
    work.table.hidden_doc_id = work.hidden_doc_id(&operations);
    Altered { table: work.table, problems: work.problems }
}

impl<'a> Alteration<'a> {
    fn problem(&mut self, name: &Ident, text: String) {
        self.problems.push(Refusal::does_not_fit(name.span, text));
    }

    /// Table options come first: new columns inherit the new character set.
    fn apply_options(&mut self, operations: &[&Operation]) {
        let charset_of = |table: &Table| (table.options.charset.clone(), table.options.collation.clone());
        let mut written: Vec<TableOption> = Vec::new();
        for operation in operations {
            match operation {
                Operation::Option(option) if matches!(option.name.as_str(), "charset" | "collate") => {
                    written.push(option.clone());
                }
                Operation::Option(option) => self.table.set_option(option),
                // With two such clauses, the one without a collation keeps the other's (measured).
                Operation::ConvertCharset { charset, .. } => {
                    let named = |operation: &&Operation| match operation {
                        Operation::ConvertCharset { collation, .. } => collation.clone(),
                        _ => None,
                    };
                    self.convert(charset, operations.iter().find_map(named).as_deref());
                }
                Operation::Opaque => self.table.incomplete = true,
                _ => {}
            }
        }
        if !written.is_empty() {
            let (charset, collation) = charset_of(&self.table);
            self.table.set_options(&written, (charset.as_deref(), collation.as_deref()), self.settings);
        }
    }

    /// CONVERT TO CHARACTER SET: every text column, and the table's default.
    fn convert(&mut self, charset: &str, collation: Option<&str>) {
        let written_default = charset == "default";
        let (charset, collation) = match charset {
            // The database's character set, but not its collation (measured).
            "default" => {
                let own = self.inherited.0.and_then(charset::own_collation);
                charset::resolve(None, collation, (self.inherited.0, own.as_deref()), self.settings)
            }
            written => charset::resolve(Some(written), collation, (None, None), self.settings),
        };
        for column in self.table.columns.all_mut(is_converted) {
            let data_type = &mut column.data_type;
            data_type.base =
                resolve::text_for_charset(&data_type.base, data_type.charset.as_deref(), charset.as_deref());
            (data_type.charset, data_type.collation) = (charset.clone(), collation.clone());
        }
        self.table.charset_assumed &= written_default;
        self.converted = Some((charset.clone(), collation.clone()));
        (self.table.options.charset, self.table.options.collation) = (charset, collation);
    }

    fn apply_drops(&mut self, operations: &[&Operation]) {
        for operation in operations {
            match operation {
                Operation::DropColumn { if_exists, name } => match self.before.column(&name.value) {
                    Some(column) if operations.iter().any(|other| adds(other, &name.value)) => {
                        self.remove_column(column.id);
                    }
                    Some(column) => self.drop_column(column.id),
                    None if *if_exists => {}
                    None => {
                        self.problem(name, format!("There is no column `{}` to drop. {}", name.value, IF_EXISTS_HINT))
                    }
                },
                Operation::DropPrimaryKey { if_exists } => {
                    self.table.keys.retain(|key| key.kind != KeyType::Primary);
                    if self.before.primary_key().is_none() && !if_exists {
                        self.problems.push(Refusal::does_not_fit(None, "There is no primary key to drop."));
                    }
                }
                Operation::DropKey { if_exists, name } => {
                    // A column that is dropped beside may have taken it along.
                    let found = self.before.key(&name.value).map(|key| key.id);
                    match found {
                        Some(id) => self.table.keys.retain(|key| key.id != id),
                        None if *if_exists => {}
                        None => {
                            self.problem(name, format!("There is no key `{}` to drop. {}", name.value, IF_EXISTS_HINT))
                        }
                    }
                }
                Operation::DropForeignKey { if_exists, name } => {
                    self.table.foreign_keys.retain(|key| !same_name(&key.name, &name.value));
                    if self.before.foreign_key(&name.value).is_none() && !if_exists {
                        self.problem(
                            name,
                            format!("There is no foreign key `{}` to drop. {}", name.value, IF_EXISTS_HINT),
                        );
                    }
                }
                Operation::DropConstraint { if_exists, name } => self.drop_constraint(*if_exists, name),
                Operation::DropPeriod { name, .. } => {
                    self.table.periods.retain(|period| !same_name(&period.name, &name.value));
                }
                Operation::DropSystemVersioning => {
                    self.table.versioning = None;
                    // Columns keep WITHOUT SYSTEM VERSIONING (seen on 10.11.19).
                    self.table.columns.retain(|column| column.visibility != Visibility::System);
                }
                _ => {}
            }
        }
        // A check goes with the last of the columns that it reads.
        let Table { columns, checks, .. } = &mut self.table;
        checks
            .retain(|check| check.columns.is_empty() || check.columns.iter().any(|id| columns.place_of(*id).is_some()));
    }

    /// A dropped column leaves the keys that it is part of, and takes those with it that have no other.
    fn drop_column(&mut self, id: ColumnId) {
        self.remove_column(id);
        for key in &mut self.table.keys {
            key.parts.retain(|part| part.column != id);
        }
        self.table.keys.retain(|key| !key.parts.is_empty());
    }

    /// A column goes; its keys find another one of the same name.
    fn remove_column(&mut self, id: ColumnId) {
        self.table.columns.retain(|column| column.id != id);
        self.table.foreign_keys.retain(|key| !key.columns.contains(&id));
        self.table.checks.retain(|check| check.column != Some(id));
    }

    /// Keys of a column that was dropped and added again stay, and hold the new one: the server finds it by name.
    fn rebind_keys_to_readded(&mut self) {
        let table = &self.table;
        let new = |old: ColumnId| match table.column_by_id(old) {
            Some(column) => Some(column.id),
            None => table.column(&self.before.column_by_id(old)?.name).map(|column| column.id),
        };
        let mut keys = table.keys.clone();
        for key in &mut keys {
            key.parts.retain_mut(|part| new(part.column).map(|id| part.column = id).is_some());
        }
        keys.retain(|key| !key.parts.is_empty());
        self.table.keys = keys;
    }

    /// Whether InnoDB keeps the hidden column of a FULLTEXT key that went. A rebuild drops it (measured).
    fn hidden_doc_id(&self, operations: &[&Operation]) -> HiddenDocId {
        let (before, after) = (self.before, &self.table);
        if after.needs_doc_id() {
            return HiddenDocId::There;
        }
        if before.hidden_doc_id != HiddenDocId::There {
            return before.hidden_doc_id;
        }
        let stored = |table: &Table| table.columns.iter().filter(|c| !c.is_virtual()).map(|c| c.id).collect::<Vec<_>>();
        let rebuilt = stored(before) != stored(after)
            || operations.iter().any(|operation| match operation {
                Operation::Force => true,
                Operation::Option(option) => matches!(option.name.as_str(), "engine" | "row_format"),
                _ => false,
            });
        if rebuilt { HiddenDocId::Gone } else { HiddenDocId::There }
    }

    /// DROP CONSTRAINT finds a check, a foreign key or a unique key.
    fn drop_constraint(&mut self, if_exists: bool, written: &Ident) {
        let name = written.value.as_str();
        let count = |table: &Table| table.checks.len() + table.foreign_keys.len() + table.keys.len();
        let before = count(&self.table);
        if name.eq_ignore_ascii_case("primary") {
            self.table.keys.retain(|key| key.kind != KeyType::Primary);
        }
        self.table.checks.retain(|check| check.column.is_some() || !same_name(&check.name, name));
        if before == count(&self.table) {
            self.table.foreign_keys.retain(|key| !same_name(&key.name, name));
        }
        if before == count(&self.table) {
            self.table.keys.retain(|key| key.kind != KeyType::Unique || !same_name(&key.name, name));
        }
        let went = self.before.foreign_key(name).is_some()
            || self.before.checks.iter().any(|check| check.column.is_none() && same_name(&check.name, name))
            || self.before.key(name).is_some_and(|key| key.kind.is_unique());
        if before == count(&self.table) && !went && !if_exists {
            let text = format!("There is no constraint `{name}` to drop. {}", IF_EXISTS_HINT);
            self.problem(written, text);
        }
    }

    /// A column by its name before the statement, if it is still there.
    fn column_by_old_name(&self, name: &str) -> Option<ColumnId> {
        let id = self.before.column(name)?.id;
        self.table.column_by_id(id).map(|column| column.id)
    }

    /// Changes, renames and adds columns. Returns the definitions that made columns, for their keys and checks.
    fn apply_columns<'o>(&mut self, operations: &[&'o Operation]) -> Vec<&'o ColumnDef> {
        let mut placed: Vec<Placed<'o>> = Vec::new();
        let mut defs: Vec<&'o ColumnDef> = Vec::new();
        let mut defined: HashSet<String> = HashSet::new();
        for operation in operations {
            match operation {
                Operation::ModifyColumn { if_exists, column, position }
                | Operation::ChangeColumn { if_exists, column, position, .. } => {
                    defined.insert(column.name.value.to_lowercase());
                    let old = operation.redefined_column().map_or(&column.name, |(old, _)| old);
                    let found = self.redefine(old, column, *if_exists, position.as_ref(), &mut placed);
                    defs.extend(found.then_some(&**column));
                }
                Operation::AddColumn { if_not_exists, column, position } => {
                    // IF NOT EXISTS looks at the table as it was, whatever the same statement drops or renames (measured).
                    let was = self.before.column(&column.name.value).is_some();
                    // What the same statement has defined before counts, too, but not the new names of RENAME COLUMN (measured).
                    let again = !defined.insert(column.name.value.to_lowercase());
                    if (was || again) && *if_not_exists {
                        continue;
                    }
                    let taken = self.column_by_old_name(&column.name.value).is_some()
                        && !operations.iter().any(|other| renames(other, &column.name.value));
                    if taken {
                        let name = &column.name;
                        let text = format!("There is a column `{}` already. {}", name.value, IF_NOT_EXISTS_HINT);
                        self.problem(name, text);
                        continue;
                    }
                    let id = ColumnId(self.table.fresh_id());
                    let made = resolve::column(column, id, &self.table, self.settings, self.text);
                    placed.push(Placed { column: made, position: position.as_ref() });
                    defs.push(column);
                }
                Operation::RenameColumn { if_exists, from, to } => match self.column_by_old_name(&from.value) {
                    Some(id) => {
                        if let Some(column) = self.table.columns.find_mut(|column| column.id == id) {
                            column.name.clone_from(&to.value);
                        }
                        // The server renames it there, too, and the column stays JSON (measured).
                        for check in self.table.checks.iter_mut().filter(|check| check.column == Some(id)) {
                            check.name.clone_from(&to.value);
                            if check.text.eq_ignore_ascii_case(&json_check(&from.value)) {
                                check.text = json_check(&to.value);
                            }
                        }
                    }
                    None if *if_exists => {}
                    None => {
                        let text = format!("There is no column `{}` to rename. {}", from.value, IF_EXISTS_HINT);
                        self.problem(from, text);
                    }
                },
                _ => {}
            }
        }
        // Defaults come last, wherever they are written (measured).
        for operation in operations {
            match operation {
                Operation::SetDefault { if_exists, column, default } => {
                    let value = resolve::default_value(default, self.text);
                    self.set_default(column, *if_exists, value, &mut placed);
                }
                Operation::DropDefault { if_exists, column } => {
                    self.set_default(column, *if_exists, ColumnDefault::None, &mut placed);
                }
                _ => {}
            }
        }
        for Placed { column, position } in placed {
            self.place(column, position);
        }
        self.convert_defined(&defs);
        defs
    }

    fn convert_defined(&mut self, defs: &[&ColumnDef]) {
        let Some((charset, collation)) = &self.converted else { return };
        let defined = |column: &Column| defs.iter().any(|def| same_name(&def.name.value, &column.name));
        for column in self.table.columns.all_mut(defined).filter(|column| is_converted(column)) {
            (column.data_type.charset, column.data_type.collation) = (charset.clone(), collation.clone());
        }
    }

    fn redefine<'o>(
        &mut self,
        written: &Ident,
        def: &'o ColumnDef,
        if_exists: bool,
        position: Option<&'o ColumnPosition>,
        placed: &mut Vec<Placed<'o>>,
    ) -> bool {
        let old = written.value.as_str();
        let Some(id) = self.column_by_old_name(old) else {
            // A column that the same statement adds can be changed too.
            // It keeps its name (measured).
            let same = same_name(old, &def.name.value);
            if let Some(added) = placed.iter_mut().find(|added| same && same_name(&added.column.name, old)) {
                added.column = resolve::column(def, added.column.id, &self.table, self.settings, self.text);
                added.position = position.or(added.position);
                return true;
            }
            if !if_exists {
                self.problem(written, format!("There is no column `{old}` to change. {}", IF_EXISTS_HINT));
            }
            return false;
        };
        let Some(index) = self.table.column_index(id) else { return false };
        let made = resolve::column(def, id, &self.table, self.settings, self.text);
        self.table.checks.retain(|check| check.column != Some(id));
        self.shorten_keys(&made);
        if position.is_some() {
            placed.push(Placed { column: made.clone(), position });
        }
        self.table.columns[index] = made;
        true
    }

    /// A prefix that is no longer shorter than its column, or no longer of a type that has one, goes.
    fn shorten_keys(&mut self, column: &Column) {
        let data_type = &column.data_type;
        let sized = data_type.base.is_sized_string();
        let blob = data_type.base.is_text_or_blob() || data_type.base.is_geometry();
        for part in self.table.keys.iter_mut().flat_map(|key| &mut key.parts) {
            if part.column == column.id {
                part.prefix = part
                    .prefix
                    .filter(|prefix| blob || sized && data_type.length.is_some_and(|length| *prefix < length));
            }
        }
    }

    fn set_default(&mut self, written: &Ident, if_exists: bool, value: ColumnDefault, placed: &mut [Placed<'_>]) {
        let name = written.value.as_str();
        let id = self.column_by_old_name(name);
        let added = placed.iter_mut().map(|added| &mut added.column).find(|column| same_name(&column.name, name));
        match id.and_then(|id| self.table.columns.find_mut(|column| column.id == id)).or(added) {
            Some(column) => column.default = value,
            None if if_exists => {}
            None => self.problem(written, format!("There is no column `{name}` to give a default to.")),
        }
    }

    /// Puts a column in its place. One that moves stands in its old place until then, so that those before it in the
    /// statement can be put after it (measured).
    fn place(&mut self, column: Column, position: Option<&ColumnPosition>) {
        let columns = &mut self.table.columns;
        let moves = (column.id.0 <= self.before.next_id).then(|| columns.place_of(column.id)).flatten();
        let column = moves.map(|index| columns.remove(index)).unwrap_or(column);
        let hidden = columns.iter().rev().take_while(|column| column.visibility == Visibility::System).count();
        let last = columns.len() - hidden;
        let at = match position {
            Some(ColumnPosition::First) => 0,
            Some(ColumnPosition::After(name)) => {
                columns.iter().position(|other| same_name(&other.name, &name.value)).map_or(last, |index| index + 1)
            }
            None => last,
        };
        columns.insert(at, column);
    }

    fn apply_keys(&mut self, operations: &[&Operation], defs: &[&ColumnDef]) {
        let mut pending: Vec<(u32, PendingKey<'_>)> = Vec::new();
        // What the same statement has added before counts for IF NOT EXISTS (measured).
        let (mut added, mut constraints) = (HashSet::new(), HashSet::new());
        for def in defs {
            self.table.pend_column_keys(def, &mut pending);
        }
        for operation in operations {
            match operation {
                // The column is there already, but the key that its definition asks for is made (measured).
                Operation::AddColumn { if_not_exists: true, column, .. }
                    if !defs.iter().any(|def| std::ptr::eq(*def, &**column)) =>
                {
                    let Some(id) = self.column_by_old_name(&column.name.value) else { continue };
                    let name = if column.key == Some(ColumnKey::Primary) { "PRIMARY" } else { &column.name.value };
                    if let Some(key) = column.key.filter(|_| self.table.key(name).is_none()) {
                        pending.push((column.span.start, PendingKey::Column(id, key)));
                    }
                }
                Operation::AddKey(key) => {
                    // Without a name the first column's is looked for, as the key would get it.
                    let first = key.parts.first().map(|part| &part.column);
                    let name = key.written_name().or(first).filter(|_| key.key_type != KeyType::Primary);
                    let again = name.is_some_and(|name| !added.insert(name.value.to_lowercase()));
                    let taken = again
                        || name.is_some_and(|name| self.before.key(&name.value).is_some())
                        || key.key_type == KeyType::Primary && self.before.key("PRIMARY").is_some();
                    if !(taken && key.if_not_exists) {
                        pending.push((key.span.start, PendingKey::Key(key)));
                    }
                }
                Operation::AddForeignKey(key) => {
                    let taken = key.written_name().is_some_and(|name| {
                        !constraints.insert(name.value.to_lowercase()) || self.table.foreign_key(&name.value).is_some()
                    });
                    if !(taken && key.if_not_exists) {
                        pending.push((key.span.start, pending_foreign_key(key)));
                    }
                }
                Operation::RenameKey { if_exists, from, to } => {
                    let id = self.before.key(&from.value).map(|key| key.id);
                    match self.table.keys.iter_mut().find(|key| Some(key.id) == id) {
                        // The server no longer drops a key that it has made, once somebody has named it (measured).
                        Some(key) => (key.name, key.generated_for_fk) = (to.value.clone(), false),
                        None if *if_exists => {}
                        // It went with its column, and not by its own name (measured).
                        None if id.is_some() && !operations.iter().any(|other| drops_key(other, &from.value)) => {}
                        None => {
                            let text = format!("There is no key `{}` to rename. {}", from.value, IF_EXISTS_HINT);
                            self.problem(from, text);
                        }
                    }
                }
                Operation::AlterKey { if_exists, name, ignored } => {
                    match self.table.keys.iter_mut().find(|key| same_name(&key.name, &name.value)) {
                        Some(key) => key.ignored = *ignored,
                        None if *if_exists => {}
                        None => self.problem(name, format!("There is no key `{}`. {}", name.value, IF_EXISTS_HINT)),
                    }
                }
                _ => {}
            }
        }
        pending.sort_by_key(|(at, _)| *at);
        for (_, key) in pending {
            self.problems.extend(self.table.add_pending(key, self.settings).err());
        }
        for def in defs {
            self.table.add_column_checks(def, self.text);
        }
    }

    fn add_checks_and_periods(&mut self, operations: &[&Operation]) {
        for operation in operations {
            match operation {
                Operation::AddCheck(check) => {
                    let named = |name: &str| self.table.checks.iter().any(|other| same_name(&other.name, name));
                    let taken = check.name.as_ref().is_some_and(|name| named(&name.value));
                    if !(taken && check.if_not_exists) {
                        self.table.add_check(check, None, self.text);
                    }
                }
                Operation::AddPeriod { name, start, end, .. } => self.table.add_period(name, start, end),
                Operation::AddSystemVersioning => self.table.add_versioning(),
                _ => {}
            }
        }
    }

    fn apply_partitions(&mut self, operations: &[&Operation]) {
        for operation in operations {
            match operation {
                Operation::PartitionBy(by) => self.table.partitioning = Some(self.table.partitioning(by, self.text)),
                Operation::RemovePartitioning => self.table.partitioning = None,
                Operation::Partition(op) => self.apply_partition_op(op),
                _ => {}
            }
        }
    }

    fn apply_partition_op(&mut self, op: &PartitionOp) {
        let text = self.text;
        let history = self.table.partitioning.as_ref().is_some_and(|by| by.text.starts_with("SYSTEM_TIME"));
        let Some(partitions) = self.table.partitioning.as_mut().map(|by| &mut by.partitions) else {
            return;
        };
        let at = |partitions: &[Partition], name: &str| partitions.iter().position(|p| same_name(&p.name, name));
        match op {
            PartitionOp::Add { partitions: added, count, .. } => {
                let mut new: Vec<Partition> = added.iter().map(|def| partition(def, text)).collect();
                new.retain(|new| at(partitions, &new.name).is_none());
                // The current partition of SYSTEM_TIME stays last, and is not counted.
                let current = partitions.pop_if(|_| history);
                let from = u32::try_from(partitions.len()).unwrap_or(u32::MAX);
                new.extend(numbered_partitions(from, count.unwrap_or(0)));
                partitions.extend(new);
                partitions.extend(current);
            }
            PartitionOp::Drop { names, .. } => {
                partitions.retain(|partition| !names.iter().any(|name| same_name(&name.value, &partition.name)));
            }
            PartitionOp::Coalesce(count) => {
                let keep = partitions.len().saturating_sub(*count as usize).max(1);
                partitions.truncate(keep);
            }
            PartitionOp::Reorganize { names, partitions: new } if !names.is_empty() => {
                let first = names.iter().filter_map(|name| at(partitions, &name.value)).min();
                partitions.retain(|partition| !names.iter().any(|name| same_name(&name.value, &partition.name)));
                let first = first.unwrap_or(partitions.len()).min(partitions.len());
                partitions.splice(first..first, new.iter().map(|def| partition(def, text)));
            }
            PartitionOp::ConvertToTable { partition, .. } => {
                partitions.retain(|other| !same_name(&other.name, &partition.value));
            }
            PartitionOp::ConvertFromTable { partition: def, .. } => partitions.push(partition(def, text)),
            _ => {}
        }
    }
}

/// Whether CONVERT TO CHARACTER SET changes the column.
fn is_converted(column: &Column) -> bool {
    column.data_type.base.has_charset() && column.data_type.charset.as_deref() != Some("binary")
}

/// Whether a clause adds a column of this name.
fn adds(operation: &Operation, name: &str) -> bool {
    matches!(operation, Operation::AddColumn { column, .. } if same_name(&column.name.value, name))
}

/// Whether a clause drops a key by its name.
fn drops_key(operation: &Operation, key: &str) -> bool {
    matches!(operation, Operation::DropKey { name, .. } if same_name(&name.value, key))
}

/// Whether a clause gives a column another name, so that its old one is free.
fn renames(operation: &Operation, name: &str) -> bool {
    match operation {
        Operation::ChangeColumn { old, column, .. } => {
            same_name(&old.value, name) && !same_name(&column.name.value, name)
        }
        Operation::RenameColumn { from, .. } => same_name(&from.value, name),
        _ => false,
    }
}
