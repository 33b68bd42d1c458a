//! What a run needs to change columns by shadow columns: statements, triggers, backfill and proof.
//!
//! ```text
//!                  clients use                       invisible
//! before the swap  customer INT      ── triggers ──> galera_schema_new_1 VARCHAR
//! after the swap   customer VARCHAR  ── triggers ──> galera_schema_new_1 INT, then dropped
//! ```
//!
//! It needs:
//!
//! - a statement that only changes types: names and places stay. The column may also become NOT NULL, or get a numeric default
//!   that both types hold;
//! - no key, foreign key, check, generated column or partition on the column;
//! - a table with a primary key and without triggers, in which columns are added instantly: no FULLTEXT key, compressed row
//!   format, system versioning, or later virtual column.
//!
//! The steps:
//!
//! 1. Add the invisible column `galera_schema_new_1`, and backfill it. A value that does not fit ends the run.
//! 2. Create triggers that copy each write and reject what the new type cannot hold. Rescan until both columns agree, and compare
//!    each row with what ALTER TABLE would store.
//! 3. Swap the two names in one instant statement. The triggers now mirror the other way.
//! 4. Drop the triggers and the old column.

use super::copy::session::time_zone;
use super::copy::values::irregular_values;
use crate::ddl::ast::Statement;
use crate::ddl::model::{Applied, Table};
use crate::ddl::{Guard, SHADOW_COLUMN_PREFIX, ServerProfile, ShadowColumns, Shadowed, shadow_columns};
use crate::dml::{change, parts};
use crate::plan::facts::TableName;
use crate::plan::row_checks::late_check_where;
use crate::plan::{LateCheck, ShadowColumn, TableGuards};
use crate::sql::may_hold_secret;

impl ShadowColumn {
    /// The shadow-column plan for a statement, or why there is none, as a fragment of a message. `None` where the statement
    /// redefines no column. `session` holds the SET statements in force. `triggered`: the migration has created a trigger.
    pub fn of(
        statement: &Statement,
        text: &str,
        session: &[String],
        applied: &Applied,
        profile: &ServerProfile,
        triggered: bool,
    ) -> Option<Result<Self, String>> {
        let (found, before) = (shadow_columns(statement, applied, profile)?, applied.before.as_deref()?);
        Some(if may_hold_secret(text) {
            Err("the statement may hold a secret, and its texts would be in the journal".to_owned())
        } else if triggered {
            Err("the migration has made a trigger, which the backfill might run for each row".to_owned())
        } else {
            let zone = time_zone(statement, text, session, profile.settings.dialect);
            found.and_then(|found| Self::of_columns(found, before, profile, zone))
        })
    }

    fn of_columns(
        found: ShadowColumns,
        before: &Table,
        profile: &ServerProfile,
        zone: Option<String>,
    ) -> Result<Self, String> {
        let ShadowColumns { columns, add, fill, stale, swap, drop } = found;
        let unread = || "its statements could not be read".to_owned();
        let table = TableName::new(before.database.as_deref().ok_or_else(unread)?, &before.name);
        let dialect = profile.settings.dialect;
        // A simplified UPDATE is enough to find the chunks: the backfill only writes hidden columns from the same row.
        let shape = change(&format!("UPDATE {} SET {SHADOW_COLUMN_PREFIX}1 = NULL", table.quoted()), dialect);
        let parts = parts(&shape.ok_or_else(unread)?, &fill, dialect, table.clone(), before)
            .map_err(|why| format!("the backfill cannot run in chunks: {why}"))?;
        let in_step = |it: &Shadowed| -> Result<Guard, &str> {
            let (column, part) = (it.hidden.clone(), it.assigned.clone());
            if !it.zoned {
                return Ok(Guard::Keep { column, part });
            }
            let zone = zone
                .as_ref()
                .ok_or("its triggers cannot know a time zone that comes from a variable. SET it as a text")?;
            Ok(Guard::KeepInZone { column, part, zone: zone.clone() })
        };
        let guards: Vec<Guard> = columns.iter().map(in_step).collect::<Result<_, _>>()?;
        // These triggers need no helper table, so no database is passed for one.
        let triggers = TableGuards::of(&table, &guards, "").ok_or_else(unread)?.triggers;
        let irregular: Vec<LateCheck> = columns
            .iter()
            .filter_map(|it| {
                Some(late_check_where(before, &it.name, irregular_values(&it.name), it.irregular.as_ref()?))
            })
            .collect();
        let Shadowed { name: column, hidden, .. } = columns.into_iter().next().ok_or_else(unread)?;
        let what = "rows whose shadow column does not hold what ALTER TABLE would store".to_owned();
        let proof = Some(late_check_where(before, &column, what, &stale));
        Ok(Self { table, column, hidden, add, triggers, fill, parts, swap, drop, irregular, proof })
    }

    /// All statements of the method in order, except those for triggers.
    pub fn texts(&self) -> String {
        [&*self.add, &*self.fill, &*self.swap, &*self.drop].join("; ")
    }
}
