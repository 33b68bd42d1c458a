//! Every command gets its settings here, and says by that whether it changes something.

use super::Global;
use super::terminal::live_view;
use crate::cluster::Connector;
use crate::config::{ConfigError, ConnectionArgs, PasswordSource, Settings};
use crate::failure::Failure;
use crate::plan::accounts::{AccountKind, Servers};
use crate::sql::ServerVersion;

impl Global {
    /// The settings of a command that only looks.
    pub(super) fn settings(&self, connection: &ConnectionArgs) -> Result<Settings, ConfigError> {
        let mut settings = Settings::load(self.config.as_deref(), connection)?;
        settings.read_only = self.read_only;
        // A password command may ask too, as gpg does.
        if matches!(settings.login.password, PasswordSource::Prompt | PasswordSource::Command(_)) {
            live_view::wait_for_login();
        }
        Ok(settings)
    }

    /// Finds the nodes. What the command waits for there shows in its picture.
    pub(super) async fn connect(&self, settings: &Settings) -> Result<Connector, Failure> {
        Ok(Connector::open(settings).await?.with_progress(self.recorder.clone()))
    }

    /// The settings of a command that changes something. `what` it does stands before "changes".
    ///
    /// # Errors
    /// With --read-only (exit 3): says what the command would need.
    pub(super) fn settings_to_change(
        &self,
        command: &str,
        instead: &str,
        connection: &ConnectionArgs,
    ) -> Result<Settings, Failure> {
        if self.read_only {
            // The names of privileges are the same on every version of today.
            let servers = Servers { oldest: ServerVersion::new(11, 8, 0), trusts_creators: false };
            let all = AccountKind::Change.privileges(servers).join(", ");
            let needs = format!(
                "It would need an account with: {all}. docs/deploy/privileges-and-security.md says which of them for what."
            );
            return Err(read_only_refusal(command, instead, needs));
        }
        let connection = ConnectionArgs { to_change: true, ..connection.clone() };
        Ok(self.settings(&connection)?)
    }
}

/// The refusal of a command that would change something; `instead` is one that does not. `needs` says what it would take.
pub(super) fn read_only_refusal(command: &str, instead: &str, needs: impl Into<String>) -> Failure {
    Failure::refused(format!("`{command}` writes, and --read-only forbids it. Nothing was changed."))
        .hint(needs)
        .next(instead)
}
