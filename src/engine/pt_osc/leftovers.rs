//! What pt-osc leaves on a node: its sessions, its triggers, the copy, and the swapped-out table.
//!
//! All of it can be traced to this run: the table names contain digits of the run's id, the triggers write to such a table, and
//! every session of the tool holds a named lock with those digits from the start.

use crate::cluster::{ClusterError, Session, quote_name, quote_text};
use crate::plan::TableCopy;

/// The number of named locks by which sessions of pt-osc identify themselves. The tool opens two sessions.
const SESSION_LOCK_COUNT: usize = 4;

/// The names of the original table, and of the tables and locks that one pt-osc run creates.
#[derive(Clone, Debug)]
pub(crate) struct Names {
    pub(crate) table: String,
    pub(crate) database: String,
    /// The name of the copy before the swap.
    pub(crate) new: String,
    /// The name of the original table after the swap.
    pub(crate) old: String,
    lock: String,
}

impl Names {
    /// Derives the names from the unique digits at the end of the run's id.
    pub(crate) fn of(run: &str, copy: &TableCopy) -> Self {
        let tag = run.rsplit('-').next().unwrap_or(run);
        // A name has at most 64 characters.
        let table: String = copy.table.chars().take(48).collect();
        Self {
            table: copy.table.clone(),
            database: copy.database.clone(),
            new: format!("_{table}_{tag}_new"),
            old: format!("_{table}_{tag}_old"),
            lock: format!("galera_schema.{tag}"),
        }
    }

    /// The SQL with which each pt-osc session takes a named lock, so that it can be found and killed later.
    pub(crate) fn register(&self) -> String {
        let locks: Vec<String> =
            (1..=SESSION_LOCK_COUNT).map(|number| format!("GET_LOCK('{}.{number}', 0)", self.lock)).collect();
        format!("DO {}", locks.join(" OR "))
    }

    pub(crate) fn qualified_name(&self, table: &str) -> String {
        format!("{}.{}", quote_name(&self.database), quote_name(table))
    }

    /// The RENAME TABLE that atomically swaps the table and its copy.
    pub(crate) fn swap(&self) -> String {
        format!(
            "RENAME TABLE {table} TO {old}, {new} TO {table}",
            table = self.qualified_name(&self.table),
            old = self.qualified_name(&self.old),
            new = self.qualified_name(&self.new)
        )
    }
}

/// The sessions, triggers and tables of a pt-osc run that exist on one node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Traces {
    /// Threads of the tool's sessions.
    pub(crate) sessions: Vec<u32>,
    /// The tool's triggers on the original table.
    pub(crate) triggers: Vec<String>,
    /// The copy is there.
    pub(crate) new: bool,
    /// The table that was swapped out is there.
    pub(crate) old: bool,
}

impl Traces {
    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    pub(crate) fn swapped(&self) -> bool {
        self.old && !self.new
    }
}

/// Finds the sessions, triggers and tables of this pt-osc run on a node.
pub(crate) async fn traces(session: &mut Session, names: &Names) -> Result<Traces, ClusterError> {
    let locks: Vec<String> =
        (1..=SESSION_LOCK_COUNT).map(|number| format!("SELECT IS_USED_LOCK('{}.{number}')", names.lock)).collect();
    let sql = format!(
        "{}; SELECT table_name FROM information_schema.tables WHERE table_schema = {database} AND table_name IN ({}, {}); \
         SELECT trigger_name FROM information_schema.triggers WHERE event_object_schema = {database} AND event_object_table = {} AND \
         LOCATE({}, action_statement) > 0",
        locks.join(" UNION ALL "),
        quote_text(&names.new),
        quote_text(&names.old),
        quote_text(&names.table),
        quote_text(&quote_name(&names.new)),
        database = quote_text(&names.database),
    );
    let [locks, tables, triggers] = &session.query_sets(&sql).await?;
    let mut found = Traces::default();
    for row in locks.iter() {
        found.sessions.extend(row.get::<Option<u32>>(0)?);
    }
    for row in tables.iter() {
        let name: String = row.get(0)?;
        found.new |= name.eq_ignore_ascii_case(&names.new);
        found.old |= name.eq_ignore_ascii_case(&names.old);
    }
    for row in triggers.iter() {
        found.triggers.push(row.get(0)?);
    }
    Ok(found)
}

/// Tables whose names look as if an earlier copy of the table had left them, by this program or by the tool alone.
pub(crate) async fn leftovers(session: &mut Session, copy: &TableCopy) -> Result<Vec<String>, ClusterError> {
    // Plain names (letters, digits, `_`, `-`) mean nothing special in a pattern.
    let cut: String = copy.table.chars().take(48).collect();
    let pattern = format!("^(_+{}_(new|old)|_{cut}_[0-9a-f]{{6}}_(new|old))$", copy.table);
    let sql = format!(
        "SELECT table_name FROM information_schema.tables WHERE table_schema = {} AND table_name REGEXP {}",
        quote_text(&copy.database),
        quote_text(&pattern)
    );
    session.query(&sql).await?.column()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_the_runs_own_and_fit() {
        let copy = TableCopy {
            database: "app".to_owned(),
            table: "t".repeat(64),
            alter: String::new(),
            adds_unique: false,
            guards: Vec::new(),
            renames_constraints: false,
        };
        let names = Names::of("20261121-060000-3fa9c1", &copy);
        assert!(names.new.len() <= 64 && names.new.ends_with("_3fa9c1_new"), "{}", names.new);
        assert_ne!(names.old, Names::of("20261121-060000-3fa9c2", &copy).old);
        assert!(names.register().len() < 400);
    }
}
