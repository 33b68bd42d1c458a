//! `schema lint`.

mod baseline;
mod context;
mod files;
mod git;
mod play;
mod since;

use std::io::Write;
use std::path::{Path, PathBuf};

use clap::ValueEnum;

use crate::cli::Global;
use crate::cli::terminal::{output, screen};
use crate::config::Offline;
use crate::failure::{ExitCode, Failure};
use crate::lint::{LintConfig, LintedFile, Settings, Severity, drop_needless, fold_causes, fold_repeated, name_others};
use crate::migration::{self, Framework};
use crate::report::lint as report;
use files::Input;
use play::{LEFT_OUT_FOR_TESTS, LintOptions, LintRun, lint_in_history_order};

/// Pre-flight lint of migration files and folders, for code review.
///
/// Folders are searched for *.sql files, except what .gitignore names. Each file is judged on the tables that those leave which
/// run before it, ordered by the versions in their names. Ends with 1 when there are findings at or above --fail-on. `schema rules`
/// lists the rules.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  schema lint db/migrations
  schema lint --format github --since origin/main db/migrations
  schema lint --server-version 10.11 --schema dump.sql --fix migration.sql")]
pub(crate) struct Args {
    /// Files and folders; `-` is standard input. [default: .]
    #[arg(value_name = "PATH")]
    paths: Vec<PathBuf>,
    /// How findings are printed.
    #[arg(long, value_enum, default_value_t = Format::Human)]
    format: Format,
    /// The mildest severity that makes the command end with 1: info, warning, error, or never. [default: error]
    #[arg(long, value_name = "SEVERITY", value_parser = ["info", "warning", "error", "never"])]
    fail_on: Option<String>,
    /// Tables that the files do not make: a dump, as `mariadb-dump --no-data` makes it.
    #[arg(long, value_name = "DUMP")]
    schema: Option<PathBuf>,
    /// The sizes of the tables, from `schema status --export-stats FILE`.
    #[arg(long, value_name = "FILE")]
    stats: Option<PathBuf>,
    /// Queries that were seen: what uses a thing that a file takes away is named. A slow log, a general log, a report of
    /// pt-query-digest or plain SQL; may be repeated.
    #[arg(long, value_name = "FILE")]
    queries: Vec<PathBuf>,
    /// The version of the servers: 11.8, 10.11.19, or what SELECT VERSION() prints.
    #[arg(long, value_name = "VERSION")]
    server_version: Option<String>,
    /// Whose migrations these are, such as flyway, liquibase, dbmate, goose or plain. [default: what each file shows]
    #[arg(long, value_name = "NAME")]
    framework: Option<Framework>,
    /// Report only on files that git says were added or changed since REV, and on those that it does not know yet.
    #[arg(long, value_name = "REV")]
    since: Option<String>,
    /// Findings in FILE, the output of an earlier `--format json`, are not reported again. Written when there is none.
    #[arg(long, value_name = "FILE")]
    baseline: Option<PathBuf>,
    /// Apply the rewrites that are certain, and report what is left.
    #[arg(long)]
    fix: bool,
    /// The name under which standard input is reported and its framework recognised.
    #[arg(long, value_name = "NAME")]
    stdin_filename: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Format {
    Human,
    Json,
    Sarif,
    Github,
    Gitlab,
    Junit,
    /// A comment for a pull request.
    Markdown,
}

pub(crate) fn run(args: Args, global: &Global) -> Result<ExitCode, Failure> {
    let Offline { lint: config, framework: framework_of_files, policy, .. } = Offline::load(global.config.as_deref())?;
    let settings = Settings::new(&config).map_err(|why| Failure::usage(format!("{why}.")))?;
    let fail_on = fail_on(args.fail_on.as_deref(), &config);
    let mut context = context::read_context(&args, &config, policy)?;
    let base = global.config.as_deref().and_then(Path::parent).unwrap_or(Path::new(""));
    let mut inputs = files::inputs(&args, base)?;
    if args.fix && args.since.is_none() {
        let committed = git::unmodified_files();
        for input in inputs.iter_mut().filter(|input| migration::is_versioned(&input.key) && !input.named) {
            input.may_have_run = input.real_path().is_some_and(|path| committed.contains(&path));
        }
    }
    let mut of_history = Vec::new();
    if let Some(rev) = &args.since {
        let changed = git::changed_since(rev)?;
        let given = inputs.iter().filter(|input| input.checked).count();
        for input in &mut inputs {
            input.checked &= input.path.is_none() || input.real_path().is_some_and(|path| changed.contains(&path));
        }
        of_history = since::lint_history_changes(rev, &inputs, &args.paths, base, &settings)?;
        if given > 0 && !inputs.iter().any(|input| input.checked) {
            output::note(&format!("Files given: {given}; added or changed since {rev}: none."));
        }
    }
    let is_sql = |input: &&Input| migration::program(&input.key).is_none();
    context.among_others = inputs.iter().filter(is_sql).count() > 1;
    context.beside_sql = inputs.iter().filter(is_sql).any(|input| input.checked);
    let options = LintOptions {
        context: &context,
        settings: &settings,
        fixing: args.fix,
        changed: args.since.is_some(),
        framework: args.framework,
        framework_of_files,
    };
    let LintRun { mut linted, left_out, fixed, kept } = lint_in_history_order(inputs, options)?;
    if linted.is_empty() && left_out.is_empty() && args.since.is_none() {
        let places: Vec<String> = args.paths.iter().map(|path| path.display().to_string()).collect();
        let places = if places.is_empty() { "this folder".to_owned() } else { places.join(", ") };
        return Err(Failure::usage(format!("There is no SQL file in {places}, so nothing was checked."))
            .hint("`include` and `exclude` below [lint] in schema.toml decide which files count.")
            .next("schema lint --help"));
    }
    if !fixed.is_empty() {
        output::note(&format!("Rewritten: {}.", fixed.join(", ")));
    }
    if kept > 0 {
        output::note(&format!(
            "Not rewritten, because git has them and they may have run: {kept} files. Name a file, or add --since REV."
        ));
    }
    drop_needless(&mut linted);
    since::merge(of_history, &mut linted);
    // A statement that an older file has as well is new in a new one.
    let mut new_baseline = None;
    if let Some(path) = &args.baseline
        && !baseline::apply(path, &mut linted)?
    {
        new_baseline = Some(path);
    }
    fold_repeated(&mut linted);
    if let Some(path) = new_baseline {
        baseline::write(path, &linted)?;
    }
    // Programs show a finding at its own file, and a baseline has to know each.
    if matches!(args.format, Format::Human | Format::Markdown) {
        fold_causes(&mut linted);
    }
    name_others(&mut linted);
    if matches!(args.format, Format::Github | Format::Gitlab | Format::Sarif)
        || args.format == Format::Markdown && links().files.is_some()
    {
        files::name_from_repository(&mut linted);
    }
    print(args.format, fail_on, &linted, global.verbose > 0)?;
    if !left_out.is_empty() {
        let files: Vec<String> = left_out.iter().map(|(system, files)| format!("{files} for {system}")).collect();
        let tests = if left_out.contains_key(LEFT_OUT_FOR_TESTS) {
            " A folder for tests is read where it is named."
        } else {
            ""
        };
        let said = format!(
            "Left out: {}. Files that `include` names below [lint] in schema.toml are read all the same.{tests}",
            files.join(", ")
        );
        if args.format == Format::Human { output::print_folded(&said)? } else { output::note(&said) }
    }
    let bad =
        |file: &LintedFile| file.findings.iter().any(|finding| fail_on.is_some_and(|least| finding.severity >= least));
    Ok(if linted.iter().any(bad) { ExitCode::No } else { ExitCode::Done })
}

/// The severity from which on the answer is no; `None` for never.
fn fail_on(typed: Option<&str>, config: &LintConfig) -> Option<Severity> {
    match typed {
        Some("never") => None,
        // Clap lets only severities pass.
        Some(word) => Some(word.parse().unwrap_or(Severity::Error)),
        None => Some(config.fail_on.unwrap_or(Severity::Error)),
    }
}

/// The addresses that the variables of a pipeline give. One with a login is left out.
fn links() -> report::Links {
    let var = |name: &str| std::env::var(name).ok().filter(|value| !value.is_empty() && !value.contains('@'));
    let github =
        || Some(format!("{}/{}/blob/{}", var("GITHUB_SERVER_URL")?, var("GITHUB_REPOSITORY")?, var("GITHUB_SHA")?));
    let gitlab = || Some(format!("{}/-/blob/{}", var("CI_PROJECT_URL")?, var("CI_COMMIT_SHA")?));
    let rules = var("SCHEMA_REPOSITORY").map(|url| format!("{}/blob/HEAD/docs/rules", url.trim_end_matches(".git")));
    report::Links { files: github().or_else(gitlab), rules }
}

fn print(format: Format, fail_on: Option<Severity>, linted: &[LintedFile], is_verbose: bool) -> Result<(), Failure> {
    let text = match format {
        Format::Human if is_verbose => report::human(linted, screen::width(&std::io::stdout())),
        Format::Human => report::brief(linted),
        Format::Json => report::json(linted),
        Format::Sarif => report::sarif(linted),
        Format::Github => report::github(linted),
        Format::Gitlab => report::gitlab(linted),
        Format::Junit => report::junit(linted, fail_on),
        Format::Markdown => report::markdown(linted, &links()),
    };
    match format {
        Format::Human => output::print_folded(&text)?,
        Format::Github | Format::Junit | Format::Markdown => output::print_exactly(&text)?,
        Format::Json | Format::Sarif | Format::Gitlab => output::print_exactly(&crate::report::json(&text))?,
    }
    if format == Format::Github
        && let Some(path) = std::env::var_os("GITHUB_STEP_SUMMARY").filter(|path| !path.is_empty())
    {
        let summary = report::github_summary(linted);
        std::fs::OpenOptions::new()
            .create(true)
            .append(true)
            .open(&path)
            .and_then(|mut file| file.write_all(summary.as_bytes()))
            .map_err(|error| {
                let path = PathBuf::from(&path);
                Failure::usage(format!("The job summary {} cannot be written: {error}.", path.display()))
            })?;
    }
    Ok(())
}
