//! Reads the application's triggers of a table, in a form from which they can be made again on its shadow table.

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

use crate::cluster::{ClusterError, Session, quote_name, quote_text};
use crate::ddl::rewrite::safe_conversions::is_name;
use crate::plan::facts::TableName;
pub(crate) use crate::plan::script::passes::EMPTY_TRIGGER_BODY;
use crate::plan::{ShadowTable, TriggerKind};
use crate::sql::{Dialect, SessionSetup, Token, tokens};

/// One of the application's triggers. Its body is read from the servers when it is needed, and never saved: it may hold a secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct OwnTrigger {
    pub(crate) name: String,
    /// When the trigger fires, such as `AFTER UPDATE`.
    pub(crate) moment: String,
    /// The server's text from the DEFINER clause to `FOR EACH ROW`. A mere list of triggers has neither this nor `digest`.
    #[serde(default)]
    pub(crate) head: Option<String>,
    /// A digest of all that SHOW CREATE TRIGGER says, except the time.
    #[serde(default)]
    digest: Option<String>,
}

/// Whether a table has its mirror triggers on a node. One that was [emptied](EMPTY_TRIGGER_BODY) has another event.
pub(crate) async fn has_mirrors(session: &mut Session, table: &ShadowTable) -> Result<bool, ClusterError> {
    let there = list_triggers(session, &table.table).await?;
    let mut mirrors = table.rows.mirrors.iter();
    Ok(mirrors
        .all(|mirror| there.iter().any(|(it, _)| it.name == mirror.trigger && it.moment.ends_with(&mirror.event))))
}

/// The triggers of a table, in the order in which they fire, each with its definer.
pub(crate) async fn list_triggers(
    session: &mut Session,
    table: &TableName,
) -> Result<Vec<(OwnTrigger, String)>, ClusterError> {
    const TRIGGERS: &str = "SELECT trigger_name, CONCAT(action_timing, ' ', REPLACE(event_manipulation, ',', ' OR ')), definer \
        FROM information_schema.triggers WHERE event_object_schema = ? AND event_object_table = ? ORDER BY 2, action_order";
    let rows = session.query_with(TRIGGERS, (&table.database, &table.table)).await?;
    rows.iter()
        .map(|row| Ok((OwnTrigger { name: row.get(0)?, moment: row.get(1)?, head: None, digest: None }, row.get(2)?)))
        .collect()
}

/// The mirror triggers and stand-ins of `table` that stand on `on`, in the order in which they are dropped. The mirror of
/// DELETE is last: once [emptied](EMPTY_TRIGGER_BODY), it alone would still look like a mirror.
pub(crate) async fn temporary_trigger_names(
    session: &mut Session,
    table: &ShadowTable,
    on: &TableName,
) -> Result<Vec<String>, ClusterError> {
    let names = list_triggers(session, on).await?.into_iter().rev().map(|(trigger, _)| trigger.name);
    Ok(names.filter(|name| name.contains(&table.tag)).collect())
}

/// The table of a trigger. `None` where the trigger is not.
pub(crate) async fn table_of(
    session: &mut Session,
    database: &str,
    trigger: &str,
) -> Result<Option<String>, ClusterError> {
    const TRIGGER_TABLE_QUERY: &str = "SELECT event_object_table FROM information_schema.triggers WHERE trigger_schema = ? AND \
                         BINARY trigger_name = ? LIMIT 1";
    session.query_with(TRIGGER_TABLE_QUERY, (database, trigger)).await?.scalar()
}

/// Whether a trigger is as the sender leaves it just before it drops it.
pub(crate) async fn is_emptied(session: &mut Session, database: &str, trigger: &str) -> Result<bool, ClusterError> {
    const EMPTIED_QUERY: &str = "SELECT 1 FROM information_schema.triggers WHERE trigger_schema = ? AND BINARY trigger_name = ? \
                                 AND action_timing = 'AFTER' AND event_manipulation = 'DELETE' AND action_statement = ?";
    Ok(!session.query_with(EMPTIED_QUERY, (database, trigger, EMPTY_TRIGGER_BODY)).await?.is_empty())
}

/// The table of a trigger, unless the server loads that trigger last of all on the table.
pub(crate) async fn table_with_later_triggers(
    session: &mut Session,
    database: &str,
    trigger: &str,
) -> Result<Option<TableName>, ClusterError> {
    let Some(table) = table_of(session, database, trigger).await? else { return Ok(None) };
    let table = TableName::new(database, table);
    Ok((last_loaded(session, &table).await?.as_deref() != Some(trigger)).then_some(table))
}

/// The trigger that the server parses last when it opens a table.
pub(crate) async fn last_loaded(session: &mut Session, table: &TableName) -> Result<Option<String>, ClusterError> {
    const LAST_LOADED_QUERY: &str = "SELECT trigger_name FROM information_schema.triggers WHERE event_object_schema = ? AND \
        event_object_table = ? ORDER BY FIELD(event_manipulation, 'DELETE', 'UPDATE', 'INSERT'), action_timing, \
        action_order DESC LIMIT 1";
    session.query_with(LAST_LOADED_QUERY, (&table.database, &table.table)).await?.scalar()
}

/// The statement for a trigger that fires before `next`. The body needs a blank of its own (see [`precedes_clause`]).
pub(crate) fn create_trigger_sql(head: &str, next: Option<&OwnTrigger>, body: &str) -> String {
    let blank = if body.starts_with(char::is_whitespace) { "" } else { " " };
    format!("CREATE OR REPLACE {head}{}{blank}{body}", precedes_clause(next))
}

/// What follows `FOR EACH ROW` in a trigger that fires before `next`. The server stores the text without it. Under
/// IGNORE_SPACE a blank after `ROW` would stay.
pub(crate) fn precedes_clause(next: Option<&OwnTrigger>) -> String {
    next.map(|next| format!("/**/PRECEDES {}", quote_name(&next.name))).unwrap_or_default()
}

/// The collation that a new trigger in this database would get.
pub(crate) async fn database_collation(session: &mut Session, database: &str) -> Result<String, ClusterError> {
    const COLLATION: &str = "SELECT default_collation_name FROM information_schema.schemata WHERE schema_name = ?";
    Ok(session.query_with(COLLATION, (database,)).await?.scalar()?.unwrap_or_default())
}

/// Like [`list_triggers`], without this program's temporary triggers. `tag` is that of the shadow table.
pub(super) async fn list_application_triggers(
    session: &mut Session,
    table: &TableName,
    tag: &str,
) -> Result<Vec<(OwnTrigger, String)>, ClusterError> {
    let mut all = list_triggers(session, table).await?;
    all.retain(|(it, _)| !it.name.contains(tag) && TriggerKind::serves_application(&it.name));
    Ok(all)
}

/// Records the application's triggers of a table. The inner error is a sentence on why one of them cannot be moved.
pub(super) async fn record_own_triggers(
    session: &mut Session,
    table: &ShadowTable,
) -> Result<Result<Vec<OwnTrigger>, String>, ClusterError> {
    let triggers = list_application_triggers(session, &table.table, &table.tag).await?;
    let are_names_ascii = table.table.table.is_ascii() && triggers.iter().all(|(it, _)| it.name.is_ascii());
    let mut found = Vec::new();
    for (trigger, _) in triggers {
        let name = &trigger.name;
        if trigger.moment.contains(" OR ") {
            return Ok(Err(format!(
                "The trigger `{name}` has several events, so its place in the order cannot be kept."
            )));
        }
        // These names are sent in UTF-8, within a statement in the trigger's character set.
        let source = Source::read(session, &table.table.database, name).await?;
        let Some(source) = source.filter(|source| source.is_utf8 || are_names_ascii) else {
            return Ok(Err(format!(
                "The trigger `{name}` is written in a mode or character set that cannot be repeated."
            )));
        };
        found.push(OwnTrigger { digest: Some(source.digest()), head: Some(source.text.head), ..trigger });
    }
    Ok(Ok(found))
}

/// All that SHOW CREATE TRIGGER says about a trigger.
pub(crate) struct Source {
    /// The session setup with the trigger's database, `sql_mode` and character set.
    pub(crate) setup: SessionSetup,
    /// The database's collation when the trigger was made. Its variables have that one.
    pub(crate) database_collation: String,
    is_utf8: bool,
    pub(crate) text: TriggerText,
}

impl Source {
    /// Reads a trigger's definition. `None` if it cannot be recreated safely: Oracle mode, or bytes that are not UTF-8.
    pub(crate) async fn read(session: &mut Session, database: &str, name: &str) -> Result<Option<Self>, ClusterError> {
        // Converted to another character set, an emoji from a client in utf8mb3 would become `????`.
        let name = TableName::new(database, name).quoted();
        let show = format!("SET STATEMENT character_set_results = binary FOR SHOW CREATE TRIGGER {name}");
        let rows = session.query(&show).await?;
        let Some(row) = rows.first() else { return Ok(None) };
        let Ok(create) = String::from_utf8(row.get(2)?) else { return Ok(None) };
        let (mode, charset, collation): (String, String, String) = (row.get(1)?, row.get(3)?, row.get(4)?);
        let dialect = Dialect::new(session.version()?).with_sql_mode(&mode);
        if dialect.oracle || !is_name(&charset) || !is_name(&collation) {
            return Ok(None);
        }
        let mode = quote_text(&mode);
        let settings =
            format!("sql_mode = {mode}, character_set_client = {charset}, collation_connection = {collation}");
        let setup = SessionSetup::in_database(database).set(&settings);
        let Some(text) = TriggerText::of(&create, dialect) else { return Ok(None) };
        Ok(Some(Self { setup, database_collation: row.get(5)?, is_utf8: charset.starts_with("utf8"), text }))
    }

    /// Stopped runs have this in their journal, so its parts must keep their text.
    fn digest(&self) -> String {
        let parts = [&self.setup.to_string(), &self.database_collation, &self.text.head, self.text.body.trim()];
        hex::encode(Sha256::digest(parts.join("\n")))
    }
}

/// The pieces of a trigger's statement, each as the server has it.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct TriggerText {
    /// From the DEFINER clause to `FOR EACH ROW`. IF NOT EXISTS is left out, because OR REPLACE does not go with it.
    head: String,
    definer: String,
    /// Such as `BEFORE UPDATE OF price`.
    event: String,
    /// All after `FOR EACH ROW`, with the blanks before it.
    pub(crate) body: String,
}

impl TriggerText {
    fn of(create: &str, dialect: Dialect) -> Option<Self> {
        let tokens = tokens(create, dialect);
        let is_at = |at: usize, words: &[&str]| {
            words.iter().zip(at..).all(|(word, at)| tokens.get(at).is_some_and(|it| it.is_word(create, word)))
        };
        let find = |from: usize, words: &[&str]| (from..tokens.len()).find(|at| is_at(*at, words));
        let between = |first: &Token, last: &Token| create.get(first.span.start as usize..last.span.end as usize);
        let trigger = find(1, &["TRIGGER"])?;
        let name = if is_at(trigger + 1, &["IF", "NOT", "EXISTS"]) { trigger + 4 } else { trigger + 1 };
        let event = if tokens.get(name + 1)?.is_punct(b'.') { name + 3 } else { name + 1 };
        let on = find(event, &["ON"])?;
        let row = tokens[find(on, &["FOR", "EACH", "ROW"])? + 2].span.end as usize;
        let after_trigger = create.get(tokens[name - 1].span.end as usize..row)?;
        Some(Self {
            head: format!("{}{after_trigger}", between(&tokens[1], &tokens[trigger])?),
            definer: between(&tokens[1], &tokens[trigger - 1]).unwrap_or_default().to_owned(),
            event: between(&tokens[event], &tokens[on - 1])?.to_owned(),
            body: create.get(row..)?.to_owned(),
        })
    }

    /// The head of the same trigger under another name, or on another table of its database.
    pub(crate) fn head_as(&self, name: &str, on: &TableName) -> String {
        let Self { definer, event, .. } = self;
        format!("{definer} TRIGGER {} {event} ON {} FOR EACH ROW", quote_name(name), quote_name(&on.table))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::ServerVersion;

    #[test]
    fn names_that_look_like_keywords_do_not_move_the_cuts() {
        let rest = "`for each row`.after after UPDATE OF `on`, b ON t\nfor /* a */ each row";
        let create = format!("CREATE DEFINER=`trigger`@`%` trigger if not exists {rest}\n DO 1 -- why");
        let expected = TriggerText {
            head: format!("DEFINER=`trigger`@`%` trigger {rest}"),
            definer: "DEFINER=`trigger`@`%`".to_owned(),
            event: "after UPDATE OF `on`, b".to_owned(),
            body: "\n DO 1 -- why".to_owned(),
        };
        assert_eq!(TriggerText::of(&create, Dialect::new(ServerVersion::new(11, 8, 9))), Some(expected));
    }
}
