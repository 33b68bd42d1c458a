//! Finds the duplicate keys that an UPDATE would make between rows of different chunks. The trial of each chunk alone cannot.
//!
//! Before a chunk of the trial is rolled back, its unique keys are copied into a temporary Aria table, which ROLLBACK leaves alone.

use super::scope::Scope;
use super::{OWN_WRITE_TIMEOUT, dialect_of};
use crate::cluster::{ClusterError, Session};
use crate::ddl::model::{Key, same_name};
use crate::dml::{Verb, depends_on_set_columns, updated_columns};
use crate::engine::apply::context::migration_session::MigrationSession;
use crate::engine::apply::nodes::Nodes;
use crate::engine::shadow_table::surroundings::definition;
use crate::plan::{Plan, Trial};
use crate::server_error;
use crate::sql::{TableName, quote_name, tokens};

const COLLECTING_TABLE: &str = "galera_schema_new_keys";

pub(super) struct NewKeys {
    collected: String,
    /// The query for the columns of the primary key and of the unique keys, without its condition.
    select: String,
    /// For each unique key: its name, and the query that finds a duplicate.
    checks: Vec<(String, String)>,
}

impl NewKeys {
    /// `None` if the statement changes no unique key, or if a failure half-way would destroy nothing.
    pub(super) async fn prepare(
        nodes: &mut Nodes,
        plan: &Plan,
        open: &mut MigrationSession,
        &Scope { statement, chunks, .. }: &Scope<'_>,
    ) -> Result<Option<Self>, ClusterError> {
        let (sql, dialect) = (&statement.execute, dialect_of(plan, statement));
        let rows = statement.rows().filter(|rows| rows.trial == Trial::Complete && statement.deletes.is_none());
        let ignores = tokens(sql, dialect).iter().take(3).any(|token| token.is_word(sql, "IGNORE"));
        let (Some(rows), Some(sets), false) = (rows, updated_columns(Verb::Update, sql, dialect), ignores) else {
            return Ok(None);
        };
        let table = definition(nodes.writer_observer().await?, &chunks.table).await?;
        let columns_of = |key: &Key| {
            Vec::from_iter(key.parts.iter().filter_map(|part| Some((table.column_by_id(part.column)?, part.prefix))))
        };
        let may_change = |key: &&Key| {
            let columns = columns_of(key);
            // No two rows agree in a key that holds the whole primary key.
            let has_primary_key = chunks.key.iter().all(|part| {
                columns.iter().any(|(column, prefix)| prefix.is_none() && same_name(&column.name, &part.name))
            });
            let is_set = columns.iter().any(|(it, _)| it.on_update_now || depends_on_set_columns(it, &sets, &table));
            key.kind.is_unique()
                && key.without_overlaps.is_none()
                && !has_primary_key
                && (is_set || rows.fires_triggers)
        };
        let keys = Vec::from_iter(table.keys.iter().filter(may_change));
        if keys.is_empty() {
            return Ok(None);
        }
        let collected = TableName::new(&chunks.table.database, COLLECTING_TABLE).quoted();
        let identity = table.primary_key().map(columns_of).unwrap_or_default();
        let identity = Vec::from_iter(identity.iter().map(|(column, _)| quote_name(&column.name)));
        let (mut names, mut checks) = (identity.clone(), Vec::new());
        for key in keys {
            let mut values = Vec::new();
            for (column, prefix) in columns_of(key) {
                let name = quote_name(&column.name);
                values.push(prefix.map_or_else(|| name.clone(), |length| format!("LEFT({name}, {length})")));
                names.extend((!names.contains(&name)).then_some(name));
            }
            // A chunk that was repeated has its rows there twice.
            let query = format!(
                "SET STATEMENT max_sort_length = 65535, sort_buffer_size = 16777216 FOR \
                 SELECT CONVERT(CONCAT_WS('-', {0}) USING utf8mb4) FROM {collected} WHERE {1} IS NOT NULL GROUP BY {0} \
                 HAVING COUNT(DISTINCT {2}) > 1 LIMIT 1",
                values.join(", "),
                values.join(" IS NOT NULL AND "),
                identity.join(", ")
            );
            checks.push((key.name.clone(), query));
        }
        let select = format!("SELECT {} FROM {}", names.join(", "), chunks.table.quoted());
        let create = format!("CREATE TEMPORARY TABLE {collected} ENGINE = Aria {select} LIMIT 0");
        open.session.query_all(&format!("DROP TEMPORARY TABLE IF EXISTS {collected}; {create}")).await?;
        // Under `enforce_storage_engine` the server may have taken InnoDB, and each ROLLBACK would empty the table.
        let made: Option<String> = open
            .session
            .query(&format!("SHOW CREATE TABLE {collected}"))
            .await?
            .first()
            .map(|it| it.get(1))
            .transpose()?;
        if made.is_some_and(|sql| sql.contains("ENGINE=InnoDB")) {
            return Err(ClusterError::Unsupported(format!(
                "Statement {} was not sent. Its trial needs a temporary Aria table, which `enforce_storage_engine` forbids. Put \
                 `SET enforce_storage_engine = NULL` before it.",
                statement.index
            )));
        }
        Ok(Some(Self { collected, select, checks }))
    }

    /// Keeps the keys of the rows in a `range`, as the open transaction sees them.
    pub(super) async fn collect(&self, session: &mut Session, range: &str) -> Result<(), ClusterError> {
        let Self { collected, select, .. } = self;
        session.execute(&format!("INSERT INTO {collected} {select} WHERE {range}"), None).await.map(drop)
    }

    /// Fails as the server would if two rows have got the same key.
    pub(super) async fn refuse_duplicates(self, session: &mut Session) -> Result<(), ClusterError> {
        for (key, query) in &self.checks {
            if let Some(value) = session.ask(query, OWN_WRITE_TIMEOUT).await?.scalar::<String>()? {
                return Err(ClusterError::Server {
                    node: session.node().to_owned(),
                    code: server_error::DUP_ENTRY,
                    sqlstate: "23000".to_owned(),
                    message: format!("Duplicate entry '{value:.64}' for key '{key}'"),
                    grant: None,
                });
            }
        }
        session.query(&format!("DROP TEMPORARY TABLE {}", self.collected)).await.map(drop)
    }
}
