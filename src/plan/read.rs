//! A statement becomes a draft: it is read, and judged on the schema that the ones before it leave.

use std::collections::{BTreeMap, BTreeSet};

use super::dependents::columns;
use super::facts::TableName;
use super::input::Input;
use super::local::Local;
use super::loss;
use super::meanwhile::RowHistory;
use super::named::{Procedures, databases_dropped, mentions, of_tables, others, read_by, tables_of};
use super::origin::Origins;
use super::rows::{self, Transactions};
use super::temporary::in_one_session;
use super::time_zone::Subject;
use super::trace::{must_show, reaches_others, repeatable};
use super::{
    ColumnChange, DataCheck, Draft, Job, Keeps, LateCheck, Meanwhile, Parent, Part, PartOf, Rows, TableCopy,
    alternatives, data_checks, lift_at, limits, needs, part, table_copy,
};
use crate::ddl::ast::{Assignment, Body, CreateSource, Kind, ObjectName, Operation, Scope, Statement};
use crate::ddl::model::{Applied, Catalog, Lookup};
use crate::ddl::{
    Alike, Judgement, Loss, Moves, OwnValues, Reason, ServerProfile, SplitPart, append_members, judge, own_values,
    preparation, rolling, split, way_back, without_effect,
};
use crate::queries::{Change, Verb, change};
use crate::sql::{self, Dialect, Position, TokenKind};

impl Draft {
    /// What a row change concerns.
    fn take_rows(&mut self, change: &Change, database: Option<&str>) {
        self.tables = rows::tables(&change.named, database);
        self.needs = rows::needs(change, database);
        let changed = rows::tables(&change.changed, database);
        self.names.clone_from(&changed);
        self.object = changed.first().map(ToString::to_string);
        // An INSERT adds as many rows as its query reads, about.
        let adds = matches!(change.verb, Verb::Insert | Verb::Replace) && !change.lists;
        let read: Vec<TableName> = self.tables.iter().filter(|table| !changed.contains(table)).cloned().collect();
        self.weighs = Some(if adds && !read.is_empty() { read } else { changed });
        self.few = change.lists || change.named.len() < 2 && adds || change.named.is_empty();
    }
}

/// A statement as it was written.
#[derive(Clone, Copy)]
struct Written<'s> {
    file: &'s str,
    position: Position,
    text: &'s str,
    dialect: Dialect,
    tree: &'s Statement,
    /// The default database in force.
    database: Option<&'s str>,
}

impl Written<'_> {
    /// The database of its table.
    fn home(&self) -> Option<&str> {
        self.tree.objects.first().and_then(|name| name.database_or(self.database))
    }
}

/// A statement on the tables that the ones before it leave.
struct Judged {
    applied: Applied,
    judgement: Judgement,
    /// Its table is new in this plan.
    fresh: bool,
    /// And no statement has put rows into it.
    empty: bool,
    weighs: Option<Vec<TableName>>,
    meanwhile: Meanwhile,
    data_checks: Vec<DataCheck>,
    late_checks: Vec<LateCheck>,
    destroys: Vec<(Loss, Rows)>,
}

/// What the statements so far leave for those after them.
pub(super) struct Reader<'c> {
    /// Where the statement that is being read comes from.
    part_of: PartOf,
    drafts: Vec<Draft>,
    session: Vec<String>,
    /// Those of them that only set variables of the user's own, and whether their values are computed.
    variables: BTreeMap<String, bool>,
    profile: ServerProfile,
    /// As the servers have it, whatever the session sets.
    global: ServerProfile,
    local: Local,
    transactions: Transactions,
    /// The tables whose rows the statements so far change.
    changed: BTreeSet<TableName>,
    origins: Origins,
    history: RowHistory,
    procedures: Procedures,
    catalog: &'c mut Catalog,
}

impl<'c> Reader<'c> {
    pub(super) fn new(catalog: &'c mut Catalog, profile: &ServerProfile) -> Self {
        Self {
            part_of: PartOf { written: 0, number: 1, of: 1 },
            drafts: Vec::new(),
            session: Vec::new(),
            variables: BTreeMap::new(),
            profile: profile.clone(),
            global: profile.clone(),
            local: Local::default(),
            transactions: Transactions::default(),
            changed: BTreeSet::new(),
            origins: Origins::default(),
            history: RowHistory::new(catalog.clone()),
            procedures: Procedures::default(),
            catalog,
        }
    }

    /// The drafts. Variables that only served to put texts together are not set again before each statement.
    pub(super) fn end(mut self) -> Vec<Draft> {
        rows::units(&mut self.drafts);
        let dialect = self.profile.settings.dialect;
        let names_one = |sql: &str| {
            let mut tokens = sql::Lexer::new(sql, dialect);
            tokens.any(|token| token.kind == TokenKind::Variable && !token.text(sql).starts_with("@@"))
        };
        // Values that were computed before the last schema change. What they read may be gone.
        let mut outdated: BTreeSet<String> = BTreeSet::new();
        let mut computed: Vec<String> = Vec::new();
        for draft in &mut self.drafts {
            let settings = draft.session.iter().filter(|sql| !self.variables.contains_key(*sql));
            let settings_need_them = settings.into_iter().any(|sql| names_one(sql));
            match draft.part {
                _ if settings_need_them => {}
                // Procedures and triggers may read variables that the text does not name.
                Part::Rows => draft.session.retain(|sql| !outdated.contains(sql)),
                _ if names_one(&draft.sql) => {}
                _ => draft.session.retain(|sql| !self.variables.contains_key(sql)),
            }
            match draft.part {
                Part::Session if self.variables.get(&draft.sql) == Some(&true) => {
                    outdated.remove(&draft.sql);
                    computed.push(draft.sql.clone());
                }
                Part::Change => outdated.extend(computed.drain(..)),
                _ => {}
            }
        }
        self.drafts
    }

    /// Reads a statement.
    pub(super) fn statement(&mut self, input: Input<'_>) {
        let Input { file, position, text, dialect, database, known, part_of } = input;
        let tree = crate::ddl::parse(text, dialect);
        let written = Written { file, position, text, dialect, tree: &tree, database };
        self.part_of = part_of;
        let (part, change) = self.part(written, known);
        self.transactions.follow(&tree, text, &part, self.drafts.len() + 1);
        let judged = self.apply(written, &part);
        let mut draft = self.draft(written, part, judged);
        match draft.part {
            Part::Rows => self.follow_rows(&mut draft, change.as_ref()),
            Part::Session => self.follow_settings(&tree, text, dialect),
            _ => {}
        }
        self.drafts.push(draft);
    }

    /// What a statement is to the plan, and the change of rows that it makes.
    fn part(&mut self, written: Written<'_>, known: Option<Part>) -> (Part, Option<Change>) {
        let Written { text, dialect, tree, database, .. } = written;
        let called = self.procedures.follow(tree, text, dialect, database);
        let by_itself = || if called.is_some() { Part::Rows } else { part(tree, text, dialect) };
        match known.unwrap_or_else(by_itself) {
            Part::Rows => match self.transactions.objection(text, dialect) {
                Some(reason) => (Part::Foreign(reason), None),
                None => (Part::Rows, called.or_else(|| change(text, dialect))),
            },
            part => (part, None),
        }
    }

    /// Runs a statement on the tables as they are at this point.
    fn apply(&mut self, written: Written<'_>, part: &Part) -> Judged {
        let Written { text, dialect, tree, database, .. } = written;
        let name = tree.objects.first();
        let existed = name.is_none_or(|name| self.exists(name, database));
        self.origins.touch(&tree.touched(), database, self.catalog);
        let rows = name.map_or(Rows::Unknown, |name| self.origins.of(name, database, self.catalog));
        let read = read_by(tree, text, database, dialect);
        let weighs = self.weighs(tree, database, read.as_deref());
        let found = (*part == Part::Change && !self.changed.is_empty()).then(|| self.catalog.clone());
        let applied = self.catalog.run(tree, text, database, &self.profile);
        let judgement = self.judge(written, &applied);
        // What runs again does so before this statement.
        let meanwhile = match part {
            Part::Change => self.history.schema(tree, &applied, database, found.as_ref(), self.catalog),
            _ => Meanwhile::default(),
        };
        let is_changed = tables_of(tree, database).iter().any(|table| self.changed.contains(table));
        let (data_checks, late_checks) = self.questions(written, &applied, &rows, is_changed);
        let destroys = loss::of_today(&judgement.destroys, &applied, &self.origins, database, self.catalog);
        self.origins.follow(tree, database, existed, read);
        let fresh = rows == Rows::Nowhere;
        let empty = fresh && !is_changed;
        Judged { applied, judgement, fresh, empty, weighs, meanwhile, data_checks, late_checks, destroys }
    }

    /// What the server will do.
    fn judge(&mut self, written: Written<'_>, applied: &Applied) -> Judgement {
        let Written { text, tree, .. } = written;
        let mut judgement = judge(tree, text, applied, &self.profile);
        if let Some(after) = applied.after.as_deref().filter(|_| judgement.certain && judgement.moves == Moves::Rows) {
            self.catalog.rebuilt(after);
        }
        if applied.problems.is_empty() {
            judgement.reasons.extend(without_effect(tree, applied.before.as_deref(), &self.profile));
        }
        judgement
    }

    fn draft(&mut self, written: Written<'_>, part: Part, judged: Judged) -> Draft {
        let Written { file, position, text, dialect, tree, database } = written;
        if tree.operations().iter().any(|operation| matches!(operation, Operation::AddColumn { .. })) {
            for (loss, _) in self.drafts.iter_mut().flat_map(|draft| &mut draft.destroys) {
                loss.look_at(tree, text, database);
            }
        }
        let own = self.own_values(written, &judged);
        let Judged { applied, mut judgement, fresh, empty, weighs, meanwhile, data_checks, late_checks, destroys } =
            judged;
        let moves = (!empty).then_some(judgement.moves);
        let subject = Subject { tree, text, dialect, database, applied: &applied, moves, catalog: self.catalog };
        let zone = subject.in_zone(self.local.time_zone(), &self.global);
        let carried = self.local.carried(tree);
        judgement.execute.insert_str(0, &carried);
        let copy = self.copy(written, &applied);
        let is_database =
            matches!(&tree.body, Body::Database(def) if def.name.is_some()) || tree.kind == Kind::DropDatabase;
        let is_change = part == Part::Change;
        Draft {
            index: self.drafts.len() + 1,
            file: file.to_owned(),
            line: position.line,
            column: position.column,
            sql: text.to_owned(),
            dialect,
            // It may be the one that the statement makes.
            database: if is_database { None } else { database.map(ToOwned::to_owned) },
            session: self.session.clone(),
            kind: tree.kind,
            object: tree.objects.first().map(|name| name.qualified(database)),
            names: tree
                .touched()
                .iter()
                .filter_map(|name| Some(TableName::new(name.database_or(database)?, &name.name.value)))
                .collect(),
            rows: None,
            tables: tables_of(tree, database),
            weighs,
            drops: databases_dropped(tree),
            operations: tree.clause_summaries(text),
            columns: columns(tree),
            needs: if is_change { needs(tree, text, dialect, database) } else { Vec::new() },
            job: Job::of(tree, &applied, &judgement),
            alternatives: alternatives(
                tree,
                append_members(tree, text, &applied, &judgement, &self.profile),
                copy.as_ref().and_then(|copy| copy.as_ref().ok()),
            ),
            split: parts(tree, text, &applied, &judgement, &self.profile),
            judgement,
            played: None,
            after: applied.after.clone(),
            leaves: Vec::new(),
            rolling: rolling(tree, text, &applied, &self.profile),
            preparation: preparation(tree, text, &applied, dialect),
            way_back: way_back(tree, text, &applied, database),
            data_checks,
            late_checks,
            meanwhile,
            whole: None,
            empty,
            destroys,
            new_column: ColumnChange::of(tree, text, &applied, &self.profile).filter(|_| !self.makes_trigger()),
            copy,
            must_show: must_show(tree, &applied),
            keeps: Keeps::by(&applied),
            problems: if is_change { applied.problems } else { Vec::new() },
            repeatable: repeatable(tree),
            reaches_others: reaches_others(tree),
            fresh,
            few: false,
            dependents: Vec::new(),
            not_kept: None,
            part_of: self.part_of,
            limits: limits(if let Body::Set(settings) = &tree.body { settings } else { &tree.set_statement }),
            lift_at: lift_at(tree),
            carried,
            stays_here: self
                .local
                .against(tree)
                .or(zone.against)
                .or_else(|| in_one_session(tree))
                .or_else(|| own.as_ref().map(|own| own.why.clone())),
            zone_use: zone.uses,
            alike: zone.instead.or(own.and_then(|own| own.instead)).or_else(|| filled_apart(tree, text, dialect)),
            filled: matches!(&tree.body, Body::CreateTable(create) if matches!(create.source, Some(CreateSource::Query(_)))),
            mentions: mentions(tree, text, database, dialect),
            part,
        }
    }

    /// What each node would compute by itself for the rows that are there.
    fn own_values(&self, written: Written<'_>, judged: &Judged) -> Option<OwnValues> {
        // An UPDATE in the place of the same statement has put the values there already.
        let puts = |last: &Draft| last.part == Part::Rows && last.part_of.written == self.part_of.written;
        if judged.empty || self.part_of.of > 1 && self.drafts.last().is_some_and(puts) {
            return None;
        }
        let (before, after) = (judged.applied.before.as_deref()?, judged.applied.after.as_deref()?);
        own_values(written.tree, written.text, before, after, written.dialect, self.local.time_zone())
    }

    /// What a copying tool would be asked for.
    fn copy(&self, written: Written<'_>, applied: &Applied) -> Option<Result<TableCopy, Vec<Reason>>> {
        let Written { text, tree, database, .. } = written;
        let mut copy = table_copy(tree, text, database, &self.session, applied)?;
        if let Ok(copy) = &mut copy {
            // They are asked when the statements before have run: the table is then as the statement meets it.
            let there = Rows::In(TableName::new(&copy.database, &copy.table), applied.before.clone());
            let by_then = data_checks_then(written, applied, &there);
            copy.guards = by_then.into_iter().filter(|check| check.blind.is_none()).map(|check| check.some()).collect();
        }
        Some(copy)
    }

    /// Follows a change of rows, and says how it is run. `change` is `None` where it could not be read.
    fn follow_rows(&mut self, draft: &mut Draft, change: Option<&Change>) {
        self.history.rows(draft, change, self.catalog);
        let database = draft.database.clone();
        let divided =
            change.map(|change| rows::divided(change, &draft.sql, draft.dialect, database.as_deref(), self.catalog));
        draft.whole = divided.as_ref().and_then(|divided| divided.as_ref().err().cloned());
        draft.rows = Some(self.transactions.work(change, divided.and_then(Result::ok)));
        if let Some(change) = change {
            draft.take_rows(change, database.as_deref());
            self.changed.extend(rows::tables(&change.changed, database.as_deref()));
        }
    }

    /// Whether the migration has made a trigger. It might run for each row that is filled.
    fn makes_trigger(&self) -> bool {
        self.drafts.iter().any(|draft| draft.kind == Kind::CreateTrigger)
    }

    /// What a statement asks the rows: those of today, or, where statements before it change them, those that it will meet.
    fn questions(
        &self,
        written: Written<'_>,
        applied: &Applied,
        rows: &Rows,
        is_changed: bool,
    ) -> (Vec<DataCheck>, Vec<LateCheck>) {
        let (tree, home) = (written.tree, written.home());
        // The table cannot be determined.
        if home.is_none() {
            return Default::default();
        }
        let (before, strict) = (&applied.before, self.profile.known_strict() != Some(false));
        let fails = |check: &DataCheck| !check.is_of_a_loss(tree, before.as_deref(), strict);
        if is_changed {
            let there = tree.objects.first().map_or(Rows::Unknown, |name| {
                Rows::In(TableName::new(home.unwrap_or_default(), &name.name.value), before.clone())
            });
            let by_then = data_checks_then(written, applied, &there).into_iter();
            let asked = by_then.filter(|check| check.blind.is_none() && fails(check));
            return (Vec::new(), asked.map(LateCheck::from).collect());
        }
        // A parent without a database is of the child's.
        let parent = |name: &ObjectName| Parent {
            rows: self.origins.of(name, home, self.catalog),
            table: self.catalog.table(name.database_or(home), &name.name.value).table().cloned(),
        };
        let asked = data_checks(tree, written.text, applied, rows, &parent).into_iter().filter(fails);
        (asked.collect(), Vec::new())
    }

    /// Follows a statement that sets up the session for those after it.
    fn follow_settings(&mut self, tree: &Statement, text: &str, dialect: Dialect) {
        let assignments = if let Body::Set(assignments) = &tree.body { assignments.as_slice() } else { &[] };
        for assignment in assignments {
            self.profile.set(&assignment.name, assignment.value.of(text));
        }
        self.local.follow(assignments, text, &self.global);
        self.transactions.set(assignments, text, dialect);
        if assignments.is_empty() {
            self.transactions.read(text, dialect);
        }
        self.session.push(text.to_owned());
        // A query that reads into variables has none.
        if assignments.iter().all(|assignment| assignment.scope == Scope::User) {
            let is_computed = |assignment: &Assignment| assignment.value.of(text).contains(['(', '@']);
            let computed = assignments.is_empty() || assignments.iter().any(is_computed);
            self.variables.insert(text.to_owned(), computed);
        }
    }

    fn exists(&self, name: &ObjectName, database: Option<&str>) -> bool {
        !matches!(self.catalog.table(name.database_or(database), &name.name.value), Lookup::Absent)
    }

    /// The tables of today in which the rows are that a statement works on.
    fn weighs(&self, tree: &Statement, database: Option<&str>, read: Option<&[TableName]>) -> Option<Vec<TableName>> {
        // What partition maintenance reads of another table is all that it reads.
        let other: Vec<&ObjectName> =
            others(tree).filter(|(op, _)| op.reads_the_other()).map(|(_, table)| table).collect();
        let names = if other.is_empty() { tree.objects.iter().collect() } else { other };
        if names.is_empty() || !of_tables(tree.kind) {
            return None;
        }
        if let Some(read) = read {
            return Some(read.to_vec());
        }
        let mut tables = Vec::new();
        for name in names {
            tables.extend(self.origins.of(name, database, self.catalog).tables()?);
        }
        tables.sort();
        tables.dedup();
        Some(tables)
    }
}

/// CREATE TABLE .. SELECT as an empty table and an INSERT, which can run in parts; `None` where the table has columns of its own,
/// and the query gives other ones.
fn filled_apart(tree: &Statement, text: &str, dialect: Dialect) -> Option<Alike> {
    const ENDS: [&str; 5] = ["LIMIT", "FETCH", "FOR", "LOCK", "PROCEDURE"];
    let Body::CreateTable(create) = &tree.body else { return None };
    let Some(CreateSource::Query(query)) = &create.source else { return None };
    let asked = query.of(text);
    let open = sql::tokens(asked, dialect).iter().any(|token| token.is_any(asked, &ENDS));
    if open || !create.columns.is_empty() || create.if_not_exists || asked.starts_with('(') {
        return None;
    }
    let table = create.table.span().of(text);
    let statements = vec![format!("{text} LIMIT 0"), format!("INSERT INTO {table} {asked}")];
    Some(Alike { statements, updates: false })
}

fn parts(
    tree: &Statement,
    text: &str,
    applied: &Applied,
    judgement: &Judgement,
    profile: &ServerProfile,
) -> Vec<(SplitPart, Job)> {
    let parts = split(tree, text, applied, judgement, profile);
    let with_job = |part: SplitPart| {
        let job = Job::of(&part.statement, &part.applied, &part.judgement);
        (part, job)
    };
    parts.into_iter().map(with_job).collect()
}

/// What a statement asks of the rows once the statements before it have run.
fn data_checks_then(written: Written<'_>, applied: &Applied, rows: &Rows) -> Vec<DataCheck> {
    let parent = |name: &ObjectName| Parent {
        rows: Rows::In(TableName::new(name.database_or(written.home()).unwrap_or_default(), &name.name.value), None),
        table: None,
    };
    data_checks(written.tree, written.text, applied, rows, &parent)
}
