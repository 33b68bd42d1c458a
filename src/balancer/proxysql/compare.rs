//! At the end of a run: ProxySQL's servers now, against those from before the run's first drain.

use std::collections::{BTreeMap, BTreeSet};

use super::layout::Tables;
use super::servers::ServerRow;
use super::{BeforeDrain, ProxySql, described};
use crate::balancer::Error;

impl ProxySql {
    /// Puts the recorded rows back where a runtime table was saved after the last return. Returns a sentence on each server that
    /// differs all the same, which is somebody's change as a rule.
    pub(super) async fn compare_with_start(&self, found: &BeforeDrain) -> Result<Vec<String>, Error> {
        let mut admin = self.connect().await?;
        let (was, now) = (&found.tables, self.tables(&mut admin).await?);
        let memory = self.write(&mut admin, &now.memory, &now.as_listed(&now.memory, was, None)).await?;
        let mut tables = vec![
            ("mysql_servers", was.memory.clone(), memory),
            ("runtime_mysql_servers", without_layout(was), without_layout(&now)),
        ];
        if let Some(disk) = self.restore_disk(&mut admin, found, None).await {
            tables.push(("disk.mysql_servers", found.disk.clone(), disk));
        }
        admin.close().await;
        let mut differences = Vec::new();
        // Tables that show the same change get one sentence.
        let mut by_change: BTreeMap<String, Vec<&str>> = BTreeMap::new();
        for (table, was, now) in &tables {
            changes(was, now).for_each(|change| by_change.entry(change).or_default().push(table));
        }
        for (change, tables) in by_change {
            let (label, tables) = (&self.login.label, tables.join(" and "));
            differences.push(format!("{label} is not as the run found it. In {tables}, {change}."));
        }
        Ok(differences)
    }
}

/// What is in force, without what monitors change by themselves: one row for each server and family, in the family's first host
/// group.
fn without_layout(tables: &Tables) -> Vec<ServerRow> {
    let mut heaviest = BTreeMap::new();
    let mut rows = Vec::from_iter(tables.runtime.iter().filter(|row| !row.is_removed()));
    rows.sort_by_key(|row| (row.weight, row.max_connections));
    for row in rows {
        let hostgroup = match tables.group(row.hostgroup) {
            Some(group) => group.writer,
            None if tables.moved.contains(&row.hostgroup) => tables.moved.first().copied().unwrap_or(row.hostgroup),
            None => row.hostgroup,
        };
        // The mark of an heir lasts until the monitor's next check.
        let is_heirs = tables.group(row.hostgroup).is_some_and(|it| it.backups_read && it.reader == row.hostgroup);
        let saved = if is_heirs && row.status == "OFFLINE_SOFT" { row.with_status("ONLINE") } else { row.as_saved() };
        heaviest.insert((hostgroup, row.server()), ServerRow { hostgroup, ..saved });
    }
    heaviest.into_values().collect()
}

/// Says of each server whose rows differ what it had and what it has.
fn changes<'a>(was: &'a [ServerRow], now: &'a [ServerRow]) -> impl Iterator<Item = String> {
    let servers = BTreeSet::from_iter(was.iter().chain(now).map(ServerRow::server));
    servers.into_iter().filter_map(move |server| {
        let [was, now] = [was, now].map(|rows| BTreeSet::from_iter(rows.iter().filter(|row| row.server() == server)));
        if was == now {
            return None;
        }
        let text = |rows: BTreeSet<_>| if rows.is_empty() { "no row".to_owned() } else { described(rows.into_iter()) };
        let ((host, port), had, has) = (server, text(was), text(now));
        Some(match had == has {
            true => format!("{host}:{port} has another comment or option"),
            false => format!("{host}:{port} had {had}, and has {has}"),
        })
    })
}
