//! The definitions and rows that one server holds, and how two of these differ.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use galera_schema::sandbox::Node;
use galera_schema::sql::quote_name;
use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Row};

use super::servers::{Trouble, session};

/// What `keep_dropped` hides from the application begins with this.
const KEPT: &str = "galera_schema_kept_";
/// The record of a folder's files. The plain client keeps none, so only nodes are compared in it.
const HISTORY: &str = "galera_schema_history";

/// Tables, views, triggers and routines by name.
#[derive(Debug, Default, PartialEq)]
pub struct Snapshot(BTreeMap<String, Object>);

#[derive(Debug, Default, PartialEq)]
struct Object {
    definition: Vec<String>,
    columns: Vec<String>,
    /// Where the primary key is in `columns`; empty without one, or where a part of it is ignored.
    key: Vec<usize>,
    /// Sorted. Each row as values in hexadecimal between commas, twice: first as every server must have it, without
    /// ignored columns and with `now` for the clock; then these values too, as every node must have them.
    rows: Vec<(String, String)>,
}

/// A value, or a number of rows with one key, that no twin has.
pub struct Difference {
    pub table: String,
    /// The values of the primary key; without one, of the whole row.
    pub key: String,
    /// `None` where the number of rows differs.
    pub column: Option<String>,
    /// By how much a number, or the number of rows, lies above that of every twin. Negative where it lies below.
    pub excess: Option<i64>,
    ours: String,
    right: String,
}

impl Difference {
    /// Whether its key begins with these values.
    pub fn begins_with(&self, key: &str) -> bool {
        self.key.strip_prefix(key).is_some_and(|rest| rest.is_empty() || rest.starts_with(','))
    }

    /// Whether one of these names, each a `table` or a `table.column`, covers it.
    pub fn is_in(&self, names: &[&str]) -> bool {
        let column = self.column.as_ref().map(|column| format!("{}.{column}", self.table));
        names.iter().any(|name| *name == self.table || Some(*name) == column.as_deref())
    }
}

impl fmt::Display for Difference {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (key, Self { ours, right, .. }) = (readable(&self.key), self);
        match &self.column {
            Some(column) => write!(out, "in ({key}) `{column}` is {ours} in the place of {right}"),
            None => write!(out, "({key}) is there {ours} times in the place of {right}"),
        }
    }
}

impl Snapshot {
    /// `ignored` are columns as `table.column`.
    pub async fn take(node: &Node, database: &str, ignored: &[&str]) -> Result<Self, Trouble> {
        match Self::read(node, database, ignored).await {
            // Galera has aborted the query. That says nothing about the rows.
            Err(error) if matches!(error.downcast_ref(), Some(mysql_async::Error::Server(error)) if error.code == 1213) => {
                Self::read(node, database, ignored).await
            }
            other => other,
        }
    }

    /// Like [`Self::take`], with the database's own definition, SHOW CREATE TRIGGER to the byte, and the statistics.
    pub async fn with_surroundings(node: &Node, database: &str, ignored: &[&str]) -> Result<Self, Trouble> {
        const STATISTICS: &str = "SELECT table_name, cardinality FROM mysql.table_stats WHERE db_name = DATABASE() \
            UNION ALL SELECT table_name, CONCAT_WS(' ', column_name, HEX(max_value), avg_frequency, hist_type, hist_size) \
            FROM mysql.column_stats WHERE db_name = DATABASE() UNION ALL SELECT table_name, CONCAT_WS(' ', index_name, \
            prefix_arity, avg_frequency) FROM mysql.index_stats WHERE db_name = DATABASE() ORDER BY 1, 2";
        let mut snapshot = Self::take(node, database, ignored).await?;
        let mut conn = node.connect().await?;
        conn.query_drop(format!("SET NAMES utf8mb4, character_set_results = binary; USE {}", quote_name(database)))
            .await?;
        for (name, object) in &mut snapshot.0 {
            let Some(trigger) = name.strip_prefix("trigger ") else { continue };
            let shown: Row = conn.query_first(format!("SHOW CREATE TRIGGER {}", quote_name(trigger))).await?.unwrap();
            let text = |at: usize| String::from_utf8_lossy(&shown.get::<Vec<u8>, _>(at).unwrap()).into_owned();
            object.definition.extend((2..6).map(text));
        }
        for (table, line) in conn.query::<(String, String), _>(STATISTICS).await? {
            snapshot.0.entry(format!("statistics {table}")).or_default().definition.push(line);
        }
        let definition = conn.query("SELECT @@collation_database").await?;
        snapshot.0.insert("the database".into(), Object { definition, ..Object::default() });
        conn.disconnect().await?;
        Ok(snapshot)
    }

    async fn read(node: &Node, database: &str, ignored: &[&str]) -> Result<Self, Trouble> {
        let mut conn = session(node).await?;
        // One wait for the apply queue is enough: nobody writes while this is taken.
        conn.query_drop("SELECT 1; SET wsrep_sync_wait = 0").await?;
        conn.query_drop(format!("USE {}", quote_name(database))).await?;
        let tables: Vec<(String, String)> = conn.query("SHOW FULL TABLES").await?;
        let mut objects = BTreeMap::new();
        for (name, kind) in tables.into_iter().filter(|(name, _)| !name.starts_with(KEPT)) {
            let object = table(&mut conn, &name, &kind, ignored).await?;
            objects.insert(name, object);
        }
        let programs = "SELECT CONCAT('trigger ', trigger_name), CONCAT_WS(' ', action_timing, event_manipulation, \
                        event_object_table, action_order, action_statement, sql_mode, definer) \
                        FROM information_schema.triggers WHERE event_object_schema = DATABASE() UNION ALL \
                        SELECT CONCAT('routine ', name), CONCAT_WS(' ', type, param_list, body_utf8, sql_mode) \
                        FROM mysql.proc WHERE db = DATABASE()";
        for (name, text) in conn.query::<(String, String), _>(programs).await? {
            let definition = vec![text.split_whitespace().collect::<Vec<_>>().join(" ")];
            objects.insert(name, Object { definition, ..Object::default() });
        }
        conn.disconnect().await?;
        Ok(Self(objects))
    }

    /// Tables without a server: the name, the columns, whether the first is the key, and the rows as in `1,a 2,b`.
    pub fn of_rows(tables: &[(&str, &str, bool, &str)]) -> Self {
        let hex = |value: &str| Vec::from_iter(value.bytes().map(|byte| format!("{byte:02X}"))).concat();
        let row = |row: &str| (Vec::from_iter(row.split(',').map(hex)).join(","), String::new());
        let table = |&(name, columns, has_key, rows): &(&str, &str, bool, &str)| {
            let (columns, key) = (columns.split(',').map(String::from).collect(), Vec::from_iter(has_key.then_some(0)));
            let rows = rows.split_whitespace().map(row).collect();
            (name.to_owned(), Object { definition: Vec::new(), columns, key, rows })
        };
        Self(tables.iter().map(table).collect())
    }

    /// For a comparison with a database that has got its files in another way.
    pub fn without_history(mut self) -> Self {
        self.0.remove(HISTORY);
        self
    }

    /// How this differs from another node, or from the same node earlier. Nothing is exempt.
    pub fn unlike(&self, other: &Self) -> Vec<String> {
        if self == other {
            return Vec::new();
        }
        let mut found = self.unexplained(&[other]);
        if self.0.get(HISTORY) != other.0.get(HISTORY) {
            found.push(format!("rows of {HISTORY}: the records differ"));
        }
        if found.is_empty() {
            let differ = self.0.iter().filter(|(name, object)| other.0.get(*name) != Some(object));
            found.extend(differ.map(|(name, _)| format!("rows of {name}, in the clock or in ignored columns")));
        }
        found
    }

    /// What CHECK TABLE has found.
    pub fn corruption(&self) -> Vec<&String> {
        self.0.values().flat_map(|object| &object.definition).filter(|line| line.starts_with("CHECK TABLE: ")).collect()
    }

    pub fn definitions_unlike(&self, other: &Self) -> Vec<String> {
        self.unexplained(&[other]).into_iter().filter(|text| text.starts_with("definition")).collect()
    }

    /// What none of the twins accounts for. Each has got the clients' writes at another moment of the migration, so each
    /// value must be that of one of them, and a row may be missing only if one of them lacks it.
    pub fn unexplained(&self, twins: &[&Self]) -> Vec<String> {
        let first = twins[0];
        let mut found = Vec::new();
        for name in self.0.keys().chain(first.0.keys()).filter(|name| *name != HISTORY).collect::<BTreeSet<_>>() {
            let (Some(ours), Some(theirs)) = (self.0.get(name), first.0.get(name)) else {
                let how = if self.0.contains_key(name) { "is left over" } else { "is missing" };
                found.push(format!("definition of {name}: it {how}"));
                continue;
            };
            if ours.definition != theirs.definition {
                let only = |one: &Object, other: &Object| -> Vec<String> {
                    one.definition.iter().filter(|line| !other.definition.contains(line)).cloned().collect()
                };
                found.push(match (only(ours, theirs), only(theirs, ours)) {
                    (one, other) if one == other => format!("definition of {name}: its lines are in another order"),
                    (one, other) => format!("definition of {name}: {one:?} in the place of {other:?}"),
                });
            }
            let wrong = ours.differences(name, twins);
            if let Some(example) = wrong.first() {
                let count = wrong.chunk_by(|one, other| one.key == other.key).count();
                found.push(format!("rows of {name}: {count} of {} differ; {example}", ours.rows.len()));
            }
        }
        found
    }

    /// Each difference in rows that [`Self::unexplained`] sums up.
    pub fn differences(&self, twins: &[&Self]) -> Vec<Difference> {
        self.0.iter().flat_map(|(name, object)| object.differences(name, twins)).collect()
    }

    pub fn names(&self) -> impl Iterator<Item = &String> {
        self.0.keys()
    }

    pub fn columns_of(&self, table: &str) -> Option<&[String]> {
        self.0.get(table).map(|object| object.columns.as_slice())
    }
}

impl Object {
    /// Only twins in which the table has the same columns count.
    fn differences(&self, name: &str, twins: &[&Snapshot]) -> Vec<Difference> {
        let all = twins.iter().filter_map(|twin| twin.0.get(name));
        let alike: Vec<&Self> = all.filter(|twin| twin.columns == self.columns).collect();
        let equal = |twin: &&Self| twin.rows.iter().map(|row| &row.0).eq(self.rows.iter().map(|row| &row.0));
        if alike.is_empty() || alike.iter().any(equal) { Vec::new() } else { self.wrong_rows(name, &alike) }
    }

    /// Rows by their key; without one, by all their values.
    fn by_key(&self, key: &[usize]) -> BTreeMap<String, Vec<&str>> {
        let mut rows: BTreeMap<String, Vec<&str>> = BTreeMap::new();
        for (row, _) in &self.rows {
            let values: Vec<&str> = row.split(',').collect();
            let name = key.iter().map(|at| values[*at]).collect::<Vec<_>>().join(",");
            rows.entry(if key.is_empty() { row.clone() } else { name }).or_default().push(row);
        }
        rows
    }

    fn wrong_rows(&self, table: &str, twins: &[&Self]) -> Vec<Difference> {
        let ours = self.by_key(&self.key);
        let theirs: Vec<_> = twins.iter().map(|twin| twin.by_key(&self.key)).collect();
        let mut wrong = Vec::new();
        for key in theirs.iter().chain([&ours]).flat_map(BTreeMap::keys).collect::<BTreeSet<_>>() {
            let rows = ours.get(key).map_or(&[][..], Vec::as_slice);
            let offered: Vec<&[&str]> =
                theirs.iter().map(|twin| twin.get(key).map_or(&[][..], Vec::as_slice)).collect();
            if offered.contains(&rows) {
                continue;
            }
            let difference = |column, excess, ours, right| Difference {
                table: table.into(),
                key: key.clone(),
                column,
                excess,
                ours,
                right,
            };
            let counts = || offered.iter().map(|rows| rows.len());
            if !(counts().min().unwrap()..=counts().max().unwrap()).contains(&rows.len()) {
                let beyond = excess(rows.len().try_into().ok(), counts().map(|count| count.try_into().ok()));
                wrong.push(difference(None, beyond, rows.len().to_string(), offered[0].len().to_string()));
                continue;
            }
            let offered = offered.concat();
            for (at, value) in rows.iter().flat_map(|row| row.split(',').enumerate()) {
                if offered.iter().all(|row| row.split(',').nth(at) != Some(value)) {
                    let right = readable(offered[0].split(',').nth(at).unwrap());
                    let beyond = excess(number(value), offered.iter().map(|row| number(row.split(',').nth(at)?)));
                    wrong.push(difference(Some(self.columns[at].clone()), beyond, readable(value), right));
                }
            }
        }
        wrong
    }
}

/// How far `ours` lies outside of the range of `theirs`. `None` unless all are numbers.
fn excess(ours: Option<i64>, theirs: impl Iterator<Item = Option<i64>>) -> Option<i64> {
    let (ours, theirs) = (ours?, theirs.collect::<Option<Vec<_>>>()?);
    ours.checked_sub(ours.clamp(*theirs.iter().min()?, *theirs.iter().max()?))
}

fn number(value: &str) -> Option<i64> {
    readable(value).trim_matches('\'').parse().ok()
}

async fn table(conn: &mut Conn, name: &str, kind: &str, ignored: &[&str]) -> Result<Object, Trouble> {
    let quoted = quote_name(name);
    let text = |row: &Row, at: usize| String::from_utf8_lossy(&row.get::<Vec<u8>, _>(at).unwrap()).into_owned();
    let created: Vec<Row> = conn.query(format!("SHOW CREATE TABLE {quoted}")).await?;
    let definition = text(&created[0], 1).lines().filter_map(visible).collect();
    let mut object = Object { definition, ..Object::default() };
    if kind == "VIEW" {
        return Ok(object);
    }
    // An index that lacks rows shows in no query that reads the table itself.
    let checked: Vec<Row> = conn.query(format!("CHECK TABLE {quoted} EXTENDED")).await?;
    let faults = checked.iter().filter(|row| text(row, 2).eq_ignore_ascii_case("error"));
    object.definition.extend(faults.map(|row| format!("CHECK TABLE: {}", text(row, 3))));
    let (mut common, mut exempt, mut whole_key) = (vec!["','".to_owned()], vec!["','".to_owned(), "''".into()], true);
    for row in conn.query::<Row, _>(format!("SHOW COLUMNS FROM {quoted}")).await? {
        let (column, kind, primary) = (text(&row, 0), text(&row, 1), text(&row, 3) == "PRI");
        if column.starts_with(KEPT) {
            continue;
        }
        let quoted = quote_name(&column);
        // A FLOAT is printed with six digits, and holds more.
        let exact = if kind.starts_with("float") { format!("CAST({quoted} AS DOUBLE)") } else { quoted.clone() };
        let value = format!("IFNULL(HEX(CAST({exact} AS BINARY)), 'NULL')");
        if ignored.contains(&format!("{name}.{column}").as_str()) {
            whole_key &= !primary;
            exempt.push(value);
            continue;
        }
        if primary {
            object.key.push(object.columns.len());
        }
        object.columns.push(column);
        if kind.starts_with("timestamp") || kind.starts_with("datetime") {
            let recent = format!("{quoted} BETWEEN NOW() - INTERVAL 1 DAY AND NOW() + INTERVAL 1 DAY");
            common.push(format!("IF({recent}, 'now', {value})"));
            exempt.push(value);
        } else {
            common.push(value);
        }
    }
    if !whole_key {
        object.key.clear();
    }
    if object.columns.is_empty() {
        common.push("''".into());
    }
    let history = if kind == "SYSTEM VERSIONED" { " FOR SYSTEM_TIME ALL" } else { "" };
    let (common, exempt) = (common.join(", "), exempt.join(", "));
    object.rows = conn.query(format!("SELECT CONCAT_WS({common}), CONCAT_WS({exempt}) FROM {quoted}{history}")).await?;
    object.rows.sort();
    Ok(object)
}

/// A line of SHOW CREATE TABLE without the next number of AUTO_INCREMENT, and without what is kept: a kept column leaves
/// its keys as a dropped one does.
fn visible(line: &str) -> Option<String> {
    let line = line.trim().trim_end_matches(',');
    if line.starts_with(')') {
        return Some(line.split(' ').filter(|word| !word.starts_with("AUTO_INCREMENT=")).collect::<Vec<_>>().join(" "));
    }
    if !line.contains(KEPT) {
        return Some(line.into());
    }
    let (head, parts) = line.strip_suffix(')')?.split_once(" (")?;
    let left: Vec<&str> = parts.split(',').filter(|part| !part.contains(KEPT)).collect();
    (head.starts_with("KEY ") && !head.contains(KEPT) && !left.is_empty())
        .then(|| format!("{head} ({})", left.join(",")))
}

fn readable(values: &str) -> String {
    let one = |value: &str| {
        let byte = |at: usize| u8::from_str_radix(value.get(at..at + 2)?, 16).ok();
        match (0..value.len()).step_by(2).map(byte).collect::<Option<Vec<u8>>>().map(String::from_utf8) {
            Some(Ok(text)) => format!("'{}'", text.chars().take(40).collect::<String>().escape_debug()),
            Some(Err(_)) => format!("x'{value:.80}'"),
            None => value.into(),
        }
    };
    values.split(',').map(one).collect::<Vec<_>>().join(", ")
}
