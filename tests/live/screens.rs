//! The screens of a first change, in a terminal of 80 columns. `INSTA_UPDATE=always` writes the snapshots.

use galera_schema::sandbox::Error;

use crate::folders::assert_says;
use crate::support::{POLICY, Test, all_caught_up, database, schema, schema_with, shared};
use crate::terminal::Terminal;

pub fn tests() -> Vec<Test> {
    vec![test!(Full, a_first_change), test!(Full, the_sql_with_two_accounts), test!(Full, the_lines_of_a_tool_stay)]
}

const TABLES: &str = "CREATE TABLE orders (id INT AUTO_INCREMENT PRIMARY KEY, note TEXT);
    INSERT INTO orders SELECT seq, 'x' FROM seq_1_to_50;
    CREATE TRIGGER trimmed BEFORE INSERT ON orders FOR EACH ROW SET NEW.note = TRIM(NEW.note);
    CREATE TABLE old (id INT PRIMARY KEY);
    CREATE DEFINER = gone@'%' VIEW orphan AS SELECT 1";

/// For screens with times and addresses, which move the line breaks.
fn assert_in_order(screen: &str, parts: &[&str]) {
    let text = Vec::from_iter(screen.split_whitespace()).join(" ");
    parts.iter().fold(text.as_str(), |rest, part| {
        rest.split_once(part).unwrap_or_else(|| panic!("`{part}` is not at its place in\n{screen}")).1
    });
}

async fn the_lines_of_a_tool_stay() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "screens").await;
    let client = format!("/usr/bin/mariadb --defaults-file={} -P$MYSQL_TCP_PORT screens", sandbox.app_cnf().display());
    // The panel is drawn five times a second.
    let tool = format!(
        "for n in 1 2; do {client} -e \"CREATE TABLE t$n (id INT PRIMARY KEY)\"; echo tool says $n; /bin/sleep 0.5; done"
    );
    let screen = Terminal::start(sandbox.dir(), &["migrate", "--yes", "--", "/bin/sh", "-c", &tool]).end(0);
    assert_in_order(&screen, &["CREATE TABLE t1", "tool says 1", "CREATE TABLE t2", "tool says 2", "Done"]);
    Ok(())
}

async fn a_first_change() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "screens").await;
    sandbox.nodes()[0].execute_in("screens", TABLES).await?;
    all_caught_up(&sandbox).await;
    let start = |arguments: &[&str]| Terminal::start(sandbox.dir(), arguments);

    let mut asked = start(&["apply", "-Dscreens", "-e", "ALTER TABLE orders DROP note"]);
    asked.answer("[y/N]", "n");
    let refused = asked.end(3);
    insta::with_settings!({ snapshot_path => "../../fixtures/screens", prepend_module_to_snapshot => false }, {
        insta::assert_snapshot!("apply-refused", refused);
    });
    assert_in_order(&start(&["uses", "screens.orders.note"]).end(0), &["screens.trimmed"]);

    let port = sandbox.nodes()[1].value("SELECT @@port").await?.unwrap();
    let widen = "ALTER TABLE screens.orders MODIFY id BIGINT";
    let mut apply = start(&["apply", "-h", "127.0.0.1", "-P", &port, "--method", "SHADOW-TABLE", "-e", widen]);
    apply.answer("[y/N]", "y");
    let screen = apply.end(0);
    assert_in_order(&screen, &["Can run", "loses AUTO_INCREMENT", "(SST)", "[y/N] y", "Done:", "checksums proved"]);
    assert_eq!(screen.matches("(SST)").count(), 1, "{screen}");
    let report = schema(&sandbox, &["report"]).expect_code(0);
    assert_says(&report, &["checksums proved", "title=\"copying: "]);
    assert!(!report.stdout.contains("nothing writes"));

    let kept = start(&["plan", "--keep-dropped", "1d", "-e", "DROP TABLE screens.old"]).end(0);
    assert_in_order(&kept, &["drop_table", "(kept)", "DROP TABLE screens.old", "is only renamed"]);
    assert!(!kept.contains("galera_schema_kept"), "{kept}");
    let log = schema(&sandbox, &["apply", "-yv", "--method", "rsu", "-e", "ALTER TABLE screens.old FORCE"]);
    assert_says(&log.expect_code(0), &[" run{id=20", "}:statement{index=1}:node{name=n2}: Step: drain"]);

    let view = start(&["apply", "-y", "-e", "CREATE VIEW screens.v AS SELECT 1"]).end(0);
    assert_in_order(&view, &["becomes the definer of screens.v"]);
    let definers = ["gone@%: view screens.orphan. That account does not exist", "definer schema@", "before you drop"];
    assert_in_order(&start(&["status"]).end(0), &definers);
    start(&["revert", "-y"]).end(0);
    assert_in_order(&start(&["history", "-n2"]).end(0), &["revert: ", "reverted", "screens.v, by "]);
    sandbox.nodes()[0].execute("DROP DATABASE screens").await
}

async fn the_sql_with_two_accounts() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "screens").await;
    let node = &sandbox.nodes()[0];
    let setup = "CREATE TABLE t (id INT PRIMARY KEY, n INT); CREATE USER looker IDENTIFIED BY 'look'; \
        GRANT PROCESS, SELECT, SHOW VIEW, TRIGGER ON *.* TO looker";
    node.execute_in("screens", setup).await?;
    all_caught_up(&sandbox).await;
    let folder = tempfile::tempdir().unwrap();
    let password = std::fs::read_to_string(sandbox.dir().join("password")).unwrap();
    let accounts = "defaults_file = 'look.cnf'\nchange_defaults_file = 'change.cnf'";
    for (file, text) in [
        ("look.cnf", "[client]\nuser=looker\npassword=look".to_owned()),
        ("change.cnf", format!("[client]\nuser=schema\npassword={password}")),
        ("schema.toml", format!("[cluster]\nnode = '{}'\n{accounts}\n{POLICY}", node.address())),
    ] {
        std::fs::write(folder.path().join(file), text).unwrap();
    }
    let request = ["--format", "sql", "--method", "shadow-table", "-e", "ALTER TABLE screens.t MODIFY n BIGINT"];
    let run = |command: &[&str]| schema_with(&folder.path().join("schema.toml"), &[command, &request].concat());
    assert_says(&run(&["plan"]).expect_code(0), &["`schema apply --dry-run --format sql`"]);
    let script = run(&["apply", "--dry-run"]).expect_code(0).stdout;
    assert!(script.contains("RENAME TABLE") && !script.contains("dry run"), "{script}");
    assert_says(&run(&["apply", "--yes"]).expect_code(2), &["--dry-run"]);
    node.execute("DROP USER looker; DROP DATABASE screens").await
}
