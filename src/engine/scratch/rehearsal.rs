//! Rehearses the whole migration on empty copies of its tables, on one node. Before anything has changed, the server shows which
//! statements it refuses, how it runs the others, and which definitions result.
//!
//! An empty copy cannot show what depends on rows or a table's history (instantly added columns, hidden full-text columns,
//! duplicates); the offline rules cover that. Where both have an answer, the more expensive one counts.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::LocalBoxFuture;

use super::database::{Likeness, ScratchDatabase};
use super::session::{
    SQL_MODE, evaluate, has_safe_engines, has_same_dialect, open_trial_session, restore_trial_settings,
};
use crate::cluster::{ClusterError, Connector, Node, Session, ignore_server_error, quote_name, without_missing_tables};
use crate::ddl::ast::{Body, Kind, Operation};
use crate::ddl::model::Settings;
use crate::ddl::{Algorithm, Lock, Moves, Reason, parse, with_algorithm_and_lock};
use crate::failure::sentence;
use crate::plan::facts::{TableFacts, TableName};
use crate::plan::{Analysis, Level, ServerChoice, StatementRole};
use crate::reason_code::ReasonCode;
use crate::server_error;
use crate::sql::{Dialect, hex_text};
use crate::verify::{Object, ObjectKind};

/// The errors with which the server rejects the requested ALGORITHM or LOCK, because the statement needs a more expensive one.
const ALGORITHM_OR_LOCK_ERRORS: [u16; 2] =
    [server_error::ALTER_OPERATION_NOT_SUPPORTED, server_error::ALTER_OPERATION_NOT_SUPPORTED_REASON];

/// Errors that are not the statement's fault: full disks, locks, privileges, limits and settings of the node; the
/// uncopied members of a MERGE table; statements that an old server cannot prepare.
pub(super) const NODE_ERRORS: [u16; 20] = [
    1021, 1030, 1041, 1044, 1114, 1142, 1143, 1168, 1205, 1213, 1227, 1290, 1295, 1317, 1370, 1410, 1419, 1666, 1836,
    1969,
];

/// What the server did with a statement.
#[derive(Debug, Default)]
pub(crate) struct RehearsalResult {
    /// The server's error, if it refused the statement.
    pub(crate) refused: Option<Reason>,
    /// The algorithm and lock that the server used; `None` if the statement has no choice.
    pub(crate) way: Option<ServerChoice>,
    /// What SHOW CREATE TABLE prints of its tables afterwards.
    pub(crate) leaves: Vec<(TableName, String)>,
}

/// Rehearsal results by statement number. A statement without an entry was not rehearsed.
pub(crate) type RehearsalResults = BTreeMap<usize, RehearsalResult>;

/// Rehearses the statements in scratch databases on a node.
///
/// # Errors
/// When the account may not do that, or the node does not answer. Nothing but scratch databases was touched; what could not
/// be dropped is dropped by the next [`super::database::drop_orphaned_databases`].
pub(crate) async fn run_on_copies(
    connector: &Connector,
    node: &Node,
    analyses: &[Analysis],
    tables: &BTreeMap<TableName, TableFacts>,
    settings: &Settings,
) -> Result<RehearsalResults, ClusterError> {
    let purpose = session_pool_key(analyses);
    let kept = match &purpose {
        Some(purpose) => connector.take_kept_session(node, purpose).await,
        None => None,
    };
    let is_set = kept.is_some();
    let mut session = match kept {
        Some(session) => session,
        None => open_trial_session(connector, node).await?,
    };
    let mut rehearsal = Rehearsal { is_set, ..Rehearsal::new(&mut session, settings).await? };
    let played = rehearsal.copy_and_play(&mut session, analyses, tables).await;
    rehearsal.scratch.drop_all(&mut session).await?;
    match purpose.filter(|_| played.is_ok()) {
        Some(purpose) => connector.keep_for(&purpose, session).await,
        None => session.close().await,
    }
    played.map(|()| rehearsal.shown)
}

/// The key under which the rehearsal's session is pooled for reuse. `None` unless all SETs come first and do not affect how
/// tables are copied.
fn session_pool_key(analyses: &[Analysis]) -> Option<String> {
    const HARMLESS_SET_PREFIXES: [&str; 3] = ["SET foreign_key_checks = ", "SET sql_mode = ", "SET unique_checks = "];
    let is_set = |analysis: &&Analysis| analysis.role == StatementRole::Session;
    let sets: Vec<&str> = analyses.iter().take_while(is_set).map(|analysis| analysis.source.sql.as_str()).collect();
    let is_harmless = |sql: &&str| {
        let value = HARMLESS_SET_PREFIXES.iter().find_map(|head| sql.strip_prefix(head));
        value.is_some_and(|value| value.chars().all(|char| char.is_ascii_alphanumeric() || "'_,".contains(char)))
    };
    let serves = sets.len() == analyses.iter().filter(is_set).count() && sets.iter().all(is_harmless);
    serves.then(|| format!("rehearsal {}", sets.join(";")))
}

pub(super) struct Rehearsal {
    pub(super) scratch: ScratchDatabase,
    /// The dialect in which the current statement was parsed.
    dialect: Dialect,
    /// The dialect that the server's session is confirmed to use; `None` after a SET.
    mode: Option<Dialect>,
    /// Tables whose scratch copy may differ from the real state, so that errors about missing names in them prove nothing.
    unsure: BTreeSet<TableName>,
    /// Tables whose scratch copy SHOW CREATE prints differently from the real table.
    reworded: BTreeSet<TableName>,
    /// The triggers that name a column which is gone, each after its table. They have no copy.
    pub(super) broken_triggers: Vec<(TableName, String)>,
    /// Statements about triggers of tables that cannot be copied.
    unlike: BTreeSet<usize>,
    /// The lower-case names of routines and other objects that the migration creates but the rehearsal skips.
    routines: BTreeSet<String>,
    /// A skipped statement may have changed any table, so all copies are unreliable from here on.
    lost: bool,
    /// A view of the migration could not be created, as when it calls a routine.
    lacks_view: bool,
    /// The pooled session has already run the migration's SETs.
    is_set: bool,
    shown: RehearsalResults,
}

impl Rehearsal {
    pub(super) async fn new(session: &mut Session, settings: &Settings) -> Result<Self, ClusterError> {
        Ok(Self {
            scratch: ScratchDatabase::new(session, settings).await?,
            dialect: settings.dialect,
            mode: None,
            unsure: BTreeSet::new(),
            reworded: BTreeSet::new(),
            broken_triggers: Vec::new(),
            unlike: BTreeSet::new(),
            routines: BTreeSet::new(),
            lost: false,
            lacks_view: false,
            is_set: false,
            shown: RehearsalResults::new(),
        })
    }

    async fn copy_and_play(
        &mut self,
        session: &mut Session,
        analyses: &[Analysis],
        tables: &BTreeMap<TableName, TableFacts>,
    ) -> Result<(), ClusterError> {
        self.copy(session, analyses, tables, may_concern_children).await?;
        self.play(session, analyses).await
    }

    pub(super) fn play<'a>(
        &'a mut self,
        session: &'a mut Session,
        analyses: &'a [Analysis],
    ) -> LocalBoxFuture<'a, Result<(), ClusterError>> {
        Box::pin(async move {
            let mut database = None;
            for (at, analysis) in analyses.iter().enumerate() {
                if analysis.source.database != database {
                    database.clone_from(&analysis.source.database);
                    if let Some(scratch) = database.as_ref().and_then(|name| self.scratch.scratch_name_of(name)) {
                        let enter = format!("USE {}", quote_name(scratch));
                        session.send_ahead(&[&enter, SQL_MODE]).await?;
                        ignore_server_error(session.query(&enter).await)?;
                    }
                }
                if analysis.role != StatementRole::Session && !self.follow_dialect(session, analysis).await? {
                    // The server would parse the statement differently, so the plan refuses it.
                    self.lost = true;
                    continue;
                }
                if analysis.effect.kind == Kind::CreateDatabase
                    && let Body::Database(new) = &parse(&analysis.source.sql, analysis.dialect).body
                    && let Some(sql) = self.scratch.charset_defaults_sql(new)
                {
                    ignore_server_error(session.query(&sql).await)?;
                }
                let alike = analyses[at..].iter().take_while(|it| it.is_read_like(analysis));
                session.send_groups_ahead(alike.map_while(|it| self.first_requests(it))).await?;
                match analysis.role {
                    StatementRole::Session if self.is_set => {}
                    StatementRole::Session => self.apply_set(session, analysis).await?,
                    StatementRole::Change if self.plays(analysis) => self.rehearse_statement(session, analysis).await?,
                    StatementRole::Change if self.unlike.contains(&analysis.index) => {}
                    StatementRole::Change if changes_no_table(analysis.effect.kind) => {
                        self.routines.extend(analysis.effect.object.as_ref().map(|name| name.to_lowercase()));
                    }
                    StatementRole::Change => {
                        self.check_syntax(session, analysis).await?;
                        self.lost = true;
                    }
                    StatementRole::Rows => self.explain_row_change(session, analysis).await?,
                    StatementRole::LeftOut(_) => {}
                    // The plan refuses this statement but goes on as if it had run, so its tables' copies are unreliable.
                    StatementRole::Unsupported(_) => {
                        let names: Vec<TableName> = analysis.effect.tables.iter().map(|name| self.fold(name)).collect();
                        self.unsure.extend(names);
                    }
                }
            }
            Ok(())
        })
    }

    /// Makes the scratch databases, and in them empty copies of the tables concerned and of those tied to them by foreign keys.
    /// A parent may have hundreds of children, so those are copied only for a statement that `needs_children`.
    pub(super) async fn copy(
        &mut self,
        session: &mut Session,
        analyses: &[Analysis],
        facts: &BTreeMap<TableName, TableFacts>,
        needs_children: fn(&Analysis) -> bool,
    ) -> Result<(), ClusterError> {
        let mut wanted: BTreeSet<TableName> = analyses.iter().flat_map(mentioned).collect();
        let relatives = |analyses: Vec<&Analysis>, of: fn(&TableFacts) -> &[TableName]| {
            let tables = BTreeSet::from_iter(analyses.into_iter().flat_map(mentioned));
            Vec::from_iter(tables.iter().filter_map(|name| facts.get(name)).flat_map(of).cloned())
        };
        // EXPLAIN of a row change looks at no foreign key.
        let mut changes = Vec::from_iter(analyses.iter().filter(|it| it.role != StatementRole::Rows));
        wanted.extend(relatives(changes.clone(), |it| &it.refers_to));
        changes.retain(|it| needs_children(it));
        wanted.extend(relatives(changes, |it| &it.referred_by));
        let mut databases: BTreeSet<String> = wanted.iter().map(|table| table.database.clone()).collect();
        for analysis in analyses {
            databases.extend(analysis.source.database.clone());
            databases.extend(self.scratch.qualifying_databases(&analysis.source.sql, analysis.dialect).0);
        }
        let makes = analyses.iter().any(|analysis| analysis.effect.kind == Kind::CreateDatabase);
        for database in &databases {
            self.scratch.add(session, database, makes).await?;
        }
        let wanted = wanted.iter().map(|name| Object::new(ObjectKind::Table, &name.database, &name.table));
        let mut wanted: Vec<Object> = wanted.collect();
        if analyses.iter().filter(|analysis| analysis.effect.kind == Kind::CreateTable).count() > 1 {
            wanted = without_missing_tables(session, &wanted).await?;
        }
        for object in wanted {
            let name = self.fold(&TableName::new(object.database, object.name));
            let known = facts.get(&name);
            match self.scratch.copy_one(session, &name).await? {
                Likeness::Same => {}
                Likeness::Reworded => drop(self.reworded.insert(name.clone())),
                Likeness::None => drop(self.unsure.insert(name.clone())),
            }
            if let Some(keys) = known.map(|facts| &facts.implicit_keys).filter(|keys| !keys.is_empty())
                && !self.scratch.make_implicit(session, &name, keys).await?
            {
                self.unsure.insert(name.clone());
            }
            for trigger in known.into_iter().flat_map(|facts| &facts.triggers) {
                if self.scratch.copy_trigger(session, &name.database, trigger).await? {
                    self.broken_triggers.push((name.clone(), trigger.clone()));
                }
            }
        }
        // DROP TRIGGER does not name its table, so look the table up and copy both.
        for analysis in analyses.iter().filter(|analysis| analysis.effect.kind == Kind::DropTrigger) {
            let tree = parse(&analysis.source.sql, analysis.dialect);
            let Some(name) = tree.objects.first() else { continue };
            let database = name.database_or(analysis.source.database.as_deref()).unwrap_or_default();
            if !self.scratch.copy_with_table(session, database, &name.name.value).await? {
                self.unlike.insert(analysis.index);
            }
        }
        Ok(())
    }

    fn fold(&self, name: &TableName) -> TableName {
        TableName::new(self.scratch.fold(&name.database), self.scratch.fold(&name.table))
    }

    /// Whether a table's copy is as the real table will be at this point of the migration.
    pub(super) fn is_sure_of(&self, table: &TableName) -> bool {
        !self.lost && !self.unsure.contains(&self.fold(table))
    }

    fn is_unsure(&self, analysis: &Analysis) -> bool {
        self.lost || mentioned(analysis).any(|name| self.unsure.contains(&self.fold(&name)))
    }

    /// Applies a SET of the migration to the rehearsal's session. It may change how later statements are parsed.
    async fn apply_set(&mut self, session: &mut Session, analysis: &Analysis) -> Result<(), ClusterError> {
        if has_safe_engines(&analysis.source.sql, analysis.dialect) {
            ignore_server_error(
                evaluate(session, analysis.trial_sql(), analysis.dialect, analysis.source.database.as_deref()).await,
            )?;
            restore_trial_settings(session).await?;
        }
        self.mode = None;
        Ok(())
    }

    /// Whether the session's `sql_mode` parses the statement in the dialect in which it was analyzed.
    async fn follow_dialect(&mut self, session: &mut Session, analysis: &Analysis) -> Result<bool, ClusterError> {
        if self.mode != Some(analysis.dialect) && has_same_dialect(session, analysis.dialect).await? {
            self.mode = Some(analysis.dialect);
            self.dialect = analysis.dialect;
        }
        Ok(self.mode == Some(analysis.dialect))
    }

    /// Only checks the syntax of a statement that cannot be rehearsed because it works on the real table's files.
    async fn check_syntax(&mut self, session: &mut Session, analysis: &Analysis) -> Result<(), ClusterError> {
        // Skip a CONNECTION option: it holds a password, and the server logs what it parses.
        if !matches!(analysis.effect.kind, Kind::AlterTable | Kind::CreateTable)
            || contains_any_word(&analysis.source.sql, &["CONNECTION"])
        {
            return Ok(());
        }
        match session.query(&format!("PREPARE galera_schema FROM {}", hex_text(&analysis.source.sql))).await {
            Err(error) if error.code() == Some(server_error::PARSE_ERROR) => {
                self.record_refusal(session, analysis, error).await
            }
            answer => ignore_server_error(answer).map(drop),
        }
    }

    fn plays(&self, analysis: &Analysis) -> bool {
        !self.unlike.contains(&analysis.index)
            && is_rehearsed(analysis.effect.kind, &analysis.source.sql, analysis.dialect)
    }

    /// All that is sent for a statement if nothing fails. `None` if that is not known beforehand.
    fn first_requests(&self, analysis: &Analysis) -> Option<Vec<String>> {
        match analysis.role {
            StatementRole::Rows => Some(vec![Session::single_statement_sql(&self.explain_sql(analysis)?)]),
            StatementRole::Change if self.plays(analysis) => {
                let mut sql = self.scratch.with_scratch_names(&analysis.source.sql, self.dialect);
                if analysis.judgement.algorithm.is_some() {
                    sql = with_algorithm_and_lock(&sql, self.dialect, Algorithm::Instant, Lock::None)?;
                }
                Some(self.requests(analysis, &sql))
            }
            _ => None,
        }
    }

    /// One try of a statement, and the queries that show what it did.
    fn requests(&self, analysis: &Analysis, sql: &str) -> Vec<String> {
        let count = analysis.judgement.algorithm.map(|_| ROWS_READ.to_owned());
        let tried = [count.clone(), Some(Session::single_statement_sql(sql)), count].into_iter().flatten();
        tried.chain(self.reliably_copied_tables(analysis).map(|name| self.scratch.show_create_copy_sql(name))).collect()
    }

    async fn rehearse_statement(&mut self, session: &mut Session, analysis: &Analysis) -> Result<(), ClusterError> {
        let sql = self.scratch.with_scratch_names(&analysis.source.sql, self.dialect);
        match self.run_cheapest_way(session, analysis, &sql).await {
            Ok(way) => {
                let leaves = self.definitions_after(session, analysis).await?;
                self.shown.insert(analysis.index, RehearsalResult { refused: None, way, leaves });
                Ok(())
            }
            Err(error) => self.record_refusal(session, analysis, error).await,
        }
    }

    /// Runs a statement with the cheapest ALGORITHM and LOCK that the server accepts, and returns them. `None` if there is no
    /// choice.
    async fn run_cheapest_way(
        &self,
        session: &mut Session,
        analysis: &Analysis,
        sql: &str,
    ) -> Result<Option<ServerChoice>, ClusterError> {
        let Some(rules) = analysis.judgement.algorithm else {
            return self.scratch.run(session, sql, false).await.map(|()| None);
        };
        // A table copy raises `Handler_read_rnd_next` even on an empty table, which is how it is detected.
        let mut way = ServerChoice { algorithm: Algorithm::Instant, lock: Some(Lock::None) };
        while let Some(lock) = way.lock
            && let Some(text) = with_algorithm_and_lock(sql, self.dialect, way.algorithm, lock)
        {
            session.send_groups_ahead([self.requests(analysis, &text)]).await?;
            let before = rows_read(session).await?;
            match self.scratch.run(session, &text, false).await {
                Ok(()) => {
                    // The server accepts ALGORITHM=INSTANT for some statements that copy the table.
                    if rows_read(session).await? > before {
                        way.algorithm = Algorithm::Copy;
                    }
                    return Ok(Some(way));
                }
                Err(ClusterError::Server { code, message, .. }) if ALGORITHM_OR_LOCK_ERRORS.contains(&code) => {
                    let Some(next) = next_way_to_try(way, &message) else { break };
                    way = next;
                }
                // Run the statement as written, so that the error is not about the added clauses.
                Err(ClusterError::Server { .. }) => break,
                Err(error) => return Err(error),
            }
        }
        let before = rows_read(session).await?;
        self.scratch.run(session, sql, false).await?;
        let copied =
            rules < Algorithm::Copy && analysis.judgement.moves != Moves::Reads && rows_read(session).await? > before;
        Ok(copied.then_some(ServerChoice { algorithm: Algorithm::Copy, lock: analysis.judgement.lock }))
    }

    /// The statement's tables whose scratch copies reliably show the resulting definition.
    fn reliably_copied_tables<'a>(&'a self, analysis: &'a Analysis) -> impl Iterator<Item = &'a TableName> {
        use Kind as K;
        let defines = matches!(analysis.effect.kind, K::AlterTable | K::CreateTable | K::CreateIndex | K::DropIndex);
        let shows = defines && !self.is_unsure(analysis);
        analysis.effect.tables.iter().filter(move |name| shows && !self.reworded.contains(&self.fold(name)))
    }

    /// How the tables of a statement are defined after it.
    async fn definitions_after(
        &self,
        session: &mut Session,
        analysis: &Analysis,
    ) -> Result<Vec<(TableName, String)>, ClusterError> {
        let mut left = Vec::new();
        for name in self.reliably_copied_tables(analysis) {
            match self.scratch.read_copy_definition(session, name).await {
                Ok(create) => left.push((name.clone(), create)),
                // The statement has renamed the table.
                Err(ClusterError::Server { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(left)
    }

    fn explain_sql(&self, analysis: &Analysis) -> Option<String> {
        /// A longer statement is not checked: it has few tables and many values.
        const MAX_EXPLAINED_SQL_LEN: usize = 100_000;
        let sql = &analysis.source.sql;
        (analysis.effect.kind == Kind::Dml && !self.is_unsure(analysis) && sql.len() <= MAX_EXPLAINED_SQL_LEN)
            .then(|| format!("EXPLAIN {}", self.scratch.with_scratch_names(sql, self.dialect)))
    }

    /// Checks with EXPLAIN that the tables and columns of a row change exist. Nothing is executed.
    async fn explain_row_change(&mut self, session: &mut Session, analysis: &Analysis) -> Result<(), ClusterError> {
        /// The errors for a wrong table, a wrong column, or a wrong number of values.
        const NAME_OR_COUNT_ERRORS: [u16; 5] = [1146, 1054, 1109, 1110, 1136];
        let Some(sql) = self.explain_sql(analysis) else { return Ok(()) };
        match self.scratch.run(session, &sql, false).await {
            Err(error) if error.code().is_some_and(|code| NAME_OR_COUNT_ERRORS.contains(&code)) => {
                self.record_refusal(session, analysis, error).await
            }
            answer => ignore_server_error(answer).map(drop),
        }
    }

    /// Records the server's error as a refusal, unless the node or the scratch setup caused it.
    async fn record_refusal(
        &mut self,
        session: &mut Session,
        analysis: &Analysis,
        error: ClusterError,
    ) -> Result<(), ClusterError> {
        /// Errors for a missing or duplicate database, table, column, key, parent table or trigger. An inexact copy may cause them.
        const MISSING_OR_DUPLICATE_ERRORS: [u16; 19] = [
            1005, 1049, 1050, 1051, 1054, 1060, 1061, 1072, 1091, 1146, 1176, 1215, 1347, 1356, 1359, 1360, 1822, 1824,
            4092,
        ];
        let ClusterError::Server { code, message, .. } = error else { return Err(error) };
        let of_the_copies = match code {
            server_error::SP_DOES_NOT_EXIST => self.has_routine(session, &message).await?,
            // A table or alias has the name of a database, so the rewrite to scratch names may have caused the error.
            _ if !self.scratch.qualifying_databases(&analysis.source.sql, self.dialect).1.is_empty() => true,
            code if self.lacks_view && analysis.effect.kind == Kind::CreateView => {
                MISSING_OR_DUPLICATE_ERRORS.contains(&code)
            }
            code => MISSING_OR_DUPLICATE_ERRORS.contains(&code) && self.is_unsure(analysis),
        };
        if !of_the_copies && !NODE_ERRORS.contains(&code) {
            let message = self.scratch.with_real_names(&message);
            let text = sentence(format!("The server refuses this statement with error {code}: {message}"));
            let reason = Reason::new(ReasonCode::RefusedByServer, text);
            self.shown.insert(analysis.index, RehearsalResult { refused: Some(reason), ..RehearsalResult::default() });
        }
        // The failed statement leaves its tables' copies unreliable for later statements.
        let names: Vec<TableName> =
            analysis.effect.tables.iter().chain(&analysis.mentions).map(|name| self.fold(name)).collect();
        self.lost |= names.is_empty();
        self.unsure.extend(names);
        if matches!(analysis.effect.kind, Kind::CreateView | Kind::AlterView) {
            // The tables that a view reads are not known here, so a later view may be missing this one.
            self.lacks_view = true;
        }
        Ok(())
    }

    /// Whether the routine in a "does not exist" error really exists, or the migration creates it. Routines are never copied.
    async fn has_routine(&self, session: &mut Session, message: &str) -> Result<bool, ClusterError> {
        // `FUNCTION scratch.f does not exist`
        let named = message.split(' ').nth(1).and_then(|name| name.split_once('.'));
        let Some((scratch, name)) = named else { return Ok(true) };
        let database = self.scratch.with_real_names(scratch);
        if database == scratch {
            return Ok(false);
        }
        if self.routines.contains(&format!("{database}.{name}").to_lowercase()) {
            return Ok(true);
        }
        let sql = "SELECT 1 FROM information_schema.routines WHERE routine_schema = ? AND routine_name = ?";
        Ok(session.query_with(sql, (database, name)).await?.first().is_some())
    }
}

/// The ALGORITHM and LOCK to try after `way`, from the server's error: `.. Try ALGORITHM=COPY`, `.. Try LOCK=SHARED`.
fn next_way_to_try(way: ServerChoice, message: &str) -> Option<ServerChoice> {
    let (_, tried) = message.rsplit_once("Try ")?;
    let algorithms = [Algorithm::Nocopy, Algorithm::Inplace, Algorithm::Copy];
    let named = |word: &str, value: &str| tried.starts_with(&format!("{word}={value}"));
    let algorithm = algorithms.into_iter().find(|one| named("ALGORITHM", one.keyword()));
    let lock = [Lock::Shared, Lock::Exclusive].into_iter().find(|one| named("LOCK", one.keyword()));
    let next = ServerChoice { algorithm: algorithm.unwrap_or(way.algorithm), lock: lock.or(way.lock) };
    // Only accept a more expensive choice, so that the caller's loop ends.
    (next > way).then_some(next)
}

/// Whether the foreign keys that refer to a statement's tables can bear on it. Those cannot name a column or an index that is new.
fn may_concern_children(analysis: &Analysis) -> bool {
    let tree = parse(&analysis.source.sql, analysis.dialect);
    let adds = |it: &Operation| matches!(it, Operation::AddColumn { .. } | Operation::AddKey(_));
    let only_adds = matches!(&tree.body, Body::AlterTable(alter) if alter.operations().all(adds));
    !(only_adds || tree.kind == Kind::CreateIndex)
        || contains_any_word(&analysis.source.sql, &["PRIMARY", "UNIQUE", "REFERENCES", "REPLACE"])
}

/// Every table that a statement names, parents of foreign keys included: a privilege is needed on each.
fn mentioned(analysis: &Analysis) -> impl Iterator<Item = TableName> {
    let rights = analysis.effect.needs.iter().flat_map(|need| &need.any);
    let named = rights.filter_map(|right| match &right.on {
        Level::Table(table) => Some(table.clone()),
        _ => None,
    });
    named.chain(analysis.effect.tables.iter().chain(&analysis.mentions).cloned())
}

/// Whether this kind of statement leaves all tables unchanged, so that the rehearsal can skip it.
fn changes_no_table(kind: Kind) -> bool {
    use Kind as K;
    matches!(
        kind,
        K::Grant
            | K::Revoke
            | K::CreateUser
            | K::AlterUser
            | K::DropUser
            | K::CreateRole
            | K::DropRole
            | K::CreateProcedure
            | K::DropProcedure
            | K::CreateFunction
            | K::DropFunction
            | K::CreateEvent
            | K::AlterEvent
            | K::DropEvent
            | K::AnalyzeTable
    )
}

/// Whether a statement is safe to rehearse: it affects only scratch databases, and creates nothing that runs by itself. Accounts,
/// plugins and files belong to the whole server.
pub(crate) fn is_rehearsed(kind: Kind, sql: &str, dialect: Dialect) -> bool {
    use Kind as K;
    let scratch = matches!(
        kind,
        K::AlterTable
            | K::CreateTable
            | K::DropTable
            | K::RenameTable
            | K::TruncateTable
            | K::CreateIndex
            | K::DropIndex
            | K::CreateView
            | K::AlterView
            | K::DropView
            | K::CreateSequence
            | K::AlterSequence
            | K::DropSequence
            // No row of a scratch table ever changes, so no trigger runs.
            | K::CreateTrigger
            | K::DropTrigger
    );
    // ALTER TABLE ignores a table-level DIRECTORY option (`Sql_cmd_alter_table::execute` in the server's source).
    let placed =
        contains_any_word(sql, &["DIRECTORY"]) && (kind != K::AlterTable || contains_any_word(sql, &["PARTITION"]));
    scratch && !placed && has_safe_engines(sql, dialect) && !contains_any_word(sql, &["CONNECTION", "TABLESPACE"])
}

fn contains_any_word(sql: &str, words: &[&str]) -> bool {
    let upper = sql.to_ascii_uppercase();
    words.iter().any(|word| upper.contains(word))
}

const ROWS_READ: &str = "SHOW SESSION STATUS LIKE 'Handler_read_rnd_next'";

async fn rows_read(session: &mut Session) -> Result<u64, ClusterError> {
    let rows = session.query(ROWS_READ).await?;
    rows.iter().next().map_or(Ok(0), |row| row.get(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_server_names_the_next_way() {
        let first = ServerChoice { algorithm: Algorithm::Instant, lock: Some(Lock::None) };
        for (message, algorithm, lock) in [
            (
                "ALGORITHM=INSTANT is not supported. Reason: ADD INDEX. Try ALGORITHM=NOCOPY",
                Algorithm::Nocopy,
                Lock::None,
            ),
            (
                "LOCK=NONE is not supported. Reason: COPY algorithm requires a lock. Try LOCK=SHARED",
                Algorithm::Instant,
                Lock::Shared,
            ),
        ] {
            assert_eq!(next_way_to_try(first, message), Some(ServerChoice { algorithm, lock: Some(lock) }));
        }
        let copy = ServerChoice { algorithm: Algorithm::Copy, lock: Some(Lock::Shared) };
        assert_eq!(next_way_to_try(copy, "ALGORITHM=COPY is not supported. Try ALGORITHM=INPLACE"), None);
        assert_eq!(next_way_to_try(first, "That is not supported"), None);
    }

    #[test]
    fn what_reaches_beyond_a_scratch_database_is_not_rehearsed() {
        let dialect = Dialect::new("10.11.19".parse().unwrap());
        for (sql, expected) in [
            ("CREATE TABLE t (a INT)", true),
            ("ALTER TABLE t DATA DIRECTORY = '/d'", true),
            ("CREATE TABLE t (a INT) DATA DIRECTORY = '/d'", false),
            ("ALTER TABLE t ADD PARTITION (PARTITION p DATA DIRECTORY = '/d')", false),
            ("CREATE TABLE t (a INT) ENGINE=CONNECT", false),
            ("ALTER TABLE t DISCARD TABLESPACE", false),
            ("CREATE USER u", false),
        ] {
            assert_eq!(is_rehearsed(crate::ddl::parse(sql, dialect).kind, sql, dialect), expected, "{sql}");
        }
    }
}
