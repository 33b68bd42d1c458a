//! Decides whether a row change runs whole, in chunks, or not at all, under `apply` and `migrate` alike. Chunks get a fence unless
//! `backfill/online.rs` lists their shape.

use super::size::Size;
use crate::consent::{Question, Risk};
use crate::ddl::Reason;
use crate::plan::facts::TableName;
use crate::plan::{
    Analysis, Decision, Deletion, MAX_ROWS_PER_TRANSACTION, MIN_CHUNK_ROWS, Method, Policy, Rolling, RowChangeFacts,
    Situation, Trial, max_unchunked_rows,
};
use crate::reason_code::ReasonCode;
use crate::sql::is_withheld;

pub(super) const IN_TRANSACTION: &str = "it stands between BEGIN and COMMIT";

/// Whether a row change may change more rows than one write set should ever hold.
pub(super) fn is_large(analysis: &Analysis, size: Size, policy: &Policy) -> bool {
    let RowChangeFacts { few, expected, .. } = analysis.backfill;
    let is_heavy = expected.or(size.rows).min(size.rows) > Some(size.row.max_rows_without_consent(policy.max_stall));
    !few && !analysis.data.fresh && (is_heavy || size.rows > Some(MAX_ROWS_PER_TRANSACTION))
}

/// Decides on a row change: one transaction, chunks, or a refusal if it would be one huge write set.
pub(super) fn decide_row_change(analysis: &Analysis, size: Size, situation: &Situation<'_>) -> Decision {
    let decision = |method, code, text: &str| Decision::new(method, vec![Reason::new(code, text)]);
    let subject = analysis.source.subject();
    if analysis.data.weighs.is_none() && !analysis.backfill.few && situation.rolling != Rolling::Offline {
        let text =
            "It could not be read here, and the server does not say how many rows it changes. Write it in another way.";
        return decision(Method::Refuse, ReasonCode::RowsUnread, text);
    }
    let chunks = analysis.backfill.rows.as_ref().and_then(|rows| rows.chunks.as_ref());
    // Chunking by a small table does not bound a join with a large one: a few of its rows may match all rows of the other.
    let rows_of = |table: &TableName| situation.sizes.get(table).and_then(|facts| facts.rows).unwrap_or(0);
    let others = analysis.data.weighs.iter().flatten().map(rows_of).max().unwrap_or(0);
    let lopsided =
        chunks.is_some_and(|chunks| others > MAX_ROWS_PER_TRANSACTION && rows_of(&chunks.table) < others / 4);
    let is_undermined = chunks.is_some_and(|chunks| chunks.reads_itself) && analysis.has_triggers(situation.sizes);
    let divided = chunks.is_some() && analysis.backfill.whole.is_none() && !lopsided && !is_undermined;
    if let Some(rows) = analysis.backfill.deletes.as_ref().and_then(|deletion| deletion.min_cascaded_rows(divided))
        && rows > MAX_ROWS_PER_TRANSACTION
        && !situation.allows(Risk::LargeWriteSet, &subject)
    {
        let text = format!(
            "Foreign keys pass it on to about {rows} rows in one transaction, and the whole cluster would wait."
        );
        return Decision::asking(
            Question::new(Risk::LargeWriteSet, &subject, text).safer("Delete the child rows first."),
        );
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
                && !situation.allows(Risk::LargeWriteSet, &subject) =>
        {
            let why = match &analysis.backfill.whole {
                _ if lopsided => "the first table of its query is much smaller than another one",
                _ if is_undermined => crate::dml::READS_ITSELF,
                Some(why) => why,
                None => IN_TRANSACTION,
            };
            let text = format!("It may change up to {rows} rows in one transaction, and the whole cluster would wait.");
            let question = Question::new(Risk::LargeWriteSet, &subject, text);
            Decision::asking(question.safer(format!("It cannot run in chunks: {why}.")))
        }
        many if divided && !few && (many.is_some() || expected > Some(most)) => {
            if let Some(Trial::Impossible(why)) = work.map(|rows| &rows.trial)
                && !situation.allows(Risk::NoRollback, &subject)
                && situation.rolling != Rolling::Offline
            {
                let text = format!(
                    "It runs in chunks, which cannot be rolled back, and no trial can show that it will not fail: {why}. If it \
                     fails, the rows before that one stay changed."
                );
                let safer = "To run it as one transaction, put it between BEGIN and COMMIT.";
                return Decision::asking(Question::new(Risk::NoRollback, &subject, text).safer(safer));
            }
            const CHUNKED_RUN_NOTE: &str =
                "It changes rows on one node in service, in chunks along the primary key, each exactly once.";
            const NOT_RESUMABLE_NOTE: &str = " If the run stops, `schema resume` cannot finish it: the journal keeps no text that may hold \
                                   a secret. Put the statement into a file.";
            let is_lost = matches!(&*analysis.source.file, "-" | "-e") && is_withheld(&analysis.source.sql);
            decision(
                Method::Rows,
                ReasonCode::InChunks,
                &[CHUNKED_RUN_NOTE, if is_lost { NOT_RESUMABLE_NOTE } else { "" }].concat(),
            )
        }
        _ => {
            let text = "It changes rows on one node in service, exactly once; they replicate by themselves.";
            let mut in_place = decision(Method::Rows, ReasonCode::RowsInPlace, text);
            if let Some(why) = analysis.backfill.whole.as_ref().filter(|_| expected > Some(MIN_CHUNK_ROWS)) {
                let text = format!("It is one transaction. It cannot run in chunks: {why}.");
                in_place.reasons.push(Reason::new(ReasonCode::NotChunked, text));
            }
            in_place
        }
    }
}
