//! Chooses the spelling that does what a statement does, and has a certification key for each connected table.

mod alter;
mod comments;
mod conditions;
mod create;
mod form;
mod removal;
mod rename;
mod single;
mod written_out;

pub(crate) use self::comments::for_servers;
pub(super) use self::conditions::table_has;
pub(crate) use self::form::{Form, Spelling, Trial};
use self::removal::Disposal;
pub(crate) use self::removal::{AWAITING_DROP, DISCARDED};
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
            _ => self.single(ddl, unordered, is_own),
        }
    }

    /// The other tables on which the statement's spelling takes locks, or ends transactions.
    pub(crate) fn connected(&self, ddl: &Ddl) -> Tables {
        let locks = self.locks(ddl);
        let spelling = self.renaming_away(ddl, 0).or_else(|| self.spelling(ddl, &locks.unordered, false));
        let named = spelling.map(|spelling| spelling.named);
        &locks.connected | &named.unwrap_or_default()
    }

    /// InnoDB optimizes a table by a rebuild and ANALYZE.
    fn optimize(&self, ddl: &Ddl) -> Option<Spelling> {
        const NOTE: &str = "Table does not support optimize, doing recreate + analyze instead";
        let (mut parts, mut rows) = (Vec::new(), Vec::new());
        for table in ddl.tree.objects.iter().map(|name| ddl.name(name)) {
            let rebuilds = table_has(&table, "engine = 'InnoDB' AND NOT @@innodb_optimize_fulltext_only");
            let alter = ddl.instead(&format!("ALTER TABLE {} FORCE", table.quoted()));
            parts.push(self.single(&alter, &self.locks(&alter).unordered, true)?.provided(rebuilds));
            parts.push(Spelling::plain(format!("ANALYZE TABLE {}", table.quoted())));
            let name = quote_text(&table.to_string());
            for (kind, text) in [("note", NOTE), ("status", "OK")] {
                rows.push(format!(
                    "SELECT {name} AS `Table`, 'optimize' AS Op, '{kind}' AS Msg_type, '{text}' AS Msg_text"
                ));
            }
        }
        Some(Spelling::steps(parts, Some(rows.join(" UNION ALL "))))
    }
}
