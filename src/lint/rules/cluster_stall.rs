//! Statements that hold up every write of the cluster. Rules that know a reason, or a way out, speak in the place of this one.
//!
//! How bad it is depends on the size of the table:
//!
//! - With `--stats` the size is known. A statement that takes longer than a second, by a cautious estimate, is an error. A faster
//!   one is not reported.
//! - Without it the finding is a warning, and says at how many rows the stall starts to matter.
//! - Where the old definition is not known either, the message says that the table may be copied. That is a note where the
//!   statement looks as if it only gave a column another name, or made a VARCHAR of up to 63 characters longer.
//! - The character set can decide whether a longer VARCHAR copies the table. If it does and no file names it, a note says so:
//!   `VARCHAR(255)` to `VARCHAR(300)` copies it in latin1, and not in utf8mb4.
//!
//! If a file has several such statements on one table, only the slowest gets a finding. It names the lines of the others.

use std::cmp::Reverse;
use std::ops::Range;

use foldhash::HashSet;

use crate::ddl::ast::{AlterTable, BaseType, Body, Clause, ColumnDef, Ident, KeyType, LockWait, Operation};
use crate::ddl::model::{Applied, Column, same_name};
use crate::ddl::{Algorithm, Moves, append_members, judge};
use crate::lint::clauses::names_charset;
use crate::lint::file::statement::{Unit, quoted};
use crate::lint::{Group, ParsedFile, Problem, Rule, Severity, Sink, Wait};
use crate::plan::Job;
use crate::reason_code::ReasonCode;

pub(crate) const RULE: Rule = Rule::new("cluster-stall", Group::Stall, Severity::Error)
    .also_for_down_migrations()
    .needs_context()
    .page(include_str!("../../../docs/rules/cluster-stall.md"))
    .check(check);

const APPEND_MEMBERS_HELP: &str = "Write new members after the old ones: then only the definition changes.";

fn check(file: &ParsedFile<'_>, sink: &mut Sink) {
    for unit in &file.units {
        let Some(cost) = file.cost(unit).filter(|_| !file.makes_way_for_a_key(unit)) else { continue };
        let table = match &unit.ast.objects[..] {
            all @ [_, _, ..] if unit.ast.kind == crate::ddl::ast::Kind::OptimizeTable => {
                format!("each of {}", Vec::from_iter(all.iter().map(|name| unit.quoted(name))).join(", "))
            }
            _ => unit.quoted_table(),
        };
        let Some(wait) = file.wait(unit) else {
            if may_take_long(file, unit) {
                report_possible_copy(file, unit, &table, sink);
            } else {
                report_charset_copy(file, unit, &table, sink);
            }
            continue;
        };
        let does = match cost.moves {
            Moves::Nothing => continue,
            Moves::Reads => format!("rows are read, to see whether they belong into the partition of {table}"),
            Moves::Keys => format!("{table} is read and an index is built"),
            Moves::Partitions => format!("rows of {table} are copied into other partitions"),
            Moves::Rows if cost.algorithm == Algorithm::Copy => format!("{table} is copied row by row"),
            Moves::Rows => format!("{table} is rebuilt"),
        };
        let why = if cost.moves == Moves::Rows { cost.why() } else { String::new() };
        let in_vain = useless_options_note(unit);
        let unless = match recreated_index_condition(unit).filter(|_| cost.moves == Moves::Keys) {
            Some(keys) => format!(" Nothing is built if {keys} today."),
            None if cost.algorithm == Algorithm::Copy && file.depends_on_charset(unit) && !changes_type(unit) => {
                " That depends on the character set, which no file names.".to_owned()
            }
            None => String::new(),
        };
        // That has to be said of each statement, and so has a better way to write it.
        let may_fail = cost.reasons.iter().any(|reason| reason.is(ReasonCode::NotNull));
        let or_copies = possible_copy_note(file, unit);
        let appended = sql_with_members_appended(unit);
        let (why, can_append) = match appended {
            None if inserts_members(unit) => (String::new(), true),
            Some(_) => (" New members stand between old ones, so every row gets other numbers.".to_owned(), true),
            None => (why, false),
        };
        let message = format!("Every write of the cluster waits while {does}.{why}{unless}{or_copies}{in_vain} {wait}");
        let report = sink.report(costliest_clause_span(file, unit), message).stalls(wait);
        if can_append {
            report.help(APPEND_MEMBERS_HELP).instead(appended.map(|sql| format!("{sql};")));
        } else if !may_fail {
            report.waits(Some(wait));
        }
    }
}

/// What must be true of the indexes that the statement drops and makes again, where their current form is unknown: the server
/// compares them.
fn recreated_index_condition(unit: &Unit<'_>) -> Option<String> {
    let (mut dropped, mut added) = (Vec::new(), Vec::new());
    for operation in unit.operations().filter(|_| unit.before.is_none()) {
        match operation {
            Operation::DropKey { name, .. } => dropped.push(name),
            Operation::AddKey(key) => added.push(key.written_name()?),
            _ => return None,
        }
    }
    let names = |keys: &[&Ident]| keys.iter().map(|name| quoted(name)).collect::<Vec<_>>().join(" and ");
    let have = if added.len() == 1 { "has" } else { "have" };
    let lower: HashSet<String> = dropped.iter().map(|name| name.value.to_lowercase()).collect();
    if !added.is_empty() && added.iter().all(|name| lower.contains(&name.value.to_lowercase())) {
        return Some(format!("{} {have} the same columns", names(&added)));
    }
    // The same index under another name is renamed.
    (added.len() == 1 && dropped.len() == 1).then(|| format!("{} has the same columns", names(&dropped)))
}

/// Whether a column gets another kind of type: that rewrites every row, whatever the character set is.
fn changes_type(unit: &Unit<'_>) -> bool {
    let (Some(before), Some(after)) = (&unit.before, &unit.after) else { return false };
    let changed = |old: &Column| after.column_by_id(old.id).is_some_and(|new| new.data_type.base != old.data_type.base);
    before.columns.iter().any(changed)
}

/// The same where only the column's definition is known, from the files before.
fn inserts_members(unit: &Unit<'_>) -> bool {
    unit.operations().any(|operation| {
        let Some((old, column)) = operation.redefined_column() else { return false };
        let Some(earlier) = unit.earlier.get(&old.value.to_lowercase()) else { return false };
        let before = crate::ddl::parse(&format!("ALTER TABLE t ADD c {earlier}"), unit.dialect);
        let members = |column: &ColumnDef| -> Vec<String> {
            column.data_type.members.iter().map(|member| member.value.clone()).collect()
        };
        let now = members(column);
        before.operations().into_iter().any(|operation| match operation {
            Operation::AddColumn { column, .. } => {
                let old = members(column);
                !old.is_empty() && old.iter().all(|member| now.contains(member)) && !now.starts_with(&old)
            }
            _ => false,
        })
    })
}

/// The statement with new members of an ENUM or SET after the old ones, where that is cheaper.
fn sql_with_members_appended(unit: &Unit<'_>) -> Option<String> {
    unit.operations().find_map(Operation::redefined_column)?;
    let applied = Applied { before: unit.before.clone(), after: unit.after.clone(), ..Applied::default() };
    let judgement = judge(&unit.ast, unit.sql, &applied, &unit.profile);
    append_members(&unit.ast, unit.sql, &applied, &judgement, &unit.profile).map(|(sql, _)| sql)
}

/// The first clause that is as expensive as the whole statement; else its head.
fn costliest_clause_span(file: &ParsedFile<'_>, unit: &Unit<'_>) -> Range<usize> {
    let (Body::AlterTable(alter), Some(whole)) = (&unit.ast.body, file.cost(unit)) else { return unit.head() };
    if let [only] = &alter.clauses[..] {
        return unit.range(only.span);
    }
    let worst = alter.clauses.iter().find(|clause| {
        // Judging a clause is slow, and a plain index alone never rebuilds a table in place.
        let is_plain_index = matches!(&clause.operation, Operation::AddKey(key) if key.key_type == KeyType::Index);
        if is_plain_index && whole.is_rebuild() && whole.algorithm == Algorithm::Inplace {
            return false;
        }
        let own = unit.clause_cost(clause);
        own.is_some_and(|own| own.moves == whole.moves && own.algorithm == whole.algorithm)
    });
    worst.map_or_else(|| unit.head(), |clause| unit.range(clause.span))
}

/// What the author wrote against a stall, and what does not help in total order isolation.
fn useless_options_note(unit: &Unit<'_>) -> String {
    let (lock, wait) = match &unit.ast.body {
        Body::AlterTable(alter) => (alter.online || alter.lock.as_deref() == Some("NONE"), alter.wait),
        Body::CreateIndex(create) => (create.lock.as_deref() == Some("NONE"), None),
        _ => (false, None),
    };
    let timeout = unit.ast.set_statement.iter().any(|one| one.name == "lock_wait_timeout");
    let mut written = Vec::new();
    written.extend(lock.then_some("LOCK=NONE"));
    written.extend(wait.map(|wait| if wait == LockWait::NoWait { "NOWAIT" } else { "WAIT" }));
    written.extend(timeout.then_some("lock_wait_timeout"));
    match written.as_slice() {
        [] => String::new(),
        written => format!(" That is so in spite of {}.", written.join(" and ")),
    }
}

/// MODIFY or CHANGE of columns whose old definitions are not known. The worst one decides.
fn report_possible_copy(file: &ParsedFile<'_>, unit: &Unit<'_>, table: &str, sink: &mut Sink) {
    let retyped = restated(unit).find_map(|one| {
        let old = file.required_type(unit, &one.old.value)?;
        is_stored_differently(&old, &one.column.data_type.name).then_some((one, old))
    });
    if let Some(((one, old), wait)) = retyped.zip(Wait::of(&Job::usual(Algorithm::Copy), file.size(unit))) {
        let why = format!("It runs where {} is of type {old}, which is stored differently.", quoted(one.old));
        let message = format!("Every write of the cluster waits while {table} is copied row by row. {why} {wait}");
        sink.report(unit.range(one.clause.span), message).stalls(wait).waits(Some(wait));
        return;
    }
    let judged = restated(unit).map(|one| (severity_of_possible_copy(one.old, one.column), one));
    let Some((severity, Restated { clause, old, column })) = judged.min_by_key(|(severity, _)| Reverse(*severity))
    else {
        return;
    };
    let not_null = column.nullable == Some(false);
    let nulls = if not_null && !column.auto_increment {
        ". If it allows NULL today, a NULL makes the statement fail"
    } else {
        ""
    };
    let message = format!(
        "{table} may be copied while every write of the cluster waits. That depends on today's type, length, character set and \
         NULL of {}{nulls}.",
        quoted(old)
    );
    sink.report(unit.range(clause.span), message)
        .severity(severity)
        .about(Problem::Stall)
        .depends()
        .help("`schema lint --schema DUMP` knows the old definition. With ALGORITHM=INSTANT the server refuses rather than copies.");
}

/// Whether two types are different ones among those that no server turns into each other without a copy. `old` is named as in
/// information_schema.
fn is_stored_differently(old: &str, new: &BaseType) -> bool {
    use BaseType as T;
    const TYPES: &[(&str, BaseType)] = &[
        ("tinyint", T::TinyInt),
        ("smallint", T::SmallInt),
        ("int", T::Int),
        ("bigint", T::BigInt),
        ("varchar", T::VarChar),
        ("text", T::Text),
        ("mediumtext", T::MediumText),
        ("longtext", T::LongText),
    ];
    TYPES.iter().any(|(name, _)| *name == old) && TYPES.iter().any(|(name, known)| known == new && *name != old)
}

/// A change that is cheap in the character set that new tables have, where the files do not say that the table has it. Servers
/// before 11.6 default to latin1, and copy the table for VARCHAR(255) to VARCHAR(1000).
fn report_charset_copy(file: &ParsedFile<'_>, unit: &Unit<'_>, table: &str, sink: &mut Sink) {
    /// Bytes of a character in latin1, utf8mb3 and utf8mb4.
    const USUAL_BYTES_PER_CHAR: &[u64] = &[1, 3, 4];
    let Body::AlterTable(alter) = &unit.ast.body else { return };
    let Some(column) = file
        .column_by_charset(unit, USUAL_BYTES_PER_CHAR)
        .filter(|_| !file.is_small(unit) && !has_algorithm_guard(alter))
    else {
        return;
    };
    let message = format!(
        "{table} may be copied while every write of the cluster waits. That depends on today's character set of `{}`, which no file \
         names.",
        column.name
    );
    sink.report(unit.head(), message)
        .severity(Severity::Warning)
        .about(Problem::Stall)
        .depends()
        .help("With ALGORITHM=INSTANT the server refuses rather than copies.");
}

/// What else the server may have to do where a statement builds an index, and redefines an unknown column.
pub(super) fn possible_copy_note(file: &ParsedFile<'_>, unit: &Unit<'_>) -> String {
    let builds = file.cost(unit).is_some_and(|cost| cost.moves == Moves::Keys) && may_take_long(file, unit);
    restated(unit).next().filter(|_| builds).map_or(String::new(), |one| {
        format!(
            " The whole table is copied if {} has another type, length, character set or NULL today.",
            quoted(one.old)
        )
    })
}

/// How likely it is that a column gets a definition for which every row is rewritten.
fn severity_of_possible_copy(old: &Ident, column: &ColumnDef) -> Severity {
    // As a rule a VARCHAR is redefined to make it longer. That is cheap where its length is kept in one byte before and after.
    let bytes = match column.data_type.name {
        BaseType::VarChar => column.data_type.length.map(|length| length.saturating_mul(4)),
        BaseType::VarBinary => column.data_type.length,
        _ => None,
    };
    let longer = bytes.is_some_and(|bytes| bytes <= 255) && !names_charset(column);
    // CHANGE to another name repeats the definition. Where it says nothing about NULL, NOT NULL may have been forgotten.
    let renamed = !same_name(&old.value, &column.name.value) && (column.nullable.is_some() || column.default.is_some());
    if longer || renamed { Severity::Info } else { Severity::Warning }
}

/// Whether a rebuild depends on a column's current definition, and that definition is unknown.
pub(super) fn may_take_long(file: &ParsedFile<'_>, unit: &Unit<'_>) -> bool {
    let Body::AlterTable(alter) = &unit.ast.body else { return false };
    let unknown = file.cost(unit).is_some_and(|cost| !cost.known) && !file.is_small(unit);
    unknown && restated(unit).next().is_some() && !has_algorithm_guard(alter)
}

/// A column that is redefined.
struct Restated<'u> {
    clause: &'u Clause,
    old: &'u Ident,
    column: &'u ColumnDef,
}

/// The redefined columns whose old definition is in no file.
fn restated<'u>(unit: &'u Unit<'_>) -> impl Iterator<Item = Restated<'u>> {
    let clauses = unit.alter().into_iter().flat_map(|alter| &alter.clauses);
    let all = clauses
        .filter_map(|clause| clause.operation.redefined_column().map(|(old, column)| Restated { clause, old, column }));
    all.filter(|one| !unit.earlier.contains_key(&one.old.value.to_lowercase()))
}

/// An ALGORITHM that makes the server refuse what would be expensive.
fn has_algorithm_guard(alter: &AlterTable) -> bool {
    matches!(alter.algorithm.as_deref(), Some("INSTANT" | "NOCOPY"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lint::testing::{lint_finds, lint_finds_with_schema, lint_ok, lint_ok_with_schema};

    #[test]
    fn severity_follows_what_happens_and_how_large_the_table_is() {
        for (sql, says) in [
            ("ALTER TABLE t FORCE", "`t` is rebuilt"),
            ("CREATE INDEX a ON t (a)", "an index is built"),
            ("ALTER TABLE t ADD COLUMN s INT AS (id + 1) STORED", "copied row by row"),
            ("ALTER TABLE t REORGANIZE PARTITION p INTO (PARTITION q VALUES LESS THAN (9))", "into other partitions"),
            ("ALTER TABLE t EXCHANGE PARTITION p WITH TABLE u", "rows are read"),
            ("OPTIMIZE TABLE t", "`t` is"),
        ] {
            let found = lint_finds(sql, "cluster-stall");
            assert_eq!(found.severity, Severity::Warning, "{sql}");
            assert!(found.message.contains(says) && found.message.contains("rows on"), "{found:?}");
        }
        // Some milliseconds.
        for sql in ["ALTER TABLE t TRUNCATE PARTITION p", "DROP INDEX a ON t", "OPTIMIZE LOCAL TABLE t"] {
            let found = crate::lint::testing::found("", sql);
            assert!(!found.iter().any(|finding| finding.rule == "cluster-stall"), "{found:?}");
        }
        lint_ok("DROP INDEX a ON t");
    }

    #[test]
    fn what_is_not_known_is_said_with_an_if() {
        let found = lint_finds("ALTER TABLE t MODIFY data MEDIUMBLOB NOT NULL", "cluster-stall");
        assert!(found.message.starts_with("`t` may be copied") && found.message.contains("a NULL makes"), "{found:?}");
        for (clauses, severity) in [
            ("MODIFY a VARCHAR(60) NULL, MODIFY b INT NULL", Severity::Warning),
            // The length of VARCHAR(64) may take one byte, and the length of this type two.
            ("MODIFY a VARCHAR(255) NULL", Severity::Warning),
            ("CHANGE a b BIGINT", Severity::Warning),
            ("CHANGE a b BIGINT NOT NULL", Severity::Info),
        ] {
            let found = crate::lint::testing::found("", &format!("ALTER TABLE t {clauses}"));
            let stall = found.iter().find(|finding| finding.rule == "cluster-stall").unwrap();
            assert_eq!(stall.severity, severity, "{clauses}");
        }
        let longer = lint_finds(
            "ALTER TABLE t MODIFY a VARCHAR(20) NOT NULL;\nALTER TABLE u MODIFY b VARCHAR(9)",
            "cluster-stall",
        );
        assert!(longer.severity == Severity::Info && longer.message.ends_with("The same in line 2."), "{longer:?}");
        for key in ["INDEX (a)", "UNIQUE (a)"] {
            let both = &crate::lint::testing::found("", &format!("ALTER TABLE t MODIFY a VARCHAR(60), ADD {key}"))[0];
            assert!(both.message.contains("The whole table is copied if `a` has another type"), "{both:?}");
        }
        lint_ok("ALTER TABLE t MODIFY data MEDIUMBLOB NOT NULL, ALGORITHM=INSTANT");
        let table = "CREATE TABLE t (id INT PRIMARY KEY, data BLOB NOT NULL)";
        lint_finds_with_schema(table, "ALTER TABLE t MODIFY data MEDIUMBLOB NOT NULL", "cluster-stall");
        lint_ok_with_schema(table, "ALTER TABLE t MODIFY data BLOB NOT NULL COMMENT 'x'");
    }

    #[test]
    fn a_condition_may_name_the_old_type() {
        for (condition, says) in [
            ("EXISTS (SELECT 1 FROM c WHERE column_name = 'a' AND data_type = 'varchar')", "is copied"),
            ("NOT EXISTS (SELECT 1 FROM c WHERE column_name = 'a' AND data_type = 'varchar')", "may be copied"),
            ("EXISTS (SELECT 1 FROM c WHERE column_name = 'b' AND data_type = 'varchar')", "may be copied"),
            ("EXISTS (SELECT 1 FROM c WHERE column_name = 'a' AND data_type = 'text')", "may be copied"),
        ] {
            let block = format!("BEGIN NOT ATOMIC IF {condition} THEN ALTER TABLE t MODIFY a TEXT; END IF; END");
            assert!(lint_finds(&block, "cluster-stall").message.contains(says), "{condition}");
        }
    }

    #[test]
    fn an_index_may_be_made_as_it_was() {
        let says =
            |sql| lint_finds(sql, "cluster-stall").message.contains("Nothing is built if `k` has the same columns");
        assert!(says("ALTER TABLE t DROP INDEX k, ADD INDEX k (a)"));
        assert!(says("ALTER TABLE t DROP INDEX k, ADD INDEX l (a)"), "the server renames it then");
        assert!(!says("ALTER TABLE t DROP INDEX k, ADD INDEX l (a), ADD INDEX m (b)"));
        let two =
            lint_finds("ALTER TABLE t DROP INDEX k, DROP INDEX l, ADD INDEX k (a), ADD INDEX l (b)", "cluster-stall");
        assert!(two.message.contains("Nothing is built if `k` and `l` have the same columns today"), "{two:?}");
    }

    #[test]
    fn the_character_set_matters_where_the_type_stays() {
        let table = "CREATE TABLE t (id INT PRIMARY KEY, a VARCHAR(100), b INT)";
        for (sql, depends) in [
            ("ALTER TABLE t MODIFY a VARCHAR(100) CHARACTER SET utf8", true),
            ("ALTER TABLE t MODIFY a TEXT CHARACTER SET utf8", false),
            ("ALTER TABLE t MODIFY a VARCHAR(200), MODIFY b BIGINT", false),
        ] {
            let found = lint_finds_with_schema(table, sql, "cluster-stall");
            assert_eq!(found.message.contains("character set"), depends, "{found:?}");
        }
        // One byte holds the length in latin1 only.
        let table = "CREATE TABLE t (id INT PRIMARY KEY, a VARCHAR(200))";
        let found = lint_finds_with_schema(table, "ALTER TABLE t MODIFY a VARCHAR(300)", "cluster-stall");
        assert!(found.message.contains("today's character set of `a`"), "{found:?}");
        lint_ok_with_schema(&format!("{table} CHARACTER SET utf8mb4"), "ALTER TABLE t MODIFY a VARCHAR(300)");
    }

    #[test]
    fn a_column_is_known_from_the_statements_before() {
        let add = "ALTER TABLE t ADD COLUMN c VARCHAR(10) NULL, ALGORITHM=INSTANT;";
        lint_ok(&format!("{add} ALTER TABLE t MODIFY c VARCHAR(20) NULL"));
        let found = lint_finds(&format!("{add} ALTER TABLE t MODIFY c INT NULL"), "cluster-stall");
        assert!(found.message.contains("copied row by row"), "{found:?}");
        let charset =
            lint_finds(&format!("{add} ALTER TABLE t MODIFY c VARCHAR(20) CHARACTER SET utf8"), "cluster-stall");
        assert!(charset.message.starts_with("`t` may be copied"), "{charset:?}");
    }

    #[test]
    fn a_table_is_named_once_by_the_statement_that_takes_longest() {
        let table = "CREATE TABLE t (id INT PRIMARY KEY, a INT); CREATE TABLE u (id INT PRIMARY KEY, a INT)";
        let sql =
            "CREATE INDEX a ON t (a);\nALTER TABLE t MODIFY a BIGINT;\nDROP INDEX a ON t;\nCREATE INDEX b ON t (a, id)";
        let found = lint_finds_with_schema(table, sql, "cluster-stall");
        assert!(found.message.contains("copied row by row"), "{found:?}");
        assert!(found.message.ends_with("Much the same in lines 1, 4."), "{found:?}");
        let stalls = |sql: &str| {
            let found = crate::lint::testing::found(table, sql);
            found.iter().filter(|finding| finding.rule == "cluster-stall").count()
        };
        assert_eq!(stalls("CREATE INDEX a ON t (a); ALTER TABLE u MODIFY a BIGINT"), 2);
        // For an unknown table, no other rule says that rows may be NULL.
        let add = "ALTER TABLE v ADD COLUMN c INT NULL, ALGORITHM=INSTANT; UPDATE v SET c = 1 WHERE id = 1;";
        let found = crate::lint::testing::found(
            "",
            &format!("{add} ALTER TABLE v MODIFY c INT NOT NULL DEFAULT 0; CREATE INDEX a ON v (b)"),
        );
        assert_eq!(found.iter().filter(|finding| finding.rule == "cluster-stall").count(), 2, "{found:?}");
        // A comment speaks of its own statement.
        let ignored =
            "ALTER TABLE t MODIFY a BIGINT; -- schema: ignore[cluster-stall] at night\nCREATE INDEX a ON t (a)";
        assert_eq!(stalls(ignored), 1);
    }

    #[test]
    fn what_does_not_help_is_said() {
        let found = lint_finds("ALTER ONLINE TABLE t WAIT 5 FORCE", "cluster-stall");
        assert!(found.message.contains("in spite of LOCK=NONE and WAIT"), "{found:?}");
    }
}
