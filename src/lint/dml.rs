//! INSERT, UPDATE, DELETE: as much of them as rules need. The classification is about DDL and leaves them alone.

use super::tokens::{by_commas, by_words, closing, find_word};
use super::unit::{Dml, DmlKind, Unit};
use crate::ddl::ast::{Body, Ident, Kind, ObjectName};
use crate::sql::{Lexer, Token, TokenKind};

/// How many rows of its tables a statement changes, as far as its text shows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reach {
    /// Some, or an unknown number.
    Some,
    /// All that lack a value, or have another one than named: often most of them.
    Most,
    /// Each.
    All,
}

const VERBS: &[(&str, DmlKind)] = &[
    ("INSERT", DmlKind::Insert),
    ("REPLACE", DmlKind::Insert),
    ("UPDATE", DmlKind::Update),
    ("DELETE", DmlKind::Delete),
];
/// Words between the verb and the table.
const MODIFIERS: &[&str] = &["LOW_PRIORITY", "DELAYED", "HIGH_PRIORITY", "QUICK", "IGNORE", "INTO", "FROM"];
/// Functions that make one row of many.
const AGGREGATES: &[&str] = &["AVG", "COUNT", "GROUP_CONCAT", "MAX", "MIN", "SUM"];
/// Words that end the tables and conditions of a query.
const ENDS_CONDITIONS: &[&str] = &["GROUP", "ORDER", "HAVING", "LIMIT", "UNION", "EXCEPT", "INTERSECT", "RETURNING"];

impl Unit<'_> {
    /// The head of INSERT, REPLACE, UPDATE or DELETE. Reads no further, because a dump inserts a megabyte at a time.
    pub(crate) fn dml(&self) -> Option<&Dml> {
        self.dml.get_or_init(|| self.read_dml()).as_ref()
    }

    fn read_dml(&self) -> Option<Dml> {
        if self.ast.kind != Kind::Dml {
            return None;
        }
        let mut tokens = Lexer::new(self.sql, self.dialect).significant();
        let first = tokens.next()?;
        let (_, verb) = VERBS.iter().find(|(word, _)| first.is_word(self.sql, word))?;
        let mut rest = tokens.skip_while(|token| token.is_any(self.sql, MODIFIERS));
        let mut name = self.ident(rest.next()?)?;
        let mut database = None;
        let mut next = rest.next();
        if next.is_some_and(|token| token.is_punct(b'.')) {
            database = Some(std::mem::replace(&mut name, self.ident(rest.next()?)?));
            next = rest.next();
        }
        let table = ObjectName { database, name };
        let several = *verb == DmlKind::Delete && next.is_some_and(|next| next.is_word(self.sql, "FROM"));
        let table = if several { self.aliased(table, rest) } else { table };
        Some(Dml { verb: *verb, table, next })
    }

    /// The table that `DELETE a FROM users AS a ..` calls `a`.
    fn aliased(&self, alias: ObjectName, rest: impl Iterator<Item = Token>) -> ObjectName {
        let names: Vec<Ident> =
            rest.filter(|token| !token.is_word(self.sql, "AS")).map_while(|token| self.ident(token)).take(2).collect();
        match <[Ident; 2]>::try_from(names) {
            Ok([name, short]) if short.value == alias.name.value => ObjectName { database: None, name },
            _ => alias,
        }
    }

    /// The name that a token is, without its quotes.
    pub fn ident(&self, token: Token) -> Option<Ident> {
        token.is_name().then(|| Ident { value: token.unquoted(self.sql, self.dialect).into_owned(), span: token.span })
    }

    /// How many rows the statement changes, and the tables that decide it. `None` where it names each row, or reads none.
    /// `holds` says whether a column of a table has a value in every row; `None` stands for NULL.
    pub fn reach(
        &self,
        dml: &Dml,
        holds: &dyn Fn(&ObjectName, &Ident, Option<&str>) -> bool,
    ) -> Option<(Reach, Vec<ObjectName>)> {
        let text = self.sql;
        if dml.verb == DmlKind::Insert && self.lists_rows(dml) {
            return None;
        }
        let all = self.tokens();
        let (tables, conditions) = match dml.verb {
            DmlKind::Insert => {
                let is = |at: usize, word| all.get(at).is_some_and(|token| token.is_word(text, word));
                let end = (0..all.len()).find(|at| is(*at, "ON") && is(at + 1, "DUPLICATE"));
                let query = self.query(&all[..end.unwrap_or(all.len())])?;
                let from = find_word(query, text, &["FROM"]);
                let (list, rest) = (&query[..from], query.get(from + 1..)?);
                let one_row = find_word(rest, text, &["GROUP"]) == rest.len()
                    && list.iter().any(|token| token.is_any(text, AGGREGATES));
                if one_row {
                    return None;
                }
                rest.split_at(find_word(rest, text, &["WHERE"]))
            }
            DmlKind::Update => {
                let set = find_word(all, text, &["SET"]);
                let rest = all.get(set..).unwrap_or_default();
                (all.get(1..set)?, &rest[find_word(rest, text, &["WHERE"])..])
            }
            DmlKind::Delete => {
                let rest = all.get(1..)?;
                rest.split_at(find_word(rest, text, &["WHERE"]))
            }
        };
        // One in a subquery limits the rows only where the statement's own are joined with it.
        if find_word(all, text, &["LIMIT"]) < all.len() || tables.iter().any(|token| token.is_word(text, "LIMIT")) {
            return None;
        }
        let conditions = &conditions[..find_word(conditions, text, ENDS_CONDITIONS)];
        let tables = &tables[..find_word(tables, text, ENDS_CONDITIONS)];
        let joins = by_words(tables, text, &["ON"]).skip(1);
        let joins =
            joins.map(|on| &on[..find_word(on, text, &["JOIN", "LEFT", "RIGHT", "INNER", "CROSS", "STRAIGHT_JOIN"])]);
        let wheres = conditions.get(1..).unwrap_or_default();
        let names = self.tables_in(tables);
        let holds = &|name: &Ident, value: Option<&str>| names.iter().any(|table| holds(table, name, value));
        let context = ConditionScope { several: names.len() > 1, holds };
        let reach = joins.chain([wheres]).map(|part| self.narrowed(part, &context)).min();
        Some((reach.unwrap_or(Reach::All), names))
    }

    /// What follows the first SELECT of `INSERT .. SELECT`, which may stand in parentheses.
    fn query<'t>(&self, all: &'t [Token]) -> Option<&'t [Token]> {
        let select = find_word(all, self.sql, &["SELECT"]);
        if let Some(query) = all.get(select + 1..) {
            return Some(query);
        }
        let select = all.iter().position(|token| token.is_word(self.sql, "SELECT"))?;
        let open = all.get(select.checked_sub(1)?..)?;
        open.get(2..closing(open))
    }

    /// Whether an INSERT writes out its rows, instead of taking them from a query.
    pub(super) fn lists_rows(&self, dml: &Dml) -> bool {
        let text = self.sql;
        // VALUES may be a megabyte.
        let first_row = dml.next.is_some_and(|next| next.is_any(text, &["VALUES", "SET"]));
        let mut before_values = Lexer::new(text, self.dialect).take_while(|token| !token.is_word(text, "VALUES"));
        first_row || !before_values.any(|token| token.is_word(text, "SELECT"))
    }

    /// The table that LOAD DATA or LOAD XML fills.
    pub(super) fn loaded(&self) -> Option<ObjectName> {
        if self.ast.kind != Kind::Dml || self.dml().is_some() {
            return None;
        }
        let tokens = self.tokens();
        let into =
            tokens.windows(2).position(|two| two[0].is_word(self.sql, "INTO") && two[1].is_word(self.sql, "TABLE"))?;
        let loads = tokens.first()?.is_word(self.sql, "LOAD");
        self.tables_in(tokens.get(into + 2..)?).into_iter().next().filter(|_| loads)
    }

    /// Whether it may write any row of any table: CALL, LOAD DATA.
    pub(super) fn writes_unseen(&self) -> bool {
        self.ast.kind == Kind::Call || self.ast.kind == Kind::Dml && self.dml().is_none()
    }

    /// The tables whose rows the statement copies into another one, and how many of them.
    pub fn copies(&self) -> Option<(Reach, Vec<ObjectName>)> {
        let dml = match &self.ast.body {
            Body::CreateTable(create) if create.source.is_some() => {
                &Dml { verb: DmlKind::Insert, table: create.table.clone(), next: None }
            }
            _ => self.dml().filter(|dml| dml.verb == DmlKind::Insert)?,
        };
        self.reach(dml, &|_, _, _| false)
    }

    /// The columns, in lower case, to which an UPDATE gives values. `None` for other statements, which may change any.
    pub(crate) fn assigned(&self) -> Option<Vec<String>> {
        let set = self.assignments()?;
        let name = |part: &[Token]| {
            let equal = part.iter().position(|token| token.is_punct(b'='))?;
            Some(self.ident(*part.get(equal.checked_sub(1)?)?)?.value.to_lowercase())
        };
        by_commas(set, self.sql).map(name).collect()
    }

    /// What stands between SET and WHERE of an UPDATE.
    fn assignments(&self) -> Option<&[Token]> {
        self.dml().filter(|dml| dml.verb == DmlKind::Update)?;
        let tokens = self.tokens();
        let set = tokens.get(find_word(tokens, self.sql, &["SET"]) + 1..)?;
        Some(&set[..find_word(set, self.sql, &["WHERE"])])
    }

    /// The columns and their values, where an UPDATE gives each column one that is written out.
    pub(super) fn literals(&self) -> Option<Vec<(Ident, String)>> {
        by_commas(self.assignments()?, self.sql).map(|part| self.literal(part)).collect()
    }

    /// `a = 1` or `t.a = 'x'`.
    fn literal(&self, part: &[Token]) -> Option<(Ident, String)> {
        let (before, [name, equal, value]) = part.split_last_chunk()?;
        let plain = equal.is_punct(b'=') && before.last().is_none_or(|token| token.is_punct(b'.'));
        let written = matches!(value.kind, TokenKind::String | TokenKind::Number);
        let value = || value.unquoted(self.sql, self.dialect).into_owned();
        Some((self.ident(*name).filter(|_| plain && written)?, value()))
    }

    /// Whether it deletes every row of a table.
    pub(crate) fn deletes_all(&self) -> bool {
        let delete = self.dml().filter(|dml| dml.verb == DmlKind::Delete);
        let reach = delete.and_then(|delete| self.reach(delete, &|_, _, _| false));
        reach.is_some_and(|(reach, tables)| reach == Reach::All && tables.len() == 1)
    }

    /// The tables whose rows the statement may change.
    pub fn written(&self) -> Vec<ObjectName> {
        match self.dml() {
            Some(Dml { verb: DmlKind::Update, .. }) => {
                let tokens = self.tokens();
                let mut tables = self.tables_in(&tokens[..find_word(tokens, self.sql, &["SET"])][1..]);
                // In a join, only the tables whose columns are set change.
                if tables.len() > 1
                    && let Some(change) = crate::queries::change(self.sql, self.dialect)
                {
                    tables.retain(|table| change.changed.iter().any(|(_, name)| *name == table.name.value));
                }
                tables
            }
            dml => dml.map(|dml| dml.table.clone()).into_iter().collect(),
        }
    }

    /// How many rows a condition leaves.
    fn narrowed(&self, condition: &[Token], context: &ConditionScope<'_>) -> Reach {
        let text = self.sql;
        if find_word(condition, text, &["XOR"]) < condition.len() {
            return Reach::Some;
        }
        let all = |part| by_words(part, text, &["AND"]).map(|part| self.leaves(part, context)).min();
        by_words(condition, text, &["OR"]).filter_map(all).max().unwrap_or(Reach::All)
    }

    /// The same for a part that holds neither AND nor OR.
    fn leaves(&self, part: &[Token], context: &ConditionScope<'_>) -> Reach {
        let text = self.sql;
        if part.is_empty() {
            return Reach::All;
        }
        if part.first().is_some_and(|token| token.is_punct(b'(')) && closing(part) + 1 == part.len() {
            return self.narrowed(&part[1..part.len() - 1], context);
        }
        let is = |word: &str| part.iter().any(|token| token.is_word(text, word));
        let sign = |byte: u8| part.iter().position(|token| token.is_punct(byte));
        let is_value =
            |token: &Token| matches!(token.kind, TokenKind::String | TokenKind::Number | TokenKind::Variable);
        if let [table @ .., name, is, null] = part
            && table.len() <= 2
            && table.last().is_none_or(|token| token.is_punct(b'.'))
            && is.is_word(text, "IS")
            && null.is_word(text, "NULL")
            && self.ident(*name).is_some_and(|name| (context.holds)(&name, None))
        {
            return Reach::All;
        }
        if let Some((name, value)) = self.literal(part)
            && (context.holds)(&name, Some(&value))
        {
            return Reach::All;
        }
        // Another table may name most of the rows.
        let listed_whole = is("IN") && is("SELECT") && !["NOT", "WHERE", "HAVING"].into_iter().any(is);
        if listed_whole || is("IS") || sign(b'!').is_some() || sign(b'<').is_some() && sign(b'>').is_some() {
            return Reach::Most;
        }
        // `id > 0` satisfies a client that insists on a condition with a key.
        let words: Vec<&str> = part.iter().map(|token| token.text(text).trim_matches('`')).collect();
        if let [.., name, ">", "0"] | [.., name, ">", "=", "0" | "1"] = words[..]
            && last_word(name) == "id"
        {
            return Reach::All;
        }
        match sign(b'=') {
            // `a.x = b.x` joins, and `1 = 1` says nothing.
            Some(at) if part.iter().all(is_value_or_equal) => {
                let (one, other) = (&part[..at], &part[at + 1..]);
                let same = one.len() == 1 && other.len() == 1 && one[0].text(text) == other[0].text(text);
                if same { Reach::All } else { Reach::Some }
            }
            Some(_) if context.several && !part.iter().any(is_value) && sign(b'(').is_none() => Reach::All,
            None if part.len() == 1 && (is("TRUE") || is_value(&part[0])) => Reach::All,
            _ => Reach::Some,
        }
    }

    /// The tables of a list such as `a, b AS c JOIN d ON ..`.
    fn tables_in(&self, tokens: &[Token]) -> Vec<ObjectName> {
        let text = self.sql;
        let parts =
            by_commas(tokens, text).flat_map(|part| by_words(part, text, &["JOIN", "STRAIGHT_JOIN", "FROM", "USING"]));
        parts
            .filter_map(|part| {
                let mut names = part.iter().skip_while(|token| token.is_any(text, MODIFIERS));
                let name = self.ident(*names.next()?)?;
                match (names.next(), names.next()) {
                    (Some(dot), Some(table)) if dot.is_punct(b'.') => {
                        Some(ObjectName { database: Some(name), name: self.ident(*table)? })
                    }
                    _ => Some(ObjectName { database: None, name }),
                }
            })
            .collect()
    }
}

/// What a condition is about.
struct ConditionScope<'a> {
    /// There are several tables, which it may join.
    several: bool,
    /// Whether a column has a value in every row.
    holds: &'a dyn Fn(&Ident, Option<&str>) -> bool,
}

fn is_value_or_equal(token: &Token) -> bool {
    matches!(token.kind, TokenKind::String | TokenKind::Number | TokenKind::Punct(b'='))
}

impl Dml {
    /// Whether the row says how far the schema has come. Migration tools write one beside every change, and nothing is half
    /// done when it is missing.
    pub(crate) fn keeps_version(&self, unit: &Unit<'_>) -> bool {
        let table = &self.table.name.value;
        let lower = table.to_lowercase();
        let short = || unit.sql.len() < 200 && !unit.sql.to_ascii_lowercase().contains("select");
        let sets_version = || match self.verb {
            DmlKind::Insert => true,
            DmlKind::Update => {
                unit.literals().is_some_and(|set| set.iter().all(|(name, _)| last_word(&name.value) == "version"))
            }
            DmlKind::Delete => false,
        };
        // `UPDATE jiveVersion SET majorVersion = 2`: a short statement about a table that is called after the application.
        if lower.contains("version") && last_word(table) == "version" && short() && sets_version()
            || names_a_version(table)
            || VERSION_TABLES.iter().any(|name| lower.contains(name))
        {
            return true;
        }
        // `UPDATE settings SET value = '15' WHERE name = 'schema-patch-level'`; a long statement is none.
        unit.sql.len() < 500
            && hints_at_a_version(unit.sql)
            && unit.tokens().iter().any(|token| {
                matches!(token.kind, TokenKind::Word | TokenKind::Quoted | TokenKind::String) && {
                    let text = token.unquoted(unit.sql, unit.dialect);
                    // A column that is called `version` may hold the version of anything.
                    let column = || token.kind != TokenKind::String && is_version(&text.to_lowercase());
                    // `WHERE name = 'roundcube-version'`
                    names_a_version(&text) && !column()
                        || text.contains('-') && last_word(&text) == "version" && short()
                }
            })
    }
}

/// The last word of a name, in small letters: `version` of `jiveVersion` and of `roundcube-version`.
fn last_word(name: &str) -> String {
    let start = name.char_indices().rev().skip(1).find(|(_, char)| !char.is_alphanumeric());
    let word = start.map_or(name, |(at, char)| &name[at + char.len_utf8()..]);
    let capital = word.char_indices().rev().find(|(_, char)| char.is_uppercase()).map_or(0, |(at, _)| at);
    if word.chars().all(|char| !char.is_lowercase()) { word.to_lowercase() } else { word[capital..].to_lowercase() }
}

/// What the names of tables hold in which migration tools write down what has run.
const VERSION_TABLES: &[&str] =
    &["migration", "changelog", "alembic", "sequelizemeta", "ar_internal_metadata", "schema_info", "phinxlog"];

/// `schema_version`, `goose_db_version`, `dbVersion`, `schema-patch-level`.
pub(super) fn names_a_version(name: &str) -> bool {
    if name.len() > 40 || !hints_at_a_version(name) {
        return false;
    }
    // Words end at a sign, and where a capital letter follows a small one.
    let mut spaced = String::new();
    let mut small = false;
    for char in name.chars() {
        if small && char.is_uppercase() {
            spaced.push(' ');
        }
        small = char.is_lowercase();
        spaced.extend(if char.is_alphanumeric() { char.to_lowercase().next() } else { Some(' ') });
    }
    let has = |words: &[&str]| spaced.split(' ').any(|word| words.contains(&word));
    has(&["dbversion", "schemaversion"])
        || has(&["schema", "database", "db", "flyway"]) && has(&["version", "versions", "revision", "history", "patch"])
        || is_version(spaced.trim())
}

/// Hardly a text has one of these words, and that is quick to see.
fn hints_at_a_version(text: &str) -> bool {
    let text = text.to_ascii_lowercase();
    ["version", "revision", "history", "patch"].iter().any(|word| text.contains(word))
}

fn is_version(word: &str) -> bool {
    matches!(word, "version" | "versions")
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

    #[test]
    fn rows_that_keep_the_version_of_the_schema_are_known() {
        for (sql, keeps) in [
            ("INSERT INTO schema_migrations (version) VALUES ('1')", true),
            ("INSERT INTO `DATABASECHANGELOG` VALUES (1)", true),
            ("UPDATE alembic_version SET version_num = 'a'", true),
            ("UPDATE dbMetadata SET value = '15' WHERE name = 'schema-patch-level'", true),
            ("UPDATE `goose_db_version` SET version_id = 1", true),
            ("UPDATE version SET number = 2", true),
            ("DELETE v FROM schema_version AS v WHERE v.id = 1", true),
            ("UPDATE shopVersion SET majorVersion = 2, minorVersion = 1", true),
            ("UPDATE cart_version SET server = 'a'", false),
            ("UPDATE product_versions SET a = 1", false),
            ("UPDATE templates SET version = 2", false),
            ("UPDATE feedback_history SET a = 1", false),
            ("UPDATE users SET note = 'migration' WHERE id = 1", false),
        ] {
            with_units(sql, |units| assert_eq!(units[0].dml().unwrap().keeps_version(&units[0]), keeps, "{sql}"));
        }
    }
}
