//! What this program knows of ProxySQL's tables and status words, and what it does with others.
//!
//! A drain is known to be safe in plain, replication and Galera host groups: a real ProxySQL has passed the tests in those. A table
//! that a later version adds counts as published by a LOAD if its name is like that of today's.

use std::collections::BTreeSet;

use super::ProxySql;
use super::admin::{Admin, Record};
use crate::balancer::{Error, Trouble, UnknownLayout};

/// The tables of host groups whose monitors are known.
const KNOWN_GROUP_TABLES: [&str; 2] = ["mysql_replication_hostgroups", "mysql_galera_hostgroups"];

/// The tables besides `mysql_servers` that LOAD MYSQL SERVERS TO RUNTIME publishes.
async fn published_tables(admin: &mut Admin) -> Result<Vec<String>, Error> {
    let all = admin.table_names().await?;
    let is_published = |name: &&String| {
        let goes_with_servers =
            name.ends_with("_hostgroups") || name.starts_with("mysql_hostgroup_") || name.starts_with("mysql_servers_");
        name.starts_with("mysql_") && goes_with_servers && all.contains(&format!("runtime_{name}"))
    };
    Ok(all.iter().filter(is_published).cloned().collect())
}

fn cell<'a>(row: &'a Record, column: &str) -> Option<&'a str> {
    row.get(column)?.as_deref()
}

/// Whether a LOAD would change nothing. A runtime table may have more columns, and rows that ProxySQL has made itself.
fn is_in_force(memory: &[Record], runtime: Vec<Record>) -> bool {
    let loaded = runtime.into_iter().filter(|row| cell(row, "auto_generated") != Some("1")).map(|mut row| {
        row.retain(|column, _| memory.first().is_none_or(|own| own.contains_key(column)));
        row
    });
    BTreeSet::from_iter(loaded) == memory.iter().cloned().collect()
}

impl ProxySql {
    /// Refuses while a table that goes with `mysql_servers` holds edits that a LOAD would publish.
    pub(super) async fn refuse_unloaded_edits(&self, admin: &mut Admin) -> Result<(), Error> {
        for table in published_tables(admin).await? {
            let memory = admin.rows(&format!("SELECT * FROM {table}")).await?;
            if !is_in_force(&memory, admin.rows(&format!("SELECT * FROM runtime_{table}")).await?) {
                let text = format!(
                    "ProxySQL's table {table} holds edits that are not in force, and every LOAD publishes them. Nothing is loaded."
                );
                let advice = format!(
                    "Undo them, so that it equals runtime_{table}, or publish them (LOAD MYSQL SERVERS TO RUNTIME)."
                );
                return Err(self.error(Trouble::Refused, text).hint(advice));
            }
        }
        Ok(())
    }

    pub(super) async fn read_unknown_layout(&self, admin: &mut Admin) -> Result<Option<UnknownLayout>, Error> {
        let tables = self.tables(admin).await?;
        if let Some(row) = tables.runtime.iter().find(|row| !row.has_known_status()) {
            let setting = format!(
                "It shows {}:{} as {}. mysql_servers cannot hold that status, so the LOAD of a drain would end it.",
                row.host, row.port, row.status
            );
            return Ok(Some(UnknownLayout::new(setting, "Wait until ProxySQL has ended that status itself.")));
        }
        let of_nodes = self.members().into_iter().flat_map(|server| tables.runtime_rows_of(server));
        let hostgroups = BTreeSet::from_iter(of_nodes.map(|row| row.hostgroup.to_string()));
        for table in published_tables(admin).await? {
            if !table.ends_with("_hostgroups") || KNOWN_GROUP_TABLES.contains(&table.as_str()) {
                continue;
            }
            let rows = admin.rows(&format!("SELECT * FROM runtime_{table}")).await?;
            let cells = rows.iter().filter(|row| cell(row, "active") != Some("0")).flatten();
            let mut named =
                cells.filter(|(column, _)| column.ends_with("_hostgroup")).filter_map(|(_, it)| it.as_ref());
            if let Some(hostgroup) = named.find(|it| hostgroups.contains(*it)) {
                return Ok(Some(UnknownLayout::new(
                    format!(
                        "The table {table} lays out host group {hostgroup}, and no drain has been tried under its monitor."
                    ),
                    "For a roll, let mysql_galera_hostgroups lay out the nodes instead.",
                )));
            }
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_an_administrator_can_edit_is_compared() {
        let row = |cells: &[(&str, &str)]| {
            Record::from_iter(cells.iter().map(|(column, value)| ((*column).to_owned(), Some((*value).to_owned()))))
        };
        let listed = row(&[("writer_hostgroup", "81")]);
        let loaded = row(&[("writer_hostgroup", "81"), ("auto_generated", "0"), ("status", "NONE")]);
        let own = row(&[("writer_hostgroup", "91"), ("auto_generated", "1"), ("status", "AVAILABLE")]);
        assert!(is_in_force(std::slice::from_ref(&listed), vec![loaded.clone(), own.clone()]));
        assert!(is_in_force(&[], vec![own.clone()]));
        assert!(!is_in_force(&[listed], vec![own]));
        assert!(!is_in_force(&[], vec![loaded]));
    }
}
