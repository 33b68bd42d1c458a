//! While a conversion window is open, looks for values that only one of the two schemas can hold.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::cluster::{ClusterError, Connector, Node, Session};
use crate::engine::apply::context::Context;
use crate::engine::apply::context::current_pass::CurrentPass;
use crate::engine::apply::context::timings::Timings;
use crate::engine::apply::nodes::Nodes;
use crate::engine::planner::CHECK_TIMEOUT;
use crate::engine::runtime::node_state::{Look, one_node_per_schema};
use crate::event::Event;
use crate::run::{Goal, State};

/// The factor on a row check's timeout during a run, compared with planning: giving up half-way costs more.
const RUN_TIMEOUT_FACTOR: u32 = 10;

/// A row check that takes longer than this is reported as a wait.
const REPORT_WAIT_AFTER: Duration = Duration::from_secs(1);

async fn find_incompatible(
    connector: &Connector,
    node: &Node,
    guards: &[String],
    limit: Duration,
) -> Result<Option<String>, ClusterError> {
    let ask = async |session: &mut Session| {
        for guard in guards {
            match session.ask(guard, limit).await {
                Ok(rows) if rows.is_empty() => {}
                Ok(_) => {
                    return Ok(Some(format!(
                        "A row has a value that fits only one of the two column types. Nodes with the other type would \
                         cut it. The query that found it: {guard}"
                    )));
                }
                Err(error) if error.is_statement_timeout() => {
                    return Ok(Some(format!(
                        "It is unknown whether a row has a value that fits only one of the two column types: node {} \
                         did not answer within {} s. Resume the run when the node has less load. The query: {guard}",
                        node.name,
                        limit.as_secs_f64()
                    )));
                }
                // The column is not on this node yet: an earlier statement of the pass adds it.
                Err(error) if error.is_unknown_column_or_table() => {}
                Err(error) => return Err(error),
            }
        }
        Ok(None)
    };
    connector.observe(node, ask).await
}

/// Background checks for values that fit only one of the two schemas. The next survey collects each node's first finding.
#[derive(Default)]
pub(crate) struct RowChecks(JoinSet<(usize, Result<Option<String>, ClusterError>)>);

impl RowChecks {
    /// Starts the row checks while a node settles, on one node of each schema version. All nodes are in service then.
    pub(crate) fn ask_each_schema(&mut self, nodes: &Nodes, pass: CurrentPass<'_>, timings: &Timings, state: &State) {
        let by_schema: BTreeMap<usize, usize> =
            state.nodes.iter().enumerate().map(|(number, node)| (node.done, number)).collect();
        self.ask(nodes, pass, timings, by_schema.into_values());
    }

    /// Starts a final row check just before the last statement is released on the last node. RSU is proven, so that node applies
    /// nothing more: only rows that another node holds now can have been truncated, and later ones meet the new type everywhere.
    pub(crate) fn ask_before_the_last(
        &mut self,
        nodes: &Nodes,
        pass: CurrentPass<'_>,
        timings: &Timings,
        state: &State,
        node: usize,
        statement: usize,
    ) {
        let all = pass.statements().len();
        let others: Vec<usize> = (0..state.nodes.len()).filter(|number| *number != node).collect();
        let is_last = statement + 1 == all && others.iter().all(|other| state.nodes[*other].done == all);
        if state.method.window().is_there() && state.goal == Goal::Forward && is_last {
            self.ask(nodes, pass, timings, others.into_iter().take(1));
        }
    }

    /// Starts the pass's row checks on these nodes. A check may scan the whole table, so callers pick one node for each schema.
    fn ask(&mut self, nodes: &Nodes, pass: CurrentPass<'_>, timings: &Timings, asked: impl IntoIterator<Item = usize>) {
        let guards = row_check_queries(pass);
        // A check reads all that the DDL has just rewritten, so the timeout grows with the DDL's duration.
        let limit = (pass.plan.check_timeout.unwrap_or(CHECK_TIMEOUT) * RUN_TIMEOUT_FACTOR).max(timings.last_ddl * 2);
        self.0 = JoinSet::new();
        for node in asked.into_iter().filter(|_| !guards.is_empty()) {
            let (connector, at, guards) = (nodes.connector.clone(), nodes.all[node].clone(), guards.clone());
            self.0.spawn(async move { (node, find_incompatible(&connector, &at, &guards, limit).await) });
        }
    }

    /// Adds the row checks' findings to a survey, starting them if needed. A stopping run marks the rows as unchecked.
    pub(crate) async fn collect(
        &mut self,
        cx: &mut Context<'_>,
        state: &State,
        looks: &mut [Result<Look, ClusterError>],
    ) {
        if row_check_queries(cx.pass).is_empty() {
            return;
        }
        if state.goal == Goal::Stop {
            for look in looks.iter_mut().flatten() {
                look.obstacle = Some("The rows were not checked, because the run was stopping.".to_owned());
            }
            return;
        }
        if self.0.is_empty() {
            self.ask(&cx.nodes, cx.pass, &cx.timings, one_node_per_schema(looks));
        }
        let answers = std::mem::take(&mut self.0).join_all();
        tokio::pin!(answers);
        let answers = match timeout(REPORT_WAIT_AFTER, &mut answers).await {
            Ok(answers) => answers,
            Err(_) => {
                cx.report(Event::Waiting {
                    text: "Checking the rows for values that fit only one of the two schemas.".to_owned(),
                });
                answers.await
            }
        };
        for (node, found) in answers {
            match (found, &mut looks[node]) {
                (Ok(found), Ok(look)) => look.obstacle = found,
                (Err(error), look) => *look = Err(error),
                (Ok(_), Err(_)) => {}
            }
        }
    }
}

fn row_check_queries(pass: CurrentPass<'_>) -> Vec<String> {
    let statements = pass.statements();
    let windows = statements.iter().filter_map(|statement| statement.conversion_window());
    windows.flat_map(|window| window.guards.clone()).collect()
}
