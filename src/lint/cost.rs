//! What a statement costs the cluster, in the words of the rules.
//!
//! Where the table is known the classification is asked. Where it is not, it is asked about the best-case table that the
//! statement fits: an InnoDB table of the columns and keys that the statement names, where each column is what MODIFY
//! makes of it. What is expensive there is expensive everywhere; what is cheap there may be expensive elsewhere, and is not
//! reported.

use std::fmt::Write;
use std::sync::Arc;

use foldhash::HashSet;

use super::clauses::{definition_text, drops_primary_key};
use super::history::known_columns::Earlier;
use crate::ddl::ast::{
    AlterTable, Body, Clause, ColumnDef, ColumnKey, ColumnPosition, Ident, KeyDef, KeyType, Operation, Statement,
};
use crate::ddl::model::{Applied, Catalog, Settings, Table};
use crate::ddl::{self, Algorithm, Judgement, Moves, Reason, ServerProfile};
use crate::plan::Job;
use crate::reason_code::ReasonCode;
use crate::sql::quote_name;

/// What the server does when it is left to itself.
#[derive(Clone, Debug, PartialEq)]
pub struct StatementCost {
    /// On the table that is meant, or on the best-case one that is possible.
    pub algorithm: Algorithm,
    /// What is read and written for it.
    pub moves: Moves,
    /// Why, most important first.
    pub reasons: Vec<Reason>,
    /// The table is known; otherwise the statement may be more expensive, never cheaper.
    pub known: bool,
    /// The server refuses the ALGORITHM or the LOCK that is written, and does nothing.
    pub refused: bool,
    /// What it gives the server to do.
    pub job: Job,
}

impl StatementCost {
    /// Whether every row is rewritten.
    pub(crate) fn is_rebuild(&self) -> bool {
        self.moves == Moves::Rows
    }

    /// Why it is as expensive as it is, as sentences; empty where no more is known than that it is.
    pub fn why(&self) -> String {
        let mut causes = self.reasons.iter().skip(1).filter(|reason| !reason.is(ReasonCode::MissingFact));
        // What keeps a column from being added instantly says more than that.
        let cause = causes.clone().find(|reason| !reason.is(ReasonCode::InstantBlocked)).or_else(|| causes.next());
        cause.map_or(String::new(), |reason| format!(" {}", reason.text))
    }
}

/// Cheaper statements that end in the same table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Cheaper {
    /// In their order, each with the ALGORITHM that keeps it cheap.
    pub statements: Vec<String>,
    /// The table is known, so they are sure to be cheaper and to end in the same table.
    pub known: bool,
}

impl Cheaper {
    /// The statements as they are written into a file.
    pub fn text(&self) -> String {
        self.statements.iter().map(|statement| format!("{statement};")).collect::<Vec<_>>().join("\n")
    }
}

/// What is known before a statement: of its table, and of the server.
#[derive(Clone, Copy)]
pub(crate) struct Before<'a> {
    /// All of it.
    pub(super) table: Option<&'a Arc<Table>>,
    /// Single columns, where the table is not known.
    pub(super) columns: &'a Earlier,
    pub(super) profile: &'a ServerProfile,
}

/// A statement on its table, or on the best-case one.
pub(super) struct Judged {
    pub(super) applied: Applied,
    judgement: Judgement,
}

/// `None` where there is no table to work on, or the statement does not fit it.
pub(super) fn judged(statement: &Statement, sql: &str, before: Before<'_>) -> Option<Judged> {
    let operations = statement.operations();
    let opaque = operations.iter().any(|operation| matches!(operation, Operation::Opaque));
    if opaque || matches!(statement.body, Body::Opaque) {
        return None;
    }
    // An unknown table may have any partitions.
    if before.table.is_none() && operations.iter().any(|operation| matches!(operation, Operation::Partition(_))) {
        let applied = Applied::default();
        let judgement = ddl::judge(statement, sql, &applied, before.profile);
        return Some(Judged { applied, judgement });
    }
    let database = before.table.and_then(|table| table.database.clone());
    let mut catalog = match before.table {
        Some(table) => Catalog::of(Arc::clone(table), before.profile.settings.clone()),
        None => best_case(statement, sql, before.columns, &before.profile.settings)?,
    };
    let applied = catalog.apply(statement, sql, database.as_deref());
    // A statement that fits no table, or is not understood, is not reported.
    if applied.before.as_ref().is_none_or(|table| table.incomplete) || !applied.problems.is_empty() {
        return None;
    }
    let judgement = ddl::judge(statement, sql, &applied, before.profile);
    Some(Judged { applied, judgement })
}

/// Judges a statement on its table, or on the best-case one. `None` where there is no table to work on.
pub(super) fn cost(statement: &Statement, sql: &str, before: Before<'_>) -> Option<StatementCost> {
    let Judged { applied, judgement } = judged(statement, sql, before)?;
    let job = Job::of(statement, &applied, &judgement);
    let known = before.table.is_some() && judgement.certain;
    let refused = judgement.refused().is_some();
    let Judgement { algorithm, moves, reasons, .. } = judgement;
    Some(StatementCost { algorithm: algorithm?, moves, reasons, known, refused, job })
}

/// The statements that are together cheaper than this one.
pub(super) fn cheaper(statement: &Statement, sql: &str, before: Before<'_>) -> Option<Cheaper> {
    let Judged { applied, judgement } = judged(statement, sql, before)?;
    if let Some(free) = without_algorithm_and_lock(statement).filter(|_| judgement.refused().is_some()) {
        return cheaper(&free, sql, before);
    }
    let known = before.table.is_some();
    if let Some((sql, judgement)) = ddl::append_members(statement, sql, &applied, &judgement, before.profile) {
        let appended = ddl::parse(&sql, before.profile.settings.dialect);
        return Some(Cheaper { statements: vec![sql_with_algorithm(&appended, &sql, judgement.algorithm)], known });
    }
    let parts = ddl::split(statement, sql, &applied, &judgement, before.profile);
    let statements =
        parts.iter().map(|part| sql_with_algorithm(&part.statement, &part.sql, part.judgement.algorithm)).collect();
    (!parts.is_empty()).then_some(Cheaper { statements, known })
}

/// The statement without the ALGORITHM and the LOCK that it asks for; `None` where it asks for none.
fn without_algorithm_and_lock(statement: &Statement) -> Option<Statement> {
    let mut free = statement.clone();
    let Body::AlterTable(alter) = &mut free.body else { return None };
    let asked = [alter.algorithm.take(), alter.lock.take()];
    alter.clauses.retain(|clause| !matches!(clause.operation, Operation::Algorithm(_) | Operation::Lock(_)));
    asked.iter().any(Option::is_some).then_some(free)
}

/// The statement with the ALGORITHM that makes the server refuse anything more expensive.
fn sql_with_algorithm(statement: &Statement, sql: &str, algorithm: Option<Algorithm>) -> String {
    let guard = match (&statement.body, algorithm) {
        (Body::AlterTable(alter), Some(algorithm @ (Algorithm::Instant | Algorithm::Nocopy))) => {
            algorithm_insertion(alter, algorithm)
        }
        _ => None,
    };
    match guard.and_then(|(at, text)| Some((sql.split_at_checked(at)?, text))) {
        Some(((head, tail), text)) => format!("{head}{text}{tail}"),
        None => sql.to_owned(),
    }
}

/// Which text at which byte of ALTER TABLE names the algorithm, where none is named yet.
pub(super) fn algorithm_insertion(alter: &AlterTable, algorithm: Algorithm) -> Option<(usize, String)> {
    let append = alter.append.filter(|_| alter.algorithm.is_none())?;
    let separator = if append.comma { "," } else { "" };
    Some((append.at as usize, format!("{separator} ALGORITHM={}", algorithm.keyword())))
}

/// ALTER TABLE with one clause only.
pub(super) fn with_only_clause(statement: &Statement, clause: &Clause) -> Option<Statement> {
    let Body::AlterTable(alter) = &statement.body else { return None };
    // Not a copy of the whole with one clause left: there may be thousands.
    let alone = AlterTable {
        table: alter.table.clone(),
        online: alter.online,
        ignore: alter.ignore,
        if_exists: alter.if_exists,
        wait: alter.wait,
        clauses: vec![clause.clone()],
        algorithm: None,
        lock: None,
        append: alter.append,
    };
    Some(Statement {
        kind: statement.kind,
        objects: statement.objects.clone(),
        body: Body::AlterTable(Box::new(alone)),
        set_statement: statement.set_statement.clone(),
        span: statement.span,
    })
}

/// The best-case table that a statement fits.
fn best_case(statement: &Statement, sql: &str, earlier: &Earlier, settings: &Settings) -> Option<Catalog> {
    let name = statement.objects.first()?;
    // What the statement adds is not there yet.
    let added = statement.operations().into_iter().filter_map(|operation| match operation {
        Operation::AddColumn { column, .. } => Some(column.name.value.to_lowercase()),
        _ => None,
    });
    let mut taken: HashSet<String> = added.collect();
    let mut guess = Guess {
        sql,
        earlier,
        added: &taken.clone(),
        columns: Vec::new(),
        keys: String::new(),
        charset: String::new(),
        primary: true,
    };
    match &statement.body {
        Body::AlterTable(alter) => {
            alter.operations().for_each(|operation| guess.operation(operation));
            alter.operations().for_each(|operation| guess.assume_after_column(operation));
            guess.primary |= alter.operations().any(drops_primary_key);
        }
        Body::CreateIndex(create) => guess.key_columns(&create.key),
        Body::DropIndex(drop) => guess.key(&drop.name),
        Body::Maintenance(_) => {}
        _ => return None,
    }
    let mut create = format!("CREATE TABLE {} (", quote_name(&name.name.value));
    if guess.primary {
        create.push_str("`schema lint id` BIGINT NOT NULL PRIMARY KEY, ");
    }
    create.push_str("`schema lint filler` INT");
    // If a name repeats, the first counts.
    for (column, definition) in &guess.columns {
        if taken.insert(column.to_lowercase()) {
            // Writing to a string does not fail.
            let _ = write!(create, ", {} {definition}", quote_name(column));
        }
    }
    create.push_str(&guess.keys);
    create.push_str(") ENGINE=InnoDB CHARACTER SET utf8mb4");
    create.push_str(&guess.charset);
    let mut catalog = Catalog::new(settings.clone());
    let table = ddl::parse(&create, settings.dialect);
    catalog.apply(&table, &create, name.database.as_ref().map(|database| database.value.as_str()));
    Some(catalog)
}

/// What the table must have for the statement to make sense.
struct Guess<'a> {
    sql: &'a str,
    earlier: &'a Earlier,
    /// Columns that the statement adds, in lower case.
    added: &'a HashSet<String>,
    /// Names, and definitions without them; of equal names the first counts.
    columns: Vec<(&'a str, String)>,
    /// Definitions, each with a leading comma.
    keys: String,
    /// Options of the table that override earlier ones: the character set that the statement asks for.
    charset: String,
    primary: bool,
}

impl<'a> Guess<'a> {
    fn column(&mut self, name: &'a Ident, definition: &str) {
        self.columns.push((&name.value, definition.to_owned()));
    }

    fn key(&mut self, name: &Ident) {
        if !name.value.eq_ignore_ascii_case("primary") {
            let _ = write!(self.keys, ", KEY {} (`schema lint filler`)", quote_name(&name.value));
        }
    }

    fn key_columns(&mut self, key: &'a KeyDef) {
        for part in &key.parts {
            let definition = match (key.key_type, part.prefix) {
                (KeyType::Fulltext, _) => "TEXT".to_owned(),
                (KeyType::Spatial, _) => "GEOMETRY NOT NULL".to_owned(),
                (KeyType::Vector, _) => "VECTOR(4) NOT NULL".to_owned(),
                // Short enough for a key, and longer than the prefix.
                (_, Some(prefix)) => format!("VARCHAR({}) CHARACTER SET latin1 NOT NULL", prefix.saturating_add(1)),
                (_, None) => "INT NOT NULL".to_owned(),
            };
            self.column(&part.column, &definition);
        }
        self.primary &= key.key_type != KeyType::Primary;
    }

    fn operation(&mut self, operation: &'a Operation) {
        match operation {
            Operation::AddColumn { column, .. } => {
                self.primary &= column.key != Some(ColumnKey::Primary);
                let reads = [
                    column.generated.as_ref().map(|generated| &generated.expr),
                    column.check.as_ref().map(|check| &check.expr),
                ];
                for name in reads.into_iter().flatten().flat_map(|expr| &expr.facts.columns) {
                    self.column(name, "INT");
                }
            }
            Operation::ModifyColumn { column, .. } => self.assume_unchanged_column(&column.name, column),
            Operation::ChangeColumn { old, column, .. } => self.assume_unchanged_column(old, column),
            Operation::Option(option) if matches!(option.name.as_str(), "charset" | "collate") => {
                let word = if option.name == "charset" { "CHARACTER SET" } else { "COLLATE" };
                let _ = write!(self.charset, " {word} {}", option.value);
            }
            Operation::ConvertCharset { charset, collation } => {
                let _ = write!(self.charset, " CHARACTER SET {charset}");
                if let Some(collation) = collation {
                    let _ = write!(self.charset, " COLLATE {collation}");
                }
            }
            Operation::DropColumn { name, .. } => self.column(name, "INT"),
            Operation::RenameColumn { from, .. } => self.column(from, "INT"),
            Operation::SetDefault { column, .. } | Operation::DropDefault { column, .. } => self.column(column, "INT"),
            Operation::AddKey(key) => self.key_columns(key),
            Operation::DropKey { name, .. } | Operation::AlterKey { name, .. } => self.key(name),
            Operation::RenameKey { from, .. } => self.key(from),
            Operation::AddForeignKey(key) => {
                for name in &key.columns {
                    self.column(name, "BIGINT");
                }
                // With its index there already the constraint is cheapest.
                let names: Vec<String> = key.columns.iter().map(|name| quote_name(&name.value)).collect();
                if !key.columns.iter().any(|name| self.added.contains(&name.value.to_lowercase())) {
                    let _ = write!(self.keys, ", KEY ({})", names.join(", "));
                }
            }
            Operation::DropForeignKey { name, .. } | Operation::DropConstraint { name, .. } => {
                let name = quote_name(&name.value);
                let parent = "REFERENCES `schema lint parent` (id)";
                let _ = write!(self.keys, ", CONSTRAINT {name} FOREIGN KEY (`schema lint filler`) {parent}");
            }
            Operation::AddCheck(check) => {
                for name in &check.expr.facts.columns {
                    self.column(name, "INT");
                }
            }
            Operation::AddPeriod { start, end, .. } => {
                self.column(start, "TIMESTAMP(6) NOT NULL");
                self.column(end, "TIMESTAMP(6) NOT NULL");
            }
            _ => {}
        }
    }

    /// The column after which a new one comes. Only its existence matters, so any other guess counts more.
    fn assume_after_column(&mut self, operation: &'a Operation) {
        if let Operation::AddColumn { position: Some(ColumnPosition::After(name)), .. } = operation {
            self.column(name, "INT");
        }
    }

    /// A column that is already what the statement makes of it, unless the files before say what it is.
    fn assume_unchanged_column(&mut self, name: &'a Ident, column: &'a ColumnDef) {
        if let Some(definition) = self.earlier.get(&name.value.to_lowercase()) {
            self.column(name, definition);
            return;
        }
        let definition = definition_text(column, self.sql);
        self.primary &= column.key != Some(ColumnKey::Primary) && !column.auto_increment;
        let key = if column.auto_increment && column.key.is_none() { " PRIMARY KEY" } else { "" };
        self.column(name, &format!("{definition}{key}"));
    }
}
