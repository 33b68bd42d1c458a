//! The verdict on a case that is followed to its end: how did the commands end, and what have they left?

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::try_join_all;
use galera_schema::sandbox::Node;
use mysql_async::prelude::Queryable;

use super::ending::{End, Ending};
use super::excuses::{Evidence, beside_aborted_fill, written_keys};
use super::operator::operate;
use crate::referee::case::Case;
use crate::referee::client::Ledger;
use crate::referee::judge::{Outcome, Verdict, explain, is_idle, nodes_unlike};
use crate::referee::leniency::{Leniency, Used};
use crate::referee::run::abort;
use crate::referee::servers::{DATABASE, Servers, Trouble, last_line, load, mariadb, session};
use crate::referee::snapshot::{Difference, Snapshot};
use crate::referee::twin::Twin;
use crate::support::statistics::claim_size;

const CLAIMED_ROWS: u64 = 2_000_000;
const CLAIMED_PAGES: u64 = 10_000;

/// How the plan of a statement under `migrate` shows that it replays an earlier fill.
const LATE_REPLAY: &str = "\"earlier\":{\"fill\"";
/// Methods, by what the plans in the journal or the program's lines say.
const PLANNED: [(&str, &str); 3] =
    [("replay", "\"backfill-replayed\""), ("replay", LATE_REPLAY), ("fence", "\"writes-fenced\"")];
const PRINTED: [(&str, &str); 6] = [
    ("toi", "all   answered in"),
    ("rsu", "out of rotation"),
    ("guards", "refuse what only one of the two schemas"),
    ("shadow-table", "between the table and its copy"),
    ("shadow-table", "`galera_schema_shadow_"),
    ("parts", " chunks"),
];

pub async fn play(servers: &Servers, case: &Case) -> Result<Verdict, Trouble> {
    if let Some(error) = rejection(servers, case).await? {
        return Ok(Verdict::new(Outcome::Skipped, error));
    }
    let first = &servers.cluster.nodes()[0];
    load(first, &case.tables).await?;
    if let Some(table) = case.get("seems large") {
        claim_size(&servers.cluster, DATABASE, table, CLAIMED_ROWS, CLAIMED_PAGES).await?;
    }
    let story = operate(&servers.cluster, case).await?;

    let ids = story.run_ids().map(|id| format!("'{id}'")).collect::<Vec<_>>().join(", ");
    let plans = if ids.is_empty() { String::new() } else { plans(first, &ids).await? };
    let planned = PLANNED.iter().filter(|(_, sign)| plans.contains(sign));
    let printed = PRINTED.iter().filter(|(_, sign)| story.attempts.iter().any(|it| it.ran.stderr.contains(sign)));
    let methods: BTreeSet<_> = planned.chain(printed).map(|(method, _)| *method).collect();

    let hearing = Hearing { servers, ending: Ending { case, story: &story }, plans: &plans };
    // The run may be open, and the next case would be refused for that.
    let mut verdict =
        hearing.verdict().await.unwrap_or_else(|trouble| Verdict::spoilt(Outcome::Broken, trouble.to_string()));
    if story.attempts.len() > 1 || story.last().ran.code != 0 {
        verdict.text = [verdict.text, story.endings()].join("; ").trim_start_matches("; ").into();
    }
    if story.attempts.len() > 1 || (story.last().ran.code != 0 && !ids.is_empty()) {
        // The journal would take the next case for a corrected file, or for the tool's second start.
        verdict.spoilt = verdict.spoilt || !(abort(&servers.cluster).await? && is_idle(servers).await);
    }
    verdict.headings.push(format!("door {}", story.attempts[0].words[0]));
    verdict.headings.extend(story.answered_codes().iter().map(|code| format!("answered {code}")));
    verdict.headings.extend((!story.ledger.writes.is_empty()).then(|| "with writes".into()));
    verdict.headings.extend(story.attempts[0].was_hit.then(|| "with a fault".into()));
    Ok(Verdict {
        methods,
        code: Some(story.last().ran.code),
        sent: story.ledger.sent,
        rejected: !story.ledger.errors.is_empty(),
        output: story.transcript(),
        ..verdict
    })
}

/// The plans of these runs, as the journal holds them.
async fn plans(node: &Node, ids: &str) -> Result<String, Trouble> {
    let mut conn = session(node).await?;
    let plans: Vec<String> = conn.query(format!("SELECT plan FROM galera_schema.run WHERE id IN ({ids})")).await?;
    conn.disconnect().await?;
    Ok(plans.concat())
}

/// Why the plain server does not take the tables, a round of the client, or the migration.
async fn rejection(servers: &Servers, case: &Case) -> Result<Option<String>, Trouble> {
    let round = case.client.iter().map(|line| format!("{};\n", Ledger::counted(line).replace("{n}", "1")));
    // A client that clears a new column has nothing to write before the migration.
    let mut parts = [&case.tables, &round.collect(), &case.migration];
    if case.get("may ask") == Some("keep-client-values") {
        parts.swap(1, 2);
    }
    load(servers.plain(), "").await?;
    let ran = mariadb(servers.plain(), &parts.map(String::as_str).concat()).await?;
    Ok((ran.code != 0).then(|| last_line(&ran.stderr).to_owned()))
}

struct Hearing<'a> {
    servers: &'a Servers,
    ending: Ending<'a>,
    plans: &'a str,
}

impl Hearing<'_> {
    async fn verdict(&self) -> Result<Verdict, Trouble> {
        let Ending { case, story } = self.ending;
        let (nodes, ignored) = (self.servers.cluster.nodes(), case.words("ignore"));
        let (end, mut used) = (self.ending.end(), Used::new());
        if matches!(end, End::Stranded) {
            return Ok(Verdict::new(Outcome::Stranded, String::new()));
        }
        let wrong = if story.attempts.len() == 1 { Outcome::Different } else { Outcome::Harmed };
        let after =
            try_join_all(nodes.iter().map(|node| Snapshot::with_surroundings(node, DATABASE, &ignored))).await?;
        if let found @ [_, ..] = nodes_unlike(self.servers, &after).as_slice() {
            return Ok(Verdict::spoilt(wrong, found.join("; ")));
        }
        let mut faults = match &end {
            End::Done => self.compare(&after[0], &case.migration, &mut used).await?,
            End::Declined { ran } => self.compare(&after[0], ran, &mut used).await?,
            End::Aborted => self.compare_after_abort(&after[0]).await?,
            End::Undone | End::InDoubt | End::Stranded => Vec::new(),
        };
        let mut errors = story.ledger.wrong_errors(case, &mut used);
        errors.retain(|(code, _)| !self.plans.contains(&format!("error {code}")));
        faults.extend(errors.iter().map(|(code, text)| format!("client got {code}: {text}")));
        if !faults.is_empty() {
            return Ok(Verdict::new(wrong, faults.join("; ")));
        }
        let outcome = self.ending.outcome(&mut used);
        Ok(Verdict { leniencies: used, ..Verdict::new(outcome, String::new()) })
    }

    /// Compares with the plain client, which has run `migration`.
    async fn compare(&self, ours: &Snapshot, migration: &str, used: &mut Used) -> Result<Vec<String>, Trouble> {
        let Ending { case, story } = self.ending;
        let state = (ours, Vec::new());
        let (mut twins, mut found) = explain(self.servers, case, &story.ledger, migration, &state).await?;
        let rows_unlike = |twins: &[Twin]| ours.differences(&Vec::from_iter(twins.iter().map(|twin| &twin.snapshot)));
        let mut rows = rows_unlike(&twins);
        if !rows.is_empty() && self.ending.has_unfinished_fill() {
            let with_gaps = migration.replace(";\n", ";\n\n");
            (twins, found) = explain(self.servers, case, &story.ledger, &with_gaps, &state).await?;
            let fewer = rows_unlike(&twins);
            used.extend((fewer.len() < rows.len()).then_some(Leniency::BetweenStatements));
            rows = fewer;
        }
        if rows.is_empty() {
            return Ok(found);
        }
        let loaded = self.twin("", "", "").await?;
        let written = self.twin("", &self.writes(), "").await?;
        let alone = self.twin(migration, "", "").await?;
        let evidence = Evidence {
            ending: self.ending,
            written: loaded.zip(written).map_or_default(|(loaded, written)| written_keys(&loaded, &written)),
            without_client: ours.differences(&Vec::from_iter(&alone)),
        };
        found.retain(|text| !text.starts_with("rows of "));
        found.extend(summary(&evidence.unexcused(&rows, used)));
        Ok(found)
    }

    /// Any number of statements may have run, the last in part. Apart from what they fill, the tables must hold each write.
    async fn compare_after_abort(&self, ours: &Snapshot) -> Result<Vec<String>, Trouble> {
        let (migration, writes) = (&self.ending.case.migration, self.writes());
        let mut twins = Vec::new();
        for end in [0].into_iter().chain(migration.match_indices('\n').map(|(end, _)| end)) {
            twins.extend(self.twin("", &writes, &migration[..end]).await?);
            twins.extend(self.twin(&migration[..end], &writes, "").await?);
        }
        twins.retain(|twin| twin.columns_of("t") == ours.columns_of("t"));
        let rows = ours.differences(&twins.iter().collect::<Vec<_>>());

        let mut faults = summary(&beside_aborted_fill(self.ending, &rows));
        faults.extend(twins.is_empty().then(|| "definition of t: no statement leaves these columns".into()));
        let triggers = ours.names().filter(|name| name.starts_with("trigger galera_schema_"));
        faults.extend(triggers.map(|name| format!("definition of {name}: it is left over")));
        Ok(faults)
    }

    fn writes(&self) -> String {
        self.ending.story.ledger.script(self.ending.case, false)
    }

    async fn twin(&self, first: &str, writes: &str, rest: &str) -> Result<Option<Snapshot>, Trouble> {
        Ok(Twin::make(self.servers.plain(), self.ending.case, first, writes, rest).await?.map(|twin| twin.snapshot))
    }
}

/// One line for each column, and for each table with too many or too few rows.
fn summary(rows: &[&Difference]) -> Vec<String> {
    let mut places: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for row in rows {
        places.entry((&row.table, &row.column)).or_default().push(row);
    }
    places.values().map(|rows| format!("rows of {}: {} differ; {}", rows[0].table, rows.len(), rows[0])).collect()
}
