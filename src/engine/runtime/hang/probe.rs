//! Samples all nodes again and again, and has the samples judged.

use std::time::Duration;

use tokio::time::{Instant, timeout};

use super::sample;
use super::table_cache::TableCache;
use crate::cluster::{ClusterError, Connector, Node, Session};
use crate::engine::runtime::signals::Stop;
use crate::engine::runtime::wait::Wait;
use crate::join::join_all;
use crate::run::hang::{Hang, Judgement, NodeSample, Round, judge};

/// A node that is frozen or out of reach must not delay the news of another.
const ANSWER_WITHIN: Duration = Duration::from_secs(2);
/// The pause between rounds while somebody waits for the judgement.
const ROUND_INTERVAL: Duration = Duration::from_millis(250);
/// More rounds than a judgement needs at that pace.
const ROUNDS: usize = 32;

/// Whether DDL hangs now. That takes two rounds, or some seconds where a node looks stuck.
pub(crate) async fn find_hang(connector: &Connector) -> Option<Hang> {
    let mut probe = Probe::new(connector);
    let mut judgement = probe.sample_and_judge(|_| true).await;
    for _ in 0..ROUNDS {
        Wait::new("the next look at the nodes", ROUND_INTERVAL, Stop::BY_DROP).sit_out().await;
        judgement = probe.sample_and_judge(|_| true).await;
        if judgement != Judgement::Undecided {
            break;
        }
    }
    probe.close_sessions().await;
    match judgement {
        Judgement::Hangs(hang) => Some(hang),
        Judgement::Clear | Judgement::Undecided => None,
    }
}

pub(super) struct Probe<'a> {
    connector: &'a Connector,
    nodes: Vec<ProbedNode<'a>>,
    began: Instant,
    rounds: Vec<Round>,
}

struct ProbedNode<'a> {
    node: &'a Node,
    session: Option<Session>,
    last_committed: Option<u64>,
    table_cache: TableCache,
    /// The last request has failed. Only the next sample asks again, so that the node delays nothing else.
    is_silent: bool,
}

impl<'a> Probe<'a> {
    pub(super) fn new(connector: &'a Connector) -> Self {
        let nodes = connector.nodes().iter().map(|node| ProbedNode {
            node,
            session: None,
            last_committed: None,
            table_cache: TableCache::default(),
            is_silent: false,
        });
        Self { connector, nodes: nodes.collect(), began: Instant::now(), rounds: Vec::new() }
    }

    /// Takes another round. `may_log_in` says, by name, which nodes may get a new session.
    pub(super) async fn sample_and_judge(&mut self, may_log_in: impl Fn(&str) -> bool) -> Judgement {
        let asked = self.nodes.iter_mut().filter(|probed| probed.session.is_some() || may_log_in(&probed.node.name));
        let answers = join_all(asked.map(|probed| timeout(ANSWER_WITHIN, probed.sample(self.connector)))).await;
        let mut nodes = Vec::new();
        for answer in answers.into_iter().flatten() {
            match answer {
                Ok(sample) => nodes.push(sample),
                Err(error) => tracing::debug!("A node was not checked for a hang: {error}"),
            }
        }
        if self.rounds.len() == ROUNDS {
            self.rounds.remove(0);
        }
        self.rounds.push(Round { at: self.began.elapsed(), nodes });
        judge(&self.rounds)
    }

    /// Ends the one kind of hang that can be ended without harm, on the nodes that `serves` names.
    pub(super) async fn unblock_ddl(&mut self, serves: impl Fn(&str) -> bool) {
        let asked = self.nodes.iter_mut().filter(|probed| !probed.is_silent && serves(&probed.node.name));
        // If that fails, the samples show the hang.
        join_all(asked.map(|probed| timeout(ANSWER_WITHIN, probed.unblock_ddl(self.connector)))).await;
    }

    pub(super) async fn close_sessions(&mut self) {
        join_all(self.nodes.iter_mut().filter_map(|probed| probed.session.take()).map(Session::close)).await;
    }
}

impl ProbedNode<'_> {
    async fn take_session(&mut self, connector: &Connector) -> Result<Session, ClusterError> {
        self.is_silent = true;
        match self.session.take() {
            Some(session) => Ok(session),
            None => connector.observer(self.node).await,
        }
    }

    fn put_back(&mut self, session: Session) {
        (self.session, self.is_silent) = (Some(session), false);
    }

    async fn unblock_ddl(&mut self, connector: &Connector) -> Result<(), ClusterError> {
        let mut session = self.take_session(connector).await?;
        self.table_cache.unblock_ddl(&mut session).await?;
        self.put_back(session);
        Ok(())
    }

    async fn sample(&mut self, connector: &Connector) -> Result<NodeSample, ClusterError> {
        let mut session = self.take_session(connector).await?;
        let sample = sample::take(&mut session, self.last_committed).await?;
        self.last_committed = Some(sample.last_committed);
        self.put_back(session);
        Ok(sample)
    }
}
