//! Scratch databases with empty copies of tables, on one node, outside replication and its binary log: what runs in them
//! runs nowhere else.

use std::collections::{BTreeMap, BTreeSet};

use super::session::{TRIAL_STATEMENT_TIMEOUT, has_safe_engines, unreplicated};
use crate::cluster::{ClusterError, Connector, Session, ignore_server_error, quote_name, quote_text};
use crate::ddl::ast::DatabaseDef;
use crate::ddl::model::Settings;
use crate::plan::facts::TableName;
use crate::server_error;
use crate::sql::{Dialect, Token, replaced, tokens};
use crate::verify::SCRATCH_PREFIX;

/// Drops the scratch databases of killed processes. Each name contains the id of the session that created it.
pub(crate) async fn drop_orphaned_databases(connector: &Connector) {
    if connector.is_read_only() {
        return;
    }
    let left = connector.on_every_node(async |node| {
        let mut session = connector.observer(node).await?;
        // Without PROCESS an account sees its own sessions only, and would take those of others for dead.
        let sql = format!(
            "SELECT schema_name, SUBSTRING_INDEX(SUBSTRING(schema_name, {}), '_', 1) AS thread FROM \
             information_schema.schemata WHERE schema_name REGEXP '^{}[0-9]+_[0-9]+$' HAVING thread NOT IN (SELECT id FROM \
             information_schema.processlist) AND EXISTS (SELECT 1 FROM information_schema.user_privileges WHERE \
             privilege_type = 'PROCESS')",
            SCRATCH_PREFIX.len() + 1,
            SCRATCH_PREFIX
        );
        let names = session.query(&sql).await?.iter().map(|row| row.get::<String>(0)).collect::<Result<Vec<_>, _>>()?;
        session.close().await;
        if !names.is_empty() {
            let mut session = unreplicated(connector, node).await?;
            for name in names {
                drop_database(&mut session, &name).await?;
            }
            session.close().await;
        }
        Ok::<_, ClusterError>(())
    });
    for error in left.await.into_iter().filter_map(Result::err).filter(|error| !error.is_connect_failure()) {
        tracing::info!("The scratch databases of an earlier plan could not be searched. {error}");
    }
}

/// Drops a scratch database, also if a foreign key in another one refers to it.
async fn drop_database(session: &mut Session, name: &str) -> Result<(), ClusterError> {
    let sql = format!("SET STATEMENT foreign_key_checks = 0 FOR DROP DATABASE IF EXISTS {}", quote_name(name));
    session.query(&sql).await.map(drop)
}

/// Tables with more partitions get no scratch copy: each partition is a file, so it would take too long.
const MAX_PARTITIONS: usize = 64;

/// How closely a scratch copy matches the real table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Likeness {
    /// The copy has the same definition as the real table, or neither exists.
    Same,
    /// The copy exists, but SHOW CREATE prints it differently, for example in a newer version's wording.
    Reworded,
    /// The table could not be copied. At most a placeholder of that name exists.
    None,
}

/// The scratch databases that stand in for real ones, with the mapping between their names.
pub(crate) struct ScratchDatabase {
    /// The scratch name of every database on the server, even unused ones, so that no SQL can reach a real database.
    names: BTreeMap<String, String>,
    /// The databases by the numbers that end their scratch names.
    numbered: Vec<String>,
    /// The prefix of all scratch names of this session. A number follows it.
    prefix: String,
    /// The character set and collation of each database of the server, as options of CREATE DATABASE.
    defaults: BTreeMap<String, String>,
    /// The real databases that were passed to `add`.
    wanted: BTreeSet<String>,
    /// How the servers print and compare names.
    settings: Settings,
}

impl ScratchDatabase {
    pub(crate) async fn new(session: &mut Session, settings: &Settings) -> Result<Self, ClusterError> {
        let mut scratch = Self {
            names: BTreeMap::new(),
            numbered: Vec::new(),
            prefix: format!("{SCRATCH_PREFIX}{}_", session.thread_id()),
            defaults: BTreeMap::new(),
            wanted: BTreeSet::new(),
            settings: settings.clone(),
        };
        // `information_schema` and `performance_schema` only describe the server, so they get no scratch name.
        let sql = "SELECT schema_name, default_character_set_name, default_collation_name FROM information_schema.schemata WHERE \
                   LOWER(schema_name) NOT IN ('information_schema', 'performance_schema')";
        for row in session.query(sql).await?.iter() {
            let (database, charset, collation): (String, String, String) = (row.get(0)?, row.get(1)?, row.get(2)?);
            scratch.assign_scratch_name(&database);
            scratch.defaults.insert(scratch.fold(&database), format!(" CHARACTER SET {charset} COLLATE {collation}"));
        }
        Ok(scratch)
    }

    /// Folds the case of a name as the server does.
    pub(crate) fn fold(&self, name: &str) -> String {
        self.settings.fold(name).into_owned()
    }

    /// The scratch name of a database. It gets one if it has none.
    fn assign_scratch_name(&mut self, database: &str) -> String {
        let database = self.fold(database);
        if let Some(scratch) = self.names.get(&database) {
            return scratch.clone();
        }
        let scratch = format!("{}{}", self.prefix, self.numbered.len());
        self.numbered.push(database.clone());
        self.names.insert(database, scratch.clone());
        scratch
    }

    /// The scratch name of a database, if it was passed to `add`.
    pub(crate) fn scratch_name_of(&self, database: &str) -> Option<&String> {
        let database = self.fold(database);
        self.names.get(&database).filter(|_| self.wanted.contains(&database))
    }

    /// The real and the scratch name of each database that was passed to `add`.
    pub(crate) fn databases(&self) -> impl Iterator<Item = (&String, &String)> {
        self.names.iter().filter(|(database, _)| self.wanted.contains(*database))
    }

    /// Creates the scratch database for a real one. If the real one is missing and not `may_be_made`, only the name is reserved,
    /// so that statements fail here as they would for real.
    pub(crate) async fn add(
        &mut self,
        session: &mut Session,
        database: &str,
        may_be_made: bool,
    ) -> Result<(), ClusterError> {
        if !self.wanted.insert(self.fold(database)) {
            return Ok(());
        }
        let scratch = self.assign_scratch_name(database);
        let defaults = self.defaults.get(&self.fold(database)).cloned().or_else(|| may_be_made.then(String::new));
        if let Some(defaults) = defaults {
            session.query(&format!("CREATE OR REPLACE DATABASE {}{defaults}", quote_name(&scratch))).await?;
        }
        Ok(())
    }

    /// The statement that gives a new database's scratch database its character set and collation, which tables inherit.
    pub(super) fn charset_defaults_sql(&self, new: &DatabaseDef) -> Option<String> {
        let name = &new.name.as_ref()?.value;
        let inherited = new.options.iter().filter(|it| it.name == "charset" || it.name == "collate");
        let options = String::from_iter(inherited.map(|it| format!(" {} {}", it.name, quote_name(&it.value))));
        if options.is_empty() || self.defaults.contains_key(&self.fold(name)) {
            return None;
        }
        Some(format!("ALTER DATABASE {}{options}", quote_name(self.scratch_name_of(name)?)))
    }

    /// Drops the scratch databases and closes the session. An interrupted session may still be running a statement, so its
    /// databases are left for a later [`drop_orphaned_databases`].
    pub(crate) async fn end(&self, mut session: Session) -> Result<(), ClusterError> {
        self.drop_all(&mut session).await?;
        session.close().await;
        Ok(())
    }

    /// Drops the scratch databases and keeps the session open.
    pub(crate) async fn drop_all(&self, session: &mut Session) -> Result<(), ClusterError> {
        if session.is_usable() {
            for (_, scratch) in self.databases() {
                drop_database(session, scratch).await?;
            }
        }
        Ok(())
    }

    /// Copies a table, view or sequence into the scratch database, without rows.
    pub(crate) async fn copy_one(&self, session: &mut Session, name: &TableName) -> Result<Likeness, ClusterError> {
        self.copy_definition(session, name, false).await
    }

    /// Copies one definition. `is_plain` means that an enclosing copy has already cleared `sql_mode` and `foreign_key_checks`.
    async fn copy_definition(
        &self,
        session: &mut Session,
        name: &TableName,
        is_plain: bool,
    ) -> Result<Likeness, ClusterError> {
        /// The errors for a missing table or database.
        const MISSING_OBJECT_ERRORS: [u16; 2] = [server_error::NO_SUCH_TABLE, server_error::BAD_DB_ERROR];
        let Some(scratch) = self.scratch_name_of(&name.database) else { return Ok(Likeness::None) };
        let shown = match read_definition(session, &show_create_sql(&name.database, &name.table)).await {
            Ok(shown) => shown,
            Err(ClusterError::Server { code, .. }) if MISSING_OBJECT_ERRORS.contains(&code) => {
                return Ok(Likeness::Same);
            }
            Err(ClusterError::Server { .. }) => return Ok(Likeness::None),
            Err(error) => return Err(error),
        };
        // A copy must not write files in places of the real table's, nor reach other servers.
        let dialect = Dialect { ansi_quotes: false, ..self.settings.dialect };
        let elsewhere = ["DATA DIRECTORY", "INDEX DIRECTORY", "CONNECTION="].iter().any(|word| shown.contains(word));
        if !has_safe_engines(&shown, dialect) || elsewhere || partitions(&shown) > MAX_PARTITIONS {
            return Ok(Likeness::None);
        }
        // Cut a MERGE table's UNION, its last option: the member tables are not copied, and it serves as well without them.
        let alone = shown.rfind(" UNION=(").filter(|_| shown.contains(") ENGINE=MRG_MyISAM"));
        let create = match crate::cluster::exact_table(session, name, &shown[..alone.unwrap_or(shown.len())]).await {
            Err(ClusterError::Server { .. }) => return Ok(Likeness::None),
            exact => self.with_scratch_names(&exact?, dialect),
        };
        // Empty `sql_mode` matches the backquotes of SHOW CREATE. Foreign key checks are off, as tables come in any order.
        const CLEAR_MODE_AND_FK_CHECKS: &str = "SET @galera_schema_mode = @@sql_mode; SET @galera_schema_checks = @@foreign_key_checks; \
                             SET SESSION sql_mode = '', foreign_key_checks = 0";
        const RESTORE_MODE_AND_FK_CHECKS: &str =
            "SET SESSION sql_mode = @galera_schema_mode, foreign_key_checks = @galera_schema_checks";
        let (plain, back) =
            if is_plain { ("DO 0", "DO 0") } else { (CLEAR_MODE_AND_FK_CHECKS, RESTORE_MODE_AND_FK_CHECKS) };
        let enter = format!("{plain}; USE {}", quote_name(scratch));
        session.send_ahead(&[&enter, &create, &self.show_create_copy_sql(name), back]).await?;
        session.query_all(&enter).await?;
        let likeness = self.make_copy(session, name, &create, &shown).await?;
        session.query(back).await?;
        Ok(likeness)
    }

    /// Runs `create`, and compares the resulting copy with `shown`, the real table's definition.
    async fn make_copy(
        &self,
        session: &mut Session,
        name: &TableName,
        create: &str,
        shown: &str,
    ) -> Result<Likeness, ClusterError> {
        let made = match self.run(session, create, true).await {
            // The table was already copied.
            Err(ClusterError::Server { code: server_error::TABLE_EXISTS_ERROR, .. }) => Ok(()),
            made => made,
        };
        match made {
            Ok(()) => match self.read_copy_definition(session, name).await {
                Ok(copy) if copy == shown => Ok(Likeness::Same),
                Ok(_) => Ok(Likeness::Reworded),
                // A MERGE table whose member tables were not copied.
                Err(ClusterError::Server { .. }) => Ok(Likeness::None),
                Err(error) => Err(error),
            },
            Err(ClusterError::Server { .. }) => {
                if !shown.starts_with("CREATE TABLE") {
                    // The view cannot be copied, so create a placeholder that at least takes its name.
                    let view = format!("CREATE VIEW {} AS SELECT 1", quote_name(&name.table));
                    ignore_server_error(session.query(&view).await)?;
                }
                Ok(Likeness::None)
            }
            Err(error) => Err(error),
        }
    }

    /// Recreates a scratch table so that `keys` are implicit foreign key indexes, as in the real table. Returns whether that
    /// worked; if not, the copy keeps indexes that the real table would lose.
    pub(crate) async fn make_implicit(
        &self,
        session: &mut Session,
        name: &TableName,
        keys: &[String],
    ) -> Result<bool, ClusterError> {
        let Some(scratch) = self.scratch_name_of(&name.database) else { return Ok(false) };
        let Ok(plain) = self.read_copy_definition(session, name).await else { return Ok(false) };
        let Some(create) = with_implicit_keys(&plain, keys) else { return Ok(false) };
        let dialect = Dialect { ansi_quotes: false, ..self.settings.dialect };
        session.query(&format!("USE {}", quote_name(scratch))).await?;
        for create in [&create, &plain] {
            let replace = self.with_scratch_names(create, dialect).replacen("CREATE", "CREATE OR REPLACE", 1);
            ignore_server_error(
                session.query(&format!("SET STATEMENT sql_mode = '', foreign_key_checks = 0 FOR {replace}")).await,
            )?;
            if self.read_copy_definition(session, name).await.is_ok_and(|copy| copy == plain) {
                return Ok(*create != plain);
            }
        }
        Ok(false)
    }

    /// Copies a trigger. It never fires here, but it takes its name and is dropped with its table.
    /// Returns whether it is broken: it names a column that is gone, and so cannot be created again.
    pub(crate) async fn copy_trigger(
        &self,
        session: &mut Session,
        database: &str,
        trigger: &str,
    ) -> Result<bool, ClusterError> {
        let Some(scratch) = self.scratch_name_of(database) else { return Ok(false) };
        let show = format!("SHOW CREATE TRIGGER {}.{}", quote_name(database), quote_name(trigger));
        let rows = match session.query(&show).await {
            Err(ClusterError::Server { .. }) => return Ok(false),
            rows => rows?,
        };
        let Some(row) = rows.first() else { return Ok(false) };
        let (mode, create): (String, Option<String>) = (row.get(1)?, row.get(2)?);
        let create = self.with_scratch_names(&create.unwrap_or_default(), self.settings.dialect.with_sql_mode(&mode));
        let mode = format!(
            "USE {}; SET @galera_schema_mode = @@sql_mode; SET SESSION sql_mode = {}",
            quote_name(scratch),
            quote_text(&mode)
        );
        session.query_all(&mode).await?;
        let made = session.query(&create).await;
        let is_broken = made.as_ref().is_err_and(|error| error.code() == Some(server_error::BAD_FIELD_ERROR));
        ignore_server_error(made)?;
        session.query("SET SESSION sql_mode = @galera_schema_mode").await?;
        Ok(is_broken)
    }

    /// What SHOW CREATE TABLE prints of a scratch table, in the names of the real databases.
    pub(crate) async fn read_copy_definition(
        &self,
        session: &mut Session,
        name: &TableName,
    ) -> Result<String, ClusterError> {
        Ok(self.with_real_names(&read_definition(session, &self.show_create_copy_sql(name)).await?))
    }

    /// The SHOW CREATE TABLE statement for a table's scratch copy.
    pub(crate) fn show_create_copy_sql(&self, name: &TableName) -> String {
        show_create_sql(
            self.scratch_name_of(&name.database).map_or(name.database.as_str(), String::as_str),
            &name.table,
        )
    }

    /// Replaces scratch database names in a text by the real names.
    pub(crate) fn with_real_names(&self, text: &str) -> String {
        let mut parts = text.split(&self.prefix);
        let mut real = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let (number, rest) = part.split_at(part.find(|c: char| !c.is_ascii_digit()).unwrap_or(part.len()));
            match number.parse().ok().and_then(|number: usize| self.numbered.get(number)) {
                Some(database) if real.ends_with('`') => real.push_str(&database.replace('`', "``")),
                Some(database) => real.push_str(database),
                None => real.extend([&self.prefix, number]),
            }
            real.push_str(rest);
        }
        real
    }

    /// Copies a trigger together with its table, which DROP TRIGGER does not name. Returns false if the table cannot be copied.
    pub(crate) async fn copy_with_table(
        &self,
        session: &mut Session,
        database: &str,
        trigger: &str,
    ) -> Result<bool, ClusterError> {
        let sql =
            "SELECT event_object_table FROM information_schema.triggers WHERE trigger_schema = ? AND trigger_name = ?";
        let table: Option<String> = session.query_with(sql, (database, trigger)).await?.scalar()?;
        let Some(table) = table else { return Ok(true) };
        let likeness = self.copy_one(session, &TableName::new(database, &table)).await?;
        self.copy_trigger(session, database, trigger).await?;
        Ok(likeness != Likeness::None)
    }

    /// Runs a statement in the scratch databases. Objects that the server reports missing, such as a default's sequence, are
    /// copied on demand. `copying` is true if the SQL is a definition that the server itself printed.
    pub(crate) async fn run(&self, session: &mut Session, sql: &str, copying: bool) -> Result<(), ClusterError> {
        let mut asked = BTreeSet::new();
        loop {
            let answer = match copying {
                true => session.query_all_within(sql, TRIAL_STATEMENT_TIMEOUT).await.map(|_| ()),
                false => session.one(sql, TRIAL_STATEMENT_TIMEOUT).await.map(|_| ()),
            };
            let Err(error) = answer else { return Ok(()) };
            let ClusterError::Server { code: server_error::NO_SUCH_TABLE, message, .. } = &error else {
                return Err(error);
            };
            let Some(name) = self.missing_table_in(message).filter(|name| asked.insert(name.clone())) else {
                return Err(error);
            };
            let rows = session.query("SELECT DATABASE()").await?;
            let current = rows.iter().next().map(|row| row.get::<Option<String>>(0)).transpose()?.flatten();
            Box::pin(self.copy_definition(session, &name, copying)).await?;
            if let Some(database) = current {
                session.query(&format!("USE {}", quote_name(&database))).await?;
            }
        }
    }

    /// The real name of the table in the error `Table 'scratch.s' doesn't exist`.
    fn missing_table_in(&self, message: &str) -> Option<TableName> {
        let (scratch, table) = message.split('\'').nth(1)?.split_once('.')?;
        let database = self.with_real_names(scratch);
        (database != scratch).then(|| TableName::new(&database, table))
    }

    /// The databases that the SQL uses as qualifiers, and those of them that also occur unqualified and so may be a table or
    /// alias.
    pub(crate) fn qualifying_databases(&self, sql: &str, dialect: Dialect) -> (BTreeSet<String>, BTreeSet<String>) {
        let tokens = tokens(sql, dialect);
        let (mut before, mut elsewhere) = (BTreeSet::new(), BTreeSet::new());
        for (at, token) in tokens.iter().enumerate().filter(|(_, token)| token.is_name()) {
            let name = self.fold(&token.unquoted(sql, dialect));
            if self.names.contains_key(&name) {
                if is_qualifier(&tokens, at) {
                    before.insert(name)
                } else {
                    elsewhere.insert(name)
                };
            }
        }
        let both = before.intersection(&elsewhere).cloned().collect();
        (before, both)
    }

    /// Replaces real database names in SQL by their scratch names.
    pub(crate) fn with_scratch_names(&self, sql: &str, dialect: Dialect) -> String {
        let tokens = tokens(sql, dialect);
        replaced(sql, &tokens, |at, token| {
            if !is_qualifier(&tokens, at) {
                return None;
            }
            let scratch = self.names.get(&self.fold(&token.unquoted(sql, dialect)))?;
            Some((1, quote_name(scratch)))
        })
    }
}

/// Whether the token is the first part of a dotted name.
fn is_qualifier(tokens: &[Token], at: usize) -> bool {
    let is_dot = |at: Option<usize>| at.and_then(|at| tokens.get(at)).is_some_and(|token| token.is_punct(b'.'));
    tokens[at].is_name() && is_dot(Some(at + 1)) && !is_dot(at.checked_sub(1))
}

/// How many partitions and subpartitions SHOW CREATE TABLE names, or counts.
fn partitions(shown: &str) -> usize {
    let counted = shown.split("PARTITIONS ").skip(1).filter_map(|rest| {
        rest.split(|c: char| !c.is_ascii_digit()).next().and_then(|digits| digits.parse::<usize>().ok())
    });
    let named = shown.matches("PARTITION `").count();
    named.max(1) * counted.max().unwrap_or(1)
}

fn show_create_sql(database: &str, table: &str) -> String {
    // `sql_mode` affects the quotes and what is printed at all; the time zone affects TIMESTAMP defaults.
    format!(
        "SET STATEMENT sql_mode = '', sql_quote_show_create = 1, time_zone = DEFAULT FOR SHOW CREATE TABLE {}.{}",
        quote_name(database),
        quote_name(table)
    )
}

async fn read_definition(session: &mut Session, show: &str) -> Result<String, ClusterError> {
    let rows = session.query(show).await?;
    Ok(rows.iter().next().map(|row| row.get::<String>(1)).transpose()?.unwrap_or_default())
}

/// Rewrites SHOW CREATE TABLE output so that the foreign keys create `keys` implicitly. `None` if a key has no foreign key.
/// Relies on the server printing one element per line.
fn with_implicit_keys(shown: &str, keys: &[String]) -> Option<String> {
    let end = shown.rfind("\n) ENGINE=")?;
    let mut lines: Vec<String> = shown[..end].lines().map(|line| line.trim_end_matches(',').to_owned()).collect();
    for key in keys.iter().map(|key| quote_name(key)) {
        let head = format!("  KEY {key} ");
        let at = lines.iter().position(|line| line.starts_with(&head))?;
        let clause = format!(" FOREIGN KEY {} REFERENCES ", &lines[at][head.len()..]);
        let of = lines.iter().rposition(|line| line.starts_with("  CONSTRAINT ") && line.contains(&clause))?;
        let foreign = lines.remove(of);
        // The key has the name of its constraint, unless the server has named both.
        let unnamed = foreign.find(&clause).filter(|_| !foreign.starts_with(&format!("  CONSTRAINT {key} ")));
        *lines.get_mut(at)? = foreign[unnamed.unwrap_or(0)..].to_owned();
    }
    let (head, elements) = lines.split_first()?;
    Some(format!("{head}\n{}{}", elements.join(",\n"), &shown[end..]))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn partitions_are_named_or_counted() {
        for (tail, expected) in [
            ("", 1),
            (" PARTITION BY HASH (`id`)\nPARTITIONS 8000", 8000),
            (
                " PARTITION BY RANGE (`id`)\n(PARTITION `a` VALUES LESS THAN (9),\n PARTITION `b` VALUES LESS THAN (99))",
                2,
            ),
            (
                " PARTITION BY RANGE (`id`)\nSUBPARTITION BY HASH (`id`)\nSUBPARTITIONS 4\n(PARTITION `a` ..,\n PARTITION `b` ..)",
                8,
            ),
        ] {
            assert_eq!(
                partitions(&format!("CREATE TABLE `t` (\n  `id` int\n) ENGINE=InnoDB{tail}")),
                expected,
                "{tail}"
            );
        }
    }
}
