//! Asks before the first indexed virtual column on a server with MDEV-41450 (`cluster::facts::purge`).
//!
//! Any DDL in TOI since a node's start may have killed a purge thread there. The server shows that nowhere, and no
//! counter tells such DDL from that of a rehearsal or a roll. So only the user can know that the nodes are fresh.

use crate::consent::Risk;
use crate::ddl::Reason;
use crate::ddl::model::Table;
use crate::plan::Analysis;
use crate::plan::facts::{NodeObservation, seen_nodes};
use crate::quirk::Quirk;

/// The statement after which a killed purge thread would begin to do harm.
pub(super) fn first_risky_statement<'a>(nodes: &[NodeObservation], analyses: &'a [Analysis]) -> Option<&'a Analysis> {
    let has_bug = seen_nodes(nodes).any(|(_, facts)| Quirk::ToiKillsPurge.is_in(facts.version));
    if !has_bug || seen_nodes(nodes).any(|(_, facts)| facts.purge_can_stop) {
        return None;
    }
    let has_one = |table: Option<&Table>| {
        table.is_some_and(|table| table.is_innodb() && !table.temporary && table.has_virtual_index())
    };
    analyses.iter().find(|it| it.is_valid_change() && !has_one(it.before.as_deref()) && has_one(it.after.as_deref()))
}

pub(super) fn obstacle() -> Reason {
    let text = "It adds the cluster's first index on a virtual column, or UNIQUE key USING HASH. On this server (MDEV-41450), \
                earlier DDL may have killed a purge thread. With such an index, purge then stops and memory fills up. Upgrade \
                the nodes, or restart each before you go on.";
    Reason::of_harm(Risk::PurgeStops, text)
}
