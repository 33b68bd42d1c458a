//! The tools: each is one command that only looks. A new one is a row in [`TOOLS`].

use std::io::Write;
use std::path::Path;
use std::process::{Command, Stdio};

use serde_json::{Value, json};

use super::{Global, INVALID_PARAMS, Refusal};

/// One command as a tool.
pub(super) struct Tool {
    name: &'static str,
    description: &'static str,
    /// The command line, before what the arguments add.
    command: &'static [&'static str],
    arguments: &'static [Argument],
    /// What is left out of what the answer says of each node: an assistant pays for every word.
    omits: &'static [&'static str],
}

/// One argument of a tool, and what it adds to the command line.
struct Argument {
    name: &'static str,
    description: &'static str,
    into: Into,
    required: bool,
}

enum Into {
    /// The text goes to standard input: statements may be long, and hold secrets that a list of processes would show.
    Stdin,
    /// `--OPTION=TEXT`.
    Option(&'static str),
    /// A list of texts, each as `--OPTION=TEXT`.
    Options(&'static str),
    /// `--OPTION`, when true.
    Flag(&'static str),
    /// The text itself, after `--`.
    Operand,
}

const fn optional(name: &'static str, description: &'static str, into: Into) -> Argument {
    Argument { name, description, into, required: false }
}

const SQL: Argument = Argument {
    name: "sql",
    description: "The migration as it is written: one or more SQL statements, comments and framework marks included.",
    into: Into::Stdin,
    required: true,
};
const DATABASE: Argument =
    optional("database", "The default database for names that stand without one.", Into::Option("database"));
const FRAMEWORK: Argument = optional(
    "framework",
    "Whose migration it is, where its marks do not show that: flyway, liquibase, dbmate, goose, plain.",
    Into::Option("framework"),
);
const SERVER_VERSION_HELP: &str = "The version of the servers, such as 10.11.19.";

pub(super) const TOOLS: &[Tool] = &[
    Tool {
        name: "lint",
        description: "Reviews a migration the way a Galera DBA would: findings with line, reason and the better way. Needs no cluster.",
        command: &["lint", "--format=json", "-"],
        omits: &[],
        arguments: &[
            SQL,
            FRAMEWORK,
            optional("server_version", SERVER_VERSION_HELP, Into::Option("server-version")),
            optional(
                "filename",
                "The migration's file name, by which its framework is recognised.",
                Into::Option("stdin-filename"),
            ),
        ],
    },
    Tool {
        name: "plan",
        description: "Says for each statement what the servers will do (INSTANT, NOCOPY, INPLACE, COPY), how long writes of the whole \
                      cluster would wait, which method is right (TOI, RSU, REFUSE), and why. Asks the cluster, unless server_version is \
                      given. Changes nothing.",
        command: &["plan", "--format=json", "-"],
        omits: &[],
        arguments: &[
            SQL,
            FRAMEWORK,
            DATABASE,
            optional(
                "server_version",
                "Plan for servers of this version without any cluster, such as 10.11.19.",
                Into::Option("server-version"),
            ),
        ],
    },
    Tool {
        name: "status",
        description: "The cluster, its nodes, the load balancers, the run in progress, and what does not fit together.",
        command: &["status", "--format=json"],
        omits: &["globals", "provider_options", "counters", "grants", "privileges"],
        arguments: &[],
    },
    Tool {
        name: "verify",
        description: "Whether all nodes hold the same schema; each difference, and the DDL that repairs it. With `rows`, also \
                      whether they hold the same rows: that reads the tables whole, so name them.",
        command: &["verify", "--format=json"],
        omits: &[],
        arguments: &[
            optional("database", "Only these databases.", Into::Options("database")),
            optional("table", "Only these tables, as DB.NAME.", Into::Options("table")),
            optional("users", "Users, roles and their grants too.", Into::Flag("users")),
            optional(
                "rows",
                "Compare the rows too. The answer has keys and columns, but no values.",
                Into::Flag("rows"),
            ),
        ],
    },
    Tool {
        name: "uses",
        description: "Lists what uses a table, column or index: views, triggers, routines and events in the server, and queries seen lately. \
                      Ask before a migration drops or renames it. What was not looked at is named: silence is no proof.",
        command: &["uses", "--format=json"],
        omits: &[],
        arguments: &[
            Argument {
                name: "name",
                description: "DB.TABLE, DB.TABLE.COLUMN or DB.TABLE.INDEX; names with dots stand in backquotes.",
                into: Into::Operand,
                required: true,
            },
            DATABASE,
        ],
    },
];

impl Tool {
    /// As `tools/list` has it.
    pub(super) fn described(&self) -> Value {
        let properties = self.arguments.iter().map(|argument| {
            let mut schema = match argument.into {
                Into::Options(_) => json!({ "type": "array", "items": { "type": "string" } }),
                Into::Flag(_) => json!({ "type": "boolean" }),
                _ => json!({ "type": "string" }),
            };
            schema["description"] = argument.description.into();
            (argument.name.to_owned(), schema)
        });
        let required: Vec<&str> =
            self.arguments.iter().filter(|argument| argument.required).map(|argument| argument.name).collect();
        json!({
            "name": self.name,
            "description": self.description,
            "inputSchema": {
                "type": "object",
                "properties": properties.collect::<serde_json::Map<_, _>>(),
                "required": required,
                "additionalProperties": false,
            },
            "annotations": { "readOnlyHint": true, "destructiveHint": false, "openWorldHint": false },
        })
    }
}

/// A command that is about to run.
pub(super) struct Call {
    command: Command,
    stdin: String,
    omits: &'static [&'static str],
}

/// Reads the parameters of `tools/call`.
///
/// # Errors
/// There is no such tool, or an argument that it does not take.
pub(super) fn parse_call(params: &Value, program: &Path, global: &Global) -> Result<Call, Refusal> {
    let wrong = |text: String| (INVALID_PARAMS, text);
    let name = params["name"].as_str().unwrap_or_default();
    let tool = TOOLS.iter().find(|tool| tool.name == name).ok_or_else(|| {
        let names: Vec<&str> = TOOLS.iter().map(|tool| tool.name).collect();
        wrong(format!("There is no tool `{name}`; the tools are {}.", names.join(", ")))
    })?;
    let empty = serde_json::Map::new();
    let given = match &params["arguments"] {
        Value::Null => &empty,
        Value::Object(given) => given,
        _ => return Err(wrong("`arguments` is an object.".to_owned())),
    };
    let mut words: Vec<String> = tool.command.iter().map(|word| (*word).to_owned()).collect();
    let (mut stdin, mut operands) = (String::new(), Vec::new());
    for (key, value) in given {
        let Some(argument) = tool.arguments.iter().find(|argument| argument.name == key) else {
            return Err(wrong(format!("`{name}` takes no argument `{key}`.")));
        };
        let text =
            |value: &Value| value.as_str().map(ToOwned::to_owned).ok_or_else(|| wrong(format!("`{key}` is a text.")));
        match argument.into {
            Into::Stdin => stdin = text(value)?,
            Into::Operand => operands.push(text(value)?),
            Into::Option(option) => words.push(format!("--{option}={}", text(value)?)),
            Into::Options(option) => {
                let list = value.as_array().ok_or_else(|| wrong(format!("`{key}` is a list of texts.")))?;
                for one in list {
                    words.push(format!("--{option}={}", text(one)?));
                }
            }
            Into::Flag(option) => match value.as_bool() {
                Some(true) => words.push(format!("--{option}")),
                Some(false) => {}
                None => return Err(wrong(format!("`{key}` is true or false."))),
            },
        }
    }
    if let Some(missing) = tool.arguments.iter().find(|one| one.required && !given.contains_key(one.name)) {
        return Err(wrong(format!("`{name}` needs the argument `{}`.", missing.name)));
    }
    let mut command = Command::new(program);
    command.arg("--read-only").args(words);
    if let Some(config) = &global.config {
        command.arg("--config").arg(config);
    }
    if !operands.is_empty() {
        command.arg("--").args(operands);
    }
    Ok(Call { command, stdin, omits: tool.omits })
}

impl Call {
    /// Runs the command to its end and gives what `tools/call` answers. `began` gets its process.
    pub(super) fn run(mut self, began: impl FnOnce(u32)) -> std::io::Result<Value> {
        let pipes = self.command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = pipes.spawn()?;
        began(child.id());
        // Every command reads its input to the end before it prints.
        if let Some(mut stdin) = child.stdin.take() {
            let _ = stdin.write_all(self.stdin.as_bytes());
        }
        let output = child.wait_with_output()?;
        let (stdout, stderr) = (self.trimmed_output(&output.stdout), String::from_utf8_lossy(&output.stderr));
        let parts = [stdout.trim(), stderr.trim()];
        let parts = parts.iter().filter(|text| !text.is_empty()).map(|text| json!({ "type": "text", "text": text }));
        // That a migration has findings, or a plan a refusal, is an answer.
        let is_error = stdout.trim().is_empty() && !output.status.success();
        Ok(json!({ "content": parts.collect::<Vec<_>>(), "isError": is_error }))
    }

    /// The answer without what the tool omits.
    fn trimmed_output(&self, stdout: &[u8]) -> String {
        let text = String::from_utf8_lossy(stdout).into_owned();
        if self.omits.is_empty() {
            return text;
        }
        let Ok(mut answer) = serde_json::from_str::<Value>(&text) else { return text };
        for node in answer["nodes"].as_array_mut().into_iter().flatten() {
            if let Some(facts) = node["facts"].as_object_mut() {
                facts.retain(|name, _| !self.omits.contains(&name.as_str()));
            }
        }
        answer.to_string()
    }
}

/// The command did not even start.
pub(super) fn start_failure_result(error: &std::io::Error) -> Value {
    let text = format!("The command did not run: {error}.");
    json!({ "content": [{ "type": "text", "text": text }], "isError": true })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn arguments_become_words_and_nothing_else() {
        let call = |params: Value| parse_call(&params, Path::new("schema"), &Global::default());
        let made =
            call(json!({ "name": "plan", "arguments": { "sql": "DROP TABLE t; -- --yes", "database": "--yes" } })).ok();
        let made = made.unwrap();
        let words: Vec<_> = made.command.get_args().map(|word| word.to_str().unwrap()).collect();
        assert_eq!(words, ["--read-only", "plan", "--format=json", "-", "--database=--yes"]);
        assert_eq!(made.stdin, "DROP TABLE t; -- --yes");
        for wrong in [
            json!({ "name": "apply", "arguments": {} }),
            json!({ "name": "plan" }),
            json!({ "name": "plan", "arguments": { "sql": "x", "yes": true } }),
            json!({ "name": "plan", "arguments": { "sql": 7 } }),
            json!({ "name": "status", "arguments": [] }),
        ] {
            assert_eq!(call(wrong.clone()).err().map(|(code, _)| code), Some(INVALID_PARAMS), "{wrong}");
        }
    }
}
