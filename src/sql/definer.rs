//! The owner of what a statement makes.

use super::{Dialect, Token, replaced, tokens};

/// CREATE TRIGGER with this account as its owner, where the text names none or the current user. Any other text stays as it is.
pub(crate) fn with_definer(sql: &str, dialect: Dialect, account: &str) -> String {
    let tokens = tokens(sql, dialect);
    let is = |token: &Token, word: &str| token.is_word(sql, word);
    let Some(end) = tokens.iter().position(|token| is(token, "TRIGGER")) else { return sql.to_owned() };
    if !tokens[..end].iter().any(|token| is(token, "CREATE")) {
        return sql.to_owned();
    }
    if !tokens[..end].iter().any(|token| is(token, "DEFINER")) {
        return replaced(sql, &tokens, |at, token| {
            (at == end).then(|| (1, format!("DEFINER={account} {}", token.text(sql))))
        });
    }
    // CURRENT_USER, or CURRENT_USER().
    replaced(sql, &tokens, |at, token| {
        let parens = tokens.get(at + 1).is_some_and(|next| next.text(sql) == "(");
        (at < end && is(token, "CURRENT_USER")).then(|| (if parens { 3 } else { 1 }, account.to_owned()))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sql::ServerVersion;

    #[test]
    fn the_owner_is_named_where_the_text_does_not_name_one() {
        let rest = "t BEFORE INSERT ON a FOR EACH ROW SET NEW.definer = 'TRIGGER'";
        for (written, sent) in [
            ("CREATE TRIGGER", "CREATE DEFINER=`u`@`h` TRIGGER"),
            ("create or replace trigger", "create or replace DEFINER=`u`@`h` trigger"),
            ("CREATE DEFINER=CURRENT_USER() TRIGGER", "CREATE DEFINER=`u`@`h` TRIGGER"),
            ("CREATE DEFINER = current_user TRIGGER", "CREATE DEFINER = `u`@`h` TRIGGER"),
            ("CREATE DEFINER=`root`@`%` TRIGGER", "CREATE DEFINER=`root`@`%` TRIGGER"),
            (
                "/*!50003 CREATE*/ /*!50017 DEFINER=`a`@`b`*/ /*!50003 TRIGGER",
                "/*!50003 CREATE*/ /*!50017 DEFINER=`a`@`b`*/ /*!50003 TRIGGER",
            ),
            ("DROP TRIGGER", "DROP TRIGGER"),
        ] {
            let dialect = Dialect::new(ServerVersion::new(10, 11, 19));
            assert_eq!(with_definer(&format!("{written} {rest}"), dialect, "`u`@`h`"), format!("{sent} {rest}"));
        }
    }
}
