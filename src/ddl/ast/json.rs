//! Operations as a plan prints them: one object a clause, in order.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::{
    Body, ColumnDef, ColumnPosition, DefaultValue, Expr, ForeignKeyDef, Ident, KeyDef, KeyType, Operation,
    PartitionDef, PartitionNames, PartitionOp, Statement,
};
use crate::sql::Span;

/// One clause as a plan prints it: `{"op": "add_column", "name": "n"}`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClauseSummary {
    /// What it does, in a word.
    pub op: String,
    /// What it says besides, as the plan prints it.
    #[serde(flatten)]
    details: Map<String, Value>,
}

impl ClauseSummary {
    /// The columns of the key that the clause adds.
    pub(crate) fn columns(&self) -> impl Iterator<Item = &str> {
        self.details.get("columns").and_then(Value::as_array).into_iter().flatten().filter_map(Value::as_str)
    }

    /// Removes the details that may hold a secret: all but the name.
    pub(crate) fn hide_details(&mut self) {
        self.details.retain(|key, _| key == "name");
    }
}

impl Statement {
    /// One entry a clause, in order: `{"op": "add_column", "name": "n"}`. `text` is the text that was parsed. What
    /// was not understood is `{"op": "opaque", "text": ".."}`. Statements without clauses have no entry.
    pub fn clause_summaries(&self, text: &str) -> Vec<ClauseSummary> {
        let opaque = |spans: &[Span]| spans.iter().map(|span| opaque(span.of(text))).collect::<Vec<_>>();
        match &self.body {
            Body::AlterTable(alter) => {
                alter.clauses.iter().map(|clause| clause.operation.summary(clause.span, text)).collect()
            }
            Body::CreateIndex(create) => {
                let mut all = vec![add_key(&create.key)];
                all.extend(opaque(&create.unknown));
                all
            }
            Body::DropIndex(drop) => {
                let mut all = vec![op("drop_index", &[("name", json!(drop.name.value))])];
                all.extend(opaque(&drop.unknown));
                all
            }
            Body::RenameTable { renames, .. } => renames
                .iter()
                .map(|rename| {
                    let [from, to] = [&rename.from, &rename.to].map(|name| name.qualified(None).into());
                    op("rename_table", &[("from", from), ("to", to)])
                })
                .collect(),
            Body::CreateTable(create) => opaque(&create.unknown),
            Body::Opaque => opaque(&[self.span]),
            _ => Vec::new(),
        }
    }
}

fn opaque(text: &str) -> ClauseSummary {
    op("opaque", &[("text", text.into())])
}

impl From<&Ident> for Value {
    fn from(name: &Ident) -> Self {
        name.value.as_str().into()
    }
}

/// An operation's name and its fields; fields that hold nothing are left out.
fn op(name: &str, fields: &[(&str, Value)]) -> ClauseSummary {
    let mut details = Map::new();
    for (key, value) in fields {
        let nothing = value.is_null() || *value == json!(false) || value.as_array().is_some_and(Vec::is_empty);
        if !nothing {
            details.insert((*key).to_owned(), value.clone());
        }
    }
    ClauseSummary { op: name.to_owned(), details }
}

fn position(position: Option<&ColumnPosition>) -> (&'static str, Value) {
    let value = match position {
        None => Value::Null,
        Some(ColumnPosition::First) => json!("first"),
        Some(ColumnPosition::After(column)) => json!({"after": column.value}),
    };
    ("position", value)
}

fn data_type(column: &ColumnDef, text: &str) -> (&'static str, Value) {
    ("type", column.data_type.span.of(text).into())
}

fn add_key(key: &KeyDef) -> ClauseSummary {
    let name = match key.key_type {
        KeyType::Primary => "add_primary_key",
        KeyType::Unique => "add_unique",
        KeyType::Index => "add_index",
        KeyType::Fulltext => "add_fulltext_index",
        KeyType::Spatial => "add_spatial_index",
        KeyType::Vector => "add_vector_index",
    };
    let columns: Vec<&str> = key.parts.iter().map(|part| part.column.value.as_str()).collect();
    op(
        name,
        &[
            ("name", key.written_name().into()),
            ("columns", json!(columns)),
            ("if_not_exists", key.if_not_exists.into()),
        ],
    )
}

fn add_foreign_key(key: &ForeignKeyDef) -> ClauseSummary {
    op(
        "add_foreign_key",
        &[
            ("name", key.written_name().into()),
            ("columns", key.columns.iter().collect()),
            ("references", key.references.table.qualified(None).into()),
            ("if_not_exists", key.if_not_exists.into()),
        ],
    )
}

fn default_value(default: &DefaultValue, text: &str) -> Value {
    match default {
        DefaultValue::Null => "NULL".into(),
        DefaultValue::Literal(expr) | DefaultValue::Now(expr) | DefaultValue::Expression(expr) => {
            expr.span.of(text).into()
        }
    }
}

fn names(partitions: &[PartitionDef]) -> Value {
    partitions.iter().map(|partition| &partition.name).collect()
}

fn partition_names(which: &PartitionNames) -> Value {
    match which {
        PartitionNames::All => "all".into(),
        PartitionNames::Names(names) => names.iter().collect(),
    }
}

impl PartitionOp {
    fn summary(&self) -> ClauseSummary {
        let on = |name: &str, which: &PartitionNames| op(name, &[("partitions", partition_names(which))]);
        match self {
            Self::Add { if_not_exists, partitions, count } => op(
                "add_partition",
                &[
                    ("partitions", names(partitions)),
                    ("count", json!(count)),
                    ("if_not_exists", (*if_not_exists).into()),
                ],
            ),
            Self::Drop { if_exists, names } => {
                op("drop_partition", &[("partitions", names.iter().collect()), ("if_exists", (*if_exists).into())])
            }
            Self::Truncate(which) => on("truncate_partition", which),
            Self::Coalesce(count) => op("coalesce_partition", &[("count", json!(count))]),
            Self::Reorganize { names: old, partitions } => {
                op("reorganize_partition", &[("partitions", old.iter().collect()), ("into", names(partitions))])
            }
            Self::Exchange { partition, table, validation } => op(
                "exchange_partition",
                &[
                    ("partition", partition.into()),
                    ("table", table.qualified(None).into()),
                    ("without_validation", (!*validation).into()),
                ],
            ),
            Self::ConvertToTable { partition, table } => op(
                "convert_partition_to_table",
                &[("partition", partition.into()), ("table", table.qualified(None).into())],
            ),
            Self::ConvertFromTable { table, partition, validation } => op(
                "convert_table_to_partition",
                &[
                    ("table", table.qualified(None).into()),
                    ("partition", partition.name.value.clone().into()),
                    ("without_validation", (!*validation).into()),
                ],
            ),
            Self::Rebuild(which) => on("rebuild_partition", which),
            Self::Analyze { names: which, .. } => on("analyze_partition", which),
            Self::Check(which) => on("check_partition", which),
            Self::Optimize(which) => on("optimize_partition", which),
            Self::Repair(which) => on("repair_partition", which),
            Self::Discard(which) => on("discard_partition_tablespace", which),
            Self::Import(which) => on("import_partition_tablespace", which),
        }
    }
}

impl Operation {
    /// The operation's entry in a plan. `span` is its clause's, `text` the statement's.
    pub fn summary(&self, span: Span, text: &str) -> ClauseSummary {
        let exists = |if_exists: bool| ("if_exists", Value::from(if_exists));
        let name = |name: &Ident| ("name", Value::from(name));
        match self {
            Self::AddColumn { if_not_exists, column, position: at } => op(
                "add_column",
                &[
                    name(&column.name),
                    data_type(column, text),
                    position(at.as_ref()),
                    ("if_not_exists", (*if_not_exists).into()),
                ],
            ),
            Self::DropColumn { if_exists, name: column } => op("drop_column", &[name(column), exists(*if_exists)]),
            Self::ModifyColumn { if_exists, column, position: at } => op(
                "modify_column",
                &[name(&column.name), data_type(column, text), position(at.as_ref()), exists(*if_exists)],
            ),
            Self::ChangeColumn { if_exists, old, column, position: at } => op(
                "change_column",
                &[
                    ("name", old.into()),
                    ("new_name", column.name.value.clone().into()),
                    data_type(column, text),
                    position(at.as_ref()),
                    exists(*if_exists),
                ],
            ),
            Self::SetDefault { if_exists, column, default } => {
                op("set_default", &[name(column), ("default", default_value(default, text)), exists(*if_exists)])
            }
            Self::DropDefault { if_exists, column } => op("drop_default", &[name(column), exists(*if_exists)]),
            Self::RenameColumn { if_exists, from, to } => {
                op("rename_column", &[("from", from.into()), ("to", to.into()), exists(*if_exists)])
            }
            Self::AddKey(key) => add_key(key),
            Self::DropKey { if_exists, name: key } => op("drop_index", &[name(key), exists(*if_exists)]),
            Self::DropPrimaryKey { if_exists } => op("drop_primary_key", &[exists(*if_exists)]),
            Self::RenameKey { if_exists, from, to } => {
                op("rename_index", &[("from", from.into()), ("to", to.into()), exists(*if_exists)])
            }
            Self::AlterKey { if_exists, name: key, ignored } => {
                let op_name = if *ignored { "ignore_index" } else { "unignore_index" };
                op(op_name, &[name(key), exists(*if_exists)])
            }
            Self::AddForeignKey(key) => add_foreign_key(key),
            Self::DropForeignKey { if_exists, name: key } => op("drop_foreign_key", &[name(key), exists(*if_exists)]),
            Self::AddCheck(check) => op(
                "add_check",
                &[
                    ("name", check.name.as_ref().into()),
                    ("check", check.expr.span.of(text).into()),
                    ("if_not_exists", check.if_not_exists.into()),
                ],
            ),
            Self::DropConstraint { if_exists, name: constraint } => {
                op("drop_constraint", &[name(constraint), exists(*if_exists)])
            }
            Self::RenameTable(to) => op("rename_table", &[("to", to.qualified(None).into())]),
            Self::AddPeriod { if_not_exists, name: period, start, end } => op(
                "add_period",
                &[
                    name(period),
                    ("start", start.into()),
                    ("end", end.into()),
                    ("if_not_exists", (*if_not_exists).into()),
                ],
            ),
            Self::DropPeriod { if_exists, name: period } => op("drop_period", &[name(period), exists(*if_exists)]),
            Self::AddSystemVersioning => op("add_system_versioning", &[]),
            Self::DropSystemVersioning => op("drop_system_versioning", &[]),
            Self::Option(option) => {
                op("table_option", &[("name", option.name.clone().into()), ("value", option.value.clone().into())])
            }
            Self::ConvertCharset { charset, collation } => {
                op("convert_charset", &[("charset", charset.clone().into()), ("collation", json!(collation))])
            }
            Self::Force => op("force", &[]),
            Self::Keys(enable) => op(if *enable { "enable_keys" } else { "disable_keys" }, &[]),
            Self::OrderBy(columns) => {
                let columns: Vec<&str> = columns.iter().map(|Expr { span, .. }| span.of(text)).collect();
                op("order_by", &[("columns", json!(columns))])
            }
            Self::DiscardTablespace => op("discard_tablespace", &[]),
            Self::ImportTablespace => op("import_tablespace", &[]),
            Self::Algorithm(value) => op("algorithm", &[("value", value.clone().into())]),
            Self::Lock(value) => op("lock", &[("value", value.clone().into())]),
            Self::PartitionBy(by) => {
                op("partition_by", &[("partitions", names(&by.partitions)), ("count", json!(by.count))])
            }
            Self::RemovePartitioning => op("remove_partitioning", &[]),
            Self::Partition(partition) => partition.summary(),
            Self::Opaque => opaque(span.of(text)),
        }
    }
}
