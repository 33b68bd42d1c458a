//! The title of a run.

use super::Plan;
use crate::ddl::ast::Kind;
use crate::sql::TokenKind;
use crate::text::first_few;

impl Plan {
    /// One line for the list of runs: no values, only what each statement is and on what, as its own text has it.
    pub fn title(&self) -> String {
        let sent = || self.statements.iter().filter(|statement| statement.touches_cluster());
        let dialect = self.dialect();
        let mut parts: Vec<(String, usize)> = Vec::new();
        for statement in sent() {
            let own = statement.execute.trim().is_empty();
            let sent = if own { &statement.source.sql } else { &statement.execute };
            let tree = crate::ddl::parse(sent, dialect);
            let (kind, object) = if tree.kind == Kind::Dml {
                let words = crate::sql::tokens(sent, dialect);
                let verb = words.iter().find(|token| token.kind == TokenKind::Word).map(|token| token.text(sent));
                (verb.unwrap_or("DML").to_uppercase(), statement.table().map(|table| table.to_string()))
            } else {
                // The journal has no text of a statement that may hold a secret.
                let kind = if tree.kind == Kind::Unknown { statement.effect.kind } else { tree.kind };
                let named = tree.objects.iter().take(statement.effect.objects().len().max(1));
                let names = Vec::from_iter(named.map(|name| name.qualified(statement.source.database.as_deref())));
                let object = (!names.is_empty()).then(|| first_few(&names));
                // Under ANSI_QUOTES the name is not found in the plan's dialect.
                (kind.name().replace('_', " ").to_uppercase(), object.or_else(|| statement.effect.object.clone()))
            };
            let part = [Some(kind), object].into_iter().flatten().collect::<Vec<_>>().join(" ");
            match parts.iter_mut().find(|(known, _)| *known == part) {
                Some((_, times)) => *times += 1,
                None => parts.push((part, 1)),
            }
        }
        let phrase = |(part, times): &(String, usize)| {
            if *times > 1 { format!("{part} ({times} statements)") } else { part.clone() }
        };
        let words = parts.iter().take(3).map(phrase).collect::<Vec<_>>().join(", ");
        let more: usize = parts.iter().skip(3).map(|(_, times)| times).sum();
        if more > 0 { format!("{words} and {more} more") } else { words }
    }
}
