//! The scratch database in which the server normalizes the CREATE statements of files, and in which a generated migration is tested.

use std::time::Duration;

use crate::cluster::{ClusterError, Connector, Node, Session, exact_snapshot, quote_name, quote_text};
use crate::config::{ConnectionArgs, Settings};
use crate::ddl::model::Catalog;
use crate::ddl::{ServerProfile, parse};
use crate::engine::scratch::database::drop_orphaned_databases;
use crate::engine::scratch::session::{has_safe_engines, unreplicated};
use crate::engine::scratch::throwaway::throwaway_server;
use crate::failure::Failure;
use crate::sandbox::Scoped;
use crate::sql::{Dialect, replaced, tokens};
use crate::verify::{ObjectKind, SCRATCH_PREFIX, Scope};
use crate::wanted::{Declared, FileLine, Ignored, OTHER_DATABASE_PREFIX, Schema, schema_of_snapshot};

/// How long a statement may take. A table with a thousand partitions has as many files.
const STATEMENT_TIMEOUT: Duration = Duration::from_secs(120);

pub(super) struct Scratch {
    session: Session,
    name: String,
    pub(super) dialect: Dialect,
    /// The session's `sql_mode`; `None` is the server's.
    sql_mode: Option<String>,
    /// Stops the server when it is dropped.
    _throwaway: Option<Scoped>,
}

impl Scratch {
    /// Creates the scratch database on the node, unreplicated. Without a node or the right to write, uses a temporary local server.
    pub(super) async fn open(cluster: Option<(&Connector, &Node)>) -> Result<Self, Failure> {
        if let Some((connector, node)) = cluster.filter(|(connector, _)| !connector.is_read_only()) {
            drop_orphaned_databases(connector).await;
            match Self::create_on_node(connector, node, None).await {
                Err(ClusterError::Server { .. }) => {
                    tracing::info!("The account may not make a scratch database on {}.", node.name)
                }
                opened => return Ok(opened?),
            }
        }
        // Such a command runs nothing afterwards, so no run needs these signals.
        if cluster.is_none_or(|(connector, _)| connector.is_read_only()) {
            crate::sandbox::down_all_on_signal()
                .map_err(|error| Failure::unobservable(format!("Signals cannot be caught: {error}.")))?;
        }
        let server = throwaway_server("diff", cluster).await?;
        let connector =
            Connector::open(&Settings::load(Some(&server.schema_toml()), &ConnectionArgs::default())?).await?;
        let mut scratch = Self::create_on_node(&connector, &connector.nodes()[0], Some(server)).await?;
        if let Some((connector, node)) = cluster
            && connector.observe(node, default_collation).await? != default_collation(&mut scratch.session).await?
        {
            let text =
                "The MariaDB on this machine is too old to choose collations as the cluster does. Nothing was changed.";
            return Err(
                Failure::unobservable(text).hint("Install the cluster's version, or use the account for changes.")
            );
        }
        Ok(scratch)
    }

    async fn create_on_node(
        connector: &Connector,
        node: &Node,
        throwaway: Option<Scoped>,
    ) -> Result<Self, ClusterError> {
        let session = unreplicated(connector, node).await?;
        // The name holds the connection id, so that a later command can drop the database once that connection is gone.
        let (name, dialect) = (format!("{SCRATCH_PREFIX}{}_0", session.thread_id()), Dialect::new(session.version()?));
        let mut scratch = Self { session, name, dialect, sql_mode: None, _throwaway: throwaway };
        scratch.empty("").await?;
        Ok(scratch)
    }

    /// Recreates the scratch database empty, and selects it. `defaults` are its CHARACTER SET and COLLATE options.
    async fn empty(&mut self, defaults: &str) -> Result<(), ClusterError> {
        let name = quote_name(&self.name);
        let sql =
            format!("SET SESSION foreign_key_checks = 0; CREATE OR REPLACE DATABASE {name} {defaults}; USE {name}");
        self.session.query_all_within(&sql, STATEMENT_TIMEOUT).await.map(drop)
    }

    /// Drops the scratch database. If that fails, the next plan does it.
    pub(super) async fn close(mut self) {
        if self.session.is_usable() {
            let _ = self
                .session
                .query_all_within(&format!("DROP DATABASE {}", quote_name(&self.name)), STATEMENT_TIMEOUT)
                .await;
        }
        self.session.close().await;
    }

    /// Runs one statement. The inner error is the server's refusal.
    pub(super) async fn run(
        &mut self,
        sql: &str,
        sql_mode: Option<&String>,
    ) -> Result<Result<(), String>, ClusterError> {
        let dialect = sql_mode.map_or(self.dialect, |mode| self.dialect.with_sql_mode(mode));
        let is_of_table = crate::ddl::parse(sql, dialect).kind.name().ends_with("_table");
        let all = tokens(sql, dialect);
        let has_path =
            all.windows(2).any(|two| two[0].is_any(sql, &["DATA", "INDEX"]) && two[1].is_word(sql, "DIRECTORY"));
        if is_of_table && (has_path || !has_safe_engines(sql, dialect)) {
            return Ok(Err("it has files or servers of its own, and so is not tried. Ignore the table".to_owned()));
        }
        let refers_elsewhere = |at: usize| {
            is_of_table
                && at > 0
                && all[at - 1].is_word(sql, "REFERENCES")
                && all.get(at + 1).is_some_and(|it| it.is_punct(b'.'))
        };
        let absent =
            |token: &crate::sql::Token| quote_name(&format!("{OTHER_DATABASE_PREFIX}{}", token.unquoted(sql, dialect)));
        let mut text = replaced(sql, &all, |at, token| refers_elsewhere(at).then(|| (1, absent(token))));
        if text != sql {
            text.insert_str(0, "SET STATEMENT foreign_key_checks = 0 FOR ");
        }
        let ran = async {
            self.set_mode(sql_mode).await?;
            self.session.one(&text, STATEMENT_TIMEOUT).await
        };
        match ran.await {
            Err(ClusterError::Server { code, message, .. }) => Ok(Err(format!(
                "{} (error {code})",
                message.replace(&format!("{}.", self.name), "").replace(&format!("`{}`.", self.name), "")
            ))),
            ran => ran.map(|_| Ok(())),
        }
    }

    async fn set_mode(&mut self, sql_mode: Option<&String>) -> Result<(), ClusterError> {
        if self.sql_mode.as_ref() != sql_mode {
            self.session
                .query(&format!(
                    "SET SESSION sql_mode = {}",
                    sql_mode.map_or("DEFAULT".to_owned(), |it| quote_text(it))
                ))
                .await?;
            self.sql_mode = sql_mode.cloned();
        }
        Ok(())
    }

    /// Makes the objects in an empty database, and returns them as the server prints them.
    ///
    /// # Errors
    /// The first object that the server refuses, with its file and line (exit 2).
    pub(super) async fn load(&mut self, sources: &Schema, defaults: &str) -> Result<Schema, Failure> {
        self.empty(defaults).await?;
        let mut left = Vec::from_iter(sources.values());
        // Without FOLLOWS, triggers fire in the order in which the files have them.
        left.sort_by_key(|it| (it.object.kind, it.place.as_ref().map(|place| (place.file.clone(), place.line))));
        // Retry in rounds: an object may depend on one that is created after it.
        while !left.is_empty() {
            let mut refused = Vec::new();
            for declared in &left {
                refused.extend(self.create(declared).await?.err().map(|why| (*declared, why)));
            }
            if refused.len() == left.len() {
                let (declared, why) = refused.remove(0);
                let why = explain_server_error(why, sources, self.dialect);
                self.stand_in_for(declared, &why).await?;
            }
            left = refused.into_iter().map(|(declared, _)| declared).collect();
        }
        self.session.query("SET SESSION foreign_key_checks = 1").await?;
        for declared in sources.values() {
            self.add_foreign_keys(declared).await?;
        }
        let mut loaded = self.read_printed_schema().await?;
        loaded
            .iter_mut()
            .filter_map(|(object, it)| Some((it, sources.get(object)?)))
            .for_each(|(it, source)| it.complete_from(source));
        Ok(loaded)
    }

    async fn create(&mut self, declared: &Declared) -> Result<Result<(), String>, Failure> {
        let created = self.run(&declared.scratch_statement(), declared.sql_mode.as_ref()).await?;
        for (place, sql) in declared.indexes.iter().filter(|(_, sql)| created.is_ok() && !adds_foreign_key(sql)) {
            self.run(sql, declared.sql_mode.as_ref()).await?.map_err(|why| refused_key(place, &why))?;
        }
        Ok(created)
    }

    /// Adds the foreign keys that stand apart from their table. Without checks the server may name one after its index,
    /// so they are off only for a parent that was not loaded.
    async fn add_foreign_keys(&mut self, declared: &Declared) -> Result<(), Failure> {
        for (place, sql) in declared.indexes.iter().filter(|(_, sql)| adds_foreign_key(sql)) {
            if let Err(why) = self.run(sql, declared.sql_mode.as_ref()).await? {
                let unchecked = format!("SET STATEMENT foreign_key_checks = 0 FOR {sql}");
                self.run(&unchecked, declared.sql_mode.as_ref()).await?.map_err(|_| refused_key(place, &why))?;
            }
        }
        Ok(())
    }

    /// Creates a placeholder for a broken view of the live database. For any other object, fails with the server's error `why`.
    async fn stand_in_for(&mut self, declared: &Declared, why: &str) -> Result<(), Failure> {
        let (kind, name) = (declared.object.kind, &declared.object.name);
        match &declared.place {
            Some(place) => {
                Err(Failure::usage(format!("{place}: the server refuses `{name}`: {why}. Nothing was changed.")))
            }
            None if kind == ObjectKind::View => Ok(self
                .session
                .query(&format!("CREATE VIEW {} AS SELECT 'broken'", quote_name(name)))
                .await
                .map(drop)?),
            None => Err(Failure::refused(format!(
                "The server refuses the {} `{name}` in a scratch database: {why}. Nothing was changed.",
                kind.word()
            ))
            .hint(format!(
                "`--ignore {}` leaves it out. Change it by a statement of your own.",
                crate::text::shell_word(name)
            ))),
        }
    }

    pub(super) async fn read_printed_schema(&mut self) -> Result<Schema, Failure> {
        self.set_mode(Some(&String::new())).await?;
        self.session.query("SET SESSION sql_quote_show_create = 1").await?;
        let seen = exact_snapshot(&mut self.session, &Scope::of_databases(vec![self.name.clone()])).await?;
        schema_of_snapshot(seen, &self.name, self.dialect, &Ignored::default())
    }
}

/// The server's error, and for a foreign key what the model finds wrong: the server names neither table nor column.
fn explain_server_error(why: String, sources: &Schema, dialect: Dialect) -> String {
    if !why.contains("errno: 150") {
        return why;
    }
    let mut profile = ServerProfile::of(dialect.version);
    profile.foreign_key_checks = false;
    let tables = Vec::from_iter(sources.values().filter(|it| it.object.kind == ObjectKind::Table));
    let dump = String::from_iter(tables.iter().map(|it| it.scratch_statement() + "\n;"));
    let all = Catalog::from_dump(&dump, profile.settings.clone());
    for table in tables {
        let (mut catalog, name) = (all.clone(), quote_name(&table.object.name));
        for sql in [format!("DROP TABLE {name}"), table.scratch_statement()] {
            if let Some(problem) = catalog.run(&parse(&sql, dialect), &sql, None, &profile).problems.first() {
                return format!("{why}. In {name}: {}", problem.text.trim_end_matches('.'));
            }
        }
    }
    why
}

async fn default_collation(session: &mut Session) -> Result<Option<String>, ClusterError> {
    session.query("SELECT COLLATION(CONVERT('' USING utf8mb4))").await?.scalar()
}

fn adds_foreign_key(sql: &str) -> bool {
    sql.to_ascii_uppercase().contains("REFERENCES")
}

fn refused_key(place: &FileLine, why: &str) -> Failure {
    Failure::usage(format!("{place}: the server refuses this key: {why}. Nothing was changed."))
}
