//! What a change takes away is missed by somebody: what the plan names beforehand is held against what fails afterwards.

use std::collections::BTreeSet;
use std::path::Path;

use galera_schema::plan::facts::TableName;
use galera_schema::sandbox::{Error, Node, Options, Scoped};
use galera_schema::sql::{Dialect, ServerVersion, quote_text};
use galera_schema::usage::{Known, Reading, Thing, uses};
use mysql_async::prelude::Queryable;
use serde_json::Value;

use crate::pinned::{PYTHON_FRAMEWORKS, python};
use crate::support::{Ran, Test, database, other_server, schema, shared};

/// The tests of this area.
pub fn tests() -> Vec<Test> {
    vec![
        test!(Long, what_fails_afterwards_was_named),
        test!(Quick, a_query_of_a_view_uses_the_table_under_it),
        test!(Full, the_trigger_of_a_run_is_no_query),
        test!(Long, queries_of_a_framework_are_found),
    ]
}

const SCHEMA: &[&str] = &[
    "create table customers (id int auto_increment primary key, email varchar(50), state varchar(10) default 'new', visits int default 0, \
     born date, key by_email (email), key by_state (state))",
    "create table orders (id int auto_increment primary key, customer int, total int default 0, note varchar(20), state int default 0, \
     key by_customer (customer))",
    "create table audit (id int auto_increment primary key, what varchar(50), at datetime default current_timestamp)",
    "create table counters (name varchar(20) primary key, n int default 0)",
    "create table lonely (id int auto_increment primary key, a int, b int, key by_a (a))",
    "create sequence numbers increment by 0",
    "insert into customers (email) values ('a'), ('b')",
    "insert into orders (customer, total) values (1, 5)",
    "insert into counters values ('orders', 0)",
    "insert into lonely (a) values (1)",
    "create view v_all as select * from customers",
    "create view v_mail as select id, email from customers",
    "create view v_open as select o.id, c.email from orders o join customers c on c.id = o.customer where o.state = 0",
    "create view v_deep as select email from v_open",
    "create view v_hint as select id from orders force index (by_customer) where customer = 1",
    "create view v_total as select customer, sum(total) as total from orders group by customer",
    "create function f_visits(who int) returns int reads sql data return (select visits from customers where id = who)",
    "create function f_plain(state int) returns int deterministic return state + 1",
    "create view v_visits as select id, f_visits(id) as visits from customers",
    "create procedure p_state() begin if exists (select 1 from customers where state = 'new') then select 1; end if; end",
    "create procedure p_local(state int) begin declare email varchar(5) default 'x'; select email, state, id from customers; end",
    "create procedure p_insert() insert into audit values (null, 'x', now())",
    "create procedure p_cursor() begin declare a, b int; declare c cursor for select id, visits from customers; open c; fetch c into a, b; \
     close c; end",
    "create procedure p_text() begin set @s = 'select born from customers'; prepare s from @s; execute s; end",
    "create procedure p_call() begin call p_state(); end",
    "create procedure p_update() update orders set note = 'x' where id = 0",
    "create procedure p_star() select * from orders",
    "create procedure p_loop() begin for r in (select id, note from orders) do select r.note; end for; end",
    "create procedure p_number() select nextval(numbers)",
    "create trigger t_order after insert on orders for each row update counters set n = n + 1 where name = 'orders'",
    "create trigger t_total before update on orders for each row set new.total = coalesce(new.total, old.total)",
    "create trigger t_gone after delete on customers for each row insert into audit (what) values (old.email)",
    "create event e_clean on schedule every 1 day disable do delete from audit where at < now() - interval 1 year",
    "create event e_visits on schedule every 1 day disable do begin update customers set visits = 0 where state = 'gone'; end",
];

/// Every object, and what runs it. Of triggers: the change of rows, `{}` is the table.
const RUN: &[(&str, &str)] = &[
    ("v_all", "select * from v_all"),
    ("v_mail", "select * from v_mail"),
    ("v_open", "select * from v_open"),
    ("v_deep", "select * from v_deep"),
    ("v_hint", "select * from v_hint"),
    ("v_total", "select * from v_total"),
    ("v_visits", "select * from v_visits"),
    ("f_visits", "select f_visits(1)"),
    ("f_plain", "select f_plain(1)"),
    ("p_state", "call p_state()"),
    ("p_local", "call p_local(1)"),
    ("p_insert", "call p_insert()"),
    ("p_cursor", "call p_cursor()"),
    ("p_text", "call p_text()"),
    ("p_call", "call p_call()"),
    ("p_update", "call p_update()"),
    ("p_star", "call p_star()"),
    ("p_loop", "call p_loop()"),
    ("p_number", "call p_number()"),
    ("t_order", "insert into {} (id) values (null)"),
    ("t_total", "update {} set id = id + 1000"),
    ("t_gone", "delete from {}"),
    ("e_clean", "begin not atomic delete from audit where at < now() - interval 1 year; end"),
    ("e_visits", "begin not atomic update customers set visits = 0 where state = 'gone'; end"),
];

const CHANGES: &[&str] = &[
    "alter table customers drop column state",
    "alter table customers drop column email",
    "alter table customers drop column visits",
    "alter table customers drop column born",
    "alter table customers rename column state to status",
    "alter table customers rename column email to mail",
    "alter table customers change visits seen int",
    "alter table customers change visits visits bigint",
    "alter table customers add column extra int",
    "alter table customers rename index by_email to mail",
    "alter table customers drop key by_state",
    "alter table customers modify state varchar(20)",
    "alter table customers rename to people",
    "alter table orders drop column note",
    "alter table orders drop column total",
    "alter table orders drop column state",
    "alter table orders drop column customer",
    "alter table orders rename column total to amount",
    "drop index by_customer on orders",
    "alter table orders rename key by_customer to of_customer",
    "rename table orders to purchases",
    "drop table orders",
    "drop table audit",
    "alter table audit drop column what",
    "alter table audit add column who int",
    "alter table audit rename column at to happened",
    "rename table audit to trail",
    "drop table counters",
    "alter table counters rename column n to number",
    "drop view v_open",
    "drop view v_mail",
    "create or replace view v_open as select id from orders",
    "drop function f_visits",
    "drop procedure p_state",
    "drop sequence numbers",
    "drop table lonely",
    "alter table lonely drop column a",
    "rename table customers to old, lonely to customers",
    "rename table counters to c2; rename table c2 to counters",
    "alter table customers drop column state; alter table customers add column state varchar(10)",
    "alter table orders drop column total; create or replace trigger t_total before update on orders for each row set new.note = 'x'; \
     drop view v_total",
    "create or replace table audit (id int auto_increment primary key, what varchar(50))",
];

/// What fails when it is run, without leaving a trace.
async fn failing(node: &Node) -> BTreeSet<String> {
    let mut found = BTreeSet::new();
    for (object, run) in RUN {
        let mut run = (*run).to_owned();
        if run.contains("{}") {
            let table =
                format!("select event_object_table from information_schema.triggers where trigger_name = '{object}'");
            let Some(table) = node.value(&table).await.unwrap() else { continue };
            run = run.replace("{}", &table);
        }
        if let Err(error) =
            node.execute_in("uses", &format!("begin not atomic start transaction; {run}; rollback; end")).await
        {
            let error = error.to_string();
            // What was dropped itself is missed by nobody.
            let own = [format!("uses.{object}' doesn't exist"), format!("uses.{object} does not exist")];
            if !own.iter().any(|own| error.contains(own)) {
                found.insert((*object).to_owned());
            }
        }
    }
    found
}

async fn what_fails_afterwards_was_named() -> Result<(), Error> {
    let sandbox = shared().await;
    let node = &sandbox.nodes()[0];
    let (mut missed, mut needless, mut named_in_all) = (Vec::new(), Vec::new(), 0);
    for (number, change) in CHANGES.iter().enumerate() {
        database(&sandbox, "uses").await;
        for sql in SCHEMA {
            node.execute_in("uses", sql).await?;
        }
        if number == 0 {
            assert_eq!(failing(node).await, BTreeSet::new(), "nothing fails before");
        }
        let plan = schema(&sandbox, &["plan", "--format", "json", "--database", "uses", "-e", change]);
        let json: Value = serde_json::from_str(&plan.stdout).unwrap_or_else(|_| panic!("{change}: {}", plan.stderr));
        let statements = json["statements"].as_array().unwrap();
        let all = statements.iter().filter_map(|statement| statement["dependents"].as_array()).flatten();
        let name = |dependent: &Value| dependent["object"]["name"].as_str().unwrap().to_owned();
        let (named, sure): (BTreeSet<String>, BTreeSet<String>) = (
            all.clone().map(name).collect(),
            all.clone().filter(|dependent| dependent["sure"] == true).map(name).collect(),
        );
        node.execute_in("uses", "set foreign_key_checks = 1").await?;
        for sql in change.split("; ") {
            node.execute_in("uses", sql).await?;
        }
        let fails = failing(node).await;
        let refused = statements.iter().any(|statement| statement["method"] == "REFUSE");
        let triggers = fails.iter().any(|object| object.starts_with("t_"));
        if refused != triggers {
            missed.push(format!("{change}: refused: {refused}, a trigger fails: {triggers}"));
        }
        named_in_all += named.len();
        missed.extend(fails.difference(&named).map(|object| format!("{change}: {object}")));
        needless.extend(
            named
                .difference(&fails)
                .map(|object| format!("{change}: {object}{}", if sure.contains(object) { "" } else { " (may)" })),
        );
    }
    assert!(missed.is_empty(), "fails and was not named:\n{}\nneedless:\n{}", missed.join("\n"), needless.join("\n"));
    assert!(needless.len() * 20 <= named_in_all, "of {named_in_all} named, these work:\n{}", needless.join("\n"));
    Ok(())
}

async fn a_query_of_a_view_uses_the_table_under_it() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "uses").await;
    for sql in ["create table t (id int primary key, a int)", "create view v as select a from t"] {
        sandbox.nodes()[0].execute_in("uses", sql).await?;
    }
    let mut queries = tempfile::NamedTempFile::new().unwrap();
    std::io::Write::write_all(&mut queries, b"select * from uses.v;\nselect 1;\n").unwrap();
    let file = queries.path().to_str().unwrap();
    let ran = schema(&sandbox, &["uses", "uses.t.a", "--queries", file, "--format", "json"]);
    let answer: Value = serde_json::from_str(&ran.stdout).unwrap();
    let through: Vec<&Value> = answer["queries"].as_array().unwrap().iter().map(|query| &query["through"]).collect();
    assert_eq!(through, ["uses.v"], "{answer}");
    Ok(())
}

async fn the_trigger_of_a_run_is_no_query() -> Result<(), Error> {
    let extra_my_cnf = "performance_schema = ON\n".to_owned();
    let sandbox =
        Scoped::up("uses", &Options { nodes: 1, server_dir: other_server(), extra_my_cnf, ..Options::default() })
            .await?;
    database(&sandbox, "uses").await;
    for sql in [
        "create table t (id int primary key, a int)",
        "create trigger galera_schema_guard_m1 after delete on t for each row update t set a = 1",
        "drop trigger galera_schema_guard_m1",
        "select a from t",
    ] {
        sandbox.nodes()[0].execute_in("uses", sql).await?;
    }
    let found = schema(&sandbox, &["uses", "uses.t.a"]).stdout;
    assert!(found.contains("SELECT") && !found.contains("galera_schema_guard"), "{found}");
    Ok(())
}

/// The columns of the application's tables, in `uses_queries.py`.
const TABLES: &[(&str, &[&str])] = &[
    ("users", &["id", "email", "name", "state", "team_id"]),
    ("orders", &["id", "user_id", "total", "state", "note"]),
    ("teams", &["id", "name", "email"]),
];

/// A digest as a statement that the server can prepare.
fn preparable(digest: &str) -> String {
    let text = ["lower", "coalesce"]
        .iter()
        .fold(digest.to_owned(), |text, name| text.replace(&format!("`{name}` ("), &format!("{name} (")));
    let columns = text.split(" VALUES ").next().unwrap_or_default().matches(',').count() + 1;
    let row = format!("VALUES ({})", vec!["?"; columns].join(", "));
    text.replace("VALUES (...)", &row).replace("(...)", "(?)").replace(", ...", ", ?")
}

/// The statements that the server does not take.
async fn refused<'t>(connection: &mut mysql_async::Conn, digests: &[&'t str]) -> BTreeSet<&'t str> {
    let mut refused = BTreeSet::new();
    for digest in digests {
        let prepare = format!("prepare p from {}", quote_text(&preparable(digest)));
        if connection.query_drop(prepare).await.is_err() {
            refused.insert(*digest);
        }
    }
    refused
}

/// Whether a query uses a column is what the server says once the column has another name.
async fn queries_of_a_framework_are_found() -> Result<(), Error> {
    let extra_my_cnf = "performance_schema = ON\nperformance_schema_digests_size = 20000\nmax_digest_length = 8192\n\
                        performance_schema_max_digest_length = 8192\n";
    let options =
        Options { nodes: 1, server_dir: other_server(), extra_my_cnf: extra_my_cnf.to_owned(), ..Options::default() };
    let sandbox = Scoped::up("uses", &options).await?;
    let node = &sandbox.nodes()[0];
    node.execute("create database orm").await?;
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/live/uses_queries.py");
    let mut application = python(&PYTHON_FRAMEWORKS);
    application.arg(script).arg(node.client_home().join("my.cnf")).arg("orm");
    Ran::from(application.output().unwrap()).expect_code(0);

    let mut connection = node.connect().await?;
    let seen = "select distinct digest_text from performance_schema.events_statements_summary_by_digest where schema_name = 'orm' \
                and digest_text regexp '^(SELECT .* FROM|INSERT|UPDATE|DELETE|WITH) '";
    let digests: Vec<String> = connection.query(seen).await.unwrap();
    for sql in ["use orm", "set sql_mode = 'IGNORE_SPACE'"] {
        connection.query_drop(sql).await.unwrap();
    }
    let all: Vec<&str> = digests.iter().map(String::as_str).collect();
    let unclear = refused(&mut connection, &all).await;
    assert!(unclear.len() * 100 <= all.len(), "{} of {} cannot be asked: {unclear:#?}", unclear.len(), all.len());
    let all: Vec<&str> = all.into_iter().filter(|digest| !unclear.contains(digest)).collect();
    assert!(all.len() >= 1000, "only {} queries", all.len());

    let dialect = Dialect::new(ServerVersion::new(10, 11, 19));
    let columns = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
    let known: Known = TABLES.iter().map(|(table, names)| (TableName::new("orm", *table), columns(names))).collect();
    let reading = Reading { dialect, database: Some("orm"), known: &known };
    let read: Vec<_> = all.iter().map(|digest| (*digest, uses(digest, &reading))).collect();
    let unread: Vec<&str> =
        read.iter().filter(|(_, uses)| !uses.unread.is_empty()).map(|(digest, _)| *digest).collect();
    assert!(unread.len() * 100 <= all.len(), "{} of {} are not parsed: {unread:#?}", unread.len(), all.len());
    for (table, column) in [("users", "email"), ("orders", "state"), ("teams", "name")] {
        node.execute_in("orm", &format!("alter table {table} rename column {column} to gone")).await?;
        let fail = refused(&mut connection, &all).await;
        node.execute_in("orm", &format!("alter table {table} rename column gone to {column}")).await?;
        let thing = Thing::column(&TableName::new("orm", table), column);
        let found: BTreeSet<&str> =
            read.iter().filter(|(_, uses)| uses.of(&thing).is_some()).map(|(digest, _)| *digest).collect();
        let (missed, needless): (Vec<_>, Vec<_>) =
            (fail.difference(&found).collect(), found.difference(&fail).collect());
        eprintln!(
            "{table}.{column}: {} of {} queries use it, {} more are named",
            fail.len(),
            all.len(),
            needless.len()
        );
        assert!(fail.len() > 50, "{table}.{column}: only {} queries use it", fail.len());
        assert!(missed.is_empty(), "{table}.{column} is missed in {missed:#?}");
        assert!(needless.len() * 20 <= found.len(), "{table}.{column} is not used in {needless:#?}");
    }
    let answer = schema(&sandbox, &["uses", "orm.users.email", "--format", "json"]).expect_code(0);
    let answer: Value = serde_json::from_str(&answer.stdout).unwrap();
    assert!(answer["queries"].as_array().unwrap().len() > 50, "{answer}");
    Ok(())
}
