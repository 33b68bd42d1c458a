//! The one loop that repeats a failed attempt. Which outcomes are worth another one is the caller's knowledge.

use std::hash::{BuildHasher, RandomState};
use std::time::Duration;

/// The pause between attempts, in milliseconds.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Backoff {
    Steady(u64),
    Doubling(u64),
    /// Grows by so much each time, with jitter: a client with a fixed rhythm would win every conflict.
    Growing(u64),
}

impl Backoff {
    pub(crate) async fn pause(self, failures: u32) {
        let millis = match self {
            Self::Steady(millis) => millis,
            Self::Doubling(first) => first << (failures - 1),
            Self::Growing(step) => step * u64::from(failures) * (50 + RandomState::new().hash_one(0) % 101) / 100,
        };
        tokio::time::sleep(Duration::from_millis(millis)).await;
    }
}

/// `retry!(attempts, backoff, attempt, pattern)` evaluates `attempt` until its outcome does not match the pattern, and
/// gives the last outcome. It is a macro because the future of an async closure cannot be declared `Send`.
macro_rules! retry {
    ($attempts:expr, $backoff:expr, $attempt:expr, $failure:pat $(if $condition:expr)?) => {{
        let (mut made, most): (u32, u32) = (0, $attempts);
        loop {
            let outcome = $attempt;
            made += 1;
            if made >= most || !matches!(&outcome, $failure $(if $condition)?) {
                break outcome;
            }
            $backoff.pause(made).await;
        }
    }};
}

pub(crate) use retry;

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn it_ends_at_the_first_success_or_the_last_attempt() {
        for (attempts, last) in [(1, 1), (2, 2), (9, 3)] {
            let mut outcomes = 1..;
            assert_eq!(retry!(attempts, Backoff::Doubling(1), outcomes.next(), Some(1 | 2)), Some(last));
        }
    }
}
