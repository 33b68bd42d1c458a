//! Checks that no node's filters keep a database out of Galera's replication (docs/deploy/server-settings.md).
//!
//! Seen on 10.11.19 (`sites::filters::`): an applier skips DDL by its default database, but applies all rows. So it fails on
//! the first row for a table that it lacks, and is voted out. A filter of the binary log keeps rows on their node.

use std::collections::{BTreeMap, BTreeSet};

use super::{Finding, Verdict};
use crate::groups::grouped;
use crate::plan::facts::{NodeObservation, seen_nodes};
use crate::plan::{Method, Plan};

/// A node's global variables, by name. Each filter is a list with commas.
#[derive(Clone, Copy)]
pub(crate) struct Filters<'a>(pub(crate) &'a BTreeMap<String, String>);

/// What must reach all nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Traffic<'a> {
    /// DDL with this default database, which is empty if there is none.
    Ddl(&'a str),
    Rows(&'a str),
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Obstacle {
    variable: String,
    effect: String,
    remedy: String,
}

impl<'a> Filters<'a> {
    pub(crate) const VARIABLES: [&'static str; 5] =
        ["binlog_do_db", "binlog_ignore_db", "replicate_do_db", "replicate_ignore_db", "replicate_rewrite_db"];

    pub(crate) fn lets_through(self, traffic: Traffic<'_>) -> bool {
        self.obstacle(traffic).is_none()
    }

    fn list(self, variable: &str) -> Vec<&'a str> {
        self.0.get(variable).into_iter().flat_map(|list| list.split(',')).filter(|it| !it.is_empty()).collect()
    }

    fn obstacle(self, traffic: Traffic<'_>) -> Option<Obstacle> {
        let (family, database, effect) = match traffic {
            Traffic::Ddl("") => ("replicate", "", "DDL without a default database would be skipped there".to_owned()),
            Traffic::Ddl(name) => ("replicate", name, format!("DDL in `{name}` would be skipped there")),
            Traffic::Rows(name) => ("binlog", name, format!("rows of `{name}` would reach no other node")),
        };
        let edit = |what: String| format!("In the option file, {what}. Then restart those nodes, one at a time.");
        let renames = |rule: &&str| rule.split("->").next().is_some_and(|from| from.trim() == database);
        if let Some(rule) = self.list("replicate_rewrite_db").into_iter().find(renames) {
            return Some(Obstacle {
                variable: "replicate_rewrite_db".to_owned(),
                effect: format!("changes of `{database}` would go to another database there"),
                remedy: edit(format!("remove `replicate_rewrite_db={rule}`")),
            });
        }
        // Beside a list of what to take, the server does not read the other one (`Rpl_filter::db_ok`).
        let (takes, ignores) = (format!("{family}_do_db"), format!("{family}_ignore_db"));
        let (remedy, variable) = match &self.list(&takes)[..] {
            [] if self.list(&ignores).contains(&database) => (edit(format!("remove `{ignores}={database}`")), ignores),
            taken if taken.is_empty() || taken.contains(&database) => return None,
            _ if database.is_empty() => ("Name one that the filter takes, with `--database` or USE.".to_owned(), takes),
            _ => (edit(format!("add the line `{takes}={database}`")), takes),
        };
        Some(Obstacle { variable, effect, remedy })
    }
}

/// The filters that stand in the way of the journal, or of the plan.
pub(crate) fn findings_for_plan(nodes: &[NodeObservation], journal: &str, plan: &Plan) -> Vec<Finding> {
    let mut traffic = BTreeSet::from([Traffic::Ddl(journal), Traffic::Rows(journal)]);
    for statement in plan.statements.iter().filter(|statement| statement.touches_cluster()) {
        if statement.method() != Method::Rows {
            traffic.insert(Traffic::Ddl(statement.source.database.as_deref().unwrap_or_default()));
        }
        for table in &statement.effect.tables {
            // The run sends its own DDL from the table's database.
            traffic.extend((statement.method() != Method::Rows).then_some(Traffic::Ddl(&table.database)));
            traffic.extend((statement.method() != Method::Toi).then_some(Traffic::Rows(&table.database)));
        }
    }
    findings(seen_nodes(nodes).map(|(name, facts)| (name, Filters(&facts.globals))), &Vec::from_iter(traffic))
}

/// One finding for all nodes that share an obstacle.
pub(crate) fn findings<'a>(
    nodes: impl Iterator<Item = (&'a str, Filters<'a>)>,
    traffic: &[Traffic<'_>],
) -> Vec<Finding> {
    let obstacles =
        nodes.flat_map(|(node, filters)| traffic.iter().filter_map(move |it| Some((filters.obstacle(*it)?, node))));
    let finding = |(Obstacle { variable, effect, remedy }, nodes): (Obstacle, Vec<&str>)| {
        let saw = format!("Because of {variable} on {}, {effect}.", nodes.join(", "));
        Finding::new("filters", Verdict::Failed, saw, remedy)
    };
    grouped(BTreeSet::from_iter(obstacles)).into_iter().map(finding).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_filter_is_named_with_its_remedy() {
        for (settings, traffic, remedy) in [
            ("replicate_do_db=shop", Traffic::Ddl("j"), Some("add the line `replicate_do_db=j`")),
            ("replicate_do_db=shop", Traffic::Ddl(""), Some("`--database`")),
            ("replicate_do_db=shop", Traffic::Rows("j"), None),
            ("replicate_do_db=shop,j replicate_ignore_db=j", Traffic::Ddl("j"), None),
            ("replicate_do_db= replicate_ignore_db=a,j", Traffic::Ddl("j"), Some("remove `replicate_ignore_db=j`")),
            ("replicate_ignore_db=mysql", Traffic::Ddl(""), None),
            ("replicate_rewrite_db=a->b,j->k", Traffic::Rows("j"), Some("remove `replicate_rewrite_db=j->k`")),
            ("binlog_do_db=shop", Traffic::Rows("j"), Some("add the line `binlog_do_db=j`")),
            ("binlog_ignore_db=j", Traffic::Rows("j"), Some("remove `binlog_ignore_db=j`")),
            ("binlog_ignore_db=j", Traffic::Ddl("j"), None),
        ] {
            let pairs = settings.split(' ').filter_map(|it| it.split_once('='));
            let globals = pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
            let found = Filters(&globals).obstacle(traffic).map(|it| it.remedy);
            assert_eq!(found.is_some(), remedy.is_some(), "{settings}");
            assert!(found.unwrap_or_default().contains(remedy.unwrap_or_default()), "{settings}");
        }
    }
}
