//! Statements that a node refuses because of `wsrep_mode`. A rehearsal misses them: the mode affects only replicated statements.

use crate::ddl::ast::{Body, ColumnKey, CreateSource, CreateTable, KeyType, Kind};
use crate::ddl::{Reason, parse};
use crate::plan::facts::{NodeFacts, TableName};
use crate::plan::{Analysis, SchemaSoFar};

/// Why `wsrep_mode` makes the server refuse a statement. `schema` is the state before the statement. Measured on 10.11.19.
pub(crate) fn against_wsrep_mode(analysis: &Analysis, schema: &SchemaSoFar, server: &NodeFacts) -> Option<Reason> {
    let refused = |mode: &str, why: String| {
        Some(Reason::new("wsrep-mode", format!("The nodes refuse it, because wsrep_mode has {mode}. {why}")))
    };
    let (keyed, strict) = (server.has_mode("REQUIRED_PRIMARY_KEY"), server.has_mode("STRICT_REPLICATION"));
    if !keyed && !strict {
        return None;
    }
    let tree = parse(&analysis.source.sql, analysis.dialect);
    let create = if let Body::CreateTable(create) = &tree.body { Some(&**create) } else { None };
    if keyed && create.is_some_and(|create| !names_primary_key(create)) {
        let why = "CREATE TABLE must name a primary key itself, also with LIKE, SELECT or TEMPORARY.";
        return refused("REQUIRED_PRIMARY_KEY", why.to_owned());
    }
    let (name, engine) = engine(analysis, schema, create).filter(|_| strict)?;
    refused("STRICT_REPLICATION", format!("The engine of {name} is {engine}. Use ENGINE=InnoDB."))
}

fn names_primary_key(create: &CreateTable) -> bool {
    create.keys.iter().any(|key| key.key_type == KeyType::Primary)
        || create.columns.iter().any(|column| column.key == Some(ColumnKey::Primary))
}

/// A table of the statement that is not InnoDB, and its engine.
fn engine<'a>(
    analysis: &'a Analysis,
    schema: &'a SchemaSoFar,
    create: Option<&CreateTable>,
) -> Option<(&'a TableName, &'a str)> {
    let before = |name: &'a TableName| Some((name, schema.table(name)?));
    let tables: Vec<_> = match analysis.effect.kind {
        Kind::CreateTable if matches!(create?.source, Some(CreateSource::Like(_))) => return None,
        // A conversion to InnoDB is allowed.
        Kind::CreateTable | Kind::AlterTable => {
            analysis.effect.tables.first().zip(analysis.after.as_deref()).into_iter().collect()
        }
        Kind::CreateIndex | Kind::DropIndex | Kind::RenameTable | Kind::TruncateTable | Kind::DropTable => {
            analysis.effect.tables.iter().filter_map(before).collect()
        }
        Kind::CreateTrigger => analysis.mentions.iter().filter_map(before).collect(),
        _ => return None,
    };
    let (name, table) = tables.into_iter().find(|(_, table)| !table.temporary && !table.is_innodb())?;
    Some((name, &table.options.engine))
}
