//! Which database system a file is for. Projects keep `x.mysql.up.sql` beside `x.postgres.up.sql`, and `mysql/` beside
//! `postgres/`.

use std::sync::LazyLock;

use aho_corasick::AhoCorasick;

/// Words by which files and folders are called after a system.
pub(super) const NAMES: &[(&str, &[&str])] = &[
    (OUR_SYSTEM, &["mysql", "mariadb", "percona", "innodb"]),
    (
        "PostgreSQL",
        &["postgres", "postgresql", "postgre", "pgsql", "psql", "pg", "cockroach", "cockroachdb", "crdb", "redshift"],
    ),
    ("SQLite", &["sqlite"]),
    ("Oracle", &["oracle", "ora"]),
    ("SQL Server", &["mssql", "sqlserver", "tsql"]),
    ("SQL Anywhere", &["sqlanywhere", "sybase"]),
    ("H2", &["h2", "hsqldb", "hsql", "derby"]),
    ("Db2", &["db2"]),
    ("Dameng", &["dameng"]),
    ("DuckDB", &["duckdb"]),
    ("openGauss", &["opengauss", "gaussdb"]),
    ("Vertica", &["vertica"]),
    ("Firebird", &["firebird"]),
    ("Informix", &["informix"]),
    ("ClickHouse", &["clickhouse"]),
    ("StarRocks", &["starrocks"]),
    ("Snowflake", &["snowflake"]),
    ("BigQuery", &["bigquery"]),
    ("NDB Cluster", &["ndb", "ndbcluster"]),
    ("Cassandra", &["cassandra", "cql"]),
];

/// MariaDB, and what is written for MySQL.
pub(super) const OUR_SYSTEM: &str = "";

/// Words that may stand beside the name of a system in the name of a folder or file.
const NEUTRAL_WORDS: &[&str] = &[
    "changelog",
    "create",
    "data",
    "database",
    "db",
    "ddl",
    "dump",
    "init",
    "initdb",
    "install",
    "migrate",
    "migration",
    "migrations",
    "schema",
    "schemas",
    "script",
    "scripts",
    "setup",
    "sql",
    "structure",
    "table",
    "tables",
    "up",
    "update",
    "upgrade",
];

/// What stands in texts for one system only. One of them may be a mistake in a file for MariaDB; two are none.
const OTHER_SYSTEM_SIGNS: &[(&str, &[&str])] = &[
    (
        "PostgreSQL",
        &[
            "plpgsql",
            "create extension",
            "::regclass",
            "::text",
            "::jsonb",
            "jsonb",
            "timestamptz",
            "with time zone",
            "without time zone",
            "bigserial",
            "search_path",
            "pg_catalog",
            "owner to ",
            "on conflict",
            "do $$",
            "using gin",
            "using gist",
            "character varying",
            "comment on table ",
            "comment on column ",
            "double precision[]",
            "bytea",
            "_pkey\" primary key",
        ],
    ),
    ("SQLite", &["autoincrement", "pragma ", "without rowid", "sqlite_", "collate nocase"]),
    (
        "SQL Server",
        &[
            "[dbo]",
            "dbo.",
            "nvarchar(max)",
            "identity(1",
            "sp_rename",
            "uniqueidentifier",
            "datetime2",
            "\ngo\n",
            "\ngo\r\n",
        ],
    ),
    ("Oracle", &["varchar2(", "number(", "user_tables", "dbms_", "from dual"]),
    ("H2", &["create alias "]),
    ("Hive", &["create external table", "partitioned by (", "row format delimited", "stored as orc", "tblproperties"]),
];

/// What no file for MariaDB has, whatever else stands in it.
const NEVER_MARIADB_SIGNS: &[(&str, &[&str])] = &[
    ("ClickHouse", &["mergetree order by", "mergetree() order by", "mergetree\norder by", "mergetree()\norder by"]),
    ("GreptimeDB", &["with ('append_mode'"]),
];

/// These leave no doubt by themselves.
const CONCLUSIVE_SIGNS: &[&str] = &[
    "plpgsql",
    "create extension",
    "::regclass",
    "without time zone",
    "pragma ",
    "sqlite_",
    "[dbo]",
    "pg_catalog",
    "_pkey\" primary key",
    "create alias ",
];

/// H2 reads backticks and MODIFY as MySQL does. It alone has these as well.
const H2_ONLY_SIGNS: &[&str] = &["comment on table `", "comment on column `", "create alias "];

/// What stands only in texts for MariaDB and MySQL.
const OUR_SIGNS: &[&str] = &[
    "`",
    "engine=",
    "engine =",
    "auto_increment",
    "modify ",
    "change column",
    "utf8mb",
    "delimiter ",
    "duplicate key",
    "unsigned",
    "sql_mode",
    "insert ignore",
    "/*!",
    "algorithm=",
    "mediumtext",
    "longtext",
    "tinyint",
];

/// Those of them that another system has too.
const SHARED_SIGNS: &[(&str, &str)] = &[("SQL Server", "tinyint"), ("SQL Server", "modify "), ("Hive", "tinyint")];

/// Only this many bytes at the start of a text are read.
const MAX_SCANNED_BYTES: usize = 64 * 1024;

/// The system that a path names, where it is neither MariaDB nor MySQL. `path` has `/` between its parts.
pub(crate) fn other_system_in_path(path: &str) -> Option<&'static str> {
    let path = normalize_sql_server_name(path.to_ascii_lowercase());
    let mut parts = path.rsplit('/');
    let name = parts.next().unwrap_or_default();
    let stem = name.strip_suffix(".sql").unwrap_or(name);
    // A word between dots says it, also beside others: `0001_users.postgres.up.sql`.
    let dotted = stem.split('.').skip(1).find_map(system);
    let ending = || if is_version(stem) { None } else { system_of_last_word(stem) };
    let stem = dotted.or_else(|| system_of_whole_name(stem)).or_else(|| system_of_first_word(stem)).or_else(ending);
    // What is above may be somebody's home.
    let found = stem.or_else(|| parts.take(6).find_map(system_of_folder));
    found.filter(|system| *system != OUR_SYSTEM)
}

/// Whether any word of a path is the name of another system, whatever it means there.
pub(super) fn mentions_other_system(path: &str) -> bool {
    let path = normalize_sql_server_name(path.to_ascii_lowercase());
    path.split(|char: char| !char.is_alphanumeric()).filter_map(system).any(|system| system != OUR_SYSTEM)
}

/// `SQL_SERVER` is `sqlserver`. `mysql-server` is not.
fn normalize_sql_server_name(mut path: String) -> String {
    for name in ["sql_server", "sql-server", "sql server", "ms_sql", "ms-sql"] {
        let begins_word = |at: &usize| !path[..*at].ends_with(|letter: char| letter.is_ascii_alphabetic());
        if let Some(at) = path.match_indices(name).map(|(at, _)| at).find(begins_word) {
            path.replace_range(at..at + name.len(), "sqlserver");
        }
    }
    path
}

/// What a text shows of the system that it is for.
#[derive(Clone, Copy, Debug, Default)]
pub struct Signs {
    /// Another one than MariaDB, if nothing speaks for MariaDB.
    foreign: Option<&'static str>,
    /// Something in it is read by MariaDB, MySQL and what imitates them alone.
    pub(super) ours: bool,
    /// A system that imitates MySQL, where a statement begins as MariaDB and MySQL have none.
    pub(super) refused: Option<&'static str>,
}

impl Signs {
    /// Reads the beginning of a text.
    pub fn of(text: &str) -> Self {
        let start = (0..=text.len().min(MAX_SCANNED_BYTES)).rev().find_map(|end| text.get(..end)).unwrap_or_default();
        let text = without_comments(start).to_ascii_lowercase();
        let found = signs_in(&text);
        let has = |sign: &&&str| found.contains(*sign);
        let foreign = |(_, signs): &&(&str, &[&str])| {
            let mut found = signs.iter().filter(has);
            found.next().is_some_and(|first| CONCLUSIVE_SIGNS.contains(first) || found.next().is_some())
        };
        let begins = |sign: &&str| has(&sign) && text.lines().any(|line| line.trim_ascii_start().starts_with(sign));
        let never = NEVER_MARIADB_SIGNS.iter().find(|(_, signs)| signs.iter().any(|sign| has(&sign)));
        let foreign = never.or_else(|| OTHER_SYSTEM_SIGNS.iter().find(foreign)).map(|(system, _)| *system);
        let is_shared = |sign: &str| foreign.is_some_and(|system| SHARED_SIGNS.contains(&(system, sign)));
        Self {
            foreign,
            ours: never.is_none() && OUR_SIGNS.iter().any(|sign| has(&sign) && !is_shared(sign)),
            refused: H2_ONLY_SIGNS.iter().any(begins).then_some("H2"),
        }
    }

    /// The system that the text is written for, where it is certain that MariaDB does not read it.
    pub fn system(self) -> Option<&'static str> {
        self.foreign.filter(|_| !self.ours)
    }
}

/// The signs of all lists that stand in a text, found in one pass.
fn signs_in(text: &str) -> Vec<&str> {
    static SEARCH: LazyLock<Option<AhoCorasick>> = LazyLock::new(|| {
        let foreign = OTHER_SYSTEM_SIGNS.iter().chain(NEVER_MARIADB_SIGNS).flat_map(|(_, signs)| *signs);
        // It fails only for billions of bytes of signs.
        AhoCorasick::new(foreign.chain(H2_ONLY_SIGNS).chain(OUR_SIGNS)).ok()
    });
    let mut found = Vec::new();
    for place in SEARCH.iter().flat_map(|search| search.find_overlapping_iter(text)) {
        let sign = &text[place.range()];
        if !found.contains(&sign) {
            found.push(sign);
        }
    }
    found
}

/// Drops the comments that begin a line: people and generators put names in backticks there, for any system. The system is not known yet,
/// so no lexer can read the text.
fn without_comments(text: &str) -> String {
    let (mut code, mut rest) = (String::with_capacity(text.len()), text);
    while let Some(line) = rest.split_inclusive('\n').next() {
        let start = line.trim_ascii_start();
        if start.starts_with("/*") && !start.starts_with("/*!") && !start.starts_with("/*M!") {
            rest = rest.split_once("*/").map_or("", |(_, after)| after);
            continue;
        }
        code.push_str(if start.starts_with("--") { "\n" } else { line });
        rest = &rest[line.len()..];
    }
    code
}

/// Whether a condition such as `.mysql` or `dialect == "sqlite"` is about MariaDB and MySQL, or about another system.
pub(super) fn is_condition_for_mariadb(condition: &str) -> Option<bool> {
    let condition = condition.to_ascii_lowercase();
    let mut words = condition.split(|char: char| !char.is_ascii_alphanumeric()).filter(|word| !word.is_empty());
    let negated = condition.contains('!') || words.clone().any(|word| matches!(word, "not" | "ne" | "or"));
    let named = words.find_map(|word| system(word.strip_prefix("is").unwrap_or(word)))?;
    (!negated).then_some(named == OUR_SYSTEM)
}

/// `postgres84` is one, too.
fn system(word: &str) -> Option<&'static str> {
    let plain = word.trim_end_matches(|letter: char| letter.is_ascii_digit());
    NAMES.iter().find(|(_, names)| names.contains(&word) || names.contains(&plain)).map(|(system, _)| *system)
}

fn system_of_folder(name: &str) -> Option<&'static str> {
    // `SqliteMigrations`
    let glued = || system(name.strip_suffix("migrations")?);
    system_of_whole_name(name).or_else(glued).or_else(|| {
        if is_version(name) { None } else { system_of_last_word(name).or_else(|| system_of_first_word(name)) }
    })
}

/// After a version comes what the migration is about: `0012_import_from_sqlite`.
fn is_version(name: &str) -> bool {
    name.trim_start_matches(['v', 'r', 'u']).starts_with(|letter: char| letter.is_ascii_digit())
}

/// `postgres`, `schema-sqlite`: nothing but the name of a system, and words that say nothing else.
fn system_of_whole_name(name: &str) -> Option<&'static str> {
    let mut found = None;
    for word in name.split(['-', '_', '.', ' ']).filter(|word| !word.is_empty()) {
        match system(word) {
            Some(system) if found.is_none() => found = Some(system),
            _ if NEUTRAL_WORDS.contains(&word) || word.bytes().all(|byte| byte.is_ascii_digit()) => {}
            _ => return None,
        }
    }
    found
}

/// `auth-jdbc-postgresql`
fn system_of_last_word(name: &str) -> Option<&'static str> {
    name.rsplit_once(['-', '_', '.']).and_then(|(_, last)| unambiguous_system(last))
}

/// `postgresql_registry_init`
fn system_of_first_word(name: &str) -> Option<&'static str> {
    name.split_once(['-', '_', '.']).and_then(|(first, _)| unambiguous_system(first))
}

/// What is a word of everyday language as well may mean something else beside other words.
fn unambiguous_system(word: &str) -> Option<&'static str> {
    system(word).filter(|_| !matches!(word, "oracle" | "ora" | "cassandra" | "snowflake" | "pg"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn paths_name_systems() {
        for (path, system) in [
            ("users.postgres.up.sql", Some("PostgreSQL")),
            ("users.mysql.up.sql", None),
            ("db/postgres/0001_users.sql", Some("PostgreSQL")),
            ("db/sqlite3/mysql/0001_users.sql", None),
            ("migrations/postgresql-migrations/1.0/a.sql", Some("PostgreSQL")),
            ("schema-sqlite.sql", Some("SQLite")),
            ("modules/auth-jdbc-sqlserver/schema/001-create.sql", Some("SQL Server")),
            ("postgresql_registry_init.sql", Some("PostgreSQL")),
            ("schema/postgresql/v12/visibility/versioned/v1.3/a.sql", Some("PostgreSQL")),
            ("upgrade/1.3_to_1.4/postgres84.sql", Some("PostgreSQL")),
            ("upgrade/1.3_to_1.4/mariadb10.sql", None),
            ("schema/pgsql-legacy-changes/upgrade-2.sql", Some("PostgreSQL")),
            ("sql/shop_h2.sql", Some("H2")),
            ("20240131_add_sqlite/up.sql", None),
            ("20240131_add_sqlite.sql", None),
            ("modules/price-oracle/schema/001-create.sql", None),
            ("0003_add_oracle.sql", None),
            ("V3__oracle_prices.sql", None),
            ("db/oracle-prices/1.sql", None),
            ("mysql/init.sql", None),
            ("SqliteMigrations/Scripts/2024-01-01_a.sql", Some("SQLite")),
        ] {
            assert_eq!(other_system_in_path(path), system, "{path}");
        }
    }

    #[test]
    fn texts_show_systems() {
        for (text, system) in [
            ("CREATE TABLE t (id BIGSERIAL, at TIMESTAMPTZ)", Some("PostgreSQL")),
            ("CREATE FUNCTION f() RETURNS trigger AS $$ BEGIN END $$ LANGUAGE plpgsql", Some("PostgreSQL")),
            ("PRAGMA foreign_keys=off;", Some("SQLite")),
            ("CREATE TABLE `t` (`a` Int64) ENGINE = ReplacingMergeTree ORDER BY (a);", Some("ClickHouse")),
            // A mistake in a file for MariaDB is a real mistake, and must be reported.
            ("CREATE TABLE z (id INTEGER PRIMARY KEY AUTOINCREMENT)", None),
            ("CREATE TABLE t (id BIGSERIAL, at TIMESTAMPTZ) ENGINE=InnoDB", None),
            ("SET sql_mode=ORACLE; ALTER TABLE t ADD v VARCHAR2(20), ADD n NUMBER(10)", None),
            ("ALTER TABLE t ADD COLUMN a INT", None),
            ("ALTER TABLE [dbo].[t] ADD [a] TINYINT", Some("SQL Server")),
            ("INSERT INTO t SELECT ROW_NUMBER() OVER (), CAST(1 AS TINYINT) FROM DUAL", None),
        ] {
            assert_eq!(Signs::of(text).system(), system, "{text}");
        }
    }

    #[test]
    fn a_name_may_be_written_in_two_words() {
        assert_eq!(other_system_in_path("db/SQL_SERVER/V1__init___SQL_SERVER.sql"), Some("SQL Server"));
        assert_eq!(other_system_in_path("schema-ms-sql.sql"), Some("SQL Server"));
        assert_eq!(other_system_in_path("mysql-server/V1__init.sql"), None);
        assert_eq!(other_system_in_path("items_sql/V1__init.sql"), None);
    }

    #[test]
    fn comments_say_nothing_of_the_system() {
        let system = |text| Signs::of(text).system();
        assert_eq!(system("/*\n You drop `t`.\n*/\n-- `u` too\nCREATE EXTENSION x;"), Some("PostgreSQL"));
        assert_eq!(system("-- was plpgsql\nDROP TABLE t;"), None);
        assert!(Signs::of("/*!40101 SET NAMES latin1 */;").ours);
    }
}
