//! How the tables that are connected with a statement's own affect its method (docs/reference/hangs-details.md).

use std::collections::BTreeSet;

use super::decide::{Decision, shadow_table_reason};
use crate::consent::Question;
use crate::ddl::Reason;
use crate::plan::{Method, Override};
use crate::reason_code::ReasonCode;
use crate::sql::TableName;

/// How many connected tables a plan lists by name.
const MAX_LISTED_TABLES: usize = 5;

#[derive(Clone, Debug, Default)]
pub struct Connections {
    /// The tables against whose writes the statement is ordered in TOI.
    pub(crate) tables: BTreeSet<TableName>,
    /// Those against which no known spelling orders it.
    pub(crate) unordered: BTreeSet<TableName>,
    /// The other tables whose triggers can write to the statement's table.
    pub(crate) trigger_writers: BTreeSet<TableName>,
    pub(crate) hang: Option<Hang>,
    /// The statement deletes tables that can be renamed away, and dropped on each node.
    pub(crate) can_rename_away: bool,
}

/// A method that could hang the cluster, because clients are writing to a connected table.
#[derive(Clone, Debug)]
pub(crate) struct Hang {
    pub(crate) method: Method,
    pub(crate) reason: Reason,
    /// A load balancer is configured.
    pub(crate) may_roll: bool,
}

impl Connections {
    /// Replaces a decision that could hang the cluster: by a roll if that needs no consent, by a shadow table if the
    /// cluster cannot make that roll, or else by the question that is `open`. `decide` gives the decision under a `--method`.
    pub(crate) fn replace_if_it_could_hang(
        &self,
        mut decision: Decision,
        wanted: Override,
        open: impl Fn(&Reason) -> Option<Question>,
        against_roll: Option<&str>,
        decide: impl Fn(Override) -> Decision,
    ) -> Decision {
        let Some(hang) = self.hang.as_ref().filter(|hang| hang.method == decision.method) else { return decision };
        let Some(question) = open(&hang.reason) else {
            decision.reasons.push(hang.reason.clone());
            return decision;
        };
        if hang.may_roll && hang.method != Method::Rsu && wanted == Override::Auto {
            const COULD_HANG: &str = "In TOI it could hang the cluster, if clients write to a connected table.";
            let roll = decide(Override::Rsu);
            if roll.method == Method::Rsu && !roll.guarded {
                let Some(why) = against_roll else {
                    let reason = Reason::new(ReasonCode::RollAvoidsHang, format!("{COULD_HANG} So it rolls."));
                    return Decision { reasons: vec![reason], ..roll };
                };
                let copy = decide(Override::ShadowTable);
                if copy.method == Method::ShadowTable {
                    let text = format!("{COULD_HANG} {why}, so the table is copied.");
                    return Decision {
                        reasons: vec![Reason::new(ReasonCode::CannotRoll, text), shadow_table_reason()],
                        ..copy
                    };
                }
            }
        }
        Decision::asking(question)
    }

    /// What the clients of the connected tables notice of a statement in TOI.
    pub(crate) fn note(&self, method: Method) -> Option<Reason> {
        if method != Method::Toi || self.tables.is_empty() {
            return None;
        }
        let mut names: Vec<String> = self.tables.iter().take(MAX_LISTED_TABLES).map(ToString::to_string).collect();
        if self.tables.len() > MAX_LISTED_TABLES {
            names.push(format!("and {} more", self.tables.len() - MAX_LISTED_TABLES));
        }
        let text = format!(
            "Foreign keys or triggers connect its table with {}. If the run finds no quiet moment, a transaction that is \
             open on one of these may fail with error 1213, and must be retried.",
            names.join(", ")
        );
        Some(Reason::new(ReasonCode::ConnectedTables, text))
    }
}
