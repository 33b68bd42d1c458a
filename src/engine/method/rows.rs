//! Row changes of a migration, on one node in service, exactly once.
//!
//! Each transaction writes a mark beside the journal. A run that was killed, or whose COMMIT was not answered, finds the mark
//! or does not, and knows. A statement on many rows runs in parts along the primary key; its mark says how far it is.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use crate::cluster::journal::marks_table;
use crate::cluster::{ClusterError, Session, quote_name};
use crate::engine::context::{Context, failed_by};
use crate::engine::nodes::Nodes;
use crate::engine::pace::{Pace, rest};
use crate::engine::planner::looks_at_few;
use crate::engine::trial::AS_SENT;
use crate::event::Event;
use crate::plan::{Again, PlannedStatement};
use crate::queries::{Parts, change};
use crate::run::{Answer, Fault, FaultKind};
use crate::sql::{hex_text, without_secrets};

/// How often a transaction is tried that loses against clients.
const TRIES: u32 = 20;
/// Rows that are asked about in one piece where hardly one of them changes: the first piece, the fewest and the most.
const ASKED: [u64; 3] = [500, 50, 20_000];
/// How long such a piece may take: it locks each row for a moment.
const ASKED_FOR: Duration = Duration::from_millis(20);
/// The most rows that such a piece may change. The rows that clients have added meanwhile come one after the other: 7,000 of them in one
/// write set stopped all writes for 86 ms (10.11.19).
const CHANGED: u64 = 250;
/// How many write sets may wait on another node before the next part waits too.
const QUEUE: u64 = 20;
/// How full the redo log may be, in percent. When it is full, InnoDB stops all writes of the node until it has written enough pages: for
/// 60 to 230 ms, seen on 10.11.19 with 128 MB and an UPDATE of a million rows.
const FULL: u64 = 97;
/// How often that is looked at.
const LOOK: Duration = Duration::from_millis(200);
/// How long a node's queue is waited for at most.
const LONGEST_WAIT: Duration = Duration::from_secs(5);
/// How often progress is reported.
const PROGRESS: Duration = Duration::from_secs(1);

/// Certification let a client's transaction win, or a lock was not had in time (1213, 1205).
fn lost(error: &ClusterError) -> bool {
    matches!(error.code(), Some(1205 | 1213))
}

/// The mark of a transaction, as it is in the cluster.
struct Mark {
    done: bool,
    upto: Option<Vec<String>>,
    last: Vec<String>,
    began: String,
    changed: u64,
}

/// Runs the row changes of the pass, or finds that they have run.
pub(in crate::engine) async fn run(cx: &mut Context<'_>) -> Answer {
    let statements = cx.statements();
    let started = Instant::now();
    let changed = match statements.as_slice() {
        [only] if only.rows.as_ref().is_some_and(|rows| rows.parts.is_some()) => in_parts(cx, only).await,
        all => at_once(cx, all).await,
    };
    cx.seconds.rows += started.elapsed().as_secs_f64();
    match changed {
        Ok(rows) => {
            let statement = statements.last().map_or(0, |statement| statement.index);
            cx.report(Event::RowsFinished { statement, rows, seconds: started.elapsed().as_secs_f64() });
            Answer::Done
        }
        // The transaction left nothing.
        Err(error @ ClusterError::Server { .. }) => Answer::Failed(error.into()),
        // Whether the last transaction is there is not known; the mark shows it.
        Err(error) => Answer::Unsure(error.to_string()),
    }
}

/// The quoted name of the table with the marks, which is made where it is missing.
async fn marks(cx: &Context<'_>, session: &mut Session) -> Result<String, ClusterError> {
    let database = cx.run.writer.database();
    let table = format!("{database}.change_mark");
    match session.query(&format!("SELECT 1 FROM {table} LIMIT 0")).await {
        Err(error) if matches!(error.code(), Some(1146)) => {
            session.execute(&marks_table(database), Some(Duration::from_secs(60))).await?;
        }
        answer => drop(answer?),
    }
    Ok(table)
}

/// All statements in one transaction. The rows that they changed.
async fn at_once(cx: &mut Context<'_>, statements: &[&PlannedStatement]) -> Result<u64, ClusterError> {
    let Some(unit) = statements.first().map(|first| first.index) else { return Ok(0) };
    for attempt in 1.. {
        let mut session = cx.nodes.session(0).await?;
        let marks = marks(cx, &mut session).await?;
        match transaction(cx, &mut session, &marks, unit, statements, attempt == 1).await {
            Ok(changed) => {
                session.close().await;
                return Ok(changed);
            }
            Err(error) if lost(&error) && attempt < TRIES => {
                session.close().await;
                sleep(Duration::from_millis(20) * attempt).await;
            }
            Err(error) => return Err(error),
        }
    }
    Ok(0)
}

async fn transaction(
    cx: &mut Context<'_>,
    session: &mut Session,
    marks: &str,
    unit: usize,
    statements: &[&PlannedStatement],
    reported: bool,
) -> Result<u64, ClusterError> {
    /// ER_DUP_ENTRY: the mark is there, so this has run.
    const DUPLICATE: u16 = 1062;
    let run = hex_text(cx.run.id());
    let mut prepared = Prepared::default();
    prepared.prepare(session, statements[0]).await?;
    if let [only] = statements {
        locks_few(session, only).await?;
    }
    session.query("START TRANSACTION").await?;
    let mark = format!("INSERT INTO {marks} (run, unit, done, began, changed) VALUES ({run}, {unit}, 1, 0, 0)");
    match session.query(&mark).await {
        Err(error) if error.code() == Some(DUPLICATE) => {
            session.query("ROLLBACK").await?;
            return Ok(0);
        }
        answer => drop(answer?),
    }
    let mut changed = 0;
    for statement in statements {
        prepared.prepare(session, statement).await?;
        if reported {
            report_started(cx, session.node(), statement);
        }
        changed += session.execute(&statement.execute, None).await?.affected_rows;
    }
    stays_replicated(session).await?;
    session.query("COMMIT").await?;
    Ok(changed)
}

fn report_started(cx: &mut Context<'_>, node: &str, statement: &PlannedStatement) {
    let sql = without_secrets(&statement.execute).into_owned();
    cx.report(Event::RowsStarted { node: node.to_owned(), statement: statement.index, sql });
}

/// One statement, part after part. The rows that it changed, those of earlier tries included.
pub(in crate::engine) async fn in_parts(
    cx: &mut Context<'_>,
    statement: &PlannedStatement,
) -> Result<u64, ClusterError> {
    let Some(parts) = statement.rows.as_ref().and_then(|rows| rows.parts.clone()) else { return Ok(0) };
    let mut session = cx.nodes.session(0).await?;
    let marks = marks(cx, &mut session).await?;
    Prepared::default().prepare(&mut session, statement).await?;
    locks_few(&mut session, statement).await?;
    let unit = statement.index;
    let mark = match mark(cx, &mut session, &marks, unit).await? {
        Some(mark) => mark,
        None if looks_at_few(&mut session, &statement.execute, &statement.tables).await => {
            session.close().await;
            return at_once(cx, &[statement]).await;
        }
        None => match first_mark(cx, &mut session, &marks, unit, &parts).await? {
            Some(mark) => mark,
            // The table is empty.
            None => return Ok(0),
        },
    };
    if !mark.done {
        report_started(cx, session.node(), statement);
    }
    let (mut upto, mut changed, mut done) = (mark.upto, mark.changed, mark.done);
    // The time of the first part is that of all: they are one statement to whoever wrote it.
    session.query(&format!("SET SESSION timestamp = {}", mark.began)).await?;
    let (started, mut reported, mut looked) = (Instant::now(), Instant::now(), Instant::now());
    let (mut pace, mut attempt) = (Pace::new(), 0);
    while !done {
        let end = part_end(&mut session, &parts, upto.as_deref(), &mark.last, pace.size()).await?;
        let sql = parts.statement(&statement.execute, upto.as_deref(), &end);
        let work = match part(cx, &mut session, &marks, unit, &sql, (upto.as_ref(), &end, end == mark.last)).await {
            Ok((rows, work)) => {
                (changed, done, attempt) = (changed + rows, end == mark.last, 0);
                upto = Some(end);
                work
            }
            Err(error) if lost(&error) && attempt < TRIES => {
                attempt += 1;
                session.query("ROLLBACK").await?;
                pace.lost();
                sleep(Duration::from_millis(10) * attempt).await;
                continue;
            }
            Err(error) => {
                let change = change(&statement.execute, cx.plan.dialect());
                cx.request.is_half_way = upto.is_some() && !change.is_some_and(|change| change.may_run_twice());
                return Err(error);
            }
        };
        let rest = pace.took(work);
        if reported.elapsed() > PROGRESS {
            reported = Instant::now();
            cx.report(Event::RowsProgress { statement: unit, rows: changed, seconds: started.elapsed().as_secs_f64() });
        }
        sleep(rest).await;
        wait_for_room(&mut cx.nodes, &mut looked).await;
    }
    session.close().await;
    Ok(changed)
}

/// One part and its mark, in one transaction. How many rows it changed, and how long it worked on them.
async fn part(
    cx: &Context<'_>,
    session: &mut Session,
    marks: &str,
    unit: usize,
    sql: &str,
    (from, end, last): (Option<&Vec<String>>, &[String], bool),
) -> Result<(u64, Duration), ClusterError> {
    session.query("START TRANSACTION").await?;
    let began = Instant::now();
    let rows = session.execute(sql, None).await?.affected_rows;
    let work = began.elapsed();
    let json = |key: &[String]| hex_text(&serde_json::to_string(key).unwrap_or_default());
    let from = from.map_or_else(|| "NULL".to_owned(), |from| json(from));
    let moved = session
        .execute(
            &format!(
                "UPDATE {marks} SET upto = {}, done = {}, changed = changed + {rows} WHERE run = {} AND unit = {unit} AND \
                 upto <=> {from} AND done = 0",
                json(end),
                u8::from(last),
                hex_text(cx.run.id())
            ),
            Some(Duration::from_secs(60)),
        )
        .await?;
    if moved.affected_rows != 1 {
        session.query("ROLLBACK").await?;
        return Err(ClusterError::Interrupted {
            node: session.node().to_owned(),
            why: "another process runs the same statement".to_owned(),
        });
    }
    stays_replicated(session).await?;
    session.query("COMMIT").await?;
    Ok((rows, work))
}

/// Changes what clients have written since a change of rows, for a pass that rests on it. Why that failed, where it did.
pub(in crate::engine) async fn change_again(cx: &mut Context<'_>) -> Option<Answer> {
    for one in cx.statements().into_iter().flat_map(|statement| &statement.again) {
        let statement = cx.plan.statement(one.statement)?;
        let mut lost = 0;
        let done = loop {
            match until_few(cx, one, statement).await {
                // It may restart where its session was lost.
                Err(error) if error.code().is_none() && lost < 3 => lost += 1,
                done => break done,
            }
            sleep(Duration::from_secs(1)).await;
        };
        match done {
            Ok(0) => {}
            Ok(rows) => cx.hint(format!(
                "Clients have written rows since statement {}. It was run again on them and changed {rows}.",
                one.statement
            )),
            Err(error) => {
                let text = format!(
                    "Statement {} could not be run again on what clients have written since: {error}",
                    one.statement
                );
                return Some(Answer::Failed(Fault { kind: FaultKind::Refused, ..failed_by(&error, text) }));
            }
        }
    }
    None
}

/// Runs it over the whole table, again and again, until hardly a row is left to change. How many were changed.
pub(in crate::engine) async fn until_few(
    cx: &mut Context<'_>,
    again: &Again,
    statement: &PlannedStatement,
) -> Result<u64, ClusterError> {
    /// So few are written in a moment.
    const FEW: u64 = 20;
    const ROUNDS: usize = 10;
    let mut session = cx.nodes.session(0).await?;
    Prepared::default().prepare(&mut session, statement).await?;
    session.query("SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED").await?;
    let parts = match &again.parts {
        Some(parts) if !looks_at_few(&mut session, &again.sql, &statement.tables).await => Some(parts),
        _ => None,
    };
    let (mut changed, mut before) = (0, u64::MAX);
    for _ in 0..ROUNDS {
        let round = match parts {
            Some(parts) => over_all(cx, &mut session, &again.sql, parts).await?,
            None => tried(&mut session, &again.sql).await?,
        };
        changed += round;
        // Where a trigger changes each row again there is no end.
        if round <= FEW || round >= before {
            break;
        }
        before = round;
    }
    session.close().await;
    Ok(changed)
}

/// Once over the whole table, and over the rows that come after its last key meanwhile. Parts are large where hardly a row of them
/// changes.
async fn over_all(cx: &mut Context<'_>, session: &mut Session, sql: &str, parts: &Parts) -> Result<u64, ClusterError> {
    let newest = format!("SELECT {} FROM {} ORDER BY {} LIMIT 1", parts.literals(), table(parts), parts.order("DESC"));
    let (mut upto, mut changed, mut size, mut attempt) = (None::<Vec<String>>, 0, ASKED[0], 0);
    let mut looked = Instant::now();
    while let Some(last) = key(session, parts, &newest).await? {
        let mut count = 0;
        while upto.as_ref() != Some(&last) {
            let end = part_end(session, parts, upto.as_deref(), &last, size).await?;
            let began = Instant::now();
            let sql = parts.statement(sql, upto.as_deref(), &end);
            let rows = match few(session, &sql, size).await {
                Ok(Some(rows)) => rows,
                Ok(None) => {
                    size = CHANGED;
                    continue;
                }
                Err(error) if lost(&error) && attempt < TRIES => {
                    attempt += 1;
                    size = (size / 2).max(ASKED[1]);
                    sleep(Duration::from_millis(10) * attempt).await;
                    continue;
                }
                Err(error) => return Err(error),
            };
            let took = began.elapsed();
            size = if rows * 2 > CHANGED {
                CHANGED
            } else if took > ASKED_FOR {
                (size / 2).max(ASKED[0])
            } else {
                (size * 2).min(ASKED[2])
            };
            (changed, count, attempt, upto) = (changed + rows, count + 1, 0, Some(end));
            if rows > 0 {
                sleep(rest(took)).await;
            }
            wait_for_room(&mut cx.nodes, &mut looked).await;
        }
        // Hardly a row comes while one part runs.
        if count <= 1 {
            break;
        }
    }
    Ok(changed)
}

/// How far the statement is, as of the last write in the cluster.
async fn mark(cx: &Context<'_>, session: &mut Session, marks: &str, unit: usize) -> Result<Option<Mark>, ClusterError> {
    let sql = format!(
        "SET SESSION wsrep_sync_wait = 1; SELECT done, upto, last, began, changed FROM {marks} WHERE run = {} AND unit = {unit}; \
         SET SESSION wsrep_sync_wait = 0",
        hex_text(cx.run.id())
    );
    let sets = session.query_all(&sql).await?;
    let Some(row) = sets.first().and_then(|rows| rows.iter().next()) else { return Ok(None) };
    let key = |text: Option<String>| text.and_then(|text| serde_json::from_str::<Vec<String>>(&text).ok());
    Ok(Some(Mark {
        done: row.get("done")?,
        upto: key(row.get("upto")?),
        last: key(row.get("last")?).unwrap_or_default(),
        began: row.get("began")?,
        changed: row.get("changed")?,
    }))
}

/// Forgets a statement's progress, so that it starts over.
pub(in crate::engine) async fn forget_mark(cx: &Context<'_>, unit: usize) -> Result<(), ClusterError> {
    let mut session = cx.nodes.session(0).await?;
    let marks = marks(cx, &mut session).await?;
    session.query(&format!("DELETE FROM {marks} WHERE run = {} AND unit = {unit}", hex_text(cx.run.id()))).await?;
    session.close().await;
    Ok(())
}

/// Marks the beginning, and the last key of today: rows that clients add after it are not the migration's.
async fn first_mark(
    cx: &Context<'_>,
    session: &mut Session,
    marks: &str,
    unit: usize,
    parts: &Parts,
) -> Result<Option<Mark>, ClusterError> {
    let sql = format!("SELECT {} FROM {} ORDER BY {} LIMIT 1", parts.literals(), table(parts), parts.order("DESC"));
    let Some(last) = key(session, parts, &sql).await? else { return Ok(None) };
    let text = hex_text(&serde_json::to_string(&last).unwrap_or_default());
    let insert = format!(
        "INSERT INTO {marks} (run, unit, done, last, began, changed) VALUES ({}, {unit}, 0, {text}, UNIX_TIMESTAMP(NOW(6)), 0)",
        hex_text(cx.run.id())
    );
    session.query(&insert).await?;
    mark(cx, session, marks, unit).await
}

/// Waits while another node has write sets to apply, and, as often as [`LOOK`] says, while a node has hardly any room in its redo log.
async fn wait_for_room(nodes: &mut Nodes, looked: &mut Instant) {
    let waits = |queue: &[u64]| queue.first().is_some_and(|queue| *queue > QUEUE);
    for node in 1..nodes.len() {
        wait_while(nodes, node, "wsrep_local_recv_queue", waits, LONGEST_WAIT).await;
    }
    if looked.elapsed() > LOOK {
        // Its age, and the most that it may have.
        let is_full = |log: &[u64]| matches!(log, [age, most, ..] if age * 100 > most * FULL);
        for node in 0..nodes.len() {
            // Under load a server keeps it nearly full: it is given time, and not waited for to the end.
            wait_while(nodes, node, "Innodb_checkpoint%", is_full, LOOK / 2).await;
        }
        *looked = Instant::now();
    }
}

/// Waits while the values of a node's counters are so, up to a limit. What it does not say is no reason to wait.
async fn wait_while(nodes: &mut Nodes, node: usize, counters: &str, is_so: impl Fn(&[u64]) -> bool, limit: Duration) {
    let began = Instant::now();
    while began.elapsed() < limit {
        let Ok(observer) = nodes.observer(node).await else { return };
        // With WHERE instead of LIKE the server would count everything that it knows.
        let Ok(status) = observer.query(&format!("SHOW GLOBAL STATUS LIKE '{counters}'")).await else { return };
        let values: Vec<u64> = status.iter().filter_map(|row| row.get(1).ok()).collect();
        if !is_so(&values) {
            return;
        }
        sleep(Duration::from_millis(10)).await;
    }
}

/// Runs a statement, again where it loses against clients.
async fn tried(session: &mut Session, sql: &str) -> Result<u64, ClusterError> {
    let mut attempt = 0;
    loop {
        match session.execute(sql, None).await {
            Err(error) if lost(&error) && attempt < TRIES => {
                attempt += 1;
                sleep(Duration::from_millis(10) * attempt).await;
            }
            done => return Ok(done?.affected_rows),
        }
    }
}

/// Has a statement lock no row that it only reads, and no gap between rows, unless the migration asks for an isolation level. Clients on
/// other nodes would end it for these again and again, and their own INSERTs would wait.
async fn locks_few(session: &mut Session, statement: &PlannedStatement) -> Result<(), ClusterError> {
    if !statement.session.iter().any(|sql| sql.to_ascii_lowercase().contains("isolation")) {
        session.query("SET SESSION TRANSACTION ISOLATION LEVEL READ COMMITTED").await?;
    }
    Ok(())
}

/// Runs a statement on a part of so many rows, and says how many of them it changed. `None` where these would be too many for one write set:
/// then it has changed nothing.
async fn few(session: &mut Session, sql: &str, size: u64) -> Result<Option<u64>, ClusterError> {
    session.query("START TRANSACTION").await?;
    let rows = session.execute(sql, None).await?.affected_rows;
    let few = rows <= CHANGED || size <= CHANGED;
    session.query(if few { "COMMIT" } else { "ROLLBACK" }).await?;
    Ok(few.then_some(rows))
}

/// A trigger or a function may have switched replication off: then the rows must not stay on this node.
async fn stays_replicated(session: &mut Session) -> Result<(), ClusterError> {
    if session.query("SELECT @@SESSION.wsrep_on").await?.scalar::<bool>()? == Some(true) {
        return Ok(());
    }
    session.query("ROLLBACK").await?;
    Err(ClusterError::Server {
        node: session.node().to_owned(),
        code: 0,
        sqlstate: String::new(),
        message: "the statement, a trigger or a function has switched wsrep_on off, so its rows would not replicate"
            .to_owned(),
        grant: None,
    })
}

fn table(parts: &Parts) -> String {
    format!("{}.{}", quote_name(&parts.table.database), quote_name(&parts.table.table))
}

/// The literals of the one key that a query selects.
async fn key(session: &mut Session, parts: &Parts, sql: &str) -> Result<Option<Vec<String>>, ClusterError> {
    let rows = session.query(sql).await?;
    rows.iter().next().map(|row| (0..parts.key.len()).map(|column| row.get(column)).collect()).transpose()
}

/// The last key of the next part.
async fn part_end(
    session: &mut Session,
    parts: &Parts,
    after: Option<&[String]>,
    last: &[String],
    size: u64,
) -> Result<Vec<String>, ClusterError> {
    let sql = format!(
        "SELECT {} FROM {} WHERE {} ORDER BY {} LIMIT 1 OFFSET {}",
        parts.literals(),
        table(parts),
        parts.range(None, after, last),
        parts.order("ASC"),
        size - 1
    );
    Ok(key(session, parts, &sql).await?.unwrap_or_else(|| last.to_vec()))
}

/// What of a migration's surroundings is in force in a session.
#[derive(Default)]
struct Prepared {
    database: Option<String>,
    /// How many of the settings.
    set: usize,
}

impl Prepared {
    /// Sets the default database and the settings of a statement, those that are not in force yet: another question between two
    /// statements would take the second one its `ROW_COUNT()`.
    async fn prepare(&mut self, session: &mut Session, statement: &PlannedStatement) -> Result<(), ClusterError> {
        if let Some(database) = statement.database.as_ref().filter(|name| self.database.as_ref() != Some(name)) {
            session.query(&format!("USE {}", quote_name(database))).await?;
            self.database = Some(database.clone());
        }
        for sql in statement.session.iter().skip(self.set) {
            session.query(sql).await?;
            session.query(AS_SENT).await?;
        }
        self.set = statement.session.len();
        Ok(())
    }
}
