//! Reads the texts of views, triggers, routines and events, all of one kind in one query.

use futures_util::future::BoxFuture;

use super::{ClusterError, Rows, Session, quote_text};
use crate::dml::Verb;
use crate::plan::facts::{TableName, Unseen};
use crate::sql::Dialect;
use crate::usage::Program;
use crate::verify::{Object, ObjectKind, SYSTEM_DATABASES};

/// The views, triggers, routines and events that were found.
#[derive(Clone, Debug, Default)]
pub struct Programs {
    /// The programs whose text is known.
    pub all: Vec<Program>,
    /// The programs that are hidden, and the privilege that would show them.
    pub hidden: Vec<Unseen>,
}

/// Reads the texts on one node.
///
/// # Errors
/// When the session breaks. What a privilege hides is reported in the answer.
pub fn programs(session: &mut Session, dialect: Dialect) -> BoxFuture<'_, Result<Programs, ClusterError>> {
    Box::pin(async move {
        let own = format!("NOT IN ({})", SYSTEM_DATABASES.map(quote_text).join(", "));
        let mut seen = Programs::default();
        let texts = format!(
            "SELECT table_schema, table_name, view_definition FROM information_schema.views WHERE table_schema {own}; \
             SELECT trigger_schema, trigger_name, event_object_table, event_manipulation, action_statement, sql_mode \
             FROM information_schema.triggers WHERE trigger_schema {own}; \
             SELECT event_schema, event_name, event_definition, sql_mode FROM information_schema.events \
             WHERE event_schema {own}"
        );
        session
            .send_ahead(&[&texts, &privilege_query("TRIGGER"), &privilege_query("EVENT"), &routines_query(&own)])
            .await?;
        let [views, triggers, events] = session.query_sets(&texts).await?;
        let account = session.account().to_owned();
        let mut hidden_views = 0;
        for row in views.iter() {
            let text = row.get::<Option<String>>(2)?.unwrap_or_default();
            if text.is_empty() {
                hidden_views += 1;
                continue;
            }
            // The server prints views in its own way, whatever the mode in which they were written.
            seen.all.push(program(ObjectKind::View, row.get(0)?, row.get(1)?, text, Dialect::new(dialect.version)));
        }
        for row in triggers.iter() {
            let (database, table): (String, String) = (row.get(0)?, row.get(2)?);
            let dialect = dialect.with_sql_mode(&row.get::<String>(5)?);
            let mut trigger = program(ObjectKind::Trigger, database.clone(), row.get(1)?, row.get(4)?, dialect);
            // From 12.0 on a trigger may have several events. Any of them ties it to its table.
            let verb = row.get::<String>(3)?.split(',').find_map(|event| Verb::of_trigger(event.trim()));
            trigger.on = verb.map(|verb| (TableName::new(database, table), verb));
            seen.all.push(trigger);
        }
        for row in events.iter() {
            let dialect = dialect.with_sql_mode(&row.get::<String>(3)?);
            seen.all.push(program(ObjectKind::Event, row.get(0)?, row.get(1)?, row.get(2)?, dialect));
        }
        if hidden_views > 0 {
            seen.hidden.push(Unseen {
                why: format!("the texts of {hidden_views} views are hidden"),
                grant: Some(format!("GRANT SELECT, SHOW VIEW ON *.* TO {account}")),
            });
        }
        // Without a privilege on them, the server does not even list triggers and events.
        for (privilege, what) in [("TRIGGER", "triggers"), ("EVENT", "events")] {
            if session.query(&privilege_query(privilege)).await?.is_empty() {
                seen.hidden.push(Unseen {
                    why: format!("some {what} may be hidden"),
                    grant: Some(format!("GRANT {privilege} ON *.* TO {account}")),
                });
            }
        }
        routines(session, dialect, &own, &mut seen).await?;
        Ok(seen)
    })
}

/// Has a row where the account has this privilege on all databases.
fn privilege_query(privilege: &str) -> String {
    format!("SELECT 1 FROM information_schema.user_privileges WHERE privilege_type = {} LIMIT 1", quote_text(privilege))
}

fn routines_query(own: &str) -> String {
    format!("SELECT db, name, type, body, sql_mode, param_list FROM mysql.proc WHERE db {own}")
}

async fn routines(session: &mut Session, dialect: Dialect, own: &str, seen: &mut Programs) -> Result<(), ClusterError> {
    let rows: Rows = match session.query(&routines_query(own)).await {
        Ok(rows) => rows,
        Err(error) if error.is_denied() => {
            let own = format!(
                "SELECT routine_schema, routine_name, routine_type, routine_definition, sql_mode, '' \
                 FROM information_schema.routines WHERE routine_schema {own}"
            );
            session.query(&own).await?
        }
        Err(error) => return Err(error),
    };
    let mut hidden = 0;
    for row in rows.iter() {
        let kind = ObjectKind::of_routine(&row.get::<String>(2)?);
        let Some(text) = row.get::<Option<String>>(3)? else {
            hidden += 1;
            continue;
        };
        let dialect = dialect.with_sql_mode(&row.get::<String>(4)?);
        let mut routine = program(kind, row.get(0)?, row.get(1)?, text, dialect);
        routine.parameters = row.get::<Option<String>>(5)?.unwrap_or_default();
        seen.all.push(routine);
    }
    if hidden > 0 {
        seen.hidden.push(Unseen {
            why: format!("the texts of {hidden} routines are hidden"),
            grant: Some(format!("GRANT SELECT ON mysql.proc TO {}", session.account())),
        });
    }
    Ok(())
}

fn program(kind: ObjectKind, database: String, name: String, text: String, dialect: Dialect) -> Program {
    Program { object: Object::new(kind, database, name), on: None, parameters: String::new(), text, dialect }
}
