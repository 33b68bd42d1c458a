//! The rows of runs and of their entries. Each plan that is read here passes through `stored`.

use std::ops::Range;

use super::{Journal, PIECES_FIELD, WriteError, known_word, sql_literal, sql_literal_list};
use crate::cluster::{ClusterError, quote_text};
use crate::run::{RunKind, RunState};
use crate::sql::secrets;
use crate::stored;
use serde_json::Value;

/// What is known of a run.
#[derive(Clone, Debug, PartialEq)]
pub struct RunRow {
    /// Sortable by time.
    pub id: String,
    pub kind: RunKind,
    /// How far the run has come.
    pub state: RunState,
    /// One line for people.
    pub title: String,
    pub plan: Value,
    /// How the run ended, as JSON; null while it runs.
    pub summary: Value,
    /// The process that began the run or took it over last.
    pub holder: String,
    /// When the run began. This and `ended` are in UTC, by the clock of the node that was written to.
    pub started: String,
    /// `None` while the run is open.
    pub ended: Option<String>,
}

impl RunRow {
    /// Whether something is left to be done or decided.
    pub(crate) fn is_open(&self) -> bool {
        RunState::OPEN.contains(&self.state)
    }

    /// The nodes of a schema change or an upgrade, in its order, even if the rest of its plan cannot be read.
    pub(crate) fn node_names(&self) -> Vec<String> {
        let name = |node: &Value| node.as_str().or(node["name"].as_str()).map(str::to_owned);
        self.plan["nodes"].as_array().into_iter().flatten().filter_map(name).collect()
    }
}

/// One step of a run, as the journal holds it.
#[derive(Debug)]
pub struct JournalEntry {
    pub seq: u64,
    pub step: String,
    /// When it was written, in UTC.
    pub at: String,
    /// What another process needs to go on from here. Its fields depend on the run's kind.
    pub body: Value,
}

/// The filter of [`Journal::open_run`].
pub(super) fn open_runs_filter(kind: Option<RunKind>) -> String {
    let any = if kind.is_none() {
        format!("AND kind NOT IN ({})", sql_literal_list(&RunKind::NEEDING_NO_RECOVERY))
    } else {
        String::new()
    };
    format!("AND state IN ({}) {any}", sql_literal_list(&RunState::OPEN))
}

impl Journal {
    /// Writes one row: the step that is about to be done, and the state that it finds.
    ///
    /// # Errors
    /// As [`Journal::beat`].
    pub async fn write(&mut self, token: u64, run: &str, seq: u64, step: &str, body: &Value) -> Result<(), WriteError> {
        self.write_as_holder(token, &self.insert_entry_sql(token, run, seq, step, body)).await
    }

    /// As [`Journal::write`], but deferred into the transaction of the next write.
    pub(crate) fn write_with_next(&mut self, token: u64, run: &str, seq: u64, step: &str, body: &Value) {
        self.held = format!("{}; ", self.insert_entry_sql(token, run, seq, step, body));
    }

    /// Replaces the plan of a run, and with it the state, if there is one.
    ///
    /// # Errors
    /// As [`Journal::beat`].
    pub(crate) async fn change_plan(
        &mut self,
        token: u64,
        run: &str,
        plan: &Value,
        state: Option<&(u64, Value)>,
    ) -> Result<(), WriteError> {
        let plan = self.plan_literal(plan).await?;
        let entry =
            state.map(|(seq, body)| format!("{}; ", self.insert_entry_sql(token, run, *seq, "change_plan", body)));
        let sql = format!(
            "{}UPDATE {db}.run SET plan = {plan} WHERE id = {run} AND token = {token}",
            entry.unwrap_or_default(),
            db = self.database,
            run = quote_text(run),
        );
        self.write_as_holder(token, &sql).await
    }

    pub(super) fn insert_entry_sql(&self, token: u64, run: &str, seq: u64, step: &str, body: &Value) -> String {
        format!(
            "INSERT IGNORE INTO {db}.journal (run, seq, token, at, step, body) SELECT {run}, {seq}, token, UTC_TIMESTAMP(6), \
             {step}, {body} FROM {db}.lease WHERE name = 'cluster' AND token = {token}",
            db = self.database,
            run = quote_text(run),
            step = quote_text(step),
            body = quote_text(&secrets::masked(&body.to_string())),
        )
    }

    /// Ends a run and gives the lease back: to the run `around` it if it is nested, and else to nobody.
    ///
    /// # Errors
    /// As [`Journal::beat`].
    pub async fn finish(
        &mut self,
        token: u64,
        run: &str,
        around: Option<&str>,
        state: RunState,
        summary: &Value,
    ) -> Result<(), WriteError> {
        let lease = around.map_or("run = NULL, holder = NULL".into(), |around| format!("run = {}", quote_text(around)));
        let sql = format!(
            "UPDATE {db}.run SET state = {state}, summary = {summary}, ended = UTC_TIMESTAMP(6) WHERE id = {run} AND token = {token}; \
             UPDATE {db}.lease SET {lease} WHERE name = 'cluster' AND token = {token}",
            db = self.database,
            state = sql_literal(state),
            summary = quote_text(&secrets::masked(&summary.to_string())),
            run = quote_text(run),
        );
        self.write_as_holder(token, &sql).await
    }

    /// The newest run that is not over, of that kind or of any that somebody has to finish: a calibration that was
    /// killed has changed nothing.
    pub(crate) async fn open_run(&mut self, kind: Option<RunKind>) -> Result<Option<RunRow>, ClusterError> {
        Ok(self.runs(1, &open_runs_filter(kind), kind).await?.into_iter().next())
    }

    /// The run of that id.
    pub async fn run(&mut self, id: &str) -> Result<Option<RunRow>, ClusterError> {
        let runs = self.runs(1, &format!("AND id = {}", quote_text(id)), None).await?;
        Ok(runs.into_iter().next())
    }

    /// The newest runs, newest first. Empty if the journal does not exist yet.
    pub async fn history(&mut self, limit: u32) -> Result<Vec<RunRow>, ClusterError> {
        if self.exists().await? { self.runs(limit, "", None).await } else { Ok(Vec::new()) }
    }

    /// The ids that begin or end with this text, newest first. Plans can be large, so a command finds its run by these.
    pub(crate) async fn ids_like(&mut self, typed: &str) -> Result<Vec<String>, ClusterError> {
        let (text, length) = (quote_text(typed), typed.chars().count());
        self.ids(&format!("{text} IN (LEFT(id, {length}), RIGHT(id, {length})) ORDER BY started DESC")).await
    }

    /// The ids of some runs that have ended, the last one first. A run that has waited ends after those that have passed it.
    pub(crate) async fn ended_ids(&mut self, places: Range<usize>) -> Result<Vec<String>, ClusterError> {
        let (open, first, count) = (sql_literal_list(&RunState::OPEN), places.start, places.len());
        self.ids(&format!("state NOT IN ({open}) ORDER BY ended DESC, started DESC LIMIT {first}, {count}")).await
    }

    async fn ids(&mut self, selection: &str) -> Result<Vec<String>, ClusterError> {
        match self.read(&format!("SELECT id FROM {}.run WHERE {selection}", self.database)).await {
            Err(error) if error.is_missing_table() => Ok(Vec::new()),
            rows => rows?.column(),
        }
    }

    /// A run, the open ones, and each later one that may be a part of it or a revert, newest first. A plan in pieces may be either.
    pub(crate) async fn history_around(&mut self, id: &str) -> Result<Vec<RunRow>, ClusterError> {
        let (id, open, database) = (quote_text(id), sql_literal_list(&RunState::OPEN), &self.database);
        let filter = format!(
            "AND (id = {id} OR state IN ({open}) OR INSTR(plan, {id}) OR started >= (SELECT started FROM {database}.run WHERE \
             id = {id}) AND (INSTR(plan, '\"reverts\":\"') OR INSTR(plan, '\"{PIECES_FIELD}\":')))"
        );
        self.runs(u32::MAX, &filter, None).await
    }

    pub(super) fn runs_query(&self, limit: u32, filter: &str, kind: Option<RunKind>) -> String {
        let kind = kind.map_or(String::new(), |kind| format!("AND kind = {}", sql_literal(kind)));
        format!(
            "SELECT id, kind, state, title, plan, summary, holder, started, ended FROM {}.run WHERE 1 {filter} {kind} ORDER BY \
             started DESC LIMIT {limit}",
            self.database
        )
    }

    pub(super) async fn runs(
        &mut self,
        limit: u32,
        filter: &str,
        kind: Option<RunKind>,
    ) -> Result<Vec<RunRow>, ClusterError> {
        let rows = self.read(&self.runs_query(limit, filter, kind)).await?;
        let json = |text: Option<String>| text.and_then(|text| serde_json::from_str(&text).ok()).unwrap_or(Value::Null);
        let mut runs = Vec::new();
        for row in rows.iter() {
            let (id, mut plan): (String, _) = (row.get("id")?, json(row.get("plan")?));
            self.assemble_plan(&mut plan).await?;
            stored::migrate_run(&mut plan, &self.name)
                .map_err(|why| ClusterError::NewerJournal(format!("Run {id} cannot be read: {why}.")))?;
            runs.push(RunRow {
                id,
                kind: known_word(row.get("kind")?)?,
                state: known_word(row.get("state")?)?,
                title: row.get("title")?,
                plan,
                summary: json(row.get("summary")?),
                holder: row.get("holder")?,
                started: row.get("started")?,
                ended: row.get("ended")?,
            });
        }
        Ok(runs)
    }

    pub(crate) async fn last_entry(&mut self, run: &str) -> Result<Option<JournalEntry>, ClusterError> {
        let sql = format!(
            "SELECT seq, step, CAST(at AS CHAR) AS at, body FROM {}.journal WHERE run = {} ORDER BY seq DESC LIMIT 1",
            self.database,
            quote_text(run)
        );
        let rows = match self.read(&sql).await {
            // Somebody has dropped the table.
            Err(error) if error.is_unknown_column_or_table() => return Ok(None),
            read => read?,
        };
        let Some(row) = rows.first() else { return Ok(None) };
        let body: String = row.get("body")?;
        let body = serde_json::from_str(&body).unwrap_or(Value::Null);
        Ok(Some(JournalEntry { seq: row.get("seq")?, step: row.get("step")?, at: row.get("at")?, body }))
    }
}
