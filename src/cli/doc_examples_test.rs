//! The documents agree with the program: their command lines parse, their tables are complete, their links lead somewhere.

use std::fs;
use std::path::{Path, PathBuf};

use clap::error::ErrorKind;

use super::help;
use crate::consent::{Risk, Scope};
use crate::failure::ExitCode;

const FALLBACKS: &str = "docs/concepts/fallbacks.md";
const CODES_PAGE: &str = "docs/reference/codes.md";

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn files_below(folder: &Path, extension: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(files_below(&path, extension));
        } else if path.extension().is_some_and(|ending| ending == extension) {
            found.push(path);
        }
    }
    found
}

fn pages() -> Vec<PathBuf> {
    let mut pages = files_below(&root().join("docs"), "md");
    pages.push(root().join("README.md"));
    pages
}

/// The command lines of a page: the lines of its blocks that begin with `schema` or with `$ schema`, what stands in backquotes in
/// its text, and whether each is whole. In the text, `schema apply` may stand for the command itself.
fn commands(page: &str) -> Vec<String> {
    let mut found = Vec::new();
    let mut in_block = false;
    for line in page.lines() {
        if line.trim_start().starts_with("```") {
            in_block = !in_block;
            continue;
        }
        let bare = line.trim_start().trim_start_matches("- run: ").trim_start_matches("$ ");
        if in_block || line.starts_with("    ") {
            // An explanation may stand beside it.
            let bare = bare.split("   ").next().unwrap_or_default();
            found.extend(bare.strip_prefix("schema ").map(ToOwned::to_owned));
        } else {
            let quoted = line.split('`').skip(1).step_by(2);
            found.extend(quoted.filter_map(|code| code.strip_prefix("schema ")).map(ToOwned::to_owned));
        }
    }
    found
}

/// The words of a command line up to the end of its first command.
fn words(line: &str) -> Vec<String> {
    let (mut words, mut word, mut quote, mut begun) = (Vec::new(), String::new(), None, false);
    for char in line.chars() {
        match (quote, char) {
            (Some(open), char) if char == open => quote = None,
            (Some(_), char) => word.push(char),
            (None, '\'' | '"') => (quote, begun) = (Some(char), true),
            (None, '#' | '|' | '&' | ';' | '>') if word.is_empty() && !begun => break,
            (None, char) if char.is_whitespace() => {
                if begun || !word.is_empty() {
                    words.push(std::mem::take(&mut word));
                }
                begun = false;
            }
            (None, char) => word.push(char),
        }
    }
    if begun || !word.is_empty() {
        words.push(word);
    }
    words
}

#[test]
fn the_documents_name_commands_that_exist() {
    let (mut wrong, mut seen) = (Vec::new(), 0);
    for file in pages().iter().filter(|file| !file.ends_with("changelog.md")) {
        for line in commands(&fs::read_to_string(file).unwrap()) {
            // A table of commands has its alternatives in one line, and an example may leave something out.
            if ["...", "…", "[", "{{", "COMMAND", "\\|"].iter().any(|sign| line.contains(sign)) {
                continue;
            }
            seen += 1;
            let arguments = ["schema".to_owned()].into_iter().chain(words(&line));
            let Err(error) = help::command().try_get_matches_from(arguments) else { continue };
            let typed = matches!(
                error.kind(),
                ErrorKind::UnknownArgument | ErrorKind::InvalidSubcommand | ErrorKind::ArgumentConflict
            );
            if typed {
                let first = error.to_string().lines().next().unwrap_or_default().to_owned();
                wrong.push(format!("{}: schema {line}\n    {first}", file.strip_prefix(root()).unwrap().display()));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(seen > 50, "only {seen} command lines were found");
}

#[test]
fn a_wrong_command_is_found() {
    assert_eq!(commands("x `schema plan --nope` y\n\n    schema lint a.sql # b\n"), ["plan --nope", "lint a.sql # b"]);
    assert_eq!(words("plan -e 'A B' --x=\"c d\" && schema y"), ["plan", "-e", "A B", "--x=c d"]);
}

/// The anchor that GitHub gives a heading.
fn anchor(heading: &str) -> String {
    let kept = heading.trim().chars().filter(|char| char.is_alphanumeric() || " -_".contains(*char));
    kept.collect::<String>().to_lowercase().replace(' ', "-")
}

#[test]
fn links_lead_to_files_and_headings() {
    let (mut broken, mut seen) = (Vec::new(), 0);
    for page in pages() {
        let text = fs::read_to_string(&page).unwrap();
        let links = text.split("](").skip(1).filter_map(|rest| rest.split(')').next());
        for link in links.filter(|link| !link.starts_with("http")) {
            seen += 1;
            let (path, heading) = link.split_once('#').unwrap_or((link, ""));
            let target = if path.is_empty() { page.clone() } else { page.parent().unwrap().join(path) };
            let has_heading = |text: String| {
                text.lines().any(|line| line.starts_with('#') && anchor(line.trim_start_matches('#')) == heading)
            };
            if !target.exists() || !(heading.is_empty() || fs::read_to_string(&target).is_ok_and(has_heading)) {
                broken.push(format!("{}: {link}", page.display()));
            }
        }
    }
    assert!(broken.is_empty(), "{}", broken.join("\n"));
    assert!(seen > 100, "only {seen} links were found");
}

/// The string literals that follow `marker` in the source files of a folder.
fn literals_after(marker: &str, folder: &str) -> Vec<String> {
    let mut found = Vec::new();
    for file in files_below(&root().join(folder), "rs") {
        for rest in fs::read_to_string(file).unwrap().split(marker).skip(1) {
            let literal = rest.trim_start().strip_prefix('"').and_then(|rest| rest.split('"').next());
            found.extend(literal.map(ToOwned::to_owned));
        }
    }
    assert!(!found.is_empty(), "`{marker}` is nowhere in {folder}");
    found
}

#[test]
fn every_condition_and_check_is_listed() {
    let conditions = Risk::ALL.iter().filter(|risk| risk.scope() == Scope::Roll).map(ToString::to_string).collect();
    for (page, heading, codes) in [
        (FALLBACKS, "Conditions of a roll", conditions),
        (CODES_PAGE, "Preflight checks", literals_after(" name:", "src/plan/check")),
    ] {
        let text = section(page, heading);
        for code in codes {
            assert!(text.contains(&format!("`{code}`")), "{page} lacks `{code}`");
        }
    }
}

fn read(path: &str) -> String {
    fs::read_to_string(root().join(path)).unwrap()
}

/// The text from a heading of the second level to the next one.
fn section(page: &str, heading: &str) -> String {
    let text = read(page);
    let (_, rest) = text.split_once(&format!("\n## {heading}\n")).expect(heading);
    rest.split("\n## ").next().unwrap().to_owned()
}

#[test]
fn every_exit_code_is_listed() {
    let page = section(CODES_PAGE, "Exit codes");
    let listed: Vec<u8> = page.lines().filter_map(|row| row.split('|').nth(1)?.trim().parse().ok()).collect();
    assert_eq!(listed, Vec::from_iter(ExitCode::Done.number()..=ExitCode::Unknown.number()));
}

#[test]
fn every_event_and_metric_is_listed() {
    let page = read("docs/guides/monitoring.md") + &read("docs/guides/verify.md");
    let kinds = page.replace('_', "");
    for (file, head) in [("src/event/mod.rs", "pub enum Event {"), ("src/event/upgrade.rs", "pub enum UpgradeEvent {")]
    {
        let source = read(file);
        let variants = source.split_once(head).unwrap().1.lines().take_while(|line| *line != "}");
        let names = variants.filter_map(|line| line.strip_prefix("    ")?.split([' ', ',', '(']).next());
        // `Upgrade` only wraps the second list.
        for name in names.filter(|name| name.starts_with(char::is_uppercase) && *name != "Upgrade") {
            assert!(
                kinds.contains(&format!("`{}`", name.to_lowercase())),
                "docs/guides/monitoring.md lacks the event {name}"
            );
        }
    }
    for metric in ["page.gauge(", "page.family("].into_iter().flat_map(|marker| literals_after(marker, "src/report")) {
        assert!(
            page.contains(&format!("galera_schema_{metric}")),
            "docs/guides/monitoring.md lacks galera_schema_{metric}"
        );
    }
}

/// Messages and comments name the page itself, and not a pointer at its former address.
#[test]
fn the_code_names_pages_that_exist() {
    let address = regex::Regex::new(r"docs/[a-z/-]+\.md").unwrap();
    let is_page = |path: &str| fs::read_to_string(root().join(path)).is_ok_and(|text| text.starts_with("# "));
    let mut wrong = Vec::new();
    for file in files_below(&root().join("src"), "rs") {
        let text = fs::read_to_string(&file).unwrap();
        let gone = address.find_iter(&text).filter(|it| !is_page(it.as_str()));
        wrong.extend(gone.map(|it| format!("{}: {}", file.display(), it.as_str())));
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

#[test]
fn pages_for_users_name_no_source_file() {
    for page in pages().iter().filter(|page| !page.starts_with(root().join("docs/dev"))) {
        let text = fs::read_to_string(page).unwrap();
        assert!(!text.contains(".rs`") && !text.contains(".rs)"), "{}", page.display());
    }
}
