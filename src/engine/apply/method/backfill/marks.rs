//! The marks that commit with row changes, and say how far these are.

use crate::cluster::{ClusterError, Session};
use crate::engine::apply::context::Context;
use crate::server_error;
use crate::sql::hex_text;

const COLUMNS: &str = "run varchar(40) NOT NULL, unit int unsigned NOT NULL, done tinyint NOT NULL, upto text, last text, \
                       began decimal(20, 6) NOT NULL, changed bigint unsigned NOT NULL, PRIMARY KEY (run, unit)";

/// The mark of a transaction, as it is in the cluster.
pub(super) struct Mark {
    pub(super) done: bool,
    /// The last key that is done. Where there are no parts: the statement that comes next.
    pub(super) upto: Option<Vec<String>>,
    /// The last key that was there at the beginning; empty where there are no parts.
    pub(super) last: Vec<String>,
    /// The time of the beginning.
    pub(super) began: String,
    pub(super) changed: u64,
}

impl Mark {
    /// The statement with which a transaction of several goes on.
    pub(super) fn next_statement(&self) -> Option<usize> {
        self.upto.as_ref()?.first()?.parse().ok()
    }
}

/// Where the mark of one transaction is.
pub(super) struct Marks {
    table: String,
    run: String,
    unit: usize,
}

fn json(key: Option<&[String]>) -> String {
    key.map_or_else(|| "NULL".to_owned(), |key| hex_text(&serde_json::to_string(key).unwrap_or_default()))
}

impl Marks {
    /// `unit` is the first statement of the transaction. Makes the table where it is missing.
    pub(super) async fn of(cx: &mut Context<'_>, unit: usize) -> Result<Self, ClusterError> {
        Ok(Self { table: cx.own_table("change_mark", COLUMNS).await?, run: hex_text(cx.run.id()), unit })
    }

    /// The mark, as of the last write in the cluster.
    pub(super) async fn read(&self, session: &mut Session) -> Result<Option<Mark>, ClusterError> {
        let Self { table, run, unit } = self;
        let sql = format!(
            "SET STATEMENT wsrep_sync_wait = 1 FOR SELECT done, upto, last, began, changed FROM {table} WHERE run = {run} AND \
             unit = {unit}"
        );
        let rows = session.query(&sql).await?;
        let Some(row) = rows.first() else { return Ok(None) };
        let key = |text: Option<String>| text.and_then(|text| serde_json::from_str::<Vec<String>>(&text).ok());
        Ok(Some(Mark {
            done: row.get("done")?,
            upto: key(row.get("upto")?),
            last: key(row.get("last")?).unwrap_or_default(),
            began: row.get("began")?,
            changed: row.get("changed")?,
        }))
    }

    /// Writes the first mark. `last` is the last key of today, where there are parts.
    pub(super) async fn begin(&self, session: &mut Session, last: Option<&[String]>) -> Result<(), ClusterError> {
        let (Self { table, run, unit }, last) = (self, json(last));
        let sql = format!(
            "INSERT INTO {table} (run, unit, done, last, began, changed) VALUES ({run}, {unit}, 0, {last}, UNIX_TIMESTAMP(NOW(6)), 0)"
        );
        match session.query(&sql).await {
            Err(error) if error.code() == Some(server_error::DUP_ENTRY) => Err(moved(session)),
            written => written.map(drop),
        }
    }

    /// Moves the mark on, in the transaction that has changed so many rows.
    pub(super) async fn advance(
        &self,
        session: &mut Session,
        from: Option<&[String]>,
        to: Option<&[String]>,
        rows: u64,
        done: bool,
    ) -> Result<(), ClusterError> {
        let (Self { table, run, unit }, from, to, done) = (self, json(from), json(to), u8::from(done));
        let sql = format!(
            "UPDATE {table} SET upto = {to}, done = {done}, changed = changed + {rows} WHERE run = {run} AND unit = {unit} AND \
             upto <=> {from} AND done = 0"
        );
        if session.execute(&sql, None).await?.affected_rows == 1 {
            return Ok(());
        }
        session.query("ROLLBACK").await?;
        Err(moved(session))
    }
}

/// The mark is not where it was read. The run looks again.
fn moved(session: &Session) -> ClusterError {
    let why = "the server has ended the transaction, or another process runs the same statement".to_owned();
    ClusterError::Interrupted { node: session.node().to_owned(), why }
}

/// Forgets a statement's progress, so that it starts over.
pub(crate) async fn forget_mark(cx: &mut Context<'_>, unit: usize) -> Result<(), ClusterError> {
    let Marks { table, run, .. } = Marks::of(cx, unit).await?;
    let mut session = cx.nodes.on_writer().await?;
    session.query(&format!("DELETE FROM {table} WHERE run = {run} AND unit = {unit}")).await?;
    session.close().await;
    Ok(())
}
