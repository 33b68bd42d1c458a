//! The statements of one way of a file, and what keeps them from running. `plan` refuses what `lint` reports here.

use std::ops::Range;

use serde::{Deserialize, Serialize};

use super::framework::layout::BREAKPOINT;
use super::{Direction, Evidence, Framework, Migration, MigrationFile, Unreadable};
use crate::consent::{AnswerReader, WrittenAnswer};
use crate::sql::{self, ClientCommand, Content, Dialect, LineIndex, Piece, spliced};

/// What keeps a file from being planned.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Obstacle {
    /// Where it stands, in bytes of the file.
    pub span: Range<usize>,
    pub cause: Cause,
    /// Why, in sentences, with what to do.
    pub why: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause {
    /// A statement is mistyped, so that what it seems to do is not what was meant.
    Mistyped,
    /// The file has something that is no SQL, and no mark that is known.
    Text,
    /// A comment may or may not begin the way back.
    Guess,
    /// The file is in order, and only its framework knows what runs.
    Condition,
}

impl Obstacle {
    pub(super) fn new(span: Range<usize>, cause: Cause, why: impl Into<String>) -> Self {
        Self { span, cause, why: why.into() }
    }
}

/// What a file was taken for, and what of it does not run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileSummary {
    pub file: String,
    /// Whose file it is.
    pub framework: Framework,
    pub evidence: Evidence,
    /// How many statements belong to the other way.
    pub other_way: usize,
    /// How many the framework skips: they are switched off, or for another database system.
    pub skipped: usize,
}

impl FileSummary {
    /// A sentence on the statements of these files that do not run; `None` if all do.
    pub(crate) fn describe_left_out(files: &[Self]) -> Option<String> {
        let files = Vec::from_iter(files.iter().filter(|file| file.other_way + file.skipped > 0));
        let first = files.first()?;
        let more = if files.len() > 1 { format!(" and {} more", files.len() - 1) } else { String::new() };
        let counts = [
            (files.iter().map(|file| file.other_way).sum::<usize>(), "of the other direction (up or down)"),
            (files.iter().map(|file| file.skipped).sum(), "that the framework skips"),
        ];
        let counts = counts.iter().filter(|(count, _)| *count > 0);
        let counts =
            counts.map(|(count, which)| format!("{count} statement{} {which}", if *count == 1 { "" } else { "s" }));
        Some(format!("Left out of {}{more}: {}.", first.file, Vec::from_iter(counts).join(", and ")))
    }
}

const NOT_TEXT: &str = "This byte is not UTF-8. If it is part of a binary value, write that in hexadecimal, as `mariadb-dump --hex-blob` does.";
const OTHER_ENCODING: &str =
    " If the file is only text, convert it, for example: iconv -f WINDOWS-1252 -t UTF-8 OLD > NEW.";
const TEMPLATE: &str =
    "This is a template, which chooses its SQL by tags. Let its program write the SQL first, and run that.";
const UNFINISHED: &str =
    "This statement does not end: a quote, a comment or a BEGIN .. END is still open at the end of the file.";

impl MigrationFile<'_> {
    /// Gives the statements of one way as the framework sends them, in the order in which they run.
    ///
    /// # Errors
    /// The first place of that way that is not clear: an [`Obstacle`], a statement that does not end, a placeholder without a value.
    pub fn each(
        self,
        wanted: Direction,
        dialect: Dialect,
        mut visit: impl FnMut(&sql::Statement<'_>) -> Result<(), Unreadable>,
    ) -> Result<FileSummary, Unreadable> {
        self.each_with_answers(wanted, dialect, |statement, _| visit(statement))
    }

    /// Like [`Self::each`], with the answers that stand before each statement.
    pub(super) fn each_with_answers(
        self,
        wanted: Direction,
        dialect: Dialect,
        mut visit: impl FnMut(&sql::Statement<'_>, &[WrittenAnswer]) -> Result<(), Unreadable>,
    ) -> Result<FileSummary, Unreadable> {
        let written = Migration::read(self, dialect);
        let drops_returns = self.reading.is_script && self.text.contains('\r') && written.drops_carriage_returns();
        let visit = |statement: &sql::Statement<'_>, answers: &[WrittenAnswer]| match drops_returns {
            true => {
                visit(&sql::Statement { text: &statement.text.replace("\r\n", "\n"), ..statement.clone() }, answers)
            }
            false => visit(statement, answers),
        };
        if let Some(obstacle) = written.template_tag().or_else(|| written.missing_value(wanted)) {
            return Err(written.unreadable(obstacle));
        }
        let edits = &written.placeholders.edits;
        if edits.is_empty() {
            return written.visit_statements(wanted, visit);
        }
        // A value may hold any SQL, so the text is read anew.
        let text = spliced(self.text, edits.iter().map(|(span, value)| (span.clone(), value)));
        let (mut edits, mut added, mut removed) = (edits.iter().peekable(), 0, 0);
        let moved = |at: &usize| {
            while let Some((span, value)) = edits.next_if(|(span, _)| span.end <= *at) {
                (added, removed) = (added + value.len(), removed + span.len());
            }
            at + added - removed
        };
        let invalid: Vec<usize> = self.invalid.iter().map(moved).collect();
        drop(written);
        Migration::read_with(MigrationFile { text: &text, invalid: &invalid, ..self }, dialect, false)
            .visit_statements(wanted, visit)
    }
}

impl Migration<'_> {
    /// What keeps either way from being planned, whatever values its placeholders get.
    pub fn obstacles(&self) -> Vec<Obstacle> {
        let mut all = self.layout.faults.clone();
        all.extend(self.template_tag().filter(|_| self.unread().is_empty()));
        let (mut doubted, mut reader) = (None, AnswerReader::default());
        for piece in self.script().pieces() {
            all.extend(self.answers_before(&piece, &mut reader).err());
            let section = self.section(piece.span.start);
            if matches!(piece.content, Content::Statement(_)) && doubted.replace(section.start) != Some(section.start) {
                all.extend(self.why_unclear_if_run(&piece));
            }
            if section.direction != Direction::Elsewhere {
                all.extend(self.flaw(&piece, &self.code));
            }
        }
        all
    }

    fn visit_statements(
        &self,
        wanted: Direction,
        mut visit: impl FnMut(&sql::Statement<'_>, &[WrittenAnswer]) -> Result<(), Unreadable>,
    ) -> Result<FileSummary, Unreadable> {
        if let Some(fault) = self.layout.faults.first() {
            return Err(self.unreadable(fault.clone()));
        }
        let (framework, evidence) = self.framework;
        let mut summary = FileSummary { file: self.path.to_owned(), framework, evidence, other_way: 0, skipped: 0 };
        let undoes = wanted == Direction::Down && !self.layout.rollback.texts.is_empty();
        let mut reader = AnswerReader::default();
        for piece in self.script().pieces() {
            let answers = self.answers_before(&piece, &mut reader).map_err(|obstacle| self.unreadable(obstacle))?;
            let direction = self.direction(piece.span.start);
            // Where the way of a statement is in doubt, neither way is known. A condition concerns its own way.
            let concerns = |doubt: &Obstacle| doubt.cause != Cause::Condition || direction == wanted || undoes;
            if let Some(doubt) = self.why_unclear_if_run(&piece).filter(concerns) {
                return Err(self.unreadable(doubt));
            }
            match (&piece.content, direction) {
                _ if direction == wanted => {
                    self.visit_piece(&piece, &self.code, &mut |statement| visit(statement, &answers))?
                }
                (Content::Statement(_), Direction::Elsewhere) => summary.skipped += 1,
                (Content::Statement(_), _) => summary.other_way += 1,
                _ => {}
            }
        }
        if undoes {
            self.visit_rollback_statements(&mut |statement| visit(statement, &[]))?;
        }
        Ok(summary)
    }

    /// The answers that stand before a piece, if it is a statement. `reader` must see each piece.
    pub(crate) fn answers_before(
        &self,
        piece: &Piece<'_>,
        reader: &mut AnswerReader,
    ) -> Result<Vec<WrittenAnswer>, Obstacle> {
        reader.read(&self.code, piece).map_err(|(span, why)| Obstacle::new(span, Cause::Text, why))?;
        Ok(if matches!(piece.content, Content::Statement(_)) { reader.take() } else { Vec::new() })
    }

    /// The way back of Liquibase stands in comments, after each changeset; the last changeset is undone first.
    fn visit_rollback_statements(
        &self,
        visit: &mut impl FnMut(&sql::Statement<'_>) -> Result<(), Unreadable>,
    ) -> Result<(), Unreadable> {
        if let Some(missing) = self.layout.rollback.missing.first() {
            return Err(self.unreadable(missing.clone()));
        }
        let code = self.layout.rollback.code(self.text);
        let mut pieces: Vec<Piece<'_>> = sql::split(&code, &self.dialect).pieces().collect();
        pieces.sort_by_key(|piece| std::cmp::Reverse(self.section(piece.span.start).start));
        pieces.iter().try_for_each(|piece| self.visit_piece(piece, &code, visit))
    }

    /// Hands on a piece of `code` that is to run, if it is a statement.
    fn visit_piece(
        &self,
        piece: &Piece<'_>,
        code: &str,
        visit: &mut impl FnMut(&sql::Statement<'_>) -> Result<(), Unreadable>,
    ) -> Result<(), Unreadable> {
        match (self.flaw(piece, code), &piece.content) {
            (Some(flaw), _) => Err(self.unreadable(flaw)),
            (_, Content::Statement(statement)) if statement.unfinished => {
                Err(self.unreadable(Obstacle::new(piece.span.clone(), Cause::Text, UNFINISHED)))
            }
            (_, Content::Statement(statement)) => visit(statement),
            _ => Ok(()),
        }
    }

    /// Why it is not clear whether a statement runs. What concerns the beginning of the file is reported at the statement.
    fn why_unclear_if_run(&self, piece: &Piece<'_>) -> Option<Obstacle> {
        let is_statement = matches!(piece.content, Content::Statement(_));
        let doubt = self.section(piece.span.start).doubt.as_ref().filter(|_| is_statement)?;
        let span = if doubt.span.is_empty() { piece.span.start..piece.span.start } else { doubt.span.clone() };
        Some(Obstacle { span, ..doubt.clone() })
    }

    /// What is wrong with a piece of `code` itself.
    fn flaw(&self, piece: &Piece<'_>, code: &str) -> Option<Obstacle> {
        let Range { start, end } = piece.span;
        let invalid = self.invalid.get(self.invalid.partition_point(|at| *at < start)).filter(|at| **at < end);
        match (&piece.content, invalid) {
            (Content::Trivia(dialect), _) if end == code.len() => {
                sql::open_comment(code, start, *dialect).map(|open| Obstacle::new(open.span, Cause::Text, open.why))
            }
            (Content::Trivia(_) | Content::Delimiter, _) => None,
            (_, Some(at)) => {
                // A conversion would spoil the letters that are UTF-8 already.
                let has_letters = self.text.chars().any(|it| !it.is_ascii() && it != char::REPLACEMENT_CHARACTER);
                let why = format!("{NOT_TEXT}{}", if has_letters { "" } else { OTHER_ENCODING });
                Some(Obstacle::new(*at..at + char::REPLACEMENT_CHARACTER.len_utf8(), Cause::Text, why))
            }
            (Content::Client(ClientCommand { refusal, .. }), _) => {
                let stray = code[start..end]
                    .char_indices()
                    .find_map(|(at, char)| Some((start + at, sql::stray_character_advice(char)?)));
                let stray = stray.map(|(at, why)| Obstacle::new(at..end, Cause::Text, why));
                refusal.as_ref().map(|why| Obstacle::new(start..end, Cause::Text, why)).or(stray)
            }
            (Content::Statement(statement), _) => {
                sql::mistake(statement, code).map(|mistake| Obstacle::new(mistake.span, Cause::Mistyped, mistake.why))
            }
        }
    }

    fn drops_carriage_returns(&self) -> bool {
        // The files of Prisma and Drizzle are plain SQL, but a driver sends them.
        let (folder, name) = self.path.rsplit_once('/').unwrap_or_default();
        let is_numbered =
            folder.rsplit('/').next().is_some_and(|it| it.starts_with(|first: char| first.is_ascii_digit()));
        let is_for_driver = is_numbered && name == "migration.sql" || self.text.contains(BREAKPOINT);
        self.framework.0.drops_carriage_returns() && !is_for_driver
    }

    fn template_tag(&self) -> Option<Obstacle> {
        let tag = self.template.hidden.first().or(self.template.names.first())?;
        Some(Obstacle::new(tag.clone(), Cause::Condition, TEMPLATE))
    }

    /// The first placeholder of a way that has no value.
    fn missing_value(&self, wanted: Direction) -> Option<Obstacle> {
        let (span, name) = self.placeholders.missing.iter().find(|(span, _)| {
            // Of the comments only a rollback of Liquibase needs values.
            let undoes = self.placeholders.needed.binary_search_by_key(&span.start, |needed| needed.start).is_err();
            wanted == if undoes { Direction::Down } else { self.direction(span.start) }
        })?;
        let why =
            format!("The placeholder `{}` has no value. Add `--placeholder {name}=VALUE`.", &self.text[span.clone()]);
        Some(Obstacle::new(span.clone(), Cause::Condition, why))
    }

    fn unreadable(&self, obstacle: Obstacle) -> Unreadable {
        let at = LineIndex::new(self.text).position(self.text, obstacle.span.start);
        Unreadable { file: self.path.to_owned(), line: at.line, column: at.column, why: obstacle.why }
    }
}
