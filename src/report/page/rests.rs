//! When the run stood still: stopped, paused, or outside its window.

use super::lanes::{Lane, Span};
use crate::report::track::{Activity, Chunk, Stage};

/// A stretch of time in which the run did not work.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Rest {
    pub(super) activity: Activity,
    pub(super) from: f64,
    pub(super) to: f64,
}

/// The class of the style sheet, and the words.
pub(super) const fn css_class_and_label(activity: Activity) -> (&'static str, &'static str) {
    match activity {
        Activity::Working => ("serving", "working"),
        Activity::Paused => ("rest-paused", "paused"),
        Activity::OutsideWindow => ("rest-window", "outside the window"),
        Activity::Stopped => ("rest-stopped", "stopped, not measured"),
    }
}

/// In order. A process that was killed records no stop, so a stop lasts from the last word of one process to the first of the next.
pub(super) fn rests(chunks: &[Chunk], end: f64) -> Vec<Rest> {
    let mut changes: Vec<(f64, Activity)> = Vec::new();
    let mut heard: Option<f64> = None;
    for chunk in chunks {
        if let (Some(heard), Some(first), false) = (heard, chunk.notes.first(), chunk.by.is_empty()) {
            changes.extend([(heard.min(first.at), Activity::Stopped), (first.at, Activity::Working)]);
        }
        changes.extend(chunk.notes.iter().filter_map(|note| Some((note.at, note.activity?))));
        let points = chunk.points.iter().map(|point| (chunk.from + point.0 + point.1) as f64);
        heard = points.chain(chunk.notes.iter().map(|note| note.at)).chain(heard).reduce(f64::max);
    }
    changes.push((end, Activity::Working));
    let all = changes.windows(2).map(|pair| Rest { activity: pair[0].1, from: pair[0].0, to: pair[1].0 });
    all.filter(|rest| rest.activity != Activity::Working && rest.from < rest.to).collect()
}

/// Removes a pause from a lane's spans of settling and copying. A node that is out of rotation stays so during the pause.
pub(super) fn cut_rest_from_lane(rest: &Rest, lane: &mut Lane) {
    let cut = |span: &Span| {
        if !span.stage.serves() || span.to <= rest.from || span.from >= rest.to {
            return vec![*span];
        }
        let after = (span.stage != Stage::Settling).then_some(Span { from: rest.to, ..*span });
        [Span { to: rest.from, ..*span }].into_iter().chain(after).filter(|span| span.from < span.to).collect()
    };
    lane.spans = lane.spans.iter().flat_map(cut).collect();
}
