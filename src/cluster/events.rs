//! Events, for an account that may not have EVENT: whoever has it may drop them.

use super::{ClusterError, Connector, Session, quote_text};
use crate::sql::quote_account;
use crate::verify::{Definition, Object, ObjectKind};

pub(super) const LIST: &str = "SELECT db, name FROM mysql.event";

/// Every event by database and name. `mysql.event` shows all of them to whoever may read it; `information_schema.events` only
/// those of databases on which the account has EVENT.
pub(super) async fn list(session: &mut Session) -> Result<Vec<Object>, ClusterError> {
    matching(session, "").await
}

/// The events that are disabled. Only the node that would run one knows that, so all that answer are asked.
pub(crate) async fn disabled_events(connector: &Connector) -> Vec<Object> {
    let of_nodes = connector.observe_all(async |session| matching(session, " WHERE status = 'DISABLED'").await).await;
    of_nodes.into_iter().flatten().flatten().collect()
}

async fn matching(session: &mut Session, filter: &str) -> Result<Vec<Object>, ClusterError> {
    let rows = match session.query(&format!("{LIST}{filter}")).await {
        Err(ClusterError::Server { .. }) => {
            session.query(&format!("SELECT event_schema, event_name FROM information_schema.events{filter}")).await?
        }
        answer => answer?,
    };
    rows.iter().map(|row| Ok(Object::new(ObjectKind::Event, row.get::<String>(0)?, row.get::<String>(1)?))).collect()
}

/// An event's statement, from its row in `mysql.event`. `None` where that may not be read either.
pub(super) async fn read_definition(session: &mut Session, event: &Object) -> Result<Option<Definition>, ClusterError> {
    // The row has its times in UTC, and counts weeks in days and quarters in months.
    let time = |word: &str, column: &str| {
        format!("CONCAT('{word} ', NULLIF(QUOTE(CONVERT_TZ({column}, '+00:00', time_zone)), 'NULL'))")
    };
    let (at, starts, ends) = (time("AT", "execute_at"), time("STARTS", "starts"), time("ENDS", "ends"));
    let sql = format!(
        "SELECT CONCAT_WS(' ', {at}, CONCAT('EVERY ', interval_value DIV CASE interval_field WHEN 'WEEK' THEN 7 WHEN \
         'QUARTER' THEN 3 ELSE 1 END, ' ', interval_field), {starts}, {ends}, 'ON COMPLETION', \
         IF(on_completion = 'DROP', 'NOT PRESERVE', 'PRESERVE'), IF(status = 'DISABLED', 'DISABLE', 'ENABLE')) AS schedule, \
         definer, comment, IF(character_set_client LIKE 'utf8%', body, body_utf8) AS body, sql_mode, time_zone, \
         character_set_client, collation_connection, db_collation AS database_collation \
         FROM mysql.event WHERE db = {} AND name = {}",
        quote_text(&event.database),
        quote_text(&event.name)
    );
    let rows = match session.query(&sql).await {
        Err(ClusterError::Server { .. }) => return Ok(None),
        rows => rows?,
    };
    let Some(row) = rows.first() else { return Ok(None) };
    let text = |column: &str| row.get::<String>(column);
    let (definer, mut clauses) = (quote_account(&text("definer")?), text("schedule")?);
    if !text("comment")?.is_empty() {
        clauses += &format!(" COMMENT {}", quote_text(&text("comment")?));
    }
    let mut context = Vec::new();
    for name in ["sql_mode", "time_zone", "character_set_client", "collation_connection", "database_collation"] {
        context.push((name.to_owned(), text(name)?));
    }
    let sql = format!("CREATE DEFINER={definer} EVENT {} ON SCHEDULE {clauses} DO {}", event.quoted(), text("body")?);
    Ok(Some(Definition::Known { context, sql }))
}
