//! CREATE TABLE .. SELECT can make a column that takes NULL and has no default, such as that of `MIN(id)`. No column definition
//! says that. The other nodes get the text of SHOW CREATE TABLE, and make it DEFAULT NULL (10.11.19).

use crate::cluster::ClusterError;
use crate::engine::apply::context::{Context, answer_for_error};
use crate::engine::apply::sender::toi_statement::ToiStatement;
use crate::ordering::NodeDdl;
use crate::plan::may_insert_rows;
use crate::run::{Answer, Direction};
use crate::sql::{SessionSetup, quote_name};

/// After CREATE TABLE .. SELECT, gives nullable columns without a default the same definition on all nodes.
pub(crate) async fn align_on_all_nodes(cx: &mut Context<'_>) -> Answer {
    try_align_on_all_nodes(cx).await.unwrap_or_else(answer_for_error)
}

async fn try_align_on_all_nodes(cx: &mut Context<'_>) -> Result<Answer, ClusterError> {
    const COLUMNS: &str = "SELECT column_name FROM information_schema.columns WHERE table_schema = ? AND table_name = ? AND \
                           is_nullable = 'YES' AND column_default IS NULL AND is_generated = 'NEVER'";
    let Some(statement) = cx.pass.statement(0) else { return Ok(Answer::Done) };
    let Some((has_rows, table)) = may_insert_rows(&statement.source.sql, cx.plan.dialect()).zip(statement.table())
    else {
        return Ok(Answer::Done);
    };
    let columns = cx.nodes.writer_observer().await?.query_with(COLUMNS, (&table.database, &table.table)).await?;
    let Some((_, _, before)) = &cx.pass.sql_to_send(0, Direction::Forward).filter(|_| !columns.is_empty()) else {
        return Ok(Answer::Done);
    };
    // While the table is empty, each other node can drop it and run the CREATE locally.
    if !has_rows && !cx.nodes.spares_absent {
        match recreate_on_other_nodes(cx, &format!("DROP TABLE {}", table.quoted()), &statement.execute, before).await {
            Err(error) if error.needs_toi() => cx.nodes.falls_back_to_toi = true,
            done => return done.map(|()| Answer::Done),
        }
    }
    let clause = |name: String| format!("ALTER COLUMN {} SET DEFAULT NULL", quote_name(&name));
    let clauses = columns.iter().map(|row| row.get(0).map(clause)).collect::<Result<Vec<String>, _>>()?;
    let sql = format!("ALTER TABLE {} {}", table.quoted(), clauses.join(", "));
    let alter = ToiStatement::of_pass(cx.pass, before, &sql);
    Ok(alter.answer(cx.sender().in_toi(&alter).await))
}

async fn recreate_on_other_nodes(
    cx: &mut Context<'_>,
    drop: &str,
    create: &str,
    before: &SessionSetup,
) -> Result<(), ClusterError> {
    let on_node = |node| [NodeDdl::new(node, SessionSetup::NONE, drop), NodeDdl::new(node, before, create)];
    let list = Vec::from_iter(cx.nodes.non_writers().into_iter().flat_map(on_node));
    Ok(cx.sender().on_each_node_unbarred(&list, None).await?)
}
