//! The secret literals of this process's migrations. They are collected once, and masked wherever text leaves the program.
//!
//! A server's error or a message may quote a secret without any word that gives it away, so only its value can find it.

use std::borrow::Cow;
use std::collections::BTreeSet;
use std::ops::Bound;
use std::sync::{PoisonError, RwLock, RwLockReadGuard};

use super::{
    ANY_VERSION, calls_cryptography, cryptographic_inputs, is_secret_variable_name, literal_ranges, may_hold_secret,
    names_secret, prepared_cryptography, significant_tokens, user_variable,
};
use crate::sql::{Token, TokenKind};

const MASK: &str = "***";
/// A server cuts long values. A beginning of this many bytes is masked like the whole.
const MIN_MASKED_PREFIX_BYTES: usize = 6;
/// The most secrets that are looked for one by one. With more, as from the INSERTs of a dump, each place of a text is looked up.
const MAX_SCANNED_SECRETS: usize = 64;

static KNOWN: RwLock<Secrets> = RwLock::new(Secrets::new());

#[derive(Debug)]
pub(crate) struct Secrets {
    /// Values that stand in a secret's place, and that nothing else is likely to equal. They are masked in any text,
    /// also as JSON spells them.
    sure: BTreeSet<String>,
    /// All strings of the statements that may hold a secret. They are masked where a message quotes them.
    quoted: BTreeSet<String>,
    /// The variables, in lower case, whose values reach a function for encryption or hashing.
    variables: BTreeSet<String>,
    /// The routines, prepared statements and variables with a statement, in lower case, that call such a function. Any of their
    /// arguments may reach it.
    callers: BTreeSet<String>,
}

impl Secrets {
    const fn new() -> Self {
        Self { sure: BTreeSet::new(), quoted: BTreeSet::new(), variables: BTreeSet::new(), callers: BTreeSet::new() }
    }

    /// The secrets of one statement.
    pub(crate) fn of(sql: &str) -> Self {
        let mut secrets = Self::new();
        secrets.add_statement(sql);
        secrets
    }

    fn add_statement(&mut self, sql: &str) {
        // What a secret is computed from is a secret too.
        let may_assign = significant_tokens(sql).next().is_some_and(|it| it.is_any(sql, &["SET", "SELECT", "DO"]));
        let passes_on = self.uses_caller(sql) || !prepared_cryptography(sql).is_empty();
        let inputs = if may_assign && self.names_variable(sql) || passes_on {
            significant_tokens(sql).collect()
        } else {
            cryptographic_inputs(sql)
        };
        self.variables.extend(inputs.into_iter().filter_map(|token| user_variable(token, sql)));
        let places = literal_ranges(sql);
        let mut is_secrets_place = false;
        for token in significant_tokens(sql) {
            let is_masked = |token: Token| {
                let last = token.span.end as usize - 1;
                places.get(places.partition_point(|place| place.end <= last)).is_some_and(|place| place.contains(&last))
            };
            match token.kind {
                TokenKind::String if is_masked(token) => {
                    let written = token.text(sql).trim_matches(['\'', '"']);
                    for value in [written, &token.unquoted(sql, ANY_VERSION)] {
                        self.add(value, is_secrets_place);
                    }
                    is_secrets_place = false;
                }
                TokenKind::Variable => {
                    is_secrets_place = is_secret_variable_name(token.text(sql)) || self.names_variable(token.text(sql));
                }
                _ if token.is_word(sql, "IDENTIFIED") || names_secret(&token.unquoted(sql, ANY_VERSION)) => {
                    is_secrets_place = true;
                }
                _ if token.is_punct(b',') || token.is_any(sql, &["WHERE", "VALUES", "AND", "OR", "FROM", "SET"]) => {
                    is_secrets_place = false;
                }
                _ => {}
            }
        }
    }

    /// Notes what a statement defines or prepares, if that calls a function for encryption or hashing.
    fn add_caller(&mut self, sql: &str) {
        let Some(name) = defined_name(sql) else { return };
        if calls_cryptography(sql) || self.uses_caller(sql) {
            self.callers.insert(name);
            for text in prepared_cryptography(sql).iter().map(String::as_str).chain([sql]) {
                self.variables.extend(cryptographic_inputs(text).into_iter().filter_map(|it| user_variable(it, text)));
            }
        }
    }

    /// Whether a statement calls, prepares or executes one of the `callers`.
    fn uses_caller(&self, sql: &str) -> bool {
        if self.callers.is_empty() {
            return false;
        }
        let all = Vec::from_iter(significant_tokens(sql));
        let is_used = |at: usize| {
            let is_after = |words: &[&str]| at > 0 && all[at - 1].is_any(sql, words);
            match all[at].kind {
                TokenKind::Variable => is_after(&["FROM", "IMMEDIATE"]),
                _ => is_after(&["EXECUTE"]) || all.get(at + 1).is_some_and(|next| next.is_punct(b'(')),
            }
        };
        (0..all.len()).any(|at| is_used(at) && self.callers.contains(&name_of(all[at], sql)))
    }

    fn names_variable(&self, sql: &str) -> bool {
        let mut variables = significant_tokens(sql).filter_map(|token| user_variable(token, sql));
        !self.variables.is_empty() && sql.contains('@') && variables.any(|name| self.variables.contains(&name))
    }

    fn add(&mut self, value: &str, is_sure: bool) {
        if value.len() < 3 {
            return;
        }
        self.quoted.insert(value.to_owned());
        if is_sure && is_distinctive(value) {
            let in_json = serde_json::Value::from(value).to_string();
            self.sure.extend([value, &in_json[1..in_json.len() - 1]].map(str::to_owned));
        }
    }

    /// The sure secrets that a text contains, in their order.
    fn sure_in(&self, text: &str) -> BTreeSet<&str> {
        if self.sure.len() <= MAX_SCANNED_SECRETS {
            return self.sure.iter().map(String::as_str).filter(|secret| text.contains(secret)).collect();
        }
        text.char_indices().filter_map(|(at, _)| longest_prefix(&self.sure, &text[at..])).collect()
    }

    fn masked<'t>(&self, text: &'t str) -> Cow<'t, str> {
        let mut text = Cow::Borrowed(text);
        // In reverse, a secret comes before those with which it begins.
        for secret in self.sure_in(&text).into_iter().rev() {
            text = Cow::Owned(text.replace(secret, MASK));
        }
        text
    }

    /// A message without the secrets, also where it quotes only their beginnings.
    pub(crate) fn masked_message(&self, message: &str) -> String {
        let (mut shown, mut rest) = (String::new(), message);
        while let Some(quote) = rest.find(['\'', '"']) {
            shown.push_str(&rest[..=quote]);
            rest = &rest[quote + 1..];
            if let Some(length) = self.quoted.iter().filter_map(|value| quoted_length(rest, value)).max() {
                shown.push_str(MASK);
                rest = &rest[length..];
            }
        }
        self.masked(&(shown + rest)).into_owned()
    }
}

fn name_of(token: Token, sql: &str) -> String {
    user_variable(token, sql).map_or_else(|| token.unquoted(sql, ANY_VERSION).to_lowercase(), |name| format!("@{name}"))
}

/// The name under which a statement leaves SQL to be run later: that of a routine, a prepared statement or a variable.
fn defined_name(sql: &str) -> Option<String> {
    let mut rest = significant_tokens(sql);
    let verb = rest.next()?;
    let name = if verb.is_word(sql, "CREATE") {
        let head = Vec::from_iter(rest.take_while(|token| !token.is_punct(b'(')));
        *head.last().filter(|_| head.iter().any(|token| token.is_any(sql, &["PROCEDURE", "FUNCTION"])))?
    } else {
        rest.next()
            .filter(|it| verb.is_word(sql, "PREPARE") || verb.is_word(sql, "SET") && it.kind == TokenKind::Variable)?
    };
    Some(name_of(name, sql))
}

/// The longest of the values with which a text begins.
fn longest_prefix<'v>(values: &'v BTreeSet<String>, mut text: &str) -> Option<&'v str> {
    while text.len() >= MIN_MASKED_PREFIX_BYTES {
        // A beginning of the text sorts before it, so it is this value, or a part of what this value shares with the text.
        let before = values.range::<str, _>((Bound::Unbounded, Bound::Included(text))).next_back()?;
        if text.starts_with(before) {
            return Some(before);
        }
        text = &text[..common_length(text, before)];
    }
    None
}

/// How many bytes two texts share at their beginnings.
fn common_length(one: &str, other: &str) -> usize {
    one.chars().zip(other.chars()).take_while(|(one, other)| one == other).map(|(char, _)| char.len_utf8()).sum()
}

/// The length of the value, or of its beginning, if a quotation consists of that. `text` follows the opening quote.
fn quoted_length(text: &str, value: &str) -> Option<usize> {
    let length = common_length(text, value);
    let after = &text[length..];
    let ends = after.is_empty() || after.starts_with(['\'', '"', '`']) || after.starts_with("...");
    let is_account = after.get(1..).is_some_and(|it| it.starts_with('@'));
    (ends && !is_account && length >= value.len().min(MIN_MASKED_PREFIX_BYTES)).then_some(length)
}

/// Whether a value is unlike a word, a name, a number or a date. Masking one of those everywhere would garble the output.
fn is_distinctive(value: &str) -> bool {
    let has = |is_so: fn(&char) -> bool| value.chars().any(|char| is_so(&char));
    let is_word = !value.chars().skip(1).any(|char| !char.is_ascii_lowercase() && !"_- ".contains(char));
    let is_shouted = !has(|char| !char.is_ascii_uppercase() && *char != '_');
    has(|char| char.is_alphabetic()) && value.len() >= if is_word || is_shouted { 24 } else { MIN_MASKED_PREFIX_BYTES }
}

fn known() -> RwLockReadGuard<'static, Secrets> {
    KNOWN.read().unwrap_or_else(PoisonError::into_inner)
}

/// Collects the secrets of a statement, if it may hold any.
pub(crate) fn collect(sql: &str) {
    collect_routine(sql);
    if may_hold_secret(sql) {
        KNOWN.write().unwrap_or_else(PoisonError::into_inner).add_statement(sql);
    }
}

/// Notes a routine or a prepared statement whose arguments are secrets.
pub(crate) fn collect_routine(definition: &str) {
    KNOWN.write().unwrap_or_else(PoisonError::into_inner).add_caller(definition);
}

/// Adds a value that was given as a secret, such as that of a placeholder.
pub(crate) fn collect_value(value: &str) {
    KNOWN.write().unwrap_or_else(PoisonError::into_inner).add(value, true);
}

/// Stops masking the secrets that are part of these names. The output and the journal must be able to name objects.
pub(crate) fn unmask_object_names<'n>(names: impl Iterator<Item = &'n str>) {
    let mut known = KNOWN.write().unwrap_or_else(PoisonError::into_inner);
    names.for_each(|name| known.sure.retain(|secret| !name.contains(secret.as_str())));
}

pub(super) fn contains_known_secret(sql: &str) -> bool {
    let known = known();
    // The definition of a routine is stored in the schema anyway, and `revert` needs it.
    let is_definition = significant_tokens(sql).next().is_some_and(|it| it.is_any(sql, &["CREATE", "ALTER"]));
    !known.sure_in(sql).is_empty() || !is_definition && (known.names_variable(sql) || known.uses_caller(sql))
}

/// Any text, or JSON, as it may leave the program.
pub(crate) fn masked(text: &str) -> Cow<'_, str> {
    known().masked(text)
}

/// A message of the server as it may be passed on.
pub(crate) fn masked_message(message: &str) -> String {
    known().masked_message(message)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_distinctive_value_in_a_secrets_place_is_masked_everywhere() {
        let secrets = Secrets::of(r#"UPDATE u SET note = 'Since 2020', passwd = MD5('Zq7"x\\y'), pwd = 'state'"#);
        assert_eq!(secrets.masked(r#"Zq7"x\y, Since 2020, state"#), "***, Since 2020, state");
        assert_eq!(secrets.masked(r#"{"state":"is Zq7\"x\\y"}"#), r#"{"state":"is ***"}"#);
    }

    #[test]
    fn the_arguments_of_what_encrypts_are_secrets() {
        let mut secrets = Secrets::new();
        for sql in [
            "CREATE PROCEDURE app.`Seal`(k TEXT) UPDATE t SET a = AES_ENCRYPT(a, CONCAT(k, @pepper))",
            "CREATE PROCEDURE outer_seal(k TEXT) CALL seal(k)",
            "CREATE PROCEDURE plain(k TEXT) UPDATE t SET a = k",
            "SET @text = 'UPDATE t SET a = SHA2(?, 256)'",
            "PREPARE s FROM @text",
        ] {
            secrets.add_caller(sql);
        }
        for (sql, is_secret) in
            [("CALL outer_seal('x')", true), ("EXECUTE s USING @k", true), ("CALL plain('x')", false), ("DO s", false)]
        {
            assert_eq!(secrets.uses_caller(sql), is_secret, "{sql}");
        }
        secrets.add_statement("EXECUTE s USING @k");
        secrets.add_statement("SELECT CONCAT(@half, 'x') INTO @k");
        assert_eq!(Vec::from_iter(&secrets.variables), ["half", "k", "pepper"]);
    }

    #[test]
    fn the_last_secret_of_a_long_file_is_masked_like_the_first() {
        let mut secrets = Secrets::new();
        for number in 0..3_000 {
            secrets.add_statement(&format!("UPDATE client SET name = 'c{number}', api_token = 'Tk{number}xQ9z'"));
        }
        assert_eq!(secrets.masked("Tk0xQ9z, é Tk2999xQ9z, Tk3000xQ9z"), "***, é ***, Tk3000xQ9z");
        assert_eq!(
            secrets.masked_message("Duplicate entry 'c2999' for key 'name'"),
            "Duplicate entry '***' for key 'name'"
        );
    }

    #[test]
    fn a_message_loses_what_it_quotes_of_any_string() {
        let secrets = Secrets::of("CREATE USER 'shop'@'%' IDENTIFIED BYY 'shop' OR x USING 'a long passphrase'");
        for (message, expected) in [
            ("near 'BYY 'shop' OR x USING 'a long pass...' at line 1", "near 'BYY '***' OR x USING '***...' at line 1"),
            ("CREATE USER failed for 'shop'@'%'", "CREATE USER failed for 'shop'@'%'"),
            ("Table 'shop.t' doesn't exist", "Table 'shop.t' doesn't exist"),
        ] {
            assert_eq!(secrets.masked_message(message), expected);
        }
    }
}
