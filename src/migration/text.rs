//! A text that is to be planned, and what is known of it beside its bytes.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use sha2::{Digest, Sha256};

use super::framework::placeholder;
use super::{Direction, FileSummary, MigrationFile, Reading, Unreadable, flyway};
use crate::consent::WrittenAnswer;
use crate::sql::{Dialect, Source, Statement, is_secret_variable_name, secrets};

/// A text with statements.
#[derive(Clone, Debug)]
pub struct Text {
    /// How messages call it: a path, `-`, or `-e`.
    pub name: String,
    /// What stands in it. Tenants share it.
    pub bytes: Arc<Vec<u8>>,
    pub reading: Reading,
    /// How the journal knows it, where it is a file.
    pub id: Option<FileId>,
    /// The databases that it begins in: each statement runs in all of them before the next one. Without any it goes on where the
    /// text before it has ended.
    pub databases: Vec<String>,
    /// What its calls, blocks and prepared texts run, by the offset of the statement. A server has to be asked for that.
    pub runs: BTreeMap<usize, Runs>,
    /// The offsets of the statements that are skipped, because an earlier run has applied them.
    pub passed: BTreeSet<usize>,
    /// For a Liquibase changelog: the one changeset that this text stands for.
    pub changeset: Option<Changeset>,
    /// Why its place in its folder is not certain.
    pub(crate) doubt: Option<super::Doubt>,
}

/// A changeset of a Liquibase changelog. It is recorded like a file of its own.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Changeset {
    /// Where it stands in the changelog's text.
    pub(super) range: Range<usize>,
    pub(crate) runs_always: bool,
    pub(crate) runs_on_change: bool,
    /// `runInTransaction:false`.
    pub(super) commits_each: bool,
    /// Liquibase neither runs nor records it.
    pub(super) is_skipped: bool,
}

impl Text {
    /// The name of a text that holds one statement of a migration tool.
    pub(crate) const OF_A_TOOL: &str = "statement";

    /// A text of which nothing was asked yet.
    pub fn new(name: impl Into<String>, bytes: impl Into<Vec<u8>>) -> Self {
        let (bytes, reading) = (Arc::new(bytes.into()), Reading::default());
        Self {
            name: name.into(),
            bytes,
            reading,
            id: None,
            databases: Vec::new(),
            runs: BTreeMap::new(),
            passed: BTreeSet::new(),
            changeset: None,
            doubt: None,
        }
    }

    /// Gives the statements of one way, and says what the text was taken for.
    ///
    /// # Errors
    /// As [`MigrationFile::each`].
    pub(crate) fn visit_statements(
        &self,
        way: Direction,
        dialect: Dialect,
        mut visit: impl FnMut(&Statement<'_>) -> Result<(), Unreadable>,
    ) -> Result<FileSummary, Unreadable> {
        self.visit_with_answers(way, dialect, |statement, _| visit(statement))
    }

    /// Like [`Self::visit_statements`], with the answers that stand before each statement.
    pub(crate) fn visit_with_answers(
        &self,
        way: Direction,
        dialect: Dialect,
        mut visit: impl FnMut(&Statement<'_>, &[WrittenAnswer]) -> Result<(), Unreadable>,
    ) -> Result<FileSummary, Unreadable> {
        let source = Source::new(&self.bytes);
        let is_meant =
            |at: &usize| !self.passed.contains(at) && self.changeset.as_ref().is_none_or(|it| it.range.contains(at));
        MigrationFile { path: &self.name, text: source.text(), invalid: source.invalid(), reading: &self.reading }
            .each_with_answers(way, dialect, |statement, answers| {
                if is_meant(&statement.offset) { visit(statement, answers) } else { Ok(()) }
            })
    }

    /// Whether `accept[run-again]` stands before its first statement.
    pub(crate) fn may_run_each_time(&self, dialect: Dialect) -> bool {
        let mut of_first = None;
        // What cannot be read is reported when the statements are analyzed.
        let _ = self.visit_with_answers(Direction::Up, dialect, |_, answers| {
            of_first.get_or_insert_with(|| answers.iter().any(WrittenAnswer::lets_file_run_again));
            Ok(())
        });
        of_first.unwrap_or(false)
    }

    /// Collects the secrets of its statements and placeholders, so that no output has them.
    pub(crate) fn collect_secrets(&self, way: Direction, dialect: Dialect) {
        for (_, value) in self.reading.values.iter().filter(|(name, _)| is_secret_variable_name(name)) {
            secrets::collect_value(value);
        }
        // What cannot be read is reported when the statements are analyzed.
        let mut sets = Vec::new();
        let _ = self.visit_statements(way, dialect, |statement| {
            secrets::collect(statement.text);
            let is_set = statement.text.as_bytes().get(..3).is_some_and(|verb| verb.eq_ignore_ascii_case(b"SET"));
            sets.extend(is_set.then(|| statement.text.to_owned()));
            Ok(())
        });
        // Only a later statement shows that a variable holds a secret.
        sets.iter().rev().for_each(|set| secrets::collect(set));
    }

    /// Whether its framework sorts names as text, so that `20240315_a` comes after `20230101120000_b`: Prisma and dbmate do.
    pub(crate) fn is_ordered_by_name(&self) -> bool {
        let has_mark = || memchr::memmem::find(&self.bytes, b"-- migrate:up").is_some();
        self.name.ends_with("/migration.sql")
            || self.reading.framework.map_or_else(has_mark, |it| it == super::Framework::Dbmate)
    }

    /// Lets the checksum of a repeatable file depend on the placeholders that it uses, so that it runs again when one changes.
    pub(crate) fn add_placeholders_to_checksum(&mut self) {
        if let Some((id, text)) = self.id.clone().zip(self.repeatable_with_placeholders()) {
            self.id = Some(FileId::new(id.name, placeholder::filled(&text, &self.reading.values).as_bytes()));
        }
    }

    /// Its text, if it is a repeatable file in which Flyway replaces placeholders.
    fn repeatable_with_placeholders(&self) -> Option<String> {
        let repeats = self.id.as_ref().is_some_and(|id| super::Rank::of(&id.name).repeats);
        (repeats && flyway::script_config(&self.name, "", &self.reading).has_placeholders)
            .then(|| Source::new(&self.bytes).text().to_owned())
    }

    /// Whether its framework runs it each time. Flyway does so with a repeatable file that names the time of the run.
    pub(crate) fn runs_always(&self) -> bool {
        self.changeset.as_ref().is_some_and(|it| it.runs_always)
            || self.repeatable_with_placeholders().is_some_and(|it| it.to_lowercase().contains("${flyway:timestamp}"))
    }

    /// Whether Flyway's settings for it, or the attributes of a changeset, say that it is not to run.
    pub(crate) fn is_switched_off(&self) -> bool {
        let is_flyway = self.reading.framework.is_none_or(|framework| framework == super::Framework::Flyway);
        let config = flyway::script_config(&self.name, "", &self.reading);
        is_flyway && !config.runs && config.fault.is_none() || self.changeset.as_ref().is_some_and(|it| it.is_skipped)
    }
}

/// A file as the journal knows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FileId {
    /// Its path within its folder of migrations, with `/` between the parts.
    pub name: String,
    /// The SHA-256 of its text. Journals hold it, so what goes into it must never change.
    pub checksum: String,
}

impl FileId {
    /// `bytes` are decoded. A byte order mark and the line ends do not count: git and editors change them. Nor does an
    /// answer, which is added to a file that has stopped or run.
    pub(crate) fn new(name: impl Into<String>, bytes: &[u8]) -> Self {
        let source = Source::new(bytes);
        let mut hash = Sha256::new();
        let text = source.text().trim_start_matches('\u{feff}').trim_end_matches(['\r', '\n']);
        for line in text.lines().flat_map(|line| line.split('\r')).filter_map(crate::consent::without_answer) {
            hash.update(line);
            hash.update("\n");
        }
        Self { name: name.into(), checksum: hex::encode(hash.finalize()) }
    }
}

/// What a statement runs that does not say so itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Runs {
    /// These statements, in this order.
    Statements(Vec<Run>),
    /// It is not known which way it belongs to: why, and what to do.
    Unclear(String),
}

/// A statement that a call, a block or a prepared text runs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Run {
    /// Its text. `None` stands at the end, where only steps are left.
    pub sql: Option<String>,
    pub database: Option<String>,
    /// What the session runs before it, each with its default database: variables are set, and conditions are asked again.
    pub steps: Vec<(Option<String>, String)>,
    /// The procedures that it calls, by `database.name` in lower case: their CREATE statements, and how these are read.
    pub procedures: BTreeMap<String, (String, Dialect)>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_checksum_does_not_depend_on_how_the_file_was_saved() {
        let checksum = |bytes: &[u8]| FileId::new("a.sql", bytes).checksum;
        // printf 'DO 1;\nDO 2;\n' | sha256sum
        let plain = "50d7a5ce553196eb7820de42d32f96aa47416b8bd6c79889898ab578c979171b";
        for bytes in [&b"DO 1;\nDO 2;\n"[..], b"DO 1;\r\nDO 2;\r\n\r\n", b"\xef\xbb\xbfDO 1;\rDO 2;"] {
            assert_eq!(checksum(bytes), plain);
        }
        assert_ne!(checksum(b"DO 1;\n\nDO 2;\n"), plain);
        for answered in
            ["-- schema: accept[data-loss] unread\r\nDO 1;\nDO 2;", "DO 1;\n/* schema: accept[data-loss] x */ DO 2;"]
        {
            assert_eq!(checksum(answered.as_bytes()), plain);
        }
        assert_ne!(checksum(b"DO 1;\n/* schema: accept[data-loss] x */ DO 3;\nDO 2;"), plain);
    }
}
