//! Real applications upgrade from an old release: Keystone and Placement through `schema migrate`, Icinga DB and Roundcube
//! through `schema apply`; Redmine is installed through `migrate`. Every node ends with the definitions and rows that the same upgrade
//! leaves on a server without Galera, and `diff` finds nothing after `pull`.
//!
//! The tests install the applications; nothing of theirs is kept here.

mod fill;
mod large;
mod timed;

use std::path::{Path, PathBuf};
use std::process::Command;

use galera_schema::sandbox::{Node, Sandbox};

use super::{config, ran};
use crate::pinned::OPENSTACK;
use crate::referee::servers::{DATABASE, Servers, Trouble, load, mariadb};
use crate::referee::snapshot::Snapshot;
use crate::running::assert_all_home;
use crate::support::{Need, Test, Tier, program, schema};

/// What rebuilds or indexes a main table exceeds it. What does so with a small table fits.
const MAX_STALL: &str = "250ms";

const BY_ITS_SCRIPT: Need =
    Need { what: "tests/bench/applications", is_met: || std::env::var_os("SCHEMA_LARGE_APPLICATIONS").is_some() };

pub fn tests() -> Vec<Test> {
    let test = |name: &str, application: fn() -> Application| {
        Test::new(Tier::Search, &format!("migrate::applications::{name}"), move || {
            ends_as_on_a_plain_server(application())
        })
    };
    let mut tests = vec![
        test("roundcube", roundcube),
        test("icinga_db", icinga_db),
        test("keystone", keystone),
        test("placement", placement),
        test("redmine", redmine),
    ];
    tests.extend(large::tests());
    tests.extend(timed::tests());
    tests
}

struct Application {
    /// Makes the tables of the old release.
    old: Migration,
    /// The tables that get [`fill::MAIN_ROWS`] rows.
    main: &'static [&'static str],
    /// Makes of generated rows what the application would have written, where its upgrade depends on that.
    adjust: &'static str,
    upgrade: Migration,
    /// The conditions that an operator must accept.
    accept: &'static [&'static str],
    /// Columns that differ by nature: the upgrade writes the time there, or takes the next step of AUTO_INCREMENT.
    exempt: &'static [&'static str],
}

enum Migration {
    Files(Vec<PathBuf>),
    /// Arguments of Python, and the variable from which the program takes the URL of its database.
    Python {
        arguments: &'static str,
        url: &'static str,
    },
    /// A shell script that takes its database from `DATABASE_URL`.
    Script(&'static str),
}

/// A fresh install: 300 migrations of Rails.
fn redmine() -> Application {
    Application {
        old: Migration::Files(Vec::new()),
        main: &[],
        adjust: "",
        upgrade: Migration::Script(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/live/migrate/applications/redmine.sh")),
        accept: &[],
        exempt: &[
            "ar_internal_metadata.created_at",
            "ar_internal_metadata.updated_at",
            "email_addresses.created_on",
            "email_addresses.updated_on",
            "roles.id",
            "settings.updated_on",
            "users.created_on",
            "users.hashed_password",
            "users.id",
            "users.salt",
            "users.updated_on",
        ],
    }
}

/// From Yoga, where its history begins.
fn keystone() -> Application {
    let url = "OS_DATABASE__CONNECTION";
    Application {
        old: Migration::Python { arguments: "-m keystone.common.sql.migrations.manage upgrade yoga", url },
        main: &["access_rule", "project", "project_endpoint_group", "project_tag", "revocation_event", "trust", "user"],
        adjust: "",
        upgrade: Migration::Python { arguments: "bin/keystone-manage db_sync", url },
        accept: &[],
        exempt: &[],
    }
}

/// From Stein, where its history begins.
fn placement() -> Application {
    let url = "OS_PLACEMENT_DATABASE__CONNECTION";
    let arguments = "-m alembic -c placement/db/sqlalchemy/alembic.ini upgrade b4ed3a175331";
    Application {
        old: Migration::Python { arguments, url },
        main: &["allocations", "consumers", "inventories", "placement_aggregates", "resource_providers"],
        // It refuses a provider without a root, and an allocation without a consumer.
        adjust: "UPDATE resource_providers SET root_provider_id = id WHERE root_provider_id IS NULL;
                 UPDATE allocations JOIN consumers USING (id) SET allocations.consumer_id = consumers.uuid",
        upgrade: Migration::Python { arguments: "bin/placement-manage db sync", url },
        accept: &[],
        exempt: &[],
    }
}

/// From 1.1.0 to 1.3. One file swaps a column of `history` under LOCK TABLES.
fn icinga_db() -> Application {
    let folder = |release| unpacked(release, "icingadb").join("usr/share/icingadb/schema/mysql");
    let upgrades = folder("trixie").join("upgrades");
    let files = ["1.1.1.sql", "1.2.0.sql", "optional/1.2.0-history.sql", "1.2.1.sql"];
    Application {
        old: Migration::Files(vec![folder("bookworm").join("schema.sql")]),
        main: &["customvar_flat", "history", "notification", "service", "service_state", "state_history"],
        adjust: "",
        upgrade: Migration::Files(files.map(|file| upgrades.join(file)).into()),
        accept: &[],
        exempt: &["icingadb_schema.id", "icingadb_schema.timestamp"],
    }
}

/// From 1.4 to 1.6. It converts every table to utf8mb4, and makes its foreign keys anew.
fn roundcube() -> Application {
    /// The last file that 1.4 has.
    const OLD: &str = "2019092900.sql";
    let folder = |release| unpacked(release, "roundcube-core").join("usr/share/roundcube/SQL");
    let files = std::fs::read_dir(folder("bookworm").join("mysql")).unwrap().map(|file| file.unwrap().path());
    let mut files: Vec<PathBuf> = files.filter(|file| file.file_name().unwrap() > OLD).collect();
    files.sort();
    Application {
        old: Migration::Files(vec![folder("bullseye").join("mysql.initial.sql")]),
        main: &["cache_messages", "contacts", "identities", "session", "users"],
        adjust: "",
        upgrade: Migration::Files(files),
        // Text in unique keys gets another collation. Some columns are converted twice, which one shadow table cannot do.
        accept: &["no-duplicates", "foreign-key-gap"],
        exempt: &[],
    }
}

/// The files of a package of a Debian release.
fn unpacked(release: &str, package: &str) -> PathBuf {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("{package}-{release}"));
    let mut fetch = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/tools/fetch-package"));
    fetch.arg(format!("{release}/{package}")).arg(&folder);
    ran(fetch).expect_code(0);
    folder
}

/// Completes a command that ends with Python: it gets these arguments, in the folder of the applications.
fn python(mut command: Command, arguments: &str) -> Command {
    command.args(arguments.split(' ')).current_dir(&*OPENSTACK).env("PYTHONPATH", &*OPENSTACK);
    command
}

fn url(login: &mysql_async::Opts) -> String {
    let (user, password) = (login.user().unwrap(), login.pass().unwrap());
    format!("mysql+pymysql://{user}:{password}@{}:{}/{DATABASE}", login.ip_or_hostname(), login.tcp_port())
}

impl Migration {
    /// Runs it on a server, as its makers say.
    async fn run_directly(&self, node: &Node) -> Result<(), Trouble> {
        match self {
            Self::Files(files) => {
                for file in files {
                    mariadb(node, &std::fs::read_to_string(file)?).await?.expect_code(0);
                }
            }
            Self::Python { arguments, url: variable } => {
                let mut python = python(Command::new("/usr/bin/python3"), arguments);
                python.env(variable, url(&node.opts()?));
                ran(python).expect_code(0);
            }
            Self::Script(script) => {
                let mut shell = Command::new("/bin/sh");
                shell.arg(script).env("DATABASE_URL", url(&node.opts()?));
                ran(shell).expect_code(0);
            }
        }
        Ok(())
    }

    /// The statements that make what it makes in an empty database. SQLAlchemy creates the keys of a table in another order each
    /// time, so a program runs once, and is dumped.
    async fn as_statements(&self, plain: &Node) -> Result<String, Trouble> {
        if let Self::Files(files) = self {
            return Ok(files.iter().map(std::fs::read_to_string).collect::<Result<_, _>>()?);
        }
        load(plain, "").await?;
        self.run_directly(plain).await?;
        let mut dump = Command::new("/usr/bin/mariadb-dump");
        dump.args(["--skip-add-locks", DATABASE]).env("MYSQL_HOME", plain.client_home()).env_remove("MYSQL_PWD");
        Ok(ran(dump).expect_code(0).stdout)
    }

    /// The command that runs it on the cluster.
    fn command(&self, cluster: &Sandbox, accept: &[&str]) -> Result<Command, Trouble> {
        let mut command = program();
        command.arg("--config").arg(config(cluster, MAX_STALL));
        let options = accept.iter().flat_map(|code| ["--accept", code]).chain(["--yes"]);
        Ok(match self {
            Self::Files(files) => {
                command.arg("apply").args(options).args(["--database", DATABASE]).args(files);
                command
            }
            Self::Python { arguments, url: variable } => {
                command.env("DATABASE_URL", url(&cluster.app_opts()?)).arg("migrate").args(options);
                command.args(["--", "env", &format!("{variable}={{url}}"), "/usr/bin/python3"]);
                python(command, arguments)
            }
            Self::Script(script) => {
                command.env("DATABASE_URL", url(&cluster.app_opts()?)).arg("migrate").args(options);
                command.args(["--", "/bin/sh", script]);
                command
            }
        })
    }
}

async fn ends_as_on_a_plain_server(application: Application) -> Result<(), Trouble> {
    let Application { old, main, adjust, upgrade, accept, exempt } = application;
    let servers = Servers::take().await;
    let (plain, cluster) = (servers.plain(), &servers.cluster);
    let tables = old.as_statements(plain).await?;
    for node in [plain, &cluster.nodes()[0]] {
        load(node, &tables).await?;
        fill::fill(node, main, true).await?;
        mariadb(node, adjust).await?.expect_code(0);
    }
    upgrade.run_directly(plain).await?;
    let expected = Snapshot::take(plain, DATABASE, exempt).await?;
    // The other nodes apply these rows before the upgrade begins.
    for node in cluster.nodes() {
        node.value("SET STATEMENT wsrep_sync_wait = 1 FOR SELECT 1").await?;
    }

    let said = ran(upgrade.command(cluster, accept)?).expect_code(0).stderr;
    let rolled = said.matches("in RSU mode").count() / cluster.nodes().len();
    assert!(rolled > 0 || main.is_empty(), "no statement rolled:\n{said}");
    assert_all_home(cluster).await;
    let first = Snapshot::take(&cluster.nodes()[0], DATABASE, exempt).await?;
    let differences = first.unexplained(&[&expected]);
    assert!(differences.is_empty(), "the cluster differs from the plain server: {differences:#?}\n{said}");
    for node in &cluster.nodes()[1..] {
        let differences = Snapshot::take(node, DATABASE, exempt).await?.unlike(&first);
        assert!(differences.is_empty(), "{} differs from the first node: {differences:#?}\n{said}", node.name());
    }
    assert_pull_has_no_diff(cluster);
    eprintln!("    {rolled} statements rolled");
    Ok(())
}

fn assert_pull_has_no_diff(cluster: &Sandbox) {
    let folder = tempfile::tempdir().unwrap();
    for command in ["pull", "diff"] {
        schema(cluster, &[command, "--database", DATABASE, folder.path().to_str().unwrap()]).expect_code(0);
    }
}
