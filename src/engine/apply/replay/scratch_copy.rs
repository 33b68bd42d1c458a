//! Computes a backfill again without touching the table, to find the rows that may be out of date.
//!
//! The rows are copied into a temporary table that has the name of the backfill's target, and hides that from this session. The
//! user's statements then run on the copy as they are, so the server converts their values as it did before. No row is locked,
//! and no trigger fires. A row that differs here is only a suspect, until a replay on the table itself changes it too.

use crate::cluster::{ClusterError, Session};
use crate::ddl::model::Table;
use crate::dml::Chunks;
use crate::engine::apply::backfill::cells::{decided_columns, named_columns};
use crate::engine::apply::backfill::ranges::{Key, keys, keys_in};
use crate::engine::apply::context::migration_session::MigrationSession;
use crate::engine::apply::step::row_digest::summable_digest;
use crate::plan::{Replay, ReplayedUpdate};
use crate::sql::{Dialect, TableName, quote_name};

/// The column for the digests of the real rows, and the temporary table that has it where rows are inserted.
const DIGESTS_BEFORE_NAME: &str = "galera_schema_before";

pub(super) struct ScratchCopy<'a> {
    replay: &'a Replay,
    /// The table that the backfill writes, with the columns that hold the source's key.
    target: &'a Chunks,
    /// The columns that the copy needs, as SQL.
    copied: String,
    /// The definition of the AUTO_INCREMENT column in an empty copy, which numbers no rows.
    counter: String,
    /// A digest of the columns that the backfill decides.
    digest: String,
}

impl<'a> ScratchCopy<'a> {
    pub(super) fn of(table: &Table, replay: &'a Replay, target: &'a Chunks, dialect: Dialect) -> Self {
        let copied = named_columns(table, replay, target, dialect);
        let counter = copied.iter().find(|column| column.auto_increment);
        Self {
            replay,
            target,
            copied: Vec::from_iter(copied.iter().map(|column| quote_name(&column.name))).join(", "),
            counter: counter.map_or_else(String::new, |it| format!("({} {} NULL)", quote_name(&it.name), it.data_type)),
            digest: summable_digest(decided_columns(table, replay, target, dialect).into_iter()),
        }
    }

    /// The keys of a range whose rows may be outdated. Where the statements fail on the copy, that is all of them.
    pub(super) async fn suspects(
        &self,
        open: &mut MigrationSession,
        after: Option<&[String]>,
        end: &[String],
    ) -> Result<Vec<Key>, ClusterError> {
        let range = self.target.range(None, after, end);
        let in_range = |update: &ReplayedUpdate| update.chunks.statement(&update.sql, after, end);
        let found = match self.replay.copies {
            Some(_) => self.differing_when_inserted(open, &range, &in_range).await,
            None => self.when_updated(open, &range, &in_range, false).await,
        };
        if let Some(found) = self.drop_after(&mut open.session, found).await? {
            return Ok(found);
        }
        let mut all = keys(&mut open.session, self.target, &format!("WHERE {range}")).await?;
        if let Some(source) = self.replay.copies.as_ref().and(self.replay.updates.first()).map(|it| &it.chunks) {
            all.extend(keys(&mut open.session, source, &format!("WHERE {}", source.range(None, after, end))).await?);
            all.sort();
            all.dedup();
        }
        Ok(all)
    }

    /// Those of the rows that hold what the UPDATEs compute. None does where the statements fail on the copy.
    pub(super) async fn current_among(
        &self,
        open: &mut MigrationSession,
        keys: &[Key],
    ) -> Result<Vec<Key>, ClusterError> {
        let on_keys = |update: &ReplayedUpdate| update.chunks.statement_on(&update.sql, keys);
        let found = self.when_updated(open, &self.target.one_of(None, keys), &on_keys, true).await;
        Ok(self.drop_after(&mut open.session, found).await?.unwrap_or_default())
    }

    /// Drops the temporary tables. `None` if the server has refused to compute what was `found`.
    async fn drop_after(
        &self,
        session: &mut Session,
        found: Result<Vec<Key>, ClusterError>,
    ) -> Result<Option<Vec<Key>>, ClusterError> {
        session
            .query(&format!("DROP TEMPORARY TABLE IF EXISTS {}, {}", self.target.table.quoted(), self.real_digests()))
            .await?;
        match found {
            Err(error) if error.code().is_some() => {
                tracing::info!("Rows are checked on the table itself, because their copy has failed: {error}");
                Ok(None)
            }
            found => found.map(Some),
        }
    }

    /// The keys of the rows that meet the condition, and that the UPDATEs leave as they are (`is_same`), or do not.
    async fn when_updated(
        &self,
        open: &mut MigrationSession,
        condition: &str,
        narrowed: &dyn Fn(&ReplayedUpdate) -> String,
        is_same: bool,
    ) -> Result<Vec<Key>, ClusterError> {
        let (table, Self { copied, digest, .. }) = (self.target.table.quoted(), self);
        let copy = format!(
            "CREATE TEMPORARY TABLE {table} SELECT {copied}, {digest} AS {DIGESTS_BEFORE_NAME} FROM {table} WHERE {condition}"
        );
        open.session.execute(&copy, None).await?;
        self.run_backfill(open, narrowed).await?;
        keys(&mut open.session, self.target, &format!("WHERE ({digest} <=> {DIGESTS_BEFORE_NAME}) = {is_same}")).await
    }

    /// The copy begins empty. For each key, the digests of its new rows must cancel those of its real ones.
    async fn differing_when_inserted(
        &self,
        open: &mut MigrationSession,
        range: &str,
        narrowed: &dyn Fn(&ReplayedUpdate) -> String,
    ) -> Result<Vec<Key>, ClusterError> {
        let (table, real, Self { copied, counter, digest, .. }) =
            (self.target.table.quoted(), self.real_digests(), self);
        let key = Vec::from_iter(self.target.key.iter().map(|column| quote_name(&column.name))).join(", ");
        let copy = format!(
            "CREATE TEMPORARY TABLE {real} SELECT {key}, 1 + CAST({digest} AS SIGNED) AS {DIGESTS_BEFORE_NAME} FROM {table} WHERE {range}; \
             CREATE TEMPORARY TABLE {table} {counter} SELECT {copied} FROM {table} LIMIT 0"
        );
        let differing = format!(
            "SELECT {} FROM (SELECT * FROM {real} UNION ALL SELECT {key}, -1 - CAST({digest} AS SIGNED) FROM {table}) AS both_sides \
             GROUP BY {key} HAVING SUM({DIGESTS_BEFORE_NAME}) <> 0",
            self.target.key_literals_sql()
        );
        open.session.query_all(&copy).await?;
        self.run_backfill(open, narrowed).await?;
        keys_in(&open.session.query(&differing).await?)
    }

    async fn run_backfill(
        &self,
        open: &mut MigrationSession,
        narrowed: &dyn Fn(&ReplayedUpdate) -> String,
    ) -> Result<(), ClusterError> {
        for update in &self.replay.updates {
            open.execute_narrowed(&update.sql, &narrowed(update), false).await?;
        }
        Ok(())
    }

    fn real_digests(&self) -> String {
        TableName::new(&self.target.table.database, DIGESTS_BEFORE_NAME).quoted()
    }
}
