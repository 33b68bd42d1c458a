//! Comments that do not say why. The linter itself finds them, when all rules have spoken.

use crate::lint::{Group, Rule, Severity};

pub(crate) const RULE: Rule = Rule::new("ignore-without-reason", Group::Lint, Severity::Warning)
    .also_for_down_migrations()
    .page(include_str!("../../../docs/rules/ignore-without-reason.md"));
