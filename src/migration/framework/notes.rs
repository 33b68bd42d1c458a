//! Tells a note on how to undo a step from the mark of a down migration. People write both as `-- Rollback:`.

use crate::ddl::ast::Class;
use crate::sql::Dialect;

/// Whether the first of these comments only introduces commented-out SQL. `comments` reach up to the next statement.
///
/// An empty line or another comment must end the note. A statement directly below the commented-out SQL may be the rest of
/// the down migration.
pub(super) fn is_note(comments: &str, dialect: Dialect) -> bool {
    let is_frame = |char: char| char.is_whitespace() || matches!(char, '-' | '#' | '/' | '*');
    let mut lines: Vec<&str> = comments.split('\n').map(|line| line.trim_matches(is_frame)).collect();
    lines[0] = lines[0].split_once(':').map_or("", |(_, sql)| sql);
    let is_sql = |line: &&str| matches!(crate::ddl::parse(line, dialect).kind.class(), Class::Ddl | Class::Dml);
    let ends_statement = |line: &&str| line.split("-- ").next().is_some_and(|sql| sql.trim_end().ends_with(';'));
    match (lines.iter().position(is_sql), lines.iter().rposition(ends_statement)) {
        // The last of the lines is the one on which the next statement begins.
        (Some(first), Some(last)) => first <= last && (last == 0 || last + 2 < lines.len()),
        _ => false,
    }
}
