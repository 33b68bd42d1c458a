//! Definitions as text, for the rollback and for what is kept of a drop.

use crate::ddl::ast::{BaseType, GeneratedKind, IndexType, KeyType, ReferentialAction};
use crate::ddl::model::{Column, ColumnDefault, ForeignKey, Key, Table, Visibility};
use crate::sql::{quote_name as quote, quote_text};

/// A column's type, with its character set and collation.
pub(super) fn type_of(column: &Column) -> String {
    let data_type = &column.data_type;
    let mut sql = data_type.to_string();
    if let Some(srid) = data_type.srid.filter(|srid| *srid != 0) {
        sql.push_str(&format!(" REF_SYSTEM_ID={srid}"));
    }
    if data_type.base.has_charset() {
        if let Some(charset) = &data_type.charset {
            sql.push_str(&format!(" CHARACTER SET {charset}"));
        }
        if let Some(collation) = &data_type.collation {
            sql.push_str(&format!(" COLLATE {collation}"));
        }
    }
    sql
}

/// A column's definition, its name and the checks that stand in it included.
pub(crate) fn definition(table: &Table, column: &Column) -> String {
    let mut checks = own_checks(table, column);
    let json = format!("json_valid({})", column.name.to_lowercase());
    let of_json = |text: &&str| text.replace(['`', ' '], "").to_lowercase() == json;
    // The server takes a JSON column that changes its name for one of another type where it is written as LONGTEXT with a
    // check: 10.11.19 then asks for a copy.
    let is_json = column.data_type.base == BaseType::LongText
        && column.data_type.collation.as_deref() == Some("utf8mb4_bin")
        && checks.iter().any(of_json);
    if is_json {
        checks.retain(|text| !of_json(text));
        return definition_without_checks(column, "JSON") + &check_clauses(&checks);
    }
    definition_without_checks(column, &type_of(column)) + &check_clauses(&checks)
}

fn check_clauses(checks: &[&str]) -> String {
    checks.iter().map(|text| format!(" CHECK ({text})")).collect()
}

/// The checks that stand in a column's definition.
pub(crate) fn own_checks<'a>(table: &'a Table, column: &Column) -> Vec<&'a str> {
    let own = table.checks.iter().filter(|check| check.column == Some(column.id));
    own.map(|check| check.text.as_str()).collect()
}

/// A column's definition without its checks.
fn definition_without_checks(column: &Column, written: &str) -> String {
    let data_type = &column.data_type;
    let mut sql = format!("{} {written}", quote(&column.name));
    if let Some(method) = &column.compressed {
        sql.push_str(" COMPRESSED");
        if let Some(method) = method {
            sql.push_str(&format!("={method}"));
        }
    }
    if let Some(generated) = &column.generated {
        let kind = if generated.kind == GeneratedKind::Stored { "STORED" } else { "VIRTUAL" };
        sql.push_str(&format!(" GENERATED ALWAYS AS ({}) {kind}", generated.text));
    } else {
        if column.nullable {
            // TIMESTAMP is NOT NULL by itself on older servers.
            if data_type.base == BaseType::Timestamp {
                sql.push_str(" NULL");
            }
        } else {
            sql.push_str(" NOT NULL");
        }
        match &column.default {
            ColumnDefault::None => {}
            ColumnDefault::Null => sql.push_str(" DEFAULT NULL"),
            ColumnDefault::Literal(literal) => sql.push_str(&format!(" DEFAULT {literal}")),
            ColumnDefault::Now => {
                sql.push_str(&format!(" DEFAULT current_timestamp({})", data_type.decimals.unwrap_or(0)))
            }
            ColumnDefault::Expression { text, .. } => sql.push_str(&format!(" DEFAULT ({text})")),
        }
        if column.on_update_now {
            sql.push_str(&format!(" ON UPDATE current_timestamp({})", data_type.decimals.unwrap_or(0)));
        }
        if column.auto_increment {
            sql.push_str(" AUTO_INCREMENT");
        }
    }
    if column.visibility == Visibility::Invisible {
        sql.push_str(" INVISIBLE");
    }
    if column.without_versioning {
        sql.push_str(" WITHOUT SYSTEM VERSIONING");
    }
    if !column.comment.is_empty() {
        sql.push_str(&format!(" COMMENT {}", quote_text(&column.comment)));
    }
    sql
}

/// A key's definition as ADD takes it.
pub(crate) fn key(table: &Table, key: &Key) -> String {
    let name = quote(&key.name);
    let head = match key.kind {
        KeyType::Primary => "PRIMARY KEY".to_owned(),
        KeyType::Unique => format!("UNIQUE KEY {name}"),
        KeyType::Index => format!("KEY {name}"),
        KeyType::Fulltext => format!("FULLTEXT KEY {name}"),
        KeyType::Spatial => format!("SPATIAL KEY {name}"),
        KeyType::Vector => format!("VECTOR KEY {name}"),
    };
    let mut parts: Vec<String> = key
        .parts
        .iter()
        .filter_map(|part| {
            let mut sql = quote(&table.column_by_id(part.column)?.name);
            if let Some(prefix) = part.prefix {
                sql.push_str(&format!("({prefix})"));
            }
            if part.descending {
                sql.push_str(" DESC");
            }
            Some(sql)
        })
        .collect();
    parts.extend(key.without_overlaps.as_ref().map(|period| format!("{} WITHOUT OVERLAPS", quote(period))));
    let mut sql = format!("{head} ({})", parts.join(", "));
    match key.using {
        Some(IndexType::Btree) => sql.push_str(" USING BTREE"),
        Some(IndexType::Hash) => sql.push_str(" USING HASH"),
        Some(IndexType::Rtree) | None => {}
    }
    if let Some(size) = key.key_block_size {
        sql.push_str(&format!(" KEY_BLOCK_SIZE={size}"));
    }
    if let Some(parser) = &key.parser {
        sql.push_str(&format!(" WITH PARSER {}", quote(parser)));
    }
    if !key.comment.is_empty() {
        sql.push_str(&format!(" COMMENT {}", quote_text(&key.comment)));
    }
    if key.ignored {
        sql.push_str(" IGNORED");
    }
    sql
}

/// A foreign key's definition as ADD takes it.
pub(crate) fn foreign_key(table: &Table, key: &ForeignKey) -> String {
    let columns: Vec<String> =
        key.columns.iter().filter_map(|id| Some(quote(&table.column_by_id(*id)?.name))).collect();
    let parents: Vec<String> = key.parent_columns.iter().map(|column| quote(column)).collect();
    let parent = qualified(key.parent_database.as_deref(), &key.parent_table);
    format!(
        "CONSTRAINT {} FOREIGN KEY ({}) REFERENCES {parent} ({}) ON DELETE {} ON UPDATE {}",
        quote(&key.name),
        columns.join(", "),
        parents.join(", "),
        action(key.on_delete),
        action(key.on_update),
    )
}

const fn action(action: ReferentialAction) -> &'static str {
    match action {
        ReferentialAction::Restrict => "RESTRICT",
        ReferentialAction::Cascade => "CASCADE",
        ReferentialAction::SetNull => "SET NULL",
        ReferentialAction::SetDefault => "SET DEFAULT",
        ReferentialAction::NoAction => "NO ACTION",
    }
}

/// The name of a table, quoted, with its database where that is known.
pub(crate) fn qualified(database: Option<&str>, name: &str) -> String {
    match database {
        Some(database) => format!("{}.{}", quote(database), quote(name)),
        None => quote(name),
    }
}
