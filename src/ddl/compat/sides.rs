//! What is being said about both directions, collected.

use std::collections::BTreeSet;

use super::column_types::Limit;
use super::guard::Guard;
use crate::consent::Risk;
use crate::ddl::{Compatibility, Condition, Flow, Reason, Verdict};

/// The directions of rows while a change rolls, and everything that limits them.
#[derive(Debug)]
pub(super) struct Sides {
    old_to_new: Flow,
    new_to_old: Flow,
    pub(super) conditions: Vec<Condition>,
    seen: BTreeSet<String>,
    /// Why it is unsafe.
    pub(super) why: Vec<Reason>,
    /// `slave_type_conversions` must allow conversions on every node.
    pub(super) window: bool,
    /// Conditions that are true of rows with a value that one of the two schemas cannot hold, and what it is about them.
    pub(super) misfits: Vec<(Limit, String)>,
    /// What keeps conditions without anybody's promise.
    pub(super) guards: Vec<Guard>,
    /// The codes of the conditions that only the application can keep.
    pub(super) promises: BTreeSet<Risk>,
}

impl Sides {
    pub(super) const fn new() -> Self {
        Self {
            old_to_new: Flow::Ok,
            new_to_old: Flow::Ok,
            conditions: Vec::new(),
            seen: BTreeSet::new(),
            why: Vec::new(),
            window: false,
            misfits: Vec::new(),
            guards: Vec::new(),
            promises: BTreeSet::new(),
        }
    }

    /// Rows cross like this at best.
    pub(super) fn restrict_flows(&mut self, old_to_new: Flow, new_to_old: Flow) {
        self.old_to_new = self.old_to_new.max(old_to_new);
        self.new_to_old = self.new_to_old.max(new_to_old);
    }

    /// A condition that only the application can keep.
    pub(super) fn add_condition(&mut self, risk: Risk, text: impl Into<String>) {
        self.add_guarded_condition(risk, text, None);
    }

    /// A condition that these guards keep; `None` where there are none for it. One without any is kept by the run itself.
    pub(super) fn add_guarded_condition(&mut self, risk: Risk, text: impl Into<String>, guards: Option<Vec<Guard>>) {
        match guards {
            Some(guards) => {
                for guard in guards {
                    if !self.guards.contains(&guard) {
                        self.guards.push(guard);
                    }
                }
            }
            None => {
                self.promises.insert(risk);
            }
        }
        let text = text.into();
        if self.seen.insert(format!("{risk}\0{text}")) {
            self.conditions.push(Condition::new(risk, text));
        }
    }

    /// Not at all, for this reason.
    pub(super) fn forbid_rolling(&mut self, old_to_new: Flow, new_to_old: Flow, code: &str, text: impl Into<String>) {
        self.restrict_flows(old_to_new, new_to_old);
        let text = text.into();
        if self.seen.insert(format!("never\0{code}\0{text}")) {
            self.why.push(Reason::of_statement(code, text));
        }
    }

    pub(super) fn compatibility(&self) -> Compatibility {
        let verdict = match (self.why.is_empty(), self.conditions.is_empty()) {
            (false, _) => Verdict::Unsafe,
            (true, false) => Verdict::Conditional,
            (true, true) => Verdict::Safe,
        };
        Compatibility {
            verdict,
            old_to_new: self.old_to_new,
            new_to_old: self.new_to_old,
            conditions: merged(&self.conditions),
        }
    }
}

/// One condition for each code: the texts of the same code are joined.
fn merged(conditions: &[Condition]) -> Vec<Condition> {
    let mut merged: Vec<Condition> = Vec::new();
    for condition in conditions {
        match merged.iter_mut().find(|one| one.code == condition.code) {
            Some(one) => {
                one.text.push(' ');
                one.text.push_str(&condition.text);
            }
            None => merged.push(condition.clone()),
        }
    }
    merged
}

/// How long a condition has to hold.
pub(super) const UNTIL_ALL_CHANGED: &str = "until all nodes have changed";
