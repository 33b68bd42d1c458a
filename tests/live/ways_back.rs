//! Each way back that a plan names leads back: forward and back leave the same SHOW CREATE TABLE on a real server.

use galera_schema::ddl::model::Catalog;
use galera_schema::ddl::{ServerProfile, parse, repair_table, rollback};
use galera_schema::sandbox::{Error, Node};
use mysql_async::prelude::Queryable;
use nix::sys::signal::Signal;

use crate::resume::{Running, quick_config};
use crate::running::{assert_all_home, cluster};
use crate::support::{Test, database, schema_with, shared};

/// The tests of this area.
pub fn tests() -> Vec<Test> {
    vec![test!(Long, lead_back), test!(Long, repairs_lead_both_ways), test!(Full, are_taken_by_abort)]
}

const PLAIN: &str = "(id int NOT NULL AUTO_INCREMENT PRIMARY KEY, a int DEFAULT 7 COMMENT 'it''s', b varchar(20) CHARACTER SET latin1 \
    NOT NULL DEFAULT 'x', c text, d datetime NOT NULL DEFAULT current_timestamp() ON UPDATE current_timestamp(), e enum('x','y'), \
    f date, g date NOT NULL, j json, v int AS (a + 1) VIRTUAL, u int, UNIQUE KEY uu (u), KEY kb (b(5), a DESC) COMMENT 'k', \
    CONSTRAINT ca CHECK (a > 0)) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 COMMENT='t'";
const RANGE: &str = "(id int NOT NULL PRIMARY KEY, n int) ENGINE=InnoDB PARTITION BY RANGE (id) (PARTITION p0 VALUES LESS THAN (10) \
    COMMENT='old', PARTITION p1 VALUES LESS THAN (20))";
const OPEN_RANGE: &str = "(id int NOT NULL PRIMARY KEY, n int) ENGINE=InnoDB PARTITION BY RANGE (id) (PARTITION p0 VALUES LESS THAN \
    (10), PARTITION p1 VALUES LESS THAN (20), PARTITION p2 VALUES LESS THAN MAXVALUE)";
const LIST: &str = "(id int NOT NULL PRIMARY KEY) ENGINE=InnoDB PARTITION BY LIST (id) (PARTITION p0 VALUES IN (1,2), PARTITION p1 VALUES IN (3))";
const HASH: &str = "(id int NOT NULL PRIMARY KEY, n int) ENGINE=InnoDB PARTITION BY HASH (id) PARTITIONS 4";
const SUBPARTITIONS: &str = "(id int NOT NULL, d date NOT NULL, PRIMARY KEY (id, d)) ENGINE=InnoDB PARTITION BY RANGE COLUMNS (d) \
    SUBPARTITION BY HASH (id) SUBPARTITIONS 2 (PARTITION p0 VALUES LESS THAN ('2020-01-01'), PARTITION p1 VALUES LESS THAN (MAXVALUE))";
const VERSIONED: &str = "(id int NOT NULL PRIMARY KEY, n int) ENGINE=InnoDB WITH SYSTEM VERSIONING";
const HISTORY: &str = "(id int NOT NULL PRIMARY KEY, n int) ENGINE=InnoDB WITH SYSTEM VERSIONING PARTITION BY SYSTEM_TIME LIMIT 1000 \
    (PARTITION p0 HISTORY, PARTITION pn CURRENT)";
const PERIOD: &str = "(id int NOT NULL, s date NOT NULL, e date NOT NULL, PERIOD FOR stay (s, e), UNIQUE KEY k (id, stay WITHOUT \
    OVERLAPS)) ENGINE=InnoDB";
const CHILD: &str = "(id int NOT NULL PRIMARY KEY, p int, KEY kp (p), CONSTRAINT fp FOREIGN KEY (p) REFERENCES parent (id) ON DELETE \
    CASCADE) ENGINE=InnoDB";

/// A table, and statements that have a way back from it.
const BACK: &[(&str, &[&str])] = &[
    (
        PLAIN,
        &[
            "ALTER TABLE t ADD COLUMN q INT",
            "ALTER TABLE t ADD q INT FIRST, ADD r TEXT AFTER q",
            "ALTER TABLE t ADD q INT AS (a*2) STORED",
            "ALTER TABLE t ADD q INT NOT NULL DEFAULT 1 UNIQUE CHECK (q > 0)",
            "ALTER TABLE t ADD q INT INVISIBLE REFERENCES parent(id)",
            "ALTER TABLE t DROP COLUMN c",
            "ALTER TABLE t DROP COLUMN b",
            "ALTER TABLE t DROP COLUMN u",
            "ALTER TABLE t DROP COLUMN j",
            "ALTER TABLE t DROP COLUMN v, DROP COLUMN a, DROP CONSTRAINT ca",
            "ALTER TABLE t DROP COLUMN id",
            "ALTER TABLE t DROP COLUMN c, DROP COLUMN d, DROP COLUMN e",
            "ALTER TABLE t MODIFY a BIGINT",
            "ALTER TABLE t MODIFY b VARCHAR(20) AFTER e",
            "ALTER TABLE t CHANGE b bb VARCHAR(30) NOT NULL DEFAULT 'y' COMMENT 'z' AFTER c",
            "ALTER TABLE t MODIFY d DATETIME",
            "ALTER TABLE t MODIFY e ENUM('x','y','z')",
            "ALTER TABLE t MODIFY j LONGTEXT",
            "ALTER TABLE t MODIFY v INT AS (a + 2) VIRTUAL",
            "ALTER TABLE t ALTER a SET DEFAULT 9, ALTER b DROP DEFAULT",
            "ALTER TABLE t RENAME COLUMN a TO aa",
            "ALTER TABLE t RENAME COLUMN c TO e, RENAME COLUMN e TO c",
            "ALTER TABLE t ADD UNIQUE KEY k (e, a), ADD FULLTEXT KEY ft (c), ADD KEY ki (a) IGNORED",
            "ALTER TABLE t DROP KEY kb, DROP KEY uu, ADD KEY uu (a)",
            "ALTER TABLE t RENAME KEY kb TO kc",
            "ALTER TABLE t ALTER KEY kb IGNORED",
            "ALTER TABLE t DROP PRIMARY KEY, ADD PRIMARY KEY (id, g)",
            "ALTER TABLE t DROP CONSTRAINT uu, DROP CONSTRAINT ca",
            "ALTER TABLE t DROP CONSTRAINT ca, ADD CONSTRAINT ca CHECK (a > 1)",
            "ALTER TABLE t ADD CHECK (u < 9)",
            "ALTER TABLE t ADD FOREIGN KEY (u) REFERENCES parent (id)",
            "ALTER TABLE t ADD PERIOD FOR stay(f, g)",
            "ALTER TABLE t ADD PERIOD FOR stay(f, g), ADD UNIQUE (id, stay WITHOUT OVERLAPS)",
            "ALTER TABLE t ADD SYSTEM VERSIONING",
            "ALTER TABLE t ADD rs TIMESTAMP(6) GENERATED ALWAYS AS ROW START, ADD re TIMESTAMP(6) GENERATED ALWAYS AS ROW END, ADD \
             PERIOD FOR SYSTEM_TIME (rs, re), ADD SYSTEM VERSIONING",
            "ALTER TABLE t RENAME TO t2, ADD q INT",
            "RENAME TABLE t TO t2",
            "ALTER TABLE t ROW_FORMAT=COMPRESSED KEY_BLOCK_SIZE=8",
            "ALTER TABLE t COMMENT='it''s \\\\ new'",
            "ALTER TABLE t AUTO_INCREMENT=1000",
            "ALTER TABLE t STATS_PERSISTENT=1 STATS_SAMPLE_PAGES=30 MAX_ROWS=1000 CHECKSUM=1 PAGE_COMPRESSED=1",
            "ALTER TABLE t DEFAULT CHARACTER SET latin1",
            "ALTER TABLE t CONVERT TO CHARACTER SET utf8mb4 COLLATE utf8mb4_bin",
            "CREATE UNIQUE INDEX i ON t (a)",
            "CREATE OR REPLACE INDEX kb ON t (a)",
            "DROP INDEX uu ON t",
            "CREATE TABLE n (id INT)",
            "CREATE VIEW n AS SELECT 1 AS x",
            "CREATE SEQUENCE n INCREMENT BY 0",
            "CREATE TRIGGER n BEFORE INSERT ON t FOR EACH ROW SET NEW.a = 1",
            "CREATE PROCEDURE n() SELECT 1",
            "CREATE FUNCTION n() RETURNS INT NO SQL RETURN 1",
            "CREATE EVENT n ON SCHEDULE EVERY 1 DAY DO SELECT 1",
        ],
    ),
    (
        RANGE,
        &[
            "ALTER TABLE t ADD PARTITION (PARTITION p2 VALUES LESS THAN (30), PARTITION p3 VALUES LESS THAN MAXVALUE)",
            "ALTER TABLE t REORGANIZE PARTITION p0, p1 INTO (PARTITION p01 VALUES LESS THAN (20))",
            "ALTER TABLE t DROP PARTITION p0",
            "ALTER TABLE t DROP PARTITION p1",
            "ALTER TABLE t REMOVE PARTITIONING",
            "ALTER TABLE t PARTITION BY HASH (id) PARTITIONS 2",
            "ALTER TABLE t ADD q INT, ADD KEY (n)",
        ],
    ),
    (
        OPEN_RANGE,
        &[
            "ALTER TABLE t REORGANIZE PARTITION p2 INTO (PARTITION p2 VALUES LESS THAN (30), PARTITION p3 VALUES LESS THAN MAXVALUE)",
        ],
    ),
    (LIST, &["ALTER TABLE t ADD PARTITION (PARTITION p2 VALUES IN (4))", "ALTER TABLE t DROP PARTITION p0"]),
    (
        HASH,
        &[
            "ALTER TABLE t ADD PARTITION PARTITIONS 2",
            "ALTER TABLE t COALESCE PARTITION 1",
            "ALTER TABLE t REMOVE PARTITIONING",
        ],
    ),
    (SUBPARTITIONS, &["ALTER TABLE t REMOVE PARTITIONING"]),
    (
        VERSIONED,
        &[
            "SET STATEMENT system_versioning_alter_history=KEEP FOR ALTER TABLE t ADD q INT",
            "SET STATEMENT system_versioning_alter_history=KEEP FOR ALTER TABLE t MODIFY n INT WITHOUT SYSTEM VERSIONING",
            "ALTER TABLE t DROP SYSTEM VERSIONING",
            "ALTER TABLE t PARTITION BY SYSTEM_TIME LIMIT 100 PARTITIONS 2",
        ],
    ),
    (
        HISTORY,
        &[
            "ALTER TABLE t ADD PARTITION PARTITIONS 1",
            "ALTER TABLE t ADD PARTITION (PARTITION p1 HISTORY)",
            "ALTER TABLE t REMOVE PARTITIONING",
        ],
    ),
    (
        PERIOD,
        &[
            "ALTER TABLE t DROP KEY k",
            "ALTER TABLE t DROP KEY k, DROP PERIOD FOR stay",
            "ALTER TABLE t ADD q INT",
            "ALTER TABLE t RENAME COLUMN s TO s2",
        ],
    ),
    (
        CHILD,
        &[
            "ALTER TABLE t DROP FOREIGN KEY fp, DROP KEY kp",
            "ALTER TABLE t DROP CONSTRAINT fp",
            "ALTER TABLE t DROP FOREIGN KEY fp, DROP COLUMN p",
        ],
    ),
];

const DATABASE: &str = "wb";

/// Every definition in the database, as the server prints them.
async fn definitions(node: &Node) -> Result<String, Error> {
    let mut all = String::new();
    let tables =
        "select group_concat(table_name order by table_name) from information_schema.tables where table_schema = 'wb'";
    for table in node.value(tables).await?.unwrap_or_default().split(',') {
        all += &shown(node, table).await?;
    }
    let others = "select group_concat(name order by name) from (select concat('trigger ', trigger_name) as name from \
        information_schema.triggers where trigger_schema = 'wb' union select concat('routine ', routine_name) from \
        information_schema.routines where routine_schema = 'wb' union select concat('event ', event_name) from \
        information_schema.events where event_schema = 'wb') as others";
    Ok(all + &node.value(others).await?.unwrap_or_default())
}

async fn shown(node: &Node, table: &str) -> Result<String, Error> {
    let mut conn = node.connect().await?;
    let row: Option<mysql_async::Row> = conn.query_first(format!("show create table wb.`{table}`")).await.unwrap();
    conn.disconnect().await.unwrap();
    Ok(row.and_then(|row| row.get(1)).unwrap_or_default())
}

async fn lead_back() -> Result<(), Error> {
    let sandbox = shared().await;
    let node = &sandbox.nodes()[0];
    let version = node.value("select version()").await?.unwrap_or_default();
    let mut profile = ServerProfile::of(version.parse().unwrap());
    profile.settings.charset = node.value("select @@character_set_server").await?;
    profile.settings.collation = node.value("select @@collation_server").await?;
    let mut wrong = Vec::new();
    for (table, statements) in BACK {
        for sql in *statements {
            database(&sandbox, DATABASE).await;
            node.execute_in(DATABASE, "create table parent (id int not null primary key)").await?;
            node.execute_in(DATABASE, &format!("create table t {table}")).await?;
            let before = definitions(node).await?;
            let mut catalog = Catalog::new(profile.settings.clone());
            for table in ["parent", "t"] {
                let create = shown(node, table).await?;
                catalog.apply(&parse(&create, profile.settings.dialect), &create, Some(DATABASE));
            }
            let statement = parse(sql, profile.settings.dialect);
            let applied = catalog.apply(&statement, sql, Some(DATABASE));
            let Some(back) = rollback(&statement, sql, &applied, Some(DATABASE)).and_then(|way| way.sql) else {
                wrong.push(format!("{sql}: no rollback"));
                continue;
            };
            node.execute_in(DATABASE, sql).await?;
            if let Err(error) = node.execute_in(DATABASE, &back).await {
                wrong.push(format!("{sql}: {back}: {error}"));
                continue;
            }
            let after = definitions(node).await?;
            if after != before {
                wrong.push(format!("{sql}: {back}\n--- before\n{before}\n--- after\n{after}"));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n\n"));
    Ok(())
}

/// More differences between two nodes.
const DRIFTS: &[&str] = &[
    "ALTER TABLE t MODIFY id INT NOT NULL AUTO_INCREMENT AFTER u",
    "ALTER TABLE t MODIFY c TEXT COMPRESSED, ADD w POINT NOT NULL, ADD SPATIAL KEY (w)",
    "ALTER TABLE t ADD w BIT(3) DEFAULT b'101', ADD x DECIMAL(8,2) UNSIGNED ZEROFILL DEFAULT 1.5, ADD y CHAR(36) DEFAULT UUID()",
    "ALTER TABLE t ADD w SET('a''b','c\\\\d') DEFAULT 'a''b', ADD x TIMESTAMP(3) NULL, ADD y INT DEFAULT (a + 1), ADD z FLOAT(7,3) DEFAULT -1",
    "ALTER TABLE t ADD UNIQUE KEY (c), ADD w INET6, ADD x UUID, ADD y VARBINARY(9) DEFAULT 'a\\0'",
    "ALTER TABLE t DROP KEY kb, ADD KEY ka (a); ALTER TABLE t ADD KEY kb (b(5), a DESC) COMMENT 'k'",
    "ALTER TABLE t DROP CONSTRAINT ca, ADD CONSTRAINT cb CHECK (u > 0); ALTER TABLE t ADD CONSTRAINT ca CHECK (a > 0)",
    "ALTER TABLE t CHANGE f F DATE",
    "ALTER TABLE t ADD KEY ka (a), ADD KEY ke (e) USING BTREE, PACK_KEYS=0 STATS_AUTO_RECALC=0",
    "ALTER TABLE t ENGINE=MyISAM",
];

const SWAPPED_KEYS: (&str, &[&str]) = (
    "(id int PRIMARY KEY, a int, b int, KEY ka (a), KEY kb (b))",
    &["ALTER TABLE t DROP KEY ka; ALTER TABLE t ADD KEY ka (a)"],
);

/// The repair of `schema verify` takes each statement back, and a second one does it again.
async fn repairs_lead_both_ways() -> Result<(), Error> {
    let sandbox = shared().await;
    let node = &sandbox.nodes()[0];
    let (mut wrong, mut by_hand) = (Vec::new(), Vec::new());
    let changes_definition =
        |sql: &&&str| sql.contains("ALTER") && !sql.contains(" t2") && !sql.contains("AUTO_INCREMENT=");
    for (table, statements) in BACK.iter().chain([&(PLAIN, DRIFTS), &SWAPPED_KEYS]) {
        for sql in statements.iter().filter(changes_definition) {
            database(&sandbox, DATABASE).await;
            node.execute_in(
                DATABASE,
                &format!("create table parent (id int not null primary key); create table t {table}"),
            )
            .await?;
            let before = shown(node, "t").await?;
            node.execute_in(DATABASE, sql).await?;
            let after = shown(node, "t").await?;
            for (have, want) in [(&after, &before), (&before, &after)] {
                let Some(repair) = repair_table(have, want).map(|statements| statements.join("; ")) else {
                    by_hand.push(*sql);
                    break;
                };
                let ran =
                    node.execute_in(DATABASE, &format!("set system_versioning_alter_history = keep; {repair}")).await;
                let now = shown(node, "t").await?;
                if now != *want {
                    wrong.push(format!(
                        "{sql}: {repair}: {ran:?}\n{}",
                        similar::TextDiff::from_lines(want, &now).unified_diff()
                    ));
                    break;
                }
            }
        }
    }
    by_hand.retain(|sql| !sql.contains("AS ROW START"));
    assert!(wrong.is_empty() && by_hand.is_empty(), "{}\nno repair: {by_hand:#?}", wrong.join("\n\n"));
    Ok(())
}

/// The tool dies when the statement is done. `abort` takes it back, and asks where that destroys something.
async fn are_taken_by_abort() -> Result<(), Error> {
    let sandbox = cluster().await;
    let config = quick_config(&sandbox);
    let node = &sandbox.nodes()[0];
    for (sql, lost) in [
        ("alter table wb.t add period for stay(f, g)", None),
        ("alter table wb.t stats_persistent=1", None),
        ("create view wb.n as select 1 as x", None),
        ("create trigger wb.n before insert on wb.t for each row set new.id = 1", None),
        (
            "alter table wb.t add column q int, algorithm=instant",
            Some("Column `q` of `wb.t` is dropped with its values."),
        ),
        (
            "alter table wb.p add partition (partition p1 values less than (20))",
            Some("Partition `p1` of `wb.p` is dropped"),
        ),
    ] {
        // The run may be over before the signal reaches it: then there is nothing to take back.
        let mut killed = false;
        for _ in 0..5 {
            database(&sandbox, DATABASE).await;
            node.execute("create table wb.t (id int primary key, f date not null, g date not null)").await?;
            node.execute(
                "create table wb.p (id int primary key) partition by range (id) (partition p0 values less than (10))",
            )
            .await?;
            let before = definitions(node).await?;
            let method = ["apply", "--method", "toi", "--accept", "write-stall", "--yes", "-e", sql];
            let mut run = Running::start(config.path(), &method);
            assert!(run.until("toi_finished", 1), "{sql}");
            run.signal(Signal::SIGKILL);
            run.end();
            assert_ne!(definitions(node).await?, before, "{sql}");
            if schema_with(config.path(), &["status"]).stdout.contains("No run is open") {
                continue;
            }
            if let Some(lost) = lost {
                let refused = schema_with(config.path(), &["abort"]).expect_code(3);
                assert!(refused.stderr.contains(lost) && refused.stderr.contains("abort --yes"), "{}", refused.stderr);
            }
            let yes: &[&str] = if lost.is_some() { &["abort", "--yes"] } else { &["abort"] };
            schema_with(config.path(), yes).expect_code(0);
            assert_eq!(definitions(node).await?, before, "{sql}");
            killed = true;
            break;
        }
        assert!(killed, "{sql}: the run was never killed in time");
    }
    assert_all_home(&sandbox).await;
    Ok(())
}
