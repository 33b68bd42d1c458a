//! The page that ends an upgrade: each node's turn, and where the time went.

use std::collections::BTreeMap;
use std::fmt::Write;

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::runner::{Runner, TURN_NOTE_KEY};
use crate::upgrade::Step;

/// A node's part of the summary. It is in the journal, because another process may end the run.
#[derive(Serialize, Deserialize)]
struct FinishedTurn {
    /// Of the drain, the stop, the installation, the start and the join; `None` where an earlier process has done that.
    seconds: [Option<f64>; 5],
    join: Option<String>,
    remarks: Vec<String>,
}

impl Runner<'_> {
    pub(super) async fn note_finished_turn(&mut self, name: &str) -> Result<(), String> {
        let of = |step: Step| self.seconds.get(name)?.get(step.name()).copied();
        let start = of(Step::Start).map(|start| start + of(Step::Reboot).unwrap_or_default());
        let turn = FinishedTurn {
            seconds: [of(Step::Drain), of(Step::Stop), of(Step::Install), start, of(Step::Join)],
            join: self.joins.get(name).cloned(),
            remarks: self.remarks.get(name).cloned().unwrap_or_default(),
        };
        self.write_note(name, TURN_NOTE_KEY, json!(turn)).await
    }

    /// What the operator can do now, if the run has stopped after its canary.
    pub(super) fn canary_sentence(&self) -> Option<String> {
        let canary = self.plan.canary.as_ref().filter(|_| self.stops_for_canary)?;
        let back = if self.plan.has_rollback() { ", and `schema upgrade run --rollback` takes it back" } else { "" };
        Some(format!(
            "The canary {canary} serves. `schema upgrade resume` goes on with the other nodes{back}. No schema change can run until then."
        ))
    }

    pub(super) fn summary(&self, wall: f64) -> String {
        let target = &self.plan.target;
        let alone = target.only.as_ref().or(self.plan.canary.as_ref().filter(|_| self.stops_for_canary));
        let who = alone.map_or("Every node".to_owned(), |node| format!("Node {node}"));
        let restarted = match (target.reboot, target.restart) {
            (true, _) => "was rebooted, and ",
            (_, true) => "was restarted, and ",
            _ => "",
        };
        let provider = target.provider.as_ref().map_or(String::new(), |it| format!(" with provider {it}"));
        let mut text = format!("{who} {restarted}runs {target}{provider}.\n\n");
        let turns = self.plan.nodes.iter().map(|node| &node.name);
        let turns =
            Vec::from_iter(turns.filter_map(|node| Some((node, self.read_note::<FinishedTurn>(node, TURN_NOTE_KEY)?))));
        let width = turns.iter().map(|(node, _)| node.len()).max().unwrap_or(0).max(4);
        let _ = writeln!(text, "  {:width$}    drain     stop  install    start     join  came back by", "node");
        for (node, turn) in &turns {
            let column =
                |seconds: Option<f64>| seconds.map_or(format!("{:>9}", "-"), |seconds| format!("{seconds:>8.1}s"));
            let _ = writeln!(
                text,
                "  {node:width$}{}  {}",
                turn.seconds.map(column).concat(),
                turn.join.as_deref().unwrap_or("-")
            );
        }
        let _ = writeln!(text, "\n{}", self.time_breakdown(wall).sentence());
        let remarks =
            turns.iter().flat_map(|(node, turn)| turn.remarks.iter().map(move |remark| format!("{node}: {remark}")));
        let bundle = format!("The nodes' states and the commands' output are in {}.", self.bundle.dir().display());
        let lines = self.watched.clone().into_iter().chain(remarks).chain([bundle]).chain(self.canary_sentence());
        text.extend(lines.map(|line| line + "\n"));
        text
    }

    pub(super) fn time_breakdown(&self, wall: f64) -> Parts {
        let sum = |steps: &[Step]| -> f64 {
            let of = |node: &BTreeMap<&str, f64>| steps.iter().filter_map(|step| node.get(step.name())).sum::<f64>();
            // An empty sum is -0.0, which would be printed with its sign.
            self.seconds.values().map(of).sum::<f64>().abs()
        };
        let servers = sum(&[Step::Stop, Step::Reboot, Step::Start, Step::Join]);
        let (settle, drain) = (sum(&[Step::Settle]), sum(&[Step::Drain]));
        let site = sum(&[Step::Prepare, Step::Install, Step::Configure, Step::UpgradeTables]);
        Parts { wall, servers, settle, drain, site }
    }
}

/// Where the time of a run went, in seconds.
pub(super) struct Parts {
    wall: f64,
    /// The servers' own stop, start and join.
    servers: f64,
    settle: f64,
    /// Waiting for clients to leave.
    drain: f64,
    /// The prepare, install, configure and upgrade_tables commands.
    site: f64,
}

impl Parts {
    fn rest(&self) -> f64 {
        (self.wall - self.servers - self.settle - self.drain - self.site).max(0.0)
    }

    fn ratio(&self) -> Option<f64> {
        let least = self.servers + self.settle;
        (least > 0.0).then(|| self.wall / least)
    }

    pub(super) fn json(&self) -> Value {
        json!({
            "servers": self.servers,
            "settle": self.settle,
            "drain": self.drain,
            "commands": self.site,
            "rest": self.rest(),
            "ratio": self.ratio(),
        })
    }

    fn sentence(&self) -> String {
        format!(
            "{:.1} s in all: the servers' own stop, start and join {:.1} s, settles {:.1} s, clients leaving {:.1} s, \
             installation and other commands {:.1} s, the rest {:.1} s.",
            self.wall,
            self.servers,
            self.settle,
            self.drain,
            self.site,
            self.rest(),
        )
    }
}
