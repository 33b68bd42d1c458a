//! Divides a Liquibase changelog into its changesets. A changelog grows, so Liquibase records each of them, and so does the journal.

use std::collections::BTreeMap;
use std::ops::Range;

use super::framework::layout::Layout;
use super::framework::liquibase::{self, Head};
use super::framework::{lines, placeholder};
use super::text::Changeset;
use super::{Evidence, FileId, Framework, Reading, Text};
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
        let marks = Vec::from_iter(comments.iter().filter_map(|line| Some((line.start, Head::of(line)?))));
        let Some(file) = self.id.as_ref().filter(|_| is_changelog && !marks.is_empty()) else {
            return vec![self.clone()];
        };
        let Layout { ignored, properties, .. } = liquibase::layout(text, &comments, Evidence::Header);
        let mut values =
            BTreeMap::from_iter(properties.iter().filter_map(|(name, it)| Some((name.clone(), it.clone()?))));
        values.extend(self.reading.values.clone());
        let changeset = |(at, (start, head)): (usize, &(usize, Head))| {
            let range = *start..marks.get(at + 1).map_or(text.len(), |(next, _)| *next);
            // Comments, rollbacks and spacing may be edited, as under Liquibase.
            let body_of = |text: &str| {
                let code = Vec::from_iter(text.lines().filter(|line| !line.trim_start().starts_with("--"))).join("\n");
                Vec::from_iter(without_comments(&code).split_whitespace()).join(" ")
            };
            let body = body_of(&text[range.clone()]);
            let body = if head.runs_on_change { placeholder::filled(&body, &values) } else { body };
            let is_ignored = |part: &Range<usize>| {
                part.contains(start) && body_of(&text[part.end.min(range.end)..range.end]).is_empty()
            };
            Self {
                name: format!("{}{CHANGESET_MARK}{}", self.name, head.key),
                id: Some(FileId::new(format!("{}{CHANGESET_MARK}{}", file.name, head.key), body.as_bytes())),
                reading: Reading { framework: Some(Framework::Liquibase), ..self.reading.clone() },
                changeset: Some(Changeset {
                    is_skipped: head.is_skipped || ignored.iter().any(is_ignored),
                    runs_always: head.runs_always,
                    runs_on_change: head.runs_on_change,
                    commits_each: head.commits_each,
                    range,
                }),
                ..self.clone()
            }
        };
        marks.iter().enumerate().map(changeset).collect()
    }

    /// The properties to which a changelog gives certain values.
    fn properties(&self) -> Vec<(String, String)> {
        if memchr::memmem::find(&self.bytes, b"roperty").is_none() {
            return Vec::new();
        }
        let source = Source::new(&self.bytes);
        let comments = lines::scan(source.text(), Dialect::new(ServerVersion::new(11, 8, 99)));
        if !comments.first().is_some_and(liquibase::is_header) {
            return Vec::new();
        }
        let all = liquibase::layout(source.text(), &comments, Evidence::Header).properties;
        all.into_iter().filter_map(|(name, value)| Some((name, value?))).collect()
    }

    /// A property that two changelogs define differently, and that the user has not given. Liquibase may keep the first value.
    pub(crate) fn disputed_property(texts: &[Self]) -> Option<(String, &str)> {
        let mut first = BTreeMap::new();
        let mut all = texts.iter().flat_map(|text| text.properties().into_iter().map(move |it| (it, text)));
        let ((name, _), text) = all.find(|((name, value), text)| {
            first.entry(name.clone()).or_insert_with(|| value.clone()) != value
                && !text.reading.values.keys().any(|given| given.eq_ignore_ascii_case(name))
        })?;
        Some((name, &text.name))
    }

    /// For a changeset: whether the changelog had this checksum when it ended there. Format 3 recorded changelogs as a whole.
    pub(crate) fn matches_changelog_checksum(&self, checksum: &str) -> bool {
        let source = Source::new(&self.bytes);
        self.changeset
            .as_ref()
            .is_some_and(|it| FileId::new("", &source.text().as_bytes()[..it.range.end]).checksum == checksum)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::migration::Direction;

    fn changelog(body: &str) -> Text {
        let text = format!("--liquibase formatted sql\n{body}");
        Text { id: Some(FileId::new("c.sql", text.as_bytes())), ..Text::new("c.sql", text) }
    }

    /// The statements of each changeset that is to run, after its key; `None` if the file is refused.
    fn read(body: &str) -> Option<String> {
        let mut found = Vec::new();
        for text in changelog(body).into_changesets().iter().filter(|it| !it.is_switched_off()) {
            found.push(text.name.trim_start_matches("c.sql::").to_owned());
            let visited = text.visit_statements(Direction::Up, Dialect::new(ServerVersion::new(10, 11, 19)), |it| {
                found.push(it.text.to_owned());
                Ok(())
            });
            visited.ok()?;
        }
        Some(found.join(", "))
    }

    #[test]
    fn changesets_run_as_under_liquibase_or_are_refused() {
        for (body, expected) in [
            ("--changeset Anna Lee:1\nDO 1;\n--changeset b:2 first table\nDO 2;", Some("Anna Lee:1, DO 1, b:2, DO 2")),
            (
                "--changeset a:1 ignore:true\nDO 1;\n--changeset a:2 dbms:mysql\nDO 2;\n--changeset a:3\nDO 3;",
                Some("a:3, DO 3"),
            ),
            (
                "--changeset a:1\nDO 1;\n--ignoreLines:start\n--changeset a:2\nDO 2;\n--ignoreLines:end\n",
                Some("a:1, DO 1"),
            ),
            ("--changeset a:1 dbms:h2\nDO 1;\n--changeset a:1 dbms:mariadb\nDO 2;", Some("a:1, DO 2")),
            ("--changeset a:1\nDO 1;\n--changeset a:1\nDO 2;", None),
            ("--changeset a:1\nDO '/*! x */';", Some("a:1, DO '/*! x */'")),
            ("--changeset a:1\n/*!50000 DROP TABLE a */;", None),
            ("--changeset a:1 stripComments:false\nDO 1 /*!50000 +1 */;", Some("a:1, DO 1 /*!50000 +1 */")),
            ("--changeset a:1\n--precondition-sql-check expectedResult:1 SELECT 0\n--changeset a:2\nDO 2;", None),
            ("--changeset a:1\n--ignoreLines: 1\nDO 1;\nDO 2;", None),
            ("--changeset a:1\n  --ignoreLines:1\nDO 1;\nDO 2;", None),
            ("--property name:t value:1\n--changeset a:1\nDO ${t};", Some("a:1, DO 1")),
            ("--changeset a:1\nDO ${t};\n--changeset a:2\n--property name:t value:1\nDO 2;", None),
            (
                "--property name:t value:1 global:false\n--property name:t value:2 global:false\n--changeset a:1\nDO ${t};",
                None,
            ),
        ] {
            assert_eq!(read(body).as_deref(), expected, "{body}");
        }
    }

    #[test]
    fn a_changed_property_is_a_change_and_two_files_may_not_disagree() {
        let with = |value| {
            changelog(&format!("--property name:t value:{value}\n--changeset a:1 runOnChange:true\nDO ${{t}};"))
        };
        assert_ne!(with(1).into_changesets()[0].id, with(2).into_changesets()[0].id);
        assert_eq!(Text::disputed_property(&[with(1), with(1)]), None);
        assert_eq!(Text::disputed_property(&[with(1), with(2)]), Some(("t".to_owned(), "c.sql")));
    }
}
