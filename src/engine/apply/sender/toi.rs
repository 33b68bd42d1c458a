//! Sends one statement in TOI. [`Sender::deliver`] has the order of the safeguards.

use std::collections::BTreeSet;

use futures_util::future::LocalBoxFuture;
use tokio::time::Instant;

use super::quiet::Moment;
use super::quiet::search::Search;
use super::toi_session::{ToiSession, Via};
use super::toi_statement::ToiStatement;
use super::{Sender, discard};
use crate::cluster::ClusterError;
use crate::consent::{Question, Risk, Subject, advice};
use crate::engine::apply::nodes::Nodes;
use crate::engine::apply::safeguard::send_error::SendError;
use crate::engine::apply::safeguard::speller::{NotDone, Ordered, Request};
use crate::engine::apply::safeguard::write_hold::WriteHold;
use crate::event::Event;
use crate::ordering::{DdlFootprint, Form};
use crate::plan::BATCH_CHECK_INTERVAL;
use crate::run::{Fault, FaultKind};
use crate::sql::{SessionSetup, TableName, without_secrets};

impl Sender<'_, '_> {
    /// Sends a statement, waits until all nodes have applied it, and drops the large tables that it has renamed away. In a
    /// series the last two may come later. No other function sends DDL in TOI.
    pub(crate) fn in_toi<'f>(
        &'f mut self,
        statement: &'f ToiStatement<'f>,
    ) -> LocalBoxFuture<'f, Result<(), SendError>> {
        Box::pin(async move {
            let mut sent = self.deliver(statement, true).await;
            // An answer waives only a hold that has failed.
            if let Err(SendError::NotSent(ClusterError::WouldHang(why))) = sent {
                sent = match self.require_for_statement(statement.number, Risk::ClusterHang, why) {
                    Ok(()) => Box::pin(self.deliver(statement, false)).await,
                    Err(unanswered) => Err(unanswered),
                };
            }
            self.finish().await;
            // A statement from a certain node may itself be a part of this clean-up.
            if !matches!(statement.via, Via::Node(..)) {
                // The end of the run repeats this, and reports an error.
                let _ = self.drop_discarded().await;
            }
            sent
        })
    }

    /// `holds_writes`: a statement without a safe spelling is sent only while the writes to its connected tables are held.
    async fn deliver(&mut self, statement: &ToiStatement<'_>, holds_writes: bool) -> Result<(), SendError> {
        let request = statement.request;
        self.nodes().end_step().await?;
        let mut ordered = self.spell(statement).await?;
        let enter = SessionSetup::in_database(request.source.and_then(|source| source.database.as_deref()));
        let (mut ways, mut announced) = (statement.via.sessions_to_try(&ordered, &enter).into_iter(), None);
        let mut why_not = "It takes several statements, and the client's privileges for them are unknown.".to_owned();
        loop {
            let via = match ways.next() {
                Some(via) => via,
                None if statement.must_rename => return Err(write_stall_refusal(statement, &why_not)),
                None => {
                    ordered = self.nodes().speller.fall_back_to_written(ordered, &why_not);
                    statement.via.clone()
                }
            };
            if !holds_writes {
                ordered.exposed.tables.clear();
            }
            if let Via::Client(client) = &via
                && let Some(why) = client.get_ready(&ordered).await?
            {
                why_not = why;
                continue;
            }
            let (speller, observer) = self.nodes().speller().await?;
            let (locked, footprint) = speller.tables_and_footprint(observer, request, &ordered).await?;
            // A quiet moment's lock for writing would keep the hold from its table.
            let is_held = |table: &TableName| ordered.exposed.tables.contains(table);
            let skips_moment = footprint.as_ref().is_some_and(|it| it.write_locked_tables().any(is_held));
            let footprint = if skips_moment { None } else { footprint };

            self.outwait_blockers(&locked).await?;
            if !locked.is_empty() {
                self.protect_procedures().await?;
            }
            let is_checked = matches!(via, Via::Batch(_))
                && self.nodes().sender.replication_checked.is_some_and(|at| at.elapsed() < BATCH_CHECK_INTERVAL);
            if (!locked.is_empty() || !request.is_own) && !is_checked {
                Box::pin(self.nodes().stop_replication(None)).await?;
                self.nodes().sender.replication_checked = Some(Instant::now());
            }
            self.pause_purge().await;
            let Nodes { connector, all, .. } = self.nodes();
            let mut hold = Box::pin(WriteHold::open(connector, all, ordered.exposed.clone())).await?;
            let (session, mut moment) =
                self.open_session_and_lock(statement.number, &via, &locked, footprint.as_ref()).await?;
            let checked = match Box::pin(hold.lock()).await {
                Ok(()) => self.last_checks(statement, moment.as_mut()).await,
                Err(error) => Err(error.into()),
            };
            if let Err(objection) = checked {
                hold.close().await;
                moment.unwrap_or_default().close().await;
                self.put_back(session).await;
                return Err(objection);
            }

            let sql = without_secrets(&ordered.sql()).into_owned();
            if statement.is_decisive && announced.replace(sql.clone()).as_ref() != Some(&sql) {
                self.report(Event::ToiSent { node: session.node().to_owned(), statement: statement.number, sql });
            }
            let (started, aborts_clients) = (Instant::now(), moment.is_none() || skips_moment);
            let answered =
                moment.unwrap_or_default().hold_locks_during(self.execute(statement.number, session, &ordered));
            let outcome = match Box::pin(hold.during(Box::pin(answered))).await {
                Ok(()) => Ok(()),
                Err(NotDone::Failed(error)) => Err(error),
                Err(NotDone::WrongSession(why)) => {
                    why_not = why;
                    continue;
                }
            };
            self.nodes().note_sent(request, &ordered, outcome.is_ok(), aborts_clients);
            if let (Via::Client(client), false, Some(cx)) =
                (&statement.via, matches!(via, Via::Client(_)), self.run_context())
            {
                let rows = cx.session.open.as_ref().map_or(0, |open| open.row_count.unsigned_abs());
                client.keep_reply_for_client(&ordered, &outcome, rows).await;
            }
            return self.conclude(statement, started, outcome).await;
        }
    }

    /// The form of the statement that cannot hang the cluster, and deletes no large file.
    async fn spell(&mut self, statement: &ToiStatement<'_>) -> Result<Ordered, SendError> {
        let replicas = self.run_context().map(|cx| cx.pacer.named_replicas().to_vec()).unwrap_or_default();
        let (nodes, request) = (self.nodes(), statement.request);
        if statement.must_rename {
            let ordered = discard::rename_away(nodes, request).await?;
            return ordered
                .ok_or_else(|| write_stall_refusal(statement, "The table or the account does not allow it."));
        }
        if let Some(ordered) = discard::rename_away_if_large(nodes, request).await? {
            return Ok(ordered);
        }
        let (speller, observer) = nodes.speller().await?;
        let ordered = speller.spell_safely(observer, request).await?;
        Ok(Box::pin(discard::avoid_swap_for_replicas(nodes, &replicas, request, ordered)).await?)
    }

    pub(super) async fn pause_purge(&mut self) {
        let Nodes { sender, connector, all, .. } = self.nodes();
        Box::pin(sender.purge.begin(connector, all)).await;
    }

    /// Opens the statement's session under the lease, and keeps clients off its tables. Without a moment it aborts them,
    /// unless some are streaming: then the search goes on.
    async fn open_session_and_lock(
        &mut self,
        number: usize,
        via: &Via<'_>,
        locked: &BTreeSet<TableName>,
        footprint: Option<&DdlFootprint>,
    ) -> Result<(ToiSession, Option<Moment>), SendError> {
        let mut sparing = None;
        loop {
            // No login may lengthen the time for which clients wait.
            let mut session = self.open(via).await?;
            let searched = match footprint {
                Some(footprint) => self.quiet_moment(footprint, &mut session, sparing.is_some()).await,
                None if locked.is_empty() => Ok(Search::Found(Moment::default())),
                None => Ok(Search::Missed(None)),
            };
            let why = match searched {
                Ok(Search::Found(moment)) => return Ok((session, Some(moment))),
                Ok(Search::Missed(why)) => why,
                Err(error) => {
                    self.put_back(session).await;
                    return Err(error);
                }
            };
            // A backup or LOCK TABLES may have begun during the search.
            let session = if self.nodes().sender.is_clear(locked) {
                session
            } else {
                self.put_back(session).await;
                self.outwait_blockers(locked).await?;
                self.open(via).await?
            };
            let must_spare = self.nodes().must_spare_clients().await;
            if matches!(must_spare, Ok(false)) {
                if let Some(why) = why {
                    self.hint(format!(
                        "Statement {number} has no quiet moment, so open transactions on its tables get error 1213. {why}"
                    ));
                }
                return Ok((session, footprint.is_none().then(Moment::default)));
            }
            self.put_back(session).await;
            must_spare?;
            self.await_next_search(&mut sparing).await?;
            self.outwait_blockers(locked).await?;
            self.pause_purge().await;
        }
    }

    async fn last_checks(
        &mut self,
        statement: &ToiStatement<'_>,
        moment: Option<&mut Moment>,
    ) -> Result<(), SendError> {
        if !statement.request.is_own {
            Box::pin(self.check_still_empty(statement.number, moment)).await?;
        }
        if let Some(check) = statement.last_check {
            check.verify(self.nodes()).await?;
        }
        // The statement's session expires sooner than a fence that is renewed here.
        if statement.is_decisive
            && let Some(cx) = self.run_context()
            && let Err(lapsed) = cx.watcher.fence.check().await
        {
            cx.hint(format!("{lapsed} Statement {} is prepared again.", statement.number));
            return Err(SendError::Cancelled);
        }
        self.nodes().mode.check_stop()
    }

    async fn conclude(
        &mut self,
        statement: &ToiStatement<'_>,
        started: Instant,
        outcome: Result<(), ClusterError>,
    ) -> Result<(), SendError> {
        let is_batched = matches!(statement.via, Via::Batch(_));
        if statement.is_decisive && !is_batched {
            self.nodes().mode.pass_point_of_no_return();
        }
        let state = &mut self.nodes().sender;
        state.unsettled = Some((statement.number, started.elapsed()));
        if !is_batched && !state.is_hurried() {
            self.untie_migration_session().await;
            self.wait_until_applied().await;
        }
        let longest = &mut self.nodes().sender.longest_stall;
        *longest = (started.elapsed(), statement.number).max(*longest);
        let seconds = started.elapsed().as_secs_f64();
        if let Some(cx) = self.run_context() {
            cx.timings.seconds.toi += seconds;
        }
        if statement.is_decisive {
            let error = outcome.as_ref().err().map(ToString::to_string);
            self.report(Event::ToiFinished { statement: statement.number, seconds, error });
        }
        outcome.map_err(SendError::Failed)
    }
}

impl Nodes {
    fn note_sent(&mut self, request: Request<'_>, ordered: &Ordered, has_succeeded: bool, has_aborted_clients: bool) {
        for table in self.speller.update_graph(request, has_succeeded) {
            self.reloads.outdate(&table);
            // The clients that have waited open the table at once, and the next statement may abort them at that.
            if has_aborted_clients && !table.is_helper() {
                self.reloads.add(table, 0..self.all.len());
            }
        }
        self.may_await_drop |= !has_succeeded && matches!(ordered.form(), Some(Form::Steps { .. }));
        if has_aborted_clients {
            self.sender.aborted_at = Some(Instant::now());
        }
    }
}

fn write_stall_refusal(statement: &ToiStatement<'_>, why: &str) -> SendError {
    let subject = statement.request.source.map_or(Subject::CLUSTER, |source| source.subject());
    let text = format!(
        "Statement {} was not sent: its table cannot be renamed away and dropped node by node. {why} To let all writes wait \
         for it, apply it with `--method toi {}`.",
        statement.number,
        advice::option([&Question::new(Risk::WriteStall, &subject, "")])
    );
    SendError::Refused(Fault::new(FaultKind::Refused, text))
}
