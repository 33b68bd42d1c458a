//! Reads the values that a backfill decides in a row, so that they can be compared and shown.

use std::collections::BTreeMap;

use super::ranges::Key;
use crate::cluster::{ClusterError, Session};
use crate::ddl::model::{BaseType, Column, ColumnDefault, Table, Visibility, same_name};
use crate::dml::{Chunks, Verb, updated_columns};
use crate::engine::apply::step::row_digest::{row_digest, row_text};
use crate::plan::{Replay, holds_one_of};
use crate::sql::{Dialect, quote_name, tokens};

/// How many characters of a value a message shows.
const SHOWN_LENGTH: usize = 40;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Cell {
    pub(crate) digest: u64,
    /// The column holds its initial value or a default, so overwriting it loses nothing.
    pub(crate) is_default: bool,
    pub(crate) shown: String,
}

/// What belongs to one key of the source: the new columns of its row, or the rows that are its copies.
#[derive(Clone, Debug, Default)]
pub(crate) struct Values {
    pub(crate) shown_key: String,
    /// Sorted, so that copies can be compared one by one.
    pub(crate) rows: Vec<Vec<Cell>>,
}

impl Values {
    /// The values of several spellings of one key.
    pub(crate) fn merged(all: impl Iterator<Item = Self>) -> Self {
        let mut merged =
            all.fold(Self::default(), |one, other| Self { rows: [one.rows, other.rows].concat(), ..other });
        merged.rows.sort();
        merged
    }

    /// Whether the backfill has a value for a column that holds a default.
    pub(crate) fn lacks_any_of(&self, computed: &Self) -> bool {
        let mut cells = self.rows.iter().flatten().zip(computed.rows.iter().flatten());
        cells.any(|(stored, computed)| stored.is_default && stored.digest != computed.digest)
    }
}

pub(crate) struct Cells<'a> {
    replay: &'a Replay,
    target: &'a Chunks,
    key: Vec<Column>,
    columns: Vec<Column>,
}

impl<'a> Cells<'a> {
    /// `table` is the present definition of the `target`.
    pub(crate) fn of(table: &Table, replay: &'a Replay, target: &'a Chunks, dialect: Dialect) -> Self {
        let assigned = replay.updates.iter().filter_map(|update| updated_columns(Verb::Update, &update.sql, dialect));
        let is_key = |column: &Column| target.key.iter().any(|part| same_name(&part.name, &column.name));
        let filled: Vec<String> = match (&replay.copies, replay.columns.as_slice()) {
            (Some(_), _) => Vec::new(),
            (None, []) => assigned.flatten().collect(),
            (None, columns) => columns.iter().map(|column| column.name.clone()).collect(),
        };
        let is_filled = |column: &&Column| match replay.copies {
            Some(_) => true,
            None => !is_key(column) && filled.iter().any(|name| same_name(name, &column.name)),
        };
        let columns = decided_columns(table, replay, target, dialect).into_iter().filter(is_filled).cloned().collect();
        let key = target.key.iter().filter_map(|part| table.column(&part.name)).cloned().collect();
        Self { replay, target, key, columns }
    }

    pub(crate) fn names(&self) -> Vec<&str> {
        self.columns.iter().map(|column| column.name.as_str()).collect()
    }

    /// The server compares, in the column's type. Nothing in a copy counts as a default: its row is there or is not.
    fn is_default_condition(&self, column: &Column) -> String {
        if self.replay.copies.is_some() {
            return "FALSE".to_owned();
        }
        let name = quote_name(&column.name);
        let present = match column.default {
            ColumnDefault::Null => Some("NULL".to_owned()),
            ColumnDefault::Literal(_) | ColumnDefault::Expression { volatile: false, .. } => {
                Some(format!("DEFAULT({name})"))
            }
            _ => None,
        };
        let planned = self.replay.columns.iter().filter(|it| same_name(&it.name, &column.name));
        holds_one_of(column, &name, &Vec::from_iter(planned.flat_map(|it| it.defaults.clone()).chain(present)))
    }

    /// The condition that somebody has stored a value in a new column. `None` if no initial value is known.
    pub(crate) fn has_value_condition(&self) -> Option<String> {
        let is_known = |column: &&Column| {
            self.replay.columns.iter().any(|it| same_name(&it.name, &column.name) && !it.defaults.is_empty())
        };
        let each = Vec::from_iter(
            self.columns.iter().filter(is_known).map(|it| format!("({})", self.is_default_condition(it))),
        );
        (!each.is_empty()).then(|| format!("NOT ({})", each.join(" AND ")))
    }

    /// The keys whose rows meet a condition, each with a fingerprint of the key and of its values.
    pub(crate) async fn fingerprints(
        &self,
        session: &mut Session,
        condition: &str,
    ) -> Result<Vec<(Key, u64)>, ClusterError> {
        let Self { target, .. } = self;
        let (literals, digest) = (target.key_literals_sql(), row_digest(self.columns.iter()));
        let key = Vec::from_iter(target.key.iter().map(|column| quote_name(&column.name))).join(", ");
        let sql = format!(
            "SELECT {literals}, CAST(CONV(LEFT(MD5(CONCAT_WS(',', {}, SUM({digest}))), 16), 16, 10) AS UNSIGNED) FROM {} \
             WHERE {condition} GROUP BY {key}",
            row_text(self.key.iter()),
            target.table.quoted()
        );
        let (rows, width) = (session.query(&sql).await?, target.key.len());
        rows.iter()
            .map(|row| Ok(((0..width).map(|at| row.get(at)).collect::<Result<_, _>>()?, row.get(width)?)))
            .collect()
    }

    pub(crate) async fn read(
        &self,
        session: &mut Session,
        keys: &[Key],
    ) -> Result<BTreeMap<Key, Values>, ClusterError> {
        let Self { target, .. } = self;
        let shown_key = self.key.iter().map(|column| format!(", {}", shown_sql(column)));
        let cells = self.columns.iter().map(|column| {
            let digest = row_digest([column].into_iter());
            format!(", {digest}, {}, {}", self.is_default_condition(column), shown_sql(column))
        });
        let (literals, rest) = (target.key_literals_sql(), String::from_iter(shown_key.chain(cells)));
        let sql = format!("SELECT {literals}{rest} FROM {} WHERE {}", target.table.quoted(), target.one_of(None, keys));
        let (width, mut found) = (target.key.len(), BTreeMap::<Key, Values>::new());
        for row in session.query(&sql).await?.iter() {
            let values = found.entry((0..width).map(|at| row.get(at)).collect::<Result<_, _>>()?).or_default();
            let named =
                |(at, column): (usize, &Column)| Ok(format!("{} = {}", column.name, row.get::<String>(width + at)?));
            values.shown_key =
                self.key.iter().enumerate().map(named).collect::<Result<Vec<_>, ClusterError>>()?.join(", ");
            let cell = |(at, column): (usize, &Column)| {
                let at = width + self.key.len() + 3 * at;
                let shown = format!("{} = {}", column.name, row.get::<String>(at + 2)?);
                Ok(Cell { digest: row.get(at)?, is_default: row.get(at + 1)?, shown })
            };
            values.rows.push(self.columns.iter().enumerate().map(cell).collect::<Result<_, ClusterError>>()?);
            values.rows.sort();
        }
        Ok(found)
    }
}

/// The beginning of a column's value, as text that is never NULL.
fn shown_sql(column: &Column) -> String {
    let (name, base) = (quote_name(&column.name), &column.data_type.base);
    let is_bytes = !base.has_charset() && (base.is_sized_string() || base.is_blob() || base.is_geometry());
    let text = match base {
        _ if is_bytes => format!("CONCAT('0x', HEX(LEFT(CAST({name} AS BINARY), {})))", SHOWN_LENGTH / 2),
        BaseType::Bit => format!("CAST({name} + 0 AS CHAR)"),
        _ if base.is_numeric() => format!("CAST({name} AS CHAR)"),
        _ => format!("QUOTE(LEFT(CAST({name} AS CHAR CHARACTER SET utf8mb4), {SHOWN_LENGTH}))"),
    };
    format!("IFNULL({text}, 'NULL')")
}

/// The columns of `table` that are in the key of `chunks`, or that the backfill's text names.
pub(crate) fn named_columns<'t>(
    table: &'t Table,
    replay: &Replay,
    chunks: &Chunks,
    dialect: Dialect,
) -> Vec<&'t Column> {
    let mut names = Vec::from_iter(chunks.key.iter().map(|column| column.name.clone()));
    for sql in replay.updates.iter().map(|update| &update.sql) {
        let all = tokens(sql, dialect).into_iter().filter(|token| token.is_name());
        names.extend(all.map(|token| token.unquoted(sql, dialect).into_owned()));
    }
    // An INSERT may fill all visible columns without naming them.
    let is_target = replay.copies.as_ref().is_some_and(|copies| copies.table == chunks.table);
    let is_implied = |column: &Column| is_target && column.visibility == Visibility::Visible;
    let is_named = |column: &&Column| is_implied(column) || names.iter().any(|name| same_name(name, &column.name));
    table.columns.iter().filter(is_named).collect()
}

/// Those of the [`named_columns`] whose values are not left to the server.
pub(crate) fn decided_columns<'t>(
    table: &'t Table,
    replay: &Replay,
    target: &Chunks,
    dialect: Dialect,
) -> Vec<&'t Column> {
    let is_left_to_server = |column: &Column| {
        let is_changing =
            column.on_update_now || matches!(column.default, ColumnDefault::Now | ColumnDefault::Expression { .. });
        let is_listed = || replay.updates.iter().any(|update| names(&update.sql, dialect, column));
        let is_stamped = match replay.copies {
            Some(_) => is_changing && !is_listed(),
            None => column.on_update_now,
        };
        column.auto_increment || column.generated.is_some() || is_stamped
    };
    named_columns(table, replay, target, dialect).into_iter().filter(|column| !is_left_to_server(column)).collect()
}

/// Whether an INSERT lists the column before its query.
fn names(insert: &str, dialect: Dialect, column: &Column) -> bool {
    let mut head = tokens(insert, dialect).into_iter().take_while(|token| !token.is_word(insert, "SELECT"));
    head.any(|token| token.is_name() && same_name(&token.unquoted(insert, dialect), &column.name))
}
