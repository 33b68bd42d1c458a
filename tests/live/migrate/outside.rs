//! Applications as they are: they go past the endpoint, migrate when their service starts, and have accounts and modes of their own.

use std::process::{Command, Stdio};

use galera_schema::sandbox::Error;
use libtest_mimic::Trial;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::{client, columns, config, line_with, migrate, ran, script, through};
use crate::support::{database, program, schema, shared, trial};

pub fn tests() -> Vec<Trial> {
    vec![
        trial("migrate::outside::a_tool_that_goes_past_the_endpoint_fails", a_tool_that_goes_past_the_endpoint_fails),
        trial("migrate::outside::a_service_goes_on_after_a_refusal", a_service_goes_on_after_a_refusal),
        trial("migrate::outside::modes_comments_and_large_rows", modes_comments_and_large_rows),
        trial("migrate::outside::files_that_applications_ship", files_that_applications_ship),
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
    for (options, codes) in [(&[][..], &[1, 1][..]), (&["--yes"], &[0])] {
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
        assert_eq!(service.wait().unwrap().code(), Some(0));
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
