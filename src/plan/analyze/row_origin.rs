//! Traces the rows of a plan's tables back to where they are before it begins. Statements rename, swap and create tables, but row
//! checks and sizes must use the tables as they are today.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::ddl::ast::{Body, CreateSource, Kind, ObjectName, Operation, PartitionOp, Statement};
use crate::ddl::model::{Catalog, Lookup, Table};
use crate::sql::{Dialect, TableName};

/// Which table holds, before the migration, the rows that a statement will meet after earlier renames and exchanges.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Rows {
    /// In this existing table, with its present definition if known.
    In(TableName, Option<Arc<Table>>),
    /// There are no rows: the plan creates the table, or it does not exist.
    Nowhere,
    /// Spread over these tables by partition operations, in a way that a row check cannot follow.
    Among(Vec<TableName>),
    /// The plan creates the table, and fills it from these tables.
    Copied(Vec<TableName>),
    /// The rows come from a query that could not be parsed.
    Unknown,
}

impl Rows {
    /// The present tables that hold the rows; `None` when unknown.
    pub fn tables(&self) -> Option<Vec<TableName>> {
        match self {
            Self::In(name, _) => Some(vec![name.clone()]),
            Self::Nowhere => Some(Vec::new()),
            Self::Among(names) | Self::Copied(names) => Some(names.clone()),
            Self::Unknown => None,
        }
    }

    /// The origin of one partition's rows: somewhere among these, so a row check cannot select them.
    fn partition_origin(&self) -> Self {
        match self {
            Self::In(name, _) => Self::Among(vec![name.clone()]),
            other => other.clone(),
        }
    }

    /// The origin of a table's rows after they were mixed with those of `other`.
    fn mixed(&self, other: &Self) -> Self {
        match (self.tables(), other.tables()) {
            (Some(one), Some(other)) if one.is_empty() && other.is_empty() => Self::Nowhere,
            (Some(mut one), Some(other)) => {
                one.extend(other);
                one.sort();
                one.dedup();
                Self::Among(one)
            }
            _ => Self::Unknown,
        }
    }
}

/// Where the rows of all tables are, statement after statement.
#[derive(Clone, Debug)]
pub(crate) struct Origins {
    dialect: Dialect,
    /// By name as the server keeps it. A table that is not here was not touched yet.
    moved: BTreeMap<TableName, Rows>,
    /// By target table, keyed like `moved`: the statement number and a source table of each INSERT .. SELECT, for size estimates.
    inserted: BTreeMap<TableName, Vec<(usize, TableName)>>,
}

impl Origins {
    pub(crate) fn new(dialect: Dialect) -> Self {
        Self { dialect, moved: BTreeMap::new(), inserted: BTreeMap::new() }
    }

    /// Where the rows of a table are, as the plan stands. `catalog` holds the definitions at this point, which are those
    /// of today for a table that no statement has touched.
    pub(crate) fn of(&self, name: &ObjectName, database: Option<&str>, catalog: &Catalog) -> Rows {
        self.at(name.database_or(database), &name.name.value, catalog)
    }

    /// Like [`Self::of`], with the database and table given as strings.
    pub(crate) fn at(&self, database: Option<&str>, table: &str, catalog: &Catalog) -> Rows {
        if let Some(rows) = self.moved.get(&self.key_of(database, table)) {
            return rows.clone();
        }
        match catalog.table(database, table) {
            Lookup::Absent => Rows::Nowhere,
            found => Rows::In(TableName::new(database.unwrap_or_default(), table), found.table().map(Arc::clone)),
        }
    }

    /// Tracks statement number `index`, which inserts rows of the tables `read` into `table`.
    pub(crate) fn insert(&mut self, index: usize, table: &TableName, read: &[TableName], catalog: &Catalog) {
        let mut sources = Vec::new();
        for TableName { database, table } in read {
            let present = match self.at(Some(database), table, catalog) {
                // A table of the Sequence engine is in no catalog.
                Rows::Nowhere if table.starts_with("seq_") => vec![TableName::new(database, table)],
                rows => rows.tables().unwrap_or_default(),
            };
            let inserted = self.inserted.get(&self.key_of(Some(database), table)).into_iter().flatten();
            sources.extend(present.into_iter().chain(inserted.map(|(_, source)| source.clone())));
        }
        sources.sort();
        sources.dedup();
        let inserted = self.inserted.entry(self.key_of(Some(&table.database), &table.table)).or_default();
        inserted.extend(sources.into_iter().map(|source| (index, source)));
    }

    /// The INSERT .. SELECTs into a table so far, each with a present table that it reads.
    pub(crate) fn insert_sources(&self, name: &ObjectName, database: Option<&str>) -> Vec<(usize, TableName)> {
        self.inserted.get(&self.key(name, database)).cloned().unwrap_or_default()
    }

    /// Records the origins of these tables before a statement changes `catalog`, which then loses their original definitions.
    pub(crate) fn remember_before_change(&mut self, names: &[ObjectName], database: Option<&str>, catalog: &Catalog) {
        for name in names {
            let rows = self.of(name, database, catalog);
            self.moved.insert(self.key(name, database), rows);
        }
    }

    /// Tracks how a statement moves rows; call [`Self::remember_before_change`] first. `existed`: its table may have existed before. `read`: the
    /// source tables of CREATE TABLE .. SELECT.
    pub(crate) fn follow(
        &mut self,
        tree: &Statement,
        database: Option<&str>,
        existed: bool,
        read: Option<Vec<TableName>>,
    ) {
        match &tree.body {
            Body::CreateTable(create) if !create.if_not_exists || !existed => {
                let rows = match create.source {
                    // The new table seldom has more rows than its sources together.
                    Some(CreateSource::Query(_)) => read.map_or(Rows::Unknown, Rows::Copied),
                    _ => Rows::Nowhere,
                };
                self.moved.insert(self.key(&create.table, database), rows);
                self.inserted.remove(&self.key(&create.table, database));
            }
            Body::Drop(drop) if tree.kind == Kind::DropTable => {
                for name in &drop.names {
                    self.moved.insert(self.key(name, database), Rows::Nowhere);
                }
            }
            Body::Drop(drop) if tree.kind == Kind::DropDatabase => {
                for name in &drop.names {
                    let of_it = self.dialect.fold(&name.name.value);
                    for (_, rows) in self.moved.iter_mut().filter(|(name, _)| name.database == of_it) {
                        *rows = Rows::Nowhere;
                    }
                }
            }
            Body::RenameTable { renames, .. } => {
                for rename in renames {
                    self.rename(&rename.from, &rename.to, database);
                }
            }
            Body::AlterTable(alter) => {
                for operation in alter.operations() {
                    match operation {
                        Operation::RenameTable(to) => self.rename(&alter.table, to, database),
                        Operation::Partition(op) => self.move_partition(op, &alter.table, database),
                        _ => {}
                    }
                }
            }
            _ => {}
        }
    }

    fn rename(&mut self, from: &ObjectName, to: &ObjectName, database: Option<&str>) {
        if let Some(rows) = self.moved.insert(self.key(from, database), Rows::Nowhere) {
            self.moved.insert(self.key(to, database), rows);
        }
        let inserted = self.inserted.remove(&self.key(from, database)).unwrap_or_default();
        self.inserted.insert(self.key(to, database), inserted);
    }

    fn move_partition(&mut self, op: &PartitionOp, table: &ObjectName, database: Option<&str>) {
        let (PartitionOp::Exchange { table: other, .. }
        | PartitionOp::ConvertToTable { table: other, .. }
        | PartitionOp::ConvertFromTable { table: other, .. }) = op
        else {
            return;
        };
        let rows = |name| self.moved.get(&self.key(name, database)).unwrap_or(&Rows::Unknown);
        let (here, there) = match op {
            // The remaining rows are a subset of the old ones, so checking all of the old ones is safe.
            PartitionOp::ConvertToTable { .. } => (rows(table).clone(), rows(table).partition_origin()),
            PartitionOp::ConvertFromTable { .. } => (rows(table).mixed(rows(other)), Rows::Nowhere),
            _ => (rows(table).mixed(rows(other)), rows(table).mixed(rows(other))),
        };
        self.moved.insert(self.key(table, database), here);
        self.moved.insert(self.key(other, database), there);
    }

    fn key(&self, name: &ObjectName, database: Option<&str>) -> TableName {
        self.key_of(name.database_or(database), &name.name.value)
    }

    fn key_of(&self, database: Option<&str>, table: &str) -> TableName {
        TableName::new(self.dialect.fold(database.unwrap_or_default()), self.dialect.fold(table))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ddl::{ServerProfile, parse};

    /// Where the rows of `table` are after the statements, in words.
    fn after(statements: &[&str], table: &str) -> String {
        let settings = ServerProfile::of("10.11.19".parse().unwrap()).settings;
        let dump = "CREATE TABLE app.t (id INT PRIMARY KEY); CREATE TABLE app.u (id INT PRIMARY KEY);";
        let mut catalog = Catalog::from_dump(dump, settings.clone());
        let mut origins = Origins::new(settings.dialect);
        for sql in statements {
            let tree = parse(sql, settings.dialect);
            let name = tree.objects.first();
            let existed = name.is_none_or(|name| catalog.table(Some("app"), &name.name.value) != Lookup::Absent);
            origins.remember_before_change(&tree.touched(), Some("app"), &catalog);
            catalog.apply(&tree, sql, Some("app"));
            origins.follow(&tree, Some("app"), existed, None);
        }
        let tree = parse(&format!("TRUNCATE TABLE {table}"), settings.dialect);
        match origins.of(&tree.objects[0], Some("app"), &catalog) {
            Rows::In(name, definition) => format!("{name} {}", if definition.is_some() { "known" } else { "unknown" }),
            Rows::Nowhere => "nowhere".to_owned(),
            Rows::Among(names) | Rows::Copied(names) => {
                names.iter().map(ToString::to_string).collect::<Vec<_>>().join("+")
            }
            Rows::Unknown => "unknown".to_owned(),
        }
    }

    #[test]
    fn rows_follow_the_names() {
        for (statements, table, expected) in [
            (&[][..], "t", "app.t known"),
            (&[], "other.t", "other.t unknown"),
            (&["RENAME TABLE t TO v"], "v", "app.t known"),
            (&["CREATE TABLE T (id INT)"], "t", "app.t known"),
            (&["RENAME TABLE t TO v"], "t", "nowhere"),
            (&["ALTER TABLE t ADD c INT, RENAME TO v"], "v", "app.t known"),
            (&["RENAME TABLE t TO x, u TO t, x TO u"], "t", "app.u known"),
            (&["CREATE TABLE v LIKE t", "RENAME TABLE t TO gone, v TO t"], "t", "nowhere"),
            (&["CREATE TABLE IF NOT EXISTS t (id INT)"], "t", "app.t known"),
            (&["CREATE TABLE v AS SELECT * FROM t"], "v", "unknown"),
            (&["DROP TABLE t", "CREATE TABLE t (id INT)"], "t", "nowhere"),
            (&["ALTER TABLE t EXCHANGE PARTITION p WITH TABLE u"], "u", "app.t+app.u"),
            (&["ALTER TABLE t CONVERT PARTITION p TO TABLE v"], "v", "app.t"),
            (&["ALTER TABLE t CONVERT TABLE u TO PARTITION p VALUES LESS THAN (5)"], "u", "nowhere"),
        ] {
            assert_eq!(after(statements, table), expected, "{statements:?}");
        }
    }
}
