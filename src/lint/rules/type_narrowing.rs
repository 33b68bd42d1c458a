//! Types that hold less than the old ones.

use crate::ddl::model::{ColumnType, bytes_per_character};
use crate::ddl::{Fit, fit};
use crate::lint::{Group, NameChange, ParsedFile, Problem, Rule, Severity, Sink};
use crate::reason_code::RowDefect;

pub(super) const RULE: Rule = Rule::new("type-narrowing", Group::Data, Severity::Warning)
    .needs_context()
    .page(include_str!("../../../docs/rules/type-narrowing.md"))
    .check(check);

fn check(file: &ParsedFile<'_>, sink: &mut Sink) {
    for (unit, alter, clause) in file.clauses() {
        let Some((old, column)) = clause.operation.redefined_column() else { continue };
        // NULL fits into every type.
        if file.column_done_after(unit, NameChange::DropsColumn, &alter.table, &column.name.value)
            || file.holds_nulls(unit, &alter.table, old)
        {
            continue;
        }
        let Some((before, after)) = unit.table_before_and_after() else { continue };
        let (Some(before), Some(after)) = (before.column(&old.value), after.column(&column.name.value)) else {
            continue;
        };
        // Members that go have a rule of their own.
        let members = !before.data_type.members.is_empty() && !after.data_type.members.is_empty();
        let fit = fit(&before.data_type, &after.data_type);
        if !members && fit != Fit::Whole {
            let codes = [RowDefect::TooLong, RowDefect::OutOfRange];
            let question = codes.into_iter().find_map(|code| file.ask(unit, Some(clause), code));
            if let Some((from, to)) = widened_text_charsets(&before.data_type, &after.data_type) {
                let message = format!(
                    "Letters of `{}` of {} may take more bytes in {to} than in {from}: the statement fails if a value no longer \
                     fits into {}.",
                    old.value,
                    unit.quoted(&alter.table),
                    after.data_type
                );
                sink.report(unit.range(column.data_type.span), message)
                    .severity(Severity::Info)
                    .column(&old.value)
                    .asks(question);
                continue;
            }
            let wait =
                file.wait_text(unit, "The server copies the table first, while every write of the cluster waits.");
            // If the types print the same, their character sets differ.
            let (old_type, new_type) = (&before.data_type, &after.data_type);
            let same = old_type.to_string() == new_type.to_string() && old_type.charset != new_type.charset;
            let called = |data_type: &ColumnType| match &data_type.charset {
                Some(charset) if same => format!("character set {charset}"),
                None if same => "the server's character set".to_owned(),
                _ => data_type.to_string(),
            };
            let numbered = !old_type.members.is_empty() && fit == Fit::Cut;
            let happens = match fit {
                _ if numbered => "each member becomes its number, without an error",
                Fit::Cut => "values may be rounded or cut without an error",
                _ => "the statement fails at the first one that does not fit; without strict mode the value is cut",
            };
            let message = format!(
                "`{}` of {} goes from {} to {}, which does not hold all its values: {happens}.{wait}",
                old.value,
                unit.quoted(&alter.table),
                called(old_type),
                called(new_type)
            );
            sink.report(unit.range(column.data_type.span), message)
                .mentions(Problem::Stall)
                .column(&old.value)
                .help("`schema plan` checks that all values fit.")
                .asks(question.filter(|_| !numbered));
        }
    }
}

/// The character sets of a TEXT that stays what it is, where the new one has every character of the old one, in more bytes.
fn widened_text_charsets<'t>(old: &'t ColumnType, new: &'t ColumnType) -> Option<(&'t str, &'t str)> {
    let (from, to) = old.charset.as_deref().zip(new.charset.as_deref())?;
    let longer = bytes_per_character(Some(from)) == 1 && to.starts_with("utf");
    (old.base == new.base && old.base.is_text() && longer).then_some((from, to))
}

#[cfg(test)]
mod tests {
    use crate::lint::Severity;
    use crate::lint::testing::found;

    #[test]
    fn a_character_set_with_longer_characters_is_a_note() {
        let table = "CREATE TABLE t (id INT PRIMARY KEY, a TEXT) CHARACTER SET latin1";
        let found = found(table, "ALTER TABLE t MODIFY a TEXT CHARACTER SET utf8mb4");
        let rules: Vec<_> = found.iter().map(|finding| (finding.rule, finding.severity)).collect();
        assert_eq!(rules, [("cluster-stall", Severity::Warning), ("type-narrowing", Severity::Info)], "{found:#?}");
    }

    #[test]
    fn a_loss_without_an_error_is_called_so() {
        let table = "CREATE TABLE t (id INT PRIMARY KEY, a INT, b ENUM('5', '7'))";
        for (clause, says) in
            [("a FLOAT", "rounded or cut without"), ("b INT", "its number"), ("a TINYINT", "fails at")]
        {
            let found = found(table, &format!("ALTER TABLE t MODIFY {clause}"));
            assert!(found[0].message.contains(says), "{found:?}");
        }
    }

    #[test]
    fn one_column_that_is_known_is_enough() {
        let says = |before: &str| {
            let found = found("", &format!("{before}; ALTER TABLE t MODIFY a VARCHAR(64) NOT NULL, MODIFY b INT"));
            found.iter().any(|finding| finding.message.contains("`a` of `t` goes from varchar(255) to varchar(64)"))
        };
        assert!(says("ALTER TABLE t MODIFY a VARCHAR(255) NOT NULL"));
        assert!(!says("ALTER TABLE t MODIFY a VARCHAR(60) NOT NULL"));
    }

    #[test]
    fn a_character_set_that_holds_less_is_named() {
        let table = "CREATE TABLE t (id INT PRIMARY KEY, a TEXT) CHARACTER SET utf8mb4";
        let found = found(table, "ALTER TABLE t MODIFY a TEXT CHARACTER SET latin1");
        let narrowing = found.iter().find(|finding| finding.rule == "type-narrowing").unwrap();
        assert!(narrowing.message.contains("goes from character set utf8mb4 to character set latin1"), "{narrowing:?}");
    }
}
