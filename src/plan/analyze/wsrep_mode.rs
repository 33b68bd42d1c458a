//! Statements that a node refuses because of `wsrep_mode`. A rehearsal misses them: the mode affects only replicated statements.

use crate::ddl::ast::{Body, ColumnKey, CreateSource, CreateTable, KeyType, Kind};
use crate::ddl::{Reason, parse};
use crate::plan::facts::{NodeFacts, TableName};
use crate::plan::{Analysis, SchemaSoFar};
use crate::reason_code::ReasonCode;

pub(crate) const ROW_FORMAT_ONLY: &str = "BINLOG_ROW_FORMAT_ONLY";

/// Whether [`ROW_FORMAT_ONLY`] rejects this kind: the server switches to statement format for it, and checks the mode
/// afterwards (`mysql_execute_command`). Triggers are left out, because a run makes them outside of replication.
#[rustfmt::skip]
pub(crate) fn is_never_in_row_format(kind: Kind) -> bool {
    matches!(
        kind,
        Kind::RenameTable | Kind::OptimizeTable | Kind::CreateSequence | Kind::AlterSequence
            | Kind::CreateDatabase | Kind::AlterDatabase | Kind::DropDatabase
            | Kind::CreateView | Kind::AlterView | Kind::DropView
            | Kind::CreateEvent | Kind::AlterEvent | Kind::DropEvent
            | Kind::CreateProcedure | Kind::AlterProcedure | Kind::DropProcedure
            | Kind::CreateFunction | Kind::AlterFunction | Kind::DropFunction
            | Kind::CreatePackage | Kind::DropPackage | Kind::CreatePackageBody | Kind::DropPackageBody
            | Kind::CreateUser | Kind::AlterUser | Kind::RenameUser | Kind::DropUser
            | Kind::CreateRole | Kind::Grant | Kind::Revoke
            | Kind::InstallPlugin | Kind::UninstallPlugin | Kind::InstallSoname | Kind::UninstallSoname
    )
}

/// Why `wsrep_mode` makes the server refuse a statement. `schema` is the state before the statement. Measured on 10.11.19.
pub(crate) fn why_wsrep_mode_refuses(analysis: &Analysis, schema: &SchemaSoFar, server: &NodeFacts) -> Option<Reason> {
    let refused = |mode: &str, why: String| {
        Some(Reason::new(ReasonCode::WsrepMode, format!("The nodes refuse it, because wsrep_mode has {mode}. {why}")))
    };
    if server.has_mode(ROW_FORMAT_ONLY) && is_never_in_row_format(analysis.effect.kind) {
        return refused(ROW_FORMAT_ONLY, "That flag rejects all statements of this kind. Take it out.".to_owned());
    }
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
    let (name, engine) = non_innodb_table(analysis, schema, create).filter(|_| strict)?;
    if server.has_mode(&format!("REPLICATE_{}", engine.to_uppercase())) {
        return None;
    }
    refused("STRICT_REPLICATION", format!("The engine of {name} is {engine}. Use ENGINE=InnoDB."))
}

fn names_primary_key(create: &CreateTable) -> bool {
    create.keys.iter().any(|key| key.key_type == KeyType::Primary)
        || create.columns.iter().any(|column| column.key == Some(ColumnKey::Primary))
}

/// A table of the statement that is not InnoDB, and its engine.
fn non_innodb_table<'a>(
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
