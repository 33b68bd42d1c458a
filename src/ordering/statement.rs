//! A statement that is about to be sent, with its names resolved.

use super::graph::ForeignKey;
use super::server::Server;
use crate::ddl::ast::{Body, ColumnDef, Ident, Kind, ObjectName, Operation, References, ReferentialAction, Statement};
use crate::ddl::parse;
use crate::sql::{Dialect, Lexer, TableName, TokenKind, spliced};

pub(crate) struct Ddl {
    pub(super) written: String,
    /// The statement without the marks of executable comments, inside which no further one could be added.
    pub(super) sql: String,
    pub(super) tree: Statement,
    pub(super) dialect: Dialect,
    /// The default database.
    pub(super) database: String,
    pub(crate) server: Server,
    /// For TRUNCATE: the clauses that restore the FLOAT defaults which LIKE rounds. `None` if they could not be read.
    pub(crate) rounded_defaults: Option<Vec<String>>,
    /// For TRUNCATE where the server rejects LIKE: the exact CREATE TABLE of its table.
    pub(crate) definition: Option<String>,
}

impl Ddl {
    pub(crate) fn new(sql: &str, dialect: Dialect, database: Option<&str>, server: Server) -> Self {
        let marks = Lexer::new(sql, dialect).filter(|token| token.kind == TokenKind::CommentMark);
        let bare = spliced(sql, marks.map(|mark| (mark.span.range(), " ")));
        let (tree, database) = (parse(&bare, dialect), database.unwrap_or_default().to_owned());
        Self { written: sql.to_owned(), database, ..Self::parsed(bare, tree, dialect, server) }
    }

    /// A statement without executable comments, and without a default database.
    pub(super) fn parsed(sql: String, tree: Statement, dialect: Dialect, server: Server) -> Self {
        let (written, database) = (sql.clone(), String::new());
        Self { written, sql, tree, dialect, database, server, rounded_defaults: Some(Vec::new()), definition: None }
    }

    /// Another statement for the same session.
    pub(super) fn with_other_sql(&self, sql: &str) -> Self {
        Self::new(sql, self.dialect, Some(&self.database), self.server)
    }

    /// The table of a TRUNCATE.
    pub(crate) fn truncated(&self) -> Option<TableName> {
        let Body::TruncateTable { table, .. } = &self.tree.body else { return None };
        Some(self.name(table))
    }

    pub(super) fn is_serial(&self, column: &ColumnDef) -> bool {
        column.data_type.span.of(&self.sql).eq_ignore_ascii_case("SERIAL")
    }

    pub(super) fn name(&self, name: &ObjectName) -> TableName {
        self.name_in(&self.database, name)
    }

    pub(super) fn name_in(&self, database: &str, name: &ObjectName) -> TableName {
        self.server.fold(TableName::new(name.database_or(Some(database)).unwrap_or_default(), &name.name.value))
    }

    /// The database that the statement drops or replaces, as the server compares it.
    pub(super) fn dropped_database(&self) -> Option<String> {
        let name = match &self.tree.body {
            Body::Drop(drop) if self.tree.kind == Kind::DropDatabase => &drop.names.first()?.name,
            Body::Database(create) if create.or_replace => create.name.as_ref()?,
            _ => return None,
        };
        Some(self.server.fold(TableName::new(&name.value, "")).database)
    }

    /// The foreign keys that a CREATE or ALTER TABLE adds.
    pub(super) fn new_foreign_keys(&self) -> Vec<ForeignKey> {
        fn of_column(column: &ColumnDef) -> Option<(Option<&Ident>, &References)> {
            Some((None, column.references.as_ref()?))
        }
        let mut written = Vec::new();
        let child = match &self.tree.body {
            Body::CreateTable(create) => {
                written.extend(create.columns.iter().filter_map(of_column));
                written.extend(create.foreign_keys.iter().map(|key| (key.written_name(), &key.references)));
                self.name(&create.table)
            }
            Body::AlterTable(alter) => {
                for operation in alter.operations() {
                    match operation {
                        Operation::AddForeignKey(key) => written.push((key.written_name(), &key.references)),
                        other => written.extend(other.definition().and_then(of_column)),
                    }
                }
                self.name(&alter.table)
            }
            _ => return Vec::new(),
        };
        let changes_rows = |action| matches!(action, Some(ReferentialAction::Cascade | ReferentialAction::SetNull));
        let key = |(name, references): (Option<&Ident>, &References)| ForeignKey {
            name: name.map(|name| name.value.clone()).unwrap_or_default(),
            child: child.clone(),
            parent: self.name_in(&child.database, &references.table),
            cascades: changes_rows(references.on_delete) || changes_rows(references.on_update),
        };
        written.into_iter().map(key).collect()
    }
}
