//! Whether a trial shows for certain that a row change will not fail half-way. Committed chunks cannot be rolled back.

use super::footprint::SEQUENCE_WORDS;
use super::history::RowHistory;
use crate::ddl::model::{Catalog, ForeignKey, Key, Table, same_name};
use crate::dml::{Verb, updated_columns};
use crate::plan::facts::TableName;
use crate::plan::watch::replay::RowChange;
use crate::plan::{Analysis, Trial};
use crate::sql::tokens;

impl RowHistory {
    /// `table` is the definition of the table that the row change writes.
    pub(super) fn trial_of(&self, analysis: &Analysis, change: &RowChange, table: &Table, catalog: &Catalog) -> Trial {
        let (sql, dialect, footprint) = (&analysis.source.sql, analysis.dialect, &change.footprint);
        let only_adds = change.verb == Some(Verb::Insert) && updated_columns(Verb::Insert, sql, dialect).is_none();
        let has_old_rows = |table: &TableName| self.may_clients_write(self.renames.origin(table).0, None);
        let overwrites = change.tables.iter().any(has_old_rows) && !only_adds && !self.fills_new_columns(change);
        let ties_rows = |key: &ForeignKey| {
            let is_set = |column: &String| change.sets.iter().any(|set| same_name(set, column));
            key.parent_table == table.name
                && (change.verb == Some(Verb::Delete) || key.parent_columns.iter().any(is_set))
        };
        let adds_up = |(name, verb): &(TableName, Verb)| {
            let written = self.as_written(name);
            let known = catalog.table(Some(&written.database), &written.table).table();
            *verb != Verb::Insert || known.is_some_and(|it| it.keys.iter().any(|key| can_collide(key, it)))
        };
        let draws_numbers = tokens(sql, dialect).iter().any(|token| token.is_any(sql, &SEQUENCE_WORDS));
        let why = match change.verb {
            _ if !overwrites => return Trial::IfHarmless,
            Some(Verb::Insert | Verb::Replace) => "the rows of one chunk can replace those of another",
            _ if draws_numbers || footprint.outlasts_rollback => {
                "it uses a sequence or a trigger's variable, which ROLLBACK does not reset"
            }
            _ if !footprint.opaque.is_empty() => "it runs a trigger or routine whose text is unknown",
            _ if footprint.written_by_programs.iter().any(adds_up) => {
                "what its triggers write for one chunk can make another fail"
            }
            _ if table.foreign_keys.iter().any(ties_rows) => "a foreign key ties rows of several chunks together",
            _ => return Trial::Complete,
        };
        Trial::Impossible(why.to_owned())
    }
}

/// Whether two inserted rows can have the same value in this key.
fn can_collide(key: &Key, table: &Table) -> bool {
    key.kind.is_unique() && !table.columns.iter().any(|it| it.auto_increment && key.has_column(it.id))
}
