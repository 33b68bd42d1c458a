//! Finds out whether a commit of the tool's may be lost although the node has acknowledged it.
//!
//! A cascade certifies a row under a wrong key if the primary key has the type UUID, INET4 or INET6 (MDEV-41012), or is a
//! CHAR with characters of several bytes (MDEV-41028). An UPDATE of that row on another node then passes certification too. Its node
//! aborts it for the cascade, and replays it. The row is gone by then, so all nodes vote to drop the whole transaction, and the
//! client still gets an OK (seen on 10.11.19 with each of these types).
//!
//! A run sees that by its progress mark. The tool's account may not be able to write one, so here the replay is the sign. A replay can
//! also succeed, and the node counts those of all its clients. So this is a doubt, which the tool's next start turns into a question.

use crate::cluster::{ClusterError, Connector, Session};
use crate::config::Node;
use crate::endpoint::{Exposure, Reply};
use crate::failure::{ExitCode, Failure};
use crate::server_error;
use crate::sql::TableName;

/// The condition on `information_schema.columns` for a key under which a cascade may not be certified.
pub(super) const IS_UNCERTIFIED_KEY: &str = "column_key = 'PRI' AND (data_type IN ('uuid', 'inet4', 'inet6') \
                                             OR data_type = 'char' AND character_octet_length > character_maximum_length)";

/// How many commits the node has replayed since its start.
pub(super) async fn replays(connector: &Connector, node: &Node) -> Result<u64, ClusterError> {
    connector
        .observe(node, async |session: &mut Session| Ok(session.wsrep_status().await?.number("wsrep_local_replays")))
        .await
}

/// The tool's error for a commit that may be lost.
pub(super) async fn objection(connector: &Connector, node: &Node, exposure: &Exposure) -> Option<Reply> {
    const MOST_NAMED: usize = 3;
    let seen = match replays(connector, node).await {
        Ok(now) if now == exposure.replays => return None,
        Ok(_) => format!("Node {} has replayed a commit meanwhile.", node.name),
        Err(error) => format!("It is unknown whether its node has replayed it. {error}"),
    };
    let mut tables = Vec::from_iter(exposure.tables.iter().take(MOST_NAMED).map(ToString::to_string));
    tables.extend((exposure.tables.len() > MOST_NAMED).then(|| "another table".to_owned()));
    let message = format!(
        "This commit may be lost, with all rows of its transaction. {seen} By a server bug, a replay loses a transaction that updates a \
         row of {} which a cascade has deleted. Look at the rows, and start the tool again.",
        tables.join(" or ")
    );
    Some(Reply::own_error(server_error::ERROR_DURING_COMMIT, "HY000", Failure::new(ExitCode::Unknown, message)))
}

pub(super) async fn tables_under_unseen_cascades(
    connector: &Connector,
    node: &Node,
    database: &str,
) -> Result<Vec<TableName>, ClusterError> {
    const CHILDREN: &str = "SELECT DISTINCT table_name FROM information_schema.referential_constraints \
                            WHERE constraint_schema = ? AND delete_rule = 'CASCADE'";
    let keyed = format!(
        "SELECT DISTINCT table_name FROM information_schema.columns WHERE table_schema = ? AND {IS_UNCERTIFIED_KEY}"
    );
    let look = async |session: &mut Session| {
        let mut names: Vec<String> = session.query_with(CHILDREN, (database,)).await?.column()?;
        if !names.is_empty() {
            let keyed: Vec<String> = session.query_with(&keyed, (database,)).await?.column()?;
            names.retain(|name| keyed.contains(name));
        }
        Ok(names.into_iter().map(|name| TableName::new(database, name)).collect())
    };
    connector.observe(node, look).await
}
