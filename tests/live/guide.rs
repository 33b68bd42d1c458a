//! The commands of the README and of the guides run, as they are printed, against a sandbox.

use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;

use galera_schema::sandbox::{Error, Sandbox};
use jiff::{SignedDuration, Timestamp};
use tempfile::TempDir;

use crate::migrate::{ALEMBIC, DJANGO};
use crate::running::cluster;
use crate::support::{BINARY, Ran, Test, database};
use crate::upgrade::{Site, TWO_RELEASES, new};

/// The tests of this area.
pub fn tests() -> Vec<Test> {
    vec![
        test!(Full, every_command_runs),
        test!(Quick, the_tutorial_runs_as_printed),
        test!(Full, a_cluster_is_set_up),
        test!(Long, a_cluster_is_upgraded).needs(TWO_RELEASES),
    ]
}

/// The pages whose commands all run against one cluster.
const GUIDES: [&str; 5] = [
    "README.md",
    "docs/start/first-change.md",
    "docs/guides/frameworks.md",
    "docs/guides/lint.md",
    "docs/guides/long-runs.md",
];
const TUTORIAL: &str = "docs/start/tutorial.md";
const SETUP: &str = "docs/start/set-up.md";
const UPGRADE: &str = "docs/guides/upgrade-mariadb.md";

fn project(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(path)
}

/// The command lines of a page's blocks, without what is explained beside them.
fn commands(page: &Path) -> Vec<String> {
    let mut in_block = false;
    let mut found = Vec::new();
    for line in std::fs::read_to_string(page).unwrap().lines() {
        if line.starts_with("```") {
            in_block = !in_block;
        } else if in_block || line.starts_with("    ") {
            let bare = line.trim_start().trim_start_matches("$ ");
            let bare = bare.split("   ").next().unwrap_or(bare);
            if bare.starts_with("schema ") {
                found.push(bare.to_owned());
            }
        }
    }
    found
}

/// The contents of a page's fenced blocks in one language.
fn blocks(page: &str, language: &str) -> Vec<String> {
    let page = std::fs::read_to_string(project(page)).unwrap();
    page.split(&format!("```{language}\n")).skip(1).map(|rest| rest.split("```").next().unwrap().to_owned()).collect()
}

/// A reader's working folder, with `schema`, Alembic and Python in the PATH.
struct Reader {
    folder: TempDir,
    /// What a reader replaces in a command: the page's example, and this site's value.
    own_values: Vec<(&'static str, String)>,
}

impl Reader {
    fn new(own_values: Vec<(&'static str, String)>) -> Self {
        let reader = Self { folder: tempfile::tempdir().unwrap(), own_values };
        reader.write("bin/alembic", "#!/bin/sh\nexec /usr/bin/python3 -m alembic \"$@\"\n");
        let bin = reader.folder.path().join("bin");
        std::fs::set_permissions(bin.join("alembic"), PermissionsExt::from_mode(0o755)).unwrap();
        symlink(BINARY, bin.join("schema")).unwrap();
        symlink("/usr/bin/python3", bin.join("python")).unwrap();
        reader
    }

    fn write(&self, file: &str, text: &str) {
        let path = self.folder.path().join(file);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }

    /// A shell without a terminal, so `schema` asks nothing.
    fn shell(&self, line: &str) -> Command {
        let line = self.own_values.iter().fold(line.to_owned(), |line, (example, own)| line.replace(example, own));
        let path = format!("{}/bin:{}", self.folder.path().display(), std::env::var("PATH").unwrap());
        let mut command = crate::deadline::command("/usr/bin/setsid");
        command.args(["sh", "-ec", &line]).current_dir(self.folder.path());
        command.env("PATH", path).env_remove("SCHEMA_CONFIG");
        command
    }

    fn on(&self, sandbox: &Sandbox, line: &str) -> Command {
        let mut command = self.shell(line);
        command.env("SCHEMA_CONFIG", sandbox.schema_toml());
        command
    }
}

/// Runs a command, which must succeed. `lint` may find something.
fn run(mut command: Command, line: &str) -> Ran {
    let ran = Ran::from(command.output().unwrap());
    let finds = line.starts_with("schema lint") && ran.code == 1;
    assert!(ran.code == 0 || finds, "{line}: exit {}\n{}\n{}", ran.code, ran.stdout, ran.stderr);
    ran
}

/// What the guides speak of: migrations, and a repository that has them.
fn write_files(reader: &Reader) {
    reader.write("migration.sql", &blocks("docs/start/first-change.md", "sql")[0]);
    reader.write("bad.sql", "CREATE TABLE app.log (at DATETIME, text VARCHAR(200));\n");
    reader.write("dump.sql", &format!("CREATE TABLE orders {COLUMNS};\n"));
    reader.write("db/migrations/V42__orders.sql", "ALTER TABLE orders ADD COLUMN note TEXT;\n");
    reader.write(
        "db/migrations/20260101_orders.sql",
        "-- migrate:up\nCREATE INDEX c ON orders (customer);\n-- migrate:down\nALTER TABLE orders ADD COLUMN old INT;\n",
    );
    let git = "git init -q . && git add db && git -c user.name=a -c user.email=a@b commit -qm x && git update-ref \
               refs/remotes/origin/main HEAD";
    run(reader.shell(git), git);
}

const COLUMNS: &str = "(id int primary key, customer int not null, state varchar(20) not null)";

async fn make_tables(sandbox: &Sandbox) -> Result<(), Error> {
    for name in ["app", "shop"] {
        database(sandbox, name).await;
        sandbox.nodes()[0].execute(&format!("create table {name}.orders {COLUMNS}")).await?;
    }
    database(sandbox, "history").await;
    // Each command is tried as if it were the first to run its file.
    sandbox.nodes()[0].execute("drop table if exists galera_schema.applied_file").await
}

/// A window that is open for the next hours.
fn open_window() -> String {
    let [from, to] = [-1, 5].map(|hours| (Timestamp::now() + SignedDuration::from_hours(hours)).strftime("%H:%M"));
    format!("daily {from}-{to} UTC")
}

async fn every_command_runs() -> Result<(), Error> {
    let sandbox = cluster().await;
    // Alembic's history and the revert drop a column, to which a reader would agree on the terminal.
    let agreed = ("schema migrate --", "schema migrate --yes --".to_owned());
    let reverts = ("schema revert", "schema revert --yes".to_owned());
    let reader = Reader::new(vec![("Mon-Fri 01:00-05:00 Europe/Berlin", open_window()), agreed, reverts]);
    write_files(&reader);
    let tools =
        [("alembic", ALEMBIC), ("manage.py", DJANGO)].map(|(word, it)| (word, it.command(&sandbox, "history", true)));
    let lines: Vec<String> = GUIDES.iter().flat_map(|page| commands(&project(page))).collect();
    assert!(lines.len() > 15, "only {} commands were found", lines.len());
    let mut detached = false;
    for line in &lines {
        // A detached run still works on its tables while the next command follows it. A revert needs them as they were left.
        if !std::mem::replace(&mut detached, line.contains("--detach")) && !line.starts_with("schema revert") {
            make_tables(&sandbox).await?;
        }
        let mut command = reader.on(&sandbox, line);
        if let Some((_, tool)) = tools.iter().find(|(word, _)| line.contains(word)) {
            command.envs(tool.get_envs().filter_map(|(name, value)| Some((name, value?))));
            command.current_dir(tool.get_current_dir().unwrap());
        }
        run(command, line);
    }
    Ok(())
}

async fn the_tutorial_runs_as_printed() -> Result<(), Error> {
    let (reader, script) = (Reader::new(Vec::new()), blocks(TUTORIAL, "sh").concat());
    let name = format!("tutorial-{}", std::process::id());
    let shell = |line: &str| {
        let mut command = reader.shell(line);
        command.env("SCHEMA_SANDBOX", &name);
        command
    };
    let ran = Ran::from(shell(&script).output().unwrap());
    // In case the script has not come that far.
    shell("schema sandbox down").output().unwrap();
    let ran = ran.expect_code(0);
    // Times vary, and with them the widths of columns.
    let varies = regex::Regex::new(r"[\d.]+ (ms|s|min)\b|[\s─]").unwrap();
    let printed = varies.replace_all(&ran.stdout, "");
    blocks(TUTORIAL, "text").concat().lines().filter(|line| *line != "...").fold(&*printed, |rest, line| {
        let found = rest.split_once(&*varies.replace_all(line, ""));
        found.unwrap_or_else(|| panic!("`{line}` is not at its place in\n{}", ran.stdout)).1
    });
    Ok(())
}

async fn a_cluster_is_set_up() -> Result<(), Error> {
    let sandbox = cluster().await;
    let login = format!("--user schema --password-file {}", sandbox.dir().join("password").display());
    let reader = Reader::new(vec![("10.0.0.1", sandbox.nodes()[0].address()), ("--user root --ask-pass", login)]);
    let drop = "drop user if exists schema_look@'%', schema_change@'%'";
    sandbox.nodes()[0].execute(drop).await?;
    for line in commands(&project(SETUP)) {
        run(reader.shell(&line), &line);
    }
    for file in ["schema.toml", "schema-look.cnf", "schema-change.cnf"] {
        assert!(reader.folder.path().join(file).exists(), "{file} was not written");
    }
    sandbox.nodes()[0].execute(drop).await
}

async fn a_cluster_is_upgraded() -> Result<(), Error> {
    let site = Site::up("upgrade-guide", "").await;
    let reader = Reader::new(vec![("10.11.19", new().to_owned()), ("--watch 10m", "--watch 1s".to_owned())]);
    for line in commands(&project(UPGRADE)) {
        run(reader.on(&site.sandbox, &line), &line);
    }
    site.assert_all_on(new()).await;
    Ok(())
}
