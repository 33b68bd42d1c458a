//! Sequences that cache values and count by themselves.

use crate::ddl::ast::{Body, Kind};
use crate::ddl::shared_cache;
use crate::lint::{Group, ParsedFile, Rule, Severity, Sink};
use crate::reason_code::ReasonCode;
use crate::sql::Span;

pub(super) const RULE: Rule = Rule::new("sequence-cache", Group::Galera, Severity::Warning)
    .page(include_str!("../../../docs/rules/sequence-cache.md"))
    .check(check);

fn check(file: &ParsedFile<'_>, sink: &mut Sink) {
    for unit in &file.units {
        let Body::Sequence(sequence) = &unit.ast.body else { continue };
        let span = |span: Option<Span>| span.map_or_else(|| unit.head(), |span| unit.range(span));
        if let Some(refusal) = unit.refusals.iter().find(|refusal| refusal.code == ReasonCode::SequenceCache) {
            // Other versions do not look at it.
            let severity = if file.context.version.is_some() { Severity::Error } else { Severity::Warning };
            sink.report(span(refusal.span), refusal.text.clone()).severity(severity);
        } else if unit.ast.kind == Kind::CreateSequence
            && !sequence.temporary
            && let Some(place) = shared_cache(sequence)
        {
            let name = unit.quoted(&sequence.sequence);
            let message = format!("Each node caches values of {name} for itself, and gives them out twice.");
            sink.report(span(place), message).help("INCREMENT BY 0, which keeps the nodes apart, or NOCACHE.");
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::lint::testing::{lint_finds, lint_ok};

    #[test]
    fn the_statement_itself_has_to_keep_the_nodes_apart() {
        for sql in
            ["CREATE SEQUENCE s", "CREATE SEQUENCE s INCREMENT BY 1 CACHE 1000", "ALTER SEQUENCE s RESTART WITH 5000"]
        {
            lint_finds(sql, "sequence-cache");
        }
        for sql in [
            "CREATE SEQUENCE s INCREMENT BY 0",
            "CREATE SEQUENCE s NOCACHE",
            "ALTER SEQUENCE s RESTART 5 INCREMENT BY 0",
        ] {
            lint_ok(sql);
        }
    }
}
