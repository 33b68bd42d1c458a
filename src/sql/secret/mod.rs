//! Statements whose text may hold a password, or its hash.

pub(crate) mod known;
pub(crate) mod values;

use std::borrow::Cow;
use std::ops::Range;

use super::{Dialect, Lexer, ServerVersion, Token, TokenKind, spliced};

const QUOTES: [char; 2] = ['\'', '"'];
/// Makes every executable comment visible, whichever version it is for.
const ANY_VERSION: Dialect = Dialect::new(ServerVersion::new(99, 99, 99));
/// Words after which a secret may stand.
const SENSITIVE_WORDS: &[&str] = &["IDENTIFIED", "PASSWORD", "MASTER_PASSWORD", "ENCRYPTION_KEY"];
/// Heads of statements that define tables: there, PASSWORD is the name of a column far more often than not.
const TABLE_DDL_VERBS: &[&str] = &["ALTER", "CREATE", "DROP", "RENAME", "TRUNCATE", "OPTIMIZE", "ANALYZE"];

/// Whether the text of a statement may hold a secret. Rather yes than no.
pub(crate) fn may_hold_secret(sql: &str) -> bool {
    has_secret_keyword(sql)
        || writes_secret_column(sql)
        || prepares_secret(sql)
        || defines_secret(sql)
        || known::contains_known_secret(sql)
}

/// The part of [`may_hold_secret`] that decides what goes into the digests of a journal. It must never change.
pub(crate) fn has_secret_keyword(sql: &str) -> bool {
    let mut words = sql.split(|c: char| !(c.is_alphanumeric() || c == '_'));
    let hinted =
        words.any(|word| SENSITIVE_WORDS.iter().chain(&["CONNECTION"]).any(|hint| hint.eq_ignore_ascii_case(word)));
    hinted && (!is_about_a_table(sql) || sets_password(sql)) || has_secret_variable(sql)
}

/// Whether a row change names a column, a setting or a function for secrets.
fn writes_secret_column(sql: &str) -> bool {
    const VERBS: &[&str] =
        &["INSERT", "UPDATE", "REPLACE", "DELETE", "CALL", "SET", "SELECT", "DO", "BEGIN", "IF", "LOAD", "WITH"];
    significant_tokens(sql).next().is_some_and(|first| first.is_any(sql, VERBS))
        && sql
            .split(|char: char| !(char.is_alphanumeric() || char == '_'))
            .filter(|word| names_secret(word) || is_cryptographic(word))
            .map(names_secret)
            .max()
            .is_some_and(|is_named| is_named || !cryptographic_inputs(sql).is_empty())
}

/// Whether a CREATE gives a literal to a function for encryption or hashing, in a query or in the body of a program.
fn defines_secret(sql: &str) -> bool {
    significant_tokens(sql).next().is_some_and(|first| first.is_word(sql, "CREATE"))
        && calls_cryptography(sql)
        && cryptographic_inputs(sql).iter().any(|token| token.kind != TokenKind::Variable)
}

/// Whether a function encrypts or hashes.
fn is_cryptographic(name: &str) -> bool {
    const FUNCTIONS: [&str; 12] = [
        "AES_DECRYPT",
        "AES_ENCRYPT",
        "DECODE",
        "DES_DECRYPT",
        "DES_ENCRYPT",
        "ENCODE",
        "ENCRYPT",
        "KDF",
        "MD5",
        "SHA",
        "SHA1",
        "SHA2",
    ];
    FUNCTIONS.iter().any(|function| function.eq_ignore_ascii_case(name))
}

/// Whether a text calls such a function, also within one of its strings.
fn calls_cryptography(text: &str) -> bool {
    let is_of_name = |char: char| char.is_alphanumeric() || char == '_';
    text.match_indices('(')
        .filter_map(|(at, _)| text[..at].trim_end().rsplit(|char| !is_of_name(char)).next())
        .any(is_cryptographic)
}

/// The statements that a text holds as strings, if they call such a function.
fn prepared_cryptography(sql: &str) -> Vec<String> {
    let may_prepare = significant_tokens(sql).next().is_some_and(|it| it.is_any(sql, &["PREPARE", "EXECUTE", "SET"]));
    let strings = significant_tokens(sql).take_while(|_| may_prepare).filter(|token| token.kind == TokenKind::String);
    strings.map(|token| token.unquoted(sql, ANY_VERSION).to_string()).filter(|text| calls_cryptography(text)).collect()
}

/// Whether such a statement gets a value: in its text, by CONCAT, or by USING.
fn prepares_secret(sql: &str) -> bool {
    let prepared = prepared_cryptography(sql);
    let is_given_values = || significant_tokens(sql).any(|token| token.is_any(sql, &["USING", "CONCAT"]));
    prepared.iter().any(|text| !cryptographic_inputs(text).is_empty()) || !prepared.is_empty() && is_given_values()
}

/// The literals and variables among the arguments of such functions. They are secrets whatever their names. A short number is
/// none, as in `SHA2(name, 256)`, and neither is a separator, as in `MD5(CONCAT(a, '-', b))`.
fn cryptographic_inputs(sql: &str) -> Vec<Token> {
    let (mut inputs, mut depth, mut is_after_name) = (Vec::new(), 0_usize, false);
    for token in significant_tokens(sql) {
        if token.is_punct(b'(') && (is_after_name || depth > 0) {
            depth += 1;
        } else if token.is_punct(b')') {
            depth = depth.saturating_sub(1);
        } else if depth > 0
            && (matches!(token.kind, TokenKind::String | TokenKind::Variable) || is_long_number(token))
            && !is_separator(token, sql)
        {
            inputs.push(token);
        }
        is_after_name = token.kind == TokenKind::Word && is_cryptographic(token.text(sql));
    }
    inputs
}

fn is_separator(token: Token, sql: &str) -> bool {
    const LONGEST_WITH_QUOTES: usize = 4;
    let text = token.text(sql);
    token.kind == TokenKind::String && text.len() <= LONGEST_WITH_QUOTES && !text.contains(char::is_alphanumeric)
}

/// Whether a name is that of a secret itself, as `smtp_password` is and `password_changed_at` is not.
pub(crate) fn names_secret(name: &str) -> bool {
    const ENCODING_SUFFIXES: &[&str] =
        &["hash", "digest", "salt", "crypt", "encrypted", "enc", "plain", "md5", "sha1", "sha256"];
    const SECRET_SUFFIXES: &[&str] =
        &["password", "passwd", "passphrase", "pwd", "secret", "apikey", "encrypt", "decrypt"];
    const SECRET_LAST_WORDS: &[&str] =
        &["_pass", "_pw", "_token", "api_key", "secret_key", "private_key", "access_key", "license_key"];
    let without = |name: &'_ str, end: &str| {
        let length = name.len().checked_sub(end.len())?;
        name.as_bytes()[length..].eq_ignore_ascii_case(end.as_bytes()).then_some(length)
    };
    let is_one = |name: &str| SECRET_SUFFIXES.iter().chain(SECRET_LAST_WORDS).any(|end| without(name, end).is_some());
    is_one(name)
        || ENCODING_SUFFIXES
            .iter()
            .filter_map(|form| without(name, form))
            .any(|end| is_one(name[..end].trim_end_matches('_')))
}

/// Whether the journal must not keep a text. A statement that only names a column `password` holds no secret.
pub(crate) fn is_withheld(sql: &str) -> bool {
    may_hold_secret(sql) && has_literal(sql)
}

/// Whether a text has something that could be a secret: a string that is not empty, a long number, or a comment.
pub(crate) fn has_literal(sql: &str) -> bool {
    let could_be_one = |token: Token| is_long_number(token) || token.kind == TokenKind::Comment;
    literal_ranges(sql).into_iter().any(|place| &sql[place] != "''") || Lexer::new(sql, ANY_VERSION).any(could_be_one)
}

fn is_long_number(token: Token) -> bool {
    const SHORTEST: usize = 4;
    token.kind == TokenKind::Number && token.span.range().len() >= SHORTEST
}

/// The name of a user variable, in lower case and without quotes.
fn user_variable(token: Token, sql: &str) -> Option<String> {
    let name =
        token.text(sql).strip_prefix('@').filter(|name| token.kind == TokenKind::Variable && !name.starts_with('@'))?;
    Some(name.trim_matches(['`', '\'', '"']).to_lowercase())
}

/// From the first string of a text to its last one.
pub(crate) fn span_of_strings(sql: &str) -> Option<Range<usize>> {
    let places = literal_ranges(sql);
    Some(places.first()?.start..places.last()?.end)
}

/// Whether the name of a variable or placeholder says that its value is a secret.
pub(crate) fn is_secret_variable_name(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    let mut parts = name.split(|char: char| !char.is_ascii_alphabetic());
    ["pass", "pwd", "secret", "token"].iter().any(|part| name.contains(part))
        || parts.any(|part| matches!(part, "pw" | "auth" | "apikey"))
}

/// Whether a variable whose name promises a secret gets a text: `SET @pw = 'x'`, `SET GLOBAL wsrep_sst_auth = 'u:x'`.
fn has_secret_variable(sql: &str) -> bool {
    // Most statements end here.
    let names_auth =
        |(at, _)| sql.as_bytes().get(at..at + 5).is_some_and(|word: &[u8]| word.eq_ignore_ascii_case(b"_auth"));
    if !(sql.contains('@') || sql.match_indices('_').any(names_auth)) {
        return false;
    }
    let mut rest = significant_tokens(sql).skip_while(|token| {
        let variable = token.kind == TokenKind::Variable && is_secret_variable_name(token.text(sql));
        !(variable || token.kind == TokenKind::Word && token.text(sql).to_ascii_lowercase().ends_with("_auth"))
    });
    rest.next().is_some() && rest.any(|token| token.kind == TokenKind::String)
}

/// The text for people, logs and events. Where it may hold a secret, all its strings are masked.
pub(crate) fn without_secrets(sql: &str) -> Cow<'_, str> {
    if may_hold_secret(sql) { Cow::Owned(without_strings(sql)) } else { Cow::Borrowed(sql) }
}

/// The text with `'***'` for each string that is no part of an account's name.
pub(crate) fn without_strings(sql: &str) -> String {
    spliced(sql, literal_ranges(sql).into_iter().map(|place| (place, "'***'")))
}

/// The places of strings and hexadecimal literals. It needs no lexer, because the text may be a message, or of any
/// `sql_mode`. From where it is unclear what a quote means, all up to the last quote counts as one string.
fn literal_ranges(sql: &str) -> Vec<Range<usize>> {
    let is_of_word = |char: char| char.is_alphanumeric() || matches!(char, '_' | '$');
    let (mut places, mut at) = (Vec::new(), 0);
    while let Some(char) = sql[at..].chars().next() {
        let (before, rest) = sql.split_at(at);
        let through = |end: &str| rest[1..].find(end).map_or(rest.len(), |found| 1 + found + end.len());
        let length = match char {
            '\'' | '"' => string_length(rest, char),
            '`' => through("`"),
            '/' if rest.starts_with("/*") => through("*/"),
            '#' | '-' if char == '#' || rest.starts_with("--") => through("\n"),
            _ if is_of_word(char) => rest.find(|next| !is_of_word(next)).unwrap_or(rest.len()),
            _ => char.len_utf8(),
        };
        let (piece, after) = rest.split_at(length);
        let mut end = at + length;
        match piece.find(QUOTES) {
            Some(0) if !piece.contains('\\') && !before.ends_with(is_of_word) => {
                let is_of_account = before.ends_with('@') || after.starts_with('@');
                if !is_of_account {
                    places.push(at..end);
                }
            }
            Some(first) => {
                end = at + rest.rfind(QUOTES).unwrap_or(first) + 1;
                places.push(at + first..end);
            }
            None if piece.starts_with("0x") => places.push(at..end),
            None => {}
        }
        at = end;
    }
    places
}

/// The length of the string with which a text begins. One that was cut off lasts to the end.
fn string_length(text: &str, quote: char) -> usize {
    let mut length = 0;
    while text[length..].starts_with(quote) {
        length = text[length + 1..].find(quote).map_or(text.len(), |found| length + found + 2);
    }
    length
}

/// The text of which `migrate` stores a hash, and never shows. Journals hold such hashes, so this must not change.
pub(crate) fn for_digest(sql: &str) -> Cow<'_, str> {
    match has_secret_keyword(sql).then(|| quoted_secret(sql)).flatten() {
        Some(place) => Cow::Owned(format!("{}'***'{}", &sql[..place.start], &sql[place.end..])),
        None => Cow::Borrowed(sql),
    }
}

/// The words that a text begins with, for a message about a text that may be anything: a value that may be a secret is not
/// among them.
pub fn first_words(text: &str) -> String {
    let line = text.lines().next().unwrap_or_default().trim();
    let sensitive = |word: &str| {
        let word = word.to_ascii_lowercase();
        ["pass", "pwd", "secret", "token", "key", "auth", "login"].iter().any(|part| word.contains(part))
    };
    let mut words = String::new();
    for word in line.split_whitespace().take(4) {
        // A name says nothing of the kind of a statement.
        if word.starts_with('`') && !words.is_empty() {
            break;
        }
        let end = word.find(['=', ':', '\'', '"']).filter(|end| *end > 0).unwrap_or(word.len());
        if words.len() + end > 40 {
            break;
        }
        words.push_str(if words.is_empty() { "" } else { " " });
        words.push_str(&word[..end]);
        // A mark of a merge is followed by the name of a branch; after a sign of equality stands a value.
        if end < word.len() || sensitive(word) || word.starts_with(['<', '=', '>']) {
            break;
        }
    }
    if words.is_empty() { line.chars().take(20).collect() } else { words }
}

/// Lines of a file, of the same length, with stars in the place of what may be a secret.
pub(crate) fn mask_keeping_length(lines: &str) -> Cow<'_, str> {
    if !sets_password(lines) && !has_secret_variable(lines) && !writes_secret_column(lines) {
        return Cow::Borrowed(lines);
    }
    // The lines may begin inside of a string, where `literal_ranges` would take each quote for its opposite.
    let places = Vec::from_iter(literal_ranges(lines).into_iter().chain(quoted_secret(lines)));
    let shown = |(at, char): (usize, char)| {
        let is_hidden = !matches!(char, '\n' | '\'' | '"') && places.iter().any(|place| place.contains(&at));
        if is_hidden { "*".repeat(char.len_utf8()) } else { char.to_string() }
    };
    Cow::Owned(lines.char_indices().map(shown).collect())
}

/// From the first quote after a sensitive keyword to the last one.
fn quoted_secret(sql: &str) -> Option<Range<usize>> {
    let upper = sql.to_ascii_uppercase();
    let sensitive = SENSITIVE_WORDS.iter().chain(&["CONNECTION", "COMMENT"]);
    let after = sensitive.filter_map(|word| upper.find(word)).min().unwrap_or_default();
    let first = after + sql[after..].find(QUOTES)?;
    let last = sql.rfind(QUOTES)?;
    Some(first..last + 1)
}

fn significant_tokens(sql: &str) -> impl Iterator<Item = Token> {
    Lexer::new(sql, ANY_VERSION).significant()
}

fn is_about_a_table(sql: &str) -> bool {
    let mut head = significant_tokens(sql).take(8).take_while(|token| token.kind == TokenKind::Word);
    let begins = head.next().is_some_and(|first| first.is_any(sql, TABLE_DDL_VERBS));
    begins && head.any(|token| token.is_any(sql, &["TABLE", "INDEX"]))
}

/// Whether a password is given to somebody; the options of a table do it as well: CONNECTION of FEDERATED and CONNECT,
/// COMMENT of SPIDER.
fn sets_password(sql: &str) -> bool {
    let tokens: Vec<Token> = significant_tokens(sql).collect();
    let is = |at: usize, byte: u8| tokens.get(at).is_some_and(|token| token.is_punct(byte));
    let text = |at: usize| tokens.get(at).is_some_and(|token| token.kind == TokenKind::String);
    tokens.iter().enumerate().any(|(at, token)| match token.kind {
        TokenKind::Word if token.is_word(sql, "CONNECTION") => is(at + 1, b'=') || text(at + 1),
        TokenKind::Word if token.is_word(sql, "IDENTIFIED") => true,
        TokenKind::Word if token.is_any(sql, SENSITIVE_WORDS) => {
            is(at + 1, b'=') || text(at + 1) || (is(at + 1, b'(') && text(at + 2))
        }
        TokenKind::String => {
            let inside = token.text(sql).to_ascii_lowercase();
            ["password \"", "password '", "password=", "password ="].iter().any(|sign| inside.contains(sign))
        }
        _ => false,
    })
}

#[cfg(test)]
mod tests {
    #[test]
    fn usual_names_of_secrets_are_known() {
        for (sql, expected) in [
            ("UPDATE u SET passwd = MD5('x')", true),
            ("INSERT INTO u (name, PasswordHash) VALUES ('a', 'x')", true),
            ("UPDATE s SET value = 'x' WHERE name = 'smtp_password'", true),
            ("UPDATE u SET card = AES_ENCRYPT(card, 'x')", true),
            ("UPDATE u SET h = MD5(CONCAT(id, '-', name))", false),
            ("CREATE TABLE c SELECT AES_ENCRYPT(card, 'x') AS card FROM u", true),
            ("CREATE PROCEDURE p() UPDATE u SET card = AES_ENCRYPT(card, 'x')", true),
            ("UPDATE u SET api_token = 'x'", true),
            ("UPDATE u SET a = ENCODE(a, 0xAB12)", true),
            ("UPDATE u SET a = KDF(CONCAT(a, x'AB12'), b)", true),
            ("BEGIN NOT ATOMIC UPDATE u SET a = SHA2(CONCAT(a, 'x'), 256); END", true),
            ("PREPARE s FROM 'UPDATE u SET a = MD5(CONCAT(a, ''x''))'", true),
            ("EXECUTE IMMEDIATE 'UPDATE u SET a = SHA1(?)' USING 'x'", true),
            ("PREPARE s FROM 'UPDATE u SET a = SHA2(a, 256)'", false),
            ("UPDATE u SET password_changed_at = '2020-01-01', bypass = 'x', content_hash = 'y'", false),
            ("ALTER TABLE u ADD password_hash CHAR(64) DEFAULT 'none'", false),
        ] {
            assert_eq!(may_hold_secret(sql), expected, "{sql}");
        }
    }

    use super::*;

    #[test]
    fn secrets_are_left_out_however_they_are_written() {
        for (sql, shown) in [
            ("create user u identified by 'x'", "create user u identified by '***'"),
            (
                "CREATE USER 'u'@'%' IDENTIFIED BY 'a' REQUIRE SSL",
                "CREATE USER 'u'@'%' IDENTIFIED BY '***' REQUIRE SSL",
            ),
            (
                "ALTER USER u IDENTIFIED VIA ed25519 USING PASSWORD('x')",
                "ALTER USER u IDENTIFIED VIA ed25519 USING PASSWORD('***')",
            ),
            ("set password for u = password(\"x\")", "set password for u = password('***')"),
            (
                "grant select on a.* to u identified\nby 'a\\', v identified by 'b'",
                "grant select on a.* to u identified\nby '***'",
            ),
            (
                "change master to master_password='x', master_host='h'",
                "change master to master_password='***', master_host='***'",
            ),
            (
                "create server s foreign data wrapper mysql options (password 'x')",
                "create server s foreign data wrapper mysql options (password '***')",
            ),
            (
                "create table t (a int) engine=federated connection='mysql://u:p@h/d/t'",
                "create table t (a int) engine=federated connection='***'",
            ),
            (
                "create table t (a int) engine=spider comment='host \"h\", password \"x\"'",
                "create table t (a int) engine=spider comment='***'",
            ),
            ("SET @pw='MyPassword2027'", "SET @pw='***'"),
            ("SET @db_pass = 'a''b', @comment = \"c\"", "SET @db_pass = '***', @comment = '***'"),
            (
                "UPDATE t SET k = 'k', h = 0xAB, password = 'p' LIMIT 1",
                "UPDATE t SET k = '***', h = '***', password = '***' LIMIT 1",
            ),
            ("UPDATE t SET k = 'k' WHERE password IS NULL", "UPDATE t SET k = '***' WHERE password IS NULL"),
            ("UPDATE t /* it's */ SET k = 'k', password = 'p'", "UPDATE t /* it'***'"),
            ("UPDATE `o'x` SET password = 'p'", "UPDATE `o'***'"),
            ("The row's password 'p' is too long.", "The row'***' is too long."),
            ("CREATE USER u IDENTIFIED BY 'cut of", "CREATE USER u IDENTIFIED BY '***'"),
            ("SET @pw = 'x'", "SET @pw = '***'"),
            (
                "SELECT 1 INTO @n; set @n := 1, @`db_password` := concat('a', 'b')",
                "SELECT 1 INTO @n; set @n := 1, @`db_password` := concat('***', '***')",
            ),
            ("set global wsrep_sst_auth='u:x'", "set global wsrep_sst_auth='***'"),
            ("SET @s = 'ALTER TABLE t ADD COLUMN n INT'", "SET @s = 'ALTER TABLE t ADD COLUMN n INT'"),
        ] {
            assert_eq!(without_secrets(sql), shown, "{sql}");
        }
    }

    #[test]
    fn lines_keep_their_length() {
        let lines = "create user u\n  identified by 'sé'; select 1";
        assert_eq!(mask_keeping_length(lines), "create user u\n  identified by '***'; select 1");
        assert_eq!(mask_keeping_length("update t set k = 'k', password = 'p'"), "update t set k = '*', password = '*'");
        assert_eq!(mask_keeping_length(lines).len(), lines.len());
        assert_eq!(mask_keeping_length("  password varchar(60) default 'x',"), "  password varchar(60) default 'x',");
    }

    #[test]
    fn only_a_text_with_a_literal_is_withheld() {
        for (rest, expected) in [
            ("credit = credit + 5 WHERE password <> ''", false),
            ("password = old_password", false),
            ("password = 'x'", true),
            ("password = \"x\"", true),
            ("password = MD5(123456)", true),
            ("password = x'41'", true),
            ("n = 1 /* the password is hunter2 */ + 1", true),
        ] {
            assert_eq!(is_withheld(&format!("UPDATE t SET {rest}")), expected, "{rest}");
        }
    }

    #[test]
    fn a_column_may_be_called_password() {
        for sql in [
            "alter table users add column password varchar(60) not null default ''",
            "create table users (id int primary key, password char(60), key (password(20))) comment 'identifiedly'",
            "create unique index i on users (password)",
            "alter table t add column n int",
        ] {
            assert!(!may_hold_secret(sql), "{sql}");
        }
    }
}
