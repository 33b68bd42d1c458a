//! Compares the tables and views that others have made during a roll, and gives such a table the new definition everywhere.
//!
//! Each node runs CREATE TABLE .. LIKE and CREATE VIEW .. SELECT * against its own schema, and a rotation by RENAME takes a table
//! away half-rolled. Such a table must be found before the conversion window closes, or its first row costs a node.
//!
//! A node has the old definition only if the table was made before its turn. So it gets the new one in that turn, while it has no
//! clients, whatever the table's size. What is left after the last turn is repaired in service if it is small.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use serde::{Deserialize, Serialize};
use serde_json::json;
use sha2::{Digest, Sha256};

use super::turn::{self, Turns};
use crate::cluster::facts::innodb_ids::TableIds;
use crate::cluster::journal::Journal;
use crate::cluster::{ClusterError, Session, agreement, quote_text};
use crate::consent::{Risk, Subject};
use crate::engine::apply::context::{Context, answer_for_error};
use crate::engine::apply::safeguard::send_error::SendError;
use crate::engine::apply::sender::Sender;
use crate::ordering::NodeDdl;
use crate::plan::Method;
use crate::run::{Answer, Fault, FaultKind, Goal, State};
use crate::sql::{SessionSetup, TableName, without_secrets};
use crate::text::shell_word;
use crate::verify::{Difference, Object, ObjectKind, Scope, repair_statements};

/// The name of the journal's list that holds the [`Listing`], for a resumed run.
const LIST: &str = "objects-before-roll";

/// The most rows of a table that is altered on nodes in service, whose appliers wait meanwhile.
const MAX_REPAIRED_ROWS: u64 = 10_000;

#[derive(Serialize, Deserialize)]
struct Listing {
    run: String,
    pass: usize,
    /// The node that was asked. Each node has InnoDB ids of its own.
    node: String,
    marks: BTreeSet<u32>,
    /// The tables whose definitions were seen to differ. A node with a narrower column may have cut their values.
    #[serde(default)]
    differed: BTreeSet<TableName>,
}

/// Before the first node changes.
pub(crate) async fn list(cx: &mut Context<'_>) -> Result<(), ClusterError> {
    if cx.pass.method() != Some(Method::Rsu) {
        return Ok(());
    }
    let observer = cx.nodes.writer_observer().await?;
    let (node, marks) = (observer.node().to_owned(), marks(observer).await?.into_values().collect());
    let listing =
        json!(Listing { run: cx.run.id().to_owned(), pass: cx.pass.number, node, marks, differed: BTreeSet::new() });
    let replace = async |journal: &mut Journal| {
        journal.delete_list(LIST).await?;
        journal.append(LIST, 0, &listing).await
    };
    cx.nodes.in_journal(replace).await
}

/// After a node has caught up in its turn, and before it gets clients again. What fails here is left to [`compare`].
pub(crate) async fn repair_in_turn(cx: &mut Context<'_>, turns: &mut Turns, state: &State, node: usize) -> Answer {
    let has_rolled = |node: usize| state.nodes[node].done == cx.pass.statements().len();
    let is_due = state.goal == Goal::Forward && node > 0 && has_rolled(0) && has_rolled(node);
    if cx.pass.method() != Some(Method::Rsu) || !is_due {
        return Answer::Done;
    }
    let found = match differences(cx, false).await {
        Ok((found, _)) => found,
        Err(error) => {
            tracing::info!("Tables that others have made are compared after the roll. {error}");
            return Answer::Done;
        }
    };
    let mut repairs = Vec::new();
    for difference in &found {
        repairs.push((&difference.name, follow_first_node(cx, &difference.object, node..node + 1).await));
    }
    repairs.retain(|(_, list)| !list.is_empty());
    if repairs.is_empty() {
        return Answer::Done;
    }
    // The node's appliers wait for the table, and must not hold up the other nodes.
    match turn::desync(&mut cx.nodes, &mut cx.timings, node).await {
        Answer::Done => {}
        answer => return answer,
    }
    for (name, list) in repairs {
        cx.hint(format!(
            "Somebody has made {name} during the roll. It gets the new definition on {} too.",
            cx.nodes.name(node)
        ));
        repair(cx, name, &list).await;
    }
    turns.catch_up(&mut cx.nodes, &mut cx.run, &mut cx.timings, node).await
}

/// Once all nodes have finished the roll, or have taken it back. Returns the tables that agree now, and did not before.
pub(crate) async fn compare(cx: &mut Context<'_>, state: &State) -> Result<BTreeSet<TableName>, Answer> {
    let is_level = state.all_hold(cx.pass.statements().len()) || state.goal != Goal::Forward && state.all_hold(0);
    if cx.pass.method() != Some(Method::Rsu) || !is_level || cx.nodes.mode.must_go_on {
        return Ok(BTreeSet::new());
    }
    let (differences, differed) = differences_after_repair(cx, state.goal).await.map_err(answer_for_error)?;
    if differences.is_empty() {
        return Ok(differed);
    }
    let names = Vec::from_iter(differences.iter().map(|difference| shell_word(&difference.name))).join(" ");
    let repairs = differences.iter().flat_map(|difference| &difference.repair);
    let repairs = String::from_iter(repairs.map(|it| format!("\n    on {}: {}", it.node, without_secrets(&it.sql))));
    let caution = match may_be_rename(&repairs) {
        true => {
            "\nIf the roll has renamed a column, write RENAME COLUMN in the place of its DROP and ADD, or its values are lost."
        }
        false => "",
    };
    let text = format!(
        "The nodes differ in {names}, which somebody made during the roll. Each node took the definition that it had then. \
         Run these statements in RSU, as `schema verify {names}` shows. Then `schema resume` \
         compares again.{repairs}{caution}"
    );
    if state.fault.is_some() {
        // The last lines name only the first fault.
        cx.hint(text.clone());
    }
    Err(Answer::Failed(Fault::new(FaultKind::Unknown, text)))
}

/// As [`differences`]. A roll that goes forward first repairs what it can.
async fn differences_after_repair(
    cx: &mut Context<'_>,
    goal: Goal,
) -> Result<(Vec<Difference>, BTreeSet<TableName>), ClusterError> {
    let (found, differed) = differences(cx, true).await?;
    if found.is_empty() || goal != Goal::Forward {
        return Ok((found, differed));
    }
    for Difference { name, object, .. } in &found {
        let list = follow_first_node(cx, object, 1..cx.nodes.len()).await;
        if !list.is_empty() && is_small(cx, object).await? {
            cx.hint(format!("Somebody has made {name} during the roll. It gets the new definition on all nodes."));
            repair(cx, name, &list).await;
        }
    }
    differences(cx, true).await
}

async fn is_small(cx: &mut Context<'_>, object: &Object) -> Result<bool, ClusterError> {
    let table = TableName::new(&object.database, &object.name).quoted();
    let beyond_limit = format!("SELECT 1 FROM {table} LIMIT {MAX_REPAIRED_ROWS}, 1");
    Ok(cx.nodes.writer_observer().await?.query(&beyond_limit).await?.is_empty())
}

/// The next comparison reports a table that still differs.
async fn repair(cx: &mut Context<'_>, name: &str, list: &[NodeDdl]) {
    if let Err(SendError::NotSent(error) | SendError::Failed(error)) =
        Box::pin(Sender::InRun(cx).on_each_node(list)).await
    {
        tracing::info!("{name} could not be given one definition. {error}");
    }
}

/// The statements that give a table on `nodes` the definition that it has on the first node, which has had the change for the longest
/// time. Anything but an ALTER TABLE is left to a person, and so is what may be a renamed column.
async fn follow_first_node(cx: &Context<'_>, object: &Object, nodes: Range<usize>) -> Vec<NodeDdl> {
    let (table, setup) = (TableName::new(&object.database, &object.name), SessionSetup::in_database(&*object.database));
    let found = agreement(&cx.nodes.connector, &Scope::of_tables([table].into())).await;
    let definition = |node: usize| {
        let (_, snapshot) = found.snapshots.iter().find(|(name, _)| *name == cx.nodes.all[node].name)?;
        snapshot.objects.get(object)
    };
    let mut list = Vec::new();
    for node in nodes.filter(|node| definition(*node) != definition(0)) {
        let statements = repair_statements(object, definition(node), definition(0));
        // The node's replicas have made the table as the node has, so they need its repair too.
        let logged = |(place, sql): (usize, &String)| NodeDdl {
            logged_as: (!cx.consent().allows(Risk::NotInBinlog, &Subject::CLUSTER)).then_some(place),
            ..NodeDdl::new(node, &setup, sql)
        };
        list.extend(statements.iter().enumerate().map(logged));
    }
    let is_safe = |ddl: &NodeDdl| ddl.sql.starts_with("ALTER TABLE ") && !may_be_rename(&ddl.sql);
    if list.iter().all(is_safe) { list } else { Vec::new() }
}

/// A repair spells a renamed column as one that goes and one that comes, and its values would be lost.
fn may_be_rename(repair: &str) -> bool {
    repair.contains(" DROP COLUMN ") && repair.contains(" ADD COLUMN ")
}

/// How the new objects differ now, and which of the new tables have ever differed. `is_last`: no node's turn is left.
async fn differences(
    cx: &mut Context<'_>,
    is_last: bool,
) -> Result<(Vec<Difference>, BTreeSet<TableName>), ClusterError> {
    let entry = cx.nodes.in_journal(async |journal| journal.last_entry(LIST).await).await?;
    let seq = entry.as_ref().map_or(0, |entry| entry.seq);
    let listing = entry.and_then(|entry| Listing::deserialize(entry.body).ok());
    let Some(mut listing) = listing.filter(|it| it.run == cx.run.id() && it.pass == cx.pass.number) else {
        return Ok(Default::default());
    };
    let node = cx.nodes.all.iter().position(|node| node.name == listing.node).unwrap_or(cx.nodes.writer);
    let mut new = marks(cx.nodes.observer(node).await?).await?;
    // The survey compares the roll's own tables.
    let own = BTreeSet::from_iter(cx.pass.statements().into_iter().flat_map(|statement| &statement.effect.tables));
    new.retain(|name, mark| {
        !listing.marks.contains(mark) && !own.contains(name) && name.database != cx.nodes.speller.home()
    });
    listing.differed.retain(|table| new.contains_key(table));
    let mut differences = Vec::new();
    if !new.is_empty() {
        let found = agreement(&cx.nodes.connector, &Scope::of_tables(new.into_keys().collect())).await;
        if let Some((_, error)) = found.missing.into_iter().next() {
            return Err(error);
        }
        differences = found.comparison.differences;
    }
    if !differences.is_empty() {
        let tables = differences.iter().map(|it| &it.object).filter(|it| it.kind == ObjectKind::Table);
        listing.differed.extend(tables.map(|it| TableName::new(&it.database, &it.name)));
        cx.nodes.in_journal(async |journal| journal.append(LIST, seq + 1, &json!(listing)).await).await?;
    } else if listing.differed.is_empty() && is_last {
        cx.nodes.in_journal(async |journal| journal.delete_list(LIST).await).await?;
    }
    Ok((differences, listing.differed))
}

/// For each table and view of the application, a mark that changes when another object takes its name.
async fn marks(session: &mut Session) -> Result<BTreeMap<TableName, u32>, ClusterError> {
    // With only names selected, the server opens no table.
    const NAMES: &str = "SELECT table_schema, table_name, '' FROM information_schema.tables; \
        SELECT table_schema, table_name, MD5(view_definition) FROM information_schema.views WHERE table_schema <> 'sys'";
    let (ids, mut signs) = (TableIds::read(session).await?, BTreeMap::new());
    for row in session.query_all(NAMES).await?.iter().flat_map(|rows| rows.iter()) {
        let name = TableName::new(row.get::<String>(0)?, row.get::<String>(1)?);
        if Scope::default().has_database(&name.database) && !name.is_helper() {
            let sign = ids.of(&name).map_or(row.get(2)?, |id| id.to_string());
            signs.insert(name, sign);
        }
    }
    // A table of another engine has no id. Only these are opened, for the time of their creation.
    let others = signs.iter().filter(|(_, sign)| sign.is_empty()).map(|(name, _)| name);
    let others = Vec::from_iter(others.map(|it| format!("({}, {})", quote_text(&it.database), quote_text(&it.table))));
    if !others.is_empty() {
        let sql = format!(
            "SELECT table_schema, table_name, CONCAT_WS(' ', engine, create_time) FROM information_schema.tables WHERE \
             (table_schema, table_name) IN ({})",
            others.join(", ")
        );
        for row in session.query(&sql).await?.iter() {
            let (name, sign) = (TableName::new(row.get::<String>(0)?, row.get::<String>(1)?), row.get(2)?);
            signs.entry(name).and_modify(|known| *known = sign);
        }
    }
    let mark = |(name, sign): (TableName, String)| {
        let [a, b, c, d, ..] = <[u8; 32]>::from(Sha256::digest(format!("{name} {sign}")));
        (name, u32::from_be_bytes([a, b, c, d]))
    };
    Ok(signs.into_iter().map(mark).collect())
}
