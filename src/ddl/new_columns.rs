//! A column gets another type without a copy of its table. A new column stands hidden beside it, is filled, and takes its name; the old
//! one goes. Each of the three statements changes definitions only.
//!
//! The second one swaps the names of both columns. A trigger that fills one from the other stays valid through it, so no write is lost
//! between the two (tried on 10.11.19; `tests/live/new_column.rs` holds it).

use super::ast::{BaseType, Body, Operation, Statement};
use super::compat::render::{definition, own_checks, qualified};
use super::model::{Applied, Catalog, Column, ColumnDefault, Table, Visibility};
use super::{Moves, ServerProfile, SplitPart};
use crate::sql::{quote_name as quote, quote_text};

/// What the names of the hidden columns begin with.
pub(crate) const NEW_COLUMN_PREFIX: &str = "galera_schema_new_";

/// What makes columns of another type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NewColumns {
    /// The name of each column, and of the hidden one beside it.
    pub columns: Vec<(String, String)>,
    /// Adds the hidden columns.
    pub add: String,
    /// Fills them in the rows in which they hold something else than the old ones.
    pub fill: String,
    /// Swaps the names: the hidden columns are the old ones then.
    pub swap: String,
    /// Drops the hidden columns.
    pub drop: String,
}

/// What does the same as `statement` by new columns. `None` where it does more than give columns another type, where keys or anything
/// else of the table rests on them, or where one of the three statements would work on rows.
pub(crate) fn new_columns(statement: &Statement, applied: &Applied, profile: &ServerProfile) -> Option<NewColumns> {
    let Body::AlterTable(alter) = &statement.body else { return None };
    let (before, after) = (applied.before.as_deref()?, applied.after.as_deref()?);
    if alter.ignore
        || alter.online
        || !statement.set_statement.is_empty()
        || !applied.problems.is_empty()
        || before.incomplete
        || !before.is_innodb()
    {
        return None;
    }
    let of_columns = |operation: &Operation| {
        use Operation as O;
        matches!(
            operation,
            O::ModifyColumn { .. } | O::ChangeColumn { .. } | O::ConvertCharset { .. } | O::Algorithm(_) | O::Lock(_)
        )
    };
    if !alter.operations().all(of_columns) {
        return None;
    }
    let changes = |new: &Column| {
        let old = before.column_by_id(new.id)?;
        (definition(before, old) != definition(after, new)).then_some((old, new.clone()))
    };
    let changed: Vec<(&Column, Column)> = after.columns.iter().filter_map(changes).collect();
    // The triggers name it, before and after.
    let keeps_name = |(old, new): &(&Column, Column)| old.name == new.name;
    let free = |(old, new): &(&Column, Column)| is_free(before, old) && is_free(after, new);
    if changed.is_empty() || !changed.iter().all(|pair| keeps_name(pair) && free(pair) && is_alike(pair.0, &pair.1)) {
        return None;
    }
    let (mut columns, mut add, mut fill, mut stale) = (vec![], vec![], vec![], vec![]);
    let (mut swap, mut drop) = (vec![], vec![]);
    for (number, (old, new)) in changed.iter().enumerate() {
        let name = format!("{NEW_COLUMN_PREFIX}{}", number + 1);
        let (shown, hidden) = (quote(&old.name), quote(&name));
        add.push(format!("ADD COLUMN {} AFTER {shown}", definition(after, &hide(new, &name)?)));
        fill.push(format!("{hidden} = {shown}"));
        let bytes = |name: &str| match old.data_type.base.has_charset() && new.data_type.base.has_charset() {
            true => format!("CAST(CONVERT({name} USING utf8mb4) AS BINARY)"),
            false => format!("CAST({name} AS BINARY)"),
        };
        stale.push(format!("NOT ({} <=> {})", bytes(&hidden), bytes(&shown)));
        swap.push(format!("CHANGE COLUMN {shown} {}", definition(before, &hide(old, &name)?)));
        swap.push(format!("CHANGE COLUMN {hidden} {}", definition(after, new)));
        drop.push(format!("DROP COLUMN IF EXISTS {hidden}"));
        columns.push((old.name.clone(), name));
    }
    // ALTER TABLE does not touch them, and neither may the UPDATE.
    let touched = before.columns.iter().filter(|column| column.on_update_now);
    fill.extend(touched.map(|column| format!("{0} = {0}", quote(&column.name))));
    if (&before.options.charset, &before.options.collation) != (&after.options.charset, &after.options.collation) {
        let (charset, collation) = (after.options.charset.as_ref()?, after.options.collation.as_ref()?);
        swap.push(format!("DEFAULT CHARACTER SET {charset} COLLATE {collation}"));
    }
    let table = qualified(before.database.as_deref(), &before.name);
    // The server refuses it then, should it see more work in it.
    let alter = |clauses: Vec<String>| format!("ALTER TABLE {table} {}, ALGORITHM=INSTANT", clauses.join(", "));
    let found = NewColumns {
        columns,
        add: alter(add),
        fill: format!("UPDATE {table} SET {} WHERE {}", fill.join(", "), stale.join(" OR ")),
        swap: alter(swap),
        drop: alter(drop),
    };
    ends_alike([&found.add, &found.swap, &found.drop], before, after, profile).then_some(found)
}

/// Whether the statements change definitions only, and leave the table that is wanted.
fn ends_alike(texts: [&String; 3], before: &Table, after: &Table, profile: &ServerProfile) -> bool {
    let mut catalog = Catalog::of(before.clone(), profile.settings.clone());
    let mut end = None;
    for sql in texts {
        match SplitPart::run(sql.clone(), &mut catalog, before.database.as_deref(), profile) {
            Some(part) if part.judgement.moves == Moves::Nothing => end = part.applied.after,
            _ => return false,
        }
    }
    end.is_some_and(|end| end.same_definition(after))
}

/// Whether a column stands for itself, and its values become those of another type in an assignment as they do in ALTER TABLE.
fn is_free(table: &Table, column: &Column) -> bool {
    use BaseType as T;
    let base = &column.data_type.base;
    // A TIMESTAMP depends on the session's time zone.
    let plain = base.is_integer()
        || base.is_text_or_blob()
        || matches!(
            base,
            T::Decimal | T::Char | T::VarChar | T::Binary | T::VarBinary | T::Enum | T::Set | T::Date | T::DateTime
        );
    // Zeros before a number are written by ALTER TABLE only.
    let plain = plain
        && !column.data_type.zerofill
        && column.generated.is_none()
        && !column.auto_increment
        && !column.on_update_now;
    let default = matches!(column.default, ColumnDefault::None | ColumnDefault::Null | ColumnDefault::Literal(_));
    let keyed = table.keys.iter().any(|key| key.has_column(column.id))
        || table.foreign_keys.iter().any(|key| key.columns.contains(&column.id));
    let read = table.checks.iter().any(|check| check.columns.contains(&column.id))
        || table.columns.iter().any(|other| {
            let default = matches!(&other.default, ColumnDefault::Expression { columns, .. }
                if columns.iter().any(|name| name.eq_ignore_ascii_case(&column.name)));
            default || other.generated.as_ref().is_some_and(|it| it.columns.contains(&column.id))
        });
    plain
        && default
        && !keyed
        && !read
        && own_checks(table, column).is_empty()
        && column.visibility == Visibility::Visible
}

/// Whether a client may leave the column out whichever of the two types it has, and whether the same text is the same value of
/// both: a number becomes the member of an ENUM that has this place.
fn is_alike(old: &Column, new: &Column) -> bool {
    let by_place = |column: &Column| matches!(column.data_type.base, BaseType::Enum | BaseType::Set);
    let number = |column: &Column| column.data_type.base.is_numeric();
    let mixed = by_place(old) && number(new) || number(old) && by_place(new);
    let has_none = |column: &Column| matches!(column.default, ColumnDefault::None | ColumnDefault::Null);
    // What a row gets that does not name the column, in either.
    let takes = |column: &Column, default: &ColumnDefault| match default {
        ColumnDefault::None | ColumnDefault::Null => column.nullable,
        ColumnDefault::Literal(text) => column.data_type.members.iter().any(|member| quote_text(member) == *text),
        _ => false,
    };
    let defaults = old.default == new.default
        || has_none(old) && has_none(new)
        || takes(old, &new.default) && takes(new, &old.default);
    defaults && (new.nullable || !old.nullable) && !mixed
}

/// The column under another name, invisible unless a query names it. Such a column needs a default.
fn hide(column: &Column, name: &str) -> Option<Column> {
    let mut hidden = Column { name: name.to_owned(), visibility: Visibility::Invisible, ..column.clone() };
    if !column.nullable && column.default == ColumnDefault::None {
        let base = &column.data_type.base;
        let implied = match column.data_type.members.first() {
            Some(first) if *base == BaseType::Enum => quote_text(first),
            _ if base.is_numeric() => "0".to_owned(),
            _ if matches!(base, BaseType::Date | BaseType::DateTime) => return None,
            _ => "''".to_owned(),
        };
        hidden.default = ColumnDefault::Literal(implied);
    }
    Some(hidden)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::ServerVersion;

    const TABLE: &str = "CREATE TABLE d.t (id INT PRIMARY KEY, k INT, n INT, z INT ZEROFILL, g INT AS (n + 1) VIRTUAL, s ENUM('a','b') NOT NULL, e ENUM('a','b') DEFAULT 'a', \
                         v VARCHAR(9), at DATETIME ON UPDATE NOW(), KEY (k)) ENGINE=InnoDB CHARACTER SET utf8mb4";

    fn made(table: &str, clauses: &str) -> Option<NewColumns> {
        let profile = ServerProfile::of(ServerVersion::new(10, 11, 19));
        let mut catalog = Catalog::from_dump(table, profile.settings.clone());
        let sql = format!("ALTER TABLE d.t {clauses}");
        let statement = crate::ddl::parse(&sql, profile.settings.dialect);
        let applied = catalog.run(&statement, &sql, None, &profile);
        new_columns(&statement, &applied, &profile)
    }

    #[test]
    fn names_are_swapped_and_the_old_column_goes() {
        let found = made(TABLE, "MODIFY s ENUM('a','x','b') NOT NULL COMMENT 'why'").unwrap();
        assert_eq!(found.columns, [("s".to_owned(), "galera_schema_new_1".to_owned())]);
        let kind = "CHARACTER SET utf8mb4 COLLATE utf8mb4_general_ci NOT NULL";
        assert_eq!(
            [&*found.add, &*found.fill, &*found.swap, &*found.drop],
            [
                &*format!(
                    "ALTER TABLE `d`.`t` ADD COLUMN `galera_schema_new_1` enum('a','x','b') {kind} DEFAULT 'a' INVISIBLE COMMENT 'why' \
                     AFTER `s`, ALGORITHM=INSTANT"
                ),
                "UPDATE `d`.`t` SET `galera_schema_new_1` = `s`, `at` = `at` WHERE NOT (CAST(CONVERT(`galera_schema_new_1` USING utf8mb4) AS \
                 BINARY) <=> CAST(CONVERT(`s` USING utf8mb4) AS BINARY))",
                &*format!(
                    "ALTER TABLE `d`.`t` CHANGE COLUMN `s` `galera_schema_new_1` enum('a','b') {kind} DEFAULT 'a' INVISIBLE, CHANGE COLUMN \
                     `galera_schema_new_1` `s` enum('a','x','b') {kind} COMMENT 'why', ALGORITHM=INSTANT"
                ),
                "ALTER TABLE `d`.`t` DROP COLUMN IF EXISTS `galera_schema_new_1`, ALGORITHM=INSTANT",
            ]
        );
    }

    #[test]
    fn what_else_rests_on_the_column_stands_in_the_way() {
        for (clauses, expected) in [
            ("MODIFY v INT", true),
            ("MODIFY v INT, MODIFY s VARCHAR(5)", true),
            ("MODIFY k VARCHAR(9)", false),
            ("MODIFY n VARCHAR(9)", false),
            ("MODIFY id BIGINT", false),
            ("MODIFY z VARCHAR(20)", false),
            ("MODIFY v TIMESTAMP", false),
            ("MODIFY s INT NOT NULL", false),
            ("MODIFY v INT NOT NULL", false),
            ("MODIFY v INT DEFAULT 5", false),
            ("MODIFY s ENUM('x','a','b') NOT NULL DEFAULT 'a'", false),
            ("MODIFY e ENUM('x','a','b') DEFAULT 'b'", true),
            ("MODIFY e ENUM('x','a','b')", true),
            ("MODIFY e ENUM('x','a','b') DEFAULT 'x'", false),
            ("MODIFY v INT FIRST", false),
            ("CHANGE v w INT", false),
            ("MODIFY v INT, ADD KEY (v)", false),
            ("MODIFY v INT, FORCE", false),
        ] {
            assert_eq!(made(TABLE, clauses).is_some(), expected, "{clauses}");
        }
        let fulltext = TABLE.replace("KEY (k)", "KEY (k), FULLTEXT (v)");
        assert!(made(&fulltext, "MODIFY s ENUM('b','a') NOT NULL").is_none(), "no column comes instantly");
    }
}
