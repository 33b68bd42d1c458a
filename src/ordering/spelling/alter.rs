//! The two clauses that give ALTER TABLE the keys of other tables. The server skips both.

use super::conditions::{can_open, has_foreign_key, table_has};
use super::form::{ABSENT_NAME, Spelling, Trial, insert_at_offsets, join_per_table, replaced_default};
use crate::ddl::ast::{AlterTable, Operation};
use crate::ordering::graph::{TableGraph, Tables};
use crate::ordering::statement::Ddl;
use crate::quirk::Quirk;
use crate::sql::{TableName, quote_name};

impl TableGraph {
    pub(super) fn alter(&self, ddl: &Ddl, alter: &AlterTable, unordered: &Tables, is_own: bool) -> Option<Spelling> {
        // Beside a new index, a skipped foreign key would make the server copy the table. Offline, no name of one is sure.
        if !alter.operations().any(|it| may_add_index(ddl, it)) && !self.server.ignores_databases {
            if is_own && let Some(key) = added_or_dropped_foreign_key(alter) {
                return self.spell_with_foreign_key(ddl, alter, key, unordered);
            }
            let table = ddl.name(&alter.table);
            let mut names = self.foreign_keys.iter().filter(|key| key.child == table).map(|key| &key.name);
            if let Some(key) = names.find(|name| !name.is_empty() && name.is_ascii()) {
                return Some(
                    self.spell_with_foreign_key(ddl, alter, key, unordered)?
                        .with_precondition(has_foreign_key(&table, key)),
                );
            }
        }
        (!Quirk::LosesTableList.is_in(self.server.dialect.version))
            .then(|| self.spell_with_skipped_column(ddl, alter, unordered))?
    }

    /// Repeats the name of one of the table's foreign keys under IF NOT EXISTS. That gives keys on every server, and
    /// does not open the other tables.
    fn spell_with_foreign_key(&self, ddl: &Ddl, alter: &AlterTable, key: &str, unordered: &Tables) -> Option<Spelling> {
        let key = quote_name(key);
        let skipped = |table: String| {
            format!("ADD FOREIGN KEY IF NOT EXISTS {key} ({ABSENT_NAME}) REFERENCES {table} ({ABSENT_NAME})")
        };
        let sql = self.with_clause(ddl, alter, &join_per_table(unordered, skipped, ", "))?;
        Some(
            Spelling { is_checked_late: true, ..Spelling::statement(sql, unordered.clone()) }
                .with_precondition(can_open(unordered)),
        )
    }

    /// Adds a column that the server skips, after its parser has put the default's tables into the statement's list.
    fn spell_with_skipped_column(&self, ddl: &Ddl, alter: &AlterTable, unordered: &Tables) -> Option<Spelling> {
        let skipped =
            |tables: &Tables| format!("MODIFY IF EXISTS {ABSENT_NAME} INT {} DEFAULT 0", replaced_default(tables));
        // A skipped clause leaves a flag behind while the statement defines other columns. It must be one of theirs.
        let clause = match alter.operations().find(|it| matches!(it, Operation::AddColumn { .. })) {
            Some(added) => {
                let name = added.definition()?.name.span.of(&ddl.sql);
                format!("ADD IF NOT EXISTS {name} INT {} DEFAULT 0", replaced_default(unordered))
            }
            None => skipped(unordered),
        };
        let mut spelling = Spelling::statement(self.with_clause(ddl, alter, &clause)?, unordered.clone());
        let table = ddl.name(&alter.table);
        spelling.trials.push(Trial::Clause {
            accepted: self.server.comment_for_first_node(&skipped(unordered)),
            misses_table: self
                .server
                .comment_for_first_node(&skipped(&Tables::from([TableName::new(&table.database, ABSENT_NAME)]))),
        });
        if alter.operations().any(|it| it.definition().is_some()) {
            return Some(spelling);
        }
        // A system-versioned table refuses a clause for a column before it would skip it.
        Some(spelling.with_precondition(table_has(&table, "table_type = 'BASE TABLE'")))
    }

    /// The statement with one more clause. `None` where the grammar takes none, as beside most partition clauses.
    fn with_clause(&self, ddl: &Ddl, alter: &AlterTable, clause: &str) -> Option<String> {
        let append = alter.append?;
        // ORDER BY takes all that follows it for columns.
        let (at, text) = match alter.clauses.iter().find(|it| matches!(it.operation, Operation::OrderBy(_))) {
            Some(order) => (order.span.start, format!("{clause},")),
            None if append.comma => (append.at, format!(", {clause}")),
            None => (append.at, clause.to_owned()),
        };
        Some(insert_at_offsets(&ddl.sql, [(at, self.server.comment_for_first_node(&text))]))
    }
}

fn may_add_index(ddl: &Ddl, clause: &Operation) -> bool {
    matches!(clause, Operation::AddKey(_) | Operation::Opaque)
        || clause.definition().is_some_and(|it| it.key.is_some() || it.references.is_some() || ddl.is_serial(it))
}

/// The name of a foreign key that the statement adds or drops.
fn added_or_dropped_foreign_key(alter: &AlterTable) -> Option<&str> {
    let name = alter.operations().find_map(|clause| match clause {
        Operation::AddForeignKey(key) => key.written_name(),
        Operation::DropForeignKey { if_exists: false, name } => Some(name),
        _ => None,
    });
    name.map(|name| name.value.as_str())
}
