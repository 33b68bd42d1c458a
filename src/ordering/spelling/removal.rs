//! DROP and TRUNCATE TABLE take no further names. So a RENAME, which does, first moves the table out of the appliers' way.

use super::comments::comment_for_all_servers;
use super::conditions::{alters_instantly, table_has};
use super::form::{Form, Spelling, join_per_table, replaced_default};
use super::written_out::{READS_AS_PRINTED, copy_definition_and_clauses};
use crate::ddl::ast::{Body, Kind};
use crate::ordering::graph::{TableGraph, Tables};
use crate::ordering::statement::Ddl;
use crate::quirk::Quirk;
use crate::sql::{TableName, quote_name};

/// What the name of a table begins with between its RENAME and its DROP. `verify` reports one that is left.
pub(crate) const DISCARDED_PREFIX: &str = "galera_schema_shadow_discarded_";
/// The same for a table that each node drops by itself.
pub(crate) const AWAITING_DROP_PREFIX: &str = "galera_schema_shadow_discarded_at_";
/// The settings under which a server takes an old definition, which DROP and TRUNCATE do not check. `innodb_strict_mode`
/// must stay: a replica ignores SET STATEMENT, and gets only those settings that the binary log has for each statement.
const LENIENT_SETTINGS: &str =
    "sql_mode = ALLOW_INVALID_DATES, check_constraint_checks = 0, foreign_key_checks = 0, sql_notes = 0";

/// What becomes of a table that has been renamed away.
#[derive(Clone, Copy)]
pub(super) enum Disposal {
    InToi,
    /// It is left for each node to drop. The number goes into its name, so that no node can have that one already.
    OnEachNode(u64),
}

impl TableGraph {
    /// The spelling of a DROP or TRUNCATE TABLE that deletes no file, but leaves the rows in tables named
    /// [`AWAITING_DROP_PREFIX`]. `stamp` must be a new number each time.
    pub(crate) fn spell_as_rename_away(&self, ddl: &Ddl, stamp: u64) -> Option<Spelling> {
        let disposal = Disposal::OnEachNode(stamp);
        match (&ddl.tree.body, ddl.tree.kind) {
            _ if self.removed_by(ddl).is_empty() || !Quirk::RenameIfExists.is_in(self.server.dialect.version) => None,
            (Body::TruncateTable { table, .. }, _) => self.truncate(ddl, &ddl.name(table), disposal),
            (Body::Drop(drop), Kind::DropTable) => self.drop_table(ddl, drop.if_exists, disposal),
            _ => None,
        }
    }

    /// The tables whose files a DROP or TRUNCATE TABLE deletes.
    pub(crate) fn removed_by(&self, ddl: &Ddl) -> Tables {
        match ddl.tree.kind {
            Kind::DropTable | Kind::TruncateTable => &self.own_tables(ddl) & &self.tables,
            _ => Tables::new(),
        }
    }

    /// Swaps an empty copy in. LIKE copies neither foreign keys nor triggers, so the table must have none.
    pub(super) fn truncate(&self, ddl: &Ddl, table: &TableName, disposal: Disposal) -> Option<Spelling> {
        let has_keys = self.foreign_keys.iter().any(|key| key.child == *table || key.parent == *table);
        if has_keys || self.has_triggers(table) || self.server.rejects_rename {
            return None;
        }
        let mut then = self.clone();
        let empty = then.spare_name(table, Disposal::InToi);
        then.tables.insert(empty.clone());
        let [name, empty, full] = [table, &empty, &then.spare_name(table, disposal)].map(TableName::quoted);
        let is_copied_whole =
            "engine = 'InnoDB' AND table_type = 'BASE TABLE' AND create_options NOT LIKE '%DIRECTORY%'";
        let lenient =
            |sql: String| Spelling::plain(sql.clone()).with_settings(&ddl.with_other_sql(&sql), LENIENT_SETTINGS);
        let (create, corrections) = match &ddl.definition {
            Some(definition) => {
                let (body, corrections) = copy_definition_and_clauses(definition, ddl.dialect.version)?;
                (
                    lenient(format!("CREATE TABLE {empty} {body}")).with_precondition(READS_AS_PRINTED.to_owned()),
                    corrections,
                )
            }
            None => (lenient(format!("CREATE TABLE {empty} LIKE {name}")), ddl.rounded_defaults.clone()?),
        };
        let mut parts = vec![
            on_error(&format!("BEGIN DROP TABLE IF EXISTS {empty}; RESIGNAL; END")),
            create.with_precondition(table_has(table, is_copied_whole)),
        ];
        if !corrections.is_empty() {
            parts.push(lenient(format!("ALTER TABLE {empty} {}", corrections.join(", "))));
        }
        let swap = ddl.with_other_sql(&format!("RENAME TABLE {name} TO {full}, {empty} TO {name}"));
        parts.push(then.spell_as_one_statement(&swap, &then.locks(&swap).unordered, true)?);
        if let Disposal::InToi = disposal {
            parts.push(Spelling::plain(format!("DROP TABLE {full}")));
        }
        Some(Spelling::steps(parts, None))
    }

    /// Renames the tables away from the triggers that write to them, and drops their foreign keys. Then no applier
    /// opens them any more.
    pub(super) fn drop_table(&self, ddl: &Ddl, if_exists: bool, disposal: Disposal) -> Option<Spelling> {
        let named = self.own_tables(ddl);
        let dropped = &named & &self.tables;
        // The foreign key of a child that stays would follow the RENAME.
        if !self.children(&dropped).is_subset(&dropped) || dropped != named && !if_exists || self.server.rejects_rename
        {
            return None;
        }
        let (mut then, mut pairs, mut discarded) = (self.clone(), Vec::new(), Tables::new());
        for table in &dropped {
            let spare = then.spare_name(table, disposal);
            then.rename(table, &spare);
            pairs.push(format!("{} TO {}", table.quoted(), spare.quoted()));
            discarded.insert(spare);
        }
        let rename = Ddl::new(&format!("RENAME TABLE {}", pairs.join(", ")), ddl.dialect, None, self.server);
        let unordered = &self.locks(ddl).unordered | &self.locks(&rename).unordered;
        // DROP TABLE leaves a view alone.
        let are_tables = dropped.iter().map(|table| table_has(table, "table_type <> 'VIEW'"));
        let mut parts =
            vec![are_tables.fold(self.spell_as_one_statement(&rename, &unordered, true)?, Spelling::with_precondition)];
        for table in discarded.iter().filter(|table| then.is_child(table)) {
            parts.push(then.drop_foreign_keys(ddl, table, &discarded)?);
        }
        if let Disposal::OnEachNode(_) = disposal {
            let with_keys = dropped.iter().filter(|table| self.is_child(table));
            return Some(
                with_keys.map(alters_instantly).fold(Spelling::steps(parts, None), Spelling::with_precondition),
            );
        }
        let drop = |tables: &Tables| {
            Spelling::plain(format!("DROP TABLE IF EXISTS {}", join_per_table(tables, |it| it, ", ")))
        };
        if self.contenders_by_cascade(&dropped).is_empty() {
            // A replica that filters by table may have run the RENAME for the old names, or skipped it for the new ones.
            parts.extend([drop(&(&discarded | &dropped)), drop(&dropped)]);
        } else {
            // Appliers go on locking the old names for a trigger.
            parts.push(drop(&discarded));
        }
        Some(Spelling::steps(parts, None))
    }

    /// Frees the parents of one of the tables `discarded`.
    fn drop_foreign_keys(&self, ddl: &Ddl, table: &TableName, discarded: &Tables) -> Option<Spelling> {
        let keys = self.foreign_keys.iter().filter(|key| key.child == *table);
        let clauses = Vec::from_iter(keys.map(|key| format!("DROP FOREIGN KEY {}", quote_name(&key.name))));
        let step = ddl.with_other_sql(&format!("ALTER TABLE {} {}", table.quoted(), clauses.join(", ")));
        let locks = self.locks(&step);
        let mut alter = self.with_keys(&step, &(&locks.unordered - discarded), true)?;
        // A replica that ignores the table has skipped the RENAME.
        alter.form = Form::Statement(alter.sql().replacen(
            "TABLE",
            &format!("TABLE {}", comment_for_all_servers("IF EXISTS")),
            1,
        ));
        let replace = self.replace_by_stub(table, &(&locks.connected - discarded));
        Some(Spelling::steps(
            vec![
                on_error(&replace.with_settings(&step, LENIENT_SETTINGS).as_step()),
                alter.with_settings(&step, LENIENT_SETTINGS),
            ],
            None,
        ))
    }

    /// Removes a table whose definition no ALTER TABLE takes. That deletes its file in TOI.
    fn replace_by_stub(&self, table: &TableName, connected: &Tables) -> Spelling {
        let head = comment_for_all_servers(&format!("CREATE OR REPLACE TABLE {} (id INT PRIMARY KEY", table.quoted()));
        let names = if connected.is_empty() {
            " ".to_owned()
        } else {
            self.server.comment_for_first_node(&replaced_default(connected))
        };
        Spelling::plain(format!("{head}{names}{}", comment_for_all_servers("DEFAULT 0)")))
    }

    /// A free name in the database of `beside`.
    fn spare_name(&self, beside: &TableName, disposal: Disposal) -> TableName {
        let prefix = match disposal {
            Disposal::InToi => DISCARDED_PREFIX.to_owned(),
            Disposal::OnEachNode(stamp) => format!("{AWAITING_DROP_PREFIX}{stamp}_"),
        };
        let mut number = 1;
        loop {
            let name = TableName::new(&beside.database, format!("{prefix}{number}"));
            if !self.tables.contains(&name) {
                return name;
            }
            number += 1;
        }
    }
}

/// The first step of a block, which runs `step` if a later one fails.
fn on_error(step: &str) -> Spelling {
    Spelling::plain(format!("DECLARE EXIT HANDLER FOR SQLEXCEPTION {step}"))
}
