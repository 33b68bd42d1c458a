//! SQL as the parser knows it: MariaDB's own words, digests, and statements of stored programs become plain queries that use
//! the same things. Nothing of it is ever sent.

use crate::sql::{Dialect, Lexer, TokenKind, quote_name, unquote};

/// What became of a text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum QueryForm {
    /// The statement uses nothing.
    Nothing,
    /// A query, or a change of rows.
    Query,
    /// A query whose columns are counted, because they go into variables.
    Counted,
    /// No query can stand for it.
    Unread,
}

struct PlainToken {
    text: String,
    /// A word without quotes, in upper case; empty for all others.
    word: String,
    /// White space precedes the token.
    apart: bool,
    /// The token stands for a value.
    value: bool,
}

impl PlainToken {
    fn is(&self, word: &str) -> bool {
        self.word == word
    }
}

/// Where a list of variables ends.
const INTO_LIST_END_WORDS: &[&str] =
    &["FROM", "WHERE", "GROUP", "HAVING", "ORDER", "LIMIT", "FOR", "LOCK", "UNION", "EXCEPT", "INTERSECT", "PROCEDURE"];

/// Words after SELECT, INSERT, ... that say how it is done, and not with what.
const MODIFIERS: &[&str] = &[
    "DELAYED",
    "HIGH_PRIORITY",
    "LOW_PRIORITY",
    "QUICK",
    "SQL_BIG_RESULT",
    "SQL_BUFFER_RESULT",
    "SQL_CACHE",
    "SQL_CALC_FOUND_ROWS",
    "SQL_NO_CACHE",
    "SQL_SMALL_RESULT",
    "STRAIGHT_JOIN",
];

/// A plain query that uses what the text uses.
pub(crate) fn plain_query(sql: &str, dialect: Dialect) -> (QueryForm, String) {
    let mut pieces = plain_tokens(sql, dialect);
    let mut form = QueryForm::Query;
    let Some(first) = pieces.first().map(|piece| piece.word.clone()) else {
        return (QueryForm::Nothing, String::new());
    };
    let second = pieces.get(1).map(|piece| piece.word.clone()).unwrap_or_default();
    let find = |pieces: &[PlainToken], word: &str| pieces.iter().position(|piece| piece.is(word));
    match first.as_str() {
        "OPEN" | "FETCH" | "CLOSE" | "LEAVE" | "ITERATE" | "COMMIT" | "ROLLBACK" | "SAVEPOINT" | "START" | "BEGIN"
        | "RELEASE" | "DEALLOCATE" | "RESIGNAL" | "SIGNAL" | "GET" | "UNLOCK" | "KILL" | "SHUTDOWN" | "FLUSH"
        | "ADMINISTRATOR" | "XA" | "GOTO" | "EXIT" | "CONTINUE" | "NULL" | "RAISE" | "PING" | "QUIT" => {
            return (QueryForm::Nothing, String::new());
        }
        "SET" if second == "STATEMENT" => match find(&pieces, "FOR") {
            Some(at) => _ = pieces.drain(..=at),
            None => return (QueryForm::Unread, String::new()),
        },
        "SET" | "RETURN" | "DO" | "CALL" => {
            let without_arguments = first == "CALL" && !pieces.iter().any(|piece| piece.text == "(");
            pieces.first_mut().into_iter().for_each(|piece| "SELECT".clone_into(&mut piece.text));
            if without_arguments {
                pieces.push(PlainToken { text: "()".to_owned(), word: String::new(), apart: false, value: false });
            }
        }
        "DECLARE" if find(&pieces, "TYPE").is_some_and(|at| pieces.get(at + 1).is_some_and(|next| next.is("OF"))) => {
            return (QueryForm::Unread, String::new());
        }
        "DECLARE" => match (find(&pieces, "CURSOR"), find(&pieces, "DEFAULT")) {
            (Some(_), _) => match find(&pieces, "FOR") {
                Some(at) => {
                    pieces.drain(..=at);
                    form = QueryForm::Counted;
                }
                None => return (QueryForm::Unread, String::new()),
            },
            (None, Some(at)) => {
                pieces.drain(..at);
                "SELECT".clone_into(&mut pieces[0].text);
            }
            _ => return (QueryForm::Nothing, String::new()),
        },
        _ => {}
    }
    if remove_into_variables(&mut pieces) {
        form = QueryForm::Counted;
    }
    simplify(&mut pieces);
    (form, joined(&pieces))
}

/// The statement without its values, so that the rounds of a loop have the same text.
pub(crate) fn shape_of(sql: &str, dialect: Dialect) -> String {
    joined(&plain_tokens(sql, dialect))
}

fn joined(pieces: &[PlainToken]) -> String {
    let mut text = String::new();
    for piece in pieces {
        if piece.apart {
            text.push(' ');
        }
        text.push_str(&piece.text);
    }
    text
}

/// Literals and variables as such that every parser knows, names in backquotes, no comments.
fn plain_tokens(sql: &str, dialect: Dialect) -> Vec<PlainToken> {
    let mut pieces: Vec<PlainToken> = Vec::new();
    let mut end = 0;
    for token in Lexer::new(sql, dialect).significant() {
        let written = token.text(sql);
        let apart = token.span.start != end;
        end = token.span.end;
        let mut word = String::new();
        let text = match token.kind {
            TokenKind::Word => {
                word = written.to_uppercase();
                written.to_owned()
            }
            TokenKind::Quoted => quote_name(&unquote(written, token.kind, dialect)),
            TokenKind::String => {
                // _utf8mb4'..', and 'a' 'b', which is one text.
                if pieces.last().is_some_and(|last| last.word.starts_with('_') || last.text == "''") {
                    pieces.pop();
                }
                "''".to_owned()
            }
            TokenKind::Number | TokenKind::Variable => "1".to_owned(),
            _ => written.to_owned(),
        };
        let dots = |piece: &PlainToken| piece.text == ".";
        if text == "." && !apart && pieces.len() > 1 && pieces[pieces.len() - 2..].iter().all(dots) {
            // A digest leaves out the rest of a list.
            pieces.truncate(pieces.len() - 2);
            pieces.push(PlainToken { text: "?".to_owned(), word, apart: true, value: true });
            continue;
        }
        if text == "=" && !apart && pieces.last().is_some_and(|last| last.text == ":") {
            pieces.pop();
        }
        let value = matches!(token.kind, TokenKind::String | TokenKind::Number | TokenKind::Variable) || text == "?";
        // In a list of values, the first one stands for all.
        if value && matches!(&pieces[..], [.., before, comma] if before.value && comma.text == ",") {
            pieces.pop();
            continue;
        }
        let apart = apart || !token.is_punct(b'.') && needs_space(&pieces);
        pieces.push(PlainToken { text, word, apart, value });
        // So does the first row.
        if let [.., first, value, close, comma, open, next, end] = &pieces[..]
            && (first.text.as_str(), open.text.as_str()) == ("(", "(")
            && (close.text.as_str(), end.text.as_str()) == (")", ")")
            && comma.text == ","
            && value.value
            && next.value
        {
            pieces.truncate(pieces.len() - 4);
        }
    }
    while pieces.last().is_some_and(|last| last.text == ";") {
        pieces.pop();
    }
    pieces
}

/// A query for people: without its values, in one line, and no longer than one reads.
pub(crate) fn query_for_display(sql: &str, dialect: Dialect) -> String {
    const MAX_DISPLAY_LENGTH: usize = 300;
    let mut text = String::new();
    for piece in plain_tokens(sql, dialect) {
        if piece.apart && !text.is_empty() {
            text.push(' ');
        }
        text.push_str(if piece.value { "?" } else { &piece.text });
        if text.len() > MAX_DISPLAY_LENGTH {
            text.push_str(" ...");
            break;
        }
    }
    text
}

/// What stood for something shorter must not grow together with what follows.
fn needs_space(pieces: &[PlainToken]) -> bool {
    pieces.last().is_some_and(|last| last.text == "1" || last.text == "''")
}

/// Takes the variables after INTO away; gives whether there were any.
fn remove_into_variables(pieces: &mut Vec<PlainToken>) -> bool {
    let mut found = false;
    let Some(select) = pieces.iter().position(|piece| piece.is("SELECT")) else { return false };
    let mut at = select;
    while let Some(into) = pieces[at..].iter().position(|piece| piece.is("INTO")).map(|into| at + into) {
        let end = pieces[into..]
            .iter()
            .position(|piece| INTO_LIST_END_WORDS.contains(&piece.word.as_str()) || piece.text == ")");
        pieces.drain(into..end.map_or(pieces.len(), |end| into + end));
        at = into;
        found = true;
    }
    found
}

fn simplify(pieces: &mut Vec<PlainToken>) {
    if pieces.first().is_some_and(|first| first.is("UPDATE")) {
        let set = pieces.iter().position(|piece| piece.is("SET")).unwrap_or(0);
        let mut depth = 0_usize;
        for piece in &mut pieces[..set] {
            match piece.text.as_str() {
                "(" => depth += 1,
                ")" => depth = depth.saturating_sub(1),
                // The same, and known to the parser.
                "," if depth == 0 => (piece.text, piece.apart) = (" JOIN ".to_owned(), true),
                _ => {}
            }
        }
    }
    // LOCK IN SHARE MODE
    while let Some(at) = pieces.windows(4).position(|four| four[0].is("LOCK") && four[1].is("IN") && four[3].is("MODE"))
    {
        pieces.drain(at..at + 4);
    }
    let heads = ["SELECT", "INSERT", "REPLACE", "UPDATE", "DELETE"];
    let mut at = 0;
    while at < pieces.len() {
        let after = at > 0 && (heads.iter().any(|head| pieces[at - 1].is(head)));
        // A column may have such a name: then a comma, a dot or FROM follows.
        let named =
            pieces.get(at + 1).is_none_or(|next| matches!(next.text.as_str(), "," | "." | "=") || next.is("FROM"));
        if after && MODIFIERS.contains(&pieces[at].word.as_str()) && (!named || pieces[at - 1].is("DELETE")) {
            pieces.remove(at);
        } else {
            at += 1;
        }
    }
}

/// The names and words of a text in lower case, in order. What stands in texts is read as well: it may be run.
pub(crate) fn words(sql: &str, dialect: Dialect) -> Vec<String> {
    let mut words = Vec::new();
    for token in Lexer::new(sql, dialect) {
        match token.kind {
            TokenKind::Word | TokenKind::Quoted => {
                words.push(token.unquoted(sql, dialect).to_lowercase());
            }
            TokenKind::String => {
                let parts = token.text(sql).split(|char: char| !(char.is_alphanumeric() || matches!(char, '_' | '$')));
                words.extend(parts.filter(|part| !part.is_empty()).map(str::to_lowercase));
            }
            _ => {}
        }
    }
    words
}
