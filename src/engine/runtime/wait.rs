//! How the engine waits. Clippy forbids a bare sleep anywhere else in `engine`.
//!
//! A [`Wait`] cannot be made without saying what it waits for, how long it may last, and what a signal does to it. Its caller
//! looks, and pauses between the looks:
//!
//! ```text
//! let mut wait = Wait::new("the node to become Synced", limit, stop);
//! while !is_synced().await? {
//!     wait.pause(POLL).await?;
//! }
//! ```

use std::borrow::Cow;
use std::time::Duration;

use tokio::time::{Instant, timeout};

use super::signals::Stop;
use crate::text::seconds;

/// A wait that lasts longer than this tells the user what it is for.
const SILENT_FOR: Duration = Duration::from_secs(5);

#[derive(Clone)]
pub(crate) struct Wait {
    what: Cow<'static, str>,
    began: Instant,
    limit: Duration,
    stop: Stop,
    is_announced: bool,
}

/// Why a wait has ended before the thing that it waited for.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum GaveUp {
    #[error("Gave up after waiting {} for {what}.", seconds(limit.as_secs_f64()))]
    TimedOut { what: String, limit: Duration },
    #[error("Stopped while waiting for {what}.")]
    Stopped { what: String },
}

impl Wait {
    /// Begins a wait. `what` completes the sentence "Waiting for ...".
    pub(crate) fn new(what: impl Into<Cow<'static, str>>, limit: Duration, stop: Stop) -> Self {
        Self { what: what.into(), began: Instant::now(), limit, stop, is_announced: false }
    }

    /// For a caller that reports the wait itself, in more detail.
    pub(crate) fn announced(self) -> Self {
        Self { is_announced: true, ..self }
    }

    pub(crate) fn elapsed(&self) -> Duration {
        self.began.elapsed()
    }

    pub(crate) fn is_overdue(&self) -> bool {
        self.elapsed() >= self.limit
    }

    /// Allows the whole time again, because there has been progress.
    pub(crate) fn renew(&mut self) {
        self.began = Instant::now();
    }

    /// Lets `interval` pass before the next look. The last pause is cut short, so that the last look is at the deadline.
    pub(crate) async fn pause(&mut self, interval: Duration) -> Result<(), GaveUp> {
        let left = self.limit.saturating_sub(self.elapsed());
        if left.is_zero() && !self.stop.is_asked() {
            return Err(GaveUp::TimedOut { what: self.what.to_string(), limit: self.limit });
        }
        if self.elapsed() >= SILENT_FOR && !std::mem::replace(&mut self.is_announced, true) {
            tracing::warn!("Waiting for {}, for up to {}.", self.what, seconds(self.limit.as_secs_f64()));
        }
        match timeout(interval.min(left), self.stop.wait_for_request()).await {
            Ok(()) => Err(GaveUp::Stopped { what: self.what.to_string() }),
            Err(_) => Ok(()),
        }
    }

    /// Lets all the remaining time pass, as between two readings of a counter.
    pub(crate) async fn sit_out(mut self) {
        let _ = self.pause(self.limit).await;
    }
}

/// One pause of a run that stands by, which has no deadline because only the user or the site can end it: the run is paused,
/// throttled or outside its window, a replica lags, a disk is full, or a node gets its state transfer.
///
/// The caller reports the reason, and is in an action that a signal drops.
#[expect(clippy::disallowed_methods, reason = "This is the one sleep without a deadline.")]
pub(crate) async fn stand_by(interval: Duration) {
    tokio::time::sleep(interval).await;
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECOND: Duration = Duration::from_secs(1);

    /// The seconds after which each pause has returned, and why the wait has ended.
    async fn looks(mut wait: Wait, interval: Duration) -> (Vec<u64>, String) {
        let (began, mut looks) = (Instant::now(), Vec::new());
        loop {
            let paused = wait.pause(interval).await;
            looks.push(began.elapsed().as_secs());
            if let Err(why) = paused {
                return (looks, why.to_string());
            }
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_last_look_is_at_the_deadline() {
        let (looks, why) = looks(Wait::new("a node", 25 * SECOND, Stop::NEVER), 10 * SECOND).await;
        assert_eq!((looks, why.as_str()), (vec![10, 20, 25, 25], "Gave up after waiting 25 s for a node."));
    }

    #[tokio::test(start_paused = true)]
    async fn a_signal_ends_a_pause_at_once_and_every_later_wait_too() {
        let stop = Stop::on_request();
        let signal = async {
            Wait::new("the signal", 13 * SECOND, Stop::NEVER).sit_out().await;
            stop.ask();
        };
        let ((first, why), ()) =
            tokio::join!(looks(Wait::new("a node", 3600 * SECOND, stop.clone()), 10 * SECOND), signal);
        assert_eq!((first, why.as_str()), (vec![10, 13], "Stopped while waiting for a node."));
        for limit in [Duration::ZERO, SECOND] {
            assert_eq!(looks(Wait::new("a node", limit, stop.clone()), SECOND).await, (vec![0], why.clone()));
        }
    }

    #[tokio::test(start_paused = true)]
    async fn progress_renews_the_time() {
        let mut wait = Wait::new("a node", 3 * SECOND, Stop::NEVER);
        wait.pause(3 * SECOND).await.unwrap();
        assert!(wait.is_overdue());
        wait.renew();
        assert_eq!(looks(wait, 2 * SECOND).await.0, [2, 3, 3]);
    }

    #[tokio::test(start_paused = true)]
    async fn only_a_long_wait_speaks() {
        let mut wait = Wait::new("a node", 60 * SECOND, Stop::NEVER);
        for speaks in [false, false, true] {
            wait.pause(3 * SECOND).await.unwrap();
            assert_eq!(wait.is_announced, speaks);
        }
    }
}
