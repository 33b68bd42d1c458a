//! GET_LOCK and its kin.

use crate::ddl::ast::{Class, Kind};
use crate::lint::{Group, ParsedFile, Rule, Severity, Sink};

pub(super) const RULE: Rule = Rule::new("named-lock", Group::Galera, Severity::Warning)
    .also_for_down_migrations()
    .page(include_str!("../../../docs/rules/named-lock.md"))
    .check(check);

fn check(file: &ParsedFile<'_>, sink: &mut Sink) {
    // In a stored program it is a lock on which the application relies.
    const STORED_PROGRAM_KINDS: &[Kind] =
        &[Kind::CreateProcedure, Kind::CreateFunction, Kind::CreateTrigger, Kind::CreateEvent, Kind::CreatePackageBody];
    let asks = |kind: Kind| {
        matches!(kind.class(), Class::Query | Class::Dml | Class::Session) || STORED_PROGRAM_KINDS.contains(&kind)
    };
    for unit in file.units.iter().filter(|unit| asks(unit.ast.kind)) {
        // Most statements name no lock, and looking at tokens is slow.
        if !contains_ignoring_case(unit.sql, "get_lock") {
            continue;
        }
        let tokens = unit.tokens();
        for pair in tokens.windows(2) {
            if pair[0].is_word(unit.sql, "GET_LOCK") && pair[1].is_punct(b'(') {
                let message = "GET_LOCK locks one node only: two sessions that the balancer sends to different nodes both get it.";
                sink.report(unit.range(pair[0].span), message)
                    .help("`schema lock -- COMMAND` holds a lease that the whole cluster agrees on.");
            }
        }
    }
}

fn contains_ignoring_case(text: &str, needle: &str) -> bool {
    text.as_bytes().windows(needle.len()).any(|window| window.eq_ignore_ascii_case(needle.as_bytes()))
}

#[cfg(test)]
mod tests {
    use crate::lint::testing::{lint_finds, lint_ok};

    #[test]
    fn locks_are_found_in_stored_programs_too() {
        lint_finds("SELECT GET_LOCK('a', 1)", "named-lock");
        lint_finds("CREATE PROCEDURE p() BEGIN IF GET_LOCK('a', 1) THEN SELECT 1; END IF; END", "named-lock");
        lint_finds("CREATE PROCEDURE p() BEGIN SET @a = GET_LOCK('a', 1); END; CALL p()", "named-lock");
        lint_ok("SELECT 'GET_LOCK('");
    }
}
