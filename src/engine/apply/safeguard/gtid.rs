//! The GTIDs of statements that run node by node.
//!
//! They are in a domain that only this program uses. A number in the cluster's own domain would stop a node that has
//! `gtid_strict_mode`, and numbers of each node's own would tie a replica to its node.

use crate::engine::runtime::replicas::FIRST_OWN_DOMAIN;
use serde::{Deserialize, Serialize};

use crate::cluster::{ClusterError, Session};
use crate::run::Direction;
use crate::server_error;

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Gtid {
    pub(crate) domain: u32,
    pub(crate) server_id: u32,
    pub(crate) number: u64,
}

impl Gtid {
    pub(crate) fn plus(self, count: usize) -> Self {
        Self { number: self.number + count as u64, ..self }
    }
}

/// The GTIDs reserved for one pass or its rollback. They are journalled before use, so that a resumed run logs the same ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Reserved {
    pub(crate) pass: usize,
    pub(crate) direction: Direction,
    /// The last GTID before the reserved range.
    pub(crate) after: Gtid,
    pub(crate) count: usize,
}

impl Reserved {
    /// The GTID for the pass's statement at position `place`. A rollback runs in reverse order, so it is numbered in reverse.
    pub(crate) fn gtid_at(&self, place: usize) -> Gtid {
        self.after.plus(match self.direction {
            Direction::Forward => place + 1,
            Direction::Back => self.count - place,
        })
    }

    pub(crate) fn last(&self) -> Gtid {
        self.after.plus(self.count)
    }
}

/// Derives a large GTID domain id from the cluster's UUID. Clusters that replicate to each other must not share one, and people
/// choose small numbers.
pub(crate) fn domain(cluster_uuid: &str) -> u32 {
    let digits = cluster_uuid.get(..8).and_then(|digits| u32::from_str_radix(digits, 16).ok());
    FIRST_OWN_DOMAIN + digits.unwrap_or(0) % FIRST_OWN_DOMAIN
}

/// The sequence number of `domain` in a GTID position such as `0-1-57,7-1-2`; 0 if the domain is absent.
pub(crate) fn number_in(position: &str, domain: u32) -> u64 {
    let of_domain = position.split(',').find_map(|gtid| gtid.trim().strip_prefix(&format!("{domain}-")));
    of_domain.and_then(|rest| rest.split_once('-')?.1.parse().ok()).unwrap_or(0)
}

/// Where a node's binary log stands in this program's domain, with the node's own `server_id`. `None` where it has no log.
pub(crate) async fn position(session: &mut Session) -> Result<Option<Gtid>, ClusterError> {
    const BINLOG_POSITION_QUERY: &str =
        "SELECT @@GLOBAL.gtid_binlog_pos, @@GLOBAL.server_id FROM DUAL WHERE @@GLOBAL.log_bin";
    let rows = session.query(BINLOG_POSITION_QUERY).await?;
    let Some(row) = rows.first() else { return Ok(None) };
    let domain = domain(session.wsrep_status().await?.text("wsrep_cluster_state_uuid"));
    Ok(Some(Gtid { domain, server_id: row.get(1)?, number: number_in(&row.get::<String>(0)?, domain) }))
}

/// Makes the session log its next statement under this GTID. If the node already has the GTID, the statement is not logged.
pub(crate) async fn set_next_gtid(session: &mut Session, gtid: Gtid) -> Result<(), ClusterError> {
    let Some(sql) = next_gtid_sql(session, gtid).await? else { return Ok(()) };
    session.query_all(&sql).await.map(drop)
}

/// The SQL with which [`set_next_gtid`] ends, for a caller that sends it later. `None` where the node has no binary log.
pub(crate) async fn next_gtid_sql(session: &mut Session, gtid: Gtid) -> Result<Option<String>, ClusterError> {
    let Some(now) = position(session).await? else { return Ok(None) };
    if now.number >= gtid.number {
        return Ok(Some(UNLOGGED.to_owned()));
    }
    if now.server_id != gtid.server_id {
        match session.query(&format!("SET SESSION server_id = {}", gtid.server_id)).await {
            // `wsrep_gtid_mode` forbids setting `server_id`. The plan has reported that.
            Err(error) if error.code() == Some(server_error::WRONG_VALUE_FOR_VAR) => {}
            set => drop(set?),
        }
    }
    // A two-phase ALTER would take a second GTID. The domain is set first, because strict mode checks the number against it.
    let Gtid { domain, number, .. } = gtid;
    Ok(Some(format!(
        "SET SESSION sql_log_bin = 1, gtid_domain_id = {domain} /*M!100801 , binlog_alter_two_phase = OFF */; SET SESSION \
         gtid_seq_no = {number}"
    )))
}

pub(crate) const UNLOGGED: &str = "SET SESSION sql_log_bin = 0";

/// Turns the binary log off for the rest of the session.
pub(crate) async fn disable_binlog(session: &mut Session) -> Result<(), ClusterError> {
    session.query(UNLOGGED).await.map(drop)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_position_is_read_by_its_domain() {
        let ours = domain("c4f1a2b3-0000-11f0-8000-000000000000");
        assert_ne!(ours, domain("c4f1a2b4-0000-11f0-8000-000000000000"));
        assert_eq!(number_in(&format!("0-1-57,{ours}-2-9,1{ours}-1-3"), ours), 9);
        assert_eq!((number_in("", ours), number_in("0-1-57", ours)), (0, 0));
    }

    #[test]
    fn numbers_rise_on_the_way_back_too() {
        let after = Gtid { domain: 7, server_id: 1, number: 10 };
        let forward = Reserved { pass: 0, direction: Direction::Forward, after, count: 2 };
        let back = Reserved { direction: Direction::Back, after: forward.last(), ..forward };
        assert_eq!(
            [forward.gtid_at(0), forward.gtid_at(1), back.gtid_at(1), back.gtid_at(0)].map(|gtid| gtid.number),
            [11, 12, 13, 14]
        );
    }
}
