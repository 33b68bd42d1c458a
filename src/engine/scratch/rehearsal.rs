//! The whole migration is rehearsed once on empty copies of the tables concerned, on one node. The server itself says
//! what it refuses, how it runs each statement and what that leaves, before anything has changed.
//!
//! What rows or the history of a table decide (instantly added columns, hidden full-text columns, duplicates) an empty
//! copy cannot show; the rules know that. Where both speak, the more expensive answer counts.

use std::collections::{BTreeMap, BTreeSet};

use super::database::{Likeness, ScratchDatabase, server_only};
use super::session::{SQL_MODE, evaluate, has_safe_engines, on_trial, reads_alike, still_on_trial};
use crate::cluster::{ClusterError, Connector, Node, Session, quote_name};
use crate::ddl::ast::Kind;
use crate::ddl::model::Settings;
use crate::ddl::{Algorithm, Lock, Moves, Reason, in_this_way, parse};
use crate::failure::sentence;
use crate::plan::facts::{TableFacts, TableName};
use crate::plan::{Analysis, Level, ServerChoice, StatementRole};
use crate::sql::{Dialect, hex_text};
use crate::{reason_code, server_error};

/// ER_ALTER_OPERATION_NOT_SUPPORTED and the same with a reason: more is needed than was asked for.
const NEEDS_MORE: [u16; 2] =
    [server_error::ALTER_OPERATION_NOT_SUPPORTED, server_error::ALTER_OPERATION_NOT_SUPPORTED_REASON];

/// What the server did with a statement.
#[derive(Debug, Default)]
pub(crate) struct RehearsalResult {
    /// Why it refuses it, in its own words.
    pub(crate) refused: Option<Reason>,
    /// How it ran it; `None` where there is only one way.
    pub(crate) way: Option<ServerChoice>,
    /// What SHOW CREATE TABLE prints of its tables afterwards.
    pub(crate) leaves: Vec<(TableName, String)>,
}

/// By the number of the statement. One that is not here was not played.
pub(crate) type RehearsalResults = BTreeMap<usize, RehearsalResult>;

/// Plays the statements on a node.
///
/// # Errors
/// When the account may not do that, or the node does not answer. Nothing but scratch databases was touched; what could not
/// be dropped is dropped by the next [`super::database::clean`].
pub(crate) async fn run_on_copies(
    connector: &Connector,
    node: &Node,
    analyses: &[Analysis],
    tables: &BTreeMap<TableName, TableFacts>,
    settings: &Settings,
) -> Result<RehearsalResults, ClusterError> {
    let purpose = purpose(analyses);
    let kept = match &purpose {
        Some(purpose) => connector.kept_for(node, purpose).await,
        None => None,
    };
    let is_set = kept.is_some();
    let mut session = match kept {
        Some(session) => session,
        None => on_trial(connector, node).await?,
    };
    let mut rehearsal = Rehearsal {
        scratch: ScratchDatabase::new(&mut session, settings).await?,
        dialect: settings.dialect,
        mode: None,
        unsure: BTreeSet::new(),
        reworded: BTreeSet::new(),
        unlike: BTreeSet::new(),
        routines: BTreeSet::new(),
        lost: false,
        is_set,
        shown: RehearsalResults::new(),
    };
    let played = rehearsal.all(&mut session, analyses, tables).await;
    rehearsal.scratch.drop_all(&mut session).await?;
    match purpose.filter(|_| played.is_ok()) {
        Some(purpose) => connector.keep_for(&purpose, session).await,
        None => session.close().await,
    }
    played.map(|()| rehearsal.shown)
}

/// What the session is set up for after the rehearsal. `None` where that does not serve another one: its SETs must all come first,
/// and change nothing of how tables are copied.
fn purpose(analyses: &[Analysis]) -> Option<String> {
    const HARMLESS: [&str; 3] = ["SET foreign_key_checks = ", "SET sql_mode = ", "SET unique_checks = "];
    let is_set = |analysis: &&Analysis| analysis.role == StatementRole::Session;
    let sets: Vec<&str> = analyses.iter().take_while(is_set).map(|analysis| analysis.source.sql.as_str()).collect();
    let is_harmless = |sql: &&str| {
        let value = HARMLESS.iter().find_map(|head| sql.strip_prefix(head));
        value.is_some_and(|value| value.chars().all(|char| char.is_ascii_alphanumeric() || "'_,".contains(char)))
    };
    let serves = sets.len() == analyses.iter().filter(is_set).count() && sets.iter().all(is_harmless);
    serves.then(|| format!("rehearsal {}", sets.join(";")))
}

struct Rehearsal {
    scratch: ScratchDatabase,
    /// How the current statement was read.
    dialect: Dialect,
    /// How the server reads in this session, as far as that was asked.
    mode: Option<Dialect>,
    /// Tables that are not as the migration would have them here: what the server misses in them means nothing.
    unsure: BTreeSet<TableName>,
    /// Tables that the server prints in other words than the real ones.
    reworded: BTreeSet<TableName>,
    /// Statements about triggers of tables that cannot be copied.
    unlike: BTreeSet<usize>,
    /// What the migration makes and is not played, in lower case.
    routines: BTreeSet<String>,
    /// Something was not played that any table may depend on.
    lost: bool,
    /// The session has run the SETs in an earlier rehearsal.
    is_set: bool,
    shown: RehearsalResults,
}

impl Rehearsal {
    async fn all(
        &mut self,
        session: &mut Session,
        analyses: &[Analysis],
        tables: &BTreeMap<TableName, TableFacts>,
    ) -> Result<(), ClusterError> {
        self.copy(session, analyses, tables).await?;
        let mut database = None;
        for analysis in analyses {
            if analysis.source.database != database {
                database.clone_from(&analysis.source.database);
                if let Some(scratch) = database.as_ref().and_then(|name| self.scratch.of(name)) {
                    let enter = format!("USE {}", quote_name(scratch));
                    session.send_ahead(&[&enter, SQL_MODE]).await?;
                    server_only(session.query(&enter).await)?;
                }
            }
            if analysis.role != StatementRole::Session && !self.follow_dialect(session, analysis).await? {
                // The plan refuses it.
                self.lost = true;
                continue;
            }
            match analysis.role {
                StatementRole::Session if self.is_set => {}
                StatementRole::Session => self.set(session, analysis).await?,
                StatementRole::Change if self.unlike.contains(&analysis.index) => {}
                StatementRole::Change if is_rehearsed(analysis.effect.kind, &analysis.source.sql, analysis.dialect) => {
                    self.statement(session, analysis).await?
                }
                StatementRole::Change if changes_no_table(analysis.effect.kind) => {
                    self.routines.extend(analysis.effect.object.as_ref().map(|name| name.to_lowercase()));
                }
                StatementRole::Change => {
                    self.read(session, analysis).await?;
                    self.lost = true;
                }
                StatementRole::Rows => self.rows(session, analysis).await?,
                StatementRole::LeftOut(_) => {}
                // The plan refuses it, and goes on as if it had run.
                StatementRole::Unsupported(_) => {
                    let names: Vec<TableName> = analysis.effect.tables.iter().map(|name| self.fold(name)).collect();
                    self.unsure.extend(names);
                }
            }
        }
        Ok(())
    }

    /// Makes the scratch databases, and in them empty copies of the tables concerned and of those tied to them by foreign keys.
    async fn copy(
        &mut self,
        session: &mut Session,
        analyses: &[Analysis],
        facts: &BTreeMap<TableName, TableFacts>,
    ) -> Result<(), ClusterError> {
        let mut wanted: BTreeSet<TableName> = analyses.iter().flat_map(mentioned).collect();
        let tied = |name: &TableName| {
            let facts = facts.get(name);
            facts
                .into_iter()
                .flat_map(|facts| facts.refers_to.iter().chain(&facts.referred_by))
                .cloned()
                .collect::<Vec<_>>()
        };
        let more: Vec<TableName> = wanted.iter().flat_map(tied).collect();
        wanted.extend(more);
        let mut databases: BTreeSet<String> = wanted.iter().map(|table| table.database.clone()).collect();
        for analysis in analyses {
            databases.extend(analysis.source.database.clone());
            databases.extend(self.scratch.named(&analysis.source.sql, analysis.dialect).0);
        }
        let makes = analyses.iter().any(|analysis| analysis.effect.kind == Kind::CreateDatabase);
        for database in &databases {
            self.scratch.add(session, database, makes).await?;
        }
        for name in wanted {
            let name = self.fold(&name);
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
                self.scratch.copy_trigger(session, &name.database, trigger).await?;
            }
        }
        // DROP TRIGGER does not name the table. It comes with the trigger.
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

    fn is_unsure(&self, analysis: &Analysis) -> bool {
        self.lost || mentioned(analysis).any(|name| self.unsure.contains(&self.fold(&name)))
    }

    /// Follows what shapes the session. It decides how the texts after it are read.
    async fn set(&mut self, session: &mut Session, analysis: &Analysis) -> Result<(), ClusterError> {
        if has_safe_engines(&analysis.source.sql, analysis.dialect) {
            server_only(
                evaluate(session, analysis.to_try(), analysis.dialect, analysis.source.database.as_deref()).await,
            )?;
            still_on_trial(session).await?;
        }
        self.mode = None;
        Ok(())
    }

    /// Whether the server reads the statement as it was read here.
    async fn follow_dialect(&mut self, session: &mut Session, analysis: &Analysis) -> Result<bool, ClusterError> {
        if self.mode != Some(analysis.dialect) && reads_alike(session, analysis.dialect).await? {
            self.mode = Some(analysis.dialect);
            self.dialect = analysis.dialect;
        }
        Ok(self.mode == Some(analysis.dialect))
    }

    /// Has the server read the text of a statement that is not run, because it works on files of the real table.
    async fn read(&mut self, session: &mut Session, analysis: &Analysis) -> Result<(), ClusterError> {
        // A connection has a password, and the server logs what it reads.
        if !matches!(analysis.effect.kind, Kind::AlterTable | Kind::CreateTable)
            || names(&analysis.source.sql, &["CONNECTION"])
        {
            return Ok(());
        }
        match session.query(&format!("PREPARE galera_schema FROM {}", hex_text(&analysis.source.sql))).await {
            Err(error) if error.code() == Some(server_error::PARSE_ERROR) => {
                self.refused(session, analysis, error).await
            }
            answer => server_only(answer),
        }
    }

    async fn statement(&mut self, session: &mut Session, analysis: &Analysis) -> Result<(), ClusterError> {
        let sql = self.scratch.renamed(&analysis.source.sql, self.dialect);
        match self.cheapest(session, analysis, &sql).await {
            Ok(way) => {
                let leaves = self.left(session, analysis).await?;
                self.shown.insert(analysis.index, RehearsalResult { refused: None, way, leaves });
                Ok(())
            }
            Err(error) => self.refused(session, analysis, error).await,
        }
    }

    /// Runs a statement in the cheapest way that the server takes. `None` where there is only one.
    async fn cheapest(
        &self,
        session: &mut Session,
        analysis: &Analysis,
        sql: &str,
    ) -> Result<Option<ServerChoice>, ClusterError> {
        let shows: Vec<String> = self.to_show(analysis).map(|name| self.scratch.show(name)).collect();
        let shows = shows.iter().map(String::as_str);
        let Some(rules) = analysis.judgement.algorithm else {
            session.send_ahead(&[Session::as_one(sql).as_str()].into_iter().chain(shows).collect::<Vec<_>>()).await?;
            return self.scratch.run(session, sql, false).await.map(|()| None);
        };
        // A copy asks for the next row until there is none, so that even the copy of an empty table shows.
        let mut way = ServerChoice { algorithm: Algorithm::Instant, lock: Some(Lock::None) };
        while let Some(lock) = way.lock
            && let Some(text) = in_this_way(sql, self.dialect, way.algorithm, lock)
        {
            let one = Session::as_one(&text);
            session
                .send_ahead(&[ROWS_READ, &one, ROWS_READ].into_iter().chain(shows.clone()).collect::<Vec<_>>())
                .await?;
            let before = rows_read(session).await?;
            match self.scratch.run(session, &text, false).await {
                Ok(()) => {
                    // ALGORITHM=INSTANT is taken for some copies too.
                    if rows_read(session).await? > before {
                        way.algorithm = Algorithm::Copy;
                    }
                    return Ok(Some(way));
                }
                Err(ClusterError::Server { code, message, .. }) if NEEDS_MORE.contains(&code) => {
                    let Some(next) = next(way, &message) else { break };
                    way = next;
                }
                // The plain text gets plain words.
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

    /// The tables whose copies show what a statement leaves.
    fn to_show<'a>(&'a self, analysis: &'a Analysis) -> impl Iterator<Item = &'a TableName> {
        use Kind as K;
        let defines = matches!(analysis.effect.kind, K::AlterTable | K::CreateTable | K::CreateIndex | K::DropIndex);
        let shows = defines && !self.is_unsure(analysis);
        analysis.effect.tables.iter().filter(move |name| shows && !self.reworded.contains(&self.fold(name)))
    }

    /// How the tables of a statement are defined after it.
    async fn left(&self, session: &mut Session, analysis: &Analysis) -> Result<Vec<(TableName, String)>, ClusterError> {
        let mut left = Vec::new();
        for name in self.to_show(analysis) {
            match self.scratch.shown(session, name).await {
                Ok(create) => left.push((name.clone(), create)),
                // It has another name now.
                Err(ClusterError::Server { .. }) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(left)
    }

    /// Has the server look up what a row change names. Nothing is run.
    async fn rows(&mut self, session: &mut Session, analysis: &Analysis) -> Result<(), ClusterError> {
        /// A table, a column, or as many values as columns.
        const NAMES: [u16; 5] = [1146, 1054, 1109, 1110, 1136];
        /// Longer ones have few tables and many values.
        const LONGEST: usize = 100_000;
        if analysis.effect.kind != Kind::Dml || self.is_unsure(analysis) || analysis.source.sql.len() > LONGEST {
            return Ok(());
        }
        let sql = format!("EXPLAIN {}", self.scratch.renamed(&analysis.source.sql, self.dialect));
        match self.scratch.run(session, &sql, false).await {
            Err(error) if error.code().is_some_and(|code| NAMES.contains(&code)) => {
                self.refused(session, analysis, error).await
            }
            answer => server_only(answer),
        }
    }

    /// Keeps the server's refusal where it is one of the statement, and not of the scratch databases.
    async fn refused(
        &mut self,
        session: &mut Session,
        analysis: &Analysis,
        error: ClusterError,
    ) -> Result<(), ClusterError> {
        /// Full disks, locks, privileges, limits and settings of the node; the tables of a MERGE table, which are not copied; what an
        /// old server does not run as a prepared text.
        const OF_THE_NODE: [u16; 20] = [
            1021, 1030, 1041, 1044, 1114, 1142, 1143, 1168, 1205, 1213, 1227, 1290, 1295, 1317, 1370, 1410, 1419, 1666,
            1836, 1969,
        ];
        /// Databases, tables, columns, keys, parents of foreign keys, triggers that are not there, or are there already.
        const NAMES: [u16; 19] = [
            1005, 1049, 1050, 1051, 1054, 1060, 1061, 1072, 1091, 1146, 1176, 1215, 1347, 1356, 1359, 1360, 1822, 1824,
            4092,
        ];
        let ClusterError::Server { code, message, .. } = error else { return Err(error) };
        let of_the_copies = match code {
            server_error::SP_DOES_NOT_EXIST => self.has_routine(session, &message).await?,
            // `name.` may have been a table or an alias, and now it is a scratch database.
            _ if !self.scratch.named(&analysis.source.sql, self.dialect).1.is_empty() => true,
            code => NAMES.contains(&code) && self.is_unsure(analysis),
        };
        if !of_the_copies && !OF_THE_NODE.contains(&code) {
            let message = self.scratch.real(&message);
            let text = sentence(format!("The server refuses this statement with error {code}: {message}"));
            let reason = Reason::new(reason_code::REFUSED_BY_SERVER, text);
            self.shown.insert(analysis.index, RehearsalResult { refused: Some(reason), ..RehearsalResult::default() });
        }
        // What the statements after it find in its tables is not what the migration would leave.
        let names: Vec<TableName> =
            analysis.effect.tables.iter().chain(&analysis.mentions).map(|name| self.fold(name)).collect();
        self.lost |= names.is_empty();
        self.unsure.extend(names);
        Ok(())
    }

    /// Whether there is a routine that the server misses here: none is copied, so that none can run.
    async fn has_routine(&self, session: &mut Session, message: &str) -> Result<bool, ClusterError> {
        // `FUNCTION scratch.f does not exist`
        let named = message.split(' ').nth(1).and_then(|name| name.split_once('.'));
        let Some((scratch, name)) = named else { return Ok(true) };
        let database = self.scratch.real(scratch);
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

/// The cheapest way that the server's refusal names: `.. Try ALGORITHM=COPY`, `.. Try LOCK=SHARED`.
fn next(way: ServerChoice, message: &str) -> Option<ServerChoice> {
    let (_, tried) = message.rsplit_once("Try ")?;
    let algorithms = [Algorithm::Nocopy, Algorithm::Inplace, Algorithm::Copy];
    let named = |word: &str, value: &str| tried.starts_with(&format!("{word}={value}"));
    let algorithm = algorithms.into_iter().find(|one| named("ALGORITHM", one.keyword()));
    let lock = [Lock::Shared, Lock::Exclusive].into_iter().find(|one| named("LOCK", one.keyword()));
    let next = ServerChoice { algorithm: algorithm.unwrap_or(way.algorithm), lock: lock.or(way.lock) };
    // Each step asks for more, so there is an end.
    (next > way).then_some(next)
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

/// Whether tables are the same after a statement that is not played.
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

/// Whether a statement works in scratch databases only, and nothing that it makes runs by itself. Accounts, plugins and files
/// belong to the whole server.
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
    // ALTER TABLE has no use for the directories of a whole table (`Sql_cmd_alter_table::execute` in the server's source).
    let placed = names(sql, &["DIRECTORY"]) && (kind != K::AlterTable || names(sql, &["PARTITION"]));
    scratch && !placed && has_safe_engines(sql, dialect) && !names(sql, &["CONNECTION", "TABLESPACE"])
}

fn names(sql: &str, words: &[&str]) -> bool {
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
            assert_eq!(next(first, message), Some(ServerChoice { algorithm, lock: Some(lock) }));
        }
        let copy = ServerChoice { algorithm: Algorithm::Copy, lock: Some(Lock::Shared) };
        assert_eq!(next(copy, "ALGORITHM=COPY is not supported. Try ALGORITHM=INPLACE"), None);
        assert_eq!(next(first, "That is not supported"), None);
    }
}
