//! One round, as an operator lives it: the command, what its exit code asks for, and the verdict.

use galera_schema::sandbox::workload::Dice;

use super::events::Kind;
use crate::members::rig::changes::{COPY, Change, KEPT_COPY};
use crate::members::rig::gate::{Held, is_chunk, nth};
use crate::members::rig::{Listed, Process, Site};
use crate::support::PATIENCE;
use crate::support::error_logs::{ErrorLogs, Harm};

pub struct Round<'a> {
    pub site: &'a mut Site,
    pub dice: Dice,
    /// The node that the operator has given up.
    pub gone: Option<String>,
    /// The nodes that may have missed a step. The barrier must hit no other.
    pub latecomers: Vec<String>,
    /// The event meets the swap back of the change.
    pub reverts: bool,
    change: Change,
    story: Vec<String>,
}

impl<'a> Round<'a> {
    pub fn new(site: &'a mut Site, change: Change, seed: u64) -> Self {
        let (reverts, change) =
            if change == KEPT_COPY { (true, Change { steps: 40, ..COPY }) } else { (false, change) };
        Self { site, dice: Dice(seed), gone: None, latecomers: Vec::new(), reverts, change, story: Vec::new() }
    }

    pub fn tell(&mut self, what: impl Into<String>) {
        self.story.push(what.into());
    }

    pub fn story(self) -> String {
        self.story.join("; ")
    }

    /// Panics where something does not hold. Otherwise the site has three nodes again.
    pub async fn play(&mut self, kind: Kind) {
        let mut logs = ErrorLogs::of(&self.site.sandbox);
        logs.new_incidents();
        self.live_through(kind).await;
        logs.add_new_nodes(&self.site.sandbox);
        for incident in logs.new_incidents() {
            assert!(incident.harm == Harm::KeptOut && self.latecomers.contains(&incident.node), "{incident}");
        }
        self.tell(format!("{} steps", self.site.gate.steps().len()));
        if self.reverts {
            self.site.assert_undone().await;
        } else {
            self.site.assert_done().await;
        }
        if self.site.sandbox.nodes().len() > 3 {
            let oldest = self.site.node(0);
            self.site.sandbox.remove_node(oldest.name()).await.unwrap();
        }
    }

    pub async fn set_up(&mut self) {
        self.site.load(self.change).await;
        if self.reverts {
            self.site.run(&self.change.apply(&["--keep-old", "7d"])).await;
            self.site.gate.take_steps();
        }
    }

    fn command(&self) -> Vec<&'static str> {
        if self.reverts { vec!["revert", "--yes"] } else { self.change.apply(&[]) }
    }

    pub async fn start(&self, command: &[&str]) -> Process {
        let mut arguments = command.to_vec();
        arguments.extend(self.gone.iter().flat_map(|node| ["--gone-node", node]));
        self.site.start(&arguments).await
    }

    /// Runs the command up to a random step; without one if it ends before. If it is refused because a node is down, the
    /// operator does what the refusal advises.
    pub async fn run_to_a_step(&mut self) -> (Process, Option<Held>) {
        let number = self.dice.up_to(self.site.change.steps) as usize;
        let mut step = self.site.gate.hold(nth(number, |_| true));
        let mut down = self.site.sandbox.nodes().iter().find(|node| !node.is_running()).cloned();
        loop {
            let mut run = self.start(&self.command()).await;
            if let Some(held) = run.reaches(&mut step).await {
                self.tell(format!("at `{:.90}`", held.sql.replace(['`', '\n'], "")));
                return (run, Some(held));
            }
            match (run.end().await, down.take()) {
                (0, _) => {
                    self.tell("after the run");
                    return (run, None);
                }
                (3 | 4, Some(node)) if run.has_said("--gone-node") => self.gone = Some(node.name().to_owned()),
                (3 | 4, Some(_)) => self.site.listed = Listed::Running,
                (code, _) => panic!("the command has ended with {code} before the event"),
            }
        }
    }

    /// The event is over. If it has stopped the run, one more command must reach the end.
    pub async fn finish(&mut self, mut run: Process) {
        let code = run.end().await;
        self.tell(format!("exit {code}"));
        let next = match code {
            0 => return,
            6 => vec!["resume", "--yes"],
            3..=5 => {
                assert!(!self.site.gate.steps().iter().any(|step| is_chunk(step)), "exit {code} has given a copy up");
                if !self.reverts {
                    self.site.assert_no_leftovers().await;
                }
                self.command()
            }
            _ => panic!("a dead end: exit {code}"),
        };
        for node in self.site.sandbox.nodes() {
            // A node that the run has left desynced is for `resume` to bring back.
            if node.value("SELECT @@wsrep_desync + 0").await.ok().flatten().as_deref() != Some("1") {
                node.wait_synced(PATIENCE).await.unwrap();
            }
        }
        self.tell(next[0]);
        assert_eq!(self.start(&next).await.end().await, 0, "a dead end: the exit code of `{}`", next[0]);
    }
}
