//! The tables that a plan concerns, as every node defines them.

mod ancestors;
pub(super) mod busy;
pub(super) mod unpacked;

use std::collections::BTreeMap;
use std::time::Duration;

use super::{connections, programs};
use crate::cluster::facts::{Tables, tables};
use crate::cluster::{
    ClusterError, Connector, Node, Programs, Session, catch_up, exact_table, may_be_inexact, snapshot_all, snapshot_of,
};
use crate::ddl::ServerProfile;
use crate::ddl::ast::Kind;
use crate::ddl::model::{Catalog, Database, HiddenDocId, Object as Known};
use crate::engine::scratch::implicit_keys;
use crate::ordering::TableGraph;
use crate::plan::check::{Finding, Verdict};
use crate::plan::facts::{TableFacts, TableName, Unseen};
use crate::plan::{Amount, Named, SHADOW_TABLE_PREFIX};
use crate::usage::Program;
use crate::verify::{Definition, Object, ObjectKind, SchemaSnapshot, Scope, compare};

pub(super) struct KnownTables {
    /// The tables that the statements name.
    pub(super) named: Vec<TableName>,
    /// The schema model on which statements are analyzed. The analysis updates it.
    pub(super) catalog: Catalog,
    /// Each table's size on the node where it is largest, preferring nodes with fresh statistics.
    pub(super) sizes: BTreeMap<TableName, TableFacts>,
    pub(super) definitions: BTreeMap<TableName, String>,
    /// The findings on whether all nodes define the tables alike.
    pub(super) findings: Vec<Finding>,
    /// The schema model before the first statement.
    pub(super) before: Catalog,
    /// The views, triggers, routines and events, unless the migration concerns none of them.
    pub(super) programs: Option<Programs>,
    /// The connections between all tables, unless no statement locks one.
    pub(super) graph: Option<TableGraph>,
}

impl KnownTables {
    /// The schema before the first statement, with the children of its tables. `None` if that adds nothing.
    pub(super) async fn with_children(&self, connector: &Connector, node: &Node) -> Option<Catalog> {
        let children = self.sizes.values().flat_map(|facts| &facts.referred_by);
        let children = children.filter(|it| !self.named.contains(it) && !it.table.starts_with(SHADOW_TABLE_PREFIX));
        let objects = Vec::from_iter(children.map(|it| Object::new(ObjectKind::Table, &it.database, &it.table)));
        objects.first()?;
        let seen = connector.observe(node, async |session| snapshot_of(session, &objects).await).await.ok()?;
        let mut catalog = self.before.clone();
        for (object, definition) in &seen.objects {
            if let Definition::Known { sql, .. } = definition {
                catalog.apply(&crate::ddl::parse(sql, catalog.settings.dialect), sql, Some(&object.database));
            }
        }
        Some(catalog)
    }

    pub(super) fn program_texts(&self) -> Vec<Program> {
        self.programs.as_ref().map(|programs| programs.all.clone()).unwrap_or_default()
    }
}

/// How long a lagging node may take to catch up before its definitions count as different.
const CATCH_UP: Duration = Duration::from_secs(30);

/// Reads the definitions and sizes of the named tables on all nodes.
pub(super) async fn read_tables(
    connector: &Connector,
    named: &Named,
    profile: &ServerProfile,
    database: Option<&str>,
) -> KnownTables {
    let mut catalog = Catalog::new(profile.settings.clone());
    catalog.default_database = database.map(ToOwned::to_owned);
    let names: Vec<TableName> = named.tables.iter().cloned().collect();
    let dropped: Vec<String> = named.dropped.iter().cloned().collect();
    let look = async |which: Tables<'_>, any: bool| match any {
        true => connector.observe_all(async |session| tables(session, which).await).await,
        false => Vec::new(),
    };
    let definitions =
        async { if names.is_empty() && dropped.is_empty() { None } else { Some(snapshots(connector, &names).await) } };
    let ((), snapshots, mut sizes, of_databases, programs, graph) = tokio::join!(
        add_object_names(connector, &mut catalog),
        definitions,
        look(Tables::Named(&names), !names.is_empty()),
        look(Tables::Of(&dropped), !dropped.is_empty()),
        programs::read(connector, named, profile),
        connections::read(connector, named)
    );
    let mut seen = KnownTables {
        named: names.clone(),
        before: catalog.clone(),
        catalog,
        sizes: BTreeMap::new(),
        definitions: BTreeMap::new(),
        findings: Vec::new(),
        programs,
        graph,
    };
    let Some(snapshots) = snapshots else { return seen };
    sizes.extend(of_databases);
    // Unreachable nodes are skipped here, because another check reports them.
    let mut doc_ids: BTreeMap<TableName, Option<bool>> = BTreeMap::new();
    for node in sizes.into_iter().flatten() {
        for (name, facts) in node.tables {
            // If the nodes disagree on the hidden full-text column, treat it as unknown.
            let doc_id = doc_ids.entry(name.clone()).or_insert(facts.doc_id);
            if *doc_id != facts.doc_id {
                *doc_id = None;
            }
            add_table_facts(&mut seen.sizes, name, facts);
        }
    }
    let Some((node, reference)) = snapshots.shown.first() else { return seen };
    for (object, definition) in &reference.objects {
        let Definition::Known { sql, .. } = definition else { continue };
        // The Sequence engine shows its tables, such as `seq_1_to_10`, even in a database that does not exist.
        if seen.catalog.all_databases && !seen.catalog.databases.contains_key(&object.database) {
            continue;
        }
        if matches!(object.kind, ObjectKind::Table | ObjectKind::Sequence | ObjectKind::View) {
            let name = TableName::new(&object.database, &object.name);
            let exact = exact_definition_on_node(connector, node, &name, sql).await.unwrap_or_else(|error| {
                let saw = format!("The defaults of {name} could not be read: {error}");
                seen.findings.push(Finding::new("same-definition", Verdict::Unseen, saw, ""));
                sql.clone()
            });
            let statement = crate::ddl::parse(&exact, seen.catalog.settings.dialect);
            seen.catalog.apply(&statement, &exact, Some(&object.database));
        }
        if object.kind == ObjectKind::Table {
            let name = TableName::new(&object.database, &object.name);
            let hidden = match doc_ids.get(&name).copied().flatten() {
                Some(true) => HiddenDocId::There,
                Some(false) => HiddenDocId::Gone,
                None => HiddenDocId::Unknown,
            };
            let format = seen.sizes.get(&name).and_then(|facts| facts.row_format.as_deref());
            seen.catalog.set_history(&object.database, &object.name, hidden, format);
            seen.definitions.insert(name, sql.clone());
        }
    }
    for name in &names {
        let there =
            reference.objects.keys().any(|object| object.database == name.database && object.name == name.table);
        if !there {
            let database = seen.catalog.databases.entry(name.database.clone()).or_default();
            database.objects.insert(name.table.clone(), Known::Gone);
        }
    }
    know_implicit_keys(connector, node, named, &mut seen).await;
    if (named.changes_rows || !named.key_columns.is_empty())
        && let Err(error) = Box::pin(ancestors::add(connector, node, &mut seen.catalog)).await
    {
        let saw =
            format!("The tables whose foreign keys cascade into those of the migration could not be read: {error}");
        seen.findings.push(Finding::new("same-definition", Verdict::Unseen, saw, ""));
    }
    seen.findings.extend(check_definitions_agree(&snapshots));
    seen.before = seen.catalog.clone();
    seen
}

async fn exact_definition_on_node(
    connector: &Connector,
    node: &str,
    table: &TableName,
    printed: &str,
) -> Result<String, ClusterError> {
    if !may_be_inexact(printed) {
        return Ok(printed.to_owned());
    }
    connector.observe(connector.node(node)?, async |session| exact_table(session, table, printed).await).await
}

/// Marks the implicit foreign key indexes that a new index of the migration would replace. A read-only account cannot find them.
async fn know_implicit_keys(connector: &Connector, node: &str, named: &Named, seen: &mut KnownTables) {
    let Some(node) = connector.node(node).ok().filter(|_| !connector.is_read_only()) else { return };
    match implicit_keys::find(connector, node, &seen.catalog, &named.key_columns).await {
        Ok(found) => {
            for (name, keys) in found {
                seen.catalog.set_implicit_keys(&name.database, &name.table, &keys);
                seen.sizes.entry(name).and_modify(|facts| facts.implicit_keys = keys);
            }
        }
        Err(error) => tracing::info!("It is unknown which keys the server has made for foreign keys. {error}"),
    }
}

/// Adds the names of databases, triggers, routines, events and accounts, from the first node that answers.
async fn add_object_names(connector: &Connector, catalog: &mut Catalog) {
    for node in connector.nodes() {
        let Ok(mut session) = connector.observer(node).await else { continue };
        let known = names_of(&mut session, catalog).await;
        session.close().await;
        if known.is_ok() {
            break;
        }
    }
}

async fn names_of(session: &mut Session, catalog: &mut Catalog) -> Result<(), ClusterError> {
    const DATABASES: &str =
        "SELECT schema_name, default_character_set_name, default_collation_name FROM information_schema.schemata";
    const PROGRAMS: &str = "SELECT trigger_schema, 'TRIGGER', trigger_name FROM information_schema.triggers UNION ALL \
        SELECT routine_schema, routine_type, routine_name FROM information_schema.routines UNION ALL \
        SELECT event_schema, 'EVENT', event_name FROM information_schema.events";
    const ACCOUNTS: &str = "SELECT user, host FROM mysql.user";
    session.send_ahead(&[DATABASES, PROGRAMS, ACCOUNTS]).await?;
    for row in session.query(DATABASES).await?.iter() {
        let (charset, collation) = (row.get(1)?, row.get(2)?);
        // The list counts as complete: a program that the server hides from the account could not be dropped by it either.
        let known = Database {
            there: true,
            charset: Some(charset),
            collation: Some(collation),
            all_programs: true,
            ..Database::default()
        };
        catalog.databases.insert(row.get(0)?, known);
    }
    catalog.all_databases = true;
    for row in session.query(PROGRAMS).await?.iter() {
        let kind = match row.get::<String>(1)?.as_str() {
            "TRIGGER" => Kind::CreateTrigger,
            "PROCEDURE" => Kind::CreateProcedure,
            "FUNCTION" => Kind::CreateFunction,
            "EVENT" => Kind::CreateEvent,
            _ => continue,
        };
        let home = catalog.databases.entry(row.get(0)?).or_default();
        home.programs.insert((kind.name(), row.get::<String>(2)?.to_lowercase()));
    }
    // Without the privilege to read `mysql.user`, accounts stay unknown.
    if let Ok(rows) = session.query(ACCOUNTS).await {
        let accounts: Result<Vec<(String, String)>, ClusterError> =
            rows.iter().map(|row| Ok((row.get(0)?, row.get(1)?))).collect();
        catalog.know_accounts(accounts?);
    }
    Ok(())
}

/// The tables of these databases, as large as a plan would take them.
pub(crate) async fn sizes_of(connector: &Connector, databases: &[String]) -> BTreeMap<TableName, TableFacts> {
    let seen = connector.observe_all(async |session| tables(session, Tables::Of(databases)).await).await;
    let mut sizes = BTreeMap::new();
    for (name, facts) in seen.into_iter().flatten().flat_map(|node| node.tables) {
        add_table_facts(&mut sizes, name, facts);
    }
    sizes
}

fn add_table_facts(sizes: &mut BTreeMap<TableName, TableFacts>, name: TableName, facts: TableFacts) {
    match sizes.get_mut(&name) {
        Some(known) => merge_table_facts(known, facts),
        None => drop(sizes.insert(name, facts)),
    }
}

/// Merges two nodes' facts about one table. The rows are the same, so fresh statistics win; the file size is the larger one.
fn merge_table_facts(known: &mut TableFacts, other: TableFacts) {
    let files = known.file_bytes.max(other.file_bytes);
    // A node that rebuilt the table alone may have another row format. Assume the older format, which allows less.
    let old = |facts: &TableFacts| {
        facts.row_format.as_deref().is_some_and(|format| matches!(format, "Compact" | "Redundant"))
    };
    let format = if old(&other) { other.row_format.clone() } else { known.row_format.clone() };
    let weight = |facts: &TableFacts| (!Amount::statistics_are_old(facts), facts.bytes());
    if weight(&other) > weight(known) {
        *known = other;
    }
    known.file_bytes = files;
    known.row_format = format;
}

/// Reads the definitions on all reachable nodes. If they differ, waits for the nodes to catch up and reads again, because
/// somebody else's DDL may still be replicating.
async fn snapshots(connector: &Connector, names: &[TableName]) -> Snapshots {
    let scope = Scope { tables: names.to_vec(), ..Scope::default() };
    let seen = read(connector, &scope).await;
    if compare(&seen.shown).differences.is_empty() {
        return seen;
    }
    catch_up(connector, CATCH_UP).await;
    read(connector, &scope).await
}

async fn read(connector: &Connector, scope: &Scope) -> Snapshots {
    let mut seen = Snapshots { shown: Vec::new(), hidden: Vec::new() };
    for (node, snapshot) in snapshot_all(connector, scope).await {
        match snapshot {
            Ok(snapshot) => seen.shown.push((node, snapshot)),
            // Another check reports unreachable nodes.
            Err(error) if error.is_connect_failure() => {}
            Err(error) => seen.hidden.push((node, error)),
        }
    }
    seen
}

/// The table definitions from each node that showed them, and the errors of those that did not.
struct Snapshots {
    shown: Vec<(String, SchemaSnapshot)>,
    hidden: Vec<(String, ClusterError)>,
}

/// Checks that all nodes define the tables alike, since a change would compound a difference. An unreadable definition does not
/// pass.
fn check_definitions_agree(snapshots: &Snapshots) -> Vec<Finding> {
    let finding = |verdict, saw: String, advice: String| Finding::new("same-definition", verdict, saw, advice);
    let comparison = compare(&snapshots.shown);
    let mut findings = Vec::new();
    if !comparison.differences.is_empty() {
        let different: Vec<String> =
            comparison.differences.iter().map(|difference| difference.object.to_string()).collect();
        findings.push(finding(
            Verdict::Failed,
            format!("The nodes do not define {} alike.", different.join(", ")),
            "A node that has not caught up (`schema status` shows its queue) does so by itself. If all have: `schema \
             verify` shows the difference and the DDL that repairs it."
                .to_owned(),
        ));
    }
    let mut hidden: BTreeMap<(String, &Unseen), Vec<&str>> = BTreeMap::new();
    for (node, object, why) in &comparison.unreadable {
        hidden.entry((object.to_string(), why)).or_default().push(node);
    }
    for ((object, why), nodes) in hidden {
        findings.push(finding(
            Verdict::Unseen,
            format!("The definition of {object} could not be read on {}: {}.", nodes.join(", "), why.why),
            why.grant.clone().unwrap_or_default(),
        ));
    }
    for (node, error) in &snapshots.hidden {
        findings.push(finding(
            Verdict::Unseen,
            format!("How node {node} defines the tables concerned could not be read: {error}"),
            error.grant().map(ToOwned::to_owned).unwrap_or_default(),
        ));
    }
    if findings.is_empty() {
        let saw = "All nodes define the tables concerned alike.".to_owned();
        findings.push(finding(Verdict::Passed, saw, String::new()));
    }
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn statistics_come_from_a_node_that_has_counted_lately() {
        let facts = |rows, data, file| TableFacts {
            rows: Some(rows),
            data_bytes: Some(data),
            file_bytes: Some(file),
            ..TableFacts::default()
        };
        let counted = || facts(400_000, 55_000_000, 62_000_000);
        let behind_a_load = || facts(400_000, 16_384, 63_000_000);
        for (mut known, other) in [(counted(), behind_a_load()), (behind_a_load(), counted())] {
            merge_table_facts(&mut known, other);
            assert_eq!(known, facts(400_000, 55_000_000, 63_000_000));
        }
        let mut known = counted();
        merge_table_facts(&mut known, facts(500_000, 60_000_000, 62_000_000));
        assert_eq!(known.rows, Some(400_000), "of two that are as large, either will do");
        merge_table_facts(&mut known, facts(600_000, 80_000_000, 90_000_000));
        assert_eq!((known.rows, known.file_bytes), (Some(600_000), Some(90_000_000)));
    }
}
