//! Applies the rule of [`crate::repetition`] to the statements of a file that earlier runs have completed.

use std::collections::{BTreeMap, BTreeSet};

use crate::cluster::ClusterError;
use crate::cluster::journal::Journal;
use crate::consent::{Consent, Subject};
use crate::ddl::ast::Kind;
use crate::engine::runtime::open_run::plan_of;
use crate::engine::runtime::past_runs::results;
use crate::engine::runtime::restores::restored_since;
use crate::engine::runtime::still_applied::{Definitions, trace_of};
use crate::migration::{Direction, Text};
use crate::plan::PlannedStatement;
use crate::plan::facts::TableName;
use crate::plan::files::corrected::{Repeated, digest_of};
use crate::plan::files::ledger::same_name;
use crate::repetition::{Answer, Evidence, Listed, Trace, evidence};
use crate::report::run::one_line;
use crate::run::StatementState;
use crate::sql::{Dialect, may_hold_secret, without_secrets};

/// What the runs of a partly applied file have done.
#[derive(Default)]
pub(super) struct EarlierWork {
    /// The statements that have changed the cluster, by the digest of what the file has in their place.
    done: BTreeMap<String, Vec<PlannedStatement>>,
    /// The objects that are no longer as those have left them.
    changed: BTreeSet<TableName>,
    /// A sentence on a table that seems to be restored.
    pub(super) restored: Option<String>,
}

/// What an answer for all the statements of a file names, if `run` is the last that has applied some.
pub(super) fn list_of(run: &str) -> Subject<'static> {
    Subject::named(&[run, "statements"])
}

/// An applied statement as the file has it now.
struct Applied {
    offset: usize,
    shown: String,
    trace: Trace,
    /// An object of it that somebody has changed since.
    changed: Option<TableName>,
}

impl EarlierWork {
    pub(super) async fn read(
        journal: &mut Journal,
        runs: &[&str],
        (database, name): (&str, &str),
    ) -> Result<Self, ClusterError> {
        let (mut statements, mut dialect, mut restored) = (Vec::new(), None, None);
        for run in runs {
            let Some(run) = journal.run(run).await? else { continue };
            let Some(plan) = plan_of(&run) else { continue };
            let file = plan.files.all.iter().find(|it| it.database == database && same_name(&it.name, name));
            let is_of_file = |it: &&PlannedStatement| {
                file.is_some_and(|file| file.file.as_ref() == Some(&it.source.file))
                    && it.source.tenant.as_ref().is_none_or(|tenant| tenant == database)
            };
            let applied = results(journal, &run).await?.into_iter().filter(|it| it.state == StatementState::Applied);
            statements.extend(applied.filter_map(|it| plan.statement(it.index)).filter(is_of_file).cloned());
            (dialect, restored) = (Some(plan.dialect()), restored_since(journal, &run).await?);
        }
        let Some(dialect) = dialect else { return Ok(Self::default()) };
        let changed = Definitions::read(journal.connector(), &statements, dialect).await?.changed(None);
        let mut done = BTreeMap::<_, Vec<_>>::new();
        statements.into_iter().for_each(|statement| done.entry(digest_of(&statement)).or_default().push(statement));
        Ok(Self { done, changed, restored })
    }

    /// Which of the `applied` statements of a file run again. The error lists those that have no answer.
    pub(super) fn decide(
        &self,
        text: &Text,
        (run, database): (&str, &str),
        applied: &[(usize, String)],
        consent: &Consent,
        dialect: Dialect,
    ) -> Result<Repeated, Vec<Listed>> {
        let (statements, list) = (self.applied_in(text, database, applied, dialect), list_of(run));
        let (mut again, mut open) = (Repeated { is_complete: true, ..Repeated::default() }, Vec::new());
        let found = evidence(&Vec::from_iter(statements.iter().map(|it| &it.trace)));
        for (at, (statement, evidence)) in statements.iter().zip(found).enumerate() {
            let (note, obstacle) = match (&statement.changed, evidence) {
                (Some(object), _) => (format!(" ({object} was changed since)"), None),
                (None, Evidence::Shown) => continue,
                (None, Evidence::Unseen(obstacle)) => (String::new(), obstacle.filter(|_| self.changed.is_empty())),
            };
            let listed = Listed {
                id: list.on(&format!("{database} {at}")).id().into_owned(),
                lists: vec![list.id().into_owned()],
                shown: format!("{}{note}", statement.shown),
                obstacle,
            };
            match listed.answer(consent) {
                Some(Answer::RunAgain) => again.offsets.extend([statement.offset]),
                Some(Answer::PassOver) => again.is_complete = false,
                None => open.push(listed),
            }
        }
        again.is_complete &= !again.offsets.is_empty();
        if open.is_empty() { Ok(again) } else { Err(open) }
    }

    fn applied_in(&self, text: &Text, database: &str, applied: &[(usize, String)], dialect: Dialect) -> Vec<Applied> {
        let (digests, mut found) = (BTreeMap::from_iter(applied.iter().cloned()), Vec::new());
        let mut home = database.to_owned();
        let tenant = if text.databases.len() > 1 { format!(" in `{database}`") } else { String::new() };
        // What cannot be read is reported when the statements are analyzed.
        let _ = text.visit_statements(Direction::Up, dialect, |statement| {
            statement.database.iter().for_each(|used| home = used.to_string());
            let Some(digest) = digests.get(&statement.offset) else { return Ok(()) };
            let ran = self.done.get(digest).map_or(&[][..], Vec::as_slice);
            // A query has no result to lose. An EXECUTE that has changed nothing may get another text now.
            if ran.is_empty() && crate::ddl::parse(statement.text, statement.dialect).kind != Kind::Execute {
                return Ok(());
            }
            let traces = Vec::from_iter(ran.iter().map(|it| trace_of(it, statement.dialect)));
            // The journal has the same digest for all texts that may hold a secret.
            let trace = match may_hold_secret(statement.text) {
                true => Trace::of_rows([]),
                false => Trace::of(statement.text, statement.dialect, &home),
            };
            found.push(Applied {
                offset: statement.offset,
                shown: format!(
                    "line {}{tenant}: {}",
                    statement.position.line,
                    one_line(&without_secrets(statement.text))
                ),
                changed: traces.iter().flat_map(Trace::objects).find(|it| self.changed.contains(it)).cloned(),
                trace,
            });
            Ok(())
        });
        found
    }
}
