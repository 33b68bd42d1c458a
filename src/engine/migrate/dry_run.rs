//! `migrate --dry-run`: the tool runs against a throwaway server, and what it sends there is planned against the real cluster.

use std::collections::BTreeMap;

use super::change::read_session_and_commit;
use super::doubt;
use super::early_commit::{NO_ROLLBACK, is_chunkable};
use super::history::{CommandLine, History};
use super::question::{Question, Terms, statement_id};
use super::resent::Resent;
use super::throwaway::{ROWS, ThrowawayServer};
use super::tool_session::{ToolSession, broken_session_failure};
use crate::cluster::{Connector, Session, quote_name};
use crate::config::{Node, Settings};
use crate::ddl::{Algorithm, Loss};
use crate::endpoint::replay::{Answer, Verdict};
use crate::endpoint::{Change, Endpoint, Repetition, Reply, Request, Throwaway, Weighing, Write};
use crate::engine::planner;
use crate::failure::Failure;
use crate::migration::Text;
use crate::plan::{DATA_LOSS, Method, Plan, PlannedStatement, WRITE_STALL};
use crate::report::run::one_line;
use crate::sql::without_secrets;
use crate::text::seconds;

/// The most consecutive row changes of the same tables that are planned. More are a loop over rows, and add nothing.
const MAX_SIMILAR_ROW_CHANGES: usize = 20;

/// A statement that the tool has sent and the throwaway server has accepted.
struct Sent {
    sql: String,
    session: ToolSession,
    /// The statement's id in `--accept CODE@ID`. Row changes have none, because they never need consent.
    id: Option<String>,
    /// For a schema change: how many rows the tool had written to each table by then.
    written: BTreeMap<String, u64>,
    /// For a row change: if it runs in chunks, they commit inside the tool's transaction.
    may_commit_early: bool,
}

/// A dry run under way.
pub struct DryRun<'a> {
    connector: &'a Connector,
    settings: &'a Settings,
    terms: &'a Terms,
    server: ThrowawayServer,
    /// The skip-or-rerun questions that the real run would ask about statements of earlier attempts.
    doubts: Vec<Question>,
    sent: Vec<Sent>,
    /// How many rows the tool has written, by table in lower case.
    written: BTreeMap<String, u64>,
    /// How many row changes each set of tables has got since the last schema change.
    alike: BTreeMap<Vec<String>, usize>,
    /// How many row changes could not be planned.
    unseen: usize,
    failure: Option<Failure>,
}

/// What the real run would do.
#[derive(Debug, Default)]
pub struct Forecast {
    /// The schema changes and backfills in their order: method, time and statement.
    pub lines: Vec<String>,
    /// How many further statements change a few rows. Of a loop over rows only the first rounds are counted.
    pub small_row_changes: usize,
    /// The estimated total time, in seconds.
    pub seconds: f64,
    /// The statements that need consent, with their conditions.
    pub questions: Vec<Question>,
    /// The skip-or-rerun questions that the real run would ask about statements of earlier attempts. The dry run has skipped these.
    pub doubts: Vec<Question>,
    /// The statements that are refused whatever is accepted, each with the reason.
    pub refused: Vec<(String, String)>,
    /// Why the cluster is not ready.
    pub not_ready: Option<Failure>,
    /// What this dry run could not see, a sentence each.
    pub limits: Vec<String>,
}

impl<'a> DryRun<'a> {
    /// Starts the throwaway server and copies `databases` (all, if empty) now: during the tool's login, its driver would time out.
    pub async fn start(
        connector: &'a Connector,
        settings: &'a Settings,
        terms: &'a Terms,
        node: &Node,
        databases: &[String],
    ) -> Result<Self, Failure> {
        let mut server = ThrowawayServer::start(connector, node).await?;
        let all = async |session: &mut Session| session.query("SHOW DATABASES").await?.column();
        let mut databases = if databases.is_empty() { connector.observe(node, all).await? } else { databases.to_vec() };
        databases.retain(|name| *name != settings.journal.database);
        server.copy(connector, node, databases).await?;
        Ok(Self {
            connector,
            settings,
            terms,
            server,
            doubts: Vec::new(),
            sent: Vec::new(),
            written: BTreeMap::new(),
            alike: BTreeMap::new(),
            unseen: 0,
            failure: None,
        })
    }

    /// Where the endpoint sends its clients.
    pub fn target(&self) -> Throwaway {
        self.server.target()
    }

    /// Tells the endpoint which statements earlier attempts at the migration have completed, so that it can skip them.
    pub async fn recall(&self, command_line: &CommandLine, endpoint: &Endpoint) -> Result<(), Failure> {
        if !self.terms.forgets {
            let history = History::read(self.connector, self.settings, command_line, "").await?;
            endpoint.replay().load(history.memories);
            endpoint.replay().stranded = history.stranded;
        }
        Ok(())
    }

    /// Does what a client asks for, on the throwaway server.
    pub async fn serve(&mut self, request: Request, endpoint: &Endpoint) {
        let served = match request {
            Request::Copy(mut databases, _client) => {
                databases.retain(|name| *name != self.settings.journal.database);
                self.server.show_only(self.connector, endpoint.node(), databases).await
            }
            Request::Wrote(writes, _client) => {
                self.note_writes(&writes, false);
                Ok(())
            }
            Request::MayCommitEarly(write, _client) => {
                self.note_writes(&[write], true);
                Ok(())
            }
            Request::Overwrites(overwrite, client) => {
                // Without an answer it runs, so that the forecast has it.
                let answer = self.given_answer(doubt::overwrite_question(&overwrite)).unwrap_or(Answer::RunAgain);
                let _ = client.send(Ok(answer));
                Ok(())
            }
            Request::Repeats(repetition, client) => {
                let _ = client.send(Ok(self.decide_skip_or_rerun(&repetition, endpoint)));
                Ok(())
            }
            Request::Weigh(Weighing::Stall(_, client)) => {
                let _ = client.send(Reply::done());
                Ok(())
            }
            Request::Commits(..)
            | Request::Weigh(_)
            | Request::Announce(..)
            | Request::Failed(..)
            | Request::Lock(..)
            | Request::Inspect(_)
            | Request::Settled(..)
            | Request::Stranded(..) => Ok(()),
            Request::Change(change) => self.change(&change, endpoint).await.map(|reply| change.answer(reply)),
        };
        self.failure = self.failure.take().or(served.err());
    }

    /// Decides by `--accept` whether a repeated statement is rerun. Without an answer it is skipped, and the question is reported.
    fn decide_skip_or_rerun(&mut self, repetition: &Repetition, endpoint: &Endpoint) -> Answer {
        let answer = self.given_answer(doubt::question(repetition, endpoint)).unwrap_or(Answer::PassOver);
        endpoint.replay().apply_answer(&repetition.database, repetition.place, repetition.doubt, answer);
        answer
    }

    /// The answer that `--accept` gives. Without one, the question is reported.
    fn given_answer(&mut self, question: Question) -> Option<Answer> {
        let given = self.terms.answer_to(&question);
        self.doubts.extend(given.is_none().then_some(question));
        given
    }

    fn note_writes(&mut self, writes: &[Write], may_commit_early: bool) {
        for write in writes {
            write.tables.iter().for_each(|table| *self.written.entry(table.clone()).or_default() += write.rows);
            let alike = self.alike.entry(write.tables.clone()).or_default();
            *alike += 1;
            if *alike > MAX_SIMILAR_ROW_CHANGES {
                continue;
            }
            let Some(sql) = write.sql.clone() else {
                self.unseen += 1;
                continue;
            };
            let mut session = self.sent.last().map(|last| last.session.clone()).unwrap_or_default();
            session.database = Some(write.database.clone()).filter(|name| !name.is_empty());
            self.sent.push(Sent { sql, session, id: None, written: BTreeMap::new(), may_commit_early });
        }
    }

    async fn change(&mut self, change: &Change, endpoint: &Endpoint) -> Result<Reply, Failure> {
        let session = match read_session_and_commit(change).await? {
            Ok(session) => session,
            Err(refused) => return Ok(refused),
        };
        self.note_writes(&change.writes, false);
        let (sql, home) = (change.sql.as_str(), session.default_database());
        // Look up only DDL among the statements of earlier attempts: the endpoint has already done so for row changes.
        let resent = (!change.of_rows).then(|| Resent::of(home, sql, change.dialect, endpoint));
        let known = resent.as_ref().filter(|resent| resent.verdict != Verdict::New);
        let pass_over = |resent: &Resent<'_>| {
            resent.note_skipped();
            Ok(Reply::done())
        };
        if let Some(resent) = known.filter(|resent| matches!(resent.verdict, Verdict::Done(_))) {
            return pass_over(resent);
        }
        let mut backend = change.backend.lock().await;
        let reply = backend.ask(sql).await.map_err(broken_session_failure)?;
        let reply = backend.retry_if_parent_missing(sql, reply).await.map_err(broken_session_failure)?;
        if reply.error.is_some() {
            return known.map_or(Ok(reply), pass_over);
        }
        if let Some(resent) = &resent {
            if resent
                .doubtful_repetition()
                .is_some_and(|repetition| self.decide_skip_or_rerun(&repetition, endpoint) == Answer::PassOver)
            {
                return pass_over(resent);
            }
            resent.note_run(false);
        }
        let id = (!change.of_rows).then(|| statement_id(home, sql, change.dialect));
        let may_commit_early = change.of_rows && change.expects_rollback;
        self.sent.push(Sent { sql: sql.to_owned(), session, id, written: self.written.clone(), may_commit_early });
        self.alike.clear();
        Ok(reply.marked_recorded())
    }

    /// Takes the throwaway server down, and plans what the tool has sent.
    ///
    /// # Errors
    /// When the copy has failed, or too little of the cluster can be seen.
    pub async fn end(self) -> Result<Forecast, Failure> {
        let Self { connector, settings, terms, server, doubts, sent, unseen, failure, .. } = self;
        failure.map_or(Ok(()), Err)?;
        let mut forecast =
            Forecast { doubts, limits: forecast_caveats(&server.missing, unseen), ..Forecast::default() };
        drop(server);
        if sent.is_empty() {
            return Ok(forecast);
        }
        let (accepted, wanted) = (terms.for_all().map(ToOwned::to_owned).collect(), terms.wanted);
        let request = planner::Request { accepted, wanted, ..planner::Request::new(texts(&sent), None) };
        let planned = planner::plan(connector, settings, &request).await?;
        let plan = planned.plan.shown();
        for (number, sent) in sent.iter().enumerate() {
            let name = text_name(number);
            let statements: Vec<&PlannedStatement> =
                plan.statements.iter().filter(|one| one.source.file == name && !one.idle).collect();
            forecast.add(sent, &plan, &statements, &planned.losses_alone, terms);
        }
        forecast.not_ready = planner::failure(&planned.findings);
        Ok(forecast)
    }
}

fn text_name(number: usize) -> String {
    format!("statement {}", number + 1)
}

/// One planner input for each statement, preceded by the USE and SETs that changed since the previous one.
fn texts(sent: &[Sent]) -> Vec<Text> {
    let first = ToolSession::default();
    let before = std::iter::once(&first).chain(sent.iter().map(|sent| &sent.session));
    let text = |(number, (sent, before)): (usize, (&Sent, &ToolSession))| {
        let home = sent.session.database.as_ref().filter(|_| sent.session.database != before.database);
        let home = home.map_or_else(String::new, |name| format!("USE {}; ", quote_name(name)));
        Text::new(text_name(number), format!("{home}{}{}", sent.session.settings_after(before), sent.sql))
    };
    sent.iter().zip(before).enumerate().map(text).collect()
}

impl Forecast {
    /// Adds one statement of the tool to the forecast. `statements` are the planned statements that implement it.
    fn add(
        &mut self,
        sent: &Sent,
        plan: &Plan,
        statements: &[&PlannedStatement],
        losses: &BTreeMap<usize, Vec<Loss>>,
        terms: &Terms,
    ) {
        let time: f64 = statements.iter().filter_map(|one| one.estimate.total_seconds).sum();
        self.seconds += time;
        let shown = one_line(&without_secrets(&sent.sql));
        let mut methods: Vec<&str> = statements.iter().map(|one| one.method().label()).collect();
        methods.dedup();
        let Some(id) = &sent.id else {
            // A row change is never refused or asked about: the endpoint lets it pass. Small ones that delete nothing are counted.
            let is_large = |one: &&PlannedStatement| one.rows().is_some_and(|rows| rows.large);
            let deletes = statements.iter().find_map(|one| one.deletes.as_ref());
            if deletes.is_some() || statements.iter().any(is_large) {
                let commits_early =
                    sent.may_commit_early && statements.iter().any(|one| is_large(one) && is_chunkable(one));
                let notes =
                    deletes.map(ToString::to_string).into_iter().chain(commits_early.then(|| NO_ROLLBACK.to_owned()));
                let note: String = notes.map(|note| format!("\n{:21}{note}", "")).collect();
                self.lines.push(format!("{:<11} {:>7}  {shown}{note}", Method::Rows.name(), seconds(time)));
            } else {
                self.small_row_changes += 1;
            }
            return;
        };
        let mut method = methods.join("+");
        match Question::of(id, &sent.sql, plan, statements.iter().copied()) {
            Some(mut question) => {
                // The real run plans each statement alone, so it also asks about data loss in tables that this migration created.
                let of_own = statements.iter().filter(|one| one.destroys.is_empty() && one.keeps.is_empty());
                for loss in
                    of_own.filter_map(|one| losses.get(&one.index)).flatten().filter(|_| !plan.accepts(DATA_LOSS))
                {
                    question.add(DATA_LOSS, loss.to_string());
                }
                for rows in statements.iter().filter_map(|one| rows_missed_by_estimate(one, &sent.written)) {
                    let text = format!(
                        "The tool writes {rows} rows to the table before, which the plan has not weighed. If no method fits the policy \
                         then, all writes of the cluster wait for this statement."
                    );
                    question.add(WRITE_STALL, text);
                }
                method = method.replace(Method::Refuse.name(), "IF ACCEPTED");
                question.conditions.retain(|(code, _)| !terms.for_one(id).any(|answered| answered == code));
                self.questions.extend(Some(question).filter(|question| !question.conditions.is_empty()));
            }
            None => {
                let why = statements.iter().filter(|one| one.method() == Method::Refuse).map(|one| one.why());
                self.refused.push((shown.clone(), why.collect::<Vec<_>>().join(" ")));
            }
        }
        self.lines.push(format!("{method:<11} {:>7}  {shown}", seconds(time)));
    }
}

/// The number of rows that the tool wrote to the statement's table, if the plan chose TOI assuming far fewer.
fn rows_missed_by_estimate(statement: &PlannedStatement, written: &BTreeMap<String, u64>) -> Option<u64> {
    /// Fewer rows add little to what any statement takes.
    const MIN_SIGNIFICANT_ROWS: u64 = 1_000;
    let rows = *written.get(&statement.table()?.table.to_lowercase())?;
    let works_on_rows = statement.method() == Method::Toi && statement.algorithm > Some(Algorithm::Instant);
    (works_on_rows && rows >= MIN_SIGNIFICANT_ROWS && statement.estimate.rows.unwrap_or(0) < rows / 2).then_some(rows)
}

fn forecast_caveats(missing: &[String], unseen: usize) -> Vec<String> {
    let mut limits = vec![
        format!(
            "Only the first {ROWS} rows of each table were copied. The tool may send other statements on all rows."
        ),
        "The tool had every privilege, and the server was the one installed on this machine.".to_owned(),
    ];
    if unseen > 0 {
        limits.push(format!("Row changes of procedures, and those with values that no literal can stand for, were not planned: {unseen}."));
    }
    if !missing.is_empty() {
        limits.push(format!("These could not be copied: {}.", missing.join(", ")));
    }
    limits
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::tests::plan;

    #[test]
    fn many_written_rows_count_where_toi_would_work_on_them() {
        for (clause, rows, counts) in [("FORCE", 5_000, true), ("FORCE", 500, false), ("ADD a INT", 5_000, false)] {
            let plan = plan(&format!("CREATE TABLE n (id INT PRIMARY KEY); ALTER TABLE n {clause}"));
            let written = BTreeMap::from([("n".to_owned(), rows)]);
            assert_eq!(rows_missed_by_estimate(&plan.statements[1], &written), counts.then_some(rows), "{clause}");
        }
    }
}
