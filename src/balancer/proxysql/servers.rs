//! Rows of `mysql_servers` and the statements that make one set of rows out of another.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use super::admin::Record;

/// One row of `mysql_servers` or `runtime_mysql_servers`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct ServerRow {
    pub hostgroup: u32,
    pub host: String,
    pub port: u16,
    /// ONLINE, SHUNNED, OFFLINE_SOFT or OFFLINE_HARD, in upper case.
    pub status: String,
    pub weight: u64,
    pub max_connections: u64,
    /// All other columns, whatever this version of ProxySQL has.
    pub other: BTreeMap<String, Option<String>>,
}

/// A server, whatever its host groups.
pub(super) type Server<'a> = (&'a str, u16);

impl ServerRow {
    /// Reads a row; `None` when it is not one of these tables.
    pub(super) fn read(mut record: Record) -> Option<Self> {
        let mut take = |column: &str| record.remove(column).flatten();
        Some(Self {
            hostgroup: take("hostgroup_id")?.parse().ok()?,
            host: take("hostname")?,
            port: take("port")?.parse().ok()?,
            status: take("status")?.to_ascii_uppercase(),
            weight: take("weight")?.parse().ok()?,
            max_connections: take("max_connections")?.parse().ok()?,
            other: record,
        })
    }

    pub(super) fn server(&self) -> Server<'_> {
        (&self.host, self.port)
    }

    pub(super) fn key(&self) -> (u32, &str, u16) {
        (self.hostgroup, &self.host, self.port)
    }

    /// Of the servers that may write, a Galera monitor takes those with the highest rank.
    pub(super) fn rank(&self) -> (u64, &str, u16) {
        (self.weight, &self.host, self.port)
    }

    /// What does not depend on the host group or on what a monitor does with the row.
    pub(super) fn attributes(&self) -> (u64, u64, &BTreeMap<String, Option<String>>) {
        (self.weight, self.max_connections, &self.other)
    }

    /// Whether new sessions go to this server.
    pub(super) fn is_usable(&self) -> bool {
        self.status == "ONLINE" && self.weight > 0 && self.max_connections > 0
    }

    /// New sessions are kept away by an administrator.
    pub(super) fn blocks_new_sessions(&self) -> bool {
        matches!(&*self.status, "OFFLINE_SOFT" | "OFFLINE_HARD") || (self.weight == 0 && self.max_connections == 0)
    }

    /// Whether `mysql_servers` can hold its status. The runtime table of ProxySQL 3 also has `SHUNNED_AWS_BGD`.
    pub(super) fn has_known_status(&self) -> bool {
        ["ONLINE", "SHUNNED", "OFFLINE_SOFT", "OFFLINE_HARD"].contains(&self.status.as_str())
    }

    /// `OFFLINE_HARD`: ProxySQL treats the server as one that it does not have.
    pub(super) fn is_removed(&self) -> bool {
        self.status == "OFFLINE_HARD"
    }

    /// The row as a SAVE or a peer stores it: a shunned server is ONLINE there.
    pub(super) fn as_saved(&self) -> Self {
        if self.status.starts_with("SHUNNED") { self.with_status("ONLINE") } else { self.clone() }
    }

    /// The row with neither weight nor connections: a Galera monitor leaves that alone.
    pub(super) fn zeroed(&self) -> Self {
        Self { weight: 0, max_connections: 0, ..self.clone() }
    }

    pub(super) fn with_status(&self, status: &str) -> Self {
        Self { status: status.to_owned(), ..self.clone() }
    }

    /// The row with what differs between `old` and `new`.
    pub(super) fn with_change(&self, old: &Self, new: &Self) -> Self {
        fn pick<T: PartialEq + Clone>(own: &T, old: &T, new: &T) -> T {
            if old == new { own.clone() } else { new.clone() }
        }
        let mut other = self.other.clone();
        other.extend(
            new.other
                .iter()
                .filter(|(name, value)| old.other.get(*name) != Some(*value))
                .map(|(n, v)| (n.clone(), v.clone())),
        );
        Self {
            status: pick(&self.status, &old.status, &new.status),
            weight: pick(&self.weight, &old.weight, &new.weight),
            max_connections: pick(&self.max_connections, &old.max_connections, &new.max_connections),
            other,
            ..self.clone()
        }
    }

    fn columns(&self) -> BTreeMap<&str, String> {
        let mut columns: BTreeMap<&str, String> = self
            .other
            .iter()
            .map(|(name, value)| (name.as_str(), value.as_deref().map_or_else(|| "NULL".into(), quote)))
            .collect();
        columns.insert("hostgroup_id", self.hostgroup.to_string());
        columns.insert("hostname", quote(&self.host));
        columns.insert("port", self.port.to_string());
        columns.insert("status", quote(&self.status));
        columns.insert("weight", self.weight.to_string());
        columns.insert("max_connections", self.max_connections.to_string());
        columns
    }

    fn condition(&self) -> String {
        format!("hostgroup_id={} AND hostname={} AND port={}", self.hostgroup, quote(&self.host), self.port)
    }
}

/// A text for SQLite.
pub(super) fn quote(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

/// The row of the same server and host group.
pub(super) fn row_with_same_key<'a>(rows: &'a [ServerRow], row: &ServerRow) -> Option<&'a ServerRow> {
    rows.iter().find(|other| other.key() == row.key())
}

/// The statements that turn `from` into `to` in a table, one row each: first what is changed, then what is
/// new, at last what goes, so that no server is missing in between.
pub(super) fn change_statements(table: &str, from: &[ServerRow], to: &[ServerRow]) -> Vec<String> {
    let mut sql = Vec::new();
    for new in to {
        if let Some(old) = row_with_same_key(from, new) {
            let before = old.columns();
            let set: Vec<String> = new
                .columns()
                .into_iter()
                .filter(|(name, value)| before.get(name) != Some(value))
                .map(|(name, value)| format!("{name}={value}"))
                .collect();
            if !set.is_empty() {
                sql.push(format!("UPDATE {table} SET {} WHERE {}", set.join(","), new.condition()));
            }
        }
    }
    for new in to.iter().filter(|new| row_with_same_key(from, new).is_none()) {
        let (names, values): (Vec<&str>, Vec<String>) = new.columns().into_iter().unzip();
        sql.push(format!("INSERT INTO {table} ({}) VALUES ({})", names.join(","), values.join(",")));
    }
    for old in from.iter().filter(|old| row_with_same_key(to, old).is_none()) {
        sql.push(format!("DELETE FROM {table} WHERE {}", old.condition()));
    }
    sql
}

/// `now` as it must be once `from` has become `to` there: what somebody else has changed besides is theirs.
pub(super) fn apply_changes_to(from: &[ServerRow], to: &[ServerRow], now: &[ServerRow]) -> BTreeSet<ServerRow> {
    let new = to.iter().filter(|row| row_with_same_key(from, row).is_none() && row_with_same_key(now, row).is_none());
    let kept = now.iter().filter_map(|row| match (row_with_same_key(from, row), row_with_same_key(to, row)) {
        (Some(_), None) => None,
        (Some(old), Some(new)) => Some(row.with_change(old, new)),
        (None, _) => Some(row.clone()),
    });
    kept.chain(new.cloned()).collect()
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// `10,2,ONLINE,200,200`: host group, node number, status, weight, connections.
    pub(in super::super) fn rows(text: &str) -> Vec<ServerRow> {
        let row = |row: &str| {
            let cells: Vec<&str> = row.split(',').collect();
            ServerRow {
                hostgroup: cells[0].parse().unwrap(),
                host: "127.0.0.1".into(),
                port: 46060 + cells[1].parse::<u16>().unwrap(),
                status: cells[2].into(),
                weight: cells[3].parse().unwrap(),
                max_connections: cells[4].parse().unwrap(),
                other: [("comment".to_owned(), Some("it's".to_owned()))].into(),
            }
        };
        text.split_whitespace().map(row).collect()
    }

    #[test]
    fn only_what_differs_is_changed() {
        let from = rows("10,1,ONLINE,1,1 10,2,ONLINE,1,1 20,2,ONLINE,1,1");
        let to = rows("10,1,ONLINE,1,1 10,2,SHUNNED,0,1 20,1,ONLINE,1,1");
        assert_eq!(
            change_statements("mysql_servers", &from, &to),
            [
                "UPDATE mysql_servers SET status='SHUNNED',weight=0 WHERE hostgroup_id=10 AND hostname='127.0.0.1' AND port=46062",
                "INSERT INTO mysql_servers (comment,hostgroup_id,hostname,max_connections,port,status,weight) VALUES \
                 ('it''s',20,'127.0.0.1',1,46061,'ONLINE',1)",
                "DELETE FROM mysql_servers WHERE hostgroup_id=20 AND hostname='127.0.0.1' AND port=46062",
            ]
        );
        assert_eq!(change_statements("mysql_servers", &from, &from), Vec::<String>::new());
    }

    #[test]
    fn what_somebody_else_changes_at_the_same_moment_is_carried_along() {
        let from = rows("10,1,ONLINE,1,1 10,2,ONLINE,1,1 20,2,ONLINE,1,1");
        let to = rows("10,1,ONLINE,1,1 10,2,OFFLINE_SOFT,1,1 30,2,ONLINE,1,1");
        for (now, expected) in [
            // Nobody: it is there, or nothing of it is.
            ("10,1,ONLINE,1,1 10,2,OFFLINE_SOFT,1,1 30,2,ONLINE,1,1", None),
            ("10,1,ONLINE,1,1 10,2,ONLINE,1,1 20,2,ONLINE,1,1", Some(&to)),
            // Other servers, and other columns of the same ones.
            ("10,1,ONLINE,7,1 10,2,OFFLINE_SOFT,7,1 30,2,ONLINE,7,1 10,3,ONLINE,1,1", None),
            // The server is gone.
            ("10,1,ONLINE,1,1 30,2,ONLINE,1,1", None),
        ] {
            let now = rows(now);
            let expected = expected.unwrap_or(&now).iter().cloned().collect();
            assert_eq!(apply_changes_to(&from, &to, &now), expected, "{now:?}");
        }
    }

    #[test]
    fn a_row_is_read_with_all_its_columns() {
        let record = |pairs: &[(&str, &str)]| {
            pairs.iter().map(|(name, value)| ((*name).to_owned(), Some((*value).to_owned()))).collect::<Record>()
        };
        let mut pairs = vec![
            ("hostgroup_id", "10"),
            ("hostname", "127.0.0.1"),
            ("port", "46062"),
            ("status", "online"),
            ("weight", "2"),
            ("max_connections", "3"),
            ("comment", "it's"),
        ];
        assert_eq!(ServerRow::read(record(&pairs)), rows("10,2,ONLINE,2,3").pop());
        pairs.remove(3);
        assert_eq!(ServerRow::read(record(&pairs)), None);
    }
}
