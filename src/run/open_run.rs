//! An unfinished run, as other commands find and describe it.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::life_cycle::{RunKind, RunState};
use super::pacing::Wait;
use super::standing::Standing;
use crate::failure::Failure;
use crate::text::first_few;

/// Whether a run's process is still working on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Life {
    /// The process holds the lease, and its heartbeat was seen to advance.
    Alive,
    /// The process died, or has lost the lease.
    Dead,
    /// The process stopped half-way, and released the lease.
    Stopped,
}

/// A fence that rejects the writes of clients.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fenced {
    pub table: String,
    /// In UTC.
    pub since: String,
}

impl std::fmt::Display for Fenced {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "A fence has rejected writes to {} with error 1205 since {} UTC.", self.table, self.since)
    }
}

/// A sentence on the triggers that a stopped run leaves on these tables.
pub(crate) fn describe_watched(tables: &[String]) -> String {
    format!(
        "Triggers named `galera_schema_guard_w...` watch {}, and refuse no write while the run stands still. `schema resume` and \
         `schema abort` remove them. Until then, no client may write there with streaming replication.",
        first_few(tables)
    )
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct OpenRun {
    pub run: String,
    pub kind: RunKind,
    /// One of the open states: running, stopped or unknown.
    pub state: RunState,
    /// The run's title, in one line.
    pub title: String,
    /// The process that runs it, or ran it.
    pub holder: String,
    /// When the run began, in UTC.
    pub started: String,
    /// Whether the run's process holds the lease and is alive.
    pub lease_held: bool,
    pub life: Life,
    /// The nodes that the run has taken out of service, or was about to.
    pub out_of_service: Vec<String>,
    /// The tables that have, or may have, the run's guard triggers.
    pub guarded: Vec<String>,
    /// The last step in the run's journal.
    pub last_step: Option<String>,
    /// Why the run is waiting at a checkpoint, if it is.
    pub waits: Option<Wait>,
    /// Which node holds which statement, by the journal.
    pub standing: Option<Standing>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub fences: Vec<Fenced>,
    /// The triggers and the half-done rows of a run without a process, a sentence each.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub left: Vec<String>,
}

impl OpenRun {
    /// Whether this kind of run is expected to leave nodes with different schemas or versions while it is open.
    pub(crate) fn lets_nodes_differ(&self) -> bool {
        matches!(self.kind, RunKind::Apply | RunKind::Upgrade)
    }

    /// Whether the run must be resumed or aborted if its process dies.
    pub(crate) fn must_be_ended(&self) -> bool {
        !RunKind::NEEDING_NO_RECOVERY.contains(&self.kind)
    }

    /// A description for people: the run, its state, and the nodes that it has out of service.
    pub fn what(&self) -> String {
        let Self { run, kind, title, holder, .. } = self;
        let begun = match self.life {
            Life::Alive => format!("Run {run} ({kind}) is in progress: {title}. {holder} runs it."),
            Life::Dead => {
                format!("Run {run} ({kind}) is unfinished: {title}. Its process {holder} has ended.")
            }
            Life::Stopped if self.state == RunState::Unknown => {
                format!(
                    "Run {run} ({kind}) is unfinished: {title}. It stopped, and the outcome of one step is unknown."
                )
            }
            Life::Stopped => format!("Run {run} ({kind}) is unfinished: {title}. It stopped half-way."),
        };
        let begun = self.waits.as_ref().map_or(begun.clone(), |wait| format!("{begun} {}", wait.text));
        let more = self.fences.iter().map(ToString::to_string).chain(self.left.iter().cloned());
        let begun = more.fold(begun, |text, sentence| format!("{text} {sentence}"));
        let begun = match &self.guarded[..] {
            [] => begun,
            tables => format!(
                "{begun} Its triggers on {} refuse values that fit only one of the two schemas until it ends.",
                tables.join(", ")
            ),
        };
        match &self.out_of_service[..] {
            [] => begun,
            [node] => format!("{begun} It has taken node {node} out of service."),
            nodes => format!("{begun} It has taken the nodes {} out of service.", nodes.join(", ")),
        }
    }

    /// The command that comes next.
    pub fn next(&self) -> &'static str {
        if self.life == Life::Alive { "schema status" } else { self.kind.resume_command() }
    }

    /// Advice on how to continue or end the run.
    pub(crate) fn resume_advice(&self) -> &'static str {
        let waits = self.waits.as_ref().map(|wait| wait.reason.as_str());
        match (self.life, self.kind) {
            _ if waits == Some("window") => {
                "`schema resume --ignore-window` lets it go on now, `schema abort` ends it."
            }
            _ if waits.is_some() => "`schema resume` lets it go on, `schema abort` ends it.",
            (Life::Alive, RunKind::Apply) => {
                "Wait until it has ended; `schema status` shows where it is. To end it sooner, run `schema pause`, and then `schema abort`."
            }
            (Life::Alive, _) => "Wait until it has ended; `schema status` shows where it is.",
            (_, RunKind::Upgrade) => {
                "`schema upgrade resume` finishes it, `schema upgrade run --rollback` takes it back; `schema abort \
                 --forget` closes it once every node is back in service."
            }
            (_, RunKind::BalancerCheck) => {
                "`schema balancer check` puts the node back into service first, then tests again."
            }
            _ if self.state == RunState::Unknown => {
                "`schema history RUN` says what to check. Then `schema resume` continues from the state of the nodes, \
                 or `schema abort --forget` closes the run once they are in order."
            }
            _ => "`schema resume` finishes it, `schema abort` ends it safely.",
        }
    }

    /// Advice to end this run first, before dealing with each thing that it has left on the nodes.
    pub(crate) fn end_first_advice(&self) -> String {
        match self.life {
            Life::Alive => "Wait until the run that is in progress has ended.".to_owned(),
            Life::Dead | Life::Stopped => format!("End the run that is open first: `{}`.", self.next()),
        }
    }

    /// The run as JSON, with the command that comes next.
    pub fn json(&self) -> Value {
        let mut value = serde_json::to_value(self).unwrap_or_default();
        value["next"] = self.next().into();
        value
    }

    /// Why nothing else may change the cluster now (exit 3).
    pub fn refusal(&self) -> Failure {
        Failure::refused(format!("{} Nothing was changed by this command.", self.what()))
            .hint(self.resume_advice())
            .next(self.next())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_is_described_with_the_command_that_comes_next() {
        let run = |kind: &str, state: &str, life, out: &[&str]| OpenRun {
            run: "7".into(),
            kind: serde_json::from_value(kind.into()).unwrap(),
            state: serde_json::from_value(state.into()).unwrap(),
            title: "alter_table app.t".into(),
            holder: "root@db1 (process 4)".into(),
            started: String::new(),
            lease_held: life == Life::Alive,
            life,
            out_of_service: out.iter().map(|node| (*node).to_owned()).collect(),
            guarded: out.iter().map(|_| "app.t".to_owned()).collect(),
            last_step: None,
            waits: None,
            standing: None,
            fences: Vec::new(),
            left: Vec::new(),
        };
        for (open, words, next) in [
            (
                run("apply", "running", Life::Dead, &["n2"]),
                &[
                    "Run 7 (apply)",
                    "alter_table app.t",
                    "has ended",
                    "triggers on app.t",
                    "node n2 out of service",
                    "schema abort",
                ][..],
                "schema resume",
            ),
            (run("apply", "running", Life::Alive, &["n2"]), &["in progress", "root@db1", "Wait"], "schema status"),
            (run("apply", "stopped", Life::Stopped, &[]), &["stopped half-way"], "schema resume"),
            (run("apply", "unknown", Life::Stopped, &[]), &["unknown", "--forget"], "schema resume"),
            (run("upgrade", "stopped", Life::Stopped, &["n1", "n3"]), &["nodes n1, n3"], "schema upgrade resume"),
            (run("balancer-check", "running", Life::Dead, &["n1"]), &["puts the node back"], "schema balancer check"),
        ] {
            let refusal = open.refusal();
            let text = refusal.to_string();
            assert!(words.iter().all(|word| text.contains(word)), "{text}");
            assert_eq!(refusal.next.as_deref(), Some(next), "{text}");
        }
    }
}
