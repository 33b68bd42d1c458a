//! What the unit tests of planner and engine share: columns, tables and plans, made from SQL.

mod decisions;

use std::collections::BTreeMap;

use super::facts::{TableFacts, TableName};
use super::{Analyzer, Keeping, Plan, Policy, Rolling, Situation, Values, build};
use crate::ddl::model::{Catalog, Column, ColumnType, Settings, Table};
use crate::ddl::{ServerProfile, parse};
use crate::migration::{Direction, Text};

/// The table `app.t` before and after an ALTER TABLE. Its foreign keys may refer to `p` and `q`.
pub(crate) struct TableChange {
    pub(crate) before: Table,
    pub(crate) after: Table,
}

impl TableChange {
    pub(crate) fn new(columns: &str, clauses: &str) -> Self {
        let settings = Settings::of("10.11.19".parse().unwrap());
        let dump = format!(
            "CREATE DATABASE app CHARACTER SET utf8mb4; USE app; \
             CREATE TABLE p (id INT PRIMARY KEY, code INT UNIQUE); CREATE TABLE q LIKE p; CREATE TABLE t ({columns})"
        );
        let (dialect, mut catalog) = (settings.dialect, Catalog::from_dump(&dump, settings));
        let table = |catalog: &Catalog| Table::clone(catalog.table(Some("app"), "t").table().expect(columns));
        let before = table(&catalog);
        for clauses in clauses.split(';') {
            let sql = format!("ALTER TABLE t {clauses}");
            let problems = catalog.apply(&parse(&sql, dialect), &sql, Some("app")).problems;
            assert!(problems.is_empty(), "{sql}: {problems:?}");
        }
        Self { before, after: table(&catalog) }
    }

    pub(crate) fn values(&self) -> Values<'_> {
        Values { before: &self.before, after: &self.after }
    }
}

/// The column `c` with this definition.
pub(crate) fn column(definition: &str) -> Column {
    TableChange::new(&format!("a INT, c {definition}"), "FORCE").before.column("c").unwrap().clone()
}

pub(crate) fn data_type(definition: &str) -> ColumnType {
    column(definition).data_type
}

const TABLES: &str = "CREATE TABLE t (id INT PRIMARY KEY, a INT, b INT, s VARCHAR(9)); CREATE TABLE u LIKE t";

/// The plan of a migration of [`TABLES`], by the default policy.
pub(crate) fn plan(sql: &str) -> Plan {
    planned("10.11.19", TABLES, sql, &Policy::default(), Rolling::Nodes(3))
}

/// The plan of a migration in the database `app`, as if each table had 20 million rows.
pub(crate) fn planned(version: &str, tables: &str, sql: &str, policy: &Policy, rolling: Rolling) -> Plan {
    planned_in(Situation { rolling, ..Situation::new(version, policy, "galera_schema") }, tables, sql)
}

fn planned_in(situation: Situation<'_>, tables: &str, sql: &str) -> Plan {
    let profile = ServerProfile::of(situation.server_version.parse().unwrap());
    let dump = format!("CREATE DATABASE app CHARACTER SET utf8mb4; USE app; {tables}");
    let mut catalog = Catalog::from_dump(&dump, profile.settings.clone());
    let mut sizes = BTreeMap::new();
    for table in catalog.tables() {
        let children = catalog.tables().filter(|it| it.foreign_keys.iter().any(|key| key.parent_table == table.name));
        let facts = TableFacts {
            rows: Some(20_000_000),
            data_bytes: Some(4_000_000_000),
            index_bytes: Some(1_000_000_000),
            referred_by: children.map(|child| TableName::new("app", &child.name)).collect(),
            triggers: if table.name == "orders" { vec!["orders_audit".to_owned()] } else { Vec::new() },
            ..TableFacts::default()
        };
        sizes.insert(TableName::new("app", &table.name), facts);
    }
    let situation = Situation { sizes: &sizes, ..situation };
    let texts = [Text::new("-e", sql)];
    let analyzer = Analyzer {
        texts: &texts,
        way: Direction::Up,
        database: Some("app"),
        profile: &profile,
        programs: &[],
        made: None,
    };
    build(analyzer.analyze_with_rewrites(&mut catalog, &situation, &Keeping::default()).unwrap().statements, &situation)
}
