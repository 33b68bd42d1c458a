//! Finds statements that `wsrep_mode` forbids, or that would leave the nodes with different rows because of unreplicated tables
//! or differing time zones.

use std::collections::{BTreeMap, BTreeSet};

use super::Choices;
use super::tables::KnownTables;
use crate::cluster::facts::{Tables, tables};
use crate::cluster::{ClusterError, Connector, Node, Session, quote_name};
use crate::consent::{Risk, Subject};
use crate::ddl::Reason;
use crate::ddl::ast::{BaseType, Kind};
use crate::ddl::model::{Column, Table};
use crate::plan::facts::{NodeObservation, TableName, format_node_groups, seen_nodes};
use crate::plan::{
    Analysis, SchemaSoFar, StatementRole, is_unreplicated, not_replicated, why_wsrep_mode_refuses, zones_differ,
};
use crate::reason_code::ReasonCode;
use crate::text::shell_word;
use crate::usage::lower;
use crate::verify::SYSTEM_DATABASES;

/// The reasons, by statement number, why statements would be refused or not replicate. `node` answers the queries.
pub(super) async fn obstacles(
    connector: &Connector,
    node: &Node,
    nodes: &[NodeObservation],
    seen: &KnownTables,
    analyses: &[Analysis],
    choices: &Choices<'_>,
) -> Result<Vec<(usize, Reason)>, ClusterError> {
    let mut found: Vec<(usize, Reason)> = Vec::new();
    let changes = analyses.iter().filter(|analysis| analysis.is_valid_change());
    found.extend(
        changes
            .filter_map(|analysis| Some((analysis.index, zones_differ(analysis.methods.zone_use.as_ref()?, nodes)?))),
    );
    let Some((_, server)) = seen_nodes(nodes).next() else { return Ok(found) };
    if server.global("wsrep_mode").is_some_and(|modes| !modes.is_empty()) {
        let mut schema = SchemaSoFar::new(&seen.before, &[]);
        for analysis in analyses {
            found.extend(why_wsrep_mode_refuses(analysis, &schema, server).map(|why| (analysis.index, why)));
            schema.follow(analysis);
        }
    }
    let own_rows = seen.sizes.values().any(|facts| facts.engine.as_deref().is_some_and(is_unreplicated));
    if !own_rows && !analyses.iter().any(|analysis| analysis.role == StatementRole::Rows || analysis.backfill.filled) {
        return Ok(found);
    }
    let mut schema = SchemaSoFar::new(&seen.before, &seen.program_texts());
    // Tables that only programs name, and the statements that write to them.
    let mut elsewhere: BTreeMap<TableName, Vec<usize>> = BTreeMap::new();
    let mut compared = BTreeSet::new();
    for analysis in analyses {
        for name in (analysis.role == StatementRole::Rows).then(|| schema.written_by(analysis)).into_iter().flatten() {
            match schema.table(&name) {
                Some(table) if !table.temporary && is_unreplicated(&table.options.engine) => {
                    found.push((analysis.index, not_replicated(&name, &table.options.engine, server)));
                }
                Some(_) => {}
                None => elsewhere.entry(name).or_default().push(analysis.index),
            }
        }
        if let Some((name, engine)) = analysis.effect.tables.first().zip(schema.filled_engine(analysis))
            && is_unreplicated(&engine)
        {
            found.push((analysis.index, not_replicated(name, &engine, server)));
        }
        for name in copied_source_tables(analysis, &schema) {
            let today = seen.before.table(Some(&name.database), &name.table).table();
            let Some(table) = today.filter(|table| is_unreplicated(&table.options.engine)) else { continue };
            if !SYSTEM_DATABASES.contains(&name.database.as_str()) && compared.insert(name.clone()) {
                found.extend(
                    differences(connector, &name, table, &analysis.source.subject(), choices)
                        .await
                        .map(|why| (analysis.index, why)),
                );
            }
        }
        schema.follow(analysis);
    }
    if !elsewhere.is_empty() {
        // Table names from stored programs are known only in lower case.
        let databases: Vec<String> = (seen.before.databases.keys())
            .filter(|name| elsewhere.keys().any(|table| table.database.eq_ignore_ascii_case(name)))
            .cloned()
            .collect();
        let there = connector.observe(node, async |session| tables(session, Tables::Of(&databases)).await).await?;
        for (name, facts) in there.tables.iter().filter(|(name, _)| !seen.sizes.contains_key(name)) {
            let Some(engine) = facts.engine.as_deref().filter(|engine| is_unreplicated(engine)) else { continue };
            let writers = elsewhere.get(&lower(name)).into_iter().flatten();
            found.extend(writers.map(|index| (*index, not_replicated(name, engine, server))));
        }
    }
    Ok(found)
}

/// The existing tables whose rows a statement copies or converts into a replicated table.
fn copied_source_tables(analysis: &Analysis, schema: &SchemaSoFar) -> Vec<TableName> {
    if analysis.role == StatementRole::Rows || analysis.backfill.filled {
        return analysis
            .effect
            .tables
            .iter()
            .chain(&analysis.mentions)
            .filter(|name| !analysis.effect.names.contains(name))
            .cloned()
            .collect();
    }
    let before = analysis.effect.tables.first().and_then(|name| schema.table(name));
    let converts = before.zip(analysis.after.as_deref()).is_some_and(|(old, new)| !old.is_innodb() && new.is_innodb());
    analysis.data.weighs.clone().filter(|_| converts && analysis.effect.kind == Kind::AlterTable).unwrap_or_default()
}

/// Compares a table's checksum on all nodes. Returns a reason if the rows differ, or could not be compared.
async fn differences(
    connector: &Connector,
    name: &TableName,
    table: &Table,
    subject: &Subject<'_>,
    choices: &Choices<'_>,
) -> Option<Reason> {
    connector.report_wait(format!("comparing the rows of {name} on all nodes"));
    let sql = checksum(name, table);
    let ask = async |session: &mut Session| session.ask(&sql, choices.check_timeout).await?.scalar::<String>();
    let mut sums: BTreeMap<String, Vec<&str>> = BTreeMap::new();
    for (node, answer) in connector.nodes().iter().zip(connector.observe_all(ask).await) {
        match answer {
            Ok(sum) => sums.entry(sum.unwrap_or_default()).or_default().push(&node.name),
            Err(_) if choices.consent.allows(Risk::RowsUnchecked, subject) => {}
            Err(error) => {
                let text = format!(
                    "It is unknown whether all nodes hold the same rows in {name}: {error} Allow more time with \
                     --check-timeout."
                );
                return Some(Reason::of_harm(Risk::RowsUnchecked, text));
            }
        }
    }
    (sums.len() > 1).then(|| {
        let text = format!(
            "The nodes hold different rows in {name}, because Galera does not replicate {}: {}. Stop writes to it and dump it \
             on the node that has the right rows: mariadb-dump --no-create-info {} {}. Then truncate it, convert it to \
             InnoDB, and load the dump.",
            table.options.engine,
            format_node_groups(&sums),
            shell_word(&name.database),
            shell_word(&name.table)
        );
        Reason::new(ReasonCode::NodesHoldOtherRows, text)
    })
}

/// A query whose answer does not depend on the order of the rows, nor on the node's time zone.
fn checksum(name: &TableName, table: &Table) -> String {
    let value = |column: &Column| {
        let name = quote_name(&column.name);
        let exact = match column.data_type.base {
            BaseType::Timestamp => format!("UNIX_TIMESTAMP({name})"),
            BaseType::Float => format!("{name} + 0e0"),
            _ => name,
        };
        format!("IFNULL(MD5({exact}), '-')")
    };
    let values: Vec<String> = table.columns.iter().filter(|column| !column.is_virtual()).map(value).collect();
    format!(
        "SELECT CONCAT(COUNT(*), ' rows (checksum ', IFNULL(SUM(CAST(CONV(LEFT(MD5(CONCAT({})), 12), 16, 10) AS UNSIGNED)), 0), \
         ')') FROM {}",
        values.join(", "),
        name.quoted()
    )
}
