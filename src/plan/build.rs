//! Builds the plan from the analyses, the observed facts and the policy.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use super::analyze::data_loss;
use super::estimate::backfill_seconds;
use super::estimate::work::WorkKind;
use super::facts::{TableFacts, TableName};
use super::files::planned::PlannedFiles;
use super::method::alternatives::{convert_engine_first, why_not_online};
use super::rewrite::deterministic::runs_triggers;
use super::shadow_table::estimate::add_cut_over_stalls;
use super::shadow_table::keep_old;
use super::shadow_table::{index_roll, rather_copy, swaps};
use super::{
    Amount, Analysis, COPY_STALL_SECONDS, ConversionWindow, DataConcerned, Decision, Deletion, Destroyed, Estimate,
    Execution, Job, Keeps, LateCheck, MAX_ROWS_PER_TRANSACTION, MIN_CHUNK_ROWS, Method, OWN_SESSION_VARIABLE, Override,
    PartOf, Plan, PlannedStatement, Policy, Question, ROLL_UNSAFE, Rolling, RowBytes, RowChangeFacts, RowWork,
    ShadowTable, Situation, Split, SplitStatement, StallModel, StatementRole, Strategy, TRIGGER_FAILS, TableGuards,
    WRITE_STALL, copy_seconds, decide, max_unchunked_rows, passes, roll_seconds, side_effect, verify_rows, watch,
};
use crate::ddl::ast::Kind;
use crate::ddl::model::Table;
use crate::ddl::{Lost, Moves, Reason};
use crate::ordering::CLUSTER_HANG;
use crate::reason_code::ReasonCode;
use crate::sql::is_withheld;
use crate::text::seconds;

/// Chooses a method for every statement, and groups the statements into passes.
pub fn build(mut analyses: Vec<Analysis>, situation: &Situation<'_>) -> Plan {
    count_added_rows(&mut analyses, situation);
    let watching: Vec<Analysis> =
        analyses.iter().filter(|analysis| !analysis.backfill.watches.is_empty()).cloned().collect();
    let late = watch::late_planning::placed(&analyses, situation);
    for watch in watching.iter().flat_map(|analysis| &analysis.backfill.watches).chain(late.iter().map(|it| &it.0)) {
        watch.mark_watched_changes(&mut analyses);
    }
    let to_innodb = analyses.iter().filter(|analysis| verify_rows::makes_innodb(analysis, situation));
    let to_innodb: Vec<usize> = to_innodb.map(|analysis| analysis.index).collect();
    let mut decisions: Vec<Decision> =
        analyses.iter().map(|analysis| verdict(analysis, size(analysis, situation), situation)).collect();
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
        accepted: situation.accepted.to_vec(),
        check_timeout: None,
        pauses_purge: false,
        writer: None,
        without: Vec::new(),
        away: Vec::new(),
        rates: Some(situation.rates),
        basis: None,
        sent: None,
        rolls_back: false,
        reverts: None,
    }
}

/// Adds the sources of earlier INSERT .. SELECTs to the tables whose sizes set a statement's cost.
fn count_added_rows(analyses: &mut [Analysis], situation: &Situation<'_>) {
    let selects_few: BTreeSet<usize> = analyses.iter().filter(|one| one.backfill.few).map(|one| one.index).collect();
    let is_large =
        |table: &TableName| facts_of(table, situation).and_then(|it| it.rows) > Some(MAX_ROWS_PER_TRANSACTION);
    for DataConcerned { weighs, filled_from, .. } in analyses.iter_mut().map(|analysis| &mut analysis.data) {
        // A large source says nothing about the few rows selected from it. The run checks the target's real size before TOI.
        let counts = |(insert, source): &&(usize, TableName)| {
            facts_of(source, situation).is_some() && !(selects_few.contains(insert) && is_large(source))
        };
        weighs.iter_mut().for_each(|tables| tables.extend(filled_from.iter().filter(counts).map(|it| it.1.clone())));
    }
}

/// The facts of a table. One of the Sequence engine, such as `seq_1_to_100`, has its number of rows in its name.
fn facts_of<'s>(table: &TableName, situation: &Situation<'s>) -> Option<Cow<'s, TableFacts>> {
    /// The assumed length of a row that is made from a number.
    const ROW_BYTES: u64 = 100;
    situation.sizes.get(table).map(Cow::Borrowed).or_else(|| {
        let (first, last) = table.table.strip_prefix("seq_")?.split_once("_to_")?;
        let rows = last.split('_').next()?.parse::<u64>().ok()?.abs_diff(first.parse().ok()?).saturating_add(1);
        let (data_bytes, index_bytes) = (Some(rows.saturating_mul(ROW_BYTES)), Some(0));
        Some(Cow::Owned(TableFacts { rows: Some(rows), data_bytes, index_bytes, ..TableFacts::default() }))
    })
}

fn planned(mut analysis: Analysis, mut decision: Decision, situation: &Situation<'_>) -> PlannedStatement {
    // A statement that conflicts with its table or its rows must be fixed first: no other method is worth suggesting.
    let refusing = analysis.refusal_codes();
    let fits = refusing.is_empty() && !situation.obstacles.contains_key(&analysis.index);
    if decision.method == Method::Refuse && fits {
        decision.reasons.extend(why_not_online(&analysis, situation));
    }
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
    let mut alternatives = alternatives(&analysis, &decision, fits, situation);
    if fits {
        alternatives.extend(split.as_ref().map(proposal));
    }
    let (destroys, deletes) = losses(&analysis, &decision, situation);
    let mut reasons = reasons(&analysis, &decision, &destroys, deletes.as_ref());
    if decision.method == Method::PtOsc && analysis.before.as_deref().is_some_and(Table::has_fulltext) {
        let text = "pt-osc builds the FULLTEXT indexes with the server's stopwords. If the table has others, take a shadow table.";
        reasons.push(Reason::new(ReasonCode::StopwordsLost, text));
    }
    let execution = execution(&mut analysis, &decision, size, situation);
    let mut late_checks = analysis.data.late_checks;
    if decision.method == Method::Rsu && !situation.accepts(ROWS_UNCHECKED) {
        // Check again for incompatible rows at run time: clients can write one until the guard triggers exist.
        let what = "values that fit only one of the two schemas".to_owned();
        late_checks.extend(analysis.methods.rolling.misfits.map(|sql| LateCheck { what, sql, shows_keys: false }));
    }
    PlannedStatement {
        index: analysis.index,
        execute: match &execution {
            Execution::PtOsc { copy } => copy.command(),
            Execution::ShadowColumn { shadow_column } => shadow_column.texts(),
            _ if analysis.role == StatementRole::Change && decision.method != Method::ShadowTable => {
                match analysis.methods.lift_at {
                    Some(at) if decision.method == Method::Toi => without_limit(&analysis.judgement.execute, at),
                    _ => analysis.judgement.execute.clone(),
                }
            }
            _ => analysis.source.sql.clone(),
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
        open: decision.open,
        conditions: decision.conditions,
        alternatives,
        estimate,
        split,
        rollback: analysis.rollback,
        old_texts: None,
        late_checks,
        sweeps: Vec::new(),
        watches: Vec::new(),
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
    if situation.policy.confirm_delete_all {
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
    if let (Method::Rows, Some(RowWork { parts: Some(parts), .. })) = (decision.method, &analysis.backfill.rows) {
        reasons.extend(parts.only_where.as_deref().map(skips_written_rows));
    }
    if destroys.is_empty() {
        reasons.extend(deletes.map(Deletion::reason));
    }
    reasons.extend(analysis.methods.connections.note(decision.method));
    if decision.reasons.iter().any(|reason| reason.code == ROLL_UNSAFE) {
        reasons.extend(analysis.methods.rolling.why.clone());
    }
    reasons
}

/// Other ways to make a change. `fits`: the statement itself is valid, on its table and on its rows.
fn alternatives(analysis: &Analysis, decision: &Decision, fits: bool, situation: &Situation<'_>) -> Vec<Reason> {
    let mut alternatives = decision.alternatives.clone();
    let others = analysis.methods.alternatives.iter();
    if decision.method == Method::Refuse && analysis.role == StatementRole::Change && fits {
        let facts = analysis.effect.tables.first().and_then(|table| situation.sizes.get(table));
        let suits_pt_osc = !analysis.has_triggers(situation.sizes) && facts.is_none_or(|it| it.referred_by.is_empty());
        alternatives.splice(0..0, others.filter(|it| suits_pt_osc || !it.is(ReasonCode::UseCopyTool)).cloned());
        alternatives.splice(0..0, convert_engine_first(analysis));
    } else if matches!(decision.method, Method::ShadowColumn | Method::ShadowTable) {
        // Still suggest appending the ENUM or SET members instead: that is much faster than a backfill.
        alternatives.extend(others.filter(|other| other.is(ReasonCode::AppendMembers)).cloned());
    }
    alternatives
}

/// Takes from the analysis what the chosen method needs. `decide` chooses a copy only where the analysis has prepared it.
fn execution(analysis: &mut Analysis, decision: &Decision, size: Size, situation: &Situation<'_>) -> Execution {
    match (decision.method, analysis.methods.shadow_column.take(), analysis.methods.copy.take()) {
        (Method::Toi, ..) => {
            let grows = analysis.job.work != WorkKind::Nothing || analysis.job.gone > 0.0;
            let model = StallModel { job: job_on(&analysis.job, size), memory: situation.memory };
            Execution::Toi { stall_model: (grows && !situation.accepts(WRITE_STALL)).then_some(model) }
        }
        (Method::Rsu, ..) => Execution::Rsu {
            conversion_window: analysis.methods.rolling.window.take().map(ConversionWindow::from),
            guards: if decision.guarded { guards(analysis, situation) } else { None },
        },
        (Method::ShadowColumn, Some(column), _) => Execution::ShadowColumn { shadow_column: Box::new(column) },
        (Method::ShadowTable, ..) => Execution::ShadowTable { shadow_tables: Vec::new() },
        (Method::PtOsc, _, Some(Ok(copy))) => Execution::PtOsc { copy },
        (Method::Rows, ..) => {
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
        (Method::Refuse | Method::ShadowColumn | Method::PtOsc, ..) => Execution::Refuse,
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
    Reason::new("skips-written-rows", text)
}

fn split_part_reason(part: PartOf) -> Reason {
    let PartOf { number, of, .. } = part;
    let text = format!(
        "Part {number} of {of}: the statement runs as {of}, which end in the same table, because these are cheaper, or can roll."
    );
    Reason::new("taken-apart", text)
}

/// The `--accept` code for running a statement whose row checks timed out.
pub(crate) const ROWS_UNCHECKED: &str = "rows-unchecked";

/// The `--accept` code for the first index on a virtual column, on a server whose purge can then stop.
pub(crate) const PURGE_STOPS: &str = "purge-stops";

/// Accepting this code lets one transaction change any number of rows.
pub(crate) const LARGE_WRITE_SET: &str = "large-write-set";

const IN_TRANSACTION: &str = "it stands between BEGIN and COMMIT";

/// Refuses a statement because of what rows, triggers or clients would suffer. Offers `--accept` only if it covers every
/// obstacle.
fn refuse_for_obstacles(obstacles: &[Reason]) -> Decision {
    const ACCEPTABLE: &[&str] = &[PURGE_STOPS, ROWS_UNCHECKED, TRIGGER_FAILS];
    let codes: BTreeSet<&str> = obstacles.iter().map(|reason| reason.code.as_str()).collect();
    let all = codes.iter().all(|code| ACCEPTABLE.contains(code));
    let open = if all { codes.into_iter().map(ToOwned::to_owned).collect() } else { Vec::new() };
    Decision { open, ..Decision::new(Method::Refuse, obstacles.to_vec()) }
}

fn auto_increment_step_reason() -> Reason {
    let text = "On Galera AUTO_INCREMENT does not go up by one: three nodes give 1, 4, 7. Name the ids in the INSERT where later \
                statements or the application rely on them.";
    Reason::new(ReasonCode::IdSteps, text)
}

/// Whether a row change may change more rows than one write set should ever hold.
fn is_large(analysis: &Analysis, size: Size, policy: &Policy) -> bool {
    let RowChangeFacts { few, expected, .. } = analysis.backfill;
    let is_heavy = expected.or(size.rows).min(size.rows) > Some(size.row.max_rows_without_consent(policy.max_stall));
    !few && !analysis.data.fresh && (is_heavy || size.rows > Some(MAX_ROWS_PER_TRANSACTION))
}

/// Decides on a row change: one transaction, chunks, or a refusal if it would be one huge write set.
fn decide_row_change(analysis: &Analysis, size: Size, situation: &Situation<'_>) -> Decision {
    let decision = |method, code: &str, text: &str| Decision::new(method, vec![Reason::new(code, text)]);
    if analysis.data.weighs.is_none() && !analysis.backfill.few && situation.rolling != Rolling::Offline {
        let text =
            "It could not be read here, and the server does not say how many rows it changes. Write it in another way.";
        return decision(Method::Refuse, "rows-unread", text);
    }
    let parts = analysis.backfill.rows.as_ref().and_then(|rows| rows.parts.as_ref());
    // Chunking by a small table does not bound a join with a large one: a few of its rows may match all rows of the other.
    let rows_of = |table: &TableName| situation.sizes.get(table).and_then(|facts| facts.rows).unwrap_or(0);
    let others = analysis.data.weighs.iter().flatten().map(rows_of).max().unwrap_or(0);
    let lopsided = parts.is_some_and(|parts| others > MAX_ROWS_PER_TRANSACTION && rows_of(&parts.table) < others / 4);
    let is_undermined = parts.is_some_and(|parts| parts.reads_itself) && analysis.has_triggers(situation.sizes);
    let divided = parts.is_some() && analysis.backfill.whole.is_none() && !lopsided && !is_undermined;
    if let Some(rows) = analysis.backfill.deletes.as_ref().and_then(|deletion| deletion.min_cascaded_rows(divided))
        && rows > MAX_ROWS_PER_TRANSACTION
        && !situation.accepts(LARGE_WRITE_SET)
    {
        let text = format!(
            "Foreign keys pass it on to about {rows} rows in one transaction, and the whole cluster would wait. Delete the \
             child rows first, or accept the wait: --accept {LARGE_WRITE_SET}."
        );
        return Decision { open: vec![LARGE_WRITE_SET.to_owned()], ..decision(Method::Refuse, LARGE_WRITE_SET, &text) };
    }
    let fan_out = analysis.backfill.deletes.as_ref().map_or(1, Deletion::fan_out);
    let work = analysis.backfill.rows.as_ref().filter(|rows| rows.transaction.is_none());
    let in_batches = work.and_then(|rows| rows.routine.as_ref()).is_some_and(|routine| !routine.unbounded);
    let most = size.row.max_unchunked_rows(max_unchunked_rows(situation.policy.max_stall)) / fan_out;
    let RowChangeFacts { few, expected, .. } = analysis.backfill;
    match size.rows.filter(|rows| *rows > most && !analysis.data.fresh) {
        Some(rows)
            if is_large(analysis, size, situation.policy)
                && !divided
                && !in_batches
                && !situation.accepts(LARGE_WRITE_SET) =>
        {
            let why = match &analysis.backfill.whole {
                _ if lopsided => "the first table of its query is much smaller than another one",
                _ if is_undermined => crate::dml::READS_ITSELF,
                Some(why) => why,
                None => IN_TRANSACTION,
            };
            let text = format!(
                "It may change up to {rows} rows in one transaction, and the whole cluster would wait. It cannot run in chunks: \
                 {why}. Change that, or accept the wait: --accept {LARGE_WRITE_SET}."
            );
            Decision { open: vec![LARGE_WRITE_SET.to_owned()], ..decision(Method::Refuse, LARGE_WRITE_SET, &text) }
        }
        many if divided && !few && (many.is_some() || expected > Some(most)) => {
            const CHUNKED_RUN_NOTE: &str =
                "It changes rows on one node in service, in chunks along the primary key, each exactly once.";
            const NOT_RESUMABLE_NOTE: &str = " If the run stops, `schema resume` cannot finish it: the journal keeps no text that may hold \
                                   a secret. Put the statement into a file.";
            let is_lost = matches!(&*analysis.source.file, "-" | "-e") && is_withheld(&analysis.source.sql);
            decision(
                Method::Rows,
                ReasonCode::InChunks.as_str(),
                &[CHUNKED_RUN_NOTE, if is_lost { NOT_RESUMABLE_NOTE } else { "" }].concat(),
            )
        }
        _ => {
            let text = "It changes rows on one node in service, exactly once; they replicate by themselves.";
            let mut in_place = decision(Method::Rows, "rows-in-place", text);
            if let Some(why) = analysis.backfill.whole.as_ref().filter(|_| expected > Some(MIN_CHUNK_ROWS)) {
                let text = format!(
                    "It is one transaction, and fails if clients keep writing its rows. It cannot run in chunks: {why}."
                );
                in_place.reasons.push(Reason::new(ReasonCode::NotChunked, text));
            }
            in_place
        }
    }
}

/// Inserts `max_statement_time = 0` at byte `at` of a SET STATEMENT. The offset still holds: the plan adds text only after it.
fn without_limit(text: &str, at: u32) -> String {
    let (head, tail) = text.split_at_checked(at as usize).unwrap_or((text, ""));
    format!("{head}, max_statement_time = 0{tail}")
}

/// Rows and bytes of the tables that the statement works on.
#[derive(Clone, Copy, Debug, Default)]
struct Size {
    rows: Option<u64>,
    bytes: Option<u64>,
    amount: Option<Amount>,
    row: RowBytes,
    tables: usize,
    /// A table's statistics are stale, so its size is derived from its file.
    guessed: bool,
}

fn size(analysis: &Analysis, situation: &Situation<'_>) -> Size {
    let facts: Option<Vec<Cow<'_, TableFacts>>> = if analysis.data.drops.is_empty() {
        // For a row change, the size of a `seq_1_to_N` table stays unknown: the run decides whether it needs chunks.
        let is_counted =
            |table: &TableName| analysis.role != StatementRole::Rows || situation.sizes.contains_key(table);
        let facts = |table| if is_counted(table) { facts_of(table, situation) } else { None };
        analysis.data.weighs.as_ref().and_then(|tables| tables.iter().map(facts).collect())
    } else {
        let dropped = |table: &TableName| analysis.data.drops.contains(&table.database);
        let there = situation.sizes.iter().filter(|(table, _)| dropped(table)).map(|(_, facts)| Cow::Borrowed(facts));
        (situation.rolling != Rolling::Offline).then(|| there.collect())
    };
    let Some(mut facts) = facts else { return Size::default() };
    if let [only] = &mut facts[..]
        && let Some(named) = only.of_partitions(&analysis.effect.partitions)
    {
        *only = Cow::Owned(named);
    }
    Size {
        rows: facts.iter().map(|facts| facts.rows).sum(),
        bytes: facts.iter().map(|facts| facts.bytes()).sum(),
        amount: facts.iter().map(|facts| Amount::of(facts)).try_fold(Amount::default(), |all, one| Some(all.and(one?))),
        row: RowBytes::of(facts.iter().map(AsRef::as_ref)).at_least(analysis.backfill.row_bytes),
        tables: facts.len(),
        guessed: facts.iter().any(|facts| Amount::statistics_are_old(facts)),
    }
}

/// The seconds that one node needs for the job; `None` when that depends on an unknown size.
fn node_seconds(job: &Job, size: Size, situation: &Situation<'_>) -> Option<f64> {
    // Removing files of unknown size has an unknown cost. Offline, no size is known, so they count as small instead.
    if job.gone > 0.0 && size.amount.is_none() && situation.rolling != Rolling::Offline {
        return None;
    }
    job_on(job, size).seconds(size.amount, situation.memory, &situation.rates)
}

/// The job with its number of tables filled in. That number costs time only where the tables are removed.
fn job_on(job: &Job, size: Size) -> Job {
    let removed = if job.gone > 0.0 { u32::try_from(size.tables).unwrap_or(u32::MAX) } else { 0 };
    Job { tables: removed, ..*job }
}

/// A split is proposed only if its parts together cost less than this fraction of the whole statement.
const MAX_SPLIT_COST_FRACTION: f64 = 0.8;

/// The statement split into cheaper ones, with their estimates; `None` where that gains nothing on a table of this size.
fn split(analysis: &Analysis, size: Size, situation: &Situation<'_>) -> Option<Split> {
    if analysis.methods.split.is_empty() || !analysis.fits() {
        return None;
    }
    let statements: Vec<SplitStatement> = analysis
        .methods
        .split
        .iter()
        .map(|(part, job)| SplitStatement {
            sql: part.sql.clone(),
            algorithm: part.judgement.algorithm,
            lock: part.judgement.lock,
            stall_seconds: node_seconds(job, size, situation),
        })
        .collect();
    let stall_seconds = statements.iter().map(|part| part.stall_seconds).sum::<Option<f64>>();
    let whole_stall_seconds = node_seconds(&analysis.job, size, situation);
    // If the size is unknown, comparing the algorithms is enough.
    let gains =
        stall_seconds.zip(whole_stall_seconds).is_none_or(|(parts, whole)| parts < MAX_SPLIT_COST_FRACTION * whole);
    gains.then_some(Split { statements, stall_seconds, whole_stall_seconds })
}

fn proposal(split: &Split) -> Reason {
    let price = match (split.stall_seconds, split.whole_stall_seconds) {
        (Some(parts), Some(whole)) => {
            format!("in TOI writes wait about {} in all, instead of {}", seconds(parts), seconds(whole))
        }
        _ => "how long they take is not known, because the size of the table is not".to_owned(),
    };
    let each: Vec<String> = split
        .statements
        .iter()
        .map(|part| {
            let algorithm = part.algorithm.map_or("-", |algorithm| algorithm.keyword());
            format!("{}; -- {algorithm}", part.sql.trim_end())
        })
        .collect();
    let text = format!(
        "Run it as {} statements, which end in the same table and are cheaper one by one; {price}: {}",
        split.statements.len(),
        each.join(" ")
    );
    Reason::new(ReasonCode::Split, text)
}

fn verdict(analysis: &Analysis, size: Size, situation: &Situation<'_>) -> Decision {
    let refuse = |reasons: Vec<Reason>| Decision::new(Method::Refuse, reasons);
    let note = |code: &str, text: &str| Decision::new(Method::Toi, vec![Reason::new(code, text)]);
    match &analysis.role {
        StatementRole::Unsupported(reason) => return refuse(vec![reason.clone()]),
        StatementRole::Session => {
            return note(
                "session-only",
                "It sets up the session for the statements after it. Nothing is sent to the cluster for it alone.",
            );
        }
        StatementRole::LeftOut(why) => return note("left-out", why),
        StatementRole::Rows => {
            let obstacles = situation.obstacles.get(&analysis.index);
            return obstacles.map_or_else(
                || decide_row_change(analysis, size, situation),
                |obstacles| refuse_for_obstacles(obstacles),
            );
        }
        StatementRole::Change => {}
    }
    if !analysis.fits() {
        // No reason is added: the analysis already says why the server would reject the statement.
        return refuse(Vec::new());
    }
    if let Some(obstacles) = situation.obstacles.get(&analysis.index) {
        return refuse_for_obstacles(obstacles);
    }
    if analysis.backfill.filled && size.rows.is_some_and(|rows| rows > MAX_ROWS_PER_TRANSACTION) {
        let text = "The new table would be filled in one transaction, and the whole cluster would wait. Create it first, and \
                    fill it by INSERT .. SELECT, which runs in chunks.";
        return refuse(vec![Reason::new(LARGE_WRITE_SET, text)]);
    }
    let stays_here = analysis.methods.stays_here.clone().map(|mut why| {
        if runs_triggers(analysis, situation.sizes) {
            why.text
                .push_str(" An UPDATE on one node avoids that, and would run the triggers of the table for each row.");
        }
        why
    });
    let facts = analysis.effect.tables.first().and_then(|table| situation.sizes.get(table));
    let without_triggers = if analysis.has_triggers(situation.sizes) { None } else { facts };
    let stall_seconds = node_seconds(&analysis.job, size, situation);
    let shortest = Job::default().overhead(&situation.rates.costs);
    let shadow_table = analysis.alter_step(situation).map(|step| ShadowTable::of(&[(analysis.index, step?)]).map(drop));
    // No row changes by a default, so even `--method shadow-table` makes no copy for one.
    let only_sets_defaults =
        !analysis.effect.operations.is_empty() && analysis.effect.operations.iter().all(|it| it.op == "set_default");
    let rather_copy = rather_copy::reason_to_prefer_copy(analysis, situation);
    let question = Question {
        rather_copy: rather_copy.as_ref(),
        prefers_shadow_column: analysis
            .methods
            .saved_method
            .map_or(analysis.methods.is_watched, |it| it == Method::ShadowColumn),
        shadow_table: if only_sets_defaults { None } else { shadow_table.as_ref() },
        // On an empty table any statement is as brief as a metadata change.
        metadata_only: analysis.judgement.moves == Moves::Nothing || analysis.data.empty,
        stays_here: stays_here.as_ref(),
        zone_use: analysis.methods.zone_use.as_ref(),
        shortest: if analysis.data.empty { stall_seconds.unwrap_or(shortest) } else { shortest },
        rsu: &analysis.methods.rolling.compatibility,
        promises: &analysis.methods.rolling.promises,
        rejections: &analysis.methods.rolling.rejections,
        roll_seconds: estimate_schema_change(analysis, size, Method::Rsu, situation).total_seconds,
        unguardable: situation.unguardable.get(&analysis.index),
        misfits: situation.misfits.get(&analysis.index),
        shadow_column: analysis.methods.shadow_column.is_some()
            && !situation.unguardable.contains_key(&analysis.index)
            && without_triggers.is_some(),
        // A table that the plan itself makes is empty: there is nothing to copy.
        copy: if analysis.data.fresh { None } else { analysis.methods.copy.as_ref() },
        copies: without_triggers.and_then(|facts| facts.referred_by.is_empty().then_some(situation.copies)),
        toi: Estimate { stall_seconds, ..Estimate::default() },
        uncertainty: situation.rates.uncertainty(),
        policy: situation.policy,
        rolling: situation.rolling,
        wanted: situation.wanted,
        accepted: situation.accepted,
    };
    let decision = decide(&question);
    if decision.method != Method::Toi && may_drop_node_by_node(analysis, situation) {
        let text = "TOI only renames the table away. Each node then deletes its files by itself, while writes go on.";
        return note(ReasonCode::DroppedNodeByNode.as_str(), text);
    }
    let (is_accepted, under) = (situation.accepts(CLUSTER_HANG), |wanted| decide(&Question { wanted, ..question }));
    analysis.methods.connections.replace_if_it_could_hang(
        decision,
        situation.wanted,
        is_accepted,
        situation.against_roll,
        under,
    )
}

fn may_drop_node_by_node(analysis: &Analysis, situation: &Situation<'_>) -> bool {
    let methods = &analysis.methods;
    methods.connections.can_rename_away
        && methods.stays_here.is_none()
        && methods.saved_method.is_none_or(|method| method == Method::Toi)
        && situation.wanted == Override::Auto
        && situation.policy.allows(Strategy::Toi)
}

fn estimate_row_change(analysis: &Analysis, size: Size, decision: &Decision, situation: &Situation<'_>) -> Estimate {
    /// A trial's time beside that of its backfill: only one node works, but it rolls back too.
    const TRIAL_TIME_FRACTION: f64 = 0.8;
    let RowChangeFacts { rows: work, few, expected, .. } = &analysis.backfill;
    let in_table = size.rows.filter(|_| !analysis.data.fresh).unwrap_or(0);
    let rows = expected.unwrap_or(if *few { 0 } else { in_table }).min(in_table);
    let fan_out = analysis.backfill.deletes.as_ref().map_or(1, Deletion::fan_out);
    let of_table = size.amount.map_or(0.0, |amount| backfill_seconds(amount, &situation.rates));
    let seconds = of_table * rows.saturating_mul(fan_out) as f64 / in_table.max(1) as f64;
    let is_chunked = decision.reasons.iter().any(|reason| reason.is(ReasonCode::InChunks));
    let has_trial = is_chunked
        && !analysis.has_triggers(situation.sizes)
        && work.iter().flat_map(|work| &work.parts).any(|parts| !parts.fails_alike);
    let is_one_write_set = !is_chunked && work.as_ref().is_some_and(|work| work.routine.is_none());
    Estimate {
        rows: size.rows,
        bytes: size.bytes,
        stall_seconds: Some(if is_one_write_set { size.row.stall(rows) } else { 0.0 }),
        total_seconds: Some(0.01 + seconds * if has_trial { 1.0 + TRIAL_TIME_FRACTION } else { 1.0 }),
        chunk_seconds: if is_chunked { seconds } else { 0.0 },
        ..Estimate::default()
    }
}

fn estimate_schema_change(analysis: &Analysis, size: Size, method: Method, situation: &Situation<'_>) -> Estimate {
    let in_chunks = size.amount.map(|amount| backfill_seconds(amount, &situation.rates));
    if analysis.role != StatementRole::Change {
        return Estimate { stall_seconds: Some(0.0), total_seconds: Some(0.0), ..Estimate::default() };
    }
    let seconds = node_seconds(&analysis.job, size, situation);
    let nodes = situation.rolling.nodes();
    let (stall, total) = match method {
        // A drained node stalls no client.
        Method::Rsu => (Some(0.0), seconds.map(|ddl| roll_seconds(ddl, nodes, &situation.rates, situation.policy))),
        Method::ShadowColumn => {
            let swap = Job::default().overhead(&situation.rates.costs);
            (Some(swap), in_chunks.map(|fill| 2.5 * fill + 4.0 * swap))
        }
        Method::ShadowTable => {
            // This stands only where `index_roll` knows no size under the table's name, as after a RENAME.
            (Some(COPY_STALL_SECONDS), in_chunks)
        }
        Method::PtOsc => {
            (Some(COPY_STALL_SECONDS), copy_seconds(&analysis.job, size.amount, situation.memory, &situation.rates))
        }
        Method::Toi | Method::Rows | Method::Refuse => (seconds, seconds),
    };
    Estimate {
        rows: size.rows,
        bytes: size.bytes,
        stall_seconds: stall,
        total_seconds: total,
        node_seconds: seconds,
        fixed_seconds: seconds.map(|_| job_on(&analysis.job, size).overhead(&situation.rates.costs)),
        typical: is_typical(analysis, size, situation),
        verify_seconds: None,
        chunk_seconds: in_chunks.filter(|_| method.swaps()).unwrap_or(0.0),
    }
}

/// Whether the estimate is realistic, not an upper bound, so that the measured time may correct later estimates.
fn is_typical(analysis: &Analysis, size: Size, situation: &Situation<'_>) -> bool {
    let whole = analysis.judgement.certain && matches!(analysis.judgement.moves, Moves::Keys | Moves::Rows);
    let plain = |amount| analysis.job.is_typical(amount, situation.memory, &situation.rates);
    whole && analysis.job.files <= 1 && !size.guessed && size.amount.is_some_and(plain)
}
