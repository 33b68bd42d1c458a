//! Monitors the whole cluster for a while after the last node is upgraded.

use std::time::Duration;

use super::runner::Runner;
use crate::cluster::facts::glance_all;
use crate::consent::Risk;
use crate::engine::runtime::wait::Wait;
use crate::event::UpgradeEvent;
use crate::plan::check::faults;
use crate::plan::facts::{NodeObservation, seen_node, seen_nodes};
use crate::upgrade::{Severity, StepResult, read_log};

/// The interval for sampling the cluster during the final watch.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// The fraction of time paused by flow control above which the report mentions it.
const MUCH_FLOW_CONTROL: f64 = 0.02;

impl Runner<'_> {
    /// Monitors flow control, apply queues and error logs for `time`, and reports them. If `time` is zero, only checks health once.
    pub(super) async fn watch(&mut self, time: Duration) -> StepResult {
        // Restore the timers first, so that the cluster is watched in its final configuration.
        self.restore_timers().await;
        let mut watch = Wait::new("trouble to show", time, self.first_signal.clone()).announced();
        let first = match self.wait_healthy().await {
            Ok(nodes) => nodes,
            Err(reason) => return StepResult::Failed { reason, serving: true },
        };
        if !time.is_zero() {
            let text = format!("Watching the cluster for {} s.", time.as_secs());
            self.report_all(UpgradeEvent::WatchStarted, text);
        }
        let mut last = first.clone();
        let mut longest_queue = 0;
        while watch.pause(POLL_INTERVAL).await.is_ok() {
            last = glance_all(self.connector).await;
            if !faults(&last, None).is_empty() {
                match self.wait_healthy().await {
                    Ok(nodes) => last = nodes,
                    Err(reason) => return StepResult::Failed { reason, serving: true },
                }
            }
            longest_queue = seen_nodes(&last).map(|(_, facts)| facts.recv_queue).fold(longest_queue, u64::max);
        }
        if time.is_zero() {
            return StepResult::Done { note: String::new(), seconds_milli: 0 };
        }
        let paused = flow_control_fraction(&first, &last, watch.elapsed());
        let mut words = vec![
            format!("flow control paused writes for {:.1} % of the time", paused * 100.0),
            format!("the longest receive queue was {longest_queue}"),
        ];
        if paused > MUCH_FLOW_CONTROL {
            words.push("that is more than on an idle cluster".to_owned());
        }
        let mut unread = Vec::new();
        for node in self.connector.nodes() {
            let log = match self.read_error_log(&node.name).await {
                Ok(log) => log,
                Err(why) => {
                    unread.push(format!("the log of {} could not be read ({why})", node.name));
                    continue;
                }
            };
            let bad: Vec<_> = read_log(&log).bad.into_iter().filter(|bad| bad.severity == Severity::Stop).collect();
            if let Some(line) = bad.first()
                && let cause = format!(
                    "The error log of {} says: {} ({}). Resume only if that is settled.",
                    node.name, line.meaning, line.line
                )
                && let Err(reason) = self.require(Risk::ErrorLog, &node.name, cause)
            {
                return StepResult::Failed { reason, serving: true };
            }
            unread.extend(bad.first().map(|line| format!("the log of {} says that {}", node.name, line.meaning)));
        }
        let all = self.connector.nodes().len();
        if unread.is_empty() {
            words.push("the logs have no errors".to_owned());
        } else if unread.len() < all {
            words.push("the other logs have no errors".to_owned());
        }
        words.append(&mut unread);
        let text = format!("Watched for {:.0} s: {}.", watch.elapsed().as_secs_f64(), words.join(", "));
        let kind = UpgradeEvent::Watched { flow_control_paused: paused, longest_queue };
        self.report_all(kind, text.clone());
        self.watched = Some(text);
        StepResult::Done { note: String::new(), seconds_milli: 0 }
    }
}

/// The part of the time for which flow control held writes back, on the node where it was longest.
fn flow_control_fraction(first: &[NodeObservation], last: &[NodeObservation], time: Duration) -> f64 {
    let parts = seen_nodes(last).filter_map(|(name, facts)| {
        let since = facts.counters.since(&seen_node(first, name)?.counters, time.as_secs_f64());
        Some(since.flow_control_paused)
    });
    parts.fold(0.0, f64::max)
}
