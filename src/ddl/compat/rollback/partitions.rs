//! The rollback of a change of partitions.

use crate::ddl::Lost;
use crate::ddl::model::{Partition, Partitioning, Table};
use crate::sql::{quote_name as quote, quote_text};

/// The clause that leads back.
pub(super) struct UndoClause {
    pub(super) sql: String,
    /// It comes after the other clauses, without a comma. Partition maintenance stands alone.
    pub(super) trailing: bool,
    /// It writes rows anew.
    pub(super) copies: bool,
    /// What was written to partitions that go.
    pub(super) destroys: Option<Lost>,
    /// Partitions had been dropped: they come back without their rows.
    pub(super) empty: bool,
}

impl UndoClause {
    fn repartitioning(sql: String) -> Self {
        Self { sql, trailing: true, copies: true, destroys: None, empty: false }
    }

    fn maintenance(sql: String, copies: bool) -> Self {
        Self { sql, trailing: false, copies, destroys: None, empty: false }
    }
}

/// From the partitions of `after` to those of `before`; `None` where they are the same.
pub(super) fn clause(before: &Table, after: &Table) -> Option<UndoClause> {
    let (old, new) = match (&before.partitioning, &after.partitioning) {
        (None, None) => return None,
        (None, Some(_)) => return Some(UndoClause::repartitioning("REMOVE PARTITIONING".to_owned())),
        (Some(old), None) => return Some(UndoClause::repartitioning(partition_by(old))),
        (Some(old), Some(new)) => (old, new),
    };
    let same_method = old.text == new.text && old.subpartition == new.subpartition;
    if same_method && old.partitions == new.partitions {
        return None;
    }
    if !same_method {
        return Some(UndoClause::repartitioning(partition_by(old)));
    }
    if is_numbered(&old.partitions) && is_numbered(&new.partitions) {
        return Some(undo_by_count(old, new));
    }
    Some(undo_by_name(old, new))
}

pub(super) fn is_history(by: &Partitioning) -> bool {
    by.text.starts_with("SYSTEM_TIME")
}

/// HASH and KEY, and history whose partitions were never named.
fn undo_by_count(old: &Partitioning, new: &Partitioning) -> UndoClause {
    let (old_count, new_count) = (old.partitions.len(), new.partitions.len());
    let history = is_history(old);
    if old_count > new_count {
        return UndoClause::maintenance(format!("ADD PARTITION PARTITIONS {}", old_count - new_count), !history);
    }
    if !history {
        return UndoClause::maintenance(format!("COALESCE PARTITION {}", new_count - old_count), true);
    }
    // The current one stays last.
    let added = &new.partitions[old_count - 1..new_count - 1];
    dropping(added.iter().map(|partition| partition.name.clone()).collect())
}

fn dropping(partitions: Vec<String>) -> UndoClause {
    let names: Vec<String> = partitions.iter().map(|name| quote(name)).collect();
    let destroys = Some(Lost::Partitions { partitions, dropped: true });
    UndoClause { destroys, ..UndoClause::maintenance(format!("DROP PARTITION {}", names.join(", ")), false) }
}

/// RANGE, LIST and named history: what differs stands between what is the same at both ends.
fn undo_by_name(old: &Partitioning, new: &Partitioning) -> UndoClause {
    let (a, b) = (&old.partitions, &new.partitions);
    let head = a.iter().zip(b).take_while(|(a, b)| a == b).count();
    let rest = a.len().min(b.len()) - head;
    let tail = a.iter().rev().zip(b.iter().rev()).take(rest).take_while(|(a, b)| a == b).count();
    let (gone, come) = (&a[head..a.len() - tail], &b[head..b.len() - tail]);
    if gone.is_empty() {
        return dropping(come.iter().map(|partition| partition.name.clone()).collect());
    }
    let defined: Vec<String> = gone.iter().map(definition).collect();
    match (come, b.get(b.len() - tail)) {
        ([], Some(next)) if !is_history(old) => UndoClause {
            empty: true,
            ..UndoClause::maintenance(
                format!(
                    "REORGANIZE PARTITION {} INTO ({}, {})",
                    quote(&next.name),
                    defined.join(", "),
                    definition(next)
                ),
                true,
            )
        },
        ([], _) => UndoClause {
            empty: true,
            ..UndoClause::maintenance(format!("ADD PARTITION ({})", defined.join(", ")), false)
        },
        _ => {
            let names: Vec<String> = come.iter().map(|partition| quote(&partition.name)).collect();
            let sql = format!("REORGANIZE PARTITION {} INTO ({})", names.join(", "), defined.join(", "));
            UndoClause::maintenance(sql, true)
        }
    }
}

/// Whether the server has named all partitions itself, so that their number says everything.
fn is_numbered(partitions: &[Partition]) -> bool {
    partitions.iter().all(|partition| partition.values.is_none() && partition.options.is_empty())
}

fn partition_by(by: &Partitioning) -> String {
    let mut sql = format!("PARTITION BY {}", by.text);
    let per_partition = by.partitions.first().map_or(0, |partition| partition.subpartitions.len());
    if let Some(subpartition) = &by.subpartition {
        sql.push_str(&format!(" SUBPARTITION BY {subpartition}"));
        if per_partition > 0 {
            sql.push_str(&format!(" SUBPARTITIONS {per_partition}"));
        }
    }
    if is_numbered(&by.partitions) {
        sql.push_str(&format!(" PARTITIONS {}", by.partitions.len()));
    } else {
        let defined: Vec<String> = by.partitions.iter().map(definition).collect();
        sql.push_str(&format!(" ({})", defined.join(", ")));
    }
    sql
}

fn definition(partition: &Partition) -> String {
    let mut sql = format!("PARTITION {}", quote(&partition.name));
    match partition.values.as_deref() {
        None => {}
        Some(word @ ("DEFAULT" | "HISTORY" | "CURRENT")) => sql.push_str(&format!(" {word}")),
        Some(values) => sql.push_str(&format!(" VALUES {values}")),
    }
    // The engine is the table's own.
    for (name, value) in partition.options.iter().filter(|(name, _)| *name != "engine") {
        let number = value.bytes().all(|byte| byte.is_ascii_digit());
        let value = if number { value.clone() } else { quote_text(value) };
        sql.push_str(&format!(" {}={value}", name.to_ascii_uppercase().replace('_', " ")));
    }
    sql
}
