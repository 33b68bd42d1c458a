//! A backfill in chunks: the statement on one range of keys at a time.

use serde::{Deserialize, Serialize};

use super::chunkable::ORDER_NOT_BY_KEY;
use super::clauses::{Clauses, condition_place};
use super::fails_alike::fails_alike;
use super::{Change, GroupedJoin, Head, UpdateShape, Verb};
use crate::ddl::ast::KeyType as Kind;
use crate::ddl::model::{BaseType, ColumnType, Table, same_name};
use crate::sql::{Dialect, TableName, quote_name, tokens};

/// How the values of a primary key column are written as SQL literals in the bounds of a chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum KeyKind {
    /// As digits.
    Number,
    /// By their bytes, in the column's character set.
    Bytes,
    /// In quotes, as the server prints them.
    Quoted,
    /// As a DOUBLE, because the six digits that the server prints of a FLOAT do not give back the same number.
    Float,
    /// An ENUM with this many members. A value is written as its ordinal, because that is how ENUMs sort.
    Member(usize),
}

impl KeyKind {
    /// The condition `name < bound` (or `<=`, `>`, `>=`). An ENUM gets an IN list, because only that uses an index range scan.
    fn compare(self, name: &str, sign: &str, bound: &str) -> String {
        let (Self::Member(count), Ok(bound)) = (self, bound.parse::<usize>()) else {
            return format!("{name} {sign} {bound}");
        };
        let holds = |place: &usize| match place.cmp(&bound) {
            std::cmp::Ordering::Less => sign.starts_with('<'),
            std::cmp::Ordering::Equal => sign.ends_with('='),
            std::cmp::Ordering::Greater => sign.starts_with('>'),
        };
        // Ordinal 0 is the empty value that a non-strict `sql_mode` stores for an invalid member.
        let places: Vec<String> = (0..=count).filter(holds).map(|place| place.to_string()).collect();
        if places.is_empty() { "FALSE".to_owned() } else { format!("{name} IN ({})", places.join(", ")) }
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyColumn {
    pub name: String,
    pub kind: KeyKind,
    /// Only the index of a table without a unique key can hold NULL. It sorts first.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub nullable: bool,
    /// The index has the column as DESC. Chunks follow the index, or each would have to sort the rest of the table.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub descending: bool,
}

impl KeyColumn {
    /// The condition that the column sorts before or after `bound`, as `sign` says.
    fn compare(&self, name: &str, sign: &str, bound: &str) -> String {
        let sign = match (self.descending, sign) {
            (true, "<") => ">",
            (true, "<=") => ">=",
            (true, ">") => "<",
            (true, ">=") => "<=",
            _ => sign,
        };
        match (sign, bound) {
            ("<", "NULL") => "FALSE".to_owned(),
            ("<=" | "=", "NULL") => format!("{name} IS NULL"),
            (">", "NULL") => format!("{name} IS NOT NULL"),
            (">=", "NULL") => "TRUE".to_owned(),
            ("=", _) => format!("{name} = {bound}"),
            ("<" | "<=", _) if self.nullable => format!("({} OR {name} IS NULL)", self.kind.compare(name, sign, bound)),
            _ => self.kind.compare(name, sign, bound),
        }
    }
}

/// How a statement is run in chunks along a primary key.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Chunks {
    pub table: TableName,
    /// The alias or name that qualifies the table's columns in the statement; `None` where it is the only table.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shown: Option<String>,
    pub key: Vec<KeyColumn>,
    /// The byte range of the statement's condition, after WHERE. Without a WHERE: an empty range where it would be inserted.
    pub condition: (usize, usize),
    /// The server timestamps the rows (ON UPDATE, system versioning), so each chunk gets a different time.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub stamps: bool,
    /// The result depends on the order in which the statement reads rows (IGNORE, REPLACE).
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub in_order: bool,
    /// A further condition that every row meets unless a client has written it meanwhile.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub only_where: Option<String>,
    /// The statement reads other rows of the table that it changes. A trigger there could change what later chunks read.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub reads_itself: bool,
    /// The grouped subqueries that an UPDATE joins, in the order of its text.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub grouped: Vec<GroupedJoin>,
    /// If the statement can change one row, it can change all.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub fails_alike: bool,
    /// The child tables of which a DELETE reads only the children of the row that it judges.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub own_children: Vec<TableName>,
}

/// How `change`, parsed from `sql`, can run in chunks along the primary key of `table`. The error says why it cannot, as a
/// fragment of a message.
pub fn chunks(change: &Change, sql: &str, dialect: Dialect, name: TableName, table: &Table) -> Result<Chunks, String> {
    let divisible = change.divisible.as_ref().map_err(ToString::to_string)?;
    let Some(primary) = table.keys.iter().find(|key| key.kind == Kind::Primary) else {
        return Err(format!("`{}` has no primary key", table.name));
    };
    let mut key = Vec::new();
    let mut counted = false;
    for part in &primary.parts {
        let Some(column) = table.column_by_id(part.column) else {
            return Err("its primary key is not known".to_owned());
        };
        let is_set = divisible.sets.iter().any(|set| same_name(set, &column.name));
        let moves = change.verb == Verb::Update && column.on_update_now;
        let kind = match key_kind(&column.data_type) {
            Some(kind) if !is_set && !moves => kind,
            // A key prefix with an AUTO_INCREMENT column is enough to chunk by: each value normally has one row.
            _ if counted => break,
            Some(_) => return Err(format!("it changes `{}` of the primary key of `{}`", column.name, table.name)),
            None => {
                return Err(format!("column `{}` of the primary key has the type {}", column.name, column.data_type));
            }
        };
        counted |= column.auto_increment;
        key.push(KeyColumn { name: column.name.clone(), kind, nullable: false, descending: part.descending });
    }
    let sorts_alike = |((name, descending), column): (&(String, bool), &KeyColumn)| {
        same_name(name, &column.name) && *descending == column.descending
    };
    if !divisible.order.iter().zip(&key).all(sorts_alike) {
        return Err(ORDER_NOT_BY_KEY.to_owned());
    }
    let is_own_parent = table.foreign_keys.iter().any(|key| key.cascades() && key.parent_table == table.name);
    if change.verb == Verb::Delete && is_own_parent {
        return Err(format!("a foreign key of `{}` changes other rows of the same table", table.name));
    }
    let is_stamped = |shape: UpdateShape| {
        let is_kept = |name: &str| divisible.sets.iter().any(|set| same_name(set, name)) && !shape.sets.contains(name);
        table.columns.iter().any(|column| column.on_update_now && !is_kept(&column.name.to_lowercase()))
    };
    let on_update = UpdateShape::of(change, sql, dialect).is_some_and(is_stamped);
    Ok(Chunks {
        table: name,
        shown: divisible.shown.clone(),
        key,
        condition: condition_place(sql, dialect),
        stamps: on_update || table.versioning.is_some(),
        // A parent in the same table must be deleted after its children.
        in_order: divisible.in_order
            || change.verb == Verb::Delete && table.foreign_keys.iter().any(|key| key.parent_table == table.name),
        only_where: None,
        reads_itself: false,
        grouped: Vec::new(),
        fails_alike: change.named.len() == 1 && fails_alike(sql, dialect, table),
        own_children: Vec::new(),
    })
}

pub(crate) fn key_kind(data_type: &ColumnType) -> Option<KeyKind> {
    use BaseType as T;
    Some(match data_type.base {
        T::Float | T::Double if data_type.decimals.is_none() => KeyKind::Float,
        T::Enum => KeyKind::Member(data_type.members.len()),
        // DECIMAL must not be quoted: the server would compare it with the string as a floating-point number.
        T::TinyInt | T::SmallInt | T::MediumInt | T::Int | T::BigInt | T::Year | T::Decimal => KeyKind::Number,
        T::Char | T::VarChar | T::Binary | T::VarBinary => KeyKind::Bytes,
        T::Date | T::DateTime | T::Time | T::Uuid | T::Inet4 | T::Inet6 => KeyKind::Quoted,
        // This excludes TIMESTAMP: when clocks go back, two different hours print as the same text.
        _ => return None,
    })
}

/// The statement with `condition` ANDed to its WHERE clause, whose byte range is `from..to`.
pub(crate) fn narrowed(sql: &str, (from, to): (usize, usize), condition: &str) -> String {
    if from == to {
        // The newline ends a trailing line comment, which would swallow the added text.
        return format!("{}\n WHERE {condition}{}", &sql[..from], &sql[to..]);
    }
    format!("{} ({}\n) AND {condition}{}", &sql[..from], &sql[from..to], &sql[to..])
}

impl Chunks {
    /// The statement for one chunk: the rows with `after < key <= last`. Each bound is a list of SQL literals in key order.
    pub fn statement(&self, sql: &str, after: Option<&[String]>, last: &[String]) -> String {
        let range = self.range(self.shown.as_deref(), after, last);
        let condition = self.only_where.iter().fold(range, |range, more| format!("{range} AND {more}"));
        // To materialize a subquery, the server would read the whole table for each chunk.
        let hint = if self.reads_itself || !self.own_children.is_empty() || condition.contains(" IN (SELECT ") {
            "SET STATEMENT optimizer_switch = 'materialization=off' FOR "
        } else {
            ""
        };
        format!("{hint}{}", self.narrowed(sql, &condition))
    }

    /// The statement for all rows at once.
    pub(crate) fn unchunked_statement(&self, sql: &str) -> String {
        self.only_where.as_ref().map_or_else(|| sql.to_owned(), |condition| narrowed(sql, self.condition, condition))
    }

    /// The statement, restricted to the rows with these primary keys.
    pub(crate) fn statement_on(&self, sql: &str, keys: &[Vec<String>]) -> String {
        self.narrowed(sql, &self.one_of(self.shown.as_deref(), keys))
    }

    /// The query for the keys of the rows that an UPDATE or DELETE would take now, and that meet `condition`.
    pub(crate) fn matching_keys_query(&self, sql: &str, dialect: Dialect, condition: &str) -> Option<String> {
        let sql = narrowed(sql, self.condition, condition);
        let all = tokens(&sql, dialect);
        let rows = Clauses::read(Head::read(&sql, dialect)?.verb, &sql, dialect, &all)?.row_source_sql()?;
        let row = self.shown.as_deref().map_or_else(String::new, |shown| quote_name(shown) + ".");
        // The LIMIT overrides the migration's `sql_select_limit`.
        Some(format!("SELECT {} {rows}\n LIMIT {}", self.trigger_key_literals_sql(&row), u64::MAX))
    }

    /// The statement for the rows that meet a condition. Its grouped subqueries compute only the groups of these rows.
    fn narrowed(&self, sql: &str, condition: &str) -> String {
        let mut sql = narrowed(sql, self.condition, condition);
        let (table, shown) = (self.table.quoted(), quote_name(self.shown.as_ref().unwrap_or(&self.table.table)));
        // From the last to the first, so that the places stay valid.
        for GroupedJoin { condition: place, by, joined_to } in self.grouped.iter().rev() {
            let wanted = format!("SELECT {shown}.{} FROM {table} AS {shown} WHERE {condition}", quote_name(joined_to));
            sql = narrowed(&sql, *place, &format!("{by} IN ({wanted})"));
        }
        sql
    }

    /// The condition that matches exactly these primary keys. `shown` qualifies the column names.
    pub(crate) fn one_of(&self, shown: Option<&str>, keys: &[Vec<String>]) -> String {
        let names = self.names(shown);
        let one = |key: &Vec<String>| {
            names.iter().zip(key).map(|(name, value)| format!("{name} = {value}")).collect::<Vec<_>>().join(" AND ")
        };
        format!("({})", keys.iter().map(one).collect::<Vec<_>>().join(" OR "))
    }

    /// The condition that the table `copies` has no row with this one's key.
    pub(crate) fn is_not_among(&self, copies: &Self) -> String {
        let (key, link) = (self.names(self.shown.as_deref()).join(", "), copies.names(None));
        let (table, has_link) = (copies.table.quoted(), link.join(" IS NOT NULL AND "));
        format!("({key}) NOT IN (SELECT {} FROM {table} WHERE {has_link} IS NOT NULL)", link.join(", "))
    }

    fn names(&self, shown: Option<&str>) -> Vec<String> {
        let shown = shown.map_or_else(String::new, |shown| quote_name(shown) + ".");
        self.key.iter().map(|column| format!("{shown}{}", quote_name(&column.name))).collect()
    }

    /// The condition `after < key <= last`. `shown` qualifies the column names.
    pub fn range(&self, shown: Option<&str>, after: Option<&[String]>, last: &[String]) -> String {
        self.open_range(shown, after, Some(last))
    }

    /// Like [`Self::range`], but either end may be open.
    pub(crate) fn open_range(&self, shown: Option<&str>, after: Option<&[String]>, last: Option<&[String]>) -> String {
        let mut range = Vec::from_iter(last.map(|last| self.compare(shown, "<", last, true)));
        range.extend(after.map(|after| self.compare(shown, ">", after, false)));
        if range.is_empty() { "TRUE".to_owned() } else { range.join(" AND ") }
    }

    /// The condition that matches all primary keys but these, of which there must be one at least.
    pub(crate) fn none_of(&self, shown: Option<&str>, keys: &[Vec<String>]) -> String {
        let rows = Vec::from_iter(keys.iter().map(|key| format!("({})", key.join(", "))));
        format!("({}) NOT IN ({})", self.names(shown).join(", "), rows.join(", "))
    }

    /// `(a > 1) OR (a = 1 AND b > 2)`, written so that the server reads a range of the index.
    fn compare(&self, shown: Option<&str>, sign: &str, bound: &[String], or_equal: bool) -> String {
        let names = self.names(shown);
        let deepest = names.len().saturating_sub(1);
        let ways: Vec<String> = (0..names.len())
            .map(|depth| {
                let mut all: Vec<String> =
                    (0..depth).map(|at| self.key[at].compare(&names[at], "=", &bound[at])).collect();
                let equal = if or_equal && depth == deepest { "=" } else { "" };
                all.push(self.key[depth].compare(&names[depth], &format!("{sign}{equal}"), &bound[depth]));
                format!("({})", all.join(" AND "))
            })
            .collect();
        match ways.as_slice() {
            [only] => only.clone(),
            _ => format!(
                "({} AND ({}))",
                self.key[0].compare(&names[0], &format!("{sign}="), &bound[0]),
                ways.join(" OR ")
            ),
        }
    }

    /// What a query selects so that each value of the key comes back as an SQL literal.
    pub(crate) fn key_literals_sql(&self) -> String {
        self.trigger_key_literals_sql("")
    }

    /// Like [`Self::key_literals_sql`], for a trigger. `row` is `NEW.` or `OLD.`.
    pub(crate) fn trigger_key_literals_sql(&self, row: &str) -> String {
        let mut literals = Vec::new();
        for column in &self.key {
            let name = format!("{row}{}", quote_name(&column.name));
            let literal = match column.kind {
                KeyKind::Number => format!("CAST({name} AS CHAR)"),
                KeyKind::Float => format!("CAST(CAST({name} AS DOUBLE) AS CHAR)"),
                KeyKind::Member(_) => format!("CAST({name} + 0 AS CHAR)"),
                KeyKind::Bytes => format!("CONCAT('_', CHARSET({name}), ' x''', HEX({name}), '''')"),
                KeyKind::Quoted => format!("QUOTE(CAST({name} AS CHAR))"),
            };
            literals.push(if column.nullable { format!("IFNULL({literal}, 'NULL')") } else { literal });
        }
        literals.join(", ")
    }

    /// The key's columns, for ORDER BY.
    pub(crate) fn order(&self) -> String {
        self.order_by_list(["ASC", "DESC"])
    }

    pub(crate) fn reverse_order(&self) -> String {
        self.order_by_list(["DESC", "ASC"])
    }

    /// `words` are those for an ascending and for a descending column.
    fn order_by_list(&self, words: [&str; 2]) -> String {
        let part = |it: &KeyColumn| format!("{} {}", quote_name(&it.name), words[usize::from(it.descending)]);
        Vec::from_iter(self.key.iter().map(part)).join(", ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ddl::model::{Catalog, Settings};
    use crate::dml::change;
    use crate::sql::ServerVersion;

    fn of(table: &str, sql: &str) -> Option<Chunks> {
        let version = ServerVersion::new(10, 11, 19);
        let catalog = Catalog::from_dump(table, Settings::of(version));
        let dialect = Dialect::new(version);
        let found = catalog.table(Some("d"), "t");
        chunks(&change(sql, dialect)?, sql, dialect, TableName::new("d", "t"), found.table()?).ok()
    }

    #[test]
    fn a_range_is_added_to_the_condition() {
        let one = "CREATE TABLE d.t (id INT PRIMARY KEY, n INT);";
        let two = "CREATE TABLE d.t (a INT, b VARCHAR(9), n INT, PRIMARY KEY (a, b));";
        let bound = |values: &[&str]| values.iter().map(|value| (*value).to_owned()).collect::<Vec<_>>();
        for (table, sql, after, last, expected) in [
            (
                one,
                "UPDATE t SET n = 1",
                &["5"][..],
                &["9"][..],
                "UPDATE t SET n = 1\n WHERE (`id` <= 9) AND (`id` > 5)",
            ),
            (
                one,
                "UPDATE t SET n = 1 WHERE n = 0;",
                &["5"],
                &["9"],
                "UPDATE t SET n = 1 WHERE ( n = 0\n) AND (`id` <= 9) AND (`id` > 5);",
            ),
            (
                one,
                "DELETE FROM t WHERE n = 1 OR n = (SELECT 2 WHERE 1) -- x",
                &["5"],
                &["9"],
                "DELETE FROM t WHERE ( n = 1 OR n = (SELECT 2 WHERE 1)\n) AND (`id` <= 9) AND (`id` > 5) -- x",
            ),
            (
                one,
                "UPDATE t x JOIN u ON u.id = x.id SET x.n = 1",
                &["5"],
                &["9"],
                "UPDATE t x JOIN u ON u.id = x.id SET x.n = 1\n WHERE (`x`.`id` <= 9) AND (`x`.`id` > 5)",
            ),
            (
                one,
                "INSERT INTO u (n) (SELECT n FROM t ORDER BY id)",
                &["5"],
                &["9"],
                "INSERT INTO u (n) (SELECT n FROM t\n WHERE (`id` <= 9) AND (`id` > 5) ORDER BY id)",
            ),
            (
                two,
                "UPDATE t SET n = 1",
                &["5", "'a'"],
                &["9", "'z'"],
                "UPDATE t SET n = 1\n WHERE (`a` <= 9 AND ((`a` < 9) OR (`a` = 9 AND `b` <= 'z'))) AND (`a` >= 5 AND ((`a` > 5) \
                 OR (`a` = 5 AND `b` > 'a')))",
            ),
        ] {
            let chunks = of(table, sql).unwrap();
            assert_eq!(chunks.statement(sql, Some(&bound(after)), &bound(last)), expected);
        }
    }

    #[test]
    fn a_key_that_changes_divides_nothing() {
        let table = "CREATE TABLE d.t (id INT PRIMARY KEY, n INT);";
        assert!(of(table, "UPDATE t SET id = id + 1").is_none());
        assert!(of("CREATE TABLE d.t (é INT PRIMARY KEY);", "UPDATE t SET É = É + 1").is_none());
        assert!(of(table, "UPDATE t SET n = 1 ORDER BY id DESC").is_none());
        assert!(of("CREATE TABLE d.t (id INT);", "UPDATE t SET n = 1").is_none());
    }

    #[test]
    fn an_hour_that_comes_twice_bounds_nothing() {
        let keys = |table: &str| {
            of(table, "UPDATE t SET n = 1")
                .map(|chunks| chunks.key.into_iter().map(|column| column.name).collect::<Vec<_>>())
        };
        assert!(keys("CREATE TABLE d.t (a INT, at TIMESTAMP, n INT, PRIMARY KEY (a, at));").is_none());
        let numbered = "CREATE TABLE d.t (a INT AUTO_INCREMENT, at TIMESTAMP, n INT, PRIMARY KEY (a, at));";
        assert_eq!(keys(numbered), Some(vec!["a".to_owned()]));
    }
}
