//! The spellings that are one statement.

use super::form::Spelling;
use crate::ddl::ast::Body;
use crate::ordering::graph::{TableGraph, Tables};
use crate::ordering::index_statements::{add_index, drop_index};
use crate::ordering::statement::Ddl;

impl TableGraph {
    /// The statement with keys for the tables `unordered` too, such that it fails alike on all nodes if it fails.
    pub(super) fn spell_as_one_statement(&self, ddl: &Ddl, unordered: &Tables, is_own: bool) -> Option<Spelling> {
        let spelling = self.with_keys(ddl, unordered, is_own)?;
        // A node votes with all conditions of the statement, and only the first one has notes for what it skips.
        let has_own_notes = self.server.votes_on_ddl && !spelling.named.is_empty();
        Some(if has_own_notes { spelling.with_settings(ddl, "sql_notes = 0") } else { spelling })
    }

    pub(super) fn with_keys(&self, ddl: &Ddl, unordered: &Tables, is_own: bool) -> Option<Spelling> {
        let as_alter = |sql: String| {
            let alter = ddl.with_other_sql(&sql);
            self.with_keys(&alter, &self.locks(&alter).unordered, false)
        };
        match &ddl.tree.body {
            _ if unordered.is_empty() => Some(Spelling::plain(ddl.sql.clone())),
            Body::AlterTable(alter) => self.alter(ddl, alter, unordered, is_own),
            Body::CreateIndex(index) => as_alter(add_index(ddl, index)?),
            Body::DropIndex(index) => as_alter(drop_index(ddl, index)?),
            Body::RenameTable { if_exists, renames } => self.rename_table(ddl, *if_exists, renames, unordered, is_own),
            Body::CreateTable(create) => self.create(ddl, create, unordered),
            _ => None,
        }
    }
}
