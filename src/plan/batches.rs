//! Which passes are sent as a batch: one after the other, with one journal entry and one comparison of the nodes for all.
//!
//! Its TOI statements create tables, change tables that are new or tiny, or change only the metadata of busy ones. Each leaves a
//! definition that its table has not had before. Its row changes are small, and each keeps its own transaction and progress mark. So
//! after a kill the definitions and the marks show how many passes have run.
//!
//! A statement joins a batch if it creates a table, or adds to or drops a key of one that the same run has created. In a plan of
//! 25 or more changes, existing tables join in if they have at most 100 rows and no foreign key refers to them. Instant changes
//! of busy tables form batches of their own, whatever their size. A run with a window or a hold batches only row changes
//! that delete nothing. A plan with watches batches only row changes too, between the statements at which a watch has work.
//!
//! A batch has one journal entry, and one round trip for each statement. Once a second the run checks that the tables have at
//! most 100 rows, and that no lock is in the way. A statement's row checks run just before it. If a check or a statement fails,
//! the rest go one by one.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::facts::{TableFacts, TableName};
use super::new_tables::{TINY_ROWS, only_creates_or_adds};
use super::{Method, Plan, PlannedStatement};
use crate::ddl::ast::{Body, Kind, Operation, Statement};
use crate::ddl::{Algorithm, parse};
use crate::reason_code::ReasonCode;
use crate::verify::Definition;

/// How long the checks that a batch shares hold: that its tables are tiny, unlocked and equal, and that no SQL thread runs.
pub(crate) const BATCH_CHECK_INTERVAL: Duration = Duration::from_millis(900);
/// The most passes in a batch.
const MAX_PASSES: usize = 100;
/// The fewest passes of a plan whose batches take in tables that exist already. A shorter plan would save little. It keeps a journal
/// entry for each statement, with which a killed run can resume even after somebody else has changed such a table.
const MIN_PASSES_OF_LONG_PLAN: usize = 25;

/// Notes the definition of each tiny or `busy` table at the first schema change that names it, so that a batch can begin there.
pub(crate) fn note_batch_starts(
    plan: &mut Plan,
    sizes: &BTreeMap<TableName, TableFacts>,
    definitions: &BTreeMap<TableName, String>,
    busy: &BTreeSet<TableName>,
) {
    let is_long = plan.passes.len() >= MIN_PASSES_OF_LONG_PLAN;
    // DDL on a parent also locks its children, which may be large and busy.
    let is_tiny = |facts: &TableFacts| facts.rows.is_some_and(|rows| rows <= TINY_ROWS) && facts.referred_by.is_empty();
    let mut unchanged = BTreeMap::from_iter(definitions);
    for statement in plan.statements.iter_mut().filter(|statement| statement.rows().is_none()) {
        let effect = &statement.effect;
        if let ([table], Kind::AlterTable | Kind::CreateIndex) = (&effect.tables[..], effect.kind)
            && let Some(&sql) = unchanged.get(table)
        {
            let fingerprint = || Definition::Known { context: Vec::new(), sql: sql.clone() }.fingerprint();
            if busy.contains(table) {
                statement.rehearsal.finds_busy = fingerprint();
            } else if is_long && sizes.get(table).is_some_and(is_tiny) {
                statement.rehearsal.finds_tiny = fingerprint();
            }
        }
        for table in effect.tables.iter().chain(&effect.names) {
            unchanged.remove(table);
        }
    }
}

/// For each pass, the number of passes in the batch that begins there, or 0.
pub(crate) fn batch_lengths(plan: &Plan) -> Vec<usize> {
    let mut lengths = vec![0; plan.passes.len()];
    let (watch_steps, mut follows_query) = (passes_with_watch_steps(plan), false);
    let by_first_statement = |method: Method| -> BTreeMap<usize, usize> {
        let passes = plan.passes.iter().enumerate().filter(|(_, pass)| pass.method == method);
        passes.filter_map(|(number, pass)| Some((*pass.statements.first()?, number))).collect()
    };
    let (pass_of, row_pass_of) = (by_first_statement(Method::Toi), by_first_statement(Method::Rows));
    let (mut known_tables, mut definitions, mut first) = (BTreeSet::new(), BTreeSet::new(), None);
    let (busy, mut was_busy) = (busy_tables(plan), false);
    for statement in &plan.statements {
        // Only a row change runs the queries before it within a batch.
        follows_query |= statement.source.steps.iter().any(|step| !step.constant);
        if statement.touches_cluster() && std::mem::take(&mut follows_query) && statement.rows().is_none() {
            first = None;
        }
        known_tables.extend(fingerprint_before(statement).map(|(table, _)| table));
        definitions.extend(fingerprint_before(statement));
        // A batch on busy tables does not check that the others are still tiny, so the two kinds do not mix.
        let mut locked = statement.effect.tables.iter().chain(&statement.effect.parents);
        let is_busy = statement.rows().is_none() && locked.any(|table| busy.contains(table));
        if std::mem::replace(&mut was_busy, is_busy) != is_busy {
            first = None;
        }
        let change = harmless_change(statement, plan, &known_tables, is_busy);
        let mut join = |first: Option<usize>, pass: usize| {
            let begun = first.filter(|first| lengths[*first] < MAX_PASSES).unwrap_or(pass);
            lengths[begun] += 1;
            begun
        };
        match (pass_of.get(&statement.index), change) {
            (Some(&pass), Some((table, definition))) if watch_steps.is_empty() => {
                known_tables.insert(table);
                first = definitions.insert((table, definition)).then(|| join(first, pass));
            }
            _ if statement.method() == Method::Rows => {
                if let Some(&pass) = row_pass_of.get(&statement.index) {
                    let is_small = plan.statements_of(pass).into_iter().all(is_small_row_change);
                    first = (is_small && !watch_steps.contains(&pass)).then(|| join(first, pass));
                }
            }
            _ if statement.touches_cluster() => {
                first = None;
                // A later batch can begin from the definition that TOI has left.
                let is_known = |table: &TableName| {
                    pass_of.contains_key(&statement.index)
                        && fingerprints_after(statement).any(|(known, _)| known == table)
                };
                known_tables.retain(|table| !statement.effect.tables.contains(table) || is_known(table));
                definitions.extend(fingerprints_after(statement));
            }
            _ => {}
        }
    }
    // After a batch has ended early, the next of its row changes begins another.
    let mut end = 0;
    for (number, length) in lengths.iter_mut().enumerate() {
        end = end.max(number + *length);
        *length = if plan.passes[number].method == Method::Rows { end - number } else { *length };
    }
    lengths.into_iter().map(|length| if length > 1 { length } else { 0 }).collect()
}

/// The passes at which a watch begins, replays or ends. A batch has no step between its statements for that.
fn passes_with_watch_steps(plan: &Plan) -> BTreeSet<usize> {
    let mut statements = Vec::new();
    for statement in &plan.statements {
        for watch in &statement.watches {
            statements.extend([watch.from, statement.index].iter().chain(&watch.replays_before));
        }
    }
    let pass_from = |index: usize| plan.passes.partition_point(|pass| pass.statements.last() < Some(&index));
    statements.into_iter().map(pass_from).collect()
}

/// Whether a row change is planned as one transaction that needs no other step.
fn is_small_row_change(statement: &PlannedStatement) -> bool {
    statement.rows().is_some_and(|it| !it.large && !it.archives && it.routine.is_none() && it.uncopied.is_none())
        && !statement.is_decided_by(ReasonCode::InChunks)
        && statement.ends_kept.is_empty()
        && !statement.execute.is_empty()
}

fn busy_tables(plan: &Plan) -> BTreeSet<&TableName> {
    plan.statements.iter().filter(|it| it.rehearsal.finds_busy.is_some()).flat_map(|it| &it.effect.tables).collect()
}

/// The table and the rehearsed definition of a statement that creates a table or changes one of the `known_tables`, is brief, and
/// needs no other step.
fn harmless_change<'p>(
    statement: &'p PlannedStatement,
    plan: &Plan,
    known_tables: &BTreeSet<&TableName>,
    is_busy: bool,
) -> Option<(&'p TableName, &'p str)> {
    let ([left], [table]) = (&statement.rehearsal.leaves[..], &statement.effect.tables[..]) else { return None };
    let is_known = statement.effect.kind == Kind::CreateTable || known_tables.contains(table);
    let has_tiny_parents =
        statement.effect.parents.iter().all(|parent| parent == table || known_tables.contains(parent));
    let is_instant = statement.algorithm == Some(Algorithm::Instant) || statement.effect.kind == Kind::CreateTable;
    let is_brief = if is_busy { is_instant } else { has_tiny_parents };
    if !is_known || !is_brief || !statement.ends_kept.is_empty() || statement.execute.is_empty() {
        return None;
    }
    let tree = parse(&statement.source.sql, plan.dialect());
    (only_creates_or_adds(&tree) || only_drops_keys(&tree)).then_some((table, &left.definition))
}

fn only_drops_keys(tree: &Statement) -> bool {
    let drops_key = |it: &Operation| matches!(it, Operation::DropKey { .. } | Operation::DropForeignKey { .. });
    tree.kind == Kind::DropIndex || matches!(&tree.body, Body::AlterTable(alter) if alter.operations().all(drops_key))
}

/// The statements of one batch.
pub(crate) struct Batch<'p> {
    /// Its statements in TOI.
    pub(crate) statements: Vec<&'p PlannedStatement>,
    /// Its row changes.
    pub(crate) rows: Vec<&'p PlannedStatement>,
    /// The fingerprints of those of its tables that exist before its first statement.
    pub(crate) before: BTreeMap<&'p TableName, &'p str>,
    /// Its statements change only the metadata of busy tables, or give them a child.
    pub(crate) is_on_busy_tables: bool,
}

impl<'p> Batch<'p> {
    pub(crate) fn of(plan: &'p Plan, first_pass: usize, length: usize) -> Self {
        let all = (first_pass..first_pass + length).flat_map(|pass| plan.statements_of(pass));
        let (rows, statements): (Vec<_>, Vec<_>) = all.partition(|statement| statement.rows().is_some());
        let first = statements.first().map_or(0, |statement| statement.index);
        let mut before: BTreeMap<_, _> =
            plan.statements.iter().take_while(|it| it.index < first).flat_map(fingerprints_after).collect();
        before.retain(|table, _| {
            let first_use = statements.iter().find(|statement| statement.effect.tables.contains(table));
            first_use.is_some_and(|statement| statement.effect.kind != Kind::CreateTable)
        });
        before.extend(statements.iter().filter_map(|statement| fingerprint_before(statement)));
        let busy = busy_tables(plan);
        let is_on_busy_tables = statements
            .iter()
            .flat_map(|it| it.effect.tables.iter().chain(&it.effect.parents))
            .any(|it| busy.contains(it));
        Self { statements, rows, before, is_on_busy_tables }
    }

    /// How many of its statements in TOI have run, if the tables have these fingerprints. `None` if no number explains them.
    pub(crate) fn statements_run(&self, fingerprint: impl Fn(&TableName) -> Option<String>) -> Option<usize> {
        let tables = self.statements.iter().flat_map(|statement| &statement.effect.tables);
        let present: BTreeMap<_, _> = tables.filter_map(|table| Some((table, fingerprint(table)?))).collect();
        (0..=self.statements.len()).find(|count| {
            let mut expected = self.before.clone();
            expected.extend(self.statements[..*count].iter().flat_map(|statement| fingerprints_after(statement)));
            expected.into_iter().eq(present.iter().map(|(table, fingerprint)| (*table, fingerprint.as_str())))
        })
    }
}

/// The tiny or busy table that a statement is the first to change, with its fingerprint before the run.
fn fingerprint_before(statement: &PlannedStatement) -> Option<(&TableName, &str)> {
    let rehearsal = &statement.rehearsal;
    statement.effect.tables.first().zip(rehearsal.finds_tiny.as_deref().or(rehearsal.finds_busy.as_deref()))
}

fn fingerprints_after(statement: &PlannedStatement) -> impl Iterator<Item = (&TableName, &str)> {
    statement.rehearsal.leaves.iter().map(|left| (&left.table, left.definition.as_str()))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::plan::Policy;

    /// Each statement is its SQL, its table, and the fingerprint that it leaves.
    fn plan(statements: &[(&str, &str, &str)]) -> Plan {
        let statement = |(index, (sql, table, definition)): (usize, &(&str, &str, &str))| {
            let (tree, table) =
                (parse(sql, crate::sql::Dialect::new("10.11.19".parse().unwrap())), TableName::new("d", *table));
            let parents = sql.split_once("REFERENCES ").map(|(_, parent)| TableName::new("d", &parent[..1]));
            json!({
                "index": index, "file": "-e", "line": 1, "sql": sql, "kind": tree.kind, "object": null, "tables": [table],
                "parents": Vec::from_iter(parents), "operations": [], "algorithm": null, "lock": null, "method": "TOI",
                "rsu": { "verdict": "safe", "old_to_new": "ok", "new_to_old": "ok", "conditions": [] }, "reasons": [],
                "execute": sql, "estimate": {}, "leaves": [{ "table": table, "definition": definition }],
            })
        };
        let passes = (1..=statements.len()).map(|index| json!({ "method": "TOI", "statements": [index] }));
        serde_json::from_value(json!({
            "v": 1, "server_version": "10.11.19", "policy": Policy::default(), "passes": Vec::from_iter(passes),
            "statements": Vec::from_iter((1..).zip(statements).map(statement)),
        }))
        .unwrap()
    }

    const CREATE: (&str, &str, &str) = ("CREATE TABLE n (id INT PRIMARY KEY, a INT)", "n", "n1");
    const ADD: (&str, &str, &str) = ("ALTER TABLE n ADD b INT", "n", "n2");
    const OTHER: (&str, &str, &str) = ("CREATE TABLE m (id INT PRIMARY KEY)", "m", "m1");

    #[test]
    fn only_harmless_changes_of_new_tables_share_a_batch() {
        for (third, lengths) in [
            (("ALTER TABLE n DROP KEY k", "n", "n3"), [4, 0, 0, 0]),
            (("CREATE INDEX i ON n (a)", "n", "n3"), [4, 0, 0, 0]),
            (("CREATE TABLE c (id INT PRIMARY KEY REFERENCES n (id))", "c", "c1"), [4, 0, 0, 0]),
            (("CREATE TABLE c (id INT PRIMARY KEY REFERENCES o (id))", "c", "c1"), [2, 0, 0, 0]),
            (("CREATE TABLE c AS SELECT * FROM o", "c", "c1"), [2, 0, 0, 0]),
            (("CREATE TABLE IF NOT EXISTS o (id INT)", "o", "o1"), [2, 0, 0, 0]),
            (("ALTER TABLE o ADD b INT", "o", "o2"), [2, 0, 0, 0]),
            (("ALTER TABLE n DROP a", "n", "n3"), [2, 0, 0, 0]),
            // The definition would not show whether this has run.
            (("ALTER TABLE n MODIFY a INT", "n", "n2"), [2, 0, 0, 0]),
        ] {
            assert_eq!(batch_lengths(&plan(&[CREATE, ADD, third, OTHER])), lengths, "{}", third.0);
        }
    }

    #[test]
    fn a_new_table_joins_again_after_a_statement_that_went_alone() {
        let alone = |leaves| ("ALTER TABLE n DROP a", "n", leaves);
        assert_eq!(batch_lengths(&plan(&[CREATE, alone("n0"), ADD, OTHER])), [0, 0, 2, 0]);
        assert_eq!(batch_lengths(&plan(&[CREATE, alone("n2"), ADD, OTHER])), [0; 4]);
    }

    #[test]
    fn a_tiny_table_joins_a_batch_unless_its_definition_stays() {
        let mut plan = plan(&[OTHER, ADD]);
        plan.statements[1].rehearsal.finds_tiny = Some("n1".to_owned());
        assert_eq!(batch_lengths(&plan), [2, 0]);
        assert_eq!(Batch::of(&plan, 0, 2).statements_run(|table| Some(format!("{}1", table.table))), Some(1));
        plan.statements[1].rehearsal.finds_tiny = Some("n2".to_owned());
        assert_eq!(batch_lengths(&plan), [0, 0]);
    }

    #[test]
    fn only_instant_changes_of_a_busy_table_share_a_batch() {
        let mut plan = plan(&[ADD, ("ALTER TABLE n ADD c INT", "n", "n3"), ("CREATE INDEX i ON n (a)", "n", "n4")]);
        plan.statements[0].rehearsal.finds_busy = Some("n1".to_owned());
        plan.statements[..2].iter_mut().for_each(|statement| statement.algorithm = Some(Algorithm::Instant));
        assert_eq!(batch_lengths(&plan), [2, 0, 0]);
    }

    #[test]
    fn the_definitions_show_how_many_statements_have_run() {
        let plan = plan(&[CREATE, ADD, OTHER]);
        let run = |n: Option<&str>, m: Option<&str>| {
            Batch::of(&plan, 1, 2).statements_run(|table| if table.table == "n" { n } else { m }.map(str::to_owned))
        };
        assert_eq!([run(Some("n1"), None), run(Some("n2"), None), run(Some("n2"), Some("m1"))], [0, 1, 2].map(Some));
        assert_eq!([run(None, None), run(Some("n1"), Some("m1")), run(Some("other"), None)], [None; 3]);
    }

    #[test]
    fn a_long_plan_notes_a_tiny_table_at_its_first_change() {
        let table = TableName::new("d", "n");
        for (passes, rows, noted) in [
            (MIN_PASSES_OF_LONG_PLAN, Some(TINY_ROWS), &[1][..]),
            (MIN_PASSES_OF_LONG_PLAN, Some(TINY_ROWS + 1), &[]),
            (MIN_PASSES_OF_LONG_PLAN, None, &[]),
            (MIN_PASSES_OF_LONG_PLAN - 1, Some(0), &[]),
        ] {
            let mut plan = plan(&vec![ADD; passes]);
            let sizes = [(table.clone(), TableFacts { rows, ..TableFacts::default() })].into();
            note_batch_starts(&mut plan, &sizes, &[(table.clone(), CREATE.0.to_owned())].into(), &BTreeSet::new());
            let found = plan.statements.iter().filter(|statement| statement.rehearsal.finds_tiny.is_some());
            assert_eq!(Vec::from_iter(found.map(|statement| statement.index)), noted, "{passes} passes, {rows:?} rows");
        }
    }
}
