//! Finds the statements hidden in a migration's CALLs, compound blocks and prepared statements.
//!
//! Code without DDL is left to the server. The rest is interpreted step by step to find its schema changes. The other steps go
//! into the plan too: the run sets each variable again, and stops if a condition or a prepared text comes out differently. What
//! cannot be known before the run is refused.

mod evaluator;
mod frame;
mod lookup;

use std::collections::{BTreeMap, HashMap};
use std::pin::Pin;

use evaluator::{Certainty, Scratch};
use frame::{Frame, Local, step_as_sql};
use lookup::reads_history;

use super::database::ScratchDatabase;
use super::rehearsal::is_rehearsed;
use super::session::{has_same_dialect, open_trial_session};
use crate::cluster::{ClusterError, Connector, Node, quote_name};
use crate::ddl::ast::{Body, Class, Kind, Scope, Statement};
use crate::ddl::model::Settings;
use crate::dml::{Name, Routine, SessionUse, called, with_quoted_target};
use crate::failure::sentence;
use crate::migration::{Direction, Run, Runs, Text};
use crate::plan::{MAX_ROWS_PER_TRANSACTION, RESULT_DIFFERS_MESSAGE, StatementRole, role, routine, side_effect};
use crate::sql::{self, Block, Dialect, ProgramStatement, ProgramStep, Token, program, quote_text, text_of, tokens};

/// The variable into which a condition or a text is evaluated.
const RESULT_VARIABLE: &str = "@galera_schema_answer";

const NOT_PREPARED: &str = "Its text was not prepared in this migration.";

/// The deepest nesting of calls that is followed.
const MAX_CALL_DEPTH: usize = 16;
/// The most steps that are interpreted for one migration.
const MOST_STEPS: usize = 10_000;

/// Stores in `texts` the statements that their CALLs, compound blocks and prepared statements would run. Without any, sends no query.
///
/// # Errors
/// When the node does not answer, or the account may not create scratch databases. Real databases are never changed.
pub(crate) async fn expand_calls(
    connector: &Connector,
    node: &Node,
    texts: &mut [Text],
    way: Direction,
    database: Option<&str>,
    settings: &Settings,
) -> Result<(), ClusterError> {
    let dialect = settings.dialect;
    let mut statements = Vec::new();
    let mut current = database.map(ToOwned::to_owned);
    for (number, text) in texts.iter().enumerate() {
        // A text for several databases has no calls, and leaves the same tables in any order of them.
        for begins in (0..text.databases.len().max(1)).map(|at| text.databases.get(at)) {
            current = begins.cloned().or(current);
            // What cannot be read is reported when the statements are analyzed.
            let _ = text.visit_statements(way, dialect, |statement| {
                if let Some(database) = &statement.database {
                    current = Some(database.to_string());
                }
                statements.push(SourceStatement {
                    text: number,
                    offset: statement.offset,
                    kind: crate::ddl::parse(statement.text, statement.dialect).kind,
                    sql: statement.text.to_owned(),
                    database: current.clone(),
                    dialect: statement.dialect,
                });
                Ok(())
            });
        }
    }
    if !statements.iter().any(SourceStatement::can_run_others) {
        return Ok(());
    }
    let mut session = open_trial_session(connector, node).await?;
    let copies = ScratchDatabase::new(&mut session, settings).await?;
    let mut expander = CallExpander {
        scratch: Scratch::new(session, copies),
        holders: 0,
        taken: 0,
        uncertain: HashMap::new(),
        prepared: HashMap::new(),
        procedures: BTreeMap::new(),
        modes: HashMap::new(),
        runs: Vec::new(),
        steps: Vec::new(),
    };
    let mut ended = Ok(());
    for found in &statements {
        let mut frame = Frame::new(found.database.clone(), found.dialect);
        let followed = match found.can_run_others() {
            true => expander.require_same_dialect(found.dialect).await,
            false => Ok(()),
        };
        let followed = match followed {
            Ok(()) => expander.interpret_statement(&found.sql, &mut frame, 0).await,
            other => other,
        };
        let runs = expander.take(&frame);
        let runs = match followed {
            Ok(()) => Runs::Statements(runs),
            Err(NotFollowed::Unclear(why)) => Runs::Unclear(why),
            Err(NotFollowed::Lost(error)) => {
                ended = Err(error);
                break;
            }
        };
        if found.can_run_others() {
            texts[found.text].runs.insert(found.offset, runs);
        }
    }
    let Scratch { session, copies, .. } = expander.scratch;
    copies.end(session).await?;
    ended
}

/// A statement of the migration.
struct SourceStatement {
    text: usize,
    offset: usize,
    kind: Kind,
    sql: String,
    database: Option<String>,
    dialect: Dialect,
}

impl SourceStatement {
    /// Whether the statement can run other statements: CALL, a block, PREPARE or EXECUTE.
    fn can_run_others(&self) -> bool {
        matches!(self.kind, Kind::Call | Kind::Compound | Kind::Execute | Kind::Prepare)
    }
}

/// Why a program is not followed any further.
enum NotFollowed {
    /// It is unknown which statements the program runs; the text says why.
    Unclear(String),
    /// The connection to the node failed.
    Lost(ClusterError),
}

impl From<ClusterError> for NotFollowed {
    fn from(error: ClusterError) -> Self {
        match error {
            ClusterError::Server { message, .. } => Self::unclear(&sentence(format!("The server says: {message}"))),
            error => Self::Lost(error),
        }
    }
}

impl NotFollowed {
    fn unclear(why: &str) -> Self {
        Self::Unclear(format!("What it runs is unknown. {why} Write the statements that it runs into the migration."))
    }
}

type Followed<'a, T> = Pin<Box<dyn Future<Output = Result<T, NotFollowed>> + 'a>>;

struct CallExpander {
    scratch: Scratch,
    /// The number of user variables allocated to hold local variables.
    holders: usize,
    /// The number of steps interpreted so far.
    taken: usize,
    /// How certain the value of each assigned user variable is.
    uncertain: HashMap<String, Certainty>,
    /// Prepared texts by name, each with the database in which it was prepared.
    prepared: HashMap<String, (String, Option<String>)>,
    /// The CREATE statements of procedures by `database.name` in lower case, and the `sql_mode` that each runs in.
    procedures: BTreeMap<String, (String, Dialect)>,
    modes: HashMap<String, String>,
    /// The statements that the current source statement has expanded to so far. `steps` holds the session steps after the last.
    runs: Vec<Run>,
    steps: Vec<(Option<String>, String)>,
}

impl CallExpander {
    /// Returns the expansion of the current source statement, and resets for the next one.
    fn take(&mut self, frame: &Frame) -> Vec<Run> {
        if !self.steps.is_empty() {
            self.push(None, frame);
        }
        self.holders = 0;
        std::mem::take(&mut self.runs)
    }

    /// Adds a statement to the expansion, together with the session steps that precede it.
    fn push(&mut self, sql: Option<String>, frame: &Frame) {
        let steps = std::mem::take(&mut self.steps);
        self.runs.push(Run { sql, database: frame.database.clone(), steps, procedures: BTreeMap::new() });
    }

    /// Adds a session step: SQL that the run executes in its session, but that is no statement of the plan.
    fn push_session_step(&mut self, sql: String, frame: &Frame) {
        self.steps.push((frame.database.clone(), sql));
    }

    fn count_step(&mut self, depth: usize) -> Result<(), NotFollowed> {
        self.taken += 1;
        if depth > MAX_CALL_DEPTH || self.taken > MOST_STEPS {
            return Err(NotFollowed::unclear("It takes too many steps."));
        }
        Ok(())
    }

    /// Interprets steps in order. Returns the label of a LEAVE that ends them early.
    fn interpret_steps<'a>(
        &'a mut self,
        steps: &'a [ProgramStep],
        text: &'a str,
        frame: &'a mut Frame,
        depth: usize,
    ) -> Followed<'a, Option<String>> {
        Box::pin(async move {
            for step in steps {
                if let Some(sql) = step_as_sql(step, text, &[]).filter(|_| !matches!(step, ProgramStep::Run(_))) {
                    let block = frame.wrap_in_block(&sql, true, true);
                    if !reads_history(&sql, frame.dialect)
                        && let Some(routine) = self.summarize_routine(&block, frame).await?
                        && !self.is_worth_following(&routine, frame).await?
                    {
                        self.leave_to_server(block, &routine, frame);
                        continue;
                    }
                }
                if let Some(label) = self.interpret_step(step, text, frame, depth).await? {
                    return Ok(Some(label));
                }
            }
            Ok(None)
        })
    }

    async fn interpret_step(
        &mut self,
        step: &ProgramStep,
        text: &str,
        frame: &mut Frame,
        depth: usize,
    ) -> Result<Option<String>, NotFollowed> {
        match step {
            ProgramStep::Run(span) => self.interpret_statement(span.of(text), frame, depth).await.map(|()| None),
            ProgramStep::Leave(label) => Ok(Some(label.clone())),
            ProgramStep::Block(block) => self.interpret_block(block, text, frame, depth).await,
            ProgramStep::If(branches) => {
                for (condition, steps) in branches {
                    if self.holds(condition.map(|condition| condition.of(text)), frame).await? {
                        return self.interpret_steps(steps, text, frame, depth).await;
                    }
                }
                Ok(None)
            }
            ProgramStep::While(condition, steps) => {
                let mut leaves = None;
                while leaves.is_none() && self.holds(Some(condition.of(text)), frame).await? {
                    leaves = self.interpret_steps(steps, text, frame, depth).await?;
                }
                Ok(leaves)
            }
        }
    }

    async fn interpret_block(
        &mut self,
        block: &Block,
        text: &str,
        frame: &mut Frame,
        depth: usize,
    ) -> Result<Option<String>, NotFollowed> {
        let outer = frame.clone();
        frame.add_handlers(block);
        let leaves = self.interpret_steps(&block.steps, text, frame, depth).await?;
        *frame = outer;
        Ok(leaves.filter(|label| *label != block.label))
    }

    /// Interprets one statement, following it if it runs others.
    async fn interpret_statement(&mut self, sql: &str, frame: &mut Frame, depth: usize) -> Result<(), NotFollowed> {
        self.count_step(depth)?;
        let quoted = with_quoted_target(sql, frame.dialect, |name| frame.locals.contains_key(name));
        let sql = quoted.as_deref().unwrap_or(sql);
        let tokens = tokens(sql, frame.dialect);
        if let Some(statement) = ProgramStatement::read(sql, frame.dialect, &tokens) {
            return self.interpret_program_statement(sql, statement, frame, depth).await;
        }
        if tokens.first().is_some_and(|first| first.is_word(sql, "SIGNAL")) {
            let signal = crate::report::run::one_line(&sql::without_secrets(sql));
            return Err(NotFollowed::Unclear(format!("On this database it comes to `{signal}`.")));
        }
        let tree = crate::ddl::parse(sql, frame.dialect);
        match tree.kind {
            Kind::Set | Kind::Query | Kind::Do => self.interpret_session_statement(sql, &tree, frame, depth).await?,
            Kind::Deallocate => {
                let name = tokens.last().map(|name| name.unquoted(sql, frame.dialect).to_lowercase());
                self.prepared.remove(&name.unwrap_or_default());
            }
            Kind::Use => {}
            Kind::Show | Kind::Explain | Kind::Help => {
                if matches!(role(&tree, sql, frame.dialect), StatementRole::Unsupported(_)) {
                    self.push(Some(sql.to_owned()), frame);
                }
            }
            Kind::Execute => return Err(NotFollowed::unclear(NOT_PREPARED)),
            Kind::Compound | Kind::Call => Box::pin(self.expand_call_or_block(sql, tree.kind, frame, depth)).await?,
            Kind::CreateProcedure => {
                if let Some(name) = tree.objects.first() {
                    let name = name.qualified(frame.database.as_deref()).to_lowercase();
                    let mode = self.mode().await?;
                    self.modes.insert(name.clone(), mode);
                    self.procedures.insert(name, (sql.to_owned(), frame.dialect));
                }
                self.push(Some(sql.to_owned()), frame);
            }
            Kind::Unknown => return Err(NotFollowed::unclear(&format!("It runs `{}`.", sql::first_words(sql)))),
            kind if kind.class() == Class::Dml => self.change_rows(sql, frame),
            kind => {
                let played = is_rehearsed(kind, sql, frame.dialect)
                    && !matches!(role(&tree, sql, frame.dialect), StatementRole::Unsupported(_));
                if played {
                    self.scratch.outdate(&tree);
                    if tree.body == Body::Opaque {
                        return Err(NotFollowed::unclear(&format!(
                            "`{}` could not be read whole.",
                            sql::first_words(sql)
                        )));
                    }
                    if !self.scratch.rehearse_ddl(sql, &tree, frame).await? {
                        return Ok(());
                    }
                }
                self.push(Some(sql.to_owned()), frame);
            }
        }
        Ok(())
    }

    /// Interprets a CALL, DECLARE, PREPARE or EXECUTE.
    async fn interpret_program_statement(
        &mut self,
        sql: &str,
        statement: ProgramStatement<'_>,
        frame: &mut Frame,
        depth: usize,
    ) -> Result<(), NotFollowed> {
        let dialect = frame.dialect;
        let lower = |name: Token| name.unquoted(sql, dialect).to_lowercase();
        let written = |expression: &[Token]| text_of(sql, expression).unwrap_or_default();
        let ((text, database), using) = match statement {
            ProgramStatement::Call { .. } => {
                return Box::pin(self.expand_call_or_block(sql, Kind::Call, frame, depth)).await;
            }
            ProgramStatement::Declare { names, data_type, default } => {
                let kind =
                    text_of(sql, data_type).ok_or_else(|| NotFollowed::unclear("A DECLARE could not be read."))?;
                for name in names {
                    let local = self.declare_local(kind, text_of(sql, default).unwrap_or("NULL"), frame).await?;
                    frame.locals.insert(lower(name), local);
                }
                return Ok(());
            }
            ProgramStatement::Prepare { name, text } => {
                // The server forgets the earlier text of that name, whatever becomes of the new one.
                self.prepared.remove(&lower(name));
                let text = self.evaluate_sql_text(written(text), frame).await?;
                self.prepared.insert(lower(name), (text, frame.database.clone()));
                return Ok(());
            }
            ProgramStatement::ExecuteImmediate { text, using } => {
                ((self.evaluate_sql_text(written(text), frame).await?, frame.database.clone()), using)
            }
            ProgramStatement::Execute { name, using } => {
                (self.prepared.get(&lower(name)).cloned().ok_or_else(|| NotFollowed::unclear(NOT_PREPARED))?, using)
            }
        };
        let text = text.trim_end_matches(|char: char| char == ';' || char.is_whitespace());
        if !using.is_empty() {
            return self.with_parameters(text, written(using), &frame.in_database(database));
        }
        // A prepared statement cannot see the program's local variables.
        Box::pin(self.interpret_statement(text, &mut frame.without_locals().in_database(database), depth + 1)).await
    }

    /// Handles EXECUTE .. USING. Only the server can bind the parameters, so the text must not be DDL.
    fn with_parameters(&mut self, text: &str, using: &str, frame: &Frame) -> Result<(), NotFollowed> {
        let literal = match frame.dialect.no_backslash_escapes {
            true => format!("'{}'", text.replace('\'', "''")),
            false => quote_text(text),
        };
        let sql = frame.standalone_sql(&format!("EXECUTE IMMEDIATE {literal} {using}"), true);
        let routine = routine(&sql, frame.dialect, frame.database.as_deref(), &self.procedures);
        let routine = routine.ok_or_else(|| NotFollowed::unclear("It executes a schema change with parameters."))?;
        self.leave_to_server(sql, &routine, frame);
        Ok(())
    }

    /// Interprets a SET, a query or a DO.
    async fn interpret_session_statement(
        &mut self,
        sql: &str,
        tree: &Statement,
        frame: &Frame,
        depth: usize,
    ) -> Result<(), NotFollowed> {
        let is_setting = matches!(&tree.body, Body::Set(assignments)
            if assignments.iter().any(|one| one.scope != Scope::User && !frame.locals.contains_key(&one.name)));
        let is_understood = tree.kind != Kind::Set || matches!(tree.body, Body::Set(_));
        if is_setting || !is_understood {
            if !frame.locals_named_in(sql).is_empty() {
                return Err(NotFollowed::unclear("It gives a setting the value of one of its variables."));
            }
            self.push(Some(sql.to_owned()), frame);
            // Apply only settings that the plan allows. Others could, for example, make this session replicate.
            if role(tree, sql, frame.dialect) == StatementRole::Session {
                self.assign(sql, &frame.without_handlers()).await?;
            }
            return if depth > 0 { self.require_same_dialect(frame.dialect).await } else { Ok(()) };
        }
        if side_effect(sql, frame.dialect).is_none() {
            self.push_session_step(frame.standalone_sql(sql, true), frame);
            return self.assign(sql, frame).await;
        }
        let held = frame.with_user_variables(sql);
        if tree.kind == Kind::Set || !matches!(role(tree, &held, frame.dialect), StatementRole::LeftOut(_)) {
            // The statement calls a function that may write, so it counts as a row change.
            self.forget(SessionUse::of(&held, frame.dialect).sets);
            self.scratch.note_unknown_row_change();
            self.push(Some(frame.wrap_in_block(sql, true, true)), frame);
        }
        Ok(())
    }

    fn change_rows(&mut self, sql: &str, frame: &Frame) {
        self.scratch.note_row_change(sql, frame);
        if sql.contains('@') {
            self.forget(SessionUse::of(sql, frame.dialect).sets);
        }
        let names: Vec<String> = frame.locals_named_in(sql).into_keys().map(|name| quote_name(name)).collect();
        // Use a block if user variables cannot stand in, or if the extra step for them would reset ROW_COUNT().
        if names.is_empty()
            || frame.has_handlers()
            || !frame.can_use_user_variables(sql)
            || SessionUse::of(sql, frame.dialect).looks_back
        {
            return self.push(Some(frame.standalone_sql(sql, false)), frame);
        }
        // Pass the values through the declared types first, so that the user variables hold the converted values.
        self.push_session_step(frame.wrap_in_block(&format!("DO {}", names.join(", ")), true, false), frame);
        self.push(Some(frame.with_user_variables(sql)), frame);
    }

    /// Evaluates a statement that may set variables, where their values can be known.
    async fn assign(&mut self, sql: &str, frame: &Frame) -> Result<(), NotFollowed> {
        let uses = SessionUse::of(&frame.with_user_variables(sql), frame.dialect);
        let mut certainty = self.certainty(sql, &uses, frame);
        let is_set = crate::ddl::parse(sql, frame.dialect).kind == Kind::Set;
        if certainty != Certainty::Unknown && (is_set || !uses.sets.is_empty()) {
            match self.scratch.run_read_only(sql, frame).await {
                // The statement may refer to an object that the migration has yet to create.
                Err(NotFollowed::Unclear(_)) => certainty = Certainty::Unknown,
                asked => asked?,
            }
        }
        for name in uses.sets {
            // SELECT .. INTO without a row leaves the variable as it was, so it stays at least as uncertain as before.
            let before = self.uncertain.get(&name).copied().filter(|_| !is_set).unwrap_or(Certainty::Known);
            self.uncertain.insert(name, certainty.max(before));
        }
        Ok(())
    }

    fn certainty(&self, sql: &str, uses: &SessionUse, frame: &Frame) -> Certainty {
        let read = uses.reads.iter().filter_map(|name| self.uncertain.get(name)).copied();
        read.fold(self.scratch.certainty(sql, uses, frame), Certainty::max)
    }

    /// Marks user variables as unknown until the run.
    fn forget(&mut self, names: impl IntoIterator<Item = String>) {
        self.uncertain.extend(names.into_iter().map(|name| (name, Certainty::Unknown)));
    }

    /// Evaluates `value`, which decides what runs, and makes the run stop if it differs then. `proof` builds the SQL to compare.
    async fn evaluate_and_guard(
        &mut self,
        value: &str,
        proof: fn(&str) -> String,
        frame: &Frame,
    ) -> Result<Option<String>, NotFollowed> {
        let frame = &frame.without_handlers();
        let uses = SessionUse::of(&frame.with_user_variables(value), frame.dialect);
        let certainty = self.certainty(value, &uses, frame);
        if certainty == Certainty::Unknown {
            return Err(NotFollowed::Unclear(
                "Which statements it runs depends on what the migration does to rows before it, or on a value that cannot be \
                 computed beforehand. Apply the statements before it first, and the rest as a migration of its own."
                    .to_owned(),
            ));
        }
        self.scratch.run_read_only(&format!("SET {RESULT_VARIABLE} = {value}"), frame).await?;
        let rows = self.scratch.session.query(&format!("SELECT {RESULT_VARIABLE}, {}", proof(RESULT_VARIABLE))).await?;
        let Some(row) = rows.first() else { return Ok(None) };
        if let Some(expected) = row.get::<Option<String>>(1)?
            && certainty == Certainty::Known
            && (uses.reads_tables || uses.needs_session())
        {
            let check = format!(
                "IF NOT ({} <=> '{expected}') THEN SIGNAL SQLSTATE '45000' SET MESSAGE_TEXT = '{RESULT_DIFFERS_MESSAGE}'; END IF",
                proof(value)
            );
            self.push_session_step(frame.wrap_in_block(&check, false, false), frame);
        }
        Ok(row.get(0)?)
    }

    /// Evaluates the condition of an IF or WHILE. `None` stands for ELSE, and is true.
    async fn holds(&mut self, condition: Option<&str>, frame: &Frame) -> Result<bool, NotFollowed> {
        self.count_step(0)?;
        let Some(condition) = condition else { return Ok(true) };
        let answer = self.evaluate_and_guard(&format!("IF(({condition}), 1, 0)"), ToOwned::to_owned, frame).await?;
        Ok(answer.as_deref() == Some("1"))
    }

    /// Evaluates the expression of a PREPARE or EXECUTE IMMEDIATE to its SQL text.
    async fn evaluate_sql_text(&mut self, expression: &str, frame: &Frame) -> Result<String, NotFollowed> {
        // The run compares a hash, because the text may contain a password.
        let digest = |text: &str| format!("SHA2(CONVERT({text} USING utf8mb4), 256)");
        let text = self.evaluate_and_guard(&format!("({expression})"), digest, frame).await?;
        text.ok_or_else(|| NotFollowed::unclear("The text that it prepares is NULL."))
    }

    /// Expands a CALL or a compound block, or leaves it to the server if it has no DDL.
    async fn expand_call_or_block(
        &mut self,
        sql: &str,
        kind: Kind,
        frame: &Frame,
        depth: usize,
    ) -> Result<(), NotFollowed> {
        let whole = frame.standalone_sql(sql, true);
        let routine = self.summarize_routine(&whole, frame).await?;
        let key = called(sql, frame.dialect).map(|(database, name)| {
            format!("{}.{name}", database.or_else(|| frame.database.clone()).unwrap_or_default()).to_lowercase()
        });
        let procedure = key.and_then(|key| self.procedures.get(&key));
        if let Some(routine) = &routine
            && !procedure.is_some_and(|(text, dialect)| reads_history(text, *dialect))
            && !self.is_worth_following(routine, frame).await?
        {
            self.leave_to_server(whole, routine, frame);
            return Ok(());
        }
        let before = (self.runs.len(), self.steps.clone());
        let followed = match kind {
            Kind::Call => self.interpret_call(sql, frame, depth).await,
            _ => self.interpret_program(sql, frame, frame.without_locals(), &[], depth).await,
        };
        match (followed, routine) {
            (Err(NotFollowed::Unclear(_)), Some(routine)) => {
                self.runs.truncate(before.0);
                self.steps = before.1;
                self.leave_to_server(whole, &routine, frame);
                Ok(())
            }
            (followed, _) => followed,
        }
    }

    /// Whether a routine without DDL is expanded anyway: it only computes, perhaps SQL for later, or its row changes may need
    /// chunks.
    async fn is_worth_following(&mut self, routine: &Routine, frame: &Frame) -> Result<bool, NotFollowed> {
        const ROWS: &str = "SELECT table_rows FROM information_schema.tables WHERE table_schema = ? AND table_name = ?";
        for (database, table) in routine.named.iter().filter(|_| routine.unbounded) {
            let database = database.as_deref().or(frame.database.as_deref()).unwrap_or_default();
            let rows = self.scratch.session.query_with(ROWS, (database, table)).await?.scalar::<Option<u64>>()?;
            if rows.flatten().is_some_and(|rows| rows > MAX_ROWS_PER_TRANSACTION) {
                return Ok(true);
            }
        }
        Ok(routine.changed.is_empty())
    }

    fn leave_to_server(&mut self, sql: String, routine: &Routine, frame: &Frame) {
        self.scratch.note_unknown_row_change();
        for (text, dialect) in
            self.procedures.values().map(|(text, dialect)| (text, *dialect)).chain([(&sql, frame.dialect)])
        {
            sql::body(text, dialect).iter().for_each(|span| self.scratch.writes.note(span.of(text), dialect));
        }
        self.forget(routine.sets.clone());
        self.push(Some(sql), frame);
        if let Some(run) = self.runs.last_mut() {
            run.procedures.clone_from(&self.procedures);
        }
    }

    /// Summarises a call or block, loading the procedures that it calls. `None` if it has DDL, or a procedure cannot be read.
    async fn summarize_routine(&mut self, sql: &str, frame: &Frame) -> Result<Option<Routine>, NotFollowed> {
        let mut texts = vec![(sql.to_owned(), frame.dialect, frame.database.clone())];
        let mut seen = Vec::new();
        while let Some((text, dialect, home)) = texts.pop() {
            let inner = sql::body(&text, dialect).into_iter().map(|span| span.of(&text));
            for (database, name) in inner.chain([text.as_str()]).filter_map(|sql| called(sql, dialect)) {
                let name = (database.or_else(|| home.clone()), name);
                if seen.contains(&name) {
                    continue;
                }
                match self.procedure(&name, frame.dialect).await {
                    Ok((text, dialect, _)) => texts.push((text, dialect, name.0.clone())),
                    // An unreadable procedure is no error yet: its CALL may be in a branch that does not run.
                    Err(NotFollowed::Unclear(_)) => return Ok(None),
                    Err(lost) => return Err(lost),
                }
                seen.push(name);
            }
        }
        Ok(routine(sql, frame.dialect, frame.database.as_deref(), &self.procedures))
    }

    /// A procedure's CREATE statement, the dialect to parse it in, and its `sql_mode`. Cached after the first call.
    async fn procedure(
        &mut self,
        (database, name): &Name,
        dialect: Dialect,
    ) -> Result<(String, Dialect, String), NotFollowed> {
        let database = database.as_deref().unwrap_or_default();
        let key = format!("{database}.{name}").to_lowercase();
        if let Some(((text, dialect), mode)) = self.procedures.get(&key).zip(self.modes.get(&key)) {
            return Ok((text.clone(), *dialect, mode.clone()));
        }
        let show = format!("SHOW CREATE PROCEDURE {}.{}", quote_name(database), quote_name(name));
        let rows = self.scratch.session.query(&show).await?;
        let shown = rows.first().map(|row| Ok::<_, ClusterError>((row.get(1)?, row.get(2)?)));
        let (mode, text): (String, Option<String>) = shown.transpose()?.unwrap_or_default();
        let text = text.ok_or_else(|| NotFollowed::unclear("The account may not read the procedure's definition."))?;
        crate::sql::secrets::collect_routine(&text);
        let dialect = dialect.with_sql_mode(&mode);
        self.procedures.insert(key.clone(), (text.clone(), dialect));
        self.modes.insert(key, mode.clone());
        Ok((text, dialect, mode))
    }

    async fn interpret_call(&mut self, sql: &str, frame: &Frame, depth: usize) -> Result<(), NotFollowed> {
        let tokens = tokens(sql, frame.dialect);
        let Some(ProgramStatement::Call { database, name, arguments }) =
            ProgramStatement::read(sql, frame.dialect, &tokens)
        else {
            return Err(NotFollowed::unclear("It calls no procedure."));
        };
        let unquoted = |name: Token| name.unquoted(sql, frame.dialect).into_owned();
        let name = (database.map(unquoted).or_else(|| frame.database.clone()), unquoted(name));
        let (text, dialect, mode) = self.procedure(&name, frame.dialect).await?;
        if dialect != frame.dialect {
            return Err(NotFollowed::unclear("The procedure was made under another sql_mode."));
        }
        let arguments: Vec<&str> = arguments.into_iter().filter_map(|argument| text_of(sql, argument)).collect();
        // A procedure runs in the `sql_mode` of its creation. The caller's mode is restored afterwards.
        let callers = self.mode().await?;
        self.set_mode(&mode, frame).await?;
        let inside = frame.without_locals().in_database(name.0);
        self.interpret_program(&text, frame, inside, &arguments, depth).await?;
        self.set_mode(&callers, frame).await
    }

    async fn mode(&mut self) -> Result<String, ClusterError> {
        Ok(self.scratch.session.query("SELECT @@SESSION.sql_mode").await?.scalar()?.unwrap_or_default())
    }

    async fn set_mode(&mut self, mode: &str, frame: &Frame) -> Result<(), NotFollowed> {
        if self.mode().await? != mode {
            let sql = format!("SET sql_mode = '{mode}'");
            self.scratch.session.query(&sql).await?;
            self.push(Some(sql), frame);
        }
        Ok(())
    }

    /// Interprets a block, or a procedure with these arguments, which are evaluated in `caller`.
    async fn interpret_program(
        &mut self,
        sql: &str,
        caller: &Frame,
        mut inside: Frame,
        arguments: &[&str],
        depth: usize,
    ) -> Result<(), NotFollowed> {
        let program = program(sql, caller.dialect).map_err(|part| {
            let words = sql::first_words(sql.get(part.start as usize..).unwrap_or_default());
            NotFollowed::unclear(&format!("`{words}` is not followed."))
        })?;
        if program.parameters.len() != arguments.len() {
            return Err(NotFollowed::unclear("It is called with another number of arguments than it has parameters."));
        }
        for ((name, kind), argument) in program.parameters.iter().zip(arguments) {
            inside.locals.insert(name.clone(), self.declare_local(kind.of(sql).trim(), argument, caller).await?);
        }
        self.interpret_block(&program.body, sql, &mut inside, depth + 1).await.map(|_| ())
    }

    /// Declares a local variable: allocates the user variable that holds it, and assigns its initial value.
    async fn declare_local(&mut self, kind: &str, value: &str, frame: &Frame) -> Result<Local, NotFollowed> {
        self.holders += 1;
        let holder = format!("@galera_schema_{}", self.holders);
        let sql = format!("SET {holder} = {value}");
        self.interpret_session_statement(&sql, &crate::ddl::parse(&sql, frame.dialect), frame, 0).await?;
        Ok(Local { holder, kind: kind.to_owned() })
    }

    /// Fails unless this session's `sql_mode` parses quotes as `dialect` does.
    async fn require_same_dialect(&mut self, dialect: Dialect) -> Result<(), NotFollowed> {
        match has_same_dialect(&mut self.scratch.session, dialect).await? {
            true => Ok(()),
            false => Err(NotFollowed::unclear("The server reads its quotes in another sql_mode.")),
        }
    }
}
