//! Follows a row change along the foreign keys that cascade, and counts the child rows that it changes.

use std::collections::VecDeque;
use std::slice;
use std::time::Instant;

use crate::cluster::facts::{Tables, tables};
use crate::cluster::{ClusterError, Session, quote_name};
use crate::ddl::model::same_name;
use crate::engine::shadow_table::surroundings::definition;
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

/// The SQL that counts the rows which a DELETE of one row of `table` cascades into, for a query on that table.
pub(crate) async fn child_count_sql(session: &mut Session, table: &TableName) -> Result<Option<String>, ClusterError> {
    let (mut counts, mut followed) = (Vec::new(), Vec::new());
    let mut parents = VecDeque::from([(table.clone(), table.quoted(), Vec::new(), Vec::new())]);
    while let Some((parent, parent_alias, joined, conditions)) = parents.pop_front() {
        for link in cascading_from(session, &parent).await? {
            if followed.contains(&link) {
                continue;
            }
            let alias = format!("galera_schema_child_{}", followed.len());
            let (mut joined, mut conditions) = (joined.clone(), conditions.clone());
            joined.push(format!("{} AS {alias}", link.child.quoted()));
            let pairs = link.columns.iter().zip(&link.parent_columns);
            conditions.extend(
                pairs.map(|(own, theirs)| {
                    format!("{alias}.{} = {parent_alias}.{}", quote_name(own), quote_name(theirs))
                }),
            );
            counts.push(format!(
                "(SELECT COUNT(*) FROM {} WHERE {})",
                joined.join(" STRAIGHT_JOIN "),
                conditions.join(" AND ")
            ));
            if link.on_delete.as_deref() == Some("CASCADE") {
                parents.push_back((link.child.clone(), alias, joined, conditions));
            }
            followed.push(link);
        }
    }
    if counts.is_empty() {
        return Ok(None);
    }
    // A cascade needs no privilege on the children, but this does.
    let sum = counts.join(" + ");
    session.query(&format!("SELECT {sum} FROM {} LIMIT 0", table.quoted())).await.map(|_| Some(sum))
}

async fn count(session: &mut Session, rows: Option<&str>, deadline: Instant) -> Option<u64> {
    let left = deadline.checked_duration_since(Instant::now())?;
    session.ask(&format!("SELECT COUNT(*) {}", rows?), left).await.ok()?.scalar().ok()?
}

/// The foreign keys that pass a change of `table` on, also from child to grandchild. The change sets `columns`; without any it
/// deletes rows.
pub(super) async fn changed_by(
    session: &mut Session,
    table: &TableName,
    columns: Option<Vec<String>>,
) -> Result<Vec<Link>, ClusterError> {
    let (mut followed, mut changes) = (Vec::new(), vec![(table.clone(), columns)]);
    while let Some((parent, columns)) = changes.pop() {
        for link in links_to(session, &parent).await? {
            let action = match &columns {
                None => link.on_delete.as_deref(),
                Some(set) if set.iter().any(|it| link.parent_columns.iter().any(|theirs| same_name(it, theirs))) => {
                    link.on_update.as_deref()
                }
                Some(_) => None,
            };
            let change = (columns.is_some() || action != Some("CASCADE")).then(|| link.columns.clone());
            if changes_child(action) && !followed.contains(&(link.clone(), change.clone())) {
                changes.push((link.child.clone(), change.clone()));
                followed.push((link, change));
            }
        }
    }
    Ok(followed.into_iter().map(|(link, _)| link).collect())
}

fn changes_child(action: Option<&str>) -> bool {
    matches!(action, Some("CASCADE" | "SET NULL"))
}

async fn cascading_from(session: &mut Session, parent: &TableName) -> Result<Vec<Link>, ClusterError> {
    let mut links = links_to(session, parent).await?;
    links.retain(|link| changes_child(link.on_delete.as_deref()));
    Ok(links)
}

async fn links_to(session: &mut Session, parent: &TableName) -> Result<Vec<Link>, ClusterError> {
    let mut links = Vec::new();
    for child in facts(session, parent).await?.referred_by {
        if !child.table.starts_with(SHADOW_TABLE_PREFIX) {
            links.extend(Link::all_of(&child, &*definition(session, &child).await?));
        }
    }
    links.retain(|link| link.parent == *parent);
    Ok(links)
}

async fn facts(session: &mut Session, table: &TableName) -> Result<TableFacts, ClusterError> {
    Ok(tables(session, Tables::Named(slice::from_ref(table))).await?.tables.remove(table).unwrap_or_default())
}
