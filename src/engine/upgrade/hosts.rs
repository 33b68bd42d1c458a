//! Runs the upgrade's commands on the nodes' hosts: those configured in `[upgrade]`, or else the defaults in `host.sh`.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::config::{Address, Node, Settings};
use crate::failure::Failure;
use crate::host::{Finished, Outcome, Output, Shell, Template, Values, quote};
use crate::upgrade::{Boot, JOIN_OPTIONS};

/// The exit status with which `host.sh` says that the node would work, but the host would lose commands.
pub(super) const LOSES_COMMANDS: Outcome = Outcome::Failed(4);
/// The timeout for a host command that only reads.
const READ_TIMEOUT: Duration = Duration::from_secs(30);
/// The script with the default for each command that is not configured.
const SCRIPT: &str = include_str!("host.sh");
/// The script that says what a server's next start will meet.
const INSPECT: &str = include_str!("inspect.sh");
/// The timeout for fetching the package lists and reading them.
const LISTS_TIMEOUT: Duration = Duration::from_secs(150);
const BOOT_ID: &str = "/proc/sys/kernel/random/boot_id";
/// The programs through which clients may reach the cluster.
const BALANCERS: [&str; 5] = ["haproxy", "proxysql", "maxscale", "keepalived", "glbd"];
/// How much of an error log is read, in bytes.
const LOG_BYTES: u64 = 2_000_000;

/// One of the commands of `[upgrade]`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Command {
    Prepare,
    Stop,
    Install,
    Configure,
    CheckConfig,
    Reboot,
    Start,
    UpgradeTables,
    Offered,
    Log,
    TakeBackup,
    BeforeDrain,
    AfterReturn,
}

/// The upgrade's commands, and the remote shell that runs them on each node's host.
#[derive(Debug)]
pub(super) struct Hosts {
    shell: Shell,
    /// The shell of this machine.
    local_shell: Shell,
    /// The commands that are configured in `[upgrade]`.
    commands: BTreeMap<Command, Template>,
    hosts: BTreeMap<String, String>,
    version: String,
    join_options: &'static str,
    limit: Duration,
    join_limit: Duration,
    /// A backup that takes longer is too old when it ends.
    backup_limit: Duration,
}

impl Hosts {
    /// Reads the templates of the configuration.
    pub(super) fn new<'a>(settings: &'a Settings, nodes: &[Node]) -> Result<Self, Failure> {
        let upgrade = &settings.upgrade;
        let unless_empty = |text: &'a String| Some(text).filter(|text| !text.trim().is_empty());
        let texts = [
            (Command::Prepare, "prepare", unless_empty(&upgrade.prepare)),
            (Command::Stop, "stop", upgrade.stop.as_ref()),
            (Command::Install, "install", upgrade.install.as_ref()),
            (Command::Configure, "configure", unless_empty(&upgrade.configure)),
            (Command::CheckConfig, "check_config", unless_empty(&upgrade.check_config)),
            (Command::Reboot, "reboot", upgrade.reboot.as_ref().and_then(unless_empty)),
            (Command::Start, "start", upgrade.start.as_ref()),
            (Command::UpgradeTables, "upgrade_tables", upgrade.upgrade_tables.as_ref()),
            (Command::Offered, "offered", unless_empty(&upgrade.offered)),
            (Command::Log, "log", unless_empty(&upgrade.log)),
            (Command::TakeBackup, "take_backup", unless_empty(&upgrade.take_backup)),
            (Command::BeforeDrain, "before_drain", unless_empty(&upgrade.before_drain)),
            (Command::AfterReturn, "after_return", unless_empty(&upgrade.after_return)),
        ];
        let wrong = |key: &str, error: &dyn std::fmt::Display| Failure::usage(format!("[upgrade] {key}: {error}."));
        let mut commands = BTreeMap::new();
        for (command, key, text) in texts {
            let Some(text) = text else { continue };
            let template = Template::parse(text).map_err(|error| wrong(key, &error))?;
            let needed = matches!(command, Command::Stop | Command::Install | Command::Start);
            if template.is_empty() && needed {
                return Err(wrong(key, &"it is empty, and there is no upgrade without it"));
            }
            commands.insert(command, template);
        }
        if let Some(stranger) = upgrade.hosts.keys().find(|name| !nodes.iter().any(|node| node.name == **name)) {
            return Err(wrong("hosts", &format!("there is no node `{stranger}`")));
        }
        let host = |node: &Node| match (upgrade.hosts.get(&node.name), &node.address) {
            (Some(host), _) => host.clone(),
            (None, Address::Tcp { host, .. }) => host.clone(),
            (None, Address::Unix(_)) => "localhost".to_owned(),
        };
        Ok(Self {
            shell: Shell::parse(&upgrade.shell).map_err(|error| wrong("shell", &error))?,
            local_shell: Shell::parse("sh -c").map_err(|error| wrong("shell", &error))?,
            commands,
            hosts: nodes.iter().map(|node| (node.name.clone(), host(node))).collect(),
            version: String::new(),
            join_options: if upgrade.quick_timers { JOIN_OPTIONS } else { "" },
            limit: upgrade.command_timeout,
            join_limit: upgrade.join_timeout,
            backup_limit: upgrade.backup_max_age.max(upgrade.command_timeout),
        })
    }

    pub(super) fn set_version(&mut self, version: &str) {
        version.clone_into(&mut self.version);
    }

    /// Whether the start command passes `{join_options}` to the server.
    pub(super) fn start_takes_join_options(&self) -> bool {
        self.commands.get(&Command::Start).is_none_or(Template::takes_join_options)
    }

    /// Makes the `{join_options}` placeholder empty.
    pub(super) fn clear_join_options(&mut self) {
        self.join_options = "";
    }

    /// Whether the host's package manager installs the server. With a custom `install` command, nothing is assumed about
    /// packages.
    pub(super) fn uses_packages(&self) -> bool {
        !self.commands.contains_key(&Command::Install)
    }

    /// Whether this command is configured in `[upgrade]`.
    pub(super) fn is_configured(&self, command: Command) -> bool {
        self.commands.contains_key(&command)
    }

    /// Whether this command exists, configured or by default.
    pub(super) fn has(&self, command: Command) -> bool {
        self.template(command).is_some_and(|template| !template.is_empty())
    }

    fn template(&self, command: Command) -> Option<Template> {
        let own = || match command {
            Command::Stop => Some(script_command(&["stop"])),
            Command::Reboot => Some(script_command(&["reboot"])),
            Command::Start => Some(script_command(&["start", self.join_options])),
            Command::UpgradeTables => Some(script_command(&["upgrade_tables"])),
            _ if !self.uses_packages() => None,
            Command::Prepare => Some(script_command(&["prepare", &self.version])),
            Command::Install => Some(script_command(&["install", &self.version])),
            Command::CheckConfig if self.is_configured(Command::Start) => {
                Some(script_command(&["check_config", "own-start"]))
            }
            Command::CheckConfig => Some(script_command(&["check_config"])),
            _ => None,
        };
        self.commands.get(&command).cloned().or_else(own)
    }

    pub(super) async fn run(&self, node: &str, command: Command, see: impl FnMut(&Output)) -> Finished {
        let template = self.template(command).unwrap_or_else(|| Template::literal(""));
        let limit = match command {
            Command::Offered | Command::Log => READ_TIMEOUT,
            // A service manager returns only after the node's state transfer.
            Command::Start => self.join_limit,
            Command::TakeBackup => self.backup_limit,
            _ => self.limit,
        };
        let is_local = matches!(command, Command::TakeBackup | Command::BeforeDrain | Command::AfterReturn);
        let shell = if is_local { &self.local_shell } else { &self.shell };
        shell.run(&template, self.values(node), limit, see).await
    }

    /// Runs an action of `host.sh`.
    pub(super) async fn run_script_action(&self, node: &str, arguments: &[&str]) -> Finished {
        self.shell.run(&script_command(arguments), self.values(node), self.limit, |_| {}).await
    }

    /// What the package manager has, by its present lists or by `fresh` ones.
    pub(super) async fn versions(&self, node: &str, fresh: bool) -> Finished {
        let command = script_command(&["versions", if fresh { "fresh" } else { "present" }]);
        self.shell.run(&command, self.values(node), LISTS_TIMEOUT, |_| {}).await
    }

    /// Runs `inspect.sh`.
    pub(super) async fn inspect(
        &self,
        node: &str,
        pid_file: &str,
        datadir: &str,
        plugins: &str,
        tries_provider: bool,
    ) -> Finished {
        let trial = if tries_provider { "try-provider" } else { "" };
        let unit = if self.is_configured(Command::Stop) && self.is_configured(Command::Start) { "" } else { "mariadb" };
        self.query_host(node, as_root_if_allowed(INSPECT, &[pid_file, datadir, plugins, unit, trial])).await
    }

    /// Fails unless the option files set these options. It needs no package, and no root.
    pub(super) async fn require_galera(&self, node: &str, options: &[String], choosers: &[String]) -> Finished {
        let options = options.join(" ");
        let mut arguments = vec!["require_galera", options.as_str()];
        arguments.extend(choosers.iter().map(String::as_str));
        self.query_host(node, as_root_if_allowed(SCRIPT, &arguments)).await
    }

    /// Makes a stopped server ask for an SST at its next start.
    pub(super) async fn remove_galera_state(&self, node: &str, folder: &str) -> Finished {
        self.query_host(node, as_root_if_allowed(r#"cd "$1" && rm -f grastate.dat gvwstate.dat"#, &[folder])).await
    }

    pub(super) async fn read_galera_state(&self, node: &str, folder: &str) -> Finished {
        self.query_host(node, as_root_if_allowed(r#"cat -- "$1/grastate.dat""#, &[folder])).await
    }

    /// Writes a file that the server can read.
    pub(super) async fn write_file(&self, node: &str, path: &str, text: &str) -> Finished {
        self.query_host(node, as_root_if_allowed(r#"umask 022; printf %s "$2" > "$1""#, &[path, text])).await
    }

    /// Copies the files with the logins of a node's replication connections into a private `folder` of its host. Fails unless there
    /// are `count` of them.
    pub(super) async fn save_sources(&self, node: &str, datadir: &str, folder: &str, count: usize) -> Finished {
        let script = r#"umask 077; to=$2 count=$3; set -- "$1"/master*.info; mkdir -p "$to" && cp -p "$@" "$to" && [ $# -ge "$count" ]"#;
        self.query_host(node, as_root_if_allowed(script, &[datadir, folder, &count.to_string()])).await
    }

    /// Puts those copies into the data folder, where it lacks them.
    pub(super) async fn put_sources_back(&self, node: &str, datadir: &str, folder: &str) -> Finished {
        let script = r#"cd "$2" && for file in master*.info; do [ -s "$1/$file" ] || cp -p "$file" "$1" || exit; done"#;
        self.query_host(node, as_root_if_allowed(script, &[datadir, folder])).await
    }

    /// Removes files and folders that the run has made.
    pub(super) async fn remove_files(&self, node: &str, paths: &[&str]) -> Finished {
        self.query_host(node, as_root_if_allowed(r#"rm -rf -- "$@""#, paths)).await
    }

    /// The state of the unit `mariadb`, such as `failed`, and the step within it. `None` where the site starts the server itself.
    pub(super) async fn unit_state(&self, node: &str) -> Option<(String, String)> {
        if self.is_configured(Command::Start) {
            return None;
        }
        let shown =
            self.query_host(node, "systemctl show -p ActiveState -p SubState mariadb".to_owned()).await.stdout();
        let value = |key: &str| shown.lines().find_map(|line| line.strip_prefix(key)).map(str::to_owned);
        value("ActiveState=").zip(value("SubState="))
    }

    pub(super) async fn read_boot(&self, node: &str) -> Result<Boot, String> {
        let look = format!("sed s/^/boot=/ {BOOT_ID} && cat /proc/[0-9]*/comm 2> /dev/null | sort -u");
        let finished = self.query_host(node, as_root_if_allowed(&look, &[])).await;
        let printed = finished.stdout();
        let Some(id) = printed.lines().find_map(|line| line.strip_prefix("boot=")) else {
            return Err(format!("The boot id of the host of {node} could not be read: {}.", finished.why()));
        };
        let balancers = printed.lines().filter(|name| BALANCERS.contains(name)).map(str::to_owned).collect();
        let is_ours = std::fs::read_to_string(BOOT_ID).is_ok_and(|ours| ours.trim() == id);
        Ok(Boot { id: id.to_owned(), is_ours, balancers })
    }

    /// Runs the reboot command, unless the boot `from` has ended already.
    pub(super) async fn reboot(&self, node: &str, from: &str) -> Finished {
        if !self.is_configured(Command::Start) {
            // If this fails, writes only stall for longer when the node joins.
            self.run_script_action(node, &["before_reboot", self.join_options]).await;
        }
        let command = self.template(Command::Reboot).map(|it| it.for_shell(self.values(node))).unwrap_or_default();
        let once = Template::literal(format!("grep -qxF {} {BOOT_ID} || exit 0; {command}", quote(from)));
        self.shell.run(&once, self.values(node), self.limit, |_| {}).await
    }

    /// The end of the node's error log. `log_error` is that variable's value when the server last answered.
    pub(super) async fn read_error_log(&self, node: &str, log_error: Option<&str>) -> Result<String, String> {
        let finished = if self.has(Command::Log) {
            self.run(node, Command::Log, |_| {}).await
        } else if let Some(path) = log_error.filter(|_| self.uses_packages()) {
            self.shell.run(&script_command(&["log", path]), self.values(node), READ_TIMEOUT, |_| {}).await
        } else {
            let command = match log_error {
                Some("") => "journalctl -u mariadb --no-pager -o cat -n 5000".to_owned(),
                Some(path) => format!("tail -c {LOG_BYTES} -- {}", quote(path)),
                None => return Err("the server never said where its log is, and [upgrade] has no `log`".to_owned()),
            };
            self.query_host(node, command).await
        };
        if finished.succeeded() { Ok(finished.stdout()) } else { Err(finished.why()) }
    }

    /// Runs a short shell command on a node's host.
    pub(super) async fn query_host(&self, node: &str, command: String) -> Finished {
        self.shell.run(&Template::literal(command), self.values(node), READ_TIMEOUT, |_| {}).await
    }

    fn values<'a>(&'a self, node: &'a str) -> Values<'a> {
        let host = self.hosts.get(node).map_or(node, String::as_str);
        Values { node, host, version: &self.version, join_options: self.join_options }
    }
}

/// The command that runs an action of the script as root. `sudo` must not ask: nobody could answer.
fn script_command(arguments: &[&str]) -> Template {
    let arguments: Vec<String> = arguments.iter().map(|argument| quote(argument)).collect();
    let as_root = r#"if [ "$(id -u)" = 0 ]; then set --; else set -- sudo -n; fi; exec "$@" sh -c"#;
    Template::literal(format!("{as_root} {} host.sh {}", quote(SCRIPT), arguments.join(" ")))
}

/// The command that runs a script as root, or else as the login's user: a site with its own commands may allow no more.
fn as_root_if_allowed(script: &str, arguments: &[&str]) -> String {
    let arguments: Vec<String> = arguments.iter().map(|argument| quote(argument)).collect();
    let sudo = r#"set --; if [ "$(id -u)" != 0 ] && sudo -n sh -c : 2> /dev/null; then set -- sudo -n; fi"#;
    format!(r#"{sudo}; exec "$@" sh -c {} sh {}"#, quote(script), arguments.join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::{ConnectionArgs, Environment};

    /// The tail of each resulting shell command, for this `[upgrade]` configuration.
    fn commands(configuration: &str) -> Vec<String> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, format!("[upgrade]\n{configuration}")).unwrap();
        let settings =
            Settings::load_from(Some(file.path()), &ConnectionArgs::default(), &Environment::default()).unwrap();
        let mut hosts = Hosts::new(&settings, &[]).unwrap();
        hosts.set_version("10.11.19");
        let text = |command| {
            let text =
                hosts.template(command).map_or("-".to_owned(), |template| template.for_shell(hosts.values("n1")));
            text.rsplit(" host.sh ").next().unwrap().to_owned()
        };
        [Command::Prepare, Command::Stop, Command::Install, Command::CheckConfig].map(text).into()
    }

    #[test]
    fn commands_of_the_site_win() {
        assert_eq!(commands(""), ["prepare 10.11.19", "stop", "install 10.11.19", "check_config"]);
        assert_eq!(commands("stop = 'down'\nprepare = 'get'"), ["get", "down", "install 10.11.19", "check_config"]);
        assert_eq!(commands("install = 'put {version}'"), ["-", "stop", "put 10.11.19", "-"]);
    }
}
