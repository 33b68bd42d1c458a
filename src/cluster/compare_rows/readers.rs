//! One session with each node that is compared, and the same query on all of them.

use std::time::Duration;

use tokio::time::Instant;

use super::pace::{Pace, Speed};
use crate::cluster::{ClusterError, Connector, Node, Rows, Session};
use crate::join::join_all;

/// What `verify::rows` needs of a session, whatever the node's globals say.
const SESSION_SETUP_SQL: &str = "SET SESSION time_zone = '+00:00', sql_mode = 'ALLOW_INVALID_DATES', sql_notes = 0, sql_big_selects = 1, \
    group_concat_max_len = 16777216, wsrep_dirty_reads = 0; SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ";

/// A query that fails on a node that is cut off or cannot catch up.
const CATCH_UP_QUERY: &str = "SET STATEMENT wsrep_sync_wait = 1 FOR SELECT 1";

/// What one node said.
pub(super) struct Answer {
    pub(super) rows: Rows,
    /// The server has cut or converted something, so the rows prove nothing.
    pub(super) warned: bool,
    /// By the node's clock, so without the network and without the time in which it caught up.
    took: Duration,
}

pub(super) struct Readers {
    nodes: Vec<Node>,
    sessions: Vec<Session>,
    /// `wsrep_cluster_state_uuid`.
    pub(super) cluster: String,
    pub(super) pace: Pace,
    /// What a query takes that reads nothing.
    pub(super) round_trip: Duration,
    /// How much longer than `query_timeout` a query may take.
    pub(super) extra_time: Duration,
}

struct Opened {
    session: Session,
    cluster: String,
    member: String,
    round_trip: Duration,
}

async fn open(connector: &Connector, node: &Node) -> Result<Opened, ClusterError> {
    let mut session = connector.observer(node).await?;
    session.query_all(&format!("{SESSION_SETUP_SQL}; {CATCH_UP_QUERY}")).await?;
    let mut round_trip = Duration::MAX;
    for _ in 0..3 {
        let began = Instant::now();
        session.query(CATCH_UP_QUERY).await?;
        round_trip = round_trip.min(began.elapsed());
    }
    let status = session.wsrep_status().await?;
    let [cluster, member] = ["wsrep_cluster_state_uuid", "wsrep_gcomm_uuid"].map(|name| status.text(name).to_owned());
    Ok(Opened { session, cluster, member, round_trip })
}

impl Readers {
    /// Sessions with the nodes that can be read; and the others, each with the reason.
    pub(super) async fn open(connector: &Connector, nodes: &[Node], speed: Speed) -> (Self, Vec<(String, String)>) {
        let (cluster, round_trip, extra_time) = Default::default();
        let pace = Pace::new(speed);
        let mut readers = Self { nodes: Vec::new(), sessions: Vec::new(), cluster, pace, round_trip, extra_time };
        let (mut members, mut missing) = (Vec::new(), Vec::new());
        for (node, opened) in nodes.iter().zip(join_all(nodes.iter().map(|node| open(connector, node))).await) {
            match opened {
                Ok(opened) if !opened.member.is_empty() && members.contains(&opened.member) => {
                    missing.push((
                        node.name.clone(),
                        "Its address leads to the same server as another node's.".to_owned(),
                    ));
                    opened.session.close().await;
                }
                Ok(opened) => {
                    members.push(opened.member);
                    readers.nodes.push(node.clone());
                    readers.sessions.push(opened.session);
                    readers.cluster = opened.cluster;
                    readers.round_trip = readers.round_trip.max(opened.round_trip);
                }
                Err(error) => missing.push((node.name.clone(), error.to_string())),
            }
        }
        (readers, missing)
    }

    /// New sessions after an error. Gives the nodes that are lost.
    pub(super) async fn reopen(&mut self, connector: &Connector) -> Vec<(String, String)> {
        let (new, missing) = Self::open(connector, &self.nodes, self.pace.speed).await;
        std::mem::replace(self, new).close().await;
        missing
    }

    pub(super) async fn close(self) {
        join_all(self.sessions.into_iter().map(Session::close)).await;
    }

    pub(super) fn len(&self) -> usize {
        self.nodes.len()
    }

    pub(super) fn names(&self) -> Vec<String> {
        self.nodes.iter().map(|node| node.name.clone()).collect()
    }

    /// Runs `sql` unchanged on all nodes.
    pub(super) async fn query_all_verbatim<const N: usize>(
        &mut self,
        sql: &str,
    ) -> Result<Vec<[Rows; N]>, ClusterError> {
        join_all(self.sessions.iter_mut().map(|session| session.query_sets(sql))).await.into_iter().collect()
    }

    /// Rests for as long as the load of the cluster demands.
    pub(super) async fn rest(&mut self) {
        self.pace.rest(&mut self.sessions).await;
    }

    /// A query on all nodes at once. Each first applies what the cluster has committed so far.
    pub(super) async fn ask(&mut self, sql: &str) -> Result<Vec<Answer>, ClusterError> {
        let extra_time = self.extra_time;
        let answers = join_all(self.sessions.iter_mut().map(|session| ask(session, sql, extra_time))).await;
        let answers: Vec<Answer> = answers.into_iter().collect::<Result<_, _>>()?;
        self.pace.record_work(longest(&answers));
        Ok(answers)
    }

    /// As [`Readers::ask`], where a warning is an error.
    pub(super) async fn read(&mut self, sql: &str) -> Result<Vec<Rows>, ClusterError> {
        let answers = self.ask(sql).await?;
        answers.into_iter().zip(&self.sessions).map(|(answer, session)| rows_unless_warned(answer, session)).collect()
    }

    /// As [`Readers::read`], on one node.
    pub(super) async fn read_one(&mut self, node: usize, sql: &str) -> Result<Rows, ClusterError> {
        let session = &mut self.sessions[node];
        let answer = ask(session, sql, self.extra_time).await?;
        self.pace.record_work(answer.took);
        rows_unless_warned(answer, session)
    }
}

/// How long the slowest node worked.
pub(super) fn longest(answers: &[Answer]) -> Duration {
    answers.iter().map(|answer| answer.took).max().unwrap_or_default()
}

async fn ask(session: &mut Session, sql: &str, extra_time: Duration) -> Result<Answer, ClusterError> {
    /// The server's own answer to a timeout comes first.
    const GRACE: Duration = Duration::from_secs(5);
    let limit = session.login.timeouts.query + extra_time;
    let sql = format!(
        "SET STATEMENT wsrep_sync_wait = 1 FOR SELECT UNIX_TIMESTAMP(SYSDATE(6)); \
         SET STATEMENT max_statement_time = {:.3} FOR {sql}; SELECT UNIX_TIMESTAMP(NOW(6)), @@warning_count",
        limit.as_secs_f64()
    );
    let sets = session.query_all_within(&sql, limit + GRACE).await?;
    let short = || ClusterError::Shape { node: session.node().to_owned(), what: "a result is missing".to_owned() };
    let [before, rows, after] = <[Rows; 3]>::try_from(sets).map_err(|_| short())?;
    let (before, after) = before.first().zip(after.first()).ok_or_else(short)?;
    let took = Duration::try_from_secs_f64(after.get::<f64>(0)? - before.get::<f64>(0)?).unwrap_or_default();
    Ok(Answer { rows, warned: after.get::<u64>(1)? > 0, took })
}

fn rows_unless_warned(answer: Answer, session: &Session) -> Result<Rows, ClusterError> {
    let what = "it has a warning, so a value may have been cut or converted".to_owned();
    if answer.warned { Err(ClusterError::Shape { node: session.node().to_owned(), what }) } else { Ok(answer.rows) }
}
