//! Picks the file that MariaDB runs among several for one step: `x.mysql.up.sql` stands for `x.up.sql`, `mariadb/1.sql` for
//! `mysql/1.sql`, and `shop_mysql.sql` or `shop.sql` for `shop_oracle.sql`.

use std::collections::HashSet;

use super::system::{NAMES, OUR_SYSTEM};

/// Words that name a system only where the same path is there with `mysql` or `mariadb` in their place, or with nothing. So do all
/// [`NAMES`] in the middle of a file's name.
const AMBIGUOUS_SYSTEM_WORDS: &[(&str, &str)] = &[
    ("og", "openGauss"),
    ("ob", "OceanBase"),
    ("oceanbase", "OceanBase"),
    ("dm", "Dameng"),
    ("kingbase", "KingbaseES"),
];

/// Says of each path which systems it is for, where another one takes its place on MariaDB. Paths have `/` between their parts.
pub fn replaced(paths: &[&str]) -> Vec<Option<&'static str>> {
    let named: Vec<Option<MysqlPath>> = paths.iter().map(|path| MysqlPath::read(path)).collect();
    let all = || named.iter().flatten();
    let for_mariadb: HashSet<&str> = all().filter(|name| name.mariadb).map(|name| name.pattern.as_str()).collect();
    let for_others: HashSet<&str> = all().filter_map(|name| name.for_others.as_deref()).collect();
    let patterns: HashSet<&str> = all().map(|name| name.pattern.as_str()).collect();
    let plain: HashSet<String> = paths.iter().map(|path| path.to_ascii_lowercase()).collect();
    let others = NAMES.iter().filter(|(system, _)| *system != OUR_SYSTEM);
    let words = others.flat_map(|(system, words)| words.iter().map(move |word| (*word, *system)));
    // Few of them stand in any path.
    let all_paths = paths.join("/").to_ascii_lowercase();
    let words: Vec<_> =
        words.chain(AMBIGUOUS_SYSTEM_WORDS.iter().copied()).filter(|(word, _)| all_paths.contains(word)).collect();
    let beside = |path: &str, (word, system): &(&str, &'static str)| {
        let (before, after) = split_around_word(path, word)?;
        let without = before.strip_suffix(['.', '-', '_']).map(|before| format!("{before}{after}"));
        let there = patterns.contains(format!("{before}*{after}").as_str());
        (there || without.is_some_and(|path| plain.contains(&path))).then(|| (before.to_owned(), *system))
    };
    // Where a word names a system in one file it does so in all: `oracle_patch_2.sql`, whose like MariaDB does not need.
    let known: HashSet<(String, &str)> =
        plain.iter().flat_map(|path| words.iter().filter_map(|word| beside(path, word))).collect();
    let system = |(path, name): (&&str, &Option<MysqlPath>)| {
        if let Some(name) = name {
            return (!name.mariadb && for_mariadb.contains(name.pattern.as_str())).then_some("MySQL");
        }
        let path = path.to_ascii_lowercase();
        let names = |(word, system): &(&str, &'static str)| {
            let (before, _) = split_around_word(&path, word)?;
            known.contains(&(before.to_owned(), *system)).then_some(*system)
        };
        let other = for_others.contains(step_key(&path).as_str()).then_some("other systems");
        other.or_else(|| words.iter().find_map(names))
    };
    paths.iter().zip(&named).map(system).collect()
}

/// A path that names MySQL or MariaDB.
struct MysqlPath {
    mariadb: bool,
    /// The path with a star in the place of the name.
    pattern: String,
    /// How the file is called that all other systems run: without the name, where it stands between dots.
    for_others: Option<String>,
}

impl MysqlPath {
    fn read(path: &str) -> Option<Self> {
        let path = path.to_ascii_lowercase();
        let (word, before, after) = ["mysql", "mariadb"]
            .into_iter()
            .filter_map(|word| split_around_word(&path, word).map(|(before, after)| (word, before, after)))
            .max_by_key(|(_, before, _)| before.len())?;
        let for_others = before.strip_suffix('.').filter(|_| after.starts_with('.') && !after.contains('/'));
        Some(Self {
            mariadb: word == "mariadb",
            pattern: format!("{before}*{after}"),
            for_others: for_others.map(|before| step_key(&format!("{before}{after}"))),
        })
    }
}

/// What stands before and after a word of a path, and after its digits.
fn split_around_word<'p>(path: &'p str, word: &str) -> Option<(&'p str, &'p str)> {
    let apart = |letter: Option<char>| letter.is_none_or(|letter| matches!(letter, '/' | '.' | '-' | '_'));
    // Most paths lack the word, and `contains` is much faster than a search from the end.
    path.contains(word).then_some(())?;
    path.rmatch_indices(word).find_map(|(at, _)| {
        let after = path[at + word.len()..].trim_start_matches(|letter: char| letter.is_ascii_digit());
        let before = &path[..at];
        (apart(before.chars().next_back()) && apart(after.chars().next())).then_some((before, after))
    })
}

/// What files for the same step have in common: `1_x.autocommit.up.sql` is one with `1_x.up.sql`.
fn step_key(path: &str) -> String {
    let (folder, name) = path.rsplit_once('/').unwrap_or(("", path));
    let mut words = name.split('.');
    let first = words.next().unwrap_or_default();
    match words.find(|word| matches!(*word, "up" | "down")) {
        Some(way) => format!("{folder}/{first}.{way}"),
        None => path.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_nearest_one_runs() {
        let others = Some("other systems");
        for (path, system) in [
            ("1.up.sql", others),
            ("1.autocommit.up.sql", others),
            ("1.mysql.up.sql", None),
            ("1.down.sql", None),
            ("2.up.sql", None),
            ("4/mysql5.sql", Some("MySQL")),
            ("5/mysql5.sql", None),
            ("shop_oracle.sql", Some("Oracle")),
            ("price_oracle.sql", None),
            ("og/1.sql", Some("openGauss")),
            ("2_pg.sql", Some("PostgreSQL")),
        ] {
            let paths =
                [path, "1.mysql.up.sql", "4/mariadb10.sql", "mysql_x.sql", "shop_mysql.sql", "mysql/1.sql", "2.sql"];
            assert_eq!(replaced(&paths)[0], system, "{path}");
        }
        assert_eq!(replaced(&["1.up.sql"]), [None]);
        assert_eq!(replaced(&["App-Derby-CREATE.sql", "App-MySQL-CREATE.sql"]), [Some("H2"), None]);
        let patches = ["up/mysql_1.sql", "up/oracle_1.sql", "up/oracle_2.sql", "oracle_2.sql"];
        assert_eq!(replaced(&patches), [None, Some("Oracle"), Some("Oracle"), None]);
    }
}
