//! One statement, judged.

use super::algorithm_clause::{AddedClauses, InsertAt, insertion_point, with_guard};
use super::decide::{self, decide};
use super::gather::{Change, gather, gather_unknown, reads_defaults};
use super::system_time::{self, Cut};
use super::{Moves, partition};
use crate::ddl::ast::{Body, KeyType, Kind, Operation, PartitionOp, Statement};
use crate::ddl::knowledge::{Fact, Known};
use crate::ddl::model::{Applied, Key, Table};
use crate::ddl::profile::ServerProfile;
use crate::ddl::{Algorithm, Lock, Loss, Reason, losses};
use crate::quirk::Quirk;
use crate::reason_code::ReasonCode;

/// What the server will do with a statement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Judgement {
    /// `None` where the notion does not apply.
    pub algorithm: Option<Algorithm>,
    /// The weakest LOCK that is accepted; `None` where the grammar takes no LOCK.
    pub lock: Option<Lock>,
    /// What is moved: this, not the algorithm's name, says what the statement costs.
    pub moves: Moves,
    /// Why, most important first.
    pub reasons: Vec<Reason>,
    /// The answer rests on facts. `false`: it is the worst that is possible, and a reason `missing-fact` says why.
    pub certain: bool,
    /// The text to send.
    pub execute: String,
    /// The data that it destroys.
    pub destroys: Vec<Loss>,
}

impl Judgement {
    /// Why the server is sure to refuse the ALGORITHM or the LOCK that is written.
    pub fn refused(&self) -> Option<&Reason> {
        self.reasons.iter().find(|reason| reason.is(ReasonCode::RefusedByServer))
    }
}

/// Judges `statement`, which was parsed from `text`, on the tables before and after it.
pub fn judge(statement: &Statement, text: &str, applied: &Applied, profile: &ServerProfile) -> Judgement {
    if !applied.problems.is_empty() {
        // Which way the server would take does not matter then.
        let problems = applied.problems.iter().map(|refusal| Reason::new(refusal.code, refusal.text.clone()));
        return Judgement { reasons: problems.collect(), ..plain_judgement(None, Moves::Nothing, text) };
    }
    let profile = &*profile.with_statement_variables(statement, text);
    let mut judgement = judge_server_work(statement, text, applied, profile);
    let lost = losses(statement, text, applied.before.as_deref(), applied.after.as_deref(), profile);
    judgement.destroys = lost.into_iter().map(|(_, loss)| loss).collect();
    judgement
}

/// What the server does.
fn judge_server_work(statement: &Statement, text: &str, applied: &Applied, profile: &ServerProfile) -> Judgement {
    let before = applied.before.as_deref();
    match &statement.body {
        Body::AlterTable(alter) => {
            let operations: Vec<&Operation> = alter.operations().collect();
            if let Some(operation) = operations.iter().find_map(|operation| match operation {
                Operation::Partition(operation) => Some(operation),
                _ => None,
            }) {
                // InnoDB cannot optimize single partitions: the whole table is rebuilt, whichever are named.
                if matches!(&**operation, PartitionOp::Optimize(_)) && before.is_none_or(Table::is_innodb) {
                    return judge_optimize(statement, text, applied, profile);
                }
                return judge_partition_op(operation, text, statement, before);
            }
            let history = system_time::cut(&operations, before, text);
            // The server takes neither ALGORITHM nor LOCK here, and moves nothing.
            if history == Some(Cut::Kept) {
                return plain_judgement(Some(Algorithm::Instant), Moves::Nothing, text);
            }
            // The table gets a new identity, as in a rebuild, but no row is moved.
            if operations.iter().any(|operation| matches!(operation, Operation::DiscardTablespace)) {
                let why = Reason::new(
                    ReasonCode::TablespaceDiscarded,
                    "The server deletes the table's file and gives the table a new identity, as in a rebuild. It moves no row.",
                );
                return Judgement {
                    reasons: vec![why],
                    ..plain_judgement(Some(Algorithm::Inplace), Moves::Nothing, text)
                };
            }
            if operations.iter().any(|operation| matches!(operation, Operation::ImportTablespace)) {
                return plain_judgement(Some(Algorithm::Instant), Moves::Nothing, text);
            }
            let requested = Requested {
                algorithm: alter.algorithm.as_deref(),
                lock: alter.lock.as_deref().or(alter.online.then_some("NONE")),
                place: alter.append.map(|append| insertion_point(alter, append)),
            };
            let mut judgement = judge_alter(statement, text, applied, &operations, alter.ignore, &requested, profile);
            if history == Some(Cut::Unknown) {
                judgement.certain = false;
                text.clone_into(&mut judgement.execute);
                judgement.reasons.push(Reason::new(ReasonCode::MissingFact, system_time::UNKNOWN_CUT_REASON));
            }
            judgement
        }
        Body::CreateIndex(index) => {
            let mut key = index.key.clone();
            if index.or_replace {
                // The old key of that name goes; the tables before and after say which.
                key.if_not_exists = false;
            }
            // The old one is dropped by name, if it is there.
            let name = key.written_name().filter(|_| index.or_replace).cloned();
            let drops = name.map(|name| Operation::DropKey { if_exists: true, name });
            let adds = Operation::AddKey(Box::new(key));
            let operations: Vec<&Operation> = drops.iter().chain([&adds]).collect();
            let requested = Requested {
                algorithm: index.algorithm.as_deref(),
                lock: index.lock.as_deref(),
                place: Some(InsertAt::After(index.append)),
            };
            judge_alter(statement, text, applied, &operations, false, &requested, profile)
        }
        Body::DropIndex(index) => {
            let operation = Operation::DropKey { if_exists: index.if_exists, name: index.name.clone() };
            let mut judgement =
                judge_alter(statement, text, applied, &[&operation], false, &Requested::default(), profile);
            judgement.lock = None;
            judgement
        }
        Body::Maintenance(_) if statement.kind == Kind::OptimizeTable => {
            judge_optimize(statement, text, applied, profile)
        }
        Body::Opaque if matches!(statement.kind, Kind::AlterTable | Kind::CreateIndex | Kind::DropIndex) => {
            judge_alter(
                statement,
                text,
                &Applied::default(),
                &[&Operation::Opaque],
                false,
                &Requested::default(),
                profile,
            )
        }
        _ => judge_other_statement(statement, text, before),
    }
}

/// What the user wrote about the way, and where more can be written.
#[derive(Default)]
struct Requested<'a> {
    algorithm: Option<&'a str>,
    lock: Option<&'a str>,
    place: Option<InsertAt>,
}

/// ALTER TABLE and what works like it.
fn judge_alter(
    statement: &Statement,
    text: &str,
    applied: &Applied,
    operations: &[&Operation],
    ignore: bool,
    requested: &Requested<'_>,
    profile: &ServerProfile,
) -> Judgement {
    let mut known = match (applied.before.as_deref(), applied.after.as_deref()) {
        (Some(before), Some(after)) => {
            let mut known = gather(&Change { before, after, operations, profile, ignore });
            let doubtful = before.incomplete || after.incomplete;
            if doubtful && !known.holds(Fact::OnlyRenameOrKeys) {
                known.doubt_the_rest();
            }
            known
        }
        _ => gather_unknown(operations, profile, ignore),
    };
    note_copy_demand(&mut known, requested, profile);
    let mut decision = decide(known, profile.version);
    // A weaker lock than the cheap way takes is not always refused: the server may go the expensive way with it.
    let weaker = requested.lock.and_then(lock_named).is_some_and(|written| written < decision.lock);
    let gets_expensive = if known.holds(Fact::OnlyRenameOrKeys) {
        known.holds(Fact::SwitchesKeys)
    } else {
        Quirk::CopiesOnline.is_in(profile.version)
    };
    if decision.certain
        && weaker
        && gets_expensive
        && requested.algorithm.is_none()
        && decision.algorithm < Algorithm::Copy
    {
        known.insert(Fact::DemandsCopy);
        known.exclude(Fact::OnlyRenameOrKeys);
        decision = decide(known, profile.version);
        decision.reasons.push(Reason::new(
            ReasonCode::LockCostsACopy,
            "The requested LOCK is only possible with a copy of the \
                                                           table. Without it the statement is cheaper.",
        ));
    }
    let mut reasons = decision.reasons;
    if known.holds(Fact::AddsZeroDate) {
        // Measured: with rows the statement fails, and without any it is no more expensive than another column.
        reasons.push(Reason::new(
            ReasonCode::ZeroDate,
            "The new column has no default, and sql_mode forbids the zero date that existing rows would get: the server takes this only while the table is empty.",
        ));
    }
    if let Some(why) = (applied.before.as_deref().zip(applied.after.as_deref()))
        .and_then(|(before, after)| why_key_too_long(before, after, decision.algorithm))
    {
        reasons.push(Reason::new(ReasonCode::RefusedByServer, why));
    }
    if !decision.certain {
        reasons.push(unknown_definition_reason(statement, applied, decision.algorithm));
    }
    let by_variable = profile.default_algorithm().filter(|_| requested.algorithm.is_none());
    let written = requested.algorithm.or(by_variable).and_then(algorithm_named);
    if let Some(written) = written.filter(|written| *written < decision.algorithm && decision.certain) {
        let (written, needed) = (written.keyword(), decision.algorithm.keyword());
        reasons.push(if ignores_algorithm(known, written, profile) {
            Reason::new(
                ReasonCode::AlgorithmIgnored,
                format!("ALGORITHM={written} is asked for, and this server ignores it here: it copies the table anyway."),
            )
        } else {
            let table = applied.before.as_deref().filter(|table| !table.is_innodb());
            let why = table.map_or_else(
                || format!("because it needs {needed}"),
                |table| {
                    let engine = &table.options.engine;
                    format!("because {} is a table of {engine}, which needs {needed}; Galera does not replicate its rows either", table.name)
                },
            );
            Reason::new(
                ReasonCode::RefusedByServer,
                format!("The server refuses ALGORITHM={written} here, {why}. Write ALGORITHM={needed}, or leave it out."),
            )
        });
    }
    let lock = match requested.lock.and_then(lock_named) {
        Some(written) if written >= decision.lock => written,
        Some(written) => {
            if decision.certain {
                let (written, needed) = (written.keyword(), decision.lock.keyword());
                reasons.push(Reason::new(
                    ReasonCode::RefusedByServer,
                    format!("The server refuses LOCK={written} here, because it needs {needed}. Write LOCK={needed}, or leave it out."),
                ));
            }
            decision.lock
        }
        None => decision.lock,
    };
    // A text that the server refuses is sent as it is, if at all: adding to it would only change the message.
    let refused = reasons.iter().any(|reason| reason.is(ReasonCode::RefusedByServer));
    let understood = !known.holds(Fact::Opaque);
    let execute = match requested.place.filter(|_| decision.certain && understood && !refused) {
        Some(place) => {
            let guard = AddedClauses {
                // A copy needs no guard: nothing is more expensive, and forcing one would make an error of ours costly.
                algorithm: (requested.algorithm.is_none() && decision.algorithm < Algorithm::Copy)
                    .then_some(decision.algorithm),
                lock: requested.lock.is_none().then_some(lock),
            };
            with_guard(text, place, &guard)
        }
        None => text.to_owned(),
    };
    let moves = match decision.algorithm {
        Algorithm::Instant => Moves::Nothing,
        Algorithm::Nocopy if adds_key(known) => Moves::Keys,
        Algorithm::Nocopy => Moves::Nothing,
        Algorithm::Inplace | Algorithm::Copy => Moves::Rows,
    };
    Judgement {
        algorithm: Some(decision.algorithm),
        lock: Some(lock),
        moves,
        reasons,
        certain: decision.certain,
        execute,
        destroys: Vec::new(),
    }
}

/// Why a table in an old row format does not take a key. A rebuild ends that format, and with it the limit (measured).
fn why_key_too_long(before: &Table, after: &Table, algorithm: Algorithm) -> Option<String> {
    /// In REDUNDANT and COMPACT. Source: DICT_ANTELOPE_MAX_INDEX_COL_LEN.
    const ANTELOPE_MAX_KEY_PART_BYTES: u64 = 767;
    let format = before.old_format.as_deref().filter(|format| matches!(*format, "REDUNDANT" | "COMPACT"))?;
    let is_long = |table: &Table, key: &Key| {
        table.longest_part(key).is_some_and(|(bytes, _)| bytes > ANTELOPE_MAX_KEY_PART_BYTES)
    };
    let was_long = |key: &Key| before.keys.iter().any(|old| old.id == key.id && is_long(before, old));
    let mut keys = after.keys.iter().filter(|key| key.kind != KeyType::Fulltext && algorithm <= Algorithm::Nocopy);
    let (bytes, column) = after.longest_part(keys.find(|key| is_long(after, key) && !was_long(key))?)?;
    Some(format!(
        "The key would hold {bytes} bytes of `{}`. The table was made when ROW_FORMAT={format} was the default, which allows {ANTELOPE_MAX_KEY_PART_BYTES}. \
         Run ALTER TABLE `{}` FORCE first, or write FORCE into the same ALTER TABLE: that gives it today's format.",
        column.name, before.name
    ))
}

/// Whether the server copies the table although another ALGORITHM is written. Only INPLACE was looked at where it cannot
/// do otherwise (measured).
fn ignores_algorithm(known: Known, written: &str, profile: &ServerProfile) -> bool {
    let copies =
        [Fact::OrdersRows, Fact::SwitchesKeys, Fact::ChangesEngine, Fact::ChangesPartitioning, Fact::Temporary];
    let unheeded = Quirk::IgnoresAlgorithm.is_in(profile.version) && copies.iter().any(|fact| known.holds(*fact));
    written != "INPLACE" && (unheeded || copies_by_default(profile))
}

fn adds_key(known: Known) -> bool {
    [Fact::AddsPlainKey, Fact::AddsUniqueKey, Fact::AddsFulltext, Fact::AddsSpatial]
        .iter()
        .any(|fact| known.possible(*fact))
}

/// ALGORITHM=COPY, from the statement or from the variable (ignored from 11.5 on, MDEV-33655). In the statement, only
/// INPLACE counts for more than the variable (measured).
fn note_copy_demand(known: &mut Known, requested: &Requested<'_>, profile: &ServerProfile) {
    let written = requested.algorithm == Some("COPY");
    known.insert_if(written || copies_by_default(profile) && requested.algorithm != Some("INPLACE"), Fact::DemandsCopy);
}

fn copies_by_default(profile: &ServerProfile) -> bool {
    profile.default_algorithm() == Some("COPY")
}

fn algorithm_named(word: &str) -> Option<Algorithm> {
    let all = [Algorithm::Instant, Algorithm::Nocopy, Algorithm::Inplace, Algorithm::Copy];
    all.into_iter().find(|algorithm| algorithm.keyword() == word)
}

fn lock_named(word: &str) -> Option<Lock> {
    [Lock::None, Lock::Shared, Lock::Exclusive].into_iter().find(|lock| lock.keyword() == word)
}

const NOT_KNOWN: &str = " is not known";

/// Whether a reason says that the worst case was assumed because nothing is known of the table.
pub(crate) fn is_of_an_unknown_table(reason: &Reason) -> bool {
    reason.is(ReasonCode::MissingFact) && reason.text.contains(NOT_KNOWN) && reason.text.ends_with(GIVE_A_DUMP)
}

const GIVE_A_DUMP: &str = "Give a dump with --schema, or a cluster.";

fn unknown_definition_reason(statement: &Statement, applied: &Applied, algorithm: Algorithm) -> Reason {
    let table = statement.objects.first().map_or_else(|| "the table".to_owned(), |object| object.qualified(None));
    let what = match applied.before.as_deref() {
        None if statement.operations().iter().any(|operation| retypes(operation)) => {
            format!("The definition of {table}{NOT_KNOWN}, nor whether the new type cuts values")
        }
        None => format!("The definition of {table}{NOT_KNOWN}"),
        Some(before) if before.incomplete => {
            format!("The definition of {table} holds something that was not understood")
        }
        // What no definition shows: a hidden FTS_DOC_ID, NULL beside AUTO_INCREMENT, or what a default comes to.
        Some(_) => {
            return Reason::new(
                ReasonCode::MissingFact,
                format!(
                    "The definition of {table} does not show all that this depends on (a FULLTEXT key that it once \
                     had, NULL beside AUTO_INCREMENT, or whether a default fits), so the worst case is assumed: {}.",
                    algorithm.keyword()
                ),
            );
        }
    };
    Reason::new(
        ReasonCode::MissingFact,
        format!("{what}, so the worst case is assumed: {}. {GIVE_A_DUMP}", algorithm.keyword()),
    )
}

fn retypes(operation: &Operation) -> bool {
    matches!(
        operation,
        Operation::ModifyColumn { .. } | Operation::ChangeColumn { .. } | Operation::ConvertCharset { .. }
    )
}

fn judge_partition_op(operation: &PartitionOp, text: &str, statement: &Statement, before: Option<&Table>) -> Judgement {
    let algorithm = partition::algorithm(operation, before);
    let moves = partition::moves(operation, algorithm, before);
    let mut judgement = plain_judgement(Some(algorithm), moves, text);
    judgement.reasons = vec![match algorithm {
        _ if moves == Moves::Reads => Reason::new(
            ReasonCode::ReadsRows,
            "No row is copied, but rows are read one by one, and nothing else is replicated meanwhile.",
        ),
        _ if moves == Moves::Rows => Reason::new(ReasonCode::Rebuild, "The partitions that it names may be rebuilt."),
        Algorithm::Copy => Reason::new(
            ReasonCode::PartitionCopy,
            "The rows of the partitions that it touches are copied, under a lock.",
        ),
        Algorithm::Inplace => {
            Reason::new(ReasonCode::PartitionRecreate, "The named partitions are rebuilt; the others stay.")
        }
        _ if moves == Moves::Partitions => Reason::new(
            ReasonCode::PartitionPack,
            "The engine sorts and packs the partitions that it names, under a lock.",
        ),
        _ => Reason::new(ReasonCode::MetadataOnly, "Partitions come, go or change hands; no row is copied."),
    }];
    if before.is_none() && algorithm == Algorithm::Copy {
        judgement.certain = false;
        judgement.reasons.push(unknown_definition_reason(statement, &Applied::default(), algorithm));
    }
    judgement.reasons.splice(0..0, moved_rows_reason(operation, statement));
    judgement
}

/// Rows that are in another table afterwards. Nothing is lost, and yet an application no longer finds them.
fn moved_rows_reason(operation: &PartitionOp, statement: &Statement) -> Option<Reason> {
    let own = statement.objects.first()?.qualified(None);
    let text = match operation {
        PartitionOp::Exchange { partition, table, .. } => format!(
            "The rows of partition `{}` leave `{own}` for `{}`, and the rows of that table take their place.",
            partition.value,
            table.qualified(None)
        ),
        PartitionOp::ConvertToTable { partition, table } => {
            format!(
                "The rows of partition `{}` leave `{own}` for the new table `{}`.",
                partition.value,
                table.qualified(None)
            )
        }
        PartitionOp::ConvertFromTable { table, partition, .. } => format!(
            "Table `{}` disappears: its rows become partition `{}` of `{own}`.",
            table.qualified(None),
            partition.name.value
        ),
        _ => return None,
    };
    Some(Reason::new(ReasonCode::RowsLeave, text))
}

/// OPTIMIZE TABLE, and OPTIMIZE PARTITION of an InnoDB table: mysql_recreate_table() in sql/sql_table.cc.
fn judge_optimize(statement: &Statement, text: &str, applied: &Applied, profile: &ServerProfile) -> Judgement {
    let Some(table) = applied.before.as_deref().filter(|table| !table.incomplete) else {
        let mut judgement = plain_judgement(Some(Algorithm::Copy), Moves::Rows, text);
        judgement.certain = false;
        judgement.reasons.push(unknown_definition_reason(statement, applied, Algorithm::Copy));
        return judgement;
    };
    // Engines other than InnoDB sort and pack in place, under a lock; it is a rebuild all the same.
    if !table.is_innodb() {
        return plain_judgement(Some(Algorithm::Inplace), Moves::Rows, text);
    }
    if table.versioning.is_some() && !profile.keeps_history {
        let why = Reason::new(
            ReasonCode::HistoryRefused,
            "The table is system-versioned, and with system_versioning_alter_history=ERROR the server does not rebuild it: it reports an error, and nothing is done.",
        );
        return Judgement { reasons: vec![why], ..plain_judgement(Some(Algorithm::Instant), Moves::Nothing, text) };
    }
    let operation = Operation::Force;
    let change = Change { before: table, after: table, operations: &[&operation], profile, ignore: false };
    let mut known = gather(&change);
    known.insert_if(reads_defaults(table), Fact::ChangesStoredExpression);
    plain_judgement(Some(decide(known, profile.version).algorithm), Moves::Rows, text)
}

fn plain_judgement(algorithm: Option<Algorithm>, moves: Moves, text: &str) -> Judgement {
    let reasons = algorithm.map(decide::headline).into_iter().collect();
    Judgement { algorithm, lock: None, moves, reasons, certain: true, execute: text.to_owned(), destroys: Vec::new() }
}

/// Whether ANALYZE reads every row: InnoDB's own statistics come from a sample of pages.
fn reads_all(statement: &Statement) -> bool {
    matches!(&statement.body, Body::Maintenance(maintenance) if maintenance.persistent)
}

/// Statements for which algorithm and lock are no notions.
fn judge_other_statement(statement: &Statement, text: &str, before: Option<&Table>) -> Judgement {
    let (moves, why) = match statement.kind {
        Kind::CreateTable => match &statement.body {
            Body::CreateTable(create) if matches!(create.source, Some(crate::ddl::ast::CreateSource::Query(_))) => (
                Moves::Rows,
                Reason::new(
                    ReasonCode::CopiesRows,
                    "The table is filled from a query, as one transaction that is replicated row by row, not in total order isolation.",
                ),
            ),
            Body::CreateTable(create) if create.or_replace => {
                let which = if before.is_some() { "The table that is there" } else { "A table of that name" };
                (
                    Moves::Nothing,
                    Reason::new(
                        ReasonCode::DestroysRows,
                        format!("{which} is dropped with its rows, and a new one takes its place."),
                    ),
                )
            }
            _ => (Moves::Nothing, Reason::new(ReasonCode::NewObject, "A new table holds no rows.")),
        },
        Kind::DropTable | Kind::TruncateTable | Kind::DropDatabase => (
            Moves::Nothing,
            Reason::new(
                ReasonCode::DestroysRows,
                "The server removes the files at once. Only a backup brings the rows back.",
            ),
        ),
        Kind::RenameTable => (Moves::Nothing, Reason::new(ReasonCode::MetadataOnly, "Only names change.")),
        Kind::AnalyzeTable if !reads_all(statement) => {
            (Moves::Nothing, Reason::new(ReasonCode::ReadsOnly, "Some pages are read and none is written."))
        }
        Kind::AnalyzeTable | Kind::CheckTable | Kind::ChecksumTable => {
            (Moves::Reads, Reason::new(ReasonCode::ReadsRows, "Every row is read, none is written."))
        }
        Kind::RepairTable => (Moves::Rows, Reason::new(ReasonCode::Rebuild, "The table may be rebuilt.")),
        _ => (Moves::Nothing, Reason::new(ReasonCode::NoTableData, "It touches no table's rows.")),
    };
    Judgement { reasons: vec![why], ..plain_judgement(None, moves, text) }
}
