//! The questions about a site that its servers cannot answer. `accept` in `[policy]` answers each for all runs.
//!
//! The applications that are named were read in their source, without their plugins.

use super::Risk;

/// What only the people of a site can know. A yes lets runs go on, so no wording has a negation.
#[derive(Debug)]
pub struct SiteQuestion {
    pub risk: Risk,
    /// What happens if the answer is wrong, for a reader who has no plan at hand.
    pub stake: &'static str,
    pub how_to_find_out: &'static str,
    /// What the answer does, as words that can follow "To".
    pub(super) effect: &'static str,
}

impl SiteQuestion {
    pub const INSERT_IDS: Self = Self {
        risk: Risk::InsertIdLost,
        stake: "Copies, guards and fences put triggers on a table. Under a trigger, a counter such as \
                `UPDATE c SET n = LAST_INSERT_ID(n + 1)` gives every client the insert id 0.",
        how_to_find_out: "To find out, search the applications' code for LAST_INSERT_ID with an argument. Matomo, Phorge, Slurm and \
                          Spring's MySQLMaxValueIncrementer have such counters. Cinder, Keystone, MediaWiki, Neutron, Nova, Redmine, \
                          Roundcube and WordPress are safe.",
        effect: "allow triggers at this site",
    };

    pub const NAMED_LOCKS: Self = Self {
        risk: Risk::LockReleased,
        stake: "A drain closes idle connections. That frees each lock that they hold by GET_LOCK, so a job could run twice at once.",
        how_to_find_out: "To find out, search the applications' code for GET_LOCK. Magento, Matomo, MediaWiki, Moodle, Phorge and \
                          Redmine take such locks. Keystone, Roundcube, Slurm and WordPress are safe.",
        effect: "let drains close idle connections",
    };

    pub const REPLICAS: Self = Self {
        risk: Risk::ReplicationStops,
        stake: "Some replicas are closed to this account. A run can stop one that has filters or parallel threads, and a dump that \
                begins there during a copy can lack rows.",
        how_to_find_out: "To find out, read SHOW ALL SLAVES STATUS and slave_parallel_threads on each, and look up when its dumps run.",
        effect: "trust those replicas",
    };

    pub const DISK_SPACE: Self = Self {
        risk: Risk::DiskSpace,
        stake: "A copy needs room for the table, its indexes and its rows in the binary log. A node whose disk fills up stops.",
        how_to_find_out: "To find out, run `df` on each node's data folder: it needs room for three times the largest table.",
        effect: "trust that the disks have room",
    };

    pub const SESSION_STATE: Self = Self {
        risk: Risk::SessionStateLost,
        stake: "When the load balancer moves an open session to another node, LAST_INSERT_ID() is 0 there. A client that stores that \
                value in its next statement writes a wrong row.",
        how_to_find_out: "To find out, search the applications' SQL for LAST_INSERT_ID(). The insert id that a driver returns stays right.",
        effect: "let open sessions move to another node",
    };

    pub const ALL: &[Self] =
        &[Self::INSERT_IDS, Self::NAMED_LOCKS, Self::REPLICAS, Self::DISK_SPACE, Self::SESSION_STATE];

    pub fn of(risk: Risk) -> Option<&'static Self> {
        Self::ALL.iter().find(|site| site.risk == risk)
    }
}
