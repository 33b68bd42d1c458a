//! A LOAD that publishes other rows than those which the administrator keeps in `mysql_servers`.
//!
//! The table holds these rows only for a moment. So that a kill in that moment loses none of the administrator's, a note of the
//! [`Load`] lies in a table beside it. Both are in ProxySQL's memory, and a restart drops both.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use serde_json::json;

use super::admin::Admin;
use super::servers::{ServerRow, apply_changes_to, change_statements, quote, row_with_same_key};
use super::{BeforeDrain, ProxySql};
use crate::balancer::{Error, Trouble};

/// What `mysql_servers` holds before a LOAD, during it, and after it.
#[derive(Serialize, Deserialize)]
pub(super) struct Load {
    pub before: Vec<ServerRow>,
    pub image: Vec<ServerRow>,
    pub after: Vec<ServerRow>,
}

impl Load {
    /// What the table should hold, if it holds `now` since this was cut off: the rows from after it, with what somebody has
    /// edited since.
    fn finish(&self, now: &[ServerRow]) -> Vec<ServerRow> {
        let has = |rows: &[ServerRow], row: &ServerRow| row_with_same_key(rows, row).is_some();
        let with_edit = |row: &ServerRow| {
            // Where the image lacks the row, an edit of its server has met the row that a monitor has made of it.
            let is_stand_in =
                |it: &&ServerRow| it.server() == row.server() && has(&self.image, it) && !has(&self.after, it);
            match row_with_same_key(now, row) {
                None if has(&self.before, row) && has(&self.image, row) => None,
                own => Some(match own.or_else(|| now.iter().find(is_stand_in)) {
                    Some(seen) if !self.before.contains(seen) => row_with_same_key(&self.image, seen)
                        .map_or_else(|| seen.clone(), |was| row.with_change(was, seen)),
                    _ => row.clone(),
                }),
            }
        };
        let is_new = |row: &&ServerRow| ![&self.before, &self.image, &self.after].iter().any(|rows| has(rows, row));
        self.after.iter().filter_map(with_edit).chain(now.iter().filter(is_new).cloned()).collect()
    }
}

/// The name of the note's table. It is that of one drain, so no other drain acts on the note.
fn note_table(found: &BeforeDrain) -> String {
    let host = found.host.replace(|it: char| !it.is_ascii_alphanumeric(), "_");
    format!("galera_schema_load_{host}_{}_{}", found.port, found.uptime)
}

impl ProxySql {
    /// Brings the image into force, and leaves in `mysql_servers` what is to be there afterwards.
    pub(super) async fn publish(&self, admin: &mut Admin, found: &BeforeDrain, load: &Load) -> Result<(), Error> {
        let image = BTreeSet::from_iter(&load.image);
        let note = (image != BTreeSet::from_iter(&load.after)).then(|| note_table(found));
        if let Some(table) = &note {
            admin
                .change(&format!("CREATE TABLE {table} AS SELECT {} AS note", quote(&json!(load).to_string())))
                .await?;
        }
        // An edit that comes at this moment is not ours to publish.
        let is_ours = BTreeSet::from_iter(&self.write(admin, &load.before, &load.image).await?) == image;
        if is_ours {
            admin.change("LOAD MYSQL SERVERS TO RUNTIME").await?;
        }
        self.write(admin, &load.image, if is_ours { &load.after } else { &load.before }).await?;
        if let Some(table) = &note {
            admin.change(&format!("DROP TABLE {table}")).await?;
        }
        if is_ours { Ok(()) } else { Err(self.concurrent_edit_error()) }
    }

    /// Gives `mysql_servers` its rows back, if a [`ProxySql::publish`] of this drain was cut off.
    pub(super) async fn finish_cut_off_load(&self, admin: &mut Admin, found: &BeforeDrain) -> Result<(), Error> {
        let table = note_table(found);
        if !admin.table_names().await?.contains(&table) {
            return Ok(());
        }
        let note = admin.value(&format!("SELECT note FROM {table}")).await?.unwrap_or_default();
        let load: Load = serde_json::from_str(&note).map_err(|_| self.unexpected_format(&table))?;
        let now = self.server_rows(admin, "mysql_servers").await?;
        self.write(admin, &now, &load.finish(&now)).await?;
        admin.change(&format!("DROP TABLE {table}")).await.map(drop)
    }

    /// Changes the memory table as `from` becomes `to`, and reads it back. What people change at the same moment stays.
    pub(super) async fn write(
        &self,
        admin: &mut Admin,
        from: &[ServerRow],
        to: &[ServerRow],
    ) -> Result<Vec<ServerRow>, Error> {
        for sql in change_statements("mysql_servers", from, to) {
            admin.change(&sql).await?;
        }
        let now = self.server_rows(admin, "mysql_servers").await?;
        if apply_changes_to(from, to, &now) == now.iter().cloned().collect() {
            Ok(now)
        } else {
            Err(self.concurrent_edit_error())
        }
    }

    fn concurrent_edit_error(&self) -> Error {
        self.error(Trouble::NotObeyed, "ProxySQL's mysql_servers is not what was written; is somebody else editing it?")
    }
}

#[cfg(test)]
mod tests {
    use super::super::servers::tests::rows;
    use super::*;

    #[test]
    fn a_load_that_was_cut_off_is_finished_around_later_edits() {
        let (before, after) = ("10,1,ONLINE,9,9 10,2,ONLINE,9,9", "10,1,ONLINE,0,0 10,2,ONLINE,9,9");
        let image = "10,1,SHUNNED,0,0 30,2,ONLINE,9,9";
        let load = Load { before: rows(before), image: rows(image), after: rows(after) };
        for (now, expected) in [
            (before, after),
            ("10,1,SHUNNED,0,0 10,2,ONLINE,9,9 30,2,ONLINE,9,9", after),
            (image, after),
            (after, after),
            ("10,1,SHUNNED,7,0 30,2,ONLINE,5,9 30,3,ONLINE,1,1", "10,1,ONLINE,7,0 10,2,ONLINE,5,9 30,3,ONLINE,1,1"),
            ("30,2,ONLINE,9,9", "10,2,ONLINE,9,9"),
        ] {
            assert_eq!(BTreeSet::from_iter(load.finish(&rows(now))), BTreeSet::from_iter(rows(expected)), "{now}");
        }
    }
}
