//! What a framework's marks make of a file: its sections, and the text that is left to be read as SQL.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::Range;

use super::Evidence;
use super::notes::is_note;
use crate::migration::{Cause, Direction, Obstacle};
use crate::sql::{self, Content, Dialect};

/// A part of the file, from one mark to the next.
#[derive(Clone, Debug)]
pub(crate) struct Section {
    pub(crate) start: usize,
    pub(crate) direction: Direction,
    /// The framework may run it more than once.
    pub(crate) repeats: bool,
    /// Why it is not clear whether its statements are to run.
    pub(crate) doubt: Option<Obstacle>,
}

/// How a comment line divides the file.
#[derive(Clone, Debug)]
pub(crate) enum Turn {
    /// A mark of the file's framework begins a section.
    Own(Section),
    /// A mark of another framework says that this way begins.
    Foreign(Direction),
    /// Ordinary words say so. They count only between statements.
    Words(Direction),
    /// Ordinary words may say that the way back begins.
    MayBeDown,
}

/// A line at which a statement ends, and the delimiter from there on.
pub(crate) type Cut = (Range<usize>, String);

/// What the marks of a file say. Every list is in the order of the text.
#[derive(Debug, Default)]
pub(crate) struct Layout {
    /// The first one stands for the beginning of the file.
    pub(crate) turns: Vec<(Range<usize>, Turn)>,
    pub(crate) cuts: Vec<Cut>,
    /// What the framework does not send.
    pub(crate) ignored: Vec<Range<usize>>,
    /// What keeps the whole file from running.
    pub(crate) faults: Vec<Obstacle>,
    /// Where goose replaces variables.
    pub(crate) variables: Vec<Range<usize>>,
    /// The values that the file itself gives to placeholders, by their names in lower case; `None` where that is not certain.
    pub(crate) properties: BTreeMap<String, Option<String>>,
    /// Liquibase's way back, which stands in comments.
    pub(crate) rollback: Rollback,
}

/// The SQL that undoes changesets.
#[derive(Debug, Default)]
pub(crate) struct Rollback {
    pub(crate) texts: Vec<Range<usize>>,
    pub(crate) cuts: Vec<Cut>,
    /// Changesets that cannot be undone from this file.
    pub(crate) missing: Vec<Obstacle>,
}

pub(super) const POSSIBLE_DOWN_MARK: &str = "This comment may begin the down migration, and statements stand after it. If they undo the \
    change, write `-- migrate:up` at the top and `-- migrate:down` here, or name the file's framework: `--framework NAME`, \
    which is `comments` for plain words. \
    If they belong to the change, add `--framework plain`.";
const MISSPELT_DOWN_MARK: &str = "This comment may be meant to begin the down migration, but it is not the mark of the file's framework. Write \
                        that mark, or another comment.";
const CONFLICTING_FRAMEWORK_MARK: &str = "This mark is not of the framework that the file's name or first mark shows, and the two disagree on \
                              what runs. Name the framework: `--framework NAME`.";

impl Layout {
    pub(crate) fn begin_section(
        &mut self,
        line: Range<usize>,
        direction: Direction,
        repeats: bool,
        doubt: Option<Obstacle>,
    ) {
        self.turns.push((line.clone(), Turn::Own(Section { start: line.start, direction, repeats, doubt })));
    }

    /// The sections of `code`, and whether ordinary words have begun a way back. `text` is `code` with all its comments.
    ///
    /// Unless the user has named the framework, words leave statements out only in a file that has an up mark too.
    pub(crate) fn sections(
        &self,
        text: &str,
        code: &str,
        dialect: Dialect,
        evidence: Evidence,
    ) -> (Vec<Section>, bool) {
        let is_marked = self.turns.iter().filter(|(_, turn)| matches!(turn, Turn::Own(_))).count() > 1;
        let turns = self.turns_that_count(text, code, dialect);
        let says = |line: &Range<usize>, word: &str| text[line.clone()].to_ascii_lowercase().contains(word);
        // `-- Upgrade script` is a file's heading, unless a downgrade answers it. And an up mark has statements of its own.
        let has_up_for = |down: &Range<usize>| {
            turns.iter().any(|(up, turn, comments)| match turn {
                Turn::Own(section) => section.direction == Direction::Up && !up.is_empty(),
                Turn::Words(Direction::Up) => {
                    (!says(up, "upgrade") || says(down, "downgrade"))
                        && !(up.start..up.start + comments.len()).contains(&down.start)
                }
                _ => false,
            })
        };
        let (mut sections, mut by_words) = (Vec::<Section>::new(), false);
        for &(line, turn, comments) in &turns {
            let (direction, repeats) =
                sections.last().map_or((Direction::Up, false), |now| (now.direction, now.repeats));
            let next = |direction, doubt| Section { start: line.start, direction, repeats, doubt };
            let doubt = |way, cause, why: &str| next(way, Some(Obstacle::new(line.clone(), cause, why)));
            let is_guess = evidence != Evidence::Setting && direction == Direction::Up;
            sections.push(match turn {
                Turn::Own(section) => section.clone(),
                Turn::Foreign(other) if *other != direction => doubt(*other, Cause::Text, CONFLICTING_FRAMEWORK_MARK),
                Turn::Words(Direction::Down) if is_guess => match (has_up_for(line), is_note(comments, dialect)) {
                    // "Down" heads a section, whose first statement may only be commented out.
                    (false, true) if !says(line, "down") => continue,
                    (true, false) => {
                        by_words = true;
                        next(Direction::Down, None)
                    }
                    _ => doubt(direction, Cause::Text, POSSIBLE_DOWN_MARK),
                },
                Turn::Words(other) => {
                    by_words |= *other == Direction::Down;
                    next(*other, None)
                }
                Turn::MayBeDown if direction == Direction::Up && !is_note(comments, dialect) => {
                    doubt(direction, Cause::Guess, if is_marked { MISSPELT_DOWN_MARK } else { POSSIBLE_DOWN_MARK })
                }
                _ => continue,
            });
        }
        (sections, by_words)
    }

    /// The turns, without words that stand within a statement. Words come with the text from them to the next statement.
    fn turns_that_count<'t>(
        &self,
        text: &'t str,
        code: &str,
        dialect: Dialect,
    ) -> Vec<(&Range<usize>, &Turn, &'t str)> {
        let (mut pieces, mut turns) = (None, Vec::new());
        for (line, turn) in &self.turns {
            if matches!(turn, Turn::Own(_) | Turn::Foreign(_)) {
                turns.push((line, turn, ""));
                continue;
            }
            let pieces = pieces.get_or_insert_with(|| sql::split(code, &dialect).pieces().peekable());
            while pieces.next_if(|piece| piece.span.end <= line.start).is_some() {}
            if let Some(piece) = pieces.peek().filter(|piece| matches!(piece.content, Content::Trivia(_))) {
                turns.push((line, turn, text.get(line.start..piece.span.end).unwrap_or_default()));
            }
        }
        turns
    }
}

impl Rollback {
    /// The text with nothing but the way back in it. Lines and columns stay.
    pub(crate) fn code(&self, text: &str) -> String {
        let mut bytes = text.as_bytes().to_vec();
        blank_out(&mut bytes);
        for range in &self.texts {
            bytes[range.clone()].copy_from_slice(&text.as_bytes()[range.clone()]);
        }
        write_delimiters(&mut bytes, &self.cuts);
        String::from_utf8(bytes).unwrap_or_default()
    }
}

/// What ends a part in Drizzle's files. It stands after a delimiter, on the same line.
pub(crate) const BREAKPOINT: &str = "--> statement-breakpoint";

/// The text with what only a framework understands blanked out, so that the rest reads as SQL. A delimiter stands in the
/// place of lines at which a framework begins something new.
pub(crate) fn plain_sql<'a>(text: &'a str, cuts: &[Cut], blank: &[Range<usize>]) -> Cow<'a, str> {
    let breakpoints: Vec<usize> = memchr::memmem::find_iter(text.as_bytes(), BREAKPOINT).collect();
    if cuts.is_empty() && blank.is_empty() && breakpoints.is_empty() {
        return Cow::Borrowed(text);
    }
    let mut bytes = text.as_bytes().to_vec();
    for range in blank {
        blank_out(&mut bytes[range.clone()]);
    }
    for start in breakpoints {
        bytes[start..start + BREAKPOINT.len()].fill(b' ');
        bytes[start] = b';';
    }
    write_delimiters(&mut bytes, cuts);
    // Whole characters were replaced, so this is still UTF-8.
    String::from_utf8(bytes).map_or(Cow::Borrowed(text), Cow::Owned)
}

fn write_delimiters(bytes: &mut [u8], cuts: &[Cut]) {
    let mut in_force = ";";
    for (at, (line, delimiter)) in cuts.iter().enumerate() {
        let mut delimiter = delimiter.as_str();
        if delimiter == "/" {
            let end = cuts.get(at + 1).map_or(bytes.len(), |(next, _)| next.start);
            end_statements_at_slashes(&mut bytes[line.end..end]);
            delimiter = ";";
        }
        let place = &mut bytes[line.clone()];
        place.fill(b' ');
        let change = format!("{in_force} DELIMITER {delimiter}");
        // The words that ask for a delimiter are longer than DELIMITER and it.
        let changes = delimiter != in_force && change.len() <= place.len();
        let written = if changes { &change } else { in_force };
        if let Some(place) = place.get_mut(..written.len()) {
            place.copy_from_slice(written.as_bytes());
        }
        if changes {
            in_force = delimiter;
        }
    }
}

/// Writes `;` for each slash that is no division: it begins a line, has a line to itself, or ends the section.
fn end_statements_at_slashes(section: &mut [u8]) {
    let text = String::from_utf8_lossy(section).into_owned();
    let tokens = sql::tokens(&text, Dialect::new(sql::ServerVersion::new(11, 8, 99)));
    for slash in tokens.iter().filter(|token| token.is_punct(b'/')) {
        let at = slash.span.range().start;
        let before = text[..at].rsplit('\n').next().unwrap_or_default();
        let after = text[at + 1..].lines().next().unwrap_or_default();
        let is_alone = before.trim().is_empty() && after.trim().is_empty();
        if before.is_empty() || is_alone || tokens.last().is_some_and(|last| last.span == slash.span) {
            section[at] = b';';
        }
    }
}

/// Turns all bytes into spaces, but for the ends of lines.
fn blank_out(bytes: &mut [u8]) {
    bytes.iter_mut().filter(|byte| !matches!(byte, b'\n' | b'\r')).for_each(|byte| *byte = b' ');
}
