//! Row changes in a migration: which statements run in one transaction, and which may run in chunks.

use std::collections::BTreeSet;

use crate::consent::Risk;
use crate::ddl::Reason;
use crate::ddl::ast::{Body, Kind, Statement};
use crate::ddl::model::{BaseType, Catalog, Column};
use crate::dml::{
    Change, Chunks, MatchedRows, Name, READS_ITSELF, SessionUse, Verb, change, check_own_reads, chunks, grouped_joins,
    inserts_missing_rows, reads_of_own_children,
};
use crate::plan::analyze::framework_transaction::{WHY_ADDED, WHY_NOT_CHUNKED};
use crate::plan::analyze::role::{next_isolation, sets_session_isolation};
use crate::plan::facts::TableName;
use crate::plan::{Analysis, Level, Need, Right, StatementRole, When};
use crate::reason_code::ReasonCode;
use crate::sql::{Dialect, tokens};

/// The transaction that the statements so far leave open in a session.
#[derive(Clone, Debug, Default)]
pub(crate) struct Transactions {
    /// The transaction of the last statement, if that is a row change within one.
    pub(crate) of_statement: Option<usize>,
    /// The statement number of the open BEGIN. While `autocommit` is off, that of the transaction's first query or row change.
    begun: Option<usize>,
    /// The isolation level that the migration has set for the open transaction alone, or for the next one.
    level: Option<&'static str>,
    /// That level, if it holds for the last statement.
    pub(crate) level_of_statement: Option<&'static str>,
    /// `autocommit` is off.
    manual: bool,
    /// LOCK TABLES is in force. Only then does UNLOCK TABLES commit.
    has_locks: bool,
    /// The number of the first row change that is not committed yet. Those of temporary tables do not count.
    pending: Option<usize>,
    /// The names of the session's temporary tables.
    temporary: BTreeSet<String>,
    /// A temporary table has been created or dropped since that row change. That commits here, and does not on a server.
    is_divided: bool,
}

const DIVIDED_BY_TEMPORARY_TABLE: &str = "An ordinary table stands in for each temporary one, so its CREATE or DROP would commit the \
    earlier row changes of this transaction. Create it before the first of them, and drop it after COMMIT.";

impl Transactions {
    /// Tracks the effect of statement number `index` on the open transaction. Returns why the statement cannot run in it.
    pub(crate) fn follow(
        &mut self,
        tree: &Statement,
        text: &str,
        dialect: Dialect,
        role: &StatementRole,
        index: usize,
    ) -> Option<Reason> {
        (self.of_statement, self.level_of_statement) = (None, self.level);
        let is_open = self.begun.is_some();
        if tree.kind == Kind::Set
            && let Some(level) = next_isolation(text, dialect)
        {
            self.level = Some(level);
            let why = "A server rejects it inside a transaction. Put it before BEGIN.";
            return is_open.then(|| Reason::new(ReasonCode::SettingRefused, why));
        }
        // Under autocommit, each statement on a table is a transaction.
        let is_own_transaction = || *role == StatementRole::Rows || SessionUse::of(text, dialect).reads_tables;
        self.level
            .take_if(|_| !is_open && (sets_session_isolation(text, dialect) || !self.manual && is_own_transaction()));
        let is_temporary = matches!(&tree.body, Body::CreateTable(it) if it.temporary)
            || matches!(&tree.body, Body::Drop(it) if it.temporary);
        match (role, tree.kind) {
            (StatementRole::Rows, _) if self.manual || self.begun.is_some() => {
                self.of_statement = Some(*self.begun.get_or_insert(index));
                if !self.changes_only_temporary_tables(text, dialect) {
                    self.pending.get_or_insert(index);
                    return self.is_divided.then(|| Reason::of_harm(Risk::TemporaryTable, DIVIDED_BY_TEMPORARY_TABLE));
                }
            }
            (StatementRole::Change, kind) if is_temporary => {
                for name in tree.objects.iter().map(|it| it.name.value.clone()) {
                    if kind == Kind::CreateTable {
                        self.temporary.insert(name)
                    } else {
                        self.temporary.remove(&name)
                    };
                }
                self.is_divided = self.pending.is_some();
                self.begun = (self.begun.is_some() && !self.manual).then_some(index);
            }
            (StatementRole::Change, kind) => {
                self.end();
                self.temporary
                    .retain(|name| kind != Kind::DropTable || tree.objects.iter().all(|it| it.name.value != *name));
            }
            // A query may lock the rows that a later statement changes.
            (_, Kind::Query | Kind::Do) if self.manual => self.begun = self.begun.or(Some(index)),
            (_, Kind::CheckTable) => self.end(),
            (_, Kind::UnlockTables) if !self.has_locks => {}
            (_, kind @ (Kind::LockTables | Kind::UnlockTables)) => {
                self.end();
                self.has_locks = kind == Kind::LockTables;
            }
            (_, Kind::Transaction) => self.follow_begin_or_end(text, dialect, index),
            _ => {}
        }
        None
    }

    fn follow_begin_or_end(&mut self, text: &str, dialect: Dialect, index: usize) {
        let words = tokens(text, dialect);
        let starts_with = |any: &[&str]| words.first().is_some_and(|first| first.is_any(text, any));
        let chains = words.windows(2).any(|two| two[0].is_word(text, "AND") && two[1].is_word(text, "CHAIN"));
        let begins = starts_with(&["BEGIN", "START"]) || chains;
        if begins || starts_with(&["COMMIT", "ROLLBACK"]) {
            let level = self.level.filter(|_| chains || begins && self.begun.is_none());
            self.end();
            self.level = level;
            self.has_locks &= !begins;
            self.begun = (begins && !self.manual).then_some(index);
        }
    }

    /// Switching `autocommit` on commits. Setting it to the value that it has does not.
    pub(crate) fn set_autocommit(&mut self, is_on: bool) {
        if std::mem::replace(&mut self.manual, !is_on) && is_on {
            self.end();
        }
    }

    fn end(&mut self) {
        (self.begun, self.pending, self.level, self.is_divided) = (None, None, None, false);
    }

    fn changes_only_temporary_tables(&self, text: &str, dialect: Dialect) -> bool {
        let is_temporary = |(_, table): &Name| self.temporary.contains(table);
        !self.temporary.is_empty() && change(text, dialect).is_some_and(|it| it.changed.iter().all(is_temporary))
    }

    /// The first row change that lacks a COMMIT, with the reason for refusing it: the server would roll it back at the end.
    pub(crate) fn never_committed(&self) -> Option<(usize, Reason)> {
        let text = "Its transaction has no COMMIT, so a server would take it back at the end. Add COMMIT.";
        Some((self.pending?, Reason::new(ReasonCode::NotCommitted, text)))
    }
}

/// How `change` is chunked on the schema at this point of the migration, or why it cannot be.
pub(crate) fn plan_chunks(
    change: &Change,
    text: &str,
    dialect: Dialect,
    database: Option<&str>,
    catalog: &Catalog,
) -> Result<Chunks, String> {
    let divisible = change.divisible.as_ref().map_err(ToString::to_string)?;
    let (written, table) = &divisible.by;
    let known = |(written, table): &Name| {
        let database = written.as_deref().or(database)?;
        Some((TableName::new(database, table), catalog.table(Some(database), table).table()?.as_ref()))
    };
    // A view may read anything, including the same table.
    if let Some((_, other)) = change.named.iter().find(|name| known(name).is_none()) {
        return Err(format!("`{other}` is no table that is known"));
    }
    let Some((name, by)) = known(&(written.clone(), table.clone())) else {
        return Err(format!("`{table}` is not known"));
    };
    let is_independent = match (change.own_reads(database), change.verb) {
        (0, _) | (_, Verb::Update) => true,
        (1, Verb::Insert) => {
            change.changed.iter().filter_map(known).any(|(_, target)| inserts_missing_rows(text, dialect, by, target))
        }
        _ => false,
    };
    if !is_independent {
        return Err(READS_ITSELF.to_owned());
    }
    for (_, table) in change.changed.iter().filter_map(known) {
        check_own_reads(divisible, table, |other| known(other).is_some_and(|(_, it)| std::ptr::eq(it, table)))?;
    }
    // Each chunk's INSERT .. SELECT reserves up to twice the AUTO_INCREMENT values that it uses, which can exhaust a small type.
    let is_scarce =
        |column: &Column| column.auto_increment && !matches!(column.data_type.base, BaseType::Int | BaseType::BigInt);
    let filled = change.changed.iter().filter(|_| matches!(change.verb, Verb::Insert | Verb::Replace)).find_map(known);
    if let Some((name, _)) = filled.filter(|(_, table)| table.columns.iter().any(is_scarce)) {
        return Err(format!("chunks would use up the AUTO_INCREMENT values of `{}`", name.table));
    }
    let grouped = grouped_joins(&divisible.groupings, (text, dialect), by, |name| Some(known(name)?.1))?;
    let is_read_by_key = |child: &TableName| {
        let reads = change.named.iter().filter(|(_, other)| other.eq_ignore_ascii_case(&child.table));
        let is_unambiguous = reads.clone().filter_map(known).all(|(other, _)| other == *child);
        let child = catalog.table(Some(&child.database), &child.table).table();
        is_unambiguous && child.is_some_and(|child| reads_of_own_children(text, dialect, by, child) == reads.count())
    };
    let mut own_children = tables(&change.named, database);
    own_children.retain(|other| change.verb == Verb::Delete && *other != name && is_read_by_key(other));
    Ok(Chunks {
        reads_itself: change.reads_its_own(database),
        grouped,
        own_children,
        ..chunks(change, text, dialect, name, by)?
    })
}

/// The rows by which a statement's write set is measured. Empty unless all of them can be counted.
pub(crate) fn write_set_rows(change: &Change, analysis: &Analysis, catalog: &Catalog) -> Vec<MatchedRows> {
    let database = analysis.source.database.as_deref();
    let places: Vec<(&Name, Option<&str>)> = match &change.divisible {
        Ok(divisible) => vec![(&divisible.by, divisible.shown.as_deref())],
        Err(_) if change.verb.inserts() => Vec::new(),
        Err(_) => change.targets.iter().map(|target| (&target.name, target.shown.as_deref())).collect(),
    };
    let names: Vec<Name> = places.iter().map(|(name, _)| (*name).clone()).collect();
    let of_table = |name: TableName| {
        let is_it =
            |written: &Name| written.1 == name.table && written.0.as_deref().or(database) == Some(&name.database);
        let aliases =
            Vec::from_iter(places.iter().filter(|(written, _)| is_it(written)).filter_map(|(_, shown)| *shown));
        let table = catalog.table(Some(&name.database), &name.table).table()?;
        MatchedRows::of(name, table, &aliases, &analysis.source.sql, analysis.dialect)
    };
    tables(&names, database).into_iter().map(of_table).collect::<Option<_>>().unwrap_or_default()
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

/// Gives each row change its transaction. That is the one which the file has begun. Under autocommit each statement has its own,
/// and only the two statements of an archiving share one.
pub(crate) fn assign_transactions(analyses: &mut [Analysis]) {
    let ends = |analysis: &Analysis| matches!(analysis.role, StatementRole::Change | StatementRole::Unsupported(_));
    for session in analyses.split_mut(ends) {
        let (mut unit, mut last_open, mut is_of_framework) = (0, None, false);
        for analysis in session {
            is_of_framework ^= analysis.role == StatementRole::LeftOut(WHY_ADDED);
            let Some(rows) = &mut analysis.backfill.rows else { continue };
            let (open, without_autocommit) = (rows.transaction, rows.without_autocommit);
            let goes_on = rows.archives && unit > 0 || open.is_some() && open == last_open;
            if !goes_on {
                unit = analysis.index;
            }
            (rows.unit, last_open) = (unit, open);
            // No chunks inside the user's own transaction: each chunk commits by itself.
            if open.is_some() {
                rows.chunks = None;
            }
            if without_autocommit {
                let why = if is_of_framework { WHY_NOT_CHUNKED } else { "autocommit is off" };
                analysis.backfill.whole.get_or_insert_with(|| why.to_owned());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_statement_that_reads_its_own_table_is_chunked_where_no_chunk_sees_another() {
        let settings = crate::ddl::model::Settings::of("10.11.19".parse().unwrap());
        let tables =
            "CREATE TABLE d.t (id INT PRIMARY KEY, a INT, b INT); CREATE TABLE d.u (id INT PRIMARY KEY, a INT, c INT);
            CREATE TABLE d.small (id TINYINT, a INT); CREATE TABLE d.g (id INT PRIMARY KEY, a INT, v INT AS (a));";
        let (dialect, catalog) = (settings.dialect, Catalog::from_dump(tables, settings));
        for (sql, expected) in [
            ("UPDATE t c JOIN t p ON p.id = c.id DIV 2 SET c.b = p.a WHERE c.b IS NULL", true),
            ("UPDATE t c JOIN t p ON p.id = c.id DIV 2 SET c.b = p.b", false),
            ("UPDATE t c JOIN t p USING (b) SET c.b = p.a", false),
            ("UPDATE t c NATURAL JOIN t p SET c.b = 1", false),
            ("UPDATE t c JOIN t p ON p.id = c.a SET c.b = (SELECT MAX(c.b) FROM t c)", false),
            ("UPDATE g c JOIN g p ON p.id = c.id DIV 2 SET c.a = p.v", false),
            ("UPDATE t SET b = (SELECT o.a FROM t o WHERE o.id = t.a)", true),
            ("UPDATE t SET b = (SELECT MAX(b) FROM t o)", false),
            ("UPDATE t SET b = 1 WHERE (1, 2, 3) IN (SELECT * FROM t o)", false),
            ("UPDATE g c JOIN g p ON p.id = c.id DIV 2 SET c.a = p.id", true),
            ("UPDATE t SET _rowid = _rowid + 9", false),
            // An assignment that reads an earlier one.
            ("UPDATE t SET a = 1, b = a", true),
            ("UPDATE t JOIN u ON u.id = t.id SET t.a = u.a, t.b = t.a * 2", false),
            ("UPDATE t JOIN u ON u.id = t.id SET t.b = t.a * 2, t.a = u.a", true),
            ("UPDATE t JOIN u ON u.id = t.id SET t.a = u.c, t.b = u.a", true),
            ("UPDATE t, u SET b = c, t.a = (SELECT MAX(a) FROM small WHERE a < b)", false),
            // An aggregate of the outer query.
            ("INSERT INTO u (id) SELECT (SELECT MAX(a) FROM small) FROM t", true),
            ("INSERT INTO u (id) SELECT (SELECT MAX(b) FROM small) FROM t", false),
            ("DELETE FROM t WHERE MATCH (a) AGAINST ('x') > 1", false),
            ("DELETE FROM t WHERE MATCH (a) AGAINST ('x' IN BOOLEAN MODE)", true),
            ("INSERT INTO u SELECT * FROM t WHERE MATCH (a) AGAINST ('x') > 1", true),
            ("INSERT INTO u SELECT t.* FROM t LEFT JOIN u ON u.id = t.id WHERE u.id IS NULL", true),
            ("INSERT INTO u (id) SELECT id FROM t LEFT JOIN u USING (id) WHERE u.id IS NULL", true),
            ("INSERT INTO u SELECT t.* FROM t LEFT JOIN u ON u.a = t.a WHERE u.id IS NULL", false),
            ("INSERT INTO u SELECT t.* FROM t LEFT JOIN u ON u.id = t.id AND c || u.a = b WHERE u.id IS NULL", false),
            ("INSERT INTO u SELECT * FROM t WHERE NOT EXISTS (SELECT 1 FROM u WHERE u.id = t.id)", true),
            (
                "INSERT INTO u (a, id) SELECT 1, s.id FROM t s WHERE b AND NOT EXISTS (SELECT 1 FROM u x WHERE s.id = x.id)",
                true,
            ),
            ("INSERT INTO u (id) SELECT id FROM t WHERE id NOT IN (SELECT id FROM u)", true),
            ("INSERT INTO u (id) SELECT id + 1 FROM t WHERE NOT EXISTS (SELECT 1 FROM u WHERE u.id = t.id)", false),
            ("INSERT INTO u SELECT * FROM t WHERE NOT EXISTS (SELECT 1 FROM u WHERE u.a = t.a)", false),
            ("INSERT INTO u SELECT * FROM t WHERE NOT EXISTS (SELECT 1 FROM u WHERE u.id = t.id OR u.a = t.a)", false),
            ("INSERT INTO u SELECT * FROM t WHERE NOT EXISTS (SELECT 1 FROM u WHERE u.id = id)", false),
            ("INSERT INTO u SELECT * FROM t WHERE id NOT IN (SELECT id FROM u) AND a NOT IN (SELECT a FROM u)", false),
            ("REPLACE INTO u SELECT * FROM t WHERE id NOT IN (SELECT id FROM u)", false),
            ("INSERT IGNORE INTO small SELECT id, a FROM t WHERE id NOT IN (SELECT id FROM small)", false),
        ] {
            let has_column = |(_, table): &Name, column: &str| {
                catalog.table(Some("d"), table).table().is_some_and(|table| table.column(column).is_some())
            };
            let change = crate::dml::change_among(sql, dialect, &has_column).unwrap();
            assert_eq!(plan_chunks(&change, sql, dialect, Some("d"), &catalog).is_ok(), expected, "{sql}");
        }
    }
}
