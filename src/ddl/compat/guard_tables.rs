//! Guards that need a table of their own, because two nodes may write at the same moment: what both write there meets in
//! certification, and one of them fails.

use super::rejected_writes::{Rejection, Writes};
use super::render::{qualified, type_of};
use super::signal::refusal;
use crate::consent::Risk;
use crate::ddl::ast::ReferentialAction;
use crate::ddl::handler::Handler;
use crate::ddl::model::{Column, ColumnId, ForeignKey, Key, KeyPart, Table};
use crate::server_error;
use crate::sql::{quote_name as quote, quote_text};

/// Declares a variable with the text of the statement that runs the trigger: nothing else shows a trigger IGNORE or ON DUPLICATE
/// KEY. Only a statement that would be rejected gets here, and where the text is missing or unclear, it still is.
const DECLARE_CLIENT_TEXT: &str = "DECLARE `guard text` LONGTEXT CHARACTER SET latin1 DEFAULT (SELECT CONVERT(info_binary USING latin1) \
                           FROM information_schema.processlist WHERE id = CONNECTION_ID());";

/// What may stand before the verb of a statement: comments, and SET STATEMENT .. FOR.
const PREAMBLE_REGEX: &str =
    "(?is)^([[:space:]]|/[*].*?[*]/|(-- |#).*?(?m:$)|SET[[:space:]]+STATEMENT.*?[[:<:]]FOR[[:>:]])*+";

/// What may stand between two words. An executable comment counts as its content.
const BLANKS_REGEX: &str = "([[:space:]]|/[*]M?![0-9]*|[*]/|/[*].*?[*]/|(-- |#).*?(?m:$))+";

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
    key: String,
    parts: Vec<GuardedColumn>,
    /// A second row of the same key is refused. `None` where every node does so by itself, and writers only have to notice
    /// each other.
    once: Option<Once>,
}

/// The table in which a key is kept unique.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Once {
    /// Its name, quoted.
    table: String,
    /// The columns that identify rows.
    identity: Vec<String>,
    /// The columns of each unique key that all nodes have. `None` where a trigger cannot look rows up by one of them.
    unique: Option<Vec<Vec<String>>>,
}

/// A foreign key that not every node has.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ParentGuard {
    parts: Vec<GuardedColumn>,
    /// The table with the foreign key.
    child: String,
    /// Its name alone.
    child_name: String,
    /// The parent's database, where it is another one, and its name.
    pub(crate) parent: (Option<String>, String),
    /// The same, quoted.
    quoted: String,
    parent_columns: Vec<String>,
    on_delete: ReferentialAction,
    on_update: ReferentialAction,
    /// The child's columns with ON UPDATE CURRENT_TIMESTAMP. A foreign key does not touch them.
    stamped: Vec<String>,
    /// The parent's trigger may delete and update rows of the child, as the foreign key would.
    pub(crate) may_cascade: bool,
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
pub(super) fn certification_guard(key: &Key, before: &Table, after: &Table) -> Option<KeyGuard> {
    if is_changed_by_parents(before) || is_changed_by_parents(after) {
        return None;
    }
    Some(KeyGuard { key: key.name.clone(), parts: parts(key, before, after, after)?, once: None })
}

/// What refuses a second row of a key that only changed nodes have. Each row that is written asks for others, so the nodes
/// without it need another key for that.
pub(super) fn uniqueness_guard(key: &Key, before: &Table, after: &Table) -> Option<KeyGuard> {
    if is_changed_by_parents(before) || is_changed_by_parents(after) || !is_indexed(before, key) {
        return None;
    }
    let alike = |part: &KeyPart| {
        let (old, new) = (before.column_by_id(part.column)?, after.column_by_id(part.column)?);
        (old.data_type == new.data_type).then_some(())
    };
    key.parts.iter().map(alike).collect::<Option<Vec<()>>>()?;
    let names = |key: &Key| -> Option<Vec<String>> {
        key.parts.iter().map(|part| Some(before.column_by_id(part.column)?.name.clone())).collect()
    };
    let identity = names(before.clustered_key()?)?;
    let plain = |old: &Key| parts(old, before, after, before).and_then(|_| names(old));
    let unique: Option<Vec<Vec<String>>> = before.keys.iter().filter(|old| old.kind.is_unique()).map(plain).collect();
    // The names are looked for in a text whose character set is not known.
    let unique = unique.filter(|_| identity.iter().all(|name| name.chars().all(|c| c.is_ascii_graphic() && c != '`')));
    let once = Once { table: qualified(before.database.as_deref(), &before.name), identity, unique };
    Some(KeyGuard { key: key.name.clone(), parts: parts(key, before, after, after)?, once: Some(once) })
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
pub(super) fn foreign_key_guard(key: &ForeignKey, before: &Table, after: &Table) -> Option<ParentGuard> {
    if !begins_with(before, &key.columns) || is_changed_by_parents(before) {
        return None;
    }
    let part = |id: &_| {
        let (old, new) = (before.column_by_id(*id)?, after.column_by_id(*id)?);
        (is_client_written(old, new) && old.data_type == new.data_type)
            .then(|| GuardedColumn { name: new.name.clone(), kind: type_of(new) })
    };
    let database = key.parent_database.clone().or_else(|| before.database.clone());
    let child = qualified(before.database.as_deref(), &before.name);
    let quoted = qualified(database.as_deref(), &key.parent_table);
    let stamped = before.columns.iter().filter(|column| column.on_update_now && !key.columns.contains(&column.id));
    // Such a one forbids the delete before the change and after it.
    let restricted =
        before.foreign_keys.iter().any(|old| old.parent_table == key.parent_table && old.columns == key.columns);
    Some(ParentGuard {
        parts: key.columns.iter().map(part).collect::<Option<_>>()?,
        on_delete: key.on_delete,
        on_update: key.on_update,
        stamped: stamped.map(|column| quote(&column.name)).collect(),
        // No trigger may write to its own table.
        may_cascade: child != quoted && !restricted,
        child,
        child_name: before.name.clone(),
        quoted,
        parent: (database, key.parent_table.clone()),
        parent_columns: key.parent_columns.clone(),
    })
}

/// `a = b AND ..` over the columns, with `left` and `right` before them.
fn column_comparisons_sql(parts: &[GuardedColumn], left: &str, equals: &str, right: &str) -> String {
    let pair = |part: &GuardedColumn| format!("{left}{0} {equals} {right}{0}", quote(&part.name));
    parts.iter().map(pair).collect::<Vec<_>>().join(" AND ")
}

fn list(parts: &[GuardedColumn], before: &str) -> String {
    parts.iter().map(|part| format!("{before}{}", quote(&part.name))).collect::<Vec<_>>().join(", ")
}

/// True where no column of the key is NULL: no key holds such a row to anything.
fn no_null_parts_sql(parts: &[GuardedColumn], row: &str) -> String {
    parts.iter().map(|part| format!("{row}.{} IS NOT NULL", quote(&part.name))).collect::<Vec<_>>().join(" AND ")
}

/// True of the row `guarded` that has the values of `row` in these columns.
fn same_row_sql(columns: &[String], row: &str) -> String {
    columns.iter().map(|column| format!("guarded.{0} = {row}.{0}", quote(column))).collect::<Vec<_>>().join(" AND ")
}

impl KeyGuard {
    /// The columns and keys of its table.
    pub(super) fn table_definition(&self) -> String {
        let columns: Vec<String> =
            self.parts.iter().map(|part| format!("{} {} NOT NULL", quote(&part.name), part.kind)).collect();
        format!("{}, `guard n` INT NOT NULL, PRIMARY KEY ({})", columns.join(", "), list(&self.parts, ""))
    }

    fn increment_count_sql(&self, table: &str, row: &str) -> String {
        format!(
            "INSERT INTO {table} VALUES ({}, 1) ON DUPLICATE KEY UPDATE `guard n` = `guard n` + 1;",
            list(&self.parts, &format!("{row}."))
        )
    }

    fn enter_new_key_sql(&self, table: &str) -> String {
        let count = self.increment_count_sql(table, "NEW");
        let Some(Once { table: own, identity, .. }) = &self.once else {
            return format!("IF {} THEN {count} END IF;", no_null_parts_sql(&self.parts, "NEW"));
        };
        format!(
            "IF {} THEN {count} IF (SELECT `guard n` FROM {table} WHERE {}) > 1 OR EXISTS (SELECT 1 FROM {own} guarded WHERE {} AND \
             NOT ({})) THEN {} END IF; END IF;",
            no_null_parts_sql(&self.parts, "NEW"),
            column_comparisons_sql(&self.parts, "", "=", "NEW."),
            column_comparisons_sql(&self.parts, "guarded.", "=", "NEW."),
            same_row_sql(identity, "NEW"),
            refusal("23000", server_error::DUP_ENTRY, &format!("Duplicate entry for key '{}'", self.key))
        )
    }

    fn leave_old_key_sql(&self, table: &str) -> String {
        if self.once.is_none() {
            return format!(
                "IF {} THEN {} END IF;",
                no_null_parts_sql(&self.parts, "OLD"),
                self.increment_count_sql(table, "OLD")
            );
        }
        // A row from before the triggers has none here. Writing one anyway makes other nodes apply this change first.
        format!(
            "IF {} THEN INSERT INTO {table} VALUES ({}, 0) ON DUPLICATE KEY UPDATE `guard n` = `guard n` - 1; END IF;",
            no_null_parts_sql(&self.parts, "OLD"),
            list(&self.parts, "OLD.")
        )
    }

    /// What is done before a row is written and changed, so that upserts and IGNORE work as if the node had the key: a duplicate
    /// gets the primary key of the row that it duplicates, and the server meets that row by itself.
    pub(super) fn before_trigger_bodies(&self, table: &str) -> Vec<String> {
        let Some(Once { table: own, identity, unique: Some(unique) }) = &self.once else { return Vec::new() };
        let duplicate =
            format!("FROM {own} guarded WHERE {}", column_comparisons_sql(&self.parts, "guarded.", "=", "NEW."));
        let redirect = |when: &str, duplicate: &str, allowed: &str| {
            let take = identity.iter().map(|column| {
                format!("NEW.{0} = (SELECT guarded.{0} {duplicate} LIMIT 1 LOCK IN SHARE MODE)", quote(column))
            });
            // The first look takes no lock: a gap lock before an insert would make deadlocks of inserts side by side. Writers
            // of one key then queue at its row in the guard's table, for the same reason.
            format!(
                "IF {when} THEN BEGIN DECLARE `guard met` INT; SELECT COUNT(*) INTO `guard met` {duplicate}; IF `guard met` THEN \
                 BEGIN {DECLARE_CLIENT_TEXT} IF {allowed} THEN INSERT INTO {table} VALUES ({}, 1) ON DUPLICATE KEY UPDATE `guard n` = \
                 `guard n`; IF EXISTS (SELECT 1 {duplicate} LOCK IN SHARE MODE) THEN SET {}; END IF; END IF; END; END IF; END; \
                 END IF;",
                list(&self.parts, "NEW."),
                take.collect::<Vec<_>>().join(", "),
            )
        };
        let lenient = quote_text(&format!("{PREAMBLE_REGEX}INSERT.*[[:<:]](IGNORE|DUPLICATE)[[:>:]]"));
        // VALUES() would give the other row's key. The process list cuts a text at 65,535 bytes.
        let reads_key =
            identity.iter().flat_map(|name| ["VALUES(", "VALUE(", "."].map(|head| format!("{head}{name})")));
        let reads_key = reads_key.map(|text| {
            format!(
                "LOCATE({}, REGEXP_REPLACE(`guard text`, '(?is)^.*?DUPLICATE|[[:space:]`\"]', '')) = 0",
                quote_text(&text)
            )
        });
        let not_upsert =
            format!("`guard text` NOT LIKE '%DUPLICATE%' OR {}", reads_key.collect::<Vec<_>>().join(" AND "));
        // A conflict in a key that all nodes have comes first.
        let free = unique
            .iter()
            .map(|key| format!("NOT EXISTS (SELECT 1 FROM {own} guarded WHERE {})", same_row_sql(key, "NEW")));
        let insert = format!("LENGTH(`guard text`) < 65000 AND `guard text` REGEXP {lenient} AND ({not_upsert})");
        let insert = format!("{insert} AND {}", free.collect::<Vec<_>>().join(" AND "));
        let update = format!(
            "`guard text` REGEXP {}",
            quote_text(&format!("{PREAMBLE_REGEX}UPDATE[[:space:]]+(LOW_PRIORITY[[:space:]]+)?IGNORE[[:>:]]"))
        );
        let whole = no_null_parts_sql(&self.parts, "NEW");
        let moved = format!("{whole} AND NOT ({})", column_comparisons_sql(&self.parts, "OLD.", "<=>", "NEW."));
        let other = format!("{duplicate} AND NOT ({})", same_row_sql(identity, "OLD"));
        vec![redirect(&whole, &duplicate, &insert), redirect(&moved, &other, &update)]
    }

    /// The valid statements that it rejects.
    pub(super) fn rejections(&self) -> Vec<Rejection> {
        let Some(once) = &self.once else { return Vec::new() };
        let of = |writes, what: &str| {
            Rejection::new(writes, format!("{what} that meets a duplicate of key `{}` (error 1062)", self.key))
        };
        let mut all = vec![of(Writes::Replacing, "a REPLACE")];
        if once.unique.is_some() {
            all.push(of(
                Writes::UpsertingKey(once.identity.clone()),
                "an upsert of over 64 kB, or with VALUES() of the primary key,",
            ));
        } else {
            all.extend([of(Writes::Upserting, "an upsert"), of(Writes::Ignoring, "an INSERT or UPDATE IGNORE")]);
        }
        all
    }

    /// What is done after a row is written, changed, and deleted.
    pub(super) fn after_trigger_bodies(&self, table: &str) -> [String; 3] {
        let (enter, leave) = (self.enter_new_key_sql(table), self.leave_old_key_sql(table));
        let moved = format!("NOT ({})", column_comparisons_sql(&self.parts, "OLD.", "<=>", "NEW."));
        let changed = match &self.once {
            // The trigger also runs for a row that UPDATE IGNORE has skipped (10.11.19).
            Some(Once { table: own, identity, .. }) => format!(
                "IF {moved} AND NOT EXISTS (SELECT 1 FROM {own} guarded WHERE {} AND {}) THEN {leave} {enter} END IF;",
                same_row_sql(identity, "OLD"),
                column_comparisons_sql(&self.parts, "guarded.", "<=>", "OLD.")
            ),
            None => format!("{leave} IF {moved} THEN {enter} END IF;"),
        };
        [enter, changed, leave]
    }
}

impl ParentGuard {
    /// The columns and keys of its table. No row stays in it: to write one asks for the parent as the foreign key would.
    pub(super) fn table_definition(&self) -> String {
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

    /// What is done after a row of the child is written and changed, and before it is deleted.
    pub(super) fn child_trigger_bodies(&self, table: &str) -> [String; 3] {
        let text = "Cannot add or update a child row: a foreign key constraint fails";
        let code = server_error::NO_REFERENCED_ROW_2;
        // Nodes that apply changes side by side must delete the child before its parent. They know that the two belong together
        // when the child's change touches the parent, too.
        let left = self.check_parent_sql(table, "OLD", Handler::HadNoParent);
        let entered =
            self.check_parent_sql(table, "NEW", Handler::FailInstead { code, signal: &refusal("23000", code, text) });
        let moved = format!("NOT ({})", column_comparisons_sql(&self.parts, "OLD.", "<=>", "NEW."));
        [entered.clone(), format!("IF {moved} THEN {left} {entered} END IF;"), left]
    }

    /// Asks for the parent of a row as the foreign key would. A row may be its own parent.
    fn check_parent_sql(&self, table: &str, row: &str, handler: Handler<'_>) -> String {
        let own = if self.is_self_referencing() {
            format!(" AND NOT ({})", self.is_own_parent_sql(row))
        } else {
            String::new()
        };
        format!(
            "IF {}{own} THEN BEGIN {handler} INSERT INTO {table} ({}) VALUES ({}); DELETE FROM {table} WHERE `guard n` = \
             LAST_INSERT_ID(); END; END IF;",
            no_null_parts_sql(&self.parts, row),
            list(&self.parts, ""),
            list(&self.parts, &format!("{row}."))
        )
    }

    fn is_self_referencing(&self) -> bool {
        self.child == self.quoted
    }

    /// Whether a row names itself as its parent.
    fn is_own_parent_sql(&self, row: &str) -> String {
        let both = self.parts.iter().zip(&self.parent_columns);
        let same = both.map(|(own, parent)| format!("{row}.{} <=> {row}.{}", quote(&own.name), quote(parent)));
        same.collect::<Vec<_>>().join(" AND ")
    }

    /// What is done before a row of the parent is changed, and deleted. The rows of now are asked, and not those that the
    /// transaction saw first.
    pub(super) fn parent_trigger_bodies(&self) -> [String; 2] {
        let both = self.parts.iter().zip(&self.parent_columns);
        let mut theirs: Vec<String> =
            both.map(|(own, parent)| format!("{} = OLD.{}", quote(&own.name), quote(parent))).collect();
        if self.is_self_referencing() {
            let itself = self.parent_columns.iter().map(|column| format!("{0} = OLD.{0}", quote(column)));
            theirs.push(format!("NOT ({})", itself.collect::<Vec<_>>().join(" AND ")));
        }
        let theirs = theirs.join(" AND ");
        let refused = refusal(
            "23000",
            server_error::ROW_IS_REFERENCED_2,
            "Cannot delete or update a parent row: a foreign key constraint fails",
        );
        let asked = |cascade: Option<String>| {
            // The children go first, in row events of their own, so that no node has anything left to cascade. With IGNORE the
            // parent might stay after all.
            let action = cascade.map_or(refused.clone(), |cascade| {
                let ignores = quote_text(&format!(
                    "{PREAMBLE_REGEX}DELETE({BLANKS_REGEX}(LOW_PRIORITY|QUICK))*{BLANKS_REGEX}IGNORE[[:>:]]"
                ));
                format!(
                    "BEGIN {DECLARE_CLIENT_TEXT} IF `guard text` NOT REGEXP {ignores} THEN {cascade} WHERE \
                     {theirs}; ELSE {refused} END IF; END;"
                )
            });
            // Without the checks a foreign key neither refuses nor cascades, and the row events tell the other nodes so.
            format!(
                "IF @@foreign_key_checks THEN BEGIN DECLARE `guard met` INT DEFAULT 0; {} \
                 SELECT 1 INTO `guard met` FROM {} WHERE {theirs} LIMIT 1 LOCK IN SHARE MODE; IF `guard met` THEN {action} END \
                 IF; END; END IF;",
                Handler::NoRow,
                self.child
            )
        };
        let same: Vec<String> =
            self.parent_columns.iter().map(|column| format!("OLD.{0} <=> NEW.{0}", quote(column))).collect();
        [format!("IF NOT ({}) THEN {} END IF;", same.join(" AND "), asked(None)), asked(self.cascade())]
    }

    /// What does to children what the foreign key would do when their parent is deleted, up to WHERE.
    fn cascade(&self) -> Option<String> {
        match self.on_delete {
            ReferentialAction::Cascade if self.may_cascade => Some(format!("DELETE FROM {}", self.child)),
            ReferentialAction::SetNull if self.may_cascade => {
                let nulls = self.parts.iter().map(|part| format!("{} = NULL", quote(&part.name)));
                let set: Vec<String> =
                    nulls.chain(self.stamped.iter().map(|name| format!("{name} = {name}"))).collect();
                Some(format!("UPDATE {} SET {}", self.child, set.join(", ")))
            }
            _ => None,
        }
    }

    /// The valid statements that it rejects.
    pub(super) fn rejections(&self) -> Vec<Rejection> {
        let acts = |action| matches!(action, ReferentialAction::Cascade | ReferentialAction::SetNull);
        let parent = &self.parent.1;
        let of_parent = |writes, text: String| Rejection {
            parent: Some(self.parent.clone()),
            promise: Some(Risk::ParentsUnchanged),
            ..Rejection::new(writes, text)
        };
        let orphan = format!("a write of a row without a parent in `{parent}`, also with IGNORE (error 1452)");
        let mut all = vec![Rejection::new(Writes::Ignoring, orphan)];
        if self.cascade().is_some() {
            let text = format!(
                "a DELETE of a row of `{parent}` with children that has IGNORE, or names their table (error 1451)"
            );
            all.push(of_parent(Writes::DeletingBeside(self.child_name.clone()), text));
        } else if acts(self.on_delete) {
            all.push(of_parent(
                Writes::Deleting,
                format!("a DELETE of a row of `{parent}` with children (error 1451)"),
            ));
        }
        if acts(self.on_update) {
            let text = format!("an UPDATE of the key of a row of `{parent}` with children (error 1451)");
            all.push(of_parent(Writes::Updating(self.parent_columns.clone()), text));
        }
        all
    }
}

/// A column that a trigger can name on every node, and whose value is the client's.
pub(super) fn is_client_written(old: &Column, new: &Column) -> bool {
    let given = |column: &Column| column.generated.is_none() && !column.auto_increment;
    old.name.eq_ignore_ascii_case(&new.name) && given(old) && given(new)
}
