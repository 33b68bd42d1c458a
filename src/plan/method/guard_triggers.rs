//! The names and SQL of guards: temporary triggers that enforce the conditions of RSU.

use std::collections::{BTreeMap, BTreeSet};

use sha2::{Digest, Sha256};

use super::temporary_names::{GUARD_PREFIX, wait_at_streaming_gate};
use crate::ddl::{Guard, Piece, Reason, parse};
use crate::plan::check::missing_privilege;
use crate::plan::facts::{NodeFacts, TableName};
use crate::plan::{GuardObject, TableGuards, TriggerKind, needs};
use crate::reason_code::ReasonCode;
use crate::sql::{Dialect, quote_name as quote};

impl TableGuards {
    /// The triggers and helper tables for these guards; `None` without guards. `home` is the database for the helper tables.
    pub fn of(table: &TableName, guards: &[Guard], home: &str) -> Option<Self> {
        if guards.is_empty() {
            return None;
        }
        let digest = hex::encode(&Sha256::digest(table.to_string())[..4]);
        let mut tables = Vec::new();
        // Sorted in order of creation: a trigger that lets a valid row pass must exist before one that would reject it.
        let mut bodies: BTreeMap<(bool, bool, bool, TableName, &'static str), String> = BTreeMap::new();
        for guard in guards {
            let name = format!("{GUARD_PREFIX}{digest}_{}", tables.len() + 1);
            let full = format!("{}.{}", quote(home), quote(&name));
            for piece in guard.pieces(&full) {
                let (is_own, on) = (piece.parent.is_none(), Self::table_of(table, &piece));
                let body = bodies
                    .entry((piece.local, !is_own, piece.moment.starts_with("AFTER"), on, piece.moment))
                    .or_default();
                *body = format!("{body} {}", piece.sql);
            }
            if let Some(columns) = guard.table() {
                let create = format!("CREATE OR REPLACE TABLE {full} ({columns}) ENGINE=InnoDB");
                tables.push(GuardObject { database: home.to_owned(), name, create });
            }
        }
        let (mut triggers, mut local) = (Vec::new(), Vec::new());
        for (number, ((of_changed, _, _, on, moment), body)) in bodies.into_iter().enumerate() {
            let name = TriggerKind::Guard.name(&digest, number + 1);
            // A new trigger fires after the table's existing ones, so it checks the row as they have changed it.
            let create = format!(
                "CREATE OR REPLACE TRIGGER {}.{} {moment} ON {}.{} FOR EACH ROW BEGIN {}{body} END",
                quote(&on.database),
                quote(&name),
                quote(&on.database),
                quote(&on.table),
                wait_at_streaming_gate(),
            );
            let list = if of_changed { &mut local } else { &mut triggers };
            list.push(GuardObject { database: on.database, name, create });
        }
        let fence = guards.iter().any(|guard| matches!(guard, Guard::Fence { .. }));
        Some(Self { table: table.clone(), tables, triggers, local, fence })
    }

    /// The table that gets a piece of a guard of `guarded`.
    pub(crate) fn table_of(guarded: &TableName, piece: &Piece) -> TableName {
        match &piece.parent {
            Some((database, name)) => TableName::new(database.as_ref().unwrap_or(&guarded.database), name),
            None => guarded.clone(),
        }
    }

    /// The guarded table, and the parents that have triggers too.
    pub(crate) fn tables_with_triggers(&self, dialect: Dialect) -> Vec<TableName> {
        let on = |trigger: &GuardObject| {
            let table = parse(&trigger.create, dialect).objects.into_iter().nth(1)?;
            Some(TableName::new(&trigger.database, table.name.value))
        };
        Vec::from_iter(BTreeSet::from_iter(self.triggers.iter().chain(&self.local).filter_map(on)))
    }

    /// Why guard triggers cannot be used on a table: replicated rows would bypass them, or the account lacks a privilege.
    pub(crate) fn objection(table: &TableName, facts: &NodeFacts) -> Option<Reason> {
        let sql = format!(
            "CREATE TRIGGER {0}.`t` BEFORE INSERT ON {0}.{1} FOR EACH ROW BEGIN END",
            quote(&table.database),
            quote(&table.table)
        );
        let reason = |text: String| Reason::new(ReasonCode::NoGuards, text);
        if let Some(why) = facts.why_triggers_misfire() {
            return Some(reason(format!("Triggers cannot guarantee them: {why}.")));
        }
        let dialect = Dialect::new(facts.version);
        let lacking =
            needs(&parse(&sql, dialect), &sql, dialect, None).iter().find_map(|need| missing_privilege(facts, need))?;
        Some(reason(format!("Triggers could guarantee them, but the account lacks {lacking}.")))
    }
}
