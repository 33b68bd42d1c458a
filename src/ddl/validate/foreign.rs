//! Foreign keys: those that a statement makes, and those that are in its way.

use super::{Scene, names};
use crate::ddl::ast::{
    BaseType, Body, CreateTable, ForeignKeyDef, GeneratedKind, Ident, KeyType, Kind, ObjectName, Operation, References,
    ReferentialAction,
};
use crate::ddl::classify::{TypeChange, compare};
use crate::ddl::model::{Applied, Column, ColumnId, ColumnType, ForeignKey, Key, KeyPart, Lookup, Table, same_name};
use crate::ddl::{Algorithm, Refusal, judge};
use crate::quirk::Quirk;

/// A foreign key of another table, or of the same one, that refers to a table.
struct Child<'a> {
    table: &'a Table,
    key: &'a ForeignKey,
}

impl Child<'_> {
    /// How the message calls it, with the statement that removes it.
    fn label(&self, scene: &Scene<'_>) -> String {
        let table = name(scene, self.table);
        format!("`{}` of {table}", self.key.name)
    }

    fn drop_key_sql(&self, scene: &Scene<'_>) -> String {
        format!("ALTER TABLE {} DROP FOREIGN KEY `{}`", name(scene, self.table), self.key.name)
    }
}

/// `db.table`, as far as it is known.
fn name(scene: &Scene<'_>, table: &Table) -> String {
    match table.database.as_deref().or(scene.database) {
        Some(database) => format!("`{database}`.`{}`", table.name),
        None => format!("`{}`", table.name),
    }
}

impl<'a> Scene<'a> {
    /// Whether two databases are one; what is not named is the default one.
    fn same_database(&self, one: Option<&str>, other: Option<&str>) -> bool {
        let default = self.database.unwrap_or_default();
        one.unwrap_or(default) == other.unwrap_or(default)
    }

    fn same_table(&self, one: &Table, other: &Table) -> bool {
        one.name == other.name && self.same_database(one.database.as_deref(), other.database.as_deref())
    }

    /// The foreign keys that refer to a table.
    fn children(&self, parent: &Table) -> Vec<Child<'a>> {
        let catalog = self.catalog;
        if !catalog.is_parent(&parent.name) {
            return Vec::new();
        }
        let refers = |table: &Table, key: &ForeignKey| {
            key.parent_table == parent.name
                && self.same_database(
                    key.parent_database.as_deref().or(table.database.as_deref()),
                    parent.database.as_deref(),
                )
        };
        let of = |table: &'a Table| {
            table.foreign_keys.iter().filter(move |key| refers(table, key)).map(move |key| Child { table, key })
        };
        catalog
            .tables()
            .map(|table| &**table)
            .filter(|table| !table.foreign_keys.is_empty() && !table.temporary && table.is_fully_known())
            .flat_map(of)
            .collect()
    }
}

/// What refers to tables that the statement drops, empties or replaces. `scene` is before it.
pub(super) fn blocking_references(scene: &Scene<'_>) -> Vec<Refusal> {
    if !scene.profile.foreign_key_checks {
        return Vec::new();
    }
    let mut found = Vec::new();
    let mut refuse = |name: &ObjectName, verb: &str, gone: &[&ObjectName]| {
        let Some(table) = scene.table(name).table() else { return };
        let dropped = |child: &Child<'_>| {
            gone.iter()
                .any(|other| scene.table(other).table().is_some_and(|other| scene.same_table(other, child.table)))
        };
        let child =
            scene.children(table).into_iter().find(|child| !scene.same_table(child.table, table) && !dropped(child));
        if let Some(child) = child {
            let text = format!(
                "{} cannot be {verb}: the foreign key {} refers to it. First: {}",
                name.qualified(scene.database),
                child.label(scene),
                child.drop_key_sql(scene)
            );
            found.push(Refusal::does_not_fit(name.span(), text));
        }
    };
    match &scene.statement.body {
        Body::Drop(drop) if scene.statement.kind == Kind::DropTable && !drop.temporary => {
            // They go one after the other.
            let mut gone = Vec::new();
            for name in &drop.names {
                refuse(name, "dropped", &gone);
                gone.push(name);
            }
        }
        Body::TruncateTable { table, .. } => refuse(table, "emptied", &[]),
        Body::CreateTable(create) if create.or_replace && !create.temporary => refuse(&create.table, "replaced", &[]),
        _ => {}
    }
    found
}

/// The foreign keys of CREATE TABLE.
pub(super) fn of_create(scene: &Scene<'_>, create: &CreateTable, table: &Table, found: &mut Vec<Refusal>) {
    for def in &create.columns {
        if let Some(references) = &def.references {
            check_against_parent(scene, None, &[&def.name], references, table, table, found);
        }
    }
    for def in &create.foreign_keys {
        check_definition(scene, def, None, table, found);
    }
}

/// The foreign keys that ALTER TABLE adds. `operations` lack those that IF NOT EXISTS skips.
pub(super) fn of_alter(
    scene: &Scene<'_>,
    operations: &[&Operation],
    before: &Table,
    after: &Table,
    found: &mut Vec<Refusal>,
) {
    for operation in operations {
        match operation {
            Operation::AddForeignKey(def) => check_definition(scene, def, Some(before), after, found),
            Operation::AddColumn { column, .. } => {
                if let Some(references) = &column.references {
                    check_against_parent(scene, None, &[&column.name], references, before, after, found);
                }
            }
            _ => {}
        }
    }
}

fn check_definition(
    scene: &Scene<'_>,
    def: &ForeignKeyDef,
    before: Option<&Table>,
    table: &Table,
    found: &mut Vec<Refusal>,
) {
    if let Some(name) = def.written_name() {
        names::check_name(name, "foreign key", found);
        check_duplicate_name(scene, name, before, table, found);
    }
    let columns: Vec<&Ident> = def.columns.iter().collect();
    check_against_parent(scene, Some(def), &columns, &def.references, before.unwrap_or(table), table, found);
}

/// InnoDB keeps the names of foreign keys by database, and takes a new one before the old one is gone.
fn check_duplicate_name(
    scene: &Scene<'_>,
    name: &Ident,
    before: Option<&Table>,
    table: &Table,
    found: &mut Vec<Refusal>,
) {
    if !table.is_innodb() || !scene.profile.foreign_key_checks {
        return;
    }
    let of_it = |other: &Table| other.foreign_keys.iter().filter(|key| same_name(&key.name, &name.value)).count();
    let elsewhere = scene.catalog.tables().find(|other| {
        !scene.same_table(other, table)
            && scene.same_database(other.database.as_deref(), table.database.as_deref())
            && of_it(other) > 0
    });
    if let Some(other) = elsewhere.filter(|_| !scene.profile.settings.names_foreign_keys_by_table()) {
        let text = format!(
            "The foreign key `{}` is there already, in {}: its name is the only one in the database.",
            name.value, other.name
        );
        found.push(Refusal::does_not_fit(name.span, text));
    } else if before.is_some_and(|before| of_it(before) > 0) {
        let text = format!(
            "There is a foreign key `{}` already. Dropped in the same statement, it is still in the way: take another name, or \
             drop it in a statement of its own.",
            name.value
        );
        found.push(Refusal::does_not_fit(name.span, text));
    } else if of_it(table) > 1 {
        found.push(Refusal::does_not_fit(name.span, format!("There would be two foreign keys `{}`.", name.value)));
    }
}

/// A new foreign key against its parent. `own` is the table in which a parent of the same name is looked for: as it was
/// before ALTER TABLE. Source: dict_foreign_find_index() and cmp_cols_are_equal() in InnoDB; measured.
fn check_against_parent(
    scene: &Scene<'_>,
    def: Option<&ForeignKeyDef>,
    columns: &[&Ident],
    references: &References,
    own: &Table,
    table: &Table,
    found: &mut Vec<Refusal>,
) {
    let span = def.map_or(references.span, |def| def.span);
    let mut refuse = |text: String| found.push(Refusal::does_not_fit(span, text));
    // Other engines read foreign keys and forget them; partitions are looked at with the table.
    if !table.is_innodb() || table.partitioning.is_some() {
        return;
    }
    if !references.columns.is_empty() && references.columns.len() != columns.len() {
        let text = format!("{} columns refer to {}: each needs one.", columns.len(), references.columns.len());
        return refuse(text);
    }
    let children: Option<Vec<&Column>> = columns.iter().map(|name| table.column(&name.value)).collect();
    let Some(children) = children else {
        // ALTER TABLE says so itself.
        if let Some(missing) = columns.iter().find(|name| table.column(&name.value).is_none())
            && std::ptr::eq(own, table)
        {
            refuse(format!("The foreign key names the column `{}`, which does not exist.", missing.value));
        }
        return;
    };
    if let Some(text) = why_actions_invalid(references, &children, table) {
        return refuse(text);
    }
    if let Some(twice) = columns.iter().enumerate().find_map(|(index, name)| {
        columns[..index].iter().any(|other| same_name(&other.value, &name.value)).then_some(name)
    }) {
        return refuse(format!("The foreign key names `{}` twice.", twice.value));
    }
    // A dump may make the child first.
    let checked = scene.profile.foreign_key_checks;
    let parent_name = &references.table;
    let home = parent_name.database.as_ref().map(|database| database.value.as_str()).or(table.database.as_deref());
    let itself = parent_name.name.value == table.name && scene.same_database(home, table.database.as_deref());
    let shown = parent_name.qualified(scene.database);
    let parent = match scene.catalog.table(home.or(scene.database), &parent_name.name.value) {
        _ if itself => own,
        Lookup::Known(parent) => parent,
        _ if !checked && scene.table(parent_name).table().is_none() => return,
        Lookup::Absent => return refuse(format!("The foreign key refers to {shown}, which does not exist.")),
        Lookup::View | Lookup::Sequence => {
            return refuse(format!("The foreign key refers to {shown}, which is no table."));
        }
        Lookup::Unknown => return,
    };
    if !parent.is_fully_known() {
        return;
    }
    if table.temporary || parent.temporary {
        return refuse("Temporary tables take no part in foreign keys.".to_owned());
    }
    if !parent.is_innodb() {
        return refuse(format!(
            "The foreign key refers to {shown}, which is {} and not InnoDB.",
            parent.options.engine
        ));
    }
    if parent.partitioning.is_some() {
        return refuse(format!("The foreign key refers to {shown}, which has partitions."));
    }
    let named: Vec<&str> = match references.columns.as_slice() {
        [] => columns.iter().map(|column| column.value.as_str()).collect(),
        named => named.iter().map(|column| column.value.as_str()).collect(),
    };
    let mut parents = Vec::with_capacity(named.len());
    for name in named {
        match parent.column(name) {
            Some(column) => parents.push(column),
            None => {
                return refuse(format!("The foreign key refers to `{name}` of {shown}, and it has no such column."));
            }
        }
    }
    let sure = !table.charset_assumed && !parent.charset_assumed;
    for (child, parent) in children.iter().zip(&parents) {
        if let Some(why) = why_types_incompatible(&child.data_type, &parent.data_type, sure) {
            return refuse(format!(
                "`{}` is {} and refers to `{}` of {shown}, which is {}: {why}",
                child.name,
                described(&child.data_type),
                parent.name,
                described(&parent.data_type)
            ));
        }
    }
    let ids: Vec<ColumnId> = parents.iter().map(|column| column.id).collect();
    if !parent.keys.iter().any(|key| begins_with(&with_clustered_columns(key, parent), &ids)) {
        let list: Vec<String> = parents.iter().map(|column| format!("`{}`", column.name)).collect();
        let list = list.join(", ");
        refuse(format!("No key of {shown} begins with {list}. First: ALTER TABLE {shown} ADD KEY ({list})"));
    }
}

/// Whether a foreign key finds its rows by a key.
fn begins_with(key: &Key, columns: &[ColumnId]) -> bool {
    key.kind.is_ordinary()
        && !key.long_hash
        && key.parts.len() >= columns.len()
        && key.parts.iter().zip(columns).all(|(part, column)| part.column == *column && part.prefix.is_none())
}

/// A key as InnoDB stores it: the columns of the clustered key follow its own.
fn with_clustered_columns(key: &Key, table: &Table) -> Key {
    let is_missing = |part: &&KeyPart| !key.parts.iter().any(|own| own.column == part.column && own.prefix.is_none());
    let appended = table.clustered_key().into_iter().flat_map(|clustered| &clustered.parts).filter(is_missing);
    Key { parts: key.parts.iter().chain(appended).cloned().collect(), ..key.clone() }
}

/// What an action would write into columns that do not take it.
fn why_actions_invalid(references: &References, children: &[&Column], table: &Table) -> Option<String> {
    use ReferentialAction::{Cascade, SetDefault, SetNull};
    let (delete, update) = (references.on_delete, references.on_update);
    let nulls = delete == Some(SetNull) || update == Some(SetNull);
    if let Some(column) = children.iter().find(|column| nulls && !column.nullable) {
        return Some(format!("SET NULL would write NULL into `{}`, which is NOT NULL.", column.name));
    }
    let writes = matches!(delete, Some(SetNull | SetDefault)) || matches!(update, Some(Cascade | SetNull | SetDefault));
    if !writes {
        return None;
    }
    if let Some(column) = children.iter().find(|column| column.generated.is_some()) {
        return Some(format!("The foreign key would write into `{}`, which is computed.", column.name));
    }
    let written = |ids: &[ColumnId]| children.iter().find(|column| ids.contains(&column.id)).map(|column| &column.name);
    for column in &table.columns {
        if let Some(generated) = column.generated.as_ref().filter(|generated| generated.kind == GeneratedKind::Stored)
            && let Some(written) = written(&generated.columns)
        {
            return Some(format!(
                "The foreign key would write into `{written}`, from which the stored column `{}` is computed.",
                column.name
            ));
        }
    }
    table.checks.iter().find_map(|check| {
        let written = written(&check.columns)?;
        Some(format!("The foreign key would write into `{written}`, which the check `{}` reads.", check.name))
    })
}

/// How InnoDB keeps the values of a type: those of one class are compared.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stored {
    /// Bytes: also of decimals and times.
    Bytes,
    Text,
    /// By how many bytes they have, and whether there is no sign.
    Integer(u64, bool),
    Day,
    Float,
    Double,
    Other,
}

fn stored(data_type: &ColumnType) -> Stored {
    use BaseType as B;
    match &data_type.base {
        base if base.is_integer() => Stored::Integer(base.integer_bytes(), data_type.unsigned),
        B::Date => Stored::Day,
        B::Enum => Stored::Integer(data_type.member_bytes() as u64, true),
        B::Char | B::VarChar => Stored::Text,
        B::Binary | B::VarBinary | B::Decimal | B::DateTime | B::Timestamp | B::Time if !data_type.old_format => {
            Stored::Bytes
        }
        B::Float => Stored::Float,
        B::Double => Stored::Double,
        _ => Stored::Other,
    }
}

/// Why values of two types cannot be compared by a foreign key; `None` where they can, or where that is not known.
fn why_types_incompatible(child: &ColumnType, parent: &ColumnType, sure: bool) -> Option<&'static str> {
    if child.base.is_text_or_blob() || parent.base.is_text_or_blob() {
        return Some("no foreign key takes TEXT or BLOB.");
    }
    match (stored(child), stored(parent)) {
        (Stored::Other, _) | (_, Stored::Other) => None,
        (Stored::Text, Stored::Text) => {
            let charsets = child.collation.as_deref().zip(parent.collation.as_deref()).filter(|_| sure);
            charsets.filter(|(child, parent)| child != parent).map(|_| "the collations must be the same.")
        }
        (one, other) if one == other => None,
        (Stored::Integer(one, _), Stored::Integer(other, _)) if one == other => Some("both need a sign, or none."),
        _ => Some("the types must be the same."),
    }
}

/// A type, with what matters for comparison.
fn described(data_type: &ColumnType) -> String {
    let plain = if data_type.members.is_empty() { data_type.to_string() } else { data_type.base.name().to_owned() };
    match &data_type.collation {
        Some(collation) if data_type.base.has_charset() => format!("{plain} {collation}"),
        _ => plain,
    }
}

/// What a statement does to foreign keys that are there already.
struct ChangedTable<'a> {
    scene: &'a Scene<'a>,
    before: &'a Table,
    after: &'a Table,
    /// Those that the statement drops by name.
    dropped: Vec<&'a str>,
    /// The server copies the table, which its foreign keys do not follow everywhere.
    copies: bool,
}

/// What the foreign keys have against a change of their tables.
pub(super) fn check_existing_keys(
    scene: &Scene<'_>,
    applied: &Applied,
    operations: &[&Operation],
    found: &mut Vec<Refusal>,
) {
    let (Some(before), Some(after)) = (applied.before.as_deref(), applied.after.as_deref()) else { return };
    let children = scene.children(before);
    if !before.is_innodb() || before.foreign_keys.is_empty() && children.is_empty() {
        return;
    }
    let dropped = operations
        .iter()
        .filter_map(|operation| match operation {
            Operation::DropForeignKey { name, .. } | Operation::DropConstraint { name, .. } => {
                Some(name.value.as_str())
            }
            _ => None,
        })
        .collect();
    let judged = judge(scene.statement, scene.text, applied, scene.profile);
    let copies = judged.certain && judged.algorithm == Some(Algorithm::Copy);
    let change = ChangedTable { scene, before, after, dropped, copies };
    let moves = !after.is_innodb() || after.partitioning.is_some() && before.partitioning.is_none();
    if moves {
        let (table, key) = match (before.foreign_keys.first(), children.first()) {
            (Some(key), _) => (before, key),
            (None, Some(child)) => (child.table, child.key),
            (None, None) => return,
        };
        let child = Child { table, key };
        let what = if after.is_innodb() { "partitions" } else { "another engine" };
        let text = format!(
            "A table with foreign keys, or one that they refer to, gets no {what}. First, in a statement of its own: {}",
            child.drop_key_sql(scene)
        );
        found.push(Refusal::does_not_fit(None, text));
        return;
    }
    for key in before.foreign_keys.iter().filter(|key| !change.drops(key)) {
        let child = Child { table: before, key };
        found.extend(
            change.why_change_refused(&child, &key.columns, true).map(|text| Refusal::does_not_fit(None, text)),
        );
    }
    for child in &children {
        let own = scene.same_table(child.table, before);
        let ids: Option<Vec<ColumnId>> =
            child.key.parent_columns.iter().map(|name| Some(before.column(name)?.id)).collect();
        if let Some(ids) = ids.filter(|_| !own || !change.drops(child.key)) {
            found.extend(change.why_change_refused(child, &ids, false).map(|text| Refusal::does_not_fit(None, text)));
        }
    }
}

impl ChangedTable<'_> {
    fn drops(&self, key: &ForeignKey) -> bool {
        self.dropped.iter().any(|name| same_name(name, &key.name))
    }

    /// What a foreign key has against the change of its columns in this table, as the child or as the parent.
    fn why_change_refused(&self, child: &Child<'_>, ids: &[ColumnId], own: bool) -> Option<String> {
        let label = child.label(self.scene);
        let way = child.drop_key_sql(self.scene);
        let checked = self.scene.profile.foreign_key_checks;
        for id in ids {
            let old = self.before.column_by_id(*id)?;
            let Some(new) = self.after.column_by_id(*id) else {
                return Some(format!("`{}` belongs to the foreign key {label}. First: {way}", old.name));
            };
            let nulls = [child.key.on_delete, child.key.on_update].contains(&ReferentialAction::SetNull);
            if own && nulls && old.nullable && !new.nullable {
                return Some(format!(
                    "`{}` cannot be NOT NULL: the foreign key {label} sets it to NULL. First: {way}",
                    old.name
                ));
            }
            let redundant = self.before.options.row_format.as_deref() == Some("REDUNDANT");
            let refused = match compare(self.before, old, new, redundant) {
                TypeChange::Same => false,
                TypeChange::InEngine => Quirk::ForeignKeysKeepTypes.is_in(self.scene.profile.version),
                TypeChange::Stored => checked || Quirk::ForeignKeysKeepTypes.is_in(self.scene.profile.version),
            };
            if refused {
                return Some(format!(
                    "`{}` cannot get another type: the foreign key {label} compares it. First: {way}",
                    old.name
                ));
            }
            if self.copies && !same_name(&old.name, &new.name) {
                return Some(format!(
                    "`{}` belongs to the foreign key {label}, and cannot be renamed by a statement that copies the table. Rename it \
                     in a statement of its own.",
                    old.name
                ));
            }
        }
        let finds = |table: &Table| table.keys.iter().any(|key| begins_with(key, ids));
        let had = self.before.keys.iter().find(|key| begins_with(key, ids))?;
        // Where the table is not copied, the server does not check whether the primary key is still needed (measured).
        let missed = had.kind != KeyType::Primary || self.copies;
        (checked && missed && !finds(self.after))
            .then(|| format!("The foreign key {label} needs the key `{}`. First: {way}", had.name))
    }
}
