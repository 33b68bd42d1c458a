//! What an instant ALTER TABLE changes unasked (10.11.19). A swap also alters the children, which must stay as they are.

use super::{Halt, Site};
use crate::cluster::{ClusterError, Session, quote_name};
use crate::ddl::model::{BaseType, ColumnDefault};
use crate::engine::runtime::shadow_table::surroundings::definition;
use crate::plan::facts::TableName;
use crate::sql::hex_text;

/// An ALTER TABLE with these clauses, and with those that keep it from rounding FLOAT defaults to six digits.
pub(super) async fn exact_alter(
    session: &mut Session,
    table: &TableName,
    clauses: &str,
) -> Result<String, ClusterError> {
    let mut sql = format!("ALTER TABLE {} {clauses}", table.quoted());
    for column in definition(session, table).await?.columns.iter() {
        let (BaseType::Float, ColumnDefault::Literal(printed)) = (&column.data_type.base, &column.default) else {
            continue;
        };
        let name = quote_name(&column.name);
        // In a WHERE, DEFAULT() is evaluated also on an empty table.
        let query = format!(
            "SET @galera_schema_default = NULL; SELECT 1 FROM {} WHERE (@galera_schema_default := DEFAULT({name}) + 0e0) \
             * 0 + 1 LIMIT 1; SELECT CAST(@galera_schema_default AS CHAR)",
            table.quoted()
        );
        let [_, value] = session.query_sets(&query).await?;
        if let Some(exact) = value.scalar::<Option<String>>()?.flatten()
            && exact.parse::<f32>() != printed.parse()
        {
            sql += &format!(", ALTER COLUMN {name} SET DEFAULT {exact}");
        }
    }
    Ok(sql)
}

/// The engine-independent statistics of some indexes, as a statement for each node that has any. A new foreign key
/// deletes those of the index that has its name.
pub(super) struct IndexStatistics(Vec<(usize, String)>);

impl IndexStatistics {
    pub(super) async fn save(site: &mut impl Site, table: &TableName, indexes: &[&str]) -> Result<Self, ClusterError> {
        let mut saved = Vec::new();
        for index in indexes {
            let key = [&table.database, &table.table, *index].map(hex_text).join(", ");
            let query = format!(
                "SELECT CONCAT(prefix_arity, ', ', IFNULL(avg_frequency, 'NULL')) FROM mysql.index_stats \
                 WHERE (db_name, table_name, index_name) = ({key})"
            );
            for node in 0..site.node_count() {
                let rows: Vec<String> = match site.node(node).await?.query(&query).await {
                    // The plan has warned of that.
                    Err(error) if error.is_denied() => continue,
                    rows => rows?.column()?,
                };
                saved.extend(
                    rows.iter().map(|row| (node, format!("REPLACE INTO mysql.index_stats VALUES ({key}, {row})"))),
                );
            }
        }
        Ok(Self(saved))
    }

    pub(super) async fn restore(self, site: &mut impl Site) -> Result<(), Halt> {
        for (node, sql) in self.0 {
            match site.on_node(node, "", &sql, None).await {
                Err(Halt::Error(error)) if error.is_denied() => {}
                restored => restored?,
            }
        }
        Ok(())
    }
}
