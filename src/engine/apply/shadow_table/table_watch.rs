//! Notices DDL of others on a table while its copy is filled or waits.
//!
//! After a TRUNCATE the shadow table still has the old keys, and after ADD PARTITION it has no place for the new rows. The mirror
//! then rejects valid writes, so the copy must go at once. The proof before the swap does not rest on this watch.

use std::time::Duration;

use tokio::time::Instant;

use super::ShadowTableDriver;
use crate::cluster::facts::table_ids;
use crate::cluster::{ClusterError, Connector, Node, Session};
use crate::engine::apply::context::Context;
use crate::engine::apply::step::value_proof::snapshot_session_sql;
use crate::engine::runtime::wait::stand_by;
use crate::engine::shadow_table::sequence::record::{definition_digest, table_changed_fault};
use crate::plan::ShadowTable;
use crate::run::Fault;
use crate::sql::SessionSetup;

const INTERVAL: Duration = Duration::from_secs(1);
/// Reading the ids takes long on a server with very many tables. The pause is at least so many times as long.
const PAUSE_RATIO: u32 = 10;
const LONGEST_COUNT: Duration = Duration::from_secs(24 * 3600);

pub(crate) struct TableWatch<'a> {
    pub(crate) pass: usize,
    connector: Connector,
    node: Node,
    tables: Vec<Watched<'a>>,
}

struct Watched<'a> {
    table: &'a ShadowTable,
    /// The settings under which its rows are compared.
    setup: SessionSetup,
    /// The digest of its definition and its InnoDB ids, at the last look.
    seen: Option<(String, Vec<u64>)>,
}

impl<'a> TableWatch<'a> {
    pub(crate) fn of(cx: &Context<'a>) -> Self {
        let mut tables = Vec::new();
        if let Some(driver) = ShadowTableDriver::of(cx.pass) {
            let copied = driver.tables.iter().filter(|table| !table.is_swap_back());
            tables.extend(copied.map(|table| Watched { table, setup: driver.sequence.row_setup(table), seen: None }));
        }
        let node = cx.nodes.all[cx.nodes.writer].clone();
        Self { pass: cx.pass.number, connector: cx.nodes.connector.clone(), node, tables }
    }

    /// Returns only if a copy has become useless.
    pub(crate) async fn until_outdated(&mut self) -> Fault {
        loop {
            let began = Instant::now();
            for watched in &mut self.tables {
                match watched.look(&self.connector, &self.node).await {
                    Ok(Some(fault)) => return fault,
                    Ok(None) => {}
                    Err(error) => tracing::debug!("The table of the copy could not be looked at: {error}"),
                }
            }
            stand_by(INTERVAL.max(PAUSE_RATIO * began.elapsed()).min(10 * INTERVAL)).await;
        }
    }
}

impl Watched<'_> {
    async fn look(&mut self, connector: &Connector, node: &Node) -> Result<Option<Fault>, ClusterError> {
        let name = &self.table.table;
        let read = async |session: &mut Session| {
            Ok((definition_digest(session, name).await?, table_ids(session, name).await?))
        };
        let now = connector.observe(node, read).await?;
        match &self.seen {
            Some((definition, _)) if *definition != now.0 => return Ok(Some(table_changed_fault(name))),
            // OPTIMIZE gives the table new ids too, and does no harm.
            Some((_, ids)) if *ids != now.1 && self.has_stale_rows(connector, node).await? => {
                let text = format!(
                    "Somebody truncated or replaced {name} during the copy. The copy has rows that are gone, so it is dropped."
                );
                return Ok(Some(Fault::of_copy(text)));
            }
            _ => self.seen = Some(now),
        }
        Ok(None)
    }

    /// Whether the shadow table has a row that its table lacks. The answer is quick if the table has been emptied.
    async fn has_stale_rows(&self, connector: &Connector, node: &Node) -> Result<bool, ClusterError> {
        // Without a unique key, a stale row is in no write's way.
        let (Some(proof), None) = (&self.table.rows.proof, &self.table.rows.keyless) else { return Ok(false) };
        let mut session = connector.session(node).await?;
        session.query_all(&snapshot_session_sql(&self.setup)).await?;
        session.query("START TRANSACTION WITH CONSISTENT SNAPSHOT").await?;
        let sums = session.ask(&format!("SELECT {} FROM {}", proof.sums, proof.from), LONGEST_COUNT).await?;
        let matched: u64 = sums.first().map_or(Ok(0), |row| row.get(1))?;
        let further = format!("SELECT 1 FROM {} LIMIT {matched}, 1", self.table.shadow().quoted());
        let is_stale = !session.ask(&further, LONGEST_COUNT).await?.is_empty();
        session.roll_back().await?;
        session.close().await;
        Ok(is_stale)
    }
}
