//! A column gets another type without a copy of its table. A shadow column is backfilled beside it and takes its name;
//! the old one goes. Each of the three statements changes definitions only.
//!
//! The second one swaps the names of both columns. A trigger that fills one from the other stays valid through it, so no write is lost
//! between the two (tried on 10.11.19; `tests/live/new_column.rs` holds it).

use super::safe_conversions::{
    Conversion, conversion, depends_on_zone, lenient, may_be_misprinted, mode_words, stored, unlisted_mode,
};
use crate::ddl::ast::{AlterTable, BaseType, Body, Operation, Statement};
use crate::ddl::compat::render::{definition, own_checks, qualified};
use crate::ddl::model::{Applied, Catalog, Column, ColumnDefault, ColumnType, Table, Visibility};
use crate::ddl::{Moves, ServerProfile, SplitPart};
use crate::sql::{quote_name as quote, quote_text};

/// What the names of the hidden columns begin with.
pub(crate) const SHADOW_COLUMN_PREFIX: &str = "galera_schema_new_";

/// What makes columns of another type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShadowColumns {
    /// The columns that change.
    pub columns: Vec<Shadowed>,
    /// Adds the hidden columns.
    pub add: String,
    /// Fills them in the rows in which they hold something else than the old ones.
    pub fill: String,
    /// The condition for rows in which they do not hold what ALTER TABLE would make of the old ones.
    pub stale: String,
    /// Swaps the names: the hidden columns are the old ones then.
    pub swap: String,
    /// Drops the hidden columns.
    pub drop: String,
}

/// A column, and the hidden one beside it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shadowed {
    pub name: String,
    /// The name of the hidden one.
    pub hidden: String,
    /// What a trigger assigns to the hidden one.
    pub assigned: String,
    /// The session's time zone decides on what that stores.
    pub zoned: bool,
    /// The condition for rows that only ALTER TABLE itself is known to convert.
    pub irregular: Option<String>,
}

/// What does the same as `statement` by shadow columns, or why they will not do, as a part of a sentence. `None` where it
/// redefines no column of a table that is known.
pub(crate) fn shadow_columns(
    statement: &Statement,
    applied: &Applied,
    profile: &ServerProfile,
) -> Option<Result<ShadowColumns, String>> {
    let Body::AlterTable(alter) = &statement.body else { return None };
    let (before, after) = (applied.before.as_deref()?, applied.after.as_deref()?);
    let pairs = after.columns_apart_from(before).filter_map(|new| Some((before.column_by_id(new.id)?, new)));
    let changed: Vec<_> = pairs.filter(|(old, new)| definition(before, old) != definition(after, new)).collect();
    if changed.is_empty() || !applied.problems.is_empty() {
        return None;
    }
    let objection = why_statement_unfit(statement, alter, before, profile)
        .or_else(|| changed.iter().find_map(|(old, new)| why_column_unfit((before, old), (after, new))));
    Some(objection.map_or_else(|| build_shadow_columns(before, after, &changed, profile), Err))
}

fn why_statement_unfit(
    statement: &Statement,
    alter: &AlterTable,
    table: &Table,
    profile: &ServerProfile,
) -> Option<String> {
    let of_columns = |operation: &Operation| {
        use Operation as O;
        matches!(
            operation,
            O::ModifyColumn { .. } | O::ChangeColumn { .. } | O::ConvertCharset { .. } | O::Algorithm(_) | O::Lock(_)
        )
    };
    let why = if !alter.operations().all(of_columns) {
        "the statement does more than change columns. Send its other clauses as a statement of their own"
    } else if alter.ignore || alter.online || !statement.set_statement.is_empty() {
        "the statement has IGNORE, ONLINE or SET STATEMENT"
    } else if table.incomplete {
        "the table's definition is not wholly understood"
    } else if !table.is_innodb() || table.versioning.is_some() {
        "the table is no InnoDB table, or keeps its history"
    } else {
        return unlisted_mode(&profile.sql_mode)
            .map(|mode| format!("its values are not known under the sql_mode {mode}"));
    };
    Some(why.to_owned())
}

fn why_column_unfit((before, old): (&Table, &Column), (after, new): (&Table, &Column)) -> Option<String> {
    let why = if old.name != new.name {
        // The triggers name it, before and after.
        "gets another name. Rename it in a statement of its own"
    } else if may_be_misprinted(old) {
        "has a member or a default that SHOW CREATE TABLE may not print as it is"
    } else {
        why_irreplaceable(before, old)
            .or_else(|| why_irreplaceable(after, new))
            .or_else(|| why_writes_incompatible(old, new))?
    };
    Some(format!("`{}` {why}", old.name))
}

fn build_shadow_columns(
    before: &Table,
    after: &Table,
    changed: &[(&Column, &Column)],
    profile: &ServerProfile,
) -> Result<ShadowColumns, String> {
    // A mode that comes from a variable may be strict, and then a value that does not fit must be an error.
    let is_lenient = profile.known_strict() == Some(false) && mode_words(&profile.sql_mode).is_some();
    let (mut columns, mut add, mut fill, mut stale) = (vec![], vec![], vec![], vec![]);
    let (mut swap, mut drop) = (vec![], vec![]);
    for (number, (old, new)) in changed.iter().enumerate() {
        let name = format!("{SHADOW_COLUMN_PREFIX}{}", number + 1);
        let (shown, hidden) = (quote(&old.name), quote(&name));
        let (from, to) = (&old.data_type, &new.data_type);
        let convert = |column: &str| match lenient(from, to, column).filter(|_| is_lenient) {
            Some(value) => Ok(Conversion { value, assignable: false, irregular: None }),
            None => conversion(from, to, column).ok_or_else(|| {
                format!("only ALTER TABLE itself is known to convert `{}` from {from} to {to}", old.name)
            }),
        };
        let assigned = |column: String| convert(&column).map(|it| if it.assignable { column } else { it.value });
        let Conversion { value, irregular, .. } = convert(&shown)?;
        let nulls = (old.nullable && !new.nullable).then(|| format!("{shown} IS NULL"));
        let irregular = irregular.into_iter().chain(nulls).reduce(|one, other| format!("{one} OR {other}"));
        add.push(format!("ADD COLUMN {} AFTER {shown}", definition(after, &hide(new, &name)?)));
        fill.push(format!("{hidden} = {}", assigned(shown.clone())?));
        stale.push(format!("NOT (CAST({} AS BINARY) <=> CAST({value} AS BINARY))", stored(to, &hidden)));
        swap.push(format!("CHANGE COLUMN {shown} {}", definition(before, &hide(old, &name)?)));
        swap.push(format!("CHANGE COLUMN {hidden} {}", definition(after, new)));
        drop.push(format!("DROP COLUMN IF EXISTS {hidden}"));
        columns.push(Shadowed {
            name: old.name.clone(),
            hidden: name,
            assigned: assigned(format!("NEW.{shown}"))?,
            zoned: depends_on_zone(from, to),
            irregular,
        });
    }
    // ALTER TABLE does not touch them, and neither may the UPDATE.
    let touched = before.columns.iter().filter(|column| column.on_update_now);
    fill.extend(touched.map(|column| format!("{0} = {0}", quote(&column.name))));
    let defaults = |table: &Table| table.options.charset.clone().zip(table.options.collation.clone());
    if let Some((charset, collation)) = defaults(after).filter(|_| defaults(before) != defaults(after)) {
        swap.push(format!("DEFAULT CHARACTER SET {charset} COLLATE {collation}"));
    }
    let table = qualified(before.database.as_deref(), &before.name);
    // The server refuses it then, should it see more work in it.
    let alter = |clauses: Vec<String>| format!("ALTER TABLE {table} {}, ALGORITHM=INSTANT", clauses.join(", "));
    let stale = stale.join(" OR ");
    let found = ShadowColumns {
        columns,
        add: alter(add),
        fill: format!("UPDATE {table} SET {} WHERE {stale}", fill.join(", ")),
        stale,
        swap: alter(swap),
        drop: alter(drop),
    };
    check_same_result([&found.add, &found.swap, &found.drop], before, after, profile)?;
    Ok(found)
}

/// Sees that the statements change definitions only, and leave the table that is wanted.
fn check_same_result(
    texts: [&String; 3],
    before: &Table,
    after: &Table,
    profile: &ServerProfile,
) -> Result<(), String> {
    let mut catalog = Catalog::of(before.clone(), profile.settings.clone());
    let mut end = None;
    for (sql, verb) in texts.into_iter().zip(["add", "rename", "drop"]) {
        match SplitPart::run(sql.clone(), &mut catalog, before.database.as_deref(), profile) {
            Some(part) if part.judgement.moves == Moves::Nothing => end = part.applied.after,
            _ => return Err(format!("the server cannot {verb} a column of this table instantly")),
        }
    }
    match end.is_some_and(|end| end.same_definition(after)) {
        true => Ok(()),
        false => Err("the statement also moves a column, or changes more than columns".to_owned()),
    }
}

/// What of the table rests on a column, or is special about it, so that no other column can take its place.
fn why_irreplaceable(table: &Table, column: &Column) -> Option<&'static str> {
    let read = table.checks.iter().any(|check| check.columns.contains(&column.id))
        || table.columns.iter().any(|other| {
            let default = matches!(&other.default, ColumnDefault::Expression { columns, .. }
                if columns.iter().any(|name| name.eq_ignore_ascii_case(&column.name)));
            default || other.generated.as_ref().is_some_and(|it| it.columns.contains(&column.id))
        });
    let computed = matches!(column.default, ColumnDefault::Expression { .. });
    Some(if table.foreign_keys.iter().any(|key| key.columns.contains(&column.id)) {
        "is a part of a foreign key"
    } else if table.keys.iter().any(|key| key.has_column(column.id)) {
        "is a part of an index"
    } else if read || !own_checks(table, column).is_empty() {
        "is read by a check, a generated column or a default"
    } else if column.generated.is_some() || column.auto_increment || column.on_update_now || computed {
        "gets values that the server computes"
    } else if column.visibility != Visibility::Visible {
        "is invisible"
    } else {
        return None;
    })
}

/// Why a client's write would not do for both columns. It may leave the column out whichever of the two types it has, and the
/// same text must be the same value of both: a number becomes the member of an ENUM that has this place.
fn why_writes_incompatible(old: &Column, new: &Column) -> Option<&'static str> {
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
    // The server prints the 0 of an INT as 0.00 of a DECIMAL, and as '0' of a VARCHAR.
    let amount = |column: &Column| match &column.default {
        ColumnDefault::Literal(text) if !by_place(column) => text.trim_matches('\'').parse::<f64>().ok(),
        _ => None,
    };
    // A roll is the quicker way for what keeps its type.
    let retyped = old.data_type.base != new.data_type.base && !by_place(old) && !by_place(new);
    let must_be_named = |column: &Column| !column.nullable && column.default == ColumnDefault::None;
    let takes_plain = |column: &Column, other: &Column| match amount(other) {
        Some(amount) => type_holds_number(&column.data_type, amount),
        None => has_none(other) && column.nullable,
    };
    let defaults = old.default == new.default
        || has_none(old) && has_none(new)
        || amount(old).is_some() && amount(old) == amount(new)
        || takes(old, &new.default) && takes(new, &old.default)
        || retyped && (must_be_named(old) || must_be_named(new) || takes_plain(old, new) && takes_plain(new, old));
    if mixed {
        Some("changes between a number and members, and a client's 1 would mean two things")
    } else if old.nullable && !new.nullable && !retyped {
        Some("becomes NOT NULL. Do that in a statement of its own")
    } else {
        (!defaults).then_some("gets another default. Change its type first, and its default in a second statement")
    }
}

/// Whether a type surely takes a number.
fn type_holds_number(data_type: &ColumnType, amount: f64) -> bool {
    let digits = format!("{:.0}", amount.abs()).len() as u64;
    let room = match &data_type.base {
        base if base.is_integer() => data_type.integer_range().1.to_string().len() as u64 - 1,
        BaseType::Decimal => data_type.length.unwrap_or(10).saturating_sub(data_type.decimals.unwrap_or(0).into()),
        _ => 0,
    };
    digits <= room && (amount >= 0.0 || !data_type.unsigned)
}

/// The column under another name, invisible unless a query names it. Such a column needs a default, which the backfill and the
/// triggers overwrite.
fn hide(column: &Column, name: &str) -> Result<Column, String> {
    use BaseType as T;
    let mut hidden = Column { name: name.to_owned(), visibility: Visibility::Invisible, ..column.clone() };
    let needs_one = !column.nullable && column.default == ColumnDefault::None;
    // Each node would read the clock for a DATETIME, and a literal for a TIMESTAMP, in its own time zone.
    if needs_one && column.data_type.base == T::Timestamp {
        hidden.default = ColumnDefault::Now;
    } else if needs_one || column.default == ColumnDefault::Now && column.data_type.base != T::Timestamp {
        let implied = match (&column.data_type.base, column.data_type.members.first()) {
            (T::Enum, Some(first)) => quote_text(first),
            (base, _) if base.is_numeric() || matches!(base, T::Bit | T::Year | T::Time) => "0".to_owned(),
            (T::Date | T::DateTime, _) => "'2000-01-01'".to_owned(),
            (base, _) if base.is_text_or_blob() || base.is_sized_string() || *base == T::Set => "''".to_owned(),
            _ => return Err(format!("`{}` is NOT NULL and has no default", column.name)),
        };
        hidden.default = ColumnDefault::Literal(implied);
    }
    Ok(hidden)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::ServerVersion;

    const TABLE: &str = "CREATE TABLE d.t (id INT PRIMARY KEY, k INT, n INT, g INT AS (n + 1) VIRTUAL, z INT ZEROFILL, s ENUM('a','b') NOT NULL, e ENUM('a','b') DEFAULT 'a', \
                         v VARCHAR(9), at DATETIME ON UPDATE NOW(), KEY (k)) ENGINE=InnoDB CHARACTER SET utf8mb4";

    fn made(table: &str, clauses: &str) -> Option<ShadowColumns> {
        let profile = ServerProfile::of(ServerVersion::new(10, 11, 19));
        let mut catalog = Catalog::from_dump(table, profile.settings.clone());
        let sql = format!("ALTER TABLE d.t {clauses}");
        let statement = crate::ddl::parse(&sql, profile.settings.dialect);
        let applied = catalog.run(&statement, &sql, None, &profile);
        shadow_columns(&statement, &applied, &profile)?.ok()
    }

    #[test]
    fn names_are_swapped_and_the_old_column_goes() {
        let found = made(TABLE, "MODIFY s ENUM('a','x','b') NOT NULL COMMENT 'why'").unwrap();
        assert_eq!((&*found.columns[0].hidden, &*found.columns[0].assigned), ("galera_schema_new_1", "NEW.`s`"));
        let kind = "CHARACTER SET utf8mb4 COLLATE utf8mb4_general_ci NOT NULL";
        assert_eq!(
            [&*found.add, &*found.fill, &*found.swap, &*found.drop],
            [
                &*format!(
                    "ALTER TABLE `d`.`t` ADD COLUMN `galera_schema_new_1` enum('a','x','b') {kind} DEFAULT 'a' INVISIBLE COMMENT 'why' \
                     AFTER `s`, ALGORITHM=INSTANT"
                ),
                "UPDATE `d`.`t` SET `galera_schema_new_1` = `s`, `at` = `at` WHERE NOT (CAST(CAST(`galera_schema_new_1` AS UNSIGNED) AS \
                 BINARY) <=> CAST(IF(`s` IS NULL, NULL, FIELD(RTRIM(CONVERT(`s` USING utf8mb4) COLLATE utf8mb4_general_ci), 'a', 'x', \
                 'b')) AS BINARY))",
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
            ("MODIFY z VARCHAR(20)", true),
            ("MODIFY v TIMESTAMP NULL", true),
            ("MODIFY s INT NOT NULL", false),
            ("MODIFY v INT NOT NULL", true),
            ("MODIFY v INT NOT NULL DEFAULT 0", false),
            ("MODIFY v VARCHAR(9) NOT NULL", false),
            ("MODIFY z DECIMAL(12,2) DEFAULT 0.00", true),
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
