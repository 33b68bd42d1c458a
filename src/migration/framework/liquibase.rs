//! Liquibase's formatted SQL: changesets, their attributes and rollbacks, properties, and lines that it leaves out.
//!
//! Source: `AbstractFormattedChangeLogParser` and `DatabaseList` of Liquibase 4.

use std::collections::BTreeSet;
use std::ops::Range;

use super::layout::{Layout, Turn};
use super::lines::Line;
use super::{Evidence, marks};
use crate::migration::{Cause, Direction, Obstacle};
use crate::sql::{Dialect, Lexer, ServerVersion, TokenKind};

const USE_LIQUIBASE: &str = "Let Liquibase run it: `schema migrate -- liquibase update`.";
const NO_ROLLBACK: &str =
    "This changeset has no `--rollback`. Add one; `--rollback empty` says that nothing is to be undone.";
const ROLLBACK_ELSEWHERE: &str = "Another changeset or file undoes this one. Let Liquibase print the SQL (`liquibase rollback-sql`), \
                         and apply that.";
const STRIPPED_COMMENT: &str = "This changeset has an executable comment, which Liquibase would strip and a server would run. Remove \
                                the comment, or add `stripComments:false`.";
const SAME_KEY: &str =
    "An earlier changeset of this file has the same author and id, which Liquibase refuses. Change one of them.";
/// The systems that Liquibase 4 knows without an extension, and those of its makers' extensions. It refuses any other name.
const SYSTEMS: &str = "all none asany db2 db2i db2z derby edb firebird h2 hsqldb informix ingres mariadb mssql mysql oracle postgresql \
                       cockroachdb snowflake sqlite sybase bigquery cassandra databricks hana mongodb redshift teradata vertica yugabytedb";
const MALFORMED: &str = "This is no mark that Liquibase takes, so it is not clear which statements run. Correct it.";
const SQL_BEFORE_FIRST_CHANGESET: &str = "Statements stand before the first changeset, and Liquibase would skip them. Begin the file with \
                            `--liquibase formatted sql`, or add `--framework plain`.";

/// Whether a line is the one that begins a changelog.
pub(crate) fn is_header(line: &Line<'_>) -> bool {
    line.text.starts_with("--") && line.words().replace(' ', "").starts_with("liquibaseformatted")
}

/// Whether a line can be nothing but the beginning of a changeset: a sentence may begin with the word too.
pub(crate) fn is_changeset(line: &Line<'_>) -> bool {
    let Some(("changeset", rest)) = directive(line).as_ref().map(|(word, rest)| (word.as_str(), *rest)) else {
        return false;
    };
    let is_pair = |word: &&str| word.split_once(':').is_some_and(|(key, value)| !key.is_empty() && !value.is_empty());
    // The SQL that Liquibase prints has `-- Changeset FILE::ID::AUTHOR`.
    rest.starts_with(char::is_whitespace) && !rest.contains("::") && words(rest).iter().all(is_pair)
}

/// What the first line of a changeset says of it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Head {
    /// `author:id`.
    pub(crate) key: String,
    pub(crate) runs_always: bool,
    pub(crate) runs_on_change: bool,
    /// `runInTransaction:false`.
    pub(crate) commits_each: bool,
    /// It is switched off, or for another database system.
    pub(crate) is_skipped: bool,
}

impl Head {
    /// `None` unless the line begins a changeset.
    pub(crate) fn of(line: &Line<'_>) -> Option<Self> {
        let (_, rest) = directive(line).filter(|(word, _)| word == "changeset" && !line.is_quoted)?;
        Some(Changeset::read(line.span(), rest)?.head)
    }
}

/// The first word of a comment in lower case, and what follows it.
fn directive<'a>(line: &Line<'a>) -> Option<(String, &'a str)> {
    let is_blank = |char: char| char.is_whitespace() || crate::sql::is_invisible(char);
    let body = line.text.strip_prefix("--")?.trim_start_matches(is_blank);
    let (word, rest) = body.split_at(body.find(|char: char| !char.is_ascii_alphabetic()).unwrap_or(body.len()));
    Some((word.to_ascii_lowercase(), rest))
}

/// What white space parts, outside of double quotes.
fn words(text: &str) -> Vec<&str> {
    let mut is_open = false;
    let parts = text.split(|char: char| {
        is_open ^= char == '"';
        char.is_whitespace() && !is_open
    });
    parts.filter(|word| !word.is_empty()).collect()
}

/// A changeset, while its lines are read.
#[derive(Debug, Default)]
struct Changeset {
    line: Range<usize>,
    head: Head,
    keeps_comments: bool,
    delimiter: Option<String>,
    rollback_delimiter: Option<String>,
    doubt: Option<Obstacle>,
    has_rollback: bool,
}

impl Changeset {
    /// Reads what stands after the word `changeset`; `None` where `AUTHOR:ID` is missing.
    fn read(line: Range<usize>, rest: &str) -> Option<Self> {
        let (author, after_author) = rest.split_once(':').filter(|_| rest.starts_with(char::is_whitespace))?;
        let words = words(after_author);
        let (id, attributes) = words.split_first()?;
        let head = Head { key: format!("{}:{id}", author.trim()).replace('"', ""), ..Head::default() };
        // Liquibase finds an attribute anywhere in the line, as in `a:1,dbms:oracle`.
        let doubt = (id.contains(',') && id.contains(':')).then(|| Obstacle::new(line.clone(), Cause::Text, MALFORMED));
        let mut changeset = Self { line, head, doubt, ..Self::default() };
        for word in attributes {
            if let Err((cause, why)) = changeset.apply_attribute(word) {
                changeset.doubt.get_or_insert(Obstacle::new(changeset.line.clone(), cause, why));
            }
        }
        Some(changeset)
    }

    fn apply_attribute(&mut self, word: &str) -> Result<(), (Cause, String)> {
        let unknown =
            |cause| (cause, format!("The attribute `{word}` of this changeset is not understood. {USE_LIQUIBASE}"));
        let (key, value) = word.split_once(':').unwrap_or((word, ""));
        let (written, value) = (value, value.trim_matches('"'));
        // A value from elsewhere is no mistake.
        let wrong = || unknown(if value.contains("${") { Cause::Condition } else { Cause::Text });
        // Liquibase takes `"true"` in quotes for false.
        let switch = || written.to_ascii_lowercase().parse::<bool>().map_err(|_| wrong());
        let delimiter = || plain_delimiter(value).ok_or_else(|| unknown(Cause::Condition));
        match key.to_ascii_lowercase().as_str() {
            "runalways" => self.head.runs_always = switch()?,
            "runonchange" => self.head.runs_on_change = switch()?,
            "stripcomments" => self.keeps_comments = !switch()?,
            "ignore" => self.head.is_skipped |= switch()?,
            "dbms" => self.head.is_skipped |= !is_for_mariadb(value).ok_or_else(wrong)?,
            "enddelimiter" | "rollbackenddelimiter" if value.is_empty() => {}
            "enddelimiter" => self.delimiter = Some(delimiter()?),
            "rollbackenddelimiter" => self.rollback_delimiter = Some(delimiter()?),
            "failonerror" if !switch()? => {
                let why = format!(
                    "This changeset has `{word}`, and a run goes past no error. Remove that if the changeset must succeed, \
                     or let Liquibase run it: `schema migrate -- liquibase update`."
                );
                return Err((Cause::Condition, why));
            }
            "runintransaction" => self.head.commits_each = !switch()?,
            "splitstatements" | "rollbacksplitstatements" | "failonerror" => {
                switch()?;
            }
            // A changeset that comes again under another path is a question.
            "logicalfilepath" => {}
            "runwith" if value.eq_ignore_ascii_case("jdbc") => {}
            "context" | "contexts" | "contextfilter" | "labels" | "runwith" | "runwithspoolfile" => {
                let why = format!(
                    "Only Liquibase knows whether and how this changeset runs: it has `{word}`. {USE_LIQUIBASE}"
                );
                return Err((Cause::Condition, why));
            }
            _ if word.contains([':', '=']) => return Err(unknown(Cause::Text)),
            // A remark after the id.
            _ => {}
        }
        Ok(())
    }

    /// `text` ends with the changeset.
    fn add_to_layout(mut self, text: &str, layout: &mut Layout, of_all: Option<&Obstacle>) {
        let body =
            Vec::from_iter(text[self.line.end..].lines().filter(|it| !it.trim_start().starts_with("--"))).join("\n");
        if body.trim().is_empty() && !self.head.is_skipped {
            // A condition can halt the changesets that follow.
            layout.faults.extend(self.doubt.clone().filter(|doubt| doubt.cause == Cause::Condition));
        }
        let mut words = Lexer::new(&body, Dialect::new(ServerVersion::new(99, 99, 99)));
        if !self.keeps_comments && body.contains("/*") && words.any(|it| it.kind == TokenKind::CommentMark) {
            self.doubt.get_or_insert(Obstacle::new(self.line.clone(), Cause::Condition, STRIPPED_COMMENT));
        }
        let direction = if self.head.is_skipped { Direction::Elsewhere } else { Direction::Up };
        let doubt = self.doubt.or_else(|| of_all.cloned()).filter(|_| !self.head.is_skipped);
        layout.begin_section(self.line.clone(), direction, self.head.runs_always || self.head.runs_on_change, doubt);
        let or_usual = |delimiter: Option<String>| (self.line.clone(), delimiter.unwrap_or_else(|| ";".to_owned()));
        layout.cuts.push(or_usual(self.delimiter));
        layout.rollback.cuts.push(or_usual(self.rollback_delimiter));
        if !self.has_rollback && !self.head.is_skipped {
            layout.rollback.missing.push(Obstacle::new(self.line, Cause::Text, NO_ROLLBACK));
        }
    }

    fn add_rollback(&mut self, text: &str, sql: Range<usize>, layout: &mut Layout) {
        let written = text[sql.clone()].trim().to_ascii_lowercase();
        self.has_rollback |= !written.is_empty();
        if self.head.is_skipped || matches!(written.trim_end_matches(';'), "" | "empty" | "not required") {
            return;
        }
        if written.starts_with("changeset") {
            layout.rollback.missing.push(Obstacle::new(sql.clone(), Cause::Text, ROLLBACK_ELSEWHERE));
        }
        layout.rollback.texts.push(sql);
    }
}

/// What a list of systems says of MariaDB; `None` where it is no such list. To Liquibase `mysql` is another system, also
/// behind MySQL's driver.
fn is_for_mariadb(systems: &str) -> Option<bool> {
    let systems = systems.to_ascii_lowercase();
    let names: Vec<&str> = systems.split(',').map(str::trim).collect();
    let is_name = |name: &&str| SYSTEMS.split_whitespace().any(|known| known == name.trim_start_matches('!'));
    let has = |name| names.contains(&name);
    let is_named = has("mariadb") || names.iter().all(|name| name.starts_with('!'));
    names.iter().all(is_name).then(|| has("all") || is_named && !has("none") && !has("!mariadb"))
}

/// What `endDelimiter:..` asks for. It may be a regular expression, of which only line ends and white space around the
/// delimiter, and other ways to write it after `|`, are understood; `None` for any other.
fn plain_delimiter(attribute: &str) -> Option<String> {
    let mut first = match attribute.split('|').next() {
        Some("") | None => attribute,
        Some(first) => first,
    };
    let space = [r"\s*", r"\s+", r"\s", r"\r", r"\n"];
    while let Some(rest) = space.iter().find_map(|space| first.strip_prefix(space)) {
        first = rest;
    }
    while let Some(rest) = space.iter().find_map(|space| first.strip_suffix(space)) {
        first = rest;
    }
    // A word, such as GO, would be found within other words.
    let plain = |char: char| char.is_ascii_punctuation() && !r"\*+?()[]{}'`".contains(char);
    (!first.is_empty() && first.chars().all(plain)).then(|| first.to_owned())
}

/// Follows the marks through a changelog.
pub(crate) fn layout(text: &str, lines: &[Line<'_>], evidence: Evidence) -> Layout {
    let mut layout = Layout::default();
    let mut blocks = rollback_blocks(text).into_iter().peekable();
    let (mut open, mut of_all): (Option<Changeset>, Option<Obstacle>) = (None, None);
    let mut keys = BTreeSet::new();
    // An empty line after the last one takes the blocks that are left.
    let last = Line { start: text.len(), text: "", is_quoted: false };
    for (number, line) in lines.iter().chain([&last]).enumerate() {
        let is_ignored = |layout: &Layout, at: usize| layout.ignored.last().is_some_and(|range| range.contains(&at));
        while let Some(block) = blocks.next_if(|block| block.start <= line.start) {
            if let Some(changeset) = open.as_mut().filter(|_| !is_ignored(&layout, block.start)) {
                changeset.add_rollback(text, block, &mut layout);
            }
        }
        let Some((word, rest)) = directive(line).filter(|_| !is_ignored(&layout, line.start)) else { continue };
        let span = line.span();
        let fault = |why: &str| Obstacle::new(span.clone(), Cause::Text, why);
        let condition = |what: &str| Obstacle::new(span.clone(), Cause::Condition, format!("{what} {USE_LIQUIBASE}"));
        match word.as_str() {
            "changeset" if line.is_quoted => layout.faults.push(fault(marks::QUOTED_MARK)),
            "changeset" => match Changeset::read(span.clone(), rest) {
                Some(next) => {
                    let is_repeated = !next.head.is_skipped && !keys.insert(next.head.key.clone());
                    layout.faults.extend(is_repeated.then(|| fault(SAME_KEY)));
                    if let Some(done) = open.replace(next) {
                        done.add_to_layout(&text[..span.start], &mut layout, of_all.as_ref());
                    }
                }
                None => layout.faults.push(fault(MALFORMED)),
            },
            "ignorelines" => match ignored(text, &lines[number..], rest) {
                Some(range) => layout.ignored.push(range),
                None => layout.faults.push(fault(MALFORMED)),
            },
            _ if line.is_quoted => {}
            "rollback" if rest.starts_with(char::is_whitespace) => {
                let sql = span.end - rest.trim_start().len()..span.end;
                open.iter_mut().for_each(|changeset| changeset.add_rollback(text, sql.clone(), &mut layout));
            }
            "rollbacksqlfile" => layout.rollback.missing.push(fault(ROLLBACK_ELSEWHERE)),
            "preconditions" | "precondition" => {
                let doubt = open.as_mut().map_or(&mut of_all, |changeset| &mut changeset.doubt);
                doubt.get_or_insert(condition("Only Liquibase knows whether this changeset runs: it has a condition."));
            }
            "include" | "includeall" if ["file:", "path:"].iter().any(|key| rest.to_lowercase().contains(key)) => {
                layout.faults.push(condition("This line includes other files."));
            }
            "liquibase" if is_header(line) => {
                let is_unknown =
                    |word: &&str| word.contains(':') && !word.to_lowercase().starts_with("logicalfilepath:");
                let unknown = words(rest).into_iter().find(is_unknown);
                layout
                    .faults
                    .extend(unknown.map(|word| condition(&format!("The attribute `{word}` is not understood."))));
            }
            "property" => record_property(rest, &text[..span.start], &mut layout),
            _ => {}
        }
    }
    // Without changesets Liquibase runs the file as one.
    let (direction, doubt) = match (&open, evidence) {
        (None, Evidence::Header) => (Direction::Up, Some(Obstacle::new(0..0, Cause::Text, NO_CHANGESET))),
        (None, _) => (Direction::Up, of_all.clone()),
        (Some(_), Evidence::Marks) => {
            (Direction::Up, Some(Obstacle::new(0..0, Cause::Text, SQL_BEFORE_FIRST_CHANGESET)))
        }
        (Some(_), _) => (Direction::Elsewhere, None),
    };
    open.into_iter().for_each(|done| done.add_to_layout(text, &mut layout, of_all.as_ref()));
    layout.begin_section(0..0, direction, false, doubt);
    layout.turns.rotate_right(1);
    let foreign = lines.iter().filter(|line| !line.is_quoted && evidence != Evidence::Setting);
    layout.turns.extend(foreign.filter_map(|line| match marks::read(line)? {
        (_, marks::Mark::Turn(Direction::Down)) => Some((line.span(), Turn::Foreign(Direction::Down))),
        _ => None,
    }));
    layout.turns.sort_by_key(|(line, _)| line.start);
    layout
}

const NO_CHANGESET: &str =
    "This changelog has statements and no `--changeset`, so Liquibase would run nothing. Add one.";

/// What `--ignoreLines` in the first of `lines` leaves out; `None` where its argument is not understood.
fn ignored(text: &str, lines: &[Line<'_>], argument: &str) -> Option<Range<usize>> {
    // Liquibase takes a mark that is indented, or has a space after its colon, for a comment.
    let is_indented = |line: &Line<'_>| text[..line.start].ends_with([' ', '\t']);
    let from = lines.first().filter(|line| !is_indented(line))?.span().end;
    let argument = argument.trim_end().strip_prefix(':')?;
    if argument.eq_ignore_ascii_case("start") {
        let end = lines.iter().find(|line| line.words().replace(' ', "") == "ignorelines:end");
        if end.is_some_and(|line| is_indented(line) || line.words() != "ignorelines:end") {
            return None;
        }
        return Some(from..end.map_or(text.len(), |line| line.span().end));
    }
    // The rest of its own line comes first.
    let count = argument.parse::<usize>().ok()?.saturating_add(1);
    Some(from..from + text[from..].split_inclusive('\n').take(count).map(str::len).sum::<usize>())
}

/// Notes `--property name:N value:V`, which stands after the text `before`. The first value of a name counts. The user must give one that
/// depends on a context, that is used before its line, or that `global:false` defines again.
fn record_property(rest: &str, before: &str, layout: &mut Layout) {
    let rest = rest.replace(": ", ":");
    let (mut name, mut value, mut is_certain, mut is_local) = (None, None, true, false);
    for (key, written) in rest.split_whitespace().map(|word| word.split_once(':').unwrap_or((word, ""))) {
        match key.to_ascii_lowercase().as_str() {
            "name" => name = Some(written),
            "value" => value = Some(written),
            "dbms" => match is_for_mariadb(written) {
                Some(false) => return,
                known => is_certain &= known.is_some(),
            },
            "global" => is_local = written.eq_ignore_ascii_case("false"),
            _ => is_certain = false,
        }
    }
    if let Some(name) = name {
        is_certain &= !before.contains(&format!("${{{name}}}"));
        let value = value.filter(|value| is_certain && !value.contains("${") && !value.starts_with('"'));
        let first = layout.properties.entry(name.to_ascii_lowercase()).or_insert(value.map(ToOwned::to_owned));
        first.take_if(|first| is_local && Some(first.as_str()) != value);
    }
}

/// The insides of the comments `/* liquibase rollback .. */`.
fn rollback_blocks(text: &str) -> Vec<Range<usize>> {
    let after = |rest: &str, word: &str| {
        let rest = rest.trim_start();
        rest.get(..word.len()).filter(|found| found.eq_ignore_ascii_case(word)).map(|_| rest.len() - word.len())
    };
    let mut blocks: Vec<Range<usize>> = Vec::new();
    for (at, _) in text.match_indices("/*") {
        let begins_line = text[..at].trim_end_matches([' ', '\t']).ends_with('\n');
        let left = after(&text[at + 2..], "liquibase").and_then(|left| after(&text[text.len() - left..], "rollback"));
        let Some(start) = left.filter(|_| begins_line).map(|left| text.len() - left) else { continue };
        if blocks.last().is_none_or(|last| last.end < at) {
            blocks.push(start..text[start..].find("*/").map_or(text.len(), |length| start + length));
        }
    }
    blocks
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_changeset_tells_for_whom_and_how_often() {
        for (rest, repeats, delimiter, is_skipped, doubt) in [
            (" a:1", false, None, false, None),
            (" Anna Lee:1 adds a table runOnChange:true", true, None, false, None),
            (" a:1 endDelimiter:/ dbms:mysql,mariadb", false, Some("/"), false, None),
            (" a:1 enddelimiter:\"//\" dbms:postgresql,h2", false, Some("//"), true, None),
            (" a:1 dbms:mysql", false, None, true, None),
            (" a:1 dbms:!mysql", false, None, false, None),
            (" a:1 dbms:!h2,!mariadb", false, None, true, None),
            (" a:1 IGNORE:True", false, None, true, None),
            (r" a:1 endDelimiter:\n/\s*\n|\n/\s*$", false, Some("/"), false, None),
            (" a:1 endDelimiter:|", false, Some("|"), false, None),
            (" a:1 endDelimiter:GO", false, None, false, Some(Cause::Condition)),
            (" a:1 context:\"test or dev\"", false, None, false, Some(Cause::Condition)),
            (" a:1 failOnError:false", false, None, false, Some(Cause::Condition)),
            (" a:1 failOnError:true", false, None, false, None),
            (" a:1 ignore: true", false, None, false, Some(Cause::Text)),
            (" a:1 dbms:mysql, mariadb", false, None, false, Some(Cause::Text)),
            (" a:1 ignore:\"true\"", false, None, false, Some(Cause::Text)),
            (" a:1,dbms:oracle", false, None, false, Some(Cause::Text)),
            (" a:1 dbms:mariab", false, None, false, Some(Cause::Text)),
            (" a:1 runOrder:last", false, None, false, Some(Cause::Text)),
        ] {
            let it = Changeset::read(0..0, rest).unwrap();
            let found = (
                it.head.runs_on_change,
                it.delimiter.as_deref(),
                it.head.is_skipped,
                it.doubt.map(|doubt| doubt.cause),
            );
            assert_eq!(found, (repeats, delimiter, is_skipped, doubt), "{rest}");
        }
    }
}
