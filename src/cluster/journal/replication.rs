//! Proves that the journal is on all members, before a run relies on it.
//!
//! Reading the filters is not enough. Appliers keep those of the option file after a SET GLOBAL, and 10.11 hides
//! `binlog_do_db` where there is no binary log (`sites::filters::`).

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::timeout;

use super::Journal;
use super::connection::LOGIN_TIMEOUT;
use crate::cluster::facts::filters::{BINLOG_FILTERS_QUERY, read_binlog_filters};
use crate::cluster::lease::Holder;
use crate::cluster::{ClusterError, Members, Node, Presence, Seat, Session, quote_text};
use crate::join::join_all;
use crate::plan::check::filters::{Filters, Traffic, findings};
use crate::text::shell_word;

const CATCH_UP: &str = "SET STATEMENT wsrep_sync_wait = 1 FOR SELECT 1";
const FILTERS_QUERY: &str = "SHOW GLOBAL VARIABLES LIKE '%db'";
/// How long a node may take to catch up. It is less than a query's timeout, so that a stuck node delays no `abort` much.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(5);

/// A member of the cluster, and what it has of the journal.
pub(crate) struct Member {
    node: Node,
    variables: BTreeMap<String, String>,
    /// `None` without the lease's row. The node may lag.
    token: Option<u64>,
    /// A desynced node may be paused for a backup, so nothing waits for it.
    is_synced: bool,
}

impl Member {
    pub(super) fn filters(&self) -> Filters<'_> {
        Filters(&self.variables)
    }
}

impl Journal {
    /// The members that answer. Whether a run can do without the others is for its preflight to say.
    pub(crate) async fn members(&self) -> Vec<Member> {
        let token = self.token_query();
        let read = async |session: &mut Session| {
            session.send_ahead(&[crate::wsrep_status::QUERY, FILTERS_QUERY, &token, BINLOG_FILTERS_QUERY]).await?;
            let seat = Seat::read(session).await?;
            let mut variables: BTreeMap<String, String> = session.query(FILTERS_QUERY).await?.pairs()?;
            let token = number(session, &token).await.unwrap_or_default();
            variables.extend(read_binlog_filters(session).await?);
            Ok((seat, variables, token))
        };
        let ask = async |node: &Node| timeout(LOGIN_TIMEOUT, self.connector.observe(node, &read)).await.ok()?.ok();
        let (nodes, answers) = (self.connector.nodes(), self.connector.on_every_node(ask).await);
        let view = Members::of(nodes, answers.iter().map(|it| Ok(it.as_ref().and_then(|it| it.0.clone()))).collect());
        let mut members = Vec::new();
        for (node, answer) in nodes.iter().zip(answers).filter(|(node, _)| view.has(&node.name)) {
            let is_synced = !view.names_below_presence(Presence::Synced).contains(&node.name.as_str());
            members.extend(answer.map(|(_, variables, token)| Member {
                node: node.clone(),
                variables,
                token,
                is_synced,
            }));
        }
        members
    }

    /// Refuses unless the journal replicates, as far as it exists. It leaves nothing behind.
    pub(crate) async fn prove_replication(&self) -> Result<(), ClusterError> {
        let members = &self.members().await;
        let nodes = members.iter().map(|member| (member.node.name.as_str(), member.filters()));
        let found = findings(nodes, &[Traffic::Ddl(&self.name), Traffic::Rows(&self.name)]);
        if !found.is_empty() {
            let texts = Vec::from_iter(found.iter().map(|it| format!("{} {}", it.saw, it.advice)));
            return Err(ClusterError::NotReplicated(format!("The journal would not replicate. {}", texts.join(" "))));
        }
        self.check_same_lease(members).await?;
        if members.iter().any(|member| member.token.is_some()) {
            self.check_rows_replicate(members).await
        } else {
            Ok(())
        }
    }

    /// Refuses if a filter has kept earlier runs from a node. That node would be voted out at the next write.
    pub(crate) async fn check_same_lease(&self, members: &[Member]) -> Result<(), ClusterError> {
        let Some(newest) = members.iter().max_by_key(|member| member.token) else { return Ok(()) };
        let query = self.token_query();
        for Member { node, .. } in members.iter().filter(|it| it.is_synced && it.token < newest.token) {
            let read = self.connector.observe(node, async |session| {
                session.query(CATCH_UP).await?;
                number(session, &query).await
            });
            if matches!(timeout(CATCH_UP_TIMEOUT, read).await, Ok(Ok(token)) if token < newest.token) {
                let (name, source) = (shell_word(&self.name), &newest.node.name);
                return Err(ClusterError::NotReplicated(format!(
                    "Node {} lacks runs that the journal on {source} has, as after binlog_do_db or binlog_ignore_db. \
                     Once no filter leaves out `{}`, copy the journal to all nodes. On {source}: `mariadb-dump \
                     --skip-add-locks {name} > journal.sql && mariadb {name} < journal.sql`",
                    node.name, self.name
                )));
            }
        }
        Ok(())
    }

    /// Refuses unless `query` works on all members. It names what DDL has just made.
    pub(super) async fn check_query_on_all(&self, members: &[Member], query: &str) -> Result<(), ClusterError> {
        let query = format!("{CATCH_UP}; {query}");
        for Member { node, .. } in members.iter().filter(|member| member.is_synced) {
            match self.connector.observe(node, async |session| session.query_all(&query).await).await {
                Err(error) if error.is_missing_table() => {
                    return Err(ClusterError::NotReplicated(format!(
                        "Node {} has skipped the DDL that makes the journal, so `{1}` is on some nodes only, and \
                         empty. Galera goes by replicate_do_db and replicate_ignore_db of the option file, also after \
                         a SET GLOBAL. Let these pass the journal, as with `replicate_do_db={1}`, and restart the node.",
                        node.name, self.name
                    )));
                }
                answer => drop(answer?),
            }
        }
        Ok(())
    }

    /// On each node whose filters are hidden, inserts and deletes a row in one transaction. That must give a write set.
    pub(super) async fn check_rows_replicate(&self, members: &[Member]) -> Result<(), ClusterError> {
        let stays = async |session: &mut Session| {
            let (database, name) = (&self.database, quote_text(&Holder::this().taking));
            let sql = format!(
                "SELECT WSREP_LAST_WRITTEN_GTID(); START TRANSACTION; INSERT INTO {database}.lease (name, token, beat) \
                 VALUES ({name}, 0, 0); DELETE FROM {database}.lease WHERE name = {name}; COMMIT; \
                 SELECT WSREP_LAST_WRITTEN_GTID()"
            );
            match session.query_sets(&sql).await {
                Ok([before, after]) => Ok(before.scalar::<String>()? == after.scalar()?),
                // An account that only locks may not insert, and a standby may take no writes.
                Err(_) => session.roll_back().await.map(|()| false),
            }
        };
        let hidden = members.iter().filter(|it| it.is_synced && !it.variables.contains_key("binlog_do_db"));
        let ask = async |node: &Node| self.connector.observe(node, &stays).await.ok()?.then(|| node.name.clone());
        let filtering = Vec::from_iter(join_all(hidden.map(|it| ask(&it.node))).await.into_iter().flatten());
        if filtering.is_empty() {
            return Ok(());
        }
        Err(ClusterError::NotReplicated(format!(
            "Rows of the journal that are written on {} reach no other node. If the option file has binlog_do_db, add \
             the line `binlog_do_db={1}`. Otherwise remove `binlog_ignore_db={1}`. Then restart those nodes, one at a time.",
            filtering.join(", "),
            self.name
        )))
    }

    fn token_query(&self) -> String {
        format!("SELECT token FROM {}.lease WHERE name = 'cluster'", self.database)
    }
}

/// `None` without the row, or without its table.
async fn number(session: &mut Session, query: &str) -> Result<Option<u64>, ClusterError> {
    match session.query(query).await {
        Err(error) if error.is_missing_table() => Ok(None),
        rows => rows?.scalar(),
    }
}
