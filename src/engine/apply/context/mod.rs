//! The state of a running schema change: the plan, the sessions with the nodes, and the run.

mod aborts;
pub(crate) mod copy_state;
pub(crate) mod current_pass;
pub(crate) mod fence;
pub(crate) mod fence_clock;
pub(crate) mod fingerprints;
pub(crate) mod migration_session;
pub(crate) mod saved_values;
pub(crate) mod timings;
pub(crate) mod tool_request;
pub(crate) mod warning;

use std::time::Duration;

use super::nodes::Nodes;
use super::safeguard::gtid::Reserved;
use super::safeguard::mode::Mode;
use crate::cluster::{ClusterError, View};
use crate::consent::{Consent, Subject};
use crate::engine::runtime::active_run::ActiveRun;
use crate::engine::runtime::pacer::Pacer;
use crate::engine::runtime::signals::Halt;
use crate::event::Event;
use crate::plan::Plan;
use crate::run::{Answer, Fault, FaultKind, Measured};
use aborts::AbortCounter;
use copy_state::CopyState;
use current_pass::CurrentPass;
use fence::Watcher;
use migration_session::{MigrationSession, SessionKeeper};
use timings::Timings;
use tool_request::ToolRequest;

/// The interval for polling a node while the run waits for it.
pub(crate) const POLL: Duration = Duration::from_millis(10);

/// The state that all drivers of a run share. State that belongs to one method stays in that method's driver.
pub(crate) struct Context<'a> {
    pub(crate) run: ActiveRun<'a>,
    pub(crate) plan: &'a Plan,
    /// The answers of the `resume` that drives the run.
    pub(crate) answers_to_stop: Consent,
    pub(crate) pass: CurrentPass<'a>,
    pub(crate) nodes: Nodes,
    /// [`Plan::runs_node_by_node`], which is asked at every step.
    pub(crate) runs_node_by_node: bool,
    /// The members at the last survey.
    pub(crate) view: Option<View>,
    pub(crate) session: SessionKeeper,
    pub(crate) watcher: Watcher,
    pub(crate) request: ToolRequest,
    pub(crate) pacer: Pacer,
    pub(crate) halt: Halt,
    /// The GTIDs reserved for statements that run node by node. They are saved in the journal.
    pub(crate) gtids: Option<Reserved>,
    pub(crate) timings: Timings,
    pub(crate) aborts: AbortCounter,
    /// A statement was held back because its table has grown too large for TOI.
    pub(crate) outgrown: bool,
    pub(crate) copy: CopyState,
}

impl<'a> Context<'a> {
    /// All answers: those of the plan, of the policy and of `resume`.
    pub(crate) fn consent(&self) -> Consent {
        self.plan.consent().and(&self.answers_to_stop)
    }

    /// Tells the safeguards about the next action, and which of them the user has waived.
    pub(crate) fn set_mode(&mut self, mut mode: Mode) {
        let consent = self.consent();
        mode.waived = Mode::WAIVABLE.into_iter().filter(|risk| consent.allows(*risk, &Subject::CLUSTER)).collect();
        self.nodes.mode = mode;
    }

    pub(crate) fn new(run: ActiveRun<'a>, plan: &'a Plan, mut nodes: Nodes) -> Self {
        nodes.sender.wait_as_planned(&plan.policy);
        nodes.spares_absent = !plan.away.is_empty();
        nodes.heartbeat = Some(run.writer.heartbeat());
        Self {
            run,
            plan,
            answers_to_stop: Consent::NONE,
            pass: CurrentPass { plan, number: 0 },
            nodes,
            runs_node_by_node: plan.runs_node_by_node(),
            view: None,
            session: SessionKeeper::default(),
            watcher: Watcher::default(),
            request: ToolRequest::default(),
            pacer: Pacer::default(),
            halt: Halt::default(),
            gtids: None,
            timings: Timings::default(),
            aborts: AbortCounter::default(),
            outgrown: false,
            copy: CopyState::default(),
        }
    }

    /// Reports an event. If the event says that a statement finished, its duration is also kept for later estimates.
    pub(crate) fn report(&mut self, event: Event) {
        match &event {
            Event::DdlFinished { node, statement, seconds, error: None, .. } => {
                self.timings.last_ddl = Duration::from_secs_f64(*seconds);
                self.timings.measured.push(Measured {
                    statement: *statement,
                    node: Some(node.clone()),
                    seconds: *seconds,
                });
            }
            Event::ToiFinished { statement, seconds, error: None } => {
                self.timings.measured.push(Measured { statement: *statement, node: None, seconds: *seconds });
            }
            // The expected number is an estimate, so only a complete copy says 100.
            Event::RowsProgress { rows, pace: Some(pace), .. } => {
                self.copy.percent = Some((rows * 100 / pace.rows_expected.max(1)).min(99));
            }
            Event::Verified { .. } => self.copy.percent = None,
            _ => {}
        }
        self.run.reporter.report(event);
    }

    /// Notes the session whose statement must be killed if a signal drops the action.
    pub(crate) fn note_working(&mut self, open: Option<&MigrationSession>) {
        let place = |open: &MigrationSession| {
            Some((self.nodes.all.iter().position(|it| it.name == open.session.node())?, open.session.thread_id()))
        };
        self.session.working = open.and_then(place);
    }

    pub(crate) fn hint(&self, text: impl Into<String>) {
        self.run.reporter.hint(text);
    }

    pub(crate) async fn close_sessions(&mut self) {
        self.run.stop_sampling().await;
        self.nodes.close_observers().await;
    }
}

pub(crate) fn failed(text: impl Into<String>) -> Fault {
    Fault::new(FaultKind::Failed, text)
}

impl From<ClusterError> for Fault {
    fn from(error: ClusterError) -> Self {
        failed_by(&error, error.to_string())
    }
}

/// A fault with the given message that keeps the number of the server's error.
pub(crate) fn failed_by(error: &ClusterError, text: impl Into<String>) -> Fault {
    if let ClusterError::Unanswered(question) = error {
        return Fault { kind: FaultKind::Failed, text: text.into(), ..Fault::asking((**question).clone()) };
    }
    Fault { error: error.number(), is_passing: error.is_transient(), ..failed(text) }
}

/// Turns the error of a repeatable action into an answer: `Unsure` if a survey must find out what happened, else `Failed`.
pub(crate) fn answer_for_error(error: ClusterError) -> Answer {
    match error.outcome_unknown() || error.is_not_ready() {
        true => Answer::Unsure(error.to_string()),
        false => Answer::Failed(error.into()),
    }
}
