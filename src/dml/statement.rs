//! INSERT, UPDATE, DELETE, REPLACE: what they change and read.

use std::ops::ControlFlow;

use sqlparser::ast::{self, Expr, ObjectName, TableFactor, Visit, Visitor};

use super::SessionUse;
use super::allowed::WhyNotDivisible;
use super::chunkable::{Divisible, divisible};
use super::history::DeleteHistory;
use super::parser::{Name, name, targets};
use super::tree::{HasColumn, Joined, Target, Tree};
use crate::ddl::model::same_name;
use crate::sql::{Dialect, Function, abridged, tokens};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Verb {
    Insert,
    Replace,
    Update,
    Delete,
}

impl Verb {
    /// The SQL keyword.
    pub const fn word(self) -> &'static str {
        match self {
            Self::Insert => "INSERT",
            Self::Replace => "REPLACE",
            Self::Update => "UPDATE",
            Self::Delete => "DELETE",
        }
    }

    /// Parses a keyword, ignoring case.
    pub(crate) fn of_word(word: &str) -> Option<Self> {
        Self::of_trigger(word).or(word.eq_ignore_ascii_case(Self::Replace.word()).then_some(Self::Replace))
    }

    pub(crate) const fn inserts(self) -> bool {
        matches!(self, Self::Insert | Self::Replace)
    }

    /// Parses the event of a trigger: INSERT, UPDATE or DELETE.
    pub(crate) fn of_trigger(word: &str) -> Option<Self> {
        [Self::Insert, Self::Update, Self::Delete].into_iter().find(|verb| verb.word().eq_ignore_ascii_case(word))
    }
}

/// A statement that changes rows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    pub verb: Verb,
    /// The tables whose rows change.
    pub changed: Vec<Name>,
    /// The same tables with their aliases. Empty where it is unknown which of its tables a statement changes.
    pub(crate) targets: Vec<Target>,
    /// Every table that the statement names, including those that it changes.
    pub named: Vec<Name>,
    /// How the statement can run in chunks, or why it cannot. Callers must also check [`Self::reads_its_own`].
    pub divisible: Result<Divisible, WhyNotDivisible>,
    /// The statement is an INSERT that lists its rows, without a query.
    pub lists: bool,
    /// The list of columns of an INSERT, where it has one.
    pub fills: Vec<String>,
    /// The statement is an idempotent UPDATE: its values are not volatile, and do not depend on the columns that it sets.
    pub settles: bool,
    /// The statement depends on state of its session: a variable, the last AUTO_INCREMENT value, ...
    pub needs_session: bool,
}

impl Change {
    /// Whether the statement looks idempotent. Only the linter may rely on it: the text shows no trigger and no AUTO_INCREMENT.
    pub(crate) fn may_run_twice(&self) -> bool {
        self.settles || matches!(self.verb, Verb::Delete | Verb::Replace)
    }

    /// Whether a query in the statement reads the table that it changes: then each row depends on the others. Names without a
    /// database are of `database`; where that is not known, they may be of any.
    pub(crate) fn reads_its_own(&self, database: Option<&str>) -> bool {
        self.own_reads(database) > 0
    }

    /// How often the statement names the table that it changes a second time.
    pub(crate) fn own_reads(&self, database: Option<&str>) -> usize {
        let home = |name: &Name| name.0.as_deref().or(database).map(str::to_lowercase);
        let same = |one: &Name, other: &Name| {
            one.1.eq_ignore_ascii_case(&other.1) && home(one).zip(home(other)).is_none_or(|(one, other)| one == other)
        };
        self.changed.iter().map(|table| self.named.iter().filter(|other| same(table, other)).skip(1).count()).sum()
    }
}

/// Reads a statement; `None` when it is no INSERT, UPDATE, DELETE or REPLACE that the parser knows.
pub fn change(sql: &str, dialect: Dialect) -> Option<Change> {
    change_among(sql, dialect, &|_, _| false)
}

/// Like [`change`]. `has_column` knows the tables, and so tells to which of them each column belongs.
pub(crate) fn change_among(sql: &str, dialect: Dialect, has_column: HasColumn<'_>) -> Option<Change> {
    let sql = &*abridged(sql, dialect);
    if sets_sequence(sql, dialect) {
        return Some(Change {
            verb: Verb::Update,
            changed: Vec::new(),
            targets: Vec::new(),
            named: Vec::new(),
            divisible: Err("it sets a sequence"),
            lists: true,
            fills: Vec::new(),
            settles: false,
            needs_session: SessionUse::of(sql, dialect).needs_session(),
        });
    }
    if let Some(history) = DeleteHistory::read(sql, dialect) {
        let name = history.table(dialect)?;
        return Some(Change {
            verb: Verb::Delete,
            changed: vec![name.clone()],
            targets: Vec::new(),
            named: vec![name],
            divisible: Err("DELETE HISTORY takes the versions that one statement has replaced only together"),
            lists: false,
            fills: Vec::new(),
            settles: false,
            needs_session: SessionUse::of(sql, dialect).needs_session(),
        });
    }
    let tree = Tree::read(sql, dialect)?;
    let (verb, fills) = match &tree.statement {
        ast::Statement::Insert(insert) => {
            let verb = if insert.replace_into { Verb::Replace } else { Verb::Insert };
            (verb, insert.columns.iter().map(|column| name(column).1).collect())
        }
        ast::Statement::Update(_) => (Verb::Update, Vec::new()),
        ast::Statement::Delete(_) => (Verb::Delete, Vec::new()),
        _ => return None,
    };
    let targets = tree.targets(has_column);
    let changed: Vec<Name> = match &targets {
        Some(targets) => targets.iter().map(|target| target.name.clone()).collect(),
        None if verb.inserts() => return None,
        None => tree.tables().all.iter().filter_map(Joined::table).collect(),
    };
    let named = named_tables(&tree);
    let update = if let ast::Statement::Update(update) = &tree.statement { Some(update) } else { None };
    let fold = |(database, table): Name| (database.map(|name| dialect.fold(&name).into()), dialect.fold(&table).into());
    Some(Change {
        verb,
        divisible: divisible(&tree, sql, targets.as_deref(), has_column),
        lists: verb.inserts() && tree.query().is_none(),
        fills,
        settles: update.is_some_and(|update| !reads_assigned_column(update, &named) && !has_volatile(update)),
        needs_session: SessionUse::of(sql, dialect).needs_session(),
        changed: changed.into_iter().map(fold).collect(),
        targets: targets.into_iter().flatten().map(|it| Target { name: fold(it.name), ..it }).collect(),
        named: named.into_iter().map(fold).collect(),
    })
}

/// Whether an UPDATE assigns a volatile value, such as a random number or the time.
fn has_volatile(update: &ast::Update) -> bool {
    a_value_has(
        update,
        &|expr| matches!(expr, Expr::Function(function) if Function::Volatile.applies_to(&function.name.to_string())),
    )
}

/// Whether a value depends on a column that the statement sets.
fn reads_assigned_column(update: &ast::Update, named: &[Name]) -> bool {
    let only = match &update.table.relation {
        TableFactor::Table { name: table, alias, .. } if update.table.joins.is_empty() => {
            Some(alias.as_ref().map_or_else(|| name(table).1, |alias| alias.name.value.clone()))
        }
        _ => None,
    };
    // Different qualifiers prove different columns only if no table appears under two aliases.
    let is_twice = |table: &Name| named.iter().filter(|other| other.1.eq_ignore_ascii_case(&table.1)).count() > 1;
    let one_name_each = !named.iter().any(is_twice);
    let is_set = |of: Option<&str>, column: &str| {
        let set = update.assignments.iter().flat_map(targets);
        set.map(name).any(|(table, set)| {
            let apart =
                table.as_deref().or(only.as_deref()).zip(of).is_some_and(|(table, of)| !table.eq_ignore_ascii_case(of));
            same_name(&set, column) && !(apart && one_name_each)
        })
    };
    a_value_has(update, &|expr| match expr {
        Expr::Identifier(name) => is_set(None, &name.value),
        Expr::CompoundIdentifier(names) => match names.as_slice() {
            [.., table, column] => is_set(Some(&table.value), &column.value),
            _ => true,
        },
        _ => false,
    })
}

fn a_value_has(update: &ast::Update, is_so: &dyn Fn(&Expr) -> bool) -> bool {
    update.assignments.iter().any(|assignment| {
        let visited = ast::visit_expressions(&assignment.value, |expr| match is_so(expr) {
            true => ControlFlow::Break(()),
            false => ControlFlow::Continue(()),
        });
        visited.is_break()
    })
}

/// Whether a statement is `SELECT SETVAL(s, 1000)` or `DO SETVAL(..)`: it reads no row, and moves a sequence on.
pub(crate) fn sets_sequence(sql: &str, dialect: Dialect) -> bool {
    let tokens = tokens(sql, dialect);
    let asks = tokens.first().is_some_and(|first| first.is_any(sql, &["SELECT", "DO"]));
    asks && tokens.windows(2).any(|two| two[0].is_any(sql, &["SETVAL", "NEXTVAL"]) && two[1].is_punct(b'('))
}

/// Each table of a statement, as often as the statement names it to read or change it.
fn named_tables(tree: &Tree) -> Vec<Name> {
    let mut seen = NamedTables::default();
    match &tree.statement {
        // In `DELETE FROM a USING t AS a`, what stands before USING names no further table.
        ast::Statement::Delete(ast::Delete { using: Some(tables), selection, .. }) => {
            let _ = (tables.visit(&mut seen), selection.visit(&mut seen));
        }
        statement => _ = statement.visit(&mut seen),
    }
    seen.tables
}

#[derive(Default)]
struct NamedTables {
    tables: Vec<Name>,
    /// The names of common table expressions (WITH), which are not tables.
    own_names: Vec<String>,
}

impl Visitor for NamedTables {
    type Break = ();

    fn pre_visit_query(&mut self, query: &ast::Query) -> ControlFlow<()> {
        let named = query.with.iter().flat_map(|with| &with.cte_tables);
        self.own_names.extend(named.map(|table| table.alias.name.value.clone()));
        ControlFlow::Continue(())
    }

    fn pre_visit_relation(&mut self, relation: &ObjectName) -> ControlFlow<()> {
        let (database, table) = name(relation);
        if database.is_some() || !self.own_names.iter().any(|own| own.eq_ignore_ascii_case(&table)) {
            self.tables.push((database, table));
        }
        ControlFlow::Continue(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::dml::written_rows_query;
    use crate::sql::ServerVersion;

    fn read(sql: &str) -> Change {
        change(sql, Dialect::new(ServerVersion::new(10, 11, 19))).unwrap_or_else(|| panic!("{sql}"))
    }

    #[test]
    fn statements_are_divided_where_each_row_stands_for_itself() {
        for (sql, by) in [
            ("UPDATE t SET n = n + 1", Some("t")),
            ("UPDATE `shop`.`t` SET n = 0, m = COALESCE(m, 1) WHERE n IS NULL", Some("t")),
            ("UPDATE t SET n = (SELECT MAX(x) FROM u WHERE u.id = t.id)", Some("t")),
            ("UPDATE t SET n = (SELECT MAX(x) FROM t AS o)", None),
            ("UPDATE t SET n = 1 LIMIT 5", None),
            ("UPDATE t JOIN u ON u.id = t.id SET t.n = u.n", Some("t")),
            ("UPDATE u, t AS x SET x.n = u.n, x.m = 1 WHERE u.id = x.id", Some("t")),
            ("UPDATE t JOIN u ON u.id = t.id SET n = u.n", None),
            ("UPDATE t JOIN u ON u.id = t.id SET t.n = u.n, u.n = 0", None),
            ("UPDATE t JOIN t AS u ON u.id = t.p SET t.n = u.n", None),
            (
                "UPDATE t JOIN (SELECT id, COUNT(*) AS n FROM u GROUP BY id) AS u ON u.id = t.id SET t.n = u.n",
                Some("t"),
            ),
            ("DELETE x FROM t AS x JOIN u ON u.id = x.id", Some("t")),
            ("DELETE t, u FROM t JOIN u ON u.id = t.id", None),
            ("UPDATE app.t JOIN archive.t ON archive.t.id = app.t.id SET archive.t.n = app.t.n", None),
            ("DELETE a FROM t a JOIN t b ON a.n = b.n AND a.id > b.id", None),
            ("INSERT INTO t SELECT a.id, b.n FROM u a LEFT JOIN v b ON b.id = a.id", Some("u")),
            ("INSERT INTO t SELECT a.id, b.n FROM u a RIGHT JOIN v b ON b.id = a.id", None),
            ("UPDATE t SET n = @x", Some("t")),
            ("UPDATE t SET n = (@x := @x + 1)", None),
            ("UPDATE t SET n = LAST_INSERT_ID()", Some("t")),
            ("UPDATE t SET n = LAST_INSERT_ID(n + 1)", None),
            ("INSERT INTO t (a) SELECT LAST_INSERT_ID() FROM u", None),
            ("UPDATE t SET n = own_function(n)", None),
            ("UPDATE t SET n = d.lower(n)", None),
            ("UPDATE t SET n = IF(n, DEFAULT(n), DATE(NOW())), m = UUID()", Some("t")),
            ("INSERT INTO t SELECT own_sum(a) FROM u", None),
            ("INSERT INTO t SELECT UNIQUE a FROM u", None),
            ("INSERT INTO t SELECT /*M! DISTINCT */ a FROM u", None),
            ("DELETE FROM t WHERE n < 5", Some("t")),
            ("DELETE FROM t ORDER BY n LIMIT 5", None),
            ("INSERT INTO t (a) SELECT a FROM u WHERE a > 3", Some("u")),
            ("INSERT INTO t (a) SELECT a FROM u WHERE a IN (SELECT b FROM v)", Some("u")),
            ("INSERT INTO t (a) SELECT a FROM u WHERE a NOT IN (SELECT a FROM t)", None),
            ("INSERT INTO t (a) SELECT a FROM u WHERE a = (SELECT MAX(b) FROM v)", Some("u")),
            ("INSERT INTO t (a) SELECT COUNT(*) FROM u", None),
            ("INSERT INTO t (a) SELECT DISTINCT a FROM u", None),
            ("INSERT INTO t (a) SELECT a FROM t", None),
            ("INSERT INTO t (a) VALUES (1), (2)", None),
            ("REPLACE INTO t (a) SELECT a FROM u", Some("u")),
            ("INSERT INTO t (a, b) SELECT a, b FROM u ON DUPLICATE KEY UPDATE b = VALUES(b)", Some("u")),
            ("INSERT INTO t (a) SELECT a FROM u ON DUPLICATE KEY UPDATE b = (SELECT 1 FROM t AS o LIMIT 1)", None),
            ("INSERT INTO archive.t SELECT * FROM t", Some("t")),
            ("INSERT INTO shop.t SELECT * FROM T", None),
            ("UPDATE t SET n = n - (SELECT MIN(n) FROM shop.t AS o)", None),
            ("DELETE FROM t WHERE ROWNUM() <= 1000", None),
            ("UPDATE t SET n = RAND()", Some("t")),
            ("UPDATE t SET n = RAND(7)", None),
            ("UPDATE LOW_PRIORITY IGNORE shop.t SET n = 0 WHERE n IS NULL", Some("t")),
            ("DELETE QUICK FROM t WHERE n = 0", Some("t")),
            ("UPDATE a, b, t SET t.n = a.n WHERE a.id = b.a AND b.id = t.b", Some("t")),
            ("DELETE t FROM a JOIN t JOIN b WHERE a.id = t.a", Some("t")),
            ("DELETE FROM x USING u JOIN t x ON x.id = u.id", Some("t")),
            ("DELETE t.* FROM t JOIN u USING (id)", Some("t")),
            ("UPDATE t PARTITION (p0) SET n := n MOD 2 WHERE !m && s SOUNDS LIKE \"x\" || BINARY s = 'y'", Some("t")),
            ("INSERT INTO t (a) (SELECT a FROM u)", Some("u")),
            ("INSERT INTO t SELECT u.id FROM u JOIN v RIGHT JOIN w ON w.id = v.id", None),
            ("UPDATE t SET n = (SELECT id FROM u ORDER BY RAND() LIMIT 1), m = NEXT VALUE FOR d.s", Some("t")),
            ("UPDATE t SET n = 1 WHERE id IN (SELECT id FROM (SELECT id FROM u ORDER BY RAND() LIMIT 9) x)", None),
            ("UPDATE t SET n = 1 WHERE id IN (SELECT id FROM (SELECT id FROM u LIMIT 9) x)", None),
            ("UPDATE t SET n = 1 WHERE id IN (SELECT id FROM u WHERE RAND() < 0.1)", None),
            ("UPDATE t SET n = PREVIOUS VALUE FOR s", None),
            ("UPDATE t SET n = @@identity", None),
            ("UPDATE t SET n = 1 WHERE s ILIKE 'x'", None),
        ] {
            let change = read(sql);
            let alone = !change.reads_its_own(Some("shop"));
            assert_eq!(change.divisible.ok().filter(|_| alone).map(|divisible| divisible.by.1).as_deref(), by, "{sql}");
        }
    }

    #[test]
    fn written_rows_can_be_counted() {
        let dialect = Dialect::new(ServerVersion::new(10, 11, 19));
        for (sql, query) in [
            ("INSERT INTO t (a, b) SELECT a, b FROM u;", Some("SELECT a, b FROM u")),
            ("INSERT t (SELECT a FROM u) ON DUPLICATE KEY UPDATE a = 1", Some("(SELECT a FROM u)")),
            (
                "REPLACE t WITH x AS (SELECT 1) SELECT * FROM x RETURNING a",
                Some("WITH x AS (SELECT 1) SELECT * FROM x"),
            ),
            ("INSERT INTO t VALUES (1)", None),
            ("UPDATE t SET a = (SELECT 1 WHERE 2)", Some("SELECT 1 FROM t ")),
            (
                "UPDATE t x JOIN u ON u.a = x.a SET x.b = 1 WHERE x.c < 5",
                Some("SELECT 1 FROM t x JOIN u ON u.a = x.a WHERE x.c < 5"),
            ),
            ("DELETE FROM t WHERE a = 1 LIMIT 5;", Some("SELECT 1 FROM t WHERE a = 1 LIMIT 5")),
            ("DELETE x FROM t x", Some("SELECT 1 FROM t x ")),
            ("DELETE FROM x USING t x JOIN u USING (a)", Some("SELECT 1 FROM t x JOIN u USING (a) ")),
        ] {
            assert_eq!(written_rows_query(sql, dialect).as_deref(), query, "{sql}");
        }
    }

    #[test]
    fn what_was_changed_is_not_changed_again() {
        for (sql, expected) in [
            ("UPDATE t SET name = CONCAT(first, ' ', last)", true),
            ("UPDATE t SET n = n + 1", false),
            ("UPDATE t x SET x.n = COALESCE(x.n, 0)", false),
            ("UPDATE t SET at = NOW()", false),
            ("UPDATE t SET code = UUID()", false),
            ("DELETE FROM t WHERE n = 1", true),
            ("INSERT INTO t SELECT * FROM u", false),
        ] {
            assert_eq!(read(sql).may_run_twice(), expected, "{sql}");
        }
    }

    #[test]
    fn what_a_session_left_is_seen() {
        for (sql, needs) in [
            ("INSERT INTO t (p) VALUES (LAST_INSERT_ID())", true),
            ("INSERT INTO t (p) VALUES (@id)", true),
            ("INSERT INTO t (p) VALUES (@@auto_increment_increment)", false),
            ("INSERT INTO t (p) VALUES ('@id')", false),
        ] {
            assert_eq!(read(sql).needs_session, needs, "{sql}");
        }
    }

    #[test]
    fn tables_are_found() {
        let change = read("UPDATE a, shop.b SET a.x = b.x WHERE a.id IN (SELECT id FROM c)");
        let shown = |names: &[Name]| names.iter().map(|(_, name)| name.clone()).collect::<Vec<_>>().join(" ");
        assert_eq!(shown(&change.named), "a b c");
    }
}
