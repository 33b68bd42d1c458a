//! Triggers and events.

use crate::ddl::ast::Kind;
use crate::lint::{Group, NameChange, ParsedFile, Rule, Severity, Sink};

pub(super) const RULE: Rule = Rule::new("trigger-or-event", Group::Galera, Severity::Info)
    .page(include_str!("../../../docs/rules/trigger-or-event.md"))
    .check(check);

fn check(file: &ParsedFile<'_>, sink: &mut Sink) {
    for unit in &file.units {
        match unit.ast.kind {
            Kind::CreateEvent => {
                let tokens = unit.tokens();
                let body = tokens.iter().position(|token| token.is_word(unit.sql, "DO")).unwrap_or(tokens.len());
                if tokens[..body].iter().any(|token| token.is_word(unit.sql, "DISABLE")) {
                    continue;
                }
                let message = "The event runs only on the node where it is created: the others hold it as SLAVESIDE_DISABLED. While that \
                 node is down, no node runs it.";
                sink.report(unit.head(), message)
                    .help("Schedule the work outside of the cluster, or watch that one node runs it: ALTER EVENT .. ENABLE moves it.");
            }
            Kind::CreateTrigger => {
                let Some(name) = unit.ast.objects.first() else { continue };
                if file.done_before(unit, NameChange::DropsTrigger, &name.name) {
                    let message = format!(
                        "Between DROP TRIGGER and this statement rows are written without {}.",
                        unit.quoted(name)
                    );
                    sink.report(unit.head(), message).help("CREATE OR REPLACE TRIGGER leaves no gap.");
                }
            }
            _ => {}
        }
    }
}
