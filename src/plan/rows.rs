//! Row changes in a migration: which statements run in one transaction, and which may run in parts.

use std::collections::BTreeSet;

use super::facts::TableName;
use super::{Draft, Level, Need, Part, Right, RowWork, When};
use crate::ddl::Reason;
use crate::ddl::ast::{Assignment, Kind, Scope, Statement};
use crate::ddl::model::Catalog;
use crate::queries::{Change, Name, Parts, Verb, parts};
use crate::sql::{Dialect, Token, TokenKind, tokens};

/// What the statements so far mean for the row changes after them.
#[derive(Clone, Debug, Default)]
pub(super) struct Transactions {
    /// The statement that began the open transaction.
    open: Option<usize>,
    /// Variables whose values were computed, and those of them that a schema change has come after.
    computed: BTreeSet<String>,
    stale: BTreeSet<String>,
}

impl Transactions {
    /// Follows a statement. `index` is its number.
    pub(super) fn follow(&mut self, tree: &Statement, text: &str, part: &Part, index: usize) {
        match part {
            Part::Change => {
                // DDL commits, and runs in sessions of its own.
                self.open = None;
                self.stale = self.computed.clone();
            }
            Part::LeftOut(_) if tree.kind == Kind::Transaction => {
                let word = text.split_whitespace().next().unwrap_or_default().to_ascii_uppercase();
                match word.trim_end_matches(';') {
                    "BEGIN" | "START" => self.open = Some(index),
                    "COMMIT" => self.open = None,
                    _ => {}
                }
            }
            _ => {}
        }
    }

    /// Follows a SET.
    pub(super) fn set(&mut self, assignments: &[Assignment], text: &str, dialect: Dialect) {
        for assignment in assignments.iter().filter(|assignment| assignment.scope == Scope::User) {
            let name = assignment.name.to_lowercase();
            let value = assignment.value.of(text);
            match variables(value, dialect).is_disjoint(&self.stale) {
                true => self.stale.remove(&name),
                false => self.stale.insert(name.clone()),
            };
            match value.contains(['(', '@']) {
                true => self.computed.insert(name),
                false => self.computed.remove(&name),
            };
        }
    }

    /// Follows `SELECT .. INTO @a`, `SELECT @a := ..`.
    pub(super) fn read(&mut self, text: &str, dialect: Dialect) {
        let tokens = tokens(text, dialect);
        let into = tokens.iter().position(|token| token.is_word(text, "INTO")).unwrap_or(tokens.len());
        let is_set = |at: usize| at > into || tokens.get(at + 1).is_some_and(|next| next.is_punct(b':'));
        let named = |at: usize| variable(&tokens[at], text);
        let set: BTreeSet<String> = (0..tokens.len()).filter(|at| is_set(*at)).filter_map(named).collect();
        let of_before =
            (0..tokens.len()).filter(|at| !is_set(*at)).filter_map(named).any(|name| self.stale.contains(&name));
        for name in set {
            match of_before {
                true => self.stale.insert(name.clone()),
                false => self.stale.remove(&name),
            };
            self.computed.insert(name);
        }
    }

    /// Why a row change cannot run: it uses a value that would be recomputed, on rows or tables that have changed since.
    pub(super) fn objection(&self, text: &str, dialect: Dialect) -> Option<Reason> {
        let used = variables(text, dialect);
        let name = self.stale.iter().find(|name| used.contains(*name))?;
        let text = format!(
            "It uses @{name}, which was computed before a schema change and would have another value now. Compute it after \
             the schema change."
        );
        Some(Reason::new("value-of-before", text))
    }

    /// How the statement is run, as far as it shows by itself.
    pub(super) fn work(&self, change: Option<&Change>, parts: Option<Parts>) -> RowWork {
        let needs_session = change.is_none_or(|change| change.needs_session);
        RowWork { unit: 0, parts, needs_session, transaction: self.open }
    }
}

/// How `change` is divided on the tables as they are at this point, or why it cannot be.
pub(super) fn divided(
    change: &Change,
    text: &str,
    dialect: Dialect,
    database: Option<&str>,
    catalog: &Catalog,
) -> Result<Parts, String> {
    let (written, table) = &change.divisible.as_ref().map_err(ToString::to_string)?.by;
    if change.reads_its_own(database) {
        return Err("it reads the table that it changes".to_owned());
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
    parts(change, text, dialect, name, &by)
}

/// The tables that these names stand for, those whose database is known.
pub(super) fn tables(names: &[Name], database: Option<&str>) -> Vec<TableName> {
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

/// What the account must be allowed.
pub(super) fn needs(change: &Change, database: Option<&str>) -> Vec<Need> {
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

/// How many statements that change few rows share a transaction, and how many bytes of text.
const TOGETHER: (usize, usize) = (200, 1 << 20);

/// The user's variable that a token is, in lower case and without `@`.
fn variable(token: &Token, text: &str) -> Option<String> {
    let name = token.text(text);
    let is_one = token.kind == TokenKind::Variable && !name.starts_with("@@");
    is_one.then(|| name.trim_start_matches('@').to_lowercase())
}

/// Those that a text names.
fn variables(text: &str, dialect: Dialect) -> BTreeSet<String> {
    tokens(text, dialect).iter().filter_map(|token| variable(token, text)).collect()
}

/// Numbers the transactions. Where a statement needs what another one left in the session, all statements between two schema
/// changes are one transaction, so that none can be repeated without the others. Neighbours that change few rows share one,
/// because each costs a look at all nodes.
pub(super) fn units(drafts: &mut [Draft]) {
    let ends = |draft: &Draft| matches!(draft.part, Part::Change | Part::Foreign(_));
    for session in drafts.split_mut(ends) {
        let together = session.iter().filter_map(|draft| draft.rows.as_ref()).any(|rows| rows.needs_session);
        let mut last = None;
        for draft in session.iter_mut() {
            let (index, few, length) = (draft.index, draft.few, draft.sql.len());
            let Some(rows) = &mut draft.rows else { continue };
            let open = rows.transaction;
            let mut unit = Unit { index, open, few: few && open.is_none(), count: 1, length };
            if let Some(last) = last.take().filter(|last: &Unit| together || last.takes(&unit)) {
                unit = Unit { index: last.index, count: last.count + 1, length: last.length + length, ..unit };
            }
            rows.unit = unit.index;
            // A part is a transaction of its own.
            if together || open.is_some() {
                rows.parts = None;
            }
            last = Some(unit);
        }
    }
}

/// A transaction so far.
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
