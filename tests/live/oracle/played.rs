//! What a plan on a cluster says: rules and server together. A statement must neither be planned as cheaper than it is, nor
//! at all where the server refuses it.

use std::collections::BTreeMap;
use std::path::Path;

use galera_schema::cluster::Connector;
use galera_schema::config::{Address, Login, Node, Settings};
use galera_schema::ddl::model::{Catalog, HiddenDocId};
use galera_schema::ddl::{Algorithm, ServerProfile};
use galera_schema::engine::planner::{Rehearsed, rehearse};
use galera_schema::migration::{Direction, Text};
use galera_schema::plan::{Analysis, Analyzer, Replacements};
use mysql_async::Conn;
use mysql_async::prelude::Queryable;

use super::generate::{self, Case, Dice};
use super::observe::{self, variables};
use super::server::Server;
use super::{Prefix, fresh, number, written};

/// Plays a statement on the tables as they are, in a session with these settings.
async fn planned(
    conn: &mut Conn,
    connector: &Connector,
    profile: &ServerProfile,
    (dump, database): (&str, &str),
    settings: &[String],
    statement: &str,
) -> (Analysis, Vec<String>) {
    let mut before = Catalog::from_dump(&format!("USE {database};\n{dump}"), profile.settings.clone());
    before.default_database = None;
    let formats = "SELECT table_name, row_format FROM information_schema.tables WHERE table_schema = DATABASE()";
    for (table, format) in conn.query::<(String, Option<String>), _>(formats).await.unwrap() {
        before.set_history(database, &table, HiddenDocId::Unknown, format.as_deref());
    }
    let script: Vec<&str> = settings.iter().map(String::as_str).chain([statement]).collect();
    let texts = [Text::new("-", script.join(";\n"))];
    let read = |catalog: &mut Catalog| {
        let analyzer = Analyzer {
            texts: &texts,
            way: Direction::Up,
            database: Some(database),
            profile,
            programs: &[],
            made: None,
        };
        Ok(analyzer.analyze(catalog, &Replacements::new()).expect(statement).statements)
    };
    let analyses = read(&mut before.clone()).unwrap();
    let known = (&before, &BTreeMap::new());
    let Rehearsed { mut analyses, refused, finding } =
        rehearse(connector, &connector.nodes()[0], false, known, analyses, read).await.unwrap();
    assert!(finding.is_none(), "{finding:?}");
    let last = analyses.pop().unwrap();
    let mut why: Vec<String> = last.problems.iter().map(|problem| problem.text.clone()).collect();
    why.extend(last.judgement.refused().map(|reason| reason.text.clone()));
    why.extend(refused.get(&last.index).map(|reason| reason.text.clone()));
    // What the rows of today would make fail is asked of them.
    for check in &last.data.data_checks {
        let found: Vec<mysql_async::Row> = match conn.query(check.some()).await {
            Ok(found) => found,
            // The rules do not understand the table, so nobody knows what to ask: a plan refuses that, too.
            Err(error) => {
                why.push(error.to_string());
                continue;
            }
        };
        why.extend((!found.is_empty()).then(|| check.some()));
    }
    (last, why)
}

/// What is wrong with the plan of a case.
async fn wrong(
    conn: &mut Conn,
    connector: &Connector,
    profile: &ServerProfile,
    database: &str,
    version: &str,
    case: &Case,
) -> mysql_async::Result<Option<String>> {
    if !fresh(conn, database, &case.setup).await? {
        return Ok(None);
    }
    let dump = observe::dump_for(conn, &case.statement).await?;
    // Other sessions do not see them.
    if dump.contains("CREATE TEMPORARY") {
        return Ok(None);
    }
    let settings: Vec<String> = case.setup.iter().filter(|sql| sql.starts_with("SET SESSION")).cloned().collect();
    let (analysis, refused) = planned(conn, connector, profile, (&dump, database), &settings, &case.statement).await;
    let seen = observe::observe(conn, "played", version, dump.clone(), &case.statement, Some(database)).await?;
    let algorithm = analysis.judgement.algorithm.unwrap_or(Algorithm::Instant);
    // What was tried with another ALGORITHM may be refused as it is written.
    let plain = async |conn: &mut Conn| {
        fresh(conn, database, &case.setup).await?;
        mysql_async::Result::Ok(conn.query_drop(&case.statement).await.err())
    };
    let what = match &seen {
        None if refused.is_empty() => {
            let why = plain(conn).await?;
            format!("the server refuses it: {}", why.map_or_else(String::new, |why| why.to_string()))
        }
        // Without a strict mode the server writes zeros and empty texts in the place of NULL. A plan asks for the rows first.
        Some(_) if analysis.problems.is_empty() && !is_strict(conn).await? && asks_for_nulls(&analysis) => {
            return Ok(None);
        }
        Some(_) if !refused.is_empty() => match plain(conn).await? {
            None => "the server takes it".to_owned(),
            Some(_) => return Ok(None),
        },
        Some(seen) if algorithm < seen.algorithm => format!("{:?} seen", seen.algorithm),
        _ => return Ok(None),
    };
    let reasons: Vec<&str> = analysis.judgement.reasons.iter().map(|reason| reason.text.as_str()).collect();
    let note = seen.map_or_else(String::new, |seen| seen.note);
    Ok(Some(format!(
        "{version} {}\n  {settings:?}\n  {algorithm:?} planned, refused: {refused:?}; {what} ({note})\n  {reasons:?}\n{dump}",
        case.statement
    )))
}

async fn is_strict(conn: &mut Conn) -> mysql_async::Result<bool> {
    let mode: Option<String> = conn.query_first("SELECT @@sql_mode").await?;
    Ok(mode.is_some_and(|mode| mode.contains("STRICT_")))
}

fn asks_for_nulls(analysis: &Analysis) -> bool {
    analysis.data.data_checks.iter().any(|check| check.code.as_str() == "nulls")
}

/// Tables from a time when `innodb_default_row_format` was another one: no definition shows it.
fn old_formats() -> impl Iterator<Item = Case> {
    let columns = "id INT PRIMARY KEY, b VARCHAR(255), n INT, s VARCHAR(150), KEY ks (s)";
    let setup = [
        "SET GLOBAL innodb_default_row_format = compact".to_owned(),
        format!("CREATE TABLE t ({columns}) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4"),
        format!("CREATE TABLE p ({columns}) ENGINE=InnoDB DEFAULT CHARSET=utf8mb4 PARTITION BY HASH (id) PARTITIONS 2"),
        "SET GLOBAL innodb_default_row_format = dynamic".to_owned(),
        "CREATE TABLE u LIKE t".to_owned(),
    ];
    let statements = [
        "ALTER TABLE t ADD KEY (b)",
        "ALTER TABLE t ADD UNIQUE KEY (b)",
        "CREATE INDEX i ON t (b)",
        "ALTER TABLE t ADD KEY (n)",
        "ALTER TABLE t FORCE, ADD KEY (b)",
        "ALTER TABLE t ADD COLUMN x INT, ADD KEY (b)",
        "ALTER TABLE t MODIFY n BIGINT, ADD KEY (b)",
        "ALTER TABLE t DROP PRIMARY KEY, ADD PRIMARY KEY (n, id), ADD KEY (b)",
        "ALTER TABLE t COMMENT 'x', ADD KEY (b)",
        "ALTER TABLE t MODIFY b VARCHAR(254), ADD KEY (b)",
        "ALTER TABLE t RENAME COLUMN n TO m, ADD KEY (b)",
        "ALTER TABLE t ALTER n SET DEFAULT 5, ADD KEY (b)",
        "ALTER TABLE t MODIFY n INT COMMENT 'x', ADD KEY (b)",
        "ALTER TABLE t MODIFY s VARCHAR(200)",
        "ALTER TABLE u ADD KEY (b)",
        "ALTER TABLE p EXCHANGE PARTITION p0 WITH TABLE t",
        "ALTER TABLE p EXCHANGE PARTITION p0 WITH TABLE u",
    ];
    statements.into_iter().map(move |sql| Case { setup: setup.to_vec(), statement: sql.to_owned() })
}

async fn all_wrong(prefix: Option<&Path>, cases: Vec<Case>) -> Vec<String> {
    let server = Server::start(prefix).await.unwrap();
    let mut conn = server.connect().await.unwrap();
    let node = Node { name: "n1".into(), address: Address::Unix(server.socket()) };
    let login = Login { user: "root".into(), ..Login::default() };
    let connector = Connector::open(&Settings { nodes: vec![node], login, ..Settings::default() }).await.unwrap();
    let mut profile = ServerProfile::of(server.version.parse().unwrap());
    for (name, value) in &variables(&mut conn).await.unwrap() {
        profile.set(name, value);
    }
    let mut found = Vec::new();
    for case in cases {
        let wrong = wrong(&mut conn, &connector, &profile, "played", &server.version, &case).await;
        found.extend(
            wrong.unwrap_or_else(|error| panic!("{}: {}\n{:?}: {error}", server.version, case.statement, case.setup)),
        );
    }
    found
}

pub(super) async fn plans_are_never_cheaper_than_the_server(prefix: Prefix) -> Result<(), String> {
    let written = written::WRITTEN.iter().flat_map(|one| {
        let setup: Vec<String> = one.setup.iter().map(|sql| (*sql).to_owned()).collect();
        one.statements.iter().map(move |sql| Case { setup: setup.clone(), statement: (*sql).to_owned() })
    });
    let mut dice = Dice::new(number("SCHEMA_ORACLE_SEED", 1));
    let count = usize::try_from(number("SCHEMA_ORACLE_CASES", 800) / 4).unwrap();
    let generated = std::iter::repeat_with(|| generate::case(&mut dice)).take(count);
    let cases: Vec<Case> = written.chain(old_formats()).chain(generated).collect();
    let found = all_wrong(prefix.as_deref(), cases).await;
    assert!(found.is_empty(), "{} plans are wrong.\n{}", found.len(), found.join("\n"));
    Ok(())
}
