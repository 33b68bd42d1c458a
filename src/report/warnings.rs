//! What a plan warns of. A run that nobody is asked about prints this in the place of the plan.

use std::collections::HashSet;

use super::files;
use super::style::count;
use crate::ddl::Reason;
use crate::groups::grouped;
use crate::lint::in_plan::CODE_PREFIX;
use crate::plan::check::{Finding, Verdict};
use crate::plan::{Plan, PlannedStatement};
use crate::reason_code::{Consequence, ReasonCode};

/// How many entries of one kind a screen lists, before it only counts them.
pub(crate) const MOST_ALIKE: usize = 5;

/// What a statement does to the application for good, although it succeeds.
pub(crate) fn lasting_effects(statement: &PlannedStatement) -> impl Iterator<Item = &Reason> {
    statement.reasons.iter().filter(|reason| is_lasting(&reason.code))
}

pub(super) fn is_lasting(code: &str) -> bool {
    code.starts_with(CODE_PREFIX) || code == ReasonCode::TimestampsOverwritten.as_str()
}

/// What clients can notice of a statement.
pub(super) fn noticed_by_clients(statement: &PlannedStatement) -> impl Iterator<Item = &Reason> {
    statement.reasons.iter().filter(|reason| match reason.consequence() {
        // Otherwise a harm is why the statement is refused, or why it has another method.
        Consequence::Explanation => reason.harm().is_some() && !statement.decided_by.contains(&reason.code),
        Consequence::Notice | Consequence::BeyondReach => !is_lasting(&reason.code),
    })
}

/// The notes on a plan's statements, each once.
pub(crate) fn statement_warnings(plan: &Plan) -> Vec<Finding> {
    let mut warnings: Vec<Finding> = Vec::new();
    for reason in files::fold_tenants(&plan.shown())
        .statements
        .iter()
        .flat_map(|it| lasting_effects(it).chain(noticed_by_clients(it)))
    {
        if warnings.iter().all(|known| known.saw != reason.text) {
            warnings.push(Finding::new(&reason.code, Verdict::Warned, reason.text.clone(), ""));
        }
    }
    warnings
}

/// The warnings of the checks, without those that every plan on the cluster repeats.
pub(crate) fn check_warnings(findings: &[Finding]) -> Vec<Finding> {
    findings.iter().filter(|finding| is_news(finding)).cloned().collect()
}

pub(crate) fn is_news(finding: &Finding) -> bool {
    finding.verdict == Verdict::Warned && finding.brief.is_none()
}

/// Each finding once. Unless the `whole` list is wanted, many of one kind end with their count. A loss is always named.
pub(crate) fn folded<'f>(findings: impl IntoIterator<Item = &'f Finding>, whole: bool) -> Vec<Finding> {
    let (mut seen, mut shown) = (HashSet::new(), Vec::new());
    let distinct = findings.into_iter().filter(|it| seen.insert((&it.check, &it.saw, &it.advice)));
    for (check, mut alike) in grouped(distinct.map(|it| (&it.check, it))) {
        alike.sort_by_key(|finding| std::cmp::Reverse(finding.verdict));
        let most = if whole || is_loss(check) { alike.len() } else { MOST_ALIKE };
        shown.extend(alike.iter().take(most).copied().cloned());
        if let Some(next) = alike.get(most) {
            let text = format!("And {} of this kind.", count(alike.len() - most, "more finding"));
            shown.push(Finding::new(check, next.verdict, text, "`-v` lists all."));
        }
    }
    shown
}

pub(super) fn is_loss(code: &str) -> bool {
    [ReasonCode::DeletesRows, ReasonCode::DropsObject, ReasonCode::ValuesChange]
        .iter()
        .any(|loss| loss.as_str() == code)
}
