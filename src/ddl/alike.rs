//! Values that each node computes for itself while it runs a statement, so that the nodes' rows differ afterwards and nothing
//! reports it; and the statements that give all nodes the same ones.
//!
//! A statement in total order isolation brings the sender's clock along, in whole seconds, and nothing else: fractions of a
//! second, random numbers, UUIDs, sequences and the current user are each node's own. A new AUTO_INCREMENT column of a table
//! without a primary key numbers the rows in the order in which a node keeps them, and that is each node's own, too. All of this
//! was measured on 10.11.19; `tests/live/alike.rs` holds it.

use super::Reason;
use super::ast::{
    AlterTable, BaseType, Body, ColumnDef, ColumnKey, DefaultValue, Expr, Operation, Statement, is_clock,
};
use super::compat::render::{definition, qualified};
use super::model::{Column, ColumnDefault, Table};
use crate::sql::{Dialect, Span, quote_name, tokens};

/// A statement that makes the nodes' rows differ.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OwnValues {
    /// What each node computes for itself.
    pub why: Reason,
    /// What does the same on all nodes alike; `None` where nothing is known.
    pub instead: Option<Alike>,
}

/// What gives all nodes the same rows in the place of a statement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Alike {
    /// In order.
    pub statements: Vec<String>,
    /// One of them is an UPDATE, which runs triggers.
    pub updates: bool,
}

/// The code of the reason why a statement may not run on all nodes at once.
const ROWS_DIFFER: &str = "rows-differ";

/// What `statement` lets each node compute for itself in rows that are there. `text` is what it was parsed from; `before` and
/// `after` are its table.
pub(crate) fn own_values(
    statement: &Statement,
    text: &str,
    before: &Table,
    after: &Table,
    dialect: Dialect,
) -> Option<OwnValues> {
    let Body::AlterTable(alter) = &statement.body else { return None };
    let maker = Maker { alter, text, before, after, dialect };
    maker.numbered().or_else(|| maker.filled()).or_else(|| maker.replaced())
}

/// Whether an expression reads the clock with digits after the second, as `NOW(6)` does.
pub(crate) fn reads_fraction(expression: &str, dialect: Dialect) -> bool {
    let seen: Vec<&str> = tokens(expression, dialect).iter().map(|token| token.text(expression)).collect();
    seen.windows(3).any(|three| {
        let digits = three[2].parse::<u32>().is_ok_and(|digits| digits > 0);
        is_clock(&three[0].to_ascii_lowercase()) && three[1] == "(" && digits
    })
}

struct Maker<'a> {
    alter: &'a AlterTable,
    text: &'a str,
    before: &'a Table,
    after: &'a Table,
    dialect: Dialect,
}

/// What a new column has in the rows that are there.
enum Fill {
    /// One moment, the same in all rows: whole seconds agree on all nodes.
    Moment(Span),
    /// A value for each row, which one node has to compute.
    Rows(Span),
}

impl Maker<'_> {
    fn added(&self) -> impl Iterator<Item = (Span, &ColumnDef)> {
        self.alter.clauses.iter().filter_map(|clause| match &clause.operation {
            Operation::AddColumn { column, .. } => Some((clause.span, &**column)),
            _ => None,
        })
    }

    fn column(&self, column: &ColumnDef) -> Option<&Column> {
        self.after.columns.iter().find(|known| known.name.eq_ignore_ascii_case(&column.name.value))
    }

    fn table(&self) -> String {
        qualified(self.before.database.as_deref(), &self.before.name)
    }

    /// The statement with other texts in some places, which are in order.
    fn edited(&self, places: &[(Span, String)]) -> String {
        let mut text = self.text.to_owned();
        for (span, new) in places.iter().rev() {
            text.replace_range(span.start as usize..span.end as usize, new);
        }
        text
    }

    /// A new column that numbers the rows of a table which has no order of its own.
    fn numbered(&self) -> Option<OwnValues> {
        if self.before.clustered_key().is_some() || self.sorted() {
            return None;
        }
        let (clause, column) = self.added().find(|(_, column)| column.auto_increment)?;
        let name = &column.name.value;
        let why = format!(
            "The table has no primary key, so each node would number its rows in `{name}` in an order of its own, and \
             the same number would mean different rows."
        );
        Some(OwnValues { why: Reason::new(ROWS_DIFFER, why), instead: self.numbered_alike(clause, column) })
    }

    fn sorted(&self) -> bool {
        self.alter.operations().any(|operation| matches!(operation, Operation::OrderBy(_)))
    }

    /// Rows are numbered as they are sorted, by all of their columns. Servers only sort where no key decides on the order, so the
    /// primary key comes afterwards. Texts may sort alike and differ: a hash of them decides then.
    fn numbered_alike(&self, clause: Span, column: &ColumnDef) -> Option<Alike> {
        const ORDER: &str = "galera_schema_order";
        const HASH: &str = "galera_schema_hash";
        let new = self.column(column)?;
        if clause.start == column.span.start || self.before.versioning.is_some() || self.filled().is_some() {
            return None;
        }
        let kept = || self.before.columns.iter().filter(|column| !column.is_virtual());
        let texts = |column: &&Column| {
            let base = &column.data_type.base;
            base.has_charset() || base.is_text_or_blob() || base.is_geometry()
        };
        let hashed: Vec<String> =
            kept().filter(texts).map(|column| format!("IFNULL(HEX({}), '-')", quote_name(&column.name))).collect();
        let mut order: Vec<String> =
            kept().filter(|column| !texts(column)).map(|column| quote_name(&column.name)).collect();
        let table = self.table();
        let mut statements = Vec::new();
        let mut then = format!("DROP KEY `{ORDER}`");
        if !hashed.is_empty() {
            statements.push(format!(
                "ALTER TABLE {table} ADD COLUMN `{HASH}` VARBINARY(32) AS (MD5(CONCAT_WS(',', {}))) VIRTUAL INVISIBLE",
                hashed.join(", ")
            ));
            order.push(quote_name(HASH));
            then.push_str(&format!(", DROP COLUMN `{HASH}`"));
        }
        let name = quote_name(&new.name);
        let place = &self.text[column.span.end as usize..clause.end as usize];
        statements.push(format!(
            "ALTER TABLE {table} ADD COLUMN {}{place}, ADD KEY `{ORDER}` ({name}), ORDER BY {}",
            definition(self.after, new),
            order.join(", ")
        ));
        match column.key {
            Some(ColumnKey::Primary) => then.push_str(&format!(", ADD PRIMARY KEY ({name})")),
            Some(ColumnKey::Unique) => then.push_str(&format!(", ADD UNIQUE KEY {name} ({name})")),
            None => {}
        }
        statements.push(self.edited(&[(clause, then)]));
        Some(Alike { statements, updates: false })
    }

    /// New columns with a default that differs from node to node.
    fn filled(&self) -> Option<OwnValues> {
        let fills: Vec<(&ColumnDef, Fill)> =
            self.added().filter_map(|(_, column)| Some((column, self.fill(column)?))).collect();
        let (first, _) = fills.first()?;
        let why = format!(
            "Each node would compute `{}` for the rows that are there by itself, and the nodes' rows would differ.",
            first.name.value
        );
        Some(OwnValues { why: Reason::new(ROWS_DIFFER, why), instead: self.filled_alike(&fills) })
    }

    /// A TIMESTAMP that loses NULL: the server puts the time of the change in its place.
    fn replaced(&self) -> Option<OwnValues> {
        let replaces = |new: &&Column| {
            let old = self.before.column_by_id(new.id);
            new.data_type.base == BaseType::Timestamp
                && new.default == ColumnDefault::Now
                && !new.nullable
                && old.is_some_and(|old| old.nullable && old.data_type.base == BaseType::Timestamp)
        };
        let new = self.after.columns.iter().find(replaces)?;
        let old = self.before.column_by_id(new.id)?;
        let name = quote_name(&old.name);
        let mut set = vec![format!("{name} = CURRENT_TIMESTAMP({})", new.data_type.decimals.unwrap_or(0))];
        set.extend(self.untouched(old));
        let first = format!("UPDATE {} SET {} WHERE {name} IS NULL", self.table(), set.join(", "));
        let statements = vec![first, self.text.to_owned()];
        let why = format!("Each node would put a time of its own in the place of NULL in `{}`.", old.name);
        Some(OwnValues {
            why: Reason::new(ROWS_DIFFER, why),
            instead: self.before.versioning.is_none().then_some(Alike { statements, updates: true }),
        })
    }

    /// Assignments that keep columns which an UPDATE would set to the time. ALTER TABLE does not touch them, and neither may
    /// what runs in its place.
    fn untouched(&self, but: &Column) -> impl Iterator<Item = String> {
        let touched = self.before.columns.iter().filter(move |column| column.on_update_now && column.id != but.id);
        touched.map(|column| format!("{0} = {0}", quote_name(&column.name)))
    }

    fn fill(&self, column: &ColumnDef) -> Option<Fill> {
        match column.default.as_ref()? {
            // The server writes as many digits as the column has, whatever stands here.
            DefaultValue::Now(expr) => {
                (self.column(column)?.data_type.decimals.unwrap_or(0) > 0).then_some(Fill::Moment(expr.span))
            }
            DefaultValue::Expression(expr) => {
                let own = !expr.facts.is_moment() || self.has_fraction(expr);
                (own && expr.facts.is_volatile()).then_some(Fill::Rows(expr.span))
            }
            DefaultValue::Null | DefaultValue::Literal(_) => None,
        }
    }

    fn has_fraction(&self, expr: &Expr) -> bool {
        reads_fraction(expr.span.of(self.text), self.dialect)
    }

    fn filled_alike(&self, fills: &[(&ColumnDef, Fill)]) -> Option<Alike> {
        let table = self.table();
        let (mut places, mut defaults, mut values, mut strict) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
        for (column, fill) in fills {
            let new = self.column(column)?;
            match fill {
                Fill::Moment(default) => {
                    places.push((*default, "(NOW() + INTERVAL 0 SECOND)".to_owned()));
                    defaults.push(format!("MODIFY COLUMN {}", definition(self.after, new)));
                }
                Fill::Rows(default) => {
                    places.extend(self.without_not_null(column, *default));
                    let mut open = new.clone();
                    open.nullable = true;
                    defaults.push(format!("MODIFY COLUMN {}", definition(self.after, &open)));
                    values.push(quote_name(&new.name));
                    if !new.nullable {
                        strict.push(format!("MODIFY COLUMN {}", definition(self.after, new)));
                    }
                }
            }
        }
        places.sort_by_key(|(span, _)| span.start);
        let alter = |clauses: &[String]| format!("ALTER TABLE {table} {}", clauses.join(", "));
        let mut statements = vec![self.edited(&places), alter(&defaults)];
        if let Some(first) = values.first() {
            // Each version of a row would stay, with the time of the change.
            if self.before.versioning.is_some() {
                return None;
            }
            let mut set: Vec<String> = values.iter().map(|name| format!("{name} = DEFAULT")).collect();
            set.extend(self.untouched(self.column(fills.first()?.0)?));
            statements.push(format!("UPDATE {table} SET {} WHERE {first} IS NULL", set.join(", ")));
        }
        if !strict.is_empty() {
            statements.push(alter(&strict));
        }
        Some(Alike { statements, updates: !values.is_empty() })
    }

    /// The column's definition with DEFAULT NULL, and without NOT NULL.
    fn without_not_null(&self, column: &ColumnDef, default: Span) -> Vec<(Span, String)> {
        let (from, text) = (column.span.start, column.span.of(self.text));
        let mut places = vec![(default, "NULL".to_owned())];
        for two in tokens(text, self.dialect).windows(2) {
            let is = |at: usize, word: &str| two[at].is_word(text, word);
            let span = Span { start: from + two[0].span.start, end: from + two[1].span.end };
            if is(0, "NOT") && is(1, "NULL") && (span.end <= default.start || span.start >= default.end) {
                places.push((span, "NULL".to_owned()));
            }
        }
        places
    }
}
