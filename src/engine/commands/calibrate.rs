//! Measures how fast the nodes work, on scratch tables that nothing replicates.
//!
//! The tables are made, filled, changed and dropped in sessions with `wsrep_on=OFF` and `sql_log_bin=0`, in the
//! journal's database. All nodes do each step at the same time, as they do in TOI, and the slowest one counts: nodes
//! that share a disk or a machine are slower together. What was measured is kept in the journal.

use std::time::{Duration, Instant};

use serde_json::{Value, json};

use crate::cluster::journal::NewRun;
use crate::cluster::{ClusterError, Connector, Session, quote_name, quote_text};
use crate::config::Settings;
use crate::engine::runtime::journal_writer::JournalWriter;
use crate::engine::runtime::signals::Signals;
use crate::engine::scratch::session::disable_replication;
use crate::failure::Failure;
use crate::join::join_all;
use crate::plan::{Costs, Timing, Timings};
use crate::run::{RunKind, RunState};

/// Rows of the table with short rows: about 20 MB, several times as many as one sort in memory holds.
const SHORT_ROW_COUNT: u32 = 200_000;
/// Rows of the table with long rows: about 20 MB as well.
const LONG_ROW_COUNT: u32 = 40_000;
/// The longest that one statement may take.
const STATEMENT_TIMEOUT: Duration = Duration::from_secs(60);
/// The unqualified names of the scratch tables.
const TABLES: [&str; 3] = ["calibration", "calibration_long", "calibration_empty"];
/// The number of measuring rounds. The median counts, because a busy machine is slow only at times.
const ROUNDS: usize = 3;
/// After this time no new round begins.
const MEASURING_TIME_BUDGET: Duration = Duration::from_secs(12);

/// Measures the nodes' DDL speed and saves it in the journal. Takes 5 to 30 s, and 100 MB of disk on each node meanwhile.
///
/// # Errors
/// When another run holds the lease (exit 3), or a scratch table cannot be made (exit 4). The tables are gone
/// afterwards, or the message says how to drop them. What a calibration that was killed has left is dropped by the next.
pub async fn calibrate(connector: &Connector, settings: &Settings) -> Result<Costs, Failure> {
    let mut signals = Signals::listen()?;
    if let Some((mut dead, _)) = JournalWriter::take_over(connector, settings, RunKind::Calibrate).await? {
        let text = json!({ "error": "it was killed; its scratch tables are dropped by the next one" });
        if let Err(error) = dead.finish(RunState::Failed, &text).await {
            tracing::warn!("The calibration that was killed could not be closed in the journal. {error}");
        }
    }
    let run = NewRun { kind: RunKind::Calibrate, title: "calibration".to_owned(), plan: Value::Null };
    let mut writer = JournalWriter::begin(connector, settings, run).await?;
    let database = quote_name(&settings.journal.database);
    let mut sessions: Vec<Session> = Vec::new();
    let measured = tokio::select! {
        measured = measure(connector, &database, &mut sessions) => measured.map_err(Failure::from),
        () = signals.next() => {
            Err(Failure::unobservable("The calibration was interrupted. Nothing but its scratch tables was touched."))
        }
    };
    let interrupted = measured.is_err();
    let dropped = drop_tables(connector, &database, sessions, interrupted).await;
    let (state, summary) = match &measured {
        Ok(timings) => (RunState::Done, json!({ "costs": timings.costs(), "timings": timings })),
        Err(failure) => (RunState::Failed, json!({ "error": failure.to_string() })),
    };
    if let Err(error) = writer.finish(state, &summary).await {
        return Err(Failure::unobservable(format!("What was measured could not be kept: {error}")));
    }
    let costs = measured.map(|timings| timings.costs());
    match dropped {
        Ok(()) => costs,
        Err(error) => costs.and(Err(Failure::from(error))).map_err(|failure: Failure| {
            failure.hint(format!(
                "Scratch tables may be left; on each node: SET SESSION wsrep_on=OFF; {};",
                drop_tables_sql(&database)
            ))
        }),
    }
}

/// Drops the tables. An interrupted statement may still be running in the old sessions, so new ones wait for it.
async fn drop_tables(
    connector: &Connector,
    database: &str,
    sessions: Vec<Session>,
    interrupted: bool,
) -> Result<(), ClusterError> {
    let sessions = if interrupted {
        drop(sessions);
        open_sessions(connector).await?
    } else {
        sessions
    };
    time_on_all_nodes(&mut { sessions }, &drop_tables_sql(database)).await.map(|_| ())
}

fn drop_tables_sql(database: &str) -> String {
    format!("DROP TABLE IF EXISTS {}", TABLES.map(|table| format!("{database}.{table}")).join(", "))
}

/// A session with each node in which nothing is replicated.
async fn open_sessions(connector: &Connector) -> Result<Vec<Session>, ClusterError> {
    let made = connector
        .on_every_node(async |node| {
            let mut session = connector.session(node).await?;
            disable_replication(&mut session).await?;
            session.query("SET SESSION unique_checks = 1").await?;
            Ok(session)
        })
        .await;
    made.into_iter().collect()
}

/// Runs a statement on all nodes at once, and returns the seconds that the slowest one took.
async fn time_on_all_nodes(sessions: &mut [Session], sql: &str) -> Result<f64, ClusterError> {
    let each = sessions.iter_mut().map(async |session| {
        let began = Instant::now();
        session.execute(sql, Some(STATEMENT_TIMEOUT)).await?;
        Ok(began.elapsed().as_secs_f64())
    });
    join_all(each).await.into_iter().try_fold(0.0, |slowest: f64, one: Result<f64, ClusterError>| Ok(slowest.max(one?)))
}

async fn measure(connector: &Connector, database: &str, sessions: &mut Vec<Session>) -> Result<Timings, ClusterError> {
    *sessions = open_sessions(connector).await?;
    time_on_all_nodes(sessions, &drop_tables_sql(database)).await?;
    let [short, long, empty] = TABLES.map(|table| format!("{database}.{table}"));
    let text = Timings::TEXT;
    // Eight pseudo-words, from a vocabulary about as large as a language's.
    let words: Vec<String> = (1..=8).map(|word| format!("SUBSTR(MD5(seq), {}, 4)", word * 4 - 3)).collect();
    for (table, rows, filler) in [(&short, SHORT_ROW_COUNT, 0), (&long, LONG_ROW_COUNT, 400)] {
        let create = format!(
            "CREATE TABLE {table} (id INT PRIMARY KEY, a INT, b VARCHAR({text}), c VARCHAR(400)) ENGINE=InnoDB \
             CHARACTER SET latin1 SELECT seq AS id, CRC32(seq) % 1000000007 AS a, CONCAT_WS(' ', {}) AS b, \
             REPEAT('x', {filler}) AS c FROM {database}.seq_1_to_{rows}",
            words.join(", ")
        );
        time_on_all_nodes(sessions, &create).await?;
    }
    time_on_all_nodes(sessions, &format!("CREATE TABLE {empty} (id INT PRIMARY KEY) ENGINE=InnoDB")).await?;
    let tables = [
        (&short, SHORT_ROW_COUNT, data_bytes(sessions, &short).await?),
        (&long, LONG_ROW_COUNT, data_bytes(sessions, &long).await?),
    ];
    // The first statement flushes the writes still pending from filling the tables.
    for (table, ..) in tables {
        time_on_all_nodes(sessions, &format!("ALTER TABLE {table} FORCE")).await?;
    }
    let began = Instant::now();
    let mut rounds = Vec::new();
    while rounds.len() < ROUNDS && (rounds.is_empty() || began.elapsed() < MEASURING_TIME_BUDGET) {
        let mut timings = Timings::default();
        time_on_all_nodes(sessions, &format!("ALTER TABLE {empty} FORCE")).await?;
        timings.empty.seconds = time_on_all_nodes(sessions, &format!("ALTER TABLE {empty} FORCE")).await?;
        timings.brief.seconds = time_on_all_nodes(sessions, &format!("ALTER TABLE {empty} ADD COLUMN c INT")).await?;
        time_on_all_nodes(sessions, &format!("ALTER TABLE {empty} DROP COLUMN c")).await?;
        for (at, (table, rows, bytes)) in tables.into_iter().enumerate() {
            let timing = |seconds| Timing { rows: rows.into(), bytes, seconds };
            let copy = format!("ALTER TABLE {table} FORCE, ALGORITHM=COPY");
            let add_a = format!("ALTER TABLE {table} ADD KEY a (a)");
            timings.rebuild[at] =
                timing(time_on_all_nodes(sessions, &format!("ALTER TABLE {table} FORCE, ALGORITHM=INPLACE")).await?);
            timings.copy[at] = timing(time_on_all_nodes(sessions, &copy).await?);
            timings.key[at] = timing(time_on_all_nodes(sessions, &add_a).await?);
            if at == 0 {
                timings.text_key =
                    timing(time_on_all_nodes(sessions, &format!("ALTER TABLE {table} ADD KEY b (b)")).await?);
                timings.keyed_copy = timing(time_on_all_nodes(sessions, &copy).await?);
                time_on_all_nodes(sessions, &format!("ALTER TABLE {table} DROP KEY a, DROP KEY b")).await?;
            } else {
                time_on_all_nodes(sessions, &format!("ALTER TABLE {table} DROP KEY a")).await?;
                timings.fulltext =
                    timing(time_on_all_nodes(sessions, &format!("ALTER TABLE {table} ADD FULLTEXT KEY f (b)")).await?);
                time_on_all_nodes(sessions, &format!("ALTER TABLE {table} DROP KEY f")).await?;
                // Rebuild to remove the hidden column that the FULLTEXT key has left.
                time_on_all_nodes(sessions, &format!("ALTER TABLE {table} FORCE")).await?;
            }
        }
        rounds.push(timings);
    }
    Ok(Timings::median(&rounds))
}

/// Bytes of the rows of `database`.`table`, from statistics that were just taken on the first node; all have the same.
async fn data_bytes(sessions: &mut [Session], table: &str) -> Result<u64, ClusterError> {
    let Some(session) = sessions.first_mut() else { return Ok(0) };
    session.query(&format!("ANALYZE LOCAL TABLE {table}")).await?;
    let name = table.rsplit('.').next().unwrap_or(table);
    let sql = format!(
        "SELECT data_length FROM information_schema.tables WHERE table_name = {} AND table_type = 'BASE TABLE' \
         ORDER BY 1 DESC LIMIT 1",
        quote_text(name)
    );
    Ok(session.query(&sql).await?.scalar::<u64>()?.unwrap_or(0))
}
