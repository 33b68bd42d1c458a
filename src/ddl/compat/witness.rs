//! Guards that need a table of their own, because two nodes may write at the same moment: what both write there meets in
//! certification, and one of them fails.

use super::refusal::refusal;
use super::render::{qualified, type_of};
use crate::ddl::model::{Column, ColumnId, ForeignKey, Key, KeyPart, Table};
use crate::sql::quote_name as quote;

/// A column of a key.
#[derive(Clone, Debug, PartialEq, Eq)]
struct GuardedColumn {
    name: String,
    /// Its type, with character set and collation.
    kind: String,
}

/// A unique key that not every node has, or that nodes certify differently.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct KeyGuard {
    /// The key's name.
    key: String,
    parts: Vec<GuardedColumn>,
    /// A second row of the same key is refused: the table, and the columns that identify rows. `None` where every node does
    /// so by itself, and writers only have to notice each other.
    once: Option<(String, Vec<String>)>,
}

/// A foreign key that not every node has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ParentGuard {
    parts: Vec<GuardedColumn>,
    /// The table with the foreign key.
    child: String,
    /// The parent's database, where it is another one, and its name.
    pub(crate) parent: (Option<String>, String),
    /// The same, quoted.
    quoted: String,
    parent_columns: Vec<String>,
}

/// Rows that foreign keys change do not pass through triggers.
fn is_changed_by_parents(table: &Table) -> bool {
    table.foreign_keys.iter().any(ForeignKey::cascades)
}

/// The columns of a key, as long as a trigger can name them on every node. Their types are those of `of`.
fn parts(key: &Key, before: &Table, after: &Table, of: &Table) -> Option<Vec<GuardedColumn>> {
    let part = |part: &KeyPart| {
        let (old, new) = (before.column_by_id(part.column)?, after.column_by_id(part.column)?);
        let plain = part.prefix.is_none() && old.generated.is_none() && new.generated.is_none();
        let named = old.name.eq_ignore_ascii_case(&new.name);
        let column = of.column_by_id(part.column)?;
        let long = column.data_type.base.is_text_or_blob() || column.data_type.base.is_geometry();
        (plain && named && !long).then(|| GuardedColumn { name: column.name.clone(), kind: type_of(column) })
    };
    (key.without_overlaps.is_none() && !key.long_hash).then(|| key.parts.iter().map(part).collect())?
}

/// What makes the writers of a key notice each other although their nodes certify it differently.
pub(super) fn touch(key: &Key, before: &Table, after: &Table) -> Option<KeyGuard> {
    if is_changed_by_parents(before) || is_changed_by_parents(after) {
        return None;
    }
    Some(KeyGuard { key: key.name.clone(), parts: parts(key, before, after, after)?, once: None })
}

/// What refuses a second row of a key that only changed nodes have. Each row that is written asks for others, so the nodes
/// without it need another key for that.
pub(super) fn once(key: &Key, before: &Table, after: &Table) -> Option<KeyGuard> {
    if is_changed_by_parents(before) || is_changed_by_parents(after) || !is_indexed(before, key) {
        return None;
    }
    let alike = |part: &KeyPart| {
        let (old, new) = (before.column_by_id(part.column)?, after.column_by_id(part.column)?);
        (old.data_type == new.data_type).then_some(())
    };
    key.parts.iter().map(alike).collect::<Option<Vec<()>>>()?;
    let rows = before.clustered_key()?;
    let named = |part: &KeyPart| Some(quote(&before.column_by_id(part.column)?.name));
    let rows: Option<Vec<String>> = rows.parts.iter().map(named).collect();
    let table = qualified(before.database.as_deref(), &before.name);
    Some(KeyGuard { key: key.name.clone(), parts: parts(key, before, after, after)?, once: Some((table, rows?)) })
}

/// Whether a key of the table begins with all columns of `wanted`, in any order.
pub(super) fn is_indexed(table: &Table, wanted: &Key) -> bool {
    let columns: Vec<_> = wanted.parts.iter().map(|part| part.column).collect();
    begins_with(table, &columns)
}

fn begins_with(table: &Table, columns: &[ColumnId]) -> bool {
    table.keys.iter().any(|key| {
        let head = key.parts.get(..columns.len()).unwrap_or_default();
        key.kind.is_ordinary()
            && !key.long_hash
            && !head.is_empty()
            && head.iter().all(|part| part.prefix.is_none() && columns.contains(&part.column))
    })
}

/// What refuses rows without a parent where only changed nodes have the foreign key.
pub(super) fn parent(key: &ForeignKey, before: &Table, after: &Table) -> Option<ParentGuard> {
    if !begins_with(before, &key.columns) || is_changed_by_parents(before) {
        return None;
    }
    let part = |id: &_| {
        let (old, new) = (before.column_by_id(*id)?, after.column_by_id(*id)?);
        (is_written(old, new) && old.data_type == new.data_type)
            .then(|| GuardedColumn { name: new.name.clone(), kind: type_of(new) })
    };
    let database = key.parent_database.clone().or_else(|| before.database.clone());
    Some(ParentGuard {
        parts: key.columns.iter().map(part).collect::<Option<_>>()?,
        child: qualified(before.database.as_deref(), &before.name),
        quoted: qualified(database.as_deref(), &key.parent_table),
        parent: (database, key.parent_table.clone()),
        parent_columns: key.parent_columns.clone(),
    })
}

/// `a = b AND ..` over the columns, with `left` and `right` before them.
fn pairs(parts: &[GuardedColumn], left: &str, equals: &str, right: &str) -> String {
    let pair = |part: &GuardedColumn| format!("{left}{0} {equals} {right}{0}", quote(&part.name));
    parts.iter().map(pair).collect::<Vec<_>>().join(" AND ")
}

fn list(parts: &[GuardedColumn], before: &str) -> String {
    parts.iter().map(|part| format!("{before}{}", quote(&part.name))).collect::<Vec<_>>().join(", ")
}

/// True where no column of the key is NULL: no key holds such a row to anything.
fn is_whole(parts: &[GuardedColumn], row: &str) -> String {
    parts.iter().map(|part| format!("{row}.{} IS NOT NULL", quote(&part.name))).collect::<Vec<_>>().join(" AND ")
}

impl KeyGuard {
    /// The columns and keys of its table.
    pub(super) fn table(&self) -> String {
        let columns: Vec<String> =
            self.parts.iter().map(|part| format!("{} {} NOT NULL", quote(&part.name), part.kind)).collect();
        format!("{}, `guard n` INT NOT NULL, PRIMARY KEY ({})", columns.join(", "), list(&self.parts, ""))
    }

    fn count(&self, table: &str, row: &str) -> String {
        format!(
            "INSERT INTO {table} VALUES ({}, 1) ON DUPLICATE KEY UPDATE `guard n` = `guard n` + 1;",
            list(&self.parts, &format!("{row}."))
        )
    }

    fn enter(&self, table: &str) -> String {
        let count = self.count(table, "NEW");
        let Some((own, rows)) = &self.once else {
            return format!("IF {} THEN {count} END IF;", is_whole(&self.parts, "NEW"));
        };
        let same: Vec<String> = rows.iter().map(|column| format!("guarded.{column} = NEW.{column}")).collect();
        format!(
            "IF {} THEN {count} IF (SELECT `guard n` FROM {table} WHERE {}) > 1 OR EXISTS (SELECT 1 FROM {own} guarded WHERE {} AND \
             NOT ({})) THEN {} END IF; END IF;",
            is_whole(&self.parts, "NEW"),
            pairs(&self.parts, "", "=", "NEW."),
            pairs(&self.parts, "guarded.", "=", "NEW."),
            same.join(" AND "),
            refusal("23000", 1062, &format!("Duplicate entry for key '{}'", self.key))
        )
    }

    fn leave(&self, table: &str) -> String {
        if self.once.is_none() {
            return format!("IF {} THEN {} END IF;", is_whole(&self.parts, "OLD"), self.count(table, "OLD"));
        }
        // A row from before the triggers has none here. Writing one anyway makes other nodes apply this change first.
        format!(
            "IF {} THEN INSERT INTO {table} VALUES ({}, 0) ON DUPLICATE KEY UPDATE `guard n` = `guard n` - 1; END IF;",
            is_whole(&self.parts, "OLD"),
            list(&self.parts, "OLD.")
        )
    }

    /// What is done after a row is written, changed, and deleted.
    pub(super) fn after(&self, table: &str) -> [String; 3] {
        let (enter, leave) = (self.enter(table), self.leave(table));
        let moved = format!("NOT ({})", pairs(&self.parts, "OLD.", "<=>", "NEW."));
        let changed = match self.once {
            Some(_) => format!("IF {moved} THEN {leave} {enter} END IF;"),
            None => format!("{leave} IF {moved} THEN {enter} END IF;"),
        };
        [enter, changed, leave]
    }
}

impl ParentGuard {
    /// The columns and keys of its table. No row stays in it: to write one asks for the parent as the foreign key would.
    pub(super) fn table(&self) -> String {
        let columns: Vec<String> =
            self.parts.iter().map(|part| format!("{} {}", quote(&part.name), part.kind)).collect();
        let parents: Vec<String> = self.parent_columns.iter().map(|column| quote(column)).collect();
        let own = list(&self.parts, "");
        format!(
            "`guard n` BIGINT NOT NULL AUTO_INCREMENT PRIMARY KEY, {}, KEY ({own}), FOREIGN KEY ({own}) REFERENCES {} ({})",
            columns.join(", "),
            self.quoted,
            parents.join(", ")
        )
    }

    /// What is done before a row of the child is written, changed, and deleted.
    pub(super) fn child(&self, table: &str) -> [String; 3] {
        let text = "Cannot add or update a child row: a foreign key constraint fails";
        let refused = format!("EXIT HANDLER FOR 1452 {}", refusal("23000", 1452, text));
        // Nodes that apply changes side by side must delete the child before its parent. They know that the two belong together
        // when the child's change touches the parent, too.
        let left = self.ask(table, "OLD", "EXIT HANDLER FOR 1452 BEGIN END;");
        let entered = self.ask(table, "NEW", &refused);
        let moved = format!("NOT ({})", pairs(&self.parts, "OLD.", "<=>", "NEW."));
        [entered.clone(), format!("IF {moved} THEN {left} {entered} END IF;"), left]
    }

    /// Asks for the parent of a row as the foreign key would. A row may be its own parent.
    fn ask(&self, table: &str, row: &str, handler: &str) -> String {
        let own = if self.is_of_itself() { format!(" AND NOT ({})", self.is_its_own(row)) } else { String::new() };
        format!(
            "IF {}{own} THEN BEGIN DECLARE {handler} INSERT INTO {table} ({}) VALUES ({}); DELETE FROM {table} WHERE `guard n` = \
             LAST_INSERT_ID(); END; END IF;",
            is_whole(&self.parts, row),
            list(&self.parts, ""),
            list(&self.parts, &format!("{row}."))
        )
    }

    fn is_of_itself(&self) -> bool {
        self.child == self.quoted
    }

    /// Whether a row names itself as its parent.
    fn is_its_own(&self, row: &str) -> String {
        let both = self.parts.iter().zip(&self.parent_columns);
        let same = both.map(|(own, parent)| format!("{row}.{} <=> {row}.{}", quote(&own.name), quote(parent)));
        same.collect::<Vec<_>>().join(" AND ")
    }

    /// What is done before a row of the parent is changed, and deleted. The rows of now are asked, and not those that the
    /// transaction saw first.
    pub(super) fn parent(&self) -> [String; 2] {
        let both = self.parts.iter().zip(&self.parent_columns);
        let mut theirs: Vec<String> =
            both.map(|(own, parent)| format!("{} = OLD.{}", quote(&own.name), quote(parent))).collect();
        if self.is_of_itself() {
            let itself = self.parent_columns.iter().map(|column| format!("{0} = OLD.{0}", quote(column)));
            theirs.push(format!("NOT ({})", itself.collect::<Vec<_>>().join(" AND ")));
        }
        let text = "Cannot delete or update a parent row: a foreign key constraint fails";
        let asked = format!(
            "BEGIN DECLARE found INT DEFAULT 0; DECLARE CONTINUE HANDLER FOR NOT FOUND BEGIN END; SELECT 1 INTO found FROM {} WHERE {} \
             LIMIT 1 LOCK IN SHARE MODE; IF found THEN {} END IF; END;",
            self.child,
            theirs.join(" AND "),
            refusal("23000", 1451, text)
        );
        let same: Vec<String> =
            self.parent_columns.iter().map(|column| format!("OLD.{0} <=> NEW.{0}", quote(column))).collect();
        [format!("IF NOT ({}) THEN {asked} END IF;", same.join(" AND ")), asked]
    }
}

/// A column that a trigger can name on every node, and whose value is the client's.
pub(super) fn is_written(old: &Column, new: &Column) -> bool {
    let given = |column: &Column| column.generated.is_none() && !column.auto_increment;
    old.name.eq_ignore_ascii_case(&new.name) && given(old) && given(new)
}
