//! A signal that the program gets in the middle of its run.

use std::fmt;
use std::str::FromStr;
use std::time::Duration;

use nix::sys::signal::Signal;

use crate::referee::servers::Trouble;
use crate::referee::shapes::Dice;

/// One seed in so many has a fault.
const EVERY: u64 = 5;
/// A statement prints at least so many lines of progress, and a roll many more.
const STEPS_OF_A_STATEMENT: usize = 3;
/// Triggers are made and rows are checked between two lines, so a delay reaches what no line marks.
const DELAYS_MS: [u64; 6] = [0, 0, 20, 60, 150, 400];

#[derive(Clone, Copy)]
pub struct Fault {
    pub signal: Signal,
    /// The line of progress after which it comes, from 1.
    pub step: usize,
    pub delay: Duration,
}

impl Fault {
    pub fn draw(seed: u64, statements: usize) -> Option<Self> {
        let mut dice = Dice(seed);
        seed.is_multiple_of(EVERY).then(|| Self {
            signal: dice.one_of(&[Signal::SIGTERM, Signal::SIGKILL]),
            step: 1 + dice.below(STEPS_OF_A_STATEMENT * statements),
            delay: Duration::from_millis(dice.one_of(&DELAYS_MS)),
        })
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "{} {} ms after step {}", self.signal, self.delay.as_millis(), self.step)
    }
}

impl FromStr for Fault {
    type Err = Trouble;

    fn from_str(text: &str) -> Result<Self, Trouble> {
        let [signal, delay, "ms", "after", "step", step] = text.split(' ').collect::<Vec<_>>()[..] else {
            return Err(format!("`{text}` is no fault").into());
        };
        Ok(Self { signal: signal.parse()?, step: step.parse()?, delay: Duration::from_millis(delay.parse()?) })
    }
}
