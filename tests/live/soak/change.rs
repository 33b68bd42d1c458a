//! One start of the program, and what came of it.

use std::fmt;
use std::path::Path;
use std::process::Stdio;

use galera_schema::sandbox::Sandbox;
use tokio::process::Command;

use super::graph::DATABASE;
use crate::support::program;

#[derive(Clone, Default)]
pub struct Change {
    /// `apply`, `migrate`, `revert`, `restore` or `purge`.
    pub command: &'static str,
    arguments: Vec<String>,
    sql: String,
}

pub enum Outcome {
    Done,
    /// It wants this after `--accept`.
    Question(String),
    Failed(i32),
}

impl Change {
    pub fn apply(sql: impl Into<String>) -> Self {
        Self { command: "apply", sql: sql.into(), ..Self::default() }
    }

    /// A command that takes no statements.
    pub fn command(command: &'static str) -> Self {
        Self { command, ..Self::default() }
    }

    pub fn with(mut self, arguments: &[&str]) -> Self {
        self.arguments.extend(arguments.iter().map(ToString::to_string));
        self
    }

    /// What the program prints goes to the file `output`, where it can be read also when the program never ends.
    pub async fn run(&self, sandbox: &Sandbox, output: &Path) -> Outcome {
        let mut config: toml::Table = std::fs::read_to_string(sandbox.schema_toml()).unwrap().parse().unwrap();
        config["policy"].as_table_mut().unwrap().insert("settle".to_owned(), "0s".into());
        let folder = tempfile::tempdir().unwrap();
        std::fs::write(folder.path().join("schema.toml"), config.to_string()).unwrap();
        std::fs::write(folder.path().join("change.sql"), &self.sql).unwrap();

        let mut command = Command::from(program());
        command.args(["--config", "schema.toml", self.command, "--yes"]).args(&self.arguments);
        if self.command == "apply" {
            command.args(["--database", DATABASE, "--accept=run-again", "change.sql"]);
        } else if self.command == "migrate" {
            command.args(["--", "mariadb", "-h{host}", "-P{port}", "--default-character-set=utf8mb4", DATABASE]);
            command.args(["-e", &self.sql]).env("MYSQL_HOME", sandbox.nodes()[0].client_home());
        }
        let file = std::fs::File::create(output).unwrap();
        command.stdin(Stdio::null()).stdout(file.try_clone().unwrap()).stderr(file);
        let status = command.current_dir(&folder).kill_on_drop(true).status().await.unwrap();
        self.outcome(status.code().unwrap_or(-1), &std::fs::read_to_string(output).unwrap())
    }

    fn outcome(&self, code: i32, output: &str) -> Outcome {
        if code == 0 {
            return Outcome::Done;
        }
        // `migrate` passes on the client's exit code, and names the statement in its answer: CODE@ID.
        let words: Vec<&str> = output.split_whitespace().map(|word| word.trim_matches(['`', '.', ',', ':'])).collect();
        for pair in words.windows(2).rev() {
            let is_new_answer = pair[0] == "--accept" && !self.arguments.iter().any(|given| given == pair[1]);
            if is_new_answer && (code == 3 || pair[1].contains('@')) {
                return Outcome::Question(pair[1].to_owned());
            }
        }
        Outcome::Failed(code)
    }
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.command)?;
        for argument in &self.arguments {
            write!(f, " {argument}")?;
        }
        write!(f, "  {}", self.sql.replace('\n', " "))
    }
}
