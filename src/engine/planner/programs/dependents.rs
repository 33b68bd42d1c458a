//! Finds the views, triggers, routines and events that refer to something that the plan drops or renames.

use std::collections::BTreeMap;

use crate::consent::{Consent, Risk};
use crate::ddl::Reason;
use crate::engine::planner::tables::KnownTables;
use crate::plan::check::Finding;
use crate::plan::{Analysis, Dependent, dependents, obstacle, warnings};
use crate::reason_code::ReasonCode;

/// Attaches to each statement the stored programs that it would break, and warns of programs that could not be read.
pub(in crate::engine::planner) fn annotate(
    seen: &mut KnownTables,
    analyses: &mut [Analysis],
    obstacles: &mut BTreeMap<usize, Vec<Reason>>,
    consent: &Consent,
) {
    let Some(programs) = &seen.programs else { return };

    let found = dependents(analyses, &seen.before, &programs.all);
    for analysis in analyses {
        let of_this: Vec<&Dependent> = found.iter().filter(|dependent| dependent.index == analysis.index).collect();
        let stopping: Vec<Reason> = of_this.iter().filter_map(|dependent| obstacle(dependent)).collect();
        if !stopping.is_empty() && !consent.allows(Risk::TriggerFails, &analysis.source.subject()) {
            obstacles.entry(analysis.index).or_default().extend(stopping);
            let others: Vec<&Dependent> = of_this.iter().copied().filter(|one| obstacle(one).is_none()).collect();
            analysis.judgement.reasons.extend(warnings(&others));
        } else {
            analysis.judgement.reasons.extend(warnings(&of_this));
        }
        analysis.dependents = of_this.into_iter().cloned().collect();
    }
    let hidden = programs.hidden.iter().map(|unseen| {
        let saw = format!("It is not certain who uses what this plan drops: {}.", unseen.why);
        let advice = unseen.grant.as_ref().map(|grant| format!("To see it: {grant}")).unwrap_or_default();
        Finding::note("dependents", ReasonCode::DependentsHidden, saw, advice)
    });
    seen.findings.extend(hidden);
}
