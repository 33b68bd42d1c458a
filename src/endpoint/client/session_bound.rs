//! What a schema change takes from its session beside settings: the character set of its text, and temporary tables.
//! The planner and the run's sessions have neither, so the statement is freed of them before the engine gets it.

use std::io;

use super::Client;
use super::refusals::unsupported;
use crate::ddl::ast::{Body, CreateSource, Kind, ObjectName, Statement};
use crate::ddl::parse;
use crate::endpoint::Reply;
use crate::server_error;
use crate::sql::{Dialect, Span, TokenKind, is_invisible, quote_name, spliced, tokens};

const MIXES_TEMPORARY_TABLES: &str =
    "This statement names both temporary and other tables, and was not run. Send one for each kind.";
const READS_TEMPORARY: &str = "It reads a temporary table. Create the table first, and fill it with INSERT .. SELECT.";
const NOT_IN_CHARSET: &str = "Its text does not fit the session's character set. Run SET NAMES utf8mb4 first.";

/// A statement as the engine gets it.
pub(super) struct Freed {
    pub(super) sql: String,
    /// The `character_set_client` to return to. The session reads UTF-8 until then.
    pub(super) charset: Option<String>,
    /// Why another session would still do something else.
    pub(super) needs_own_session: Option<&'static str>,
}

impl Client {
    /// Has a schema change run that names at least one table that is not temporary.
    pub(super) async fn change_schema(&mut self, text: &str, number: &mut u8) -> io::Result<Reply> {
        let tree = parse(text, self.dialect);
        let listed = crate::endpoint::classify::listed_tables(&tree);
        let [first, .., last] = &listed[..] else { return self.run_change(text, false, number).await };
        let (mut temporary, mut lasting) = (Vec::new(), Vec::new());
        for table in &listed {
            let is_temporary = self.is_temporary(std::slice::from_ref(table)).await?;
            if is_temporary { &mut temporary } else { &mut lasting }.push(table.span().of(text));
        }
        if temporary.is_empty() {
            return self.run_change(text, false, number).await;
        }
        if tree.kind != Kind::DropTable {
            return Ok(unsupported(MIXES_TEMPORARY_TABLES));
        }
        let rest = spliced(text, [(first.span().to(last.span()).range(), lasting.join(", "))]);
        let reply = self.run_change(&rest, false, number).await?;
        // The server drops what it can of a list, also if a table is missing or has children.
        let goes_on = [server_error::BAD_TABLE_ERROR, server_error::ROW_IS_REFERENCED_2];
        if reply.error.as_ref().is_none_or(|error| goes_on.contains(&error.code)) {
            let drop = format!("DROP TEMPORARY TABLE {}", temporary.join(", "));
            let dropped = self.backend.lock().await.ask(&drop).await?;
            if dropped.error.is_some() {
                return Ok(dropped);
            }
        }
        Ok(reply)
    }

    /// Gives DDL on tables as the server reads it, in UTF-8. A stored program records its character set, so it stays.
    pub(super) async fn session_independent_ddl(&mut self, text: &str) -> io::Result<Freed> {
        let mut freed = Freed { sql: text.to_owned(), charset: None, needs_own_session: None };
        let tree = parse(text, self.dialect);
        if self.reads_temporary(&tree, text).await? {
            freed.needs_own_session = Some(READS_TEMPORARY);
        }
        let is_of_tables = matches!(tree.body, Body::Maintenance(_))
            || matches!(tree.kind, Kind::AlterTable | Kind::CreateTable | Kind::CreateIndex | Kind::DropIndex)
            || matches!(tree.kind, Kind::DropTable | Kind::RenameTable | Kind::TruncateTable);
        let places = if is_of_tables { charset_dependent_spans(text, self.dialect) } else { Vec::new() };
        if places.is_empty() {
            return Ok(freed);
        }
        let charset = self.value("@@character_set_client").await?.unwrap_or_default();
        if ["utf8mb4", "binary"].contains(&charset.as_str()) {
            return Ok(freed);
        }
        match self.converted(text, &places, &charset).await? {
            Some(sql) if sql == text => {}
            // The planner would take such a name for a typing error.
            Some(sql) if !has_invisible_name(&sql, self.dialect) => {
                self.backend.lock().await.ask("SET SESSION character_set_client = utf8mb4").await?;
                (freed.sql, freed.charset) = (sql, Some(charset));
            }
            _ => freed.needs_own_session = Some(NOT_IN_CHARSET),
        }
        Ok(freed)
    }

    /// Has the server convert these places from `charset`. `None` if it would not get the same bytes back from them.
    async fn converted(&mut self, text: &str, places: &[Span], charset: &str) -> io::Result<Option<String>> {
        let column = |place: &Span| {
            let bytes = format!("x'{}'", hex::encode(place.of(text)));
            let read = format!("CONVERT(_{charset} {bytes} USING utf8mb4)");
            format!("IF(HEX(CONVERT({read} USING {charset})) = HEX({bytes}), HEX({read}), NULL)")
        };
        let columns = Vec::from_iter(places.iter().map(column)).join(", ");
        // On a binary connection, the server would not convert a literal back.
        let sql = format!("SELECT {columns} FROM DUAL WHERE @@character_set_connection <> 'binary'");
        let Some(row) = self.backend.lock().await.values(&sql).await?.pop() else { return Ok(None) };
        let decoded = |value: Option<String>| String::from_utf8(hex::decode(value?).ok()?).ok();
        let texts: Option<Vec<String>> = row.into_iter().map(decoded).collect();
        Ok(texts.map(|texts| spliced(text, places.iter().map(|place| place.range()).zip(texts))))
    }

    /// Whether all these tables are temporary ones of the session, which no other node knows.
    pub(super) async fn is_temporary(&mut self, tables: &[ObjectName]) -> io::Result<bool> {
        for table in tables {
            let database = table.database.as_ref().map(|name| name.value.as_str());
            if !self.is_temporary_table(database, &table.name.value).await? {
                return Ok(false);
            }
        }
        Ok(!tables.is_empty())
    }

    pub(super) async fn is_temporary_table(&mut self, database: Option<&str>, table: &str) -> io::Result<bool> {
        let database = database.map_or_else(String::new, |name| quote_name(name) + ".");
        let sql = format!("SHOW CREATE TABLE {database}{}", quote_name(table));
        let rows = self.backend.lock().await.values(&sql).await?;
        let definition = rows.first().and_then(|row| row.get(1)).and_then(Option::as_deref);
        Ok(definition.is_some_and(|text| text.starts_with("CREATE TEMPORARY")))
    }

    /// Whether a new table takes its definition or its rows from a temporary one.
    async fn reads_temporary(&mut self, tree: &Statement, text: &str) -> io::Result<bool> {
        let Body::CreateTable(create) = &tree.body else { return Ok(false) };
        let query = match &create.source {
            Some(CreateSource::Like(table)) => return self.is_temporary(std::slice::from_ref(table)).await,
            Some(CreateSource::Query(query)) => query.of(text),
            None => return Ok(false),
        };
        let insert = crate::dml::change(&format!("INSERT INTO galera_schema_new {query}"), self.dialect);
        for (database, table) in insert.map(|insert| insert.named).unwrap_or_default().iter().skip(1) {
            if self.is_temporary_table(database.as_deref(), table).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }
}

/// The names and literals whose meaning depends on `character_set_client`. `_utf8mb4'ü'` and `N'ü'` have their own.
fn charset_dependent_spans(text: &str, dialect: Dialect) -> Vec<Span> {
    let (mut places, mut follows_introducer) = (Vec::new(), false);
    for token in tokens(text, dialect) {
        let written = token.text(text);
        let has_own = token.kind == TokenKind::String && (follows_introducer || written.starts_with(['N', 'n']));
        if !has_own && !written.is_ascii() {
            places.push(token.span);
        }
        follows_introducer = token.kind == TokenKind::Word && written.starts_with('_');
    }
    places
}

fn has_invisible_name(text: &str, dialect: Dialect) -> bool {
    tokens(text, dialect).iter().any(|token| token.is_name() && token.text(text).contains(is_invisible))
}
