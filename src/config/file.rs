//! The shape of `schema.toml`, key by key, before anything is interpreted.

use std::collections::BTreeMap;
use std::path::Path;

use serde::Deserialize;
use toml::Spanned;

use super::{ConfigError, suggest};
use crate::lint::LintConfig;
use crate::migration::Framework;
use crate::sql::stray_character_advice;

/// A text and where it stands.
pub(super) type Text = Spanned<String>;

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct File {
    #[serde(default)]
    pub(super) cluster: Cluster,
    #[serde(default)]
    pub(super) balancer: Vec<Spanned<Balancer>>,
    #[serde(default)]
    pub(super) policy: Policy,
    #[serde(default)]
    pub(super) upgrade: Upgrade,
    #[serde(default)]
    pub(super) lint: LintConfig,
    #[serde(default)]
    pub(super) journal: Journal,
    #[serde(default)]
    pub(super) notify: Notify,
    #[serde(default)]
    pub(super) migrations: Migrations,
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Migrations {
    pub(super) framework: Option<Framework>,
    #[serde(default)]
    pub(super) include: Vec<String>,
    #[serde(default)]
    pub(super) exclude: Vec<String>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Cluster {
    #[serde(default)]
    pub(super) nodes: Vec<Spanned<Node>>,
    pub(super) node: Option<Text>,
    pub(super) defaults_file: Option<Text>,
    pub(super) change_defaults_file: Option<Text>,
    pub(super) user: Option<Text>,
    pub(super) password_file: Option<Text>,
    pub(super) password_command: Option<Text>,
    pub(super) tls: Option<Text>,
    pub(super) ca: Option<Text>,
    pub(super) cert: Option<Text>,
    pub(super) key: Option<Text>,
    pub(super) connect_timeout: Option<Text>,
    pub(super) query_timeout: Option<Text>,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Node {
    pub(super) name: Option<Text>,
    pub(super) address: Text,
}

/// One text, or a list of them. The place is that of the whole value: serde loses the places inside of an untagged enum.
#[derive(Debug, Deserialize)]
pub(super) struct OneOrMany(Spanned<Texts>);

#[derive(Debug, Deserialize)]
#[serde(untagged)]
enum Texts {
    One(String),
    Many(Vec<String>),
}

impl OneOrMany {
    /// The text, when it is not a list.
    pub(super) fn as_one(&self) -> Option<&str> {
        match self.0.get_ref() {
            Texts::One(text) => Some(text),
            Texts::Many(_) => None,
        }
    }

    pub(super) fn into_vec(self) -> Vec<Text> {
        let span = self.0.span();
        let texts = match self.0.into_inner() {
            Texts::One(text) => vec![text],
            Texts::Many(texts) => texts,
        };
        texts.into_iter().map(|text| Spanned::new(span.clone(), text)).collect()
    }
}

/// The keys of every kind; `load` knows which belong to which.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Balancer {
    pub(super) kind: Text,
    pub(super) name: Option<String>,
    pub(super) address: Option<OneOrMany>,
    pub(super) backend: Option<OneOrMany>,
    pub(super) servers: Option<BTreeMap<String, String>>,
    pub(super) master_cli: Option<bool>,
    pub(super) user: Option<Text>,
    pub(super) password_file: Option<Text>,
    pub(super) password_command: Option<Text>,
    pub(super) token_file: Option<Text>,
    pub(super) token_command: Option<Text>,
    pub(super) hostgroups: Option<Vec<u32>>,
    pub(super) ca: Option<Text>,
    pub(super) kubeconfig: Option<Text>,
    pub(super) context: Option<String>,
    pub(super) command: Option<OneOrMany>,
    pub(super) timeout: Option<Text>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Policy {
    pub(super) max_stall: Option<Text>,
    pub(super) quiet_wait: Option<Text>,
    pub(super) drain_timeout: Option<Text>,
    pub(super) close_unused: Option<Text>,
    pub(super) move_pools: Option<bool>,
    pub(super) ignore_users: Option<Vec<String>>,
    pub(super) after_drain_timeout: Option<Text>,
    pub(super) settle: Option<Text>,
    pub(super) min_serving: Option<usize>,
    pub(super) forbid: Option<Vec<Text>>,
    pub(super) keep_dropped: Option<Text>,
    pub(super) keep_old: Option<Text>,
    pub(super) definer: Option<String>,
    pub(super) verify_rows: Option<Text>,
    pub(super) confirm_delete_all: Option<bool>,
    pub(super) confirm_large_write_set: Option<bool>,
    pub(super) accept: Option<Vec<Text>>,
    pub(super) window: Option<Text>,
    pub(super) max_replica_lag: Option<Text>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Upgrade {
    pub(super) shell: Option<String>,
    pub(super) hosts: Option<BTreeMap<String, String>>,
    pub(super) prepare: Option<String>,
    pub(super) quick_timers: Option<bool>,
    pub(super) stop: Option<String>,
    pub(super) install: Option<String>,
    pub(super) configure: Option<String>,
    pub(super) check_config: Option<String>,
    pub(super) reboot: Option<String>,
    pub(super) offered: Option<String>,
    pub(super) log: Option<String>,
    pub(super) backup: Option<String>,
    pub(super) take_backup: Option<String>,
    pub(super) before_drain: Option<String>,
    pub(super) after_return: Option<String>,
    pub(super) warm_timeout: Option<Text>,
    pub(super) backup_file: Option<Text>,
    pub(super) backup_max_age: Option<Text>,
    pub(super) expected_away: Option<Text>,
    pub(super) join_timeout: Option<Text>,
    pub(super) bundles: Option<Text>,
    pub(super) start: Option<String>,
    pub(super) upgrade_tables: Option<String>,
    pub(super) settle: Option<Text>,
    pub(super) command_timeout: Option<Text>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Journal {
    pub(super) database: Option<Text>,
}

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Notify {
    pub(super) command: Option<String>,
}

pub(super) fn parse(path: &Path, text: &str) -> Result<File, ConfigError> {
    toml::from_str(text).map_err(|error| {
        let offset = error.span().map_or(0, |span| span.start);
        let line = text.get(offset..).and_then(|rest| rest.lines().next()).unwrap_or_default();
        let word = line.split([' ', '#', '"']).next().unwrap_or_default();
        if let Some((at, why)) = word.char_indices().find_map(|(at, char)| Some((at, stray_character_advice(char)?))) {
            return ConfigError::at(path, text, offset + at, why);
        }
        ConfigError::at(
            path,
            text,
            offset,
            wrong_brackets_message(error.message(), line).unwrap_or_else(|| explain_unknown_key(error.message())),
        )
    })
}

/// A header in the wrong number of brackets, for which serde has words about types.
fn wrong_brackets_message(message: &str, line: &str) -> Option<String> {
    let header = line.split(']').next()?.trim_start_matches('[').trim();
    let brackets = line.len() - line.trim_start_matches('[').len();
    let several = header == "balancer";
    match brackets {
        1 if several && message.starts_with("invalid type") => {
            Some(format!("write `[[{header}]]`: there may be several"))
        }
        2 if !several && message.starts_with("invalid type") => Some(format!("write `[{header}]`: there is only one")),
        _ => None,
    }
}

/// Serde's words for a value of the wrong type, without the names of types in this program.
fn without_rust_type_names(message: &str) -> String {
    const TYPES: [(&str, &str); 7] = [
        ("struct Node", "a table such as { name = \"n1\", address = \"10.0.0.1\" }"),
        ("struct Spanned", "a text"),
        ("a sequence", "a list, such as [\"a\", \"b\"]"),
        ("usize", "a whole number without quotes"),
        ("u64", "a whole number without quotes"),
        ("a boolean", "true or false without quotes"),
        ("a string", "a text in quotes"),
    ];
    let Some((given, expected)) =
        message.strip_prefix("invalid type: ").and_then(|rest| rest.split_once(", expected "))
    else {
        return message.to_owned();
    };
    let wanted = TYPES.iter().find(|(name, _)| expected.starts_with(name)).map_or(expected, |(_, words)| words);
    format!("{given} stands here, and it must be {wanted}")
}

/// Serde's words for an unknown key, with the key that was probably meant.
fn explain_unknown_key(message: &str) -> String {
    let mut quoted = message.split('`').skip(1).step_by(2);
    let Some(typed) = quoted.next().filter(|_| message.starts_with("unknown field")) else {
        return without_rust_type_names(message);
    };
    if typed == "password" {
        return "a password does not stand in schema.toml; use password_file, password_command, defaults_file, \
                MYSQL_PWD or --ask-pass"
            .to_owned();
    }
    let known: Vec<&str> = quoted.collect();
    match suggest::closest(typed, known.iter().copied()) {
        Some(meant) => format!("unknown key `{typed}`; did you mean `{meant}`?"),
        None => format!("unknown key `{typed}`; the keys here are {}", known.join(", ")),
    }
}
