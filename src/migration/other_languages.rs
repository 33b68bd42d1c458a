//! Migrations that are written in another language than SQL. Only their framework knows which statements they send, so
//! they are named, with the command that prints the SQL.

/// A migration that is no SQL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Program {
    /// `Python`, `Ruby`, ...
    pub language: &'static str,
    /// How its SQL is got at, in sentences.
    pub way: String,
}

/// By the end of the file's name.
const LANGUAGES: &[(&str, &[&str])] = &[
    ("Python", &["py"]),
    ("Ruby", &["rb"]),
    ("PHP", &["php"]),
    ("XML", &["xml"]),
    ("YAML", &["yaml", "yml"]),
    ("JSON", &["json"]),
    ("JavaScript", &["js", "cjs", "mjs"]),
    ("TypeScript", &["ts"]),
    ("Java", &["java"]),
    ("Kotlin", &["kt"]),
    ("Go", &["go"]),
    ("C#", &["cs"]),
];

/// What a file is written in, where that is no SQL; `path` has `/` between its parts.
pub fn program(path: &str) -> Option<Program> {
    let (folder, name) = path.rsplit_once('/').unwrap_or(("", path));
    let (stem, ending) = name.rsplit_once('.')?;
    let ending = ending.to_ascii_lowercase();
    let (language, _) = LANGUAGES.iter().find(|(_, endings)| endings.contains(&ending.as_str()))?;
    Some(Program { language, way: how_to_print_sql(language, folder, stem, path) })
}

/// Whether the file is a migration, as far as its path shows. In a folder that is searched, other programs are none of the linter's
/// business.
pub(crate) fn is_migration(path: &str) -> bool {
    let Some(Program { language, .. }) = program(path) else { return false };
    let lower = path.to_ascii_lowercase();
    let (folder, name) = lower.rsplit_once('/').unwrap_or(("", &lower));
    let last: Vec<&str> = folder.rsplit('/').take(3).collect();
    let within = |words: &[&str]| last.iter().any(|part| words.contains(part));
    let counted = name.starts_with(|char: char| char.is_ascii_digit());
    match language {
        "XML" | "YAML" | "JSON" => lower.contains("changelog") || within(&["liquibase"]),
        // `0007_prices.py` of Django, and `versions/3f2a_prices.py` of Alembic.
        "Python" => within(&["migrations"]) && counted || last.first() == Some(&"versions") && name != "__init__.py",
        "Java" | "Kotlin" | "C#" => {
            within(&["migration", "migrations"]) && (counted || name.starts_with('v') && name.contains("__"))
        }
        "PHP" => within(&["migration", "migrations"]) && (counted || name.starts_with("version")),
        _ => within(&["migrate", "migration", "migrations"]) && counted,
    }
}

fn begins_with_a_revision(stem: &str) -> bool {
    let revision = stem.split('_').next().unwrap_or_default();
    revision.len() >= 10 && revision.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// How the frameworks of a language print their SQL.
fn how_to_print_sql(language: &str, folder: &str, stem: &str, path: &str) -> String {
    let parts: Vec<&str> = folder.split('/').collect();
    let parent = |name: &str| {
        let at = parts.iter().rposition(|part| *part == name)?;
        Some(at.checked_sub(1).and_then(|at| parts.get(at)).copied().unwrap_or("APP"))
    };
    match language {
        // Alembic's names begin with the revision: `3f2a91c04d77_prices`.
        "Python" if folder.ends_with("versions") || folder.contains("alembic") || begins_with_a_revision(stem) => {
            "`alembic upgrade --sql BASE:head | schema lint -` looks at its SQL; BASE is the revision that the servers have.".into()
        }
        "Python" => {
            let app = parent("migrations").unwrap_or("APP");
            format!("`python manage.py sqlmigrate {app} {stem} | schema lint -` looks at its SQL.")
        }
        "Ruby" => "Rails prints no SQL. Run `bin/rails db:migrate` on a test database, and take the statements from \
                   log/development.log: `schema lint FILE`."
            .into(),
        "PHP" if stem.starts_with("Version") => {
            "`php bin/console doctrine:migrations:migrate --write-sql=up.sql`, then `schema lint up.sql` looks at its SQL.".into()
        }
        "PHP" if path.contains("database/migrations") => {
            "`php artisan migrate --pretend` prints its SQL; give that to `schema lint -`.".into()
        }
        "PHP" => "`vendor/bin/phinx migrate --dry-run` or `php artisan migrate --pretend` prints its SQL; give that to \
                  `schema lint -`."
            .into(),
        "XML" | "YAML" | "JSON" => "`liquibase update-sql | schema lint -` looks at its SQL.".into(),
        "C#" => "`dotnet ef migrations script | schema lint -` looks at its SQL.".into(),
        "JavaScript" | "TypeScript" => "Run it on a test database with the statements shown, for example `DEBUG=knex:query npx knex \
                                        migrate:latest`, and give them to `schema lint -`."
            .into(),
        _ => "Run it on a test database that logs its statements (SET GLOBAL general_log=1), and give them to `schema lint -`.".into(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frameworks_are_known_by_their_paths() {
        for (path, migration, says) in [
            ("shop/migrations/0007_prices.py", true, "sqlmigrate shop 0007_prices"),
            ("alembic/versions/3f2a_prices.py", true, "alembic upgrade --sql"),
            ("db/migrate/20240131120000_add_price.rb", true, "db:migrate"),
            ("database/migrations/2024_01_31_120000_x.php", true, "artisan migrate --pretend"),
            ("migrations/Version20240131120000.php", true, "--write-sql"),
            ("db/changelog/db.changelog-master.yaml", true, "liquibase update-sql"),
            ("migrations/20240131120000_x.js", true, "knex"),
            ("shop/migrations/__init__.py", false, "sqlmigrate"),
            ("shop/models.py", false, "sqlmigrate"),
            (".github/workflows/ci.yml", false, "liquibase"),
        ] {
            assert_eq!(is_migration(path), migration, "{path}");
            assert!(program(path).is_some_and(|program| program.way.contains(says)), "{path}");
        }
        assert_eq!(program("db/1_x.sql"), None);
    }
}
