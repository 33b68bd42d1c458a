//! The migration is played on empty copies first: what the server refuses is known before anything has changed, and
//! nothing of the play is left anywhere.

use galera_schema::sandbox::{Options, Sandbox, Scoped};
use serde_json::Value;

use super::support::{Shared, Test, database, schema, shared, until};

pub fn tests() -> Vec<Test> {
    vec![
        test!(Full, the_server_speaks_before_anything_runs),
        test!(Quick, what_a_killed_plan_left_is_dropped),
        test!(Long, names_are_found_without_case),
        test!(Quick, a_new_database_has_its_character_set),
    ]
}

const TABLES: &str = "CREATE TABLE par (id int NOT NULL AUTO_INCREMENT, code varchar(20) NOT NULL, PRIMARY KEY (id), UNIQUE KEY code (code));
    CREATE TABLE kid (id int NOT NULL AUTO_INCREMENT, par_id int DEFAULT NULL, a int DEFAULT NULL, PRIMARY KEY (id), KEY p (par_id),
      CONSTRAINT kid_par FOREIGN KEY (par_id) REFERENCES par (id));
    CREATE VIEW seen AS SELECT id FROM kid";

/// The method of each statement and the codes of its reasons.
fn planned(sandbox: &Sandbox, name: &str, sql: &str) -> Vec<(String, Vec<String>)> {
    let ran = schema(sandbox, &["plan", "--format", "json", "--database", name, "-e", sql]);
    let plan: Value = serde_json::from_str(&ran.stdout).unwrap_or_else(|_| panic!("{}", ran.stderr));
    let codes = |statement: &Value| {
        statement["reasons"]
            .as_array()
            .unwrap()
            .iter()
            .map(|reason| reason["code"].as_str().unwrap().to_owned())
            .collect()
    };
    let statements = plan["statements"].as_array().unwrap().iter();
    statements.map(|one| (one["method"].as_str().unwrap().to_owned(), codes(one))).collect()
}

/// As on servers that were moved from Windows. Statements go on writing the names as they always did.
async fn names_are_found_without_case() -> Result<(), String> {
    let options = Options { extra_my_cnf: "lower_case_table_names = 1\n".to_owned(), ..Options::default() };
    let sandbox = Scoped::up("case", &options).await.map_err(|error| error.to_string())?;
    let tables = "CREATE DATABASE Shop; CREATE TABLE Shop.Orders (Id int PRIMARY KEY, CustomerId int)";
    sandbox.nodes()[0].execute(tables).await.unwrap();
    for (method, sql) in [
        // Its stall depends on the size of the table.
        ("auto", "ALTER TABLE Shop.Orders FORCE"),
        ("auto", "RENAME TABLE Shop.Orders TO Shop.Sold; ALTER TABLE Shop.SOLD ADD COLUMN Note varchar(20)"),
        ("rsu", "ALTER TABLE Shop.Sold ADD KEY by_customer (CustomerId)"),
    ] {
        schema(&sandbox, &["apply", "--yes", "--method", method, "-e", sql]).expect_code(0);
    }
    // A table from a time with another innodb_default_row_format: neither its definition nor an empty copy shows what it refuses.
    let formatted = async |format: &str| {
        for node in sandbox.nodes() {
            node.execute(&format!("SET GLOBAL innodb_default_row_format = {format}")).await.unwrap();
        }
    };
    formatted("compact").await;
    let old = "CREATE TABLE Shop.Old (id int PRIMARY KEY, b varchar(255)) DEFAULT CHARSET=utf8mb4";
    sandbox.nodes()[0].execute(old).await.unwrap();
    formatted("dynamic").await;
    for (sql, refused) in [
        ("ALTER TABLE Shop.Old ADD KEY (b)", true),
        ("ALTER TABLE Shop.Old FORCE, ADD KEY (b)", false),
        ("ALTER TABLE Shop.Old FORCE; ALTER TABLE Shop.Old ADD KEY (b)", false),
    ] {
        let answers = planned(&sandbox, "Shop", sql);
        assert_eq!(answers.iter().any(|(method, _)| method == "REFUSE"), refused, "{sql}: {answers:?}");
    }
    let created = "SELECT COUNT(*) FROM information_schema.statistics WHERE index_name = 'by_customer'";
    for node in sandbox.nodes() {
        assert_eq!(node.value(created).await.unwrap().as_deref(), Some("1"));
    }
    schema(&sandbox, &["verify"]).expect_code(0);
    Ok(())
}

/// Databases of plays, on all nodes together.
async fn scratch(sandbox: &Shared) -> usize {
    let mut found = 0;
    for node in sandbox.nodes() {
        let sql = "SELECT COUNT(*) FROM information_schema.schemata WHERE schema_name LIKE 'galera\\_schema\\_twin%'";
        found += node.value(sql).await.unwrap().unwrap().parse::<usize>().unwrap();
    }
    found
}

async fn the_server_speaks_before_anything_runs() -> Result<(), String> {
    let sandbox = shared().await;
    // A dot and a backquote: the names are rewritten in every statement.
    let name = "twin.a`b";
    database(&sandbox, "twin.a``b").await;
    for sql in TABLES.split(';') {
        sandbox.nodes()[0].execute_in("twin.a`b", sql).await.unwrap();
    }
    // An empty copy counts from one.
    sandbox.nodes()[0].execute_in(name, "INSERT INTO kid (a) VALUES (1), (2), (3)").await.unwrap();
    for (sql, refused) in [
        ("ALTER TABLE par MODIFY id bigint NOT NULL AUTO_INCREMENT", true),
        ("ALTER TABLE kid ADD COLUMN e enum('a','b') DEFAULT 'c'", true),
        ("DROP VIEW nope", true),
        ("ALTER TABLE kid ADD CONSTRAINT c CHECK (a > unheard_of(a))", true),
        ("ALTER TABLE `twin.a``b`.kid ADD COLUMN n int, ADD KEY n (n)", false),
        ("ALTER TABLE kid ADD COLUMN z int NOT NULL DEFAULT '0', ADD COLUMN y datetime DEFAULT '2020-01-01'", false),
        ("CREATE TABLE new (id int PRIMARY KEY, p int, FOREIGN KEY (p) REFERENCES par (id)); DROP TABLE new", false),
        ("RENAME TABLE kid TO old; CREATE TABLE kid LIKE old; ALTER TABLE old DROP FOREIGN KEY kid_par", false),
        ("DROP VIEW seen; CREATE TABLE seen (id int PRIMARY KEY)", false),
    ] {
        let answers = planned(&sandbox, name, sql);
        assert_eq!(answers.iter().any(|(method, _)| method == "REFUSE"), refused, "{sql}: {answers:?}");
        let differs = answers.iter().flat_map(|(_, codes)| codes).any(|code| code == "server-differs");
        assert!(refused || !differs, "{sql}: {answers:?}");
    }
    // What each statement leaves is compared with what it left on the copy before the next one is sent.
    let sql = "ALTER TABLE kid ADD COLUMN x int; ALTER TABLE kid ADD COLUMN y int; ALTER TABLE kid DROP COLUMN x";
    schema(&sandbox, &["apply", "--yes", "--database", name, "-e", sql]).expect_code(0);
    // No model of tables knows every function of a server.
    let answers = planned(&sandbox, name, "ALTER TABLE kid ADD CONSTRAINT c CHECK (a > unheard_of(a))");
    assert!(answers[0].1.iter().any(|code| code == "refused-by-server"), "{answers:?}");
    assert_eq!(scratch(&sandbox).await, 0);
    Ok(())
}

async fn what_a_killed_plan_left_is_dropped() -> Result<(), String> {
    let sandbox = shared().await;
    // No session has this number.
    let left = "SET SESSION wsrep_on = OFF; CREATE DATABASE galera_schema_twin_4294967295_0";
    sandbox.nodes()[1].execute(left).await.unwrap();
    assert_eq!(scratch(&sandbox).await, 1);
    schema(&sandbox, &["plan", "-e", "CREATE DATABASE twin_other"]).expect_code(0);
    until("the scratch database is dropped", async || scratch(&sandbox).await == 0).await;
    Ok(())
}

async fn a_new_database_has_its_character_set() -> Result<(), String> {
    let sandbox = shared().await;
    for (charset, code) in [("utf8mb4", 0), ("latin1", 1)] {
        let sql = format!("CREATE DATABASE fresh CHARSET {charset}; CREATE TABLE fresh.t (a CHAR DEFAULT '🌍' KEY)");
        schema(&sandbox, &["plan", "-e", &sql]).expect_code(code);
    }
    Ok(())
}
