//! The row changes of a migration so far, and what a later schema change takes away from them.
//!
//! Clients write while a backfill runs, and after it. Where its source goes away, or its target becomes NOT NULL, these writes are watched.

use std::collections::{BTreeMap, BTreeSet};

use super::catch_up::{Backfill, CatchUp, ColumnName, RowChange, changed, filled, is_not_default, replayed};
use super::transactions::tables;
use super::wanted_watches::{Purpose, WantedWatch, Writes};
use crate::ddl::ast::{Body, Kind, ObjectName, Operation, Statement};
use crate::ddl::model::{Applied, Catalog, Column, Lookup, Table, same_name};
use crate::dml::{Change, UpdateShape, Verb};
use crate::plan::Analysis;
use crate::plan::facts::TableName;
use crate::usage::{Known, Reading, Thing, Use, Uses, lower, uses};

/// The row changes so far, and the columns that the migration has added. Names are in lower case.
#[derive(Clone, Debug)]
pub(crate) struct RowHistory {
    /// The schema before the migration, which is the one that clients know.
    today: Catalog,
    /// The original spelling of each lower-case table name, because a server may be case-sensitive.
    written: BTreeMap<TableName, TableName>,
    changes: Vec<RowChange>,
    /// Columns that no client knows, as they were when they were added.
    added: BTreeMap<ColumnName, Column>,
}

/// A table or column that a schema change drops, empties or renames.
#[derive(Clone, Debug)]
struct Removed {
    table: TableName,
    /// The removed column; `None` where the whole table is removed.
    column: Option<Column>,
    /// The data is destroyed, or another object takes over the name. False for a plain rename.
    for_good: bool,
    /// A table or column of the same name exists after the statement.
    is_replaced: bool,
}

impl Removed {
    /// Whether the row change `wrote` has derived values from the removed table or column.
    fn is_source_of(&self, wrote: &RowChange) -> bool {
        let is_own = wrote.tables.contains(&self.table);
        match (&self.column, wrote.verb) {
            (_, None | Some(Verb::Delete)) => false,
            // A `SELECT *` copy does not count when only a column is dropped: it is a backup.
            (Some(column), _) => {
                wrote.reads.of(&Thing::column(&self.table, &column.name)).is_some_and(|how| how != Use::All)
            }
            // A backfill within the table itself counts only for a rename, where its rows live on.
            (None, _) if is_own => !self.for_good && !wrote.reads.columns.is_empty(),
            (None, _) => wrote.reads.of(&Thing::Table(self.table.clone())).is_some(),
        }
    }

    fn is_named_by(&self, wrote: &RowChange) -> bool {
        match &self.column {
            Some(column) => wrote.names(&(self.table.clone(), column.name.to_lowercase())),
            None => wrote.tables.contains(&self.table) || wrote.reads.of(&Thing::Table(self.table.clone())).is_some(),
        }
    }
}

impl RowHistory {
    /// `today` is the schema before the migration.
    pub(crate) fn new(today: Catalog) -> Self {
        Self { today, written: BTreeMap::new(), changes: Vec::new(), added: BTreeMap::new() }
    }

    /// The schema before the migration, which is the one that clients know.
    pub(crate) fn today(&self) -> &Catalog {
        &self.today
    }

    fn as_written(&self, table: &TableName) -> TableName {
        self.written.get(table).unwrap_or(table).clone()
    }

    /// Whether clients may write to a table or column: its name existed before the migration, even if it was reassigned since.
    fn is_theirs(&self, table: &TableName, column: Option<&str>) -> bool {
        let table = self.as_written(table);
        match self.today.table(Some(&table.database), &table.table) {
            Lookup::Known(known) => known.incomplete || column.is_none_or(|column| known.column(column).is_some()),
            Lookup::Absent => false,
            _ => true,
        }
    }

    /// Records a row change. `catalog` is the schema on which it runs.
    pub(crate) fn rows(&mut self, analysis: &Analysis, change: Option<&Change>, catalog: &Catalog) {
        let database = analysis.source.database.as_deref();
        let named = change.map(|change| tables(&change.named, database)).unwrap_or_default();
        let changed = change.map(|change| tables(&change.changed, database)).unwrap_or_default();
        self.written.extend(named.iter().map(|name| (lower(name), name.clone())));
        let table =
            |name: &TableName| catalog.table(Some(&name.database), &name.table).table().filter(|it| !it.incomplete);
        let columns = |table: &Table| table.columns.iter().map(|column| column.name.to_lowercase()).collect();
        let known: Known = named.iter().filter_map(|name| Some((lower(name), columns(table(name)?)))).collect();
        let shape = change.and_then(|change| UpdateShape::of(change, &analysis.source.sql, analysis.dialect));
        let reading = Reading { dialect: analysis.dialect, database, known: &known };
        let reads = match (change, &shape) {
            (Some(change), _) if change.lists => Uses::default(),
            (_, Some(shape)) => uses(&shape.reads, &reading),
            _ => uses(&crate::sql::abridged(&analysis.source.sql, analysis.dialect), &reading),
        };
        let sets = shape.as_ref().map(|shape| shape.sets.clone()).unwrap_or_default();
        let own = changed.first().and_then(table);
        self.changes.push(RowChange {
            statement: analysis.index,
            verb: change.map(|change| change.verb),
            tables: changed.iter().map(lower).collect(),
            sets,
            reads,
            backfill: shape.zip(own).and_then(|(shape, own)| Backfill::of(analysis, shape, own)),
            ended: None,
        });
    }

    /// Records schema change number `index`, and returns the client writes that triggers must watch until it runs. `after` is the
    /// catalog that it leaves.
    pub(crate) fn schema(
        &mut self,
        index: usize,
        tree: &Statement,
        applied: &Applied,
        home: Option<&str>,
        after: &Catalog,
    ) -> Vec<WantedWatch> {
        let gone = self.gone(tree, applied, home, after);
        let altered = Altered::of(applied, home);
        let mut watches = self.before_not_null(index, &altered.not_null);
        self.end_backfills(index, &gone, &altered);
        watches.extend(self.before_removal(index, &gone));
        self.added.retain(|(table, column), _| {
            let is_it = |gone: &Column| gone.name.eq_ignore_ascii_case(column);
            !gone.iter().any(|gone| gone.table == *table && gone.column.as_ref().is_none_or(is_it))
        });
        self.note_added(tree, applied, home);
        watches
    }

    /// The watches for backfilled columns that become NOT NULL: rows that clients insert after the backfill would have NULL
    /// there.
    fn before_not_null(&self, until: usize, columns: &BTreeSet<ColumnName>) -> Vec<WantedWatch> {
        let theirs = columns.iter().filter(|(table, _)| self.is_theirs(table, None));
        let watch = |place: &ColumnName| {
            let CatchUp { from, replay, .. } = filled(&self.changes, &self.added, place)?;
            let is_null = || Some(format!("NEW.{} IS NULL", crate::sql::quote_name(&place.1)));
            let writes = Writes { insert: is_null(), update: is_null(), delete: None };
            let (table, fenced) = (self.as_written(&place.0), writes.clone());
            Some(WantedWatch { table, from, until, purpose: Purpose::NotNull, fenced, replay: Some((writes, replay)) })
        };
        theirs.filter_map(watch).collect()
    }

    /// Marks the backfills that cannot be replayed after statement `index`.
    fn end_backfills(&mut self, index: usize, gone: &[Removed], altered: &Altered) {
        for at in 0..self.changes.len() {
            let wrote = &self.changes[at];
            let is_hit =
                gone.iter().any(|gone| gone.is_named_by(wrote)) || altered.retyped.iter().any(|it| wrote.names(it));
            if wrote.has_ended() || !is_hit && !wrote.places().any(|place| altered.not_null.contains(&place)) {
                continue;
            }
            let (chain, catch_up) = replayed(&self.changes, &self.added, at);
            if is_hit || catch_up.as_ref().is_some_and(|it| !it.emptied.is_disjoint(&altered.not_null)) {
                for at in chain {
                    self.changes[at].ended.get_or_insert_with(|| (index, catch_up.clone()));
                }
            }
        }
    }

    /// The watches for the sources of backfills that this statement removes. What clients write there after the backfill has read
    /// it would be lost.
    fn before_removal(&self, index: usize, gone: &[Removed]) -> Vec<WantedWatch> {
        let mut watches: Vec<WantedWatch> = Vec::new();
        for gone in gone.iter().filter(|gone| self.is_theirs(&gone.table, gone.column.as_ref().map(|it| &*it.name))) {
            let table = self.as_written(&gone.table);
            let (what, fenced) = match &gone.column {
                Some(column) => {
                    let (insert, update) = (Some(is_not_default(column)), Some(changed([&column.name])));
                    (format!("`{}` of {table}", column.name), Writes { insert, update, delete: None })
                }
                None => (table.to_string(), Writes::all()),
            };
            let purpose = |in_use| Purpose::Source { what: what.clone(), for_good: gone.for_good, in_use };
            let mut fence: Option<(usize, bool)> = None;
            for wrote in self.changes.iter().filter(|wrote| gone.is_source_of(wrote)) {
                let mut from = wrote.statement;
                if let Some((until, Some(catch_up))) = &wrote.ended
                    && self.is_theirs(&catch_up.table, None)
                {
                    let is_own = catch_up.table == gone.table;
                    let watch = WantedWatch {
                        table: self.as_written(&catch_up.table),
                        from: catch_up.from,
                        until: *until,
                        purpose: purpose(gone.is_replaced),
                        fenced: if is_own { fenced.clone() } else { Writes::default() },
                        replay: Some((catch_up.writes.clone(), catch_up.replay.clone())),
                    };
                    watches.extend((!watches.contains(&watch)).then_some(watch));
                    from = if is_own { *until } else { from };
                }
                let in_use = gone.is_replaced || wrote.verb != Some(Verb::Update);
                if from < index {
                    fence = Some(fence.map_or((from, in_use), |(first, was)| (first.min(from), was || in_use)));
                }
            }
            if let Some((from, in_use)) = fence {
                let watch = WantedWatch { table, from, until: index, purpose: purpose(in_use), fenced, replay: None };
                watches.extend((!watches.contains(&watch)).then_some(watch));
            }
        }
        watches
    }

    /// The tables and columns that a statement drops, empties or renames. `after` is the catalog that it leaves.
    fn gone(&self, tree: &Statement, applied: &Applied, home: Option<&str>, after: &Catalog) -> Vec<Removed> {
        let named = |name: &ObjectName| Some(TableName::new(name.database_or(home)?, &name.name.value));
        let is_there = |table: &TableName| !matches!(after.table(Some(&table.database), &table.table), Lookup::Absent);
        let whole = |table: TableName, is_dropped: bool| {
            let is_replaced = is_there(&table);
            Removed { table: lower(&table), column: None, for_good: is_dropped || is_replaced, is_replaced }
        };
        // A rename affects both names: any table that held the new one, earlier in the migration or at its start, has lost it.
        let moved =
            |from: Option<TableName>, to: Option<TableName>| from.into_iter().chain(to).map(|it| whole(it, false));
        let dropped = |name: &ObjectName| named(name).map(|table| whole(table, true));
        match &tree.body {
            Body::Drop(drop) if tree.kind == Kind::DropTable && !drop.temporary => {
                drop.names.iter().filter_map(dropped).collect()
            }
            Body::Drop(drop) if tree.kind == Kind::DropDatabase => {
                let is_in = |table: &&TableName| drop.names.iter().any(|name| name.name.value == table.database);
                self.written.values().filter(is_in).map(|table| whole(table.clone(), true)).collect()
            }
            Body::TruncateTable { table, .. } => dropped(table).into_iter().collect(),
            Body::CreateTable(create) if create.or_replace => dropped(&create.table).into_iter().collect(),
            Body::RenameTable { renames, .. } => {
                renames.iter().flat_map(|rename| moved(named(&rename.from), named(&rename.to))).collect()
            }
            Body::AlterTable(alter) => {
                let Some(table) = named(&alter.table) else { return Vec::new() };
                let renamed = tree.operations().into_iter().find_map(|operation| match operation {
                    Operation::RenameTable(to) => Some(moved(Some(table.clone()), named(to))),
                    _ => None,
                });
                let (Some(before), Some(after)) = (&applied.before, &applied.after) else {
                    return renamed.into_iter().flatten().collect();
                };
                let leads_elsewhere = |column: &&Column| {
                    after.column_by_id(column.id).is_none_or(|now| !same_name(&now.name, &column.name))
                };
                let columns = before.columns.apart_from(&after.columns).filter(leads_elsewhere).map(|column| {
                    let is_replaced = after.column(&column.name).is_some();
                    let for_good = is_replaced || after.column_by_id(column.id).is_none();
                    Removed { table: lower(&table), column: Some(column.clone()), for_good, is_replaced }
                });
                columns.chain(renamed.into_iter().flatten()).collect()
            }
            _ => Vec::new(),
        }
    }

    fn note_added(&mut self, tree: &Statement, applied: &Applied, home: Option<&str>) {
        let (Some(before), Some(after), Some(name)) = (&applied.before, &applied.after, tree.objects.first()) else {
            return;
        };
        let Some(written) = name.database_or(home).map(|database| TableName::new(database, &name.name.value)) else {
            return;
        };
        let table = lower(&written);
        self.written.insert(table.clone(), written);
        for column in after.columns.iter().filter(|column| before.column_by_id(column.id).is_none()) {
            // Added columns are not tracked across a rename of their table.
            if after.name == before.name && !column.on_update_now && !self.is_theirs(&table, Some(&column.name)) {
                self.added.insert((table.clone(), column.name.to_lowercase()), column.clone());
            }
        }
    }
}

/// The columns that a statement redefines without removing them.
#[derive(Default)]
struct Altered {
    /// Columns whose type or generating expression changes, so that they may hold other values or compare differently.
    retyped: BTreeSet<ColumnName>,
    /// Columns that become NOT NULL.
    not_null: BTreeSet<ColumnName>,
}

impl Altered {
    fn of(applied: &Applied, home: Option<&str>) -> Self {
        let mut altered = Self::default();
        let (Some(before), Some(after)) = (&applied.before, &applied.after) else { return altered };
        let Some(database) = before.database.as_deref().or(home) else { return altered };
        for old in before.columns.apart_from(&after.columns) {
            let Some(new) = after.column_by_id(old.id) else { continue };
            let place = (lower(&TableName::new(database, &before.name)), old.name.to_lowercase());
            if old.nullable && !new.nullable {
                altered.not_null.insert(place.clone());
            }
            if (&old.data_type, &old.generated) != (&new.data_type, &new.generated) {
                altered.retyped.insert(place);
            }
        }
        altered
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ddl::ServerProfile;
    use crate::plan::analyze::texts::analyzed;

    const TABLES: &str = "CREATE DATABASE d; USE d; \
                          CREATE TABLE t (id INT PRIMARY KEY, name VARCHAR(9), old VARCHAR(9), currency CHAR(3), n INT); \
                          CREATE TABLE a (id INT PRIMARY KEY, of INT, town VARCHAR(9));";

    /// Each watch as `replay t 2-3 (1 UPDATE)` or `fence t 2-3`. The first statement adds two columns.
    fn watched(sql: &str) -> String {
        let profile = ServerProfile::of("10.11.19".parse().unwrap());
        let mut catalog = Catalog::from_dump(TABLES, profile.settings.clone());
        let analyses =
            analyzed(format!("ALTER TABLE t ADD new VARCHAR(9), ADD slug TEXT; {sql}"), "d", &mut catalog, &profile);
        let shown = |watch: WantedWatch| match watch.replay {
            Some((_, replay)) => {
                format!("replay {} {}-{} x{}", watch.table.table, watch.from, watch.until, replay.updates.len())
            }
            None => format!("fence {} {}-{}", watch.table.table, watch.from, watch.until),
        };
        analyses.into_iter().flat_map(|analysis| analysis.backfill.watches).map(shown).collect::<Vec<_>>().join(", ")
    }

    #[test]
    fn a_backfill_of_added_columns_is_replayed() {
        for (sql, expected) in [
            ("UPDATE t SET new = old; ALTER TABLE t DROP old", "replay t 2-3 x1"),
            ("UPDATE t SET new = old, n = n; UPDATE t SET n = 1; ALTER TABLE t DROP old", "replay t 2-4 x1"),
            ("UPDATE t SET new = old WHERE new IS NULL; ALTER TABLE t DROP old", "replay t 2-3 x1"),
            ("UPDATE t SET new = old; UPDATE t SET slug = LOWER(new); ALTER TABLE t DROP old", "replay t 2-4 x2"),
            ("UPDATE t SET new = old; ALTER TABLE t DROP old, RENAME COLUMN new TO old", "replay t 2-3 x1"),
            // The column is emptied first.
            (
                "UPDATE t SET new = 'a' WHERE old = 1; UPDATE t SET new = 'b' WHERE old = 2; ALTER TABLE t DROP old",
                "replay t 2-4 x3",
            ),
            ("UPDATE t JOIN a ON a.of = t.id SET t.new = a.town; DROP TABLE a", "replay t 2-3 x2, fence a 2-3"),
            (
                "UPDATE t SET new = old WHERE new IS NULL; ALTER TABLE t MODIFY new VARCHAR(9) NOT NULL; ALTER TABLE t DROP old",
                "replay t 2-3 x1, replay t 2-4 x1",
            ),
        ] {
            assert_eq!(watched(sql), expected, "{sql}");
        }
    }

    #[test]
    fn what_could_give_other_values_is_fenced_instead() {
        for (sql, expected) in [
            ("UPDATE t SET name = old; ALTER TABLE t DROP old", "fence t 2-3"),
            ("UPDATE t SET new = old, n = n + 1; ALTER TABLE t DROP old", "fence t 2-3"),
            ("UPDATE t SET new = old; UPDATE t SET old = NULL; ALTER TABLE t DROP old", "fence t 2-4"),
            ("UPDATE t SET new = old; UPDATE t SET name = new; ALTER TABLE t DROP old", "fence t 2-4"),
            ("UPDATE t SET new = CONCAT(old, @x); ALTER TABLE t DROP old", "fence t 2-3"),
            ("UPDATE t SET new = own_function(old); ALTER TABLE t DROP old", "fence t 2-3"),
            (
                "UPDATE t SET new = old; SET foreign_key_checks = 0, time_zone = '+09:00'; UPDATE t SET slug = new; ALTER TABLE t DROP old",
                "fence t 2-5",
            ),
            (
                "UPDATE t SET new = old; ALTER TABLE t MODIFY old CHAR(1); ALTER TABLE t DROP old",
                "replay t 2-3 x1, fence t 3-4",
            ),
            (
                "UPDATE t SET new = CONCAT(old, n); ALTER TABLE t DROP old; ALTER TABLE t DROP n",
                "replay t 2-3 x1, replay t 2-3 x1, fence t 3-4",
            ),
            ("CREATE TABLE u LIKE t; INSERT INTO u SELECT * FROM t; RENAME TABLE t TO t_old, u TO t", "fence t 3-4"),
            ("CREATE TABLE u LIKE t; INSERT INTO u SELECT * FROM t; TRUNCATE t", "fence t 3-4"),
            (
                "LOCK TABLES t WRITE, d.a AS x READ; DELETE FROM t WHERE n = 1; UNLOCK TABLES",
                "fence t 2-3, fence a 2-3",
            ),
        ] {
            assert_eq!(watched(sql), expected, "{sql}");
        }
    }

    #[test]
    fn a_column_that_loses_null_is_filled_where_it_is_null() {
        for (sql, expected) in [
            ("UPDATE t SET currency = 'EUR' WHERE currency IS NULL", "replay t 2-3 x1"),
            (
                "UPDATE t SET currency = LOWER(name); UPDATE t SET currency = REPLACE(currency, ' ', '-')",
                "replay t 2-4 x2",
            ),
            // What clients have set beside it stays.
            ("UPDATE t SET n = 0, currency = 'EUR' WHERE currency IS NULL", ""),
            ("UPDATE t SET currency = name; UPDATE t SET name = 'moved'", ""),
        ] {
            assert_eq!(watched(&format!("{sql}; ALTER TABLE t MODIFY currency CHAR(3) NOT NULL")), expected, "{sql}");
        }
    }

    #[test]
    fn what_loses_no_write_is_not_watched() {
        for sql in [
            "UPDATE t SET new = old; ALTER TABLE t DROP n",
            "CREATE TABLE b LIKE t; INSERT INTO b SELECT * FROM t; ALTER TABLE t DROP old",
            "CREATE TABLE Map (id INT PRIMARY KEY); INSERT INTO t (id) SELECT id FROM Map; DROP TABLE Map",
            "UPDATE t SET new = n; UPDATE t SET name = new; ALTER TABLE t DROP new",
            "LOCK TABLES t WRITE; ALTER TABLE t DISABLE KEYS; INSERT INTO t (id) VALUES (1); ALTER TABLE t ENABLE KEYS; UNLOCK TABLES",
        ] {
            assert_eq!(watched(sql), "", "{sql}");
        }
    }
}
