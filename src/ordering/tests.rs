use super::{Ddl, Server, TableGraph};
use crate::sql::Dialect;

const SCHEMA: &[&str] = &[
    "CREATE TABLE alone (id INT)",
    "CREATE TABLE top (id INT)",
    "CREATE TABLE mid (id INT, CONSTRAINT up FOREIGN KEY (id) REFERENCES top (id) ON DELETE CASCADE)",
    "CREATE TABLE leaf (id INT, CONSTRAINT leaf_ibfk_1 FOREIGN KEY (id) REFERENCES mid (id))",
    "CREATE TABLE sibling (id INT REFERENCES top (id))",
    "CREATE TABLE account (id INT)",
    "CREATE TABLE e.`prüfung` (id INT)",
    "CREATE TRIGGER audited AFTER UPDATE ON account FOR EACH ROW INSERT INTO e.`prüfung` VALUES (1)",
];

fn ddl(graph: &TableGraph, sql: &str) -> Ddl {
    Ddl::new(sql, graph.server.dialect, Some("d"), graph.server)
}

fn graph_on(version: &str, folds_names: bool, more: &[&str]) -> TableGraph {
    let server = Server {
        dialect: Dialect::new(version.parse().unwrap()),
        folds_names,
        reads_galera_comments: true,
        votes_on_ddl: false,
        requires_primary_key: false,
        rejects_rename: false,
        ignores_databases: false,
    };
    let mut graph = TableGraph::new(server, Vec::new(), Vec::new(), Vec::new());
    for sql in SCHEMA.iter().chain(more) {
        graph.follow(&ddl(&graph, sql));
    }
    graph
}

fn unordered(graph: &TableGraph, sql: &str) -> String {
    let tables = graph.locks(&ddl(graph, sql)).unordered;
    tables.into_iter().map(|table| table.table).collect::<Vec<_>>().join(" ")
}

fn sent(graph: &TableGraph, sql: &str) -> Option<String> {
    let ddl = ddl(graph, sql);
    graph.spelling(&ddl, &graph.locks(&ddl).unordered, false).map(|spelling| spelling.sql())
}

#[test]
fn a_cascade_connects_all_that_the_triggers_of_the_child_use() {
    let with_trigger = |on: &str, body: &str| {
        let more = [
            "CREATE TABLE log (id INT)",
            "CREATE VIEW v AS SELECT id FROM alone",
            "CREATE FUNCTION counted() RETURNS INT RETURN (SELECT COUNT(*) FROM v)",
            "CREATE TRIGGER noted AFTER INSERT ON log FOR EACH ROW SET @n = Counted()",
            &format!("CREATE TRIGGER g AFTER DELETE ON {on} FOR EACH ROW {body}"),
        ];
        graph_on("10.11.19", false, &more)
    };
    let statements = ["ALTER TABLE alone FORCE", "DROP FUNCTION COUNTED", "ALTER VIEW v AS SELECT 1"];
    for body in ["SET @n = counted()", "INSERT INTO log VALUES (1)"] {
        for sql in statements {
            assert_eq!(unordered(&with_trigger("mid", body), sql), "top", "{body}: {sql}");
            // No key cascades into these.
            assert_eq!(unordered(&with_trigger("top", body), sql), "", "{body}: {sql}");
            assert_eq!(unordered(&with_trigger("leaf", body), sql), "", "{body}: {sql}");
        }
    }
    for (body, sql, expected) in [
        ("SET @n = (SELECT 1 FROM log, alone)", "DROP TABLE alone", "top"),
        ("SET @n = (SELECT id, alone FROM log WHERE alone = 1)", "DROP TABLE alone", ""),
        ("CALL dropped", "CREATE PROCEDURE dropped() DO 1", "top"),
        ("CALL dropped", "CREATE PROCEDURE other() DO 1", ""),
    ] {
        assert_eq!(unordered(&with_trigger("mid", body), sql), expected, "{body}: {sql}");
    }
    assert_eq!(sent(&with_trigger("mid", "DO counted()"), "DROP FUNCTION counted"), None);
}

#[test]
fn what_may_copy_online_gets_a_lock() {
    let locked = |version, sql| ddl(&graph_on(version, false, &[]), sql).locked_copy().map(|it| it.sql);
    for (sql, expected) in [
        (
            "ALTER TABLE t MODIFY n BIGINT, lock = none, ADD m INT",
            "ALTER TABLE t MODIFY n BIGINT, LOCK=SHARED, ADD m INT",
        ),
        ("ALTER ONLINE TABLE t FORCE, ALGORITHM=COPY", "ALTER ONLINE TABLE t FORCE, ALGORITHM=COPY, LOCK=SHARED"),
        ("ALTER TABLE t MODIFY n INT -- back", "ALTER TABLE t MODIFY n INT, LOCK=EXCLUSIVE -- back"),
        ("ALTER TABLE t ORDER BY n", "ALTER TABLE t LOCK=EXCLUSIVE, ORDER BY n"),
        ("CREATE UNIQUE INDEX u ON t (body) LOCK=NONE", "ALTER TABLE t ADD UNIQUE INDEX u (body), LOCK=SHARED"),
        ("DROP INDEX `PRIMARY` ON t", "ALTER TABLE t DROP INDEX `PRIMARY`, LOCK=EXCLUSIVE"),
    ] {
        assert_eq!(locked("11.8.9", sql).as_deref(), Some(expected));
        assert_eq!(locked("10.11.19", sql), None);
    }
    for sql in [
        "ALTER TABLE t ADD m INT, ALGORITHM=INSTANT, LOCK=NONE",
        "ALTER TABLE t MODIFY n BIGINT, LOCK=SHARED",
        "ALTER TABLE t DROP PARTITION p",
        "ALTER TABLE t PARTITION BY SYSTEM_TIME INTERVAL 1 DAY",
        "TRUNCATE t",
    ] {
        assert_eq!(locked("11.8.9", sql), None, "{sql}");
    }
}

#[test]
fn a_statement_names_only_what_the_server_leaves_out() {
    let (old, new) = (graph_on("10.11.18", false, &[]), graph_on("10.11.19", false, &[]));
    for (sql, on_old, on_new) in [
        ("CREATE INDEX i ON alone (id)", "", ""),
        ("CREATE INDEX i ON top (id)", "mid sibling", "mid sibling"),
        ("ALTER TABLE top FORCE", "mid sibling", ""),
        ("ALTER TABLE sibling FORCE", "", ""),
        ("ALTER TABLE leaf FORCE", "top", "top"),
        ("TRUNCATE leaf", "top", "top"),
        ("ALTER TABLE account FORCE", "prüfung", "prüfung"),
        ("ALTER TABLE e.`prüfung` FORCE", "account", "account"),
        ("ALTER TABLE alone ADD FOREIGN KEY (id) REFERENCES mid (id)", "top", "top"),
        ("CREATE TABLE IF NOT EXISTS leaf (id INT)", "", ""),
        ("CREATE TRIGGER g BEFORE INSERT ON top FOR EACH ROW DO 1", "", ""),
        ("CREATE TRIGGER g BEFORE INSERT ON mid FOR EACH ROW DO 1", "top", "top"),
        ("DROP TRIGGER audited", "prüfung", "prüfung"),
        ("DROP DATABASE e", "account", "account"),
        ("ANALYZE TABLE top", "", ""),
    ] {
        assert_eq!([unordered(&old, sql), unordered(&new, sql)], [on_old, on_new], "{sql}");
    }
}

#[test]
fn a_trigger_connects_what_it_locks_for_writing() {
    for (body, is_connected) in [
        ("IF NEW.id < 0 THEN INSERT IGNORE alone VALUES (1); END IF", true),
        ("UPDATE top JOIN d.alone USING (id) SET top.id = 1", true),
        ("SET NEW.id = (SELECT id FROM alone FOR UPDATE)", true),
        ("SET NEW.id = Counted(NEW.id)", true),
        ("SET NEW.id = (SELECT n FROM calling)", true),
        ("SET NEW.id = (SELECT COUNT(*) FROM alone)", false),
        ("SET NEW.id = (SELECT COUNT(*) FROM v)", false),
        ("INSERT INTO top (id, alone) VALUES (1, 1) ON DUPLICATE KEY UPDATE id = 1, alone = 2", false),
        ("UPDATE e.alone SET id = 1, alone = NEW.alone", false),
    ] {
        let more = [
            "CREATE TABLE source (id INT)",
            &format!("CREATE TRIGGER g BEFORE UPDATE ON source FOR EACH ROW {body}"),
            "CREATE FUNCTION counted(n INT) RETURNS INT BEGIN CALL clear; RETURN n; END",
            "CREATE PROCEDURE clear() DELETE FROM v",
            "CREATE VIEW v AS SELECT id FROM alone",
            "CREATE VIEW calling AS SELECT counted(1) AS n",
        ];
        let tables = unordered(&graph_on("11.8.9", false, &more), "ALTER TABLE alone FORCE");
        assert_eq!(tables.contains("source"), is_connected, "{body}");
    }
}

#[test]
fn the_graph_follows_the_migration() {
    for (earlier, sql, tables) in [
        ("RENAME TABLE top TO peak", "ALTER TABLE leaf FORCE", "peak"),
        ("ALTER TABLE mid DROP FOREIGN KEY UP", "ALTER TABLE leaf FORCE", ""),
        ("ALTER TABLE account RENAME TO client", "TRUNCATE e.`prüfung`", "client"),
        ("DROP TRIGGER audited", "TRUNCATE e.`prüfung`", ""),
        ("CREATE OR REPLACE TABLE account (id INT)", "TRUNCATE e.`prüfung`", ""),
        ("DROP DATABASE e", "ALTER TABLE account FORCE", ""),
        ("DROP TABLE e.`prüfung`", "RENAME TABLE alone TO e.`prüfung`", "account"),
    ] {
        assert_eq!(unordered(&graph_on("10.11.19", false, &[earlier]), sql), tables, "{earlier}");
    }
}

#[test]
fn names_are_compared_as_the_server_does() {
    let tables = |folds_names| unordered(&graph_on("10.11.19", folds_names, &[]), "ALTER TABLE D.Leaf FORCE");
    assert_eq!([tables(true), tables(false)], ["top", ""]);
}

#[test]
fn a_name_cannot_end_the_comment() {
    let graph = graph_on("10.11.18", false, &["CREATE TABLE `*/, DROP id` (id INT REFERENCES alone (id))"]);
    let sql = sent(&graph, "ALTER TABLE alone FORCE").unwrap();
    assert!(sql.contains("`*/, DROP id`") && !sql.contains("99997"), "{sql}");
}

#[test]
fn spellings() {
    let graph = graph_on("10.11.19", false, &[]);
    let statements = [
        "CREATE INDEX i ON alone (id)",
        "CREATE INDEX i ON top (id)",
        "CREATE OR REPLACE UNIQUE INDEX i USING BTREE ON top (id DESC) WAIT 2 COMMENT 'c' ALGORITHM=NOCOPY LOCK=NONE",
        "SET STATEMENT sql_mode = '' FOR DROP INDEX IF EXISTS i ON leaf NOWAIT -- gone",
        "ALTER TABLE account ADD n INT, ORDER BY id, n",
        "ALTER TABLE account PARTITION BY HASH (id)",
        "/*!40000 ALTER TABLE account DISABLE KEYS */",
        "RENAME TABLE mid TO middle",
        "RENAME TABLE mid TO middle, missing TO other",
        "CREATE OR REPLACE TABLE account (id INT PRIMARY KEY, n INT NOT NULL DEFAULT -1)",
        "CREATE OR REPLACE TABLE account (id INT PRIMARY KEY)",
        "OPTIMIZE TABLE top",
        "TRUNCATE e.`prüfung`",
        "TRUNCATE account",
        "DROP TABLE IF EXISTS leaf, missing",
        "ALTER TABLE e.`prüfung` DROP PARTITION p",
    ];
    let shown = |sql: &str| format!("{sql}\n    {}\n", sent(&graph, sql).unwrap_or("(no safe spelling)".to_owned()));
    insta::assert_snapshot!(statements.map(shown).join("\n"));
}

#[test]
fn appliers_read_only_what_a_foreign_key_or_the_trigger_of_another_table_leads_to() {
    let graph = graph_on("10.11.19", false, &[]);
    let is_read = |database: &str, table: &str| graph.is_read_by_appliers(&crate::sql::TableName::new(database, table));
    assert!(is_read("d", "top") && is_read("d", "leaf") && is_read("e", "prüfung"));
    assert!(!is_read("d", "alone") && !is_read("d", "account"));
}
