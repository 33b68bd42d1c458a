//! Gives RENAME TABLE the keys of other tables, by pairs that IF EXISTS skips.

use super::comments::comment_for_all_servers;
use super::form::{ABSENT_NAME, Spelling, insert_at_offsets, join_per_table};
use crate::ddl::ast::Rename;
use crate::ordering::graph::{TableGraph, Tables};
use crate::ordering::statement::Ddl;
use crate::quirk::Quirk;
use crate::sql::TableName;

impl TableGraph {
    pub(super) fn rename_table(
        &self,
        ddl: &Ddl,
        if_exists: bool,
        renames: &[Rename],
        unordered: &Tables,
        is_own: bool,
    ) -> Option<Spelling> {
        // IF EXISTS must not hide the error of a missing table.
        let mut tables = self.tables.clone();
        for Rename { from, to } in renames {
            if !tables.remove(&ddl.name(from)) && !if_exists {
                return None;
            }
            tables.insert(ddl.name(to));
        }
        if !Quirk::RenameIfExists.is_in(self.server.dialect.version) {
            return None;
        }
        let own = self.own_tables(ddl);
        let mut named = self.tables_rename_must_name(&own);
        if !unordered.is_subset(&named) {
            named = &(&self.tables_rename_must_name(&(&own | unordered)) | unordered) - &own;
        }
        let (first, last) = (&renames.first()?.from, &renames.last()?.to);
        let absent = TableName::new(ddl.name(first).database, ABSENT_NAME).quoted();
        let pairs =
            self.server.comment_for_first_node(&join_per_table(&named, |table| format!(", {absent} TO {table}"), ""));
        if is_own && if_exists {
            // Its own IF EXISTS stands in a comment, which must stay.
            return Some(Spelling::statement(format!("{}{}", ddl.written, pairs.trim_end()), named));
        }
        let if_exists = match (if_exists, self.server.ignores_databases) {
            (true, _) => String::new(),
            (false, true) => " IF EXISTS ".to_owned(),
            (false, false) => comment_for_all_servers("IF EXISTS") + " ",
        };
        let sql = insert_at_offsets(&ddl.sql, [(first.span().start, if_exists), (last.span().end, pairs)]);
        Some(Spelling::statement(sql, named))
    }
}
