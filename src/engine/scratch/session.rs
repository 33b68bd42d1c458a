//! Sessions for trying out a migration's SQL: unreplicated, with short timeouts, and evaluating only what has no side effects.

use std::collections::BTreeSet;
use std::time::Duration;

use super::lock_free;
use crate::cluster::{ClusterError, Connector, Node, Rows, Session, quote_text};
use crate::plan::{side_effect, without_autocommit};
use crate::sql::{Cursor, Dialect, RESET_CHARSET_SQL, TableName, UNSAFE_CHARSETS, hex_text, tokens};
use crate::verify::SYSTEM_DATABASES;

/// How long one statement may take; on empty tables it takes milliseconds.
pub(crate) const TRIAL_STATEMENT_TIMEOUT: Duration = Duration::from_secs(5);

/// Opens a session with replication and binary log off, and a lock wait timeout of one second.
pub(crate) async fn unreplicated(connector: &Connector, node: &Node) -> Result<Session, ClusterError> {
    let mut session = connector.session(node).await?;
    session.query_all(&format!("SET SESSION lock_wait_timeout = 1; {DISABLE_REPLICATION_SQL}")).await?;
    Ok(session)
}

/// Opens an unreplicated session for trying SQL out, with a statement timeout in the server.
pub(crate) async fn open_trial_session(connector: &Connector, node: &Node) -> Result<Session, ClusterError> {
    let mut session = connector.session(node).await?;
    session.query_all(&format!("SET SESSION lock_wait_timeout = 1; {}", trial_settings())).await?;
    Ok(session)
}

/// Restores the safety settings of a trial session, after a SET of the migration may have changed them.
pub(crate) async fn restore_trial_settings(session: &mut Session) -> Result<(), ClusterError> {
    session.query_all(&trial_settings()).await.map(drop)
}

fn trial_settings() -> String {
    let engines = SAFE_ENGINES.iter().map(|engine| quote_text(engine)).collect::<Vec<_>>().join(", ");
    format!(
        "{RESET_CHARSET_SQL}; COMMIT; {DISABLE_REPLICATION_SQL}; SET SESSION max_statement_time = {}; SET SESSION default_storage_engine = \
         IF(@@default_storage_engine IN ({engines}), @@default_storage_engine, 'InnoDB')",
        TRIAL_STATEMENT_TIMEOUT.as_secs()
    )
}

/// Evaluates migration SQL if it only reads. Otherwise the inner `Err` names the side effect, which a view or function may hide.
pub(crate) async fn evaluate(
    session: &mut Session,
    sql: &str,
    dialect: Dialect,
    database: Option<&str>,
) -> Result<Result<(), String>, ClusterError> {
    let statements = match read_only_statements(session, sql, dialect, database, false).await? {
        Ok(statements) => statements,
        Err(does) => return Ok(Err(does)),
    };
    for statement in statements {
        session.one(&statement, 2 * TRIAL_STATEMENT_TIMEOUT).await?;
    }
    Ok(Ok(()))
}

/// The statements by which a plan evaluates migration SQL on real tables: they change nothing, and lock no row. The
/// inner `Err` names the side effect that forbids it. `in_block`: they will stand in BEGIN .. END.
pub(super) async fn read_only_statements(
    session: &mut Session,
    sql: &str,
    dialect: Dialect,
    database: Option<&str>,
    in_block: bool,
) -> Result<Result<Vec<String>, String>, ClusterError> {
    // With autocommit off, the session would keep its metadata locks on the tables that it reads.
    let rest = without_autocommit(&crate::ddl::parse(sql, dialect), sql, dialect);
    let sql = rest.as_deref().unwrap_or(sql);
    Ok(match find_side_effect(session, sql, dialect, database).await? {
        Some(does) => Err(does),
        None => lock_free::statements(sql, dialect, in_block).ok_or_else(|| "locks rows".to_owned()),
    })
}

/// Describes the SQL's possible side effects, following the server's views and stored functions. `None` if it only reads.
async fn find_side_effect(
    session: &mut Session,
    sql: &str,
    dialect: Dialect,
    database: Option<&str>,
) -> Result<Option<String>, ClusterError> {
    if let Some(does) = side_effect(sql, dialect) {
        return Ok(Some(does));
    }
    // Views may read views.
    let mut texts = vec![(sql.to_owned(), dialect)];
    let mut seen = BTreeSet::new();
    while let Some((text, dialect)) = texts.pop() {
        if calls_stored_function(session, &text, dialect).await? {
            return Ok(Some("calls a stored function".to_owned()));
        }
        for (home, name) in tables_read(&text, dialect, database.unwrap_or_default()) {
            if !seen.insert((home.clone(), name.clone())) {
                continue;
            }
            let Some(definition) = view(session, &home, &name).await? else { continue };
            let plain = Dialect { ansi_quotes: false, no_backslash_escapes: false, oracle: false, ..dialect };
            let does = match definition.is_empty() {
                true => Some("may do what the account cannot see".to_owned()),
                false => side_effect(&definition, plain),
            };
            if let Some(does) = does {
                return Ok(Some(format!("reads the view `{name}`, which {does}")));
            }
            texts.push((definition, plain));
        }
    }
    Ok(None)
}

/// The definition of a view; `None` if the name is no view.
async fn view(session: &mut Session, database: &str, name: &str) -> Result<Option<String>, ClusterError> {
    let sql = "SELECT view_definition FROM information_schema.views WHERE table_schema = ? AND table_name = ?";
    session.query_with(sql, (database, name)).await?.scalar()
}

/// Whether the SQL may call a stored function. One can have the same name as a built-in function.
async fn calls_stored_function(session: &mut Session, sql: &str, dialect: Dialect) -> Result<bool, ClusterError> {
    let tokens = tokens(sql, dialect);
    let names: BTreeSet<String> = tokens
        .windows(2)
        .filter(|pair| pair[0].is_name() && pair[1].is_punct(b'('))
        .map(|pair| quote_text(&pair[0].unquoted(sql, dialect)))
        .collect();
    if names.is_empty() {
        return Ok(false);
    }
    let names = names.into_iter().collect::<Vec<_>>().join(", ");
    let sql = format!(
        "SELECT 1 FROM information_schema.routines WHERE routine_type = 'FUNCTION' AND routine_name IN ({names}) LIMIT 1"
    );
    Ok(session.query(&sql).await?.first().is_some())
}

/// The candidates for tables that the SQL reads: every name after FROM, JOIN, a comma or a parenthesis. Most are no tables.
fn tables_read(sql: &str, dialect: Dialect, home: &str) -> Vec<(String, String)> {
    let tokens = tokens(sql, dialect);
    if !tokens.iter().any(|token| token.is_word(sql, "FROM")) {
        return Vec::new();
    }
    let words = Cursor::new(sql, dialect, &tokens);
    let name = |at: usize| {
        let token = tokens.get(at).filter(|token| token.is_name())?;
        Some(token.unquoted(sql, dialect).into_owned())
    };
    let begins = |at: &usize| {
        let before = at - 1;
        words.punct_at(before, b',')
            || words.punct_at(before, b'(')
            || tokens[before].is_any(sql, &["FROM", "JOIN", "STRAIGHT_JOIN", "OJ"])
    };
    let table = |at: usize| {
        let first = name(at)?;
        Some(match name(at + 2).filter(|_| words.punct_at(at + 1, b'.')) {
            Some(table) => (first, table),
            None => (home.to_owned(), first),
        })
    };
    let is_system =
        |(home, _): &(String, String)| SYSTEM_DATABASES.iter().any(|system| home.eq_ignore_ascii_case(system));
    (1..tokens.len()).filter(begins).filter_map(table).filter(|table| !is_system(table)).collect()
}

/// Applies a migration's SET as the run will: with a timeout, and returning to UTF-8. The inner `Err` says why it is unsafe: it
/// has side effects, or selects a character set in which the server would misread quotes.
pub(crate) async fn apply_set(
    session: &mut Session,
    sql: &str,
    dialect: Dialect,
    database: Option<&str>,
) -> Result<Result<(), String>, ClusterError> {
    session.query(&format!("SET SESSION max_statement_time = {}", TRIAL_STATEMENT_TIMEOUT.as_secs())).await?;
    if let Err(does) = evaluate(session, sql, dialect, database).await? {
        return Ok(Err(does));
    }
    let apart = has_safe_charset(session).await?;
    session.query(RESET_CHARSET_SQL).await?;
    Ok(if apart { Ok(()) } else { Err("has the server read letters as quotes".to_owned()) })
}

/// Whether the session's character set is safe: no multi-byte character can contain the byte of a backslash or a quote.
async fn has_safe_charset(session: &mut Session) -> Result<bool, ClusterError> {
    let charset: Option<String> = session.query("SELECT @@SESSION.character_set_client").await?.scalar()?;
    Ok(charset.is_some_and(|charset| !UNSAFE_CHARSETS.contains(&charset.as_str())))
}

pub(crate) const SQL_MODE: &str = "SELECT @@SESSION.sql_mode";

/// Whether the session's `sql_mode` parses quotes and names as `dialect` does.
pub(crate) async fn has_same_dialect(session: &mut Session, dialect: Dialect) -> Result<bool, ClusterError> {
    let mode: String = session.query(SQL_MODE).await?.scalar()?.unwrap_or_default();
    Ok(dialect.with_sql_mode(&mode) == dialect)
}

/// Turns replication and the binary log off for a session, so that its writes stay on its node.
pub(crate) async fn disable_replication(session: &mut Session) -> Result<(), ClusterError> {
    session.query_all(DISABLE_REPLICATION_SQL).await.map(drop)
}

/// Turns replication and the binary log off. Both must hold before any write; an error in either stops the rest of the query.
const DISABLE_REPLICATION_SQL: &str = "SET SESSION wsrep_on = OFF; SET SESSION sql_log_bin = 0";

/// Engines whose tables keep nothing outside of their database.
const SAFE_ENGINES: &[&str] = &[
    "INNODB",
    "MYISAM",
    "ARIA",
    "MEMORY",
    "HEAP",
    "CSV",
    "ARCHIVE",
    "BLACKHOLE",
    "MRG_MYISAM",
    "MERGE",
    "ROCKSDB",
    "DEFAULT",
];
/// Engines that may keep data outside their database. They are recognised even without `=`, as in `ENGINE CONNECT`.
const EXTERNAL_DATA_ENGINES: &[&str] =
    &["CONNECT", "SPIDER", "FEDERATED", "FEDERATEDX", "S3", "OQGRAPH", "SPHINX", "MROONGA", "COLUMNSTORE"];

/// Whether the SQL names only engines in [`SAFE_ENGINES`]. With another one, a scratch table could share the real table's file or
/// remote table.
pub(crate) fn has_safe_engines(sql: &str, dialect: Dialect) -> bool {
    let tokens = tokens(sql, dialect);
    tokens.iter().enumerate().all(|(at, token)| {
        let word = token.text(sql).trim_start_matches('@').to_ascii_uppercase();
        if !matches!(word.rsplit('.').next(), Some("ENGINE" | "STORAGE_ENGINE" | "DEFAULT_STORAGE_ENGINE")) {
            return true;
        }
        let is_set = tokens.get(at + 1).is_some_and(|next| next.is_punct(b'='));
        let Some(value) = tokens.get(at + 1 + usize::from(is_set)) else { return true };
        let engine = value.unquoted(sql, dialect).to_ascii_uppercase();
        // Without `=`, the word may be a column named `engine`, so only known external engines are rejected.
        if is_set { SAFE_ENGINES.contains(&engine.as_str()) } else { !EXTERNAL_DATA_ENGINES.contains(&engine.as_str()) }
    })
}

/// Whether evaluating the statement's expressions has no side effects. False for views, which may call any function.
pub(crate) async fn only_reads(session: &mut Session, sql: &str, tables: &[TableName]) -> bool {
    /// A longer statement is a dump's INSERT, and is not examined.
    const MAX_EXAMINED_SQL_LEN: usize = 1_000_000;
    let views = tables.iter().map(|name| {
        let (database, table) = (hex_text(&name.database), hex_text(&name.table));
        format!(
            "; SELECT 1 FROM information_schema.tables WHERE table_schema = {database} AND table_name = {table} AND \
             table_type LIKE '%VIEW'"
        )
    });
    let sets = session.query_all(&format!("{SQL_MODE}{}", String::from_iter(views))).await;
    let (Ok([mode, views @ ..]), Ok(version)) = (sets.as_deref(), session.version()) else { return false };
    let Ok(Some(mode)) = mode.scalar::<String>() else { return false };
    let dialect = Dialect::new(version).with_sql_mode(&mode);
    sql.len() <= MAX_EXAMINED_SQL_LEN && side_effect(sql, dialect).is_none() && views.iter().all(Rows::is_empty)
}
