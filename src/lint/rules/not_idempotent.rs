//! Statements that cannot run twice, in files that may.
//!
//! A file that would be repeated after a failure is reported, as a note, where a later statement may fail on the rows that are
//! there: duplicates, rows without a parent, a NULL. Where another finding already puts that statement into a file of its own, it
//! is not reported.

use crate::ddl::ast::{Body, Class, Kind, Operation};
use crate::lint::{By, Edit, Group, NameChange, ParsedFile, Rule, Severity, Sink, Unit};
use crate::migration::Direction;
use crate::reason_code::RowDefect;
use crate::sql::LineIndex;

pub(super) const RULE: Rule = Rule::new("not-idempotent", Group::Migration, Severity::Info)
    .page(include_str!("../../../docs/rules/not-idempotent.md"))
    .check(check);

fn check(file: &ParsedFile<'_>, sink: &mut Sink) {
    for unit in &file.units {
        if file.migration.repeats(unit.offset) && !undone_before(file, unit) {
            check_repeatable_statement(unit, sink);
        }
    }
    check_retry_after_failure(file, sink);
}

/// A file that the framework runs again as a matter of course.
fn check_repeatable_statement(unit: &Unit<'_>, sink: &mut Sink) {
    let Some(again) = missing_idempotent_clause(unit) else { return };
    let fix =
        matches!(unit.ast.kind, Kind::CreateView | Kind::CreateTrigger | Kind::CreateProcedure | Kind::CreateFunction)
            .then(|| or_replace(unit))
            .flatten();
    sink.report(unit.head(), "The framework runs this file again, and the second time the statement fails.")
        .severity(Severity::Warning)
        .help(format!("Write {again}."))
        .fix(fix);
}

/// A file with several schema changes, of which a later one may fail on the rows that are there.
fn check_retry_after_failure(file: &ParsedFile<'_>, sink: &mut Sink) {
    let changes = |unit: &&Unit<'_>| {
        let itself = unit.by == By::Itself && !file.migration.repeats(unit.offset);
        unit.direction == Direction::Up && unit.ast.kind.class() == Class::Ddl && itself
    };
    // A new table is made as a rule; changes of what exists are what one retries at three in the morning.
    let mut altering = file.units.iter().filter(changes).filter(|unit| match &unit.ast.body {
        Body::AlterTable(alter) => !file.is_new(unit, &alter.table),
        Body::CreateIndex(create) => !file.is_new(unit, &create.table),
        _ => false,
    });
    if altering.next().and_then(missing_idempotent_clause).is_none() {
        return;
    }
    // Another finding says already which statement belongs into a file of its own.
    let asked: Vec<(&Unit<'_>, bool)> =
        altering.filter_map(|unit| Some((unit, row_check_is_late(file, unit)?))).collect();
    let Some((failing, _)) = asked.first().filter(|_| asked.iter().all(|(_, late)| !late)) else { return };
    let line = LineIndex::new(file.text).line(failing.offset);
    let before = file.units.iter().filter(changes).take_while(|unit| unit.offset < failing.offset);
    let again: Vec<_> = before.filter_map(|unit| Some((unit, missing_idempotent_clause(unit)?))).collect();
    let Some((first, write)) = again.first() else { return };
    let or_write = if again.len() == 1 { format!(", or write {write}") } else { String::new() };
    let message = format!(
        "If the statement in line {line} fails on the rows that are there, the file is run again from its start, and then this \
         statement fails."
    );
    sink.report(first.head(), message)
        .help(format!("Put the statement of line {line} into a file of its own{or_write}."));
}

/// Whether rows that are there are likely to make the statement fail; true inside where they can only be asked once the file has begun.
fn row_check_is_late(file: &ParsedFile<'_>, unit: &Unit<'_>) -> Option<bool> {
    let asked = |clause, code| file.ask(unit, clause, code).filter(|question| !question.widens);
    let Body::AlterTable(alter) = &unit.ast.body else {
        return asked(None, RowDefect::Duplicates).map(|question| question.late);
    };
    let late = alter.clauses.iter().filter_map(|clause| {
        let code = match &clause.operation {
            Operation::AddKey(_) => RowDefect::Duplicates,
            Operation::AddForeignKey(_) if unit.profile.foreign_key_checks => RowDefect::Orphans,
            Operation::AddCheck(_) => RowDefect::Violations,
            Operation::ModifyColumn { .. } | Operation::ChangeColumn { .. } => RowDefect::Nulls,
            _ => return None,
        };
        asked(Some(clause), code).map(|question| question.late)
    });
    late.reduce(|one, other| one || other)
}

/// What would let the statement run twice; `None` where it can already, or where nothing would.
fn missing_idempotent_clause(unit: &Unit<'_>) -> Option<&'static str> {
    match &unit.ast.body {
        Body::CreateTable(create) if !create.or_replace && !create.if_not_exists => Some("CREATE TABLE IF NOT EXISTS"),
        Body::View(view) if unit.ast.kind == Kind::CreateView && !view.or_replace && !view.if_not_exists => {
            Some("CREATE OR REPLACE VIEW")
        }
        Body::CreateIndex(create) if !create.or_replace && !create.key.if_not_exists => {
            Some("CREATE INDEX IF NOT EXISTS")
        }
        Body::DropIndex(drop) if !drop.if_exists => Some("DROP INDEX IF EXISTS"),
        Body::Drop(drop) if !drop.if_exists => Some("DROP .. IF EXISTS"),
        Body::AlterTable(alter) => alter.operations().find_map(|operation| match operation {
            Operation::AddColumn { if_not_exists: false, .. } => Some("ADD COLUMN IF NOT EXISTS"),
            Operation::DropColumn { if_exists: false, .. } => Some("DROP COLUMN IF EXISTS"),
            Operation::AddKey(key) if !key.if_not_exists => Some("ADD INDEX IF NOT EXISTS"),
            Operation::DropKey { if_exists: false, .. } => Some("DROP INDEX IF EXISTS"),
            _ => None,
        }),
        Body::Head
            if matches!(unit.ast.kind, Kind::CreateTrigger | Kind::CreateProcedure | Kind::CreateFunction)
                && or_replace(unit).is_some() =>
        {
            Some("CREATE OR REPLACE")
        }
        _ => None,
    }
}

/// Puts OR REPLACE after CREATE, where neither it nor IF NOT EXISTS stands.
fn or_replace(unit: &Unit<'_>) -> Option<Edit> {
    let tokens = unit.tokens();
    let head = tokens.get(..tokens.len().min(12))?;
    let create = head.first().filter(|token| token.is_word(unit.sql, "CREATE"))?;
    if head.get(1)?.is_word(unit.sql, "OR") || head.iter().any(|token| token.is_word(unit.sql, "EXISTS")) {
        return None;
    }
    let at = unit.range(create.span).end;
    Some(Edit { range: at..at, text: " OR REPLACE".to_owned() })
}

/// Whether the file drops the object before it makes it.
fn undone_before(file: &ParsedFile<'_>, unit: &Unit<'_>) -> bool {
    unit.ast.objects.first().is_some_and(|object| file.done_before(unit, NameChange::Drops, &object.name))
}

#[cfg(test)]
mod tests {
    use crate::lint::testing::found;

    #[test]
    fn a_file_is_retried_where_a_later_statement_may_fail() {
        let says = |sql: &str| found("", sql).iter().any(|finding| finding.rule == "not-idempotent");
        let first = "ALTER TABLE t ADD COLUMN a INT NULL;";
        assert!(says(&format!("{first} ALTER TABLE t ADD UNIQUE (b)")));
        assert!(!says(&format!("{first} ALTER TABLE t ADD COLUMN b INT NULL")));
        let wider =
            "ALTER TABLE t ADD n INT NOT NULL DEFAULT 1; ALTER TABLE t DROP PRIMARY KEY, ADD PRIMARY KEY (b, n)";
        assert!(!says(wider), "it was unique before");
        assert!(!says("ALTER TABLE t ADD COLUMN IF NOT EXISTS a INT NULL; ALTER TABLE t ADD UNIQUE (b)"));
    }
}
