//! Names, and the short phrases that many statements share.

use crate::ddl::ast::{Ident, LockWait, ObjectName};
use crate::sql::{Cursor, TokenKind};

impl Cursor<'_> {
    pub(super) fn if_exists(&mut self) -> bool {
        self.eat_all(&["IF", "EXISTS"])
    }

    pub(super) fn if_not_exists(&mut self) -> bool {
        self.eat_all(&["IF", "NOT", "EXISTS"])
    }

    /// Any identifier, quoted or not. Reserved words are not distinguished: the server did that before.
    pub(super) fn ident(&mut self) -> Option<Ident> {
        let token = self.peek(0).filter(|token| matches!(token.kind, TokenKind::Word | TokenKind::Quoted))?;
        self.bump();
        Some(Ident { value: self.value(token), span: token.span })
    }

    /// An identifier that names a database or a table, as the server keeps it.
    pub(super) fn folded(&self, ident: Ident) -> Ident {
        if self.dialect.folds_names { Ident { value: self.dialect.fold(&ident.value).into(), ..ident } } else { ident }
    }

    /// `name` or `db.name` of a table, a view or a sequence.
    pub(super) fn object_name(&mut self) -> Option<ObjectName> {
        let ObjectName { database, name } = self.program_name()?;
        Some(ObjectName { database, name: self.folded(name) })
    }

    /// The same of a trigger, a routine or an event. Their names keep their case.
    pub(super) fn program_name(&mut self) -> Option<ObjectName> {
        // A leading dot stands for the default database.
        let dot = self.eat_punct(b'.');
        let first = self.ident()?;
        if !dot && self.eat_punct(b'.') {
            return Some(ObjectName { database: Some(self.folded(first)), name: self.ident()? });
        }
        Some(ObjectName { database: None, name: first })
    }

    /// A column, which may come after its table: `a`, `t.a`, `db.t.a`, `.a`.
    pub(super) fn field(&mut self) -> Option<Ident> {
        self.eat_punct(b'.');
        let mut name = self.ident()?;
        while self.eat_punct(b'.') {
            name = self.ident()?;
        }
        Some(name)
    }

    pub(super) fn name_or_string(&mut self) -> Option<String> {
        match self.peek(0)?.kind {
            TokenKind::String => self.string(),
            _ => self.ident().map(|ident| ident.value),
        }
    }

    /// The same after an `=`, which may be left out.
    pub(super) fn assigned_name(&mut self) -> Option<String> {
        self.eat_equal();
        self.name_or_string()
    }

    /// WAIT n, NOWAIT.
    pub(super) fn lock_wait(&mut self) -> Option<LockWait> {
        if self.eat("NOWAIT") {
            return Some(LockWait::NoWait);
        }
        let mark = self.mark();
        if self.eat("WAIT")
            && let Some(token) = self.bump().filter(|token| token.kind == TokenKind::Number)
        {
            // A fraction is allowed, and cut.
            let whole = token.text(self.text).split('.').next().unwrap_or_default();
            return Some(LockWait::Seconds(whole.parse().unwrap_or(u64::MAX)));
        }
        self.reset(mark);
        None
    }
}
