//! What a trigger says of the row.

use super::Scene;
use crate::ddl::Refusal;
use crate::ddl::ast::Kind;
use crate::sql::{Token, TokenKind, tokens, unquote};

/// NEW and OLD: whether there is such a row, whether it has the column, and whether it can be changed. Whatever else is
/// called so, the server takes these two words for the row (measured).
pub(super) fn refusals(scene: &Scene<'_>, found: &mut Vec<Refusal>) {
    let (Kind::CreateTrigger, [_, table, ..]) = (scene.statement.kind, &*scene.statement.objects) else { return };
    let dialect = scene.profile.settings.dialect;
    let all = tokens(scene.text, dialect);
    let is = |token: Option<&Token>, word: &str| token.is_some_and(|token| token.is_word(scene.text, word));
    let head = &all[..all.partition_point(|token| token.span.start < table.span().start)];
    let events: Vec<&Token> =
        head.iter().filter(|token| ["INSERT", "UPDATE", "DELETE"].iter().any(|word| is(Some(token), word))).collect();
    // Since 12.0 a trigger can have several; what there is then depends on the event.
    let [event] = &*events else { return };
    let after = head.iter().any(|token| is(Some(token), "AFTER"));
    let known = scene.table(table).table().filter(|table| table.is_fully_known());
    for index in head.len()..all.len().saturating_sub(2) {
        let row = &all[index];
        let (new, old) = (is(Some(row), "NEW"), is(Some(row), "OLD"));
        let dotted = |index: usize| all.get(index).is_some_and(|token| token.kind == TokenKind::Punct(b'.'));
        if !new && !old || !dotted(index + 1) || dotted(index - 1) {
            continue;
        }
        let row_name = if new { "NEW" } else { "OLD" };
        let column = &all[index + 2];
        let name = unquote(column.text(scene.text), column.kind, dialect);
        let set = is(all.get(index - 1), "SET");
        let text = if new && is(Some(event), "DELETE") || old && is(Some(event), "INSERT") {
            format!("On {} there is no {row_name} row.", event.text(scene.text).to_uppercase())
        } else if known.is_some_and(|table| table.column(&name).is_none()) {
            format!("{row_name}.{name} is no column of {}.", table.qualified(scene.database))
        } else if set && old {
            "A trigger cannot change the OLD row.".to_owned()
        } else if set && after {
            "AFTER the change the NEW row cannot be changed any more; a BEFORE trigger can.".to_owned()
        } else {
            continue;
        };
        found.push(Refusal::does_not_fit(row.span.to(column.span), text));
        return;
    }
}
