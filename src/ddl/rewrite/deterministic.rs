//! Values that each node computes for itself while it runs a statement, so that the nodes' rows differ afterwards and nothing
//! reports it; and the statements that give all nodes the same ones.
//!
//! A statement in total order isolation brings the sender's clock along, in whole seconds, and nothing else: fractions of a
//! second, random numbers, UUIDs, sequences and the current user are each node's own. A new AUTO_INCREMENT column of a table
//! without a primary key numbers the rows in the order in which a node keeps them, and that is each node's own, too. All of this
//! was measured on 10.11.19; `tests/live/alike.rs` holds it.

use crate::ddl::Reason;
use crate::ddl::ast::{AlterTable, BaseType, Body, ColumnDef, ColumnKey, DefaultValue, Expr, Operation, Statement};
use crate::ddl::compat::render::{definition, qualified};
use crate::ddl::model::{Column, ColumnDefault, Key, Table};
use crate::reason_code::ReasonCode;
use crate::sql::{Dialect, Function, Span, TokenKind, quote_name, tokens};

/// A statement that makes the nodes' rows differ.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OwnValues {
    /// What each node computes for itself.
    pub why: Reason,
    /// What does the same on all nodes alike; `None` where nothing is known.
    pub instead: Option<DeterministicRewrite>,
}

/// What gives all nodes the same rows in the place of a statement.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeterministicRewrite {
    /// In order.
    pub statements: Vec<String>,
    /// One of them is an UPDATE, which runs triggers.
    pub updates: bool,
}

/// What `statement` lets each node compute for itself in rows that are there. `text` is what it was parsed from; `before` and
/// `after` are its table. `zone` is the time zone of the session, as it was written, where the servers have another one.
pub(crate) fn own_values(
    statement: &Statement,
    text: &str,
    before: &Table,
    after: &Table,
    dialect: Dialect,
    zone: Option<&str>,
) -> Option<OwnValues> {
    let Body::AlterTable(alter) = &statement.body else { return None };
    let maker = Maker { alter, text, before, after, dialect, zone };
    maker
        .own_deduplication()
        .or_else(|| maker.own_row_numbers())
        .or_else(|| maker.own_defaults())
        .or_else(|| maker.own_null_timestamps())
}

/// Whether an expression reads the clock with digits after the second, as `NOW(6)` does.
pub(crate) fn reads_fraction(expression: &str, dialect: Dialect) -> bool {
    let seen: Vec<&str> = tokens(expression, dialect).iter().map(|token| token.text(expression)).collect();
    seen.windows(3).any(|three| {
        let digits = three[2].parse::<u32>().is_ok_and(|digits| digits > 0);
        Function::Clock.applies_to(three[0]) && three[1] == "(" && digits
    })
}

struct Maker<'a> {
    alter: &'a AlterTable,
    text: &'a str,
    before: &'a Table,
    after: &'a Table,
    dialect: Dialect,
    zone: Option<&'a str>,
}

/// What a new column has in the rows that are there.
enum Fill {
    /// One moment, the same in all rows: whole seconds agree on all nodes.
    Moment(Span),
    /// A value for each row, which one node has to compute.
    Rows(Span),
}

impl Maker<'_> {
    fn added_columns(&self) -> impl Iterator<Item = (Span, &ColumnDef)> {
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

    /// ALTER IGNORE keeps the first of several duplicates, in a table which has no order of its own.
    fn own_deduplication(&self) -> Option<OwnValues> {
        let is_new = |key: &Key| key.kind.is_unique() && self.before.keys.iter().all(|old| old.id != key.id);
        let chooses = self.alter.ignore && self.after.keys.iter().any(is_new);
        let why = "The table has no primary key, so each node would keep another one of the duplicates. Add ORDER BY with \
                   all of its columns, or delete the duplicates first and leave out IGNORE.";
        (chooses && self.before.clustered_key().is_none() && !self.has_order_by())
            .then(|| OwnValues { why: Reason::new(ReasonCode::RowsDiffer, why), instead: None })
    }

    /// A new column that numbers the rows of a table which has no order of its own.
    fn own_row_numbers(&self) -> Option<OwnValues> {
        if self.before.clustered_key().is_some() || self.has_order_by() {
            return None;
        }
        let (clause, column) = self.added_columns().find(|(_, column)| column.auto_increment)?;
        let name = &column.name.value;
        let why = format!(
            "The table has no primary key, so each node would number its rows in `{name}` in an order of its own, and \
             the same number would mean different rows."
        );
        Some(OwnValues {
            why: Reason::new(ReasonCode::RowsDiffer, why),
            instead: self.deterministic_numbering(clause, column),
        })
    }

    fn has_order_by(&self) -> bool {
        self.alter.operations().any(|operation| matches!(operation, Operation::OrderBy(_)))
    }

    /// Rows are numbered as they are sorted, by all of their columns. Servers only sort where no key decides on the order, so the
    /// primary key comes afterwards. Texts may sort alike and differ: a hash of them decides then.
    fn deterministic_numbering(&self, clause: Span, column: &ColumnDef) -> Option<DeterministicRewrite> {
        const ORDER: &str = "galera_schema_order";
        const HASH: &str = "galera_schema_hash";
        let new = self.column(column)?;
        if clause.start == column.span.start || self.before.versioning.is_some() || self.own_defaults().is_some() {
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
        Some(DeterministicRewrite { statements, updates: false })
    }

    /// New columns with a default that differs from node to node.
    fn own_defaults(&self) -> Option<OwnValues> {
        let fills: Vec<(&ColumnDef, Fill)> =
            self.added_columns().filter_map(|(_, column)| Some((column, self.fill(column)?))).collect();
        let (first, _) = fills.first()?;
        let why = format!(
            "Each node would compute `{}` for the rows that are there by itself, and the nodes' rows would differ.",
            first.name.value
        );
        Some(OwnValues { why: Reason::new(ReasonCode::RowsDiffer, why), instead: self.deterministic_backfill(&fills) })
    }

    /// A TIMESTAMP that loses NULL: the server puts the time of the change in its place, whatever the default is.
    fn own_null_timestamps(&self) -> Option<OwnValues> {
        let replaces = |new: &'_ Column| {
            let is_strict = new.data_type.base == BaseType::Timestamp && !new.nullable;
            self.before.column_by_id(new.id).filter(|old| is_strict && old.nullable)
        };
        let columns: Vec<&Column> = self.after.columns.iter().filter_map(replaces).collect();
        let why = format!("Each node would put a time of its own in the place of NULL in `{}`.", columns.first()?.name);
        let mut statements = Vec::new();
        for old in &columns {
            let name = quote_name(&old.name);
            let mut set = vec![format!("{name} = CURRENT_TIMESTAMP({})", old.data_type.decimals.unwrap_or(0))];
            set.extend(keep_on_update_assignments(self.before, &[old]));
            statements.push(format!("UPDATE {} SET {} WHERE {name} IS NULL", self.table(), set.join(", ")));
        }
        statements.push(self.text.to_owned());
        let holds_time = |old: &&Column| matches!(old.data_type.base, BaseType::Timestamp | BaseType::DateTime);
        let is_equal = self.before.versioning.is_none() && columns.iter().all(holds_time);
        let has_fraction =
            |old: &&Column| self.after.column_by_id(old.id).is_some_and(|new| new.data_type.decimals.unwrap_or(0) > 0);
        let code = if columns.iter().any(has_fraction) { ReasonCode::RowsDiffer } else { ReasonCode::RowsDifferInRoll };
        Some(OwnValues {
            why: Reason::new(code, why),
            instead: is_equal.then_some(DeterministicRewrite { statements, updates: true }),
        })
    }

    fn fill(&self, column: &ColumnDef) -> Option<Fill> {
        let new = self.column(column).filter(|new| self.before.column_by_id(new.id).is_none())?;
        match column.default.as_ref()? {
            // The server writes as many digits as the column has, whatever stands here.
            DefaultValue::Now(expr) => {
                let own = new.data_type.decimals.unwrap_or(0) > 0 || self.local_zone(new).is_some();
                own.then_some(Fill::Moment(expr.span))
            }
            DefaultValue::Expression(expr) => {
                let own = !expr.facts.is_volatile_by_clock_only() || self.has_fraction(expr);
                (own && expr.facts.is_volatile()).then_some(Fill::Rows(expr.span))
            }
            DefaultValue::Null | DefaultValue::Literal(_) => None,
        }
    }

    /// The zone in which a column gets the current time, where the other nodes would not know it and a text can name it.
    fn local_zone(&self, column: &Column) -> Option<&str> {
        let is_literal = |zone: &&str| matches!(tokens(zone, self.dialect)[..], [one] if one.kind == TokenKind::String);
        self.zone.filter(is_literal).filter(|_| column.data_type.base != BaseType::Timestamp)
    }

    fn has_fraction(&self, expr: &Expr) -> bool {
        reads_fraction(expr.span.of(self.text), self.dialect)
    }

    fn deterministic_backfill(&self, fills: &[(&ColumnDef, Fill)]) -> Option<DeterministicRewrite> {
        let table = self.table();
        let (mut places, mut defaults, mut values, mut strict) = (Vec::new(), Vec::new(), Vec::new(), Vec::new());
        let mut filled = Vec::new();
        for (column, fill) in fills {
            let new = self.column(column)?;
            match fill {
                Fill::Moment(default) => {
                    let now = self.local_zone(new).map_or_else(
                        || "(NOW() + INTERVAL 0 SECOND)".to_owned(),
                        |zone| format!("(CONVERT_TZ(UTC_TIMESTAMP(), '+00:00', {zone}))"),
                    );
                    places.push((*default, now));
                    defaults.push(format!("MODIFY COLUMN {}", definition(self.after, new)));
                }
                Fill::Rows(default) => {
                    if self.is_needed_at_once(new) {
                        return None;
                    }
                    filled.push(new);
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
            set.extend(keep_on_update_assignments(self.after, &filled));
            statements.push(format!("UPDATE {table} SET {} WHERE {first} IS NULL", set.join(", ")));
        }
        if !strict.is_empty() {
            statements.push(alter(&strict));
        }
        Some(DeterministicRewrite { statements, updates: !values.is_empty() })
    }

    /// Whether a new column cannot be NULL for a while: it identifies the rows, or another default is computed from it.
    fn is_needed_at_once(&self, new: &Column) -> bool {
        let reads_it = |other: &Column| match &other.default {
            ColumnDefault::Expression { columns, .. } => {
                columns.iter().any(|name| name.eq_ignore_ascii_case(&new.name))
            }
            _ => false,
        };
        self.after.primary_key().is_some_and(|key| key.has_column(new.id)) || self.after.columns.iter().any(reads_it)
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

/// Assignments that keep the columns which an UPDATE of `set` would give the time. ALTER TABLE does not touch them, and neither
/// may what runs in its place.
fn keep_on_update_assignments(table: &Table, set: &[&Column]) -> Vec<String> {
    let touched =
        table.columns.iter().filter(|column| column.on_update_now && set.iter().all(|one| one.id != column.id));
    touched.map(|column| format!("{0} = {0}", quote_name(&column.name))).collect()
}
