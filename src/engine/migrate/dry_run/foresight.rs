//! Plans each statement as the real run will when it gets there.
//!
//! A statement that concerns nothing which the tool has changed is planned on the cluster. For any other, the throwaway server
//! stands in for the tables.

use super::forecast::Step;
use super::tables::Tables;
use crate::cluster::Connector;
use crate::config::Settings;
use crate::consent::WrittenAnswer;
use crate::ddl::Lost;
use crate::ddl::ast::Kind;
use crate::endpoint::Change;
use crate::engine::migrate::empty_tables::strike_losses_of_empty_tables;
use crate::engine::migrate::question::{Inquiry, Repetitions, StatementName, Terms};
use crate::engine::migrate::shortcut::plan_of_shortcut;
use crate::engine::migrate::sources::Care;
use crate::engine::migrate::statement_plan::{plan_alone, request_for, warnings_of};
use crate::engine::migrate::tool_session::ToolSession;
use crate::engine::planner::{self, Carried, Planned, Request, StandIn};
use crate::failure::Failure;
use crate::plan::{LateWatch, Method, NewNames, NewTables, Plan, PlannedStatement, TINY_ROWS};
use crate::sql::{Dialect, TableName};

/// The warnings after which statements of the running application fail.
const BREAKING_WARNINGS: [&str; 3] = ["lint:not-null-without-default", "lint:rename-column", "lint:rename-table"];

pub(super) struct Foresight<'a> {
    pub(super) connector: &'a Connector,
    pub(super) settings: &'a Settings,
    /// The user's terms, and a yes to each question so far: what comes after a no is of no interest.
    pub(super) terms: Terms,
    pub(super) repetitions: Repetitions,
    pub(super) tables: Tables,
    /// Why the cluster is not ready for one of the statements.
    pub(super) not_ready: Option<Failure>,
    pub(super) throwaway: Connector,
    /// What the tool had made before its last row change.
    pub(super) made: Option<NewNames>,
    /// The answers that it has sent before that row change.
    pub(super) answers: Vec<WrittenAnswer>,
    carried: Option<Carried>,
    /// What the fast path knows.
    new_tables: Option<NewTables>,
}

impl<'a> Foresight<'a> {
    pub(super) fn new(connector: &'a Connector, settings: &'a Settings, terms: Terms, throwaway: Connector) -> Self {
        let tables = Tables::default();
        Self {
            connector,
            settings,
            terms,
            repetitions: Repetitions::default(),
            tables,
            not_ready: None,
            throwaway,
            made: None,
            answers: Vec::new(),
            carried: None,
            new_tables: None,
        }
    }

    /// Plans a statement. For a row change, `changed_rows` is its size on the real tables.
    pub(super) async fn plan(
        &mut self,
        session: &ToolSession,
        (name, dialect): (&StatementName<'_>, Dialect),
        changed_rows: Option<u64>,
        watches: &[LateWatch],
    ) -> Result<Planned, Failure> {
        let sql = name.sql;
        let stand_in = self.tables.concerns_changes(sql, dialect, session.default_database()).then(|| StandIn {
            connector: self.throwaway.clone(),
            sizes: self.tables.sizes(),
            unchanged: self.tables.unchanged(),
            changed_rows,
        });
        let made = self.made.clone().filter(|_| crate::ddl::parse(sql, dialect).kind == Kind::Dml);
        let request =
            Request { stand_in, made, late_watches: watches.to_vec(), ..request_for(session, sql, name.answers) };
        plan_alone(self.connector, self.settings, &self.terms, &mut self.carried, name, request).await
    }

    /// The step and the plan of a schema change that the throwaway server has yet to run.
    pub(super) async fn schema_change(
        &mut self,
        change: &Change,
        session: &ToolSession,
        care: &Care,
    ) -> Result<(Step, Plan), Failure> {
        let mut step = Step { notes: care.notes.clone(), ..Step::of(&change.sql) };
        let plan = match self.plan_of_shortcut(change, session).filter(|_| care.needs_nothing()) {
            Some(plan) => plan,
            None => self.plan_with_answers(session, change, care, &mut step).await?,
        };
        let statements = Vec::from_iter(plan.statements.iter().filter(|statement| !statement.idle));
        step.methods.extend(statements.iter().map(|statement| statement.method()));
        step.methods.dedup();
        step.seconds = statements.iter().map(|statement| statement.estimate.total_seconds).sum();
        step.stall_seconds =
            statements.iter().try_fold(0.0, |longest, statement| Some(statement.estimate.stall_seconds?.max(longest)));
        step.breaks_application = statements.iter().any(|statement| self.breaks_application(statement));
        for check in statements.iter().flat_map(|statement| &statement.late_checks) {
            step.notes.push(format!("Checked in the real run: whether there are {}.", check.what));
        }
        step.notes.dedup();
        Ok((step, plan))
    }

    fn plan_of_shortcut(&self, change: &Change, session: &ToolSession) -> Option<Plan> {
        let plan = plan_of_shortcut(self.new_tables.as_ref()?, change, session, &self.terms, self.settings)?;
        let table = plan.statements.last()?.table()?;
        self.tables.get(&table).is_none_or(|table| table.rows() <= TINY_ROWS).then_some(plan)
    }

    /// Plans until no question is left, and gives `step` the questions, the warnings, or the refusal.
    async fn plan_with_answers(
        &mut self,
        session: &ToolSession,
        change: &Change,
        care: &Care,
        step: &mut Step,
    ) -> Result<Plan, Failure> {
        let name = self.repetitions.name_of(change, session.default_database());
        loop {
            let Planned { plan, findings, profile, .. } =
                self.plan(session, (&name, change.dialect), None, &care.watches).await?;
            let plan = plan.into_shown();
            let mut shown = plan.clone();
            // A sample may have lost all its rows while the real table keeps some.
            let is_filled =
                |name: &TableName| self.tables.get(name).is_some_and(|it| it.is_sample() || it.may_lack_values);
            strike_losses_of_empty_tables(&self.throwaway, &mut shown, is_filled).await;
            match Inquiry::of_plan(&name, &shown, &care.risks, &self.terms, self.settings) {
                Some(inquiry) if inquiry.questions.is_empty() => {
                    step.warnings = warnings_of(&plan, &findings);
                    self.not_ready = self.not_ready.take().or_else(|| planner::failure(&findings));
                    self.new_tables.get_or_insert_with(|| NewTables::new(profile, plan.server_version.clone()));
                }
                Some(inquiry) if !self.terms.has_answered(&inquiry) => {
                    self.terms.accept(&inquiry);
                    step.ask(inquiry);
                    continue;
                }
                _ => {
                    let reasons = Vec::from_iter(plan.refused().map(PlannedStatement::why));
                    (step.refusal, step.question) = (Some(reasons.join(" ")), None);
                }
            }
            return Ok(plan);
        }
    }

    /// Whether a statement renames or removes something of a table that the cluster has today, or demands a new value there.
    fn breaks_application(&self, statement: &PlannedStatement) -> bool {
        let mut losses = statement.destroys.iter().map(|destroyed| &destroyed.loss.lost);
        let breaks = statement.reasons.iter().any(|reason| BREAKING_WARNINGS.contains(&reason.code.as_str()))
            || losses.any(|lost| matches!(lost, Lost::Table { .. } | Lost::Column { .. }))
            || !statement.keeps.is_empty();
        let is_in_use = self.tables.among(&statement.effect.tables).any(|table| table.origin.is_some());
        statement.method() != Method::Rows && breaks && is_in_use
    }

    /// Follows a schema change that has written `rows_in_sample` on the throwaway server.
    pub(super) fn follow(&mut self, change: &Change, session: &ToolSession, plan: &Plan, rows_in_sample: u64) {
        let tree = crate::ddl::parse(&change.sql, change.dialect);
        self.tables.follow_schema_change(&tree, plan, session.default_database(), rows_in_sample);
        if let Some(new_tables) = &mut self.new_tables {
            new_tables.follow(&change.sql, change.dialect, session.database.as_deref());
        }
    }
}
