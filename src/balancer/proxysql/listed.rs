//! The rows that an administrator has listed, where the runtime table has been saved over them: decisions without I/O.
//!
//! `SAVE MYSQL SERVERS FROM RUNTIME` replaces `mysql_servers` with the monitors' layout of that moment. A peer's fetch does the same,
//! and writes it to disk too. A desynced node then has only a row in the offline group. So the recorded rows are put back, with what
//! people have changed in them since.

use std::collections::BTreeSet;

use super::layout::Tables;
use super::servers::{Server, ServerRow, row_with_same_key};

/// The host groups among which one monitor moves a server.
#[derive(PartialEq)]
enum Family {
    /// By its writers' host group.
    Galera(u32),
    OtherMonitors,
    Plain(u32),
}

impl Tables {
    fn family(&self, row: &ServerRow) -> Family {
        match self.group(row.hostgroup) {
            Some(group) => Family::Galera(group.writer),
            None if self.moved.contains(&row.hostgroup) => Family::OtherMonitors,
            None => Family::Plain(row.hostgroup),
        }
    }

    /// The rows of the same server as `row` in its family.
    fn kin<'a>(&'a self, rows: &'a [ServerRow], row: &'a ServerRow) -> impl Iterator<Item = &'a ServerRow> {
        rows.iter().filter(move |other| other.server() == row.server() && self.family(other) == self.family(row))
    }

    /// `rows`, which were `found.memory` once, with the places that were recorded there. Unless the runtime table has been saved over
    /// them, they stay as they are. `drained` is the node that carries the marks of a drain.
    pub(super) fn as_listed(&self, rows: &[ServerRow], found: &Tables, drained: Option<Server<'_>>) -> Vec<ServerRow> {
        let is_managed = |row: &&ServerRow| self.is_managed_by_monitor(row.hostgroup);
        let is_extra = |row: &ServerRow| {
            row_with_same_key(&found.memory, row).is_none() && self.kin(&found.memory, row).next().is_some()
        };
        let is_made = |row: &ServerRow| is_extra(row) && self.is_made_by_monitor(row, rows, found, drained);
        let has_made_rows = rows.iter().filter(is_managed).any(is_made);
        let places = BTreeSet::from_iter(rows.iter().filter(is_managed).map(ServerRow::key));
        let in_force = found.runtime.iter().filter(is_managed).filter(|row| !row.is_removed());
        if !has_made_rows && places != BTreeSet::from_iter(in_force.map(ServerRow::key)) {
            return rows.to_vec();
        }
        // A row that a monitor has moved stays behind as OFFLINE_HARD until its last session ends, and is saved too.
        let is_left_behind =
            |row: &ServerRow| has_made_rows && row.is_removed() && self.kin(rows, row).any(|other| !other.is_removed());
        let live = Vec::from_iter(rows.iter().filter(|row| !is_left_behind(row)).cloned());
        let recorded = found.memory.iter().filter(is_managed).filter_map(|was| {
            match row_with_same_key(&live, was).or_else(|| self.kin(&live, was).next()) {
                Some(seen) => Some(self.with_edits(was, seen, found)),
                // A server that was in force is in every saved table, so somebody has deleted this one.
                None if self.kin(&found.runtime, was).any(|then| !then.is_removed()) => None,
                None => Some(was.clone()),
            }
        });
        let has_moved =
            |row: &ServerRow| self.kin(&found.memory, row).all(|was| row_with_same_key(&live, was).is_none());
        let is_theirs = |row: &&ServerRow| {
            let is_recorded = row_with_same_key(&found.memory, row).is_some();
            !is_managed(row) || !(is_recorded || is_made(row) || is_extra(row) && has_moved(row))
        };
        recorded.chain(live.iter().filter(is_theirs).cloned()).collect()
    }

    /// Whether a row that was not recorded is one that nobody would list by hand.
    fn is_made_by_monitor(
        &self,
        row: &ServerRow,
        rows: &[ServerRow],
        found: &Tables,
        drained: Option<Server<'_>>,
    ) -> bool {
        let is_copy = |other: &ServerRow| other.attributes() == row.attributes();
        let has_original = self.kin(&found.runtime, row).any(is_copy)
            || self.kin(rows, row).any(|other| other.key() != row.key() && is_copy(other));
        self.group(row.hostgroup).is_some_and(|group| [group.backup, group.offline].contains(&row.hostgroup))
            || drained == Some(row.server()) && row.blocks_new_sessions()
            || has_original && row_with_same_key(&found.runtime, row).is_some()
    }

    /// The recorded row `was`, with all in which `seen` differs from what was in force.
    fn with_edits(&self, was: &ServerRow, seen: &ServerRow, found: &Tables) -> ServerRow {
        let in_force = || self.kin(&found.runtime, seen).filter(|then| !then.is_removed());
        let then = in_force()
            .find(|then| then.attributes() == seen.attributes())
            .or_else(|| in_force().find(|then| then.key() == seen.key()))
            .or_else(|| in_force().next())
            .unwrap_or(was);
        was.with_change(&then.as_saved(), &seen.as_saved())
    }
}

#[cfg(test)]
mod tests {
    use super::super::layout::tests::{MEMORY, NODE2, ONE_WRITER, galera, sorted};
    use super::super::servers::tests::rows;

    #[test]
    fn recorded_rows_come_back_with_the_edits_of_people() {
        let others = "10,1,ONLINE,100,200 10,3,ONLINE,300,200 20,1,ONLINE,100,200";
        let drained = MEMORY.replace("200,200 10,3", "0,0 10,3");
        for (now, expected) in [
            (format!("{others} 9999,2,ONLINE,0,0"), drained.clone()),
            (format!("{others} 10,2,OFFLINE_HARD,0,0 20,2,OFFLINE_HARD,0,0 9999,2,ONLINE,0,0"), drained.clone()),
            // The writer is offline too, or has become a reader.
            ("10,1,ONLINE,100,200 9999,2,ONLINE,0,0 9999,3,ONLINE,300,200".into(), drained.clone()),
            ("10,1,ONLINE,100,200 9999,2,ONLINE,0,0 30,3,ONLINE,300,200".into(), drained.clone()),
            // Before the save, somebody has changed a weight, added a server, or deleted one.
            (format!("{others} 9999,2,ONLINE,0,0").replace(",100,", ",7,"), drained.replace(",100,", ",7,")),
            (format!("{others} 9999,2,ONLINE,0,0 10,4,ONLINE,1,1"), format!("{drained} 10,4,ONLINE,1,1")),
            ("10,3,ONLINE,300,200 9999,2,ONLINE,0,0".into(), drained.replace("10,1,ONLINE,100,200", "")),
            // Nothing was saved: a new reader is its administrator's.
            (format!("{drained} 30,1,ONLINE,100,200"), format!("{drained} 30,1,ONLINE,100,200")),
        ] {
            let found = galera(MEMORY, ONE_WRITER);
            assert_eq!(sorted(found.as_listed(&rows(&now), &found, Some(NODE2))), sorted(rows(&expected)), "{now}");
        }
    }
}
