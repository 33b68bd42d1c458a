//! Comments that ignore nothing. The linter itself finds them, when all rules have spoken.

use crate::lint::{Group, Rule, Severity};

pub(crate) const RULE: Rule = Rule::new("unused-ignore", Group::Lint, Severity::Warning)
    .also_for_down_migrations()
    .page(include_str!("../../../docs/rules/unused-ignore.md"));
