//! `migrate` asks nothing before it drops what is empty. This looks at those tables again, after all waits.

use super::Sender;
use super::quiet::Moment;
use crate::cluster::facts::is_empty_everywhere;
use crate::consent::Risk;
use crate::engine::apply::safeguard::send_error::SendError;
use crate::plan::{Destroyed, Plan};
use crate::run::{Fault, FaultKind};
use crate::sql::TableName;

impl Sender<'_, '_> {
    /// Refuses the statement of that `number` if it would destroy rows that nobody was asked about.
    pub(super) async fn check_still_empty(
        &mut self,
        number: usize,
        mut moment: Option<&mut Moment>,
    ) -> Result<(), SendError> {
        let tables = self.run_context().map(|cx| tables_taken_for_empty(cx.plan, number)).unwrap_or_default();
        for table in tables {
            // While the table is locked, only the holders of the locks can read it.
            let is_empty = match moment.as_deref_mut().filter(|moment| moment.holds_locks()) {
                Some(moment) => moment.is_table_empty(&table).await?,
                None => is_empty_everywhere(&self.nodes().connector, &table).await,
            };
            if !is_empty {
                let text = format!(
                    "The statement was not sent. {table} was empty when it was planned, but may have rows now. Start the \
                     command again: it then asks before it destroys them."
                );
                return Err(SendError::Refused(Fault::new(FaultKind::Refused, text)));
            }
        }
        Ok(())
    }
}

/// The tables of which a tool's statement destroys something without consent.
fn tables_taken_for_empty(plan: &Plan, number: usize) -> Vec<TableName> {
    let Some(statement) = plan.statement(number).filter(|_| plan.sent.is_some() && !plan.rolls_back) else {
        return Vec::new();
    };
    if plan.accepted.allows(Risk::DataLoss, &statement.source.subject()) {
        return Vec::new();
    }
    statement.destroys.iter().filter_map(Destroyed::table_with_the_rows).collect()
}
