//! Migration files, read as the frameworks read them that they were written for: which statements are the way up, which
//! undo them, and what only a framework understands. `lint`, `plan` and `apply` read files here and nowhere else.
//!
//! `docs/guides/migration-files.md` lists the frameworks.
//!
//! The first of these decides a file's framework: `--framework`, `[migrations] framework`, Liquibase's header, the file's name,
//! its first mark. `1_x_down.sql` is a down migration only beside `1_x_up.sql` or `1_x.sql`. Left out are Liquibase's
//! `--ignoreLines`, `ignore:true` and other `dbms` (`mysql` is one), and Flyway scripts whose `.conf` has `shouldExecute=false`.
//!
//! Versions are compared as numbers, also in `0012_x.up.sql`, `2024-01-31_x.sql` and `upgrade-1.9-1.10.sql`. A folder's version
//! counts before a file's. Files without a version keep their place on the command line. Flyway's `R__` files are sorted by their
//! description, and `V3_x.sql` and `v3__x.sql` are no migrations to it.
//!
//! A checksum ignores line ends. Prisma's files are known as `1_name/migration.sql`, and Drizzle's by a breakpoint. One word of
//! another database system in a text is a mistake; two, without any of MariaDB's, mean that the file is for that system.

mod binary_literals;
mod changesets;
mod folder;
mod for_tests;
mod framework;
mod history_system;
mod names;
mod order;
mod other_languages;
mod statements;
mod system;
mod template;
#[cfg(test)]
mod tests;
mod text;
mod variants;

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::ops::Range;

pub(crate) use self::binary_literals::with_hexadecimal_literals;
pub(crate) use self::changesets::CHANGESET_MARK;
pub(crate) use self::folder::{Doubt, Folder, Selection, is_sql, journal_name};
pub(crate) use self::for_tests::for_tests;
pub(crate) use self::framework::flyway_settings::unknown_flyway_setting;
use self::framework::layout::{self, Layout, Section};
use self::framework::lines::{self, Line};
pub(crate) use self::framework::own_tables::{VERSION_TABLES, is_framework_table, repair_step};
use self::framework::placeholder::{Placeholders, Scene};
pub(crate) use self::framework::transaction::SharedTransaction;
pub use self::framework::{Evidence, Framework, Reading};
use self::framework::{flyway, liquibase, marks};
pub(crate) use self::names::paths_it_would_undo;
pub use self::order::{HistoryFile, depth, histories};
pub(crate) use self::order::{Rank, in_order, is_unordered, is_versioned, names_its_version, version_of};
pub use self::statements::{Cause, FileSummary, Obstacle};
pub use self::system::Signs;
pub(crate) use self::system::other_system_in_path;
use self::template::Template;
pub use self::text::{Changeset, FileId, Run, Runs, Text};
pub use self::variants::replaced;
use crate::consent::Directive;
use crate::sql::{self, Dialect};
pub use history_system::Shown;
pub(crate) use history_system::other_system_per_file;
pub(crate) use other_languages::is_migration;
pub use other_languages::{Program, program};

/// Which way a statement belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Direction {
    Up,
    /// The way back; it runs only when somebody wants the change undone.
    Down,
    /// The framework skips it: it is switched off, or for another database system.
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

/// A file as it was saved, with what is known of it besides.
#[derive(Clone, Copy, Debug)]
pub struct MigrationFile<'a> {
    /// Its path, with `/` between its parts.
    pub path: &'a str,
    pub text: &'a str,
    /// Where in the text a byte stood that is no character; ascending.
    pub invalid: &'a [usize],
    pub reading: &'a Reading,
}

impl<'a> MigrationFile<'a> {
    /// A file of which nothing else is known.
    pub fn new(path: &'a str, text: &'a str) -> Self {
        static DEFAULT_READING: Reading = Reading {
            framework: None,
            values: BTreeMap::new(),
            script_config: None,
            is_among_flyways: false,
            undoes_neighbour: false,
            is_script: false,
        };
        Self { path, text, invalid: &[], reading: &DEFAULT_READING }
    }
}

/// A migration file, read as its framework reads it.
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
    invalid: &'a [usize],
    dialect: Dialect,
    framework: (Framework, Evidence),
    sections: Vec<Section>,
    layout: Layout,
    placeholders: Placeholders,
    template: Template,
}

impl<'a> Migration<'a> {
    /// Reads a file. Never fails: what is not clear is among its [obstacles](Migration::obstacles).
    pub fn read(file: MigrationFile<'a>, dialect: Dialect) -> Self {
        Self::read_with(file, dialect, true)
    }

    /// `is_as_written`: its placeholders have not been replaced yet.
    fn read_with(file: MigrationFile<'a>, dialect: Dialect, is_as_written: bool) -> Self {
        let MigrationFile { path, text, invalid, reading } = file;
        let lines = lines::scan(text, dialect);
        let (mut framework, mut evidence) = framework::decide(path, text, &lines, reading);
        let config = (framework == Framework::Flyway).then(|| flyway::script_config(path, text, reading));
        let mut layout = match framework {
            Framework::Liquibase => liquibase::layout(text, &lines, evidence),
            _ if config.as_ref().is_some_and(|config| !config.runs) => {
                marks::layout((framework, evidence), &[], (Direction::Elsewhere, false), text)
            }
            _ => marks::layout((framework, evidence), &lines, direction_and_repeats(file, framework, evidence), text),
        };
        let has_placeholders = is_as_written && config.as_ref().is_none_or(|config| config.has_placeholders);
        layout.faults.extend(config.and_then(|config| config.fault));
        // Where lines do not end, the other faults are only its consequences.
        if let Some(end) = lines::false_comment_end(text, &lines, dialect) {
            layout.faults = vec![Obstacle::new(end, Cause::Text, FALSE_COMMENT_END)];
        }
        let comments: Vec<_> =
            lines.iter().filter(|line| line.lacks_space_after_dashes() && !line.is_quoted).map(Line::span).collect();
        let template = if is_as_written { template::read(text, dialect) } else { Template::default() };
        let mut code =
            layout::plain_sql(text, &layout.cuts, &[&comments[..], &template.hidden, &layout.ignored].concat());
        // A server would not take `--schema: accept[..]` for a comment, but Liquibase's users write all marks so.
        for line in comments.iter().filter(|line| Directive::of_answer(&text[(*line).clone()]).is_some()) {
            let is_hidden = template.hidden.iter().chain(&layout.ignored).any(|hidden| hidden.contains(&line.start));
            if !is_hidden {
                code.to_mut().replace_range(line.clone(), &text[line.clone()].replacen("--", "# ", 1));
            }
        }
        let scene = Scene { text, code: &code, dialect, framework, layout: &layout, values: &reading.values };
        let mut placeholders = if has_placeholders { scene.placeholders() } else { Placeholders::default() };
        placeholders
            .needed
            .extend(template.names.iter().filter(|tag| code.get((*tag).clone()) == text.get((*tag).clone())).cloned());
        for span in &placeholders.needed {
            let name = code[span.clone()]
                .bytes()
                .map(|byte| if byte.is_ascii_alphanumeric() { char::from(byte) } else { '_' });
            let name: String = name.collect();
            code.to_mut().replace_range(span.clone(), &name);
        }
        let (sections, by_words) = layout.sections(text, &code, dialect, evidence);
        if evidence == Evidence::None && by_words {
            (framework, evidence) = (Framework::Comments, Evidence::Marks);
        } else if evidence == Evidence::None && sections[0].direction == Direction::Down {
            evidence = Evidence::Name;
        }
        let framework = (framework, evidence);
        Self { path, text, code, comments, invalid, dialect, framework, sections, layout, placeholders, template }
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
        names::read(self.path).is_sent_whole
    }

    /// The names that stand in [`Self::code`] in the places of placeholders, each with the placeholder as it is written. A
    /// name that is a part of another one comes after it.
    pub(crate) fn placeholders(&self) -> Vec<(&str, &str)> {
        let pair = |place: &Range<usize>| Some((self.code.get(place.clone())?, self.text.get(place.clone())?));
        let mut names: Vec<(&str, &str)> = self.placeholders.needed.iter().filter_map(pair).collect();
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

    fn section(&self, offset: usize) -> &Section {
        let at = self.sections.partition_point(|section| section.start <= offset);
        &self.sections[at.saturating_sub(1)]
    }
}

/// The offset at which a comment of plain SQL only seems to end, and what to say about it.
pub(crate) fn false_end_of_comment(text: &str, dialect: Dialect) -> Option<(usize, &'static str)> {
    lines::false_comment_end(text, &[], dialect).map(|span| (span.start, FALSE_COMMENT_END))
}

const FALSE_COMMENT_END: &str = "This comment is followed by a lone CR (carriage return) or a Unicode line separator. A server ends a \
                         comment at LF only, and would skip what follows. Save the file with LF or CRLF line ends.";

/// The direction that a file begins with, and whether it runs again and again. A name counts only as its framework reads it.
fn direction_and_repeats(file: MigrationFile<'_>, framework: Framework, evidence: Evidence) -> (Direction, bool) {
    let named = names::read(file.path);
    match evidence {
        Evidence::None if file.reading.undoes_neighbour => (Direction::Down, false),
        // Another framework's way back is no way up.
        _ if named.framework.is_some() && framework != Framework::Plain => (named.direction, named.repeats),
        Evidence::None => (named.direction, false),
        _ => (Direction::Up, false),
    }
}
