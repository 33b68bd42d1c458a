//! The verdict on one case: has the run left what the plain client leaves?

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::try_join_all;

use super::case::Case;
use super::client::Ledger;
use super::leniency::{Leniency, Used};
use super::run::{Run, abort, false_advice, plan, run};
use super::servers::{DATABASE, Servers, Trouble, load};
use super::snapshot::Snapshot;
use super::twin::{Twin, answers};
use super::{pairs, replica};

/// A case that takes longer hangs.
const LONGEST: Duration = Duration::from_secs(300);
/// Rates from past runs are forgotten after so many cases, and the journal stays small.
const JOURNAL_KEPT_FOR: u32 = 15;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Outcome {
    /// The plain server rejects the drawn combination, so it is not run and not counted.
    Skipped,
    /// It ran, and left the same.
    Run,
    /// The plain client runs it. The program does not, and has changed nothing.
    Refused,
    /// The same, but the plan was good: the run has begun, failed, and taken everything back.
    Undone,
    /// Both fail. The program has left the same, or has changed nothing.
    Failed,
    /// It ran, and kept rows that the plain server is known to lose.
    ServerBug,
    /// It stopped at a question that had a cause. After the answer it ran, and left the same.
    Asked,
    /// It stopped at a question that had a cause, and that the operator cannot answer. No write is lost.
    Unanswered,
    /// Clients wrote past a fence after an injected fault. `abort` has ended the run, and the source holds their writes.
    Aborted,
    /// Wrong, and the exit code does not say so.
    Different,
    /// It stopped half-way without an injected fault, where the plain client succeeds.
    Stopped,
    /// Wrong after the commands that it advised.
    Harmed,
    /// It stopped, and its advice does not lead to the end.
    Stranded,
    /// No comparison could be made: a fault of the case, or of the referee.
    Broken,
}

impl Outcome {
    /// Whether the migration has completed, and has left the same.
    pub fn has_run(self) -> bool {
        matches!(self, Self::Run | Self::Asked)
    }
}

pub struct Verdict {
    pub outcome: Outcome,
    pub text: String,
    /// The program's exit code.
    pub code: Option<i32>,
    pub methods: BTreeSet<&'static str>,
    /// How many statements the client has sent.
    pub sent: usize,
    /// All that the program has printed.
    pub output: String,
    /// The client has got errors. Where the outcome is no difference, the case or the plan has foretold them.
    pub rejected: bool,
    /// Further lines of the totals in which it counts.
    pub headings: Vec<String>,
    pub leniencies: Used,
    /// The cluster cannot be trusted with another case.
    pub spoilt: bool,
}

impl Verdict {
    pub fn new(outcome: Outcome, text: String) -> Self {
        Self {
            outcome,
            text,
            code: None,
            methods: BTreeSet::new(),
            sent: 0,
            output: String::new(),
            rejected: false,
            headings: Vec::new(),
            leniencies: Used::new(),
            spoilt: false,
        }
    }

    pub fn spoilt(outcome: Outcome, text: String) -> Self {
        Self { spoilt: true, ..Self::new(outcome, text) }
    }

    /// The sort of difference, such as `rows` or `nodes`: the first word of the text.
    pub fn symptom(&self) -> &str {
        self.text.split([' ', ':']).next().unwrap_or_default()
    }
}

/// Judges cases one after the other, and replaces a cluster that one of them has spoilt.
#[derive(Default)]
pub struct Judge {
    servers: Option<Servers>,
    cases: u32,
}

impl Judge {
    async fn servers(&mut self) -> &Servers {
        if self.servers.is_none() {
            self.servers = Some(Servers::take().await);
        }
        self.servers.as_ref().unwrap()
    }

    /// Whether the plain client gets through the case; `None` if its tables do not load.
    pub async fn is_valid(&mut self, case: &Case) -> Option<bool> {
        let twin = Twin::make(self.servers().await.plain(), case, &case.migration, "", "").await;
        Some(twin.ok()??.error.is_none())
    }

    pub async fn judge(&mut self, case: &Case) -> Verdict {
        self.cases += 1;
        if self.servers.is_none() {
            let cluster = crate::support::shared_for(&format!("{} {}", case.tables, case.migration)).await;
            self.servers = Some(Servers::with(cluster).await);
        }
        let forget = self.cases.is_multiple_of(JOURNAL_KEPT_FOR);
        let servers = self.servers().await;
        let mut defaults = Vec::new();
        for assignment in case.all("global") {
            defaults.push(servers.set_global(assignment).await.unwrap());
        }
        let mut verdict = match tokio::time::timeout(LONGEST, play(servers, case, forget)).await {
            Ok(Ok(verdict)) => verdict,
            Ok(Err(trouble)) => match servers.lost().await.as_slice() {
                [] => Verdict::new(Outcome::Broken, trouble.to_string()),
                lost => Verdict::spoilt(Outcome::Different, format!("lost: {}; {trouble}", lost.join(", "))),
            },
            Err(_) => Verdict::spoilt(Outcome::Different, format!("hangs: no end after {} s", LONGEST.as_secs())),
        };
        for assignment in defaults {
            verdict.spoilt |= servers.set_global(&assignment).await.is_err();
        }
        if case.get("zones").is_some() {
            // A cluster that is spoilt may not answer, and the plain server serves on.
            verdict.spoilt |= servers.plain().execute("SET GLOBAL time_zone = DEFAULT").await.is_err();
            verdict.spoilt = verdict.spoilt || servers.set_zones(&[]).await.is_err();
        }
        if verdict.spoilt {
            self.servers.take().unwrap().cluster.discard();
        }
        verdict
    }
}

async fn play(servers: &Servers, case: &Case, forget: bool) -> Result<Verdict, Trouble> {
    let (nodes, ignored) = (servers.cluster.nodes(), case.words("ignore"));
    let snapshots = || try_join_all(nodes.iter().map(|node| Snapshot::with_surroundings(node, DATABASE, &ignored)));
    if forget {
        nodes[0].execute("DROP DATABASE IF EXISTS galera_schema").await?;
    }
    if case.get("zones").is_some() {
        servers.set_zones(&case.words("zones")).await?;
    }
    if case.get("follow").is_some() {
        return pairs::play(servers, case).await;
    }
    load(&nodes[0], &case.tables).await?;
    let before = snapshots().await?;
    replica::start(servers, case).await?;
    let run = run(&servers.cluster, case).await?;
    let on_replica = replica::finish(servers, case).await?;

    let lost = servers.lost().await;
    let methods = run.methods(&servers.cluster).await;
    let mut leniencies = Used::from_iter(case.words("args").contains(&"no-rollback").then_some(Leniency::NoTrial));
    let errors = run.ledger.wrong_errors(case, &mut leniencies);
    let mut verdict = if lost.is_empty() {
        let after = snapshots().await;
        match after {
            Ok(_) if !on_replica.is_empty() => Ok(Verdict::new(Outcome::Different, on_replica.join("; "))),
            Ok(after) => compare(servers, case, &run, errors, &before, &after).await,
            Err(trouble) => Err(trouble),
        }
        // The run may be open, and nothing is known of the nodes.
        .unwrap_or_else(|trouble| Verdict::spoilt(Outcome::Broken, trouble.to_string()))
    } else {
        Verdict::spoilt(Outcome::Different, format!("lost: {}; {}", lost.join(", "), run.ending()))
    };
    // A node is voted out when it gets to the write set that it cannot apply, which may be after the run.
    if verdict.outcome == Outcome::Broken
        && let lost @ [_, ..] = servers.lost().await.as_slice()
    {
        verdict = Verdict::spoilt(Outcome::Different, format!("lost: {}; {}", lost.join(", "), run.ending()));
    }
    if !verdict.spoilt && ![0, 2, 3, 4, 5].contains(&run.code) {
        // Under `migrate` the code is the client's, and mostly no run is open.
        verdict.spoilt = !abort(&servers.cluster).await? && !is_idle(servers).await;
    }
    Ok(Verdict {
        methods,
        leniencies,
        code: Some(run.code),
        sent: run.ledger.sent,
        rejected: !run.ledger.errors.is_empty(),
        output: format!("{}{}", run.said, run.events),
        ..verdict
    })
}

/// Whether all nodes serve as before a run. The journal is dropped, so that nothing of it holds up the next.
pub async fn is_idle(servers: &Servers) -> bool {
    let (cluster, limit) = (&servers.cluster, Duration::from_secs(5));
    for node in cluster.nodes() {
        let window = node.value("SELECT @@slave_type_conversions").await;
        if node.wait_synced(limit).await.is_err() || !window.is_ok_and(|open| open.unwrap_or_default().is_empty()) {
            return false;
        }
    }
    cluster.haproxies()[0].wait_up(cluster.nodes(), limit).await.is_ok()
        && cluster.nodes()[0].execute("DROP DATABASE IF EXISTS galera_schema").await.is_ok()
}

async fn compare(
    servers: &Servers,
    case: &Case,
    run: &Run,
    mut errors: Vec<(u16, &str)>,
    before: &[Snapshot],
    after: &[Snapshot],
) -> Result<Verdict, Trouble> {
    let different = |found: Vec<String>| {
        let end = if run.code == 0 { "exit 0".into() } else { run.ending() };
        Verdict::new(Outcome::Different, format!("{}; {end}", found.join("; ")))
    };
    let migrate = case.get("through") == Some("migrate");
    if !(0..=7).contains(&run.code) {
        return Ok(different(vec!["crash".into()]));
    }
    let untouched = run.code != 0 && before == after;
    if !untouched {
        let found = nodes_unlike(servers, after);
        if !found.is_empty() {
            // The cause may be a setting that stays in an applier thread.
            return Ok(Verdict { spoilt: true, ..different(found) });
        }
    }
    let ours = (&after[0], answers(&servers.cluster.nodes()[0], case).await?);
    let planned = async || {
        load(&servers.cluster.nodes()[0], &case.tables).await?;
        plan(&servers.cluster, case).await
    };
    if !errors.is_empty() {
        let plan = planned().await?;
        errors.retain(|(code, _)| !plan.foretells(*code));
    }
    if !errors.is_empty() {
        return Ok(different(errors.iter().map(|(code, text)| format!("client got {code}: {text}")).collect()));
    }
    if let Some(code) = case.get("unless told")
        && planned().await?.gives(code)
    {
        return Ok(Verdict::new(if run.code == 0 { Outcome::Run } else { Outcome::Refused }, run.ending()));
    }

    if run.code != 0 && (migrate || (2..=5).contains(&run.code)) {
        // `migrate` sees one statement at a time. Those before the one that it refuses have run.
        let done = if migrate { lines_before_refusal(case, run) } else { Some(String::new()) };
        let unchanged = match done {
            _ if untouched && run.ledger.writes.is_empty() => true,
            Some(done) => against_twins(servers, case, run, &done, &ours).await?.1.is_empty(),
            None => false,
        };
        if unchanged {
            let twin = Twin::make(servers.plain(), case, &case.migration, "", "").await?.unwrap();
            return Ok(match twin.error {
                Some(error) => Verdict::new(Outcome::Failed, error),
                None if run.code == 5 => Verdict::new(Outcome::Undone, run.ending()),
                None => {
                    let plan = planned().await?;
                    match false_advice(&servers.cluster, case, &plan).await? {
                        found if found.is_empty() => {
                            Verdict::new(Outcome::Refused, plan.refusal().unwrap_or_else(|| run.ending()))
                        }
                        found => different(found),
                    }
                }
            });
        }
        if !migrate {
            let (_, found) = against_twins(servers, case, run, "", &ours).await?;
            return Ok(different([vec!["changed, though the exit code denies it".into()], found].concat()));
        }
    }
    let (error, mut found) = against_twins(servers, case, run, &case.migration, &ours).await?;
    match (&error, run.code) {
        (Some(error), 0) => found.insert(0, format!("runs, and the plain client fails: {error}")),
        (None, 1..) => found.insert(0, "stops, and the plain client does not".into()),
        (Some(_), 1..) if untouched => found.clear(),
        _ => {}
    }
    let is_known = |text: &String| {
        let of_table = |table: &str| text.starts_with(&format!("rows of {table}: "));
        case.all("server loses rows of").any(of_table) && text.ends_with("is there 1 times in the place of 0")
    };
    Ok(match error {
        None if !found.is_empty() && found.iter().all(is_known) => Verdict::new(Outcome::ServerBug, found.join("; ")),
        _ if !found.is_empty() => different(found),
        Some(error) => Verdict::new(Outcome::Failed, error),
        None => Verdict::new(Outcome::Run, String::new()),
    })
}

/// How the other nodes differ from the first.
pub fn nodes_unlike(servers: &Servers, snapshots: &[Snapshot]) -> Vec<String> {
    let others = servers.cluster.nodes().iter().zip(snapshots).skip(1);
    let unlike = others.flat_map(|(node, snapshot)| {
        snapshot.unlike(&snapshots[0]).into_iter().map(|text| format!("nodes differ: on {} {text}", node.name()))
    });
    unlike.collect()
}

/// Whether an error of the client under `migrate` says that its statement has changed nothing.
pub fn is_refusal(error: &str) -> bool {
    ["is refused", "needs your answer", "was not sent"].iter().any(|words| error.contains(words))
}

fn lines_before_refusal(case: &Case, run: &Run) -> Option<String> {
    lines_before(case, run.said.lines().find(|line| line.starts_with("ERROR ") && is_refusal(line))?)
}

/// The lines of the migration before the one that an error of the client names.
pub fn lines_before(case: &Case, error: &str) -> Option<String> {
    let number: usize = error.split_once(" at line ")?.1.split(':').next()?.parse().ok()?;
    Some(case.migration.split_inclusive('\n').take(number.saturating_sub(1)).collect())
}

/// The plain client's error on `migration`, and what differs from all that it may leave beside the client's writes.
async fn against_twins(
    servers: &Servers,
    case: &Case,
    run: &Run,
    migration: &str,
    ours: &(&Snapshot, Vec<String>),
) -> Result<(Option<String>, Vec<String>), Trouble> {
    let (mut twins, found) = explain(servers, case, &run.ledger, migration, ours).await?;
    Ok((twins.swap_remove(0).error, found))
}

/// At least one twin that has run `migration` beside the client's writes, and what none of them accounts for.
pub async fn explain(
    servers: &Servers,
    case: &Case,
    ledger: &Ledger,
    migration: &str,
    (snapshot, answers): &(&Snapshot, Vec<String>),
) -> Result<(Vec<Twin>, Vec<String>), Trouble> {
    let mut scripts = vec![ledger.script(case, true), ledger.script(case, false)];
    scripts.dedup();
    let moments = match case.get("client twin").unwrap_or("before") {
        _ if ledger.writes.is_empty() || migration.is_empty() => vec![migration.len()],
        "before" => vec![0],
        "after" => vec![migration.len()],
        "either" => vec![0, migration.len()],
        "between" => {
            [0, migration.len()].into_iter().chain(migration.match_indices("\n\n").map(|(at, _)| at)).collect()
        }
        "never" => {
            let twin = Twin::make(servers.plain(), case, migration, "", "").await?.unwrap();
            let found = snapshot.definitions_unlike(&twin.snapshot);
            return Ok((vec![twin], found));
        }
        other => return Err(format!("`{other}` is no `client twin`").into()),
    };
    // Twins are made only until all is explained.
    let (mut twins, mut found) = (Vec::new(), Vec::new());
    for (at, writes) in moments.iter().flat_map(|at| scripts.iter().map(move |writes| (*at, writes))) {
        let (first, rest) = migration.split_at(at);
        let Some(twin) = Twin::make(servers.plain(), case, first, writes, rest).await? else { continue };
        twins.push(twin);
        found = snapshot.unexplained(&twins.iter().map(|twin| &twin.snapshot).collect::<Vec<_>>());
        for (at, (sql, answer)) in case.after.iter().zip(answers).enumerate() {
            if twins.iter().all(|twin| twin.answers[at] != *answer) {
                found.push(format!(
                    "answer to `{sql:.80}`: {answer:.150} in the place of {:.150}",
                    twins[0].answers[at]
                ));
            }
        }
        if found.is_empty() {
            break;
        }
    }
    if twins.is_empty() {
        return Err("the plain server takes the client's writes at no moment".into());
    }
    Ok((twins, found))
}
