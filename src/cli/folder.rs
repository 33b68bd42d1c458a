//! A folder of migrations on the disk.

use std::path::Path;

use ignore::WalkBuilder;

use super::terminal::output;
use crate::failure::Failure;
use crate::migration::Folder;

/// The paths of its up migrations within it, in order.
pub(super) fn migrations(folder: &Path) -> Result<Vec<String>, Failure> {
    let mut names = Vec::new();
    // A mounted ConfigMap is links into a hidden folder. What git ignores may still be a migration.
    for entry in WalkBuilder::new(folder).standard_filters(false).hidden(true).follow_links(true).build() {
        let entry = entry.map_err(|error| {
            Failure::usage(format!("`{}` could not be read: {error}. Nothing was changed.", folder.display()))
        })?;
        if entry.file_type().is_some_and(|kind| kind.is_file()) {
            names.push(entry.path().strip_prefix(folder).unwrap_or(entry.path()).to_string_lossy().into_owned());
        }
    }
    let Folder { files, left_out } =
        Folder::of(&names.iter().map(String::as_str).collect::<Vec<_>>()).map_err(|why| {
            Failure::refused(format!("The folder `{}` cannot be applied. {why} Nothing was changed.", folder.display()))
        })?;
    if !left_out.is_empty() {
        output::note(&format!("Left out, because they have no place among the versions: {}.", left_out.join(", ")));
    }
    Ok(files.into_iter().map(ToOwned::to_owned).collect())
}
