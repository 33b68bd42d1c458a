//! Migration tools through the endpoint: what their sessions have, which answers they get, how their histories end, and what
//! becomes of them when they are killed.

mod answers;
mod applications;
mod deploy;
mod dry_run;
mod empty_tables;
mod frameworks;
mod gaps;
mod never_ran;
mod other_session;
mod outside;
mod questions;
mod restart;
mod sources;
mod stalls;
mod transactions;

pub use frameworks::{ALEMBIC, DJANGO};

use std::io::{BufRead, BufReader, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use galera_schema::sandbox::{Error, Sandbox};
use tokio::net::TcpStream;

use crate::support::relay::listen;
use crate::support::{BINARY, PATIENCE, Ran, Test, all_caught_up, database, program, schema, shared, until};

/// The tests of this area.
pub fn tests() -> Vec<Test> {
    let mut tests = applications::tests();
    tests.extend([frameworks::tests(), outside::tests(), questions::tests(), restart::tests()].into_iter().flatten());
    tests.extend(answers::tests());
    tests.extend(deploy::tests());
    tests.extend(empty_tables::tests());
    tests.extend(dry_run::tests());
    tests.extend(gaps::tests());
    tests.extend(never_ran::tests());
    tests.extend(other_session::tests());
    tests.extend(stalls::tests());
    tests.extend(sources::tests());
    tests.extend(transactions::tests());
    tests.extend([
        test!(Full, a_session_keeps_what_it_has),
        test!(Full, a_fence_is_dropped_on_the_nodes_that_answer),
        test!(Quick, refusals_are_errors_that_a_server_could_give),
        test!(Quick, a_command_that_was_killed_goes_on),
        test!(Full, a_tool_that_has_lost_its_node_is_started_again),
        test!(Quick, what_somebody_has_cleaned_up_runs_again),
        test!(Full, a_fill_is_not_skipped_after_a_repair_of_its_source),
        test!(Long, two_at_once_wait_for_each_other),
        test!(Long, killed_again_and_again_a_history_ends_once),
        test!(Long, clients_get_what_a_node_would_give_them),
        test!(Quick, a_service_takes_several_clients),
        test!(Full, what_was_rolled_back_is_not_done_twice),
        test!(Quick, what_was_refused_half_way_goes_on_there),
        test!(Long, no_committed_chunk_runs_again),
        test!(Long, a_change_of_rows_that_loses_against_clients_goes_on),
    ]);
    tests
}

/// A configuration with a longest stall. Under the shortest ones any index is built node by node.
pub fn config(sandbox: &Sandbox, max_stall: &str) -> PathBuf {
    let text = std::fs::read_to_string(sandbox.schema_toml()).unwrap();
    let path = sandbox.schema_toml().with_file_name(format!("migrate-{max_stall}.toml"));
    // A command that was just started may be reading it.
    let new = path.with_extension("new");
    std::fs::write(&new, text.replace("[policy]", &format!("[policy]\nmax_stall = \"{max_stall}\""))).unwrap();
    std::fs::rename(new, &path).unwrap();
    path
}

/// `schema migrate` with these options, and a command after them. What can roll does.
fn migrate(sandbox: &Sandbox, options: &[&str], command: &Command) -> Command {
    through(&config(sandbox, "25ms"), options, command)
}

pub fn through(config: &Path, options: &[&str], command: &Command) -> Command {
    let mut through = program();
    through.arg("--config").arg(config).arg("migrate").args(options).arg("--").arg(command.get_program());
    through.args(command.get_args());
    through.envs(command.get_envs().filter_map(|(name, value)| Some((name, value?))));
    through.current_dir(command.get_current_dir().unwrap_or(&std::env::temp_dir()));
    through
}

/// The mariadb client with a script, at the endpoint.
fn client(sandbox: &Sandbox, database: &str, sql: &str) -> Command {
    let mut command = Command::new("/usr/bin/mariadb");
    command.arg(format!("--defaults-file={}", sandbox.app_cnf().display()));
    command.args(["-h{host}", "-P{port}", "-N", "--force", database, "-e", sql]);
    command
}

pub fn ran(mut command: Command) -> Ran {
    command.output().unwrap().into()
}

/// The mariadb client with a script at whose first error it stops.
fn script(sandbox: &Sandbox, database: &str, sql: &str) -> Command {
    let mut command = Command::new("/usr/bin/mariadb");
    command.arg(format!("--defaults-file={}", sandbox.app_cnf().display()));
    command.args(["-h{host}", "-P{port}", "-N", database, "-e", sql]);
    command
}

/// Runs the command after the last "Next:", as a person would.
fn follow_next(said: &str) -> Ran {
    ran(next_command(said))
}

fn next_command(said: &str) -> Command {
    let (_, next) = said.rsplit_once("Next: ").unwrap_or_else(|| panic!("there is no next command: {said}"));
    let path = format!("{}:/usr/bin:/bin", Path::new(BINARY).parent().unwrap().display());
    let mut shell = crate::deadline::command("/usr/bin/setsid");
    shell.args(["sh", "-c", next.trim()]).env("PATH", path).env("NO_COLOR", "1").current_dir(std::env::temp_dir());
    shell
}

/// The columns of a table in their order, which all nodes must agree on.
async fn columns(sandbox: &Sandbox, database: &str, table: &str) -> Result<String, Error> {
    let sql = format!(
        "select group_concat(column_name, if(column_key = 'PRI', '*', '') order by ordinal_position) from information_schema.columns \
         where table_schema = '{database}' and table_name = '{table}'"
    );
    let mut all = std::collections::BTreeSet::new();
    for node in sandbox.nodes() {
        all.insert(node.value(&format!("set statement wsrep_sync_wait = 1 for {sql}")).await?.unwrap_or_default());
    }
    assert_eq!(all.len(), 1, "{all:?}");
    Ok(all.pop_first().unwrap())
}

/// Reads a command's standard error up to a line with these words, and returns that line. The rest is read and dropped.
pub fn line_with(child: &mut Child, words: &str) -> String {
    let mut lines = BufReader::new(child.stderr.take().unwrap()).lines().map_while(Result::ok);
    let line = lines.by_ref().find(|line| line.contains(words)).unwrap_or_else(|| panic!("`{words}` was never said"));
    std::thread::spawn(move || lines.for_each(drop));
    line
}

async fn a_session_keeps_what_it_has() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "keeps").await;
    let sql = "set @x = 7; create temporary table tmp (a int); alter table tmp add b int; create table t (id int primary key \
               auto_increment, a int); insert into t (a) values (1); begin; insert into t (a) values (2); create index i on t \
               (a); rollback; select @x, count(*) from t; select count(*) from tmp; lock tables t write; alter table t add c \
               int; insert into t (a, c) values (3, 3); unlock tables; execute immediate concat('alter table t add ', 'd int'); \
               create view v as select 1; select definer from information_schema.views where table_schema = 'keeps'; set \
               session wsrep_osu_method = 'RSU'; alter table t add e int";
    let ran = ran(migrate(&sandbox, &[], &client(&sandbox, "keeps", sql)));
    assert_eq!(ran.stdout, "7\t2\n0\napp@%\n", "{}", ran.stderr);
    assert!(ran.stderr.contains("wsrep_OSU_method"), "{}", ran.stderr);
    assert!(ran.stderr.contains("in RSU mode"), "the index was built node by node: {}", ran.stderr);
    for node in sandbox.nodes() {
        let columns = "select group_concat(column_name order by ordinal_position) from information_schema.columns where \
                       table_schema = 'keeps' and table_name = 't'";
        assert_eq!(node.value(columns).await?.as_deref(), Some("id,a,c,d"), "{}", node.name());
        let keys =
            "select group_concat(distinct index_name) from information_schema.statistics where table_schema = 'keeps'";
        assert_eq!(node.value(keys).await?.as_deref(), Some("i,PRIMARY"), "{}", node.name());
    }
    Ok(())
}

async fn a_fence_is_dropped_on_the_nodes_that_answer() -> Result<(), Error> {
    const TRIGGERS: &str = "select count(*) from information_schema.triggers where trigger_schema = 'fenced'";
    let sandbox = shared().await;
    database(&sandbox, "fenced").await;
    let nodes = sandbox.nodes();
    nodes[0].execute_in("fenced", "create table t (id int primary key); insert into t values (1)").await?;
    all_caught_up(&sandbox).await;
    let (cut, is_cut) = tokio::sync::watch::channel(false);
    let port = nodes[2].port();
    let relay = listen(move |mut client| {
        let mut is_cut = is_cut.clone();
        async move {
            let mut server = TcpStream::connect(("127.0.0.1", port)).await.unwrap();
            tokio::select! {
                biased;
                _ = is_cut.wait_for(|is_cut| *is_cut) => {}
                _ = tokio::io::copy_bidirectional(&mut client, &mut server) => {}
            }
        }
    })
    .await;
    let config = config(&sandbox, "3s");
    let text = std::fs::read_to_string(&config).unwrap();
    std::fs::write(&config, text.replace(&nodes[2].address(), &relay.to_string())).unwrap();

    let mut tool = Command::new("/usr/bin/mariadb");
    tool.arg(format!("--defaults-file={}", sandbox.app_cnf().display()))
        .args(["-h{host}", "-P{port}", "-Nn", "fenced"]);
    let mut child = through(&config, &[], &tool)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut script = child.stdin.take().unwrap();
    writeln!(script, "lock tables t write; alter table t add a int; select 1;").unwrap();
    let mut answer = String::new();
    BufReader::new(child.stdout.as_mut().unwrap()).read_line(&mut answer).unwrap();
    let triggers = async |node: usize| nodes[node].value(TRIGGERS).await.unwrap().unwrap();
    assert_ne!(triggers(0).await, "0", "{answer}");
    cut.send_replace(true);
    writeln!(script, "unlock tables;").unwrap();
    until("two nodes have no triggers", async || [triggers(0).await, triggers(1).await] == ["0", "0"]).await;
    cut.send_replace(false);
    drop(script);
    let said = Ran::from(child.wait_with_output().unwrap()).stderr;
    assert!(said.contains("Node n3 is not ready"), "{said}");
    Ok(())
}

async fn refusals_are_errors_that_a_server_could_give() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "refused").await;
    let made = "create table t (id int primary key, a int); insert into t values (1, 5), (2, 5)";
    sandbox.nodes()[0].execute_in("refused", made).await?;
    let cases = [
        ("alter table t add a int", "ERROR 1060 (42S21)"),
        ("create table t (a int)", "ERROR 1050 (42S01)"),
        ("drop table nosuch", "ERROR 1051 (42S02)"),
        ("alter table t frobnicate", "ERROR 1064 (42000)"),
        ("alter table t add unique (a)", "ERROR 1062 (23000)"),
        ("alter table t drop column a", " --accept data-loss@"),
        ("drop index nosuch on t", "ERROR 1091 (42000)"),
        ("create database refused", "ERROR 1007 (HY000)"),
        ("drop database nosuch", "ERROR 1008 (HY000)"),
        ("create view t as select 1", "ERROR 1050 (42S01)"),
        ("drop procedure nosuch", "ERROR 1305 (42000)"),
        ("alter table t add foreign key (a) references nosuch (id)", "ERROR 1005 (HY000)"),
    ];
    for (sql, expected) in cases {
        let ran = ran(migrate(&sandbox, &["--quiet"], &client(&sandbox, "refused", sql)));
        assert!(ran.stderr.contains(expected), "{sql}: {}", ran.stderr);
    }
    let definition =
        sandbox.nodes()[0].value("select count(*) from information_schema.columns where table_schema = 'refused'");
    assert_eq!(definition.await?.as_deref(), Some("2"));
    let mut stranger = client(&sandbox, "refused", "select 1");
    let ran = ran(migrate(&sandbox, &[], stranger.arg("--password=wrong"))).expect_code(1);
    assert!(ran.stderr.contains("ERROR 1045 (28000)"), "{}", ran.stderr);
    Ok(())
}

/// Waits for a line on the command's standard error, and kills it.
fn kill_at(child: &mut Child, words: &str) {
    let mut lines = BufReader::new(child.stderr.take().unwrap()).lines().map_while(Result::ok);
    let seen = lines.by_ref().find(|line| line.contains(words));
    child.kill().unwrap();
    child.wait().unwrap();
    assert!(seen.is_some(), "`{words}` was never said");
}

async fn a_command_that_was_killed_goes_on() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "killed").await;
    let made = "create table t (id int primary key, a int); create table version (v int primary key); insert into t values (1, 5)";
    sandbox.nodes()[0].execute_in("killed", made).await?;
    let history = "alter table t add b int; create index i on t (a); insert into version values (1)";
    let command = client(&sandbox, "killed", history);
    // In the middle of the roll, and after it, before the tool has noted anything.
    for words in ["done in", "n3  back in rotation"] {
        let mut child = migrate(&sandbox, &[], &command).stderr(Stdio::piped()).spawn().unwrap();
        kill_at(&mut child, words);
    }
    let history = schema(&sandbox, &["history", "--format", "json"]).expect_code(0);
    let runs: serde_json::Value = serde_json::from_str(&history.stdout).unwrap();
    let killed = runs["runs"].as_array().unwrap().iter().find(|run| run["kind"] == "migrate").unwrap();
    let page = schema(&sandbox, &["report", killed["run"].as_str().unwrap()]).expect_code(0);
    assert!(page.stdout.contains("Cut off"), "its process has ended: {killed}");
    let ran = ran(migrate(&sandbox, &[], &command)).expect_code(0);
    assert!(!ran.stderr.contains("ERROR"), "{}", ran.stderr);
    for node in sandbox.nodes() {
        let keys =
            "select count(*) from information_schema.statistics where table_schema = 'killed' and index_name = 'i'";
        assert_eq!(node.value(keys).await?.as_deref(), Some("1"), "{}", node.name());
        node.wait_synced(PATIENCE).await?;
    }
    // What comes after a command that has come to its end is no repetition.
    let again = client(&sandbox, "killed", "alter table t add b int");
    let again: Ran = migrate(&sandbox, &[], &again).output().unwrap().into();
    assert!(again.stderr.contains("ERROR 1060"), "{}", again.stderr);
    Ok(())
}

async fn a_tool_that_has_lost_its_node_is_started_again() -> Result<(), Error> {
    let sandbox = shared().await;
    let node = &sandbox.nodes()[0];
    database(&sandbox, "lost").await;
    node.execute_in(
        "lost",
        "create table t (id int primary key, src int); insert into t select seq, seq from seq_1_to_3000",
    )
    .await?;
    let history = "alter table t add dst bigint; update t set dst = src * 2; alter table t drop src";
    let mut first = migrate(&sandbox, &["--yes", "--accept", "data-loss"], &script(&sandbox, "lost", history));
    let mut first = first.stderr(Stdio::piped()).spawn().unwrap();
    let (mut lines, mut said) = (BufReader::new(first.stderr.take().unwrap()).lines(), String::new());
    while !said.contains("ROWS  ") {
        said += &lines.next().unwrap_or_else(|| panic!("{said}")).unwrap();
    }
    node.execute("KILL USER app").await.unwrap();
    said.extend(lines.map(|line| format!("\n{}", line.unwrap())));
    assert!(!first.wait().unwrap().success() && said.contains("Next: schema"), "{said}");
    // Only the fill has written the new column, so the second start asks about nothing but that fill.
    node.execute("update lost.t set src = 7 where id = 1").await?;
    let skip = crate::repetitions::accepting(&follow_next(&said).expect_code(1), "pass-over");
    ran(migrate(&sandbox, &["--yes", "--accept", "data-loss", &skip], &script(&sandbox, "lost", history)))
        .expect_code(0);
    assert_eq!(node.value("select dst from lost.t where id = 1").await?.as_deref(), Some("14"));
    Ok(())
}

async fn a_fill_is_not_skipped_after_a_repair_of_its_source() -> Result<(), Error> {
    let sandbox = shared().await;
    let node = &sandbox.nodes()[0];
    database(&sandbox, "repaired").await;
    node.execute_in(
        "repaired",
        "create table u (id int primary key, email char(9)); insert into u values (1, 'A'), (2, 'a')",
    )
    .await?;
    let history =
        "alter table u add if not exists lc char(9); update u set lc = lower(email); alter table u add unique (email)";
    let start = || ran(migrate(&sandbox, &[], &script(&sandbox, "repaired", history)));
    start().expect_code(1);
    node.execute("update repaired.u set email = 'C' where id = 2").await?;
    let asked = start().expect_code(1);
    assert!(asked.stderr.contains("run-again@"), "{}", asked.stderr);
    Ok(())
}

async fn what_somebody_has_cleaned_up_runs_again() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "cleaned").await;
    let made = "create table t (id int primary key); create table version (v int primary key)";
    sandbox.nodes()[0].execute_in("cleaned", made).await?;
    let command = |last: &str| {
        let history = format!(
            "create table if not exists version (v int primary key); create table half (id int); alter table t add a int; {last}"
        );
        let mut command = Command::new("/usr/bin/mariadb");
        command.arg(format!("--defaults-file={}", sandbox.app_cnf().display()));
        command.args(["-h{host}", "-P{port}", "cleaned"]);
        let file = sandbox.dir().join("cleaned.sql");
        std::fs::write(&file, history).unwrap();
        (command, file)
    };
    let run = |(command, file): (Command, PathBuf)| {
        let mut migrate = migrate(&sandbox, &["--yes"], &command);
        Ran::from(migrate.stdin(std::fs::File::open(file).unwrap()).output().unwrap())
    };
    run(command("alter table t add index (nosuch)")).expect_code(1);
    // Nobody has cleaned up: the first two are not run again.
    run(command("alter table t add index (nosuch)")).expect_code(1);
    sandbox.nodes()[1].execute_in("cleaned", "drop table half; alter table t drop column a").await?;
    run(command("insert into version values (1)")).expect_code(0);
    let columns = "select group_concat(table_name, '.', column_name order by 1, 2) from information_schema.columns where table_schema = \
                   'cleaned'";
    for node in sandbox.nodes() {
        let found = node.value(columns).await?.unwrap_or_default();
        assert_eq!(found, "half.id,t.a,t.id,version.v", "{}", node.name());
    }
    Ok(())
}

async fn two_at_once_wait_for_each_other() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "twice").await;
    let command = frameworks::ALEMBIC.command(&sandbox, "twice", true);
    let both: Vec<Child> = (0..2)
        .map(|_| {
            let mut one = migrate(&sandbox, &["--yes"], &command);
            one.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
        })
        .collect();
    for child in both {
        Ran::from(child.wait_with_output().unwrap()).expect_code(0);
    }
    Ok(())
}

/// Numbers that are the same in each run.
fn numbers(seed: u64) -> impl Iterator<Item = u64> {
    std::iter::successors(Some(seed), |last| Some(last.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1)))
        .skip(1)
        .map(|number| number >> 33)
}

async fn killed_again_and_again_a_history_ends_once() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "again").await;
    let made = "create table t (id int primary key, a int not null); insert into t select seq, 0 from seq_1_to_2000; create table \
                version (v int primary key)";
    sandbox.nodes()[0].execute_in("again", made).await?;
    // A tool that notes each step, and begins after the last one noted. A step has more than one change, and none can run twice.
    let step = |step: u32| {
        format!(
            "set @todo = (select count(*) = 0 from version where v = {step}); execute immediate if(@todo, 'alter table t add b{step} \
             int, add index (b{step})', 'do 0'); execute immediate if(@todo, 'alter table t add c{step} int', 'do 0'); insert ignore \
             into version values ({step})"
        )
    };
    let history = (1..=4).map(step).collect::<Vec<_>>().join("; ");
    let mut command = Command::new("/usr/bin/mariadb");
    command.arg(format!("--defaults-file={}", sandbox.app_cnf().display()));
    command.args(["-h{host}", "-P{port}", "-N", "again", "-e", &history]);
    for number in numbers(7).take(10) {
        let mut child = migrate(&sandbox, &[], &command).stdout(Stdio::null()).stderr(Stdio::piped()).spawn().unwrap();
        // Some lines of progress, and some milliseconds.
        let mut lines = BufReader::new(child.stderr.take().unwrap()).lines();
        lines.by_ref().take(usize::try_from(number % 23).unwrap()).for_each(drop);
        std::thread::sleep(Duration::from_millis(number % 97));
        child.kill().unwrap();
        child.wait().unwrap();
    }
    let ended = ran(migrate(&sandbox, &[], &command)).expect_code(0);
    assert!(!ended.stderr.contains("ERROR"), "{}", ended.stderr);
    for node in sandbox.nodes() {
        let columns = "select group_concat(column_name order by ordinal_position) from information_schema.columns where \
                       table_schema = 'again' and table_name = 't'";
        let found = node.value(columns).await?;
        assert_eq!(found.as_deref(), Some("id,a,b1,c1,b2,c2,b3,c3,b4,c4"), "{}", node.name());
    }
    Ok(())
}

async fn clients_get_what_a_node_would_give_them() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "kinds").await;
    let file = sandbox.dir().join("rows.txt");
    std::fs::write(&file, "1\tone\n2\ttwo\n").unwrap();
    let load = format!(
        "create table t (id int, a text); load data local infile '{}' into table t; select a from t",
        file.display()
    );
    let cases: [(&[&str], &str, &str); 5] = [
        (&["--compress"], "select 7", "7\n"),
        (&["--local-infile"], &load, "one\ntwo\n"),
        (
            &[],
            "select length(group_concat(x separator '')) from (select repeat('x', 1000) x from seq_1_to_1000) t",
            "1000000\n",
        ),
        (&["--default-character-set=latin1"], "create table l (a text) charset utf8mb4; select 1", "1\n"),
        (&["--init-command=set autocommit=0"], "select @@autocommit; create table m (a int)", "0\n"),
    ];
    for (options, sql, expected) in cases {
        let mut command = client(&sandbox, "kinds", sql);
        let ran = ran(migrate(&sandbox, &["--quiet"], command.args(options))).expect_code(0);
        assert_eq!(ran.stdout, expected, "{sql}: {}", ran.stderr);
    }
    // More than one packet can hold, in rows and in a single value.
    sandbox.nodes()[0].execute("set global max_allowed_packet = 67108864").await?;
    for sql in ["select repeat('x', 1000) from seq_1_to_20000", "select repeat('x', 20000000)"] {
        let mut command = client(&sandbox, "kinds", sql);
        let ran = ran(migrate(&sandbox, &["--quiet"], command.arg("--max-allowed-packet=64M"))).expect_code(0);
        assert_eq!(ran.stdout.bytes().filter(|byte| *byte == b'x').count(), 20_000_000, "{}", ran.stderr);
    }
    sandbox.nodes()[0].execute("set global max_allowed_packet = default").await?;
    Ok(())
}

async fn a_service_takes_several_clients() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "served").await;
    let mut service = program();
    service.arg("--config").arg(config(&sandbox, "10s")).args(["migrate", "--serve", "--yes"]);
    let mut service = service.stderr(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(service.stderr.take().unwrap()).lines().map_while(Result::ok);
    let line = lines.by_ref().find(|line| line.contains("Listening on ")).unwrap();
    let port = line.split([':', ';']).nth(1).unwrap().to_owned();
    let listener = std::thread::spawn(move || lines.for_each(drop));
    let clients = ["a", "b"].map(|name| {
        let sql = format!("create table {name} (id int); insert into {name} values (1); alter table {name} add b int; drop table {name}");
        let mut command = Command::new("/usr/bin/mariadb");
        command.arg(format!("--defaults-file={}", sandbox.app_cnf().display()));
        command.args(["-h127.0.0.1", &format!("-P{port}"), "served", "-e", &sql]);
        command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
    });
    for client in clients {
        Ran::from(client.wait_with_output().unwrap()).expect_code(0);
    }
    let pid = nix::unistd::Pid::from_raw(i32::try_from(service.id()).unwrap());
    nix::sys::signal::kill(pid, nix::sys::signal::Signal::SIGTERM).unwrap();
    assert_eq!(service.wait().unwrap().code(), Some(0));
    listener.join().unwrap();
    let tables = "select count(*) from information_schema.tables where table_schema = 'served'";
    assert_eq!(sandbox.nodes()[0].value(tables).await?.as_deref(), Some("0"));
    Ok(())
}

/// A server undoes a whole UPDATE when a row does not fit. With a trigger its parts cannot be tried first: it goes on from that row, so
/// that no row changes twice.
async fn what_was_refused_half_way_goes_on_there() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "half").await;
    let made = "create table t (id int primary key, n tinyint not null); insert into t select seq, if(seq = 59000, 127, 1) from seq_1_to_60000";
    sandbox.nodes()[0].execute_in("half", made).await?;
    // The variable rules out a trial.
    sandbox.nodes()[0].execute_in("half", "create trigger seen after update on t for each row set @seen = 1").await?;
    let migrate = |sandbox, command| migrate(sandbox, &["--accept", "no-rollback"], command);
    let mut command = Command::new("/usr/bin/mariadb");
    command.arg(format!("--defaults-file={}", sandbox.app_cnf().display()));
    command.args(["-h{host}", "-P{port}", "half", "-e", "update t set n = n + 1"]);
    let refused = ran(migrate(&sandbox, &command)).expect_code(1);
    assert!(refused.stderr.contains("ERROR 1264 (22003)"), "{}", refused.stderr);
    // The row is as wrong as before.
    ran(migrate(&sandbox, &command)).expect_code(6);
    sandbox.nodes()[1].execute_in("half", "update t set n = 1 where id = 59000").await?;
    // The run cannot tell this repair from a write that its fence would have rejected.
    assert!(ran(migrate(&sandbox, &command)).expect_code(6).stderr.contains("--accept copied-meanwhile"));
    ran(self::migrate(&sandbox, &["--accept", "no-rollback,copied-meanwhile"], &command)).expect_code(0);
    for node in sandbox.nodes() {
        node.value("set statement wsrep_sync_wait = 1 for select 1").await?;
        assert_eq!(node.value("select sum(n = 2) from half.t").await?.as_deref(), Some("60000"), "{}", node.name());
    }
    // It has come to its end, so it is meant.
    ran(migrate(&sandbox, &command)).expect_code(0);
    assert_eq!(sandbox.nodes()[0].value("select sum(n = 3) from half.t").await?.as_deref(), Some("60000"));
    Ok(())
}

/// Both statements look as if they could be repeated. A trigger and AUTO_INCREMENT make each repeat add rows.
async fn no_committed_chunk_runs_again() -> Result<(), Error> {
    let sandbox = shared().await;
    let made = "create table t (id int primary key, wide int, n tinyint); create table log (id int primary key auto_increment, n tinyint); \
                insert into t select seq, if(seq = 9000, 999, 1), 0 from seq_1_to_60000; analyze table t; \
                create trigger audit after update on t for each row insert into log (n) values (@n := new.n)";
    for (name, sql) in
        [("rerun_update", "update t set n = wide"), ("rerun_replace", "replace into log (n) select wide from t")]
    {
        database(&sandbox, name).await;
        let node = &sandbox.nodes()[0];
        node.execute_in(name, made).await?;
        // The repair below is a write to the source of a copy that stands still.
        let start =
            || ran(migrate(&sandbox, &["--accept", "no-rollback,copied-meanwhile"], &script(&sandbox, name, sql)));
        let logged = format!("set statement wsrep_sync_wait = 1 for select count(*) from {name}.log");
        start().expect_code(1);
        assert_ne!(node.value(&logged).await?.as_deref(), Some("0"), "{sql} has committed no chunk");
        node.execute_in(name, "delete from t where id = 9000").await?;
        start().expect_code(0);
        assert_eq!(node.value(&logged).await?.as_deref(), Some("59999"), "{sql}");
    }
    Ok(())
}

/// A tool that begins again after an error does not double what it has changed.
async fn what_was_rolled_back_is_not_done_twice() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "twice").await;
    let made = "create table t (id int primary key, n int not null); create table u (id int primary key); \
                insert into t select seq, 0 from seq_1_to_60000; insert into u values (1)";
    sandbox.nodes()[0].execute_in("twice", made).await?;
    let mut command = Command::new("/usr/bin/mariadb");
    command.arg(format!("--defaults-file={}", sandbox.app_cnf().display()));
    let sql = "begin; update t set n = n + 1; insert into u values (1); commit";
    command.args(["-h{host}", "-P{port}", "twice", "-e", sql]);
    ran(migrate(&sandbox, &[], &command)).expect_code(1);
    sandbox.nodes()[1].execute_in("twice", "delete from u").await?;
    for (total, times) in [("60000", "the first time"), ("120000", "after it was committed")] {
        ran(migrate(&sandbox, &["--accept", "large-write-set"], &command)).expect_code(0);
        let sum = "set statement wsrep_sync_wait = 1 for select sum(n) from twice.t";
        assert_eq!(sandbox.nodes()[1].value(sum).await?.as_deref(), Some(total), "{times}");
        sandbox.nodes()[1].execute_in("twice", "delete from u").await?;
    }
    Ok(())
}

/// Clients on other nodes change the same rows all the time: a transaction with all rows has no chance.
async fn a_change_of_rows_that_loses_against_clients_goes_on() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "hot").await;
    let made = "create table t (id int primary key, n int not null, u int unique); insert into t select seq, 0, seq from seq_1_to_60000";
    sandbox.nodes()[0].execute_in("hot", made).await?;
    all_caught_up(&sandbox).await;
    for (sql, code, total) in [
        // Large, and whole, so that the tool can roll it back.
        ("set autocommit = 0; update t set n = n + 1; insert into t values (0, 0, 0); commit", 0, "60000"),
        // In a transaction that has written: as it is.
        ("begin; insert into t values (-1, 0, -1); update t set n = n + 1; rollback", 0, "60000"),
        // The server refuses it half-way.
        ("update t set u = u div 2 where id > 0", 1, "60000"),
        ("update t set n = n + 1 where id > 0", 0, "120000"),
        // In a transaction that may be taken back: as it is.
        ("begin; update t set n = n + 1; rollback", 0, "120000"),
    ] {
        let mut command = Command::new("/usr/bin/mariadb");
        command.arg(format!("--defaults-file={}", sandbox.app_cnf().display()));
        command.args(["-h{host}", "-P{port}", "hot", "-e", sql]);
        let ran = ran(migrate(&sandbox, &["--accept", "large-write-set"], &command)).expect_code(code);
        assert_eq!(ran.stderr.contains("ERROR 1062 (23000)"), code == 1, "{}", ran.stderr);
        for node in sandbox.nodes() {
            until(&format!("{total} on {} after {sql}", node.name()), async || {
                node.value("select sum(n) from hot.t").await.is_ok_and(|found| found.as_deref() == Some(total))
            })
            .await;
        }
    }
    Ok(())
}
