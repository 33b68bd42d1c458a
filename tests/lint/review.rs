//! A pull request: the linter knows what `apply` knows.

use std::path::Path;
use std::time::Duration;

use galera_schema::lint::{Context, Finding};
use galera_schema::plan::Strategy;
use serde_json::Value;

use super::findings;

const SHOP: &str = "USE shop; CREATE TABLE p (id INT KEY, n INT); CREATE TABLE alone (id INT KEY, n INT);
    CREATE TABLE c (id INT KEY, p INT, n INT, CONSTRAINT c_p FOREIGN KEY (p) REFERENCES p (id));
    CREATE TABLE stock (id INT KEY); CREATE TABLE audit (id INT KEY);
    CREATE TRIGGER g AFTER UPDATE ON stock FOR EACH ROW INSERT INTO audit VALUES (NEW.id);
    CREATE TABLE parted (id INT KEY, n INT) PARTITION BY HASH (id) PARTITIONS 2;
    CREATE TABLE fits (id INT KEY, a VARBINARY(3000), b VARBINARY(72), UNIQUE (a, b));
    CREATE TABLE hashed (id INT KEY, a VARBINARY(3000), b VARBINARY(73), UNIQUE (a, b))";

const WIDER_KEY: &str = "ALTER TABLE c DROP FOREIGN KEY c_p; ALTER TABLE p MODIFY id BIGINT;
    ALTER TABLE c MODIFY p BIGINT; ALTER TABLE c ADD CONSTRAINT c_p FOREIGN KEY (p) REFERENCES p (id)";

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
fn an_online_copy_of_a_partitioned_table_is_reported() {
    let instead = |version, sql| found(version, sql, "known-server-bug").map(|finding| finding.instead.unwrap());
    let locked = "ALTER TABLE parted MODIFY n BIGINT, LOCK=SHARED;";
    assert_eq!(instead("11.8.9", "ALTER TABLE parted MODIFY n BIGINT").as_deref(), Some(locked));
    assert_eq!(instead("10.11.19", "ALTER TABLE parted MODIFY n BIGINT"), None);
    for sql in [locked, "ALTER TABLE parted ADD m INT", "ALTER TABLE alone MODIFY n BIGINT"] {
        assert_eq!(instead("11.8.9", sql), None, "{sql}");
    }
}

/// What the findings say that `schema apply` does.
fn methods(sql: &str, context: &Context) -> Vec<String> {
    let helps = findings("x.sql", sql, context).into_iter().filter_map(|finding| finding.help);
    helps.filter_map(|help| Some(help.rsplit_once("`schema apply` ")?.1.to_owned())).collect()
}

#[test]
fn a_finding_names_the_method_of_the_plan() {
    let mut context = Context { runs_through_schema: true, ..Context::default() };
    context.read_schema(SHOP);
    let says = |sql: &str, context: &Context, words: &str| {
        let said = methods(sql, context);
        assert!(!said.is_empty() && said.iter().all(|it| it.starts_with(words)), "{sql}: {said:?}");
    };
    says("CREATE INDEX i ON alone (n)", &context, "rolls it node by node, while");
    says("ALTER TABLE alone MODIFY n VARCHAR(20)", &context, "makes the change in a shadow table");
    says(WIDER_KEY, &context, "makes the change in a shadow table");
    says("ALTER TABLE alone ADD SYSTEM VERSIONING", &context, "refuses it");
    says("CREATE INDEX i ON unknown (n)", &Context::default(), "rolls it node by node or takes a shadow table");

    context.policy.forbid = vec![Strategy::Rsu];
    says("CREATE INDEX i ON alone (n)", &context, "makes the change in a shadow table");
    context.policy.max_stall = Duration::from_secs(3600);
    let stats = r#"{"v": 1, "tables": {"shop.alone": {"rows": 5000000, "bytes": 500000000}}}"#;
    context.stats = Some(serde_json::from_str(stats).unwrap());
    says("CREATE INDEX i ON alone (n)", &context, "keeps the wait within");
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
fn a_history_without_a_database_is_planned_as_one_with_it() {
    let folder = tempfile::tempdir().unwrap();
    for (name, text) in [
        ("V1__a.sql", SHOP.strip_prefix("USE shop;").unwrap()),
        ("V2__b.sql", WIDER_KEY),
        ("sizes.json", r#"{"v": 1, "tables": {"shop.alone": {"rows": 10, "bytes": 16384}}}"#),
        ("index", "CREATE INDEX i ON alone (n)"),
    ] {
        std::fs::write(folder.path().join(name), text).unwrap();
    }
    let schema = |arguments| String::from_utf8(run(folder.path(), env!("CARGO_BIN_EXE_schema"), arguments)).unwrap();
    let said = schema("lint V2__b.sql");
    assert!(said.contains("in a shadow table") && !said.contains("refuses") && !said.contains("--accept"), "{said}");
    let plan = schema("plan --server-version 10.11 --schema V1__a.sql --stats sizes.json index");
    assert!(plan.contains(" TOI "), "{plan}");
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
