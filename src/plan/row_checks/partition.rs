//! Which rows a partition does not take.

use crate::ddl::ast::PartitionMethod;
use crate::ddl::model::Table;

/// The partitioning columns, and the condition for a row that does not belong in `partition`. `None` where the server's choice of
/// partition cannot be written as an expression.
pub(super) fn outside_partition_condition<'t>(table: &'t Table, partition: &str) -> Option<(Vec<&'t str>, String)> {
    let partitioning = table.partitioning.as_ref()?;
    let place = partitioning.partitions.iter().position(|one| one.name.eq_ignore_ascii_case(partition))?;
    if matches!(partitioning.method, PartitionMethod::SystemTime(_)) {
        // The last partition holds the current rows, and the others hold history.
        let is_current = place + 1 == partitioning.partitions.len();
        return (!is_current).then(|| (Vec::new(), "TRUE".to_owned()));
    }
    let names = partitioning.columns.iter().map(|id| Some(table.column_by_id(*id)?.name.as_str()));
    let columns = names.collect::<Option<Vec<&str>>>()?;
    let (_, value) = partitioning.text.split_once('(')?;
    let value = format!("({value}");
    let values = |at: usize| partitioning.partitions[at].values.as_deref();
    let condition = match &partitioning.method {
        PartitionMethod::Hash { linear: false, .. } => {
            format!("ABS(MOD(IFNULL({value}, 0), {})) <> {place}", partitioning.partitions.len())
        }
        // Bounds on several columns are not handled: a row comparison cannot express MAXVALUE among them.
        PartitionMethod::RangeColumns(names) if names.len() > 1 => return None,
        PartitionMethod::Range(_) | PartitionMethod::RangeColumns(_) => {
            let bound = |at: usize| strip_keyword(values(at)?, "LESS THAN");
            let above = bound(place)?;
            let over = (!above.to_uppercase().contains("MAXVALUE")).then(|| format!("{value} >= {above}"));
            // NULL belongs in the lowest partition.
            let under = match place.checked_sub(1) {
                Some(below) => Some(format!("IFNULL({value} < {}, TRUE)", bound(below)?)),
                None => None,
            };
            let all: Vec<String> = under.into_iter().chain(over).collect();
            if all.is_empty() { "FALSE".to_owned() } else { all.join(" OR ") }
        }
        PartitionMethod::List(_) | PartitionMethod::ListColumns(_) => {
            let lists: Vec<Option<&str>> =
                (0..partitioning.partitions.len()).map(|at| strip_keyword(values(at)?, "IN")).collect();
            match lists[place] {
                Some(list) => format!("NOT {}", in_list_condition(&value, list)),
                // The DEFAULT partition takes the values that no other one lists.
                None => {
                    let others: Vec<String> =
                        lists.iter().flatten().map(|list| in_list_condition(&value, list)).collect();
                    if others.is_empty() { "FALSE".to_owned() } else { others.join(" OR ") }
                }
            }
        }
        _ => return None,
    };
    Some((columns, condition))
}

/// What follows a keyword at the beginning.
fn strip_keyword<'t>(text: &'t str, keyword: &str) -> Option<&'t str> {
    let (word, rest) = text.split_at_checked(keyword.len())?;
    word.eq_ignore_ascii_case(keyword).then(|| rest.trim())
}

/// The SQL condition that `value` is in `list`, where a NULL in the list matches NULL.
fn in_list_condition(value: &str, list: &str) -> String {
    let has_null = list.to_uppercase().split(|char: char| !char.is_alphanumeric()).any(|word| word == "NULL");
    let null = if has_null { format!(" OR {value} IS NULL") } else { String::new() };
    format!("(IFNULL({value} IN {list}, FALSE){null})")
}
