//! The list of what may follow a row change without protection.
//!
//! A row change reads a source, and a later statement destroys or renames that source. What a client writes there in between is
//! neither seen by the first nor spared by the second. Every such pair is protected, unless it stands here.

use super::removals::Removed;
use crate::dml::Verb;
use crate::plan::watch::replay::RowChange;

/// Whether no write of a client is lost although `removed` goes after `earlier` has read it. `later` is the row change that
/// removes it; `None` for a schema change.
pub(super) fn is_safe(earlier: &RowChange, removed: &Removed, later: Option<&RowChange>) -> bool {
    let stays_in_its_row = earlier.is_row_local && earlier.tables.contains(&removed.table);
    let stays_in_its_table =
        earlier.verb.is_some() && earlier.footprint.written_tables().into_iter().eq([&removed.table]);
    match (&removed.column, later) {
        // A DELETE keeps nothing of what it has read. The later statement removes only what it would have removed had the
        // client come first.
        (_, Some(_)) if earlier.verb == Some(Verb::Delete) && !earlier.footprint.runs_trigger => true,
        // Archiving: each row is copied and deleted in one transaction.
        (_, Some(later)) if later.archives == Some(earlier.statement) => true,
        // A DELETE in two statements: the first has only listed the keys of the rows that the DELETE removes.
        (None, Some(later)) if fills_deletion_list(earlier, later) => true,
        // What was derived from a row is deleted with it, unless the derived values choose the rows that are deleted.
        (None, Some(later)) => stays_in_its_row && !earlier.written_columns().any(|place| later.reads(&place)),
        // Both set the same columns, as when old values are mapped to new ones. So no value is kept anywhere else.
        (Some(_), Some(later)) => stays_in_its_row && !earlier.sets.is_empty() && earlier.sets.is_subset(&later.sets),
        // The table is dropped, and with it everything that `earlier` has written.
        (None, None) if removed.for_good && !removed.is_replaced => stays_in_its_table,
        (None, None) if removed.for_good => stays_in_its_row,
        // A renamed table keeps its rows, and a statement that reads no column of them has missed nothing.
        (None, None) => stays_in_its_table && earlier.footprint.uses.columns.is_empty(),
        (Some(_), None) => false,
    }
}

fn fills_deletion_list(earlier: &RowChange, later: &RowChange) -> bool {
    let filled = earlier.footprint.written_tables();
    earlier.copies_rows && !filled.is_empty() && filled.iter().all(|table| later.lists.contains(table))
}
