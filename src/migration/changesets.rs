//! Divides a Liquibase changelog into its changesets. A changelog grows, so Liquibase records each of them, and so does the journal.

use super::framework::{lines, liquibase};
use super::text::Changeset;
use super::{FileId, Framework, Reading, Text};
use crate::sql::{Dialect, ServerVersion, Source, without_comments};

/// What stands between the name of a changelog and the `author:id` of a changeset.
pub(crate) const CHANGESET_MARK: &str = "::";

impl Text {
    /// A text for each changeset; the text itself if it is no file with a Liquibase changelog.
    pub(crate) fn into_changesets(self) -> Vec<Self> {
        let source = Source::new(&self.bytes);
        let text = source.text();
        let comments = lines::scan(text, Dialect::new(ServerVersion::new(11, 8, 99)));
        let by_header = || comments.first().is_some_and(liquibase::is_header);
        let is_changelog = self.reading.framework.map_or_else(by_header, |framework| framework == Framework::Liquibase);
        let marks = Vec::from_iter(comments.iter().filter(|line| !line.is_quoted && liquibase::is_changeset(line)));
        let Some(file) = self.id.as_ref().filter(|_| is_changelog && !marks.is_empty()) else {
            return vec![self.clone()];
        };
        let changeset = |(at, mark): (usize, &&lines::Line<'_>)| {
            let (end, words) = (marks.get(at + 1).map_or(text.len(), |next| next.start), mark.words());
            let key = liquibase::author_and_id(mark);
            // Comments, rollbacks and spacing may be edited, as under Liquibase.
            let body =
                Vec::from_iter(text[mark.start..end].lines().filter(|line| !line.trim_start().starts_with("--")))
                    .join("\n");
            let body = Vec::from_iter(without_comments(&body).split_whitespace().map(ToOwned::to_owned)).join(" ");
            let (runs_always, runs_on_change) = (words.contains("runalways:true"), words.contains("runonchange:true"));
            Self {
                name: format!("{}{CHANGESET_MARK}{key}", self.name),
                id: Some(FileId::new(format!("{}{CHANGESET_MARK}{key}", file.name), body.as_bytes())),
                reading: Reading { framework: Some(Framework::Liquibase), ..self.reading.clone() },
                changeset: Some(Changeset { range: mark.start..end, runs_always, runs_on_change }),
                ..self.clone()
            }
        };
        marks.iter().enumerate().map(changeset).collect()
    }

    /// For a changeset: whether the changelog had this checksum when it ended there. Format 3 recorded changelogs as a whole.
    pub(crate) fn matches_changelog_checksum(&self, checksum: &str) -> bool {
        let source = Source::new(&self.bytes);
        self.changeset
            .as_ref()
            .is_some_and(|it| FileId::new("", &source.text().as_bytes()[..it.range.end]).checksum == checksum)
    }
}
