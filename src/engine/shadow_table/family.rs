//! Writes the migration that changes the type of a key column together with all columns that foreign keys tie to it.

use std::collections::BTreeMap;

use super::surroundings::{definition, exact_definition, read_catalog_and_table};
use crate::cluster::facts::{Tables, tables};
use crate::cluster::{ClusterError, Connector, Node, Session, quote_name};
use crate::ddl::model::{Column, ColumnType, same_name};
use crate::ddl::{Reason, column_definition, parse};
use crate::plan::facts::TableName;
use crate::plan::{Link, Method, Plan, PlannedStatement};
use crate::reason_code::ReasonCode;
use crate::sql::without_secrets;

/// A column of a table, with its new type.
pub(crate) type NewType = (TableName, String, ColumnType);

/// If foreign keys forbid changes of type, gives the first of them the whole file as it can run, one statement a line.
pub(crate) async fn suggest_rewritten_file(connector: &Connector, node: &Node, plan: &mut Plan) {
    let Some(first) = plan.statements.iter().position(is_blocked_by_foreign_key) else { return };
    let source = &plan.statements[first].source;
    let is_beside = |it: &&PlannedStatement| (&it.source.file, &it.source.tenant) == (&source.file, &source.tenant);
    let file = Vec::from_iter(plan.statements.iter().filter(is_beside));
    if let Ok(Some(script)) = connector.observe(node, async |session| rewritten_file(session, &file).await).await {
        let text =
            format!("Change both sides in one migration. Its plan says whether any writes are blocked:\n{script}");
        plan.statements[first].alternatives.insert(0, Reason::new(ReasonCode::ChangeTogether, text));
    }
}

/// Errors 1832 and 1833, as the server or the rules word them.
fn is_blocked_by_foreign_key(statement: &PlannedStatement) -> bool {
    statement.method() == Method::Refuse
        && ["used in a foreign key", "cannot get another type"].iter().any(|words| statement.why().contains(words))
}

async fn rewritten_file(session: &mut Session, file: &[&PlannedStatement]) -> Result<Option<String>, ClusterError> {
    let (mut changes, mut tied) = (Vec::new(), Vec::new());
    for (at, statement) in file.iter().enumerate().filter(|(_, it)| is_blocked_by_foreign_key(it)) {
        let Some(table) = statement.table() else { continue };
        let Some(own) = new_types(session, &table, &statement.source.sql).await? else { return Ok(None) };
        changes.extend(own.into_iter().map(|(column, to)| (table.clone(), column, to)));
        tied.push(at);
    }
    let (Some(&first), Some(&last), false) = (tied.first(), tied.last(), changes.is_empty()) else { return Ok(None) };
    let mut texts = Vec::from_iter(file.iter().map(|it| without_secrets(&it.source.sql).into_owned()));
    let mut together = type_change_statements(session, &changes, &texts[first..=last]).await?;
    // The script of one tenant must serve all.
    if let Some(tenant) = &file[first].source.tenant
        && file.iter().all(|it| it.source.database.as_ref() == Some(tenant))
    {
        let qualifier = format!("{}.`", quote_name(tenant));
        for sql in together.iter_mut().filter(|sql| !texts.contains(sql)) {
            *sql = ["TABLE ", "REFERENCES "]
                .iter()
                .fold(sql.clone(), |sql, word| sql.replacen(&format!("{word}{qualifier}"), &format!("{word}`"), 1));
        }
    }
    texts.splice(first..=last, together);
    Ok(Some(texts.join(";\n") + ";"))
}

/// The columns to which a statement would give another type if its table had no foreign keys. `None` if one of them also gets
/// another name, which the foreign keys would have to follow.
async fn new_types(
    session: &mut Session,
    table: &TableName,
    written: &str,
) -> Result<Option<Vec<(String, ColumnType)>>, ClusterError> {
    let (mut catalog, before) = read_catalog_and_table(session, table).await?;
    let mut apply = |sql: &str| catalog.apply(&parse(sql, catalog.settings.dialect), sql, Some(&table.database)).after;
    for key in &before.foreign_keys {
        apply(&format!("ALTER TABLE {} DROP FOREIGN KEY {}", table.quoted(), quote_name(&key.name)));
    }
    let Some(after) = apply(written) else { return Ok(None) };
    let pairs = after.columns.iter().filter_map(|new| Some((before.column_by_id(new.id)?, new)));
    let changed = pairs.filter(|(old, new)| old.data_type != new.data_type);
    Ok(changed.map(|(old, new)| (old.name == new.name).then(|| (new.name.clone(), new.data_type.clone()))).collect())
}

/// SQL that drops the foreign keys on the columns in `changes`, changes the types on both sides, and adds the keys again. `written`,
/// the user's own statements, replace the generated ones for these columns.
pub(crate) async fn type_change_statements(
    session: &mut Session,
    changes: &[NewType],
    written: &[String],
) -> Result<Vec<String>, ClusterError> {
    let mut columns = changes.to_vec();
    let mut links: Vec<Link> = Vec::new();
    let mut next = 0;
    while let Some((owner, name, to)) = columns.get(next).cloned() {
        for link in links_of(session, &owner).await? {
            let sides = link
                .columns
                .iter()
                .zip(&link.parent_columns)
                .map(|(one, other)| [(&link.child, one), (&link.parent, other)]);
            let is_it = |(table, column): &(&TableName, &String)| **table == owner && same_name(column, &name);
            let Some(pair) = sides.into_iter().find(|pair| pair.iter().any(is_it)) else { continue };
            for (table, column) in pair {
                if !columns.iter().any(|known| known.0 == *table && same_name(&known.1, column)) {
                    columns.push((table.clone(), column.clone(), to.clone()));
                }
            }
            links.extend((!links.contains(&link)).then_some(link));
        }
        next += 1;
    }
    let mut modified: BTreeMap<TableName, Vec<String>> = BTreeMap::new();
    for (owner, name, to) in columns.into_iter().skip(if written.is_empty() { 0 } else { changes.len() }) {
        let defined = exact_definition(session, &owner).await?;
        let column = defined.column(&name).map(|old| Column { data_type: to.clone(), ..old.clone() });
        modified
            .entry(owner)
            .or_default()
            .extend(column.map(|new| format!("MODIFY {}", column_definition(&defined, &new))));
    }
    let alter = |table: &TableName, clauses: &str| format!("ALTER TABLE {} {clauses}", table.quoted());
    let dropped = links.iter().map(|link| alter(&link.child, &format!("DROP FOREIGN KEY {}", quote_name(&link.name))));
    let modified = modified.iter().map(|(table, clauses)| alter(table, &clauses.join(", ")));
    let added = links.iter().map(|link| alter(&link.child, &link.clause()));
    Ok(dropped.chain(written.iter().cloned()).chain(modified).chain(added).collect())
}

/// The foreign keys of a table and of its children.
async fn links_of(session: &mut Session, table: &TableName) -> Result<Vec<Link>, ClusterError> {
    let seen = tables(session, Tables::Named(std::slice::from_ref(table))).await?;
    let mut links = Vec::new();
    for child in seen.tables.values().flat_map(|facts| &facts.referred_by).chain([table]) {
        links.extend(Link::all_of(child, &*definition(session, child).await?));
    }
    Ok(links)
}
