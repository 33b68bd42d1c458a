//! The graph of a dump and of migration files, for those who have no cluster to ask.

use super::graph::TableGraph;
use super::server::Server;
use super::spelling::Form;
use super::statement::Ddl;
use crate::ddl::ast::{Body, Class, Statement};
use crate::ddl::parse;
use crate::sql::{Dialect, split};

/// How many tables a message names.
const MAX_TABLES_IN_MESSAGE: usize = 3;

/// A statement that can hang the cluster if a plain client sends it.
#[derive(Clone, Debug)]
pub(crate) struct Hazard {
    /// The tables whose writes it is not ordered against.
    tables: Vec<String>,
    /// `schema apply` knows a safe way.
    is_avoided: bool,
    /// One statement that any client can send in its place.
    pub(crate) instead: Option<String>,
    /// That statement names no other table, and is right on any server.
    pub(crate) is_certain: bool,
}

impl Hazard {
    pub(crate) fn danger(&self) -> String {
        let more = if self.tables.len() > MAX_TABLES_IN_MESSAGE { " and others" } else { "" };
        format!(
            "From a plain client it can hang the whole cluster while `{}`{more} gets writes, because of a foreign key or \
             trigger.",
            self.tables[..self.tables.len().min(MAX_TABLES_IN_MESSAGE)].join("` or `")
        )
    }

    pub(crate) const fn remedy(&self) -> &'static str {
        if self.is_avoided {
            "`schema apply` sends it in a safe form."
        } else {
            "`schema apply` asks first. Pause those writes."
        }
    }
}

/// Files seldom name their database, so tables are told apart by their own names alone.
#[derive(Clone, Debug)]
pub struct OfflineGraph(TableGraph);

impl OfflineGraph {
    pub(crate) fn of_dump(dump: &str, dialect: Dialect) -> Self {
        let server = Server {
            dialect,
            folds_names: false,
            reads_galera_comments: false,
            votes_on_ddl: false,
            requires_primary_key: false,
            rejects_rename: false,
            ignores_databases: true,
        };
        let mut graph = Self(TableGraph::new(server, Vec::new(), Vec::new(), Vec::new()));
        for statement in split(dump, &dialect).statements() {
            let tree = parse(statement.text, statement.dialect);
            // A dump drops only what it creates next.
            if !matches!(tree.body, Body::Drop(_)) {
                graph.follow(&tree, statement.text, statement.dialect);
            }
        }
        graph
    }

    /// Applies a statement, and says whether it could have hung the cluster.
    pub(crate) fn follow(&mut self, tree: &Statement, sql: &str, dialect: Dialect) -> Option<Hazard> {
        if tree.kind.class() != Class::Ddl && !super::locks::can_hang(tree.kind) {
            return None;
        }
        let server = self.0.server;
        let ddl = match sql.contains("/*") {
            true => Ddl::new(sql, dialect, None, server),
            false => Ddl::parsed(sql.to_owned(), tree.clone(), dialect, server),
        };
        let hazard = self.hazard(&ddl, sql);
        self.0.follow(&ddl);
        hazard
    }

    fn hazard(&self, ddl: &Ddl, written: &str) -> Option<Hazard> {
        if matches!(&ddl.tree.body, Body::CreateTable(create) if !create.or_replace) {
            return None;
        }
        let mut unordered = self.0.locks(ddl).unordered;
        // The statement may be a safe spelling already.
        if let Some((_, subqueries)) = written.split_once("DEFAULT (SELECT ") {
            unordered.retain(|table| !subqueries.contains(&table.quoted()));
        }
        unordered.first()?;
        let spelling = self.0.spelling(ddl, &unordered, false);
        let is_avoided = spelling.is_some() || ddl.tree.kind.is_of_trigger();
        let is_certain = spelling.as_ref().is_some_and(|it| it.named.is_empty());
        let is_qualified = ddl.tree.objects.iter().any(|name| name.database.is_some());
        let instead = match spelling.map(|it| it.form) {
            Some(Form::Statement(sql)) if (is_certain || !is_qualified) && ddl.sql == written => {
                Some(sql.trim().to_owned())
            }
            _ => None,
        };
        Some(Hazard { tables: unordered.into_iter().map(|it| it.table).collect(), is_avoided, instead, is_certain })
    }

    /// The names of a table's triggers.
    pub(crate) fn triggers_of(&self, table: &str) -> Vec<String> {
        let own = self.0.programs().iter().filter(|it| it.on.as_ref().is_some_and(|(on, _)| on.table == table));
        own.map(|trigger| trigger.object.name.clone()).collect()
    }
}
