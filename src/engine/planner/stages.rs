//! The stages of planning on a live cluster, in the order in which they run.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::time::Duration;

use super::cluster_state::{ClusterState, profile, reference, rolling, smallest_buffer_pool, unobservable_failure};
use super::files::{Selected, Selector};
use super::programs::{dependents, old_texts};
use super::rehearse::{Rehearsed, rehearse};
use super::stand_in::leave_checks_to_run;
use super::tables::KnownTables;
use super::{
    Choices, Request, absent, basis, client_traps, connections, guards, keep_dropped, parent_keys, preflight,
    recent_queries, row_checks, row_count, syntax, tables, unreadable, unreplicated, virtual_index, writer,
};
use crate::cluster::facts::written::written_among;
use crate::cluster::{ClusterError, Connector, Node, Session, quote_name};
use crate::config::Settings;
use crate::consent::Risk;
use crate::ddl::model::Catalog;
use crate::ddl::{Reason, ServerProfile};
use crate::engine::scratch::expand_calls::expand_calls;
use crate::engine::scratch::swaps;
use crate::engine::shadow_table;
use crate::failure::Failure;
use crate::lint::in_plan::warn_in;
use crate::migration::{Direction, FileSummary, Text};
use crate::plan::check::{Finding, Stage, Verdict};
use crate::plan::facts::{NodeFacts, TableFacts, TableName, seen_nodes};
use crate::plan::files::planned::PlannedFiles;
use crate::plan::files::tenants;
use crate::plan::roll_order::BYPASS_CHECK;
use crate::plan::script::spellings::note_spellings;
use crate::plan::setup_notes::CHANGE_ACCOUNT_ADVICE;
use crate::plan::{
    Analysis, Analyzer, Keeping, LateWatch, Named, Plan, PlannedStatement, RevertibleSwap, Situation, TableGuards,
    UnqualifiedName, WantedWatch, accounts, build, defer_null_checks, defer_row_checks, drop_accepted_orphan_checks,
    drop_refused_advice, note_batch_starts, note_implicit_definer,
};
use crate::reason_code::ReasonCode;
use crate::reason_code::RowDefect;
use crate::text::shell_word;

/// How long planning for an immediate run waits for strained nodes to catch up.
const CATCH_UP: Duration = Duration::from_secs(20);

pub(super) struct Planning<'a> {
    connector: &'a Connector,
    settings: &'a Settings,
    choices: Choices<'a>,
    cluster: ClusterState,
    /// The node whose settings stand for all nodes. A preflight check reports differences.
    server: NodeFacts,
    pub(super) profile: ServerProfile,
    /// The node with the fewest writes. It gets the planning queries that any node could answer.
    quietest: &'a Node,
    /// Who is asked about definitions, and rehearses: the quietest node, or the stand-in.
    defining: (&'a Connector, &'a Node),
    /// The planning account, if it is read-only and no account for changes is configured.
    read_only_account: Option<String>,
    revertible_swaps: Result<Vec<RevertibleSwap>, ClusterError>,
}

/// The reasons found on the cluster against statements or methods. [`Situation`] explains each field.
#[derive(Default)]
pub(super) struct Obstacles {
    pub(super) against_roll: Option<&'static str>,
    of_statements: BTreeMap<usize, Vec<Reason>>,
    misfits: BTreeMap<usize, Reason>,
    unguardable: BTreeMap<usize, Reason>,
    no_triggers: BTreeMap<TableName, Reason>,
}

impl<'a> Planning<'a> {
    pub(super) async fn observe(
        connector: &'a Connector,
        settings: &'a Settings,
        choices: Choices<'a>,
    ) -> Result<Self, Failure> {
        let to_run = choices.stage == Stage::BeforeRun;
        let mut cluster =
            ClusterState::observe(connector, settings, if to_run { CATCH_UP } else { Duration::ZERO }, choices.carried)
                .await?;
        let read_only = seen_nodes(&cluster.nodes).find(|(_, facts)| accounts::is_read_only(facts));
        let read_only = read_only.map(|(_, facts)| facts.account.clone()).filter(|_| !to_run);
        if settings.changed_by_another && !to_run || read_only.is_some() {
            accounts::assume_change_privileges(&mut cluster.nodes);
        }
        let server = reference(&cluster.nodes)?.clone();
        let (profile, quietest) = (profile(&server), connector.node(&cluster.quietest).map_err(unobservable_failure)?);
        let stand_in = choices.stand_in.and_then(|it| Some((&it.connector, it.connector.nodes().first()?)));
        let read_only_account = read_only.filter(|_| !settings.changed_by_another);
        let journal = quote_name(&settings.journal.database);
        let revertible_swaps =
            connector.observe(quietest, async |session| shadow_table::old_tables::read(session, &journal).await).await;
        Ok(Self {
            connector,
            settings,
            choices,
            cluster,
            server,
            profile,
            quietest,
            defining: stand_in.unwrap_or((connector, quietest)),
            read_only_account,
            revertible_swaps,
        })
    }

    /// Finds out which files are to run, and in which databases.
    pub(super) async fn select(&self, request: &Request) -> Result<Selected, Failure> {
        let Self { connector, settings, .. } = *self;
        Selector { connector, settings, node: self.quietest, request, dialect: self.profile.settings.dialect }
            .select()
            .await
    }

    /// A plan without statements, which only records files as applied.
    pub(super) fn only_records(&self, files: PlannedFiles, read_as: Vec<FileSummary>) -> Plan {
        let mut plan = Plan { files, read_as, ..build(Vec::new(), &self.situation(&BTreeMap::new())) };
        plan.seal(basis::basis_facts(&plan, &self.server, &BTreeMap::new()));
        plan
    }

    /// Finds the statements that CALLs, blocks and prepared statements would run. `--read-only` skips it: it needs scratch
    /// databases.
    pub(super) async fn expand_calls(&self, mut texts: Vec<Text>, way: Direction, database: Option<&str>) -> Vec<Text> {
        let (connector, node) = self.defining;
        if !self.settings.read_only
            && let Err(error) = expand_calls(connector, node, &mut texts, way, database, &self.profile.settings).await
        {
            tracing::warn!("The statements that the migration calls or prepares could not be read. {error}");
        }
        texts
    }

    /// Reads the definitions and sizes of what the statements name.
    pub(super) async fn read_tables(&self, named: Named, database: Option<&str>) -> Result<KnownTables, Failure> {
        if let Some(unqualified) = &named.unqualified {
            return Err(self.without_database(unqualified).await);
        }
        self.connector.report_wait("reading the tables concerned");
        let mut tables = tables::read_tables(self.defining.0, &named, &self.profile, database).await;
        if let Some(stand_in) = self.choices.stand_in {
            stand_in.resize(&mut tables.sizes);
        }
        Ok(tables)
    }

    /// Finds replacements for the migration's drops that keep the column or table under a hidden name, for `restore`.
    pub(super) async fn keep_dropped(&self, analyzer: &Analyzer<'_>, tables: &KnownTables) -> Result<Keeping, Failure> {
        let (connector, node) = self.defining;
        keep_dropped::find_keeping_rewrites(connector, node, self.settings, analyzer, tables).await.map_err(unreadable)
    }

    /// The planning inputs without obstacles. They suffice for rewrites: rows and privileges block a split statement as they do
    /// the whole.
    pub(super) fn situation<'s>(&'s self, sizes: &'s BTreeMap<TableName, TableFacts>) -> Situation<'s> {
        Situation {
            rates: self.cluster.rates,
            rolling: rolling(&self.cluster.nodes),
            against_roll: self.settings.balancers.is_empty().then_some("No load balancer is configured"),
            nodes: &self.cluster.order,
            wanted: self.choices.wanted,
            consent: Some(self.choices.consent),
            sizes,
            memory: smallest_buffer_pool(&self.cluster.nodes),
            revertible_swaps: self.revertible_swaps.as_deref().unwrap_or_default(),
            swaps_back: self.choices.swaps_back,
            late_watches: self.choices.late_watches,
            ..Situation::new(&self.server.version_text, &self.settings.policy, &self.settings.journal.database)
        }
    }

    /// The statements that the server's own parser refuses.
    pub(super) async fn check_syntax(&self, analyses: &[Analysis]) -> Result<BTreeMap<usize, Reason>, Failure> {
        if self.choices.carried.is_some() {
            return Ok(BTreeMap::new());
        }
        let (connector, node) = self.defining;
        syntax::check(connector, node, analyses).await.map_err(unobservable_failure)
    }

    /// Runs the statements on empty copies of their tables. They are analyzed `anew` where that corrects a definition.
    /// Meanwhile the rows of row changes are counted.
    pub(super) async fn rehearse(
        &self,
        tables: &KnownTables,
        analyses: Vec<Analysis>,
        anew: impl Fn(&mut Catalog) -> Result<Vec<Analysis>, Failure>,
    ) -> Result<Rehearsed, Failure> {
        let Self { defining: (connector, node), settings, .. } = *self;
        let seen = (&tables.before, &tables.sizes);
        let (mut counted, is_corrected) = (analyses.clone(), Cell::new(false));
        let anew = |catalog: &mut Catalog| {
            is_corrected.set(true);
            anew(catalog)
        };
        let (rehearsed, ()) = tokio::join!(
            rehearse(connector, node, settings.read_only, seen, analyses, &anew),
            Box::pin(self.count_rows(tables, &mut counted))
        );
        let mut rehearsed = rehearsed?;
        // Without a rehearsal, only the children's definitions show what their foreign keys forbid.
        if rehearsed.finding.is_some()
            && let Some(mut catalog) = tables.with_children(connector, node).await
        {
            rehearsed.analyses = anew(&mut catalog)?;
        }
        if is_corrected.get() {
            self.count_rows(tables, &mut rehearsed.analyses).await;
        } else {
            for (analysis, Analysis { backfill, .. }) in rehearsed.analyses.iter_mut().zip(counted) {
                analysis.backfill = backfill;
            }
        }
        Ok(rehearsed)
    }

    async fn count_rows(&self, tables: &KnownTables, analyses: &mut [Analysis]) {
        let (max_stall, limit) = (self.settings.policy.max_stall, self.choices.check_timeout);
        match self.choices.stand_in {
            Some(stand_in) => stand_in.set_changed_rows(analyses),
            None => {
                row_count::count_rows(self.connector, self.quietest, &tables.sizes, analyses, max_stall, limit).await
            }
        }
    }

    pub(super) async fn weigh_unpacked_values(&self, tables: &mut KnownTables, analyses: &[Analysis]) {
        tables::unpacked::weigh_unpacked_values(self.connector, self.quietest, analyses, &mut tables.sizes).await;
    }

    fn meets_todays_rows(&self, analysis: &Analysis) -> bool {
        self.choices.stand_in.is_none_or(|stand_in| stand_in.meets_todays_rows(analysis))
    }

    /// Looks for rows on which a schema change would fail. `refused` is what the server has refused without any row.
    pub(super) async fn query_rows(
        &self,
        tables: &KnownTables,
        analyses: &mut [Analysis],
        refused: BTreeMap<usize, Reason>,
    ) -> Obstacles {
        defer_row_checks(analyses, &tables.sizes);
        defer_null_checks(analyses, self.choices.late_watches);
        drop_accepted_orphan_checks(analyses, self.choices.consent);
        let mut obstacles = Obstacles::default();
        let situation = self.situation(&tables.sizes);
        for analysis in analyses.iter_mut().filter(|it| it.is_valid_change()) {
            if !self.meets_todays_rows(analysis) {
                leave_checks_to_run(analysis);
                continue;
            }
            self.connector.report_wait(format!("checking whether statement {} can run on the rows", analysis.index));
            if self.choices.keeps_values && !self.choices.consent.allows(Risk::ValuesChange, &analysis.source.subject())
            {
                row_checks::demand_exact_values(analysis);
            }
            // Swapping a kept original table back converts no rows.
            if situation.swap_back_of(analysis).is_some() {
                analysis.data.data_checks.retain(|check| check.code == RowDefect::Counter);
                analysis.data.altered_values.clear();
                analysis.methods.rolling.misfits = None;
            }
            let (found, misfit) =
                row_checks::run_row_checks(self.connector, self.quietest, analysis, &self.choices).await;
            if found.is_empty() {
                row_checks::name_altered_values(self.connector, self.quietest, analysis, &self.choices).await;
            }
            obstacles.of_statements.extend((!found.is_empty()).then_some((analysis.index, found)));
            obstacles.misfits.extend(misfit.map(|misfit| (analysis.index, misfit)));
        }
        for (index, reason) in refused {
            // List the server's refusal first: rows can be fixed, but a statement that fails on an empty table is wrong in
            // itself.
            obstacles.of_statements.entry(index).or_default().insert(0, reason);
        }
        obstacles
    }

    /// Finds the stored programs and recent queries that use what the migration takes away.
    pub(super) async fn find_dependents(
        &self,
        tables: &mut KnownTables,
        analyses: &mut [Analysis],
        obstacles: &mut Obstacles,
    ) {
        dependents::annotate(tables, analyses, &mut obstacles.of_statements, self.choices.consent);
        recent_queries::annotate(self.connector, self.settings, tables, analyses).await;
    }

    /// Finds what the nodes would refuse or not replicate, and where no guard trigger can be made.
    pub(super) async fn check_nodes(
        &self,
        tables: &KnownTables,
        analyses: &mut [Analysis],
        obstacles: &mut Obstacles,
    ) -> Result<(), Failure> {
        let ((connector, node), all) = (self.defining, &self.cluster.nodes);
        let found = unreplicated::obstacles(connector, node, all, tables, analyses, &self.choices).await;
        for (index, reason) in found.map_err(unobservable_failure)? {
            obstacles.of_statements.entry(index).or_default().push(reason);
        }
        if let Some(analysis) = virtual_index::first_risky_statement(all, analyses)
            && !self.choices.consent.allows(Risk::PurgeStops, &analysis.source.subject())
        {
            obstacles.of_statements.entry(analysis.index).or_default().push(virtual_index::obstacle());
        }
        guards::annotate(self.connector, self.settings, all, tables, analyses).await;
        obstacles.unguardable = guards::why_unguardable(connector, node, all, tables, analyses).await;
        let watched = analyses.iter().flat_map(|analysis| &analysis.backfill.watches).map(WantedWatch::table);
        let changed = analyses.iter().filter(|it| it.backfill.rows.is_some()).flat_map(|it| &it.effect.tables);
        let watched = watched.chain(self.choices.late_watches.iter().map(LateWatch::table)).chain(changed);
        let watched = std::collections::BTreeSet::from_iter(watched).into_iter();
        let objection = |table: &TableName| seen_nodes(all).find_map(|(_, facts)| TableGuards::objection(table, facts));
        obstacles.no_triggers = watched.filter_map(|table| Some((table.clone(), objection(table)?))).collect();
        Ok(())
    }

    /// Chooses the method of every statement, and builds the plan.
    pub(super) async fn choose_methods(
        &self,
        tables: &KnownTables,
        mut analyses: Vec<Analysis>,
        obstacles: &Obstacles,
        can_drain: bool,
    ) -> Plan {
        let Obstacles { against_roll, of_statements: obstacles, misfits, unguardable, no_triggers } = obstacles;
        if let Some(graph) = &tables.graph {
            connections::annotate(graph.clone(), &self.cluster.nodes, &mut analyses);
        }
        let may_roll = !self.settings.balancers.is_empty();
        let mut situation =
            Situation { obstacles, misfits, unguardable, no_triggers, can_drain, ..self.situation(&tables.sizes) };
        situation.against_roll = situation.against_roll.or(*against_roll);
        let mut plan = build(analyses.clone(), &situation);
        let (connector, nodes) = (self.connector, &self.cluster.nodes);
        let account = (self.choices.stage == Stage::BeforeRun).then_some(self.server.account.as_str());
        // A stand-in has none of the cluster's accounts.
        let definer = self.settings.policy.definer.as_deref().or(account).filter(|_| self.choices.stand_in.is_none());
        let asks_rows = analyses.iter().all(|analysis| self.meets_todays_rows(analysis));
        // Each round rules out a method for some statements, and they fall to the next one.
        loop {
            let changed = shadow_table::preflight::rule_out(
                self.defining.0,
                self.defining.1,
                nodes,
                tables.graph.as_ref(),
                &plan,
                definer,
                &mut analyses,
            )
            .await
                || asks_rows
                    && row_checks::rule_out_copies(connector, self.quietest, &plan, &mut analyses, &self.choices).await
                || connections::rule_out_hanging_methods(connector, self.quietest, may_roll, &plan, &mut analyses)
                    .await
                || self.rehearse_swaps(tables, &mut plan, &mut analyses).await;
            if !changed {
                break;
            }
            plan = build(analyses.clone(), &situation);
        }
        shadow_table::family::suggest_rewritten_file(self.defining.0, self.defining.1, &mut plan).await;
        shadow_table::preflight::warn(&mut plan, nodes, account);
        drop_refused_advice(&mut plan, |wanted, consent| {
            build(analyses.clone(), &Situation { wanted, consent: Some(consent), ..situation })
        });
        warn_in(&mut plan, &tables.before, &self.settings.lint);
        connections::name_old_server(&mut plan, &analyses);
        plan.pauses_purge = seen_nodes(nodes).any(|(_, facts)| facts.purge_can_stop)
            || virtual_index::first_risky_statement(nodes, &analyses).is_some();
        note_implicit_definer(&mut plan, account);
        // The trigger that a statement drops may have connected the table of a later one.
        let is_connected =
            analyses.iter().any(|it| !it.methods.connections.tables.is_empty() || it.effect.kind.is_of_trigger());
        if let Some(graph) = &tables.graph
            && (is_connected || plan.statements.iter().any(PlannedStatement::drops_node_by_node))
        {
            note_spellings(&mut plan, graph.clone());
        }
        let traffic = Box::pin(super::tables::busy::traffic(connector, nodes, &plan)).await;
        note_batch_starts(&mut plan, &tables.sizes, &tables.definitions, &traffic.busy);
        if let Some(graph) = &tables.graph {
            traffic.annotate(&mut plan, graph);
        }
        Box::pin(super::rates::delays(connector, self.settings, nodes, &plan)).await.add_to(&mut plan, &tables.sizes);
        Box::pin(plan.ask_where_written(async |tables| {
            let written = connector.observe(self.quietest, async |session| written_among(session, &tables).await).await;
            // What cannot be seen may be written.
            written.unwrap_or_else(|_| tables.into_keys().collect())
        }))
        .await;
        plan.ask_late_questions();
        Plan { check_timeout: Some(self.choices.check_timeout), ..plan }
    }

    /// Rules out a shadow table whose steps fail on empty copies. Returns whether the plan must be built again.
    async fn rehearse_swaps(&self, tables: &KnownTables, plan: &mut Plan, analyses: &mut [Analysis]) -> bool {
        if self.settings.read_only {
            return false;
        }
        let ((connector, node), settings) = (self.defining, &tables.before.settings);
        match Box::pin(swaps::first_failure(connector, node, plan, analyses, &tables.sizes, settings)).await {
            Ok(Some((at, why))) => {
                analyses[at].methods.alter_step = Some(Err(format!("It was tried on empty copies. {why}")));
                return true;
            }
            Ok(None) => {}
            // The rehearsal of the statements has reported that.
            Err(error) if error.is_denied() => {}
            Err(error) => tracing::warn!("The shadow table could not be tried on empty copies. {error}"),
        }
        false
    }

    /// Keeps the texts of the stored programs that the plan drops or replaces. The steps of a tool are never reverted.
    pub(super) async fn keep_old_texts(&self, plan: &mut Plan) {
        if self.choices.carried.is_none() {
            let (connector, node) = self.defining;
            Box::pin(old_texts::keep(connector, node, &self.profile, plan)).await;
        }
    }

    /// Orders the nodes so that the one taking the clients' writes comes last, then hashes the plan and the facts it depends on.
    pub(super) async fn order_and_seal(&self, tables: &KnownTables, plan: &mut Plan) {
        let parts = basis::basis_facts(plan, &self.server, &tables.definitions);
        writer::assign_writer_and_order(self.connector, self.settings, &self.cluster.nodes, plan).await;
        Box::pin(absent::note(self.connector, self.settings, plan)).await;
        plan.seal(parts);
    }

    /// Checks what must hold before the plan may run.
    pub(super) async fn preflight(&self, tables: &KnownTables, plan: &Plan) -> Result<Vec<Finding>, Failure> {
        let Self { connector, settings, .. } = self;
        connector.report_wait("checking what must hold before a change");
        let mut findings = preflight::run_stage_checks(
            self.choices.stage,
            connector,
            settings,
            plan,
            &self.cluster.nodes,
            &tables.named,
        )
        .await?;
        // A node that is away explains other findings, such as that on quorum.
        findings.splice(..0, absent::finding(plan));
        findings.extend_from_slice(&tables.findings);
        findings.extend(tenants::differences(plan, &tables.definitions));
        findings.extend(writer::findings(connector, settings, plan, self.choices.aside).await);
        findings.extend(Box::pin(client_traps::lost_insert_id(connector, settings, tables, plan)).await);
        findings.extend(
            Box::pin(parent_keys::finding(connector, self.quietest, &self.cluster.nodes, &tables.catalog, plan)).await,
        );
        findings.extend(client_traps::lost_row_orders(plan));
        findings.extend(client_traps::stale_column_names(settings, tables));
        // A node that is not ready explains this error, and has a finding of its own.
        if let Err(error) = &self.revertible_swaps
            && findings.iter().all(|it| it.verdict < Verdict::Failed)
        {
            let saw = format!("It is unknown which old tables are kept for a swap back. {error}");
            findings.push(Finding::new("kept-tables", Verdict::Unseen, saw, ""));
        }
        if let Some(account) = &self.read_only_account {
            let saw = format!("{account} is read-only. Running this plan needs an account that may change the schema.");
            let brief = Some("This account is read-only, and cannot run the plan. See `schema status`.".into());
            findings.push(Finding {
                brief,
                ..Finding::note("privileges", ReasonCode::PrivilegeMissing, saw, CHANGE_ACCOUNT_ADVICE)
            });
        }
        Ok(findings)
    }

    /// The finding for a node that cannot be drained, or for clients that a drain would not move. Nobody is watched for long
    /// where the plan cannot run anyway.
    pub(super) async fn obstacle_to_drains(&self, plan: &Plan, findings: &[Finding]) -> Option<Finding> {
        let failed = Vec::from_iter(findings.iter().filter(|finding| finding.verdict >= Verdict::Failed));
        if !failed.is_empty() {
            return failed.into_iter().find(|finding| finding.check == BYPASS_CHECK).cloned();
        }
        let Choices { stage, carried, aside, .. } = self.choices;
        let (is_before_run, nodes) = (stage == Stage::BeforeRun, &self.cluster.nodes);
        let obstacle = writer::obstacle_in_balancers(self.connector, self.settings, plan, nodes, is_before_run);
        if let Some(finding) = Box::pin(obstacle).await {
            return Some(finding);
        }
        let locks = Box::pin(writer::named_lock_holders(self.connector, plan, aside)).await;
        if locks.as_ref().is_some_and(|finding| finding.is_question) {
            return locks;
        }
        let to_run = is_before_run && carried.is_none() && plan.refused().next().is_none();
        let staying = Box::pin(writer::staying_clients(self.connector, self.settings, plan, to_run, aside)).await;
        // An answer lets a roll go on that has no alternative, and takes no other statement from its copy.
        let answered =
            locks.or_else(|| findings.iter().find(|it| it.check == BYPASS_CHECK && it.is_obstacle()).cloned());
        match staying {
            Some(finding) if finding.is_obstacle() => Some(finding),
            other => answered.or(other),
        }
    }

    /// Whether the roll that builds a plan's indexes can run as things are. It only saves time, so it is never the
    /// reason for a refusal, nor for moving the clients of a single writer, nor for a replica's long lag.
    pub(super) async fn suits_index_roll(&self, plan: &Plan, findings: &[Finding]) -> bool {
        let has_replicas =
            seen_nodes(&self.cluster.nodes).any(|(_, it)| it.replicas.as_ref().is_ok_and(|all| !all.is_empty()));
        let lag: f64 = plan.needs().filter(|needs| needs.only_saves_time).map(|needs| needs.turn_seconds).sum();
        let limit = self.settings.pacing.max_replica_lag.filter(|limit| !limit.is_zero()).unwrap_or(Duration::MAX);
        findings.iter().all(|finding| finding.verdict < Verdict::Failed)
            && (!has_replicas || lag <= limit.min(plan.policy.drain_timeout).as_secs_f64())
            && !plan.writer.as_ref().is_some_and(|writer| writer.pinned)
            && writer::balancers_work(self.connector, self.settings).await
    }

    /// The usage error for a name without a database. Its hint lists the databases that have such a table.
    async fn without_database(&self, unqualified: &UnqualifiedName) -> Failure {
        let UnqualifiedName { name, place } = unqualified;
        let failure = Failure::usage(format!("{place}: `{name}` has no database. Nothing was changed."));
        let find = async |session: &mut Session| -> Result<Vec<String>, ClusterError> {
            let sql =
                "SELECT table_schema FROM information_schema.tables WHERE table_name = ? ORDER BY table_schema LIMIT 5";
            session.query_with(sql, (name,)).await?.column()
        };
        let found = self.connector.observe(self.quietest, find).await.unwrap_or_default();
        match found.as_slice() {
            [only] => failure
                .hint(format!("The database `{only}` has one of that name: add `--database {}`.", shell_word(only))),
            [] => failure.hint("Add `--database NAME`."),
            several => failure.hint(format!("Add `--database NAME`. `{name}` is in {}.", several.join(", "))),
        }
    }
}
