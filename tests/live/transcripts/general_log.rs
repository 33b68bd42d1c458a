//! The statements by which a run has changed a node, as that node's general log has them.

use std::collections::BTreeSet;

use galera_schema::sandbox::Node;
use galera_schema::sql::{Dialect, split};
use mysql_async::prelude::Queryable;
use regex::Regex;

use super::RECORDED_ON;
use super::masks::masked;
use crate::referee::servers::Trouble;

/// What changes a table or a global setting, takes a lock, or begins RSU.
const CHANGE: &str = r"(?ix)
    ^(SET\ STATEMENT\ .*?\ FOR\ )?
        (ALTER|ANALYZE|BEGIN\ NOT|CREATE|DELETE|DROP|FLUSH|INSERT|LOCK|OPTIMIZE|RENAME|REPLACE|TRUNCATE|UPDATE)\b
    | ^SET\ GLOBAL | ^SET\ .*RSU";
/// The journal's statements, blocks that only read definitions, and the statement that ends the log.
const BOOKKEEPING: &str = r"^[A-Z ]+`galera_schema`|SHOW CREATE|general_log";

pub async fn start(node: &Node) -> Result<(), Trouble> {
    let sql = "SET wsrep_on = 0, sql_log_bin = 0; TRUNCATE mysql.general_log; SET GLOBAL log_output = 'TABLE', general_log = 1";
    Ok(node.execute(sql).await?)
}

/// Lists each statement where it comes first, because the number of retries varies.
pub async fn stop(node: &Node) -> Result<String, Trouble> {
    let mut conn = node.connect().await?;
    conn.query_drop("SET GLOBAL general_log = 0, log_output = DEFAULT").await?;
    let log: Vec<(u64, String)> = conn
        .query("SELECT thread_id, argument FROM mysql.general_log WHERE command_type IN ('Query', 'Execute')")
        .await?;
    conn.disconnect().await?;

    // The rehearsal takes any node.
    let rehearses = |(_, sql): &&(u64, String)| sql.contains("`galera_schema_twin_");
    let rehearsals = BTreeSet::from_iter(log.iter().filter(rehearses).map(|(thread, _)| thread));
    let (change, bookkeeping) = (Regex::new(CHANGE)?, Regex::new(BOOKKEEPING)?);
    let (mut seen, mut text) = (BTreeSet::new(), String::new());
    for (_, packet) in log.iter().filter(|(thread, _)| !rehearsals.contains(thread)) {
        for statement in split(packet, &Dialect::new(RECORDED_ON)).statements() {
            // A statement's text ends before a last comment, in which DDL names the connected tables.
            let comment = packet[statement.offset + statement.text.len()..].split(';').next().unwrap();
            let sql = format!("{}{}", statement.text, comment.trim_end()).replace('\n', " ");
            if change.is_match(&sql) && !bookkeeping.is_match(&sql) && seen.insert(masked(&sql)) {
                text += &format!("sent: {sql}\n");
            }
        }
    }
    Ok(text)
}
