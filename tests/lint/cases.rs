//! Golden folders: to add a case, add a folder to `tests/lint/cases` with
//!
//! - one or more `*.sql` files, whose names say which framework they are for, and in which order they run;
//! - `schema.dump` and `stats.json`, where the case needs them, and `lint.toml` with what stands under `[lint]`;
//! - `expected.txt`: run `SCHEMA_GOLDEN=write cargo test --test tests lint::`, and read what it wrote.

use std::fs::{read_to_string, write};
use std::path::{Path, PathBuf};

use galera_schema::lint::{
    Context, History, LintConfig, LintedFile, Settings, drop_needless, fold_causes, fold_repeated, lint_in, name_others,
};
use galera_schema::migration::{MigrationFile, histories};
use galera_schema::report::lint::human;

use super::{project, sorted};

/// What a person without colours would read.
fn report(case: &Path) -> String {
    let file = |name: &str| read_to_string(case.join(name)).ok();
    let config: LintConfig = file("lint.toml").map(|text| toml::from_str(&text).unwrap()).unwrap_or_default();
    let mut context = Context::default();
    context.version = config.server_version.as_ref().map(|version| version.parse().unwrap());
    context.stats = file("stats.json").map(|text| serde_json::from_str(&text).unwrap());
    if let Some(dump) = file("schema.dump") {
        context.read_schema(&dump);
    }
    let settings = Settings::new(&config).unwrap();
    let is_sql = |path: &PathBuf| path.extension().is_some_and(|extension| extension == "sql");
    let paths: Vec<PathBuf> = sorted(case).into_iter().filter(is_sql).collect();
    context.among_others = paths.len() > 1;
    let names: Vec<String> =
        paths.iter().map(|path| path.strip_prefix(case).unwrap().to_str().unwrap().to_owned()).collect();
    let mut linted = Vec::new();
    for steps in histories(&names.iter().map(String::as_str).collect::<Vec<_>>()) {
        let mut history = History::new(&context);
        for step in steps {
            history.newest = step.newest;
            let (name, text) = (names[step.file].clone(), read_to_string(&paths[step.file]).unwrap());
            let findings =
                lint_in(MigrationFile::new(&name, &text), &context, &settings, &mut |follow| follow(&mut history));
            linted.push(LintedFile { findings, key: name.clone(), path: name, text });
        }
    }
    drop_needless(&mut linted);
    fold_repeated(&mut linted);
    fold_causes(&mut linted);
    name_others(&mut linted);
    assert!(!linted.is_empty(), "{}: no *.sql", case.display());
    let text = anstream::adapter::strip_str(&human(&linted, None)).to_string();
    text.lines().map(|line| format!("{}\n", line.trim_end())).collect()
}

#[test]
fn the_findings_are_those_that_are_expected() {
    let writing = std::env::var_os("SCHEMA_GOLDEN").is_some_and(|value| value == "write");
    let mut wrong = Vec::new();
    for case in sorted(&project("tests/lint/cases")) {
        let found = report(&case);
        let expected = case.join("expected.txt");
        if writing {
            write(&expected, found).unwrap();
        } else if read_to_string(&expected).unwrap_or_default() != found {
            wrong.push(format!("{}:\n{found}", case.display()));
        }
    }
    assert!(wrong.is_empty(), "{}\nSCHEMA_GOLDEN=write takes these for right.", wrong.join("\n"));
}
