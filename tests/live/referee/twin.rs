//! What the plain client leaves on the plain server.

use galera_schema::sandbox::Node;
use mysql_async::Row;
use mysql_async::prelude::Queryable;

use super::case::Case;
use super::servers::{DATABASE, Trouble, last_line, load, mariadb, session};
use super::snapshot::Snapshot;

pub struct Twin {
    /// The error at which the client has stopped.
    pub error: Option<String>,
    pub snapshot: Snapshot,
    pub answers: Vec<String>,
}

impl Twin {
    /// Runs `first`, then `writes` in another session, then `rest` in the session of `first`. Gives `None` where the
    /// writes are not valid at that moment.
    pub async fn make(
        plain: &Node,
        case: &Case,
        first: &str,
        writes: &str,
        rest: &str,
    ) -> Result<Option<Self>, Trouble> {
        load(plain, &case.tables).await?;
        let folder = tempfile::tempdir()?;
        let (file, done) = (folder.path().join("writes.sql"), folder.path().join("done"));
        std::fs::write(&file, format!("SET lock_wait_timeout = 2, innodb_lock_wait_timeout = 2;\n{writes}"))?;
        let client = format!("mariadb --default-character-set=utf8mb4 {DATABASE}");
        let replay = format!("system {client} < '{}' 2> /dev/null && touch '{}'\n", file.display(), done.display());
        let between = if writes.is_empty() || rest.is_empty() { "" } else { &replay };
        let ran = mariadb(plain, &format!("{first}\n{between}{rest}")).await?;
        // Writes come after a migration that fails, too.
        if !writes.is_empty() && rest.is_empty() {
            mariadb(plain, &replay).await?;
        }
        if !writes.is_empty() && !done.exists() {
            return Ok(None);
        }
        Ok(Some(Self {
            error: (ran.code != 0).then(|| last_line(&ran.stderr).to_owned()),
            snapshot: Snapshot::with_surroundings(plain, DATABASE, &case.words("ignore")).await?,
            answers: answers(plain, case).await?,
        }))
    }
}

/// What a server answers to the case's `after`.
pub async fn answers(node: &Node, case: &Case) -> Result<Vec<String>, Trouble> {
    let mut conn = session(node).await?;
    conn.query_drop(format!("USE {DATABASE}")).await?;
    let mut answers = Vec::new();
    for sql in &case.after {
        answers.push(match conn.query::<Row, _>(sql).await {
            Ok(rows) => {
                let row =
                    |row: Row| row.unwrap().iter().map(|value| value.as_sql(false)).collect::<Vec<_>>().join(", ");
                format!("[{}]", rows.into_iter().map(row).collect::<Vec<_>>().join("; "))
            }
            Err(mysql_async::Error::Server(error)) => format!("error {}", error.code),
            Err(error) => return Err(error.into()),
        });
    }
    conn.disconnect().await?;
    Ok(answers)
}
