//! Lists and restores kept objects: dropped columns and tables that still exist under a hidden name. Their names and comments in
//! the server are the only record.
//!
//! Earlier drops of one name are restored by the name that the list shows. A name with a dot or a backtick is quoted as in SQL.
//! An index is not rebuilt if its name is taken, or one of its columns is missing.

use crate::cluster::{ClusterError, Connector, quote_name};
use crate::ddl::model::ColumnDefault;
use crate::ddl::{KEPT_PREFIX, Kept, ServerProfile, restore_foreign_keys_sql, restore_indexes_sql, restored};
use crate::engine::usage::{catalog_with_children, first_usable_session};
use crate::failure::Failure;
use crate::plan::facts::TableName;
use crate::text::shell_word;

/// All kept columns and tables, the most recently dropped first.
pub async fn kept(connector: &Connector) -> Result<Vec<Kept>, ClusterError> {
    let mut session = first_usable_session(connector).await?;
    let like = format!("LIKE '{}%'", KEPT_PREFIX.replace('_', "\\_"));
    let tables = format!(
        "SELECT table_schema, table_name, NULL, table_comment FROM information_schema.tables WHERE table_name {like}"
    );
    let columns = format!(
        "SELECT table_schema, table_name, column_name, column_comment FROM information_schema.columns WHERE column_name {like}"
    );
    // Ask InnoDB first (10 ms): listing columns opens every table, which takes 0.4 s for 5,000 on 10.11.19.
    let any = format!("SELECT 1 FROM information_schema.innodb_sys_columns WHERE name {like} LIMIT 1");
    let any = match session.query(&any).await {
        Ok(rows) => !rows.is_empty(),
        Err(error) if error.is_denied() => true,
        Err(error) => return Err(error),
    };
    let sql = if any { format!("{tables} UNION ALL {columns}") } else { tables };
    let mut found = Vec::new();
    for row in session.query(&sql).await?.iter() {
        let (database, table, column, comment): (String, String, Option<String>, String) =
            (row.get(0)?, row.get(1)?, row.get(2)?, row.get(3)?);
        found.extend(Kept::of(&database, &table, column.as_deref(), &comment));
    }
    session.close().await;
    found.sort_by_key(|kept| (std::cmp::Reverse(kept.label.term.dropped), kept.was()));
    Ok(found)
}

/// The SQL that restores a kept column or table.
#[derive(Clone, Debug)]
pub struct Restoring {
    pub sql: String,
    /// Notes for the user on the restored data, and on what is not restored automatically.
    pub notes: Vec<String>,
}

/// Builds the SQL that restores a kept column or table, under its old name or under `name`.
///
/// # Errors
/// The name is taken (exit 3), or the cluster cannot be asked (exit 4).
pub(crate) async fn build_restore_sql(
    connector: &Connector,
    kept: &Kept,
    name: Option<&str>,
) -> Result<Restoring, Failure> {
    let unseen = |error: ClusterError| Failure::unobservable(format!("{error}"));
    let mut session = first_usable_session(connector).await.map_err(unseen)?;
    let profile = ServerProfile::of(session.version().map_err(unseen)?);
    let today = TableName::new(&kept.database, &kept.table);
    let catalog = catalog_with_children(&mut session, &today, &profile).await.map_err(unseen)?;
    let wanted = name.unwrap_or(&kept.label.name);
    let table = catalog.table(Some(&today.database), &today.table).table().cloned();
    let taken = match (&kept.column, &table) {
        (Some(_), Some(table)) => table.column(wanted).is_some(),
        _ => {
            let sql = "SELECT 1 FROM information_schema.tables WHERE table_schema = ? AND table_name = ?";
            !session.query_with(sql, (&kept.database, wanted)).await.map_err(unseen)?.is_empty()
        }
    };
    session.close().await;
    let was = kept.was();
    if taken {
        let what = if kept.column.is_some() { "column" } else { "table" };
        return Err(Failure::refused(format!("There is a {what} `{wanted}` again. Nothing was changed."))
            .hint(format!("`{was}` can come back under another name."))
            .next(format!("schema restore {} --as {}", shell_word(&was), shell_word(&format!("{wanted}_old")))));
    }
    let statement = table.as_ref().and_then(|table| restored(kept, table, name, profile.settings.dialect));
    let Some((mut sql, table)) = statement.zip(table) else {
        return Err(Failure::unobservable(format!(
            "The definition of `{today}` could not be read. Nothing was changed."
        )));
    };
    let mut notes = Vec::new();
    if let Some(column) = kept.column.as_ref().and_then(|column| table.column(column)) {
        let value = match &column.default {
            ColumnDefault::None | ColumnDefault::Null => "NULL".to_owned(),
            ColumnDefault::Literal(text) => text.clone(),
            _ => "its default".to_owned(),
        };
        notes.push(format!("Rows that were written since the drop hold {value} in it."));
        if kept.label.no_default {
            let (table, column) = (today.quoted(), quote_name(wanted));
            notes.push(format!(
                "It had no default, and keeps the one that it got, so that writes go on which do not name it. Once all name it, this \
                 removes it: ALTER TABLE {table} ALTER COLUMN {column} DROP DEFAULT"
            ));
        }
    }
    let (indexes, left) = restore_indexes_sql(kept, &table, name, profile.settings.dialect);
    sql.extend(indexes.map(|indexes| format!(";\n{indexes}")));
    if !left.is_empty() {
        notes.push(format!(
            "These indexes went with the drop and were not added again, because a name is taken or a column is missing: {}",
            left.join("; ")
        ));
    }
    for check in &kept.label.checks {
        notes.push(format!(
            "A check went with the drop. Once all rows and all writes pass it, this adds it: ALTER TABLE {} ADD {check}",
            today.quoted()
        ));
    }
    if let Some(sql) = restore_foreign_keys_sql(kept, name) {
        notes.push(format!(
            "Its foreign keys went with the drop. Once its rows have their parents, this adds them: {sql}"
        ));
    }
    Ok(Restoring { sql, notes })
}
