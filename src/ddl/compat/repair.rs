//! The ALTER TABLE statements that give a node's table the definition of the other nodes.

use super::inverse::{Inverse, OPTIONS_RESET_BY_ZERO};
use super::render::qualified;
use crate::ddl::ast::Body;
use crate::ddl::model::{Catalog, HiddenDocId, Key, Settings, Table};
use crate::ddl::parse;
use crate::sql::{Dialect, ServerVersion, quote_name};

/// The statements that lead from `have` to `want`, both as SHOW CREATE TABLE prints them. They are played on the model first: `None`
/// where they would not end in `want`, or where a definition is not understood.
pub fn repair_table(have: &str, want: &str) -> Option<Vec<String>> {
    let settings = printing_settings();
    let ((mut have, had_partitions), (want, partitions)) = (read(have, &settings)?, read(want, &settings)?);
    let want = want.numbered_as(&have);
    let head = format!("ALTER TABLE {}", qualified(have.database.as_deref(), &have.name));
    // A foreign key cannot be dropped and added under its name in one statement.
    let changed =
        have.foreign_keys.extract_if(.., |key| want.foreign_key(&key.name).is_some_and(|wanted| wanted != key));
    let mut statements: Vec<String> =
        changed.map(|key| format!("{head} DROP FOREIGN KEY {}", quote_name(&key.name))).collect();
    // New checks come after old ones, so those that are out of place go first as well.
    let mut wanted = want.checks.iter().filter(|check| check.column.is_none()).peekable();
    let misplaced = have.checks.extract_if(.., |check| {
        check.column.is_none() && want.checks.contains(check) && wanted.next_if_eq(&&*check).is_none()
    });
    statements.extend(misplaced.map(|check| format!("{head} DROP CONSTRAINT {}", quote_name(&check.name))));
    let alter = |moved: &[Key]| {
        let mut clauses = Inverse::of(&want, &have, moved).clauses;
        // A server does nothing for keys that are dropped and added as they were (10.11.19, `ways_back::repairs_lead_both_ways`).
        clauses.extend(moved.first().map(|_| "FORCE".to_owned()));
        let sql = format!("{head} {}", clauses.join(", "));
        let after =
            Catalog::of(have.clone(), settings.clone()).apply(&parse(&sql, settings.dialect), &sql, None).after?;
        Some(((!clauses.is_empty()).then_some(sql), after))
    };
    // New keys come after old ones of their kind. From the first key that would be out of place, all are added again.
    let (_, after) = alter(&[])?;
    let in_place = want.keys.iter().zip(&after.keys).take_while(|(wanted, key)| wanted.name == key.name).count();
    let (sql, after) = alter(&want.keys[in_place..])?;
    statements.extend(sql);
    // Never DROP PARTITION: this moves the rows, and loses none.
    statements.extend(
        (partitions != had_partitions).then(|| format!("{head} {}", partitions.unwrap_or("REMOVE PARTITIONING"))),
    );
    (as_shown(&after).same_outline(&want) && !statements.is_empty()).then_some(statements)
}

/// The settings under which to read what any server prints.
pub(super) fn printing_settings() -> Settings {
    // A server that prints no collation has the defaults of 10.11. The newest grammar reads what all servers print.
    Settings { dialect: Dialect::new(ServerVersion::new(11, 8, 99)), ..Settings::of(ServerVersion::new(10, 11, 0)) }
}

/// A table, and apart from it the text of its PARTITION BY.
pub(super) fn read<'t>(text: &'t str, settings: &Settings) -> Option<(Table, Option<&'t str>)> {
    let statement = parse(text, settings.dialect);
    let Body::CreateTable(create) = &statement.body else { return None };
    let table = Catalog::new(settings.clone()).apply(&statement, text, None).after.filter(|table| !table.incomplete)?;
    Some((as_shown(&table), create.partition_by.as_ref().map(|by| by.span.of(text))))
}

/// The table without its partitions, and without what depends on the statements that led to it.
fn as_shown(table: &Table) -> Table {
    let mut table = table.clone();
    table.partitioning = None;
    table.hidden_doc_id = HiddenDocId::Unknown;
    table.foreign_keys.sort_by(|a, b| a.name.cmp(&b.name));
    table.checks.sort_by_key(|check| check.column.map(|_| check.name.clone()));
    table.options.others.retain(|name, value| value != "0" || !OPTIONS_RESET_BY_ZERO.contains(&name.as_str()));
    table
}
