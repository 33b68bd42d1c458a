//! Applications as they are: they go past the endpoint, migrate when their service starts, and have accounts and modes of their own.

use std::process::{Command, Stdio};

use galera_schema::sandbox::Error;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::{client, columns, config, line_with, migrate, ran, script, through};
use crate::folders::{assert_says, value};
use crate::running::assert_equal;
use crate::support::{Ran, Test, database, program, schema, shared};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Quick, a_tool_that_goes_past_the_endpoint_fails),
        test!(Full, a_service_goes_on_after_a_refusal),
        test!(Full, modes_comments_and_large_rows),
        test!(Quick, files_that_applications_ship),
        test!(Quick, eight_instances_start_at_once),
        test!(Quick, a_fresh_install_needs_no_runs),
        test!(Full, habits_of_drivers),
        test!(Quick, a_client_gains_no_privilege),
    ]
}

async fn a_tool_that_goes_past_the_endpoint_fails() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "past").await;
    sandbox.nodes()[0].execute_in("past", "create table t (id int primary key, a int, b int)").await?;
    // The option file has a port, which the client prefers to the environment.
    let past = format!("mariadb --defaults-file={} past -e", sandbox.app_cnf().display());
    let through_it = past.replace(" past ", " -h{host} -P{port} past ");
    for (commands, code, said) in [
        (format!("{past} 'alter table t drop a'"), 7, "past the endpoint"),
        (format!("{through_it} 'create table u (id int primary key)'; {past} 'alter table t drop b'"), 7, ": past.t."),
        (format!("{past} 'select 1'"), 0, "No client has connected"),
    ] {
        let ran = ran(through(&config(&sandbox, "10s"), &[], Command::new("/bin/sh").args(["-c", &commands])))
            .expect_code(code);
        assert!(ran.stderr.contains(said), "{commands}: {}", ran.stderr);
    }
    Ok(())
}

/// The application migrates when it starts, and ends at an error. Its supervisor starts it again.
async fn a_service_goes_on_after_a_refusal() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "at_start").await;
    sandbox.nodes()[0]
        .execute_in("at_start", "create table t (id int primary key, old int); insert into t values (1, 1)")
        .await?;
    let sql =
        "alter table t add new int default 0; update t set new = new + old; do sleep(1.5); alter table t drop old";
    for (options, codes) in [(&[][..], &[1, 1][..]), (&["--yes", "--accept=pass-over"], &[0])] {
        let mut service = program();
        service.arg("--config").arg(config(&sandbox, "10s")).args(["migrate", "--listen", "127.0.0.1:0"]).args(options);
        let mut service = service.stderr(Stdio::piped()).spawn().unwrap();
        let line = line_with(&mut service, "Listening on ");
        let port = format!("-P{}", line.split([':', ';']).nth(1).unwrap());
        for code in codes {
            let mut application = Command::new("/usr/bin/mariadb");
            application
                .arg(format!("--defaults-file={}", sandbox.app_cnf().display()))
                .args([&port, "at_start", "-e", sql]);
            let ran = ran(application).expect_code(*code);
            assert!(*code == 0 || ran.stderr.contains("ERROR 1845"), "{}", ran.stderr);
        }
        // The lease is free while nothing changes.
        schema(&sandbox, &["lock", "--wait", "10s", "--", "true"]).expect_code(0);
        kill(Pid::from_raw(service.id().cast_signed()), Signal::SIGTERM).unwrap();
        assert_eq!(service.wait().unwrap().code(), Some(if options.is_empty() { 7 } else { 0 }));
    }
    assert_eq!(columns(&sandbox, "at_start", "t").await?, "id*,new");
    assert_eq!(sandbox.nodes()[0].value("select new from at_start.t").await?.as_deref(), Some("1"));
    Ok(())
}

async fn modes_comments_and_large_rows() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "owned").await;
    let made = "create table t (id int primary key, n int); insert into t values (1, 1); create or replace user owner@'%'; grant all on \
                owned.* to owner@'%'";
    sandbox.nodes()[0].execute_in("owned", made).await?;
    let as_owner = |method: &str, sql: &str| {
        let mut command = Command::new("/usr/bin/mariadb");
        command.args(["--no-defaults", "--comments", "-h{host}", "-P{port}", "-uowner", "owned", "-e", sql]);
        ran(migrate(&sandbox, &["--method", method], &command))
    };
    let rolled = as_owner("rsu", "set sql_mode = 'ANSI_QUOTES'; create /* sent by Updater::step */ index i on t (n)");
    let trigger = as_owner("auto", "create trigger g before insert on t for each row set new.n = 1");
    sandbox.nodes()[0].execute("drop user owner@'%'; set global max_allowed_packet = 67108864").await?;
    // With the four bytes of its length, the row fills one packet to the last byte.
    let mut full = client(&sandbox, "owned", "delimiter //\nupdate t set n = 2; select repeat('x', 16777211)//");
    let full = ran(migrate(&sandbox, &["--quiet"], full.arg("--max-allowed-packet=64M")));
    sandbox.nodes()[0].execute("set global max_allowed_packet = default").await?;
    assert_eq!(full.expect_code(0).stdout.len(), 16_777_212);
    let rolled = rolled.expect_code(0).stderr;
    assert!(rolled.contains("create index i on t (n)"), "{rolled}");
    let trigger = trigger.expect_code(1).stderr;
    assert!(trigger.contains("ERROR 1419") && trigger.contains("log_bin_trust_function_creators = ON"), "{trigger}");
    Ok(())
}

/// All methods but TOI run under the program's account, where the server cannot check the client's privileges.
async fn a_client_gains_no_privilege() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "read_only").await;
    let made = "create table t (id int primary key, n int); insert into t select seq, 1 from seq_1_to_30000; analyze table t; \
                create or replace user reader@'%'; grant select on read_only.* to reader@'%'";
    sandbox.nodes()[0].execute_in("read_only", made).await?;
    let before = assert_equal(&sandbox, "read_only.t").await;
    for (method, sql) in [
        ("toi", "alter table t add m int"),
        ("rsu", "create index i on t (n)"),
        ("shadow-table", "alter table t modify n bigint"),
        ("auto", "create table u (id int primary key)"),
        ("auto", "create trigger g before insert on t for each row set new.n = 2"),
        ("auto", "update t set n = 2"),
        ("auto", "delete from t where n = 1"),
        ("auto", "drop table t"),
    ] {
        let mut command = Command::new("/usr/bin/mariadb");
        command.args(["--no-defaults", "-h{host}", "-P{port}", "-ureader", "read_only", "-e", sql]);
        let refused = ran(through(&config(&sandbox, "10s"), &["--yes", "--method", method], &command)).expect_code(1);
        assert!(refused.stderr.contains("ERROR 1142"), "{sql}: {}", refused.stderr);
    }
    assert_eq!(assert_equal(&sandbox, "read_only.t").await, before);
    assert_eq!(sandbox.nodes()[0].value("select sum(n) from read_only.t").await?.as_deref(), Some("30000"));
    sandbox.nodes()[0].execute("drop user reader@'%'").await
}

async fn files_that_applications_ship() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "shipped").await;
    let made = "create table p (id int primary key); create table c (id int primary key, a int, b int, key (a), key (b), constraint fk_2 \
                foreign key (b) references p (id))";
    ran(migrate(&sandbox, &[], &script(&sandbox, "shipped", made))).expect_code(0);
    let sorts_first = "alter table shipped.c add constraint fk_1 foreign key (a) references p (id)";
    let plan = schema(&sandbox, &["plan", "--format", "json", "-e", sorts_first]).expect_code(0);
    assert!(!plan.stdout.contains("server-differs"), "{}", plan.stdout);
    schema(&sandbox, &["apply", "--execute=-- Nothing to do for this kind of server."]).expect_code(0);
    schema(&sandbox, &["apply", "-e", " "]).expect_code(2);
    schema(&sandbox, &["apply", "--down", "--execute=-- Nothing."]).expect_code(2);
    Ok(())
}

/// Those that wait for the lease are connected to the nodes that the first one drains.
async fn eight_instances_start_at_once() -> Result<(), Error> {
    const TOOL: &str = r#"
        db() { mariadb --defaults-file="$0" -h"$MYSQL_HOST" -P"$MYSQL_TCP_PORT" -N eight -e "$1"; }
        [ "$(db 'select count(*) from version')" = 1 ] ||
            db 'update t set n = n + 1; alter table t add index (n); insert into version values (1)'
    "#;
    let sandbox = shared().await;
    database(&sandbox, "eight").await;
    let made = "create table version (v int primary key); create table t (id int primary key, n int); insert into t values (1, 0)";
    sandbox.nodes()[0].execute_in("eight", made).await?;
    let (config, mut tool) = (config(&sandbox, "10s"), Command::new("/bin/sh"));
    tool.args(["-c", TOOL]).arg(sandbox.app_cnf());
    let start = |_| {
        through(&config, &["--method", "rsu"], &tool).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap()
    };
    for instance in Vec::from_iter((0..8).map(start)) {
        let said = Ran::from(instance.wait_with_output().unwrap()).expect_code(0).stderr;
        assert!(!said.contains("schema@"), "{said}");
    }
    assert_eq!(value(&sandbox, "select n from eight.t").await?, "1");
    assert_eq!(assert_equal(&sandbox, "eight.t").await.matches("KEY").count(), 2);
    Ok(())
}

async fn a_fresh_install_needs_no_runs() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "fresh").await;
    let sql = "create table first (id int primary key); create table p (id int primary key); \
        create table c (id int primary key, p int, constraint up foreign key (p) references p (id)); alter table c add n int; \
        create index by_n on c (n); insert into c (id) select seq from seq_1_to_101; alter table c add late int; alter table p add id int";
    let ran = ran(through(&config(&sandbox, "10s"), &[], &script(&sandbox, "fresh", sql))).expect_code(1);
    assert_says(&ran, &["Completed 6 statements: 6 TOI.", "ERROR 1060"]);
    // The first statement brings the preflight, and the table with 101 rows is not tiny.
    assert_eq!(value(&sandbox, "select count(*) from galera_schema.run where kind = 'apply'").await?, "2");
    assert_eq!(columns(&sandbox, "fresh", "c").await?, "id*,p,n,late");
    Ok(())
}

async fn habits_of_drivers() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "habits").await;
    let made = "create table job (id int primary key, uid int not null default -1, old int); insert into job (id) select seq from seq_1_to_3000";
    sandbox.nodes()[0].execute_in("habits", made).await?;
    let through_it = |options: &[&str], command: &Command| ran(through(&config(&sandbox, "10s"), options, command));

    let mut asks = script(&sandbox, "habits", "select @@wait_timeout > 0; select @@version_comment,@@socket; \\s");
    let said = through_it(&[], asks.arg("--ssl")).expect_code(0).stdout;
    assert!(said.contains("\t/nonexistent\n") && said.contains("Cipher in use is TLS"), "{said}");

    let quoted = "set sql_mode = 'ANSI_QUOTES,STRICT_ALL_TABLES'; alter table \"job\" modify uid bigint default null";
    let copied = through_it(&["--method", "shadow-table"], &script(&sandbox, "habits", quoted)).expect_code(0);
    assert_says(&copied, &["swapped habits.job"]);

    // The script's name gives no hint of a client, so only the login shows which argument is the password.
    let tool = sandbox.dir().join("tool.sh");
    let drops = "mariadb -u\"$1\" \"$2\" -h\"$MYSQL_HOST\" -P\"$MYSQL_TCP_PORT\" habits -e 'alter table job drop old'";
    std::fs::write(&tool, drops).unwrap();
    let login = sandbox.app_opts()?;
    let (mut command, password) = (Command::new("/bin/sh"), login.pass().unwrap());
    command.arg(&tool).args([login.user().unwrap(), &format!("-p{password}"), "-path"]);
    let said = through_it(&[], &command).expect_code(1).stderr;
    assert!(said.contains(" -p\"${PASSWORD:?}\" -path\n") && !said.contains(password), "{said}");
    Ok(())
}
