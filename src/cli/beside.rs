//! What is read beside a migration: the files that say how it is meant, and the dump of the tables that it meets.

use std::io::ErrorKind;
use std::path::Path;

use crate::config::{read_file, read_settings, with_line_feeds};
use crate::ddl::ast::Kind;
use crate::failure::Failure;
use crate::lint::TableStats;
use crate::migration::{FileId, Reading, Text, paths_it_would_undo, with_hexadecimal_literals};
use crate::sql::{self, Dialect};

/// Reads a file that its record knows by that name.
pub(super) fn read_migration(path: &Path, name: &str) -> Result<Text, Failure> {
    let bytes = read_file(path).map_err(|error| unreadable(path, &error.to_string()))?;
    Ok(Text {
        id: Some(FileId::new(name, &bytes)),
        reading: reading_from_neighbours(path)?,
        ..Text::new(path.display().to_string(), with_hexadecimal_literals(bytes))
    })
}

/// What the neighbours of a migration say of it.
///
/// # Errors
/// Flyway's settings for it are there, and cannot be read (exit 2).
pub(super) fn reading_from_neighbours(path: &Path) -> Result<Reading, Failure> {
    let mut name = path.as_os_str().to_owned();
    name.push(".conf");
    let config = Path::new(&name);
    let script_config = match config.is_file().then(|| read_settings(config)).transpose() {
        Err(error) if error.kind() != ErrorKind::NotFound => return Err(unreadable(config, &error.to_string())),
        bytes => bytes.ok().flatten().map(|bytes| String::from_utf8_lossy(&bytes).into_owned()),
    };
    let undoes_neighbour = paths_it_would_undo(&path.to_string_lossy()).iter().any(|up| Path::new(up).is_file());
    Ok(Reading { script_config, undoes_neighbour, is_script: true, ..Reading::default() })
}

/// The text that `--schema` names.
///
/// # Errors
/// It cannot be read, is no SQL, or would give tables other names than they have (exit 2).
pub(super) fn read_schema_dump(path: &Path, dialect: Dialect) -> Result<String, Failure> {
    let bytes = with_line_feeds(read_file(path).map_err(|error| unreadable(path, &error.to_string()))?);
    // Binary values of rows are no text, and do not matter here.
    let text = String::from_utf8(bytes).unwrap_or_else(|error| String::from_utf8_lossy(error.as_bytes()).into_owned());
    let script = sql::split(&text, &dialect);
    let at = |offset: usize, why: &str| {
        let place = script.position(offset);
        Failure::usage(format!("{}:{}:{}: {why}", path.display(), place.line, place.column))
    };
    let (mut unknown, mut has_tables) = (None, false);
    for statement in script.statements() {
        let kind = crate::ddl::parse(statement.text, statement.dialect).kind;
        if let Some(stray) = (kind != Kind::Dml).then(|| sql::stray_character(&statement)).flatten() {
            return Err(at(stray.span.start, &stray.why));
        }
        has_tables |= kind == Kind::CreateTable;
        unknown = unknown.or((kind == Kind::Unknown).then_some(statement.offset));
    }
    match unknown.filter(|_| !has_tables) {
        Some(offset) => {
            Err(at(offset, "This is no SQL, and the file defines no table.").next("mariadb-dump --no-data DATABASE"))
        }
        None => Ok(text),
    }
}

fn unreadable(path: &Path, why: &str) -> Failure {
    Failure::usage(format!("`{}` could not be read: {why}. Nothing was changed.", path.display()))
}

/// The file that `--stats` names.
pub(super) fn stats(path: &Path) -> Result<TableStats, Failure> {
    let bytes =
        read_file(path).map_err(|error| Failure::usage(format!("{} cannot be read: {error}.", path.display())))?;
    serde_json::from_str(sql::Source::new(&bytes).text()).map_err(|error| {
        Failure::usage(format!("{} is not what `schema status --export-stats` writes: {error}.", path.display()))
    })
}
