//! Keeps NEW and OLD out of those statements of a mirror trigger that use a table.
//!
//! From 11.2 on, the server parses such a statement again when its table was altered, as a shadow table is before its
//! swap. If an applier aborts the session just then, the statement's list of NEW and OLD fields stays empty, and the next
//! write to the table crashes the node (11.8.9). A statement without a table is never parsed again. So one of those
//! copies the fields into variables, and all others read these.

use std::collections::BTreeMap;

use crate::ddl::model::{BaseType, Column, Table};
use crate::sql::{Dialect, quote_name, spliced, tokens};

/// The statements `body` of an AFTER trigger on `table`, with a variable in the place of each field.
pub fn with_row_variables(body: &str, table: &Table, dialect: Dialect) -> String {
    let all = tokens(body, dialect);
    let (mut variables, mut places) = (BTreeMap::new(), Vec::new());
    for (at, three) in all.windows(3).enumerate() {
        let (row, name) = (three[0], three[2]);
        if !row.is_any(body, &["NEW", "OLD"]) || !three[1].is_punct(b'.') {
            continue;
        }
        let is_named = |(_, column): &(usize, &Column)| column.name == name.unquoted(body, dialect);
        let Some((number, column)) = table.columns.iter().enumerate().find(is_named) else { continue };
        let variable = format!("galera_schema_{}_{number}", row.text(body).to_lowercase());
        let field = row.span.to(name.span);
        // CAST takes an ENUM or SET field by its number, but a variable by its text.
        let is_cast = all.get(at + 4).is_some_and(|to| to.is_word(body, "UNSIGNED"));
        places.push((field.range(), if is_cast { member_as_number(column, &variable) } else { variable.clone() }));
        variables.insert(variable, (type_of(column, dialect), member_as_number(column, field.of(body))));
    }
    let (mut declarations, mut fields, mut names) = (String::new(), Vec::new(), Vec::new());
    for (variable, (data_type, field)) in variables {
        declarations += &format!("DECLARE {variable} {data_type}; ");
        fields.push(field);
        names.push(variable);
    }
    // A strict mode would reject some values that the table holds.
    format!(
        "BEGIN {declarations}SET STATEMENT sql_mode = 'ALLOW_INVALID_DATES' FOR SELECT {} INTO {}; {} END;",
        fields.join(", "),
        names.join(", "),
        spliced(body, places)
    )
}

fn has_members(column: &Column) -> bool {
    matches!(column.data_type.base, BaseType::Enum | BaseType::Set)
}

fn member_as_number(column: &Column, value: &str) -> String {
    if has_members(column) { format!("({value} | 0)") } else { value.to_owned() }
}

fn type_of(column: &Column, dialect: Dialect) -> String {
    let data_type = &column.data_type;
    let mut sql = data_type.to_string();
    if has_members(column) && dialect.no_backslash_escapes && sql.contains('\\') {
        let members = Vec::from_iter(data_type.members.iter().map(|it| format!("'{}'", it.replace('\'', "''"))));
        sql = format!("{}({})", data_type.base.name(), members.join(","));
    }
    for (clause, name) in [("CHARACTER SET", &data_type.charset), ("COLLATE", &data_type.collation)] {
        sql.extend(name.as_ref().map(|name| format!(" {clause} {}", quote_name(name))));
    }
    sql
}
