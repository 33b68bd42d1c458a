//! Announces and journals a commit that holds up the writes of the cluster, and asks first where the policy wants that.
//! It also reads for the endpoint what that needs to see such a commit coming.

use std::time::Duration;

use super::lost_commit::{self, IS_UNCERTIFIED_KEY};
use super::question::{Inquiry, Terms};
use super::record::Entry;
use super::refusal::{self, ClientError};
use super::{Ended, Migration};
use crate::cluster::facts::{Tables, tables};
use crate::cluster::{ClusterError, Connector, Session};
use crate::config::Node;
use crate::consent::{Question, Risk, Subject};
use crate::endpoint::{Endpoint, Reply, Stall, TableSize, Weighing};
use crate::engine::Signals;
use crate::engine::runtime::reporter::{Listener, report_without_run};
use crate::event::Event;
use crate::plan::{Amount, Policy, RowBytes};
use crate::sql::TableName;

impl Migration<'_> {
    /// Answers the endpoint. Returns `Some` if a refusal made a service release the lease.
    pub(super) async fn weigh(
        &mut self,
        request: Weighing,
        endpoint: &Endpoint,
        sink: &mut dyn Listener,
        signals: &mut Signals,
    ) -> Option<Ended> {
        match request {
            Weighing::Size(table, client) => {
                let _ = client.send(size_of(self.connector, endpoint.node(), &table).await);
            }
            Weighing::Rows(thread, client) => {
                let _ = client.send(rows_changed_by(self.connector, endpoint.node(), thread).await);
            }
            Weighing::Replays(client) => {
                let _ = client.send(lost_commit::replays(self.connector, endpoint.node()).await.unwrap_or(0));
            }
            Weighing::UnseenCascades(database, client) => {
                match lost_commit::tables_under_unseen_cascades(self.connector, endpoint.node(), &database).await {
                    Ok(tables) => drop(client.send(tables)),
                    Err(error) => tracing::warn!("The foreign keys of {database} could not be read: {error}"),
                }
            }
            Weighing::Committed(exposure, answer) => {
                let objection = lost_commit::objection(self.connector, endpoint.node(), &exposure).await;
                let _ = answer.send(objection.unwrap_or_else(Reply::done));
            }
            Weighing::Stall(stall, client) => {
                // A service needs the lease for its journal.
                if self.command.is_none()
                    && let Err(failure) = self.begin(Duration::ZERO, sink, signals).await
                {
                    tracing::info!("{failure}");
                }
                let Some(error) = self.objection_to(&stall, endpoint, sink, signals).await else {
                    self.announce(stall, sink).await;
                    let _ = client.send(Reply::done());
                    return None;
                };
                let reply = self.refuse(error, sink);
                self.record(Entry { refused: true, ..Entry::default() }).await;
                let ended =
                    if self.is_service() { Some(self.end_failed_burst(endpoint, sink, signals).await) } else { None };
                let _ = client.send(reply);
                return ended;
            }
        }
        None
    }

    /// The refusal of a stall that needs consent, and has none.
    async fn objection_to(
        &mut self,
        stall: &Stall,
        endpoint: &Endpoint,
        sink: &mut dyn Listener,
        signals: &mut Signals,
    ) -> Option<ClientError> {
        let inquiry = open_question(stall, &self.terms, &self.settings.policy)?;
        if self.ask(&inquiry, sink, signals).await.is_some() {
            return None;
        }
        let message = "This transaction needs your answer, and was rolled back.".to_owned();
        Some(refusal::unanswered_error(message, &inquiry, self.terms.next(&inquiry.questions, &endpoint.seen())))
    }

    /// Says and journals a stall, and keeps it for the command's summary.
    pub(super) async fn announce(&mut self, stall: Stall, sink: &mut dyn Listener) {
        // The log shows equal lines once, and each stall must stand in it.
        self.stalls_announced += 1;
        let text = match self.stalls_announced {
            1 => stall.to_string(),
            number => format!("{stall} This is stall {number} since the start."),
        };
        report_without_run(Event::Hint { node: None, text }, sink);
        self.command.iter_mut().for_each(|command| command.tally.note_large_commit(stall.seconds));
        self.record(Entry { stall: Some(stall), ..Entry::default() }).await;
    }
}

/// A commit is known by its main table: the statements and their values differ from start to start.
pub(super) fn subject_of_commit(table: &str) -> Subject<'static> {
    Subject::named(&[table])
}

/// The question about a stall, if the policy asks it and `terms` do not answer it.
pub(super) fn open_question(stall: &Stall, terms: &Terms, policy: &Policy) -> Option<Inquiry> {
    if stall.is_past || !(policy.confirm_large_write_set || stall.needs_consent) {
        return None;
    }
    let subject = subject_of_commit(stall.tables.first().map_or("", String::as_str));
    let question = terms.consent.require(Question::new(Risk::LargeWriteSet, &subject, stall.to_string())).err()?;
    Some(Inquiry::new(&subject.id(), "COMMIT", vec![question]))
}

/// The size of a table or a view; `None` if the node has none of that name.
pub(super) async fn size_of(connector: &Connector, node: &Node, table: &TableName) -> Option<TableSize> {
    let columns_sql = format!(
        "SELECT LOWER(column_name), column_key, {IS_UNCERTIFIED_KEY} FROM information_schema.columns \
         WHERE table_schema = ? AND table_name = ?"
    );
    let look = async |session: &mut Session| -> Result<_, ClusterError> {
        let columns = session.query_with(&columns_sql, (&table.database, &table.table)).await?;
        if columns.is_empty() {
            return Ok(None);
        }
        let (mut key, mut is_uncertified) = (Vec::new(), false);
        for column in columns.iter() {
            if column.get::<String>(1)? == "PRI" {
                key.push(column.get(0)?);
                is_uncertified |= column.get::<bool>(2)?;
            }
        }
        let seen = tables(session, Tables::Named(std::slice::from_ref(table))).await?;
        Ok(Some(seen.tables.values().next().map_or_else(TableSize::default, |facts| TableSize {
            is_table: true,
            rows: Amount::of(facts).map(|amount| amount.rows as u64),
            row: RowBytes::of([facts]),
            key,
            has_triggers: !facts.triggers.is_empty(),
            has_children: !facts.referred_by.is_empty(),
            hides_cascades: is_uncertified && !facts.refers_to.is_empty(),
            ignores_rollback: facts.engine.as_deref() != Some("InnoDB"),
        })))
    };
    connector.observe(node, look).await.unwrap_or_else(|error| {
        tracing::warn!("The size of {table} could not be read: {error}");
        Some(TableSize::default())
    })
}

/// How many rows the open transaction of a session has changed, with those of triggers and foreign keys; `None` if that is unknown.
///
/// `innodb_trx` is a copy that InnoDB renews only after 0.1 s without a reader, so a fast monitor would keep it stale.
async fn rows_changed_by(connector: &Connector, node: &Node, thread: u32) -> Option<u64> {
    let look = async |session: &mut Session| {
        let rows = session.query("SHOW ENGINE INNODB STATUS").await?;
        rows.first().map(|row| row.get::<Vec<u8>>("Status")).transpose()
    };
    let status = connector.observe(node, look).await;
    let status = status.inspect_err(|error| tracing::warn!("A transaction's rows could not be counted: {error}"));
    undo_entries(&String::from_utf8_lossy(&status.ok()??), thread)
}

fn undo_entries(status: &str, thread: u32) -> Option<u64> {
    let owner = format!(" thread id {thread},");
    let Some((head, _)) = status.split("\n---TRANSACTION ").skip(1).find_map(|one| one.split_once(&owner)) else {
        return (!status.contains("... truncated...")).then_some(0);
    };
    head.split_once("undo log entries ").map_or(Some(0), |(_, rest)| rest.split_whitespace().next()?.parse().ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_transaction_is_found_by_its_thread() {
        let status = "LATEST DETECTED DEADLOCK\nundo log entries 9\nMariaDB thread id 7, OS thread handle 1\n\
                      ---TRANSACTION 21, ACTIVE 1 sec\n2 lock struct(s), undo log entries 30001\nMariaDB thread id 12, OS thread\n\
                      ---TRANSACTION 22, ACTIVE 1 sec\n0 lock struct(s)\nMariaDB thread id 1, OS thread";
        assert_eq!([12, 1, 7].map(|thread| undo_entries(status, thread)), [Some(30001), Some(0), Some(0)]);
        assert_eq!(undo_entries(&format!("... truncated...{status}"), 7), None);
    }
}
