//! Finds the application's objects that would fail without this program's account, or whose definer is gone already.

use crate::cluster::{ClusterError, Connector, Session};
use crate::engine::usage::first_usable_session;
use crate::groups::grouped;
use crate::plan::accounts::AccountKind;
use crate::plan::facts::Definer;

/// What runs with the privileges of its definer, without the server's objects and those of runs.
const OBJECTS: &str = "SELECT definer, CONCAT(kind, ' ', db, '.', name) FROM (
    SELECT definer, 'trigger' AS kind, trigger_schema AS db, trigger_name AS name FROM information_schema.triggers
    WHERE event_object_schema <> 'sys'
    UNION ALL SELECT definer, 'view', table_schema, table_name FROM information_schema.views
    WHERE table_schema <> 'sys' AND security_type = 'DEFINER'
    UNION ALL SELECT definer, LOWER(routine_type), routine_schema, routine_name FROM information_schema.routines
    WHERE security_type = 'DEFINER'
    UNION ALL SELECT definer, 'event', event_schema, event_name FROM information_schema.events
    ) AS objects WHERE definer <> '' AND db NOT IN ('mysql', 'sys') AND db NOT LIKE 'galera_schema%'
    AND name NOT LIKE 'galera_schema%' ORDER BY 1, 2";

/// What the account may not see is left out.
pub(crate) async fn definers(connector: &Connector) -> Vec<Definer> {
    let Ok(mut session) = first_usable_session(connector).await else { return Vec::new() };
    let found = read(&mut session).await;
    session.close().await;
    found.unwrap_or_default()
}

async fn read(session: &mut Session) -> Result<Vec<Definer>, ClusterError> {
    let own: Option<String> = session.query("SELECT CURRENT_USER()").await?.scalar()?;
    let accounts: Option<Vec<String>> = match session.query("SELECT CONCAT(user, '@', host) FROM mysql.user").await {
        Ok(rows) => Some(rows.column()?),
        Err(error) if error.is_denied() => None,
        Err(error) => return Err(error),
    };
    let mut objects: Vec<(String, String)> = Vec::new();
    for row in session.query(OBJECTS).await?.iter() {
        objects.push((row.get(0)?, row.get(1)?));
    }
    let mut found = Vec::new();
    for (account, objects) in grouped(objects) {
        // A role has no host.
        let is_it = |known: &String| known.trim_end_matches('@').eq_ignore_ascii_case(account.trim_end_matches('@'));
        let missing = accounts.as_ref().is_some_and(|all| !all.iter().any(is_it));
        if missing || own.iter().any(is_it) || account.split('@').next() == Some(AccountKind::Change.user()) {
            found.push(Definer { account, missing, objects });
        }
    }
    Ok(found)
}
