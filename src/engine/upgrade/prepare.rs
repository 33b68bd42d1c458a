//! Everything that can fail and can be tried while a node still serves: the packages, the disk, the configuration.

use serde_json::json;

use super::hosts::{Command, LOSES_COMMANDS};
use super::observe;
use super::runner::Runner;
use super::steps::StepNote;
use crate::consent::Risk;
use crate::event::UpgradeEvent;
use crate::host::Outcome;
use crate::sql::ServerVersion;

/// The exit status with which `host.sh` says that a check is not possible on this host.
const NOT_CHECKED: Outcome = Outcome::Failed(3);

/// The key of the journal note with the options that switch a node's Galera on, and the words that choose its option files.
const GALERA_OPTIONS_NOTE_KEY: &str = "galera";

impl Runner<'_> {
    /// Prepares the node's host. Before the first node stops, prepares all hosts: a failure on the last one would leave mixed
    /// versions.
    pub(super) async fn prepare(&mut self, name: &str) -> StepNote {
        if self.hosts.uses_packages() && !self.touched {
            let turns = self.plan.turns();
            for later in turns.iter().skip_while(|turn| turn.node != name).skip(1) {
                self.prepare_one(&later.node).await?;
            }
        }
        self.prepare_one(name).await?;
        self.check_next_start(name).await
    }

    /// Looks again at what the plan has looked at: a turn may come days later, or in a process on another host.
    async fn check_next_start(&mut self, name: &str) -> StepNote {
        if self.plan.target.reboot {
            self.hosts.read_boot(name).await?.refuse_own_host(name)?;
        }
        let next = observe::next_start(self.connector, self.hosts, self.node(name)?).await;
        if !next.obstacles.is_empty() {
            self.require(
                Risk::CanStart,
                name,
                format!("{name} would not come back: {}. Fix that first.", next.obstacles.join("; ")),
            )?;
        }
        if !next.galera_options.is_empty() {
            self.write_note(name, GALERA_OPTIONS_NOTE_KEY, json!([next.galera_options, next.choosers])).await?;
        }
        self.require_changes(name, &next.changes, |changes| {
            format!(
                "A restart of {name} would change {changes}, which the plan has not shown. Fix its option files first."
            )
        })?;
        Ok(String::new())
    }

    /// Refuses to start a node whose option files have lost Galera since its stop. It would take writes that no other node gets.
    pub(super) async fn require_galera(&self, name: &str) -> Result<(), String> {
        let Some([options, choosers]) = self.read_note::<[Vec<String>; 2]>(name, GALERA_OPTIONS_NOTE_KEY) else {
            return Ok(());
        };
        let finished = self.hosts.require_galera(name, &options, &choosers).await;
        if finished.succeeded() {
            return Ok(());
        }
        Err(format!(
            "{name} was not started: {}. Put its settings back, and resume. A package may have renamed their file to .rpmsave.",
            finished.why()
        ))
    }

    /// Keeps the installed packages on the host, for a rollback.
    async fn keep_packages(&self, name: &str) {
        let Some(node) = self.plan.node(name) else { return };
        let version = node.version.as_deref().and_then(|text| text.parse::<ServerVersion>().ok());
        for (action, old, is_replaced) in [
            (&["keep"][..], version.map(|it| it.to_string()), self.plan.installs_server(name)),
            (&["provider", "keep"], node.provider.clone(), self.plan.provider_for(name).is_some()),
        ] {
            let (Some(old), true) = (old, is_replaced) else { continue };
            let kept = self.hosts.run_script_action(name, &[action, &[old.as_str()]].concat()).await;
            if !kept.succeeded() && kept.outcome != NOT_CHECKED {
                self.hint(name, format!("The packages of {old} could not be kept for a rollback: {}.", kept.why()));
            }
        }
    }

    async fn prepare_one(&self, name: &str) -> StepNote {
        let refused = |what: &str, why: String| format!("{what} on {name}: {why}. It serves as before.");
        let target = &self.plan.target;
        let installs = self.plan.installs_server(name);
        if installs && self.hosts.has(Command::Prepare) {
            let finished = self.command(name, Command::Prepare).await;
            if !finished.succeeded() {
                return Err(refused("The prepare command failed", finished.why()));
            }
            let seconds = finished.took.as_secs_f64();
            self.report(
                UpgradeEvent::Prepared { seconds },
                name,
                format!("{} is at hand after {seconds:.1} s.", target.text),
            );
        }
        if !self.hosts.is_configured(Command::Start) {
            let options = if self.hosts.is_configured(Command::Configure) { "configured-later" } else { "final" };
            let tried = self.hosts.run_script_action(name, &["try_start", options]).await;
            if !tried.succeeded() {
                return Err(refused("The server could not be started again", tried.why()));
            }
        }
        if !self.hosts.uses_packages() {
            return Ok(String::new());
        }
        if let Some(provider) = self.plan.provider_for(name) {
            let finished = self.action(name, &["provider", "prepare", provider]).await;
            if !finished.succeeded() {
                return Err(refused("The provider's package cannot be installed", finished.why()));
            }
        }
        if self.plan.has_rollback() {
            self.keep_packages(name).await;
        }
        if installs {
            self.prove_packages(name).await.map_err(|why| refused("The packages are not accepted", why))?;
        }
        if !target.restart && !self.hosts.is_configured(Command::UpgradeTables) {
            let login = self.hosts.run_script_action(name, &["try_login"]).await;
            if !login.succeeded() {
                return Err(refused("mariadb-upgrade could not run as root", login.why()));
            }
        }
        self.try_configuration(name).await.map_err(|why| refused("The configuration is not accepted", why))?;
        Ok(String::new())
    }

    /// Checks in the new packages' file lists that the host keeps the node's plugins, provider and SST scripts, and today's programs.
    async fn prove_packages(&self, name: &str) -> Result<(), String> {
        let target = &self.plan.target;
        let needed = observe::needed_files(self.connector, self.node(name)?, target.version).await;
        let needed = needed.map_err(|error| error.to_string())?;
        let arguments = Vec::from_iter(["prove", &target.text].into_iter().chain(needed.iter().map(String::as_str)));
        let proof = self.hosts.run_script_action(name, &arguments).await;
        for package in proof.stdout().lines().filter_map(|line| line.strip_prefix("added=")) {
            self.hint(name, format!("It also gets the package {package}, for files that it has or needs today."));
        }
        match proof.outcome {
            _ if proof.succeeded() => Ok(()),
            LOSES_COMMANDS => {
                let asked = self.require(
                    Risk::LostCommands,
                    name,
                    format!("{}. That is safe if nothing calls them.", proof.why()),
                );
                asked.map_err(|why| why.trim_end_matches('.').to_owned())
            }
            _ => {
                Err(format!("{}. With an `install` command of your own in [upgrade], this is not checked", proof.why()))
            }
        }
    }

    /// Has the target server version parse the node's configuration, while the old server still runs.
    async fn try_configuration(&self, name: &str) -> Result<(), String> {
        let unchecked =
            |why: &str| self.hint(name, format!("Its configuration is checked only after its stop: {why}."));
        if self.hosts.is_configured(Command::Configure) {
            unchecked("`configure` changes it then");
            return Ok(());
        }
        let plugins = observe::plugins(self.connector, self.node(name)?).await.map_err(|error| error.to_string())?;
        let target = &self.plan.target;
        let (action, version) = match self.plan.installs_server(name) {
            true => ("try_new", target.text.clone()),
            false => ("try_installed", target.version.to_string()),
        };
        let tried = self.hosts.run_script_action(name, &[action, &version, &plugins.join(";")]).await;
        if tried.outcome == NOT_CHECKED {
            unchecked("the new server does not run from its unpacked packages");
            return Ok(());
        }
        if !tried.succeeded() {
            return Err(tried.why());
        }
        // The provider's own trial needs the server's process, which may be hidden. The names can be checked without it.
        let Ok(facts) = self.look_at(name).await.facts else { return Ok(()) };
        let printed = tried.stdout();
        let options = printed.lines().find_map(|line| line.strip_prefix("provider-options=")).unwrap_or_default();
        let names = options.split(';').filter_map(|option| Some(option.split_once('=')?.0));
        // Options of TLS are listed only while it is on.
        let mut unknown =
            names.filter(|name| !facts.provider_options.contains_key(*name) && !name.starts_with("socket.ssl"));
        unknown.next().map_or(Ok(()), |name| Err(format!("the provider has no option `{name}`")))
    }
}
