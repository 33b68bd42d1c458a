//! Where SQL reads the clock.

use crate::sql::{Dialect, Function, Token, TokenKind, abridged, replaced, tokens};

/// Whether the token at this place calls a function that gives the present time.
fn is_clock(sql: &str, tokens: &[Token], at: usize) -> bool {
    let is_punct = |place: usize, sign| tokens.get(place).is_some_and(|token| token.is_punct(sign));
    if tokens[at].kind != TokenKind::Word || at > 0 && is_punct(at - 1, b'.') {
        return false;
    }
    match tokens[at].text(sql).to_ascii_lowercase().as_str() {
        // With an argument it only converts.
        "unix_timestamp" => is_punct(at + 1, b'(') && is_punct(at + 2, b')'),
        "sysdate" => true,
        name => Function::Clock.applies_to(name) && (is_punct(at + 1, b'(') || Function::Bare.applies_to(name)),
    }
}

/// Whether a view or a stored function reads the clock anywhere.
pub(crate) fn reads_clock(sql: &str, dialect: Dialect) -> bool {
    let tokens = tokens(sql, dialect);
    (0..tokens.len()).any(|at| is_clock(sql, &tokens, at))
}

/// Whether the present time decides which rows a statement takes. A time that it only stores does not count.
pub(crate) fn selects_by_clock(sql: &str, dialect: Dialect) -> bool {
    has_clock(sql, dialect, true)
}

/// Whether a statement computes a value from the present time.
pub(crate) fn stores_clock(sql: &str, dialect: Dialect) -> bool {
    has_clock(sql, dialect, false)
}

/// Whether it reads the clock `in_condition`, or else outside of all conditions.
fn has_clock(sql: &str, dialect: Dialect, in_condition: bool) -> bool {
    let sql = &*abridged(sql, dialect);
    let tokens = tokens(sql, dialect);
    let (mut is_in_condition, mut outer) = (false, Vec::new());
    for (at, token) in tokens.iter().enumerate() {
        if token.is_punct(b'(') {
            outer.push(is_in_condition);
        } else if token.is_punct(b')') {
            is_in_condition = outer.pop().unwrap_or(false);
        } else if token.is_any(sql, &["FROM", "JOIN", "WHERE", "HAVING"]) {
            is_in_condition = true;
        } else if outer.is_empty() && token.is_any(sql, &["SET", "DUPLICATE", "UNION"]) {
            is_in_condition = false;
        } else if is_in_condition == in_condition && is_clock(sql, &tokens, at) {
            return true;
        }
    }
    false
}

/// The assignment for a SET that stops the session's clock at so many microseconds since 1970.
pub(crate) fn timestamp_setting(time: u64) -> String {
    format!("SESSION timestamp = {}.{:06}", time / 1_000_000, time % 1_000_000)
}

/// The statement with NOW() in the place of SYSDATE(), which ignores the session's `timestamp`. The server's option
/// `sysdate-is-now` does the same.
pub(crate) fn with_sysdate_as_now(sql: &str, dialect: Dialect) -> String {
    let tokens = tokens(sql, dialect);
    replaced(sql, &tokens, |at, token| {
        let is_called = tokens.get(at + 1).is_some_and(|next| next.is_punct(b'('));
        // Only `sql_mode = ORACLE` takes the bare word for the function.
        let is_sysdate = token.is_word(sql, "SYSDATE") && is_clock(sql, &tokens, at) && (is_called || dialect.oracle);
        is_sysdate.then(|| (1, if is_called { "NOW" } else { "NOW()" }.to_owned()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn dialect() -> Dialect {
        Dialect::new("10.11.19".parse().unwrap())
    }

    #[test]
    fn only_a_clock_in_a_condition_selects_rows() {
        for (sql, expected) in [
            ("DELETE FROM t WHERE at < NOW(3) - INTERVAL 1 DAY", true),
            ("DELETE FROM t WHERE at < UTC_TIMESTAMP", true),
            ("DELETE FROM t WHERE n < UNIX_TIMESTAMP()", true),
            ("DELETE FROM t WHERE id IN (SELECT id FROM u WHERE at < SYSDATE())", true),
            ("UPDATE t JOIN u ON u.at < CURDATE() SET t.n = 1", true),
            ("DELETE FROM t WHERE UNIX_TIMESTAMP(at) < 5 AND now = 'NOW()' AND t.localtime", false),
            ("UPDATE t JOIN u ON u.id = t.id SET t.at = NOW()", false),
            ("INSERT INTO u SELECT (SELECT 1 FROM v WHERE a), NOW() FROM t ON DUPLICATE KEY UPDATE at = NOW()", false),
        ] {
            assert_eq!(selects_by_clock(sql, dialect()), expected, "{sql}");
        }
    }

    #[test]
    fn only_the_function_sysdate_is_replaced() {
        let sql = "DELETE FROM t WHERE sysdate < SYSDATE(3) AND d.sysdate() = 'SYSDATE()'";
        assert_eq!(with_sysdate_as_now(sql, dialect()), sql.replace("SYSDATE(3)", "NOW(3)"));
    }
}
