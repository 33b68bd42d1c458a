//! What the [late watches](super::late) of a tool's statement change in its plan.

use super::late::LateWatch;
use super::wanted::{Purpose, WantedWatch};
use crate::consent::{Consent, Risk};
use crate::plan::{Analysis, Earlier, LateCheck, Method, PlannedStatement, Situation, Watch};
use crate::reason_code::RowDefect;

/// Leaves the search for NULLs to the run, where a replay fills them first.
pub(crate) fn defer_null_checks(analyses: &mut [Analysis], watches: &[LateWatch]) {
    if !watches.iter().any(|watch| matches!(watch.wanted.purpose, Purpose::NotNull { .. })) {
        return;
    }
    for data in analyses.iter_mut().map(|analysis| &mut analysis.data) {
        let of_nulls = data.data_checks.extract_if(.., |check| check.code == RowDefect::Nulls && check.blind.is_none());
        data.late_checks.extend(of_nulls.map(LateCheck::from));
    }
}

/// What stands before a tool's statement that adds a foreign key again, once the user has accepted its orphans.
pub(crate) const WITHOUT_FOREIGN_KEY_CHECKS: &str = "SET STATEMENT foreign_key_checks = 0 FOR ";

/// Leaves out the search for orphans where the user has accepted them in that way. Any other new key is refused over orphans.
pub(crate) fn drop_accepted_orphan_checks(analyses: &mut [Analysis], consent: &Consent) {
    for Analysis { source, data, .. } in analyses {
        if source.sql.starts_with(WITHOUT_FOREIGN_KEY_CHECKS) && consent.allows(Risk::ForeignKeyGap, &source.subject())
        {
            data.data_checks.retain(|check| check.code != RowDefect::Orphans);
        }
    }
}

/// The watches of the situation, placed among the analyses of a plan.
pub(in crate::plan) fn placed(analyses: &[Analysis], situation: &Situation<'_>) -> Vec<(WantedWatch, Option<Earlier>)> {
    let place = |watch: &LateWatch| Some((watch.wanted_in(analyses)?, watch.earlier.clone()));
    situation.late_watches.iter().filter_map(place).collect()
}

/// Gives the planned statements their watches. Where triggers are not possible, the replay and the check run without them.
pub(in crate::plan) fn attach(
    placed: Vec<(WantedWatch, Option<Earlier>)>,
    planned: &mut [PlannedStatement],
    situation: &Situation<'_>,
) {
    // The numbers of the plan's own watches begin at 0.
    let taken = u32::MAX as usize;
    for (number, (wanted, earlier)) in placed.into_iter().enumerate() {
        let Some(within) = planned.get_mut(wanted.from - 1..wanted.until) else { continue };
        let objection = wanted.objection(within, situation);
        let mut watch = match (&earlier, &objection) {
            (Some(_), _) => wanted.recording_watch(taken + number, wanted.replay.as_ref(), within, situation),
            (None, None) => wanted.watch(taken + number, None, None),
            (None, Some(why)) => {
                wanted.without_triggers(why, within, situation);
                continue;
            }
        };
        if objection.is_some() {
            (watch.triggers, watch.narrow) = (Vec::new(), true);
        }
        if let Some(statement) = within.last_mut().filter(|last| last.method() != Method::Refuse) {
            statement.reasons.extend(earlier.is_none().then(|| wanted.fence_reason()));
            statement.if_written.extend(wanted.questions_on(&watch, statement, situation));
            statement.watches.push(Watch { earlier, ..watch });
        }
    }
}
