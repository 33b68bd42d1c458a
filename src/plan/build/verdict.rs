//! Decides on one statement: gathers the facts for `method/decide.rs`, unless its role or an obstacle settles the matter.

use super::cost::{estimate_schema_change, node_seconds};
use super::row_change::decide_row_change;
use super::size::Size;
use crate::consent::{Question, Risk, Subject};
use crate::ddl::{Guard, Moves, Reason};
use crate::plan::analyze::temporary_tables::question_on_stand_in;
use crate::plan::backfill::OWN_CLOCK_TEXT;
use crate::plan::rewrite::deterministic::runs_triggers;
use crate::plan::shadow_table::rather_copy;
use crate::plan::{
    Analysis, Decision, Estimate, Facts, Job, MAX_ROWS_PER_TRANSACTION, Method, Override, Rolling, ShadowTable,
    Situation, StatementRole, Strategy, decide,
};
use crate::reason_code::ReasonCode;

pub(super) fn verdict(analysis: &Analysis, size: Size, situation: &Situation<'_>) -> Decision {
    let refuse = |reasons: Vec<Reason>| Decision::new(Method::Refuse, reasons);
    let note = |code, text: &str| Decision::new(Method::Toi, vec![Reason::new(code, text)]);
    let subject = analysis.source.subject();
    match &analysis.role {
        StatementRole::Unsupported(reason) => return refuse(vec![reason.clone()]),
        StatementRole::Session => {
            return note(
                ReasonCode::SessionOnly,
                "It sets up the session for the statements after it. Nothing is sent to the cluster for it alone.",
            );
        }
        StatementRole::LeftOut(why) => return note(ReasonCode::LeftOut, why),
        StatementRole::Rows => {
            if analysis.backfill.outruns_copy
                && let Some(question) = situation.open(Question::new(Risk::CopiedMeanwhile, &subject, OWN_CLOCK_TEXT))
            {
                return Decision::asking(question);
            }
            let obstacles = situation.obstacles.get(&analysis.index);
            return obstacles.map_or_else(
                || decide_row_change(analysis, size, situation),
                |obstacles| refuse_for_obstacles(obstacles, &subject),
            );
        }
        StatementRole::Change => {}
    }
    if !analysis.fits() {
        // No reason is added: the analysis already says why the server would reject the statement.
        return refuse(Vec::new());
    }
    if let Some(obstacles) = situation.obstacles.get(&analysis.index) {
        return refuse_for_obstacles(obstacles, &subject);
    }
    if let Some(question) = question_on_stand_in(analysis).and_then(|question| situation.open(question)) {
        return Decision::asking(question);
    }
    if analysis.backfill.filled && size.rows.is_some_and(|rows| rows > MAX_ROWS_PER_TRANSACTION) {
        let text = "The new table would be filled in one transaction, and the whole cluster would wait. Create it first, and \
                    fill it by INSERT .. SELECT, which runs in chunks.";
        return refuse(vec![Reason::of_harm(Risk::LargeWriteSet, text)]);
    }
    let stays_here = analysis.methods.stays_here.clone().map(|mut why| {
        if runs_triggers(analysis, situation.sizes) {
            why.text
                .push_str(" An UPDATE on one node avoids that, and would run the triggers of the table for each row.");
        }
        why
    });
    let stall_seconds = node_seconds(&analysis.job, size, situation);
    let shortest = Job::default().overhead(&situation.rates.costs);
    let shadow_table = analysis.alter_step(situation).map(|step| ShadowTable::of(&[(analysis.index, step?)]).map(drop));
    // No row changes by a default, so even `--method shadow-table` makes no copy for one.
    let only_sets_defaults =
        !analysis.effect.operations.is_empty() && analysis.effect.operations.iter().all(|it| it.op == "set_default");
    let rather_copy = rather_copy::reason_to_prefer_copy(analysis, situation);
    let facts = Facts {
        rather_copy: rather_copy.as_ref(),
        shadow_table: if only_sets_defaults { None } else { shadow_table.as_ref() },
        // On an empty table any statement is as brief as a metadata change.
        metadata_only: analysis.judgement.moves == Moves::Nothing || analysis.data.empty,
        stays_here: stays_here.as_ref(),
        shortest: if analysis.data.empty { stall_seconds.unwrap_or(shortest) } else { shortest },
        rsu: &analysis.methods.rolling.compatibility,
        promises: &analysis.methods.rolling.promises,
        rejections: &analysis.methods.rolling.rejections,
        needs_fence: analysis.methods.rolling.guards.iter().any(|guard| matches!(guard, Guard::Fence { .. }))
            && analysis.effect.tables.iter().any(|table| situation.sizes.contains_key(table))
            && analysis.methods.connections.trigger_writers.is_empty()
            && situation.rolling != Rolling::Offline,
        roll_seconds: estimate_schema_change(analysis, size, Method::Rsu, situation).total_seconds,
        unguardable: situation.unguardable.get(&analysis.index),
        misfits: situation.misfits.get(&analysis.index),
        toi: Estimate { stall_seconds, ..Estimate::default() },
        uncertainty: situation.rates.uncertainty(),
        policy: situation.policy,
        rolling: situation.rolling,
        wanted: situation.wanted,
        subject: &subject,
        consent: situation.consent,
    };
    let decision = decide(&facts);
    if decision.method != Method::Toi && may_drop_node_by_node(analysis, situation) {
        let text = "TOI only renames the table away. Each node then deletes its files by itself, while writes go on.";
        return note(ReasonCode::DroppedNodeByNode, text);
    }
    let open = |hang: &Reason| situation.open(Question::new(Risk::ClusterHang, &subject, hang.text.clone()));
    let under = |wanted| decide(&Facts { wanted, ..facts });
    analysis.methods.connections.replace_if_it_could_hang(
        decision,
        situation.wanted,
        open,
        situation.against_roll,
        under,
    )
}

/// Refuses a statement because of what rows, triggers or clients would suffer. It asks only if answers can remove every obstacle.
fn refuse_for_obstacles(obstacles: &[Reason], subject: &Subject<'_>) -> Decision {
    let mut decision = Decision::new(Method::Refuse, obstacles.to_vec());
    let question = |obstacle: &Reason| Some(Question::new(obstacle.harm()?, subject, obstacle.text.clone()));
    for question in obstacles.iter().map(question).collect::<Option<Vec<_>>>().unwrap_or_default() {
        question.add_to(&mut decision.questions);
    }
    decision
}

fn may_drop_node_by_node(analysis: &Analysis, situation: &Situation<'_>) -> bool {
    let methods = &analysis.methods;
    methods.connections.can_rename_away
        && methods.stays_here.is_none()
        && methods.saved_method.is_none_or(|method| method == Method::Toi)
        && situation.wanted == Override::Auto
        && situation.policy.allows(Strategy::Toi)
}
