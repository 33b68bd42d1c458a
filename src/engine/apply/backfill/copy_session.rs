//! Copies one chunk into a shadow table.
//!
//! It takes two round trips. One asks which rows of the range the mirror has written already. The other copies the rest by
//! a plain INSERT .. SELECT. So a chunk locks no row that clients keep changing, and can be repeated at will.

use std::time::Duration;

use tokio::time::Instant;

use super::OWN_WRITE_TIMEOUT;
use super::ranges::{Key, keys};
use super::walk::{KeyWalk, without_lock_wait};
use crate::cluster::journal::take_transaction_id;
use crate::cluster::transaction::BEGIN_SQL;
use crate::cluster::{ClusterError, Session};
use crate::dml::Chunks;
use crate::engine::apply::context::migration_session::MigrationSession;
use crate::engine::apply::nodes::Nodes;
use crate::plan::{Plan, PlannedStatement, RowCopy, ShadowTable};

/// The most mirrored rows in one chunk. From 1,000 values on, the server turns the list of their keys into a subquery.
/// It counts each column of a key (`in_predicate_conversion_threshold`).
fn max_mirrored_rows(key_columns: usize) -> usize {
    900 / key_columns.max(1)
}

#[derive(Clone)]
pub(super) struct Chunk {
    pub(super) after: Option<Key>,
    pub(super) end: Key,
    /// The size at which it was cut.
    pub(super) size: u64,
    pub(super) yields: bool,
    /// Its place in its walk.
    pub(super) number: u64,
    /// Those that have failed.
    pub(super) attempts: u32,
}

impl Chunk {
    pub(super) async fn next_of(walk: &mut KeyWalk<'_>, session: &mut Session) -> Result<Self, ClusterError> {
        let end = walk.next_end(session).await?;
        Ok(Self {
            after: walk.last_done_key().map(Key::from),
            end,
            size: walk.size.size(),
            yields: walk.fails_on_locked_row(),
            number: walk.passed,
            attempts: 0,
        })
    }

    fn statement(&self, sql: String) -> String {
        if self.yields { without_lock_wait(&sql) } else { sql }
    }
}

pub(super) struct Copied {
    /// With those that were mirrored.
    pub(super) rows: u64,
    /// It lies before the chunk's end if too many rows were mirrored.
    pub(super) upto: Key,
    /// With the commit.
    pub(super) took: Duration,
}

pub(super) struct CopySession {
    pub(super) session: Session,
    copy: RowCopy,
    /// The shadow table's key, if it is unique and sorts like that of the table.
    shadow_key: Option<Chunks>,
    takes_id: String,
}

impl CopySession {
    /// `statement` is the first of the swap, whose settings the session gets.
    pub(super) async fn open(
        nodes: &Nodes,
        plan: &Plan,
        statement: &PlannedStatement,
        table: &ShadowTable,
    ) -> Result<Self, ClusterError> {
        // READ COMMITTED takes no gap locks. A conflict must come back here, so that the chunk shrinks.
        const SETTINGS: &str = "SET SESSION autocommit = 1, wsrep_retry_autocommit = 0; \
                                SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED";
        let mut open = MigrationSession::open_separate(nodes, plan, statement).await?;
        open.use_database(Some(&table.table.database)).await?;
        open.session.query_all(&format!("{}; {SETTINGS}", table.rows.settings)).await?;
        let shadow_key = table.shadow_key().filter(|_| table.rows.keyless.is_none());
        Ok(Self {
            session: open.session,
            copy: table.rows.clone(),
            shadow_key,
            takes_id: take_transaction_id(nodes.speller.home()),
        })
    }

    /// Leaves no transaction open, whatever the outcome.
    pub(super) async fn copy(&mut self, chunk: &Chunk) -> Result<Copied, ClusterError> {
        let mirrored = self.mirrored(chunk).await?;
        let upto = mirrored.get(max_mirrored_rows(chunk.end.len()) - 1).unwrap_or(&chunk.end).clone();
        let wanted = self.copy.rows_to_copy(chunk.after.as_deref(), &upto, &mirrored);
        let began = Instant::now();
        let inserted = self.insert(chunk, &wanted).await;
        if inserted.is_err() && self.session.is_usable() {
            self.session.roll_back().await?;
        }
        Ok(Copied { rows: inserted? + mirrored.len() as u64, upto, took: began.elapsed() })
    }

    /// The first keys of a chunk that the shadow table is known to have.
    async fn mirrored(&mut self, chunk: &Chunk) -> Result<Vec<Key>, ClusterError> {
        let Some(key) = &self.shadow_key else { return Ok(Vec::new()) };
        let range = key.range(None, chunk.after.as_deref(), &chunk.end);
        let most = max_mirrored_rows(chunk.end.len());
        keys(&mut self.session, key, &format!("WHERE {range} ORDER BY {} LIMIT {most}", key.order())).await
    }

    async fn insert(&mut self, chunk: &Chunk, wanted: &str) -> Result<u64, ClusterError> {
        if self.copy.keyless.is_none() {
            match self.session.execute(&chunk.statement(self.copy.insert_all(wanted)), Some(OWN_WRITE_TIMEOUT)).await {
                // The mirror may have written the row since. That need not show as a duplicate: the server checks values
                // first, and the mirror accepts some that strict mode rejects here.
                Err(error) if error.is_about_row() => {}
                inserted => return Ok(inserted?.affected_rows),
            }
        }
        // The slow way locks the rows, and looks each one up. An error is then about a row that really needs copying.
        self.session.query_all(&format!("{BEGIN_SQL}; {}", self.takes_id)).await?;
        let mut inserted = 0;
        for sql in self.copy.insert_missing(wanted) {
            inserted = self.session.execute(&chunk.statement(sql), Some(OWN_WRITE_TIMEOUT)).await?.affected_rows;
        }
        self.session.commit(OWN_WRITE_TIMEOUT).await?;
        Ok(inserted)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_mirrored_keys_of_a_chunk_stay_below_a_thousand_values() {
        // A key has at most 32 columns.
        for columns in 1..=32 {
            assert!((800..1000).contains(&(max_mirrored_rows(columns) * columns)), "{columns}");
        }
    }
}
