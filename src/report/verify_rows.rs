//! `schema verify --rows` for people and for programs.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use serde_json::{Map, Value, json};

use super::style::count;
use super::{Style, one_line};
use crate::text::thousands;
use crate::verify::Repair;
use crate::verify::rows::{Position, RowComparison, RowDifference, RowVerdict, SESSION_SETUP_SQL, TableRows};

/// How many rows of a table a person is shown without `-v`.
const MAX_SHOWN_ROWS: usize = 20;

const NEEDS_VALUES: &str = "Add --values to get the statement for this row.";

fn rows(number: u64) -> String {
    format!("{} row{}", thousands(number), if number == 1 { "" } else { "s" })
}

/// How far a comparison is, in a line.
pub fn progress(comparison: &RowComparison) -> String {
    let done = comparison.tables.iter().filter(|table| table.position == Position::End).count();
    let now = comparison.tables.iter().find(|table| table.position != Position::End).map(|table| {
        // The statistics may be too low.
        let percent = (table.rows * 100 / table.expected.max(1)).min(99);
        format!("; {} at {percent} %", one_line(&table.table.to_string()))
    });
    let (all, now) = (count(comparison.tables.len(), "table"), now.unwrap_or_default());
    format!("{} compared, {done} of {all}{now}", rows(comparison.rows()))
}

/// The answer in one sentence.
pub fn verdict(comparison: &RowComparison) -> String {
    let (nodes, tables) = (comparison.nodes.join(", "), count(comparison.tables.len(), "table"));
    let with = |verdict| comparison.tables.iter().filter(move |table| table.verdict() == verdict);
    match comparison.verdict() {
        RowVerdict::Equal => {
            format!("The rows are the same on the nodes {nodes}: {} in {tables}.", rows(comparison.rows()))
        }
        RowVerdict::Unknown => {
            format!("No difference in {}, but not all rows could be compared.", rows(comparison.rows()))
        }
        RowVerdict::Different => {
            let different = with(RowVerdict::Different).map(|table| table.differences.len() as u64).sum();
            let least = if comparison.tables.iter().any(|table| table.more) { "at least " } else { "" };
            let of = with(RowVerdict::Different).count();
            format!("Rows differ between the nodes {nodes}: {least}{} in {of} of {tables}.", rows(different))
        }
    }
}

/// Why the answer is not complete, one sentence each.
pub fn not_compared(comparison: &RowComparison) -> Vec<String> {
    let nodes = comparison.missing.iter().map(|(node, why)| format!("node {node}: {why}"));
    let tables = comparison.tables.iter();
    let tables = tables.flat_map(|table| table.unknown.iter().map(|why| format!("{}: {why}", table.table)));
    let left = comparison.tables.iter().filter(|table| table.position != Position::End).count();
    let stopped = (left > 0).then(|| format!("{}: The comparison stopped before its end.", count(left, "table")));
    nodes.chain(tables).chain(stopped).collect()
}

/// The answer for people. `all` lists every row that was found.
pub fn human(comparison: &RowComparison, all: bool, style: Style) -> String {
    let mut out = String::new();
    for table in comparison.tables.iter().filter(|table| !table.differences.is_empty()) {
        describe(&mut out, table, if all { usize::MAX } else { MAX_SHOWN_ROWS }, style);
    }
    for table in &comparison.tables {
        if let Some(engine) = &table.not_replicated {
            let name = table.table.to_string();
            let _ = writeln!(out, "{} {} has the engine {engine}.", style.warn("not replicated:"), one_line(&name));
        }
    }
    for why in not_compared(comparison) {
        let _ = writeln!(out, "{} {}", style.warn("not compared:"), one_line(&why));
    }
    let sentence = verdict(comparison);
    let sentence = match comparison.verdict() {
        RowVerdict::Equal => style.good(&sentence),
        RowVerdict::Unknown => style.warn(&sentence),
        RowVerdict::Different => style.bad(&sentence),
    };
    format!("{out}{sentence}\n")
}

fn describe(out: &mut String, table: &TableRows, most: usize, style: Style) {
    let title = style.bold(&format!("rows of {}", one_line(&table.table.to_string())));
    let more = if table.more { "more than " } else { "" };
    let _ = writeln!(out, "{title}: {more}{} different", thousands(table.differences.len()));
    for difference in table.differences.iter().take(most) {
        let _ = writeln!(out, "  {}", one_line(&difference_line(difference)));
        for (group, values) in difference.groups.iter().zip(&difference.values).filter(|(_, values)| !values.is_empty())
        {
            let _ = writeln!(out, "    {}: {}", group.join(", "), one_line(&assignments(values)));
        }
    }
    if table.differences.len() > most {
        let _ = writeln!(out, "  ... and {} more; `-v` lists them.", thousands(table.differences.len() - most));
    }
    if let Some(advice) = advice(table) {
        let _ = writeln!(out, "  {advice}\n");
        return;
    }
    let mut by_node: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for RowDifference { repair, replacement, .. } in &table.differences {
        let kept = repair.iter().filter(|one| replacement.iter().all(|other| other.node != one.node));
        for Repair { node, sql } in kept.chain(replacement) {
            by_node.entry(node).or_default().push(sql);
        }
    }
    if !by_node.is_empty() {
        let _ = writeln!(out, "  If the majority has the right rows, run this on that node alone, and compare again:");
    }
    for (node, mut statements) in by_node {
        // Wrong rows go first, because they may hold unique values that the right ones need.
        statements.sort_by_key(|sql| (!sql.starts_with("DELETE"), sql.starts_with("INSERT")));
        let script = statements.join(";\n    ");
        let _ = writeln!(
            out,
            "    -- on {node}\n    {SESSION_SETUP_SQL};\n    START TRANSACTION;\n    {script};\n    COMMIT;"
        );
    }
    if table.differences.iter().any(|difference| nodes_without_repair(difference).next().is_some()) {
        let _ = writeln!(out, "  Add --values to see the values, and the statements that repair these rows.");
    }
    out.push('\n');
}

fn assignments(values: &[(String, String)]) -> String {
    values.iter().map(|(column, value)| format!("{column} = {value}")).collect::<Vec<_>>().join(", ")
}

/// Which row differs and how, in a line.
fn difference_line(difference: &RowDifference) -> String {
    let groups = || difference.groups.iter().map(|group| group.join(", ")).zip(&difference.copies);
    if let Some(checksum) = &difference.checksum {
        let each: Vec<String> = groups().map(|(nodes, copies)| format!("{copies} on {nodes}")).collect();
        return format!("copies of the row with checksum {checksum}: {}", each.join(" | "));
    }
    let having = groups().filter(|(_, copies)| **copies > 0).map(|(nodes, _)| nodes).collect::<Vec<_>>().join(" | ");
    let columns = match difference.columns.as_slice() {
        [] => format!("is on {having}"),
        [one] => format!("column {one} differs: {having}"),
        several => format!("columns {} differ: {having}", several.join(", ")),
    };
    let missing = groups().find(|(_, copies)| **copies == 0).map(|(nodes, _)| format!("; missing on {nodes}"));
    format!("{}: {columns}{}", assignments(&difference.key), missing.unwrap_or_default())
}

/// The nodes in the minority that have no statement.
fn nodes_without_repair(difference: &RowDifference) -> impl Iterator<Item = &String> {
    difference.groups[1..].iter().flatten().filter(|node| difference.repair.iter().all(|repair| repair.node != **node))
}

/// What to do where statements cannot repair a table.
fn advice(table: &TableRows) -> Option<String> {
    if let Some(engine) = &table.not_replicated {
        // Here the node in the minority is usually the one that has the rows.
        return Some(format!(
            "Galera does not replicate {engine}. Stop writes to the table and dump it on the node that has the right rows. Then \
             truncate it, convert it to InnoDB, and load the dump."
        ));
    }
    let why = table.no_statements.as_ref()?;
    let mut minority: Vec<&str> =
        table.differences.iter().flat_map(|row| row.groups[1..].iter().flatten()).map(String::as_str).collect();
    minority.sort_unstable();
    minority.dedup();
    let nodes = match table.differences.iter().all(RowDifference::has_majority) {
        true => format!("If the majority has the right rows, give {}", minority.join(", then ")),
        false => "Decide which node has the right rows, and give each other one".to_owned(),
    };
    Some(format!(
        "No statements are given: {why}. {nodes} a full state transfer (SST): stop it, delete grastate.dat and ddl_recovery.log in \
         its data folder, and start it with a right node as wsrep_sst_donor. Rows that only it has are lost, so dump them first."
    ))
}

fn object(pairs: &[(String, String)]) -> Map<String, Value> {
    pairs.iter().map(|(column, value)| (column.clone(), value.as_str().into())).collect()
}

fn repair(difference: &RowDifference, advice: Option<&str>) -> Vec<Repair> {
    let comment = |node: &String, text: &str| Repair { node: node.clone(), sql: format!("-- {text}") };
    if let Some(advice) = advice {
        return difference.groups[1..].iter().flatten().map(|node| comment(node, advice)).collect();
    }
    let in_session =
        |repair: &Repair| [Repair { node: repair.node.clone(), sql: SESSION_SETUP_SQL.to_owned() }, repair.clone()];
    let others = nodes_without_repair(difference).map(|node| comment(node, NEEDS_VALUES));
    difference.repair.iter().flat_map(in_session).chain(others).collect()
}

/// Adds the rows to the answer for programs that [`super::verify::json`] gave.
pub fn add_to_json(answer: &mut Value, comparison: &RowComparison) {
    answer["converged"] = (answer["converged"] == true && comparison.verdict() == RowVerdict::Equal).into();
    let mut tables = Vec::new();
    for table in &comparison.tables {
        let (name, advice) = (table.table.to_string(), advice(table));
        for difference in &table.differences {
            let mut entry = json!({
                "object": name, "kind": "row", "groups": difference.groups, "diff": difference_line(difference),
                "repair": repair(difference, advice.as_deref()), "key": object(&difference.key),
                "columns": difference.columns, "copies": difference.copies,
            });
            if let Some(checksum) = &difference.checksum {
                entry["checksum"] = checksum.as_str().into();
            }
            if comparison.with_values {
                entry["values"] = difference.values.iter().map(|values| Value::from(object(values))).collect();
            }
            if let Some(all) = answer["differences"].as_array_mut() {
                all.push(entry);
            }
        }
        tables.push(json!({
            "object": name, "verdict": table.verdict(), "rows": table.rows, "different": table.differences.len(),
            "more": table.more, "not_replicated": table.not_replicated,
        }));
    }
    answer["rows"] = json!({
        "verdict": comparison.verdict(), "nodes": comparison.nodes, "compared": comparison.rows(),
        "not_compared": not_compared(comparison), "tables": tables,
    });
}
