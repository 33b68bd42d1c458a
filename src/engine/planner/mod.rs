//! A plan on a live cluster: facts from every node, the tables as they are, what the server's own parser and the rows
//! say, and then the same judgement and decision as without a cluster.

mod clients;
mod dependents;
mod guards;
mod keep;
mod nodes;
mod played;
mod programs;
mod queries;
mod rates;
mod rows;
mod syntax;
mod tables;

pub(crate) use clients::find_writer;
pub use played::played;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use super::follow::follow;
use super::method::pt_osc;
use super::twin;
use crate::cluster::{ClusterError, Connector, Session, facts, quote_name};
use crate::config::{Node, Settings};
use crate::ddl::model::Catalog;
use crate::ddl::{Reason, ServerProfile};
use crate::failure::Failure;
use crate::migration::{Direction, Text, Unreadable};
use crate::plan::check::{CheckInput, Finding, Stage, Verdict};
use crate::plan::facts::{CopyFacts, NodeFacts, NodeObservation, TableFacts, TableName, seen_nodes, unseen_nodes};
use crate::plan::writer::roll_order;
use crate::plan::{
    Draft, Drafter, Drafts, INSTALL_COPY_TOOL, Named, ONE_TRANSACTION, Override, Part, Plan, PlannedStatement, Rates,
    Rolling, Situation, TableGuards, UnqualifiedName, WantedWatch, accounts, beyond_reading, build, check,
    defer_row_checks, named_again, redraft, whole_up_to,
};
use crate::queries::written_rows;
use crate::sql::Dialect;

/// What is to be planned.
#[derive(Clone, Debug)]
pub struct Request {
    /// The statements.
    pub texts: Vec<Text>,
    /// Which way of them is to run.
    pub way: Direction,
    /// The default database for unqualified names.
    pub database: Option<String>,
    /// `--method`.
    pub wanted: Override,
    /// The codes that the user accepted.
    pub accepted: Vec<String>,
    /// How long the questions to the rows of one statement may take.
    pub check_timeout: Duration,
    /// Whether the plan is about to run, by the account that asks.
    pub to_run: bool,
}

impl Request {
    /// The way up of these texts, about to run, with the defaults of `schema apply`.
    pub(crate) fn new(texts: Vec<Text>, database: Option<String>) -> Self {
        let (way, wanted) = (Direction::Up, Override::Auto);
        Self { texts, way, database, wanted, accepted: Vec::new(), check_timeout: CHECK_TIMEOUT, to_run: true }
    }
}

/// A plan and what was seen while it was made.
#[derive(Clone, Debug)]
pub struct Planned {
    /// The plan.
    pub plan: Plan,
    /// What the checks of the plan's stage say.
    pub findings: Vec<Finding>,
}

/// How long rates are watched. Short, because every plan waits for it; long enough to see a cluster that stands still.
const SAMPLE: Duration = Duration::from_millis(40);
/// How long they are watched before a plan is refused for flow control, of which one pause of some milliseconds fills the
/// short sample.
const LONGER: Duration = Duration::from_millis(500);

/// How long a run that is to begin waits for nodes that have to catch up first.
const CATCH_UP: Duration = Duration::from_secs(20);

/// Looks at all nodes, with rates over `sample` at least. Rates that speak against a change are taken again over a longer time,
/// and as often as `patience` allows.
pub(super) async fn observe(connector: &Connector, sample: Duration, patience: Duration) -> Vec<NodeObservation> {
    let mut nodes = facts::observe_all(connector, sample).await;
    calm(connector, &mut nodes, patience).await;
    nodes
}

/// Watches nodes that are strained for longer, and as often as `patience` allows.
async fn calm(connector: &Connector, nodes: &mut [NodeObservation], patience: Duration) {
    let begun = Instant::now();
    while check::is_strained(nodes) {
        facts::watch_all(connector, nodes, LONGER).await;
        if begun.elapsed() >= patience {
            break;
        }
        connector.waits_for("waiting for the nodes to catch up");
    }
}

/// Plans on a live cluster. Reads only.
///
/// # Errors
/// A text that cannot be planned (exit 2), or a cluster of which too little can be seen (exit 4). What is merely
/// refused is in the plan and in the findings.
pub async fn plan(connector: &Connector, settings: &Settings, request: &Request) -> Result<Planned, Failure> {
    let mut cluster =
        ClusterState::look(connector, settings, if request.to_run { CATCH_UP } else { Duration::ZERO }).await?;
    let read_only = seen_nodes(&cluster.nodes).find(|(_, facts)| accounts::is_read_only(facts));
    let read_only = read_only.map(|(_, facts)| facts.account.clone()).filter(|_| !request.to_run);
    if settings.changed_by_another && !request.to_run || read_only.is_some() {
        accounts::as_changer(&mut cluster.nodes);
    }
    let server = reference(&cluster.nodes)?;
    let profile = profile(server);
    let node = connector.node(&cluster.spare).map_err(unseen)?;
    let database = request.database.as_deref().map(|name| profile.settings.fold(name));
    let database = database.as_deref();
    let mut texts = request.texts.clone();
    if settings.read_only {
        // It would write in scratch databases.
    } else if let Err(error) = follow(connector, node, &mut texts, request.way, database, &profile.settings).await {
        tracing::warn!("The statements that the migration calls or prepares could not be read. {error}");
    }
    let drafter = Drafter { texts: &texts, way: request.way, database, profile: &profile };
    let named = drafter.named().map_err(unreadable)?;
    if let Some(unqualified) = &named.unqualified {
        return Err(without_database(connector, &cluster, unqualified).await);
    }
    connector.waits_for("reading the tables concerned");
    let mut seen = tables::look(connector, &named, &profile, database).await;
    // Rows and privileges are looked at later: they stand in the way of the parts as of the whole.
    let situation = Situation {
        rates: cluster.rates,
        rolling: rolling(&cluster.nodes),
        nodes: &cluster.order,
        wanted: request.wanted,
        accepted: &request.accepted,
        sizes: &seen.sizes,
        memory: memory(&cluster.nodes),
        ..Situation::new(&server.version_text, &settings.policy, &settings.journal.database)
    };
    let kept = keep::kept(connector, node, settings, &drafter, &seen).await.map_err(unreadable)?;
    let read = |catalog: &mut Catalog| {
        let mut drafts = drafter.draft_in_parts(catalog, &situation, &kept.instead).map_err(unreadable)?;
        kept.explain(&mut drafts.statements);
        Ok::<Drafts, Failure>(drafts)
    };
    let Drafts { statements: drafts, left_out } = read(&mut seen.catalog)?;
    if drafts.is_empty() {
        return Err(nothing_to_do(&texts, request.way, left_out));
    }
    connector.waits_for("checking the syntax on a server");
    let unreadable = syntax::check(connector, node, &drafts).await.map_err(unseen)?;
    let again = |catalog: &mut Catalog| read(catalog).map(|drafts| drafts.statements);
    let known = (&seen.before, &seen.sizes);
    let (drafts, mut refused, finding) = played(connector, node, settings.read_only, known, drafts, again).await?;
    refused.extend(unreadable);
    seen.findings.extend(finding);
    let choices = Choices {
        wanted: request.wanted,
        accepted: &request.accepted,
        check_timeout: request.check_timeout,
        stage: if request.to_run { Stage::BeforeRun } else { Stage::Plan },
    };
    let mut planned = decided(connector, settings, cluster, seen, named, (drafts, refused), &choices).await?;
    planned.plan.left_out = left_out;
    if let Some(account) = read_only.filter(|_| !settings.changed_by_another) {
        let saw = format!("{account} is read-only. Running this plan needs an account that may change the schema.");
        let advice = "Name it in schema.toml (change_defaults_file). `schema init --create-accounts` makes it.";
        planned.findings.push(Finding::new("privileges", Verdict::Warned, saw, advice));
    }
    Ok(planned)
}

/// Names which databases have what is named without one.
async fn without_database(connector: &Connector, cluster: &ClusterState, unqualified: &UnqualifiedName) -> Failure {
    let UnqualifiedName { name, place } = unqualified;
    let failure = Failure::usage(format!("{place}: `{name}` has no database. Nothing was changed."));
    let find = async |session: &mut Session| -> Result<Vec<String>, ClusterError> {
        let sql =
            "SELECT table_schema FROM information_schema.tables WHERE table_name = ? ORDER BY table_schema LIMIT 5";
        session.query_with(sql, (name,)).await?.iter().map(|row| row.get(0)).collect()
    };
    let found = match connector.node(&cluster.spare) {
        Ok(node) => connector.look(node, find).await.unwrap_or_default(),
        Err(_) => Vec::new(),
    };
    match found.as_slice() {
        [only] => failure.hint(format!("The database `{only}` has one of that name: add `--database {only}`.")),
        [] => failure.hint("Add `--database NAME`."),
        several => failure.hint(format!("Add `--database NAME`. `{name}` is in {}.", several.join(", "))),
    }
}

/// A plan of nothing is a mistake of whoever asked for it: a wrong file, a pipe that broke, the other way.
pub fn nothing_to_do(texts: &[Text], way: Direction, left_out: usize) -> Failure {
    let names: Vec<&str> = texts.iter().map(|text| text.name.as_str()).collect();
    let names = names.join(", ");
    match (left_out, way) {
        (0, _) => Failure::usage(format!("There is no statement in {names}. Nothing was changed.")),
        (_, Direction::Down) => Failure::usage(format!("{names} has no way back. Nothing was changed.")),
        _ => Failure::usage(format!("{names} has only the way back. Nothing was changed.")).hint("`--down` runs it."),
    }
}

/// Makes a saved plan once more, on everything that it rests on as it is today. Reads only.
///
/// `accepted` are the codes that were accepted since, besides those in the plan.
///
/// # Errors
/// Too little can be seen (exit 4).
pub(crate) async fn recheck(
    connector: &Connector,
    settings: &Settings,
    saved: &Plan,
    accepted: &[String],
) -> Result<Planned, Failure> {
    let cluster = ClusterState::look(connector, settings, CATCH_UP).await?;
    let server = reference(&cluster.nodes)?;
    let profile = profile(server);
    let named = named_again(saved, &profile);
    let mut seen = tables::look(connector, &named, &profile, None).await;
    let drafts = redraft(saved, &mut seen.catalog, &profile);
    let node = connector.node(&cluster.spare).map_err(unseen)?;
    let again = |catalog: &mut Catalog| Ok(redraft(saved, catalog, &profile));
    let known = (&seen.before, &seen.sizes);
    let (drafts, refused, finding) = played(connector, node, settings.read_only, known, drafts, again).await?;
    seen.findings.extend(finding);
    let accepted: Vec<String> = saved.accepted.iter().chain(accepted).cloned().collect();
    let choices = Choices {
        wanted: saved.wanted,
        accepted: &accepted,
        check_timeout: saved.check_timeout.unwrap_or(CHECK_TIMEOUT),
        stage: Stage::BeforeRun,
    };
    decided(connector, settings, cluster, seen, named, (drafts, refused), &choices).await
}

/// The default timeout for queries that check rows.
pub(super) const CHECK_TIMEOUT: Duration = Duration::from_secs(60);

/// The nodes as they are, and how fast they were.
struct ClusterState {
    nodes: Vec<NodeObservation>,
    /// The nodes' names.
    order: Vec<String>,
    /// The node that is asked what any node can say.
    spare: String,
    rates: Rates,
}

impl ClusterState {
    /// # Errors
    /// No node answers (exit 4).
    async fn look(connector: &Connector, settings: &Settings, patience: Duration) -> Result<Self, Failure> {
        connector.waits_for("looking at the nodes");
        let clean = twin::clean(connector);
        let (nodes, rates, ()) =
            tokio::join!(observe(connector, SAMPLE, patience), rates::learn(connector, settings), clean);
        reference(&nodes)?;
        Ok(Self { order: roll_order(&nodes, None), spare: spare(&nodes), nodes, rates })
    }
}

fn rolling(nodes: &[NodeObservation]) -> Rolling {
    Rolling::Nodes(seen_nodes(nodes).count())
}

/// A node that answers, whose settings stand for all: a check says where they differ.
fn reference(nodes: &[NodeObservation]) -> Result<&NodeFacts, Failure> {
    seen_nodes(nodes).next().map(|(_, facts)| facts).ok_or_else(|| nobody_answers(nodes))
}

/// What the user wishes of a plan.
struct Choices<'a> {
    wanted: Override,
    accepted: &'a [String],
    check_timeout: Duration,
    stage: Stage,
}

/// Asks the rows, decides on every draft, and looks whether the plan's checks hold.
async fn decided(
    connector: &Connector,
    settings: &Settings,
    cluster: ClusterState,
    mut seen: tables::KnownTables,
    named: Named,
    (mut drafts, refused): (Vec<Draft>, BTreeMap<usize, Reason>),
    choices: &Choices<'_>,
) -> Result<Planned, Failure> {
    let ClusterState { nodes, order, spare, rates } = cluster;
    let server = reference(&nodes)?;
    let spare = connector.node(&spare).map_err(unseen)?;
    count_rows(connector, spare, &mut drafts, whole_up_to(&settings.policy), choices.check_timeout).await;
    defer_row_checks(&mut drafts, &seen.sizes);
    let (mut obstacles, misfits) = asked(connector, spare, &drafts, choices).await;
    for (index, reason) in refused {
        // Rows can be corrected; what the server refuses on an empty table is wrong in itself.
        obstacles.entry(index).or_default().insert(0, reason);
    }
    dependents::annotate(&mut seen, &mut drafts, &mut obstacles, choices.accepted);
    queries::annotate(connector, settings, &seen, &mut drafts).await;
    for (index, reason) in nodes::obstacles(connector, spare, &nodes, &seen, &drafts, choices).await.map_err(unseen)? {
        obstacles.entry(index).or_default().push(reason);
    }
    guards::annotate(connector, settings, &nodes, &seen, &mut drafts).await;
    let unguardable = guards::unguardable(connector, spare, &nodes, &seen, &drafts).await;
    let no_triggers = no_triggers(&drafts, &nodes);
    let mut situation = Situation {
        rates,
        rolling: rolling(&nodes),
        nodes: &order,
        wanted: choices.wanted,
        accepted: choices.accepted,
        sizes: &seen.sizes,
        memory: memory(&nodes),
        obstacles: &obstacles,
        misfits: &misfits,
        unguardable: &unguardable,
        no_triggers: &no_triggers,
        ..Situation::new(&server.version_text, &settings.policy, &settings.journal.database)
    };
    let mut plan = build(drafts.clone(), &situation);
    // The tool takes its time to say that it is there, so it is asked only where it matters.
    let copies = |one: &PlannedStatement| one.alternatives.iter().any(|other| other.code == INSTALL_COPY_TOOL);
    if plan.statements.iter().any(copies) && pt_osc::tool_version().await.is_ok() {
        situation.copies = true;
        plan = build(drafts.clone(), &situation);
    }
    if rows::rule_out_copies(connector, spare, &plan, &mut drafts, choices).await {
        plan = build(drafts, &situation);
    }
    plan.check_timeout = Some(choices.check_timeout);
    let parts = rests_on(&plan, server, &seen.definitions);
    clients::place(connector, settings, &nodes, &mut plan).await;
    plan.seal(parts);
    let tables: Vec<TableName> = named.tables.into_iter().collect();
    connector.waits_for("checking what must hold before a change");
    let mut findings = checked(choices.stage, connector, settings, &plan, &nodes, (&tables, seen.sizes)).await?;
    findings.extend(seen.findings);
    findings.extend(clients::findings(connector, settings, &plan).await);
    Ok(Planned { plan, findings })
}

/// By table: why no triggers can watch it.
fn no_triggers(drafts: &[Draft], nodes: &[NodeObservation]) -> BTreeMap<TableName, Reason> {
    let watched = drafts.iter().flat_map(|draft| &draft.watches).map(WantedWatch::table);
    let objection = |table: &TableName| seen_nodes(nodes).find_map(|(_, facts)| TableGuards::objection(table, facts));
    watched.filter_map(|table| Some((table.clone(), objection(table)?))).collect()
}

/// Whether the server expects a row change to look at no more rows than `most`. It evaluates functions for that, also
/// those of views, so it is not asked where one may do more than read.
pub(in crate::engine) async fn looks_at_few(session: &mut Session, sql: &str, tables: &[TableName], most: u64) -> bool {
    if !only_reads(session, sql, tables).await {
        return false;
    }
    let Ok(plan) = session.one(&format!("EXPLAIN {sql}"), super::trial::LIMIT).await else { return false };
    let looked = plan.iter().filter_map(|row| row.get::<Option<u64>>("rows").ok().flatten());
    // A table that is joined is looked at for each row of the one before it.
    let all = looked.map(|rows| rows.max(1)).reduce(u64::saturating_mul);
    all.is_some_and(|looked| looked <= most)
}

/// Whether what a statement evaluates only reads. A view may call any function, so none is among the tables.
async fn only_reads(session: &mut Session, sql: &str, tables: &[TableName]) -> bool {
    /// Longer ones hold rows of a dump.
    const LONGEST: usize = 1_000_000;
    const VIEW: &str =
        "SELECT 1 FROM information_schema.tables WHERE table_schema = ? AND table_name = ? AND table_type LIKE '%VIEW'";
    let mode = session.query("SELECT @@SESSION.sql_mode").await.and_then(|rows| rows.scalar::<String>());
    let (Ok(Some(mode)), Ok(version)) = (mode, session.version()) else { return false };
    let dialect = Dialect::new(version).with_sql_mode(&mode);
    if sql.len() > LONGEST || beyond_reading(sql, dialect).is_some() {
        return false;
    }
    for table in tables {
        match session.query_with(VIEW, (&table.database, &table.table)).await {
            Ok(rows) if rows.is_empty() => {}
            _ => return false,
        }
    }
    true
}

/// Whether a statement writes so few rows that one transaction will do, however many it reads.
async fn writes_few(session: &mut Session, draft: &Draft, tables: &[TableName], limit: Duration) -> bool {
    let Some(query) = written_rows(&draft.sql, draft.dialect) else { return false };
    if !only_reads(session, &query, tables).await {
        return false;
    }
    let one_too_many = format!("({query}) LIMIT 1 OFFSET {ONE_TRANSACTION}");
    session.ask(&one_too_many, limit).await.is_ok_and(|rows| rows.is_empty())
}

/// Asks the server how many rows the statements look at that change some. Where one names what the migration only makes, the
/// size of the table counts.
async fn count_rows(connector: &Connector, node: &Node, drafts: &mut [Draft], most: u64, limit: Duration) {
    let is_wanted = |draft: &Draft| draft.part == Part::Rows && !draft.few;
    let Some(last) = drafts.iter().rposition(is_wanted) else { return };
    let mut session = connector.session(node).await.ok();
    let mut database = None;
    for draft in &mut drafts[..=last] {
        let Some(session) = session.as_mut().filter(|session| session.is_usable()) else { return };
        if let Some(name) = draft.database.as_ref().filter(|name| database.as_ref() != Some(*name)) {
            // One that is not there yet has no rows to count either.
            let _ = session.query(&format!("USE {}", quote_name(name))).await;
            database = Some(name.clone());
        }
        if draft.part == Part::Session {
            let _ = super::trial::set(session, &draft.sql, draft.dialect, draft.database.as_deref()).await;
        }
        if !is_wanted(draft) {
            continue;
        }
        let tables: Vec<TableName> = draft.tables.iter().chain(&draft.mentions).cloned().collect();
        draft.few = looks_at_few(session, &draft.sql, &tables, most).await
            || draft.rows.as_ref().is_some_and(|rows| rows.parts.is_none())
                && writes_few(session, draft, &tables, limit).await;
    }
    if let Some(session) = session {
        session.close().await;
    }
}

/// What the checks of a stage say.
async fn checked(
    stage: Stage,
    connector: &Connector,
    settings: &Settings,
    plan: &Plan,
    nodes: &[NodeObservation],
    (tables, sizes): (&[TableName], BTreeMap<TableName, TableFacts>),
) -> Result<Vec<Finding>, Failure> {
    let copying = match plan.statements.iter().any(|statement| statement.copy.is_some()) {
        true => Some(copying(connector, nodes, plan, sizes).await.map_err(unseen)?),
        false => None,
    };
    let balancers = settings.balancers.len();
    let input = CheckInput { nodes, plan, balancers, tables, leaving: None, copying: copying.as_ref() };
    Ok(check::run(stage, &input))
}

/// What a plan that copies tables needs to know besides.
async fn copying(
    connector: &Connector,
    nodes: &[NodeObservation],
    plan: &Plan,
    tables: BTreeMap<TableName, TableFacts>,
) -> Result<CopyFacts, ClusterError> {
    let mut leftovers = BTreeMap::new();
    if let Some((node, _)) = seen_nodes(nodes).next() {
        let look = async |session: &mut Session| {
            for copy in plan.statements.iter().filter_map(|statement| statement.copy.as_ref()) {
                let left = pt_osc::leftovers(session, copy).await?;
                leftovers.insert(TableName::new(&copy.database, &copy.table), left);
            }
            Ok(())
        };
        connector.look(connector.node(node)?, look).await?;
    }
    Ok(CopyFacts { tool: pt_osc::tool_version().await, tables, leftovers })
}

/// The failure that findings mean for a command that wants to change something; `None` when all of them passed.
pub fn failure(findings: &[Finding]) -> Option<Failure> {
    let bad: Vec<&Finding> = findings.iter().filter(|finding| finding.verdict >= Verdict::Failed).collect();
    let (first, rest) = bad.split_first()?;
    // What could not be seen comes first: what else was found may follow from it.
    let saw = &first.saw;
    let mut failure = match check::worst(findings) {
        Verdict::Unseen => Failure::unobservable(format!("Not enough is known to go on: {saw} Nothing was changed.")),
        _ => Failure::refused(format!("The cluster is not ready for a schema change: {saw} Nothing was changed.")),
    };
    if !first.advice.is_empty() {
        failure = failure.hint(first.advice.clone());
    }
    for finding in rest {
        failure = failure.hint(format!("Also [{}]: {} {}", finding.check, finding.saw, finding.advice));
    }
    Some(failure.next("schema status"))
}

/// What would hold up a schema change now, whichever it is: the checks that look at the cluster and at no statement.
pub fn readiness(nodes: &[NodeObservation], settings: &Settings) -> Vec<Finding> {
    let names: Vec<String> = nodes.iter().map(|node| node.node.clone()).collect();
    let version = seen_nodes(nodes).next().map_or_else(String::new, |(_, facts)| facts.version_text.clone());
    let any = Situation::new(&version, &settings.policy, &settings.journal.database);
    let plan = build(Vec::new(), &Situation { rolling: rolling(nodes), nodes: &names, ..any });
    let balancers = settings.balancers.len();
    let input = CheckInput { nodes, plan: &plan, balancers, tables: &[], leaving: None, copying: None };
    let mut findings = check::run(Stage::Plan, &input);
    // Whichever change it is may have to roll.
    for name in &names {
        let leaves = CheckInput { leaving: Some(name), ..input };
        let of_a_roll =
            check::run(Stage::BeforeNode, &leaves).into_iter().filter(|finding| finding.check == check::QUORUM);
        findings.extend(of_a_roll.map(|finding| Finding { verdict: finding.verdict.min(Verdict::Warned), ..finding }));
    }
    findings.retain(|finding| finding.verdict > Verdict::Limited);
    findings
}

/// The smallest buffer pool of all nodes, in bytes.
fn memory(nodes: &[NodeObservation]) -> Option<f64> {
    let pools =
        nodes.iter().filter_map(|node| node.facts.as_ref().ok()?.global("innodb_buffer_pool_size")?.parse().ok());
    pools.reduce(f64::min)
}

fn nobody_answers(nodes: &[NodeObservation]) -> Failure {
    let failure = Failure::unobservable("No node of the cluster could be asked. Nothing was changed.");
    unseen_nodes(nodes).into_iter().fold(failure, |failure, (names, why)| failure.hint(format!("{names}: {why}.")))
}

fn unseen(error: ClusterError) -> Failure {
    Failure::unobservable(format!("{error} Nothing was changed."))
}

/// A text that cannot be planned ends the command before anything was touched.
pub(crate) fn unreadable(error: Unreadable) -> Failure {
    Failure::usage(format!("{error} Nothing was changed."))
}

/// The settings of a node that decide what statements do there.
fn profile(server: &NodeFacts) -> ServerProfile {
    let mut profile = ServerProfile::of(server.version);
    for (name, value) in &server.globals {
        profile.set(name, value);
    }
    profile.settings.charset = server.global("character_set_server").map(ToOwned::to_owned);
    profile.settings.collation = server.global("collation_server").map(ToOwned::to_owned);
    profile
}

/// The node that writes least, of those on which the account can make scratch databases.
fn spare(nodes: &[NodeObservation]) -> String {
    let load = |facts: &NodeFacts| if check::may_write(facts) { facts.rates.replicated } else { f64::INFINITY };
    let least = seen_nodes(nodes).min_by(|(_, one), (_, other)| load(one).total_cmp(&load(other)));
    least.map(|(name, _)| name.to_owned()).unwrap_or_default()
}

/// What the rows have against each statement, and what they have against a roll of it.
async fn asked(
    connector: &Connector,
    node: &Node,
    drafts: &[Draft],
    choices: &Choices<'_>,
) -> (BTreeMap<usize, Vec<Reason>>, BTreeMap<usize, Reason>) {
    let (mut obstacles, mut misfits) = (BTreeMap::new(), BTreeMap::new());
    for draft in drafts.iter().filter(|draft| draft.is_valid_change()) {
        connector.waits_for(format!("checking whether statement {} can run on the rows", draft.index));
        let (found, misfit) = rows::ask(connector, node, draft, choices).await;
        if !found.is_empty() {
            obstacles.insert(draft.index, found);
        }
        misfits.extend(misfit.map(|misfit| (draft.index, misfit)));
    }
    (obstacles, misfits)
}

/// Settings whose change makes a plan stale: they decide what statements do.
const RESTS_ON: &[&str] = &[
    "alter_algorithm",
    "binlog_row_image",
    "default_storage_engine",
    "foreign_key_checks",
    "innodb_default_row_format",
    "innodb_instant_alter_column_allowed",
    "innodb_strict_mode",
    "old_mode",
    "slave_type_conversions",
    "sql_mode",
    "system_versioning_alter_history",
];

/// Everything by whose change a plan goes stale, by name. Sizes are not among them: a table grows, and only where that
/// changes a method it matters.
fn rests_on(plan: &Plan, server: &NodeFacts, definitions: &BTreeMap<TableName, String>) -> Vec<(String, String)> {
    let settings =
        RESTS_ON.iter().filter_map(|name| Some((format!("setting {name}"), server.global(name)?.to_owned())));
    let tables = definitions.iter().map(|(table, definition)| (format!("table {table}"), definition.clone()));
    let statements = plan.statements.iter().flat_map(|statement| {
        let index = statement.index;
        [
            (format!("method of statement {index}"), statement.method.name().to_owned()),
            (format!("statement {index}"), statement.execute.clone()),
        ]
    });
    let mut nodes = plan.nodes.clone();
    nodes.sort();
    let whole = [
        ("server version".to_owned(), plan.server_version.clone()),
        ("cluster".to_owned(), server.cluster_uuid.clone()),
        ("nodes".to_owned(), nodes.join(", ")),
    ];
    let policy = plan.policy.in_words().map(|(name, value)| (format!("policy {name}"), value));
    whole.into_iter().chain(policy).chain(settings).chain(tables).chain(statements).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::facts::{Unseen, healthy};

    #[test]
    fn the_node_that_is_asked_answers_takes_scratch_databases_and_writes_least() {
        let mut nodes = ["n1", "n2", "n3", "n4"].map(healthy);
        nodes[0].facts = Err(Unseen { why: "down".to_owned(), grant: None });
        nodes[1].facts.as_mut().unwrap().rates.replicated = 9.0;
        nodes[2].facts.as_mut().unwrap().globals.insert("read_only".to_owned(), "ON".to_owned());
        assert_eq!(spare(&nodes), "n4");
        assert_eq!(spare(&nodes[..3]), "n2");
    }
}
