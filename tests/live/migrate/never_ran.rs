//! A tool that catches a refusal and goes on must not end as if it had migrated.

use std::process::{Command, Stdio};

use galera_schema::sandbox::{Error, Sandbox};
use mysql_async::prelude::Queryable;
use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;

use super::transactions::{Deploy, NEEDS_ANSWER, error_code, send, tables};
use super::{columns, config, follow_next, ran, through};
use crate::folders::{assert_says, value};
use crate::support::{Ran, Test, program, schema, shared};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Quick, a_caught_refusal_fails_the_command),
        test!(Full, a_tool_that_has_not_gone_on_is_started_again),
        test!(Full, every_kind_of_refusal_is_named),
        test!(Quick, errors_of_the_server_and_later_successes_are_no_failure),
        test!(Full, a_dry_run_and_a_service_name_what_never_ran),
    ]
}

const DROP: &str = "ALTER TABLE t DROP COLUMN code";
const RECORDED: &str = "as done.";

/// A tool that sends each statement on a connection of its own, and exits with 0 whatever the answers.
fn careless(sandbox: &Sandbox, database: &str, statements: &[&str]) -> Command {
    const TOOL: &str = r#"db=$1; shift; for sql; do
        mariadb --defaults-file="$0" --comments -P"$MYSQL_TCP_PORT" "$db" -e "$sql" 2> /dev/null; done; exit 0"#;
    let mut tool = Command::new("/bin/sh");
    tool.args(["-c", TOOL]).arg(sandbox.app_cnf()).arg(database).args(statements);
    tool
}

fn last_deploy(sandbox: &Sandbox) -> serde_json::Value {
    let history = schema(sandbox, &["history", "--format", "json"]).expect_code(0);
    let history: serde_json::Value = serde_json::from_str(&history.stdout).unwrap();
    history["runs"].as_array().unwrap().iter().find(|run| run["kind"] == "migrate").unwrap().clone()
}

/// What the command says after its summary.
fn last_words(ran: &Ran) -> &str {
    ran.stderr.rsplit_once("schema: `migrate` refused").unwrap_or_else(|| panic!("{}", ran.stderr)).1
}

async fn a_caught_refusal_fails_the_command() -> Result<(), Error> {
    let sandbox = shared().await;
    tables(&sandbox, "caught", 1).await?;
    let tool = careless(&sandbox, "caught", &[DROP, "ALTER TABLE t ADD fresh INT", "UPDATE t SET v = 2"]);
    let ended = ran(through(&config(&sandbox, "10s"), &[], &tool)).expect_code(7);
    assert!(
        last_words(&ended).contains(&format!("`{DROP}`. The tool may have recorded it as done.")),
        "{}",
        ended.stderr
    );
    assert!(!ended.stderr.contains("Done in"), "{}", ended.stderr);
    assert_eq!(last_deploy(&sandbox)["state"], "failed");
    assert_eq!(columns(&sandbox, "caught", "t").await?, "id*,v,code,fresh");
    assert!(ended.next_command().starts_with("schema apply "), "{}", ended.stderr);
    follow_next(&ended.stderr).expect_code(0);
    assert_eq!(columns(&sandbox, "caught", "t").await?, "id*,v,fresh");
    Ok(())
}

async fn a_tool_that_has_not_gone_on_is_started_again() -> Result<(), Error> {
    let sandbox = shared().await;
    tables(&sandbox, "caught_last", 1).await?;
    let script = sandbox.dir().join("careless.sh");
    let client = format!("mariadb --defaults-file={} -P$MYSQL_TCP_PORT caught_last", sandbox.app_cnf().display());
    std::fs::write(&script, format!("{client} -e 'UPDATE t SET v = v + 1; {DROP}'; exit 0")).unwrap();
    let ended = ran(through(&config(&sandbox, "10s"), &[], Command::new("/bin/sh").arg(script))).expect_code(7);
    let asked = follow_next(&ended.stderr).expect_code(7);
    follow_next(&asked.stderr).expect_code(0);
    assert_eq!(columns(&sandbox, "caught_last", "t").await?, "id*,v");
    assert_eq!(value(&sandbox, "SELECT v FROM caught_last.t").await?, "1");
    Ok(())
}

async fn every_kind_of_refusal_is_named() -> Result<(), Error> {
    let sandbox = shared().await;
    tables(&sandbox, "caught_all", 1).await?;
    sandbox.nodes()[0].execute_in("caught_all", "CREATE TABLE m (s TEXT, n INT) ENGINE=MyISAM").await?;
    crate::support::all_caught_up(&sandbox).await;
    for code in [0, 1] {
        let deploy = Deploy::start(&sandbox, "caught_all", &["--forget"]);
        // Under this mode the server would replace the NULL in `code`.
        let mut tool = deploy
            .session(&["SET sql_mode = ''", "CREATE TEMPORARY TABLE w (a INT)", "PREPARE s FROM 'DROP TABLE t'"])
            .await;
        for sql in [
            "EXECUTE s",
            "INSERT INTO m VALUES ('hunter2', 1)",
            "RENAME TABLE w TO x, u TO y",
            "CREATE USER someone /*!99997 IDENTIFIED BY 'hunter2' */",
            "ALTER TABLE t MODIFY code CHAR(2) NOT NULL",
            "ALTER TABLE t DROP v; UPDATE t SET code = 'x'",
        ] {
            assert!(error_code(tool.query_drop(sql).await).is_some(), "{sql}");
        }
        assert_eq!(error_code(tool.exec_drop(DROP, ()).await), Some(NEEDS_ANSWER));
        assert_eq!(error_code(tool.exec_drop("INSERT INTO m VALUES (?, 2)", ("hunter2",)).await), Some(1235));
        // The same EXECUTE now runs another statement.
        send(&mut tool, &[&format!("PREPARE s FROM 'ALTER TABLE u ADD added{code} INT'"), "EXECUTE s"]).await;
        let ended = deploy.exit(code).expect_code(if code == 0 { 7 } else { code });
        for named in [
            "8 statements",
            "`ALTER TABLE t MODIFY code CHAR(2) NOT NULL`",
            "ALTER TABLE t DROP v' --config ",
            "`DROP TABLE t`",
            "`INSERT INTO m VALUES ('***', 1)`",
            "`RENAME TABLE w TO x, u TO y`",
            "`CREATE USER someone",
            "`ALTER TABLE t DROP v`",
            "`UPDATE t SET code = '***'`",
            DROP,
            "`INSERT INTO m VALUES (?, 2)`",
            RECORDED,
        ] {
            assert!(last_words(&ended).contains(named), "{named}: {}", ended.stderr);
        }
        assert!(!format!("{}{}", ended.stderr, last_deploy(&sandbox)).contains("hunter2"), "{}", ended.stderr);
    }
    sandbox.nodes()[0].execute("DROP DATABASE caught_all").await
}

async fn errors_of_the_server_and_later_successes_are_no_failure() -> Result<(), Error> {
    let sandbox = shared().await;
    tables(&sandbox, "caught_none", 2).await?;
    let deploy = Deploy::start(&sandbox, "caught_none", &[]);
    let mut tool = deploy.session(&[]).await;
    for sql in [
        "ALTER TABLE t ADD v INT",
        "ALTER TABLE t DROP nosuch",
        "ALTER TABLE t ADD UNIQUE (v)",
        "ALTER TABLE t MODIFY code CHAR(2) NOT NULL",
        "ALTER TABLE t ADD FOREIGN KEY (v) REFERENCES nosuch (id)",
        "ALTER TABLE t MODIFY v BIGINT, ALGORITHM=INSTANT",
        "DROP DATABASE nosuch",
        "INSERT INTO t (id) VALUES (1)",
        // It is refused while the table has rows.
        DROP,
    ] {
        assert!(error_code(tool.query_drop(sql).await).is_some(), "{sql}");
    }
    deploy.session(&["DELETE FROM t"]).await.exec_drop(DROP, ()).await.unwrap();
    deploy.exit(0).expect_code(0);
    assert_eq!(last_deploy(&sandbox)["state"], "done");
    Ok(())
}

async fn a_dry_run_and_a_service_name_what_never_ran() -> Result<(), Error> {
    const ONE_NODE: &str = "ALTER TABLE t /*!99997 ADD b INT */";
    let sandbox = shared().await;
    tables(&sandbox, "caught_dry", 1).await?;
    let config = config(&sandbox, "10s");
    let options = ["--dry-run", "--databases", "caught_dry"];
    let forecast = ran(through(&config, &options, &careless(&sandbox, "caught_dry", &[ONE_NODE]))).expect_code(3);
    assert_says(&forecast, &["whatever you accept", "Only one node"]);

    let log = sandbox.dir().join("service.log");
    let mut service = program();
    service.arg("--config").arg(config).args(["migrate", "--listen", "127.0.0.1:0"]).stdout(Stdio::null());
    let mut service = service.stderr(std::fs::File::create(&log).unwrap()).spawn().unwrap();
    let said = || std::fs::read_to_string(&log).unwrap();
    crate::support::until("it listens", async || said().contains("; node ")).await;
    let port = said().split_once("Listening on 127.0.0.1:").unwrap().1.split(';').next().unwrap().to_owned();
    let mut tool = careless(&sandbox, "caught_dry", &[DROP, "ALTER TABLE t ADD a INT", ONE_NODE]);
    tool.env("MYSQL_TCP_PORT", port);
    ran(tool).expect_code(0);
    kill(Pid::from_raw(service.id().cast_signed()), Signal::SIGTERM).unwrap();
    assert_eq!(service.wait().unwrap().code(), Some(7), "{}", said());
    assert!(
        said().contains(&format!("2 statements, which never ran to the end: `{DROP}`, `ALTER TABLE t")),
        "{}",
        said()
    );
    Ok(())
}
