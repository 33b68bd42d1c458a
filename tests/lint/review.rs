//! A pull request: the linter knows what `apply` knows.

use std::path::Path;

use galera_schema::lint::{Context, Finding};
use serde_json::Value;

use super::findings;

const SHOP: &str = "USE shop; CREATE TABLE p (id INT KEY, n INT); CREATE TABLE alone (id INT KEY, n INT);
    CREATE TABLE c (id INT KEY, p INT, n INT, CONSTRAINT c_p FOREIGN KEY (p) REFERENCES p (id));
    CREATE TABLE stock (id INT KEY); CREATE TABLE audit (id INT KEY);
    CREATE TRIGGER g AFTER UPDATE ON stock FOR EACH ROW INSERT INTO audit VALUES (NEW.id);
    CREATE TABLE fits (id INT KEY, a VARBINARY(3000), b VARBINARY(72), UNIQUE (a, b));
    CREATE TABLE hashed (id INT KEY, a VARBINARY(3000), b VARBINARY(73), UNIQUE (a, b))";

fn found(version: &str, sql: &str, rule: &str) -> Option<Finding> {
    let mut context = Context { version: version.parse().ok(), ..Context::default() };
    context.read_schema(SHOP);
    findings("x.sql", sql, &context).into_iter().find(|finding| finding.rule == rule)
}

#[test]
fn ddl_that_can_hang_is_reported_and_its_safe_spelling_is_not() {
    for (version, sql, hangs) in [
        ("10.11.19", "CREATE INDEX i ON p (n)", true),
        ("10.11.19", "CREATE INDEX i ON c (n)", true),
        ("10.11.19", "RENAME TABLE p TO q", true),
        ("10.11.19", "ALTER TABLE audit ADD m INT", true),
        ("10.11.19", "ALTER TABLE stock ADD m INT", true),
        ("10.11.18", "ALTER TABLE p ADD m INT", true),
        ("10.11.19", "ALTER TABLE p ADD m INT", false),
        ("10.11.19", "CREATE INDEX i ON alone (n)", false),
    ] {
        let finding = found(version, sql, "known-server-bug");
        assert_eq!(finding.is_some(), hangs, "{sql} on {version}");
        if let Some(safe) = finding.map(|it| it.instead.unwrap()) {
            for rule in ["known-server-bug", "server-refuses", "executable-comment"] {
                assert!(found(version, &safe, rule).is_none(), "{rule}: {safe}");
            }
        }
    }
}

#[test]
fn no_advice_is_unsafe() {
    const RULE: &str = "foreign-key-on-existing-data";
    let again = "ALTER TABLE c DROP FOREIGN KEY c_p; ALTER TABLE c ADD FOREIGN KEY (p) REFERENCES p (id)";
    assert_eq!(found("10.11.19", again, RULE).unwrap().instead, None);
    let composite =
        "ALTER TABLE p ADD KEY (id, n); ALTER TABLE c ADD m INT, ADD FOREIGN KEY (p, m) REFERENCES p (id, n)";
    assert!(found("10.11.19", composite, RULE).unwrap().message.contains("`m`, which is new"));
    for (table, copies) in [("fits", false), ("hashed", true)] {
        let sql = format!("ALTER TABLE {table} ADD m INT, ALGORITHM=INSTANT");
        assert_eq!(found("10.11.19", &sql, "server-refuses").is_some(), copies, "{table}");
    }
}

fn run(folder: &Path, program: &str, arguments: &str) -> Vec<u8> {
    crate::deadline::command(program).args(arguments.split(' ')).current_dir(folder).output().unwrap().stdout
}

/// The severity and the message of each finding of a rule.
fn linted(folder: &Path, arguments: &str, rule: &str) -> String {
    let output = run(folder, env!("CARGO_BIN_EXE_schema"), &format!("lint --format json {arguments}"));
    let json: Value = serde_json::from_slice(&output).unwrap();
    let of_rule = json["findings"].as_array().unwrap().iter().filter(|it| it["rule"] == rule);
    Vec::from_iter(of_rule.map(|it| format!("{} {}", it["severity"], it["message"]))).join("\n")
}

#[test]
fn named_files_have_the_history_of_their_folder() {
    let folder = tempfile::tempdir().unwrap();
    for (name, sql) in [
        ("patch01-a.sql", "CREATE TABLE ticket (id INT KEY)"),
        ("patch02-b.sql", "ALTER TABLE ticket ADD id INT"),
        (
            "patch03-c.sql",
            "ALTER TABLE tickte ADD n INT; CREATE TABLE a (id INT KEY REFERENCES b (id)); CREATE TABLE b (id INT KEY)",
        ),
    ] {
        std::fs::write(folder.path().join(name), sql).unwrap();
    }
    let said = linted(folder.path(), "patch02-b.sql patch03-c.sql", "server-refuses");
    assert!(
        said.starts_with("\"error\"") && said.contains("Is `ticket` meant?") && said.contains("`b` does not exist"),
        "{said}"
    );
}

#[test]
#[ignore = "needs git"]
fn a_changed_history_is_reported() {
    let folder = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| std::fs::write(folder.path().join(name), text).unwrap();
    for name in ["V1__a.sql", "V2__b.sql", "V4__d.sql", "R__view.sql"] {
        write(name, "DO 1");
    }
    for arguments in ["init -q", "add .", "-c user.name=t -c user.email=t@example.com commit -qm first", "rm V1__a.sql"]
    {
        run(folder.path(), "git", arguments);
    }
    for name in ["V2__b.sql", "V3__c.sql", "V4__twin.sql", "V5__e.sql", "R__view.sql"] {
        write(name, "DO 2");
    }
    let said = linted(folder.path(), "--since HEAD", "changed-history");
    let expected = ["was deleted", "was edited", "sorts before `V4__d.sql`", "`V4__d.sql` has the same version"];
    assert!(said.lines().count() == 4 && expected.iter().all(|words| said.contains(words)), "{said}");
}
