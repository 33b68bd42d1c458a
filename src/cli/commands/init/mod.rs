//! `schema init`.

mod accounts;
mod questions;

use std::collections::BTreeSet;
use std::fmt::Write as _;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use secrecy::ExposeSecret;

use super::status;
use crate::balancer::{self, Recognised};
use crate::cli::settings::read_only_refusal;
use crate::cli::terminal::consent::{Terminal, Yes};
use crate::cli::terminal::{output, screen};
use crate::cli::{Global, block_on};
use crate::cluster::{ClusterError, Connector, Session, catch_up, with_own_names};
use crate::config::{
    Address, ConnectionArgs, Draft, DraftBalancer, Kubernetes, Login, PasswordSource, Settings, is_untouched,
};
use crate::engine::planner::readiness;
use crate::engine::runtime::pools;
use crate::failure::{ExitCode, Failure};
use crate::plan::accounts::{AccountKind, Servers, account, create_user};
use crate::plan::check::{Finding, Verdict};
use crate::plan::facts::{NodeObservation, TableName, seen_nodes};
use crate::plan::roll_order::{PINNED_SESSION_ADVICE, POOL_ADVICE};
use crate::report::{self, Style, printable};
use crate::sql::ServerVersion;
use crate::text::shell_word;
use accounts::Logins;

/// Finds the cluster and its balancers, writes `schema.toml`, and checks readiness.
///
/// Asks for one node and an account, or takes them as options. Prints the statements that make two accounts: one that only
/// looks, and one that changes. A file that somebody has edited stays as it is. Reads only, unless --create-accounts.
#[derive(Debug, clap::Args)]
#[command(arg = crate::cli::terminal::output::human_only_format_arg())]
#[command(after_help = "\
Examples:
  schema init
  schema init --node 10.0.0.1 --user root --ask-pass --create-accounts
  schema init --nodes n1=10.0.0.1,n2=10.0.0.2,n3=10.0.0.3 --balancer 10.0.0.9:9999")]
pub(crate) struct Args {
    /// Make the two accounts, with passwords of their own in files that only you may read.
    #[arg(long)]
    create_accounts: bool,
    /// The host from which the accounts may log in, as GRANT has it.
    #[arg(long, value_name = "HOST", default_value = "%")]
    account_host: String,
    /// Look for a load balancer there as well: HAProxy's runtime API, ProxySQL's admin port or MaxScale's REST port.
    #[arg(long = "balancer", value_name = "HOST:PORT")]
    balancers: Vec<Address>,
    /// Take the nodes and the Services from this StatefulSet.
    #[arg(long, value_name = "NAMESPACE/NAME", conflicts_with = "balancers")]
    kubernetes: Option<Kubernetes>,
    #[command(flatten)]
    confirm: Yes,
    #[command(flatten)]
    connection: ConnectionArgs,
}

/// Where servers of this machine listen, by their packages.
const LOCAL_SOCKET_PATHS: [&str; 2] = ["/run/mysqld/mysqld.sock", "/var/lib/mysql/mysql.sock"];
/// The option file that keeps a password which was typed.
const TYPED_LOGIN_FILE: &str = "schema.cnf";
/// How long a new account may take to be on every node.
const ACCOUNT_ARRIVAL_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) fn run(args: Args, global: &Global) -> Result<ExitCode, Failure> {
    let file = global.config.clone().unwrap_or_else(|| PathBuf::from("schema.toml"));
    if args.create_accounts && global.read_only {
        let needs =
            "It would need an account with CREATE USER, and with the privileges of the new accounts WITH GRANT OPTION.";
        return Err(read_only_refusal("schema init --create-accounts", "schema init", needs));
    }
    let known = match std::fs::read_to_string(&file) {
        Ok(text) => Some(text),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => None,
        Err(error) => return Err(Failure::usage(format!("{} cannot be read: {error}.", file.display()))),
    };
    let mut settings = Settings::load(known.as_ref().map(|_| file.as_path()), &args.connection)?;
    settings.read_only = !args.create_accounts;
    if let Some(at) = args.kubernetes.as_ref().filter(|_| settings.nodes.is_empty()) {
        settings.nodes = block_on(async { Ok(balancer::nodes_of(at).await?) })?;
    }
    let typed = prompt_for_connection(&mut settings, &args.connection)?;
    let read_only = global.read_only;
    if !global.quiet {
        output::note(&contacts(&settings, &args));
    }
    block_on(async move {
        let connector = discover_nodes(&mut settings).await?;
        let at = ConfigFile { file, known, typed };
        configure_cluster(&args, &connector, settings, &at, read_only).await
    })
}

/// What is about to be contacted.
fn contacts(settings: &Settings, args: &Args) -> String {
    let named = settings.nodes.iter().map(|node| &node.address);
    let nodes: Vec<String> = named.chain(&settings.discover_from).map(ToString::to_string).collect();
    let more: String = args.balancers.iter().map(|address| format!(", and at {address}")).collect();
    let then = match &args.kubernetes {
        Some(at) => format!("reading the Services of {at}"),
        None => format!(
            "looking for load balancers, without a login: at HAProxy's sockets on this machine, at ports 6032 and 8989 here and \
             on the nodes{more}"
        ),
    };
    let (user, nodes) = (&settings.login.user, nodes.join(", "));
    format!("Logging in as {user} at {nodes} and the other nodes of that cluster. Then {then}.")
}

/// The load balancers, and notes on what else has answered.
async fn balancers(args: &Args, connector: &Connector) -> (Vec<Recognised>, Vec<String>) {
    let Some(at) = &args.kubernetes else { return balancer::find(connector.nodes(), &args.balancers).await };
    let by_ip = |address: &Address| matches!(address, Address::Tcp { host, .. } if host.parse::<IpAddr>().is_ok());
    let note =
        "The pods' names do not resolve here, so the file has their addresses. A pod that restarts gets another one.";
    let notes = connector.nodes().iter().any(|node| by_ip(&node.address)).then(|| note.to_owned());
    let context = balancer::context_of(at).await;
    (
        vec![Recognised { kind: "kubernetes", address: at.to_string(), context, ..Recognised::default() }],
        Vec::from_iter(notes),
    )
}

/// Where the configuration is to stand, and what is there.
struct ConfigFile {
    file: PathBuf,
    known: Option<String>,
    /// The password was typed, and has to be kept somewhere.
    typed: bool,
}

/// Prompts for what was not given: a node and a login. Returns whether a password was typed.
fn prompt_for_connection(settings: &mut Settings, args: &ConnectionArgs) -> Result<bool, Failure> {
    if !settings.nodes.is_empty() || settings.discover_from.is_some() {
        return Ok(args.ask_pass);
    }
    let here = LOCAL_SOCKET_PATHS.iter().find(|path| Path::new(path).exists()).map(|path| format!("unix:{path}"));
    let Some(mut terminal) = Terminal::open() else {
        let Some(here) = here else {
            return Err(Failure::usage("No node is named, and there is no terminal to ask on.")
                .hint("Name a node and a login with --node, --user and --password-file.")
                .next("schema init --help"));
        };
        settings.discover_from = here.parse().ok();
        return Ok(false);
    };
    let proposed = here.as_deref().unwrap_or("127.0.0.1:3306");
    let node = terminal.ask_line(&format!("One node of the cluster, HOST or HOST:PORT [{proposed}]: "));
    let node = if node.is_empty() { proposed } else { &node };
    settings.discover_from = Some(node.parse().map_err(|error| Failure::usage(format!("{error}.")))?);
    if args.user.is_some() || !matches!(settings.login.password, PasswordSource::None) {
        return Ok(args.ask_pass);
    }
    let user = terminal.ask_line(&format!("Database user [{}]: ", settings.login.user));
    if !user.is_empty() {
        settings.login.user = user;
    }
    let password = PasswordSource::Prompt.fetch(&settings.login.user)?;
    let password = password.filter(|password| !password.expose_secret().is_empty());
    let typed = password.is_some();
    let origin = "user and password come from the terminal".to_owned();
    let password = password.map_or(PasswordSource::None, PasswordSource::Known);
    settings.login = Login { user: settings.login.user.clone(), password, origin };
    Ok(typed)
}

/// Asks a node that is known for all nodes of today. Where it does not report their addresses, those that are known stay.
async fn discover_nodes(settings: &mut Settings) -> Result<Connector, Failure> {
    if let PasswordSource::Prompt = settings.login.password {
        // Asked for once, however often somebody logs in.
        let password = settings.login.password.fetch(&settings.login.user)?;
        settings.login.password = password.map_or(PasswordSource::None, PasswordSource::Known);
    }
    let known = std::mem::take(&mut settings.nodes);
    let seeds: Vec<Address> = match known.is_empty() {
        true => settings.discover_from.iter().cloned().collect(),
        false => known.iter().map(|node| node.address.clone()).collect(),
    };
    let mut failed: Option<ClusterError> = None;
    for seed in seeds {
        let asked = Settings { discover_from: Some(seed), ..settings.clone() };
        match Connector::open(&asked).await {
            // Names and addresses that a person chose are better than those that the nodes report.
            Ok(connector) if known.is_empty() || connector.nodes().len() > known.len() => {
                settings.nodes = connector.nodes().to_vec();
                return Ok(connector);
            }
            Ok(_) => break,
            Err(error) => failed = failed.or(Some(error)),
        }
    }
    match (known.is_empty(), failed) {
        (true, Some(error)) => {
            let next = match error.is_denied() {
                true => "schema init --node HOST --user NAME --ask-pass",
                false => "schema init --node HOST",
            };
            Err(Failure::from(error).next(next))
        }
        _ => {
            settings.nodes = known;
            let connector = Connector::open(settings).await?;
            settings.nodes = with_own_names(&connector, std::mem::take(&mut settings.nodes)).await;
            Ok(Connector::open(settings).await?)
        }
    }
}

async fn configure_cluster(
    args: &Args,
    connector: &Connector,
    mut settings: Settings,
    at: &ConfigFile,
    read_only: bool,
) -> Result<ExitCode, Failure> {
    let ((balancers, notes), seen, pooled) = tokio::join!(
        balancers(args, connector),
        crate::cluster::facts::observe_all(connector, Duration::from_millis(100)),
        pools::describe_pool_users(connector, &settings.policy)
    );
    check_node_list_complete(args, &seen, at)?;
    let servers = servers(&seen);
    output::print_folded(&overview(connector, &seen, &balancers, &notes))?;
    let folder = output::folder_of(&at.file);
    let logins = Logins { folder, host: &args.account_host };
    let created =
        if args.create_accounts { Some(logins.create(connector, &seen, servers, args.confirm).await?) } else { None };
    let cluster = match &created {
        Some(keys) => keys.clone(),
        None => login_keys(&args.connection, &settings, at, folder, read_only)?,
    };
    let mut draft = Draft { nodes: connector.nodes().to_vec(), cluster, ..Draft::default() };
    draft.cluster.extend(tls_keys(&args.connection)?);
    draft.min_serving = (draft.nodes.len() < 3).then_some(1);
    // ProxySQL and MaxScale move their connections themselves.
    if let Some(pooled) = pooled.filter(|_| balancers.iter().all(|one| matches!(one.kind, "haproxy" | "kubernetes"))) {
        output::print_folded(&format!(
            "Found connections that are in use and stay: {}. If they do not leave a drained node, a large change \
             takes a shadow table. {POOL_ADVICE}",
            printable(&pooled)
        ))?;
    }
    if balancers.iter().any(|one| one.kind == "proxysql") {
        output::print_folded(&format!(
            "With pinned sessions a large change takes a shadow table, not a roll. {PINNED_SESSION_ADVICE}"
        ))?;
    }
    let mut obstacles: Vec<Finding> = balancers.iter().filter_map(foreign_servers_finding).collect();
    draft.balancers = balancers.into_iter().map(drafted).collect();
    let mut is_replaced = false;
    if let Some(before) = at.known.as_deref().and_then(Draft::read) {
        is_replaced = created.is_some() && before.cluster.iter().any(|(_, value)| value == TYPED_LOGIN_FILE);
        if created.is_none() && !before.cluster.is_empty() {
            // The login for this call does not replace the configured one.
            draft.cluster.clone_from(&before.cluster);
        }
        draft = draft.after(before);
    }
    let may_ask = !read_only && !args.confirm.yes && at.known.as_deref().is_none_or(is_untouched);
    draft.accept.extend(questions::ask(connector, &settings, may_ask).await?);
    output::print(&write(&draft, at, read_only)?)?;
    let typed = folder.join(TYPED_LOGIN_FILE);
    if is_replaced && std::fs::remove_file(&typed).is_ok() {
        output::print_folded(&format!("Removed {}, which nothing uses any more.", typed.display()))?;
    }
    if created.is_none() {
        output::print_folded(&account_statements(servers, &args.account_host))?;
    }
    // From here on as every other command will see it.
    if created.is_some() {
        catch_up(connector, ACCOUNT_ARRIVAL_TIMEOUT).await;
    }
    let plain = ConnectionArgs::default();
    if let Ok(written) = Settings::load(Some(&at.file), &plain) {
        if !written.nodes.is_empty() {
            settings.nodes = written.nodes;
        }
        settings.balancers = written.balancers;
        settings.policy = written.policy;
        settings.changed_by_another = written.changed_by_another;
        if created.is_some() && at.known.as_deref().is_none_or(is_untouched) {
            settings.login = written.login;
        }
    }
    settings.read_only = true;
    let connector = Connector::open(&settings).await?;
    let status = status::observe_status(&connector, &settings).await?;
    let style = screen::of_stdout();
    obstacles.extend(readiness(&status.nodes, &settings));
    obstacles.extend(status.obstacles());
    let page = report::status::human(&status, style) + &report::status::permanent_notes(&status, true, style);
    let table = largest_table(&connector).await.unwrap_or_else(|| "db.table".to_owned());
    output::print_folded(&format!("\n{page}\n{}", readiness_report(&obstacles, &table, &at.file, style)))?;
    Ok(if status.is_complete() { ExitCode::Done } else { ExitCode::Unobservable })
}

/// A node that is cut off, or down, is not among those that the others name: a configuration made from these would lack it, and
/// a roll would leave it with the old schema.
fn check_node_list_complete(args: &Args, seen: &[NodeObservation], at: &ConfigFile) -> Result<(), Failure> {
    if at.known.is_some() || !args.connection.nodes.is_empty() {
        return Ok(());
    }
    let found: Vec<String> = seen.iter().map(|node| format!("{}={}", node.node, node.address)).collect();
    let all = format!("schema init --nodes {}", shell_word(&found.join(",")));
    let Some(why) = why_list_is_incomplete(seen) else { return Ok(()) };
    Err(Failure::unobservable(format!("{why} Nothing was written."))
        .hint("Bring it back first, or name all nodes that the cluster has; these were found:")
        .next(all))
}

/// Why the list of nodes may be incomplete.
fn why_list_is_incomplete(seen: &[NodeObservation]) -> Option<String> {
    seen_nodes(seen).find_map(|(name, facts)| {
        if facts.cluster_status != "Primary" {
            return Some(format!("Node {name} is not in the primary component of its cluster, so it does not know all nodes."));
        }
        let list = facts.global("wsrep_cluster_address")?;
        let names: BTreeSet<&str> = list.trim_start_matches("gcomm://").split('?').next()?.split(',').map(str::trim).collect();
        (names.len() as u64 > facts.cluster_size).then(|| {
            format!(
                "wsrep_cluster_address of {name} names {} nodes, and the cluster has {} members. One that is down would be missing in \
                 the configuration, and would keep its old schema.",
                names.len(),
                facts.cluster_size
            )
        })
    })
}

/// Servers in a balancer that take the clients of this cluster, and are none of its nodes.
fn foreign_servers_finding(balancer: &Recognised) -> Option<Finding> {
    let Recognised { kind, address, strangers, .. } = balancer;
    let saw = format!(
        "{kind} at {address} also sends clients to {}, which is no member of this cluster now.",
        printable(&strangers.join(", "))
    );
    let advice = "A node that is down or cut off: bring it back, then run `schema init` again. One of another cluster: give it a \
                  backend of its own.";
    (!strangers.is_empty()).then(|| Finding::new("balancer", Verdict::Failed, saw, advice))
}

/// The largest table, for an example that can be tried.
async fn largest_table(connector: &Connector) -> Option<String> {
    const LARGEST_TABLE_QUERY: &str = "SELECT table_schema, table_name FROM information_schema.tables WHERE table_type = 'BASE TABLE' AND \
                           table_schema NOT IN ('mysql', 'sys', 'information_schema', 'performance_schema', 'galera_schema') \
                           ORDER BY data_length DESC LIMIT 1";
    let look = async |session: &mut Session| {
        let rows = session.query(LARGEST_TABLE_QUERY).await?;
        rows.first().map(|row| Ok(TableName::new(row.get::<String>(0)?, row.get::<String>(1)?))).transpose()
    };
    for node in connector.nodes() {
        if let Ok(table) = connector.observe(node, look).await {
            return table.map(|table| table.quoted());
        }
    }
    None
}

/// What the grants depend on; at its worst where no node says.
fn servers(seen: &[NodeObservation]) -> Servers {
    let facts = || seen.iter().filter_map(|node| node.facts.as_ref().ok());
    let trusts = |value: &str| !matches!(value, "OFF" | "0");
    Servers {
        oldest: facts().map(|facts| facts.version).min().unwrap_or(ServerVersion::new(10, 11, 0)),
        trusts_creators: facts().any(|facts| facts.global("log_bin_trust_function_creators").is_some_and(trusts)),
    }
}

fn overview(connector: &Connector, seen: &[NodeObservation], balancers: &[Recognised], notes: &[String]) -> String {
    let mut page = format!("Found {} nodes:\n", connector.nodes().len());
    for node in seen {
        let what = match &node.facts {
            Ok(facts) => format!("MariaDB {}, Galera {}", facts.version, facts.provider_version),
            Err(why) => format!("not seen: {why}"),
        };
        // Writing to a string does not fail.
        let _ = writeln!(page, "  {}  {}  {what}", printable(&node.node), node.address);
    }
    if seen.iter().any(|node| node.facts.is_err()) {
        page.push_str(
            "  Where an address works only from the nodes themselves: schema init --nodes NAME=HOST:PORT,...\n",
        );
    }
    match balancers {
        [] => page.push_str(
            "Found no load balancer on this machine or on the nodes. Elsewhere: schema init --balancer HOST:PORT. Without one a \
             roll cannot drain nodes.\n",
        ),
        _ => page.push_str("Found load balancers:\n"),
    }
    for one in balancers {
        let what = match one.needs_login {
            true => "write down who logs in: the file has the login as a comment".to_owned(),
            false if one.kind == "kubernetes" => "the Services of this StatefulSet".to_owned(),
            false => format!("backend {}, with {}", one.backends.join(", "), names(one)),
        };
        let _ = writeln!(page, "  {} {}  {}", one.kind, one.address, printable(&what));
    }
    for note in notes {
        let _ = writeln!(page, "  {}", printable(note));
    }
    page
}

fn names(one: &Recognised) -> String {
    one.servers.keys().cloned().collect::<Vec<_>>().join(", ")
}

fn drafted(one: Recognised) -> DraftBalancer {
    let Recognised { kind, address, backends, servers, needs_login, context, strangers: _ } = one;
    DraftBalancer { kind: kind.to_owned(), address, backends, servers, needs_login, context }
}

/// The login, as the keys of `[cluster]`. A password that was typed goes into an option file of its own.
fn login_keys(
    args: &ConnectionArgs,
    settings: &Settings,
    at: &ConfigFile,
    folder: &Path,
    read_only: bool,
) -> Result<Vec<(String, String)>, Failure> {
    let user = settings.login.user.clone();
    if let (true, PasswordSource::Known(password)) = (at.typed && !read_only, &settings.login.password) {
        let file = accounts::write_option_file(folder, TYPED_LOGIN_FILE, &user, password.expose_secret())?;
        output::print_folded(&format!(
            "The password of {user} is stored in {}, which only you may read. `schema init --create-accounts` replaces it \
             with accounts of their own, and removes that file.",
            folder.join(&file).display()
        ))?;
        return Ok(vec![("defaults_file".to_owned(), file)]);
    }
    let mut keys = Vec::new();
    if let Some(file) = &args.defaults_file {
        keys.push(("defaults_file".to_owned(), absolute(file)?));
    }
    if args.user.is_some() || args.password_file.is_some() {
        keys.push(("user".to_owned(), user));
    }
    if let Some(file) = &args.password_file {
        keys.push(("password_file".to_owned(), absolute(file)?));
    }
    Ok(keys)
}

fn tls_keys(args: &ConnectionArgs) -> Result<Vec<(String, String)>, Failure> {
    let mut keys = Vec::new();
    keys.extend(args.tls.clone().map(|mode| ("tls".to_owned(), mode)));
    for (key, file) in [("ca", &args.tls_ca), ("cert", &args.tls_cert), ("key", &args.tls_key)] {
        if let Some(file) = file {
            keys.push((key.to_owned(), absolute(file)?));
        }
    }
    Ok(keys)
}

/// Relative paths of the file count from its own folder, those of the command line from here.
fn absolute(file: &Path) -> Result<String, Failure> {
    let path = std::path::absolute(file)
        .map_err(|error| Failure::usage(format!("{} cannot be made absolute: {error}.", file.display())))?;
    Ok(path.display().to_string())
}

/// Writes the file unless it was edited by hand. Returns a description of what it did.
fn write(draft: &Draft, at: &ConfigFile, read_only: bool) -> Result<String, Failure> {
    let (text, file) = (draft.text(), at.file.display());
    match &at.known {
        Some(known) if *known == text => return Ok(format!("{file} is up to date.")),
        Some(known) if !is_untouched(known) => {
            let missing = draft.missing_in(known);
            let advice = match missing.is_empty() {
                true => String::new(),
                false => format!(" What was found, and does not stand in it:\n\n{missing}"),
            };
            return Ok(format!("{file} was edited by a person and stays as it is.{advice}"));
        }
        _ => {}
    }
    if read_only {
        return Ok(format!("--read-only: {file} was not written. It would be:\n\n{text}"));
    }
    let fail = |error: &dyn std::fmt::Display| Failure::usage(format!("{file} cannot be written: {error}."));
    let folder = output::folder_of(&at.file);
    let mut temporary = tempfile::Builder::new()
        .permissions(std::os::unix::fs::PermissionsExt::from_mode(0o644))
        .tempfile_in(folder)
        .map_err(|error| fail(&error))?;
    std::io::Write::write_all(&mut temporary, text.as_bytes()).map_err(|error| fail(&error))?;
    match &at.known {
        // Somebody may have written one meanwhile.
        None => temporary.persist_noclobber(&at.file).map_err(|error| fail(&error.error))?,
        Some(_) => temporary.persist(&at.file).map_err(|error| fail(&error.error))?,
    };
    Ok(format!("Wrote {file}."))
}

/// The statements that make the accounts.
fn account_statements(servers: Servers, host: &str) -> String {
    let mut page = String::from(
        "\nUse two accounts: one that can only read, and one for changes. These statements create them; `schema init \
         --create-accounts` runs them.\n",
    );
    for (duty, what) in
        [(AccountKind::Look, "status, plan, verify, uses"), (AccountKind::Change, "apply, resume, upgrade")]
    {
        let account = account(duty.user(), host);
        let _ = writeln!(page, "-- {what}\n{};\n{};", create_user(&account, "PASSWORD"), duty.grant(&account, servers));
    }
    page
}

/// What would hold up a schema change today, and the command that comes next.
fn readiness_report(findings: &[Finding], table: &str, file: &Path, style: Style) -> String {
    let mut page = match findings.iter().map(|finding| finding.verdict).max() {
        None => style.good("Nothing would delay a schema change now."),
        Some(Verdict::Passed | Verdict::Limited | Verdict::Warned) => {
            style.good("A schema change can run now. What to know before:")
        }
        Some(Verdict::Failed | Verdict::Unseen) => style.bad("This would delay a schema change now:"),
    };
    page.push('\n');
    page.push_str(&report::plan::findings(findings, style));
    let config = match file == Path::new("schema.toml") {
        true => String::new(),
        false => format!(" --config {}", shell_word(&file.to_string_lossy())),
    };
    // No application has a column of this name, so the example fits any table.
    let example = format!("ALTER TABLE {table} ADD COLUMN schema_example INT");
    let _ = match findings.iter().any(|finding| finding.verdict == Verdict::Unseen && finding.advice.contains("GRANT "))
    {
        true => write!(
            page,
            "This account may not see enough. Let one that may create users make the two accounts.\n\
             Next: schema init{config} --user root --ask-pass --create-accounts"
        ),
        false => write!(
            page,
            "Add --calibrate to one plan, so that estimates fit this cluster's speed.\nNext: schema plan{config} -e {}",
            shell_word(&example)
        ),
    };
    page
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::facts::healthy;

    #[test]
    fn a_node_that_is_down_is_missed() {
        let mut nodes = ["n1", "n2", "n3"].map(healthy);
        assert_eq!(why_list_is_incomplete(&nodes), None);
        let mut configured = |list: &str| {
            let globals = &mut nodes[0].facts.as_mut().unwrap().globals;
            globals.insert("wsrep_cluster_address".to_owned(), list.to_owned());
            why_list_is_incomplete(&nodes)
        };
        assert_eq!(configured("gcomm://10.0.0.1,10.0.0.2:4567,10.0.0.3?pc.wait_prim=no"), None);
        assert!(configured("gcomm://10.0.0.1,10.0.0.2,10.0.0.3,10.0.0.4").unwrap().contains("names 4 nodes"));
        assert_eq!(configured("gcomm://"), None);
        nodes[1].facts.as_mut().unwrap().cluster_status = "non-Primary".to_owned();
        assert!(why_list_is_incomplete(&nodes).unwrap().contains("n2 is not in the primary component"));
    }
}
