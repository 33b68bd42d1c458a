//! What a plan says about the readers of the binary log, where they get something else than the migration's statements.

use super::filters::sample_discard_names;
use super::{Audience, find_audience};
use crate::cluster::Connector;
use crate::consent::{Question, Risk, SiteQuestion, Subject, advice};
use crate::ddl::ast::Kind;
use crate::plan::check::{Finding, Verdict};
use crate::plan::{Plan, PlannedStatement};
use crate::reason_code::ReasonCode;

const CHECK: &str = "replicas";
const NAME_REPLICA_ADVICE: &str =
    "Name it with `--replica HOST:PORT`. The account needs PROCESS and SLAVE MONITOR there.";

/// `named` are the addresses of `--replica`.
pub(crate) async fn on_readers(plan: &Plan, named: &[String], connector: &Connector) -> Vec<Finding> {
    let swaps = plan.passes.iter().any(|pass| pass.method.swaps());
    let has_own_domain = swaps || plan.rolls();
    if !has_own_domain && !plan.statements.iter().any(|it| has_connected_tables(it) || it.drops_node_by_node()) {
        return Vec::new();
    }
    let audience = Box::pin(find_audience(connector, named)).await;
    let mut found = if swaps { audience.on_copies(plan) } else { Vec::new() };
    if has_own_domain {
        found.extend(audience.on_own_domain(plan));
    }
    if !swaps && plan.rolls() {
        let harm = "With DO_DOMAIN_IDS it would skip this change, and with parallel threads it could stop.";
        found.extend(audience.on_unseen(plan, harm));
    }
    for statement in &plan.statements {
        let is_swap = statement.effect.kind == Kind::TruncateTable
            && (statement.drops_node_by_node() || has_connected_tables(statement));
        if statement.drops_node_by_node() {
            found.extend(audience.on_large_drop(plan, statement));
        } else if is_swap {
            let harm = format!(
                "If it filters by table, statement {} stops it, unless the connected tables are idle.",
                statement.index
            );
            found.extend(audience.on_unseen(plan, &harm));
        }
        if is_swap {
            found.extend(audience.on_hidden_truncate(plan, statement));
        }
    }
    if swaps || plan.statements.iter().any(has_connected_tables) {
        found.extend(audience.on_named_tables(plan));
    }
    audience.close().await;
    found
}

fn has_connected_tables(statement: &PlannedStatement) -> bool {
    statement.reasons.iter().any(|reason| reason.is(ReasonCode::ConnectedTables))
}

/// The finding for a harm to a replica that only its administrator can rule out.
fn unless_answered(plan: &Plan, saw: String, otherwise: &str) -> Finding {
    let mut finding = Finding::harm(CHECK, plan, Question::about_site(&SiteQuestion::REPLICAS, saw).safer(otherwise));
    // A site may have got a new replica since its answer, so the note keeps the way around the harm.
    if finding.verdict == Verdict::Limited {
        otherwise.clone_into(&mut finding.advice);
    }
    finding
}

impl Audience {
    fn on_unseen(&self, plan: &Plan, harm: &str) -> Vec<Finding> {
        self.unseen.iter().map(|why| unless_answered(plan, format!("{why} {harm}"), NAME_REPLICA_ADVICE)).collect()
    }

    fn on_copies(&self, plan: &Plan) -> Vec<Finding> {
        const INCOMPLETE_DUMP_WARNING: &str = "A dump that begins there during the copy can lack rows.";
        let harm = format!("{INCOMPLETE_DUMP_WARNING} A filter by table there can stop its replication.");
        let mut found = self.on_unseen(plan, &harm);
        for replica in &self.reached {
            let name = &replica.server.name;
            if replica.stays_behind() {
                let saw = format!(
                    "The replica {name} is stopped or delayed, so the swap does not wait for it. {INCOMPLETE_DUMP_WARNING}"
                );
                found.push(unless_answered(plan, saw, ""));
            }
            for table in plan.statements.iter().flat_map(|statement| statement.shadow_tables()) {
                if let Some(advice) = replica.remedy(
                    &table.table,
                    &[table.draft(), table.shadow(), table.swap_evidence_table(), table.original_after_swap()],
                ) {
                    let saw = format!(
                        "The replica {name} filters {} and its shadow table differently, so its replication would stop.",
                        table.table
                    );
                    found.push(Finding::new(CHECK, Verdict::Failed, saw, advice));
                }
            }
        }
        if let Some(reader) = self.describe_non_server_readers() {
            let saw = format!("{reader} It will get each copied row as a new one.");
            let advice = "Let it exclude the rows of tables named `galera_schema_%`, but not their DDL (docs/deploy/binary-logs.md).";
            found.push(Finding::note(CHECK, ReasonCode::LogReaders, saw, advice));
        }
        found
    }

    /// What runs node by node is logged in a GTID domain of its own.
    fn on_own_domain(&self, plan: &Plan) -> Vec<Finding> {
        let mut found = Vec::new();
        for replica in &self.reached {
            let name = &replica.server.name;
            if replica.skips_own_domain() {
                let saw =
                    format!("The replica {name} has DO_DOMAIN_IDS, so it would skip this change without an error.");
                let advice = "Use IGNORE_DOMAIN_IDS there instead, or make the change there by hand.";
                found.push(Finding::harm(
                    CHECK,
                    plan,
                    Question::new(Risk::NotInBinlog, &Subject::named(&[name]), saw).safer(advice),
                ));
            }
            if replica.reorders_domains {
                let saw = format!(
                    "The replica {name} applies GTID domains side by side, so rows may overtake the statement that they need."
                );
                let advice = "Set slave_parallel_mode=minimal there until the run has ended.";
                found.push(Finding::harm(
                    CHECK,
                    plan,
                    Question::new(Risk::ReplicationStops, &Subject::named(&[name]), saw).safer(advice),
                ));
            }
        }
        found
    }

    fn on_large_drop(&self, plan: &Plan, statement: &PlannedStatement) -> Vec<Finding> {
        let stall = Question::new(Risk::WriteStall, &statement.source.subject(), "");
        let as_written = format!("Or send the statement as written: `--method toi {}`.", advice::option([&stall]));
        let is_truncate = statement.effect.kind == Kind::TruncateTable;
        let harm = if is_truncate { "would stop" } else { "would keep the table" };
        let renames = format!("Statement {} renames its table away", statement.index);
        let mut found = Vec::new();
        for why in &self.unseen {
            let saw = format!("{why} {renames}, so a replica that filters by table {harm}.");
            let advice = format!("{NAME_REPLICA_ADVICE} {as_written}");
            found.push(match is_truncate {
                true => Finding::new(CHECK, Verdict::Unseen, saw, advice),
                false => unless_answered(plan, saw, &advice),
            });
        }
        for replica in &self.reached {
            if let Some(remedy) =
                statement.effect.tables.iter().find_map(|it| replica.remedy(it, &sample_discard_names(it)))
            {
                let saw = format!(
                    "{renames}. The replica {} filters both names differently, and {harm}.",
                    replica.server.name
                );
                found.push(Finding::new(CHECK, Verdict::Failed, saw, format!("{remedy} {as_written}")));
            }
        }
        found
    }

    fn on_hidden_truncate(&self, plan: &Plan, statement: &PlannedStatement) -> Option<Finding> {
        let saw = format!(
            "{} For statement {} it may get a RENAME of an empty table, and no TRUNCATE event.",
            self.describe_non_server_readers()?,
            statement.index
        );
        let question = Question::new(Risk::NotInBinlog, &statement.source.subject(), saw);
        Some(Finding::harm(CHECK, plan, question.safer("Empty the table for its consumers too, or write DELETE.")))
    }

    fn on_named_tables(&self, plan: &Plan) -> Option<Finding> {
        let first = plan.target_node().filter(|node| self.feeding_galera.contains(*node))?;
        let saw = format!(
            "The binary log of node {first} names connected tables in a comment, which its replica reads if that is a Galera \
             node. It then stops, or skips the statement, if it lacks or ignores one of them."
        );
        let others = Vec::from_iter(plan.nodes.iter().map(String::as_str).filter(|node| *node != first));
        let advice = match others[..] {
            [] => String::new(),
            _ => format!(
                "Let such a replica follow {}: no server reads that comment in their logs.",
                others.join(" or ")
            ),
        };
        Some(unless_answered(plan, saw, &advice))
    }

    /// A sentence on the readers that are no servers.
    fn describe_non_server_readers(&self) -> Option<String> {
        let nodes = self.feeding_programs.join(" and ");
        (!nodes.is_empty())
            .then(|| format!("A program reads the binary log of {nodes}, perhaps for change data capture."))
    }
}
