//! Applications whose upgrades take minutes, and need answers: `tests/bench/applications` runs them. Each starts without any
//! `--accept`, as a dry run. The command after its "Next:" must then finish the upgrade in one start, under load, and leave what the
//! same upgrade leaves on a server without Galera.

use std::collections::BTreeMap;
use std::process::Command;
use std::time::Instant;

use galera_schema::sandbox::workload::{self, Profile, Window, Workload};
use mysql_async::Opts;

use super::{BY_ITS_SCRIPT, MAX_STALL, fill};
use crate::migrate::{config, next_command, ran, through};
use crate::referee::servers::{DATABASE, Servers, Trouble, load, mariadb};
use crate::referee::snapshot::Snapshot;
use crate::running::assert_all_home;
use crate::support::{Test, Tier};

struct Application {
    /// Its script here makes the `old` release, and runs the `upgrade`.
    name: &'static str,
    /// The tables that get [`fill::MAIN_ROWS`] rows.
    main: &'static [&'static str],
    /// Makes of generated rows what the application would have written.
    adjust: &'static str,
    /// Columns that differ by nature: times, random keys, steps of AUTO_INCREMENT.
    exempt: &'static [&'static str],
}

const ALL: [Application; 3] = [
    Application {
        name: "neutron",
        main: &["networks", "ports", "securitygrouprules", "securitygroups", "standardattributes"],
        adjust: "",
        exempt: &["securitygroupdefaultrules.id", "securitygroupdefaultrules.standard_attr_id", "standardattributes.id", "standardattributes.created_at", "standardattributes.updated_at"],
    },
    Application {
        name: "zabbix",
        main: &["events", "history", "history_uint", "problem", "trends"],
        adjust: "",
        exempt: &["config.session_key"],
    },
    Application {
        name: "mediawiki",
        main: &["categorylinks", "imagelinks", "pagelinks", "templatelinks", "watchlist"],
        // Links are migrated up to the last page.
        adjust: "UPDATE templatelinks SET tl_namespace = 10, tl_title = CONCAT('T', tl_from % 50);
                 INSERT INTO page (page_id, page_namespace, page_title, page_random, page_touched, page_latest, page_len)
                 VALUES (20001, 0, 'Last', 0.5, '20200101000000', 0, 0)",
        exempt: &["job.job_random", "job.job_timestamp", "linktarget.lt_id", "templatelinks.tl_target_id"],
    },
];

pub fn tests() -> Vec<Test> {
    let test = |application: Application| {
        Test::new(Tier::Script, &format!("migrate::applications::large::{}", application.name), move || {
            upgrades(application)
        })
        .needs(BY_ITS_SCRIPT)
    };
    ALL.into_iter().map(test).collect()
}

impl Application {
    fn script(&self, what: &str) -> Command {
        let mut command =
            Command::new(format!("{}/tests/live/migrate/applications/{}.sh", env!("CARGO_MANIFEST_DIR"), self.name));
        command.arg(what);
        command
    }
}

fn logged_in(mut command: Command, login: &Opts) -> Command {
    command.env("TESTS", concat!(env!("CARGO_MANIFEST_DIR"), "/tests")).env("KEPT", env!("CARGO_TARGET_TMPDIR"));
    command.env("MYSQL_HOST", login.ip_or_hostname()).env("MYSQL_TCP_PORT", login.tcp_port().to_string());
    command.env("DB_NAME", DATABASE).env("DB_USER", login.user().unwrap()).env("MYSQL_PWD", login.pass().unwrap());
    command
}

async fn upgrades(application: Application) -> Result<(), Trouble> {
    let servers = Servers::take().await;
    let (plain, cluster) = (servers.plain(), &servers.cluster);
    let first = &cluster.nodes()[0];
    load(plain, "").await?;
    ran(logged_in(application.script("old"), &plain.opts()?)).expect_code(0);
    fill::fill(plain, application.main, false).await?;
    mariadb(plain, application.adjust).await?.expect_code(0);
    // Both begin with the same dump: a restore numbers the keys of a table anew.
    let mut dump = Command::new("/usr/bin/mariadb-dump");
    dump.args(["--skip-add-locks", "--hex-blob", "--add-drop-database", "--databases", DATABASE])
        .env("MYSQL_HOME", plain.client_home());
    let dump = ran(dump).expect_code(0).stdout;
    for node in [plain, first] {
        load(node, &dump).await?;
    }
    let began = Instant::now();
    ran(logged_in(application.script("upgrade"), &plain.opts()?)).expect_code(0);
    let directly = began.elapsed();
    let expected = Snapshot::take(plain, DATABASE, application.exempt).await?;

    let dry_run = through(&config(cluster, MAX_STALL), &["--dry-run"], &application.script("upgrade"));
    let forecast = ran(logged_in(dry_run, &first.opts()?));
    let advice = forecast.stdout.replace("To take these risks: ", "Next: ");
    assert!(matches!(forecast.code, 0 | 3) && advice.contains("Next: "), "{}\n{}", forecast.stdout, forecast.stderr);
    let mut questions = BTreeMap::<&str, usize>::new();
    for (code, _) in advice.rsplit("Next: ").next().unwrap().split([' ', ',', '\'']).filter_map(|it| it.split_once('@'))
    {
        *questions.entry(code).or_default() += 1;
    }
    eprintln!("{} meets these questions: {questions:?}", application.name);
    let profile = Profile { database: "clients".to_owned(), ..Profile::default() };
    workload::prepare(cluster, &profile.database, profile.clients).await?;
    let clients = Workload::start(cluster.app_opts()?, profile)?;
    let began = Instant::now();
    let said = ran(logged_in(next_command(&advice), &first.opts()?));
    let (through_us, figures) = (began.elapsed(), clients.figures(Window { to: clients.now(), ..Window::default() }));
    clients.stop();
    let said = said.expect_code(0).stderr;
    eprintln!(
        "{}: {} {through_us:.0?} under load, {directly:.0?} on a plain server; failed statements of \
         clients: {:?}",
        application.name,
        said.lines().rfind(|line| line.starts_with("Done in ")).unwrap(),
        figures.failed,
    );
    assert_all_home(cluster).await;
    let ended = Snapshot::take(first, DATABASE, application.exempt).await?;
    let differences = ended.unexplained(&[&expected]);
    assert!(differences.is_empty(), "the cluster differs from the plain server: {differences:#?}");
    for node in &cluster.nodes()[1..] {
        let differences = Snapshot::take(node, DATABASE, application.exempt).await?.unlike(&ended);
        assert!(differences.is_empty(), "{} differs from the first node: {differences:#?}", node.name());
    }
    super::assert_pull_has_no_diff(cluster);
    Ok(())
}
