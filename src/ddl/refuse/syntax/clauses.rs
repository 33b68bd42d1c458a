//! Clauses of ALTER TABLE, and the options of CREATE INDEX.

use super::{Words, is_number};
use crate::ddl::Refusal;
use crate::ddl::ast::Operation;
use crate::sql::{Span, TokenKind};

/// What is wrong with an expression in a key, and what to do.
pub(super) fn functional(words: Words<'_>) -> &'static str {
    // `CAST(j AS CHAR(255) ARRAY)`: no column holds that.
    let array = (0..words.tokens.len()).any(|index| words.is(index, "ARRAY") && words.punct(index + 1, b')'));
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
pub(super) fn commas(words: Words<'_>, found: &mut Vec<Refusal>) {
    for index in words.outside().filter(|index| words.punct(*index, b',')) {
        let rest = Words { tokens: &words.tokens[index + 1..], ..words };
        if index == 0 || rest.tokens.is_empty() || rest.punct(0, b',') {
            found.push(Refusal::syntax(words.span(index), "There is a comma too many."));
            return;
        }
        if rest.begins(&["PARTITION", "BY"]) || rest.begins(&["REMOVE", "PARTITIONING"]) {
            let clause = if rest.is(0, "REMOVE") { "REMOVE PARTITIONING" } else { "PARTITION BY" };
            found.push(Refusal::syntax(words.span(index), format!("No comma stands before {clause}.")));
        }
    }
}

/// ALGORITHM and LOCK as they are written, in upper case.
pub(super) fn way(algorithm: Option<&str>, lock: Option<&str>) -> Option<Refusal> {
    let wrong = |name: &str, written: Option<&str>, known: &[&str]| {
        let written = written.filter(|written| !known.iter().any(|other| other.eq_ignore_ascii_case(written)))?;
        Some(Refusal::syntax(None, format!("There is no {name}={written}, but {}.", known.join(", "))))
    };
    wrong("ALGORITHM", algorithm, &["DEFAULT", "COPY", "INPLACE", "NOCOPY", "INSTANT"])
        .or_else(|| wrong("LOCK", lock, &["DEFAULT", "NONE", "SHARED", "EXCLUSIVE"]))
}

/// Which mistake made a clause unreadable, where it is one of the usual.
/// `before` is the clause that precedes it.
pub(super) fn mistaken(words: Words<'_>, span: Span, before: Option<&Operation>) -> Option<Refusal> {
    let refuse = |index: usize, text: String| Some(Refusal::syntax(words.span(index).or(Some(span)), text));
    if words.tokens.is_empty() || words.punct(0, b',') {
        // The commas were looked at.
        return None;
    }
    let own = words.outside().skip(1).find(|index| words.is_any(*index, &["ALGORITHM", "LOCK"]));
    if let Some(index) = own.filter(|index| !words.punct(index - 1, b',')) {
        return Some(words.missing_comma(index));
    }
    if words.is(1, "PARTITION") && words.is_any(0, MAINTENANCE) {
        let text = if words.is(0, "DROP") {
            "Write DROP PARTITION once, with all names: DROP PARTITION a, b"
        } else {
            "Partition maintenance must be alone in its statement. Write a statement for each."
        };
        return refuse(0, text.to_owned());
    }
    if words.is_any(0, &["DISCARD", "IMPORT"]) && words.is(1, "TABLESPACE") {
        return refuse(0, format!("{} TABLESPACE must be alone in its statement.", words.text(0).to_uppercase()));
    }
    if words.is(0, "ADD") || words.is(0, "CREATE") {
        return added(words, span);
    }
    if words.is(0, "ALTER") {
        return altered(words);
    }
    if words.begins(&["DROP", "CHECK"]) {
        return refuse(1, format!("A check is dropped as a constraint: DROP CONSTRAINT {}", words.text(2)));
    }
    if words.begins(&["RENAME", "COLUMN"]) || words.is(0, "RENAME") && words.is_any(1, &["KEY", "INDEX"]) {
        let named = words.find(&["TO"]).is_none();
        return if named { refuse(0, "TO is missing between the old and the new name.".to_owned()) } else { None };
    }
    if let Some(index) = second_clause(words) {
        return Some(words.missing_comma(index));
    }
    // `ADD COLUMN a INT, b INT`
    let named = matches!(words.tokens[0].kind, TokenKind::Word | TokenKind::Quoted) && !words.is_any(0, CLAUSES);
    let adds = matches!(before, Some(Operation::AddColumn { .. }));
    if named && adds && words.tokens.len() > 1 && words.tokens[1].kind == TokenKind::Word {
        return refuse(0, format!("Each column has its own clause: ADD COLUMN {} ..", words.text(0)));
    }
    let drops = matches!(before, Some(Operation::DropColumn { .. }));
    if named && drops && words.tokens.len() == 1 {
        return refuse(0, format!("Each name has its own clause: DROP COLUMN {}", words.text(0)));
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
fn second_clause(words: Words<'_>) -> Option<usize> {
    words.outside().skip(2).find(|index| {
        words.is_any(*index, &["ADD", "DROP", "MODIFY", "CHANGE"])
            && words.is_any(index + 1, &["COLUMN", "INDEX", "KEY", "CONSTRAINT", "PRIMARY", "FOREIGN", "UNIQUE"])
    })
}

fn added(words: Words<'_>, span: Span) -> Option<Refusal> {
    let refuse = |index: usize, text: &str| Some(Refusal::syntax(words.span(index).or(Some(span)), text));
    if let Some(index) = second_clause(words) {
        return Some(words.missing_comma(index));
    }
    let keyed = words.outside().take(6).any(|index| words.is_any(index, &["INDEX", "KEY", "UNIQUE"]));
    let opening = words.find_punct(b'(').filter(|_| keyed);
    if let Some(index) = opening.and_then(|opening| expression(words, opening)) {
        return refuse(index, functional(words));
    }
    enforced(words).or_else(|| {
        let index = words.outside().skip(2).find(|index| words.is(*index, "BEFORE"))?;
        refuse(index, "A column is put FIRST or AFTER another one; there is no BEFORE.")
    })
}

/// Where the parts of a key, which `opening` begins, hold an expression.
pub(super) fn expression(words: Words<'_>, opening: usize) -> Option<usize> {
    let mut depth = 0_usize;
    let mut begins = false;
    for index in opening..words.tokens.len() {
        if begins && (words.punct(index, b'(') || words.punct(index + 1, b'(') && !is_number(words, index + 2)) {
            return Some(index);
        }
        match words.tokens[index].kind {
            TokenKind::Punct(b'(') => depth += 1,
            TokenKind::Punct(b')') if depth <= 1 => return None,
            TokenKind::Punct(b')') => depth -= 1,
            _ => {}
        }
        begins = index == opening || depth == 1 && words.punct(index, b',');
    }
    None
}

/// `[NOT] ENFORCED`, and what PostgreSQL writes after constraints.
pub(super) fn enforced(words: Words<'_>) -> Option<Refusal> {
    let index = words.find(&["ENFORCED", "DEFERRABLE", "INITIALLY"])?;
    let word = words.text(index).to_uppercase();
    Some(Refusal::syntax(words.span(index), format!("MariaDB has no {word}: a constraint holds at once and always.")))
}

fn altered(words: Words<'_>) -> Option<Refusal> {
    let refuse = |index: usize, text: String| Some(Refusal::syntax(words.span(index), text));
    if words.is_any(1, &["INDEX", "KEY"]) {
        let index = words.find(&["INVISIBLE", "VISIBLE"])?;
        let instead = if words.is(index, "VISIBLE") { "NOT IGNORED" } else { "IGNORED" };
        return refuse(index, format!("MariaDB has no {} keys; write {instead}.", words.text(index).to_uppercase()));
    }
    if words.is_any(1, &["CHECK", "CONSTRAINT"]) {
        return enforced(words);
    }
    let name = if words.is(1, "COLUMN") { 2 } else { 1 };
    let said = name + 1;
    let column = words.text(name);
    let nulls = words.is(said + 1, "NOT") && words.is(said + 2, "NULL");
    let typed = words.is(said, "TYPE") || words.is(said, "SET") && words.is(said + 1, "DATA");
    let bare = words.tokens.get(said).is_some_and(|token| token.kind == TokenKind::Word)
        && !words.is_any(said, &["SET", "DROP", "DEFAULT", "ADD"]);
    if words.is_any(said, &["SET", "DROP"]) && nulls || typed || bare {
        return refuse(
            said,
            format!("To change the type or NULL, redefine the whole column: MODIFY COLUMN {column} .."),
        );
    }
    None
}

/// Options of CREATE INDEX, which no comma parts.
pub(super) fn index_options(words: Words<'_>) -> Option<Refusal> {
    // The columns come first.
    let comma = words.find_punct(b',')?;
    let text = if words.is_any(comma + 1, &["ALGORITHM", "LOCK", "COMMENT", "USING", "KEY_BLOCK_SIZE"]) {
        "CREATE INDEX takes its options without commas: ALGORITHM=INPLACE LOCK=NONE"
    } else {
        "CREATE INDEX creates one key. Nothing may follow a comma."
    };
    Some(Refusal::syntax(words.span(comma), text))
}
