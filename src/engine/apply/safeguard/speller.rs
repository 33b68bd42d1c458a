//! Chooses the safe spelling of DDL in TOI. Only this can make an [`Ordered`] statement, and no session takes another.

use std::collections::BTreeSet;
use std::time::Duration;

use tokio::time::Instant;

use super::write_hold::Exposed;
use crate::cluster::facts::table_graph;
use crate::cluster::{ClusterError, Outcome, Session, quote_name};
use crate::ddl::ast::Kind;
use crate::ddl::model::Column;
use crate::ddl::parse;
use crate::engine::shadow_table::surroundings::exact_definition;
use crate::ordering::{Ddl, DdlFootprint, Form, NodeDdl, Spelling, TableGraph, Trial, can_hang};
use crate::plan::{Route, StatementSource};
use crate::server_error;
use crate::sql::{Dialect, TableName, dialect_after};

/// How long the graph is used without being read again. Others may change the schema while a step lasts.
const GRAPH_MAX_AGE: Duration = Duration::from_secs(5);
/// The errors with which the first of several steps rejects an old table. The written statement may well take it.
const DEFINITION_REJECTED: [u16; 3] =
    [server_error::CANT_CREATE_TABLE, server_error::TOO_BIG_ROWSIZE, server_error::ILLEGAL_HA_CREATE_OPTION];

/// A statement that asks to be sent.
#[derive(Clone, Copy)]
pub(crate) struct Request<'a> {
    pub(crate) sql: &'a str,
    /// The migration's statement whose default database and settings are in force.
    pub(crate) source: Option<&'a StatementSource>,
    /// This program wrote the statement.
    pub(crate) is_own: bool,
    /// The tables whose triggers or cascades have written to its table, and are gone ([`crate::ordering::FormerWrites`]).
    pub(crate) former_writers: &'a [TableName],
}

impl<'a> Request<'a> {
    pub(crate) fn own(sql: &'a str) -> Self {
        Self { sql, source: None, is_own: true, former_writers: &[] }
    }

    pub(crate) fn of_migration(sql: &'a str, source: &'a StatementSource) -> Self {
        Self { sql, source: Some(source), is_own: false, former_writers: &[] }
    }

    fn parsed(&self, graph: &TableGraph) -> Ddl {
        let settings = self.source.map_or(&[][..], |source| &source.session);
        let database = self.source.and_then(|source| source.database.as_deref());
        Ddl::new(self.sql, dialect_after(settings, graph.server.dialect), database, graph.server)
    }
}

/// A statement that may be sent in TOI now.
#[derive(Clone, Debug)]
pub(crate) struct Ordered {
    /// The statement as it was requested, but for the LOCK that a partitioned table needs.
    written: String,
    /// The connected tables for which `written` has no key.
    unordered: BTreeSet<TableName>,
    /// What is sent in the place of `written`.
    spelling: Option<Spelling>,
    /// The writes that must be held while it runs, because it has no spelling.
    pub(crate) exposed: Exposed,
}

impl Ordered {
    /// The connected tables whose writes could hang the cluster, if the statement is sent as it is written.
    pub(crate) fn unordered(&self) -> &BTreeSet<TableName> {
        &self.unordered
    }

    pub(crate) fn sql(&self) -> String {
        self.spelling.as_ref().map_or_else(|| self.written.clone(), Spelling::sql)
    }

    pub(crate) fn written(&self) -> &str {
        &self.written
    }

    /// The form of what is sent; `None` for the written statement.
    pub(crate) fn form(&self) -> Option<&Form> {
        self.spelling.as_ref().map(|spelling| &spelling.form)
    }

    pub(crate) fn names_tables(&self) -> bool {
        self.spelling.as_ref().is_some_and(|spelling| !spelling.named.is_empty())
    }

    /// Queries that the sending session must be allowed. Otherwise the statement would fail on its node alone.
    pub(crate) fn privilege_probes(&self) -> Vec<String> {
        let tables =
            self.spelling.iter().filter(|it| it.is_checked_late).flat_map(|it| &it.named).map(TableName::quoted);
        // Privileges on columns allow the second, but are not enough.
        tables.flat_map(|it| [format!("SHOW CREATE TABLE {it}"), format!("SELECT * FROM {it} LIMIT 0")]).collect()
    }

    /// Whether names were added that only a session in UTF-8 reads rightly.
    pub(crate) fn needs_utf8(&self) -> bool {
        self.spelling.iter().flat_map(|spelling| &spelling.named).any(|table| !table.to_string().is_ascii())
    }

    pub(crate) async fn send(&self, session: &mut Session) -> Result<Outcome, ClusterError> {
        session.execute_ddl(Some(Route::Toi), &self.sql(), None).await
    }

    /// What an error of this statement means. The server checks privileges before it replicates anything.
    pub(crate) fn failure(&self, error: ClusterError) -> NotDone {
        let is_too_old = error.code().is_some_and(|code| DEFINITION_REJECTED.contains(&code));
        if self.spelling.is_some() && error.is_denied() || is_too_old && matches!(self.form(), Some(Form::Steps { .. }))
        {
            NotDone::WrongSession(error.to_string())
        } else {
            NotDone::Failed(error)
        }
    }
}

#[derive(Clone)]
pub(crate) enum NotDone {
    /// Nothing has run, because this session cannot send the safe spelling. The text says why.
    WrongSession(String),
    Failed(ClusterError),
}

impl NotDone {
    pub(crate) fn not_utf8() -> Self {
        Self::WrongSession(
            "The session's character set is not UTF-8, which the name of a connected table needs.".to_owned(),
        )
    }
}

impl From<ClusterError> for NotDone {
    fn from(error: ClusterError) -> Self {
        Self::Failed(error)
    }
}

impl From<NotDone> for ClusterError {
    fn from(not_done: NotDone) -> Self {
        match not_done {
            NotDone::Failed(error) => error,
            NotDone::WrongSession(why) => Self::Unsupported(why),
        }
    }
}

/// Orders statements against write sets. Its methods take a monitoring session with the node that gets them.
pub(crate) struct Speller {
    graph: Option<(TableGraph, Instant)>,
    /// The journal's database, in which the account may make a temporary table.
    home: String,

    /// The statements go back to back, and to read the graph between them would take longer than they do.
    pub(crate) keeps_graph: bool,
}

impl Speller {
    pub(crate) fn new(home: &str) -> Self {
        Self { graph: None, home: home.to_owned(), keeps_graph: false }
    }

    pub(crate) fn home(&self) -> &str {
        &self.home
    }

    /// The statement in a form that cannot hang the cluster, nor leave its nodes with different rows. If there is none, it is
    /// the written statement, whose sender must hold the writes to its exposed tables.
    pub(crate) async fn spell_safely(
        &mut self,
        observer: &mut Session,
        request: Request<'_>,
    ) -> Result<Ordered, ClusterError> {
        let mut ordered = Ordered {
            written: request.sql.to_owned(),
            unordered: BTreeSet::new(),
            spelling: None,
            exposed: Exposed::default(),
        };
        let kind = parse(request.sql, Dialect::new(observer.version()?)).kind;
        if !can_hang(kind) {
            return Ok(ordered);
        }
        // For these the graph decides what is sent, and not only which tables are named.
        if matches!(kind, Kind::DropTable | Kind::TruncateTable | Kind::RenameTable) && !self.keeps_graph {
            self.invalidate_graph();
        }
        let graph = self.graph_for(observer, request).await?;
        let mut ddl = request.parsed(graph);
        if let Some(locked) = ddl.locked_copy()
            && observer.query(&locked.is_needed).await?.scalar()? == Some(true)
        {
            ordered.written = locked.sql;
            ddl = Request { sql: &ordered.written, ..request }.parsed(graph);
        }
        ordered.unordered = graph.locks(&ddl).unordered;
        if ordered.unordered.is_empty() {
            return Ok(ordered);
        }
        note_rounded_defaults(observer, &mut ddl).await?;
        let Some(spelling) = graph.spelling(&ddl, &ordered.unordered, request.is_own) else {
            return Ok(self.fall_back_to_written(ordered, ""));
        };
        match self.rehearse(observer, &spelling.trials).await? {
            Ok(()) => Ok(Ordered { spelling: Some(spelling), ..ordered }),
            Err(why) => Ok(self.fall_back_to_written(ordered, &why)),
        }
    }

    /// The tables whose files a statement deletes.
    pub(crate) async fn removed_by(
        &mut self,
        observer: &mut Session,
        request: Request<'_>,
    ) -> Result<Vec<TableName>, ClusterError> {
        if !matches!(parse(request.sql, Dialect::new(observer.version()?)).kind, Kind::DropTable | Kind::TruncateTable)
        {
            return Ok(Vec::new());
        }
        let graph = self.graph(observer).await?;
        Ok(graph.removed_by(&request.parsed(graph)).into_iter().collect())
    }

    /// The table of a TRUNCATE.
    pub(crate) async fn truncated_by(
        &mut self,
        observer: &mut Session,
        request: Request<'_>,
    ) -> Result<Option<TableName>, ClusterError> {
        Ok(request.parsed(self.graph(observer).await?).truncated())
    }

    /// A DROP or TRUNCATE in a form that only renames its tables away. `None` if there is none.
    pub(crate) async fn rename_away(
        &mut self,
        observer: &mut Session,
        request: Request<'_>,
    ) -> Result<Option<Ordered>, ClusterError> {
        self.invalidate_graph();
        let graph = self.graph_for(observer, request).await?;
        let (mut ddl, stamp) = (request.parsed(graph), jiff::Timestamp::now().as_millisecond().unsigned_abs());
        note_rounded_defaults(observer, &mut ddl).await?;
        let Some(spelling) = graph.spell_as_rename_away(&ddl, stamp) else { return Ok(None) };
        let unordered = graph.locks(&ddl).unordered;
        if self.rehearse(observer, &spelling.trials).await?.is_err() {
            return Ok(None);
        }
        Ok(Some(Ordered {
            written: request.sql.to_owned(),
            unordered,
            spelling: Some(spelling),
            exposed: Exposed::default(),
        }))
    }

    /// Gives up the safe spelling, for the reason `why`.
    pub(crate) fn fall_back_to_written(&self, ordered: Ordered, why: &str) -> Ordered {
        let tables = ordered.unordered.iter().cloned().collect();
        Ordered { spelling: None, exposed: Exposed { tables, why: why.to_owned() }, ..ordered }
    }

    /// The other tables that a statement locks or names.
    pub(crate) async fn connected_tables(
        &mut self,
        observer: &mut Session,
        request: Request<'_>,
    ) -> Result<BTreeSet<TableName>, ClusterError> {
        let graph = self.graph(observer).await?;
        Ok(graph.connected(&request.parsed(graph)))
    }

    /// The application's tables that a statement locks or names, and those on which it can fail a client.
    pub(crate) async fn tables_and_footprint(
        &mut self,
        observer: &mut Session,
        request: Request<'_>,
        ordered: &Ordered,
    ) -> Result<(BTreeSet<TableName>, Option<DdlFootprint>), ClusterError> {
        let kind = parse(request.sql, Dialect::new(observer.version()?)).kind;
        if !can_hang(kind) && kind != Kind::AnalyzeTable {
            return Ok(Default::default());
        }
        let home = self.home.clone();
        let graph = self.graph_for(observer, request).await?;
        let ddl = request.parsed(graph);
        let mut locked = &graph.connected(&ddl) | &graph.changed_by(&ddl);
        locked.retain(|table| !table.is_helper() && table.database != home && graph.has_table(table));
        Ok((locked, graph.footprint(&ddl, ordered.spelling.as_ref())))
    }

    /// False if the graph is at hand, and shows no trigger on the table.
    pub(crate) fn may_have_triggers(&self, table: &TableName) -> bool {
        self.graph.as_ref().is_none_or(|(graph, _)| graph.has_triggers(&graph.server.fold(table.clone())))
    }

    /// Brings the graph up to date with a statement that was sent. Returns the tables that it has changed.
    pub(crate) fn update_graph(&mut self, request: Request<'_>, has_succeeded: bool) -> BTreeSet<TableName> {
        let (Some((graph, _)), true) = (&mut self.graph, has_succeeded) else {
            self.invalidate_graph();
            return BTreeSet::new();
        };
        let ddl = request.parsed(graph);
        let changed = graph.changed_by(&ddl);
        graph.follow(&ddl);
        // What was assumed for this statement must not shape the next one.
        if !request.former_writers.is_empty() {
            self.invalidate_graph();
        }
        changed
    }

    /// The same for statements that the writer has run outside of replication.
    pub(crate) fn follow_local<'l>(&mut self, list: impl Iterator<Item = &'l NodeDdl>) {
        let Some((graph, _)) = &mut self.graph else { return };
        for NodeDdl { setup, sql, .. } in list {
            let dialect = dialect_after(setup.statements(), graph.server.dialect);
            graph.follow(&Ddl::new(sql, dialect, setup.database(), graph.server));
        }
    }

    /// Has the graph read again, after the schema was changed in another way than by a statement that it has followed.
    pub(crate) fn invalidate_graph(&mut self) {
        self.graph = None;
    }

    pub(crate) async fn graph(&mut self, observer: &mut Session) -> Result<&TableGraph, ClusterError> {
        let known = match self.graph.take() {
            Some((graph, read)) if read.elapsed() < GRAPH_MAX_AGE * (1 + u32::from(self.keeps_graph)) => (graph, read),
            _ => (table_graph(observer).await?, Instant::now()),
        };
        Ok(&self.graph.insert(known).0)
    }

    /// The graph as the cached statements of clients see it, in which the request's former writers are still connected.
    async fn graph_for(&mut self, observer: &mut Session, request: Request<'_>) -> Result<&TableGraph, ClusterError> {
        self.graph(observer).await?;
        let (graph, _) = self.graph.as_mut().ok_or(ClusterError::Unusable { node: String::new() })?;
        if !request.former_writers.is_empty() {
            graph.assume_writers(request.former_writers, &request.parsed(graph));
        }
        Ok(graph)
    }

    /// Tries a spelling's clauses on a temporary table, which is not replicated. The inner error says what has failed.
    async fn rehearse(&self, observer: &mut Session, trials: &[Trial]) -> Result<Result<(), String>, ClusterError> {
        let table = format!("{}.rehearsal", quote_name(&self.home));
        let question = |trial: &Trial| match trial {
            Trial::Condition(condition) => format!("SELECT {condition}"),
            Trial::Clause { accepted, misses_table } => format!(
                "BEGIN NOT ATOMIC DECLARE is_missed BOOL DEFAULT FALSE; \
                 DECLARE EXIT HANDLER FOR SQLEXCEPTION BEGIN DROP TEMPORARY TABLE IF EXISTS {table}; RESIGNAL; END; \
                 CREATE OR REPLACE TEMPORARY TABLE {table} (id INT PRIMARY KEY); ALTER TABLE {table}{accepted}; \
                 BEGIN DECLARE EXIT HANDLER FOR 1142, 1146 SET is_missed = TRUE; ALTER TABLE {table}{misses_table}; END; \
                 DROP TEMPORARY TABLE {table}; SELECT is_missed; END"
            ),
        };
        let questions: Vec<String> = trials.iter().map(question).collect();
        observer.send_ahead(&questions.iter().map(String::as_str).collect::<Vec<_>>()).await?;
        for question in &questions {
            match observer.query(question).await {
                Ok(answer) if answer.scalar()? == Some(true) => {}
                Ok(_) => return Ok(Err("It does not suit this table or this server.".to_owned())),
                Err(error) if error.is_transient() => return Err(error),
                Err(error) => return Ok(Err(error.to_string())),
            }
        }
        Ok(Ok(()))
    }
}

async fn note_rounded_defaults(observer: &mut Session, ddl: &mut Ddl) -> Result<(), ClusterError> {
    let Some(table) = ddl.truncated() else { return Ok(()) };
    ddl.rounded_defaults = match Box::pin(exact_definition(observer, &table)).await {
        Ok(exact) => Some(exact.columns.iter().filter_map(Column::restated_default).collect()),
        Err(error) if error.is_transient() => return Err(error),
        Err(_) => None,
    };
    Box::pin(crate::cluster::add_definition_to_truncate(observer, ddl)).await
}
