//! One connection to one node.
//!
//! A read-only session repeats a query that DDL has ended (error 1213), up to 20 times. To save round trips,
//! `Session::send_ahead` sends the next queries of a step at once, and `pool.rs` saves logins.

mod ddl_guard;
pub(super) mod locking;
mod pipeline;
pub(super) mod pool;
pub(crate) mod transaction;

use std::future::Future;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use mysql_async::prelude::{Protocol, Queryable};
use mysql_async::{Conn, Params, QueryResult};

use pipeline::{MissingPlugins, Pipeline, is_read_only};
use pool::WayBack;

use super::error::server_error;
use super::login::Login;
use super::sql_log::SqlLog;
use super::{ClusterError, Rows};
use crate::plan::script::line::{Route, database_after};
use crate::retry::{Backoff, retry};
use crate::server_error;
use crate::sql::{ServerVersion, hex_text};
use crate::wire::Connection;
use crate::wsrep_status::{self, WsrepStatus};

/// The results of statements up to the first that failed, and its error.
type UpToError = (Vec<Rows>, Option<ClusterError>);

/// What a statement without rows did.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Outcome {
    /// Rows that were changed; above 0 after an ALTER TABLE means that it copied.
    pub affected_rows: u64,
    /// How many warnings `SHOW WARNINGS` holds.
    pub warnings: u16,
    /// The server's remark, such as `Records: 0  Duplicates: 0  Warnings: 0`.
    pub info: String,
}

impl Outcome {
    fn of(conn: &Conn) -> Self {
        Self { affected_rows: conn.affected_rows(), warnings: conn.get_warnings(), info: conn.info().into_owned() }
    }
}

/// One connection to one node.
///
/// The connection itself is moved out of the session while a statement is under way and only put back when its answer
/// has been read to the end. A statement that was timed out, cancelled or cut off therefore leaves a session without a
/// connection behind, by construction.
#[derive(Debug)]
pub struct Session {
    node: Arc<str>,
    conn: Option<Connection>,
    thread_id: u32,
    version: String,
    account: String,
    /// How often a query is sent again after DDL in TOI has ended it. Only an observer does so: it changes no rows.
    pub(super) retries: u32,
    pub(super) login: Arc<Login>,
    pipeline: Pipeline,
    pub(super) missing_plugins: MissingPlugins,
    /// Where the session is kept after [`Session::close`]. Any statement that may change the session clears this.
    pub(super) way_back: Option<WayBack>,
    /// The shortest time that an answer has taken.
    round_trip: Duration,
    /// DDL passes only through [`Session::execute_ddl`].
    refuses_ddl: bool,
    log: SqlLog,
    /// The default database that a query has last chosen, for the log.
    database: Option<String>,
}

impl Session {
    pub(super) fn new(conn: Connection, login: Login, log: SqlLog) -> Self {
        let (node, thread_id) = (Arc::from(login.node.name.as_str()), conn.client.id());
        Self {
            node,
            thread_id,
            conn: Some(conn),
            version: String::new(),
            account: String::new(),
            retries: 0,
            login: Arc::new(login),
            pipeline: Pipeline::default(),
            missing_plugins: MissingPlugins::default(),
            way_back: None,
            round_trip: Duration::MAX,
            refuses_ddl: false,
            log,
            database: None,
        }
    }

    pub(super) fn set_version_and_account(&mut self, version: String, account: String) {
        self.version = version;
        self.account = account;
    }

    /// The account that is logged in, as GRANT has it: `'user'@'host'`.
    pub fn account(&self) -> &str {
        &self.account
    }

    pub fn node(&self) -> &str {
        &self.node
    }

    /// The server's own number for this connection, to be killed by.
    pub fn thread_id(&self) -> u32 {
        self.thread_id
    }

    /// What `VERSION()` says.
    pub(crate) fn version_text(&self) -> &str {
        &self.version
    }

    /// The server's version.
    ///
    /// # Errors
    /// When it is none that is known.
    pub fn version(&self) -> Result<ServerVersion, ClusterError> {
        self.version.parse::<ServerVersion>().map_err(|error| ClusterError::Unsupported(error.to_string()))
    }

    /// How far away the node is: the shortest time that an answer has taken.
    pub(crate) fn round_trip(&self) -> Duration {
        self.round_trip
    }

    /// Whether the session can take another statement.
    pub fn is_usable(&self) -> bool {
        self.conn.is_some()
    }

    /// The rows of one query, within the time limit for queries.
    pub async fn query(&mut self, sql: &str) -> Result<Rows, ClusterError> {
        Ok(self.query_all(sql).await?.into_iter().next().unwrap_or_default())
    }

    /// The rows of every query in `sql`, which may hold several, separated by `;`, in one round trip. Statements
    /// without rows leave no entry.
    ///
    /// # Errors
    /// As [`Session::query`]; what follows an error is not run.
    pub(crate) async fn query_all(&mut self, sql: &str) -> Result<Vec<Rows>, ClusterError> {
        self.query_all_within(sql, self.login.timeouts.query).await
    }

    /// Statements that give `N` results. Any other number of them is an error.
    pub(crate) async fn query_sets<const N: usize>(&mut self, sql: &str) -> Result<[Rows; N], ClusterError> {
        let sets = self.query_all(sql).await?;
        sets.try_into().map_err(|_| ClusterError::Shape {
            node: self.node.to_string(),
            what: format!("{N} results were expected"),
        })
    }

    /// As [`Session::query_all`], within a time limit of its own.
    pub(crate) async fn query_all_within(&mut self, sql: &str, limit: Duration) -> Result<Vec<Rows>, ClusterError> {
        self.read(sql, None, limit).await
    }

    /// The node's Galera status, read again while it is garbled.
    ///
    /// # Errors
    /// As [`Session::query`].
    pub async fn wsrep_status(&mut self) -> Result<WsrepStatus, ClusterError> {
        Ok(retry!(
            1 + wsrep_status::RETRIES,
            Backoff::Steady(0),
            WsrepStatus::new(self.query(wsrep_status::QUERY).await?.pairs()?),
            status if status.is_garbled()
        ))
    }

    /// Runs one statement that somebody else wrote. The server takes the text for one statement: where it reads quotes or comments in
    /// another way than we do, a second one that hides in it is an error (1064), and nothing runs.
    ///
    /// # Errors
    /// As [`Session::query`]. Some statements cannot be run in this way (1295), on old servers more than on new ones.
    pub async fn one(&mut self, sql: &str, limit: Duration) -> Result<Rows, ClusterError> {
        Ok(self.query_all_within(&Self::single_statement_sql(sql), limit).await?.into_iter().next().unwrap_or_default())
    }

    /// What [`Session::one`] sends.
    pub(crate) fn single_statement_sql(sql: &str) -> String {
        format!("EXECUTE IMMEDIATE {}", hex_text(sql))
    }

    /// The rows of one query that may read much: the server itself ends it after `limit`, whatever the session's own limit is
    /// ([`ClusterError::is_statement_timeout`]).
    ///
    /// # Errors
    /// As [`Session::query`].
    pub async fn ask(&mut self, sql: &str, limit: Duration) -> Result<Rows, ClusterError> {
        /// Extra time on the client, so that the server's answer comes first.
        const CLIENT_TIMEOUT_GRACE: Duration = Duration::from_secs(5);
        // 0 would be no limit.
        let seconds = limit.as_secs_f64().max(0.001);
        // The clock starts with the outer statement.
        let limited =
            format!("SET STATEMENT max_statement_time = {seconds:.3} FOR EXECUTE IMMEDIATE {}", hex_text(sql));
        Ok(self.query_all_within(&limited, limit + CLIENT_TIMEOUT_GRACE).await?.into_iter().next().unwrap_or_default())
    }

    /// The rows of one query with bound values.
    ///
    /// # Errors
    /// As [`Session::query`].
    pub(crate) async fn query_with(&mut self, sql: &str, values: impl Into<Params>) -> Result<Rows, ClusterError> {
        let sets = self.read(sql, Some(values.into()), self.login.timeouts.query).await?;
        Ok(sets.into_iter().next().unwrap_or_default())
    }

    /// Runs a statement as it stands. `None` waits as long as it takes.
    ///
    /// # Errors
    /// As [`Session::query`].
    pub async fn execute(&mut self, sql: &str, limit: Option<Duration>) -> Result<Outcome, ClusterError> {
        self.check_for_ddl(sql)?;
        self.execute_ddl(None, sql, limit).await
    }

    /// As [`Session::execute`] without a limit. The `results` get the rows that the statement returns, also before an error.
    pub(crate) fn execute_reading<'a>(
        &'a mut self,
        sql: &'a str,
        results: &'a mut Vec<Rows>,
    ) -> BoxFuture<'a, Result<Outcome, ClusterError>> {
        Box::pin(async move {
            self.check_for_ddl(sql)?;
            self.pipeline.clear();
            self.way_back = None;
            let node = Arc::clone(&self.node);
            self.run(None, async |conn| {
                read_sets(conn.query_iter(sql).await, &node, results).await.map(|()| Outcome::of(conn))
            })
            .await
        })
    }

    /// Makes this session refuse DDL, so that none reaches a node past the code that makes it safe.
    pub(crate) fn refusing_ddl(self) -> Self {
        Self { refuses_ddl: true, ..self }
    }

    fn check_for_ddl(&self, sql: &str) -> Result<(), ClusterError> {
        if self.refuses_ddl
            && let Some(verb) = ddl_guard::ddl_verb(sql)
        {
            let text =
                format!("A {verb} statement was not sent, because it was not ordered against writes. This is a bug.");
            return Err(ClusterError::Unsupported(text));
        }
        Ok(())
    }

    /// As [`Session::execute`], also where the session refuses DDL. `tests/architecture.rs` lists who may call this.
    /// With a `route`, the statement goes into the run's record. Only the journal's own DDL has none.
    pub(crate) fn execute_ddl<'a>(
        &'a mut self,
        route: Option<Route>,
        sql: &'a str,
        limit: Option<Duration>,
    ) -> BoxFuture<'a, Result<Outcome, ClusterError>> {
        Box::pin(async move {
            self.pipeline.clear();
            self.way_back = None;
            let begun = route.map(|route| self.log.begin(&self.node, route, self.database.clone(), sql));
            let outcome = self
                .run(limit, async |conn| {
                    let result = conn.query_iter(sql).await?;
                    result.drop_result().await?;
                    Ok(Outcome::of(conn))
                })
                .await;
            if let Some(begun) = begun {
                self.log.end(begun, outcome.as_ref().err());
            }
            outcome
        })
    }

    /// Ends the session, or keeps it for the command's next step.
    pub async fn close(mut self) {
        self.pipeline.clear();
        let unkept = match self.way_back.clone().filter(|_| self.is_usable()) {
            Some(way_back) => way_back.keep(self),
            None => Some(self),
        };
        if let Some(session) = unkept {
            session.disconnect().await;
        }
    }

    /// Says good-bye to the server, so that it does not count an aborted connection.
    fn disconnect(mut self) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            if let Some(conn) = self.conn.take() {
                // A node that takes no more packets must not hold the command up.
                let _ = tokio::time::timeout(Duration::from_secs(1), conn.disconnect()).await;
            }
        })
    }

    /// Runs a query, with its retries. The limit holds for all of them together.
    fn read<'a>(
        &'a mut self,
        sql: &'a str,
        values: Option<Params>,
        limit: Duration,
    ) -> BoxFuture<'a, Result<Vec<Rows>, ClusterError>> {
        Box::pin(async move {
            self.check_for_ddl(sql)?;
            if self.refuses_ddl
                && let Some(database) = database_after(sql)
            {
                self.database = Some(database);
            }
            if let Some(answer) = self.pipeline.take(sql) {
                return answer;
            }
            self.way_back.take_if(|_| !is_read_only(sql));
            let (node, retries) = (Arc::clone(&self.node), self.retries);
            let begun = sql.starts_with("SET GLOBAL ").then(|| self.log.begin(&self.node, Route::Local, None, sql));
            let outcome = self
                .run(Some(limit), async |conn| {
                    retry!(
                        1 + retries,
                        Backoff::Steady(20),
                        {
                            let mut sets = Vec::new();
                            let read = match values.clone() {
                                None => read_sets(conn.query_iter(sql).await, &node, &mut sets).await,
                                Some(values) => read_prepared(conn, sql, values, &node, &mut sets).await,
                            };
                            read.map(|()| sets)
                        },
                        Err(mysql_async::Error::Server(error)) if error.code == server_error::LOCK_DEADLOCK
                    )
                })
                .await;
            if let Some(begun) = begun {
                self.log.end(begun, outcome.as_ref().err());
            }
            outcome
        })
    }

    /// Runs statements up to the first error. Returns the results before it, and that error.
    fn run_until_error<'a>(
        &'a mut self,
        sql: &'a str,
        limit: Duration,
    ) -> BoxFuture<'a, Result<UpToError, ClusterError>> {
        Box::pin(async move {
            self.way_back.take_if(|_| !is_read_only(sql));
            let (node, mut sets) = (Arc::clone(&self.node), Vec::new());
            match self
                .run(Some(limit), async |conn| read_sets(conn.query_iter(sql).await, &node, &mut sets).await)
                .await
            {
                Ok(()) => Ok((sets, None)),
                Err(error) if self.is_usable() => Ok((sets, Some(error))),
                Err(error) => Err(error),
            }
        })
    }

    async fn run<T>(
        &mut self,
        limit: Option<Duration>,
        work: impl AsyncFnOnce(&mut Conn) -> mysql_async::Result<T>,
    ) -> Result<T, ClusterError> {
        let Some(mut conn) = self.conn.take() else {
            return Err(ClusterError::Unusable { node: self.node.to_string() });
        };
        let began = Instant::now();
        let answer = tokio::select! {
            answer = within(limit, work(&mut conn.client)) => answer,
            // What may take as long as it likes is watched by whoever sent it.
            () = self.login.wait_until_frozen(self.login.timeouts.connect), if limit.is_some() => {
                return Err(self.interrupted("it does not reply".to_owned()));
            }
        };
        match answer {
            Some(Ok(value)) => {
                self.round_trip = self.round_trip.min(began.elapsed());
                self.conn = Some(conn);
                Ok(value)
            }
            Some(Err(mysql_async::Error::Server(error))) => {
                self.conn = Some(conn);
                Err(server_error(&self.node, &self.account, error))
            }
            Some(Err(error)) => Err(self.interrupted(super::error::bare_message(&error))),
            None => {
                let seconds = limit.unwrap_or_default().as_secs_f64();
                Err(self.interrupted(format!("no answer within {seconds} seconds")))
            }
        }
    }

    fn interrupted(&self, why: String) -> ClusterError {
        ClusterError::Interrupted { node: self.node.to_string(), why }
    }
}

/// Prepares a statement, reads its answer, and closes it, also after an error. This is the only use of the binary protocol, so a
/// session holds no statement between two queries: `max_prepared_stmt_count` is one limit for the application and for us.
/// Closing takes no round trip. If this future is dropped, the connection ends, and the statement with it.
async fn read_prepared(
    conn: &mut Conn,
    sql: &str,
    values: Params,
    node: &Arc<str>,
    sets: &mut Vec<Rows>,
) -> mysql_async::Result<()> {
    let statement = conn.prep(sql).await?;
    let read = read_sets(conn.exec_iter(&statement, values).await, node, sets).await;
    if read.as_ref().is_err_and(mysql_async::Error::is_fatal) {
        return read;
    }
    conn.close(statement).await.and(read)
}

/// Reads an answer to its end. Statements without rows leave no entry.
async fn read_sets(
    answer: mysql_async::Result<QueryResult<'_, 'static, impl Protocol>>,
    node: &Arc<str>,
    sets: &mut Vec<Rows>,
) -> mysql_async::Result<()> {
    let mut result = answer?;
    while !result.is_empty() {
        let columns: Arc<[String]> = result.columns_ref().iter().map(|column| column.name_str().into_owned()).collect();
        let rows = result.collect::<mysql_async::Row>().await?;
        if !columns.is_empty() {
            let rows = rows.into_iter().map(mysql_async::Row::unwrap).collect();
            sets.push(Rows::new(Arc::clone(node), columns, rows));
        }
    }
    // The error of a second or later statement looks like an empty result until it is asked for.
    result.drop_result().await
}

/// The value of a future, or `None` when it took longer than `limit`.
async fn within<T>(limit: Option<Duration>, work: impl Future<Output = T>) -> Option<T> {
    match limit {
        Some(limit) => tokio::time::timeout(limit, work).await.ok(),
        None => Some(work.await),
    }
}
