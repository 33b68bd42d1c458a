//! Several rebuilds of one table.
//!
//! Nothing is reported where the file changes rows of the table between the two, because the order then matters.

use foldhash::{HashMap, HashSet};

use super::foreign_key_on_existing_data::copies_for_the_check;
use crate::ddl::ast::{AlterTable, Body, Ident, Operation};
use crate::lint::clauses::adds_primary_key;
use crate::lint::{By, Group, Occurrence, ParsedFile, Rule, Severity, Sink, StatementCost, Unit};
use crate::migration::Direction;
use crate::reason_code::RowDefect;

pub(super) const RULE: Rule = Rule::new("join-alters", Group::Stall, Severity::Warning)
    .needs_context()
    .page(include_str!("../../../docs/rules/join-alters.md"))
    .check(check);

/// Rebuilds of one table, as long as nothing changes its rows between them.
struct Chain<'u, 'a> {
    units: Vec<&'u Unit<'a>>,
    /// One statement that does the work of all, where it is certain to.
    joined: Option<JoinedAlter>,
}

/// The text of several statements in one, and the columns and keys that it changes.
struct JoinedAlter {
    sql: String,
    names: HashSet<String>,
}

fn check(file: &ParsedFile<'_>, sink: &mut Sink) {
    let mut chains: Vec<Chain<'_, '_>> = Vec::new();
    // The chain that a table's next rebuild belongs to.
    let mut open: HashMap<(Direction, String), usize> = HashMap::default();
    for unit in &file.units {
        if !open.is_empty() {
            for table in unit.written() {
                open.remove(&(unit.direction, table.qualified(unit.database.as_deref())));
            }
        }
        let Body::AlterTable(alter) = &unit.ast.body else { continue };
        if !file.cost(unit).is_some_and(StatementCost::is_rebuild) {
            continue;
        }
        // One statement for several would still copy the table.
        if copies_for_the_check(unit, alter) {
            continue;
        }
        let place = (unit.direction, alter.table.qualified(unit.database.as_deref()));
        if let Some(chain) = open.get(&place).map(|at| &mut chains[*at]) {
            let joined = join_with_next(chain.units[0], chain.joined.as_ref(), unit, alter);
            // Where the tables are known, it is known as well whether one statement can do the work of both.
            if unit.before.is_none() || joined.is_some() {
                chain.units.push(unit);
                chain.joined = joined;
                continue;
            }
        }
        open.insert(place, chains.len());
        let joined = is_joinable(alter).then(|| JoinedAlter { sql: unit.sql.to_owned(), names: names(alter) });
        chains.push(Chain { units: vec![unit], joined });
    }
    for Chain { units, joined } in chains {
        let again = units[1..].iter().find_map(|unit| {
            // What may fail on its rows says the same of a primary key that is recreated.
            let reported =
                file.makes_way_for_a_key(unit) || file.makes_way_for_a_key(units[0]) && makes_key(file, unit);
            Some((unit, file.wait(unit).filter(|_| !reported)?))
        });
        let Some((unit, wait)) = again else { continue };
        let table = unit.quoted_table();
        let others = units.iter().filter(|other| other.moment != unit.moment);
        let worst = units.iter().filter_map(|unit| file.wait(unit)).max_by_key(|wait| wait.rank()).unwrap_or(wait);
        let message = format!(
            "{table} is rebuilt {} times, and each time every write of the cluster waits. {worst}",
            units.len()
        );
        sink.report(unit.head(), message)
            .stalls(worst)
            .also(others.map(|other| Occurrence {
                span: other.head(),
                subject: other.whole(),
                table: Some(table.clone()),
            }))
            .help("Write one ALTER TABLE with the clauses of all.")
            .instead(joined.map(|joined| format!("{};", joined.sql)));
    }
}

/// One statement that drops the table's primary key and does the work of another one, which makes the new key.
pub(super) fn with_key_dropped(file: &ParsedFile<'_>, unit: &Unit<'_>) -> Option<String> {
    let first = file.units_before(unit).next_back().filter(|first| file.makes_way_for_a_key(first))?;
    let (before, after) = (first.alter()?, unit.alter()?);
    let same = first.before.as_ref()?.name == unit.before.as_ref()?.name;
    let alone = JoinedAlter { sql: first.sql.to_owned(), names: names(before) };
    let joined = join_with_next(first, Some(&alone), unit, after).filter(|_| same && is_joinable(before))?;
    Some(format!("{};", joined.sql))
}

/// Whether the statement makes a primary key that rows may stand in the way of.
fn makes_key(file: &ParsedFile<'_>, unit: &Unit<'_>) -> bool {
    let Body::AlterTable(alter) = &unit.ast.body else { return false };
    let mut keys = alter.clauses.iter().filter(|clause| adds_primary_key(&clause.operation));
    keys.any(|clause| file.ask(unit, Some(clause), RowDefect::Duplicates).is_some())
}

fn is_joinable(alter: &AlterTable) -> bool {
    alter.algorithm.is_none()
        && alter.lock.is_none()
        && !alter.ignore
        && alter.append.is_some_and(|append| append.comma)
}

fn names(alter: &AlterTable) -> HashSet<String> {
    alter.operations().flat_map(changed).map(|name| name.value.to_lowercase()).collect()
}

/// One statement that does the work of those before it and of one more, where it is certain to.
fn join_with_next(
    first: &Unit<'_>,
    before: Option<&JoinedAlter>,
    second: &Unit<'_>,
    after: &AlterTable,
) -> Option<JoinedAlter> {
    use crate::ddl::model::Catalog;
    let (Some(before), Some(table), Some(end)) = (before, &first.before, &second.after) else { return None };
    // What stands within a procedure or a text may run under a condition of its own.
    if first.by != By::Itself || second.by != By::Itself {
        return None;
    }
    // The server changes a column or a key once in a statement.
    let names = names(after);
    if !is_joinable(after) || !before.names.is_disjoint(&names) {
        return None;
    }
    let clauses = second.sql.get(after.clauses.first()?.span.start as usize..)?;
    let sql = format!("{}, {clauses}", before.sql);
    let statement = crate::ddl::parse(&sql, first.dialect);
    let mut catalog = Catalog::of(std::sync::Arc::clone(table), first.profile.settings.clone());
    let applied = catalog.apply(&statement, &sql, table.database.as_deref());
    let same = applied.after.as_ref().is_some_and(|after| after.same_definition(end));
    let names = before.names.union(&names).cloned().collect();
    (same && applied.problems.is_empty()).then_some(JoinedAlter { sql, names })
}

/// The columns and keys that a clause changes.
fn changed(operation: &Operation) -> Vec<&Ident> {
    match operation {
        Operation::AddColumn { column, .. } | Operation::ModifyColumn { column, .. } => vec![&column.name],
        Operation::ChangeColumn { old, column, .. } => vec![old, &column.name],
        Operation::RenameColumn { from, to, .. } | Operation::RenameKey { from, to, .. } => vec![from, to],
        Operation::DropColumn { name, .. }
        | Operation::DropKey { name, .. }
        | Operation::DropForeignKey { name, .. }
        | Operation::DropConstraint { name, .. } => vec![name],
        Operation::AddKey(key) => key.written_name().into_iter().collect(),
        Operation::AddForeignKey(key) => key.written_name().into_iter().collect(),
        _ => Vec::new(),
    }
}

#[cfg(test)]
mod tests {
    use crate::lint::testing::found;

    fn rules(schema: &str, sql: &str) -> Vec<&'static str> {
        found(schema, sql).iter().map(|finding| finding.rule).collect()
    }

    #[test]
    fn a_second_rebuild_is_joined_with_the_first_where_that_is_possible() {
        let table = "CREATE TABLE t (id INT PRIMARY KEY, a INT, b INT)";
        let two = "ALTER TABLE t MODIFY a BIGINT;\nALTER TABLE t MODIFY b BIGINT;";
        assert_eq!(rules(table, two), ["join-alters"]);
        assert!(found(table, two)[0].message.ends_with("The same in line 1."));
        let instead = found(table, two)[0].instead.clone();
        assert_eq!(instead.as_deref(), Some("ALTER TABLE t MODIFY a BIGINT, MODIFY b BIGINT;"));
        let four = format!("{two}\nALTER TABLE t ADD COLUMN c INT AS (id + 1) STORED;");
        let all = found(table, &four);
        assert_eq!((all.len(), all[0].also.len()), (1, 2), "one statement to copy");
        assert!(all[0].instead.as_ref().unwrap().ends_with("MODIFY b BIGINT, ADD COLUMN c INT AS (id + 1) STORED;"));
        let same_column = "ALTER TABLE t MODIFY a BIGINT;\nALTER TABLE t MODIFY a VARCHAR(20);";
        assert_eq!(rules(table, same_column), ["cluster-stall"], "both lines in one finding");
        let key = "ALTER TABLE t DROP PRIMARY KEY;\nALTER TABLE t ADD PRIMARY KEY (a);";
        assert_eq!(rules(table, key), ["unique-on-existing-data"]);
        let instead = found(table, key)[0].instead.clone();
        assert_eq!(instead.as_deref(), Some("ALTER TABLE t DROP PRIMARY KEY, ADD PRIMARY KEY (a);"));
        let keys = "ALTER TABLE t ADD c INT REFERENCES p (id);\nALTER TABLE t ADD d INT REFERENCES p (id);";
        let parent = format!("{table}; CREATE TABLE p (id INT PRIMARY KEY)");
        assert_eq!(rules(&parent, keys), ["foreign-key-on-existing-data"], "without the check nothing is copied");
        let with_rows =
            "ALTER TABLE t MODIFY a BIGINT;\nUPDATE t SET b = 1 WHERE id = 1;\nALTER TABLE t MODIFY b BIGINT;";
        assert!(!rules(table, with_rows).contains(&"join-alters"));
    }

    #[test]
    fn a_unique_key_that_takes_the_place_of_the_primary_key_costs_a_rebuild() {
        let table = "CREATE TABLE t (id INT PRIMARY KEY, a INT NOT NULL UNIQUE)";
        let found = found(table, "ALTER TABLE t DROP PRIMARY KEY;\nALTER TABLE t ADD PRIMARY KEY (a);");
        assert!(found.iter().any(|finding| finding.span.start < 30 && finding.message.contains("waits")), "{found:#?}");
    }
}
