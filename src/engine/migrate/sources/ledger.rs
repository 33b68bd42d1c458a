//! What a command has sent and read, as far as a later statement may take a source away. The journal keeps it for a second start.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use crate::plan::facts::TableName;
use crate::plan::past::{FirstDefinition, Past, Sent, SentKind};
use crate::sql::{Dialect, is_withheld, without_secrets};
use crate::usage::{Program, lower, shape_of};

/// What is known of a source column since the tool has read it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Evidence {
    /// The checksum that it has, unless a client has written it.
    Checksum(String),
    /// A client has written it.
    Changed,
    /// Why it has no checksum, as the end of a sentence.
    Unknown(String),
    /// The user has accepted the loss of what clients have written there.
    Accepted,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Step {
    #[serde(flatten)]
    pub(super) sent: Sent,
    /// The tables that it uses, in lower case.
    pub(super) tables: BTreeSet<TableName>,
    /// The ids of the source columns that it reads.
    pub(super) reads: BTreeSet<String>,
    /// An earlier start has sent it.
    #[serde(skip)]
    pub(super) is_inherited: bool,
}

/// A ledger, or in the journal the part of it that has changed since the last entry.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(in crate::engine::migrate) struct Ledger {
    /// How many steps and definitions come before these. In memory, how many the journal has as they are.
    kept: (usize, usize),
    steps: Vec<Step>,
    pub(super) definitions: Vec<FirstDefinition>,
    /// By the id of a source column.
    pub(super) evidence: BTreeMap<String, Evidence>,
    /// The journal lacks something that a second start needs.
    #[serde(skip)]
    pub(super) is_unsaved: bool,
}

impl Ledger {
    /// The ledger of an earlier start, from its entries. `completed` has the digests of what that start is known to have run.
    pub(in crate::engine::migrate) fn inherited<'e>(
        entries: impl Iterator<Item = &'e Self>,
        completed: &BTreeSet<String>,
    ) -> Option<Self> {
        let mut ledger = entries.cloned().reduce(|mut whole, part| {
            whole.steps.truncate(part.kept.0);
            whole.steps.extend(part.steps);
            whole.definitions.truncate(part.kept.1);
            whole.definitions.extend(part.definitions);
            Self { evidence: part.evidence, ..whole }
        })?;
        for step in &mut ledger.steps {
            step.is_inherited = true;
            step.sent.is_done |= completed.contains(&step.sent.digest);
        }
        Some(ledger.unsaved())
    }

    /// This ledger, for a run that has none of its entries.
    pub(super) fn unsaved(self) -> Self {
        Self { kept: (0, 0), ..self }
    }

    /// What the journal lacks. While the tool only works on tables of its own, as in a fresh install, that waits for its failure.
    pub(super) fn take_unsaved(&mut self, has_failed: bool) -> Option<Self> {
        let is_due = has_failed || self.definitions.iter().any(|table| table.sql.is_some());
        if !(is_due && std::mem::take(&mut self.is_unsaved)) {
            return None;
        }
        let kept = std::mem::replace(&mut self.kept, (self.steps.len(), self.definitions.len()));
        let masked = |it: &FirstDefinition| FirstDefinition {
            sql: it.sql.as_ref().map(|sql| without_secrets(sql).into_owned()),
            ..it.clone()
        };
        Some(Self {
            kept,
            steps: self.steps[kept.0..].to_vec(),
            definitions: self.definitions[kept.1..].iter().map(masked).collect(),
            evidence: self.evidence.clone(),
            is_unsaved: false,
        })
    }

    pub(super) fn knows(&self, table: &TableName) -> bool {
        self.definitions.iter().any(|known| lower(&known.table) == lower(table))
    }

    /// The steps that can bear on a statement that uses these tables: those on them and on the sources, and so on.
    pub(super) fn steps_around(&self, tables: &BTreeSet<TableName>) -> (Vec<&Step>, BTreeSet<TableName>) {
        let counts = |step: &&Step| step.sent.is_done || step.sent.kind == SentKind::Rows;
        let readers = self.steps.iter().filter(|step| !step.reads.is_empty());
        let mut tables = BTreeSet::from_iter(tables.iter().map(lower).chain(readers.flat_map(|it| it.tables.clone())));
        loop {
            let steps = Vec::from_iter(self.steps.iter().filter(counts).filter(|it| !it.tables.is_disjoint(&tables)));
            let known = tables.len();
            tables.extend(steps.iter().flat_map(|step| step.tables.clone()));
            if tables.len() == known {
                return (steps, tables);
            }
        }
    }

    pub(super) fn past<'a>(
        &'a self,
        (steps, tables): &(Vec<&'a Step>, BTreeSet<TableName>),
        collations: &'a BTreeMap<String, String>,
        programs: &'a [Program],
        dialect: Dialect,
    ) -> Past<'a> {
        Past {
            definitions: self.definitions.iter().filter(|it| tables.contains(&lower(&it.table))).collect(),
            collations,
            programs,
            statements: steps.iter().map(|step| &step.sent).collect(),
            dialect,
        }
    }

    /// Removes the earlier attempts at a statement that the tool sends again. Returns whether one of them was done.
    ///
    /// A second read does not show that the tool does all its work again: it may read the next page, or only the rows that are
    /// not filled yet. So the evidence stays, unless nothing can be left of the attempts.
    pub(super) fn forget_attempts_at(&mut self, sent: &Sent) -> bool {
        let is_attempt = |step: &Step| {
            let is_repeated = step.is_inherited && step.sent.kind != SentKind::Schema;
            step.sent.digest == sent.digest && (is_repeated || !step.sent.is_done)
        };
        let has_effect = |step: &&Step| step.sent.is_done || step.sent.kind == SentKind::Query && !step.is_inherited;
        let lasting = Vec::from_iter(self.steps.iter().filter(|step| is_attempt(step)).filter(has_effect));
        let was_done = lasting.iter().any(|step| step.sent.is_done);
        let mut evidence = self.evidence.clone();
        evidence.retain(|id, _| lasting.iter().any(|step| step.reads.contains(id)));
        self.remove(is_attempt);
        self.evidence.append(&mut evidence);
        was_done
    }

    /// Adds a step. The journal gets the values of a row change only if it `may_fill` something that a replay must complete.
    pub(super) fn push(&mut self, mut step: Step, may_fill: bool, dialect: Dialect) {
        let Sent { sql, kind, may_replay, .. } = &mut step.sent;
        *may_replay &= may_fill && !is_withheld(sql);
        *sql = match kind {
            SentKind::Schema => without_secrets(sql).into_owned(),
            _ if *may_replay => std::mem::take(sql),
            _ => shape_of(sql, dialect),
        };
        self.steps.push(step);
        self.is_unsaved = true;
    }

    pub(super) fn has_done(&self, digest: &str) -> bool {
        self.steps.iter().any(|step| step.sent.digest == digest && step.sent.is_done && !step.is_inherited)
    }

    /// Changes the statements for which `is_meant` holds.
    pub(super) fn update(&mut self, is_meant: impl Fn(&Sent) -> bool, change: impl Fn(&mut Sent)) {
        for (at, step) in self.steps.iter_mut().enumerate().filter(|(_, step)| is_meant(&step.sent)) {
            change(&mut step.sent);
            (self.kept.0, self.is_unsaved) = (self.kept.0.min(at), true);
        }
    }

    /// Removes steps, and the evidence that no other one needs.
    pub(super) fn remove(&mut self, is_meant: impl Fn(&Step) -> bool) {
        let Some(first) = self.steps.iter().position(&is_meant) else { return };
        self.steps.retain(|step| !is_meant(step));
        let steps = &self.steps;
        self.evidence.retain(|id, _| steps.iter().any(|step| step.reads.contains(id)));
        (self.kept.0, self.is_unsaved) = (self.kept.0.min(first), true);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::ServerVersion;

    fn push(ledger: &mut Ledger, sql: &str, may_fill: bool) {
        let sent = Sent {
            digest: sql.len().to_string(),
            sql: sql.to_owned(),
            kind: SentKind::Rows,
            may_replay: true,
            ..Sent::default()
        };
        let step = Step { sent, reads: BTreeSet::from([sql.len().to_string()]), ..Step::default() };
        ledger.push(step, may_fill, Dialect::new(ServerVersion::new(10, 11, 19)));
    }

    #[test]
    fn the_entries_of_a_start_add_up_to_its_ledger_and_hold_only_the_values_of_fills() {
        let (mut ledger, mut entries) = (Ledger::default(), Vec::new());
        push(&mut ledger, "UPDATE t SET a = 'Ann'", false);
        entries.extend(ledger.take_unsaved(true));
        push(&mut ledger, "UPDATE t SET cents = total * 100", true);
        push(&mut ledger, "UPDATE t SET password = 'hunter22'", true);
        entries.extend(ledger.take_unsaved(true));
        ledger.update(|sent| sent.may_replay, |sent| sent.is_done = true);
        entries.extend(ledger.take_unsaved(true));
        assert!(ledger.take_unsaved(true).is_none());

        let stored: Vec<Ledger> = serde_json::from_value(serde_json::json!(entries)).unwrap();
        let whole = Ledger::inherited(stored.iter(), &BTreeSet::from(["22".to_owned()])).unwrap();
        assert_eq!(
            Vec::from_iter(whole.steps.iter().map(|step| (step.sent.sql.as_str(), step.sent.is_done))),
            [
                ("UPDATE t SET a = ''", true),
                ("UPDATE t SET cents = total * 100", true),
                ("UPDATE t SET password = ''", false)
            ]
        );
    }
}
