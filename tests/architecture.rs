//! The arrows of the house: what the core may not use, which edges may not know each other, and that no arrows form a circle,
//! neither between rooms nor between files.
//!
//! This reads the sources. A line that breaks a rule for a good reason is listed in [`EXCEPTIONS`], with the reason.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};

/// Plain data and functions: no files, network, clock, environment or printing.
#[rustfmt::skip]
const CORE: &[&str] = &[
    "consent", "ddl", "dml", "event", "failure", "groups", "lint", "migration", "ordering", "plan", "quirk", "reason_code",
    "repetition", "report", "run", "server_error", "sql", "stored", "text", "upgrade", "usage", "verify", "wanted", "wsrep_status",
];

/// Each ignorant of the others. All of them may read `config`'s types, `ciphers`, `join`, `retry`, and speak through `wire`.
const EDGES: &[&str] =
    &["balancer", "ciphers", "cluster", "config", "endpoint", "host", "join", "retry", "sandbox", "wire"];

/// Rooms that bring edges together. Nothing else may use them.
const TOP: &[&str] = &["cli", "engine"];

/// The folders of `engine`, from the bottom up. Each may use those before it.
const LAYERS: &[&str] =
    &["runtime", "shadow_table", "scratch", "usage", "planner", "apply", "migrate", "upgrade", "commands"];

/// The same for the parts of `engine/apply`.
#[rustfmt::skip]
const LAYERS_OF_APPLY: &[&str] = &[
    "safeguard", "nodes", "context", "session", "sender", "trigger_cache", "step", "backfill", "replay", "watch",
    "shadow_table", "verify", "method", "earlier", "lifecycle", "resume",
];

/// What a core room may not name.
const OUTSIDE: &[&str] = &[
    "std::fs",
    "std::net",
    "std::env",
    "std::process::Command",
    "std::io",
    "std::thread",
    "std::time::SystemTime",
    "std::time::Instant",
    "SystemTime::now",
    "Instant::now",
    "tokio",
    "mysql_async",
    "nix",
    "ureq",
    "tempfile",
    "jiff::Timestamp::now",
    "Timestamp::now",
    "ZonedDateTime::now",
    "println!",
    "eprintln!",
    "print!",
    "eprint!",
    "dbg!",
    "anstream::print",
    "anstream::eprint",
    "anstream::stdout",
    "anstream::stderr",
];

/// (file, what it names, why it may)
const EXCEPTIONS: &[(&str, &str, &str)] =
    &[("src/ddl/validate/values.rs", "std::net", "an address is plain data, and its reader a function")];

fn sources(folder: &Path, found: &mut Vec<PathBuf>) {
    if folder.is_file() {
        found.push(folder.to_owned());
        return;
    }
    let Ok(entries) = fs::read_dir(folder) else { return };
    for entry in entries {
        let path = entry.expect("an entry of a folder").path();
        if path.is_dir() || path.extension().is_some_and(|extension| extension == "rs") {
            sources(&path, found);
        }
    }
}

/// A room's code without comments and without its tests, by file.
fn code(room: &str) -> Vec<(String, String)> {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut found = Vec::new();
    sources(&root.join("src").join(room), &mut found);
    sources(&root.join("src").join(format!("{room}.rs")), &mut found);
    found.retain(|path| path.exists() && !is_test(path));
    assert!(!found.is_empty(), "the room {room} has no source");
    found
        .into_iter()
        .map(|path| {
            let text = fs::read_to_string(&path).expect("a source");
            let name = path.strip_prefix(root).expect("a path below the root").display().to_string();
            (name, without_tests(&text))
        })
        .collect()
}

fn is_test(path: &Path) -> bool {
    path.components().any(|part| part.as_os_str() == "tests")
        || path.file_stem().is_some_and(|stem| stem == "tests" || stem == "simulation")
}

fn without_tests(text: &str) -> String {
    let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap_or_default();
    let lines = code.lines().map(|line| line.split("//").next().unwrap_or_default());
    lines.collect::<Vec<_>>().join("\n")
}

/// Whether `text` names `path`, and not something whose name only ends or begins with it.
fn names(text: &str, path: &str) -> bool {
    text.match_indices(path).any(|(at, _)| {
        let before = text[..at].chars().next_back();
        let after = text[at + path.len()..].chars().next();
        let part = |char: Option<char>| char.is_some_and(|char| char.is_alphanumeric() || char == '_');
        !part(before) && (path.ends_with('!') || !part(after))
    })
}

fn excepted(file: &str, what: &str) -> bool {
    EXCEPTIONS.iter().any(|(name, named, _)| *name == file && *named == what)
}

/// The paths that a tree of a `use` names: `a::{b, c::d}` are `a::b` and `a::c::d`.
fn written_out(tree: &str) -> Vec<String> {
    let Some((head, group)) = tree.split_once('{') else {
        return vec![tree.split(" as ").next().unwrap_or_default().trim().trim_end_matches("::self").to_owned()];
    };
    let mut depth = 0;
    let items = group[..group.rfind('}').unwrap_or(group.len())].split(|char| {
        depth += i32::from(char == '{') - i32::from(char == '}');
        char == ',' && depth == 0
    });
    let of = |item: &str| written_out(&format!("{}{}", head.trim(), item.trim()));
    items.filter(|item| !item.trim().is_empty()).flat_map(of).collect()
}

/// The paths that a source names: in its `use` lines, and elsewhere those from `crate` and `super`.
fn paths(code: &str) -> Vec<String> {
    let (mut found, mut rest) = (Vec::new(), String::new());
    for statement in code.split_inclusive(';') {
        match statement.rfind("use ").filter(|at| statement[..*at].ends_with(['\n', ' ']) || *at == 0) {
            Some(at) if statement.ends_with(';') => {
                found.extend(written_out(statement[at + 4..].trim_end_matches(';')))
            }
            _ => rest.push_str(statement),
        }
    }
    let part = |char: char| char.is_alphanumeric() || char == '_' || char == ':';
    let named =
        rest.split(|char| !part(char)).filter(|path| path.starts_with("crate::") || path.starts_with("super::"));
    found.extend(named.map(ToOwned::to_owned));
    found
}

/// The rooms of this crate that a source uses.
fn rooms(code: &str) -> Vec<&'static str> {
    let paths = paths(code);
    let names = |room: &str| paths.iter().any(|path| path.split("::").take(2).eq(["crate", room]));
    [CORE, EDGES, TOP].concat().into_iter().filter(|room| names(room)).collect()
}

#[test]
fn the_core_does_no_io() {
    let mut broken = Vec::new();
    for room in CORE {
        for (file, code) in code(room) {
            let found = OUTSIDE.iter().filter(|outside| names(&code, outside) && !excepted(&file, outside));
            broken.extend(found.map(|outside| format!("{file} names {outside}")));
        }
    }
    assert!(broken.is_empty(), "core rooms do no I/O and know no clock:\n{}", broken.join("\n"));
}

#[test]
fn arrows_point_one_way() {
    let mut broken = Vec::new();
    for (kind, list) in [("core", CORE), ("edge", EDGES)] {
        for room in list {
            for (file, code) in code(room) {
                for used in rooms(&code) {
                    let edge = EDGES.contains(&used)
                        && used != *room
                        && !(kind == "edge" && matches!(used, "ciphers" | "config" | "join" | "retry" | "wire"));
                    if (edge || TOP.contains(&used)) && !excepted(&file, used) {
                        broken.push(format!("{file} ({kind}) uses {used}"));
                    }
                }
            }
        }
    }
    assert!(broken.is_empty(), "wrong arrows:\n{}", broken.join("\n"));
}

/// Each room or file, with the others that it uses.
type Uses = BTreeMap<String, BTreeSet<String>>;

/// Those that use each other, directly or by way of others.
fn circles(mut uses: Uses) -> Uses {
    // One that uses no other, or that no other uses, is in no circle; nor is what is left of it.
    while let Some(name) = uses
        .iter()
        .find(|(name, used)| used.is_empty() || !uses.values().any(|used| used.contains(*name)))
        .map(|(name, _)| name.clone())
    {
        uses.remove(&name);
        for used in uses.values_mut() {
            used.remove(&name);
        }
    }
    uses
}

#[test]
fn no_room_uses_one_that_uses_it() {
    let all = [CORE, EDGES, TOP].concat();
    let used = |room: &str| -> BTreeSet<String> {
        let used = code(room).into_iter().flat_map(|(_, code)| rooms(&code)).filter(|used| *used != room);
        used.map(ToOwned::to_owned).collect()
    };
    let found = circles(all.into_iter().map(|room| (room.to_owned(), used(room))).collect());
    assert!(found.is_empty(), "these rooms use each other: {found:#?}");
}

/// The path of a file's module: `lint::rules` for `src/lint/rules/mod.rs`.
fn module(file: &str) -> String {
    let path = file.trim_start_matches("src/").trim_end_matches(".rs").trim_end_matches("/mod");
    path.replace('/', "::")
}

/// The module that has what a path names, also where another one passes it on by `use`.
fn home<'m>(modules: &'m BTreeMap<String, Vec<String>>, path: &str) -> Option<&'m str> {
    let (above, name) = path.rsplit_once("::")?;
    let passed_on = modules.get(above).into_iter().flatten().find(|used| {
        used.rsplit("::").next() == Some(name) && used.as_str() != path && used.starts_with(&format!("{above}::"))
    });
    match (passed_on, modules.get_key_value(path)) {
        (Some(used), _) => home(modules, used),
        (None, Some((module, _))) => Some(module),
        (None, None) => {
            modules.get_key_value(above).map(|(module, _)| module.as_str()).or_else(|| home(modules, above))
        }
    }
}

/// Each module, with the whole paths that it names.
fn modules() -> BTreeMap<String, Vec<String>> {
    let mut modules: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for (file, code) in [CORE, EDGES, TOP].concat().into_iter().flat_map(code) {
        let module = module(&file);
        let whole = |path: String| match path.split_once("::") {
            Some(("crate", rest)) => rest.to_owned(),
            _ => {
                let inner = path.trim_start_matches("super::");
                let levels = (path.len() - inner.len()) / "super::".len();
                let above = module.split("::").count().saturating_sub(levels);
                module.split("::").take(above).chain([inner]).collect::<Vec<_>>().join("::")
            }
        };
        modules.insert(module.clone(), paths(&code).into_iter().map(whole).collect());
    }
    modules
}

#[test]
fn no_file_uses_one_that_uses_it() {
    let modules = modules();
    // The files of a folder share what their mod.rs has.
    let is_within = |file: &str, folder: &str| file.strip_prefix(folder).is_some_and(|rest| rest.starts_with("::"));
    let used = |(file, paths): (&String, &Vec<String>)| {
        let homes = paths.iter().filter_map(|path| home(&modules, path));
        let others = homes.filter(|other| other != file && !is_within(file, other));
        (file.clone(), others.map(ToOwned::to_owned).collect())
    };
    let found = circles(modules.iter().map(used).collect());
    assert!(found.is_empty(), "these files use each other: {found:#?}");
}

#[test]
fn the_engine_has_layers() {
    let modules = modules();
    let mut broken = Vec::new();
    for (folder, layers) in [("engine", LAYERS), ("engine::apply", LAYERS_OF_APPLY)] {
        let layer = |module: &str| {
            let part = module.strip_prefix(folder)?.strip_prefix("::")?.split("::").next()?;
            Some(layers.iter().position(|layer| *layer == part).unwrap_or_else(|| panic!("{part} is no layer")))
        };
        for (module, paths) in modules.iter().filter(|(module, _)| layer(module).is_some()) {
            let used = paths.iter().filter_map(|path| home(&modules, path));
            broken.extend(used.filter(|used| layer(used) > layer(module)).map(|used| format!("{module} uses {used}")));
        }
    }
    assert!(broken.is_empty(), "these use a layer above them:\n{}", broken.join("\n"));
}

#[test]
fn the_engine_has_no_global_state() {
    let is_static =
        |line: &str| line.split_whitespace().take(2).any(|word| word == "static" || word == "thread_local!");
    let found: Vec<String> =
        code("engine").into_iter().filter(|(_, code)| code.lines().any(is_static)).map(|(file, _)| file).collect();
    assert!(found.is_empty(), "{found:?}");
}

/// A map that names a file which is not there leads a newcomer astray.
#[test]
fn the_map_names_what_is_there() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let rooms = [CORE, EDGES, TOP].concat();
    let pages = fs::read_dir(root.join("docs/dev")).unwrap().map(|entry| entry.unwrap().path());
    let mut missing = Vec::new();
    for page in pages {
        let text = fs::read_to_string(&page).unwrap();
        let paths = text.split('`').skip(1).step_by(2).map(|code| code.trim_start_matches("src/"));
        let paths = paths.filter(|path| path.split_once('/').is_some_and(|(room, _)| rooms.contains(&room)));
        let gone = paths.filter(|path| !root.join("src").join(path).exists());
        missing.extend(gone.map(|path| format!("{}: {path}", page.display())));
    }
    assert!(missing.is_empty(), "{}", missing.join("\n"));
}

/// A run's sessions refuse DDL, except through `execute_ddl`.
#[test]
fn ddl_passes_through_the_sender() {
    let senders = [
        // RSU pauses the node's appliers.
        "src/engine/apply/method/rsu.rs",
        "src/engine/apply/safeguard/barrier.rs",
        "src/engine/apply/safeguard/speller.rs",
        "src/engine/apply/sender/no_wait.rs",
    ];
    let files = TOP.iter().flat_map(|room| code(room));
    let found: BTreeSet<String> = files.filter(|(_, text)| names(text, "execute_ddl")).map(|(file, _)| file).collect();
    assert_eq!(Vec::from_iter(found), senders);
}

/// A handler in a trigger can lose a client's write, so all of them stand in one file, each with its reason.
#[test]
fn handlers_are_written_in_one_place() {
    let writers = [
        "src/ddl/handler.rs",
        // These read or write blocks that are sent by themselves, and no trigger.
        "src/engine/apply/safeguard/speller.rs",
        "src/engine/apply/sender/eviction.rs",
        "src/engine/scratch/expand_calls/frame.rs",
        "src/ordering/spelling/removal.rs",
        "src/report/by_hand.rs",
    ];
    let files = ["ddl", "engine", "ordering", "plan", "report"].into_iter().flat_map(code);
    let found: BTreeSet<String> =
        files.filter(|(_, text)| text.contains("HANDLER FOR")).map(|(file, _)| file).collect();
    assert_eq!(Vec::from_iter(found), writers);
}

/// A query for single Galera variables cannot tell that the server has garbled its answer.
#[test]
fn the_galera_status_has_one_query() {
    for (file, text) in TOP.iter().chain(EDGES).flat_map(|room| code(room)) {
        for literal in text.to_lowercase().split('"') {
            let reads_status = literal.contains("status like") || literal.contains("status where");
            assert!(!(reads_status && literal.contains("'wsrep")), "{file} should use wsrep_status::QUERY");
        }
    }
}

/// Advice that is worded in many places drifts, and one of them will offer a bare code.
#[test]
fn one_module_words_how_to_answer() {
    let knows_the_option = ["src/consent/advice.rs", "src/report/fold.rs"];
    for (file, text) in TOP.iter().chain(EDGES).chain(CORE).flat_map(|room| code(room)) {
        let is_advice = |line: &&str| line.contains("--accept") && !line.starts_with("  schema ");
        let advice = text.lines().find(is_advice).filter(|_| !knows_the_option.contains(&file.as_str()));
        assert_eq!(advice, None, "{file} should use consent::advice");
    }
}

/// `cargo install --git` looks through the whole repository, and asks which package is meant where it finds two.
#[test]
fn there_is_one_package() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let files =
        ["docs", "fixtures", "src", "tests"].into_iter().flat_map(|folder| ignore::Walk::new(root.join(folder)));
    let manifests: Vec<_> = files.flatten().filter(|file| file.file_name() == "Cargo.toml").collect();
    assert!(manifests.is_empty(), "{manifests:?}");
}

/// The project is built on these. Code of our own replaces none of them.
#[test]
fn the_seven_base_packages_are_in_use() {
    let manifest: toml::Table = include_str!("../Cargo.toml").parse().unwrap();
    let files = Vec::from_iter([CORE, EDGES, TOP].concat().into_iter().flat_map(code));
    for package in ["clap", "comfy-table", "mysql_async", "serde", "sqlparser", "tokio", "tracing"] {
        assert!(manifest["dependencies"].get(package).is_some(), "Cargo.toml lacks {package}");
        let path = format!("{}::", package.replace('-', "_"));
        assert!(files.iter().any(|(_, text)| text.contains(&path)), "nothing uses {package}");
    }
}

/// Whether a note only warns is decided by the table in `reason_code.rs`. The checks of an upgrade have their own rule.
#[test]
fn no_check_warns_past_the_table_of_notes() {
    let files = ["engine", "plan", "run"].into_iter().flat_map(code).filter(|(file, _)| !file.contains("upgrade"));
    let warning = files.filter(|(_, text)| text.replace("<= Verdict::Warned", "").contains("Verdict::Warned"));
    assert_eq!(Vec::from_iter(warning.map(|(file, _)| file)), ["src/plan/check/mod.rs"]);
}

#[test]
fn exceptions_are_in_use() {
    for (file, what, why) in EXCEPTIONS {
        let text = fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(file)).expect(file);
        assert!(text.contains(what) && !why.is_empty(), "{file} no longer needs its exception for {what}");
    }
}

#[test]
fn finds_what_it_looks_for() {
    assert!(names("use std::fs;", "std::fs") && names("std::fs::read(x)", "std::fs"));
    assert!(!names("use std::fst;", "std::fs") && !names("sprintln!()", "println!"));
    assert_eq!(rooms("use crate::{ddl::{self, plan}, cluster};"), ["ddl", "cluster"]);
    assert_eq!(rooms("let x = crate::engine::run();"), ["engine"]);
    let uses = [("cli", vec!["plan"]), ("plan", vec!["verify"]), ("verify", vec!["plan", "sql"]), ("sql", vec![])];
    let owned = |used: Vec<&str>| used.into_iter().map(ToOwned::to_owned).collect();
    let found = circles(uses.into_iter().map(|(room, used)| (room.to_owned(), owned(used))).collect());
    assert_eq!(found.into_keys().collect::<Vec<_>>(), ["plan", "verify"]);
    assert!(!without_tests("a // std::fs\n#[cfg(test)]\nmod tests {\n tokio").contains("tokio"));
}
