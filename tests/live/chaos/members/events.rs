//! What happens to the cluster in a round.

use std::time::Duration;

use galera_schema::sandbox::Node;
use nix::sys::signal::Signal;
use tokio::time::timeout;

use super::round::Round;
use crate::members::rig::changes::TOI;
use crate::members::rig::gate::Held;
use crate::members::rig::nodes::{self, Backup};
use crate::members::rig::{DRAIN_TIMEOUT, Listed, Process};

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// A node is down when the run begins, and returns during it or afterwards.
    DownBefore,
    /// A node is stopped, killed or cut off, for up to twice `drain_timeout`.
    Away,
    Joining,
    /// A node leaves for good, and a new one joins.
    Replaced,
    /// A node is restored from a backup that is older than the run, during the run or afterwards.
    Restored,
    /// The clients move to a second site and back, while the run is paused or the old table is kept.
    Switchover,
    /// The program stands still with a statement on its way, and wakes after another process has resumed the run.
    Frozen,
}

impl Kind {
    pub const ALL: [Self; 7] =
        [Self::DownBefore, Self::Away, Self::Joining, Self::Replaced, Self::Restored, Self::Switchover, Self::Frozen];
}

/// Holds the step back until the event is over, but not beyond `limit`: the event may need a lock that the run has.
async fn holding<T>(step: Option<Held>, limit: Duration, event: impl Future<Output = T>) -> T {
    let mut event = std::pin::pin!(event);
    if let Ok(result) = timeout(limit, &mut event).await {
        return result;
    }
    drop(step);
    event.await
}

impl Round<'_> {
    pub async fn live_through(&mut self, kind: Kind) {
        if kind != Kind::Switchover {
            self.set_up().await;
        }
        let node = self.site.node(self.dice.below(3) as usize);
        // The run goes on while the cluster changes, or finds it changed.
        let hold = Duration::from_secs(*self.dice.one_of(&[1, 3, 15, 15]));
        let run = match kind {
            Kind::DownBefore => self.down_before(&node, hold).await,
            Kind::Away => self.away(&node).await,
            Kind::Joining => self.joining(&node, hold).await,
            Kind::Replaced => self.replaced(&node, hold).await,
            Kind::Restored => self.restored(&node, hold).await,
            Kind::Switchover => self.switchover().await,
            Kind::Frozen => self.frozen().await,
        };
        self.finish(run).await;
    }

    /// As [`Self::run_to_a_step`], but one run in three goes on to its end.
    async fn run_to_a_step_or_the_end(&mut self) -> (Process, Option<Held>) {
        let (mut run, mut step) = self.run_to_a_step().await;
        if self.dice.below(3) == 0 && step.take().is_some() {
            self.tell("on to the end");
            run.end().await;
        }
        (run, step)
    }

    async fn down_before(&mut self, node: &Node, hold: Duration) -> Process {
        // A roll needs three members.
        if self.site.change.method == "rsu" {
            self.site.add_node(None).await;
        }
        self.site.listed = *self.dice.one_of(&[Listed::All, Listed::Running]);
        node.stop().await.unwrap();
        self.may_miss_a_step(node);
        let (run, step) = self.run_to_a_step_or_the_end().await;
        let joined = holding(step, hold, nodes::start(node)).await;
        self.tell(format!("{} returns {joined:?}", node.name()));
        if self.gone.take().is_some() {
            self.site.admit(node).await;
        }
        run
    }

    async fn away(&mut self, node: &Node) -> Process {
        let isolate =
            async |on: u8| node.execute(&format!("SET GLOBAL wsrep_provider_options = 'gmcast.isolate={on}'")).await;
        let (mut run, step) = self.run_to_a_step().await;
        let (how, seconds) = (self.dice.below(4), self.dice.up_to(2 * DRAIN_TIMEOUT.as_secs()));
        let leaves = async {
            match how {
                0 => node.kill().await.map(|()| "killed"),
                1 => isolate(1).await.map(|()| "cut off"),
                _ => node.stop().await.map(|()| "stopped"),
            }
        };
        let how = holding(step, DRAIN_TIMEOUT, leaves).await.unwrap();
        self.tell(format!("{} is {how} for {seconds} s", node.name()));
        run.end_within(Duration::from_secs(seconds)).await;
        if node.is_running() {
            isolate(0).await.unwrap();
        } else {
            nodes::start(node).await;
        }
        run
    }

    async fn joining(&mut self, donor: &Node, hold: Duration) -> Process {
        let (run, step) = self.run_to_a_step().await;
        let new = holding(step, hold, self.site.add_node(Some(donor.name()))).await;
        self.tell(format!("{} joins from {}", new.name(), donor.name()));
        run
    }

    async fn replaced(&mut self, old: &Node, hold: Duration) -> Process {
        let (mut run, step) = self.run_to_a_step().await;
        let replace = async {
            self.site.sandbox.remove_node(old.name()).await.unwrap();
            self.site.add_node(None).await
        };
        let new = holding(step, hold, replace).await;
        self.tell(format!("{} replaces {}", new.name(), old.name()));
        self.gone = Some(old.name().to_owned());
        // A copy would wait for the old node without a limit.
        if run.end_within(2 * DRAIN_TIMEOUT).await.is_none() {
            self.tell("SIGTERM");
            run.signal(Signal::SIGTERM);
        }
        run
    }

    async fn restored(&mut self, node: &Node, hold: Duration) -> Process {
        let backup = Backup::of(node).await;
        self.may_miss_a_step(node);
        let (run, step) = self.run_to_a_step_or_the_end().await;
        let restore = async {
            node.stop().await.unwrap();
            backup.restore(node).await;
            nodes::start(node).await
        };
        let joined = holding(step, hold, restore).await;
        self.tell(format!("{} is restored, and joins {joined:?}", node.name()));
        run
    }

    async fn switchover(&mut self) -> Process {
        let mut second = self.site.second_site(1).await;
        self.set_up().await;
        let mut paused = None;
        if !self.reverts {
            // The later steps are those of the swap and the clean-up, among which a run does not pause.
            self.site.change.steps /= 4;
            let (mut run, step) = self.run_to_a_step().await;
            // The run hears of a pause with its next heartbeat.
            let pause = async {
                self.site.start(&["pause"]).await.end().await;
                run.says("`schema resume`").await
            };
            let waits = holding(step, Duration::from_secs(3), pause).await;
            self.tell(if waits { "paused" } else { "it has ended before the pause" });
            paused = Some(run);
        }
        self.site.switch_over(&mut second).await;
        second.switch_over(self.site).await;
        let mut run = match paused {
            Some(run) => run,
            None => self.run_to_a_step().await.0,
        };
        if !self.reverts && run.end_within(Duration::ZERO).await.is_none() {
            self.site.run(&["resume", "--yes"]).await;
        }
        run.end().await;
        // No statement of the run may have stopped the replication.
        second.promote(self.site).await;
        run
    }

    async fn frozen(&mut self) -> Process {
        let (mut first, step) = self.run_to_a_step().await;
        if step.is_none() {
            return first;
        }
        first.signal(Signal::SIGSTOP);
        let mut second = self.start(&["resume", "--yes"]).await;
        // It may have to wait for a lock of the first.
        second.end_within(6 * DRAIN_TIMEOUT).await;
        drop(step);
        first.signal(Signal::SIGCONT);
        let code = first.end().await;
        self.tell(format!("the frozen process ends with {code}"));
        second
    }

    fn may_miss_a_step(&mut self, node: &Node) {
        if self.site.change != TOI {
            self.latecomers.push(node.name().to_owned());
        }
    }
}
