//! Which files of a folder are its migrations, and in which order they run.

use super::names::paths_it_would_undo;
use super::order::{Rank, depth, histories, in_folder, is_versioned, names_its_version};
use super::other_languages::program;

/// A folder of migrations. Files are given by their paths within it.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Folder<'a> {
    /// The up migrations, in order.
    pub(crate) files: Vec<&'a str>,
    /// SQL files that are no part of that order: dumps, seeds, callbacks.
    pub(crate) left_out: Vec<&'a str>,
}

impl<'a> Folder<'a> {
    /// Orders the files of a folder.
    ///
    /// # Errors
    /// Why they have no one order, with the files concerned.
    pub(crate) fn of(names: &[&'a str]) -> Result<Self, String> {
        let (sql, others): (Vec<&str>, Vec<&str>) = names.iter().partition(|name| is_sql(name));
        // Tools keep notes in JSON and YAML beside the migrations.
        let is_code = |name: &&&str| {
            program(name).is_some_and(|program| !matches!(program.language, "JSON" | "YAML"))
                && name.rsplit_once('.').is_some_and(|(stem, _)| is_versioned(&in_folder(stem)))
        };
        if let Some(name) = others.iter().find(is_code) {
            return Err(format!(
                "`{name}` is a migration that only its framework can run. Use `schema migrate -- COMMAND`."
            ));
        }
        let undoes = |name: &str| paths_it_would_undo(name).iter().any(|up| names.contains(&up.as_str()));
        let mut up: Vec<&str> =
            sql.into_iter().filter(|name| !Rank::of(unpacked(name)).is_down && !undoes(name)).collect();
        up.sort_unstable();
        let files = apply_flyway_rules(main_versioned_series(&up)?, &up);
        for pair in files.windows(2).filter(|pair| pair.iter().all(|name| !Rank::of(unpacked(name)).is_baseline)) {
            if Rank::of(unpacked(pair[0])).collides(&Rank::of(unpacked(pair[1]))) {
                return Err(format!("`{}` and `{}` have the same version. Rename the newer one.", pair[0], pair[1]));
            }
        }
        let ordered: std::collections::HashSet<&str> = files.iter().copied().collect();
        up.retain(|name| !ordered.contains(name));
        Ok(Self { files, left_out: up })
    }
}

/// Applies Flyway's own rules to a history of its files. `all` has the baselines, which the history may lack.
fn apply_flyway_rules<'a>(mut files: Vec<&'a str>, all: &[&'a str]) -> Vec<&'a str> {
    let own_name = |name: &'a str| unpacked(name).rsplit('/').next().unwrap_or(name);
    let is_well_named = |name: &'a str| own_name(name).starts_with(['V', 'B', 'R']) && own_name(name).contains("__");
    if !files.iter().any(|name| is_well_named(name)) {
        return files;
    }
    // `V3_x.sql` and `v3__x.sql` are no migrations. `V3.sql` is one.
    let has_only_version = |name: &'a str| {
        own_name(name)
            .strip_prefix('V')
            .is_some_and(|rest| !rest.trim_end_matches(".sql").contains(char::is_alphabetic))
    };
    files.retain(|name| is_well_named(name) || has_only_version(name) || !own_name(name).starts_with(['V', 'v']));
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
    found.retain(|files| is_versioned(paths[files[0]]) || names_its_version(paths[files[0]]));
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
        [] => Err(format!(
            "The names of its files, such as `{}`, give no order. Begin each with a number, or name the files one by one.",
            names[0]
        )),
        [files] => Ok(files.iter().map(|file| names[*file]).collect()),
        [one, other, ..] => Err(format!(
            "`{}` and `{}` count their versions separately. Name the folder of one of them.",
            names[one[0]], names[other[0]]
        )),
    }
}

fn is_sql(name: &str) -> bool {
    unpacked(name).rsplit_once('.').is_some_and(|(_, ending)| ending.eq_ignore_ascii_case("sql"))
}

fn unpacked(name: &str) -> &str {
    name.strip_suffix(".gz").unwrap_or(name)
}

/// What the journal calls a file. `is_in_folder`: `path` is its path within a folder of migrations. Of a file that is named by itself
/// the folder counts only where that holds the version: `20260101_orders/up.sql`.
pub(crate) fn journal_name(path: &str, is_in_folder: bool) -> &str {
    let path = unpacked(path);
    let last = |parts: usize| path.rmatch_indices('/').nth(parts - 1).map_or(path, |(at, _)| &path[at + 1..]);
    match is_in_folder {
        true => path,
        false if !is_versioned(last(1)) && is_versioned(last(2)) => last(2),
        false => last(1),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ordered(names: &str) -> Result<String, String> {
        let folder = Folder::of(&names.split_whitespace().collect::<Vec<_>>())?;
        Ok(format!("{} | {}", folder.files.join(" "), folder.left_out.join(" ")).trim().to_owned())
    }

    #[test]
    fn files_run_in_the_order_of_their_framework() {
        for (names, expected) in [
            ("V10__c.sql R__v.sql V2__b.SQL U2__b.sql README.md", "V2__b.SQL V10__c.sql R__v.sql |"),
            ("b/V1__a.sql a/V2__b.sql.gz afterMigrate.sql", "b/V1__a.sql a/V2__b.sql.gz | afterMigrate.sql"),
            ("B2__all.sql V1__a.sql V3__b.sql", "V1__a.sql B2__all.sql V3__b.sql |"),
            ("V1__a.sql V3_x.sql v4__y.sql V5.sql", "V1__a.sql V5.sql | V3_x.sql v4__y.sql"),
            (
                "V1__a.sql procs/R__20_report.sql views/R__10_base.sql",
                "V1__a.sql views/R__10_base.sql procs/R__20_report.sql |",
            ),
            ("2_b.up.sql 1_a.down.sql 1_a.up.sql schema-2.sql", "1_a.up.sql 2_b.up.sql | schema-2.sql"),
            ("20_b/up.sql 20_b/down.sql 3_a/up.sql", "3_a/up.sql 20_b/up.sql |"),
            ("1.1/b.sql 1.1/a.sql 1.0/z.sql", "1.0/z.sql 1.1/a.sql 1.1/b.sql |"),
            ("0007_a.sql old/0001_a.sql meta/0007_snapshot.json embed.go", "0007_a.sql | old/0001_a.sql"),
            ("1_a_up.sql 1_a_down.sql 2_thumbs_down.sql", "1_a_up.sql 2_thumbs_down.sql |"),
            ("1.1.sql 1.0.sql 1.0-rc2.sql 1.0-rc1.sql", "1.0-rc1.sql 1.0-rc2.sql 1.0.sql 1.1.sql |"),
            ("up-1.10.sql up-1.9.sql", "up-1.9.sql up-1.10.sql |"),
        ] {
            assert_eq!(ordered(names).as_deref(), Ok(expected));
        }
    }

    #[test]
    fn a_folder_without_one_order_is_refused() {
        for (names, expected) in [
            ("V1__a.sql V1.0__b.sql", "`V1.0__b.sql` and `V1__a.sql` have the same version"),
            ("01_a.sql 1_b.sql", "`01_a.sql` and `1_b.sql` have the same version"),
            ("mysql/1_a.sql sqlite/1_a.sql", "`mysql/1_a.sql` and `sqlite/1_a.sql` count"),
            ("1_a.sql 2_b.go", "`2_b.go` is a migration"),
            ("V1__a.sql V2__b.java", "`V2__b.java` is a migration"),
            ("tables.sql views.sql", "give no order"),
            ("notes.txt", "no SQL file"),
        ] {
            assert!(ordered(names).as_ref().is_err_and(|why| why.contains(expected)), "{names}: {:?}", ordered(names));
        }
    }

    #[test]
    fn a_named_file_has_the_name_that_it_has_in_its_folder() {
        for (path, name) in [
            ("/builds/17/V2__bonus.sql", "V2__bonus.sql"),
            ("db/20260101_orders/up.sql", "20260101_orders/up.sql"),
            ("db/fix.sql.gz", "fix.sql"),
        ] {
            assert_eq!(journal_name(path, false), name);
        }
    }
}
