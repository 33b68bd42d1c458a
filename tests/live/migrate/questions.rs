//! What `migrate` asks, and the ways to answer: in the next command, on the terminal, from a second command, after a dry run.

use std::io::Write;
use std::process::{Command, Stdio};

use galera_schema::sandbox::{Error, Sandbox};

use super::{columns, config, follow_next, line_with, ran, script, through};
use crate::support::{BINARY, Ran, Test, database, schema, shared};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Quick, an_answer_holds_for_one_statement),
        test!(Long, a_primary_key_is_put_back),
        test!(Quick, a_second_command_answers),
        test!(Full, the_terminal_is_asked),
        test!(Quick, a_dry_run_asks_all_and_changes_nothing),
    ]
}

const TWO_DROPS: &str = "alter table t drop a; alter table t drop b";

async fn two_drops(sandbox: &Sandbox, name: &str, options: &[&str]) -> Result<Command, Error> {
    database(sandbox, name).await;
    let made = "create table t (id int primary key, a int, b int); insert into t values (1, 1, 1)";
    sandbox.nodes()[0].execute_in(name, made).await?;
    Ok(through(&config(sandbox, "10s"), options, &script(sandbox, name, TWO_DROPS)))
}

async fn an_answer_holds_for_one_statement() -> Result<(), Error> {
    let sandbox = shared().await;
    let first = ran(two_drops(&sandbox, "one_by_one", &[]).await?).expect_code(1);
    let second = follow_next(&first.stderr).expect_code(1);
    assert_eq!(columns(&sandbox, "one_by_one", "t").await?, "id*,b");
    follow_next(&second.stderr).expect_code(0);
    assert_eq!(columns(&sandbox, "one_by_one", "t").await?, "id*");
    Ok(())
}

async fn a_primary_key_is_put_back() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "keyless").await;
    let made = "create table link (src int not null, name varbinary(200) not null, dst bigint null, primary key (src, name), key (dst, \
                src)); insert into link select seq, md5(seq), seq from seq_1_to_20000; analyze table link";
    sandbox.nodes()[0].execute_in("keyless", made).await?;
    let sql = "alter table link drop primary key; alter table link drop name, modify dst bigint not null; alter table link add primary \
               key (src, dst)";
    let options = ["--yes", "--accept", "no-duplicates,single-writer"];
    let refused = ran(through(&config(&sandbox, "25ms"), &options, &script(&sandbox, "keyless", sql))).expect_code(1);
    assert!(refused.stderr.contains("--accept write-stall@"), "{}", refused.stderr);
    assert_eq!(columns(&sandbox, "keyless", "link").await?, "src*,name*,dst", "{}", refused.stderr);
    assert!(!refused.stderr.contains("Next: "), "{}", refused.stderr);
    let answer = &refused.stderr[refused.stderr.rfind("write-stall@").unwrap()..][.."write-stall@12345678".len()];
    let options = [&options[..], &["--accept", answer]].concat();
    let ended = ran(through(&config(&sandbox, "25ms"), &options, &script(&sandbox, "keyless", sql))).expect_code(0);
    assert_eq!(columns(&sandbox, "keyless", "link").await?, "src*,dst*");
    assert_eq!(ended.stderr.matches("  TOI  ").count(), 1, "only that statement has stalled: {}", ended.stderr);
    Ok(())
}

async fn a_second_command_answers() -> Result<(), Error> {
    let sandbox = shared().await;
    let mut command = two_drops(&sandbox, "asked", &["--wait-for-answer", "1m"]).await?;
    let mut child = command.stderr(Stdio::piped()).spawn().unwrap();
    let first = line_with(&mut child, "Next: schema answer ");
    let id = first.split(' ').nth_back(1).unwrap();
    assert!(schema(&sandbox, &["answer"]).expect_code(0).stdout.contains("alter table t drop a"));
    schema(&sandbox, &["answer", "00000000", "--yes"]).expect_code(3);
    schema(&sandbox, &["answer", id, "--yes"]).expect_code(0);
    let asks = async || schema(&sandbox, &["answer"]).stdout.contains("alter table t drop b");
    crate::support::until("the second question", asks).await;
    schema(&sandbox, &["answer", id, "--yes"]).expect_code(3);
    schema(&sandbox, &["answer", "--no"]).expect_code(0);
    assert_eq!(child.wait().unwrap().code(), Some(1));
    assert_eq!(columns(&sandbox, "asked", "t").await?, "id*,b");

    let unanswered =
        through(&config(&sandbox, "10s"), &["--wait-for-answer", "300ms"], &script(&sandbox, "asked", TWO_DROPS));
    assert!(ran(unanswered).expect_code(1).stderr.contains("Nobody has answered in time."));
    assert_eq!(schema(&sandbox, &["answer"]).expect_code(0).stdout, "No question is open.\n");
    Ok(())
}

async fn the_terminal_is_asked() -> Result<(), Error> {
    let sandbox = shared().await;
    let command = two_drops(&sandbox, "on_terminal", &[]).await?;
    let words: Vec<String> = command.get_args().skip(1).map(|word| format!("'{}'", word.display())).collect();
    let mut terminal = Command::new("/usr/bin/script");
    terminal.args(["-qec", &format!("{BINARY} {}", words.join(" ")), "/dev/null"]).env("TERM", "dumb");
    let mut child = terminal.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    let mut keyboard = child.stdin.take().unwrap();
    keyboard.write_all(b"y\nn\n").unwrap();
    let shown = Ran::from(child.wait_with_output().unwrap()).expect_code(1).stdout;
    assert_eq!(shown.matches("Destroy that data? [y/N]").count(), 2, "{shown}");
    assert_eq!(columns(&sandbox, "on_terminal", "t").await?, "id*,b");
    Ok(())
}

async fn a_dry_run_asks_all_and_changes_nothing() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "foreseen").await;
    let made = "create table version (v int primary key, note text); insert into version values (7, 'it''s'); create table t (id int \
                primary key, a int, b int); insert into t select seq, seq % 11000, 1 from seq_1_to_12000; create view w as select id from t";
    sandbox.nodes()[0].execute_in("foreseen", made).await?;
    let sql = "select v, note, (select count(*) from w) from version; alter table t add c int; update t set c = 1; alter table t drop \
               a; delete from version; create table gone (id int primary key); drop table version; drop table gone; alter table t drop b";
    let dry_run =
        |sql: &str| ran(through(&config(&sandbox, "10s"), &["--dry-run"], &script(&sandbox, "foreseen", sql)));
    let position = async || sandbox.nodes()[0].status("wsrep_last_committed").await;
    let before = position().await?;
    let forecast = dry_run(sql).expect_code(3);
    assert!(forecast.stdout.starts_with("7\tit's\t10000\n"), "{}", forecast.stdout);
    assert!(forecast.stdout.contains("  delete from version\n"), "{}", forecast.stdout);
    let hopeless = dry_run("alter table t add unique (a)").expect_code(3);
    assert!(
        hopeless.stdout.contains("whatever you accept") && !hopeless.stdout.contains("Next:"),
        "{}",
        hopeless.stdout
    );
    assert_eq!(position().await?, before);
    follow_next(&forecast.stdout).expect_code(0);
    assert_eq!(columns(&sandbox, "foreseen", "t").await?, "id*,c");
    Ok(())
}
