//! The everyday backfill at its full size: a column is added, filled and made NOT NULL, and its source is dropped, while clients on
//! all nodes insert, save whole rows and change keys. Their ledgers must explain every row.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Error, Opts, OptsBuilder, Row, Value};

use crate::folders::{assert_says, value};
use crate::shadow_table::loaded;
use crate::sites::Outcome;
use crate::support::{all_caught_up, measured, rows_or, schema, shared};

const CLIENTS: i64 = 3;
const TABLES: &str = "CREATE TABLE t (id BIGINT PRIMARY KEY, total INT NOT NULL DEFAULT 0, note VARCHAR(40), revision INT NOT NULL DEFAULT 0);
    CREATE TABLE audit (id BIGINT PRIMARY KEY)";
const TRIGGERS: &str = "CREATE TRIGGER revised BEFORE UPDATE ON t FOR EACH ROW SET NEW.revision = OLD.revision + 1;
    CREATE TRIGGER audited AFTER INSERT ON t FOR EACH ROW INSERT INTO audit VALUES (NEW.id); ANALYZE TABLE t";
const MIGRATION: &str = "ALTER TABLE t ADD cents BIGINT; UPDATE t SET cents = total * 100; \
                         ALTER TABLE t MODIFY cents BIGINT NOT NULL DEFAULT 0; ALTER TABLE t DROP total";

/// What one client knows of its rows. A loaded row has `total = id`.
#[derive(Default)]
struct Ledger {
    /// The total of each row that it has written, by the present key. `None`: no row has that key any more.
    totals: BTreeMap<i64, Option<i64>>,
    /// Keys of writes that got no answer.
    unsure: BTreeSet<i64>,
    inserted: usize,
    acknowledged: BTreeMap<&'static str, usize>,
    errors: BTreeMap<u16, usize>,
    nodes: BTreeSet<String>,
}

/// Reads a row, and writes all its columns back as a data layer does. `false` if the row has no `total` any more.
async fn save_whole_row(conn: &mut Conn, id: i64, total: i64) -> Result<bool, Error> {
    let row: Row = conn.query_first(format!("SELECT * FROM t WHERE id = {id}")).await?.unwrap();
    let names = Vec::from_iter(row.columns_ref().iter().map(|column| column.name_str().into_owned()));
    if !names.iter().any(|name| name == "total") {
        return Ok(false);
    }
    let assignment = |(name, read): (&String, Value)| match name.as_str() {
        "total" => format!("total = {total}"),
        _ => format!("{name} = {}", read.as_sql(false)),
    };
    let assignments = Vec::from_iter(names.iter().zip(row.unwrap()).map(assignment)).join(", ");
    conn.query_drop(format!("UPDATE t SET {assignments} WHERE id = {id}")).await.map(|()| true)
}

async fn client(login: Opts, number: i64, rows: i64, is_over: Arc<AtomicBool>) -> Ledger {
    let mut ledger = Ledger::default();
    for turn in (1..).take_while(|_| !is_over.load(Ordering::Relaxed)) {
        tokio::time::sleep(Duration::from_millis(25)).await;
        // With a connection for each write all nodes get some, and no drain has to wait.
        let Ok(mut conn) = Conn::new(login.clone()).await else { continue };
        // Each client has rows of its own, all over the table. Two turns in a row meet the same one.
        let id = turn / 4 * 7919 % (rows / CLIENTS) * CLIENTS + number + 1;
        let (new, total) = (rows + turn * CLIENTS + number, 7 * turn + 1);
        let stored = ledger.totals.get(&id).copied().unwrap_or(Some(id)).filter(|_| !ledger.unsure.contains(&id));
        let (kind, changes, sent) = match (turn % 4, stored) {
            (0 | 1, Some(_)) => ("saves", vec![(id, Some(total))], save_whole_row(&mut conn, id, total).await),
            (2, Some(_)) => {
                let sent = conn.query_drop(format!("UPDATE t SET id = -id WHERE id = {id}")).await;
                ("key changes", vec![(id, None), (-id, stored)], sent.map(|()| true))
            }
            _ => {
                let sent = conn.query_drop(format!("INSERT INTO t (id, total) VALUES ({new}, {total})")).await;
                ("inserts", vec![(new, Some(total))], sent.map(|()| true))
            }
        };
        match sent {
            Ok(true) => {
                ledger.totals.extend(changes);
                ledger.inserted += usize::from(kind == "inserts");
                *ledger.acknowledged.entry(kind).or_default() += 1;
                ledger.nodes.extend(conn.query_first("SELECT @@wsrep_node_name").await.ok().flatten());
            }
            Ok(false) => {}
            Err(Error::Server(error)) if error.code != 1927 => *ledger.errors.entry(error.code).or_default() += 1,
            Err(_) => ledger.unsure.extend(changes.into_iter().map(|(id, _)| id)),
        }
        let _ = conn.disconnect().await;
    }
    ledger
}

pub async fn a_ledger_shows_each_write() -> Outcome {
    let (sandbox, rows) = (shared().await, rows_or(1_000_000) as i64);
    loaded(&sandbox, "sc_job", TABLES).await;
    let node = &sandbox.nodes()[0];
    for from in (1..=rows).step_by(20_000) {
        let to = rows.min(from + 19_999);
        node.execute_in("sc_job", &format!("INSERT INTO t SELECT seq, seq, MD5(seq), 0 FROM seq_{from}_to_{to}"))
            .await?;
    }
    node.execute_in("sc_job", TRIGGERS).await?;
    all_caught_up(&sandbox).await;

    let login =
        OptsBuilder::from_opts(sandbox.app_opts()?).db_name(Some("sc_job")).init(vec!["SET wsrep_sync_wait = 7"]);
    let (is_over, began) = (Arc::new(AtomicBool::new(false)), Instant::now());
    let start = |number| tokio::spawn(client(login.clone().into(), number, rows, Arc::clone(&is_over)));
    let clients = Vec::from_iter((0..CLIENTS).map(start));
    tokio::task::block_in_place(|| {
        let apply = ["apply", "--yes", "--database", "sc_job", "-e", MIGRATION];
        // A replay would fire the table's UPDATE trigger twice, so the fill needs a long fence.
        assert_says(&schema(&sandbox, &apply).expect_code(3), &["--accept writes-rejected"]);
        let mut ran = schema(&sandbox, &[&apply[..], &["--accept", "writes-rejected"]].concat());
        // A client may save a value that it has read just before the replay changed it.
        if ran.stdout.contains("Clients have written the new columns of these rows themselves") {
            eprintln!("{}", ran.stdout);
            ran = schema(&sandbox, &["resume", "--yes", "--accept", "recompute-values"]);
        }
        is_over.store(true, Ordering::Relaxed);
        eprintln!("{}", ran.expect_code(0).stderr);
    });
    measured(&[("the migration", began.elapsed())]);

    let (mut expected, mut unsure, mut inserted) = (BTreeMap::new(), BTreeSet::new(), 0);
    for client in clients {
        let ledger = client.await.unwrap();
        eprintln!("acknowledged: {:?} on {:?}; errors: {:?}", ledger.acknowledged, ledger.nodes, ledger.errors);
        assert!(ledger.acknowledged.len() == 3 && ledger.nodes.len() == sandbox.nodes().len());
        inserted += ledger.inserted;
        expected.extend(ledger.totals);
        unsure.extend(ledger.unsure);
    }
    all_caught_up(&sandbox).await;
    for node in sandbox.nodes() {
        let mut conn = node.connect().await?;
        let found: Vec<(i64, i64)> = conn.query("SELECT id, cents FROM sc_job.t").await.unwrap();
        let found = BTreeMap::from_iter(found);
        let ids =
            (1..=rows).chain(expected.keys().copied()).chain(found.keys().copied()).filter(|id| !unsure.contains(id));
        let right = |id: i64| expected.get(&id).copied().unwrap_or((1..=rows).contains(&id).then_some(id));
        let wrong = BTreeSet::from_iter(ids.filter(|id| found.get(id).copied() != right(*id).map(|total| total * 100)));
        assert!(wrong.is_empty(), "{}: {} rows, such as {:?}", node.name(), wrong.len(), wrong.first());
    }
    let audited: usize = value(&sandbox, "SELECT COUNT(*) FROM sc_job.audit").await?.parse().unwrap();
    assert!((inserted..=inserted + unsure.len()).contains(&audited), "{audited} audit rows for {inserted} inserts");
    Ok(())
}
