//! Short tests beside a rule.

use super::file::nested_statements::Texts;
use super::file::parsed::ParsedFile;
use super::file::statement::Unit;
use super::{Context, Finding, History, Settings, lint};
use crate::migration::{Migration, MigrationFile};

/// What is said about a migration of tables that `schema` defines; an empty text for unknown tables.
pub(super) fn found(schema: &str, sql: &str) -> Vec<Finding> {
    let mut context = Context::default();
    if !schema.is_empty() {
        context.version = Some(crate::sql::ServerVersion::new(10, 11, 19));
        context.read_schema(schema);
    }
    let mut found = lint("V1__x.sql", sql, &context, &Settings::default());
    // It speaks beside many rules, and `questions.rs` tests it.
    found.retain(|finding| finding.rule != super::rules::NEEDS_ANSWER.id);
    found
}

/// No rule has anything to say.
#[track_caller]
pub(super) fn lint_ok(sql: &str) {
    lint_ok_with_schema("", sql);
}

/// That rule has one thing to say, and no other rule has any.
#[track_caller]
pub(super) fn lint_finds(sql: &str, rule: &str) -> Finding {
    lint_finds_with_schema("", sql, rule)
}

/// As [`lint_ok`], with tables that are known.
#[track_caller]
pub(super) fn lint_ok_with_schema(schema: &str, sql: &str) {
    let found = found(schema, sql);
    assert!(found.is_empty(), "{sql}: {found:#?}");
}

/// As [`lint_finds`], with tables that are known.
#[track_caller]
pub(super) fn lint_finds_with_schema(schema: &str, sql: &str, rule: &str) -> Finding {
    let found = found(schema, sql);
    let rules: Vec<&str> = found.iter().map(|finding| finding.rule).collect();
    assert_eq!(rules, [rule], "{sql}: {found:#?}");
    found.into_iter().next().unwrap()
}

/// The statements of a text as rules see them.
pub(super) fn with_units(sql: &str, see: impl FnOnce(&[Unit<'_>])) {
    let (context, texts) = (Context::default(), Texts::default());
    let migration = Migration::read(MigrationFile::new("x.sql", sql), context.dialect());
    let mut history = History::new(&context);
    see(&ParsedFile::read(&migration, &context, &texts, &mut |follow| follow(&mut history)).units);
}
