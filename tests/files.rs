//! Files as people save them: each gives the result of the clean file, or a message that names the cause.

use std::fs::{create_dir_all, write};
use std::io::Write;
use std::path::Path;
use std::process::Stdio;

use flate2::Compression;
use flate2::write::GzEncoder;
use serde_json::Value;

/// The exit code, standard output and standard error of a command whose words have no spaces.
fn schema(folder: &Path, line: &str) -> (i32, String, String) {
    let mut command = crate::deadline::command(env!("CARGO_BIN_EXE_schema"));
    command.args(line.split(' ')).current_dir(folder).env_remove("SCHEMA_CONFIG").stdin(Stdio::null());
    let output = command.output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    (output.status.code().unwrap(), text(output.stdout), text(output.stderr))
}

fn folder(files: &[(&str, &str)]) -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    for (name, text) in files {
        let path = dir.path().join(name);
        create_dir_all(path.parent().unwrap()).unwrap();
        write(path, text).unwrap();
    }
    dir
}

const PLAN: &str = "plan --server-version 10.11.19 --database shop";
const TABLE: &str = "CREATE TABLE t (id INT PRIMARY KEY, email VARCHAR(99));\n";

fn plan(folder: &Path, arguments: &str) -> Value {
    let (_, out, err) = schema(folder, &format!("{PLAN} --format json {arguments}"));
    serde_json::from_str(&out).unwrap_or_else(|_| panic!("{arguments}: {err}"))
}

fn statements(plan: &Value) -> Vec<&str> {
    plan["statements"].as_array().unwrap().iter().map(|statement| statement["sql"].as_str().unwrap()).collect()
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut packed = GzEncoder::new(Vec::new(), Compression::fast());
    packed.write_all(bytes).unwrap();
    packed.finish().unwrap()
}

fn utf16(text: &str, unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(unit).collect()
}

/// The ways in which a text gets saved.
fn saved(text: &str) -> Vec<(&'static str, Vec<u8>)> {
    let windows = format!("\u{feff}{}", text.replace('\n', "\r\n"));
    let (first, second) = text.as_bytes().split_at(text.len() / 2);
    vec![
        ("a mark and CRLF", windows.clone().into_bytes()),
        ("UTF-16", utf16(&windows, u16::to_le_bytes)),
        ("UTF-16 without a mark", utf16(text, u16::to_le_bytes)),
        ("UTF-16BE", utf16(text, u16::to_be_bytes)),
        ("gzip in two members", [gzip(first), gzip(second)].concat()),
        ("UTF-16 in gzip", gzip(&utf16(&windows, u16::to_le_bytes))),
    ]
}

#[test]
fn every_kind_of_file_is_read_however_it_was_saved() {
    let files = [
        ("V1__x.sql", "-- größe\nALTER TABLE t DROP COLUMN email;\nALTER TABLE t ADD COLUMN ${new} INT;\n"),
        ("V1__x.sql.conf", "# only there\nshouldExecute=${new}==n\n"),
        ("dump.sql", &format!("-- a dump\nUSE shop;\n{TABLE}")),
        ("slow.log", "# Time: 261226  2:00:01\nuse shop;\nSELECT email FROM t WHERE id = 1;\n"),
        ("schema.toml", "# ours\n[policy]\nmax_stall = \"1m30s\"\n"),
        ("my.cnf", "[client]\nport=none\n"),
    ];
    let dir = folder(&files);
    let answers = || {
        let lint = schema(dir.path(), "lint --format gitlab --schema dump.sql --queries slow.log V1__x.sql");
        let login = schema(dir.path(), "status --defaults-file my.cnf");
        (plan(dir.path(), "--schema dump.sql --placeholder new=n V1__x.sql"), lint, login)
    };
    let clean = answers();
    assert_eq!(clean.0["statements"][1]["algorithm"], "INSTANT");
    assert!(clean.1.1.contains("still-used") && clean.2.2.contains("`port` is a number"), "{clean:?}");
    for way in 0..saved("").len() {
        files.iter().for_each(|(name, text)| write(dir.path().join(name), &saved(text)[way].1).unwrap());
        assert_eq!(answers(), clean, "{}", saved("")[way].0);
    }
    files[1..].iter().for_each(|(name, text)| write(dir.path().join(name), text.replace('\n', "\r")).unwrap());
    assert_eq!(answers(), clean, "CR");
}

#[test]
fn what_plan_refuses_to_read_lint_reports() {
    let dir = folder(&[]);
    for (text, place, cause) in [
        ("CREATE TABLE t (\n\u{a0}\u{a0}id INT PRIMARY KEY);".as_bytes(), "2:1", "non-breaking space (U+00A0)"),
        ("ALTER TABLE t ADD COLUMN note\u{200b} INT;".as_bytes(), "1:30", "U+200B"),
        ("DROP VIEW v;\u{a0}\n".as_bytes(), "1:13", "U+00A0"),
        ("UPDATE t SET a = ‘new’ WHERE id = 1;".as_bytes(), "1:18", "typographic quote"),
        (b"ALTER TABLE t ADD a INT\nALTER TABLE t ADD b INT;", "1:21", "semicolon is missing at the end of line 1"),
        (b"SOURCE plain.sql;", "1:1", "`source`"),
        (b"DROP VIEW v\nGO\nDROP VIEW w\nGO\n", "2:1", "`GO`"),
        (b"-- note\rDROP TABLE t;\r", "1:8", "lone CR"),
        (b"ALTER TABLE t COMMENT 'Gr\xf6\xdfe';", "1:26", "not UTF-8"),
        (b"-- +goose Up\n-- +goose Sideways\nDROP VIEW v;", "2:1", "mark is unknown"),
    ] {
        write(dir.path().join("m.sql"), text).unwrap();
        let (code, _, said) = schema(dir.path(), &format!("{PLAN} m.sql"));
        assert!(code == 2 && said.contains(&format!("m.sql:{place}: ")) && said.contains(cause), "{cause}: {said}");
        let (code, out, _) = schema(dir.path(), "lint --format json m.sql");
        let report: Value = serde_json::from_str(&out).unwrap();
        let is_it = |found: &Value| {
            format!("{}:{}", found["line"], found["column"]) == place
                && found["message"].as_str().unwrap().contains(cause)
        };
        assert!(code == 1 && report["findings"].as_array().unwrap().iter().any(is_it), "{cause}: {out}");
        assert!(!schema(dir.path(), "lint m.sql").1.is_empty());
    }
}

#[test]
fn a_file_of_another_kind_is_named() {
    let dir = folder(&[]);
    let packed = gzip(TABLE.repeat(50).as_bytes());
    for (bytes, kind) in
        [(&packed[..packed.len() - 9], "gzip data is cut off"), (b"PK\x03\x04..", "zip"), (b"D\0\0\0O\0\0\0", "UTF-32")]
    {
        write(dir.path().join("m.sql"), bytes).unwrap();
        for command in [PLAN, "lint"] {
            let (code, _, said) = schema(dir.path(), &format!("{command} m.sql"));
            assert!(code == 2 && said.contains(kind), "{kind}: {said}");
        }
    }
}

#[test]
fn a_packed_file_in_a_folder_is_checked_and_never_rewritten() {
    let dir = folder(&[]);
    let packed = gzip(b"CREATE TABLE t (id INT PRIMARY KEY, rows INT) ENGINE=MyISAM;");
    write(dir.path().join("V1__x.sql.gz"), &packed).unwrap();
    let (code, out, _) = schema(dir.path(), "lint --fix .");
    assert!(code == 1 && out.contains("V1__x.sql.gz"), "{out}");
    assert_eq!(std::fs::read(dir.path().join("V1__x.sql.gz")).unwrap(), packed);
}

#[test]
fn a_source_in_which_nothing_was_understood_was_not_looked_at() {
    let json = "[{\"query\": \"SELECT email FROM t\"}]\n";
    let dir = folder(&[
        ("m.sql", "ALTER TABLE t DROP COLUMN email;"),
        ("other.json", json),
        ("pasted.sql", "CREATE TABLE t (\u{a0}id INT);"),
    ]);
    assert!(schema(dir.path(), "lint --queries other.json m.sql").2.contains("Not looked at: other.json"));
    for (dump, why) in
        [("other.json", "other.json:1:1: This is no SQL"), ("pasted.sql", "pasted.sql:1:17: A non-breaking space")]
    {
        for command in [PLAN, "lint"] {
            let (code, _, said) = schema(dir.path(), &format!("{command} --schema {dump} m.sql"));
            assert!(code == 2 && said.contains(why), "{said}");
        }
    }
}

#[test]
fn settings_that_were_pasted_are_named() {
    let dir = folder(&[("my.cnf", "[client]\npassword=“secret”\n"), ("pasted.toml", "[policy]\nmax_stall = “1s”\n")]);
    let said = schema(dir.path(), "status --defaults-file my.cnf").2;
    assert!(said.contains("my.cnf:2:1") && said.contains("typographic") && !said.contains("secret"), "{said}");
    let said = schema(dir.path(), "status --config pasted.toml").2;
    assert!(said.contains("pasted.toml:2:13: A typographic quote"), "{said}");
}

#[test]
fn the_plan_says_what_it_took_a_file_for() {
    let both = "-- This changeset adds a view.\n-- migrate:up\nDO 1;\n-- migrate:down\nDO 2;\n";
    let dir = folder(&[("m.sql", both), ("flyway.toml", "[migrations]\nframework = \"flyway\"\n")]);
    assert!(schema(dir.path(), &format!("{PLAN} m.sql")).1.contains("Read as dbmate, by the marks: m.sql."));
    for (arguments, framework, evidence, sent) in [
        ("m.sql", "dbmate", "marks", &["DO 1"][..]),
        ("--config flyway.toml m.sql", "flyway", "setting", &["DO 1", "DO 2"]),
        ("--config flyway.toml --framework dbmate --down m.sql", "dbmate", "setting", &["DO 2"]),
    ] {
        let plan = plan(dir.path(), arguments);
        assert_eq!(
            (&plan["read_as"][0]["framework"], &plan["read_as"][0]["evidence"]),
            (&framework.into(), &evidence.into())
        );
        assert_eq!(statements(&plan), sent);
    }
    assert_eq!(schema(dir.path(), "lint m.sql").0, 0);
    assert_eq!(schema(dir.path(), "lint --framework goose m.sql").0, 1);
}

#[test]
fn a_note_on_the_way_back_leaves_no_statement_out() {
    for note in [
        "-- Rollback:\n-- ALTER TABLE t DROP a;\n\n-- Step 2",
        "-- Rollback:\r\n-- ALTER TABLE t DROP a;\r\n\r",
        "--UNDO\n--DROP TABLE t; -- and its rows\n-- Step 2",
        "-- ==== Undo ====\n\n-- By hand:\n# DELETE FROM t\n#   WHERE a = 1;\n",
        "-- Revert script\n/*\nDROP TABLE t;\n*/",
        "-- Rollback plan\n-- DROP TABLE t;\n",
        "-- Rollback: DROP TABLE t;",
        "-- Upgrade script\n-- Rollback:\n-- DROP TABLE t;\n",
    ] {
        let dir = folder(&[("m.sql", &format!("DO 1;\n{note}\nDO 2;\n{note}\nDO 3;\n-- Rollback:\n-- none\n"))]);
        assert_eq!(statements(&plan(dir.path(), "m.sql")), ["DO 1", "DO 2", "DO 3"], "{note}");
        assert!(schema(dir.path(), &format!("{PLAN} --down m.sql")).2.contains("has no down migration"), "{note}");
        assert!(!schema(dir.path(), "lint m.sql").1.contains("unreadable"), "{note}");
    }
}

#[test]
fn a_heading_is_an_up_mark_only_for_a_downgrade() {
    let file = |down: &str| folder(&[("m.sql", &format!("-- Upgrade script\nDO 1;\n{down}\nDO 2;\n"))]);
    assert_eq!(statements(&plan(file("-- Downgrade").path(), "m.sql")), ["DO 1"]);
    assert_eq!(schema(file("-- Rollback:").path(), &format!("{PLAN} m.sql")).0, 2);
}

#[test]
fn a_down_mark_without_an_up_mark_needs_the_name_of_its_framework() {
    for (mark, framework) in [
        ("-- Rollback:", "comments"),
        ("-- DOWN\n-- Drop the table\n", "comments"),
        ("-- Undo\n-- DROP INDEX i ON t;", "comments"),
        ("-- Down\n-- Rollback:\n-- DROP INDEX i ON t;", "comments"),
        ("-- Upgrade script\n-- Rollback:\n-- Restore the backup.\n", "comments"),
        ("-- Up\n-- Rollback:\n-- Restore the backup.\n", "comments"),
        ("-- DOWN\n-- DROP TABLE t;\n-- only the rows:", "comments"),
        ("-- +tool down", "comments"),
        ("-- migrate:down", "dbmate"),
    ] {
        let dir = folder(&[("m.sql", &format!("DO 1;\n{mark}\nDO 2;\n"))]);
        for way in ["m.sql", "--down m.sql"] {
            let (code, _, said) = schema(dir.path(), &format!("{PLAN} {way}"));
            assert!(code == 2 && said.contains("may begin the down migration"), "{mark}: {said}");
        }
        assert_eq!(schema(dir.path(), "lint m.sql").0, 1, "{mark}");
        assert_eq!(statements(&plan(dir.path(), &format!("--framework {framework} m.sql"))), ["DO 1"], "{mark}");
        assert_eq!(statements(&plan(dir.path(), "--framework plain m.sql")), ["DO 1", "DO 2"], "{mark}");
    }
}

#[test]
fn the_last_word_of_a_name_counts_only_beside_the_way_up() {
    let dir = folder(&[("1_a_up.sql", "DO 1;"), ("1_a_down.sql", "DO 2;"), ("2_add_thumbs_down.sql", "DO 3;")]);
    for files in ["1_a_down.sql 1_a_up.sql 2_add_thumbs_down.sql", "."] {
        assert_eq!(statements(&plan(dir.path(), files)), ["DO 1", "DO 3"]);
    }
    assert_eq!(statements(&plan(dir.path(), "--down 1_a_down.sql")), ["DO 2"]);
}

#[test]
fn a_file_with_nothing_to_run_is_no_error() {
    let dir = folder(&[
        ("V1__note.sql", "-- Nothing changes in this version.\n"),
        ("V2__off.sql", "DROP TABLE t;"),
        ("V2__off.sql.conf", "shouldExecute=false\n"),
        ("empty.sql", ""),
    ]);
    for (file, expected) in
        [("V1__note.sql", "nothing to run"), ("V2__off.sql", "1 statement (`shouldExecute` is false)")]
    {
        let (code, out, err) = schema(dir.path(), &format!("{PLAN} {file}"));
        assert!(code == 0 && out.contains(expected), "{out}{err}");
    }
    assert!(schema(dir.path(), &format!("{PLAN} .")).2.contains("`shouldExecute` is false: ./V2__off.sql"));
    assert_eq!(schema(dir.path(), &format!("{PLAN} empty.sql")).0, 2);
}

#[test]
fn an_unknown_table_is_said_first() {
    let dir = folder(&[("m.sql", "ALTER TABLE t ADD COLUMN note TEXT;"), ("dump.sql", TABLE)]);
    let (code, out, _) = schema(dir.path(), &format!("{PLAN} m.sql"));
    let first = out.lines().next().unwrap();
    assert!(
        code == 1 && first.contains("shop.t is unknown") && first.contains("--schema DUMP") && !out.contains("window"),
        "{out}"
    );
    assert!(schema(dir.path(), &format!("{PLAN} --schema dump.sql m.sql")).1.starts_with("Can run"));
}

#[test]
fn a_plan_for_a_pull_request_has_no_markup_of_others() {
    let dir = folder(&[("m.sql", "DROP TABLE `a|<b>[c]`; -- ```\nALTER TABLE t COMMENT '```', MODIFY id BIGINT;")]);
    let (_, out, _) = schema(dir.path(), &format!("{PLAN} --format markdown m.sql"));
    let (above, code) = out.split_once("````text\n").unwrap_or_else(|| panic!("{out}"));
    assert!(
        above.starts_with("### schema plan\n")
            && above.contains(r"| shop.a\|\<b>\[c\] |")
            && code.ends_with("\n````\n"),
        "{out}"
    );
}

#[test]
fn code_hosts_get_paths_from_the_top_of_the_repository() {
    let dir = folder(&[(".git/HEAD", ""), ("db/m.sql", "CREATE TABLE t (a INT) ENGINE=MyISAM;"), ("app/note", "")]);
    for path in ["../db/m.sql", "../db", dir.path().join("db/m.sql").to_str().unwrap()] {
        let report = |format: &str| schema(&dir.path().join("app"), &format!("lint --format {format} {path}")).1;
        let [gitlab, sarif] = ["gitlab", "sarif"].map(|format| serde_json::from_str::<Value>(&report(format)).unwrap());
        let result = &sarif["runs"][0]["results"][0];
        assert_eq!(gitlab[0]["location"]["path"], "db/m.sql");
        assert_eq!(result["locations"][0]["physicalLocation"]["artifactLocation"]["uri"], "db/m.sql");
        assert!(result["partialFingerprints"]["primaryLocationLineHash"].is_string());
        assert!(report("github").contains("file=db/m.sql,"));
    }
}

#[test]
fn what_exceeds_a_limit_is_refused() {
    let dir = folder(&[("many.sql", &"DO 1;\n".repeat(100_001))]);
    let (code, _, said) = schema(dir.path(), &format!("{PLAN} many.sql"));
    assert!(code == 2 && said.contains("many.sql:100001:1: A plan takes 100,000 statements"), "{said}");
    std::fs::File::create(dir.path().join("large")).unwrap().set_len(257 << 20).unwrap();
    for (command, limit) in
        [(PLAN, "256 MB"), ("lint", "256 MB"), ("status --config", "4 MB"), ("status --defaults-file", "4 MB")]
    {
        let (code, _, said) = schema(dir.path(), &format!("{command} large"));
        assert!(code == 2 && said.contains(limit), "{said}");
    }
}

#[test]
#[ignore = "needs sql-migrate: tests/run full"]
fn sql_migrate_would_send_the_same_statements() {
    let config = "development:\n  dialect: sqlite3\n  datasource: x.db\n  dir: m\n";
    for text in [
        "DO 0;\n-- +migrate Up notransaction\nDO 1;\n-- rollback\nDO\n2;\n-- +migrate Down\n-- up\nDO 3;\n",
        "-- This changeset a:1\r\n-- +migrate Down\r\nDO 1;\r\n-- +migrate Up\r\nDO '${p} {p}';\r\n",
        "-- +migrate Up\n-- +migrate StatementBegin\nCREATE PROCEDURE p() BEGIN DO 1;\nDO 2; END\n-- +migrate StatementEnd\nDO 3;\n\
         -- +migrate Down\nDO 4;\n-- +migrate Up\nDO 5;\n",
    ] {
        let dir = folder(&[("dbconfig.yml", config), ("m/1_thumbs_down.sql", text)]);
        let theirs = |arguments: &[&str]| {
            let output =
                crate::deadline::command("sql-migrate").args(arguments).current_dir(dir.path()).output().unwrap();
            assert!(output.status.success(), "{output:?}");
            String::from_utf8(output.stdout).unwrap()
        };
        let up = theirs(&["up", "-dryrun"]);
        theirs(&["skip"]);
        for (printed, way) in [(up, ""), (theirs(&["down", "-dryrun"]), "--down ")] {
            let words = |sql: &str| sql.replace(';', " ").split_whitespace().collect::<Vec<_>>().join(" ");
            let ours = plan(dir.path(), &format!("{way}--placeholder p=x m/1_thumbs_down.sql"));
            assert_eq!(words(&statements(&ours).join(" ")), words(printed.split_once('\n').unwrap().1), "{text}");
        }
    }
}
