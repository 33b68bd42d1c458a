//! The rollback of a statement that was run.

mod partitions;

use serde::{Deserialize, Serialize};

use super::inverse::{Inverse, SIMPLE_OPTIONS, has_own_period};
use super::render::qualified;
use crate::ddl::ast::{Body, Kind, ObjectName, Operation, PartitionOp, Rename, Statement};
use crate::ddl::model::{Applied, Table};
use crate::ddl::model::{BaseType, Column};
use crate::ddl::{Loss, Lost, parse};
use crate::sql::Dialect;

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rollback {
    /// The DDL that undoes it, where there is one.
    pub sql: Option<String>,
    /// What it brings back, and what not, in a sentence.
    pub text: String,
    /// The data that it destroys in its turn: what was written since.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub destroys: Vec<Loss>,
    /// It writes rows anew, and nobody has weighed that: it is never sent to all nodes at once.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub copies: bool,
}

const NOTHING_TO_UNDO_TEXT: &str = "It leaves nothing to undo in the definition.";

impl Rollback {
    /// For the CREATE of a table that was not there before.
    pub(crate) fn of_new_table(table: &ObjectName, database: Option<&str>) -> Self {
        let (database, name) = (table.database_or(database), &table.name.value);
        let destroys = vec![Loss::of(Lost::Table { replaced: false }, database, name)];
        let sql = format!("DROP TABLE {}", qualified(database, name));
        Self { destroys, ..rollback_with_sql(sql, "The table goes with whatever was written to it.") }
    }

    /// Whether the statement has left the definition as it was, as a rebuild does.
    pub(crate) fn is_needless(&self) -> bool {
        self.text == NOTHING_TO_UNDO_TEXT
    }

    /// The DDL as it may be sent to all nodes at once. No policy has weighed what it costs, so the server is to refuse it where it
    /// would copy or rebuild the table, or build an index. `None` where it writes rows anew.
    pub fn cheap(&self, dialect: Dialect) -> Option<String> {
        use Operation as O;
        let sql = self.sql.as_ref().filter(|_| !self.copies)?;
        let tree = parse(sql, dialect);
        let operations = tree.operations();
        // The grammar takes no ALGORITHM beside the maintenance of partitions.
        if tree.kind != Kind::AlterTable || operations.iter().any(|operation| matches!(operation, O::Partition(_))) {
            return Some(sql.clone());
        }
        // Index work alone is cheap when indexes only go.
        let builds = operations.iter().any(|operation| {
            matches!(
                operation,
                O::AddKey(_)
                    | O::AddForeignKey(_)
                    | O::AddCheck(_)
                    | O::AddPeriod { .. }
                    | O::AddSystemVersioning
                    | O::Opaque
            )
        });
        Some(format!("{sql}, ALGORITHM={}", if builds { "INSTANT" } else { "NOCOPY" }))
    }
}

fn no_rollback(text: &str) -> Rollback {
    Rollback { sql: None, text: text.to_owned(), destroys: Vec::new(), copies: false }
}

fn rollback_with_sql(sql: String, text: &str) -> Rollback {
    Rollback { sql: Some(sql), text: text.to_owned(), destroys: Vec::new(), copies: false }
}

/// The rollback of `statement`, which was parsed from `text`. `database` is the default database in force.
pub fn rollback(statement: &Statement, text: &str, applied: &Applied, database: Option<&str>) -> Option<Rollback> {
    let name = |name: &ObjectName| qualified(name.database_or(database), &name.name.value);
    match &statement.body {
        // The server refuses it.
        _ if !applied.problems.is_empty() => None,
        Body::AlterTable(alter) => {
            let mut back = rollback_of_alter(applied, &alter.operations().collect::<Vec<_>>());
            // What the statement needed, such as leave to alter a table with history, its inverse needs as well.
            let settings = match text.get(..statement.span.start as usize) {
                Some(settings) if !statement.set_statement.is_empty() => settings.trim_end(),
                _ if drops_own_period(applied) => "SET STATEMENT system_versioning_alter_history=KEEP FOR",
                _ => "",
            };
            if let Some(sql) = back.sql.as_mut().filter(|_| !settings.is_empty()) {
                *sql = format!("{settings} {sql}");
            }
            Some(back)
        }
        Body::CreateIndex(_) | Body::DropIndex(_) => Some(rollback_of_alter(applied, &[])),
        Body::CreateTable(create) if create.or_replace => {
            Some(no_rollback("A table of that name that was there before is gone with its rows."))
        }
        Body::CreateTable(create) if create.if_not_exists => Some(no_rollback(
            "If the table was not there before, DROP TABLE takes it away again; if it was, nothing was done.",
        )),
        Body::CreateTable(create) => Some(Rollback::of_new_table(&create.table, database)),
        Body::RenameTable { if_exists: true, .. } => Some(no_rollback(
            "If the table was there, RENAME TABLE gives it its old name again; if it was not, nothing was done.",
        )),
        Body::RenameTable { renames, .. } => {
            let pair = |rename: &Rename| format!("{} TO {}", name(&rename.to), name(&rename.from));
            let pairs: Vec<String> = renames.iter().rev().map(pair).collect();
            Some(rollback_with_sql(
                format!("RENAME TABLE {}", pairs.join(", ")),
                "The tables get their old names again.",
            ))
        }
        Body::Drop(_) if statement.kind == Kind::DropView => {
            Some(no_rollback("Its definition is not recorded here: create it again."))
        }
        Body::Drop(_) if statement.kind == Kind::DropSequence => Some(no_rollback(
            "The number that it had reached is gone: create it again with a START that was not used yet.",
        )),
        Body::Drop(_) | Body::TruncateTable { .. } => {
            Some(no_rollback("The rows are gone; only a backup brings them back."))
        }
        _ => rollback_of_create(statement, text, database),
    }
}

/// A new object other than a table goes again. One that may have taken the place of another does not.
fn rollback_of_create(statement: &Statement, text: &str, database: Option<&str>) -> Option<Rollback> {
    let what = match statement.kind {
        Kind::CreateView => "VIEW",
        Kind::CreateSequence => "SEQUENCE",
        Kind::CreateTrigger => "TRIGGER",
        Kind::CreateProcedure => "PROCEDURE",
        Kind::CreateFunction => "FUNCTION",
        Kind::CreateEvent => "EVENT",
        _ => return None,
    };
    let object = statement.objects.first()?;
    let head = text.get(..object.span().start as usize)?.to_ascii_uppercase();
    if head.split_whitespace().any(|word| matches!(word, "REPLACE" | "EXISTS")) {
        return Some(no_rollback(&format!(
            "The earlier text of the {} `{}` is not kept.",
            what.to_lowercase(),
            object.name.value
        )));
    }
    // A function from a library belongs to no database.
    let library = text.to_ascii_uppercase().split_whitespace().any(|word| word == "SONAME");
    let name = qualified(object.database_or(database).filter(|_| !library), &object.name.value);
    Some(rollback_with_sql(format!("DROP {what} {name}"), "It was not there before."))
}

fn rollback_of_alter(applied: &Applied, operations: &[&Operation]) -> Rollback {
    let (Some(before), Some(after)) = (applied.before.as_deref(), applied.after.as_deref()) else {
        return no_rollback("The table's definition before the statement is not known, so the rollback is unknown.");
    };
    if before.incomplete || after.incomplete || operations.contains(&&Operation::Opaque) {
        return no_rollback("A part of the table's definition was not understood, so the rollback is unknown.");
    }
    if let Some(text) = operations.iter().find_map(|operation| why_only_by_hand(operation)) {
        return no_rollback(text);
    }
    if let Some(text) = why_no_clause_restores(before, after) {
        return no_rollback(text);
    }
    let inverse = Inverse::of(before, after, &[]);
    let partitions = partitions::clause(before, after);
    if inverse.clauses.is_empty() && partitions.is_none() {
        return no_rollback(NOTHING_TO_UNDO_TEXT);
    }
    let Inverse { mut clauses, mut lost, mut destroys, .. } = inverse;
    if before.has_fulltext() && !after.has_fulltext() && before.is_innodb() {
        lost.push("a FULLTEXT index comes back with the server's stopwords".to_owned());
    }
    let mut trailing = String::new();
    let mut copies = false;
    if let Some(clause) = partitions {
        copies = clause.copies;
        if clause.empty {
            lost.push("the rows of the dropped partitions stay lost".to_owned());
        }
        if let Some(destroyed) = clause.destroys {
            lost.push("what was written to the new partitions goes".to_owned());
            destroys.push(Loss::of(destroyed, after.database.as_deref(), &after.name));
        }
        if clause.trailing {
            trailing = format!("{}{}", if clauses.is_empty() { "" } else { " " }, clause.sql);
        } else {
            clauses.push(clause.sql);
        }
    }
    let name = qualified(after.database.as_deref(), &after.name);
    let sql = Some(format!("ALTER TABLE {name} {}{trailing}", clauses.join(", ")));
    let text = if lost.is_empty() {
        "It would restore the definition.".to_owned()
    } else {
        format!("It would restore the definition, but not the data: {}.", lost.join("; "))
    };
    Rollback { sql, text, destroys, copies }
}

/// Clauses that change rows and not the definition, so that no definition shows whether they were undone.
fn why_only_by_hand(operation: &Operation) -> Option<&'static str> {
    const GONE: &str = "The rows are gone; only a backup brings them back.";
    Some(match operation {
        Operation::DiscardTablespace => GONE,
        Operation::Partition(op) => match **op {
            PartitionOp::Truncate(_) | PartitionOp::Discard(_) => GONE,
            PartitionOp::Exchange { .. } => "The same statement once more exchanges the rows back.",
            PartitionOp::ConvertToTable { .. } => "CONVERT TABLE .. TO PARTITION brings the rows back.",
            PartitionOp::ConvertFromTable { .. } => "CONVERT PARTITION .. TO TABLE makes the table again.",
            _ => return None,
        },
        _ => return None,
    })
}

/// Whether the rollback drops columns of a versioned table.
fn drops_own_period(applied: &Applied) -> bool {
    let versioned = |table: &Table| table.versioning.is_some();
    applied.after.as_deref().is_some_and(has_own_period) && !applied.before.as_deref().is_some_and(versioned)
}

/// What no clause of ALTER TABLE brings back (measured).
fn why_no_clause_restores(before: &Table, after: &Table) -> Option<&'static str> {
    if has_own_period(before) && before.versioning != after.versioning {
        return Some("The history is gone; only a backup brings it back.");
    }
    if let (Some(old), Some(new)) = (&before.partitioning, &after.partitioning)
        && partitions::is_history(old)
        && old.partitions.iter().any(|one| new.partitions.iter().all(|other| other.name != one.name))
    {
        return Some("The history in the partition is gone; only a backup brings it back.");
    }
    let was_short_text = |new: &Column| {
        let old = before.column_by_id(new.id).map(|old| &old.data_type);
        old.is_some_and(|old| matches!(old.base, BaseType::Char | BaseType::VarChar) && old.length < Some(36))
    };
    if after.columns.iter().any(|new| new.data_type.base == BaseType::Uuid && was_short_text(new)) {
        return Some(
            "A UUID has 36 characters as text, too many for the old type. To get back, make the column CHAR(36), take out the \
             hyphens with an UPDATE, and then shorten it.",
        );
    }
    let aria = |table: &Table| table.options.engine.eq_ignore_ascii_case("aria");
    if aria(after) && !aria(before) {
        return Some("ENGINE leads back, but the option PAGE_CHECKSUM that Aria brings stays in the definition.");
    }
    let changed = |name: &&String| before.options.others.get(*name) != after.options.others.get(*name);
    let mut names = before.options.others.keys().chain(after.options.others.keys()).filter(changed);
    let simple = |name: &String| {
        let value = before.options.others.get(name);
        SIMPLE_OPTIONS.contains(&name.as_str())
            && value.is_none_or(|value| value.bytes().all(|byte| byte.is_ascii_alphanumeric()))
    };
    names.any(|name| !simple(name)).then_some("An option of the table cannot be put back by itself: write it again.")
}

#[cfg(test)]
mod tests {
    use super::rollback_with_sql;
    use crate::sql::Dialect;

    #[test]
    fn an_inverse_for_all_nodes_at_once_is_held_to_what_is_cheap() {
        let dialect = Dialect::new("10.11.19".parse().unwrap());
        let cheap = |sql: &str| rollback_with_sql(sql.to_owned(), "").cheap(dialect).unwrap();
        for (sql, algorithm) in [
            ("ALTER TABLE `d`.`t` DROP COLUMN `c`", "NOCOPY"),
            ("SET STATEMENT system_versioning_alter_history=KEEP FOR ALTER TABLE `t` DROP COLUMN `c`", "NOCOPY"),
            ("ALTER TABLE `d`.`t` DROP KEY `k`, ADD COLUMN `c` INT AFTER `a`", "NOCOPY"),
            ("ALTER TABLE `d`.`t` ADD KEY `k` (`a`)", "INSTANT"),
            ("ALTER TABLE `d`.`t` DROP COLUMN `c`, ADD CONSTRAINT `x` CHECK (a > 0)", "INSTANT"),
        ] {
            assert_eq!(cheap(sql), format!("{sql}, ALGORITHM={algorithm}"));
        }
        for sql in ["DROP TABLE `d`.`t`", "ALTER TABLE `d`.`t` DROP PARTITION `p`"] {
            assert_eq!(cheap(sql), sql);
        }
    }
}
