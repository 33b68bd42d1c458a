//! Nothing that destroys data happens without a person's word, and what a server cuts is known.

use std::io::{Read, Write};
use std::process::Stdio;

use galera_schema::ddl::model::Catalog;
use galera_schema::ddl::{Fit, ServerProfile, fit};
use galera_schema::sandbox::{Error, Sandbox};
use mysql_async::prelude::Queryable;
use nix::sys::signal::Signal;

use crate::resume::{Running, quick_config};
use crate::running::{assert_all_home, cluster};
use crate::support::{BINARY, Ran, Test, database, schema, schema_with, shared};

/// The tests of this area.
pub fn tests() -> Vec<Test> {
    vec![
        test!(Quick, needs_a_word_without_a_terminal),
        test!(Full, is_asked_for_on_the_terminal),
        test!(Full, what_remains_is_shown_before_it_runs),
        test!(Quick, a_delete_is_counted_and_an_emptied_table_is_named),
        test!(Quick, values_are_cut_as_known),
    ]
}

const TABLES: &[&str] = &[
    "create table loss.t (id int primary key, title varchar(128) not null, at datetime not null, n int)",
    "insert into loss.t select seq, repeat('x', 100), now(), seq from loss.seq_1_to_500",
    "create table loss.p (id int primary key) partition by range (id) (partition p0 values less than (100), partition p1 values less \
     than (1000))",
    "insert into loss.p select seq from loss.seq_1_to_500",
    "analyze table loss.t, loss.p",
];

async fn tables(sandbox: &Sandbox) -> Result<(), Error> {
    database(sandbox, "loss").await;
    for sql in TABLES {
        sandbox.nodes()[0].execute(sql).await?;
    }
    Ok(())
}

async fn a_delete_is_counted_and_an_emptied_table_is_named() -> Result<(), Error> {
    let sandbox = cluster().await;
    tables(&sandbox).await?;
    let planned = schema(&sandbox, &["plan", "-e", "delete from loss.t where n <= 120"]).expect_code(0).stdout;
    assert!(planned.contains("about 120 match now") && !planned.contains("Destroys data"), "{planned}");

    let (emptying, named) = (["apply", "-e", "delete from loss.t"], "All rows of `loss.t` are deleted.");
    let rows =
        async || sandbox.nodes()[0].value("set statement wsrep_sync_wait = 1 for select count(*) from loss.t").await;
    let config = quick_config(&sandbox);
    let policy = std::fs::read_to_string(&config).unwrap();
    std::fs::write(&config, policy.replace("[policy]", "[policy]\nconfirm_delete_all = false")).unwrap();
    let refused = schema(&sandbox, &emptying).expect_code(3);
    assert!(refused.stderr.contains(named), "{}", refused.stderr);
    assert_eq!(rows().await?.as_deref(), Some("500"));

    schema_with(config.path(), &emptying).expect_code(0);
    assert_eq!(rows().await?.as_deref(), Some("0"));
    Ok(())
}

async fn needs_a_word_without_a_terminal() -> Result<(), Error> {
    let sandbox = cluster().await;
    tables(&sandbox).await?;
    let node = &sandbox.nodes()[0];
    let apply =
        |sql: &str, more: &[&str]| schema(&sandbox, &[&["apply", "--database", "loss", "-e", sql][..], more].concat());
    for (sql, named) in [
        ("drop table t", "Table `loss.t` is dropped with all its rows. That is about 500 rows"),
        ("truncate t", "All rows of `loss.t` are deleted."),
        ("create or replace table t (id int primary key)", "Table `loss.t` is replaced"),
        ("drop database loss", "All tables of database `loss` are dropped"),
        (
            "alter table t drop column title",
            "Column `title` of `loss.t` is dropped with its values. That is about 500 rows.",
        ),
        (
            "alter table t drop column title; alter table t add title varchar(129) not null",
            "MODIFY keeps the values: ALTER TABLE t MODIFY COLUMN title varchar(129) not null",
        ),
        ("alter table t modify at date not null", "changes from datetime to date: values that do not fit are cut."),
        (
            "set sql_mode = ''; alter table t modify title varchar(5) not null",
            "changes from varchar(128) to varchar(5)",
        ),
        ("alter ignore table t add unique (title)", "ALTER IGNORE deletes the rows of `loss.t`"),
        (
            "alter table p drop partition p0",
            "Partition `p0` of `loss.p` is dropped with its rows. That is about 99 rows",
        ),
        ("alter table p truncate partition p1", "Partition `p1` of `loss.p` is emptied"),
    ] {
        let ran = apply(sql, &[]).expect_code(3);
        assert!(
            ran.stderr.contains("there is no terminal to ask on") && ran.stderr.contains(named),
            "{sql}: {}",
            ran.stderr
        );
        assert!(ran.stderr.contains("--accept data-loss"), "{sql}: {}", ran.stderr);
        let rows = "select concat((select count(title) from loss.t), ' ', (select count(*) from loss.p))";
        assert_eq!(node.value(rows).await?.as_deref(), Some("500 500"), "{sql}");
    }
    // A program that reads events is refused as well, and so is a plan that was saved.
    let told = apply("drop table t", &["--format", "ndjson"]).expect_code(3).stdout;
    assert!(told.lines().last().is_some_and(|last| last.contains(r#""exit_code":3"#)), "{told}");
    let file = tempfile::NamedTempFile::new().unwrap();
    let path = file.path().to_str().unwrap();
    schema(&sandbox, &["plan", "--out", path, "-e", "drop table loss.t"]).expect_code(0);
    schema(&sandbox, &["apply", "--plan", path]).expect_code(3);

    // What loses nothing runs: values that fit, and what the plan itself has made.
    for sql in ["alter table t modify title varchar(100) not null", "create table n (id int primary key); drop table n"]
    {
        apply(sql, &[]).expect_code(0);
    }
    apply("set sql_mode = ''; alter table t modify title varchar(5) not null", &["--accept", "data-loss"])
        .expect_code(0);
    assert_eq!(node.value("select max(length(title)) from loss.t").await?.as_deref(), Some("5"));
    schema(&sandbox, &["apply", "--plan", path, "--accept", "data-loss"]).expect_code(3);
    apply("drop table t", &["--yes"]).expect_code(0);
    assert_all_home(&sandbox).await;
    Ok(())
}

/// Runs a shell's command line on a terminal of its own, and answers its first question.
fn on_terminal(command: &str, answer: &str, colour: bool) -> Ran {
    let mut script = crate::deadline::command("script");
    script.args(["-qefc", command, "/dev/null"]).env("TERM", "xterm").env_remove("NO_COLOR");
    if !colour {
        script.env("NO_COLOR", "1");
    }
    let mut child = script.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let mut shown = Vec::new();
    let mut out = child.stdout.take().unwrap();
    let mut byte = [0];
    while !shown.ends_with(b"[y/N] ") && out.read(&mut byte).unwrap() == 1 {
        shown.push(byte[0]);
    }
    // One that has ended without a question takes no answer.
    let mut input = child.stdin.take().unwrap();
    let _ = input.write_all(format!("{answer}\n").as_bytes());
    out.read_to_end(&mut shown).unwrap();
    let code = child.wait().unwrap().code().unwrap_or(-1);
    Ran { code, stdout: String::from_utf8_lossy(&shown).into_owned(), stderr: String::new() }
}

async fn is_asked_for_on_the_terminal() -> Result<(), Error> {
    let sandbox = cluster().await;
    tables(&sandbox).await?;
    let there = "select count(*) from information_schema.tables where table_schema = 'loss' and table_name = 't'";
    let program = format!("{BINARY} --config {}", sandbox.schema_toml().display());
    // Its standard input is a pipe, and the text holds what a terminal would obey.
    let piped = format!("printf 'drop /* \\033[2K\\r */ table loss.t' | {program} apply - 2> /dev/null");
    let no = on_terminal(&piped, "n", true).expect_code(3).stdout;
    let address = sandbox.nodes()[0].value("select @@port").await?.unwrap();
    for part in [
        "Table `loss.t` is dropped with all its rows.",
        "This destroys data on cluster `",
        &address,
        "Run this now? [y/N]",
    ] {
        assert!(no.contains(part), "{part}: {no}");
    }
    assert!(
        no.contains("\u{1b}[1m\u{1b}[31mThis destroys") || no.contains("\u{1b}[31mThis destroys"),
        "in red: {no:?}"
    );
    assert!(no.contains("\\u{1b}[2K") && !no.contains("\u{1b}[2K\r"), "{no:?}");
    assert_eq!(sandbox.nodes()[0].value(there).await?.as_deref(), Some("1"));
    // Events do not answer it either.
    let plain = on_terminal(&format!("{piped} --format ndjson"), "", false).expect_code(3).stdout;
    assert!(plain.contains("Run this now? [y/N]") && !plain.contains('\u{1b}'), "{plain:?}");
    let unasked = on_terminal(&format!("{program} apply --yes -e 'alter table loss.t add q int'"), "", false)
        .expect_code(0)
        .stdout;
    assert!(!unasked.contains("[y/N]"), "{unasked}");
    on_terminal(&piped, "yes", false).expect_code(0);
    assert_eq!(sandbox.nodes()[0].value(there).await?.as_deref(), Some("0"));
    let check = on_terminal(&format!("{program} balancer check"), "n", false).expect_code(3).stdout;
    assert!(check.contains("is taken out of service") && check.contains("on cluster `"), "{check}");
    assert_all_home(&sandbox).await;
    Ok(())
}

async fn what_remains_is_shown_before_it_runs() -> Result<(), Error> {
    let sandbox = cluster().await;
    tables(&sandbox).await?;
    let config = quick_config(&sandbox);
    let sql = "alter table loss.t add index i (n)";
    let mut run = Running::in_step(config.path(), &["apply", "--method", "rsu", "-e", sql]);
    assert!(run.until("admitted", 1));
    run.signal(Signal::SIGKILL);
    run.end();
    let command = |name: &str| format!("{BINARY} --config {} {name}", config.path().display());
    let resume = on_terminal(&command("resume"), "n", false).expect_code(3).stdout;
    assert!(resume.contains("These statements remain:") && resume.contains(sql), "{resume}");
    let abort = on_terminal(&command("abort"), "n", false).expect_code(3).stdout;
    assert!(
        abort.contains("ALTER TABLE `loss`.`t` DROP KEY `i`") && abort.contains("Undo this on cluster `"),
        "{abort}"
    );
    on_terminal(&command("abort"), "y", false).expect_code(0);
    assert_all_home(&sandbox).await;
    Ok(())
}

/// An old type, a value, and types to which a column changes, with what becomes of the value.
type Change = (&'static str, &'static str, &'static [(&'static str, Fit)]);

const CHANGES: &[Change] = &[
    (
        "varchar(20)",
        "'abcdefghij'",
        &[("varchar(5)", Fit::Refused), ("char(20)", Fit::Whole), ("tinytext", Fit::Whole), ("int", Fit::Refused)],
    ),
    ("varchar(20)", "'12.345'", &[("decimal(10,2)", Fit::Cut)]),
    ("varchar(30)", "'2020-01-01 10:11:12.5'", &[("date", Fit::Cut), ("datetime", Fit::Cut)]),
    (
        "text",
        "repeat('x', 300)",
        &[("tinytext", Fit::Refused), ("varchar(10)", Fit::Refused), ("mediumtext", Fit::Whole)],
    ),
    (
        "varchar(20) character set utf8mb4",
        "_utf8mb4 x'F09F9880'",
        &[("varchar(20) character set utf8mb3", Fit::Refused), ("varbinary(80)", Fit::Whole)],
    ),
    (
        "int",
        "-70000",
        &[
            ("smallint", Fit::Refused),
            ("int unsigned", Fit::Refused),
            ("bigint", Fit::Whole),
            ("varchar(3)", Fit::Refused),
        ],
    ),
    (
        "int",
        "16777217",
        &[("float", Fit::Cut), ("double", Fit::Whole), ("decimal(10,0)", Fit::Whole), ("bit(4)", Fit::Refused)],
    ),
    ("bigint", "9007199254740993", &[("double", Fit::Cut)]),
    (
        "decimal(10,4)",
        "1.2345",
        &[("decimal(10,2)", Fit::Cut), ("int", Fit::Cut), ("decimal(12,4)", Fit::Whole), ("double", Fit::Whole)],
    ),
    ("decimal(10,2)", "12345.25", &[("decimal(5,2)", Fit::Refused)]),
    ("double", "1.123456789012345", &[("float", Fit::Cut), ("double(16,2)", Fit::Cut), ("decimal(20,5)", Fit::Cut)]),
    ("float", "1.5", &[("double", Fit::Whole)]),
    (
        "datetime(6)",
        "'1960-01-01 10:11:12.345678'",
        &[("datetime", Fit::Cut), ("date", Fit::Cut), ("time(6)", Fit::Cut), ("timestamp(6)", Fit::Refused)],
    ),
    (
        "date",
        "'2020-03-04'",
        &[("datetime", Fit::Whole), ("int", Fit::Whole), ("varchar(10)", Fit::Whole), ("year", Fit::Refused)],
    ),
    ("enum('a','b','c')", "'b'", &[("enum('a','c')", Fit::Refused), ("enum('c','b','a')", Fit::Whole)]),
    ("set('a','b','c')", "'a,b'", &[("set('a','c')", Fit::Refused), ("varchar(5)", Fit::Whole)]),
];

/// What the program says of a change of types is what a server does: under a strict mode it refuses the statement, under none
/// it cuts the value, or it cuts it under both.
async fn values_are_cut_as_known() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "fits").await;
    let profile = ServerProfile::of("10.11.19".parse().unwrap());
    let mut conn = sandbox.nodes()[0].connect().await?;
    let mut wrong = Vec::new();
    for (old, value, changes) in CHANGES {
        for (new, expected) in *changes {
            let dump = format!("create table t (a {old}, b {new}) charset=latin1");
            let catalog = Catalog::from_dump(&dump, profile.settings.clone());
            let table = catalog.table(None, "t").table().unwrap().clone();
            let known = fit(&table.columns[0].data_type, &table.columns[1].data_type);
            let mut seen = Vec::new();
            for mode in ["STRICT_ALL_TABLES", ""] {
                let make = format!(
                    "set sql_mode = ''; create or replace table fits.t (id int primary key, c {old}) charset=latin1; insert into fits.t \
                     values (1, {value}); create or replace table fits.`then` as select c from fits.t; set sql_mode = '{mode}'"
                );
                conn.query_drop(make).await.unwrap();
                let altered = conn.query_drop(format!("alter table fits.t modify c {new}, algorithm=copy")).await;
                // Nothing is lost where the value still reads as it did, or is the same number.
                let same = "select count(*) from fits.t join fits.`then` where cast(t.c as char) like concat(cast(`then`.c as char), \
                            '%') or (cast(t.c + 0 as decimal(65,10)) = cast(`then`.c + 0 as decimal(65,10)) and t.c + 0 <> 0)";
                let same: Option<u8> = conn.query_first(same).await.unwrap();
                seen.push((altered.is_ok(), same == Some(1)));
            }
            let server = match seen[..] {
                [(true, true), (true, true)] => Fit::Whole,
                [(false, _), (true, false)] => Fit::Refused,
                [(true, false), (true, false)] => Fit::Cut,
                _ => panic!("{old} to {new}: {seen:?}"),
            };
            if known != *expected || server != *expected {
                wrong.push(format!("{old} to {new}: {expected:?} expected, {known:?} known, {server:?} on the server"));
            }
        }
    }
    conn.disconnect().await.unwrap();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    Ok(())
}
