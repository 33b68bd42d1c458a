//! The settings of `flyway.conf` and `flyway.toml` under which a folder runs as Flyway would run it. Any other refuses the folder.

use toml::{Table, Value};

/// These say where Flyway connects and what it prints, or cover what a run checks or asks by itself.
const HARMLESS: &str = "baselineDescription baselineOnMigrate baselineVersion batch cleanDisabled color connectRetries \
    connectRetriesInterval createSchemas defaultSchema detectEncoding driver email environment failOnMissingLocations \
    ignoreMigrationPatterns installedBy jarDirs jdbcProperties licenseKey locations lockRetryCount loggers mixed outOfOrder \
    outputQueryResults outputType password placeholders reportEnabled reportFilename schemas stream table tablespace token url user \
    validateMigrationNaming validateOnMigrate workingDirectory";
/// These are harmless only with their default.
const DEFAULTS: [(&str, &str); 17] = [
    ("baselineMigrationPrefix", "B"),
    ("cleanOnValidationError", "false"),
    ("encoding", "UTF-8"),
    ("encoding", "utf-8"),
    ("executeInTransaction", "true"),
    ("group", "false"),
    ("placeholderPrefix", "${"),
    ("placeholderReplacement", "true"),
    ("placeholderSeparator", ":"),
    ("placeholderSuffix", "}"),
    ("repeatableSqlMigrationPrefix", "R"),
    ("skipExecutingMigrations", "false"),
    ("sqlMigrationPrefix", "V"),
    ("sqlMigrationSeparator", "__"),
    ("sqlMigrationSuffixes", ".sql"),
    ("target", "latest"),
    ("undoSqlMigrationPrefix", "U"),
];

/// The name of the first setting that is on neither list.
pub(crate) fn unknown_flyway_setting(text: &str, is_toml: bool) -> Option<String> {
    let settings = if is_toml { toml_settings(text) } else { properties(text) };
    let is_known = |(key, value): &(String, String)| {
        let (key, value) = (key.split('.').next().unwrap_or(key), value.trim_matches([' ', '"', '[', ']']));
        value.is_empty()
            || HARMLESS.split_whitespace().any(|known| known == key)
            || DEFAULTS.iter().any(|(known, default)| *known == key && *default == value)
    };
    settings.into_iter().find(|setting| !is_known(setting)).map(|(key, _)| key)
}

fn properties(text: &str) -> Vec<(String, String)> {
    let setting = |line: &str| {
        let (key, value) = line.trim_start_matches(['\u{feff}', ' ', '\t']).strip_prefix("flyway.")?.split_once('=')?;
        Some((key.trim().to_owned(), value.trim().to_owned()))
    };
    text.lines().filter_map(setting).collect()
}

/// The settings under `[flyway]`, also those of an environment. A file that is no TOML has one that nobody knows.
fn toml_settings(text: &str) -> Vec<(String, String)> {
    let Ok(file) = text.parse::<Table>() else { return vec![("its syntax".to_owned(), "unknown".to_owned())] };
    let environments = file.get("environments").and_then(Value::as_table).into_iter().flat_map(Table::values);
    let tables = environments.filter_map(Value::as_table).chain([&file]).filter_map(|it| it.get("flyway")?.as_table());
    tables.flatten().map(|(key, value)| (key.clone(), value.to_string())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_listed_settings_pass() {
        for (text, is_toml, unknown) in [
            ("flyway.url=jdbc:mariadb://db\nflyway.placeholders.target=prod\n# flyway.group=true", false, None),
            ("flyway.placeholderPrefix=#[", false, Some("placeholderPrefix")),
            ("flyway.initSql=SET sql_mode = ''", false, Some("initSql")),
            ("flyway.ofALaterRelease=1", false, Some("ofALaterRelease")),
            ("[flyway]\nsqlMigrationSuffixes = ['.sql']\n[flyway.placeholders]\ntarget = 'prod'", true, None),
            ("[environments.prod]\nurl = 'x'\n[environments.prod.flyway]\ntarget = '3'", true, Some("target")),
        ] {
            assert_eq!(unknown_flyway_setting(text, is_toml).as_deref(), unknown, "{text}");
        }
    }
}
