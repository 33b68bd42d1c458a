//! Which files of a folder a framework's version table lists as applied.

use std::collections::BTreeSet;

use super::pending::Candidate;
use crate::migration::CHANGESET_MARK;

/// The query for a version table, with `{}` in the place of its name. Each row gives a name or a version, and one of the words
/// `applied`, `up to` (it stands for all earlier versions too), `undone` and `failed`. `None` for a table that cannot be read so.
pub(crate) fn version_query(table: &str, columns: &[String]) -> Option<&'static str> {
    Some(match table.to_lowercase().as_str() {
        "flyway_schema_history" => {
            "SELECT IFNULL(version, script), CASE WHEN NOT success THEN 'failed' WHEN type LIKE '%BASELINE' THEN 'up to' WHEN type LIKE \
             'UNDO%' OR type = 'DELETE' THEN 'undone' ELSE 'applied' END FROM {} WHERE version IS NOT NULL ORDER BY installed_rank"
        }
        "databasechangelog" => "SELECT CONCAT(author, ':', id), 'applied' FROM {}",
        "schema_migrations" if columns.iter().any(|it| it == "dirty") => {
            "SELECT CONCAT(version), IF(dirty, 'failed', 'up to') FROM {}"
        }
        "schema_migrations" | "__diesel_schema_migrations" => "SELECT CONCAT(version), 'applied' FROM {}",
        "goose_db_version" => {
            "SELECT CONCAT(version_id), IF(is_applied, 'applied', 'undone') FROM {} WHERE version_id > 0 ORDER BY id"
        }
        "_sqlx_migrations" => "SELECT CONCAT(version), IF(success, 'applied', 'failed') FROM {}",
        "_prisma_migrations" => {
            "SELECT migration_name, IF(finished_at IS NULL, 'failed', 'applied') FROM {} WHERE rolled_back_at IS NULL"
        }
        "gorp_migrations" => "SELECT id, 'applied' FROM {}",
        "_yoyo_migration" => "SELECT migration_id, 'applied' FROM {}",
        _ => return None,
    })
}

/// The positions in `files` of those that the version table lists as applied. Fails on a failed migration, or if no row matches.
pub(crate) fn listed_files(rows: &[(String, String)], files: &[Candidate<'_>]) -> Result<BTreeSet<usize>, String> {
    let mut listed = BTreeSet::new();
    for (key, word) in rows {
        let version: Option<Vec<u128>> = key.split(['.', '_']).map(|part| part.parse().ok()).collect();
        let is_it = |file: &Candidate<'_>| match file.id.name.split_once(CHANGESET_MARK) {
            Some((_, changeset)) => changeset == key,
            None if version.is_some() => {
                file.rank.version().is_some_and(|own| is_same_version(own, version.as_deref(), key))
            }
            None => file.id.name.split('/').any(|part| part == key || part.strip_suffix(".sql") == Some(key)),
        };
        let is_earlier =
            |file: &Candidate<'_>| file.rank.version().zip(version.as_deref()).is_some_and(|(own, last)| own < last);
        let found = Vec::from_iter((0..files.len()).filter(|at| is_it(&files[*at])));
        match word.as_str() {
            "failed" => return Err(format!("It has `{key}` as failed. Repair that with the framework first.")),
            "undone" => listed.retain(|at| !found.contains(at)),
            "up to" => listed.extend(found.into_iter().chain((0..files.len()).filter(|at| is_earlier(&files[*at])))),
            _ => listed.extend(found),
        }
    }
    if listed.is_empty() && !rows.is_empty() {
        Err("None of its rows names a file of the folder.".to_owned())
    } else {
        Ok(listed)
    }
}

/// Flyway takes `1.0` for `1`, and Diesel records `2024-01-31-120000` without its dashes.
fn is_same_version(own: &[u128], listed: Option<&[u128]>, key: &str) -> bool {
    let trimmed = |parts: &[u128]| parts[..parts.iter().rposition(|part| *part != 0).map_or(0, |at| at + 1)].to_vec();
    let as_date = || matches!(own, [year, month, day, time] if format!("{year}{month:02}{day:02}{time:06}") == key);
    listed.is_some_and(|listed| trimmed(own) == trimmed(listed)) || as_date()
}
