//! What the cluster's tables will be like after the tool's statements so far: how large, and how far they are still today's.

use std::collections::{BTreeMap, BTreeSet};

use crate::ddl::ast::{Body, CreateSource, Kind, ObjectName, Operation, Statement};
use crate::plan::facts::{TableFacts, TableName};
use crate::plan::{Amount, Plan, TINY_ROWS};
use crate::sql::{Dialect, tokens};

/// The assumed bytes of a row, where no table shows them.
const ROW_BYTES: u64 = 100;

/// A table of the throwaway server, as the cluster will have it.
#[derive(Clone, Debug)]
pub(super) struct Table {
    pub(super) facts: TableFacts,
    /// The table's name on the cluster today. `None` if the tool has created it.
    pub(super) origin: Option<TableName>,
    /// For how many real rows each row of the sample stands.
    pub(super) scale: f64,
    /// The tool has filled it from a sample of another table, so values may be missing that the real run will have.
    pub(super) may_lack_values: bool,
    is_changed: bool,
    has_other_rows: bool,
    /// The columns whose values are no longer today's, in lower case.
    rewritten: BTreeSet<String>,
}

impl Table {
    fn empty() -> Self {
        let facts = TableFacts { rows: Some(0), data_bytes: Some(0), index_bytes: Some(0), ..TableFacts::default() };
        Self { origin: None, is_changed: true, ..Self::today(TableName::new("", ""), facts, 1.0) }
    }

    fn today(name: TableName, facts: TableFacts, scale: f64) -> Self {
        let (origin, rewritten) = (Some(name), BTreeSet::new());
        Self { facts, origin, scale, may_lack_values: false, is_changed: false, has_other_rows: false, rewritten }
    }

    pub(super) fn is_sample(&self) -> bool {
        self.scale > 1.0
    }

    pub(super) fn rows(&self) -> u64 {
        self.amount().rows as u64
    }

    /// Whether a query with these lower-case `names` finds the same rows in the origin today.
    pub(super) fn is_as_today_for(&self, names: &BTreeSet<String>) -> bool {
        !self.has_other_rows && self.rewritten.is_disjoint(names)
    }

    fn amount(&self) -> Amount {
        Amount::of(&self.facts).unwrap_or_default()
    }

    fn row_bytes(&self) -> Option<u64> {
        (self.rows() > TINY_ROWS).then(|| self.amount().data as u64 / self.rows())
    }

    fn add_rows(&mut self, rows: u64, row_bytes: u64) {
        let (amount, facts) = (self.amount(), &mut self.facts);
        facts.rows = Some((amount.rows as u64).saturating_add(rows));
        facts.data_bytes = Some((amount.data as u64).saturating_add(rows.saturating_mul(row_bytes)));
        (facts.index_bytes, facts.file_bytes) = (Some((amount.bytes - amount.data) as u64), None);
        self.has_other_rows |= rows > TINY_ROWS;
    }
}

/// What a row change does to its tables.
pub(super) enum Effect {
    /// It adds so many real rows, which stand for so many in the sample.
    Inserts {
        rows: u64,
        in_sample: u64,
    },
    /// It sets these columns, in lower case.
    Updates(Vec<String>),
    Deletes(u64),
}

#[derive(Debug, Default)]
pub(super) struct Tables {
    all: BTreeMap<TableName, Table>,
    /// The lower-case names of all that the tool has changed, and of the tables that foreign keys tie to that.
    affected: BTreeSet<String>,
    /// A procedure, a trigger or a view may have written anywhere.
    is_all_affected: bool,
}

/// The names in a statement, in lower case.
pub(super) fn names_in(sql: &str, dialect: Dialect) -> BTreeSet<String> {
    let names = tokens(sql, dialect).into_iter().filter(|token| token.is_name());
    names.map(|token| token.unquoted(sql, dialect).to_lowercase()).collect()
}

/// A table's name as the server keeps it.
pub(super) fn table_name(database: &str, table: &str, dialect: Dialect) -> TableName {
    TableName::new(dialect.fold(database), dialect.fold(table))
}

impl Tables {
    /// Adds a table of the cluster. `sample` is the number of its copied rows, unless these are all.
    pub(super) fn add(&mut self, name: TableName, mut facts: TableFacts, sample: Option<u64>) {
        // Statistics can be too low, and the copy has shown that there are more rows.
        facts.rows = facts.rows.max(sample.map(|rows| rows + 1));
        let mut table = Table::today(name.clone(), facts, 1.0);
        table.scale = sample.map_or(1.0, |rows| table.rows() as f64 / rows.max(1) as f64);
        self.all.insert(name, table);
    }

    pub(super) fn get(&self, name: &TableName) -> Option<&Table> {
        self.all.get(name)
    }

    pub(super) fn among<'t>(&'t self, names: &'t [TableName]) -> impl Iterator<Item = &'t Table> {
        names.iter().filter_map(|name| self.get(name))
    }

    /// The largest scale among these tables.
    pub(super) fn scale(&self, names: &[TableName]) -> f64 {
        self.among(names).map(|table| table.scale).fold(1.0, f64::max)
    }

    /// The largest scale among the tables with these lower-case names, in any database.
    pub(super) fn scale_of_names(&self, names: &BTreeSet<String>) -> f64 {
        let named = self.all.iter().filter(|(name, _)| names.contains(&name.table.to_lowercase()));
        named.map(|(_, table)| table.scale).fold(1.0, f64::max)
    }

    pub(super) fn sizes(&self) -> BTreeMap<TableName, TableFacts> {
        self.all.iter().map(|(name, table)| (name.clone(), table.facts.clone())).collect()
    }

    pub(super) fn unchanged(&self) -> BTreeSet<TableName> {
        let unchanged = self.all.iter().filter(|(_, table)| !(table.is_changed || self.is_all_affected));
        unchanged.map(|(name, _)| name.clone()).collect()
    }

    /// Whether a statement may concern something that the cluster does not have yet as the statement will find it.
    pub(super) fn concerns_changes(&self, sql: &str, dialect: Dialect, database: &str) -> bool {
        self.is_all_affected
            || self.affected.contains(&database.to_lowercase())
            || !self.affected.is_disjoint(&names_in(sql, dialect))
    }

    /// Follows a statement whose writes cannot be seen.
    pub(super) fn follow_unseen_writes(&mut self) {
        self.is_all_affected = true;
    }

    /// Follows a row change of the table `name` that reads `sources`.
    pub(super) fn follow_row_change(&mut self, name: &TableName, effect: &Effect, sources: &[TableName]) {
        let row_bytes = self.among(sources).chain(self.get(name)).find_map(Table::row_bytes).unwrap_or(ROW_BYTES);
        let reads_sample = self.among(sources).any(|source| source.is_sample() || source.may_lack_values);
        self.mark_changed(name);
        let Some(table) = self.all.get_mut(name) else { return self.follow_unseen_writes() };
        self.is_all_affected |= !table.facts.triggers.is_empty();
        table.may_lack_values |= reads_sample;
        match *effect {
            Effect::Inserts { rows, in_sample } => {
                let sample = table.rows() as f64 / table.scale + in_sample as f64;
                table.add_rows(rows, row_bytes);
                if table.is_sample() || rows > in_sample {
                    table.scale = (table.rows() as f64 / sample.max(1.0)).max(1.0);
                }
                return;
            }
            Effect::Updates(ref columns) => table.rewritten.extend(columns.iter().cloned()),
            // The file keeps its size.
            Effect::Deletes(rows) => table.facts.rows = table.facts.rows.map(|had| had.saturating_sub(rows)),
        }
        self.mark_descendants_changed(name);
    }

    /// Follows a schema change that has written `rows_in_sample`, if it is CREATE TABLE .. SELECT.
    pub(super) fn follow_schema_change(&mut self, tree: &Statement, plan: &Plan, database: &str, rows_in_sample: u64) {
        let name_of = |name: &ObjectName| {
            table_name(name.database_or(Some(database)).unwrap_or_default(), &name.name.value, plan.dialect())
        };
        let effects = || plan.statements.iter().map(|statement| &statement.effect);
        self.affected
            .extend(effects().flat_map(|it| it.names.iter().chain(&it.parents)).map(|it| it.table.to_lowercase()));
        tree.touched().iter().for_each(|name| self.mark_changed(&name_of(name)));
        let own = tree.objects.first().map(name_of);
        match (&tree.body, own) {
            (Body::CreateTable(create), Some(own)) if !(create.if_not_exists && self.all.contains_key(&own)) => {
                self.all.insert(own.clone(), Table::empty());
                if let Some(CreateSource::Query(_)) = create.source {
                    let sources = Vec::from_iter(effects().flat_map(|it| &it.tables).filter(|it| **it != own).cloned());
                    let rows = (rows_in_sample as f64 * self.scale(&sources)) as u64;
                    self.follow_row_change(&own, &Effect::Inserts { rows, in_sample: rows_in_sample }, &sources);
                }
            }
            (Body::Drop(drop), _) if tree.kind == Kind::DropTable => {
                let dropped = Vec::from_iter(drop.names.iter().map(name_of));
                self.all.retain(|name, _| !dropped.contains(name));
            }
            (Body::Drop(drop), _) if tree.kind == Kind::DropDatabase => {
                let dropped = Vec::from_iter(drop.names.iter().map(|name| plan.dialect().fold(&name.name.value)));
                self.affected.extend(dropped.iter().map(|name| name.to_lowercase()));
                self.all.retain(|name, _| dropped.iter().all(|database| *database != name.database));
            }
            (Body::Database(new), _) => self.affected.extend(new.name.iter().map(|name| name.value.to_lowercase())),
            (_, Some(own)) if tree.kind == Kind::TruncateTable => {
                self.all.entry(own).and_modify(|table| {
                    *table = Table { origin: table.origin.take(), has_other_rows: true, ..Table::empty() };
                });
            }
            (_, Some(own)) => {
                let columns = tree.operations().into_iter().filter_map(column_with_new_values);
                self.all.entry(own).and_modify(|table| table.rewritten.extend(columns));
            }
            _ => {}
        }
        for effect in effects().filter(|effect| effect.kind == Kind::CreateTrigger) {
            if let [trigger, table] = &effect.names[..] {
                self.all.entry(table.clone()).and_modify(|table| table.facts.triggers.push(trigger.table.clone()));
            }
        }
        for (from, to) in tree.renamed_tables() {
            if let Some(table) = self.all.remove(&name_of(from)) {
                self.all.insert(name_of(to), table);
            }
        }
    }

    fn mark_changed(&mut self, name: &TableName) {
        self.affected.insert(name.table.to_lowercase());
        if let Some(table) = self.all.get_mut(name) {
            table.is_changed = true;
            let tied = table.facts.refers_to.iter().chain(&table.facts.referred_by);
            self.affected.extend(tied.map(|name| name.table.to_lowercase()));
        }
    }

    /// Foreign keys may pass a change on.
    fn mark_descendants_changed(&mut self, name: &TableName) {
        let (mut reached, mut seen) = (vec![name.clone()], BTreeSet::new());
        while let Some(next) = reached.pop() {
            self.mark_changed(&next);
            let children = self.get(&next).into_iter().flat_map(|table| &table.facts.referred_by);
            reached.extend(children.filter(|child| seen.insert((*child).clone())).cloned());
        }
    }
}

/// The lower-case name under which a clause leaves other values than the table has today.
fn column_with_new_values(operation: &Operation) -> Option<String> {
    let name = match operation {
        Operation::AddColumn { column, .. } => &column.name,
        Operation::ChangeColumn { old, column, .. } if old.value != column.name.value => &column.name,
        Operation::RenameColumn { to, .. } => to,
        _ => return None,
    };
    Some(name.value.to_lowercase())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::tests::plan;

    fn name(table: &str) -> TableName {
        TableName::new("app", table)
    }

    /// `t` has 80,000 rows, of which 10,000 were copied. Its child is `c`.
    fn after(statements: &[&str]) -> Tables {
        let mut tables = Tables::default();
        let facts = TableFacts { rows: Some(80_000), data_bytes: Some(16_000_000), ..TableFacts::default() };
        tables.add(name("t"), TableFacts { referred_by: vec![name("c")], ..facts.clone() }, Some(10_000));
        tables.add(name("c"), facts.clone(), Some(10_000));
        tables.add(name("other"), facts, Some(10_000));
        for sql in statements {
            let plan = plan(sql);
            tables.follow_schema_change(&crate::ddl::parse(sql, plan.dialect()), &plan, "app", 0);
        }
        tables
    }

    #[test]
    fn a_size_goes_with_the_rows_through_a_fill_and_a_rename() {
        let mut tables = after(&["RENAME TABLE t TO old", "CREATE TABLE t (id INT PRIMARY KEY)"]);
        assert_eq!(["old", "t"].map(|it| tables.all[&name(it)].rows()), [80_000, 0]);
        tables.follow_row_change(&name("t"), &Effect::Inserts { rows: 40_000, in_sample: 5_000 }, &[name("old")]);
        let filled = &tables.all[&name("t")];
        assert_eq!((filled.rows(), filled.facts.data_bytes, filled.scale), (40_000, Some(8_000_000), 8.0));
    }

    #[test]
    fn a_change_of_rows_reaches_the_children_and_one_of_the_schema_does_not() {
        let mut tables = after(&["ALTER TABLE t ADD n INT"]);
        assert_eq!(tables.unchanged(), BTreeSet::from(["c", "other"].map(name)));
        let is_as_today = |column: &str| tables.all[&name("t")].is_as_today_for(&BTreeSet::from([column.to_owned()]));
        assert_eq!(["id", "n"].map(is_as_today), [true, false]);
        tables.follow_row_change(&name("t"), &Effect::Deletes(1), &[]);
        assert_eq!(tables.unchanged(), BTreeSet::from([name("other")]));
    }
}
