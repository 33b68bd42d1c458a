//! MariaDB's own test scripts as migrations. Each seed is one script through one door: even seeds `apply`, odd ones `migrate`.
//!
//! A script drops its tables before it ends, which would leave nothing to compare. So it is cut before a DROP.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use galera_schema::sql::{Dialect, ServerVersion, split};
use regex::Regex;

use super::case::Case;
use crate::support::files;

const SUITES: [&str; 3] = ["main", "suite/innodb/t", "suite/galera/t"];
const MOST_STATEMENTS: usize = 40;

fn pattern(text: &str) -> Regex {
    Regex::new(&format!("(?isx){text}")).unwrap()
}

/// Commands of mysqltest, and what only sets up its own server. These are left out.
static LEFT_OUT: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"^(let|echo|source|connect|connection|disconnect|sleep|real_sleep|inc|dec|exec|perl|error|(dis|en)able_\w+|replace_\w+
            |sorted_result|query_vertical|(vertical|horizontal)_results|call\ mtr)\b
          | \bglobal\b | debug | wsrep | \b(information_schema|performance_schema|mysql)\.",
    )
});
/// What the rest of a script depends on and cannot be sent, what reaches beyond the database, and what differs between two runs.
static ENDS_IT: LazyLock<Regex> = LazyLock::new(|| {
    pattern(
        r"^(if|while|eval|send|send_eval|reap|delimiter|use|grant|revoke|install|uninstall|kill|shutdown|xa|reset|change|backup)\b
          | ^(create|drop|alter)\ (or\ replace\ )?(user|role|database|schema|server|event)\b | ^flush\b.*\b(lock|export)\b
          | \btest`?\. | \b(in|out|dump)file\b | \bdirectory\b | \bdiscard\b | timestamp | auto_increment | \bserial\b | versioning
          | \b(now|rand|uuid|uuid_short|sysdate|curtime|curdate|connection_id|user|sleep)\s*\(",
    )
});
static CHANGES_ROWS: LazyLock<Regex> = LazyLock::new(|| pattern(r"^(insert|update|delete|replace)\b"));
static DROPS: LazyLock<Regex> = LazyLock::new(|| pattern(r"^drop\s+(temporary\s+)?tables?\b"));

/// The name and the migration of each script that changes rows. The order mixes the suites, and is always the same.
static SCRIPTS: LazyLock<Vec<(String, String)>> = LazyLock::new(|| {
    let root = PathBuf::from(std::env::var_os("SCHEMA_REFEREE_SUITES").unwrap());
    let read = |file: PathBuf| {
        let migration = migration(&std::fs::read_to_string(&file).ok()?)?;
        Some((file.strip_prefix(&root).ok()?.display().to_string(), migration))
    };
    let mut scripts = Vec::from_iter(SUITES.iter().flat_map(|it| files(&root.join(it), "test")).filter_map(read));
    scripts.sort_by_cached_key(|(name, _)| {
        let mut hasher = DefaultHasher::new();
        Path::new(name).hash(&mut hasher);
        hasher.finish()
    });
    scripts
});

/// The longest beginning of a script that has changed rows since its last DROP. Statements that are meant to fail are left out.
fn migration(script: &str) -> Option<String> {
    let lines = script.lines().filter_map(|line| match line.trim_start().strip_prefix("--") {
        Some(command) if ENDS_IT.is_match(command.split_whitespace().next()?) => Some("reap;".to_owned()),
        Some(command) => command.trim_start().starts_with("error").then(|| "error;".to_owned()),
        None => (!line.trim_start().starts_with('#')).then(|| line.to_owned()),
    });
    let text = Vec::from_iter(lines).join("\n");
    let (mut kept, mut longest, mut has_rows, mut must_fail) = (Vec::new(), 0, false, false);
    let pieces = split(&text, &Dialect::new(ServerVersion::new(10, 11, 0)));
    for sql in pieces.statements().map(|statement| statement.text.trim().to_owned()) {
        if std::mem::replace(&mut must_fail, sql.starts_with("error")) || LEFT_OUT.is_match(&sql) {
            continue;
        }
        if ENDS_IT.is_match(&sql) || sql.contains('$') || kept.len() == MOST_STATEMENTS {
            break;
        }
        has_rows = CHANGES_ROWS.is_match(&sql) || has_rows && !DROPS.is_match(&sql);
        kept.push(format!("{sql};\n"));
        if has_rows {
            longest = kept.len();
        }
    }
    // A cut may fall into a transaction.
    (longest > 0).then(|| kept[..longest].concat() + "COMMIT;\n")
}

pub fn case(seed: u64) -> Case {
    let (name, migration) = &SCRIPTS[usize::try_from(seed / 2).unwrap()];
    let door = if seed.is_multiple_of(2) { "apply" } else { "migrate" };
    let settings = [("expect", "run"), ("through", door)];
    Case {
        about: vec![format!("Seed {seed}, {name} through {door}")],
        settings: settings.into_iter().map(|(key, value)| (key.into(), value.into())).collect(),
        tables: String::new(),
        migration: migration.clone(),
        client: Vec::new(),
        after: Vec::new(),
    }
}
