//! The foreign keys of shadow tables. A cascade fires no trigger, so a shadow table needs the same keys to stay equal to its table.

use serde::{Deserialize, Serialize};

use super::{TableChange, short_digest};
use crate::ddl::ast::{KeyType, ReferentialAction};
use crate::ddl::model::{ColumnId, ForeignKey, Key, Table, same_name};
use crate::plan::facts::TableName;
use crate::plan::row_checks::late_check_where;
use crate::plan::{LateCheck, Values};
use crate::sql::quote_name;

/// A foreign key, with all that is needed to make it again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Link {
    pub child: TableName,
    pub name: String,
    pub columns: Vec<String>,
    pub parent: TableName,
    pub parent_columns: Vec<String>,
    /// The action on a delete of the parent, such as `CASCADE`; `None` for RESTRICT, which the server does not print.
    pub on_delete: Option<String>,
    pub on_update: Option<String>,
}

/// When a foreign key has a temporary name. A database cannot hold two keys of one name, and one statement cannot drop a key and
/// add it again under the same name, so each stage has a name of its own.
#[derive(Clone, Copy, Debug)]
pub enum KeyStage {
    /// The shadow table's own key, while its rows are copied.
    Backfill = 1,
    /// Pointing at a shadow table, from just before the swap.
    Swap = 2,
    /// On the original table, from just before the swap.
    Retired = 3,
    /// A new cascading key, added to the original table too before the mirror triggers start.
    Early = 4,
    /// On the original table, while it is kept for a swap back.
    OldTable = 5,
    /// As `Retired`, for a key that cascades on delete and has restricted only updates.
    RetiredOnUpdate = 6,
}

/// How the temporary names of foreign keys are made.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum KeyNames {
    /// From a digest of the name. Only stored runs and kept tables have such keys.
    #[default]
    Digests,
    /// The name with a suffix. InnoDB follows the keys to a parent in the order of their names, and a DELETE that
    /// cascades may be valid in that order only. `!` sorts before letters, digits and `_`, so a key keeps its place.
    InOrder,
}

impl KeyNames {
    /// What every temporary name contains.
    pub(crate) const fn marker(self) -> &'static str {
        match self {
            Self::Digests => "galera_schema_key_",
            Self::InOrder => "!galera_",
        }
    }

    /// A key under its temporary name.
    pub(crate) fn with_temporary_name(self, stage: KeyStage, link: &Link) -> Link {
        const LONGEST_NAME: usize = 64;
        let suffix = format!("{}{}", self.marker(), stage as u8);
        let digest = short_digest(&format!("{} {}", link.child, link.name.to_lowercase()));
        let room = LONGEST_NAME - suffix.len();
        let name = match self {
            Self::Digests => format!("{suffix}_{digest}"),
            Self::InOrder if link.name.chars().count() <= room => format!("{}{suffix}", link.name),
            Self::InOrder => link.name.chars().take(room - digest.len()).collect::<String>() + &digest + &suffix,
        };
        Link { name, ..link.clone() }
    }
}

/// A foreign key of a table that is swapped.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShadowLink {
    #[serde(flatten)]
    pub link: Link,
    /// The shadow table gets the key only after the backfill: it only restricts, or refers to its own table by columns that change.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub after_backfill: bool,
}

impl Link {
    /// The foreign keys of `table`, which is called `child`.
    pub(crate) fn all_of(child: &TableName, table: &Table) -> Vec<Self> {
        table.foreign_keys.iter().map(|key| Self::of(child, table, key)).collect()
    }

    fn of(child: &TableName, table: &Table, key: &ForeignKey) -> Self {
        let action = |action: ReferentialAction| match action {
            ReferentialAction::Restrict | ReferentialAction::SetDefault => None,
            ReferentialAction::Cascade => Some("CASCADE".to_owned()),
            ReferentialAction::SetNull => Some("SET NULL".to_owned()),
            ReferentialAction::NoAction => Some("NO ACTION".to_owned()),
        };
        Self {
            child: child.clone(),
            name: key.name.clone(),
            columns: key.columns.iter().filter_map(|id| Some(table.column_by_id(*id)?.name.clone())).collect(),
            parent: parent_of(child, key),
            parent_columns: key.parent_columns.clone(),
            on_delete: action(key.on_delete),
            on_update: action(key.on_update),
        }
    }

    pub(crate) fn has_temporary_name(&self) -> bool {
        [KeyNames::Digests, KeyNames::InOrder].iter().any(|names| self.name.contains(names.marker()))
    }

    /// The application's key for which this temporary one stands. `None` if a copy has only added it.
    pub(crate) fn original(&self) -> Option<Self> {
        let (name, stage) = self.name.rsplit_once(KeyNames::InOrder.marker())?;
        let is_at = |it: KeyStage| stage.parse() == Ok(it as u8);
        let on_delete = if is_at(KeyStage::Retired) { None } else { self.on_delete.clone() };
        let on_update = if is_at(KeyStage::RetiredOnUpdate) { None } else { self.on_update.clone() };
        (!is_at(KeyStage::Early)).then(|| Self { name: name.to_owned(), on_delete, on_update, ..self.clone() })
    }

    /// The key that replaces this one on the original table just before the swap, so that its stale rows cannot block a write to a
    /// parent afterwards. Its one cascade, which must last until the swap, also takes the place of its RESTRICT. `None`: the key
    /// has no cascade, and is just dropped.
    pub(crate) fn replacement_on_old_table(&self, names: KeyNames) -> Option<Self> {
        let cascades = |action: &Option<String>| matches!(action.as_deref(), Some("CASCADE" | "SET NULL"));
        if cascades(&self.on_delete) {
            let renamed = names.with_temporary_name(KeyStage::RetiredOnUpdate, self);
            return Some(Self { on_update: self.on_delete.clone(), ..renamed });
        }
        cascades(&self.on_update)
            .then(|| Self { on_delete: self.on_update.clone(), ..names.with_temporary_name(KeyStage::Retired, self) })
    }

    /// For a key to its own table that `shadow` got only after its backfill: the statement that makes up for the cascades that the
    /// shadow table has missed. Those have left orphans. A cascade on update needs none, as InnoDB restricts it within one table.
    pub(crate) fn missed_cascades_repair(&self, shadow: &TableName) -> Option<String> {
        let each = |text: &dyn Fn(String, String) -> String, between: &str| {
            let pairs = self.columns.iter().zip(&self.parent_columns);
            pairs.map(|(own, parent)| text(quote_name(own), quote_name(parent))).collect::<Vec<_>>().join(between)
        };
        let shadow = shadow.quoted();
        let change = match self.on_delete.as_deref()? {
            "CASCADE" => format!("DELETE FROM {shadow}"),
            "SET NULL" => format!("UPDATE {shadow} SET {}", each(&|own, _| format!("{own} = NULL"), ", ")),
            _ => return None,
        };
        // The cursor reads without locks, and each change locks only the children of one parent.
        Some(format!(
            "BEGIN NOT ATOMIC FOR orphan IN (SELECT DISTINCT {} FROM {shadow} AS c WHERE {} AND NOT EXISTS (SELECT 1 FROM {shadow} \
             AS p WHERE {})) DO {change} WHERE {}; END FOR; END",
            each(&|own, _| format!("c.{own}"), ", "),
            each(&|own, _| format!("c.{own} IS NOT NULL"), " AND "),
            each(&|own, parent| format!("p.{parent} = c.{own}"), " AND "),
            each(&|own, _| format!("{own} = orphan.{own}"), " AND "),
        ))
    }

    /// The clause of ALTER TABLE that adds the key.
    pub(crate) fn clause(&self) -> String {
        let list = |names: &[String]| names.iter().map(|name| quote_name(name)).collect::<Vec<_>>().join(", ");
        let (name, columns, parent) = (quote_name(&self.name), list(&self.columns), self.parent.quoted());
        let actions = [("DELETE", &self.on_delete), ("UPDATE", &self.on_update)];
        let action = |(event, action): (&str, &Option<String>)| Some(format!(" ON {event} {}", action.as_ref()?));
        let (parent_columns, actions) =
            (list(&self.parent_columns), String::from_iter(actions.into_iter().filter_map(action)));
        format!("ADD CONSTRAINT {name} FOREIGN KEY ({columns}) REFERENCES {parent} ({parent_columns}){actions}")
    }
}

pub(crate) fn parent_of(child: &TableName, key: &ForeignKey) -> TableName {
    TableName::new(key.parent_database.as_ref().unwrap_or(&child.database), &key.parent_table)
}

/// Whether two foreign keys of a table tie the same columns to the same parent, whatever their names and actions.
pub(in crate::plan) fn joins_alike(child: &TableName, one: &ForeignKey, other: &ForeignKey) -> bool {
    one.columns == other.columns && parent_of(child, one) == parent_of(child, other)
}

/// What a key does to the child's rows on a delete and on an update of the parent.
fn cascades(key: &ForeignKey) -> [Option<ReferentialAction>; 2] {
    let changes_rows = |action: &_| matches!(action, ReferentialAction::Cascade | ReferentialAction::SetNull);
    [key.on_delete, key.on_update].map(|action| Some(action).filter(changes_rows))
}

/// The foreign keys that forbid the delete of a parent or a change of its key, and that the change keeps or replaces. One that will
/// cascade does so already.
pub(super) fn restricting_links(table: &TableName, Values { before, after }: Values<'_>) -> Vec<Link> {
    // The server allows no ON UPDATE CASCADE on a column that an expression reads.
    let computed = before.columns.iter().filter_map(|column| column.generated.as_ref()).flat_map(|it| &it.columns);
    let read = Vec::from_iter(computed.chain(before.checks.iter().flat_map(|check| &check.columns)));
    let restricts = |key: &&ForeignKey| match cascades(key) {
        [None, _] => true,
        [Some(_), None] => parent_of(table, key) != *table && !key.columns.iter().any(|id| read.contains(&id)),
        [Some(_), Some(_)] => false,
    };
    let stays = |key: &&ForeignKey| after.foreign_keys.iter().any(|it| joins_alike(table, key, it));
    before.foreign_keys.iter().filter(restricts).filter(stays).map(|key| Link::of(table, before, key)).collect()
}

/// Whether `key` cascades, and `other` has no matching key that does the same or restricts. The two tables would then diverge.
fn cascades_alone(table: &TableName, key: &ForeignKey, other: &Table) -> bool {
    let agrees = |it: &ForeignKey| {
        cascades(key).into_iter().zip(cascades(it)).all(|(one, other)| one.zip(other).is_none_or(|(a, b)| a == b))
    };
    key.cascades() && !other.foreign_keys.iter().any(|it| joins_alike(table, key, it) && agrees(it))
}

/// The parents from which a change lets rows cascade into its table for the first time.
pub(in crate::plan) fn newly_cascading_parents(
    table: &TableName,
    Values { before, after }: Values<'_>,
) -> Vec<TableName> {
    let new = after.foreign_keys.iter().filter(|key| cascades_alone(table, key, before));
    new.map(|key| parent_of(table, key)).collect()
}

/// The new foreign keys that cascade. The original table gets them too, from the start, so that both tables change alike.
pub(super) fn new_cascading_links(
    table: &TableName,
    Values { before, after }: Values<'_>,
) -> Result<Vec<Link>, String> {
    let is_kept = |id: &ColumnId| {
        before.column_by_id(*id).zip(after.column_by_id(*id)).is_some_and(|(old, new)| old.data_type == new.data_type)
    };
    let link = |key: &ForeignKey| {
        let leads = |index: &Key| {
            let whole = index.parts.iter().take_while(|part| part.prefix.is_none()).map(|part| part.column);
            index.kind != KeyType::Fulltext
                && !index.long_hash
                && whole.take(key.columns.len()).eq(key.columns.iter().copied())
        };
        let fits = key.columns.iter().all(is_kept) && before.keys.iter().any(leads);
        match fits && parent_of(table, key) != *table {
            true => Ok(KeyNames::InOrder.with_temporary_name(KeyStage::Early, &Link::of(table, before, key))),
            false => Err(format!(
                "The foreign key `{}` would cascade in only one of the two tables. Add its columns and an index on them in a \
                 migration of their own.",
                key.name
            )),
        }
    };
    after.foreign_keys.iter().filter(|key| cascades_alone(table, key, before)).map(link).collect()
}

/// Checks that writes to the parents change the old and the new table alike, and cannot fail on the old one alone. Such writes fire
/// no trigger of the table, so nothing would notice. The error is a sentence on why the old table cannot be kept.
pub(super) fn check_cascades_alike(
    table: &TableName,
    Values { before, after }: Values<'_>,
    together: &[&TableName],
) -> Result<(), String> {
    let lacks = |other: &Table, key: &ForeignKey| {
        !other.foreign_keys.iter().any(|it| joins_alike(table, key, it) && cascades(key) == cascades(it))
    };
    let is_retyped = |id: &ColumnId| {
        before.column_by_id(*id).map(|old| &old.data_type) != after.column_by_id(*id).map(|new| &new.data_type)
    };
    let may_overflow = |key: &ForeignKey| {
        cascades(key)[1].is_some() && key.columns.iter().any(is_retyped) && !together.contains(&&parent_of(table, key))
    };
    let old = before.foreign_keys.iter().filter(|key| lacks(after, key) || may_overflow(key));
    let new = after.foreign_keys.iter().filter(|key| key.cascades() && lacks(before, key));
    match old.chain(new).next() {
        Some(key) => Err(format!("The foreign key `{}` does not act alike on the old and the new table.", key.name)),
        None => Ok(()),
    }
}

/// The names of the new foreign keys to other tables whose implicit indexes come last in the table's definition.
///
/// A later CREATE INDEX on the same columns replaces such an index, but only if its foreign key was never renamed.
pub(super) fn with_implicit_index(table: &TableName, Values { before, after }: Values<'_>) -> Vec<String> {
    let is_of_new_key = |index: &&Key| {
        let key = after.foreign_key(&index.name).filter(|key| before.foreign_key(&key.name).is_none());
        index.generated_for_fk && key.is_some_and(|key| parent_of(table, key) != *table)
    };
    let last = after.keys.iter().rev().filter(|index| index.kind == KeyType::Index).take_while(is_of_new_key);
    let mut names: Vec<String> = last.map(|index| index.name.clone()).collect();
    names.reverse();
    names
}

/// The original table's foreign key that does all the work of `key` until the swap, because both only restrict.
///
/// With a key of its own, each chunk would put its parents into its write set, and lose against every client that
/// updates one of them.
fn enforced_by_original<'t>(table: &TableName, key: &ForeignKey, values: Values<'t>) -> Option<&'t ForeignKey> {
    let Values { before, after } = values;
    let compares_alike = |id: &ColumnId| {
        let Some((old, new)) = before.column_by_id(*id).zip(after.column_by_id(*id)) else { return false };
        let are_integers = old.data_type.base.is_integer() && new.data_type.base.is_integer();
        (old.data_type == new.data_type || are_integers) && old.generated == new.generated
    };
    if key.cascades() || parent_of(table, key) == *table || !key.columns.iter().all(compares_alike) {
        return None;
    }
    let old = before.foreign_key(&key.name)?;
    (joins_alike(table, key, old) && old.parent_columns == key.parent_columns && !old.cascades()).then_some(old)
}

/// The row checks for old orphans, which ALTER TABLE would refuse to copy. Where foreign keys are not `checked`, they
/// stay under a key of [`enforced_by_original`]. A key that cascades must be in force during the backfill.
pub(super) fn orphan_checks(table: &TableName, values: Values<'_>, checked: bool) -> Vec<LateCheck> {
    let mut checks = Vec::new();
    for new in &values.after.foreign_keys {
        let Some(key) = values.before.foreign_key(&new.name).filter(|old| joins_alike(table, new, old)) else {
            continue;
        };
        if !checked && enforced_by_original(table, new, values).is_some() {
            continue;
        }
        let link = Link::of(table, values.before, key);
        let (mut are_set, mut join) = (Vec::new(), Vec::new());
        for (own, parent) in link.columns.iter().zip(&link.parent_columns) {
            let own = format!("{}.{}", table.quoted(), quote_name(own));
            are_set.push(format!("{own} IS NOT NULL"));
            join.push(format!("galera_parent.{} = {own}", quote_name(parent)));
        }
        let (are_set, join, parent) = (are_set.join(" AND "), join.join(" AND "), link.parent.quoted());
        let condition = format!("{are_set} AND NOT EXISTS (SELECT 1 FROM {parent} AS galera_parent WHERE {join})");
        let what = format!("rows without a parent by the foreign key `{}`", link.name);
        checks.push(late_check_where(values.before, &link.columns[0], what, &condition));
    }
    checks
}

/// The foreign keys of a table's shadow. `together` are all tables of the swap.
pub(super) fn shadow_links(
    table: &TableName,
    values: Values<'_>,
    together: &[&TableName],
) -> Result<Vec<ShadowLink>, String> {
    let Values { before, after } = values;
    let is_in = |key: &ForeignKey, other: &Table| other.foreign_keys.iter().any(|it| joins_alike(table, key, it));
    if let Some(key) = before.foreign_keys.iter().find(|key| cascades_alone(table, key, after)) {
        return Err(format!(
            "The foreign key `{}` would cascade in only one of the two tables. Drop it in a migration of its own.",
            key.name
        ));
    }
    let is_unchanged = |name: &String| {
        let old = after.column(name).and_then(|new| Some((before.column_by_id(new.id)?, new)));
        old.is_some_and(|(old, new)| same_name(&old.name, &new.name) && old.data_type == new.data_type)
    };
    let link = |key: &ForeignKey| {
        let link = Link::of(table, after, key);
        // Until it is full, the shadow table finds the parents of its own rows in the original table, which needs equal types.
        // A key that only restricts is left to the original: a cascade reaches that first, and the shadow rows would block it.
        let restricts_as_before = before.foreign_keys.iter().any(|old| {
            joins_alike(table, key, old)
                && old.parent_columns == key.parent_columns
                && cascades(old)[0].or(cascades(key)[0]).is_none()
        });
        let after_backfill =
            link.parent == *table && (restricts_as_before || !link.parent_columns.iter().all(is_unchanged));
        if after_backfill && !is_in(key, before) {
            return Err(format!("The new foreign key `{}` refers to its own table, whose key changes.", key.name));
        }
        let is_new = key.columns.iter().any(|id| before.column_by_id(*id).is_none());
        if is_new && link.parent != *table && together.contains(&&link.parent) {
            return Err(format!("The foreign key `{}` is on a new column, and its parent changes too.", key.name));
        }
        Ok(ShadowLink { link, after_backfill: after_backfill || enforced_by_original(table, key, values).is_some() })
    };
    after.foreign_keys.iter().map(link).collect()
}

/// Sorts the tables so that each stands after its parents. A child's rows can be copied only when those of its parents are there.
pub(super) fn parents_first(mut waiting: Vec<TableChange<'_>>) -> Result<Vec<TableChange<'_>>, String> {
    let mut sorted = Vec::new();
    while !waiting.is_empty() {
        let waits = |change: &TableChange<'_>| {
            let keys = change.values.before.foreign_keys.iter().chain(&change.values.after.foreign_keys);
            let mut parents = keys.map(|key| parent_of(change.table, key)).filter(|parent| parent != change.table);
            parents.any(|parent| waiting.iter().any(|other| *other.table == parent))
        };
        let next = waiting.iter().position(|change| !waits(change));
        sorted.push(waiting.remove(next.ok_or("The foreign keys of the tables form a circle.")?));
    }
    Ok(sorted)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::tests::TableChange;

    #[test]
    fn a_temporary_name_keeps_its_place_and_fits() {
        let long = "ü".repeat(63);
        let names =
            ["Fk", "fk", "fk0", "fk_a", "t_ibfk_1", "t_ibfk_10", "t_ibfk_2", &format!("x{long}"), &format!("y{long}")];
        let temporary = names.map(|name| {
            let link = Link {
                child: TableName::new("d", "t"),
                name: name.to_owned(),
                columns: Vec::new(),
                parent: TableName::new("d", "p"),
                parent_columns: Vec::new(),
                on_delete: None,
                on_update: None,
            };
            KeyNames::InOrder.with_temporary_name(KeyStage::Swap, &link).name
        });
        for (at, name) in temporary.iter().enumerate() {
            let mut mixed = names;
            mixed[at] = name;
            assert!(mixed.is_sorted() && name.chars().count() <= 64, "{mixed:?}");
        }
    }

    /// A change of the foreign key `f`: `old` and `new` are what follows its FOREIGN KEY, or empty where there is none.
    fn key_change(old: &str, clauses: &str, new: &str) -> TableChange {
        let (mut columns, mut clauses) = (
            "id INT PRIMARY KEY, a INT, b INT, bare INT, u INT UNIQUE, KEY (a), KEY (b)".to_owned(),
            clauses.to_owned(),
        );
        if !old.is_empty() {
            columns += &format!(", CONSTRAINT f FOREIGN KEY {old}");
            clauses.insert_str(0, "DROP FOREIGN KEY f; ");
        }
        if !new.is_empty() {
            clauses += &format!("; ADD CONSTRAINT f FOREIGN KEY {new}");
        }
        TableChange::new(&columns, &clauses)
    }

    fn table() -> TableName {
        TableName::new("app", "t")
    }

    const RESTRICT: &str = "(a) REFERENCES p (id)";
    const CASCADE: &str = "(a) REFERENCES p (id) ON DELETE CASCADE";
    const OWN: &str = "(a) REFERENCES t (id)";
    const OWN_CASCADE: &str = "(a) REFERENCES t (id) ON DELETE CASCADE";

    #[test]
    fn a_key_waits_for_the_backfill_only_where_the_original_enforces_it() {
        for (old, clauses, new, waits) in [
            (RESTRICT, "FORCE", RESTRICT, true),
            (RESTRICT, "FORCE", CASCADE, false),
            (CASCADE, "FORCE", RESTRICT, false),
            (CASCADE, "FORCE", CASCADE, false),
            (RESTRICT, "FORCE", "(b) REFERENCES p (id)", false),
            (RESTRICT, "FORCE", "(a) REFERENCES q (id)", false),
            (RESTRICT, "FORCE", "(a) REFERENCES p (code)", false),
            ("", "FORCE", RESTRICT, false),
            (OWN, "FORCE", OWN, true),
            (OWN, "FORCE", "(a) REFERENCES t (u)", false),
            (OWN_CASCADE, "FORCE", OWN_CASCADE, false),
            (OWN_CASCADE, "MODIFY id BIGINT, MODIFY a BIGINT", OWN_CASCADE, true),
        ] {
            let links = shadow_links(&table(), key_change(old, clauses, new).values(), &[]).unwrap();
            assert_eq!(links[0].after_backfill, waits, "{old}; {clauses}; {new}");
        }
    }

    #[test]
    fn a_cascade_in_only_one_table_is_refused() {
        for new in ["", "(a) REFERENCES p (id) ON DELETE SET NULL", "(b) REFERENCES p (id) ON DELETE CASCADE"] {
            let refusal = shadow_links(&table(), key_change(CASCADE, "FORCE", new).values(), &[]).unwrap_err();
            assert!(refusal.contains("would cascade in only one"), "{new}: {refusal}");
        }
    }

    #[test]
    fn the_original_gets_a_new_cascade_if_it_has_the_column_and_an_index() {
        for (clauses, new, keys) in [
            ("FORCE", CASCADE, Some(1)),
            ("FORCE", RESTRICT, Some(0)),
            ("FORCE", "(bare) REFERENCES p (id) ON DELETE CASCADE", None),
            ("ADD n INT", "(n) REFERENCES p (id) ON DELETE CASCADE", None),
            ("FORCE", OWN_CASCADE, None),
        ] {
            assert_eq!(
                new_cascading_links(&table(), key_change("", clauses, new).values()).ok().map(|links| links.len()),
                keys,
                "{new}"
            );
        }
    }

    #[test]
    fn an_old_table_stays_in_step_if_its_keys_act_alike() {
        let (moves, widen) = ("(a) REFERENCES t (id) ON UPDATE CASCADE", "MODIFY id BIGINT, MODIFY a BIGINT");
        for (old, clauses, new, stays) in [
            (CASCADE, "FORCE", CASCADE, true),
            ("", "FORCE", RESTRICT, true),
            ("", "FORCE", CASCADE, false),
            (RESTRICT, "FORCE", "", false),
            (CASCADE, "FORCE", RESTRICT, false),
            (OWN, widen, OWN, true),
            (moves, "FORCE", moves, true),
            (moves, widen, moves, false),
        ] {
            assert_eq!(
                check_cascades_alike(&table(), key_change(old, clauses, new).values(), &[]).is_ok(),
                stays,
                "{old}; {clauses}; {new}"
            );
        }
        assert_eq!(check_cascades_alike(&table(), key_change(moves, widen, moves).values(), &[&table()]), Ok(()));
    }

    #[test]
    fn old_orphans_may_stay_only_under_an_unchecked_key_that_restricts() {
        for (key, checked, checks) in [(RESTRICT, true, 1), (RESTRICT, false, 0), (CASCADE, false, 1), (OWN, false, 1)]
        {
            assert_eq!(orphan_checks(&table(), key_change(key, "FORCE", key).values(), checked).len(), checks, "{key}");
        }
    }

    #[test]
    fn only_a_new_key_to_another_table_brings_an_implicit_index() {
        for (new, count) in [("(bare) REFERENCES p (id)", 1), ("(bare) REFERENCES t (id)", 0), (RESTRICT, 0)] {
            assert_eq!(with_implicit_index(&table(), key_change("", "FORCE", new).values()).len(), count, "{new}");
        }
    }
}
