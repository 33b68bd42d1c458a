//! A row change in a spelling that sqlparser knows. It is only read, never sent.
//!
//! The text is written anew from our own tokens. So quotes, escapes and comments mean to sqlparser what they mean to the server.

use crate::sql::{Cursor, Dialect, Parentheses, Token, TokenKind, find_word, quote_name, tokens};

/// The signs that make one operator where they touch. sqlparser knows more of them, such as `!~` and `--`.
const TWO_CHAR_OPERATORS: [&[u8; 2]; 10] = [b"<=", b">=", b"=>", b"<>", b"!=", b"<<", b">>", b"||", b"&&", b":="];

pub(super) fn respelled(sql: &str, dialect: Dialect) -> String {
    let all = tokens(sql, dialect);
    let words = Cursor::new(sql, dialect, &all);
    let (is_update, is_delete) = (words.is("UPDATE"), words.is("DELETE"));
    let is_modifier = |token: &&Token| {
        token.is_any(sql, &["DELAYED", "HIGH_PRIORITY", "IGNORE", "LOW_PRIORITY"])
            || is_delete && token.is_word(sql, "QUICK")
    };
    let modifiers = 1..=all.iter().skip(1).take_while(is_modifier).count();
    let tables_of_update = if is_update { find_word(&all, sql, &["SET"]) } else { 0 };
    let (mut text, mut parentheses, mut at) = (String::with_capacity(2 * sql.len()), Parentheses::default(), 0);
    while let Some(&token) = all.get(at) {
        let is_outside = parentheses.advance_is_top_level(token);
        let before = at.checked_sub(1).map(|before| all[before]);
        let is_sequence =
            |word| words.is_any_at(at, &[word]) && words.over(&all[at + 1..]).is_phrase(&["VALUE", "FOR"]);
        let (piece, length) = match token.kind {
            _ if modifiers.contains(&at) => (String::new(), 1),
            TokenKind::Punct(b',') if is_outside && at < tables_of_update => ("JOIN".to_owned(), 1),
            // `DELETE t.* FROM ..`
            TokenKind::Punct(b'.') if is_delete && is_outside && words.punct_at(at + 1, b'*') => (String::new(), 2),
            // `SET a := 1`
            TokenKind::Punct(b':') if before.is_some_and(Token::is_name) => (String::new(), 1),
            TokenKind::Punct(b'|')
                if !dialect.pipes_as_concat && words.punct_at(at + 1, b'|') && are_one_operator(token, all[at + 1]) =>
            {
                ("OR".to_owned(), 2)
            }
            TokenKind::Word if is_sequence("NEXT") => ("NEXTVAL()".to_owned(), sequence_length(&words, at)),
            TokenKind::Word if is_sequence("PREVIOUS") => ("LASTVAL()".to_owned(), sequence_length(&words, at)),
            TokenKind::Word if token.is_word(sql, "SOUNDS") && words.is_any_at(at + 1, &["LIKE"]) => {
                ("REGEXP".to_owned(), 2)
            }
            _ => (spelling(token, before, sql, dialect), 1),
        };
        if !before.is_some_and(|before| are_one_operator(before, token)) {
            text.push(' ');
        }
        text.push_str(&piece);
        at += length;
    }
    text
}

/// The tokens of `NEXT VALUE FOR d.s`.
fn sequence_length(words: &Cursor<'_>, at: usize) -> usize {
    if words.punct_at(at + 4, b'.') { 6 } else { 4 }
}

fn spelling(token: Token, before: Option<Token>, sql: &str, dialect: Dialect) -> String {
    let written = token.text(sql);
    let could_be_misread = written.starts_with(|char: char| char.is_ascii_digit() || char == '$')
        || before.is_some_and(|before| before.is_punct(b'.'));
    match token.kind {
        TokenKind::String => format!("'{}'", token.unquoted(sql, dialect).replace('\'', "''")),
        TokenKind::Quoted => quote_name(&token.unquoted(sql, dialect)),
        TokenKind::Word if could_be_misread => quote_name(written),
        TokenKind::Word if token.is_word(sql, "MOD") => "%".to_owned(),
        TokenKind::Variable => "?".to_owned(),
        _ => written.to_owned(),
    }
}

fn are_one_operator(first: Token, second: Token) -> bool {
    let (TokenKind::Punct(one), TokenKind::Punct(other)) = (first.kind, second.kind) else { return false };
    first.span.end == second.span.start && TWO_CHAR_OPERATORS.contains(&&[one, other])
}
