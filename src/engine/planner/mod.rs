//! A plan on a live cluster: facts from every node, the tables as they are, what the server's own parser and the rows
//! say, and then the same judgement and decision as without a cluster.
//!
//! [`plan`] lists the stages, and `stages.rs` has a function for each.
//!
//! Two stages repeat until nothing changes. A part of a split may need a preparation of its own. And where the rehearsal leaves
//! another definition than the rules foresee, the statements are analyzed and rewritten again on the server's. Each statement is
//! judged on the schema that the earlier ones leave.

pub(crate) mod absent;
mod basis;
mod client_traps;
mod cluster_state;
mod connections;
mod files;
mod guards;
mod keep_dropped;
mod parent_keys;
pub(crate) mod platform;
mod preflight;
mod programs;
mod rates;
mod recent_queries;
mod rehearse;
mod row_checks;
mod row_count;
mod stages;
mod stand_in;
mod syntax;
mod tables;
mod unreplicated;
mod virtual_index;
mod writer;

pub(super) use cluster_state::observe;
pub(crate) use files::corrected::corrects_open_run;
pub use preflight::{failure, readiness};
pub use rehearse::{Rehearsed, rehearse};
pub(super) use row_checks::samples;
pub(super) use row_count::{
    COUNT_TIMEOUT, ChunkCandidate, child_count_sql, count_matched, rows_examined, rows_written_if_few,
};
pub use stand_in::StandIn;
pub(super) use tables::sizes_of;
pub(crate) use writer::find_writer;

use std::time::Duration;

use files::Selected;
pub(crate) use files::listing::{Listed, listing};
pub use files::tenant_patterns::Tenants;
pub(crate) use files::tenant_patterns::tenant_names;
use futures_util::future::LocalBoxFuture;
use stages::Planning;
use tables::KnownTables;

use crate::cluster::Connector;
use crate::config::Settings;
use crate::consent::Consent;
use crate::ddl::ServerProfile;
use crate::ddl::model::Catalog;
use crate::failure::Failure;
use crate::migration::{Direction, FileSummary, Text, Unreadable};
use crate::plan::check::{Finding, Stage, would_never_catch_up};
use crate::plan::files::planned::PlannedFiles;
use crate::plan::{
    Analyzer, LateWatch, Named, NewNames, Override, Plan, PlannedStatement, Rates, SwapBack, named_in_plan, reanalyze,
};
use crate::sql::{Dialect, ServerVersion, secrets};

/// The default timeout for queries that check rows.
pub(super) const CHECK_TIMEOUT: Duration = Duration::from_secs(60);

/// What is to be planned.
#[derive(Clone, Debug)]
pub struct Request {
    pub texts: Vec<Text>,
    /// Whether the up or the down migration is to run.
    pub way: Direction,
    /// The default database for unqualified names.
    pub database: Option<String>,
    /// `--databases`: everything is applied to each database that matches one of these.
    pub tenants: Tenants,
    /// Whether files that have run are left out.
    pub once: Once,
    pub wanted: Override,
    /// The user's answers.
    pub consent: Consent,
    /// The timeout for the row checks of one statement.
    pub check_timeout: Duration,
    /// `--values`: samples of a failed row check show values, and not only keys.
    pub shows_values: bool,
    /// Whether the plan will be run at once, by the planning account.
    pub to_run: bool,
    /// Facts reused from the previous statement, when `schema migrate` plans statements one by one.
    pub carried: Option<Carried>,
    /// For a revert: the kept original tables that are swapped back instead of running the inverse statements.
    pub swaps_back: Vec<SwapBack>,
    /// For a revert: a value that a conversion would alter refuses the statement.
    pub keeps_values: bool,
    /// The node and thread id of sessions that are no clients: those of `schema migrate` and of its tool.
    pub aside: Vec<(String, u64)>,
    /// The watches that the earlier statements of that tool need before this one.
    pub late_watches: Vec<LateWatch>,
    /// The tables and columns that those statements have made.
    pub made: Option<NewNames>,
    /// In a dry run of `migrate`: where the tables are as the tool's earlier statements leave them.
    pub stand_in: Option<StandIn>,
}

/// Whether files that have run in a database are left out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Once {
    /// Files that have run before run again, with a warning.
    No,
    /// `--once`: named files that have run before are skipped.
    Named,
    /// The texts are the files of a folder, in their order.
    Folder {
        /// Which files count as applied without running (`--baseline`, `--take-over`).
        baseline: Baseline,
    },
}

/// Facts reused between the plans of a tool's statements. Such a plan also skips the syntax check, which the tool's session has
/// done, and the cleanup of scratch databases, which the first plan has done.
#[derive(Clone, Copy, Debug)]
pub struct Carried {
    pub rates: Rates,
}

/// Which files of a folder the database has, although the journal does not record them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Baseline {
    None,
    /// The files up to this place in the folder.
    UpTo(usize),
    /// The files that a framework's version table lists.
    VersionTable,
    /// Nothing runs, and the files from this place on no longer count as a baseline.
    Undo(usize),
}

impl Request {
    /// A request to run these texts as an up migration, with the defaults of `schema apply`.
    pub(crate) fn new(texts: Vec<Text>, database: Option<String>) -> Self {
        let (way, wanted) = (Direction::Up, Override::Auto);
        Self {
            texts,
            way,
            database,
            tenants: Tenants::default(),
            once: Once::No,
            wanted,
            consent: Consent::NONE,
            check_timeout: CHECK_TIMEOUT,
            shows_values: false,
            to_run: true,
            carried: None,
            swaps_back: Vec::new(),
            keeps_values: false,
            aside: Vec::new(),
            late_watches: Vec::new(),
            made: None,
            stand_in: None,
        }
    }

    /// Whether the request applies to this database. A request that names no database applies to all.
    pub(crate) fn is_for(&self, database: &str) -> bool {
        match self.tenants.included.is_empty() {
            true => self.database.as_ref().is_none_or(|name| name == database),
            false => self.tenants.has(database),
        }
    }
}

/// A plan and what was seen while it was made.
#[derive(Clone, Debug)]
pub struct Planned {
    pub plan: Plan,
    /// The results of the preflight and the other checks made while planning.
    pub findings: Vec<Finding>,
    /// The server version and settings that the plan assumes.
    pub profile: ServerProfile,
}

/// The user's options that affect planning.
struct Choices<'a> {
    wanted: Override,
    consent: &'a Consent,
    check_timeout: Duration,
    shows_values: bool,
    stage: Stage,
    carried: Option<Carried>,
    swaps_back: &'a [SwapBack],
    keeps_values: bool,
    aside: &'a [(String, u64)],
    late_watches: &'a [LateWatch],
    stand_in: Option<&'a StandIn>,
}

/// Plans on a live cluster. Reads only.
///
/// # Errors
/// A text that cannot be planned (exit 2), or a cluster of which too little can be seen (exit 4). What is merely
/// refused is in the plan and in the findings.
pub fn plan<'a>(
    connector: &'a Connector,
    settings: &'a Settings,
    request: &'a Request,
) -> LocalBoxFuture<'a, Result<Planned, Failure>> {
    Box::pin(async move {
        let Request { wanted, ref consent, check_timeout, way, carried, ref swaps_back, keeps_values, .. } = *request;
        let stage = if request.to_run { Stage::BeforeRun } else { Stage::Plan };
        let planning = Planning::observe(
            connector,
            settings,
            Choices {
                wanted,
                consent,
                check_timeout,
                shows_values: request.shows_values,
                stage,
                carried,
                swaps_back,
                keeps_values,
                aside: &request.aside,
                late_watches: &request.late_watches,
                stand_in: request.stand_in.as_ref(),
            },
        )
        .await?;
        let database = request.database.as_deref().map(|name| planning.profile.settings.fold(name));
        let database = database.as_deref();

        request.texts.iter().for_each(|text| text.collect_secrets(way, planning.profile.settings.dialect));
        secrets::unmask_object_names(request.texts.iter().map(|text| text.name.as_str()).chain(database));
        let Selected { texts, files, findings } = planning.select(request).await?;
        if texts.is_empty() && files.once.is_some() {
            return Ok(Planned { plan: planning.only_records(files, Vec::new()), findings, profile: planning.profile });
        }
        Analyzer { texts: &texts, way, database, profile: &planning.profile, programs: &[], made: None }
            .check_size()
            .map_err(unreadable)?;
        let texts = planning.expand_calls(texts, way, database).await;
        let analyzer = Analyzer { texts: &texts, way, database, profile: &planning.profile, programs: &[], made: None };
        let mut tables = planning.read_tables(analyzer.named().map_err(unreadable)?, database).await?;
        let programs = tables.program_texts();
        let analyzer = Analyzer { programs: &programs, made: request.made.as_ref(), ..analyzer };
        let kept = planning.keep_dropped(&analyzer, &tables).await?;
        let analyze = |catalog: &mut Catalog| {
            analyzer.analyze_with_rewrites(catalog, &planning.situation(&tables.sizes), &kept).map_err(unreadable)
        };
        let analyses = analyze(&mut tables.catalog)?;
        if analyses.statements.is_empty() {
            check_empty_plan_allowed(&texts, way, &analyses.files)?;
            let plan = planning.only_records(PlannedFiles::default(), analyses.files);
            return Ok(Planned { plan, findings, profile: planning.profile });
        }
        let anew = |catalog: &mut Catalog| analyze(catalog).map(|analyses| analyses.statements);
        let (unparsed, rehearsed) = tokio::join!(
            planning.check_syntax(&analyses.statements),
            planning.rehearse(&tables, analyses.statements.clone(), anew)
        );
        let (unparsed, mut rehearsed) = (unparsed?, rehearsed?);
        rehearsed.refused.extend(unparsed);
        let mut planned =
            decide(&planning, tables, rehearsed, files, analyses.files, !settings.balancers.is_empty()).await?;
        planned.findings.extend(findings);
        planned.plan.collect_secrets();
        Ok(planned)
    })
}

/// Plans a saved plan's statements again on the cluster as it is now, to find out whether it is stale. Reads only.
///
/// `consent` has the answers that were given since, besides those in the plan.
///
/// # Errors
/// Too little can be seen (exit 4).
pub(crate) fn recheck<'a>(
    connector: &'a Connector,
    settings: &'a Settings,
    saved: &'a Plan,
    consent: &'a Consent,
) -> LocalBoxFuture<'a, Result<Planned, Failure>> {
    Box::pin(async move {
        let consent = saved.accepted.clone().and(consent);
        let check_timeout = saved.check_timeout.unwrap_or(CHECK_TIMEOUT);
        let choices = Choices {
            wanted: saved.wanted,
            consent: &consent,
            check_timeout,
            shows_values: false,
            stage: Stage::BeforeRun,
            carried: None,
            swaps_back: &[],
            keeps_values: false,
            aside: &[],
            late_watches: &[],
            stand_in: None,
        };
        let planning = Planning::observe(connector, settings, choices).await?;
        saved.collect_secrets();

        // The saved plan's calls are already expanded and its statements rewritten, so those stages are skipped.
        let mut tables =
            planning.read_tables(Named { unqualified: None, ..named_in_plan(saved, &planning.profile) }, None).await?;
        let programs = tables.program_texts();
        let analyze = |catalog: &mut Catalog| Ok(reanalyze(saved, catalog, &programs, &planning.profile));
        let analyses = analyze(&mut tables.catalog)?;
        let mut rehearsed = planning.rehearse(&tables, analyses, analyze).await?;
        for (analysis, then) in rehearsed.analyses.iter_mut().zip(&saved.statements) {
            analysis.methods.saved_method = Some(then.method());
            let mut copies = saved.statements.iter().flat_map(PlannedStatement::shadow_tables);
            analysis.methods.saved_index_roll =
                copies.find(|copy| copy.statement == then.index).map(|copy| copy.late_indexes.is_some());
        }
        // A plan that has chosen a roll keeps it, also where a new plan would take a shadow table.
        if saved.statements.iter().all(|statement| !statement.method().swaps()) {
            rehearsed.analyses.iter_mut().for_each(|analysis| analysis.methods.alter_step = None);
        }
        decide(&planning, tables, rehearsed, saved.files.clone(), saved.read_as.clone(), saved.rolls_indexes()).await
    })
}

/// The final stages for new and saved plans: row checks, dependents, choice of methods, seal and preflight.
fn decide<'a>(
    planning: &'a Planning<'a>,
    mut tables: KnownTables,
    rehearsed: Rehearsed,
    files: PlannedFiles,
    read_as: Vec<FileSummary>,
    mut can_drain: bool,
) -> LocalBoxFuture<'a, Result<Planned, Failure>> {
    Box::pin(async move {
        planning.weigh_unpacked_values(&mut tables, &rehearsed.analyses).await;
        let Rehearsed { mut analyses, refused, finding } = rehearsed;
        tables.findings.extend(finding);
        let mut obstacles = planning.query_rows(&tables, &mut analyses, refused).await;
        planning.find_dependents(&mut tables, &mut analyses, &mut obstacles).await;
        planning.check_nodes(&tables, &mut analyses, &mut obstacles).await?;
        let mut staying: Option<Finding> = None;
        loop {
            let mut plan = planning.choose_methods(&tables, analyses.clone(), &obstacles, can_drain).await;
            plan.store_files(files.clone());
            plan.store_summaries(read_as.clone());
            planning.keep_old_texts(&mut plan).await;
            planning.order_and_seal(&tables, &mut plan).await;
            let mut findings = planning.preflight(&tables, &plan).await?;
            if obstacles.against_roll.is_none() && findings.iter().any(would_never_catch_up) {
                (obstacles.against_roll, can_drain) = (Some("A node might never catch up after its turn"), false);
                continue;
            }
            if plan.rolls_indexes() && !planning.suits_index_roll(&plan, &findings).await {
                can_drain = false;
                continue;
            }
            if plan.rolls() && staying.is_none() {
                staying = planning.obstacle_to_drains(&plan, &findings).await;
                if let Some(finding) = staying.as_ref().filter(|finding| finding.is_obstacle()) {
                    let why = match finding.check == writer::DRAIN_CHECK {
                        true => "A node cannot be drained",
                        false => "Clients would not leave a drained node",
                    };
                    (obstacles.against_roll, can_drain) = (Some(why), false);
                    continue;
                }
            }
            if let Some(finding) = staying.filter(|finding| !findings.contains(finding)) {
                findings.push(if plan.rolls() { finding } else { finding.waived() });
            }
            return Ok(Planned { plan, findings, profile: planning.profile.clone() });
        }
    })
}

/// Whether each text has comments and nothing else. Applications ship such files for a version that needs no change.
pub(crate) fn only_comments(Request { texts, way, once, .. }: &Request) -> bool {
    let is_comment = |text: &Text| {
        let mut statements = 0;
        // The highest version number makes every versioned executable comment count as a statement.
        let read = text.visit_statements(*way, Dialect::new(ServerVersion::new(99, 99, 99)), |_| {
            statements += 1;
            Ok(())
        });
        !is_blank(text) && read.is_ok_and(|file| statements + file.other_way + file.skipped == 0)
    };
    *way == Direction::Up && *once == Once::No && !texts.is_empty() && texts.iter().all(is_comment)
}

fn is_blank(text: &Text) -> bool {
    text.bytes.trim_ascii().is_empty()
}

/// Accepts texts without a statement to run if they hold only comments, or what their framework skips. Any other empty plan is a
/// usage error (exit 2): a wrong file, a broken pipe, the wrong direction.
pub(crate) fn check_empty_plan_allowed(texts: &[Text], way: Direction, files: &[FileSummary]) -> Result<(), Failure> {
    let names: Vec<&str> = texts.iter().map(|text| text.name.as_str()).collect();
    let names = names.join(", ");
    Err(match (files.iter().any(|file| file.other_way > 0), way) {
        (false, Direction::Up) if !texts.iter().any(is_blank) => return Ok(()),
        (false, _) => Failure::usage(format!("There is no statement in {names}. Nothing was changed.")),
        (_, Direction::Down) => Failure::usage(format!("{names} has no down migration. Nothing was changed.")),
        _ => {
            Failure::usage(format!("{names} has only a down migration. Nothing was changed.")).hint("`--down` runs it.")
        }
    })
}

/// The usage error for SQL that cannot be read.
pub(crate) fn unreadable(error: Unreadable) -> Failure {
    Failure::usage(format!("{error} Nothing was changed."))
}
