//! Histories are played on a model of a database, and each verdict is held against what has really happened.

use proptest::prelude::*;

use super::*;
use crate::plan::files::footprint::{definition_marks, hash_mark};

#[derive(Clone, Debug, Default)]
struct Table {
    id: u64,
    columns: BTreeSet<u64>,
    /// What the sampled rows add up to; 0 without rows.
    sum: u64,
}

#[derive(Clone, Copy, Debug)]
enum Step {
    Create(u8),
    Drop(u8),
    AddColumn(u8),
    DropColumn(u8),
    /// A row change that the sample shows.
    Convert(u8),
    /// A row change beyond the sample.
    ConvertNewest(u8),
}

#[derive(Clone, Default)]
struct Database {
    tables: BTreeMap<u8, Table>,
    counter: u64,
    runs: Vec<(Vec<TableFootprint>, u64)>,
}

fn name(table: u8) -> TableName {
    TableName::new("d", format!("t{table}"))
}

impl Database {
    fn next(&mut self) -> u64 {
        self.counter += 1;
        self.counter
    }

    fn marks(&self, table: u8, with_rows: bool) -> TableMarks {
        let Some(Table { id, columns, sum }) = self.tables.get(&table) else { return TableMarks::default() };
        let lines = String::from_iter(columns.iter().map(|name| format!("  `c{name}` int(11),\n")));
        let definition = definition_marks(&format!("CREATE TABLE `t` (\n{lines}) ENGINE=InnoDB"));
        let rows = with_rows.then(|| Marks::from([("a".to_owned(), hash_mark(&sum.to_string()))]));
        TableMarks { id: Some(*id), definition, rows }
    }

    /// Runs the steps that fit the tables, as one run.
    fn run(&mut self, steps: &[Step]) {
        let before = self.clone();
        let mut touched: BTreeMap<u8, bool> = BTreeMap::new();
        for step in steps {
            let fresh = self.next();
            let (Step::Create(at) | Step::Drop(at) | Step::AddColumn(at) | Step::DropColumn(at)) = *step else {
                let (Step::Convert(at) | Step::ConvertNewest(at)) = *step else { continue };
                let Some(table) = self.tables.get_mut(&at) else { continue };
                table.sum = if matches!(step, Step::Convert(_)) { fresh } else { table.sum };
                touched.insert(at, true);
                continue;
            };
            match (step, self.tables.get_mut(&at)) {
                (Step::Create(_), None) => {
                    drop(self.tables.insert(at, Table { id: fresh, columns: [fresh].into(), sum: fresh }))
                }
                (Step::Drop(_), Some(_)) => drop(self.tables.remove(&at)),
                (Step::AddColumn(_), Some(table)) => drop(table.columns.insert(fresh)),
                (Step::DropColumn(_), Some(table)) if table.columns.len() > 1 => drop(table.columns.pop_last()),
                _ => continue,
            }
            touched.entry(at).or_default();
        }
        let footprint = |(at, changes_rows): (u8, bool)| {
            let (before, after) = (before.marks(at, changes_rows), self.marks(at, changes_rows));
            TableFootprint { table: name(at), tenant: None, changes_rows, before, after }
        };
        self.runs.push((touched.into_iter().map(footprint).collect(), self.counter));
    }

    fn rebuild(&mut self, at: u8) {
        let id = self.next();
        self.tables.entry(at).and_modify(|table| table.id = id);
    }

    fn truncate(&mut self, at: u8) {
        self.rebuild(at);
        self.tables.entry(at).and_modify(|table| table.sum = 0);
    }

    fn restore(&mut self, dump: &Self, drops_database: bool) {
        self.tables.retain(|_, _| !drops_database);
        for (at, table) in &dump.tables {
            self.tables.insert(*at, table.clone());
            self.rebuild(*at);
        }
    }

    fn verdict(&self) -> Verdict {
        let highest = self.runs.last().unwrap().1;
        let state = |at: u8| match self.tables.get(&at) {
            Some(table) if table.id <= highest => {
                Today::Kept { since: self.runs.iter().position(|run| run.1 >= table.id).unwrap() + 1 }
            }
            _ => Today::Replaced(self.marks(at, true)),
        };
        let runs = Vec::from_iter(self.runs.iter().map(|(tables, _)| Vec::from_iter(tables)));
        judge(&runs, &(0..4).map(|at| (name(at), state(at))).collect())
    }

    /// Whether a run from this point on has left something that is gone in this restored database.
    fn lacks_work_of(&self, whole: &Self, dump: &Self, point: usize) -> bool {
        let columns =
            |all: &Self| Vec::from_iter(dump.tables.keys().map(|at| all.tables.get(at).map(|it| it.columns.clone())));
        let in_dump = |table: &TableName| dump.tables.keys().any(|at| name(*at) == *table);
        let mut later = self.runs[point..].iter().flat_map(|(tables, _)| tables);
        columns(self) != columns(whole) || later.any(|it| it.changes_rows && in_dump(&it.table))
    }
}

fn with_tables(runs: &[&[Step]]) -> Database {
    let mut database = Database::default();
    database.run(&[Step::Create(0), Step::Create(1)]);
    runs.iter().for_each(|steps| database.run(steps));
    database
}

#[test]
fn a_clean_up_hides_no_restore() {
    let mut database = with_tables(&[&[Step::Create(2), Step::Convert(0)], &[Step::Drop(2)]]);
    database.restore(&with_tables(&[]), true);
    assert_eq!(database.verdict(), Verdict::Undone { point: 1, table: name(0) });
}

#[test]
fn a_new_table_hides_no_restore() {
    for later in
        [&[&[Step::Create(2), Step::ConvertNewest(0)][..]][..], &[&[Step::Create(2)], &[Step::ConvertNewest(0)]]]
    {
        let mut database = with_tables(later);
        database.restore(&with_tables(&[]), false);
        let doubt = Doubt { points: vec![1], sign: Sign::Silent, table: name(0), intact: None };
        assert_eq!(database.verdict(), Verdict::Unclear(doubt));
    }
}

#[test]
fn one_restored_table_is_noticed_behind_later_runs() {
    let mut database = with_tables(&[&[Step::Convert(0)], &[Step::Convert(1)]]);
    let mut dump = with_tables(&[]);
    dump.tables.remove(&1);
    database.restore(&dump, false);
    let doubt = Doubt { points: vec![1], sign: Sign::Earlier, table: name(0), intact: Some(name(1)) };
    assert_eq!(database.verdict(), Verdict::Unclear(doubt));
}

#[test]
fn one_table_with_its_old_values_proves_no_restore() {
    let mut database = with_tables(&[&[Step::Convert(0), Step::Convert(1)]]);
    database.restore(&with_tables(&[]), false);
    database.tables.entry(1).and_modify(|table| table.sum = 999);
    assert!(matches!(database.verdict(), Verdict::Unclear(_)));
}

fn histories() -> impl Strategy<Value = Vec<Vec<Step>>> {
    let kinds = [Step::Create, Step::Drop, Step::AddColumn, Step::DropColumn, Step::Convert, Step::ConvertNewest];
    // The first two tables stay, so that each dump has a table.
    let step = (0..kinds.len(), 0..4_u8).prop_map(move |(kind, at)| kinds[kind](if kind == 1 { at | 2 } else { at }));
    prop::collection::vec(prop::collection::vec(step, 1..4), 1..7)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2_000, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn no_restore_goes_unnoticed_or_is_misplaced(history in histories(), place: prop::sample::Index, drops_database: bool) {
        let runs = Vec::from_iter(history.iter().map(Vec::as_slice));
        let taken = place.index(runs.len() + 1);
        let (dump, whole) = (with_tables(&runs[..taken]), with_tables(&runs));
        let mut database = whole.clone();
        database.restore(&dump, drops_database);
        let has_row_change = |runs: &[(Vec<TableFootprint>, u64)]| runs.iter().flat_map(|it| &it.0).any(|it| it.changes_rows);
        match database.verdict() {
            Verdict::Applied => prop_assert!(!database.lacks_work_of(&whole, &dump, taken + 1)),
            Verdict::Undone { point, .. } => {
                // No row change runs twice, and none is passed over.
                let between = &database.runs[point.min(taken + 1)..point.max(taken + 1)];
                let survives = |it: &TableFootprint| !dump.tables.keys().any(|at| name(*at) == it.table);
                prop_assert!(!has_row_change(between) || between.iter().flat_map(|it| &it.0).all(|it| !it.changes_rows || survives(it)));
                prop_assert!(taken < runs.len());
            }
            Verdict::Unclear(_) => {}
        }
    }

    #[test]
    fn rebuilds_and_truncations_are_never_taken_for_a_restore(history in histories(), work in prop::array::uniform4(0..3_u8)) {
        let mut database = with_tables(&Vec::from_iter(history.iter().map(Vec::as_slice)));
        for (at, work) in (0..).zip(work) {
            match work {
                1 => database.rebuild(at),
                2 => database.truncate(at),
                _ => {}
            }
        }
        let verdict = database.verdict();
        prop_assert!(!matches!(verdict, Verdict::Undone { .. }), "{verdict:?}");
        // A table that was there all along, and is untouched, clears the others.
        prop_assert!(verdict == Verdict::Applied || work[0] != 0 && work[1] != 0, "{verdict:?}");
    }
}
