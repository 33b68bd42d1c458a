//! What the IF before a statement of a procedure says of its table.

use super::nested_statements::By;
use super::parsed::ParsedFile;
use super::statement::Unit;
use crate::sql::{Token, TokenKind, tokens};

/// A condition is looked for in so many bytes before its statement.
const MAX_LOOKBACK_BYTES: usize = 1000;

impl ParsedFile<'_> {
    /// The type that a column has where the statement runs, by a condition such as
    /// `IF EXISTS (SELECT .. WHERE column_name = 'a' AND data_type = 'text') THEN`. In lower case.
    pub(crate) fn required_type(&self, unit: &Unit<'_>, column: &str) -> Option<String> {
        let before = self
            .text
            .get(unit.offset.saturating_sub(MAX_LOOKBACK_BYTES)..unit.offset)
            .filter(|_| unit.by == By::Body)?;
        let text = &before[before.rfind(';').map_or(0, |end| end + 1)..];
        let all = tokens(text, unit.dialect);
        let [_, exists, condition @ .., then] = &all[all.iter().rposition(|token| token.is_word(text, "IF"))?..] else {
            return None;
        };
        let holds = exists.is_word(text, "EXISTS")
            && then.is_word(text, "THEN")
            && !condition.iter().any(|token| token.is_any(text, &["NOT", "OR", "THEN"]));
        let value = |token: &Token| {
            (token.kind == TokenKind::String).then(|| token.unquoted(text, unit.dialect).to_lowercase())
        };
        if !holds || !condition.iter().filter_map(value).any(|name| name == column.to_lowercase()) {
            return None;
        }
        let names_type = |three: &&[Token]| three[0].is_word(text, "DATA_TYPE") && three[1].is_punct(b'=');
        value(&condition.windows(3).find(names_type)?[2])
    }
}
