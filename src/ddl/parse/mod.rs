//! Text to tree. Never fails: what is not understood is opaque.
//!
//! Reading is one pass over the statement's tokens, without recursion, so that neither deep parentheses nor a hundred
//! thousand clauses cost more than time in proportion to their length.

mod alter;
mod column;
mod create;
mod expr;
mod head;
mod key;
mod names;
mod options;
mod partition;
mod types;

use super::ast::{Assignment, Scope, Statement};
use crate::sql::{Cursor, Dialect, Lexer, Token, TokenKind};

/// Reads one statement, as [`crate::sql::split`] gives it.
pub fn parse(text: &str, dialect: Dialect) -> Statement {
    let mut all = Lexer::new(text, dialect).significant();
    let mut tokens: Vec<Token> = all.by_ref().take(2).collect();
    // Only the ends of a row change are read here, and between them may stand millions of values.
    if tokens.first().is_some_and(|verb| verb.is_any(text, &["INSERT", "REPLACE", "UPDATE", "DELETE"])) {
        tokens.extend(all.last());
    } else {
        tokens.reserve(text.len() / 8 + 32);
        tokens.extend(all);
    }
    let mut cursor = Cursor::new(text, dialect, &tokens);
    let set_statement = cursor.set_statement();
    let mark = cursor.mark();
    let (kind, objects, body) = cursor.statement();
    cursor.skip_all();
    let span = cursor.span_from(mark);
    Statement { kind, objects, body, set_statement, span }
}

impl Cursor<'_> {
    /// `SET STATEMENT a = 1, b = 2 FOR`, if the statement begins with it.
    fn set_statement(&mut self) -> Vec<Assignment> {
        let mut all = Vec::new();
        while self.are(&["SET", "STATEMENT"]) {
            let mark = self.mark();
            self.bump();
            self.bump();
            let Some(assignments) = self.list(|cursor| cursor.assignment(&["FOR"])).filter(|_| self.eat("FOR")) else {
                self.reset(mark);
                break;
            };
            all.extend(assignments);
        }
        all
    }

    /// `[GLOBAL] name = value`, up to a comma or one of the words.
    fn assignment(&mut self, until: &[&str]) -> Option<Assignment> {
        if (self.is("NAMES") || self.is_charset()) && !self.punct_at(1, b'=') && !self.punct_at(1, b':') {
            return self.names();
        }
        let mut scope = Scope::Session;
        if !self.punct_at(1, b'=') && !self.punct_at(1, b':') {
            if self.eat("GLOBAL") {
                scope = Scope::Global;
            } else {
                self.eat_any(&["SESSION", "LOCAL"]);
            }
        }
        let token = self.bump()?;
        let mut name = match token.kind {
            TokenKind::Variable => {
                let written = token.text(self.text);
                match written.strip_prefix("@@") {
                    Some(system) => system.to_ascii_lowercase(),
                    None => {
                        scope = Scope::User;
                        written.trim_start_matches('@').trim_matches(['`', '\'', '"']).to_ascii_lowercase()
                    }
                }
            }
            TokenKind::Word | TokenKind::Quoted => self.value(token).to_ascii_lowercase(),
            _ => return None,
        };
        while self.eat_punct(b'.') {
            name = format!("{name}.{}", self.ident()?.value.to_ascii_lowercase());
        }
        for (prefix, of) in [("global.", Scope::Global), ("session.", Scope::Session), ("local.", Scope::Session)] {
            if let Some(bare) = name.strip_prefix(prefix) {
                (scope, name) = (of, bare.to_owned());
            }
        }
        if !self.eat_equal() {
            return None;
        }
        let mark = self.mark();
        while !self.at_clause_end() && !self.is_any(until) && !self.is_punct(b';') {
            if self.is_punct(b'(') {
                self.parens()?;
            } else {
                self.bump();
            }
        }
        Some(Assignment { scope, name, value: self.span_from(mark) })
    }

    /// `NAMES x [COLLATE y]`, `CHARACTER SET x`: the character sets of the session, as one setting.
    fn names(&mut self) -> Option<Assignment> {
        if !self.eat("NAMES") {
            self.eat_charset();
        }
        let mark = self.mark();
        self.name_or_string()?;
        if self.eat("COLLATE") {
            self.name_or_string()?;
        }
        Some(Assignment { scope: Scope::Session, name: "names".to_owned(), value: self.span_from(mark) })
    }
}
