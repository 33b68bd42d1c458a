//! Asks servers whether `fixtures/refusals` is true, in both directions.

use std::path::Path;

use mysql_async::prelude::Queryable;

use super::{Prefix, Server, fresh};
use crate::refusal_fixtures::{Section, sections};

/// The statements whose answer is not the one that the fixture has, with the server's.
async fn wrong(prefix: Option<&Path>, sections: &[Section]) -> Vec<String> {
    let server = Server::start(prefix).await.unwrap();
    let version = server.version.parse().unwrap();
    let mut conn = server.connect().await.unwrap();
    let mut wrong = Vec::new();
    for section in sections {
        let dialect = galera_schema::sql::Dialect::new(version);
        let tables = galera_schema::sql::split(&section.tables, &dialect);
        let tables: Vec<String> = tables.statements().map(|table| table.text.to_owned()).collect();
        let mut as_made = false;
        for sql in &section.statements {
            if !as_made {
                assert!(fresh(&mut conn, "refusals", &tables).await.unwrap(), "{}", section.file);
            }
            let answer = conn.query_drop(sql).await;
            // A statement that fails leaves the tables as they were, but for DROP and RENAME of several.
            as_made = answer.is_err() && sql.starts_with("ALTER");
            if answer.is_err() != section.refused_by(version) {
                wrong.push(format!("{} {} {sql}\n    {answer:?}", server.version, section.file));
            }
        }
    }
    wrong
}

pub(super) async fn refusals_are_those_of_the_server(prefix: Prefix) -> Result<(), String> {
    let wrong = wrong(prefix.as_deref(), &sections()).await;
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    Ok(())
}
