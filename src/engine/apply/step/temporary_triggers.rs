//! Makes the run's own triggers so that cached statements see them.
//!
//! The server prepares a statement anew only if the first trigger of some event is newer than the statement
//! (`TABLE_LIST::is_the_same_definition`). So an AFTER trigger of ours goes before the application's, and is dated ahead.

use crate::cluster::{ClusterError, Session};
use crate::ddl::parse;
use crate::engine::apply::context::Context;
use crate::engine::apply::trigger_cache;
use crate::engine::shadow_table::own_triggers::{Source, create_trigger_sql, list_triggers, precedes_clause};
use crate::ordering::NodeDdl;
use crate::plan::{GuardObject, TriggerKind};
use crate::sql::{Dialect, SessionSetup, TableName, tokens};

/// The statement that creates a trigger of the plan on one node.
pub(crate) async fn create_trigger_ddl(
    observer: &mut Session,
    node: usize,
    setup: &SessionSetup,
    trigger: &GuardObject,
) -> Result<NodeDdl, ClusterError> {
    let ((setup, mut sql), dialect) = (trigger.as_sent(setup), Dialect::new(observer.version()?));
    let words = tokens(&sql, dialect);
    let row = words.windows(2).find(|two| two[0].is_word(&sql, "EACH") && two[1].is_word(&sql, "ROW"));
    let moment = words.windows(2).find(|two| two[0].is_any(&sql, &["BEFORE", "AFTER"]));
    if let (Some(row), Some(moment), Some(table)) = (row, moment, parse(&sql, dialect).objects.get(1)) {
        let moment = format!("{} {}", moment[0].text(&sql), moment[1].text(&sql));
        let table = TableName::new(&trigger.database, &table.name.value);
        // A BEFORE trigger must see the row as the application's have changed it.
        if moment.starts_with("AFTER") {
            let there = list_triggers(observer, &table).await?;
            let first = there
                .iter()
                .map(|(it, _)| it)
                .find(|it| it.moment == moment && TriggerKind::serves_application(&it.name));
            sql.insert_str(row[1].span.end as usize, &precedes_clause(first));
        }
    }
    Ok(NodeDdl::new(node, &setup, &sql).dated_ahead())
}

/// Makes AFTER triggers of a table again, each named with its node. `new_body` gets a trigger's name and present body.
pub(crate) async fn rewrite(
    cx: &mut Context<'_>,
    table: &TableName,
    triggers: &[(&str, usize)],
    new_body: impl Fn(&str, &str) -> String,
) -> Result<(), ClusterError> {
    let mut list = Vec::new();
    for &(name, node) in triggers {
        let observer = cx.nodes.observer(node).await?;
        let Some(source) = Source::read(observer, &table.database, name).await? else {
            return Err(ClusterError::Unsupported(format!(
                "The trigger `{name}` cannot be read, and so not replaced."
            )));
        };
        let there = Vec::from_iter(list_triggers(observer, table).await?.into_iter().map(|(trigger, _)| trigger));
        let moment = there.iter().find(|it| it.name == name).map(|it| &it.moment);
        let first = there.iter().find(|it| Some(&it.moment) == moment && it.name != name);
        let body = new_body(name, &source.text.body);
        if body != source.text.body {
            let sql = create_trigger_sql(&source.text.head_as(name, table), first, &body);
            list.push(NodeDdl::new(node, &source.setup, &sql).dated_ahead());
        }
    }
    if !list.is_empty() {
        cx.sender().on_each_node(&list).await?;
        trigger_cache::reload(cx, table).await;
    }
    Ok(())
}
