//! The parts of a run in time: what each is expected to take, and what it took. The rest follows from both.

use serde::{Deserialize, Serialize};

use crate::plan::{Method, Plan};
use crate::upgrade::{Turn, UpgradePlan};

/// A node's turn, or a step that concerns all nodes at once.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Segment {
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
    /// The tables that it has not begun to copy: the statement of each, and its seconds by the plan.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub uncopied: Vec<(usize, f64)>,
}

impl Segment {
    pub(super) fn uncopied_seconds(&self) -> f64 {
        self.uncopied.iter().map(|(_, seconds)| seconds).sum()
    }

    fn took(&self) -> Option<f64> {
        Some(self.ended? - self.began?)
    }
}

/// The segments of a plan. Empty when the plan does not know what something will take.
pub(crate) fn segments(plan: &Plan) -> Vec<Segment> {
    let settle = plan.policy.settle.as_secs_f64();
    let nodes = plan.nodes.len().max(1) as f64;
    let mut segments = Vec::new();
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
            segments.extend(plan.nodes.iter().enumerate().map(|(place, node)| Segment {
                pass: number,
                node: Some(node.clone()),
                planned,
                settle: if place < last { settle } else { 0.0 },
                ..Segment::default()
            }));
        } else {
            let planned = costs.iter().map(|(_, total)| total).sum();
            let tables = plan.statements_of(number).into_iter().flat_map(|it| it.shadow_tables());
            let copies =
                tables.filter(|table| !table.is_swap_back()).filter_map(|table| plan.statement(table.statement));
            let uncopied = copies.map(|it| (it.index, it.estimate.total_seconds.unwrap_or(0.0))).collect();
            segments.push(Segment { pass: number, planned, uncopied, ..Segment::default() });
        }
    }
    let planned: f64 = plan.statements.iter().filter_map(|statement| statement.estimate.verify_seconds).sum();
    if planned > 0.0 {
        segments.push(Segment { pass: plan.passes.len(), planned, ..Segment::default() });
    }
    segments
}

/// The segments of an upgrade: a turn for each node, and the watch over all of them. `away` is how long one is expected to be out.
pub(crate) fn upgrade_segments(plan: &UpgradePlan, away: f64, settle: f64, watch: f64) -> Vec<Segment> {
    let segment = |turn: Turn| Segment { node: Some(turn.node), planned: away, settle, ..Segment::default() };
    let watch = (watch > 0.0).then(|| Segment { pass: 1, planned: watch, ..Segment::default() });
    plan.turns().into_iter().map(segment).chain(watch).collect()
}

/// How many seconds are left, and how many the whole run takes, by what the segments that are over took, and by the plan where none is.
/// `at_work` is how much longer the segment that goes on now will take, where that is known better.
pub(super) fn seconds_left_and_total(segments: &[Segment], now: f64, at_work: Option<f64>) -> Option<(f64, f64)> {
    let current = segments.iter().find(|segment| segment.began.is_some() && segment.ended.is_none());
    let whole = current.and_then(|segment| Some((segment.pass, now - segment.began? + at_work?)));
    let of = |segment: &Segment| match whole {
        Some((pass, whole)) if pass == segment.pass && !has_timed_segment_in_pass(segments, segment) => whole,
        _ => expected(segments, segment),
    };
    (!segments.is_empty()).then(|| {
        segments.iter().fold((0.0, 0.0), |(left, all), segment| match (segment.ended, segment.took()) {
            (Some(ended), Some(took)) => {
                let settles =
                    if is_last_ended(segments, segment) { (segment.settle - (now - ended)).max(0.0) } else { 0.0 };
                (left + settles, all + took + segment.settle)
            }
            _ => {
                let expected = of(segment);
                let gone = segment.began.map_or(0.0, |began| now - began);
                // What takes longer than expected will take a while yet.
                let ahead = at_work.filter(|_| segment.began.is_some()).unwrap_or((expected - gone).max(gone * 0.05));
                let ahead = ahead.max(segment.uncopied_seconds());
                (left + ahead + segment.settle, all + expected.max(gone + ahead) + segment.settle)
            }
        })
    })
}

fn is_last_ended(segments: &[Segment], segment: &Segment) -> bool {
    segments.iter().rfind(|segment| segment.ended.is_some()) == Some(segment)
}

fn has_timed_segment_in_pass(segments: &[Segment], segment: &Segment) -> bool {
    segments.iter().any(|other| other.pass == segment.pass && other.took().is_some())
}

/// What a segment will take: as long as its like did.
pub(super) fn expected(segments: &[Segment], segment: &Segment) -> f64 {
    let like: Vec<f64> = segments.iter().filter(|other| other.pass == segment.pass).filter_map(Segment::took).collect();
    if like.is_empty() { segment.planned } else { like.iter().sum::<f64>() / like.len() as f64 }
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
        let segments = upgrade_segments(&serde_json::from_value(plan).unwrap(), 60.0, 5.0, 600.0);
        assert_eq!(seconds_left_and_total(&segments, 0.0, None), Some((600.0, 600.0)));
    }

    #[test]
    fn the_first_node_tells_what_the_others_take() {
        let segment =
            |node: &str, settle| Segment { node: Some(node.into()), planned: 100.0, settle, ..Segment::default() };
        let mut segments = vec![segment("n1", 5.0), segment("n2", 5.0), segment("n3", 0.0)];
        let seconds = |segments: &[Segment], now| seconds_left_and_total(segments, now, None).map(|(left, _)| left);
        assert_eq!(seconds_left_and_total(&segments, 0.0, None), Some((310.0, 310.0)));
        segments[0].began = Some(0.0);
        assert_eq!(seconds(&segments, 40.0), Some(270.0));
        // The server says that it is nearly done: the others will be as quick.
        assert_eq!(seconds_left_and_total(&segments, 40.0, Some(10.0)), Some((10.0 + 5.0 + 55.0 + 50.0, 160.0)));
        // It was much quicker than planned.
        segments[0].ended = Some(20.0);
        assert_eq!(seconds(&segments, 20.0), Some(5.0 + 25.0 + 20.0));
        assert_eq!(seconds(&segments, 25.0), Some(45.0));
        segments[1].began = Some(25.0);
        segments[1].ended = Some(45.0);
        segments[2].began = Some(50.0);
        assert_eq!(seconds(&segments, 60.0), Some(10.0));
        // Late, and not over yet.
        assert!(seconds(&segments, 90.0).is_some_and(|left| left > 0.0));
        assert_eq!(seconds_left_and_total(&[], 0.0, None), None);
    }
}
