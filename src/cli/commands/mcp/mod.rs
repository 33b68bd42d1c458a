//! `schema mcp`: this program's own commands that only look, as tools for assistants.
//!
//! The protocol is JSON-RPC 2.0, one message a line (Model Context Protocol, transport `stdio`). Each call runs the command in a
//! process of its own, so an assistant sees exactly what a person would see, and a call can be ended.
//!
//! It speaks the versions 2024-11-05, 2025-03-26, 2025-06-18 and 2025-11-25; clients of 2026-07-28 fall back to `initialize`. A
//! failed command is a result with `isError`. An unknown tool or argument is error -32602. `notifications/cancelled` ends the
//! command.

mod tools;

use std::collections::BTreeMap;
use std::io::{BufRead, Write};
use std::sync::{Arc, Mutex, PoisonError};

use serde_json::{Value, json};

use crate::cli::terminal::output;
use crate::cli::{Global, child};
use crate::failure::{ExitCode, Failure};
use tools::{Call, TOOLS};

/// Serves lint, plan, status, verify and uses to assistants, read-only.
///
/// Speaks the Model Context Protocol. Nothing is written anywhere: every command runs with --read-only.
#[derive(Debug, clap::Args)]
#[command(arg = output::human_only_format_arg())]
#[command(after_help = "\
Examples:
  claude mcp add schema -- schema --config /etc/schema/schema.toml mcp

docs/guides/assistants.md shows the configuration of other assistants.")]
pub(crate) struct Args {}

/// The versions of the protocol that are spoken, newest first. What is used of it is the same in all.
const PROTOCOL_VERSIONS: [&str; 4] = ["2025-11-25", "2025-06-18", "2025-03-26", "2024-11-05"];

/// Codes of JSON-RPC 2.0.
const PARSE_ERROR: i64 = -32700;
const INVALID_REQUEST: i64 = -32600;
const METHOD_NOT_FOUND: i64 = -32601;
const INVALID_PARAMS: i64 = -32602;

/// An error of the protocol: its code and its words.
type Refusal = (i64, String);

pub(crate) fn run(_args: Args, global: &Global) -> Result<ExitCode, Failure> {
    let program = std::env::current_exe()
        .map_err(|error| Failure::unobservable(format!("The path of this program could not be found: {error}.")))?;
    let calls = Calls::default();
    std::thread::scope(|scope| {
        for line in std::io::stdin().lock().split(b'\n') {
            let Ok(line) = line else { break };
            // What is no text is no JSON either, and is answered like that.
            let line = String::from_utf8_lossy(&line);
            if line.trim().is_empty() {
                continue;
            }
            let message: Value = match serde_json::from_str(&line) {
                Ok(message) => message,
                Err(error) => {
                    write_response(&Value::Null, Err((PARSE_ERROR, format!("This is not JSON: {error}."))));
                    continue;
                }
            };
            let id = message.get("id").cloned();
            let method = message["method"].as_str();
            match (id, method) {
                (_, None) if message.get("result").is_some() || message.get("error").is_some() => {}
                (id, None) => write_response(
                    &id.unwrap_or_default(),
                    Err((INVALID_REQUEST, "A request is an object with a `method`.".to_owned())),
                ),
                (None, Some("notifications/cancelled")) => calls.cancel(&message["params"]["requestId"]),
                (None, Some(_)) => {}
                (Some(id), Some("tools/call")) => match tools::parse_call(&message["params"], &program, global) {
                    Ok(call) => {
                        let calls = calls.clone();
                        // The next message, a ping or a cancellation, does not wait for it.
                        scope.spawn(move || calls.carry_out(&id, call));
                    }
                    Err(refusal) => write_response(&id, Err(refusal)),
                },
                (Some(id), Some(method)) => write_response(&id, respond(method, &message["params"])),
            }
        }
    });
    Ok(ExitCode::Done)
}

/// The answer to everything but a call.
fn respond(method: &str, params: &Value) -> Result<Value, Refusal> {
    match method {
        "initialize" => {
            let wanted = params["protocolVersion"].as_str();
            let version =
                PROTOCOL_VERSIONS.iter().find(|version| Some(**version) == wanted).unwrap_or(&PROTOCOL_VERSIONS[0]);
            Ok(json!({
                "protocolVersion": version,
                "capabilities": { "tools": {} },
                "serverInfo": { "name": "schema", "version": env!("CARGO_PKG_VERSION") },
                "instructions": "Schema changes on a MariaDB Galera cluster. Call `lint` and `plan` on every migration that you write, \
                                 before you propose it. These tools change nothing; a person runs `schema apply`.",
            }))
        }
        "ping" => Ok(json!({})),
        "tools/list" => Ok(json!({ "tools": TOOLS.iter().map(tools::Tool::described).collect::<Vec<_>>() })),
        other => Err((METHOD_NOT_FOUND, format!("There is no method `{other}`."))),
    }
}

/// Writes one message. If the reader is gone, there is nowhere to report the error.
fn write_response(id: &Value, outcome: Result<Value, Refusal>) {
    let message = match outcome {
        Ok(result) => json!({ "jsonrpc": "2.0", "id": id, "result": result }),
        Err((code, text)) => json!({ "jsonrpc": "2.0", "id": id, "error": { "code": code, "message": text } }),
    };
    let mut stdout = std::io::stdout().lock();
    let _ = writeln!(stdout, "{message}").and_then(|()| stdout.flush());
}

/// The calls that are under way, by the text of their request's id.
#[derive(Clone, Default)]
struct Calls(Arc<Mutex<BTreeMap<String, u32>>>);

impl Calls {
    fn carry_out(&self, id: &Value, call: Call) {
        let result = call.run(|process| {
            self.processes().insert(id.to_string(), process);
        });
        // A client that cancelled a request expects no answer to it.
        if self.processes().remove(&id.to_string()).is_some() || result.is_err() {
            write_response(id, Ok(result.unwrap_or_else(|why| tools::start_failure_result(&why))));
        }
    }

    fn cancel(&self, id: &Value) {
        child::send(self.processes().remove(&id.to_string()), nix::sys::signal::Signal::SIGTERM);
    }

    fn processes(&self) -> std::sync::MutexGuard<'_, BTreeMap<String, u32>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_version_of_the_client_is_taken_where_it_is_spoken() {
        for (wanted, expected) in [("2024-11-05", "2024-11-05"), ("2030-01-01", PROTOCOL_VERSIONS[0])] {
            let answer = respond("initialize", &json!({ "protocolVersion": wanted })).unwrap();
            assert_eq!(answer["protocolVersion"], expected);
        }
        assert_eq!(respond("resources/list", &Value::Null).unwrap_err().0, METHOD_NOT_FOUND);
    }
}
