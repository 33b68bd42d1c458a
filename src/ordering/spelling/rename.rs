//! Gives RENAME TABLE the keys of other tables, by pairs that IF EXISTS skips.

use super::comments::for_servers;
use super::form::{ABSENT, Spelling, inserted, joined};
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
        let mut named = self.named_by_rename(&own);
        if !unordered.is_subset(&named) {
            named = &(&self.named_by_rename(&(&own | unordered)) | unordered) - &own;
        }
        let (first, last) = (&renames.first()?.from, &renames.last()?.to);
        let absent = TableName::new(ddl.name(first).database, ABSENT).quoted();
        let pairs = self.server.for_first_node(&joined(&named, |table| format!(", {absent} TO {table}"), ""));
        if is_own && if_exists {
            // Its own IF EXISTS stands in a comment, which must stay.
            return Some(Spelling::statement(format!("{}{}", ddl.written, pairs.trim_end()), named));
        }
        let if_exists = match (if_exists, self.server.ignores_databases) {
            (true, _) => String::new(),
            (false, true) => " IF EXISTS ".to_owned(),
            (false, false) => for_servers("IF EXISTS") + " ",
        };
        let sql = inserted(&ddl.sql, [(first.span().start, if_exists), (last.span().end, pairs)]);
        Some(Spelling::statement(sql, named))
    }
}
