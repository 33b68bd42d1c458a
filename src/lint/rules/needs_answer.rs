//! Questions that a run will ask. The linter itself finds them, when all rules have spoken (`lint/questions.rs`).

use crate::lint::{Group, Rule, Severity};

pub(crate) const RULE: Rule = Rule::new("needs-answer", Group::Migration, Severity::Info)
    .needs_context()
    .page(include_str!("../../../docs/rules/needs-answer.md"));
