//! The parts of a run in time: what each is expected to take, and what it took. The rest follows from both.

use serde::{Deserialize, Serialize};

use crate::plan::{Method, Plan};
use crate::upgrade::{Turn, UpgradePlan};

/// A node's turn, or a step that concerns all nodes at once.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Leg {
    /// The pass that it belongs to: those of one pass take about the same time.
    pub pass: usize,
    /// The node; `None` for all nodes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<String>,
    /// Seconds by the plan, without the settling.
    pub planned: f64,
    /// Seconds for which the node settles afterwards.
    #[serde(default)]
    pub settle: f64,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub began: Option<f64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ended: Option<f64>,
}

impl Leg {
    fn took(&self) -> Option<f64> {
        Some(self.ended? - self.began?)
    }
}

/// The legs of a plan. Empty when the plan does not know what something will take.
pub(crate) fn legs(plan: &Plan) -> Vec<Leg> {
    let settle = plan.policy.settle.as_secs_f64();
    let nodes = plan.nodes.len().max(1) as f64;
    let mut legs = Vec::new();
    for (number, pass) in plan.passes.iter().enumerate() {
        let statements = plan.statements.iter().filter(|statement| pass.statements.contains(&statement.index));
        // A pass has one drain a node, however many statements run in it.
        let costs = statements.map(|statement| statement.estimate).map(|estimate| {
            let own = estimate.total_seconds.unwrap_or(0.0) - estimate.verify_seconds.unwrap_or(0.0);
            (estimate.node_seconds.unwrap_or(0.0), own)
        });
        let costs: Vec<(f64, f64)> = costs.collect();
        let ddl: f64 = costs.iter().map(|(node, _)| node).sum();
        if pass.method == Method::Rsu {
            let around = |(node, total): &(f64, f64)| ((total - (nodes - 1.0) * settle) / nodes - node).max(0.0);
            let planned = ddl + costs.first().map_or(0.0, around);
            let last = plan.nodes.len().saturating_sub(1);
            legs.extend(plan.nodes.iter().enumerate().map(|(place, node)| Leg {
                pass: number,
                node: Some(node.clone()),
                planned,
                settle: if place < last { settle } else { 0.0 },
                ..Leg::default()
            }));
        } else {
            let planned = costs.iter().map(|(_, total)| total).sum();
            legs.push(Leg { pass: number, planned, ..Leg::default() });
        }
    }
    let planned: f64 = plan.statements.iter().filter_map(|statement| statement.estimate.verify_seconds).sum();
    if planned > 0.0 {
        legs.push(Leg { pass: plan.passes.len(), planned, ..Leg::default() });
    }
    legs
}

/// The legs of an upgrade: a turn for each node, and the watch over all of them. `away` is how long one is expected to be out.
pub(crate) fn upgrade_legs(plan: &UpgradePlan, away: f64, settle: f64, watch: f64) -> Vec<Leg> {
    let leg = |turn: Turn| Leg { node: Some(turn.node), planned: away, settle, ..Leg::default() };
    let watch = (watch > 0.0).then(|| Leg { pass: 1, planned: watch, ..Leg::default() });
    plan.turns().into_iter().map(leg).chain(watch).collect()
}

/// How many seconds are left, and how many the whole run takes, by what the legs that are over took, and by the plan where none is.
/// `at_work` is how much longer the leg that goes on now will take, where that is known better.
pub(super) fn left(legs: &[Leg], now: f64, at_work: Option<f64>) -> Option<(f64, f64)> {
    let current = legs.iter().find(|leg| leg.began.is_some() && leg.ended.is_none());
    let whole = current.and_then(|leg| Some((leg.pass, now - leg.began? + at_work?)));
    let of = |leg: &Leg| match whole {
        Some((pass, whole)) if pass == leg.pass && !has_like(legs, leg) => whole,
        _ => expected(legs, leg),
    };
    (!legs.is_empty()).then(|| {
        legs.iter().fold((0.0, 0.0), |(left, all), leg| match (leg.ended, leg.took()) {
            (Some(ended), Some(took)) => {
                let settles = if is_last_ended(legs, leg) { (leg.settle - (now - ended)).max(0.0) } else { 0.0 };
                (left + settles, all + took + leg.settle)
            }
            _ => {
                let expected = of(leg);
                let gone = leg.began.map_or(0.0, |began| now - began);
                // What takes longer than expected will take a while yet.
                let ahead = at_work.filter(|_| leg.began.is_some()).unwrap_or((expected - gone).max(gone * 0.05));
                (left + ahead + leg.settle, all + expected.max(gone + ahead) + leg.settle)
            }
        })
    })
}

fn is_last_ended(legs: &[Leg], leg: &Leg) -> bool {
    legs.iter().rfind(|leg| leg.ended.is_some()) == Some(leg)
}

fn has_like(legs: &[Leg], leg: &Leg) -> bool {
    legs.iter().any(|other| other.pass == leg.pass && other.took().is_some())
}

/// What a leg will take: as long as its like did.
pub(super) fn expected(legs: &[Leg], leg: &Leg) -> f64 {
    let like: Vec<f64> = legs.iter().filter(|other| other.pass == leg.pass).filter_map(Leg::took).collect();
    if like.is_empty() { leg.planned } else { like.iter().sum::<f64>() / like.len() as f64 }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_upgrade_ends_when_its_watch_does() {
        let target = serde_json::json!({ "text": "10.11.19", "version": "10.11.19" });
        let plan = serde_json::json!({
            "v": 1, "direction": "forward", "target": target, "nodes": [], "checks": [], "way_back": ""
        });
        let legs = upgrade_legs(&serde_json::from_value(plan).unwrap(), 60.0, 5.0, 600.0);
        assert_eq!(left(&legs, 0.0, None), Some((600.0, 600.0)));
    }

    #[test]
    fn the_first_node_tells_what_the_others_take() {
        let leg = |node: &str, settle| Leg { node: Some(node.into()), planned: 100.0, settle, ..Leg::default() };
        let mut legs = vec![leg("n1", 5.0), leg("n2", 5.0), leg("n3", 0.0)];
        let seconds = |legs: &[Leg], now| left(legs, now, None).map(|(left, _)| left);
        assert_eq!(left(&legs, 0.0, None), Some((310.0, 310.0)));
        legs[0].began = Some(0.0);
        assert_eq!(seconds(&legs, 40.0), Some(270.0));
        // The server says that it is nearly done: the others will be as quick.
        assert_eq!(left(&legs, 40.0, Some(10.0)), Some((10.0 + 5.0 + 55.0 + 50.0, 160.0)));
        // It was much quicker than planned.
        legs[0].ended = Some(20.0);
        assert_eq!(seconds(&legs, 20.0), Some(5.0 + 25.0 + 20.0));
        assert_eq!(seconds(&legs, 25.0), Some(45.0));
        legs[1].began = Some(25.0);
        legs[1].ended = Some(45.0);
        legs[2].began = Some(50.0);
        assert_eq!(seconds(&legs, 60.0), Some(10.0));
        // Late, and not over yet.
        assert!(seconds(&legs, 90.0).is_some_and(|left| left > 0.0));
        assert_eq!(left(&[], 0.0, None), None);
    }
}
