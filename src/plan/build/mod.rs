//! Assembles the plan from the analyses, the observed facts and the policy. `verdict` decides, and `cost` estimates.

mod cost;
mod row_change;
mod size;
mod verdict;
mod write_sets;

use std::collections::BTreeMap;

use cost::{estimate_row_change, estimate_schema_change, job_on, node_seconds, proposal, split};
use row_change::{IN_TRANSACTION, is_large};
use size::{Size, count_added_rows, size};
use verdict::verdict;
use write_sets::WriteSet;

use super::analyze::data_loss;
use super::estimate::work::WorkKind;
use super::files::planned::PlannedFiles;
use super::method::alternatives::convert_engine_first;
use super::shadow_table::estimate::add_cut_over_stalls;
use super::shadow_table::keep_old;
use super::shadow_table::{index_roll, swaps};
use super::{
    Analysis, ConversionWindow, Decision, Deletion, Destroyed, Execution, Keeps, LateCheck, Method,
    OWN_SESSION_VARIABLE, PartOf, Plan, PlannedStatement, RowWork, Situation, StallModel, StatementRole, TableGuards,
    max_unchunked_rows, passes, side_effect, verify_rows, watch,
};
use crate::consent::Risk;
use crate::ddl::ast::Kind;
use crate::ddl::{Lost, Reason};
use crate::reason_code::ReasonCode;

/// Chooses a method for every statement, and groups the statements into passes.
pub fn build(mut analyses: Vec<Analysis>, situation: &Situation<'_>) -> Plan {
    count_added_rows(&mut analyses, situation);
    let chosen = |it: &mut Analysis| watch::RowByRow::take_if_chosen(it, situation).then_some(it.index);
    let row_by_row = Vec::from_iter(analyses.iter_mut().filter_map(chosen));
    let write_sets = WriteSet::of_each_transaction(&analyses, situation);
    let watching: Vec<Analysis> =
        analyses.iter().filter(|analysis| !analysis.backfill.watches.is_empty()).cloned().collect();
    let late = watch::late_planning::placed(&analyses, situation);
    for watch in watching.iter().flat_map(|analysis| &analysis.backfill.watches).chain(late.iter().map(|it| &it.0)) {
        watch.mark_watched_changes(&mut analyses);
    }
    let to_innodb = analyses.iter().filter(|analysis| verify_rows::makes_innodb(analysis, situation));
    let to_innodb: Vec<usize> = to_innodb.map(|analysis| analysis.index).collect();
    let mut decisions = decide_all(&analyses, situation);
    let mut shadow_tables = swaps::group_into_swaps(&analyses, &mut decisions, situation);
    let mut copy_times = BTreeMap::new();
    for (first, tables) in &mut shadow_tables {
        let from_first = &analyses[analyses.partition_point(|analysis| analysis.index < *first)..];
        copy_times.extend(index_roll::assign_late_indexes(tables, from_first, situation));
    }
    let mut statements: Vec<PlannedStatement> = analyses
        .into_iter()
        .zip(decisions)
        .map(|(analysis, decision)| planned(analysis, decision, situation))
        .collect();
    write_sets.iter().for_each(|write_set| write_set.attach(&mut statements));
    for statement in statements.iter_mut().filter(|it| row_by_row.binary_search(&it.index).is_ok()) {
        statement.reasons.extend(statement.is_decided_by(ReasonCode::InChunks).then(watch::RowByRow::reason));
    }
    swaps::attach(shadow_tables, &mut statements);
    index_roll::add_estimates_and_notes(&copy_times, &mut statements);
    add_cut_over_stalls(&mut statements, situation);
    watch::attach_watches(&watching, &mut statements, situation);
    watch::late_planning::attach(late, &mut statements, situation);
    keep_old::withdraw_where_unsafe(&mut statements);
    keep_old::end_revertible_swaps(&mut statements, situation);
    verify_rows::attach_row_comparisons(&mut statements, &to_innodb, situation);
    let refused = statements.iter().any(|statement| statement.method() == Method::Refuse);
    Plan {
        v: 1,
        server_version: situation.server_version.to_owned(),
        passes: if refused { Vec::new() } else { passes(&statements) },
        statements,
        files: PlannedFiles::default(),
        read_as: Vec::new(),
        left_out: 0,
        nodes: situation.nodes.to_vec(),
        policy: situation.policy.clone(),
        wanted: situation.wanted,
        accepted: situation.consent.cloned().unwrap_or_default(),
        check_timeout: None,
        pauses_purge: false,
        writer: None,
        without: Vec::new(),
        away: Vec::new(),
        rates: Some(situation.rates),
        basis: None,
        sent: None,
        sent_digest: None,
        rolls_back: false,
        reverts: None,
    }
}

/// Decides without the user's answers first. They count only for a statement that is refused then, so an answer never takes a
/// statement from a method that needs none.
fn decide_all(analyses: &[Analysis], situation: &Situation<'_>) -> Vec<Decision> {
    let unanswered = Situation { consent: None, ..*situation };
    let mut decisions = Vec::from_iter(analyses.iter().map(|it| verdict(it, size(it, situation), &unanswered)));
    if decisions.iter().all(|decision| decision.questions.is_empty()) {
        return decisions;
    }
    // A swap that is shared with its neighbours can run a statement which would ask by itself.
    let mut grouped = decisions.clone();
    swaps::group_into_swaps(analyses, &mut grouped, situation);
    for ((analysis, decision), grouped) in analyses.iter().zip(&mut decisions).zip(grouped) {
        if grouped.method == Method::Refuse && !decision.questions.is_empty() {
            *decision = verdict(analysis, size(analysis, situation), situation);
        }
    }
    decisions
}

fn planned(mut analysis: Analysis, decision: Decision, situation: &Situation<'_>) -> PlannedStatement {
    // A statement that conflicts with its table or its rows must be fixed first: no other method is worth suggesting.
    let refusing = analysis.refusal_codes();
    let fits = refusing.is_empty() && !situation.obstacles.contains_key(&analysis.index);
    let decided_by = refusing.into_iter().chain(decision.reasons.iter().map(|reason| reason.code.clone())).collect();
    let size = size(&analysis, situation);
    let mut estimate = match analysis.role {
        StatementRole::Rows => estimate_row_change(&analysis, size, &decision, situation),
        _ => estimate_schema_change(&analysis, size, decision.method, situation),
    };
    if decision.reasons.iter().any(|reason| reason.is(ReasonCode::DroppedNodeByNode)) {
        analysis.job.gone = 0.0;
        estimate.stall_seconds = node_seconds(&analysis.job, size, situation);
        estimate.total_seconds = estimate.node_seconds.map(|one| one * situation.rolling.nodes() as f64);
    }
    let split = split(&analysis, size, situation);
    let mut alternatives = alternatives(&analysis, &decision, fits);
    if fits {
        alternatives.extend(split.as_ref().map(proposal));
    }
    let (destroys, deletes) = losses(&analysis, &decision, situation);
    let reasons = reasons(&analysis, &decision, &destroys, deletes.as_ref());
    let execution = execution(&mut analysis, &decision, size, situation);
    let mut late_checks = analysis.data.late_checks;
    if decision.method == Method::Rsu && !situation.allows(Risk::RowsUnchecked, &analysis.source.subject()) {
        // Check again for incompatible rows at run time: clients can write one until the guard triggers exist.
        let what = "values that fit only one of the two schemas".to_owned();
        late_checks.extend(analysis.methods.rolling.misfits.map(|sql| LateCheck {
            what,
            sql,
            shows_keys: false,
            key_columns: 0,
        }));
    }
    PlannedStatement {
        index: analysis.index,
        execute: match (decision.method, analysis.methods.lift_at) {
            _ if analysis.role != StatementRole::Change => analysis.source.sql.clone(),
            (Method::ShadowTable, _) => analysis.source.sql.clone(),
            (Method::Toi, Some(at)) => without_limit(&analysis.judgement.execute, at),
            _ => analysis.judgement.execute.clone(),
        },
        source: analysis.source,
        effect: analysis.effect,
        idempotence: analysis.idempotence,
        destroys,
        deletes,
        keeps: analysis.data.keeps,
        ends_kept: Vec::new(),
        algorithm: analysis.judgement.algorithm,
        lock: analysis.judgement.lock,
        rehearsal: analysis.rehearsal,
        rsu: analysis.methods.rolling.compatibility,
        execution,
        reasons,
        decided_by,
        questions: decision.questions,
        conditions: decision.conditions,
        alternatives,
        estimate,
        split,
        rollback: analysis.rollback,
        old_texts: None,
        late_checks,
        watches: Vec::new(),
        if_written: Vec::new(),
        late_question: None,
        verify_rows: Vec::new(),
        dependents: analysis.dependents,
        idle: matches!(analysis.role, StatementRole::Session | StatementRole::LeftOut(_)),
    }
}

/// The data that a statement destroys, and the rows that it deletes.
fn losses(analysis: &Analysis, decision: &Decision, situation: &Situation<'_>) -> (Vec<Destroyed>, Option<Deletion>) {
    let mut destroys = data_loss::with_sizes(analysis.data.destroys.clone(), situation);
    if decision.reasons.iter().any(|reason| reason.is(ReasonCode::SwapBack)) {
        // An old table is only swapped back if it holds every value exactly.
        destroys.retain(|destroyed| !matches!(destroyed.loss.lost, Lost::Values { .. }));
    }
    if let Some(first) = destroys.first_mut() {
        first.not_kept.clone_from(&analysis.data.not_kept);
    }
    let Some(mut deletion) = analysis.backfill.deletes.clone() else { return (destroys, None) };
    if deletion.all && deletion.rows.is_none() {
        deletion.rows = situation.sizes.get(&deletion.table).and_then(|facts| facts.rows);
    }
    if situation.policy.confirm_delete_all && !analysis.data.fresh {
        destroys.extend(deletion.loss());
    }
    (destroys, Some(deletion))
}

/// All that the plan says about a statement. For a refused one, the reasons for the refusal come first.
fn reasons(
    analysis: &Analysis,
    decision: &Decision,
    destroys: &[Destroyed],
    deletes: Option<&Deletion>,
) -> Vec<Reason> {
    let mut reasons: Vec<Reason> = analysis.data.keeps.iter().map(Keeps::reason).collect();
    if analysis.part_of.of > 1 && analysis.data.keeps.is_empty() && analysis.effect.kind != Kind::DropTable {
        reasons.push(split_part_reason(analysis.part_of));
    }
    reasons.extend(destroys.iter().map(Destroyed::reason));
    if analysis.role == StatementRole::Change {
        reasons.extend_from_slice(&analysis.judgement.reasons);
    }
    if decision.method == Method::Refuse {
        reasons.splice(0..0, decision.reasons.iter().cloned());
    } else {
        reasons.extend(decision.reasons.iter().chain(&analysis.notes).cloned());
    }
    if analysis.backfill.seeds_ids {
        reasons.push(auto_increment_step_reason());
    }
    if let (Method::Rows, Some(RowWork { chunks: Some(chunks), .. })) = (decision.method, &analysis.backfill.rows) {
        reasons.extend(chunks.only_where.as_deref().map(skips_written_rows));
    }
    if destroys.is_empty() {
        reasons.extend(deletes.map(Deletion::reason));
    }
    reasons.extend(analysis.methods.connections.note(decision.method));
    if decision.reasons.iter().any(|reason| reason.harm() == Some(Risk::RollUnsafe)) {
        reasons.extend(analysis.methods.rolling.why.clone());
    }
    reasons
}

/// Other ways to make a change. `fits`: the statement itself is valid, on its table and on its rows.
fn alternatives(analysis: &Analysis, decision: &Decision, fits: bool) -> Vec<Reason> {
    let mut alternatives = decision.alternatives.clone();
    let others = analysis.methods.alternatives.iter();
    if decision.method == Method::Refuse && analysis.role == StatementRole::Change && fits {
        alternatives.splice(0..0, others.cloned());
        alternatives.splice(0..0, convert_engine_first(analysis));
    } else if decision.method == Method::ShadowTable {
        // Still suggest appending the ENUM or SET members instead: that is much faster than a backfill.
        alternatives.extend(others.filter(|other| other.is(ReasonCode::AppendMembers)).cloned());
    }
    alternatives
}

/// Takes from the analysis what the chosen method needs.
fn execution(analysis: &mut Analysis, decision: &Decision, size: Size, situation: &Situation<'_>) -> Execution {
    match decision.method {
        Method::Toi => {
            let grows = analysis.job.work != WorkKind::Nothing || analysis.job.gone > 0.0;
            let model = StallModel { job: job_on(&analysis.job, size), memory: situation.memory };
            let may_stall = situation.allows(Risk::WriteStall, &analysis.source.subject());
            Execution::Toi { stall_model: (grows && !may_stall).then_some(model) }
        }
        Method::Rsu => Execution::Rsu {
            conversion_window: analysis.methods.rolling.window.take().map(ConversionWindow::from),
            guards: if decision.guarded { guards(analysis, situation) } else { None },
        },
        Method::ShadowTable => Execution::ShadowTable { shadow_tables: Vec::new() },
        Method::Rows => {
            let (whole_up_to, large) =
                (Some(max_unchunked_rows(situation.policy.max_stall)), is_large(analysis, size, situation.policy));
            let calls = !analysis.backfill.lists && side_effect(&analysis.source.sql, analysis.dialect).is_some();
            let runs_programs = calls || analysis.has_triggers(situation.sizes);
            let is_in_transaction = analysis.backfill.rows.as_ref().is_some_and(|rows| rows.transaction.is_some());
            let whole = analysis.backfill.whole.take().or_else(|| is_in_transaction.then(|| IN_TRANSACTION.to_owned()));
            let whole = whole.filter(|_| !analysis.backfill.lists);
            let rows =
                analysis.backfill.rows.take().map(|rows| RowWork { whole, whole_up_to, large, runs_programs, ..rows });
            Execution::Rows { rows: Box::new(rows.unwrap_or_default()) }
        }
        Method::Refuse | Method::Retired(_) => Execution::Refuse,
    }
}

fn guards(analysis: &Analysis, situation: &Situation<'_>) -> Option<TableGuards> {
    let mut guards = analysis.methods.rolling.guards.clone();
    if analysis.backfill.watches.iter().any(|watch| watch.replays()) || !situation.late_watches.is_empty() {
        // A replay resets its columns to NULL, and fills them again in the same transaction.
        guards.iter_mut().for_each(|guard| guard.let_nulls_pass(&format!("{OWN_SESSION_VARIABLE} IS NOT NULL")));
    }
    TableGuards::of(analysis.effect.tables.first()?, &guards, situation.home)
}

fn skips_written_rows(condition: &str) -> Reason {
    let text =
        format!("It is sent with `AND {condition}`, so that it overwrites nothing that a client has stored there.");
    Reason::new(ReasonCode::SkipsWrittenRows, text)
}

fn split_part_reason(part: PartOf) -> Reason {
    let PartOf { number, of, .. } = part;
    let text = format!(
        "Part {number} of {of}: the statement runs as {of}, which end in the same table, because these are cheaper, or can roll."
    );
    Reason::new(ReasonCode::TakenApart, text)
}

fn auto_increment_step_reason() -> Reason {
    let text = "On Galera AUTO_INCREMENT does not go up by one: three nodes give 1, 4, 7. Name the ids in the INSERT where later \
                statements or the application rely on them.";
    Reason::new(ReasonCode::IdSteps, text)
}

/// Inserts `max_statement_time = 0` at byte `at` of a SET STATEMENT. The offset still holds: the plan adds text only after it.
fn without_limit(text: &str, at: u32) -> String {
    let (head, tail) = text.split_at_checked(at as usize).unwrap_or((text, ""));
    format!("{head}, max_statement_time = 0{tail}")
}
