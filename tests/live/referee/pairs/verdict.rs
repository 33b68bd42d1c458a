//! The verdict on a case that is followed to its end: how did the commands end, and what have they left?

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::try_join_all;
use galera_schema::sandbox::Node;
use mysql_async::prelude::Queryable;

use super::operator::{Attempt, Story, operate};
use crate::referee::case::Case;
use crate::referee::client::Ledger;
use crate::referee::judge::{Outcome, Verdict, explain, is_idle, is_refusal, lines_before, nodes_unlike};
use crate::referee::run::abort;
use crate::referee::servers::{DATABASE, Servers, Trouble, last_line, load, mariadb, session};
use crate::referee::snapshot::{Difference, Snapshot};
use crate::referee::twin::Twin;
use crate::support::statistics::claim_size;

const CLAIMED_ROWS: u64 = 2_000_000;
const CLAIMED_PAGES: u64 = 10_000;

/// What `resume` says if clients have written past a fence, and the backfill cannot be replayed.
const WRITTEN_PAST_FENCE: &str = "schema resume --accept copied-meanwhile";
/// What a second start of `migrate` asks if the first one has ended during a statement of the tool's own. Only a person can answer.
const COMMIT_UNKNOWN: &str = "it is unknown whether it was committed";
/// Why `migrate` asks about a source although nobody may have written it.
const TOO_LARGE_TO_CHECK: &str = "That cannot be checked, because its table has over";
/// Errors that `docs/troubleshooting/errors.md` gives clients beside any migration, with words of their message.
const STATED_ERRORS: [(u16, &str); 2] = [(1020, "Record has changed"), (1064, "has an error in its body")];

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

    let hearing = Hearing { servers, case, story: &story, plans: &plans };
    // The run may be open, and the next case would be refused for that.
    let mut verdict =
        hearing.verdict().await.unwrap_or_else(|trouble| Verdict::spoilt(Outcome::Broken, trouble.to_string()));
    if story.attempts.len() > 1 || (story.last().ran.code != 0 && !ids.is_empty()) {
        verdict.text = [verdict.text, story.endings()].join("; ").trim_start_matches("; ").into();
        // The journal would take the next case for a corrected file, or for the tool's second start.
        verdict.spoilt = verdict.spoilt || !(abort(&servers.cluster).await? && is_idle(servers).await);
    }
    verdict.headings.push(format!("door {}", story.attempts[0].words[0]));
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

/// How the commands have ended.
enum End {
    /// The migration has run.
    Done,
    /// A statement was refused. These lines have run before it.
    Declined {
        ran: String,
    },
    /// The program has advised `abort`, and that has ended the run.
    Aborted,
    /// The first command has failed, and has undone its work.
    Undone,
    Stranded,
}

struct Hearing<'a> {
    servers: &'a Servers,
    case: &'a Case,
    story: &'a Story,
    plans: &'a str,
}

impl Hearing<'_> {
    async fn verdict(&self) -> Result<Verdict, Trouble> {
        let (nodes, ignored) = (self.servers.cluster.nodes(), self.case.words("ignore"));
        let end = self.end();
        if matches!(end, End::Stranded) {
            let is_asked = self.story.attempts[0].was_hit && self.story.last().says(COMMIT_UNKNOWN);
            return Ok(Verdict::new(if is_asked { Outcome::Asked } else { Outcome::Stranded }, String::new()));
        }
        let wrong = if self.story.attempts.len() == 1 { Outcome::Different } else { Outcome::Harmed };
        let after =
            try_join_all(nodes.iter().map(|node| Snapshot::with_surroundings(node, DATABASE, &ignored))).await?;
        if let found @ [_, ..] = nodes_unlike(self.servers, &after).as_slice() {
            return Ok(Verdict::spoilt(wrong, found.join("; ")));
        }
        let mut faults = match &end {
            // The fill lacks the writes of which the question speaks.
            End::Declined { .. } if self.story.last().says("[copied-meanwhile]") => {
                self.compare_source(&after[0]).await?
            }
            // Such a client has itself written back what it had read in the new column, which the twins do not repeat.
            End::Declined { .. } if self.case.get("client saves").is_some() => self.compare_source(&after[0]).await?,
            End::Declined { ran, .. } => self.compare(&after[0], ran).await?,
            End::Aborted => self.compare_source(&after[0]).await?,
            End::Undone => Vec::new(),
            End::Done | End::Stranded => self.compare(&after[0], &self.case.migration).await?,
        };
        faults.extend(self.client_errors());
        let earlier = &self.story.attempts[..self.story.attempts.len() - 1];
        let outcome = match end {
            _ if !faults.is_empty() => return Ok(Verdict::new(wrong, faults.join("; "))),
            End::Undone => Outcome::Stopped,
            _ if earlier.iter().any(|attempt| !self.may_end_so(attempt)) => Outcome::Stopped,
            End::Aborted if self.story.says(WRITTEN_PAST_FENCE) => Outcome::Aborted,
            End::Aborted => Outcome::Stranded,
            End::Declined { .. } if self.story.last().has_found_clients() => Outcome::Asked,
            End::Declined { .. } if self.story.last().says(TOO_LARGE_TO_CHECK) => Outcome::Asked,
            End::Declined { .. } if self.story.last().has_found_writes() => match self.story.ledger.writes.is_empty() {
                true => Outcome::Stopped,
                false => Outcome::Asked,
            },
            End::Declined { .. } => return Ok(Verdict::new(Outcome::Refused, self.story.last().ending())),
            _ if earlier.iter().any(|attempt| {
                attempt.asks() || attempt.asks_tool() || attempt.asks_before_chunks() || attempt.has_found_clients()
            }) =>
            {
                Outcome::Asked
            }
            _ => Outcome::Run,
        };
        Ok(Verdict::new(outcome, String::new()))
    }

    fn end(&self) -> End {
        let (last, is_first) = (self.story.last(), self.story.attempts.len() == 1);
        match last.ran.code {
            0 if last.is("abort") => End::Aborted,
            0 => End::Done,
            3 | 4 if is_first && last.is("apply") => End::Declined { ran: String::new() },
            5 if is_first => End::Undone,
            _ => last.error().and_then(|error| self.declined(error)).unwrap_or(End::Stranded),
        }
    }

    /// The end of `migrate` at this error of its client.
    fn declined(&self, error: &str) -> Option<End> {
        let ran = lines_before(self.case, error)?;
        // `migrate` sees one statement at a time, so it can only refuse after the earlier ones have run.
        (is_refusal(error) || self.story.last().has_found_writes()).then_some(End::Declined { ran })
    }

    /// Whether a command that another has followed was right to end as it did.
    fn may_end_so(&self, attempt: &Attempt) -> bool {
        let after_fault = self.story.attempts[0].was_hit;
        if attempt.asks_tool() || attempt.leaves_question_to_tool() {
            // A kill takes the fingerprints of a fill along.
            return after_fault || self.case.get("may ask").is_some();
        }
        attempt.ran.code == 0
            || attempt.was_hit
            || attempt.asks_before_chunks()
            // A kill leaves no checksum of the rows, and a client changes it.
            || (attempt.answer_on_rows().is_some() && (after_fault || !self.case.client.is_empty()))
            || (attempt.asks() && self.case.get("may ask").is_some())
            || (after_fault && attempt.ran.code == 6 && attempt.says(WRITTEN_PAST_FENCE))
            // `migrate` can only ask about a statement by refusing it. Its `Next:` holds the answer.
            || attempt.error().is_some_and(|error| error.contains("needs your answer"))
    }

    fn client_errors(&self) -> impl Iterator<Item = String> {
        let is_right = |code: u16, text: &str| {
            self.case.client_may_get(code)
                || self.plans.contains(&format!("error {code}"))
                || STATED_ERRORS.iter().any(|(stated, words)| *stated == code && text.contains(words))
        };
        let wrong = self.story.ledger.errors.iter().filter(move |(code, text)| !is_right(**code, text));
        wrong.map(|(code, text)| format!("client got {code}: {text}"))
    }

    /// Compares with the plain client, which has run `migration`.
    async fn compare(&self, ours: &Snapshot, migration: &str) -> Result<Vec<String>, Trouble> {
        let (twins, mut found) =
            explain(self.servers, self.case, &self.story.ledger, migration, &(ours, Vec::new())).await?;
        // The answer `recompute-values` orders one more UPDATE of the rows that were shown, and that fires the table's triggers.
        let has_recomputed =
            self.story.attempts.iter().any(|it| it.words.iter().any(|word| word == "recompute-values"));
        let rows = ours.differences(&Vec::from_iter(twins.iter().map(|twin| &twin.snapshot)));
        if has_recomputed && rows.iter().all(|row| row.is_in(&self.case.words("triggers write"))) {
            found.retain(|text| !text.starts_with("rows of "));
        }
        Ok(found)
    }

    /// Any number of statements may have run, after `abort` the last in part. Apart from what they fill, `t` must hold each write.
    async fn compare_source(&self, ours: &Snapshot) -> Result<Vec<String>, Trouble> {
        let (migration, writes) = (&self.case.migration, self.writes());
        let mut twins = Vec::new();
        for end in [0].into_iter().chain(migration.match_indices('\n').map(|(end, _)| end)) {
            twins.extend(self.twin("", &writes, &migration[..end]).await?);
            twins.extend(self.twin(&migration[..end], &writes, "").await?);
        }
        twins.retain(|twin| twin.columns_of("t") == ours.columns_of("t"));
        let mut filled =
            Vec::from_iter(["fills", "stamps", "triggers write"].into_iter().flat_map(|it| self.case.words(it)));
        filled.retain(|name| *name != "t");
        let mut rows = ours.differences(&twins.iter().collect::<Vec<_>>());
        rows.retain(|row| row.table == "t" && !row.is_in(&filled));

        let mut faults = summary(&rows);
        faults.extend(twins.is_empty().then(|| "definition of t: no statement leaves these columns".into()));
        let triggers = ours.names().filter(|name| name.starts_with("trigger galera_schema_"));
        faults.extend(triggers.map(|name| format!("definition of {name}: it is left over")));
        Ok(faults)
    }

    fn writes(&self) -> String {
        self.story.ledger.script(self.case, false)
    }

    async fn twin(&self, first: &str, writes: &str, rest: &str) -> Result<Option<Snapshot>, Trouble> {
        Ok(Twin::make(self.servers.plain(), self.case, first, writes, rest).await?.map(|twin| twin.snapshot))
    }
}

/// One line for each column, and for each table with too many or too few rows.
fn summary(rows: &[Difference]) -> Vec<String> {
    let mut places: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for row in rows {
        places.entry((&row.table, &row.column)).or_default().push(row);
    }
    places.values().map(|rows| format!("rows of {}: {} differ; {}", rows[0].table, rows.len(), rows[0])).collect()
}
