//! What rules ask of INSERT, UPDATE, DELETE and LOAD DATA.

use super::statement::Unit;
use crate::ddl::ast::{Body, Ident, Kind, ObjectName};
use crate::dml::{Clauses, Head, Holds, Reach, Verb, change, ident, tables_in};
use crate::sql::{Cursor, Token};

impl Unit<'_> {
    /// The head of INSERT, REPLACE, UPDATE or DELETE.
    pub(crate) fn dml(&self) -> Option<&Head> {
        self.dml.get_or_init(|| (self.ast.kind == Kind::Dml).then(|| Head::read(self.sql, self.dialect))?).as_ref()
    }

    /// The name that a token is, without its quotes.
    pub fn ident(&self, token: Token) -> Option<Ident> {
        ident(token, self.sql, self.dialect)
    }

    /// How many rows the statement changes, and the tables that decide it. `None` where it names each row, or reads none.
    pub(crate) fn reach(&self, head: &Head, holds: Holds<'_>) -> Option<(Reach, Vec<ObjectName>)> {
        if head.verb.inserts() && self.lists_rows(head) {
            return None;
        }
        Clauses::read(head.verb, self.sql, self.dialect, self.tokens())?.reach(holds)
    }

    /// Whether an INSERT writes out its rows, instead of taking them from a query.
    pub(crate) fn lists_rows(&self, head: &Head) -> bool {
        head.lists_rows(self.sql, self.dialect)
    }

    /// The table that LOAD DATA or LOAD XML fills.
    pub(crate) fn loaded(&self) -> Option<ObjectName> {
        if self.ast.kind != Kind::Dml || self.dml().is_some() {
            return None;
        }
        let words = Cursor::new(self.sql, self.dialect, self.tokens());
        let into = words.find_phrase(&["INTO", "TABLE"]).filter(|_| words.is("LOAD"))?;
        tables_in(&words.remaining_tokens()[into + 2..], self.sql, self.dialect).into_iter().next()
    }

    /// Whether it may write any row of any table: CALL, LOAD DATA.
    pub(crate) fn may_write_any_table(&self) -> bool {
        self.ast.kind == Kind::Call || self.ast.kind == Kind::Dml && self.dml().is_none()
    }

    /// The tables whose rows the statement copies into another one, and how many of them.
    pub fn copies(&self) -> Option<(Reach, Vec<ObjectName>)> {
        let dml = match &self.ast.body {
            Body::CreateTable(create) if create.source.is_some() => {
                &Head { verb: Verb::Insert, table: create.table.clone(), next: None }
            }
            _ => self.dml().filter(|dml| dml.verb.inserts())?,
        };
        self.reach(dml, &|_, _, _| false)
    }

    fn update_clauses(&self) -> Option<Clauses<'_>> {
        self.dml().filter(|head| head.verb == Verb::Update)?;
        Clauses::read(Verb::Update, self.sql, self.dialect, self.tokens())
    }

    /// The columns, in lower case, to which an UPDATE gives values. `None` for other statements, which may change any.
    pub(crate) fn assigned_columns(&self) -> Option<Vec<String>> {
        self.update_clauses()?.assigned_columns()
    }

    /// The columns and their values, where an UPDATE gives each column one that is written out.
    pub(crate) fn assigned_literals(&self) -> Option<Vec<(Ident, String)>> {
        self.update_clauses()?.literal_assignments()
    }

    /// Whether it deletes every row of a table.
    pub(crate) fn deletes_all(&self) -> bool {
        let delete = self.dml().filter(|dml| dml.verb == Verb::Delete);
        let reach = delete.and_then(|delete| self.reach(delete, &|_, _, _| false));
        reach.is_some_and(|(reach, tables)| reach == Reach::All && tables.len() == 1)
    }

    /// The tables whose rows the statement may change.
    pub fn written(&self) -> Vec<ObjectName> {
        let Some(update) = self.update_clauses() else {
            return self.dml().map(|head| head.table.clone()).into_iter().collect();
        };
        let mut tables = update.table_names();
        // In a join, only the tables whose columns are set change.
        if tables.len() > 1
            && let Some(change) = change(self.sql, self.dialect)
        {
            tables.retain(|table| change.changed.iter().any(|(_, name)| *name == table.name.value));
        }
        tables
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lint::testing::with_units;

    #[test]
    fn the_text_tells_how_far_a_statement_reaches() {
        for (sql, reach, tables) in [
            ("UPDATE t SET a = 1", Some(Reach::All), "t"),
            ("UPDATE t SET a = 1 WHERE 1 = 1", Some(Reach::All), "t"),
            ("UPDATE t SET a = 1 WHERE 2 = 2 = 0", Some(Reach::Some), "t"),
            ("UPDATE t SET a = 1 WHERE id = 1", Some(Reach::Some), "t"),
            ("UPDATE t SET a = 1 WHERE id > 0", Some(Reach::All), "t"),
            ("DELETE FROM t WHERE t.user_id >= 1", Some(Reach::All), "t"),
            ("UPDATE t SET a = 1 WHERE id > 10", Some(Reach::Some), "t"),
            ("DELETE FROM t WHERE id IN (SELECT id FROM u)", Some(Reach::Most), "t"),
            ("DELETE FROM t WHERE id IN (SELECT id FROM u WHERE b = 1)", Some(Reach::Some), "t"),
            ("UPDATE t SET a = 1 WHERE price > 0", Some(Reach::Some), "t"),
            ("UPDATE t SET a = 1 WHERE a IS NULL", Some(Reach::Most), "t"),
            ("UPDATE t SET new = 1 WHERE t.new IS NULL", Some(Reach::All), "t"),
            ("UPDATE t SET new = 1 WHERE new IS NULL OR new = ''", Some(Reach::All), "t"),
            ("UPDATE t SET new = 1 WHERE t.new = '5'", Some(Reach::All), "t"),
            ("UPDATE t SET new = 1 WHERE new = 5 AND id = 1 OR a = 2", Some(Reach::Some), "t"),
            ("UPDATE t SET a = 1 WHERE (a <> 2 AND b IN (1, 2))", Some(Reach::Some), "t"),
            ("UPDATE t SET a = 1 WHERE id BETWEEN 1 AND 1000", Some(Reach::Some), "t"),
            ("UPDATE t SET a = 1 LIMIT 10", None, ""),
            ("UPDATE t SET a = (SELECT id FROM u LIMIT 1)", Some(Reach::All), "t"),
            ("DELETE t FROM t JOIN (SELECT id FROM t LIMIT 9) AS u ON t.id = u.id", None, ""),
            ("UPDATE a, b SET a.x = b.x WHERE a.id = b.id", Some(Reach::All), "a b"),
            ("UPDATE d.a AS x JOIN b ON x.id = b.id AND b.y = 5 SET x.x = b.x", Some(Reach::Some), "a b"),
            ("UPDATE a LEFT JOIN b USING (id) SET a.x = b.x", Some(Reach::All), "a b"),
            ("DELETE FROM t", Some(Reach::All), "t"),
            ("DELETE a FROM a JOIN b ON a.id = b.id WHERE b.id IS NULL", Some(Reach::Most), "a a b"),
            ("INSERT INTO t (a) VALUES (1), ('SELECT')", None, ""),
            ("INSERT INTO t VALUES (1)", None, ""),
            ("INSERT INTO t (a) SELECT 1", None, ""),
            ("INSERT INTO t (a) SELECT MAX(b) FROM u", None, ""),
            ("INSERT INTO t (a) SELECT 1 + STD(b) FROM u", None, ""),
            ("INSERT INTO c SELECT id, count FROM big", Some(Reach::All), "big"),
            ("INSERT INTO c SELECT id, big.max, `sum` FROM big", Some(Reach::All), "big"),
            ("INSERT INTO c SELECT id, (SELECT COUNT(*) FROM u) FROM big", Some(Reach::All), "big"),
            ("INSERT INTO c SELECT id, SUM(n) OVER (ORDER BY id) FROM big", Some(Reach::All), "big"),
            ("UPDATE t SET a = (SELECT end FROM u WHERE id = 1)", Some(Reach::All), "t"),
            ("UPDATE t SET a = t.order, b = t.limit WHERE id = 1", Some(Reach::Some), "t"),
            ("UPDATE t JOIN u duplicate ON duplicate.a = t.a SET t.b = 1", Some(Reach::All), "t u"),
            ("REPLACE INTO t SELECT * FROM u ORDER BY a", Some(Reach::All), "u"),
            ("INSERT INTO t (a) SELECT a FROM u ON DUPLICATE KEY UPDATE a = VALUES(a)", Some(Reach::All), "u"),
            ("INSERT INTO t (a) SELECT a FROM u WHERE b = 1 ON DUPLICATE KEY UPDATE a = 2", Some(Reach::Some), "u"),
            ("INSERT INTO t (a) (SELECT b FROM u)", Some(Reach::All), "u"),
            ("INSERT INTO t (SELECT b FROM u LIMIT 5)", None, ""),
            ("INSERT INTO t (a) SELECT b FROM u WHERE NOT EXISTS (SELECT 1 FROM t)", Some(Reach::Some), "u"),
        ] {
            with_units(sql, |units| {
                let dml = units[0].dml().unwrap();
                let found = units[0]
                    .reach(dml, &|_, name, value| name.value == "new" && value.is_none_or(|value| value == "5"));
                let names = |tables: &Vec<ObjectName>| -> Vec<String> {
                    tables.iter().map(|table| table.name.value.clone()).collect()
                };
                assert_eq!(found.as_ref().map(|(reach, _)| *reach), reach, "{sql}");
                assert_eq!(found.iter().flat_map(|(_, tables)| names(tables)).collect::<Vec<_>>().join(" "), tables);
            });
        }
    }
}
