//! One ALTER TABLE as a shadow table needs it: its clauses without foreign keys, which the run moves by itself.

use std::sync::Arc;

use super::row_key::Ties;
use crate::ddl::ast::{AlterTable, Body, Operation, Statement};
use crate::ddl::model::{Applied, Key, Table, same_name};
use crate::ddl::{Algorithm, Judgement, ServerProfile, key_definition, parse};
use crate::plan::facts::TableName;
use crate::plan::shadow_table::session::{draft_prefix, objections as session_objections, time_zone};
use crate::plan::shadow_table::values::Values;
use crate::sql::{Dialect, quote_name};
use crate::text::thousands;

/// An ALTER TABLE whose clauses can be applied to an empty copy of its table.
#[derive(Clone, Debug)]
pub struct AlterStep {
    pub(crate) table: TableName,
    before: Arc<Table>,
    after: Arc<Table>,
    /// The text after `ALTER TABLE name`. Empty if the statement changes only foreign keys.
    clauses: String,
    /// The migration's settings for those clauses, as `SET STATEMENT .. FOR `.
    prefix: String,
    /// The server would hold the rows against the CHECKs, as only ALGORITHM=COPY does.
    validates_checks: bool,
    /// The migration's time zone, as a value for SET.
    pub(super) zone: String,
    pub(super) is_in_utc: bool,
    pub(super) dialect: Dialect,
    /// `foreign_key_checks` is on.
    pub(super) checks_foreign_keys: bool,
    /// The statement has `AUTO_INCREMENT = n`.
    pub(super) sets_counter: bool,
    /// What the planner has found in the indexes of a table without a unique key.
    pub(crate) ties: Ties,
}

impl AlterStep {
    /// Prepares ALTER TABLE, CREATE INDEX or DROP INDEX for a shadow table, or says why none can run it. `None` for other statements,
    /// and for an unknown table.
    pub(crate) fn of(
        statement: &Statement,
        text: &str,
        session: &[String],
        applied: &Applied,
        judgement: &Judgement,
        profile: &ServerProfile,
    ) -> Option<Result<Self, String>> {
        let alter = match &statement.body {
            Body::AlterTable(alter) => Some(alter),
            Body::CreateIndex(_) | Body::DropIndex(_) => None,
            _ => return None,
        };
        let (before, after) = applied.before.clone().zip(applied.after.clone())?;
        let table = TableName::new(before.database.as_deref().unwrap_or_default(), &before.name);
        // The empty copy is altered under the migration's `collation_connection`, so its literals get the same bytes.
        let sets_collation = |sql: &str| {
            let Body::Set(assignments) = parse(sql, profile.settings.dialect).body else { return false };
            assignments.iter().all(|it| it.name == "collation_connection")
        };
        let session = &Vec::from_iter(session.iter().filter(|sql| !sets_collation(sql)).cloned());
        let objection = table_objection(&before, &after)
            .or_else(|| alter?.ignore.then_some("IGNORE drops rows that violate a key."))
            .or_else(|| alter?.operations().find_map(clause_objection))
            .map(str::to_owned)
            .or_else(|| session_objections(statement, text, session, profile).into_iter().next());
        if let Some(objection) = objection {
            return Some(Err(objection));
        }
        let Some(zone) = time_zone(statement, text, session, profile.settings.dialect) else {
            return Some(Err("The migration takes its time zone from a variable.".to_owned()));
        };
        let is_counter =
            |clause: &Operation| matches!(clause, Operation::Option(option) if option.name == "auto_increment");
        let sets_counter = alter.is_some_and(|alter| alter.operations().any(is_counter));
        let values = Values { before: &before, after: &after };
        let clauses = alter.map_or_else(|| index_clauses(values), |alter| clauses(alter, text, values));
        let is_in_utc = profile.is_in_zone(&zone) && profile.is_in_zone("+00:00");
        let (checks_foreign_keys, dialect) = (profile.foreign_key_checks, profile.settings.dialect);
        Some(Ok(Self {
            table,
            before,
            after,
            clauses,
            prefix: draft_prefix(statement, text, session, dialect),
            validates_checks: judgement.algorithm.is_none_or(|it| it == Algorithm::Copy),
            zone,
            is_in_utc,
            dialect,
            checks_foreign_keys,
            sets_counter,
            ties: Ties::new(),
        }))
    }

    pub(in crate::plan) fn values(&self) -> Values<'_> {
        Values { before: &self.before, after: &self.after }
    }

    /// Whether one copy for all these steps must hold the rows against the CHECKs. It cannot do that for some of them only. So
    /// where a later step adds one in place, it does so only if a validating step has changed a check or what one reads.
    pub(super) fn need_checks(steps: &[&Self]) -> bool {
        let Some(last) = steps.iter().rposition(|step| step.validates_checks) else { return false };
        let changes_checks = |step: &&Self| {
            let is_checked = |column| step.after.checks.iter().any(|check| check.columns.contains(&column));
            step.before.checks != step.after.checks || step.values().changed_values().any(is_checked)
        };
        steps[..=last].iter().any(changes_checks) || !steps[last + 1..].iter().any(changes_checks)
    }

    /// A sentence on why a new AUTO_INCREMENT column is too small for the numbers that a copy of so many rows draws.
    pub(in crate::plan) fn why_ids_overflow(&self, rows: u64, nodes: usize) -> Option<String> {
        let counter = self.values().new_auto_increment().filter(|it| it.data_type.base.is_integer())?;
        // Galera counts in steps of the cluster's size, and INSERT .. SELECT reserves up to twice what it uses.
        let highest = rows.saturating_mul(2 * nodes as u64);
        let (name, data_type) = (&counter.name, &counter.data_type);
        (i128::from(highest) > data_type.integer_range().1).then(|| {
            let highest = thousands(highest);
            format!("A copy leaves gaps, so `{name}` could reach {highest}, too much for {data_type}. Use BIGINT.")
        })
    }

    /// This ALTER TABLE for the empty copy `table`; `None` if it changes only foreign keys.
    pub(super) fn statement_on(&self, table: &TableName) -> Option<String> {
        (!self.clauses.is_empty()).then(|| format!("{}ALTER TABLE {} {}", self.prefix, table.quoted(), self.clauses))
    }
}

fn table_objection(before: &Table, after: &Table) -> Option<&'static str> {
    let any = |is_so: fn(&Table) -> bool| is_so(before) || is_so(after);
    Some(if any(|table| !table.is_fully_known() || table.temporary) {
        "The table's definition is not fully known."
    } else if any(|table| !table.is_innodb()) {
        "Triggers write to it in the application's own transactions, so both tables must be InnoDB."
    } else if any(|table| table.versioning.is_some() || !table.periods.is_empty()) {
        "A copy does not keep a table's history."
    } else if after.numbers_its_documents() {
        "InnoDB takes the values of FTS_DOC_ID only in rising order, and a copy writes old rows after clients' new ones."
    } else {
        return None;
    })
}

/// Why a clause is not known to do the same to an empty copy that is filled afterwards.
fn clause_objection(clause: &Operation) -> Option<&'static str> {
    use Operation as O;
    Some(match clause {
        O::AddColumn { column, .. } | O::ModifyColumn { column, .. } | O::ChangeColumn { column, .. }
            if column.references.is_some() =>
        {
            "A column has REFERENCES in its definition. Write the foreign key as a clause of its own."
        }
        O::RenameTable(_) => "The statement renames the table. Do that in a statement of its own.",
        O::AddSystemVersioning | O::DropSystemVersioning | O::AddPeriod { .. } | O::DropPeriod { .. } => {
            "A copy does not keep a table's history."
        }
        O::DiscardTablespace | O::ImportTablespace | O::Partition(_) | O::Keys(_) => {
            "The statement works on the files or partitions that the table has now."
        }
        O::OrderBy(_) => {
            "The result of ORDER BY depends on the order in which rows are copied. Leave it out: InnoDB keeps rows in the order of the primary key."
        }
        O::Opaque => "A clause was not understood.",
        O::AddColumn { .. }
        | O::DropColumn { .. }
        | O::ModifyColumn { .. }
        | O::ChangeColumn { .. }
        | O::RenameColumn { .. }
        | O::SetDefault { .. }
        | O::DropDefault { .. }
        | O::AddKey(_)
        | O::DropKey { .. }
        | O::DropPrimaryKey { .. }
        | O::RenameKey { .. }
        | O::AlterKey { .. }
        | O::AddForeignKey(_)
        | O::DropForeignKey { .. }
        | O::AddCheck(_)
        | O::DropConstraint { .. }
        | O::Option(_)
        | O::ConvertCharset { .. }
        | O::Force
        | O::Algorithm(_)
        | O::Lock(_)
        | O::PartitionBy(_)
        | O::RemovePartitioning => return None,
    })
}

/// The clauses as written, without ALGORITHM, LOCK and foreign keys. A new foreign key's implicit index becomes an ADD KEY.
fn clauses(alter: &AlterTable, text: &str, Values { before, after }: Values<'_>) -> String {
    let is_only_in = |key: &Key, other: &Table| key.generated_for_fk && other.keys.iter().all(|it| it.id != key.id);
    let is_named = |key: &Key| {
        alter.operations().any(|it| matches!(it, Operation::DropKey { name, .. } if same_name(&name.value, &key.name)))
    };
    let replaced = before.keys.iter().filter(|key| is_only_in(key, after) && !is_named(key));
    let mut listed: Vec<String> = replaced.map(|key| format!("DROP KEY {}", quote_name(&key.name))).collect();
    let mut implicit = after.keys.iter().filter(|key| is_only_in(key, before));
    // Partitioning stands last, and without a comma.
    let mut partitioning = "";
    for clause in &alter.clauses {
        let written = clause.span.of(text);
        match &clause.operation {
            Operation::Algorithm(_) | Operation::Lock(_) | Operation::DropForeignKey { .. } => {}
            Operation::DropConstraint { name, .. } if before.foreign_key(&name.value).is_some() => {}
            Operation::AddForeignKey(_) => listed.extend(implicit.next().map(|key| add_key(key, after))),
            // On 11.8 the appliers of other nodes would choose another default collation than the session.
            Operation::ConvertCharset { charset, collation: None } if charset != "default" => {
                let collate = after.options.collation.as_ref().map(|name| format!(" COLLATE {}", quote_name(name)));
                listed.push(format!("{written}{}", collate.unwrap_or_default()));
            }
            Operation::PartitionBy(_) | Operation::RemovePartitioning => partitioning = written,
            Operation::AddColumn { .. } if !clause.begins_with_add(text) => listed.push(format!("ADD ({written})")),
            _ => listed.push(written.to_owned()),
        }
    }
    format!("{} {partitioning}", listed.join(", ")).trim().to_owned()
}

/// CREATE INDEX or DROP INDEX as clauses of ALTER TABLE.
fn index_clauses(Values { before, after }: Values<'_>) -> String {
    let lacks = |table: &Table, key: &Key| table.keys.iter().all(|other| other.id != key.id);
    let dropped =
        before.keys.iter().filter(|key| lacks(after, key)).map(|key| format!("DROP KEY {}", quote_name(&key.name)));
    let added =
        after.keys.iter().filter(|key| lacks(before, key)).map(|key| format!("ADD {}", key_definition(after, key)));
    dropped.chain(added).collect::<Vec<_>>().join(", ")
}

fn add_key(key: &Key, table: &Table) -> String {
    let columns = key.parts.iter().filter_map(|part| table.column_by_id(part.column));
    let columns: Vec<String> = columns.map(|column| quote_name(&column.name)).collect();
    format!("ADD KEY {} ({})", quote_name(&key.name), columns.join(", "))
}
