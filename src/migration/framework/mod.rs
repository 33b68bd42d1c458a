//! Which framework a file belongs to. That is decided once, from what only that framework has; then its marks alone count.

pub(super) mod flyway;
pub(super) mod flyway_settings;
pub(super) mod layout;
pub(super) mod lines;
pub(super) mod liquibase;
pub(super) mod marks;
mod notes;
pub(super) mod own_tables;
pub(super) mod placeholder;
pub(super) mod transaction;

use std::collections::BTreeMap;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use self::lines::Line;
use super::names;

/// A way to write migrations.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "&'static str", try_from = "String")]
pub enum Framework {
    /// No comment and no name means anything.
    #[default]
    Plain,
    /// Comments say "up" and "down": rambler, node-pg-migrate, shmig, and people.
    Comments,
    Flyway,
    /// Liquibase's formatted SQL.
    Liquibase,
    Dbmate,
    Goose,
    SqlMigrate,
    Micrate,
    /// MyBatis Migrations, and dbdeploy.
    MyBatis,
    /// Play's evolutions.
    Play,
    /// golang-migrate, sqlx and Migratus.
    GolangMigrate,
    Diesel,
    Postgrator,
    Sqitch,
}

/// Each with its name in messages, and the names that may be typed. Programs get the first of these.
const NAMES: &[(Framework, &str, &[&str])] = &[
    (Framework::Plain, "plain SQL", &["plain", "drizzle"]),
    (Framework::Comments, "SQL with up and down comments", &["comments", "rambler", "node-pg-migrate", "shmig"]),
    (Framework::Flyway, "Flyway", &["flyway"]),
    (Framework::Liquibase, "Liquibase", &["liquibase"]),
    (Framework::Dbmate, "dbmate", &["dbmate"]),
    (Framework::Goose, "goose", &["goose"]),
    (Framework::SqlMigrate, "sql-migrate", &["sql-migrate"]),
    (Framework::Micrate, "micrate", &["micrate"]),
    (Framework::MyBatis, "MyBatis Migrations", &["mybatis", "dbdeploy"]),
    (Framework::Play, "Play", &["play"]),
    (Framework::GolangMigrate, "golang-migrate", &["golang-migrate", "sqlx", "migratus"]),
    (Framework::Diesel, "diesel", &["diesel"]),
    (Framework::Postgrator, "postgrator", &["postgrator"]),
    (Framework::Sqitch, "sqitch", &["sqitch"]),
];

impl Framework {
    /// Whether its runner sends CR LF as LF, also inside a literal. Sqitch and people run the `mariadb` client, which does.
    pub(super) fn drops_carriage_returns(self) -> bool {
        match self {
            Self::Plain
            | Self::Comments
            | Self::Sqitch
            | Self::Liquibase
            | Self::Goose
            | Self::SqlMigrate
            | Self::MyBatis
            | Self::Play => true,
            Self::Flyway | Self::Dbmate | Self::Micrate | Self::GolangMigrate | Self::Diesel | Self::Postgrator => {
                false
            }
        }
    }

    /// Its name in a sentence.
    pub fn title(self) -> &'static str {
        NAMES.iter().find(|(framework, ..)| *framework == self).map_or("", |(_, title, _)| title)
    }
}

impl From<Framework> for &'static str {
    fn from(framework: Framework) -> Self {
        NAMES.iter().find(|(known, ..)| *known == framework).map_or("", |(.., typed)| typed[0])
    }
}

impl FromStr for Framework {
    type Err = String;

    fn from_str(name: &str) -> Result<Self, String> {
        let wanted = name.trim().to_ascii_lowercase().replace('_', "-");
        NAMES.iter().find(|(.., typed)| typed.contains(&wanted.as_str())).map(|(framework, ..)| *framework).ok_or_else(
            || {
                let all: Vec<&str> = NAMES.iter().flat_map(|(.., typed)| *typed).copied().collect();
                format!("`{name}` is no framework that is known; write one of {}", all.join(", "))
            },
        )
    }
}

impl TryFrom<String> for Framework {
    type Error = String;

    fn try_from(name: String) -> Result<Self, String> {
        name.parse()
    }
}

/// What shows the framework of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Evidence {
    /// The command line or the configuration names it.
    Setting,
    /// The file's first line.
    Header,
    /// The file's name, or that of a file beside it.
    Name,
    /// Comments that only this framework has.
    Marks,
    /// Nothing does.
    None,
}

/// What is known of a file besides its name and its text.
#[derive(Clone, Debug, Default)]
pub struct Reading {
    /// The framework that the user has named.
    pub framework: Option<Framework>,
    /// The values of placeholders.
    pub values: BTreeMap<String, String>,
    /// What `NAME.conf` beside it holds: Flyway's settings for this script.
    pub script_config: Option<String>,
    /// Its folder shows that it is one of Flyway's.
    pub is_among_flyways: bool,
    /// It is called `x_down.sql` or the like, and `x_up.sql` or `x.sql` stands beside it.
    pub undoes_neighbour: bool,
    /// A person gave it, so its line ends are read as its usual runner would. SQL from a program keeps every byte.
    pub is_script: bool,
}

/// Decides whose file this is. `lines` are the comment lines of `text`.
pub(super) fn decide(path: &str, text: &str, lines: &[Line<'_>], reading: &Reading) -> (Framework, Evidence) {
    if let Some(framework) = reading.framework {
        return (framework, Evidence::Setting);
    }
    let comments = || lines.iter().filter(|line| !line.is_quoted);
    let first = comments().next().filter(|line| text[..line.start].trim_start_matches('\u{feff}').trim().is_empty());
    if first.is_some_and(liquibase::is_header) {
        return (Framework::Liquibase, Evidence::Header);
    }
    let configured = (reading.script_config.is_some() || reading.is_among_flyways).then_some(Framework::Flyway);
    if let Some(framework) = configured.or(names::read(path).framework) {
        return (framework, Evidence::Name);
    }
    if let Some((framework, _)) = comments().find_map(marks::read) {
        return (framework, Evidence::Marks);
    }
    if comments().any(|line| liquibase::is_header(line) || liquibase::is_changeset(line)) {
        return (Framework::Liquibase, Evidence::Marks);
    }
    // `-- Deploy shop:orders to mysql`
    match first.map(Line::words).as_deref().map(|words| words.split(' ').collect::<Vec<_>>()).as_deref() {
        Some(["deploy", change, "to", "mysql"]) if change.contains(':') => (Framework::Sqitch, Evidence::Header),
        _ => (Framework::Plain, Evidence::None),
    }
}
