//! The texts that a procedure executes, where they are the same in each round of its loops.

use std::collections::HashMap;

use crate::sql::{Dialect, ProgramStatement, Token, TokenKind, comma_separated, tokens};

/// The parameters that a CALL has given a literal, and that the procedure never sets. Names are in lower case.
#[derive(Default)]
pub(super) struct Constants(HashMap<String, String>);

impl Constants {
    /// `parameters` are the names in the head of the procedure `create`.
    pub(super) fn of_call(call: &str, create: &str, parameters: &[String], dialect: Dialect) -> Self {
        let (in_call, in_body) = (tokens(call, dialect), tokens(create, dialect));
        let Some(ProgramStatement::Call { arguments, .. }) = ProgramStatement::read(call, dialect, &in_call) else {
            return Self::default();
        };
        // SET, INTO, DECLARE and an argument of a further CALL may give the name another value.
        let may_be_set = |name: &str| {
            in_body.split(|token| token.is_punct(b';')).any(|statement| {
                let is_it =
                    |token: &Token| token.is_name() && token.unquoted(create, dialect).eq_ignore_ascii_case(name);
                let listed =
                    statement.iter().skip_while(|it| !it.is_any(create, &["INTO", "DECLARE", "CALL", "GET", "FOR"]));
                let assigns = |three: &[Token]| {
                    (three[0].is_word(create, "SET") || three[0].is_punct(b','))
                        && is_it(&three[1])
                        && (three[2].is_punct(b'=') || three[2].is_punct(b':'))
                };
                listed.take_while(|it| !it.is_any(create, &["FROM", "DEFAULT"])).any(is_it)
                    || statement.windows(3).any(assigns)
            })
        };
        let constant = |(name, argument): (&String, &[Token])| {
            Some((name.clone(), Self::default().text(call, dialect, argument).filter(|_| !may_be_set(name))?))
        };
        Self(parameters.iter().zip(arguments).filter_map(constant).collect())
    }

    /// The value of an expression that has only literals, constants and CONCAT.
    pub(super) fn text(&self, sql: &str, dialect: Dialect, expression: &[Token]) -> Option<String> {
        match expression {
            [only] if only.kind == TokenKind::String => Some(only.unquoted(sql, dialect).into_owned()),
            [only] if only.kind == TokenKind::Number => Some(only.text(sql).to_owned()),
            [only] if only.is_name() => self.0.get(&only.unquoted(sql, dialect).to_lowercase()).cloned(),
            [concat, open, parts @ .., close]
                if concat.is_word(sql, "CONCAT") && open.is_punct(b'(') && close.is_punct(b')') =>
            {
                let is_flat = !parts.iter().any(|token| token.is_punct(b'(') || token.is_punct(b')'));
                is_flat.then(|| comma_separated(parts).map(|part| self.text(sql, dialect, part)).collect())?
            }
            _ => None,
        }
    }

    /// The value that a statement `SET target = ..` gives to the variable that `target` names.
    pub(super) fn assigned(&self, set: &str, target: &str, dialect: Dialect) -> Option<String> {
        let all = tokens(set, dialect);
        let [word, name, rest @ ..] = all.as_slice() else { return None };
        let value = &rest[rest.iter().take(2).position(|token| token.is_punct(b'='))? + 1..];
        (word.is_word(set, "SET") && name.text(set).eq_ignore_ascii_case(target))
            .then(|| self.text(set, dialect, value))?
    }
}
