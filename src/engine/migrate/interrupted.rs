//! Ends the run that an earlier `migrate` has left half-way, so that the command can begin.

use serde::Deserialize;

use super::Migration;
use crate::cluster::journal::RunRow;
use crate::endpoint::Seen;
use crate::engine::runtime::reporter::{Listener, report_without_run};
use crate::engine::runtime::still_applied::replaced_tables;
use crate::engine::{Signals, Way, take_over};
use crate::event::Event;
use crate::failure::Failure;
use crate::plan::{Method, Plan};
use crate::run::{Ending, Outcome, WayOn};
use crate::server_error;

impl Migration<'_> {
    /// Finishes the run. After a restore, `--forget` aborts it instead.
    pub(super) async fn end_interrupted_run(
        &self,
        run: &RunRow,
        sink: &mut dyn Listener,
        signals: &mut Signals,
    ) -> Result<(), Failure> {
        let plan = Plan::deserialize(&run.plan).ok();
        let has_new_table = self.has_table_created_after(plan.as_ref(), &run.started).await;
        let (way, how) =
            if self.terms.forgets && has_new_table { (Way::Back, "aborted") } else { (Way::Forward, "finished") };
        let text = format!("An earlier start has left run {} half-way. It is {how} first.", run.id);
        report_without_run(Event::Hint { node: None, text }, sink);
        let terms =
            crate::engine::Takeover { answers: self.terms.consent.clone(), ..crate::engine::Takeover::of(&run.id) };
        let ended = take_over(way, terms, self.connector, self.settings, sink, signals).await?;
        let Some(ending) = ended.filter(|ending| ending.outcome != Outcome::Done) else { return Ok(()) };
        let failure = |text: String| Failure::new(ending.outcome.code(), text);
        if !ending.outcome.is_final() {
            let next =
                if way == Way::Forward && ending.way_on != WayOn::Abort { "schema resume" } else { "schema abort" };
            let open = failure(format!("Run {} could not be {how}: {}", run.id, ending.text));
            return Err(if ending.way_on == WayOn::Choose { open } else { open.next(next) });
        }
        if self.terms.forgets {
            return Ok(());
        }
        let closed = failure(format!("Run {} could not be finished, and is closed now: {}", run.id, ending.text));
        // A roll makes the table anew by itself.
        let is_restored =
            misses_a_table(&ending) || has_new_table && plan.is_some_and(|it| it.main_method() != Method::Rsu);
        let why = is_restored.then_some("The table that it worked on is gone or was made anew, as by a restore.");
        Err(self.with_next_start(why.into_iter().fold(closed, Failure::hint), is_restored))
    }

    async fn has_table_created_after(&self, plan: Option<&Plan>, time: &str) -> bool {
        let table = plan.and_then(|plan| plan.statements.last()?.table());
        !replaced_tables(self.connector, &table.map(|table| (table, time)).into_iter().collect()).await.is_empty()
    }

    /// Names both ways to start again. The likelier one is the next command.
    fn with_next_start(&self, failure: Failure, is_restored: bool) -> Failure {
        let again = |options| self.terms.again(&Seen::default(), options);
        let Some((plain, forgetting)) = again("").zip(again(" --forget")) else { return failure.next("schema status") };
        if is_restored {
            let hint =
                "`--forget` lets every statement of the tool run again. Leave it out if you have restored nothing.";
            failure.hint(hint).next(forgetting)
        } else {
            failure.hint(format!("If you have restored the database since, run: {forgetting}")).next(plain)
        }
    }
}

fn misses_a_table(ending: &Ending) -> bool {
    let codes = [server_error::NO_SUCH_TABLE, server_error::BAD_DB_ERROR];
    ending.error.as_ref().is_some_and(|(code, _)| codes.contains(code))
}
