//! Which files of a folder are its migrations, and in which order they run.

use std::collections::{BTreeMap, HashSet};

use globset::{Glob, GlobSet};

use super::names::{self, has_down_word, paths_it_would_undo};
use super::order::{Rank, depth, histories, in_folder, is_versioned, names_its_version, numbers_its_steps};
use super::other_languages::program;
use super::system::{mentions_other_system, other_system_in_path};

/// `[migrations] include` and `exclude`: patterns for the paths within a folder.
#[derive(Debug, Default)]
pub(crate) struct Selection {
    include: GlobSet,
    exclude: GlobSet,
}

impl Selection {
    pub(crate) fn new(include: &[String], exclude: &[String]) -> Result<Self, globset::Error> {
        let set =
            |patterns: &[String]| GlobSet::new(patterns.iter().map(|it| Glob::new(it)).collect::<Result<Vec<_>, _>>()?);
        Ok(Self { include: set(include)?, exclude: set(exclude)? })
    }

    pub(crate) fn excludes(&self, name: &str) -> bool {
        self.exclude.is_match(name) || self.exclude.is_match(unpacked(name))
    }
}

/// Why a file has no certain place in its folder. It runs only if the configuration includes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Doubt {
    /// What follows the file's name in a sentence.
    pub(crate) why: String,
    /// What the refusal proposes. It decides nothing.
    pub(crate) seems_to_belong: bool,
}

/// A folder of migrations. Files are given by their paths within it.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Folder<'a> {
    /// The files that may run, in order. Those without a version come last.
    pub(crate) files: Vec<&'a str>,
    pub(crate) doubts: BTreeMap<&'a str, Doubt>,
    /// The SQL files that never run, by the reason.
    pub(crate) left_out: [(&'static str, Vec<&'a str>); 3],
}

impl<'a> Folder<'a> {
    /// Whether Flyway would run this file of it, although its name alone does not show that: `V2.sql` beside `V1__x.sql`.
    pub(crate) fn is_among_flyways(files: &[&str], name: &str) -> bool {
        name.rsplit('/').next().is_some_and(|own| own.starts_with('V') && !names::read(name).is_flyway)
            && files.iter().any(|other| names::read(other).is_flyway)
    }
    /// Orders the files of a folder.
    ///
    /// # Errors
    /// Why they have no one order, with the files concerned.
    pub(crate) fn of(names: &[&'a str], selection: &Selection) -> Result<Self, String> {
        let (mut excluded, mut names): (Vec<&str>, Vec<&str>) = names.iter().partition(|name| selection.excludes(name));
        excluded.retain(|name| is_sql(name));
        excluded.sort_unstable();
        names.sort_unstable();
        let (sql, others): (Vec<&str>, Vec<&str>) = names.iter().partition(|name| is_sql(name));
        // Tools keep notes in JSON and YAML beside the migrations.
        let is_code = |name: &&&str| {
            let Some((stem, ending)) = name.rsplit_once('.') else { return false };
            program(name).is_some_and(|it| !matches!(it.language, "JSON" | "YAML")) && is_versioned(&in_folder(stem))
                || ["sh", "bash", "ps1", "cmd", "bat"].contains(&ending) && names::read(stem).is_flyway
        };
        if let Some(name) = others.iter().find(is_code) {
            return Err(format!(
                "`{name}` is a migration that only its framework can run. Use `schema migrate -- COMMAND`."
            ));
        }
        let has_flyways = sql.iter().any(|name| names::read(name).is_flyway);
        if let Some(name) = sql.iter().find(|name| has_flyways && is_callback(name)) {
            return Err(format!(
                "`{name}` is a callback, which only Flyway runs at its moment. Use `schema migrate -- flyway migrate`, or \
                 exclude it."
            ));
        }
        let undoes = |name: &str| paths_it_would_undo(name).iter().any(|up| sql.binary_search(&up.as_str()).is_ok());
        let (down, up): (Vec<&str>, Vec<&str>) =
            sql.iter().partition(|name| Rank::of(unpacked(name)).is_down || undoes(name));
        let mut files = apply_flyway_rules(main_versioned_series(&up)?, &up);
        let mut doubts = doubts_of_versioned(&files);
        let ordered: HashSet<&str> = files.iter().copied().collect();
        let has_framework = files.iter().any(|name| names::read(name).framework.is_some());
        let first_pattern = |name: &str| selection.include.matches(unpacked(name)).first().copied();
        let (ignored, mut rest): (Vec<&str>, Vec<&str>) = up
            .iter()
            .filter(|name| !ordered.contains(**name))
            .partition(|name| has_framework && first_pattern(name).is_none() && !may_framework_run(name));
        rest.sort_by_key(|name| first_pattern(name));
        for name in rest {
            let why = "has no place among the versions".to_owned();
            doubts.insert(name, Doubt { why, seems_to_belong: ordered.is_empty() });
            files.push(name);
        }
        doubts.retain(|name, _| first_pattern(name).is_none());
        let left_out = [
            ("as down migrations", down),
            ("because their framework does not run them", ignored),
            ("by `exclude`", excluded),
        ];
        Ok(Self { files, doubts, left_out })
    }
}

/// The files that share their version, and those whose names speak against them.
fn doubts_of_versioned<'a>(files: &[&'a str]) -> BTreeMap<&'a str, Doubt> {
    let mut doubts = BTreeMap::new();
    let mut doubt = |name: &'a str, why: String| {
        doubts.insert(name, Doubt { why, seems_to_belong: !mentions_other_system(name) && !has_down_word(name) });
    };
    let ranks = Vec::from_iter(files.iter().map(|name| (*name, Rank::of(unpacked(name)))));
    for pair in ranks.windows(2).filter(|pair| pair.iter().all(|(_, rank)| !rank.is_baseline)) {
        if pair[0].1.compare(&pair[1].1).is_some_and(std::cmp::Ordering::is_eq) {
            doubt(pair[0].0, format!("has the same version as `{}`", pair[1].0));
            doubt(pair[1].0, format!("has the same version as `{}`", pair[0].0));
        }
    }
    for (name, rank) in ranks.iter().filter(|(name, _)| names::read(name).framework.is_none()) {
        match other_system_in_path(name) {
            Some(system) => doubt(name, format!("may be for {system}")),
            None if !rank.has_own_version() && has_down_word(name) => doubt(name, "may be a down migration".to_owned()),
            None => {}
        }
    }
    doubts
}

/// Whether a file outside the main series is named as a migration.
fn may_framework_run(name: &str) -> bool {
    let own_name = name.rsplit('/').next().unwrap_or(name);
    names::read(name).framework.is_some() && !own_name.starts_with(['v', 'B']) || own_name.starts_with(char::is_numeric)
}

/// Whether a file is named as a callback that `flyway migrate` may run.
fn is_callback(name: &str) -> bool {
    const OF_OTHER_COMMANDS: [&str; 5] = ["Clean", "EachUndo", "Info", "Repair", "Undo"];
    let own_name = name.rsplit('/').next().unwrap_or(name);
    ["before", "after", "create"].into_iter().filter_map(|moment| own_name.strip_prefix(moment)).any(|event| {
        event.starts_with(char::is_uppercase) && !OF_OTHER_COMMANDS.iter().any(|other| event.starts_with(other))
    })
}

/// Applies Flyway's own rules to a history of its files. `all` has the baselines, which the history may lack.
fn apply_flyway_rules<'a>(mut files: Vec<&'a str>, all: &[&'a str]) -> Vec<&'a str> {
    let own_name = |name: &'a str| unpacked(name).rsplit('/').next().unwrap_or(name);
    let is_well_named = |name: &'a str| own_name(name).starts_with(['V', 'B', 'R']) && names::read(name).is_flyway;
    if !files.iter().any(|name| is_well_named(name)) {
        return files;
    }
    // `V3_x.sql` and `v3__x.sql` are no migrations. `V3.sql` is one.
    let has_only_version = |name: &'a str| {
        own_name(name)
            .strip_prefix('V')
            .is_some_and(|rest| !rest.trim_end_matches(".sql").contains(char::is_alphabetic))
    };
    files.retain(|name| is_well_named(name) || has_only_version(name));
    // Only a file's own version counts, and not its folder's. Where two share one, the folders are all that orders them.
    let by_own_version = |one: &&'a str, other: &&'a str| {
        let [one, other] = [one, other].map(|name| Rank::of(own_name(name)));
        (one.repeats, one.version(), one.is_baseline).cmp(&(other.repeats, other.version(), other.is_baseline))
    };
    let mut sorted = files.clone();
    sorted.sort_by(by_own_version);
    if sorted.windows(2).all(|pair| Rank::of(own_name(pair[1])).repeats || by_own_version(&pair[0], &pair[1]).is_lt()) {
        files = sorted;
    }
    let rank = |name: &str| Rank::of(unpacked(name));
    for baseline in Vec::from_iter(all.iter().copied().filter(|name| rank(name).is_baseline && !files.contains(name))) {
        let is_not_later = |name: &&str| rank(name).compare(&rank(baseline)).is_some_and(|order| order.is_le());
        if let Some(last) = files.iter().rposition(is_not_later) {
            files.insert(last + 1, baseline);
        }
    }
    // Repeatable files go by their description, in whichever folder they lie.
    let first = files.iter().position(|name| rank(name).repeats).unwrap_or(files.len());
    files[first..].sort_by_key(|name| own_name(name).trim_end_matches(".sql").replace('_', " "));
    files
}

/// The files that count versions. Of several such series the one counts whose names begin with the version, in the folder itself.
fn main_versioned_series<'a>(names: &[&'a str]) -> Result<Vec<&'a str>, String> {
    let paths: Vec<String> = names.iter().map(|name| in_folder(unpacked(name))).collect();
    let paths: Vec<&str> = paths.iter().map(String::as_str).collect();
    let mut found: Vec<Vec<usize>> =
        histories(&paths).into_iter().map(|steps| steps.iter().map(|step| step.file).collect()).collect();
    found.retain(|files| {
        let own = Vec::from_iter(files.iter().map(|file| paths[*file]));
        is_versioned(own[0]) || names_its_version(own[0]) || numbers_its_steps(&own)
    });
    let preferred: [&dyn Fn(usize) -> bool; 3] =
        [&|file| is_versioned(paths[file]), &|file| !Rank::of(unpacked(names[file])).is_baseline, &|file| {
            names[file].matches('/').count() == depth(paths[file])
        }];
    for is_preferred in preferred {
        if found.iter().any(|files| is_preferred(files[0])) {
            found.retain(|files| is_preferred(files[0]));
        }
    }
    match found.as_slice() {
        [] if names.is_empty() => Err("There is no SQL file in it.".to_owned()),
        [] => Ok(Vec::new()),
        [files] => Ok(files.iter().map(|file| names[*file]).collect()),
        [one, other, ..] => Err(format!(
            "`{}` and `{}` lie in separate folders with versions. Name the folder that is meant, or each one that belongs \
             to this history.",
            names[one[0]], names[other[0]]
        )),
    }
}

pub(crate) fn is_sql(name: &str) -> bool {
    unpacked(name).rsplit_once('.').is_some_and(|(_, ending)| ending.eq_ignore_ascii_case("sql"))
}

fn unpacked(name: &str) -> &str {
    name.strip_suffix(".gz").unwrap_or(name)
}

/// What a record calls a file: its path within its folder of migrations, or else from the working folder.
pub(crate) fn journal_name(path: &str) -> &str {
    unpacked(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The files in order, with `?` for a doubt, and those that their framework does not run.
    fn ordered(names: &str) -> Result<String, String> {
        let selection = Selection::new(&["seed/z.sql".into(), "seed/*".into()], &["*_h2.sql".into()]).unwrap();
        let folder = Folder::of(&names.split_whitespace().collect::<Vec<_>>(), &selection)?;
        let marked = |name: &&str| format!("{name}{}", if folder.doubts.contains_key(name) { "?" } else { "" });
        let files = Vec::from_iter(folder.files.iter().map(marked));
        Ok(format!("{} | {}", files.join(" "), folder.left_out[1].1.join(" ")).trim().to_owned())
    }

    #[test]
    fn files_run_in_the_order_of_their_framework() {
        for (names, expected) in [
            ("V10__c.sql R__v.sql V2__b.SQL U2__b.sql README.md", "V2__b.SQL V10__c.sql R__v.sql |"),
            ("b/V1__a.sql a/V2__b.sql.gz afterClean.sql", "b/V1__a.sql a/V2__b.sql.gz | afterClean.sql"),
            ("1.0/V2__a.sql 2.0/V1__b.sql 1.0/notes.sql", "2.0/V1__b.sql 1.0/V2__a.sql | 1.0/notes.sql"),
            ("V1__a.sql 2_seed.sql r__x.sql V2-1__b.sql", "V1__a.sql 2_seed.sql? r__x.sql? | V2-1__b.sql"),
            ("B2__all.sql V1__a.sql V3__b.sql", "V1__a.sql B2__all.sql V3__b.sql |"),
            ("V1__a.sql V3_x.sql v4__y.sql V5.sql", "V1__a.sql V5.sql | V3_x.sql v4__y.sql"),
            (
                "V1__a.sql procs/R__20_report.sql views/R__10_base.sql",
                "V1__a.sql views/R__10_base.sql procs/R__20_report.sql |",
            ),
            ("2_b.up.sql 1_a.down.sql 1_a.up.sql schema-2.sql", "1_a.up.sql 2_b.up.sql | schema-2.sql"),
            ("20_b/up.sql 20_b/down.sql 3_a/up.sql", "3_a/up.sql 20_b/up.sql |"),
            ("1.1/b.sql 1.1/a.sql 1.0/z.sql", "1.0/z.sql 1.1/a.sql? 1.1/b.sql? |"),
            ("1.1/2_b.sql 1.1/1_a.sql", "1.1/1_a.sql 1.1/2_b.sql |"),
            ("1/a.sql 1/a_h2.sql 2/rollback_a.sql 3/a_sqlite.sql", "1/a.sql 2/rollback_a.sql? 3/a_sqlite.sql? |"),
            ("1_a.sql seed/a.sql seed/z.sql all.sql", "1_a.sql all.sql? seed/z.sql seed/a.sql |"),
            ("V1__a.sql V1.0__b.sql", "V1.0__b.sql? V1__a.sql? |"),
            ("01_a.sql 1_b.sql", "01_a.sql? 1_b.sql? |"),
            ("tables.sql views.sql", "tables.sql? views.sql? |"),
            ("2026-03-02--16-40.sql 2026-03-02--9-15.sql", "2026-03-02--9-15.sql 2026-03-02--16-40.sql |"),
            ("2026-03-02T09-15_b.sql 2026-03-02T10-00_a.sql", "2026-03-02T09-15_b.sql 2026-03-02T10-00_a.sql |"),
            ("20260302T0915Z_b.sql 20260302T1000Z_a.sql", "20260302T0915Z_b.sql 20260302T1000Z_a.sql |"),
            ("0007_a.sql old/0001_a.sql meta/0007_snapshot.json embed.go", "0007_a.sql old/0001_a.sql? |"),
            ("1_a_up.sql 1_a_down.sql 2_thumbs_down.sql", "1_a_up.sql 2_thumbs_down.sql |"),
            ("1.1.sql 1.0.sql 1.0-rc2.sql 1.0-rc1.sql", "1.0-rc1.sql 1.0-rc2.sql 1.0.sql 1.1.sql |"),
            ("up-1.10.sql up-1.9.sql", "up-1.9.sql up-1.10.sql |"),
            ("Script0010_b.sql Script0002-a.sql", "Script0002-a.sql Script0010_b.sql |"),
            ("patch10.sql patch9.sql", "patch9.sql patch10.sql |"),
            ("mysql57.sql mysql80.sql", "mysql57.sql? mysql80.sql? |"),
        ] {
            assert_eq!(ordered(names).as_deref(), Ok(expected));
        }
    }

    #[test]
    fn a_folder_without_one_order_is_refused() {
        for (names, expected) in [
            ("mysql/1_a.sql sqlite/1_a.sql", "`mysql/1_a.sql` and `sqlite/1_a.sql` lie"),
            ("1_a.sql 2_b.go", "`2_b.go` is a migration"),
            ("V1__a.sql V2__b.java", "`V2__b.java` is a migration"),
            ("V1__a.sql V2__b.sh", "`V2__b.sh` is a migration"),
            ("V1__a.sql seed/beforeMigrate.sql", "`seed/beforeMigrate.sql` is a callback"),
            ("1.0/V1__a.sql 1.0/afterMigrateError.sql", "is a callback"),
            ("notes.txt", "no SQL file"),
        ] {
            assert!(ordered(names).as_ref().is_err_and(|why| why.contains(expected)), "{names}: {:?}", ordered(names));
        }
    }
}
