//! What several files say alike is reported in one of them, with the number of the others.

use std::collections::hash_map::Entry;
use std::ops::Range;

use foldhash::{HashMap, HashSet};

use super::finding::{Elsewhere, Finding, LintedFile, Severity};
use super::fingerprint::fingerprints;
use crate::lint::rule::Rule;
use crate::lint::rules::{CLUSTER_STALL, EXPLICIT_ALGORITHM, FOREIGN_KEY_PARENT, MIXED_DML_DDL, NOT_READ};
use crate::migration::{is_unordered, is_versioned, names_its_version, version_of};

/// Drops what other files make needless: the word of another database that a program replaces, and ways back that say what their ways up
/// do.
pub fn drop_needless(files: &mut [LintedFile]) {
    fold_repeated_foreign_words(files);
    fold_down_migrations(files);
}

/// Writes into each finding which other files have the same. Comes after [`fold_repeated`] and [`fold_causes`].
pub fn name_others(files: &mut [LintedFile]) {
    for file in files {
        // Those in the same folder are known by their names.
        let folder = file.path.rfind('/').map_or("", |end| &file.path[..=end]);
        for Finding { message, elsewhere, .. } in &mut file.findings {
            if elsewhere.is_empty() {
                continue;
            }
            let name = |Elsewhere { path, .. }: &Elsewhere| format!("`{}`", path.strip_prefix(folder).unwrap_or(path));
            let names: Vec<String> = elsewhere.iter().take(MAX_FILES_NAMED).map(name).collect();
            let more = match elsewhere.len() - names.len() {
                0 => String::new(),
                more => format!(", and {more} more"),
            };
            message.push_str(&format!(" Other files with the same: {}{more}.", names.join(", ")));
        }
    }
}

/// So many other files are named.
const MAX_FILES_NAMED: usize = 4;

/// Many migrations may change unknown columns. This is reported on the last, which can still be edited. For people only:
/// programs show each statement that may copy its table.
pub fn fold_causes(files: &mut [LintedFile]) {
    type Cause = (&'static str, Severity);
    let cause = |path: &str, finding: &Finding| -> Option<Cause> {
        (finding.depends && !finding.back && is_versioned(path)).then_some((finding.rule, finding.severity))
    };
    let mut others: HashMap<Cause, Vec<Elsewhere>> = HashMap::default();
    for file in files.iter_mut().rev() {
        let path = &file.path;
        file.findings.retain(|finding| {
            let Some(cause) = cause(path, finding) else { return true };
            match others.entry(cause) {
                Entry::Occupied(mut others) => {
                    others.get_mut().push(Elsewhere { path: path.clone(), fingerprint: String::new() });
                    false
                }
                Entry::Vacant(none) => {
                    none.insert(Vec::new());
                    true
                }
            }
        });
    }
    for file in files {
        for finding in &mut file.findings {
            let others = cause(&file.path, finding).and_then(|cause| others.remove(&cause));
            finding.elsewhere.extend(others.into_iter().flatten().rev());
        }
    }
}

/// A way back that does to a table what its way up does needs no finding of its own, unless that says what to ask or to write, or
/// that writes wait for longer, or for another reason.
fn fold_down_migrations(files: &mut [LintedFile]) {
    if !files.iter().flat_map(|file| &file.findings).any(|finding| finding.back) {
        return;
    }
    let version = |file: &LintedFile| version_of(&file.path).unwrap_or_else(|| file.path.clone());
    let mut reported: HashMap<(String, &'static str, String), (Severity, Option<u64>)> = HashMap::default();
    for file in &*files {
        let version = version(file);
        for finding in file.findings.iter().filter(|finding| !finding.back) {
            for table in finding.tables().flatten() {
                let worst = reported.entry((version.clone(), finding.rule, table.to_owned())).or_default();
                *worst = (finding.severity.max(worst.0), finding.waits.max(worst.1));
            }
        }
    }
    for file in files {
        let version = version(file);
        let is_reported = |finding: &Finding, table: Option<&str>| {
            let matter = table.map(|table| (version.clone(), finding.rule, table.to_owned()));
            let worst = matter.and_then(|matter| reported.get(&matter));
            worst.is_some_and(|(severity, waits)| *severity >= finding.severity && *waits >= finding.waits)
        };
        file.findings.retain(|finding| {
            let only_waits = finding.rule != CLUSTER_STALL.id || finding.waits.is_some();
            let plain = finding.back && finding.instead.is_none() && finding.asks.is_empty() && only_waits;
            !plain || !finding.tables().all(|table| is_reported(finding, table))
        });
    }
}

/// In so many files a word of another database is no typing error: something puts another one in its place.
const MANY_FILES: usize = 3;

/// A word of another database in file after file has run all the same: the program that sends the files changes it.
fn fold_repeated_foreign_words(files: &mut [LintedFile]) {
    let foreign = |finding: &Finding| finding.foreign.filter(|_| finding.severity != Severity::Warning);
    let mut seen: HashMap<&'static str, usize> = HashMap::default();
    for file in &*files {
        let words: HashSet<&str> = file.findings.iter().filter_map(foreign).collect();
        words.into_iter().for_each(|word| *seen.entry(word).or_default() += 1);
    }
    seen.retain(|_, files| *files >= MANY_FILES);
    if seen.is_empty() {
        return;
    }
    for file in files {
        file.findings.retain_mut(|finding| match foreign(finding).and_then(|word| seen.get_mut(word)) {
            // Already reported.
            Some(0) => false,
            Some(files) => {
                finding.message.push_str(&format!(
                    " {files} files say so, and others come after them: the program that runs them may write something else in its \
                     place."
                ));
                finding.severity = Severity::Info;
                *files = 0;
                true
            }
            None => true,
        });
    }
}

/// What is the same for every file: how a schema is written, and what is not known of it.
const RULES_REPORTED_ONCE: &[(&Rule, Severity)] = &[
    (&EXPLICIT_ALGORITHM, Severity::Info),
    (&FOREIGN_KEY_PARENT, Severity::Info),
    (&MIXED_DML_DDL, Severity::Info),
    (&NOT_READ, Severity::Warning),
];

/// Leaves one of the findings that say the same of the same statement in several migrations, in copies for several installations, or in a
/// dump of what the migrations have made. The newest migration has it, where something can still be done.
pub fn fold_repeated(files: &mut [LintedFile]) {
    let versioned: Vec<bool> = files.iter().map(|file| names_its_version(&file.path)).collect();
    let mut order: Vec<usize> = (0..files.len()).rev().collect();
    order.sort_by_key(|number| !versioned[*number]);
    // Where each matter is reported.
    let mut reported: HashMap<FindingKey, (usize, usize)> = HashMap::default();
    for number in order {
        let file = &files[number];
        // What is repeated after all versions runs again.
        let may_repeat = versioned[number] || is_unordered(&file.path);
        let is_reported =
            |matter: &FindingKey| reported.get(matter).copied().filter(|_| may_repeat || matter.3.is_empty());
        let matters: Vec<Vec<FindingKey>> = file.findings.iter().map(|finding| finding_keys(file, finding)).collect();
        // Looked up before its own are added: twice in one file are two.
        let homes = matters.iter().map(|all| all.iter().map(is_reported).collect::<Option<Vec<_>>>()?.first().copied());
        let homes: Vec<Option<(usize, usize)>> = homes.collect();
        let prints = if homes.iter().any(Option::is_some) { fingerprints(file) } else { Vec::new() };
        let path = file.path.clone();
        let mut kept = Vec::new();
        for (at, finding) in std::mem::take(&mut files[number].findings).into_iter().enumerate() {
            if let Some((home, place)) = homes[at] {
                let first = &mut files[home].findings[place];
                first.severity = first.severity.max(finding.severity);
                first.elsewhere.push(Elsewhere { path: path.clone(), fingerprint: prints[at].clone() });
                continue;
            }
            // Two files without versions may belong to two projects.
            for matter in matters[at].iter().filter(|matter| matter.3.is_empty() || versioned[number]) {
                reported.entry(matter.clone()).or_insert((number, kept.len()));
            }
            kept.push(finding);
        }
        files[number].findings = kept;
    }
    // The oldest first.
    files.iter_mut().flat_map(|file| &mut file.findings).for_each(|finding| finding.elsewhere.reverse());
}

/// What a finding says of one place: its rule, whether it is about a way back, the table, and the words that it is about; none where the same
/// is to be said of every file.
type FindingKey = (&'static str, bool, String, String);

/// Each place of a finding.
fn finding_keys(file: &LintedFile, finding: &Finding) -> Vec<FindingKey> {
    let once =
        RULES_REPORTED_ONCE.iter().any(|(rule, severity)| rule.id == finding.rule && *severity == finding.severity)
            || finding.depends && finding.severity == Severity::Info;
    if once {
        return vec![(finding.rule, false, String::new(), String::new())];
    }
    // What MariaDB lacks it lacks in all migrations.
    let own = finding.message.split(" The same ").next().unwrap_or_default();
    if own.starts_with("MariaDB has no ") && !finding.back {
        return vec![(finding.rule, false, String::new(), own.to_owned())];
    }
    let matter = |(span, table): (&Range<usize>, Option<&str>)| {
        let words: Vec<&str> = file.text.get(span.clone()).unwrap_or_default().split_whitespace().collect();
        // A finding that marks no words is about its own file.
        let subject = if words.is_empty() { file.path.clone() } else { words.join(" ") };
        (finding.rule, finding.back, table.unwrap_or_default().to_owned(), subject)
    };
    finding.subjects().zip(finding.tables()).map(matter).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::lint::{Context, Settings, lint};

    /// The files that have a finding of that rule, and what it says.
    fn reported(rule: &str, files: &[(&str, &str)]) -> Vec<(String, String)> {
        let mut linted: Vec<LintedFile> = files
            .iter()
            .map(|(path, text)| LintedFile {
                path: (*path).to_owned(),
                key: (*path).to_owned(),
                text: (*text).to_owned(),
                findings: lint(path, text, &Context::default(), &Settings::default()),
            })
            .collect();
        drop_needless(&mut linted);
        fold_repeated(&mut linted);
        fold_causes(&mut linted);
        name_others(&mut linted);
        let all =
            linted.into_iter().flat_map(|file| file.findings.into_iter().map(move |one| (file.path.clone(), one)));
        all.filter(|(_, finding)| finding.rule == rule).map(|(path, finding)| (path, finding.message)).collect()
    }

    #[test]
    fn a_way_back_does_not_repeat_its_way_up() {
        let count = |files: &[(&str, &str)]| reported("cluster-stall", files).len();
        let (up, same, other) = ("CREATE INDEX a ON t (a);", "CREATE INDEX b ON t (b);", "CREATE INDEX b ON u (b);");
        assert_eq!(count(&[("1_a.up.sql", up), ("1_a.down.sql", same)]), 1);
        assert_eq!(count(&[("1_a.up.sql", up), ("1_a.down.sql", other)]), 2);
        // A copy takes longer than an index.
        assert_eq!(count(&[("1_a.up.sql", up), ("1_a.down.sql", "ALTER TABLE t ADD CHECK (a > 0);")]), 2);
        assert_eq!(count(&[("1_a.up.sql", up), ("2_a.down.sql", same)]), 2);
        assert_eq!(count(&[("1_a.sql", &format!("-- +goose Up\n{up}\n-- +goose Down\n{same}"))]), 1);
    }

    #[test]
    fn one_cause_is_said_in_the_last_migration() {
        let virtual_column = "ALTER TABLE t ADD COLUMN a INT AS (b ->> '$.a')";
        let files = [("V1__a.sql", virtual_column), ("V2__b.sql", "DO 0"), ("V3__c.sql", virtual_column)];
        let found = reported("version-gated-feature", &files);
        assert_eq!(found.len(), 1, "{found:?}");
        assert!(
            found[0].0 == "V3__c.sql" && found[0].1.ends_with("Other files with the same: `V1__a.sql`."),
            "{found:?}"
        );
        let alone = [("a.sql", virtual_column), ("b.sql", virtual_column)];
        assert_eq!(reported("version-gated-feature", &alone).len(), 2);
        let unknown =
            [("V1__a.sql", "ALTER TABLE t MODIFY a VARCHAR(60)"), ("V2__b.sql", "ALTER TABLE u MODIFY a VARCHAR(60)")];
        assert_eq!(reported("cluster-stall", &unknown).len(), 1);
    }

    #[test]
    fn a_migration_that_is_repeated_is_reported_in_the_newest() {
        let (a, both) = ("CREATE INDEX a ON t (a);", "CREATE INDEX a ON t (a); CREATE INDEX b ON u (b);");
        let found = reported("cluster-stall", &[("up-1.1.sql", a), ("up-1.2.sql", both)]);
        assert_eq!(found.len(), 1);
        assert!(found[0].0 == "up-1.2.sql" && found[0].1.ends_with("the same: `up-1.1.sql`."), "{found:?}");
        // The older one has more to say.
        assert_eq!(reported("cluster-stall", &[("up-1.1.sql", both), ("up-1.2.sql", a)]).len(), 2);
    }

    #[test]
    fn a_dump_does_not_repeat_the_migrations() {
        let (a, b) = ("CREATE TABLE a (v INT);", "CREATE TABLE b (v INT);");
        let found = reported("missing-primary-key", &[("schema.sql", a), ("versioned/1_a.sql", a)]);
        assert_eq!(found.len(), 1);
        assert!(
            found[0].0 == "versioned/1_a.sql" && found[0].1.ends_with("Other files with the same: `schema.sql`."),
            "{found:?}"
        );
        assert_eq!(
            reported("missing-primary-key", &[("schema.sql", &format!("{a}{b}")), ("versioned/1_a.sql", a)]).len(),
            2
        );
        assert_eq!(reported("missing-primary-key", &[("schema.sql", a), ("t1.sql", a)]).len(), 2);
        assert_eq!(reported("missing-primary-key", &[("R__a.sql", a), ("V1__a.sql", a)]).len(), 2);
        assert_eq!(reported("missing-primary-key", &[("R__a.sql", a), ("schema.sql", a)]).len(), 2);
    }

    #[test]
    fn statements_that_only_begin_alike_are_not_the_same() {
        let count =
            |second| reported("unbatched-dml", &[("V1__a.sql", "UPDATE t SET a = b"), ("V2__b.sql", second)]).len();
        assert_eq!((count("UPDATE t SET a = b"), count("UPDATE t SET c = d")), (1, 2));
    }

    #[test]
    fn a_way_up_names_its_other_tables_and_no_line_of_the_way_back() {
        let found = reported("unbatched-dml", &[("V1__a.sql", "UPDATE t SET a = b;\nUPDATE u SET a = b;")]);
        assert!(found[0].1.ends_with("The same goes for `u` (line 2)."), "{found:?}");
        let ways = "-- +goose Up\nCREATE INDEX a ON t (a);\n-- +goose Down\nCREATE INDEX b ON t (b);";
        let found = reported("cluster-stall", &[("1_a.sql", ways)]);
        assert!(found.len() == 1 && !found[0].1.contains("line 4"), "{found:?}");
    }
}
