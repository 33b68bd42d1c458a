//! Which writes were acknowledged, and whether the cluster still has them.

use std::collections::BTreeSet;

use mysql_async::prelude::Queryable;

use super::super::Node;
use super::super::error::Error;

/// The numbers that each client wrote into the table `ledger`, by what became of them.
#[derive(Clone, Debug, Default)]
pub struct Ledger {
    acknowledged: BTreeSet<(u32, u64)>,
    /// The connection broke while the answer was awaited: the row may be there or not.
    unknown: BTreeSet<(u32, u64)>,
}

/// What a node's `ledger` lacks or has too much of, as (client, number).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Losses {
    /// Acknowledged, and not there.
    pub lost: Vec<(u32, u64)>,
    /// There, although the server had answered with an error.
    pub ghosts: Vec<(u32, u64)>,
}

impl Losses {
    /// Whether the node holds exactly what it should.
    pub fn is_none(&self) -> bool {
        self.lost.is_empty() && self.ghosts.is_empty()
    }
}

impl Ledger {
    /// The statement that creates the table `ledger`.
    pub fn definition(database: &str) -> String {
        format!(
            "create table `{database}`.ledger (
                client int unsigned not null, number bigint unsigned not null, primary key (client, number)
            ) engine = InnoDB"
        )
    }

    pub(super) fn acknowledge(&mut self, client: u32, number: u64) {
        self.acknowledged.insert((client, number));
    }

    pub(super) fn note_unknown(&mut self, client: u32, number: u64) {
        self.unknown.insert((client, number));
    }

    /// How many writes were acknowledged.
    pub fn acknowledged(&self) -> usize {
        self.acknowledged.len()
    }

    /// Holds what a node has in `database`.`ledger` against what was acknowledged to the clients.
    ///
    /// # Errors
    /// The node cannot be asked.
    pub async fn check(&self, node: &Node, database: &str) -> Result<Losses, Error> {
        let sql = |source| node.sql_error(source);
        let mut conn = node.connect().await?;
        // Read what the cluster has, not what this node has got to applying.
        conn.query_drop("set wsrep_sync_wait = 1").await.map_err(sql)?;
        let rows: Vec<(u32, u64)> =
            conn.query(format!("select client, number from `{database}`.ledger")).await.map_err(sql)?;
        let _ = conn.disconnect().await;
        Ok(self.compare(rows))
    }

    /// The same for rows that were read already.
    pub fn compare(&self, rows: impl IntoIterator<Item = (u32, u64)>) -> Losses {
        let there: BTreeSet<(u32, u64)> = rows.into_iter().collect();
        let Self { acknowledged, unknown } = self;
        Losses {
            lost: acknowledged.difference(&there).copied().collect(),
            ghosts: there.iter().filter(|row| !acknowledged.contains(row) && !unknown.contains(row)).copied().collect(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tells_losses_from_what_nobody_can_know() {
        let mut ledger = Ledger::default();
        ledger.acknowledge(1, 1);
        ledger.acknowledge(1, 2);
        ledger.note_unknown(2, 1);
        assert_eq!(ledger.acknowledged(), 2);
        assert!(ledger.compare([(1, 1), (1, 2)]).is_none());
        assert!(ledger.compare([(1, 1), (1, 2), (2, 1)]).is_none());
        let losses = ledger.compare([(1, 2), (3, 7)]);
        assert_eq!(losses, Losses { lost: vec![(1, 1)], ghosts: vec![(3, 7)] });
    }
}
