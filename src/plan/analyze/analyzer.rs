//! A statement becomes an analysis: it is read, and judged on the schema that the ones before it leave.

use std::collections::BTreeSet;

use super::autocommit::{assignments, without_autocommit};
use super::data_loss;
use super::dependents::changed_column_names;
use super::input::Input;
use super::name_gaps::NameGaps;
use super::named_objects::{
    Procedures, databases_dropped, mentions, names_tables, partition_partner_tables, select_source_tables, tables_of,
};
use super::new_triggers::NewTriggers;
use super::row_origin::Origins;
use super::session_state::SessionState;
use super::temporary_tables::why_temporary_refused;
use super::time_zone::Subject;
use super::unreplicated_settings::{Local, why_timestamp_may_differ};
use crate::ddl::ast::{Body, Class, CreateSource, Kind, ObjectName, Operation, Scope, Statement};
use crate::ddl::model::{Applied, Catalog, Column, Lookup};
use crate::ddl::rewrite::safe_conversions::{is_bytes, is_text};
use crate::ddl::{
    Judgement, Moves, OwnValues, Rollback, ServerProfile, SplitPart, append_members, judge, no_effect_reasons,
    own_values, preparation, rollback, rolling, split,
};
use crate::dml::{Change, Name, Routine, SessionUse, Verb, change_among};
use crate::plan::backfill::{self, NewNames, OnlineShape, Protection, RowHistory, Transactions};
use crate::plan::estimate::work::copied_partitions;
use crate::plan::facts::TableName;
use crate::plan::rewrite::constant_functions::ConstantFunctions;
use crate::plan::rewrite::create_select::{
    may_insert_rows, refuse_ignore_or_replace, refuse_inexact_inheritance, refuse_partitioned,
    refuse_unprinted_attributes, split_create_and_insert,
};
use crate::plan::row_checks::round_trip::altered_values;
use crate::plan::watch::wanted::Purpose;
use crate::plan::{
    AlterStep, Analysis, DataCheck, DataConcerned, Deletion, Idempotence, Job, Keeps, LateCheck, Link, MethodFacts,
    Parent, PartOf, RowChangeFacts, RowWork, Rows, RowsMet, ScratchResult, SessionStep, StatementEffect, StatementRole,
    StatementSource, Values, WantedWatch, alternatives, data_checks, limits, needs, role, time_limit_override_offset,
};
use crate::sql::{Dialect, Position};
use crate::usage::Program;

impl Analysis {
    /// Records the tables, privileges and likely size of a row change.
    fn record_row_change(&mut self, change: &Change, database: Option<&str>) {
        self.effect.tables = backfill::tables(&change.named, database);
        self.effect.needs = backfill::needs(change, database);
        let changed = backfill::tables(&change.changed, database);
        self.effect.names.clone_from(&changed);
        self.effect.object = changed.first().map(ToString::to_string);
        // INSERT .. SELECT adds about as many rows as it reads, so the source tables set its cost.
        let adds = matches!(change.verb, Verb::Insert | Verb::Replace) && !change.lists;
        let read: Vec<TableName> =
            self.effect.tables.iter().filter(|table| !changed.contains(table)).cloned().collect();
        self.data.weighs = Some(if adds && !read.is_empty() { read } else { changed });
        (self.backfill.lists, self.backfill.targets) = (change.lists, change.targets.len().max(1) as u64);
        self.backfill.few = change.lists || change.named.len() < 2 && adds || change.named.is_empty();
    }

    fn take_protection(&mut self, protection: Protection) {
        self.idempotence.reaches_others = protection.reaches_others;
        let Protection {
            watches,
            unwritten,
            sets_several,
            uncopied,
            undermined,
            shape,
            trial,
            row_by_row,
            runs_trigger,
            reads_other_rows,
            ..
        } = protection;
        (self.backfill.watches, self.backfill.row_by_row) = (watches, row_by_row);
        let Some(rows) = &mut self.backfill.rows else { return };
        if let Some(table) = undermined.filter(|_| rows.chunks.is_some()) {
            self.backfill.whole = Some(format!("its own triggers or cascades change {table}, which it reads"));
            rows.chunks = None;
        }
        if let Some(chunks) = &mut rows.chunks {
            chunks.only_where = unwritten.values().cloned().reduce(|all, next| format!("{all} AND {next}"));
        }
        rows.chunks.iter_mut().for_each(|chunks| chunks.fails_alike &= !runs_trigger);
        rows.unwritten = if sets_several || runs_trigger { unwritten } else { Default::default() };
        rows.needs_fence = shape.is_none() && self.backfill.watches.iter().any(WantedWatch::is_for_chunks);
        rows.own_isolation |= reads_other_rows && rows.chunks.is_some() && !rows.locks_source;
        rows.archives = shape == Some(OnlineShape::Archiving);
        rows.fills_new_columns = shape == Some(OnlineShape::NewColumns);
        rows.sweep = shape.and_then(|shape| shape.sweep(&self.source.sql, self.dialect));
        (rows.uncopied, rows.trial, rows.fires_triggers) = (uncopied, trial, runs_trigger);
    }

    /// Makes an INSERT .. SELECT the first half of an archiving, whose chunks need no watch.
    fn begin_archiving(&mut self) {
        let index = self.index;
        let is_own = |watch: &WantedWatch| {
            let is_of_chunks = matches!(watch.purpose, Purpose::Cascade { .. } | Purpose::Key { .. });
            watch.is_for_chunks() || is_of_chunks && watch.from == index
        };
        self.backfill.watches.retain(|watch| !is_own(watch));
        self.backfill.row_by_row = None;
        if let Some(rows) = &mut self.backfill.rows {
            (rows.needs_fence, rows.uncopied) = (false, None);
            // No row may come or change between the two statements, whatever isolation level the migration has set.
            (rows.locks_source, rows.own_isolation) = (true, false);
        }
    }
}

/// A statement's text, syntax tree and position in its file.
#[derive(Clone, Copy)]
struct Written<'s> {
    file: &'s str,
    position: Position,
    text: &'s str,
    dialect: Dialect,
    tree: &'s Statement,
    database: Option<&'s str>,
}

impl Written<'_> {
    /// The database of the statement's table.
    fn home(&self) -> Option<&str> {
        self.tree.objects.first().and_then(|name| name.database_or(self.database))
    }
}

/// The result of applying a statement to the schema that the earlier statements leave.
struct Judged {
    /// The statement's object may have been there before.
    existed: bool,
    applied: Applied,
    judgement: Judgement,
    watches: Vec<WantedWatch>,
    data: DataConcerned,
}

/// Analyzes statements in order, tracking the schema, session and transactions that each one leaves for the next.
pub(crate) struct StatementAnalyzer<'c> {
    part_of: PartOf,
    analyses: Vec<Analysis>,
    /// The positions in `analyses` of the statements that destroy data.
    destructive: Vec<usize>,
    session: SessionState,
    profile: ServerProfile,
    /// The servers' global settings, unaffected by the migration's SET statements.
    global: ServerProfile,
    local: Local,
    transactions: Transactions,
    /// The tables whose rows the statements so far change.
    changed: BTreeSet<TableName>,
    origins: Origins,
    /// The views, triggers, routines and events before the migration.
    programs: Vec<Program>,
    history: RowHistory,
    name_gaps: NameGaps,
    procedures: Procedures,
    functions: ConstantFunctions,
    triggers: NewTriggers,
    catalog: &'c mut Catalog,
}

impl<'c> StatementAnalyzer<'c> {
    pub(crate) fn new(catalog: &'c mut Catalog, programs: &[Program], profile: &ServerProfile) -> Self {
        Self {
            part_of: PartOf { written: 0, number: 1, of: 1 },
            analyses: Vec::new(),
            destructive: Vec::new(),
            session: SessionState::default(),
            profile: profile.clone(),
            global: profile.clone(),
            local: Local::default(),
            transactions: Transactions::default(),
            changed: BTreeSet::new(),
            origins: Origins::new(profile.settings.dialect),
            programs: programs.to_vec(),
            name_gaps: NameGaps::default(),
            history: RowHistory::new(catalog.clone(), programs),
            procedures: Procedures::default(),
            functions: ConstantFunctions::default(),
            triggers: NewTriggers::default(),
            catalog,
        }
    }

    /// The statements come after others of the same migration, which have made these names.
    pub(crate) fn continue_after(&mut self, made: &NewNames) {
        self.history.continue_after(made);
    }

    pub(crate) fn end(mut self) -> Vec<Analysis> {
        self.end_session();
        backfill::assign_transactions(&mut self.analyses);
        self.history.share_clocks(&mut self.analyses);
        backfill::fence_locked_tables(&mut self.analyses, self.history.today());
        backfill::key_gaps::fence_key_gaps(&mut self.analyses, self.history.today());
        backfill::trigger_gaps::protect(&mut self.analyses, &self.programs);
        self.analyses
    }

    /// The analyses so far, the row changes among them, and the schema that they leave.
    pub(in crate::plan) fn so_far(&mut self) -> (&[Analysis], &mut RowHistory, &Catalog) {
        (&self.analyses, &mut self.history, self.catalog)
    }

    /// Parses and analyzes the next statement.
    pub(crate) fn add_statement(&mut self, input: Input<'_>) {
        let Input {
            file,
            tenant,
            position,
            text,
            dialect,
            database,
            known,
            part_of,
            written: users,
            steps,
            routine,
            ..
        } = input;
        self.enter_file(file, tenant);
        let step = |(database, sql)| self.track_session_step(&crate::ddl::parse(sql, dialect), sql, dialect, database);
        let mut steps: Vec<SessionStep> = steps.into_iter().map(step).collect();
        let tree = crate::ddl::parse(text, dialect);
        let written = Written { file, position, text, dialect, tree: &tree, database };
        self.part_of = part_of;
        let routine = routine.or(self.procedures.follow(&tree, text, dialect, database));
        let inlined = self.functions.inline(tree.kind, text, dialect, database);
        let known = known.or(self.functions.follow(&tree, text, dialect, database).map(StatementRole::Unsupported));
        let role = known.unwrap_or_else(|| match &inlined {
            _ if routine.is_some() => StatementRole::Rows,
            Some(text) => self.role(Written { text, tree: &crate::ddl::parse(text, dialect), ..written }),
            None => self.role(written),
        });
        let role = self.follow_transaction(written, users, role);
        let judged = self.apply(written, &role);
        let mut analysis = self.analyze(written, role, judged);
        match analysis.role {
            StatementRole::Rows => self.follow_rows(&mut analysis, routine),
            StatementRole::Change => {
                analysis.notes.extend(data_loss::lost_collations(&tree, &analysis));
                let (index, tables) = (analysis.index, &analysis.effect.names);
                analysis.notes.extend(self.name_gaps.follow(index, tables, self.history.today(), self.catalog));
                if let Body::CreateTable(create) = &tree.body
                    && let Some(CreateSource::Query(query)) = &create.source
                    // With LIMIT 0 the statement only creates the table, and a separate INSERT fills it.
                    && !text.ends_with(" LIMIT 0")
                {
                    self.history.record_query(&analysis, query.of(text), self.catalog);
                }
            }
            StatementRole::Session => steps.push(self.track_session_step(&tree, text, dialect, database)),
            StatementRole::LeftOut(_) if tree.kind == Kind::Set => self.session.autocommit.follow(&tree, text, []),
            StatementRole::LeftOut(_) if super::role::is_sent_query(tree.kind, text, dialect) => {
                steps.push(self.track_session_step(&tree, text, dialect, database))
            }
            _ => {}
        }
        self.transactions.set_autocommit(!self.session.autocommit.is_off);
        analysis.new_trigger = self.triggers.follow(analysis.effect.kind, &analysis.effect.names);
        (analysis.source.written, analysis.source.steps) = (users.map(ToOwned::to_owned), steps);
        (analysis.source.tenant, analysis.inlined) = (tenant.map(ToOwned::to_owned), inlined);
        (analysis.source.question_id, analysis.source.answers) = (input.question_id, input.answers.to_vec());
        self.destructive.extend((!analysis.data.destroys.is_empty()).then_some(self.analyses.len()));
        self.analyses.push(analysis);
    }

    /// Each file of a folder or of a tenant has a session of its own. Other texts go on in the session of the one before.
    fn enter_file(&mut self, file: &str, tenant: Option<&str>) {
        let Some(StatementSource { file: last, tenant: of, .. }) = self.analyses.last().map(|it| &it.source) else {
            return;
        };
        if of.is_some() && (last.as_str(), of.as_deref()) != (file, tenant) {
            self.end_session();
        }
    }

    /// Refuses the row changes that a server would roll back when the session ends.
    fn end_session(&mut self) {
        if let Some((index, reason)) = std::mem::take(&mut self.transactions).never_committed() {
            self.analyses[index - 1].role = StatementRole::Unsupported(reason);
        }
        self.session.autocommit = Default::default();
    }

    /// Tracks the open transaction. `users` is the statement in whose place this one runs. Returns the role, or a refusal.
    fn follow_transaction(&mut self, written: Written<'_>, users: Option<&str>, role: StatementRole) -> StatementRole {
        let Written { text, dialect, tree, .. } = written;
        // The temporary tables that a file leaves are dropped after its last statement. That DROP is no commit of the user's.
        if tree.kind == Kind::DropTable && self.part_of.number > 1 {
            return role;
        }
        // The row changes that run in the place of DDL belong to no transaction of the user's.
        let ddl = users.map(|sql| crate::ddl::parse(sql, dialect)).filter(|it| it.kind.class() == Class::Ddl);
        let index = self.analyses.len() + 1;
        let refusal = match &ddl {
            Some(ddl) => self.transactions.follow(ddl, text, dialect, &StatementRole::Change, index),
            None => self.transactions.follow(tree, text, dialect, &role, index),
        };
        refusal.map_or(role, StatementRole::Unsupported)
    }

    /// Classifies a statement, refusing it where the current session state makes it unsafe.
    fn role(&self, written: Written<'_>) -> StatementRole {
        let Written { text, dialect, tree, .. } = written;
        let role = role(tree, text, dialect);
        let objection = match role {
            StatementRole::Session => self.session.why_setting_refused(tree, text, dialect),
            StatementRole::Change => self.session.why_change_refused(text, dialect),
            _ => None,
        };
        objection.or_else(|| self.session.autocommit.why_refused(tree, text)).map_or(role, StatementRole::Unsupported)
    }

    /// Applies a statement to the catalog, and collects its cost, row checks and data loss.
    fn apply(&mut self, written: Written<'_>, role: &StatementRole) -> Judged {
        let Written { text, dialect, tree, database, .. } = written;
        let name = tree.objects.first();
        let existed = name.is_none_or(|name| self.exists(name, database));
        self.origins.remember_before_change(&tree.touched(), database, self.catalog);
        let rows = name.map_or(Rows::Unknown, |name| self.origins.of(name, database, self.catalog));
        let read = select_source_tables(tree, text, database, dialect);
        let is_only_created = may_insert_rows(text, dialect) == Some(false);
        let weighs =
            self.cost_setting_tables(tree, database, if is_only_created { Some(&[]) } else { read.as_deref() });
        // DROP, TRUNCATE and CREATE cost so little per row that the estimate ignores rows which the migration has inserted.
        let works_on_rows =
            |_: &&ObjectName| !matches!(tree.kind, Kind::DropTable | Kind::TruncateTable | Kind::CreateTable);
        let filled_from =
            name.filter(works_on_rows).map(|name| self.origins.insert_sources(name, database)).unwrap_or_default();
        let applied = self.catalog.run(tree, text, database, &self.profile);
        let judgement = self.judge(written, &applied);
        let watches = match role {
            StatementRole::Change => self.history.record_schema_change(
                self.analyses.len() + 1,
                (tree, text, dialect),
                &applied,
                database,
                self.catalog,
            ),
            _ => Vec::new(),
        };
        let is_changed = tables_of(tree, database).iter().any(|table| self.changed.contains(table));
        let (data_checks, late_checks) = self.early_and_late_checks(written, &applied, &rows, is_changed);
        let destroys =
            data_loss::losses_of_existing_data(&judgement.destroys, &applied, &self.origins, database, self.catalog);
        let rows_met = RowsMet::of(tree, text, database, &applied, &rows, &self.profile);
        self.origins.follow(tree, database, existed, read);
        let fresh = rows == Rows::Nowhere;
        let empty = fresh && !is_changed;
        let (drops, keeps, not_kept) = (databases_dropped(tree), Keeps::newly_kept_by(&applied), None);
        let data = DataConcerned {
            weighs,
            filled_from,
            drops,
            fresh,
            empty,
            data_checks,
            altered_values: self.altered_values(&applied, &rows),
            late_checks,
            rows_met,
            destroys,
            not_kept,
            keeps,
        };
        Judged { existed, applied, judgement, watches, data }
    }

    fn altered_values(&self, applied: &Applied, today: &Rows) -> Vec<(DataCheck, LateCheck)> {
        let Some(before) = &applied.before else { return Vec::new() };
        let name = TableName::new(before.database.as_deref().unwrap_or_default(), &before.name);
        let checks =
            |rows: &Rows| altered_values(applied, rows, self.profile.known_strict() != Some(false)).into_iter();
        checks(today).zip(checks(&Rows::In(name, applied.before.clone())).map(LateCheck::from)).collect()
    }

    /// Predicts the algorithm and lock that the server will use.
    fn judge(&mut self, written: Written<'_>, applied: &Applied) -> Judgement {
        let Written { text, tree, .. } = written;
        let mut judgement = judge(tree, text, applied, &self.profile);
        if let Some(after) = applied.after.as_deref().filter(|_| judgement.certain && judgement.moves == Moves::Rows) {
            self.catalog.rebuilt(after);
        }
        if applied.problems.is_empty() {
            judgement.reasons.extend(no_effect_reasons(tree, applied.before.as_deref(), &self.profile));
        }
        judgement
    }

    fn analyze(&mut self, written: Written<'_>, role: StatementRole, judged: Judged) -> Analysis {
        let Written { file, position, text, dialect, tree, database } = written;
        if tree.operations().iter().any(|operation| matches!(operation, Operation::AddColumn { .. })) {
            for at in &self.destructive {
                self.analyses[*at]
                    .data
                    .destroys
                    .iter_mut()
                    .for_each(|(loss, _)| loss.note_if_added_again(tree, text, database));
            }
        }
        let own = self.per_node_values(written, &judged);
        let Judged { existed, applied, mut judgement, watches, data } = judged;
        let moves = (!data.empty).then_some(judgement.moves);
        let subject = Subject { tree, text, dialect, database, applied: &applied, moves, catalog: self.catalog };
        let zone = subject.in_zone(self.local.time_zone(), &self.global);
        let carried = self.local.set_statement_prefix(tree);
        judgement.execute.insert_str(0, &carried);
        let session = self.session.sets_to_replay(text, dialect);
        let is_database =
            matches!(&tree.body, Body::Database(def) if def.name.is_some()) || tree.kind == Kind::DropDatabase;
        let is_change = role == StatementRole::Change;
        let with_database = |name: &ObjectName| Some(TableName::new(name.database_or(database)?, &name.name.value));
        let child = tree.objects.first().and_then(with_database).zip(applied.after.as_deref());
        let links = child.map(|(name, table)| Link::all_of(&name, table)).unwrap_or_default();
        let effect = StatementEffect {
            kind: tree.kind,
            object: tree.objects.first().map(|name| name.qualified(database)),
            names: tree.touched().iter().filter_map(with_database).collect(),
            tables: tables_of(tree, database),
            parents: links.into_iter().map(|link| link.parent).collect(),
            partitions: copied_partitions(tree),
            parses_texts: text_columns_to_parse(&applied),
            operations: tree.clause_summaries(text),
            needs: if is_change { needs(tree, text, dialect, database) } else { Vec::new() },
        };
        let appended = append_members(tree, text, &applied, &judgement, &self.profile);
        let stays_here =
            self.local.why_nodes_would_differ(tree).or(zone.against).or_else(|| why_temporary_refused(tree));
        let stays_here = stays_here
            .or_else(|| why_timestamp_may_differ(tree, &applied, &self.profile.with_statement_variables(tree, text)));
        let stays_here = stays_here.or_else(|| refuse_unprinted_attributes(tree, self.local.has_own_stopwords(tree)));
        let stays_here = stays_here.or_else(|| refuse_partitioned(tree, self.profile.version));
        let stays_here = stays_here.or_else(|| refuse_ignore_or_replace(tree, text, dialect)).or_else(|| {
            let read = super::named_objects::select_source_tables(tree, text, database, dialect)?;
            let sources = read.iter().filter_map(|name| self.catalog.table(Some(&name.database), &name.table).table());
            refuse_inexact_inheritance(sources.map(AsRef::as_ref), text, dialect)
        });
        let methods = MethodFacts {
            saved_method: None,
            saved_index_roll: None,
            is_watched: false,
            carried,
            lift_at: time_limit_override_offset(tree),
            connections: Default::default(),
            stays_here: stays_here.or_else(|| own.as_ref().map(|own| own.why.clone())),
            zone_use: zone.uses,
            deterministic: zone
                .instead
                .or(own.and_then(|own| own.instead))
                .or_else(|| split_create_and_insert(tree, text, dialect)),
            split: split_parts_with_jobs(tree, text, &applied, &judgement, &self.profile),
            rolling: rolling(tree, text, &applied, &self.profile),
            preparation: preparation(tree, text, &applied, dialect),
            alter_step: AlterStep::of(tree, text, &session, &applied, &judgement, &self.profile),
            alternatives: alternatives(tree, appended),
        };
        // CREATE, ALTER or DROP DATABASE gets no default database: that may be the very one that it creates.
        let default = database.filter(|_| !is_database).map(ToOwned::to_owned);
        let (file, line, sql) = (file.to_owned(), position.line, text.to_owned());
        let filled =
            matches!(&tree.body, Body::CreateTable(create) if matches!(create.source, Some(CreateSource::Query(_))));
        Analysis {
            index: self.analyses.len() + 1,
            source: StatementSource { file, line, sql, session, database: default, ..StatementSource::default() },
            column: position.column,
            dialect,
            effect,
            data,
            backfill: RowChangeFacts { filled, watches, ..RowChangeFacts::default() },
            methods,
            columns: changed_column_names(tree),
            job: Job::of(tree, &applied, &judgement),
            judgement,
            rehearsal: ScratchResult::default(),
            before: applied.before.clone(),
            after: applied.after.clone(),
            rollback: match &tree.body {
                Body::CreateTable(create) if !existed && applied.problems.is_empty() => {
                    Some(Rollback::of_new_table(&create.table, database))
                }
                _ => rollback(tree, text, &applied, database),
            },
            switches_keys: matches!(tree.operations().as_slice(), [Operation::Keys(_)]),
            idempotence: Idempotence::of(tree, &applied),
            problems: if is_change { applied.problems } else { Vec::new() },
            new_trigger: false,
            dependents: Vec::new(),
            part_of: self.part_of,
            inlined: None,
            notes: limits(if let Body::Set(settings) = &tree.body { settings } else { &tree.set_statement }),
            mentions: mentions(tree, text, database, dialect),
            role,
        }
    }

    /// The values that each node would compute separately for existing rows, so that the nodes could differ.
    fn per_node_values(&self, written: Written<'_>, judged: &Judged) -> Option<OwnValues> {
        // In a rewritten statement, the UPDATE just before this part has already stored the values.
        let puts = |last: &Analysis| last.role == StatementRole::Rows && last.part_of.written == self.part_of.written;
        if judged.data.empty || self.part_of.of > 1 && self.analyses.last().is_some_and(puts) {
            return None;
        }
        let (before, after) = (judged.applied.before.as_deref()?, judged.applied.after.as_deref()?);
        own_values(written.tree, written.text, before, after, written.dialect, self.local.time_zone())
    }

    /// Records a row change, and works out its chunks and transaction. `routine` describes it if it is a CALL or a block.
    fn follow_rows(&mut self, analysis: &mut Analysis, routine: Option<Routine>) {
        // Keep no second copy of the text: a row change is sent as written, and may be megabytes long.
        analysis.judgement.execute = String::new();
        let database = analysis.source.database.clone();
        let database = database.as_deref();
        let has_column = |(written, table): &Name, column: &str| {
            self.catalog
                .table(written.as_deref().or(database), table)
                .table()
                .is_some_and(|it| it.column(column).is_some())
        };
        let read = || change_among(&analysis.source.sql, analysis.dialect, &has_column);
        let change = routine.as_ref().map(Routine::change).or_else(read);
        let divided = change.as_ref().map(|change| {
            backfill::plan_chunks(change, &analysis.source.sql, analysis.dialect, database, self.catalog)
        });
        analysis.backfill.whole = divided.as_ref().and_then(|divided| divided.as_ref().err().cloned());
        let needs_session = change.as_ref().is_none_or(|change| change.needs_session);
        match &routine {
            Some(routine) => self.session.mark_computed(routine.sets.clone()),
            None if needs_session => {
                self.session.mark_computed(SessionUse::of(&analysis.source.sql, analysis.dialect).sets)
            }
            None => {}
        }
        let has_parents = |(written, table): &Name| {
            let known = self.catalog.table(written.as_deref().or(database), table).table();
            known.is_some_and(|it| !it.foreign_keys.is_empty())
        };
        let copies_children =
            |change: &Change| change.verb.inserts() && !change.lists && change.changed.iter().any(has_parents);
        analysis.backfill.rows = Some(RowWork {
            locks_source: change.as_ref().is_some_and(copies_children),
            chunks: divided.and_then(Result::ok),
            needs_session,
            transaction: self.transactions.of_statement,
            without_autocommit: self.transactions.of_statement.is_some() && self.session.autocommit.is_off,
            own_isolation: self.session.sets_isolation,
            isolation: self.transactions.level_of_statement.map(str::to_owned),
            routine,
            ..RowWork::default()
        });
        let last_change = self.analyses.iter().rposition(|it| !matches!(it.effect.kind, Kind::Query));
        let (before, queries) = self.analyses.split_at_mut(last_change.map_or(0, |at| at + 1));
        let protection = self.history.record_row_change((analysis, queries), change.as_ref(), self.catalog);
        if let (Some(OnlineShape::Archiving), Some(insert)) = (&protection.shape, before.last_mut()) {
            insert.begin_archiving();
        }
        analysis.take_protection(protection);
        if let Some(change) = &change {
            analysis.record_row_change(change, database);
            analysis.backfill.matched = backfill::write_set_rows(change, analysis, self.catalog);
            analysis.notes.extend(backfill::timestamps::overwritten_column_warnings(analysis, change, self.catalog));
            let has_rows = |it: &Deletion| {
                matches!(self.origins.at(Some(&it.table.database), &it.table.table, self.catalog), Rows::In(..))
            };
            analysis.backfill.deletes = Deletion::of(change, analysis).filter(has_rows);
            if change.verb.inserts() && !change.lists {
                let read = backfill::tables(change.named.get(1..).unwrap_or_default(), database);
                for table in &analysis.effect.names {
                    self.origins.insert(analysis.index, table, &read, self.catalog);
                }
            }
            analysis.backfill.seeds_ids =
                analysis.effect.names.iter().any(|table| self.relies_on_auto_increment(change, table));
            self.changed.extend(backfill::tables(&change.changed, database));
        }
    }

    /// Whether an INSERT leaves the ids to AUTO_INCREMENT, in a table that the migration has created.
    fn relies_on_auto_increment(&self, change: &Change, table: &TableName) -> bool {
        let known = |catalog: &Catalog| catalog.table(Some(&table.database), &table.table).table().cloned();
        let is_left_out = |name: &str| change.fills.iter().all(|filled| !filled.eq_ignore_ascii_case(name));
        !change.fills.is_empty()
            && known(self.history.today()).is_none()
            && known(self.catalog)
                .is_some_and(|it| it.columns.iter().any(|it| it.auto_increment && is_left_out(&it.name)))
    }

    /// A statement's row checks. They run while planning, or just before the statement if earlier ones change its rows.
    fn early_and_late_checks(
        &self,
        written: Written<'_>,
        applied: &Applied,
        rows: &Rows,
        is_changed: bool,
    ) -> (Vec<DataCheck>, Vec<LateCheck>) {
        let (tree, home) = (written.tree, written.home());
        // Without a database the table is unknown, so there is nothing to check.
        if home.is_none() {
            return Default::default();
        }
        let (before, strict) = (&applied.before, self.profile.known_strict() != Some(false));
        let fails = |check: &DataCheck| !check.finds_silent_data_loss(tree, before.as_deref(), strict);
        if is_changed {
            let there = tree.objects.first().map_or(Rows::Unknown, |name| {
                Rows::In(TableName::new(home.unwrap_or_default(), &name.name.value), before.clone())
            });
            let by_then = data_checks_at_run_time(written, applied, &there).into_iter();
            let asked = by_then.filter(|check| check.blind.is_none() && fails(check));
            return (Vec::new(), asked.map(LateCheck::from).collect());
        }
        // A foreign key's parent table without a qualifier is in the child's database.
        let parent = |name: &ObjectName| Parent {
            rows: self.origins.of(name, home, self.catalog),
            table: self.catalog.table(name.database_or(home), &name.name.value).table().cloned(),
        };
        let asked = data_checks(tree, written.text, applied, rows, &parent).into_iter().filter(fails);
        (asked.collect(), Vec::new())
    }

    /// Tracks the effect of a SET or query on the session, and returns it as a step for the run.
    fn track_session_step(
        &mut self,
        tree: &Statement,
        text: &str,
        dialect: Dialect,
        database: Option<&str>,
    ) -> SessionStep {
        self.session.autocommit.follow(tree, text, &SessionUse::of(text, dialect).sets);
        let rest = without_autocommit(tree, text, dialect);
        let parsed = rest.as_deref().map(|rest| crate::ddl::parse(rest, dialect));
        let (tree, text) = (parsed.as_ref().unwrap_or(tree), rest.as_deref().unwrap_or(text));
        let assignments = assignments(tree);
        for assignment in assignments.iter().filter(|one| one.scope != Scope::User) {
            self.profile.set(&assignment.name, assignment.value.of(text));
        }
        self.local.follow(assignments, text, &self.global);
        self.session.track_session_step(tree, text, dialect, database)
    }

    fn exists(&self, name: &ObjectName, database: Option<&str>) -> bool {
        !matches!(self.catalog.table(name.database_or(database), &name.name.value), Lookup::Absent)
    }

    /// The present tables that hold the rows that a statement works on. Their sizes set its cost.
    fn cost_setting_tables(
        &self,
        tree: &Statement,
        database: Option<&str>,
        read: Option<&[TableName]>,
    ) -> Option<Vec<TableName>> {
        // A partition operation that validates another table reads only that table.
        let other: Vec<&ObjectName> =
            partition_partner_tables(tree).filter(|(op, _)| op.reads_other_table()).map(|(_, table)| table).collect();
        let names = if other.is_empty() { tree.objects.iter().collect() } else { other };
        if names.is_empty() || !names_tables(tree.kind) {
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

fn text_columns_to_parse(applied: &Applied) -> Vec<String> {
    let Some((before, after)) = applied.before.as_deref().zip(applied.after.as_deref()) else { return Vec::new() };
    let keeps_spelling = |column: &Column| is_text(&column.data_type.base) || is_bytes(&column.data_type.base);
    let parsed =
        Values { before, after }.changed().filter(|(old, new)| is_text(&old.data_type.base) && !keeps_spelling(new));
    parsed.map(|(old, _)| old.name.clone()).collect()
}

fn split_parts_with_jobs(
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

/// A statement's row checks, written for the tables as the earlier statements leave them.
fn data_checks_at_run_time(written: Written<'_>, applied: &Applied, rows: &Rows) -> Vec<DataCheck> {
    let parent = |name: &ObjectName| Parent {
        rows: Rows::In(TableName::new(name.database_or(written.home()).unwrap_or_default(), &name.name.value), None),
        table: None,
    };
    data_checks(written.tree, written.text, applied, rows, &parent)
}
