//! Replaces the triggers of earlier releases that can miss a write. Stopped runs and kept tables have them.

use crate::cluster::ClusterError;
use crate::engine::apply::context::Context;
use crate::engine::apply::step::temporary_triggers::rewrite;
use crate::engine::runtime::unsafe_triggers;
use crate::engine::shadow_table::old_tables;
use crate::plan::ShadowTable;
use crate::stored::triggers::made_safe;

/// A kept table belongs to no open run, so each run looks after its triggers. Only a swap back depends on the result.
pub(crate) async fn replace_on_kept_tables(cx: &mut Context<'_>) -> Result<(), ClusterError> {
    let replaced = async {
        let journal = cx.run.writer.database().to_owned();
        match old_tables::are_any_kept(cx.nodes.writer_observer().await?, &journal).await? {
            true => replace_unsafe(cx).await,
            false => Ok(()),
        }
    };
    let Err(error) = replaced.await else { return Ok(()) };
    if cx.plan.statements.iter().flat_map(|it| it.shadow_tables()).any(ShadowTable::is_swap_back) {
        return Err(error);
    }
    cx.hint(format!("The triggers of a kept table were not replaced: {error}"));
    Ok(())
}

pub(super) async fn replace_unsafe(cx: &mut Context<'_>) -> Result<(), ClusterError> {
    let mut found = Vec::new();
    for node in 0..cx.nodes.len() {
        let on_node = unsafe_triggers::on_node(cx.nodes.observer(node).await?).await?;
        found.extend(on_node.into_iter().map(|(table, name)| (table, name, node)));
    }
    found.sort();
    let home = cx.nodes.speller.home().to_owned();
    for of_table in found.chunk_by(|one, next| one.0 == next.0) {
        let (table, triggers) =
            (&of_table[0].0, Vec::from_iter(of_table.iter().map(|(_, name, node)| (name.as_str(), *node))));
        rewrite(cx, table, &triggers, |name, body| made_safe(name, body, &home)).await?;
        cx.hint(format!("The triggers that an earlier release has left on {table} were replaced."));
    }
    Ok(())
}
