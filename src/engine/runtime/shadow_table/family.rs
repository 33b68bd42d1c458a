//! Writes the migration that changes the type of a key column together with all columns that foreign keys tie to it.

use std::collections::BTreeMap;

use super::surroundings::{definition, modelled};
use crate::cluster::facts::{Tables, tables};
use crate::cluster::{ClusterError, Connector, Node, Session, quote_name};
use crate::ddl::model::{Column, ColumnType, same_name};
use crate::ddl::{Reason, column_definition, parse};
use crate::plan::facts::TableName;
use crate::plan::{Link, Method, Plan};
use crate::reason_code::ReasonCode;

/// For each type change that a foreign key forbids, suggests a migration that changes the parent and child columns together.
pub(crate) async fn advise(connector: &Connector, node: &Node, plan: &mut Plan) {
    for planned in plan.statements.iter_mut().filter(|planned| planned.method() == Method::Refuse) {
        // Errors 1832 and 1833, as the server or the rules word them.
        let is_tied =
            ["used in a foreign key", "cannot get another type"].iter().any(|words| planned.why().contains(words));
        let Some(table) = planned.table().filter(|_| is_tied) else { continue };
        let written = &planned.source.sql;
        let whole = async |session: &mut Session| match new_types(session, &table, written).await? {
            Some(changes) if !changes.is_empty() => migration(session, &table, &changes, Some(written)).await.map(Some),
            _ => Ok(None),
        };
        if let Ok(Some(sql)) = connector.observe(node, whole).await {
            let text =
                format!("Change both sides in one migration. The foreign keys stay in force while it runs: {sql}");
            planned.alternatives.insert(0, Reason::new(ReasonCode::ChangeTogether, text));
        }
    }
}

/// The columns to which a statement would give another type if its table had no foreign keys. `None` if one of them also gets
/// another name, which the foreign keys would have to follow.
async fn new_types(
    session: &mut Session,
    table: &TableName,
    written: &str,
) -> Result<Option<Vec<(String, ColumnType)>>, ClusterError> {
    let (mut catalog, before) = modelled(session, table).await?;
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
/// the user's own ALTER TABLE, replaces the generated one for these columns.
pub(crate) async fn migration(
    session: &mut Session,
    table: &TableName,
    changes: &[(String, ColumnType)],
    written: Option<&str>,
) -> Result<String, ClusterError> {
    let mut columns: Vec<(TableName, String, &ColumnType)> =
        changes.iter().map(|(name, to)| (table.clone(), name.clone(), to)).collect();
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
                    columns.push((table.clone(), column.clone(), to));
                }
            }
            links.extend((!links.contains(&link)).then_some(link));
        }
        next += 1;
    }
    let mut modified: BTreeMap<TableName, Vec<String>> = BTreeMap::new();
    for (owner, name, to) in columns.into_iter().skip(written.map_or(0, |_| changes.len())) {
        let defined = definition(session, &owner).await?;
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
    let all = dropped.chain(written.map(str::to_owned)).chain(modified).chain(added);
    Ok(all.map(|sql| sql + ";").collect::<Vec<_>>().join(" "))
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
