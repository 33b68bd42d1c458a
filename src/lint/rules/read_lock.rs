//! FLUSH TABLES WITH READ LOCK.

use crate::ddl::ast::Kind;
use crate::lint::{Group, ParsedFile, Rule, Severity, Sink};
use crate::sql::Cursor;

pub(super) const RULE: Rule = Rule::new("read-lock", Group::Galera, Severity::Error)
    .also_for_down_migrations()
    .page(include_str!("../../../docs/rules/read-lock.md"))
    .check(check);

fn check(file: &ParsedFile<'_>, sink: &mut Sink) {
    for unit in file.units.iter().filter(|unit| unit.ast.kind == Kind::Flush) {
        let tokens = unit.tokens();
        let words = Cursor::new(unit.sql, unit.dialect, tokens);
        let all_tables = (1..tokens.len()).find(|at| words.is_at(*at, "TABLES") || words.is_at(*at, "TABLE"));
        let locks = all_tables.is_some_and(|at| {
            let rest = at + 1..tokens.len();
            rest.clone().any(|at| words.is_at(at, "WITH") && words.is_at(at + 1, "READ") && words.is_at(at + 2, "LOCK"))
                || rest.into_iter().any(|at| words.is_at(at, "FOR") && words.is_at(at + 1, "EXPORT"))
        });
        if locks {
            let message = "The lock pauses this node's replication: its queue grows until flow control stops the writes of the \
             whole cluster, and schema changes wait for it without a limit.";
            sink.report(unit.whole(), message).help(
                "A migration needs no global lock; take backups with mariadb-backup on a node out of the balancer.",
            );
        }
    }
}
