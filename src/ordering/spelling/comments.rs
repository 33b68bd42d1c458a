//! The comments that decide who reads what is added to a statement (see `mod.rs`).
//!
//! Every addition stands in one. So a parser for change data capture, which knows MySQL's grammar, sees none of them.

use crate::ordering::server::Server;

/// Wraps SQL that every MariaDB server runs.
pub(crate) fn comment_for_all_servers(sql: &str) -> String {
    format!("/*M! {sql} */")
}

impl Server {
    /// Wraps SQL that only the node runs which gets the statement from its client, and so computes its keys.
    pub(super) fn comment_for_first_node(&self, sql: &str) -> String {
        // Offline the SQL is advice, for a person to read.
        if self.ignores_databases {
            return format!(" {sql} ");
        }
        // Those who skip a comment do not know quotes, so a name could end it.
        if !self.reads_galera_comments || sql.contains("*/") || sql.contains("/*") {
            return format!(" {} ", comment_for_all_servers(sql));
        }
        // Maxwell reads `/*!99997` too, unless `/*M!` comes first. A server that skips the inner comment is then still in
        // the outer one, which the empty comment closes.
        format!(" /*M! /*!99997 {sql} */ /*M! */ ")
    }
}
