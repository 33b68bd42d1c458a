//! Which values of the axes a seed combines.
//!
//! Seeds come in blocks. Within a block, each takes the candidate whose pairs of values the seeds before it have had least. So
//! any run of seeds covers the pairs evenly, and a single seed needs nothing but its block to be drawn again.

use std::collections::BTreeMap;
use std::sync::Mutex;

use galera_schema::sandbox::workload::Habit;

use super::clients::{CLIENTS, Manner};
use super::combination::Combination;
use super::migrations::SHAPES;
use super::settings::{DOORS, POLICIES, SESSIONS};
use super::traits::TRAITS;
use crate::referee::shapes::Dice;
use crate::support::lock;

/// Enough for every pair of the two longest axes.
const BLOCK: u64 = 1500;
const CANDIDATES: usize = 64;

const AXES: usize = 8;
const LENGTHS: [usize; AXES] = [
    SHAPES.len(),
    TRAITS.len(),
    TRAITS.len(),
    SESSIONS.len(),
    CLIENTS.len(),
    Habit::ALL.len(),
    POLICIES.len(),
    DOORS.len(),
];

/// An index into each axis.
type Point = [usize; AXES];

pub fn combination(seed: u64) -> Combination {
    static BLOCKS: Mutex<BTreeMap<u64, Vec<Point>>> = Mutex::new(BTreeMap::new());
    let (number, at) = (seed / BLOCK, usize::try_from(seed % BLOCK).unwrap());
    at_point(lock(&BLOCKS).entry(number).or_insert_with(|| block(number))[at])
}

fn at_point([shape, one, other, session, client, habit, policy, door]: Point) -> Combination {
    Combination {
        shape: &SHAPES[shape],
        traits: [&TRAITS[one], &TRAITS[other]],
        session: &SESSIONS[session],
        client: &CLIENTS[client],
        // A transaction of several statements has no prepared form.
        habit: if CLIENTS[client].manner == Manner::MovesByCopy { Habit::Text } else { Habit::ALL[habit] },
        policy: &POLICIES[policy],
        door: DOORS[door],
    }
}

fn block(number: u64) -> Vec<Point> {
    let (mut dice, mut coverage) = (Dice(number), Coverage::new());
    let mut next = || {
        let points = std::iter::repeat_with(|| LENGTHS.map(|length| dice.below(length)));
        let candidates = points.filter(|point| at_point(*point).fits()).take(CANDIDATES);
        let best = candidates.min_by_key(|point| coverage.of(*point)).unwrap();
        coverage.add(best);
        best
    };
    (0..BLOCK).map(|_| next()).collect()
}

/// How often each pair has been drawn.
struct Coverage(Vec<usize>);

impl Coverage {
    /// More than any axis has values.
    const STRIDE: usize = 64;
    const VALUES: usize = AXES * Self::STRIDE;

    fn new() -> Self {
        assert!(LENGTHS.iter().all(|length| *length <= Self::STRIDE));
        Self(vec![0; Self::VALUES * Self::VALUES])
    }

    /// A pair of long axes comes by chance less often, so each of its draws weighs more.
    fn of(&self, point: Point) -> usize {
        Self::pairs(point).map(|(pair, weight)| self.0[pair] * weight).sum()
    }

    fn add(&mut self, point: Point) {
        Self::pairs(point).for_each(|(pair, _)| self.0[pair] += 1);
    }

    /// The place of each pair of a point, and how many pairs its two axes have.
    fn pairs(point: Point) -> impl Iterator<Item = (usize, usize)> {
        // Both traits count as values of one axis.
        let value = move |axis: usize| Self::STRIDE * (if axis == 2 { 1 } else { axis }) + point[axis];
        let axes = (0..AXES).flat_map(|one| (0..one).map(move |other| (one, other)));
        axes.map(move |(one, other)| {
            let (low, high) = (value(one).min(value(other)), value(one).max(value(other)));
            (low * Self::VALUES + high, LENGTHS[one] * LENGTHS[other])
        })
    }
}

/// A block must hold every pair of values that can stand in one case.
pub fn a_block_has_every_pair() -> Result<(), String> {
    let mut coverage = Coverage::new();
    block(0).into_iter().for_each(|point| coverage.add(point));
    let mut dice = Dice(1);
    let points = (0..20_000).map(|_| LENGTHS.map(|length| dice.below(length)));
    let missed = points.filter(|point| Coverage::pairs(*point).any(|(pair, _)| coverage.0[pair] == 0));
    match missed.map(at_point).find(Combination::fits) {
        Some(combination) => Err(format!("A pair of `{combination}` is never drawn.")),
        None => Ok(()),
    }
}
