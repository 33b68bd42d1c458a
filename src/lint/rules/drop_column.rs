//! DROP COLUMN.
//!
//! A column that the same file has added is not reported.

use foldhash::HashMap;

use super::rename_column::has_new_name;
use crate::ddl::ast::Operation;
use crate::ddl::model::same_name;
use crate::ddl::{Instead, Loss, Lost};
use crate::lint::clauses::old_and_new_name;
use crate::lint::questions::consent_to_loss;
use crate::lint::{Group, NameChange, ParsedFile, Rule, Severity, Sink, Unit};

pub(super) const RULE: Rule = Rule::new("drop-column", Group::Compatibility, Severity::Warning)
    .page(include_str!("../../../docs/rules/drop-column.md"))
    .check(check);

fn check(file: &ParsedFile<'_>, sink: &mut Sink) {
    let later = Added::by(file);
    for (at, unit) in file.units.iter().enumerate() {
        for (place, mut loss) in file.losses(unit) {
            later.find_re_added(file, at, &mut loss);
            let (Lost::Column { column, then }, Some(table)) = (&loss.lost, unit.ast.objects.first()) else { continue };
            // This file added it, so nothing depends on it.
            if file.column_done_before(unit, NameChange::MakesColumn, table, column) {
                continue;
            }
            let replaced = *then != Instead::Nothing
                || file.column_done_after(unit, NameChange::MakesColumn, table, column)
                || renames_to(unit, column);
            // The file has changed rows, so it may have kept the values in another column.
            if replaced && file.writes_rows(table) {
                continue;
            }
            let keep = loss.keep.take();
            let fails =
                keep.as_ref().is_some_and(|keep| keep.to_uppercase().contains("NOT NULL")) && allows_null(unit, column);
            let say_so = |how: &str| format!("{how}: {}", consent_to_loss(unit, &RULE));
            let (if_meant, after_release) = (
                say_so("If it is meant, say so"),
                say_so("First release an application that does not use the column. Then say so"),
            );
            let (more, help) = match (&keep, replaced) {
                (Some(_), _) if fails => (
                    "",
                    "MODIFY changes the column and keeps the values. It fails while a row has NULL there: fill those first.",
                ),
                (Some(_), _) => ("", "MODIFY changes the column and keeps the values."),
                (None, true) if *then == Instead::Nothing => {
                    (" Another one takes its name.", "To change a column and keep its values, write MODIFY COLUMN.")
                }
                (None, true) => ("", "To change a column and keep its values, write MODIFY COLUMN."),
                // The application does not find the table at all.
                (None, false) if has_new_name(file, unit, table) => ("", if_meant.as_str()),
                (None, false) => (" Every statement that names it fails from then on.", after_release.as_str()),
            };
            let keep = keep.filter(|_| !fails).map(|keep| format!("{keep};"));
            let column = column.clone();
            sink.report(place, format!("{loss}{more}")).help(help).instead(keep).column(&column);
        }
    }
}

/// Whether the same statement gives the name to another column.
fn renames_to(unit: &Unit<'_>, name: &str) -> bool {
    unit.operations().filter_map(old_and_new_name).any(|(_, new)| same_name(&new.value, name))
}

/// Whether the column may be NULL today.
fn allows_null(unit: &Unit<'_>, column: &str) -> bool {
    unit.before.as_ref().and_then(|table| table.column(column)).is_none_or(|column| column.nullable)
}

/// The statements that add a column, by its name in lower case.
struct Added(HashMap<String, Vec<usize>>);

impl Added {
    fn by(file: &ParsedFile<'_>) -> Self {
        let mut added: HashMap<String, Vec<usize>> = HashMap::default();
        for (at, unit) in file.units.iter().enumerate() {
            for operation in unit.operations() {
                if let Operation::AddColumn { column, .. } = operation {
                    added.entry(column.name.value.to_lowercase()).or_default().push(at);
                }
            }
        }
        Self(added)
    }

    /// Whether the next statement that adds a column of that name adds it to the same table, on the same way.
    fn find_re_added(&self, file: &ParsedFile<'_>, at: usize, loss: &mut Loss) {
        let Lost::Column { column, .. } = &loss.lost else { return };
        let Some(places) = self.0.get(&column.to_lowercase()) else { return };
        let next = places.get(places.partition_point(|place| *place <= at)).map(|place| &file.units[*place]);
        if let Some(next) = next.filter(|next| next.direction == file.units[at].direction) {
            loss.note_if_added_again(&next.ast, next.sql, next.database.as_deref());
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::lint::testing::{found, lint_finds};

    #[test]
    fn what_becomes_of_the_column_is_said() {
        let message = |sql: &str| lint_finds(sql, "drop-column").message;
        assert!(message("ALTER TABLE t DROP COLUMN a, ALGORITHM=INSTANT").contains("fails from then on"));
        assert!(
            message("ALTER TABLE t DROP COLUMN a, ADD COLUMN a BIGINT NOT NULL, ALGORITHM=INSTANT")
                .contains("new, empty one")
        );
        let two = "ALTER TABLE t DROP COLUMN a, ALGORITHM=INSTANT; ALTER TABLE t ADD a VARCHAR(9) NOT NULL, ALGORITHM=INSTANT";
        assert!(message(two).contains("new, empty one"));
        let renamed = "ALTER TABLE t DROP COLUMN a, ALGORITHM=INSTANT; ALTER TABLE t CHANGE b a INT, ALGORITHM=INSTANT";
        assert!(found("", renamed)[0].message.ends_with("Another one takes its name."));
        let swap = "ALTER TABLE t DROP COLUMN a, RENAME COLUMN b TO a, ALGORITHM=INSTANT";
        let drops = |sql: &str| found("", sql).into_iter().find(|finding| finding.rule == "drop-column");
        assert!(drops(swap).unwrap().message.ends_with("Another one takes its name."));
        assert_eq!(drops(&format!("UPDATE t SET b = a; {swap}")), None);
        let again = "ALTER TABLE t DROP COLUMN a, ADD COLUMN a BIGINT NOT NULL, ALGORITHM=INSTANT";
        let instead = |null: &str| {
            let found = found(&format!("CREATE TABLE t (id INT PRIMARY KEY, a INT {null})"), again);
            found.into_iter().find(|finding| finding.rule == "drop-column").unwrap().instead
        };
        assert!(instead("NOT NULL").is_some());
        assert_eq!(instead("NULL"), None, "MODIFY would fail on rows with NULL");
        let own = "ALTER TABLE t ADD COLUMN a INT, ALGORITHM=INSTANT; ALTER TABLE t DROP COLUMN a, ALGORITHM=INSTANT";
        assert!(found("", own).is_empty());
        let absent = found("CREATE TABLE t (id INT PRIMARY KEY)", "ALTER TABLE t DROP COLUMN IF EXISTS a");
        assert!(absent.is_empty(), "{absent:?}");
    }
}
