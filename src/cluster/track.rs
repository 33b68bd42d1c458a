//! What a run reports while it goes on, for whoever looks at it from elsewhere or later: one more table beside the
//! journal's. Row 0 of a run says how it stands; the others are the parts of its record, in order. Nothing rests on them.

use serde::de::DeserializeOwned;
use serde_json::Value;

use super::journal::Journal;
use super::{ClusterError, quote_text};
use crate::run::RunState;
use crate::sql::{Values, secrets};

impl Journal {
    /// Makes the table where it is missing.
    ///
    /// # Errors
    /// When a privilege is missing or no node can be asked.
    pub(crate) async fn create_track(&mut self) -> Result<(), ClusterError> {
        let table = format!("{}.track", self.database());
        match self.read(&format!("SELECT 1 FROM {table} LIMIT 0")).await {
            Err(error) if error.is_missing_table() => {}
            there => return there.map(drop),
        }
        let sql = format!(
            "CREATE TABLE IF NOT EXISTS {table} (run varchar(40) NOT NULL, seq bigint unsigned NOT NULL, at datetime(6) NOT NULL, \
             body longtext NOT NULL, PRIMARY KEY (run, seq)) ENGINE=InnoDB CHARSET=utf8mb4 COLLATE=utf8mb4_bin"
        );
        self.execute_all(&[sql]).await
    }

    /// Says how a run stands, and adds a part to its record.
    pub(crate) async fn write_track(
        &mut self,
        run: &str,
        now: &str,
        part: Option<(u64, &str)>,
    ) -> Result<(), ClusterError> {
        let row = |seq: u64, body: &str| {
            format!("({}, {seq}, UTC_TIMESTAMP(6), {})", quote_text(run), quote_text(&secrets::masked(body)))
        };
        let mut rows = row(0, now);
        if let Some((seq, body)) = part {
            rows = format!("{rows}, {}", row(seq, body));
        }
        let sql = format!(
            "INSERT INTO {}.track (run, seq, at, body) VALUES {rows} ON DUPLICATE KEY UPDATE at = VALUES(at), body = VALUES(body)",
            self.database()
        );
        self.session().await?.query_all(&sql).await.map(drop)
    }

    /// The state of a run, and how it stands by its own last word; `None` when it has said nothing.
    pub async fn standing(&mut self, run: &str) -> Result<(RunState, Option<Value>), ClusterError> {
        let (database, run) = (self.database().to_owned(), quote_text(run));
        let state = format!("SELECT state, NULL AS body FROM {database}.run WHERE id = {run}");
        let both = format!(
            "SELECT state, t.body FROM {database}.run r LEFT JOIN {database}.track t ON t.run = r.id AND t.seq = 0 WHERE id = {run}"
        );
        let rows = match self.read(&both).await {
            Err(error) if error.is_missing_table() => self.read(&state).await?,
            rows => rows?,
        };
        let Some(row) = rows.first() else { return Ok((RunState::Unknown, None)) };
        let body: Option<String> = row.get("body")?;
        Ok((super::journal::known_word(row.get("state")?)?, body.and_then(|body| shown(&body))))
    }

    /// Whether a run has ended, and has not yet written the last part of its record.
    pub(crate) async fn owes_last_part(&mut self, run: &str) -> Result<bool, ClusterError> {
        let (database, run) = (self.database(), quote_text(run));
        let sql = format!(
            "SELECT COUNT(*) FROM {database}.run r LEFT JOIN {database}.track t ON t.run = r.id AND t.seq = 0 AND t.at >= r.ended \
             WHERE r.id = {run} AND r.ended IS NOT NULL AND t.run IS NULL"
        );
        Ok(self.count(&sql).await? == Some(1))
    }

    /// The parts of a run's record after the one of that number, in order and with their numbers, which begin at 1. Empty for a run of
    /// before there were any.
    pub async fn track<T: DeserializeOwned>(&mut self, run: &str, after: u64) -> Result<Vec<(u64, T)>, ClusterError> {
        let sql = format!(
            "SELECT seq, body FROM {}.track WHERE run = {} AND seq > {after} ORDER BY seq",
            self.database(),
            quote_text(run)
        );
        let rows = match self.read(&sql).await {
            Err(error) if error.is_missing_table() => return Ok(Vec::new()),
            rows => rows?,
        };
        let parts = rows.iter().map(|row| Ok((row.get("seq")?, row.get::<String>("body")?)));
        let parts = parts.collect::<Result<Vec<_>, ClusterError>>()?;
        let read = |text: &str| T::deserialize(&shown(text)?).ok();
        Ok(parts.into_iter().filter_map(|(seq, text)| Some((seq, read(&text)?))).collect())
    }

    /// The steps of a run in order, each with the seconds since 1970 at which it was written down and its body.
    pub async fn steps(&mut self, run: &str) -> Result<Vec<(f64, String, Value)>, ClusterError> {
        let sql = format!(
            "SELECT TIMESTAMPDIFF(MICROSECOND, '1970-01-01', at) / 1e6 AS at, step, body FROM {}.journal WHERE run = {} ORDER BY seq",
            self.database(),
            quote_text(run)
        );
        let rows = self.read(&sql).await?;
        rows.iter()
            .map(|row| {
                let body: String = row.get("body")?;
                Ok((row.get("at")?, row.get("step")?, shown(&body).unwrap_or(Value::Null)))
            })
            .collect()
    }
}

/// Reads a part of a record. Earlier releases have stored the values of statements there.
fn shown(body: &str) -> Option<Value> {
    let mut body = serde_json::from_str(body).ok()?;
    Values::default().mask(&mut body);
    Some(body)
}
