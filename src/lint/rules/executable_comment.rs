//! Executable comments that some servers run and others skip.
//!
//! Comments with numbers below 50700 are run by every MariaDB that is in use; they are what mysqldump writes, and are not
//! reported. A dump's own session settings are not reported either, whatever the number: they have no lasting effect.

use std::ops::Range;

use crate::ddl;
use crate::ddl::ast::Class;
use crate::lint::context::OLDEST_MAINTAINED_VERSION;
use crate::lint::{Group, ParsedFile, Rule, Severity, Sink, Unit};
use crate::sql::{Lexer, TokenKind};

pub(super) const RULE: Rule = Rule::new("executable-comment", Group::Migration, Severity::Warning)
    .needs_context()
    .page(include_str!("../../../docs/rules/executable-comment.md"))
    .check(check);

/// MariaDB 5.5 and everything younger runs comments up to this number; mysqldump writes such.
const MAX_VERSION_RUN_BY_ALL: u32 = 50_700;
/// The most bytes of a comment that a finding points at.
const MAX_UNDERLINED_BYTES: usize = 60;

fn check(file: &ParsedFile<'_>, sink: &mut Sink) {
    // A dump sets variables of its session in such comments, which leaves nothing behind on the node.
    let lasts = |unit: &&Unit<'_>| matches!(unit.ast.kind.class(), Class::Ddl | Class::Dml);
    for unit in file.units.iter().filter(lasts) {
        for span in executable_comment_spans(unit).into_iter().filter(|_| unit.is_as_written()) {
            report(file, unit.offset + span.start..unit.offset + span.end, sink);
        }
    }
    for comment in skipped(file) {
        report(file, beginning(file.text, comment), sink);
    }
}

/// Whole statements that are skipped, and so are no statements to the version; and the ends of others.
fn skipped(file: &ParsedFile<'_>) -> Vec<Range<usize>> {
    if !contains_any(file.text) {
        return Vec::new();
    }
    let dialect = file.context.dialect();
    let lasts = |comment: &Range<usize>| {
        let text = &file.text[comment.clone()];
        if file.top_level_unit_at(comment.start).is_some() || !starts_executable_comment(text) {
            return false;
        }
        // After the last word of a statement it belongs to that.
        let last = file.top_level_unit_before(comment.start);
        let between = last.and_then(|unit| file.text.get(unit.whole().end..comment.start));
        if between.is_some_and(|between| between.trim().is_empty()) {
            return true;
        }
        let number = |char: char| char.is_ascii_digit();
        let held = text.trim_start_matches(['/', '*', 'M', '!']).trim_start_matches(number).trim_end_matches("*/");
        matches!(ddl::parse(held, dialect).kind.class(), Class::Ddl | Class::Dml)
    };
    file.comments().filter(lasts).collect()
}

fn report(file: &ParsedFile<'_>, span: Range<usize>, sink: &mut Sink) {
    if let Some((message, help)) = message_and_help(file, &file.text[span.clone()]) {
        sink.report(span, message).help(help);
    }
}

fn starts_executable_comment(text: &str) -> bool {
    text.starts_with("/*!") || text.starts_with("/*M!")
}

fn contains_any(text: &str) -> bool {
    text.contains("/*!") || text.contains("/*M!")
}

/// The start of a long comment, which is all that a finding underlines.
fn beginning(text: &str, span: Range<usize>) -> Range<usize> {
    span.start..crate::text::char_boundary(text, span.end.min(span.start + MAX_UNDERLINED_BYTES))
}

/// The executable comments of a statement, also those that its version skips.
fn executable_comment_spans(unit: &Unit<'_>) -> Vec<Range<usize>> {
    // Hardly a statement has one, and reading tokens is slow.
    if !contains_any(unit.sql) {
        return Vec::new();
    }
    let mut found: Vec<Range<usize>> = Vec::new();
    for token in Lexer::new(unit.sql, unit.dialect) {
        let text = token.text(unit.sql);
        match token.kind {
            TokenKind::CommentMark if text == "*/" => {
                if let Some(last) = found.last_mut() {
                    last.end = token.span.range().end;
                }
            }
            TokenKind::Comment | TokenKind::CommentMark if starts_executable_comment(text) => {
                found.push(token.span.range());
            }
            _ => {}
        }
    }
    found.into_iter().map(|span| beginning(unit.sql, span)).collect()
}

/// What there is to say about a comment, and what to do.
fn message_and_help(file: &ParsedFile<'_>, comment: &str) -> Option<(String, &'static str)> {
    let mariadb = comment.starts_with("/*M!");
    let rest = comment.trim_start_matches(['/', '*', 'M', '!']);
    let digits = rest.bytes().take(6).take_while(u8::is_ascii_digit).count();
    let number: u32 = rest[..digits].parse().ok().filter(|_| digits >= 5)?;
    if !mariadb && (MAX_VERSION_RUN_BY_ALL..=99_999).contains(&number) {
        return Some((
            format!(
                "Every MariaDB skips this: comments with numbers from 50700 to 99999 (here {number}) are for MySQL."
            ),
            "Write what is meant for MariaDB without the comment.",
        ));
    }
    let help = "Write the statement for the version that you run.";
    match file.context.version {
        _ if number <= OLDEST_MAINTAINED_VERSION.comment_number() => None,
        Some(version) if version.comment_number() >= number => None,
        Some(version) => Some((format!("MariaDB {version} skips this: it is for {number} and later."), help)),
        None => Some((
            format!(
                "Servers before {number} skip this: if the cluster's nodes differ in version, so do their schemas \
                 afterwards."
            ),
            help,
        )),
    }
}
