//! The first stages of `apply`: what it reads, and how that becomes a plan.

use super::saved_plan::{read_plan, refuse_another_plan};
use super::{Args, DRY_RUN_MESSAGE, EarlyEnd};
use crate::cli::Global;
use crate::cli::terminal::consent::Terminal;
use crate::cli::terminal::run_view::{Ended, RunFormat, RunView};
use crate::cli::terminal::{output, questions, screen};
use crate::cluster::Connector;
use crate::cluster::journal::Journal;
use crate::config::Settings;
use crate::consent::Consent;
use crate::engine::planner::{self, Planned};
use crate::engine::runtime::pacer;
use crate::engine::{self, Signals};
use crate::failure::{ExitCode, Failure};
use crate::plan::Plan;
use crate::plan::files::planned::FileState;
use crate::report;
use crate::run::Ending;
use crate::run::pacing::Pacing;
use crate::stored::SavedPlan;

/// Where the plan comes from.
enum Source {
    Saved(Box<SavedPlan>),
    Migration(Box<planner::Request>),
}

/// A migration or a saved plan, with the settings under which it runs.
pub(super) struct Input<'a> {
    args: &'a Args,
    global: &'a Global,
    source: Source,
    /// The answers of the command line and the terminal.
    consent: Consent,
    pub(super) settings: Settings,
    pub(super) pacing: Pacing,
    /// Another run is paused, and this one goes first.
    overtakes: bool,
    /// How the stopped run of the same command has ended, if this one has finished it.
    resumed: Option<Ending>,
    is_planned_anew: bool,
}

impl<'a> Input<'a> {
    /// Reads the settings and the files, and then connects. So a wrong file is reported before anybody is asked for a password.
    pub(super) async fn read(args: &'a Args, global: &'a Global) -> Result<(Self, Connector), EarlyEnd> {
        // A dry run writes only the scratch databases of its plan, and none with --read-only.
        let mut settings = match args.run.dry_run && global.read_only {
            true => global.settings(&args.run.connection)?,
            false => global.settings_to_change("schema apply", "schema plan", &args.run.connection)?,
        };
        if !args.run.dry_run {
            global.recorder.note_upcoming_run("apply", &settings);
        }
        args.request.adjust(&mut settings.policy);
        let mut source = match &args.plan {
            Some(path) => Source::Saved(Box::new(read_plan(path)?)),
            None => Source::Migration(Box::new(args.request.request(true)?)),
        };
        let declared = args.request.wanted_schema()?;
        match &source {
            Source::Saved(saved) => settings.policy.keep_old = saved.plan.policy.keep_old,
            Source::Migration(request) if declared.is_none() && planner::only_comments(request) => {
                return Err(EarlyEnd::idle("There are only comments: nothing is to be done."));
            }
            Source::Migration(_) => {}
        }
        let connector = global.connect(&settings).await?;
        if let (Some(folder), Source::Migration(request)) = (&declared, &mut source) {
            // In the middle of another run, a node's schema is neither the old nor the new one.
            engine::may_begin_or_overtake(&connector, &mut settings).await?;
            args.request.add_migrations_to_wanted(folder, request, &connector, &settings).await?;
            if request.texts.is_empty() {
                return Err(EarlyEnd::idle("The schema matches the folder."));
            }
        }
        connector.keep_sessions();
        let members = args.run.gone.connector_for_members(connector.clone(), &settings);
        let connector = tokio::join!(members, Journal::log_in_ahead(&connector)).0?;
        let (pacing, overtakes, resumed, is_planned_anew) = Default::default();
        let consent = args.request.accept.consent();
        Ok((Self { args, global, source, consent, settings, pacing, overtakes, resumed, is_planned_anew }, connector))
    }

    /// Refuses while another run is open, unless that is paused, has failed in a file that is corrected now, or was begun by
    /// the same command. The last is finished first.
    pub(super) async fn finish_earlier_attempt(
        &mut self,
        connector: &Connector,
        view: &mut RunView,
    ) -> Result<(), EarlyEnd> {
        let (is_free, ()) =
            tokio::join!(engine::may_begin_or_overtake(connector, &mut self.settings), connector.log_in_ahead());
        self.pacing = self.args.run.pacing(&self.settings);
        self.settings.pacing.throttle = self.pacing.throttle;
        match (is_free, &self.source) {
            (Ok(overtakes), _) => self.overtakes = overtakes,
            (Err(open), Source::Saved(_)) => return Err(open.into()),
            (Err(_), Source::Migration(request))
                if planner::corrects_open_run(request, connector, &self.settings).await => {}
            (Err(open), Source::Migration(request)) => {
                let ending = self.resume(request, connector, view).await?.ok_or(open)?;
                if ending.outcome.code() != ExitCode::Done {
                    return Err(EarlyEnd::Done(Box::new(Ended::Ran(ending))));
                }
                self.resumed = Some(ending);
            }
        }
        Ok(())
    }

    /// Goes on with the open run, where the same command has begun it. A person at a terminal chooses between `resume` and `abort`.
    async fn resume(
        &self,
        request: &planner::Request,
        connector: &Connector,
        view: &mut RunView,
    ) -> Result<Option<Ending>, Failure> {
        let (run, settings) = (&self.args.run, &self.settings);
        if request.once == planner::Once::No || run.dry_run || !run.confirm.yes && Terminal::open().is_some() {
            return Ok(None);
        }
        let Some(id) = engine::earlier_attempt(request, connector, settings).await else { return Ok(None) };
        connector.close_kept_sessions().await;
        engine::take_over(
            engine::Way::Forward,
            // A bare code that stands in a pipeline for ever is no answer to what has stopped this run.
            engine::Takeover { answers: self.consent.clone().without_bare_codes(), ..engine::Takeover::of(&id) },
            connector,
            settings,
            view,
            &mut Signals::listen()?,
        )
        .await
    }

    /// Asks the questions of a refusal at the terminal. Fails unless they get a yes, which the next plan then has.
    pub(super) async fn ask(&mut self, failure: Failure, connector: &Connector) -> Result<(), Failure> {
        // Somebody else's drain would wait for our sessions while the person thinks.
        connector.close_kept_sessions().await;
        questions::answer(failure, &mut self.consent, self.settings.file.as_deref())?;
        if let Source::Migration(request) = &mut self.source {
            request.consent.clone_from(&self.consent);
        }
        Ok(())
    }

    /// Plans the migration, or checks a saved plan against today's. A plan without statements is only recorded.
    pub(super) async fn plan(&mut self, connector: &Connector) -> Result<Planned, EarlyEnd> {
        let planned = match &self.source {
            Source::Saved(saved) if saved.plan.statements.is_empty() => {
                return Err(EarlyEnd::idle(self.only_record(&saved.plan, connector).await?));
            }
            Source::Saved(saved) => {
                let today = planner::recheck(connector, &self.settings, &saved.plan, &self.consent).await?;
                refuse_another_plan(saved, &today.plan)?;
                today
            }
            Source::Migration(request) => planner::plan(connector, &self.settings, request).await?,
        };
        if planned.plan.statements.is_empty() {
            let idle = EarlyEnd::idle(self.only_record(&planned.plan, connector).await?);
            return Err(self.resumed.take().map_or(idle, |ending| EarlyEnd::Done(Box::new(Ended::Ran(ending)))));
        }
        if self.overtakes {
            engine::refuse_early(&planned.plan, connector, &self.settings).await?;
        }
        Ok(planned)
    }

    /// For a plan whose files are a baseline, or hold only comments. Returns what to say.
    async fn only_record(&self, plan: &Plan, connector: &Connector) -> Result<&'static str, Failure> {
        if plan.files.all.is_empty() {
            // A deploy with nothing to do must not fail for that. The next run moves the records too.
            if !self.args.run.dry_run
                && let Err(failure) = engine::record_files(&plan.files, connector, &self.settings).await
            {
                tracing::warn!("The records of applied files are still only in the journal. {}", failure.message);
            }
            return Ok(report::files::NOTHING_PENDING);
        }
        let (run, page) = (&self.args.run, report::plan::human(plan, &[], self.global.detail(), screen::of_stdout()));
        if run.dry_run {
            if run.format() == RunFormat::Human {
                output::print_folded(&page)?;
            }
            return Ok(DRY_RUN_MESSAGE);
        }
        run.confirm.ask_non_destructive(&page, &connector.cluster_name().await, "Record this")?;
        engine::close_corrected(&plan.files, connector, &self.settings).await?;
        engine::record_files(&plan.files, connector, &self.settings).await?;
        Ok(match plan.files.all.iter().all(|file| file.state == FileState::Undone) {
            true => "The baseline is taken back. No statement was run.",
            false => "The files are recorded as applied. No statement was to be run.",
        })
    }

    /// Whether the run has refused a table that grew while it waited. The migration is then planned anew, once.
    pub(super) fn plans_anew_after(&mut self, ending: &Ending) -> bool {
        if !ending.outgrown || self.is_planned_anew || matches!(self.source, Source::Saved(_)) {
            return false;
        }
        output::note("A table has grown while the run waited, and nothing was changed. The migration is planned anew.");
        // The run has got past a window that is closed now, so somebody has told it to ignore the window.
        if !pacer::is_window_open(&self.pacing) {
            self.pacing.window = None;
        }
        self.is_planned_anew = true;
        true
    }
}
