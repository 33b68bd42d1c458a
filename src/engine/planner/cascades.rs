//! Follows a DELETE along the foreign keys that cascade, and counts the child rows that it changes.

use std::collections::VecDeque;
use std::slice;
use std::time::Instant;

use crate::cluster::facts::{Tables, tables};
use crate::cluster::{ClusterError, Session, quote_name};
use crate::engine::runtime::shadow_table::surroundings::definition;
use crate::plan::facts::{TableFacts, TableName};
use crate::plan::{Cascade, Deletion, Link, SHADOW_TABLE_PREFIX};

/// `deleted` selects the rows, from `FROM` on. Where they cannot be counted by the `deadline`, statistics stand in.
pub(super) async fn follow(
    session: &mut Session,
    deletion: &Deletion,
    deleted: Option<&str>,
    deadline: Instant,
) -> Result<Vec<Cascade>, ClusterError> {
    let list = |names: &[String]| Vec::from_iter(names.iter().map(|name| quote_name(name))).join(", ");
    let all_parents = facts(session, &deletion.table).await?.rows.unwrap_or(0).max(1);
    let (mut found, mut followed) = (Vec::new(), Vec::new());
    let mut parents = VecDeque::from([(deletion.table.clone(), deleted.map(str::to_owned))]);
    while let Some((parent, deleted)) = parents.pop_front() {
        for link in cascading_from(session, &parent).await? {
            if followed.contains(&link) {
                continue;
            }
            let (child, own, theirs) = (link.child.quoted(), list(&link.columns), list(&link.parent_columns));
            let reached =
                deleted.as_ref().map(|rows| format!("FROM {child} WHERE ({own}) IN (SELECT {theirs} {rows})"));
            let (rows, per_row) = match (count(session, reached.as_deref(), deadline).await, deletion.rows) {
                (Some(0), _) => continue,
                (Some(rows), Some(parents)) => (Some(rows), rows.div_ceil(parents.max(1))),
                (_, parents) => {
                    let per_row = facts(session, &link.child).await?.rows.unwrap_or(0).div_ceil(all_parents);
                    (parents.map(|parents| parents.saturating_mul(per_row)), per_row)
                }
            };
            if link.on_delete.as_deref() == Some("CASCADE") {
                parents.push_back((link.child.clone(), reached));
            }
            found.push(Cascade { table: link.child.clone(), rows, per_row });
            followed.push(link);
        }
    }
    Ok(found)
}

async fn count(session: &mut Session, rows: Option<&str>, deadline: Instant) -> Option<u64> {
    let left = deadline.checked_duration_since(Instant::now())?;
    session.ask(&format!("SELECT COUNT(*) {}", rows?), left).await.ok()?.scalar().ok()?
}

async fn cascading_from(session: &mut Session, parent: &TableName) -> Result<Vec<Link>, ClusterError> {
    let mut links = Vec::new();
    for child in facts(session, parent).await?.referred_by {
        if !child.table.starts_with(SHADOW_TABLE_PREFIX) {
            links.extend(Link::all_of(&child, &*definition(session, &child).await?));
        }
    }
    links.retain(|link| link.parent == *parent && matches!(link.on_delete.as_deref(), Some("CASCADE" | "SET NULL")));
    Ok(links)
}

async fn facts(session: &mut Session, table: &TableName) -> Result<TableFacts, ClusterError> {
    Ok(tables(session, Tables::Named(slice::from_ref(table))).await?.tables.remove(table).unwrap_or_default())
}
