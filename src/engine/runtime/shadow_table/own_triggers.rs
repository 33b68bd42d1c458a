//! Reads the application's triggers of a table, in a form from which they can be made again on its shadow table.

use serde::{Deserialize, Serialize};

use crate::cluster::{ClusterError, Session, quote_name, quote_text};
use crate::ddl::rewrite::safe_conversions::is_name;
use crate::plan::facts::TableName;
use crate::plan::{GUARD_PREFIX, ShadowTable};
use crate::sql::{Dialect, Token, tokens};

/// The body that a trigger may get just before it is dropped. After a kill, such a trigger counts as gone.
pub(crate) const EMPTIED: &str = "BEGIN END";

/// One of the application's triggers. Its text is read from the servers when it is needed, and never saved: it may hold a secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct OwnTrigger {
    pub(crate) name: String,
    /// When the trigger fires, such as `AFTER UPDATE`.
    pub(crate) moment: String,
}

/// Whether a table has its mirror triggers on a node. One that was [`EMPTIED`] has another event.
pub(crate) async fn has_mirrors(session: &mut Session, table: &ShadowTable) -> Result<bool, ClusterError> {
    let there = listed(session, &table.table).await?;
    let mut mirrors = table.rows.mirrors.iter();
    Ok(mirrors
        .all(|mirror| there.iter().any(|(it, _)| it.name == mirror.trigger && it.moment.ends_with(&mirror.event))))
}

/// The triggers of a table, in the order in which they fire, each with its definer.
pub(crate) async fn listed(
    session: &mut Session,
    table: &TableName,
) -> Result<Vec<(OwnTrigger, String)>, ClusterError> {
    const TRIGGERS: &str = "SELECT trigger_name, CONCAT(action_timing, ' ', REPLACE(event_manipulation, ',', ' OR ')), definer \
        FROM information_schema.triggers WHERE event_object_schema = ? AND event_object_table = ? ORDER BY 2, action_order";
    let rows = session.query_with(TRIGGERS, (&table.database, &table.table)).await?;
    rows.iter().map(|row| Ok((OwnTrigger { name: row.get(0)?, moment: row.get(1)? }, row.get(2)?))).collect()
}

/// The application's triggers of a table. The inner error is a sentence on why one of them cannot be moved.
pub(super) async fn own(
    session: &mut Session,
    table: &ShadowTable,
) -> Result<Result<Vec<OwnTrigger>, String>, ClusterError> {
    let (mut found, database) = (Vec::new(), &table.table.database);
    for (trigger, definer) in listed(session, &table.table).await? {
        let name = &trigger.name;
        // Skip this program's temporary triggers: they are not needed after the swap.
        if name.contains(&table.tag) || name.starts_with(GUARD_PREFIX) {
            continue;
        }
        if Source::read(session, database, name).await?.is_none() {
            return Ok(Err(format!(
                "The trigger `{name}` is written in a mode or character set that cannot be repeated."
            )));
        }
        if !may_use_database(session, &definer, database).await? {
            return Ok(Err(format!(
                "The definer of the trigger `{name}`, {definer}, is not known to have SELECT and TRIGGER on all of `{database}`, \
                 which it needs during the swap."
            )));
        }
        found.push(trigger);
    }
    Ok(Ok(found))
}

/// Whether a definer's privileges reach the temporary tables too. With grants on single tables its triggers would fail there.
async fn may_use_database(session: &mut Session, definer: &str, database: &str) -> Result<bool, ClusterError> {
    const HELD: &str = "SELECT COUNT(DISTINCT privilege_type) FROM (SELECT grantee, privilege_type FROM \
        information_schema.user_privileges UNION ALL SELECT grantee, privilege_type FROM information_schema.schema_privileges \
        WHERE ? LIKE table_schema) AS held WHERE grantee = ? AND privilege_type IN ('SELECT', 'TRIGGER')";
    let (user, host) = definer.rsplit_once('@').unwrap_or((definer, ""));
    let held = session.query_with(HELD, (database, format!("'{user}'@'{host}'"))).await?.scalar::<u64>()?;
    Ok(held == Some(2))
}

/// A trigger's definition and creation settings from SHOW CREATE TRIGGER, enough to recreate it on another table.
pub(crate) struct Source {
    /// The session setup with the trigger's database, `sql_mode` and character set.
    pub(crate) setup: String,
    /// The DEFINER clause.
    pub(crate) definer: String,
    pub(crate) body: String,
}

impl Source {
    /// Reads a trigger's definition. `None` if it cannot be recreated safely: Oracle mode, or non-ASCII text that is not UTF-8.
    pub(crate) async fn read(session: &mut Session, database: &str, name: &str) -> Result<Option<Self>, ClusterError> {
        let rows = session.query(&format!("SHOW CREATE TRIGGER {}.{}", quote_name(database), quote_name(name))).await?;
        let Some(row) = rows.first() else { return Ok(None) };
        let (mode, create, charset, collation): (String, String, String, String) =
            (row.get(1)?, row.get(2)?, row.get(3)?, row.get(4)?);
        let dialect = Dialect::new(session.version()?).with_sql_mode(&mode);
        let is_readable = charset.starts_with("utf8") || create.is_ascii();
        let is_safe = is_readable && !dialect.oracle && is_name(&charset) && is_name(&collation);
        let setup = format!(
            "; USE {}; SET SESSION sql_mode = {}, character_set_client = {charset}, collation_connection = {collation}",
            quote_name(database),
            quote_text(&mode)
        );
        let parts = definer_and_body(&create, dialect).filter(|_| is_safe);
        Ok(parts.map(|(definer, body)| Self { setup, definer: definer.to_owned(), body: body.to_owned() }))
    }

    pub(crate) fn create(&self, name: &str, trigger: &OwnTrigger, on: &TableName, body: &str) -> String {
        let (definer, name, moment, on) = (&self.definer, quote_name(name), &trigger.moment, quote_name(&on.table));
        format!("CREATE OR REPLACE {definer} TRIGGER {name} {moment} ON {on} FOR EACH ROW {body}")
    }
}

/// Cuts the DEFINER clause and the body out of what SHOW CREATE TRIGGER prints.
fn definer_and_body(create: &str, dialect: Dialect) -> Option<(&str, &str)> {
    let tokens = tokens(create, dialect);
    let trigger = tokens.iter().find(|token| token.is_word(create, "TRIGGER"))?;
    let is_each_row =
        |three: &&[Token]| three.iter().zip(["FOR", "EACH", "ROW"]).all(|(token, word)| token.is_word(create, word));
    let row = tokens.windows(3).find(is_each_row)?[2];
    let definer = create.get(tokens.first()?.span.end as usize..trigger.span.start as usize)?;
    Some((definer.trim(), create.get(row.span.end as usize..)?.trim()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::ServerVersion;

    #[test]
    fn names_that_look_like_keywords_do_not_move_the_cuts() {
        let create =
            "CREATE DEFINER=`trigger`@`%` trigger `for each row` AFTER INSERT ON t\nfor /* a */ each row\n DO 1 -- why";
        let parts = definer_and_body(create, Dialect::new(ServerVersion::new(10, 11, 19)));
        assert_eq!(parts, Some(("DEFINER=`trigger`@`%`", "DO 1 -- why")));
    }
}
