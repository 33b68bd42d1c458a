//! Whether one plan may run while another waits at a checkpoint.

use std::collections::BTreeSet;

use super::facts::TableName;
use super::{Method, Plan, PlannedStatement};
use crate::ddl::ast::Kind;

/// Why `plan` may not run while an earlier run, with the plan `waiting`, is paused or waits for its window. The text ends a sentence.
/// With `is_mid_roll`, only some nodes have the waiting run's statement.
pub(crate) fn obstacle_to_overtaking(plan: &Plan, waiting: &Plan, is_mid_roll: bool) -> Option<String> {
    let (own, other) = (Claims::of(plan), Claims::of(waiting));
    if let Some(table) = own.objects.intersection(&other.objects).next() {
        return Some(format!("both use {table}."));
    }
    if let Some(parent) =
        own.parents.intersection(&other.objects).chain(other.parents.intersection(&own.objects)).next()
    {
        return Some(format!("one uses {parent}, and the other changes a table that refers to it."));
    }
    if let Some(index) = own.statement_that_may_affect(&other) {
        return Some(format!("statement {index} may change more than the tables that it names."));
    }
    if let Some(index) = other.statement_that_may_affect(&own) {
        return Some(format!("statement {index} of that run may change more than the tables that it names."));
    }
    // The waiting run has reserved GTIDs for its remaining nodes, and the next ones in their domain would overtake them.
    let goes_node_by_node =
        |it: &&PlannedStatement| !matches!(it.method(), Method::Toi | Method::Rows) || it.effect.kind.is_of_trigger();
    let statement = plan.statements.iter().find(goes_node_by_node).filter(|_| is_mid_roll)?;
    Some(format!("that run has rolled only some nodes, and statement {} also goes node by node.", statement.index))
}

/// The objects that a plan uses, to find conflicts with a paused run.
#[derive(Default)]
struct Claims<'p> {
    objects: BTreeSet<&'p TableName>,
    /// The parents of its tables. Another plan may change their other children.
    parents: BTreeSet<&'p TableName>,
    /// The statements that may change any object of the databases that they name.
    wide: Vec<&'p PlannedStatement>,
}

impl<'p> Claims<'p> {
    fn of(plan: &'p Plan) -> Self {
        let mut claims = Self::default();
        for statement in plan.statements.iter().filter(|statement| statement.touches_cluster()) {
            let children = statement.shadow_tables().iter().flat_map(|table| &table.children);
            claims.objects.extend(statement.effect.names.iter().chain(&statement.effect.tables).chain(children));
            claims.parents.extend(&statement.effect.parents);
            let is_wide = statement.rows().map_or(statement.idempotence.reaches_others, |rows| rows.routine.is_some());
            claims.wide.extend(is_wide.then_some(statement));
        }
        claims
    }

    /// The number of a statement that may change an object of `other` without naming it.
    fn statement_that_may_affect(&self, other: &Self) -> Option<usize> {
        let reaches = |statement: &&&PlannedStatement| {
            let named = statement.effect.names.iter().map(|name| &name.database).chain(&statement.source.database);
            let is_shared = |database: &String| other.objects.iter().any(|object| object.database == *database);
            statement.effect.kind == Kind::DropDatabase || named.into_iter().any(is_shared)
        };
        self.wide.iter().find(reaches).map(|statement| statement.index)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ddl::ServerProfile;
    use crate::ddl::model::Catalog;
    use crate::plan::analyze::texts::analyzed;
    use crate::plan::{Override, Policy, Situation, build};

    fn plan(sql: &str, wanted: Override) -> Plan {
        let profile = ServerProfile::of("10.11.19".parse().unwrap());
        let tables =
            "CREATE TABLE d.big (id INT PRIMARY KEY, a INT); CREATE TABLE d.small (id INT PRIMARY KEY, a INT);";
        let analyses = analyzed(sql, "d", &mut Catalog::from_dump(tables, profile.settings.clone()), &profile);
        build(analyses, &Situation { wanted, ..Situation::new("10.11.19", &Policy::default(), "j") })
    }

    #[test]
    fn a_plan_passes_where_it_shares_nothing() {
        let waiting = plan("ALTER TABLE big ADD KEY (a)", Override::Rsu);
        for (sql, wanted, is_mid_roll, obstacle) in [
            ("ALTER TABLE small ADD b INT; UPDATE small SET b = 1", Override::Auto, true, None),
            ("ALTER TABLE small ADD KEY (a)", Override::Rsu, false, None),
            ("ALTER TABLE small ADD KEY (a)", Override::Rsu, true, Some("only some nodes")),
            ("UPDATE small JOIN big USING (id) SET small.a = 1", Override::Auto, false, Some("both use d.big")),
            ("CREATE TABLE c (id INT KEY, FOREIGN KEY (id) REFERENCES big (id))", Override::Auto, false, Some("d.big")),
            ("DROP DATABASE d", Override::Auto, false, Some("statement 1 may change more")),
        ] {
            let found = obstacle_to_overtaking(&plan(sql, wanted), &waiting, is_mid_roll);
            assert_eq!(found.is_some(), obstacle.is_some(), "{sql}: {found:?}");
            assert!(found.iter().zip(obstacle).all(|(found, words)| found.contains(words)), "{sql}: {found:?}");
        }
    }
}
