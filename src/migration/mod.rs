//! Migration files, read as the frameworks read them that they were written for: which statements are the way up, which
//! undo them, and what only a framework understands. `lint`, `plan` and `apply` read files here and nowhere else.
//!
//! `docs/migrations.md` lists the frameworks.

mod folder;
mod for_tests;
mod history_system;
mod marks;
mod names;
mod order;
mod other_languages;
mod placeholder;
mod system;
mod template;
#[cfg(test)]
mod tests;
mod text;
mod variants;

use std::borrow::Cow;
use std::ops::Range;

pub(crate) use self::folder::{Folder, name_of};
pub(crate) use self::for_tests::for_tests;
use self::marks::Mark;
use self::names::PathFacts;
pub(crate) use self::order::{Rank, in_order, is_versioned, names_its_version, stands_alone, version_of};
pub use self::order::{Step, depth, histories};
pub use self::placeholder::fill;
pub use self::system::Signs;
pub(crate) use self::system::named_for;
use self::template::Template;
pub use self::text::{FileId, Run, Runs, Text};
pub use self::variants::replaced;
use crate::sql::{self, ClientCommand, Content, Dialect, Lexer, Source, TokenKind};
pub use history_system::Shown;
pub(crate) use history_system::systems;
pub(crate) use other_languages::is_migration;
pub use other_languages::{Program, program};

/// Which way a statement belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Direction {
    /// Forwards.
    Up,
    /// The way back; it runs only when somebody wants the change undone.
    Down,
    /// It is for another database system.
    Elsewhere,
}

/// A text that cannot be planned at all, and where.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{file}:{line}:{column}: {why}")]
pub struct Unreadable {
    /// The text's name.
    pub file: String,
    /// 1-based.
    pub line: usize,
    /// 1-based, in characters.
    pub column: usize,
    /// Why, in sentences, with what to do.
    pub why: String,
}

/// A migration file.
#[derive(Debug)]
pub struct Migration<'a> {
    /// Its path, with `/` between its parts.
    pub path: &'a str,
    /// As it was written.
    pub text: &'a str,
    /// The text that is read as SQL: every byte of it stands where it stands in `text`.
    pub code: Cow<'a, str>,
    /// Comments to the framework that a server would not take for comments.
    pub comments: Vec<Range<usize>>,
    dialect: Dialect,
    named: PathFacts,
    sections: Vec<Section>,
    placeholders: Vec<Range<usize>>,
    template: Template,
    rollbacks: Vec<Range<usize>>,
}

/// A part of the file, from one mark to the next.
#[derive(Clone, Copy, Debug)]
struct Section {
    start: usize,
    direction: Direction,
    repeats: bool,
    /// Why it is not clear whether it is to run.
    doubt: Option<&'static str>,
}

impl<'a> Migration<'a> {
    /// Reads a file. Never fails: what is not clear is said by [`Migration::each`], to whoever wants to run it.
    pub fn read(path: &'a str, text: &'a str, dialect: Dialect) -> Self {
        let liquibase = text.contains("--liquibase") || text.contains("changeset ");
        let marks: Vec<(usize, &str, Mark)> = comment_lines(text)
            .filter_map(|(start, line)| Some((start, line, marks::read(line, liquibase)?)))
            .collect();
        let comments = without_space(text, dialect);
        let template = template::read(text, dialect);
        let mut placeholders: Vec<Range<usize>> = placeholder::find(text).map(|(range, _)| range).collect();
        placeholders.extend(template.names.iter().cloned());
        let comments_and_tags = [&comments[..], &template.hidden].concat();
        let code = code(text, &marks, &comments_and_tags, &placeholders);
        let named = names::read(path);
        let mut migration = Self {
            path,
            text,
            code,
            comments,
            dialect,
            named,
            sections: vec![Section { start: 0, direction: named.direction, repeats: named.repeats, doubt: None }],
            placeholders,
            template,
            rollbacks: Vec::new(),
        };
        migration.divide(&marks);
        migration
    }

    /// Its statements, those of all directions.
    pub fn script(&self) -> sql::Script<'_> {
        sql::split(&self.code, &self.dialect)
    }

    /// The direction in force at a byte of the text.
    pub fn direction(&self, offset: usize) -> Direction {
        self.section(offset).direction
    }

    /// Whether the framework sends the file as one text, which a server takes for one statement unless it was asked not to.
    pub(crate) fn is_sent_whole(&self) -> bool {
        self.named.is_sent_whole
    }

    /// The names that stand in [`Self::code`] in the places of placeholders, each with the placeholder as it is written. A
    /// name that is a part of another one comes after it.
    pub(crate) fn placeholders(&self) -> Vec<(&str, &str)> {
        let pair = |place: &Range<usize>| Some((self.code.get(place.clone())?, self.text.get(place.clone())?));
        let mut names: Vec<(&str, &str)> = self.placeholders.iter().filter_map(pair).collect();
        names.sort_by_key(|(name, _)| (std::cmp::Reverse(name.len()), *name));
        names.dedup();
        names
    }

    /// Tags of a template that stand in the place of statements, which are not known.
    pub fn unread(&self) -> &[Range<usize>] {
        &self.template.statements
    }

    /// Whether the framework may run what stands at a byte of the text more than once, as a matter of course.
    pub fn repeats(&self, offset: usize) -> bool {
        self.section(offset).repeats
    }

    /// Gives the statements of one way, in the order in which they run, and says how many belong to the other one.
    ///
    /// # Errors
    /// The first place of that way that is not clear: a command for a client program, a statement that does not end, a
    /// placeholder without a value, an unknown mark, bytes that are no text.
    pub fn each(
        &self,
        wanted: Direction,
        source: &Source<'_>,
        mut visit: impl FnMut(&sql::Statement<'_>) -> Result<(), Unreadable>,
    ) -> Result<usize, Unreadable> {
        if let Some(tag) = self.template.hidden.first().or(self.template.names.first()) {
            return Err(self.unreadable(tag.start, TEMPLATE));
        }
        if wanted == Direction::Down && !self.rollbacks.is_empty() {
            return self.each_rollback(visit);
        }
        let script = self.script();
        let mut others = 0;
        for piece in script.pieces() {
            if self.direction(piece.span.start) != wanted {
                others += usize::from(matches!(piece.content, Content::Statement(_)));
                continue;
            }
            let is_text = !matches!(piece.content, Content::Trivia(_));
            if let Some(bad) = source.first_invalid(piece.span.clone()).filter(|_| is_text) {
                return Err(self.unreadable(bad, NOT_TEXT));
            }
            match piece.content {
                Content::Client(ClientCommand { refusal: Some(refusal), .. }) => {
                    return Err(self.unreadable(piece.span.start, &refusal));
                }
                Content::Statement(statement) => {
                    if let Some(doubt) = self.section(statement.offset).doubt {
                        return Err(self.unreadable(self.section(statement.offset).start, doubt));
                    }
                    if statement.unfinished {
                        return Err(self.unreadable(statement.offset, UNFINISHED));
                    }
                    let text = self.as_written(&statement)?;
                    visit(&sql::Statement { text: &text, ..statement })?;
                }
                Content::Client(_) | Content::Trivia(_) | Content::Delimiter => {}
            }
        }
        Ok(others)
    }

    /// The way back of Liquibase stands in comments, after each changeset; the last changeset is undone first.
    fn each_rollback(
        &self,
        mut visit: impl FnMut(&sql::Statement<'_>) -> Result<(), Unreadable>,
    ) -> Result<usize, Unreadable> {
        for section in self.sections.iter().rev().filter(|section| section.direction != Direction::Elsewhere) {
            let next = self.sections.iter().map(|section| section.start).find(|start| *start > section.start);
            let within = section.start..next.unwrap_or(self.text.len());
            // Everything else becomes white space, so that lines and columns stay.
            let mut code = self.text.as_bytes().to_vec();
            blank_out(&mut code);
            for range in self.rollbacks.iter().filter(|range| within.contains(&range.start)) {
                let written = self.text[range.clone()].trim().to_ascii_lowercase();
                if written.starts_with("changesetid") {
                    return Err(self.unreadable(range.start, ELSEWHERE));
                }
                if !matches!(written.trim_end_matches(';'), "" | "empty" | "not required") {
                    code[range.clone()].copy_from_slice(&self.text.as_bytes()[range.clone()]);
                }
            }
            let code = String::from_utf8_lossy(&code);
            for statement in sql::split(&code, &self.dialect).statements() {
                visit(&statement)?;
            }
        }
        Ok(self.script().statements().count())
    }

    fn section(&self, offset: usize) -> &Section {
        let at = self.sections.partition_point(|section| section.start <= offset);
        &self.sections[at.saturating_sub(1)]
    }

    /// Follows the marks through the file.
    fn divide(&mut self, marks: &[(usize, &str, Mark)]) {
        let loose = |mark: &Mark| matches!(mark, Mark::LooseTurn(_) | Mark::LooseDoubt(_));
        let between: Vec<Range<usize>> = match marks.iter().any(|(_, _, mark)| loose(mark)) {
            true => {
                let pieces = self.script().pieces();
                pieces.filter(|piece| matches!(piece.content, Content::Trivia(_))).map(|piece| piece.span).collect()
            }
            false => Vec::new(),
        };
        for (start, line, mark) in marks {
            let now = Section { start: *start, doubt: None, ..*self.section(usize::MAX) };
            if loose(mark) && !between.iter().any(|range| range.contains(start)) {
                continue;
            }
            match mark {
                Mark::Turn(direction) | Mark::LooseTurn(direction) => {
                    self.sections.push(Section { direction: *direction, ..now });
                }
                Mark::Doubt(why) | Mark::LooseDoubt(why) => self.sections.push(Section { doubt: Some(why), ..now }),
                Mark::Changeset(changeset) => {
                    let direction = if changeset.is_for_mariadb { Direction::Up } else { Direction::Elsewhere };
                    self.sections.push(Section { direction, repeats: changeset.repeats, ..now });
                }
                Mark::Rollback(at) => self.rollbacks.push(start + at..start + line.len()),
                Mark::Boundary | Mark::Delimiter(_) | Mark::Ignore(_) | Mark::IgnoreEnd => {}
            }
        }
    }

    /// A statement's text as it is to be sent. In quotes, a placeholder is text, unless the framework is Flyway.
    fn as_written<'s>(&self, statement: &sql::Statement<'s>) -> Result<Cow<'s, str>, Unreadable> {
        let range = statement.offset..statement.offset + statement.text.len();
        let mut text = Cow::Borrowed(statement.text);
        for place in self.placeholders.iter().filter(|place| range.contains(&place.start)) {
            let at = place.start - range.start;
            let holder = statement.tokens().into_iter().find(|token| token.span.range().contains(&at));
            let quoted = holder.is_none_or(|token| token.kind == TokenKind::String);
            let name = self.text.get(place.clone()).unwrap_or_default();
            if !quoted || self.named.is_flyway && name.starts_with("${") {
                let inner = name.trim_matches(['$', '{', '}', '%', ' ']).trim_start_matches('.');
                let why = format!("The placeholder `{name}` has no value. Add `--placeholder {inner}=VALUE`.");
                return Err(self.unreadable(place.start, &why));
            }
            text.to_mut().replace_range(at..at + place.len(), &self.text[place.clone()]);
        }
        Ok(text)
    }

    fn unreadable(&self, offset: usize, why: &str) -> Unreadable {
        let at = self.script().position(offset);
        Unreadable { file: self.path.to_owned(), line: at.line, column: at.column, why: why.to_owned() }
    }
}

const NOT_TEXT: &str =
    "This byte is not UTF-8. Convert the file first, for example: iconv -f WINDOWS-1252 -t UTF-8 OLD > NEW.";
const TEMPLATE: &str =
    "This is a template, which chooses its SQL by tags. Let its program write the SQL first, and run that.";
const UNFINISHED: &str =
    "This statement does not end: a quote, a comment or a BEGIN .. END is still open at the end of the file.";
const ELSEWHERE: &str = "Another changeset undoes this one. Let Liquibase print the SQL (`liquibase rollback-sql`), \
                         and apply that.";

/// What ends a part in Drizzle's files. It stands after a delimiter, on the same line.
const BREAKPOINT: &str = "--> statement-breakpoint";

/// The text with what only a framework understands blanked out, so that the rest reads as SQL. A delimiter stands in the
/// place of lines at which a framework begins something new, and names in the places of placeholders.
fn code<'a>(
    text: &'a str,
    marks: &[(usize, &str, Mark)],
    blank: &[Range<usize>],
    placeholders: &[Range<usize>],
) -> Cow<'a, str> {
    let breakpoints: Vec<usize> = memchr::memmem::find_iter(text.as_bytes(), BREAKPOINT).collect();
    if marks.is_empty() && blank.is_empty() && placeholders.is_empty() && breakpoints.is_empty() {
        return Cow::Borrowed(text);
    }
    let mut bytes = text.as_bytes().to_vec();
    for range in placeholders {
        for byte in &mut bytes[range.clone()] {
            if !byte.is_ascii_alphanumeric() {
                *byte = b'_';
            }
        }
    }
    for range in blank {
        blank_out(&mut bytes[range.clone()]);
    }
    for start in breakpoints {
        bytes[start..start + BREAKPOINT.len()].fill(b' ');
        bytes[start] = b';';
    }
    let mut in_force = ";".to_owned();
    for (start, line, mark) in marks {
        let delimiter = match mark {
            Mark::Turn(_) | Mark::Boundary => ";",
            Mark::Changeset(changeset) => changeset.delimiter.as_deref().unwrap_or(";"),
            Mark::Delimiter(delimiter) => delimiter,
            Mark::Ignore(lines) => {
                let rest = &text[start + line.len()..];
                let end = match lines {
                    Some(lines) => rest.split_inclusive('\n').take(lines + 1).map(str::len).sum(),
                    None => rest.find("ignoreLines:end").unwrap_or(rest.len()),
                };
                blank_out(&mut bytes[start + line.len()..start + line.len() + end]);
                continue;
            }
            _ => continue,
        };
        let mut end = in_force.clone();
        if delimiter != in_force {
            end = format!("{in_force} DELIMITER {delimiter}");
            delimiter.clone_into(&mut in_force);
        }
        let place = &mut bytes[*start..start + line.len()];
        place.fill(b' ');
        // The words that ask for a delimiter are longer than DELIMITER and it.
        if let Some(place) = place.get_mut(..end.len()) {
            place.copy_from_slice(end.as_bytes());
        }
    }
    // Whole lines became spaces and delimiters, and placeholders are ASCII, so this is still UTF-8.
    String::from_utf8(bytes).map_or(Cow::Borrowed(text), Cow::Owned)
}

/// Turns all bytes into spaces, but for the ends of lines.
fn blank_out(bytes: &mut [u8]) {
    bytes.iter_mut().filter(|byte| !matches!(byte, b'\n' | b'\r')).for_each(|byte| *byte = b' ');
}

/// Lines that begin with `--` and go on without a space (`--changeset`, `-----`): frameworks drop them, and a server would
/// read two minus signs. In a text between quotes they are a part of it.
fn without_space(text: &str, dialect: Dialect) -> Vec<Range<usize>> {
    let glued = |(start, line): (usize, &str)| {
        let next = line.strip_prefix("--")?.chars().next()?;
        // `5\n--3` is a sum.
        let comment = !next.is_whitespace() && !next.is_ascii_digit() && !matches!(next, '(' | '@' | '.');
        comment.then(|| start..start + line.len())
    };
    let mut found: Vec<Range<usize>> = Vec::new();
    // A comment may hold an apostrophe, so reading restarts after each.
    let (mut from, mut lexer) = (0, Lexer::new(text, dialect));
    let mut last = 0..0;
    for line in comment_lines(text).filter_map(glued) {
        while last.end <= line.start
            && let Some(token) = lexer.next()
        {
            last = from + token.span.range().start..from + token.span.range().end;
        }
        if last.start < line.start && line.start < last.end {
            continue;
        }
        (from, lexer) = (line.end, Lexer::new(&text[line.end..], dialect));
        last = from..from;
        found.push(line);
    }
    found
}

/// The lines that begin with `--` or `#`, each with the offset of its first byte, without white space around them.
fn comment_lines(text: &str) -> impl Iterator<Item = (usize, &str)> {
    let mut offset = 0;
    text.split_inclusive('\n').filter_map(move |line| {
        let start = offset;
        offset += line.len();
        let body = line.trim_start_matches(['\u{feff}', ' ', '\t']);
        (body.starts_with("--") || body.starts_with('#')).then(|| (start + line.len() - body.len(), body.trim_end()))
    })
}
