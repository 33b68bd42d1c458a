//! Nothing is asked about dropping what is empty. The sender looks again before the statement: `sender/still_empty.rs`.

use crate::cluster::Connector;
use crate::cluster::facts::is_empty_everywhere;
use crate::plan::{Method, Plan};
use crate::sql::TableName;

/// Takes the losses that concern only empty tables out of a plan from which questions are made. The plan that runs keeps them.
///
/// `is_filled` says that the table will have rows by then although it has none now, as a dry run may know.
pub(super) async fn strike_losses_of_empty_tables(
    connector: &Connector,
    shown: &mut Plan,
    is_filled: impl Fn(&TableName) -> bool,
) {
    if shown.open_losses().is_empty() {
        return;
    }
    // During a roll or a copy the clients have time to write.
    for statement in shown.statements.iter_mut().filter(|statement| statement.method() == Method::Toi) {
        for mut destroyed in std::mem::take(&mut statement.destroys) {
            match destroyed.table_with_the_rows() {
                Some(table) if !is_filled(&table) && is_empty_everywhere(connector, &table).await => {}
                _ => {
                    // The statistics are out of date if they know no row.
                    destroyed.rows = destroyed.rows.filter(|rows| *rows > 0);
                    statement.destroys.push(destroyed);
                }
            }
        }
    }
}
