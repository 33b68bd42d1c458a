//! Row changes in a migration: which statements run in one transaction, and which may run in chunks.

use crate::ddl::Reason;
use crate::ddl::ast::{Body, Kind, Statement};
use crate::ddl::model::{BaseType, Catalog, Column};
use crate::dml::{Change, Chunks, Name, Verb, parts};
use crate::plan::facts::TableName;
use crate::plan::{Analysis, Level, Need, Right, StatementRole, When};
use crate::sql::{Dialect, tokens};

/// The transaction that the statements so far leave open.
#[derive(Clone, Debug, Default)]
pub(crate) struct Transactions {
    /// The statement number of the open BEGIN.
    pub(crate) begun: Option<usize>,
    /// `autocommit` is off.
    manual: bool,
    /// The number of the first row change that is not committed yet.
    pending: Option<usize>,
}

impl Transactions {
    /// Tracks the effect of statement number `index` on the open transaction.
    pub(crate) fn follow(
        &mut self,
        tree: &Statement,
        text: &str,
        dialect: Dialect,
        part: &StatementRole,
        index: usize,
    ) {
        let begins = |words: &[&str]| tokens(text, dialect).first().is_some_and(|first| first.is_any(text, words));
        match (part, tree.kind, &tree.body) {
            (StatementRole::Rows, ..) if self.manual || self.begun.is_some() => drop(self.pending.get_or_insert(index)),
            (StatementRole::Change, ..) | (_, Kind::LockTables, _) => (self.begun, self.pending) = (None, None),
            (_, Kind::UnlockTables, _) if self.begun.is_none() => self.pending = None,
            (_, Kind::Transaction, _) if begins(&["BEGIN", "START"]) => {
                (self.begun, self.pending) = (Some(index), None)
            }
            (_, Kind::Transaction, _) if begins(&["COMMIT"]) => (self.begun, self.pending) = (None, None),
            (StatementRole::LeftOut(_), _, Body::Set(assignments)) => {
                let is_off = |value: &str| {
                    ["0", "OFF", "FALSE"].iter().any(|off| value.trim_matches('\'').eq_ignore_ascii_case(off))
                };
                let was = std::mem::replace(&mut self.manual, assignments.iter().any(|one| is_off(one.value.of(text))));
                if was && !self.manual {
                    (self.begun, self.pending) = (None, None);
                }
            }
            _ => {}
        }
    }

    /// The first row change that lacks a COMMIT, with the reason for refusing it: the server would roll it back at the end.
    pub(crate) fn never_committed(&self) -> Option<(usize, Reason)> {
        let text = "Its transaction has no COMMIT, so a server would take it back at the end. Add COMMIT.";
        Some((self.pending?, Reason::new("not-committed", text)))
    }
}

/// How `change` is chunked on the schema at this point of the migration, or why it cannot be.
pub(crate) fn divided(
    change: &Change,
    text: &str,
    dialect: Dialect,
    database: Option<&str>,
    catalog: &Catalog,
) -> Result<Chunks, String> {
    let (written, table) = &change.divisible.as_ref().map_err(ToString::to_string)?.by;
    if change.reads_its_own(database) {
        return Err("it reads the table that it changes. Copy what it reads from there into a new table first (CREATE TABLE .. LIKE, \
                    INSERT .. SELECT), and read that one. Or, to add the rows that a table lacks, write INSERT IGNORE .. SELECT"
            .to_owned());
    }
    let known = |(written, table): &Name| {
        let database = written.as_deref().or(database)?;
        Some((TableName::new(database, table), catalog.table(Some(database), table).table()?.clone()))
    };
    // A view may read anything, including the same table.
    if let Some((_, other)) = change.named.iter().find(|name| known(name).is_none()) {
        return Err(format!("`{other}` is no table that is known"));
    }
    let Some((name, by)) = known(&(written.clone(), table.clone())) else {
        return Err(format!("`{table}` is not known"));
    };
    // Each chunk's INSERT .. SELECT reserves up to twice the AUTO_INCREMENT values that it uses, which can exhaust a small type.
    let is_scarce =
        |column: &Column| column.auto_increment && !matches!(column.data_type.base, BaseType::Int | BaseType::BigInt);
    let filled = change.changed.iter().filter(|_| matches!(change.verb, Verb::Insert | Verb::Replace)).find_map(known);
    if let Some((name, _)) = filled.filter(|(_, table)| table.columns.iter().any(is_scarce)) {
        return Err(format!("chunks would use up the AUTO_INCREMENT values of `{}`", name.table));
    }
    parts(change, text, dialect, name, &by)
}

/// Qualifies names with the default database, leaving out duplicates and names whose database is unknown.
pub(crate) fn tables(names: &[Name], database: Option<&str>) -> Vec<TableName> {
    let mut tables: Vec<TableName> = Vec::new();
    for (written, table) in names {
        let Some(database) = written.as_deref().or(database) else { continue };
        let table = TableName::new(database, table);
        if !tables.contains(&table) {
            tables.push(table);
        }
    }
    tables
}

/// The privileges that a row change needs.
pub(crate) fn needs(change: &Change, database: Option<&str>) -> Vec<Need> {
    let privileges: &[&str] = match change.verb {
        Verb::Insert => &["INSERT"],
        Verb::Replace => &["INSERT", "DELETE"],
        Verb::Update => &["UPDATE"],
        Verb::Delete => &["DELETE"],
    };
    let need = |privilege: &str, table: TableName| Need {
        any: vec![Right { privilege: privilege.to_owned(), on: Level::Table(table) }],
        when: When::Always,
        unsure: None,
    };
    let changed = tables(&change.changed, database);
    let read = tables(&change.named, database).into_iter().filter(|table| !changed.contains(table));
    let reads: Vec<Need> = read.map(|table| need("SELECT", table)).collect();
    let changes = changed.iter().flat_map(|table| privileges.iter().map(|privilege| need(privilege, table.clone())));
    changes.chain(reads).collect()
}

/// The most statements, and the most bytes of SQL, that are batched into one transaction of small row changes.
const TOGETHER: (usize, usize) = (200, 1 << 20);

/// Groups row changes into transactions. Adjacent small changes share one, because each transaction costs a look at all nodes.
pub(crate) fn units(analyses: &mut [Analysis]) {
    let ends = |analysis: &Analysis| matches!(analysis.role, StatementRole::Change | StatementRole::Unsupported(_));
    for session in analyses.split_mut(ends) {
        let mut last = None;
        for analysis in session.iter_mut() {
            let (index, few, length) = (analysis.index, analysis.backfill.few, analysis.source.sql.len());
            let Some(rows) = &mut analysis.backfill.rows else { continue };
            let open = rows.transaction;
            let mut unit = Unit { index, open, few: few && open.is_none() && rows.routine.is_none(), count: 1, length };
            if let Some(last) = last.take().filter(|last: &Unit| last.takes(&unit)) {
                unit = Unit { index: last.index, count: last.count + 1, length: last.length + length, ..unit };
            }
            rows.unit = unit.index;
            // No chunks inside the user's own transaction: each chunk commits by itself.
            if open.is_some() {
                rows.parts = None;
            }
            last = Some(unit);
        }
    }
}

/// A group of row changes that run in one transaction, while it is being collected.
struct Unit {
    index: usize,
    open: Option<usize>,
    few: bool,
    count: usize,
    length: usize,
}

impl Unit {
    /// Whether the next statement belongs to the same transaction.
    fn takes(&self, next: &Self) -> bool {
        let begun = self.open.is_some() && self.open == next.open;
        let small = self.count < TOGETHER.0 && self.length + next.length < TOGETHER.1;
        begun || (self.few && next.few && small)
    }
}
