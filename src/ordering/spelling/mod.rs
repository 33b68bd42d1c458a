//! Chooses the spelling that does what a statement does, and has a certification key for each connected table.
//!
//! A statement in TOI gets a certification key for each connected table. One that needs no further key is sent as written.
//!
//! | written | sent |
//! |---|---|
//! | ALTER TABLE of a table with a foreign key, that adds no index | with that key's name once more for each table, which IF NOT EXISTS skips |
//! | any other ALTER TABLE | with a column that the server skips, and whose default names the tables |
//! | CREATE INDEX, DROP INDEX | as ALTER TABLE |
//! | OPTIMIZE TABLE | as ALTER TABLE .. FORCE, then ANALYZE TABLE |
//! | RENAME TABLE | with a pair for each table, which IF EXISTS skips |
//! | CREATE [OR REPLACE] TABLE | with a default that names the tables, and that the column's own default replaces |
//! | DROP TABLE | as a RENAME, a drop of its foreign keys, and then a DROP of both names |
//! | TRUNCATE | as a swap with an empty copy |
//!
//! The skipped column rests on an accident of the parser, so the run first tries it on a temporary table. That trial also passes
//! on the old servers where the column gives no key, so their version decides. `doors::keys` counts the keys of each form on six
//! servers.
//!
//! Each addition stands in one of two comments, so that parsers of the binary log see none:
//!
//! | comment | who runs its content | used for |
//! |---|---|---|
//! | `/*M! .. */` | every MariaDB server | IF EXISTS, and settings |
//! | `/*M! /*!99997 .. */ /*M! */` | a Galera node that gets the text from a client, or as a replica | the names |
//!
//! **Failures.** Where `wsrep_ignore_apply_errors` lets nodes vote on DDL, a vote holds all conditions of the statement, and only
//! the first node has notes for what it skips. There a spelling runs with `sql_notes = 0` on all nodes.
//!
//! **Old tables.** A plain DROP or TRUNCATE checks no definition. So their steps run under the most lenient `sql_mode`.
//! `innodb_strict_mode` stays, because a replica would not get the change. If it keeps the foreign keys from being dropped,
//! CREATE OR REPLACE removes the table, and deletes its file in TOI. If it rejects the empty copy, the TRUNCATE has no spelling.
//! An empty copy gets the FLOAT defaults that LIKE has rounded.

mod alter;
mod comments;
mod conditions;
mod create;
mod form;
mod removal;
mod rename;
mod single;
mod written_out;

pub(crate) use self::comments::comment_for_all_servers;
pub(super) use self::conditions::table_has;
pub(crate) use self::form::{Form, Spelling, Trial};
use self::removal::Disposal;
pub(crate) use self::removal::{AWAITING_DROP_PREFIX, DISCARDED_PREFIX};
use super::graph::{TableGraph, Tables};
use super::statement::Ddl;
use crate::ddl::ast::{Body, Kind};
use crate::sql::quote_text;

impl TableGraph {
    /// The spelling of a statement that has keys for the tables `unordered` too. `None` if none is known. `is_own`
    /// says that this program wrote the statement, and sends it with its own account.
    pub(crate) fn spelling(&self, ddl: &Ddl, unordered: &Tables, is_own: bool) -> Option<Spelling> {
        match (&ddl.tree.body, ddl.tree.kind) {
            _ if unordered.is_empty() => Some(Spelling::plain(ddl.sql.clone())),
            (Body::Maintenance(it), Kind::OptimizeTable) if !it.local => self.optimize(ddl),
            (Body::TruncateTable { table, .. }, _) => self.truncate(ddl, &ddl.name(table), Disposal::InToi),
            (Body::Drop(drop), Kind::DropTable) => self.drop_table(ddl, drop.if_exists, Disposal::InToi),
            _ => self.spell_as_one_statement(ddl, unordered, is_own),
        }
    }

    /// The other tables on which the statement's spelling takes locks, or ends transactions.
    pub(crate) fn connected(&self, ddl: &Ddl) -> Tables {
        let locks = self.locks(ddl);
        let spelling = self.spell_as_rename_away(ddl, 0).or_else(|| self.spelling(ddl, &locks.unordered, false));
        let named = spelling.map(|spelling| spelling.named);
        &locks.connected | &named.unwrap_or_default()
    }

    /// InnoDB optimizes a table by a rebuild and ANALYZE.
    fn optimize(&self, ddl: &Ddl) -> Option<Spelling> {
        const OPTIMIZE_RECREATE_NOTE: &str = "Table does not support optimize, doing recreate + analyze instead";
        let (mut parts, mut rows) = (Vec::new(), Vec::new());
        for table in ddl.tree.objects.iter().map(|name| ddl.name(name)) {
            let rebuilds = table_has(&table, "engine = 'InnoDB' AND NOT @@innodb_optimize_fulltext_only");
            let alter = ddl.with_other_sql(&format!("ALTER TABLE {} FORCE", table.quoted()));
            parts.push(
                self.spell_as_one_statement(&alter, &self.locks(&alter).unordered, true)?.with_precondition(rebuilds),
            );
            parts.push(Spelling::plain(format!("ANALYZE TABLE {}", table.quoted())));
            let name = quote_text(&table.to_string());
            for (kind, text) in [("note", OPTIMIZE_RECREATE_NOTE), ("status", "OK")] {
                rows.push(format!(
                    "SELECT {name} AS `Table`, 'optimize' AS Op, '{kind}' AS Msg_type, '{text}' AS Msg_text"
                ));
            }
        }
        Some(Spelling::steps(parts, Some(rows.join(" UNION ALL "))))
    }
}
