//! What the IF before a statement of a procedure says of its table.

use super::inner::By;
use super::script::Script;
use super::unit::Unit;
use crate::sql::{Token, TokenKind, tokens, unquote};

/// A condition is looked for in so many bytes before its statement.
const LONGEST: usize = 1000;

impl Script<'_> {
    /// The type that a column has where the statement runs, by a condition such as
    /// `IF EXISTS (SELECT .. WHERE column_name = 'a' AND data_type = 'text') THEN`. In lower case.
    pub(super) fn required_type(&self, unit: &Unit<'_>, column: &str) -> Option<String> {
        let before = self.text.get(unit.offset.saturating_sub(LONGEST)..unit.offset).filter(|_| unit.by == By::Body)?;
        let text = &before[before.rfind(';').map_or(0, |end| end + 1)..];
        let all = tokens(text, unit.dialect);
        let is = |token: &Token, words: &[&str]| words.iter().any(|word| token.is_word(text, word));
        let [_, exists, condition @ .., then] = &all[all.iter().rposition(|token| is(token, &["IF"]))?..] else {
            return None;
        };
        let holds = is(exists, &["EXISTS"])
            && is(then, &["THEN"])
            && !condition.iter().any(|token| is(token, &["NOT", "OR", "THEN"]));
        let value = |token: &Token| {
            (token.kind == TokenKind::String)
                .then(|| unquote(token.text(text), token.kind, unit.dialect).to_lowercase())
        };
        if !holds || !condition.iter().filter_map(value).any(|name| name == column.to_lowercase()) {
            return None;
        }
        let names_type = |three: &&[Token]| is(&three[0], &["DATA_TYPE"]) && three[1].kind == TokenKind::Punct(b'=');
        value(&condition.windows(3).find(names_type)?[2])
    }
}
