//! Which files of a folder a framework's version table lists as applied.

use std::collections::BTreeSet;

use super::pending::Candidate;
use crate::migration::CHANGESET_MARK;

/// The query for a version table, with `{}` in the place of its name. Each row gives a name or a version, and one of the words
/// `applied`, `up to` (it stands for all earlier versions too), `baseline` (the same, and no file need have it), `undone` and
/// `failed`. `None` for a table that cannot be read so.
pub(crate) fn version_query(table: &str, columns: &[String]) -> Option<&'static str> {
    Some(match table.to_lowercase().as_str() {
        "flyway_schema_history" => {
            "SELECT IFNULL(version, script), CASE WHEN NOT success THEN 'failed' WHEN type LIKE '%BASELINE' THEN 'baseline' WHEN type LIKE \
             'UNDO%' OR type = 'DELETE' THEN 'undone' ELSE 'applied' END FROM {} WHERE version IS NOT NULL ORDER BY installed_rank"
        }
        "databasechangelog" => "SELECT CONCAT(filename, '::', author, ':', id), 'applied' FROM {}",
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

/// The positions in `files` of those that the version table lists as applied. Fails on a row that names no file or
/// several, and on a failed migration.
pub(crate) fn listed_files(rows: &[(String, String)], files: &[Candidate<'_>]) -> Result<BTreeSet<usize>, String> {
    let (mut listed, mut unmatched) = (BTreeSet::new(), BTreeSet::new());
    for (key, word) in rows {
        let version: Option<Vec<u128>> = key.split(['.', '_']).map(|part| part.parse().ok()).collect();
        let found = Vec::from_iter((0..files.len()).filter(|at| is_named(&files[*at], key, version.as_deref())));
        if found.len() > 1 && key.contains(CHANGESET_MARK) {
            return Err(format!("Its row `{key}` fits several changesets of the folder."));
        }
        if found.is_empty() && word != "baseline" {
            unmatched.insert(key);
        }
        let is_earlier =
            |at: &usize| files[*at].rank.version().zip(version.as_deref()).is_some_and(|(own, last)| own < last);
        match word.as_str() {
            "failed" => return Err(format!("It has `{key}` as failed. Repair that with the framework first.")),
            "undone" => {
                listed.retain(|at| !found.contains(at));
                unmatched.remove(key);
            }
            "up to" | "baseline" => listed.extend(found.into_iter().chain((0..files.len()).filter(is_earlier))),
            _ => listed.extend(found),
        }
    }
    if let Some(key) = unmatched.first() {
        return Err(format!("{} of its rows name no file of the folder, such as `{key}`.", unmatched.len()));
    }
    // The table does not show whether a repeating changeset was edited since.
    listed.retain(|at| !files[*at].repeats());
    Ok(listed)
}

fn is_named(file: &Candidate<'_>, key: &str, version: Option<&[u128]>) -> bool {
    let name = file.id.name.as_str();
    if name.contains(CHANGESET_MARK) {
        // Liquibase records the path from its own root, and ignores case.
        let [own, listed] = [name, key.trim_start_matches("classpath:")].map(|it| format!("/{}", it.to_lowercase()));
        return listed.ends_with(&own) || own.ends_with(&listed);
    }
    let Some(version) = version else {
        return name.split('/').any(|part| part == key || part.strip_suffix(".sql") == Some(key));
    };
    // Most tools record the number before the first `_`, and Diesel does so without its dashes. Flyway takes `1.0` for `1`.
    let leading = name.split(['_', '/']).next().and_then(|first| first.replace('-', "").parse::<u128>().ok());
    let trimmed = |parts: &[u128]| parts[..parts.iter().rposition(|part| *part != 0).map_or(0, |at| at + 1)].to_vec();
    let is_flyways = name.rsplit('/').next().is_some_and(|own| own.starts_with('V'));
    !is_flyways && leading.is_some_and(|number| version == [number])
        || file.rank.version().is_some_and(|own| trimmed(own) == trimmed(version))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::migration::{FileId, Rank};

    fn listed(names: &[&str], keys: &[&str]) -> Result<Vec<usize>, String> {
        let ids = Vec::from_iter(names.iter().map(|name| FileId { name: (*name).to_owned(), checksum: String::new() }));
        let files = ids.iter().map(|id| Candidate {
            path: &id.name,
            id,
            rank: Rank::of(&id.name),
            changeset: None,
            runs_always: false,
        });
        let rows = Vec::from_iter(keys.iter().map(|key| ((*key).to_owned(), "applied".to_owned())));
        listed_files(&rows, &Vec::from_iter(files)).map(Vec::from_iter)
    }

    #[test]
    fn a_row_names_exactly_one_file() {
        assert_eq!(listed(&["001.sql::a:1", "002.sql::a:1"], &["db/001.sql::A:1"]), Ok(vec![0]));
        let diesel = ["2024-01-31-120000_a/up.sql", "2025-10-01-120000-0000_b/up.sql"];
        assert_eq!(listed(&diesel, &["20240131120000", "202510011200000000"]), Ok(vec![0, 1]));
        assert_eq!(listed(&["006_a.sql", "007_2024_prices.sql"], &["6", "7"]), Ok(vec![0, 1]));
        assert!(listed(&["V1__a.sql"], &["1", "2"]).unwrap_err().contains("such as `2`"));
        assert!(listed(&["a/1.sql::a:1", "b/1.sql::a:1"], &["1.sql::a:1"]).unwrap_err().contains("several"));
    }
}
