//! The statements that give a node the row of the majority.

use super::{Column, Key, Mismatch, Shape};
use crate::sql::quote_text;

/// What the statements need of their session. Without foreign key checks nothing cascades.
pub(crate) const SESSION_SETUP_SQL: &str = "SET SESSION wsrep_on = OFF, sql_log_bin = 0, foreign_key_checks = 0, \
    time_zone = '+00:00', sql_mode = 'NO_AUTO_VALUE_ON_ZERO,ALLOW_INVALID_DATES'";

/// The statements for each node in the minority, by its number. `values` has the row on each node, or is empty where values
/// were not asked for: a node that would need them then gets no statement.
///
/// # Errors
/// Why no statement can do it.
pub(crate) fn repair(
    shape: &Shape,
    key: &Key,
    mismatch: &Mismatch,
    values: &[Option<&Vec<Option<String>>>],
) -> Result<Vec<(usize, String)>, &'static str> {
    let groups = mismatch.groups();
    let right = groups[0][0];
    if groups[0].len() * 2 <= mismatch.states.len() {
        return Err("no majority of the nodes agrees on a row");
    } else if shape.versioned {
        return Err("a statement would add to its history");
    } else if !shape.left_out.is_empty() {
        return Err("its definitions differ");
    }
    let copies = |node: usize| match &mismatch.states[node] {
        Some(counted) if !shape.has_key() => counted[0].parse().unwrap_or(1),
        state => usize::from(state.is_some()),
    };
    let mut statements = Vec::new();
    for node in groups[1..].iter().flatten().copied() {
        let (wanted, has) = (copies(right), copies(node));
        let sql = if has > wanted {
            format!(
                "DELETE FROM {} WHERE {} LIMIT {}",
                shape.table.quoted(),
                shape.exact_row_condition(key),
                has - wanted
            )
        } else {
            let Some(row) = values.get(right) else { continue };
            let row = row.ok_or("a row was deleted while it was read")?;
            if has < wanted { insert(shape, row, wanted - has)? } else { update(shape, key, mismatch, node, row)? }
        };
        statements.push((node, sql));
    }
    Ok(statements)
}

/// A DELETE and an INSERT for each node on which the row differs in a unique key. Its UPDATE would fail while another wrong row
/// holds the right value, as when two rows have swapped theirs.
pub(crate) fn delete_and_insert(
    shape: &Shape,
    key: &Key,
    mismatch: &Mismatch,
    values: &[Option<&Vec<Option<String>>>],
) -> Vec<(usize, String)> {
    let groups = mismatch.groups();
    let right = groups[0][0];
    let (Some(Some(row)), Some(wanted)) = (values.get(right), &mismatch.states[right]) else { return Vec::new() };
    let replace = |node: usize| {
        let digests = mismatch.states[node].as_ref().filter(|_| shape.has_key())?;
        let columns = || mismatch.columns.iter().map(|at| &shape.columns[*at]).zip(digests);
        columns().zip(wanted).find(|((column, has), wanted)| has != wanted && shape.unique.contains(&column.name))?;
        let still = columns().map(|(column, wrong)| format!(" AND {} = {}", column.digest_sql(), quote_text(wrong)));
        let delete = format!(
            "DELETE FROM {} WHERE {}{}",
            shape.table.quoted(),
            shape.exact_row_condition(key),
            still.collect::<String>()
        );
        Some([(node, delete), (node, insert(shape, row, 1).ok()?)])
    };
    groups[1..].iter().flatten().copied().filter_map(replace).flatten().collect()
}

fn literal(column: &Column, value: Option<&String>) -> Result<String, &'static str> {
    match value {
        None => Ok("NULL".to_owned()),
        Some(value) if Column::is_whole(value) => Ok(column.repair_literal(value)),
        Some(_) => Err("a value is too long for a statement"),
    }
}

fn insert(shape: &Shape, row: &[Option<String>], copies: usize) -> Result<String, &'static str> {
    const MOST_COPIES: usize = 100;
    if copies > MOST_COPIES {
        return Err("too many rows differ");
    }
    let stored = || shape.columns.iter().zip(row).filter(|(column, _)| !column.generated);
    let names: Vec<String> = stored().map(|(column, _)| column.quoted()).collect();
    let values: Vec<String> =
        stored().map(|(column, value)| literal(column, value.as_ref())).collect::<Result<_, _>>()?;
    let rows = vec![format!("({})", values.join(", ")); copies].join(", ");
    Ok(format!("INSERT INTO {} ({}) VALUES {rows}", shape.table.quoted(), names.join(", ")))
}

/// An UPDATE that repairs the row. It changes nothing once the application has written these columns again.
fn update(
    shape: &Shape,
    key: &Key,
    mismatch: &Mismatch,
    node: usize,
    row: &[Option<String>],
) -> Result<String, &'static str> {
    let (mut set, mut still) = (Vec::new(), vec![shape.exact_row_condition(key)]);
    for (at, wrong) in mismatch.columns.iter().zip(mismatch.states[node].iter().flatten()) {
        let column = &shape.columns[*at];
        if !column.generated {
            set.push(format!("{} = {}", column.quoted(), literal(column, row[*at].as_ref())?));
            still.push(format!("{} = {}", column.digest_sql(), quote_text(wrong)));
        }
    }
    if set.is_empty() {
        return Err("only a generated column differs");
    }
    let kept =
        shape.columns.iter().enumerate().filter(|(at, column)| column.on_update && !mismatch.columns.contains(at));
    set.extend(kept.map(|(_, column)| format!("{0} = {0}", column.quoted())));
    Ok(format!("UPDATE {} SET {} WHERE {}", shape.table.quoted(), set.join(", "), still.join(" AND ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn repaired(
        keyed: bool,
        states: [Option<&str>; 3],
        with_values: bool,
    ) -> Result<Vec<(usize, String)>, &'static str> {
        let states = states.map(|state| state.map(|state| vec![state.to_owned()])).to_vec();
        let row = vec![Some("7".to_owned()), Some("61".to_owned())];
        let values = if with_values { vec![Some(&row); 3] } else { Vec::new() };
        let mismatch = Mismatch { columns: vec![usize::from(keyed)], states };
        repair(&Shape::example(keyed), &vec!["7".to_owned()], &mismatch, &values)
    }

    #[test]
    fn without_values_only_a_surplus_row_gets_a_statement() {
        let delete = "DELETE FROM `d`.`t` WHERE `id` = 7 LIMIT 1".to_owned();
        assert_eq!(repaired(true, [None, Some("a"), None], false), Ok(vec![(1, delete)]));
        assert_eq!(repaired(true, [Some("a"), Some("b"), Some("a")], false), Ok(Vec::new()));
    }

    #[test]
    fn a_table_without_a_key_gets_the_copies_that_it_lacks() {
        let insert = "INSERT INTO `d`.`t` (`id`, `name`) VALUES (7, _utf8mb4 'a'), (7, _utf8mb4 'a')".to_owned();
        assert_eq!(repaired(false, [Some("3"), Some("3"), Some("1")], true), Ok(vec![(2, insert)]));
    }

    #[test]
    fn without_a_majority_there_is_no_statement() {
        assert!(repaired(true, [Some("a"), Some("b"), None], true).is_err());
    }
}
