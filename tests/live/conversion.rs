//! The list of conversions that a table copy may make, and the row checks of a changed column, held against a
//! real server with untidy values.

use std::collections::BTreeMap;

use galera_schema::ddl::model::{Applied, Catalog, ColumnType, Table};
use galera_schema::ddl::rewrite::safe_conversions::{Conversion, conversion, stored};
use galera_schema::ddl::{ServerProfile, parse};
use galera_schema::plan::facts::TableName;
use galera_schema::plan::{Parent, Rows, data_checks, with_row_variables};
use galera_schema::sql::Dialect;
use mysql_async::Conn;
use mysql_async::prelude::Queryable;

use crate::support::{Test, database, shared};

pub fn tests() -> Vec<Test> {
    vec![test!(Long, the_list_holds_on_a_server)]
}

const WHOLE: &str = "0|1|-1|12|200|1999|20200105|20201305|2147483647|-9223372036854775808|18446744073709551615";
const FRACTIONS: &str = "0|1.5|2.5|-1.5|-0.4|1.005|127.5|999.995|0.1|1234567.8|1e20|1e-7";
const TEXTS: &str = "''|' '|'a'|'A'|'a '|' a'|'b,a'|'a,a'|'a,x'|'ab    '|'é'|'ż😀'|'?'|'1'|'007'|' 12 '|'-0'|'+3'|'-5'|'1.5'|'1.255'|\
    '1.5x'|'1e2'|'.5E-1'|'12,50'|'99999999999'|'99999999999999999999'|'2020-01-05'|'2020-1-5'|'20200105'|'2020-02-30'|'0000-00-00'|\
    '2020-01-05T10:11:12.678'|'1969-01-01'|'2020-01-05x'|'05/01/2020'|'10:11:12'|'999:00:00'|'::1'|\
    '123e4567-e89b-12d3-a456-426655440000'";
const BYTES: &str = "''|'a'|'ab  '|'12'|x'00'|x'c3a9c3a9'|x'ff'|x'f09f9880'|x'123e4567e89b12d3a456426655440000'";
const TIMES: &str =
    "'2020-01-05 10:11:12.678'|'2020-12-31 23:59:59.999'|'0000-00-00'|'2020-00-00'|'1970-01-01'|'9999-12-31 23:59:59'";
const MEMBERS: &str = "'a'|'b'|'7'|'é'|'b,a'|'none'";

/// Types, and values for them. What a type does not take is stored as a lenient server stores it.
const TYPES: &[(&str, &str)] = &[
    ("TINYINT", WHOLE),
    ("INT UNSIGNED", WHOLE),
    ("INT(5) ZEROFILL", WHOLE),
    ("BIGINT", WHOLE),
    ("BIGINT UNSIGNED", WHOLE),
    ("DECIMAL(5,2)", FRACTIONS),
    ("DECIMAL(24,3) UNSIGNED", FRACTIONS),
    ("FLOAT", FRACTIONS),
    ("DOUBLE", FRACTIONS),
    ("DOUBLE(8,2)", FRACTIONS),
    ("BIT(8)", WHOLE),
    ("YEAR", WHOLE),
    ("CHAR(3)", TEXTS),
    ("VARCHAR(3)", TEXTS),
    ("VARCHAR(40)", TEXTS),
    ("VARCHAR(40) CHARACTER SET latin1", TEXTS),
    ("VARCHAR(40) CHARACTER SET utf16", TEXTS),
    ("TINYTEXT CHARACTER SET utf8mb3", TEXTS),
    ("BINARY(16)", BYTES),
    ("VARBINARY(4)", BYTES),
    ("BLOB", BYTES),
    ("ENUM('b','a','7','é')", MEMBERS),
    ("ENUM('A','é','b') CHARACTER SET latin1 COLLATE latin1_bin", MEMBERS),
    ("SET('b','a','7')", MEMBERS),
    ("SET('A','é','b')", MEMBERS),
    ("DATE", TIMES),
    ("DATETIME", TIMES),
    ("DATETIME(3)", TIMES),
    ("TIMESTAMP", TIMES),
    ("TIMESTAMP(3)", TIMES),
    ("TIME", "'10:11:12'|'-838:59:59'"),
    ("TIME(2)", "'10:11:12.67'|'-00:00:00.5'"),
    ("UUID", "'123e4567-e89b-12d3-a456-426655440000'"),
    ("INET6", "'::1'|'::ffff:1.2.3.4'"),
];

/// Values in hexadecimal, by row.
type Values = BTreeMap<u32, Option<String>>;

/// One node, on which nothing is replicated. Its tables are MyISAM, whose DDL is quick; the server converts above the engines.
struct Referee {
    conn: Conn,
    dialect: Dialect,
}

impl Referee {
    async fn run(&mut self, sql: &str) -> Result<(), String> {
        // The error of a later statement only shows when its result is read.
        let done = async { self.conn.query_iter(sql).await?.drop_result().await };
        done.await.map_err(|error| format!("{sql}: {error}"))
    }

    async fn values(&mut self, value: &str, from: &str) -> Result<Values, String> {
        let sql = format!("SELECT id, HEX(CAST({value} AS BINARY)) FROM {from}");
        Ok(self.conn.query(&sql).await.map_err(|error| format!("{sql}: {error}"))?.into_iter().collect())
    }

    /// Sees that the column `c` of a table holds these values.
    async fn holds(&mut self, table: &str, new: &ColumnType, expected: &Values, by: &str) -> Result<(), String> {
        let found = self.values(&stored(new, "c"), table).await?;
        match expected.iter().find(|(id, value)| found.get(id) != Some(value)) {
            Some((id, value)) => Err(format!("row {id}: the list says {value:?}, {by} stores {:?}", found.get(id))),
            None => Ok(()),
        }
    }

    /// ALTER TABLE on the rows of `old` that satisfy a condition, in a copy of that table.
    async fn alter(&mut self, mode: &str, rows: &str, written: &str) -> Result<(), String> {
        self.run(&format!(
            "CREATE OR REPLACE TEMPORARY TABLE altered LIKE old; INSERT IGNORE INTO altered SELECT * FROM old WHERE {rows}; \
             SET STATEMENT sql_mode = '{mode}' FOR ALTER TABLE altered MODIFY c {written} NULL"
        ))
        .await
    }

    /// On regular rows ALTER TABLE, INSERT .. SELECT and a trigger store what the list says.
    async fn listed(&mut self, table: &Table, new: &ColumnType, written: &str) -> Result<(), String> {
        let old = &table.column("c").unwrap().data_type;
        let Some(Conversion { value, assignable, irregular }) = conversion(old, new, "c") else { return Ok(()) };
        let regular = format!("({}) IS NOT TRUE", irregular.as_deref().unwrap_or("FALSE"));
        let expected = self.values(&value, &format!("old WHERE {regular}")).await?;
        let ids: Vec<String> = expected.keys().map(u32::to_string).collect();
        let regular = format!("id IN ({})", ids.join(", "));
        self.alter("STRICT_ALL_TABLES", &regular, written).await?;
        self.holds("altered", new, &expected, "ALTER TABLE").await?;
        let by_trigger =
            conversion(old, new, "NEW.c").filter(|_| !assignable).map_or("NEW.c".to_owned(), |it| it.value);
        let value_in_trigger = conversion(old, new, "NEW.c").unwrap().value;
        let body = format!("REPLACE INTO copied VALUES (NEW.id, {by_trigger}, CAST({value_in_trigger} AS BINARY));");
        for body in [with_row_variables(&body, table, self.dialect), body] {
            self.run(&format!(
                "CREATE OR REPLACE TABLE copied (id INT PRIMARY KEY, c {written} NULL, said BLOB); CREATE OR REPLACE TRIGGER \
                 copies AFTER UPDATE ON old FOR EACH ROW {body} UPDATE old SET id = id WHERE {regular}"
            ))
            .await?;
            self.holds("copied", new, &expected, &body).await?;
            if self.values("said", "copied").await? != expected {
                return Err(format!("the list says something else in {body}"));
            }
        }
        let by_query = if assignable { "c" } else { &value };
        self.run(&format!(
            "DELETE FROM copied; INSERT INTO copied (id, c) SELECT id, {by_query} FROM old WHERE {regular}"
        ))
        .await?;
        self.holds("copied", new, &expected, "INSERT .. SELECT").await
    }

    /// The server refuses each row that a row check names.
    async fn refuses(&mut self, checks: &[String], written: &str) -> Result<(), String> {
        let mut taken = Vec::new();
        for check in checks {
            // A member `7` that is gone is named on purpose: the server would take it for the bits of other members.
            let ids = format!("SELECT id FROM ({check}) AS found WHERE HEX(CONCAT(c)) <> '37'");
            for id in self.conn.query::<u32, _>(&ids).await.map_err(|error| format!("{ids}: {error}"))? {
                if self.alter("STRICT_ALL_TABLES", &format!("id = {id}"), written).await.is_ok() {
                    taken.push(id);
                }
            }
        }
        if taken.is_empty() {
            Ok(())
        } else {
            Err(format!("a row check names the rows {taken:?}, which the server takes"))
        }
    }
}

/// The table before and after a change of type, and the row checks of that change.
fn changed(profile: &ServerProfile, old: &str, new: &str) -> (Applied, Vec<String>) {
    let create = format!("CREATE TABLE conversion.old (id INT PRIMARY KEY, c {old} NULL) CHARACTER SET utf8mb4");
    let mut catalog = Catalog::from_dump(&create, profile.settings.clone());
    let sql = format!("ALTER TABLE conversion.old MODIFY c {new} NULL");
    let statement = parse(&sql, profile.settings.dialect);
    let applied = catalog.run(&statement, &sql, None, profile);
    let rows = Rows::In(TableName::new("conversion", "old"), applied.before.clone());
    let checks = data_checks(&statement, &sql, &applied, &rows, &|_| Parent { rows: Rows::Unknown, table: None });
    (applied, checks.into_iter().map(|check| check.all).collect())
}

async fn the_list_holds_on_a_server() -> Result<(), String> {
    let sandbox = shared().await;
    database(&sandbox, "conversion").await;
    let node = &sandbox.nodes()[0];
    let profile = ServerProfile::of(node.value("SELECT VERSION()").await.unwrap().unwrap().parse().unwrap());
    node.execute("ALTER DATABASE conversion CHARACTER SET utf8mb4").await.unwrap();
    let mut referee = Referee { conn: node.connect().await.unwrap(), dialect: profile.settings.dialect };
    let settings =
        "wsrep_on = OFF, default_storage_engine = MyISAM, sql_mode = 'STRICT_ALL_TABLES', time_zone = '+00:00'";
    referee.run(&format!("USE conversion; SET NAMES utf8mb4; SET {settings}")).await?;
    let (mut wrong, mut listed) = (Vec::new(), 0);
    for (from, values) in TYPES {
        let rows: Vec<String> =
            values.split('|').chain(["NULL"]).zip(1..).map(|(value, id)| format!("({id}, {value})")).collect();
        let create = format!("CREATE OR REPLACE TABLE old (id INT PRIMARY KEY, c {from} NULL)");
        referee.run(&format!("{create}; INSERT IGNORE INTO old VALUES {}", rows.join(", "))).await?;
        for (to, _) in TYPES {
            let (applied, checks) = changed(&profile, from, to);
            let [old, new] = [applied.before.as_ref(), applied.after.as_ref()]
                .map(|table| table.unwrap().column("c").unwrap().data_type.clone());
            listed += usize::from(conversion(&old, &new, "c").is_some());
            let verdicts =
                [referee.listed(applied.before.as_ref().unwrap(), &new, to).await, referee.refuses(&checks, to).await];
            wrong.extend(verdicts.into_iter().filter_map(Result::err).map(|why| format!("{from} to {to}: {why}")));
        }
    }
    assert!(wrong.is_empty(), "{} entries do not hold:\n{}", wrong.len(), wrong.join("\n"));
    assert!(listed >= 685, "only {listed} pairs of types are on the list");
    Ok(())
}
