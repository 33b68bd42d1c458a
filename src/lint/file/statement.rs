//! A statement as rules see it.

use std::cell::OnceCell;
use std::ops::Range;
use std::sync::Arc;

use super::nested_statements::By;
use super::new_tables::Moment;
use crate::ddl::ast::{AlterTable, Body, Clause, Ident, ObjectName, Operation, Statement};
use crate::ddl::model::Table;
use crate::ddl::{Algorithm, Refusal, ServerProfile, parse};
use crate::dml::Head;
use crate::lint::cost::{Before, Cheaper, StatementCost, cheaper, cost, judged, with_only_clause};
use crate::lint::history::known_columns::Earlier;
use crate::lint::history::unique_keys::Unique;
use crate::migration::Direction;
use crate::ordering::Hazard;
use crate::sql::{self, Dialect, Span, Token};

/// Whether the server takes a statement, as far as is known.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Trust {
    /// What it is said to refuse it refuses.
    #[default]
    Certain,
    /// It does if the files run in the order of their names, and no others between them.
    ByOrder,
    /// It would, but a file before has the same mistake, and others come after this one: something repairs it on the way.
    Repaired,
}

/// One statement with what is known where it stands.
#[derive(Debug)]
pub struct Unit<'a> {
    /// Where its text begins in the file.
    pub offset: usize,
    /// Its text, from the first to the last byte that means something to the server.
    pub sql: &'a str,
    pub ast: Statement,
    pub dialect: Dialect,
    pub database: Option<Arc<str>>,
    pub direction: Direction,
    /// The file ended within it.
    pub unfinished: bool,
    /// How it comes to run.
    pub by: By,
    /// Where it is reported when its text does not stand in the file as it is.
    pub(crate) place: Option<Range<usize>>,
    /// The table that it is about, as it is before it, where all of it is known: from `--schema`, or because the file
    /// made it.
    pub before: Option<Arc<Table>>,
    /// The same table after it.
    pub after: Option<Arc<Table>>,
    /// The old state of the columns that it redefines, where the table is not known.
    pub(crate) earlier: Earlier,
    /// The unique keys that files gave its table before it, where the table is not known.
    pub(crate) unique: Vec<Unique>,
    /// Why the server refuses it.
    pub refusals: Vec<Refusal>,
    /// How sure that is.
    pub(crate) trust: Trust,
    /// What the server is like for it, as far as the file's own SET statements say.
    pub profile: Arc<ServerProfile>,
    /// It drops tables that no file before has named.
    pub(crate) never_named: bool,
    /// No statement before it, in files that are reported on, has made or changed its table.
    pub(crate) first: bool,
    /// From a plain client it can hang the cluster.
    pub(crate) hazard: Option<Hazard>,
    /// Its table is unknown, and this one has nearly the same name.
    pub(crate) meant_table: Option<String>,
    /// The file has made the first table that it names.
    pub(crate) of_new_table: bool,
    pub(crate) cost: OnceCell<Option<StatementCost>>,
    pub(crate) tables: OnceCell<Option<(Arc<Table>, Arc<Table>)>>,
    pub(crate) tokens: OnceCell<Vec<Token>>,
    pub(crate) dml: OnceCell<Option<Head>>,
    pub(crate) moment: Moment,
}

impl Unit<'_> {
    /// What is known of its table.
    pub(crate) fn table_knowledge(&self) -> Before<'_> {
        Before { table: self.before.as_ref(), columns: &self.earlier, profile: &self.profile }
    }

    /// Its body, where it is ALTER TABLE.
    pub(crate) fn alter(&self) -> Option<&AlterTable> {
        match &self.ast.body {
            Body::AlterTable(alter) => Some(alter),
            _ => None,
        }
    }

    /// What its clauses do; nothing where it is no ALTER TABLE.
    pub(crate) fn operations(&self) -> impl Iterator<Item = &Operation> {
        self.alter().into_iter().flat_map(AlterTable::operations)
    }

    /// What one clause costs, as if it stood alone.
    pub(crate) fn clause_cost(&self, clause: &Clause) -> Option<StatementCost> {
        cost(&with_only_clause(&self.ast, clause)?, self.sql, self.table_knowledge())
    }

    /// A cheaper way to the same table.
    pub(crate) fn cheaper(&self) -> Option<Cheaper> {
        cheaper(&self.ast, self.sql, self.table_knowledge())
    }

    /// Its table before and after it. One that is not known has the columns of which the files before say what they were, and others
    /// that the statement leaves as they are.
    pub(crate) fn table_before_and_after(&self) -> Option<&(Arc<Table>, Arc<Table>)> {
        let tables = self.tables.get_or_init(|| match &self.before {
            Some(before) => Some((Arc::clone(before), Arc::clone(self.after.as_ref()?))),
            None if self.earlier.is_empty() => None,
            None => judged(&self.ast, self.sql, self.table_knowledge())
                .and_then(|one| one.applied.before.zip(one.applied.after)),
        });
        tables.as_ref()
    }

    /// Another statement in its place, ready to be copied, if that one changes the definition only.
    pub(crate) fn suggestion_if_instant(&self, sql: &str) -> Option<String> {
        let cost = cost(&parse(sql, self.dialect), sql, self.table_knowledge())?;
        (cost.algorithm == Algorithm::Instant && self.is_as_written()).then(|| format!("{sql};"))
    }

    /// A place of the statement as bytes of the file.
    pub fn range(&self, span: Span) -> Range<usize> {
        if let Some(place) = &self.place {
            return place.clone();
        }
        self.offset + span.start as usize..self.offset + span.end as usize
    }

    /// Whether its text stands in the file as it is, so that a part of it can be replaced there.
    pub(crate) fn is_as_written(&self) -> bool {
        self.place.is_none()
    }

    pub fn whole(&self) -> Range<usize> {
        self.place.clone().unwrap_or(self.offset..self.offset + self.sql.len())
    }

    /// From the statement's first word to the end of a place in it.
    pub(crate) fn up_to(&self, span: Span) -> Range<usize> {
        self.whole().start..self.range(span).end
    }

    /// From the statement's first word to the name of what it is about: what to point at when no clause is to blame.
    pub fn head(&self) -> Range<usize> {
        if let Some(place) = &self.place {
            return place.clone();
        }
        let named = self.ast.objects.first().map(|name| self.range(name.span()));
        match named {
            Some(name) if name.end > self.offset => self.offset..name.end,
            _ => {
                let second = self.tokens().get(1).map_or(self.sql.len(), |token| token.span.end as usize);
                self.offset..self.offset + second
            }
        }
    }

    /// The tokens that the server sees.
    pub fn tokens(&self) -> &[Token] {
        self.tokens.get_or_init(|| sql::tokens(self.sql, self.dialect))
    }

    /// The text of a place.
    pub fn text(&self, span: Span) -> &str {
        span.of(self.sql)
    }

    /// `db.table`, or what is known of it, in the quotes in which messages name things.
    pub fn quoted(&self, table: &ObjectName) -> String {
        ["`", &table.qualified(None), "`"].concat()
    }

    /// The same of the first table that it names; empty where it names none.
    pub(crate) fn quoted_table(&self) -> String {
        self.ast.objects.first().map(|table| self.quoted(table)).unwrap_or_default()
    }
}

/// A name in the quotes in which messages name things.
pub(crate) fn quoted(name: &Ident) -> String {
    format!("`{}`", name.value)
}
