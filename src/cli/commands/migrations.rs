//! `schema migrations`.

use std::path::PathBuf;

use serde_json::json;

use crate::cli::databases::DatabaseArgs;
use crate::cli::planning::{apply_framework, parse_name_value};
use crate::cli::terminal::output;
use crate::cli::{Global, folder};
use crate::config::{ConnectionArgs, Offline};
use crate::engine::migrate::choose_node;
use crate::engine::planner::{Listed, listing};
use crate::failure::{ExitCode, Failure};
use crate::migration::{Framework, Text};
use crate::report::printable;

/// Lists the files of a folder for each database: applied, pending, edited or missing.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  schema migrations --database shop db/migrations
  schema migrations --databases 'shop_*' --format json db/migrations")]
pub(crate) struct Args {
    /// The folder, or several that are one history.
    #[arg(required = true)]
    folder: Vec<PathBuf>,
    #[command(flatten)]
    databases: DatabaseArgs,
    /// Whose migrations these are, as for `schema apply`.
    #[arg(long, value_name = "NAME")]
    framework: Option<Framework>,
    /// The value of a placeholder, as for `schema apply`; may be repeated.
    #[arg(long = "placeholder", value_name = "NAME=VALUE", value_parser = parse_name_value)]
    placeholders: Vec<(String, String)>,
    /// How to print it.
    #[arg(long, value_enum, default_value_t)]
    format: output::Format,
    #[command(flatten)]
    connection: ConnectionArgs,
}

pub(crate) fn run(args: Args, global: &Global) -> Result<ExitCode, Failure> {
    args.databases.require()?;
    if let Some(other) = args.folder.iter().find(|path| !path.is_dir()) {
        return Err(Failure::usage(format!("`{}` is no folder.", other.display())));
    }
    let config = Offline::load(global.config.as_deref().filter(|path| !path.as_os_str().is_empty()))?;
    let texts = folder::migrations(&args.folder, &config.selection)?;
    let placeholders = args.placeholders.iter().cloned().collect();
    let texts = apply_framework(texts, true, args.framework, &config, &placeholders);
    let texts = Vec::from_iter(texts.into_iter().flat_map(Text::into_changesets).filter(|it| !it.is_switched_off()));
    let all = crate::cli::block_on(async {
        let settings = global.settings(&args.connection)?;
        let connector = global.connect(&settings).await?;
        let databases = args.databases.names(&connector, &choose_node(&connector, None).await?, &settings).await?;
        // Its files are recorded only when it ends.
        output::note_open_run(&crate::engine::open_run(&connector, &settings).await);
        listing(&connector, &settings, &databases, &texts).await
    })?;
    match args.format {
        output::Format::Json => output::print_json(&json!({ "v": 1, "files": all }))?,
        output::Format::Human => output::print_folded(&printable(&page(&all)))?,
    }
    Ok(ExitCode::Done)
}

fn page(all: &[Listed]) -> String {
    let width = all.iter().map(|listed| listed.file.chars().count()).max().unwrap_or(0);
    let line = |listed: &Listed| {
        let state = json!(listed.state).as_str().unwrap_or_default().replace('_', " ");
        let record =
            listed.at.iter().zip(&listed.run).map(|(at, run)| format!("{at} UTC, run {run}")).collect::<String>();
        format!("  {:width$}  {state:14}  {record}", listed.file).trim_end().to_owned() + "\n"
    };
    let database = |files: &[Listed]| format!("{}\n{}", files[0].database, files.iter().map(line).collect::<String>());
    Vec::from_iter(all.chunk_by(|one, other| one.database == other.database).map(database)).join("\n")
}
