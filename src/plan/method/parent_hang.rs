//! A server bug by which DDL on the parent of a foreign key hangs the cluster (docs/reliability.md).
//!
//! InnoDB locks the children of a table that it alters or renames. Unless the statement's certification keys name them too, an
//! applier thread may begin a later write set on a child meanwhile. Each then waits for the other, for ever. The same happens
//! with a write set whose trigger has locked the altered table, and has written no row there.

use crate::ddl::Reason;
use crate::ddl::ast::Kind;
use crate::plan::facts::TableName;
use crate::plan::{Analysis, Method, Situation};
use crate::reason_code::ReasonCode;
use crate::sql::ServerVersion;
use crate::usage::{Program, triggers_reaching};

/// The first releases in which ALTER TABLE is safe. RENAME TABLE is not safe in any.
const ALTER_IS_FIXED: [ServerVersion; 4] = [
    ServerVersion::new(10, 11, 19),
    ServerVersion::new(11, 4, 13),
    ServerVersion::new(11, 8, 9),
    ServerVersion::new(12, 3, 3),
];

/// Warns of a statement that meets the bug when it runs by `method`.
pub(crate) fn warning(analysis: &Analysis, method: Method, situation: &Situation<'_>) -> Option<Reason> {
    if !matches!(method, Method::Toi | Method::ShadowColumn) {
        return None;
    }
    let Some(hang) = hang(analysis, situation) else { return by_trigger(analysis, situation.programs) };
    let instead = match has_alter_fix(situation) {
        true => "write ALTER TABLE .. RENAME TO",
        false => "upgrade the servers first",
    };
    Some(Reason::new(ReasonCode::ParentHang, format!("{hang} Pause these writes, or {instead}.")))
}

/// Whether a statement of this kind takes an exclusive lock on a table that exists.
pub(crate) fn locks_table(kind: Kind) -> bool {
    matches!(kind, Kind::AlterTable | Kind::CreateIndex | Kind::DropIndex | Kind::RenameTable | Kind::TruncateTable)
}

/// Warns of another table's trigger that can hang the cluster during the statement.
fn by_trigger(analysis: &Analysis, programs: &[Program]) -> Option<Reason> {
    let tables = &analysis.effect.tables;
    let table = tables.first().filter(|_| locks_table(analysis.effect.kind))?;
    triggers_reaching(programs, std::slice::from_ref(table)).into_iter().find_map(|trigger| {
        let (other, _) = trigger.on.as_ref().filter(|(on, _)| !tables.contains(on) && trigger.may_skip_write_to(table))?;
        let text = format!(
            "By a server bug, DDL on {table} can hang the cluster while clients write to {other}, whose trigger `{}` may write \
             to {table}. Pause these writes.",
            trigger.object.name
        );
        Some(Reason::new(ReasonCode::TriggerHang, text))
    })
}

/// A sentence on how the statement can hang the cluster in TOI; `None` if it cannot.
pub(super) fn hang(analysis: &Analysis, situation: &Situation<'_>) -> Option<String> {
    let (verb, servers) = match analysis.effect.kind {
        Kind::RenameTable => ("RENAME TABLE", String::new()),
        Kind::AlterTable if !has_alter_fix(situation) => {
            let [first, second, third, last] = ALTER_IS_FIXED;
            ("ALTER TABLE", format!(" MariaDB {first}, {second}, {third} and {last} have the fix."))
        }
        _ => return None,
    };
    let tables = &analysis.effect.tables;
    let child_of = |parent: &TableName| situation.sizes.get(parent)?.referred_by.iter().find(|it| !tables.contains(it));
    let parent_of = |child: &TableName| {
        let parent = situation.sizes.get(child)?.refers_to.iter().find(|it| !tables.contains(it));
        parent.filter(|_| analysis.effect.kind == Kind::RenameTable)
    };
    let (table, writes) = tables.iter().find_map(|table| {
        let of_child = child_of(table).map(|child| format!("update its child {child}"));
        Some((table, of_child.or_else(|| Some(format!("write to its parent {}", parent_of(table)?)))?))
    })?;
    Some(format!("By a server bug, {verb} on {table} can hang the cluster while clients {writes}.{servers}"))
}

fn has_alter_fix(situation: &Situation<'_>) -> bool {
    situation.server_version.parse().is_ok_and(|version: ServerVersion| version.has_fix(&ALTER_IS_FIXED))
}
