//! What a comment line means to a migration framework other than Liquibase. Servers read none of it.
//!
//! | framework | marks |
//! |---|---|
//! | dbmate | `-- migrate:up`, `-- migrate:down` |
//! | goose, sql-migrate, micrate | `-- +goose Up`, `-- +migrate Down`, `-- +goose StatementBegin`, `-- +goose ENVSUB ON` |
//! | MyBatis Migrations, dbdeploy | `-- //@UNDO`, `-- @DELIMITER //` |
//! | Play | `# --- !Ups`, `# --- !Downs` |
//! | rambler, node-pg-migrate, shmig and people | `-- rambler down`, `-- Down Migration`, `-- ==== DOWN ====`, `-- rollback` |

use super::layout::{Layout, POSSIBLE_DOWN_MARK, Turn};
use super::lines::Line;
use super::{Evidence, Framework};
use crate::migration::{Cause, Direction, Obstacle};

/// What one comment line says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Mark {
    /// The way up or the way down begins.
    Turn(Direction),
    /// The statement before it ends, with or without a delimiter.
    Boundary,
    /// Statements end with this from here on.
    Delimiter(String),
    /// Whether variables are replaced from here on.
    Variables(bool),
    /// Each statement of the file commits by itself.
    NoTransaction,
    /// It begins as the framework's marks do, and is none that is known.
    Unknown,
}

const UNKNOWN_MARK: &str = "This migration mark is unknown, so it is not clear which statements run. Correct it. If it is an ordinary \
                       comment, add `--framework plain`.";
pub(super) const QUOTED_MARK: &str = "This migration mark stands within a quote or a block comment, and the framework would divide the \
                                 file there. Close what is open before it, or remove it.";

/// The mark that a line is, and whose.
pub(crate) fn read(line: &Line<'_>) -> Option<(Framework, Mark)> {
    use Framework as F;
    // Most comments end here.
    if !line.text.contains([':', '+', '!', '@']) {
        return None;
    }
    let text = line.words();
    let words: Vec<&str> = text.split(' ').collect();
    let turn = |word: &str| Mark::Turn(if word.contains("up") { Direction::Up } else { Direction::Down });
    if let ["---", way @ ("!ups" | "!downs"), ..] | [way @ ("!ups" | "!downs" | "---!ups" | "---!downs"), ..] =
        words[..]
    {
        return Some((F::Play, turn(way)));
    }
    if !line.text.starts_with("--") {
        return None;
    }
    let annotated = [("+goose", F::Goose), ("+migrate", F::SqlMigrate), ("+micrate", F::Micrate)];
    if let Some((_, framework)) = annotated.into_iter().find(|(word, _)| *word == words[0]) {
        let mark = match words[1..] {
            [way @ ("up" | "down")] | [way @ ("up" | "down"), "notransaction"] => turn(way),
            ["statementbegin" | "statementend"] => Mark::Boundary,
            ["no", "transaction"] => Mark::NoTransaction,
            ["envsub", switch @ ("on" | "off")] if framework == F::Goose => Mark::Variables(switch == "on"),
            _ => Mark::Unknown,
        };
        return Some((framework, mark));
    }
    let is_option = |word: &&str| matches!(*word, "transaction:true" | "transaction:false");
    let after_slashes = text.trim_start_matches(['/', ' ']);
    Some(match words[..] {
        [way @ ("migrate:up" | "migrate:down"), ref options @ ..] if options.iter().all(is_option) => {
            (F::Dbmate, turn(way))
        }
        // `-- migrate: users to the new table` is a sentence.
        ["migrate:", way, ..] if !matches!(way, "up" | "down") => return None,
        [first, ..] if first.starts_with("migrate:") => (F::Dbmate, Mark::Unknown),
        [first, way @ ("up" | "down")] if first.starts_with('+') => (F::Comments, turn(way)),
        _ => match after_slashes.split(' ').collect::<Vec<_>>()[..] {
            ["@undo", ..] => (F::MyBatis, Mark::Turn(Direction::Down)),
            ["@delimiter", _] => (F::MyBatis, Mark::Delimiter(line.text.split_whitespace().next_back()?.to_owned())),
            _ => return None,
        },
    })
}

/// Follows the marks of `framework` through a text. Its name gives the direction that it begins with, and says whether it runs
/// again and again.
pub(crate) fn layout(
    (framework, evidence): (Framework, Evidence),
    lines: &[Line<'_>],
    (direction, repeats): (Direction, bool),
    text: &str,
) -> Layout {
    let marks: Vec<_> = lines.iter().map(|line| (line, read(line))).collect();
    let has = |way| marks.iter().any(|(_, mark)| *mark == Some((framework, Mark::Turn(way))));
    let (has_up, has_down) = (has(Direction::Up), has(Direction::Down));
    let mut layout = Layout::default();
    match (up_mark(framework), framework) {
        (None, _) => layout.begin_section(0..0, direction, repeats, None),
        // These skip what stands before their first mark.
        (_, Framework::SqlMigrate | Framework::Play) if has_up => {
            layout.begin_section(0..0, Direction::Elsewhere, false, None)
        }
        // People part their files with this mark alone.
        (_, Framework::Dbmate) if !has_up && has_down => layout.begin_section(0..0, Direction::Up, false, None),
        (Some(mark), _) => {
            let why = format!(
                "The file is read as {}'s, and statements stand before `{mark}`. Write that mark first.",
                framework.title()
            );
            layout.begin_section(0..0, Direction::Up, false, Some(Obstacle::new(0..0, Cause::Text, why)));
        }
    }
    let reads_words = framework == Framework::Comments || evidence == Evidence::None;
    // MyBatis has no up mark, and a file's name can say that all of it is the way down.
    let lacks_up =
        !has_up && evidence == Evidence::Marks && framework != Framework::MyBatis && direction == Direction::Up;
    let lacks_down = up_mark(framework).is_some() && !has_down;
    for (line, mark) in marks {
        let span = line.span();
        match mark {
            Some((owner, Mark::Turn(Direction::Down))) if owner == framework && lacks_up && !line.is_quoted => {
                let doubt = Obstacle::new(span.clone(), Cause::Text, POSSIBLE_DOWN_MARK);
                layout.begin_section(span.clone(), direction, false, Some(doubt));
                layout.cuts.push((span, ";".to_owned()));
            }
            Some((owner, mark)) if owner == framework => apply_mark(&mut layout, line, mark, text.len()),
            _ if line.is_quoted => {}
            Some((_, Mark::Turn(way))) if evidence != Evidence::Setting => {
                layout.turns.push((span, Turn::Foreign(way)))
            }
            None if reads_words => layout.turns.extend(turn_in_plain_words(line).map(|turn| (span, turn))),
            None if lacks_down && matches!(turn_in_plain_words(line), Some(Turn::Words(Direction::Down))) => {
                layout.turns.push((span, Turn::MayBeDown));
            }
            _ => {}
        }
    }
    if lacks_down && let Some(span) = misplaced_down(framework, text) {
        layout.faults.push(Obstacle::new(span, Cause::Text, MISPLACED_DOWN_MARK));
    }
    layout
}

const MISPLACED_DOWN_MARK: &str =
    "This mark begins the down migration only on a line of its own, after `-- `. Here all that follows would run.";

/// Where the words of the down mark stand in a text that has no such mark: after a statement, or in another kind of comment.
fn misplaced_down(framework: Framework, text: &str) -> Option<std::ops::Range<usize>> {
    let words = up_mark(framework)?.trim_start_matches("-- ").to_ascii_lowercase().replace("up", "down");
    let at = text.as_bytes().windows(words.len()).position(|found| found.eq_ignore_ascii_case(words.as_bytes()))?;
    Some(at..at + words.len())
}

/// The mark without which a framework runs nothing.
const fn up_mark(framework: Framework) -> Option<&'static str> {
    Some(match framework {
        Framework::Dbmate => "-- migrate:up",
        Framework::Goose => "-- +goose Up",
        Framework::SqlMigrate => "-- +migrate Up",
        Framework::Micrate => "-- +micrate Up",
        Framework::Play => "-- !Ups",
        _ => return None,
    })
}

fn apply_mark(layout: &mut Layout, line: &Line<'_>, mark: Mark, length: usize) {
    let span = line.span();
    match mark {
        Mark::NoTransaction => {}
        _ if line.is_quoted => layout.faults.push(Obstacle::new(span, Cause::Text, QUOTED_MARK)),
        Mark::Unknown => layout.faults.push(Obstacle::new(span, Cause::Text, UNKNOWN_MARK)),
        Mark::Turn(way) => {
            layout.begin_section(span.clone(), way, false, None);
            layout.cuts.push((span, ";".to_owned()));
        }
        Mark::Boundary => layout.cuts.push((span, ";".to_owned())),
        Mark::Delimiter(delimiter) => layout.cuts.push((span, delimiter)),
        Mark::Variables(on) => {
            if let Some(open) = layout.variables.last_mut() {
                open.end = open.end.min(span.start);
            }
            layout.variables.extend(on.then_some(span.end..length));
        }
    }
}

/// Words that say nothing by themselves beside one that says up or down.
const FILLERS: &[&str] = &[
    "goose",
    "migration",
    "migrate",
    "migrations",
    "rambler",
    "script",
    "scripts",
    "section",
    "sql",
    "statement",
    "statements",
    "step",
    "steps",
];

/// A comment that is made of nothing but a word for a direction, or that begins with one for the way back.
fn turn_in_plain_words(line: &Line<'_>) -> Option<Turn> {
    let lower = line.text.starts_with("--").then(|| line.words())?;
    let mut direction = None;
    let mut others = 0;
    let mut back_first = false;
    for (place, word) in lower.split(|char: char| !char.is_alphanumeric()).filter(|word| !word.is_empty()).enumerate() {
        let found = match word {
            "up" | "upgrade" => Some(Direction::Up),
            "down" | "undo" | "rollback" | "revert" | "downgrade" => Some(Direction::Down),
            _ => None,
        };
        match found {
            Some(found) if direction.is_none() => {
                direction = Some(found);
                back_first = place == 0 && found == Direction::Down && word != "down";
            }
            _ if FILLERS.contains(&word) => {}
            _ => others += 1,
        }
        if place > 6 {
            return None;
        }
    }
    match (direction?, others) {
        (direction, 0) => Some(Turn::Words(direction)),
        _ if back_first => Some(Turn::MayBeDown),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn marks_are_read() {
        use Direction::{Down, Up};
        use Framework as F;
        for (text, mark) in [
            ("-- migrate:up", Some((F::Dbmate, Mark::Turn(Up)))),
            ("--\tMIGRATE:DOWN  transaction:false", Some((F::Dbmate, Mark::Turn(Down)))),
            ("--\u{a0}\u{200b}migrate:down", Some((F::Dbmate, Mark::Turn(Down)))),
            ("-- migrate:sideways", Some((F::Dbmate, Mark::Unknown))),
            ("-- migrate: down", Some((F::Dbmate, Mark::Unknown))),
            ("-- migrate:up env:test", Some((F::Dbmate, Mark::Unknown))),
            ("-- migrate: users to the new table", None),
            ("-- +goose Down", Some((F::Goose, Mark::Turn(Down)))),
            ("-- +goose NO TRANSACTION", Some((F::Goose, Mark::NoTransaction))),
            ("-- +goose ENVSUB ON", Some((F::Goose, Mark::Variables(true)))),
            ("-- +goose StatementBegin", Some((F::Goose, Mark::Boundary))),
            ("-- +goose Backwards", Some((F::Goose, Mark::Unknown))),
            ("-- +migrate Up notransaction", Some((F::SqlMigrate, Mark::Turn(Up)))),
            ("--//@UNDO", Some((F::MyBatis, Mark::Turn(Down)))),
            ("-- @DELIMITER //", Some((F::MyBatis, Mark::Delimiter("//".into())))),
            ("-- @undocumented", None),
            ("-- // create people", None),
            ("# --- !Ups", Some((F::Play, Mark::Turn(Up)))),
            ("-- !Downs", Some((F::Play, Mark::Turn(Down)))),
            ("# users go up!", None),
        ] {
            assert_eq!(read(&Line { start: 0, text, is_quoted: false }), mark, "{text}");
        }
    }
}
