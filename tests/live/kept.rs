//! Drops that are taken back, and what is removed for good in the end.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use galera_schema::sandbox::{Error, Node, Sandbox};
use mysql_async::prelude::Queryable;
use serde_json::Value;

use crate::support::{Test, database, schema, schema_with, shared, until};

/// The tests of this area.
pub fn tests() -> Vec<Test> {
    vec![
        test!(Quick, comes_back_with_its_data),
        test!(Long, comes_back_as_it_was_defined),
        test!(Quick, is_dropped_where_it_cannot_be_kept),
        test!(Quick, leaves_the_indexes_and_checks_of_a_drop),
        test!(Full, is_removed_when_its_time_is_over),
    ]
}

/// What every node answers, once they agree.
async fn everywhere(sandbox: &Sandbox, sql: &str, expected: &str) {
    for node in sandbox.nodes() {
        let holds = async || node.value(sql).await.unwrap_or_default().as_deref() == Some(expected);
        until(&format!("{}: {sql} gives {expected}", node.name()), holds).await;
    }
}

fn json(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|error| panic!("{error}: {text}"))
}

/// Writes rows that name neither what is dropped nor what is kept, until it is stopped. Returns how many were acknowledged.
fn writer(node: &Node, stop: &Arc<AtomicBool>) -> tokio::task::JoinHandle<u64> {
    let (opts, stop) = (node.opts().unwrap(), stop.clone());
    tokio::spawn(async move {
        let mut connection = mysql_async::Conn::new(opts).await.unwrap();
        let mut written = 0;
        while !stop.load(Ordering::Relaxed) {
            match connection.query_drop("insert into kept.users (name) values ('new')").await {
                Ok(()) => written += 1,
                // A schema change ends what has the table open, to be tried again.
                Err(mysql_async::Error::Server(error)) if error.code == 1213 => {}
                Err(error) => panic!("a write fails: {error}"),
            }
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        written
    })
}

async fn comes_back_with_its_data() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "kept").await;
    let node = &sandbox.nodes()[0];
    for sql in [
        "create table users (id int auto_increment primary key, email varchar(50) not null, name varchar(20), key by_email (email))",
        "create table orders (id int primary key, user int, constraint of_user foreign key (user) references users (id))",
        "insert into users (id, email) select seq, concat('mail', seq) from seq_1_to_1000",
        "insert into orders select seq, seq from seq_1_to_1000",
    ] {
        node.execute_in("kept", sql).await?;
    }
    let stop = Arc::new(AtomicBool::new(false));

    // No data is lost, so nobody has to agree.
    let drop = "alter table users drop column email; drop table if exists orders, nobody";
    let drop = ["apply", "--keep-dropped", "7d", "--database", "kept", "-e", drop];
    schema(&sandbox, &drop).expect_code(0);
    let writers: Vec<_> = sandbox.nodes().iter().map(|node| writer(node, &stop)).collect();
    everywhere(&sandbox, "select count(*) > 1010 from kept.users", "1").await;
    everywhere(&sandbox, "select group_concat(column_name) from information_schema.columns where table_schema = 'kept' and table_name = 'users' \
        and extra not like '%INVISIBLE%'", "id,name").await;
    schema(&sandbox, &["verify"]).expect_code(0);

    let list = schema(&sandbox, &["restore"]).expect_code(0).stdout;
    assert!(list.contains("kept.users.email") && list.contains("kept.orders"), "{list}");
    let status = json(&schema(&sandbox, &["status", "--format", "json"]).expect_code(0).stdout);
    let names: Vec<&str> = status["kept"].as_array().unwrap().iter().map(|one| one["name"].as_str().unwrap()).collect();
    assert_eq!(names, ["kept.orders", "kept.users.email"]);

    schema(&sandbox, &["restore", "--yes", "kept.users.email"]).expect_code(0);
    let orders = schema(&sandbox, &["restore", "--yes", "kept.orders"]).expect_code(0);
    stop.store(true, Ordering::Relaxed);
    let mut written = 0;
    for writer in writers {
        written += writer.await.unwrap();
    }
    assert!(written > 30, "{written} rows were written meanwhile");
    everywhere(&sandbox, "select count(*) from kept.users where email = concat('mail', id)", "1000").await;
    everywhere(&sandbox, "select count(*) from kept.users where email = ''", &written.to_string()).await;
    everywhere(&sandbox, "select sum(id = user) from kept.orders", "1000").await;
    everywhere(&sandbox, "select count(*) from kept.users force index (by_email) where email = 'mail7'", "1").await;
    // The foreign key is added by who wants it, as the note says.
    let again = orders.stderr.split("this adds them: ").nth(1).unwrap().lines().next().unwrap();
    node.execute(again).await?;
    assert!(node.execute("insert into kept.orders values (5000, 999999)").await.is_err(), "{again}");
    assert_eq!(schema(&sandbox, &["restore"]).expect_code(0).stdout.trim(), "Nothing that was dropped is kept.");
    Ok(())
}

/// One of every kind that has no default, and what a definition may say besides.
const COLUMNS: &[&str] = &[
    "a int not null",
    "b decimal(10,2) not null comment 'what it is: 5 % \\\\ \"x\"'",
    "c varchar(30) character set utf8mb4 collate utf8mb4_bin not null",
    "d text not null",
    "e longblob not null",
    "f json not null",
    "g enum('x', 'y') not null",
    "h set('x', 'y') not null",
    "i bit(3) not null",
    "j year not null",
    "k time(3) not null",
    "l date not null",
    "m datetime(6) not null",
    "n timestamp not null",
    "o uuid not null",
    "p inet6 not null",
    "q binary(4) not null",
    "r double not null",
    "s int default 5",
    "t varchar(20) default 'it''s' invisible",
    "u int unique",
    "v int check (v > 0)",
    "w json",
    "x datetime default current_timestamp on update current_timestamp",
    "`odd name``s` int not null",
];

async fn comes_back_as_it_was_defined() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "kept").await;
    let node = &sandbox.nodes()[0];
    node.execute_in(
        "kept",
        &format!("create table t (id int auto_increment primary key, {}, key (a), key (l, k))", COLUMNS.join(", ")),
    )
    .await?;
    node.execute_in("kept", "insert into t (id, u, v, f, l, m, n) values (1, 1, 1, '{}', now(), now(), now())")
        .await
        .unwrap_err();
    node.execute_in("kept", "set statement sql_mode = '' for insert into t (id, u, v, f) values (1, 1, 1, '{}')")
        .await?;
    let mut connection = node.connect().await?;
    let definition = "show create table kept.t";
    let before: Option<(String, String)> = connection.query_first(definition).await.unwrap();
    let sum = "select md5(group_concat(a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p, q, r, s, t, u, v, x, `odd name``s`)) from kept.t where id = 1";
    let rows = node.value(sum).await?;
    assert!(rows.is_some());
    let name = |column: &str| match column.strip_prefix('`') {
        Some(_) => "odd name`s".to_owned(),
        None => column.split(' ').next().unwrap().to_owned(),
    };
    let quoted = |column: &str| format!("`{}`", name(column).replace('`', "``"));
    let drops: Vec<String> = COLUMNS.iter().map(|column| format!("drop column {}", quoted(column))).collect();
    let sql = format!("alter table kept.t {}", drops.join(", "));
    schema(&sandbox, &["apply", "--keep-dropped", "7d", "-e", &sql]).expect_code(0);
    // Under a strict sql_mode a write that names none of them goes on.
    node.execute("insert into kept.t values ()").await?;
    let mut afterwards = Vec::new();
    for column in COLUMNS {
        let restored = schema(&sandbox, &["restore", &format!("kept.t.{}", quoted(column))]).expect_code(0);
        // Writes go on until the application names the column again.
        node.execute("insert into kept.t values ()").await.unwrap_or_else(|error| panic!("{column}: {error}"));
        let sql = restored.stderr.split("this removes it: ").nth(1).map(|sql| sql.lines().next().unwrap().to_owned());
        let has_no_default = column.ends_with("not null") || column.contains("not null comment");
        assert_eq!(sql.is_some(), has_no_default, "{column}: {}", restored.stderr);
        afterwards.extend(sql);
    }
    for sql in afterwards {
        node.execute(&sql).await?;
    }
    node.execute("insert into kept.t values ()").await.unwrap_err();
    let after: Option<(String, String)> = connection.query_first(definition).await.unwrap();
    let counter = |text: Option<(String, String)>| {
        text.unwrap()
            .1
            .replace("AUTO_INCREMENT=", "\n")
            .lines()
            .map(|line| line.trim_start_matches(|c: char| c.is_ascii_digit()).to_owned())
            .collect::<Vec<_>>()
    };
    assert_eq!(counter(before), counter(after));
    assert_eq!(node.value(sum).await?, rows);
    schema(&sandbox, &["verify"]).expect_code(0);
    Ok(())
}

async fn is_dropped_where_it_cannot_be_kept() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "kept").await;
    let node = &sandbox.nodes()[0];
    for sql in [
        "create table p (id int primary key, n int not null, unique (n))",
        "create table c (id int primary key, p int, foreign key (p) references p (id))",
        "create table watched (id int primary key)",
        "create trigger w after insert on watched for each row set @w = 1",
        "create table t (id int primary key, a int, b int as (a + 1) stored, d int)",
        "insert into t (id, a, d) values (1, 7, 8)",
        "insert into p values (1, 1)",
        "insert into watched values (1)",
    ] {
        node.execute_in("kept", sql).await?;
    }
    let apply = |sql: &str, more: &[&str]| {
        schema(&sandbox, &[&["apply", "--keep-dropped", "7d", "--database", "kept", "-e", sql][..], more].concat())
    };
    // These are real drops, which ask as before, and say why.
    for (sql, why) in [
        ("alter table p drop column n", "unique key"),
        ("alter table c drop foreign key c_ibfk_1, drop column p", "foreign key"),
        ("drop table watched", "triggers"),
        ("drop database kept", "database"),
        ("truncate t", "what DROP names"),
    ] {
        let ran = apply(sql, &[]).expect_code(3);
        assert!(ran.stderr.contains("This destroys data"), "{sql}: {}", ran.stderr);
        let plan = schema(&sandbox, &["plan", "--keep-dropped", "7d", "--database", "kept", "-e", sql]).stdout;
        assert!(plan.contains("It is not kept") && plan.contains(why), "{sql}: {plan}");
    }
    // A name that is taken again, twice, and another object that has the old name.
    apply("alter table t drop column d; alter table t add column d int default 1; alter table t drop column d", &[])
        .expect_code(0);
    apply("alter table t add column d varchar(5) default 'new'; drop table c", &[]).expect_code(0);
    apply("create table c (id int primary key)", &[]).expect_code(0);
    let taken = schema(&sandbox, &["restore", "kept.t.d"]).expect_code(3);
    assert!(taken.stderr.contains("--as d_old"), "{}", taken.stderr);
    schema(&sandbox, &["restore", "kept.c"]).expect_code(3);
    schema(&sandbox, &["restore", "kept.c", "--as", "c_old"]).expect_code(0);
    everywhere(&sandbox, "select count(*) from kept.c_old", "0").await;
    // The last one comes first; an older one has its name of today.
    let status = json(&schema(&sandbox, &["status", "--format", "json"]).expect_code(0).stdout);
    let kept: Vec<&str> =
        status["kept"].as_array().unwrap().iter().map(|one| one["kept_as"].as_str().unwrap()).collect();
    assert_eq!(kept.len(), 1, "what the migration itself has made is no loss: {kept:?}");
    schema(&sandbox, &["restore", kept[0], "--as", "first"]).expect_code(0);
    everywhere(&sandbox, "select first from kept.t", "8").await;
    schema(&sandbox, &["restore", "kept.nobody"]).expect_code(2);
    Ok(())
}

async fn leaves_the_indexes_and_checks_of_a_drop() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "kept").await;
    let node = &sandbox.nodes()[0];
    let columns = "id int primary key, a int, b int, c int, unique ub (b), key ab (a, b), key c (c), \
                   constraint has_b check (b is not null)";
    let change = |table: &str| format!("alter table kept.{table} drop b; ");
    for table in ["ours", "plain"] {
        node.execute(&format!("create table kept.{table} ({columns})")).await?;
        node.execute(&format!("insert into kept.{table} values (1, 2, 3, 4)")).await?;
    }
    node.execute(&change("plain")).await?;
    schema(&sandbox, &["apply", "--keep-dropped", "7d", "-e", &change("ours")]).expect_code(0);
    let mut connection = node.connect().await?;
    let mut shown = async |table: &str| {
        let sql = format!("show create table kept.{table}");
        let (_, text): (String, String) = connection.query_first(sql).await.unwrap().unwrap();
        text.lines().skip(1).filter(|line| !line.starts_with("  `galera_schema_kept_")).collect::<String>()
    };
    assert_eq!(shown("ours").await, shown("plain").await);
    node.execute("insert into kept.ours values (2, 2, 4)").await?;
    // A name that was taken meanwhile stays with its new owner.
    node.execute("create index ub on kept.ours (c, a)").await?;
    let notes = schema(&sandbox, &["restore", "--yes", "kept.ours.b"]).expect_code(0).stderr;
    assert!(notes.contains("UNIQUE KEY `ub` (`b`)") && notes.contains("ADD CONSTRAINT `has_b`"), "{notes}");
    let restored = shown("ours").await;
    assert!(restored.contains("KEY `ab` (`a`,`b`)") && restored.contains("KEY `ub` (`c`,`a`)"), "{restored}");
    everywhere(&sandbox, "select b from kept.ours where id = 1", "3").await;
    Ok(())
}

async fn is_removed_when_its_time_is_over() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "kept").await;
    let node = &sandbox.nodes()[0];
    for sql in [
        "create table t (id int primary key, a int not null, b int, note varchar(20))",
        "create table large (id int primary key, text varchar(1000))",
        "create table later (id int primary key)",
        "insert into t select seq, seq, seq, 'x' from seq_1_to_1000",
        "insert into large select seq, repeat('x', 1000) from seq_1_to_20000",
        "insert into later values (1)",
    ] {
        node.execute_in("kept", sql).await?;
    }
    let drop = |sql: &str, time: &str| {
        schema(&sandbox, &["apply", "--keep-dropped", time, "--database", "kept", "-e", sql]).expect_code(0)
    };
    drop("alter table t drop column a, drop column b; drop table large", "1s");
    drop("drop table later", "7d");
    tokio::time::sleep(Duration::from_millis(1100)).await;
    let refused = schema(&sandbox, &["purge"]).expect_code(3);
    assert!(
        refused.stderr.contains("This destroys data") && refused.stderr.contains("purge --accept data-loss@"),
        "{}",
        refused.stderr
    );

    // Where the files of a table would hold up writes for longer than the policy allows, the nodes remove it one by one.
    let config = std::fs::read_to_string(sandbox.schema_toml()).unwrap();
    let strict = sandbox.schema_toml().with_file_name("strict.toml");
    std::fs::write(&strict, config.replace("[policy]", "[policy]\nmax_stall = \"1ms\"")).unwrap();
    let purged = schema_with(&strict, &["purge", "--yes", "--format", "ndjson"]).expect_code(0);
    let events: Vec<Value> = purged.stdout.lines().map(json).collect();
    let of = |kind: &str| events.iter().filter(|event| event["kind"] == kind).count();
    assert_eq!((of("drained"), of("toi_sent")), (0, 2), "{}", purged.stdout);
    assert!(purged.stdout.contains("_discarded_at_"), "{}", purged.stdout);
    let kept = "select group_concat(distinct table_name order by 1) from information_schema.columns where table_schema = 'kept' \
                and concat(table_name, column_name) like '%kept_%'";
    for node in sandbox.nodes() {
        let left = node.value(kept).await?.unwrap();
        assert!(left.ends_with("_later") && !left.contains(','), "{}: {left}", node.name());
    }
    let idle = schema(&sandbox, &["purge", "--yes"]).expect_code(0);
    assert!(idle.stdout.contains("kept.later"), "{}", idle.stdout);
    // One that is named goes before its time.
    schema(&sandbox, &["purge", "--yes", "kept.later"]).expect_code(0);
    everywhere(&sandbox, "select count(*) from information_schema.tables where table_schema = 'kept'", "1").await;
    schema(&sandbox, &["verify"]).expect_code(0);
    Ok(())
}
