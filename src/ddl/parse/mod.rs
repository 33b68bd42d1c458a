//! Text to tree. Never fails: what is not understood is opaque.
//!
//! Reading is one pass over the statement's tokens, without recursion, so that neither deep parentheses nor a hundred
//! thousand clauses cost more than time in proportion to their length.
//!
//! `ddl::parse` knows every clause of ALTER TABLE up to 11.8 and the definitions of CREATE TABLE; CREATE and DROP INDEX; RENAME,
//! TRUNCATE and DROP; table maintenance; views, sequences and databases; and of all other statements the head.
//! `SET STATEMENT .. FOR` is kept aside, and the statement after it is what counts. Reserved words are not distinguished from
//! names, except where the grammar would be ambiguous: the server decides that.
//!
//! Expressions are kept as text with what a judgement needs: columns read, functions called, whether a variable, a subquery or a
//! volatile function is in it.
//!
//! sqlparser 0.63 reads queries (`src/dml`, `src/usage`), and checks our expressions in `tests/grammar.rs`. It does not read DDL:
//!
//! - Its tokenizer drops `/*M! .. */` and always expands `/*!NNNNN .. */`, so tokens would be wrong before any grammar.
//! - Its tokens own their text. Ours are 12 bytes that point into it.
//! - Its expression parser recurses; deep parentheses end at its limit with an error for the whole statement.
//! - Its data types miss INET4, INET6, VECTOR, COMPRESSED and REF_SYSTEM_ID, and a prefix `a(10)` is a function call to it.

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
        while self.is_phrase(&["SET", "STATEMENT"]) {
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
                self.skip_parens()?;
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
