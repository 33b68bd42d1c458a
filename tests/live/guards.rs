//! Clients that write, while a change rolls, what only one of two schemas can hold.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::atomic::{AtomicU8, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use galera_schema::sandbox::{Error, Sandbox};
use mysql_async::prelude::Queryable;

use crate::folders::assert_says;
use crate::resume::{Running, quick_config};
use crate::running::{assert_all_home, assert_equal, cluster};
use crate::shadow_table::loaded;
use crate::support::{Test, database, schema_with, shared};

/// The tests of this area.
pub fn tests() -> Vec<Test> {
    vec![
        test!(Quick, a_wider_number_on_some_nodes),
        test!(Full, each_condition_is_kept),
        test!(Long, no_duplicate_comes_from_two_nodes),
        test!(Full, no_row_loses_its_parent),
        test!(Full, upserts_and_ignore_pass),
        test!(Quick, no_guard_takes_the_first_member_from_an_enum),
        test!(Full, deletes_cascade_on_every_node),
        test!(Full, a_wider_primary_key_loses_no_update),
        test!(Quick, a_column_that_only_some_nodes_have),
        test!(Long, a_killed_run_leaves_no_trigger),
    ]
}

/// A configuration under which nothing but definitions goes by TOI.
pub fn impatient(sandbox: &Sandbox) -> tempfile::NamedTempFile {
    let file = quick_config(sandbox);
    let toml = std::fs::read_to_string(file.path()).unwrap();
    std::fs::write(file.path(), toml.replace("max_stall = \"5s\"", "max_stall = \"1ms\"\nforbid = [\"shadow-table\"]"))
        .unwrap();
    file
}

/// Triggers of a roll that are left anywhere.
async fn left(sandbox: &Sandbox) -> Vec<String> {
    let mut left = Vec::new();
    for node in sandbox.nodes() {
        let sql =
            "select group_concat(trigger_name) from information_schema.triggers where trigger_name like 'galera%'";
        left.extend(node.value(sql).await.unwrap());
    }
    left
}

/// All nodes hold the same values in all rows.
async fn same_rows(sandbox: &Sandbox, table: &str) {
    let (database, name) = table.split_once('.').unwrap();
    let columns = format!(
        "select group_concat('ifnull(hex(`', column_name, '`), 0x2d)') from information_schema.columns where table_schema = \
         '{database}' and table_name = '{name}'"
    );
    let columns = sandbox.nodes()[0].value(&columns).await.unwrap().unwrap();
    let sql = format!("select concat(count(*), ' ', sum(crc32(concat_ws(0x7c, {columns})))) from {table}");
    let mut sums = Vec::new();
    for node in sandbox.nodes() {
        sums.push(node.value(&format!("set statement wsrep_sync_wait = 1 for {sql}")).await.unwrap());
    }
    assert!(sums.windows(2).all(|pair| pair[0] == pair[1]), "{table}: {sums:?}");
}

/// Where the roll is: triggers are there; one node has changed and serves beside one that has not; nothing more is to be
/// refused; it is over.
const GUARDED: u8 = 1;
const MIXED: u8 = 2;
const LATE: u8 = 3;
const OVER: u8 = 4;

/// What clients write while a table changes.
#[derive(Default)]
struct Writes<'a> {
    /// Always, and it succeeds.
    good: &'a [&'a str],
    /// Once the triggers are there, and it gets this error.
    bad: &'a [(&'a str, u16)],
    /// Once the triggers are there. It succeeds or gets this error, as others have written meanwhile.
    open: &'a [(&'a str, u16)],
    /// The guards may reject valid statements.
    consent: bool,
}

/// Changes a table while clients write through the balancer. How often each open statement has succeeded.
async fn change(sandbox: &Sandbox, sql: &str, writes: &Writes<'_>) -> Vec<usize> {
    let Writes { good, bad, open, consent } = *writes;
    let succeeded: Vec<AtomicUsize> = open.iter().map(|_| AtomicUsize::new(0)).collect();
    for node in sandbox.nodes() {
        // What the test has just filled is on every node before anybody writes there.
        node.value("set statement wsrep_sync_wait = 1 for select 1").await.unwrap();
    }
    let config = impatient(sandbox);
    let phase = Arc::new(AtomicU8::new(0));
    let (path, text, now) = (config.path().to_owned(), sql.to_owned(), Arc::clone(&phase));
    let run = tokio::task::spawn_blocking(move || follow(&path, &text, consent, &now));
    // By statement: the nodes on which it was refused while schemas were mixed.
    let refused: Mutex<BTreeMap<&str, BTreeSet<u16>>> = Mutex::default();
    let client = async || {
        while phase.load(Ordering::Relaxed) < OVER {
            let Ok(mut conn) = mysql_async::Conn::new(sandbox.app_opts().unwrap()).await else { continue };
            let node: u16 = conn.query_first("select @@port").await.unwrap().unwrap();
            for ((sql, code), count) in open.iter().zip(&succeeded) {
                if phase.load(Ordering::Relaxed) < GUARDED {
                    break;
                }
                match conn.query_drop(*sql).await {
                    Ok(()) => _ = count.fetch_add(1, Ordering::Relaxed),
                    Err(mysql_async::Error::Server(error)) => {
                        assert!([1205, 1213, *code].contains(&error.code), "{sql}: {error}");
                    }
                    Err(error) => panic!("{sql}: {error}"),
                }
            }
            for sql in good {
                if let Err(mysql_async::Error::Server(error)) = conn.query_drop(*sql).await {
                    assert!([1205, 1213].contains(&error.code), "{sql}: {error}");
                }
            }
            for (sql, code) in bad {
                let at = phase.load(Ordering::Relaxed);
                if !(GUARDED..=MIXED).contains(&at) {
                    break;
                }
                match conn.query_drop(*sql).await {
                    Err(mysql_async::Error::Server(error)) if error.code == *code => {
                        if at == MIXED {
                            refused.lock().unwrap().entry(sql).or_default().insert(node);
                        }
                    }
                    Err(mysql_async::Error::Server(error)) => {
                        assert!([1205, 1213].contains(&error.code), "{sql}: {error}");
                    }
                    Err(_) => {}
                    Ok(()) => panic!("written: {sql}"),
                }
            }
            let _ = conn.disconnect().await;
        }
    };
    tokio::join!(client(), client(), client());
    let (code, reason) = run.await.unwrap();
    assert_eq!(code, 0, "{sql}: {reason}");
    for (sql, _) in bad {
        let nodes = refused.lock().unwrap().get(sql).map_or(0, BTreeSet::len);
        assert!(nodes >= 2, "refused on {nodes} node(s): {sql}");
    }
    succeeded.into_iter().map(AtomicUsize::into_inner).collect()
}

/// Runs the program, and shows where it is.
fn follow(config: &Path, sql: &str, consent: bool, phase: &AtomicU8) -> (i32, String) {
    let accept = if consent { "conversion-window,writes-rejected" } else { "conversion-window" };
    let mut run = Running::start(config, &["apply", "--yes", "-e", sql, "--accept", accept]);
    for (kind, times, now) in [("guarded", 1, GUARDED), ("drained", 2, MIXED), ("admitted", 1, LATE)] {
        if !run.until(kind, times) {
            break;
        }
        phase.store(now, Ordering::Relaxed);
        if now == MIXED {
            // Clients get their time on both sorts of nodes.
            std::thread::sleep(std::time::Duration::from_millis(500));
        }
    }
    let ended = run.end_with_reason();
    phase.store(OVER, Ordering::Relaxed);
    ended
}

async fn a_wider_number_on_some_nodes() -> Result<(), Error> {
    let sandbox = cluster().await;
    database(&sandbox, "gu_int").await;
    let node = &sandbox.nodes()[0];
    node.execute("create table gu_int.t (id int primary key auto_increment, n int)").await?;
    node.execute("insert into gu_int.t select seq, seq from mysql.seq_1_to_5000").await?;
    // Rows from the binary log of another server pass no trigger.
    let follower = &sandbox.nodes()[2];
    follower.execute("change master to master_host = '127.0.0.1', master_port = 1, master_user = 'x'").await?;
    follower.execute("start slave sql_thread").await?;
    let config = impatient(&sandbox);
    let widen = "alter table gu_int.t modify n bigint";
    let refused = schema_with(config.path(), &["plan", "-v", "-e", widen]);
    let said = Vec::from_iter(refused.stdout.split_whitespace()).join(" ");
    assert!(said.contains("replicates from another server"), "{said}");
    follower.execute("stop slave").await?;
    follower.execute("reset slave all").await?;
    let good = ["insert into gu_int.t (n) values (2147483647)", "update gu_int.t set n = n - 1 where id = 7"];
    let bad = [
        ("insert into gu_int.t (n) values (3000000000)", 1264),
        ("update gu_int.t set n = 3000000000 where id = 8", 1264),
    ];
    let writes = Writes { good: &good, bad: &bad, ..Writes::default() };
    change(&sandbox, widen, &writes).await;
    same_rows(&sandbox, "gu_int.t").await;
    assert!(assert_equal(&sandbox, "gu_int.t").await.contains("n bigint"));
    assert_eq!(left(&sandbox).await, Vec::<String>::new());
    assert_all_home(&sandbox).await;
    Ok(())
}

async fn each_condition_is_kept() -> Result<(), Error> {
    let sandbox = cluster().await;
    database(&sandbox, "gu_all").await;
    let node = &sandbox.nodes()[0];
    node.execute(
        "create table gu_all.t (id int primary key auto_increment, narrow int, sign int, filled int, free int not null, wide \
         varchar(10) character set latin1, latin varchar(10) character set latin1, kind enum('a', 'b'), money decimal(6, 2), \
         at datetime(3), score int, log varchar(9)) character set utf8mb4",
    )
    .await?;
    // One that is there already runs first, and the others see what it has made of the row.
    node.execute("create trigger gu_all.own before insert on gu_all.t for each row set new.log = 'own', new.score = new.score * 2")
        .await?;
    node.execute("insert into gu_all.t (id, filled, free) select seq, seq, seq from mysql.seq_1_to_5000").await?;
    let sql = "alter table gu_all.t modify narrow smallint, modify sign int unsigned, modify filled int not null, modify free int null, \
               modify wide varchar(30) character set latin1, modify latin varchar(10) character set utf8mb4, modify kind enum('a', \
               'b', 'c'), modify money decimal(10, 4), modify at datetime(6), add constraint few check (score < 100)";
    let good = [
        "insert into gu_all.t (filled, free, narrow, sign, wide, latin, kind, money, at, score) values (1, 1, 7, 7, 'short', 'abc', \
         'b', 1.23456, '2026-01-01 00:00:00.123456', 49)",
        "insert into gu_all.t (filled, free, money) values (1, 1, 9.999)",
        "update gu_all.t set money = money * 1.01, score = 99 where id = 7",
    ];
    let bad = [
        ("insert into gu_all.t (filled, free, narrow) values (1, 1, 40000)", 1264),
        ("insert into gu_all.t (filled, free, sign) values (1, 1, -1)", 1264),
        ("insert into gu_all.t (filled, free, sign) values (1, 1, 3000000000)", 1264),
        ("insert into gu_all.t (filled, free) values (null, 1)", 1048),
        ("update gu_all.t set free = null where id = 8", 1048),
        ("insert into gu_all.t (filled, free, wide) values (1, 1, 'longer than ten')", 1406),
        ("insert into gu_all.t (filled, free, latin) values (1, 1, 'é')", 1366),
        ("update gu_all.t set kind = 'c' where id = 8", 1265),
        ("insert into gu_all.t (filled, free, money) values (1, 1, 12345.6)", 1264),
        ("insert into gu_all.t (filled, free, score) values (1, 1, 50)", 4025),
    ];
    // 'é' is valid before and after, so the plan asks.
    let asks = schema_with(impatient(&sandbox).path(), &["apply", "--yes", "-e", sql]).expect_code(3);
    assert!(asks.stderr.contains("--accept writes-rejected"), "{}", asks.stderr);
    change(&sandbox, sql, &Writes { good: &good, bad: &bad, consent: true, ..Writes::default() }).await;
    same_rows(&sandbox, "gu_all.t").await;
    assert!(assert_equal(&sandbox, "gu_all.t").await.contains("money decimal(10,4)"));
    assert_eq!(left(&sandbox).await, Vec::<String>::new());
    assert_all_home(&sandbox).await;
    Ok(())
}

async fn value(sandbox: &Sandbox, sql: &str) -> String {
    sandbox.nodes()[1].value(sql).await.unwrap().unwrap_or_default()
}

async fn no_duplicate_comes_from_two_nodes() -> Result<(), Error> {
    let sandbox = cluster().await;
    database(&sandbox, "gu_unique").await;
    let node = &sandbox.nodes()[0];
    node.execute("create table gu_unique.t (id int primary key auto_increment, u int, n int not null default 0)")
        .await?;
    node.execute("insert into gu_unique.t (id, u) select seq, seq from mysql.seq_1_to_5000").await?;
    let writes = Writes {
        bad: &[("insert into gu_unique.t (u) values (17)", 1062)],
        open: &[
            ("insert into gu_unique.t (u) values (floor(10000 + rand() * 300))", 1062),
            ("update gu_unique.t set u = floor(10000 + rand() * 300) where id = 100 + connection_id() % 4000", 1062),
            ("insert into gu_unique.t (id, u) values (4999, 4999) on duplicate key update n = n + 1", 1213),
            ("delete from gu_unique.t where id > 5000 order by id desc limit 1", 1213),
            // Nodes apply changes side by side: the old row must go before the new one comes.
            (
                "begin not atomic declare continue handler for sqlexception begin end; set @u = floor(100 + rand() * 4000); \
                 delete from gu_unique.t where u = @u; insert into gu_unique.t (u) values (@u); end",
                1213,
            ),
        ],
        ..Writes::default()
    };
    let succeeded = change(&sandbox, "alter table gu_unique.t add unique key uu (u)", &writes).await;
    assert!(succeeded.iter().all(|count| *count > 0), "{succeeded:?}");
    same_rows(&sandbox, "gu_unique.t").await;
    let keys = assert_equal(&sandbox, "gu_unique.t").await;
    assert!(keys.contains("uu u") && !keys.contains("galera"), "{keys}");
    assert_eq!(left(&sandbox).await, Vec::<String>::new());
    assert_all_home(&sandbox).await;
    Ok(())
}

async fn no_row_loses_its_parent() -> Result<(), Error> {
    let sandbox = cluster().await;
    database(&sandbox, "gu_parent").await;
    let node = &sandbox.nodes()[0];
    node.execute("create table gu_parent.p (id int primary key, n int)").await?;
    node.execute("insert into gu_parent.p select seq, 0 from mysql.seq_1_to_60").await?;
    node.execute("create table gu_parent.c (id int primary key auto_increment, p int)").await?;
    node.execute("insert into gu_parent.c select seq, 1 + seq % 20 from mysql.seq_1_to_5000").await?;
    let writes = Writes {
        bad: &[("insert into gu_parent.c (p) values (1000)", 1452), ("delete from gu_parent.p where id = 5", 1451)],
        open: &[
            ("insert into gu_parent.c (p) values (floor(21 + rand() * 60))", 1452),
            ("delete from gu_parent.p where id = 21 + connection_id() % 60", 1451),
            ("insert into gu_parent.p values (floor(21 + rand() * 60), 1)", 1062),
            ("delete from gu_parent.c where id > 5000 order by id limit 3", 1213),
            // The same of children and their parent.
            (
                "begin not atomic declare continue handler for sqlexception begin end; set @p = floor(21 + rand() * 60); \
                 delete from gu_parent.c where p = @p; delete from gu_parent.p where id = @p; end",
                1213,
            ),
        ],
        ..Writes::default()
    };
    let sql = "alter table gu_parent.c add constraint cp foreign key (p) references gu_parent.p (id)";
    let succeeded = change(&sandbox, sql, &writes).await;
    assert!(succeeded.iter().all(|count| *count > 0), "{succeeded:?}");
    for table in ["gu_parent.p", "gu_parent.c"] {
        same_rows(&sandbox, table).await;
        assert_equal(&sandbox, table).await;
    }
    let orphans =
        "select count(*) from gu_parent.c left join gu_parent.p on p.id = c.p where c.p is not null and p.id is null";
    assert_eq!(value(&sandbox, orphans).await, "0");
    assert_eq!(left(&sandbox).await, Vec::<String>::new());
    assert_all_home(&sandbox).await;
    Ok(())
}

async fn no_guard_takes_the_first_member_from_an_enum() -> Result<(), Error> {
    let sandbox = shared().await;
    let tables = "create table p (id int primary key, kind enum('a', 'b') not null); insert into p (id) values (1);
        create table t (id int primary key, u int, p int, key (u), key (p), kind enum('a', 'b') not null);
        insert into t (id, u, p) select seq, seq, 1 from seq_1_to_9000; create table c like t;
        alter table c alter kind set default 'a'; insert into c select * from t; analyze table t, c";
    loaded(&sandbox, "gu_enum", tables).await;
    let config = impatient(&sandbox);
    let plan = |sql| schema_with(config.path(), &["plan", "-v", "-D", "gu_enum", "-e", sql]);
    assert_says(&plan("alter table t add unique (u)"), &["omits `kind` of gu_enum.t"]);
    assert_says(&plan("alter table c add foreign key (p) references p (id)"), &["omits `kind` of gu_enum.p"]);
    assert_says(&plan("alter table c add unique (u)").expect_code(0), &["RSU"]);
    Ok(())
}

async fn upserts_and_ignore_pass() -> Result<(), Error> {
    let sandbox = cluster().await;
    database(&sandbox, "gu_upsert").await;
    let node = &sandbox.nodes()[0];
    node.execute(
        "create table gu_upsert.t (id int primary key auto_increment, u int, n int not null default 0, key (u))",
    )
    .await?;
    node.execute("insert into gu_upsert.t (id, u) select seq, seq from mysql.seq_1_to_5000").await?;
    let writes = Writes {
        open: &[
            ("/* app */ insert into gu_upsert.t (u, n) values (17, 1) on duplicate key update n = n + values(n)", 1213),
            ("insert ignore into gu_upsert.t (id, u) values (9000, 18)", 1213),
            ("update ignore gu_upsert.t set u = 19 where id = 20", 1213),
            // No trigger can make these two right on a node without the key: they fail there, and never pass wrongly.
            ("insert into gu_upsert.t (id, u) values (9001, 21) on duplicate key update id = values(id)", 1062),
            ("replace into gu_upsert.t (id, u) values (9002, 22)", 1062),
        ],
        ..Writes::default()
    };
    let succeeded = change(&sandbox, "alter table gu_upsert.t add unique key uu (u)", &writes).await;
    assert!(succeeded.iter().all(|count| *count > 0), "{succeeded:?}");
    same_rows(&sandbox, "gu_upsert.t").await;
    let rows = "select group_concat(id, ':', u, ':', n order by id) from gu_upsert.t where u between 17 and 22";
    let expected = format!("17:17:{},18:18:0,19:19:0,20:20:0,9001:21:0,9002:22:0", succeeded[0]);
    assert_eq!(value(&sandbox, rows).await, expected);
    assert_all_home(&sandbox).await;
    Ok(())
}

async fn deletes_cascade_on_every_node() -> Result<(), Error> {
    let sandbox = cluster().await;
    database(&sandbox, "gu_cascade").await;
    let run = async |sql: &str| sandbox.nodes()[0].execute_in("gu_cascade", sql).await;
    for parent in ["p", "q"] {
        run(&format!("create table {parent} (id int primary key) select seq id from mysql.seq_1_to_5000")).await?;
    }
    run("create table c (id int primary key, p int, q int, at datetime default '2020-01-01' on update now(), key (p), key (q))")
        .await?;
    run("insert into c (id, p, q) select seq, seq, seq from mysql.seq_1_to_5000").await?;
    let sql = "alter table gu_cascade.c add foreign key (p) references gu_cascade.p (id) on delete cascade, add foreign key (q) \
               references gu_cascade.q (id) on delete set null";
    let config = impatient(&sandbox);
    // The parent's rows would go by a cascade, which passes no trigger.
    let above =
        "alter table gu_cascade.p add constraint pq foreign key (id) references gu_cascade.q (id) on delete cascade";
    let plan = schema_with(config.path(), &["plan", "-v", "--method", "rsu", "-e", above, "-e", sql]).expect_code(1);
    assert!(plan.stdout.contains("`pq`"), "{}", plan.stdout);
    let open = [
        ("delete from gu_cascade.p order by id limit 1", 1213),
        ("delete from gu_cascade.q order by id desc limit 1", 1213),
    ];
    let succeeded = change(&sandbox, sql, &Writes { open: &open, ..Writes::default() }).await;
    assert!(succeeded.iter().all(|count| *count > 0), "{succeeded:?}");
    same_rows(&sandbox, "gu_cascade.c").await;
    let rows = "select concat(sum(p.id is null), ' ', sum(not (c.q <=> q.id)), ' ', sum(at <> '2020-01-01'), ' ', count(*) - \
                (select count(*) from gu_cascade.p)) from gu_cascade.c left join gu_cascade.p on p.id = c.p left join \
                gu_cascade.q on q.id = c.id";
    assert_eq!(value(&sandbox, rows).await, "0 0 0 0");
    assert_eq!(left(&sandbox).await, Vec::<String>::new());
    assert_all_home(&sandbox).await;
    Ok(())
}

async fn a_wider_primary_key_loses_no_update() -> Result<(), Error> {
    let sandbox = cluster().await;
    database(&sandbox, "gu_key").await;
    let node = &sandbox.nodes()[0];
    node.execute("create table gu_key.t (id int primary key auto_increment, n int not null default 0)").await?;
    node.execute("insert into gu_key.t select seq, 0 from mysql.seq_1_to_5000").await?;
    let writes = Writes {
        good: &["insert into gu_key.t (n) values (0)"],
        bad: &[("insert into gu_key.t (id) values (3000000000)", 1264)],
        open: &[
            ("update gu_key.t set n = n + 1 where id <= 3", 1213),
            ("update gu_key.t set n = n + 1 where id = 2", 1213),
        ],
        consent: false,
    };
    let succeeded = change(&sandbox, "alter table gu_key.t modify id bigint not null auto_increment", &writes).await;
    same_rows(&sandbox, "gu_key.t").await;
    assert!(assert_equal(&sandbox, "gu_key.t").await.contains("id bigint"));
    let sum = value(&sandbox, "select n from gu_key.t where id = 2").await;
    assert_eq!(sum, (succeeded[0] + succeeded[1]).to_string());
    assert_eq!(left(&sandbox).await, Vec::<String>::new());
    assert_all_home(&sandbox).await;
    Ok(())
}

/// A FULLTEXT key makes the server rebuild the table for a new column.
async fn a_column_that_only_some_nodes_have() -> Result<(), Error> {
    let sandbox = cluster().await;
    database(&sandbox, "gu_column").await;
    let node = &sandbox.nodes()[0];
    node.execute("create table gu_column.t (id int primary key auto_increment, a varchar(20), fulltext key (a))")
        .await?;
    node.execute("insert into gu_column.t select seq, seq from mysql.seq_1_to_5000").await?;
    let writes = Writes {
        good: &["insert into gu_column.t (a) values ('word')", "update gu_column.t set a = 'other' where id = 7"],
        bad: &[("insert into gu_column.t (n) values (6)", 1054), ("update gu_column.t set n = 6 where id = 8", 1054)],
        ..Writes::default()
    };
    change(
        &sandbox,
        "alter table gu_column.t add column n int default 5, add column rate float not null default 0.1",
        &writes,
    )
    .await;
    same_rows(&sandbox, "gu_column.t").await;
    assert!(assert_equal(&sandbox, "gu_column.t").await.contains("n int"));
    assert_eq!(value(&sandbox, "select group_concat(distinct n) from gu_column.t").await, "5");
    assert_eq!(left(&sandbox).await, Vec::<String>::new());
    assert_all_home(&sandbox).await;
    Ok(())
}

async fn a_killed_run_leaves_no_trigger() -> Result<(), Error> {
    let sandbox = cluster().await;
    let config = impatient(&sandbox);
    let sql = "alter table gu_kill.t modify n bigint";
    for (event, command, expected) in
        [("guarded", "abort", "n int"), ("admitted", "resume", "n bigint"), ("admitted", "abort", "n int")]
    {
        database(&sandbox, "gu_kill").await;
        sandbox.nodes()[0].execute("create table gu_kill.t (id int primary key auto_increment, n int)").await?;
        sandbox.nodes()[0].execute("insert into gu_kill.t select seq, seq from mysql.seq_1_to_5000").await?;
        let mut run = Running::in_step(config.path(), &["apply", "--yes", "--accept", "conversion-window", "-e", sql]);
        assert!(run.until(event, 1));
        run.signal(nix::sys::signal::Signal::SIGKILL);
        run.end();
        // As after a DROP TRIGGER that an applier has ended: the name is gone, and the trigger works on.
        let files = std::fs::read_dir(sandbox.nodes()[1].data_dir().join("gu_kill")).unwrap();
        let names = files.map(|file| file.unwrap().path()).filter(|path| path.to_string_lossy().ends_with("_2.TRN"));
        assert_eq!(names.map(|path| std::fs::remove_file(path).unwrap()).count(), 1);
        let status = schema_with(config.path(), &["status"]);
        assert!(status.stdout.contains("triggers on gu_kill.t"), "{}", status.stdout);
        schema_with(config.path(), &[command, "--yes"]).expect_code(0);
        let found = assert_equal(&sandbox, "gu_kill.t").await;
        assert!(found.contains(expected), "{found}");
        assert_eq!(left(&sandbox).await, Vec::<String>::new(), "{event} {command}");
        assert_all_home(&sandbox).await;
    }
    Ok(())
}
