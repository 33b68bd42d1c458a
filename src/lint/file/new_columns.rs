//! What a column that the file has added holds in every row: its default.

use super::name_changes::NameChange;
use super::nested_statements::By;
use super::parsed::ParsedFile;
use super::statement::Unit;
use crate::ddl::ast::{DefaultValue, Ident, ObjectName, Operation};
use crate::ddl::model::same_name;
use crate::dml::Reach;

impl ParsedFile<'_> {
    /// Whether a column held this value in every row when the file added it, before this statement. `None` stands for NULL.
    pub(crate) fn was_added_with_value(
        &self,
        unit: &Unit<'_>,
        table: &ObjectName,
        name: &Ident,
        value: Option<&str>,
    ) -> bool {
        match value {
            None => self.column_done_before(unit, NameChange::MakesNulls, table, &name.value),
            Some(value) => {
                self.adding_statement_and_value(unit, table, name).is_some_and(|(_, default)| default == value)
            }
        }
    }

    /// Whether the file has given a column a value that is written out, in every row that had none, and none since that may be NULL.
    pub(crate) fn is_filled(&self, unit: &Unit<'_>, table: &ObjectName, name: &Ident) -> bool {
        let is_it = |other: &Ident| same_name(&other.value, &name.value);
        for change in self.row_changes(unit, table).rev() {
            let other = &self.units[change.moment.statement];
            let Some(dml) = other.dml() else { continue };
            if dml.verb.inserts() {
                return false;
            }
            if !change.columns.iter().flatten().any(|column| same_name(column, &name.value)) {
                continue;
            }
            if !other.assigned_literals().is_some_and(|values| values.iter().any(|(column, _)| is_it(column))) {
                return false;
            }
            // It must change every row with NULL. A statement in a block may not run.
            let reach = other.reach(dml, &|_, column, value| value.is_none() && is_it(column));
            if reach.is_some_and(|(reach, tables)| reach == Reach::All && tables.len() == 1) && other.by == By::Itself {
                let since =
                    self.units_before(unit).rev().take_while(|one| one.moment.statement > other.moment.statement);
                return !since.into_iter().any(Unit::may_write_any_table);
            }
        }
        false
    }

    /// Whether the statement gives columns only the values that they have in every row since the file added them.
    pub(crate) fn changes_nothing(&self, unit: &Unit<'_>) -> bool {
        let tables = unit.written();
        let (Some(values), [table]) = (unit.assigned_literals(), tables.as_slice()) else { return false };
        values.iter().all(|(name, value)| {
            let added = self.adding_statement_and_value(unit, table, name).filter(|(_, default)| default == value);
            added.is_some_and(|(statement, _)| self.last_written(unit, table).is_none_or(|last| last < statement))
        })
    }

    /// The number of the file's ADD COLUMN, and the value that it gives every row.
    fn adding_statement_and_value(&self, unit: &Unit<'_>, table: &ObjectName, name: &Ident) -> Option<(usize, String)> {
        let at = self.statement_adding_column(unit, table, name)?;
        let made = &self.units[at];
        let default = made.ast.operations().into_iter().find_map(|operation| match operation {
            // IF NOT EXISTS may find another column.
            Operation::AddColumn { column, if_not_exists: false, .. } if same_name(&column.name.value, &name.value) => {
                column.default.as_ref()
            }
            _ => None,
        });
        let Some(DefaultValue::Literal(value)) = default else { return None };
        Some((at, made.text(value.span).trim_matches(['\'', '"']).to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use crate::lint::Severity;
    use crate::lint::testing::found;

    #[test]
    fn an_update_of_a_new_column_reaches_what_its_default_says() {
        let says = |sql: &str| {
            let found = found("", &format!("ALTER TABLE t ADD COLUMN a INT NOT NULL DEFAULT '5'; {sql}"));
            found.iter().find(|finding| finding.rule == "unbatched-dml").map(|finding| finding.severity)
        };
        assert_eq!(says("UPDATE t SET a = id WHERE a = 5"), Some(Severity::Warning));
        assert_eq!(says("UPDATE t SET a = id WHERE a = 6"), None);
        assert_eq!(says("UPDATE t SET a = 5"), None, "no row changes");
        assert_eq!(says("UPDATE t SET a = 6"), Some(Severity::Warning));
        assert_eq!(says("UPDATE t SET a = id WHERE id < 9; UPDATE t SET a = 5"), Some(Severity::Warning));
    }
}
