//! Each code of a refusal leads on. The plan shows it, and nothing changes. After the step that a person must take, the plan
//! passes.

use std::collections::BTreeSet;

use galera_schema::sandbox::{Error, Sandbox};
use tempfile::NamedTempFile;

use crate::checks::with_policies;
use crate::folders::{assert_says, in_shop};
use crate::support::{Test, all_caught_up, database, schema_with, shared};
use Given::{AllServe, Applied, Hurry, NoTriggers, OnAllNodes, OnSecondNode, Usual};
use Way::{Add, Everywhere, Plain, Repair, Write};

pub fn tests() -> Vec<Test> {
    vec![test!(Offline, the_manual_lists_no_other), test!(Long, each_leads_on)]
}

const TABLES: &str = "
    CREATE TABLE t (id INT PRIMARY KEY, a INT, b VARCHAR(20) CHARACTER SET utf8mb4, n BIGINT, e ENUM('x', 'y'), at TIMESTAMP NULL);
    INSERT INTO t VALUES (1, 7, 'long text 😀', 5000000000, 'y', NULL), (2, 7, NULL, 0, 'x', NULL);
    CREATE TABLE parent (id INT PRIMARY KEY); CREATE TABLE counted (id INT AUTO_INCREMENT PRIMARY KEY) AUTO_INCREMENT = 1000;
    CREATE TABLE own (id INT PRIMARY KEY) ENGINE=MyISAM; CREATE TABLE log (a INT); INSERT INTO log VALUES (0), (2);
    CREATE TABLE watched (id INT PRIMARY KEY, a INT, at TIMESTAMP NULL); CREATE TABLE `odd name` (id INT PRIMARY KEY, a INT);
    CREATE TRIGGER logs AFTER UPDATE ON watched FOR EACH ROW SET @a = NEW.a;
    INSERT INTO watched VALUES (1, 1, NULL)";
const LARGE_TABLE: &str = "
    CREATE TABLE big (id INT PRIMARY KEY, a INT, e ENUM('x', 'y'), d DECIMAL(9, 2), s VARCHAR(9) CHARACTER SET latin1, at TIMESTAMP NULL);
    INSERT INTO big SELECT seq, seq, 'x', 1.25, 'a', NULL FROM seq_1_to_60000; ANALYZE TABLE big";

/// What the refusal needs beside its tables.
#[derive(Clone, Copy)]
enum Given {
    Usual,
    /// The policy allows no stall, and forbids these methods.
    Hurry(&'static [&'static str]),
    NoTriggers,
    AllServe,
    OnSecondNode(&'static str),
    OnAllNodes(&'static str),
    /// A run, and what a client has done since.
    Applied(&'static str, &'static str),
}

/// The step that a person takes.
#[derive(Clone, Copy)]
enum Way {
    /// Options that the refusal must name.
    Add(&'static str),
    /// The same SQL without options, under the usual policy.
    Plain,
    /// Another migration.
    Write(&'static str),
    Repair(&'static str),
    Everywhere(&'static str),
}

/// The third field is `revert`, or the arguments of `apply`.
#[rustfmt::skip]
const CASES: &[(&str, Given, &str, Way)] = &[
    ("stall-over-policy", Hurry(&[]), "--method toi -e ALTER TABLE big FORCE", Add("--accept write-stall")),
    ("roll-conditions-open", NoTriggers, "--method rsu -e ALTER TABLE big MODIFY a INT NOT NULL", Add("--accept no-nulls")),
    ("roll-unsafe", Usual, "--method rsu -e ALTER TABLE big MODIFY e ENUM('w', 'x', 'y')", Plain),
    ("computed-by-each-node", Usual, "--method rsu -e ALTER TABLE t ADD day DATE AS (DATE(at)) STORED", Plain),
    ("way-forbidden", Hurry(&["rsu", "shadow-table"]), "-e ALTER TABLE big FORCE", Plain),
    ("too-few-nodes", AllServe, "--method rsu -e ALTER TABLE big FORCE", Plain),
    ("rows-duplicates", Usual, "-e ALTER TABLE t ADD UNIQUE (a)", Repair("UPDATE t SET a = id")),
    ("rows-nulls", Usual, "-e ALTER TABLE t MODIFY b TEXT NOT NULL", Repair("UPDATE t SET b = ''")),
    ("rows-orphans", Usual, "-e ALTER TABLE t ADD FOREIGN KEY (a) REFERENCES parent (id)",
        Repair("INSERT INTO parent VALUES (7)")),
    ("rows-violations", Usual, "-e ALTER TABLE t ADD CHECK (a > 7)", Repair("UPDATE t SET a = 8")),
    ("rows-too-long", Usual, "-e ALTER TABLE t MODIFY b VARCHAR(3)", Repair("UPDATE t SET b = ''")),
    ("rows-out-of-range", Usual, "-e ALTER TABLE t MODIFY n INT", Repair("UPDATE t SET n = 0")),
    ("rows-invalid-characters", Usual, "-e ALTER TABLE t MODIFY b VARCHAR(20) CHARACTER SET latin1",
        Repair("UPDATE t SET b = ''")),
    ("rows-invalid-values", Usual, "-e ALTER TABLE t MODIFY b DATE", Repair("UPDATE t SET b = '2020-01-01'")),
    ("rows-members-in-use", Usual, "-e ALTER TABLE t MODIFY e ENUM('x')", Repair("UPDATE t SET e = 'x'")),
    ("rows-unnumbered", Usual, "-e ALTER TABLE log MODIFY a INT AUTO_INCREMENT PRIMARY KEY",
        Repair("UPDATE log SET a = a + 1")),
    ("rows-misfit", Usual, "--method rsu --accept conversion-window -e ALTER TABLE big MODIFY d DECIMAL(9, 1)",
        Repair("UPDATE big SET d = 1")),
    ("rows-unchecked", Usual, "--check-timeout 1ms -e ALTER TABLE big ADD UNIQUE (s, a)", Plain),
    ("rows-differ", Usual, "-e CREATE TABLE n (id INT PRIMARY KEY) IGNORE SELECT a id FROM t",
        Write("CREATE TABLE n (id INT PRIMARY KEY); INSERT IGNORE INTO n SELECT a FROM t")),
    ("rows-differ-in-roll", Usual, "--method rsu -e ALTER TABLE watched MODIFY at TIMESTAMP NOT NULL", Plain),
    ("large-write-set", Usual, "-e UPDATE big SET id = id + 100000", Add("--accept large-write-set")),
    ("no-rollback", Usual, "-e REPLACE INTO parent SELECT id FROM big", Add("--accept no-rollback")),
    ("temporary-table", Usual, "-e CREATE TEMPORARY TABLE n (id INT PRIMARY KEY)", Add("--accept temporary-table")),
    ("copied-meanwhile", NoTriggers, "-e ALTER TABLE big ADD c INT; UPDATE big SET c = a; ALTER TABLE big DROP a",
        Add("--accept copied-meanwhile")),
    ("writes-rejected", Usual,
        "--method rsu --accept conversion-window -e ALTER TABLE big MODIFY s VARCHAR(9) CHARACTER SET utf8mb4",
        Add("--accept writes-rejected")),
    ("lock-released", NoTriggers, "-e LOCK TABLES t WRITE; UPDATE t SET a = 1; UPDATE t SET n = 1; UNLOCK TABLES",
        Add("--accept lock-released")),
    ("purge-stops", Usual, "-e ALTER TABLE t ADD v INT AS (a + 1) VIRTUAL, ADD KEY (v)", Add("--accept purge-stops")),
    ("trigger-fails", Usual, "-e ALTER TABLE watched DROP a", Write("DROP TRIGGER logs; ALTER TABLE watched DROP a")),
    ("not-committed", Usual, "-e BEGIN; UPDATE t SET a = 1", Write("BEGIN; UPDATE t SET a = 1; COMMIT")),
    ("not-followed", Usual, "-e CALL absent()", Repair("CREATE PROCEDURE absent() DO 1")),
    ("rows-not-replicated", Usual, "-e INSERT INTO own VALUES (1)",
        Write("ALTER TABLE own ENGINE=InnoDB; INSERT INTO own VALUES (1)")),
    ("own-time-zone", Usual, "--method toi -e SET time_zone = '+05:00'; ALTER TABLE t MODIFY at DATETIME", Plain),
    ("no-shadow-table", Usual, "--method shadow-table -e ALTER TABLE log MODIFY a BIGINT", Plain),
    ("setting-not-replicated", Usual, "-e SET default_storage_engine = Aria; CREATE TABLE n (id INT PRIMARY KEY)",
        Write("CREATE TABLE n (id INT PRIMARY KEY)")),
    ("setting-refused", Usual, "-e SET GLOBAL foreign_key_checks = 0; ALTER TABLE t ADD c INT",
        Write("ALTER TABLE t ADD c INT")),
    ("not-ddl", Usual, "-e HANDLER t OPEN; ALTER TABLE t ADD c INT", Write("ALTER TABLE t ADD c INT")),
    ("does-not-fit", Usual, "-e ALTER TABLE t ADD a INT", Write("ALTER TABLE t ADD c INT")),
    ("refused-by-server", Usual, "-e ALTER TABLE t ADD CHECK (a > unheard_of(a))", Write("ALTER TABLE t ADD CHECK (a > 0)")),
    ("syntax", Usual, "-e CREATE INDEX i ON t (a) ALGORITHM=INPLACE, LOCK=NONE", Write("CREATE INDEX i ON t (a)")),
    ("reserved-word", Usual, "-e ALTER TABLE t ADD rows INT", Write("ALTER TABLE t ADD `rows` INT")),
    ("not-in-version", Usual, "-e ALTER TABLE t ADD c VECTOR(3)", Write("ALTER TABLE t ADD c BLOB")),
    ("sequence-cache", Usual, "-e CREATE SEQUENCE s", Write("CREATE SEQUENCE s INCREMENT BY 0")),
    ("several-statements", Usual, "-e ALTER TABLE t /*!99997 ADD c INT, */ ADD d INT",
        Write("ALTER TABLE t ADD c INT, ADD d INT")),
    ("nodes-hold-other-rows", OnSecondNode("SET wsrep_on = OFF; INSERT INTO shop.own VALUES (2)"),
        "-e ALTER TABLE own ENGINE=InnoDB", Repair("TRUNCATE own")),
    ("time-zones-differ", OnSecondNode("SET GLOBAL time_zone = '+05:00'"), "-e ALTER TABLE t MODIFY at DATETIME",
        Everywhere("SET GLOBAL time_zone = DEFAULT")),
    ("wsrep-mode", OnAllNodes("SET GLOBAL wsrep_mode = REQUIRED_PRIMARY_KEY"), "-e CREATE TABLE n LIKE t",
        Everywhere("SET GLOBAL wsrep_mode = DEFAULT")),
    ("rows-counter",
        Applied("ALTER TABLE counted MODIFY id BIGINT AUTO_INCREMENT", "INSERT INTO counted VALUES (5e9); DELETE FROM counted"),
        "revert", Repair("ALTER TABLE counted AUTO_INCREMENT = 1")),
    ("values-change", Applied("ALTER TABLE t MODIFY a DECIMAL(12, 2)", "UPDATE t SET a = 1.5"), "revert",
        Repair("UPDATE t SET a = 2")),
];

/// The first needs clients, and `doors::` follows it. The second comes with a failed check, which names the GRANT (`checks::`).
const ELSEWHERE: [&str; 2] = ["cluster-hang", "stall-unknown"];

async fn the_manual_lists_no_other() -> Result<(), Error> {
    let page = include_str!("../../docs/reference/codes.md");
    let table = page.split_once("## Refusals").unwrap().1.split_once("\n## ").unwrap().0;
    let cells = table.lines().filter_map(|line| line.strip_prefix('|')?.split('|').next());
    let listed = BTreeSet::from_iter(cells.flat_map(|cell| cell.split('`').skip(1).step_by(2)));
    assert_eq!(listed, CASES.iter().map(|case| case.0).chain(ELSEWHERE).collect());
    Ok(())
}

async fn each_leads_on() -> Result<(), Error> {
    let sandbox = shared().await;
    let (usual, mut is_fresh) = (sandbox.schema_toml(), false);
    for &(code, given, command, way) in CASES {
        if !is_fresh {
            load(&sandbox).await?;
        }
        is_fresh = !matches!(way, Repair(_));
        let config = arrange(&sandbox, given).await?;
        let (options, sql) = command.split_once("-e ").unwrap_or_default();
        let arguments = |options: &'static str, sql: &'static str| match command {
            "revert" => vec!["revert", "--yes"],
            _ => ["apply", "--yes", "--database", "shop", "-e", sql]
                .into_iter()
                .chain(options.split_whitespace())
                .collect(),
        };
        let before = contents(&sandbox).await?;
        let refused = schema_with(config.path(), &arguments(options, sql)).expect_code(3);
        let explained = schema_with(config.path(), &[&arguments(options, sql)[..], &["--dry-run", "-v"]].concat());
        assert_says(&explained.expect_code(3), &[&format!("[{code}]")]);
        assert_eq!(contents(&sandbox).await?, before, "{code}");

        let (config, mut arguments) = match way {
            Add(more) => {
                assert_says(&refused, &[more]);
                (config.path(), arguments(options, sql).into_iter().chain(more.split(' ')).collect())
            }
            Plain => (usual.as_path(), arguments("", sql)),
            Write(other) => (config.path(), arguments(options, other)),
            Repair(repair) => {
                sandbox.nodes()[0].execute_in("shop", repair).await?;
                (config.path(), arguments(options, sql))
            }
            Everywhere(setting) => {
                everywhere(&sandbox, setting).await?;
                (config.path(), arguments(options, sql))
            }
        };
        all_caught_up(&sandbox).await;
        arguments.push("--dry-run");
        schema_with(config, &arguments).expect_code(0);
    }
    Ok(())
}

async fn load(sandbox: &Sandbox) -> Result<(), Error> {
    database(sandbox, "shop").await;
    sandbox.nodes()[0].execute_in("shop", &format!("SET NAMES utf8mb4; {TABLES}; {LARGE_TABLE}")).await?;
    all_caught_up(sandbox).await;
    Ok(())
}

async fn arrange(sandbox: &Sandbox, given: Given) -> Result<NamedTempFile, Error> {
    let forbid = |methods: &[&str]| ("forbid", toml::Value::from(methods.to_vec()));
    match given {
        Hurry(methods) => return Ok(with_policies(sandbox, [("max_stall", "1ms".into()), forbid(methods)])),
        NoTriggers => return Ok(with_policies(sandbox, [forbid(&["guards", "shadow-table"])])),
        AllServe => return Ok(with_policies(sandbox, [("min_serving", 3.into())])),
        Usual => {}
        OnSecondNode(sql) => sandbox.nodes()[1].execute(sql).await?,
        OnAllNodes(sql) => everywhere(sandbox, sql).await?,
        Applied(migration, since) => {
            in_shop(sandbox, &["apply", "--yes", "-e", migration]).expect_code(0);
            sandbox.nodes()[0].execute_in("shop", since).await?;
            all_caught_up(sandbox).await;
        }
    }
    Ok(with_policies(sandbox, []))
}

async fn everywhere(sandbox: &Sandbox, sql: &str) -> Result<(), Error> {
    for node in sandbox.nodes() {
        node.execute(sql).await?;
    }
    Ok(())
}

/// Changes with any column of the database, and with the rows that the cases write.
async fn contents(sandbox: &Sandbox) -> Result<Option<String>, Error> {
    const DIGEST: &str = "SELECT CONCAT_WS(' ', (SELECT SUM(CRC32(CONCAT(table_name, column_name, column_type, is_nullable))) \
        FROM information_schema.columns WHERE table_schema = 'shop'), (SELECT SUM(id) FROM shop.big), \
        (SELECT COUNT(*) FROM shop.own), (SELECT GROUP_CONCAT(CONCAT_WS(' ', id, a, HEX(b), n, e)) FROM shop.t))";
    sandbox.nodes()[0].value(DIGEST).await
}
