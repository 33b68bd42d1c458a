//! A file as rules see it.

use std::borrow::Cow;
use std::cell::OnceCell;
use std::ops::Range;
use std::sync::Arc;

use foldhash::{HashMap, HashSet};

use super::name_changes::{NameChange, NameChanges, column_key};
use super::nested_statements::{By, Executed, Texts, with_nested_statements};
use super::new_tables::{Moment, NewTables};
use super::statement::Unit;
use super::version_rows::names_a_version;
use crate::ddl::ast::{
    AlterTable, Body, Class, Clause, ForeignKeyDef, Ident, KeyDef, KeyType, Kind, ObjectName, Operation, Scope,
    Statement,
};
use crate::ddl::model::{BaseType, Catalog, Column, Table, same_name};
use crate::ddl::{self, Algorithm, Loss};
use crate::lint::clauses::{adds_column, adds_primary_key, drops_primary_key, names_charset};
use crate::lint::context::Context;
use crate::lint::cost::{Cheaper, StatementCost, cost};
use crate::lint::findings::finding::Edit;
use crate::lint::history::{FileHistory, History, TableEffect, seed_tables};
use crate::lint::row_queries::{DataQuery, failing_rows_query};
use crate::lint::stall::Wait;
use crate::lint::stats::TableSize;
use crate::migration::{Direction, Migration};
use crate::plan::{Job, forbids_duplicates};
use crate::reason_code::RowDefect;
use crate::sql;

/// Waits until the files before have been followed, and gives the tables that they leave to what it is given. Called once.
pub type HistoryAccess<'t> = &'t mut dyn FnMut(&mut dyn FnMut(&mut History));

/// A file, read once for all rules.
#[derive(Debug)]
pub struct ParsedFile<'a> {
    /// The path, with `/` between its parts.
    pub path: &'a str,
    /// The text as it was read.
    pub text: &'a str,
    /// What the file's framework makes of it.
    pub migration: &'a Migration<'a>,
    /// What is known besides the file.
    pub context: &'a Context,
    /// The statements, and those that they make run, in the order in which they run.
    pub units: Vec<Unit<'a>>,
    /// A table that no file shows may have something for which ADD COLUMN rebuilds it.
    pub(crate) may_block_instant: bool,
    /// No file of its history has run before it.
    pub(crate) is_first: bool,
    /// The tables that it names, with their parents and children, as they are before it.
    pub(in crate::lint) surroundings: Catalog,
    tables: NewTables,
    name_changes: NameChanges,
    /// Tables, in lower case, that get no other rows from the files than those that they write out; of those that the file names.
    listed: HashSet<String>,
    /// Tables, in lower case, that an earlier piece of the same migration has emptied.
    emptied: HashSet<String>,
    places: Places,
    /// What the file does to rows, by tables in lower case, in the order of the statements.
    rows: OnceCell<HashMap<String, Vec<RowChange>>>,
}

/// A statement that changes rows of a table.
#[derive(Debug)]
pub(crate) struct RowChange {
    pub(crate) moment: Moment,
    /// After it the table has no rows.
    empties: bool,
    /// It adds as many rows as a query finds, or a file has.
    copies: bool,
    /// The columns, in lower case, that get other values; `None` where all may.
    pub(crate) columns: Option<Vec<String>>,
}

/// Which statement stands where.
#[derive(Debug, Default)]
struct Places {
    /// The numbers of the file's own statements.
    own: Vec<usize>,
    /// Those of the statements that stand inside of them, in the order of the text.
    inner: Vec<usize>,
}

impl<'a> ParsedFile<'a> {
    /// Reads the statements of a file, those of both ways. `texts` keeps what the statements put together; `turn` has the tables
    /// that the files before leave.
    pub(crate) fn read(
        migration: &'a Migration<'a>,
        context: &'a Context,
        texts: &'a Texts,
        turn: HistoryAccess<'_>,
    ) -> Self {
        let statements = migration.script().statements();
        let ours = statements.filter(|statement| migration.direction(statement.offset) != Direction::Elsewhere);
        let read = |statement: Executed<'a>| (ddl::parse(statement.text, statement.dialect), statement);
        let mut statements: Vec<(Statement, Executed<'a>)> =
            with_nested_statements(ours, texts).into_iter().map(read).collect();
        let mut parts = (Vec::new(), NewTables::default(), NameChanges::default());
        // Others may wait for their turn, so nothing is done in it that can be done before or after it.
        let (mut may_block_instant, mut is_first) = (true, true);
        let mut listed = seed_tables::names_in_row_changes(&statements);
        let mut emptied = HashSet::default();
        let mut surroundings = Catalog::new(context.settings());
        let writes = |tag: &Range<usize>| migration.direction(tag.start) == Direction::Up;
        turn(&mut |history| {
            // A template's output is unknown.
            if migration.unread().iter().any(writes) {
                history.doubt_all();
            }
            listed = history.listed.among(std::mem::take(&mut listed));
            is_first = history.is_empty();
            let mut file_history = FileHistory::new(migration.path, context, history);
            let trees = statements.iter().map(|(tree, statement)| (tree, statement.database.as_deref()));
            surroundings = file_history.history.surroundings(context, trees);
            emptied.clone_from(&file_history.history.piece.emptied);
            parts = follow(migration, context, std::mem::take(&mut statements), &mut file_history);
            may_block_instant = file_history.history.may_block_instant(context);
        });
        let (units, tables, name_changes) = parts;
        let numbers = |inner: bool| (0..units.len()).filter(|at| (units[*at].by != By::Itself) == inner).collect();
        let mut places = Places { own: numbers(false), inner: numbers(true) };
        places.inner.sort_by_key(|at| units[*at].offset);
        let (path, text, rows) = (migration.path, migration.text, OnceCell::new());
        Self {
            path,
            text,
            migration,
            context,
            units,
            tables,
            name_changes,
            listed,
            emptied,
            places,
            rows,
            may_block_instant,
            is_first,
            surroundings,
        }
    }

    /// The file's own statements, without those inside of them.
    pub(crate) fn top_level_units(&self) -> impl Iterator<Item = (usize, &Unit<'a>)> {
        self.places.own.iter().filter_map(|at| Some((*at, self.units.get(*at)?)))
    }

    /// The number of the statement that a byte of the file belongs to: the inner one, where one stands inside of another.
    pub(crate) fn unit_at(&self, offset: usize) -> Option<usize> {
        self.unit_among_at(&self.places.inner, offset).or_else(|| self.top_level_unit_at(offset))
    }

    /// The same, of the file's own statements.
    pub(crate) fn top_level_unit_at(&self, offset: usize) -> Option<usize> {
        self.unit_among_at(&self.places.own, offset)
    }

    /// The last of the file's own statements that begins before a byte of the file.
    pub(crate) fn top_level_unit_before(&self, offset: usize) -> Option<&Unit<'a>> {
        let after = self.places.own.partition_point(|at| self.units[*at].offset <= offset);
        self.units.get(*self.places.own.get(after.checked_sub(1)?)?)
    }

    fn unit_among_at(&self, numbers: &[usize], offset: usize) -> Option<usize> {
        let after = numbers.partition_point(|at| self.units[*at].offset <= offset);
        let at = *numbers.get(after.checked_sub(1)?)?;
        self.units[at].whole().contains(&offset).then_some(at)
    }

    /// The first statement inside of another one that begins after a byte of the file, and before another one.
    pub(crate) fn inner_between(&self, from: usize, to: usize) -> Option<usize> {
        let at = self.places.inner.partition_point(|at| self.units[*at].offset < from);
        self.places.inner.get(at).copied().filter(|at| self.units[*at].offset < to)
    }

    /// Whether the file created the table itself before this statement, so that it holds no rows but the file's own and
    /// no application knows it.
    pub(crate) fn is_new(&self, unit: &Unit<'_>, table: &ObjectName) -> bool {
        self.tables.is_new(table, unit.database.as_deref(), unit.moment)
    }

    /// Whether the table holds no rows but the file's own: the file has made it, or emptied it and not filled it since.
    pub fn is_empty(&self, unit: &Unit<'_>, table: &ObjectName) -> bool {
        let before = || unit.direction == Direction::Up && self.emptied.contains(&table.name.value.to_lowercase());
        self.row_changes(unit, table).next_back().map_or_else(before, |change| change.empties)
            || self.is_new(unit, table)
    }

    /// Whether all rows that the files put into the table are written out in them. A program may add others.
    pub(crate) fn has_only_literal_rows(&self, table: &ObjectName) -> bool {
        self.listed.contains(&table.name.value.to_lowercase())
    }

    /// Whether the table holds no more rows than the file writes out: it was empty, and got no others since.
    pub(crate) fn has_few_rows(&self, unit: &Unit<'_>, table: &ObjectName) -> bool {
        self.row_changes(unit, table).fold(false, |few, change| change.empties || few && !change.copies)
            && !self.units_before(unit).any(Unit::may_write_any_table)
    }

    /// What the file does to rows of the table before this statement, on its way.
    pub(crate) fn row_changes(
        &self,
        unit: &Unit<'_>,
        table: &ObjectName,
    ) -> impl DoubleEndedIterator<Item = &RowChange> {
        let all = self.row_changes_by_table().get(&table.name.value.to_lowercase()).map_or(&[][..], Vec::as_slice);
        let before = all.partition_point(|change| change.moment.statement < unit.moment.statement);
        let way = unit.direction;
        all[..before].iter().filter(move |change| change.moment.direction == way)
    }

    fn row_changes_by_table(&self) -> &HashMap<String, Vec<RowChange>> {
        self.rows.get_or_init(|| {
            let mut rows: HashMap<String, Vec<RowChange>> = HashMap::default();
            for unit in &self.units {
                let truncates = unit.ast.kind == Kind::TruncateTable;
                let tables = if truncates { unit.ast.objects.clone() } else { unit.written() };
                let empties = truncates || !tables.is_empty() && unit.deletes_all();
                let copies = unit.dml().is_some_and(|dml| dml.verb.inserts() && !unit.lists_rows(dml));
                for table in tables {
                    let changes = rows.entry(table.name.value.to_lowercase()).or_default();
                    changes.push(RowChange { moment: unit.moment, empties, copies, columns: unit.assigned_columns() });
                }
            }
            rows
        })
    }

    /// Whether a statement before this one does that to the name.
    pub(crate) fn done_before(&self, unit: &Unit<'_>, change: NameChange, name: &Ident) -> bool {
        self.name_changes.is_done_before(change, &name.value, unit.moment)
    }

    /// Whether a statement after this one does that to the name.
    pub(crate) fn done_after(&self, unit: &Unit<'_>, change: NameChange, name: &Ident) -> bool {
        self.name_changes.is_done_after(change, &name.value, unit.moment)
    }

    /// Whether a statement after this one makes a table or a view of that name.
    pub(crate) fn is_made_again(&self, unit: &Unit<'_>, table: &ObjectName) -> bool {
        [NameChange::MakesTable, NameChange::MakesView]
            .into_iter()
            .any(|change| self.done_after(unit, change, &table.name))
    }

    /// Whether a statement before this one does that to the column.
    pub(crate) fn column_done_before(
        &self,
        unit: &Unit<'_>,
        change: NameChange,
        table: &ObjectName,
        name: &str,
    ) -> bool {
        self.name_changes.is_done_before(change, &column_key(table, name), unit.moment)
    }

    /// Whether the migration has added the column without a value, and perhaps filled it since.
    pub(crate) fn began_empty(&self, unit: &Unit<'_>, table: &ObjectName, name: &Ident) -> bool {
        self.name_changes.began_empty(&column_key(table, &name.value), unit.moment)
    }

    /// The number of the statement before this one that has made the column.
    pub(crate) fn statement_adding_column(&self, unit: &Unit<'_>, table: &ObjectName, name: &Ident) -> Option<usize> {
        self.name_changes.last_before(NameChange::MakesColumn, &column_key(table, &name.value), unit.moment)
    }

    /// The number of the last statement before this one that changes rows of the table.
    pub(crate) fn last_written(&self, unit: &Unit<'_>, table: &ObjectName) -> Option<usize> {
        self.row_changes(unit, table).next_back().map(|change| change.moment.statement)
    }

    /// Whether a statement after this one does that to the column.
    pub(crate) fn column_done_after(
        &self,
        unit: &Unit<'_>,
        change: NameChange,
        table: &ObjectName,
        name: &str,
    ) -> bool {
        self.name_changes.is_done_after(change, &column_key(table, name), unit.moment)
    }

    /// ALTER TABLE statements of tables that hold rows already.
    pub fn alters(&self) -> impl Iterator<Item = (&Unit<'a>, &AlterTable)> {
        self.units.iter().filter(|unit| !unit.of_new_table).filter_map(|unit| Some((unit, unit.alter()?)))
    }

    /// The data that a statement destroys, without that of tables which the file has made itself, and where it says so.
    pub fn losses(&self, unit: &Unit<'_>) -> Vec<(Range<usize>, Loss)> {
        let (before, after) = (unit.before.as_deref(), unit.after.as_deref());
        let of_a_new_table = |loss: &Loss| {
            let names = |name: &&ObjectName| Some(&name.name.value) == loss.table.as_ref();
            unit.ast.objects.iter().find(names).is_some_and(|name| self.is_new(unit, name))
        };
        ddl::losses(&unit.ast, unit.sql, before, after, &unit.profile)
            .into_iter()
            .filter(|(_, loss)| !of_a_new_table(loss))
            .map(|(clause, loss)| (clause.map_or_else(|| unit.head(), |span| unit.range(span)), loss))
            .collect()
    }

    /// What a statement costs on a table that holds rows; `None` where the notion does not apply.
    pub fn cost<'u>(&self, unit: &'u Unit<'_>) -> Option<&'u StatementCost> {
        let cost = unit.cost.get_or_init(|| {
            let table = unit.ast.objects.first()?;
            let works = match &unit.ast.body {
                // LOCAL keeps it on this node.
                Body::Maintenance(maintenance) => unit.ast.kind == Kind::OptimizeTable && !maintenance.local,
                _ => matches!(unit.ast.kind, Kind::AlterTable | Kind::CreateIndex | Kind::DropIndex),
            };
            // What the server refuses it does not do.
            if !works || self.is_empty(unit, table) || !unit.refusals.is_empty() {
                return None;
            }
            cost(&unit.ast, unit.sql, unit.table_knowledge())
        });
        cost.as_ref()
    }

    /// Whether the statement's table is known to be so small that even rewriting all of it is no stall. One that says what has
    /// run has a row or a few.
    pub(crate) fn is_small(&self, unit: &Unit<'_>) -> bool {
        if unit.ast.objects.first().is_some_and(|table| names_a_version(&table.name.value)) {
            return true;
        }
        self.size(unit).is_some_and(|size| Wait::of(&Job::usual(Algorithm::Copy), Some(size)).is_none())
    }

    /// The size of the statement's table, where it is known.
    pub fn size(&self, unit: &Unit<'_>) -> Option<TableSize> {
        self.context.size(unit.ast.objects.first()?, unit.database.as_deref())
    }

    /// Whether the statement only drops a primary key, and a later one of the file makes another: that one says what both cost.
    pub(crate) fn makes_way_for_a_key(&self, unit: &Unit<'_>) -> bool {
        let Body::AlterTable(alter) = &unit.ast.body else { return false };
        alter.operations().all(drops_primary_key)
            // Where a unique key takes its place, this statement is the expensive one.
            && unit.after.as_ref().is_none_or(|table| table.clustered_key().is_none())
            && self.done_after(unit, NameChange::AddsPrimaryKey, &alter.table.name)
    }

    /// How long every write of the cluster waits for the statement; `None` where that is short, or nothing is known.
    pub fn wait(&self, unit: &Unit<'_>) -> Option<Wait> {
        if self.context.is_for_plan || self.is_small(unit) {
            return None;
        }
        let cost = self.cost(unit).filter(|cost| !cost.refused)?;
        Wait::of(&cost.job, self.size(unit))
    }

    /// A sentence about why writes wait for the statement, then how long, with a space before each. Empty where they do not wait.
    pub(crate) fn wait_text(&self, unit: &Unit<'_>, why: &str) -> String {
        self.wait(unit).map_or(String::new(), |wait| format!(" {why} {wait}"))
    }

    /// Which rows make the statement, or one clause of it, fail for that reason; `None` where none can.
    pub fn ask(&self, unit: &Unit<'_>, clause: Option<&Clause>, code: RowDefect) -> Option<DataQuery> {
        // NULLs are no duplicates, need no parent, and satisfy a condition on them alone.
        let table = unit.ast.objects.first()?;
        let null = |name: &Ident| self.holds_nulls(unit, table, name);
        let allows_all =
            |key: &KeyDef| key.key_type == KeyType::Index || key.parts.iter().any(|part| null(&part.column));
        let harmless = match clause.map(|clause| &clause.operation) {
            // In a primary key each NULL becomes 0.
            Some(operation) if adds_primary_key(operation) => false,
            Some(Operation::AddForeignKey(key)) => key.columns.iter().any(null),
            Some(Operation::AddCheck(check)) => {
                !check.expr.facts.columns.is_empty() && check.expr.facts.columns.iter().all(null)
            }
            _ => added_key(clause, &unit.ast.body).is_some_and(allows_all),
        };
        if harmless || self.is_empty(unit, table) {
            return None;
        }
        let mut question = failing_rows_query(code, &unit.ast, clause, unit.sql, unit.table_knowledge())?;
        let (columns, parent) = queried_columns_and_parent(clause, &unit.ast.body);
        let changed = self.last_write_to_columns(unit, table, &columns);
        let makes = |column: &Ident| self.column_done_before(unit, NameChange::MakesColumn, table, &column.value);
        // What a key of before held had other columns than those that the file makes.
        let old: Vec<&Ident> = columns.iter().copied().filter(|column| !makes(column)).collect();
        let since = self.last_write_to_columns(unit, table, &old).map_or(0, |statement| statement + 1);
        // Rows that lose their parent are no longer what the key of before allowed.
        let parents = parent.and_then(|parent| self.row_changes(unit, parent).next_back());
        let since = since.max(parents.map_or(0, |change| change.moment.statement + 1));
        if matches!(code, RowDefect::Duplicates | RowDefect::Orphans)
            && self.is_implied_by_earlier_key(unit, table, clause, since)
        {
            return None;
        }
        // The file makes what the question is about, or changes it.
        question.late = changed.is_some()
            || self.done_before(unit, NameChange::MakesTable, &table.name)
            || columns.iter().any(|column| makes(column))
            || parent.is_some_and(|parent| {
                self.last_write_to_columns(unit, parent, &[]).is_some() || self.is_new(unit, parent)
            });
        let grows = !old.is_empty() && old.len() < columns.len();
        let unchanged = since == 0 && grows && unit.before.is_none();
        question.widens = code == RowDefect::Duplicates && unchanged && replaces_primary_key(unit, clause, &old);
        Some(question)
    }

    /// The last statement before this one that writes other values into one of the columns, or into any where none is named.
    fn last_write_to_columns(&self, unit: &Unit<'_>, table: &ObjectName, columns: &[&Ident]) -> Option<usize> {
        let one_of = |changed: &Vec<String>| {
            columns.is_empty() || columns.iter().any(|column| changed.contains(&column.value.to_lowercase()))
        };
        let mut changes = self.row_changes(unit, table).rev();
        let last = changes.find(|change| !change.empties && change.columns.as_ref().is_none_or(one_of));
        last.map(|change| change.moment.statement)
    }

    /// Whether a key that was there at statement `since` or later allows no row that the new key would fail on. As a rule
    /// the file has just dropped it, to write it in another way.
    fn is_implied_by_earlier_key(
        &self,
        unit: &Unit<'_>,
        table: &ObjectName,
        clause: Option<&Clause>,
        since: usize,
    ) -> bool {
        let states = self.units[since..unit.moment.statement].iter().filter(|other| other.direction == unit.direction);
        let key = added_key(clause, &unit.ast.body);
        let (Some(now), Some(after)) = (&unit.before, &unit.after) else {
            return key.is_some_and(|key| self.was_unique(unit, table, key, since));
        };
        let held = |before: &Arc<Table>| match clause.map(|clause| &clause.operation) {
            Some(Operation::AddForeignKey(key)) => had_parents(before, after, key),
            _ => key.is_some_and(|key| forbids_duplicates(before, after, key)),
        };
        // Another table may have had the name.
        let renamed = self.done_before(unit, NameChange::MakesTable, &table.name);
        let same = |before: &&Arc<Table>| same_name(&before.name, &now.name) && before.database == now.database;
        held(now) || !renamed && states.filter_map(|other| other.before.as_ref()).filter(same).any(held)
    }

    /// The same of a unique key, where the table is not known but files before gave it keys.
    fn was_unique(&self, unit: &Unit<'_>, table: &ObjectName, key: &KeyDef, since: usize) -> bool {
        let states = &self.units[since..=unit.moment.statement];
        let is_its = |other: &Unit<'_>| {
            other.direction == unit.direction
                && other.ast.objects.first().is_some_and(|name| {
                    same_name(&name.name.value, &table.name.value)
                        && name.database_or(other.database.as_deref()) == table.database_or(unit.database.as_deref())
                })
        };
        let held = states.iter().enumerate().rev().find_map(|(at, other)| {
            let old = other.unique.iter().find(|old| old.forbids_duplicates(key))?;
            is_its(other).then_some((at, old))
        });
        // Values that were converted since may have become the same.
        held.is_some_and(|(at, old)| !states[at..].iter().any(|other| is_its(other) && old.is_converted_by(&other.ast)))
    }

    /// The statements before this one, on its way.
    pub(crate) fn units_before<'s>(&'s self, unit: &Unit<'_>) -> impl DoubleEndedIterator<Item = &'s Unit<'a>> {
        let way = unit.direction;
        self.units[..unit.moment.statement].iter().filter(move |other| other.direction == way)
    }

    /// Whether the file changes rows of the table.
    pub(crate) fn writes_rows(&self, table: &ObjectName) -> bool {
        self.row_changes_by_table()
            .get(&table.name.value.to_lowercase())
            .is_some_and(|changes| changes.iter().any(|change| !change.empties))
    }

    /// Whether the file itself added the column before this statement, and it holds nothing but NULL.
    pub(crate) fn holds_nulls(&self, unit: &Unit<'_>, table: &ObjectName, name: &Ident) -> bool {
        self.column_done_before(unit, NameChange::MakesNulls, table, &name.value)
            && !self.column_done_before(unit, NameChange::FillsNulls, table, &name.value)
            && !(self.writes_rows(table) && self.written_since(unit, table, name))
    }

    /// Whether the file changes rows of the table between the statement that adds the column and this one.
    fn written_since(&self, unit: &Unit<'_>, table: &ObjectName, name: &Ident) -> bool {
        let is_table = |other: &ObjectName| same_name(&other.name.value, &table.name.value);
        let adds = |other: &&Unit<'_>| {
            other.ast.objects.first().is_some_and(is_table)
                && other.operations().any(|operation| adds_column(operation, name))
        };
        self.units_before(unit).rev().take_while(|other| !adds(other)).any(|other| other.written().iter().any(is_table))
    }

    /// Whether the cost depends on a character set that no file names.
    pub(crate) fn depends_on_charset(&self, unit: &Unit<'_>) -> bool {
        self.column_by_charset(unit, &[1, 2, 3, 4]).is_some()
    }

    /// The column of which the character set decides, where no file names it, whether every row is rewritten: the column may get
    /// another one, and a VARCHAR that grows is rewritten where its length takes two bytes instead of one from then on. `widths`
    /// are the bytes that a character may take.
    pub(crate) fn column_by_charset<'u>(&self, unit: &'u Unit<'_>, widths: &[u64]) -> Option<&'u Column> {
        let (before, after) = (unit.before.as_ref()?, unit.after.as_ref()?);
        unit.operations().find_map(Operation::redefined_column)?;
        let gets_another = |old: &Column| {
            let mut redefined = unit.operations().filter_map(Operation::redefined_column);
            redefined.any(|(name, column)| same_name(&name.value, &old.name) && names_charset(column))
        };
        before.columns.iter().find(|old| {
            let length = |column: &Column| column.data_type.length.unwrap_or_default();
            let new = || after.column_by_id(old.id).map_or(0, length);
            let grows = |bytes: &u64| length(old) * bytes > 127 && length(old) * bytes <= 255 && new() * bytes > 255;
            let unknown = old.data_type.base.has_charset() && old.data_type.charset.is_none();
            unknown && (old.data_type.base == BaseType::VarChar && widths.iter().any(grows) || gets_another(old))
        })
    }

    /// The edit that puts cheaper statements into the place of one, where nothing can go wrong with it: the table is known, no
    /// comment is lost, a semicolon parts statements, and the framework takes several from one file.
    pub(crate) fn edit_to_cheaper(&self, unit: &Unit<'_>, cheaper: &Cheaper) -> Option<Edit> {
        let whole = unit.whole();
        let parted = self.migration.code.get(whole.end..)?.trim_start().starts_with(';');
        // A server takes such a file for one statement unless it was asked not to.
        let alone = self.migration.is_sent_whole() && self.places.own.len() == 1;
        let comments = sql::split(unit.sql, &unit.dialect).comments().next().is_some() || unit.sql.contains("/*");
        if !cheaper.known || self.depends_on_charset(unit) || !parted || alone || comments || unit.by != By::Itself {
            return None;
        }
        let before = self.text.get(..whole.start)?;
        let line = &before[before.rfind('\n').map_or(0, |at| at + 1)..];
        let indent: String = line.chars().take_while(|char| matches!(char, ' ' | '\t')).collect();
        let end = if self.text.contains("\r\n") { "\r\n" } else { "\n" };
        Some(Edit { range: whole, text: cheaper.statements.join(&format!(";{end}{indent}")) })
    }

    /// Every comment, as bytes of the file.
    pub fn comments(&self) -> impl Iterator<Item = Range<usize>> {
        self.migration.script().comments()
    }

    /// Every clause of [`ParsedFile::alters`].
    pub fn clauses(&self) -> impl Iterator<Item = (&Unit<'a>, &AlterTable, &Clause)> {
        self.alters().flat_map(|(unit, alter)| alter.clauses.iter().map(move |clause| (unit, alter, clause)))
    }
}

/// The columns that a question to the rows is about, and the table of their parents.
fn queried_columns_and_parent<'s>(
    clause: Option<&'s Clause>,
    body: &'s Body,
) -> (Vec<&'s Ident>, Option<&'s ObjectName>) {
    match clause.map(|clause| &clause.operation) {
        Some(Operation::AddForeignKey(key)) => (key.columns.iter().collect(), Some(&key.references.table)),
        Some(Operation::AddCheck(check)) => (check.expr.facts.columns.iter().collect(), None),
        Some(Operation::ModifyColumn { column, .. }) => (vec![&column.name], None),
        Some(Operation::ChangeColumn { old, .. }) => (vec![old], None),
        _ => (added_key(clause, body).into_iter().flat_map(|key| &key.parts).map(|part| &part.column).collect(), None),
    }
}

/// The key that a clause adds; without a clause, that of CREATE INDEX.
fn added_key<'s>(clause: Option<&'s Clause>, body: &'s Body) -> Option<&'s KeyDef> {
    match (clause.map(|clause| &clause.operation), body) {
        (Some(Operation::AddKey(key)), _) => Some(key),
        (None, Body::CreateIndex(create)) => Some(&create.key),
        _ => None,
    }
}

/// Whether the statement drops the primary key and makes another one, and leaves the columns as they are that the old one had.
fn replaces_primary_key(unit: &Unit<'_>, clause: Option<&Clause>, old: &[&Ident]) -> bool {
    let is_old = |name: &Ident| old.iter().any(|old| same_name(&old.value, &name.value));
    clause.is_some_and(|clause| adds_primary_key(&clause.operation))
        && unit.operations().any(drops_primary_key)
        && !unit.operations().filter_map(Operation::redefined_column).any(|(_, column)| is_old(&column.name))
}

/// Whether a foreign key of `before` asks for the same parents as a new one of `after`.
fn had_parents(before: &Table, after: &Table, new: &ForeignKeyDef) -> bool {
    let columns: Vec<_> = new.columns.iter().map(|name| after.column(&name.value).map(|column| column.id)).collect();
    let parents = &new.references.columns;
    before.foreign_keys.iter().any(|old| {
        same_name(&new.references.table.name.value, &old.parent_table)
            && old.columns.iter().map(|id| Some(*id)).eq(columns.iter().copied())
            && old.parent_columns.len() == parents.len()
            && old.parent_columns.iter().zip(parents).all(|(old, new)| same_name(old, &new.value))
    })
}

/// Follows the statements of a file through its tables.
fn follow<'a>(
    migration: &Migration<'_>,
    context: &Context,
    statements: Vec<(Statement, Executed<'a>)>,
    file_history: &mut FileHistory<'_>,
) -> (Vec<Unit<'a>>, NewTables, NameChanges) {
    let piece = &file_history.history.piece;
    let (mut tables, mut name_changes) = (
        NewTables::continuing_migration(&piece.tables),
        NameChanges::continuing_migration(&piece.nulls, &piece.filled),
    );
    let mut profile = Arc::new(context.profile());
    let mut units: Vec<Unit<'a>> = Vec::with_capacity(statements.len());
    for (ast, statement) in statements {
        let direction = migration.direction(statement.offset);
        let moment = Moment { statement: units.len(), direction };
        // What a framework puts in is not known here.
        let end = statement.offset + statement.text.len();
        let as_sent = migration.text.get(statement.offset..end) == Some(statement.text);
        let judged = as_sent && !statement.unfinished;
        let TableEffect { applied, trust, earlier, unique, never_named, first, hazard, meant_table } =
            file_history.follow(direction, &ast, &statement, &profile, judged);
        let of_new_table =
            ast.objects.first().is_some_and(|name| tables.is_new(name, statement.database.as_deref(), moment));
        tables.apply(&ast, statement.database.as_deref(), moment);
        name_changes.apply(&ast, moment);
        if let Body::Set(assignments) = &ast.body {
            let profile = Arc::make_mut(&mut profile);
            // What does not reach the other nodes decides nothing there.
            let counts = |name: &str| !matches!(name, "alter_algorithm" | "old_alter_table");
            let session = assignments.iter().filter(|assignment| assignment.scope == Scope::Session);
            for assignment in session.filter(|assignment| counts(&assignment.name)) {
                profile.set(&assignment.name, assignment.value.of(statement.text));
            }
        }
        let profile = match profile.with_statement_variables(&ast, statement.text) {
            Cow::Borrowed(_) => Arc::clone(&profile),
            Cow::Owned(own) => Arc::new(own),
        };
        units.push(Unit {
            offset: statement.offset,
            sql: statement.text,
            ast,
            dialect: statement.dialect,
            database: statement.database,
            direction,
            unfinished: statement.unfinished,
            by: statement.by,
            place: statement.place,
            before: applied.before.filter(|table| !table.incomplete),
            after: applied.after.filter(|table| !table.incomplete),
            earlier,
            unique,
            refusals: applied.problems,
            trust,
            never_named,
            hazard,
            meant_table,
            first,
            profile,
            of_new_table,
            cost: OnceCell::new(),
            tables: OnceCell::new(),
            tokens: OnceCell::new(),
            dml: OnceCell::new(),
            moment,
        });
        if let Some(unit) = units.last_mut().filter(|unit| unit.ast.kind == Kind::Dml && judged) {
            unit.before =
                unit.dml().and_then(|dml| file_history.table(direction, &dml.table, unit.database.as_deref()));
        }
        if let Some(unit) = units.last().filter(|_| direction == Direction::Up) {
            match unit.ast.kind.class() {
                Class::Dml => file_history.history.listed.follow(unit),
                _ => file_history.history.keyless.follow(unit),
            }
        }
    }
    file_history.history.piece.end(&name_changes, &units);
    (units, tables, name_changes)
}
