//! The columns that a row change alters without assigning them: by ON UPDATE, by a BEFORE trigger, or by a cascade of an UPDATE.

use std::collections::BTreeSet;

use super::footprint::RowFootprint;
use crate::ddl::ast::ReferentialAction;
use crate::ddl::model::{Catalog, Table};
use crate::dml::Verb;
use crate::plan::watch::replay::ColumnName;
use crate::sql::{TableName, tokens};
use crate::usage::{Program, lower};

/// What an UPDATE or an ON DUPLICATE KEY UPDATE assigns itself, in lower case.
pub(super) struct Assignments<'a> {
    pub(super) tables: &'a [TableName],
    /// All columns on the left of `=`. ON UPDATE leaves these alone.
    pub(super) named: &'a [String],
    /// Those of them that may get another value.
    pub(super) changed: &'a BTreeSet<String>,
}

pub(super) fn implied_changes(
    own: &Assignments<'_>,
    footprint: &RowFootprint,
    catalog: &Catalog,
) -> BTreeSet<ColumnName> {
    let mut implied = footprint.assigned_by_triggers.clone();
    let is_own = |name: &TableName| !own.named.is_empty() && own.tables.contains(name);
    let is_side_effect = |name: &TableName| footprint.side_effects.contains(&(name.clone(), Verb::Update));
    if own.named.is_empty() && footprint.uses.written.iter().all(|(_, verb)| *verb != Verb::Update) {
        return implied;
    }
    let tables = Vec::from_iter(catalog.tables().filter_map(|table| Some((name_of(table)?, table))));
    let mut changed = BTreeSet::new();
    for (name, table) in &tables {
        let is_anywhere =
            is_side_effect(name) || !is_own(name) && footprint.uses.written.contains(&(name.clone(), Verb::Update));
        for column in table.columns.iter().filter(|_| is_own(name) || is_anywhere) {
            let place = (name.clone(), column.name.to_lowercase());
            if column.row_start || column.on_update_now && (is_anywhere || !own.named.contains(&place.1)) {
                implied.insert(place);
            } else if is_anywhere || own.changed.contains(&place.1) {
                changed.insert(place);
            }
        }
    }
    loop {
        let known = implied.len();
        for (name, child) in &tables {
            for key in child.foreign_keys.iter().filter(|key| cascades(key.on_update)) {
                let parent =
                    lower(&TableName::new(key.parent_database.as_ref().unwrap_or(&name.database), &key.parent_table));
                let mut referenced = key.parent_columns.iter().map(|column| (parent.clone(), column.to_lowercase()));
                if referenced.any(|place| changed.contains(&place) || implied.contains(&place)) {
                    let columns = key.columns.iter().filter_map(|id| child.column_by_id(*id));
                    implied.extend(columns.map(|column| (name.clone(), column.name.to_lowercase())));
                }
            }
        }
        if implied.len() == known {
            return implied;
        }
    }
}

fn name_of(table: &Table) -> Option<TableName> {
    Some(lower(&TableName::new(table.database.as_ref()?, &table.name)))
}

pub(super) const fn cascades(action: ReferentialAction) -> bool {
    matches!(action, ReferentialAction::Cascade | ReferentialAction::SetNull | ReferentialAction::SetDefault)
}

/// The columns of NEW that a trigger may assign, in lower case. `has_out_parameters`: a procedure that it calls may do so too.
pub(super) fn assigned_by_trigger(trigger: &Program, has_out_parameters: bool) -> BTreeSet<String> {
    let (text, all) = (&trigger.text, tokens(&trigger.text, trigger.dialect));
    let (mut assigned, mut depth, mut is_in_targets) = (BTreeSet::new(), 0, false);
    for (at, token) in all.iter().enumerate() {
        depth += i32::from(token.is_punct(b'(')) - i32::from(token.is_punct(b')'));
        if token.is_word(text, "INTO") || has_out_parameters && token.is_word(text, "CALL") {
            is_in_targets = true;
        } else if token.is_punct(b';') || token.is_any(text, &["FROM", "VALUES", "VALUE", "SELECT", "SET"]) {
            is_in_targets = false;
        }
        let [row, dot, column, rest @ ..] = &all[at..] else { break };
        if !(row.is_name() && row.unquoted(text, trigger.dialect).eq_ignore_ascii_case("NEW") && dot.is_punct(b'.')) {
            continue;
        }
        let next = rest.first().map_or("", |next| next.text(text));
        // Under `sql_mode = ORACLE` the row is `:NEW`.
        let before = all[..at].iter().rfind(|before| !before.is_punct(b':'));
        let begins_assignment = depth == 0 && before.is_some_and(|it| it.is_word(text, "SET") || it.is_punct(b','));
        if is_in_targets || next.starts_with(':') || next == "=" && begins_assignment {
            assigned.insert(column.unquoted(text, trigger.dialect).to_lowercase());
        }
    }
    assigned
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ddl::parse;
    use crate::sql::{Dialect, ServerVersion};

    #[test]
    fn a_trigger_assigns_a_column_by_set_into_or_an_out_parameter() {
        let dialect = Dialect::new(ServerVersion::new(10, 11, 19));
        for (body, has_out_parameters, expected) in [
            ("SET NEW.a = NEW.b, new.`C` := 1", false, "a c"),
            ("BEGIN IF NEW.a = 1 THEN SET @x = IF(1, NEW.b = 2, 0); END IF; END", false, ""),
            ("SELECT x, y INTO NEW.a, NEW.b FROM u WHERE id = NEW.c", false, "a b"),
            ("INSERT INTO audit (a) VALUES (NEW.a)", false, ""),
            ("CALL p(NEW.a)", false, ""),
            ("CALL p(NEW.a)", true, "a"),
        ] {
            let sql = format!("CREATE TRIGGER r BEFORE UPDATE ON t FOR EACH ROW {body}");
            let trigger = Program::made(&parse(&sql, dialect), &sql, Some("d"), dialect).unwrap();
            assert_eq!(Vec::from_iter(assigned_by_trigger(&trigger, has_out_parameters)).join(" "), expected, "{body}");
        }
    }
}
