//! TOI: a statement for all nodes at once. The other methods send their own statements for all nodes through here too.

use std::time::Duration;

use futures_util::future::LocalBoxFuture;
use tokio::time::{Instant, sleep};

use crate::cluster::{ClusterError, Session};
use crate::engine::apply::context::{Context, failed};
use crate::engine::apply::sender::blockers::wait_until_clear;
use crate::engine::apply::sender::discard;
use crate::engine::apply::sender::quiet::Moment;
use crate::engine::apply::sender::speller::{NotDone, Ordered, Request};
use crate::engine::apply::session::connection::{MigrationSession, NOT_KEPT};
use crate::engine::apply::step::triggers;
use crate::engine::apply::tool_request::ClientSession;
use crate::engine::runtime::node_state::{changes_or, provider};
use crate::event::Event;
use crate::ordering::Form;
use crate::plan::{PlannedStatement, Route, WRITE_STALL};
use crate::run::{Answer, Direction, Fault, FaultKind};
use crate::server_error;
use crate::sql::{SessionSetup, without_secrets};

const PROGRESS: Duration = Duration::from_millis(500);
/// The longest interval for polling whether a node has finished the statement. The first polls come sooner.
const COMMITTED: Duration = Duration::from_millis(10);
/// How long the statement may wait for a lock on the node that it is sent to, before it is replicated. In seconds.
const LOCK_WAIT_SECONDS: u64 = 5;
/// How long the node that has the statement may be out of service before its answer is no longer waited for. A node
/// that was voted out can hold its clients' statements for ever (seen on 10.11.19: "Waiting for certification").
const OUT_OF_SERVICE: Duration = Duration::from_secs(30);

/// Saves the timeouts of the migration's session, which a TOI statement overrides. `OWN_LIMITS` restores them.
const SAVE_LIMITS: &str =
    "SET @galera_schema_lock_wait = @@lock_wait_timeout, @galera_schema_time = @@max_statement_time";
const OWN_LIMITS: &str =
    "SET SESSION lock_wait_timeout = @galera_schema_lock_wait, max_statement_time = @galera_schema_time";

/// ER_ALTER_OPERATION_NOT_SUPPORTED and the same with a reason: the server would need a more expensive ALGORITHM than the one
/// that was asked for.
const TOO_EXPENSIVE: [u16; 2] =
    [server_error::ALTER_OPERATION_NOT_SUPPORTED, server_error::ALTER_OPERATION_NOT_SUPPORTED_REASON];

/// The fault for a rollback that would rewrite rows. It is not sent in TOI, where it would stall all writes.
fn too_expensive(statement: usize, sql: &str, why: &str) -> Fault {
    Fault::new(
        FaultKind::Refused,
        format!(
            "Statement {statement} was not undone: its inverse changes the rows of the table, all writes of the \
             cluster would wait meanwhile, and it cannot be stopped. The inverse is: {sql} ({why})"
        ),
    )
}

/// Sends the statement, or its inverse, from the writer.
pub(crate) async fn run(cx: &mut Context<'_>, direction: Direction) -> Answer {
    let Some((statement, sql, before)) = cx.text(0, direction) else {
        return Answer::Failed(failed(NOT_KEPT));
    };
    if let Some(planned) = cx.statement(0)
        && planned.effect.kind.is_of_trigger()
        && let Some(answer) =
            triggers::on_each_node(cx, statement, &sql, &before, planned.source.database.as_deref()).await
    {
        return answer;
    }
    let request = Request { is_own: false, ..in_migration(cx, &sql) };
    if direction == Direction::Forward {
        let via = cx.request.client.clone().map_or(Via::Migration, Via::Client);
        return deliver(cx, statement, request, via, true).await;
    }
    let back = cx.statement(0).and_then(|statement| statement.rollback.as_ref());
    let Some(cheap) = back.and_then(|way| way.cheap(cx.plan.dialect())) else {
        return Answer::Failed(too_expensive(statement, &sql, "it copies rows"));
    };
    cx.hint(format!("Undoing statement {statement} on all nodes at once."));
    match send(cx, statement, cheap, &before).await {
        Answer::Failed(fault) if fault.error.as_ref().is_some_and(|(code, _)| TOO_EXPENSIVE.contains(code)) => {
            Answer::Failed(too_expensive(statement, &sql, &fault.text))
        }
        answer => answer,
    }
}

/// Sends a statement of a batch, and does not wait for the other nodes. The session stays set up from one statement to the next,
/// unless the migration has a SET or a USE between them.
pub(super) async fn send_in_batch(cx: &mut Context<'_>, statement: &PlannedStatement, is_first: bool) -> Answer {
    let request = Request::of_migration(&statement.execute, &statement.source);
    let via = if is_first { Via::Migration } else { Via::Batch(statement) };
    let (started, outcome) = match execute(cx, statement.index, request, via, true).await {
        Ok(executed) => executed,
        Err(answer) => return answer,
    };
    if let Some(open) = &mut cx.session.open {
        // No statement of a batch drops the default database.
        open.database.clone_from(&statement.source.database);
    }
    triggers::ended_everywhere(cx, statement.index, started, outcome, true)
}

/// Sends SQL in TOI, and waits until every node has finished it.
pub(crate) async fn send(cx: &mut Context<'_>, statement: usize, sql: String, before: &SessionSetup) -> Answer {
    deliver(cx, statement, in_migration(cx, &sql), Via::Run(before), true).await
}

/// Like [`send`] but without events, for a statement that only prepares or cleans up.
pub(crate) async fn send_quietly(cx: &mut Context<'_>, statement: usize, sql: String, before: &SessionSetup) -> Answer {
    deliver(cx, statement, in_migration(cx, &sql), Via::Run(before), false).await
}

/// This program's own SQL, which may quote the statement of the pass.
fn in_migration<'r, 'p: 'r>(cx: &Context<'p>, sql: &'r str) -> Request<'r> {
    Request { source: cx.statement(0).map(|statement| &statement.source), ..Request::own(sql) }
}

/// Which session is to send a statement.
#[derive(Clone)]
enum Via<'a> {
    /// A new one, with this setup.
    Run(&'a SessionSetup),
    Migration,
    /// The migration's, for a later statement of a batch.
    Batch(&'a PlannedStatement),
    Client(ClientSession),
}

/// The session through which a TOI statement is sent.
enum Sender {
    /// A session that the run opens for one statement of its own, and closes afterwards.
    Run(Session),
    /// The connection that holds the migration's settings and user variables from one statement to the next.
    Migration(MigrationSession),
    /// The session of the migration tool that sent the statement to `schema migrate`.
    Client(ClientSession),
}

impl Sender {
    async fn open(cx: &mut Context<'_>, via: &Via<'_>) -> Result<Self, ClusterError> {
        match via {
            Via::Run(before) => session(cx, before).await.map(Self::Run),
            Via::Migration => of_migration(cx).await,
            Via::Batch(statement) => {
                let is_set_up = |open: &mut MigrationSession| {
                    let follows = open.done + 1 == statement.index && statement.source.steps.is_empty();
                    follows && open.database == statement.source.database
                };
                match cx.session.open.take_if(is_set_up) {
                    Some(open) => Ok(Self::Migration(MigrationSession { done: statement.index, ..open })),
                    None => of_migration(cx).await,
                }
            }
            Via::Client(client) => Ok(Self::Client(client.clone())),
        }
    }

    fn node(&self) -> &str {
        match self {
            Self::Run(session) | Self::Migration(MigrationSession { session, .. }) => session.node(),
            Self::Client(client) => client.node(),
        }
    }

    /// Executes the statement. Also returns the migration's session for reuse, if that was the sender.
    async fn execute(self, ordered: &Ordered) -> (Result<(), NotDone>, Option<MigrationSession>) {
        match self {
            Self::Run(mut session) => {
                let outcome = ordered.send(&mut session).await.map(drop);
                session.close().await;
                (outcome.map_err(|error| ordered.failure(error)), None)
            }
            Self::Migration(mut open) => {
                let outcome = open.send(ordered).await;
                if let Err(NotDone::Failed(_)) = outcome {
                    open.session.close().await;
                    return (outcome, None);
                }
                open.forget_database();
                open.owes = Some(OWN_LIMITS);
                (outcome, Some(open))
            }
            Self::Client(client) => (client.execute(ordered).await, None),
        }
    }
}

/// The session of the migration, ready for the statement of the pass.
async fn of_migration(cx: &mut Context<'_>) -> Result<Sender, ClusterError> {
    let statement = cx.statement(0);
    let mut open =
        MigrationSession::take_for(cx, statement, &[SAVE_LIMITS, &reaches_all_query(SessionSetup::NONE)]).await?;
    if let Some(statement) = statement {
        open.reach(cx, statement).await?;
    }
    open.session.query(SAVE_LIMITS).await?;
    reaches_all(&mut open.session, SessionSetup::NONE).await?;
    Ok(Sender::Migration(open))
}

/// Executes a TOI statement and waits for all nodes. `reported` says whether start and finish events are emitted.
fn deliver<'a>(
    cx: &'a mut Context<'_>,
    statement: usize,
    request: Request<'a>,
    via: Via<'a>,
    reported: bool,
) -> LocalBoxFuture<'a, Answer> {
    Box::pin(async move {
        let (started, outcome) = match execute(cx, statement, request, via, reported).await {
            Ok(executed) => executed,
            Err(answer) => return answer,
        };
        // Nodes can be compared only once all have applied the statement. If that wait fails, the statement's result still counts.
        if let Err(why) = wait_for_all_nodes(cx, statement, started.elapsed()).await {
            cx.hint(format!("It is unknown whether every node has finished statement {statement}: {why}"));
        }
        let answer = triggers::ended_everywhere(cx, statement, started, outcome, reported);
        // The end of the run repeats this, and reports an error.
        let dropping = Box::pin(discard::drop_on_each_node(&mut cx.nodes, cx.gtids));
        let _ = cx.run.reporter.during("The nodes delete a table's files, one after the other", dropping).await;
        answer
    })
}

/// Executes a TOI statement, and returns when it was sent and what its node has answered. `Err` means that there is no such answer.
async fn execute(
    cx: &mut Context<'_>,
    statement: usize,
    request: Request<'_>,
    via: Via<'_>,
    reported: bool,
) -> Result<(Instant, Result<(), ClusterError>), Answer> {
    let not_sent = |error: ClusterError| match error {
        // Before a statement of its own, the run may have made something that it must remove.
        ClusterError::WouldHang(text) if !request.is_own => Answer::Failed(Fault::new(FaultKind::Refused, text)),
        error => Answer::Failed(error.into()),
    };
    cx.nodes.end_step().await.map_err(not_sent)?;
    // The plan has allowed such a statement in TOI only because it deletes no file there.
    let must_rename = !request.is_own && cx.plan.statement(statement).is_some_and(PlannedStatement::drops_node_by_node);
    let renaming = match via {
        _ if must_rename => discard::rename_away(&mut cx.nodes, request).await,
        // A batch has only tiny tables.
        Via::Batch(_) => Ok(None),
        _ => discard::if_large(&mut cx.nodes, request).await,
    };
    let mut ordered = match renaming.map_err(not_sent)? {
        Some(ordered) => ordered,
        None if must_rename => return Err(would_stall(statement, "The table or the account does not allow it.")),
        None => {
            let (speller, observer) = cx.nodes.speller().await.map_err(not_sent)?;
            let ordered = speller.order(observer, request).await.map_err(not_sent)?;
            let sparing = discard::sparing_replicas(&mut cx.nodes, cx.pacer.named_replicas(), request, ordered);
            Box::pin(sparing).await.map_err(not_sent)?
        }
    };
    let enter = SessionSetup::in_database(request.source.and_then(|source| source.database.as_deref()));
    let mut senders = senders_of(&ordered, &via, &enter).into_iter();
    let mut announced = None;
    let mut why_not = "It takes several statements, and the client's privileges for them are unknown.".to_owned();
    loop {
        let sender = match senders.next() {
            Some(sender) => sender,
            None if must_rename => return Err(would_stall(statement, &why_not)),
            None => {
                let (speller, observer) = cx.nodes.speller().await.map_err(not_sent)?;
                ordered = speller.as_written(observer, ordered, &why_not).await.map_err(not_sent)?;
                via.clone()
            }
        };
        if let Via::Client(client) = &sender
            && let Some(why) = client.get_ready(&ordered).await.map_err(not_sent)?
        {
            why_not = why;
            continue;
        }
        let (sender, moment) = Box::pin(in_a_quiet_moment(cx, statement, request, &ordered, &sender)).await?;
        let sql = without_secrets(&ordered.sql()).into_owned();
        if reported && announced.replace(sql.clone()).as_ref() != Some(&sql) {
            cx.report(Event::ToiSent { node: sender.node().to_owned(), statement, sql });
        }
        let (started, is_delegated) = (Instant::now(), !matches!(sender, Sender::Client(_)));
        let watched = Box::pin(moment.spend(watch(cx, statement, sender, ordered.clone()))).await;
        let outcome = match watched.inspect_err(|_| cx.nodes.speller.forget())? {
            Ok(()) => Ok(()),
            Err(NotDone::Failed(error)) => Err(error),
            Err(NotDone::WrongSession(why)) => {
                why_not = why;
                continue;
            }
        };
        cx.nodes.speller.follow(request, outcome.is_ok());
        cx.nodes.may_await_drop |= outcome.is_err() && matches!(ordered.form(), Some(Form::Steps { .. }));
        if let Via::Client(client) = &via
            && is_delegated
        {
            let rows = cx.session.open.as_ref().map_or(0, |open| open.row_count.unsigned_abs());
            client.pass_on(&ordered, &outcome, rows).await;
        }
        return Ok((started, outcome));
    }
}

/// Opens the statement's session, and keeps clients off its tables if that can be done.
async fn in_a_quiet_moment(
    cx: &mut Context<'_>,
    statement: usize,
    request: Request<'_>,
    ordered: &Ordered,
    via: &Via<'_>,
) -> Result<(Sender, Moment), Answer> {
    let not_sent = |error: ClusterError| Answer::Failed(error.into());
    let mut sender = Sender::open(cx, via).await.map_err(not_sent)?;
    // Writes are being rejected, and each moment of a search would add to them.
    if cx.watcher.fence.is_up() {
        return Ok((sender, Moment::default()));
    }
    let tied = if let Sender::Run(session) = &mut sender { Some(session) } else { None };
    let why = match cx.nodes.quiet_moment(request, ordered, tied).await {
        Ok(moment) => return Ok((sender, moment)),
        Err(why) => why,
    };
    cx.hint(format!(
        "Statement {statement} has no quiet moment, so open transactions on its tables get error 1213. {why}"
    ));
    // A backup or LOCK TABLES may have begun during the search.
    match wait_until_clear(cx).await {
        Answer::Failed(fault) if request.is_own => {
            return Err(Answer::Failed(Fault { kind: FaultKind::Failed, ..fault }));
        }
        Answer::Done => {}
        other => return Err(other),
    }
    if let Sender::Run(expired) = sender {
        expired.close().await;
        sender = Sender::open(cx, via).await.map_err(not_sent)?;
    }
    Ok((sender, Moment::default()))
}

fn would_stall(statement: usize, why: &str) -> Answer {
    let text = format!(
        "Statement {statement} was not sent: its table cannot be renamed away and dropped node by node. {why} To let \
         all writes wait for it, apply it with `--method toi --accept {WRITE_STALL}`."
    );
    Answer::Failed(Fault::new(FaultKind::Refused, text))
}

/// The sessions that may send a statement, in the order in which they are tried. `enter` is its USE.
fn senders_of<'a>(ordered: &Ordered, via: &Via<'a>, enter: &'a SessionSetup) -> Vec<Via<'a>> {
    match (ordered.form(), via) {
        (Some(Form::Steps { .. }), Via::Client(client)) if !client.is_entitled => Vec::new(),
        (Some(Form::Steps { .. }), Via::Migration | Via::Batch(_) | Via::Client(_)) => vec![Via::Run(enter)],
        // A client seldom has the privileges to name other tables.
        (Some(Form::Statement(_)), Via::Client(client)) if client.is_entitled => vec![via.clone(), Via::Migration],
        _ => vec![via.clone()],
    }
}

/// Executes a statement, and reports its progress. `Err` means that its node gives no answer.
async fn watch(
    cx: &mut Context<'_>,
    statement: usize,
    sender: Sender,
    ordered: Ordered,
) -> Result<Result<(), NotDone>, Answer> {
    // A tool's session does not write to the log by itself.
    let begun = matches!(sender, Sender::Client(_)).then(|| {
        let database = cx.statement(0).and_then(|it| it.source.database.clone());
        cx.nodes.connector.sql_log.begin(sender.node(), Route::Toi, database, &ordered.sql())
    });
    let mut work = tokio::spawn(async move { sender.execute(&ordered).await });
    let mut next = Instant::now() + PROGRESS;
    let mut in_service = Instant::now();
    let outcome = loop {
        tokio::select! {
            biased;
            ended = &mut work => break ended,
            () = tokio::time::sleep_until(next) => {
                next = Instant::now() + PROGRESS;
                report_progress(cx, statement).await;
                if cx.nodes.provider(cx.nodes.writer).await.is_ok_and(|now| now.ready && now.primary) {
                    in_service = Instant::now();
                } else if in_service.elapsed() > OUT_OF_SERVICE {
                    work.abort();
                    let text = format!(
                        "{} has been out of the cluster's primary component for {} s and does not answer the \
                         statement that was sent to it. Bring it back, then run `schema resume`, which finds out \
                         whether it ran.",
                        cx.name(cx.nodes.writer),
                        OUT_OF_SERVICE.as_secs(),
                    );
                    return Err(Answer::Unsure(text));
                }
            }
        }
    };
    let (outcome, open) = outcome.map_err(|error| Answer::Unsure(error.to_string()))?;
    if let Some(begun) = begun {
        let error = outcome.as_ref().err().map(|not_done| match not_done {
            NotDone::Failed(error) => error.clone(),
            NotDone::WrongSession(why) => ClusterError::Unsupported(why.clone()),
        });
        cx.nodes.connector.sql_log.end(begun, error.as_ref());
    }
    if let Some(open) = open {
        open.put_back(cx);
    }
    Ok(outcome)
}

/// Waits until every node has committed all that the writer has. The limit is ten times the writer's time plus a minute, because
/// a slower disk is no failure.
async fn wait_for_all_nodes(cx: &mut Context<'_>, statement: usize, needed: Duration) -> Result<(), ClusterError> {
    let deadline = Instant::now() + needed * 10 + Duration::from_secs(60);
    let mut reached = cx.nodes.all_last_committed().await;
    let target = reached[cx.nodes.writer].clone()?;
    let mut next = Instant::now() + PROGRESS;
    for node in cx.nodes.others() {
        let mut pause = COMMITTED / 8;
        while reached[node].clone()? < target {
            if Instant::now() > deadline {
                let text = format!("{} has not finished the statement that the others have.", cx.name(node));
                return Err(ClusterError::Unsupported(text));
            }
            if Instant::now() > next {
                next = Instant::now() + PROGRESS;
                report_progress(cx, statement).await;
            }
            sleep(pause).await;
            pause = COMMITTED.min(pause * 2);
            reached[node] = cx.nodes.last_committed(node).await;
        }
    }
    Ok(())
}

async fn session(cx: &Context<'_>, before: &SessionSetup) -> Result<Session, ClusterError> {
    let mut session = cx.nodes.on_writer().await?;
    reaches_all(&mut session, before).await?;
    cx.nodes.tie_to_lease(&mut session).await?;
    Ok(session)
}

fn reaches_all_query(before: &SessionSetup) -> String {
    // No `max_statement_time`: it would end the statement on one node only. The SELECT comes last, to catch a migration that has
    // switched replication or TOI off.
    format!(
        "SET SESSION wsrep_OSU_method = 'TOI', lock_wait_timeout = {LOCK_WAIT_SECONDS}{before}; SET SESSION max_statement_time = 0; \
         SELECT @@SESSION.wsrep_on AND @@SESSION.wsrep_OSU_method = 'TOI'"
    )
}

/// Sets a session to TOI and runs the setup `before`. Fails if its DDL would then not replicate.
async fn reaches_all(session: &mut Session, before: &SessionSetup) -> Result<(), ClusterError> {
    let sets = session.query_all(&reaches_all_query(before)).await?;
    let reaches_all: Option<bool> = sets.last().map(crate::cluster::Rows::scalar).transpose()?.flatten();
    if reaches_all != Some(true) {
        return Err(ClusterError::Unsupported(format!(
            "The session with {} would run the statement on that node only: the migration has changed wsrep_on or \
             wsrep_OSU_method. Nothing was sent.",
            session.node()
        )));
    }
    Ok(())
}

/// Reports each node's process state and apply queue while the TOI statement runs.
async fn report_progress(cx: &mut Context<'_>, statement: usize) {
    for node in 0..cx.nodes.len() {
        let Ok(observer) = cx.observer(node).await else { continue };
        let Ok(now) = provider(observer).await else { continue };
        let state = observer
            .query(&format!(
                "SELECT STATE FROM information_schema.PROCESSLIST WHERE {} AND ID <> CONNECTION_ID() LIMIT 1",
                changes_or(&[])
            ))
            .await
            .and_then(|rows| rows.scalar::<Option<String>>());
        let state = state.ok().flatten().flatten().unwrap_or_default();
        cx.report(Event::ToiProgress { node: cx.name(node), statement, state, queue: now.recv_queue });
    }
}
