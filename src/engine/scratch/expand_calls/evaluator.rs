//! Evaluates a stored program's queries and conditions on a server while it is expanded, and tracks what is not yet knowable.
//!
//! Queries run in read-only transactions. Schema changes are rehearsed in scratch databases, so that later queries see them in
//! `information_schema`. Row changes are not rehearsed: whatever depends on them is unknown until the run.

use std::collections::BTreeSet;

use super::NotFollowed;
use super::frame::Frame;
use super::lookup::Writes;
use crate::cluster::{ClusterError, Row, Session, quote_name};
use crate::ddl::ast::{Body, CreateSource, Kind, Operation, Statement};
use crate::dml::SessionUse;
use crate::engine::scratch::database::ScratchDatabase;
use crate::engine::scratch::session::{TRIAL_STATEMENT_TIMEOUT, read_only_statements, restore_trial_settings};
use crate::plan::facts::TableName;
use crate::server_error::TABLE_EXISTS_ERROR;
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
    changes_rows: bool,
    /// The tables that the migration has created, and not written to since. Their copies are as good as they are.
    empty: BTreeSet<TableName>,
    /// Those, and the ones that it has written to.
    created: BTreeSet<TableName>,
    pub(super) writes: Writes,
    /// The lower-case names of tables and columns whose contents earlier schema changes have altered.
    outdated: BTreeSet<String>,
}

impl Scratch {
    pub(super) fn new(session: Session, copies: ScratchDatabase) -> Self {
        let (copied, empty, created, writes, outdated) = Default::default();
        Self { session, copies, copied, changes_rows: false, empty, created, writes, outdated }
    }

    pub(super) fn note_unknown_row_change(&mut self) {
        self.changes_rows = true;
        self.empty.clear();
    }

    /// Notes a row change. If a trigger of an older table fills a new one after all, the run's own check stops it.
    pub(super) fn note_row_change(&mut self, sql: &str, frame: &Frame) {
        self.changes_rows = true;
        self.writes.note(sql, frame.dialect);
        let tokens = tokens(sql, frame.dialect);
        self.empty.retain(|table| {
            !tokens.iter().any(|it| it.unquoted(sql, frame.dialect).eq_ignore_ascii_case(&table.table))
        });
    }

    /// The empty table whose name begins at the token `at`, and how many tokens that name has.
    fn empty_table(&self, sql: &str, tokens: &[Token], at: usize, frame: &Frame) -> Option<(TableName, usize)> {
        tokens.get(at.checked_sub(1)?).filter(|before| before.is_any(sql, &["FROM", "JOIN"]))?;
        let name = |at: usize| tokens.get(at).filter(|it| it.is_name()).map(|it| it.unquoted(sql, frame.dialect));
        let found = match tokens.get(at + 1) {
            Some(dot) if dot.is_punct(b'.') => (TableName::new(name(at)?, name(at + 2)?), 3),
            // The tables after a comma would go unnoticed.
            Some(comma) if comma.is_punct(b',') => return None,
            _ => (TableName::new(frame.database.clone()?, name(at)?), 1),
        };
        let lacks_the_key = || self.created.contains(&found.0) && self.writes.spare_lookup(sql, frame.dialect);
        (self.empty.contains(&found.0) || lacks_the_key()).then_some(found)
    }

    /// How far the result of this SQL can be known before the run, apart from the variables that it reads.
    pub(super) fn certainty(&self, sql: &str, uses: &SessionUse, frame: &Frame) -> Certainty {
        let tokens = tokens(sql, frame.dialect);
        let name = |token: &Token| token.unquoted(sql, frame.dialect).to_lowercase();
        let is_of_user =
            |next: &Token| next.is_name() && !["dual", "information_schema", "mysql"].contains(&&*name(next));
        let reads_rows = (1..tokens.len()).any(|at| {
            tokens[at - 1].is_any(sql, &["FROM", "JOIN"])
                && is_of_user(&tokens[at])
                && self.empty_table(sql, &tokens, at, frame).is_none()
        });
        let is_outdated = || tokens.iter().any(|token| token.is_name() && self.outdated.contains(&name(token)));
        let is_changed = || self.changes_rows && !self.writes.spare_lookup(sql, frame.dialect);
        match () {
            () if uses.looks_back || reads_rows && (is_changed() || is_outdated()) => Certainty::Unknown,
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
    pub(super) async fn run_read_only(&mut self, sql: &str, frame: &Frame) -> Result<(), NotFollowed> {
        let words = tokens(sql, frame.dialect);
        let sql = replaced(sql, &words, |at, _| {
            let (table, length) = self.empty_table(sql, &words, at, frame)?;
            Some((length, TableName::new(self.copies.scratch_name_of(&table.database)?, table.table).quoted()))
        });
        let sql = self.redirect_information_schema(&sql, &tokens(&sql, frame.dialect)).await?;
        let home = frame.database.as_ref().map_or_else(String::new, |name| format!("USE {}; ", quote_name(name)));
        // Under SERIALIZABLE, even a SELECT in a transaction locks rows.
        let begin = format!("{home}SET TRANSACTION ISOLATION LEVEL REPEATABLE READ; START TRANSACTION READ ONLY");
        self.session.query_all(&begin).await?;
        let answer = self.evaluate(&sql, frame).await;
        if self.session.is_usable() {
            self.session.roll_back().await?;
            // The statement may have changed session settings, so make sure again that nothing replicates.
            restore_trial_settings(&mut self.session).await?;
        }
        answer
    }

    async fn evaluate(&mut self, sql: &str, frame: &Frame) -> Result<(), NotFollowed> {
        let in_block = frame.needs_block(sql);
        let mut statements =
            read_only_statements(&mut self.session, sql, frame.dialect, frame.database.as_deref(), in_block)
                .await?
                .map_err(|does| {
                    NotFollowed::unclear(&format!("To know it, a text would have to be evaluated that {does}."))
                })?;
        if in_block {
            statements = vec![frame.wrap_in_block(&statements.join("; "), true, true)];
        }
        for statement in statements {
            self.session.one(&statement, 2 * TRIAL_STATEMENT_TIMEOUT).await?;
        }
        Ok(())
    }

    /// Rewrites `information_schema` references to views that show the tables as the migration has left them so far.
    async fn redirect_information_schema(&mut self, sql: &str, tokens: &[Token]) -> Result<String, NotFollowed> {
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
            if self.create_info_schema_view(&scratch, &view).await? {
                made.insert(view);
            }
        }
        Ok(replaced(sql, tokens, |at, token| {
            let view = views(at, token).filter(|view| made.contains(view))?;
            Some((3, format!("{}.{}", quote_name(&scratch), quote_name(&view))))
        }))
    }

    /// Creates the scratch view that replaces one `information_schema` table. Returns false if that does not describe tables.
    async fn create_info_schema_view(&mut self, scratch: &str, name: &str) -> Result<bool, NotFollowed> {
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
    pub(super) async fn rehearse_ddl(
        &mut self,
        sql: &str,
        tree: &Statement,
        frame: &Frame,
    ) -> Result<bool, NotFollowed> {
        let (home, mut created) = (frame.database.as_deref(), None);
        if tree.kind == Kind::CreateTrigger {
            self.empty.clear();
            self.created.clear();
        }
        for name in tree.touched() {
            let Some(database) = name.database_or(home) else { return Ok(true) };
            self.copies.add(&mut self.session, database, true).await?;
            let table = TableName::new(database, &name.name.value);
            match &tree.body {
                Body::CreateTable(create)
                    if create.table == name && !matches!(create.source, Some(CreateSource::Query(_))) =>
                {
                    created = Some(table.clone());
                }
                _ if tree.renamed_tables().next().is_some() || tree.kind == Kind::DropTable => {
                    self.empty.remove(&table);
                    self.created.remove(&table);
                }
                _ => {}
            }
            if !self.copied.contains(&table) {
                self.copies.copy_one(&mut self.session, &table).await?;
                self.copied.insert(table);
            }
        }
        // An earlier query may have left the session in a real database.
        let home = home.unwrap_or_default();
        self.copies.add(&mut self.session, home, true).await?;
        let scratch = self.copies.scratch_name_of(home).cloned().unwrap_or_default();
        self.session.query(&format!("USE {}", quote_name(&scratch))).await?;
        let sql = self.copies.with_scratch_names(sql, frame.dialect);
        match self
            .session
            .one(&format!("SET STATEMENT foreign_key_checks = 0 FOR {sql}"), TRIAL_STATEMENT_TIMEOUT)
            .await
        {
            Ok(_) => {
                // IF NOT EXISTS leaves a note where the table was there.
                let was_there = |row: Row<'_>| row.get::<u16>(1).is_ok_and(|code| code == TABLE_EXISTS_ERROR);
                if created.is_some() && !self.session.query("SHOW WARNINGS").await?.iter().any(was_there) {
                    self.empty.extend(created.clone());
                    self.created.extend(created);
                }
                Ok(true)
            }
            // The plan reports an error that no handler ignores later, at this statement.
            Err(ClusterError::Server { code, sqlstate, .. }) => Ok(!frame.ignores(code, &sqlstate)),
            Err(error) => Err(error.into()),
        }
    }
}

fn unquoted<'a>(token: &Token, sql: &'a str) -> &'a str {
    token.text(sql).trim_matches('`')
}
