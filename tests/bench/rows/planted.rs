//! Tables with every type and kind of key, and differences that can be planted in them. The live tests use them too.

use galera_schema::sandbox::{Node, Sandbox};
use mysql_async::prelude::Queryable;
use serde_json::{Value, json};

/// The rows of most tables: more than one range, and more than are listed at once.
pub const ROWS: u64 = 1_200;

const TABLES: &str = "
create table types (id int primary key, n int not null, hits bigint not null default 0, f float, d double, fixed double(8,3),
    money decimal(30,10), big bigint unsigned, bits bit(64), y year, e enum('', 'a'), s set('a', 'b'), day date, t time(6),
    dt datetime(6), ts timestamp(6) null, a varchar(20), b varchar(20), word varchar(20), blank varchar(20),
    latin varchar(9) charset latin1, wide varchar(9) charset utf16, bytes varbinary(9), fix binary(3), note text, doc json,
    place point, u uuid, ip inet6, hidden int invisible, twice int as (big % 1000 * 2) stored, luck double as (rand()) virtual,
    changed timestamp not null default '2020-01-01' on update current_timestamp, last int) default charset utf8mb4;
insert into types (id, n, f, d, fixed, money, big, bits, y, e, s, day, t, dt, ts, a, b, word, blank, latin, wide, bytes, fix, note,
    doc, place, u, ip, hidden, last)
  select seq, seq, 1, -1.2345678901234567e-14, 1.5, 1, seq, ~0, 0, '', 'a', '2020-02-31', '-1:00:00', '0000-00-00',
    '2024-10-27 00:30:00', 'x,1', 'y', 'plumless', '', 'é', 'é', x'ff00', 'a', 'text', '{}', point(1, 2),
    '123e4567-e89b-12d3-a456-426655440000', '::1', 1, 1 from seq_1_to_1200;
create table blobs (id int primary key, n int not null, body longblob);
insert into blobs select seq, seq, if(seq = 1, repeat('x', 12000000), 'x') from seq_1_to_3;
create table parts (id int primary key, n int not null, v int) partition by hash (id) partitions 4;
insert into parts select seq, seq, seq from seq_1_to_1200;
create table keyless (n int, v varchar(9));
insert into keyless select seq, 'a' from seq_1_to_1200;
create table history (id int primary key, n int not null, v int) with system versioning;
insert into history select seq, seq, 0 from seq_1_to_1200;
create table by_transaction (id int primary key, n int not null, v int, s bigint unsigned as row start,
    e bigint unsigned as row end, period for system_time (s, e)) with system versioning;
create table queue (id int primary key)";

/// The table, its key, and the values of that for each `seq`. The first row has the most awkward one.
const KEYS: &[(&str, &str, &str)] = &[
    ("k_unsigned", "k bigint unsigned primary key", "18446744073709551615 - seq + 1"),
    ("k_decimal", "k decimal(30,10) primary key", "10000000000000000000 + seq / 10000"),
    ("k_float", "k float primary key", "(600e0 - seq) / 7"),
    ("k_double", "k double primary key", "pow(1.7, seq - 600e0)"),
    ("k_bit", "k bit(64) primary key", "~0 - seq + 1"),
    (
        "k_text",
        "k varchar(20) charset utf8mb4 primary key",
        "concat(elt(1 + seq % 4, 'a', '😀''\\\\', 'B', 'é'), seq, ' ')",
    ),
    ("k_latin", "k char(20) charset latin1 primary key", "concat(elt(1 + seq % 3, 'z', 'Ö', 'ä'), seq)"),
    ("k_utf16", "k varchar(20) charset utf16 primary key", "concat('é', seq)"),
    ("k_binary", "k binary(20) primary key", "unhex(md5(seq))"),
    ("k_prefix", "k text, primary key (k(12))", "concat(seq, repeat('x', 30))"),
    ("k_date", "k date primary key", "elt(least(seq, 3), '2020-02-31', '0000-00-00', '2021-01-01' + interval seq day)"),
    (
        "k_timestamp",
        "k timestamp(3) not null default 0 primary key",
        "if(seq = 1, 0, '2024-10-27' + interval seq * 7.001 second)",
    ),
    ("k_uuid", "k uuid primary key", "concat(left(md5(seq), 12), '1aaa8', right(md5(seq), 15))"),
    ("k_inet6", "k inet6 primary key", "concat(hex(seq * 31), '::1')"),
    ("k_enum", "k enum('z', '2', 'a'), primary key (k, n)", "if(seq = 1, 'invalid', elt(1 + seq % 3, 'z', 'z', 'a'))"),
    ("k_set", "k set('z', 'a'), primary key (k, n)", "seq % 4"),
    ("k_year", "k year, primary key (k, n desc)", "if(seq % 3 = 1, 0, 2000 + seq % 3)"),
    ("k_unique", "k int not null, unique key (k)", "0 - cast(seq as signed)"),
];

/// A difference on one node. `{n}` in the statement is the number of a row; it is odd, and the load writes to even ones.
#[derive(Clone, Debug)]
pub struct Plant {
    pub table: &'static str,
    pub sql: String,
    /// For each row that differs then, the columns that do.
    pub rows: Vec<Vec<&'static str>>,
}

/// One of each kind.
pub fn plants() -> Vec<Plant> {
    let plant = |table, sql: &str, rows: &[&[&'static str]]| Plant {
        table,
        sql: sql.to_owned(),
        rows: rows.iter().map(|columns| columns.to_vec()).collect(),
    };
    let columns: &[(&str, &[&str])] = &[
        ("blank = null", &["blank"]),
        ("blank = ' '", &["blank"]),
        ("b = 'Y'", &["b"]),
        ("a = 'x', b = '1,y'", &["a", "b"]),
        // The two words have the same CRC-32.
        ("word = 'buckeroo'", &["word"]),
        ("f = 1.0000001", &["f"]),
        ("d = -1.2345678901234565e-14", &["d"]),
        ("fixed = 1.501", &["fixed"]),
        ("money = 1.0000000001", &["money"]),
        ("big = big + 1", &["big", "twice"]),
        ("bits = ~0 - 1", &["bits"]),
        ("y = 2000", &["y"]),
        ("e = 'invalid'", &["e"]),
        ("s = 'a,b'", &["s"]),
        ("day = '2020-03-02'", &["day"]),
        ("t = '1:00:00'", &["t"]),
        ("dt = null", &["dt"]),
        // Both are half past two in Berlin.
        ("ts = '2024-10-27 01:30:00'", &["ts"]),
        ("latin = 'e'", &["latin"]),
        ("wide = 'É'", &["wide"]),
        ("bytes = x'fe00'", &["bytes"]),
        ("fix = 'a '", &["fix"]),
        ("note = 'text '", &["note"]),
        ("doc = '{ }'", &["doc"]),
        ("place = point(2, 1)", &["place"]),
        ("u = '123e4567-e89b-12d3-a456-426655440001'", &["u"]),
        ("ip = '::2'", &["ip"]),
        ("hidden = 2", &["hidden"]),
        ("last = 2", &["last"]),
    ];
    let of_column = |(set, columns): &(&str, &[&'static str])| {
        plant("types", &format!("update types set {set}, changed = changed where id = {{n}}"), &[columns])
    };
    let of_key = |(table, ..): &(&'static str, _, _)| {
        plant(table, &format!("update {table} set v = v + 1 where n in (1, {{n}})"), &[&["v"], &["v"]])
    };
    let others = [
        plant("types", "delete from types where id = {n}", &[&[]]),
        plant("types", "insert into types (id, n) values (-{n}, 0)", &[&[]]),
        plant(
            "blobs",
            "update blobs set body = concat(left(body, 11999990), lpad({n}, 10, 0)) where id = 1",
            &[&["body"]],
        ),
        // Two rows swap their values.
        plant("parts", "update parts set v = 2 * {n} + 2 - v where id in ({n}, {n} + 2)", &[&["v"], &["v"]]),
        plant("keyless", "update keyless set v = 'A' where n = {n}", &[&[], &[]]),
        // Two copies cancel out in XOR.
        plant("keyless", "insert into keyless values ({n}, 'a'), ({n}, 'a')", &[&[]]),
        // Only the history keeps a trace.
        plant(
            "history",
            "insert into history values (-{n}, 0, 0); set timestamp = @@timestamp + 1; delete from history where id = -{n}",
            &[&[]],
        ),
        plant("by_transaction", "insert into by_transaction (id, n, v) values (-{n}, 0, 0)", &[&[]]),
    ];
    columns.iter().map(of_column).chain(KEYS.iter().map(of_key)).chain(others).collect()
}

const LENIENT: &str = "set session sql_mode = 'ALLOW_INVALID_DATES', time_zone = '+00:00', wsrep_sync_wait = 1";

/// Makes the database `rows` with all tables, the same on every node.
pub async fn prepare(sandbox: &Sandbox) {
    let mut conn = sandbox.nodes()[0].connect().await.unwrap();
    let keyed = KEYS.iter().map(|(table, key, value)| {
        format!(
            "; create table {table} (n int not null, v int, {key}); \
             insert into {table} (n, v, k) select seq, 0, {value} from seq_1_to_{ROWS}"
        )
    });
    let all = format!(
        "set names utf8mb4; {LENIENT}; create database `rows`; use `rows`; {TABLES}{}",
        keyed.collect::<String>()
    );
    for sql in all.split(';') {
        conn.query_drop(sql).await.unwrap_or_else(|error| panic!("{sql}: {error}"));
    }
    conn.disconnect().await.unwrap();
    // INSERT .. SELECT into such a table stays on its node (10.11.19).
    let fill = "insert into by_transaction (id, n, v) select seq, seq, 0 from seq_1_to_1200; update by_transaction set v = 1 where id < 9";
    for node in sandbox.nodes() {
        on_one_node(node, "rows", fill).await;
    }
}

/// Runs statements outside replication, once the node has applied what the others did.
pub async fn on_one_node(node: &Node, database: &str, statements: &str) {
    let mut conn = node.connect().await.unwrap();
    let all = format!(
        "set names utf8mb4; {LENIENT}; select 1; use `{database}`; \
         set session wsrep_on = off, sql_log_bin = 0, timestamp = 1700000000; {statements}"
    );
    for sql in all.split(';') {
        conn.query_drop(sql).await.unwrap_or_else(|error| panic!("{sql}: {error}"));
    }
    conn.disconnect().await.unwrap();
}

impl Plant {
    /// Plants it. No two with different numbers, up to 290, touch the same row.
    pub async fn on(&self, node: &Node, number: usize) {
        let sql = self.sql.replace("{n}", &Self::row(number).to_string());
        on_one_node(node, "rows", &sql).await;
    }

    fn row(number: usize) -> usize {
        5 + number * 37 % 293 * 4
    }

    /// What `verify` must say of it, in the form of [`reported`].
    pub fn expected(&self, node: &Node, number: usize) -> Vec<Value> {
        let id = (self.table == "types").then(|| Self::row(number).to_string());
        self.rows.iter().map(|columns| json!([format!("rows.{}", self.table), id, columns, [node.name()]])).collect()
    }
}

/// For each row in an answer: the table, in `types` the number of the row, the columns, and the nodes in the minority.
pub fn reported(answer: &Value) -> Vec<Value> {
    let one = |row: &Value| {
        let id =
            row["key"]["id"].as_str().filter(|_| row["object"] == "rows.types").map(|id| id.trim_start_matches('-'));
        json!([row["object"], id, row["columns"], row["groups"][1]])
    };
    answer["differences"].as_array().unwrap().iter().map(one).collect()
}

/// Takes one of each wanted entry out of a list; whether all were there.
pub fn take(from: &mut Vec<Value>, wanted: &[Value]) -> bool {
    let found = wanted.iter().filter_map(|one| Some(from.swap_remove(from.iter().position(|other| other == one)?)));
    found.count() == wanted.len()
}
