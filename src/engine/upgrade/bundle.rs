//! Support bundles: JSON files with a node's variables, status, schema fingerprints and error log during an upgrade.

use std::io::Write;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use super::observe::Everything;
use super::schema_fingerprint::Fingerprints;

/// Variables that may hold secrets.
const SECRET_VARIABLES: &[&str] = &["wsrep_sst_auth", "ssl_passphrase", "password", "secret"];

/// The folder that holds the support files of one upgrade run.
pub(super) struct Bundle {
    dir: PathBuf,
}

impl Bundle {
    pub(super) fn new(parent: &Path, run: &str) -> Self {
        Self { dir: parent.join(format!("schema-upgrade-{run}")) }
    }

    pub(super) fn dir(&self) -> &Path {
        &self.dir
    }

    /// Only the owner may read the folder, because an error log can contain row data.
    fn make_dir(&self) -> std::io::Result<()> {
        std::fs::DirBuilder::new().recursive(true).mode(0o700).create(&self.dir)
    }

    pub(super) fn commands_log(&self, node: &str) -> PathBuf {
        self.dir.join(format!("{node}-commands.log"))
    }

    /// Appends a line that a command has printed on the node's host.
    pub(super) fn log(&self, node: &str, line: &str) -> std::io::Result<()> {
        self.make_dir()?;
        writeln!(std::fs::File::options().create(true).append(true).open(self.commands_log(node))?, "{line}")
    }

    /// Writes what is known of a node. `moment` distinguishes the files of one node: `before`, `after`, `failed`.
    pub(super) fn write(
        &self,
        node: &str,
        said: &Everything,
        moment: &str,
        schema: Option<&Fingerprints>,
        log: &Result<String, String>,
    ) -> Result<PathBuf, String> {
        let file = self.dir.join(format!("{node}-{moment}.json"));
        let hidden = |name: &str| SECRET_VARIABLES.iter().any(|secret| name.contains(secret));
        let variables: serde_json::Map<String, Value> = said
            .variables
            .iter()
            .map(|(name, value)| {
                (name.clone(), if hidden(name) && !value.is_empty() { json!("(hidden)") } else { json!(value) })
            })
            .collect();
        let tail: Vec<&str> = log.as_deref().map(|text| text.lines().rev().take(500).collect()).unwrap_or_default();
        let body = json!({
            "v": 1,
            "node": node,
            "moment": moment,
            "taken": jiff::Timestamp::now().to_string(),
            "version": said.variables.get("version"),
            "provider": said.status.get("wsrep_provider_version"),
            "schema": schema,
            "variables": variables,
            "status": said.status,
            "log": tail.into_iter().rev().collect::<Vec<_>>(),
            "log_unread": log.as_ref().err(),
        });
        let written =
            self.make_dir().and_then(|()| std::fs::write(&file, serde_json::to_vec_pretty(&body).unwrap_or_default()));
        written.map_err(|error| format!("{} could not be written: {error}", file.display()))?;
        Ok(file)
    }
}
