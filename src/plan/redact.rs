//! Takes secrets out of a plan, for people and for the journal.

use std::borrow::Cow;

use super::{Execution, Plan, PlannedStatement, StatementSource, Watch};
use crate::ddl::ast::ClauseSummary;
use crate::sql::secrets::{self, Secrets};
use crate::sql::{has_literal, is_withheld, may_hold_secret, without_secrets};

pub(in crate::plan) const NO_INVERSE_KEPT: &str = "It may hold a secret, so the journal keeps no inverse of it.";

/// The error of a run in which a condition comes out differently than planned. SIGNAL allows 128 characters on old servers.
pub(crate) const RESULT_DIFFERS_MESSAGE: &str =
    "A condition has another answer now than in the plan. Run `schema abort`, and apply the rest anew";

impl Plan {
    /// The plan as it may be shown: what may be a secret is left out of the statements' texts. It cannot be run.
    #[must_use]
    pub fn shown(&self) -> Self {
        self.clone().into_shown()
    }

    /// Like [`Self::shown`], but consumes the plan instead of cloning it.
    pub(crate) fn into_shown(self) -> Self {
        let mut plan = self;
        for statement in plan.statements.iter_mut().filter(|statement| contains_secret(statement, may_hold_secret)) {
            hide_in_reasons(statement);
            hide(&mut statement.source.sql);
            hide(&mut statement.execute);
            statement.effect.operations.iter_mut().for_each(ClauseSummary::hide_details);
            if let Some(way) = &mut statement.rollback {
                way.sql.iter_mut().for_each(hide);
            }
            statement.destroys.iter_mut().filter_map(|destroyed| destroyed.loss.keep.as_mut()).for_each(hide);
            // The split repeats the statement's clauses, secrets included.
            statement.split = None;
        }
        for statement in &mut plan.statements {
            let steps = statement.source.steps.iter_mut().map(|step| &mut step.sql);
            steps
                .chain(&mut statement.source.session)
                .chain(&mut statement.source.written)
                .chain(statement.source.answers.iter_mut().map(|answer| &mut answer.reason))
                .chain(replayed_updates_mut(&mut statement.watches))
                .chain(shadow_alters_mut(&mut statement.execution))
                .for_each(hide);
        }
        plan.hide_basis();
        plan
    }

    /// The plan as it may be kept in the journal: without the text of statements that may hold a secret. A run that
    /// stops before such a statement reads it again from the file that it came from.
    #[must_use]
    pub fn for_journal(&self) -> Self {
        let mut plan = self.clone();
        for statement in plan.statements.iter_mut().filter(|statement| must_withhold(statement)) {
            hide_in_reasons(statement);
            statement.source.sql =
                format!("-- {}: the text is not kept, because it may hold a secret", statement.effect.kind);
            statement.execute.clear();
            statement.effect.operations.clear();
            statement.split = None;
            for destroyed in &mut statement.destroys {
                destroyed.loss.keep = None;
            }
            if let Some(way) = &mut statement.rollback
                && way.sql.take().is_some()
            {
                NO_INVERSE_KEPT.clone_into(&mut way.text);
            }
        }
        for statement in &mut plan.statements {
            statement.source.written.take_if(|written| is_withheld(written));
            statement.source.session.retain(|sql| !is_withheld(sql));
            statement.source.answers.iter_mut().for_each(|answer| hide(&mut answer.reason));
            // Blank these texts instead of removing them, so that a resumed run stops where it needs one.
            let texts = statement
                .source
                .steps
                .iter_mut()
                .map(|step| &mut step.sql)
                .chain(replayed_updates_mut(&mut statement.watches));
            let texts = texts.chain(shadow_alters_mut(&mut statement.execution));
            texts.filter(|sql| is_withheld(sql)).for_each(String::clear);
        }
        plan.hide_basis();
        plan
    }

    /// Collects the secrets of a plan that was stored, or whose statements came out of calls and prepared texts.
    pub(crate) fn collect_secrets(&self) {
        // Backwards, because only a later statement shows that a variable holds a secret.
        for StatementSource { sql, written, session, steps, .. } in self.statements.iter().rev().map(|it| &it.source) {
            let texts = session.iter().chain(steps.iter().map(|step| &step.sql)).chain(written).chain([sql]);
            // The run's own check hashes each prepared text, which does not make that a secret.
            texts.rev().filter(|sql| !sql.contains(RESULT_DIFFERS_MESSAGE)).for_each(|sql| secrets::collect(sql));
        }
        let tables = self.statements.iter().flat_map(|it| it.effect.names.iter().chain(&it.effect.tables));
        let names = tables.flat_map(|name| [&name.database, &name.table]).chain(&self.nodes);
        secrets::unmask_object_names(names.map(String::as_str));
    }

    fn hide_basis(&mut self) {
        self.basis.iter_mut().flat_map(|basis| basis.parts.values_mut()).for_each(hide);
    }
}

/// The statements that give shadow tables their definitions.
fn shadow_alters_mut(execution: &mut Execution) -> impl Iterator<Item = &mut String> {
    let tables =
        if let Execution::ShadowTable { shadow_tables } = execution { &mut shadow_tables[..] } else { &mut [] };
    tables.iter_mut().flat_map(|table| &mut table.alters)
}

pub(in crate::plan) fn must_withhold(statement: &PlannedStatement) -> bool {
    // The inverse of `CONNECTION = ''` has the old password.
    let mut inverse = statement.rollback.iter().filter_map(|way| way.sql.as_deref());
    contains_secret(statement, is_withheld) || contains_secret(statement, may_hold_secret) && inverse.any(has_literal)
}

fn contains_secret(statement: &PlannedStatement, secret: fn(&str) -> bool) -> bool {
    // The suggested MODIFY that keeps a column may hold text from another statement.
    let mut keeps = statement.destroys.iter().filter_map(|destroyed| destroyed.loss.keep.as_deref());
    secret(&statement.source.sql) || secret(&statement.execute) || keeps.any(secret)
}

/// The UPDATEs that these watches replay.
fn replayed_updates_mut(watches: &mut [Watch]) -> impl Iterator<Item = &mut String> {
    let replays = watches.iter_mut().filter_map(|watch| watch.replay.as_mut());
    replays.flat_map(|replay| &mut replay.updates).map(|update| &mut update.sql)
}

/// A reason may quote a piece of the statement that lacks the word by which a secret is known.
fn hide_in_reasons(statement: &mut PlannedStatement) {
    let own = Secrets::of(&statement.source.sql);
    let reasons = statement.alternatives.iter_mut().chain(&mut statement.reasons).map(|reason| &mut reason.text);
    for text in reasons.chain(statement.questions.iter_mut().map(|question| &mut question.cause)) {
        *text = own.masked_message(text);
        hide(text);
    }
}

fn hide(text: &mut String) {
    if let Cow::Owned(hidden) = without_secrets(text) {
        *text = hidden;
    }
}

#[cfg(test)]
mod tests {
    use crate::ddl::ServerProfile;
    use crate::ddl::model::Catalog;
    use crate::plan::analyze::texts::analyzed;
    use crate::plan::{Policy, Situation, build};

    #[test]
    fn the_parts_of_a_proposed_split_bring_no_secret_into_the_journal() {
        let profile = ServerProfile::of("10.11.19".parse().unwrap());
        let mut catalog = Catalog::from_dump("USE d; CREATE TABLE t (id INT PRIMARY KEY)", profile.settings.clone());
        let sql = "ALTER TABLE t ADD n INT, ADD KEY (n), CONNECTION = 'mysql://app:hunter2@host/d/t'";
        let analyses = analyzed(sql, "d", &mut catalog, &profile);
        let plan = build(analyses, &Situation::new("10.11.19", &Policy::default(), "galera_schema"));
        assert!(plan.statements[0].split.is_some());
        assert!(!serde_json::to_string(&plan.for_journal()).unwrap().contains("hunter2"));
    }
}
