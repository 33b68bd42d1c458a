//! What a query uses: tables, columns, indexes, routines.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::fmt::Debug;
use std::ops::ControlFlow;

use sqlparser::ast::{
    self, Assignment, Expr, FromTable, FunctionArg, FunctionArgExpr, FunctionArguments, Ident, InTarget,
    JoinConstraint, JoinOperator, ObjectName, OnInsert, Query, Select, SelectItem, SelectItemQualifiedWildcardKind,
    SetExpr, Statement, TableFactor, TableIndexDirective, TableObject, TableWithJoins, Visit, Visitor,
};

use super::normalize::{QueryForm, plain_query, words};
use crate::ddl::model::Catalog;
use crate::dml::Verb;
use crate::dml::parser::{self, factors, parse, targets};
use crate::sql::{Dialect, TableName};

/// The columns of tables, all names in lower case.
pub type Known = BTreeMap<TableName, BTreeSet<String>>;

/// Knows the columns of some tables.
pub trait Columns: Debug + Sync {
    /// `None` unless all columns of the table are known. Both names are in lower case.
    fn has_column(&self, table: &TableName, column: &str) -> Option<bool>;
}

impl Columns for Known {
    fn has_column(&self, table: &TableName, column: &str) -> Option<bool> {
        Some(self.get(table)?.contains(column))
    }
}

impl Columns for Catalog {
    fn has_column(&self, table: &TableName, column: &str) -> Option<bool> {
        Some(self.table_in_any_case(table).filter(|it| !it.incomplete)?.column(column).is_some())
    }
}

/// What a text is read with.
#[derive(Clone, Copy, Debug)]
pub struct Reading<'a> {
    pub dialect: Dialect,
    /// The default database.
    pub database: Option<&'a str>,
    /// The tables whose columns are known.
    pub known: &'a dyn Columns,
}

/// Something that can be used, with every name in lower case.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Thing {
    /// A table, view or sequence.
    Table(TableName),
    /// A column of one.
    Column(TableName, String),
    /// An index.
    Key(TableName, String),
    /// How many columns a table has: INSERT without a list of columns relies on it.
    Width(TableName),
    /// A function, procedure or package.
    Routine(TableName),
    /// Whatever a database holds.
    Database(String),
    /// The triggers that a change of rows runs.
    Writes(TableName, Verb),
}

impl Thing {
    pub fn column(table: &TableName, column: &str) -> Self {
        Self::Column(lower(table), column.to_lowercase())
    }

    pub fn key(table: &TableName, key: &str) -> Self {
        Self::Key(lower(table), key.to_lowercase())
    }

    /// The name that every query which uses this thing must contain. For a column it is the table's name, because of `SELECT *`.
    pub(crate) fn needle(&self) -> &str {
        match self {
            Self::Column(table, _) | Self::Key(table, _) => &table.table,
            other => other.word(),
        }
    }

    /// The thing's own name, which every text that names the thing must contain.
    pub fn word(&self) -> &str {
        match self {
            Self::Table(table) | Self::Width(table) | Self::Routine(table) | Self::Writes(table, _) => &table.table,
            Self::Column(_, name) | Self::Key(_, name) | Self::Database(name) => name,
        }
    }
}

/// A table's name as it is compared.
pub fn lower(table: &TableName) -> TableName {
    TableName::new(table.database.to_lowercase(), table.table.to_lowercase())
}

/// How sure it is that something is used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, serde::Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Use {
    /// The name occurs where it may mean the thing.
    May,
    /// The column is read as one of all columns: `SELECT *`.
    All,
    /// The thing is named explicitly.
    Names,
}

/// What a text uses. Every name is in lower case.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Uses {
    /// Tables, views, sequences.
    pub tables: BTreeSet<TableName>,
    /// The tables whose rows the text changes.
    pub written: BTreeSet<(TableName, Verb)>,
    pub columns: BTreeSet<(TableName, String)>,
    /// Columns that are meant if the table has one of that name.
    pub perhaps: BTreeSet<(TableName, String)>,
    /// Tables of which every column is read.
    pub every: BTreeSet<TableName>,
    /// Tables whose number of columns must stay: INSERT without a list, `SELECT *` into variables or beside UNION.
    pub counted: BTreeSet<TableName>,
    /// Indexes, in hints.
    pub keys: BTreeSet<(TableName, String)>,
    /// Functions and procedures.
    pub routines: BTreeSet<TableName>,
    /// The words of each part that could not be read.
    pub unread: Vec<HashSet<String>>,
}

impl Uses {
    /// How the text uses `thing`; `None` if it does not.
    pub fn of(&self, thing: &Thing) -> Option<Use> {
        let word = |name: &str| self.unread.iter().any(|words| words.contains(name));
        let sure = |found: bool| found.then_some(Use::Names);
        let may = |found: bool| found.then_some(Use::May);
        match thing {
            Thing::Table(table) => sure(self.tables.contains(table)).or_else(|| may(word(&table.table))),
            Thing::Column(table, column) => {
                let pair = (table.clone(), column.clone());
                let named = |words: &HashSet<String>| {
                    words.contains(column) && (words.contains(&table.table) || self.tables.contains(table))
                };
                sure(self.columns.contains(&pair))
                    .or_else(|| self.every.contains(table).then_some(Use::All))
                    .or_else(|| may(self.perhaps.contains(&pair) || self.unread.iter().any(named)))
            }
            Thing::Key(table, key) => {
                let named = |words: &HashSet<String>| words.contains(key) && words.contains(&table.table);
                sure(self.keys.contains(&(table.clone(), key.clone()))).or_else(|| may(self.unread.iter().any(named)))
            }
            Thing::Width(table) => sure(self.counted.contains(table)),
            Thing::Routine(name) => sure(self.routines.contains(name)).or_else(|| may(word(&name.table))),
            Thing::Database(name) => {
                let all = self.tables.iter().chain(&self.routines);
                sure(all.map(|table| &table.database).any(|database| database == name)).or_else(|| may(word(name)))
            }
            Thing::Writes(table, verb) => sure(self.written.contains(&(table.clone(), *verb))),
        }
    }

    /// Adds what another text uses.
    pub fn add(&mut self, other: Self) {
        let Self { tables, written, columns, perhaps, every, counted, keys, routines, unread } = other;
        self.tables.extend(tables);
        self.written.extend(written);
        self.columns.extend(columns);
        self.perhaps.extend(perhaps);
        self.every.extend(every);
        self.counted.extend(counted);
        self.keys.extend(keys);
        self.routines.extend(routines);
        self.unread.extend(unread);
    }
}

/// What a query uses, or a change of rows.
pub fn uses(sql: &str, reading: &Reading<'_>) -> Uses {
    find_uses(sql, reading, &ProgramContext::default())
}

/// What stands around a statement of a stored program.
#[derive(Clone, Debug, Default)]
pub(crate) struct ProgramContext {
    /// The table of the trigger, for NEW and OLD.
    pub(crate) row_of: Option<TableName>,
    /// Variables and parameters: they come before columns of the same name.
    pub(crate) locals: HashSet<String>,
}

pub(crate) fn find_uses(sql: &str, reading: &Reading<'_>, around: &ProgramContext) -> Uses {
    let (form, text) = plain_query(sql, reading.dialect);
    let parsed = match form {
        QueryForm::Nothing => return Uses::default(),
        QueryForm::Query | QueryForm::Counted => parse(&text),
        QueryForm::Unread => None,
    };
    let Some(statements) = parsed else { return find_uses_by_words(sql, reading, around) };
    let mut resolver = Resolver::new(reading, around);
    resolver.stars = if form == QueryForm::Counted { Stars::Counted } else { Stars::Read };
    let _ = statements.visit(&mut resolver);
    resolver.uses
}

/// What could not be read is searched by words. NEW and OLD say themselves what they mean.
fn find_uses_by_words(sql: &str, reading: &Reading<'_>, around: &ProgramContext) -> Uses {
    let mut uses = Uses::default();
    let words = words(sql, reading.dialect);
    if let Some(table) = &around.row_of {
        for pair in words.windows(2).filter(|pair| matches!(pair[0].as_str(), "new" | "old")) {
            uses.columns.insert((table.clone(), pair[1].clone()));
        }
    }
    uses.unread.push(words.into_iter().collect());
    uses
}

/// What becomes of `*`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stars {
    /// Whoever asks gets every column.
    Read,
    /// There must be as many as before.
    Counted,
    /// EXISTS looks at none.
    Ignored,
}

/// A table in FROM, by the name that it has there.
#[derive(Clone, Debug)]
struct TableSource {
    alias: String,
    of: SourceKind,
}

#[derive(Clone, Debug)]
enum SourceKind {
    Table(TableName),
    /// A subquery: the columns that it names, and the tables that it passes on with `*`.
    Made(Vec<String>, Vec<TableSource>),
    /// NEW and OLD, which are never left out.
    Row(TableName),
}

/// Where a column was found.
enum Hit {
    /// In this table.
    In(TableName),
    /// In a subquery, which was looked at for itself.
    Made,
    /// In this table, if it has a column of that name.
    Perhaps(TableName),
    None,
}

#[derive(Clone, Debug, Default)]
struct QueryScope {
    sources: Vec<TableSource>,
    /// What the query calls its own results: ORDER BY means them first.
    results: Vec<String>,
    /// Names are not looked up in the enclosing scopes.
    closed: bool,
}

struct Resolver<'a> {
    reading: &'a Reading<'a>,
    around: &'a ProgramContext,
    uses: Uses,
    scopes: Vec<QueryScope>,
    /// What WITH names.
    with: Vec<TableSource>,
    /// The length of `with` and the meaning of `*` outside of each query that is open.
    open: Vec<(usize, Stars)>,
    stars: Stars,
    next: Option<Stars>,
    last: QueryScope,
    /// The query of an INSERT does not see the table that it fills.
    filling: bool,
}

impl<'a> Resolver<'a> {
    fn new(reading: &'a Reading<'a>, around: &'a ProgramContext) -> Self {
        let row = |table: &TableName, alias: &str| TableSource {
            alias: alias.to_owned(),
            of: SourceKind::Row(table.clone()),
        };
        let rows = around.row_of.iter().flat_map(|table| [row(table, "new"), row(table, "old")]);
        Self {
            reading,
            around,
            uses: Uses::default(),
            scopes: vec![QueryScope { sources: rows.collect(), ..QueryScope::default() }],
            with: Vec::new(),
            open: Vec::new(),
            stars: Stars::Read,
            next: None,
            last: QueryScope::default(),
            filling: false,
        }
    }

    fn table(&self, name: &ObjectName) -> TableName {
        let (database, table) = parser::name(name);
        let database = database.as_deref().or(self.reading.database).unwrap_or_default();
        TableName::new(database.to_lowercase(), table.to_lowercase())
    }

    fn sources(&self, tables: &[TableWithJoins]) -> Vec<TableSource> {
        tables.iter().flat_map(|table| self.joined(table)).collect()
    }

    fn joined(&self, table: &TableWithJoins) -> Vec<TableSource> {
        factors(table).flat_map(|factor| self.source(factor)).collect()
    }

    fn source(&self, factor: &TableFactor) -> Vec<TableSource> {
        match factor {
            TableFactor::Table { name, alias, .. } => {
                let table = self.table(name);
                let alias = alias.as_ref().map_or_else(|| table.table.clone(), |alias| folded(&alias.name));
                let with = self.find_cte(name).map(|with| with.of.clone());
                vec![TableSource { alias, of: with.unwrap_or(SourceKind::Table(table)) }]
            }
            TableFactor::Derived { subquery, alias, .. } => {
                let Some(alias) = alias else { return Vec::new() };
                let columns = alias.columns.iter().map(|column| folded(&column.name)).collect();
                vec![TableSource { alias: folded(&alias.name), of: self.subquery_columns(subquery, columns) }]
            }
            TableFactor::NestedJoin { table_with_joins, .. } => self.joined(table_with_joins),
            TableFactor::JsonTable { columns: _, alias: Some(alias), .. } => {
                vec![TableSource { alias: folded(&alias.name), of: SourceKind::Made(Vec::new(), Vec::new()) }]
            }
            _ => Vec::new(),
        }
    }

    fn find_cte(&self, name: &ObjectName) -> Option<&TableSource> {
        let [only] = name.0.as_slice() else { return None };
        let only = folded(only.as_ident()?);
        self.with.iter().rev().find(|with| with.alias == only)
    }

    /// The columns that a subquery has for those who read it.
    fn subquery_columns(&self, query: &Query, named: Vec<String>) -> SourceKind {
        if !named.is_empty() {
            return SourceKind::Made(named, Vec::new());
        }
        let Some(select) = first_select(&query.body) else { return SourceKind::Made(Vec::new(), Vec::new()) };
        let mut through = Vec::new();
        for item in &select.projection {
            match item {
                SelectItem::Wildcard(_) => through.extend(self.sources(&select.from)),
                SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::ObjectName(name), _) => {
                    let of = self.table(name).table;
                    through.extend(self.sources(&select.from).into_iter().filter(|source| source.alias == of));
                }
                _ => {}
            }
        }
        SourceKind::Made(select.projection.iter().filter_map(result_name).collect(), through)
    }

    fn find_column(&self, source: &TableSource, column: &str) -> Hit {
        match &source.of {
            SourceKind::Table(table) | SourceKind::Row(table) => match self.reading.known.has_column(table, column) {
                Some(true) => Hit::In(table.clone()),
                Some(false) => Hit::None,
                None => Hit::Perhaps(table.clone()),
            },
            SourceKind::Made(named, _) if named.iter().any(|name| name == column) => Hit::Made,
            SourceKind::Made(_, through) => {
                let mut found = Hit::None;
                for source in through {
                    match self.find_column(source, column) {
                        Hit::None => {}
                        perhaps @ Hit::Perhaps(_) => found = perhaps,
                        sure => return sure,
                    }
                }
                found
            }
        }
    }

    /// A column as it is written; gives the tables that it is of.
    fn column(&mut self, written: &[Ident]) -> Vec<TableName> {
        let names: Vec<String> = written.iter().map(folded).collect();
        let found = match names.as_slice() {
            [column] => return self.resolve_unqualified_column(column),
            [alias, column] => self.qualified(None, alias, column),
            [.., database, alias, column] => self.qualified(Some(database), alias, column),
            [] => None,
        };
        let Some((table, column)) = found else { return Vec::new() };
        self.uses.columns.insert((table.clone(), column));
        vec![table]
    }

    fn qualified(&self, database: Option<&String>, alias: &str, column: &str) -> Option<(TableName, String)> {
        let is = |source: &&TableSource| {
            source.alias == alias
                && database.is_none_or(|database| match &source.of {
                    SourceKind::Table(table) => table.database == *database || table.database.is_empty(),
                    _ => false,
                })
        };
        let source = self.scopes.iter().rev().flat_map(|scope| &scope.sources).find(is)?;
        match self.find_column(source, column) {
            Hit::In(table) | Hit::Perhaps(table) => Some((table, column.to_owned())),
            Hit::Made | Hit::None => None,
        }
    }

    /// A column without its table: the innermost query whose tables have one of that name is meant.
    fn resolve_unqualified_column(&mut self, column: &str) -> Vec<TableName> {
        if self.around.locals.contains(column) {
            return Vec::new();
        }
        let mut doubts: Vec<TableName> = Vec::new();
        for scope in self.scopes.iter().rev() {
            if scope.results.iter().any(|name| name == column) {
                break;
            }
            let mut sure = Vec::new();
            let mut made = false;
            let named = scope.sources.iter().filter(|source| !matches!(source.of, SourceKind::Row(_)));
            for source in named {
                match self.find_column(source, column) {
                    Hit::In(table) => sure.push(table),
                    Hit::Made => made = true,
                    Hit::Perhaps(table) => doubts.push(table),
                    Hit::None => {}
                }
            }
            if made || !sure.is_empty() {
                // What else might have it would make the name ambiguous, unless it stands further in.
                self.uses.columns.extend(sure.iter().map(|table| (table.clone(), column.to_owned())));
                return sure;
            }
            if scope.closed {
                break;
            }
        }
        if let [only] = doubts.as_slice() {
            self.uses.columns.insert((only.clone(), column.to_owned()));
        } else {
            self.uses.perhaps.extend(doubts.iter().map(|table| (table.clone(), column.to_owned())));
        }
        doubts
    }

    /// USING names a column of both sides.
    fn record_using_columns(&mut self, tables: &[TableWithJoins]) {
        for table in tables {
            for (number, join) in table.joins.iter().enumerate() {
                let Some(JoinConstraint::Using(columns)) = constraint(&join.join_operator) else { continue };
                let before: Vec<TableSource> =
                    factors(table).take(number + 1).flat_map(|factor| self.source(factor)).collect();
                let columns: Vec<String> = columns.iter().map(|name| self.table(name).table).collect();
                for column in columns {
                    let sides = [before.clone(), self.source(&join.relation)];
                    for side in sides {
                        let alone = side.len() == 1;
                        for source in &side {
                            match self.find_column(source, &column) {
                                Hit::In(table) => _ = self.uses.columns.insert((table, column.clone())),
                                Hit::Perhaps(table) if alone => _ = self.uses.columns.insert((table, column.clone())),
                                Hit::Perhaps(table) => _ = self.uses.perhaps.insert((table, column.clone())),
                                Hit::Made | Hit::None => {}
                            }
                        }
                    }
                }
            }
        }
    }

    fn record_all_columns(&mut self, source: &TableSource) {
        match &source.of {
            SourceKind::Table(table) => {
                if self.stars != Stars::Ignored {
                    self.uses.every.insert(table.clone());
                }
                if self.stars == Stars::Counted {
                    self.uses.counted.insert(table.clone());
                }
            }
            SourceKind::Made(_, through) => through.iter().for_each(|source| self.record_all_columns(source)),
            SourceKind::Row(_) => {}
        }
    }

    fn record_assignments(&mut self, assignments: &[Assignment]) {
        for target in assignments.iter().flat_map(targets) {
            let tables = self.column(&idents(target));
            self.uses.written.extend(tables.into_iter().map(|table| (table, Verb::Update)));
        }
    }

    fn insert(&mut self, insert: &ast::Insert) {
        let TableObject::TableName(name) = &insert.table else { return };
        let table = self.table(name);
        let source = TableSource { alias: table.table.clone(), of: SourceKind::Table(table.clone()) };
        self.scopes.push(QueryScope { sources: vec![source], ..QueryScope::default() });
        self.uses.written.insert((table.clone(), Verb::Insert));
        if insert.replace_into {
            self.uses.written.insert((table.clone(), Verb::Delete));
        }
        for column in &insert.columns {
            let column = self.table(column).table;
            self.uses.columns.insert((table.clone(), column));
        }
        if insert.columns.is_empty() && insert.assignments.is_empty() {
            self.uses.every.insert(table.clone());
            self.uses.counted.insert(table);
        }
        let written = self.uses.written.clone();
        self.record_assignments(&insert.assignments);
        self.uses.written = written;
        if let Some(OnInsert::DuplicateKeyUpdate(assignments)) = &insert.on {
            self.record_assignments(assignments);
        }
        self.filling = true;
    }

    fn delete(&mut self, delete: &ast::Delete) {
        let (FromTable::WithFromKeyword(from) | FromTable::WithoutKeyword(from)) = &delete.from;
        let mut sources = self.sources(from);
        let using = delete.using.as_deref().map(|using| self.sources(using));
        let named: Vec<String> = match &using {
            Some(_) => sources.iter().map(|source| source.alias.clone()).collect(),
            None => delete.tables.iter().map(|name| self.table(name).table).collect(),
        };
        if let Some(using) = using {
            sources = using;
        }
        for source in &sources {
            if let SourceKind::Table(table) = &source.of
                && (named.is_empty() || named.contains(&source.alias))
            {
                self.uses.written.insert((table.clone(), Verb::Delete));
            }
        }
        self.record_using_columns(from);
        self.scopes.push(QueryScope { sources, ..QueryScope::default() });
    }

    fn record_function_call(&mut self, function: &ast::Function) {
        let name = self.table(&function.name);
        if matches!(name.table.as_str(), "nextval" | "lastval" | "setval")
            && let FunctionArguments::List(list) = &function.args
            && let Some(FunctionArg::Unnamed(FunctionArgExpr::Expr(of))) = list.args.first()
        {
            let names: Vec<Ident> = match of {
                Expr::Identifier(name) => vec![name.clone()],
                Expr::CompoundIdentifier(names) => names.clone(),
                _ => Vec::new(),
            };
            let sequence = self.table(&ObjectName::from(names));
            self.uses.tables.insert(sequence);
        }
        self.uses.routines.insert(name);
    }
}

impl Visitor for Resolver<'_> {
    type Break = ();

    fn pre_visit_statement(&mut self, statement: &Statement) -> ControlFlow<()> {
        match statement {
            Statement::Insert(insert) => self.insert(insert),
            Statement::Update(update) => {
                let tables = std::slice::from_ref(&update.table);
                let sources = self.sources(tables);
                self.record_using_columns(tables);
                self.scopes.push(QueryScope { sources, ..QueryScope::default() });
                self.record_assignments(&update.assignments);
            }
            Statement::Delete(delete) => self.delete(delete),
            _ => self.scopes.push(QueryScope::default()),
        }
        ControlFlow::Continue(())
    }

    fn post_visit_statement(&mut self, _: &Statement) -> ControlFlow<()> {
        self.scopes.pop();
        ControlFlow::Continue(())
    }

    fn pre_visit_relation(&mut self, name: &ObjectName) -> ControlFlow<()> {
        if self.find_cte(name).is_none() {
            let table = self.table(name);
            self.uses.tables.insert(table);
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, factor: &TableFactor) -> ControlFlow<()> {
        match factor {
            TableFactor::Table { name, index_directives, .. } => {
                let table = self.table(name);
                let hints = index_directives.iter().filter_map(|it| match it {
                    TableIndexDirective::MySql(hint) => Some(hint),
                    _ => None,
                });
                let names = hints.flat_map(|hint| &hint.index_names).map(folded);
                self.uses.keys.extend(names.map(|key| (table.clone(), key)));
            }
            TableFactor::Derived { lateral, .. } => {
                self.scopes.push(QueryScope { closed: !lateral, ..QueryScope::default() });
                // The outer query names the columns that it needs from the subquery.
                self.next = Some(Stars::Read);
            }
            _ => {}
        }
        ControlFlow::Continue(())
    }

    fn post_visit_table_factor(&mut self, factor: &TableFactor) -> ControlFlow<()> {
        if matches!(factor, TableFactor::Derived { .. }) {
            self.scopes.pop();
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_query(&mut self, query: &Query) -> ControlFlow<()> {
        self.open.push((self.with.len(), self.stars));
        let fills = std::mem::take(&mut self.filling) && !matches!(*query.body, SetExpr::Values(_));
        self.scopes.push(QueryScope { closed: fills, ..QueryScope::default() });
        if let Some(stars) = self.next.take() {
            self.stars = stars;
        }
        if fills || matches!(*query.body, SetExpr::SetOperation { .. }) {
            self.stars = Stars::Counted;
        }
        for cte in query.with.iter().flat_map(|with| &with.cte_tables) {
            let columns = cte.alias.columns.iter().map(|column| folded(&column.name)).collect();
            let of = self.subquery_columns(&cte.query, columns);
            self.with.push(TableSource { alias: folded(&cte.alias.name), of });
        }
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, _: &Query) -> ControlFlow<()> {
        self.scopes.pop();
        if let Some((with, stars)) = self.open.pop() {
            self.with.truncate(with);
            self.stars = stars;
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_select(&mut self, select: &Select) -> ControlFlow<()> {
        let sources = self.sources(&select.from);
        self.record_using_columns(&select.from);
        for item in &select.projection {
            match item {
                SelectItem::Wildcard(_) => sources.iter().for_each(|source| self.record_all_columns(source)),
                SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::ObjectName(name), _) => {
                    let of = self.table(name).table;
                    sources
                        .iter()
                        .filter(|source| source.alias == of)
                        .for_each(|source| self.record_all_columns(source));
                }
                _ => {}
            }
        }
        self.scopes.push(QueryScope { sources, ..QueryScope::default() });
        ControlFlow::Continue(())
    }

    fn post_visit_select(&mut self, select: &Select) -> ControlFlow<()> {
        self.last = self.scopes.pop().unwrap_or_default();
        let aliases = select.projection.iter().filter_map(|item| match item {
            SelectItem::ExprWithAlias { alias, .. } => Some(folded(alias)),
            _ => None,
        });
        self.last.results = aliases.collect();
        ControlFlow::Continue(())
    }

    fn pre_visit_order_by(&mut self, _: &ast::OrderBy) -> ControlFlow<()> {
        self.scopes.push(std::mem::take(&mut self.last));
        ControlFlow::Continue(())
    }

    fn post_visit_order_by(&mut self, _: &ast::OrderBy) -> ControlFlow<()> {
        self.scopes.pop();
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &Expr) -> ControlFlow<()> {
        match expr {
            Expr::Identifier(name) => _ = self.column(std::slice::from_ref(name)),
            Expr::CompoundIdentifier(names) => _ = self.column(names),
            Expr::MatchAgainst { columns, .. } => columns.iter().for_each(|column| _ = self.column(&idents(column))),
            Expr::Function(function) => self.record_function_call(function),
            Expr::Exists { .. } => self.next = Some(Stars::Ignored),
            Expr::In { target: InTarget::Subquery(_), .. } | Expr::Subquery(_) => self.next = Some(Stars::Counted),
            _ => {}
        }
        ControlFlow::Continue(())
    }
}

/// The columns that a query gives; `None` when its tables decide on them, or it cannot be read.
pub(crate) fn result_columns(sql: &str, dialect: Dialect) -> Option<BTreeSet<String>> {
    let (_, text) = plain_query(sql, dialect);
    let statements = parse(&text)?;
    let [Statement::Query(query)] = statements.as_slice() else { return None };
    first_select(&query.body)?.projection.iter().map(result_name).collect()
}

/// The name of the column that an item of SELECT gives, where it has one.
fn result_name(item: &SelectItem) -> Option<String> {
    match item {
        SelectItem::ExprWithAlias { alias, .. } => Some(folded(alias)),
        SelectItem::UnnamedExpr(Expr::Identifier(name)) => Some(folded(name)),
        SelectItem::UnnamedExpr(Expr::CompoundIdentifier(names)) => names.last().map(folded),
        _ => None,
    }
}

fn first_select(body: &SetExpr) -> Option<&Select> {
    match body {
        SetExpr::Select(select) => Some(select),
        SetExpr::Query(query) => first_select(&query.body),
        SetExpr::SetOperation { left, .. } => first_select(left),
        _ => None,
    }
}

fn constraint(join: &JoinOperator) -> Option<&JoinConstraint> {
    use JoinOperator as J;
    match join {
        J::Join(how)
        | J::Inner(how)
        | J::Left(how)
        | J::LeftOuter(how)
        | J::Right(how)
        | J::RightOuter(how)
        | J::CrossJoin(how)
        | J::StraightJoin(how) => Some(how),
        _ => None,
    }
}

fn idents(name: &ObjectName) -> Vec<Ident> {
    name.0.iter().filter_map(|part| part.as_ident().cloned()).collect()
}

fn folded(name: &Ident) -> String {
    name.value.to_lowercase()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::ServerVersion;

    fn read(sql: &str, known: &Known) -> Uses {
        let dialect = Dialect::new(ServerVersion::new(10, 11, 19));
        uses(sql, &Reading { dialect, database: Some("app"), known })
    }

    fn known() -> Known {
        let table = |name: &str, columns: &[&str]| {
            (TableName::new("app", name), columns.iter().map(|&column| column.to_owned()).collect())
        };
        [table("t", &["id", "a", "state"]), table("u", &["id", "b"])].into()
    }

    #[test]
    fn columns_are_found_wherever_they_stand() {
        let state = Thing::column(&TableName::new("app", "t"), "state");
        let (names, may, all) = (Some(Use::Names), Some(Use::May), Some(Use::All));
        for (sql, with, without) in [
            ("SELECT state FROM t", names, names),
            ("SELECT STATE FROM T", names, names),
            ("SELECT x.state FROM t x", names, names),
            ("SELECT x.state FROM u AS x, t", None, None),
            ("SELECT app.t.state FROM app.t", names, names),
            ("SELECT state FROM other.t", None, None),
            ("SELECT state FROM t JOIN u USING (id)", names, may),
            ("SELECT 1 FROM t JOIN x USING (state)", names, names),
            ("SELECT * FROM t", all, all),
            ("SELECT t.* FROM t JOIN u ON t.id = u.id", all, all),
            ("SELECT u.* FROM t JOIN u ON t.id = u.id", None, None),
            ("SELECT COUNT(*) FROM t", None, None),
            ("SELECT id FROM u WHERE EXISTS (SELECT * FROM t WHERE t.id = u.id)", None, None),
            ("SELECT id FROM u WHERE id IN (SELECT id FROM t WHERE state = 1)", names, may),
            ("SELECT (SELECT state FROM u) FROM t", names, may),
            ("SELECT x.state FROM (SELECT * FROM t) x", names, names),
            ("SELECT x.state FROM (SELECT a AS state FROM t) x", None, None),
            ("WITH x AS (SELECT state FROM t) SELECT * FROM x", names, names),
            ("WITH t AS (SELECT 1 AS state) SELECT state FROM t", None, None),
            ("SELECT a AS state FROM t ORDER BY state", None, None),
            ("SELECT a FROM t ORDER BY state", names, names),
            ("SELECT a FROM t GROUP BY state HAVING MAX(id) > 1", names, names),
            ("UPDATE t SET state = 1", names, names),
            ("UPDATE t, u SET t.state = u.b WHERE t.id = u.id", names, names),
            ("UPDATE t SET a = 1 WHERE state = ?", names, names),
            ("DELETE x FROM t AS x WHERE x.state = 1", names, names),
            ("INSERT INTO t (id, state) VALUES (?, ?)", names, names),
            ("INSERT INTO t (id) VALUES (?)", None, None),
            ("INSERT INTO t VALUES (?, ?)", all, all),
            ("INSERT INTO t SET state = 1", names, names),
            ("REPLACE INTO t (state) VALUES (1)", names, names),
            ("INSERT INTO t (id) VALUES (1) ON DUPLICATE KEY UPDATE state = VALUES(state)", names, names),
            ("INSERT INTO u (id) SELECT state FROM t", names, names),
            ("SELECT state INTO @x FROM t", names, names),
            ("SELECT `state` , `id` FROM `t` WHERE `id` IN ( ... ) LIMIT ?", names, names),
            ("SELECT `t` . `state` FROM `t` WHERE `t` . `id` >= ? AND `t` . `a` IN (...)", names, names),
            ("INSERT INTO `t` ( `id` , `state` ) VALUES (...) /* , ... */", names, names),
            ("SELECT SQL_NO_CACHE state FROM t LOCK IN SHARE MODE", names, names),
            ("SELECT 'state' FROM t", None, None),
            ("SELECT _utf8mb4'x' 'y', state FROM t", names, names),
            ("SELECT a FROM t WHERE @x := state", names, names),
            ("SELECT a FROM t FOR SYSTEM_TIME AS OF NOW() WHERE state = 1", may, may),
            ("LOAD DATA INFILE 'f' INTO TABLE t (state)", may, may),
            ("TRUNCATE TABLE t", None, None),
            ("COMMIT", None, None),
        ] {
            assert_eq!(read(sql, &known()).of(&state), with, "{sql}\n{:?}", read(sql, &known()));
            assert_eq!(read(sql, &Known::default()).of(&state), without, "without columns: {sql}");
        }
    }

    #[test]
    fn the_number_of_columns_matters_to_some() {
        let width = Thing::Width(TableName::new("app", "t"));
        for (sql, counted) in [
            ("SELECT * FROM t", false),
            ("INSERT INTO t VALUES (1, 2, 3)", true),
            ("INSERT INTO u SELECT * FROM t", true),
            ("SELECT a, b, c FROM u UNION SELECT * FROM t", true),
            ("SELECT * INTO a, b, c FROM t", true),
            ("SELECT id FROM (SELECT * FROM t) x", false),
        ] {
            assert_eq!(read(sql, &known()).of(&width).is_some(), counted, "{sql}");
        }
    }

    #[test]
    fn indexes_routines_and_sequences_are_found() {
        let app = |name: &str| TableName::new("app", name);
        for (sql, thing) in [
            ("SELECT a FROM t FORCE INDEX (`K`) WHERE a = 1", Thing::key(&app("t"), "k")),
            ("SELECT F(a) FROM t", Thing::Routine(app("f"))),
            ("SELECT app.f(a) FROM t", Thing::Routine(app("f"))),
            ("CALL p(1)", Thing::Routine(app("p"))),
            ("CALL p", Thing::Routine(app("p"))),
            ("SELECT NEXTVAL(s)", Thing::Table(app("s"))),
            ("SELECT a FROM x.y", Thing::Database("x".to_owned())),
            ("UPDATE t SET a = 1", Thing::Writes(app("t"), Verb::Update)),
            ("DELETE FROM t", Thing::Writes(app("t"), Verb::Delete)),
        ] {
            assert_eq!(read(sql, &known()).of(&thing), Some(Use::Names), "{sql}\n{:?}", read(sql, &known()));
        }
    }
}
