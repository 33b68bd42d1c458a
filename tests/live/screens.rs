//! The screens of a first change, in a terminal of 80 columns. `INSTA_UPDATE=always` writes the snapshots.

use galera_schema::sandbox::Error;
use libtest_mimic::Trial;

use crate::folders::assert_says;
use crate::support::{all_caught_up, database, schema, shared, trial};
use crate::terminal::Terminal;

pub fn tests() -> Vec<Trial> {
    vec![trial("screens::a_first_change", a_first_change)]
}

const TABLES: &str = "CREATE TABLE orders (id INT AUTO_INCREMENT PRIMARY KEY, note TEXT);
    INSERT INTO orders SELECT seq, 'x' FROM seq_1_to_50;
    CREATE TRIGGER trimmed BEFORE INSERT ON orders FOR EACH ROW SET NEW.note = TRIM(NEW.note);
    CREATE DEFINER = gone@'%' VIEW orphan AS SELECT 1";

/// For screens with times and addresses, which move the line breaks.
fn assert_in_order(screen: &str, parts: &[&str]) {
    let text = Vec::from_iter(screen.split_whitespace()).join(" ");
    parts.iter().fold(text.as_str(), |rest, part| {
        rest.split_once(part).unwrap_or_else(|| panic!("`{part}` is not at its place in\n{screen}")).1
    });
}

async fn a_first_change() -> Result<(), Error> {
    let sandbox = shared().await;
    database(&sandbox, "screens").await;
    sandbox.nodes()[0].execute_in("screens", TABLES).await?;
    all_caught_up(&sandbox).await;
    let start = |arguments: &[&str]| Terminal::start(sandbox.dir(), arguments);

    let refused = start(&["apply", "-Dscreens", "-e", "ALTER TABLE orders DROP note"]).end(3);
    insta::with_settings!({ snapshot_path => "../../fixtures/screens", prepend_module_to_snapshot => false }, {
        insta::assert_snapshot!("apply-refused", refused);
    });
    assert_in_order(&start(&["uses", "screens.orders.note"]).end(0), &["screens.trimmed"]);

    let port = sandbox.nodes()[1].value("SELECT @@port").await?.unwrap();
    let widen = "ALTER TABLE screens.orders MODIFY id BIGINT";
    let mut apply = start(&["apply", "-h", "127.0.0.1", "-P", &port, "--method", "SHADOW-TABLE", "-e", widen]);
    apply.answer("[y/N]", "y");
    assert_in_order(&apply.end(0), &["Can run", "loses AUTO_INCREMENT", "[y/N] y", "Done:", "checksums proved"]);
    let report = schema(&sandbox, &["report"]).expect_code(0);
    assert_says(&report, &["checksums proved", "title=\"copying: "]);
    assert!(!report.stdout.contains("nothing writes"));

    let view = start(&["apply", "-y", "-e", "CREATE VIEW screens.v AS SELECT 1"]).end(0);
    assert_in_order(&view, &["becomes the definer of screens.v"]);
    let definers = ["gone@%: view screens.orphan. That account does not exist", "definer schema@", "before you drop"];
    assert_in_order(&start(&["status"]).end(0), &definers);
    start(&["revert", "-y"]).end(0);
    assert_in_order(&start(&["history", "-n2"]).end(0), &["revert: ", "reverted", "screens.v, by "]);
    sandbox.nodes()[0].execute("DROP DATABASE screens").await
}
