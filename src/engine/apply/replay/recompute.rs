//! Checks a replayed backfill without its triggers: computes it again, and looks for rows that hold something else.
//!
//! Each key range is copied into a temporary table that has the name of the backfill's target, and hides that from this
//! session. The user's statements then run on the copy as they are, so the server converts their values as it did before.
//! No row is locked, and no trigger fires. A row that differs there is only a suspect, until a replay of it in a
//! transaction that is rolled back changes it too.

use std::collections::{BTreeMap, BTreeSet};

use tokio::time::Instant;

use crate::cluster::{ClusterError, Session};
use crate::ddl::model::{Column, ColumnDefault, Table, Visibility, same_name};
use crate::dml::Chunks;
use crate::engine::apply::backfill::chunk_size::ChunkSize;
use crate::engine::apply::backfill::progress::ScanProgress;
use crate::engine::apply::backfill::ranges::{Key, Ranges, estimated_rows, keys, keys_in, last_key};
use crate::engine::apply::backfill::throttle::Throttle;
use crate::engine::apply::backfill::walk::KeyWalk;
use crate::engine::apply::backfill::{Retries, is_lock_conflict, run_with_retries};
use crate::engine::apply::context::Context;
use crate::engine::apply::context::migration_session::MigrationSession;
use crate::engine::apply::replay;
use crate::engine::apply::step::value_proof::row_digest;
use crate::engine::shadow_table::surroundings::definition;
use crate::event::ScanKind;
use crate::plan::{NO_REPLAY_SUFFIX, Replay, WRITTEN_KEYS_TABLE, Watch};
use crate::sql::{Dialect, TableName, hex_text, quote_name, tokens};

/// Aria keeps no undo log. Under READ COMMITTED a copy of rows locks none.
const SETUP: &str = "SET SESSION default_tmp_storage_engine = Aria, wsrep_sync_wait = 1, sql_safe_updates = 0, \
                     autocommit = 1, sql_select_limit = DEFAULT; SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED";
/// The column for the digests of the real rows, and the temporary table that has it where rows are inserted.
const DIGESTS_BEFORE_NAME: &str = "galera_schema_before";
/// How many suspects are gathered before the records of the triggers are searched for them.
const SUSPECTS_PER_LOOKUP: usize = 1000;
/// How many suspects one transaction replays.
const BATCH: usize = 100;

/// Finds the rows that the watch's triggers have missed, and records them for the next replay. Returns their number.
pub(crate) async fn record_missed_rows(
    cx: &mut Context<'_>,
    watch: &Watch,
    replay: &Replay,
) -> Result<u64, ClusterError> {
    let (Some(first), Some(statement)) = (replay.updates.first(), cx.plan.statement(replay.statement)) else {
        return Ok(0);
    };
    let (source, target) = (&first.parts, replay.copies.as_deref().unwrap_or(&first.parts));
    let table = definition(cx.nodes.writer_observer().await?, &target.table).await?;
    let mut check = Check {
        open: MigrationSession::open_separate(&cx.nodes, cx.plan, statement).await?,
        replay,
        source,
        target,
        columns: Columns::of(&table, replay, target, cx.plan.dialect()),
        records: format!("{}.{WRITTEN_KEYS_TABLE}", cx.run.writer.database()),
        watch: &watch.name,
    };
    let missed = check.check_all_rows(cx).await;
    check.open.session.close().await;
    missed
}

/// The target's columns, as SQL.
struct Columns {
    /// Those that the copy needs.
    copied: String,
    /// The definition of the AUTO_INCREMENT column in an empty copy, which numbers no rows.
    counter: String,
    /// A digest of those that the backfill decides.
    digest: String,
}

impl Columns {
    fn of(table: &Table, replay: &Replay, target: &Chunks, dialect: Dialect) -> Self {
        let mut names = Vec::from_iter(target.key.iter().map(|column| column.name.clone()));
        for sql in replay.updates.iter().map(|update| &update.sql) {
            let all = tokens(sql, dialect).into_iter().filter(|token| token.is_name());
            names.extend(all.map(|token| token.unquoted(sql, dialect).into_owned()));
        }
        let is_named = |column: &Column| names.iter().any(|name| same_name(name, &column.name));
        // An INSERT without a list fills all visible columns.
        let is_copied =
            |column: &&Column| is_named(column) || replay.copies.is_some() && column.visibility == Visibility::Visible;
        let is_left_to_server = |column: &Column| {
            let has_changing_default = matches!(column.default, ColumnDefault::Now | ColumnDefault::Expression { .. });
            let is_inserted = replay.copies.is_some();
            column.auto_increment
                || column.generated.is_some()
                || column.on_update_now
                || is_inserted && has_changing_default
        };
        let copied = Vec::from_iter(table.columns.iter().filter(is_copied));
        let counter = copied.iter().find(|column| column.auto_increment);
        Self {
            copied: Vec::from_iter(copied.iter().map(|column| quote_name(&column.name))).join(", "),
            counter: counter.map_or_else(String::new, |it| format!("({} {} NULL)", quote_name(&it.name), it.data_type)),
            digest: row_digest(copied.iter().copied().filter(|column| !is_left_to_server(column))),
        }
    }
}

struct Check<'a> {
    open: MigrationSession,
    replay: &'a Replay,
    /// The table whose keys the triggers record.
    source: &'a Chunks,
    /// The table that the backfill writes, with the columns that hold those keys.
    target: &'a Chunks,
    columns: Columns,
    /// The quoted table of the triggers' records.
    records: String,
    watch: &'a str,
}

impl Check<'_> {
    async fn check_all_rows(&mut self, cx: &mut Context<'_>) -> Result<u64, ClusterError> {
        let session = &mut self.open.session;
        session.query_all(SETUP).await?;
        let Some(last) = last_key(session, self.source).await? else { return Ok(0) };
        let expected = estimated_rows(session, self.source).await?;
        let mut progress = ScanProgress::new(self.replay.statement, ScanKind::Proof, expected, 0);
        let size = ChunkSize::for_scan(session.round_trip());
        let mut walk = KeyWalk::new(Ranges::of(session, self.source).await?.for_reading(), size, None, last);
        let (mut throttle, mut suspects, mut rows, mut missed) = (Throttle::new(), Vec::new(), 0, 0);
        while !walk.is_done() {
            let (end, began) = (walk.next_end(&mut self.open.session).await?, Instant::now());
            suspects.extend(self.suspects(walk.last_done_key(), &end).await?);
            rows = expected.min(rows + walk.size.size());
            walk.adapt_to_work(began.elapsed().saturating_sub(4 * self.open.session.round_trip()));
            walk.advance_to(end);
            if suspects.len() >= SUSPECTS_PER_LOOKUP || walk.is_done() {
                missed += self.record_outdated(std::mem::take(&mut suspects)).await?;
            }
            progress.report(&cx.run.reporter, rows);
            throttle.wait(cx, &mut self.open.session).await;
        }
        Ok(missed)
    }

    /// The keys of a range whose rows may be outdated. Where the statements fail on the copy, that is all of them.
    async fn suspects(&mut self, after: Option<&[String]>, end: &[String]) -> Result<Vec<Key>, ClusterError> {
        let found = match self.replay.copies {
            Some(_) => self.differing_when_inserted(after, end).await,
            None => self.differing_when_updated(after, end).await,
        };
        let drop = format!("DROP TEMPORARY TABLE IF EXISTS {}, {}", self.target.table.quoted(), self.real_digests());
        self.open.session.query(&drop).await?;
        match found {
            Err(error) if error.code().is_some() => {
                tracing::info!("A range is checked on the table itself, because its copy has failed: {error}");
                keys(&mut self.open.session, self.source, &format!("WHERE {}", self.source.range(None, after, end)))
                    .await
            }
            found => found,
        }
    }

    async fn differing_when_updated(
        &mut self,
        after: Option<&[String]>,
        end: &[String],
    ) -> Result<Vec<Key>, ClusterError> {
        let (table, Columns { copied, digest, .. }) = (self.target.table.quoted(), &self.columns);
        let range = self.target.range(None, after, end);
        let copy = format!(
            "CREATE TEMPORARY TABLE {table} SELECT {copied}, {digest} AS {DIGESTS_BEFORE_NAME} FROM {table} WHERE {range}"
        );
        let differing = format!("WHERE NOT ({digest} <=> {DIGESTS_BEFORE_NAME})");
        self.open.session.execute(&copy, None).await?;
        self.run_backfill(after, end).await?;
        keys(&mut self.open.session, self.target, &differing).await
    }

    /// The copy begins empty. For each key, the digests of its new rows must cancel those of its real ones.
    async fn differing_when_inserted(
        &mut self,
        after: Option<&[String]>,
        end: &[String],
    ) -> Result<Vec<Key>, ClusterError> {
        let (table, real, key) = (self.target.table.quoted(), self.real_digests(), self.key_columns());
        let (Columns { copied, counter, digest }, range) = (&self.columns, self.target.range(None, after, end));
        let copy = format!(
            "CREATE TEMPORARY TABLE {real} SELECT {key}, 1 + CAST({digest} AS SIGNED) AS {DIGESTS_BEFORE_NAME} FROM {table} WHERE {range}; \
             CREATE TEMPORARY TABLE {table} {counter} SELECT {copied} FROM {table} LIMIT 0"
        );
        let differing = format!(
            "SELECT {} FROM (SELECT * FROM {real} UNION ALL SELECT {key}, -1 - CAST({digest} AS SIGNED) FROM {table}) AS both_sides \
             GROUP BY {key} HAVING SUM({DIGESTS_BEFORE_NAME}) <> 0",
            self.target.key_literals_sql()
        );
        self.open.session.query_all(&copy).await?;
        self.run_backfill(after, end).await?;
        keys_in(&self.open.session.query(&differing).await?)
    }

    async fn run_backfill(&mut self, after: Option<&[String]>, end: &[String]) -> Result<(), ClusterError> {
        for update in &self.replay.updates {
            self.open.execute_narrowed(&update.sql, &update.parts.statement(&update.sql, after, end), false).await?;
        }
        Ok(())
    }

    fn real_digests(&self) -> String {
        TableName::new(&self.target.table.database, DIGESTS_BEFORE_NAME).quoted()
    }

    fn key_columns(&self) -> String {
        Vec::from_iter(self.target.key.iter().map(|column| quote_name(&column.name))).join(", ")
    }

    /// Records those of the suspects that a replay would change, and that have no record. Returns their number.
    async fn record_outdated(&mut self, suspects: Vec<Key>) -> Result<u64, ClusterError> {
        let mut missed = 0;
        for gathered in suspects.chunks(SUSPECTS_PER_LOOKUP) {
            for batch in self.without_record(gathered).await?.chunks(BATCH) {
                let outdated = self.outdated(batch).await?;
                let outdated = self.without_record(&outdated).await?;
                if !outdated.is_empty() {
                    let rows =
                        Vec::from_iter(outdated.iter().map(|key| format!("('{}', {})", self.watch, as_recorded(key))));
                    let sql = format!("INSERT INTO {} (watch, row_key) VALUES {}", self.records, rows.join(", "));
                    run_with_retries(&mut self.open.session, &sql).await?;
                    missed += rows.len();
                }
            }
        }
        Ok(missed as u64)
    }

    /// Leaves out the rows that await their replay, and those that keep what a client has written.
    async fn without_record(&mut self, keys: &[Key]) -> Result<Vec<Key>, ClusterError> {
        if keys.is_empty() {
            return Ok(Vec::new());
        }
        let (Self { records, watch, .. }, wanted) = (&*self, Vec::from_iter(keys.iter().map(as_recorded)).join(", "));
        let sql = format!(
            "SELECT DISTINCT row_key FROM {records} WHERE watch IN ('{watch}', '{watch}{NO_REPLAY_SUFFIX}') AND row_key IN ({wanted})"
        );
        let texts: Vec<String> = self.open.session.query(&sql).await?.column()?;
        let recorded: BTreeSet<Key> = texts.iter().filter_map(|text| serde_json::from_str(text).ok()).collect();
        Ok(keys.iter().filter(|key| !recorded.contains(*key)).cloned().collect())
    }

    /// The rows that a replay would change. It is tried, and rolled back.
    async fn outdated(&mut self, keys: &[Key]) -> Result<Vec<Key>, ClusterError> {
        let mut retries = Retries::default();
        loop {
            let changed = self.changed_by_replay(keys).await;
            self.open.session.roll_back().await?;
            match changed {
                Err(error) if retries.allow(&error) => retries.back_off().await,
                // The backfill has succeeded on all rows that it has seen.
                Err(error) if error.code().is_some() && !is_lock_conflict(&error) && keys.len() == 1 => {
                    return Ok(keys.to_vec());
                }
                Err(error) if error.code().is_some() && keys.len() > 1 => break,
                changed => return changed,
            }
        }
        let (one, other) = keys.split_at(keys.len() / 2);
        Ok([Box::pin(self.outdated(one)).await?, Box::pin(self.outdated(other)).await?].concat())
    }

    async fn changed_by_replay(&mut self, suspects: &[Key]) -> Result<Vec<Key>, ClusterError> {
        let session = &mut self.open.session;
        session.query("START TRANSACTION").await?;
        let there =
            keys(session, self.source, &format!("WHERE {} FOR UPDATE", self.source.one_of(None, suspects))).await?;
        if there.is_empty() {
            return Ok(there);
        }
        let digests = format!(
            "SELECT {}, SUM(1 + {}) FROM {} WHERE {} GROUP BY {}",
            self.target.key_literals_sql(),
            self.columns.digest,
            self.target.table.quoted(),
            self.target.one_of(None, &there),
            self.key_columns()
        );
        let before = last_column_by_key(&mut self.open.session, &digests).await?;
        replay::backfill_rows(&mut self.open, self.replay, &there, &there).await?;
        let after = last_column_by_key(&mut self.open.session, &digests).await?;
        let differs = |key: &&Key| before.get(*key) != after.get(*key);
        Ok(BTreeSet::from_iter(before.keys().chain(after.keys()).filter(differs).cloned()).into_iter().collect())
    }
}

/// The last column of each row, by the columns before it.
async fn last_column_by_key(session: &mut Session, sql: &str) -> Result<BTreeMap<Key, Option<String>>, ClusterError> {
    let split = |mut row: Key| {
        let digest = row.pop();
        (row, digest)
    };
    Ok(keys_in(&session.query(sql).await?)?.into_iter().map(split).collect())
}

/// The expression for a key as the triggers store it.
fn as_recorded(key: &Key) -> String {
    format!("JSON_ARRAY({})", Vec::from_iter(key.iter().map(|literal| hex_text(literal))).join(", "))
}
