//! Checks, before anything is changed, that the account has the privileges for the statements, and for what RSU, a copy or the
//! policy does besides.

use std::collections::{BTreeMap, BTreeSet};

use super::{Check, CheckInput, Inspect, Notes, STAGES_BEFORE_RUN, Stage, Verdict};
use crate::consent::{Question, Risk, Subject, advice};
use crate::ddl::ast::Kind;
use crate::plan::accounts::is_read_only;
use crate::plan::facts::NodeFacts;
use crate::plan::privileges::routine_word;
use crate::plan::{AfterDrainTimeout, Level, Method, Need, PlannedStatement, When};
use crate::quirk::Quirk;
use crate::reason_code::ReasonCode;
use std::sync::LazyLock;

pub(super) const CHECK: Check = Check {
    name: "privileges",
    holds: "The account may do what the plan needs.",
    stages: STAGES_BEFORE_RUN,
    inspect: Inspect::Plan(inspect),
};

/// Privileges that SUPER included before 11.0 (MDEV-29668). They have had their own names since 10.5.2 (`privilege.h`).
const FORMER_SUPER_PRIVILEGES: &[&str] = &[
    "BINLOG ADMIN",
    "BINLOG REPLAY",
    "CONNECTION ADMIN",
    "FEDERATED ADMIN",
    "REPLICATION SLAVE ADMIN",
    "SET USER",
    "SLAVE MONITOR",
];

/// Lets an account write on a node with `read_only`. SUPER held it before 10.11.
const READ_ONLY_ADMIN: &str = "READ_ONLY ADMIN";

/// Whether the tool's account can write on a node, given `read_only`.
pub(crate) fn may_write(facts: &NodeFacts) -> bool {
    !facts.is_on("read_only") || has_privilege(facts, READ_ONLY_ADMIN, &Level::Everything)
}

/// The privileges that are missing on one level, the nodes, and why they are needed. They are reported in one GRANT, because
/// INSERT on a table that does not exist yet can only be granted together with CREATE.
#[derive(Default)]
struct Lack<'a> {
    privileges: Vec<&'a str>,
    nodes: Vec<&'a str>,
    why: Vec<&'static str>,
}

/// The missing privileges by level and account, and the statements whose needs are unknown.
#[derive(Default)]
struct MissingGrants<'a> {
    missing: BTreeMap<(Level, &'a str), Lack<'a>>,
    unknown: BTreeSet<(usize, &'a str, &'a str)>,
}

fn inspect(input: &CheckInput<'_>, notes: &mut Notes<'_>) {
    let mut found = MissingGrants::default();
    for (name, facts) in input.seen() {
        if let Err(unseen) = &facts.privileges {
            notes.unseen(name, format!("The account's grants on node {name} could not be read: {}.", unseen.why), "");
            continue;
        }
        for (privilege, why) in privileges_for_run(input, facts) {
            found.require(name, facts, privilege, &Level::Everything, why);
        }
        let mut made = BTreeSet::new();
        for statement in input.plan.statements.iter().filter(|statement| statement.touches_cluster()) {
            found.require_for_statement(input, name, facts, statement, &made);
            made.extend(created_routine(statement));
        }
    }
    for ((on, account), lack) in found.missing {
        let what = format!("{} ON {on}", lack.privileges.join(", "));
        // A read-only account should stay read-only.
        let advice = match input.seen().any(|(_, facts)| facts.account == account && is_read_only(facts)) {
            true => "This account is read-only. Name one that may change the schema in schema.toml: change_defaults_file. `schema init \
                     --create-accounts` makes it."
                .to_owned(),
            false => format!("GRANT {what} TO {account}; docs/deploy/privileges-and-security.md lists what each command needs."),
        };
        let saw = format!("{account} lacks {what} on {}.{}", lack.nodes.join(", "), lack.why.concat());
        match notes.stage {
            // A read-only account can plan. Only running the plan needs these privileges.
            Stage::Plan => notes.note(ReasonCode::PrivilegeMissing, None, saw, advice),
            _ => notes.add(Verdict::Unseen, None, saw, advice),
        }
    }
    for (index, why, account) in found.unknown {
        notes.note(
            ReasonCode::PrivilegeMissing,
            None,
            format!("Whether {account} may run statement {index} is unknown: it depends on {why}."),
            "If a privilege is missing, the server refuses the statement before it changes anything.",
        );
    }
}

impl<'a> MissingGrants<'a> {
    fn require(&mut self, node: &'a str, facts: &'a NodeFacts, privilege: &'a str, on: &Level, why: &'static str) {
        if has_privilege(facts, privilege, on) {
            return;
        }
        let former = FORMER_SUPER_PRIVILEGES.contains(&privilege) && !Quirk::SplitsSuper.is_in(facts.version);
        let lack = self.missing.entry((on.clone(), &facts.account)).or_default();
        add(&mut lack.privileges, if former { "SUPER" } else { privilege });
        add(&mut lack.nodes, node);
        add(&mut lack.why, why);
    }

    fn require_for_statement(
        &mut self,
        input: &CheckInput<'a>,
        node: &'a str,
        facts: &'a NodeFacts,
        statement: &'a PlannedStatement,
        made: &BTreeSet<(String, String)>,
    ) {
        for need in &statement.effect.needs {
            // Whoever makes a routine may drop it.
            let own = need.any.iter().any(|right| match &right.on {
                Level::Routine { kind, name } => made.contains(&(kind.clone(), name.to_string())),
                _ => false,
            });
            let holds = match &need.any[..] {
                [] => facts.may("ALL PRIVILEGES") == Some(true),
                any => any.iter().any(|right| has_privilege(facts, &right.privilege, &right.on)),
            };
            if own || holds || !applies(&need.when, input, node, facts, statement) {
                continue;
            }
            match (&need.unsure, need.any.first()) {
                (Some(why), _) => {
                    self.unknown.insert((statement.index, why, &facts.account));
                }
                (None, Some(right)) => self.require(node, facts, &right.privilege, &right.on, reason(&need.when)),
                (None, None) => {}
            }
        }
    }
}

/// Appends `item` unless the list has it.
fn add<'a>(list: &mut Vec<&'a str>, item: &'a str) {
    if !list.contains(&item) {
        list.push(item);
    }
}

/// Whether the account has a privilege on a node of this version.
pub(crate) fn has_privilege(facts: &NodeFacts, privilege: &str, on: &Level) -> bool {
    let was_super = match privilege {
        READ_ONLY_ADMIN => Quirk::SuperWritesReadOnly.is_in(facts.version),
        _ => Quirk::SuperIncludesParts.is_in(facts.version) && FORMER_SUPER_PRIVILEGES.contains(&privilege),
    };
    was_super && facts.may("SUPER") == Some(true) || facts.may_on(privilege, on)
}

/// The missing privilege as `PRIVILEGE ON level`, if the account does not meet `need`. DEFINER needs are ignored.
pub(crate) fn missing_privilege(facts: &NodeFacts, need: &Need) -> Option<String> {
    let needed = match need.when {
        When::Always => true,
        When::NotBy(_) => false,
        When::Untrusted | When::UntrustedInLog => programs_need_super(facts),
    };
    let holds = need.any.iter().any(|right| has_privilege(facts, &right.privilege, &right.on));
    let right = need.any.first().filter(|_| needed && !holds)?;
    Some(format!("{} ON {}{}", right.privilege, right.on, reason(&need.when).trim_end_matches('.')))
}

/// The global privileges that the run needs on a node beyond those of its statements, each with the reason.
fn privileges_for_run(input: &CheckInput<'_>, facts: &NodeFacts) -> Vec<(&'static str, &'static str)> {
    let mut rights = Vec::new();
    if input.uses_rsu() {
        rights.push(("SUPER", " A roll switches wsrep_desync."));
        if facts.is_on("read_only") {
            rights.push((READ_ONLY_ADMIN, " A roll changes the nodes with read_only too."));
        }
        if facts.is_on("log_bin") {
            rights.push(("BINLOG ADMIN", " A roll chooses what goes into the node's binary log."));
        }
    }
    if input.plan.needs().any(|needs| needs.window.is_some()) {
        rights.push(("REPLICATION SLAVE ADMIN", " The roll switches slave_type_conversions."));
    }
    let closes = match input.plan.policy.after_drain_timeout {
        AfterDrainTimeout::Stop => false,
        AfterDrainTimeout::CloseIdle => input.uses_rsu(),
        AfterDrainTimeout::CloseAll => input.uses_rsu() || input.uses_toi(),
    };
    if closes {
        rights.push(("CONNECTION ADMIN", " The policy closes clients' sessions (after_drain_timeout)."));
    } else if input.plan.policy.move_pools && input.uses_rsu() {
        rights.push(("CONNECTION ADMIN", " The policy closes clients' sessions (move_pools)."));
    } else if input.plan.adds_triggers() && !input.plan.accepted.allows(Risk::ClusterHang, &Subject::CLUSTER) {
        static WHY: LazyLock<String> = LazyLock::new(|| {
            let cause =
                " A client that begins to stream under the run's triggers must be closed, or the nodes can differ.";
            format!("{cause} {}", advice::ways_on(&Question::new(Risk::ClusterHang, &Subject::CLUSTER, cause)))
        });
        rights.push(("CONNECTION ADMIN", &WHY));
    }
    rights
}

/// Whether a conditional privilege need applies on this node.
fn applies(when: &When, input: &CheckInput<'_>, node: &str, facts: &NodeFacts, statement: &PlannedStatement) -> bool {
    // Only the node that receives the statement checks privileges; in TOI that is the writer.
    let asks = statement.method() == Method::Rsu || input.plan.target_node().is_none_or(|first| first == node);
    let logs = || facts.global("log_bin").is_none_or(|value| ["ON", "1"].contains(&value));
    match when {
        When::Always => true,
        When::NotBy(account) => !facts.account.eq_ignore_ascii_case(account),
        When::Untrusted => asks && programs_need_super(facts),
        When::UntrustedInLog => asks && programs_need_super(facts) && logs(),
    }
}

/// Whether creating triggers and functions needs SUPER. An unread `log_bin_trust_function_creators` counts as OFF.
fn programs_need_super(facts: &NodeFacts) -> bool {
    facts.global("log_bin_trust_function_creators").is_none_or(|value| ["OFF", "0"].contains(&value))
}

fn reason(when: &When) -> &'static str {
    match when {
        When::Always => "",
        When::NotBy(_) => " Another account stands as DEFINER.",
        When::Untrusted | When::UntrustedInLog => " Or SET GLOBAL log_bin_trust_function_creators=ON there.",
    }
}

/// The routine that a statement makes: its kind in upper case, and `db.name`.
fn created_routine(statement: &PlannedStatement) -> Option<(String, String)> {
    use Kind as K;
    let makes = matches!(
        statement.effect.kind,
        K::CreateProcedure | K::CreateFunction | K::CreatePackage | K::CreatePackageBody
    );
    let kind = makes.then(|| routine_word(statement.effect.kind))?;
    Some((kind.to_owned(), statement.effect.object.clone()?))
}
