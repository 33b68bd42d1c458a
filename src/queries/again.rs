//! What several UPDATEs did to each row of a table, done again by one.
//!
//! Each column that they set is followed as one expression over the row as it is now: what a later UPDATE reads of it is put in
//! its place, through a CAST to the column's type where values change on their way into it.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{ControlFlow, Range};

use sqlparser::ast::{self, BinaryOperator, Expr, Ident, Query, Visit, Visitor};
use sqlparser::tokenizer::{Location, Token as End};

use super::change::AGGREGATES;
use super::parts::{assignments, condition, sides};
use super::syntax::parser;
use super::{Change, Verb};
use crate::ddl::ast::is_volatile;
use crate::ddl::gives_one_value;
use crate::sql::{Dialect, Token, TokenKind, quote_name, text_of, tokens};

/// An UPDATE that changes each row of one table for itself, in pieces.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Step {
    /// The tables as they are written, with their other names and conditions.
    tables: String,
    /// What the columns of the table that changes may be written with.
    called: String,
    /// There are other tables beside it, so that a row may meet several of theirs, or none.
    joins: bool,
    /// The columns in lower case, and their values.
    sets: Vec<(String, Expression)>,
    /// Columns that are set to themselves, so that ON UPDATE leaves them alone.
    kept: BTreeSet<String>,
    condition: Option<Expression>,
    /// The columns of the other tables that it reads, in lower case.
    others: BTreeSet<String>,
    dialect: Dialect,
}

/// A column that is recomputed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Target {
    /// What rows hold in which no step has set it, as a literal. `None`: unknown.
    pub begun: Option<String>,
    /// How its values change on their way into it.
    pub kind: Kind,
    /// It takes no NULL.
    pub is_full: bool,
}

/// How others read what was written into a column.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Kind {
    /// Through a CAST to this type.
    Number(String),
    /// As it was written.
    Text,
    /// Only whether it is NULL can be determined.
    Other,
}

/// An expression over a row.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Expression {
    text: String,
    columns: Vec<ColumnRef>,
    /// It is another one each time.
    is_volatile: bool,
    /// It is a literal other than NULL.
    is_fixed: bool,
    /// For a condition: the columns that must be NULL.
    nulls: Vec<String>,
}

/// What an expression wants of a column.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum ColumnUse {
    #[default]
    Value,
    /// Its value if it has one: `COALESCE(c, ..)`.
    ValueIfAny,
    /// Whether it is NULL.
    Null,
}

/// A column that an expression names.
#[derive(Clone, Debug, PartialEq, Eq)]
struct ColumnRef {
    at: Range<usize>,
    /// The table before it, and its name, in lower case.
    of: Option<String>,
    name: String,
    /// Another expression in its place would mean something else: in a subquery, or where it names no column.
    is_fixed: bool,
    /// What it is asked for.
    asked: ColumnUse,
}

impl Step {
    /// Takes an UPDATE apart. `others` are the columns of the tables that it only reads; `moving` those of its own table that change with each
    /// UPDATE. `None` where it does more than that.
    pub fn read(
        change: &Change,
        sql: &str,
        dialect: Dialect,
        others: BTreeSet<String>,
        moving: &BTreeSet<String>,
    ) -> Option<Self> {
        let divisible = change.divisible.as_ref().ok().filter(|_| change.verb == Verb::Update)?;
        let tokens = tokens(sql, dialect);
        // What reads values knows "x" as a text only.
        if tokens.iter().any(|token| token.kind == TokenKind::Quoted && token.text(sql).starts_with('"')) {
            return None;
        }
        let named = tokens.get(1..tokens.iter().position(|token| token.is_word(sql, "SET"))?)?;
        let called = match &divisible.shown {
            Some(shown) => shown.clone(),
            None => only_name(sql, named, dialect)?,
        };
        let pieces = assignments(sql, &tokens)?.into_iter().zip(&divisible.sets);
        let (mut sets, mut kept) = (Vec::new(), BTreeSet::new());
        for (piece, set) in pieces {
            let (value, set) = (Expression::read(sides(sql, piece)?.1)?, set.to_lowercase());
            let is_own = |of: &Option<String>| match of {
                Some(of) => of.eq_ignore_ascii_case(&called),
                None => divisible.shown.is_none(),
            };
            let is_itself = matches!(value.columns.as_slice(), [only] if only.name == set && is_own(&only.of) && only.at == (0..value.text.len()));
            if is_itself {
                kept.insert(set);
            } else {
                sets.push((set, value));
            }
        }
        let (from, to) = condition(sql, dialect);
        let condition = if from == to { None } else { Some(Expression::read(sql[from..to].trim())?) };
        let mut step = Self {
            tables: text_of(sql, named)?.to_owned(),
            called,
            joins: divisible.shown.is_some(),
            sets,
            kept,
            condition,
            others,
            dialect,
        };
        let moves =
            |value: &Expression| value.columns.iter().any(|read| moving.contains(&read.name) && step.is_own(read));
        let moved: Vec<bool> = step.values().map(moves).collect();
        let values = step.sets.iter_mut().map(|(_, value)| value).chain(&mut step.condition);
        values.zip(moved).for_each(|(value, moved)| value.is_volatile |= moved);
        Some(step)
    }

    /// All that it evaluates for a row.
    fn values(&self) -> impl Iterator<Item = &Expression> {
        self.sets.iter().map(|(_, value)| value).chain(&self.condition)
    }

    /// The columns that it sets, but for those that it sets to themselves.
    pub fn sets(&self) -> impl Iterator<Item = &String> {
        self.sets.iter().map(|(column, _)| column)
    }

    /// What it reads of each row, as a query.
    pub fn reads(&self) -> String {
        let all: String = self.values().map(|read| format!(", ({})", read.text)).collect();
        format!("SELECT 1{all} FROM {}", self.tables)
    }

    /// Whether a column that it sets depends on this one, or on any where it is `None`.
    pub(crate) fn is_from(&self, set: &str, source: Option<&str>) -> bool {
        let values = self.sets.iter().filter(|(column, _)| column == set).map(|(_, value)| value);
        let mut columns = values.chain(&self.condition).flat_map(|value| &value.columns);
        source.is_none_or(|source| columns.any(|column| column.name == source))
    }

    /// Whether the column is one of the table that changes.
    fn is_own(&self, column: &ColumnRef) -> bool {
        match &column.of {
            Some(of) => of.eq_ignore_ascii_case(&self.called),
            None => !((column.is_fixed || self.joins) && self.others.contains(&column.name)),
        }
    }

    /// The expression with others in the place of columns that were set. `None` where one has none, or cannot stand there.
    fn with(&self, value: &Expression, holds: &ColumnValues, targets: &Targets) -> Option<String> {
        let (mut read, mut done) = (String::with_capacity(value.text.len()), 0);
        for column in value.columns.iter().filter(|column| self.is_own(column)) {
            let Some(target) = targets.get(&column.name) else { continue };
            let held = holds[&column.name].as_ref().filter(|_| !column.is_fixed)?;
            read.push_str(&value.text[done..column.at.start]);
            match &target.kind {
                _ if column.asked == ColumnUse::Null => read.push_str(held),
                Kind::Number(cast) => read.push_str(&format!("CAST({held} AS {cast})")),
                _ if held == "NULL" => read.push_str(held),
                Kind::Text if !self.divides(held) => read.push_str(&format!("CONCAT({held})")),
                Kind::Text | Kind::Other => return None,
            }
            done = column.at.end;
        }
        read.push_str(&value.text[done..]);
        Some(read)
    }

    /// Whether the column is only given a value where it has none.
    pub(crate) fn only_fills(&self, column: &str) -> bool {
        self.condition.as_ref().is_some_and(|condition| condition.nulls.iter().any(|null| null == column))
    }

    /// Whether all that it sets are literals.
    pub(crate) fn is_fixed(&self) -> bool {
        self.sets.iter().all(|(_, value)| value.is_fixed)
    }

    /// Whether there is a quotient: it has more digits in a column than in an expression.
    fn divides(&self, text: &str) -> bool {
        tokens(text, self.dialect).iter().any(|token| token.is_punct(b'/'))
    }

    /// Whether it looks at what a column holds, and not only whether it is NULL.
    fn looks_into(&self, column: &str) -> bool {
        let mut read = self.values().flat_map(|value| &value.columns);
        read.any(|read| read.name == column && read.asked == ColumnUse::Value && self.is_own(read))
    }
}

impl Expression {
    fn read(text: &str) -> Option<Self> {
        let mut parser = parser(text)?;
        // The word stands for another value later.
        let read = parser.parse_expr().ok().filter(|_| !text.eq_ignore_ascii_case("DEFAULT"))?;
        let is_fixed = matches!(&read, Expr::Value(value) if value.value != ast::Value::Null);
        let mut value = Self { text: text.to_owned(), is_fixed, ..Self::default() };
        value.demand_null(&read);
        let lines = std::iter::once(0).chain(text.match_indices('\n').map(|(at, _)| at + 1)).collect();
        let mut reader = ColumnVisitor { value: &mut value, depth: 0, lines, is_word: false, asked: ColumnUse::Value };
        if parser.peek_token().token != End::EOF || read.visit(&mut reader).is_break() {
            return None;
        }
        value.columns.sort_by_key(|column| column.at.start);
        Some(value)
    }

    fn demand_null(&mut self, condition: &Expr) {
        match condition {
            Expr::Nested(inner) => self.demand_null(inner),
            Expr::BinaryOp { left, op: BinaryOperator::And, right } => {
                self.demand_null(left);
                self.demand_null(right);
            }
            Expr::IsNull(column) => match &**column {
                Expr::Identifier(name) => self.nulls.push(name.value.to_lowercase()),
                Expr::CompoundIdentifier(names) => {
                    self.nulls.extend(names.last().map(|name| name.value.to_lowercase()))
                }
                _ => {}
            },
            _ => {}
        }
    }
}

/// The name of the only table of an UPDATE, as its columns may be written: `t`, `d.t`, `t x`, `t AS x`.
fn only_name(sql: &str, named: &[Token], dialect: Dialect) -> Option<String> {
    let rest = match named {
        [_, dot, _, rest @ ..] if dot.is_punct(b'.') => rest,
        [_, rest @ ..] => rest,
        [] => return None,
    };
    let last = match rest {
        [] => named.last()?,
        [alias] => alias,
        [word, alias] if word.is_word(sql, "AS") => alias,
        _ => return None,
    };
    // IGNORE turns values that do not fit into others.
    let is_option = named.first()?.is_any(sql, &["IGNORE", "LOW_PRIORITY"]);
    (last.is_name() && !is_option).then(|| last.unquoted(sql, dialect).into_owned())
}

/// Functions that need no brackets.
const WITHOUT_BRACKETS: &[&str] = &[
    "current_date",
    "current_role",
    "current_time",
    "current_timestamp",
    "current_user",
    "localtime",
    "localtimestamp",
    "utc_date",
    "utc_time",
    "utc_timestamp",
];

struct ColumnVisitor<'v> {
    value: &'v mut Expression,
    depth: usize,
    /// Where each line begins.
    lines: Vec<usize>,
    /// The next name is a word of a function: `MONTH`.
    is_word: bool,
    /// What the next name is asked for.
    asked: ColumnUse,
}

impl ColumnVisitor<'_> {
    fn column(&mut self, names: &[Ident]) -> Option<()> {
        let ((first, last), of) = (names.first().zip(names.last())?, names.iter().rev().nth(1));
        let place = |at: Location| {
            let line = *self.lines.get(usize::try_from(at.line).ok()?.checked_sub(1)?)?;
            let rest = self.value.text.get(line..)?;
            let characters = usize::try_from(at.column).ok()?.checked_sub(1)?;
            Some(line + rest.char_indices().nth(characters).map_or(rest.len(), |(at, _)| at))
        };
        let at = place(first.span.start)?..place(last.span.end)?;
        let (of, name) = (of.map(|of| of.value.to_lowercase()), last.value.to_lowercase());
        self.value.is_volatile |= of.is_none() && WITHOUT_BRACKETS.contains(&name.as_str());
        let is_fixed = self.depth > 0 || std::mem::take(&mut self.is_word);
        self.value.columns.push(ColumnRef { at, of, name, is_fixed, asked: std::mem::take(&mut self.asked) });
        Some(())
    }
}

impl Visitor for ColumnVisitor<'_> {
    type Break = ();

    fn pre_visit_query(&mut self, _: &Query) -> ControlFlow<()> {
        self.depth += 1;
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, _: &Query) -> ControlFlow<()> {
        self.depth -= 1;
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &Expr) -> ControlFlow<()> {
        let read = |found: Option<()>| found.map_or(ControlFlow::Break(()), ControlFlow::Continue);
        match expr {
            Expr::Identifier(name) => read(self.column(std::slice::from_ref(name)))?,
            Expr::CompoundIdentifier(names) => read(self.column(names))?,
            Expr::IsNull(_) | Expr::IsNotNull(_) => self.asked = ColumnUse::Null,
            Expr::Function(function) => {
                const WITH_WORD: &[&str] = &["default", "get_format", "timestampadd", "timestampdiff", "values"];
                let name = function.name.to_string().to_lowercase();
                self.is_word = WITH_WORD.contains(&name.as_str());
                self.asked = match name.as_str() {
                    "coalesce" | "ifnull" | "nvl" => ColumnUse::ValueIfAny,
                    "isnull" => ColumnUse::Null,
                    _ => ColumnUse::Value,
                };
                // A function that is no built-in one may give another value each time.
                let reads_a_time = name == "unix_timestamp" && function.args.to_string() != "()";
                self.value.is_volatile |= is_volatile(&name) && !reads_a_time
                    || !(self.is_word || gives_one_value(&name) || AGGREGATES.contains(&name.as_str()));
            }
            // What was asked was for the expression that comes right after.
            _ => self.asked = ColumnUse::Value,
        }
        ControlFlow::Continue(())
    }
}

/// The columns that are recomputed, by their names in lower case.
pub type Targets = BTreeMap<String, Target>;

/// What columns hold, as expressions over the row. `None`: unknown.
type ColumnValues = BTreeMap<String, Option<String>>;

fn begin(targets: &Targets) -> ColumnValues {
    targets.iter().map(|(column, target)| (column.clone(), target.begun.clone())).collect()
}

/// One UPDATE that gives these columns, and no others, what the steps gave them: on the rows that are not so yet, or on those in which the
/// column `gap` is NULL. A value that is another one each time, such as `NOW()`, is given to rows that still hold what they began
/// with. `None` where that cannot be written.
pub fn again(steps: &[&Step], targets: &Targets, gap: Option<&str>) -> Option<String> {
    let first = steps.first()?;
    let condition_moves = |step: &&Step| step.condition.as_ref().is_some_and(|condition| condition.is_volatile);
    if steps.iter().any(condition_moves) {
        return None;
    }
    if first.joins {
        return if steps.len() == 1 { joined(first, targets, gap) } else { None };
    }
    let mut holds = begin(targets);
    // What each column that was set gets.
    let mut gets: BTreeMap<&String, String> = BTreeMap::new();
    let mut first_of_all: BTreeSet<&String> = BTreeSet::new();
    // Whether a row in which it is NULL may have held something once, which the steps have taken away.
    let is_fixed = |step: &&Step| step.sets.iter().all(|(set, value)| Some(set.as_str()) != gap || value.is_fixed);
    let mut was_emptied = gap.is_some() && !steps.iter().all(is_fixed);
    for step in steps {
        if step.joins || !step.called.eq_ignore_ascii_case(&first.called) {
            return None;
        }
        if gap.is_some_and(|gap| was_emptied && step.looks_into(gap)) {
            return None;
        }
        was_emptied &= step.condition.is_some() || !step.sets().any(|set| Some(set.as_str()) == gap);
        // All columns of an UPDATE meet the same condition, whatever it sets before them.
        let before = holds.clone();
        for (column, value) in &step.sets {
            let Some(target) = targets.get(column) else { continue };
            // What is another value each time is made only once.
            if first_of_all.contains(column) {
                return None;
            }
            let name = quote_name(column);
            let mut new = step.with(value, &holds, targets)?;
            if value.is_volatile {
                first_of_all.insert(column);
                let begun = target.begun.as_ref().filter(|_| !gets.contains_key(column))?;
                new = format!("IF({name} <=> {begun}, {new}, {name})");
            }
            let mut held = Some(format!("({new})"));
            if let Some(condition) = &step.condition {
                // A row that meets no condition keeps what it has where its initial value is unknown.
                let kept = gets.get(column).or(target.begun.as_ref()).unwrap_or(&name).clone();
                if target.kind == Kind::Text && kept != "NULL" {
                    // Beside a text the server cuts the digits of a quotient, and beside a number it adds some.
                    if step.divides(&new) || step.divides(&kept) {
                        return None;
                    }
                    new = format!("CONCAT({new})");
                }
                new = format!("IF({}, {new}, {kept})", step.with(condition, &before, targets)?);
                held = before[column].as_ref().map(|_| format!("({new})"));
            }
            if value.is_volatile {
                // Another call would give another value. It is set first, and stands in the row then.
                held = Some(name);
            }
            // A longer one costs more than it saves.
            if new.len() > 10_000 {
                return None;
            }
            holds.insert(column.clone(), held);
            gets.insert(column, format!("({new})"));
        }
    }
    let mut all = Vec::new();
    let mut same = Vec::new();
    let (first_ones, others): (Vec<_>, Vec<_>) =
        gets.into_iter().partition(|(column, _)| first_of_all.contains(column));
    for (column, value) in first_ones.into_iter().chain(others) {
        let (name, target) = (quote_name(column), &targets[column]);
        // A row that has nothing to give keeps what it has.
        let value = if target.is_full { format!("COALESCE({value}, {name})") } else { value };
        same.push(match &target.kind {
            Kind::Number(cast) => format!("{name} <=> CAST({value} AS {cast})"),
            Kind::Text | Kind::Other => format!("CAST({name} AS BINARY) <=> CAST({value} AS BINARY)"),
        });
        all.push(format!("{name} = {value}"));
    }
    let rows = match gap {
        Some(gap) => format!("{} IS NULL", quote_name(gap)),
        None => format!("NOT ({})", same.join(" AND ")),
    };
    let kept: BTreeSet<&String> =
        steps.iter().flat_map(|step| &step.kept).filter(|kept| !targets.contains_key(*kept)).collect();
    let written = !all.is_empty();
    all.extend(kept.into_iter().map(|kept| format!("{0} = {0}", quote_name(kept))));
    written.then(|| format!("UPDATE {} SET {} WHERE {rows}", first.tables, all.join(", ")))
}

/// An UPDATE with other tables: its condition chooses among their rows, so it stays where it is. It meets all rows again, because one that asks
/// for those that differ would take another row of theirs where several match.
fn joined(step: &Step, targets: &Targets, gap: Option<&str>) -> Option<String> {
    let name = |column: &str| format!("{}.{}", quote_name(&step.called), quote_name(column));
    let is_set = |column: &ColumnRef| step.sets().any(|set| *set == column.name) && step.is_own(column);
    let begun = begin(targets);
    let mut all = Vec::new();
    for (column, value) in step.sets.iter().filter(|(column, _)| targets.contains_key(column)) {
        if value.is_volatile || value.columns.iter().any(is_set) {
            return None;
        }
        let (name, value) = (name(column), &value.text);
        all.push(match targets[column].is_full {
            true => format!("{name} = COALESCE({value}, {name})"),
            false => format!("{name} = {value}"),
        });
    }
    let written = !all.is_empty();
    all.extend(step.kept.iter().map(|kept| format!("{0} = {0}", name(kept))));
    let asked = step.condition.as_ref().map(|condition| step.with(condition, &begun, targets));
    let mut rows = if let Some(asked) = asked { vec![format!("({})", asked?)] } else { Vec::new() };
    rows.extend(gap.map(|gap| format!("{} IS NULL", name(gap))));
    let rows = if rows.is_empty() { String::new() } else { format!(" WHERE {}", rows.join(" AND ")) };
    written.then(|| format!("UPDATE {} SET {}{rows}", step.tables, all.join(", ")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::queries::change;
    use crate::sql::ServerVersion;

    fn made(targets: &[(&str, &str)], gap: Option<&str>, sql: &[&str]) -> Option<String> {
        let dialect = Dialect::new(ServerVersion::new(10, 11, 19));
        let others = BTreeSet::from(["of".to_owned(), "town".to_owned()]);
        let moving = BTreeSet::from(["changed".to_owned()]);
        let step = |sql: &&str| Step::read(&change(sql, dialect)?, sql, dialect, others.clone(), &moving);
        let steps = sql.iter().map(step).collect::<Option<Vec<Step>>>()?;
        let target = |begun: &str| Target {
            begun: (begun.len() > 1 || begun == "0").then(|| begun.to_owned()),
            kind: match begun {
                "b" => Kind::Other,
                _ if begun.parse::<i32>().is_ok() => Kind::Number("SIGNED".to_owned()),
                _ => Kind::Text,
            },
            is_full: begun.parse::<i32>().is_ok(),
        };
        let targets = targets.iter().map(|(column, begun)| ((*column).to_owned(), target(begun))).collect();
        let again = again(&steps.iter().collect::<Vec<_>>(), &targets, gap);
        assert!(
            again.as_ref().is_none_or(|again| change(again, dialect).is_some_and(|change| change.divisible.is_ok())),
            "{again:?}"
        );
        again
    }

    #[test]
    fn several_updates_are_one() {
        for (targets, sql, expected) in [
            (&[("a", "NULL")][..], &["UPDATE t SET a = b"][..], "`a` = (b)"),
            (&[("a", "?")], &["UPDATE t SET a = b"], "`a` = (b)"),
            (&[("a", "NULL")], &["UPDATE t SET a = b WHERE a IS NULL"], "`a` = (IF(NULL IS NULL, b, NULL))"),
            (
                &[("a", "NULL")],
                &["UPDATE t SET a = LOWER(b)", "UPDATE t SET a = CONCAT(a, t.a, 'a')"],
                "`a` = (CONCAT(CONCAT((LOWER(b))), CONCAT((LOWER(b))), 'a'))",
            ),
            // The second column meets the condition as it was before the first one was set.
            (
                &[("a", "0"), ("b", "NULL")],
                &["UPDATE t SET a = 1, b = c WHERE a = 0"],
                "`a` = COALESCE((IF(CAST(0 AS SIGNED) = 0, 1, 0)), `a`), `b` = (IF(CAST(0 AS SIGNED) = 0, c, NULL))",
            ),
            (&[("at", "NULL")], &["UPDATE t SET at = NOW()"], "`at` = (IF(`at` <=> NULL, NOW(), `at`))"),
            (&[("at", "NULL")], &["UPDATE t SET at = made_here(b)"], "`at` = (IF(`at` <=> NULL, made_here(b), `at`))"),
            (&[("at", "NULL")], &["UPDATE t SET at = UTC_DATE"], "`at` = (IF(`at` <=> NULL, UTC_DATE, `at`))"),
            // A word that is no column here.
            (&[("date", "NULL")], &["UPDATE t SET date = CAST(b AS date)"], "`date` = (CAST(b AS date))"),
            // `town` is one of the table in the subquery.
            (
                &[("town", "NULL")],
                &["UPDATE t SET town = (SELECT town FROM u WHERE of = t.id)"],
                "`town` = ((SELECT town FROM u WHERE of = t.id))",
            ),
            (&[("a", "NULL")], &["UPDATE t SET a = b, changed = changed"], "`a` = (b), `changed` = `changed`"),
            // All rows have another one since.
            (&[("a", "NULL")], &["UPDATE t SET a = changed"], "`a` = (IF(`a` <=> NULL, changed, `a`))"),
            (
                &[("a", "NULL"), ("b", "NULL")],
                &["UPDATE t SET b = UUID()", "UPDATE t SET a = CONCAT(c, b)"],
                "`b` = (IF(`b` <=> NULL, UUID(), `b`)), `a` = (CONCAT(c, CONCAT(`b`)))",
            ),
            (&[("a", "NULL")], &["UPDATE t SET a = UNIX_TIMESTAMP(b)"], "`a` = (UNIX_TIMESTAMP(b))"),
            (&[("a", "'x'")], &["UPDATE t SET a = 'N/A' WHERE b = 1"], "`a` = (IF(b = 1, CONCAT('N/A'), 'x'))"),
            // A column of this name, and no function.
            (&[("a", "NULL")], &["UPDATE t SET a = user"], "`a` = (user)"),
            // The rows' initial values are unknown, and no step asks.
            (&[("a", "?")], &["UPDATE t SET a = b WHERE c = 1"], "`a` = (IF(c = 1, CONCAT(b), `a`))"),
            (
                &[("a", "b")],
                &["UPDATE t SET a = b", "UPDATE t SET a = 1 WHERE a IS NULL"],
                "`a` = (IF((b) IS NULL, 1, (b)))",
            ),
        ] {
            let found = made(targets, None, sql).unwrap_or_else(|| panic!("{sql:?}"));
            let (set, rows) = found.split_once(" WHERE NOT (").unwrap();
            assert_eq!(set, format!("UPDATE t SET {expected}"), "{sql:?}");
            assert!(rows.contains("<=>"), "{found}");
        }
    }

    #[test]
    fn what_cannot_be_written_is_not() {
        for (targets, sql) in [
            // The rows' initial values are unknown.
            (&[("a", "?")][..], &["UPDATE t SET a = b WHERE a = 1"][..]),
            (&[("a", "?")], &["UPDATE t SET a = COALESCE(a, b)"]),
            (&[("a", "b")], &["UPDATE t SET a = b", "UPDATE t SET a = 1 WHERE a = 2"]),
            (&[("a", "NULL")], &["UPDATE t SET a = b WHERE changed < 5"]),
            (&[("a", "'x'")], &["UPDATE t SET a = b / 3 WHERE c = 1"]),
            (&[("a", "NULL")], &["UPDATE t SET a = DEFAULT"]),
            (&[("a", "NULL")], &["UPDATE t SET a = b", "UPDATE t x SET x.a = x.c"]),
            (&[("a", "NULL")], &["UPDATE t SET a = b", "UPDATE t JOIN u ON u.of = t.id SET t.a = u.town"]),
            (&[("a", "NULL")], &["UPDATE t JOIN u ON u.of = t.id SET t.a = CONCAT(t.a, u.town)"]),
            (&[("a", "NULL")], &["UPDATE IGNORE t SET a = b"]),
            (&[("a", "NULL")], &["UPDATE t USE INDEX (k) SET t.a = t.b"]),
            // In the subquery the names of another expression would mean something else.
            (&[("a", "NULL"), ("b", "NULL")], &["UPDATE t SET b = (SELECT town FROM u WHERE of = t.a)"]),
            (&[("month", "NULL")], &["UPDATE t SET month = TIMESTAMPDIFF(MONTH, b, c)"]),
            (&[("a", "'x'")], &["UPDATE t SET a = CONCAT(DEFAULT(a), b)"]),
        ] {
            assert_eq!(made(targets, None, sql), None, "{sql:?}");
        }
        let oracle = Dialect::new(ServerVersion::new(10, 11, 19)).with_sql_mode("ANSI_QUOTES");
        let sql = "UPDATE t SET \"a\" = \"b\"";
        assert_eq!(Step::read(&change(sql, oracle).unwrap(), sql, oracle, BTreeSet::new(), &BTreeSet::new()), None);
    }

    #[test]
    fn gaps_and_joins() {
        let sql = &["UPDATE t SET a = 'x', n = 0 WHERE n = 1", "UPDATE t SET a = 'y' WHERE a IS NULL"];
        assert_eq!(
            made(&[("a", "NULL")], Some("a"), sql).unwrap(),
            "UPDATE t SET `a` = (IF((IF(n = 1, 'x', NULL)) IS NULL, CONCAT('y'), (IF(n = 1, 'x', NULL)))) WHERE `a` IS NULL"
        );
        let sql = &["UPDATE t SET a = 'US' WHERE a IS NULL OR a = ''"];
        assert!(made(&[("a", "NULL")], Some("a"), sql).is_some());
        let sql = &["UPDATE t JOIN u ON u.of = t.id SET t.town = u.town"];
        assert_eq!(
            made(&[("town", "NULL")], None, sql).unwrap(),
            "UPDATE t JOIN u ON u.of = t.id SET `t`.`town` = u.town"
        );
        // A row that the second one has emptied would be filled by the first.
        let sql = &["UPDATE t SET a = b WHERE a IS NULL", "UPDATE t SET a = NULL WHERE a = ''"];
        assert_eq!(made(&[("a", "NULL")], Some("a"), sql), None);
        let sql = &["UPDATE t X, u SET X.a = u.town WHERE u.of = X.id AND X.a IS NULL"];
        assert_eq!(
            made(&[("a", "NULL")], None, sql).unwrap(),
            "UPDATE t X, u SET `X`.`a` = u.town WHERE (u.of = X.id AND NULL IS NULL)"
        );
    }
}
