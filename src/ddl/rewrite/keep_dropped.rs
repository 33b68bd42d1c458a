//! Drops that can be taken back: what is dropped gets another name instead, and a comment says what it was.
//!
//! One statement changes name and comment, so every node, and whoever looks after a crash, finds both or neither. A column
//! becomes invisible as well, and where it had no default it gets one, so that writes which do not name it go on. Its
//! indexes and checks go as they would with the drop: their names are free again, and they refuse no write.
//!
//! The object's comment holds its old name and expiry; there is no other record. In the plan's JSON, `keeps` has `name`,
//! `kept_as` and `until`. These columns cannot be kept:
//!
//! - one that would still constrain rows: in a primary or foreign key, with `AUTO_INCREMENT`, or NOT NULL or with a default while
//!   in a unique key or check;
//! - a NOT NULL column whose type has no default, such as GEOMETRY, and a column of a table that is not InnoDB;
//! - one whose own check may refuse NULL, whose default is an expression, or that would make a later statement fail;
//! - a utf8mb4 column with `?` in its members or default, because the server prints four-byte characters so;
//! - whatever the server refuses to keep, or keeps at a higher cost than the drop.

use std::collections::BTreeMap;
use std::fmt::{self, Write};
use std::time::Duration;

use percent_encoding::percent_decode_str;

use jiff::Timestamp;

use super::safe_conversions::may_be_misprinted;
use crate::ddl::KEPT_PREFIX;
use crate::ddl::ast::{BaseType, KeyType, Operation};
use crate::ddl::compat::render::{definition, foreign_key, key, own_checks};
use crate::ddl::model::{Check, Column, ColumnDefault, Key, Table, Visibility, same_name};
use crate::sql::{Dialect, TokenKind, quote_name, quote_text, replaced, tokens, unquote};

/// The longest name that the server takes, in characters.
const LONGEST_NAME: usize = 64;
/// The longest comments that the server takes, in characters: of a column, and of a table.
const LONGEST_COMMENTS: (usize, usize) = (1024, 2048);
const COMMENT_TOO_LONG_REASON: &str = "has a comment so long that nothing can be noted beside it";

/// The term of a drop: when it was planned, and until when what it drops is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Term {
    /// The moment of the drop.
    pub dropped: Timestamp,
    /// From then on it may be removed.
    pub until: Timestamp,
}

impl Term {
    /// The term of what is dropped now and kept for so long.
    pub fn new(now: Timestamp, time: Duration) -> Self {
        let dropped = Timestamp::from_second(now.as_second()).unwrap_or(now);
        let time = jiff::SignedDuration::from_secs(i64::try_from(time.as_secs()).unwrap_or(i64::MAX));
        Self { dropped, until: dropped.checked_add(time).unwrap_or(Timestamp::MAX) }
    }
}

/// What the comment says of something that is kept.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Label {
    /// Its name before the drop.
    pub name: String,
    /// How long it is kept.
    pub term: Term,
    /// It was NOT NULL without a default, and got one.
    pub no_default: bool,
    /// It was invisible before.
    pub invisible: bool,
    /// Its comment before the drop.
    pub comment: String,
    /// The foreign keys that a table had, as ADD takes them: kept rows must not hold up changes of their parents.
    pub foreign_keys: Vec<String>,
    /// The indexes that a column was a part of, as ADD takes them.
    pub indexes: Vec<String>,
    /// The table's checks that read a column, as ADD takes them.
    pub checks: Vec<String>,
}

const KEPT_COMMENT_PREFIX: &str = "Dropped, kept until ";

impl fmt::Display for Label {
    /// As it stands in the comment: without quotes and backslashes, so that every `sql_mode` reads it alike.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Term { dropped, until } = self.term;
        write!(
            f,
            "{KEPT_COMMENT_PREFIX}{until}. `schema restore` brings it back: dropped={dropped} name={}",
            percent_encode(&self.name)
        )?;
        if self.no_default {
            f.write_str(" default=none")?;
        }
        if self.invisible {
            f.write_str(" invisible=yes")?;
        }
        if !self.comment.is_empty() {
            write!(f, " comment={}", percent_encode(&self.comment))?;
        }
        for (word, all) in [("key", &self.foreign_keys), ("index", &self.indexes), ("check", &self.checks)] {
            all.iter().try_for_each(|one| write!(f, " {word}={}", percent_encode(one)))?;
        }
        Ok(())
    }
}

impl Label {
    /// Reads a comment; `None` where it is none of these.
    pub fn read(comment: &str) -> Option<Self> {
        let (until, rest) = comment.strip_prefix(KEPT_COMMENT_PREFIX)?.split_once(". ")?;
        let (_, words) = rest.split_once(": ")?;
        let all = |key: &str| -> Vec<String> {
            let values = words.split(' ').filter_map(|word| word.strip_prefix(key)?.strip_prefix('='));
            values.map(|value| percent_decode_str(value).decode_utf8_lossy().into_owned()).collect()
        };
        let one = |key: &str| all(key).into_iter().next();
        Some(Self {
            name: one("name")?,
            term: Term { dropped: one("dropped")?.parse().ok()?, until: until.parse().ok()? },
            no_default: one("default").is_some(),
            invisible: one("invisible").is_some(),
            comment: one("comment").unwrap_or_default(),
            foreign_keys: all("key"),
            indexes: all("index"),
            checks: all("check"),
        })
    }
}

/// Without spaces, quotes, backslashes and control characters. `percent_encoding` would also encode all that is not ASCII, and a
/// comment has little room.
fn percent_encode(text: &str) -> String {
    let mut coded = String::with_capacity(text.len());
    for character in text.chars() {
        if character.is_ascii_control() || matches!(character, ' ' | '%' | '\'' | '"' | '\\') {
            let _ = write!(coded, "%{:02x}", u32::from(character));
        } else {
            coded.push(character);
        }
    }
    coded
}

/// A column or a table that was dropped and is kept.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Kept {
    pub database: String,
    /// The table as it is called today.
    pub table: String,
    /// The column as it is called today; `None` where the table itself is kept.
    pub column: Option<String>,
    /// What it was.
    pub label: Label,
}

impl Kept {
    /// What is kept under this name with this comment; `None` where it is an object like any other.
    pub fn of(database: &str, table: &str, column: Option<&str>, comment: &str) -> Option<Self> {
        column.unwrap_or(table).strip_prefix(KEPT_PREFIX)?;
        Some(Self {
            database: database.to_owned(),
            table: table.to_owned(),
            column: column.map(ToOwned::to_owned),
            label: Label::read(comment)?,
        })
    }

    /// What a table keeps, itself or columns of it.
    pub(crate) fn in_table(table: &Table) -> Vec<Self> {
        let database = table.database.as_deref().unwrap_or_default();
        let columns = table.columns.iter();
        let columns = columns.filter_map(|column| Self::of(database, &table.name, Some(&column.name), &column.comment));
        Self::of(database, &table.name, None, &table.options.comment).into_iter().chain(columns).collect()
    }

    /// Its name before the drop: `app.users` or `app.users.email`.
    pub fn was(&self) -> String {
        match self.column {
            Some(_) => format!("{}.{}.{}", self.database, self.table, self.label.name),
            None => format!("{}.{}", self.database, self.label.name),
        }
    }

    /// Its name of today.
    pub fn today(&self) -> String {
        let column = self.column.iter().map(|column| format!(".{column}"));
        format!("{}.{}{}", self.database, self.table, column.collect::<String>())
    }

    /// Whether its time is over.
    pub(crate) fn is_due(&self, now: Timestamp) -> bool {
        self.label.term.until <= now
    }

    /// Whether a name means it: that before the drop, or that of today. `member` is a column's.
    pub(crate) fn is_called(&self, database: &str, table: &str, member: Option<&str>) -> bool {
        database == self.database
            && match (&self.column, member) {
                (Some(column), Some(member)) => {
                    table == self.table && (same_name(member, &self.label.name) || member == column)
                }
                (None, None) => table == self.label.name || table == self.table,
                _ => false,
            }
    }

    /// What distinguishes two drops of the same name: the moment and a number.
    pub fn id(&self) -> &str {
        let name = self.column.as_ref().unwrap_or(&self.table);
        let id = name.strip_prefix(KEPT_PREFIX).unwrap_or(name);
        id.match_indices('_').nth(1).map_or(id, |(at, _)| &id[..at])
    }
}

/// The name under which something is kept. `number` distinguishes the drops of one plan.
pub(crate) fn kept_name(name: &str, term: Term, number: usize) -> String {
    let head = format!("{KEPT_PREFIX}{}_{number}_", term.dropped.strftime("%Y%m%d%H%M%S"));
    let room = LONGEST_NAME.saturating_sub(head.len());
    // The server takes no name that ends in a blank.
    format!("{head}{}", name.chars().take(room).collect::<String>()).trim_end().to_owned()
}

/// The clause of ALTER TABLE that keeps a column in the place of the one that drops it. [`key_and_check_clauses`] gives those that go
/// with it.
///
/// # Errors
/// Why it cannot be kept, as the end of a sentence that begins with its name.
pub(crate) fn keep_column(
    table: &Table,
    column: &Column,
    term: Term,
    number: usize,
    dialect: Dialect,
) -> Result<String, &'static str> {
    let keys = || table.keys.iter().filter(|key| key.has_column(column.id));
    if !table.is_innodb() {
        return Err("is in a table of another engine than InnoDB, whose rows Galera does not replicate");
    }
    if column.auto_increment {
        return Err("counts the rows, and a table has only one such column");
    }
    if keys().any(|key| key.kind == KeyType::Primary) {
        return Err("is a part of the primary key");
    }
    if table.foreign_keys.iter().any(|key| key.columns.contains(&column.id)) {
        return Err("is a part of a foreign key");
    }
    if matches!(column.default, ColumnDefault::Expression { .. }) {
        return Err("has an expression as its default, which the server would go on computing");
    }
    if may_be_misprinted(column) {
        return Err("has a member or a default that SHOW CREATE TABLE may not print as it is");
    }
    let no_default = !column.nullable && column.default == ColumnDefault::None;
    let fills = no_default || !matches!(column.default, ColumnDefault::None | ColumnDefault::Null);
    if fills && keys().any(|key| key.kind == KeyType::Unique) {
        return Err("is in a unique key, and rows that do not name it would all get the same value");
    }
    let json = format!("json_valid({})", column.name.to_lowercase());
    let is_json = |text: &str| text.replace('`', "").to_lowercase() == json;
    let passes = |text: &&str| is_json(text) || !fills && passes_null(text, &column.name, dialect);
    if !own_checks(table, column).iter().all(passes) {
        return Err("has a check, and the value that rows get which do not name it may not pass");
    }
    let name = kept_name(&column.name, term, number);
    let label = Label {
        name: column.name.clone(),
        term,
        no_default,
        invisible: column.visibility == Visibility::Invisible,
        comment: column.comment.clone(),
        foreign_keys: Vec::new(),
        indexes: keys().map(|one| key(table, one)).collect(),
        checks: checks_of(table, column)
            .map(|it| format!("CONSTRAINT {} CHECK ({})", quote_name(&it.name), it.text))
            .collect(),
    };
    let default = if no_default {
        stand_in_default(column, !own_checks(table, column).is_empty()).ok_or("is of a type that has no default")?
    } else {
        column.default.clone()
    };
    let comment = label.to_string();
    if comment.chars().count() > LONGEST_COMMENTS.0 {
        return Err(COMMENT_TOO_LONG_REASON);
    }
    let kept = Column { default, visibility: Visibility::Invisible, comment, ..column.clone() };
    Ok(format!("CHANGE COLUMN {} {}", quote_name(&column.name), renamed_definition(table, &kept, &name, dialect)))
}

/// The checks that read a column and do not stand in its definition.
fn checks_of<'t>(table: &'t Table, column: &Column) -> impl Iterator<Item = &'t Check> {
    let id = column.id;
    table.checks.iter().filter(move |check| check.column.is_none() && check.columns.contains(&id))
}

/// Whether a check is sure to pass where its column is NULL: it only compares the column, or its length, with constants.
fn passes_null(check: &str, column: &str, dialect: Dialect) -> bool {
    const NULL_PROPAGATING_WORDS: [&str; 8] =
        ["AND", "OR", "NOT", "BETWEEN", "IN", "LIKE", "CHAR_LENGTH", "OCTET_LENGTH"];
    let parts = tokens(check, dialect);
    let is_null_safe =
        parts.windows(3).any(|three| three.iter().zip(b"<=>").all(|(token, sign)| token.is_punct(*sign)));
    let mut names = parts.iter().filter(|token| token.is_name() || token.kind == TokenKind::Variable);
    !is_null_safe
        && names.all(|token| {
            token.is_any(check, &NULL_PROPAGATING_WORDS) || same_name(&token.unquoted(check, dialect), column)
        })
}

/// The clauses that leave a table with kept columns the indexes and checks that the real drop leaves. `kept` is the table
/// after the statement without these clauses, `dropped` after the statement as it was written.
pub(crate) fn key_and_check_clauses(kept: &Table, dropped: &Table, columns: &[&Column]) -> Vec<String> {
    let holds_one = |one: &&Key| columns.iter().any(|column| one.has_column(column.id));
    let (gone, shrunk): (Vec<&Key>, Vec<&Key>) =
        kept.keys.iter().filter(holds_one).partition(|one| dropped.key(&one.name).is_none());
    // An index that is added stands last, so those after one that shrinks are added again too. The server keeps what it has of them.
    let first = dropped.keys.iter().position(|one| shrunk.iter().any(|other| same_name(&other.name, &one.name)));
    let again = first.map_or(&[][..], |first| &dropped.keys[first..]);
    let drops = gone.into_iter().chain(again).map(|one| format!("DROP KEY {}", quote_name(&one.name)));
    let checks = columns.iter().flat_map(|column| checks_of(kept, column));
    let checks = checks.map(|check| format!("DROP CONSTRAINT {}", quote_name(&check.name)));
    drops.chain(again.iter().map(|one| format!("ADD {}", key(dropped, one)))).chain(checks).collect()
}

/// What rows get in a column without a default that they do not name: the moment where it is one, else what the server
/// gives the rows that are there when such a column is added.
fn stand_in_default(column: &Column, json: bool) -> Option<ColumnDefault> {
    let literal = |text: &str| Some(ColumnDefault::Literal(text.to_owned()));
    match &column.data_type.base {
        BaseType::LongText if json => literal("'null'"),
        base if base.is_numeric() => literal("0"),
        base if base.is_text_or_blob() => literal("''"),
        BaseType::Char | BaseType::VarChar | BaseType::Binary | BaseType::VarBinary | BaseType::Set => literal("''"),
        BaseType::Bit | BaseType::Year | BaseType::Time => literal("0"),
        BaseType::Enum => literal(&quote_text(column.data_type.members.first()?)),
        BaseType::DateTime | BaseType::Timestamp => Some(ColumnDefault::Now),
        BaseType::Date => literal("(curdate())"),
        BaseType::Uuid => literal("'00000000-0000-0000-0000-000000000000'"),
        BaseType::Inet4 => literal("'0.0.0.0'"),
        BaseType::Inet6 => literal("'::'"),
        _ => None,
    }
}

/// A column's definition under another name, which its own checks have then as well.
fn renamed_definition(table: &Table, column: &Column, name: &str, dialect: Dialect) -> String {
    let mut table = table.clone();
    for check in table.checks.iter_mut().filter(|check| check.column == Some(column.id)) {
        let parts = tokens(&check.text, dialect);
        check.text = replaced(&check.text, &parts, |_, token| {
            let is_name = matches!(token.kind, TokenKind::Word | TokenKind::Quoted)
                && same_name(&unquote(token.text(&check.text), token.kind, dialect), &column.name);
            is_name.then(|| (1, quote_name(name)))
        });
    }
    definition(&table, &Column { name: name.to_owned(), ..column.clone() })
}

/// The statement that keeps a table in the place of the one that drops it. It stays in its database, where the same accounts
/// may read it and the same backups hold it.
///
/// # Errors
/// Why it cannot be kept, as the end of a sentence that begins with its name.
pub(crate) fn keep_table(table: &Table, database: &str, term: Term, number: usize) -> Result<String, &'static str> {
    let label = Label {
        name: table.name.clone(),
        term,
        no_default: false,
        invisible: false,
        comment: table.options.comment.clone(),
        foreign_keys: table.foreign_keys.iter().map(|key| foreign_key(table, key)).collect(),
        indexes: Vec::new(),
        checks: Vec::new(),
    };
    let keys: String =
        table.foreign_keys.iter().map(|key| format!("DROP FOREIGN KEY {}, ", quote_name(&key.name))).collect();
    let (database, name) = (quote_name(database), quote_name(&table.name));
    let kept = quote_name(&kept_name(&table.name, term, number));
    let comment = label.to_string();
    if comment.chars().count() > LONGEST_COMMENTS.1 {
        return Err(COMMENT_TOO_LONG_REASON);
    }
    Ok(format!("ALTER TABLE {database}.{name} {keys}COMMENT {}, RENAME TO {database}.{kept}", quote_text(&comment)))
}

/// The statement that brings something back, under its old name or another one. `table` is its table as it is today.
pub fn restored(kept: &Kept, table: &Table, name: Option<&str>, dialect: Dialect) -> Option<String> {
    let Kept { database, column, label, .. } = kept;
    let name = name.unwrap_or(&label.name);
    let head = format!("ALTER TABLE {}.{}", quote_name(database), quote_name(&kept.table));
    let Some(column) = column else {
        let comment = quote_text(&label.comment);
        return Some(format!("{head} COMMENT {comment}, RENAME TO {}.{}", quote_name(database), quote_name(name)));
    };
    let column = table.column(column)?;
    // The default that it got stays: whoever does not name the column yet goes on writing.
    let visibility = if label.invisible { Visibility::Invisible } else { Visibility::Visible };
    let back = Column { visibility, comment: label.comment.clone(), ..column.clone() };
    Some(format!(
        "{head} CHANGE COLUMN {} {}",
        quote_name(&column.name),
        renamed_definition(table, &back, name, dialect)
    ))
}

/// What gives a column its indexes back once it is restored: a statement, and the indexes that a person must add. An index
/// waits for the last of its columns, and never takes the place of another one.
pub(crate) fn restore_indexes_sql(
    kept: &Kept,
    table: &Table,
    name: Option<&str>,
    dialect: Dialect,
) -> (Option<String>, Vec<String>) {
    let Kept { database, label, .. } = kept;
    let (mut clauses, mut left) = (Vec::new(), Vec::new());
    for index in &label.indexes {
        let statement = crate::ddl::parse(&format!("ALTER TABLE t ADD {index}"), dialect);
        let Some(Operation::AddKey(wanted)) = statement.operations().first().copied() else { continue };
        let names = || wanted.parts.iter().map(|part| part.column.value.as_str());
        let is_there = |column: &str| same_name(column, &label.name) || table.column(column).is_some();
        let there = wanted.name.as_ref().and_then(|name| table.key(&name.value));
        // What the drop has left of it has the other columns.
        let is_rest = |rest: &Key| {
            let has = rest.parts.iter().filter_map(|part| table.column_by_id(part.column));
            let others = names().filter(|column| !same_name(column, &label.name));
            rest.kind == wanted.key_type && has.map(|it| it.name.to_lowercase()).eq(others.map(str::to_lowercase))
        };
        if name.is_some() || !names().all(is_there) || !there.is_none_or(is_rest) {
            left.push(index.clone());
            continue;
        }
        clauses.extend(there.map(|rest| format!("DROP KEY {}", quote_name(&rest.name))));
        clauses.push(format!("ADD {index}"));
    }
    let head = format!("ALTER TABLE {}.{}", quote_name(database), quote_name(&kept.table));
    ((!clauses.is_empty()).then(|| format!("{head} {}", clauses.join(", "))), left)
}

/// The statement that gives a table the foreign keys back that it had; `None` where it had none.
pub(crate) fn restore_foreign_keys_sql(kept: &Kept, name: Option<&str>) -> Option<String> {
    let Kept { database, label, .. } = kept;
    let keys: Vec<String> = label.foreign_keys.iter().map(|key| format!("ADD {key}")).collect();
    let table = format!("{}.{}", quote_name(database), quote_name(name.unwrap_or(&label.name)));
    (!keys.is_empty()).then(|| format!("ALTER TABLE {table} {}", keys.join(", ")))
}

/// The statements that remove things for good: one for each table, with those that each removes. Columns of a table that goes
/// need none.
pub fn purged(kept: &[Kept]) -> Vec<(String, Vec<&Kept>)> {
    let mut tables: BTreeMap<(&str, &str), Vec<&Kept>> = BTreeMap::new();
    for one in kept {
        tables.entry((&one.database, &one.table)).or_default().push(one);
    }
    let statement = |((database, table), all): ((&str, &str), Vec<&'_ Kept>)| {
        let table = format!("{}.{}", quote_name(database), quote_name(table));
        if all.iter().any(|one| one.column.is_none()) {
            return format!("DROP TABLE {table}");
        }
        let columns = all.iter().filter_map(|one| one.column.as_ref());
        let drops: Vec<String> = columns.map(|column| format!("DROP COLUMN {}", quote_name(column))).collect();
        format!("ALTER TABLE {table} {}", drops.join(", "))
    };
    tables.into_iter().map(|(name, all)| (statement((name, all.clone())), all)).collect()
}

/// A moment as people read it.
pub fn moment(at: Timestamp) -> String {
    at.strftime("%Y-%m-%d %H:%M UTC").to_string()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ddl::model::{Catalog, Settings};
    use crate::sql::ServerVersion;

    fn term() -> Term {
        Term::new("2026-12-19T18:00:00Z".parse().unwrap(), Duration::from_secs(7 * 86400))
    }

    fn table(definition: &str) -> Table {
        let mut catalog = Catalog::new(Settings::of(ServerVersion::new(10, 11, 0)));
        let sql = format!("CREATE TABLE d.t (id INT PRIMARY KEY, {definition})");
        let dialect = catalog.settings.dialect;
        catalog.apply(&crate::ddl::parse(&sql, dialect), &sql, None);
        (**catalog.table(Some("d"), "t").table().unwrap()).clone()
    }

    fn kept(definition: &str) -> Result<String, &'static str> {
        let table = table(definition);
        keep_column(&table, table.column("c").unwrap(), term(), 1, Dialect::new(ServerVersion::new(10, 11, 0)))
    }

    #[test]
    fn a_label_is_read_as_it_was_written() {
        let label = Label {
            name: "a b%'\"\\é".to_owned(),
            term: term(),
            no_default: true,
            invisible: true,
            comment: "what = it is: kept. \n".to_owned(),
            foreign_keys: vec!["CONSTRAINT `x y` FOREIGN KEY (`a`) REFERENCES `p` (`id`)".to_owned(), "z".to_owned()],
            indexes: vec!["KEY `a b` (`a`, `b`)".to_owned()],
            checks: vec!["CONSTRAINT `c` CHECK (`a` <> '')".to_owned()],
        };
        let comment = label.to_string();
        assert!(!comment.contains(['\'', '"', '\\', '\n']), "{comment}");
        assert!(comment.contains(" name=a%20b%25%27%22%5cé "), "the stored form has changed: {comment}");
        assert_eq!(Label::read(&comment), Some(label));
        assert_eq!(Label::read("Dropped, kept until tomorrow. "), None);
    }

    #[test]
    fn names_fit_and_differ() {
        let long = "é".repeat(64);
        let (one, two) = (kept_name(&long, term(), 1), kept_name(&long, term(), 2));
        assert_eq!((one.chars().count(), one == two), (64, false));
        assert!(kept_name(&format!("{} x", "a".repeat(27)), term(), 1).ends_with('a'), "no blank at the end");
    }

    #[test]
    fn what_cannot_be_kept_says_why() {
        for (definition, why) in [
            ("c INT NOT NULL AUTO_INCREMENT, KEY (c)", "counts the rows"),
            ("c INT, FOREIGN KEY (c) REFERENCES p (id)", "foreign key"),
            ("c INT NOT NULL UNIQUE", "unique key"),
            ("c INT NOT NULL CHECK (c > 5)", "check"),
            ("c INT CHECK (c IS NOT NULL)", "check"),
            ("c INT CHECK (c <=> 1)", "check"),
            ("c INT CHECK (c > 0 AND id > 5)", "check"),
            ("c INT DEFAULT (id + 1)", "expression"),
            ("c ENUM('?') CHARACTER SET utf8mb4", "SHOW CREATE TABLE"),
            ("c GEOMETRY NOT NULL", "no default"),
        ] {
            let error = kept(definition).unwrap_err();
            assert!(error.contains(why), "{definition}: {error}");
        }
        let comment = format!("c INT COMMENT '{}'", "x".repeat(1000));
        assert_eq!(kept(&comment), Err(COMMENT_TOO_LONG_REASON));
        for definition in ["c INT UNIQUE", "c INT CHECK (c > 5)", "c JSON NOT NULL", "c ENUM('a', 'b') NOT NULL"] {
            assert!(
                kept(definition).unwrap().contains(" INVISIBLE COMMENT 'Dropped, kept until 2026-12-26"),
                "{definition}"
            );
        }
    }

    #[test]
    fn one_statement_for_each_table_that_is_purged() {
        let one = |table: &str, column: Option<&str>| {
            let label = Label {
                name: "x".to_owned(),
                term: term(),
                no_default: false,
                invisible: false,
                comment: String::new(),
                foreign_keys: Vec::new(),
                indexes: Vec::new(),
                checks: Vec::new(),
            };
            Kept { database: "d".to_owned(), table: table.to_owned(), column: column.map(ToOwned::to_owned), label }
        };
        let all = [one("t", Some("a")), one("gone", None), one("t", Some("b")), one("gone", Some("c"))];
        let statements: Vec<(String, usize)> = purged(&all).into_iter().map(|(sql, of)| (sql, of.len())).collect();
        let expected = [("DROP TABLE `d`.`gone`", 2), ("ALTER TABLE `d`.`t` DROP COLUMN `a`, DROP COLUMN `b`", 2)];
        assert_eq!(statements, expected.map(|(sql, of)| (sql.to_owned(), of)));
    }
}
