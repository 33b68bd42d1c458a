//! How many rows a row change will change on the real tables.
//!
//! A sample is a table's first rows, so a condition on the key may take all of them or none. Therefore the cluster counts wherever
//! it can. A scaled number never proves a statement small.

use std::time::Duration;

use super::forecast::Size;
use super::tables::{Effect, Table, Tables, names_in, table_name};
use crate::cluster::{Connector, Node, Rows, quote_name};
use crate::dml::{self, Name, Verb, updated_columns, written_rows_query};
use crate::engine::scratch::session::only_reads;
use crate::plan::facts::TableName;
use crate::plan::{MIN_CHUNK_ROWS, RowBytes};
use crate::sql::Dialect;

/// A count that takes longer is given up.
const COUNT_TIMEOUT: Duration = Duration::from_secs(2);

/// A row change, with its tables.
pub(super) struct RowStatement {
    sql: String,
    dialect: Dialect,
    /// The session's default database; empty without one.
    database: String,
    change: dml::Change,
    pub(super) changed: Vec<TableName>,
    /// All its tables, but for those of the Sequence engine.
    named: Vec<TableName>,
}

impl RowStatement {
    /// `None` if the text does not show its tables, as that of a CALL.
    pub(super) fn read(sql: &str, dialect: Dialect, database: &str) -> Option<Self> {
        let change = dml::change(sql, dialect)?;
        let name = |(written, table): &Name| table_name(written.as_deref().unwrap_or(database), table, dialect);
        let changed = change.changed.iter().map(name).collect();
        let named = change.named.iter().filter(|(_, table)| !table.starts_with("seq_")).map(name).collect();
        Some(Self { sql: sql.to_owned(), dialect, database: database.to_owned(), change, changed, named })
    }

    /// Whether it deletes from a table that the cluster has today.
    pub(super) fn deletes_todays_rows(&self, tables: &Tables) -> bool {
        self.change.verb == Verb::Delete && tables.among(&self.changed).any(|table| table.origin.is_some())
    }

    /// Whether it lists its rows, or all its tables are small.
    pub(super) fn is_trivial(&self, tables: &Tables) -> bool {
        let is_small = |name: &TableName| tables.get(name).is_some_and(|table| table.rows() <= MIN_CHUNK_ROWS);
        self.change.lists || self.named.len() == self.change.named.len() && self.named.iter().all(is_small)
    }

    pub(super) fn row_bytes(&self, tables: &Tables) -> RowBytes {
        RowBytes::of(tables.among(&self.changed).map(|table| &table.facts))
    }

    /// For how many real rows a row stands that the statement has changed in the samples.
    pub(super) fn scale(&self, tables: &Tables) -> f64 {
        if self.change.verb.inserts() { tables.scale(&self.sources()) } else { tables.scale(&self.named) }
    }

    /// The tables that it only reads.
    fn sources(&self) -> Vec<TableName> {
        match self.change.verb.inserts() {
            true => self.named.iter().skip(1).cloned().collect(),
            false => self.named.iter().filter(|table| !self.changed.contains(table)).cloned().collect(),
        }
    }

    /// The size, from the rows that it changes `in_sample` and those that the cluster has `counted`.
    pub(super) fn size(&self, tables: &Tables, in_sample: u64, counted: Option<u64>) -> Size {
        let scale = self.scale(tables);
        // A view hides its tables.
        let is_known = self.named.iter().all(|name| tables.get(name).is_some());
        let most = match self.change.verb.inserts() {
            true => u64::MAX,
            false => tables.among(&self.changed).map(Table::rows).sum(),
        };
        let scaled = ((in_sample as f64 * scale) as u64).min(most.max(in_sample));
        match counted {
            _ if self.change.lists || is_known && scale == 1.0 => Size::Counted(in_sample),
            Some(rows) => Size::Counted(rows),
            None if is_known && (scaled > MIN_CHUNK_ROWS || most <= MIN_CHUNK_ROWS) => Size::Scaled(scaled),
            None => Size::Unknown,
        }
    }

    /// Counts the rows that the statement finds on the cluster, if today's tables can tell.
    pub(super) async fn count(&self, tables: &Tables, connector: &Connector, node: &Node) -> Option<u64> {
        let (query, origins) = self.query_on_todays_tables(tables)?;
        self.ask((connector, node), &query, &origins).await?.scalar().ok()?
    }

    /// How many rows the server will expect to look at: as the cluster does today, or else scaled from the `throwaway` server.
    pub(super) async fn examined(
        &self,
        tables: &Tables,
        cluster: (&Connector, &Node),
        throwaway: &Connector,
    ) -> Option<u64> {
        let (server, (query, read), scale) = match self.query_on_todays_tables(tables) {
            Some(query) => (cluster, query, 1.0),
            None => {
                let query = written_rows_query(&self.sql, self.dialect)?;
                ((throwaway, throwaway.nodes().first()?), (query, self.named.clone()), self.scale(tables))
            }
        };
        let steps = self.ask(server, &format!("EXPLAIN {query}"), &read).await?;
        let most = steps.iter().filter_map(|step| step.get::<Option<u64>>("rows").ok()?).max()?;
        Some((most as f64 * scale) as u64)
    }

    /// Sends a query on the tables `read`, unless it may have side effects.
    async fn ask(&self, (connector, node): (&Connector, &Node), query: &str, read: &[TableName]) -> Option<Rows> {
        let ask = async || {
            let mut session = connector.session(node).await?;
            if !self.database.is_empty() {
                session.query(&format!("USE {}", quote_name(&self.database))).await?;
            }
            let rows = match only_reads(&mut session, query, read).await {
                true => session.ask(query, COUNT_TIMEOUT).await.map(Some),
                false => Ok(None),
            };
            session.close().await;
            rows
        };
        ask().await.inspect_err(|error| tracing::info!("A row change could not be counted: {error}")).ok()?
    }

    /// The query that counts the statement's rows, and the tables that it reads.
    fn query_on_todays_tables(&self, tables: &Tables) -> Option<(String, Vec<TableName>)> {
        let rows = written_rows_query(&self.sql, self.dialect).filter(|_| !self.change.needs_session)?;
        let names = names_in(&rows, self.dialect);
        let (mut origins, mut renamed) = (Vec::new(), Vec::new());
        for name in if self.change.verb.inserts() { self.sources() } else { self.named.clone() } {
            let origin = tables.get(&name).filter(|table| table.is_as_today_for(&names))?.origin.clone()?;
            if origin != name && !origins.contains(&origin) {
                // A common table expression can stand only for a name without a database.
                if self.change.named.iter().any(|(database, _)| database.is_some()) {
                    return None;
                }
                renamed.push(format!("{} AS (SELECT * FROM {})", quote_name(&name.table), origin.quoted()));
            }
            origins.push(origin);
        }
        let with = if renamed.is_empty() { String::new() } else { format!("WITH {} ", renamed.join(", ")) };
        Some((format!("{with}SELECT COUNT(*) FROM ({rows}) AS found"), origins))
    }

    /// Gives the tables what the statement does to so many real `rows`, and to so many `in_sample`.
    pub(super) fn apply(&self, tables: &mut Tables, rows: u64, in_sample: u64) {
        let effect = match self.change.verb {
            Verb::Insert | Verb::Replace => Effect::Inserts { rows, in_sample },
            Verb::Update => Effect::Updates(updated_columns(Verb::Update, &self.sql, self.dialect).unwrap_or_default()),
            Verb::Delete => Effect::Deletes(rows),
        };
        self.changed.iter().for_each(|table| tables.follow_row_change(table, &effect, &self.sources()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::facts::TableFacts;
    use crate::sql::ServerVersion;

    #[test]
    fn only_a_count_proves_a_statement_small() {
        let mut tables = Tables::default();
        for (table, rows, sample) in [("large", 80_000, Some(10_000)), ("small", 500, None)] {
            let facts = TableFacts { rows: Some(rows), data_bytes: Some(rows * 100), ..TableFacts::default() };
            tables.add(TableName::new("app", table), facts, sample);
        }
        for (sql, in_sample, counted, expected) in [
            ("UPDATE large SET v = 1 WHERE id > 50000", 0, Some(30_000), Size::Counted(30_000)),
            ("UPDATE large SET v = 1 WHERE id > @last", 10, None, Size::Unknown),
            ("UPDATE large SET v = 1 WHERE new IS NULL", 10_000, None, Size::Scaled(80_000)),
            ("UPDATE small SET v = 1", 500, None, Size::Counted(500)),
            ("UPDATE a_view SET v = 1", 5, None, Size::Unknown),
            ("INSERT INTO large VALUES (1), (2)", 2, None, Size::Counted(2)),
            ("INSERT INTO small SELECT * FROM large", 10_000, None, Size::Scaled(80_000)),
        ] {
            let statement = RowStatement::read(sql, Dialect::new(ServerVersion::new(10, 11, 19)), "app").unwrap();
            assert_eq!(statement.size(&tables, in_sample, counted), expected, "{sql}");
        }
    }
}
