//! Reads a node's schema in bulk.
//!
//! SHOW CREATE is the one text that holds every option that matters, so it is what is compared. One round trip asks for
//! many objects at once, on one connection to each node: a second one only costs the server more.

use std::collections::BTreeMap;

use futures_util::future::BoxFuture;
use futures_util::future::LocalBoxFuture;

use super::{ClusterError, Connector, Rows, Session, accounts, events, quote_name, quote_text};
use crate::plan::TriggerKind;
use crate::plan::facts::Unseen;
use crate::server_error;
use crate::verify::{Definition, Object, ObjectKind, SchemaSnapshot, Scope, is_sequence};

/// Objects asked for in one round trip. The server goes on with the next one while the answer to the last one is on its
/// way, so a second connection to the same node gains nothing on a machine that has other nodes to run.
const CHUNK: usize = 256;

/// The queries that list databases, tables and routines.
fn list_queries(scope: &Scope) -> String {
    format!(
        "SELECT schema_name, default_character_set_name, default_collation_name, schema_comment FROM information_schema.schemata; \
         SELECT table_schema, table_name FROM information_schema.tables{}; SELECT routine_schema, routine_name, routine_type FROM \
         information_schema.routines",
        only_database("table_schema", scope)
    )
}

/// The condition that keeps the server from opening other databases. It does so only for an equality.
fn only_database(column: &str, scope: &Scope) -> String {
    if let [only] = &scope.databases[..] { format!(" WHERE {column} = {}", quote_text(only)) } else { String::new() }
}

/// The schema of one node, over one session. The session must be an observer (see [`Connector::observer`]), so that
/// every node prints alike.
///
/// # Errors
/// When the session breaks. What a privilege hides is part of the snapshot, as unreadable.
pub fn snapshot<'a>(
    session: &'a mut Session,
    scope: &'a Scope,
) -> LocalBoxFuture<'a, Result<SchemaSnapshot, ClusterError>> {
    Box::pin(async move {
        let mut snapshot = SchemaSnapshot::default();
        let objects = list(session, scope, &mut snapshot).await?;
        let triggers = triggers(session, scope).await?;
        let names: Vec<Object> = triggers.iter().map(|(trigger, _)| trigger.clone()).collect();
        for chunk in objects.chunks(CHUNK).chain(names.chunks(CHUNK)) {
            read(session, chunk, &mut snapshot).await?;
        }
        for (trigger, order) in triggers {
            if let Some(Definition::Known { context, .. }) = snapshot.objects.get_mut(&trigger) {
                context.push(("action_order".to_owned(), order));
            }
        }
        Ok(snapshot)
    })
}

/// Those of the named objects that the node has.
pub(crate) async fn snapshot_of(session: &mut Session, objects: &[Object]) -> Result<SchemaSnapshot, ClusterError> {
    let mut snapshot = SchemaSnapshot::default();
    for chunk in objects.chunks(CHUNK) {
        read(session, chunk, &mut snapshot).await?;
    }
    Ok(snapshot)
}

/// The queries that [`snapshot`] begins with, for a caller that sends them ahead. Those that may fail come last.
pub(crate) fn snapshot_queries(scope: &Scope) -> Vec<String> {
    if scope.tables.is_empty() {
        return vec![list_queries(scope), events::LIST.to_owned(), triggers_query(scope)];
    }
    let tables =
        scope.tables.iter().take(CHUNK).map(|name| Object::new(ObjectKind::Table, &name.database, &name.table));
    vec![triggers_query(scope), tables.map(|table| show_create(&table)).collect::<Vec<_>>().join(";")]
}

/// The schemas of all nodes at the same time, in the nodes' order.
pub async fn snapshot_all(connector: &Connector, scope: &Scope) -> Vec<(String, Result<SchemaSnapshot, ClusterError>)> {
    let ahead = snapshot_queries(scope);
    let look = async |session: &mut Session| {
        session.send_ahead(&ahead.iter().map(String::as_str).collect::<Vec<_>>()).await?;
        snapshot(session, scope).await
    };
    let snapshots = connector.observe_all(look).await;
    connector.nodes().iter().map(|node| node.name.clone()).zip(snapshots).collect()
}

/// Everything that there is in scope. Objects that one query shows whole go into the snapshot at once; the others are
/// returned, to be asked for one by one.
async fn list(
    session: &mut Session,
    scope: &Scope,
    snapshot: &mut SchemaSnapshot,
) -> Result<Vec<Object>, ClusterError> {
    let mut objects = Vec::new();
    if scope.tables.is_empty() {
        let sets = session.query_all(&list_queries(scope)).await?;
        let [databases, tables, routines] = &sets[..] else { return Err(too_few_results_error(session)) };
        for row in databases.iter() {
            let database: String = row.get(0)?;
            if scope.has_database(&database) {
                let mut sql = format!(
                    "CREATE DATABASE {} DEFAULT CHARACTER SET {} COLLATE {}",
                    quote_name(&database),
                    row.get::<String>(1)?,
                    row.get::<String>(2)?
                );
                match row.get::<String>(3)? {
                    comment if comment.is_empty() => {}
                    comment => sql.push_str(&format!(" COMMENT {}", quote_text(&comment))),
                }
                let object = Object::new(ObjectKind::Database, database, "");
                snapshot.objects.insert(object, Definition::Known { context: Vec::new(), sql });
            }
        }
        let mut add = |kind: ObjectKind, database: String, name: String| {
            if scope.has_database(&database) && scope.has_object(&database, &name) {
                objects.push(Object::new(kind, database, name));
            }
        };
        for row in tables.iter() {
            add(ObjectKind::Table, row.get(0)?, row.get(1)?);
        }
        for row in routines.iter() {
            let kind = ObjectKind::of_routine(&row.get::<String>(2)?);
            add(kind, row.get(0)?, row.get(1)?);
        }
        for event in events::list(session).await? {
            add(ObjectKind::Event, event.database, event.name);
        }
        if scope.users {
            accounts::read(session, snapshot).await?;
        }
    } else {
        objects.extend(scope.tables.iter().map(|name| Object::new(ObjectKind::Table, &name.database, &name.table)));
    }
    Ok(objects)
}

/// Lists the triggers in the order in which they fire. Their bodies are asked for later, like those of the other objects: a column of any length in
/// information_schema makes the server write a temporary table to disk.
fn triggers_query(scope: &Scope) -> String {
    let mut sql = "SELECT trigger_schema, trigger_name, event_object_table, action_timing, event_manipulation FROM \
                   information_schema.triggers"
        .to_owned();
    // A condition on the table keeps the server from looking at every table of the database.
    let tables: Vec<String> = scope
        .tables
        .iter()
        .map(|table| {
            format!(
                "(event_object_schema = {} AND event_object_table = {})",
                quote_text(&table.database),
                quote_text(&table.table)
            )
        })
        .collect();
    if tables.is_empty() {
        sql.push_str(&only_database("event_object_schema", scope));
    } else {
        sql.push_str(&format!(" WHERE {}", tables.join(" OR ")));
    }
    sql + " ORDER BY action_order"
}

async fn triggers(session: &mut Session, scope: &Scope) -> Result<Vec<(Object, String)>, ClusterError> {
    let (mut triggers, mut places) = (Vec::new(), BTreeMap::<[String; 4], u32>::new());
    for row in session.query(&triggers_query(scope)).await?.iter() {
        let (database, name, table): (String, String, String) = (row.get(0)?, row.get(1)?, row.get(2)?);
        // Those of a run come and go with it, node by node. So they do not count for the places of the others either.
        if !TriggerKind::serves_application(&name) {
            continue;
        }
        if scope.has_database(&database) && scope.has_object(&database, &table) {
            let place = places.entry([database.clone(), table, row.get(3)?, row.get(4)?]).or_default();
            *place += 1;
            triggers.push((Object::new(ObjectKind::Trigger, database, name), place.to_string()));
        }
    }
    Ok(triggers)
}

/// Asks for each object of a chunk, all in one round trip.
async fn read(session: &mut Session, chunk: &[Object], snapshot: &mut SchemaSnapshot) -> Result<(), ClusterError> {
    let mut sequences = Vec::new();
    let sql: Vec<String> = chunk.iter().map(show_create).collect();
    match session.query_all(&sql.join(";")).await {
        Ok(sets) if sets.len() == chunk.len() => {
            for (object, rows) in chunk.iter().zip(&sets) {
                match with_actual_kind(object, rows) {
                    object @ Object { kind: ObjectKind::Sequence, .. } => sequences.push(object),
                    object => {
                        let definition = definition(&object, rows, session.account())?;
                        snapshot.objects.insert(object, definition);
                    }
                }
            }
        }
        Ok(_) => return Err(too_few_results_error(session)),
        Err(error) if chunk.len() == 1 && is_gone(&error) => {}
        Err(error @ ClusterError::Server { .. }) => {
            let rest = if is_gone(&error) { without_missing_tables(session, chunk).await? } else { chunk.to_vec() };
            if rest.len() < chunk.len() {
                return if rest.is_empty() { Ok(()) } else { Box::pin(read(session, &rest, snapshot)).await };
            }
            // One of them cannot be shown. Which one, and why, is seen by asking one by one.
            for object in chunk {
                if let Some(sequence) = read_one(session, object, snapshot).await? {
                    sequences.push(sequence);
                }
            }
        }
        Err(error) => return Err(error),
    }
    for sequence in sequences {
        read_one(session, &sequence, snapshot).await?;
    }
    Ok(())
}

/// Leaves out the tables that do not exist, in one round trip, because a fresh install names hundreds. In doubt it leaves out none.
pub(crate) async fn without_missing_tables(
    session: &mut Session,
    objects: &[Object],
) -> Result<Vec<Object>, ClusterError> {
    const MISSING_MARKER: &str = "galera_schema_missing";
    let shows: String = objects.iter().map(|object| show_create(object) + ";").collect();
    let handler =
        format!("{}, {} SELECT 1 AS {MISSING_MARKER}", server_error::NO_SUCH_TABLE, server_error::BAD_DB_ERROR);
    let sets =
        match session.query_all(&format!("BEGIN NOT ATOMIC DECLARE CONTINUE HANDLER FOR {handler}; {shows} END")).await
        {
            Ok(sets) if sets.len() == objects.len() => sets,
            Ok(_) | Err(ClusterError::Server { .. }) => return Ok(objects.to_vec()),
            Err(error) => return Err(error),
        };
    Ok(objects
        .iter()
        .zip(sets)
        .filter(|(_, rows)| !rows.has_column(MISSING_MARKER))
        .map(|(object, _)| object.clone())
        .collect())
}

/// There is no such table, database, routine, trigger, event, sequence: it went away since it was listed, or is yet to be made.
fn is_gone(error: &ClusterError) -> bool {
    const GONE: [u16; 7] = [1146, 1049, 1305, 1360, 1539, 4091, 1051];
    error.code().is_some_and(|code| GONE.contains(&code))
}

/// Asks for one object. What turns out to be a sequence is returned, to be asked for as such.
fn read_one<'a>(
    session: &'a mut Session,
    object: &'a Object,
    snapshot: &'a mut SchemaSnapshot,
) -> BoxFuture<'a, Result<Option<Object>, ClusterError>> {
    Box::pin(async move {
        let (object, definition) = match session.query(&show_create(object)).await {
            Ok(rows) => {
                let found = with_actual_kind(object, &rows);
                if found.kind == ObjectKind::Sequence && object.kind != ObjectKind::Sequence {
                    return Ok(Some(found));
                }
                let definition = definition(&found, &rows, session.account())?;
                (found, definition)
            }
            Err(error) if is_gone(&error) => return Ok(None),
            Err(error @ ClusterError::Server { .. }) => {
                let denied = error.is_denied();
                if denied
                    && object.kind == ObjectKind::Event
                    && let Some(definition) = events::read_definition(session, object).await?
                {
                    snapshot.objects.insert(object.clone(), definition);
                    return Ok(None);
                }
                let grant = error.grant().map(ToOwned::to_owned);
                let why = Unseen {
                    why: error.server_message().unwrap_or_default().to_owned(),
                    grant: grant.or_else(|| denied.then(|| self::needed_grant(object, session.account()))),
                };
                (object.clone(), Definition::Unreadable(why))
            }
            Err(error) => return Err(error),
        };
        snapshot.objects.insert(object, definition);
        Ok(None)
    })
}

/// What was listed as a table may be a view or a sequence. To list the kinds, the server would open every table, which
/// takes as long as showing them.
fn with_actual_kind(object: &Object, rows: &Rows) -> Object {
    if object.kind != ObjectKind::Table {
        return object.clone();
    }
    let text: String = rows.first().and_then(|row| row.get(1).ok()).unwrap_or_default();
    let kind = if rows.has_column("View") {
        ObjectKind::View
    } else if is_sequence(&text) {
        ObjectKind::Sequence
    } else {
        ObjectKind::Table
    };
    Object { kind, ..object.clone() }
}

fn show_create(object: &Object) -> String {
    format!("SHOW CREATE {} {}", object.kind.sql(), object.quoted())
}

fn definition(object: &Object, rows: &Rows, account: &str) -> Result<Definition, ClusterError> {
    let Some(row) = rows.first() else {
        return Ok(Definition::Unreadable(Unseen { why: "the server shows nothing".to_owned(), grant: None }));
    };
    let column = match object.kind {
        ObjectKind::Table | ObjectKind::Sequence | ObjectKind::View => 1,
        ObjectKind::Event => 3,
        _ => 2,
    };
    let Some(sql) = row.get::<Option<String>>(column)? else {
        // SHOW CREATE PROCEDURE answers NULL to somebody who may call it but not look inside.
        return Ok(Definition::Unreadable(Unseen {
            why: format!("the text of {} {object} is hidden", object.kind.word().replace('_', " ")),
            grant: Some(needed_grant(object, account)),
        }));
    };
    let mut context = Vec::new();
    for name in ["sql_mode", "time_zone", "character_set_client", "collation_connection", "Database Collation"] {
        if rows.has_column(name) {
            context.push((name.to_lowercase().replace(' ', "_"), row.get::<Option<String>>(name)?.unwrap_or_default()));
        }
    }
    Ok(Definition::shown(object, context, &sql))
}

fn needed_grant(object: &Object, account: &str) -> String {
    let user = format!("TO {account}");
    match object.kind {
        ObjectKind::View => format!("GRANT SELECT, SHOW VIEW ON {}.* {user}", quote_name(&object.database)),
        ObjectKind::Function | ObjectKind::Procedure | ObjectKind::Package | ObjectKind::PackageBody => {
            format!("GRANT SELECT ON mysql.proc {user}")
        }
        ObjectKind::Event => format!("GRANT EVENT ON {}.* {user}", quote_name(&object.database)),
        _ => format!("GRANT SELECT ON {}.* {user}", quote_name(&object.database)),
    }
}

fn too_few_results_error(session: &Session) -> ClusterError {
    ClusterError::Shape { node: session.node().to_owned(), what: "fewer results than statements".to_owned() }
}
