//! Parses the DEFINER clause of a statement.

use crate::sql::{Cursor, TokenKind, unquote};

/// The account that a DEFINER clause names.
pub(super) enum Definer {
    /// `'user'@'host'`, as GRANT has it.
    Account(String),
    /// A name without a host: a role, or that user from everywhere.
    NameOnly,
}

/// DEFINER is among this many leading tokens, even after `CREATE OR REPLACE ALGORITHM = x`.
pub(super) const DEFINER_SEARCH_TOKENS: usize = 8;

/// Whom DEFINER names; `None` where it is not written, or is the current user or role.
pub(super) fn definer(words: Cursor<'_>) -> Option<Definer> {
    let at = words.find_phrase(&["DEFINER"]).filter(|at| *at < DEFINER_SEARCH_TOKENS)?;
    let [equals, user, rest @ ..] = &words.remaining_tokens()[at + 1..] else { return None };
    let mut rest = rest.iter();
    if !equals.is_punct(b'=') || user.is_any(words.text, &["CURRENT_USER", "CURRENT_ROLE"]) {
        return None;
    }
    let host = rest.next().filter(|token| token.kind == TokenKind::Variable);
    let Some(host) = host.map(|token| token.text(words.text).trim_start_matches('@')) else {
        return Some(Definer::NameOnly);
    };
    let host = match host.chars().next() {
        None => rest.next().map(|token| token.unquoted(words.text, words.dialect).into_owned()).unwrap_or_default(),
        Some('`') => unquote(host, TokenKind::Quoted, words.dialect).into_owned(),
        Some('\'' | '"') => unquote(host, TokenKind::String, words.dialect).into_owned(),
        Some(_) => host.to_owned(),
    };
    let user = user.unquoted(words.text, words.dialect);
    Some(Definer::Account(format!("'{}'@'{}'", user.replace('\'', "''"), host.replace('\'', "''"))))
}
