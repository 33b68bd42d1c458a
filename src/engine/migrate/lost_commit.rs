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
use crate::endpoint::Reply;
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

/// The tool's error for a commit that may be lost. `before` is the count of [`replays`] from before its transaction's updates.
pub(super) async fn objection(connector: &Connector, node: &Node, before: u64) -> Option<Reply> {
    let look = async {
        if replays(connector, node).await? == before {
            return Ok(None);
        }
        connector.observe(node, table_under_unseen_cascade).await
    };
    let cause = match look.await.transpose()? {
        Ok(table) => {
            format!("By a server bug, that loses it if a cascade has deleted a row of {table} that it updates.")
        }
        Err(error) => format!("It is unknown whether that has lost it: {error}"),
    };
    let message = format!(
        "This commit may be lost, with all rows of its transaction. Node {} may have replayed it after a conflict. {cause} Look at \
         the rows, and start the tool again.",
        node.name
    );
    let failure = Failure::new(ExitCode::Unknown, message);
    Some(Reply::own_error(server_error::ERROR_DURING_COMMIT, "HY000", failure))
}

/// This opens all tables of the node, so it is asked only after a replay.
async fn table_under_unseen_cascade(session: &mut Session) -> Result<Option<TableName>, ClusterError> {
    const CHILDREN: &str = "SELECT DISTINCT constraint_schema, table_name FROM information_schema.referential_constraints \
                            WHERE delete_rule = 'CASCADE'";
    let key = format!(
        "SELECT 1 FROM information_schema.columns WHERE table_schema = ? AND table_name = ? AND {IS_UNCERTIFIED_KEY}"
    );
    for child in session.query(CHILDREN).await?.iter() {
        let table = TableName::new(child.get::<String>(0)?, child.get::<String>(1)?);
        if !session.query_with(&key, (&table.database, &table.table)).await?.is_empty() {
            return Ok(Some(table));
        }
    }
    Ok(None)
}
