use super::*;
use crate::sql::ServerVersion;

fn dialect() -> Dialect {
    Dialect::new(ServerVersion::new(10, 11, 19))
}

/// The statements of one way, or why there are none.
fn statements(path: &str, text: &str, wanted: Direction) -> Result<Vec<String>, String> {
    statements_of(MigrationFile::new(path, text), wanted)
}

fn statements_of(file: MigrationFile<'_>, wanted: Direction) -> Result<Vec<String>, String> {
    let mut found = Vec::new();
    let read = file.each(wanted, dialect(), |statement| {
        found.push(statement.text.to_owned());
        Ok(())
    });
    read.map_err(|error| error.to_string())?;
    Ok(found)
}

/// The way up with these settings, or why it does not run.
fn up_with(path: &str, text: &str, reading: &Reading) -> String {
    let read = statements_of(MigrationFile { reading, ..MigrationFile::new(path, text) }, Direction::Up);
    read.map_or_else(|why| why, |all| all.join(" "))
}

const CHANGELOG: &str = "--liquibase formatted sql\n";

#[test]
fn each_way_is_read_by_itself() {
    for (path, text, up, down) in [
        ("m.sql", "A;\nB;", "A B", ""),
        ("m.sql", "-- migrate:up\nA;\n-- migrate:down\nB;", "A", "B"),
        ("m.sql", "-- migrate:up\nA\n-- migrate:down\nB", "A", "B"),
        ("m.sql", "-- +goose Up\nA;\n  -- +goose Down\nB;", "A", "B"),
        ("m.sql", "-- +migrate Up\nA;\n-- +migrate Down\nB;", "A", "B"),
        ("m.sql", "-- // people\nA;\n\n-- //@UNDO\nB;", "A", "B"),
        ("m.sql", "# --- !Ups\nA;\n# --- !Downs\nB;", "A", "B"),
        ("m.sql", "-- Up\nA;\n-- Down\nB;", "A", "B"),
        ("m.sql", "-- Up\nA;\n-- ROLLBACK:\nB;", "A", "B"),
        (
            "m.sql",
            "CREATE PROCEDURE p() BEGIN\n  -- undo\n  ROLLBACK;\nEND;\nB;",
            "CREATE PROCEDURE p() BEGIN\n  -- undo\n  ROLLBACK;\nEND B",
            "",
        ),
        ("V1__x.sql", "A;", "A", ""),
        ("U1__x.sql", "B;", "", "B"),
        ("1.down.sql", "B;", "", "B"),
        ("m.sql", "A;--> statement-breakpoint\nB;", "A B", ""),
        ("m.sql", "A\n--> statement-breakpoint\nB", "A B", ""),
        (
            "m.sql",
            "--liquibase formatted sql\n--changeset a:1\nA;\n--rollback C;\n--changeset a:2\nB;\n--rollback D\n--rollback E;",
            "A B",
            "D\n           E C",
        ),
        (
            "m.sql",
            "--liquibase formatted sql\n--changeset a:1 dbms:postgresql\nA;\n--rollback C;\n--changeset a:2\nB;\n-- rollback not required",
            "B",
            "",
        ),
        ("m.sql", "--changeset a:1\nA;\n--ignoreLines:1\nX;\nB;", "A B", ""),
        ("m.sql", "--changeset a:1\nA;\n--ignoreLines:start\nX;\nY;\n--ignoreLines:end\nB;", "A B", ""),
        ("m.sql", "--changeset a:1 ignore:true\nA;\n--changeset a:2 dbms:!mysql\nB;", "B", ""),
        (
            "m.sql",
            "--changeset a:1\nA;\n--rollback C;\n--changeset a:2\nB;\n/* Liquibase rollback\nD;\nE\n*/",
            "A B",
            "D E C",
        ),
        ("m.sql", "--changeset a:1 rollbackEndDelimiter://\nA;\n--rollback B//\n--rollback C//", "A", "B C"),
        ("m.sql", "--liquibase formatted sql\nX;\n--changeset a:1\nA;\n-- down\nB;", "A B", ""),
        ("m.sql", "--changeset a:1\nA;\n--ignoreLines:2\n--changeset a:2\nX;\nB;", "A B", ""),
        ("m.sql", "-- Changeset x.xml::1::anna\nA;", "A", ""),
        // The words of one framework mean nothing in the files of another.
        ("m.sql", "-- This changeset adds a note.\n-- migrate:up\nA;\n-- migrate:down\nB;", "A", "B"),
        ("m.sql", "-- +goose Up\n-- changeset a:1\nchangeset A;\n-- +goose Down\nB;", "changeset A", "B"),
        ("m.sql", "-- migrate:up\n-- rollback\nA;\n-- migrate:down\n-- up\nB;", "A", "B"),
        ("m.sql", "-- migrate:up\n-- +migrate Up\nA;\n-- +migrate Down\n-- migrate:down\nB;", "A", "B"),
        ("m.sql", "X;\n-- +migrate Up\nA;\n-- +migrate Down\nB;", "A", "B"),
        ("V1__x.sql", "A;\n-- rollback\nB;\n-- Undo the change to orders\nC;", "A B C", ""),
        ("1_x.up.sql", "A;\n-- down\nB;", "A B", ""),
        ("0005_add_thumbs_down.sql", "A;", "A", ""),
        ("m.sql", "A 'x\n-- migrate:down\n';\nB;", "A 'x\n-- migrate:down\n' B", ""),
        ("m.sql", "# --- !Ups\nA 'x;;y';\n# --- !Downs\nB;", "A 'x;y'", "B"),
        ("m.sql", "INSERT INTO t VALUES ('${a}')", "INSERT INTO t VALUES ('${a}')", ""),
    ] {
        assert_eq!(statements(path, text, Direction::Up).unwrap().join(" "), up, "{text}");
        assert_eq!(statements(path, text, Direction::Down).unwrap().join(" "), down, "down: {text}");
        // Other line ends, letter case and spacing change nothing.
        for saved in
            [text.replace('\n', " \t\r\n"), text.to_uppercase(), format!("\u{feff}\n{}", text.replace("\n-", "\n  -"))]
        {
            // Liquibase takes this mark only at the beginning of a line.
            if saved.contains("  --ignoreLines") {
                continue;
            }
            let plain = |text: &str| text.to_uppercase().split_whitespace().collect::<String>();
            for (way, expected) in
                [(Direction::Up, up), (Direction::Down, down)].into_iter().filter(|_| !text.contains("-->"))
            {
                assert_eq!(
                    statements(path, &saved, way).map(|all| plain(&all.concat())),
                    Ok(plain(expected)),
                    "{saved}"
                );
            }
        }
    }
}

#[test]
fn what_is_not_clear_does_not_run() {
    for (path, text, why) in [
        ("m.sql", "ALTER TABLE ${prefix}t FORCE", "m.sql:1:13: The placeholder `${prefix}`"),
        ("m.sql", "ALTER TABLE {{.prefix}}t FORCE", "`--placeholder prefix=VALUE`"),
        ("V1__x.sql", "INSERT INTO t VALUES ('${a}')", "V1__x.sql:1:24: The placeholder `${a}`"),
        ("m.sql", "A;\n-- migrate:sideways\nB;", "m.sql:2:1: This migration mark"),
        ("m.sql", "A;\n-- Undo the change to orders\nB;", "m.sql:2:1: This comment may begin the down migration"),
        ("m.sql", "--changeset a:1\n--preconditions onFail:HALT\nB;", "Only Liquibase knows"),
        ("m.sql", "A;\nsource b.sql\n", "m.sql:2:1: `source`"),
        ("m.sql", "--changeset a:1 context:@test\nB;", "m.sql:1:1: Only Liquibase knows"),
        ("m.sql", "--changeset a:1 labels:x\nB;", "`labels:x`"),
        ("m.sql", "--changeset a:1 onlyIf:x\nB;", "The attribute `onlyIf:x`"),
        (
            "m.sql",
            "--changeset a:1\nA;\n--precondition-sql-check expectedResult:0 SELECT 1",
            "m.sql:3:1: Only Liquibase",
        ),
        ("m.sql", "--liquibase formatted sql\n--changeset nobody\nA;", "m.sql:2:1: This is no mark"),
        ("m.sql", "A;\n-- changeset a:1\nB;", "m.sql:1:1: Statements stand before the first changeset"),
        ("m.sql", "A;\n-- +goose Up\nB;", "before `-- +goose Up`"),
        ("m.sql", "-- +goose Up\nA;\n-- goose Down\nB;", "m.sql:3:1: This comment may be meant"),
        ("m.sql", "-- +goose Up\nA;\n-- migrate:down\nB;", "--framework"),
        ("V1__x.sql", "-- migrate:up\nA;\n-- migrate:down\nB;", "V1__x.sql:3:1: This mark is not of the framework"),
        ("m.sql", "-- migrate:up\nA;/*\n-- migrate:down\n*/B;", "within a quote or a block comment"),
        ("m.sql", "-- +goose Up\n-- +goose ENVSUB ON\nA '$REGION';", "m.sql:3:4: The placeholder `$REGION`"),
        ("m.sql", "# --- !Ups\nA '${region}';", "The placeholder `${region}`"),
        ("m.sql", "--property name:r value:1 context:test\n--changeset a:1\nA '${r}';", "The placeholder `${r}`"),
        ("m.sql", "-- note\rA;\rB;\r", "m.sql:1:8: This comment is followed by a lone CR"),
        ("m.sql", "A;\n/* note\nB;", "m.sql:2:1: This comment does not end"),
        ("m.sql", "-- migrate:up\nA; -- migrate:down\nB;", "m.sql:2:7: This mark begins the down migration only"),
        ("m.sql", "-- +goose Up\nA;\n/* +goose Down */\nB;", "m.sql:3:4: This mark begins the down migration only"),
        ("m.sql", "A 'b", "does not end"),
    ] {
        let error = statements(path, text, Direction::Up).expect_err(text);
        assert!(error.contains(why), "{error}");
    }
    // On the way that is not wanted nothing matters.
    assert_eq!(statements("m.sql", "-- migrate:up\nA;\n-- migrate:down\nB 'c", Direction::Up).unwrap(), ["A"]);
    assert_eq!(statements("m.sql", "A;\n-- Undo it by hand:\n-- DROP TABLE t;", Direction::Up).unwrap(), ["A"]);
}

#[test]
fn every_byte_keeps_its_place() {
    for (text, code) in [
        ("--changeset a:1\nSELECT 1;", ";              \nSELECT 1;"),
        ("A\n-- migrate:down\r\nB", "A\n;              \r\nB"),
        (
            "--changeset a:1 endDelimiter:$$\nA$$\nB\n--changeset ä:2\nC",
            "; DELIMITER $$                 \nA$$\nB\n$$ DELIMITER ;  \nC",
        ),
        ("--rollback DROP TABLE t\nA", "                       \nA"),
        ("-----\r\nSELECT 1;", "     \r\nSELECT 1;"),
        ("-- x\nSELECT 1;", "-- x\nSELECT 1;"),
        ("--\nSELECT 1;", "--\nSELECT 1;"),
        ("SELECT 5\n--3", "SELECT 5\n--3"),
        ("CREATE TABLE ${db.name}.t (a INT)", "CREATE TABLE __db_name_.t (a INT)"),
        ("CREATE TABLE {{.db}}.t (a INT)", "CREATE TABLE ___db__.t (a INT)"),
        ("INSERT INTO t VALUES ('a\n--b', 1)", "INSERT INTO t VALUES ('a\n--b', 1)"),
        ("INSERT INTO t VALUES ('a\n--b\n-----\nc')", "INSERT INTO t VALUES ('a\n--b\n-----\nc')"),
        ("--isn't\n--DROP TABLE `t`;\nA", "       \n                 \nA"),
    ] {
        let migration = Migration::read(MigrationFile::new("m.sql", text), dialect());
        assert_eq!(migration.code, code);
        assert_eq!(migration.code.len(), text.len());
    }
}

#[test]
fn each_changeset_says_whether_it_runs_again() {
    let text = "--liquibase formatted sql\n--changeset a:1 runOnChange:true\nA;\n--changeset a:2\nB;";
    let migration = Migration::read(MigrationFile::new("x.sql", text), dialect());
    assert!(migration.repeats(text.find("A;").unwrap()) && !migration.repeats(text.find("B;").unwrap()));
    assert!(Migration::read(MigrationFile::new("db/R__views.sql", ""), dialect()).repeats(0));
}

#[test]
fn a_changelog_is_undone_whole_or_not_at_all() {
    for (changesets, why) in [
        ("--changeset a:1\nA;\n--changeset a:2\nB;\n--rollback C", "m.sql:2:1: This changeset has no `--rollback`"),
        ("--changeset a:1 context:test\nA;\n--rollback C", "Only Liquibase knows"),
        ("--changeset a:1\nA;\n--rollback C ${t}", "The placeholder `${t}`"),
        ("--changeset a:1\nA;\n--rollback changesetId:2", "Another changeset"),
    ] {
        let error = statements("m.sql", &format!("{CHANGELOG}{changesets}"), Direction::Down).unwrap_err();
        assert!(error.contains(why), "{error}");
    }
}

#[test]
fn placeholders_are_replaced_as_the_framework_does() {
    let values = [("p", "app_"), ("P2", "x"), ("EMPTY", ""), ("PREFIX", "y"), ("cost", "$p"), ("same", "${same}")];
    let reading =
        Reading { values: values.map(|(name, value)| (name.into(), value.into())).into(), ..Reading::default() };
    let goose = "-- +goose Up\nA '$p';\n-- +goose ENVSUB ON\nB ${p}t '$p $$p ${EMPTY:-d} $cost $.a';\n-- +goose ENVSUB OFF\nC '${p}';";
    for (path, text, sent) in [
        ("V1__x.sql", "A ${p}t '${p2} {p} and {{p}} ${same}'", "A app_t 'x {p} and {{p}} ${same}'"),
        ("m.sql", goose, "A '$p' B app_t 'app_ $p d $p $.a' C '${p}'"),
        ("m.sql", "-- migrate:up\nA '${p} {p}';", "A '${p} {p}'"),
        ("m.sql", "# --- !Ups\nA '${p} $evolutions{{{P}}} !$evolutions{{{p}}}';", "A 'app_ app_ $evolutions{{{p}}}'"),
        (
            "m.sql",
            "--property name:a value:1\n--property name:p value:2\n--changeset a:1\nA '${a} ${p}';",
            "A '1 app_'",
        ),
        ("m.sql", "--property name:a value:1 dbms:h2\n--property name:a value:2\n--changeset a:1\nA ${a};", "A 2"),
        ("1.up.sql", "A '{{.p}}t {p}'", "A 'app_t {p}'"),
        ("m.sql", "A {$p}t '{$p} {{p}}' `%PREFIX%u` 'a %PREFIX%'", "A app_t 'app_ {{p}}' `yu` 'a %PREFIX%'"),
        ("m.sql", "A '${p} ${other} {{}} ${'", "A 'app_ ${other} {{}} ${'"),
    ] {
        assert_eq!(up_with(path, text, &reading), sent, "{text}");
    }
}

#[test]
fn a_value_does_not_hide_a_byte_of_another_encoding() {
    let reading = Reading { values: [("p".into(), "a_long_value".into())].into(), ..Reading::default() };
    let read = |bytes: &[u8]| {
        let text = Text { reading: reading.clone(), ..Text::new("m.sql", bytes) };
        text.visit_statements(Direction::Up, dialect(), |_| Ok(())).map_err(|error| (error.line, error.why))
    };
    assert!(read(b"A ${p};\n-- gr\xfc\xdfe\nB;").is_ok());
    assert!(matches!(read(b"A ${p};\nB '\xfc';"), Err((2, why)) if why.contains("not UTF-8")));
}

#[test]
fn a_framework_that_is_named_settles_it() {
    let text = "-- migrate:up\nA;\n-- Down\nB;\n-- migrate:down\nC;";
    for (name, sent) in
        [("dbmate", "A B"), ("Flyway", "A B C"), ("plain", "A B C"), ("rambler", "A"), ("goose", "-- +goose Up")]
    {
        let found = up_with("m.sql", text, &Reading { framework: Some(name.parse().unwrap()), ..Reading::default() });
        assert!(found == sent || name == "goose" && found.contains(sent), "{name}: {found}");
    }
    assert!("flywheel".parse::<Framework>().unwrap_err().contains("flyway"));
}

#[test]
fn the_settings_of_a_flyway_script_count() {
    for (settings, expected) in [
        ("# note\r\nshouldExecute = FALSE\r\n", ""),
        ("shouldExecute=${env}==prod\nexecuteInTransaction=false", "A 'prod'"),
        ("shouldExecute=${env} != prod", ""),
        ("placeholderReplacement=false", "A '${env}'"),
        ("shouldExecute=${stage}==prod", "V1__x.sql:1:1: Line 1 of V1__x.sql.conf decides by `${stage}`"),
        ("shouldExecute=a==a && b==c", "V1__x.sql:1:1: Line 1 of V1__x.sql.conf has a condition"),
        ("\nshouldExecut=false", "V1__x.sql:1:1: Line 2 of V1__x.sql.conf is not understood"),
    ] {
        let values = [("env".into(), "prod".into())].into();
        let found = up_with(
            "V1__x.sql",
            "A '${env}';",
            &Reading { script_config: Some(settings.into()), values, ..Reading::default() },
        );
        assert!(found == expected || expected.contains(".conf") && found.starts_with(expected), "{settings}: {found}");
    }
}

#[test]
fn a_literal_has_the_line_ends_that_its_runner_sends() {
    let script = Reading { is_script: true, ..Reading::default() };
    let (written, by_line) = ("DO 'a\r\nb\rc'", "DO 'a\nb\rc'");
    for (path, head, expected) in [
        ("m.sql", "", by_line),
        ("db/migration.sql", "", by_line),
        ("m.sql", "-- +goose Up\r\n", by_line),
        ("m.sql", "-- migrate:up\r\n", written),
        ("m.sql", "--> statement-breakpoint\r\n", written),
        ("V1__m.sql", "", written),
        ("0_init/migration.sql", "", written),
    ] {
        assert_eq!(up_with(path, &format!("{head}{written};\r\n"), &script), expected, "{path} {head}");
    }
    assert_eq!(up_with("statement", written, &Reading::default()), written);
}
