//! Evaluates a stored program's queries and conditions on a server while it is expanded, and tracks what is not yet knowable.
//!
//! Queries run in read-only transactions. Schema changes are rehearsed in scratch databases, so that later queries see them in
//! `information_schema`. Row changes are not rehearsed: whatever depends on them is unknown until the run.

use std::collections::BTreeSet;

use super::NotFollowed;
use super::frame::Frame;
use crate::cluster::{ClusterError, Session, quote_name};
use crate::ddl::ast::{Body, Kind, ObjectName, Operation, Statement};
use crate::dml::SessionUse;
use crate::engine::scratch::database::ScratchDatabase;
use crate::engine::scratch::session::{LIMIT, only_reading, still_on_trial};
use crate::plan::facts::TableName;
use crate::sql::{Token, quote_text, replaced, tokens};

/// How far a value can be known before the run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Certainty {
    /// The run will get the same value, unless clients change it.
    Known,
    /// The value comes from the clock or from chance, so any result is as good as another.
    Volatile,
    /// The value depends on earlier row changes of the migration.
    Unknown,
}

pub(super) struct Scratch {
    pub(super) session: Session,
    pub(super) copies: ScratchDatabase,
    /// The tables that stand in the scratch databases, as the migration leaves them so far.
    copied: BTreeSet<TableName>,
    /// Whether the migration has changed rows so far. Triggers and cascades may have spread that to any table.
    pub(super) changes_rows: bool,
    /// The lower-case names of tables and columns whose contents earlier schema changes have altered.
    outdated: BTreeSet<String>,
}

impl Scratch {
    pub(super) fn new(session: Session, copies: ScratchDatabase) -> Self {
        Self { session, copies, copied: BTreeSet::new(), changes_rows: false, outdated: BTreeSet::new() }
    }

    /// How far the result of this SQL can be known before the run, apart from the variables that it reads.
    pub(super) fn certainty(&self, sql: &str, uses: &SessionUse, frame: &Frame) -> Certainty {
        let tokens = tokens(sql, frame.dialect);
        let name = |token: &Token| token.unquoted(sql, frame.dialect).to_lowercase();
        let is_of_user =
            |next: &Token| next.is_name() && !["dual", "information_schema", "mysql"].contains(&&*name(next));
        let reads_rows = tokens.windows(2).any(|two| two[0].is_any(sql, &["FROM", "JOIN"]) && is_of_user(&two[1]));
        let is_outdated = || tokens.iter().any(|token| token.is_name() && self.outdated.contains(&name(token)));
        match () {
            () if uses.looks_back || reads_rows && (self.changes_rows || is_outdated()) => Certainty::Unknown,
            () if uses.is_volatile => Certainty::Volatile,
            () => Certainty::Known,
        }
    }

    /// Notes the tables and columns whose contents a schema change alters. Added ones need no note: the real server lacks them.
    pub(super) fn outdate(&mut self, tree: &Statement) {
        let mut is_whole = match &tree.body {
            Body::CreateTable(create) => create.or_replace,
            Body::AlterTable(alter) => alter.ignore,
            _ => !matches!(tree.kind, Kind::CreateIndex | Kind::DropIndex | Kind::CreateTrigger | Kind::DropTrigger),
        };
        for operation in tree.operations() {
            let columns = match operation {
                Operation::DropColumn { name, .. } => vec![name],
                Operation::ModifyColumn { column, .. } => vec![&column.name],
                Operation::ChangeColumn { old, column, .. } => vec![old, &column.name],
                Operation::RenameColumn { from, to, .. } => vec![from, to],
                Operation::RenameTable(_)
                | Operation::Partition(_)
                | Operation::ConvertCharset { .. }
                | Operation::Opaque => {
                    is_whole = true;
                    Vec::new()
                }
                _ => Vec::new(),
            };
            self.outdated.extend(columns.into_iter().map(|column| column.value.to_lowercase()));
        }
        self.outdated.extend(tree.touched().iter().filter(|_| is_whole).map(|table| table.name.value.to_lowercase()));
    }

    /// Runs a statement that only reads and sets variables, with the variables of its program.
    pub(super) async fn ask(&mut self, sql: &str, frame: &Frame) -> Result<(), NotFollowed> {
        let sql = self.as_changed(sql, &tokens(sql, frame.dialect)).await?;
        let home = frame.database.as_ref().map_or_else(String::new, |name| format!("USE {}; ", quote_name(name)));
        // Under SERIALIZABLE, even a SELECT in a transaction locks rows.
        let begin = format!("{home}SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; START TRANSACTION READ ONLY");
        self.session.query_all(&begin).await?;
        let answer = self.evaluate(&sql, frame).await;
        if self.session.is_usable() {
            self.session.roll_back().await?;
            // The statement may have changed session settings, so make sure again that nothing replicates.
            still_on_trial(&mut self.session).await?;
        }
        answer
    }

    async fn evaluate(&mut self, sql: &str, frame: &Frame) -> Result<(), NotFollowed> {
        let in_block = frame.needs_block(sql);
        let mut statements =
            only_reading(&mut self.session, sql, frame.dialect, frame.database.as_deref(), in_block).await?.map_err(
                |does| NotFollowed::unclear(&format!("To know it, a text would have to be evaluated that {does}.")),
            )?;
        if in_block {
            statements = vec![frame.block(&statements.join("; "), true, frame.passes_errors)];
        }
        for statement in statements {
            self.session.one(&statement, 2 * LIMIT).await?;
        }
        Ok(())
    }

    /// Rewrites `information_schema` references to views that show the tables as the migration has left them so far.
    async fn as_changed(&mut self, sql: &str, tokens: &[Token]) -> Result<String, NotFollowed> {
        let views = |at: usize, token: &Token| {
            let dot = tokens.get(at + 1).is_some_and(|next| next.is_punct(b'.'));
            let view =
                tokens.get(at + 2).filter(|_| dot && unquoted(token, sql).eq_ignore_ascii_case("information_schema"));
            view.map(|view| unquoted(view, sql).to_uppercase())
        };
        let Some(scratch) =
            self.copies.databases().next().filter(|_| !self.copied.is_empty()).map(|(_, scratch)| scratch.clone())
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

    /// Creates the scratch view that replaces one `information_schema` table. Returns false if that does not describe tables.
    async fn view(&mut self, scratch: &str, name: &str) -> Result<bool, NotFollowed> {
        let sql = "SELECT column_name FROM information_schema.columns WHERE table_schema = 'information_schema' AND \
                   table_name = ? ORDER BY ordinal_position";
        let rows = self.session.query_with(sql, (name,)).await?;
        let columns: Vec<String> = rows.column()?;
        let has = |wanted: &&&str| columns.iter().any(|column| column == **wanted);
        let Some(home) = ["TABLE_SCHEMA", "CONSTRAINT_SCHEMA"].iter().find(has) else { return Ok(false) };
        if !has(&&"TABLE_NAME") {
            return Ok(false);
        }
        let real = |column: &String| {
            let cases = self.copies.databases().fold(String::new(), |cases, (real, scratch)| {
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

    /// Rehearses a schema change on copies of its tables. Returns false if the server refuses it and a handler ignores the error.
    pub(super) async fn played(&mut self, sql: &str, names: &[ObjectName], frame: &Frame) -> Result<bool, NotFollowed> {
        let home = frame.database.as_deref();
        for name in names {
            let Some(database) = name.database_or(home) else { return Ok(true) };
            self.copies.add(&mut self.session, database, true).await?;
            let table = TableName::new(database, &name.name.value);
            if !self.copied.contains(&table) {
                self.copies.copy_one(&mut self.session, &table).await?;
                self.copied.insert(table);
            }
        }
        // An earlier query may have left the session in a real database.
        let home = home.unwrap_or_default();
        self.copies.add(&mut self.session, home, true).await?;
        let scratch = self.copies.of(home).cloned().unwrap_or_default();
        self.session.query(&format!("USE {}", quote_name(&scratch))).await?;
        let sql = self.copies.renamed(sql, frame.dialect);
        match self.session.one(&format!("SET STATEMENT foreign_key_checks = 0 FOR {sql}"), LIMIT).await {
            Err(ClusterError::Server { .. }) if frame.passes_errors => Ok(false),
            // The plan reports a refusal later, at this statement.
            Ok(_) | Err(ClusterError::Server { .. }) => Ok(true),
            Err(error) => Err(error.into()),
        }
    }
}

fn unquoted<'a>(token: &Token, sql: &'a str) -> &'a str {
    token.text(sql).trim_matches('`')
}
