//! Takes the lease, and writes as its holder.

use super::connection::LOGIN_TIMEOUT;
use super::{Journal, NewRun, RETRIES, WriteError, is_conflict, sql_literal, sql_literal_list};
use crate::cluster::lease::{Holder, LeaseRow};
use crate::cluster::transaction::{BEGIN_SQL, commit_sql, lost_abort_as_conflict};
use crate::cluster::{ClusterError, quote_text};
use crate::run::{RunKind, RunState};
use crate::stored;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How long a cluster may take to find its quorum again when a run is being written down.
const QUORUM_TIMEOUT: Duration = Duration::from_secs(30);

/// How long a write waits for a node that has not caught up with our own last write.
const LAGGING_NODE_WAIT: Duration = Duration::from_millis(50);

#[derive(Clone, Debug)]
pub enum Taken {
    /// This run now holds the lease, with this token.
    Ours(u64),
    /// Somebody else holds the lease.
    Held(Box<LeaseRow>),
    /// Another process took and released it since the last read, so the runs must be read again.
    Moved,
}

impl Journal {
    /// The lease as it stands, as of the last write in the cluster.
    pub async fn lease(&mut self) -> Result<LeaseRow, ClusterError> {
        let database = self.database.clone();
        LeaseRow::of(&self.read(&LeaseRow::query(&database)).await?, &database)
    }

    /// Takes the lease for a run that begins, or for one that is open. `seen` is the lease as it was found, free, held by
    /// somebody dead, or by a run that is being passed, before the runs were looked at; nobody may have held it since.
    pub async fn take(&mut self, run: &str, new: Option<&NewRun>, seen: &LeaseRow) -> Result<Taken, ClusterError> {
        let holder = Holder::this();
        let plan = match new.filter(|new| !new.plan.is_null()) {
            Some(new) => Some(self.plan_literal(&stored::stamped(&new.plan)).await?),
            None => None,
        };
        let sql = self.take_lease_sql(run, new, plan, seen, &holder);
        let (mut sent, mut failed) = (false, None);
        for _ in 0..RETRIES {
            let lease = if sent { self.reread_lease().await? } else { self.lease().await? };
            sent = true;
            // The answer to an earlier try was not heard.
            if lease.holder.as_ref() == Some(&holder) {
                return Ok(Taken::Ours(lease.token));
            }
            if lease != *seen {
                return Ok(if lease.run.is_some() { Taken::Held(Box::new(lease)) } else { Taken::Moved });
            }
            match self.transaction(&sql).await {
                // The token and the run do not prove it: a rival that resumes the same run writes the same.
                Ok(row) if row.holder.as_ref() == Some(&holder) => return Ok(Taken::Ours(row.token)),
                // A rival was faster; the next round names it.
                Ok(_) => {}
                // A node that is not ready may have lost the others between the commit and the question after it.
                Err(error) if is_conflict(&error) || error.outcome_unknown() || error.is_not_ready() => {
                    failed = Some(error)
                }
                Err(error) => return Err(error),
            }
        }
        let lease = self.reread_lease().await?;
        match failed {
            _ if lease.holder.as_ref() == Some(&holder) => Ok(Taken::Ours(lease.token)),
            Some(error) if lease == *seen => Err(error),
            _ if lease.run.is_none() => Ok(Taken::Moved),
            _ => Ok(Taken::Held(Box::new(lease))),
        }
    }

    /// The lease after a transaction whose outcome is not known: whoever gives up then may leave a run open that nobody began.
    async fn reread_lease(&mut self) -> Result<LeaseRow, ClusterError> {
        let since = Instant::now();
        loop {
            match self.lease().await {
                Err(error) if since.elapsed() > QUORUM_TIMEOUT => {
                    return Err(ClusterError::Unsupported(format!(
                        "The cluster takes no statements since the run was to be written down, so it is unknown whether it was. \
                         `schema status` shows it when the cluster is back, and `schema abort` ends it. {error}"
                    )));
                }
                Err(error) if error.is_not_ready() || error.is_connect_failure() || error.outcome_unknown() => {
                    tokio::time::sleep(Duration::from_millis(250)).await;
                }
                lease => return lease,
            }
        }
    }

    /// The transaction that takes the lease. The lease and the run change together or not at all.
    fn take_lease_sql(
        &self,
        run: &str,
        new: Option<&NewRun>,
        plan: Option<String>,
        seen: &LeaseRow,
        holder: &Holder,
    ) -> String {
        let db = &self.database;
        let (token, beat, next) = (seen.token, seen.beat, seen.token + 1);
        let (run, who) = (quote_text(run), quote_text(&holder.to_string()));
        let holder = quote_text(&serde_json::to_string(holder).unwrap_or_default());
        let lease =
            format!("l.token = {next}, l.beat = 0, l.run = {run}, l.holder = {holder}, l.taken = UTC_TIMESTAMP(6)");
        let free = format!("l.name = 'cluster' AND l.token = {token} AND l.beat = {beat}");
        let change = match new {
            Some(new) => {
                // An account that only locks may not write statements (docs/deploy/privileges-and-security.md).
                let (column, plan) = plan.map_or(("", String::new()), |plan| ("plan, ", format!("{plan}, ")));
                format!(
                    "UPDATE {db}.lease l SET {lease} WHERE {free}; INSERT INTO {db}.run (id, kind, state, title, {column}holder, \
                     token, started) SELECT {run}, {}, 'running', {}, {plan}{who}, token, UTC_TIMESTAMP(6) FROM {db}.lease \
                     WHERE name = 'cluster' AND token = {next} AND holder = {holder}",
                    sql_literal(new.kind),
                    quote_text(&new.title),
                )
            }
            None => format!(
                "UPDATE {db}.lease l, {db}.run r SET {lease}, r.state = 'running', r.ended = NULL, r.holder = {who}, r.token = \
                 {next} WHERE {free} AND r.id = {run} AND r.state IN ({})",
                sql_literal_list(&RunState::OPEN)
            ),
        };
        let passes = new.is_some_and(|new| new.kind == RunKind::Apply) && seen.can_be_overtaken();
        let set_aside = if passes { self.set_holder_aside_sql(seen) } else { String::new() };
        commit_sql(&format!("{BEGIN_SQL}; {set_aside}{change}"), &LeaseRow::query(db))
    }

    /// Runs a transaction whose last statement reads the lease.
    pub(super) async fn transaction(&mut self, sql: &str) -> Result<LeaseRow, ClusterError> {
        let database = self.database.clone();
        let session = self.session().await?;
        let login = Arc::clone(&session.login);
        // A statement in TOI may hold the write up for long. A node that has stopped responding must not.
        let answer = tokio::select! {
            answer = session.query_all(sql) => answer,
            () = login.wait_until_frozen(LOGIN_TIMEOUT) => {
                self.try_another_node();
                return Err(ClusterError::Interrupted { node: login.node.name.clone(), why: "it does not reply".to_owned() });
            }
        };
        match answer {
            Ok(sets) => {
                let rows = sets.into_iter().next_back().unwrap_or_default();
                LeaseRow::of(&rows, &database)
            }
            Err(error) => {
                if session.is_usable() {
                    // What follows an error is not run, so the transaction may still be open.
                    session.roll_back().await?;
                }
                Err(lost_abort_as_conflict(error))
            }
        }
    }

    /// One write of the holder: moves the beat, and does `sql` in the same transaction. `sql` must itself do nothing
    /// when the token is another, and may be repeated.
    pub(super) async fn write_as_holder(&mut self, token: u64, sql: &str) -> Result<(), WriteError> {
        let held = std::mem::take(&mut self.held);
        let ours = format!("name = 'cluster' AND token = {token}");
        let db = &self.database;
        let write = format!("{BEGIN_SQL}; UPDATE {db}.lease SET beat = (@beat := beat + 1) WHERE {ours}; {held}{sql}");
        // The beat has not moved if the server has lost an abort just before the COMMIT.
        let read_back = format!(
            "IF EXISTS (SELECT 1 FROM {db}.lease WHERE {ours} AND beat < @beat) THEN \
             SIGNAL SQLSTATE '40001' SET MYSQL_ERRNO = 1213, MESSAGE_TEXT = 'The write was aborted'; END IF; {}",
            LeaseRow::query(db),
        );
        let statement = commit_sql(&write, &read_back);
        let mut last = None;
        for attempt in 0..RETRIES {
            match self.transaction(&statement).await {
                Ok(row) if row.token == token => {
                    self.note_requests(row);
                    return Ok(());
                }
                Ok(row) if row.token > token => return Err(WriteError::Lost(Box::new(row))),
                // This node has not yet applied the transaction by which we took the lease.
                Ok(_) => tokio::time::sleep(LAGGING_NODE_WAIT).await,
                Err(error) if is_conflict(&error) => last = Some(error),
                // The statements may be repeated.
                Err(error) if attempt + 1 < RETRIES => {
                    last = Some(error);
                    self.try_another_node();
                    tokio::time::sleep(LAGGING_NODE_WAIT).await;
                }
                Err(error) => return Err(error.into()),
            }
        }
        Err(last
            .unwrap_or_else(|| ClusterError::Unsupported("The journal's node does not catch up.".to_owned()))
            .into())
    }

    /// Moves the beat.
    ///
    /// # Errors
    /// When the lease is another's, or no node takes the write.
    pub async fn beat(&mut self, token: u64) -> Result<(), WriteError> {
        self.write_as_holder(token, "DO 0").await
    }
}
