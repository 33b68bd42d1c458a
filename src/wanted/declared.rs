//! One CREATE statement, without what says nothing about its object: its database, OR REPLACE, the marks of executable comments.

use std::fmt;

use crate::sql::{Dialect, Token, TokenKind, quote_name, replaced, tokens};
use crate::verify::{Object, ObjectKind};

const KINDS: [ObjectKind; 8] = {
    use ObjectKind as K;
    [K::Table, K::Sequence, K::View, K::Function, K::Procedure, K::Package, K::Trigger, K::Event]
};

/// Where a statement stands.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct FileLine {
    pub(crate) file: String,
    pub(crate) line: usize,
}

impl fmt::Display for FileLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.file, self.line)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Declared {
    pub(crate) object: Object,
    /// The database that the statement names.
    pub(super) database: Option<String>,
    /// The statement, without the two clauses that follow here.
    pub(super) sql: String,
    /// As `` `user`@`host` ``. `None` in a file leaves the definer as it is.
    pub(super) definer: Option<String>,
    /// For an event.
    pub(crate) is_disabled: bool,
    /// The event has DISABLE ON SLAVE, which says nothing about its status.
    pub(super) keeps_status: bool,
    /// For a table: the AUTO_INCREMENT value that it starts at, if it is new.
    pub(super) first_id: Option<u64>,
    /// `None` in a file leaves the `sql_mode` of a routine, trigger or event as it is.
    pub(crate) sql_mode: Option<String>,
    pub(super) dialect: Dialect,
    /// For a trigger: its table, and when it fires.
    pub(super) fires: Option<(String, String)>,
    /// For a table: the statements that add its other keys.
    pub(crate) indexes: Vec<(FileLine, String)>,
    /// For a table: its earlier name, and the earlier and the new names of columns.
    pub(super) renamed_from: Option<String>,
    pub(super) renamed_columns: Vec<(String, String)>,
    /// `None` for what a server has printed.
    pub(crate) place: Option<FileLine>,
}

impl Declared {
    /// `None` for a statement that creates none of the kinds of object that a database holds.
    pub(crate) fn parse(text: &str, dialect: Dialect) -> Option<Self> {
        let text = &without_version_marks(text, dialect);
        let all = tokens(text, dialect);
        let between =
            |from: usize, to: usize| text.get(all.get(from)?.span.start as usize..all.get(to)?.span.start as usize);
        let find = |to: usize, words: &[&str]| all[..to].iter().position(|token| token.is_any(text, words));
        let is = |at: usize, word: &str| all.get(at).is_some_and(|token| token.is_word(text, word));
        let (at, kind) =
            (0..all.len().min(16)).find_map(|at| Some((at, KINDS.into_iter().find(|kind| is(at, kind.sql()))?)))?;
        if !is(0, "CREATE") || find(at, &["TEMPORARY", "INDEX", "DATABASE", "SCHEMA", "USER", "ROLE"]).is_some() {
            return None;
        }
        let kind = if kind == ObjectKind::Package && is(at + 1, "BODY") { ObjectKind::PackageBody } else { kind };
        let first = if is(1, "OR") { 3 } else { 1 };
        let later = find(at, &["SQL", "AGGREGATE"]).unwrap_or(at);
        let definer_at = find(later, &["DEFINER"]).unwrap_or(later);
        let definer = between(definer_at + 2, later).filter(|_| definer_at < later).and_then(normalized_definer);
        let name_at = at + kind.sql().split(' ').count();
        let (database, name, rest) =
            qualified_name(&all[name_at + if is(name_at, "IF") { 3 } else { 0 }..], text, dialect)?;
        let head = format!(
            "CREATE {}{}{} {}",
            between(first, definer_at)?,
            between(later, at)?,
            kind.sql(),
            quote_name(&name)
        );
        let mut declared = Self {
            object: Object::new(kind, "", name),
            database,
            sql: format!("{head}{}", text_after(text, &all, rest)),
            definer,
            is_disabled: false,
            keeps_status: false,
            first_id: None,
            sql_mode: None,
            dialect,
            fires: None,
            indexes: Vec::new(),
            renamed_from: None,
            renamed_columns: Vec::new(),
            place: None,
        };
        match kind {
            ObjectKind::Trigger => {
                let on = rest.iter().position(|token| token.is_word(text, "ON"))?;
                let moment = Vec::from_iter(rest[..on].iter().map(|token| token.text(text).to_uppercase())).join(" ");
                let (_, table, for_each_row) = qualified_name(&rest[on + 1..], text, dialect)?;
                let body = text_after(text, &all, for_each_row.get(3..)?).trim_start();
                declared.sql = format!("{head} {moment} ON {} FOR EACH ROW {body}", quote_name(&table));
                declared.fires = Some((table, moment));
            }
            ObjectKind::Event => declared.strip_event_status(),
            _ => {}
        }
        Some(declared)
    }

    /// Takes ENABLE or DISABLE out of an event's text.
    fn strip_event_status(&mut self) {
        let (sql, all) = (self.sql.clone(), tokens(&self.sql, self.dialect));
        let mut head = all.iter().take_while(|token| !token.is_word(&sql, "DO"));
        let Some(at) = head.position(|token| token.is_any(&sql, &["ENABLE", "DISABLE"])) else { return };
        // Each node but one has DISABLE ON SLAVE, so that the event runs once.
        let is_on_replica = all.get(at + 1).is_some_and(|token| token.is_word(&sql, "ON"));
        self.is_disabled = all[at].is_word(&sql, "DISABLE") && !is_on_replica;
        self.keeps_status = is_on_replica;
        let end = all.get(at + if is_on_replica { 3 } else { 1 }).map_or(sql.len(), |token| token.span.start as usize);
        self.sql.replace_range(all[at].span.start as usize..end, "");
    }

    /// Lets a trigger fire before or after another one: `word` is PRECEDES or FOLLOWS.
    pub(crate) fn set_order(&mut self, word: &str, other: &str) {
        self.sql = self.sql.replacen(" FOR EACH ROW ", &format!(" FOR EACH ROW {word} {} ", quote_name(other)), 1);
    }

    /// The whole statement, as a file or a migration has it.
    pub(crate) fn statement(&self) -> String {
        let mut sql = self.with_status(self.is_disabled);
        if let Some(definer) = &self.definer {
            let after_algorithm =
                sql.strip_prefix("CREATE ALGORITHM").and_then(|_| sql.find(" SQL SECURITY ").or(sql.find(" VIEW ")));
            sql.insert_str(after_algorithm.unwrap_or("CREATE".len()), &format!(" DEFINER={definer}"));
        }
        sql
    }

    /// The statement for a scratch database. It needs no right to name a definer, and an event does not run there.
    pub(crate) fn scratch_statement(&self) -> String {
        self.with_status(true)
    }

    fn with_status(&self, is_disabled: bool) -> String {
        let mut sql = self.sql.clone();
        if self.object.kind == ObjectKind::Event && is_disabled {
            let next =
                tokens(&self.sql, self.dialect).into_iter().find(|token| token.is_any(&self.sql, &["COMMENT", "DO"]));
            sql.insert_str(next.map_or(sql.len(), |token| token.span.start as usize), "DISABLE ");
        }
        sql
    }

    /// Whether the object keeps the `sql_mode` that it was created under, and may have `;` in its body.
    pub(crate) fn is_program(&self) -> bool {
        !matches!(self.object.kind, ObjectKind::Table | ObjectKind::Sequence | ObjectKind::View)
    }

    /// Whether `present` is as this wanted definition says.
    pub(super) fn is_met_by(&self, present: &Self) -> bool {
        self.definer.as_ref().is_none_or(|_| self.definer == present.definer)
            && self.sql_mode.as_ref().is_none_or(|_| !self.is_program() || self.sql_mode == present.sql_mode)
            && (self.keeps_status || self.is_disabled == present.is_disabled)
            && self.has_text_of(present)
    }

    /// Comments and spacing do not count, nor does the order of a table's indexes and constraints.
    pub(crate) fn has_text_of(&self, other: &Self) -> bool {
        let words = |it: &Self| {
            Vec::from_iter(tokens(&it.sql, it.dialect).into_iter().map(|token| token.text(&it.sql).to_owned()))
        };
        let are_printed = self.object.kind == ObjectKind::Table && self.place.is_none() && other.place.is_none();
        let statements = |it: &Self| Vec::from_iter(it.indexes.iter().map(|(_, sql)| sql.clone()));
        statements(self) == statements(other)
            && (self.sql == other.sql
                || if are_printed {
                    lines_with_sorted_keys(&self.sql) == lines_with_sorted_keys(&other.sql)
                } else {
                    words(self) == words(other)
                })
    }

    /// Takes the database's own name out of the names of its objects in a table or view. `is_object` knows those names.
    pub(super) fn unqualify(&mut self, database: &str, is_object: impl Fn(&str) -> bool) {
        if self.is_program() || !self.sql.contains(database) {
            return;
        }
        let (sql, dialect, all) = (&self.sql, self.dialect, tokens(&self.sql, self.dialect));
        let is_dot = |at: usize| all.get(at).is_some_and(|token| token.is_punct(b'.'));
        self.sql = replaced(sql, &all, |at, token| {
            let is_first = token.is_name() && is_dot(at + 1) && !is_dot(at.wrapping_sub(1));
            let name = all.get(at + 2).filter(|_| is_first && token.unquoted(sql, dialect) == database)?;
            // A table or an alias may have the name of the database.
            (is_dot(at + 3) || is_object(&name.unquoted(sql, dialect))).then(|| (3, name.text(sql).to_owned()))
        });
    }
}

/// The lines of SHOW CREATE TABLE, with those of keys and constraints sorted.
fn lines_with_sorted_keys(sql: &str) -> (Vec<&str>, Vec<&str>) {
    let is_key = |line: &&str| line.starts_with("  ") && !line.starts_with("  `");
    let (mut keys, others): (Vec<_>, _) = sql.lines().map(|line| line.trim_end_matches(',')).partition(is_key);
    keys.sort_unstable();
    (keys, others)
}

/// A SHOW CREATE TABLE without some of its columns or constraints.
pub(super) fn without_lines(sql: &str, is_left_out: impl Fn(&str) -> bool) -> String {
    Vec::from_iter(sql.split('\n').filter(|line| !is_left_out(line))).join("\n").replacen(",\n)", "\n)", 1)
}

/// The statement without `/*!50003` and its `*/`, which a dump puts around the parts of a CREATE.
fn without_version_marks(text: &str, dialect: Dialect) -> String {
    let (mut plain, mut from) = (String::with_capacity(text.len()), None);
    for token in tokens(text, dialect) {
        let gap = from.map_or("", |from| &text[from..token.span.start as usize]);
        let has_mark =
            gap.contains("/*!") || gap.contains("/*M!") || gap.matches("*/").count() > gap.matches("/*").count();
        plain.extend([if has_mark { " " } else { gap }, token.text(text)]);
        from = Some(token.span.end as usize);
    }
    plain
}

/// The text from the end of the token before `rest`, which is a tail of `all`.
fn text_after<'t>(text: &'t str, all: &[Token], rest: &[Token]) -> &'t str {
    &text[all[all.len() - rest.len() - 1].span.end as usize..]
}

/// Reads `[database.]name`, and returns the tokens after it.
pub(super) fn qualified_name<'t>(
    all: &'t [Token],
    text: &str,
    dialect: Dialect,
) -> Option<(Option<String>, String, &'t [Token])> {
    let name = |token: &Token| {
        (token.is_name() || token.kind == TokenKind::String).then(|| token.unquoted(text, dialect).into_owned())
    };
    match all {
        [database, dot, own, rest @ ..] if dot.is_punct(b'.') => Some((name(database), name(own)?, rest)),
        [own, rest @ ..] => Some((None, name(own)?, rest)),
        [] => None,
    }
}

/// A definer as the server prints it. `None` for CURRENT_USER and CURRENT_ROLE.
fn normalized_definer(written: &str) -> Option<String> {
    let quoted = |part: &str| quote_name(part.trim().trim_matches(['`', '\'', '"']));
    match written.rsplit_once('@') {
        Some((user, host)) => Some(format!("{}@{}", quoted(user), quoted(host))),
        None => (!written.to_uppercase().starts_with("CURRENT_")).then(|| quoted(written)),
    }
}
