//! Carries out the commands of a transcript.

use std::fs;
use std::process::Stdio;

use galera_schema::sandbox::{Node, Sandbox};
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt, BufReader, Lines};
use tokio::process::{Child, ChildStdout, Command};

use super::outline::Outliner;
use super::{events, general_log};
use crate::referee::servers::{DATABASE, Trouble, load, mariadb};
use crate::support::{self, Ran, all_caught_up};

const MIGRATION: &str = "migration.sql";
const EVENTS: &[&str] = &["--quiet", "--format", "ndjson"];

pub struct Session<'a> {
    cluster: &'a Sandbox,
    /// The program's working folder.
    folder: TempDir,
    outliner: Outliner,
    started: Option<(Child, Lines<BufReader<ChildStdout>>)>,
}

impl<'a> Session<'a> {
    pub async fn open(cluster: &'a Sandbox) -> Result<Self, Trouble> {
        let folder = tempfile::tempdir()?;
        let session = Self { cluster, folder, outliner: Outliner::default(), started: None };
        session.configure("")?;
        // The server would renew statistics at a time of its own choice.
        session.on_each_node("SET GLOBAL innodb_stats_auto_recalc = OFF").await?;
        load(&cluster.nodes()[0], "").await?;
        Ok(session)
    }

    pub async fn close(self) -> Result<(), Trouble> {
        self.on_each_node("SET GLOBAL innodb_stats_auto_recalc = DEFAULT").await
    }

    pub async fn execute(&mut self, words: &[&str], input: &str) -> Result<String, Trouble> {
        let mut output = String::new();
        match words {
            ["plan", ..] => output = self.plan(words, input).await?,
            ["schema", arguments @ ..] => output = printed(self.program(arguments, input)?.arg("--quiet")).await?,
            ["run", arguments @ ..] => output = printed(self.program(arguments, input)?.args(EVENTS)).await?,
            ["trace", arguments @ ..] => {
                general_log::start(self.node("n1")).await?;
                output = printed(self.program(arguments, input)?.args(EVENTS)).await?;
                output += &general_log::stop(self.node("n1")).await?;
            }
            ["start", arguments @ ..] => {
                let mut child = self.program(arguments, input)?.args(EVENTS).stdout(Stdio::piped()).spawn()?;
                let lines = BufReader::new(child.stdout.take().unwrap()).lines();
                self.started = Some((child, lines));
                output = self.up_to_pause().await?;
            }
            ["wait"] => output = self.up_to_pause().await?,
            ["kill"] => self.started.take().ok_or("no run was started")?.0.kill().await?,
            ["migrate", ..] => output = self.migrate(words, input).await?,
            ["sql"] => output = self.sql(&["n1"], input).await?,
            ["sql", nodes @ ..] => output = self.sql(nodes, input).await?,
            ["config"] => self.configure(input)?,
            ["file", name] if input.is_empty() => fs::remove_file(self.folder.path().join(name))?,
            ["file", name] => self.write(name, input)?,
            ["large", tables @ ..] => self.enlarge(tables).await?,
            _ => return Err(format!("{words:?} is no command").into()),
        }
        Ok(output)
    }

    fn program(&self, arguments: &[&str], migration: &str) -> Result<Command, Trouble> {
        let mut command = Command::from(support::program());
        command.args(arguments).current_dir(&self.folder).stdin(Stdio::null()).kill_on_drop(true);
        // Lines are not folded.
        command.env("COLUMNS", "2000");
        if !migration.is_empty() {
            self.write(MIGRATION, migration)?;
            command.args(["--database", DATABASE, MIGRATION]);
        }
        Ok(command)
    }

    async fn plan(&mut self, words: &[&str], migration: &str) -> Result<String, Trouble> {
        let ran = Ran::from(self.program(words, migration)?.args(["--format", "json"]).output().await?);
        Ok(match serde_json::from_str(&ran.stdout) {
            Ok(plan) => self.outliner.outline(&plan, words.contains(&"-v")) + &exit_line(&ran),
            Err(_) => ran.stderr.clone() + &exit_line(&ran),
        })
    }

    async fn migrate(&self, words: &[&str], migration: &str) -> Result<String, Trouble> {
        self.write(MIGRATION, migration)?;
        let client = format!("mariadb -h{{host}} -P{{port}} --skip-print-query-on-error {DATABASE} < {MIGRATION} 2>&1");
        let mut command = self.program(words, "")?;
        command.env("MYSQL_HOME", self.node("n1").client_home()).env("PATH", std::env::var("PATH")?);
        printed(command.args(["--quiet", "--", "sh", "-c", &client])).await
    }

    /// The events of the started run up to its next pause, or to its end.
    async fn up_to_pause(&mut self) -> Result<String, Trouble> {
        let (_, lines) = self.started.as_mut().ok_or("no run was started")?;
        let mut output = String::new();
        while let Some(line) = lines.next_line().await? {
            let event = events::listed(&line);
            output += &event;
            if event.starts_with("paused:") {
                break;
            }
        }
        Ok(output)
    }

    async fn sql(&self, nodes: &[&str], sql: &str) -> Result<String, Trouble> {
        let mut output = String::new();
        all_caught_up(self.cluster).await;
        for node in nodes {
            let ran = mariadb(self.node(node), sql).await?;
            output += &ran.stdout;
            output.extend(ran.stderr.split_inclusive('\n').filter(|line| line.starts_with("ERROR")));
        }
        all_caught_up(self.cluster).await;
        Ok(output)
    }

    async fn enlarge(&self, tables: &[&str]) -> Result<(), Trouble> {
        for name in tables {
            let table = name.split_once("#P#").map_or(*name, |(table, _)| table);
            // A rename makes InnoDB read the statistics again.
            let sql = format!(
                "SET wsrep_on = 0, sql_log_bin = 0; USE {DATABASE}; \
                 UPDATE mysql.innodb_table_stats SET n_rows = 20000000, clustered_index_size = 100000 \
                 WHERE database_name = DATABASE() AND table_name = '{name}'; RENAME TABLE {table} TO away, away TO {table}"
            );
            self.on_each_node(&sql).await?;
        }
        Ok(())
    }

    fn configure(&self, additions: &str) -> Result<(), Trouble> {
        let mut config: toml::Table = fs::read_to_string(self.cluster.schema_toml())?.parse()?;
        config["policy"]["settle"] = "0s".into();
        for (section, value) in additions.parse::<toml::Table>()? {
            match (config.get_mut(&section), value) {
                (Some(toml::Value::Table(keys)), toml::Value::Table(more)) => keys.extend(more),
                (_, value) => config.extend([(section, value)]),
            }
        }
        self.write("schema.toml", &config.to_string())
    }

    fn write(&self, name: &str, text: &str) -> Result<(), Trouble> {
        let path = self.folder.path().join(name);
        fs::create_dir_all(path.parent().unwrap())?;
        Ok(fs::write(path, text)?)
    }

    async fn on_each_node(&self, sql: &str) -> Result<(), Trouble> {
        for node in self.cluster.nodes() {
            node.execute(sql).await?;
        }
        Ok(())
    }

    fn node(&self, name: &str) -> &'a Node {
        self.cluster.nodes().iter().find(|node| node.name() == name).unwrap()
    }
}

async fn printed(command: &mut Command) -> Result<String, Trouble> {
    let ran = Ran::from(command.output().await?);
    Ok(events::listed(&ran.stdout) + &ran.stderr + &exit_line(&ran))
}

fn exit_line(ran: &Ran) -> String {
    if ran.code == 0 { String::new() } else { format!("exit {}\n", ran.code) }
}
