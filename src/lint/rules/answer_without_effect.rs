//! Comments that look like an answer, and are none. The linter itself finds them (`lint/questions.rs`).

use crate::lint::{Group, Rule, Severity};

pub(crate) const RULE: Rule = Rule::new("answer-without-effect", Group::Lint, Severity::Warning)
    .also_for_down_migrations()
    .page(include_str!("../../../docs/rules/answer-without-effect.md"));
