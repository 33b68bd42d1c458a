//! Gives a shadow table statistics, without which the server would choose other indexes after the swap.

use crate::cluster::ClusterError;
use crate::ddl::model::{KeyPart, Table};
use crate::engine::apply::context::Context;
use crate::engine::shadow_table::sequence::session_setup_for;
use crate::engine::shadow_table::surroundings::definition;
use crate::ordering::NodeDdl;
use crate::plan::ShadowTable;
use crate::sql::hex_text;

/// Has InnoDB sample the shadow table, and copies the histograms that ALTER TABLE would keep. Each node has its own.
pub(super) async fn carry_over(cx: &mut Context<'_>, table: &ShadowTable) -> Result<(), ClusterError> {
    let shadow = table.shadow();
    let observer = cx.nodes.writer_observer().await?;
    let copies =
        copy_statistics_sql(table, &*definition(observer, &table.table).await?, &*definition(observer, &shadow).await?);
    let analyze = NodeDdl::for_all(cx.nodes.len(), &session_setup_for(&shadow), &table.analyze());
    cx.sender().on_each_node(&analyze).await?;
    for node in 0..cx.nodes.len() {
        let mut session = cx.nodes.unreplicated_session(node).await?;
        let copied = session.query_all(&copies).await;
        session.close().await;
        match copied {
            // The plan has warned of that.
            Err(error) if error.is_denied() => {}
            copied => drop(copied?),
        }
    }
    Ok(())
}

/// The statements that copy the engine-independent statistics of the columns that keep their type, and of their indexes.
fn copy_statistics_sql(table: &ShadowTable, old: &Table, new: &Table) -> String {
    let copy = |kind: &str, values: &str, condition: &str| {
        let [database, from, to] =
            [&table.table.database, &table.table.table, &table.shadow().table].map(|it| hex_text(it));
        // No statement may both read and write a system table (error 1428).
        format!(
            "FOR s IN (SELECT * FROM mysql.{kind}_stats WHERE db_name = {database} AND table_name = {from}{condition}) \
             DO REPLACE INTO mysql.{kind}_stats VALUES (s.db_name, {to}, {values}); END FOR"
        )
    };
    let mut statements = vec![copy("table", "s.cardinality", "")];
    let mut same_columns = Vec::new();
    for before in old.columns.iter() {
        if let Some(after) =
            new.column(table.new_column_name(&before.name)).filter(|it| it.data_type == before.data_type)
        {
            let values = format!(
                "{}, s.min_value, s.max_value, s.nulls_ratio, s.avg_length, s.avg_frequency, s.hist_size, \
                 s.hist_type, s.histogram",
                hex_text(&after.name)
            );
            statements.push(copy("column", &values, &format!(" AND column_name = {}", hex_text(&before.name))));
            same_columns.push((before.id, after.id));
        }
    }
    let are_same = |before: &[KeyPart], after: &[KeyPart]| {
        let is_same =
            |(a, b): (&KeyPart, &KeyPart)| same_columns.contains(&(a.column, b.column)) && a.prefix == b.prefix;
        before.len() == after.len() && before.iter().zip(after).all(is_same)
    };
    let has_same_key = old.clustered_key().zip(new.clustered_key()).is_some_and(|(a, b)| are_same(&a.parts, &b.parts));
    for index in &old.keys {
        if new.keys.iter().any(|it| it.name == index.name && are_same(&index.parts, &it.parts)) {
            // The longer prefixes of an index go on into the primary key.
            let (name, length) = (hex_text(&index.name), index.parts.len());
            let condition = format!(" AND index_name = {name} AND (prefix_arity <= {length} OR {has_same_key})");
            statements.push(copy("index", "s.index_name, s.prefix_arity, s.avg_frequency", &condition));
        }
    }
    format!("SET SESSION sql_mode = ''{}; {}", session_setup_for(&table.table), statements.join("; "))
}
