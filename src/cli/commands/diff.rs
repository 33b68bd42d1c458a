//! `schema diff`.

use std::path::{Path, PathBuf};

use serde_json::json;

use crate::cli::Global;
use crate::cli::accept::AcceptArg;
use crate::cli::databases::DatabaseArgs;
use crate::cli::terminal::output;
use crate::cli::wanted::{Folder, IgnoreArgs, Pending};
use crate::config::ConnectionArgs;
use crate::engine::commands::wanted::{Differ, Present};
use crate::engine::migrate::choose_node;
use crate::failure::{ExitCode, Failure};
use crate::sql::quote_name;

/// Prints the migration that gives a database the schema of a folder; exit 1 if any.
///
/// The server says what each file means, and the migration is proven in a scratch database before it is printed.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  schema diff --database shop schema/
  schema diff --databases 'shop_*' schema/
  schema diff old/ new/")]
pub(crate) struct Args {
    /// The declarative schema: a folder of CREATE statements, or a dump without data. With two, the first stands for the database, and no
    /// cluster is needed.
    #[arg(value_name = "FOLDER", num_args = 1..=2, required = true)]
    folders: Vec<PathBuf>,
    #[command(flatten)]
    databases: DatabaseArgs,
    #[command(flatten)]
    ignore: IgnoreArgs,
    #[command(flatten)]
    accept: AcceptArg,
    /// How to print it.
    #[arg(long, value_enum, default_value_t)]
    format: output::Format,
    #[command(flatten)]
    connection: ConnectionArgs,
}

pub(crate) fn run(args: Args, global: &Global) -> Result<ExitCode, Failure> {
    let pending = crate::cli::block_on(async {
        match &args.folders[..] {
            [old, new] => diff_folders(old, new, &args).await,
            folders => diff_databases(&folders[0], &args, global).await,
        }
    })?;
    if args.format == output::Format::Json {
        let statements = |it: &Pending| Vec::from_iter(it.migration.steps.iter().map(|step| step.sql.clone()));
        let one = |it: &Pending| json!({ "database": it.database, "statements": statements(it), "sql": it.script });
        output::print_json(
            &json!({ "v": 1, "equal": pending.is_empty(), "migrations": Vec::from_iter(pending.iter().map(one)) }),
        )?;
    } else {
        for Pending { database, script, .. } in &pending {
            let home =
                if args.databases.are_tenants() { format!("USE {};\n", quote_name(database)) } else { String::new() };
            output::print_exactly(&format!("{home}{script}"))?;
        }
    }
    Ok(if pending.is_empty() { ExitCode::Done } else { ExitCode::No })
}

async fn diff_databases(folder: &Path, args: &Args, global: &Global) -> Result<Vec<Pending>, Failure> {
    args.databases.require()?;
    let (folder, settings) = (Folder::read(folder, &args.ignore)?, global.settings(&args.connection)?);
    let connector = global.connect(&settings).await?;
    let node = choose_node(&connector, None).await?;
    folder
        .migrations(
            (&connector, &node),
            &args.databases.names(&connector, &node, &settings).await?,
            &args.accept.consent(),
        )
        .await
}

async fn diff_folders(old: &Path, new: &Path, args: &Args) -> Result<Vec<Pending>, Failure> {
    let (mut old, new) = (Folder::read(old, &args.ignore)?, Folder::read(new, &args.ignore)?);
    old.ignored = new.ignored.clone();
    let database = args.databases.database.as_deref();
    let (mut present, mut differ) = (Present::of_files(old.wanted(database)?), Differ::new(None, &new.ignored));
    let migration = new.migration(&mut differ, &mut present, database, &args.accept.consent()).await;
    differ.close().await;
    let (migration, database) = (migration?, database.unwrap_or_default().to_owned());
    let script = migration.script(&present.usual_mode);
    Ok(Vec::from_iter((!migration.steps.is_empty()).then_some(Pending { database, script, migration })))
}
