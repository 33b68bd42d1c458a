//! What client programs act on: DELIMITER, `source`, backslash commands.

use super::lexer::{Token, TokenKind};
use super::{ClientCommand, Dialect, Statement, comma_separated};

pub(super) struct ParsedCommand {
    /// How many bytes it has.
    pub(super) length: usize,
    pub(super) command: ClientCommand,
    /// What DELIMITER set.
    pub(super) delimiter: Option<String>,
}

/// Commands of the mariadb client that stand alone on a line, and those that take an argument.
const COMMANDS: &[&str] = &[
    "charset",
    "clear",
    "connect",
    "delimiter",
    "edit",
    "ego",
    "exit",
    "go",
    "nopager",
    "notee",
    "nowarning",
    "pager",
    "print",
    "prompt",
    "quit",
    "rehash",
    "sandbox",
    "source",
    "status",
    "system",
    "tee",
    "warnings",
];

/// Whether the text begins with `\g` or `\G`, which send a statement as a delimiter does.
pub(super) fn is_terminator(text: &str) -> bool {
    matches!(text.as_bytes(), [b'\\', b'g' | b'G', rest @ ..] if !rest.first().is_some_and(u8::is_ascii_alphanumeric))
}

/// Reads the client command that `text`, where a statement could begin, begins with.
pub(super) fn read(text: &str) -> Option<ParsedCommand> {
    // The word comes first: most statements have none of these, and then a long line is not read.
    let longest = COMMANDS.iter().map(|name| name.len()).max().unwrap_or_default() + 1;
    let head = text.bytes().take(longest).position(|byte| byte.is_ascii_whitespace() || byte == b';');
    let head = &text.as_bytes()[..head.unwrap_or(text.len().min(longest))];
    let named = |name: &str| name.as_bytes().eq_ignore_ascii_case(head);
    if head.first() != Some(&b'\\') && !COMMANDS.iter().any(|name| named(name)) {
        return None;
    }
    let line = &text[..memchr::memchr2(b'\n', b'\r', text.as_bytes()).unwrap_or(text.len())];
    let word = &line[..line.find(|char: char| char.is_ascii_whitespace() || char == ';').unwrap_or(line.len())];
    let length = line.trim_end().len();
    let refuse = |name: &str, refusal: String| {
        let command = ClientCommand { name: name.to_owned(), refusal: Some(refusal) };
        Some(ParsedCommand { length, command, delimiter: None })
    };
    if word.starts_with('\\') {
        let refusal = format!(
            "`{word}` is a command of a client program (mariadb or psql), not SQL; this tool does not run client \
             commands. Remove the line, or replace it with SQL."
        );
        return refuse(word, refusal);
    }
    if word.eq_ignore_ascii_case("delimiter") {
        let mut argument = line[word.len()..].trim();
        let mut length = length;
        // Flyway takes it from the next line, too.
        let next = text[line.len()..].trim_start();
        let below = next.lines().next().unwrap_or_default().trim_end();
        if argument.is_empty() && !below.is_empty() && below.bytes().all(|byte| byte.is_ascii_punctuation()) {
            argument = below;
            length = text.len() - next.len() + below.len();
        }
        let quoted = ['\'', '"', '`'].iter().find(|quote| argument.len() > 2 && argument.starts_with(**quote));
        let delimiter = match quoted {
            Some(quote) => argument[1..].split(*quote).next(),
            None => argument.split_whitespace().next(),
        };
        let delimiter = delimiter.filter(|delimiter| !delimiter.is_empty() && !delimiter.contains('\\'));
        let Some(delimiter) = delimiter else {
            return refuse("delimiter", "DELIMITER needs a delimiter, and a backslash cannot be one.".to_owned());
        };
        let command = ClientCommand { name: "delimiter".to_owned(), refusal: None };
        return Some(ParsedCommand { length, command, delimiter: Some(delimiter.to_owned()) });
    }
    let name = COMMANDS.iter().find(|name| name.eq_ignore_ascii_case(word))?;
    let refusal = format!(
        "`{name}` is a command of the mariadb client, not SQL; this tool does not run client commands. Remove the \
         line, or replace it with SQL."
    );
    refuse(name, refusal)
}

/// Whether a text has a comment whose content only the node runs that gets the text (10.11.19); the other nodes skip it.
pub(crate) fn has_one_node_comment(text: &str) -> bool {
    text.contains("/*!99997")
}

/// Character sets in which a byte of a letter may be a backslash or a quote.
pub(crate) const UNSAFE_CHARSETS: &[&str] = &["big5", "cp932", "gb18030", "gbk", "sjis"];

/// The dialect of a session that began in `initial`, after these SET statements.
pub(crate) fn dialect_after(sets: &[String], initial: Dialect) -> Dialect {
    let mut dialect = initial;
    for text in sets {
        let position = super::Position { line: 1, column: 1 };
        let set = Statement { text, offset: 0, position, database: None, dialect, unfinished: false };
        dialect = dialect_after_set(&set, initial);
    }
    dialect
}

/// The dialect after a SET statement. A value that is read from a variable, as dumps do at their end, stands for
/// the dialect at the file's beginning.
pub(crate) fn dialect_after_set(statement: &Statement<'_>, initial: Dialect) -> Dialect {
    let text = statement.text;
    let tokens = statement.tokens();
    let rest = tokens.get(1..).unwrap_or_default();
    // SET STATEMENT .. FOR changes nothing for the statements after it.
    if rest.first().is_some_and(|first| first.is_word(text, "STATEMENT")) {
        return statement.dialect;
    }
    let mut dialect = statement.dialect;
    // GLOBAL and SESSION hold on over commas (11.8.6: SET GLOBAL a = 1, sql_mode = '..' leaves the session alone).
    let mut global = false;
    for mut assignment in comma_separated(rest) {
        if let [scope, rest @ ..] = assignment
            && scope.is_any(text, &["GLOBAL", "SESSION", "LOCAL"])
        {
            global = scope.is_word(text, "GLOBAL");
            assignment = rest;
        }
        let Some((name, mut value)) = assignment.split_first() else { continue };
        let name = name.unquoted(text, dialect).to_ascii_lowercase();
        let meant = match name.strip_prefix("@@") {
            Some(name) => matches!(name, "sql_mode" | "session.sql_mode" | "local.sql_mode"),
            None => name == "sql_mode" && !global,
        };
        if value.first().is_some_and(|token| token.is_punct(b':')) {
            value = &value[1..];
        }
        if meant && value.first().is_some_and(|token| token.is_punct(b'=')) {
            dialect = dialect_of_sql_mode(&value[1..], text, dialect, initial);
        }
    }
    dialect
}

/// The dialect that a value of `sql_mode` stands for.
fn dialect_of_sql_mode(value: &[Token], text: &str, dialect: Dialect, initial: Dialect) -> Dialect {
    if let [one] = value
        && matches!(one.kind, TokenKind::String | TokenKind::Word)
    {
        let written = one.unquoted(text, dialect);
        return if written.eq_ignore_ascii_case("default") { initial } else { dialect.with_sql_mode(&written) };
    }
    if let [one] = value
        && let Ok(bits) = one.text(text).parse::<u64>()
    {
        /// The modes of other databases, and ANSI. Each brings ANSI_QUOTES and PIPES_AS_CONCAT.
        const COMBINATION_MODE_BITS: u64 = 0x4_1F00;
        // As the server numbers them.
        let has = |bit: u32| bits & (1 << bit) != 0;
        return Dialect {
            pipes_as_concat: has(1) || bits & COMBINATION_MODE_BITS != 0,
            ansi_quotes: has(2) || bits & COMBINATION_MODE_BITS != 0,
            oracle: has(9),
            no_backslash_escapes: has(20),
            high_not_precedence: has(29),
            simultaneous_assignment: has(33) || has(9),
            ..dialect
        };
    }
    // `CONCAT(@@sql_mode, ',ANSI_QUOTES')` adds a mode, `REPLACE(@@sql_mode, 'ANSI_QUOTES', '')` takes one away. For each
    // open parenthesis: whether it is REPLACE's, and its commas.
    let mut open: Vec<(bool, usize)> = Vec::new();
    let mut result = dialect.with_sql_mode("");
    for (index, token) in value.iter().enumerate() {
        match token.kind {
            TokenKind::Variable => {
                let name = token.text(text).to_ascii_lowercase();
                let own = matches!(name.as_str(), "@@sql_mode" | "@@session.sql_mode" | "@@local.sql_mode");
                result = if own { dialect } else { initial };
            }
            TokenKind::Punct(b'(') => {
                let function = index.checked_sub(1).and_then(|before| value.get(before));
                open.push((function.is_some_and(|token| token.is_word(text, "REPLACE")), 0));
            }
            TokenKind::Punct(b')') => drop(open.pop()),
            TokenKind::Punct(b',') => open.last_mut().into_iter().for_each(|(_, commas)| *commas += 1),
            TokenKind::String => {
                let named = dialect.with_sql_mode(&token.unquoted(text, dialect));
                let set = open.last() != Some(&(true, 1));
                for (of, named) in [
                    (&mut result.ansi_quotes, named.ansi_quotes),
                    (&mut result.oracle, named.oracle),
                    (&mut result.pipes_as_concat, named.pipes_as_concat),
                    (&mut result.high_not_precedence, named.high_not_precedence),
                    (&mut result.simultaneous_assignment, named.simultaneous_assignment),
                    (&mut result.no_backslash_escapes, named.no_backslash_escapes),
                ] {
                    *of = if named { set } else { *of };
                }
            }
            _ => {}
        }
    }
    result
}
