//! What only the live tables show against running a row change in chunks. The plan asks, and the run asks again.

use std::sync::Arc;
use std::time::Duration;

use super::cascades::changed_by;
use crate::cluster::{ClusterError, Session, ignore_server_error};
use crate::ddl::model::{Table, same_name};
use crate::dml::{Chunks, Head, Verb, depends_on_set_columns, unique_handovers, updated_columns};
use crate::engine::scratch::session::only_reads;
use crate::engine::shadow_table::surroundings::definition;
use crate::plan::{Link, StatementEffect};
use crate::sql::{Dialect, TableName, tokens};
use crate::usage::lower;

/// A row change that could run in chunks, as far as its text shows. Each objection is a fragment of a message.
pub(crate) struct ChunkCandidate<'a> {
    sql: &'a str,
    dialect: Dialect,
    verb: Verb,
    chunks: &'a Chunks,
    named: &'a [TableName],
    target: &'a TableName,
    definition: Arc<Table>,
}

impl<'a> ChunkCandidate<'a> {
    /// `None` for a statement that only adds rows.
    pub(crate) async fn of(
        observer: &mut Session,
        (sql, dialect): (&'a str, Dialect),
        effect: &'a StatementEffect,
        chunks: &'a Chunks,
    ) -> Result<Option<Self>, ClusterError> {
        let (Some(Head { verb, .. }), Some(target)) = (Head::read(sql, dialect), effect.names.first()) else {
            return Ok(None);
        };
        if verb == Verb::Insert && updated_columns(verb, sql, dialect).is_none() {
            return Ok(None);
        }
        let definition = definition(observer, target).await?;
        Ok(Some(Self { sql, dialect, verb, chunks, named: &effect.tables, target, definition }))
    }

    /// Objects if foreign keys pass the change on to rows that the statement reads, also through tables that it does not name.
    /// Later chunks would find other rows there. A DELETE may read each row's own children.
    pub(crate) async fn cascades_into_source(&self, observer: &mut Session) -> Result<Option<String>, ClusterError> {
        let Self { sql, dialect, verb, definition: table, .. } = self;
        let sets = updated_columns(*verb, sql, *dialect).unwrap_or_default();
        // A foreign key needs an index on its parent's columns.
        let indexed = table.columns.iter().filter(|column| table.keys.iter().any(|key| key.has_column(column.id)));
        let changed =
            Vec::from_iter(indexed.filter(|it| depends_on_set_columns(it, &sets, table)).map(|it| it.name.clone()));
        let deletes = matches!(verb, Verb::Delete | Verb::Replace);
        if !deletes && changed.is_empty() {
            return Ok(None);
        }
        let links = changed_by(observer, self.target, (!deletes).then_some(changed)).await?;
        let words = tokens(sql, *dialect);
        let is_named = |column: &String| words.iter().any(|word| same_name(&word.unquoted(sql, *dialect), column));
        let is_undermined = |table: &&TableName| {
            let mut ways = links.iter().filter(|link| lower(&link.child) == lower(table));
            match *table == self.target {
                true => ways.any(|link: &Link| link.columns.iter().any(is_named)),
                false => ways.count() > usize::from(self.chunks.own_children.contains(table)),
            }
        };
        Ok(self.named.iter().find(is_undermined).map(|table| {
            format!(
                "its own cascades change {table}, which it reads. Copy what it reads from there into a new table first"
            )
        }))
    }

    /// Objects if an UPDATE gives a row a unique value that another row has yet to give up. `session` has the statement's
    /// settings. Where the server does not answer in time, the trial run still finds the duplicate.
    pub(crate) async fn unique_handover_objection(
        &self,
        session: &mut Session,
        patience: Duration,
    ) -> Result<Option<String>, ClusterError> {
        if self.verb != Verb::Update {
            return Ok(None);
        }
        for (key, query) in unique_handovers(self.sql, self.dialect, self.chunks.shown.as_deref(), &self.definition) {
            if only_reads(session, &query, self.named).await
                && ignore_server_error(session.ask(&query, patience).await)?.is_some_and(|rows| !rows.is_empty())
            {
                return Ok(Some(format!(
                    "rows take values of the unique key `{key}` that other rows give up, so their order matters. Move the \
                     values out of the way with one UPDATE, and into their place with another"
                )));
            }
        }
        Ok(None)
    }
}
