//! What the name of a file says.
//!
//! | framework | up | down | again and again |
//! |---|---|---|---|
//! | Flyway | `V1__x.sql`, `B1__x.sql` | `U1__x.sql` | `R__x.sql` |
//! | golang-migrate, sqlx, Migratus | `1_x.up.sql` | `1_x.down.sql` | |
//! | diesel | `up.sql` | `down.sql` | |
//! | postgrator | `1.do.x.sql` | `1.undo.x.sql` | |
//! | sqitch | `deploy/x.sql` | `revert/x.sql` | |

use super::{Direction, Framework};

/// What a path says of the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct PathFacts {
    /// Which way it holds.
    pub(super) direction: Direction,
    /// The framework runs it again whenever it changes.
    pub(super) repeats: bool,
    /// golang-migrate and sqlx send the file as one text.
    pub(super) is_sent_whole: bool,
    /// It is named as Flyway names its scripts.
    pub(super) is_flyway: bool,
    /// The framework that names its files so.
    pub(super) framework: Option<Framework>,
}

const DOWN_WORDS: &[&str] = &["down", "undo", "rollback", "revert"];

/// The name of a file without `.sql` and `.gz`, in any case.
fn stem(name: &str) -> &str {
    [".gz", ".sql"].iter().fold(name, |name, ending| {
        let parts = name.len().checked_sub(ending.len()).and_then(|at| name.split_at_checked(at));
        parts.filter(|(_, end)| end.eq_ignore_ascii_case(ending)).map_or(name, |(stem, _)| stem)
    })
}

/// Reads a path with `/` between its parts.
pub(super) fn read(path: &str) -> PathFacts {
    let path = path.to_ascii_lowercase();
    let (folder, name) = path.rsplit_once('/').unwrap_or(("", &path));
    let stem = stem(name);
    let versioned = |first: char| {
        stem.strip_prefix(first).and_then(|rest| rest.split_once("__")).is_some_and(|(version, _)| {
            !version.is_empty() && version.chars().all(|c| c.is_ascii_digit() || c == '.' || c == '_')
        })
    };
    let repeats = stem.starts_with("r__");
    let is_flyway = repeats || ['v', 'b', 'u'].into_iter().any(versioned);
    let (framework, back) = match stem.split('.').collect::<Vec<_>>()[..] {
        _ if is_flyway => (Some(Framework::Flyway), versioned('u')),
        [_, .., way @ ("up" | "down")] => (Some(Framework::GolangMigrate), way == "down"),
        [way @ ("up" | "down")] => (Some(Framework::Diesel), way == "down"),
        [_, way @ ("do" | "undo"), ..] => (Some(Framework::Postgrator), way == "undo"),
        _ if folder.rsplit('/').next() == Some("revert") => (Some(Framework::Sqitch), true),
        // `1.people.rollback.sql`, `undo.sql`: the word stands by itself. In `add_thumbs_down.sql` it does not.
        [word] | [_, .., word] if DOWN_WORDS.contains(&word) => (None, true),
        ref parts => (None, parts.iter().skip(1).any(|part| DOWN_WORDS.contains(part))),
    };
    let direction = if back { Direction::Down } else { Direction::Up };
    PathFacts { is_sent_whole: framework == Some(Framework::GolangMigrate), direction, repeats, is_flyway, framework }
}

/// Whether a word such as `rollback` stands anywhere in a path.
pub(super) fn has_down_word(path: &str) -> bool {
    path.to_ascii_lowercase().split(|char: char| !char.is_alphabetic()).any(|word| DOWN_WORDS.contains(&word))
}

/// The paths of the files that `x_down.sql` or `x-rollback.sql` would undo. Only where one of them exists is it a way back.
pub(crate) fn paths_it_would_undo(path: &str) -> Vec<String> {
    let stem = stem(path);
    let Some(at) =
        stem.rfind(['_', '-']).filter(|at| DOWN_WORDS.contains(&stem[at + 1..].to_ascii_lowercase().as_str()))
    else {
        return Vec::new();
    };
    let (base, mark, ending) = (&stem[..at], &stem[at..=at], &path[stem.len()..]);
    let ups = ["up", "UP", "Up", "do", "apply", "deploy"].map(|word| format!("{base}{mark}{word}{ending}"));
    ups.into_iter().chain([format!("{base}{ending}")]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_tell_the_direction() {
        use Direction::{Down, Up};
        for (path, direction) in [
            ("db/V1_2__add_users.sql", Up),
            ("db/U1_2__add_users.sql", Down),
            ("db/V3__add_undo.sql", Up),
            ("db/R__views.sql", Up),
            ("m/0001_init.up.sql", Up),
            ("m/0001_init.down.sql", Down),
            ("m/001.undo.people.sql", Down),
            ("revert/people.sql", Down),
            ("2024-01-01-000000_x/down.sql", Down),
            ("2024-01-01-000000_x/up.sql", Up),
            ("m/0005_add_thumbs_down.sql", Up),
            ("m/0001.users.rollback.sql", Down),
            ("m/0001_INIT.DOWN.SQL.gz", Down),
            ("m/001.do.undo.sql", Up),
            ("m/breakdown.sql", Up),
            ("-", Up),
        ] {
            assert_eq!(read(path).direction, direction, "{path}");
        }
        assert!(read("db/R__views.sql").repeats && !read("db/V1__views.sql").repeats);
    }
}
