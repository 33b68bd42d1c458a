//! A table as a whole: what the server looks at when all clauses are taken together.

use std::collections::HashSet;

use super::{Scene, partitions, rows};
use crate::ddl::Refusal;
use crate::ddl::ast::KeyType;
use crate::ddl::model::{Column, ColumnDefault, ColumnId, Key, Table, Visibility, same_name};

/// What is wrong with `after` and was not with `before`: what a table has lived with is no reason to refuse a change.
pub(super) fn check_new_flaws(scene: &Scene<'_>, before: Option<&Table>, after: &Table, found: &mut Vec<Refusal>) {
    let mut new = flaws_of(scene, before, after);
    if let Some(before) = before.filter(|_| !new.is_empty()) {
        let old = flaws_of(scene, None, before);
        new.retain(|flaw| !old.contains(flaw));
    }
    found.extend(new.into_iter().map(|text| Refusal::does_not_fit(None, text)));
}

fn flaws_of(scene: &Scene<'_>, before: Option<&Table>, table: &Table) -> Vec<String> {
    let mut flaws = Vec::new();
    check_columns(before, table, &mut flaws);
    check_auto_increment(table, &mut flaws);
    check_keys(table, &mut flaws);
    check_crash_on_insert(table, &mut flaws);
    if let Some(before) = before.filter(|before| before.columns.apart_from(&table.columns).len() > 0) {
        check_dropped_column_readers(before, table, &mut flaws);
    }
    check_partitioning(table, &mut flaws);
    check_engine_limits(table, &mut flaws);
    rows::check_row_size(table, scene.profile, &mut flaws);
    flaws
}

fn check_columns(before: Option<&Table>, table: &Table, flaws: &mut Vec<String>) {
    // As a rule one column is new, and it is quicker to look for its name than to collect all.
    let is_alone = |new: &Column| table.columns.named(&new.name).count() == 1;
    let changed = before.map(|before| table.columns.apart_from(&before.columns));
    let are_distinct = changed.is_some_and(|mut changed| changed.len() <= 4 && changed.all(is_alone));
    let mut names = HashSet::new();
    for column in table.columns.iter().take_while(|_| !are_distinct) {
        if !names.insert(column.name.to_lowercase()) {
            flaws.push(format!("There would be two columns `{}`.", column.name));
        }
    }
    if !table.columns.iter().any(|column| column.visibility == Visibility::Visible) {
        flaws.push("No visible column would be left, and a table has at least one. DROP TABLE drops all.".to_owned());
    }
    if table.columns.len() > 4096 || table.is_innodb() && table.columns.len() > 1017 {
        flaws.push(format!("The table would have {} columns, which are too many.", table.columns.len()));
    }
}

/// The AUTO_INCREMENT column: one, and the first of a key.
fn check_auto_increment(table: &Table, flaws: &mut Vec<String>) {
    let counters: Vec<&Column> = table.columns.iter().filter(|column| column.auto_increment).collect();
    let Some(counter) = counters.first() else { return };
    if let [first, second, ..] = counters.as_slice() {
        flaws.push(format!(
            "`{}` and `{}` would both be AUTO_INCREMENT, and a table has one such column.",
            first.name, second.name
        ));
        return;
    }
    let leads = |key: &Key| {
        let place = key.parts.iter().position(|part| part.column == counter.id);
        // The other engines count within the columns before it.
        place.is_some_and(|place| place == 0 || !table.is_innodb()) && key.kind.is_ordinary()
    };
    if !table.keys.iter().any(leads) {
        flaws.push(format!(
            "`{}` is AUTO_INCREMENT, and no key would begin with it. Give it one in the same statement, or take AUTO_INCREMENT \
             from it first.",
            counter.name
        ));
    }
}

/// A table whose first INSERT crashes the server, and in a cluster every server (measured on 10.11.19 and 11.8.9; no issue is known).
fn check_crash_on_insert(table: &Table, flaws: &mut Vec<String>) {
    let mut before = table.columns.iter().take_while(|column| !same_name(&column.name, "FTS_DOC_ID"));
    if table.is_innodb()
        && table.numbers_its_documents()
        && let Some(column) = before.find(|column| column.is_virtual())
    {
        flaws.push(format!(
            "With a FULLTEXT key the server would crash at the next INSERT, because the virtual column `{}` stands before FTS_DOC_ID. \
             Move FTS_DOC_ID to the front in a statement before this one.",
            column.name
        ));
    }
}

fn check_keys(table: &Table, flaws: &mut Vec<String>) {
    if table.keys.iter().filter(|key| key.kind == KeyType::Primary).count() > 1 {
        flaws.push("There is a primary key already. DROP PRIMARY KEY in the same statement makes room.".to_owned());
    }
    let mut names = HashSet::new();
    for key in table.keys.iter().filter(|key| key.kind != KeyType::Primary) {
        if !names.insert(key.name.to_lowercase()) {
            flaws.push(format!("There would be two keys `{}`.", key.name));
        }
    }
    if table.keys.len() > 64 {
        flaws.push(format!("The table would have {} keys; 64 are allowed.", table.keys.len()));
    }
    let mut names = HashSet::new();
    // A check of a column has the column's name.
    let checks = table.checks.iter().filter(|check| check.column.is_none()).map(|check| &check.name);
    for name in table.foreign_keys.iter().map(|key| &key.name).chain(checks) {
        if !names.insert(name.to_lowercase()) {
            flaws.push(format!("There would be two constraints `{name}`."));
        }
    }
}

/// What reads a column that the statement drops.
fn check_dropped_column_readers(before: &Table, table: &Table, flaws: &mut Vec<String>) {
    // A column that is dropped and added again is found by its name.
    let gone = |id: ColumnId| {
        let name = &before.column_by_id(id)?.name;
        (table.column_by_id(id).is_none() && table.column(name).is_none()).then_some(name)
    };
    for column in &table.columns {
        let missing = column.generated.iter().flat_map(|generated| &generated.columns).find_map(|id| gone(*id));
        if let Some(missing) = missing {
            flaws.push(format!("`{}` is computed from `{missing}`. Drop or change it first.", column.name));
        }
        // A column that was renamed before has another name in this text, and is not found.
        if let ColumnDefault::Expression { columns, .. } = &column.default
            && let Some(missing) =
                columns.iter().filter_map(|name| before.column(name)).find_map(|column| gone(column.id))
        {
            flaws.push(format!("The default of `{}` reads `{missing}`. Drop or change it first.", column.name));
        }
    }
    for check in &table.checks {
        if let Some(missing) = check.columns.iter().find_map(|id| gone(*id)) {
            flaws.push(format!(
                "The check `{}` reads `{missing}`. DROP CONSTRAINT `{}` in the same statement lets the column go.",
                check.name, check.name
            ));
        }
    }
    for period in &table.periods {
        if let Some(missing) = [period.start, period.end].into_iter().find_map(gone) {
            flaws.push(format!("The period `{}` needs `{missing}`. DROP PERIOD first.", period.name));
        }
    }
    // Without columns KEY goes by the primary key, whatever that is.
    if let Some(by) = table.partitioning.as_ref().filter(|by| !by.method.is_by_primary_key())
        && let Some(missing) = by.columns.iter().chain(&by.subpartition_columns).find_map(|id| gone(*id))
    {
        flaws.push(format!(
            "The table is partitioned by `{missing}`, so it cannot be dropped. REMOVE PARTITIONING \
                            first."
        ));
    }
}

fn check_partitioning(table: &Table, flaws: &mut Vec<String>) {
    let Some(by) = &table.partitioning else { return };
    if !table.foreign_keys.is_empty() {
        flaws.push("A table with partitions has no foreign keys.".to_owned());
    }
    let name = |id: &ColumnId| table.column_by_id(*id).map(|column| column.name.as_str());
    flaws.extend(partitions::why_column_type_unfit(by, table));
    let unique = |key: &&Key| key.kind.is_unique() && !key.long_hash;
    for key in table.keys.iter().filter(unique) {
        let lacks = |id: &&ColumnId| !key.has_column(**id);
        if let Some(missing) =
            by.columns.iter().chain(&by.subpartition_columns).filter(|id| name(id).is_some()).find(lacks).and_then(name)
        {
            let what = match key.kind {
                KeyType::Primary => "The primary key".to_owned(),
                _ => format!("The unique key `{}`", key.name),
            };
            flaws.push(format!(
                "{what} lacks `{missing}`, by which the table is partitioned: each partition can only look at its own rows."
            ));
        }
    }
}

fn check_engine_limits(table: &Table, flaws: &mut Vec<String>) {
    let large = |column: &&Column| {
        let base = &column.data_type.base;
        base.is_text_or_blob() || base.is_geometry()
    };
    if table.options.engine == "MEMORY"
        && let Some(column) = table.columns.iter().find(large)
    {
        flaws.push(format!("MEMORY tables hold no TEXT or BLOB, and `{}` is one.", column.name));
    }
    if table.options.engine == "CSV"
        && let Some(column) = table.columns.iter().find(|column| column.nullable)
    {
        flaws.push(format!("CSV tables hold no NULL, and `{}` may be.", column.name));
    }
}

#[cfg(test)]
mod tests {
    use crate::ddl::ServerProfile;
    use crate::ddl::model::Catalog;

    #[test]
    fn no_table_is_made_that_crashes_the_server() {
        let profile = ServerProfile::of("11.8.9".parse().unwrap());
        let id = "FTS_DOC_ID BIGINT UNSIGNED NOT NULL, UNIQUE KEY FTS_DOC_ID_INDEX (FTS_DOC_ID)";
        for (sql, refused) in [
            (format!("CREATE TABLE t (w TEXT, v INT AS (1) VIRTUAL, {id}, FULLTEXT KEY (w))"), true),
            (format!("CREATE TABLE t (w TEXT, v INT AS (1) VIRTUAL, {id})"), false),
            (format!("CREATE TABLE t (w TEXT, {id}, v INT AS (1) VIRTUAL, FULLTEXT KEY (w))"), false),
            ("CREATE TABLE t (w TEXT, v INT AS (1) VIRTUAL, FULLTEXT KEY (w))".to_owned(), false),
        ] {
            let statement = crate::ddl::parse(&sql, profile.settings.dialect);
            let applied = Catalog::new(profile.settings.clone()).run(&statement, &sql, Some("app"), &profile);
            assert_eq!(!applied.problems.is_empty(), refused, "{sql}: {:?}", applied.problems);
        }
    }
}
