//! Tables whose rows Galera does not replicate. A tool's row changes pass straight to the node, so the endpoint has to know them.

use crate::cluster::{ClusterError, Connector, Node, Session, quote_text};
use crate::plan::facts::TableName;
use crate::plan::is_unreplicated;
use crate::verify::SYSTEM_DATABASES;

/// The lower-case names, without database, of the tables that Galera does not replicate. `among` limits the search.
pub(crate) async fn unreplicated_names(
    connector: &Connector,
    node: &Node,
    among: Option<&[TableName]>,
) -> Result<Vec<String>, ClusterError> {
    let named = |table: &TableName| {
        format!("table_schema = {} AND table_name = {}", quote_text(&table.database), quote_text(&table.table))
    };
    let all = || vec![format!("table_schema NOT IN ({})", SYSTEM_DATABASES.map(quote_text).join(", "))];
    let conditions = among.map_or_else(all, |tables| tables.iter().map(named).collect());
    let look = async |session: &mut Session| {
        let mut names = Vec::new();
        for condition in &conditions {
            let sql = format!(
                "SELECT table_name, engine FROM information_schema.tables WHERE {condition} AND engine <> 'InnoDB'"
            );
            for row in session.query(&sql).await?.iter() {
                if is_unreplicated(&row.get::<String>(1)?) {
                    names.push(row.get::<String>(0)?.to_lowercase());
                }
            }
        }
        Ok(names)
    };
    connector.observe(node, look).await
}
