//! Lists the statements of a past `migrate` command in their order, for `schema history`.

use super::record::Entry;
use crate::cluster::ClusterError;
use crate::cluster::journal::{Journal, RunRow};
use crate::plan::Plan;
use crate::run::RunState;

/// A statement of the tool, as the journal has it.
pub(crate) enum Journalled {
    Run(Box<RunRow>),
    /// It was sent on the fast path, which has no runs.
    Sent(Box<Plan>),
}

pub(crate) async fn statements_of(journal: &mut Journal, command: &str) -> Result<Vec<Journalled>, ClusterError> {
    let entries = journal.entries(command).await?.into_iter();
    let mut entries = entries.filter_map(|(_, body)| Entry::read(body, &[])).peekable();
    let mut runs = journal.inner_runs(command).await?.into_iter();
    let (mut all, mut completed) = (Vec::new(), 0);
    while let Some(entry) = entries.next() {
        let Some(plan) = entry.sends.filter(|_| entries.peek().is_none_or(|next| !next.not_sent)) else { continue };
        while completed < entry.done
            && let Some(run) = runs.next()
        {
            completed += usize::from(run.state == RunState::Done);
            all.push(Journalled::Run(Box::new(run)));
        }
        completed += 1;
        all.push(Journalled::Sent(Box::new(plan)));
    }
    all.extend(runs.map(|run| Journalled::Run(Box::new(run))));
    Ok(all)
}
