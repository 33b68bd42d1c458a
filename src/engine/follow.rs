//! What a migration runs that its text does not say: procedures that it calls, blocks with conditions, and texts that it
//! prepares. Their steps are gone through one by one, as a server would. Conditions are asked of the server in transactions
//! that can only read. Schema changes are played in scratch databases, so that the conditions after them see them.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::pin::Pin;

use super::play::is_played;
use super::trial::{LIMIT, evaluate, on_trial, reads_alike, still_on_trial};
use super::twin::Twin;
use crate::cluster::{ClusterError, Connector, Node, Rows, Session, quote_name};
use crate::ddl::ast::{Body, Class, Kind, Scope};
use crate::ddl::model::Settings;
use crate::failure::sentence;
use crate::migration::{Direction, Migration, Runs, Text};
use crate::plan::facts::TableName;
use crate::plan::{Part, part};
use crate::queries::{called, changes};
use crate::sql::{Block, Dialect, Source, Step, Token, TokenKind, program, quote_text, replaced, tokens};

/// Calls within calls.
const DEEPEST: usize = 16;
/// Steps of one migration.
const MOST_STEPS: usize = 10_000;

/// Finds out what the calls, blocks and prepared texts of a migration run, and notes it in the texts. A migration without
/// any costs nothing.
///
/// # Errors
/// When the node does not answer, or the account may not make scratch databases. Only these were touched.
pub(super) async fn follow(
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
        let source = Source::new(&text.bytes);
        // What cannot be read is reported when the statements are drafted.
        let _ = Migration::read(&text.name, source.text(), dialect).each(way, &source, |statement| {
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
    if !statements.iter().any(SourceStatement::hides) {
        return Ok(());
    }
    let mut session = on_trial(connector, node).await?;
    let twin = Twin::new(&mut session, settings).await?;
    let mut follower = Follower {
        session,
        twin,
        copied: BTreeSet::new(),
        changes_rows: false,
        variables: 0,
        steps: 0,
        prepared: HashMap::new(),
        procedures: HashMap::new(),
        runs: Vec::new(),
    };
    let mut ended = Ok(());
    for found in &statements {
        let mut frame = Frame::new(found.database.clone(), found.dialect);
        let followed = match found.hides() {
            true => follower.reads_alike(found.dialect).await,
            false => Ok(()),
        };
        let followed = match followed {
            Ok(()) => follower.simple(&found.sql, &mut frame, 0).await,
            other => other,
        };
        let runs = std::mem::take(&mut follower.runs);
        let runs = match followed {
            Ok(()) => Runs::Statements(runs),
            Err(NotFollowed::Unclear(why)) => Runs::Unclear(why),
            Err(NotFollowed::Lost(error)) => {
                ended = Err(error);
                break;
            }
        };
        if found.hides() {
            texts[found.text].runs.insert(found.offset, runs);
        }
    }
    let Follower { session, twin, .. } = follower;
    twin.end(session).await?;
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
    /// Whether others run by it.
    fn hides(&self) -> bool {
        matches!(self.kind, Kind::Call | Kind::Compound | Kind::Execute | Kind::Prepare)
    }
}

/// Why a program is not followed any further.
enum NotFollowed {
    /// It is not known what it runs.
    Unclear(String),
    /// The node cannot be asked any more.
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

/// Where a statement stands.
#[derive(Clone)]
struct Frame {
    database: Option<String>,
    dialect: Dialect,
    /// The variables of the program, in lower case, and the session variables that hold their values.
    locals: HashMap<String, String>,
    passes_errors: bool,
}

impl Frame {
    fn new(database: Option<String>, dialect: Dialect) -> Self {
        Self { database, dialect, locals: HashMap::new(), passes_errors: false }
    }

    /// The same, where the variables of the program are not seen.
    fn without_locals(&self) -> Self {
        Self { locals: HashMap::new(), ..self.clone() }
    }

    /// The text with something else in the places of the program's variables.
    fn filled(&self, sql: &str, value: impl Fn(&str) -> String) -> String {
        if self.locals.is_empty() {
            return sql.to_owned();
        }
        let tokens = tokens(sql, self.dialect);
        let is =
            |at: Option<usize>, byte: u8| at.and_then(|at| tokens.get(at)).is_some_and(|token| token.is_punct(byte));
        replaced(sql, &tokens, |at, token| {
            let alone = !is(at.checked_sub(1), b'.') && !is(Some(at + 1), b'.') && !is(Some(at + 1), b'(');
            let name = || token.unquoted(sql, self.dialect).to_lowercase();
            let variable = if token.is_name() && alone { self.locals.get(&name()) } else { None };
            variable.map(|variable| (1, value(variable)))
        })
    }
}

type Followed<'a, T> = Pin<Box<dyn Future<Output = Result<T, NotFollowed>> + 'a>>;

struct Follower {
    session: Session,
    twin: Twin,
    /// The tables that stand in the scratch databases, as the migration leaves them so far.
    copied: BTreeSet<TableName>,
    /// The migration has changed rows before.
    changes_rows: bool,
    variables: usize,
    steps: usize,
    prepared: HashMap<String, String>,
    procedures: HashMap<String, (String, Dialect)>,
    /// What the current statement runs, so far.
    runs: Vec<String>,
}

impl Follower {
    /// Goes through steps. Gives the label of a block that is to be left.
    fn steps<'a>(
        &'a mut self,
        steps: &'a [Step],
        text: &'a str,
        frame: &'a mut Frame,
        depth: usize,
    ) -> Followed<'a, Option<String>> {
        Box::pin(async move {
            for step in steps {
                let leaves = match step {
                    Step::Run(span) => {
                        self.simple(span.of(text), frame, depth).await?;
                        None
                    }
                    Step::Leave(label) => Some(label.clone()),
                    Step::Block(block) => self.block(block, text, frame, depth).await?,
                    Step::If(branches) => {
                        let mut leaves = None;
                        for (condition, steps) in branches {
                            let holds = match condition {
                                Some(condition) => self.holds(condition.of(text), frame).await?,
                                None => true,
                            };
                            if holds {
                                leaves = self.steps(steps, text, frame, depth).await?;
                                break;
                            }
                        }
                        leaves
                    }
                    Step::While(condition, steps) => {
                        let mut leaves = None;
                        while leaves.is_none() && self.holds(condition.of(text), frame).await? {
                            leaves = self.steps(steps, text, frame, depth).await?;
                        }
                        leaves
                    }
                };
                if leaves.is_some() {
                    return Ok(leaves);
                }
            }
            Ok(None)
        })
    }

    async fn block(
        &mut self,
        block: &Block,
        text: &str,
        frame: &mut Frame,
        depth: usize,
    ) -> Result<Option<String>, NotFollowed> {
        let before = (frame.locals.clone(), frame.passes_errors);
        frame.passes_errors |= block.passes_errors;
        let leaves = self.steps(&block.steps, text, frame, depth).await?;
        (frame.locals, frame.passes_errors) = before;
        Ok(leaves.filter(|label| *label != block.label))
    }

    /// Goes through a statement that may run others.
    async fn simple(&mut self, sql: &str, frame: &mut Frame, depth: usize) -> Result<(), NotFollowed> {
        self.steps += 1;
        if depth > DEEPEST || self.steps > MOST_STEPS {
            return Err(NotFollowed::unclear("It takes too many steps."));
        }
        let tokens = tokens(sql, frame.dialect);
        let is = |at: usize, word: &str| tokens.get(at).is_some_and(|token| token.is_word(sql, word));
        let name = |at: usize| tokens.get(at).map_or_else(String::new, |token| token.text(sql).to_lowercase());
        let from =
            |at: usize| tokens.get(at).and_then(|token| sql.get(token.span.start as usize..)).unwrap_or_default();
        if is(0, "DECLARE") {
            return self.declare(sql, &tokens, frame).await;
        }
        let tree = crate::ddl::parse(sql, frame.dialect);
        match tree.kind {
            Kind::Set => {
                let own = |name: &str| frame.locals.contains_key(name);
                let only_variables = matches!(&tree.body, Body::Set(assignments)
                    if assignments.iter().all(|one| one.scope == Scope::User || own(&one.name)));
                if !only_variables {
                    self.runs.push(sql.to_owned());
                }
                // The plan refuses the others, such as those that would have this session replicate.
                if only_variables || part(&tree, sql, frame.dialect) == Part::Session {
                    self.ask(&frame.filled(sql, ToOwned::to_owned), frame).await?;
                }
                if depth > 0 && !only_variables {
                    self.reads_alike(frame.dialect).await?;
                }
            }
            Kind::Query if tokens.iter().any(|token| token.is_word(sql, "INTO") || token.is_punct(b':')) => {
                let filled = frame.filled(sql, ToOwned::to_owned);
                match part(&tree, &filled, frame.dialect) {
                    Part::Foreign(_) => self.runs.push(sql.to_owned()),
                    _ => drop(self.ask(&filled, frame).await?),
                }
            }
            Kind::Deallocate | Kind::Use => {}
            Kind::Query | Kind::Show | Kind::Explain | Kind::Help | Kind::Do => {
                if matches!(part(&tree, sql, frame.dialect), Part::Foreign(_) | Part::Rows) {
                    self.runs.push(sql.to_owned());
                }
            }
            Kind::Prepare if is(2, "FROM") => {
                let text = self.text(from(3), frame).await?;
                self.prepared.insert(name(1), text);
            }
            Kind::Execute if tokens.iter().any(|token| token.is_word(sql, "USING")) => {
                return Err(NotFollowed::unclear("It executes a text with parameters."));
            }
            Kind::Execute => {
                let text = match is(1, "IMMEDIATE") {
                    true => self.text(from(2), frame).await?,
                    false => match self.prepared.get(&name(1)) {
                        Some(text) => text.clone(),
                        None => return Err(NotFollowed::unclear("Its text was not prepared in this migration.")),
                    },
                };
                // It does not see the program's variables.
                let mut outside = frame.without_locals();
                let text = text.trim_end_matches(|char: char| char == ';' || char.is_whitespace());
                Box::pin(self.simple(text, &mut outside, depth + 1)).await?;
            }
            Kind::Compound => self.program(sql, frame, &[], depth).await?,
            Kind::CreateProcedure => {
                if let Some(name) = tree.objects.first() {
                    let name = name.qualified(frame.database.as_deref()).to_lowercase();
                    self.procedures.insert(name, (sql.to_owned(), frame.dialect));
                }
                if depth > 0 {
                    self.runs.push(sql.to_owned());
                }
            }
            Kind::Call => {
                let before = self.runs.len();
                match self.call(sql, &tokens, frame, depth).await {
                    // What cannot be followed may run as it is, where it changes rows only.
                    Err(NotFollowed::Unclear(_)) if depth == 0 && self.only_changes_rows(sql, frame) => {
                        self.runs.truncate(before);
                        self.runs.push(sql.to_owned());
                        self.changes_rows = true;
                    }
                    called => called?,
                }
            }
            Kind::Unknown => return Err(NotFollowed::unclear(&format!("It runs `{}`.", crate::sql::first_words(sql)))),
            kind => {
                let changes_rows = kind.class() == Class::Dml;
                let sql = if changes_rows { self.with_values(sql, frame).await? } else { sql.to_owned() };
                if matches!(part(&tree, &sql, frame.dialect), Part::Foreign(_)) {
                    self.runs.push(sql);
                    return Ok(());
                }
                let played = is_played(kind, &sql, frame.dialect);
                if played && tree.body == Body::Opaque {
                    return Err(NotFollowed::unclear(&format!(
                        "`{}` could not be read whole.",
                        crate::sql::first_words(&sql)
                    )));
                }
                if played && !self.played(&sql, &tree.touched(), frame).await? {
                    return Ok(());
                }
                self.changes_rows |= changes_rows;
                self.runs.push(sql);
            }
        }
        Ok(())
    }

    /// Runs a block, or a procedure with these arguments.
    async fn program(
        &mut self,
        sql: &str,
        frame: &mut Frame,
        arguments: &[&str],
        depth: usize,
    ) -> Result<(), NotFollowed> {
        let program = program(sql, frame.dialect).map_err(|part| {
            let words = crate::sql::first_words(sql.get(part.start as usize..).unwrap_or_default());
            NotFollowed::unclear(&format!("`{words}` is not followed."))
        })?;
        let mut inner = frame.without_locals();
        if program.parameters.len() != arguments.len() {
            return Err(NotFollowed::unclear("It is called with another number of arguments than it has parameters."));
        }
        for (parameter, argument) in program.parameters.iter().zip(arguments) {
            let variable = self.variable();
            self.ask(&format!("SET {variable} = {}", frame.filled(argument, ToOwned::to_owned)), frame).await?;
            inner.locals.insert(parameter.clone(), variable);
        }
        self.block(&program.body, sql, &mut inner, depth + 1).await.map(|_| ())
    }

    async fn call(&mut self, sql: &str, tokens: &[Token], frame: &mut Frame, depth: usize) -> Result<(), NotFollowed> {
        let open = tokens.iter().position(|token| token.is_punct(b'(')).unwrap_or(tokens.len());
        let names: Vec<String> = tokens[1..open]
            .iter()
            .filter(|token| !token.is_punct(b'.'))
            .map(|token| token.unquoted(sql, frame.dialect).into_owned())
            .collect();
        let (database, name) = match names.as_slice() {
            [name] => (frame.database.clone().unwrap_or_default(), name),
            [database, name] => (database.clone(), name),
            _ => return Err(NotFollowed::unclear("It calls no procedure.")),
        };
        let (text, dialect) = match self.procedures.get(&format!("{database}.{name}").to_lowercase()) {
            Some(known) => known.clone(),
            None => {
                let show = format!("SHOW CREATE PROCEDURE {}.{}", quote_name(&database), quote_name(name));
                let rows = self.session.query(&show).await?;
                let shown = rows.first().map(|row| Ok::<_, ClusterError>((row.get(1)?, row.get(2)?)));
                let (mode, text): (String, Option<String>) = shown.transpose()?.unwrap_or_default();
                let text =
                    text.ok_or_else(|| NotFollowed::unclear("The account may not read the procedure's definition."))?;
                (text, frame.dialect.with_sql_mode(&mode))
            }
        };
        if dialect != frame.dialect {
            return Err(NotFollowed::unclear("The procedure was made under another sql_mode."));
        }
        let arguments = arguments(sql, tokens.get(open..).unwrap_or_default());
        // Arguments may name variables of the caller.
        let mut inside = Frame { database: Some(database), ..frame.clone() };
        Box::pin(self.program(&text, &mut inside, &arguments, depth)).await
    }

    /// Whether a call names a procedure that the migration has made, and that changes rows only.
    fn only_changes_rows(&self, sql: &str, frame: &Frame) -> bool {
        let Some((home, name)) = called(sql, frame.dialect) else { return false };
        let home = home.or_else(|| frame.database.clone()).unwrap_or_default();
        let known = self.procedures.get(&format!("{home}.{name}").to_lowercase());
        known.is_some_and(|(text, dialect)| changes(text, *dialect).is_some())
    }

    /// `DECLARE a, b INT DEFAULT 0`
    async fn declare(&mut self, sql: &str, tokens: &[Token], frame: &mut Frame) -> Result<(), NotFollowed> {
        let default = tokens.iter().position(|token| token.is_word(sql, "DEFAULT"));
        let value = default.and_then(|at| tokens.get(at + 1)).map_or("NULL", |token| &sql[token.span.start as usize..]);
        let value = frame.filled(value, ToOwned::to_owned);
        let mut rest = tokens.get(1..).unwrap_or_default();
        while let [name, more @ ..] = rest {
            let variable = self.variable();
            self.ask(&format!("SET {variable} = {value}"), frame).await?;
            frame.locals.insert(name.unquoted(sql, frame.dialect).to_lowercase(), variable);
            match more {
                [comma, others @ ..] if comma.is_punct(b',') => rest = others,
                _ => break,
            }
        }
        Ok(())
    }

    fn variable(&mut self) -> String {
        self.variables += 1;
        format!("@galera_schema_{}", self.variables)
    }

    /// Whether a condition holds.
    async fn holds(&mut self, condition: &str, frame: &Frame) -> Result<bool, NotFollowed> {
        self.steps += 1;
        if self.steps > MOST_STEPS {
            return Err(NotFollowed::unclear("It takes too many steps."));
        }
        let condition = frame.filled(condition, ToOwned::to_owned);
        let rows = self.ask(&format!("SELECT IF(({condition}), 1, 0)"), frame).await?;
        Ok(rows.scalar::<i64>()? == Some(1))
    }

    /// The text that an expression comes to.
    async fn text(&mut self, expression: &str, frame: &Frame) -> Result<String, NotFollowed> {
        let expression = frame.filled(expression, ToOwned::to_owned);
        let rows = self.ask(&format!("SELECT {expression}"), frame).await?;
        rows.scalar::<Option<String>>()?
            .flatten()
            .ok_or_else(|| NotFollowed::unclear("The text that it prepares is NULL."))
    }

    /// A row change with the values of the program's variables in it.
    async fn with_values(&mut self, sql: &str, frame: &Frame) -> Result<String, NotFollowed> {
        let mut values = BTreeMap::new();
        for variable in frame.locals.values() {
            let rows = self.session.query(&format!("SELECT QUOTE({variable})")).await?;
            values.insert(variable.clone(), rows.scalar::<String>()?.unwrap_or_default());
        }
        Ok(frame.filled(sql, |variable| values.get(variable).cloned().unwrap_or_default()))
    }

    /// Whether the server reads quotes in this session as the text was read here.
    async fn reads_alike(&mut self, dialect: Dialect) -> Result<(), NotFollowed> {
        match reads_alike(&mut self.session, dialect).await? {
            true => Ok(()),
            false => Err(NotFollowed::unclear("The server reads its quotes in another sql_mode.")),
        }
    }

    /// Asks the server in a transaction in which nothing can be written.
    async fn ask(&mut self, sql: &str, frame: &Frame) -> Result<Rows, NotFollowed> {
        let tokens = tokens(sql, frame.dialect);
        let reads = |(at, token): (usize, &Token)| {
            token.is_any(sql, &["FROM", "JOIN"])
                && tokens.get(at + 1).is_some_and(|next| {
                    !next.is_punct(b'(') && !next.is_any(sql, &["information_schema", "dual", "mysql"])
                })
        };
        if self.changes_rows && tokens.iter().enumerate().any(reads) {
            return Err(NotFollowed::unclear("It reads rows, and the migration changes rows before it."));
        }
        let sql = self.as_changed(sql, &tokens).await?;
        let home = frame.database.as_ref().map_or_else(String::new, |name| format!("USE {}; ", quote_name(name)));
        self.session.query_all(&format!("{home}START TRANSACTION READ ONLY")).await?;
        let answer = evaluate(&mut self.session, &sql, frame.dialect, frame.database.as_deref()).await;
        if self.session.is_usable() {
            self.session.query("ROLLBACK").await?;
            // What is made here must never reach the other nodes.
            still_on_trial(&mut self.session).await?;
        }
        let evaluated =
            |does: String| NotFollowed::unclear(&format!("To know it, a text would have to be evaluated that {does}."));
        answer?.map_err(evaluated)
    }

    /// The question with views in the place of `information_schema` that show the tables as the migration leaves them.
    async fn as_changed(&mut self, sql: &str, tokens: &[Token]) -> Result<String, NotFollowed> {
        let views = |at: usize, token: &Token| {
            let dot = tokens.get(at + 1).is_some_and(|next| next.is_punct(b'.'));
            let view =
                tokens.get(at + 2).filter(|_| dot && unquoted(token, sql).eq_ignore_ascii_case("information_schema"));
            view.map(|view| unquoted(view, sql).to_uppercase())
        };
        let Some(scratch) =
            self.twin.databases().next().filter(|_| !self.copied.is_empty()).map(|(_, scratch)| scratch.clone())
        else {
            return Ok(sql.to_owned());
        };
        let named: BTreeSet<String> = tokens.iter().enumerate().filter_map(|(at, token)| views(at, token)).collect();
        let mut made = BTreeSet::new();
        for view in named {
            if self.view(&scratch, &view).await? {
                made.insert(view);
            }
        }
        Ok(replaced(sql, tokens, |at, token| {
            let view = views(at, token).filter(|view| made.contains(view))?;
            Some((3, format!("{}.{}", quote_name(&scratch), quote_name(&view))))
        }))
    }

    /// Makes the view that stands for one of `information_schema`; not where it does not speak of tables.
    async fn view(&mut self, scratch: &str, name: &str) -> Result<bool, NotFollowed> {
        let sql = "SELECT column_name FROM information_schema.columns WHERE table_schema = 'information_schema' AND \
                   table_name = ? ORDER BY ordinal_position";
        let rows = self.session.query_with(sql, (name,)).await?;
        let columns: Vec<String> = rows.iter().map(|row| row.get(0)).collect::<Result<_, _>>()?;
        let has = |wanted: &&&str| columns.iter().any(|column| column == **wanted);
        let Some(home) = ["TABLE_SCHEMA", "CONSTRAINT_SCHEMA"].iter().find(has) else { return Ok(false) };
        if !has(&&"TABLE_NAME") {
            return Ok(false);
        }
        let real = |column: &String| {
            let cases = self.twin.databases().fold(String::new(), |cases, (real, scratch)| {
                format!("{cases} WHEN {} THEN {}", quote_text(scratch), quote_text(real))
            });
            match column.ends_with("_SCHEMA") {
                true => format!("CASE `{column}`{cases} ELSE `{column}` END AS `{column}`"),
                false => format!("`{column}`"),
            }
        };
        let columns: Vec<String> = columns.iter().map(real).collect();
        let gone: Vec<String> = self
            .copied
            .iter()
            .map(|table| format!("({}, {})", quote_text(&table.database), quote_text(&table.table)))
            .collect();
        let create = format!(
            "CREATE OR REPLACE ALGORITHM = TEMPTABLE VIEW {}.{} AS SELECT {} FROM information_schema.{} WHERE (`{home}`, \
             `TABLE_NAME`) NOT IN ({})",
            quote_name(scratch),
            quote_name(name),
            columns.join(", "),
            quote_name(name),
            gone.join(", ")
        );
        self.session.query(&create).await?;
        Ok(true)
    }

    /// Plays a schema change on copies of its tables. Says whether it counts: not when the server refuses it and the program
    /// passes over errors.
    async fn played(
        &mut self,
        sql: &str,
        names: &[crate::ddl::ast::ObjectName],
        frame: &Frame,
    ) -> Result<bool, NotFollowed> {
        let home = frame.database.as_deref();
        for name in names {
            let Some(database) = name.database_or(home) else { return Ok(true) };
            self.twin.add(&mut self.session, database, true).await?;
            let table = TableName::new(database, &name.name.value);
            if !self.copied.contains(&table) {
                self.twin.copy_one(&mut self.session, &table).await?;
                self.copied.insert(table);
            }
        }
        // A question before has left the session in a real one.
        let home = home.unwrap_or_default();
        self.twin.add(&mut self.session, home, true).await?;
        let scratch = self.twin.of(home).cloned().unwrap_or_default();
        self.session.query(&format!("USE {}", quote_name(&scratch))).await?;
        let sql = self.twin.renamed(sql, frame.dialect);
        match self.session.one(&format!("SET STATEMENT foreign_key_checks = 0 FOR {sql}"), LIMIT).await {
            Err(ClusterError::Server { .. }) if frame.passes_errors => Ok(false),
            // The plan says so in its place.
            Ok(_) | Err(ClusterError::Server { .. }) => Ok(true),
            Err(error) => Err(error.into()),
        }
    }
}

fn unquoted<'a>(token: &Token, sql: &'a str) -> &'a str {
    token.text(sql).trim_matches('`')
}

/// The texts between the parentheses of a call.
fn arguments<'a>(sql: &'a str, tokens: &[Token]) -> Vec<&'a str> {
    let (mut found, mut depth, mut start) = (Vec::new(), 0, None);
    for token in tokens {
        let ends = match token.kind {
            TokenKind::Punct(b'(') => {
                depth += 1;
                if depth == 1 {
                    start = Some(token.span.end as usize);
                    continue;
                }
                false
            }
            TokenKind::Punct(b')') => {
                depth -= 1;
                depth == 0
            }
            TokenKind::Punct(b',') => depth == 1,
            _ => false,
        };
        if ends && let Some(from) = start {
            let text = sql[from..token.span.start as usize].trim();
            // `p()` has none.
            if !text.is_empty() {
                found.push(text);
            }
            start = Some(token.span.end as usize);
        }
    }
    found
}
