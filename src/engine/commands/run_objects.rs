//! Finds the temporary objects of a run that has stopped, and says what depends on each.

use std::fmt::Write;

use serde::Deserialize;

use crate::cluster::journal::Journal;
use crate::cluster::{ClusterError, Connector, Session, quote_text};
use crate::config::Settings;
use crate::groups::grouped;
use crate::plan::{OLD_TABLE_PREFIX, Plan, PlannedStatement, TriggerKind};
use crate::report::one_line;
use crate::run::RunKind;

#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct RunObject {
    kind: String,
    database: String,
    table: String,
    name: String,
}

/// A paragraph on the objects of the open schema change. Empty if there is none.
pub(crate) async fn describe_open_run_objects(
    connector: &Connector,
    settings: &Settings,
) -> Result<String, ClusterError> {
    let mut journal = Journal::new(connector.clone(), &settings.journal.database);
    let run = journal.open_run(Some(RunKind::Apply)).await?;
    journal.close().await;
    let Some((id, Ok(plan))) = run.map(|run| (run.id, Plan::deserialize(&run.plan))) else {
        return Ok(String::new());
    };
    let seen = connector.observe_all(async |session| on_node(session, &plan).await).await;
    let (mut found, mut text) = (Vec::new(), String::new());
    for (node, objects) in connector.nodes().iter().zip(seen) {
        match objects {
            Ok(objects) => found.extend(objects.into_iter().map(|object| (object, node.name.as_str()))),
            Err(error) => text += &format!("  Node {} was not checked: {error}\n", node.name),
        }
    }
    for (object, nodes) in grouped(found) {
        let RunObject { kind, database, table, name } = &object;
        let of_table = if kind == "table" { String::new() } else { format!("`{name}` of ") };
        let what = format!("{kind} {of_table}{database}.{table}, on {}", nodes.join(", "));
        let _ = writeln!(text, "  {}\n    {}", one_line(&what), object.role());
    }
    if text.is_empty() {
        return Ok(text);
    }
    Ok(format!(
        "\nThese objects belong to the run. `schema resume` and `schema abort` remove them in a safe order.\n{text}\
         What the run has sent: `schema history {id} --format sql`."
    ))
}

impl RunObject {
    fn role(&self) -> &'static str {
        match self.kind.as_str() {
            "foreign key" => "Do not drop it: it stands for one of your foreign keys.",
            "trigger" => match TriggerKind::of(&self.name) {
                Some(TriggerKind::StandIn) => {
                    "Do not drop it: it stands for one of your triggers, and may be its only copy."
                }
                Some(TriggerKind::Mirror | TriggerKind::SwapBackMirror) => {
                    "Do not drop it: it mirrors writes, and the copy would miss them."
                }
                Some(TriggerKind::Guard | TriggerKind::Watch) | None => {
                    "Do not drop it: it copies, records or rejects writes that the change could lose."
                }
            },
            _ if self.name.starts_with(OLD_TABLE_PREFIX) => {
                "Do not drop it: it shows that the swap is done, and your triggers may fire only while it exists."
            }
            _ => "Do not drop it while triggers write to it, or foreign keys refer to it.",
        }
    }
}

async fn on_node(session: &mut Session, plan: &Plan) -> Result<Vec<RunObject>, ClusterError> {
    let mut queries = vec![
        "SELECT 'table', table_schema, table_name, table_name FROM information_schema.tables WHERE table_name LIKE \
         'galera_schema_%'"
            .to_owned(),
        "SELECT 'trigger', trigger_schema, event_object_table, trigger_name FROM information_schema.triggers WHERE \
         trigger_name LIKE 'galera_schema_%'"
            .to_owned(),
    ];
    if let Some(table) = plan.statements.iter().flat_map(PlannedStatement::shadow_tables).next() {
        queries.push(format!(
            "SELECT 'foreign key', constraint_schema, table_name, constraint_name FROM \
             information_schema.referential_constraints WHERE LOCATE({}, constraint_name) > 0",
            quote_text(table.key_names.marker())
        ));
    }
    let mut found = Vec::new();
    for rows in session.query_all(&queries.join("; ")).await? {
        for row in rows.iter() {
            let object = RunObject { kind: row.get(0)?, database: row.get(1)?, table: row.get(2)?, name: row.get(3)? };
            if plan.statements.iter().any(|statement| makes(statement, &object)) && !found.contains(&object) {
                found.push(object);
            }
        }
    }
    Ok(found)
}

/// Whether an object is of this statement, and not one that an earlier run keeps.
fn makes(statement: &PlannedStatement, object: &RunObject) -> bool {
    let mut copies = statement.shadow_tables().iter().flat_map(|it| [Some(it), it.back.as_deref()]).flatten();
    match object.kind.as_str() {
        "foreign key" => copies.any(|it| {
            let mut tables = it.children.iter().chain([&it.table]);
            object.table.contains(&it.tag)
                || tables.any(|it| it.database == object.database && it.table == object.table)
        }),
        _ => {
            let guards = statement.guards().into_iter().flat_map(|it| [&it.tables, &it.triggers, &it.local]);
            let watches = statement.watches.iter().map(|it| &it.triggers);
            let mut named = guards.chain(watches).flatten();
            copies.any(|it| object.name.contains(&it.tag))
                || named.any(|it| it.database == object.database && it.name == object.name)
        }
    }
}
