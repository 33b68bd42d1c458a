//! The triggers that keep an old table current after the swap. Unlike the mirror before the swap, they let every write succeed: one
//! that the old table cannot hold is only counted, and ends the possibility to swap back.

use super::ShadowTable;
use super::row_sql::{FITS_VARIABLE, RowSql, SOURCE_ALIAS};
use crate::ddl::handler::{Handler, NO_BULK_INSERT};
use crate::ddl::model::{BaseType, Column, Table};
use crate::ddl::rewrite::safe_conversions::{conversion, is_bytes, is_text, stored};
use crate::ddl::{Fit, fit};
use crate::plan::Values;
use crate::plan::facts::TableName;
use crate::server_error;
use crate::sql::quote_name;

const KEY_ERROR_VARIABLE: &str = "galera_schema_key_error";

impl RowSql<'_> {
    /// The statements of the triggers after INSERT, UPDATE and DELETE. `values` lead from the table in use to the kept one.
    pub(super) fn mirror_back_bodies(
        &self,
        values: Values<'_>,
        is_untouched: &str,
        in_zone: &str,
        unfit: &TableName,
    ) -> Result<[String; 3], String> {
        if let Some((live, _)) = self.key.columns.iter().find(|(live, old)| may_hold_lost_detail(old, live)) {
            return Err(format!("The key column `{}` may be spelt otherwise in the old table.", live.name));
        }
        let quietly = |handlers: &str, sql: &str| format!("BEGIN {handlers}{} {sql} END;", Handler::LeaveUndone);
        // Just before the swap back, the kept table enforces the foreign keys of both. Trying again would not help such a write.
        let note_key_errors = [server_error::ROW_IS_REFERENCED_2, server_error::NO_REFERENCED_ROW_2]
            .map(|code| format!("{} ", Handler::NoteError { code, variable: KEY_ERROR_VARIABLE }))
            .concat();
        let fail = format!(
            "IF {KEY_ERROR_VARIABLE} IS NULL THEN SIGNAL SQLSTATE 'HY000' SET MYSQL_ERRNO = {}, MESSAGE_TEXT = 'The table is being reverted, \
             and its old definition cannot hold this row; try again'; ELSE SIGNAL SQLSTATE '23000' SET MYSQL_ERRNO = {KEY_ERROR_VARIABLE}, \
             MESSAGE_TEXT = 'A foreign key constraint fails'; END IF;",
            server_error::LOCK_WAIT_TIMEOUT,
        );
        // A revert removes the table `unfit` before it swaps. From then on a write that does not fit must fail, or it would be lost.
        let count = format!(
            "BEGIN {} {NO_BULK_INSERT} FOR INSERT INTO {} VALUES (); END;",
            Handler::FailInstead { code: server_error::NO_SUCH_TABLE, signal: &fail },
            quote_name(&unfit.table)
        );
        let body = |write: String, after_failure: &str| {
            let (probe, write) = (self.shadow_exists_probe(), quietly(&note_key_errors, &write));
            format!(
                "BEGIN DECLARE {FITS_VARIABLE} BOOL DEFAULT FALSE; DECLARE {KEY_ERROR_VARIABLE} INT; {probe}; {write} IF NOT {FITS_VARIABLE} THEN \
                 {count}{after_failure} END IF; END;"
            )
        };
        let check = match self.exact_row_from_clause(values) {
            Some(row) => format!("{in_zone}SELECT COUNT(*) INTO {FITS_VARIABLE} {row};"),
            None => format!("SET {FITS_VARIABLE} = TRUE;"),
        };
        let delete = format!("{in_zone}{};", self.delete_row());
        let update = format!("{} {check}", self.update_kept_row(values, in_zone));
        Ok([
            body(format!("{} {check}", self.insert_new_row(values, in_zone)), ""),
            // A stale row would still follow its old parent's cascades, so it is removed.
            body(
                format!("IF {is_untouched} THEN SET {FITS_VARIABLE} = TRUE; ELSE {update} END IF;"),
                &quietly("", &delete),
            ),
            body(format!("{delete} SET {FITS_VARIABLE} = TRUE;"), ""),
        ])
    }

    /// A value that the change has cut or respelt stays whole in the kept table, until a client changes that column.
    fn update_kept_row(&self, values: Values<'_>, in_zone: &str) -> String {
        let cut =
            Vec::from_iter(values.copied().filter(|(live, old)| may_hold_lost_detail(old, live)).map(|(live, _)| live));
        let mut sql = String::new();
        for live in &cut {
            let [new, old] =
                ["NEW", "OLD"].map(|row| stored(&live.data_type, &format!("{row}.{}", quote_name(&live.name))));
            let update = self.update_row(|column| column.id == live.id);
            sql +=
                &format!("IF NOT (CAST({new} AS BINARY) <=> CAST({old} AS BINARY)) THEN {in_zone}{update}; END IF; ");
        }
        sql + &self.write_with_lenient_retry(values, in_zone, &self.update_row(|column| !cut.contains(&column)))
    }
}

impl ShadowTable {
    /// This kept table with a proof that converts its values as the change did. The other way would not give back the
    /// digits or the spelling that only the kept table still holds.
    pub(crate) fn with_forward_proof(&self, live: &Table, kept: &Table) -> Self {
        let mut table = self.clone();
        let rows = &mut table.rows;
        let Some(proof) = &mut rows.proof else { return table };
        // The counts stand before the sums of the columns.
        proof.sums.truncate(proof.sums.find(", BIT_AND(").unwrap_or(proof.sums.len()));
        rows.irregular.clear();
        rows.compared.retain(|name| {
            let Some((live, kept)) = live.column(name).zip(kept.column(self.new_column_name(name))) else {
                return false;
            };
            let in_kept = format!("{}.{}", quote_name(&self.shadow().table), quote_name(&kept.name));
            let in_live = stored(&live.data_type, &format!("{SOURCE_ALIAS}.{}", quote_name(name)));
            let is_stored_by_clients = live.generated.is_none() && kept.generated.is_none();
            let expected = conversion(&kept.data_type, &live.data_type, &in_kept).filter(|_| is_stored_by_clients);
            proof.sums.extend(expected.iter().map(|it| format!(", BIT_AND(CRC32({}) <=> CRC32({in_live}))", it.value)));
            expected.is_some()
        });
        table
    }
}

/// Whether the kept column may hold digits or a spelling that its conversion to the live one has lost.
fn may_hold_lost_detail(old: &Column, live: &Column) -> bool {
    let (from, to) = (&old.data_type, &live.data_type);
    let keeps_text = to.base == from.base || to.base != BaseType::Char && (is_text(&to.base) || is_bytes(&to.base));
    let has_other_members = !to.members.is_empty() && from.members.iter().any(|it| !to.members.contains(it));
    fit(from, to) == Fit::Cut || is_text(&from.base) && !keeps_text || has_other_members
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::tests::column;

    #[test]
    fn the_old_column_holds_more_where_digits_or_a_spelling_were_lost() {
        for (old, live, expected) in [
            ("INT", "BIGINT", false),
            ("CHAR(9)", "CHAR(20)", false),
            ("VARCHAR(9)", "TEXT", false),
            ("VARCHAR(9)", "BLOB", false),
            ("VARCHAR(9)", "CHAR(9)", true),
            ("VARCHAR(9)", "INT", true),
            ("DATETIME(6)", "DATETIME", true),
            ("ENUM('a', 'b')", "ENUM('a', 'B')", true),
        ] {
            assert_eq!(may_hold_lost_detail(&column(old), &column(live)), expected, "{old} to {live}");
        }
    }
}
