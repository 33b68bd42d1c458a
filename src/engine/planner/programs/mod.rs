//! Stored programs that may name what a migration changes.

pub(super) mod dependents;
pub(super) mod old_texts;

use crate::cluster::{Connector, Programs, programs};
use crate::ddl::ServerProfile;
use crate::plan::facts::Unseen;
use crate::plan::{Named, TriggerKind};

/// Reads all stored programs from the first node that answers. `None` if the migration concerns none of them.
pub(super) async fn read(connector: &Connector, named: &Named, profile: &ServerProfile) -> Option<Programs> {
    if !named.takes && !named.changes_rows {
        return None;
    }
    let mut why = None;
    for node in connector.nodes() {
        let dialect = profile.settings.dialect;
        match connector.observe(node, async |session| programs(session, dialect).await).await {
            Ok(mut seen) => {
                // The triggers of a stopped run are gone before another run begins.
                seen.all.retain(|program| TriggerKind::serves_application(&program.object.name));
                return Some(seen);
            }
            Err(error) => why = why.or(Some(error)),
        }
    }
    Some(Programs { all: Vec::new(), hidden: why.map(Unseen::from).into_iter().collect() })
}
