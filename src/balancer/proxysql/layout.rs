//! What to write into ProxySQL's tables so that a node is drained, and so that it is back: decisions without I/O.
//!
//! Two things are kept apart. What a LOAD publishes is made from what is in force, so that it changes the node and nothing
//! else: neither the host groups that a monitor has laid out, nor an edit that somebody has not published yet. And
//! `mysql_servers` is afterwards what its administrator left there, with the node marked as drained, so that a LOAD of
//! somebody else does not end the drain.
//!
//! `OFFLINE_SOFT` is the mark. In a group of `mysql_galera_hostgroups` the monitor sets every healthy node to ONLINE again
//! within seconds; there `weight=0, max_connections=0` holds, and a sole writer needs an heir.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::admin::Record;
use super::servers::{Server, ServerRow, row_with_same_key};
use crate::balancer::Standing;

/// An active row of `runtime_mysql_galera_hostgroups`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct GaleraGroup {
    pub writer: u32,
    pub backup: u32,
    pub reader: u32,
    pub offline: u32,
    pub max_writers: usize,
    /// `writer_is_also_reader=2`: the monitor makes readers of the backups, and only of them.
    pub backups_read: bool,
}

impl GaleraGroup {
    /// Reads a row; `None` when it is not of that table. The outer `None` of an inactive row is in `Some(None)`.
    pub(super) fn read(record: &Record) -> Option<Option<Self>> {
        let number = |column: &str| record.get(column)?.as_deref()?.parse::<u32>().ok();
        let group = Self {
            writer: number("writer_hostgroup")?,
            backup: number("backup_writer_hostgroup")?,
            reader: number("reader_hostgroup")?,
            offline: number("offline_hostgroup")?,
            max_writers: number("max_writers")? as usize,
            backups_read: number("writer_is_also_reader")? == 2,
        };
        Some((number("active")? == 1).then_some(group))
    }

    fn has(&self, hostgroup: u32) -> bool {
        [self.writer, self.backup, self.reader, self.offline].contains(&hostgroup)
    }
}

/// Weights and connections that people gave a drained node, by host group, host and port.
pub(super) type Given = BTreeMap<(u32, String, u16), (Option<u64>, Option<u64>)>;

/// All that was read at one moment.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Tables {
    /// `mysql_servers`: what an administrator edits.
    pub memory: Vec<ServerRow>,
    /// `runtime_mysql_servers`: what is in force, after the monitors have had their say.
    pub runtime: Vec<ServerRow>,
    /// The active Galera groups.
    pub groups: Vec<GaleraGroup>,
    /// Host groups that other monitors lay out: replication host groups, for example.
    #[serde(default)]
    pub moved: BTreeSet<u32>,
    /// The readers' host group of each replication group, by that of its writers. Only the present ones count.
    #[serde(skip)]
    pub reader_of: BTreeMap<u32, u32>,
}

impl Tables {
    /// The runtime rows of a server, without those that are only waiting for their last session to end.
    pub(super) fn runtime_rows_of<'a>(&'a self, server: Server<'a>) -> impl Iterator<Item = &'a ServerRow> {
        self.live_rows().filter(move |row| row.server() == server)
    }

    /// `OFFLINE_HARD` is what a row becomes that was taken out, until its last session ends; or an administrator said so.
    fn live_rows(&self) -> impl Iterator<Item = &ServerRow> {
        let said = |row: &ServerRow| self.memory.iter().any(|own| own.key() == row.key() && own.status == row.status);
        self.runtime.iter().filter(move |row| row.status != "OFFLINE_HARD" || said(row))
    }

    /// Whether the monitor of a Galera group has a say in where the server stands.
    pub(super) fn is_monitored(&self, server: Server<'_>) -> bool {
        self.groups_of(server).next().is_some()
    }

    pub(super) fn group(&self, hostgroup: u32) -> Option<&GaleraGroup> {
        self.groups.iter().find(|group| group.has(hostgroup))
    }

    /// The Galera groups in which the server stands.
    fn groups_of<'a>(&'a self, server: Server<'a>) -> impl Iterator<Item = &'a GaleraGroup> {
        self.groups.iter().filter(move |group| self.runtime_rows_of(server).any(|row| group.has(row.hostgroup)))
    }

    /// The other servers of the host groups of these `nodes` that take no sessions. ProxySQL may serve further clusters.
    pub(super) fn other_servers_down<'a>(&'a self, nodes: &[Server<'a>]) -> BTreeSet<Server<'a>> {
        let home = |row: &ServerRow| self.group(row.hostgroup).map_or(row.hostgroup, |group| group.writer);
        let homes = BTreeSet::from_iter(nodes.iter().flat_map(|node| self.runtime_rows_of(*node)).map(home));
        let beside = self.runtime.iter().filter(|row| homes.contains(&home(row))).map(ServerRow::server);
        beside
            .filter(|it| !nodes.contains(it) && self.runtime_rows_of(*it).all(|row| !self.standing(row).is_usable()))
            .collect()
    }

    /// Whether the server stands in the offline group of a Galera group, and nobody has drained it.
    pub(super) fn is_offline_by_monitor(&self, server: Server<'_>) -> bool {
        let is_offline =
            |row: &ServerRow| self.group(row.hostgroup).is_some_and(|group| group.offline == row.hostgroup);
        self.runtime_rows_of(server).any(|row| is_offline(row) && !row.blocks_new_sessions())
    }

    /// Whether a monitor decides which servers are in the host group.
    pub(super) fn is_managed_by_monitor(&self, hostgroup: u32) -> bool {
        self.group(hostgroup).is_some() || self.moved.contains(&hostgroup)
    }

    /// What is in force, as a LOAD would leave it alone.
    pub(super) fn in_force(&self) -> Vec<ServerRow> {
        // SHUNNED is ProxySQL's own finding, and would never end by itself once it was written. Only among the writers of a
        // Galera group the monitor writes it, and ends it.
        let found_out = |row: &&ServerRow| {
            row.status == "SHUNNED"
                && self.group(row.hostgroup).is_none_or(|group| group.writer != row.hostgroup)
                && !self.memory.iter().any(|own| own.key() == row.key() && own.status == row.status)
        };
        // No drain begins beside an unknown status. A node that is out must return all the same, as by anybody's LOAD.
        let is_own = |row: &ServerRow| found_out(&row) || !row.has_known_status();
        self.live_rows().map(|row| if is_own(row) { row.with_status("ONLINE") } else { row.clone() }).collect()
    }

    /// One of the `members` that stands in one Galera group with `node` and is not where a healthy one belongs.
    pub(super) fn misplaced_server(&self, node: Server<'_>, members: &[Server<'_>]) -> Option<String> {
        let groups: Vec<&GaleraGroup> = self.groups_of(node).collect();
        self.live_rows().filter(|row| row.server() != node && members.contains(&row.server())).find_map(|row| {
            let group = groups.iter().find(|group| group.has(row.hostgroup))?;
            let waits_as_backup = || {
                self.runtime_rows_of(row.server())
                    .any(|other| other.hostgroup == group.backup && other.status == "ONLINE")
            };
            let fine = match &*row.status {
                _ if row.hostgroup == group.offline => false,
                "SHUNNED" => row.hostgroup == group.writer && waits_as_backup(),
                _ => true,
            };
            (!fine).then(|| format!("{}:{} is {} in host group {}", row.host, row.port, row.status, row.hostgroup))
        })
    }

    /// `rows`, with the rows of `node` marked as drained.
    fn with_drain_marks(&self, rows: Vec<ServerRow>, node: Server<'_>, ours: impl Fn(u32) -> bool) -> Vec<ServerRow> {
        let mark = |row: ServerRow| {
            if row.server() != node {
                row
            } else if self.group(row.hostgroup).is_some() {
                row.zeroed()
            } else if ours(row.hostgroup) && row.status != "OFFLINE_HARD" {
                row.with_status("OFFLINE_SOFT")
            } else {
                row
            }
        };
        rows.into_iter().map(mark).collect()
    }

    /// What a LOAD has to publish so that `node` is drained; the error says why it must not be.
    pub(super) fn runtime_for_drain(
        &self,
        node: Server<'_>,
        ours: impl Fn(u32) -> bool,
    ) -> Result<Vec<ServerRow>, String> {
        let mut image = self.with_drain_marks(self.with_heirs_released(node, self.in_force()), node, ours);
        for group in self.groups_of(node) {
            promote_backup_writer(group, node, self, &mut image)?;
        }
        self.check_a_backup_reads(node, &image)?;
        Ok(image)
    }

    /// `mysql_servers` for the time of the drain.
    pub(super) fn memory_for_drain(
        &self,
        found: &Tables,
        node: Server<'_>,
        ours: impl Fn(u32) -> bool,
    ) -> Vec<ServerRow> {
        self.with_drain_marks(self.as_listed(&self.memory, found, Some(node)), node, ours)
    }

    /// Whether a row of a LOAD would take sessions. One of a shunned server is ONLINE there only until ProxySQL finds it down again.
    fn would_serve(&self, row: &ServerRow) -> bool {
        row.is_usable() && self.runtime_rows_of(row.server()).any(|now| self.standing(now).is_usable())
    }

    /// At its next check the monitor must still find a backup that reads.
    fn check_a_backup_reads(&self, node: Server<'_>, image: &[ServerRow]) -> Result<(), String> {
        for group in self.groups_of(node).filter(|group| group.backups_read) {
            let is_other_reader =
                |row: &ServerRow| row.hostgroup == group.reader && row.server() != node && row.is_usable();
            let able: BTreeSet<Server<'_>> = image
                .iter()
                .filter(|row| group.has(row.hostgroup) && self.would_serve(row))
                .map(ServerRow::server)
                .collect();
            if self.runtime.iter().any(is_other_reader) && able.len() <= group.max_writers {
                return Err(format!(
                    "Without {}:{} there would be no reader in host group {} (writer_is_also_reader=2, max_writers={}); it is not \
                     drained.",
                    node.0, node.1, group.reader, group.max_writers
                ));
            }
        }
        Ok(())
    }

    /// One row of the drained node as it was `found`, with what people have changed since.
    pub(super) fn restored_row(&self, row: &ServerRow, found: &[ServerRow], given: &Given) -> ServerRow {
        let of_node = || found.iter().filter(|was| was.server() == row.server());
        let Some(was) = of_node().find(|was| was.key() == row.key()).or_else(|| of_node().next()) else {
            return row.clone();
        };
        let mut row = row.clone();
        if self.group(row.hostgroup).is_none() {
            if row.status == "OFFLINE_SOFT" {
                row.status.clone_from(&was.status);
            }
            return row;
        }
        let (weight, connections) = self.limits_given_to(&row, given);
        if row.weight == 0 {
            row.weight = weight.unwrap_or(was.weight);
        }
        if row.max_connections == 0 {
            row.max_connections = connections.unwrap_or(was.max_connections);
        }
        row
    }

    /// Weights and connections that people have given the node since it was `found`, and that a drain takes from it again.
    pub(super) fn limits_given_since(&self, found: &Tables, node: Server<'_>) -> Given {
        let listed = self.as_listed(&self.memory, found, Some(node));
        let rows = listed.iter().filter(|row| row.server() == node && self.group(row.hostgroup).is_some());
        rows.map(|row| {
            let was = row_with_same_key(&found.memory, row);
            let new =
                |value: fn(&ServerRow) -> u64| Some(value(row)).filter(|new| *new > 0 && was.map(value) != Some(*new));
            ((row.hostgroup, row.host.clone(), row.port), (new(|row| row.weight), new(|row| row.max_connections)))
        })
        .collect()
    }

    /// A row that only a monitor has made has what its server was given elsewhere.
    fn limits_given_to(&self, row: &ServerRow, given: &Given) -> (Option<u64>, Option<u64>) {
        let is_listed = row_with_same_key(&self.memory, row).is_some();
        let of_it = given.iter().filter(|((hostgroup, host, port), _)| {
            (host.as_str(), *port) == row.server() && (!is_listed || *hostgroup == row.hostgroup)
        });
        of_it.fold((None, None), |sum, (_, more)| (sum.0.or(more.0), sum.1.or(more.1)))
    }

    /// `mysql_servers` for the time after the drain.
    pub(super) fn memory_for_return(&self, found: &Tables, node: Server<'_>, given: &Given) -> Vec<ServerRow> {
        let repair = |row: ServerRow| {
            if row.server() == node { self.restored_row(&row, &found.memory, given) } else { row }
        };
        self.as_listed(&self.memory, found, Some(node)).into_iter().map(repair).collect()
    }

    /// What a LOAD has to publish so that `node` is back. It changes only the rows of the node and of its heir, so it undoes
    /// nothing that a monitor or an administrator has done meanwhile.
    ///
    /// A monitor keeps a desynced node in the offline group, whatever its `read_only`. One that `has_read_only` is left there
    /// until the monitor's next check.
    pub(super) fn runtime_for_return(
        &self,
        found: &Tables,
        node: Server<'_>,
        given: &Given,
        has_read_only: bool,
    ) -> Vec<ServerRow> {
        let repair = |row: ServerRow| {
            if row.server() == node { self.restored_row(&row, &found.runtime, given) } else { row }
        };
        let mut image: Vec<ServerRow> = self.in_force().into_iter().map(repair).collect();
        if has_read_only {
            self.demote_to_reader(node, &mut image);
            return image;
        }
        for group in found.groups_of(node).filter(|group| self.groups.contains(group)) {
            let is_writer = |row: &ServerRow| row.hostgroup == group.writer && row.status == "ONLINE";
            let was_writer = |server: Server<'_>| found.runtime_rows_of(server).any(is_writer);
            let own_in = |image: &[ServerRow], hostgroup: u32| {
                image.iter().find(|row| row.server() == node && row.hostgroup == hostgroup).cloned()
            };
            let heirs = image.iter().filter(|row| is_writer(row) && !was_writer(row.server()));
            let heir = heirs.min_by_key(|row| row.rank()).filter(|_| was_writer(node)).cloned();
            if let Some(own) = own_in(&image, group.offline) {
                let places =
                    if heir.is_some() { found.places_as_backup(group, node) } else { found.places_in(group, node) };
                found.place(&mut image, group, &own, places);
            }
            if let Some((heir, own)) =
                heir.zip(own_in(&image, group.backup)).filter(|(heir, own)| own.rank() > heir.rank())
            {
                found.place(&mut image, group, &own, found.places_in(group, node));
                found.place(&mut image, group, &heir, found.places_as_backup(group, heir.server()));
            }
        }
        image
    }

    /// Moves `node` from the writers and backup writers to the readers. A monitor would do that too late, so that writes fail
    /// and then lose their connections. That of a replication group does not even look at a server that is `OFFLINE_SOFT`.
    fn demote_to_reader(&self, node: Server<'_>, image: &mut Vec<ServerRow>) {
        let of_galera =
            self.groups.iter().flat_map(|group| [(group.backup, group.reader), (group.writer, group.reader)]);
        for (writers, readers) in self.reader_of.clone().into_iter().chain(of_galera) {
            let Some(at) = image.iter().position(|row| row.server() == node && row.hostgroup == writers) else {
                continue;
            };
            let row = image.remove(at);
            // SHUNNED is what a Galera monitor calls a writer that waits as a backup.
            let row = if row.status == "SHUNNED" { row.with_status("ONLINE") } else { row };
            let as_reader = ServerRow { hostgroup: readers, ..row };
            if row_with_same_key(image, &as_reader).is_none() {
                image.push(as_reader);
            }
        }
    }

    /// Gives the server of `row` just these places in a Galera group. They get the attributes that they have in these tables,
    /// unless somebody has changed the server's since.
    fn place(&self, image: &mut Vec<ServerRow>, group: &GaleraGroup, row: &ServerRow, places: Vec<(u32, String)>) {
        let server = row.server();
        let (now, others): (Vec<_>, _) =
            image.drain(..).partition(|it| it.server() == server && group.has(it.hostgroup));
        *image = others;
        let is_edited =
            now.iter().any(|it| self.runtime_rows_of(server).all(|was| was.attributes() != it.attributes()));
        for (hostgroup, status) in places {
            let was = self.runtime_rows_of(server).find(|it| it.hostgroup == hostgroup).filter(|_| !is_edited);
            let base = was.or_else(|| now.iter().find(|it| it.hostgroup == hostgroup)).unwrap_or(row);
            image.push(ServerRow { hostgroup, status, ..base.clone() });
        }
    }

    /// The host groups and states of a server in a Galera group.
    fn places_in(&self, group: &GaleraGroup, server: Server<'_>) -> Vec<(u32, String)> {
        let rows = self.runtime_rows_of(server).filter(|row| group.has(row.hostgroup));
        rows.map(|row| (row.hostgroup, row.status.clone())).collect()
    }

    /// The same as a backup writer, which reads if the server does now.
    fn places_as_backup(&self, group: &GaleraGroup, server: Server<'_>) -> Vec<(u32, String)> {
        let mut places = self.places_in(group, server);
        places.retain(|(hostgroup, _)| *hostgroup == group.reader);
        places.extend([(group.writer, "SHUNNED".to_owned()), (group.backup, "ONLINE".to_owned())]);
        places
    }

    /// Whether the node is a backup writer that the monitor will not promote, because the writers now come before it.
    pub(super) fn stays_backup(&self, node: Server<'_>) -> bool {
        self.runtime_rows_of(node).filter(|row| row.is_usable()).any(|own| {
            self.group(own.hostgroup).filter(|group| own.hostgroup == group.backup).is_some_and(|group| {
                let writers = self.runtime.iter().filter(|row| row.hostgroup == group.writer && row.is_usable());
                writers.filter(|writer| writer.rank() > own.rank()).count() >= group.max_writers
            })
        })
    }

    /// The tables as the monitors will lay them out once `standby` has given up its `read_only`, to write in the place of `node`.
    pub(super) fn with_writable_standby(&self, node: Server<'_>, standby: Server<'_>) -> Result<Self, String> {
        let mut runtime = self.runtime.clone();
        let Some(reader) = self.runtime_rows_of(standby).find(|row| row.is_usable()) else { return Ok(self.clone()) };
        for own in self.runtime_rows_of(node).filter(|row| row.is_usable()) {
            let hostgroup = match self.group(own.hostgroup) {
                Some(group) if own.hostgroup == group.writer => group.backup,
                None if self.moved.contains(&own.hostgroup) => own.hostgroup,
                _ => continue,
            };
            runtime.push(ServerRow { hostgroup, ..reader.clone() });
        }
        // Unless writers read too, the standby leaves the readers.
        for group in self.groups_of(node) {
            let reads = |server: Server<'_>| self.runtime_rows_of(server).any(|row| row.hostgroup == group.reader);
            let is_other =
                |row: &ServerRow| row.hostgroup == group.reader && row.server() != standby && row.is_usable();
            if reads(standby) && !reads(node) && !self.runtime.iter().any(is_other) {
                return Err(format!(
                    "{}:{} would have to take the writes, and is the last reader of host group {}.",
                    standby.0, standby.1, group.reader
                ));
            }
        }
        Ok(Self { runtime, ..self.clone() })
    }

    /// Whether `other` is sure to get some of the writes of `node`: they share a host group that was `written` to, or all of
    /// that node's groups. In a group that a monitor lays out, `read_only` decides instead.
    pub(super) fn shares_writes(&self, node: Server<'_>, other: Server<'_>, written: &BTreeSet<u32>) -> bool {
        let groups = |server| {
            BTreeSet::from_iter(self.runtime_rows_of(server).filter(|row| row.is_usable()).map(|row| row.hostgroup))
        };
        let own = groups(node);
        let shared =
            Vec::from_iter(groups(other).into_iter().filter(|it| own.contains(it) && !self.is_managed_by_monitor(*it)));
        shared.iter().any(|hostgroup| shared.len() == own.len() || written.contains(hostgroup))
    }

    /// Whether nothing of a drain is in force for `node`.
    pub(super) fn is_back(&self, found: &Tables, node: Server<'_>, given: &Given) -> bool {
        self.runtime_rows_of(node).all(|row| self.restored_row(row, &found.runtime, given) == *row)
    }

    /// What a row means for new sessions.
    pub(super) fn standing(&self, row: &ServerRow) -> Standing {
        let group = self.group(row.hostgroup);
        match &*row.status {
            "OFFLINE_HARD" => Standing::Maintenance,
            "OFFLINE_SOFT" => Standing::Draining,
            _ if row.weight == 0 || row.max_connections == 0 => Standing::Draining,
            _ if group.is_some_and(|group| row.hostgroup == group.offline) => Standing::Down,
            "ONLINE" if group.is_some_and(|group| row.hostgroup == group.backup) => Standing::Backup,
            "ONLINE" => Standing::Serving,
            _ => Standing::Down,
        }
    }
}

/// When `node` is the only writer of the group that takes sessions, the heaviest backup takes its place, as the
/// monitor itself would choose: in the same LOAD, so that the group is never without a writer and never has two.
fn promote_backup_writer(
    group: &GaleraGroup,
    node: Server<'_>,
    tables: &Tables,
    image: &mut Vec<ServerRow>,
) -> Result<(), String> {
    let writes = |row: &ServerRow| row.hostgroup == group.writer && row.status == "ONLINE";
    let Some(writer) = tables.runtime_rows_of(node).find(|row| writes(row)) else { return Ok(()) };
    if image.iter().any(|row| writes(row) && row.server() != node && tables.would_serve(row)) {
        return Ok(());
    }
    let heir = image
        .iter()
        .filter(|row| row.hostgroup == group.backup && row.server() != node && tables.would_serve(row))
        .max_by_key(|row| row.rank())
        .cloned()
        .ok_or_else(|| {
            format!(
                "{}:{} is the only writer of host group {} and no backup could take its place; it is not drained. A node \
                 becomes a backup once its read_only is off.",
                writer.host, writer.port, group.writer
            )
        })?;
    let put = |image: &mut Vec<ServerRow>, row: ServerRow| {
        image.retain(|other| other.key() != row.key());
        image.push(row);
    };
    put(image, writer.zeroed().with_status("SHUNNED"));
    put(image, ServerRow { hostgroup: group.backup, ..writer.zeroed() });
    image.retain(|row| row.key() != heir.key());
    put(image, ServerRow { hostgroup: group.writer, ..heir });
    Ok(())
}

#[cfg(test)]
pub(super) mod tests {
    use super::super::servers::tests::rows;
    use super::*;

    const NODE3: Server<'static> = ("127.0.0.1", 46063);
    pub(in super::super) const NODE2: Server<'static> = ("127.0.0.1", 46062);

    fn plain(memory: &str, runtime: &str) -> Tables {
        Tables { memory: rows(memory), runtime: rows(runtime), ..Tables::default() }
    }

    pub(in super::super) fn galera(memory: &str, runtime: &str) -> Tables {
        let groups = vec![GaleraGroup {
            writer: 10,
            backup: 20,
            reader: 30,
            offline: 9999,
            max_writers: 1,
            backups_read: false,
        }];
        Tables { groups, ..plain(memory, runtime) }
    }

    pub(in super::super) fn sorted(mut rows: Vec<ServerRow>) -> Vec<ServerRow> {
        rows.sort();
        rows
    }

    pub(in super::super) const MEMORY: &str = "10,1,ONLINE,100,200 10,2,ONLINE,200,200 10,3,ONLINE,300,200";
    /// The layout of one writer among three, as measured (max_writers=1, writer_is_also_reader=0).
    pub(in super::super) const ONE_WRITER: &str =
        "10,1,SHUNNED,100,200 10,2,SHUNNED,200,200 10,3,ONLINE,300,200 20,1,ONLINE,100,200 20,2,ONLINE,200,200";

    #[test]
    fn a_plain_host_group_is_drained_with_offline_soft() {
        let drained = plain(MEMORY, MEMORY).runtime_for_drain(NODE2, |_| true).unwrap();
        assert_eq!(drained, rows("10,1,ONLINE,100,200 10,2,OFFLINE_SOFT,200,200 10,3,ONLINE,300,200"));
    }

    #[test]
    fn a_server_that_is_gone_blocks_no_drain_and_takes_no_sessions() {
        let one_dead_reader = galera(MEMORY, "10,3,ONLINE,300,200 30,1,SHUNNED,100,200 30,2,ONLINE,200,200");
        assert_eq!(one_dead_reader.misplaced_server(NODE2, &[NODE2, NODE3]), None);

        let backups = "10,3,ONLINE,300,200 20,1,ONLINE,100,200 20,2,SHUNNED,200,200";
        let drained = galera(MEMORY, backups).runtime_for_drain(NODE3, |_| true).unwrap();
        assert!(drained.contains(&rows("10,1,ONLINE,100,200")[0]), "{drained:?}");
    }

    #[test]
    fn the_sole_writer_hands_over_in_the_same_load() {
        // Measured: stable against three checks of the monitor, no failed statement (f7).
        let drained = galera(MEMORY, ONE_WRITER).runtime_for_drain(NODE3, |_| true).unwrap();
        assert_eq!(
            sorted(drained),
            sorted(rows(
                "10,1,SHUNNED,100,200 10,2,ONLINE,200,200 10,3,SHUNNED,0,0 20,1,ONLINE,100,200 20,3,ONLINE,0,0"
            ))
        );
    }

    #[test]
    fn a_backup_or_one_of_several_writers_loses_weight_and_connections() {
        for (runtime, expected) in [
            (
                ONE_WRITER,
                ONE_WRITER
                    .replace(",2,SHUNNED,200,200", ",2,SHUNNED,0,0")
                    .replace(",2,ONLINE,200,200", ",2,ONLINE,0,0"),
            ),
            (MEMORY, MEMORY.replace("200,200 10,3", "0,0 10,3")),
        ] {
            let drained = galera(MEMORY, runtime).runtime_for_drain(NODE2, |_| true).unwrap();
            assert_eq!(sorted(drained), sorted(rows(&expected)), "{runtime}");
        }
    }

    #[test]
    fn the_last_one_is_not_drained() {
        for tables in [
            galera("10,3,ONLINE,1,1", "10,3,ONLINE,1,1"),
            galera(MEMORY, "10,3,ONLINE,1,1 9999,1,ONLINE,1,1 9999,2,ONLINE,1,1"),
            galera(MEMORY, "10,3,ONLINE,1,1 20,1,ONLINE,0,0"),
        ] {
            let why = tables.runtime_for_drain(NODE3, |_| true).unwrap_err();
            assert!(why.contains("46063") && why.contains("not drained"), "{why}");
        }
    }

    #[test]
    fn a_layout_with_an_ill_server_is_seen() {
        for (runtime, expected) in [
            (ONE_WRITER, None),
            ("10,1,ONLINE,1,1 10,2,SHUNNED,1,1 10,3,ONLINE,1,1", Some("127.0.0.1:46062 is SHUNNED in host group 10")),
            ("10,1,ONLINE,1,1 9999,2,ONLINE,1,1 10,3,ONLINE,1,1", Some("127.0.0.1:46062 is ONLINE in host group 9999")),
            ("10,1,ONLINE,1,1 10,2,ONLINE,1,1 9999,3,ONLINE,1,1", None),
        ] {
            assert_eq!(
                galera(MEMORY, runtime).misplaced_server(NODE3, &[("127.0.0.1", 46061), NODE2, NODE3]).as_deref(),
                expected,
                "{runtime}"
            );
        }
    }

    #[test]
    fn the_way_back_is_what_was_found() {
        let found = galera(MEMORY, ONE_WRITER);
        let runtime = found.runtime_for_drain(NODE3, |_| true).unwrap();
        let memory = found.memory_for_drain(&found, NODE3, |_| true);
        assert_eq!(memory, rows(&MEMORY.replace("300,200", "0,0")));
        let now = Tables { memory, runtime, ..found.clone() };
        let given = Given::new();
        assert!(!now.is_back(&found, NODE3, &given) && now.runtime_rows_of(NODE3).all(ServerRow::blocks_new_sessions));
        assert_eq!(sorted(now.runtime_for_return(&found, NODE3, &given, false)), sorted(rows(ONE_WRITER)));
        assert_eq!(now.memory_for_return(&found, NODE3, &given), found.memory);
    }

    #[test]
    fn a_server_that_fell_ill_meanwhile_stays_where_the_monitor_put_it() {
        let found = galera(MEMORY, ONE_WRITER);
        let ill = "10,2,ONLINE,200,200 10,3,SHUNNED,0,0 9999,1,ONLINE,100,200 20,3,ONLINE,0,0";
        let now = galera(ill, ill);
        assert_eq!(
            sorted(now.runtime_for_return(&found, NODE3, &Given::new(), false)),
            sorted(rows("9999,1,ONLINE,100,200 10,2,SHUNNED,200,200 20,2,ONLINE,200,200 10,3,ONLINE,300,200"))
        );
    }

    #[test]
    fn a_return_undoes_no_failover() {
        for (node, now, expected) in [
            // n3 has got `read_only` during the turn of n2.
            (NODE2, "10,1,ONLINE,100,200 10,2,SHUNNED,0,0 20,2,ONLINE,0,0 30,3,ONLINE,300,200", ",0,0/,200,200"),
            // n3 has got it during its own turn.
            (NODE3, "10,1,SHUNNED,100,200 10,2,ONLINE,200,200 20,1,ONLINE,100,200 30,3,ONLINE,0,0", ",0,0/,300,200"),
            // n1 has got the highest weight during the turn of n3.
            (
                NODE3,
                "10,1,ONLINE,900,200 10,2,SHUNNED,200,200 10,3,SHUNNED,0,0 20,2,ONLINE,200,200 20,3,ONLINE,0,0",
                ",0,0/,300,200",
            ),
        ] {
            let (drained, back) = expected.split_once('/').unwrap();
            let image = galera(MEMORY, now).runtime_for_return(&galera(MEMORY, ONE_WRITER), node, &Given::new(), false);
            assert_eq!(sorted(image), sorted(rows(&now.replace(drained, back))), "{now}");
        }
    }

    #[test]
    fn a_desynced_writer_takes_its_place_back_unless_it_has_read_only() {
        let offline = "10,1,SHUNNED,100,200 10,2,ONLINE,200,200 20,1,ONLINE,100,200 9999,3,ONLINE,0,0";
        for (has_read_only, expected) in [(false, ONE_WRITER), (true, &offline.replace(",0,0", ",300,200"))] {
            let found = galera(MEMORY, ONE_WRITER);
            let image = galera(MEMORY, offline).runtime_for_return(&found, NODE3, &Given::new(), has_read_only);
            assert_eq!(sorted(image), sorted(rows(expected)));
        }
    }

    #[test]
    fn a_writer_of_a_replication_group_that_has_got_read_only_returns_as_a_reader() {
        for (found, expected) in [
            ("10,2,ONLINE,200,200 20,2,ONLINE,7,200", "20,2,ONLINE,7,200"),
            ("10,2,ONLINE,200,200", "20,2,ONLINE,200,200"),
            ("10,2,ONLINE,200,200 77,2,ONLINE,1,1", "20,2,ONLINE,200,200 77,2,ONLINE,1,1"),
        ] {
            let with_others = |own: &str| format!("10,3,ONLINE,300,200 20,1,ONLINE,100,200 {own}");
            let drained = with_others(&found.replace("ONLINE", "OFFLINE_SOFT"));
            let now = Tables { reader_of: [(10, 20)].into(), ..plain(MEMORY, &drained) };
            for (has_read_only, expected) in [(true, expected), (false, found)] {
                let found = plain(MEMORY, &with_others(found));
                let image = now.runtime_for_return(&found, NODE2, &Given::new(), has_read_only);
                assert_eq!(sorted(image), sorted(rows(&with_others(expected))));
            }
        }
    }

    #[test]
    fn a_writer_of_a_galera_group_that_has_got_read_only_leaves_its_heir_in_place() {
        for (found, now) in [
            (
                ONE_WRITER,
                "10,1,SHUNNED,100,200 10,2,ONLINE,200,200 20,1,ONLINE,100,200 10,3,SHUNNED,0,0 20,3,ONLINE,0,0",
            ),
            (MEMORY, "10,1,ONLINE,100,200 10,2,ONLINE,200,200 10,3,ONLINE,0,0"),
        ] {
            let image = galera(MEMORY, now).runtime_for_return(&galera(MEMORY, found), NODE3, &Given::new(), true);
            let others = now.split_once(" 10,3").unwrap().0;
            assert_eq!(sorted(image), sorted(rows(&format!("{others} 30,3,ONLINE,300,200"))));
        }
    }

    #[test]
    fn writes_are_shared_in_a_group_that_got_some_or_in_all_groups() {
        let (own, as_writer, as_reader) = ("10,3,ONLINE,9,9 30,3,ONLINE,9,9", "10,2,ONLINE,1,1", "30,2,ONLINE,1,1");
        for (other, written, expected) in [
            (as_writer, &[10][..], true),
            (as_writer, &[], false),
            (as_reader, &[10], false),
            ("10,2,ONLINE,1,1 30,2,ONLINE,1,1", &[], true),
            ("10,2,ONLINE,0,1", &[10], false),
        ] {
            let (runtime, written) = (format!("{own} {other}"), written.iter().copied().collect());
            assert_eq!(plain(&runtime, &runtime).shares_writes(NODE3, NODE2, &written), expected, "{other}");
            assert!(!galera(&runtime, &runtime).shares_writes(NODE3, NODE2, &written), "{other}");
        }
    }

    #[test]
    fn a_backup_stays_one_behind_a_heavier_writer() {
        let back = "10,2,ONLINE,200,200 10,3,SHUNNED,300,200 20,3,ONLINE,300,200";
        assert!(!galera(MEMORY, back).stays_backup(NODE3));
        assert!(galera(MEMORY, &back.replace("2,ONLINE,200", "2,ONLINE,900")).stays_backup(NODE3));
    }

    #[test]
    fn a_standby_with_read_only_can_take_over_unless_it_is_the_last_reader() {
        let two_readers = galera(MEMORY, "10,3,ONLINE,300,200 30,1,ONLINE,100,200 30,2,ONLINE,200,200");
        assert!(two_readers.runtime_for_drain(NODE3, |_| true).is_err());
        assert!(two_readers.with_writable_standby(NODE3, NODE2).unwrap().runtime_for_drain(NODE3, |_| true).is_ok());
        let one_reader = galera(MEMORY, "10,3,ONLINE,300,200 30,2,ONLINE,200,200");
        assert!(one_reader.with_writable_standby(NODE3, NODE2).unwrap_err().contains("last reader"));
    }

    #[test]
    fn a_weight_that_was_given_in_one_host_group_is_not_given_in_another() {
        let found = galera("10,2,ONLINE,200,200 30,2,ONLINE,7,200", "10,2,ONLINE,200,200 30,2,ONLINE,200,200");
        let now = "10,2,ONLINE,150,200 30,2,ONLINE,0,0";
        let given = galera(now, now).limits_given_since(&found, NODE2);
        let drained = "10,2,ONLINE,0,0 30,2,ONLINE,0,0";
        let now = galera(drained, &format!("{drained} 20,2,ONLINE,0,0"));
        assert_eq!(now.memory_for_return(&found, NODE2, &given), rows("10,2,ONLINE,150,200 30,2,ONLINE,7,200"));
        assert_eq!(now.limits_given_to(&rows("20,2,ONLINE,0,0")[0], &given), (Some(150), None));
    }

    #[test]
    fn what_is_published_is_what_is_in_force() {
        // An edit of somebody, a server that ProxySQL has shunned, and one that is only waiting for its last session.
        let runtime = "10,1,ONLINE,100,200 10,2,ONLINE,200,200 10,3,SHUNNED,300,200 10,4,OFFLINE_HARD,1,1";
        let now = plain(&MEMORY.replace("100,200", "7,200"), runtime);
        let drained = now.runtime_for_drain(NODE2, |_| true).unwrap();
        assert_eq!(drained, rows("10,1,ONLINE,100,200 10,2,OFFLINE_SOFT,200,200 10,3,ONLINE,300,200"));
        let memory = now.memory_for_drain(&now, NODE2, |_| true);
        assert_eq!(memory, rows("10,1,ONLINE,7,200 10,2,OFFLINE_SOFT,200,200 10,3,ONLINE,300,200"));
    }
}
