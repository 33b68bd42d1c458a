//! `schema pull`.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use crate::cli::Global;
use crate::cli::terminal::output;
use crate::cli::wanted::{Folder, IgnoreArgs};
use crate::config::ConnectionArgs;
use crate::engine::commands::wanted::{Differ, Present};
use crate::engine::migrate::choose_node;
use crate::failure::{ExitCode, Failure};
use crate::migration::is_versioned;
use crate::report::printable;
use crate::verify::Object;
use crate::wanted::{Declared, Schema, differing, drops_everything, file_name, file_text};

/// Writes the schema of a database into a folder, one file for each object.
///
/// In a folder that has files already, it rewrites those whose objects differ, without their comments, and deletes
/// those whose objects are gone.
#[derive(Debug, clap::Args)]
#[command(arg = output::human_only_format_arg())]
#[command(after_help = "\
Examples:
  schema pull --database shop schema/")]
pub(crate) struct Args {
    /// The folder. It is made if it is missing.
    folder: PathBuf,
    /// The database.
    #[arg(long, short = 'D', value_name = "DB")]
    database: String,
    /// Only list the files that would change.
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    ignore: IgnoreArgs,
    #[command(flatten)]
    connection: ConnectionArgs,
}

pub(crate) fn run(args: Args, global: &Global) -> Result<ExitCode, Failure> {
    crate::cli::block_on(pull(&args, global)).map(|()| ExitCode::Done)
}

async fn pull(args: &Args, global: &Global) -> Result<(), Failure> {
    let settings = global.settings(&args.connection)?;
    let connector = global.connect(&settings).await?;
    let node = choose_node(&connector, None).await?;
    let folder = match args.folder.exists() {
        true => Folder::read(&args.folder, &args.ignore)?,
        false => Folder::empty(&args.folder, &args.ignore),
    };
    let database = Some(args.database.as_str());
    let objects = folder.objects(database)?;
    refuse_migrations(&args.folder, &objects)?;
    let (present, wanted) =
        (Present::read(&connector, &node, &args.database, &folder.ignored).await?, folder.wanted(database)?);
    present.refuse_unknown(&wanted)?;
    for hidden in &present.hidden {
        output::note(&printable(&format!(
            "The account may not see all {}. It would with: {}",
            hidden.name, hidden.grant
        )));
    }
    if drops_everything(&wanted, &present.schema) {
        let text = format!(
            "`{}` has none of the folder's tables, so all their files would go. Nothing was changed.",
            args.database
        );
        return Err(Failure::usage(text).hint("Check both names. If you mean it, delete the files first."));
    }
    // Only objects that both sides have can differ in words alone.
    let mut differ = Differ::new(Some((&connector, &node)), &folder.ignored);
    let mut changed = differing(&present.schema, &wanted);
    if changed.iter().any(|object| wanted.contains_key(object) && present.schema.contains_key(object)) {
        match differ.differences(&present, &wanted).await {
            Ok(meant) => changed = meant,
            Err(failure) => output::note(&printable(&format!("Files are compared by their text. {}", failure.message))),
        }
    }
    differ.close().await;
    let files = files_to_write(&folder, &args.folder, &objects, &present.schema, &changed);
    let is_dry = args.dry_run || settings.read_only;
    if !is_dry {
        std::fs::create_dir_all(&args.folder).map_err(|error| not_written(&args.folder, &error))?;
    }
    for (path, objects) in &files {
        if is_outside(path, &args.folder) {
            output::note(&printable(&format!(
                "`{}` differs, but a link leads out of the folder. It stays.",
                path.display()
            )));
        } else {
            update(path, &file_text(objects, &present.usual_mode), is_dry)?;
        }
    }
    if files.is_empty() {
        output::note("The folder is up to date.");
    }
    Ok(())
}

/// Writes a file, or deletes it if its text is empty, and says so.
fn update(path: &Path, text: &str, is_dry: bool) -> Result<(), Failure> {
    let verb = match (text.is_empty(), path.exists()) {
        (true, _) => "delete",
        (false, true) => "change",
        (false, false) => "create",
    };
    if is_dry {
        return output::print(&printable(&format!("would {verb} {}\n", path.display())));
    }
    if text.is_empty() {
        std::fs::remove_file(path).map_err(|error| not_written(path, &error))?;
    } else {
        output::save(path, text.as_bytes(), output::Readers::All)?;
    }
    output::print(&printable(&format!("{verb}d {}\n", path.display())))
}

fn not_written(path: &Path, error: &std::io::Error) -> Failure {
    Failure::usage(format!("`{}` could not be written: {error}.", path.display()))
}

fn is_outside(file: &Path, folder: &Path) -> bool {
    matches!((file.canonicalize(), folder.canonicalize()), (Ok(file), Ok(folder)) if !file.starts_with(&folder))
}

/// A migration that has run must never change. A table may have a name that only looks like a version.
fn refuse_migrations(folder: &Path, objects: &Schema) -> Result<(), Failure> {
    for declared in objects.values() {
        let Some(name) = declared.place.as_ref().and_then(|it| Path::new(&it.file).strip_prefix(folder).ok()) else {
            continue;
        };
        if !name.ends_with(file_name(declared)) && is_versioned(&format!("migrations/{}", name.display())) {
            let text =
                format!("`{}` holds migrations, such as `{}`. Nothing was changed.", folder.display(), name.display());
            return Err(Failure::usage(text).hint("Pull into another folder."));
        }
    }
    Ok(())
}

/// The files with a changed object, each with all the objects that it is to hold.
fn files_to_write<'s>(
    folder: &Folder,
    path: &Path,
    in_files: &'s Schema,
    present: &'s Schema,
    changed: &BTreeSet<Object>,
) -> BTreeMap<PathBuf, Vec<&'s Declared>> {
    let places = |declared: &'s Declared| declared.place.iter().chain(declared.indexes.iter().map(|(place, _)| place));
    let touched: BTreeSet<&String> =
        changed.iter().filter_map(|it| in_files.get(it)).flat_map(places).map(|it| &it.file).collect();
    let mut files: BTreeMap<PathBuf, Vec<&Declared>> = touched.iter().map(|file| (file.into(), Vec::new())).collect();
    let mut old = Vec::from_iter(
        in_files.values().filter_map(|it| Some((it.place.as_ref().filter(|it| touched.contains(&it.file))?, it))),
    );
    old.sort_by_key(|(place, _)| place.line);
    for (place, declared) in old {
        let new = if changed.contains(&declared.object) { present.get(&declared.object) } else { Some(declared) };
        files.entry(place.file.as_str().into()).or_default().extend(new);
    }
    let filled = folder.files.iter().filter(|(_, bytes)| !bytes.trim_ascii().is_empty());
    // Some file systems take names that differ only in case for the same.
    let mut taken = BTreeSet::from_iter(filled.map(|(file, _)| file.to_lowercase()));
    for declared in changed.iter().filter(|it| !in_files.contains_key(it)).filter_map(|it| present.get(it)) {
        let numbered = |number: u32| {
            if number == 1 {
                file_name(declared)
            } else {
                file_name(declared).replace(".sql", &format!(".{number}.sql"))
            }
        };
        let free = (1..)
            .map(|number| path.join(numbered(number)))
            .find(|it| taken.insert(it.display().to_string().to_lowercase()));
        files.extend(free.map(|file| (file, vec![declared])));
    }
    files
}
