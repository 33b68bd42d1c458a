//! The screens that need no cluster, in a terminal of 80 columns. `INSTA_UPDATE=always` writes the snapshots.

use std::fs::write;

use crate::terminal::Terminal;

const DUMP: &str =
    "CREATE TABLE orders (id INT AUTO_INCREMENT PRIMARY KEY, note TEXT, updated_at TIMESTAMP NULL ON UPDATE NOW());
CREATE TABLE order_positions_of_returned_shipments_by_carrier (id INT PRIMARY KEY);";

const MIGRATION: &str = "ALTER TABLE orders MODIFY id BIGINT;
ALTER TABLE orders ADD COLUMN remark VARCHAR(200) COMMENT 'what the customer wrote', ADD COLUMN state INT NOT NULL;
CREATE TRIGGER remark BEFORE INSERT ON orders FOR EACH ROW SET NEW.remark = NEW.note;
UPDATE orders SET remark = note;";

fn screen(line: &str, exit_code: i32) -> String {
    let folder = tempfile::tempdir().unwrap();
    let wrong = "ALTER TABLE order_positions_of_returned_shipments_by_carrier ADD id INT;";
    for (name, text) in [("dump.sql", DUMP), ("m.sql", MIGRATION), ("wrong.sql", wrong)] {
        write(folder.path().join(name), text).unwrap();
    }
    Terminal::start(folder.path(), &Vec::from_iter(line.split(' '))).end(exit_code)
}

#[test]
fn the_main_screens_are_as_recorded() {
    for (name, line, exit_code) in [
        ("help", "--help", 0),
        ("plan", "plan --server-version 10.11 --schema dump.sql -D shop m.sql", 0),
        ("refused", "plan --server-version 10.11 --schema dump.sql -D shop wrong.sql", 1),
        ("lint", "lint --server-version 10.11 --schema dump.sql m.sql", 0),
    ] {
        insta::with_settings!({ snapshot_path => "../fixtures/screens", prepend_module_to_snapshot => false }, {
            insta::assert_snapshot!(name, screen(line, exit_code), line);
        });
    }
}

#[test]
fn the_other_screens_fit() {
    for line in ["-h", "apply -h", "apply --help", "rules", "rules lint:lost-attribute"] {
        screen(line, 0);
    }
    screen("plan -v --server-version 10.11 --schema dump.sql -D shop m.sql", 0);
}

#[test]
fn the_question_for_a_password_stays() {
    let folder = tempfile::tempdir().unwrap();
    let mut terminal = Terminal::start(folder.path(), &["apply", "-S", "none.sock", "-uada", "-p", "-e", "DO 1"]);
    terminal.answer("Password for ada:", "secret");
    assert!(!terminal.end(4).contains("secret"));
}

#[test]
fn the_version_names_the_commit_of_a_checkout() {
    let said = crate::deadline::command(env!("CARGO_BIN_EXE_schema")).arg("--version").output().unwrap().stdout;
    let said = String::from_utf8(said).unwrap();
    let git = crate::deadline::command("git").args(["--git-dir=.git", "rev-parse", "HEAD"]).output();
    let commit = r"( \([0-9a-f]{8,}(, modified)?\))";
    let optional = if git.is_ok_and(|git| git.status.success()) { "" } else { "?" };
    let version = regex::Regex::new(&format!("^schema {}{commit}{optional}\n$", env!("CARGO_PKG_VERSION"))).unwrap();
    assert!(version.is_match(&said), "{said}");
}
