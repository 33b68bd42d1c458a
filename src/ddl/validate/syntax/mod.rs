//! Texts that MariaDB cannot read, although they look as if: other databases' clauses, commas too many or too few.
//!
//! Only mistakes of a known kind are named. What is merely not understood may be a clause of a later version.

mod clauses;
mod definitions;

use super::Scene;
use crate::ddl::Refusal;
use crate::ddl::ast::{Body, Class, Ident, Kind, Operation};
use crate::ddl::knowledge::{Feature, features, is_reserved_in};
use crate::reason_code::ReasonCode;
use crate::sql::{Cursor, Span, TokenKind, tokens};

/// The refusal of a word before which a comma is missing.
fn missing_comma(words: Cursor<'_>, index: usize) -> Refusal {
    let text = format!("A comma is missing before {}.", words.text_at(index).to_uppercase());
    Refusal::syntax(words.span_at(index), text)
}

/// Why the server cannot read the statement.
pub(super) fn refusals(scene: &Scene<'_>) -> Vec<Refusal> {
    let statement = scene.statement;
    if statement.kind.class() != Class::Ddl {
        return Vec::new();
    }
    let dialect = scene.profile.settings.dialect;
    let mut found: Vec<Refusal> = features(statement, scene.text, dialect)
        .into_iter()
        .filter_map(|feature| missing_feature(scene, feature))
        .collect();
    let all = tokens(scene.text, dialect);
    let words = Cursor::new(scene.text, dialect, &all);
    match &statement.body {
        Body::AlterTable(alter) => {
            clauses::check_stray_commas(words.after(alter.table.span().end), &mut found);
            found.extend(clauses::check_algorithm_and_lock(alter.algorithm.as_deref(), alter.lock.as_deref()));
            found.extend(
                definitions::find_less_without_than(words).map(|index| definitions::missing_than(words, index)),
            );
            for (index, clause) in alter.clauses.iter().enumerate() {
                let here = words.within(clause.span);
                match &clause.operation {
                    Operation::Opaque => {
                        let before = index.checked_sub(1).map(|index| &alter.clauses[index].operation);
                        found.extend(clauses::diagnose_clause(here, clause.span, before));
                    }
                    Operation::DropPrimaryKey { if_exists: true } => {
                        found.push(Refusal::syntax(clause.span, "DROP PRIMARY KEY takes no IF EXISTS."));
                    }
                    _ => {}
                }
            }
            alter
                .operations()
                .filter_map(Operation::definition)
                .for_each(|def| definitions::column(words.within(def.span), def, &mut found));
            check_reserved_names(statement_names(alter.operations()), scene, &mut found);
        }
        Body::CreateTable(create) => {
            match definitions::find_less_without_than(words) {
                Some(index) => found.push(definitions::missing_than(words, index)),
                None => {
                    let mistake = |span: &Span| definitions::diagnose_definition(words.within(*span), *span);
                    found.extend(create.unknown.iter().filter_map(mistake));
                }
            }
            create.columns.iter().for_each(|def| definitions::column(words.within(def.span), def, &mut found));
            definitions::options(words, &create.options, &mut found);
            let names = create.columns.iter().map(|column| &column.name);
            check_reserved_names(std::iter::once(&create.table.name).chain(names), scene, &mut found);
        }
        Body::CreateIndex(create) => {
            found.extend(clauses::index_options(words.after(create.table.span().end)));
            found.extend(clauses::check_algorithm_and_lock(create.algorithm.as_deref(), create.lock.as_deref()));
        }
        Body::DropIndex(drop) => {
            let rest = words.after(drop.table.span().end);
            if rest.is_any_at(0, &["ALGORITHM", "LOCK"]) {
                let (table, key, own) = (drop.table.qualified(None), &drop.name.value, rest.text_at(0).to_uppercase());
                let text = format!("DROP INDEX takes no {own}. Write ALTER TABLE {table} DROP INDEX `{key}`, {own}=..");
                found.push(Refusal::syntax(rest.span_at(0), text));
            }
        }
        Body::Opaque => found.extend(diagnose_statement(statement.kind, words)),
        _ => {}
    }
    found
}

/// A feature that the version is sure not to have.
fn missing_feature(scene: &Scene<'_>, feature: Feature) -> Option<Refusal> {
    let version = scene.profile.version;
    let text = match feature.since {
        None => format!("MariaDB has no {}.", feature.name),
        // A series without its last number stands for any release of it.
        Some(since) if version.patch == 0 && version.series() == since.series() => return None,
        Some(since) if version < since => format!("MariaDB {version} has no {}: it came with {since}.", feature.name),
        Some(_) => return None,
    };
    let text = feature.instead.iter().fold(text, |text, instead| format!("{text} Write {instead}"));
    Some(Refusal { code: ReasonCode::NotInVersion, ..Refusal::does_not_fit(feature.span, text) })
}

fn statement_names<'a>(operations: impl Iterator<Item = &'a Operation>) -> impl Iterator<Item = &'a Ident> {
    operations.filter_map(|operation| match operation {
        Operation::AddColumn { column, .. } | Operation::ChangeColumn { column, .. } => Some(&column.name),
        Operation::RenameColumn { to, .. } => Some(to),
        _ => None,
    })
}

/// Names that are reserved words.
fn check_reserved_names<'a>(names: impl Iterator<Item = &'a Ident>, scene: &Scene<'_>, found: &mut Vec<Refusal>) {
    for name in names {
        let written = name.span.of(scene.text);
        // After a dot every word is a name.
        let dotted = scene.text.get(..name.span.start as usize).is_some_and(|before| before.trim_end().ends_with('.'));
        if written == name.value && !dotted && is_reserved_in(written, scene.profile.version) {
            let text =
                format!("{} is a reserved word. In backquotes it is a name: `{written}`", written.to_uppercase());
            found.push(Refusal { code: ReasonCode::ReservedWord, ..Refusal::does_not_fit(name.span, text) });
        }
    }
}

/// Statements of which only the head was understood.
fn diagnose_statement(kind: Kind, words: Cursor<'_>) -> Option<Refusal> {
    let refuse = |index: usize, text: &str| Some(Refusal::syntax(words.span_at(index), text));
    let exists = words.find(&["IF"]).filter(|index| words.is_any_at(index + 1, &["EXISTS", "NOT"]));
    match kind {
        Kind::CreateIndex => {
            let on = words.find(&["ON"])?;
            let opening = words.top_level_positions().find(|index| *index > on && words.punct_at(*index, b'('))?;
            refuse(clauses::find_key_expression(words, opening)?, clauses::functional_key_advice(words))
        }
        Kind::TruncateTable if exists.is_some() => refuse(exists?, "TRUNCATE TABLE takes no IF EXISTS."),
        Kind::TruncateTable => {
            let comma = words.find_punct(b',')?;
            refuse(comma, "TRUNCATE TABLE takes one table. Write a statement for each.")
        }
        Kind::RenameTable => {
            let missing = words.find(&["TO"]).is_none();
            if missing { refuse(0, "TO is missing between the old and the new name.") } else { None }
        }
        Kind::DropTable | Kind::DropView
            if words.find(&["EXIST"]).is_some_and(|index| words.is_at(index - 1, "IF")) =>
        {
            refuse(words.find(&["EXIST"])?, "It is called IF EXISTS.")
        }
        Kind::DropIndex => {
            let named = words.find(&["ON"]).is_none();
            if named { refuse(1, "DROP INDEX names the table, too: DROP INDEX name ON table") } else { None }
        }
        _ => None,
    }
}

fn is_number(words: Cursor<'_>, index: usize) -> bool {
    words.remaining_tokens().get(index).is_some_and(|token| token.kind == TokenKind::Number)
}
