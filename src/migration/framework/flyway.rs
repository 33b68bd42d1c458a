//! Flyway's settings for one script, which stand beside it: `V4__x.sql.conf`.

use super::Reading;
use super::placeholder::{find, value_of};
use crate::migration::{Cause, Obstacle};
use crate::sql::spliced;

/// What the settings say.
#[derive(Debug)]
pub(crate) struct ScriptConfig {
    /// `shouldExecute`.
    pub(crate) runs: bool,
    /// `placeholderReplacement`.
    pub(crate) has_placeholders: bool,
    /// `executeInTransaction`.
    pub(crate) has_transaction: bool,
    /// The first setting that is not understood.
    pub(crate) fault: Option<Obstacle>,
}

/// Reads the settings of the script `text` at `path`.
pub(crate) fn script_config(path: &str, text: &str, reading: &Reading) -> ScriptConfig {
    let mut config = ScriptConfig { runs: true, has_placeholders: true, has_transaction: true, fault: None };
    for (number, line) in reading.script_config.iter().flat_map(|settings| settings.lines()).enumerate() {
        let line = line.trim();
        if line.is_empty() || line.starts_with(['#', '!']) {
            continue;
        }
        if let Err((cause, why)) = config.apply_setting(line, text, reading) {
            config.fault.get_or_insert(Obstacle::new(0..0, cause, format!("Line {} of {path}.conf {why}", number + 1)));
        }
    }
    config
}

impl ScriptConfig {
    fn apply_setting(&mut self, line: &str, text: &str, reading: &Reading) -> Result<(), (Cause, String)> {
        let (key, value) = line.split_once(['=', ':']).map_or((line, ""), |(key, value)| (key.trim(), value.trim()));
        let unknown = || {
            (
                Cause::Text,
                format!(
                    "is not understood: `{key}` may decide what runs. Correct it, or use `schema migrate -- flyway migrate`."
                ),
            )
        };
        let switch = |value: &str| value.to_ascii_lowercase().parse::<bool>().map_err(|_| unknown());
        match key.to_ascii_lowercase().as_str() {
            "executeintransaction" => self.has_transaction = switch(value)?,
            "placeholderreplacement" => self.has_placeholders = switch(value)?,
            "encoding" if text.is_ascii() || value.to_ascii_lowercase().starts_with("utf") => {}
            "encoding" => return Err((Cause::Text, format!("says that the script is in {value}. Save it as UTF-8."))),
            "shouldexecute" => {
                let mut edits = Vec::new();
                for (span, name) in find(value).filter(|(span, _)| value[span.clone()].starts_with("${")) {
                    let missing = || {
                        format!("decides by `${{{name}}}` whether the script runs. Add `--placeholder {name}=VALUE`.")
                    };
                    edits.push((span, value_of(&reading.values, name).ok_or_else(|| (Cause::Condition, missing()))?));
                }
                let condition = spliced(value, edits);
                self.runs = match (condition.split_once("=="), condition.split_once("!=")) {
                    _ if condition.contains(['&', '|', '(']) || condition.matches('=').count() > 2 => {
                        return Err((
                            Cause::Condition,
                            "has a condition that only Flyway evaluates. Use `schema migrate -- flyway migrate`."
                                .to_owned(),
                        ));
                    }
                    (Some((left, right)), _) => left.trim() == right.trim(),
                    (_, Some((left, right))) => left.trim() != right.trim(),
                    _ => switch(&condition)?,
                };
            }
            _ => return Err(unknown()),
        }
        Ok(())
    }
}
