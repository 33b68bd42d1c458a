//! The stages between a plan and its end, which all commands that change a schema share: check, show, ask, run and verify.

use crate::cli::Global;
use crate::cli::commands::plan::connected_tables;
use crate::cli::commands::resume::after_ctrl_c;
use crate::cli::refusal::with_next_steps;
use crate::cli::terminal::consent::{Consent, Question, Terminal};
use crate::cli::terminal::run_view::{RunFormat, RunView};
use crate::cli::terminal::{output, screen};
use crate::cluster::Connector;
use crate::config::Settings;
use crate::engine::planner::{self, Planned};
use crate::engine::runtime::pacer;
use crate::engine::{self, Signals};
use crate::failure::Failure;
use crate::plan::check::Finding;
use crate::plan::script::passes::script;
use crate::plan::{DATA_LOSS, Plan, files};
use crate::reason_code::{ReasonCode, UNTESTED_VERSION};
use crate::report;
use crate::run::Ending;
use crate::run::pacing::Pacing;

/// How a plan is shown, agreed to and run.
pub(crate) struct RunOptions {
    pub(crate) format: RunFormat,
    /// Stop before the first change.
    pub(crate) dry_run: bool,
    pub(crate) consent: Consent,
    /// The command takes `--accept`.
    pub(crate) accepts: bool,
}

/// A plan with all that was found about it.
pub(super) struct Checked {
    plan: Plan,
    pacing: Pacing,
    findings: Vec<Finding>,
    /// What the user is to read before the run, also without the whole plan.
    warnings: Vec<Finding>,
}

pub(crate) struct Stages<'a> {
    options: RunOptions,
    connector: &'a Connector,
    settings: &'a Settings,
    global: &'a Global,
    view: &'a mut RunView,
}

impl<'a> Stages<'a> {
    pub(crate) fn new(
        options: RunOptions,
        connector: &'a Connector,
        settings: &'a Settings,
        global: &'a Global,
        view: &'a mut RunView,
    ) -> Self {
        Self { options, connector, settings, global, view }
    }

    /// Takes a plan through all stages, and watches for a hang meanwhile. `None` after a dry run.
    pub(crate) async fn run_all(mut self, planned: Planned, pacing: Pacing) -> Result<Option<Ending>, Failure> {
        let watch = self.view.hang_watch(self.connector);
        let stages = async {
            let mut checked = self.check(planned, pacing).await?;
            self.show(&mut checked).await?;
            if self.ask(&mut checked).await? { self.run_and_verify(checked).await.map(Some) } else { Ok(None) }
        };
        watch.during(stages).await
    }

    /// Adds the checks of the maintenance window and the replicas to those of the planner.
    pub(super) async fn check(&self, planned: Planned, pacing: Pacing) -> Result<Checked, Failure> {
        let Planned { plan, mut findings, .. } = planned;
        findings.extend(pacer::findings_of(&plan, &pacing, self.connector).await?);
        self.global.recorder.checked(&findings);
        let is_news = |it: &&Finding| files::CHECKS.contains(&it.check.as_str()) || report::warnings::is_news(it);
        let warnings = findings.iter().filter(is_news).cloned().collect();
        Ok(Checked { plan, pacing, findings, warnings })
    }

    /// Prints the plan of a dry run, or else the warnings.
    pub(super) async fn show(&mut self, checked: &mut Checked) -> Result<(), Failure> {
        let Checked { plan, findings, warnings, .. } = checked;
        let RunOptions { format, dry_run, .. } = self.options;
        let is_refused = plan.refused().next().is_some();
        // The question shows the whole plan, with its warnings.
        let shows_question = self.can_ask_at_terminal() && planner::failure(&*findings).is_none();
        let known = warnings.len();
        warnings.extend(self.warnings_of(plan));
        if !shows_question && !is_refused {
            let mut notes = report::warnings::statement_warnings(plan);
            notes.retain(|note| warnings.iter().all(|known| known.check != note.check));
            warnings.extend(notes);
        }
        match format {
            RunFormat::Ndjson => {
                engine::report_checks(&[&findings[..], &warnings[known..]].concat(), self.view);
                return Ok(());
            }
            RunFormat::Sql => {
                let lines = script(plan, connected_tables(plan, self.connector).await?);
                output::print(&report::script::planned_script(&plan.shown(), &lines))?;
            }
            RunFormat::Human if dry_run => {
                let page = report::plan::human(&plan.shown(), findings, self.global.detail(), screen::of_stdout());
                return output::print_folded(&page);
            }
            RunFormat::Human if shows_question && !is_refused => return Ok(()),
            RunFormat::Human => {}
        }
        if !warnings.is_empty() {
            let folded = report::warnings::folded(&*warnings, self.global.verbose > 0);
            output::note(report::plan::findings(&folded, screen::of_stderr()).trim_end());
        }
        Ok(())
    }

    /// The warning of an untested server.
    fn warnings_of(&self, plan: &Plan) -> Vec<Finding> {
        let mut warnings = Vec::new();
        if plan.dialect().version.is_untested() {
            let advice = "Try the migration on staging first.";
            warnings.push(Finding::note(
                UNTESTED_VERSION,
                ReasonCode::UntestedVersion,
                report::plan::untested_version_note(plan),
                advice,
            ));
        }
        warnings
    }

    /// Whether somebody at a terminal is to be asked.
    fn can_ask_at_terminal(&self) -> bool {
        !self.options.consent.yes && Terminal::open().is_some()
    }

    /// Refuses what may not run, and gets consent for the rest. False for a dry run.
    pub(super) async fn ask(&mut self, checked: &mut Checked) -> Result<bool, Failure> {
        let Checked { plan, findings, warnings, .. } = checked;
        if let Some(failure) = planner::failure(&*findings) {
            return Err(failure);
        }
        match refuse_what_is_refused(plan) {
            Err(failure) if self.options.accepts => {
                return Err(with_next_steps(failure, plan, std::env::args().skip(1)));
            }
            refused => refused?,
        }
        if self.options.dry_run {
            return engine::balancers(plan, self.connector, self.settings).await.map(|_| false);
        }
        if !self.options.consent.yes {
            self.get_consent(plan, warnings).await?;
        }
        if !plan.accepts(DATA_LOSS) && plan.destroys().next().is_some() {
            // Whoever resumes the run does not have to agree again.
            plan.accepted.push(DATA_LOSS.to_owned());
        }
        Ok(true)
    }

    async fn get_consent(&mut self, plan: &Plan, warnings: &[Finding]) -> Result<(), Failure> {
        let (cluster, has_person) = (self.connector.cluster_name().await, self.can_ask_at_terminal());
        let mut destroys: Vec<String> = plan.shown().destroys().map(ToString::to_string).collect();
        if has_person {
            destroys.extend(plan.delete_all_losses().map(|loss| loss.to_string()));
            let reasons = plan.statements.iter().flat_map(|statement| &statement.reasons);
            destroys.extend(reasons.filter(|it| it.is(ReasonCode::DropsObject)).map(|it| it.text.clone()));
            // Somebody else's drain would wait for our sessions while the person thinks.
            self.connector.close_kept_sessions().await;
        }
        self.options.consent.get(&Question {
            page: &|style| report::plan::human(&plan.shown(), warnings, self.global.detail(), style),
            cluster: &cluster,
            destroys,
            accepted: plan.accepts(DATA_LOSS),
            words: "Run this",
            option: if self.options.accepts { "--accept data-loss" } else { "--yes" },
        })?;
        Ok(())
    }

    /// Runs the plan. The engine compares the nodes after each pass, and their rows at the end.
    pub(super) async fn run_and_verify(self, Checked { plan, pacing, .. }: Checked) -> Result<Ending, Failure> {
        let Self { options, connector, settings, view, .. } = self;
        engine::close_corrected(&plan.files, connector, settings).await?;
        let mut signals = Signals::listen()?;
        let ending = engine::apply_paced(plan, pacing, connector, settings, view, &mut signals).await?;
        after_ctrl_c(ending, options.consent, connector, settings, view, &mut signals).await
    }
}

pub(crate) fn refuse_what_is_refused(plan: &Plan) -> Result<(), Failure> {
    if plan.refused().next().is_none() {
        return Ok(());
    }
    let mut failure = Failure::refused("The plan holds a statement that is refused. Nothing was changed.");
    let shown = plan.shown();
    let plan = report::files::fold_tenants(&shown);
    let mut refused = plan.refused();
    for statement in refused.by_ref().take(report::warnings::MOST_ALIKE) {
        let why = statement.reasons.iter().filter(|reason| statement.decided_by.contains(&reason.code));
        let why: Vec<&str> = why.map(|reason| reason.text.as_str()).collect();
        let place = format!("Statement {} ({}:{})", statement.index, statement.source.file, statement.source.line);
        let tenant = statement.source.tenant.as_ref().map_or(String::new(), |tenant| format!(" in {tenant}"));
        failure = failure.hint(format!("{place}{tenant}: {}", why.join(" ")));
        for harm in report::warnings::lasting_effects(statement) {
            failure = failure.hint(format!("Warning: {}", harm.text));
        }
        for alternative in &statement.alternatives {
            failure = alternative.text.lines().fold(failure, Failure::hint);
        }
    }
    if let more @ 1.. = refused.count() {
        failure = failure
            .hint(format!("And {}. The plan lists all with `-v`.", report::count(more, "more refused statement")));
    }
    Err(failure)
}
