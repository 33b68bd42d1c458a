//! A statement's row checks in the form in which the run would make them, just before the statement.

use std::sync::Arc;

use super::source::keeps_values;
use super::{LateCheck, Parent, data_checks};
use crate::ddl::ServerProfile;
use crate::ddl::ast::{Body, ObjectName, Operation, Statement};
use crate::ddl::model::{Applied, Column, Table};
use crate::ddl::rewrite::safe_conversions::is_text;
use crate::plan::Rows;
use crate::plan::facts::TableName;

/// A statement's row checks on the rows that it meets at run time, and its effect on the row checks of later statements.
#[derive(Clone, Debug, Default)]
pub struct RowsMet {
    /// The row checks, with the names that tables and columns have when the statement runs.
    pub(crate) questions: Vec<LateCheck>,
    /// The tables that the checks read: the statement's own, and the parents of its foreign keys.
    pub(crate) reads: Vec<TableName>,
    /// The statement changes stored values in a way that later row checks cannot predict from today's rows.
    pub(crate) converts: bool,
    /// The columns whose definition the statement changes, in lower case.
    pub(crate) redefined: Vec<String>,
    /// The table just before the statement, if the columns that it redefines still have today's names, types and values.
    pub(crate) today: Option<Arc<Table>>,
}

impl RowsMet {
    /// `rows` says where the rows of the statement's table are today.
    pub(crate) fn of(
        statement: &Statement,
        text: &str,
        database: Option<&str>,
        applied: &Applied,
        rows: &Rows,
        profile: &ServerProfile,
    ) -> Self {
        let strict = profile.known_strict() != Some(false);
        let named = |name: &ObjectName, home| Some(TableName::new(name.database_or(home)?, &name.name.value));
        let Some(own) = statement.objects.first().and_then(|name| named(name, database)) else {
            return Self::default();
        };
        let home = Some(own.database.as_str());
        let parent = |name: &ObjectName| Parent {
            rows: named(name, home).map_or(Rows::Unknown, |name| Rows::In(name, None)),
            table: None,
        };
        let before = applied.before.as_deref();
        let checks = data_checks(statement, text, applied, &Rows::In(own.clone(), applied.before.clone()), &parent);
        let asked =
            checks.into_iter().filter(|it| it.blind.is_none() && !it.finds_silent_data_loss(statement, before, strict));
        let others = statement.operations().into_iter().filter_map(|operation| match operation {
            Operation::AddForeignKey(key) => Some(&key.references.table),
            Operation::AddColumn { column, .. } => column.references.as_ref().map(|references| &references.table),
            Operation::Partition(part) => part.other_table(),
            _ => None,
        });
        let reads = others.filter_map(|name| named(name, home)).chain([own.clone()]).collect();
        let redefined: Vec<(&Column, &Column)> = match (&statement.body, before, applied.after.as_deref()) {
            (Body::AlterTable(_), Some(before), Some(after)) => {
                let pairs = before
                    .columns
                    .apart_from(&after.columns)
                    .filter_map(|old| Some((old, after.column_by_id(old.id)?)));
                pairs.filter(|(old, new)| old != new).collect()
            }
            _ => Vec::new(),
        };
        let converts = redefined.iter().any(|(old, new)| {
            let (from, to) = (&old.data_type, &new.data_type);
            !(keeps_values(from, to) || is_text(&from.base) && is_text(&to.base))
                || new.auto_increment && !old.auto_increment
        });
        let as_today = matches!(rows, Rows::In(name, Some(today)) if *name == own && redefined.iter().all(|(old, _)| {
            today.column_by_id(old.id).is_some_and(|it| it.name == old.name && it.data_type == old.data_type)
        }));
        Self {
            questions: asked.map(LateCheck::from).collect(),
            reads,
            converts,
            redefined: redefined.iter().map(|(old, _)| old.name.to_lowercase()).collect(),
            today: applied.before.clone().filter(|_| as_today),
        }
    }
}
