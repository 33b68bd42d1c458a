//! A replica with a filter. It is the plain server, which is not needed as a twin before the run has ended.

use mysql_async::Row;
use mysql_async::prelude::Queryable;

use super::case::Case;
use super::servers::{DATABASE, Servers, Trouble, load};
use super::snapshot::Snapshot;
use crate::sites::backup::{change_master, end_of_log};

/// Starts the replica of a case that has one. The cluster must have the tables.
pub async fn start(servers: &Servers, case: &Case) -> Result<(), Trouble> {
    let Some(filter) = case.get("replica") else { return Ok(()) };
    let (source, replica) = (&servers.cluster.nodes()[0], servers.plain());
    load(replica, &case.tables).await?;
    // The program logs in with the cluster's password, to see the filter.
    servers.set_plain_password(source.opts()?.pass().unwrap()).await?;
    let (file, offset) = end_of_log(source).await;
    let position = format!("MASTER_LOG_FILE = '{file}', MASTER_LOG_POS = {offset}, MASTER_USE_GTID = no");
    // It does not have the journal.
    let filters = format!("SET GLOBAL server_id = 4242, replicate_wild_ignore_table = 'galera_schema.%', {filter}");
    replica.execute(&format!("{filters}; {}", change_master(&servers.cluster, source, &position))).await?;
    let is_connected = "SELECT 1 FROM information_schema.global_status WHERE variable_name = 'SLAVE_RUNNING' AND \
                        variable_value = 'ON'";
    crate::support::until("the replica is connected", async || replica.value(is_connected).await.unwrap().is_some())
        .await;
    Ok(())
}

/// Stops the replica, and says how it differs from its node in the tables that it takes.
pub async fn finish(servers: &Servers, case: &Case) -> Result<Vec<String>, Trouble> {
    let Some((list, names)) = case.get("replica").and_then(|filter| filter.split_once(" = ")) else {
        return Ok(Vec::new());
    };
    let (source, replica) = (&servers.cluster.nodes()[0], servers.plain());
    let (file, offset) = end_of_log(source).await;
    let mut conn = replica.connect().await?;
    conn.query_drop(format!("DO MASTER_POS_WAIT('{file}', {offset}, 120)")).await?;
    let status: Row = conn.query_first("SHOW SLAVE STATUS").await?.ok_or("there is no replica")?;
    conn.query_drop(format!("STOP SLAVE; RESET SLAVE ALL; SET GLOBAL {list} = ''")).await?;
    conn.disconnect().await?;
    // The node would notice only at its next write, and the next case would meet a replica.
    let dump = "SELECT id FROM information_schema.processlist WHERE command = 'Binlog Dump'";
    if let Some(id) = source.value(dump).await? {
        source.execute(&format!("KILL {id}")).await.ok();
    }
    let error: String = status.get("Last_SQL_Error").unwrap();
    if !error.is_empty() {
        return Ok(vec![format!("replica stops: {error}")]);
    }
    let [own, wanted] = [Snapshot::take(replica, DATABASE, &[]).await?, Snapshot::take(source, DATABASE, &[]).await?];
    let ignored = names.trim_matches('\'').strip_prefix("app.").filter(|_| list == "replicate_ignore_table");
    let mut found = own.unlike(&wanted);
    found.retain(|text| ignored.is_none_or(|table| !text.contains(&format!(" of {table}:"))));
    Ok(found.iter().map(|text| format!("replica differs: {text}")).collect())
}
