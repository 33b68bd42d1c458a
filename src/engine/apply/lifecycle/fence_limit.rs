//! Stops a run whose fence stands much longer than planned, because clients cannot write meanwhile. It also tells other commands
//! which fences are up.

use std::time::Duration;

use tokio::time::{Instant, sleep_until, timeout};

use crate::cluster::{ClusterError, Connector, Session};
use crate::consent::{Question, Risk, Subject, advice};
use crate::engine::apply::context::Context;
use crate::engine::apply::context::fence_clock::{FenceClock, Reading};
use crate::engine::runtime::journal_writer::FenceNotice;
use crate::engine::runtime::reporter::Reporter;
use crate::plan::{Method, Plan};
use crate::run::{Action, Fenced};
use crate::text::{first_few, seconds};

const LOOK_INTERVAL: Duration = Duration::from_secs(1);
/// For how long a run waits behind a fence: for a row that a client has locked, or for a node.
const LONGEST_WAIT: Duration = Duration::from_secs(8);
/// The age, as a multiple of the planned time and further seconds, at which a fence comes down if the run is not getting on.
const LIMIT_WITHOUT_PROGRESS: (f64, f64) = (5.0, 15.0);
/// The same for a run that does get on. A stop leaves its rows half done, so it gets much more.
const LIMIT: (f64, f64) = (10.0, 120.0);

pub(super) struct FenceLimit<'a> {
    clock: FenceClock,
    plan: &'a Plan,
    connector: Connector,
    reporter: Reporter<'a>,
    notice: FenceNotice,
    /// Its answer lets a fence stand for as long as the statements take. `None` if that is given.
    overrun: Option<Question>,
    /// What other commands have been told.
    shown: Vec<Fenced>,
    next_look: Instant,
    pass: usize,
    /// Why the run waits for its nodes, if it does.
    waits: Option<String>,
    /// It has stopped the run.
    pub(super) is_reached: bool,
}

impl<'a> FenceLimit<'a> {
    pub(super) fn of(cx: &Context<'a>) -> Self {
        Self {
            clock: cx.watcher.fence.clock.clone(),
            plan: cx.plan,
            connector: cx.run.connector.clone(),
            reporter: cx.run.reporter.clone(),
            notice: cx.run.writer.fence_notice(),
            overrun: cx
                .consent()
                .require(Question::new(Risk::WritesRejected, &Subject::named(&[cx.run.id()]), ""))
                .err(),
            shown: Vec::new(),
            next_look: Instant::now() + LOOK_INTERVAL,
            pass: 0,
            waits: None,
            is_reached: false,
        }
    }

    /// Notes the action that begins, in this pass.
    pub(super) fn follow(&mut self, action: &Action, pass: usize) {
        self.pass = pass;
        // In a roll or a copy, waits for a node are a part of the planned time.
        let is_one_step = self.plan.passes.get(pass).is_some_and(|it| matches!(it.method, Method::Rows | Method::Toi));
        match action {
            Action::Pause { why, .. } if is_one_step => self.waits = Some(why.clone()),
            Action::Survey | Action::Pause { .. } => {}
            _ => self.waits = None,
        }
        if action.changes() {
            self.clock.note_progress();
        }
    }

    /// Returns once, with the cause for which the run must stop.
    #[expect(clippy::disallowed_methods, reason = "It only ticks beside an action, and is dropped when that ends.")]
    pub(super) async fn until_reached(&mut self) -> String {
        loop {
            sleep_until(self.next_look).await;
            // A process that was frozen has not held its fences meanwhile.
            if self.next_look.elapsed() > LONGEST_WAIT {
                self.clock.note_progress();
            }
            self.next_look = Instant::now() + LOOK_INTERVAL;
            let reading = self.clock.read();
            self.show(reading.as_ref().map(|it| it.fences.clone()).unwrap_or_default());
            let Some(reading) = reading.filter(|_| !self.is_reached) else { continue };
            if let Some(why) = self.objection(&reading).await {
                self.is_reached = true;
                let tables = first_few(&Vec::from_iter(reading.fences.into_iter().map(|fence| fence.table)));
                let age = seconds(reading.age.as_secs_f64());
                return format!(
                    "The fence on {tables} was taken down after {age}, so that clients can write again. {why}"
                );
            }
        }
    }

    fn show(&mut self, fences: Vec<Fenced>) {
        if fences != self.shown && self.notice.post(fences.clone()) {
            self.shown = fences;
        }
    }

    async fn objection(&mut self, reading: &Reading) -> Option<String> {
        let is_stuck = reading.since_progress > LONGEST_WAIT;
        let cause = match &self.waits {
            Some(why) => Some(why.clone()),
            None if reading.since_progress > 2 * LOOK_INTERVAL => self.blocker(reading).await,
            None => None,
        };
        match cause {
            Some(cause) if is_stuck => return Some(cause),
            Some(cause) if self.waits.is_none() => self.reporter.report_waiting(&cause),
            _ => {}
        }
        let (factor, more) = if is_stuck { LIMIT_WITHOUT_PROGRESS } else { LIMIT };
        let age = reading.age.as_secs_f64();
        let (planned, overrun) = ((age > more).then(|| self.planned_seconds()).flatten()?, self.overrun.as_ref()?);
        (age > planned * factor + more).then(|| {
            let option = advice::option([overrun]);
            format!(
                "The plan had expected about {}. To let it stand to the end, resume with `{option}`.",
                seconds(planned)
            )
        })
    }

    /// The time of the plan's longest fence, or of the present pass, whose fence the plan may lack. `None` if one is unknown.
    fn planned_seconds(&self) -> Option<f64> {
        let of_pass: Option<f64> = self.plan.statements_of(self.pass).iter().map(|it| it.estimate.total_seconds).sum();
        self.plan.fenced_seconds().into_values().try_fold(of_pass?, |longest, one| Some(longest.max(one?)))
    }

    /// A sentence on the session for whose row the migration's session waits.
    async fn blocker(&self, reading: &Reading) -> Option<String> {
        let (name, thread) = reading.session.as_ref()?;
        let look = self.connector.observe(self.connector.node(name).ok()?, async |it| row_holder(it, *thread).await);
        let holder = timeout(LOOK_INTERVAL, look).await.ok()?.ok()??;
        Some(format!("On node {name}, {holder} keeps a row locked that the run needs."))
    }
}

impl Drop for FenceLimit<'_> {
    /// Under `migrate` the lease outlives the run.
    fn drop(&mut self) {
        self.show(Vec::new());
    }
}

async fn row_holder(observer: &mut Session, waiting: u32) -> Result<Option<String>, ClusterError> {
    const HOLDER: &str = "SELECT CONCAT('session ', holder.trx_mysql_thread_id, IFNULL(CONCAT(' of ', user, '@', host), '')) \
        FROM information_schema.innodb_lock_waits \
        JOIN information_schema.innodb_trx waiter ON waiter.trx_id = requesting_trx_id \
        JOIN information_schema.innodb_trx holder ON holder.trx_id = blocking_trx_id \
        LEFT JOIN information_schema.processlist ON id = holder.trx_mysql_thread_id \
        WHERE waiter.trx_mysql_thread_id = ? AND holder.trx_mysql_thread_id <> waiter.trx_mysql_thread_id LIMIT 1";
    observer.query_with(HOLDER, (waiting,)).await?.scalar()
}
