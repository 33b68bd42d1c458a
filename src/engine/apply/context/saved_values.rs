//! Captures a session's user variables and `LAST_INSERT_ID()` as a SET statement that restores them in another session.

use crate::sql::{may_hold_secret, quote_name};

/// The query for the names and types of the session's user variables.
pub(crate) const VARIABLE_NAMES_QUERY: &str =
    "SELECT variable_name, variable_type FROM information_schema.user_variables";

/// The answer to a query, as text.
type Texts = [Vec<Option<String>>];

/// A session's user variables and `LAST_INSERT_ID()`.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct SavedValues {
    /// The SET statement. It reads the same in every `sql_mode`.
    pub(crate) script: String,
    pub(crate) last_id: u64,
    /// The same without the variables whose name or value looks like a secret, and the names of those.
    pub(crate) public_script: String,
    pub(crate) secret_names: Vec<String>,
    names: Vec<String>,
}

impl SavedValues {
    /// The query for the full values of the variables listed by [`VARIABLE_NAMES_QUERY`]. `information_schema` would truncate long ones.
    pub(crate) fn query(names: &Texts) -> String {
        let one = |(name, _): (&str, &str)| {
            format!(", HEX(CAST(@{0} AS BINARY)), CHARSET(@{0}), COLLATION(@{0})", quote_name(name))
        };
        format!("SELECT LAST_INSERT_ID(){}", variables(names).map(one).collect::<String>())
    }

    /// Builds the restoring SET from the result rows of [`VARIABLE_NAMES_QUERY`] and [`Self::query`].
    pub(crate) fn of(names: &Texts, values: &Texts) -> Self {
        let row = values.first().map(Vec::as_slice).unwrap_or_default();
        let last_id = row.first().and_then(|id| id.as_deref()?.parse().ok()).unwrap_or(0);
        let script = format!("SET SESSION last_insert_id = {last_id}");
        let mut saved = Self { public_script: script.clone(), script, last_id, ..Self::default() };
        for ((name, kind), value) in variables(names).zip(row.get(1..).unwrap_or_default().chunks(3)) {
            let [Some(hex), Some(charset), Some(collation)] = value else {
                saved.assign(name, "NULL", false);
                continue;
            };
            let bytes = (0..hex.len() / 2).filter_map(|at| u8::from_str_radix(hex.get(2 * at..2 * at + 2)?, 16).ok());
            let text = String::from_utf8_lossy(&bytes.collect::<Vec<u8>>()).into_owned();
            let literal = match kind {
                "INT" => text.clone(),
                "INT UNSIGNED" => format!("CAST({text} AS UNSIGNED)"),
                "DECIMAL" if text.contains('.') => text.clone(),
                "DECIMAL" => format!("CAST({text} AS DECIMAL(65))"),
                "DOUBLE" => format!("CAST({text} AS DOUBLE)"),
                _ => format!("_{charset} x'{hex}' COLLATE {}", quote_name(collation)),
            };
            saved.assign(name, &literal, may_hold_secret(&format!("SET @{name} = ''")) || may_hold_secret(&text));
        }
        saved
    }

    /// The SET that restores these values in their own session, which has the `later` ones now.
    pub(crate) fn script_after(&self, later: &Self) -> String {
        let new = later.names.iter().filter(|name| !self.names.contains(name));
        new.fold(self.script.clone(), |script, name| format!("{script}, @{} = NULL", quote_name(name)))
    }

    fn assign(&mut self, name: &str, literal: &str, is_secret: bool) {
        self.names.push(name.to_owned());
        let assignment = format!(", @{} = {literal}", quote_name(name));
        self.script += &assignment;
        match is_secret {
            true => self.secret_names.push(name.to_lowercase()),
            false => self.public_script += &assignment,
        }
    }
}

/// The names and types of the user variables, without this program's session marker.
fn variables(names: &Texts) -> impl Iterator<Item = (&str, &str)> {
    let all = names.iter().filter_map(|row| Some((row.first()?.as_deref()?, row.get(1)?.as_deref()?)));
    all.filter(|(name, _)| {
        crate::plan::OWN_SESSION_VARIABLE.strip_prefix('@') != Some(name) && *name != "galera_schema_bytes"
    })
}
