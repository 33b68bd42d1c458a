//! LOCK TABLES. A schema change needs the locks back, so the engine keeps other writers out by a fence until UNLOCK TABLES.

use std::io;

use tokio::sync::oneshot;

use super::Client;
use crate::endpoint::{BackendConnection, Lock, Request, Waiting};
use crate::plan::{OWN_SESSION_VARIABLE, locked_tables};
use crate::sql::{self, Dialect, TableName, TokenKind};

impl Client {
    /// Has the engine keep other writers out of the tables that the session is about to lock for writing.
    pub(super) async fn fence_before_lock(&mut self, text: &str) -> io::Result<()> {
        if !sql::tokens(text, self.dialect).iter().any(|token| token.is_word(text, "WRITE")) {
            return Ok(());
        }
        // LOCK TABLES does the first two itself. The triggers of the fence would wait for what they release.
        for sql in ["UNLOCK TABLES", "COMMIT", &format!("SET {OWN_SESSION_VARIABLE} = 1")] {
            self.backend.lock().await.ask(sql).await?;
        }
        let database = self.value("DATABASE()").await?;
        self.fence(locked_tables(text, self.dialect, database.as_deref())).await;
        Ok(())
    }

    /// Tells the engine which tables the session holds, and waits until that is in force.
    pub(super) async fn fence(&mut self, tables: Vec<TableName>) {
        let (waiting, done) = oneshot::channel();
        self.is_fenced = !tables.is_empty();
        let thread = self.registration.thread;
        let _ = self.shared.requests.send(Request::Lock(Lock { thread, tables }, Waiting { _client: waiting }));
        let _ = done.await;
    }

    /// Has the engine let other writers in again, once the session holds no table locks.
    pub(super) async fn lower_fence(&mut self) {
        if self.is_fenced && self.locks.is_none() {
            self.fence(Vec::new()).await;
        }
    }
}

/// Locks the tables again that LOCK TABLES has named, those that are still there.
pub(super) async fn lock_again(backend: &mut BackendConnection, locks: &str, dialect: Dialect) -> io::Result<()> {
    if backend.ask(locks).await?.error.is_none() {
        return Ok(());
    }
    let tokens = sql::tokens(locks, dialect);
    let mut there = Vec::new();
    for table in tokens.get(2..).unwrap_or_default().split(|token| token.kind == TokenKind::Punct(b',')) {
        let [first, .., last] = table else { continue };
        let table = &locks[first.span.start as usize..last.span.end as usize];
        if backend.ask(&format!("LOCK TABLES {table}")).await?.error.is_none() {
            there.push(table);
        }
    }
    if !there.is_empty() {
        backend.ask(&format!("LOCK TABLES {}", there.join(", "))).await?;
    }
    Ok(())
}
