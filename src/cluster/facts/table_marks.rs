//! Reads the marks by which a restored table is told from the one that a run left.

use std::collections::{BTreeMap, BTreeSet};

use super::filename;
use crate::cluster::error::ignore_server_error;
use crate::cluster::{ClusterError, Session, quote_name, quote_text, snapshot_of};
use crate::plan::files::footprint::{Marks, TableMarks, definition_marks, hash_mark};
use crate::sql::{TableName, names_secret};
use crate::verify::{Definition, Object, ObjectKind};

/// How many rows each mark covers. Clients seldom write the first few, and a row change seldom misses all of the many.
const SAMPLE_ROW_COUNTS: [u32; 2] = [20, 5_000];

/// InnoDB's id of each table of a node; of a partitioned one, the lowest.
#[derive(Debug, Default)]
pub(crate) struct TableIds(BTreeMap<TableName, u64>);

impl TableIds {
    /// Empty without the privilege PROCESS.
    pub(crate) async fn read(session: &mut Session) -> Result<Self, ClusterError> {
        let sql = format!(
            "SET STATEMENT wsrep_sync_wait = 1 FOR SELECT table_id, {} FROM information_schema.innodb_sys_tables WHERE \
             name NOT LIKE BINARY '%/FTS\\_0%' ORDER BY 1 DESC",
            filename::decode_name_sql("name")
        );
        let rows = match session.query(&sql).await {
            Err(error) if error.is_denied() => return Ok(Self::default()),
            rows => rows?,
        };
        rows.iter().map(|row| Ok((filename::table(&row, 1)?, row.get(0)?))).collect::<Result<_, _>>().map(Self)
    }

    pub(crate) fn of(&self, table: &TableName) -> Option<u64> {
        self.0.get(table).copied()
    }

    pub(crate) fn highest(&self) -> Option<u64> {
        self.0.values().max().copied()
    }

    /// The tables of a database, without those of `schema`.
    pub(crate) fn tables_of(&self, database: &str) -> BTreeSet<TableName> {
        self.0.keys().filter(|table| table.database == database && !table.is_helper()).cloned().collect()
    }
}

/// The marks of these tables, in their order. The flag says whether a table's rows are read.
pub(crate) async fn table_marks(
    session: &mut Session,
    tables: &[(&TableName, bool)],
    ids: &TableIds,
) -> Result<Vec<TableMarks>, ClusterError> {
    let object = |(name, _): &(&TableName, bool)| Object::new(ObjectKind::Table, &name.database, &name.table);
    let seen = snapshot_of(session, &Vec::from_iter(tables.iter().map(object))).await?;
    let mut all = Vec::new();
    for (table, with_rows) in tables {
        let mut marks = TableMarks { id: ids.of(table), ..TableMarks::default() };
        if let Some(Definition::Known { sql, .. }) = seen.table(&table.database, &table.table) {
            marks.definition = definition_marks(sql);
            if *with_rows {
                marks.rows = ignore_server_error(row_marks(session, table).await)?;
            }
        }
        all.push(marks);
    }
    Ok(all)
}

/// The marks of these views and stored programs, in their order.
pub(crate) async fn program_marks(session: &mut Session, programs: &[Object]) -> Result<Vec<TableMarks>, ClusterError> {
    if programs.is_empty() {
        return Ok(Vec::new());
    }
    let seen = snapshot_of(session, programs).await?;
    let marks = |program| {
        let definition = match seen.objects.get(program) {
            Some(Definition::Known { sql, .. }) => Marks::from([("text".to_owned(), hash_mark(sql))]),
            Some(_) => Marks::from([("unreadable".to_owned(), 0)]),
            None => Marks::new(),
        };
        TableMarks { definition, ..TableMarks::default() }
    };
    Ok(programs.iter().map(marks).collect())
}

/// Marks for each stored column, so that a change of other columns leaves them as they are.
async fn row_marks(session: &mut Session, table: &TableName) -> Result<Marks, ClusterError> {
    let listed = format!(
        "SELECT column_name FROM information_schema.columns WHERE table_schema = {} AND table_name = {} AND \
         is_generated = 'NEVER'",
        quote_text(&table.database),
        quote_text(&table.table)
    );
    let mut columns: Vec<String> = session.query(&listed).await?.column()?;
    columns.retain(|column| !names_secret(column));
    let values = columns.iter().enumerate().map(|(at, name)| format!(", IFNULL(CRC32({}), 1) c{at}", quote_name(name)));
    let values = String::from_iter(values);
    let sums = String::from_iter((0..columns.len()).map(|at| format!(", IFNULL(SUM(c{at}), 0)")));
    // Without an index, InnoDB reads in the order of the primary key.
    let sample = |rows: u32| {
        format!("SELECT {rows}{sums} FROM (SELECT 1{values} FROM {} USE INDEX () LIMIT {rows}) s", table.quoted())
    };
    let sql = format!("SET STATEMENT max_statement_time = 2 FOR {}", SAMPLE_ROW_COUNTS.map(sample).join(" UNION ALL "));
    let mut marks = Marks::new();
    for row in session.query(&sql).await?.iter() {
        for (at, column) in columns.iter().enumerate() {
            marks.insert(format!("{column} {}", row.get::<u32>(0)?), hash_mark(&row.get::<String>(at + 1)?));
        }
    }
    Ok(marks)
}
