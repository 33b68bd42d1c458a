//! What the name of a file says.
//!
//! | framework | up | down | again and again |
//! |---|---|---|---|
//! | Flyway | `V1__x.sql`, `B1__x.sql` | `U1__x.sql` | `R__x.sql` |
//! | golang-migrate, sqlx, Migratus | `1_x.up.sql` | `1_x.down.sql` | |
//! | diesel | `up.sql` | `down.sql` | |
//! | postgrator | `1.do.x.sql` | `1.undo.x.sql` | |
//! | sqitch | `deploy/x.sql` | `revert/x.sql` | |

use super::Direction;

/// What a path says of the file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct PathFacts {
    /// Which way it holds.
    pub(super) direction: Direction,
    /// The framework runs it again whenever it changes.
    pub(super) repeats: bool,
    /// golang-migrate and sqlx send the file as one text.
    pub(super) is_sent_whole: bool,
    /// Flyway replaces placeholders in the file wherever they stand.
    pub(super) is_flyway: bool,
}

const BACK: &[&str] = &["down", "undo", "rollback", "revert"];

/// Reads a path with `/` between its parts.
pub(super) fn read(path: &str) -> PathFacts {
    let path = path.to_ascii_lowercase();
    let (folder, name) = path.rsplit_once('/').unwrap_or(("", &path));
    let stem = name.strip_suffix(".sql").unwrap_or(name);
    let versioned = |first: char| {
        stem.strip_prefix(first).and_then(|rest| rest.split_once("__")).is_some_and(|(version, _)| {
            !version.is_empty() && version.chars().all(|c| c.is_ascii_digit() || c == '.' || c == '_')
        })
    };
    let repeats = stem.starts_with("r__");
    let is_flyway = repeats || ['v', 'b', 'u'].into_iter().any(versioned);
    let last = stem.rsplit(['.', '_', '-']).next().unwrap_or(stem);
    // `1.undo.people.sql`: the word stands by itself between dots.
    let dotted = stem.split('.').skip(1).any(|part| BACK.contains(&part));
    let back = match is_flyway {
        true => versioned('u'),
        false => BACK.contains(&last) || dotted || folder.rsplit('/').next() == Some("revert"),
    };
    let is_sent_whole = stem.ends_with(".up") || stem.ends_with(".down");
    PathFacts { is_sent_whole, direction: if back { Direction::Down } else { Direction::Up }, repeats, is_flyway }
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
            ("m/users_rollback.sql", Down),
            ("m/breakdown.sql", Up),
            ("-", Up),
        ] {
            assert_eq!(read(path).direction, direction, "{path}");
        }
        assert!(read("db/R__views.sql").repeats && !read("db/V1__views.sql").repeats);
    }
}
