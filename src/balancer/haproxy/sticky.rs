//! Stick tables: what they remember of a drained server sends sessions to it all the same.
//!
//! `stick on src` and `stick on dst` (the usual way to have one writer) store the server of a session under a key, and
//! the next session with that key goes there, drain or not. So the entries for a drained server are cleared; the next
//! session is rebalanced, and the table remembers its new server. Peers may bring old entries back, which is why
//! each look looks for them again.

use std::fmt;
use std::net::IpAddr;

use super::tables::Server;
use super::{HaProxy, Process};
use crate::balancer::{Error, Trouble};

/// Entries of a stick table that send sessions to a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct StickEntries {
    table: String,
    /// The server's number, which is what the table holds.
    server: u64,
    entries: usize,
    /// Entries under the same number that are for a server of another name, in a table that several backends share.
    strangers: usize,
}

impl StickEntries {
    /// Whether the table is that of `backend`, or stands alone and may serve any.
    pub(super) fn may_steer(&self, backend: &str, servers: &[Server]) -> bool {
        self.table == backend || servers.iter().all(|server| server.backend != self.table)
    }
}

impl fmt::Display for StickEntries {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Stick table {} sends {} key(s) to the drained server.", self.table, self.entries)
    }
}

impl HaProxy {
    /// What the stick tables remember of the node's places.
    pub(super) async fn stick_entries_of(
        &self,
        process: Process,
        node: &str,
        servers: &[Server],
    ) -> Result<Vec<StickEntries>, Error> {
        let places = self.servers_of_node(node, servers)?;
        let prefix = process.prefix();
        let mut stuck = Vec::new();
        for table in tables_in_use(&self.socket.ask(&format!("{prefix}show table")).await?) {
            // A table has the name of its backend, or stands alone and serves any. That of a backend of somebody
            // else's is none of our business.
            let whose = places.iter().filter(|place| place.backend == table);
            let whose: Vec<&&Server> = match whose.collect::<Vec<_>>() {
                own if !own.is_empty() => own,
                _ if servers.iter().any(|server| server.backend == table) => continue,
                _ => places.iter().collect(),
            };
            let mut ids: Vec<u64> = whose.iter().map(|place| place.id).collect();
            ids.sort_unstable();
            ids.dedup();
            for id in ids {
                let command = format!("{prefix}show table {table} data.server_id eq {id}");
                // An error is the answer of a table that holds something else than servers.
                let keys = server_keys(&self.socket.ask(&command).await?);
                let own = |key: &Option<String>| {
                    key.as_ref().is_none_or(|key| whose.iter().any(|place| place.name == *key || place.address == *key))
                };
                let entries = keys.iter().filter(|key| own(key)).count();
                if entries > 0 {
                    stuck.push(StickEntries {
                        table: table.clone(),
                        server: id,
                        entries,
                        strangers: keys.len() - entries,
                    });
                }
            }
        }
        Ok(stuck)
    }

    /// Clears the stick table entries that point at `node`.
    pub(super) async fn unstick(&self, process: Process, node: &str, servers: &[Server]) -> Result<(), Error> {
        for StickEntries { table, server, strangers, .. } in self.stick_entries_of(process, node, servers).await? {
            if strangers > 0 {
                return Err(self.error(
                    Trouble::Refused,
                    format!(
                        "Stick table {table} is shared by backends whose servers have other numbers, so its entries \
                         for {node} cannot be cleared alone. A drain would not keep these clients away."
                    ),
                )
                .hint("Give the servers the same `id` in all backends that share the table, or each backend a table of its own."));
            }
            self.send_change(process, &format!("clear table {table} data.server_id eq {server}")).await?;
        }
        Ok(())
    }

    /// Gives `entries` to the server `heir`, unless their table sends other keys elsewhere.
    pub(super) async fn point_at(&self, process: Process, entries: &StickEntries, heir: &Server) -> Result<(), Error> {
        let (prefix, table) = (process.prefix(), &entries.table);
        let shown = self.socket.ask(&format!("{prefix}show table {table}")).await?;
        let keys = client_keys(&shown);
        if keys.len() > entries.entries {
            return Ok(());
        }
        for key in keys {
            // An entry also holds its server's name, which counts first and cannot be set. So the entry is made anew.
            let id = heir.id;
            let renew =
                format!("clear table {table} key {key}; {prefix}set table {table} key {key} data.server_id {id}");
            self.send_change(process, &renew).await?;
        }
        Ok(())
    }
}

/// The key of each entry that is shown, if all are addresses or numbers. Any other key is a client's text, and goes into no command.
fn client_keys(show_table: &str) -> Vec<&str> {
    let entries = show_table.lines().filter(|line| line.starts_with("0x"));
    let keys = Vec::from_iter(entries.filter_map(|line| line.split(' ').find_map(|word| word.strip_prefix("key="))));
    let is_plain = |key: &&str| key.parse::<IpAddr>().is_ok() || key.parse::<u64>().is_ok();
    if keys.iter().all(is_plain) { keys } else { Vec::new() }
}

/// The names of the tables that hold anything: `# table: NAME, type: ip, size:1024, used:1`.
fn tables_in_use(show_table: &str) -> Vec<String> {
    let named = |line: &str| {
        let (name, rest) = line.strip_prefix("# table: ")?.split_once(", type:")?;
        let used = rest.rsplit_once("used:")?.1.trim();
        (used != "0").then(|| name.to_owned())
    };
    show_table.lines().filter_map(named).collect()
}

/// The `server_key` of each entry that is shown. Versions that keep the number only show none, and an entry that was
/// made without it shows `-`.
fn server_keys(show_table: &str) -> Vec<Option<String>> {
    let key = |line: &str| line.split(' ').find_map(|word| word.strip_prefix("server_key=")).map(str::to_owned);
    show_table.lines().filter(|line| line.starts_with("0x")).map(|line| key(line).filter(|key| key != "-")).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_the_tables_and_the_servers_in_them() {
        let tables = "# table: galera, type: ip, size:1024, used:1\n# table: idle, type: ip, size:1024, used:0\n\
            # table: peers/w, type: string, size:1048576, used:12\n\n";
        assert_eq!(tables_in_use(tables), ["galera", "peers/w"]);
        assert_eq!(tables_in_use("Unknown command"), Vec::<String>::new());
        let entries = "# table: galera, type: ip, size:1024, used:2\n\
            0x55d: key=127.0.0.1 use=0 exp=0 shard=0 server_id=2 server_key=n2\n0x55e: key=10.0.0.9 use=1 exp=7 server_id=2\n\
            0x55f: key=10.0.0.8 use=0 exp=7 server_id=2 server_key=-\n";
        assert_eq!(server_keys(entries), [Some("n2".to_owned()), None, None]);
        assert_eq!(client_keys(entries), ["127.0.0.1", "10.0.0.9", "10.0.0.8"]);
        assert!(client_keys(&entries.replace("10.0.0.9", "a;b")).is_empty());
        assert!(server_keys("Data type not stored in this table\n").is_empty());
    }
}
