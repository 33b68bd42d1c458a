//! Whether a statement visibly changes a definition, and whether it is safe to send again. A run needs both when the server's
//! answer was lost.

use crate::ddl::ast::{Body, Operation, PartitionOp, Resend, Statement};
use crate::ddl::model::{Applied, Table};
use crate::plan::Idempotence;

impl Idempotence {
    pub(crate) fn of(tree: &Statement, applied: &Applied) -> Self {
        Self {
            must_show: must_change_definition(tree, applied),
            repeatable: repeatable(tree),
            reaches_others: may_change_other_objects(tree),
        }
    }
}

/// Whether the statement must leave another definition behind when it succeeds. Only where that is certain: something is
/// added, dropped or renamed, and no `IF [NOT] EXISTS` allows for it to be done already.
fn must_change_definition(tree: &Statement, applied: &Applied) -> bool {
    let certain = match &tree.body {
        Body::AlterTable(alter) => !alter.if_exists && alter.operations().any(always_changes_definition),
        Body::CreateIndex(create) => !create.key.if_not_exists,
        Body::DropIndex(drop) => !drop.if_exists,
        _ => false,
    };
    // Dropping a column and adding it again may leave the same definition.
    let same = applied.before.as_deref().zip(applied.after.as_deref());
    let is_same = |(before, after): (&Table, &Table)| before.same_definition(after) || replaces_key(before, after);
    certain && !trades_keys(tree) && !same.is_some_and(is_same)
}

/// Whether a new key takes the place of one that the server has made for a foreign key. The two may be printed alike.
fn replaces_key(before: &Table, after: &Table) -> bool {
    let implicit = |table: &Table| table.keys.iter().filter(|key| key.generated_for_fk).count();
    implicit(after) < implicit(before) && after.keys.len() == before.keys.len()
}

/// Whether a statement both drops and adds keys. If they are identical, the server leaves the definition as it was.
fn trades_keys(tree: &Statement) -> bool {
    use Operation as O;
    let any = |wanted: fn(&O) -> bool| tree.operations().into_iter().any(wanted);
    any(|op| matches!(op, O::DropKey { .. } | O::DropForeignKey { .. } | O::DropConstraint { .. }))
        && any(|op| matches!(op, O::AddKey(_) | O::AddForeignKey(_)))
}

fn always_changes_definition(operation: &Operation) -> bool {
    match operation {
        Operation::AddColumn { if_not_exists, .. } => !if_not_exists,
        Operation::AddKey(key) => !key.if_not_exists,
        Operation::AddForeignKey(key) => !key.if_not_exists,
        Operation::DropColumn { if_exists, .. }
        | Operation::RenameColumn { if_exists, .. }
        | Operation::DropKey { if_exists, .. } => !if_exists,
        _ => false,
    }
}

/// Whether a statement may be sent again when no definition shows whether it ran. Only definitions and maintenance qualify: a
/// repeat must not discard rows, swap names back or restart a sequence.
fn repeatable(tree: &Statement) -> bool {
    let once = match &tree.body {
        // A second CREATE OR REPLACE would discard the rows written since the first.
        Body::CreateTable(create) => create.or_replace || !create.unknown.is_empty(),
        Body::Sequence(sequence) => sequence.or_replace,
        Body::CreateIndex(create) => !create.unknown.is_empty(),
        Body::DropIndex(drop) => !drop.unknown.is_empty(),
        Body::AlterTable(alter) => alter.operations().any(is_unsafe_to_repeat),
        Body::Opaque => true,
        _ => false,
    };
    !once && tree.kind.resend() == Resend::Again
}

/// Whether the statement may change objects of its database that are not among its tables: a routine, a trigger, or a table under
/// a new name.
fn may_change_other_objects(tree: &Statement) -> bool {
    let renames = |operation: &&Operation| matches!(operation, Operation::RenameTable(_) | Operation::Opaque);
    !tree.kind.is_on_one_table() || matches!(tree.body, Body::Opaque) || tree.operations().iter().any(renames)
}

/// Whether a clause is unsafe to repeat, because it discards or moves rows. A second EXCHANGE PARTITION undoes the first.
fn is_unsafe_to_repeat(operation: &Operation) -> bool {
    use PartitionOp as P;
    match operation {
        Operation::RenameTable(_) | Operation::DiscardTablespace | Operation::ImportTablespace | Operation::Opaque => {
            true
        }
        Operation::Partition(partition) => matches!(
            **partition,
            P::Exchange { .. }
                | P::Truncate(_)
                | P::Drop { .. }
                | P::ConvertToTable { .. }
                | P::ConvertFromTable { .. }
                | P::Discard(_)
                | P::Import(_)
        ),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use crate::ddl::ServerProfile;
    use crate::ddl::model::Catalog;
    use crate::plan::Analysis;
    use crate::plan::analyze::texts::analyzed;

    fn read(sql: &str) -> Analysis {
        let profile = ServerProfile::of("10.11.19".parse().unwrap());
        let mut catalog = Catalog::new(profile.settings.clone());
        let create = "CREATE TABLE t (a INT PRIMARY KEY, b INT, c INT, KEY k (b))";
        analyzed(format!("{create}; {sql}"), "app", &mut catalog, &profile).pop().unwrap()
    }

    #[test]
    fn only_what_is_certain_must_show() {
        for sql in [
            "ALTER TABLE t ADD COLUMN d INT",
            "ALTER TABLE t ADD d INT COMMENT 'where EXISTS'",
            "ALTER TABLE t DROP COLUMN `c`",
            "ALTER TABLE t DROP COLUMN IF EXISTS`x`, ADD d INT",
            "ALTER TABLE t RENAME COLUMN b TO d",
            "CREATE INDEX i ON t (c)",
            "DROP INDEX k ON t",
        ] {
            assert!(read(sql).idempotence.must_show, "{sql}");
        }
        for sql in [
            "ALTER TABLE t DROP COLUMN IF EXISTS`c`",
            "ALTER TABLE t DROP COLUMN IF EXISTS/**/c",
            "ALTER TABLE t ADD COLUMN IF NOT EXISTS`d`INT",
            "ALTER TABLE IF EXISTS`t`DROP c",
            "ALTER TABLE t DROP COLUMN c, ADD c INT",
            "ALTER TABLE t DROP KEY k, ADD KEY k (b)",
            "ALTER TABLE nobody_knows DROP KEY k, ADD KEY k (b)",
            "ALTER TABLE t COMMENT 'x'",
            "CREATE INDEX IF NOT EXISTS`i`ON t (c)",
            "DROP INDEX IF EXISTS`k`ON t",
            "OPTIMIZE TABLE t",
        ] {
            assert!(!read(sql).idempotence.must_show, "{sql}");
        }
    }

    #[test]
    fn what_moves_or_removes_rows_is_never_sent_again_on_a_guess() {
        for sql in [
            "alter table t exchange partition p with table s",
            "alter table t truncate partition p",
            "alter table t drop partition p",
            "alter table t rename to s",
            "alter table t frobnicate",
            "rename table t to x, s to t, x to s",
            "alter sequence s restart 1",
            "truncate table t",
            "create or /**/replace table t (a int)",
            "create/**/or/**/replace sequence s",
            "repair table t",
        ] {
            assert!(!read(sql).idempotence.repeatable, "{sql}");
        }
        for sql in [
            "alter table t force",
            "alter table t alter b set default 1",
            "create table s (a int comment 'replace')",
            "create or replace view v as select 1",
            "grant select on d.* to u",
        ] {
            assert!(read(sql).idempotence.repeatable, "{sql}");
        }
    }
}
