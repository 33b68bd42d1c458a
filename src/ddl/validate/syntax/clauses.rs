//! Clauses of ALTER TABLE, and the options of CREATE INDEX.

use super::{is_number, missing_comma};
use crate::ddl::Refusal;
use crate::ddl::ast::Operation;
use crate::sql::{Cursor, Span, TokenKind};

/// What is wrong with an expression in a key, and what to do.
pub(super) fn functional_key_advice(words: Cursor<'_>) -> &'static str {
    // `CAST(j AS CHAR(255) ARRAY)`: no column holds that.
    let array =
        (0..words.remaining_tokens().len()).any(|index| words.is_at(index, "ARRAY") && words.punct_at(index + 1, b')'));
    if array {
        "MariaDB has no multi-valued keys. Put the values into a table of their own, one in each row, with a key on them."
    } else {
        "MariaDB has no keys on expressions. Add a generated column with the expression, and a key on it."
    }
}

/// What partition maintenance begins with.
const MAINTENANCE: &[&str] = &[
    "ADD",
    "ANALYZE",
    "CHECK",
    "COALESCE",
    "DROP",
    "EXCHANGE",
    "OPTIMIZE",
    "REBUILD",
    "REORGANIZE",
    "REPAIR",
    "TRUNCATE",
];

/// Commas where there must be none: PARTITION BY comes after the other clauses without one.
pub(super) fn check_stray_commas(words: Cursor<'_>, found: &mut Vec<Refusal>) {
    for index in words.top_level_positions().filter(|index| words.punct_at(*index, b',')) {
        let rest = words.over(&words.remaining_tokens()[index + 1..]);
        if index == 0 || rest.remaining_tokens().is_empty() || rest.punct_at(0, b',') {
            found.push(Refusal::syntax(words.span_at(index), "There is a comma too many."));
            return;
        }
        if rest.is_phrase(&["PARTITION", "BY"]) || rest.is_phrase(&["REMOVE", "PARTITIONING"]) {
            let clause = if rest.is_at(0, "REMOVE") { "REMOVE PARTITIONING" } else { "PARTITION BY" };
            found.push(Refusal::syntax(words.span_at(index), format!("No comma stands before {clause}.")));
        }
    }
}

/// ALGORITHM and LOCK as they are written, in upper case.
pub(super) fn check_algorithm_and_lock(algorithm: Option<&str>, lock: Option<&str>) -> Option<Refusal> {
    let wrong = |name: &str, written: Option<&str>, known: &[&str]| {
        let written = written.filter(|written| !known.iter().any(|other| other.eq_ignore_ascii_case(written)))?;
        Some(Refusal::syntax(None, format!("There is no {name}={written}, but {}.", known.join(", "))))
    };
    wrong("ALGORITHM", algorithm, &["DEFAULT", "COPY", "INPLACE", "NOCOPY", "INSTANT"])
        .or_else(|| wrong("LOCK", lock, &["DEFAULT", "NONE", "SHARED", "EXCLUSIVE"]))
}

/// Which mistake made a clause unreadable, where it is one of the usual.
/// `before` is the clause that precedes it.
pub(super) fn diagnose_clause(words: Cursor<'_>, span: Span, before: Option<&Operation>) -> Option<Refusal> {
    let refuse = |index: usize, text: String| Some(Refusal::syntax(words.span_at(index).or(Some(span)), text));
    if words.remaining_tokens().is_empty() || words.punct_at(0, b',') {
        // The commas were looked at.
        return None;
    }
    let own = words.top_level_positions().skip(1).find(|index| words.is_any_at(*index, &["ALGORITHM", "LOCK"]));
    if let Some(index) = own.filter(|index| !words.punct_at(index - 1, b',')) {
        return Some(missing_comma(words, index));
    }
    if words.is_at(1, "PARTITION") && words.is_any_at(0, MAINTENANCE) {
        let text = if words.is_at(0, "DROP") {
            "Write DROP PARTITION once, with all names: DROP PARTITION a, b"
        } else {
            "Partition maintenance must be alone in its statement. Write a statement for each."
        };
        return refuse(0, text.to_owned());
    }
    if words.is_any_at(0, &["DISCARD", "IMPORT"]) && words.is_at(1, "TABLESPACE") {
        return refuse(0, format!("{} TABLESPACE must be alone in its statement.", words.text_at(0).to_uppercase()));
    }
    if words.is_at(0, "ADD") || words.is_at(0, "CREATE") {
        return diagnose_add(words, span);
    }
    if words.is_at(0, "ALTER") {
        return diagnose_alter(words);
    }
    if words.is_phrase(&["DROP", "CHECK"]) {
        return refuse(1, format!("A check is dropped as a constraint: DROP CONSTRAINT {}", words.text_at(2)));
    }
    if words.is_phrase(&["RENAME", "COLUMN"]) || words.is_at(0, "RENAME") && words.is_any_at(1, &["KEY", "INDEX"]) {
        let named = words.find(&["TO"]).is_none();
        return if named { refuse(0, "TO is missing between the old and the new name.".to_owned()) } else { None };
    }
    if let Some(index) = second_clause(words) {
        return Some(missing_comma(words, index));
    }
    // `ADD COLUMN a INT, b INT`
    let named =
        matches!(words.remaining_tokens()[0].kind, TokenKind::Word | TokenKind::Quoted) && !words.is_any_at(0, CLAUSES);
    let adds = matches!(before, Some(Operation::AddColumn { .. }));
    if named && adds && words.remaining_tokens().len() > 1 && words.remaining_tokens()[1].kind == TokenKind::Word {
        return refuse(0, format!("Each column has its own clause: ADD COLUMN {} ..", words.text_at(0)));
    }
    let drops = matches!(before, Some(Operation::DropColumn { .. }));
    if named && drops && words.remaining_tokens().len() == 1 {
        return refuse(0, format!("Each name has its own clause: DROP COLUMN {}", words.text_at(0)));
    }
    None
}

const CLAUSES: &[&str] = &[
    "ADD",
    "ALGORITHM",
    "ALTER",
    "CHANGE",
    "CHARACTER",
    "CHARSET",
    "COALESCE",
    "CONVERT",
    "DEFAULT",
    "DISABLE",
    "DISCARD",
    "DROP",
    "ENABLE",
    "EXCHANGE",
    "FORCE",
    "IMPORT",
    "LOCK",
    "MODIFY",
    "ORDER",
    "OWNER",
    "PARTITION",
    "REBUILD",
    "REMOVE",
    "RENAME",
    "REORGANIZE",
    "SET",
    "TRUNCATE",
    "VALIDATE",
    "WITH",
    "WITHOUT",
];

/// Where a second clause begins without a comma.
fn second_clause(words: Cursor<'_>) -> Option<usize> {
    words.top_level_positions().skip(2).find(|index| {
        words.is_any_at(*index, &["ADD", "DROP", "MODIFY", "CHANGE"])
            && words.is_any_at(index + 1, &["COLUMN", "INDEX", "KEY", "CONSTRAINT", "PRIMARY", "FOREIGN", "UNIQUE"])
    })
}

fn diagnose_add(words: Cursor<'_>, span: Span) -> Option<Refusal> {
    let refuse = |index: usize, text: &str| Some(Refusal::syntax(words.span_at(index).or(Some(span)), text));
    if let Some(index) = second_clause(words) {
        return Some(missing_comma(words, index));
    }
    let keyed = words.top_level_positions().take(6).any(|index| words.is_any_at(index, &["INDEX", "KEY", "UNIQUE"]));
    let opening = words.find_punct(b'(').filter(|_| keyed);
    if let Some(index) = opening.and_then(|opening| find_key_expression(words, opening)) {
        return refuse(index, functional_key_advice(words));
    }
    diagnose_enforced(words).or_else(|| {
        let index = words.top_level_positions().skip(2).find(|index| words.is_at(*index, "BEFORE"))?;
        refuse(index, "A column is put FIRST or AFTER another one; there is no BEFORE.")
    })
}

/// Where the parts of a key, which `opening` begins, hold an expression.
pub(super) fn find_key_expression(words: Cursor<'_>, opening: usize) -> Option<usize> {
    let mut depth = 0_usize;
    let mut begins = false;
    for index in opening..words.remaining_tokens().len() {
        if begins && (words.punct_at(index, b'(') || words.punct_at(index + 1, b'(') && !is_number(words, index + 2)) {
            return Some(index);
        }
        match words.remaining_tokens()[index].kind {
            TokenKind::Punct(b'(') => depth += 1,
            TokenKind::Punct(b')') if depth <= 1 => return None,
            TokenKind::Punct(b')') => depth -= 1,
            _ => {}
        }
        begins = index == opening || depth == 1 && words.punct_at(index, b',');
    }
    None
}

/// `[NOT] ENFORCED`, and what PostgreSQL writes after constraints.
pub(super) fn diagnose_enforced(words: Cursor<'_>) -> Option<Refusal> {
    let index = words.find(&["ENFORCED", "DEFERRABLE", "INITIALLY"])?;
    let word = words.text_at(index).to_uppercase();
    Some(Refusal::syntax(
        words.span_at(index),
        format!("MariaDB has no {word}: a constraint holds at once and always."),
    ))
}

fn diagnose_alter(words: Cursor<'_>) -> Option<Refusal> {
    let refuse = |index: usize, text: String| Some(Refusal::syntax(words.span_at(index), text));
    if words.is_any_at(1, &["INDEX", "KEY"]) {
        let index = words.find(&["INVISIBLE", "VISIBLE"])?;
        let instead = if words.is_at(index, "VISIBLE") { "NOT IGNORED" } else { "IGNORED" };
        return refuse(index, format!("MariaDB has no {} keys; write {instead}.", words.text_at(index).to_uppercase()));
    }
    if words.is_any_at(1, &["CHECK", "CONSTRAINT"]) {
        return diagnose_enforced(words);
    }
    let name = if words.is_at(1, "COLUMN") { 2 } else { 1 };
    let said = name + 1;
    let column = words.text_at(name);
    let nulls = words.is_at(said + 1, "NOT") && words.is_at(said + 2, "NULL");
    let typed = words.is_at(said, "TYPE") || words.is_at(said, "SET") && words.is_at(said + 1, "DATA");
    let bare = words.remaining_tokens().get(said).is_some_and(|token| token.kind == TokenKind::Word)
        && !words.is_any_at(said, &["SET", "DROP", "DEFAULT", "ADD"]);
    if words.is_any_at(said, &["SET", "DROP"]) && nulls || typed || bare {
        return refuse(
            said,
            format!("To change the type or NULL, redefine the whole column: MODIFY COLUMN {column} .."),
        );
    }
    None
}

/// Options of CREATE INDEX, which no comma parts.
pub(super) fn index_options(words: Cursor<'_>) -> Option<Refusal> {
    // The columns come first.
    let comma = words.find_punct(b',')?;
    let text = if words.is_any_at(comma + 1, &["ALGORITHM", "LOCK", "COMMENT", "USING", "KEY_BLOCK_SIZE"]) {
        "CREATE INDEX takes its options without commas: ALGORITHM=INPLACE LOCK=NONE"
    } else {
        "CREATE INDEX creates one key. Nothing may follow a comma."
    };
    Some(Refusal::syntax(words.span_at(comma), text))
}
