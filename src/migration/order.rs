//! In which order files run, as far as their paths show. `lint`, `plan` and `apply` ask here and nowhere else.
//!
//! Files that run one after the other are a *history*: those of one folder whose names count versions in the same way
//! (`V1.2__x.sql`, `0012_x.up.sql`, `20240131120000_x.sql`, `upgrade-1.0-1.1.sql`), with those of folders that are versions
//! themselves (`upgrade/3.1.0/tables.sql`, `2024-01-31-120000_x/up.sql`). Versions are compared as numbers, so 10 comes after 9.
//! A name without a version says nothing of an order: such a file is a history of its own.

use std::collections::{BTreeMap, HashMap};

use super::Direction;
use super::names::{self, PathFacts};

/// A file of a history.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HistoryFile {
    /// Its number among the paths that were given.
    pub file: usize,
    /// No other version comes after it.
    pub newest: bool,
}

/// Folders below which Flyway looks for files, however deep.
const ROOTS: &[&str] = &["migration", "migrations", "migrate"];

/// Words before the version of a folder.
const VERSION_PREFIXES: &[&str] = &["", "v", "ver", "version", "r", "rel", "release"];

/// Puts paths with `/` between their parts into histories, each at the place of its first file.
pub fn histories(paths: &[&str]) -> Vec<Vec<HistoryFile>> {
    let places: Vec<FileOrder> = paths.iter().map(|path| FileOrder::of(path)).collect();
    let mut named: HashMap<&str, Vec<usize>> = HashMap::new();
    for (file, place) in places.iter().enumerate() {
        if let Some(history) = &place.history {
            named.entry(history).or_default().push(file);
        }
    }
    let mut histories: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
    for (file, _) in places.iter().enumerate().filter(|(_, place)| place.history.is_none()) {
        histories.insert(file, vec![file]);
    }
    for files in join_continued_histories(&places, named.into_values().collect())
        .into_iter()
        .flat_map(|files| split_by_module(&places, files))
    {
        histories.insert(files.iter().copied().min().unwrap_or_default(), files);
    }
    histories.into_values().map(|files| ordered_history_files(&places, paths, files)).collect()
}

/// Joins folders beside each other where one goes on counting exactly where the other ends: `legacy/up_62.sql`, `current/up_63.sql`.
fn join_continued_histories(places: &[FileOrder], mut histories: Vec<Vec<usize>>) -> Vec<Vec<usize>> {
    let numbers = |files: &[usize]| -> Option<(u128, u128)> {
        let all: Vec<u128> = files.iter().map(|file| places[*file].number()).collect::<Option<_>>()?;
        Some((*all.iter().min()?, *all.iter().max()?))
    };
    histories.sort_by_cached_key(|files| (numbers(files), files[0]));
    let mut joined: Vec<Vec<usize>> = Vec::new();
    // The history that a number continues, by the folder above and the words before the number.
    let mut open: HashMap<(&str, &str, u128), usize> = HashMap::new();
    for files in histories {
        let Some((first, last)) = numbers(&files) else {
            joined.push(files);
            continue;
        };
        let place = &places[files[0]];
        let above = place.folder.rsplit_once('/').map_or("", |(above, _)| above);
        let at = open.remove(&(above, place.series(), first)).unwrap_or(joined.len());
        match joined.get_mut(at) {
            Some(earlier) => earlier.extend(files),
            None => joined.push(files),
        }
        open.insert((above, place.series(), last.saturating_add(1)), at);
    }
    joined
}

/// Modules below one root that count for themselves have the same versions. A baseline holds what versions up to its own make.
fn split_by_module(places: &[FileOrder], files: Vec<usize>) -> Vec<Vec<usize>> {
    let mut seen: HashMap<(&[Vec<u128>], bool), &str> = HashMap::new();
    let counted = || files.iter().map(|file| &places[*file]).filter(|place| !place.again && !place.baseline);
    let modules = counted().filter(|place| place.below).any(|place| {
        let folder = place.folder.as_str();
        *seen.entry((place.versions.as_slice(), place.back)).or_insert(folder) != folder
    });
    let first = counted().map(|place| &place.versions).min().cloned();
    let mut parts: BTreeMap<String, Vec<usize>> = BTreeMap::new();
    for file in files {
        let place = &places[file];
        let part = match place.baseline && first.as_ref().is_some_and(|first| *first <= place.versions) {
            true => format!("{}/{file}", place.folder),
            false if modules => place.folder.clone(),
            false => String::new(),
        };
        parts.entry(part).or_default().push(file);
    }
    parts.into_values().collect()
}

fn ordered_history_files(places: &[FileOrder], paths: &[&str], mut files: Vec<usize>) -> Vec<HistoryFile> {
    let key = |file: &usize| {
        let place = &places[*file];
        let path = paths[*file];
        // `1.0-after.sql` comes after `1.0.sql`, and `1.0-rc1.sql` before it.
        (
            place.again,
            &place.versions,
            place.back || place.may_be_back,
            !place.early,
            path.strip_suffix(".sql").unwrap_or(path),
        )
    };
    files.sort_by(|a, b| key(a).cmp(&key(b)));
    let forward = files.iter().map(|file| &places[*file]).filter(|place| !place.again && !place.back);
    let last = forward.map(|place| &place.versions).max();
    let newest = |place: &FileOrder| place.again || last.is_none_or(|last| place.versions >= *last);
    files.iter().map(|file| HistoryFile { file: *file, newest: newest(&places[*file]) }).collect()
}

/// The numbers of all paths in the order in which the files run.
pub(crate) fn in_order(paths: &[&str]) -> Vec<usize> {
    histories(paths).into_iter().flatten().map(|step| step.file).collect()
}

/// Paths whose names begin with a version, as migration frameworks write them: what stands beside such a file belongs to it.
pub(crate) fn is_versioned(path: &str) -> bool {
    let place = FileOrder::of(path);
    place.history.is_some() && place.leads
}

/// Whether a file's name says nothing of an order: no framework runs it after others.
pub(crate) fn is_unordered(path: &str) -> bool {
    FileOrder::of(path).history.is_none()
}

/// Whether a file's name has a version, wherever it stands in it: `upgrade-1.0-1.1.sql`. `t1.sql` has none.
pub(crate) fn names_its_version(path: &str) -> bool {
    let place = FileOrder::of(path);
    let apart = place.series().is_empty() || place.series().ends_with(['-', '_', '.']);
    !place.again && place.history.is_some() && (place.leads || apart)
}

/// Whether the files of one history number their steps behind a word: padded, as `Script0001 - rooms.sql`, or one after the other, as
/// `patch9.sql` and `patch10.sql`. `mysql57.sql` and `mysql80.sql` do neither.
pub(super) fn numbers_its_steps(paths: &[&str]) -> bool {
    let Some(numbers) = paths.iter().map(|path| FileOrder::of(path).number()).collect::<Option<Vec<_>>>() else {
        return false;
    };
    let is_padded = |path: &&str| {
        let name = path.rsplit('/').next().unwrap_or(path);
        name.trim_start_matches(|char: char| !char.is_ascii_digit()).starts_with('0')
    };
    paths.iter().any(is_padded)
        || numbers.len() > 1 && numbers.array_windows().all(|[one, next]| next.checked_sub(*one) == Some(1))
}

/// What both ways of one version share, and no other file; `None` for a file whose name says nothing of an order.
pub(crate) fn version_of(path: &str) -> Option<String> {
    let place = FileOrder::of(path);
    let history = place.history.filter(|_| !place.again)?;
    Some(format!("{history}\0{}\0{:?}", if place.below { &place.folder } else { "" }, place.versions))
}

/// How many folders above a file its history begins.
pub fn depth(path: &str) -> usize {
    FileOrder::of(path).depth
}

/// What the name of a file says of its place in a folder of migrations.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Rank {
    history: Option<String>,
    versions: Vec<Vec<u128>>,
    /// Orders the files of one version: `1.0-beta`, `1.0-rc1`, `1.0-rc2`, `1.0`.
    stage: (usize, u32),
    /// It runs after all versions, whenever it has changed.
    pub(crate) repeats: bool,
    /// It holds what the versions up to its own make, for a new database.
    pub(crate) is_baseline: bool,
    /// It is a down migration.
    pub(crate) is_down: bool,
}

impl Rank {
    /// `name` is the path within the folder.
    pub(crate) fn of(name: &str) -> Self {
        let name = name.split_once(super::CHANGESET_MARK).map_or(name, |(file, _)| file);
        let FileOrder { history, versions, again, baseline, back, .. } = FileOrder::of(&in_folder(name));
        Self { history, versions, stage: pre_release_stage(name), repeats: again, is_baseline: baseline, is_down: back }
    }

    /// `name` is that of a record. Of a file that was named by itself, a folder counts only where it holds the version:
    /// `20260101_orders/up.sql`.
    pub(crate) fn of_named(name: &str, is_in_folder: bool) -> Self {
        let path = name.split_once(super::CHANGESET_MARK).map_or(name, |(file, _)| file);
        let last = |parts: usize| path.rmatch_indices('/').nth(parts - 1).map_or(path, |(at, _)| &path[at + 1..]);
        Self::of(match is_in_folder {
            true => path,
            false if !is_versioned(last(1)) && is_versioned(last(2)) => last(2),
            false => last(1),
        })
    }

    /// Whether two paths of files that were named by themselves have a version, and the same one in each folder that is one.
    pub(crate) fn is_one_migration(one: &str, other: &str) -> bool {
        let versions =
            |path: &str| Vec::from_iter(path.to_lowercase().split('/').rev().skip(1).filter_map(folder_version));
        Self::of_named(one, false).has_version() && versions(one) == versions(other)
    }

    /// Whether its name gives it a place among other files.
    pub(crate) fn has_version(&self) -> bool {
        self.history.is_some()
    }

    /// How its version compares with that of another file. `None` where they do not count alike.
    pub(crate) fn compare(&self, other: &Self) -> Option<std::cmp::Ordering> {
        let count_alike = self.history.is_some() && self.history == other.history && !self.repeats && !other.repeats;
        count_alike.then(|| (&self.versions, self.stage).cmp(&(&other.versions, other.stage)))
    }

    /// Whether its version is a later one of the same count. A date does not continue a serial number.
    pub(crate) fn follows(&self, other: &Self) -> bool {
        const EARLIEST_DATE: u128 = 10_000_000;
        let is_dated = |rank: &Self| rank.versions.iter().flatten().any(|number| *number >= EARLIEST_DATE);
        self.compare(other).is_some_and(std::cmp::Ordering::is_gt) && is_dated(self) == is_dated(other)
    }

    /// The last part of its version, as a framework's version table has it: `7`, or `1.2`.
    pub(crate) fn version(&self) -> Option<&[u128]> {
        self.versions.iter().rfind(|part| !part.is_empty()).map(Vec::as_slice)
    }

    /// Whether both have one version that only one file may have. A folder that is a version may hold several files.
    pub(crate) fn collides(&self, other: &Self) -> bool {
        self.compare(other).is_some_and(std::cmp::Ordering::is_eq) && self.has_own_version()
    }

    /// Whether the file's own name has a version, and not only its folder's.
    pub(crate) fn has_own_version(&self) -> bool {
        self.versions.last().is_some_and(|own| !own.is_empty())
    }
}

/// The kind and number of a pre-release such as `1.0-rc2.sql`. The release itself has the highest.
fn pre_release_stage(name: &str) -> (usize, u32) {
    const STAGES: [&str; 3] = ["alpha", "beta", "rc"];
    let name = name.to_lowercase();
    let stem = name.strip_suffix(".sql").unwrap_or(&name);
    let words = stem.trim_end_matches(|char: char| char.is_ascii_digit());
    let follows_version = |stage: &&str| {
        let version = words.strip_suffix(stage).and_then(|rest| rest.strip_suffix(['-', '.']));
        version.is_some_and(|version| version.ends_with(|char: char| char.is_ascii_digit()))
    };
    let number = stem[words.len()..].parse().unwrap_or_default();
    STAGES.iter().position(follows_version).map_or((STAGES.len(), 0), |kind| (kind, number))
}

/// The order must not depend on where a folder lies: `builds/17/` looks like a version.
pub(super) fn in_folder(name: &str) -> String {
    format!("migrations/{name}")
}

/// Where a file stands among others.
#[derive(Debug)]
struct FileOrder {
    /// What it shares with the files that run before and after it; `None` where its name says nothing of an order.
    history: Option<String>,
    folder: String,
    /// Its history may reach over several folders that are no versions.
    below: bool,
    /// Those of the folders that are versions, and its own.
    versions: Vec<Vec<u128>>,
    /// The version comes first.
    leads: bool,
    /// The framework runs it after all versions, whenever it changed.
    again: bool,
    baseline: bool,
    back: bool,
    /// It ends as `x_down.sql` does.
    may_be_back: bool,
    /// It leads to a version that was not released yet.
    early: bool,
    depth: usize,
}

impl FileOrder {
    /// The words before its version.
    fn series(&self) -> &str {
        self.history.as_deref().and_then(|history| history.rsplit('\0').next()).unwrap_or_default()
    }

    /// Its version, where that is one number.
    fn number(&self) -> Option<u128> {
        let [version] = self.versions.as_slice() else { return None };
        version.first().copied().filter(|_| version.len() == 1)
    }

    fn of(path: &str) -> Self {
        let PathFacts { direction, repeats, is_flyway, .. } = names::read(path);
        let path = path.to_lowercase();
        let (folder, name) = path.rsplit_once('/').unwrap_or(("", &path));
        let stem = name.strip_suffix(".sql").unwrap_or(name);
        let parents: Vec<&str> = folder.split('/').filter(|part| !part.is_empty()).collect();
        let mut depth = 0;
        let mut versions = Vec::new();
        // `3.1.0/mysql/tables.sql` belongs to 3.1.0 as well.
        let system = parents.last().is_some_and(|part| matches!(*part, "mysql" | "mariadb"));
        let above = &parents[..parents.len() - usize::from(system)];
        for part in above.iter().rev() {
            let Some(version) = folder_version(part) else { break };
            versions.insert(0, version);
            depth += 1;
        }
        if system && depth > 0 {
            depth += 1;
        }
        let own = version(stem);
        let in_version = depth > 0;
        let mut series = match &own {
            Some((prefix, _)) if !in_version && !is_flyway => (*prefix).to_owned(),
            _ => String::new(),
        };
        if series == "v" {
            series.clear();
        }
        if is_flyway && !in_version {
            let below = parents.iter().rev().position(|part| ROOTS.contains(part));
            depth = below.unwrap_or_default();
        }
        // Servers of games count in this way: `z2698_01_mangos_spells.sql`. `t1.sql` is a name.
        let letter = series.len() == 1 && stem[1..].bytes().take(3).filter(u8::is_ascii_digit).count() == 3;
        let leads = in_version || is_flyway || series.is_empty() || letter;
        let ordered = own.is_some() || in_version || repeats;
        versions.push(own.map(|(_, version)| version).filter(|_| !repeats).unwrap_or_default());
        let root = parents[..parents.len() - depth.min(parents.len())].join("/");
        Self {
            history: ordered.then(|| format!("{root}\0{series}")),
            folder: folder.to_owned(),
            below: is_flyway && !in_version,
            versions,
            leads,
            again: repeats,
            baseline: is_flyway && stem.starts_with('b'),
            back: direction == Direction::Down,
            may_be_back: !is_flyway && !names::paths_it_would_undo(name).is_empty(),
            early: ["-rc", "-alpha", "-beta", ".rc", ".alpha", ".beta"].iter().any(|word| stem.contains(word)),
            depth,
        }
    }
}

/// The version of a folder that is one: `3.1.0`, `v2`, `2024-01-31-120000_add_users`.
fn folder_version(name: &str) -> Option<Vec<u128>> {
    let (prefix, version) = version(name)?;
    VERSION_PREFIXES.contains(&prefix.trim_end_matches(['-', '_', '.'])).then_some(version)
}

/// What stands before the first number, and the version that begins there. `2fa` is no number.
fn version(stem: &str) -> Option<(&str, Vec<u128>)> {
    let start = stem.find(|char: char| char.is_ascii_digit())?;
    let (prefix, mut rest) = stem.split_at(start);
    let (mut numbers, mut has_time) = (Vec::<u128>::new(), false);
    loop {
        let digits = rest.bytes().take_while(u8::is_ascii_digit).count();
        let after = &rest[digits..];
        // A time may follow a date: `2026-03-02--09-15`, `20260302t0915z`.
        let ends_date = matches!((numbers.as_slice(), digits), ([], 8) | ([1900..=2999, 1..=12], 2));
        let time = ["--", "t", " "].iter().find_map(|mark| after.strip_prefix(mark));
        let time = time.filter(|time| ends_date && time.starts_with(|char: char| char.is_ascii_digit()));
        let is_in_word =
            after.strip_prefix('z').filter(|_| has_time).unwrap_or(after).starts_with(char::is_alphanumeric);
        if digits == 0 || is_in_word && time.is_none() {
            break;
        }
        // Generators add a number to the date and time: 64 bits do not hold that. More than 38 digits are no version, but must
        // not stop anything.
        numbers.push(rest[..digits].parse().unwrap_or(u128::MAX));
        has_time |= time.is_some();
        match time.or_else(|| after.strip_prefix(['.', '-', '_'])) {
            Some(next) => rest = next,
            None => break,
        }
    }
    // 1.0 is 1.
    while numbers.len() > 1 && numbers.last() == Some(&0) {
        numbers.pop();
    }
    (!numbers.is_empty()).then_some((prefix, numbers))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The histories as names, with `/` between them where a new one begins.
    fn order(paths: &[&str]) -> String {
        let names = |steps: Vec<HistoryFile>| steps.iter().map(|step| paths[step.file]).collect::<Vec<_>>().join(" ");
        histories(paths).into_iter().map(names).collect::<Vec<_>>().join(" | ")
    }

    #[test]
    fn versions_are_numbers() {
        for (paths, expected) in [
            (
                &["V10__a.sql", "V9__b.sql", "R__v.sql", "V1.2__c.sql", "V1_10__d.sql"][..],
                "V1.2__c.sql V1_10__d.sql V9__b.sql V10__a.sql R__v.sql",
            ),
            (&["10_a.sql", "9_b.sql", "010_c.sql"], "9_b.sql 010_c.sql 10_a.sql"),
            (&["1_a.down.sql", "1_a.up.sql", "2_b.up.sql"], "1_a.up.sql 1_a.down.sql 2_b.up.sql"),
            (&["20240131120000_b.sql", "20231231235959_a.sql"], "20231231235959_a.sql 20240131120000_b.sql"),
            (
                &["20191100000008000010_b.sql", "20191100000008000009_a.sql"],
                "20191100000008000009_a.sql 20191100000008000010_b.sql",
            ),
            (&["2024-01-31_b.sql", "2024-01-04_a.sql"], "2024-01-04_a.sql 2024-01-31_b.sql"),
            (
                &["upgrade-1.9-1.10.sql", "upgrade-1.10-1.11.sql", "schema-1.11.sql"],
                "upgrade-1.9-1.10.sql upgrade-1.10-1.11.sql | schema-1.11.sql",
            ),
            (&["1.0-after.sql", "1.0.sql", "1.0-rc1.sql"], "1.0-rc1.sql 1.0.sql 1.0-after.sql"),
            (&["b.sql", "a.sql"], "b.sql | a.sql"),
            (&["new/up_3.sql", "old/up_1.sql", "old/up_2.sql"], "old/up_1.sql old/up_2.sql new/up_3.sql"),
            (&["new/up_4.sql", "old/up_1.sql", "old/up_2.sql"], "new/up_4.sql | old/up_1.sql old/up_2.sql"),
            (&["add_2fa.sql", "1_a.sql"], "add_2fa.sql | 1_a.sql"),
        ] {
            assert_eq!(order(paths), expected);
        }
    }

    #[test]
    fn folders_may_be_versions_or_modules() {
        for (paths, expected) in [
            (
                &["up/3.10.0/a.sql", "up/3.9.0/z.sql", "up/3.9.0/b.sql"][..],
                "up/3.9.0/b.sql up/3.9.0/z.sql up/3.10.0/a.sql",
            ),
            (
                &["m/2024-01-31-120000_b/up.sql", "m/2023-01-31-120000_a/up.sql", "m/2023-01-31-120000_a/down.sql"],
                "m/2023-01-31-120000_a/up.sql m/2023-01-31-120000_a/down.sql m/2024-01-31-120000_b/up.sql",
            ),
            (
                &["a/migrations/2_x.sql", "b/migrations/1_y.sql", "a/migrations/1_z.sql"],
                "a/migrations/1_z.sql a/migrations/2_x.sql | b/migrations/1_y.sql",
            ),
            // Flyway looks into folders, too, and each may count for itself.
            (
                &["db/migration/b/V1__x.sql", "db/migration/a/V2__y.sql"],
                "db/migration/b/V1__x.sql db/migration/a/V2__y.sql",
            ),
            (
                &["db/migration/b/V1__x.sql", "db/migration/a/V1__y.sql", "db/migration/b/V2__z.sql"],
                "db/migration/b/V1__x.sql db/migration/b/V2__z.sql | db/migration/a/V1__y.sql",
            ),
            (&["B2__all.sql", "V1__a.sql", "V3__b.sql"], "B2__all.sql | V1__a.sql V3__b.sql"),
            (&["B2__all.sql", "V3__b.sql"], "B2__all.sql V3__b.sql"),
        ] {
            assert_eq!(order(paths), expected);
        }
    }

    #[test]
    fn a_letter_may_stand_before_the_version() {
        assert!(
            is_versioned("sql/z2698_01_mangos_spells.sql") && is_versioned("V1__a.sql") && is_versioned("0012_x.sql")
        );
        assert!(!is_versioned("t1.sql") && !is_versioned("schema-1.11.sql"));
        assert!(names_its_version("V1__a.sql") && names_its_version("schema-1.11.sql"));
        assert!(!names_its_version("t1.sql") && !names_its_version("R__a.sql") && !names_its_version("schema.sql"));
    }

    #[test]
    fn the_newest_version_is_known() {
        let newest =
            |paths: &[&str]| -> Vec<bool> { histories(paths).into_iter().flatten().map(|step| step.newest).collect() };
        assert_eq!(newest(&["1_a.up.sql", "1_a.down.sql", "2_b.up.sql", "2_b.down.sql"]), [false, false, true, true]);
        assert_eq!(newest(&["V1__a.sql", "V2__b.sql", "R__c.sql"]), [false, true, true]);
        assert_eq!(newest(&["a.sql"]), [true]);
    }
}
