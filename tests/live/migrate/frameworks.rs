//! Migration frameworks with small histories of their own (the folders beside this file): through the endpoint, and as files
//! through `schema apply`, with clients that write to the same table, each ends as it does on a single server.
//! The dry run of each foresees what the real run does.
//!
//! With `SCHEMA_GOLDEN=write`, what each one sends is recorded in `fixtures/frameworks`.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, LazyLock, Mutex};
use std::time::{Duration, Instant};

use futures_util::{StreamExt, TryStreamExt};
use galera_schema::ddl::ast::Class;
use galera_schema::ddl::parse;
use galera_schema::sandbox::{Error, Node, Options, Sandbox, Scoped};
use galera_schema::sql::{Dialect, ServerVersion, split};
use mysql_async::prelude::Queryable;
use mysql_async::{Conn, Opts, OptsBuilder};
use tempfile::NamedTempFile;
use tokio::task::JoinHandle;

use super::dry_run::Course;
use super::{config, ran, through};
use crate::pinned::{JS_FRAMEWORKS, PYTHON_FRAMEWORKS};
use crate::support::{Ran, Test, Tier, database, measured, program, rows_or, shared, writes_golden_files};

/// The rows of the table that changes; `SCHEMA_TEST_ROWS` gives another number.
static ROWS: LazyLock<u64> = LazyLock::new(|| rows_or(20_000));
/// `[policy] max_stall`: the clients' longest wait for a write stays below it. `SCHEMA_TEST_STALL` gives another one, in seconds.
static MAX_STALL: LazyLock<u64> = LazyLock::new(|| {
    std::env::var("SCHEMA_TEST_STALL").map_or(10, |stall| stall.parse().expect("SCHEMA_TEST_STALL is a number"))
});
/// ER_LOCK_DEADLOCK: an application on a cluster tries again.
const LOST: u16 = 1213;

/// A framework, and how its history is run.
pub struct Framework {
    name: &'static str,
    /// The scheme of its URLs.
    scheme: &'static str,
    /// The command for the first migration, and the one for all. PYTHON, NODE, JS and FIRST are places of what is installed; the
    /// working folder is the history's.
    commands: [&'static str; 2],
}

const fn framework(name: &'static str, scheme: &'static str, first: &'static str, all: &'static str) -> Framework {
    Framework { name, scheme, commands: [first, all] }
}

pub const ALEMBIC: Framework = framework(
    "alembic",
    "mysql+pymysql",
    "PYTHON -m alembic -c alembic.ini upgrade 1",
    "PYTHON -m alembic -c alembic.ini upgrade head",
);
pub const DJANGO: Framework =
    framework("django", "mysql", "PYTHON manage.py migrate shop 0001", "PYTHON manage.py migrate shop");

const FRAMEWORKS: &[Framework] = &[
    ALEMBIC,
    DJANGO,
    framework(
        "yoyo",
        "mysql",
        "PYTHON -m yoyo apply --batch --no-config-file -d {url} -r 1_tables ../sql",
        "PYTHON -m yoyo apply --batch --no-config-file -d {url} ../sql",
    ),
    framework(
        "peewee",
        "mysql",
        "PYTHON -m peewee_migrate migrate --database {url} --directory . --name 001_tables",
        "PYTHON -m peewee_migrate migrate --database {url} --directory .",
    ),
    framework("aerich", "mysql", "PYTHON migrate.py first", "PYTHON migrate.py"),
    framework("knex", "mysql", "NODE JS/knex/bin/cli.js migrate:up", "NODE JS/knex/bin/cli.js migrate:latest"),
    framework("sequelize", "mysql", "NODE migrate.js first", "NODE migrate.js"),
    framework("typeorm", "mysql", "NODE migrate.js first", "NODE migrate.js"),
    framework("drizzle", "mysql", "NODE migrate.js first", "NODE migrate.js"),
    framework("mikro", "mysql", "NODE migrate.js first", "NODE migrate.js"),
    framework(
        "db-migrate",
        "mysql",
        "NODE JS/db-migrate/bin/db-migrate up -c 1",
        "NODE JS/db-migrate/bin/db-migrate up",
    ),
    framework(
        "dbmate",
        "mysql",
        "JS/@dbmate/linux-x64/bin/dbmate --no-dump-schema -d FIRST up",
        "JS/@dbmate/linux-x64/bin/dbmate --no-dump-schema -d ../sql up",
    ),
    framework(
        "sql-migrate",
        "mysql",
        "/usr/bin/sql-migrate up -config ../sql/dbconfig.yml -env test -limit 1",
        "/usr/bin/sql-migrate up -config ../sql/dbconfig.yml -env test",
    ),
    framework("activerecord", "mysql2", "/usr/bin/ruby migrate.rb first", "/usr/bin/ruby migrate.rb"),
    framework("laravel", "mysql", "/usr/bin/php migrate.php first", "/usr/bin/php migrate.php"),
    framework(
        "liquibase",
        "mysql",
        "/bin/sh migrate.sh JS/liquibase/dist/liquibase update-count --count=1",
        "/bin/sh migrate.sh JS/liquibase/dist/liquibase update",
    ),
];

fn histories() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/live/migrate")
}

/// A folder with the first of the plain SQL migrations only.
static FIRST: LazyLock<PathBuf> = LazyLock::new(|| {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("first-migration");
    std::fs::create_dir_all(&folder).unwrap();
    std::fs::copy(histories().join("sql/1_tables.sql"), folder.join("1_tables.sql")).unwrap();
    folder
});

impl Framework {
    /// Its command for the first migration or for all, on a database that it reaches through HAProxy.
    pub fn command(&self, sandbox: &Sandbox, database: &str, all: bool) -> Command {
        let login = sandbox.app_opts().unwrap();
        let (user, password) = (login.user().unwrap(), login.pass().unwrap());
        let (host, port) = (login.ip_or_hostname(), login.tcp_port());
        let place = |word: &str| match word {
            "PYTHON" => "/usr/bin/python3".into(),
            "NODE" => "node".into(),
            "FIRST" => FIRST.clone(),
            _ => word.strip_prefix("JS/").map_or(word.into(), |rest| JS_FRAMEWORKS.join(rest)),
        };
        let mut words = self.commands[usize::from(all)].split(' ').map(place);
        let mut command = Command::new(words.next().unwrap());
        let folder = histories().join(self.name);
        command.args(words).current_dir(if folder.exists() { folder } else { histories().join("sql") });
        match self.commands[0].split(' ').next() {
            Some("PYTHON") => command.env("PYTHONPATH", &*PYTHON_FRAMEWORKS).env("PYTHONDONTWRITEBYTECODE", "1"),
            Some("NODE") => command.env("NODE_PATH", &*JS_FRAMEWORKS),
            _ => &mut command,
        };
        command.env("DATABASE_URL", format!("{}://{user}:{password}@{host}:{port}/{database}", self.scheme));
        command.env("MYSQL_HOST", host).env("MYSQL_TCP_PORT", port.to_string());
        command.env("DB_NAME", database).env("DB_USER", user).env("DB_PASSWORD", password);
        command
    }

    /// The same without `schema migrate`, which fills in the URL.
    fn direct(&self, sandbox: &Sandbox, database: &str, all: bool) -> Command {
        let found = self.command(sandbox, database, all);
        let url =
            found.get_envs().find(|(name, _)| *name == "DATABASE_URL").and_then(|(_, url)| url?.to_str()).unwrap();
        let mut command = Command::new(found.get_program());
        command.args(found.get_args().map(|word| if word == "{url}" { url.as_ref() } else { word }));
        command.envs(found.get_envs().filter_map(|(name, value)| Some((name, value?))));
        command.current_dir(found.get_current_dir().unwrap());
        command
    }

    fn database(&self, way: &str) -> String {
        format!("{}_{way}", self.name.replace('-', "_"))
    }
}

pub(super) async fn fill(sandbox: &Sandbox, database: &str) -> Result<(), Error> {
    let rows = format!(
        "INSERT INTO customers (id, email) SELECT seq, CONCAT('c', seq) FROM seq_1_to_100; INSERT INTO orders (id, customer, note) \
         SELECT seq, 1 + seq % 100, REPEAT('x', 40) FROM seq_1_to_{}",
        *ROWS
    );
    sandbox.nodes()[0].execute_in(database, &rows).await
}

/// What a history leaves: the definition of each table, and its rows without what differs from one run to the next (times,
/// generated numbers, and what clients have counted).
async fn left(sandbox: &Sandbox, node: usize, database: &str) -> Result<Vec<String>, Error> {
    let mut conn = sandbox.nodes()[node].connect().await?;
    conn.query_drop(format!("USE {database}")).await.unwrap();
    conn.query_drop("SET SESSION wsrep_sync_wait = 1").await.unwrap();
    let tables: Vec<String> = conn.query("SHOW TABLES").await.unwrap();
    let mut found = Vec::new();
    // yoyo's log has random numbers.
    for table in tables.iter().filter(|table| *table != "_yoyo_log") {
        let definition: Option<(String, String)> =
            conn.query_first(format!("SHOW CREATE TABLE `{table}`")).await.unwrap();
        let definition = definition.unwrap().1;
        let (head, tail) = definition.split_once(" AUTO_INCREMENT=").unwrap_or((&definition, ""));
        found.push(format!("{head} {}", tail.trim_start_matches(|c: char| c.is_ascii_digit())));
        let columns = format!(
            "SELECT GROUP_CONCAT(CONCAT('`', column_name, '`') ORDER BY column_name) FROM information_schema.columns WHERE table_schema \
             = '{database}' AND table_name = '{table}' AND data_type NOT IN ('datetime', 'timestamp') AND extra = '' AND \
             column_name NOT IN ('hits', 'DEPLOYMENT_ID')"
        );
        let columns: Option<Option<String>> = conn.query_first(columns).await.unwrap();
        let Some(columns) = columns.flatten() else { continue };
        let rows = format!(
            "SELECT CONCAT(COUNT(*), ' rows, ', COALESCE(SUM(CRC32(CONCAT_WS('|', {columns}))), 0), ' ', COALESCE(LEFT(GROUP_CONCAT( \
             CONCAT_WS('|', {columns}) ORDER BY 1), 300), '')) FROM `{table}`"
        );
        let rows: Option<String> = conn.query_first(rows).await.unwrap();
        found.push(format!("{table}: {}", rows.unwrap()));
    }
    conn.disconnect().await.unwrap();
    Ok(found)
}

/// Clients of the application through HAProxy, each with rows of its own. They know the columns that no migration touches.
struct Clients {
    stop: Arc<AtomicBool>,
    writes: Arc<Mutex<Writes>>,
    tasks: Vec<JoinHandle<Result<(), String>>>,
}

/// What was acknowledged to the clients.
struct Writes {
    rows: u64,
    last: Instant,
    /// The longest time in which no client's write was acknowledged.
    gap: Duration,
}

impl Writes {
    fn acknowledged(&mut self, rows: u64) {
        self.rows += rows;
        self.gap = self.gap.max(self.last.elapsed());
        self.last = Instant::now();
    }
}

impl Clients {
    const COUNT: u64 = 4;

    fn start(sandbox: &Sandbox, database: &str) -> Result<Self, Error> {
        let opts: Opts = OptsBuilder::from_opts(sandbox.app_opts()?).db_name(Some(database)).into();
        let stop = Arc::new(AtomicBool::new(false));
        let writes = Arc::new(Mutex::new(Writes { rows: 0, last: Instant::now(), gap: Duration::ZERO }));
        let one = |number| {
            let (opts, stop, writes) = (opts.clone(), Arc::clone(&stop), Arc::clone(&writes));
            tokio::spawn(async move { client(number, opts, &stop, &writes).await.map_err(|error| error.to_string()) })
        };
        Ok(Self { tasks: (1..=Self::COUNT).map(one).collect(), stop, writes })
    }

    /// What was acknowledged to them, or the first statement that failed.
    async fn stop(self) -> Result<Writes, String> {
        self.stop.store(true, Ordering::Relaxed);
        for task in self.tasks {
            task.await.unwrap()?;
        }
        Ok(Arc::into_inner(self.writes).unwrap().into_inner().unwrap())
    }
}

async fn client(number: u64, opts: Opts, stop: &AtomicBool, writes: &Mutex<Writes>) -> Result<(), mysql_async::Error> {
    let mut turn = 0;
    while !stop.load(Ordering::Relaxed) {
        let mut conn = Conn::new(opts.clone()).await?;
        let born = Instant::now();
        while born.elapsed() < Duration::from_millis(300) {
            let id = (turn * 37 * Clients::COUNT + number) % *ROWS;
            turn += 1;
            match conn.query_drop(format!("UPDATE orders SET hits = hits + 1 WHERE id = {id}")).await {
                Ok(()) => writes.lock().unwrap().acknowledged(conn.affected_rows()),
                Err(mysql_async::Error::Server(error)) if error.code == LOST => {}
                Err(error) => return Err(error),
            }
            // A change in TOI ends a read that has the table open at that moment: clients of Galera try again
            // (docs/concepts/toi-and-rsu.md).
            match conn.query_drop(format!("SELECT id, customer, note, hits FROM orders WHERE id = {id}")).await {
                Err(mysql_async::Error::Server(error)) if error.code == LOST => {}
                read => read?,
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        conn.disconnect().await?;
    }
    Ok(())
}

/// These fill their column in a transaction that they have begun. They can lose it to the clients, as without the endpoint.
const FILL_AFTER_BEGIN: [&str; 3] = ["yoyo", "dbmate", "sql-migrate"];

/// The changes that a framework has sent to a server: those of its first migration, and of the others.
type Recorded = [NamedTempFile; 2];

/// What differs between a history on the cluster and on a single server. It runs by `schema apply` where it is given as files, and else
/// through the endpoint.
async fn difference(
    sandbox: &Sandbox,
    server: &Sandbox,
    framework: &Framework,
    files: Option<&Recorded>,
) -> Result<Option<String>, Error> {
    let name = framework.database(if files.is_some() { "applied" } else { "through" });
    database(sandbox, &name).await;
    // Files run under the default policy. Rolls behind the endpoint have tests of their own.
    let config = config(sandbox, &format!("{}s", if files.is_some() { 1 } else { *MAX_STALL }));
    let command = |all: bool| {
        let Some(files) = files else { return through(&config, &["--yes"], &framework.command(sandbox, &name, all)) };
        let mut apply = program();
        apply
            .arg("--config")
            .arg(&config)
            .args(["apply", "--yes", "--database", &name])
            .arg(files[usize::from(all)].path());
        apply
    };
    let first: Ran = ran(command(false));
    if first.code != 0 {
        return Ok(Some(format!("the first migration: {}{}", first.stdout, first.stderr)));
    }
    fill(sandbox, &name).await?;
    // The other nodes apply these rows before clients come.
    for number in 0..sandbox.nodes().len() {
        left(sandbox, number, &name).await?;
    }
    let clients = Clients::start(sandbox, &name)?;
    let (first_start, second_start) = (command(true), command(true));
    let mut all = tokio::task::spawn_blocking(move || ran(first_start)).await.unwrap();
    let writes = clients.stop().await;
    let has_lost_conflict = [&all.stdout, &all.stderr].iter().any(|said| said.contains("Deadlock found"));
    if files.is_none() && has_lost_conflict && FILL_AFTER_BEGIN.contains(&framework.name) {
        all = ran(second_start);
    }
    if all.code != 0 {
        return Ok(Some(format!("the later migrations: {}{}", all.stdout, all.stderr)));
    }
    let writes = match writes {
        Ok(writes) => writes,
        Err(error) => return Ok(Some(format!("a client's statement failed: {error}\n{}", all.stderr))),
    };
    measured(&[("write_gap", writes.gap), ("max_stall", Duration::from_secs(*MAX_STALL))]);
    let expected = left(server, 0, &framework.database("direct")).await?;
    for (number, node) in sandbox.nodes().iter().enumerate() {
        let found = left(sandbox, number, &name).await?;
        if let Some((found, expected)) = found.iter().zip(&expected).find(|(found, expected)| found != expected) {
            return Ok(Some(format!("{}:\n{found}\ninstead of\n{expected}", node.name())));
        }
        let counted = node.value(&format!("SELECT SUM(hits) FROM {name}.orders")).await?;
        if found.len() != expected.len() || counted != Some(writes.rows.to_string()) {
            return Ok(Some(format!(
                "{}: {} tables and rows, {counted:?} of {} writes",
                node.name(),
                found.len(),
                writes.rows
            )));
        }
    }
    Ok(None)
}

/// What differs between the dry run of the later migrations and their real run. No client writes, so that both see one cluster.
async fn unforeseen(sandbox: &Sandbox, framework: &Framework) -> Result<Option<String>, Error> {
    let (name, config) = (framework.database("foreseen"), config(sandbox, "100ms"));
    database(sandbox, &name).await;
    ran(through(&config, &["--yes"], &framework.command(sandbox, &name, false))).expect_code(0);
    fill(sandbox, &name).await?;
    sandbox.nodes()[0].execute_in(&name, "ANALYZE TABLE customers, orders").await?;
    let tool = framework.command(sandbox, &name, true);
    let (foreseen, real) = (Course::foreseen(&config, &name, &tool), Course::run(sandbox, &config, &tool).await?);
    Ok((foreseen != real).then(|| format!("the dry run has {foreseen:?}, and the real run {real:?}")))
}

/// The history without the tool.
async fn alone(sandbox: &Sandbox, framework: &Framework) -> Result<Recorded, Error> {
    let name = framework.database("direct");
    database(sandbox, &name).await;
    let record = async |all| {
        let node = &sandbox.nodes()[0];
        let since = node.value("SELECT CAST(NOW(6) AS CHAR)").await?.unwrap();
        let command = framework.direct(sandbox, &name, all);
        tokio::task::spawn_blocking(move || ran(command)).await.unwrap().expect_code(0);
        changes(node, &name, &since).await
    };
    let first = record(false).await?;
    fill(sandbox, &name).await?;
    let later = record(true).await?;
    // The log has failed statements too: yoyo creates its lock table at each start, and ignores the error.
    let later = later.iter().filter(|sql| !(sql.contains("CREATE TABLE `yoyo_lock`") && first.contains(sql)));
    let texts: [String; 2] = [first.concat(), later.cloned().collect()];
    // Liquibase writes the name of the host into its lock table.
    if writes_golden_files() && framework.name != "liquibase" {
        let file = Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("fixtures/frameworks/{}.sql", framework.name));
        std::fs::write(file, texts.concat()).unwrap();
    }
    Ok(texts.map(|text| {
        let file = NamedTempFile::new().unwrap();
        std::fs::write(&file, text).unwrap();
        file
    }))
}

/// The changes of schema and rows in the general log since a time, of the sessions that chose the database.
async fn changes(node: &Node, database: &str, since: &str) -> Result<Vec<String>, Error> {
    let mut conn = node.connect().await?;
    let log = "SELECT thread_id, command_type, argument FROM mysql.general_log WHERE event_time >= ?";
    let log: Vec<(u64, String, String)> = conn.exec(log, (since,)).await.unwrap();
    conn.disconnect().await.unwrap();
    let (mut sessions, mut changes) = (Vec::new(), Vec::new());
    let dialect = Dialect::new(ServerVersion::new(10, 11, 19));
    for (session, command, text) in log {
        match command.as_str() {
            "Connect" | "Init DB" if text.split(' ').any(|word| word == database) => sessions.push(session),
            "Query" | "Execute" if sessions.contains(&session) => {
                for statement in split(&text, &dialect).statements() {
                    if matches!(parse(statement.text, dialect).kind.class(), Class::Ddl | Class::Dml) {
                        // The history runs again in a database of another name.
                        let text = statement.text.replace(&format!("`{database}`."), "");
                        changes.push(text.replace(&format!("{database}."), "") + ";\n");
                    }
                }
            }
            _ => {}
        }
    }
    Ok(changes)
}

/// Three frameworks a test, so that none comes near the time limit on a busy machine.
pub fn tests() -> Vec<Test> {
    let chosen: Vec<&Framework> = FRAMEWORKS.iter().collect();
    let test = |some: Vec<&'static Framework>| {
        let names: Vec<&str> = some.iter().map(|one| one.name).collect();
        Test::new(Tier::Search, &format!("migrate::frameworks::{}", names.join("_")), move || {
            end_as_without_the_endpoint(some)
        })
    };
    chosen.chunks(3).map(<[_]>::to_vec).map(test).collect()
}

async fn end_as_without_the_endpoint(chosen: Vec<&'static Framework>) -> Result<(), Error> {
    let sandbox = shared().await;
    let started = Instant::now();
    // A server of its own, where nothing else happens.
    let server = Scoped::up("direct", &Options { nodes: 1, ..Options::default() }).await?;
    server.nodes()[0].execute("SET GLOBAL log_output = 'TABLE', GLOBAL general_log = ON").await?;
    let each = futures_util::stream::iter(chosen.iter().map(|framework| alone(&server, framework)));
    let recorded: Vec<Recorded> = each.buffered(2).try_collect().await?;
    eprintln!("    without the endpoint: {:.1} s", started.elapsed().as_secs_f64());
    let mut wrong = Vec::new();
    for (framework, files) in chosen.iter().zip(&recorded).flat_map(|(one, files)| [(one, None), (one, Some(files))]) {
        let started = Instant::now();
        if let Some(difference) = difference(&sandbox, &server, framework, files).await? {
            eprintln!("{difference}");
            wrong.push(format!("== {}: {difference}", framework.name));
        }
        eprintln!("    {}: {:.1} s", framework.name, started.elapsed().as_secs_f64());
    }
    for framework in chosen {
        wrong.extend(
            unforeseen(&sandbox, framework).await?.map(|difference| format!("== {}: {difference}", framework.name)),
        );
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    Ok(())
}
