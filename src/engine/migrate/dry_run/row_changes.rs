//! Decides each row change as the real run will, on its real size, and adds up loops and transactions.
//!
//! The size of a loop and of a transaction is known only at its end. So row changes wait here until the next schema change.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use super::forecast::{Commits, RowForecast, Size, Step, Timeline};
use super::foresight::Foresight;
use super::row_size::RowStatement;
use super::tables::{Tables, names_in};
use crate::config::Node;
use crate::endpoint::{Occasion, Stall, TriedWrite, WriteSet};
use crate::engine::migrate::question::{Inquiry, StatementName};
use crate::engine::migrate::row_way::{HandedOver, RowWay};
use crate::engine::migrate::stall;
use crate::engine::migrate::statement_plan::warnings_of;
use crate::engine::migrate::tool_session::ToolSession;
use crate::engine::planner::Planned;
use crate::plan::{MIN_CHUNK_ROWS, Method, RowBytes};
use crate::sql::{TokenKind, tokens};

/// So many like statements are sized one by one. More are a loop, whatever they change.
const MAX_SIZED_ROUNDS: u64 = 20;

/// A statement, with the later ones that differ from it only in their values.
struct Series {
    step: Step,
    statement: Option<RowStatement>,
    /// The names in its text. `None` if it stands alone, because it is larger on the real table than in the sample.
    shape: Option<BTreeSet<String>>,
    /// The size of the first statement.
    size: Size,
    commits: Commits,
    /// By the number of each transaction that has some of them.
    parts: BTreeMap<usize, Part>,
    /// How many of its rows the sizes of the tables have got.
    carried: u64,
    /// How many values the first statement has in its text.
    values: u64,
    row: RowBytes,
    /// The rows of other tables that foreign keys delete with its own.
    cascaded: u64,
    is_deletion: bool,
    began: Instant,
    /// Their time on the samples, with what the tool does between them.
    took: Duration,
}

/// The statements of a series that are in one transaction.
#[derive(Clone, Copy, Default)]
struct Part {
    statements: u64,
    rows: u64,
    sent_bytes: u64,
}

/// The row changes since the last schema change.
#[derive(Default)]
pub(super) struct RowChanges {
    series: Vec<Series>,
    /// The lower-case names of the tables that the tool has read. Their rows may drive its loops.
    read: BTreeSet<String>,
    /// By session: the number of its open transaction, if that has written.
    open: BTreeMap<u32, usize>,
    /// By number: whether a transaction has committed, or may still do so.
    committed: Vec<bool>,
    last_write: Option<Instant>,
    /// The question and the notes with which the next row change is kept from losing the writes of clients.
    care: Option<(Inquiry, Vec<String>)>,
}

impl RowChanges {
    pub(super) fn note_read(&mut self, tables: Vec<String>) {
        self.read.extend(tables);
    }

    pub(super) fn expect(&mut self, question: Inquiry, notes: Vec<String>) {
        self.care = Some((question, notes));
    }

    pub(super) fn end_transaction(&mut self, session: u32, is_committed: bool) {
        if let Some(number) = self.open.remove(&session) {
            self.committed[number] = is_committed;
        }
    }

    /// The tool has gone, so the server rolls its open transactions back.
    pub(super) fn end_sessions(&mut self) {
        std::mem::take(&mut self.open).into_values().for_each(|number| self.committed[number] = false);
    }

    /// Adds a row change that has just run on the samples. Returns whether the real run would chunk it.
    pub(super) async fn add(
        &mut self,
        write: &TriedWrite,
        session: &ToolSession,
        foresight: &mut Foresight<'_>,
        node: &Node,
    ) -> bool {
        let (ended, shape) = (Instant::now(), names_in(&write.sql, write.dialect));
        let transaction = *self.open.entry(write.session).or_insert(self.committed.len());
        self.committed.resize(self.committed.len().max(transaction + 1), true);
        let like = self.series.iter().position(|series| series.shape.as_ref() == Some(&shape));
        let statement = RowStatement::read(&write.sql, write.dialect, &write.database);
        let mut new = Series::of(write, statement, &foresight.tables, ended);
        if like.is_none_or(|at| self.series[at].all().statements < MAX_SIZED_ROUNDS) {
            new.decide(write, session, foresight, node).await;
        }
        let rows = match new.size {
            Size::Counted(rows) => rows,
            Size::Scaled(_) | Size::Unknown => write.rows,
        };
        let carried = new.size.rows().unwrap_or(rows);
        match &new.statement {
            Some(statement) => statement.apply(&mut foresight.tables, carried, write.rows),
            None => foresight.tables.follow_unseen_writes(),
        }
        let is_chunked = new.is_chunked();
        let stands_alone = is_chunked || rows > write.rows.max(1);
        let at = like.filter(|_| !stands_alone).unwrap_or(self.series.len());
        match self.series.get_mut(at) {
            Some(series) => series.took += ended - self.last_write.unwrap_or(write.began),
            None => self.series.push(Series { shape: (!stands_alone).then_some(shape), ..new }),
        }
        self.series[at].carried += carried;
        if let Some((question, notes)) = self.care.take() {
            let step = &mut self.series[at].step;
            step.ask(question);
            step.notes.extend(notes);
            step.notes.dedup();
        }
        let part = self.series[at].parts.entry(transaction).or_default();
        *part = part.and(Part { statements: 1, rows, sent_bytes: write.sql.len() as u64 });
        self.last_write = Some(Instant::now());
        is_chunked
    }

    /// Moves all into the forecast.
    pub(super) fn flush(&mut self, foresight: &mut Foresight<'_>, timeline: &mut Timeline) {
        let Self { mut series, read, committed, .. } = std::mem::take(self);
        let read_scale = foresight.tables.scale_of_names(&read);
        // Each transaction, with the rows and the place of its largest series.
        let mut write_sets: BTreeMap<usize, (WriteSet, (u64, usize))> = BTreeMap::new();
        for (at, one) in series.iter_mut().enumerate() {
            one.grow(read_scale, &mut foresight.tables);
            one.note_rollback(one.parts.keys().all(|number| !committed[*number]));
            for (number, part) in one.parts.iter().filter(|(number, _)| committed[**number] && !one.is_chunked()) {
                let (write_set, largest) = write_sets.entry(*number).or_default();
                one.add_to(write_set, *part);
                *largest = (part.rows, at).max(*largest);
            }
        }
        for (write_set, (rows, at)) in write_sets.into_values() {
            note_commit(&mut series[at].step, &write_set, rows, foresight);
        }
        for one in series {
            if one.is_worth_listing() {
                timeline.push(one.step, one.began, one.took);
            } else {
                timeline.forecast.small_row_changes += one.all().statements as usize;
            }
        }
    }
}

/// Gives a step, which has so many of a transaction's `rows`, the stall and the question of the commit.
fn note_commit(step: &mut Step, write_set: &WriteSet, rows: u64, foresight: &Foresight<'_>) {
    let policy = &foresight.settings.policy;
    step.stall_seconds = step.stall_seconds.map(|longest| longest.max(write_set.seconds()));
    step.seconds = step.seconds.map(|seconds| seconds + write_set.seconds());
    let Some(stall) = write_set.stall(policy.max_stall).filter(|_| !step.is_large_write_set) else { return };
    step.is_large_write_set = true;
    step.notes.extend((stall.rows > rows).then(|| stall.to_string()));
    let stall = Stall {
        needs_consent: stall.needs_consent && step.rows.is_some_and(|it| it.commits != Commits::Whole),
        ..stall
    };
    if let Some(question) = stall::open_question(&stall, &foresight.terms, policy) {
        step.ask(question);
    }
}

impl Part {
    fn and(self, other: Self) -> Self {
        Self {
            statements: self.statements + other.statements,
            rows: self.rows + other.rows,
            sent_bytes: self.sent_bytes + other.sent_bytes,
        }
    }

    /// A loop whose keys are beyond the sample has changed no row there, so each statement counts for one.
    fn times(self, scale: f64) -> Self {
        let times = |number: u64| (number as f64 * scale) as u64;
        let rows = times(self.rows).max(self.statements);
        Self {
            statements: times(self.statements).min(rows).max(self.statements),
            rows,
            sent_bytes: times(self.sent_bytes),
        }
    }
}

impl Series {
    /// A statement, as large as in the sample.
    fn of(write: &TriedWrite, statement: Option<RowStatement>, tables: &Tables, ended: Instant) -> Self {
        let mut step = Step { methods: vec![Method::Rows], ..Step::of(&write.sql) };
        write.error_on_sample.iter().for_each(|error| step.note_error_on_sample(error));
        let values = tokens(&write.sql, write.dialect).into_iter().map(|token| token.kind);
        Self {
            step,
            shape: None,
            size: Size::Counted(write.rows),
            commits: if write.expects_rollback { Commits::WithTransaction } else { Commits::Whole },
            parts: BTreeMap::new(),
            values: values.filter(|kind| matches!(kind, TokenKind::Number | TokenKind::String)).count() as u64,
            row: statement.as_ref().map(|it| it.row_bytes(tables)).unwrap_or_default(),
            carried: 0,
            cascaded: 0,
            is_deletion: statement.as_ref().is_some_and(|it| it.deletes_todays_rows(tables)),
            statement,
            began: write.began,
            took: ended - write.began,
        }
    }

    /// Finds the statement's real size, and plans it where the real run would, or where it deletes.
    async fn decide(&mut self, write: &TriedWrite, session: &ToolSession, foresight: &mut Foresight<'_>, node: &Node) {
        let Foresight { connector, settings, ref tables, ref throwaway, .. } = *foresight;
        let Some(statement) = &self.statement else { return self.size = Size::Unknown };
        let mut examined = 0;
        if !write.is_by_key {
            let is_trivial = statement.is_trivial(tables);
            let counted = if is_trivial { None } else { statement.count(tables, connector, node).await };
            self.size = statement.size(tables, write.rows, counted);
            if write.may_be_chunked && !is_trivial {
                examined = statement.examined(tables, (connector, node), throwaway).await.unwrap_or(0);
            }
        }
        let is_too_large =
            write.is_too_large(examined, self.size.rows().unwrap_or(0), self.row, settings.policy.max_stall);
        if self.size == Size::Unknown && write.may_be_chunked && !is_too_large {
            self.step.notes.push("If it turns out to be large, it runs in chunks instead.".to_owned());
        }
        // The planner cannot read the tables that the tool has locked.
        if !(is_too_large || self.is_deletion && !write.holds_table_locks) {
            return;
        }
        let answers = std::mem::take(&mut foresight.answers);
        let name = StatementName::new(session.default_database(), &write.sql, write.dialect, &answers);
        let is_counted = write.is_too_large(0, self.size.rows().unwrap_or(0), self.row, settings.policy.max_stall);
        let occasion = if is_counted { Occasion::IsTooLarge } else { Occasion::MayBeLarge };
        let handed_over = HandedOver { name: &name, occasion, expects_rollback: write.expects_rollback };
        loop {
            let planned = match foresight.plan(session, (&name, write.dialect), self.size.rows(), &[]).await {
                Ok(planned) => planned,
                Err(failure) => return self.step.notes.push(format!("It could not be planned. {}", failure.message)),
            };
            let why_whole = match handed_over.way(&planned, &foresight.terms) {
                RowWay::Asks(question) if is_too_large && !foresight.terms.has_answered(&question) => {
                    foresight.terms.accept(&question);
                    self.step.ask(question);
                    continue;
                }
                RowWay::ByPlan | RowWay::Asks(_) => None,
                RowWay::AsWritten(why) | RowWay::Lost(why) => Some(why),
            };
            return self.follow_plan(planned, (is_too_large, why_whole), write.expects_rollback);
        }
    }

    fn follow_plan(
        &mut self,
        Planned { plan, findings, .. }: Planned,
        (is_too_large, why_whole): (bool, Option<String>),
        expects_rollback: bool,
    ) {
        let plan = plan.into_shown();
        if is_too_large && why_whole.is_none() {
            self.commits = if expects_rollback { Commits::InChunksWithoutRollback } else { Commits::InChunks };
            self.step.warnings = warnings_of(&plan, &findings);
            self.step.seconds = plan.statements.iter().map(|statement| statement.estimate.total_seconds).sum();
            return;
        }
        self.step.notes.extend(why_whole.filter(|_| is_too_large));
        for deletion in plan.statements.iter().filter_map(|statement| statement.deletes.as_ref()) {
            self.step.notes.push(deletion.to_string());
            self.cascaded += deletion.min_cascaded_rows(false).unwrap_or(0);
        }
    }

    fn is_chunked(&self) -> bool {
        matches!(self.commits, Commits::InChunks | Commits::InChunksWithoutRollback)
    }

    fn all(&self) -> Part {
        self.parts.values().fold(Part::default(), |all, part| all.and(*part))
    }

    /// How many times as long the series is on the real tables, if it is a loop over rows.
    fn loop_scale(&self, read_scale: f64, tables: &Tables) -> Option<f64> {
        let Part { statements, rows, .. } = self.all();
        // A batch of an ORM has a value for each row that the tool has read.
        let is_batched = rows >= MIN_CHUNK_ROWS && (statements > 1 || self.values >= rows && read_scale > 1.0);
        let own_scale = self.statement.as_ref().filter(|_| rows >= MIN_CHUNK_ROWS).map_or(1.0, |it| it.scale(tables));
        let is_loop = self.statement.is_some() && self.shape.is_some() && (is_batched || statements > MAX_SIZED_ROUNDS);
        is_loop.then_some(own_scale.max(read_scale))
    }

    /// Makes the series as large as on the real tables, and gives its step the size and the time.
    fn grow(&mut self, read_scale: f64, tables: &mut Tables) {
        let (seen, loop_scale) = (self.all(), self.loop_scale(read_scale, tables));
        let own_scale = self.statement.as_ref().map_or(1.0, |statement| statement.scale(tables));
        let (size, all) = match (loop_scale, self.size) {
            (Some(scale), _) if scale > 1.0 => (Size::Scaled(seen.times(scale).rows), seen.times(scale)),
            (Some(_), _) => (Size::Counted(seen.times(1.0).rows), seen.times(1.0)),
            (None, Size::Counted(_)) => (Size::Counted(seen.rows), seen),
            (None, Size::Scaled(first)) => {
                let rows = if seen.statements == 1 { first } else { seen.times(own_scale).rows };
                (Size::Scaled(rows), Part { rows, ..seen })
            }
            (None, Size::Unknown) => (Size::Unknown, seen),
        };
        // A loop that commits as it goes has more transactions there, and not larger ones.
        if let [only] = &mut Vec::from_iter(self.parts.values_mut())[..] {
            **only = all;
        }
        if let Some(statement) = &self.statement {
            statement.apply(tables, all.rows.saturating_sub(self.carried), 0);
        }
        // The notes of a loop's first statement say nothing about the others.
        if loop_scale.is_some() && self.size == Size::Unknown {
            self.step.notes.clear();
        }
        let seconds = self.step.seconds.unwrap_or(self.took.as_secs_f64() * loop_scale.unwrap_or(own_scale));
        self.step.seconds = size.rows().map(|_| seconds);
        self.step.stall_seconds = (size != Size::Unknown || self.is_chunked()).then_some(0.0);
        self.step.rows = Some(RowForecast { size, statements: all.statements, commits: self.commits });
    }

    fn note_rollback(&mut self, is_rolled_back: bool) {
        match (&mut self.step.rows, self.commits) {
            (Some(rows), Commits::WithTransaction) if is_rolled_back => rows.commits = Commits::Never,
            (_, Commits::InChunksWithoutRollback) if is_rolled_back => {
                let text =
                    "The tool does not commit it. Its rows stay changed all the same, and the real run then fails.";
                self.step.notes.push(text.to_owned());
            }
            _ => {}
        }
    }

    fn add_to(&self, write_set: &mut WriteSet, Part { statements, rows, sent_bytes }: Part) {
        let table = self.statement.as_ref().and_then(|statement| statement.changed.first().cloned());
        write_set.add_statements(table, rows, self.row.bytes(rows).max(sent_bytes), statements);
        write_set.add(None, self.cascaded, 0);
    }

    fn is_worth_listing(&self) -> bool {
        let is_small = self.step.rows.and_then(|it| it.size.rows()).is_some_and(|rows| rows <= MIN_CHUNK_ROWS);
        !is_small
            || self.is_chunked()
            || self.is_deletion
            || self.step.is_large_write_set
            || self.step.question.is_some()
            || !self.step.notes.is_empty()
    }
}
