//! The stages between a plan and its end, which all commands that change a schema share: check, show, ask, run and verify.

use crate::cli::Global;
use crate::cli::commands::plan::connected_tables;
use crate::cli::commands::resume::after_stop;
use crate::cli::refusal::{asking_about_statements, refusal_below_plan, refuse_what_is_refused};
use crate::cli::terminal::consent::{Confirmation, Terminal, Yes};
use crate::cli::terminal::run_view::{RunFormat, RunView};
use crate::cli::terminal::{output, questions, screen};
use crate::cluster::Connector;
use crate::config::Settings;
use crate::consent::{Consent, Risk};
use crate::engine::planner::{self, Planned};
use crate::engine::runtime::pacer;
use crate::engine::{self, Signals};
use crate::failure::Failure;
use crate::plan::PlannedStatement;
use crate::plan::check::Finding;
use crate::plan::script::passes::script;
use crate::plan::{Plan, files};
use crate::reason_code::ReasonCode;
use crate::report;
use crate::run::Ending;
use crate::run::pacing::Pacing;

/// How a plan is shown, agreed to and run.
pub(crate) struct RunOptions {
    pub(crate) format: RunFormat,
    /// Stop before the first change.
    pub(crate) dry_run: bool,
    pub(crate) confirm: Yes,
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

    /// Plans with the user's answers, and takes the plan through all stages. After an answer at the terminal it plans anew.
    ///
    /// `None` after a dry run, or if there is no plan.
    pub(crate) async fn run_all(
        mut self,
        consent: Consent,
        pacing: Pacing,
        mut plan: impl AsyncFnMut(&Consent) -> Result<Option<Planned>, Failure>,
    ) -> Result<Option<Ending>, Failure> {
        let (watch, mut consent) = (self.view.hang_watch(self.connector), consent);
        let stages = async {
            let checked = loop {
                let agreed = async {
                    let Some(planned) = plan(&consent).await? else { return Ok(None) };
                    let mut checked = self.check(planned, pacing.clone()).await?;
                    self.show(&mut checked).await?;
                    Ok(self.ask(&mut checked).await?.then_some(checked))
                };
                match agreed.await {
                    Err(failure) if !self.options.dry_run => {
                        questions::answer(failure, &mut consent, self.settings.file.as_deref())?;
                    }
                    agreed => break agreed?,
                }
            };
            match checked {
                Some(checked) => self.run_and_verify(checked).await.map(Some),
                None => Ok(None),
            }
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
                ReasonCode::UntestedVersion.as_str(),
                ReasonCode::UntestedVersion,
                report::plan::untested_version_note(plan),
                advice,
            ));
        }
        warnings
    }

    /// Whether somebody at a terminal is to be asked.
    fn can_ask_at_terminal(&self) -> bool {
        !self.options.confirm.yes && Terminal::open().is_some()
    }

    /// Refuses what may not run, and gets consent for the rest. False for a dry run.
    pub(super) async fn ask(&mut self, checked: &mut Checked) -> Result<bool, Failure> {
        let Checked { plan, findings, warnings, .. } = checked;
        let has_shown_plan = self.options.dry_run && self.options.format == RunFormat::Human;
        if let Some(failure) = planner::failure(&*findings) {
            return Err(if has_shown_plan { failure.below_its_questions() } else { failure });
        }
        match has_shown_plan {
            true => refusal_below_plan(plan).map_or(Ok(()), Err)?,
            false => refuse_what_is_refused(plan)?,
        }
        if self.options.dry_run {
            return engine::balancers(plan, self.connector, self.settings).await.map(|_| false);
        }
        if !self.options.confirm.yes {
            self.get_consent(plan, warnings).await?;
        }
        if !plan.open_losses().is_empty() {
            // Whoever resumes the run does not have to agree again.
            plan.accepted.add_for_all(Risk::DataLoss);
        }
        Ok(true)
    }

    async fn get_consent(&mut self, plan: &Plan, warnings: &[Finding]) -> Result<(), Failure> {
        let (cluster, has_person) = (self.connector.cluster_name().await, self.can_ask_at_terminal());
        let open = plan.open_losses();
        let is_open =
            |statement: &&PlannedStatement| !plan.accepted.allows(Risk::DataLoss, &statement.source.subject());
        let shown = plan.shown();
        let asked = shown
            .statements
            .iter()
            .filter(|statement| has_person || !statement.destroys.is_empty() && is_open(statement));
        let mut destroys = Vec::from_iter(asked.flat_map(|statement| &statement.destroys).map(ToString::to_string));
        destroys.extend(open.iter().map(|question| question.safer.clone()).filter(|flaw| !flaw.is_empty()));
        if has_person {
            destroys.extend(plan.delete_all_losses().map(|loss| loss.to_string()));
            let reasons = plan.statements.iter().flat_map(|statement| &statement.reasons);
            destroys.extend(reasons.filter(|it| it.is(ReasonCode::DropsObject)).map(|it| it.text.clone()));
            // Somebody else's drain would wait for our sessions while the person thinks.
            self.connector.close_kept_sessions().await;
        }
        self.options.confirm.get(&Confirmation {
            page: &|style| report::plan::human(&shown, warnings, self.global.detail(), style),
            cluster: &cluster,
            destroys,

            words: "Run this",
            refusal: Some(&|failure| asking_about_statements(failure, plan, open.clone())),
        })?;
        Ok(())
    }

    /// Runs the plan. The engine compares the nodes after each pass, and their rows at the end.
    pub(super) async fn run_and_verify(self, Checked { plan, pacing, .. }: Checked) -> Result<Ending, Failure> {
        let Self { options, connector, settings, view, .. } = self;
        engine::close_corrected(&plan.files, connector, settings).await?;
        let mut signals = Signals::listen()?;
        let ending = engine::apply_paced(plan, pacing, connector, settings, view, &mut signals).await?;
        after_stop(ending, options.confirm, connector, settings, view, &mut signals).await
    }
}
