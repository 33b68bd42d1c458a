//! Foreign keys on columns that come with them: no row can lack its parent, so there is nothing to check.

use super::preparation::Preparation;
use super::render::{foreign_key, qualified};
use crate::ddl::ast::{Body, Operation, Statement};
use crate::ddl::model::{Applied, ColumnDefault, ColumnId, ForeignKey};
use crate::sql::{Dialect, quote_name as quote, spliced, tokens};

/// The columns, then the key, then the foreign key without a check of the rows. Checked in one statement with its column, it copies
/// the table. `None` where a row could hold a value by then.
///
/// Key and foreign key are stand-ins at first, so that the foreign key comes to all nodes at once. The written one then takes their
/// place, which can roll without guards, and makes its own key: only that one gives way to a later key.
pub(super) fn split_off_foreign_key(
    statement: &Statement,
    text: &str,
    applied: &Applied,
    dialect: Dialect,
) -> Option<Preparation> {
    let Body::AlterTable(alter) = &statement.body else { return None };
    let (before, after) = (applied.before.as_deref()?, applied.after.as_deref()?);
    let is_null = |name: &str| {
        let new = after.columns.iter().find(|column| column.name.eq_ignore_ascii_case(name));
        new.is_some_and(|new| {
            before.column_by_id(new.id).is_none()
                && new.nullable
                && matches!(new.default, ColumnDefault::None | ColumnDefault::Null)
        })
    };
    let (mut keys, mut others) = (Vec::new(), Vec::new());
    for clause in &alter.clauses {
        let written = clause.span.of(text);
        match &clause.operation {
            Operation::AddForeignKey(key) if key.columns.iter().all(|column| is_null(&column.value)) => {
                keys.push(without_restrict(written, dialect));
            }
            // One of several in parentheses, and a check that stands in the definition.
            Operation::AddColumn { column, .. }
                if column.span.start == clause.span.start || column.references.is_some() =>
            {
                return None;
            }
            _ => others.push(written),
        }
    }
    if keys.is_empty() || others.is_empty() {
        return None;
    }
    let table = qualified(before.database.as_deref(), &before.name);
    let made = after.keys.iter().filter(|key| key.generated_for_fk && !before.keys.iter().any(|old| old.id == key.id));
    let (mut add_keys, mut add_foreign, mut drop) = (Vec::new(), Vec::new(), Vec::new());
    for (number, key) in made.enumerate() {
        let name = format!("galera_schema_guard_{}", number + 1);
        let ids: Vec<ColumnId> = key.parts.iter().map(|part| part.column).collect();
        let columns: Vec<String> =
            ids.iter().map(|id| Some(quote(&after.column_by_id(*id)?.name))).collect::<Option<_>>()?;
        let foreign = after.foreign_keys.iter().find(|foreign| foreign.columns == ids)?;
        add_keys.push(format!("ADD KEY {} ({})", quote(&name), columns.join(", ")));
        drop.push(format!("DROP FOREIGN KEY {0}, DROP KEY {0}", quote(&name)));
        add_foreign.push(without_restrict(
            &format!("ADD {}", foreign_key(after, &ForeignKey { name, ..foreign.clone() })),
            dialect,
        ));
    }
    if drop.is_empty() {
        return None;
    }
    let unchecked = |clauses: String| format!("SET STATEMENT foreign_key_checks=0 FOR ALTER TABLE {table} {clauses}");
    Some(Preparation {
        first: format!("ALTER TABLE {table} {}", others.join(", ")),
        then: format!("ALTER TABLE {table} {}", add_keys.join(", ")),
        last: vec![unchecked(add_foreign.join(", ")), unchecked(format!("{}, {}", drop.join(", "), keys.join(", ")))],
    })
}

/// A foreign key without ON DELETE RESTRICT and ON UPDATE RESTRICT, which are the default. Where the rows are not checked, the
/// server makes NO ACTION of them (10.11.19).
fn without_restrict(clause: &str, dialect: Dialect) -> String {
    let tokens = tokens(clause, dialect);
    let written = tokens.windows(4).filter(|four| four[1].is_word(clause, "ON") && four[3].is_word(clause, "RESTRICT"));
    spliced(clause, written.map(|four| (four[0].span.end as usize..four[3].span.end as usize, "")))
}
